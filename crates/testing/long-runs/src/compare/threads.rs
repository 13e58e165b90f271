//! The table of the CPU time that each kind of thread spends on one of Kubernetes' updates.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use super::report::ratio;
use super::speed::{Figures, Run};

/// The name of the threads that run a member's event loop. More cores do not speed up their turns.
const CORE: &str = "core";

/// Threads below this time for one update have no row.
const SHOWN_MICROSECONDS: f64 = 0.005;

/// The table for the sides with these titles. With `has_other_commit`, the second side is that commit.
pub(crate) fn table(titles: &[&str], runs: &[Run], has_other_commit: bool) -> String {
    let mut lines =
        vec!["| CPU time for one update | threads | leader | mean follower |\n|---|---|---|---|".to_owned()];
    for (place, title) in titles.iter().enumerate() {
        let rounds: Vec<&Figures> = runs.iter().flat_map(|run| &run.sides[place].rounds).collect();
        let names: BTreeSet<&String> =
            rounds.iter().flat_map(|round| &round.threads).flat_map(BTreeMap::keys).collect();
        let mut all_leader = 0.0;
        let mut all_follower = 0.0;
        for name in names {
            let [leader, follower] = microseconds(&rounds, name);
            all_leader += leader;
            all_follower += follower;
            if leader.max(follower) >= SHOWN_MICROSECONDS {
                lines.push(format!("| {title} | {name} | {leader:.2} µs | {follower:.2} µs |"));
            }
        }
        lines.push(format!("| {title} | all | {all_leader:.2} µs | {all_follower:.2} µs |"));
    }
    if has_other_commit {
        let pairs: Vec<_> = runs.iter().map(|run| [&run.sides[0], &run.sides[1]]).collect();
        let core = ratio(&pairs, |round| microseconds(&[round], CORE)[0]);
        lines.push(format!("\nCPU time of the leader's core threads, to the other commit (lower is better): {core}"));
    }
    lines.join("\n")
}

/// The mean time for one update in the threads of this name: on the leader, and on a follower.
fn microseconds(rounds: &[&Figures], name: &str) -> [f64; 2] {
    let operations: f64 = rounds.iter().map(|round| round.operations).sum();
    let seconds = |members: &[BTreeMap<String, Duration>]| {
        members.iter().filter_map(|threads| threads.get(name)).sum::<Duration>().as_secs_f64() / members.len() as f64
    };
    let leader: f64 = rounds.iter().map(|round| seconds(&round.threads[..1])).sum();
    let follower: f64 = rounds.iter().map(|round| seconds(&round.threads[1..])).sum();
    [leader, follower].map(|all| all * 1e6 / operations)
}
