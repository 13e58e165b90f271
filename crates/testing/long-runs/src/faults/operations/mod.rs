//! An operator's year on Conclave as it is deployed: the Debian package under systemd, with TLS, logins, host names and slow disks.
//!
//! | module | job |
//! |---|---|
//! | [`site`], [`prometheus`], [`clock`] | the machines, DNS and the share; the alerts; a member's wall clock |
//! | [`clients`], [`sidecar`] | the lab's checked clients, and their TLS and logins |
//! | [`year`], [`tasks`], [`faults`], [`manual`] | the list of operations, their steps, and the manual's commands |
//! | [`tally`], [`absences`] | the counts and the table; the failures that a stopped member explains |

mod absences;
mod clients;
mod clock;
mod faults;
mod manual;
mod prometheus;
pub(crate) mod sidecar;
mod site;
mod tally;
mod tasks;
mod year;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::{Duration, Instant, SystemTime};

use anyhow::{Context as _, ensure};
use clap::Parser as _;
use test_kit::{Random, Wait};

use self::absences::Probes;
use self::clients::Clients;
use self::site::{FILE, NODES, Site};
use self::tally::Tally;
use self::year::{ADD_PROTOCOL, Operation};
use super::lab::Lab;
use super::{network, systems};
use crate::command_line::say;

const POLL: Duration = Duration::from_secs(1);
/// The longest wait of a quickened rule, and the time in which a member notices the cause.
const ALERT_TIMEOUT: Duration = Duration::from_secs(90);

/// Perform an operator's year on the Debian package under systemd, and count its cost
#[derive(clap::Parser)]
#[command(name = "cargo xtask operations --", no_binary_name = true)]
struct Arguments {
    /// Operations to perform once each; by default all
    names: Vec<String>,
    /// Perform only the operations of a release's gate
    #[arg(long)]
    guards: bool,
    /// The number of further steps in random order [default: 25, or 0 if operations are chosen]
    #[arg(long)]
    steps: Option<usize>,
    /// Seed of the random steps
    #[arg(long, default_value_t = 1)]
    seed: u64,
    /// Start only the clients of these protocols
    #[arg(long, value_delimiter = ',')]
    clients: Vec<String>,
    /// Folder for the table and the logs
    #[arg(long, default_value = "target/operations")]
    folder: PathBuf,
    /// This process is the lab
    #[arg(long, hide = true)]
    inside: bool,
}

/// One run of an operation.
struct Step<'a> {
    site: &'a mut Site,
    /// The machine that it hits, unless it hits all or the manual names one.
    node: u8,
    /// Parts of the names of the alerts that it justifies.
    justified: Vec<&'static str>,
    tally: Tally,
}

impl Step<'_> {
    /// Somebody must act now, so an alert must fire whose name contains one of `expected`. The `consequences` may fire too.
    fn await_alert(&mut self, expected: &[&'static str], consequences: &[&'static str]) -> anyhow::Result<()> {
        self.justified.extend(expected.iter().chain(consequences));
        let begin = Instant::now();
        while !prometheus::firing()?.iter().any(|alert| expected.iter().any(|name| alert.contains(name))) {
            if begin.elapsed() > ALERT_TIMEOUT {
                self.tally.missed_alerts.push(expected[0].to_owned());
                break;
            }
            std::thread::sleep(POLL);
        }
        Ok(())
    }
}

pub(crate) fn main() -> anyhow::Result<()> {
    let arguments = Arguments::parse_from(crate::arguments());
    let chosen = choose(&arguments)?;
    if !arguments.inside {
        let status = network::isolated()?.args(["operations", "--inside"]).args(crate::arguments()).status()?;
        let folder = arguments.folder.display();
        ensure!(status.success(), "the run with --seed {} failed. Its logs are in {folder}", arguments.seed);
        return Ok(());
    }

    let lab = Lab::new(&arguments.folder)?;
    let mut site = Site::start(&installed("CONCLAVE_PACKAGE")?)?;
    let mut runs = Vec::new();
    let ended = live_through(&arguments, &chosen, lab, &mut site, &mut runs);
    let journals = site.machines.journals()?;
    std::fs::write(arguments.folder.join("journals"), &journals)?;

    let table = table(&runs);
    std::fs::write(arguments.folder.join("table.md"), &table)?;
    say(&format!("\n{table}"))?;
    ended?;
    let failed: BTreeSet<&str> = runs.iter().filter(|(_, run)| !run.failures().is_empty()).map(|run| run.0).collect();
    ensure!(failed.is_empty(), "these operations failed: {failed:?}");
    ensure!(!journals.contains("panicked"), "a member has panicked");
    Ok(())
}

fn installed(variable: &str) -> anyhow::Result<PathBuf> {
    Ok(std::env::var_os(variable)
        .with_context(|| format!("{variable} is not set: use `cargo xtask operations`"))?
        .into())
}

fn choose(arguments: &Arguments) -> anyhow::Result<Vec<Operation>> {
    let known: Vec<&str> = year::ALL.iter().map(|operation| operation.name).collect();
    for name in &arguments.names {
        ensure!(known.contains(&name.as_str()), "{name:?} is no operation. The operations are {known:?}");
    }
    for name in &arguments.clients {
        ensure!(systems::ALL.iter().any(|system| system.name == name), "{name:?} is no protocol");
    }

    let is_named = |operation: &Operation| arguments.names.iter().any(|name| name == operation.name);
    let is_chosen = |operation: &Operation| {
        if arguments.guards {
            operation.is_guard || is_named(operation)
        } else {
            arguments.names.is_empty() || is_named(operation)
        }
    };
    Ok(year::ALL.iter().copied().filter(is_chosen).collect())
}

/// Each operation hits the leader once. The random steps then choose an operation and a machine.
fn live_through(
    arguments: &Arguments,
    chosen: &[Operation],
    lab: Lab,
    site: &mut Site,
    runs: &mut Vec<(&'static str, Tally)>,
) -> anyhow::Result<()> {
    let begin = Instant::now();
    let mut note = |name: &'static str, node: u8, run: Tally| {
        say(&format!("{:>5} s, node{node} {}", begin.elapsed().as_secs(), tally::row(name, &[&run])))?;
        run.failures().iter().try_for_each(|failure| say(&format!("FAILED {name}: {failure}")))?;
        runs.push((name, run));
        anyhow::Ok(())
    };

    let adds_protocol = chosen[0].name == ADD_PROTOCOL.name;
    let is_late = |name: &str| adds_protocol && name == tasks::LATE_PROTOCOL;
    let first: Vec<&str> = systems::ALL.iter().map(|system| system.name).filter(|name| !is_late(name)).collect();
    note("first-cluster", 1, first_cluster(site, &first.join(","))?)?;
    prometheus::start(&site.machines, &installed("CONCLAVE_RULES")?, adds_protocol.then_some(tasks::LATE_PROTOCOL))?;

    let wanted = systems::ALL.iter().copied();
    let wanted =
        wanted.filter(|it| arguments.clients.is_empty() || arguments.clients.iter().any(|name| name == it.name));
    let (late, early): (Vec<_>, Vec<_>) = wanted.partition(|system| is_late(system.name));
    let mut clients = Clients::new(lab, site)?;
    clients.start(&early)?;
    await_end_of_alerts()?;

    for operation in chosen {
        let [leader, ..] = site.whole()?;
        let run = perform(operation, leader, site, &mut clients).context(operation.name)?;
        let has_added_protocol = operation.name == ADD_PROTOCOL.name && run.unplanned.is_empty();
        note(operation.name, leader, run)?;
        if has_added_protocol {
            clients.start(&late)?;
        }
    }

    let mut random = Random::new(arguments.seed);
    let usual_steps = if chosen.len() == year::ALL.len() { 25 } else { 0 };
    for _ in 0..arguments.steps.unwrap_or(usual_steps) {
        let operation = random.pick(chosen);
        let node = random.pick(&NODES);
        note(operation.name, node, perform(&operation, node, site, &mut clients).context(operation.name)?)?;
    }
    Ok(())
}

fn first_cluster(site: &Site, protocols: &str) -> anyhow::Result<Tally> {
    let mut tally = Tally::default();
    if let Err(error) = tasks::install(site, protocols).and_then(|()| site.whole()) {
        tally.unplanned.push(format!("{error:#}"));
        site.on(1, "sed -i /^127.0.1.1/d /etc/hosts; systemctl restart conclave")?;
        site.run(&format!("for n in 2 3; do ssh node$n test -e {FILE} || ssh node$n sh < m$n.sh; done"))?;
    }
    tasks::configure(site)?;
    Ok(tally)
}

/// An error means that the run cannot go on.
fn perform(operation: &Operation, node: u8, site: &mut Site, clients: &mut Clients) -> anyhow::Result<Tally> {
    clients.settled()?;
    let meter = clients.lab.meter.clone();
    clients.served_again()?;
    meter.take_longest_gap();
    meter.take_failures();
    let begin = SystemTime::now();
    let probes = Probes::start(site)?;

    let mut step = Step { site, node, justified: Vec::new(), tally: Tally::default() };
    let ended = (operation.perform)(&mut step).and_then(|()| step.site.whole()).and_then(|_| clients.served_again());
    let Step { site, justified, mut tally, .. } = step;
    let absences = probes.finish()?;
    let failures = meter.take_failures();
    tally.failed_requests = failures.len();
    tally.unexplained = failures.into_iter().filter(|it| !absences.explain(it)).map(|it| it.service).collect();
    tally.exception = operation.exception;
    tally.longest_wait = meter.take_longest_gap();

    match ended {
        Ok(()) => {
            tally.losses = clients.audit()?;
            await_end_of_alerts()?;
            tally.false_alerts = prometheus::fired_since(begin)?;
            tally.false_alerts.retain(|alert| !justified.iter().any(|name| alert.contains(name)));
            tally.false_alerts.extend(prometheus::firing()?.iter().map(|alert| format!("{alert}, which stays")));
        }
        Err(error) => {
            tally.unplanned.push(format!("{error:#}"));
            step_in(site).with_context(|| format!("{error:#}"))?;
            tally.losses = clients.audit()?;
            await_end_of_alerts()?;
        }
    }
    ensure!(tally.losses.checked > 0, "the audit has checked nothing");
    Ok(tally)
}

/// A pending alert may still fire, and none may count for the next operation. After the timeout, each that is left fires.
fn await_end_of_alerts() -> anyhow::Result<()> {
    let begin = Instant::now();
    let is_over = |alerts: &BTreeSet<String>| alerts.is_empty() || begin.elapsed() > ALERT_TIMEOUT;
    Wait::new("the end of all alerts").interval(POLL).poll(prometheus::active, is_over).map(drop)
}

/// The steps of a person who knows the traps, so that the run can go on to find further ones.
fn step_in(site: &Site) -> anyhow::Result<()> {
    site.start_dns()?;
    for node in NODES {
        site.run(&format!("[ -e /run/machines/node{node}/booted ] || machine on node{node}"))?;
        site.on(node, faults::HEAL)?;
        site.on(
            node,
            "sed -i 's/ myhostname//' /etc/nsswitch.conf
            systemctl reset-failed; systemctl stop conclave; systemctl start --no-block conclave",
        )?;
    }
    site.whole().map(drop)
}

fn table(runs: &[(&'static str, Tally)]) -> String {
    let mut lines = vec![tally::HEAD.to_owned()];
    let mut seen = BTreeSet::new();
    for (name, _) in runs.iter().filter(|(name, _)| seen.insert(*name)) {
        let own: Vec<&Tally> = runs.iter().filter(|run| run.0 == *name).map(|run| &run.1).collect();
        lines.push(tally::row(name, &own));
    }
    lines.push(tally::row("all", &runs.iter().map(|run| &run.1).collect::<Vec<_>>()));
    lines.join("\n") + "\n"
}
