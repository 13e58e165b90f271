//! Effects of Raft: role changes, committed entries, ReadIndex results, messages and writes.

use raft::{Body, Committed, Entry, Index, LogId, Membership, RaftRefusal, Role, SoftState, Tag};

use super::Member;
use crate::member::health::fitness::judge_peers;
use crate::{Batch, Now};

impl Member {
    /// Passes one batch of Raft's effects to the modules.
    pub(super) fn handle_raft_effects(&mut self, now: Now, effects: raft::Effects<Batch>) {
        self.consensus.observe(&effects, now);
        // The membership comes first, so that the diary knows the names of new members.
        self.cluster.state.follow_membership(&mut self.environment, &self.consensus, self.repair.log.ensemble_id());
        effects.events.iter().for_each(|event| self.environment.diary.record_raft_event(event));

        self.changes_committed(now, &effects.apply);
        if let Some(soft_state) = effects.soft_state {
            self.soft_state_changed(now, soft_state);
        }

        for committed in effects.apply {
            let id = LogId::new(committed.term, committed.index);
            self.apply(now, committed.index, &committed.body);
            let responses = self.leader.settle(id);
            self.respond_from(now, responses);
            self.requests.forwarder.entry_applied(id, matches!(committed.body, Body::Command(_)));
            if self.environment.options.archives {
                let entry = Entry { term: committed.term, body: committed.body.clone() };
                self.environment.effects.applied.push((committed.index.0, entry));
            }
            self.cluster.changes.settled_by(&self.consensus, &committed);
            self.consensus.note_commit(&mut self.environment, id);
        }

        self.start_leading(now);
        for (tag, index) in effects.reads {
            if let Some(leading) = self.leader.active_mut() {
                let awake = self.environment.clock.awake();
                let responses = leading.barrier_confirmed(tag, index, self.machine.state(), &self.lease_ages, awake);
                self.respond_from(now, responses);
            }
        }

        for (tag, refusal) in effects.refused {
            self.refused(now, tag, refusal);
        }
        for (tag, to) in effects.handed_over {
            let response = self.cluster.changes.handed_over(tag, to);
            self.respond_from(now, response);
        }
        self.requests.forwarder.applied(self.machine.applied().0);

        effects.send.into_iter().for_each(|outgoing| self.consensus.queue(outgoing));

        if let Some(write) = effects.write {
            self.environment.diary.began_to_write(write.ticket);
            self.progress.note_write(&self.environment, write.ticket);
            if let Some(leading) = self.leader.active_mut() {
                leading.times_mut().began_to_write(write.ticket);
            }
            self.environment.effects.write.push(write);
        }

        for peer in effects.snapshots {
            self.storage.send_state(
                &mut self.environment,
                &self.consensus,
                &self.connections,
                peer,
                self.consensus.raft().sendable_from(),
            );
        }
        self.environment.effects.fetch.extend(effects.fetch);
    }

    /// Responds to the membership changes that these entries complete. Runs before the role changes and before Raft's
    /// messages are sent, so that a removed leader still responds. The requesting member holds the answer until it has
    /// applied the entry.
    fn changes_committed(&mut self, now: Now, entries: &[Committed<Batch>]) {
        for committed in entries {
            let response = self.cluster.changes.change_committed(committed);
            self.respond_from(now, response);
        }
    }

    /// Handles Raft's refusal of the membership change, leadership transfer or read barrier with this tag.
    fn refused(&mut self, now: Now, tag: Tag, refusal: RaftRefusal) {
        if let Some(response) = self.cluster.changes.change_refused(tag, refusal) {
            return self.respond_from(now, [response]);
        }
        if let Some(leading) = self.leader.active_mut() {
            let responses = leading.barrier_failed(tag);
            self.respond_from(now, responses);
        }
    }

    /// Handles a change of role, term or leader. Runs before committed entries are applied: a new leader may have
    /// overwritten this member's entries, whose prepared states must not be adopted.
    fn soft_state_changed(&mut self, now: Now, soft_state: SoftState) {
        self.environment.status_due = true;
        let leader_changed = (soft_state.term, soft_state.leader)
            != (self.consensus.soft_state().term, self.consensus.soft_state().leader);
        let led = (self.consensus.soft_state().role == Role::Leader).then_some(self.consensus.soft_state().term);
        let lost_leadership = led.is_some_and(|term| soft_state.role != Role::Leader || soft_state.term != term);
        self.consensus.set_soft_state(soft_state);

        if lost_leadership {
            self.cluster.leadership_ended();
            let mut responses = self.leader.end_warm_up();
            responses.extend(self.leader.resign(&mut self.environment));
            self.respond_from(now, responses);
        }

        if leader_changed {
            self.progress.restart_progress(&self.environment, &self.consensus);
            self.requests.forwarder.leader_changed();
            if let Some(leader) = self.consensus.soft_state().leader {
                self.requests.forwarder.led_by(leader);
            }
            if self.consensus.soft_state().role == Role::Leader {
                self.consensus.elected(now);
                judge_peers(&mut self.consensus, &self.connections, &self.storage.space);
            }
        }

        self.requests.retry_now();
    }

    fn apply(&mut self, now: Now, index: Index, body: &Body<Batch>) {
        self.machine.advance(index);
        self.storage.applied(body);
        // A repair replaces the state, and then replays this entry on the new state.
        if !self.repair.state.replaces_state() {
            self.apply_to_state(now, index, body);
        }
        if let Body::Membership(membership) = body {
            self.membership_applied(now, membership);
        }
    }

    fn apply_to_state(&mut self, now: Now, index: Index, body: &Body<Batch>) {
        assert!(!self.repair.state.replaces_state(), "no entry is applied to a state that was given up");
        let lease_edits = self.machine.state().lease_edits();
        if self.leader.is_active() {
            let threshold = self.requests.trace_threshold();
            if let Some((state, responses)) = self.leader.committed(&mut self.environment, index, now, threshold) {
                self.machine.adopt(&mut self.environment, state);
                self.respond_from(now, responses);
            }
        } else {
            self.machine.replay(&mut self.environment, index, body);
        }
        self.machine.note_leases(&self.environment, &mut self.lease_ages, body, lease_edits);
        if let Some(claim) = self.repair.digests.digest_applied(&self.machine, index.0) {
            self.handle_digest(now, claim);
        }
    }

    /// Adopts the membership of an applied entry or of an installed snapshot.
    pub(super) fn membership_applied(&mut self, now: Now, membership: &Membership) {
        self.cluster.state.membership_applied(&mut self.environment, &self.connections, now, membership);
    }

    /// Activates an elected member as leader. A member under repair transfers the leadership instead.
    pub(super) fn start_leading(&mut self, now: Now) {
        let Member { environment, consensus, machine, .. } = self;
        if consensus.soft_state().role != Role::Leader || self.leader.is_active() {
            return;
        }
        if self.repair.state.is_under_way() {
            return self.repair.state.transfer_leadership(environment, consensus);
        }
        self.leader.start(environment, consensus, machine, &mut self.lease_ages, now);
    }
}
