//! Metadata that the ensemble cannot serve as it is: it is changed, named or refused, and never passed over. Knows no file.

use std::collections::{BTreeMap, BTreeSet};

use state::State;

use super::listed;
use super::replica::change;
use crate::prepare::{InvalidSetting, SUPPORTED_FEATURES, invalid_setting};
use crate::records::{ConfigRecord, FeatureLevelRecord};
use crate::tables::{METADATA_VERSION, Tables};

/// The level of `metadata.version` that brokers know from Kafka 4.0 on.
const KAFKA_4: i16 = 25;

/// Changes what has to change. Returns lines for the report.
///
/// # Errors
/// The metadata has a guard or a feature that the ensemble lacks.
pub(super) fn adapt(state: &mut State) -> Result<Vec<String>, String> {
    refuse_guards(Tables(state))?;
    let mut lines = lower_features(state)?;
    lines.extend(fit_settings(state)?);
    let mut old = Tables(state).brokers();
    old.retain(|broker| broker.features.iter().any(|range| range.name == METADATA_VERSION && range.max < KAFKA_4));
    if !old.is_empty() {
        let old = listed(old.iter().map(|broker| broker.broker_id));
        lines
            .push(format!("WARNING: brokers before Kafka 4.0 are not supported. Upgrade these before the move: {old}"));
    }
    Ok(lines)
}

fn refuse_guards(tables: Tables<'_>) -> Result<(), String> {
    if let Some(range) = tables.access_entries().into_iter().find(|entry| entry.host.contains('/')) {
        return Err(format!(
            "the ACL of {} for {:?} is for the address range {}, which is not supported: replace it before the move",
            range.principal, range.resource_name, range.host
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
fn lower_features(state: &mut State) -> Result<Vec<String>, String> {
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
    for setting in Tables(state).all_settings() {
        let Some((kind, invalid_setting)) = invalid_setting(&setting) else { continue };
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
