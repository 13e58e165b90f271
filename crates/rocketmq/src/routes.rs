//! What name servers answer, read from a state: routes, clusters, lists of topics and settings. Changes nothing.

use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::{PoisonError, RwLock};

use bytes::Bytes;
use serde::Serialize;
use serde_json::{Value, json};
use state::State;

use crate::answer::{Answer, code};
use crate::json;
use crate::settings::RocketMqSettings;
use crate::tables::{self, Broker, MASTER, WRITE};

/// The namespace of settings for ordered topics.
pub(crate) const ORDER: &str = "ORDER_TOPIC_CONFIG";

/// The most bytes of answers that are kept.
const KEPT_BYTES_MAX: usize = 64 << 20;

/// Brokers find the others of their set by the route of a topic with this prefix. It must show their true IDs.
const MEMBERS_PREFIX: &str = "rmq_sys_SYNC_BROKER_MEMBER_";

/// Bits of a topic's system flag.
const UNIT: i32 = 1;
const UNIT_SUBSCRIPTION: i32 = 2;

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct BrokerData {
    broker_addrs: BTreeMap<i64, String>,
    broker_name: String,
    cluster: String,
    enable_acting_master: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    zone_name: Option<String>,
    #[serde(skip)]
    has_no_zone: bool,
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct QueueData<'a> {
    broker_name: &'a str,
    perm: i32,
    read_queue_nums: i32,
    topic_sys_flag: i32,
    write_queue_nums: i32,
}

#[derive(Default, Serialize)]
#[serde(rename_all = "camelCase")]
struct Route<'a> {
    broker_datas: Vec<BrokerData>,
    /// Always empty. Clients expect it.
    filter_server_table: BTreeMap<String, Value>,
    #[serde(skip_serializing_if = "Option::is_none")]
    order_topic_conf: Option<String>,
    queue_datas: Vec<QueueData<'a>>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    topic_queue_mapping_by_broker: BTreeMap<&'a str, Value>,
}

/// How a client wants a route.
#[derive(Clone, Copy, Default)]
pub(crate) struct Form<'a> {
    /// Broker IDs have no quotes. Go clients up to 2.1.1 read an ID in quotes as 0, the master.
    pub(crate) has_bare_ids: bool,
    /// Only the sets of this zone, and those without a master.
    pub(crate) zone: Option<&'a str>,
}

impl BrokerData {
    fn has_master(&self) -> bool {
        self.broker_addrs.contains_key(&MASTER.cast_signed())
    }

    /// A set whose zone is unknown is in every zone. Otherwise clients would lose their routes while members are upgraded.
    fn is_in(&self, zone: &str) -> bool {
        self.zone_name.as_ref().map_or(!self.has_no_zone, |own| own.to_lowercase() == zone.to_lowercase())
    }

    /// Shows the slave with the lowest ID as the master.
    fn promote_slave(&mut self) {
        let lowest = self.broker_addrs.keys().copied().find(|id| *id > 0);
        if let Some(address) = lowest.and_then(|id| self.broker_addrs.remove(&id)) {
            self.broker_addrs.insert(MASTER.cast_signed(), address);
        }
    }
}

/// A set with all its brokers; none without a broker.
fn broker_data(state: &State, set: &str) -> Option<BrokerData> {
    let brokers = tables::brokers(state, set);
    let first = brokers.first()?.1.clone();
    Some(BrokerData {
        broker_addrs: brokers.into_iter().map(|(id, Broker { address, .. })| (id.cast_signed(), address)).collect(),
        broker_name: set.to_owned(),
        cluster: first.cluster,
        enable_acting_master: first.acting_master == Some(true),
        zone_name: first.zone,
        has_no_zone: first.has_no_zone,
    })
}

/// The encoded routes of topics, kept until any route changes.
#[derive(Default)]
pub(crate) struct Routes {
    /// Whether routes tell the order of queues.
    tell_order: bool,
    /// Whether a slave is shown as the master of a set without one.
    acting_master: bool,
    kept: RwLock<Kept>,
}

#[derive(Default)]
struct Kept {
    /// [`tables::changes`] of the state that they were made from.
    changes: u64,
    bytes: usize,
    /// With broker IDs in quotes, and without.
    bodies: [HashMap<String, Bytes>; 2],
}

impl Routes {
    /// No answer yet.
    pub(crate) fn new(settings: &RocketMqSettings) -> Routes {
        Routes { tell_order: settings.order_messages, acting_master: settings.acting_master, ..Routes::default() }
    }

    /// The route of a topic: code 105.
    pub(crate) fn of_topic(&self, state: &State, topic: &str, form: Form<'_>) -> Answer {
        let changes = tables::changes(state);
        // Clients choose the names of zones freely, so these routes are not kept.
        let is_kept = |kept: &Kept| kept.changes == changes && form.zone.is_none();
        let style = usize::from(form.has_bare_ids);
        // The lock guards complete answers alone, so a panic elsewhere does not spoil them.
        let kept = self.kept.read().unwrap_or_else(PoisonError::into_inner);
        if let Some(body) = kept.bodies[style].get(topic).filter(|_| is_kept(&kept)) {
            return Answer { body: body.clone(), ..Answer::default() };
        }
        drop(kept);
        let Some(body) = self.encode(state, topic, form) else {
            let remark = format!(
                "No topic route info in name server for the topic: {topic}\nSee https://rocketmq.apache.org/docs/bestPractice/06FAQ \
                 for further details."
            );
            return Answer::refused(code::TOPIC_NOT_EXIST, remark);
        };
        let mut kept = self.kept.write().unwrap_or_else(PoisonError::into_inner);
        if kept.changes < changes {
            *kept = Kept { changes, ..Kept::default() };
        }
        if is_kept(&kept) && kept.bytes + body.len() <= KEPT_BYTES_MAX {
            let before = kept.bodies[style].insert(topic.to_owned(), body.clone());
            kept.bytes += body.len() - before.map_or(0, |before| before.len());
        }
        Answer { body, ..Answer::default() }
    }

    fn encode(&self, state: &State, topic: &str, form: Form<'_>) -> Option<Bytes> {
        let sets = tables::sets(state);
        let (mut route, mut exists) = (Route::default(), false);
        for set in &sets {
            if let Some(mapping) = tables::mapping(state, set, topic).and_then(|text| json::read(text).ok()) {
                route.topic_queue_mapping_by_broker.insert(set, mapping);
            }
            let Some(mut queues) = tables::queues(state, set, topic) else { continue };
            let Some(mut brokers) = broker_data(state, set) else { continue };
            exists = true;
            // The rows keep the permission, so all topics have it again as soon as a master registers.
            if brokers.enable_acting_master && !brokers.has_master() {
                queues.permissions &= !WRITE;
                if self.acting_master && !topic.starts_with(MEMBERS_PREFIX) {
                    brokers.promote_slave();
                }
            }
            if form.zone.is_some_and(|zone| brokers.has_master() && !brokers.is_in(zone)) {
                continue;
            }
            route.broker_datas.push(brokers);
            route.queue_datas.push(QueueData {
                broker_name: set,
                perm: queues.permissions,
                read_queue_nums: queues.read,
                topic_sys_flag: queues.system_flag,
                write_queue_nums: queues.write,
            });
        }
        if self.tell_order {
            route.order_topic_conf = tables::settings(state, ORDER).remove(topic);
        }
        exists.then(|| if form.has_bare_ids { json::write_bare(&route) } else { json::write(&route) })
    }
}

/// What a broker learns from its registration: the master of its set, and the order of queues.
pub(crate) fn of_broker(state: &State, settings: &RocketMqSettings, set: &str, id: u64) -> Answer {
    let (brokers, order) = (tables::brokers(state, set), tables::settings(state, ORDER));
    // Brokers before 5.0 end the order of each topic that the table lacks. A real name server that never had an entry sends no table.
    let is_old = brokers.iter().any(|(known, broker)| *known == id && broker.acting_master.is_none());
    let tells_order = settings.order_to_brokers && !(is_old && order.is_empty());
    let answer = if tells_order { Answer::body(&json!({"table": order})) } else { Answer::default() };
    let master = brokers.into_iter().find(|(known, _)| *known == MASTER && id != MASTER);
    match master {
        Some((_, master)) => answer.with("masterAddr", master.address).with("haServerAddr", master.replication_address),
        None => answer,
    }
}

/// Whether a slave's set has a living master, as controllers know it, that is in no route yet.
pub(crate) fn lacks_master(state: &State, set: &str, id: u64) -> bool {
    let has_master = || tables::brokers(state, set).iter().any(|(known, _)| *known == MASTER);
    let master =
        || tables::replica_set(state, set)?.master.filter(|master| tables::life(state, set, *master).is_some());
    id != MASTER && !has_master() && master().is_some_and(|master| master != id)
}

/// All clusters with their broker sets: code 106.
pub(crate) fn clusters(state: &State) -> Answer {
    let sets: Vec<BrokerData> = tables::sets(state).iter().filter_map(|set| broker_data(state, set)).collect();
    let mut clusters: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for set in &sets {
        clusters.entry(&set.cluster).or_default().push(&set.broker_name);
    }
    let table: BTreeMap<&str, &BrokerData> = sets.iter().map(|set| (set.broker_name.as_str(), set)).collect();
    Answer::body(&json!({"brokerAddrTable": table, "clusterAddrTable": clusters}))
}

/// The brokers of a set: code 901.
pub(crate) fn members(state: &State, cluster: &str, set: &str) -> Answer {
    let addresses = broker_data(state, set).map(|set| set.broker_addrs).unwrap_or_default();
    Answer::body(&json!({"brokerMemberGroup": {"brokerAddrs": addresses, "brokerName": set, "cluster": cluster}}))
}

/// Which topics a list has.
#[derive(Clone, Copy)]
pub(crate) enum Listed<'a> {
    /// Code 206.
    All,
    /// Code 224.
    OfCluster(&'a str),
    /// Code 311.
    Units,
    /// Code 312.
    UnitSubscriptions,
    /// Code 313.
    UnitSubscriptionsAlone,
}

/// A list of topics.
pub(crate) fn topics(state: &State, listed: Listed<'_>) -> Answer {
    let mut topics = BTreeSet::new();
    for set in tables::sets(state) {
        let is_of = |cluster: &str| tables::brokers(state, &set).iter().any(|(_, broker)| broker.cluster == cluster);
        if matches!(listed, Listed::OfCluster(cluster) if !is_of(cluster)) {
            continue;
        }
        let is_listed = |flag: i32| match listed {
            Listed::All | Listed::OfCluster(_) => true,
            Listed::Units => flag & UNIT != 0,
            Listed::UnitSubscriptions => flag & UNIT_SUBSCRIPTION != 0,
            Listed::UnitSubscriptionsAlone => flag & (UNIT | UNIT_SUBSCRIPTION) == UNIT_SUBSCRIPTION,
        };
        let listed = tables::topics(state, &set).into_iter().filter(|(_, queues)| is_listed(queues.system_flag));
        topics.extend(listed.map(|(topic, _)| topic));
    }
    Answer::body(&json!({"topicList": topics}))
}

/// The topics that brokers make by themselves, named as clusters and sets: code 304.
pub(crate) fn system_topics(state: &State) -> Answer {
    let sets = tables::sets(state);
    let brokers: Vec<Broker> =
        sets.iter().flat_map(|set| tables::brokers(state, set)).map(|(_, broker)| broker).collect();
    let mut topics: BTreeSet<&str> = sets.iter().map(String::as_str).collect();
    topics.extend(brokers.iter().map(|broker| broker.cluster.as_str()));
    let mut list = json!({"topicList": topics});
    if let Some(broker) = brokers.first() {
        list["brokerAddr"] = broker.address.as_str().into();
    }
    Answer::body(&list)
}

/// A setting: code 101.
pub(crate) fn setting(state: &State, namespace: &str, name: &str) -> Answer {
    match tables::settings(state, namespace).remove(name) {
        Some(value) => Answer::default().with("value", value),
        None => {
            let remark = format!("No config item, Namespace: {namespace} Key: {name}");
            Answer::refused(code::QUERY_NOT_FOUND, remark)
        }
    }
}

/// The settings of a namespace: code 219.
pub(crate) fn settings(state: &State, namespace: &str) -> Answer {
    let table = tables::settings(state, namespace);
    if table.is_empty() {
        return Answer::refused(code::QUERY_NOT_FOUND, format!("No config item, Namespace: {namespace}"));
    }
    Answer::body(&json!({"table": table}))
}
