//! The observer: rebuilds each member's log from its effects, and checks the invariants after each turn.
//!
//! A *turn* is one iteration of a member's event loop. A member *publishes* its applied state to readers.

use std::collections::BTreeMap;

use node::{Batch, MemberEffects, NodeId, PeerMessage, Published};
use raft::{Body, Entry, Index, LogId, Membership, Message, Raft, Recovered, Term, Write};
use state::TableSpec;

use super::consensus::{self, Entries};
use super::{EntryEffect, Invariant, Ledger, Verdict, Violation, corruption, durability, must, published};
use crate::disk::Found;

/// The observer's record of one member.
#[derive(Clone, Debug)]
pub struct View {
    /// The log with all submitted writes.
    pub log: Recovered<Batch>,
    /// The log with only the writes that the disk has acknowledged.
    pub durable: Recovered<Batch>,
    /// The last entry that a durable snapshot covers.
    pub snapshot_last: LogId,
    /// The durable log before the disk lost data. It still counts for a quorum, because the leader cannot know of the
    /// loss.
    pub lost: Option<Recovered<Batch>>,
    /// The last acknowledged entry before corruption shortened the log. Cleared when the durable log reaches it again.
    pub must_recover_to: Option<LogId>,
    /// All votes that the member sent or stored, across restarts.
    pub votes: BTreeMap<Term, NodeId>,
    /// The current term.
    pub term: Term,
    /// The term in which the member currently leads.
    pub leads: Option<Term>,
    /// The commit index.
    pub commit: Index,
    /// The applied index.
    pub applied: Index,
    /// The last published index and revision.
    pub published: (u64, u64),
}

impl View {
    fn new(recovered: Recovered<Batch>, published: (u64, u64)) -> View {
        View {
            term: recovered.ballot.term,
            snapshot_last: recovered.loaded.as_ref().map_or(LogId::default(), |loaded| loaded.last),
            log: recovered.clone(),
            durable: recovered,
            lost: None,
            must_recover_to: None,
            votes: BTreeMap::new(),
            leads: None,
            commit: Index::ZERO,
            applied: Index::ZERO,
            published,
        }
    }

    /// The term of the entry at `index` in the log.
    #[must_use]
    pub fn held_at(&self, index: Index) -> Option<Term> {
        term_at(&self.log, index)
    }

    /// The term of the entry at `index` on the disk.
    #[must_use]
    pub fn durable_at(&self, index: Index) -> Option<Term> {
        term_at(&self.durable, index)
    }

    /// Whether the disk holds this entry, or held it before a loss.
    #[must_use]
    pub fn acknowledged(&self, entry: LogId) -> bool {
        let lost = self.lost.as_ref().and_then(|lost| term_at(lost, entry.index));
        self.durable_at(entry.index) == Some(entry.term)
            || lost == Some(entry.term)
            || self.snapshot_last.index >= entry.index
    }

    /// Whether `index` is before the start of the log. All such entries are committed.
    #[must_use]
    pub fn covers(&self, index: Index) -> bool {
        index < self.log.base.last.index
    }

    /// The entries of its log after `index`, with their indexes.
    fn entries_after(&self, index: Index) -> impl Iterator<Item = (Index, &Entry<Batch>)> {
        let base = self.log.base.last.index;
        let skipped = usize::try_from(index.ahead_of(base)).unwrap_or(usize::MAX);
        (index.max(base).next().0..).map(Index).zip(self.log.entries.iter().skip(skipped))
    }
}

fn term_at(log: &Recovered<Batch>, index: Index) -> Option<Term> {
    let behind = index.0.checked_sub(log.base.last.index.0)?;
    match behind.checked_sub(1) {
        None => Some(log.base.last.term),
        Some(position) => log.entries.get(usize::try_from(position).ok()?).map(|entry| entry.term),
    }
}

/// The views of all members, and the ledger of committed entries.
pub struct Observer {
    views: BTreeMap<NodeId, View>,
    leaders: BTreeMap<Term, NodeId>,
    candidates: corruption::Candidates,
    entries: Entries,
    ledger: Ledger,
    overwritten: u64,
}

impl Observer {
    /// Creates an observer for these members, each with its initial membership.
    #[must_use]
    pub fn new(members: impl IntoIterator<Item = (NodeId, Membership)>, specs: &[TableSpec]) -> Observer {
        let view = |initial| View::new(Recovered::empty(initial), (0, 0));
        let members: Vec<_> = members.into_iter().collect();
        let founding = members.first().map(|(_, initial)| initial.clone()).unwrap_or_default();
        Observer {
            views: members.into_iter().map(|(id, initial)| (id, view(initial))).collect(),
            leaders: BTreeMap::new(),
            candidates: corruption::Candidates::new(),
            entries: Entries::new(),
            ledger: Ledger::new(specs, founding),
            overwritten: 0,
        }
    }

    /// Adds a member with an empty disk.
    pub fn add(&mut self, id: NodeId) {
        self.views.insert(id, View::new(Recovered::empty(Membership::default()), (0, 0)));
    }

    /// The committed entries.
    #[must_use]
    pub fn ledger(&self) -> &Ledger {
        &self.ledger
    }

    /// The members in the committed membership.
    pub(crate) fn members(&self) -> Vec<NodeId> {
        self.ledger.membership().members().into_iter().collect()
    }

    /// The number of voters in the committed membership.
    pub(crate) fn voter_count(&self) -> usize {
        self.ledger.membership().all_voters().len()
    }

    /// The record of a member.
    #[must_use]
    pub fn view(&self, id: NodeId) -> &View {
        &self.views[&id]
    }

    /// Whether any log holds an uncommitted membership, which is already in effect on that member.
    #[must_use]
    pub fn is_membership_changing(&self) -> bool {
        self.views.values().any(|view| {
            let decided = self.ledger.last().ahead_of(view.log.base.last.index);
            let mut undecided = view.log.entries.iter().skip(usize::try_from(decided).unwrap_or(usize::MAX));
            undecided.any(|entry| matches!(entry.body, Body::Membership(_)))
        })
    }

    /// How many terms had a leader.
    #[must_use]
    pub fn elections(&self) -> u64 {
        self.leaders.len() as u64
    }

    /// The number of entries that were written and later truncated.
    #[must_use]
    pub fn overwritten(&self) -> u64 {
        self.overwritten
    }

    /// Checks the recovered log and the first published state of a new process. `unacknowledged` are the writes that
    /// were in progress when the previous process ended. `corrupted` is true if the simulator has corrupted the disk.
    ///
    /// # Errors
    /// The first violated invariant.
    pub fn started(
        &mut self,
        id: NodeId,
        found: Recovered<Batch>,
        unacknowledged: &[Write<Batch>],
        state: &Published,
        corrupted: bool,
    ) -> Verdict {
        let before = &self.views[&id];
        let recovered = durability::acknowledged_writes_are_recovered(id, &found, &before.durable, unacknowledged);
        let all = recovered.is_ok();
        if !corrupted {
            recovered?;
        }
        let mut must_recover_to = before.must_recover_to;
        let mut lost = before.lost.clone();
        if corrupted && (!all || must_recover_to.is_some()) {
            must_recover_to = corruption::lost_writes_are_detected(id, &found, before, unacknowledged, &self.entries)?;
        }
        if !all {
            lost = Some(before.durable.clone());
        }
        if state.index > 0 {
            published::states_are_equal_at_equal_indexes(id, state, &self.ledger)?;
        }
        let votes = before.votes.clone();
        let mut view = View::new(found, (state.index, state.state.revision()));
        view.votes = votes;
        view.must_recover_to = must_recover_to;
        view.lost = lost;
        durability::one_vote_per_term(id, &mut view.votes, view.durable.ballot)?;
        self.views.insert(id, view);
        Ok(())
    }

    /// Records a durable snapshot that ends at `last`.
    pub fn snapshot_saved(&mut self, id: NodeId, last: LogId) {
        let view = self.view_mut(id);
        view.snapshot_last = view.snapshot_last.max(last);
    }

    /// Records the permanent loss of a member's disk.
    pub fn lost(&mut self, id: NodeId) {
        let view = self.view_mut(id);
        let empty = View::new(Recovered::empty(Membership::default()), (0, 0));
        let View { durable, snapshot_last, .. } = std::mem::replace(view, empty);
        view.lost = Some(durable);
        view.snapshot_last = snapshot_last;
    }

    /// Records the end of a process, and so of its leadership.
    pub fn ended(&mut self, id: NodeId) {
        self.view_mut(id).leads = None;
    }

    /// Records writes that a member's disk has acknowledged.
    ///
    /// # Errors
    /// A write changes a vote or leaves a gap.
    pub fn durable(&mut self, id: NodeId, writes: Vec<Write<Batch>>) -> Verdict {
        let view = self.view_mut(id);
        for write in writes {
            if let Some(ballot) = write.ballot {
                durability::one_vote_per_term(id, &mut view.votes, ballot)?;
            }
            must(view.durable.absorb(write), Invariant::LogsHaveNoGap, || format!("{id}, on disk"))?;
        }
        // Only durable entries count. Entries in memory would be missing again after a restart.
        if view.must_recover_to.is_some_and(|must_recover_to| view.durable.last() >= must_recover_to) {
            view.must_recover_to = None;
            view.lost = None;
        }
        Ok(())
    }

    /// Checks the effects of a member's turn. Returns the effects of newly committed entries, each with its proposal
    /// time. `damaged` is true if the simulator has flipped a bit in the member's state.
    ///
    /// # Errors
    /// The first violated invariant.
    pub fn check_turn(
        &mut self,
        now: u64,
        id: NodeId,
        effects: &MemberEffects,
        raft: &Raft<Batch>,
        damaged: bool,
    ) -> Result<Vec<(u64, EntryEffect)>, Violation> {
        let positions = raft.positions();
        for write in &effects.write {
            self.wrote(now, id, write)?;
        }
        consensus::log_indexes_are_ordered(id, &self.views[&id], &positions)?;
        let leads = positions.leads.then_some(positions.ballot.term);
        let view = self.view_mut(id);
        view.term = positions.ballot.term;
        let newly = leads.filter(|_| leads != view.leads);
        view.leads = leads;
        let must_recover_to = view.must_recover_to;
        if let Some(term) = newly {
            corruption::lost_entries_restrict_votes(id, must_recover_to, true, None, &self.candidates)?;
            self.elected(id, term)?;
        }
        let entry_effects = self.committed(id, raft, positions.commit)?;
        let view = self.view_mut(id);
        view.commit = positions.commit;
        view.applied = positions.applied;
        for (_, message) in &effects.send {
            corruption::lost_entries_restrict_votes(id, must_recover_to, false, Some(message), &self.candidates)?;
            if let PeerMessage::Raft(envelope) = message {
                if let Message::RequestVote { last, .. } = envelope.message {
                    // A candidate that crashed before it stored its term may campaign again in the same term.
                    let longest = self.candidates.entry((id, envelope.term)).or_default();
                    *longest = last.max(*longest);
                }
                durability::votes_are_durable_before_they_are_sent(self.view_mut(id), envelope)?;
                let view = &self.views[&id];
                let leader = self.views.get(&envelope.to).filter(|leader| leader.leads == Some(envelope.term));
                durability::entries_are_durable_before_they_are_acknowledged(view, leader, envelope)?;
            }
        }
        if let Some(state) = &effects.publish
            && !state.state.is_dropped()
        {
            self.published(id, state, damaged)?;
        }
        Ok(entry_effects)
    }

    fn view_mut(&mut self, id: NodeId) -> &mut View {
        self.views.get_mut(&id).expect("every member has a view")
    }

    fn wrote(&mut self, now: u64, id: NodeId, write: &Write<Batch>) -> Verdict {
        let view = self.views.get_mut(&id).expect("every member has a view");
        if let Some(ballot) = write.ballot {
            consensus::terms_and_votes_never_regress(id, view.log.ballot, ballot)?;
        }
        // A member that writes a later term no longer leads the earlier term.
        let term = write.ballot.unwrap_or(view.log.ballot).term;
        consensus::leaders_only_append(id, view.leads.filter(|&led| led == term), write)?;
        consensus::committed_entries_are_never_truncated(id, view.commit, write)?;
        if let Some(cut) = write.cut {
            self.overwritten += view.log.last().index.ahead_of(cut.previous());
        }
        let mut previous = write.previous;
        for entry in &write.append {
            consensus::logs_match(&mut self.entries, now, id, previous, entry)?;
            previous = LogId::new(entry.term, previous.index.next());
        }
        consensus::logs_have_no_gap(id, view, write.clone())
    }

    /// Checks the result of a trial recovery of a member's disk.
    ///
    /// # Errors
    /// The disk is damaged, or differs from the acknowledged data.
    pub fn check_final_disk(&self, id: NodeId, found: &Found) -> Verdict {
        corruption::disks_are_intact_at_the_end(id, found, &self.views[&id].durable, &self.ledger)
    }

    /// Records a snapshot that a member accepted from a peer.
    ///
    /// # Errors
    /// The snapshot differs from the committed state.
    pub fn received(&mut self, id: NodeId, last: LogId, hash: u128) -> Verdict {
        corruption::received_snapshots_match_committed_state(id, last, hash, &self.ledger)?;
        self.snapshot_saved(id, last);
        Ok(())
    }

    fn elected(&mut self, id: NodeId, term: Term) -> Verdict {
        consensus::one_leader_per_term(&mut self.leaders, term, id)?;
        let view = &self.views[&id];
        durability::leaders_have_voted_durably(id, term, view)?;
        consensus::leaders_hold_all_committed_entries(id, term, view, &self.ledger)
    }

    fn committed(
        &mut self,
        id: NodeId,
        raft: &Raft<Batch>,
        commit: Index,
    ) -> Result<Vec<(u64, EntryEffect)>, Violation> {
        let mut entry_effects = Vec::new();
        let before = self.views[&id].commit;
        let term = self.views[&id].term;
        // A leader can drop an entry from memory in the turn that commits it. Its log on disk still has the entry.
        let undecided = self.views[&id].entries_after(self.ledger.last());
        let dropped = undecided.take_while(|(index, _)| *index <= raft.held_from());
        let entries: Vec<_> =
            dropped.chain(raft.entries_after(before)).take_while(|(index, _)| *index <= commit).collect();
        let at_commit = entries.iter().rev().find_map(|(_, entry)| entry.body.membership());

        for (index, entry) in entries {
            if index <= self.ledger.last() {
                consensus::committed_entries_never_change(id, entry, index, &self.ledger)?;
                continue;
            }
            assert!(index == self.ledger.last().next(), "the observer sees every committed entry, in order");
            let entry_id = LogId::new(entry.term, index);
            let earlier = self.ledger.membership();
            let memberships = [earlier, at_commit.unwrap_or(earlier), raft.membership()];
            durability::committed_means_durable_on_a_majority(entry_id, &self.views, memberships)?;
            let proposed = self.entries.get(&entry_id).map_or(0, |seen| seen.at);
            entry_effects.extend(self.ledger.decide(entry, term)?.into_iter().map(|effect| (proposed, effect)));
            for (&leader, view) in &self.views {
                if let Some(led) = view.leads.filter(|&led| led > term) {
                    consensus::leaders_hold_all_committed_entries(leader, led, view, &self.ledger)?;
                }
            }
        }
        for (_, effect) in &entry_effects {
            if let EntryEffect::Ended(lease) = effect {
                published::ended_leases_have_no_rows(*lease, self.ledger.reference())?;
            }
        }
        Ok(entry_effects)
    }

    fn published(&mut self, id: NodeId, state: &Published, damaged: bool) -> Verdict {
        let view = &self.views[&id];
        published::published_states_never_regress(id, view, state)?;
        // If the simulator flipped a bit, the members must detect the difference themselves.
        if !damaged {
            published::states_are_equal_at_equal_indexes(id, state, &self.ledger)?;
        }
        published::the_feed_has_no_gap(id, view, state, &self.ledger)?;
        self.view_mut(id).published = (state.index, state.state.revision());
        Ok(())
    }
}
