//! Finalized features (KIP-584, KIP-778): the levels that all brokers can work with.

use std::collections::BTreeMap;

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::update_features_request::FeatureUpdateKey;
use kafka_protocol::messages::update_features_response::UpdatableFeatureResult;
use kafka_protocol::messages::{UpdateFeaturesRequest, UpdateFeaturesResponse};

use super::cluster::{BROKER, MIN_IN_SYNC};
use super::decision::Decision;
use crate::error::{ApiError, outcome};
use crate::records::{ConfigRecord, FeatureLevelRecord, Record};
use crate::releases::{ELIGIBLE_REPLICAS_LEVEL, NEW_RECORDS, SUPPORTED_FEATURES};
use crate::tables::{ELIGIBLE_REPLICAS, METADATA_VERSION};

/// The protocol between controllers, which is no part of the metadata. Its level says that the log has a list of voters.
pub(super) const KRAFT_VERSION: &str = "kraft.version";
pub(super) const KRAFT_LEVEL: i16 = 1;

/// The kinds of changes: up, and down without or with a loss of metadata.
const UPGRADE: i8 = 1;
const SAFE_DOWNGRADE: i8 = 2;
const UNSAFE_DOWNGRADE: i8 = 3;

/// Answers since this version tell only the outcome of the whole.
const WITHOUT_RESULTS: i16 = 2;

impl Decision<'_, '_> {
    /// All features change, or none.
    pub(super) fn update_features(
        &mut self,
        request: &UpdateFeaturesRequest,
    ) -> Result<UpdateFeaturesResponse, ApiError> {
        let mut levels: BTreeMap<String, i16> = self.cluster.tables.features().into_iter().collect();
        let updates = request.feature_updates.iter();
        levels.extend(updates.map(|update| (update.feature.to_string(), update.max_version_level)));

        let mut records = Vec::new();
        if levels.get(ELIGIBLE_REPLICAS).is_some_and(|level| *level > 0)
            && request.feature_updates.iter().any(|update| *update.feature == *ELIGIBLE_REPLICAS)
        {
            records = self.agree_on_min_in_sync();
        }
        for update in &request.feature_updates {
            records.extend(self.update_feature(update, &levels)?);
        }
        if !request.validate_only {
            self.effects.append_all(records);
        }

        if self.request().version >= WITHOUT_RESULTS {
            return Ok(UpdateFeaturesResponse::default());
        }
        let results = request.feature_updates.iter().map(|update| {
            let (code, message) = outcome(&Ok(()));
            let result = UpdatableFeatureResult::default().with_feature(update.feature.clone());
            result.with_error_code(code).with_error_message(message)
        });
        Ok(UpdateFeaturesResponse::default().with_results(results.collect()))
    }

    /// `levels` are those of all features after the request.
    fn update_feature(
        &self,
        update: &FeatureUpdateKey,
        levels: &BTreeMap<String, i16>,
    ) -> Result<Option<Record>, ApiError> {
        let name = &*update.feature;
        let level = update.max_version_level;
        let refused = |cause: String| {
            let message = format!("Invalid update version {level} for feature {name}. {cause}");
            ApiError::new(ResponseError::InvalidUpdateVersion, message)
        };
        let is_upgrade = match (self.request().version, update.upgrade_type) {
            (0, _) => !update.allow_downgrade,
            (_, UPGRADE) => true,
            (_, SAFE_DOWNGRADE | UNSAFE_DOWNGRADE) => false,
            _ => return Err(refused("The controller does not support the given upgrade type.".to_owned())),
        };

        if name == KRAFT_VERSION {
            // Tools name it along with the others when they upgrade to a release.
            let cause = format!("The members of the cluster need level {KRAFT_LEVEL}.");
            return if level == KRAFT_LEVEL { Ok(None) } else { Err(refused(cause)) };
        }

        self.check_support(name, level).map_err(refused)?;
        let present = self.cluster.tables.feature(name);
        if level < present && is_upgrade {
            return Err(refused("Can't downgrade without setting the upgrade type to a downgrade.".to_owned()));
        }
        if level > present && !is_upgrade {
            return Err(refused("Can't downgrade to a newer version.".to_owned()));
        }
        if name == METADATA_VERSION && NEW_RECORDS.iter().any(|new| level < *new && *new <= present) {
            return Err(refused("A downgrade of the metadata might delete information.".to_owned()));
        }

        let metadata = levels.get(METADATA_VERSION).copied().unwrap_or(0);
        if name == ELIGIBLE_REPLICAS && level > 0 && metadata < ELIGIBLE_REPLICAS_LEVEL {
            return Err(refused(format!("It depends on {METADATA_VERSION} level {ELIGIBLE_REPLICAS_LEVEL}.")));
        }

        Ok(Some(FeatureLevelRecord { name: name.to_owned(), level }.into()))
    }

    /// Whether the members and all brokers know this level of a feature.
    fn check_support(&self, name: &str, level: i16) -> Result<(), String> {
        let supported = SUPPORTED_FEATURES.iter().find(|(known, ..)| *known == name);
        let (_, lowest, highest) = supported.ok_or("The controllers do not support it.")?;
        if !(*lowest..=*highest).contains(&level) {
            return Err(format!("The controllers support versions {lowest} to {highest}."));
        }
        for broker in self.cluster.brokers().values() {
            let range = broker.features.iter().find(|feature| feature.name == name);
            let (lowest, highest) = range.map_or((0, 0), |range| (range.min, range.max));
            if !(lowest..=highest).contains(&level) {
                let id = broker.broker_id;
                return Err(format!("Broker {id} only supports versions {lowest} to {highest}."));
            }
        }
        Ok(())
    }

    /// Eligible replicas need the same `min.insync.replicas` on all brokers: the cluster has one, and no broker has its own.
    fn agree_on_min_in_sync(&self) -> Vec<Record> {
        let tables = self.cluster.tables;
        let setting = |broker: &str, value: Option<&str>| {
            let record = ConfigRecord {
                resource_type: BROKER,
                resource_name: broker.to_owned(),
                name: MIN_IN_SYNC.to_owned(),
                value: value.map(str::to_owned),
            };
            record.into()
        };
        let mut records = Vec::new();
        if tables.setting(BROKER, "", MIN_IN_SYNC).is_none() {
            records.push(setting("", Some(&self.cluster.rules.min_in_sync.to_string())));
        }
        let settings = tables.settings_under(&BROKER.to_be_bytes()).into_iter();
        let own = settings.filter(|setting| setting.name == MIN_IN_SYNC);
        records.extend(own.filter(|own| !own.resource_name.is_empty()).map(|own| setting(&own.resource_name, None)));
        records
    }
}
