//! `conclave config check`: reads a configuration file as `conclave serve` does, and prints its warnings, ports and sizing.

use std::path::PathBuf;

use crate::commands::common::runtime;
use crate::{config, terminal};

#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// The configuration file
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Name of the member; overrides the key `member`
    #[arg(long, value_name = "NAME")]
    member: Option<String>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

pub(crate) fn run(arguments: &Arguments) -> anyhow::Result<()> {
    let loaded = config::load_to_serve(&arguments.config, arguments.member.as_deref())?;
    let configuration = loaded.configuration;
    let files = config::unreadable_files(&configuration);
    let certificates = runtime()?.block_on(config::unusable_certificates(&configuration));
    let warnings = loaded.warnings.iter().chain(files.iter().map(|(_, problem)| problem)).chain(&certificates);
    let problems = config::invalid_files(&configuration, &files);
    if arguments.json {
        let report = serde_json::json!({
            "member": configuration.member,
            "ensemble": configuration.ensemble,
            "problems": problems,
            "warnings": warnings.collect::<Vec<_>>(),
            "ports": configuration.port_access(None),
            "sizing": configuration.sizing(),
        });
        terminal::print_line(&report.to_string());
    } else {
        warnings.for_each(|warning| terminal::print_line(&format!("warning: {warning}")));
    }
    anyhow::ensure!(problems.is_empty(), "{}", problems.join("\n"));
    if arguments.json {
        return Ok(());
    }

    terminal::print(&config::access_table(&configuration.port_access(None), terminal::Style::for_output()));
    terminal::print_line(&configuration.sizing());
    terminal::print_line(&format!(
        "{}: OK (member {} of cluster {}, {} members)",
        arguments.config.display(),
        configuration.member,
        configuration.ensemble,
        configuration.members.len()
    ));
    Ok(())
}
