//! Groups, their status and their plans as text for a terminal.

use frontend::view::browser::{GridMove, Urgency};
use plumbing::human::{aligned, paragraphs, size};

use super::GroupStatus;
use crate::group::{Plan, ShardView};
use crate::survey::Survey;
use crate::values::{Health, Status};

/// The shards or moves that a text lists. `--json` has all.
const ROWS_SHOWN: usize = 30;

pub(super) fn groups(groups: &[GroupStatus]) -> String {
    if groups.is_empty() {
        return "There is no group. Create one with `conclave placement apply GROUP FILE`.\n".to_owned();
    }
    let row = |GroupStatus { group, status }: &GroupStatus| {
        let counts = status.counts;
        let [workers, shards, missing, moves] =
            [counts.workers, counts.shards, counts.missing_replicas, counts.moves].map(|count| count.to_string());
        let settled = if status.settled { "yes" } else { "no" }.to_owned();
        [group.clone(), status.health.to_string(), settled, workers, shards, missing, moves]
    };
    let head = ["GROUP", "HEALTH", "SETTLED", "WORKERS", "SHARDS", "MISSING REPLICAS", "MOVES"];
    paragraphs(&[table(head, groups.iter().map(row)), groups.iter().flat_map(faults).collect()])
}

/// Sentences on a refused spec, a damaged shard, and workers in trouble.
fn faults(GroupStatus { group, status }: &GroupStatus) -> Vec<String> {
    let refusal = status.error.iter().map(|error| format!("The spec of {group} is refused: {error}."));
    let warnings = status.warnings(ROWS_SHOWN).map(|warning| format!("In {group}, {warning}"));
    refusal.chain(status.damaged.iter().map(|damage| format!("In {group}, {damage}."))).chain(warnings).collect()
}

/// The health of a group and its progress, on one line.
pub(super) fn headline(group: &str, status: &Status) -> String {
    let counts = status.counts;
    let list = |title: &str, figures: &[(u64, &str, &str)]| {
        let figures = figures.iter().filter(|(count, ..)| *count > 0);
        let parts: Vec<String> = figures.map(|(count, one, many)| counted(*count, one, many)).collect();
        if parts.is_empty() { String::new() } else { format!(" {title}: {}.", parts.join(", ")) }
    };

    let settled = match (status.settled, status.health) {
        (true, Health::Green) => " and settled",
        (true, _) => ", and no step can start",
        (false, _) => "",
    };
    let shards = counted(counts.shards, "shard", "shards");
    let workers = counted(counts.workers, "worker", "workers");

    [
        format!("{group} is {}{settled}: {shards}, {workers}.", status.health),
        list(
            "Missing",
            &[(counts.without_primary, "primary", "primaries"), (counts.missing_replicas, "replica", "replicas")],
        ),
        list("Failed", &[(counts.failed_replicas, "replica", "replicas")]),
        list("Under way", &[(counts.moves, "move", "moves"), (counts.hand_overs, "hand-over", "hand-overs")]),
        list(
            "Planned",
            &[(counts.planned_copies, "copy", "copies"), (counts.planned_hand_overs, "hand-over", "hand-overs")],
        ),
        list("Awaited", &[(counts.awaited_reports, "report", "reports")]),
    ]
    .concat()
}

/// The answer to a command that writes a spec.
pub(super) fn change(head: &GroupStatus, is_unchanged: bool, notes: &[String]) -> String {
    let verdict = format!("The spec of {} is {}.", head.group, if is_unchanged { "unchanged" } else { "accepted" });
    paragraphs(&[[&[verdict], notes, &[headline(&head.group, &head.status)]].concat()])
}

pub(super) fn status(head: &GroupStatus, survey: &Survey<'_>) -> String {
    let workers = survey.workers.values().map(|worker| {
        let value = &worker.value;
        let load = &worker.load;
        let disk = value.disk.map(|disk| format!("{} of {}", size(disk.free), size(disk.total)));
        let [weight, replicas, primaries] =
            [value.weight, load.replicas, load.primaries].map(|count| count.to_string());
        let disk = disk.unwrap_or_default();
        let state = survey.worker_state(worker);
        [worker.name.clone(), value.zone.clone(), weight, replicas, primaries, known_size(load.bytes), disk, state]
    });
    paragraphs(&[
        [headline(&head.group, &head.status)].into_iter().chain(faults(head)).collect(),
        table(["WORKER", "ZONE", "WEIGHT", "REPLICAS", "PRIMARIES", "SIZE", "FREE DISK", "STATE"], workers),
        unsettled(survey),
    ])
}

/// The most urgent shards, each with its moves or with the reason for which it waits.
fn unsettled(survey: &Survey<'_>) -> Vec<String> {
    let ranked = survey.group.shards().map(|shard| (survey.urgency(&shard), shard));
    let mut shards: Vec<_> = ranked.filter(|(urgency, _)| *urgency != Urgency::Settled).collect();
    shards.sort_by_key(|(urgency, _)| *urgency);
    let row = |(_, shard): &(Urgency, ShardView)| {
        let sentences: Vec<String> =
            survey.moves(&shard.value).iter().map(under_way).chain(survey.reason(shard)).collect();
        let primary = shard.value.primary.clone().unwrap_or_default();
        [shard.name.clone(), primary, shard.value.in_sync.join(","), sentences.join(" ")]
    };
    first_rows(["SHARD", "PRIMARY", "IN SYNC", "STATE"], shards.iter().map(row))
}

fn under_way(step: &GridMove) -> String {
    let side =
        |word: &str, worker: &Option<String>| worker.as_ref().map(|name| format!(" {word} {name}")).unwrap_or_default();
    let kind = if step.is_hand_over { "Hand-over" } else { "Copy" };
    format!("{kind}{}{} under way.", side("from", &step.from), side("to", &step.to))
}

pub(super) fn plan(plan: &Plan) -> String {
    let total = if plan.bytes > 0 { format!(" of {}", size(plan.bytes)) } else { String::new() };
    let mut head = vec![format!(
        "The plan has {}{total} and {}. The lower bound is {}. This dry run changes nothing.",
        counted(plan.moves.len() as u64, "copy", "copies"),
        counted(plan.hand_overs, "hand-over", "hand-overs"),
        counted(plan.lower_bound, "copy", "copies")
    )];
    if plan.unplaced > 0 {
        head.push(format!("No worker can take {}.", counted(plan.unplaced, "replica", "replicas")));
    }

    let change = |before: String, after: String| match (before.as_str(), after.as_str()) {
        _ if before == after => before,
        ("", _) => format!("0 -> {after}"),
        (_, "") => format!("{before} -> 0"),
        _ => format!("{before} -> {after}"),
    };
    let workers = plan.workers.iter().map(|worker| {
        let before = &worker.before;
        let after = &worker.after;
        let replicas = change(before.replicas.to_string(), after.replicas.to_string());
        let primaries = change(before.primaries.to_string(), after.primaries.to_string());
        [worker.name.clone(), replicas, primaries, change(known_size(before.bytes), known_size(after.bytes))]
    });

    let moves = plan.moves.iter().map(|one| {
        let from = one.from.clone().unwrap_or_default();
        let bytes = one.bytes.map(size).unwrap_or_default();
        [one.shard.clone(), from, one.to.clone(), bytes, one.cause.clone()]
    });

    paragraphs(&[
        head,
        table(["WORKER", "REPLICAS", "PRIMARIES", "SIZE"], workers),
        first_rows(["SHARD", "FROM", "TO", "SIZE", "CAUSE"], moves),
    ])
}

pub(super) fn counted(count: u64, one: &str, many: &str) -> String {
    format!("{count} {}", if count == 1 { one } else { many })
}

fn first_rows<const COLUMNS: usize>(
    head: [&str; COLUMNS],
    rows: impl ExactSizeIterator<Item = [String; COLUMNS]>,
) -> Vec<String> {
    let omitted = rows.len().saturating_sub(ROWS_SHOWN);
    let mut lines = table(head, rows.take(ROWS_SHOWN));
    lines.extend((omitted > 0).then(|| format!("and {omitted} more: use --json")));
    lines
}

/// Aligned columns. An empty cell has a dash. A column of empty cells is left out, and so is a table without rows.
fn table<const COLUMNS: usize>(head: [&str; COLUMNS], rows: impl Iterator<Item = [String; COLUMNS]>) -> Vec<String> {
    let rows: Vec<[String; COLUMNS]> = rows.collect();
    if rows.is_empty() {
        return Vec::new();
    }

    let is_used: [bool; COLUMNS] = std::array::from_fn(|column| rows.iter().any(|row| !row[column].is_empty()));
    aligned([head.map(str::to_owned)].into_iter().chain(rows).map(|row| {
        let cells = row.into_iter().zip(is_used).filter(|(_, is_used)| *is_used);
        cells.map(|(cell, _)| if cell.is_empty() { "-".to_owned() } else { cell })
    }))
}

/// A sum of sizes. It is 0 if none is known.
fn known_size(sum: u64) -> String {
    if sum == 0 { String::new() } else { size(sum) }
}
