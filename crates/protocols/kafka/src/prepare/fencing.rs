//! Fencing and unfencing of brokers (KIP-631): their partitions get other in-sync sets and other leaders, in steps.
//!
//! The record that fences a broker comes last, so a leader of any release finds a broker that is half fenced by its expired session.
//! Until then the session's row says how far the fencing is. No decision takes such a broker as a leader or into an in-sync set.

use std::collections::BTreeSet;

use uuid::Uuid;

use super::broker_events::{BrokerChange, FenceCause};
use super::cluster::directory_of;
use super::decision::{Decision, Walk};
use super::partition::{BrokerTransition, Change};
use super::sessions::SessionChange;
use crate::error::ApiError;
use crate::records::{BrokerRegistrationChangeRecord, NO_LEADER, PartitionRecord, RegisterBrokerRecord};
use crate::tables::{Fencing, Session};

impl Decision<'_, '_> {
    /// Ends the session of a broker, and fences the broker unless it is fenced. `cause` is `None` if the fencing is under way.
    pub(super) fn end_session(&mut self, broker: i32, cause: Option<FenceCause>) -> Result<(), ApiError> {
        if self.cluster.tables.broker(broker).is_some_and(|known| !known.fenced) {
            self.write_fence(broker, cause)?;
        }
        self.effects.change_session(SessionChange::End(broker));
        Ok(())
    }

    /// Writes the record also for a broker that is fenced, as Kafka does for one that stops.
    pub(super) fn write_fence(&mut self, broker: i32, cause: Option<FenceCause>) -> Result<(), ApiError> {
        let &RegisterBrokerRecord { broker_epoch, fenced, .. } = &self.cluster.brokers()[&broker];
        if let Some(cause) = cause
            && !fenced
            && !self.cluster.tables.is_being_fenced(broker)
        {
            self.note_event(broker, broker_epoch, BrokerChange::Fenced(cause));
        }
        self.leave_partitions(broker)?;
        let change =
            BrokerRegistrationChangeRecord { broker_id: broker, broker_epoch, fenced: 1, ..Default::default() };
        self.effects.append(change.into());
        Ok(())
    }

    /// Lets a broker lead again. Partitions without a leader may get one. If the leader changes meanwhile, the periodic work of the
    /// next one elects the rest. `offset` is that of its heartbeat.
    pub(super) fn unfence(&mut self, broker: i32, offset: i64) -> Result<(), ApiError> {
        let known = &self.cluster.brokers()[&broker];
        if known.fenced {
            let broker_epoch = known.broker_epoch;
            let change =
                BrokerRegistrationChangeRecord { broker_id: broker, broker_epoch, fenced: -1, ..Default::default() };
            self.effects.append(change.into());
            self.note_event(broker, broker_epoch, BrokerChange::Unfenced(offset));
        }
        let transition = BrokerTransition { coming: Some(broker), ..BrokerTransition::default() };
        self.move_partitions(Walk::Unfence, transition, |partition| partition.leader == NO_LEADER)
    }

    /// Takes a broker out of the in-sync sets before it is fenced or replaced. It stays eligible as a leader where too few others
    /// are in sync.
    pub(super) fn leave_partitions(&mut self, broker: i32) -> Result<(), ApiError> {
        if self.cluster.brokers().get(&broker).is_none_or(|known| known.fenced) {
            return self
                .move_partitions(Walk::LeaveInSync, leaving(broker), |partition| partition.isr.contains(&broker));
        }
        let mut fencing = match self.cluster.tables.session_state(broker) {
            // A leader of an older release may have led since, and it takes the broker into in-sync sets again.
            Some(Session::Fencing(fencing)) if fencing.term == self.term() => fencing,
            _ => Fencing { term: self.term(), ..Fencing::default() },
        };
        let left = self.go_on_fencing(broker, &mut fencing);
        if left.is_err() {
            self.effects.change_session(SessionChange::Fence(broker, fencing));
        }
        left
    }

    /// Leaders move first: until then, their partitions take no writes.
    fn go_on_fencing(&mut self, broker: i32, fencing: &mut Fencing) -> Result<(), ApiError> {
        if !fencing.has_moved_leaders {
            self.walk_from(&[], &mut fencing.key, mover(leaving(broker), |partition| partition.leader == broker))?;
            fencing.has_moved_leaders = true;
            fencing.key = Vec::new();
        }
        self.walk_from(&[], &mut fencing.key, mover(leaving(broker), |partition| partition.isr.contains(&broker)))
    }

    /// Takes a broker in controlled shutdown out of the in-sync sets.
    pub(super) fn hand_over_partitions(&mut self, broker: i32) -> Result<(), ApiError> {
        self.move_partitions(Walk::MoveLeaders, leaving(broker), |partition| partition.leader == broker)?;
        self.move_partitions(Walk::LeaveInSync, leaving(broker), |partition| partition.isr.contains(&broker))
    }

    /// Takes a broker out of all sets: it may have lost records that it acknowledged.
    pub(super) fn leave_uncleanly(&mut self, broker: i32) -> Result<(), ApiError> {
        let transition = BrokerTransition { unclean: Some(broker), ..BrokerTransition::default() };
        let affected = |partition: &PartitionRecord| partition.isr.contains(&broker) || is_eligible(partition, broker);
        self.move_partitions(Walk::LeaveUncleanly, transition, affected)
    }

    /// Takes a broker out of the eligible sets as well.
    pub(super) fn leave_for_good(&mut self, broker: i32) -> Result<(), ApiError> {
        self.move_partitions(Walk::LeaveEligible, leaving(broker), |partition| is_eligible(partition, broker))?;
        self.leave_partitions(broker)
    }

    /// Takes a broker out of the in-sync sets of partitions in some of its directories.
    pub(super) fn leave_directories(&mut self, broker: i32, directories: &BTreeSet<Uuid>) -> Result<(), ApiError> {
        let is_lost = |partition: &PartitionRecord| {
            partition.replicas.contains(&broker) && directories.contains(&directory_of(partition, broker))
        };
        // The second walk visits these again. After an election from outside the in-sync set, that would end a reassignment.
        let has_successor =
            |partition: &PartitionRecord| partition.leader == broker && partition.isr.len() > 1 && is_lost(partition);
        self.move_partitions(Walk::MoveLeadersOfDirectories, leaving(broker), has_successor)?;
        self.move_partitions(Walk::LeaveDirectories, leaving(broker), is_lost)
    }

    /// Until the record about failed directories, other requests can elect replicas in them. This comes behind that record.
    pub(super) fn leave_directories_again(
        &mut self,
        broker: i32,
        directories: &BTreeSet<Uuid>,
    ) -> Result<(), ApiError> {
        self.move_partitions(Walk::LeaveDirectoriesAgain, leaving(broker), |partition| {
            partition.isr.contains(&broker) && directories.contains(&directory_of(partition, broker))
        })
    }

    fn move_partitions(
        &mut self,
        walk: Walk,
        transition: BrokerTransition,
        affected: impl Fn(&PartitionRecord) -> bool,
    ) -> Result<(), ApiError> {
        self.walk(walk, mover(transition, affected))
    }

    pub(super) fn move_partition(&mut self, transition: BrokerTransition, partition: &PartitionRecord) {
        let change = Change::new(&self.cluster, partition).by_topic_rules().with_transition(transition).build();
        self.effects.append_all(change.map(Into::into));
    }
}

/// The visitor of a walk that changes the affected partitions.
fn mover(
    transition: BrokerTransition,
    affected: impl Fn(&PartitionRecord) -> bool,
) -> impl FnMut(&mut Decision<'_, '_>, PartitionRecord) -> bool {
    move |decision, partition| {
        if affected(&partition) {
            decision.move_partition(transition, &partition);
        }
        true
    }
}

pub(super) fn leaving(broker: i32) -> BrokerTransition {
    BrokerTransition { leaving: Some(broker), ..BrokerTransition::default() }
}

fn is_eligible(partition: &PartitionRecord, broker: i32) -> bool {
    partition.eligible_leader_replicas.as_ref().is_some_and(|eligible| eligible.contains(&broker))
}
