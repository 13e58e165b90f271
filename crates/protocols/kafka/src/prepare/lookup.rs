//! Requests that each member answers by its own tables, as each of Kafka's controllers does (KIP-919). They change nothing.

use bytes::Bytes;
use kafka_protocol::messages::ApiKey;

use super::authorize::Operation;
use super::decision::{Decision, Request};
use crate::command::Report;
use crate::settings::{ControllerSetting, Rules};
use crate::tables::Tables;
use crate::wire::Frame;

/// The member that answers, as a controller of Kafka.
pub(crate) struct Controller {
    /// Its `node.id`.
    pub(crate) id: i32,
    pub(crate) settings: Vec<ControllerSetting>,
}

/// The answer behind its header. `None`: this is no such request.
pub(crate) fn look_up(
    tables: Tables<'_>,
    rules: &Rules,
    controller: &Controller,
    (principal, host): (&str, &str),
    frame: &Frame,
) -> Option<(Bytes, Report)> {
    let principal = principal.to_owned();
    let host = host.to_owned();
    let request = Request { principal, host, version: frame.version, ..Request::default() };
    let mut decision = Decision::new(tables, rules, request);
    let answer = match frame.key {
        ApiKey::DescribeAcls => decision.reply(&frame.body, Some(Operation::Describe), Decision::describe_acls),
        // It checks rights by resource.
        ApiKey::DescribeConfigs => {
            decision.reply(&frame.body, None, |decision, request| decision.describe_configs(request, controller))
        }
        _ => None,
    };
    Some((answer?, decision.report()))
}
