//! The settings that topics, groups and subscriptions of client metrics can have, and which values they take. A wrong value in a
//! record would stop every broker, so the controller checks them.

use std::collections::BTreeSet;

use super::period::is_period;
use crate::java_regex;
use crate::prepare::cluster::{BROKER, TOPIC};

/// What a value can be.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(super) enum Values {
    Boolean,
    /// A whole number between two limits.
    Whole(i64, i64),
    /// The same, or this number beyond the limits.
    WholeOr(i64, i64, i64),
    Decimal(f64, f64),
    Word(&'static [&'static str]),
    /// Words from this list, separated by commas.
    Words(&'static [&'static str]),
    /// `*`, or pairs of a partition and a broker: `0:1,1:2`.
    Replicas,
    /// `latest`, `earliest` or `by_duration:` and a period.
    OffsetReset,
    /// `name=pattern`, separated by commas.
    Patterns,
    /// Any list.
    List,
    /// A list without an item twice.
    Set,
    /// The name of a topic that is not internal.
    Topic,
}

impl Values {
    /// Whether clients can add to and take from the value.
    fn is_list(self) -> bool {
        matches!(self, Values::Words(_) | Values::Replicas)
    }
}

/// A setting: its name, its values, and the default.
pub(super) type SettingSpec = (&'static str, Values, &'static str);

const INT: i64 = i32::MAX as i64;
const LONG: i64 = i64::MAX;

pub(super) const TOPIC_SETTINGS: &[SettingSpec] = &[
    ("cleanup.policy", Values::Words(&["compact", "delete"]), "delete"),
    ("compression.gzip.level", Values::WholeOr(1, 9, -1), "-1"),
    ("compression.lz4.level", Values::Whole(1, 17), "9"),
    ("compression.type", Values::Word(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]), "producer"),
    ("compression.zstd.level", Values::Whole(-131_072, 22), "3"),
    ("delete.retention.ms", Values::Whole(0, LONG), "86400000"),
    ("errors.deadletterqueue.group.enable", Values::Boolean, "false"),
    ("file.delete.delay.ms", Values::Whole(0, LONG), "60000"),
    ("flush.messages", Values::Whole(1, LONG), "9223372036854775807"),
    ("flush.ms", Values::Whole(0, LONG), "9223372036854775807"),
    ("follower.replication.throttled.replicas", Values::Replicas, ""),
    ("index.interval.bytes", Values::Whole(0, INT), "4096"),
    ("leader.replication.throttled.replicas", Values::Replicas, ""),
    ("local.retention.bytes", Values::Whole(-2, LONG), "-2"),
    ("local.retention.ms", Values::Whole(-2, LONG), "-2"),
    ("max.compaction.lag.ms", Values::Whole(1, LONG), "9223372036854775807"),
    ("max.decompressed.message.bytes", Values::Whole(1, INT - 8), "2147483639"),
    ("max.message.bytes", Values::Whole(0, INT), "1048588"),
    ("message.timestamp.after.max.ms", Values::Whole(0, LONG), "3600000"),
    ("message.timestamp.before.max.ms", Values::Whole(0, LONG), "9223372036854775807"),
    ("message.timestamp.type", Values::Word(&["CreateTime", "LogAppendTime"]), "CreateTime"),
    ("min.cleanable.dirty.ratio", Values::Decimal(0.0, 1.0), "0.5"),
    ("min.compaction.lag.ms", Values::Whole(0, LONG), "0"),
    ("min.insync.replicas", Values::Whole(1, INT), "1"),
    ("preallocate", Values::Boolean, "false"),
    ("remote.copy.lag.bytes", Values::Whole(-1, LONG), "-1"),
    ("remote.copy.lag.ms", Values::Whole(-1, LONG), "0"),
    ("remote.log.copy.disable", Values::Boolean, "false"),
    ("remote.log.delete.on.disable", Values::Boolean, "false"),
    ("remote.storage.enable", Values::Boolean, "false"),
    ("retention.bytes", Values::Whole(i64::MIN, LONG), "-1"),
    ("retention.ms", Values::Whole(-1, LONG), "604800000"),
    ("segment.bytes", Values::Whole(1 << 20, INT), "1073741824"),
    ("segment.index.bytes", Values::Whole(4, INT), "10485760"),
    ("segment.jitter.ms", Values::Whole(0, LONG), "0"),
    ("segment.ms", Values::Whole(1, LONG), "604800000"),
    ("unclean.leader.election.enable", Values::Boolean, "false"),
];

/// Settings of topics that brokers apply up to Kafka 3.9, and ignore from 4.0 on.
pub(super) const OLD_TOPIC_SETTINGS: &[SettingSpec] = &[
    ("message.downconversion.enable", Values::Boolean, "true"),
    ("message.timestamp.difference.max.ms", Values::Whole(0, LONG), "9223372036854775807"),
];

/// The limits are those that brokers have by default. `kafka.group_limits` has others.
pub(super) const GROUP_SETTINGS: &[SettingSpec] = &[
    ("consumer.assignment.interval.ms", Values::Whole(0, 15_000), "1000"),
    ("consumer.assignor.offload.enable", Values::Boolean, "true"),
    ("consumer.heartbeat.interval.ms", Values::Whole(5_000, 15_000), "5000"),
    ("consumer.session.timeout.ms", Values::Whole(45_000, 60_000), "45000"),
    ("errors.deadletterqueue.copy.record.enable", Values::Boolean, "false"),
    ("errors.deadletterqueue.topic.name", Values::Topic, ""),
    ("share.assignment.interval.ms", Values::Whole(0, 15_000), "1000"),
    ("share.assignor.offload.enable", Values::Boolean, "true"),
    ("share.auto.offset.reset", Values::OffsetReset, "latest"),
    ("share.delivery.count.limit", Values::Whole(2, 10), "5"),
    ("share.heartbeat.interval.ms", Values::Whole(5_000, 15_000), "5000"),
    ("share.isolation.level", Values::Word(&["read_committed", "read_uncommitted"]), "read_uncommitted"),
    ("share.partition.max.record.locks", Values::Whole(100, 4_000), "2000"),
    ("share.record.lock.duration.ms", Values::Whole(15_000, 60_000), "30000"),
    ("share.renew.acknowledge.enable", Values::Boolean, "true"),
    ("share.session.timeout.ms", Values::Whole(45_000, 60_000), "45000"),
    ("streams.acceptable.recovery.lag", Values::Whole(0, LONG), "10000"),
    ("streams.assignment.interval.ms", Values::Whole(0, 15_000), "1000"),
    ("streams.assignor.name", Values::Word(&["sticky"]), ""),
    ("streams.assignor.offload.enable", Values::Boolean, "true"),
    ("streams.heartbeat.interval.ms", Values::Whole(5_000, 15_000), "5000"),
    ("streams.initial.rebalance.delay.ms", Values::Whole(0, INT), "3000"),
    ("streams.num.standby.replicas", Values::Whole(0, 2), "0"),
    ("streams.num.warmup.replicas", Values::Whole(0, 20), "2"),
    ("streams.rack.aware.assignment.tags", Values::Set, ""),
    ("streams.session.timeout.ms", Values::Whole(45_000, 60_000), "45000"),
    ("streams.task.offset.interval.ms", Values::Whole(15_000, INT), "60000"),
];

pub(super) const METRICS_SETTINGS: &[SettingSpec] = &[
    ("interval.ms", Values::Whole(100, 3_600_000), "300000"),
    ("match", Values::Patterns, ""),
    ("metrics", Values::List, ""),
];

/// Settings of brokers that are lists, with their defaults. Brokers check their own settings, but the controller adds to lists.
const BROKER_LISTS: &[(&str, &str)] = &[
    ("advertised.listeners", ""),
    ("config.providers", ""),
    ("cordoned.log.dirs", ""),
    ("group.consumer.assignors", "uniform,range"),
    ("group.coordinator.rebalance.protocols", "classic,consumer,streams"),
    ("group.share.assignors", "simple"),
    ("group.streams.assignors", "sticky"),
    ("group.streams.rack.aware.assignment.tags", ""),
    ("kafka.metrics.reporters", ""),
    ("listeners", "PLAINTEXT://:9092"),
    ("log.cleanup.policy", "delete"),
    ("metric.reporters", "org.apache.kafka.common.metrics.JmxReporter"),
    ("sasl.enabled.mechanisms", "GSSAPI"),
    ("sasl.kerberos.principal.to.local.rules", "DEFAULT"),
    ("sasl.oauthbearer.expected.audience", ""),
    ("ssl.cipher.suites", ""),
    ("ssl.enabled.protocols", "TLSv1.2,TLSv1.3"),
];

/// The default of a setting that clients can add to and take from. `None` if it is no list.
pub(super) fn list_default(resource_type: i8, name: &str) -> Option<&'static str> {
    match resource_type {
        TOPIC => {
            let found = TOPIC_SETTINGS.iter().find(|(known, values, _)| *known == name && values.is_list());
            found.map(|(.., default)| *default)
        }
        BROKER => BROKER_LISTS.iter().find(|(known, _)| *known == name).map(|(_, default)| *default),
        _ => None,
    }
}

/// Parts of clients' descriptions that a pattern can be about.
const PATTERNS: [&str; 6] = [
    "client_instance_id",
    "client_id",
    "client_software_name",
    "client_software_version",
    "client_source_address",
    "client_source_port",
];

/// Why a value is not valid, if it is not. Blanks around a value do not count.
pub(super) fn check(values: Values, value: &str) -> Result<(), String> {
    let value = trimmed(value);
    let within = |lowest: i64, highest: i64| {
        let number: i64 = value.parse().map_err(|_| "Not a whole number".to_owned())?;
        let is_valid = (lowest..=highest).contains(&number);
        if is_valid { Ok(()) } else { Err(format!("Value must be between {lowest} and {highest}")) }
    };
    match values {
        Values::Boolean if value.eq_ignore_ascii_case("true") || value.eq_ignore_ascii_case("false") => Ok(()),
        Values::Boolean => Err("Expected value to be either true or false".to_owned()),
        Values::Whole(lowest, highest) => within(lowest, highest),
        Values::WholeOr(lowest, highest, other) => within(lowest, highest)
            .or_else(|_| within(other, other))
            .map_err(|error| format!("{error}, or between {lowest} and {highest}")),
        Values::Decimal(lowest, highest) => match value.parse::<f64>() {
            Ok(number) if (lowest..=highest).contains(&number) => Ok(()),
            _ => Err(format!("Value must be a number between {lowest} and {highest}")),
        },
        Values::Word(words) if words.contains(&value) => Ok(()),
        Values::Word(words) => Err(format!("String must be one of: {}", words.join(", "))),
        Values::Words(words) => {
            let unknown = parts(value).find(|part| !words.contains(part));
            unknown.map_or(Ok(()), |_| Err(format!("String must be one of: {}", words.join(", "))))
        }
        Values::Replicas => check_replicas(value),
        Values::OffsetReset => {
            let is_period = value.strip_prefix("by_duration:").is_some_and(is_period);
            let is_valid = is_period || matches!(value, "latest" | "earliest");
            if is_valid { Ok(()) } else { Err("Use latest, earliest or by_duration:PnDTnHnMn.nS".to_owned()) }
        }
        Values::Patterns => parts(value).try_for_each(check_pattern),
        Values::List | Values::Set if parts(value).any(str::is_empty) => Err("Values must not be empty".to_owned()),
        Values::Set if parts(value).collect::<BTreeSet<_>>().len() < parts(value).count() => {
            Err("Values must not be duplicated".to_owned())
        }
        Values::List | Values::Set => Ok(()),
        Values::Topic if value.starts_with("__") => Err("The topic must not be internal".to_owned()),
        Values::Topic => Ok(()),
    }
}

/// `name=pattern`
fn check_pattern(part: &str) -> Result<(), String> {
    let illegal = format!("Illegal client matching pattern: {part}");
    match part.split_once('=').map(|(name, text)| (trimmed(name), trimmed(text))) {
        Some((name, text)) if PATTERNS.contains(&name) && !text.is_empty() && !text.contains('=') => {
            java_regex::check(text).map_err(|cause| format!("{illegal} ({cause})"))
        }
        _ => Err(illegal),
    }
}

/// A text without the blanks that Java removes. A no-break space, for instance, stays.
fn trimmed(text: &str) -> &str {
    text.trim_matches(|character| character <= ' ')
}

fn check_replicas(value: &str) -> Result<(), String> {
    let is_number = |part: &str| part.parse::<i32>().is_ok() && part.bytes().all(|byte| byte.is_ascii_digit());
    let is_pair =
        |part: &str| part.split_once(':').is_some_and(|(partition, broker)| is_number(partition) && is_number(broker));
    let is_valid = value == "*" || parts(value).all(is_pair);
    if is_valid {
        return Ok(());
    }
    Err("Use the literal '*' or a list of replicas: [partitionId]:[brokerId],[partitionId]:[brokerId],...".to_owned())
}

/// The items of a list. An empty text is an empty list.
pub(super) fn parts(value: &str) -> impl Iterator<Item = &str> {
    value.split(',').map(trimmed).filter(move |_| !trimmed(value).is_empty())
}
