//! The description of a service: a part of the program that keeps its data in a protocol's tables, as a client of that protocol does.
//!
//! A service has no port, table or number. So the protocol's accounts, quota, backups and exports cover its data, and older members
//! need not know it.

use std::ops::Deref;
use std::sync::Arc;

use node::{Handle, ProtocolId};
use settings::Section;
use state::State;
use tokio::sync::watch::Receiver;

use crate::migration::live::load::generation;
use crate::migration::live::{Stage, import_status};
use crate::view::Browser;
use crate::{Description, FrontEnd, Serving};

/// One service, as the program sees it.
pub struct Service {
    /// Its names, keys, commands and explanations. No protocol has the same name.
    pub description: Description,
    /// The protocol that holds its data.
    pub base: &'static FrontEnd,
    /// Starts it on its own runtime. Every member does that, also one without a port for the base.
    ///
    /// It is not started while a live import or a load replaces the data of the base. It starts again after those, and if its work
    /// ends or panics. While its summary is empty, `conclave status` has no row for it.
    pub start: fn(ServiceContext<'_>) -> Serving,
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
    Protocol(&'static FrontEnd),
    /// A service.
    Service(&'static Service),
}

impl Deref for Component {
    type Target = Description;

    fn deref(&self) -> &Description {
        match self {
            Component::Protocol(front_end) => &front_end.description,
            Component::Service(service) => &service.description,
        }
    }
}

impl Component {
    /// The protocol that holds its data and its accounts: itself, or the base of a service.
    #[must_use]
    pub fn base(self) -> &'static FrontEnd {
        match self {
            Component::Protocol(front_end) => front_end,
            Component::Service(service) => service.base,
        }
    }

    /// The [`generation`] of data that it reads. `None` while it must not run: during a load, and for a service also during a live
    /// import. A protocol's settings keep its ports closed then.
    #[must_use]
    pub fn generation(self, state: &State, protocol: ProtocolId) -> Option<u64> {
        let is_imported = || import_status(state, protocol).is_some_and(|import| import.stage != Stage::Open);
        let generation = generation(state, protocol)?;
        if self.front_end().is_none() && is_imported() {
            return None;
        }
        Some(generation)
    }

    /// `None` for a service.
    #[must_use]
    pub fn front_end(self) -> Option<&'static FrontEnd> {
        match self {
            Component::Protocol(front_end) => Some(front_end),
            Component::Service(_) => None,
        }
    }
}

impl From<&'static FrontEnd> for Component {
    fn from(front_end: &'static FrontEnd) -> Component {
        Component::Protocol(front_end)
    }
}

impl From<&'static Service> for Component {
    fn from(service: &'static Service) -> Component {
        Component::Service(service)
    }
}
