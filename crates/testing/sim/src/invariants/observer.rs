//! Sees everything that members do, and holds it against the invariants.

use std::collections::BTreeMap;

use node::{Batch, MemberEffects, NodeId, PeerMessage, Published};
use raft::{Body, Entry, Index, LogId, Membership, Message, Raft, Recovered, Term, Write};
use state::TableSpec;

use super::consensus::{self, Entries};
use super::{EntryEffect, Invariant, Ledger, Verdict, Violation, corruption, durability, must, published};
use crate::disk::Found;

/// What is known of one member from what it does.
#[derive(Clone, Debug)]
pub struct View {
    /// Its log with everything that it handed to its disk.
    pub log: Recovered<Batch>,
    /// Its log as its disk has acknowledged it.
    pub durable: Recovered<Batch>,
    /// The newest entry that a durable snapshot of its covers.
    pub kept: LogId,
    /// What its disk held when it was lost. Whatever it acknowledged by then counts, for nobody can know.
    pub lost: Option<Recovered<Batch>>,
    /// Up to here it had acknowledged entries, some of which its disk has forgotten, until that reaches as far again.
    pub owed: Option<LogId>,
    /// The votes that it gave or that its disk held, through all its lives.
    pub votes: BTreeMap<Term, NodeId>,
    /// Its term.
    pub term: Term,
    /// The term it leads, if it does.
    pub leads: Option<Term>,
    /// What it takes for committed.
    pub commit: Index,
    /// What it applied.
    pub applied: Index,
    /// Index and revision that it published last.
    pub published: (u64, u64),
}

impl View {
    fn new(recovered: Recovered<Batch>, published: (u64, u64)) -> View {
        View {
            term: recovered.ballot.term,
            kept: recovered.loaded.as_ref().map_or(LogId::default(), |loaded| loaded.last),
            log: recovered.clone(),
            durable: recovered,
            lost: None,
            owed: None,
            votes: BTreeMap::new(),
            leads: None,
            commit: Index::ZERO,
            applied: Index::ZERO,
            published,
        }
    }

    /// The term of the entry that its log holds at a place.
    #[must_use]
    pub fn held_at(&self, index: Index) -> Option<Term> {
        term_at(&self.log, index)
    }

    /// The term of the entry that its disk holds at a place.
    #[must_use]
    pub fn durable_at(&self, index: Index) -> Option<Term> {
        term_at(&self.durable, index)
    }

    /// Whether its disk holds this entry, or did when it was lost.
    #[must_use]
    pub fn acknowledged(&self, entry: LogId) -> bool {
        let lost = self.lost.as_ref().and_then(|lost| term_at(lost, entry.index));
        self.durable_at(entry.index) == Some(entry.term) || lost == Some(entry.term) || self.kept.index >= entry.index
    }

    /// Whether a place lies below the start of its log, where everything is committed.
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

/// What was seen of all members.
pub struct Observer {
    views: BTreeMap<NodeId, View>,
    leaders: BTreeMap<Term, NodeId>,
    candidates: corruption::Candidates,
    entries: Entries,
    ledger: Ledger,
    overwritten: u64,
}

impl Observer {
    /// Nothing was seen yet of these members, each of which begins with a membership.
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

    /// There is another machine, with an empty disk.
    pub fn add(&mut self, id: NodeId) {
        self.views.insert(id, View::new(Recovered::empty(Membership::default()), (0, 0)));
    }

    /// What was decided.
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

    /// What is known of a member.
    #[must_use]
    pub fn view(&self, id: NodeId) -> &View {
        &self.views[&id]
    }

    /// Whether a log holds a membership that is not decided: it is in force for whoever has it.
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

    /// How many entries were written and cut off again.
    #[must_use]
    pub fn overwritten(&self) -> u64 {
        self.overwritten
    }

    /// A process starts with what it found, and publishes this first. `doubtful` is what was under way when the one
    /// before it ended; `harmed` says that something was done to its disk.
    ///
    /// # Errors
    /// Something that was promised is not there.
    pub fn started(
        &mut self,
        id: NodeId,
        found: Recovered<Batch>,
        doubtful: &[Write<Batch>],
        state: &Published,
        harmed: bool,
    ) -> Verdict {
        let before = &self.views[&id];
        let recovered = durability::acknowledged_writes_are_recovered(id, &found, &before.durable, doubtful);
        let all = recovered.is_ok();
        if !harmed {
            recovered?;
        }
        let mut owed = before.owed;
        let mut lost = before.lost.clone();
        if harmed && (!all || owed.is_some()) {
            owed = corruption::lost_writes_are_owed(id, &found, before, doubtful, &self.entries)?;
        }
        if !all {
            lost = Some(before.durable.clone());
        }
        if state.index > 0 {
            published::states_are_equal(id, state, &self.ledger)?;
        }
        let votes = before.votes.clone();
        let mut view = View::new(found, (state.index, state.state.revision()));
        view.votes = votes;
        view.owed = owed;
        view.lost = lost;
        durability::one_vote_per_term(id, &mut view.votes, view.durable.ballot)?;
        self.views.insert(id, view);
        Ok(())
    }

    /// A snapshot is on a member's disk.
    pub fn kept(&mut self, id: NodeId, last: LogId) {
        let view = self.view_mut(id);
        view.kept = view.kept.max(last);
    }

    /// A member's disk is gone, and it will never be back.
    pub fn lost(&mut self, id: NodeId) {
        let view = self.view_mut(id);
        let empty = View::new(Recovered::empty(Membership::default()), (0, 0));
        let View { durable, kept, .. } = std::mem::replace(view, empty);
        view.lost = Some(durable);
        view.kept = kept;
    }

    /// A process ended: it leads nothing any more.
    pub fn ended(&mut self, id: NodeId) {
        self.view_mut(id).leads = None;
    }

    /// A member's disk acknowledged these writes.
    ///
    /// # Errors
    /// They take a vote back.
    pub fn durable(&mut self, id: NodeId, writes: Vec<Write<Batch>>) -> Verdict {
        let view = self.view_mut(id);
        for write in writes {
            if let Some(ballot) = write.ballot {
                durability::one_vote_per_term(id, &mut view.votes, ballot)?;
            }
            must(view.durable.absorb(write), Invariant::LogsHaveNoGap, || format!("{id}, on disk"))?;
        }
        // Not before: what the log has in memory alone the next start owes again.
        if view.owed.is_some_and(|owed| view.durable.last() >= owed) {
            view.owed = None;
            view.lost = None;
        }
        Ok(())
    }

    /// A member had a turn. Gives what was decided by it, with the time at which each deed was first proposed.
    ///
    /// # Errors
    /// An invariant does not hold.
    pub fn turned(
        &mut self,
        now: u64,
        id: NodeId,
        effects: &MemberEffects,
        raft: &Raft<Batch>,
        damaged: bool,
    ) -> Result<Vec<(u64, EntryEffect)>, Violation> {
        let marks = raft.positions();
        for write in &effects.write {
            self.wrote(now, id, write)?;
        }
        consensus::progress_is_ordered(id, &self.views[&id], &marks)?;
        let leads = marks.leads.then_some(marks.ballot.term);
        let view = self.view_mut(id);
        view.term = marks.ballot.term;
        let newly = leads.filter(|_| leads != view.leads);
        view.leads = leads;
        let owed = view.owed;
        if let Some(term) = newly {
            corruption::lost_entries_restrict_votes(id, owed, true, None, &self.candidates)?;
            self.elected(id, term)?;
        }
        let deeds = self.committed(id, raft, marks.commit)?;
        let view = self.view_mut(id);
        view.commit = marks.commit;
        view.applied = marks.applied;
        for (_, message) in &effects.send {
            corruption::lost_entries_restrict_votes(id, owed, false, Some(message), &self.candidates)?;
            if let PeerMessage::Raft(envelope) = message {
                if let Message::RequestVote { last, .. } = envelope.message {
                    // Who died before its ballot was written may ask again in the same term.
                    let longest = self.candidates.entry((id, envelope.term)).or_default();
                    *longest = last.max(*longest);
                }
                durability::votes_are_durable_before_they_are_sent(self.view_mut(id), envelope)?;
                let view = &self.views[&id];
                let leader = self.views.get(&envelope.to).filter(|leader| leader.leads == Some(envelope.term));
                durability::entries_are_durable_before_they_are_acknowledged(view, leader, envelope)?;
            }
        }
        if let Some(state) = &effects.publish {
            self.published(id, state, damaged)?;
        }
        Ok(deeds)
    }

    fn view_mut(&mut self, id: NodeId) -> &mut View {
        self.views.get_mut(&id).expect("every member has a view")
    }

    fn wrote(&mut self, now: u64, id: NodeId, write: &Write<Batch>) -> Verdict {
        let view = self.views.get_mut(&id).expect("every member has a view");
        if let Some(ballot) = write.ballot {
            consensus::ballots_move_forward(id, view.log.ballot, ballot)?;
        }
        // Who writes down a later term has stopped to lead the earlier one.
        let term = write.ballot.unwrap_or(view.log.ballot).term;
        consensus::leaders_only_append(id, view.leads.filter(|&led| led == term), write)?;
        consensus::committed_entries_are_not_cut(id, view.commit, write)?;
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

    /// What a start would find on a member's disk now.
    ///
    /// # Errors
    /// It is not what everybody's disk holds.
    pub fn holds_everything(&self, id: NodeId, found: &Found) -> Verdict {
        corruption::disks_end_whole(id, found, &self.views[&id].durable, &self.ledger)
    }

    /// A member keeps a snapshot that a peer sent.
    ///
    /// # Errors
    /// It holds something else than was decided.
    pub fn received(&mut self, id: NodeId, last: LogId, hash: u128) -> Verdict {
        corruption::snapshots_arrive_whole(id, last, hash, &self.ledger)?;
        self.kept(id, last);
        Ok(())
    }

    fn elected(&mut self, id: NodeId, term: Term) -> Verdict {
        consensus::one_leader_per_term(&mut self.leaders, term, id)?;
        let view = &self.views[&id];
        durability::leaders_have_voted_durably(id, term, view)?;
        consensus::leaders_hold_what_is_committed(id, term, view, &self.ledger)
    }

    fn committed(
        &mut self,
        id: NodeId,
        raft: &Raft<Batch>,
        commit: Index,
    ) -> Result<Vec<(u64, EntryEffect)>, Violation> {
        let mut deeds = Vec::new();
        let before = self.views[&id].commit;
        let term = self.views[&id].term;
        // A leader can drop an entry from memory in the turn that commits it. Its log on disk still has the entry.
        let undecided = self.views[&id].entries_after(self.ledger.last());
        let dropped = undecided.take_while(|(index, _)| *index <= raft.held_from());
        for (index, entry) in dropped.chain(raft.entries_after(before)).take_while(|(index, _)| *index <= commit) {
            if index <= self.ledger.last() {
                consensus::committed_entries_never_change(id, entry, index, &self.ledger)?;
                continue;
            }
            assert!(index == self.ledger.last().next(), "the witness sees every committed entry, in order");
            let entry_id = LogId::new(entry.term, index);
            let memberships = [self.ledger.membership(), raft.membership()];
            durability::committed_means_durable_on_a_majority(entry_id, &self.views, memberships)?;
            let proposed = self.entries.get(&entry_id).map_or(0, |seen| seen.at);
            deeds.extend(self.ledger.decide(entry, term)?.into_iter().map(|deed| (proposed, deed)));
            for (&leader, view) in &self.views {
                if let Some(led) = view.leads.filter(|&led| led > term) {
                    consensus::leaders_hold_what_is_committed(leader, led, view, &self.ledger)?;
                }
            }
        }
        for (_, deed) in &deeds {
            if let EntryEffect::Ended(lease) = deed {
                published::ended_leases_hold_nothing(*lease, self.ledger.reference())?;
            }
        }
        Ok(deeds)
    }

    fn published(&mut self, id: NodeId, state: &Published, damaged: bool) -> Verdict {
        let view = &self.views[&id];
        published::published_states_move_forward(id, view, state)?;
        // That is for the members to notice, if the difference was put there on purpose.
        if !damaged {
            published::states_are_equal(id, state, &self.ledger)?;
        }
        published::the_feed_has_no_gap(id, view, state, &self.ledger)?;
        self.view_mut(id).published = (state.index, state.state.revision());
        Ok(())
    }
}
