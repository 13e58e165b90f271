//! The description of a protocol for the program. The program has a list of these descriptions and knows nothing else of
//! any protocol: configuration keys, ports, pages and the output of `conclave dev` follow from them.

use std::error::Error;
use std::future::ready;
use std::ops::Deref;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;

use node::{Handle, Protocol};
use settings::Section;
use tokio::sync::watch::Receiver;

use crate::definition::sample::SampleClient;
use crate::migration::live::ImportStatus;
use crate::migration::live::load::LoadRules;
use crate::security::access::{AccessRules, Surroundings};
use crate::{
    AcceptOptions, CommandResult, Description, Incoming, ListenError, NamedPort, Pages, Port, ProtocolView,
    SharedProtocol, listen_on,
};

/// Why a protocol cannot be served: a sentence that names the key or the file.
pub type FrontEndError = Box<dyn Error + Send + Sync>;

/// A future on the heap, for methods of trait objects.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// The result of [`FrontEnd::open`]. After an error, the member does not start.
pub type OpenResult = Result<Box<dyn OpenedFrontEnd>, FrontEndError>;

/// One protocol, as the program sees it. It dereferences to its description.
pub struct FrontEnd {
    /// Its names, keys, commands and explanations.
    pub description: Description,
    /// The ports that its clients expect, at least one. The first is the port of `members.NAME`. Each further one keeps its offset
    /// from the first at every address, unless `listen.NAME_PORT` binds it elsewhere.
    pub ports: &'static [NamedPort],
    /// Gives the code that decides its requests. Every member has it, whether it serves clients of this protocol or not.
    pub protocol: fn(&Section) -> Arc<dyn Protocol>,
    /// A further protocol whose tables it uses, as other front ends may. A load of those tables also restarts its server.
    pub shared: Option<&'static SharedProtocol>,
    /// Reads the files that the settings name and binds further ports. Nothing is served yet. It runs on the protocol's own runtime,
    /// and again for each restart of its server.
    pub open: fn(OpenContext<'_>) -> BoxFuture<'_, OpenResult>,
    /// The rights of strangers, and the settings that close its ports.
    pub access: AccessRules,
    /// Gives a command that tries this protocol, or lines of a configuration file, for people to paste.
    pub example: fn(&Ensemble<'_>) -> String,
    /// Gives the facts that clients need beside the addresses, by name. `conclave dev --json` prints each as `PROTOCOL_NAME`.
    pub facts: fn(&Ensemble<'_>) -> Vec<(&'static str, String)>,
    /// Gives a client that makes sample requests. With them the protocol gets the tests of isolation.
    pub sample_client: fn() -> Box<dyn SampleClient>,
    /// The paths of [`Serving::pages`], each with a few words for the index. A path also stands for all paths below it.
    pub page_index: &'static [(&'static str, &'static str)],
    /// The rules of `conclave snapshot load` for its rows.
    pub load_rules: &'static dyn LoadRules,
    /// The rules for imports of the original's data.
    pub import: ImportRules,
}

impl FrontEnd {
    /// The protocol with default settings, for its number and its tables.
    #[must_use]
    pub fn default_protocol(&self) -> Arc<dyn Protocol> {
        (self.protocol)(&(self.settings)())
    }
}

impl Deref for FrontEnd {
    type Target = Description;

    fn deref(&self) -> &Description {
        &self.description
    }
}

/// The checks around an import, which the program makes outside the protocol's commands.
pub struct ImportRules {
    /// Whether a file with these first bytes holds data of the original, which `conclave import NAME` converts.
    pub is_original_data: fn(&[u8]) -> bool,
    /// Whether a live import at this position of its source has copied all rows. The members refuse an empty position in any case.
    pub has_copied_all: fn(&[u8]) -> bool,
    /// Asks the source of a finished live import whether it went on. Returns a line that says how far the data reach, and what
    /// was checked. The error says why the source may have newer writes.
    pub check_source: fn(&ImportStatus) -> BoxFuture<'_, CommandResult>,
}

impl ImportRules {
    /// The rules of a protocol that has no such checks.
    pub const NONE: ImportRules = ImportRules {
        is_original_data: |_| false,
        has_copied_all: |_| true,
        check_source: |_| {
            Box::pin(ready(Ok("note: writes that the source took after --finish are missing".to_owned())))
        },
    };
}

/// An ensemble that runs, as clients of one protocol see it.
pub struct Ensemble<'a> {
    /// Its name.
    pub name: &'a str,
    /// The addresses of the protocol's first port on all members, separated by commas.
    pub addresses: &'a str,
    /// The protocol's section of the configuration.
    pub settings: &'a Section,
}

impl Ensemble<'_> {
    /// The address of the first member.
    #[must_use]
    pub fn first_address(&self) -> &str {
        self.addresses.split(',').next().unwrap_or_default()
    }
}

/// What a protocol is opened with.
pub struct OpenContext<'a> {
    /// Its section of the configuration, checked.
    pub settings: &'a Section,
    /// The folder to which files in the settings are relative.
    pub base: &'a Path,
    /// The member's data folder, for reports.
    pub data: &'a Path,
    /// The ports for its clients, in the order of [`FrontEnd::ports`]. Each is there once for each listen address.
    pub ports: Vec<Port>,
    /// Whether the members encrypt what they say to each other.
    pub encrypted_peers: bool,
    /// The access to the member's other ports.
    pub surroundings: Surroundings,
    /// The listen addresses of the web console that have TLS.
    pub console: &'a [String],
}

impl OpenContext<'_> {
    /// The usual end of [`FrontEnd::open`]. Once the member runs, the ports listen, and `start` serves their connections.
    pub fn serve_with(
        self,
        options: AcceptOptions,
        start: impl FnOnce(Incoming, Handle, Receiver<bool>) -> Serving + Send + 'static,
    ) -> OpenResult {
        Ok(Box::new(BoundPorts { ports: self.ports, options, start }))
    }
}

struct BoundPorts<F> {
    ports: Vec<Port>,
    options: AcceptOptions,
    start: F,
}

impl<F: FnOnce(Incoming, Handle, Receiver<bool>) -> Serving + Send> OpenedFrontEnd for BoundPorts<F> {
    fn serve(self: Box<Self>, member: Handle, shutdown: Receiver<bool>) -> Result<Serving, ListenError> {
        Ok((self.start)(Incoming::new(listen_on(self.ports)?, self.options), member, shutdown))
    }
}

/// A protocol whose ports are bound, while the member starts.
pub trait OpenedFrontEnd: Send {
    /// Listens on its ports. The work serves clients until `shutdown` becomes true. Then it takes no new requests, answers those
    /// under way, and ends. It shows no client the member's state before [`Handle::caught_up`].
    ///
    /// # Errors
    /// A port cannot listen.
    fn serve(self: Box<Self>, member: Handle, shutdown: Receiver<bool>) -> Result<Serving, ListenError>;
}

/// A protocol that listens on its ports.
pub struct Serving {
    /// Serves clients until `shutdown` becomes true.
    pub work: BoxFuture<'static, ()>,
    /// The protocol's data for the admin address.
    pub view: Arc<dyn ProtocolView>,
    /// The original's own HTTP paths on the admin address. Most protocols have none.
    pub pages: Pages,
}

impl Serving {
    /// A protocol without pages.
    pub fn new(work: impl Future<Output = ()> + Send + 'static, view: Arc<dyn ProtocolView>) -> Serving {
        Serving { work: Box::pin(work), view, pages: Pages::default() }
    }
}
