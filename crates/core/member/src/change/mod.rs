//! Membership changes: the requests, their refusals, and the resulting membership.
//!
//! This module does not depend on leadership or connections. `member::membership` carries out the changes.

mod refused;
mod target;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;

pub use self::refused::Refused;
pub(crate) use self::target::{ChangeContext, founded, target};
use crate::codec::{Reader, Writer};
use crate::{MemberAddress, NodeId};

/// A change of the membership. Any member accepts the request, and the leader decides one change at a time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipChange {
    /// Adds a member as a learner. Unless `learner` is set, the leader promotes it as soon as it has caught up.
    Add {
        /// The new member's name and addresses. If the ID is 0, the leader chooses the next free ID.
        member: MemberAddress,
        /// Whether the member stays a learner until an operator promotes it.
        learner: bool,
    },
    /// Makes a learner a voter, if it has caught up.
    Promote {
        /// The learner to promote.
        id: NodeId,
    },
    /// Removes a voter or a learner. Removing the leader includes a leadership transfer.
    Remove {
        /// The member to remove.
        id: NodeId,
    },
    /// Changes a member's name, addresses or priority. A field that is `None` keeps its value.
    Update {
        /// The member to update.
        id: NodeId,
        /// The new name.
        name: Option<String>,
        /// The new peer address.
        peer: Option<String>,
        /// New client addresses, by protocol name. An empty address removes the entry. Other protocols keep their
        /// addresses.
        client: BTreeMap<String, String>,
        /// Leader preference; higher wins.
        priority: Option<u8>,
    },
}

impl MembershipChange {
    pub(crate) fn write(&self, writer: &mut Writer) {
        match self {
            MembershipChange::Add { member, learner } => {
                writer.u8(1);
                writer.u64(member.id.0);
                writer.text(&member.name);
                writer.text(&member.peer);
                writer.texts(&member.client);
                writer.u8(member.priority);
                writer.flag(*learner);
            }
            MembershipChange::Promote { id } => {
                writer.u8(2);
                writer.u64(id.0);
            }
            MembershipChange::Remove { id } => {
                writer.u8(3);
                writer.u64(id.0);
            }
            MembershipChange::Update { id, name, peer, client, priority } => {
                writer.u8(4);
                writer.u64(id.0);
                for text in [name, peer] {
                    writer.flag(text.is_some());
                    writer.text(text.as_deref().unwrap_or_default());
                }
                writer.texts(client);
                writer.flag(priority.is_some());
                writer.u8(priority.unwrap_or_default());
            }
        }
    }

    pub(crate) fn read(reader: &mut Reader) -> Option<MembershipChange> {
        Some(match reader.u8()? {
            1 => {
                let id = reader.node()?;
                let name = reader.text()?;
                let peer = reader.text()?;
                let client = reader.texts()?;
                let priority = reader.u8()?;
                MembershipChange::Add {
                    member: MemberAddress { id, name, peer, client, priority },
                    learner: reader.flag()?,
                }
            }
            2 => MembershipChange::Promote { id: reader.node()? },
            3 => MembershipChange::Remove { id: reader.node()? },
            4 => {
                let id = reader.node()?;
                let optional = |reader: &mut Reader| {
                    let given = reader.flag()?;
                    let text = reader.text()?;
                    Some(given.then_some(text))
                };
                let name = optional(reader)?;
                let peer = optional(reader)?;
                let client = reader.texts()?;
                let given = reader.flag()?;
                let priority = reader.u8()?;
                MembershipChange::Update { id, name, peer, client, priority: given.then_some(priority) }
            }
            _ => return None,
        })
    }
}
