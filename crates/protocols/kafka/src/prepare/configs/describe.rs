//! Settings as `kafka-configs --describe` shows them: the values in force, and where each of them comes from.

use std::collections::BTreeSet;

use kafka_protocol::error::ResponseError;
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::{
    DescribeConfigsResourceResult, DescribeConfigsResult, DescribeConfigsSynonym,
};
use kafka_protocol::messages::{DescribeConfigsRequest, DescribeConfigsResponse};
use kafka_protocol::protocol::StrBytes;

use super::super::Controller;
use super::super::authorize::{self, Operation};
use super::super::cluster::{BROKER, MIN_IN_SYNC, TOPIC, UNCLEAN_ELECTIONS};
use super::super::decision::Decision;
use super::schema::{GROUP_SETTINGS, SettingSpec, TOPIC_SETTINGS, Values};
use super::{CLIENT_METRICS, CONFIGURED, DEFAULT, GROUP, SET_ON_TOPIC, check_name};
use crate::error::{ApiError, ErrorResponse, outcome};

/// Where a value comes from, by the numbers in answers. `DEFAULT` and `SET_ON_TOPIC` are others of them.
const SET_ON_BROKER: i8 = 2;
const SET_ON_ALL_BROKERS: i8 = 3;
const SET_ON_METRICS: i8 = 7;
const SET_ON_GROUP: i8 = 8;

/// The most resources of one request. Each topic has dozens of settings.
const RESOURCES: usize = 1000;

/// The most bytes of settings in an answer. A setting may have a long value, and a request may name its resource again and again.
const ANSWER_BYTES: usize = 64 << 20;

/// How the names of broker settings begin that hold no secrets. Brokers can have settings of plugins, so all others may.
const OPEN_SETTINGS: [&str; 17] = [
    "advertised.listeners",
    "background.threads",
    "compression.",
    "follower.replication.",
    "leader.replication.",
    "listener.security.",
    "listeners",
    "log.",
    "max.connection",
    "message.max.bytes",
    "metric.reporters",
    "min.insync.replicas",
    "num.",
    "producer.id.",
    "replica.alter.log.dirs.",
    "transaction.",
    "unclean.leader.election.enable",
];

impl Decision<'_, '_> {
    /// The answer of one controller. Each of them knows its own settings beside those of the cluster.
    pub(in crate::prepare) fn describe_configs(
        &mut self,
        request: &DescribeConfigsRequest,
        controller: &Controller,
    ) -> Result<DescribeConfigsResponse, ApiError> {
        if request.resources.len() > RESOURCES {
            let message = format!("The request names {} resources: the limit is {RESOURCES}.", request.resources.len());
            return Err(ApiError::new(ResponseError::PolicyViolation, message));
        }

        let mut room = ANSWER_BYTES;
        let results = request.resources.iter().map(|resource| {
            let described = self.describe(resource, controller);
            let (code, message) = outcome(&described);

            let wanted: BTreeSet<&StrBytes> = resource.configuration_keys.iter().flatten().collect();
            let is_wanted =
                |setting: &DescribeConfigsResourceResult| wanted.is_empty() || wanted.contains(&setting.name);
            let mut settings = described.unwrap_or_default();
            settings.retain(is_wanted);
            if !request.include_synonyms {
                settings.iter_mut().for_each(|setting| setting.synonyms.clear());
            }

            room = room.checked_sub(settings.iter().map(weight).sum()).ok_or_else(|| {
                let message = format!("The answer has more than {ANSWER_BYTES} bytes: name fewer resources.");
                ApiError::new(ResponseError::PolicyViolation, message)
            })?;
            Ok(result(resource).with_error_code(code).with_error_message(message).with_configs(settings))
        });
        Ok(DescribeConfigsResponse::default().with_results(results.collect::<Result<_, ApiError>>()?))
    }

    fn describe(
        &self,
        resource: &DescribeConfigsResource,
        controller: &Controller,
    ) -> Result<Vec<DescribeConfigsResourceResult>, ApiError> {
        let kind = resource.resource_type;
        let name = &*resource.resource_name;
        self.may_describe(kind, name)?;

        let invalid = |message: String| Err(ApiError::new(ResponseError::InvalidRequest, message));
        match kind {
            TOPIC => {
                check_name(name)?;
                let is_known = self.cluster.tables.topic_id(name).is_some();
                is_known
                    .then(|| self.describe_all((TOPIC, SET_ON_TOPIC), name, TOPIC_SETTINGS, controller))
                    .ok_or(ResponseError::UnknownTopicOrPartition.into())
            }
            GROUP | CLIENT_METRICS if name.is_empty() => {
                invalid("The name of the resource must not be empty.".to_owned())
            }
            GROUP => Ok(self.describe_all((GROUP, SET_ON_GROUP), name, GROUP_SETTINGS, controller)),
            CLIENT_METRICS => {
                let described = self.describe_set(CLIENT_METRICS, name, SET_ON_METRICS);
                Ok(described.map(|setting| setting.with_synonyms(Vec::new())).collect())
            }
            BROKER if name.is_empty() => Ok(self.describe_set(BROKER, "", SET_ON_ALL_BROKERS).map(hidden).collect()),
            BROKER if name.parse::<i32>() == Ok(controller.id) => Ok(self.describe_controller(controller)),
            BROKER => {
                let id = controller.id;
                invalid(format!("Unexpected broker id, expected {id} or empty string, but received {name}"))
            }
            kind => invalid(format!("Unsupported resource type: {kind}")),
        }
    }

    /// All settings that a topic or a group can have. Those that it does not have come from the brokers' settings.
    fn describe_all(
        &self,
        (kind, source): (i8, i8),
        name: &str,
        known: &[SettingSpec],
        controller: &Controller,
    ) -> Vec<DescribeConfigsResourceResult> {
        let settings = known.iter().map(|&(setting, values, default)| {
            let own = self.cluster.tables.setting(kind, name, setting);
            let mut synonyms: Vec<_> = own.map(|value| synonym(setting, value, source)).into_iter().collect();

            let inherited = inherited(setting);
            let set = inherited.as_deref().map_or_else(Vec::new, |name| self.broker_setting(name, controller));
            let last = match inherited.as_deref() {
                // These have defaults under other names, which show only behind their own values.
                Some("log.retention.ms" | "log.roll.ms" | "log.roll.jitter.ms" | "log.flush.interval.ms")
                    if set.is_empty() =>
                {
                    None
                }
                Some("log.retention.ms") => Some(("log.retention.hours", "168")),
                Some("log.roll.ms") => Some(("log.roll.hours", "168")),
                Some("log.roll.jitter.ms") => Some(("log.roll.jitter.hours", "0")),
                Some("log.flush.interval.ms") => Some(("log.flush.scheduler.interval.ms", default)),
                Some(name) if set.iter().all(|value| value.source != DEFAULT) => Some((name, default)),
                _ => None,
            };

            synonyms.extend(set);
            synonyms.extend(last.map(|(name, value)| synonym(name, value.to_owned(), DEFAULT)));
            described(setting, synonyms, default).with_config_type(number_of(values))
        });
        settings.collect()
    }

    /// The settings that were made for a resource.
    fn describe_set(&self, kind: i8, name: &str, source: i8) -> impl Iterator<Item = DescribeConfigsResourceResult> {
        let settings = self.cluster.tables.settings(kind, name).into_iter();
        settings.map(move |(setting, value)| described(&setting, vec![synonym(&setting, value, source)], ""))
    }

    fn describe_controller(&self, controller: &Controller) -> Vec<DescribeConfigsResourceResult> {
        let tables = self.cluster.tables;
        let set = [&*controller.id.to_string(), ""].map(|name| tables.settings(BROKER, name));
        let set: BTreeSet<String> = set.into_iter().flatten().map(|(setting, _)| setting).collect();
        let configured = controller.settings.iter().map(|setting| setting.name.to_owned());
        let all: BTreeSet<String> = configured.chain(set.iter().cloned()).collect();
        let described = all.iter().map(|setting| {
            let described = described(setting, self.broker_setting(setting, controller), "");
            if set.contains(setting) {
                hidden(described)
            } else {
                described.with_read_only(![UNCLEAN_ELECTIONS, MIN_IN_SYNC].contains(&setting.as_str()))
            }
        });
        described.collect()
    }

    /// The values of a broker setting for a controller. The first one is in force.
    fn broker_setting(&self, setting: &str, controller: &Controller) -> Vec<DescribeConfigsSynonym> {
        let set = |name: &str, source: i8| {
            self.cluster.tables.setting(BROKER, name, setting).map(|value| synonym(setting, value, source))
        };
        let configured = controller.settings.iter().find(|known| known.name == setting);
        let values = [
            set(&controller.id.to_string(), SET_ON_BROKER),
            set("", SET_ON_ALL_BROKERS),
            configured.map(|known| {
                let source = if known.is_default { DEFAULT } else { CONFIGURED };
                synonym(setting, known.value.clone(), source)
            }),
        ];
        values.into_iter().flatten().collect()
    }

    fn may_describe(&self, kind: i8, name: &str) -> Result<(), ApiError> {
        let right = Operation::DescribeConfigs;
        let (is_allowed, error) = match kind {
            TOPIC => (self.demand(right, authorize::TOPIC, name), ResponseError::TopicAuthorizationFailed),
            GROUP => (self.demand(right, authorize::GROUP, name), ResponseError::GroupAuthorizationFailed),
            _ => (self.demand_on_cluster(right), ResponseError::ClusterAuthorizationFailed),
        };
        if is_allowed { Ok(()) } else { Err(error.into()) }
    }
}

fn result(resource: &DescribeConfigsResource) -> DescribeConfigsResult {
    DescribeConfigsResult::default()
        .with_resource_type(resource.resource_type)
        .with_resource_name(resource.resource_name.clone())
}

/// About how many bytes a setting takes in an answer.
fn weight(setting: &DescribeConfigsResourceResult) -> usize {
    let text =
        |name: &StrBytes, value: &Option<StrBytes>| 64 + name.len() + value.as_ref().map_or(0, |value| value.len());
    let synonyms = setting.synonyms.iter().map(|synonym| text(&synonym.name, &synonym.value));
    text(&setting.name, &setting.value) + synonyms.sum::<usize>()
}

fn synonym(name: &str, value: String, source: i8) -> DescribeConfigsSynonym {
    DescribeConfigsSynonym::default()
        .with_name(StrBytes::from_string(name.to_owned()))
        .with_value(Some(StrBytes::from_string(value)))
        .with_source(source)
}

/// A setting with its possible values, the one in force first. `default` holds if there is none.
fn described(name: &str, values: Vec<DescribeConfigsSynonym>, default: &'static str) -> DescribeConfigsResourceResult {
    let (value, source) = match values.first() {
        Some(first) => (first.value.clone(), first.source),
        None => (Some(StrBytes::from_static_str(default)), DEFAULT),
    };
    DescribeConfigsResourceResult::default()
        .with_name(StrBytes::from_string(name.to_owned()))
        .with_value(value)
        .with_config_source(source)
        .with_synonyms(values)
}

/// A broker setting without its values if they may be secret.
fn hidden(mut setting: DescribeConfigsResourceResult) -> DescribeConfigsResourceResult {
    if OPEN_SETTINGS.iter().any(|open| setting.name.starts_with(open)) {
        return setting;
    }
    setting.synonyms.iter_mut().for_each(|synonym| synonym.value = None);
    setting.with_value(None).with_is_sensitive(true)
}

/// The broker setting that holds for topics and groups without a setting of their own. `None`: nothing but the default does.
pub(super) fn inherited(setting: &str) -> Option<String> {
    let begins = |parts: &[&str]| parts.iter().any(|part| setting.starts_with(part));
    Some(match setting {
        "segment.ms" => "log.roll.ms".to_owned(),
        "segment.jitter.ms" => "log.roll.jitter.ms".to_owned(),
        "segment.index.bytes" => "log.index.size.max.bytes".to_owned(),
        "flush.ms" => "log.flush.interval.ms".to_owned(),
        "flush.messages" => "log.flush.interval.messages".to_owned(),
        "file.delete.delay.ms" => "log.segment.delete.delay.ms".to_owned(),
        "min.cleanable.dirty.ratio" => "log.cleaner.min.cleanable.ratio".to_owned(),
        "max.message.bytes" => "message.max.bytes".to_owned(),
        "delete.retention.ms" | "min.compaction.lag.ms" | "max.compaction.lag.ms" => format!("log.cleaner.{setting}"),
        "cleanup.policy" | "index.interval.bytes" | "preallocate" | "segment.bytes" => format!("log.{setting}"),
        _ if begins(&["local.retention.", "message.timestamp.", "remote.copy.", "retention."]) => {
            format!("log.{setting}")
        }
        "errors.deadletterqueue.group.enable" => return None,
        _ if begins(&["follower.replication.", "leader.replication.", "remote."]) => return None,
        "share.auto.offset.reset" | "share.isolation.level" | "share.renew.acknowledge.enable" => setting.to_owned(),
        _ if begins(&["consumer.", "share.", "streams."]) => format!("group.{setting}"),
        _ => setting.to_owned(),
    })
}

/// The type of a setting, by its number in answers.
fn number_of(values: Values) -> i8 {
    match values {
        Values::Boolean => 1,
        Values::Word(_) | Values::OffsetReset | Values::Topic => 2,
        Values::Whole(_, highest) | Values::WholeOr(_, highest, _) if highest <= i64::from(i32::MAX) => 3,
        Values::Whole(..) | Values::WholeOr(..) => 5,
        Values::Decimal(..) => 6,
        Values::Words(_) | Values::Replicas | Values::Patterns | Values::List | Values::Set => 7,
    }
}

impl ErrorResponse<DescribeConfigsRequest> for DescribeConfigsResponse {
    fn items(request: &DescribeConfigsRequest) -> usize {
        request.resources.len()
    }

    fn refused(request: &DescribeConfigsRequest, refusal: &ApiError) -> DescribeConfigsResponse {
        let (code, message) = outcome::<()>(&Err(refusal.clone()));
        let results = request
            .resources
            .iter()
            .map(|resource| result(resource).with_error_code(code).with_error_message(message.clone()));
        DescribeConfigsResponse::default().with_results(results.collect())
    }
}
