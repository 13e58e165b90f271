//! Benchmark of the storage: restart, replay of the log, puts while a snapshot is written, and snapshot transfer to an empty
//! member. Real processes on the real disk, asked by an ordinary client; nothing here links a crate of the product.
//!
//! Each figure stands beside its limit (issue: durability). `cargo xtask bench storage` runs it together with the group
//! commit of the log, which is measured beside a bare loop of writes and syncs. Limits in seconds are for a machine of usual
//! speed, so how fast this one is stands before the figures and behind them. With `-- --copy` only the last is measured,
//! of the keys as they were filled in; else it is copied after the puts, with what they made of it. With `-- --puts` only
//! the puts are measured, with `-- --together` only the restart of three members. `-- --growth` compares 10,000,000 keys with 1,000,000.

mod growth;
mod machine;
mod puts;
mod restart;

use std::io::Write as _;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::Context as _;
use conclave_e2e::admin;
use conclave_e2e::ensemble::{Ensemble, Member};
use conclave_e2e::fill::{Fill, fill};
use test_kit::Wait;

/// Keys of the ensemble that is restarted, written to and copied.
const KEYS: usize = 1_000_000;
/// Bytes of each value there.
const VALUE: usize = 100;
/// How often it writes a snapshot: seldom enough that thousands of puts are made without one.
const SNAPSHOTS: &str = "limits.snapshot_log_bytes=32MiB";
/// Bytes of log that are replayed, about.
const LOG: usize = 1_000_000_000;
/// Bytes of each value of that log.
const LOG_VALUE: usize = 1000;
/// Keys of the three members that are restarted together: some 300 MB of log.
const TOGETHER_KEYS: usize = 2_000_000;
/// How often a start is repeated; the best counts, for a shared machine only ever makes it slower.
const STARTS: usize = 4;

/// One measured thing, for the table.
pub(crate) struct Figure {
    what: String,
    measured: f64,
    unit: &'static str,
    /// What it is to be at most, or at least.
    limit: Limit,
}

pub(crate) enum Limit {
    AtMost(f64),
    AtLeast(f64),
}

#[tokio::main]
pub(crate) async fn main() -> anyhow::Result<()> {
    // A hundredth of everything, to see that the benchmark itself works.
    let given = |wanted: &str| crate::arguments().any(|argument| argument == wanted);
    let scale = if given("--short") { 100 } else { 1 };
    say(&machine::speed())?;
    let figures = if given("--copy") {
        vec![copied_keys(scale).await?]
    } else if given("--puts") {
        vec![puts_alone(scale).await?]
    } else if given("--growth") {
        growth::tenfold(KEYS / scale).await?
    } else if given("--together") {
        vec![together(scale).await?]
    } else {
        let mut figures = many_keys(scale).await?;
        figures.push(long_log(scale).await?);
        figures.push(together(scale).await?);
        figures
    };
    say(&machine::speed())?;
    let mut out = std::io::stdout();
    writeln!(out, "\n{:<66} {:>10} {:>10}", "", "measured", "limit")?;
    for Figure { what, measured, unit, limit } in figures {
        let (word, bound, met) = match limit {
            Limit::AtMost(bound) => ("<=", bound, measured <= bound),
            Limit::AtLeast(bound) => (">=", bound, measured >= bound),
        };
        let verdict = if met { "met" } else { "MISSED" };
        writeln!(out, "{what:<66} {measured:>10.2} {word} {bound:>5} {unit:<5} {verdict}")?;
    }
    Ok(())
}

/// A member with a great many small keys and snapshots: restarted, written to, and copied to another.
async fn many_keys(scale: usize) -> anyhow::Result<Vec<Figure>> {
    let mut ensemble = Ensemble::start_as_shipped(1, &[SNAPSHOTS])?;
    let keys = Fill { keys: KEYS / scale, value: VALUE };
    fill(&ensemble.members()[0].etcd, keys).await.context("filling the keys")?;
    let mut started = Vec::new();
    for _ in 0..STARTS {
        started.push(restart::restart(&mut ensemble, "m1").await?.wall);
    }
    let puts = beside_snapshots(&ensemble, keys).await?;
    let copied = copy(&mut ensemble, keys.keys).await?;
    ensemble.stop()?;
    Ok(vec![
        copied,
        Figure {
            what: format!("restart with {} keys of {VALUE} bytes, until it serves", keys.keys),
            measured: best(&started).as_secs_f64(),
            unit: "s",
            limit: Limit::AtMost(2.0),
        },
        puts,
    ])
}

/// Only the puts, to as many keys.
async fn puts_alone(scale: usize) -> anyhow::Result<Figure> {
    let ensemble = Ensemble::start_as_shipped(1, &[SNAPSHOTS])?;
    let keys = Fill { keys: KEYS / scale, value: VALUE };
    fill(&ensemble.members()[0].etcd, keys).await.context("filling the keys")?;
    let puts = beside_snapshots(&ensemble, keys).await?;
    ensemble.stop()?;
    Ok(puts)
}

async fn beside_snapshots(ensemble: &Ensemble, keys: Fill) -> anyhow::Result<Figure> {
    let puts = puts::beside_snapshots(&ensemble.members()[0], keys.keys).await?;
    say(&format!("puts: {puts}"))?;
    Ok(Figure {
        what: "p99 of puts while a snapshot is written / without".into(),
        measured: puts.ratio(),
        unit: "",
        limit: Limit::AtMost(1.5),
    })
}

/// Only the copy, of the keys as they were filled in.
async fn copied_keys(scale: usize) -> anyhow::Result<Figure> {
    let mut ensemble = Ensemble::start_as_shipped(1, &[SNAPSHOTS])?;
    let keys = Fill { keys: KEYS / scale, value: VALUE };
    fill(&ensemble.members()[0].etcd, keys).await.context("filling the keys")?;
    let copied = copy(&mut ensemble, keys.keys).await?;
    ensemble.stop()?;
    Ok(copied)
}

/// A member whose whole state is in its log.
async fn long_log(scale: usize) -> anyhow::Result<Figure> {
    let settings = ["limits.snapshot_log_bytes=64GiB", "limits.history_bytes=64GiB"];
    let mut ensemble = Ensemble::start_as_shipped(1, &settings)?;
    fill(&ensemble.members()[0].etcd, Fill { keys: LOG / LOG_VALUE / scale, value: LOG_VALUE }).await?;
    ensemble.kill("m1")?;
    let bytes = restart::log_bytes(&ensemble.members()[0].data)?;
    let mut rates = Vec::new();
    for _ in 0..STARTS {
        let start = restart::restart(&mut ensemble, "m1").await?;
        rates.push(bytes as f64 / 1e6 / start.processor.as_secs_f64());
        say(&format!("replay: {bytes} bytes in {:?}, {:?} of one core", start.wall, start.processor))?;
    }
    ensemble.stop()?;
    Ok(Figure {
        what: format!("replay of {:.2} GB of log, to the state that serves, per core", bytes as f64 / 1e9),
        measured: rates.iter().copied().fold(0.0, f64::max),
        unit: "MB/s",
        limit: Limit::AtLeast(200.0),
    })
}

/// Three members whose whole state is in their logs, all killed and started together: nobody knows how much is committed, and
/// whoever is elected has all of it to apply.
async fn together(scale: usize) -> anyhow::Result<Figure> {
    let settings = ["limits.snapshot_log_bytes=64GiB", "limits.history_bytes=64GiB"];
    let mut ensemble = Ensemble::start_as_shipped(3, &settings)?;
    let keys = Fill { keys: TOGETHER_KEYS / scale, value: VALUE };
    fill(&ensemble.members()[0].etcd, keys).await?;
    let mut times = Vec::new();
    for _ in 0..STARTS {
        let (took, elections) = restart::restart_all(&mut ensemble).await?;
        say(&format!("three members together: {took:?} until a write is answered, {elections} elections"))?;
        anyhow::ensure!(elections == 1, "one election is enough");
        times.push(took);
    }
    ensemble.kill("m1")?;
    let bytes = restart::log_bytes(&ensemble.members()[0].data)?;
    ensemble.stop()?;
    Ok(Figure {
        what: format!("restart of three members, {:.2} GB of log each, until a write", bytes as f64 / 1e9),
        measured: best(&times).as_secs_f64(),
        unit: "s",
        limit: Limit::AtMost(10.0),
    })
}

/// Adds a member with an empty disk and waits until it has applied what the first one had.
async fn copy(ensemble: &mut Ensemble, keys: usize) -> anyhow::Result<Figure> {
    let source = ensemble.members()[0].admin.clone();
    let applied = |report: &serde_json::Value| report["applied"].as_u64().unwrap_or(0);
    let goal = applied(&admin::status(&source)?);
    let begin = Instant::now();
    let began = SystemTime::now();
    ensemble.start_new("m2", &[])?;
    let target = ensemble.member("m2").admin.clone();
    let has_state = async || admin::status(&target).map(|status| (applied(&status) >= goal).then_some(())).transpose();
    Wait::new("the state at the new member").interval(Duration::from_millis(5)).eventually(has_state).await??;
    let took = begin.elapsed();
    ensemble.wait_for_role("m2", "voter")?;
    print_diary(ensemble.member("m2"), began)?;
    say(&format!("copy: {took:?}"))?;
    Ok(Figure {
        what: format!("{keys} keys to an empty member, from its start until it has them"),
        measured: took.as_secs_f64(),
        unit: "s",
        limit: Limit::AtMost(3.0),
    })
}

/// What the new member's diary says of the snapshot that it got, and how long after its start.
fn print_diary(member: &Member, begin: SystemTime) -> anyhow::Result<()> {
    let (_, diary) = admin::get(&member.admin, "/diary?limit=1000")?;
    let entries: Vec<serde_json::Value> = serde_json::from_str(&diary)?;
    for entry in entries.iter().filter(|entry| entry["kind"] == "snapshot") {
        let at = UNIX_EPOCH + Duration::from_millis(entry["unix_milliseconds"].as_u64().context("no time")?);
        let after = at.duration_since(begin).unwrap_or_default();
        say(&format!("copy: after {after:.2?}: {}", entry["text"].as_str().unwrap_or_default()))?;
    }
    Ok(())
}

fn best(times: &[Duration]) -> Duration {
    times.iter().copied().min().unwrap_or_default()
}

fn say(line: &str) -> anyhow::Result<()> {
    Ok(writeln!(std::io::stdout(), "{line}")?)
}
