//! `cargo xtask compare`: a cluster of Conclave and one of real servers, loaded in turns on this machine. If `CONCLAVE_OLD_BINARY`
//! names another build of Conclave, its members take the place of the real servers. With `--original 1`, all three run.
//!
//! | module | job |
//! |---|---|
//! | [`lines`] | the loads |
//! | [`side`] | the members of one server |
//! | [`secure`] | the files and members of a secure cluster |
//! | [`floor`] | three processes that do the least work for a lone write, or for events |
//! | [`distance`] | the round trip through a relay |
//! | [`speed`] | rounds of a load, by the wall clock and by CPU time; memory |
//! | [`report`] | medians and ratios, as Markdown |
//! | [`threads`] | CPU time of each kind of thread, as Markdown |
//! | [`counts`] | instructions and allocations per operation |
//! | [`kernel`] | context switches and system calls |
//! | [`events`] | the pace of watched puts, and the delay of their events |
//! | [`etcd`], [`zookeeper`] | the clients of each protocol |

mod counts;
mod distance;
pub(crate) mod etcd;
mod events;
pub(crate) mod floor;
mod kernel;
pub(crate) mod lines;
mod report;
mod secure;
mod side;
mod speed;
mod threads;
pub(crate) mod zookeeper;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::binary;
use conclave_e2e::ensemble::Ensemble;

use crate::command_line::{numbers, say};
use lines::{Cluster, LINES, Line, Measured, Protocol, QUICK_LINES, SECURE};
use secure::SecureFiles;
use side::Side;
use speed::{Rounds, Run};

/// The shortest round under callgrind, which slows the members down.
const COUNTED: Duration = Duration::from_secs(2);

/// The settings of both sides beside another commit. A new leader would change the path of a lone client. Each new cluster waits
/// for one election timeout, so longer ones would leave time for fewer runs.
const LONG_ELECTIONS: [&str; 2] = ["timing.election_min=2s", "timing.election_max=3s"];

/// The default number and length of the rounds beside real servers. Two or three sides begin equally often.
const REAL_ROUNDS: u64 = 6;
const REAL_MILLISECONDS: u64 = 1000;

/// The program of one side.
#[derive(Clone, Copy)]
enum Server<'a> {
    Conclave,
    OtherCommit(&'a Path),
    Original,
}

/// The lines of one protocol, and their results so far.
struct Table {
    protocol: Protocol,
    titles: Vec<&'static str>,
    rows: Vec<(Line, Vec<Run>)>,
}

impl Table {
    fn print(&self, is_judged: bool) -> anyhow::Result<()> {
        say(&format!("\n{}", report::head(&self.titles, is_judged)))?;
        for (line, runs) in self.rows.iter().filter(|(_, runs)| !runs.is_empty()) {
            say(&report::row(*line, runs, is_judged))?;
        }
        for ((title, _, measured), runs) in &self.rows {
            if matches!(measured, Measured::Updates(_)) && !runs.is_empty() {
                say(&format!(
                    "\n{title}\n\n{}",
                    threads::table(&self.titles, runs, is_judged && self.titles.len() > 1)
                ))?;
            }
        }
        report::costs(&self.titles, &self.rows).map_or(Ok(()), |costs| say(&format!("\n{costs}")))
    }
}

#[tokio::main(flavor = "current_thread")]
pub(crate) async fn main() -> anyhow::Result<()> {
    let old = std::env::var_os("CONCLAVE_OLD_BINARY").map(PathBuf::from);
    // Two commits differ little, so they need many samples. Real servers need long rounds, and Java a cluster that lives long.
    let (runs, rounds, milliseconds, last) =
        if old.is_some() { (30, 4, 200, QUICK_LINES) } else { (1, REAL_ROUNDS, REAL_MILLISECONDS, LINES.len() as u64) };
    let options = |rounds: u64, milliseconds: u64| {
        numbers([
            ("--runs", runs),
            ("--seconds", 460),
            ("--rounds", rounds),
            ("--milliseconds", milliseconds),
            ("--first-line", 1),
            ("--last-line", last),
            ("--alone", 0),
            ("--counts", 0),
            ("--original", 0),
        ])
    };
    let given @ [.., original] = options(rounds, milliseconds)?;
    let [runs, seconds, rounds, milliseconds, first, last, alone, counts, _] =
        if original == 0 { given } else { options(REAL_ROUNDS, REAL_MILLISECONDS)? };
    ensure!(alone == 0 || original == 0, "--alone and --original exclude each other: remove one");
    let mut servers = vec![Server::Conclave];
    if alone == 0 {
        servers.extend(old.as_deref().map(Server::OtherCommit));
        servers.extend((old.is_none() || original != 0).then_some(Server::Original));
    }
    let settings: &[&str] = if old.is_some() { &LONG_ELECTIONS } else { &[] };
    ensure!(runs > 0 && rounds > 0, "--runs and --rounds must be at least 1");
    let most = LINES.len() as u64;
    ensure!(first <= last.min(most), "no row is between --first-line {first} and --last-line {last}: use 1 to {most}");
    let rounds = Rounds { count: usize::try_from(rounds)?, lasts: Duration::from_millis(milliseconds) };
    let mut tables = Vec::new();
    for protocol in [Protocol::Etcd, Protocol::ZooKeeper] {
        let mut lines: Vec<(u64, Line)> = (1..).zip(LINES).collect();
        lines.retain(|(number, (.., measured))| (first..=last).contains(number) && measured.protocol() == protocol);
        if lines.is_empty() {
            continue;
        }
        if counts == 0 {
            let rows = lines.into_iter().map(|(_, line)| (line, Vec::new())).collect();
            tables.push(Table { protocol, titles: Vec::new(), rows });
        } else {
            counts::print(&lines, protocol, rounds.lasts.max(COUNTED)).await?;
        }
    }
    if tables.is_empty() {
        return Ok(());
    }
    let distances = tables.iter().flat_map(|table| &table.rows).map(|((_, cluster, _), _)| cluster.distance);
    for distance in distances.filter(|distance| !distance.is_zero()).collect::<BTreeSet<_>>() {
        say(&format!("round trip through the relay of {distance:?}: {:.3} ms", distance::round_trip(distance)?))?;
    }
    let begin = Instant::now();
    let mut longest = Duration::ZERO;
    let mut outcome = Ok(());
    for number in 1..=runs {
        let run_begin = Instant::now();
        outcome = run(&mut tables, &servers, settings, rounds, usize::try_from(number - 1)? % servers.len()).await;
        longest = longest.max(run_begin.elapsed());
        say(&format!("run {number} ended after {} s", begin.elapsed().as_secs()))?;
        if outcome.is_err() || begin.elapsed() + longest > Duration::from_secs(seconds) {
            break;
        }
    }
    // The rows before a failure are valid, and took minutes.
    for table in tables.iter().filter(|table| !table.titles.is_empty()) {
        table.print(old.is_some())?;
    }
    outcome
}

/// Sends the load of each line for three members on loopback, and measures nothing. See [`crate::train`].
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn train(ensemble: &Ensemble, protocol: Protocol, round: Duration) -> anyhow::Result<()> {
    let side = Side::borrowing("Conclave", ensemble, protocol).await?;
    for (title, cluster, measured) in LINES {
        let has_clients = !matches!(measured, Measured::Memory { .. });
        if has_clients && cluster == Cluster::USUAL && measured.protocol() == protocol {
            side.clients(measured).await?.run(0, round).await.context(title)?;
        }
    }
    Ok(())
}

/// The same for the lines of a secure cluster, on members with these settings.
#[tokio::main(flavor = "current_thread")]
pub(crate) async fn train_secure(settings: &[&str], round: Duration) -> anyhow::Result<()> {
    let files = SecureFiles::new()?;
    let (side, members) = Side::secure("Conclave", &files, &binary(), settings, SECURE).await?;
    for (title, _, measured) in LINES.into_iter().filter(|(_, cluster, _)| cluster.permissions.is_some()) {
        side.clients(measured).await?.run(0, round).await.context(title)?;
    }
    for mut member in members {
        ensure!(member.stop().success(), "a member has failed:\n{}", member.log());
    }
    Ok(())
}

/// Measures each line once, on new clusters. The side at the place `first` starts first and has the first round.
async fn run(
    tables: &mut [Table],
    servers: &[Server<'_>],
    settings: &[&str],
    rounds: Rounds,
    first: usize,
) -> anyhow::Result<()> {
    for table in tables {
        let protocol = table.protocol;
        let mut sides = Vec::new();
        let mut running = None;
        for (line, runs) in &mut table.rows {
            let (title, cluster, measured) = *line;
            if measured.has_own_cluster() || running != Some(cluster) {
                sides.clear();
                sides = start(servers, settings, first, cluster, protocol).await?;
                table.titles = sides.iter().map(|side| side.title).collect();
            }
            running = (!measured.has_own_cluster()).then_some(cluster);
            runs.push(speed::measure(*line, &sides, rounds, first, runs.is_empty()).await.context(title)?);
        }
    }
    Ok(())
}

/// A side for each server, in their order. The one at the place `first` starts first.
async fn start(
    servers: &[Server<'_>],
    settings: &[&str],
    first: usize,
    cluster: Cluster,
    protocol: Protocol,
) -> anyhow::Result<Vec<Side>> {
    let mut sides = Vec::new();
    for server in servers[first..].iter().chain(&servers[..first]) {
        sides.push(match *server {
            Server::Conclave => Side::conclave("Conclave", &binary(), settings, cluster, protocol).await?,
            Server::OtherCommit(old) => Side::conclave("the other commit", old, settings, cluster, protocol).await?,
            Server::Original => Side::real(cluster, protocol).await?,
        });
    }
    sides.rotate_right(first);
    Ok(sides)
}
