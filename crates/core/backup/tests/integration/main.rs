//! Tests of backups on running members.
#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

mod background;
mod backup;
mod identity;
mod stores;
