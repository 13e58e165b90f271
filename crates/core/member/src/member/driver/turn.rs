//! The end of a turn: requests reach the leader, decisions reach Raft, and the effects of all modules are collected.

use super::Member;
use crate::member::common::event::{Answer, MemberEffects};
use crate::member::common::request::{Request, Requester};
use crate::member::leader::Leader;
use crate::member::leader::active::LeaderState;
use crate::member::leader::context::DecisionContext;
use crate::member::reports::name_unknown_protocols;
use crate::message::LeaderRequest;
use crate::{Batch, Failure, MembershipChange, Now, Reason};

/// The most entries that a leader proposes in a row before it handles Raft's output.
const ENTRIES_PER_TURN: usize = 4;

impl Member {
    /// Ends the turn, and returns all effects since the last drain.
    pub fn drain(&mut self, now: Now) -> MemberEffects {
        self.environment.needs_next_turn = false;
        self.leader.begin_turn();
        self.requests.set_now(now);
        let version = self.cluster.state.level().version;
        self.storage.memory.follow(&mut self.environment, self.consensus.raft().membership(), version);

        // This turn's keepalives count before any lease expires.
        if self.requests.take_keepalive() {
            self.forward_to_leader(now);
        }
        self.expire_leases(now);

        self.run_raft(now);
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

        // These steps follow the log and the state, which no longer change in this turn.
        self.consensus.trim_log_memory(&mut self.environment, self.machine.applied());
        self.consensus.open_gate(&mut self.environment);
        self.cluster.state.follow_membership(&mut self.environment, &self.consensus, self.repair.log.ensemble_id());
        self.storage.plan_snapshot(
            &mut self.environment,
            &mut self.consensus,
            &self.machine,
            now,
            self.repair.state.is_under_way(),
        );
        self.environment.effects.send.extend(self.environment.diary.pings());

        self.publish();
        self.reclaim();
        self.defragment();

        // A removed member fails its waiting requests before the flush, so that their clients hear of it in this turn.
        if self.cluster.state.retire(&mut self.environment, now) {
            self.requests.forwarder.stop(&Reason::Stopping);
        }
        self.requests.flush(&mut self.environment);
        if self.machine.state().is_dropped() {
            self.withdraw_answers();
        }

        // The reports come last, so that they show the whole turn.
        self.reports.explain_quota_refusals(&mut self.environment, &self.machine, now);
        name_unknown_protocols(&mut self.environment);
        if self.reports.take_status_due(&mut self.environment, now) {
            self.environment.effects.status = Some(self.status());
        }
        self.environment.effects.diary = self.environment.diary.take();
        std::mem::take(&mut self.environment.effects)
    }

    /// Fails the answers whose clients would read the state next. The state was dropped later in their turn.
    fn withdraw_answers(&mut self) {
        for (_, answer) in &mut self.environment.effects.answers {
            match answer {
                Ok(Answer::Barrier) => *answer = Err(Failure::NotApplied(Reason::Behind)),
                Ok(Answer::Decided(_)) => *answer = Err(Failure::Unknown(Reason::Behind)),
                _ => {}
            }
        }
    }

    /// Runs until Raft has no more effects. One module can create work for another: an election releases requests, and a
    /// request becomes an entry.
    fn run_raft(&mut self, now: Now) {
        // A follower that holds writes back leaves them in its log. A state that was given up takes none.
        let holds_writes = self.storage.memory.holds_writes() && !self.repair.state.replaces_state();
        let mut apply_budget = if holds_writes { 0 } else { self.environment.applied_per_turn() };
        loop {
            self.forward_to_leader(now);
            self.lead(now);

            let effects = self.drain_raft(apply_budget);
            if effects.is_empty() {
                break;
            }

            // One batch of entries uses up the budget of this turn, so that a long backlog delays no heartbeat.
            if !effects.apply.is_empty() || self.machine.is_preparing() {
                apply_budget = 0;
            }
            self.handle_raft_effects(now, effects);
        }

        // The rest of the committed entries must not wait for the next event.
        let positions = self.consensus.raft().positions();
        if !holds_writes && positions.applied < positions.commit && self.consensus.raft().unapplied().next().is_some() {
            self.environment.needs_next_turn = true;
        }
    }

    /// Takes Raft's effects, with up to `apply_budget` bytes to apply. An active leader has no such limit, because
    /// it only adopts prepared states. So a departing leader sees the commit of its decisions before it steps down.
    pub(super) fn drain_raft(&mut self, apply_budget: usize) -> raft::Effects<Batch> {
        let most = if self.leader.is_active() { usize::MAX } else { apply_budget };
        let term = self.leader.active().map(LeaderState::term);
        let apply_budget = self.machine.applicable(
            &mut self.environment,
            self.consensus.raft(),
            most,
            term,
            self.repair.state.replaces_state(),
        );
        self.consensus.drain(apply_budget)
    }

    /// Passes unsent requests to the leader, if that is this member or a connected peer.
    fn forward_to_leader(&mut self, now: Now) {
        if self.consensus.soft_state().leader.is_none() {
            return self.requests.forwarder.wait_for_leader();
        }

        let Some(leader) = self.requests.due_leader(&self.consensus, now) else { return };
        if self.leader.is_active() {
            for outgoing in self.requests.take_local(&self.consensus) {
                let requester = Requester { member: self.environment.options.id, number: outgoing.number };
                self.handle_leader_request(now, requester, outgoing.leader_request, outgoing.is_urgent);
            }
        } else {
            self.requests.forward(&mut self.environment, &self.consensus, &self.connections, leader);
        }
    }

    /// Dispatches a request that has reached this leader.
    pub(super) fn handle_leader_request(
        &mut self,
        now: Now,
        requester: Requester,
        leader_request: LeaderRequest,
        is_urgent: bool,
    ) {
        let Member { environment, consensus, connections, cluster, .. } = self;
        let timeout = environment.request_timeout();
        let Some(leading) = self.leader.active_mut() else { return };

        match leader_request {
            LeaderRequest::Decide { protocol, client, stream, request } => {
                let request = Request::new(requester, protocol, client, stream, request, now.monotonic());
                leading.request(Request { is_urgent, ..request }, timeout);
            }
            LeaderRequest::Barrier => leading.request_read(requester),
            LeaderRequest::Lease { lease, renew } => {
                leading.request_lease(requester, lease, renew, &self.lease_ages, environment.clock.awake());
            }
            LeaderRequest::Change(change) => self.change_members(now, requester, change),
            LeaderRequest::FinishUpgrade => {
                let refusal =
                    cluster.changes.finish_upgrade(environment, consensus, connections, &cluster.state, requester);
                self.respond_from(now, refusal);
            }
            LeaderRequest::Lead { to } => cluster.changes.hand_over(consensus, requester, to),
        }
    }

    fn change_members(&mut self, now: Now, requester: Requester, change: MembershipChange) {
        let Member { environment, consensus, cluster, .. } = self;
        let refusal = cluster.changes.change_members(environment, consensus, &cluster.state, now, (requester, change));
        self.respond_from(now, refusal);
    }

    /// Expires leases and compacts the history. Runs once per drain with bounded work, so that a mass expiry delays no
    /// heartbeat.
    fn expire_leases(&mut self, now: Now) {
        let Member { environment, consensus, connections, storage, .. } = self;
        if !self.leader.is_active() {
            return;
        }
        if consensus.is_only_voter(environment) {
            self.lease_ages.count_lease_time(environment, consensus.soft_state().term);
        }
        let disk_bytes = storage.disks.history_budget(environment, consensus, connections, &storage.space);
        self.with_context(now, |leader, context| leader.upkeep(context, disk_bytes));
    }

    /// Runs the leader's part of a turn: membership changes, decisions and proposals.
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

        let Some(leading) = self.leader.active_mut() else { return };
        self.cluster.check_level(&self.environment, &mut self.consensus, &self.connections, now);
        leading.throttle(self.consensus.is_disk_behind(&self.environment) || self.storage.holds_writes_back());

        // The first requests of a new ensemble wait for its ID, and those of an old one for the base level.
        let may_decide = self.cluster.state.ensemble_id() != 0 && self.cluster.state.has_base_level();
        for round in 0.. {
            // Raft accepts no proposal during a leadership transfer, so the requests stay in the backlog, in order.
            if may_decide && self.consensus.may_propose() {
                if round == ENTRIES_PER_TURN {
                    break;
                }
                self.with_context(now, Leader::decide);
            }
            if !self.leader.propose(&mut self.consensus, now, self.environment.clock.awake(), may_decide) {
                break;
            }
        }

        self.leader.report_unfinished_work(&mut self.consensus);
        let declined =
            self.leader.finish_turn(&mut self.environment, &self.consensus, &self.connections, now, may_decide);
        self.respond_from(now, declined);
    }

    /// Lets the active leader make decisions, if Raft accepts proposals and all members can read them.
    fn with_context(&mut self, now: Now, work: impl FnOnce(&mut Leader, &mut DecisionContext<'_>)) {
        let Member { environment, consensus, connections, machine, cluster, storage, .. } = self;
        if !consensus.may_propose() || !cluster.state.has_base_level() {
            return;
        }
        let low_space = storage.space.low_space(environment, consensus, connections);
        let mut context = DecisionContext::new(
            environment,
            machine,
            &self.lease_ages,
            &cluster.state,
            &mut self.random,
            (low_space, storage.memory.is_short()),
            now,
        );
        work(&mut self.leader, &mut context);
        self.leader.report_unfinished_work(consensus);
    }

    /// Publishes the committed state if it has advanced or released memory. That memory is freed only when readers drop
    /// the old state. Without a publication, the next entry would free all of it at once.
    fn publish(&mut self) {
        if !self.repair.state.is_under_way() && self.machine.take_changed() {
            self.environment.effects.publish = Some(self.published());
            self.reports.check_quota(&mut self.environment, &self.machine);
        }
    }

    /// Whether a long delta is being applied to a *branch*, a copy of the state. Reclaiming history would prevent the
    /// merge of that branch.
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
        if !self.machine.is_defragmenting() || self.has_branch() || self.storage.memory.holds_writes() {
            return;
        }
        let working = self.leader.active_mut().map(LeaderState::newest_mut);
        self.machine.defragment(&mut self.environment, working);
        self.publish_same_rows();
    }

    /// Schedules the publication of a state that holds the same rows in less memory, so that readers drop the old one.
    fn publish_same_rows(&mut self) {
        match self.leader.active().map(LeaderState::settled) {
            // The leader has uncommitted changes, whose commit publishes the smaller state.
            Some(None) => {}
            settled => self.machine.publish_same_rows(settled.flatten()),
        }
    }
}
