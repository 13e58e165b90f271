//! The balancer, a plain value: tables, sizes and the time go in, and the next command comes out.
//!
//! It follows the metadata log, so a change of a partition costs time for that partition alone. It reads all partitions at its start,
//! after a round of sizes, and when a broker is fenced, unfenced or drained. It stores nothing: a new leader begins with a new one.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use placement::{Action, Step};
use uuid::Uuid;

use super::model::{Background, Model};
use super::sizes::Sizes;
use crate::command::balance::{Advance, BalanceCommand, MOST_STEPS, PartitionAction, PartitionStep, Steps};
use crate::records::{PartitionRecord, Record, decode_batch};
use crate::tables::Tables;
use crate::tables::balance::{Balance, RebalanceMode};

/// A partition whose step was refused gets no other for this long, unless it changes.
const HOLD_MILLISECONDS: u64 = 10_000;

/// A move is cancelled when its new broker is fenced for this long, or for `heal_delay` if that is shorter.
const FENCED_TARGET_TIMEOUT: Duration = Duration::from_secs(300);

const AWAITS_SIZES: &str = "The next DescribeLogDirs tells in which log directories the new replicas lie.";

const EXPECTS_SIZE: &str = "Partitions of unknown size wait for the next DescribeLogDirs.";

/// A topic, and the number of a partition.
type PartitionKey = (Uuid, i32);

/// See the module.
#[derive(Default)]
pub(super) struct Balancer {
    model: Model,
    /// The offset of the first record that the model lacks. `None` before the first round.
    next_offset: Option<i64>,
    sizes_version: u64,
    /// Partitions that the model may have in another state than the tables.
    outdated: BTreeSet<PartitionKey>,
    holds: BTreeMap<PartitionKey, Hold>,
}

struct Hold {
    partition_epoch: i32,
    until_milliseconds: u64,
    reason: String,
}

/// The result of a round, for the status.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Outlook {
    /// The state that the round has seen.
    pub(super) seen: Position,
    /// Nothing is under way, planned or awaited.
    pub(super) is_settled: bool,
    /// Moves for balance wait.
    pub(super) is_paused: bool,
    pub(super) planned_moves: u64,
    pub(super) planned_leader_changes: u64,
    pub(super) absent_since: BTreeMap<i32, u64>,
    pub(super) background: Background,
    /// Sentences on what the balancer waits for.
    pub(super) notes: Vec<String>,
}

/// Whether a balancer could have anything to do. This reads two rows.
pub(super) fn is_needed(tables: Tables<'_>) -> bool {
    let balance = tables.balance();
    let Balance { settings, draining, .. } = &balance;
    let is_on =
        settings.rebalance != RebalanceMode::Off || settings.heal || balance.is_running() || !draining.is_empty();
    (is_on && !balance.is_stopped) || tables.has_moves()
}

/// The version of the orders, and the end of the metadata log.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Position {
    version: u64,
    end_offset: i64,
}

pub(super) fn position(tables: Tables<'_>) -> Position {
    Position { version: tables.balance().version, end_offset: tables.quorum().map_or(0, |quorum| quorum.end_offset) }
}

impl Balancer {
    /// Catches up with the tables, and returns the next command. The tables must have the effect of the last one, if it had any.
    pub(super) fn round(&mut self, tables: Tables<'_>, sizes: &Sizes, now: u64) -> (Option<BalanceCommand>, Outlook) {
        self.catch_up(tables, sizes, now);
        self.model.put_nodes(sizes);
        let obstacle = self.model.balance_obstacle();
        self.model.put_rules(obstacle.is_some());

        let mut outlook = Outlook {
            seen: position(tables),
            is_paused: obstacle.is_some(),
            absent_since: self.model.absent_since.clone(),
            background: self.model.background(),
            notes: self.notes(obstacle.as_deref()),
            ..Outlook::default()
        };
        if self.model.balance.is_stopped {
            return (None, Outlook { is_settled: !tables.has_moves(), ..outlook });
        }

        // A new broker is recorded before its first replica, which hides that it is new.
        let command = self.undrain().or_else(|| self.advance(false)).or_else(|| self.steps(tables, now));
        let progress = self.model.planner.progress();
        outlook.planned_moves = progress.copies_planned;
        outlook.planned_leader_changes = progress.hand_overs_planned;

        let awaits_sizes = self.model.awaits_sizes(sizes);
        outlook.notes.extend(awaits_sizes.then(|| AWAITS_SIZES.to_owned()));
        let expects_size = self.model.expects_size() && (self.model.balances() || self.is_draining());
        outlook.notes.extend(expects_size.then(|| EXPECTS_SIZE.to_owned()));

        let is_waiting = !self.holds.is_empty()
            || expects_size
            || awaits_sizes
            || (outlook.is_paused && (self.model.balances() || self.is_draining()))
            || self.model.planner.next_deadline(now).is_some();
        let is_done =
            progress.copies_planned + progress.hand_overs_planned + progress.moves_under_way == 0 && !is_waiting;

        let command = command.or_else(|| self.advance(is_done));
        outlook.is_settled = is_done && command.is_none();
        (command, outlook)
    }

    /// Takes the leader's reason for refusing a step. The plan goes on without that partition for a while.
    pub(super) fn refused(&mut self, step: &PartitionStep, reason: String, now: u64) {
        self.hold((step.topic_id, step.partition), step.partition_epoch, reason, now);
    }

    fn hold(&mut self, key: PartitionKey, partition_epoch: i32, reason: String, now: u64) {
        self.holds.insert(key, Hold { partition_epoch, until_milliseconds: now + HOLD_MILLISECONDS, reason });
        self.outdated.insert(key);
    }

    fn catch_up(&mut self, tables: Tables<'_>, sizes: &Sizes, now: u64) {
        let quorum = tables.quorum().unwrap_or_default();
        let next = self.next_offset.replace(quorum.end_offset);
        let has_followed = next.is_some_and(|next| next >= quorum.start_offset && self.follow_log(tables, next));
        if !has_followed {
            let absent_since = std::mem::take(&mut self.model.absent_since);
            self.model = Model::with_absences(absent_since);
        }
        let has_new_brokers = self.model.put_brokers(tables.balance(), tables.brokers(), now);

        let ended = self.holds.extract_if(.., |&(topic, number), hold| {
            let epoch = tables.partition(topic, number).map(|partition| partition.partition_epoch);
            hold.until_milliseconds <= now || epoch != Some(hold.partition_epoch)
        });
        self.outdated.extend(ended.map(|(key, _)| key));

        let outdated = std::mem::take(&mut self.outdated);
        let has_new_sizes = std::mem::replace(&mut self.sizes_version, sizes.version) != sizes.version;
        let is_held =
            |partition: &PartitionRecord| self.holds.contains_key(&(partition.topic_id, partition.partition_id));
        if !has_followed || has_new_brokers || has_new_sizes {
            return self.model.put_partitions(tables, sizes, is_held);
        }
        for (topic, number) in outdated {
            if let Some((name, partition)) = tables.topic_name(topic).zip(tables.partition(topic, number)) {
                self.model.put_partition(&name, &partition, sizes, is_held(&partition));
            }
        }
    }

    /// Notes the changes from this offset on. Returns false if a batch cannot be read.
    fn follow_log(&mut self, tables: Tables<'_>, offset: i64) -> bool {
        for batch in tables.log_from(offset) {
            let Ok(batch) = decode_batch(&mut &*batch.bytes) else { return false };
            if batch.is_control {
                continue;
            }
            for record in &batch.records {
                match Record::decode(&record.value).map(|(record, _)| record) {
                    Ok(Record::Partition(new)) => _ = self.outdated.insert((new.topic_id, new.partition_id)),
                    Ok(Record::PartitionChange(new)) => _ = self.outdated.insert((new.topic_id, new.partition_id)),
                    Ok(Record::RemoveTopic(removed)) => self.model.remove_topic(removed.topic_id),
                    // The delay begins again, even if the broker is fenced again by now.
                    Ok(Record::BrokerRegistrationChange(change)) if change.fenced < 0 => {
                        self.model.absent_since.remove(&change.broker_id);
                    }
                    Ok(_) => {}
                    Err(_) => return false,
                }
            }
        }
        true
    }

    fn is_draining(&self) -> bool {
        self.model.balance.draining.iter().any(|&broker| self.model.replicas_of(broker) > 0)
    }

    /// Ends the drain of a broker that is empty and unregistered, so that a new broker can have its ID.
    fn undrain(&self) -> Option<BalanceCommand> {
        let is_gone = |broker: &i32| !self.model.brokers.contains_key(broker);
        self.model.balance.draining.iter().copied().find(is_gone).map(BalanceCommand::Undrain)
    }

    /// Records the brokers that are getting their share. `is_done` ends the run, and the filling of brokers that have replicas.
    fn advance(&self, is_done: bool) -> Option<BalanceCommand> {
        let ends_run = is_done && self.model.balance.is_running();
        let has_uneven_bytes = ends_run && self.model.planner.uneven_bytes().is_some();
        let Model { balance, brokers, .. } = &self.model;
        let fills = balance.settings.rebalance == RebalanceMode::NewBrokers && self.model.has_topics();
        let is_new = |id: i32| self.model.replicas_of(id) == 0 || (!is_done && balance.filling.contains(&id));
        let staying = brokers.iter().filter(|(id, broker)| broker.record.is_some() && !balance.is_draining(**id));
        let filling: Vec<i32> = staying.map(|(id, _)| *id).filter(|&id| fills && is_new(id)).collect();
        (ends_run || filling != balance.filling).then_some(BalanceCommand::Advance(Advance {
            version: balance.version,
            ends_run,
            filling,
            has_uneven_bytes,
        }))
    }

    fn steps(&mut self, tables: Tables<'_>, now: u64) -> Option<BalanceCommand> {
        let mut steps = self.cancellations(tables, now);
        for planned in self.model.planner.steps(now, MOST_STEPS - steps.len()) {
            let (topic, number) = self.model.partition_of(planned.shard);
            let partition = tables.partition(topic, number).expect("the model has caught up with the tables");
            match self.action(&planned) {
                Some(action) => steps.push(step_for(&partition, action, self.model.planner.cause_text(&planned))),
                // The engine drops the new replica of a move that is cancelled above.
                None if steps.iter().any(|step| (step.topic_id, step.partition) == (topic, number)) => {}
                None => self.hold((topic, number), partition.partition_epoch, "Kafka has no such step".to_owned(), now),
            }
        }
        // The engine has applied the steps to its copy, and the leader may not.
        self.outdated.extend(steps.iter().map(|step| (step.topic_id, step.partition)));
        (!steps.is_empty()).then_some(BalanceCommand::Steps(Steps { version: self.model.balance.version, steps }))
    }

    /// The balancer elects no leader for an offline partition, and keeps each replication factor.
    fn action(&self, step: &Step) -> Option<PartitionAction> {
        let broker = |node| self.model.broker_of(node);
        match step.action {
            Action::Add { node, replaces } => Some(PartitionAction::Move { from: broker(replaces?), to: broker(node) }),
            Action::HandOver { to } => Some(PartitionAction::Lead { broker: broker(to) }),
            Action::Start { .. } | Action::Promote { .. } | Action::Drop { .. } => None,
        }
    }

    /// Cancels the moves whose new replica cannot come into sync, or would have to leave again.
    fn cancellations(&self, tables: Tables<'_>, now: u64) -> Vec<PartitionStep> {
        let Model { balance, brokers, absent_since, .. } = &self.model;
        let timeout = balance.settings.heal_delay.min(FENCED_TARGET_TIMEOUT);
        let cancelled = tables.moves().into_iter().filter_map(|moving| {
            let key = (moving.topic_id, moving.partition);
            let to = moving.to;
            let partition = tables.partition(key.0, key.1).filter(|partition| moving.is_under_way(partition))?;
            let target = brokers.get(&to)?;
            let absence = absent_since.get(&to).map(|since| Duration::from_millis(now.saturating_sub(*since)));
            let cause = match absence {
                _ if self.holds.contains_key(&key) => return None,
                _ if target.record.is_none() => "is not registered",
                _ if balance.is_draining(to) => "is draining",
                _ if target.has_lost(&partition) => "has lost the log directory of the new replica",
                Some(absence) if absence >= timeout => "is fenced",
                _ => return None,
            };
            Some(step_for(&partition, PartitionAction::Cancel, format!("broker {to} {cause}")))
        });
        cancelled.take(MOST_STEPS).collect()
    }

    fn notes(&self, obstacle: Option<&str>) -> Vec<String> {
        let balance = if self.model.balances() { obstacle } else { None };
        let drain = if balance.is_none() && self.is_draining() { obstacle } else { None };
        let healing = if self.model.balance.settings.heal { self.model.healing_obstacle() } else { None };
        let refusal = self.holds.values().next();
        let notes = [
            drain.map(|obstacle| format!("The drain may have to wait, because {obstacle}.")),
            balance.map(|obstacle| format!("Moves for balance wait, because {obstacle}.")),
            healing.map(|obstacle| {
                format!("Healing waits, because {obstacle}. Drain the brokers that are lost for good.")
            }),
            refusal.map(|hold| format!("The leader has refused a step: {}.", hold.reason)),
        ];
        notes.into_iter().flatten().collect()
    }
}

fn step_for(partition: &PartitionRecord, action: PartitionAction, cause: String) -> PartitionStep {
    let PartitionRecord { topic_id, partition_id, partition_epoch, .. } = *partition;
    PartitionStep { topic_id, partition: partition_id, partition_epoch, action, cause }
}
