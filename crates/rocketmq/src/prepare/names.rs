//! The decisions of a name server: brokers, their topics, and settings of tools.

use node::Context;
use prost::Message as _;
use state::{LeaseId, State, Transaction};

use super::{PROTOCOL, unused_lease};
use crate::answer::{Answer, code};
use crate::command::{Configure, DeleteTopic, Permit, Register, RegisterTopic, Unregister};
use crate::tables::{
    self, BROKERS, Broker, DataVersion, MAPPINGS, MASTER, Queues, READ, SETTINGS, TOPICS, WRITE, key, note_change,
};

/// A version that no broker has: its next registration brings its topics.
const INCOMPLETE: i64 = -1;

/// A broker says what it is and has. An unchanged registration writes nothing.
pub(super) fn register(context: &Context, transaction: &mut Transaction<'_>, register: Register) -> Answer {
    let Register { set, id, mut broker, topics, mappings, is_partial, deleted, has_unreadable } = register;
    let known = tables::brokers(transaction.state(), &set);
    let of_address = known.iter().find(|(_, known)| known.address == broker.address);
    let of_id = known.iter().find(|(known, _)| *known == id).map(|(_, broker)| broker);
    let is_outdated =
        |known: &Broker| known.address != broker.address && known.version.state_version > broker.version.state_version;
    if of_id.is_some_and(is_outdated) {
        // The former master does not know its successor yet. It is no longer a broker of this route.
        if let Some((former, _)) = of_address {
            remove(transaction, &set, &[*former]);
        }
        return Answer::default();
    }
    if of_id.is_none() && topics.len() == 1 && !is_partial && !has_unreadable {
        return Answer::refused(code::SYSTEM_ERROR, "register broker failed");
    }
    let is_first = of_id.is_none();
    let before = of_address.map(|(_, broker)| broker.clone());
    let is_changed = is_first || before.as_ref().is_none_or(|before| before.version != broker.version);
    if let Some((former, _)) = of_address.filter(|(former, _)| *former != id) {
        delete_broker(transaction, &set, *former);
    }
    if speaks_for_set(&known, id, &broker) {
        for (topic, queues) in topics {
            let present = tables::queues(transaction.state(), &set, &topic);
            if present != Some(queues) && (is_changed || is_new(present, queues, id)) {
                put_queues(transaction, &set, &topic, queues);
            }
        }
        for (topic, mapping) in mappings {
            if tables::mapping(transaction.state(), &set, &topic) != Some(mapping.as_bytes()) {
                transaction.put(MAPPINGS, &key(&set, topic.as_bytes()), mapping.as_bytes(), LeaseId::NONE);
                note_change(transaction);
            }
        }
        for topic in deleted {
            if transaction.delete(TOPICS, &key(&set, topic.as_bytes())) {
                note_change(transaction);
            }
        }
    }
    // The same registration may have come whole by another member already.
    if is_partial && (is_first || before.as_ref() != Some(&broker)) {
        broker.version = DataVersion { counter: INCOMPLETE, ..broker.version };
    }
    if before.as_ref() != Some(&broker) || of_address.map(|(id, _)| *id) != Some(id) {
        put_broker(context, transaction, &set, id, &broker);
    }
    Answer::default()
}

/// Whether the topics of a broker count for its set: those of the master, or of the slave with the lowest ID in a set without one.
fn speaks_for_set(known: &[(u64, Broker)], id: u64, broker: &Broker) -> bool {
    let lowest = known.iter().filter(|(_, known)| known.address != broker.address).map(|(known, _)| *known).min();
    id == MASTER || (broker.acting_master.is_some() && lowest.is_none_or(|lowest| id < lowest))
}

/// Whether a topic is written although its version is known: brokers send different topics under one version. Permissions alone
/// are no reason, because a tool may have changed them.
fn is_new(present: Option<Queues>, told: Queues, id: u64) -> bool {
    present.is_none_or(|present| id == MASTER && Queues { permissions: told.permissions, ..present } != told)
}

/// Whether [`register`] would write nothing because the state has all of this. Any member can tell that without the leader.
pub(crate) fn is_repetition(state: &State, register: &Register) -> bool {
    let Register { set, id, broker, topics, mappings, deleted, .. } = register;
    let known = tables::brokers(state, set);
    let has_topics = || {
        deleted.is_empty()
            && topics.iter().all(|(topic, queues)| !is_new(tables::queues(state, set, topic), *queues, *id))
            && mappings.iter().all(|(topic, mapping)| tables::mapping(state, set, topic) == Some(mapping.as_bytes()))
    };
    known.iter().any(|(known, row)| (known, row) == (id, broker))
        && (!speaks_for_set(&known, *id, broker) || has_topics())
}

fn put_queues(transaction: &mut Transaction<'_>, set: &str, topic: &str, queues: Queues) {
    transaction.put(TOPICS, &key(set, topic.as_bytes()), &queues.encode_to_vec(), LeaseId::NONE);
    note_change(transaction);
}

/// Puts the row, with a lease of its own.
fn put_broker(context: &Context, transaction: &mut Transaction<'_>, set: &str, id: u64, broker: &Broker) {
    let key = key(set, &id.to_be_bytes());
    let former = transaction.state().get(BROKERS, &key).map(state::Row::lease);
    let lease = former.unwrap_or_else(|| unused_lease(transaction, context.random));
    transaction.grant(lease, broker.timeout_milliseconds, PROTOCOL.0);
    transaction.put(BROKERS, &key, &broker.encode_to_vec(), lease);
    note_change(transaction);
}

/// Shortens the leases of a broker's routes to this time. Without a time, the suspicion is over and they have their full time again.
pub(super) fn suspect(transaction: &mut Transaction<'_>, address: &str, timeout_milliseconds: Option<u64>) -> Answer {
    let is_suspected = timeout_milliseconds.is_some();
    for (set, id, broker) in tables::all_brokers(transaction.state()) {
        if broker.address != address || broker.is_suspected == is_suspected {
            continue;
        }
        let key = key(&set, &id.to_be_bytes());
        let lease = transaction.state().get(BROKERS, &key).map(state::Row::lease).expect("the row was just read");
        let full = broker.timeout_milliseconds;
        transaction.grant(lease, timeout_milliseconds.map_or(full, |short| short.min(full)), PROTOCOL.0);
        transaction.put(BROKERS, &key, &Broker { is_suspected, ..broker }.encode_to_vec(), lease);
        note_change(transaction);
    }
    Answer::default()
}

/// A broker leaves.
pub(super) fn unregister(transaction: &mut Transaction<'_>, unregister: &Unregister) -> Answer {
    let known = tables::brokers(transaction.state(), &unregister.set);
    let gone = known.iter().filter(|(_, broker)| broker.address == unregister.address).map(|(id, _)| *id);
    remove(transaction, &unregister.set, &gone.collect::<Vec<_>>());
    Answer::default()
}

/// A broker is dead: it leaves every set.
pub(super) fn lose(transaction: &mut Transaction<'_>, address: &str) {
    for set in tables::sets(transaction.state()) {
        unregister(transaction, &Unregister { set, address: address.to_owned() });
    }
}

/// Takes brokers out of their set. A set without brokers loses its topics.
fn remove(transaction: &mut Transaction<'_>, set: &str, ids: &[u64]) {
    for id in ids {
        delete_broker(transaction, set, *id);
    }
    if !ids.is_empty() && tables::brokers(transaction.state(), set).is_empty() {
        for table in [TOPICS, MAPPINGS] {
            let (from, to) = (key(set, &[]), [set.as_bytes(), &[1]].concat());
            transaction.delete_range(
                table,
                std::ops::Bound::Included(from.as_slice()),
                std::ops::Bound::Excluded(to.as_slice()),
            );
        }
    }
}

/// Deletes a broker's row with its lease.
fn delete_broker(transaction: &mut Transaction<'_>, set: &str, id: u64) {
    if let Some(row) = transaction.state().get(BROKERS, &key(set, &id.to_be_bytes())) {
        let lease = row.lease();
        transaction.revoke(lease);
        note_change(transaction);
    }
}

/// The brokers of this lease were silent for too long.
pub(super) fn expire(transaction: &mut Transaction<'_>, lease: LeaseId) {
    for (set, id) in tables::brokers_of(transaction.state(), lease) {
        remove(transaction, &set, &[id]);
    }
}

/// A topic of some sets, before the next registration of their brokers. Unknown sets are ignored.
pub(super) fn register_topic(transaction: &mut Transaction<'_>, register: &RegisterTopic) -> Answer {
    for (set, queues) in &register.queues {
        let is_known = !tables::brokers(transaction.state(), set).is_empty();
        if is_known && tables::queues(transaction.state(), set, &register.topic) != Some(*queues) {
            put_queues(transaction, set, &register.topic, *queues);
        }
    }
    Answer::default()
}

/// Deletes a topic from the routes. A broker that still has it brings it back with its next registration.
pub(super) fn delete_topic(transaction: &mut Transaction<'_>, delete: &DeleteTopic) -> Answer {
    for set in tables::sets(transaction.state()) {
        let brokers = tables::brokers(transaction.state(), &set);
        let is_meant = |cluster: &String| brokers.iter().any(|(_, broker)| broker.cluster == *cluster);
        if !delete.cluster.as_ref().is_none_or(is_meant) {
            continue;
        }
        let row = key(&set, delete.topic.as_bytes());
        let had_mapping = transaction.delete(MAPPINGS, &row);
        if transaction.delete(TOPICS, &row) || had_mapping {
            for (id, mut broker) in brokers {
                broker.misses_topics = true;
                let key = key(&set, &id.to_be_bytes());
                let lease = transaction.state().get(BROKERS, &key).map_or(LeaseId::NONE, state::Row::lease);
                transaction.put(BROKERS, &key, &broker.encode_to_vec(), lease);
            }
            note_change(transaction);
        }
    }
    Answer::default()
}

/// Gives or takes the permission to write to all topics of a set. It lasts until the broker's topics change.
pub(super) fn permit(transaction: &mut Transaction<'_>, permit: &Permit) -> Answer {
    let topics = tables::topics(transaction.state(), &permit.set);
    for (topic, queues) in &topics {
        let permissions = if permit.may_write { READ | WRITE } else { queues.permissions & !WRITE };
        if permissions != queues.permissions {
            put_queues(transaction, &permit.set, topic, Queues { permissions, ..*queues });
        }
    }
    Answer::default().with(if permit.may_write { "addTopicCount" } else { "wipeTopicCount" }, topics.len())
}

/// Puts or deletes a setting. Tools send the same to every member: a repetition writes nothing.
pub(super) fn configure(transaction: &mut Transaction<'_>, setting: &Configure) -> Answer {
    let key = key(&setting.namespace, setting.key.as_bytes());
    match &setting.value {
        Some(value) => {
            let present = transaction.state().get(SETTINGS, &key).is_some_and(|row| row.value() == value.as_bytes());
            if !present {
                transaction.put(SETTINGS, &key, value.as_bytes(), LeaseId::NONE);
                note_change(transaction);
            }
        }
        None => {
            if transaction.delete(SETTINGS, &key) {
                note_change(transaction);
            }
        }
    }
    Answer::default()
}
