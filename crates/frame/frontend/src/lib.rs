//! The frame of all front ends: the description of a protocol, and the listeners, limits and imports that every protocol needs.
//!
//! | module | job |
//! |---|---|
//! | [`definition`] | what a protocol or a service tells the program about itself |
//! | [`ports`] | binding ports, and accepting and serving connections within limits |
//! | [`security`] | logins, the rights of strangers, and the audit log |
//! | [`isolation`] | a protocol's own threads, so that its panics stay with it |
//! | [`liveness`] | telling dead clients from unreachable ones |
//! | [`explain`] | the record of decisions, and the answers of `conclave why` |
//! | [`view`] | a protocol on the admin address: its data, problems and metrics |
//! | [`migration`] | moving the data of another system in |

pub mod definition;
pub mod explain;
pub mod isolation;
pub mod liveness;
pub mod migration;
pub mod ports;
pub mod security;
pub mod view;

pub use definition::command::{
    AdminClient, AdminError, CommandAction, CommandError, CommandResult, ExportData, FollowData, Followed,
    ImportResult, ImportRows, ProtocolCommand, RunAdminCommand,
};
pub use definition::dataset::{Dataset, SharedProtocol, datasets, shared_protocols};
pub use definition::description::Description;
pub use definition::front_end::{
    BoxFuture, Ensemble, FrontEnd, FrontEndError, ImportRules, OpenContext, OpenResult, OpenedFrontEnd, Serving,
};
pub use definition::service::{BaseBrowser, Component, Service, ServiceContext};
pub use explain::decisions::{Decision, DecisionLog, DecisionRecord};
pub use explain::explanation::{Explanation, ProtocolEvent, SubjectForm, UnknownSubject};
pub use external_sort::Scratch;
pub use isolation::scope::{Scope, inherit_scope};
pub use migration::import::{Import, ImportError, ImportedRows};
pub use ports::connection_budget::{BudgetPermit, ConnectionBudget, ConnectionShare};
pub use ports::framed::{Closed, FramedConnection};
pub use ports::incoming::{AcceptOptions, Connection, ConnectionId, Incoming, TlsMode};
pub use ports::limits::{ConnectionLimiter, ConnectionLimits, ConnectionPermit, TooManyConnections};
pub use ports::listen::{
    CLIENT_PORT, Listen, ListenError, Listener, NamedPort, Port, bind, bind_each, listen_on, offset_address,
};
pub use ports::listener_settings::{ListenerSettings, TlsFilesError, TlsPolicy};
pub use ports::metered::Metered;
pub use ports::serving::{is_stopping, serve_connections, wait_for_shutdown, wait_until_caught_up, while_leading};
pub use ports::tls_files::TlsFiles;
pub use view::ProtocolView;
pub use view::http_pages::Pages;
pub use view::metrics::MetricsPage;
