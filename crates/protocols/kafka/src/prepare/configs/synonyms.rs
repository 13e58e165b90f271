//! Topic settings have defaults among the settings of brokers, under other names.

use std::collections::BTreeMap;

const SECOND: i64 = 1000;
const MINUTE: i64 = 60 * SECOND;
const HOUR: i64 = 60 * MINUTE;

/// Settings of brokers for a topic setting, with their units in milliseconds. The first one that is set counts.
type Synonyms = (&'static str, &'static [(&'static str, i64)]);

const OTHERS: &[Synonyms] = &[
    ("segment.ms", &[("log.roll.ms", 1), ("log.roll.hours", HOUR)]),
    ("segment.jitter.ms", &[("log.roll.jitter.ms", 1), ("log.roll.jitter.hours", HOUR)]),
    ("segment.index.bytes", &[("log.index.size.max.bytes", 1)]),
    ("flush.messages", &[("log.flush.interval.messages", 1)]),
    ("flush.ms", &[("log.flush.interval.ms", 1), ("log.flush.scheduler.interval.ms", 1)]),
    ("retention.ms", &[("log.retention.ms", 1), ("log.retention.minutes", MINUTE), ("log.retention.hours", HOUR)]),
    ("max.message.bytes", &[("message.max.bytes", 1)]),
    ("delete.retention.ms", &[("log.cleaner.delete.retention.ms", 1)]),
    ("min.compaction.lag.ms", &[("log.cleaner.min.compaction.lag.ms", 1)]),
    ("max.compaction.lag.ms", &[("log.cleaner.max.compaction.lag.ms", 1)]),
    ("min.cleanable.dirty.ratio", &[("log.cleaner.min.cleanable.ratio", 1)]),
    ("file.delete.delay.ms", &[("log.segment.delete.delay.ms", 1)]),
    // These are settings of topics alone.
    ("errors.deadletterqueue.group.enable", &[]),
    ("follower.replication.throttled.replicas", &[]),
    ("leader.replication.throttled.replicas", &[]),
    ("remote.log.copy.disable", &[]),
    ("remote.log.delete.on.disable", &[]),
    ("remote.storage.enable", &[]),
];

/// Settings that have the same name on brokers. All that are left have the prefix `log.` there.
const SAME: [&str; 7] = [
    "compression.gzip.level",
    "compression.lz4.level",
    "compression.type",
    "compression.zstd.level",
    "max.decompressed.message.bytes",
    "min.insync.replicas",
    "unclean.leader.election.enable",
];

/// The value that a node's settings give a topic setting.
pub(super) fn from_node(topic_setting: &str, node: &BTreeMap<String, String>) -> Option<String> {
    if node.is_empty() {
        return None;
    }
    if let Some((_, names)) = OTHERS.iter().find(|(name, _)| *name == topic_setting) {
        return names.iter().find_map(|(name, unit)| Some(in_milliseconds(node.get(*name)?, *unit)));
    }
    let prefix = if SAME.contains(&topic_setting) { "" } else { "log." };
    node.get(&format!("{prefix}{topic_setting}")).cloned()
}

fn in_milliseconds(value: &str, unit: i64) -> String {
    match value.trim().parse::<i64>() {
        Ok(number) if unit > 1 => number.saturating_mul(unit).to_string(),
        _ => value.to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settings_of_brokers_are_defaults_of_topics_under_other_names() {
        let set = [("log.retention.hours", "2"), ("log.cleanup.policy", "compact"), ("min.insync.replicas", "2")];
        let node = set.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let value = |name: &str| from_node(name, &node);
        assert_eq!(value("retention.ms").as_deref(), Some("7200000"));
        assert_eq!(value("cleanup.policy").as_deref(), Some("compact"));
        assert_eq!(value("min.insync.replicas").as_deref(), Some("2"));
        assert_eq!(value("remote.storage.enable"), None);
    }
}
