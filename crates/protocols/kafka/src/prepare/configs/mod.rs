//! Dynamic settings (KIP-339) of topics, brokers, groups and subscriptions of client metrics (KIP-714).

mod describe;
pub(super) mod imported;
mod limits;
mod period;
mod schema;
mod synonyms;
mod tiered;

use std::collections::{BTreeMap, BTreeSet};

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::alter_configs_response::AlterConfigsResourceResponse as ReplacedConfigs;
use kafka_protocol::messages::create_topics_response::CreatableTopicConfigs;
use kafka_protocol::messages::incremental_alter_configs_request::AlterableConfig;
use kafka_protocol::messages::incremental_alter_configs_response::AlterConfigsResourceResponse;
use kafka_protocol::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest, IncrementalAlterConfigsResponse,
};
use kafka_protocol::protocol::StrBytes;

pub(crate) use self::limits::GroupLimits;
use self::schema::{GROUP_SETTINGS, METRICS_SETTINGS, OLD_TOPIC_SETTINGS, SettingSpec, TOPIC_SETTINGS, list_default};
use self::synonyms::from_node;
use super::NAME_BYTES_IN_RECORDS;
use super::authorize::{self, Operation};
use super::cluster::{BROKER, MIN_IN_SYNC, TOPIC, UNCLEAN_ELECTIONS};
use super::decision::{Decision, RECORDS, distinct};
use super::topics::check_name;
use crate::error::{ApiError, Outcome, outcome};
use crate::records::{ClearElrRecord, ConfigRecord, Record};
use crate::releases::{CORDONS_LEVEL, KAFKA_3_9};

const BROKER_LOGGER: i8 = 8;
const CLIENT_METRICS: i8 = 16;
const GROUP: i8 = 32;

/// The paths of a broker's directories that take no new replicas.
const CORDONED_DIRECTORIES: &str = "cordoned.log.dirs";

/// Longest value of a setting.
pub(super) const VALUE_BYTES: usize = i16::MAX as usize;

/// Where a value in an answer comes from.
const SET_ON_TOPIC: i8 = 1;
const SET_ON_NODE: i8 = 2;
const SET_ON_CLUSTER: i8 = 3;
const CONFIGURED: i8 = 4;
const DEFAULT: i8 = 5;

/// What has settings: a topic, say. An empty name of a broker stands for all brokers.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Resource {
    pub(super) kind: i8,
    pub(super) name: String,
}

/// A new value. None: the setting goes.
pub(super) struct Setting {
    pub(super) name: String,
    pub(super) value: Option<String>,
}

impl Decision<'_, '_> {
    /// Changes the settings that the request names, and leaves the others.
    pub(super) fn alter_configs(
        &mut self,
        request: &IncrementalAlterConfigsRequest,
    ) -> Result<IncrementalAlterConfigsResponse, ApiError> {
        let resources = request.resources.iter().map(|resource| {
            (Resource { kind: resource.resource_type, name: resource.resource_name.to_string() }, &resource.configs)
        });
        let answers = self.alter_resources(
            &resources.collect::<Vec<_>>(),
            request.validate_only,
            |decision, resource, changes| {
                // Only the last value of a setting counts, and each of them can be long.
                let mut settings = BTreeMap::new();
                for change in changes {
                    settings.insert(&change.name, decision.new_value(resource, change)?);
                }
                decision.set_configs(resource, settings.into_values().collect(), false)
            },
        )?;

        let answers = answers.into_iter().map(|(resource, (code, message))| {
            AlterConfigsResourceResponse::default()
                .with_resource_type(resource.kind)
                .with_resource_name(StrBytes::from_string(resource.name))
                .with_error_code(code)
                .with_error_message(message)
        });
        Ok(IncrementalAlterConfigsResponse::default().with_responses(answers.collect()))
    }

    /// Sets these settings, and takes all others away.
    pub(super) fn replace_configs(&mut self, request: &AlterConfigsRequest) -> Result<AlterConfigsResponse, ApiError> {
        let resources = request.resources.iter().map(|resource| {
            (Resource { kind: resource.resource_type, name: resource.resource_name.to_string() }, &resource.configs)
        });
        let answers = self.alter_resources(
            &resources.collect::<Vec<_>>(),
            request.validate_only,
            |decision, resource, configs| {
                let value = |value: &Option<StrBytes>| value.as_ref().map(ToString::to_string);
                let given = configs.iter().map(|config| (config.name.to_string(), value(&config.value)));
                let mut settings: BTreeMap<String, Option<String>> = given.collect();
                for (name, _) in decision.cluster.tables.settings(resource.kind, &resource.name) {
                    settings.entry(name).or_default();
                }
                let settings = settings.into_iter().map(|(name, value)| Setting { name, value });
                decision.set_configs(resource, settings.collect(), false)
            },
        )?;

        let answers = answers.into_iter().map(|(resource, (code, message))| {
            ReplacedConfigs::default()
                .with_resource_type(resource.kind)
                .with_resource_name(StrBytes::from_string(resource.name))
                .with_error_code(code)
                .with_error_message(message)
        });
        Ok(AlterConfigsResponse::default().with_responses(answers.collect()))
    }

    /// Alters each resource by `alter`, and tells the outcomes.
    fn alter_resources<C>(
        &mut self,
        resources: &[(Resource, &C)],
        validate_only: bool,
        alter: impl Fn(&Self, &Resource, &C) -> Result<Vec<Record>, ApiError>,
    ) -> Result<Vec<(Resource, Outcome)>, ApiError> {
        self.clearing_eligible(|decision| {
            let mut answers = Vec::new();
            for ((resource, changes), is_repeated) in distinct(resources, |(resource, _)| resource) {
                let altered = if is_repeated {
                    Err(ApiError::new(ResponseError::InvalidRequest, "Duplicate resource."))
                } else {
                    decision.may_alter(resource).and_then(|()| alter(decision, resource, changes))
                };
                answers.push((resource.clone(), outcome(&altered)));
                // Beyond the limit the request is refused, so further records would only take memory.
                if !validate_only && decision.effects.records().len() <= RECORDS {
                    decision.effects.append_all(altered.into_iter().flatten());
                }
            }
            answers
        })
    }

    fn may_alter(&self, resource: &Resource) -> Result<(), ApiError> {
        let right = Operation::AlterConfigs;
        let (is_allowed, error) = match resource.kind {
            TOPIC => {
                let is_allowed = self.demand(right, authorize::TOPIC, &resource.name);
                (is_allowed, ResponseError::TopicAuthorizationFailed)
            }
            GROUP => {
                let is_allowed = self.demand(right, authorize::GROUP, &resource.name);
                (is_allowed, ResponseError::GroupAuthorizationFailed)
            }
            BROKER | CLIENT_METRICS => (self.demand_on_cluster(right), ResponseError::ClusterAuthorizationFailed),
            BROKER_LOGGER => {
                let message = "The controllers have no loggers that clients can change.";
                return Err(ApiError::new(ResponseError::InvalidRequest, message));
            }
            kind => {
                let message = format!("Unknown resource type {kind}.");
                return Err(ApiError::new(ResponseError::UnsupportedVersion, message));
            }
        };
        if is_allowed { Ok(()) } else { Err(error.into()) }
    }

    /// What an operation makes of the present value.
    fn new_value(&self, resource: &Resource, change: &AlterableConfig) -> Result<Setting, ApiError> {
        let name = change.name.to_string();
        let given = || change.value.as_ref().map(ToString::to_string);
        let value = match change.config_operation {
            0 => given(),
            1 => None,
            operation @ (2 | 3) => {
                let Some(default) = list_default(resource.kind, &name) else {
                    let operation = if operation == 2 { "APPEND" } else { "SUBTRACT" };
                    let message = format!("Can't {operation} to key {name} because its type is not LIST.");
                    return Err(ApiError::new(ResponseError::InvalidConfig, message));
                };

                let present = self.cluster.tables.setting(resource.kind, &resource.name, &name);
                let present = present.unwrap_or_else(|| default.to_owned());
                let mut items: Vec<&str> = present.split(',').filter(|item| !item.is_empty()).collect();

                let given = given().unwrap_or_default();
                // A comma at the end adds no item.
                let given = given.strip_suffix(',').unwrap_or(&given).split(',');
                if operation == 2 {
                    let mut known: BTreeSet<&str> = items.iter().copied().collect();
                    items.extend(given.filter(|item| known.insert(item)));
                } else {
                    // Each given item takes away one that is present.
                    let mut counts: BTreeMap<&str, usize> = BTreeMap::new();
                    given.for_each(|item| *counts.entry(item).or_default() += 1);
                    items.retain(|item| {
                        counts.get_mut(item).filter(|count| **count > 0).map(|count| *count -= 1).is_none()
                    });
                }
                Some(items.join(","))
            }
            operation => {
                let message = format!("Unknown operation type {operation}.");
                return Err(ApiError::new(ResponseError::InvalidRequest, message));
            }
        };
        Ok(Setting { name, value })
    }

    /// The records that set these settings, if all settings of the resource are valid then.
    pub(super) fn set_configs(
        &self,
        resource: &Resource,
        settings: Vec<Setting>,
        is_new: bool,
    ) -> Result<Vec<Record>, ApiError> {
        let tables = self.cluster.tables;
        let present = if is_new { Vec::new() } else { tables.settings(resource.kind, &resource.name) };
        let present: BTreeMap<String, String> = present.into_iter().collect();

        let mut all = present.clone();
        let mut records = Vec::new();
        let mut cleared = Vec::new();
        // The last value counts if a request names a setting twice.
        let settings: BTreeMap<String, Option<String>> =
            settings.into_iter().map(|setting| (setting.name, setting.value)).collect();
        for (name, value) in settings {
            if is_new && value.is_none() {
                let message = format!("Null value not supported for topic configs: {name}");
                return Err(ApiError::new(ResponseError::InvalidConfig, message));
            }
            // Brokers look at their own settings again when they are set again, to read a renewed key store for instance.
            if present.get(&name) == value.as_ref() && resource.kind != BROKER {
                continue;
            }

            self.check_min_in_sync(resource, &name, value.as_deref())?;
            if resource.kind == BROKER {
                check_broker_setting(&name, value.as_deref())?;
            }
            if resource.kind == BROKER && name == CORDONED_DIRECTORIES {
                self.check_cordons(present.get(&name).map(String::as_str), value.as_deref())?;
            }
            // A stored one stays valid, so it blocks no other change after an upgrade.
            if resource.kind == TOPIC && value.is_some() && self.cluster.level > KAFKA_3_9 && is_old(&name) {
                return Err(ApiError::new(ResponseError::InvalidConfig, format!("Unknown config name: {name}")));
            }

            match &value {
                Some(value) if value.len() > VALUE_BYTES => {
                    let message = format!("The value of {name} has {} bytes: the limit is {VALUE_BYTES}.", value.len());
                    return Err(ApiError::new(ResponseError::InvalidConfig, message));
                }
                Some(value) => all.insert(name.clone(), value.clone()),
                None => all.remove(&name),
            };

            if name == MIN_IN_SYNC && self.cluster.has_eligible_replicas {
                let topic_name = if resource.kind == TOPIC { resource.name.clone() } else { String::new() };
                cleared.push(ClearElrRecord { topic_name }.into());
            }

            if (records.len() + 1) * resource.name.len() > NAME_BYTES_IN_RECORDS {
                let message = format!(
                    "The records of the resource have more than {NAME_BYTES_IN_RECORDS} bytes: name fewer settings."
                );
                return Err(ApiError::new(ResponseError::PolicyViolation, message));
            }
            let resource_type = resource.kind;
            let resource_name = resource.name.clone();
            records.push(ConfigRecord { resource_type, resource_name, name, value }.into());
        }

        // The configuration was checked when it was read.
        let limits = GroupLimits::parse(self.cluster.rules.group_limits.as_deref()).unwrap_or_default();
        check_settings(resource, &all, &limits)?;
        if resource.kind == TOPIC {
            tiered::check(tables, &present, &all, self.cluster.rules.tiered_storage)
                .map_err(|message| ApiError::new(ResponseError::InvalidConfig, message))?;
        }
        if !is_new {
            self.check_exists(resource)?;
        }

        records.extend(cleared);
        Ok(records)
    }

    /// Which replicas stay eligible depends on this setting, so all brokers must have the same.
    fn check_min_in_sync(&self, resource: &Resource, name: &str, value: Option<&str>) -> Result<(), ApiError> {
        if name != MIN_IN_SYNC || resource.kind != BROKER || !self.cluster.has_eligible_replicas {
            return Ok(());
        }
        let message = match (&*resource.name, value) {
            ("", Some(_)) => return Ok(()),
            ("", None) => "Cluster-level min.insync.replicas cannot be removed while ELR is enabled.",
            _ => "Broker-level min.insync.replicas cannot be altered while ELR is enabled.",
        };
        Err(ApiError::new(ResponseError::InvalidConfig, message))
    }

    /// Only a broker knows its paths, and checks them before it forwards the request. So other clients can only take paths away.
    fn check_cordons(&self, present: Option<&str>, value: Option<&str>) -> Result<(), ApiError> {
        let invalid = |message: &str| Err(ApiError::new(ResponseError::InvalidConfig, message));

        // An import by an older release of Conclave has lowered the level and kept the setting. It can be deleted.
        let is_deleted = present.is_some() && value.is_none();
        if self.cluster.level < CORDONS_LEVEL && !is_deleted {
            return invalid("cordoned.log.dirs needs metadata.version 4.3-IV0.");
        }

        let cordoned: BTreeSet<&str> = schema::parts(present.unwrap_or_default()).collect();
        let adds_path = schema::parts(value.unwrap_or_default()).any(|path| !cordoned.contains(path));
        if adds_path && !self.request().options.is_forwarded {
            return invalid("Only a broker can add paths to cordoned.log.dirs: use --bootstrap-server.");
        }
        Ok(())
    }

    fn check_exists(&self, resource: &Resource) -> Result<(), ApiError> {
        let name = &resource.name;
        match resource.kind {
            TOPIC if self.cluster.tables.topic_id(name).is_none() => {
                let message = format!("The topic '{name}' does not exist.");
                Err(ApiError::new(ResponseError::UnknownTopicOrPartition, message))
            }
            BROKER if !name.is_empty() => {
                let id = name.parse().ok().filter(|id| *id >= 0).ok_or_else(|| {
                    ApiError::new(ResponseError::InvalidRequest, format!("{name} is no ID of a broker."))
                })?;
                let quorum = self.cluster.tables.quorum();
                let is_controller = quorum.is_some_and(|quorum| quorum.voters.iter().any(|voter| voter.id == id));
                if is_controller || self.cluster.brokers().contains_key(&id) {
                    return Ok(());
                }
                Err(ApiError::new(ResponseError::BrokerIdNotRegistered, format!("No node with id {id} found.")))
            }
            _ => Ok(()),
        }
    }

    /// All settings that a new topic has by these records, as its creator is told.
    pub(super) fn describe_new_topic(&self, records: &[Record]) -> Vec<CreatableTopicConfigs> {
        let set = |name: &str| {
            records.iter().find_map(|record| match record {
                Record::Config(config) if config.name == name => config.value.clone(),
                _ => None,
            })
        };
        let tables = self.cluster.tables;
        let nodes = [(self.cluster.leader(), SET_ON_NODE), (String::new(), SET_ON_CLUSTER)];
        let nodes = nodes.map(|(node, source)| (BTreeMap::from_iter(tables.settings(BROKER, &node)), source));
        let described = TOPIC_SETTINGS.iter().map(|(name, _, default)| {
            let on_node = || nodes.iter().find_map(|(settings, source)| Some((from_node(name, settings)?, *source)));
            let value = set(name).map(|value| (value, SET_ON_TOPIC)).or_else(on_node);
            let configured = || self.configured(name).filter(|value| value != default).map(|value| (value, CONFIGURED));
            let (value, source) = value.or_else(configured).unwrap_or_else(|| (default.to_string(), DEFAULT));
            CreatableTopicConfigs::default()
                .with_name(StrBytes::from_static_str(name))
                .with_value(Some(StrBytes::from_string(value)))
                .with_config_source(source)
        });
        described.collect()
    }

    /// The default of a topic setting, if the members have a key for it.
    fn configured(&self, name: &str) -> Option<String> {
        match name {
            MIN_IN_SYNC => Some(self.cluster.rules.min_in_sync.to_string()),
            UNCLEAN_ELECTIONS => Some(self.cluster.rules.unclean_elections.to_string()),
            _ => None,
        }
    }
}

/// The settings that resources of this kind can have. Brokers check their own.
fn known(kind: i8) -> &'static [SettingSpec] {
    match kind {
        TOPIC => TOPIC_SETTINGS,
        GROUP => GROUP_SETTINGS,
        CLIENT_METRICS => METRICS_SETTINGS,
        _ => &[],
    }
}

/// All settings that a controller checks: the kind of resource, the name and the default.
#[cfg(any(test, feature = "oracle"))]
pub(crate) fn known_settings() -> impl Iterator<Item = (&'static str, &'static str, &'static str)> {
    let kinds = [("topic", TOPIC), ("group", GROUP), ("metrics", CLIENT_METRICS)].into_iter();
    kinds.flat_map(|(word, kind)| known(kind).iter().map(move |(name, _, default)| (word, *name, *default)))
}

/// Whether brokers apply this setting of topics only up to Kafka 3.9.
fn is_old(name: &str) -> bool {
    OLD_TOPIC_SETTINGS.iter().any(|(old, ..)| *old == name)
}

/// Brokers check their own settings, but never see those of `--bootstrap-controller`. The defaults of topics are known here.
fn check_broker_setting(name: &str, value: Option<&str>) -> Result<(), ApiError> {
    let invalid = |message: String| ApiError::new(ResponseError::InvalidConfig, message);
    let known = TOPIC_SETTINGS.iter().find(|(known, ..)| describe::inherited(known).as_deref() == Some(name));
    let (Some((_, values, _)), Some(value)) = (known, value) else { return Ok(()) };
    schema::check(*values, value)
        .map_err(|cause| invalid(format!("Invalid value {value} for configuration {name}: {cause}")))
}

fn check_settings(
    resource: &Resource,
    settings: &BTreeMap<String, String>,
    limits: &GroupLimits,
) -> Result<(), ApiError> {
    let invalid = |message: String| ApiError::new(ResponseError::InvalidConfig, message);
    match resource.kind {
        TOPIC | GROUP | CLIENT_METRICS if resource.name.is_empty() => {
            return Err(ApiError::new(ResponseError::InvalidRequest, "The name of the resource can't be empty."));
        }
        TOPIC => check_name(&resource.name)?,
        BROKER => return Ok(()),
        _ => {}
    }

    let old = if resource.kind == TOPIC { OLD_TOPIC_SETTINGS } else { &[] };
    for (name, value) in settings {
        let (_, values, _) =
            known(resource.kind).iter().chain(old).find(|(known, ..)| known == name).ok_or_else(|| {
                let error = if resource.kind == CLIENT_METRICS {
                    ResponseError::InvalidRequest
                } else {
                    ResponseError::InvalidConfig
                };
                ApiError::new(error, format!("Unknown config name: {name}"))
            })?;
        schema::check(limits.apply(name, *values), value).map_err(|cause| {
            // Kafka checks this limit by itself, and not as one of the setting.
            let is_limit = name == "interval.ms" && value.trim().parse::<i32>().is_ok();
            let error = if is_limit { ResponseError::InvalidRequest } else { ResponseError::InvalidConfig };
            ApiError::new(error, format!("Invalid value {value} for configuration {name}: {cause}"))
        })?;
    }

    let number =
        |name: &str, default: i64| settings.get(name).map_or(default, |value| value.trim().parse().unwrap_or(default));
    let shortest = number("min.compaction.lag.ms", 0);
    let longest = number("max.compaction.lag.ms", i64::MAX);
    if shortest > longest {
        let message = format!("min.compaction.lag.ms ({shortest}) must not exceed max.compaction.lag.ms ({longest})");
        return Err(invalid(message));
    }

    if resource.kind == GROUP {
        for kind in ["consumer", "share", "streams"] {
            let heartbeat = format!("{kind}.heartbeat.interval.ms");
            let session = format!("{kind}.session.timeout.ms");
            if number(&session, 45_000) <= number(&heartbeat, 5_000) {
                return Err(invalid(format!("{session} must be greater than {heartbeat}")));
            }
        }
    }
    Ok(())
}
