//! Hosts: the simulated machines, each with a clock, a disk and at most one member process.
//!
//! A *turn* is one iteration of a member's event loop. An *incarnation* is the number of a process on its host.

mod contact;
mod corruption;
mod damage;
mod fetches;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use log::memory::MemoryFile;
use member::release::{NEWEST_VERSION, Release};
use node::{
    DamagedSegments, DiskShortage, Event, Hub, IncomingSnapshot, Member, MemberAddress, NodeId, Options,
    PartialSnapshot, PeerKind, PeerMessage, Peers, Protocol, Published, RequestTag, ScrubRound, SnapshotRequest,
    SnapshotTransferStep,
};
use raft::LogId;
use state::LeaseId;

use super::action::Action;
use super::recorder::Recorder;
use super::scheduler::Scheduler;
use super::waiter::{Command, Waiter};
use crate::clock::{MICROSECOND, MILLISECOND, SECOND, VirtualClock};
use crate::disk::{Disk, Written};
use crate::invariants::{Observer, Verdict};
use crate::plan::Plan;
use crate::rng::Rng;

/// The peer protocol of an imagined next release. Hosts upgrade to it from today's.
pub(super) const NEXT_VERSION: u16 = NEWEST_VERSION + 1;

/// The shortest and the longest time until a process restarts, in nanoseconds.
pub(super) const DOWNTIME: (u64, u64) = (10 * MILLISECOND, 3 * SECOND);

/// A peer closes a connection after this time without a keepalive, in nanoseconds. A machine that loses power closes
/// nothing itself.
pub(super) const SILENCE_MAX: u64 = 4 * SECOND;

/// The interval at which a log retries a full disk, in nanoseconds.
const RETRY_FULL_DISK_EVERY: u64 = 250 * MILLISECOND;

/// The state of a member's scrub, the periodic check of its files.
enum Scrub {
    /// Waits for the next round.
    Resting,
    /// Reads the files.
    Reading(Box<ScrubRound<log::memory::MemoryStorage>>),
    /// Waits until the damaged segments are purged.
    Waiting(DamagedSegments),
}

/// One machine.
pub(super) struct Host {
    pub(super) options: Options,
    pub(super) clock: VirtualClock,
    pub(super) disk: Disk,
    pub(super) rng: Rng,
    /// Rises whenever a process ends. Actions for an earlier incarnation are ignored.
    pub(super) incarnation: u64,
    pub(super) process: Option<Process>,
    /// The time at which the process was paused.
    pub(super) paused: Option<u64>,
    /// The longest extra delay of a turn, in nanoseconds.
    pub(super) sluggish: u64,
    /// The longest extra delay of a sync, in nanoseconds.
    pub(super) slow_sync: u64,
    /// An extra delay of the next sync only, in nanoseconds.
    pub(super) stuck_sync: u64,
    pub(super) disk_full: bool,
    /// The host is in use: it is a member, is being added, or has not learned of its removal yet.
    pub(super) present: bool,
    /// The member was removed or lost for good.
    pub(super) gone: bool,
    /// The removed member's disk still exists.
    pub(super) kept: bool,
    /// The time at which a bit of the in-memory state was flipped.
    pub(super) damaged: Option<u64>,
    /// The snapshot in progress began while a bit was flipped.
    saves_damage: bool,
    /// The time at which the disk was corrupted. Cleared once the disk and the lost data are repaired.
    pub(super) corrupted: Option<u64>,
    /// The next read of the disk fails.
    pub(super) read_fails: bool,
    /// A start on the corrupted disk was interrupted.
    pub(super) start_interrupted: bool,
    /// A damaged snapshot was set aside, and no new snapshot has replaced it yet.
    pub(super) lacks_snapshot: bool,
    /// The next process is killed while it starts.
    pub(super) killed_in_start: bool,
    /// The newest version of the peer protocol that the installed program supports.
    pub(super) peer_version: u16,
}

/// A running member, with the state that the real `node` crate keeps around it.
pub(super) struct Process {
    pub(super) member: Member,
    pub(super) inbox: Vec<Event>,
    pub(super) contact: contact::Contact,
    /// The leases with a keepalive since the last turn.
    pub(super) touched: BTreeSet<LeaseId>,
    /// The due time and the token of the next turn.
    pub(super) turn: Option<(u64, u64)>,
    pub(super) turns: u64,
    /// No turn begins before this time, because the member still applies the entries of its last turn.
    pub(super) busy_until: u64,
    pub(super) published: Published,
    pub(super) hub: Arc<Hub>,
    /// A dispatch of the published state to the watch hub is scheduled.
    dispatching: bool,
    /// The peers that the member last reported. While this is `None`, the list in the options applies.
    pub(super) peers: Option<Peers>,
    /// The generation of each connection that the process knows of.
    pub(super) links: BTreeMap<NodeId, u64>,
    /// Messages on connections that the process does not know of yet, each with its sender and generation.
    pub(super) early: Vec<(NodeId, u64, PeerMessage)>,
    pub(super) waiting: BTreeMap<RequestTag, Waiter>,
    pub(super) next_tag: u64,
    pub(super) log_failed: bool,
    /// A read of the corrupted log has failed.
    pub(super) read_failed: bool,
    scrub: Scrub,
    /// The received part of an incoming snapshot. It survives a broken connection.
    pub(super) partial: Option<PartialSnapshot<IncomingSnapshot<MemoryFile>>>,
    /// The lack of disk space that was last reported to the member.
    shortage: Option<DiskShortage>,
    /// A retry of the full disk is scheduled.
    retry_scheduled: bool,
}

impl Process {
    pub(super) fn new(member: Member, published: Published, mailbox_changes: usize, now: u64) -> Process {
        Process {
            member,
            inbox: Vec::new(),
            contact: contact::Contact::default(),
            touched: BTreeSet::new(),
            turn: None,
            turns: 0,
            busy_until: now,
            hub: Arc::new(Hub::new(published.state.revision(), mailbox_changes, mailbox_changes.saturating_mul(256))),
            dispatching: false,
            published,
            peers: None,
            links: BTreeMap::new(),
            early: Vec::new(),
            waiting: BTreeMap::new(),
            next_tag: 1,
            log_failed: false,
            read_failed: false,
            scrub: Scrub::Resting,
            partial: None,
            shortage: None,
            retry_scheduled: false,
        }
    }
}

impl Host {
    pub(super) fn new(id: NodeId, plan: &Plan, rng: Rng) -> Host {
        let founds = id.0 <= plan.members;
        let options = Options {
            ensemble: "simulated".into(),
            id,
            members: (1..=plan.members).map(|id| address(NodeId(id))).collect(),
            join: !founds,
            listen_peer: None,
            encryption: None,
            data: PathBuf::new(),
            timing: plan.timing,
            limits: plan.limits,
        };
        Host {
            options,
            clock: VirtualClock::new(),
            disk: Disk::new(plan.limits.segment_bytes, plan.sabotage),
            rng,
            incarnation: 0,
            process: None,
            paused: None,
            sluggish: 0,
            slow_sync: 0,
            stuck_sync: 0,
            disk_full: false,
            killed_in_start: false,
            peer_version: NEXT_VERSION,
            present: founds,
            gone: false,
            kept: false,
            damaged: None,
            saves_damage: false,
            corrupted: None,
            read_fails: false,
            start_interrupted: false,
            lacks_snapshot: false,
        }
    }

    /// The release that the program reports in the handshake.
    pub(super) fn release(&self, protocols: &[Arc<dyn Protocol>]) -> Release {
        Release::own(protocols, self.peer_version)
    }

    /// Whether the host is available for a new member.
    pub(super) fn is_spare(&self) -> bool {
        !self.present && !self.gone
    }

    /// Queues an event for the process. Returns false if no process runs.
    pub(super) fn post(&mut self, event: Event) -> bool {
        let Some(process) = &mut self.process else { return false };
        process.inbox.push(event);
        true
    }
}

/// All machines, including spare and removed ones. A host never leaves this set.
pub(super) struct Hosts {
    all: BTreeMap<NodeId, Host>,
    /// The longest normal delay between an event and its turn, in nanoseconds.
    turn_delay: u64,
    /// The shortest and the longest normal duration of a sync, in nanoseconds.
    sync_time: (u64, u64),
    /// Members hold few entries in memory, purge often, and some of their reads of the log hang.
    hanging_reads: bool,
}

impl std::ops::Index<&NodeId> for Hosts {
    type Output = Host;

    fn index(&self, id: &NodeId) -> &Host {
        &self.all[id]
    }
}

impl Hosts {
    pub(super) fn new(ids: &[NodeId], plan: &Plan, hanging_reads: bool, rng: &mut Rng) -> Hosts {
        let all = ids.iter().map(|&id| (id, Host::new(id, plan, rng.branch()))).collect();
        Hosts { all, turn_delay: plan.turn, sync_time: plan.sync, hanging_reads }
    }

    pub(super) fn add(&mut self, host: Host) {
        self.all.insert(host.options.id, host);
    }

    pub(super) fn contains(&self, id: NodeId) -> bool {
        self.all.contains_key(&id)
    }

    pub(super) fn host(&mut self, id: NodeId) -> &mut Host {
        self.all.get_mut(&id).expect("every member has a host")
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&NodeId, &Host)> {
        self.all.iter()
    }

    pub(super) fn values(&self) -> impl Iterator<Item = &Host> {
        self.all.values()
    }

    /// The IDs of the hosts that are in use.
    pub(super) fn ids(&self) -> Vec<NodeId> {
        self.iter().filter(|(_, host)| host.present).map(|(&id, _)| id).collect()
    }

    /// Suspends a process, as `SIGSTOP` does.
    pub(super) fn pause(&mut self, id: NodeId, nanoseconds: u64, scheduler: &mut Scheduler, recorder: &mut Recorder) {
        let now = scheduler.now();
        let host = self.host(id);
        if host.process.is_none() || host.paused.is_some() {
            return;
        }
        host.paused = Some(now);
        recorder.trace_member(id, || format!("is paused for {} ms", nanoseconds / MILLISECOND));
        scheduler.after(nanoseconds, Action::Resume { id, since: now });
        for peer in self.ids().into_iter().filter(|&peer| peer != id) {
            scheduler.after(SILENCE_MAX, Action::Silent { direction: (id, peer), since: now });
        }
    }

    pub(super) fn resume(&mut self, id: NodeId, since: u64, scheduler: &mut Scheduler, recorder: &mut Recorder) {
        let host = self.host(id);
        if host.paused != Some(since) {
            return;
        }
        host.paused = None;
        recorder.trace_member(id, || "resumes".into());
        self.wake(id, scheduler);
        self.begin_write(id, scheduler);
    }

    /// Begins a graceful stop: the member hands over its leadership, then replies to all clients, and then exits.
    pub(super) fn stop(&mut self, id: NodeId, scheduler: &mut Scheduler) {
        let host = self.host(id);
        let incarnation = host.incarnation;
        host.post(Event::Resign);
        let grace = host.rng.between(10 * MILLISECOND, SECOND);
        self.wake(id, scheduler);
        scheduler.after(grace, Action::Stop { id, incarnation });
    }

    pub(super) fn finish_stop(&mut self, id: NodeId, incarnation: u64, scheduler: &mut Scheduler) {
        let host = self.host(id);
        if host.incarnation == incarnation && host.paused.is_none() && host.post(Event::Stop) {
            self.wake(id, scheduler);
        }
    }

    /// Starts the queued log writes if the log writer is idle, and schedules their completion.
    pub(super) fn begin_write(&mut self, id: NodeId, scheduler: &mut Scheduler) {
        let sync = self.sync_time;
        let host = self.host(id);
        if host.paused.is_some() {
            return;
        }
        let (began, early_ticket) = host.disk.begin();
        if !began {
            return;
        }
        let slow = host.rng.below(host.slow_sync + 1) + std::mem::take(&mut host.stuck_sync);
        let takes = host.rng.between(sync.0, sync.1) + slow;
        let incarnation = host.incarnation;
        if let Some(ticket) = early_ticket {
            host.post(Event::Written(ticket));
            self.wake(id, scheduler);
        }
        scheduler.after(takes, Action::Synced { id, incarnation });
    }

    pub(super) fn synced(
        &mut self,
        id: NodeId,
        incarnation: u64,
        scheduler: &mut Scheduler,
        observer: &mut Observer,
        recorder: &mut Recorder,
    ) -> Verdict {
        let host = self.host(id);
        let Some(process) = host.process.as_mut().filter(|_| host.incarnation == incarnation) else { return Ok(()) };
        match host.disk.finish() {
            Written::Durable(ticket, writes, purge_error) => {
                recorder.coverage().count("syncs");
                observer.durable(id, writes)?;
                process.inbox.push(Event::Written(ticket));
                if let Some(error) = purge_error {
                    process.log_failed = true;
                    process.inbox.push(Event::LogFailed { why: error });
                }
            }
            Written::Waits => {}
            Written::Failed(error) => {
                recorder.coverage().count("log failures");
                process.log_failed = true;
                process.inbox.push(Event::LogFailed { why: error });
            }
        }
        self.report_disk_space(id, scheduler, recorder);
        self.wake(id, scheduler);
        self.begin_write(id, scheduler);
        Ok(())
    }

    /// Checks whether a full disk has space again, and resumes the blocked writes.
    pub(super) fn retry_full_disk(
        &mut self,
        id: NodeId,
        incarnation: u64,
        scheduler: &mut Scheduler,
        observer: &mut Observer,
        recorder: &mut Recorder,
    ) -> Verdict {
        let host = self.host(id);
        let Some(process) = host.process.as_mut().filter(|_| host.incarnation == incarnation) else { return Ok(()) };
        process.retry_scheduled = false;
        let waits = process.shortage.as_ref().is_some_and(|shortage| shortage.waits);
        if host.paused.is_none() && !process.log_failed {
            match host.disk.retry_full_disk() {
                Ok(()) if waits => self.synced(id, incarnation, scheduler, observer, recorder)?,
                Ok(()) => {}
                Err(error) => {
                    process.log_failed = true;
                    process.inbox.push(Event::LogFailed { why: error });
                    self.wake(id, scheduler);
                }
            }
        }
        self.report_disk_space(id, scheduler, recorder);
        Ok(())
    }

    /// Reports a change in the lack of disk space to the member. Schedules a retry while the disk is full.
    pub(super) fn report_disk_space(&mut self, id: NodeId, scheduler: &mut Scheduler, recorder: &mut Recorder) {
        let host = self.host(id);
        let Some(process) = host.process.as_mut() else { return };
        let shortage = host.disk.shortage();
        let was_full = process.shortage.is_some();
        let is_full = shortage.is_some();
        if shortage != process.shortage {
            process.shortage.clone_from(&shortage);
            process.inbox.push(Event::DiskShort(shortage.clone()));
        }
        let schedules_retry = is_full && !std::mem::replace(&mut process.retry_scheduled, is_full);
        let incarnation = host.incarnation;
        recorder.coverage().count_if(is_full && !was_full, "disks found full");
        recorder.coverage().count_if(was_full && !is_full, "disks with free space again");
        recorder.coverage().count_if(shortage.is_some_and(|shortage| shortage.waits), "writes that waited for space");
        if schedules_retry {
            scheduler.after(RETRY_FULL_DISK_EVERY, Action::RetryFullDisk { id, incarnation });
        }
    }

    /// Ensures that the process has a turn soon.
    pub(super) fn wake(&mut self, id: NodeId, scheduler: &mut Scheduler) {
        let usual = self.turn_delay;
        let host = self.host(id);
        let wait = MICROSECOND + host.rng.below(usual + 1) + host.rng.below(host.sluggish + 1);
        self.turn_in(id, wait, scheduler);
    }

    /// Ensures that the process has a turn within `wait` nanoseconds, or as soon as it is no longer busy.
    fn turn_in(&mut self, id: NodeId, wait: u64, scheduler: &mut Scheduler) {
        let due = scheduler.now().saturating_add(wait);
        let host = self.host(id);
        let Some(process) = host.process.as_mut().filter(|_| host.paused.is_none()) else { return };
        let due = due.max(process.busy_until);
        if process.turn.is_some_and(|(at, _)| at <= due) {
            return;
        }
        process.turns += 1;
        // The token includes the incarnation, so that a new process ignores the turns of its predecessor.
        let token = host.incarnation << 32 | process.turns;
        process.turn = Some((due, token));
        scheduler.at(due, Action::Turn { id, token });
    }

    pub(super) fn published_revision(&self, id: NodeId) -> u64 {
        self[&id].process.as_ref().map_or(0, |process| process.published.state.revision())
    }

    /// The leader with the highest term, if any member leads.
    pub(super) fn leader(&self, observer: &Observer) -> Option<NodeId> {
        let led = |id: NodeId| observer.view(id).leads.map(|term| (term, id));
        self.ids().into_iter().filter_map(led).max().map(|(_, id)| id)
    }

    pub(super) fn random_host(&self, scheduler: &mut Scheduler) -> NodeId {
        let ids = self.ids();
        scheduler.rng().pick(&ids).expect("there are members")
    }

    /// The leader, or a random host if there is no leader.
    pub(super) fn leader_or_random_host(&self, scheduler: &mut Scheduler, observer: &Observer) -> NodeId {
        self.leader(observer).unwrap_or_else(|| self.random_host(scheduler))
    }

    /// A random host with a write in progress, or else any host.
    pub(super) fn writer_or_random_host(&self, scheduler: &mut Scheduler) -> NodeId {
        let writing: Vec<NodeId> = self.ids().into_iter().filter(|id| self[id].disk.is_busy()).collect();
        scheduler.rng().pick(&writing).unwrap_or_else(|| self.random_host(scheduler))
    }

    /// Lifts the capacity limit of a disk.
    pub(super) fn free_disk_space(&mut self, id: NodeId) {
        let host = self.host(id);
        host.disk.set_room(None);
        host.disk_full = false;
    }

    /// Lets the process of `id` learn after `wait` nanoseconds that a connection has opened or closed.
    pub(super) fn report_connection(
        &self,
        id: NodeId,
        peer: NodeId,
        generation: u64,
        is_open: bool,
        wait: u64,
        scheduler: &mut Scheduler,
    ) {
        let incarnation = self[&id].incarnation;
        scheduler.after(wait, Action::Learn { id, incarnation, peer, generation, is_open });
    }

    /// Whether an operator waits for a membership change. The change may not be in any log yet.
    pub(super) fn is_membership_command_pending(&self) -> bool {
        let mut processes = self.values().filter_map(|host| host.process.as_ref());
        let change = |waiter: &Waiter| matches!(waiter, Waiter::Command(command) if *command != Command::Lead);
        processes.any(|process| process.waiting.values().any(change))
    }

    /// Whether the process of `id` runs and lists `peer` as a peer.
    pub(super) fn knows(&self, id: NodeId, peer: NodeId) -> bool {
        let host = &self[&id];
        let Some(process) = &host.process else { return false };
        let list = process.peers.as_ref().map_or(&host.options.members, |peers| &peers.list);
        list.iter().any(|member| member.id == peer)
    }

    /// How the process of `id` classifies `peer` in a handshake.
    pub(super) fn classify_peer(&self, id: NodeId, peer: NodeId) -> PeerKind {
        let peers = |id: NodeId| self[&id].process.as_ref().and_then(|process| process.peers.as_ref());
        let ensemble_id = peers(peer).map_or(0, |peers| peers.ensemble_id);
        match peers(id) {
            Some(peers) => peers.classify(peer, ensemble_id),
            None if self.knows(id, peer) => PeerKind::Known,
            None => PeerKind::Unknown,
        }
    }

    pub(super) fn save_snapshot(&mut self, id: NodeId, request: SnapshotRequest, scheduler: &mut Scheduler) {
        let takes = scheduler.rng().magnitude(MILLISECOND, 500 * MILLISECOND);
        let host = self.host(id);
        host.disk.begin_snapshot(request);
        host.saves_damage = host.damaged.is_some();
        let incarnation = host.incarnation;
        scheduler.after(takes, Action::Saved { id, incarnation });
    }

    pub(super) fn snapshot_saved(
        &mut self,
        id: NodeId,
        incarnation: u64,
        scheduler: &mut Scheduler,
        observer: &mut Observer,
        recorder: &mut Recorder,
    ) {
        let host = self.host(id);
        if host.incarnation != incarnation || host.process.is_none() {
            return;
        }
        // A flipped bit must not reach the disk under a valid checksum. Later writes may repair the state in memory,
        // but would not repair the snapshot.
        let saved = if host.saves_damage { host.disk.abandon_snapshot() } else { host.disk.finish_snapshot() };
        let event = match saved {
            Ok(meta) => {
                self.host(id).lacks_snapshot = false;
                self.update_repair_state(id, scheduler, observer, recorder);
                recorder.coverage().count("snapshots written");
                observer.snapshot_saved(id, meta.last);
                Event::SnapshotWritten { meta }
            }
            Err(error) => {
                recorder.coverage().count("snapshots not written");
                Event::SnapshotFailed { why: error }
            }
        };
        self.host(id).post(event);
        self.wake(id, scheduler);
    }

    pub(super) fn report_transfer(
        &mut self,
        id: NodeId,
        peer: NodeId,
        sending: bool,
        step: SnapshotTransferStep,
        scheduler: &mut Scheduler,
    ) {
        if self.host(id).post(Event::SnapshotTransfer { peer, sending, step }) {
            self.wake(id, scheduler);
        }
    }

    /// Reports the result of a snapshot transfer to its sender.
    pub(super) fn snapshot_sent(
        &mut self,
        from: NodeId,
        to: NodeId,
        at: LogId,
        delivered: bool,
        scheduler: &mut Scheduler,
        recorder: &mut Recorder,
    ) {
        recorder.coverage().count_if(!delivered, "snapshots not received");
        self.host(from).post(Event::SnapshotSent { to, at, delivered });
        self.wake(from, scheduler);
    }

    /// Schedules a turn for the member's next deadline, at most one heartbeat from now.
    pub(super) fn next_turn(&mut self, id: NodeId, scheduler: &mut Scheduler) {
        let now = scheduler.now();
        let host = self.host(id);
        let Some(process) = &host.process else { return };
        let max_wait = u64::try_from(host.options.timing.heartbeat.as_nanos()).unwrap_or(u64::MAX);
        let due = host.clock.when(process.member.deadline(), now).map_or(max_wait, |due| due - now);
        self.turn_in(id, due.clamp(1000, max_wait), scheduler);
    }

    pub(super) fn job_done(&mut self, id: NodeId, incarnation: u64, event: Event, scheduler: &mut Scheduler) {
        let host = self.host(id);
        if host.incarnation == incarnation && host.post(event) {
            self.turn_in(id, 0, scheduler);
        }
    }

    /// Schedules a dispatch to the watch hub, which then takes the newest published state.
    pub(super) fn dispatch_soon(&mut self, id: NodeId, slow: bool, scheduler: &mut Scheduler) {
        let host = self.host(id);
        let Some(process) = host.process.as_mut().filter(|process| !process.dispatching) else { return };
        process.dispatching = true;
        let incarnation = host.incarnation;
        let wait = if slow { host.rng.below(SECOND) } else { host.rng.below(MILLISECOND) };
        scheduler.after(wait, Action::Dispatch { id, incarnation });
    }

    pub(super) fn dispatch(&mut self, id: NodeId, incarnation: u64) {
        let host = self.host(id);
        let Some(process) = host.process.as_mut().filter(|_| host.incarnation == incarnation) else { return };
        process.dispatching = false;
        process.hub.dispatch(&process.published.state);
    }
}

/// The name and the peer address of a member.
pub(super) fn address(id: NodeId) -> MemberAddress {
    MemberAddress {
        id,
        name: format!("m{}", id.0),
        peer: format!("m{}:2380", id.0),
        client: std::collections::BTreeMap::new(),
        priority: 0,
    }
}
