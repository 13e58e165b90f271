//! Responses of a name server, read from a state: routes, clusters, lists of topics and settings. Changes nothing.
//!
//! An answer that grows with the state is written straight from the rows, and allocates at most the `limit` that it is given.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, BinaryHeap, HashMap};
use std::sync::{PoisonError, RwLock};

use bytes::Bytes;
use serde::Serialize;
use serde_json::value::RawValue;
use state::State;

use crate::error::code;
use crate::settings::RocketMqSettings;
use crate::tables::{self, Broker, MASTER, WRITE};
use crate::wire::Response;
use crate::wire::json::{self, Elements, Entries, TooLarge};

/// The namespace of settings for ordered topics.
pub(crate) const ORDER: &str = "ORDER_TOPIC_CONFIG";

/// What a kept answer takes besides its topic and its body.
const CACHE_ENTRY_BYTES: usize = 128;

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
    filter_server_table: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "Option::is_none")]
    order_topic_conf: Option<&'a str>,
    queue_datas: Vec<QueueData<'a>>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    topic_queue_mapping_by_broker: BTreeMap<&'a str, &'a RawValue>,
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
    /// The most bytes of answers that are kept.
    cache_bytes: usize,
    cache: RwLock<Cache>,
}

#[derive(Default)]
struct Cache {
    /// [`tables::changes`] of the state that they were made from.
    changes: u64,
    bytes: usize,
    /// With broker IDs in quotes, and without.
    bodies: [HashMap<String, Bytes>; 2],
}

impl Routes {
    /// No answer yet.
    pub(crate) fn new(settings: &RocketMqSettings) -> Routes {
        Routes {
            tell_order: settings.order_messages,
            acting_master: settings.acting_master,
            cache_bytes: settings.route_cache_bytes,
            ..Routes::default()
        }
    }

    /// The route of a topic, if it is kept.
    pub(crate) fn cached(&self, state: &State, topic: &str, form: Form<'_>) -> Option<Response> {
        // The lock guards complete answers alone, so a panic elsewhere does not spoil them.
        let cache = self.cache.read().unwrap_or_else(PoisonError::into_inner);
        let body = cache.bodies[usize::from(form.has_bare_ids)].get(topic)?;
        let is_valid = cache.changes == tables::changes(state) && form.zone.is_none();
        is_valid.then(|| Response { body: body.clone(), ..Response::default() })
    }

    /// The route of a topic: code 105.
    pub(crate) fn of_topic(
        &self,
        state: &State,
        topic: &str,
        form: Form<'_>,
        limit: usize,
    ) -> Result<Response, TooLarge> {
        let Some(body) = self.encode(state, topic, form, limit).transpose()? else {
            let remark = format!(
                "No topic route info in name server for the topic: {topic}\nSee https://rocketmq.apache.org/docs/bestPractice/06FAQ \
                 for further details."
            );
            return Ok(Response::refused(code::TOPIC_NOT_EXIST, remark));
        };

        let changes = tables::changes(state);
        let mut cache = self.cache.write().unwrap_or_else(PoisonError::into_inner);
        if cache.changes < changes {
            *cache = Cache { changes, ..Cache::default() };
        }
        let bytes = CACHE_ENTRY_BYTES + topic.len() + body.len();
        // Clients choose the names of zones freely, so these routes are not kept.
        if cache.changes == changes && form.zone.is_none() && cache.bytes + bytes <= self.cache_bytes {
            // The copy has no spare capacity.
            let before =
                cache.bodies[usize::from(form.has_bare_ids)].insert(topic.to_owned(), Bytes::copy_from_slice(&body));
            cache.bytes += if before.is_none() { bytes } else { 0 };
        }

        Ok(Response { body, ..Response::default() })
    }

    fn encode(&self, state: &State, topic: &str, form: Form<'_>, limit: usize) -> Option<Result<Bytes, TooLarge>> {
        let sets = tables::sets(state);
        let mut route = Route::default();
        let mut exists = false;

        for set in &sets {
            if let Some(mapping) = tables::mapping(state, set, topic).and_then(|text| serde_json::from_slice(text).ok())
            {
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
            route.order_topic_conf = tables::setting(state, ORDER, topic);
        }
        exists.then(
            || if form.has_bare_ids { json::write_bare(&route, limit) } else { json::write_within(&route, limit) },
        )
    }
}

/// What a broker learns from its registration: the master of its set, and the order of queues.
pub(crate) fn of_broker(
    state: &State,
    tells_order: bool,
    set: &str,
    id: u64,
    limit: usize,
) -> Result<Response, TooLarge> {
    let brokers = tables::brokers(state, set);
    // Brokers before 5.0 end the order of each topic that the table lacks. A real name server that never had an entry sends no table.
    let is_old = brokers.iter().any(|(known, broker)| *known == id && broker.acting_master.is_none());
    let tells_order = tells_order && !(is_old && tables::settings(state, ORDER).next().is_none());
    let answer = if tells_order { table(state, ORDER, limit)? } else { Response::default() };
    let master = brokers.into_iter().find(|(known, _)| *known == MASTER && id != MASTER);
    Ok(match master {
        Some((_, master)) => answer.with("masterAddr", master.address).with("haServerAddr", master.replication_address),
        None => answer,
    })
}

/// Whether a slave's set has a living master, as controllers know it, that is in no route yet.
pub(crate) fn lacks_master(state: &State, set: &str, id: u64) -> bool {
    let has_master = || tables::brokers(state, set).iter().any(|(known, _)| *known == MASTER);
    let master = || {
        tables::replica_set(state, set)?.master.filter(|master| tables::replica_lease(state, set, *master).is_some())
    };
    id != MASTER && !has_master() && master().is_some_and(|master| master != id)
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Clusters<'a> {
    broker_addr_table: BTreeMap<&'a str, &'a BrokerData>,
    cluster_addr_table: BTreeMap<&'a str, Vec<&'a str>>,
}

/// All clusters with their broker sets: code 106.
pub(crate) fn clusters(state: &State, limit: usize) -> Result<Response, TooLarge> {
    let sets: Vec<BrokerData> = tables::sets(state).iter().filter_map(|set| broker_data(state, set)).collect();
    let mut cluster_addr_table: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    for set in &sets {
        cluster_addr_table.entry(&set.cluster).or_default().push(&set.broker_name);
    }
    let broker_addr_table = sets.iter().map(|set| (set.broker_name.as_str(), set)).collect();
    Response::body_within(&Clusters { broker_addr_table, cluster_addr_table }, limit)
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct Members<'a> {
    broker_addrs: BTreeMap<i64, String>,
    broker_name: &'a str,
    cluster: &'a str,
}

/// The brokers of a set: code 901.
pub(crate) fn members(state: &State, cluster: &str, set: &str, limit: usize) -> Result<Response, TooLarge> {
    let broker_addrs = broker_data(state, set).map(|set| set.broker_addrs).unwrap_or_default();
    let members = Members { broker_addrs, broker_name: set, cluster };
    Response::body_within(&json::object("brokerMemberGroup", &members), limit)
}

/// Which topics a list has.
pub(crate) enum Listed {
    /// Code 206.
    All,
    /// Code 224.
    OfCluster(String),
    /// Code 311.
    Units,
    /// Code 312.
    UnitSubscriptions,
    /// Code 313.
    UnitSubscriptionsAlone,
}

impl Listed {
    fn has(&self, system_flag: i32) -> bool {
        match self {
            Listed::All | Listed::OfCluster(_) => true,
            Listed::Units => system_flag & UNIT != 0,
            Listed::UnitSubscriptions => system_flag & UNIT_SUBSCRIPTION != 0,
            Listed::UnitSubscriptionsAlone => system_flag & (UNIT | UNIT_SUBSCRIPTION) == UNIT_SUBSCRIPTION,
        }
    }
}

/// A list of topics.
pub(crate) fn topics(state: &State, listed: &Listed, limit: usize) -> Result<Response, TooLarge> {
    let mut sets = tables::sets(state);
    if let Listed::OfCluster(cluster) = listed {
        sets.retain(|set| tables::brokers(state, set).iter().any(|(_, broker)| broker.cluster == *cluster));
    }
    let of_set = |set: &String| {
        let topics = tables::topics(state, set, "").filter(|(_, queues)| listed.has(queues.system_flag));
        topics.map(|(topic, _)| topic)
    };
    let names = Elements(|| merged(sets.iter().map(of_set).collect()));
    Response::body_within(&json::object("topicList", &names), limit)
}

/// The names of several sorted lists in order, each name once.
fn merged(mut lists: Vec<impl Iterator<Item = String>>) -> impl Iterator<Item = String> {
    let first = lists.iter_mut().enumerate().filter_map(|(place, list)| Some(Reverse((list.next()?, place))));
    let mut heads: BinaryHeap<_> = first.collect();
    std::iter::from_fn(move || {
        loop {
            let Reverse((name, place)) = heads.pop()?;
            heads.extend(lists[place].next().map(|next| Reverse((next, place))));
            if heads.peek().is_none_or(|Reverse((next, _))| *next != name) {
                return Some(name);
            }
        }
    })
}

#[derive(Serialize)]
#[serde(rename_all = "camelCase")]
struct SystemTopics<'a> {
    #[serde(skip_serializing_if = "Option::is_none")]
    broker_addr: Option<&'a str>,
    topic_list: BTreeSet<&'a str>,
}

/// The topics that brokers make by themselves, named as clusters and sets: code 304.
pub(crate) fn system_topics(state: &State, limit: usize) -> Result<Response, TooLarge> {
    let brokers = tables::all_brokers(state);
    let topic_list = brokers.iter().flat_map(|(set, _, broker)| [set.as_str(), &broker.cluster]).collect();
    let broker_addr = brokers.first().map(|(_, _, broker)| broker.address.as_str());
    Response::body_within(&SystemTopics { broker_addr, topic_list }, limit)
}

/// A setting: code 101.
pub(crate) fn setting(state: &State, namespace: &str, name: &str, limit: usize) -> Result<Response, TooLarge> {
    let Some(value) = tables::setting(state, namespace, name) else {
        let remark = format!("No config item, Namespace: {namespace} Key: {name}");
        return Ok(Response::refused(code::QUERY_NOT_FOUND, remark));
    };
    // The value stands in the header. That is written with escapes, into a buffer that doubles.
    let written = json::write_within(&value, 0).err().map_or(0, |TooLarge(bytes)| bytes);
    let needed = value.len() + 2 * written;
    if needed > limit { Err(TooLarge(needed)) } else { Ok(Response::default().with("value", value)) }
}

/// The settings of a namespace: code 219.
pub(crate) fn settings(state: &State, namespace: &str, limit: usize) -> Result<Response, TooLarge> {
    if tables::settings(state, namespace).next().is_none() {
        return Ok(Response::refused(code::QUERY_NOT_FOUND, format!("No config item, Namespace: {namespace}")));
    }
    table(state, namespace, limit)
}

fn table(state: &State, namespace: &str, limit: usize) -> Result<Response, TooLarge> {
    Response::body_within(&json::object("table", &Entries(|| tables::settings(state, namespace))), limit)
}
