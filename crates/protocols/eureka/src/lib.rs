//! The Eureka protocol: service discovery over HTTP, in JSON and XML.
//!
//! It has no table of its own. Its instances lie in the crate `registry`, beside those of other protocols, and `mapping` converts
//! between the registry's values and Eureka's. `contributing/protocols.md` has the job of each other module.

mod auth;
mod browser;
mod error;
mod explain;
mod front_end;
mod mapping;
mod metrics;
mod sample;
mod serve;
mod settings;
mod view;
mod wire;

pub use front_end::FRONT_END;
