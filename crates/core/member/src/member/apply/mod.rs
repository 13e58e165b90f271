//! The replicated state machine: applies committed entries in order, and publishes the state to readers.
//!
//! This module may import `common`, `peers` and `leases`.

mod ahead;
mod announced;
pub(super) mod batch;
mod publication;

use std::sync::Arc;

use bytes::Bytes;
use raft::{Body, Index, NodeId, Raft, Term};
use state::State;

use self::ahead::Ahead;
use self::announced::Announcements;
use self::batch::{apply_batch, takes_long};
use self::publication::Publication;
use crate::member::common::environment::Environment;
use crate::member::common::event::Published;
use crate::member::leases::ages::{LeaseAges, leases_in};
use crate::member::peers::Connections;
use crate::{Batch, DiaryKind, Members, Now};

/// The committed state, and the work that prepares its next entries.
///
/// Invariant: `state` is the state after entry `applied`, unless a repair is about to replace it.
pub(super) struct StateMachine {
    state: State,
    applied: Index,
    ahead: Ahead,
    announcements: Announcements,
    publication: Publication,
    /// Bytes of the log that this member has applied without having decided them.
    replayed: u64,
}

impl StateMachine {
    pub(super) fn new(state: State, applied: Index) -> StateMachine {
        StateMachine {
            publication: Publication::new(applied, &state),
            state,
            applied,
            ahead: Ahead::default(),
            announcements: Announcements::default(),
            replayed: 0,
        }
    }

    pub(super) fn state(&self) -> &State {
        &self.state
    }

    pub(super) fn applied(&self) -> Index {
        self.applied
    }

    pub(super) fn replayed(&self) -> u64 {
        self.replayed
    }

    /// The bytes of committed entries that Raft may deliver now, up to `most`. A long entry is held back until it is
    /// prepared, and this call advances that work: see [`ahead`].
    ///
    /// `leading_term` is the term in which this member decides requests, if it does. `replaces_state` is set while a
    /// repair replaces the state. In both cases no entry needs preparation.
    pub(super) fn applicable(
        &mut self,
        environment: &mut Environment,
        raft: &Raft<Batch>,
        most: usize,
        leading_term: Option<Term>,
        replaces_state: bool,
    ) -> usize {
        let positions = raft.positions();
        // A snapshot may have overtaken the entry that was being prepared.
        self.ahead.drop_through(positions.applied);

        let adopts = positions.leads && leading_term == Some(positions.ballot.term);
        if adopts || most == 0 || positions.applied >= positions.commit || replaces_state {
            return most;
        }

        let mut weight = 0usize;
        let mut next = None;
        for (index, entry) in raft.unapplied().take_while(|(index, _)| *index <= positions.commit) {
            if weight > 0 && weight.saturating_add(entry.weight()) > most {
                return most;
            }
            if let Body::Command(batch) = &entry.body
                && self.takes_long(environment, batch)
            {
                next = Some((index, batch.clone()));
                break;
            }
            weight += entry.weight();
        }

        match next {
            None => most,
            // The entries before the long one are applied first.
            Some(_) if weight > 0 => weight,
            // A budget of one byte makes Raft deliver exactly one entry, of any size.
            Some((index, batch)) => {
                usize::from(self.ahead.prepare_entry(environment, &self.state, &mut self.announcements, index, &batch))
            }
        }
    }

    /// Whether an entry changes more rows than one turn should.
    pub(super) fn takes_long(&self, environment: &Environment, batch: &Batch) -> bool {
        takes_long(&self.state, batch.borrowed_deltas(), &environment.options.limits)
    }

    /// Moves the applied index to the next entry. The caller then adopts or replays that entry.
    pub(super) fn advance(&mut self, index: Index) {
        assert!(index == self.applied.next(), "entries are applied in order, without leaving one out");
        self.applied = index;
    }

    /// Takes over a prepared state. If freeing the old state would take long, another thread does that.
    pub(super) fn adopt(&mut self, environment: &mut Environment, state: State) {
        let cost = state.freeing_cost(&self.state);
        let before = std::mem::replace(&mut self.state, state);
        if cost > environment.options.limits.deleted_per_turn as u64 {
            environment.effects.discarded.push(before);
        }
    }

    /// Applies an entry on a member that is not the active leader.
    pub(super) fn replay(&mut self, environment: &mut Environment, index: Index, body: &Body<Batch>) {
        let Body::Command(batch) = body else { return };
        self.replayed += body.weight() as u64;
        if let Some(state) = self.ahead.take_prepared(index) {
            self.adopt(environment, state);
        } else if let Err(reason) = apply_batch(&mut self.state, batch) {
            environment.fail(DiaryKind::Fatal, format!("cannot apply entry {}: {reason}", index.0));
        }
    }

    /// Updates the lease ages after an entry. `edits_before` is the value of [`State::lease_edits`] before that entry.
    pub(super) fn note_leases(
        &self,
        environment: &Environment,
        lease_ages: &mut LeaseAges,
        body: &Body<Batch>,
        edits_before: u64,
    ) {
        let Body::Command(batch) = body else { return };
        if self.state.lease_edits() == edits_before {
            debug_assert!(leases_in(batch).into_iter().all(|id| self.state.lease(id).is_none()));
        } else {
            lease_ages.applied(
                batch,
                &self.state,
                environment.clock.awake(),
                environment.options.timeouts().election_max,
            );
        }
    }

    /// Moves the applied index to the last entry of an installed snapshot.
    pub(super) fn jump_to(&mut self, index: Index) {
        assert!(index > self.applied, "a snapshot moves the applied index forward");
        self.applied = index;
    }

    /// Installs a state that comes from a snapshot, and returns the previous state.
    pub(super) fn replace(&mut self, lease_ages: &mut LeaseAges, state: State) -> State {
        lease_ages.state_replaced();
        std::mem::replace(&mut self.state, state)
    }

    /// Gives up the state and all work on it, so that its memory is freed. A snapshot must replace it.
    pub(super) fn drop_state(
        &mut self,
        environment: &mut Environment,
        connections: &Connections,
        lease_ages: &mut LeaseAges,
    ) {
        let before = self.replace(lease_ages, self.state.dropped());
        environment.effects.discarded.push(before);
        self.ahead = Ahead::default();
        self.announcements.forget_announced(environment, connections);
    }

    /// See [`Ahead::is_preparing`].
    pub(super) fn is_preparing(&self) -> bool {
        self.ahead.is_preparing()
    }

    /// See [`Announcements::has_branch`].
    pub(super) fn has_branch(&self) -> bool {
        self.announcements.has_branch()
    }

    /// See [`Announcements::take_announcement`].
    pub(super) fn take_announcement(
        &mut self,
        environment: &mut Environment,
        connections: &Connections,
        now: Now,
        leader: NodeId,
        after: u64,
        delta: Bytes,
    ) {
        self.announcements.take_announcement(environment, connections, now, leader, after, delta);
    }

    /// See [`Announcements::apply_announced`].
    pub(super) fn apply_announced(
        &mut self,
        environment: &mut Environment,
        connections: &Connections,
        now: Now,
        leader: Option<NodeId>,
    ) {
        if self.state.is_dropped() {
            return self.announcements.forget_announced(environment, connections);
        }
        let base = self.ahead.is_empty().then_some((&self.state, self.applied));
        self.announcements.apply_announced(environment, connections, now, leader, base);
    }

    /// The state that is committed and applied here.
    pub(super) fn published(&self, term: Term, members: Arc<Members>) -> Published {
        Published { state: self.state.clone(), index: self.applied.0, term: term.0, members }
    }

    /// See [`Publication::take_changed`].
    #[must_use]
    pub(super) fn take_changed(&mut self) -> bool {
        self.publication.take_changed(self.applied)
    }

    /// Makes the next drain publish the state, although the applied index may be the same.
    pub(super) fn republish(&mut self) {
        self.publication.reset_index();
    }

    /// Reclaims history of the leader's `working` state, or else of the committed state.
    ///
    /// Returns whether a new publication would free memory.
    #[must_use]
    pub(super) fn reclaim(&mut self, environment: &mut Environment, working: Option<&mut State>) -> bool {
        // A leader's committed state may still hold history that its working state has already freed.
        self.publication.reclaim(environment, working.unwrap_or(&mut self.state)) || !self.state.is_reclaimed()
    }

    /// See [`Publication::memory_measured`].
    pub(super) fn memory_measured(&mut self, environment: &Environment, held_bytes: u64, now: Now) {
        self.publication.memory_measured(environment, &self.state, held_bytes, now);
    }

    /// See [`Publication::is_defragmenting`].
    pub(super) fn is_defragmenting(&self) -> bool {
        self.publication.is_defragmenting()
    }

    /// Defragments the next rows of the leader's `working` state, or else of the committed state.
    pub(super) fn defragment(&mut self, environment: &mut Environment, working: Option<&mut State>) {
        self.publication.defragment(environment, working.unwrap_or(&mut self.state));
    }

    /// Schedules a publication after reclaiming or defragmenting, which change no row. A leader passes its fully
    /// committed working state as `settled`.
    pub(super) fn publish_same_rows(&mut self, settled: Option<&State>) {
        if let Some(settled) = settled {
            self.state = settled.clone();
        }
        self.publication.mark_reclaimed();
    }

    /// Flips one bit of a row, for fault injection. Returns whether the committed state has that bit.
    #[cfg(debug_assertions)]
    pub(super) fn damage(&mut self, table: state::TableId, key: &[u8], bit: usize, damage: state::Damage) -> bool {
        if let Some(state) = self.ahead.state_mut() {
            state.damage(table, key, bit, damage);
        }
        self.state.damage(table, key, bit, damage)
    }

    /// The first row that has a value, for fault injection.
    #[cfg(debug_assertions)]
    pub(super) fn some_row(&self) -> Option<(state::TableId, Vec<u8>)> {
        use std::ops::Bound;

        self.state.specs().iter().find_map(|spec| {
            let mut rows = self.state.range(spec.id, Bound::Unbounded, Bound::Unbounded);
            while let Some((key, row)) = rows.next() {
                if !row.value().is_empty() {
                    return Some((spec.id, key.to_vec()));
                }
            }
            None
        })
    }
}
