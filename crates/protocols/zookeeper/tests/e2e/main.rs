//! The front end over a real member: one member in a folder of its own, and clients that speak raw bytes, so that they
//! can also say what no proper client says.

#![allow(clippy::unwrap_used, reason = "a test that unwraps nothing has failed")]

mod authentication;
mod browser;
mod client;
mod encrypted;
mod front_end;
mod gssapi;
mod keeper;
mod lists;
mod malformed;
mod memory;
mod order;
mod promises;
mod quota;
mod read_only;
mod reconfigure;
mod sessions;
mod set_watches;
mod view;
mod words;
