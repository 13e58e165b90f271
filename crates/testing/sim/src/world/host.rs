//! Machines, and the processes that run on them, die and are started again.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

use log::memory::MemoryFile;
use member::release::{FIRST_VERSION, NEWEST_VERSION, Release};
use member::roster::Roster;
use node::{DiskShortage, Event, Member, PeerMessage, Peers, Published, RequestTag};
use node::{Hub, IncomingSnapshot, MemberOptions, NodeId, Options, PartialSnapshot, Protocol};
use state::LeaseId;

use super::clients::Waiter;
use super::corruption::Scrub;
use super::operators::address;
use super::{Action, World, watchers};
use crate::clock::{MICROSECOND, MILLISECOND, SECOND, VirtualClock};
use crate::disk::{Death, Disk, Found, Written};
use crate::invariants::{Invariant, Verdict, must};
use crate::network::pair;
use crate::plan::Plan;
use crate::rng::Rng;

/// After so long without a sign of life a peer gives a connection up, in nanoseconds: a machine that vanished closes
/// nothing.
pub(super) const SILENCE_MAX: u64 = 4 * SECOND;

/// How often a log whose disk was full looks for room, in nanoseconds.
const RETRY_FULL_DISK_EVERY: u64 = 250 * MILLISECOND;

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

impl World {
    /// A process is started on what its machine's disk holds.
    pub(super) fn start(&mut self, id: NodeId, life: u64) -> Verdict {
        let now = self.now;
        let host = self.hosts.get_mut(&id).expect("every member has a host");
        if host.life != life || host.process.is_some() || !host.present {
            return Ok(());
        }
        host.clock.restart(now);
        let killed = std::mem::take(&mut host.killed_in_start);
        if killed {
            host.disk.interrupt_start_after(host.chance.below(12));
        }
        let salt = u32::try_from(host.chance.below(1 << 32)).expect("below 2^32");
        let recovered = host.disk.recover(&host.options, &self.protocols, salt);
        let harmed = host.harmed.is_some();
        if killed {
            host.unsettled |= harmed;
            let death = if host.chance.percent(50) { Death::Killed } else { Death::PowerLost };
            host.disk.die(death, &mut host.chance);
            host.life += 1;
            let life = host.life;
            let wait = host.chance.below(SECOND);
            self.coverage.count("starts killed");
            self.note_of(id, || format!("killed while starting ({death:?})"));
            self.after(wait, Action::Start { id, life });
            return Ok(());
        }
        if recovered.is_err() && host.disk_full {
            self.coverage.count("starts on a full disk");
            self.after(SECOND, Action::Start { id, life });
            return Ok(());
        }
        if let Err(why) = &recovered
            && harmed
        {
            self.after(SECOND, Action::Start { id, life });
            return self.start_refused(id, why);
        }
        let recovered = must(recovered, Invariant::MembersStartAgain, || id.to_string())?;
        host.unsettled = false;
        host.unsaved = false;
        let doubtful = host.disk.take_unacknowledged();
        let Found { restored, consensus: found, state, findings } = recovered;
        let seed = host.chance.next();
        // While the ensemble is of the first level, its members run programs of any version.
        let is_first = Roster::of(self.observer.ledger().membership()).level.version == FIRST_VERSION;
        host.peer_version = if is_first && host.chance.percent(30) { FIRST_VERSION } else { NEWEST_VERSION };
        let mut options = MemberOptions { peer_version: host.peer_version, ..host.options.of_member(false) };
        let restore = |options: &MemberOptions| {
            let protocols = self.protocols.clone();
            let now = host.clock.now(now);
            Member::restore(options.clone(), protocols, restored.clone(), state.clone(), now, seed)
        };
        let mut member = restore(&options);
        if member.check_release().is_err() {
            // The level rose while it was down: its log tells, and an older program refuses to start.
            self.coverage.count("older versions refused at their start");
            host.peer_version = NEWEST_VERSION;
            options.peer_version = NEWEST_VERSION;
            member = restore(&options);
        }
        self.coverage.count_if(host.peer_version == FIRST_VERSION, "starts of the first version");
        let published = member.published();
        let told = format!("starts: {}, log {} to {}", found.ballot, found.base.last, found.last());
        self.coverage.count_if(found.loaded.is_some(), "starts from a snapshot");
        let missing = found.missing;
        self.observer.started(id, found, &doubtful, &published, harmed)?;
        host.process = Some(Process {
            member,
            inbox: Vec::new(),
            touched: BTreeSet::new(),
            turn: None,
            turns: 0,
            busy_until: now,
            hub: watchers::hub(published.state.revision(), host.options.limits.mailbox_changes),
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
            looks_for_room: false,
        });
        self.coverage.count("starts");
        self.note_of(id, || told);
        self.start_told(id, missing, findings, harmed)?;
        self.look_whether_whole(id);
        self.scrub_in_time(id);
        self.tell_of_room(id);
        self.wake(id);
        for peer in self.ids().into_iter().filter(|&peer| peer != id) {
            self.expect_attempt(pair(id, peer));
        }
        Ok(())
    }

    /// A process ends, and is started again after `away` nanoseconds.
    pub(super) fn die(&mut self, id: NodeId, death: Death, away: u64) {
        let host = self.hosts.get_mut(&id).expect("every member has a host");
        let Some(process) = host.process.take() else { return };
        let busy = host.disk.is_busy();
        host.disk.die(death, &mut host.chance);
        host.life += 1;
        host.paused = None;
        host.damaged = None;
        let life = host.life;
        self.observer.ended(id);
        self.coverage.count(match death {
            Death::Stopped => "orderly stops",
            Death::Killed => "kills",
            Death::PowerLost => "power losses",
        });
        self.coverage.count_if(busy && death != Death::Stopped, "deaths during a write");
        self.note_of(id, || {
            format!("ends ({death:?}{}), back in {} ms", if busy { ", while writing" } else { "" }, away / MILLISECOND)
        });
        for (_, waiter) in process.waiting {
            self.abandoned(&waiter);
        }
        self.part_from_all(id, death);
        self.after(away, Action::Start { id, life });
    }

    /// A process stands still for so long.
    pub(super) fn pause(&mut self, id: NodeId, nanoseconds: u64) {
        let now = self.now;
        let host = self.host(id);
        if host.process.is_none() || host.paused.is_some() {
            return;
        }
        host.paused = Some(now);
        self.note_of(id, || format!("stands still for {} ms", nanoseconds / MILLISECOND));
        self.after(nanoseconds, Action::Resume { id, since: now });
        for peer in self.ids().into_iter().filter(|&peer| peer != id) {
            self.after(SILENCE_MAX, Action::Silent { way: (id, peer), since: now });
        }
    }

    pub(super) fn resume(&mut self, id: NodeId, since: u64) {
        let host = self.host(id);
        if host.paused != Some(since) {
            return;
        }
        host.paused = None;
        self.note_of(id, || "goes on".into());
        self.wake(id);
        self.begin_write(id);
    }

    /// An orderly stop: hand over first, then answer everybody, then end.
    pub(super) fn stop(&mut self, id: NodeId) {
        let host = self.host(id);
        let life = host.life;
        host.post(Event::Resign);
        let grace = host.chance.between(10 * MILLISECOND, SECOND);
        self.wake(id);
        self.after(grace, Action::Stop { id, life });
    }

    pub(super) fn finish_stop(&mut self, id: NodeId, life: u64) {
        let host = self.host(id);
        if host.life == life && host.paused.is_none() && host.post(Event::Stop) {
            self.wake(id);
        }
    }

    /// Lets the log writer begin with what waits.
    pub(super) fn begin_write(&mut self, id: NodeId) {
        let sync = self.plan.sync;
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
            self.wake(id);
        }
        self.after(takes, Action::Synced { id, life });
    }

    pub(super) fn synced(&mut self, id: NodeId, life: u64) -> Verdict {
        let host = self.hosts.get_mut(&id).expect("every member has a host");
        let Some(process) = host.process.as_mut().filter(|_| host.life == life) else { return Ok(()) };
        match host.disk.finish() {
            Written::Durable(ticket, writes, purge_error) => {
                self.coverage.count("syncs");
                self.observer.durable(id, writes)?;
                process.inbox.push(Event::Written(ticket));
                if let Some(why) = purge_error {
                    process.log_failed = true;
                    process.inbox.push(Event::LogFailed { why });
                }
            }
            Written::Waits => {}
            Written::Failed(why) => {
                self.coverage.count("log failures");
                process.log_failed = true;
                process.inbox.push(Event::LogFailed { why });
            }
        }
        self.tell_of_room(id);
        self.wake(id);
        self.begin_write(id);
        Ok(())
    }

    /// A log whose disk was full looks whether there is room by now, and goes on with what waits.
    pub(super) fn retry_full_disk(&mut self, id: NodeId, life: u64) -> Verdict {
        let host = self.hosts.get_mut(&id).expect("every member has a host");
        let Some(process) = host.process.as_mut().filter(|_| host.life == life) else { return Ok(()) };
        process.looks_for_room = false;
        let waits = process.shortage.as_ref().is_some_and(|shortage| shortage.waits);
        if host.paused.is_none() && !process.log_failed {
            match host.disk.retry_full_disk() {
                Ok(()) if waits => self.synced(id, life)?,
                Ok(()) => {}
                Err(why) => {
                    process.log_failed = true;
                    process.inbox.push(Event::LogFailed { why });
                    self.wake(id);
                }
            }
        }
        self.tell_of_room(id);
        Ok(())
    }

    /// What the log knows of a full disk reaches the member, and as long as it is full it will look for room.
    fn tell_of_room(&mut self, id: NodeId) {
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
        self.coverage.count_if(is_full && !was_full, "disks found full");
        self.coverage.count_if(was_full && !is_full, "disks with room again");
        self.coverage.count_if(shortage.is_some_and(|shortage| shortage.waits), "writes that waited for room");
        if looks {
            self.after(RETRY_FULL_DISK_EVERY, Action::RetryFullDisk { id, life });
        }
    }

    /// Sees to it that a process has a turn soon.
    pub(super) fn wake(&mut self, id: NodeId) {
        let usual = self.plan.turn;
        let host = self.host(id);
        let wait = MICROSECOND + host.chance.below(usual + 1) + host.chance.below(host.sluggish + 1);
        self.turn_in(id, wait);
    }

    /// Sees to it that a process has a turn in so many nanoseconds at the latest.
    pub(super) fn turn_in(&mut self, id: NodeId, wait: u64) {
        let due = self.now.saturating_add(wait);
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
        self.at(due, Action::Turn { id, token });
    }
}
