//! Broker sets and their brokers for the console. The name of a broker is `SET/ADDRESS`, because one address may serve several sets.

use frontend::view::browser::{Entry, Listing, Query, Row, Scan, Table};
use frontend::view::{Severity, Text};
use state::State;

use super::{BROKERS, BROKERS_TITLE, SEEK_BYTES, SETS, SETS_TITLE, TOPICS, TOPICS_TITLE, topics};
use crate::explain::broker_subject;
use crate::tables::{self, Broker, NAME_BYTES, ReplicaSet};
use crate::view;

pub(super) fn list_sets(state: &State, query: &Query) -> Listing {
    let mut scan = Scan::new(query);
    for name in tables::set_names(state, &scan.start()) {
        let is_listed = name.as_bytes().starts_with(scan.prefix());
        if !is_listed || scan.offer_at(name.as_bytes(), name.as_bytes(), &[], |_| set_row(state, &name)).is_break() {
            break;
        }
        scan.charge(2 * SEEK_BYTES);
    }
    scan.finish()
}

pub(super) fn list_brokers(state: &State, query: &Query) -> Listing {
    let mut scan = Scan::new(query);
    scan.table_by_key(state, tables::BROKERS, |key, stored| {
        let mut row = broker_row(key, stored.value());
        if query.is_for_view {
            // There, the name is only the address.
            row.name.drain(..=tables::parts(key).0.len());
        }
        Some(row)
    });
    scan.finish_of(state.len(tables::BROKERS))
}

/// A set with its brokers in the routes, its replicas, and its topics if those may be listed.
pub(super) fn read_set(state: &State, name: &str, lists_topics: bool) -> Option<Entry> {
    tables::set_names(state, name.as_bytes()).next().filter(|first| first == name)?;
    let mut rows = state.prefix(tables::BROKERS, &tables::key(name, &[]));
    let brokers = std::iter::from_fn(|| rows.next().map(|(key, stored)| broker_row(key, stored.value())));
    let mut entry = Entry::of(set_row(state, name));
    entry.tables.extend(tables::replica_set(state, name).map(|set| replicas(state, name, &set)));
    entry.tables.push(Table::new(BROKERS, BROKERS_TITLE, brokers));
    if lists_topics {
        let mut rows = state.prefix(tables::TOPICS, &tables::key(name, &[]));
        let topic = |(key, stored): (&[u8], &state::Row)| {
            let (set, topic) = tables::parts(key);
            topics::route_row(Row::new(topic), set, stored).link(TOPICS, topic)
        };
        entry.tables.push(Table::new(TOPICS, TOPICS_TITLE, std::iter::from_fn(|| rows.next().map(topic))));
    }
    Some(entry)
}

pub(super) fn read_broker(state: &State, name: &str) -> Option<Entry> {
    // The name of a set may have slashes too.
    let mut slashes = name.match_indices('/').map(|(at, _)| at).take_while(|at| *at <= NAME_BYTES);
    let (set, (id, _, broker)) =
        slashes.find_map(|at| Some((&name[..at], tables::broker_at(state, &name[..at], &name[at + 1..])?)))?;
    let key = tables::key(set, &id.to_be_bytes());
    let row = broker_row(&key, state.get(tables::BROKERS, &key)?.value());
    let sets = Table::new(SETS, SETS_TITLE, [set_row(state, set).link(SETS, set)]);
    Some(Entry::of(row).field("replication_address", broker.replication_address).table(sets))
}

/// The urgency of a set's problem, as in the summary.
pub(super) fn severity(state: &State, name: &str) -> Option<Severity> {
    let set = tables::replica_set(state, name);
    if view::master_address(state, name, set.as_ref()).is_none() {
        return Some(Severity::Critical);
    }
    set.filter(|set| set.takeover.is_some() || set.is_under_replicated(state, name)).map(|_| Severity::Warning)
}

fn set_row(state: &State, name: &str) -> Row {
    let set = tables::replica_set(state, name);
    let row = Row::new(name)
        .severity(severity(state, name))
        .subject(name.to_owned())
        .field("master", view::master_address(state, name, set.as_ref()))
        .field("brokers", tables::count_of_set(state, tables::BROKERS, name))
        .field("topics", tables::topic_count(state, name))
        .field("controller_mode", set.is_some());
    let Some(set) = set else { return row };
    let replicas: Vec<u64> = set.replicas.keys().copied().collect();
    let alive: Vec<u64> =
        replicas.iter().copied().filter(|id| tables::replica_lease(state, name, *id).is_some()).collect();
    row.field("master_epoch", set.master_epoch)
        .field("replicas", replicas)
        .field("in_sync", set.in_sync)
        .field("alive", alive)
        .field("waiting", set.takeover.is_some())
}

fn broker_row(key: &[u8], value: &[u8]) -> Row {
    let (set, id) = tables::parts(key);
    let broker = tables::decode::<Broker>(value);
    let name = format!("{set}/{}", broker.address);
    Row::new(&name)
        .subject(broker_subject(&broker.address))
        .field("set", set)
        .field("id", tables::id(id).cast_signed())
        .field("cluster", broker.cluster)
        .field("zone", broker.zone)
        .field("timeout_milliseconds", broker.timeout_milliseconds)
        .field("suspected", broker.is_suspected)
        .severity(broker.is_suspected.then_some(Severity::Warning))
        .link(BROKERS, name)
}

/// The replicas that the controller knows, also the dead ones.
fn replicas(state: &State, name: &str, set: &ReplicaSet) -> Table {
    let rows = set.replicas.iter().map(|(id, replica)| {
        let is_in_sync = set.in_sync.contains(id);
        let is_alive = tables::replica_lease(state, name, *id).is_some();
        Row::new(id.to_string())
            .field("address", replica.address.as_str())
            .field("master", set.master == Some(*id))
            .field("in_sync", is_in_sync)
            .field("alive", is_alive)
            .severity((!is_in_sync || !is_alive).then_some(Severity::Warning))
    });
    Table::new("replicas", Text::new("Replicas", "副本"), rows)
}
