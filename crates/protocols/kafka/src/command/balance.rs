//! Commands of balancing: the operator's orders, and the steps of a plan.

use uuid::Uuid;

use crate::records::fields::{Field, Malformed, structure};
use crate::tables::balance::Assignment;

/// The most steps of one command. They are decided at once.
pub(crate) const MOST_STEPS: usize = 128;

/// A command of balancing. The reply is `Done` or `Refused`, unless the command says otherwise.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum BalanceCommand {
    /// Changes all of these settings or none. A value other than `off` for `rebalance` or `heal` ends a stop.
    Set(Vec<Assignment>),
    /// Balances once, and ends a stop.
    Run,
    /// Cancels all moves of Conclave, and ends the run. No step starts until another order ends the stop.
    Stop,
    /// A broker gives up its replicas, and gets no new ones. It need not be registered. This ends a stop.
    Drain(i32),
    /// Moves under way go on.
    Undrain(i32),
    /// The planner's progress, for the next leader.
    Advance(Advance),
    /// The reply is an `Answer` for [`outcomes`]. All steps are refused if the version has changed.
    Steps(Steps),
    /// All brokers that new partitions avoid from now on. It also holds after a stop.
    Full(Vec<i32>),
}

structure! {
    /// Changes of [`Balance`](crate::tables::balance::Balance) that the planner makes.
    Advance {
        /// The version that the planner has seen.
        version: u64;
        ends_run: bool;
        /// All brokers that are getting their share from now on.
        filling: Vec<i32>;
    }
    tagged {
        /// The run ends with the bytes of a broker beyond `threshold`.
        0 has_uneven_bytes: bool = false;
    }
}

structure! {
    Steps {
        /// The version of [`Balance`](crate::tables::balance::Balance) that the plan is for.
        version: u64;
        /// At most [`MOST_STEPS`].
        steps: Vec<PartitionStep>;
    }
}

structure! {
    /// A step for one partition. It is refused if the partition has another epoch.
    PartitionStep {
        topic_id: Uuid;
        partition: i32;
        partition_epoch: i32;
        action: PartitionAction;
        /// For `conclave why`: in lower case, without a final full stop.
        cause: String;
    }
}

/// What a step does.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum PartitionAction {
    /// `to` takes the place of `from` in the order of the replicas. If `from` leads at the end, the first replica in sync follows it.
    Move { from: i32, to: i32 },
    /// A replica in sync becomes the first one, and the leader.
    Lead { broker: i32 },
    /// A move of Conclave ends with the replicas from before.
    #[default]
    Cancel,
}

/// For each step in its order: the reason for its refusal, or `None` if it was done.
pub(crate) fn outcomes(mut answer: &[u8]) -> Result<Vec<Option<String>>, Malformed> {
    Field::read(&mut answer, 0)
}

impl Field for PartitionAction {
    fn write(&self, out: &mut Vec<u8>, version: i16) {
        match self {
            PartitionAction::Move { from, to } => {
                out.push(0);
                from.write(out, version);
                to.write(out, version);
            }
            PartitionAction::Lead { broker } => write_kind(out, 1, broker),
            PartitionAction::Cancel => out.push(2),
        }
    }

    fn read(input: &mut &[u8], version: i16) -> Result<PartitionAction, Malformed> {
        Ok(match u8::read(input, version)? {
            0 => PartitionAction::Move { from: i32::read(input, version)?, to: i32::read(input, version)? },
            1 => PartitionAction::Lead { broker: i32::read(input, version)? },
            2 => PartitionAction::Cancel,
            _ => return Err(Malformed),
        })
    }
}

impl Field for BalanceCommand {
    fn write(&self, out: &mut Vec<u8>, _: i16) {
        match self {
            BalanceCommand::Set(assignments) => write_kind(out, 0, assignments),
            BalanceCommand::Run => out.push(1),
            BalanceCommand::Stop => out.push(2),
            BalanceCommand::Drain(broker) => write_kind(out, 3, broker),
            BalanceCommand::Undrain(broker) => write_kind(out, 4, broker),
            BalanceCommand::Advance(advance) => write_kind(out, 5, advance),
            BalanceCommand::Steps(steps) => write_kind(out, 6, steps),
            BalanceCommand::Full(brokers) => write_kind(out, 7, brokers),
        }
    }

    fn read(input: &mut &[u8], version: i16) -> Result<BalanceCommand, Malformed> {
        Ok(match u8::read(input, version)? {
            0 => BalanceCommand::Set(Field::read(input, version)?),
            1 => BalanceCommand::Run,
            2 => BalanceCommand::Stop,
            3 => BalanceCommand::Drain(Field::read(input, version)?),
            4 => BalanceCommand::Undrain(Field::read(input, version)?),
            5 => BalanceCommand::Advance(Field::read(input, version)?),
            6 => BalanceCommand::Steps(Field::read(input, version)?),
            7 => BalanceCommand::Full(Field::read(input, version)?),
            _ => return Err(Malformed),
        })
    }
}

fn write_kind(out: &mut Vec<u8>, kind: u8, fields: &impl Field) {
    out.push(kind);
    fields.write(out, 0);
}
