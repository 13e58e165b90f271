//! The Nacos protocol: configuration and service discovery, over gRPC and the HTTP APIs v1, v2 and v3.
//!
//! Each subject has one set of operations in `serve`, which knows no transport. `serve::grpc` and `serve::http` parse a request, call
//! an operation, and write its answer. Services and instances lie in the crate `registry`. `contributing/protocols.md` has the job of each module.

mod audit;
mod auth;
mod bridge;
mod browser;
mod command;
mod error;
mod explain;
mod front_end;
mod metrics;
mod migration;
mod prepare;
mod sample;
mod serve;
mod settings;
mod tables;
mod translate;
mod view;
mod wire;

pub use front_end::FRONT_END;
