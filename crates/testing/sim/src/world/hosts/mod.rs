//! Machines, and the processes that run on them, die and are started again.

mod corruption;
mod damage;
mod fetches;

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use log::memory::MemoryFile;
use member::release::{FIRST_VERSION, NEWEST_VERSION, Release};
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
use super::waiter::{Order, Waiter};
use crate::clock::{MICROSECOND, MILLISECOND, SECOND, VirtualClock};
use crate::disk::{Disk, Written};
use crate::invariants::{Observer, Verdict};
use crate::plan::Plan;
use crate::rng::Rng;

/// How long a process that ended stays away, in nanoseconds: least and most.
pub(super) const DOWNTIME: (u64, u64) = (10 * MILLISECOND, 3 * SECOND);

/// After so long without a sign of life a peer gives a connection up, in nanoseconds: a machine that vanished closes
/// nothing.
pub(super) const SILENCE_MAX: u64 = 4 * SECOND;

/// How often a log whose disk was full looks for room, in nanoseconds.
const RETRY_FULL_DISK_EVERY: u64 = 250 * MILLISECOND;

/// How far a member's scrub is.
pub(super) enum Scrub {
    /// It rests.
    Resting,
    /// It reads.
    Reading(Box<ScrubRound<log::memory::MemoryStorage>>),
    /// It waits until what is damaged is gone.
    Waiting(DamagedSegments),
}

/// One machine.
pub(super) struct Host {
    pub(super) options: Options,
    pub(super) clock: VirtualClock,
    pub(super) disk: Disk,
    pub(super) chance: Rng,
    /// Counts its processes.
    pub(super) life: u64,
    pub(super) process: Option<Process>,
    /// Since when its process stands still.
    pub(super) paused: Option<u64>,
    /// How much later than usual its turns come at most, in nanoseconds.
    pub(super) sluggish: u64,
    /// How much longer than usual its syncs take at most, in nanoseconds.
    pub(super) slow_sync: u64,
    /// The next sync takes this much longer, in nanoseconds.
    pub(super) stuck_sync: u64,
    /// There is no room on the disk.
    pub(super) disk_full: bool,
    /// It is in use: a member, or about to be one, or not told yet that it is none any more.
    pub(super) present: bool,
    /// It was a member, and never will be again.
    pub(super) gone: bool,
    /// What it stored as a member is still there.
    pub(super) kept: bool,
    /// Since when a bit of its process's state is wrong.
    pub(super) damaged: Option<u64>,
    /// The snapshot that it writes began while a bit was wrong.
    pub(super) saves_damage: bool,
    /// Since when its disk is harmed, or its member without something that it lost.
    pub(super) harmed: Option<u64>,
    /// The next read of its disk is to fail.
    pub(super) read_fails: bool,
    /// A start on its harmed disk was interrupted.
    pub(super) unsettled: bool,
    /// A damaged snapshot was set aside, and none has taken its place.
    pub(super) unsaved: bool,
    /// The next process is killed while it starts.
    pub(super) killed_in_start: bool,
    /// The newest version of the peer protocol that its program speaks.
    pub(super) peer_version: u16,
}

/// One process.
pub(super) struct Process {
    pub(super) member: Member,
    pub(super) inbox: Vec<Event>,
    pub(super) touched: BTreeSet<LeaseId>,
    /// When its next turn is due, and the mark of that turn.
    pub(super) turn: Option<(u64, u64)>,
    pub(super) turns: u64,
    /// Until then it applies what it was given in its last turn.
    pub(super) busy_until: u64,
    pub(super) published: Published,
    pub(super) hub: Arc<Hub>,
    /// Its hub is about to hear of what was published.
    pub(super) dispatching: bool,
    /// With whom it is to be connected; as its options say before it said so.
    pub(super) peers: Option<Peers>,
    /// The connections that it knows of.
    pub(super) links: BTreeMap<NodeId, u64>,
    /// Messages that came on a connection that it does not know of yet, with the number of that connection.
    pub(super) early: Vec<(NodeId, u64, PeerMessage)>,
    pub(super) waiting: BTreeMap<RequestTag, Waiter>,
    pub(super) next_tag: u64,
    pub(super) log_failed: bool,
    /// A read of its harmed log has failed.
    pub(super) read_failed: bool,
    pub(super) scrub: Scrub,
    /// The beginning of a snapshot whose connection broke.
    pub(super) partial: Option<PartialSnapshot<IncomingSnapshot<MemoryFile>>>,
    /// What it was told of a full disk.
    pub(super) shortage: Option<DiskShortage>,
    /// It will be looked whether there is room.
    pub(super) looks_for_room: bool,
}

impl Host {
    pub(super) fn new(id: NodeId, plan: &Plan, chance: Rng) -> Host {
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
            chance,
            life: 0,
            process: None,
            paused: None,
            sluggish: 0,
            slow_sync: 0,
            stuck_sync: 0,
            disk_full: false,
            killed_in_start: false,
            peer_version: NEWEST_VERSION,
            present: founds,
            gone: false,
            kept: false,
            damaged: None,
            saves_damage: false,
            harmed: None,
            read_fails: false,
            unsettled: false,
            unsaved: false,
        }
    }

    /// What its program tells of itself.
    pub(super) fn release(&self, protocols: &[Arc<dyn Protocol>]) -> Release {
        if self.peer_version == FIRST_VERSION { Release::first() } else { Release::own(protocols, self.peer_version) }
    }

    /// Whether it waits to be a member.
    pub(super) fn is_spare(&self) -> bool {
        !self.present && !self.gone
    }

    /// Hands an event to the process, if there is one.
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

    /// A process stands still for so long.
    pub(super) fn pause(&mut self, id: NodeId, nanoseconds: u64, scheduler: &mut Scheduler, recorder: &mut Recorder) {
        let now = scheduler.now();
        let host = self.host(id);
        if host.process.is_none() || host.paused.is_some() {
            return;
        }
        host.paused = Some(now);
        recorder.note_of(id, || format!("stands still for {} ms", nanoseconds / MILLISECOND));
        scheduler.after(nanoseconds, Action::Resume { id, since: now });
        for peer in self.ids().into_iter().filter(|&peer| peer != id) {
            scheduler.after(SILENCE_MAX, Action::Silent { way: (id, peer), since: now });
        }
    }

    pub(super) fn resume(&mut self, id: NodeId, since: u64, scheduler: &mut Scheduler, recorder: &mut Recorder) {
        let host = self.host(id);
        if host.paused != Some(since) {
            return;
        }
        host.paused = None;
        recorder.note_of(id, || "goes on".into());
        self.wake(id, scheduler);
        self.begin_write(id, scheduler);
    }

    /// An orderly stop: hand over first, then answer everybody, then end.
    pub(super) fn stop(&mut self, id: NodeId, scheduler: &mut Scheduler) {
        let host = self.host(id);
        let life = host.life;
        host.post(Event::Resign);
        let grace = host.chance.between(10 * MILLISECOND, SECOND);
        self.wake(id, scheduler);
        scheduler.after(grace, Action::Stop { id, life });
    }

    pub(super) fn finish_stop(&mut self, id: NodeId, life: u64, scheduler: &mut Scheduler) {
        let host = self.host(id);
        if host.life == life && host.paused.is_none() && host.post(Event::Stop) {
            self.wake(id, scheduler);
        }
    }

    /// Lets the log writer begin with what waits.
    pub(super) fn begin_write(&mut self, id: NodeId, scheduler: &mut Scheduler) {
        let sync = self.sync_time;
        let host = self.host(id);
        if host.paused.is_some() {
            return;
        }
        let (began, lie) = host.disk.begin();
        if !began {
            return;
        }
        let slow = host.chance.below(host.slow_sync + 1) + std::mem::take(&mut host.stuck_sync);
        let takes = host.chance.between(sync.0, sync.1) + slow;
        let life = host.life;
        if let Some(ticket) = lie {
            host.post(Event::Written(ticket));
            self.wake(id, scheduler);
        }
        scheduler.after(takes, Action::Synced { id, life });
    }

    pub(super) fn synced(
        &mut self,
        id: NodeId,
        life: u64,
        scheduler: &mut Scheduler,
        observer: &mut Observer,
        recorder: &mut Recorder,
    ) -> Verdict {
        let host = self.host(id);
        let Some(process) = host.process.as_mut().filter(|_| host.life == life) else { return Ok(()) };
        match host.disk.finish() {
            Written::Durable(ticket, writes, purge_error) => {
                recorder.coverage().count("syncs");
                observer.durable(id, writes)?;
                process.inbox.push(Event::Written(ticket));
                if let Some(why) = purge_error {
                    process.log_failed = true;
                    process.inbox.push(Event::LogFailed { why });
                }
            }
            Written::Waits => {}
            Written::Failed(why) => {
                recorder.coverage().count("log failures");
                process.log_failed = true;
                process.inbox.push(Event::LogFailed { why });
            }
        }
        self.tell_of_room(id, scheduler, recorder);
        self.wake(id, scheduler);
        self.begin_write(id, scheduler);
        Ok(())
    }

    /// A log whose disk was full looks whether there is room by now, and goes on with what waits.
    pub(super) fn retry_full_disk(
        &mut self,
        id: NodeId,
        life: u64,
        scheduler: &mut Scheduler,
        observer: &mut Observer,
        recorder: &mut Recorder,
    ) -> Verdict {
        let host = self.host(id);
        let Some(process) = host.process.as_mut().filter(|_| host.life == life) else { return Ok(()) };
        process.looks_for_room = false;
        let waits = process.shortage.as_ref().is_some_and(|shortage| shortage.waits);
        if host.paused.is_none() && !process.log_failed {
            match host.disk.retry_full_disk() {
                Ok(()) if waits => self.synced(id, life, scheduler, observer, recorder)?,
                Ok(()) => {}
                Err(why) => {
                    process.log_failed = true;
                    process.inbox.push(Event::LogFailed { why });
                    self.wake(id, scheduler);
                }
            }
        }
        self.tell_of_room(id, scheduler, recorder);
        Ok(())
    }

    /// What the log knows of a full disk reaches the member, and as long as it is full it will look for room.
    pub(super) fn tell_of_room(&mut self, id: NodeId, scheduler: &mut Scheduler, recorder: &mut Recorder) {
        let host = self.host(id);
        let Some(process) = host.process.as_mut() else { return };
        let shortage = host.disk.shortage();
        let was_full = process.shortage.is_some();
        let is_full = shortage.is_some();
        if shortage != process.shortage {
            process.shortage.clone_from(&shortage);
            process.inbox.push(Event::DiskShort(shortage.clone()));
        }
        let looks = is_full && !std::mem::replace(&mut process.looks_for_room, is_full);
        let life = host.life;
        recorder.coverage().count_if(is_full && !was_full, "disks found full");
        recorder.coverage().count_if(was_full && !is_full, "disks with room again");
        recorder.coverage().count_if(shortage.is_some_and(|shortage| shortage.waits), "writes that waited for room");
        if looks {
            scheduler.after(RETRY_FULL_DISK_EVERY, Action::RetryFullDisk { id, life });
        }
    }

    /// Sees to it that a process has a turn soon.
    pub(super) fn wake(&mut self, id: NodeId, scheduler: &mut Scheduler) {
        let usual = self.turn_delay;
        let host = self.host(id);
        let wait = MICROSECOND + host.chance.below(usual + 1) + host.chance.below(host.sluggish + 1);
        self.turn_in(id, wait, scheduler);
    }

    /// Sees to it that a process has a turn in so many nanoseconds at the latest.
    fn turn_in(&mut self, id: NodeId, wait: u64, scheduler: &mut Scheduler) {
        let due = scheduler.now().saturating_add(wait);
        let host = self.host(id);
        let Some(process) = host.process.as_mut().filter(|_| host.paused.is_none()) else { return };
        let due = due.max(process.busy_until);
        if process.turn.is_some_and(|(at, _)| at <= due) {
            return;
        }
        process.turns += 1;
        // Marks of different lives differ, so that a turn of a dead process is nobody's.
        let token = host.life << 32 | process.turns;
        process.turn = Some((due, token));
        scheduler.at(due, Action::Turn { id, token });
    }

    pub(super) fn published_revision(&self, id: NodeId) -> u64 {
        self[&id].process.as_ref().map_or(0, |process| process.published.state.revision())
    }

    /// Who leads, if anybody does: the leader of the latest term.
    pub(super) fn leader(&self, observer: &Observer) -> Option<NodeId> {
        let led = |id: NodeId| observer.view(id).leads.map(|term| (term, id));
        self.ids().into_iter().filter_map(led).max().map(|(_, id)| id)
    }

    pub(super) fn anybody(&self, scheduler: &mut Scheduler) -> NodeId {
        let ids = self.ids();
        scheduler.rng().pick(&ids).expect("there are members")
    }

    /// The leader, or anybody if there is none.
    pub(super) fn leader_or_anybody(&self, scheduler: &mut Scheduler, observer: &Observer) -> NodeId {
        self.leader(observer).unwrap_or_else(|| self.anybody(scheduler))
    }

    /// Somebody who writes just now, or anybody.
    pub(super) fn writer_or_anybody(&self, scheduler: &mut Scheduler) -> NodeId {
        let writing: Vec<NodeId> = self.ids().into_iter().filter(|id| self[id].disk.is_busy()).collect();
        scheduler.rng().pick(&writing).unwrap_or_else(|| self.anybody(scheduler))
    }

    /// There is room on a disk again.
    pub(super) fn empty_disk(&mut self, id: NodeId) {
        let host = self.host(id);
        host.disk.set_room(None);
        host.disk_full = false;
    }

    pub(super) fn tell_of_connection(
        &self,
        id: NodeId,
        peer: NodeId,
        generation: u64,
        stands: bool,
        wait: u64,
        scheduler: &mut Scheduler,
    ) {
        let life = self[&id].life;
        scheduler.after(wait, Action::Learn { id, life, peer, generation, stands });
    }

    /// Whether an operator waits for a change, of which no log need tell yet.
    pub(super) fn is_order_under_way(&self) -> bool {
        let mut processes = self.values().filter_map(|host| host.process.as_ref());
        let change = |waiter: &Waiter| matches!(waiter, Waiter::Order(order) if *order != Order::Lead);
        processes.any(|process| process.waiting.values().any(change))
    }

    /// Whether a running process keeps a connection with a peer.
    pub(super) fn knows(&self, id: NodeId, peer: NodeId) -> bool {
        let host = &self[&id];
        let Some(process) = &host.process else { return false };
        let list = process.peers.as_ref().map_or(&host.options.members, |peers| &peers.list);
        list.iter().any(|member| member.id == peer)
    }

    /// What a peer is to a running process that it greets.
    pub(super) fn greeted(&self, id: NodeId, peer: NodeId) -> PeerKind {
        let peers = |id: NodeId| self[&id].process.as_ref().and_then(|process| process.peers.as_ref());
        let ensemble_id = peers(peer).map_or(0, |peers| peers.ensemble_id);
        match peers(id) {
            Some(peers) => peers.classify(peer, ensemble_id),
            None if self.knows(id, peer) => PeerKind::Known,
            None => PeerKind::Unknown,
        }
    }

    pub(super) fn save_snapshot(&mut self, id: NodeId, order: SnapshotRequest, scheduler: &mut Scheduler) {
        let takes = scheduler.rng().magnitude(MILLISECOND, 500 * MILLISECOND);
        let host = self.host(id);
        host.disk.begin_snapshot(order);
        host.saves_damage = host.damaged.is_some();
        let life = host.life;
        scheduler.after(takes, Action::Saved { id, life });
    }

    pub(super) fn snapshot_saved(
        &mut self,
        id: NodeId,
        life: u64,
        scheduler: &mut Scheduler,
        observer: &mut Observer,
        recorder: &mut Recorder,
    ) {
        let host = self.host(id);
        if host.life != life || host.process.is_none() {
            return;
        }
        // What is wrong in memory is not to become what is right on disk: the member is found out before that, or the row is
        // written over, but not in the snapshot.
        let saved = if host.saves_damage { host.disk.abandon_snapshot() } else { host.disk.finish_snapshot() };
        let event = match saved {
            Ok(meta) => {
                self.host(id).unsaved = false;
                self.look_whether_whole(id, scheduler, observer, recorder);
                recorder.coverage().count("snapshots written");
                observer.kept(id, meta.last);
                Event::SnapshotWritten { meta }
            }
            Err(why) => {
                recorder.coverage().count("snapshots not written");
                Event::SnapshotFailed { why }
            }
        };
        self.host(id).post(event);
        self.wake(id, scheduler);
    }

    pub(super) fn tell_of_transfer(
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

    /// The sender learns what became of a snapshot.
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

    /// The turn that comes if nothing happens before.
    pub(super) fn next_turn(&mut self, id: NodeId, scheduler: &mut Scheduler) {
        let now = scheduler.now();
        let host = self.host(id);
        let Some(process) = &host.process else { return };
        let max_wait = u64::try_from(host.options.timing.heartbeat.as_nanos()).unwrap_or(u64::MAX);
        let due = host.clock.when(process.member.deadline(), now).map_or(max_wait, |due| due - now);
        self.turn_in(id, due.clamp(1000, max_wait), scheduler);
    }

    pub(super) fn job_done(&mut self, id: NodeId, life: u64, event: Event, scheduler: &mut Scheduler) {
        let host = self.host(id);
        if host.life == life && host.post(event) {
            self.turn_in(id, 0, scheduler);
        }
    }

    /// A member published: its hub hears of it in a moment, and takes the newest state then.
    pub(super) fn dispatch_soon(&mut self, id: NodeId, slow: bool, scheduler: &mut Scheduler) {
        let host = self.host(id);
        let Some(process) = host.process.as_mut().filter(|process| !process.dispatching) else { return };
        process.dispatching = true;
        let life = host.life;
        let wait = if slow { host.chance.below(SECOND) } else { host.chance.below(MILLISECOND) };
        scheduler.after(wait, Action::Dispatch { id, life });
    }

    pub(super) fn dispatch(&mut self, id: NodeId, life: u64) {
        let host = self.host(id);
        let Some(process) = host.process.as_mut().filter(|_| host.life == life) else { return };
        process.dispatching = false;
        process.hub.dispatch(&process.published.state);
    }
}

/// Where a member is found.
pub(super) fn address(id: NodeId) -> MemberAddress {
    MemberAddress {
        id,
        name: format!("m{}", id.0),
        peer: format!("m{}:2380", id.0),
        client: std::collections::BTreeMap::new(),
        priority: 0,
    }
}
