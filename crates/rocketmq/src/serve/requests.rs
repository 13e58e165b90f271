//! What each request is answered with: from the member's state at once, or by the leader. Knows no connection.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

use node::{Handle, StreamId, View};
use prost::Message as _;
use serde::Deserialize;
use server::told_to_stop;
use tokio::time::{sleep, timeout};
use tracing::warn;

use super::presence::Sign;
use super::{Front, controller};
use crate::answer::{Answer, code};
use crate::command::{Command, Configure, DeleteTopic, Kind, Permit, RegisterTopic, Unregister};
use crate::json;
use crate::prepare::{PROTOCOL, is_repetition};
use crate::registration::{Announcement, ZONE_NAME};
use crate::routes::{self, Form, Listed};
use crate::settings::RocketMqSettings;
use crate::tables::{self, DataVersion, Queues, is_name};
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

/// How long the registration of a slave may wait for that of its new master, and how often the member looks.
const MASTER_PATIENCE: Duration = Duration::from_secs(10);
const PAUSE: Duration = Duration::from_millis(50);

/// The first release whose clients read routes in strict JSON: 4.9.4.
const STRICT_JSON_VERSION: i32 = 401;
/// The most bytes of topics in one command.
const COMMAND_BYTES_MAX: usize = 512 << 10;

/// An answer that waits for the leader.
pub(super) type Work = Pin<Box<dyn Future<Output = Answer> + Send>>;

/// An answer, at once or later.
pub(super) enum Reply {
    Now(Answer),
    Later(Work),
}

/// Answers a request. `sign` is the broker on the connection, if it is known to be one.
pub(super) fn reply(front: &Arc<Front>, frame: &Frame, sign: &mut Option<Sign>) -> Reply {
    front.counters.requests.fetch_add(1, Ordering::Relaxed);
    let view = front.member.view();
    if frame.code == request::GET_ROUTEINFO_BY_TOPIC {
        front.counters.routes.fetch_add(1, Ordering::Relaxed);
        let form = Form {
            has_bare_ids: frame.version < STRICT_JSON_VERSION && !frame.is_true("acceptStandardJsonOnly"),
            zone: frame.field(ZONE_NAME).filter(|zone| frame.is_true("__ZONE_MODE") && !zone.trim().is_empty()),
        };
        return Reply::Now(front.routes.of_topic(&view, frame.field("topic").unwrap_or_default(), form));
    }
    if let Some(address) = frame.field("brokerAddr").filter(|_| is_sign_of_life(frame.code)) {
        front.presence.note(sign, address);
    }
    if let Some(reply) = controller::reply(front, &view, frame) {
        return reply;
    }
    if let Some(answer) = read(front, &view, frame) {
        return Reply::Now(answer);
    }
    let kind = match frame.code {
        request::REGISTER_BROKER => return register(front, &view, frame),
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
    with_leader(front, kind)
}

/// The leader's answer, or the refusal of a request that cannot be sent to it.
pub(super) fn with_leader(front: &Front, kind: Result<Kind, Answer>) -> Reply {
    match kind {
        Ok(kind) => {
            let member = front.member.clone();
            Reply::Later(Box::pin(async move { decide(&member, kind).await.0 }))
        }
        Err(refusal) => Reply::Now(refusal),
    }
}

fn is_sign_of_life(code: i32) -> bool {
    matches!(code, request::REGISTER_BROKER | request::BROKER_HEARTBEAT | request::QUERY_DATA_VERSION)
}

/// What the member answers from its own state; none if the leader is needed.
fn read(front: &Front, view: &View, frame: &Frame) -> Option<Answer> {
    let field = |name: &str| frame.field(name).unwrap_or_default();
    let list = |listed: Listed<'_>| {
        let RocketMqSettings { list_all_topics, list_topics, .. } = front.settings;
        let is_allowed = if matches!(listed, Listed::All) { list_all_topics } else { list_topics };
        // The remark is the real server's.
        if is_allowed { routes::topics(view, listed) } else { Answer::refused(code::SYSTEM_ERROR, "disable") }
    };
    Some(match frame.code {
        request::GET_BROKER_CLUSTER_INFO => routes::clusters(view),
        request::GET_BROKER_MEMBER_GROUP => routes::members(view, field("clusterName"), field("brokerName")),
        request::GET_ALL_TOPIC_LIST_FROM_NAMESERVER => list(Listed::All),
        request::GET_TOPICS_BY_CLUSTER => list(Listed::OfCluster(field("cluster"))),
        request::GET_SYSTEM_TOPIC_LIST_FROM_NS => routes::system_topics(view),
        request::GET_UNIT_TOPIC_LIST => list(Listed::Units),
        request::GET_HAS_UNIT_SUB_TOPIC_LIST => list(Listed::UnitSubscriptions),
        request::GET_HAS_UNIT_SUB_UNUNIT_TOPIC_LIST => list(Listed::UnitSubscriptionsAlone),
        request::GET_KV_CONFIG => routes::setting(view, field("namespace"), field("key")),
        request::GET_KVLIST_BY_NAMESPACE => routes::settings(view, field("namespace")),
        request::GET_NAMESRV_CONFIG => configuration(front),
        request::UPDATE_NAMESRV_CONFIG => no_configuration(),
        request::BROKER_HEARTBEAT => {
            renew(front, view, frame);
            Answer { remark: Some("Heart beat success".to_owned()), ..Answer::default() }
        }
        request::QUERY_DATA_VERSION => {
            renew(front, view, frame);
            let known =
                tables::broker_at(view, field("brokerName"), field("brokerAddr")).map(|(_, _, broker)| broker.version);
            let asked: DataVersion = match json::read(&frame.body) {
                Ok(asked) => asked,
                Err(error) => {
                    return Some(Answer::refused(code::SYSTEM_ERROR, format!("invalid dataVersion: {error}")));
                }
            };
            let answer = Answer::default().with("changed", known != Some(asked));
            match known {
                Some(known) => answer.with_body(&known),
                None => answer,
            }
        }
        _ => return None,
    })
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

/// A sign of life of a broker in a route.
fn renew(front: &Front, view: &View, frame: &Frame) {
    let field = |name: &str| frame.field(name).unwrap_or_default();
    if let Some((_, lease, _)) = tables::broker_at(view, field("brokerName"), field("brokerAddr")) {
        front.member.touch(lease);
    }
}

/// Reads a registration. Brokers log little of the answer, so the member logs what it does not take.
fn announcement(front: &Front, view: &View, frame: &Frame) -> Result<Announcement, Answer> {
    let broker = frame.field("brokerAddr").filter(|address| is_name(address)).unwrap_or_default();
    let mut announcement = Announcement::read(frame).map_err(|remark| {
        warn!(?broker, "registration refused: {remark:.300}");
        Answer::refused(code::SYSTEM_ERROR, remark)
    })?;
    if let Some((topic, cause)) = announcement.left_out.first_key_value() {
        let (topic, topics) = (format!("{topic:.127}"), announcement.left_out.len());
        warn!(?broker, topics, "topic {topic:?} is left out of the registration: {cause:.300}");
    }
    if front.settings.delete_topics_with_registration {
        let known = tables::topics(view, &announcement.whole.set);
        announcement.delete_others(known.into_iter().map(|(topic, _)| topic).collect());
    }
    Ok(announcement)
}

/// A registration. One that says what is known already is a sign of life, and goes no further.
fn register(front: &Arc<Front>, view: &View, frame: &Frame) -> Reply {
    let announcement = match announcement(front, view, frame) {
        Ok(announcement) => announcement,
        Err(refusal) => return Reply::Now(refusal),
    };
    let (set, id) = (announcement.whole.set.clone(), announcement.whole.id);
    // The leader renews a lease only with a changed row, and new topics may come without one.
    renew(front, view, frame);
    let front = Arc::clone(front);
    if is_repetition(view, &announcement.whole) {
        if !routes::lacks_master(view, &set, id) {
            return Reply::Now(routes::of_broker(view, &front.settings, &set, id));
        }
        return Reply::Later(Box::pin(async move { registered(&front, &set, id).await }));
    }
    Reply::Later(Box::pin(async move {
        for command in announcement.commands(COMMAND_BYTES_MAX.min(front.member.limits().request_bytes / 2)) {
            let (answer, _) = decide(&front.member, Kind::Register(command)).await;
            if answer.code != code::SUCCESS {
                warn!(?set, "registration refused: {}", answer.remark.as_deref().unwrap_or_default());
                return answer;
            }
        }
        registered(&front, &set, id).await
    }))
}

/// The answer to a registration. It says where a slave gets messages, and the slave asks again only after 30 seconds. So it waits for
/// a new master that is about to register.
async fn registered(front: &Front, set: &str, id: u64) -> Answer {
    let master = async {
        while routes::lacks_master(&front.member.view(), set, id) {
            sleep(PAUSE).await;
        }
    };
    tokio::select! {
        // Without the master, the answer says nothing of it.
        _ = timeout(MASTER_PATIENCE, master) => {}
        () = told_to_stop(front.stopping.clone()) => {}
    }
    routes::of_broker(&front.member.view(), &front.settings, set, id)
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
    queue_datas: Vec<TopicQueues>,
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
    for TopicQueues { broker_name, perm, read_queue_nums, write_queue_nums, topic_sys_flag } in route.queue_datas {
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
    let request = Command { kind: Some(kind) }.encode_to_vec().into();
    match member.submit(PROTOCOL, StreamId::NONE, request).await {
        Ok(reply) => match Answer::decode(reply.bytes) {
            Ok(answer) => (answer, Some(reply.view)),
            Err(_) => (Answer::refused(code::SYSTEM_ERROR, "invalid reply of the leader"), None),
        },
        Err(failure) => (Answer::refused(code::SYSTEM_BUSY, failure.to_string()), None),
    }
}
