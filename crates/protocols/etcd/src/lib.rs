//! The etcd v3 protocol: wire, prepare, serve, watch.
//!
//! Clients of etcd speak to any member. What they read is answered from that member's committed view, after a barrier
//! unless they are content with less; what they write travels to the leader, which decides it here ([`Etcd`]) and
//! answers with a message that the asking member completes and sends. Watches are served by each member from its own
//! change feed.
//!
//! The room's layout:
//! - [`FRONT_END`]: how the program sees this protocol; `settings`: its configuration keys.
//! - `translate`, `fenced`: its commands, `conclave config from-etcd` and `conclave etcd`.
//! - `sample`: sample requests, for the tests that every protocol gets.
//! - `moving`: `conclave import etcd` and `conclave export etcd`.
//! - [`wire`]: the messages of the public API; [`Refusal`]: its errors, whose codes and texts are a contract.
//! - `check`: what is malformed whatever the state; `keys`, `range`: what a range means, and its answer.
//! - `auth`: users, roles, tokens and passwords; `authorize`: what a request needs to be allowed.
//! - `aside`: threads for what takes long; `gate`: fewer polls of rare sources.
//! - `budget`: the memory of connections and calls; `codec`: decoding within that memory.
//! - `alarms`: what stands against requests until somebody clears it.
//! - `prepare`: the leader's decisions, values in and values out; `envelope`: how they travel.
//! - `watch`: what a watch stream owes its client, as a plain value.
//! - `serve`: the services, async and thin.
//!
//! It may not know other protocols, nor how the log, the members or the files work.

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test that finds the impossible should stop"))]

mod auth;
mod budget;
mod cli;
mod command;
mod error;
mod front_end;
#[cfg(test)]
mod fuzz;
mod gate;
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
mod watch;
pub mod wire;

pub use crate::settings::EtcdOptions;
pub use auth::{TokenError, TokenKind};
pub use error::Refusal;
pub use front_end::FRONT_END;
pub use prepare::Etcd;
pub use serve::{EtcdService, ServiceError};
pub use tables::{KEYS, PROTOCOL};
