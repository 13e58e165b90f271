//! The ZooKeeper protocol over the member: clients and tools of ZooKeeper use it unmodified.
//!
//! - `wire` is the protocol's bytes.
//! - `prepare` decides what changes: it runs on the leader and turns requests into rows ([`ZooKeeper`]).
//! - `tables` and `path` say what the tree of nodes looks like in rows; `read` makes records of them; `identity`
//!   holds access lists against who a client is.
//! - `quota` counts what subtrees use; `members` writes the ensemble down as clients read it.
//! - `watch` turns changes of rows into a connection's events.
//! - `serve` is the front end: connections, order, sessions, four-letter words ([`serve`](fn@serve)).
//! - `front_end` describes all of that to the program, `settings` has the configuration keys, `pages` the admin pages.
//! - `sample` has sample requests, for the tests that every protocol gets.
//! - `translate` is the command `conclave config from-zoo-cfg`; `moving` has `conclave import zookeeper` and `conclave export zookeeper`.
//!
//! A session is a lease of the member's, a zxid is a revision of its state. It may not know of another protocol, of
//! the consensus below. Only `front_end`, `translate` and `moving` use files.
//!
//! `docs/zookeeper.md` lists the differences to the real server, and `tests/checklist.md` the features with their tests.

#![cfg_attr(test, allow(clippy::unwrap_used, reason = "a test that unwraps nothing has failed"))]

mod front_end;
mod identity;
mod keeper;
mod members;
mod moving;
mod options;
mod pages;
mod path;
mod prepare;
mod quota;
mod read;
mod sample;
mod serve;
mod settings;
mod tables;
mod translate;
mod users;
mod watch;
mod wire;

pub use front_end::FRONT_END;
pub use options::{Rules, ZooKeeperOptions};
pub use prepare::{PROTOCOL, ZooKeeper};
pub use serve::{Reports, WORDS, ZooKeeperService, serve};
