//! The decisions of a controller: IDs of brokers, masters, and replicas in sync.
//!
//! A new master has every message that the old one acknowledged: it is one of the replicas in sync, and a set whose replicas in sync
//! are all dead waits for one of them. Epochs only rise, also above those that brokers know and the state does not, as after a
//! restored backup. A set whose brokers know more than the state waits for all of them: see [`crate::migration`].
//! The asking member may object to a replica in sync: see [`crate::progress`].

use std::cmp::Reverse;
use std::collections::BTreeSet;

use node::Context;
use prost::Message as _;
use serde_json::json;
use state::{LeaseId, State, Transaction};

use super::takeover::{begin, forget_former_id, note_position};
use super::{PROTOCOL, decisions};
use crate::command::{
    AlterInSync, ApplyId, BrokerDown, Candidate, CleanMetadata, ElectMaster, Objection, RegisterReplica, ReplicaUp,
};
use crate::error::code;
use crate::migration::{self, EPOCH_GAP};
use crate::query::replicas::{in_sync, master_fields};
use crate::tables::{self, ALIVE, Replica, ReplicaSet, SETS, key, live_replica, replica_lease};
use crate::wire::Response;

/// How long a replica may be silent before its first heartbeat tells its own time.
const FIRST_TIMEOUT_MILLISECONDS: u64 = 10_000;

/// The most replicas of a set, which share a row. `mqadmin cleanBrokerMetadata` deletes those that are gone.
pub(crate) const REPLICAS_MAX: usize = 1024;

pub(super) fn put(transaction: &mut Transaction<'_>, name: &str, set: &ReplicaSet) {
    transaction.put(SETS, name.as_bytes(), &set.encode_to_vec(), LeaseId::NONE);
}

/// A broker takes an ID. The repetition of the same broker is granted again.
pub(super) fn apply_id(transaction: &mut Transaction<'_>, apply: ApplyId) -> Response {
    let ApplyId { cluster, set: name, id, check_code } = apply;
    let answer = Response::default().with("clusterName", &cluster).with("brokerName", &name);
    let known = tables::replica_set(transaction.state(), &name);
    let is_first = known.is_none();
    let mut set = known.unwrap_or_else(|| ReplicaSet { cluster, next_id: 1, ..ReplicaSet::default() });
    let refused = match set.replicas.get(&id) {
        Some(replica) if replica.check_code == check_code => return answer,
        Some(_) => true,
        // 0 is the ID of masters in routes.
        None => id == 0 || is_first && id != 1 || set.replicas.len() >= REPLICAS_MAX,
    };
    if refused {
        let remark = format!("Fail to apply brokerId: {id} in broker-set: {name}");
        return Response::refused(code::CONTROLLER_BROKER_ID_INVALID, remark);
    }
    let address = check_code.split(';').next().unwrap_or_default().to_owned();
    forget_former_id(transaction.state(), &name, &mut set, &address);
    set.replicas.insert(id, Replica { address, check_code, is_new: true, reported: None });
    set.next_id = set.next_id.max(id.saturating_add(1));
    put(transaction, &name, &set);
    answer
}

/// A broker starts, perhaps at a new address. It learns the master, if there is a living one. A new replica asks for it after its
/// first heartbeat: a slave drops the messages that its master lacks.
pub(super) fn join(context: &Context, transaction: &mut Transaction<'_>, join: RegisterReplica) -> Response {
    let RegisterReplica { set: name, id, address } = join;
    let known = tables::replica_set(transaction.state(), &name);
    let Some(mut set) = known.filter(|set| set.replicas.contains_key(&id)) else {
        let remark = format!(
            "BrokerId: {id} hasn't been registered in broker-set: {name}. The set got its master without this broker. Delete the \
             broker's file brokerIdentity to add it as a new replica"
        );
        return Response::refused(code::CONTROLLER_BROKER_NEED_TO_BE_REGISTERED, remark);
    };

    if let Some((_, other)) = live_replica(transaction.state(), &name, id).filter(|(_, other)| *other != address) {
        let remark = format!(
            "BrokerId: {id} of broker-set: {name} belongs to the living broker {other}. If both brokers run, delete the file \
             brokerIdentity of this one"
        );
        return Response::refused(code::CONTROLLER_BROKER_ID_INVALID, remark);
    }

    let before = set.clone();
    let replica = set.replicas.get_mut(&id).expect("the set has this replica");
    let is_new = replica.is_new;
    replica.address.clone_from(&address);
    replica.reported = None;
    // A restart may have cost it messages, which its slaves would drop as well. So an election compares the logs.
    if set.master == Some(id) {
        vacate(&mut set, format!("master {id} restarted"));
    }
    set.former_master.take_if(|former| *former == id);
    if set != before {
        put(transaction, &name, &set);
    }

    let mut answer = Response::body(&in_sync(&set)).with("clusterName", &set.cluster).with("brokerName", &name);
    if !is_new && set.master.is_some_and(|master| replica_lease(transaction.state(), &name, master).is_some()) {
        answer.fields.extend(master_fields(&set));
    }

    mark_alive(context, transaction, &name, id, &address, FIRST_TIMEOUT_MILLISECONDS);
    answer
}

/// Notes that a replica lives, as long as it is heard.
pub(super) fn mark_alive(
    context: &Context,
    transaction: &mut Transaction<'_>,
    set: &str,
    id: u64,
    address: &str,
    timeout: u64,
) {
    let key = key(set, &id.to_be_bytes());
    let row = transaction.state().get(ALIVE, &key);
    let known = row.map(|row| (row.lease(), row.value() == address.as_bytes()));
    let lease = known.map_or_else(|| transaction.state().unused_lease(context.random), |(lease, _)| lease);
    if transaction.state().lease(lease).is_none_or(|lease| lease.ttl_milliseconds != timeout) {
        transaction.grant(lease, timeout, PROTOCOL.0);
    }
    if known != Some((lease, true)) {
        transaction.put(ALIVE, &key, address.as_bytes(), lease);
    }
}

/// A replica is heard that was not alive. A set that waits for it gets its master back.
pub(super) fn replica_up(context: &Context, transaction: &mut Transaction<'_>, replica_up: &ReplicaUp) -> Response {
    let ReplicaUp { set: name, id, address, timeout_milliseconds, candidates, objections } = replica_up;
    let Some(set) = tables::replica_set(transaction.state(), name).filter(|set| set.replicas.contains_key(id)) else {
        return Response::default();
    };
    mark_alive(context, transaction, name, *id, address, *timeout_milliseconds);
    if set.master.is_none() && set.in_sync.contains(id) {
        let cause = format!("replica {id} is back");
        choose(transaction, name, set, Requester::Member, (candidates, objections), &cause);
    }
    Response::default()
}

/// A broker is dead. Sets that had it as master get another one.
pub(super) fn broker_down(context: &Context, transaction: &mut Transaction<'_>, down: &BrokerDown) {
    let living = tables::live_replicas(transaction.state());
    for (name, id, _, lease) in living.into_iter().filter(|(_, _, address, _)| *address == down.address) {
        transaction.revoke(lease);
        if let Some(set) = tables::replica_set(transaction.state(), &name).filter(|set| set.master == Some(id)) {
            decisions::watch_master(context, transaction, &name, (&down.evidence, &down.candidates), |transaction| {
                choose(transaction, &name, set, Requester::Member, (&down.candidates, &down.objections), &down.cause)
            });
        }
    }
}

/// For whom a master is chosen.
#[derive(Clone, Copy)]
enum Requester {
    /// A member noticed that there is none.
    Member,
    Replica(u64),
    /// The new master is this replica, or there is none.
    Designated(u64),
}

/// What came of an election.
enum Elected {
    New(ReplicaSet),
    /// The master lives, and nothing changed.
    Same(ReplicaSet),
    NoCandidate,
    /// The set waits for its replicas, for this reason.
    Later(String),
}

/// Chooses the master of a set.
fn choose(
    transaction: &mut Transaction<'_>,
    name: &str,
    mut set: ReplicaSet,
    requester: Requester,
    (candidates, objections): (&[Candidate], &[Objection]),
    cause: &str,
) -> Elected {
    let candidates: Vec<&Candidate> = candidates.iter().filter(|candidate| candidate.set == name).collect();
    let newest = candidates.iter().map(|candidate| candidate.epoch).max().unwrap_or(0);
    if matches!(requester, Requester::Designated(id) if !set.replicas.contains_key(&id)) {
        return Elected::NoCandidate;
    }

    // A broker knows a later epoch than the row, as after a restore. The row may then lack the replica with the newest
    // messages, so the set waits unless it knows all replicas and hears them.
    if set.takeover.is_none() && newest > set.last_master_epoch() {
        let is_heard = |id: &u64| candidates.iter().any(|heard| heard.id == *id);
        let is_foreign = |heard: &&Candidate| {
            heard.epoch > set.last_master_epoch() && set.replicas.get(&heard.id).is_none_or(|replica| replica.is_new)
        };
        let is_complete = set.master_epoch > 0 && !candidates.iter().any(is_foreign);
        if !is_complete || !set.replicas.keys().all(is_heard) {
            begin(&mut set, is_complete, "the brokers know newer epochs than the cluster");
            put(transaction, name, &set);
        }
    }
    if set.takeover.is_some() {
        return take_over(transaction, name, set, requester);
    }

    // An objection to a replica that is down decides nothing.
    let is_relevant = |objection: &&Objection| {
        objection.set == name && replica_lease(transaction.state(), name, objection.id).is_some()
    };
    let objections: Vec<&Objection> = objections.iter().filter(is_relevant).collect();

    match preferred(transaction.state(), name, &set, requester, &candidates, &objections) {
        Some(master) if set.master == Some(master) && newest <= set.master_epoch => Elected::Same(set),
        Some(master) => {
            if newest > set.last_master_epoch() {
                set.former_master = None;
            }
            // The new epoch must be above all that the brokers know, or they would ignore it.
            set.master_epoch = set.master_epoch.max(newest);
            appoint(transaction, name, set, master, 1, cause)
        }
        None => {
            // A silent master loses its role even without a successor.
            if set.master.is_some_and(|master| replica_lease(transaction.state(), name, master).is_none()) {
                let cause = match objections.first() {
                    Some(Objection { id, reason, .. }) => format!("{cause}; replica {id} {reason}"),
                    None => format!("{cause}; no replica in sync is alive"),
                };
                vacate(&mut set, cause);
                put(transaction, name, &set);
            }
            Elected::NoCandidate
        }
    }
}

/// Leaves a set without a master, in a new epoch.
fn vacate(set: &mut ReplicaSet, cause: String) {
    set.former_master = set.master.take();
    set.master_epoch = set.master_epoch.saturating_add(1);
    set.cause = cause;
}

/// Ends the wait of a set, if a replica may be its master.
fn take_over(transaction: &mut Transaction<'_>, name: &str, mut set: ReplicaSet, requester: Requester) -> Elected {
    let designated = if let Requester::Designated(id) = requester { Some(id) } else { None };
    let master = match migration::choose_master(transaction.state(), name, &set, designated) {
        Ok(master) => master,
        Err(cause) => return Elected::Later(cause),
    };
    set.takeover = None;
    set.former_master = None;
    for replica in set.replicas.values_mut() {
        set.master_epoch = set.master_epoch.max(replica.position().map_or(0, |position| position.epoch));
        replica.is_new = false;
        replica.reported = None;
    }
    let cause = format!("{}; all replicas are there, and this one has the newest messages", set.cause);
    appoint(transaction, name, set, master, EPOCH_GAP, &cause)
}

/// Makes a replica the master. Both epochs rise by `step`.
fn appoint(
    transaction: &mut Transaction<'_>,
    name: &str,
    mut set: ReplicaSet,
    master: u64,
    step: i32,
    cause: &str,
) -> Elected {
    // A master that was only silent keeps its slaves. Its heartbeat may also be a late one of a dead process.
    let in_sync = if set.former_master.take() == Some(master) { set.in_sync.clone() } else { vec![master] };
    set.master = Some(master);
    set.master_epoch = set.master_epoch.saturating_add(step);
    set.in_sync_epoch = set.in_sync_epoch.saturating_add(step);
    set_in_sync(&mut set, in_sync);
    cause.clone_into(&mut set.cause);
    put(transaction, name, &set);
    Elected::New(set)
}

/// Replicas in sync have the messages of this set and no others.
fn set_in_sync(set: &mut ReplicaSet, in_sync: Vec<u64>) {
    for (_, replica) in set.replicas.iter_mut().filter(|(id, _)| in_sync.contains(id)) {
        replica.is_new = false;
        replica.reported = None;
    }
    set.in_sync = in_sync;
}

/// The replica that is to be the master.
fn preferred(
    state: &State,
    name: &str,
    set: &ReplicaSet,
    requester: Requester,
    candidates: &[&Candidate],
    objections: &[&Objection],
) -> Option<u64> {
    let rank = |id: u64| {
        let heard = candidates.iter().find(|candidate| candidate.id == id);
        let heard = heard.map(|heard| (heard.epoch, heard.max_offset, Reverse(heard.priority)));
        (heard, Reverse(id))
    };
    let is_alive = |id: &u64| replica_lease(state, name, *id).is_some();

    // The state is older than the brokers, or has no master yet: the replicas in sync are unknown. The newest one is chosen.
    let is_unknown = set.master_epoch == 0 || candidates.iter().any(|heard| heard.epoch > set.last_master_epoch());
    if is_unknown {
        let requester = match requester {
            Requester::Member if set.master_epoch == 0 => return None,
            Requester::Member => None,
            Requester::Replica(id) | Requester::Designated(id) => set.replicas.contains_key(&id).then_some(id),
        };
        let messages = |id: &u64| {
            let heard = candidates.iter().find(|heard| heard.id == *id);
            (heard.map_or((-1, 0), |heard| (heard.epoch, heard.max_offset)), Some(*id) == requester, rank(*id))
        };
        return set.replicas.keys().copied().filter(|id| Some(*id) == requester || is_alive(id)).max_by_key(messages);
    }

    // Only a replica in sync can have all acknowledged messages.
    let living: Vec<u64> = set.in_sync.iter().copied().filter(is_alive).collect();

    // An operator's choice overrides objections. If a tool has deleted all replicas in sync, no other one can come.
    if let Requester::Designated(id) = requester {
        let may_lead = if set.in_sync.is_empty() { is_alive(&id) } else { living.contains(&id) };
        return may_lead.then_some(id);
    }

    // The present or last master has all messages, so it stays if it lives.
    if let Some(master) = set.master.or(set.former_master)
        && living.contains(&master)
    {
        return Some(master);
    }

    let is_safe = |id: &u64| objections.iter().all(|objection| objection.id != *id);
    living.into_iter().filter(is_safe).max_by_key(|id| rank(*id))
}

/// A broker, a tool or a member asks for a master.
pub(super) fn elect(transaction: &mut Transaction<'_>, elect: &ElectMaster) -> Response {
    let ElectMaster { set: name, id, is_designated, candidates, objections, cause, .. } = elect;
    let known = tables::replica_set(transaction.state(), name);
    let Some(mut set) = known.filter(|set| *is_designated || id.is_none_or(|id| set.replicas.contains_key(&id))) else {
        return Response::refused(code::CONTROLLER_BROKER_NEED_TO_BE_REGISTERED, "Broker hasn't been registered");
    };

    let requester = match *id {
        Some(id) if *is_designated => Requester::Designated(id),
        Some(id) => Requester::Replica(id),
        None => Requester::Member,
    };
    if let Requester::Replica(id) = requester {
        note_election_request(transaction, name, &mut set, id, candidates);
        if set.takeover.is_none() && set.replicas[&id].is_held_back() {
            let remark =
                format!("the new replica {id} has messages, and waits until the heartbeats of a master arrive");
            return Response::refused(code::CONTROLLER_ELECT_MASTER_FAILED, remark);
        }
    }

    let described = |set: &ReplicaSet| {
        let addresses: std::collections::BTreeMap<_, _> =
            set.replicas.iter().map(|(id, replica)| (id, &replica.address)).collect();
        let group = json!({"brokerAddrs": addresses, "brokerName": name, "cluster": set.cluster});
        let answer = Response::body(&json!({"brokerMemberGroup": group, "syncStateSet": set.in_sync}));
        Response { fields: master_fields(set), ..answer }
    };

    // A replica may ask before a member has noticed that the master's lease ended.
    let silent = set.master.filter(|master| replica_lease(transaction.state(), name, *master).is_none());
    let cause = match silent {
        Some(master) if id.is_some() => format!("the heartbeats of master {master} ended, and {cause}"),
        _ => cause.clone(),
    };

    match (choose(transaction, name, set, requester, (candidates, objections), &cause), id) {
        (Elected::New(set), _) => described(&set),
        (Elected::Same(set), _) => {
            let master = set.master.unwrap_or_default();
            let remark =
                format!("The old master {master} is still alive, not need to elect new master for broker {name}");
            Response { code: code::CONTROLLER_MASTER_STILL_EXIST, remark: Some(remark), ..described(&set) }
        }
        (Elected::Later(cause), _) => Response::refused(code::CONTROLLER_ELECT_MASTER_FAILED, cause),
        (Elected::NoCandidate, Some(_)) => {
            Response::refused(code::CONTROLLER_ELECT_MASTER_FAILED, "Failed to elect a new master")
        }
        (Elected::NoCandidate, None) => {
            let remark = "Old master has down and failed to elect a new broker master";
            Response::refused(code::CONTROLLER_MASTER_NOT_AVAILABLE, remark)
        }
    }
}

/// A replica asks for a master. In a set that waits, only a broker without a role does so.
fn note_election_request(
    transaction: &mut Transaction<'_>,
    name: &str,
    set: &mut ReplicaSet,
    id: u64,
    candidates: &[Candidate],
) {
    let before = set.clone();
    if let Some(heard) = candidates.iter().find(|heard| heard.id == id && set.replicas[&id].is_new) {
        note_position(set, heard, candidates);
    }
    if let Some(replica) = set.replicas.get_mut(&id)
        && set.takeover.is_some()
    {
        replica.reported.get_or_insert_default().has_asked = true;
    }
    if *set != before {
        put(transaction, name, set);
    }
}

/// The master tells which replicas are in sync.
pub(super) fn alter_in_sync(transaction: &mut Transaction<'_>, alter: AlterInSync) -> Response {
    let AlterInSync { set: name, master, master_epoch, in_sync: wanted, in_sync_epoch } = alter;
    let failed = |remark: &str| Response::refused(code::CONTROLLER_ALTER_SYNC_STATE_SET_FAILED, remark);
    let Some(mut set) = tables::replica_set(transaction.state(), &name) else {
        return failed("Broker metadata is not existed");
    };

    let wanted: BTreeSet<u64> = wanted.into_iter().collect();
    if wanted == set.in_sync.iter().copied().collect() {
        return failed("The newSyncStateSet is equal with oldSyncStateSet, no needed to update syncStateSet");
    }

    let refused = |code, what: &str, present: &dyn std::fmt::Display, given: &dyn std::fmt::Display| {
        let remark = format!(
            "Rejecting alter syncStateSet request because the current {what} is:{{{present}}}, not {{{given}}}"
        );
        Response::refused(code, remark)
    };
    if set.master != Some(master) {
        let present = set.master.map_or_else(|| "null".to_owned(), |master| master.to_string());
        return refused(code::CONTROLLER_INVALID_MASTER, "leader", &present, &master);
    }
    if set.master_epoch != master_epoch {
        return refused(code::CONTROLLER_FENCED_MASTER_EPOCH, "master epoch", &set.master_epoch, &master_epoch);
    }
    if set.in_sync_epoch != in_sync_epoch {
        let code = code::CONTROLLER_FENCED_SYNC_STATE_SET_EPOCH;
        return refused(code, "syncStateSet epoch", &set.in_sync_epoch, &in_sync_epoch);
    }

    for id in &wanted {
        let because =
            |why: &str| format!("Rejecting alter syncStateSet request because the replicas {{{id}}} don't {why}");
        if !set.replicas.contains_key(id) {
            return Response::refused(code::CONTROLLER_INVALID_REPLICAS, because("exist"));
        }
        if replica_lease(transaction.state(), &name, *id).is_none() {
            return Response::refused(code::CONTROLLER_BROKER_NOT_ALIVE, because("alive"));
        }
    }
    if !wanted.contains(&master) {
        return failed(&format!(
            "Rejecting alter syncStateSet request because the newSyncStateSet don't contains origin leader {{{master}}}"
        ));
    }

    set_in_sync(&mut set, wanted.into_iter().collect());
    set.in_sync_epoch = set.in_sync_epoch.saturating_add(1);
    put(transaction, &name, &set);
    Response::body(&in_sync(&set)).with("newSyncStateSetEpoch", set.in_sync_epoch)
}

/// A tool deletes replicas, or the whole set.
pub(super) fn clean(transaction: &mut Transaction<'_>, clean: &CleanMetadata) -> Response {
    let CleanMetadata { set: name, ids, with_living } = clean;
    let refused = |remark| Response::refused(code::CONTROLLER_INVALID_CLEAN_BROKER_METADATA, remark);
    let Some(mut set) = tables::replica_set(transaction.state(), name) else {
        return refused(format!("Broker {name} is not existed,clean broker data failure."));
    };

    let ids: Vec<u64> = if ids.is_empty() { set.replicas.keys().copied().collect() } else { ids.clone() };
    let living = ids.iter().find(|id| replica_lease(transaction.state(), name, **id).is_some());
    if let Some(id) = living
        && !with_living
    {
        return refused(format!("Broker [{name},  {id}] is still alive, clean up failure"));
    }

    for id in ids {
        if let Some(lease) = replica_lease(transaction.state(), name, id) {
            transaction.revoke(lease);
        }
        set.replicas.remove(&id);
        set.in_sync.retain(|replica| *replica != id);
    }

    if set.replicas.is_empty() {
        transaction.delete(SETS, name.as_bytes());
        return Response::default();
    }

    if set.master.is_some_and(|master| !set.replicas.contains_key(&master)) {
        vacate(&mut set, "a tool deleted the master".to_owned());
    }
    set.in_sync_epoch = set.in_sync_epoch.saturating_add(1);
    put(transaction, name, &set);
    Response::default()
}
