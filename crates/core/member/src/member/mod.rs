//! The member as a plain value: events and the present time in, effects out.
//!
//! Its parts: [`forwarding`] (the requests of its own clients), [`leading`] (deciding, only while it leads),
//! [`leases`] (when they run out), [`diary_writer`] (the diary: what happened and why), and here the loop that ties them to
//! the consensus core. No thread, socket, file or clock is known here, so that the simulator runs the same code.

mod announced;
mod apply_ahead;
mod archiving;
mod backlog;
mod bootstrap;
mod catch_up;
mod checkpoints;
mod confirmation;
mod conflict;
mod consensus;
#[cfg(debug_assertions)]
mod damage;
mod deciding;
mod diary_sampling;
mod diary_text;
mod diary_writer;
mod digests;
mod disk_budget;
mod disk_space;
mod durability_gate;
mod event;
mod fair_queue;
mod fitness;
mod forwarding;
mod gauges;
mod joining;
mod leading;
mod lease_ages;
mod leases;
mod log_memory;
mod log_repair;
mod membership;
mod parts;
mod progress;
mod publication;
mod quota;
mod random;
mod routing;
mod scrub;
mod snapshot_transfer;
mod snapshots;
mod stalls;
mod state_repair;
mod status;
#[cfg(test)]
mod tests;
mod upgrade;
mod warm_up;

use std::collections::BTreeSet;
use std::sync::Arc;

use raft::{Index, Input, NodeId, Raft, Recovered, Role, SoftState, Tag, TimerEvent, Timers};
use state::State;

pub use self::archiving::Archived;
use self::bootstrap::Bootstrap;
use self::confirmation::Confirmation;
use self::conflict::CommitGuard;
pub use self::consensus::apply_batch;
use self::diary_writer::DiaryWriter;
pub use self::disk_space::DiskShortage;
use self::durability_gate::DurabilityGate;
pub use self::event::{Answer, Event, MemberEffects, PeerKind, Peers, Published, RequestTag, SnapshotRequest};
use self::forwarding::Forwarder;
use self::joining::Joining;
use self::leading::LeaderState;
pub use self::leading::{Job, JobResult};
use self::lease_ages::LeaseAges;
use self::log_repair::LogRepair;
use self::membership::MembershipState;
use self::parts::{Integrity, PeerState, PendingApply, Reports, Schedule, Storage};
use self::progress::Progress;
use self::publication::Publication;
pub use self::random::Random;
pub use self::scrub::Corruption;
pub use self::snapshot_transfer::SnapshotTransferStep;
use self::snapshots::SnapshotPlan;
use self::stalls::Stalls;
use self::upgrade::Releases;
use self::warm_up::WarmUp;
use crate::clock::{AwakeClock, Now};
use crate::message::LeaderRequest;
use crate::release::Release;
use crate::{BackupStatus, Batch, DiaryKind, MemberOptions, Protocol, Protocols, Reason, StreamId};

/// One member of an ensemble.
///
/// Invariants:
/// - `committed` is the state after entry `applied`, and both move together;
/// - `leading` exists only while `soft_state`, as last drained, is leader of `leading.term`, and then always but while
///   its state is too far behind (`warm_up`) or being replaced (`integrity.repair`);
/// - a message that promises durability leaves only when the write it waits for is durable (`gate`).
pub struct Member {
    // Configuration, time and randomness.
    options: MemberOptions,
    protocols: Protocols,
    clock: AwakeClock,
    random: Random,
    schedule: Schedule,

    // Consensus.
    raft: Raft<Batch>,
    timers: Timers,
    soft_state: SoftState,
    gate: DurabilityGate,
    next_tag: u64,
    membership: MembershipState,
    ensemble: PeerState,
    progress: Progress,

    // The replicated state.
    committed: State,
    applied: Index,
    lease_ages: LeaseAges,
    preparation: PendingApply,
    publication: Publication,
    integrity: Integrity,
    storage: Storage,

    // Requests.
    forwarder: Forwarder,
    warm_up: WarmUp,
    leading: Option<LeaderState>,
    confirmation: Confirmation,

    // Output.
    diary: DiaryWriter,
    reports: Reports,
    effects: MemberEffects,
}

/// How much of the log a turn applies at most, in bytes, so that a member whose state is far behind hears the others and is
/// heard all the while. Less where entries are to be smaller; one entry is applied however long it is.
const APPLIED_PER_TURN: usize = 1024 * 1024;
/// How often the figures in the status are renewed while nothing else changes, in nanoseconds.
const STATUS_EVERY: u64 = 100 * crate::clock::MILLISECOND;

impl Member {
    /// Starts a member from what its disk held: the recovered log, and the state of the snapshot
    /// that `recovered.loaded` names (or an empty one).
    ///
    /// `seed` feeds every random choice; in production it is fresh on every start.
    #[must_use]
    pub fn restore(
        options: MemberOptions,
        protocols: Vec<Arc<dyn Protocol>>,
        recovered: Recovered<Batch>,
        state: State,
        now: Now,
        seed: u64,
    ) -> Member {
        let mut random = Random(seed);
        let config = raft::Config {
            max_uncommitted_weight: options.limits.uncommitted_bytes.saturating_mul(2),
            window_weight: log_memory::window_bytes(&options.limits),
            ..raft::Config::new(options.id, options.initial_membership())
        };
        let timers = Timers::new(options.pacing(), random.next(), now.nanoseconds);
        let snapshots = SnapshotPlan::restore(&recovered, &state, &options.limits);
        let storage = Storage::new(snapshots, LogRepair::new(&recovered));
        let integrity = Integrity { guard: CommitGuard::new(&recovered), ..Integrity::default() };
        let raft = Raft::restore(config, recovered);
        let applied = raft.applied();
        let log_end = raft.last();
        let core = raft.status();
        let soft_state = SoftState { role: core.role, term: core.ballot.term, leader: core.leader, cause: core.cause };
        // Numbers of an earlier life of this member must not come again: an answer to them may still arrive.
        let first_number = random.next() >> 1;
        let timeout = u64::try_from(options.limits.request_timeout.as_nanos()).unwrap_or(u64::MAX);
        let names = options.members.iter().map(|member| (member.id, member.name.clone())).collect();
        let membership = MembershipState::restore(&raft, Joining::new(now, &options.limits));
        let releases = Releases::new(Release::own(&protocols, options.peer_version));
        let mut clock = AwakeClock::default();
        clock.advance(now);
        let bootstrap = Bootstrap::new(now, &options.limits);
        let mut forwarder = Forwarder::new(first_number, timeout, options.limits.protocol_window_bytes());
        forwarder.tracer.threshold = crate::trace::threshold(&options.limits);
        let protocols = Protocols::new(protocols);
        Member {
            lease_ages: LeaseAges::new(&protocols),
            protocols,
            clock,
            random,
            schedule: Schedule { upkeep_at: now.nanoseconds, status_due: true, ..Schedule::default() },
            raft,
            timers,
            soft_state,
            gate: DurabilityGate::default(),
            next_tag: 1,
            membership,
            ensemble: PeerState {
                connected: BTreeSet::new(),
                unfit: BTreeSet::new(),
                releases,
                bootstrap,
                stalls: Stalls::default(),
            },
            progress: Progress::default(),
            publication: Publication::new(applied, &state),
            committed: state,
            applied,
            preparation: PendingApply::default(),
            integrity,
            storage,
            forwarder,
            warm_up: WarmUp::default(),
            leading: None,
            confirmation: Confirmation::default(),
            diary: DiaryWriter::new(options.id, names, log_end, now),
            reports: Reports { backup: options.archives.then(BackupStatus::default), ..Reports::default() },
            effects: MemberEffects::default(),
            options,
        }
    }

    /// When the next [`Event::Tick`] is due at the latest, in nanoseconds.
    #[must_use]
    pub fn deadline(&self) -> u64 {
        if self.schedule.hurried {
            return 0;
        }
        let keeps_leases = self.leading.as_ref().map_or(self.committed.lease_count() > 0, LeaderState::keeps_leases);
        let look = if keeps_leases { self.clock.look_again_at() } else { u64::MAX };
        let entry = self.schedule.gathers_until.unwrap_or(u64::MAX);
        self.timers.next().min(self.schedule.upkeep_at).min(look).min(entry).min(self.membership.retires_at())
    }

    /// The protocols that it decides for.
    #[must_use]
    pub fn protocols(&self) -> &Protocols {
        &self.protocols
    }

    /// The consensus core, to look at.
    #[must_use]
    pub fn raft(&self) -> &Raft<Batch> {
        &self.raft
    }

    /// Requests that the quota or full disks stood against, refused here as leader since the start.
    #[must_use]
    pub fn refused_for_space(&self) -> u64 {
        self.reports.counters.over_quota + self.reports.counters.no_space
    }

    /// Bytes of the log that this member has put into a state since it started, other than what it decided itself: that is
    /// most of what takes it long.
    #[must_use]
    pub fn replayed(&self) -> u64 {
        self.reports.replayed
    }

    /// Takes in one event.
    pub fn step(&mut self, now: Now, event: Event) {
        self.clock.advance(now);
        self.forwarder.tracer.now = now.nanoseconds;
        self.diary.turn(now, self.timers.next());
        self.check_own_stall(now);
        match event {
            Event::Tick => self.tick(now),
            Event::Peer { from, message } => self.received(now, from, message),
            Event::PeerRelease { peer, release } => self.ensemble.releases.met(peer, release),
            Event::PeerHasData { peer, has_data } => self.peer_has_data(peer, has_data),
            Event::DialFailed { peer, refusal } => self.dial_failed(peer, refusal),
            Event::Connected(peer) => self.connection_made(peer),
            Event::ConnectionLost(peer) => self.connection_lost(peer),
            Event::Receiving(peer) => self.note_receiving(peer),
            Event::Written(ticket) => self.written(now, ticket),
            Event::Fetched { fetch, entries } => self.fetched(now, fetch, entries),
            Event::Synced { newest, worst } => self.diary.synced(newest, worst),
            Event::Submit { tag, protocol, client, stream, request } => {
                self.post(now, tag, stream, LeaderRequest::Decide { protocol, client, stream, request });
            }
            Event::JobDone(result) => self.job_done(result),
            Event::Barrier { tag } => {
                self.reports.counters.barriers += 1;
                self.post(now, tag, StreamId::NONE, LeaderRequest::Barrier);
            }
            Event::Renew { tag, lease } => {
                self.post(now, tag, StreamId::NONE, LeaderRequest::Lease { lease, renew: true });
            }
            Event::Remaining { tag, lease } => {
                self.post(now, tag, StreamId::NONE, LeaderRequest::Lease { lease, renew: false });
            }
            Event::Touched { leases } => self.touched(leases),
            Event::Break { stream } => self.forwarder.break_off(stream),
            Event::Forget { stream } => self.forwarder.forget(stream),
            Event::SnapshotWritten { meta } => self.snapshot_written(meta),
            Event::SnapshotFailed { why } => self.snapshot_failed(now, &why),
            Event::Decayed => self.decayed(now),
            Event::SnapshotReceived { meta, state } => self.snapshot_received(now, meta, *state),
            Event::SnapshotSent { to, at, delivered } => self.snapshot_sent(to, at, delivered),
            Event::Change { tag, change } => self.post(now, tag, StreamId::NONE, LeaderRequest::Change(change)),
            Event::FinishUpgrade { tag } => self.post(now, tag, StreamId::NONE, LeaderRequest::FinishUpgrade),
            Event::Lead { tag, to } => self.post(now, tag, StreamId::NONE, LeaderRequest::Lead { to }),
            Event::Unfit(is_unfit) => self.announce_fitness(is_unfit),
            Event::GiveWay { to, why } => self.give_way(to, why),
            Event::Removed { by } => self.expelled(now, by),
            Event::Numbered { number } => self.numbered(number),
            Event::FolderRefused { by } => self.folder_refused(by),
            Event::Join { tag, request } => self.join(now, tag, &request),
            Event::NextJoinRequest { tag } => self.next_join_request(tag),
            Event::JoinAnswered { reason } => self.join_answered(&reason),
            Event::Resign => {
                let tag = self.new_tag();
                self.raft.step(Input::TransferLeader(tag, None));
            }
            #[cfg(debug_assertions)]
            Event::Damage(how) => self.damage_some_row(how),
            Event::DamageFound { what } => self.diary.note(DiaryKind::Damage, what),
            Event::SnapshotTransfer { peer, sending, step } => self.transfer(now, peer, sending, step),
            Event::CorruptionFound(corruption) => self.corruption_found(corruption),
            Event::Archived(archived) => self.archived(now, archived),
            Event::CorruptionGone { file } => self.corruption_gone(&file),
            Event::Scrubbed { files, bytes } => self.scrubbed(now, files, bytes),
            Event::DiskMeasured(usage) => self.disk_measured(usage),
            Event::MemoryShort => self.memory_short(now),
            Event::DiskShort(shortage) => self.disk_short(now, shortage),
            Event::LogFailed { why } => self.fail(DiaryKind::Fatal, format!("the log failed: {why}")),
            Event::Stop => {
                self.diary.note(DiaryKind::Stopped, "shuts down on request".into());
                self.forwarder.stop(&Reason::Stopping);
            }
        }
    }

    /// Hands out everything that is owed since the last drain.
    pub fn drain(&mut self, now: Now) -> MemberEffects {
        // Whatever one part does may give another something to do: an election lets questions go, a question
        // becomes an entry, an entry of a lone member is committed at once. Each round makes progress or is last.
        self.schedule.hurried = false;
        self.schedule.gathers_until = None;
        self.forwarder.tracer.now = now.nanoseconds;
        // Signs of life that came in this turn count before any lease is found to have run out.
        if std::mem::take(&mut self.schedule.has_sign_of_life) {
            self.forward_to_leader(now);
        }
        self.expire_leases(now);
        let mut room = self.applied_per_turn();
        loop {
            self.forward_to_leader(now);
            self.lead(now);
            let effects = self.drain_core(room);
            if effects.is_empty() {
                break;
            }
            if !effects.apply.is_empty() || self.is_preparing() {
                room = 0;
            }
            self.absorb(now, effects);
        }
        let marks = self.raft.positions();
        self.schedule.hurried |= marks.applied < marks.commit && self.raft.unapplied().next().is_some();
        self.apply_announced(now);
        self.continue_repair(now);
        self.continue_log_repair(now);
        self.trim_log_memory();
        self.gate.open(&mut self.effects.send);
        self.follow_membership();
        self.plan_snapshot(now);
        self.effects.send.extend(self.diary.pings());
        self.publish();
        self.reclaim();
        self.defragment();
        self.retire(now);
        self.effects.answers = self.forwarder.take_answers();
        self.effects.request_traces = std::mem::take(&mut self.forwarder.tracer.traces);
        self.explain_quota_refusals(now);
        self.name_unknown_protocols();
        if self.schedule.status_due || now.nanoseconds >= self.schedule.status_shown_at + STATUS_EVERY {
            self.schedule.status_due = false;
            self.schedule.status_shown_at = now.nanoseconds;
            self.effects.status = Some(self.status());
        }
        self.effects.diary = self.diary.take();
        std::mem::take(&mut self.effects)
    }

    /// What the core owes, with up to `room` bytes of the log to apply. Whoever leads has prepared the state after each entry
    /// and only takes it over, so it gets all: a leader that has to go learns what it has decided before it learns that.
    fn drain_core(&mut self, room: usize) -> raft::Effects<Batch> {
        let room = self.applicable(if self.leading.is_some() { usize::MAX } else { room });
        self.raft.drain_applying(room)
    }

    /// How much of the log a turn may apply, in bytes.
    fn applied_per_turn(&self) -> usize {
        self.options.limits.entry_bytes.min(APPLIED_PER_TURN)
    }

    /// The member must stop.
    pub(super) fn fail(&mut self, kind: DiaryKind, why: String) {
        self.diary.note(kind, format!("stops by itself: {why}"));
        self.effects.fatal = Some(why);
    }

    fn post(&mut self, now: Now, tag: RequestTag, stream: StreamId, question: LeaderRequest) {
        // The leader alone answers for leases, so this member's state does not matter to them.
        if self.is_far_behind() && !matches!(question, LeaderRequest::Lease { .. }) {
            return self.forwarder.refuse(tag, stream, Reason::Behind);
        }
        let is_urgent = self.is_urgent(&question);
        let needs_state = matches!(question, LeaderRequest::Decide { .. } | LeaderRequest::Barrier);
        if needs_state && !is_urgent && self.is_lag_overdue() {
            return self.forwarder.refuse(tag, stream, Reason::NoLeader);
        }
        self.schedule.has_sign_of_life |= is_urgent || matches!(question, LeaderRequest::Lease { renew: true, .. });
        self.forwarder.post(now.nanoseconds, tag, stream, question, is_urgent);
    }

    fn tick(&mut self, now: Now) {
        let late = now.nanoseconds.saturating_sub(self.timers.next());
        if self.leading.is_some() && late > self.options.pacing().heartbeat {
            self.reports.counters.late_heartbeats += 1;
        }
        if self.timers.next() <= now.nanoseconds {
            // What was heard in this very turn may have restarted the timers: a leader's word, a vote that was given.
            let effects = self.drain_core(0);
            self.absorb(now, effects);
        }
        while let Some(edge) = self.timers.due(now.nanoseconds) {
            // A leader asks itself for a majority at that time, and gives up a successor that does not take over.
            let campaigns = edge == TimerEvent::ElectionTimeout && self.soft_state.role != Role::Leader;
            let waits = self.membership.waits() || self.delays_bootstrap() || self.is_unfit_to_campaign();
            let waits = waits || self.integrity.guard.conflict().is_some();
            let passes = campaigns && (waits || self.integrity.repair.lets_pass() || self.lets_others_campaign());
            if !passes {
                self.raft.step(edge.into());
            }
        }
        if now.nanoseconds >= self.schedule.upkeep_at {
            self.schedule.upkeep_at = now.nanoseconds.saturating_add(self.options.pacing().heartbeat);
            self.forwarder.expire(now.nanoseconds);
            self.send_digest(now);
            self.check_mismatch_timeout(now);
            self.introduce_itself(now);
            self.ask_for_state(now);
            self.check_disk_space(now);
            self.announce_held();
            self.check_bootstrap(now);
            self.check_catch_up(now);
            self.check_progress(now);
        }
    }

    fn written(&mut self, now: Now, ticket: raft::Ticket) {
        self.gate.written(ticket);
        self.diary.written(ticket);
        self.note_written(now, ticket);
        self.leading.iter_mut().for_each(|leading| leading.times.written(ticket, now.nanoseconds));
        self.raft.step(Input::Written(ticket));
    }

    fn connection_made(&mut self, peer: NodeId) {
        self.schedule.status_due = true;
        self.ensemble.connected.insert(peer);
        self.ensemble.bootstrap.connected(peer);
        self.diary.connected(peer);
        self.raft.step(Input::Connected(peer));
        self.send_disk_space(peer);
        self.leading.iter_mut().for_each(LeaderState::refresh_checkpoints);
    }

    fn connection_lost(&mut self, peer: NodeId) {
        self.schedule.status_due = true;
        self.ensemble.releases.lost(peer);
        self.ensemble.connected.remove(&peer);
        self.forget_space_of(peer);
        self.peer_unfit(peer, false);
        self.diary.lost(peer);
        self.ensemble.stalls.lost(peer);
        self.storage.log_repair.connection_lost(peer);
        // Questions and answers under way may be gone with the connection.
        self.forwarder.parted(peer);
        self.leading.iter_mut().for_each(|leading| leading.branched(peer, None));
        if self.soft_state.leader == Some(peer) {
            self.forwarder.leader_lost();
        }
        self.raft.step(Input::ConnectionLost(peer));
    }

    pub(super) fn new_tag(&mut self) -> Tag {
        self.next_tag += 1;
        Tag(self.next_tag - 1)
    }
}
