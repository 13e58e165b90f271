//! Nacos on members in one process, with clients on sockets.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod auth;
mod browser;
mod client;
mod config;
mod connection;
mod health_checks;
mod http_config;
mod http_guards;
mod http_naming;
mod http_zip;
mod import;
mod member;
mod moving;
mod naming;
mod old_installations;
mod operations;
mod ports;
mod promises;
mod pushes;
mod rights;

use test_kit::{HttpAnswer, eventually, within};

use crate::client::{Client, Message};
use crate::member::{Member, encode_form};
