//! Dispatch of requests: the member's state answers at once, or the leader does.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use frontend::security::audit::{self, Audit};
use node::{Handle, Operation, StreamId, View};
use prost::Message as _;
use serde::Deserialize;

use super::client::{Client, INLINE_BYTES, Reply};
use super::liveness::ConnectedBrokers;
use super::{Shared, controller, register};
use crate::command::{DeleteTopic, Kind, RegisterTopic, SetWritePermission, Unregister, UpdateKvConfig};
use crate::error::code;
use crate::prepare::PROTOCOL;
use crate::query::routes::{self, Form, Listed};
use crate::registration::ZONE_NAME;
use crate::settings::RocketMqSettings;
use crate::tables::{self, BROKERS, DataVersion, NAME_BYTES, Queues, SETTINGS, TOPICS, is_name};
use crate::wire::json::List;
use crate::wire::{Frame, Response};

/// The codes of requests, by the names of the real server.
mod request {
    pub(super) const PUT_KV_CONFIG: i32 = 100;
    pub(super) const GET_KV_CONFIG: i32 = 101;
    pub(super) const DELETE_KV_CONFIG: i32 = 102;
    pub(super) const REGISTER_BROKER: i32 = 103;
    pub(super) const UNREGISTER_BROKER: i32 = 104;
    pub(super) const GET_ROUTEINFO_BY_TOPIC: i32 = 105;
    pub(super) const GET_BROKER_CLUSTER_INFO: i32 = 106;
    pub(super) const WIPE_WRITE_PERM_OF_BROKER: i32 = 205;
    pub(super) const GET_ALL_TOPIC_LIST_FROM_NAMESERVER: i32 = 206;
    pub(super) const DELETE_TOPIC_IN_NAMESRV: i32 = 216;
    pub(super) const REGISTER_TOPIC_IN_NAMESRV: i32 = 217;
    pub(super) const GET_KVLIST_BY_NAMESPACE: i32 = 219;
    pub(super) const GET_TOPICS_BY_CLUSTER: i32 = 224;
    pub(super) const GET_SYSTEM_TOPIC_LIST_FROM_NS: i32 = 304;
    pub(super) const GET_UNIT_TOPIC_LIST: i32 = 311;
    pub(super) const GET_HAS_UNIT_SUB_TOPIC_LIST: i32 = 312;
    pub(super) const GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST: i32 = 313;
    pub(super) const UPDATE_NAMESRV_CONFIG: i32 = 318;
    pub(super) const GET_NAMESRV_CONFIG: i32 = 319;
    pub(super) const QUERY_DATA_VERSION: i32 = 322;
    pub(super) const ADD_WRITE_PERM_OF_BROKER: i32 = 327;
    pub(super) const GET_BROKER_MEMBER_GROUP: i32 = 901;
    pub(super) const BROKER_HEARTBEAT: i32 = 904;
}

/// The first release whose clients read routes in strict JSON: 4.9.4.
const STRICT_JSON_VERSION: i32 = 401;

/// Answers a request. `brokers` are those that have used the connection.
pub(super) fn reply(client: &Arc<Client>, frame: Frame, brokers: &mut ConnectedBrokers) -> Reply {
    let shared = &client.shared;
    shared.counters.requests.fetch_add(1, Ordering::Relaxed);
    if frame.code == request::GET_ROUTEINFO_BY_TOPIC {
        shared.counters.routes.fetch_add(1, Ordering::Relaxed);
        return route(client, &frame);
    }
    if let Some(address) = frame.field("brokerAddr")
        && is_heartbeat(frame.code)
    {
        shared.liveness.note(brokers, address);
        if is_name(address) && client.meter.details::<Arc<str>>().is_none() {
            client.meter.set_details(Arc::<str>::from(address));
        }
    }
    if frame.body.len() <= INLINE_BYTES || frame.code == request::REGISTER_BROKER {
        return decode(client, &frame);
    }
    let client = Arc::clone(client);
    Reply::Behind(Box::pin(async move {
        let decoder = Arc::clone(&client);
        client.on_thread(&client.shared.readers, move || decode(&decoder, &frame)).await
    }))
}

/// A field that names something to look for. One that is too long for a name is cut, and still too long.
pub(super) fn lookup_name<'a>(frame: &'a Frame, field: &str) -> &'a str {
    let text = frame.field(field).unwrap_or_default();
    (NAME_BYTES + 1..text.len()).find_map(|end| text.get(..end)).unwrap_or(text)
}

fn route(client: &Arc<Client>, frame: &Frame) -> Reply {
    let view = client.member.view();
    let topic = lookup_name(frame, "topic");
    let has_bare_ids = frame.version < STRICT_JSON_VERSION && !frame.is_true("acceptStandardJsonOnly");
    let zone =
        Some(lookup_name(frame, ZONE_NAME)).filter(|zone| !zone.trim().is_empty() && frame.is_true("__ZONE_MODE"));
    if let Some(answer) = client.shared.routes.cached(&view, topic, Form { has_bare_ids, zone }) {
        return Reply::Now(answer);
    }
    let shared = Arc::clone(&client.shared);
    let topic = topic.to_owned();
    let zone = zone.map(str::to_owned);
    client.read(&view, view.table_bytes(BROKERS), move |state, limit| {
        shared.routes.of_topic(state, &topic, Form { has_bare_ids, zone: zone.as_deref() }, limit)
    })
}

/// Decodes the body of a request, and begins its answer.
fn decode(client: &Arc<Client>, frame: &Frame) -> Reply {
    let view = client.member.view();
    if let Some(reply) = controller::reply(client, &view, frame).or_else(|| read(client, &view, frame)) {
        return reply;
    }

    let kind = match frame.code {
        request::REGISTER_BROKER => return register::reply(client, &view, frame),
        request::GET_NAMESRV_CONFIG => return Reply::Now(configuration(&client.shared)),
        request::UPDATE_NAMESRV_CONFIG => Err(no_configuration()),
        request::BROKER_HEARTBEAT => {
            renew(client, &view, frame);
            return Reply::Now(Response { remark: Some("Heart beat success".to_owned()), ..Response::default() });
        }
        request::QUERY_DATA_VERSION => return Reply::Now(data_version(client, &view, frame)),
        request::UNREGISTER_BROKER => unregistration(frame),
        request::REGISTER_TOPIC_IN_NAMESRV => topic(client, frame),
        request::DELETE_TOPIC_IN_NAMESRV => {
            let cluster = frame.field("clusterName").map(str::to_owned);
            name(frame, "topic").map(|topic| Kind::DeleteTopic(DeleteTopic { topic, cluster }))
        }
        request::WIPE_WRITE_PERM_OF_BROKER | request::ADD_WRITE_PERM_OF_BROKER => {
            let may_write = frame.code == request::ADD_WRITE_PERM_OF_BROKER;
            name(frame, "brokerName").map(|set| Kind::SetWritePermission(SetWritePermission { set, may_write }))
        }
        request::PUT_KV_CONFIG => setting(frame, Some(frame.field("value").unwrap_or_default().to_owned())),
        request::DELETE_KV_CONFIG => setting(frame, None),
        unknown => {
            let remark = format!(" request type {unknown} not supported");
            Err(Response::refused(code::REQUEST_CODE_NOT_SUPPORTED, remark))
        }
    };

    with_leader(client, kind)
}

/// The leader's answer, or the refusal of a request that cannot be sent to it.
pub(super) fn with_leader(client: &Client, kind: Result<Kind, Response>) -> Reply {
    match kind {
        Ok(kind) => {
            let member = client.member.clone();
            let operation = kind.operation();
            let request = kind.into_request();
            Reply::later(async move { submit(&member, operation, request).await.0 })
        }
        Err(refusal) => Reply::Now(refusal),
    }
}

fn is_heartbeat(code: i32) -> bool {
    matches!(code, request::REGISTER_BROKER | request::BROKER_HEARTBEAT | request::QUERY_DATA_VERSION)
}

/// What the member reads from its own state; none if the request is another one.
fn read(client: &Arc<Client>, view: &View, frame: &Frame) -> Option<Reply> {
    let field = |name: &str| lookup_name(frame, name).to_owned();
    let list = |listed: Listed| {
        let RocketMqSettings { list_all_topics, list_topics, .. } = client.shared.settings;
        if !(if matches!(listed, Listed::All) { list_all_topics } else { list_topics }) {
            // The remark is the real server's.
            return Reply::Now(Response::refused(code::SYSTEM_ERROR, "disable"));
        }
        let row_bytes = view.table_bytes(BROKERS) + view.table_bytes(TOPICS);
        client.read(view, row_bytes, move |state, limit| routes::topics(state, &listed, limit))
    };

    Some(match frame.code {
        request::GET_BROKER_CLUSTER_INFO => client.read(view, view.table_bytes(BROKERS), routes::clusters),
        request::GET_SYSTEM_TOPIC_LIST_FROM_NS => client.read(view, view.table_bytes(BROKERS), routes::system_topics),
        request::GET_BROKER_MEMBER_GROUP => {
            let cluster = field("clusterName");
            let set = field("brokerName");
            client.read(view, 0, move |state, limit| routes::members(state, &cluster, &set, limit))
        }
        request::GET_ALL_TOPIC_LIST_FROM_NAMESERVER => list(Listed::All),
        request::GET_TOPICS_BY_CLUSTER => list(Listed::OfCluster(field("cluster"))),
        request::GET_UNIT_TOPIC_LIST => list(Listed::Units),
        request::GET_HAS_UNIT_SUB_TOPIC_LIST => list(Listed::UnitSubscriptions),
        request::GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST => list(Listed::UnitSubscriptionsAlone),
        request::GET_KV_CONFIG => {
            let namespace = field("namespace");
            let key = field("key");
            client.read(view, 0, move |state, limit| routes::setting(state, &namespace, &key, limit))
        }
        request::GET_KVLIST_BY_NAMESPACE => {
            let namespace = field("namespace");
            client
                .read(view, view.table_bytes(SETTINGS), move |state, limit| routes::settings(state, &namespace, limit))
        }
        _ => return None,
    })
}

/// Whether the routes have another version of a broker's topics.
fn data_version(client: &Client, view: &View, frame: &Frame) -> Response {
    let known = renew(client, view, frame);
    let asked: DataVersion = match client.read_json(&frame.body) {
        Ok(asked) => asked,
        Err(error) => return Response::refused(code::SYSTEM_ERROR, format!("invalid dataVersion: {error}")),
    };
    let answer = Response::default().with("changed", known != Some(asked));
    match known {
        Some(known) => answer.with_body(&known),
        None => answer,
    }
}

/// The refusal to change settings.
pub(super) fn no_configuration() -> Response {
    let remark =
        "settings cannot be changed by RocketMQ's tools: change the section [rocketmq] of the configuration file";
    Response::refused(code::NO_PERMISSION, remark)
}

/// The settings that the tools know, as lines of a properties file.
pub(super) fn configuration(shared: &Shared) -> Response {
    let port = shared.address.port();
    let settings = &shared.settings;
    let flags = [
        ("orderMessageEnable", settings.order_messages),
        ("returnOrderTopicConfigToBroker", settings.order_to_brokers),
        ("supportActingMaster", settings.acting_master),
        ("deleteTopicWithBrokerRegistration", settings.delete_topics_with_registration),
        ("enableAllTopicList", settings.list_all_topics),
        ("enableTopicList", settings.list_topics),
    ];
    let flags = flags.map(|(name, value)| format!("{name}={value}\n")).concat();
    let body = format!("listenPort={port}\n{flags}");
    Response { body: body.into(), ..Response::default() }
}

/// A sign of life of a broker. Returns the version of its topics, if it is in a route.
pub(super) fn renew(client: &Client, view: &View, frame: &Frame) -> Option<DataVersion> {
    let (_, lease, broker) =
        tables::broker_at(view, lookup_name(frame, "brokerName"), lookup_name(frame, "brokerAddr"))?;
    client.touch(lease);
    Some(broker.version)
}

fn unregistration(frame: &Frame) -> Result<Kind, Response> {
    // The address alone says which broker leaves.
    let id = frame.optional_number::<i64>("brokerId");
    id.map_err(|cause| Response::refused(code::SYSTEM_ERROR, format!("invalid request: {cause}")))?;
    Ok(Kind::Unregister(Unregister { set: name(frame, "brokerName")?, address: name(frame, "brokerAddr")? }))
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TopicRoute {
    queue_datas: List<TopicQueues>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct TopicQueues {
    broker_name: String,
    perm: i32,
    read_queue_nums: i32,
    write_queue_nums: i32,
    #[serde(default)]
    topic_sys_flag: i32,
}

fn topic(client: &Client, frame: &Frame) -> Result<Kind, Response> {
    let invalid =
        |error: &dyn std::fmt::Display| Response::refused(code::SYSTEM_ERROR, format!("invalid topic: {error}"));
    let route: TopicRoute = client.read_json(&frame.body).map_err(|error| invalid(&error))?;
    let mut queues = std::collections::BTreeMap::new();
    for TopicQueues { broker_name, perm, read_queue_nums, write_queue_nums, topic_sys_flag } in route.queue_datas.0 {
        if !is_name(&broker_name) {
            return Err(invalid(&"the name of a broker set is empty or longer than 1024 bytes"));
        }
        let of_set =
            Queues { read: read_queue_nums, write: write_queue_nums, permissions: perm, system_flag: topic_sys_flag };
        queues.insert(broker_name, of_set);
    }
    Ok(Kind::RegisterTopic(RegisterTopic { topic: name(frame, "topic")?, queues }))
}

fn setting(frame: &Frame, value: Option<String>) -> Result<Kind, Response> {
    Ok(Kind::UpdateKvConfig(UpdateKvConfig { namespace: name(frame, "namespace")?, key: name(frame, "key")?, value }))
}

/// A field that names something.
pub(super) fn name(frame: &Frame, field: &str) -> Result<String, Response> {
    frame.field(field).filter(|name| is_name(name)).map(str::to_owned).ok_or_else(|| {
        let remark = format!("invalid request: the field {field} is missing or longer than 1024 bytes");
        Response::refused(code::SYSTEM_ERROR, remark)
    })
}

/// Has the leader decide. The view has what was decided; there is none if the leader could not be asked.
pub(super) async fn decide(member: &Handle, kind: Kind) -> (Response, Option<Arc<View>>) {
    submit(member, kind.operation(), kind.into_request()).await
}

/// The same for an encoded command.
pub(super) async fn submit(member: &Handle, operation: Operation, request: Bytes) -> (Response, Option<Arc<View>>) {
    let audit = Audit::of(audit::Kind::Write, member).named(&operation);
    let reply = member.submit(PROTOCOL, StreamId::NONE, request).named(operation).await;
    audit.decided(&reply, |reply| {
        Response::decode(reply.bytes.clone()).is_ok_and(|answer| answer.code == code::SUCCESS)
    });
    match reply {
        Ok(reply) => match Response::decode(reply.bytes) {
            Ok(answer) => (answer, Some(reply.view)),
            Err(_) => (Response::refused(code::SYSTEM_ERROR, "invalid reply of the leader"), None),
        },
        Err(failure) => (Response::refused(code::SYSTEM_BUSY, failure.to_string()), None),
    }
}
