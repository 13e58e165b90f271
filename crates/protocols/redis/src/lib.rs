//! Locks and other coordination keys by Redis's protocol: strings, collections, expiry by leases, transactions and scripts.
//!
//! It is no cache: each write is a commit. `docs/reference/redis-locks.md` lists the commands, and `contributing/protocols.md` has the job of each module.

mod browser;
mod command;
mod explain;
mod front_end;
mod prepare;
mod sample;
mod script;
mod serve;
mod settings;
mod tables;
mod unsupported;
mod view;

pub use front_end::FRONT_END;
