//! The decisions that take over a broker set with messages: its replicas, and what they tell of their logs. [`crate::migration`] has the
//! invariant, and chooses the master.

use node::Context;
use state::{State, Transaction};

use super::controller::{self, REPLICAS_MAX, mark_alive, put};
use crate::command::{AdoptReplica, Candidate, Import, ReportPosition};
use crate::error::code;
use crate::migration::{Position, Takeover};
use crate::tables::{self, Replica, ReplicaSet, live_replica, replica_lease};
use crate::wire::Response;

/// From now on the set waits for its replicas. A running master stays one, but gets no change of its replicas in sync.
pub(super) fn begin(set: &mut ReplicaSet, is_complete: bool, cause: &str) {
    if set.takeover.is_none() {
        let master = set.master.take();
        let in_sync = std::mem::take(&mut set.in_sync);
        set.takeover = Some(Takeover { is_complete, imported: Vec::new(), master, in_sync });
        cause.clone_into(&mut set.cause);
    }
}

/// The set, if it may still get replicas and epochs from elsewhere.
fn open_set(state: &State, name: &str) -> Option<ReplicaSet> {
    let set = tables::replica_set(state, name).unwrap_or_else(|| ReplicaSet { next_id: 1, ..ReplicaSet::default() });
    set.is_open().then_some(set)
}

/// Adds a replica whose ID other controllers gave. False if the row is full.
fn add(set: &mut ReplicaSet, id: u64, address: &str) -> bool {
    let has_room = set.replicas.len() < REPLICAS_MAX;
    if has_room {
        set.replicas.insert(id, Replica { address: address.to_owned(), ..Replica::default() });
        set.next_id = set.next_id.max(id.saturating_add(1));
    }
    has_room
}

/// Installations often share the name of a set. The list of another one would count as complete, and could hide the newest replica.
fn is_of_another_installation(state: &State, import: &Import) -> bool {
    let routed = tables::brokers(state, &import.set);
    let is_listed = |address: &String| import.replicas.values().any(|listed| listed == address);
    !routed.is_empty() && !routed.iter().any(|(_, broker)| is_listed(&broker.address))
}

/// What the previous controllers know of a set. A repetition writes nothing, and a set that had a master here ignores it.
pub(super) fn import(transaction: &mut Transaction<'_>, import: &Import) -> Response {
    let Some(mut set) = open_set(transaction.state(), &import.set) else { return Response::default() };
    if is_of_another_installation(transaction.state(), import) {
        let remark = "no broker of this set is known to those controllers, so they belong to another installation";
        return Response::refused(code::SYSTEM_ERROR, remark.to_owned());
    }

    let before = set.clone();
    begin(&mut set, true, "the set comes from the previous controllers");
    let mut takeover = set.takeover.take().expect("the set waits");
    // Brokers that lost their IDs and took new ones here, by their addresses.
    let renamed = set.replicas.values().filter(|replica| !replica.check_code.is_empty() && !takeover.is_complete);
    let mut renamed: Vec<String> = renamed.map(|replica| replica.address.clone()).collect();
    set.next_id = set.next_id.max(import.replicas.keys().last().map_or(1, |id| id.saturating_add(1)));
    for (id, address) in &import.replicas {
        if takeover.imported.contains(id) {
            continue;
        }
        takeover.imported.push(*id);
        let free = match (renamed.iter().position(|known| known == address), set.replicas.get(id)) {
            (Some(place), _) => {
                renamed.swap_remove(place);
                continue;
            }
            (None, Some(holder)) if holder.check_code.is_empty() => continue,
            // Another broker took its ID. The set waits for this one all the same.
            (None, Some(_)) => set.next_id,
            (None, None) => *id,
        };
        if takeover.imported.len() > REPLICAS_MAX || !add(&mut set, free, address) {
            let remark =
                format!("set {} has more than {REPLICAS_MAX} replicas: delete those that are gone", import.set);
            return Response::refused(code::SYSTEM_ERROR, remark);
        }
    }
    takeover.is_complete = true;
    takeover.master = import.master.or(takeover.master);
    takeover.in_sync.clone_from(&import.in_sync);
    set.takeover = Some(takeover);
    set.master_epoch = set.master_epoch.max(import.master_epoch);
    set.in_sync_epoch = set.in_sync_epoch.max(import.in_sync_epoch);
    if set != before {
        put(transaction, &import.set, &set);
    }
    Response::default()
}

/// A broker starts with an ID that the ensemble did not give. A set that has not had a master here takes it.
pub(super) fn adopt(context: &Context, transaction: &mut Transaction<'_>, adopt: AdoptReplica) -> Response {
    let AdoptReplica { cluster, join } = adopt;
    if let Some(mut set) = open_set(transaction.state(), &join.set)
        && !set.replicas.contains_key(&join.id)
        && add(&mut set, join.id, &join.address)
    {
        begin(&mut set, false, "the brokers have IDs from other controllers");
        set.cluster = cluster;
        put(transaction, &join.set, &set);
    }
    controller::join(context, transaction, join)
}

/// A heartbeat of a new replica, or in a set that waits.
pub(super) fn report(context: &Context, transaction: &mut Transaction<'_>, report: &ReportPosition) -> Response {
    let ReportPosition { cluster, address, timeout_milliseconds, heard, is_settled, candidates } = report;
    let name = &heard.set;
    let id = heard.id;
    let Some(mut set) = tables::replica_set(transaction.state(), name) else { return Response::default() };
    let before = set.clone();

    let living_at = live_replica(transaction.state(), name, id).map(|(_, address)| address.to_owned());
    let is_known = set.replicas.contains_key(&id) || set.takeover.is_some() && add(&mut set, id, address);
    if !is_known || living_at.as_ref().is_some_and(|known| known != address) {
        return Response::default();
    }

    let replica = set.replicas.get_mut(&id).expect("the set has this replica");
    replica.address.clone_from(address);
    if living_at.is_none() {
        // It may have had other controllers meanwhile.
        replica.reported = None;
    }
    if set.takeover.is_some() {
        replica.reported.get_or_insert_default().is_settled |= is_settled;
    }
    if set.cluster.is_empty() {
        set.cluster.clone_from(cluster);
    }

    note_position(&mut set, heard, candidates);
    mark_alive(context, transaction, name, id, address, *timeout_milliseconds);
    if set != before {
        put(transaction, name, &set);
    }
    Response::default()
}

/// Notes the end of a replica's log. A new replica may follow the master only if that has all its messages.
pub(super) fn note_position(set: &mut ReplicaSet, heard: &Candidate, candidates: &[Candidate]) {
    let id = heard.id;
    let position = Position::of(heard);
    let Some(is_new) = set.replicas.get(&id).map(|replica| replica.is_new) else { return };
    let of_master = candidates.iter().find(|other| Some(other.id) == set.master).map(Position::of);
    let mut is_checked = position.is_empty();
    if is_new && !is_checked {
        match of_master {
            _ if set.master_epoch == 0 => begin(set, false, "the brokers have messages from before the cluster"),
            Some(of_master) if position <= of_master => is_checked = true,
            Some(_) => begin(set, false, &format!("the new replica {id} has messages that the master lacks")),
            None => {}
        }
    }
    let replica = set.replicas.get_mut(&id).expect("the set has this replica");
    replica.is_new &= !is_checked;
    if set.takeover.is_some() || replica.is_new {
        replica.reported.get_or_insert_default().position = Some(position);
    } else {
        replica.reported = None;
    }
}

/// A broker without an ID takes the place of the replica that had its address: its file `brokerIdentity` was deleted.
pub(super) fn forget_former_id(state: &State, name: &str, set: &mut ReplicaSet, address: &str) {
    let is_former = |id: &u64| set.replicas[id].address == address && replica_lease(state, name, *id).is_none();
    if let Some(former) = set.replicas.keys().copied().find(is_former)
        && set.takeover.is_some()
    {
        set.replicas.remove(&former);
    }
}
