//! The description of a protocol for the program. The program has a list of these descriptions and knows nothing else of
//! any protocol: configuration keys, ports, pages and the output of `conclave dev` follow from them.

use std::error::Error;
use std::path::Path;
use std::pin::Pin;
use std::sync::Arc;

use node::{Handle, Protocol};
use settings::{MemoryKey, Section};
use state::State;
use tokio::sync::watch::Receiver;

use crate::{
    CommandResult, Explanation, ListenError, NamedPort, Pages, Port, ProtocolCommand, ProtocolView, SubjectForm,
    UnknownSubject,
};

/// Why a protocol cannot be served: a sentence that names the key or the file.
pub type FrontEndError = Box<dyn Error + Send + Sync>;

/// A future on the heap, for methods of trait objects.
pub type BoxFuture<'a, T> = Pin<Box<dyn Future<Output = T> + Send + 'a>>;

/// One protocol, as the program sees it.
pub trait FrontEnd: Send + Sync {
    /// Its name in configuration keys (`members.NAME`, `listen.NAME` and the section `[NAME]`), in the list of members and in
    /// JSON: lower-case letters.
    fn name(&self) -> &'static str;

    /// Its name for people.
    fn title(&self) -> &'static str;

    /// The ports that its clients expect, at least one. The first is the port of `members.NAME`. Each further one keeps its offset
    /// from the first at every address, unless `listen.NAME_PORT` binds it elsewhere.
    fn ports(&self) -> &'static [NamedPort];

    /// The keys of its section `[NAME]`, with their defaults.
    fn settings(&self) -> Section;

    /// What is wrong with settings of which each is allowed by itself, in sentences that name the keys.
    fn check(&self, _settings: &Section) -> Vec<String> {
        Vec::new()
    }

    /// What is wrong with the files that the settings name, relative to `base`, in sentences. `conclave config check` fails by them.
    fn check_files(&self, _settings: &Section, _base: &Path) -> Vec<String> {
        Vec::new()
    }

    /// The key that bounds a client's request, and its value: the program warns if another limit is lower.
    fn largest_request(&self, _settings: &Section) -> Option<(&'static str, usize)> {
        None
    }

    /// Its keys that bound memory, such as those of caches. Their defaults follow from `limits.memory_bytes`.
    fn memory_keys(&self, _settings: &Section) -> Vec<MemoryKey> {
        Vec::new()
    }

    /// The number of threads that serve its connections. `None` is one for each processor, up to `limits.threads`.
    fn threads(&self, _settings: &Section) -> Option<usize> {
        None
    }

    /// Whether its ports stay closed until `conclave import open`: see [`crate::live`].
    fn awaits_import(&self, _settings: &Section) -> bool {
        false
    }

    /// What decides its requests. Every member has it, whether it serves clients of this protocol or not.
    fn protocol(&self, settings: &Section) -> Arc<dyn Protocol>;

    /// A further protocol whose tables it uses, as other front ends may. A load of those tables also restarts its server.
    fn shared(&self) -> Option<&'static crate::SharedProtocol> {
        None
    }

    /// Reads the files that the settings name and binds further ports. Nothing is served yet. It runs on the protocol's own runtime,
    /// and again for each restart of its server.
    ///
    /// # Errors
    /// What cannot be read or opened. The member does not start then.
    fn open<'a>(&'a self, opening: OpenContext<'a>) -> BoxFuture<'a, Result<Box<dyn OpenedFrontEnd>, FrontEndError>>;

    /// A command that tries this protocol, or lines of a configuration file, for people to paste. Several lines stand below each other.
    fn example(&self, ensemble: &Ensemble<'_>) -> String;

    /// A client that makes sample requests. With them the protocol gets the tests of isolation, so there is no default.
    fn sample_client(&self) -> Box<dyn crate::sample::SampleClient>;

    /// What clients must know of the ensemble beside its addresses, by name. `conclave dev --json` prints it as `PROTOCOL_NAME`.
    fn facts(&self, _ensemble: &Ensemble<'_>) -> Vec<(&'static str, String)> {
        Vec::new()
    }

    /// The labels of its figures, fields and problems in the console.
    fn labels(&self) -> crate::view::Labels {
        crate::view::Labels::default()
    }

    /// The forms of the subjects that [`FrontEnd::explain`] accepts.
    fn subjects(&self) -> &'static [SubjectForm] {
        &[]
    }

    /// Answers `conclave why NAME/SUBJECT` from the member's state, which is old if there is no quorum. It runs on a blocking thread.
    ///
    /// # Errors
    /// The subject has none of the forms, or neither the state nor the decision log has it.
    fn explain(&self, _state: &State, _subject: &str) -> Result<Explanation, UnknownSubject> {
        Err(UnknownSubject::Invalid)
    }

    /// The paths of [`Serving::pages`], each with a few words for the index. A path also stands for all paths below it.
    fn page_index(&self) -> &'static [(&'static str, &'static str)] {
        &[]
    }

    /// The commands that it adds to the program's.
    fn commands(&self) -> Vec<ProtocolCommand> {
        Vec::new()
    }

    /// Whether a live import at this position of its source has copied all rows. The members refuse an empty position in any case.
    fn has_copied_all(&self, _position: &[u8]) -> bool {
        true
    }

    /// Asks the source of a finished live import whether it went on. Returns a line that says how far the data reach, and what
    /// was checked. The error says why the source may have newer writes.
    fn check_source<'a>(&'a self, _finished: &'a crate::live::ImportStatus) -> BoxFuture<'a, CommandResult> {
        Box::pin(std::future::ready(Ok("note: writes that the source took after --finish are missing".to_owned())))
    }

    /// What `conclave snapshot load` must know of its rows.
    fn load_rules(&self) -> &'static dyn crate::live::load::LoadRules {
        &crate::live::load::PlainRules
    }

    /// Whether a file with these first bytes holds data of the original, which `conclave import NAME` converts.
    fn is_original_data(&self, _head: &[u8]) -> bool {
        false
    }

    /// Files that stand within a longer value, each with its key. Keys whose whole value is a file are known by their names.
    fn files_in_values(&self, _settings: &Section) -> Vec<(&'static str, String)> {
        Vec::new()
    }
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
