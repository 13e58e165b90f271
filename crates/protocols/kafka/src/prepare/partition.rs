//! Changes of a partition: its in-sync replicas (ISR), its eligible leader replicas (ELR, KIP-966), and the election of its leader.
//!
//! Invariants, asserted in the tests of this crate and in the simulator: a leader is in the in-sync set after each change; a leader
//! from outside both sets is elected only where unclean elections are allowed, or if it is the last known leader; epochs only rise.

use std::collections::BTreeMap;

use uuid::Uuid;

use super::cluster::{Cluster, TopicRules};
use crate::records::{NO_LEADER, PartitionChangeRecord, PartitionRecord, SAME_LEADER};

/// The leader of this partition was elected uncleanly, and has yet to recover.
pub(crate) const RECOVERING: i8 = 1;

/// From this `metadata.version` on, a smaller in-sync set needs no new leader epoch.
const NO_EPOCH_FOR_SHRINKING: i16 = 12;

/// How a leader is chosen.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Election {
    /// The first replica if it can lead, else the present leader.
    Preferred,
    /// The present leader if it can lead, else the first replica that can.
    Online,
    /// As online. If there is none, any living replica.
    Unclean,
}

/// Brokers whose state changes in the same step, which the tables don't show yet.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct BrokerTransition {
    /// It leaves: it can lead no partition.
    pub(super) leaving: Option<i32>,
    /// It leaves and may have lost records: it is not eligible as a leader either.
    pub(super) unclean: Option<i32>,
    /// It was fenced, and can lead again.
    pub(super) coming: Option<i32>,
}

/// The next leader of a partition.
struct Choice {
    leader: i32,
    /// Whether it may lack records.
    is_unclean: bool,
}

impl Choice {
    fn clean(leader: i32) -> Choice {
        Choice { leader, is_unclean: false }
    }

    fn unclean(leader: i32) -> Choice {
        Choice { leader, is_unclean: true }
    }
}

/// A change in the making. The fields are what the partition shall be.
pub(super) struct Change<'c> {
    cluster: &'c Cluster<'c>,
    partition: &'c PartitionRecord,
    rules: TopicRules,
    pub(super) election: Election,
    pub(super) transition: BrokerTransition,
    pub(super) isr: Vec<i32>,
    pub(super) replicas: Vec<i32>,
    pub(super) removing: Vec<i32>,
    pub(super) adding: Vec<i32>,
    pub(super) leader_recovery_state: i8,
    directories: BTreeMap<i32, Uuid>,
    eligible: Vec<i32>,
}

impl<'c> Change<'c> {
    /// No change so far, except that a leader is elected if there is none.
    pub(super) fn new(cluster: &'c Cluster<'c>, partition: &'c PartitionRecord) -> Change<'c> {
        let directories = partition.replicas.iter().copied().zip(partition.directories.iter().copied());
        Change {
            cluster,
            partition,
            rules: cluster.topic_rules(partition.topic_id),
            election: Election::Online,
            transition: BrokerTransition::default(),
            isr: partition.isr.clone(),
            replicas: partition.replicas.clone(),
            removing: partition.removing_replicas.clone(),
            adding: partition.adding_replicas.clone(),
            leader_recovery_state: partition.leader_recovery_state,
            directories: directories.collect(),
            eligible: partition.eligible_leader_replicas.clone().unwrap_or_default(),
        }
    }

    /// Elects uncleanly if the topic allows it.
    pub(super) fn by_topic_rules(mut self) -> Change<'c> {
        if self.rules.unclean_elections {
            self.election = Election::Unclean;
        }
        self
    }

    /// Takes the leaving brokers out of the in-sync set.
    pub(super) fn with_transition(mut self, transition: BrokerTransition) -> Change<'c> {
        self.isr.retain(|&broker| Some(broker) != transition.leaving && Some(broker) != transition.unclean);
        self.transition = transition;
        self
    }

    pub(super) fn set_directory(&mut self, broker: i32, directory: Uuid) {
        self.directories.insert(broker, directory);
    }

    /// The record, if anything changes.
    pub(super) fn build(mut self) -> Option<PartitionChangeRecord> {
        let partition = self.partition;
        let mut record = PartitionChangeRecord {
            partition_id: partition.partition_id,
            topic_id: partition.topic_id,
            ..PartitionChangeRecord::default()
        };

        // The election chooses from the sets that these two steps leave.
        self.complete_reassignment();
        self.keep_eligible();
        self.elect(&mut record);
        if record.leader == SAME_LEADER && !contains(&self.replicas, &partition.replicas) {
            // Replicas that are gone learn it by a new epoch.
            record.leader = partition.leader;
        }

        self.change_sets(&mut record);
        self.remember_last_leader(&mut record);
        self.change_assignment(&mut record);
        if self.leader_recovery_state != partition.leader_recovery_state {
            record.leader_recovery_state = self.leader_recovery_state;
        }

        let nothing = PartitionChangeRecord {
            partition_id: record.partition_id,
            topic_id: record.topic_id,
            ..PartitionChangeRecord::default()
        };
        (record != nothing).then_some(record)
    }

    /// A reassignment ends once all new replicas are in sync.
    fn complete_reassignment(&mut self) {
        if self.removing.is_empty() && self.adding.is_empty() {
            return;
        }

        let without_removed = |brokers: &[i32]| {
            let left = brokers.iter().copied().filter(|broker| !self.removing.contains(broker));
            left.collect::<Vec<_>>()
        };
        let isr = without_removed(&self.isr);
        let replicas = without_removed(&self.replicas);

        // The old replicas delete their logs, so a copy that is in sync must remain.
        if !self.removing.is_empty() && (isr.is_empty() || replicas.is_empty()) {
            return;
        }
        if !contains(&isr, &self.adding) {
            return;
        }

        // If the partition ends with fewer replicas than before, all of them must be in sync.
        let is_smaller = self.adding.len() < self.removing.len();
        if is_smaller && !contains(&isr, &replicas) {
            return;
        }

        self.isr = isr;
        self.replicas = replicas;
        self.removing.clear();
        self.adding.clear();
    }

    /// Replicas that leave an in-sync set of too few stay eligible: they have all records that were acknowledged.
    fn keep_eligible(&mut self) {
        if !self.cluster.has_eligible_replicas {
            return;
        }

        // With enough replicas in sync, the high watermark advances. Those outside the set then fall behind it.
        if self.isr.len() >= self.rules.min_in_sync {
            self.eligible.clear();
            return;
        }

        self.eligible.extend_from_slice(&self.partition.isr);
        self.eligible.sort_unstable();
        self.eligible.dedup();

        // A replica that was removed has lost its records if it is added again. One that shut down uncleanly may have
        // lost the end of its log.
        let may_stay = |broker: &i32| self.replicas.contains(broker) && Some(*broker) != self.transition.unclean;
        self.eligible.retain(|broker| !self.isr.contains(broker) && may_stay(broker));
    }

    fn elect(&mut self, record: &mut PartitionChangeRecord) {
        let Choice { leader, is_unclean } = self.choose_leader();
        if leader == self.partition.leader {
            return;
        }
        record.leader = leader;

        // An eligible replica is elected only if none in the in-sync set can lead, so it starts that set again.
        if self.eligible.contains(&leader) {
            self.isr = vec![leader];
            self.eligible.retain(|&broker| broker != leader);
        }

        // The log of an unclean leader defines the partition from now on, so no other replica is in sync with it.
        if is_unclean {
            record.isr = Some(vec![leader]);
            if self.partition.leader_recovery_state != RECOVERING {
                record.leader_recovery_state = RECOVERING;
            }
        }
    }

    fn choose_leader(&self) -> Choice {
        // The preferred replica is the first one. Only an election that asks for it replaces a working leader.
        if self.election == Election::Preferred
            && let Some(&preferred) = self.replicas.first()
            && self.can_lead_cleanly(preferred)
        {
            return Choice::clean(preferred);
        }

        // Each change of the leader interrupts clients.
        if self.can_lead_cleanly(self.partition.leader) {
            return Choice::clean(self.partition.leader);
        }

        if let Some(&leader) = self.replicas.iter().find(|&&broker| self.can_lead_cleanly(broker)) {
            return Choice::clean(leader);
        }

        // No living replica is known to have all acknowledged records.
        if let Some(leader) = self.last_known_leader() {
            return Choice::unclean(leader);
        }

        // Any other replica loses records, so the topic's rules or an operator must allow it.
        if self.election == Election::Unclean
            && let Some(leader) = self.unclean_leader()
        {
            return Choice::unclean(leader);
        }

        Choice::clean(NO_LEADER)
    }

    /// The first living replica, but not one that a move of Conclave is copying. Its election would end the move, and the old broker
    /// would delete a log that may be the only whole one.
    fn unclean_leader(&self) -> Option<i32> {
        let copying = self.cluster.tables.move_of(self.partition).map(|moving| moving.to);
        self.replicas.iter().copied().find(|&broker| Some(broker) != copying && self.is_alive(broker))
    }

    fn can_lead_cleanly(&self, broker: i32) -> bool {
        let has_all = self.isr.contains(&broker) || self.isr.is_empty() && self.eligible.contains(&broker);
        has_all && self.is_alive(broker)
    }

    /// With both sets empty, the last leader is the replica that lacks the fewest records.
    fn last_known_leader(&self) -> Option<i32> {
        if !self.cluster.has_eligible_replicas || !self.isr.is_empty() || !self.eligible.is_empty() {
            return None;
        }
        match self.partition.last_known_elr.as_deref() {
            // A reassignment that was cancelled may have taken the replica away.
            Some(&[last]) if self.replicas.contains(&last) && self.is_alive(last) => Some(last),
            _ => None,
        }
    }

    fn is_alive(&self, broker: i32) -> bool {
        let BrokerTransition { leaving, unclean, coming } = self.transition;
        Some(broker) != leaving
            && Some(broker) != unclean
            && (Some(broker) == coming || self.cluster.is_active(broker))
            && self.cluster.has_directory_of(broker, self.partition)
    }

    fn change_sets(&mut self, record: &mut PartitionChangeRecord) {
        let has_eligible = self.cluster.has_eligible_replicas;
        if record.isr.is_some() || !has_eligible {
            self.eligible.clear();
        }
        if !is_same_set(&self.eligible, self.partition.eligible_leader_replicas.as_deref().unwrap_or_default()) {
            record.eligible_leader_replicas = Some(std::mem::take(&mut self.eligible));
        }
        // Without eligible replicas, the last in-sync replica stays in the set, and the partition has no leader.
        if record.isr.is_none() && (!self.isr.is_empty() || has_eligible) && self.isr != self.partition.isr {
            record.isr = Some(std::mem::take(&mut self.isr));
        }
        if self.cluster.level < NO_EPOCH_FOR_SHRINKING
            && record.leader == SAME_LEADER
            && record.isr.as_ref().is_some_and(|isr| !contains(isr, &self.partition.isr))
        {
            record.leader = self.partition.leader;
        }
    }

    fn remember_last_leader(&self, record: &mut PartitionChangeRecord) {
        if !self.cluster.has_eligible_replicas {
            return;
        }
        let is_empty = self.partition.last_known_elr.as_ref().is_none_or(Vec::is_empty);
        if record.leader == NO_LEADER && is_empty {
            record.last_known_elr = Some(vec![self.partition.leader]);
        } else if record.leader >= 0 && !is_empty {
            record.last_known_elr = Some(Vec::new());
        }
    }

    fn change_assignment(&mut self, record: &mut PartitionChangeRecord) {
        let partition = self.partition;
        if !self.replicas.is_empty() {
            let directory = |broker: &i32| {
                let known = self.directories.get(broker).copied();
                known.unwrap_or_else(|| self.cluster.default_directory(*broker))
            };
            let directories: Vec<Uuid> = self.replicas.iter().map(directory).collect();
            if self.cluster.has_directories() && directories != partition.directories {
                record.directories = Some(directories);
            }
            if self.replicas != partition.replicas {
                record.replicas = Some(std::mem::take(&mut self.replicas));
            }
        }
        if self.removing != partition.removing_replicas {
            record.removing_replicas = Some(std::mem::take(&mut self.removing));
        }
        if self.adding != partition.adding_replicas {
            record.adding_replicas = Some(std::mem::take(&mut self.adding));
        }
    }
}

/// Whether `all` holds each of `some`.
pub(super) fn contains(all: &[i32], some: &[i32]) -> bool {
    some.iter().all(|broker| all.contains(broker))
}

fn is_same_set(one: &[i32], other: &[i32]) -> bool {
    one.len() == other.len() && contains(one, other)
}

/// The partition after a change.
pub(crate) fn apply_change(partition: &mut PartitionRecord, change: PartitionChangeRecord) {
    if change.leader != SAME_LEADER {
        partition.leader = change.leader;
        partition.leader_epoch += 1;
    }
    partition.partition_epoch += 1;
    if change.leader_recovery_state >= 0 {
        partition.leader_recovery_state = change.leader_recovery_state;
    }

    let set = |present: &mut Vec<i32>, changed: Option<Vec<i32>>| {
        if let Some(changed) = changed {
            *present = changed;
        }
    };
    set(&mut partition.isr, change.isr);
    set(&mut partition.replicas, change.replicas);
    set(&mut partition.removing_replicas, change.removing_replicas);
    set(&mut partition.adding_replicas, change.adding_replicas);
    if let Some(directories) = change.directories {
        partition.directories = directories;
    }

    // Readers take an empty list and none for the same.
    let tagged = |present: &mut Option<Vec<i32>>, changed: Option<Vec<i32>>| {
        if let Some(changed) = changed {
            *present = Some(changed).filter(|changed| !changed.is_empty());
        }
    };
    tagged(&mut partition.eligible_leader_replicas, change.eligible_leader_replicas);
    tagged(&mut partition.last_known_elr, change.last_known_elr);
}

/// The change that leaves a partition without eligible replicas. `None`: it has none.
pub(super) fn cleared(partition: &PartitionRecord) -> Option<PartitionChangeRecord> {
    let has_any = partition.eligible_leader_replicas.is_some() || partition.last_known_elr.is_some();
    has_any.then(|| PartitionChangeRecord {
        partition_id: partition.partition_id,
        topic_id: partition.topic_id,
        eligible_leader_replicas: Some(Vec::new()),
        last_known_elr: Some(Vec::new()),
        ..PartitionChangeRecord::default()
    })
}
