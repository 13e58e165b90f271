//! Stories of faults, each run twice on model servers: under the shipped controller, and under a model of Redis's Sentinels.
//!
//! | a story fails if, at its end | unless |
//! |---|---|
//! | Conclave lacks a write that both sides have acknowledged, and that Sentinel keeps | a server holds it, and the row reports that server; or no full copy has ever erased it, and the story's own faults have destroyed all its copies |
//! | two servers take writes | |
//! | Conclave has no master | Sentinel has none either, or has lost a write |
//!
//! | module | job |
//! |---|---|
//! | `story` | the events, and their text |
//! | `side` | their effects on the servers |
//! | `sentinels` | the model of Sentinel |
//! | `trial` | both sides, and the rules |
//! | `search` | all short stories, and random longer ones |
//!
//! `CONCLAVE_STORY_LENGTH` and `CONCLAVE_FUZZ_ROUNDS` choose a longer search.

mod search;
mod sentinels;
mod side;
mod story;
mod trial;

use std::io::Write as _;

use self::search::Tally;

fn number(name: &str, default: usize) -> usize {
    std::env::var(name).map_or(default, |text| text.parse().unwrap())
}

/// The controller does not keep the rules yet.
fn assert_findings(tally: &Tally) {
    writeln!(std::io::stderr(), "{tally}").unwrap();
    assert!(!tally.findings.is_empty());
}

#[test]
fn short_stories_cost_more_than_under_sentinel() {
    assert_findings(&search::exhaustive(number("CONCLAVE_STORY_LENGTH", 2)));
}

#[test]
fn random_stories_cost_more_than_under_sentinel() {
    assert_findings(&search::random(number("CONCLAVE_FUZZ_ROUNDS", 100)));
}
