//! The frame of all front ends: the description of a protocol, and the listeners, limits and imports that every protocol needs.
//!
//! | module | what it holds |
//! |---|---|
//! | [`command`] | commands that a protocol adds to the command line |
//! | [`connection_budget`] | the limit on connections for all protocols together |
//! | [`explanation`] | the answer of a protocol to `conclave why` |
//! | [`front_end`] | the description of a protocol: its names, settings, ports, pages and how it is served |
//! | [`import`] | rows of another system, on their way into a backup |
//! | [`incoming`] | accepting connections, with limits and TLS |
//! | [`limits`] | how many connections there may be |
//! | [`listen`] | opening ports, with errors that say what to do |
//! | [`live`] | data of another system, while it still runs |
//! | [`metrics`] | metrics in the text format of Prometheus |
//! | [`sample`] | sample requests, for the tests that every protocol gets |
//! | [`scope`] | a protocol's threads, connections and panics |
//! | [`serving`] | serving connections until the member stops, and work of the leader |
//! | [`tls_files`] | the configuration keys for certificates |
//!
//! It knows no protocol.

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test that unwraps nothing has failed"))]

pub mod command;
pub mod connection_budget;
pub mod explanation;
#[cfg(debug_assertions)]
pub mod faults;
pub mod front_end;
pub mod import;
pub mod incoming;
pub mod limits;
pub mod listen;
pub mod live;
pub mod metrics;
pub mod sample;
pub mod scope;
pub mod serving;
pub mod tls_files;

pub use command::{
    CommandAction, CommandError, CommandResult, ExportData, FollowData, Followed, ImportData, ImportResult, ImportRows,
    Imported, ProtocolCommand,
};
pub use connection_budget::{ConnectionBudget, ConnectionShare};
pub use explanation::{Explanation, ProtocolEvent};
pub use external_sort::Scratch;
pub use front_end::{BoxFuture, Ensemble, FrontEnd, FrontEndError, OpenContext, OpenedFrontEnd, Pages};
pub use import::{Import, ImportError, ImportedRows};
pub use incoming::{AcceptOptions, Connection, Incoming, TlsMode};
pub use limits::{ConnectionLimiter, ConnectionLimits, ConnectionPermit, TooManyConnections};
pub use listen::{Listen, ListenError, Port, bind, bind_each, listen_on};
pub use metrics::MetricsPage;
pub use scope::{Scope, inherit_scope};
pub use serving::{is_stopping, serve_connections, wait_for_shutdown, wait_until_caught_up, while_leading};
pub use tls_files::TlsFiles;
