//! Pending proposals: the tags of entries that this member appended as the leader, until their index is committed.
//!
//! They are sorted by index and then by term, because a member that led twice may have used an index twice.
//!
//! A change of voters takes two entries: a joint membership, then a *settled* one with only the new voters. The tag is
//! returned with the second entry, even if another leader appends it.
//!
//! A *tag* is the caller's ID for a request.

use std::collections::VecDeque;

use crate::interface::refusal::RaftRefusal;
use crate::types::basic::{Index, LogId, Tag, Term};
use crate::types::membership::Membership;
use crate::volatile::outbox::Outbox;

/// The proposals that have no outcome yet.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Proposals {
    waiting: VecDeque<Proposal>,
    /// The tag of a change whose joint membership is committed, but whose settled one is not. It is rare, and so boxed.
    joint_change: Option<Box<Tag>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Proposal {
    index: Index,
    term: Term,
    tag: Tag,
}

impl Proposals {
    /// Records the tag of a new entry.
    pub(crate) fn note(&mut self, id: LogId, tag: Tag) {
        let key = (id.index, id.term);
        let is_later = |other: &Proposal| (other.index, other.term) > key;
        let proposal = Proposal { index: id.index, term: id.term, tag };
        if self.waiting.back().is_some_and(is_later) {
            let position = self.waiting.partition_point(|other| !is_later(other));
            self.waiting.insert(position, proposal);
        } else {
            self.waiting.push_back(proposal);
        }
    }

    /// Removes the first proposal if its index is at most `index`.
    pub(crate) fn take_upto(&mut self, index: Index) -> Option<(LogId, Tag)> {
        let Proposal { index, term, tag } = self.waiting.pop_front_if(|first| first.index <= index)?;
        Some((LogId::new(term, index), tag))
    }

    /// Returns the tag of the change that this committed membership completes. `tag` is the entry's own, if any.
    /// Changes never overlap, so the next settled membership completes a joint one.
    pub(crate) fn membership_decided(&mut self, membership: &Membership, tag: Option<Tag>) -> Option<Tag> {
        if membership.is_joint() {
            self.joint_change = tag.map(Box::new).or_else(|| self.joint_change.take());
            None
        } else {
            tag.or_else(|| self.take_joint_change())
        }
    }

    /// Takes the tag of the change that waits for its settled membership.
    pub(crate) fn take_joint_change(&mut self) -> Option<Tag> {
        self.joint_change.take().map(|tag| *tag)
    }

    /// The lowest index of a pending proposal.
    pub(crate) fn first(&self) -> Option<Index> {
        self.waiting.front().map(|first| first.index)
    }

    /// Returns the tag of the committed entry `id`, if this member proposed it. Refuses other proposals for the same
    /// index.
    pub(crate) fn resolve<P>(&mut self, id: LogId, outbox: &mut Outbox<P>) -> Option<Tag> {
        let mut tag = None;
        while let Some((proposal, proposed)) = self.take_upto(id.index) {
            if proposal == id {
                tag = Some(proposed);
            } else {
                outbox.refuse(proposed, RaftRefusal::Overwritten);
            }
        }
        tag
    }
}
