//! Refusals of a membership change, as a type that protocols translate into their own errors.

use std::fmt::{self, Display, Formatter};

use raft::RaftRefusal;

use crate::NodeId;
use crate::codec::{Reader, Writer};
use crate::numbering::id_of;

/// The reason why a membership change or a leadership transfer is refused. Nothing was changed.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refused {
    /// There is no such member.
    Unknown(NodeId),
    /// A member with this id exists already.
    Exists(NodeId),
    /// The ID belonged to an earlier member, and a member cannot reuse IDs. Only leaders of commit f4b347c1 send this.
    IdUsed {
        /// The requested ID.
        id: NodeId,
        /// The lowest ID that is allowed.
        least: u64,
    },
    /// Another member has this name.
    NameTaken(String),
    /// Another member has this peer address.
    AddressTaken(String),
    /// The member is a voter already.
    NotALearner(NodeId),
    /// The learner does not have the whole log yet.
    NotCaughtUp(NodeId),
    /// The number of learners is at its limit.
    TooManyLearners {
        /// `limits.learners`.
        limit: u64,
    },
    /// The number of voters is at its limit.
    TooManyVoters {
        /// The limit.
        limit: u64,
    },
    /// The member is the only voter.
    LastVoter(NodeId),
    /// Too few of the new voters are alive and caught up to commit an entry.
    WouldLoseQuorum {
        /// The number of new voters that are alive and caught up.
        healthy: u64,
        /// The size of the new quorum.
        needed: u64,
    },
    /// Another membership change is in progress.
    ChangeInFlight,
    /// The requested successor is not a reachable voter. With `None`, no other voter is reachable.
    NoSuccessor(Option<NodeId>),
    /// The successor did not take over in time.
    TransferTimedOut(NodeId),
    /// The request is invalid, for this reason.
    Invalid(String),
}

impl Refused {
    /// Translates Raft's refusal. `None` means that the requester should retry, perhaps at another leader.
    pub(crate) fn of(refusal: RaftRefusal) -> Option<Refused> {
        Some(match refusal {
            RaftRefusal::NotLeader { .. }
            | RaftRefusal::NotReady
            | RaftRefusal::Transferring { .. }
            | RaftRefusal::Busy { .. }
            | RaftRefusal::Overwritten
            | RaftRefusal::Covered => return None,
            RaftRefusal::ChangeInFlight => Refused::ChangeInFlight,
            RaftRefusal::Invalid(reason) => Refused::Invalid(reason.to_string()),
            RaftRefusal::NotCaughtUp(id) => Refused::NotCaughtUp(id),
            RaftRefusal::WouldLoseQuorum { healthy, needed } => {
                Refused::WouldLoseQuorum { healthy: healthy as u64, needed: needed as u64 }
            }
            RaftRefusal::NoSuccessor(to) => Refused::NoSuccessor(to),
            RaftRefusal::TransferTimedOut { to } => Refused::TransferTimedOut(to),
        })
    }

    pub(crate) fn write(&self, writer: &mut Writer) {
        let mut code = |code: u8, numbers: &[u64]| {
            writer.u8(code);
            numbers.iter().for_each(|&number| writer.u64(number));
        };

        match self {
            Refused::Unknown(id) => code(1, &[id.0]),
            Refused::Exists(id) => code(2, &[id.0]),
            Refused::IdUsed { id, least } => code(3, &[id.0, *least]),
            Refused::NameTaken(name) => {
                code(4, &[]);
                writer.text(name);
            }
            Refused::AddressTaken(address) => {
                code(5, &[]);
                writer.text(address);
            }
            Refused::NotALearner(id) => code(6, &[id.0]),
            Refused::NotCaughtUp(id) => code(7, &[id.0]),
            Refused::TooManyLearners { limit } => code(8, &[*limit]),
            Refused::TooManyVoters { limit } => code(9, &[*limit]),
            Refused::LastVoter(id) => code(10, &[id.0]),
            Refused::WouldLoseQuorum { healthy, needed } => code(11, &[*healthy, *needed]),
            Refused::ChangeInFlight => code(12, &[]),
            Refused::NoSuccessor(None) => code(13, &[]),
            Refused::NoSuccessor(Some(id)) => code(14, &[id.0]),
            Refused::TransferTimedOut(id) => code(15, &[id.0]),
            Refused::Invalid(reason) => {
                code(16, &[]);
                writer.text(reason);
            }
        }
    }

    pub(crate) fn read(reader: &mut Reader) -> Option<Refused> {
        Some(match reader.u8()? {
            1 => Refused::Unknown(reader.node()?),
            2 => Refused::Exists(reader.node()?),
            3 => Refused::IdUsed { id: reader.node()?, least: reader.u64()? },
            4 => Refused::NameTaken(reader.text()?),
            5 => Refused::AddressTaken(reader.text()?),
            6 => Refused::NotALearner(reader.node()?),
            7 => Refused::NotCaughtUp(reader.node()?),
            8 => Refused::TooManyLearners { limit: reader.u64()? },
            9 => Refused::TooManyVoters { limit: reader.u64()? },
            10 => Refused::LastVoter(reader.node()?),
            11 => Refused::WouldLoseQuorum { healthy: reader.u64()?, needed: reader.u64()? },
            12 => Refused::ChangeInFlight,
            13 => Refused::NoSuccessor(None),
            14 => Refused::NoSuccessor(Some(reader.node()?)),
            15 => Refused::TransferTimedOut(reader.node()?),
            16 => Refused::Invalid(reader.text()?),
            _ => return None,
        })
    }
}

impl Display for Refused {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match self {
            Refused::Unknown(id) => write!(f, "unknown member {}", id_of(*id)),
            Refused::Exists(id) => write!(f, "member {} already exists", id_of(*id)),
            Refused::IdUsed { id, least } => {
                write!(
                    f,
                    "ID {} was used before, and the version of a member does not reuse IDs: use {least} or a higher ID",
                    id_of(*id)
                )
            }
            Refused::NameTaken(name) => write!(f, "duplicate member name {name:?}"),
            Refused::AddressTaken(address) => write!(f, "duplicate peer address {address}"),
            Refused::NotALearner(id) => write!(f, "member {} is already a voter", id_of(*id)),
            Refused::NotCaughtUp(id) => write!(f, "member {} is not caught up yet: try again later", id_of(*id)),
            Refused::TooManyLearners { limit } => {
                write!(f, "too many learners: limits.learners = {limit}")
            }
            Refused::TooManyVoters { limit } => write!(f, "too many voters: the limit is {limit}"),
            Refused::LastVoter(id) => write!(f, "member {} is the only voter", id_of(*id)),
            Refused::WouldLoseQuorum { healthy, needed } => write!(
                f,
                "the cluster would lose its quorum: {healthy} of the new voters are healthy, {needed} are needed"
            ),
            Refused::ChangeInFlight => write!(f, "another membership change is in progress: try again later"),
            Refused::NoSuccessor(None) => write!(f, "no other voter is reachable by the leader"),
            Refused::NoSuccessor(Some(id)) => {
                write!(f, "member {} is not a voter reachable by the leader", id_of(*id))
            }
            Refused::TransferTimedOut(id) => {
                write!(f, "member {} did not take over within an election timeout", id_of(*id))
            }
            Refused::Invalid(reason) => f.write_str(reason),
        }
    }
}

impl std::error::Error for Refused {}
