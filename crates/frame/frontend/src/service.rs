//! The description of a service: a part of the program that keeps its data in a protocol's tables, as a client of that protocol does.
//! Knows no service and no protocol.
//!
//! A service has no port, table or number. So the protocol's accounts, quota, backups and exports cover its data, and older members
//! need not know it.

use std::sync::Arc;

use node::{Handle, ProtocolId};
use settings::{MemoryKey, Section};
use state::State;
use tokio::sync::watch::Receiver;

use crate::live::load::generation;
use crate::live::{Stage, import_status};
use crate::view::{Browser, Labels};
use crate::{Explanation, FrontEnd, ProtocolCommand, Serving, SubjectForm, UnknownSubject};

/// One service, as the program sees it.
pub trait Service: Send + Sync {
    /// Its name in the section `[NAME]`, in paths and in JSON: lower-case letters. No protocol has the same one.
    fn name(&self) -> &'static str;

    /// Its name for people.
    fn title(&self) -> &'static str;

    /// The protocol that holds its data.
    fn base(&self) -> &'static dyn FrontEnd;

    /// The keys of its section `[NAME]`, with their defaults.
    fn settings(&self) -> Section;

    /// See [`FrontEnd::memory_keys`].
    fn memory_keys(&self, _settings: &Section) -> Vec<MemoryKey> {
        Vec::new()
    }

    /// Starts it on its own runtime. Every member does that, also one without a port for the base.
    ///
    /// It is not started while a live import or a load replaces the data of the base. It starts again after those, and if its work
    /// ends or panics. While its summary is empty, `conclave status` has no row for it.
    fn start(&self, context: ServiceContext<'_>) -> Serving;

    /// See [`FrontEnd::labels`].
    fn labels(&self) -> Labels {
        Labels::default()
    }

    /// See [`FrontEnd::subjects`].
    fn subjects(&self) -> &'static [SubjectForm] {
        &[]
    }

    /// See [`FrontEnd::explain`]. A service has no decision log, so it also gets the empty subject, for `conclave why NAME`.
    ///
    /// # Errors
    /// The subject has none of the forms, or the state does not have it.
    fn explain(&self, _state: &State, _subject: &str) -> Result<Explanation, UnknownSubject> {
        Err(UnknownSubject::Invalid)
    }

    /// The commands that it adds to the program's.
    fn commands(&self) -> Vec<ProtocolCommand> {
        Vec::new()
    }
}

/// Gives the browser of a service's base, while this member serves that protocol.
pub type BaseBrowser = Arc<dyn Fn() -> Option<Arc<dyn Browser>> + Send + Sync>;

/// The arguments of [`Service::start`].
pub struct ServiceContext<'a> {
    /// Its section of the configuration.
    pub settings: &'a Section,
    /// The section of its base.
    pub base_settings: &'a Section,
    /// Checks the rights of the console's users. Their logins are those of the base.
    pub base_browser: BaseBrowser,
    /// The member, as one connection of the base. It is cut off when a load or a live import begins.
    pub member: Handle,
    /// Becomes true when the member stops.
    pub shutdown: Receiver<bool>,
}

/// A protocol or a service. Both have a section of the configuration, commands, a view, and subjects of `conclave why`.
#[derive(Clone, Copy)]
pub enum Component {
    /// A protocol.
    Protocol(&'static dyn FrontEnd),
    /// A service.
    Service(&'static dyn Service),
}

/// Calls the method of the same name in either trait.
macro_rules! either {
    ($component:ident.$method:ident($($argument:ident),*)) => {
        match $component {
            Component::Protocol(front_end) => front_end.$method($($argument),*),
            Component::Service(service) => service.$method($($argument),*),
        }
    };
}

impl Component {
    /// See [`FrontEnd::name`].
    #[must_use]
    pub fn name(self) -> &'static str {
        either!(self.name())
    }

    /// See [`FrontEnd::title`].
    #[must_use]
    pub fn title(self) -> &'static str {
        either!(self.title())
    }

    /// See [`FrontEnd::settings`].
    #[must_use]
    pub fn settings(self) -> Section {
        either!(self.settings())
    }

    /// See [`FrontEnd::memory_keys`].
    #[must_use]
    pub fn memory_keys(self, settings: &Section) -> Vec<MemoryKey> {
        either!(self.memory_keys(settings))
    }

    /// See [`FrontEnd::labels`].
    #[must_use]
    pub fn labels(self) -> Labels {
        either!(self.labels())
    }

    /// See [`FrontEnd::subjects`].
    #[must_use]
    pub fn subjects(self) -> &'static [SubjectForm] {
        either!(self.subjects())
    }

    /// See [`FrontEnd::explain`].
    ///
    /// # Errors
    /// The subject has none of the forms, or does not exist.
    pub fn explain(self, state: &State, subject: &str) -> Result<Explanation, UnknownSubject> {
        either!(self.explain(state, subject))
    }

    /// See [`FrontEnd::commands`].
    #[must_use]
    pub fn commands(self) -> Vec<ProtocolCommand> {
        either!(self.commands())
    }

    /// The protocol that holds its data and its accounts: itself, or the base of a service.
    #[must_use]
    pub fn base(self) -> &'static dyn FrontEnd {
        match self {
            Component::Protocol(front_end) => front_end,
            Component::Service(service) => service.base(),
        }
    }

    /// The [`generation`] of data that it reads. `None` while it must not run: during a load, and for a service also during a live
    /// import. A protocol's settings keep its ports closed then.
    #[must_use]
    pub fn generation(self, state: &State, protocol: ProtocolId) -> Option<u64> {
        let is_imported = || import_status(state, protocol).is_some_and(|import| import.stage != Stage::Open);
        generation(state, protocol).filter(|_| self.front_end().is_some() || !is_imported())
    }

    /// `None` for a service.
    #[must_use]
    pub fn front_end(self) -> Option<&'static dyn FrontEnd> {
        match self {
            Component::Protocol(front_end) => Some(front_end),
            Component::Service(_) => None,
        }
    }
}

impl From<&'static dyn FrontEnd> for Component {
    fn from(front_end: &'static dyn FrontEnd) -> Component {
        Component::Protocol(front_end)
    }
}

impl From<&'static dyn Service> for Component {
    fn from(service: &'static dyn Service) -> Component {
        Component::Service(service)
    }
}
