//! The frame of all front ends: the description of a protocol, and the listeners, limits and imports that every protocol needs.
//!
//! | module | content |
//! |---|---|
//! | [`description`] | the names, keys, commands and explanations of a protocol or a service |
//! | [`front_end`] | the description of a protocol: its ports, its decisions and its server |
//! | [`service`] | the description of a service, which keeps its data in a protocol's tables |
//! | [`dataset`] | protocols without a port that front ends share, and the names of all data |
//! | [`register`] | the rules for the numbers of protocols and tables |
//! | [`listen`] | named ports with offsets, and binding them |
//! | [`listener_settings`], [`tls_files`] | the configuration keys for limits and TLS |
//! | [`incoming`], [`metered`] | accepting connections, with limits and TLS, and counting their bytes |
//! | [`framed`] | a connection that charges large requests before it reads them, and has deadlines |
//! | [`limits`], [`connection_budget`] | the limits on connections, of one protocol and of all together |
//! | [`credentials`] | hashes and files of passwords, the limit on failed logins, networks, and trusted proxies |
//! | [`access`], [`audit`] | the rights of strangers on a port, and the audit log |
//! | [`scoped_runtime`] | a runtime whose threads are in one scope |
//! | [`serving`] | serving connections until the member stops, and work of the leader |
//! | [`scope`] | a protocol's threads, connections and panics |
//! | [`failure_detector`] | finds outside processes that died, before their leases end |
//! | [`unreachable_clients`] | notices that the network drops the packets of most clients |
//! | [`decisions`], [`explanation`], [`why`] | the record of decisions, and the answer and route of `conclave why` |
//! | [`view`], [`pages`], [`metrics`] | a protocol on the admin address: typed data, the original's own paths, and Prometheus text |
//! | [`command`] | commands that a protocol adds to the command line |
//! | [`import`] | rows of another system, on their way into a backup |
//! | [`survey`] | the load and the settings of old servers, for the dry run of a move |
//! | [`live`] | imports from a running system, and loads of backups |
//! | [`sample`] | sample requests, for the tests that every protocol gets |
//!
//! It knows no protocol.

pub mod access;
pub mod audit;
pub mod command;
pub mod connection_budget;
pub mod credentials;
pub mod dataset;
pub mod decisions;
pub mod description;
pub mod explanation;
pub mod failure_detector;
#[cfg(debug_assertions)]
pub mod faults;
pub mod framed;
pub mod front_end;
pub mod import;
pub mod incoming;
pub mod limits;
pub mod listen;
pub mod listener_settings;
pub mod live;
pub mod metered;
pub mod metrics;
pub mod multipart;
pub mod pages;
pub mod register;
pub mod sample;
pub mod scope;
pub mod scoped_runtime;
pub mod service;
pub mod serving;
pub mod survey;
pub mod tls_files;
pub mod unreachable_clients;
pub mod view;
pub mod why;

pub use command::{
    AdminClient, AdminError, CommandAction, CommandError, CommandResult, ExportData, FollowData, Followed,
    ImportResult, ImportRows, ProtocolCommand, RunAdminCommand,
};
pub use connection_budget::{BudgetPermit, ConnectionBudget, ConnectionShare};
pub use dataset::{Dataset, SharedProtocol, datasets, shared_protocols};
pub use decisions::{Decision, DecisionLog, DecisionRecord};
pub use description::Description;
pub use explanation::{Explanation, ProtocolEvent, SubjectForm, UnknownSubject};
pub use external_sort::Scratch;
pub use framed::{Closed, FramedConnection};
pub use front_end::{
    BoxFuture, Ensemble, FrontEnd, FrontEndError, ImportRules, OpenContext, OpenResult, OpenedFrontEnd, Serving,
};
pub use import::{Import, ImportError, ImportedRows};
pub use incoming::{AcceptOptions, Connection, ConnectionId, Incoming, TlsMode};
pub use limits::{ConnectionLimiter, ConnectionLimits, ConnectionPermit, TooManyConnections};
pub use listen::{
    CLIENT_PORT, Listen, ListenError, Listener, NamedPort, Port, bind, bind_each, listen_on, offset_address,
};
pub use listener_settings::{ListenerSettings, TlsFilesError, TlsPolicy};
pub use metered::Metered;
pub use metrics::MetricsPage;
pub use pages::Pages;
pub use scope::{Scope, inherit_scope};
pub use service::{BaseBrowser, Component, Service, ServiceContext};
pub use serving::{is_stopping, serve_connections, wait_for_shutdown, wait_until_caught_up, while_leading};
pub use tls_files::TlsFiles;
pub use view::ProtocolView;
