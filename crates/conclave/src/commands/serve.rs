//! `conclave serve`: reads the configuration, and runs the member of [`crate::server`] on a runtime of that size.

use std::path::PathBuf;

use crate::commands::common::parent_death::ParentDeath;
use crate::commands::common::runtime_within;
use crate::config;
use crate::server::{lifecycle, logging};

/// Runs one member.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Configuration file (TOML) of the member. `conclave config keys` lists its keys
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Name of the member. Overrides the key `member`, so that one file can serve all members
    #[arg(long, value_name = "NAME")]
    member: Option<String>,
    /// Format of the log on standard error. The environment variable CONCLAVE_LOG sets the level: `error`, `warn`, `info`
    /// (the default) or `debug`
    #[arg(long, value_enum, default_value = "text")]
    log: logging::Format,
    #[command(flatten)]
    parent_death: ParentDeath,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    arguments.parent_death.bind_to_parent()?;
    let loaded = config::load_to_serve(&arguments.config, arguments.member.as_deref())?;
    if loaded.configuration.adaptive_limits().is_memory_tight() {
        node::forbid_large_pages();
    }

    let runtime = runtime_within(&loaded.configuration.clients)?;
    let result = runtime.block_on(lifecycle::run(loaded, arguments.log));
    // What still runs hangs on a disk, and was waited for: it must not keep the process from ending.
    runtime.shutdown_background();
    result
}
