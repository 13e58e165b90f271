//! Dispatch of events and peer messages to the modules, and the periodic checks.

use raft::{Envelope, Index, Input, NodeId, Role, TimerEvent};
use state::LeaseId;

use super::Member;
use crate::join::JoinRequest;
use crate::member::common::event::{Answer, Archived, Event, RequestTag, SnapshotTransferStep};
use crate::member::common::request::{Request, Requester};
use crate::member::health::fitness::judge_peer;
use crate::member::health::hearing::answers_ping;
use crate::member::membership::state::numbered;
use crate::member::repair::digests::Claim;
use crate::member::requests::{Staleness, forward_touch, send_response};
use crate::message::{Decline, DiskSpace, LeaderRequest, LeaderResponse};
use crate::{Batch, DiaryKind, Now, PeerMessage, Reason, StreamId};

impl Member {
    /// Handles one event. [`Member::drain`] returns the effects.
    pub fn step(&mut self, now: Now, event: Event) {
        let Member { environment, consensus, connections, machine, .. } = self;
        environment.clock.advance(now);
        self.requests.set_now(now);
        environment.diary.turn(now, consensus.next_timer());
        consensus.check_own_stall(environment, now);

        match event {
            Event::Tick => self.tick(now),
            Event::Peer { from, message } => self.received(now, from, message),
            Event::PeerRelease { peer, release } => connections.record_release(peer, release),
            Event::PeerHasData { peer, has_data } => self.cluster.bootstrap.peer_has_data(
                environment,
                consensus,
                machine,
                &self.cluster.state,
                peer,
                has_data,
            ),
            Event::DialFailed { peer, refusal } => self.cluster.bootstrap.dial_failed(environment, peer, refusal),
            Event::Connected(peer) => self.connection_made(peer),
            Event::ConnectionLost(peer) => self.connection_lost(peer),
            Event::Receiving(peer) => self.progress.note_receiving(environment, consensus, peer),
            Event::Written(ticket) => self.written(now, ticket),
            Event::Fetched { fetch, entries } => self.fetched(now, fetch, entries),
            Event::Synced { newest, worst } => environment.diary.synced(newest, worst),
            Event::Submit { tag, protocol, client, stream, request } => {
                self.post(now, tag, stream, LeaderRequest::Decide { protocol, client, stream, request });
            }
            Event::JobDone(result) => self.leader.job_done(result),
            Event::Barrier { tag } => {
                self.requests.count_barrier();
                self.post(now, tag, StreamId::NONE, LeaderRequest::Barrier);
            }
            Event::Renew { tag, lease } => {
                self.post(now, tag, StreamId::NONE, LeaderRequest::Lease { lease, renew: true });
            }
            Event::Remaining { tag, lease } => {
                self.post(now, tag, StreamId::NONE, LeaderRequest::Lease { lease, renew: false });
            }
            Event::Touched { leases } => self.touched(leases),
            Event::Break { stream } => self.requests.forwarder.mark_stream_broken(stream),
            Event::Abandon { tag } => self.requests.forwarder.abandon(tag),
            Event::Forget { stream } => self.requests.forwarder.forget(stream),
            Event::SnapshotWritten { meta } => self.storage.snapshot_written(
                environment,
                consensus,
                connections,
                meta,
                self.repair.state.is_under_way(),
            ),
            Event::SnapshotFailed { why } => self.snapshot_failed(now, &why),
            Event::Decayed => self.handle_state_corruption(now),
            Event::SnapshotReceived { meta, state } => self.snapshot_received(now, meta, *state),
            Event::SnapshotStored { meta } => self.snapshot_stored(now, meta),
            Event::SnapshotUnreadable { why } => self.snapshot_unreadable(now, &why),
            Event::SnapshotSent { to, at, delivered } => {
                self.storage.catch_up.snapshot_sent(consensus, to, at, delivered);
            }
            Event::Change { tag, change } => self.post(now, tag, StreamId::NONE, LeaderRequest::Change(change)),
            Event::FinishUpgrade { tag } => self.post(now, tag, StreamId::NONE, LeaderRequest::FinishUpgrade),
            Event::Lead { tag, to } => self.post(now, tag, StreamId::NONE, LeaderRequest::Lead { to }),
            Event::Unfit(is_unfit) => connections.announce_fitness(environment, is_unfit),
            Event::GiveWay { to, why } => consensus.give_way(environment, to, why, self.leader.is_active()),
            Event::Removed { by } => self.cluster.state.handle_removal(environment, consensus, connections, now, by),
            Event::Numbered { number } => numbered(environment, consensus, number),
            Event::FolderRefused { by } => {
                self.cluster.joining.folder_refused(environment, consensus, &mut self.cluster.state, by);
            }
            Event::Join { tag, request } => self.join(now, tag, &request),
            Event::NextJoinRequest { tag } => self.next_join_request(tag),
            Event::JoinAnswered { reason } => self.cluster.joining.join_answered(environment, consensus, &reason),
            Event::Resign => {
                environment.diary.begin_shutdown();
                consensus.transfer_leadership(None);
            }
            #[cfg(debug_assertions)]
            Event::Damage(damage) => self.damage_some_row(damage),
            Event::DamageFound { what } => environment.diary.note(DiaryKind::Damage, what),
            Event::SnapshotTransfer { peer, sending, step } => self.transfer(now, peer, sending, step),
            Event::CorruptionFound(corruption) => self.storage.corruption_found(environment, consensus, &corruption),
            Event::Archived(archived) => self.archived(now, archived),
            Event::CorruptionGone { file } => self.storage.scrub.corruption_gone(environment, &file),
            Event::Scrubbed { files, bytes } => self.storage.scrub.scrubbed(environment, now, files, bytes),
            Event::DiskMeasured(usage) => {
                self.storage.disks.disk_measured(environment, connections, machine, usage);
            }
            Event::MemoryMeasured { held_bytes, holds_writes } => {
                self.storage.memory.measured(environment, connections, machine.state(), held_bytes, holds_writes);
                machine.memory_measured(environment, held_bytes, now);
            }
            Event::DiskShort(shortage) => {
                self.storage.disk_short(environment, connections, machine, now, shortage);
                self.check_disk_space(now);
            }
            Event::LogFailed { why } => environment.fail(DiaryKind::Fatal, format!("the log failed: {why}")),
            Event::Stop => {
                environment.diary.note(DiaryKind::Stopped, "shuts down on request".into());
                self.requests.forwarder.stop(&Reason::Stopping);
            }
        }
    }

    fn received(&mut self, now: Now, from: NodeId, message: PeerMessage) {
        self.environment.diary.heard(from);
        self.consensus.check_stall_of(&mut self.environment, now, from);
        let conflict = self.consensus.conflicts_with(&mut self.environment, from, &message);
        if self.stops_at(conflict) {
            return;
        }

        if self.consensus.soft_state().leader == Some(from) && matches!(message, PeerMessage::Raft(_)) {
            self.lease_ages.count_lease_time(&self.environment, self.consensus.soft_state().term);
        }
        self.progress.note_message(&mut self.environment, &self.consensus, from, &message);

        let Member { environment, consensus, connections, machine, .. } = self;
        match message {
            PeerMessage::Raft(envelope) => self.received_raft(now, from, envelope),
            PeerMessage::Forward { number, term, leader_request } => {
                self.received_request(now, Requester { member: from, number }, term, leader_request);
            }
            PeerMessage::ForwardResponse { number, outcome } => {
                self.requests.handle_response(environment, consensus, machine, now, from, (number, outcome));
            }
            PeerMessage::Touch { leases } => self.leader.touched_here(environment, &self.lease_ages, &leases),
            PeerMessage::Ping { number } => {
                if answers_ping(environment, consensus, now, number) {
                    environment.effects.send.push((from, PeerMessage::Pong { number }));
                }
            }
            PeerMessage::Pong { number } => {
                environment.diary.answered(from, number);
                self.hearing.answered(consensus, now, from, number);
            }
            PeerMessage::Progress(report) => {
                self.progress.handle_progress(environment, consensus, now, from, report);
                if consensus.soft_state().role == Role::Leader {
                    self.judge_peer(from);
                }
            }
            PeerMessage::BulkPing => {}
            PeerMessage::Digest { index, hash } => self.handle_digest(now, Claim { from, index, hash }),
            PeerMessage::Compare { index, hash } => self.handle_compare(now, Claim { from, index, hash }),
            PeerMessage::Compared { index, hash } => self.handle_compared(now, Claim { from, index, hash }),
            PeerMessage::Space { room } => self.peer_short(from, room),
            PeerMessage::HistoryRoom { bytes } => self.storage.disks.peer_measured(connections, from, bytes),
            PeerMessage::MemoryRoom(room) => self.storage.memory.peer_reported(connections, from, room),
            PeerMessage::Unfit { is_unfit } => self.peer_unfit(from, is_unfit),
            // The transport hands these to the front ends.
            PeerMessage::Question { .. } | PeerMessage::Answer { .. } => {}
            PeerMessage::Repair(message) => {
                let snapshot = self.storage.snapshots.snapshot_for_repairs(self.repair.state.is_under_way());
                self.repair.log.handle_repair(environment, consensus, connections, from, message, snapshot);
            }
            PeerMessage::WantState { above } => self.state_wanted(from, Index(above)),
            PeerMessage::Held { .. } => {}
            PeerMessage::Announce { after, delta } => {
                machine.take_announcement(environment, connections, now, from, after, delta);
            }
            PeerMessage::Branched { after } => {
                if let Some(leading) = self.leader.active_mut() {
                    leading.branched(from, Some(after));
                }
            }
        }
    }

    /// Passes a message to Raft, unless this member must stay out of consensus for now.
    fn received_raft(&mut self, now: Now, from: NodeId, envelope: Envelope<Batch>) {
        let Member { environment, consensus, machine, cluster, .. } = self;
        let message = &envelope.message;
        if cluster.state.waits()
            || cluster.bootstrap.is_early_bootstrap(environment, consensus, machine, &cluster.state, message)
            || cluster.holds_back(environment, consensus, machine, now, message)
        {
            return;
        }
        cluster.joining.heard(from);
        if consensus.check_confirmation(environment, now, from, &envelope) {
            self.lease_ages.count_lease_time(environment, consensus.soft_state().term);
        }
        // The connection identifies the sender. The envelope's own claim does not count.
        consensus.step(Input::Received(Envelope { from, ..envelope }));
    }

    /// Takes a request that a peer has forwarded to the leader of `term`.
    fn received_request(&mut self, now: Now, requester: Requester, term: u64, leader_request: LeaderRequest) {
        // A request is valid only in its term, because the earlier requests of its stream went to that term's leader.
        let leads = self.leader.active().is_some_and(|leading| leading.term().0 == term);
        match leader_request {
            leader_request if leads => {
                let is_urgent = self.environment.is_urgent(&leader_request);
                self.handle_leader_request(now, requester, leader_request, is_urgent);
            }
            LeaderRequest::Decide { protocol, client, stream, request }
                if self.leader.will_lead(&self.consensus, term) =>
            {
                self.leader.keep_for_later(
                    &self.environment,
                    Request::new(requester, protocol, client, stream, request, now.monotonic()),
                );
            }
            _ => send_response(&mut self.environment, requester, LeaderResponse::Declined(Decline::NotLeader)),
        }
    }

    /// Queues a client's request for the leader, or refuses it if this member's state is too old.
    fn post(&mut self, now: Now, tag: RequestTag, stream: StreamId, request: LeaderRequest) {
        let staleness = Staleness {
            is_far_behind: self.storage.catch_up.is_far_behind(&self.machine, self.leader.is_active()),
            is_lag_overdue: self.progress.is_lag_overdue(&self.environment, &self.consensus),
        };
        self.requests.post(&self.environment, now, tag, stream, request, staleness);
    }

    /// Handles lease keepalives of this member's clients that need no response.
    fn touched(&mut self, leases: Vec<LeaseId>) {
        if self.leader.is_active() {
            self.leader.touched_here(&self.environment, &self.lease_ages, &leases);
        } else {
            forward_touch(&mut self.environment, &self.consensus, &self.connections, leases);
        }
    }

    fn tick(&mut self, now: Now) {
        let late = now.monotonic().since(self.consensus.next_timer());
        if self.leader.is_active() && late > self.environment.options.timeouts().heartbeat {
            self.leader.note_late_heartbeat();
        }

        if self.consensus.next_timer() <= now.monotonic() {
            // An event of this turn may have reset the timers, such as a message from the leader or a granted vote.
            let effects = self.drain_raft(0);
            self.handle_raft_effects(now, effects);
        }

        while let Some(timer) = self.consensus.due_timer(now) {
            // A leader never skips its election timeout, which drives CheckQuorum and aborts a stalled transfer.
            let campaigns = timer == TimerEvent::ElectionTimeout && self.consensus.soft_state().role != Role::Leader;
            let waits = self.cluster.state.waits()
                || self.cluster.bootstrap.delays_bootstrap(
                    &self.environment,
                    &self.consensus,
                    &self.machine,
                    &self.cluster.state,
                )
                || self.progress.is_unfit_to_campaign(&self.environment);
            let waits = waits || self.consensus.conflict().is_some();
            let passes = campaigns
                && (waits
                    || self.repair.state.skips_campaign()
                    || self.storage.space.lets_others_campaign(&self.environment, &self.consensus, &self.connections));

            if !passes {
                if campaigns {
                    let Member { environment, consensus, machine, cluster, .. } = &*self;
                    cluster.bootstrap.assert_may_campaign(environment, consensus, machine, &cluster.state);
                }
                self.consensus.step(timer.into());
            }
        }

        if now.monotonic() >= self.upkeep_at {
            self.upkeep(now);
        }
    }

    /// The periodic checks, once in every heartbeat interval.
    fn upkeep(&mut self, now: Now) {
        self.upkeep_at = now.monotonic().saturating_add(self.environment.options.timeouts().heartbeat);
        self.requests.forwarder.expire(now.monotonic());

        self.repair.digests.send_digest(
            &mut self.environment,
            &self.connections,
            &self.machine,
            now,
            self.leader.is_active(),
        );
        let check = self.repair.digests.check_mismatch_timeout(&self.consensus, now);
        self.hash_checked(now, check);

        if let Some(request) = self.cluster.state.introduce_itself(&self.environment, &self.consensus, now) {
            self.requests.forwarder.post_without_reply(now.monotonic(), request);
        }

        self.repair.state.ask_for_state(&mut self.environment, &self.consensus, &self.connections, &self.machine, now);
        self.check_disk_space(now);
        self.cluster.bootstrap.check_bootstrap(
            &mut self.environment,
            &self.consensus,
            &self.machine,
            &self.cluster.state,
            now,
        );

        self.storage.check_catch_up(&mut self.environment, &mut self.consensus, &self.connections, now);
        self.progress.check_progress(&mut self.environment, &mut self.consensus, &self.connections, now);
        self.hearing.ping(&mut self.environment, &self.consensus, &self.connections, now);
    }

    fn written(&mut self, now: Now, ticket: raft::Ticket) {
        self.environment.diary.written(ticket);
        self.progress.note_written(&mut self.environment, &mut self.consensus, now, ticket);
        if let Some(leading) = self.leader.active_mut() {
            leading.times_mut().written(ticket, now.monotonic());
        }
        self.consensus.written(ticket);
    }

    fn connection_made(&mut self, peer: NodeId) {
        self.environment.status_due = true;
        self.connections.connect(peer);
        self.cluster.bootstrap.connected(peer);
        self.environment.diary.connected(peer);
        self.consensus.step(Input::Connected(peer));
        self.storage.space.send_disk_space(&mut self.environment, peer);
        self.storage.memory.report_to(&mut self.environment, &self.connections, peer);
        if let Some(leading) = self.leader.active_mut() {
            leading.refresh_checkpoints();
        }
    }

    fn connection_lost(&mut self, peer: NodeId) {
        self.environment.status_due = true;
        self.connections.lost(peer);
        if self.storage.forget_space_of(peer) {
            self.judge_peer(peer);
        }
        self.peer_unfit(peer, false);
        self.environment.diary.lost(peer);
        self.repair.log.connection_lost(peer);
        // Requests and responses in transit may be lost with the connection.
        self.requests.forwarder.peer_disconnected(peer);
        if let Some(leading) = self.leader.active_mut() {
            leading.branched(peer, None);
        }
        if self.consensus.soft_state().leader == Some(peer) {
            self.requests.forwarder.leader_lost();
        }
        self.consensus.connection_lost(peer);
    }

    fn peer_unfit(&mut self, peer: NodeId, is_unfit: bool) {
        if self.connections.peer_unfit(peer, is_unfit) {
            self.judge_peer(peer);
        }
    }

    /// Handles a peer's report that its disk is full. `None` means that the disk has space again.
    fn peer_short(&mut self, peer: NodeId, room: Option<DiskSpace>) {
        if !self.storage.space.peer_short(&mut self.environment, &self.connections, peer, room) {
            return;
        }
        self.judge_peer(peer);
        if room.is_some() && self.leader.is_active() {
            self.storage.disks.note_peer_full(
                &mut self.environment,
                &self.consensus,
                &self.connections,
                &self.storage.space,
                peer,
            );
        }
    }

    /// Reports to Raft whether a peer is unfit to lead.
    fn judge_peer(&mut self, peer: NodeId) {
        let Member { environment, consensus, connections, storage, .. } = self;
        judge_peer(environment, consensus, connections, &storage.space, &self.progress, peer);
    }

    fn next_join_request(&mut self, tag: RequestTag) {
        self.requests.forwarder.respond_locally(tag, Answer::JoinRequest(self.join_request().map(Box::new)));
    }

    /// Takes the next step for a member that asks to join, if this member leads.
    fn join(&mut self, now: Now, tag: RequestTag, request: &JoinRequest) {
        let Member { environment, consensus, cluster, .. } = self;
        let answer = cluster.handle_join(environment, consensus, now, request, self.leader.is_active());
        self.requests.forwarder.respond_locally(tag, Answer::Join(Box::new(answer)));
    }

    /// Records the progress of a snapshot transfer to or from a peer.
    fn transfer(&mut self, now: Now, peer: NodeId, sending: bool, step: SnapshotTransferStep) {
        if !sending {
            self.storage.catch_up.snapshot_arrives(&self.environment, &self.machine, now, &step);
            if matches!(step, SnapshotTransferStep::At(_) | SnapshotTransferStep::Done) {
                self.progress.note_receiving(&self.environment, &self.consensus, peer);
            }
        }
        self.storage.transfers.transfer(&mut self.environment, peer, sending, step);
    }

    /// A peer needs the state after entry `above` or a later one. Only a leader writes a snapshot for that.
    fn state_wanted(&mut self, peer: NodeId, above: Index) {
        let Member { environment, consensus, connections, storage, .. } = self;
        if self.leader.is_active() {
            storage.send_state(environment, consensus, connections, peer, above);
        } else {
            storage.send_for_repair(environment, consensus, connections, peer, above, self.repair.state.is_under_way());
        }
    }

    /// While the disk is full, tries to transfer the leadership, and to free space with a smaller snapshot.
    fn check_disk_space(&mut self, now: Now) {
        let Member { environment, consensus, connections, machine, storage, .. } = self;
        if !storage.space.is_short() {
            return;
        }
        if self.leader.is_active() {
            storage.space.transfer_leadership_if_short(environment, consensus, connections, now);
        }
        storage.snapshot_if_shrunk(consensus, machine, self.repair.state.is_under_way());
    }

    /// Handles a report of the continuous backup.
    fn archived(&mut self, now: Now, archived: Archived) {
        if let Some(check) = self.storage.backup.archived(&mut self.environment, now, archived) {
            self.backup_checked(check.obstacle);
        }
    }

    /// Passes on the search for an earlier ensemble's backup. An `obstacle` is a reason that forbids the bootstrap.
    pub(super) fn backup_checked(&mut self, obstacle: Option<String>) {
        let Member { environment, consensus, machine, cluster, .. } = self;
        cluster.bootstrap.backup_checked(environment, consensus, machine, &cluster.state, obstacle);
    }
}
