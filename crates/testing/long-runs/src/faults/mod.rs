//! The fault lab: the same faults hit Conclave and the systems that it replaces, under checked clients.
//!
//! | module | job |
//! |---|---|
//! | [`network`], [`lab`] | hosts, disks, clocks and servers, and the means to break them |
//! | [`scenario`] | the list of faults |
//! | [`system`], [`systems`] | the original, the engines and the clients of each protocol |
//! | [`members`], [`meter`], [`trial`] | Conclave, the time without service, and the course of a scenario |
//! | [`results`] | verdicts and the table |
//! | [`soak`] | all protocols on one cluster, under random faults |
//! | [`operations`] | the same clients on the package under systemd, through an operator's year |
//! | [`restarts`] | ordinary restarts of Redis servers, under members and under Sentinels |

mod lab;
mod members;
mod meter;
pub(crate) mod network;
pub(crate) mod operations;
pub(crate) mod restarts;
mod results;
mod scenario;
pub(crate) mod soak;
mod system;
mod systems;
mod trial;

use std::path::PathBuf;
use std::sync::Mutex;

use anyhow::{Context as _, anyhow, ensure};
use clap::Parser as _;

use self::meter::locked;
use self::results::Results;
use self::scenario::Scenario;
use self::system::{Side, System};
use self::trial::Trial;
use crate::command_line::say;

/// Inject faults into Conclave and the originals, and compare the losses
#[derive(clap::Parser)]
#[command(name = "cargo xtask faults", no_binary_name = true)]
struct Arguments {
    /// Protocols and scenarios, such as `sentinel primary-cut`; by default all
    names: Vec<String>,
    /// Run one side only, and compare with the last outcomes of the other
    #[arg(long)]
    side: Option<Side>,
    /// Run only the scenarios of CI, on Conclave
    #[arg(long)]
    guards: bool,
    /// Run only the scenarios that have no outcome yet
    #[arg(long)]
    resume: bool,
    /// Number of labs that run at the same time
    #[arg(long, default_value_t = 4)]
    jobs: usize,
    /// Folder for outcomes and logs
    #[arg(long, default_value = "target/faults")]
    folder: PathBuf,
    /// This process is one lab
    #[arg(long, hide = true)]
    inside: Option<Side>,
}

pub(crate) fn main() -> anyhow::Result<()> {
    let arguments = Arguments::parse_from(crate::arguments());
    let plan = plan(&arguments)?;
    let results = Results(&arguments.folder);
    if let Some(side) = arguments.inside {
        return run_lab(&results, plan[0].0, side, &plan[0].1);
    }
    let only = arguments.side.or(arguments.guards.then_some(Side::Conclave));
    let mut jobs = Vec::new();
    for (system, scenarios) in &plan {
        let sides = [Side::Conclave].into_iter().chain(system.original.map(|_| Side::Original));
        for side in sides.filter(|side| only.is_none_or(|only| only == *side)) {
            for scenario in scenarios {
                let Some(outcome) = results.read(system, side, scenario) else { continue };
                // An unchanged original is measured once. A failed recovery may be the machine's fault, and would lower the bar for good.
                let is_known = side == Side::Original && only.is_none() && outcome.not_recovered.is_none();
                if !is_known && !arguments.resume {
                    std::fs::remove_file(results.file(system, side, scenario))?;
                }
            }
            jobs.push((*system, side, scenarios));
        }
    }
    let jobs = Mutex::new(jobs);
    let work = || {
        std::iter::from_fn(|| locked(&jobs).pop())
            .try_for_each(|(system, side, scenarios)| run_labs(&results, system, side, scenarios))
    };
    std::thread::scope(|scope| {
        let workers: Vec<_> = (0..arguments.jobs.max(1)).map(|_| scope.spawn(work)).collect();
        workers.into_iter().try_for_each(|worker| worker.join().map_err(|_| anyhow!("a worker has panicked"))?)
    })?;
    say(&format!("\n{}\n", results.table(&plan, ToString::to_string)))?;
    say(&format!("Failed requests:\n\n{}\n", results.table(&plan, |outcome| outcome.failed_requests.to_string())))?;
    let mut failures = Vec::new();
    for (system, scenarios) in &plan {
        for scenario in scenarios {
            let reasons = match (only, results.read(system, Side::Original, scenario)) {
                (Some(Side::Original), None) if system.original.is_some() => vec!["no outcome".to_owned()],
                (Some(Side::Original), _) => Vec::new(),
                _ => results.failures(system, scenario),
            };
            failures.extend(reasons.iter().map(|reason| format!("{} {}: {reason}", system.name, scenario.name)));
        }
    }
    ensure!(failures.is_empty(), "scenarios failed, see the logs in {}:\n{}", results.0.display(), failures.join("\n"));
    Ok(())
}

/// The protocols with their scenarios that the command line chooses.
fn plan(arguments: &Arguments) -> anyhow::Result<Vec<(&'static System, Vec<Scenario>)>> {
    let mut plan: Vec<_> = systems::with_applications().map(|system| (system, scenario::of(system))).collect();
    let names = arguments.names.iter().map(String::as_str);
    let (protocols, faults): (Vec<&str>, Vec<&str>) =
        names.partition(|name| systems::with_applications().any(|it| it.name == *name));
    plan.retain(|(system, _)| protocols.is_empty() || protocols.contains(&system.name));
    let known: std::collections::BTreeSet<&str> = plan.iter().flat_map(|(_, all)| all).map(|it| it.name).collect();
    for name in &faults {
        ensure!(known.contains(name), "{name:?} is no protocol and no scenario. The scenarios are {known:?}");
    }
    for (_, scenarios) in &mut plan {
        scenarios.retain(|it| (faults.is_empty() || faults.contains(&it.name)) && (it.is_guard || !arguments.guards));
    }
    plan.retain(|(_, scenarios)| !scenarios.is_empty());
    ensure!(!plan.is_empty(), "no guard has these names: leave out --guards");
    Ok(plan)
}

/// Starts labs until each scenario has been tried once. One in which its lab fails gets no outcome.
fn run_labs(results: &Results, system: &System, side: Side, scenarios: &[Scenario]) -> anyhow::Result<()> {
    let mut open = scenarios.to_vec();
    let mut has_failed = false;
    loop {
        open.retain(|scenario| results.read(system, side, scenario).is_none());
        if has_failed && !open.is_empty() {
            open.remove(0);
        }
        if open.is_empty() {
            return Ok(());
        }
        let mut lab = network::isolated()?;
        lab.args(["faults", "--inside", side.name(), "--folder"]).arg(results.0).arg(system.name);
        has_failed = !lab.args(open.iter().map(|scenario| scenario.name)).status()?.success();
    }
}

/// Runs scenarios until one leaves the deployment unfit for the next.
fn run_lab(results: &Results, system: &System, side: Side, scenarios: &[Scenario]) -> anyhow::Result<()> {
    let title = format!("{} {}", system.name, side.name());
    let mut trial =
        Trial::start(&results.logs(system, side, &scenarios[0]), &[system], side, "").context(title.clone())?;
    for scenario in scenarios {
        let title = format!("{title} {}", scenario.name);
        let (outcome, _) = trial.run(scenario, 0, system.hold).context(title.clone())?;
        std::fs::write(results.file(system, side, scenario), serde_json::to_vec(&outcome)?)?;
        let counts = format!("{} failed requests; {} checked", outcome.failed_requests, outcome.losses.checked);
        say(&format!("{title}: {outcome}; {counts}; status {:?}", outcome.problems))?;
        if scenario.destroys_data || outcome.not_recovered.is_some() {
            break;
        }
    }
    Ok(())
}
