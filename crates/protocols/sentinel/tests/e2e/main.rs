//! Sentinel's port on members in one process, with clients on sockets. It needs no Redis server: each master has port 0, so no
//! controller runs, and a test submits the changes that a controller would.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod client;
mod commands;
mod ensemble;
mod member;
mod operations;
mod rows;

use test_kit::{eventually, within};
