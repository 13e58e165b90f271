//! Code that several commands share.
//!
//! | module | job |
//! |---|---|
//! | [`cluster`] | the options `--admin`, `--config` and `--data`, and the members that they lead to |
//! | [`config_variable`], [`dev_defaults`] | the defaults of `--config` and `--data` |
//! | [`cluster_client`] | the client that sends data to the members |
//! | [`take_over`] | telling a replaced cluster from its successor |
//! | [`backup_file`] | reading and checking a single backup |
//! | [`output_file`] | files that get their name only when they are complete |
//! | [`parent_death`] | ending a process with its parent |

pub(super) mod backup_file;
pub(super) mod cluster;
pub(super) mod cluster_client;
pub(super) mod config_variable;
pub(super) mod dev_defaults;
pub(super) mod output_file;
pub(super) mod parent_death;
pub(super) mod take_over;

use anyhow::Context as _;

use crate::config::ClientLimits;

/// The runtime for sockets and timers, except those of served protocols. The future given to `block_on` stays on the main thread, which `dev` relies on.
pub(super) fn runtime() -> anyhow::Result<tokio::runtime::Runtime> {
    runtime_within(&ClientLimits::default())
}

pub(super) fn runtime_within(limits: &ClientLimits) -> anyhow::Result<tokio::runtime::Runtime> {
    let mut builder = tokio::runtime::Builder::new_multi_thread();
    builder
        .worker_threads(limits.workers())
        .max_blocking_threads(frontend::isolation::scoped_runtime::BLOCKING_THREADS);
    builder.enable_all().build().context("cannot start the network threads")
}
