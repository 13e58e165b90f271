//! Checks of topics with tiered storage (KIP-405), as in Kafka's `LogConfig`. Brokers do all the rest: nothing here knows the remote tier.

use std::collections::BTreeMap;

use super::schema::{TOPIC_SETTINGS, parts};
use super::synonyms::from_node;
use crate::prepare::cluster::BROKER;
use crate::tables::Tables;

const ENABLE: &str = "remote.storage.enable";

/// As a local retention: the same as the whole retention.
const AS_RETENTION: i64 = -2;
const UNLIMITED: i64 = -1;

type Settings = BTreeMap<String, String>;

fn is_true(settings: &Settings, name: &str) -> bool {
    settings.get(name).is_some_and(|value| value.trim().eq_ignore_ascii_case("true"))
}

/// Whether a topic with these settings has tiered storage.
pub(super) fn is_tiered(settings: &Settings) -> bool {
    is_true(settings, ENABLE)
}

/// Checks a change of a topic's settings. Each new value is valid by itself.
///
/// `is_enabled` is `kafka.tiered_storage`. A topic that is tiered already needs no key: its brokers would not start without tiered storage.
///
/// Invariant: records in the remote tier stay readable unless the client asks for their deletion.
pub(super) fn check(tables: Tables<'_>, before: &Settings, after: &Settings, is_enabled: bool) -> Result<(), String> {
    match (is_tiered(before), is_tiered(after)) {
        (true, false) if !is_true(after, "remote.log.delete.on.disable") => Err(format!(
            "It is invalid to disable remote storage without deleting remote data. To keep the data and copy no more, set \
             remote.log.copy.disable=true. To delete it, set {ENABLE}=false,remote.log.delete.on.disable=true."
        )),
        (_, false) => Ok(()),
        (false, true) if !is_enabled => Err(
            "Tiered storage is disabled. If all brokers have remote.log.storage.system.enable=true, set kafka.tiered_storage = true \
             on the members."
                .to_owned(),
        ),
        (was_tiered, true) => {
            let cluster = tables.settings(BROKER, "").into_iter().collect();
            // Kafka's controllers took defaults from their files, which are not known here. So a conflict that stays as it is blocks nothing.
            let known = if was_tiered { conflicts(before, &cluster) } else { Vec::new() };
            conflicts(after, &cluster).into_iter().find(|conflict| !known.contains(conflict)).map_or(Ok(()), Err)
        }
    }
}

/// A message for each broken rule, with the values that break it. `cluster` has the dynamic settings of all brokers.
fn conflicts(topic: &Settings, cluster: &Settings) -> Vec<String> {
    let mut found = Vec::new();
    let value = |name: &str| {
        let default =
            || TOPIC_SETTINGS.iter().find(|(known, ..)| *known == name).map(|(.., value)| (*value).to_owned());
        topic.get(name).cloned().or_else(|| from_node(name, cluster)).or_else(default).unwrap_or_default()
    };

    let policy = value("cleanup.policy");
    if parts(&policy).any(|policy| policy != "delete") {
        found.push(format!(
            "Tiered storage needs cleanup.policy=delete, not {policy}: compacted topics are not supported."
        ));
    }

    for unit in ["bytes", "ms"] {
        let number = |name: &str| value(&format!("{name}.{unit}")).trim().parse().unwrap_or(UNLIMITED);
        let whole = number("retention");
        let local = number("local.retention");
        let lag = number("remote.copy.lag");
        let local = if local == AS_RETENTION { whole } else { local };

        if whole >= 0 && (local == UNLIMITED || local > whole) {
            found.push(format!(
                "local.retention.{unit} ({local}) must not be -1 or exceed retention.{unit} ({whole}). Set both on the topic."
            ));
        }
        if local >= 0 && lag > local {
            found.push(format!("remote.copy.lag.{unit} ({lag}) must not exceed local.retention.{unit} ({local})."));
        }
        if is_true(topic, "remote.log.copy.disable") && local != whole {
            found.push(format!(
                "With remote.log.copy.disable=true, local.retention.{unit} ({local}) must be -2 or equal retention.{unit} ({whole})."
            ));
        }
    }
    found
}
