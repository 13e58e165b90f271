//! The wording of causes, sizes and times, and the layout of an explanation.

use crate::output::{Answer, Cause, Decider, ShardExplanation, Step};
use crate::planner::Planner;

/// The most names in one line. The rest are counted.
const MOST_NAMES: usize = 6;

pub(crate) fn counted(count: impl Into<u64>, noun: &str) -> String {
    let count = count.into();
    format!("{count} {noun}{}", if count == 1 { "" } else { "s" })
}

/// A time in its two largest units, such as `4m` or `1h30m`.
pub(crate) fn duration(milliseconds: u64) -> String {
    const UNITS: [(u64, &str); 4] = [(86_400_000, "d"), (3_600_000, "h"), (60_000, "m"), (1000, "s")];
    let Some(first) = UNITS.iter().position(|&(size, _)| milliseconds >= size) else {
        return if milliseconds == 0 { "0s".to_owned() } else { format!("{milliseconds}ms") };
    };
    let (size, name) = UNITS[first];
    let rest = UNITS.get(first + 1).map(|&(next, name)| (milliseconds % size / next, name));
    let rest = rest.filter(|&(count, _)| count > 0).map(|(count, name)| format!("{count}{name}"));
    format!("{}{name}{}", milliseconds / size, rest.unwrap_or_default())
}

/// A size, rounded up in the largest unit of which it has at least 10.
pub(crate) fn size(bytes: u128) -> String {
    let units = [(50, "PiB"), (40, "TiB"), (30, "GiB"), (20, "MiB"), (10, "KiB")];
    match units.into_iter().find(|&(shift, _)| bytes >> shift >= 10) {
        Some((shift, name)) => format!("{} {name}", bytes.div_ceil(1 << shift)),
        None => counted(u64::try_from(bytes).unwrap_or(u64::MAX), "byte"),
    }
}

pub(crate) fn names(names: &[impl AsRef<str>]) -> String {
    let shown: Vec<&str> = names.iter().take(MOST_NAMES).map(AsRef::as_ref).collect();
    match names.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

impl Planner {
    /// The cause of a step as a clause, such as `worker c1 is draining`. Call it before the node is removed.
    pub fn cause_text(&self, step: &Step) -> String {
        self.describe(step.cause)
    }

    /// A cause as a clause, for example that of a [`Move`](crate::Move).
    pub fn describe(&self, cause: Cause) -> String {
        let word = self.rules.node_word;
        let zone_word = self.rules.zone_word;
        let name = |id| format!("{word} {}", self.node(id).name);
        match cause {
            Cause::NewShard => "the shard is new".to_owned(),
            Cause::NoPrimary => "the shard has no primary".to_owned(),
            Cause::MissingReplica => "a replica is missing".to_owned(),
            Cause::NodeLost(id) => format!("{} is absent, and its delay has passed", name(id)),
            Cause::ReplicaFailed(id) => format!("the replica on {} has failed", name(id)),
            Cause::Drain(id) => format!("{} is draining", name(id)),
            Cause::Violation(id, Decider::Awareness) => {
                format!("the {zone_word} of {} has too many of the replicas", name(id))
            }
            Cause::Violation(id, Decider::Filter) => format!("{} does not match the filter", name(id)),
            Cause::Violation(id, Decider::DiskThreshold) => {
                format!("the disk of {} is more than {} % full", name(id), self.rules.disk_high_percent)
            }
            Cause::Violation(id, Decider::ShardsLimit) => format!("{} has more replicas than the limit", name(id)),
            Cause::Violation(id, decider) => format!("the replica on {} breaks the rule {}", name(id), decider.name()),
            Cause::Pin => "the shard is pinned".to_owned(),
            Cause::Balance => format!("the {word}s have uneven numbers of replicas"),
            Cause::Bytes => format!("the {word}s hold uneven numbers of bytes"),
            Cause::Primaries => format!("the {word}s have uneven numbers of primaries"),
            Cause::Replaced(id) => format!("another replica replaces the one on {}", name(id)),
            Cause::Surplus => "the shard has more replicas than it should".to_owned(),
        }
    }
}

impl ShardExplanation {
    /// The explanation as text: the state, one line for each group of nodes, and the advice.
    pub fn lines(&self) -> Vec<String> {
        let mut first = format!("{} has {} of {}.", self.name, self.running, counted(self.wanted, "replica"));
        first += &match (&self.primary, self.epoch) {
            (Some(primary), Some(epoch)) => format!(" {primary} is its primary in epoch {epoch}."),
            (Some(primary), None) => format!(" {primary} is its primary."),
            (None, _) => " It has no primary.".to_owned(),
        };
        if !self.in_sync.is_empty() {
            first += &format!(" In sync: {}.", self.in_sync.join(", "));
        }

        let mut lines = vec![first];
        lines.extend(self.notes.iter().cloned());
        let verdict = format!("{}{}", self.verdict, if self.groups.is_empty() { '.' } else { ':' });
        match lines.last_mut() {
            Some(note) if self.notes.len() == 1 => *note += &format!(" {verdict}"),
            _ => lines.push(verdict),
        }

        let lists: Vec<String> = self.groups.iter().map(|group| names(&group.nodes)).collect();
        let width = lists.iter().map(|list| list.chars().count() + 2).max().unwrap_or(0).max(12);
        for (group, list) in self.groups.iter().zip(lists) {
            let colon = if group.decider.is_empty() { "" } else { ": " };
            let line = format!("  {list:width$}{:10}{}{colon}{}", group.answer.name(), group.decider, group.reason);
            lines.push(line.trim_end().to_owned());
        }

        lines.extend(self.advice.clone());
        lines
    }

    /// The verdict in one line, with the deciders and the limit that hold a replica back, and the advice.
    pub fn summary(&self) -> String {
        let is_held = self.needs_node && self.groups.iter().all(|group| group.answer != Answer::Yes);
        let mut deciders: Vec<&str> = Vec::new();
        for group in &self.groups {
            if is_held && !deciders.contains(&group.decider) {
                deciders.push(group.decider);
            }
        }
        let deciders = if deciders.is_empty() { String::new() } else { format!(" ({})", deciders.join(", ")) };
        let advice = self.advice.as_ref().map(|advice| format!(" {advice}")).unwrap_or_default();
        // Without answers, the notes tell which node is awaited, and for how long.
        let notes: String = if self.groups.is_empty() {
            self.notes.iter().flat_map(|note| [note, " "]).collect()
        } else {
            String::new()
        };
        let throttled = self.groups.iter().find(|group| is_held && group.answer == Answer::Throttle);
        let limit = throttled.map(|group| format!(" For {}: {}.", names(&group.nodes), group.reason));
        format!("{notes}{}{deciders}.{}{advice}", self.verdict, limit.unwrap_or_default())
    }
}
