//! Settings that Kafka's own controllers stored, and that a request could not set here. Changes nothing.

use std::collections::BTreeMap;

use super::schema::{TOPIC_SETTINGS, Values};
use super::{CLIENT_METRICS, GROUP, GroupLimits, Resource, check_settings};
use crate::error::outcome;
use crate::prepare::cluster::TOPIC;
use crate::records::ConfigRecord;

/// Settings of topics that Kafka 4.0 removed. Its brokers ignore them.
const REMOVED: [&str; 3] =
    ["message.downconversion.enable", "message.format.version", "message.timestamp.difference.max.ms"];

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

/// What is wrong with a setting, if anything, and its kind of resource in the plural.
pub(crate) fn invalid_setting(setting: &ConfigRecord) -> Option<(&'static str, InvalidSetting)> {
    let kind = match setting.resource_type {
        TOPIC => "topics",
        GROUP => "groups",
        CLIENT_METRICS => "subscriptions of client metrics",
        _ => return None,
    };
    let (name, value) = (&*setting.name, setting.value.clone()?);
    let number = value.trim().parse::<i64>().ok();
    let resource = Resource { kind: setting.resource_type, name: setting.resource_name.clone() };
    let alone = BTreeMap::from([(name.to_owned(), value)]);
    let (_, why) = outcome(&check_settings(&resource, &alone, &GroupLimits::default()));
    let refused = InvalidSetting::Refused(why?.to_string());
    let invalid_setting = match TOPIC_SETTINGS.iter().find(|(known, ..)| *known == name) {
        _ if resource.kind == GROUP && number.is_some() => InvalidSetting::Bounded,
        _ if resource.kind != TOPIC => refused,
        None if REMOVED.contains(&name) => InvalidSetting::Removed,
        Some(&(_, Values::Whole(lowest, _), _)) if RAISED.contains(&name) && number.is_some_and(|n| n < lowest) => {
            InvalidSetting::Below(lowest)
        }
        _ => refused,
    };
    Some((kind, invalid_setting))
}
