//! The etcd v3 protocol: wire, prepare, serve, watch.
//!
//! Clients of etcd speak to any member. What they read is answered from that member's committed view, after a barrier
//! unless they are content with less; what they write travels to the leader, which decides it here ([`Etcd`]) and
//! answers with a message that the asking member completes and sends. Watches are served by each member from its own
//! change feed.
//!
//! | module | job |
//! |---|---|
//! | `front_end`, `settings` | the description for the program ([`FRONT_END`]), and the configuration keys |
//! | [`wire`], `error` | the messages of the public API, and its errors ([`Refusal`]), whose codes and texts are a contract |
//! | `tables`, `range` | the rows, and ranges of keys over them |
//! | `command`, `prepare` | requests as members forward them, and the leader's decisions |
//! | `serve`, `watch` | the gRPC services and the JSON gateway on the transport of `grpc`; watch streams |
//! | `auth` | users, roles, permissions, tokens and passwords |
//! | `pages`, `metrics` | etcd's own `/health` and `/metrics` |
//! | `view`, `browser`, `explain` | data for `conclave status`, the console and `conclave why` |
//! | `migration`, `translate`, `cli` | `conclave import etcd` and `export etcd`, `conclave config from-etcd`, `conclave etcd` |
//! | [`local`] | a client inside the process, for services |
//! | `sample` | sample requests, for the tests that every protocol gets |
//!
//! It must not know other protocols, nor how the log, the members or the files work.

mod auth;
mod browser;
mod cli;
mod command;
mod error;
mod explain;
mod front_end;
#[cfg(test)]
mod fuzz;
pub mod local;
mod metrics;
mod migration;
mod pages;
mod prepare;
mod range;
mod sample;
mod serve;
mod settings;
mod tables;
mod translate;
mod view;
mod watch;
pub mod wire;

pub use crate::settings::EtcdOptions;
pub use auth::{TokenError, TokenKind};
pub use cli::connection::{Access, Member};
pub use error::Refusal;
pub use front_end::FRONT_END;
pub use prepare::Etcd;
pub use serve::{EtcdService, ServiceError};
pub use tables::{KEYS, PROTOCOL};
