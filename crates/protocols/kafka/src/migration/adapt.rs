//! Metadata that the ensemble cannot serve as it is: it is changed, named or refused, and never passed over.

use std::collections::{BTreeMap, BTreeSet};

use state::State;

use super::listed;
use super::replica::change;
use crate::prepare::{InvalidSetting, address_range, invalid_setting, tiered_topics};
use crate::records::{ConfigRecord, FeatureLevelRecord};
use crate::releases::{ADDRESS_RANGES_LEVEL, KAFKA_3_9, SUPPORTED_FEATURES};
use crate::tables::{METADATA_VERSION, Tables};

/// Changes what has to change. Returns lines for the report.
///
/// # Errors
/// The metadata has a guard or a feature that the ensemble lacks, or a running broker that is too old.
pub(super) fn adapt(state: &mut State, may_lower_features: bool) -> Result<Vec<String>, String> {
    let mut lines = old_brokers(Tables(state))?;
    refuse_guards(Tables(state))?;
    lines.extend(lower_features(state, may_lower_features)?);
    lines.extend(fit_settings(state)?);
    lines.extend(tiered_storage(Tables(state)));
    Ok(lines)
}

/// Refuses brokers that are too old. Fenced ones get a warning: they may be gone for good, or start again with a newer release.
fn old_brokers(tables: Tables<'_>) -> Result<Vec<String>, String> {
    const UNREGISTER: &str = "Remove a broker that no longer exists with `kafka-cluster unregister --id ID`";
    let (of_zookeeper, mut old): (Vec<_>, Vec<_>) =
        tables.brokers().into_iter().partition(|broker| broker.is_migrating_zk_broker);
    // Then the metadata may still be in ZooKeeper alone.
    let has_only_zookeeper = old.is_empty();
    old.retain(|broker| broker.features.iter().any(|range| range.name == METADATA_VERSION && range.max < KAFKA_3_9));

    let mut lines = Vec::new();
    for (brokers, what, remedy) in [
        (of_zookeeper, "in ZooKeeper mode", "finish the migration to KRaft"),
        (old, "before Kafka 3.9", "upgrade these brokers to 3.9 or later"),
    ] {
        if brokers.is_empty() {
            continue;
        }
        let ids = listed(brokers.iter().map(|broker| broker.broker_id));
        if has_only_zookeeper || brokers.iter().any(|broker| !broker.fenced) {
            return Err(format!(
                "brokers {what} are not supported: {ids}. With Kafka's controllers running, {remedy}, and import again. {UNREGISTER}"
            ));
        }

        lines.push(format!(
            "WARNING: brokers {what} are not supported, and these are registered but fenced: {ids}. \
             Start them only with Kafka 3.9 or later in KRaft mode. {UNREGISTER}"
        ));
    }
    Ok(lines)
}

fn tiered_storage(tables: Tables<'_>) -> Option<String> {
    let topics = tiered_topics(tables);
    (!topics.is_empty()).then(|| {
        format!(
            "Set kafka.tiered_storage = true, or no further topic can turn on tiered storage. These topics keep it: {}",
            listed(topics)
        )
    })
}

fn refuse_guards(tables: Tables<'_>) -> Result<(), String> {
    let ranges = tables.access_entries().into_iter().filter(|entry| entry.host.contains('/'));
    // Below that level, Kafka compares such a host as plain text, so the entry has had no effect.
    let knows_ranges = tables.metadata_version() >= ADDRESS_RANGES_LEVEL;
    let ranges = ranges.filter(|entry| !knows_ranges || address_range(&entry.host).is_none());
    let ranges: BTreeSet<String> =
        ranges.map(|entry| format!("{} from {} on {:?}", entry.principal, entry.host, entry.resource_name)).collect();
    if !ranges.is_empty() {
        return Err(format!(
            "address ranges in ACLs need the release version 4.4, and a form like 10.0.0.0/8 or fd00::/8. \
             Replace or delete these ACLs before the move: {}",
            listed(ranges)
        ));
    }
    let owners: BTreeSet<String> = tables.delegation_tokens().into_iter().map(|token| token.owner).collect();
    if !owners.is_empty() {
        return Err(format!(
            "delegation tokens are not supported, so nobody could renew or revoke those of {}: expire them with \
             kafka-delegation-tokens before the move",
            listed(owners)
        ));
    }
    Ok(())
}

/// Brokers speak to controllers as the levels say, so each must be one that the ensemble knows.
fn lower_features(state: &mut State, is_allowed: bool) -> Result<Vec<String>, String> {
    let mut lines = Vec::new();
    for (name, level) in Tables(state).features() {
        let Some(&(_, lowest, highest)) = SUPPORTED_FEATURES.iter().find(|(known, ..)| *known == name) else {
            return Err(format!("the feature {name} is not supported: disable it with kafka-features before the move"));
        };
        if level < lowest {
            return Err(format!(
                "the level of {name} is {level}, and at least {lowest} is needed: upgrade it with kafka-features before the move"
            ));
        }
        if level > highest && !is_allowed {
            return Err(format!(
                "the level of {name} is {level}, and members know {highest} at most. Use a newer Conclave, or add --lower-features: \
                 the brokers then turn off all that needs a higher level"
            ));
        }
        if level > highest {
            lines.push(format!("The level of {name} is {highest} from now on, and was {level}"));
            change(state, FeatureLevelRecord { name, level: highest }.into())?;
        }
    }
    Ok(lines)
}

/// Each change of a resource's settings checks all of them. So one that the ensemble would refuse blocks the others.
fn fit_settings(state: &mut State) -> Result<Vec<String>, String> {
    let mut found: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let level = Tables(state).metadata_version();
    for setting in Tables(state).all_settings() {
        let Some((kind, invalid_setting)) = invalid_setting(&setting, level) else { continue };
        let name = &setting.name;
        let what = match invalid_setting {
            InvalidSetting::Removed => {
                change(state, ConfigRecord { value: None, ..setting.clone() }.into())?;
                format!("Dropped {name}, which Kafka 4 does not have, from these {kind}")
            }
            InvalidSetting::Below(lowest) => {
                change(state, ConfigRecord { value: Some(lowest.to_string()), ..setting.clone() }.into())?;
                format!("Raised {name} to the minimum, {lowest}, for these {kind}")
            }
            InvalidSetting::Bounded => format!(
                "Set kafka.group_limits as the controllers had them: {name} is beyond the default bounds for these {kind}"
            ),
            InvalidSetting::Refused(why) => format!(
                "WARNING: {}. Until {name} is deleted or changed, no other setting can be changed for these {kind}",
                why.trim_end_matches('.')
            ),
        };
        found.entry(what).or_default().push(setting.resource_name);
    }
    Ok(found.into_iter().map(|(what, resources)| format!("{what}: {}", listed(resources))).collect())
}
