//! One side of a trial: model servers under one coordinator, and the effects of events on them. Judges nothing.

use std::collections::{BTreeSet, VecDeque};
use std::time::Duration;

use super::super::server::{Access, DELETION, Model, Snapshot, address};
use super::super::world::World;
use super::super::{milliseconds, seconds};
use super::story::{Disk, Event, Habit, Persistence, Story};
use crate::controller::Mode;

/// The keys that an older disk has.
const OLD_KEYS: [u64; 3] = [1, 2, 3];
/// All servers have this key too. It is the one that can expire.
const LAST_KEY: u64 = 4;
/// The key of a story's write is this number plus the position of the event.
const NEW_KEYS: u64 = 100;
/// The same for the keys of [`Habit::ExpiringKeys`].
const EXPIRING_KEYS: u64 = 1000;
const FIRST_HISTORY: &str = "first history";

/// The times of a story.
#[derive(Clone, Copy, Debug)]
pub(super) struct Pace {
    pub(super) down_after: Duration,
    pub(super) failover_timeout: Duration,
    pub(super) fast_failover: bool,
    /// The time after a write, an expiry or a cut.
    pub(super) after_change: Duration,
    /// The time after the end of a process.
    pub(super) after_stop: Duration,
    /// The time after the end of a fault.
    pub(super) after_start: Duration,
    pub(super) short_wait: Duration,
    pub(super) long_wait: Duration,
    /// The time from a replica's request to the transfer of a full copy.
    pub(super) sync_delay: Duration,
    /// The time of a start with [`Habit::SlowLoads`].
    pub(super) slow_load: Duration,
    /// The value of [`Habit::LoadTimeout`].
    pub(super) load_timeout: Option<Duration>,
    /// The time that Sentinels take beyond their timeouts, for their next `INFO` or their election.
    pub(super) sentinel_delay: Duration,
    /// The time to the next attempt of Sentinels that have found no replica.
    pub(super) sentinel_retry: Duration,
    /// The order of the run IDs, which decides between equal replicas.
    pub(super) prefers_last_server: bool,
    /// The outside replica connects before the coordinator's first poll of a restarted server. A real one takes up to a second.
    pub(super) is_outside_replica_quick: bool,
}

impl Pace {
    /// The times of a set with these habits.
    pub(super) fn with(mut self, habits: &[Habit]) -> Pace {
        if habits.contains(&Habit::DiskCopies) {
            self.sync_delay = Duration::ZERO;
        }
        if habits.contains(&Habit::LoadTimeout) {
            self.load_timeout = Some(self.down_after);
        }
        self
    }

    pub(super) fn after(&self, event: Event) -> Duration {
        match event {
            Event::Write | Event::Delete | Event::Expire | Event::Cut(_) => self.after_change,
            Event::Kill(_) | Event::Stop(_) | Event::LoseQuorum => self.after_stop,
            Event::Start(..) | Event::Heal | Event::OutsideReplica | Event::NewLeader | Event::RegainQuorum => {
                self.after_start
            }
            Event::EndOfLoad => self.after_start,
            Event::ShortWait => self.short_wait,
            Event::LongWait => self.long_wait,
        }
    }

    fn process(&self, index: usize, position: usize, upstream: Option<usize>) -> Model {
        let rank = if self.prefers_last_server { 9 - index } else { index };
        Model { sync_delay: self.sync_delay, ..Model::new(&format!("{rank}/{position}"), upstream.map(address)) }
    }

    /// The servers before a story. The last one is the outside replica, which does not run yet.
    pub(super) fn servers(&self, persistence: &[Persistence]) -> Vec<Model> {
        let server = |(index, persistence): (usize, &Persistence)| {
            let mut server = self.process(index, 0, (index > 0).then_some(0));
            FIRST_HISTORY.clone_into(&mut server.history);
            server.has_append_only_file = *persistence == Persistence::AppendOnly;
            server.is_linked = index > 0;
            OLD_KEYS.into_iter().for_each(|key| server.write(key));
            if index > 0 || *persistence != Persistence::None {
                server.save();
            }
            server.write(LAST_KEY);
            server
        };
        let outside = self.process(persistence.len(), 0, Some(0));
        let outside =
            Model { is_dead: true, access: Access::Cut, cannot_link: !self.is_outside_replica_quick, ..outside };
        persistence.iter().enumerate().map(server).chain([outside]).collect()
    }
}

/// Conclave, or the model of Sentinel.
pub(super) trait Coordinator: Clone {
    fn servers(&self) -> &[Model];
    fn servers_mut(&mut self) -> &mut [Model];
    fn now(&self) -> Duration;
    /// The server that it names to clients.
    fn named_master(&self) -> usize;
    fn pass(&mut self, time: Duration);
    fn change_leader(&mut self);
    fn set_quorum(&mut self, has_quorum: bool);
}

/// The shipped controller, once it is in charge of these servers.
pub(super) fn conclave(servers: Vec<Model>, pace: &Pace) -> World {
    let replicas = servers.len() - 2;
    let mut world = World::of(servers);
    world.is_writing = false;
    world.options.fast_failover = pace.fast_failover;
    world.options.down_after = pace.down_after;
    world.options.failover_timeout = pace.failover_timeout;
    world.options.load_timeout = pace.load_timeout;
    world.options.forget_after = seconds(3600);
    world.elect();
    world.until(seconds(4), |world| world.row.mode() == Mode::Active && world.row.replicas.len() == replicas);
    world.run_quickly(milliseconds(500));
    world
}

impl Coordinator for World {
    fn servers(&self) -> &[Model] {
        &self.servers
    }

    fn servers_mut(&mut self) -> &mut [Model] {
        &mut self.servers
    }

    fn now(&self) -> Duration {
        self.now
    }

    fn named_master(&self) -> usize {
        self.master()
    }

    fn pass(&mut self, time: Duration) {
        self.run_quickly(time);
    }

    fn change_leader(&mut self) {
        self.set_quorum(true);
    }

    fn set_quorum(&mut self, has_quorum: bool) {
        self.leaders.clear();
        if has_quorum {
            self.elect();
        }
    }
}

#[derive(Clone)]
pub(super) struct Side<C> {
    pub(super) coordinator: C,
    pub(super) acknowledged: BTreeSet<u64>,
    /// The number of servers, without the outside replica.
    size: usize,
    habits: Vec<Habit>,
    pace: Pace,
    /// The number of events so far.
    position: usize,
    deletions: u64,
    has_expired: bool,
    /// The servers with a slow load, and its end. A server without data is in the list too, so that both sides wait equally long.
    loads: VecDeque<(usize, Duration)>,
}

impl<C: Coordinator> Side<C> {
    pub(super) fn new(coordinator: C, story: &Story, pace: Pace) -> Side<C> {
        Side {
            coordinator,
            acknowledged: OLD_KEYS.into_iter().chain([LAST_KEY]).collect(),
            size: story.servers.len(),
            habits: story.habits.clone(),
            pace,
            position: 0,
            deletions: 0,
            has_expired: false,
            loads: VecDeque::new(),
        }
    }

    /// The servers of the set, without the outside replica.
    pub(super) fn servers(&self) -> &[Model] {
        &self.coordinator.servers()[..self.size]
    }

    /// The named master, if it has that role and has loaded its data.
    pub(super) fn master(&self) -> Option<&Model> {
        Some(&self.servers()[self.coordinator.named_master()]).filter(|server| is_writable(server))
    }

    /// The number of the set's servers that are linked to the named master.
    pub(super) fn linked(&self) -> usize {
        let master = Some(address(self.coordinator.named_master()));
        self.servers().iter().filter(|server| !server.is_dead && server.is_linked && server.upstream == master).count()
    }

    pub(super) fn takes_writes(&self) -> bool {
        self.master().is_some() && (self.linked() > 0 || !self.habits.contains(&Habit::MinReplicas))
    }

    /// Whether all other servers are linked to the master.
    pub(super) fn is_whole(&self) -> bool {
        self.master().is_some() && self.linked() + 1 == self.size
    }

    /// The acknowledged writes that the named master lacks.
    pub(super) fn lost(&self) -> Vec<u64> {
        let kept = &self.servers()[self.coordinator.named_master()].data;
        self.acknowledged.iter().copied().filter(|write| !kept.contains(write)).collect()
    }

    /// The acknowledged writes that no running server has.
    pub(super) fn out_of_reach(&self) -> Vec<u64> {
        let is_in_reach =
            |write: &u64| self.servers().iter().any(|server| !server.is_dead && server.data.contains(write));
        self.acknowledged.iter().copied().filter(|write| !is_in_reach(write)).collect()
    }

    pub(super) fn take(&mut self, event: Event) {
        self.position += 1;
        if self.habits.contains(&Habit::ExpiringKeys) && self.takes_writes() {
            let master = self.coordinator.named_master();
            self.coordinator.servers_mut()[master].write(EXPIRING_KEYS + self.position as u64);
            self.coordinator.pass(self.pace.after_change);
        }

        match event {
            Event::Write => self.write(NEW_KEYS + self.position as u64),
            Event::Delete => {
                self.deletions += 1;
                if self.master().is_some_and(|master| master.data.contains(&self.deletions)) {
                    self.write(DELETION | self.deletions);
                }
            }
            Event::Expire => self.has_expired = true,
            Event::Kill(index) => self.end_process(index),
            Event::Stop(index) => {
                // A server that still loads leaves its file as it is.
                if !self.servers()[index].is_loading {
                    self.coordinator.servers_mut()[index].save();
                }
                self.end_process(index);
            }
            Event::Start(index, disk) => self.start(index, disk),
            Event::Cut(index) => self.coordinator.servers_mut()[index].is_isolated = true,
            Event::Heal => self.coordinator.servers_mut().iter_mut().for_each(|server| server.is_isolated = false),
            Event::OutsideReplica => self.coordinator.servers_mut()[self.size].is_dead = false,
            Event::NewLeader => self.coordinator.change_leader(),
            Event::LoseQuorum => self.coordinator.set_quorum(false),
            Event::RegainQuorum => self.coordinator.set_quorum(true),
            Event::ShortWait | Event::LongWait => {}
            Event::EndOfLoad => {
                let (_, end) = self.loads.pop_front().expect("the story allows the event");
                self.coordinator.pass(end.saturating_sub(self.coordinator.now()));
            }
        }
        self.expire();
        self.coordinator.pass(self.pace.after(event));
        self.expire();
    }

    fn write(&mut self, write: u64) {
        if self.takes_writes() {
            let master = self.coordinator.named_master();
            self.coordinator.servers_mut()[master].write(write);
            self.acknowledged.insert(write);
        }
    }

    /// Each master deletes the expired keys.
    fn expire(&mut self) {
        let short_lived = EXPIRING_KEYS..EXPIRING_KEYS + self.position as u64;
        let is_expired = |key: &u64| short_lived.contains(key) || (*key == LAST_KEY && self.has_expired);
        for server in self.coordinator.servers_mut().iter_mut().filter(|server| is_writable(server)) {
            for key in keys(server).into_iter().filter(is_expired) {
                server.write(DELETION | key);
            }
        }
    }

    fn end_process(&mut self, index: usize) {
        self.loads.retain(|(other, _)| *other != index);
        let now = self.coordinator.now();
        let servers = self.coordinator.servers_mut();
        servers[index].is_dead = true;
        servers[index].connections.clear();
        let replicas = servers.iter_mut().filter(|server| server.upstream == Some(address(index)));
        replicas.for_each(|replica| replica.unlink(now));
        let server = &mut servers[index];
        if !server.has_append_only_file {
            server.data = server.snapshot.as_ref().map(|snapshot| snapshot.data.clone()).unwrap_or_default();
        }
    }

    fn start(&mut self, index: usize, disk: Disk) {
        let old = self.coordinator.servers()[index].clone();
        let mut server = self.pace.process(index, self.position, None);
        server.started_at = self.coordinator.now();
        server.saved_upstream = old.saved_upstream;
        if self.habits.contains(&Habit::StartScripts) {
            let master = self.coordinator.named_master();
            server.saved_upstream = (master != index).then(|| address(master));
        }
        server.upstream.clone_from(&server.saved_upstream);
        server.has_append_only_file = old.has_append_only_file;
        server.is_isolated = old.is_isolated;
        (server.data, server.snapshot) = match disk {
            Disk::Same => (old.data, old.snapshot),
            Disk::Older => {
                let history = Some((FIRST_HISTORY.to_owned(), 0));
                (OLD_KEYS.to_vec(), Some(Snapshot { data: OLD_KEYS.to_vec(), history }))
            }
            Disk::Empty => (Vec::new(), None),
        };
        server.note_load();
        server.restore_history();
        if self.habits.contains(&Habit::SlowLoads) && disk != Disk::Empty {
            server.load_for(self.pace.slow_load);
            self.loads.push_back((index, server.started_at + self.pace.slow_load));
        }
        self.coordinator.servers_mut()[index] = server;
    }
}

pub(super) fn is_writable(server: &Model) -> bool {
    !server.is_dead && !server.is_loading && server.upstream.is_none()
}

/// The keys that a server has.
pub(super) fn keys(server: &Model) -> Vec<u64> {
    let is_left = |key: &u64| *key < DELETION && !server.data.contains(&(DELETION | key));
    server.data.iter().copied().filter(is_left).collect()
}
