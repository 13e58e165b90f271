//! The admin address of a member: its HTTP server, its routes, and the types of their JSON, which the commands read back.
//!
//! | module | job |
//! |---|---|
//! | `server` | the HTTP server, and the table of all routes |
//! | `security` | roles, accounts and certificates |
//! | `status` | `/status`, `/health` and `/metrics`: the member's own state |
//! | `problems` | the open problems of a member and of the cluster |
//! | `protocols` | `/view`: calls into the protocols |
//! | `activity` | `/clients` and `/slow`: the load of the clients |
//! | `membership` | `/members` and `/upgrade`, and the fencing of a replaced cluster |
//! | `backups` | `/snapshot`, `/backup`, `/load` and `/import` |
//! | `cluster` | the client that asks all members, and their merged answers |
//! | `text` | times and shell words for people |
//!
//! It knows no protocol and no configuration file.

pub mod activity;
mod backups;
mod cluster;
mod membership;
mod problems;
mod protocols;
mod security;
mod server;
mod status;
mod text;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Response};
use frontend::security::credentials::LoginLimit;
use frontend::{Pages, ProtocolView, Scope};
use node::{Encryption, FileBudget, Handle, Running, Slots, Status};
use tokio::net::TcpListener;
use tokio::sync::{Mutex, Semaphore, watch};

pub use backups::archive;
pub use backups::import::ImportLine;
pub use backups::load::LoadReport;
use backups::snapshot;
pub use cluster::{client, overview, source, why};
pub use membership::join::ask_to_join;
pub use membership::members::{Failed, MemberLine, MembersReport, Order};
pub use membership::template::Template;
pub use membership::upgrade::{UpgradeOrder, UpgradeReport, VersionLine};
pub use membership::{preview, take_over};
use problems::comparison;
pub use problems::findings::FindingReport;
pub use problems::{MIXED_VERSIONS, QUOTA_PROBLEMS, member_problems};
use protocols::ProtocolSlot;
pub use protocols::item_clients::ItemClientsReport;
pub use protocols::sizes::SizesReport;
pub use protocols::view::{ProtocolReport, ProtocolState, ViewReport};
pub use protocols::{ProtocolOptions, Registration, ServiceOptions, Unavailable};
use security::access;
pub use security::access::Role;
pub use security::accounts::{Account, AccountFileReport, AccountFiles, Accounts, AccountsReport};
pub use security::audit::AuditReport;
pub use security::caller::Caller;
pub use security::certificates::{CertificateFile, CertificateRow};
use security::host_check::Hosts;
pub use security::ports::{PortAccess, open_beside_guarded};
pub use server::mount::{Connection, Mount, OwnAddress, serve_mount};
use server::{connections, routes};
pub use status::container;
pub use status::footprint::MemoryReport;
use status::host::{self, Host};
pub use status::host::{HostOptions, HostReport};
use status::probe::Probe;
pub use status::report::{
    BackupReport, ChangeReport, MemberReport, Report, ScrubReport, ShortageReport, TransferReport,
};
pub use status::settings::Settings;
pub use status::stop::{Stop, StopState};
pub use text::shell::shell_word;
pub use text::time_format;

/// The name of the admin address, in configuration keys, the list of members and metrics.
pub const ADMIN: &str = "admin";
/// The name of the port for the other members, in the same places.
pub const PEER: &str = "peer";
/// The start of each sentence of `/PROTOCOL/why` that only the asked member knows. `conclave why` gathers those of all members.
///
/// Members of all versions mark such sentences only by these words, so they must not change.
pub const LOCAL_SENTENCE: &str = "On member ";

/// The settings of an admin address.
pub struct Options {
    /// The member's name.
    pub member: String,
    /// The ensemble's name.
    pub ensemble: String,
    /// The member's certificate. With it, the address takes TLS beside plain text.
    pub encryption: Option<Encryption>,
    /// Host names or addresses under which it answers. It also answers under IP addresses and private domains.
    pub hosts: Vec<String>,
    /// The role of a client without a certificate of the members.
    pub anonymous_role: Role,
    /// The other ways to a role.
    pub access: AccessOptions,
    /// The time that a client has for its first byte, for each head and for each body.
    pub timeout: Duration,
    /// All protocols of the program, in the order in which they are shown.
    pub protocols: Vec<ProtocolOptions>,
    /// All services of the program. They are shown behind the protocols.
    pub services: Vec<ServiceOptions>,
    /// The scope of the decisions of live imports and loads.
    pub import_scope: Arc<Scope>,
    /// The limit on the connections of all protocols.
    pub connection_limit: usize,
    /// Counts the open files of the process, and gives their limit second.
    pub open_files: fn() -> (u64, u64),
    /// Whether a name is a key of the configuration.
    pub is_key: fn(&str) -> bool,
    /// The data folder, the certificates and the configured members.
    pub host: HostOptions,
}

/// Gives the ports of the member, by its state.
pub type ListPorts = Box<dyn Fn(&node::View) -> Vec<PortAccess> + Send + Sync>;

/// The ways to a role beside a certificate of the members.
#[derive(Default)]
pub struct AccessOptions {
    /// Named operators and readers.
    pub accounts: Accounts,
    /// TLS for their clients, which have no certificate. One that a client shows must be of the members.
    pub acceptor: Option<tls::Acceptor>,
    /// `limits.login_attempts`
    pub login_attempts: usize,
    /// Clients on the member's machine are operators.
    pub trusts_machine: bool,
    /// For `/view`.
    pub ports: Option<ListPorts>,
}

/// The admin address of one start of a member.
pub struct Admin {
    member: String,
    ensemble: String,
    encryption: Option<Encryption>,
    hosts: Hosts,
    anonymous_role: Role,
    access: AccessOptions,
    logins: LoginLimit,
    timeout: Duration,
    /// The protocols, and then the services.
    slots: Vec<Arc<ProtocolSlot>>,
    import_scope: Arc<Scope>,
    connection_limit: usize,
    open_files: fn() -> (u64, u64),
    is_key: fn(&str) -> bool,
    host: Host,
    /// Empty until the member has recovered its log and is running.
    handle: OnceLock<Handle>,
    connections: Arc<Slots>,
    peer_handshakes: OnceLock<Arc<Slots>>,
    activity: activity::Activity,
    archive: archive::Listing,
    comparison: comparison::Comparison,
    /// Permits for the readers of backups.
    snapshots: Arc<Semaphore>,
    /// Held from the check of a previewed order to its end.
    ordering: Mutex<()>,
}

impl Admin {
    /// An admin address whose member still starts: it answers probes only.
    #[must_use]
    pub fn new(options: Options) -> Admin {
        let protocols = options.protocols.into_iter().map(ProtocolSlot::of_protocol);
        Admin {
            member: options.member,
            ensemble: options.ensemble,
            encryption: options.encryption,
            hosts: Hosts::new(&options.hosts),
            anonymous_role: options.anonymous_role,
            logins: LoginLimit::new(options.access.login_attempts),
            access: options.access,
            timeout: options.timeout,
            slots: protocols.chain(options.services.into_iter().map(ProtocolSlot::of_service)).collect(),
            import_scope: options.import_scope,
            connection_limit: options.connection_limit,
            open_files: options.open_files,
            is_key: options.is_key,
            host: Host::new(options.host),
            handle: OnceLock::new(),
            connections: Slots::new(ADMIN, FileBudget::of_process().admin),
            peer_handshakes: OnceLock::new(),
            activity: activity::Activity::default(),
            archive: archive::Listing::default(),
            comparison: comparison::Comparison::default(),
            snapshots: snapshot::permits(),
            ordering: Mutex::default(),
        }
    }

    /// The member is running from now on.
    ///
    /// # Panics
    /// At the second call.
    pub fn attach(&self, member: &Running) {
        self.peer_handshakes.get_or_init(|| member.peer_handshakes());
        assert!(self.handle.set(member.handle()).is_ok(), "a member is started once");
    }

    /// Answers with this view and these pages of a protocol or service until the result is dropped. They run on `runtime`.
    ///
    /// # Panics
    /// It is no service, and [`Options::protocols`] does not list it as served.
    pub fn register(
        &self,
        protocol: &str,
        view: Arc<dyn ProtocolView>,
        pages: Pages,
        runtime: &tokio::runtime::Handle,
    ) -> Registration {
        let slot = self.served().find(|slot| slot.name() == protocol).expect("only served protocols are started");
        slot.register(view, access::restrict(pages, &self.hosts), runtime)
    }

    /// All protocols of the program, served or not.
    fn all_protocols(&self) -> impl Iterator<Item = &ProtocolOptions> {
        self.slots.iter().filter_map(|slot| slot.protocol.as_ref())
    }

    /// The protocols for which the member has an address, and the services.
    fn served(&self) -> impl Iterator<Item = &Arc<ProtocolSlot>> {
        self.slots.iter().filter(|slot| slot.is_served())
    }

    fn status(&self) -> Option<Arc<Status>> {
        self.handle.get().map(Handle::status)
    }
}

/// Answers until `shutdown` becomes true.
pub async fn serve(
    listener: TcpListener,
    admin: Arc<Admin>,
    mount: Option<Arc<dyn Mount>>,
    shutdown: watch::Receiver<bool>,
) {
    let shared = Shared {
        admin: Arc::clone(&admin),
        shutdown: shutdown.clone(),
        probe: Probe::default(),
        vote: status::Vote::default(),
        mount: mount.clone(),
    };
    let router = routes::router(&Arc::new(shared));
    let mount = mount.map(|mount| (mount.pages(), mount));
    let security = connections::Security::Members;

    let sliding = activity::slide_window(Arc::clone(&admin));
    let measuring = host::measure(Arc::clone(&admin));
    let comparing = comparison::run(Arc::clone(&admin));
    tokio::select! {
        () = connections::serve(listener, connections::Server { admin, router, mount, security, stop: shutdown }) => {}
        never = measuring => match never {},
        never = comparing => match never {},
        never = sliding => match never {},
    }
}

/// The state of all routes.
struct Shared {
    admin: Arc<Admin>,
    shutdown: watch::Receiver<bool>,
    probe: Probe,
    vote: status::Vote,
    mount: Option<Arc<dyn Mount>>,
}

/// The answer while the member recovers its log.
fn starting(admin: &Admin) -> Response {
    let message = format!("starting: {} is reading its log\n", admin.member);
    (StatusCode::SERVICE_UNAVAILABLE, message).into_response()
}
