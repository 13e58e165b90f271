//! What each request is answered with: from the member's state at once, or by the leader. Knows no connection.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use node::{Handle, StreamId, View};
use prost::Message as _;
use serde::Deserialize;

use super::client::{Client, INLINE_BYTES, Reply};
use super::presence::Sign;
use super::{Front, controller, register};
use crate::answer::{Answer, code};
use crate::command::{Configure, DeleteTopic, Kind, Permit, RegisterTopic, Unregister};
use crate::json::{self, List};
use crate::prepare::PROTOCOL;
use crate::registration::ZONE_NAME;
use crate::routes::{self, Form, Listed};
use crate::settings::RocketMqSettings;
use crate::tables::{self, BROKERS, DataVersion, NAME_BYTES, Queues, SETTINGS, TOPICS, is_name};
use crate::wire::Frame;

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

/// Answers a request. `sign` is the broker on the connection, if it is known to be one.
pub(super) fn reply(client: &Arc<Client>, frame: Frame, sign: &mut Option<Sign>) -> Reply {
    let front = &client.front;
    front.counters.requests.fetch_add(1, Ordering::Relaxed);
    if frame.code == request::GET_ROUTEINFO_BY_TOPIC {
        front.counters.routes.fetch_add(1, Ordering::Relaxed);
        return route(client, &frame);
    }
    if let Some(address) = frame.field("brokerAddr").filter(|_| is_sign_of_life(frame.code)) {
        front.presence.note(sign, address);
    }
    if frame.body.len() <= INLINE_BYTES || frame.code == request::REGISTER_BROKER {
        return decode(client, &frame);
    }
    let client = Arc::clone(client);
    Reply::Behind(Box::pin(async move {
        let decoder = Arc::clone(&client);
        client.on_thread(&client.front.readers, move || decode(&decoder, &frame)).await
    }))
}

/// A field that names something to look for. One that is too long for a name is cut, and still too long.
pub(super) fn sought<'a>(frame: &'a Frame, field: &str) -> &'a str {
    let text = frame.field(field).unwrap_or_default();
    (NAME_BYTES + 1..text.len()).find_map(|end| text.get(..end)).unwrap_or(text)
}

fn route(client: &Arc<Client>, frame: &Frame) -> Reply {
    let (view, topic) = (client.member.view(), sought(frame, "topic"));
    let has_bare_ids = frame.version < STRICT_JSON_VERSION && !frame.is_true("acceptStandardJsonOnly");
    let zone = Some(sought(frame, ZONE_NAME)).filter(|zone| !zone.trim().is_empty() && frame.is_true("__ZONE_MODE"));
    if let Some(answer) = client.front.routes.kept(&view, topic, Form { has_bare_ids, zone }) {
        return Reply::Now(answer);
    }
    let (front, topic, zone) = (Arc::clone(&client.front), topic.to_owned(), zone.map(str::to_owned));
    client.read(&view, view.table_bytes(BROKERS), move |state, limit| {
        front.routes.of_topic(state, &topic, Form { has_bare_ids, zone: zone.as_deref() }, limit)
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
        request::GET_NAMESRV_CONFIG => return Reply::Now(configuration(&client.front)),
        request::UPDATE_NAMESRV_CONFIG => Err(no_configuration()),
        request::BROKER_HEARTBEAT => {
            renew(client, &view, frame);
            return Reply::Now(Answer { remark: Some("Heart beat success".to_owned()), ..Answer::default() });
        }
        request::QUERY_DATA_VERSION => return Reply::Now(data_version(client, &view, frame)),
        request::UNREGISTER_BROKER => unregistration(frame),
        request::REGISTER_TOPIC_IN_NAMESRV => topic(frame),
        request::DELETE_TOPIC_IN_NAMESRV => {
            let cluster = frame.field("clusterName").map(str::to_owned);
            name(frame, "topic").map(|topic| Kind::DeleteTopic(DeleteTopic { topic, cluster }))
        }
        request::WIPE_WRITE_PERM_OF_BROKER | request::ADD_WRITE_PERM_OF_BROKER => {
            let may_write = frame.code == request::ADD_WRITE_PERM_OF_BROKER;
            name(frame, "brokerName").map(|set| Kind::Permit(Permit { set, may_write }))
        }
        request::PUT_KV_CONFIG => setting(frame, Some(frame.field("value").unwrap_or_default().to_owned())),
        request::DELETE_KV_CONFIG => setting(frame, None),
        unknown => {
            let remark = format!(" request type {unknown} not supported");
            Err(Answer::refused(code::REQUEST_CODE_NOT_SUPPORTED, remark))
        }
    };
    with_leader(client, kind)
}

/// The leader's answer, or the refusal of a request that cannot be sent to it.
pub(super) fn with_leader(client: &Client, kind: Result<Kind, Answer>) -> Reply {
    match kind {
        Ok(kind) => {
            let (member, request) = (client.member.clone(), kind.into_request());
            Reply::later(async move { submit(&member, request).await.0 })
        }
        Err(refusal) => Reply::Now(refusal),
    }
}

fn is_sign_of_life(code: i32) -> bool {
    matches!(code, request::REGISTER_BROKER | request::BROKER_HEARTBEAT | request::QUERY_DATA_VERSION)
}

/// What the member reads from its own state; none if the request is another one.
fn read(client: &Arc<Client>, view: &View, frame: &Frame) -> Option<Reply> {
    let field = |name: &str| sought(frame, name).to_owned();
    let list = |listed: Listed| {
        let RocketMqSettings { list_all_topics, list_topics, .. } = client.front.settings;
        if !(if matches!(listed, Listed::All) { list_all_topics } else { list_topics }) {
            // The remark is the real server's.
            return Reply::Now(Answer::refused(code::SYSTEM_ERROR, "disable"));
        }
        let row_bytes = view.table_bytes(BROKERS) + view.table_bytes(TOPICS);
        client.read(view, row_bytes, move |state, limit| routes::topics(state, &listed, limit))
    };
    Some(match frame.code {
        request::GET_BROKER_CLUSTER_INFO => client.read(view, view.table_bytes(BROKERS), routes::clusters),
        request::GET_SYSTEM_TOPIC_LIST_FROM_NS => client.read(view, view.table_bytes(BROKERS), routes::system_topics),
        request::GET_BROKER_MEMBER_GROUP => {
            let (cluster, set) = (field("clusterName"), field("brokerName"));
            client.read(view, 0, move |state, limit| routes::members(state, &cluster, &set, limit))
        }
        request::GET_ALL_TOPIC_LIST_FROM_NAMESERVER => list(Listed::All),
        request::GET_TOPICS_BY_CLUSTER => list(Listed::OfCluster(field("cluster"))),
        request::GET_UNIT_TOPIC_LIST => list(Listed::Units),
        request::GET_HAS_UNIT_SUB_TOPIC_LIST => list(Listed::UnitSubscriptions),
        request::GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST => list(Listed::UnitSubscriptionsAlone),
        request::GET_KV_CONFIG => {
            let (namespace, key) = (field("namespace"), field("key"));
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
fn data_version(client: &Client, view: &View, frame: &Frame) -> Answer {
    let known = renew(client, view, frame);
    let asked: DataVersion = match json::read(&frame.body) {
        Ok(asked) => asked,
        Err(error) => return Answer::refused(code::SYSTEM_ERROR, format!("invalid dataVersion: {error}")),
    };
    let answer = Answer::default().with("changed", known != Some(asked));
    match known {
        Some(known) => answer.with_body(&known),
        None => answer,
    }
}

/// The refusal to change settings.
pub(super) fn no_configuration() -> Answer {
    let remark =
        "settings cannot be changed by RocketMQ's tools: change the section [rocketmq] of the configuration file";
    Answer::refused(code::NO_PERMISSION, remark)
}

/// The settings that the tools know, as lines of a properties file.
pub(super) fn configuration(front: &Front) -> Answer {
    let port = front.address.port();
    let settings = &front.settings;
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
    Answer { body: body.into(), ..Answer::default() }
}

/// A sign of life of a broker. Returns the version of its topics, if it is in a route.
pub(super) fn renew(client: &Client, view: &View, frame: &Frame) -> Option<DataVersion> {
    let (_, lease, broker) = tables::broker_at(view, sought(frame, "brokerName"), sought(frame, "brokerAddr"))?;
    client.touch(lease);
    Some(broker.version)
}

fn unregistration(frame: &Frame) -> Result<Kind, Answer> {
    // The address alone says which broker leaves.
    let id = frame.optional_number::<i64>("brokerId");
    id.map_err(|cause| Answer::refused(code::SYSTEM_ERROR, format!("invalid request: {cause}")))?;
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

fn topic(frame: &Frame) -> Result<Kind, Answer> {
    let invalid =
        |error: &dyn std::fmt::Display| Answer::refused(code::SYSTEM_ERROR, format!("invalid topic: {error}"));
    let route: TopicRoute = json::read(&frame.body).map_err(|error| invalid(&error))?;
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

fn setting(frame: &Frame, value: Option<String>) -> Result<Kind, Answer> {
    Ok(Kind::Configure(Configure { namespace: name(frame, "namespace")?, key: name(frame, "key")?, value }))
}

/// A field that names something.
pub(super) fn name(frame: &Frame, field: &str) -> Result<String, Answer> {
    frame.field(field).filter(|name| is_name(name)).map(str::to_owned).ok_or_else(|| {
        let remark = format!("invalid request: the field {field} is missing or longer than 1024 bytes");
        Answer::refused(code::SYSTEM_ERROR, remark)
    })
}

/// Has the leader decide. The view has what was decided; there is none if the leader could not be asked.
pub(super) async fn decide(member: &Handle, kind: Kind) -> (Answer, Option<Arc<View>>) {
    submit(member, kind.into_request()).await
}

/// The same for an encoded command.
pub(super) async fn submit(member: &Handle, request: Bytes) -> (Answer, Option<Arc<View>>) {
    match member.submit(PROTOCOL, StreamId::NONE, request).await {
        Ok(reply) => match Answer::decode(reply.bytes) {
            Ok(answer) => (answer, Some(reply.view)),
            Err(_) => (Answer::refused(code::SYSTEM_ERROR, "invalid reply of the leader"), None),
        },
        Err(failure) => (Answer::refused(code::SYSTEM_BUSY, failure.to_string()), None),
    }
}
