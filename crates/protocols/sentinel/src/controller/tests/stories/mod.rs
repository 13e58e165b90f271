//! Stories of faults, each run twice on model servers: under the shipped controller, and under a model of Redis's Sentinels.
//!
//! A story fails in these cases:
//!
//! - Conclave loses more acknowledged writes than Sentinel. The variants of [`Outcome`] from [`Outcome::Destroyed`] on are the exceptions.
//! - Conclave's set needs a person: after `failover-timeout`, it takes no write or lacks a replica, and Sentinel's does not.
//! - Conclave keeps a restarted master that has provably less than a running replica.
//! - Two servers take writes at the end.
//!
//! | module | job |
//! |---|---|
//! | `story` | the events, and their text |
//! | `side` | their effects on the servers |
//! | `sentinels` | the model of Sentinel |
//! | `trial` | both sides, and the rules |
//! | `search` | all short stories, and random longer ones |
//! | `sample` | the stories that `cargo xtask replay sentinel` checks on real servers |
//!
//! `cargo xtask stories` sets `CONCLAVE_STORY_LENGTH` and `CONCLAVE_FUZZ_ROUNDS` for a long search.
//! `CONCLAVE_FUZZ_SEED` is the first seed, and `CONCLAVE_STORY` judges one story.

mod sample;
mod search;
mod sentinels;
mod side;
mod story;
mod trial;

use std::io::Write as _;

use self::search::{PACE, Tally};
use self::side::Pace;
use self::trial::Outcome::{
    self, Diverged, Incomparable, KeptMore, KeptTheSame, LostByBoth, NotRepointed, Raced, RefusedBySentinel,
    WaitedInVain,
};
use self::trial::{Finding, Trial};

/// A story of slow loads takes as long as this many stories of restarts, and takes their place.
const SLOW_STORY_COST: usize = 3;

fn number(name: &str, default: usize) -> usize {
    std::env::var(name).map_or(default, |text| text.parse().unwrap())
}

fn slow_stories() -> usize {
    number("CONCLAVE_FUZZ_ROUNDS", 40) / 20
}

fn assert_sound(tally: &Tally) {
    // Written at once, because the message of a failure waits for the longest search.
    writeln!(std::io::stderr(), "{tally}").unwrap();
    assert!(tally.findings.is_empty() && !tally.outcomes.is_empty(), "see the stories above");
}

#[test]
fn no_short_story_costs_more_than_under_sentinel() {
    assert_sound(&search::exhaustive(number("CONCLAVE_STORY_LENGTH", 1)));
}

#[test]
fn no_random_story_costs_more_than_under_sentinel() {
    assert_sound(&search::random(search::draw, number("CONCLAVE_FUZZ_SEED", 0), number("CONCLAVE_FUZZ_ROUNDS", 40)));
}

#[test]
fn no_story_of_many_restarts_costs_more_than_under_sentinel() {
    let count = number("CONCLAVE_FUZZ_ROUNDS", 40) - SLOW_STORY_COST * slow_stories();
    assert_sound(&search::random(search::draw_restarts, number("CONCLAVE_FUZZ_SEED", 0), count));
}

#[test]
fn no_story_of_slow_loads_costs_more_than_under_sentinel() {
    let count = slow_stories().max(1);
    assert_sound(&search::random(search::draw_slow_loads, number("CONCLAVE_FUZZ_SEED", 0), count));
}

#[test]
fn the_search_finds_the_price_of_fast_failover() {
    let story = "aof aof: cut 1, write, kill 0, start 0".parse().unwrap();
    let verdict = Trial::of(&story, Pace { fast_failover: true, ..PACE }).judge();
    assert!(matches!(verdict, Err((Finding::KeepsLess, _))));
}

/// Each of these has failed with an earlier controller, or with earlier rules of the trial.
const KNOWN_DEFECTS: [(&str, Outcome); 80] = [
    // The replica has begun to copy a master that has returned with less.
    ("rdb rdb disk-copies: lose quorum, kill 0, start 0, regain quorum", KeptMore),
    // The master loads an older file for long.
    ("rdb rdb slow-loads: kill 0, start 0, end of load", KeptMore),
    ("rdb rdb slow-loads: kill 0, start 0, lose quorum, end of load, write, regain quorum", KeptTheSame),
    ("rdb rdb slow-loads load-timeout: kill 0, start 0, long wait, write", KeptTheSame),
    // The master fails again before its replica has copied it.
    ("aof aof slow-loads: kill 0, start 0, end of load, write, kill 0, long wait", KeptTheSame),
    // The replica still loads when the master returns with less.
    ("none rdb slow-loads: stop 1, kill 0, start 1, start 0 empty", KeptMore),
    // The only candidate ends its load after Sentinel's attempt, and the master then returns with more.
    ("aof aof slow-loads: cut 1, write, kill 0, kill 1, start 1, end of load, start 0", KeptTheSame),
    ("aof aof slow-loads load-timeout: cut 1, write, kill 0, kill 1, start 1, start 0", KeptTheSame),
    ("rdb rdb slow-loads: kill 0, start 0 empty, kill 0, start 0 older, stop 1, end of load, start 1", KeptMore),
    // The promoted replica returns with a worse disk.
    ("aof none: write, kill 0, kill 1, start 1, start 0", KeptTheSame),
    ("rdb rdb: write, stop 0, kill 1, start 1 empty, start 0", KeptTheSame),
    ("aof aof: kill 0, kill 1, start 1 empty, write", KeptTheSame),
    // A new leader finds a master that has fewer keys than its replica.
    ("aof aof: lose quorum, cut 1, write, delete, delete, kill 0, start 0", KeptTheSame),
    // The former master has a replica outside the set.
    ("aof aof: outside replica, kill 0, long wait", KeptTheSame),
    // No poll has seen the cut.
    ("aof aof: cut 1, write, kill 0, start 0", KeptTheSame),
    ("aof aof: cut 1, write, kill 0, write, start 0", KeptTheSame),
    // The former master is the only server that runs.
    ("aof aof: kill 0, kill 1, start 0", KeptTheSame),
    // The former master returns with a snapshot from before an earlier failover.
    ("rdb rdb: write, kill 0, start 0, long wait, write, kill 1, start 1", KeptMore),
    // Two masters stop in turn.
    ("rdb rdb none: cut 1, stop 0, write, stop 1, start 0, long wait", KeptTheSame),
    // The replica with the highest offset has linked after the last poll of the master.
    ("rdb rdb none: stop 1, long wait, start 1 older, cut 2, write, kill 0, long wait", KeptTheSame),
    // The replicas have different histories.
    ("rdb none none: lose quorum, kill 0, start 0, kill 1, delete, start 1 older, stop 0", KeptTheSame),
    // Sentinel finds no replica at its attempt, and waits for its next one.
    ("rdb aof: outside replica, long wait, stop 0, long wait, write, kill 1, long wait", KeptTheSame),
    ("aof none: cut 1, long wait, long wait, long wait, long wait, write, kill 0", KeptTheSame),
    // Sentinel has promoted the replica while a new leader still waits.
    ("none rdb: stop 1, kill 0, start 1 older, new leader, short wait, short wait, kill 1", WaitedInVain),
    // The former master restarts twice while the set has no master.
    ("none aof: outside replica, kill 0, kill 1, start 0, kill 0, start 0, start 1", KeptTheSame),
    // A quick restart of the master stops all writes.
    ("aof aof ttls min-replicas: kill 0, short wait, start 0", KeptTheSame),
    // After a quick restart and a reboot, two running servers give no master.
    ("aof aof aof ttls: kill 0, start 0, kill 1, long wait, start 1, long wait, kill 2", KeptTheSame),
    // The new master of a quick failover restarts empty.
    ("aof aof scripts: kill 0, write, short wait, kill 1, start 1 empty, start 0", KeptTheSame),
    ("rdb rdb scripts: stop 0, write, short wait, kill 1, start 1 empty, start 0", KeptTheSame),
    // The former master has more than the snapshot of the new one.
    ("rdb none: stop 0, long wait, start 0, kill 1, long wait, start 1", KeptTheSame),
    // The only replica starts late, with an old disk.
    ("aof rdb: kill 0, stop 1, long wait, start 1 older, long wait, start 0", KeptTheSame),
    // An outdated former master runs alone for a while.
    ("aof aof: kill 0, long wait, write, kill 1, start 0, long wait, start 1", KeptMore),
    ("aof aof scripts: kill 0, long wait, write, kill 1, start 0, long wait, start 1", KeptMore),
    // Before a leader sees its restart, the master has taken more writes than it has lost.
    ("rdb none: lose quorum, stop 0, start 0 older, write, delete, regain quorum", KeptTheSame),
    ("rdb aof ttls scripts: lose quorum, kill 0, start 0, write, write, regain quorum", KeptTheSame),
    // The same, but the replica has more bytes, in keys that have expired since.
    ("rdb aof ttls scripts: expire, new leader, lose quorum, kill 0, start 0, write, write, regain quorum", Diverged),
    // The same, and both sides lose an older write that only a stopped replica has.
    (
        "none none rdb: lose quorum, kill 0, kill 1, start 0, write, start 1, write, write, stop 2, write, regain quorum",
        Diverged,
    ),
    // A new leader cannot tell that the only replica has started late.
    ("aof none: kill 1, kill 0, long wait, start 1 older, new leader, long wait, start 0", KeptTheSame),
    // A replica that has missed a failover links to the former master.
    ("rdb rdb rdb: kill 0, kill 1, long wait, stop 2, long wait, start 0, start 1, start 2", KeptTheSame),
    // The master restarts, takes a write and stops again while no leader watches.
    ("rdb aof none scripts: lose quorum, stop 0, cut 2, start 0, write, stop 0, regain quorum, long wait", KeptTheSame),
    // The master runs only for a moment between two outages, and a replica with an old disk misses that.
    ("rdb rdb ttls min-replicas: stop 1, stop 0, long wait, start 0, stop 0, start 1 older, long wait", KeptTheSame),
    ("rdb aof: stop 0, kill 1, long wait, start 1 older, start 0, stop 0, long wait", KeptTheSame),
    (
        "aof rdb rdb ttls: kill 1, kill 0, start 1 older, short wait, short wait, start 0, kill 0, long wait",
        KeptTheSame,
    ),
    // The replica with the highest offset counts as outdated, and a replica with less does not.
    ("rdb rdb rdb: cut 1, write, kill 0, stop 2, new leader, start 2", KeptTheSame),
    ("rdb rdb rdb: stop 1, write, stop 2, kill 0, start 1, short wait, short wait, start 2, long wait", KeptTheSame),
    ("rdb rdb rdb: cut 1, write, stop 0, start 0, kill 0, stop 2, start 2, new leader, long wait", KeptTheSame),
    ("rdb rdb rdb ttls min-replicas scripts: stop 0, start 0, kill 0, start 0, stop 1, kill 2, start 2", KeptTheSame),
    // The replica with the highest offset has a replication ID that no leader has seen.
    ("rdb rdb rdb: cut 1, lose quorum, stop 0, start 0, write, stop 0, stop 2, start 2, regain quorum", KeptTheSame),
    (
        "rdb none rdb ttls: kill 1, lose quorum, stop 0, start 1 older, start 0, stop 0, stop 2, start 2, regain quorum",
        KeptTheSame,
    ),
    // While no leader watches, one replica copies an empty master. The other one is down, and keeps the data.
    ("none aof rdb: stop 2, kill 0, lose quorum, start 0, short wait, start 2, kill 0, regain quorum", KeptTheSame),
    // The higher offset is that of an earlier history, or the other replica has none.
    (
        "rdb aof rdb: write, stop 0, long wait, lose quorum, kill 1, start 1, long wait, write, kill 1, start 0, regain quorum",
        KeptTheSame,
    ),
    (
        "rdb aof rdb: write, stop 0, long wait, lose quorum, kill 1, start 1, long wait, write, kill 1, stop 2, start 2, start 0",
        KeptTheSame,
    ),
    (
        "aof rdb rdb: write, stop 1, kill 0, start 0, long wait, kill 0, start 0, long wait, write, kill 0, new leader, start 1, long wait",
        KeptMore,
    ),
    ("rdb aof aof: write, stop 0, long wait, write, write, kill 1, kill 2, start 2, start 0, long wait", KeptMore),
    // A late replica has the higher offset, because the master's offset has begun again.
    (
        "aof rdb rdb: kill 0, start 0, long wait, kill 0, start 0, long wait, write, kill 0, kill 1, short wait, new leader, short wait, start 1 older",
        KeptTheSame,
    ),
    (
        "aof rdb rdb: write, stop 1, lose quorum, kill 0, start 0, long wait, write, kill 0, regain quorum, short wait, new leader, short wait, start 1",
        KeptTheSame,
    ),
    // A new leader finds that the chosen replica is gone, and that the other one has started late.
    (
        "rdb rdb rdb scripts: stop 0, kill 2, short wait, short wait, kill 1, lose quorum, start 2, regain quorum, long wait, start 0",
        KeptTheSame,
    ),
    // Sentinel has promoted the better replica, which dies while a new leader still waits.
    (
        "none rdb aof scripts: kill 0, stop 1, short wait, new leader, start 1 older, short wait, kill 2, long wait, long wait, long wait",
        WaitedInVain,
    ),
    // Two replicas have no offset, and the one with more has been away for longer.
    (
        "rdb aof aof: cut 1, kill 1, short wait, kill 2, start 1, short wait, start 2 older, stop 0, long wait",
        Incomparable,
    ),
    // Clients have deleted all keys, and only a replica that lags still has some.
    ("none none rdb: delete, cut 1, delete, delete, expire, kill 0, start 0", KeptTheSame),
    // Only the server that one Sentinel has repointed has a copy of the last write.
    (
        "rdb rdb aof disk-copies: cut 1, write, kill 0, long wait, lose quorum, start 0 empty, long wait, kill 2",
        NotRepointed,
    ),
    // The master fails again in its load, and the replica had come too late for its first outage.
    (
        "aof none slow-loads: kill 1, start 1 older, kill 0, end of load, start 0, kill 0, long wait, start 0",
        KeptTheSame,
    ),
    // Both replicas come too late for the outage, which must not count against them once the master has returned.
    ("none aof rdb: kill 1, write, stop 2, kill 0, short wait, short wait, start 1, start 2, start 0", KeptTheSame),
    // The best replica has no offset, and only an outdated one proves that the master has lost data.
    (
        "rdb aof rdb min-replicas: stop 2, long wait, lose quorum, kill 0, kill 1, start 0, start 1, start 2, regain quorum",
        KeptMore,
    ),
    // Only Conclave's master has a replica for `min-replicas-to-write`, and both die after a write.
    ("aof rdb rdb min-replicas: kill 0, long wait, start 0, cut 2, short wait, write, kill 0, stop 1", KeptTheSame),
    // Sentinel still pauses after an earlier outage, although the master has had a replica since.
    ("rdb none rdb: stop 2, kill 1, kill 0, long wait, start 0, start 1 older, cut 1, write, stop 0", KeptTheSame),
    // Two replicas have the same offset in different histories, and Sentinel draws the better one.
    (
        "aof none rdb scripts: lose quorum, kill 0, start 0, stop 2, short wait, write, write, write, start 2 older, kill 0, regain quorum, long wait",
        Incomparable,
    ),
    // Sentinel has promoted a replica while a new leader still waits. Then the quorum is lost, and the empty master takes a write.
    (
        "none rdb rdb min-replicas: kill 0, short wait, short wait, new leader, stop 1, lose quorum, start 0, long wait, write, start 1, regain quorum",
        WaitedInVain,
    ),
    // The same, and no server is left with the last of the earlier writes.
    (
        "none rdb rdb min-replicas: kill 0, short wait, short wait, new leader, stop 1, lose quorum, cut 1, start 1 older, start 0, long wait, write",
        WaitedInVain,
    ),
    // One story for each further exception.
    ("rdb none none: kill 1, kill 0, short wait, start 1, write, short wait, start 0, kill 2", Raced),
    ("rdb rdb aof: stop 0, stop 1, short wait, short wait, start 0, write, stop 0", Raced),
    ("aof aof slow-loads: kill 0, start 0, lose quorum, end of load, write, kill 0", RefusedBySentinel),
    ("rdb rdb aof ttls: stop 1, short wait, short wait, kill 2, stop 0, start 1, start 2 older", Incomparable),
    (
        "aof none aof: kill 2, start 2, kill 0, new leader, kill 1, short wait, short wait, start 1 older, long wait, long wait",
        Incomparable,
    ),
    ("rdb rdb rdb: cut 1, stop 0, lose quorum, start 0, write, stop 0, stop 2, start 2, regain quorum", Incomparable),
    ("rdb rdb rdb: stop 2, stop 1, kill 0, start 2 older, start 0, kill 0, start 1", LostByBoth),
    ("aof rdb rdb min-replicas: kill 0, kill 2, start 0 empty, start 2, write, stop 2, kill 1", KeptTheSame),
    ("none rdb none ttls: kill 0, new leader, stop 1, start 1, kill 2, long wait, start 2 older, kill 1", WaitedInVain),
    ("aof none: kill 0, long wait, lose quorum, start 0 empty, long wait, kill 1", NotRepointed),
    ("aof none none min-replicas: kill 0, cut 1, start 0 older, long wait, kill 0", LostByBoth),
];

#[test]
fn an_outage_ends_when_the_master_serves_again() {
    let story = "rdb rdb slow-loads: stop 1, stop 0, long wait, start 0, short wait, start 1, end of load, kill 0, \
                 end of load, long wait";
    assert!(Trial::of(&story.parse().unwrap(), PACE).conclave.takes_writes());
}

#[test]
fn the_stories_of_known_defects_end_well() {
    let mut differences = Vec::new();
    for (story, expected) in KNOWN_DEFECTS {
        match Trial::of(&story.parse().unwrap(), PACE).judge() {
            Ok(outcome) if outcome == expected => {}
            Ok(outcome) => differences.push(format!("{outcome:?}: {story}")),
            Err((finding, end)) => differences.push(format!("{finding:?}: {}", end.describe())),
        }
    }
    assert!(differences.is_empty(), "{}", differences.join("\n"));

    if let Ok(story) = std::env::var("CONCLAVE_STORY") {
        let mut tally = Tally::default();
        for prefers_last_server in [false, true] {
            let trial = Trial::of(&story.parse().unwrap(), Pace { prefers_last_server, ..PACE });
            tally.judge(&trial);
            writeln!(std::io::stderr(), "{}", trial.describe()).unwrap();
        }
        assert_sound(&tally);
    }
}
