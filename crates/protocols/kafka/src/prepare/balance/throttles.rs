//! Replication throttles (KIP-73) of Conclave's moves, beside those of an operator.
//!
//! A broker throttles a replica only if the topic's list names it and the broker has a rate. Its own rate overrides the default of the
//! cluster. Kafka removes neither after a move, so each part that Conclave writes has a row, and only that part is removed.

use std::collections::{BTreeMap, BTreeSet};

use state::Transaction;
use uuid::Uuid;

use super::super::cluster::{BROKER, TOPIC};
use super::super::configs::VALUE_BYTES;
use super::super::replay;
use crate::records::ConfigRecord;
use crate::tables::Tables;
use crate::tables::balance::{Move, Throttle};

const LEADER_REPLICAS: &str = "leader.replication.throttled.replicas";
const FOLLOWER_REPLICAS: &str = "follower.replication.throttled.replicas";
const LEADER_RATE: &str = "leader.replication.throttled.rate";
const FOLLOWER_RATE: &str = "follower.replication.throttled.rate";

/// The list that names all replicas. It allows no other entry.
const ALL_REPLICAS: &str = "*";

pub(super) fn is_throttle(setting: &str) -> bool {
    [LEADER_REPLICAS, FOLLOWER_REPLICAS, LEADER_RATE, FOLLOWER_RATE].contains(&setting)
}

/// One setting of a topic or a broker.
#[derive(Default)]
struct Slot {
    /// What the moves need: the entries of a list, or one rate.
    wanted: BTreeSet<String>,
    row: Option<Throttle>,
}

/// A setting as it shall be.
#[derive(Debug, PartialEq, Eq)]
struct Merged {
    value: Option<String>,
    /// The part of the value that is Conclave's. Empty: none.
    ours: String,
}

/// Makes the rows of throttles those of these moves. Returns the records that do the same for the settings.
pub(super) fn update(transaction: &mut Transaction<'_>, moves: &[Move]) -> Vec<ConfigRecord> {
    let mut records = Vec::new();
    for ((resource_type, resource_name, name), Slot { wanted, row }) in slots(Tables(transaction.state()), moves) {
        let tables = Tables(transaction.state());
        let present = tables.setting(resource_type, &resource_name, &name);
        let topic_id = match tables.topic_id(&resource_name) {
            Some(id) if resource_type == TOPIC => id,
            _ => Uuid::nil(),
        };
        let ours = row.as_ref().filter(|row| row.topic_id == topic_id).map_or("", |row| &row.value);

        let Merged { value, ours } = if resource_type == TOPIC {
            merge_list(present.as_deref(), ours, &wanted)
        } else {
            let has_default = tables.setting(BROKER, "", &name).is_some();
            merge_rate(present.as_deref(), ours, if has_default { None } else { wanted.first() })
        };

        let next = Throttle { resource_type, resource_name, name, topic_id, value: ours };
        match row {
            Some(row) if next.value.is_empty() => row.delete(transaction),
            row if !next.value.is_empty() && row.as_ref() != Some(&next) => next.write(transaction),
            _ => {}
        }

        if value != present {
            records.push(ConfigRecord { resource_type, resource_name: next.resource_name, name: next.name, value });
        }
    }
    records
}

/// Removes all throttles of Conclave from a state that no ensemble shares. The metadata log gets no record.
pub(crate) fn remove_throttles(transaction: &mut Transaction<'_>) {
    for record in update(transaction, &[]) {
        replay(transaction, record.into()).expect("a setting needs nothing that could be missing");
    }
}

/// The settings that moves need or that have a row, by resource type, resource name and name.
fn slots(tables: Tables<'_>, moves: &[Move]) -> BTreeMap<(i8, String, String), Slot> {
    let mut slots: BTreeMap<_, Slot> = BTreeMap::new();
    let mut rates = BTreeSet::new();
    for moving in moves {
        // Any of the present replicas may lead before the move ends.
        let sources = moving.replicas.iter().map(|&broker| (broker, LEADER_REPLICAS, LEADER_RATE));
        for (broker, list, rate) in sources.chain([(moving.to, FOLLOWER_REPLICAS, FOLLOWER_RATE)]) {
            let slot = slots.entry((TOPIC, moving.topic.clone(), list.to_owned())).or_default();
            slot.wanted.insert(format!("{}:{broker}", moving.partition));
            rates.insert((broker, rate));
        }
    }

    if !rates.is_empty() {
        let bytes_per_second = tables.balance().settings.throttle_bytes_per_second.to_string();
        for (broker, rate) in rates.into_iter().filter(|(broker, _)| tables.broker(*broker).is_some()) {
            let slot = slots.entry((BROKER, broker.to_string(), rate.to_owned())).or_default();
            slot.wanted.insert(bytes_per_second.clone());
        }
    }

    for row in tables.throttles() {
        let slot = slots.entry((row.resource_type, row.resource_name.clone(), row.name.clone())).or_default();
        slot.row = Some(row);
    }
    slots
}

/// The operator's entries keep their text and their order. Conclave's follow them, as far as the setting has room.
fn merge_list(present: Option<&str>, ours: &str, wanted: &BTreeSet<String>) -> Merged {
    let entries = present.unwrap_or_default().split(',').filter(|entry| !entry.trim().is_empty());
    // An entry that stands twice is the operator's too.
    let mut owned: BTreeSet<&str> = ours.split(',').collect();
    let mut theirs: Vec<&str> = entries.rev().filter(|entry| !owned.remove(entry.trim())).collect();
    theirs.reverse();
    let named: BTreeSet<&str> = theirs.iter().map(|entry| entry.trim()).collect();
    let mut bytes: usize = theirs.iter().map(|entry| entry.len() + 1).sum();
    let missing = wanted.iter().filter(|entry| !named.contains(ALL_REPLICAS) && !named.contains(entry.as_str()));
    let fits = |entry: &&str| {
        bytes += entry.len() + 1;
        bytes <= VALUE_BYTES
    };
    let added: Vec<&str> = missing.map(String::as_str).take_while(fits).collect();
    let value = if ours.is_empty() && added.is_empty() {
        present.map(str::to_owned)
    } else {
        Some([&theirs[..], &added].concat().join(",")).filter(|value| !value.is_empty())
    };
    Merged { value, ours: added.join(",") }
}

/// A rate that Conclave did not write stays in force.
fn merge_rate(present: Option<&str>, ours: &str, wanted: Option<&String>) -> Merged {
    match present {
        Some(theirs) if theirs != ours || ours.is_empty() => {
            Merged { value: Some(theirs.to_owned()), ours: String::new() }
        }
        _ => Merged { value: wanted.cloned(), ours: wanted.cloned().unwrap_or_default() },
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_list_gets_only_missing_entries_and_returns_to_the_operators_text() {
        let wanted = BTreeSet::from(["0:1".to_owned(), "0:2".to_owned()]);
        // Room for one more entry.
        let full = vec!["9:9"; VALUE_BYTES / 4 - 1].join(",");
        for (before, during, ours) in [
            (None, "0:1,0:2", "0:1,0:2"),
            (Some("7:3, 0:2"), "7:3, 0:2,0:1", "0:1"),
            (Some("*"), "*", ""),
            (Some(&*full), &*format!("{full},0:1"), "0:1"),
        ] {
            let merged = Merged { value: Some(during.to_owned()), ours: ours.to_owned() };
            assert_eq!(merge_list(before, "", &wanted), merged);
            assert_eq!(merge_list(Some(during), ours, &wanted), merged);
            let after = Merged { value: before.map(str::to_owned), ours: String::new() };
            assert_eq!(merge_list(Some(during), ours, &BTreeSet::new()), after);
        }
    }
}
