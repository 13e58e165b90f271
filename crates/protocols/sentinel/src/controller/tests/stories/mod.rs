//! Stories of faults, each run twice on model servers: under the shipped controller, and under a model of Redis's Sentinels.
//!
//! | a story fails if, at its end | unless |
//! |---|---|
//! | Conclave lacks a write that both sides have acknowledged, and that Sentinel keeps | a held server has it, or the story has destroyed it |
//! | two servers take writes | |
//! | Conclave has no master | Sentinel has none either, or has lost a write |
//!
//! A story destroys a write if its own faults take all copies, and no full copy has erased one while there was a quorum.
//! [`Outcome::Destroyed`] counts these.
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
use self::trial::{Outcome, Trial};

fn number(name: &str, default: usize) -> usize {
    std::env::var(name).map_or(default, |text| text.parse().unwrap())
}

fn assert_sound(tally: &Tally) {
    assert!(tally.findings.is_empty() && !tally.outcomes.is_empty(), "{tally}");
    writeln!(std::io::stderr(), "{tally}").unwrap();
}

#[test]
fn no_short_story_costs_more_than_under_sentinel() {
    assert_sound(&search::exhaustive(number("CONCLAVE_STORY_LENGTH", 1)));
}

#[test]
fn no_random_story_costs_more_than_under_sentinel() {
    assert_sound(&search::random(number("CONCLAVE_FUZZ_SEED", 0), number("CONCLAVE_FUZZ_ROUNDS", 40)));
}

#[test]
fn the_stories_of_known_defects_end_well() {
    use Outcome::{Held, KeptMore, KeptTheSame};
    let known = [
        // The promoted replica returns with a worse disk.
        ("aof none: write, kill 0, kill 1, start 1, start 0", KeptTheSame),
        ("rdb rdb: write, stop 0, kill 1, start 1 empty, start 0", KeptTheSame),
        ("aof aof: kill 0, kill 1, start 1 empty, write", Held),
        // A new leader finds a master that has fewer keys than its replica.
        ("aof aof: lose quorum, cut 1, write, delete, delete, kill 0, start 0", KeptTheSame),
        // The former master has a replica outside the set.
        ("aof aof: outside replica, kill 0, long wait", Held),
        // No poll has seen the cut.
        ("aof aof: cut 1, write, kill 0, start 0", KeptTheSame),
        ("aof aof: cut 1, write, kill 0, write, start 0", Held),
        // The former master is the only server that runs.
        ("aof aof: kill 0, kill 1, start 0", KeptTheSame),
        // The former master returns with a snapshot from before an earlier failover.
        ("rdb rdb: write, kill 0, start 0, long wait, write, kill 1, start 1", KeptMore),
        // A second failover, before the first one is final.
        ("rdb rdb none: cut 1, stop 0, write, stop 1, start 0, long wait", Held),
        // The replica with the highest offset has linked after the last poll of the master.
        ("rdb rdb none: stop 1, long wait, start 1 older, cut 2, write, kill 0, long wait", KeptTheSame),
        // The replicas have different histories.
        ("rdb none none: lose quorum, kill 0, start 0, kill 1, delete, start 1 older, stop 0", Held),
        // Sentinel finds no replica at its attempt, and waits for its next one.
        ("rdb aof: outside replica, long wait, stop 0, long wait, write, kill 1, long wait", KeptTheSame),
        ("aof none: cut 1, long wait, long wait, long wait, long wait, write, kill 0", Held),
        // Sentinel has promoted the replica while a new leader still waits.
        ("none rdb: stop 1, kill 0, start 1 older, new leader, short wait, short wait, kill 1", Held),
        // The former master restarts twice while the set has no master.
        ("none aof: outside replica, kill 0, kill 1, start 0, kill 0, start 0, start 1", KeptMore),
    ];
    for (story, expected) in known {
        let trial = Trial::of(&story.parse().unwrap(), PACE);
        let verdict = trial.judge().map_err(|(finding, end)| format!("{finding:?}: {}", end.describe()));
        assert_eq!(verdict, Ok(expected), "{story}");
    }
    if let Ok(story) = std::env::var("CONCLAVE_STORY") {
        let trial = Trial::of(&story.parse().unwrap(), PACE);
        let mut tally = Tally::default();
        tally.judge(&trial);
        writeln!(std::io::stderr(), "{}", trial.describe()).unwrap();
        assert_sound(&tally);
    }
}
