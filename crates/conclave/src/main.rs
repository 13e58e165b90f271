//! The conclave binary. It has three jobs:
//!
//! | module | job | uses |
//! |---|---|---|
//! | [`commands`] | the command line: one file or folder for each command | `server`, `config` |
//! | [`server`] | the running member: its start, its stop, and the supervision of its protocols | `config` |
//! | [`config`] | the configuration file: its keys, and how it is read and checked | |
//!
//! All three use [`protocols`], the only file that names protocols and services. [`terminal`] formats and prints text.
//!
//! The program wires crates together and decides nothing about consensus, storage or protocols.

mod commands;
mod config;
#[cfg(test)]
mod numbers;
mod protocols;
mod server;
mod terminal;

use std::process::ExitCode;

/// Rows are made by one thread and let go by others, which costs the system's own allocator a lock each time.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    server::panics::abort_on_panic();
    // Before the command line is parsed: that would take a large page of 2 MiB, which the member keeps.
    // A restore must fit into the member's memory too.
    node::use_small_pages();
    match commands::run(std::env::args_os().collect()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            terminal::print_error(&format!("{error:#}"));
            if let Some(failed) = error.downcast_ref::<frontend::CommandError>() {
                ExitCode::from(failed.exit_code())
            } else if matches!(error.downcast_ref(), Some(node::Fatal::Removed(_))) {
                ExitCode::from(server::REMOVED)
            } else {
                ExitCode::FAILURE
            }
        }
    }
}
