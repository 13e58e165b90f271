//! Answers to `conclave why placement`, `placement/GROUP` and `placement/GROUP/SHARD`, from any member's state. Changes nothing.

use std::ops::ControlFlow::{Break, Continue};
use std::sync::{Mutex, PoisonError};

use etcd::local;
use frontend::{Explanation, SubjectForm, UnknownSubject};
use state::State;

use crate::group::Limits;
use crate::keys::{self, Key};
use crate::spec::Spec;
use crate::store::{self, accepted};
use crate::values::{Awaited, Counts, Shard, Status, decode};

pub(crate) const SUBJECTS: &[SubjectForm] = &[
    SubjectForm { form: "GROUP", meaning: "the health of a group of workers" },
    SubjectForm { form: "GROUP/SHARD", meaning: "the replicas of a shard, and the answers of the deciders" },
];

/// The most groups, workers or shards that one answer lists.
const LISTED: usize = 20;

/// The most keys that are searched for shards in trouble, or read with their assignments and reports.
const READ_KEYS: usize = 100_000;

pub(crate) fn explain(state: &State, subject: &str, now_unix_milliseconds: u64) -> Result<Explanation, UnknownSubject> {
    let subject = subject.trim().trim_end_matches('/');
    let answer = match subject.split_once('/') {
        None if subject.is_empty() => all_groups(state),
        None => group(state, existing(state, subject)?),
        // `conclave status` names a worker so.
        Some((name, rest)) if rest.starts_with("workers/") => group(state, existing(state, name)?),
        Some((_, name)) if keys::split_shard(name).is_none() => return Err(UnknownSubject::Invalid),
        Some((group, name)) => shard(state, existing(state, group)?, name, now_unix_milliseconds)?,
    };
    Ok(Explanation { answer, events: Vec::new(), decisions: Vec::new() })
}

fn existing<'a>(state: &State, group: &'a str) -> Result<&'a str, UnknownSubject> {
    if !keys::is_name(group) {
        return Err(UnknownSubject::Invalid);
    }
    if store::exists(state, group) { Ok(group) } else { Err(UnknownSubject::NotFound(format!("group {group}"))) }
}

fn all_groups(state: &State) -> Vec<String> {
    let mut names = store::group_names(state);
    let listed = names.by_ref().take(LISTED).map(|name| headline(&name, store::status(state, &name).as_ref()));
    let listed: Vec<String> = listed.collect();
    let first = match (listed.len(), names.count()) {
        (0, _) => "There is no group. `conclave placement apply GROUP FILE` creates one.".to_owned(),
        (count, 0) => format!("Placement has {}.", counted(count as u64, "group")),
        (count, more) => format!("Placement has {} groups. These are the first {count}.", count + more),
    };
    [vec![first], listed].concat()
}

fn headline(name: &str, status: Option<&Status>) -> String {
    let Some(Status { health, settled, counts, .. }) = status else {
        return format!("{name} has no status: the leader has not examined its spec.");
    };
    let shards = counted(counts.shards, "shard");
    let workers = counted(counts.workers, "worker");
    format!("{name} is {health} and {}settled, with {shards} on {workers}.", if *settled { "" } else { "not " })
}

fn group(state: &State, name: &str) -> Vec<String> {
    let status = store::status(state, name);
    let mut lines = vec![headline(name, status.as_ref())];
    let Some(status) = status else {
        lines.push("Check placement.groups, and that the leader runs a version with placement.".to_owned());
        return lines;
    };

    if let Some(error) = &status.error {
        lines.push(format!(
            "The spec of revision {} is refused: {}.",
            status.spec_revision,
            error.trim_end_matches('.')
        ));
        lines.extend(store::get(state, name, Key::Accepted).map(|_| "The last good spec stays in force.".to_owned()));
    }

    lines.extend(status.damaged.as_ref().map(|damage| format!("{damage}.")));
    lines.extend(status.warnings(LISTED));
    lines.extend(progress(&status.counts));
    lines.extend(status.awaited.iter().map(|Awaited { worker, shard }| format!("{worker} owes a report for {shard}.")));

    let absent: Vec<&str> = status.absent.keys().take(LISTED).map(String::as_str).collect();
    if !absent.is_empty() {
        let more = if status.absent.len() > LISTED { ", …" } else { "" };
        lines.push(format!("Absent workers with replicas: {}{more}.", absent.join(", ")));
    }
    lines.extend(status.ignored.iter().take(LISTED).map(|(worker, reason)| format!("{worker} is ignored: {reason}.")));

    if status.counts.missing_replicas > 0 || status.counts.without_primary > 0 {
        let first = || accepted(state, name)?.shards.keys().next().map(|set| keys::shard_name(set, 0));
        let shard = worst_shard(state, name).or_else(first);
        lines.extend(shard.map(|shard| format!("See: conclave why placement/{name}/{shard}")));
    }
    lines
}

fn progress(counts: &Counts) -> impl Iterator<Item = String> {
    let figures = [
        ("Shards without a primary", counts.without_primary),
        ("Shards whose primary has not reported", counts.unreported_primaries),
        ("Failed replicas", counts.failed_replicas),
        ("Replicas that are missing or not in sync", counts.missing_replicas),
        ("Reports that workers owe", counts.awaited_reports),
        ("Moves under way", counts.moves),
        ("Hand-overs under way", counts.hand_overs),
        ("Planned copies", counts.planned_copies),
        ("Planned hand-overs", counts.planned_hand_overs),
    ];
    figures.into_iter().filter(|(_, count)| *count > 0).map(|(text, count)| format!("{text}: {count}."))
}

/// A shard without a primary, or else one with the fewest replicas in sync.
fn worst_shard(state: &State, group: &str) -> Option<String> {
    let prefix = Key::Shard("").path(group);
    let mut worst = None::<((bool, usize), String)>;
    let mut left = READ_KEYS;
    let _ = local::range(state, prefix.as_bytes(), b"", |key, row| {
        if let (Some((_, Key::Shard(name))), Some(shard)) = (Key::parse(key), decode::<Shard>(row.value())) {
            let rank = (shard.primary.is_some(), shard.in_sync.len());
            if worst.as_ref().is_none_or(|(lowest, _)| rank < *lowest) {
                worst = Some((rank, name.to_owned()));
            }
        }
        left -= 1;
        if left == 0 { Break(()) } else { Continue(()) }
    });
    worst.map(|(_, name)| name)
}

/// The deciders need the load of every worker, so this takes time and memory for all shards of the group, up to a limit.
fn shard(state: &State, group: &str, name: &str, now: u64) -> Result<Vec<String>, UnknownSubject> {
    /// Held while a large group is in memory, so that concurrent questions do not multiply it.
    static LOADING: Mutex<()> = Mutex::new(());

    let spec = accepted(state, group);
    let unknown = || UnknownSubject::NotFound(format!("shard {name} of {group}"));
    if !spec.as_ref().is_some_and(|spec| spec.has_shard(name)) && store::get(state, group, Key::Shard(name)).is_none() {
        return Err(unknown());
    }
    if store::is_too_large_to_load(state, group) {
        let explanation = store::load_shard(state, group, name, now).and_then(|loaded| loaded.explain(name, now));
        let limit = format!(
            "The group has more than {} replicas, so this answer leaves out the other shards. \
             Throttles, incoming bytes and `replicas_per_worker` may turn a YES into a THROTTLE or a NO.",
            store::LOADED_REPLICAS
        );
        return Ok([explanation.ok_or_else(unknown)?.lines, vec![limit]].concat());
    }
    let replicas = spec.as_ref().map_or(0, Spec::replica_count);
    let is_large = local::count(state, keys::prefix(group).as_bytes()) > READ_KEYS;
    let _turn =
        (is_large || replicas > READ_KEYS as u64).then(|| LOADING.lock().unwrap_or_else(PoisonError::into_inner));
    let loaded = if is_large {
        store::load_routing(state, group, now)
    } else {
        store::load(state, group, Limits::default(), now)
    };
    let explanation = loaded.and_then(|loaded| loaded.explain(name, now));
    let mut lines = explanation.ok_or_else(unknown)?.lines;
    lines.extend(is_large.then(|| "The group is large, so this answer leaves out the workers' reports.".to_owned()));
    Ok(lines)
}

fn counted(count: u64, noun: &str) -> String {
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}
