//! The ZooKeeper protocol over the member: clients and tools of ZooKeeper use it unmodified.
//!
//! - `wire` is the protocol's bytes.
//! - `prepare` decides what changes: it runs on the leader and turns requests into rows ([`ZooKeeper`]).
//! - `tables` has the tree of nodes as rows, and reads them; `auth` has authentication and ACLs.
//! - `command` is the message from a front end to the leader; `error` has the error codes.
//! - `watch` turns changes of rows into a connection's events.
//! - `serve` is the front end: connections, order, sessions, four-letter words ([`ZooKeeperService`]).
//! - `front_end` describes all of that to the program, and `settings` has the configuration keys.
//! - `view`, `metrics` and `explain` give data to the admin address; `pages` has the paths of ZooKeeper's AdminServer.
//! - `browser` reads and changes nodes for the console, and `labels` has its texts.
//! - `sample` has sample requests, for the tests that every protocol gets.
//! - `translate` is the command `conclave config from-zoo-cfg`; `migration` has the import and the export.
//!
//! A session is a lease of the member's, a zxid is a revision of its state. It may not know of another protocol, of
//! the consensus below. Only `front_end`, `auth`, `translate` and `migration` use files.
//!
//! `docs/reference/zookeeper.md` lists the differences to the real server, and `tests/checklist.md` the features with their tests.

mod auth;
mod browser;
mod command;
mod error;
mod explain;
mod front_end;
mod labels;
mod metrics;
mod migration;
mod pages;
mod prepare;
mod sample;
mod serve;
mod settings;
mod tables;
mod translate;
mod view;
mod watch;
mod wire;

pub use crate::settings::{Rules, ZooKeeperOptions};
pub use front_end::FRONT_END;
pub use prepare::{PROTOCOL, ZooKeeper};
pub use serve::{Reports, SECURE_PORT, WORDS, ZooKeeperService};
