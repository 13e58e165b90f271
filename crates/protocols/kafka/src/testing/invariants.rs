//! Invariants of all partitions after each decision.

use std::collections::BTreeMap;

use crate::records::{NO_LEADER, PartitionRecord};
use crate::tables::Tables;

/// Checks the partitions of `after`, which one decision made from `before`. The error names the first that is wrong.
pub(crate) fn check(before: Tables<'_>, after: Tables<'_>, may_be_unclean: bool) -> Result<(), String> {
    let brokers: BTreeMap<i32, bool> = after
        .brokers()
        .into_iter()
        .map(|broker| (broker.broker_id, !broker.fenced && !broker.in_controlled_shutdown))
        .collect();
    for partition in after.partitions_under(&[]) {
        let broken = |rule: &str| Err(format!("{rule}: {partition:?}"));
        let serves = |broker: &i32| brokers.get(broker).copied().unwrap_or_default();
        if partition.leader != NO_LEADER {
            if !partition.isr.contains(&partition.leader) {
                return broken("the leader is not in sync");
            }
            if !partition.isr.iter().all(serves) {
                return broken("a fenced broker is in sync");
            }
        }
        let eligible = partition.eligible_leader_replicas.as_deref().unwrap_or_default();
        if eligible.iter().any(|broker| partition.isr.contains(broker)) {
            return broken("a replica is in both sets");
        }
        let Some(last) = before.partition(partition.topic_id, partition.partition_id) else { continue };
        if last.leader_epoch > partition.leader_epoch || last.partition_epoch > partition.partition_epoch {
            return broken("an epoch fell");
        }
        if last.leader != partition.leader && last.leader_epoch == partition.leader_epoch {
            return broken("two leaders in one epoch");
        }
        if last != partition && last.partition_epoch == partition.partition_epoch {
            return broken("a change without an epoch");
        }
        let is_clean = partition.leader == NO_LEADER || is_eligible(&last, partition.leader);
        if !is_clean && !may_be_unclean && !allows_unclean(after, &partition) && !allows_unclean(before, &partition) {
            return Err(format!("the leader may lack records: {last:?} became {partition:?}"));
        }
    }
    Ok(())
}

/// Whether a broker had all records, or fewer are lost with no other.
fn is_eligible(last: &PartitionRecord, leader: i32) -> bool {
    let eligible = last.eligible_leader_replicas.as_deref().unwrap_or_default();
    // The last eligible broker may have crashed, and leaves the set as it starts again. Then the last leader is the best that is left.
    let is_last_known = last.isr.is_empty() && eligible.len() <= 1 && last.last_known_elr == Some(vec![leader]);
    // The end of a reassignment: the leader before says that the other replica is in sync, and hands over to it.
    let hands_over = last.adding_replicas.contains(&leader) || last.removing_replicas.contains(&last.leader);
    let takes_over = last.leader != NO_LEADER && hands_over;
    last.isr.contains(&leader) || eligible.contains(&leader) || is_last_known || takes_over
}

fn allows_unclean(tables: Tables<'_>, partition: &PartitionRecord) -> bool {
    let name = tables.topic_name(partition.topic_id).unwrap_or_default();
    let setting = "unclean.leader.election.enable";
    let allows = |value: &str| value.eq_ignore_ascii_case("true");
    if let Some(value) = tables.setting(2, &name, setting) {
        return allows(&value);
    }
    // Of all brokers, or of the controller that leads.
    let settings = tables.all_settings().into_iter().filter(|known| known.resource_type == 4 && known.name == setting);
    settings.filter_map(|known| known.value).any(|value| allows(&value))
}
