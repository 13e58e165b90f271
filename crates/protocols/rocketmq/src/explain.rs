//! Answers to `conclave why rocketmq/SUBJECT`, from the state and the record of decisions. Changes nothing.

use std::fmt::Display;

use frontend::{Explanation, ProtocolEvent, SubjectForm, UnknownSubject};
use state::State;

use crate::migration;
use crate::tables::{self, DECISIONS, MASTER, ReplicaSet};

/// The subjects that [`explain`] accepts.
pub(crate) const SUBJECTS: &[SubjectForm] = &[
    SubjectForm { form: "SET", meaning: "a broker set, by its brokerName" },
    SubjectForm { form: "broker/HOST:PORT", meaning: "a broker, by its address" },
];

pub(crate) const BROKER_PREFIX: &str = "broker/";

/// The most items of a list in a sentence.
const LISTED_MAX: usize = 8;
/// The most departures of brokers that the explanation of a set has.
const DEPARTURES_MAX: usize = 20;

/// The subject of decisions about a broker.
pub(crate) fn broker_subject(address: &str) -> String {
    format!("{BROKER_PREFIX}{address}")
}

/// The action of a broker that leaves the routes. The explanation of a set finds its former brokers by it,
/// so it is part of the stored format: do not reword it.
pub(crate) fn left_routes(set: &str) -> String {
    format!("left the routes of set {set:.100}")
}

/// The first items, separated by commas.
pub(crate) fn list(items: impl IntoIterator<Item = impl Display>) -> String {
    let mut items = items.into_iter();
    let first: Vec<String> = items.by_ref().take(LISTED_MAX).map(|item| item.to_string()).collect();
    match items.count() {
        _ if first.is_empty() => "none".to_owned(),
        0 => first.join(", "),
        more => format!("{} and {more} more", first.join(", ")),
    }
}

/// Explains a broker set or a broker.
pub(crate) fn explain(state: &State, subject: &str) -> Result<Explanation, UnknownSubject> {
    let address = subject.strip_prefix(BROKER_PREFIX);
    if !tables::is_name(address.unwrap_or(subject)) {
        return Err(UnknownSubject::Invalid);
    }
    match address {
        // The name of a set may begin like the subject of a broker.
        Some(address) if tables::set_names(state, subject.as_bytes()).next().as_deref() != Some(subject) => {
            of_broker(state, address).ok_or_else(|| UnknownSubject::NotFound(format!("RocketMQ broker {address}")))
        }
        _ => of_set(state, subject).ok_or_else(|| UnknownSubject::NotFound(format!("RocketMQ broker set {subject}"))),
    }
}

fn of_set(state: &State, name: &str) -> Option<Explanation> {
    let decisions = DECISIONS.about(state, name);
    let action = left_routes(name);
    let departures = DECISIONS.newest(state, DEPARTURES_MAX, |decision| decision.action == action);
    let Some(set) = tables::replica_set(state, name) else {
        let mut decisions = [decisions, departures].concat();
        decisions.sort_by_key(|record| record.unix_milliseconds);
        let is_known = !decisions.is_empty() || tables::count_of_set(state, tables::BROKERS, name) > 0;
        return is_known.then(|| Explanation::new(route(state, name), decisions));
    };
    let has_records = !decisions.is_empty();
    let mut explanation = Explanation::new(master(state, name, &set), decisions);
    if !has_records && !set.cause.is_empty() {
        explanation.answer.push(format!("Cause: {}.", set.cause));
    }
    let dead = set.replicas.keys().filter(|id| tables::replica_lease(state, name, **id).is_none());
    let replicas = list(set.replicas.keys());
    explanation.answer.push(format!("Replicas: {replicas}. In sync: {}. Dead: {}.", list(&set.in_sync), list(dead)));
    explanation.answer.push(route(state, name));
    let events = departures
        .iter()
        .map(|record| ProtocolEvent { unix_milliseconds: record.unix_milliseconds, text: record.to_string() });
    Some(explanation.with_events(events.collect()))
}

/// The master of a set, or the reason for which it has none and the next step.
fn master(state: &State, name: &str, set: &ReplicaSet) -> String {
    let described = |id: &u64| set.replicas.get(id).map(|replica| format!("{id} ({})", replica.address));
    if let Some(master) = set.master.as_ref().and_then(described) {
        return format!("Broker set {name} has the master {master} in epoch {}.", set.master_epoch);
    }
    let is_alive = |id: &u64| tables::replica_lease(state, name, *id).is_some();
    let elect = format!("`mqadmin electMaster -a MEMBER -c {} -bn {name} -b ID`", set.cluster);
    let reason = match &set.takeover {
        Some(_) => match migration::choose_master(state, name, set, None) {
            Ok(id) => format!("replica {id} is about to be elected"),
            Err(reason) => reason,
        },
        None if set.master_epoch == 0 => "no replica has asked for one after its first heartbeat".to_owned(),
        None if set.in_sync.is_empty() => format!("no replica is in sync. Choose one with {elect}"),
        None if set.in_sync.iter().any(is_alive) => {
            format!("it waits for the replica with the newest messages. To end the wait, run {elect}")
        }
        None => {
            let replicas = list(set.in_sync.iter().filter_map(described));
            format!(
                "it waits for a replica in sync. Start one of {replicas}. If the set is retired, delete it with `mqadmin cleanBrokerMetadata`"
            )
        }
    };
    format!("Broker set {name} has no master: {reason}.")
}

/// The set as clients see it.
fn route(state: &State, name: &str) -> String {
    let brokers = tables::brokers(state, name);
    if brokers.is_empty() {
        return format!("Broker set {name} is in no route.");
    }
    let with_role = |is_master: bool| {
        list(brokers.iter().filter(|(id, _)| (*id == MASTER) == is_master).map(|(_, broker)| &broker.address))
    };
    let master = with_role(true);
    let slaves = with_role(false);
    let topics = tables::topic_count(state, name);
    format!("Routes of broker set {name}: master {master}; slaves {slaves}; topics {topics}.")
}

fn of_broker(state: &State, address: &str) -> Option<Explanation> {
    let routes = tables::all_brokers(state).into_iter().filter(|(_, _, broker)| broker.address == address);
    let routes = routes.map(|(set, id, broker)| {
        let role = if id == MASTER { "master" } else { "slave" };
        let suspicion = if broker.is_suspected { " (suspected: it does not answer)" } else { "" };
        format!("{role} in the routes of set {set}{suspicion}")
    });
    let replicas = tables::live_replicas(state).into_iter().filter(|(_, _, known, _)| known == address);
    let roles: Vec<String> =
        routes.chain(replicas.map(|(set, id, ..)| format!("live replica {id} of set {set}"))).collect();
    let decisions = DECISIONS.about(state, &broker_subject(address));
    let summary = match roles[..] {
        [] if decisions.is_empty() => return None,
        [] => format!("Broker {address} is in no route, and is no live replica."),
        _ => format!("Broker {address} is {}.", list(roles)),
    };
    Some(Explanation::new(summary, decisions))
}
