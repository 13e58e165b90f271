//! History of a test cluster, for the [`SafetyProperty`]s that no single moment shows.

use std::collections::{BTreeMap, BTreeSet};

use crate::interface::effects::Effects;
use crate::interface::refusal::RaftRefusal;
use crate::raft::Raft;
use crate::testing::SafetyProperty;
use crate::types::basic::{Body, Index, LogId, Payload, Tag, Term};
use crate::types::node_id::NodeId;
use crate::volatile::roles::RoleState;

/// A record of all leaders, committed entries, proposals and pending reads.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Ledger<P> {
    leaders: BTreeMap<Term, NodeId>,
    committed: BTreeMap<Index, Fact<P>>,
    /// The highest index that any member had applied when each pending read began.
    reads: BTreeMap<(NodeId, Tag), Index>,
    proposed: BTreeMap<Tag, LogId>,
    acknowledged: BTreeSet<Tag>,
    overwritten: BTreeSet<LogId>,
}

/// A committed entry.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Fact<P> {
    term: Term,
    body: Body<P>,
    /// The lowest term in which a member applied the entry. It was committed in this term or earlier.
    known_in: Term,
}

impl<P> Default for Ledger<P> {
    fn default() -> Self {
        Self {
            leaders: BTreeMap::new(),
            committed: BTreeMap::new(),
            reads: BTreeMap::new(),
            proposed: BTreeMap::new(),
            acknowledged: BTreeSet::new(),
            overwritten: BTreeSet::new(),
        }
    }
}

impl<P: Payload> Ledger<P> {
    /// The highest index that any member has applied.
    #[must_use]
    pub fn committed(&self) -> Index {
        self.committed.keys().next_back().copied().unwrap_or_default()
    }

    /// The number of terms that had a leader.
    #[must_use]
    pub fn elections(&self) -> usize {
        self.leaders.len()
    }

    /// Whether the proposal with this tag was reported committed to its proposer.
    #[must_use]
    pub fn is_acknowledged(&self, tag: Tag) -> bool {
        self.acknowledged.contains(&tag)
    }

    /// How many proposals were reported committed.
    #[must_use]
    pub fn acknowledged(&self) -> usize {
        self.acknowledged.len()
    }

    /// The last of the entries that were reported committed to their proposers.
    #[must_use]
    pub fn last_acknowledged(&self) -> Option<LogId> {
        self.acknowledged.iter().filter_map(|tag| self.proposed.get(tag)).max_by_key(|id| id.index).copied()
    }

    /// How many proposals were reported overwritten.
    #[must_use]
    pub fn overwritten(&self) -> usize {
        self.overwritten.len()
    }

    /// The number of committed memberships that are not joint.
    #[must_use]
    pub fn reconfigurations(&self) -> usize {
        self.committed.values().filter(|fact| matches!(&fact.body, Body::Membership(m) if !m.is_joint())).count()
    }

    pub(super) fn read_began(&mut self, id: NodeId, tag: Tag) {
        let committed = self.committed();
        self.reads.insert((id, tag), committed);
    }

    pub(super) fn forget_reads(&mut self, id: NodeId) {
        self.reads.retain(|(reader, _), _| *reader != id);
    }

    /// If this member leads, asserts that it is the only leader of its term and has all committed entries.
    pub(super) fn check_leader(&mut self, id: NodeId, raft: &Raft<P>) {
        if !matches!(raft.role_state(), RoleState::Leader(_)) {
            return;
        }
        let term = raft.storage().ballot().term;
        let leader = *self.leaders.entry(term).or_insert(id);
        assert!(leader == id, "{}: both {leader} and {id} lead term {term}", SafetyProperty::OneLeaderPerTerm);
        for (&index, fact) in self.committed.iter().filter(|(_, fact)| fact.known_in < term) {
            let held =
                index <= raft.storage().log().base().index || raft.storage().log().term_at(index) == Some(fact.term);
            let property = SafetyProperty::LeaderCompleteness;
            assert!(held, "{property}: {id} leads term {term} without the committed entry {index}@{}", fact.term);
        }
    }

    /// Records the effects of a drain, and checks them against the history.
    pub(super) fn note(&mut self, id: NodeId, raft: &Raft<P>, effects: &Effects<P>) {
        for &(tag, index, term) in &effects.proposed {
            self.proposed.insert(tag, LogId::new(term, index));
        }
        for committed in &effects.apply {
            let entry_index = committed.index;
            let fact =
                Fact { term: committed.term, body: committed.body.clone(), known_in: raft.storage().ballot().term };
            let denied = self.overwritten.contains(&LogId::new(fact.term, entry_index));
            assert!(!denied, "{}: {entry_index} was reported overwritten", SafetyProperty::RefusedIsRefused);
            let known = self.committed.entry(entry_index).or_insert_with(|| fact.clone());
            let same = known.term == fact.term && known.body == fact.body;
            let property = SafetyProperty::StateMachineSafety;
            assert!(same, "{property}: {id} applies {fact:?} at {entry_index}, where {known:?} was applied before");
            known.known_in = known.known_in.min(fact.known_in);
            if let Some(tag) = committed.tag {
                // A change of voters is acknowledged at its final membership, which follows the proposed joint one.
                self.proposed.insert(tag, LogId::new(committed.term, entry_index));
                let first = self.acknowledged.insert(tag);
                assert!(first, "{}: {tag:?} is acknowledged twice", SafetyProperty::StateMachineSafety);
            }
        }
        for &(tag, refusal) in &effects.refused {
            self.reads.remove(&(id, tag));
            if let (RaftRefusal::Overwritten, Some(proposed)) = (refusal, self.proposed.get(&tag)) {
                let fact = self.committed.get(&proposed.index);
                let gone = fact.is_none_or(|fact| fact.term != proposed.term);
                assert!(gone, "{}: {tag:?} is committed, not overwritten", SafetyProperty::RefusedIsRefused);
                self.overwritten.insert(*proposed);
            }
        }
        for &(tag, index) in &effects.reads {
            let least = self.reads.remove(&(id, tag)).expect("a read is answered once, and only if asked");
            let property = SafetyProperty::FreshReads;
            assert!(index >= least, "{property}: {id} serves at {index}, but {least} was applied before it began");
        }
    }
}
