//! Redis Sentinel: the members monitor Redis and Valkey servers, replace a failed master, and tell clients its address.
//!
//! The servers keep the data. `docs/redis.md` describes the behaviour, and `contributing/protocols.md` has the job of each module.

mod browser;
mod command;
mod controller;
mod driver;
mod explain;
mod front_end;
mod metrics;
mod prepare;
mod sample;
mod serve;
mod settings;
mod tables;
mod translate;
mod view;

pub use front_end::FRONT_END;
