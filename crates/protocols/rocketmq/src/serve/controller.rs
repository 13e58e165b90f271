//! The requests of brokers and tools to a controller.

use std::collections::BTreeSet;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

use node::{Interest, View};
use serde::Deserialize;
use tokio::time::timeout;
use tracing::warn;

use super::client::{Client, Reply};
use super::liveness::objections;
use super::requests::{decide, lookup_name, name, with_leader};
use super::{PROTOCOL_NAME, Shared, previous_controllers};
use crate::command::{
    AdoptReplica, AlterInSync, ApplyId, Candidate, CleanMetadata, ElectMaster, Kind, RegisterReplica, ReplicaUp,
    ReportPosition,
};
use crate::error::code;
use crate::migration::Position;
use crate::prepare::REPLICAS_MAX;
use crate::progress::Heartbeat;
use crate::query::replicas;
use crate::tables;
use crate::wire::json::List;
use crate::wire::{Frame, Response};

/// The codes of requests, by the names of the real server.
pub(super) mod request {
    pub(super) const BROKER_HEARTBEAT: i32 = 904;
    pub(super) const CONTROLLER_ALTER_SYNC_STATE_SET: i32 = 1001;
    pub(super) const CONTROLLER_ELECT_MASTER: i32 = 1002;
    pub(super) const CONTROLLER_REGISTER_BROKER: i32 = 1003;
    pub(super) const CONTROLLER_GET_REPLICA_INFO: i32 = 1004;
    pub(super) const CONTROLLER_GET_METADATA_INFO: i32 = 1005;
    pub(crate) const CONTROLLER_GET_SYNC_STATE_DATA: i32 = 1006;
    pub(super) const UPDATE_CONTROLLER_CONFIG: i32 = 1009;
    pub(super) const GET_CONTROLLER_CONFIG: i32 = 1010;
    pub(super) const CLEAN_BROKER_DATA: i32 = 1011;
    pub(super) const CONTROLLER_GET_NEXT_BROKER_ID: i32 = 1012;
    pub(super) const CONTROLLER_APPLY_BROKER_ID: i32 = 1013;
}

/// The lowest and the highest time that a replica may be silent.
const TIMEOUT_MILLISECONDS: std::ops::RangeInclusive<u64> = 1000..=119_999;
/// Also the lowest time of a broker without a master, which sends a heartbeat only every five seconds.
const DEFAULT_TIMEOUT_MILLISECONDS: u64 = 10_000;
/// Brokers send a heartbeat each second.
const HEARTBEAT_VALIDITY_MIN: Duration = Duration::from_millis(1500);
/// The priority of a broker that does not tell one: the lowest.
const DEFAULT_PRIORITY: i32 = i32::MAX;
/// How long the last order of the previous controllers may take to reach a broker, and that broker to register its role.
const LAST_NOTIFICATION_DELAY: Duration = Duration::from_secs(3);
/// How long an election waits for the first heartbeat of its replica. Brokers wait three seconds.
const FIRST_HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(2);

/// Answers a request to a controller; none if it is another one.
pub(super) fn reply(client: &Arc<Client>, view: &View, frame: &Frame) -> Option<Reply> {
    let shared = &client.shared;
    let field = |name: &str| lookup_name(frame, name);
    let kind = match frame.code {
        request::BROKER_HEARTBEAT => {
            return heartbeat(client, view, frame).unwrap_or_else(|refusal| Some(Reply::Now(refusal)));
        }
        request::CONTROLLER_GET_METADATA_INFO => return Some(Reply::Now(metadata(shared))),
        request::CONTROLLER_GET_REPLICA_INFO => return Some(Reply::Now(replicas::of_set(view, field("brokerName")))),
        request::CONTROLLER_GET_NEXT_BROKER_ID => return Some(next_id(shared, view, frame).unwrap_or_else(Reply::Now)),
        request::CONTROLLER_GET_SYNC_STATE_DATA => return Some(sets(client, view, frame).unwrap_or_else(Reply::Now)),
        request::GET_CONTROLLER_CONFIG => return Some(Reply::Now(super::requests::configuration(shared))),
        request::UPDATE_CONTROLLER_CONFIG => return Some(Reply::Now(super::requests::no_configuration())),
        request::CONTROLLER_APPLY_BROKER_ID => apply_id(frame),
        request::CONTROLLER_REGISTER_BROKER => return Some(join(client, view, frame).unwrap_or_else(Reply::Now)),
        request::CONTROLLER_ELECT_MASTER => return Some(elect(client, frame).unwrap_or_else(Reply::Now)),
        request::CONTROLLER_ALTER_SYNC_STATE_SET => alter_in_sync(client, frame),
        request::CLEAN_BROKER_DATA => clean(frame),
        _ => return None,
    };
    Some(with_leader(client, kind))
}

fn invalid(what: &str) -> Response {
    Response::refused(code::CONTROLLER_INVALID_REQUEST, format!("invalid request: {what}"))
}

/// A number that may be missing. `T` is its type in Java.
fn optional<T: FromStr>(frame: &Frame, field: &str) -> Result<Option<T>, Response> {
    frame.optional_number(field).map_err(|remark| invalid(&remark))
}

fn number<T: FromStr>(frame: &Frame, field: &str) -> Result<T, Response> {
    frame.number(field).map_err(|remark| invalid(&remark))
}

/// A number as the ID of a replica. Those start at 1, so a lower one is refused with the code for an unknown replica.
fn replica_id(id: i64, unknown: i32) -> Result<u64, Response> {
    let known = u64::try_from(id).ok().filter(|id| *id > 0);
    known.ok_or_else(|| Response::refused(unknown, format!("no replica has the ID {id}: IDs start at 1")))
}

/// A heartbeat of a replica. None if it is left to the name server, which gets heartbeats without an ID.
fn heartbeat(client: &Client, view: &View, frame: &Frame) -> Result<Option<Reply>, Response> {
    let shared = &client.shared;
    let name = name(frame, "brokerName")?;
    let address = self::name(frame, "brokerAddr")?;
    let Some(id) = optional::<i64>(frame, "brokerId")? else {
        let has_route = tables::broker_at(view, &name, &address).is_some();
        let refusal = || Response::refused(code::CONTROLLER_INVALID_REQUEST, "Heart beat with empty brokerId");
        return if has_route { Ok(None) } else { Err(refusal()) };
    };

    let epoch: Option<i32> = optional(frame, "epoch")?;
    let max_offset = optional(frame, "maxOffset")?.unwrap_or(-1);
    let priority = optional(frame, "electionPriority")?.unwrap_or(DEFAULT_PRIORITY).into();
    let confirm_offset = optional(frame, "confirmOffset")?.unwrap_or(-1);
    let own_timeout = optional::<i64>(frame, "heartbeatTimeoutMills")?;
    let own_timeout = own_timeout.map_or(DEFAULT_TIMEOUT_MILLISECONDS, |timeout| timeout.max(0).unsigned_abs());

    let (Ok(id @ 1..), Some(set)) = (u64::try_from(id), tables::replica_set(view, &name)) else { return Ok(None) };
    let replica = set.replicas.get(&id);
    let waits = set.takeover.is_some();
    if replica.is_none() && !(waits && epoch.is_some()) {
        return Ok(None);
    }

    let heard = Candidate { set: name.clone(), id, epoch: epoch.unwrap_or(-1), max_offset, priority };
    let is_settled =
        shared.heartbeats.note(view, heard.clone()) >= Duration::from_millis(own_timeout) + LAST_NOTIFICATION_DELAY;

    let lowest = if waits { DEFAULT_TIMEOUT_MILLISECONDS } else { *TIMEOUT_MILLISECONDS.start() };
    let timeout_milliseconds = own_timeout.clamp(lowest, *TIMEOUT_MILLISECONDS.end());
    let is_routed_master = (tables::count_of_set(view, tables::BROKERS, &name) > 0)
        .then(|| tables::broker_at(view, &name, &address).is_some_and(|(id, ..)| id == tables::MASTER));
    let valid_for = heartbeat_validity(shared, timeout_milliseconds);
    let heartbeat = Heartbeat { id, max_offset, confirm_offset, is_routed_master, valid_for };
    shared.heartbeats.note_progress(view, &name, &set, heartbeat);

    let lease = tables::live_replica(view, &name, id).filter(|(lease, known)| {
        *known == address && view.lease(*lease).is_some_and(|lease| lease.ttl_milliseconds == timeout_milliseconds)
    });
    if let Some((lease, _)) = lease {
        client.touch(lease);
    }

    let is_reported = match replica {
        Some(replica) if waits => replica.reported.is_some_and(|reported| {
            reported.position == Some(Position::of(&heard)) && (reported.is_settled || !is_settled) && lease.is_some()
        }),
        Some(replica) => !replica.is_new,
        None => false,
    };
    let objections = if set.is_vacant() || lease.is_none() { objections(shared, view, &name) } else { Vec::new() };
    // The leader may not hear this replica.
    let may_follow =
        set.is_vacant() && set.in_sync.contains(&id) && objections.iter().all(|objection| objection.id != id);
    if is_reported && lease.is_some() && !may_follow {
        return Ok(None);
    }

    let candidates = shared.heartbeats.candidates(view, &name);
    let kind = if may_follow || !waits && lease.is_none() {
        Kind::ReplicaUp(ReplicaUp { set: name, id, address, timeout_milliseconds, candidates, objections })
    } else {
        let cluster = self::name(frame, "clusterName")?;
        Kind::ReportPosition(ReportPosition { cluster, address, timeout_milliseconds, heard, is_settled, candidates })
    };
    Ok(Some(with_leader(client, Ok(kind))))
}

/// The time after which a replica counts as silent. A slave that vanishes with its master does so before the master counts as dead.
fn heartbeat_validity(shared: &Shared, timeout_milliseconds: u64) -> Duration {
    let timeout = Duration::from_millis(timeout_milliseconds);
    let probe_after = shared.settings.probe_after;
    let until_dead = if probe_after.is_zero() { timeout } else { timeout.min(probe_after) };
    (until_dead * 2 / 3).max(HEARTBEAT_VALIDITY_MIN)
}

/// The next free ID. The previous controllers are asked first: they may have given IDs of this set.
fn next_id(shared: &Arc<Shared>, view: &View, frame: &Frame) -> Result<Reply, Response> {
    let cluster = name(frame, "clusterName")?;
    let set = name(frame, "brokerName")?;
    if tables::replica_set(view, &set).is_some() || shared.settings.previous_controllers().next().is_none() {
        return Ok(Reply::Now(replicas::next_id(view, &cluster, &set)));
    }
    let shared = Arc::clone(shared);
    Ok(Reply::later(async move {
        match previous_controllers::import(&shared, std::slice::from_ref(&set)).await.into_values().next() {
            None => replicas::next_id(&shared.member.view(), &cluster, &set),
            Some(problem) => logged(&shared, &format!("of set {set}"), Response::refused(code::SYSTEM_ERROR, problem)),
        }
    }))
}

/// Logs a refusal that keeps a broker from starting.
fn logged(shared: &Shared, broker: &str, answer: Response) -> Response {
    if let Some(remark) = &answer.remark
        && shared.heartbeats.should_log_refusal(broker)
    {
        warn!(code = answer.code, "refuses RocketMQ broker {broker}: {remark}");
    }
    answer
}

fn sets(client: &Arc<Client>, view: &View, frame: &Frame) -> Result<Reply, Response> {
    if frame.field(previous_controllers::ASKED_BY_MEMBER).is_some() {
        return Err(invalid("rocketmq.previous_controllers names a member of Conclave"));
    }
    let mut names = match client.read_json::<List<String>>(&frame.body) {
        Ok(List(names)) => names,
        Err(_) if frame.body.is_empty() => Vec::new(),
        Err(error) => return Err(invalid(&format!("the body is no list of broker names: {error}"))),
    };
    names.retain(|name| view.get(tables::SETS, name.as_bytes()).is_some());
    let names: BTreeSet<String> = names.into_iter().collect();
    Ok(client.read(view, view.table_bytes(tables::SETS), move |state, limit| replicas::of_sets(state, &names, limit)))
}

/// The ensemble as a group of controllers. A broker asks the leader's address alone, until it asks for the group again.
fn metadata(shared: &Shared) -> Response {
    let status = shared.member.status();
    let address = |member: &node::MemberStatus| member.client.get(PROTOCOL_NAME).cloned();
    let peers = status.members.iter().filter_map(|member| Some(format!("{}:{};", member.name, address(member)?)));
    let peers: String = peers.collect();
    // Without a majority, another member may lead already. A broker that is told of no leader asks the next member.
    let leader = status.leader.filter(|leader| *leader != status.id || shared.member.is_confirmed_leader());
    let leader = leader.and_then(|leader| status.member(leader));
    // A leader that serves no brokers is stood in for by this member.
    let leader = leader.filter(|leader| address(leader).is_some()).or_else(|| leader.and(status.member(status.id)));
    let answer = Response::default().with("group", &status.ensemble).with("peers", peers);
    match leader {
        Some(leader) => answer
            .with("controllerLeaderId", &leader.name)
            .with("controllerLeaderAddress", address(leader).unwrap_or_else(|| shared.address.to_string()))
            .with("isLeader", leader.id == status.id),
        None => answer.with("isLeader", false),
    }
}

fn apply_id(frame: &Frame) -> Result<Kind, Response> {
    Ok(Kind::ApplyId(ApplyId {
        cluster: name(frame, "clusterName")?,
        set: name(frame, "brokerName")?,
        id: replica_id(number(frame, "appliedBrokerId")?, code::CONTROLLER_BROKER_ID_INVALID)?,
        check_code: name(frame, "registerCheckCode")?,
    }))
}

fn join(client: &Arc<Client>, view: &View, frame: &Frame) -> Result<Reply, Response> {
    let set = name(frame, "brokerName")?;
    let address = name(frame, "brokerAddress")?;
    let id = replica_id(number(frame, "brokerId")?, code::CONTROLLER_BROKER_NEED_TO_BE_REGISTERED)?;
    client.shared.heartbeats.forget(&set, id);
    let is_known = tables::replica_set(view, &set).is_some_and(|set| set.replicas.contains_key(&id));
    let join = RegisterReplica { set, id, address: address.clone() };
    let kind = if is_known {
        Kind::RegisterReplica(join)
    } else {
        Kind::AdoptReplica(AdoptReplica { cluster: name(frame, "clusterName")?, join })
    };
    let client = Arc::clone(client);
    Ok(Reply::later(async move { logged(&client.shared, &address, decide(&client.member, kind).await.0) }))
}

fn elect(client: &Arc<Client>, frame: &Frame) -> Result<Reply, Response> {
    let set = name(frame, "brokerName")?;
    // Tools leave the ID out, or send -1, if any replica may be the master.
    let id = optional::<i64>(frame, "brokerId")?.filter(|id| *id != -1);
    let id = id.map(|id| replica_id(id, code::CONTROLLER_ELECT_MASTER_FAILED)).transpose()?;
    let is_designated = frame.is_true("designateElect");

    let cause = match id {
        Some(id) if is_designated => format!("a tool chose replica {id}"),
        Some(id) => format!("replica {id} asked for a master"),
        None => "a tool asked for a master".to_owned(),
    };

    let client = Arc::clone(client);
    Ok(Reply::later(async move {
        let shared = &client.shared;
        if let Some(id) = id
            && !first_heartbeat(shared, &set, id, is_designated).await
        {
            let remark = "no heartbeat tells whether the broker has messages. Its controllerAddr must name the members";
            let refusal = Response::refused(code::CONTROLLER_ELECT_MASTER_FAILED, remark);
            return logged(shared, &format!("{id} of set {set}"), refusal);
        }

        let view = shared.member.view();
        let objections = objections(shared, &view, &set);
        let candidates = shared.heartbeats.candidates(&view, &set);
        drop(view);
        let elect = ElectMaster { set, id, is_designated, candidates, cause, evidence: String::new(), objections };
        decide(&client.member, Kind::ElectMaster(elect)).await.0
    }))
}

/// Waits until a new or restarted replica has told the end of its log. A broker sends that heartbeat and its election at the same
/// time. Returns false if none comes.
async fn first_heartbeat(shared: &Shared, name: &str, id: u64, is_designated: bool) -> bool {
    let is_unheard = || {
        let view = shared.member.view();
        let Some(set) = tables::replica_set(&view, name) else { return false };
        if set.replicas.get(&id).is_some_and(|replica| replica.is_new && replica.position().is_none()) {
            return shared.heartbeats.candidates(&view, name).iter().all(|heard| heard.id != id);
        }
        !is_designated && set.is_vacant() && set.in_sync.contains(&id) && shared.heartbeats.hears(name, id).is_none()
    };

    // A heartbeat to another member changes the row of the set.
    let changes = shared.member.mailbox();
    changes.watch(tables::SETS, Interest::Exact(name.to_owned().into()), 0);
    let heard = async {
        loop {
            let heartbeat = shared.heartbeats.noted.notified();
            if !is_unheard() {
                return;
            }
            tokio::select! {
                () = heartbeat => {}
                _ = changes.recv() => {}
            }
        }
    };
    timeout(FIRST_HEARTBEAT_TIMEOUT, heard).await.is_ok() || !is_unheard()
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct InSync {
    sync_state_set: List<i64>,
    sync_state_set_epoch: i32,
}

fn alter_in_sync(client: &Client, frame: &Frame) -> Result<Kind, Response> {
    let body: InSync = client.read_json(&frame.body).map_err(|error| {
        Response::refused(code::CONTROLLER_INVALID_REQUEST, format!("invalid syncStateSet: {error}"))
    })?;
    let in_sync = body.sync_state_set.0.iter().map(|id| replica_id(*id, code::CONTROLLER_INVALID_REPLICAS));
    Ok(Kind::AlterInSync(AlterInSync {
        set: name(frame, "brokerName")?,
        master: replica_id(number(frame, "masterBrokerId")?, code::CONTROLLER_INVALID_MASTER)?,
        master_epoch: number(frame, "masterEpoch")?,
        in_sync: in_sync.collect::<Result<_, _>>()?,
        in_sync_epoch: body.sync_state_set_epoch,
    }))
}

fn clean(frame: &Frame) -> Result<Kind, Response> {
    let ids = frame.field("brokerControllerIdsToClean").unwrap_or_default();
    let ids = ids.split(';').map(str::trim).filter(|id| !id.is_empty()).map(|id| {
        id.parse::<i64>().ok().and_then(|id| u64::try_from(id).ok()).ok_or_else(|| {
            let start = format!("{id:.40}");
            let remark = format!("invalid broker ID {start:?}: use numbers, separated by semicolons");
            Response::refused(code::CONTROLLER_INVALID_CLEAN_BROKER_METADATA, remark)
        })
    });
    let ids = ids.take(REPLICAS_MAX + 1).collect::<Result<Vec<u64>, Response>>()?;
    if ids.len() > REPLICAS_MAX {
        let remark = format!("too many broker IDs: a set has at most {REPLICAS_MAX}");
        return Err(Response::refused(code::CONTROLLER_INVALID_CLEAN_BROKER_METADATA, remark));
    }
    let with_living = frame.is_true("isCleanLivingBroker");
    Ok(Kind::CleanMetadata(CleanMetadata { set: name(frame, "brokerName")?, ids, with_living }))
}
