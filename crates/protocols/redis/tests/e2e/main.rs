//! The lock port on members in one process, with clients on sockets.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod blocking;
mod client;
mod commands;
mod connection;
mod databases;
mod guards;
mod member;
mod messages;
mod operations;
mod pipelines;
mod promises;
mod scripts;
mod time;
mod transactions;

use test_kit::{eventually, within};
