//! The end of a turn: requests reach the leader, decisions reach Raft, and the effects of all rooms are collected.

use super::Member;
use crate::member::common::event::MemberEffects;
use crate::member::common::request::{Request, Requester};
use crate::member::leader::Leader;
use crate::member::leader::active::LeaderState;
use crate::member::leader::context::DecisionContext;
use crate::member::membership::upgrade::Admission;
use crate::member::reports::name_unknown_protocols;
use crate::message::LeaderRequest;
use crate::{Batch, MembershipChange, Now, Reason};

/// Entries that a leader makes in one turn before it lets the others hear of it.
const ENTRIES_PER_TURN: usize = 4;

impl Member {
    /// Hands out everything that is owed since the last drain.
    pub fn drain(&mut self, now: Now) -> MemberEffects {
        // Whatever one part does may give another something to do: an election lets questions go, a question
        // becomes an entry, an entry of a lone member is committed at once. Each round makes progress or is last.
        self.environment.hurried = false;
        self.leader.begin_turn();
        self.requests.set_now(now);
        // Signs of life that came in this turn count before any lease is found to have run out.
        if self.requests.take_sign_of_life() {
            self.forward_to_leader(now);
        }
        self.expire_leases(now);
        let mut room = self.environment.applied_per_turn();
        loop {
            self.forward_to_leader(now);
            self.lead(now);
            let effects = self.drain_core(room);
            if effects.is_empty() {
                break;
            }
            if !effects.apply.is_empty() || self.machine.is_preparing() {
                room = 0;
            }
            self.absorb(now, effects);
        }
        let marks = self.consensus.raft().positions();
        self.environment.hurried |= marks.applied < marks.commit && self.consensus.raft().unapplied().next().is_some();
        self.machine.apply_announced(&mut self.environment, &self.connections, now, self.consensus.soft_state().leader);
        self.continue_repair(now);
        self.repair.log.continue_log_repair(
            &mut self.environment,
            &self.consensus,
            &self.connections,
            &self.storage.transfers,
            &self.progress,
            now,
        );
        self.consensus.trim_log_memory(&mut self.environment, self.machine.applied());
        self.consensus.open_gate(&mut self.environment);
        self.cluster.state.follow_membership(&mut self.environment, &self.consensus, self.repair.log.ensemble_id());
        self.storage.plan_snapshot(
            &mut self.environment,
            &mut self.consensus,
            &self.machine,
            &self.cluster.state,
            now,
            self.repair.state.is_under_way(),
        );
        self.environment.effects.send.extend(self.environment.diary.pings());
        self.publish();
        self.reclaim();
        self.defragment();
        if self.cluster.state.retire(&mut self.environment, now) {
            self.requests.forwarder.stop(&Reason::Stopping);
        }
        self.requests.flush(&mut self.environment);
        self.reports.explain_quota_refusals(&mut self.environment, &self.machine, now);
        name_unknown_protocols(&mut self.environment);
        if self.reports.take_status_due(&mut self.environment, now) {
            self.environment.effects.status = Some(self.status());
        }
        self.environment.effects.diary = self.environment.diary.take();
        std::mem::take(&mut self.environment.effects)
    }

    /// What the core owes, with up to `room` bytes of the log to apply. Whoever leads has prepared the state after each entry
    /// and only takes it over, so it gets all: a leader that has to go learns what it has decided before it learns that.
    pub(super) fn drain_core(&mut self, room: usize) -> raft::Effects<Batch> {
        let most = if self.leader.is_active() { usize::MAX } else { room };
        let term = self.leader.active().map(LeaderState::term);
        let room = self.machine.applicable(
            &mut self.environment,
            self.consensus.raft(),
            most,
            term,
            self.repair.state.replaces_state(),
        );
        self.consensus.drain(room)
    }

    /// Lets questions go to the leader, if there is one and a way to it.
    fn forward_to_leader(&mut self, now: Now) {
        let Some(leader) = self.requests.due_leader(&self.consensus, now) else { return };
        if self.leader.is_active() {
            for (number, question, is_urgent) in self.requests.take_local() {
                self.answer(now, Requester { member: self.environment.options.id, number }, question, is_urgent);
            }
        } else {
            self.requests.forward(
                &mut self.environment,
                &self.consensus,
                &self.connections,
                &self.machine,
                now,
                leader,
            );
        }
    }

    /// A question came to this leader.
    pub(super) fn answer(&mut self, now: Now, asker: Requester, question: LeaderRequest, is_urgent: bool) {
        let Member { environment, consensus, connections, cluster, .. } = self;
        let timeout = environment.request_timeout();
        let Some(leading) = self.leader.active_mut() else { return };
        match question {
            LeaderRequest::Decide { protocol, client, stream, request } => {
                let request = Request::new(asker, protocol, client, stream, request, now.nanoseconds);
                let request = Request { is_urgent, ..request };
                let admission = cluster.upgrade.admit(environment, consensus, connections, &cluster.state, request);
                match admission {
                    Admission::Now(request) => leading.request(request, timeout),
                    Admission::Queued => {}
                    Admission::Declined(response) => self.respond_from(now, [response]),
                }
            }
            LeaderRequest::Barrier => leading.ask_read(asker),
            LeaderRequest::Lease { lease, renew } => {
                leading.ask_lease(asker, lease, renew, &self.lease_ages, environment.clock.awake());
            }
            LeaderRequest::Change(change) => self.change_members(now, asker, change),
            LeaderRequest::FinishUpgrade => {
                let refusal =
                    cluster.changes.finish_upgrade(environment, consensus, connections, &cluster.state, asker);
                self.respond_from(now, refusal);
            }
            LeaderRequest::Lead { to } => cluster.changes.hand_over(consensus, asker, to),
        }
    }

    fn change_members(&mut self, now: Now, requester: Requester, change: MembershipChange) {
        let Member { environment, consensus, connections, cluster, .. } = self;
        let refusal = cluster.changes.change_members(
            environment,
            consensus,
            connections,
            &cluster.state,
            now,
            (requester, change),
        );
        self.respond_from(now, refusal);
    }

    /// Lets the protocols end what ran out, and the history stay within its bounds; once a drain, and bounded, so that
    /// a mass expiry delays no heartbeat.
    fn expire_leases(&mut self, now: Now) {
        let Member { environment, consensus, connections, storage, .. } = self;
        if !self.leader.is_active() {
            return;
        }
        self.lease_ages.count_lease_time(environment, consensus.soft_state().term);
        let disk_bytes = storage.disks.room_for_history(environment, consensus, connections, &storage.space);
        self.with_context(now, |leader, context| leader.upkeep(context, disk_bytes));
    }

    /// Decides what waits for this leader, as far as one turn should.
    fn lead(&mut self, now: Now) {
        let is_ready = self.leader.active().is_some_and(LeaderState::is_ready_to_found);
        self.cluster.found_ensemble(
            &self.environment,
            &mut self.consensus,
            &self.connections,
            now,
            &mut self.random,
            is_ready,
        );
        while let Some((requester, change)) = self.cluster.changes.next_waiting(&self.consensus, &self.cluster.state) {
            self.change_members(now, requester, change);
        }
        self.check_level(now);
        let Some(leading) = self.leader.active_mut() else { return };
        leading.throttle(self.consensus.is_disk_behind(&self.environment));
        // The first requests of a new ensemble wait for its level. Otherwise their decisions would have no record.
        let may_decide = self.cluster.state.ensemble_id() != 0;
        for round in 0.. {
            // What is decided while leadership is handed over would not be taken: it waits, in order.
            if may_decide && self.consensus.raft().accepts_proposals() {
                if round == ENTRIES_PER_TURN {
                    break;
                }
                self.with_context(now, Leader::decide);
            }
            if !self.leader.propose(&mut self.consensus, now, may_decide) {
                break;
            }
        }
        let declined =
            self.leader.finish_turn(&mut self.environment, &self.consensus, &self.connections, now, may_decide);
        self.respond_from(now, declined);
    }

    /// Releases the requests that waited for a higher feature level, and raises the level if that is due.
    fn check_level(&mut self, now: Now) {
        let Some(leading) = self.leader.active_mut() else { return };
        let enqueue = |request| leading.request(request, self.environment.request_timeout());
        let declined = self.cluster.upgrade.release_waiting(
            &self.environment,
            &self.consensus,
            &self.connections,
            &self.cluster.state,
            enqueue,
        );
        self.respond_from(now, declined);
        self.cluster.upgrade.check_level(
            &self.environment,
            &mut self.consensus,
            &self.connections,
            &self.cluster.state,
            &self.cluster.changes,
            now,
        );
    }

    /// Lets the active leader make decisions, if Raft accepts proposals.
    fn with_context(&mut self, now: Now, work: impl FnOnce(&mut Leader, &mut DecisionContext<'_>)) {
        let Member { environment, consensus, connections, machine, cluster, storage, .. } = self;
        if !consensus.raft().accepts_proposals() {
            return;
        }
        let scarce = storage.space.scarce(environment, consensus, connections);
        let mut context =
            DecisionContext::new(environment, machine, &self.lease_ages, &cluster.state, &mut self.random, scarce, now);
        work(&mut self.leader, &mut context);
    }

    /// Shows the committed state if it moved on, or gave back history: what is given back is freed when nobody can see it any
    /// more, and would else be freed all at once, with the next entry.
    fn publish(&mut self) {
        if !self.repair.state.is_under_way() && self.machine.take_news() {
            self.environment.effects.publish = Some(self.published());
            self.reports.check_quota(&mut self.environment, &self.machine);
        }
    }

    /// Whether a branch rests on the state. Giving back its history would make the branch useless.
    fn has_branch(&self) -> bool {
        self.leader.active().is_some_and(LeaderState::has_branch) || self.machine.has_branch()
    }

    /// Frees compacted history. Runs after `publish`, so that a watcher finds its changes in a published state.
    fn reclaim(&mut self) {
        if self.has_branch() {
            return;
        }
        let working = self.leader.active_mut().map(LeaderState::newest_mut);
        if self.machine.reclaim(&mut self.environment, working) {
            self.publish_same_rows();
        }
    }

    fn defragment(&mut self) {
        if !self.machine.is_defragmenting() || self.has_branch() {
            return;
        }
        let working = self.leader.active_mut().map(LeaderState::newest_mut);
        self.machine.defragment(&mut self.environment, working);
        self.publish_same_rows();
    }

    /// The newest state holds the same rows in less memory. That is freed once readers get this state.
    fn publish_same_rows(&mut self) {
        match self.leader.active().map(LeaderState::settled) {
            // It is shown with what is in flight.
            Some(None) => {}
            settled => self.machine.publish_same_rows(settled.flatten()),
        }
    }
}
