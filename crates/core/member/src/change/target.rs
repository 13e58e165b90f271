//! Validates a membership change, and computes the *target*: the membership after the change.
//!
//! [`crate::numbering`] explains the difference between a member's ID and its number.

use raft::{Learner, Membership, NodeId};

use super::{MembershipChange, Refused};
use crate::MemberAddress;
use crate::numbering::{ID_MAX, id_of, next_free, next_number};
use crate::roster::{MemberEntry, MemberRecord, Members, Roster};

/// The limit of voters. More voters would slow down every write, and add little safety.
pub(crate) const VOTERS_MAX: usize = 9;
/// The longest name or address, in bytes.
const TEXT_MAX: usize = 255;

/// The inputs of a change besides the membership.
#[derive(Clone, Copy)]
pub(crate) struct ChangeContext {
    /// `limits.learners`.
    pub(crate) learners_max: usize,
    /// Wall-clock milliseconds since 1970.
    pub(crate) unix_milliseconds: u64,
}

/// Returns the membership after the change, and the number of the affected member.
///
/// # Errors
/// The first rule that the change violates. Raft checks the rules that depend on the health of the members.
pub(crate) fn target(
    membership: &Membership,
    change: &MembershipChange,
    change_context: ChangeContext,
) -> Result<(Membership, NodeId), Refused> {
    let mut target = membership.clone();
    let mut roster = Roster::of(membership);
    roster.version += 1;
    roster.leaving = None;

    let id = match change {
        MembershipChange::Add { member, learner } => add(&mut target, &mut roster, member, *learner, change_context)?,
        MembershipChange::Promote { id } => {
            let id = resolve_number(membership, *id);
            promote(&mut target, id)?;
            id
        }
        MembershipChange::Remove { id } => {
            let id = resolve_number(membership, *id);
            remove(&mut target, &mut roster, id)?;
            id
        }
        MembershipChange::Update { id, name, peer, client, priority } => {
            let id = resolve_number(membership, *id);
            let mut member = known(&roster, id)?.address(id, membership);
            member.name = name.clone().unwrap_or(member.name);
            member.peer = peer.clone().unwrap_or(member.peer);
            member.client.extend(client.clone());
            member.client.retain(|_, address| !address.is_empty());
            member.priority = priority.unwrap_or(member.priority);
            update(&mut target, &mut roster, &member)?;
            id
        }
    };

    target.notes = roster.encode();
    Ok((target, id))
}

impl Members {
    /// A dry run: the list after this change, by the leader's rules. The leader may give a new member another ID.
    ///
    /// # Errors
    /// The first rule against the change. The health of the members is not checked.
    pub fn after(&self, change: &MembershipChange, learners_max: usize) -> Result<Vec<MemberEntry>, Refused> {
        if self.changing {
            return Err(Refused::ChangeInFlight);
        }
        let addresses: Vec<MemberAddress> = self.list.iter().map(|entry| entry.address.clone()).collect();
        let mut membership = Roster::founding(&addresses);
        for entry in self.list.iter().filter(|entry| !entry.voter) {
            membership.voters.remove(&entry.address.id);
            membership.learners.insert(entry.address.id, Learner { promote: entry.promoting });
        }
        let context = ChangeContext { learners_max, unix_milliseconds: 0 };
        Ok(Members::of(&target(&membership, change, context)?.0).list)
    }
}

/// Returns the membership with `identity` as its ensemble ID, and without the mark that [`crate::restored`] sets.
pub(crate) fn founded(membership: &Membership, identity: u64) -> Membership {
    let mut roster = Roster::of(membership);
    roster.identity = identity;
    if crate::restored::is_marked(&roster) {
        roster.rest.clear();
    }
    roster.version += 1;
    Membership { notes: roster.encode(), ..membership.clone() }
}

fn add(
    target: &mut Membership,
    roster: &mut Roster,
    member: &MemberAddress,
    learner: bool,
    change_context: ChangeContext,
) -> Result<NodeId, Refused> {
    let wanted = member.id.0;
    if wanted > ID_MAX {
        return Err(Refused::Invalid(format!("the id {wanted} is too large: allowed are 1 to {ID_MAX}")));
    }
    let present = target.members();
    let is_taken = |id: u64| present.iter().any(|member| id_of(*member) == id);
    if is_taken(wanted) {
        return Err(Refused::Exists(member.id));
    }

    let id = if wanted == 0 { next_free(roster.last_id, is_taken) } else { next_number(wanted, roster.last_id) };
    // With a new number, votes and acknowledgements of a removed member never count for the new member.
    assert!(id.0 > roster.last_id, "the number {} was given before", id.0);
    let member = MemberAddress { id, ..member.clone() };

    // The voters, and the learners that will be promoted automatically.
    let to_vote = target.voters.len() + target.learners.values().filter(|learner| learner.promote).count();
    if !learner && to_vote >= VOTERS_MAX {
        return Err(Refused::TooManyVoters { limit: VOTERS_MAX as u64 });
    }
    if target.learners.len() >= change_context.learners_max {
        return Err(Refused::TooManyLearners { limit: change_context.learners_max as u64 });
    }

    target.learners.insert(id, Learner { promote: !learner });
    roster.last_id = id.0;
    roster.members.insert(
        id,
        MemberRecord { added_unix_milliseconds: change_context.unix_milliseconds, ..MemberRecord::default() },
    );
    update(target, roster, &member)?;
    Ok(id)
}

/// Resolves a member's number or ID to its number. An unknown value is returned unchanged.
fn resolve_number(membership: &Membership, id: NodeId) -> NodeId {
    let members = membership.members();
    if members.contains(&id) { id } else { members.into_iter().find(|member| id_of(*member) == id.0).unwrap_or(id) }
}

fn promote(target: &mut Membership, id: NodeId) -> Result<(), Refused> {
    if !target.contains(id) {
        return Err(Refused::Unknown(id));
    }
    if target.learners.remove(&id).is_none() {
        return Err(Refused::NotALearner(id));
    }
    if target.voters.len() >= VOTERS_MAX {
        return Err(Refused::TooManyVoters { limit: VOTERS_MAX as u64 });
    }
    target.voters.insert(id);
    Ok(())
}

fn remove(target: &mut Membership, roster: &mut Roster, id: NodeId) -> Result<(), Refused> {
    if !target.contains(id) {
        return Err(Refused::Unknown(id));
    }
    if target.voters.len() == 1 && target.voters.contains(&id) {
        return Err(Refused::LastVoter(id));
    }
    target.voters.remove(&id);
    target.learners.remove(&id);
    target.priorities.remove(&id);
    roster.leaving = roster.members.remove(&id).map(|record| (id, record));
    Ok(())
}

/// Validates and stores the name, addresses and priority of a member that is already in the roster.
fn update(target: &mut Membership, roster: &mut Roster, member: &MemberAddress) -> Result<(), Refused> {
    for text in [&member.name, &member.peer].into_iter().chain(member.client.values()).chain(member.client.keys()) {
        check_text(text)?;
    }
    for (_, other) in roster.members.iter().filter(|(id, _)| **id != member.id) {
        if other.name == member.name {
            return Err(Refused::NameTaken(member.name.clone()));
        }
        if other.peer == member.peer {
            return Err(Refused::AddressTaken(member.peer.clone()));
        }
    }
    let before = known(roster, member.id)?.clone();
    let record = MemberRecord::of(member, before.added_unix_milliseconds);
    roster.members.insert(member.id, MemberRecord { release: before.release, ..record });
    if member.priority == 0 {
        target.priorities.remove(&member.id);
    } else {
        target.priorities.insert(member.id, member.priority);
    }
    Ok(())
}

fn known(roster: &Roster, id: NodeId) -> Result<&MemberRecord, Refused> {
    roster.members.get(&id).ok_or(Refused::Unknown(id))
}

fn check_text(text: &str) -> Result<(), Refused> {
    if text.trim().is_empty() || text.len() > TEXT_MAX || text.chars().any(char::is_control) {
        let shown: String = text.chars().take(80).collect();
        let reason = format!("{shown:?} is no name or address: 1 to {TEXT_MAX} bytes without control characters");
        return Err(Refused::Invalid(reason));
    }
    Ok(())
}
