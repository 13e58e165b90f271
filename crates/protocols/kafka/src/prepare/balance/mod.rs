//! Decisions of balancing: the operator's orders, and the steps that the planner asks for. Nothing is planned here.
//!
//! Invariant: after each decision, the rows of moves name exactly the reassignments of Conclave that are under way, and its throttles
//! are exactly those of these moves. [`reconcile`] makes that true from any state, so it also repairs what an older leader left.

mod moves;
mod orders;
mod throttles;

use node::Context;
use state::Transaction;

pub(crate) use self::throttles::remove_throttles;
use super::decision::{Decision, Request, Unfinished};
use super::log_writer::LogWriter;
use super::{Kafka, epoch};
use crate::command::Reply;
use crate::command::balance::BalanceCommand;
use crate::records::{PartitionRecord, Record};
use crate::tables::balance::Move;
use crate::tables::{DECISIONS, Tables};

impl Kafka {
    /// Decides a command of balancing in one step.
    pub(super) fn balance(
        &self,
        context: &Context,
        transaction: &mut Transaction<'_>,
        command: &BalanceCommand,
    ) -> Result<Reply, Unfinished> {
        let tables = Tables(transaction.state());
        let has_log = tables.quorum().is_some();
        if has_log && (epoch::not_ready_reason(tables).is_some() || epoch::is_restored(tables)) {
            return Ok(Reply::Refused("Kafka's controllers are starting from a backup: try again".to_owned()));
        }

        if let Err(reason) = orders::carry_out(context, transaction, command) {
            return Ok(Reply::Refused(reason));
        }
        if !has_log {
            // An order can come before the first broker.
            return Ok(Reply::Done);
        }

        Decision::run(&self.rules, context, transaction, Request::default(), &[], |decision| {
            decision.reconcile_moves();
            match command {
                BalanceCommand::Steps(steps) => return decision.take_steps(context, &steps.steps),
                BalanceCommand::Stop => decision.cancel_moves(context),
                _ => {}
            }
            Reply::Done
        })
    }
}

/// Whether a record, which the tables already show, may end a move or disturb a throttle.
pub(super) fn concerns_moves(tables: Tables<'_>, record: &Record) -> bool {
    match record {
        Record::PartitionChange(change) => {
            let is_reassigned =
                change.replicas.is_some() || change.adding_replicas.is_some() || change.removing_replicas.is_some();
            is_reassigned && tables.move_row(change.topic_id, change.partition_id).is_some()
        }
        Record::Config(setting) => throttles::is_throttle(&setting.name) && tables.has_moves(),
        Record::RemoveTopic(_) | Record::RegisterBroker(_) | Record::UnregisterBroker(_) => tables.has_moves(),
        _ => false,
    }
}

/// Ends the moves of partitions that a client has reassigned to the move's own target. No record tells that from the move.
pub(super) fn give_up_moves(context: &Context, writer: &mut LogWriter<'_, '_>, reassigned: &[PartitionRecord]) {
    for before in reassigned {
        let tables = Tables(writer.transaction.state());
        let partition = tables.partition(before.topic_id, before.partition_id);
        if let Some(moving) = partition.and_then(|partition| tables.move_of(&partition)) {
            let cause = "a client asked for the same replicas, and its reassignment goes on";
            end_move(context, writer.transaction, &moving, &stopped(&moving), cause);
            writer.concerns_moves = true;
        }
    }
}

/// Deletes the rows of moves that have ended, and gives the others their throttles. It reads each move once.
pub(super) fn reconcile(context: &Context, writer: &mut LogWriter<'_, '_>) {
    let mut under_way = Vec::new();
    for moving in Tables(writer.transaction.state()).moves() {
        let partition = Tables(writer.transaction.state()).partition(moving.topic_id, moving.partition);
        let from = moving.from;
        let to = moving.to;
        let (action, cause) = match partition {
            Some(partition) if moving.is_under_way(&partition) => {
                under_way.push(moving);
                continue;
            }
            Some(partition) if partition.replicas.contains(&to) && !partition.replicas.contains(&from) => {
                (format!("moved from broker {from} to broker {to}"), &*moving.cause)
            }
            Some(_) => (stopped(&moving), "a client cancelled the reassignment, or asked for another one"),
            None => (stopped(&moving), "its topic was deleted"),
        };
        end_move(context, writer.transaction, &moving, &action, cause);
    }
    for record in throttles::update(writer.transaction, &under_way) {
        writer.append(&record.into());
    }
}

fn stopped(moving: &Move) -> String {
    format!("stopped moving from broker {} to broker {}", moving.from, moving.to)
}

fn end_move(context: &Context, transaction: &mut Transaction<'_>, moving: &Move, action: &str, cause: &str) {
    moving.delete(transaction);
    let seconds = transaction.time_milliseconds().saturating_sub(moving.started_unix_milliseconds) / 1000;
    record(context, transaction, &moving.name(), action, cause, &format!("the move began {seconds} s earlier"));
}

/// Records a decision. All are routine, so that thousands of moves evict no record of a broker's failure.
fn record(
    context: &Context,
    transaction: &mut Transaction<'_>,
    subject: &str,
    action: &str,
    cause: &str,
    evidence: &str,
) {
    DECISIONS.record(context, transaction, frontend::Decision { subject, action, cause, evidence, is_routine: true });
}
