//! Effects of Raft: role changes, committed entries, ReadIndex results, messages and writes. It may not
//! know where questions come from.

use raft::{Body, Entry, Index, LogId, RaftRefusal, Role, SoftState, Tag};
use state::State;

use super::Member;
use super::confirmation::Confirmation;
use super::lease_ages::leases_in;
use crate::message::{Decline, LeaderResponse};
use crate::{Batch, DiaryKind, Now};

impl Member {
    pub(super) fn absorb(&mut self, now: Now, effects: raft::Effects<Batch>) {
        self.timers.observe(&effects, now.nanoseconds);
        // Whoever is new is told of by name.
        self.follow_membership();
        effects.events.iter().for_each(|event| self.diary.tell(event));
        self.changes_committed(now, &effects.apply);
        if let Some(soft_state) = effects.soft_state {
            self.soft_state_changed(now, soft_state);
        }
        for committed in effects.apply {
            self.apply(now, committed.index, &committed.body);
            if self.options.archives {
                let entry = Entry { term: committed.term, body: committed.body.clone() };
                self.effects.applied.push((committed.index.0, entry));
            }
            self.settled_by(&committed);
            self.note_commit(LogId::new(committed.term, committed.index));
        }
        self.start_leading(now);
        for (tag, index) in effects.reads {
            if let Some(leading) = &mut self.leading {
                let told = leading.proven(tag, index, &self.lease_ages, self.clock.awake());
                self.respond_from(now, told);
            }
        }
        for (tag, refusal) in effects.refused {
            self.refused(now, tag, refusal);
        }
        for (tag, to) in effects.handed_over {
            self.handed_over(now, tag, to);
        }
        self.forwarder.applied(self.applied.0);
        effects.send.into_iter().for_each(|outgoing| self.gate.push(outgoing));
        if let Some(write) = effects.write {
            self.diary.began_to_write(write.ticket);
            self.note_write(write.ticket);
            self.leading.iter_mut().for_each(|leading| leading.times.began_to_write(write.ticket));
            self.effects.write.push(write);
        }
        for peer in effects.snapshots {
            self.send_state(peer, self.raft.sendable_from());
        }
        self.effects.fetch.extend(effects.fetch);
    }

    /// The core refused what was asked of it under this tag.
    fn refused(&mut self, now: Now, tag: Tag, refusal: RaftRefusal) {
        if self.change_refused(now, tag, refusal) {
            return;
        }
        if let Some(leading) = &mut self.leading {
            let told = leading.unproven(tag);
            self.respond_from(now, told);
        }
    }

    /// Role, term or leader changed. Comes before anything that was committed is applied: what a new leader
    /// committed in place of this one's entries must not meet the old working state.
    fn soft_state_changed(&mut self, now: Now, soft_state: SoftState) {
        self.schedule.status_due = true;
        let leader_changed = (soft_state.term, soft_state.leader) != (self.soft_state.term, self.soft_state.leader);
        let led = (self.soft_state.role == Role::Leader).then_some(self.soft_state.term);
        let lost_reign = led.is_some_and(|term| soft_state.role != Role::Leader || soft_state.term != term);
        let former = std::mem::replace(&mut self.soft_state, soft_state);
        if lost_reign {
            self.membership.leadership_ended();
            let mut told = self.warm_up.end();
            let waited = self.ensemble.releases.leadership_ended().into_requesters();
            told.extend(waited.map(|asker| (asker, LeaderResponse::Declined(Decline::NotLeader))));
            told.extend(
                self.leading.take().map_or_else(Vec::new, |leading| leading.resign(&mut self.effects.discarded)),
            );
            self.respond_from(now, told);
        }
        if leader_changed {
            self.restart_progress();
            self.mark_requests_in_doubt(now, &former);
            if let Some(leader) = self.soft_state.leader {
                self.forwarder.led_by(leader);
            }
            if self.soft_state.role == Role::Leader {
                self.confirmation = Confirmation::of_new_leader(now);
                self.judge_peers();
            }
        }
        self.schedule.forward_again_at = 0;
    }

    fn apply(&mut self, now: Now, index: Index, body: &Body<Batch>) {
        assert!(index == self.applied.next(), "entries are applied in order, without leaving one out");
        self.applied = index;
        self.storage.snapshots.applied(body);
        self.storage.catch_up.applied(body.weight());
        // What heals gets another state, and this entry is applied to that.
        if !self.integrity.repair.replaces_state() {
            self.apply_to_state(now, index, body);
        }
        if let Body::Membership(membership) = body {
            self.membership_applied(now, membership);
        }
    }

    fn apply_to_state(&mut self, now: Now, index: Index, body: &Body<Batch>) {
        let lease_edits = self.committed.lease_edits();
        if let Some(leading) = &mut self.leading {
            if let Some((state, told)) = leading.committed(index) {
                let threshold = self.forwarder.tracer.threshold;
                self.effects.entry_traces.extend(leading.times.committed(index, &told, now.nanoseconds, threshold));
                leading.pacing.committed(index, now.nanoseconds);
                self.adopt(state);
                self.respond_from(now, told);
            }
        } else if let Body::Command(batch) = body {
            self.reports.replayed += body.weight() as u64;
            if let Some(state) = self.take_prepared(index) {
                self.adopt(state);
            } else if let Err(why) = apply_batch(&mut self.committed, batch) {
                self.fail(DiaryKind::Fatal, format!("cannot apply entry {}: {why}", index.0));
            }
        }
        if let Body::Command(batch) = body {
            if self.committed.lease_edits() == lease_edits {
                debug_assert!(leases_in(batch).into_iter().all(|id| self.committed.lease(id).is_none()));
            } else {
                self.lease_ages.applied(batch, &self.committed, self.clock.awake(), self.options.pacing().election_max);
            }
        }
        self.digest_applied(now, index.0);
    }
}

/// Puts the rows of one entry into the tables.
///
/// # Errors
/// A delta is of no format that this version knows, in words.
pub fn apply_batch(state: &mut State, batch: &Batch) -> Result<(), String> {
    for delta in batch.borrowed_deltas() {
        state.apply(delta).map_err(|malformed| malformed.to_string())?;
    }
    Ok(())
}
