//! Pending proposals: the tags of entries that are in the log and not yet committed.
//!
//! Kept in the order of their places, and of terms at one place: a member that led twice can have proposed
//! twice for the same place. Nearly always a new one goes to the end and a decided one leaves from the front.
//!
//! A change of voters is two entries, and is through with the second: its tag waits for that one, whoever appends it.

use std::collections::VecDeque;

use crate::interface::refusal::RaftRefusal;
use crate::types::basic::{Index, LogId, Tag, Term};
use crate::types::membership::Membership;
use crate::volatile::outbox::Outbox;

/// See the file's head.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct Proposals {
    waiting: VecDeque<Proposal>,
    /// Whose change of voters is half way: its joint membership is committed, the settled one is not. Boxed, for there
    /// hardly ever is one, and groups are many.
    half_way: Option<Box<Tag>>,
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
struct Proposal {
    index: Index,
    term: Term,
    tag: Tag,
}

impl Proposals {
    /// Remembers whose entry this is.
    pub(crate) fn note(&mut self, id: LogId, tag: Tag) {
        let place = (id.index, id.term);
        let behind = |other: &Proposal| (other.index, other.term) > place;
        let proposal = Proposal { index: id.index, term: id.term, tag };
        if self.waiting.back().is_some_and(behind) {
            let position = self.waiting.partition_point(|other| !behind(other));
            self.waiting.insert(position, proposal);
        } else {
            self.waiting.push_back(proposal);
        }
    }

    /// Takes the first one whose place is at most `index`, if there is one: the entry's id and the tag.
    pub(crate) fn take_upto(&mut self, index: Index) -> Option<(LogId, Tag)> {
        let Proposal { index, term, tag } = self.waiting.pop_front_if(|first| first.index <= index)?;
        Some((LogId::new(term, index), tag))
    }

    /// A membership is committed that was appended under this tag, if it was appended here: the tag of the change that
    /// is through with it. No other change begins while one is half way, so the next settled membership completes it.
    pub(crate) fn membership_decided(&mut self, membership: &Membership, tag: Option<Tag>) -> Option<Tag> {
        if membership.is_joint() {
            self.half_way = tag.map(Box::new).or_else(|| self.half_way.take());
            None
        } else {
            tag.or_else(|| self.take_joint_change())
        }
    }

    /// Takes the tag of the change that is half way: nobody here will see it completed.
    pub(crate) fn take_joint_change(&mut self) -> Option<Tag> {
        self.half_way.take().map(|tag| *tag)
    }

    /// The place of the first one.
    pub(crate) fn first(&self) -> Option<Index> {
        self.waiting.front().map(|first| first.index)
    }

    /// This entry stands there for ever: the tag of whoever proposed it here. Whoever proposed another for this place is
    /// told that.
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
