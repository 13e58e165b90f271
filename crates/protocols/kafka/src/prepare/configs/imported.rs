//! Settings that Kafka's own controllers stored, and that a request could not set here. Changes nothing.

use std::collections::BTreeMap;

use super::schema::{TOPIC_SETTINGS, Values};
use super::{CLIENT_METRICS, GROUP, GroupLimits, Resource, check_settings, is_old, tiered};
use crate::error::outcome;
use crate::prepare::cluster::TOPIC;
use crate::records::ConfigRecord;
use crate::releases::KAFKA_3_9;
use crate::tables::Tables;

/// A setting of topics that Kafka 4.0 removed. Brokers without ZooKeeper have always ignored it.
const REMOVED: &str = "message.format.version";

/// Settings of topics whose minimum Kafka 4 raised.
const RAISED: [&str; 1] = ["segment.bytes"];

/// Why a stored setting would be refused.
pub(crate) enum InvalidSetting {
    /// Kafka no longer has it.
    Removed,
    /// It is below this minimum.
    Below(i64),
    /// It is beyond the default of `kafka.group_limits`.
    Bounded,
    /// The answer to a request that sets it.
    Refused(String),
}

/// What is wrong with a setting, if anything, and its kind of resource in the plural. `level` is the `metadata.version`.
pub(crate) fn invalid_setting(setting: &ConfigRecord, level: i16) -> Option<(&'static str, InvalidSetting)> {
    let kind = match setting.resource_type {
        TOPIC => "topics",
        GROUP => "groups",
        CLIENT_METRICS => "subscriptions of client metrics",
        _ => return None,
    };

    let name = &*setting.name;
    let value = setting.value.clone()?;
    if setting.resource_type == TOPIC && (name == REMOVED || level > KAFKA_3_9 && is_old(name)) {
        return Some((kind, InvalidSetting::Removed));
    }

    let number = value.trim().parse::<i64>().ok();
    let resource = Resource { kind: setting.resource_type, name: setting.resource_name.clone() };
    let alone = BTreeMap::from([(name.to_owned(), value)]);
    let (_, why) = outcome(&check_settings(&resource, &alone, &GroupLimits::default()));
    let refused = InvalidSetting::Refused(why?.to_string());

    let invalid_setting = match TOPIC_SETTINGS.iter().find(|(known, ..)| *known == name) {
        _ if resource.kind == GROUP && number.is_some() => InvalidSetting::Bounded,
        _ if resource.kind != TOPIC => refused,
        Some(&(_, Values::Whole(lowest, _), _)) if RAISED.contains(&name) && number.is_some_and(|n| n < lowest) => {
            InvalidSetting::Below(lowest)
        }
        _ => refused,
    };
    Some((kind, invalid_setting))
}

/// The names of the topics with tiered storage.
pub(crate) fn tiered_topics(tables: Tables<'_>) -> Vec<String> {
    let names = tables.topics().into_iter().map(|(name, _)| name);
    names.filter(|name| tiered::is_tiered(&tables.settings(TOPIC, name).into_iter().collect())).collect()
}
