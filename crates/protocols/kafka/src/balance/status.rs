//! The status of balancing, from the tables and from what this member has observed. Reads all partitions.

use std::collections::{BTreeMap, BTreeSet};

use super::Observed;
use super::balancer::{is_needed, position};
use super::explainer::Explainer;
use super::json::{BrokerStatus, MoveStatus, Reassignment, Status, Waiting};
use super::model::is_reassigning;
use super::nodes::refused_for_rack;
use super::sizes::Sizes;
use super::text::counted;
use crate::explain::broker_state;
use crate::tables::Tables;
use crate::tables::balance::Move;

/// The most partitions in [`Status::waiting`].
pub(super) const WAITING_LISTED: usize = 5;

/// The most partitions in [`Status::reassignments`].
const REASSIGNMENTS_LISTED: usize = 500;

/// The most brokers whose errors get a note. All errors stand in the list of brokers.
const ERRORS_NOTED: usize = 3;

/// The type of a broker as a resource with settings.
const BROKER_RESOURCE: i8 = 4;

const RATES: [&str; 2] = ["leader.replication.throttled.rate", "follower.replication.throttled.rate"];

pub(super) fn status(tables: Tables<'_>, observed: &Observed, is_active_controller: bool) -> Status {
    let balance = tables.balance();
    let outlook = observed.outlook.as_deref().cloned().unwrap_or_default();

    let mut notes = Vec::new();
    if balance.is_stopped {
        notes.push(
            "Balancing is stopped. To go on, use `balance run` or `drain`, or turn rebalance or heal on again."
                .to_owned(),
        );
    }
    notes.extend(outlook.notes);
    if is_active_controller {
        notes.extend(notes_on_sizes(&observed.sizes));
    } else if tables.quorum().is_none() {
        notes.push("No broker has connected yet.".to_owned());
    } else {
        notes.push("This member is not the active controller, so it knows neither sizes nor the plan.".to_owned());
    }

    let scanned = scan(tables, observed);
    let is_empty = |id| {
        scanned.brokers.binary_search_by_key(&id, |one| one.broker).is_ok_and(|at| scanned.brokers[at].replicas == 0)
    };
    let mut staying = tables.brokers();
    staying.retain(|one| !(balance.is_draining(one.broker_id) || one.fenced && is_empty(one.broker_id)));
    notes.extend(note_on_racks(&refused_for_rack(staying.iter())));
    notes.extend(balance.has_uneven_bytes.then(|| note_on_bytes("The last run has ended")));
    if scanned.reassignment_count > 0 && is_needed(tables) {
        let partitions = counted(scanned.reassignment_count, "partition");
        notes.push(format!("Clients reassign {partitions}. These count for moves_per_broker and concurrent_moves, and a run waits for them."));
    }
    notes.extend(note_on_rates(tables));

    Status {
        settings: balance.settings.assignments().into_iter().map(|setting| (setting.key, setting.value)).collect(),
        is_active_controller,
        settled: !is_needed(tables) || (outlook.is_settled && outlook.seen == position(tables)),
        is_running: balance.is_running(),
        is_stopped: balance.is_stopped,
        planned_moves: outlook.planned_moves,
        planned_leader_changes: outlook.planned_leader_changes,
        notes,
        moves: moves_under_way(tables).map(|moving| describe(moving, &observed.sizes)).collect(),
        ..scanned
    }
}

/// Our moves, without those that a leader of an older release has ended.
pub(crate) fn moves_under_way(tables: Tables<'_>) -> impl Iterator<Item = Move> {
    tables.moves().into_iter().filter(move |moving| {
        tables.partition(moving.topic_id, moving.partition).is_some_and(|partition| moving.is_under_way(&partition))
    })
}

fn describe(moving: Move, sizes: &Sizes) -> MoveStatus {
    let lag = sizes.lag(moving.topic_id, moving.partition, moving.to);
    MoveStatus {
        partition: moving.name(),
        from: moving.from,
        to: moving.to,
        cause: moving.cause,
        lag_bytes: lag.map(|lag| lag.bytes),
        is_stalled: lag.is_some_and(|lag| lag.is_stalled),
    }
}

/// The fields that need all partitions: brokers, reassignments and waiting partitions.
fn scan(tables: Tables<'_>, observed: &Observed) -> Status {
    let balance = tables.balance();
    let sizes = &observed.sizes;
    let unregistered = |broker: i32| BrokerStatus {
        broker,
        state: "not registered".to_owned(),
        is_draining: balance.is_draining(broker),
        bytes: sizes.answers.get(&broker).map(|answer| answer.bytes()),
        disk_used_percent: sizes.disk_used_percent(broker),
        error: sizes.errors.get(&broker).cloned(),
        ..BrokerStatus::default()
    };
    let registered = tables.brokers().into_iter().map(|record| {
        let id = record.broker_id;
        let state = broker_state(&record).to_owned();
        (id, BrokerStatus { state, rack: record.rack, ..unregistered(id) })
    });
    let mut brokers: BTreeMap<i32, BrokerStatus> = registered.collect();

    let mut explainer = Explainer::new(tables, observed);
    let mut status = Status::default();
    for (name, topic) in tables.topics_from(&[]) {
        for partition in tables.partitions_from(topic, 0) {
            for (place, &id) in partition.replicas.iter().enumerate() {
                let broker = brokers.entry(id).or_insert_with(|| unregistered(id));
                broker.replicas += 1;
                broker.preferred_leaders += u64::from(place == 0);
            }

            if status.waiting.len() < WAITING_LISTED {
                status.waiting.extend(Waiting::of(&mut explainer, &name, &partition));
            }

            if is_reassigning(&partition) && tables.move_of(&partition).is_none() {
                status.reassignment_count += 1;
                if status.reassignments.len() < REASSIGNMENTS_LISTED {
                    let adding = partition.adding_replicas;
                    let removing = partition.removing_replicas;
                    status.reassignments.push(Reassignment {
                        partition: format!("{name}-{}", partition.partition_id),
                        adding,
                        removing,
                    });
                }
            }
        }
    }
    Status { brokers: brokers.into_values().collect(), ..status }
}

pub(super) fn note_on_racks(without_rack: &BTreeSet<i32>) -> Option<String> {
    let first = without_rack.first()?;
    let count = without_rack.len();
    let others = if count > 1 {
        format!(" So it is with {}.", counted(count as u64 - 1, "other broker"))
    } else {
        String::new()
    };
    Some(format!(
        "No replica moves to broker {first}, because it has no broker.rack and other brokers have one.{others}"
    ))
}

pub(super) fn note_on_bytes(beginning: &str) -> String {
    format!(
        "{beginning} with the bytes of a broker beyond threshold. No swap of replicas helps: give large topics more partitions."
    )
}

pub(super) fn notes_on_sizes(sizes: &Sizes) -> Vec<String> {
    if !sizes.is_enabled {
        return vec![
            "Sizes and disks are unknown, so only counts are balanced. Set kafka.broker_listener for them.".to_owned(),
        ];
    }
    let errors = sizes.errors.iter().take(ERRORS_NOTED);
    errors.map(|(broker, error)| format!("Broker {broker} gives no sizes: {error}.")).collect()
}

/// An operator's own rate stays in force during a move.
fn note_on_rates(tables: Tables<'_>) -> Option<String> {
    let ours = tables.throttles().into_iter().filter(|throttle| throttle.resource_type == BROKER_RESOURCE);
    let ours: BTreeSet<(String, String)> = ours.map(|throttle| (throttle.resource_name, throttle.name)).collect();
    let brokers = tables.brokers().into_iter().map(|broker| broker.broker_id.to_string());
    // The empty name stands for the default of all brokers.
    [String::new()].into_iter().chain(brokers).find_map(|broker| {
        let is_set = |rate: &&str| tables.setting(BROKER_RESOURCE, &broker, rate).is_some();
        let rate =
            RATES.into_iter().filter(is_set).find(|rate| !ours.contains(&(broker.clone(), (*rate).to_owned())))?;
        let owner = if broker.is_empty() { "The cluster".to_owned() } else { format!("Broker {broker}") };
        Some(format!("{owner} has its own {rate}, which applies instead of throttle."))
    })
}
