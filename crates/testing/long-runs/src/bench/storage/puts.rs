//! Steady puts, and how long they take while a snapshot is written and while none is.

use std::fmt;
use std::path::Path;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::ensure;
use conclave_e2e::ensemble::Member;
use conclave_e2e::fill::key;
use etcd_client::Client;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio::time::{MissedTickBehavior, interval};

/// How long the puts go on at least, and at most if too few snapshots are written: a slow machine puts less in that time.
const LASTS: Duration = Duration::from_secs(40);
const LASTS_AT_MOST: Duration = Duration::from_secs(160);
/// Enough whole snapshots: this many, or fewer that took this long together, as those of a large state do.
const SNAPSHOTS: usize = 3;
const SNAPSHOTS_MILLISECONDS: u64 = 20_000;
/// How exact the times of snapshots are.
const LOOK_EVERY: Duration = Duration::from_millis(2);
/// Clients, and how often each puts: a load that leaves the machine room for a snapshot, as a load should.
const CLIENTS: usize = 8;
const EVERY: Duration = Duration::from_millis(16);
/// Bytes of each value: enough that a snapshot is due every few seconds.
const VALUE: usize = 8 << 10;

/// A put: when it began, in milliseconds since 1970, and how long it took.
struct Put {
    began: u64,
    took: Duration,
}

/// The puts, apart.
pub(crate) struct Puts {
    snapshots: usize,
    beside: Vec<Duration>,
    without: Vec<Duration>,
}

/// Puts for a while and sorts them by what the member did meanwhile.
pub(crate) async fn beside_snapshots(member: &Member, keys: usize) -> anyhow::Result<Puts> {
    let mut clients = JoinSet::new();
    let (end, ended) = watch::channel(false);
    for own in 0..CLIENTS {
        let client = Client::connect([&member.etcd], None).await?;
        clients.spawn(put(client, own, keys, ended.clone()));
    }
    let windows = watch_snapshots(&member.data.join("snapshots")).await?;
    end.send_replace(true);
    let mut all = Vec::new();
    while let Some(done) = clients.join_next().await {
        all.extend(done??);
    }
    let inside = |put: &Put| windows.iter().any(|&(from, to)| (from..=to).contains(&put.began));
    let (beside, without): (Vec<Put>, Vec<Put>) = all.into_iter().partition(inside);
    let sorted = |puts: Vec<Put>| {
        let mut took: Vec<Duration> = puts.into_iter().map(|put| put.took).collect();
        took.sort();
        took
    };
    let snapshots = windows.len();
    ensure!(are_enough(&windows), "only {snapshots} snapshots were begun meanwhile");
    Ok(Puts { snapshots, beside: sorted(beside), without: sorted(without) })
}

async fn put(mut client: Client, own: usize, keys: usize, ended: watch::Receiver<bool>) -> anyhow::Result<Vec<Put>> {
    let mut puts = Vec::new();
    let mut pace = interval(EVERY);
    pace.set_missed_tick_behavior(MissedTickBehavior::Skip);
    for round in 0.. {
        pace.tick().await;
        if *ended.borrow() {
            break;
        }
        let began = milliseconds()?;
        let begin = Instant::now();
        client.put(key((round * CLIENTS + own) * 7919 % keys), vec![b'v'; VALUE], None).await?;
        puts.push(Put { began, took: begin.elapsed() });
    }
    Ok(puts)
}

/// The present, in milliseconds since 1970.
fn milliseconds() -> anyhow::Result<u64> {
    Ok(u64::try_from(SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis())?)
}

/// Waits until the puts have lasted long enough, and says from when to when snapshots were written meanwhile, in milliseconds
/// since 1970. The folder shows it: the diary does not tell of each of many.
async fn watch_snapshots(folder: &Path) -> anyhow::Result<Vec<(u64, u64)>> {
    let begin = Instant::now();
    let mut windows: Vec<(u64, u64)> = Vec::new();
    let mut writing = false;
    let mut pace = interval(LOOK_EVERY);
    while begin.elapsed() < LASTS || (!are_enough(&windows) && begin.elapsed() < LASTS_AT_MOST) {
        pace.tick().await;
        let now = milliseconds()?;
        let mut files = std::fs::read_dir(folder)?.filter_map(Result::ok);
        let found = files.any(|file| file.file_name().to_string_lossy().ends_with(".unfinished"));
        match windows.last_mut() {
            Some((_, to)) if writing => *to = now,
            _ if found => windows.push((now, now)),
            _ => {}
        }
        writing = found;
    }
    Ok(windows)
}

/// The last snapshot does not count, because it may be unfinished.
fn are_enough(windows: &[(u64, u64)]) -> bool {
    let whole = windows.iter().rev().skip(1);
    whole.len() >= SNAPSHOTS || whole.map(|(from, to)| to.saturating_sub(*from)).sum::<u64>() >= SNAPSHOTS_MILLISECONDS
}

impl Puts {
    pub(crate) fn ratio(&self) -> f64 {
        self.p99_beside().as_secs_f64() / at(&self.without, 99).as_secs_f64()
    }

    /// The p99 while a snapshot is written.
    pub(crate) fn p99_beside(&self) -> Duration {
        at(&self.beside, 99)
    }
}

fn at(took: &[Duration], percent: usize) -> Duration {
    took.get(took.len().saturating_sub(1) * percent / 100).copied().unwrap_or_default()
}

impl fmt::Display for Puts {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "{} snapshots", self.snapshots)?;
        for (name, took) in [("while one is written", &self.beside), ("without", &self.without)] {
            let count = took.len();
            let median = at(took, 50);
            let p99 = at(took, 99);
            write!(formatter, "; {name}: {count} puts, p50 {median:.2?}, p99 {p99:.2?}")?;
        }
        Ok(())
    }
}
