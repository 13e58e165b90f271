//! The front end over a real member: one member in a folder of its own, and clients that speak raw bytes, so that they
//! can also say what no proper client says.

#![allow(clippy::unwrap_used, reason = "a test that unwraps nothing has failed")]

mod client;
mod described;
mod encrypted;
mod garbage;
mod identities;
mod keeper;
mod lists;
mod memory;
mod order;
mod read_only;
mod reconfigure;
mod rewatch;
mod room;
mod sessions;
mod words;
