//! The decisions of a name server: brokers, their topics, and settings of tools.
//!
//! Work over many topics or sets goes on in steps. Each step leaves valid routes, and deals with one item at least.

use std::collections::BTreeSet;
use std::ops::Bound;

use node::Context;
use prost::Message as _;
use state::{LeaseId, Transaction};

use super::decisions::{RemovalCause, record_removals};
use super::limits::TopicBudget;
use super::{Cursor, Limits, Outcome, PROTOCOL};
use crate::command::{
    BrokerDown, DeleteTopic, Register, RegisterTopic, SetWritePermission, Unregister, UpdateKvConfig,
};
use crate::error::code;
use crate::tables::{
    self, BROKERS, Broker, DataVersion, MAPPINGS, MASTER, Queues, READ, SETTINGS, TOPICS, WRITE, key, note_change,
};
use crate::wire::Response;

/// A version that no broker has: its next registration brings its topics.
const INCOMPLETE: i64 = -1;

/// A broker says what it is and has. An unchanged registration writes nothing.
pub(super) fn register(
    limits: Limits,
    context: &Context,
    transaction: &mut Transaction<'_>,
    mut register: Register,
    mut cursor: Cursor,
) -> Outcome {
    let set = register.set.clone();
    let id = register.id;
    let mut broker = std::mem::take(&mut register.broker);
    let known = tables::brokers(transaction.state(), &set);
    let of_address = known.iter().find(|(_, known)| known.address == broker.address);
    let of_id = known.iter().find(|(known, _)| *known == id).map(|(_, broker)| broker);

    let is_outdated =
        |known: &Broker| known.address != broker.address && known.version.state_version > broker.version.state_version;
    if of_id.is_some_and(is_outdated) {
        // The former master does not know its successor yet. It is no longer a broker of this route.
        if let Some((former, _)) = of_address {
            let gone = [(set, *former)];
            record_removals(context, transaction, &gone, RemovalCause::Superseded);
            remove(limits, transaction, &gone);
        }
        return Outcome::Done(Response::default());
    }

    let is_first = of_id.is_none();
    let is_single = register.topics.len() == 1 && !register.is_partial && !register.has_unreadable;
    // Behind the first step, the broker has left meanwhile.
    if is_first && (is_single || cursor.done > 0) {
        return Outcome::Done(Response::refused(code::SYSTEM_ERROR, "register broker failed"));
    }
    if is_first
        && of_address.is_none()
        && let Err(refusal) = limits.admit_broker(transaction.state(), &set, known.len())
    {
        return Outcome::Done(refusal);
    }

    let before = of_address.map(|(_, broker)| broker.clone());
    let is_changed = is_first || before.as_ref().is_none_or(|before| before.version != broker.version);
    if let Some((former, _)) = of_address.filter(|(former, _)| *former != id) {
        delete_broker(transaction, &set, *former);
    }

    let is_done =
        !defines_topics(&known, id, &broker) || put_topics(limits, transaction, &register, is_changed, &mut cursor);

    // The same registration may have come whole by another member already: then the version stays.
    if is_changed && (register.is_partial || !is_done) {
        broker.version = DataVersion { counter: INCOMPLETE, ..broker.version };
    }
    if before.as_ref() != Some(&broker) || of_address.map(|(id, _)| *id) != Some(id) {
        put_broker(context, transaction, &set, id, &broker);
    }
    if is_done { finished(limits, &cursor) } else { Outcome::More(cursor) }
}

/// The end of a request that adds topics.
fn finished(limits: Limits, cursor: &Cursor) -> Outcome {
    Outcome::Done(if cursor.has_refused { limits.too_many_topics() } else { Response::default() })
}

/// What a registration says of one topic.
enum TopicChange<'a> {
    Mapping(&'a str),
    Queues(Queues),
    Deleted,
}

/// Writes the topics of a registration from the cursor on. Returns whether it came to their end.
fn put_topics(
    limits: Limits,
    transaction: &mut Transaction<'_>,
    register: &Register,
    is_changed: bool,
    cursor: &mut Cursor,
) -> bool {
    let Register { set, id, topics, mappings, deleted, .. } = register;
    // Mappings come first, so that no static topic has a route without its mapping.
    let items = mappings.iter().map(|(topic, mapping)| (topic, TopicChange::Mapping(mapping)));
    let items = items.chain(topics.iter().map(|(topic, queues)| (topic, TopicChange::Queues(*queues))));
    let mut items =
        items.chain(deleted.iter().map(|topic| (topic, TopicChange::Deleted))).skip(cursor.skipped()).peekable();

    let mut budget = TopicBudget::of(limits, transaction.state(), set);
    let written = transaction.work().rows_written;

    for (topic, told) in items.by_ref() {
        let key = key(set, topic.as_bytes());
        let state = transaction.state();
        match told {
            TopicChange::Mapping(mapping) => {
                let present = state.get(MAPPINGS, &key).map(state::Row::value);
                let fits = present.is_some_and(|present| present.len() >= mapping.len());
                if present != Some(mapping.as_bytes()) && (fits || budget.takes(state)) {
                    transaction.put(MAPPINGS, &key, mapping.as_bytes(), LeaseId::NONE);
                }
            }
            TopicChange::Queues(queues) => {
                let present = state.get(TOPICS, &key).map(|row| tables::decode(row.value()));
                let differs = present != Some(queues) && (is_changed || is_new(present, queues, *id));
                if differs && (present.is_some() || budget.takes(state)) {
                    transaction.put(TOPICS, &key, &queues.encode_to_vec(), LeaseId::NONE);
                }
            }
            TopicChange::Deleted => drop(transaction.delete(TOPICS, &key)),
        }

        cursor.done += 1;
        cursor.has_refused |= budget.has_refused();
        if transaction.is_spent() {
            break;
        }
    }

    note_change_since(transaction, written);
    items.peek().is_none()
}

/// Notes one change of routes for all rows that were written since the transaction had written `rows`.
fn note_change_since(transaction: &mut Transaction<'_>, rows: u64) {
    if transaction.work().rows_written > rows {
        note_change(transaction);
    }
}

/// Whether the topics of a broker count for its set: those of the master, or of the slave with the lowest ID in a set without one.
pub(crate) fn defines_topics(known: &[(u64, Broker)], id: u64, broker: &Broker) -> bool {
    let lowest = known.iter().filter(|(_, known)| known.address != broker.address).map(|(known, _)| *known).min();
    id == MASTER || (broker.acting_master.is_some() && lowest.is_none_or(|lowest| id < lowest))
}

/// Whether a topic is written although its version is known: brokers send different topics under one version. Permissions alone
/// are no reason, because a tool may have changed them.
pub(crate) fn is_new(present: Option<Queues>, told: Queues, id: u64) -> bool {
    present.is_none_or(|present| id == MASTER && Queues { permissions: told.permissions, ..present } != told)
}

fn put_queues(transaction: &mut Transaction<'_>, set: &str, topic: &str, queues: Queues) {
    transaction.put(TOPICS, &key(set, topic.as_bytes()), &queues.encode_to_vec(), LeaseId::NONE);
}

/// Puts the row, with a lease of its own.
fn put_broker(context: &Context, transaction: &mut Transaction<'_>, set: &str, id: u64, broker: &Broker) {
    let key = key(set, &id.to_be_bytes());
    let former = transaction.state().get(BROKERS, &key).map(state::Row::lease);
    let lease = former.unwrap_or_else(|| transaction.state().unused_lease(context.random));
    transaction.grant(lease, broker.timeout_milliseconds, PROTOCOL.0);
    transaction.put(BROKERS, &key, &broker.encode_to_vec(), lease);
    note_change(transaction);
}

/// Shortens the leases of a broker's routes to this time. Without a time, the suspicion is over and they have their full time again.
pub(super) fn suspect(transaction: &mut Transaction<'_>, address: &str, timeout_milliseconds: Option<u64>) -> Response {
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
    Response::default()
}

/// A broker leaves.
pub(super) fn unregister(
    limits: Limits,
    context: &Context,
    transaction: &mut Transaction<'_>,
    unregister: &Unregister,
) -> Response {
    let known = tables::brokers(transaction.state(), &unregister.set);
    let gone = known.iter().filter(|(_, broker)| broker.address == unregister.address);
    let gone: Vec<_> = gone.map(|(id, _)| (unregister.set.clone(), *id)).collect();
    record_removals(context, transaction, &gone, RemovalCause::Unregistered);
    remove(limits, transaction, &gone);
    Response::default()
}

/// A broker is dead: it leaves every set. As [`remove`], this is the end of its transaction.
pub(super) fn broker_down(limits: Limits, context: &Context, transaction: &mut Transaction<'_>, down: &BrokerDown) {
    let BrokerDown { address, cause, evidence, .. } = down;
    let gone = tables::all_brokers(transaction.state()).into_iter().filter(|(_, _, broker)| broker.address == *address);
    let gone: Vec<_> = gone.map(|(set, id, _)| (set, id)).collect();
    record_removals(context, transaction, &gone, RemovalCause::Down { cause, evidence });
    remove(limits, transaction, &gone);
}

/// Takes brokers out of their sets. A set without brokers loses its topics, in the same change.
///
/// The member deletes many rows in steps of its own, so the transaction must read no row afterwards.
pub(super) fn remove(limits: Limits, transaction: &mut Transaction<'_>, brokers: &[(String, u64)]) {
    if brokers.is_empty() {
        return;
    }
    for (set, id) in brokers {
        delete_broker(transaction, set, *id);
    }
    let mut emptied: BTreeSet<&str> = brokers.iter().map(|(set, _)| set.as_str()).collect();
    emptied.retain(|set| tables::count_of_set(transaction.state(), BROKERS, set) == 0);
    for set in &emptied {
        limits.remember(transaction, set);
    }
    note_change(transaction);
    transaction.allow_postponing();
    for set in emptied {
        for table in [TOPICS, MAPPINGS] {
            transaction.delete_range(table, Bound::Included(&key(set, &[])), Bound::Excluded(&tables::end_of(set)));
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

/// A topic of some sets, before the next registration of their brokers. Unknown sets are ignored.
pub(super) fn register_topic(
    limits: Limits,
    transaction: &mut Transaction<'_>,
    register: &RegisterTopic,
    mut cursor: Cursor,
) -> Outcome {
    let written = transaction.work().rows_written;

    for (set, queues) in register.queues.iter().skip(cursor.skipped()) {
        let state = transaction.state();
        let present = tables::queues(state, set, &register.topic);
        if present != Some(*queues) && tables::count_of_set(state, BROKERS, set) > 0 {
            if present.is_some() || TopicBudget::of(limits, state, set).takes(state) {
                put_queues(transaction, set, &register.topic, *queues);
            } else {
                cursor.has_refused = true;
            }
        }

        cursor.done += 1;
        if transaction.is_spent() {
            break;
        }
    }

    note_change_since(transaction, written);
    if cursor.skipped() < register.queues.len() { Outcome::More(cursor) } else { finished(limits, &cursor) }
}

/// Deletes a topic from the routes. A broker that still has it brings it back with its next registration.
pub(super) fn delete_topic(transaction: &mut Transaction<'_>, delete: &DeleteTopic, mut cursor: Cursor) -> Outcome {
    let written = transaction.work().rows_written;
    let mut next = tables::set_from(transaction.state(), cursor.next.as_bytes());

    while let Some(set) = next {
        let brokers = tables::brokers(transaction.state(), &set);
        let is_meant = |cluster: &String| brokers.iter().any(|(_, broker)| broker.cluster == *cluster);
        let row = key(&set, delete.topic.as_bytes());
        if delete.cluster.as_ref().is_none_or(is_meant)
            && (transaction.delete(MAPPINGS, &row) | transaction.delete(TOPICS, &row))
        {
            for (id, mut broker) in brokers {
                broker.misses_topics = true;
                let key = key(&set, &id.to_be_bytes());
                let lease = transaction.state().get(BROKERS, &key).map_or(LeaseId::NONE, state::Row::lease);
                transaction.put(BROKERS, &key, &broker.encode_to_vec(), lease);
            }
        }

        cursor.done += 1;
        next = tables::set_from(transaction.state(), &tables::end_of(&set));
        if transaction.is_spent() {
            break;
        }
    }

    note_change_since(transaction, written);
    next.map_or_else(|| Outcome::Done(Response::default()), |next| Outcome::More(Cursor { next, ..cursor }))
}

/// Gives or takes the permission to write to all topics of a set. It lasts until the broker's topics change.
pub(super) fn permit(transaction: &mut Transaction<'_>, permit: &SetWritePermission, mut cursor: Cursor) -> Outcome {
    /// The topics that are read at a time.
    const BATCH: usize = 32;

    let written = transaction.work().rows_written;
    let is_done = loop {
        let mut topics: Vec<_> =
            tables::topics(transaction.state(), &permit.set, &cursor.next).take(BATCH + 1).collect();
        let next = if topics.len() > BATCH { topics.pop() } else { None };

        for (topic, queues) in topics {
            let permissions = if permit.may_write { READ | WRITE } else { queues.permissions & !WRITE };
            if permissions != queues.permissions {
                put_queues(transaction, &permit.set, &topic, Queues { permissions, ..queues });
            }
            cursor.done += 1;
        }

        let Some((next, _)) = next else { break true };
        cursor.next = next;
        if transaction.is_spent() {
            break false;
        }
    };

    note_change_since(transaction, written);
    let field = if permit.may_write { "addTopicCount" } else { "wipeTopicCount" };
    if is_done { Outcome::Done(Response::default().with(field, cursor.done)) } else { Outcome::More(cursor) }
}

/// Puts or deletes a setting. Tools send the same to every member: a repetition writes nothing.
pub(super) fn configure(transaction: &mut Transaction<'_>, setting: &UpdateKvConfig) -> Response {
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
    Response::default()
}
