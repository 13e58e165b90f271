//! Log lines with the cause of a refused registration. The protocol has a number for it, and the broker's log little more.

use bytes::Bytes;
use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::{BrokerRegistrationRequest, BrokerRegistrationResponse};
use kafka_protocol::protocol::Decodable as _;
use node::Handle;
use tracing::{info, warn};

use super::shared::Shared;
use crate::prepare::has_room_for;
use crate::releases::KAFKA_3_9;
use crate::settings::Rules;
use crate::tables::{METADATA_VERSION, Tables};

const LIMIT_KEY: &str = "kafka.registration_bytes";

/// Notes a registration, and logs its outcome.
pub(super) fn explain_refusal(
    shared: &Shared,
    member: &Handle,
    host: &str,
    request: &BrokerRegistrationRequest,
    answer: &Bytes,
    version: i16,
) {
    let Ok(response) = BrokerRegistrationResponse::decode(&mut answer.clone(), version) else { return };
    let broker = request.broker_id.0;
    shared.contacts().registered(Tables(&shared.member.view()), broker);
    match ResponseError::try_from_code(response.error_code) {
        None => info!(broker, host, epoch = response.broker_epoch, "broker registered"),
        Some(error) => {
            let view = shared.member.view();
            let rules = &shared.settings.rules;
            if is_over_limit(Tables(&view), rules, request, error) {
                member.note_limit(LIMIT_KEY);
            }
            let cause = cause(Tables(&view), rules, request, error);
            warn!(broker, host, code = response.error_code, "broker refused: {cause}");
        }
    }
}

fn is_over_limit(tables: Tables<'_>, rules: &Rules, request: &BrokerRegistrationRequest, error: ResponseError) -> bool {
    error == ResponseError::InvalidRegistration && !has_room_for(tables.brokers().iter(), request, rules)
}

fn cause(tables: Tables<'_>, rules: &Rules, request: &BrokerRegistrationRequest, error: ResponseError) -> String {
    match error {
        ResponseError::InconsistentClusterId => {
            let own = tables.quorum().map_or_else(String::new, |quorum| quorum.cluster_id);
            format!(
                "its cluster ID is {}, not {own}. Format its folders with `kafka-storage format -t {own}`",
                request.cluster_id
            )
        }
        ResponseError::UnsupportedVersion => {
            let unsupported = tables.features().into_iter().find(|(name, level)| {
                let range = request.features.iter().find(|feature| *feature.name == **name);
                !range
                    .is_some_and(|range| range.min_supported_version <= *level && *level <= range.max_supported_version)
            });
            let feature = unsupported.map_or_else(String::new, |(name, level)| format!(" {name} {level}"));

            let is_new = tables.brokers().is_empty() && tables.topics().is_empty();
            let mut ranges = request.features.iter();
            let is_3_9 =
                ranges.any(|range| *range.name == *METADATA_VERSION && range.max_supported_version == KAFKA_3_9);
            let or = if is_new && is_3_9 { ", or set kafka.first_release = \"3.9\" for brokers of 3.9" } else { "" };
            format!("it does not support the finalized feature{feature}. Upgrade the broker{or}")
        }
        ResponseError::DuplicateBrokerRegistration => {
            "a broker with this ID is alive. After a crash, the session ends by kafka.session_timeout".to_owned()
        }
        _ if is_over_limit(tables, rules, request, error) => {
            let limit = rules.registration_bytes.unwrap_or_default();
            format!("{LIMIT_KEY} = {limit} exceeded. Unregister former brokers, or raise it")
        }
        error => error.to_string(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{Leader, registration};

    #[test]
    fn only_brokers_of_3_9_are_told_of_the_first_release() {
        let rules = Rules { first_release: "4.2", ..Rules::default() };
        let leader = Leader::new(rules.clone(), "cluster");
        for (highest, helps) in [(20, false), (21, true), (25, false)] {
            let mut request = registration(1, "cluster", 1, -1);
            let range = request.features.iter_mut().find(|range| *range.name == *METADATA_VERSION);
            range.unwrap().max_supported_version = highest;
            let cause = cause(leader.tables(), &rules, &request, ResponseError::UnsupportedVersion);
            assert_eq!(cause.contains("kafka.first_release"), helps, "{highest}: {cause}");
        }
    }
}
