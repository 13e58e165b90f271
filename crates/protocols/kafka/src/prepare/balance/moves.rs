//! Steps of a plan for single partitions: a move starts or is cancelled, or another replica leads. Each checks its premises.
//!
//! No step takes a replica out of the in-sync set, or asks for an unclean election.

use std::collections::BTreeMap;

use node::Context;
use state::Transaction;

use super::super::cluster::is_cordoned;
use super::super::decision::Decision;
use super::super::partition::{Change, Election};
use super::{end_move, record, stopped};
use crate::command::Reply;
use crate::command::balance::{PartitionAction, PartitionStep};
use crate::records::{Field as _, NO_LEADER, PartitionChangeRecord, PartitionRecord};
use crate::tables::balance::{Balance, Move};

/// The most bytes of a cause that a row keeps.
const CAUSE_BYTES: usize = 256;

/// The most replicas of all moving partitions of one topic. Their throttles then fit into one setting, beside those of an operator.
const LISTED_REPLICAS: usize = 1024;

/// The moves under way, as the limits count them.
#[derive(Default)]
struct Counts {
    all: u32,
    /// The moves that replace no lost replica.
    without_repairs: u32,
    /// By the broker that gets the replica.
    incoming: BTreeMap<i32, u32>,
    /// By the name of the topic.
    listed_replicas: BTreeMap<String, usize>,
}

impl Counts {
    fn add(&mut self, moving: &Move, is_repair: bool) {
        self.all += 1;
        self.without_repairs += u32::from(!is_repair);
        *self.incoming.entry(moving.to).or_default() += 1;
        *self.listed_replicas.entry(moving.topic.clone()).or_default() += moving.replicas.len();
    }

    /// The planner keeps these limits. They hold here too, because it may not have seen the last moves.
    fn check(&self, balance: &Balance, next: &Move, is_repair: bool) -> Result<(), String> {
        let incoming = self.incoming.get(&next.to).copied().unwrap_or(0);
        let listed = self.listed_replicas.get(&next.topic).copied().unwrap_or(0) + next.replicas.len();
        // Repairs have the same limits once more.
        let (count, limits) = if is_repair { (self.all, 2) } else { (self.without_repairs, 1) };
        if count >= limits * balance.settings.concurrent_moves {
            return Err(format!("{count} moves are under way (concurrent_moves)"));
        }
        if incoming >= limits * balance.settings.moves_per_broker {
            return Err(format!("{incoming} replicas are moving to broker {} (moves_per_broker)", next.to));
        }
        if listed > LISTED_REPLICAS {
            return Err(format!("the topic would have {listed} throttled replicas, the limit is {LISTED_REPLICAS}"));
        }
        Ok(())
    }
}

impl<'t> Decision<'_, 't> {
    /// Has the moves and their throttles checked at the end of this step.
    pub(in crate::prepare) fn reconcile_moves(&mut self) {
        if let Some(writer) = self.writer() {
            writer.concerns_moves = true;
        }
    }

    /// Takes each step whose premises hold. They share one batch with their throttles, so brokers see both at once.
    pub(super) fn take_steps(&mut self, context: &Context, steps: &[PartitionStep]) -> Reply {
        let tables = self.cluster.tables;
        let balance = tables.balance();
        let mut counts = Counts::default();
        for moving in tables.moves() {
            if let Some(found) =
                tables.partition(moving.topic_id, moving.partition).filter(|found| moving.is_under_way(found))
            {
                counts.add(&moving, self.is_lost(moving.from, &found));
            }
        }
        let refusals = steps.iter().map(|step| self.take_step(context, step, &balance, &mut counts).err());
        let mut answer = Vec::new();
        refusals.collect::<Vec<_>>().write(&mut answer, 0);
        Reply::Answer(answer.into())
    }

    /// Cancels all moves. One whose new replica is the last with all records goes on.
    pub(super) fn cancel_moves(&mut self, context: &Context) {
        let tables = self.cluster.tables;
        for moving in tables.moves() {
            if let Some(partition) = tables.partition(moving.topic_id, moving.partition) {
                drop(self.cancel_move(context, &partition, "an operator stopped balancing"));
            }
        }
    }

    fn take_step(
        &mut self,
        context: &Context,
        step: &PartitionStep,
        balance: &Balance,
        counts: &mut Counts,
    ) -> Result<(), String> {
        let tables = self.written();
        let found = tables.topic_name(step.topic_id).zip(tables.partition(step.topic_id, step.partition));
        let (topic, partition) = found.ok_or("the partition does not exist")?;
        if partition.partition_epoch != step.partition_epoch {
            return Err(format!("the partition has epoch {}, not {}", partition.partition_epoch, step.partition_epoch));
        }

        let cause = &step.cause[..step.cause.floor_char_boundary(CAUSE_BYTES)];
        match step.action {
            PartitionAction::Cancel => self.cancel_move(context, &partition, cause),
            _ if partition.leader == NO_LEADER => Err("the partition has no leader".to_owned()),
            _ if !partition.adding_replicas.is_empty() || !partition.removing_replicas.is_empty() => {
                Err("a reassignment of the partition is under way".to_owned())
            }
            PartitionAction::Lead { broker } => self.hand_over(context, &topic, &partition, broker, cause),
            PartitionAction::Move { from, to } => {
                let moving = Move {
                    topic_id: step.topic_id,
                    partition: step.partition,
                    topic,
                    from,
                    to,
                    replicas: partition.replicas.clone(),
                    cause: cause.to_owned(),
                    started_unix_milliseconds: self.transaction().time_milliseconds(),
                };

                self.check_brokers(balance, &moving)?;
                let is_repair = self.is_lost(from, &partition);
                counts.check(balance, &moving, is_repair)?;

                counts.add(&moving, is_repair);
                self.start_move(context, &partition, &moving);
                Ok(())
            }
        }
    }

    fn is_lost(&self, broker: i32, partition: &PartitionRecord) -> bool {
        !self.cluster.has_directory_of(broker, partition) || self.cluster.brokers()[&broker].fenced
    }

    fn check_brokers(&self, balance: &Balance, moving: &Move) -> Result<(), String> {
        let Move { from, to, replicas, .. } = moving;
        Err(match () {
            () if !replicas.contains(from) => format!("broker {from} has no replica of the partition"),
            () if replicas.contains(to) => format!("broker {to} has a replica of the partition"),
            () if !self.cluster.is_active(*to) => format!("broker {to} is not active"),
            () if balance.is_draining(*to) => format!("broker {to} is draining"),
            () if is_cordoned(&self.cluster.brokers()[to]) => format!("broker {to} has only cordoned log directories"),
            () => return Ok(()),
        })
    }

    fn start_move(&mut self, context: &Context, partition: &PartitionRecord, moving: &Move) {
        let &Move { from, to, .. } = moving;
        let target = partition.replicas.iter().map(|&broker| if broker == from { to } else { broker });
        self.append(self.move_to(partition, target.collect()));
        moving.write(self.transaction());
        let action = format!("began to move from broker {from} to broker {to}");
        record(context, self.transaction(), &moving.name(), &action, &moving.cause, &evidence(partition));
    }

    /// A new order elects nobody, so the same record holds the preferred election.
    fn hand_over(
        &mut self,
        context: &Context,
        topic: &str,
        partition: &PartitionRecord,
        broker: i32,
        cause: &str,
    ) -> Result<(), String> {
        let is_usable = self.cluster.is_active(broker) && self.cluster.has_directory_of(broker, partition);
        if !partition.isr.contains(&broker) || !is_usable {
            return Err(format!("broker {broker} has no replica in sync, or is not active"));
        }
        let mut change = Change::new(&self.cluster, partition);
        change.replicas.sort_by_key(|&replica| replica != broker);
        change.election = Election::Preferred;
        if let Some(change) = change.build() {
            self.append(Some(change));
            let subject = format!("{topic}-{}", partition.partition_id);
            let action = format!("is led by broker {broker}");
            record(context, self.transaction(), &subject, &action, cause, &evidence(partition));
        }
        Ok(())
    }

    /// Unlike a client's cancellation, this restores the order of the replicas, and works without a leader.
    fn cancel_move(&mut self, context: &Context, partition: &PartitionRecord, cause: &str) -> Result<(), String> {
        let moving = self.written().move_of(partition).ok_or("Conclave is not moving the partition")?;
        if !moving.can_be_cancelled(partition) {
            return Err(format!("broker {} may have records that no other replica has", moving.to));
        }
        let mut change = Change::new(&self.cluster, partition);
        change.replicas.clone_from(&moving.replicas);
        change.adding.clear();
        change.removing.clear();
        self.append(change.build());
        end_move(context, self.transaction(), &moving, &stopped(&moving), cause);
        Ok(())
    }

    /// Writes a change at once, so that a second step for the same partition finds another epoch.
    fn append(&mut self, change: Option<PartitionChangeRecord>) {
        if let (Some(writer), Some(change)) = (self.writer(), change) {
            writer.append(&change.into());
        }
    }

    fn transaction(&mut self) -> &mut Transaction<'t> {
        self.writer().expect("a command has a writer").transaction
    }
}

fn evidence(before: &PartitionRecord) -> String {
    format!("before it: replicas {:?}, in sync {:?}, leader {}", before.replicas, before.isr, before.leader)
}
