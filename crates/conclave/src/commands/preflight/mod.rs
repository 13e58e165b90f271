//! `conclave preflight`: finds on the machine and in the network what would keep a member from starting, or from running well.
//!
//! | module | checks |
//! |---|---|
//! | [`ports`] | `ports`, `address`, `port-range` |
//! | [`names`] | `names` |
//! | [`folder`] | `folder` |
//! | [`disk`] | `filesystem`, `room`, `sync` |
//! | [`resources`] | `memory`, `cpu`, `files` |
//! | [`peers`] | `peers`, `ensemble`, `level`, `clock` |
//! | [`certificates`] | `certificates` |
//! | [`import`] | `import` |
//! | [`services`] | `old-service` |
//!
//! Each module looks at the system in a thin layer, and decides in plain functions over the facts. Nothing is changed.

mod certificates;
mod disk;
mod finding;
mod folder;
mod import;
mod names;
mod peers;
mod ports;
mod resources;
mod services;
mod sockets;

use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;

use anyhow::bail;
use tokio::time::timeout;

use self::finding::{Check, Finding, Severity};
use crate::config::{self, Configuration};
use crate::terminal::{self, Style};

/// Checks the machine and the network before a member starts.
#[derive(clap::Args)]
pub(crate) struct Arguments {
    /// Configuration file of the member
    #[arg(long, value_name = "FILE")]
    config: PathBuf,
    /// Name of the member; overrides the key `member`
    #[arg(long, value_name = "NAME")]
    member: Option<String>,
    /// Also check whether the member can serve this backup, made by `conclave import` or `conclave snapshot save`
    #[arg(long, value_name = "BACKUP")]
    import: Option<PathBuf>,
    /// Leave out a check (repeatable)
    #[arg(long, value_name = "NAME", value_enum)]
    ignore: Vec<Check>,
    /// Print JSON
    #[arg(long)]
    json: bool,
}

/// The longest time for a check. All run at once, so this also bounds the command.
const WITHIN: Duration = Duration::from_secs(8);

/// Checks that share one look at the system.
struct Probe {
    checks: &'static [Check],
    work: Pin<Box<dyn Future<Output = Vec<Finding>> + Send>>,
}

impl Probe {
    fn new(checks: &'static [Check], work: impl Future<Output = Vec<Finding>> + Send + 'static) -> Probe {
        Probe { checks, work: Box::pin(work) }
    }

    /// For a look that waits for files.
    fn blocking(
        checks: &'static [Check],
        configuration: Arc<Configuration>,
        look: fn(&Configuration) -> Vec<Finding>,
    ) -> Probe {
        Probe::new(checks, async move {
            let looking = tokio::task::spawn_blocking(move || look(&configuration));
            looking.await.expect("a check does not panic")
        })
    }
}

/// Makes all checks and prints the findings. Fails if one of them is an error.
pub(crate) async fn run(arguments: Arguments) -> anyhow::Result<()> {
    let configuration = Arc::new(config::load_to_serve(&arguments.config, arguments.member.as_deref())?.configuration);
    let mut findings = findings(probes(&configuration), &arguments.ignore, WITHIN).await;
    if let Some(backup) = arguments.import
        && !arguments.ignore.contains(&Check::Import)
    {
        // As long as it takes to read the backup.
        findings.extend(import::check(&backup, &configuration));
        findings.sort();
    }
    let ports = if arguments.ignore.contains(&Check::Access) { Vec::new() } else { configuration.port_access(None) };
    if arguments.json {
        terminal::print_line(&finding::json(&configuration.member, &findings, &ports)?);
    } else {
        if !ports.is_empty() {
            // Standard output has only findings, so that a script can test it for being empty.
            terminal::print_note(config::access_table(&ports, Style::for_output()).trim_end());
        }
        terminal::print(&finding::text(&findings, Style::for_output()));
    }
    match findings.iter().filter(|finding| finding.severity == Severity::Error).count() {
        0 => Ok(()),
        1 => bail!("preflight found an error"),
        errors => bail!("preflight found {errors} errors"),
    }
}

fn probes(configuration: &Arc<Configuration>) -> Vec<Probe> {
    let own = || Arc::clone(configuration);
    vec![
        Probe::new(&[Check::Ports, Check::Address], ports::check(own())),
        Probe::blocking(&[Check::PortRange], own(), ports::check_range),
        Probe::new(&[Check::Names], names::check(own())),
        Probe::blocking(&[Check::Folder], own(), folder::check),
        Probe::blocking(&[Check::Filesystem, Check::Room], own(), disk::check),
        Probe::blocking(&[Check::Sync], own(), disk::check_sync),
        Probe::blocking(&[Check::Memory, Check::Cpu, Check::Files], own(), resources::check),
        Probe::new(&[Check::Peers, Check::Ensemble, Check::Level, Check::Clock], peers::check(own())),
        Probe::new(&[Check::Certificates], certificates::check(own())),
        Probe::blocking(&[Check::OldService], own(), services::check),
        Probe::blocking(&[Check::Access], own(), |own| {
            config::access_warnings(own).into_iter().map(|open| Finding::warning(Check::Access, open)).collect()
        }),
    ]
}

/// The findings of all probes, errors first. A probe without a result in time stops nothing.
async fn findings(probes: Vec<Probe>, ignored: &[Check], within: Duration) -> Vec<Finding> {
    let wanted = probes.into_iter().filter(|probe| probe.checks.iter().any(|check| !ignored.contains(check)));
    let running: Vec<_> = wanted.map(|Probe { checks, work }| (checks, tokio::spawn(timeout(within, work)))).collect();
    let mut findings = Vec::new();
    for (checks, probe) in running {
        match probe.await.expect("a check does not panic") {
            Ok(found) => findings.extend(found),
            Err(_) => {
                let late = |&check| Finding::skipped(check, format!("no result within {within:?}"));
                findings.extend(checks.iter().map(late));
            }
        }
    }
    findings.retain(|finding| !ignored.contains(&finding.check));
    findings.sort();
    findings.dedup();
    findings
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn errors_come_first_and_a_hanging_check_stops_nothing() {
        let found = |check, finding: fn(Check, &'static str) -> Finding| async move { vec![finding(check, "x")] };
        let probes = || {
            vec![
                Probe::new(&[Check::Clock], found(Check::Clock, Finding::warning)),
                Probe::new(&[Check::Sync, Check::Room], std::future::pending()),
                Probe::new(&[Check::Names], found(Check::Names, Finding::error)),
                Probe::new(&[Check::Names], found(Check::Names, Finding::error)),
            ]
        };
        let within = Duration::from_millis(50);
        let expected = [
            Finding::error(Check::Names, "x"),
            Finding::warning(Check::Clock, "x"),
            Finding::skipped(Check::Room, "no result within 50ms"),
            Finding::skipped(Check::Sync, "no result within 50ms"),
        ];
        assert_eq!(findings(probes(), &[], within).await, expected);
        assert_eq!(findings(probes(), &[Check::Names, Check::Sync], within).await, expected[1..3]);
    }
}
