//! A storm for etcd's clients: leases kept alive, watchers who write down all that they are told, and writers who write as
//! fast as the members take it, while the leader is killed and comes back.
//!
//! What must hold: no lease is lost while its client keeps it alive, and each ends in its time once all clients are silent.
//! Each watcher is told every change of its room once, in order: what the store holds in the end is the list to compare
//! with, because every key is written once only.
//!
//! | module | what it does |
//! |---|---|
//! | [`logins`] | a storm of its own: thousands of clients that log in at once |
//! | [`link`] | a connection that moves to another member when it breaks |
//! | [`keepers`] | clients that hold leases |
//! | [`watchers`] | clients that watch |
//! | [`writers`] | clients that write |

mod keepers;
mod link;
pub mod logins;
mod watchers;
mod writers;

use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};

use crate::WAIT_TIMEOUT;
use crate::ensemble::Ensemble;
use crate::etcd::wire::etcdserverpb as pb;
use crate::etcd::wire::etcdserverpb::kv_client::KvClient;
use crate::etcd::wire::mvccpb::KeyValue;
use keepers::Keepers;
use link::{Link, Members};
use watchers::Watchers;
use writers::Writers;

/// How much of everything.
#[derive(Clone, Copy, Debug)]
pub struct Size {
    /// Leases, each with one key.
    pub leases: usize,
    /// Time to live of each.
    pub ttl: Duration,
    /// By when all must have ended once their clients are silent.
    pub silence: Duration,
    /// Watches.
    pub watchers: usize,
    /// The watchers ask for progress during the writes, and check that no response goes back. Older members fail that.
    pub checks_order: bool,
    /// Prefixes that are written to; the watchers are spread over them.
    pub rooms: usize,
    /// Connections on which leases and watchers live; each has one stream of either kind.
    pub connections: usize,
    /// Writers, each with one write under way.
    pub writers: usize,
    /// Time between an answer and the writer's next write.
    pub pause: Duration,
    /// How long they write. The leader is killed after a third of it, and comes back after two.
    pub burst: Duration,
}

/// Keys that a read brings at a time.
const PAGE: i64 = 5000;

/// Lets it storm over these three members and checks what must hold; `say` is told how it goes.
///
/// # Errors
/// Fails with what did not hold.
pub async fn run(
    mut ensemble: Ensemble,
    size: Size,
    mut say: impl FnMut(&str) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let storm = Storm::begin(&ensemble.etcd(), size, &mut say).await?;
    tokio::time::sleep(size.burst / 3).await;
    let leader = ensemble.leader_known_by("m1")?;
    ensemble.kill(&leader)?;
    tokio::time::sleep(size.burst / 3).await;
    ensemble.restart(&leader)?;
    say(&format!("{leader} killed and brought back"))?;
    tokio::time::sleep(size.burst / 3).await;
    storm.end(say).await?;
    ensemble.stop()
}

/// All clients at work.
pub struct Storm {
    members: Members,
    size: Size,
    begin: Instant,
    keepers: Keepers,
    watchers: Watchers,
    writers: Writers,
}

impl Storm {
    /// Starts all clients of these members.
    ///
    /// # Errors
    /// Fails if a client cannot begin.
    pub async fn begin(
        members: &[String],
        size: Size,
        mut say: impl FnMut(&str) -> anyhow::Result<()>,
    ) -> anyhow::Result<Storm> {
        let members: Members = members.into();
        let begin = Instant::now();
        let keepers = Keepers::start(&members, size).await?;
        let first = put(&members, "storm-begin").await? + 1;
        let watchers = Watchers::start(&members, size, first).await?;
        let Size { leases, watchers: count, connections, rooms, .. } = size;
        say(&format!(
            "{leases} leases of {:?} kept alive, {count} watchers of {rooms} prefixes, on {connections} connections, after {:.1} s",
            size.ttl,
            begin.elapsed().as_secs_f64()
        ))?;
        let writers = Writers::start(&members, size);
        Ok(Storm { members, size, begin: Instant::now(), keepers, watchers, writers })
    }

    /// Ends the writes, checks that nothing is lost, then lets the leases run out. The longest time that a writer waited.
    ///
    /// # Errors
    /// Fails with what did not hold.
    pub async fn end(self, mut say: impl FnMut(&str) -> anyhow::Result<()>) -> anyhow::Result<Duration> {
        let Storm { members, size, begin, keepers, watchers, writers } = self;
        let written = writers.stop().await?;
        let acknowledged = written.acknowledged.len();
        ensure!(acknowledged > 0, "nothing was written");
        let seconds = begin.elapsed().as_secs_f64();
        say(&format!(
            "{acknowledged} writes in {seconds:.0} s ({:.0}/s, {} without an answer, no answer for {:.1} s at most)",
            acknowledged as f64 / seconds,
            written.unanswered,
            written.longest_silence.as_secs_f64(),
        ))?;

        let last = put(&members, "storm-end").await?;
        let begin = Instant::now();
        let told = watchers.stop(last).await?;
        let stored = stored(&members, last).await?;
        compare(&stored, &written.acknowledged, &told)?;
        let events: usize = told.iter().map(|(_, revisions)| revisions.len()).sum();
        say(&format!(
            "no event is missing, none came twice: {events} events to {} watchers, the last {:.1} s after the last write",
            size.watchers,
            begin.elapsed().as_secs_f64()
        ))?;
        silence(&members, size, keepers, say).await?;
        Ok(written.longest_silence)
    }
}

/// All leases are there; then their clients fall silent, and all end.
async fn silence(
    members: &Members,
    size: Size,
    keepers: Keepers,
    mut say: impl FnMut(&str) -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let Size { leases, ttl, silence: bound, .. } = size;
    let (keys, revision) = all_below(members, "lease/", 0).await?;
    ensure!(keys.len() == leases, "{} of {leases} keys of leases are left", keys.len());
    let longest = keepers.stop().await?;
    let silent_since = Instant::now();
    say(&format!(
        "no lease was lost; the longest time between two answers to keep-alives was {:.1} s of {ttl:?}",
        longest.as_secs_f64()
    ))?;
    let ends = watchers::ends(members, "lease/", revision + 1, leases);
    let ended = tokio::time::timeout(bound, ends).await;
    ended.with_context(|| format!("some leases live on {bound:?} after their clients fell silent"))??;
    let (left, _) = all_below(members, "lease/", 0).await?;
    ensure!(left.is_empty(), "{} keys are left of {leases} leases that ended", left.len());
    say(&format!("all leases ended within {:.1} s of silence", silent_since.elapsed().as_secs_f64()))
}

/// Revisions of changes, by the room that they were made in.
type RevisionsByPrefix = BTreeMap<usize, BTreeSet<i64>>;

/// What was acknowledged is stored, and each watcher was told all that is stored in its room, in order.
fn compare(
    stored: &RevisionsByPrefix,
    acknowledged: &[(usize, i64)],
    told: &[(usize, Vec<i64>)],
) -> anyhow::Result<()> {
    for (room, revision) in acknowledged {
        let there = stored.get(room).is_some_and(|revisions| revisions.contains(revision));
        ensure!(there, "an acknowledged write is gone: room {room}, revision {revision}");
    }
    let empty = BTreeSet::new();
    for (number, (room, revisions)) in told.iter().enumerate() {
        let expected = stored.get(room).unwrap_or(&empty);
        let heard: BTreeSet<i64> = revisions.iter().copied().collect();
        let missing: Vec<_> = expected.difference(&heard).take(5).collect();
        let invented: Vec<_> = heard.difference(expected).take(5).collect();
        ensure!(
            missing.is_empty() && invented.is_empty() && heard.len() == revisions.len(),
            "watcher {number} of room {room} was told {} of {} changes; missing {missing:?}, unknown {invented:?}",
            revisions.len(),
            expected.len()
        );
    }
    Ok(())
}

/// What is stored in the rooms at a revision.
async fn stored(members: &Members, revision: i64) -> anyhow::Result<RevisionsByPrefix> {
    let mut rooms = RevisionsByPrefix::new();
    for kv in all_below(members, "storm/", revision).await?.0 {
        ensure!(kv.version == 1, "{:?} was written {} times", String::from_utf8_lossy(&kv.key), kv.version);
        let room = writers::room_of(&kv.key).context("a key that no writer wrote")?;
        rooms.entry(room).or_default().insert(kv.mod_revision);
    }
    Ok(rooms)
}

/// The range of all keys with a prefix that ends in a slash: up to the byte behind the slash.
fn below(prefix: &str) -> (Vec<u8>, Vec<u8>) {
    let stem = prefix.strip_suffix('/').expect("every prefix here ends in a slash");
    (prefix.as_bytes().to_vec(), format!("{stem}0").into_bytes())
}

/// All keys with a prefix (that ends in a slash), without values, and the revision at which they were read.
async fn all_below(members: &Members, prefix: &str, revision: i64) -> anyhow::Result<(Vec<KeyValue>, i64)> {
    let mut client = KvClient::new(Link::new(members, 0).connected().await?).max_decoding_message_size(usize::MAX);
    let (mut key, end) = below(prefix);
    let mut found = Vec::new();
    let mut revision = revision;
    loop {
        let range_end = end.clone();
        let request = pb::RangeRequest { key, range_end, revision, limit: PAGE, keys_only: true, ..Default::default() };
        let page = client.range(request).await?.into_inner();
        if revision == 0 {
            revision = page.header.context("a header")?.revision;
        }
        found.extend(page.kvs);
        match found.last() {
            Some(last) if page.more => key = [&last.key[..], b"\0"].concat(),
            _ => return Ok((found, revision)),
        }
    }
}

/// Writes a key that nobody watches, again if that fails while somebody else comes to lead; its revision.
async fn put(members: &Members, key: &str) -> anyhow::Result<i64> {
    let deadline = Instant::now() + WAIT_TIMEOUT;
    let request = pb::PutRequest { key: key.as_bytes().to_vec(), ..Default::default() };
    let mut link = Link::new(members, 0);
    loop {
        match KvClient::new(link.connected().await?).put(request.clone()).await {
            Ok(answer) => return Ok(answer.into_inner().header.context("a header")?.revision),
            Err(problem) => ensure!(Instant::now() < deadline, "{key} is not written: {problem}"),
        }
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
