//! `conclave config keys`: lists every key with its range, default and meaning.

use crate::{config, terminal};

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Print Markdown, as in docs/configuration.md
    #[arg(long)]
    markdown: bool,
}

pub(crate) fn run(arguments: &Arguments) {
    terminal::print(&if arguments.markdown { config::page() } else { config::listing() });
}
