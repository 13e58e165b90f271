//! A model of the controller's surroundings: the row, drivers of present and deposed leaders, and a client that writes.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::time::Duration;

use super::server::{self, Access, Model, address, index_of};
use super::{milliseconds, seconds};
use crate::controller::{
    Action, Address, Command, Controller, Failover, Input, Mode, Options, Phase, Record, Reply, Server, Topology,
};

/// Each request takes one tick.
const TICK: Duration = Duration::from_millis(10);
/// The longest time that [`World::run_quickly`] skips. Servers replicate at least this often.
const SKIP_MAX: Duration = Duration::from_millis(200);

#[derive(Clone)]
pub(super) struct Leader {
    pub(super) term: u64,
    pub(super) controller: Controller,
    connections: BTreeMap<Address, u64>,
    /// Actions under way, and the times of their beginning.
    jobs: Vec<(Action, Duration)>,
    wake_at: Duration,
    version: u64,
    pub(super) is_stalled: bool,
}

/// A command that the network has held back.
pub(super) type Late = (Address, u64, Command);

#[derive(Clone)]
pub(super) struct World {
    pub(super) now: Duration,
    pub(super) servers: Vec<Model>,
    pub(super) row: Topology,
    pub(super) options: Options,
    pub(super) term: u64,
    pub(super) leaders: Vec<Leader>,
    pub(super) records: Vec<Record>,
    /// The commands that servers have run or rejected.
    pub(super) commands: Vec<(usize, Command)>,
    /// The number of commands and commits that leaders have begun.
    pub(super) steps: usize,
    pub(super) polls: usize,
    pub(super) full_copies: usize,
    /// A leader has accepted a restarted master, although a running replica had provably more.
    pub(super) has_kept_worse_master: bool,
    pub(super) is_writing: bool,
    pub(super) acknowledged: Vec<u64>,
    /// Whether the failure detector reports refused ports. It does not after a mass loss.
    pub(super) has_verdicts: bool,
    /// Commits succeed, but their leader hears that they failed.
    pub(super) loses_results: bool,
    /// The writer's server and connection. It asks for the master only when that closes.
    writer: Option<(usize, u64)>,
    numbers: u64,
}

impl World {
    /// A master with data and its replicas, and a row that has only the master's address.
    pub(super) fn unwatched(replicas: usize) -> World {
        let model = |index: usize| Model::new(&index.to_string(), (index > 0).then(|| address(0)));
        let mut world = World::of((0..=replicas).map(model).collect());
        world.run(seconds(3));
        world.full_copies = 0;
        world
    }

    /// These servers at time zero, without a leader.
    pub(super) fn of(servers: Vec<Model>) -> World {
        let options = Options {
            down_after: seconds(5),
            failover_timeout: seconds(180),
            load_timeout: None,
            parallel_syncs: 1,
            fence: false,
            fast_failover: true,
            replicas_max: 8,
            catch_up_timeout: seconds(2),
            forget_after: seconds(120),
        };
        World {
            now: Duration::ZERO,
            servers,
            row: Topology::new(7, address(0)),
            options,
            term: 0,
            leaders: Vec::new(),
            records: Vec::new(),
            commands: Vec::new(),
            steps: 0,
            polls: 0,
            full_copies: 0,
            has_kept_worse_master: false,
            is_writing: true,
            acknowledged: Vec::new(),
            has_verdicts: true,
            loses_results: false,
            writer: None,
            numbers: 0,
        }
    }

    /// The same with a leader that is in charge and knows all replicas.
    pub(super) fn new(replicas: usize) -> World {
        let mut world = World::unwatched(replicas);
        world.elect();
        world.until(seconds(4), |world| world.row.mode() == Mode::Active && world.row.replicas.len() == replicas);
        world.steps = 0;
        world
    }

    /// Begins a term. Earlier leaders run on, but learn no row and get no proof.
    pub(super) fn elect(&mut self) {
        self.term += 1;
        self.leaders.push(Leader {
            term: self.term,
            controller: Controller::new(self.term, self.row.clone(), self.options, self.now),
            connections: BTreeMap::new(),
            jobs: Vec::new(),
            wake_at: self.now,
            version: self.row.version,
            is_stalled: false,
        });
        self.tell(Input::Tick);
        self.tell(Input::Listening(true));
    }

    /// Ends the term, and returns the commands that its leader has on their way.
    pub(super) fn depose(&mut self) -> Vec<Late> {
        self.term += 1;
        let jobs = self.leaders.last().into_iter().flat_map(|leader| &leader.jobs);
        let late = |(action, _): &(Action, Duration)| match action.clone() {
            Action::Send { server, connection, command, .. } => Some((server, connection, command)),
            _ => None,
        };
        jobs.filter_map(late).collect()
    }

    /// Runs late commands, unless their connections were closed.
    pub(super) fn deliver(&mut self, late: Vec<Late>) {
        for (address, connection, command) in late {
            let server = &mut self.servers[index_of(&address).unwrap()];
            if server.connections.contains(&connection) {
                server.run(&command, connection, self.now);
            }
        }
    }

    pub(super) fn tell(&mut self, input: Input) {
        self.step(self.leaders.len() - 1, input);
    }

    pub(super) fn configure(&mut self, change: impl FnOnce(&mut Options)) {
        change(&mut self.options);
        self.tell(Input::Row(Box::new(self.row.clone()), self.options));
    }

    fn step(&mut self, leader: usize, input: Input) {
        let leader = &mut self.leaders[leader];
        let output = leader.controller.step(input, self.now);
        assert!(output.wake_at > self.now, "the controller would spin");
        leader.wake_at = output.wake_at;
        for action in output.actions {
            self.steps += usize::from(matches!(action, Action::Send { .. } | Action::Commit(_)));
            self.polls += usize::from(matches!(action, Action::Poll { .. }));
            leader.jobs.push((action, self.now));
        }
    }

    pub(super) fn tick(&mut self) {
        self.now += TICK;
        self.write();
        for index in 0..self.servers.len() {
            self.full_copies += usize::from(server::replicate(&mut self.servers, index, self.now));
        }
        for leader in 0..self.leaders.len() {
            if !self.leaders[leader].is_stalled {
                self.drive(leader);
            }
        }
    }

    fn write(&mut self) {
        self.writer = self.writer.filter(|(index, connection)| self.servers[*index].connections.contains(connection));
        self.numbers += 1;
        if self.writer.is_none() && !self.servers[self.master()].is_dead {
            let master = self.master();
            self.servers[master].connections.insert(self.numbers);
            self.writer = Some((master, self.numbers));
        }
        let Some((index, _)) = self.writer.filter(|_| self.is_writing) else { return };
        let has_replica =
            server::listed(&self.servers, index).iter().any(|line| line.is_online && line.lag_seconds < 2);
        let server = &mut self.servers[index];
        if server.is_hung || server.is_loading || server.is_disk_full || self.now < server.paused_until {
            return;
        }
        if server.upstream.is_none() && (has_replica || !server.is_fenced) {
            server.write(self.numbers);
            self.acknowledged.push(self.numbers);
        }
    }

    fn drive(&mut self, leader: usize) {
        if self.leaders[leader].wake_at <= self.now {
            self.step(leader, Input::Tick);
        }
        for (action, began) in take(&mut self.leaders[leader].jobs) {
            if began == self.now || !self.finish(leader, &action, began) {
                self.leaders[leader].jobs.push((action, began));
            }
        }
        for (address, connection) in self.leaders[leader].connections.clone() {
            let server = &self.servers[index_of(&address).unwrap()];
            if server.access != Access::Cut && !server.connections.contains(&connection) {
                self.leaders[leader].connections.remove(&address);
                self.step(leader, Input::Closed(address));
            }
        }
        let current = &mut self.leaders[leader];
        if current.term == self.term && current.version != self.row.version {
            current.version = self.row.version;
            self.step(leader, Input::Row(Box::new(self.row.clone()), self.options));
        }
    }

    /// Returns whether the action has ended.
    fn finish(&mut self, leader: usize, action: &Action, began: Duration) -> bool {
        let leads = self.leaders[leader].term == self.term;
        let (address, send, timeout) = match action {
            Action::Poll { server, timeout } => (server, None, timeout),
            Action::Send { server, connection, command, timeout } => (server, Some((*connection, command)), timeout),
            Action::Release(address) => {
                self.leaders[leader].connections.remove(address);
                return true;
            }
            Action::Confirm { server, is_refused } => {
                self.step(leader, self.servers[index_of(server).unwrap()].testimony(*is_refused));
                return true;
            }
            Action::Prove => {
                self.step(leader, Input::Decided { is_success: leads });
                return true;
            }
            Action::Commit(change) => {
                let applies = change.applies_to(&self.row, self.term);
                if applies {
                    self.has_kept_worse_master |= self.keeps_worse_master(&change.topology);
                    self.row = change.topology.clone();
                    self.records.extend(change.records.iter().cloned());
                }
                self.step(leader, Input::Decided { is_success: applies && !self.loses_results });
                return true;
            }
        };
        let timed_out = (self.now >= began + *timeout).then(|| Reply::Failed("timeout".to_owned()));
        let Some(reply) = self.ask(leader, address, send).or(timed_out) else { return false };
        if !matches!(reply, Reply::Answered { .. }) {
            self.leaders[leader].connections.remove(address);
        }
        let has_verdict = reply == Reply::Refused && self.has_verdicts;
        self.step(leader, Input::Reply(address.clone(), reply));
        if has_verdict {
            self.step(leader, Input::Dead(address.clone(), "refused 3 connections".to_owned()));
        }
        true
    }

    /// Whether the next row accepts a restarted master, and a replica with provably more will copy it.
    fn keeps_worse_master(&self, next: &Topology) -> bool {
        let known = &self.row.master;
        let is_accepted = next.master.address == known.address && next.master.run_id != known.run_id;
        let current_server = |replica: &Server| {
            let server = &self.servers[index_of(&replica.address).unwrap()];
            let follows = !server.is_dead && server.upstream.as_ref() == Some(&known.address);
            // A replica that has missed an earlier restart of the master may have more, and still lack later writes.
            let is_current = replica.is_eligible() && server.history == self.row.replication_id;
            (is_current && follows).then_some(server)
        };
        // A replica that lags may only have keys that clients have deleted since.
        let best = self.row.replicas.iter().filter_map(current_server).max_by_key(|server| server.data.len());
        let has_more = best.is_some_and(|best| best.has_provably_more_than(&self.servers[self.master()]));
        // The set has gone on without that replica, if another one has followed a run of the master that no leader saw.
        let has_gone_on = |server: &Model| {
            let had_link = !server.is_dead && !server.is_linked && server.link_lost_at.is_some();
            had_link && server.history != self.row.replication_id
        };
        is_accepted && !self.servers.iter().any(has_gone_on) && has_more
    }

    fn ask(&mut self, leader: usize, address: &Address, send: Option<(u64, &Command)>) -> Option<Reply> {
        let index = index_of(address).expect("nothing connects to port 0");
        let Some(server) = self.servers.get_mut(index) else { return Some(Reply::Refused) };
        match server.access {
            Access::Cut => return None,
            Access::Unresolved => return Some(Reply::Unresolved("cannot resolve".to_owned())),
            Access::Rejected => return Some(Reply::Refused),
            _ if server.is_dead => return Some(Reply::Refused),
            _ if server.is_hung => return None,
            Access::WrongPassword => return Some(Reply::Denied("WRONGPASS".to_owned())),
            Access::Open => {}
        }
        self.numbers += 1;
        let connect = || *self.leaders[leader].connections.entry(address.clone()).or_insert(self.numbers);
        let connection = send.map_or_else(connect, |(connection, _)| connection);
        if connection == self.numbers {
            server.connections.insert(connection);
        }
        if !server.connections.contains(&connection) {
            return Some(Reply::Failed("closed".to_owned()));
        }
        self.commands.extend(send.map(|(_, command)| (index, command.clone())));
        let error = send.and_then(|(_, command)| server.run(command, connection, self.now));
        let is_foreign = server.is_foreign;
        let info = Box::new(server::info(&self.servers, index, send.map(|(_, command)| command), self.now));
        Some(Reply::Answered { connection, info, error, is_foreign })
    }

    pub(super) fn run(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            self.tick();
        }
    }

    /// The same without the ticks in which no leader has work. The writer must be idle.
    pub(super) fn run_quickly(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            self.tick();
            let has_new_job = |leader: &Leader| leader.jobs.iter().any(|(_, began)| *began == self.now);
            if !self.leaders.iter().any(has_new_job) {
                let next = self.leaders.iter().map(|leader| leader.wake_at).fold(self.now + SKIP_MAX, Duration::min);
                self.now = self.now.max(next.min(end) - TICK);
            }
        }
    }

    /// Runs until the condition holds, which must happen within `limit`.
    #[track_caller]
    pub(super) fn until(&mut self, limit: Duration, condition: impl Fn(&World) -> bool) {
        let end = self.now + limit;
        while !condition(self) {
            assert!(self.now < end, "not within {limit:?}: {:#?} {:#?} {:?}", self.row, self.records, self.obstacle());
            self.tick();
        }
    }

    /// Runs until one master has all running servers as its replicas, and takes the writer's writes.
    #[track_caller]
    pub(super) fn settle(&mut self) {
        self.until(seconds(30), |world| {
            let is_settled = |(index, server): (usize, &Model)| {
                let is_flagged = world.row.replica(&address(index)).is_some_and(|replica| replica.needs_repoint);
                let follows = server.upstream == Some(address(world.master())) && server.is_linked && !is_flagged;
                let is_absent = server.is_dead || server.is_hung || server.cannot_link;
                if index == world.master() {
                    server.upstream.is_none() && !server.is_dead
                } else {
                    follows || is_absent
                }
            };
            world.row.failover.is_none()
                && !world.row.master.is_down
                && world.servers.iter().enumerate().all(is_settled)
        });
        self.is_writing = true;
        let count = self.acknowledged.len();
        self.until(milliseconds(300), |world| world.acknowledged.len() > count);
        assert_eq!(self.servers[self.master()].data.last(), self.acknowledged.last());
    }

    pub(super) fn master(&self) -> usize {
        index_of(&self.row.master.address).unwrap()
    }

    pub(super) fn phase(&self) -> Option<Phase> {
        self.row.failover.as_ref().map(Failover::phase)
    }

    /// The number of acknowledged writes that the master lacks.
    pub(super) fn lost(&self) -> usize {
        let kept: BTreeSet<&u64> = self.servers[self.master()].data.iter().collect();
        self.acknowledged.iter().filter(|write| !kept.contains(write)).count()
    }

    pub(super) fn obstacle(&self) -> &str {
        self.leaders.last().and_then(|leader| leader.controller.obstacle()).unwrap_or_default()
    }

    /// Whether a record has this text.
    pub(super) fn recorded(&self, text: &str) -> bool {
        self.records
            .iter()
            .any(|record| format!("{}: {}: {}", record.action, record.cause, record.evidence).contains(text))
    }

    pub(super) fn kill(&mut self, index: usize) {
        self.servers[index].is_dead = true;
        self.servers[index].connections.clear();
    }

    /// Starts a process from the server's configuration file and append-only file, which holds no replication ID.
    pub(super) fn restart_from_disk(&mut self, index: usize) {
        let old = self.servers[index].clone();
        self.restart(index, None);
        let server = &mut self.servers[index];
        server.upstream.clone_from(&old.saved_upstream);
        server.saved_upstream = old.saved_upstream;
        server.data = old.data;
        server.forbidden = old.forbidden;
        server.has_append_only_file = true;
        server.note_load();
    }

    /// Starts a process from the server's configuration file and RDB file.
    pub(super) fn restart_from_snapshot(&mut self, index: usize) {
        let old = self.servers[index].clone();
        self.restart(index, old.saved_upstream.as_ref().and_then(index_of));
        let snapshot = old.snapshot.expect("the server has saved its data");
        let server = &mut self.servers[index];
        server.data.clone_from(&snapshot.data);
        server.snapshot = Some(snapshot);
        server.note_load();
        server.restore_history();
    }

    /// Starts an empty process at the address.
    pub(super) fn restart(&mut self, index: usize, upstream: Option<usize>) {
        self.numbers += 1;
        self.servers[index] = Model::new(&format!("{index}/{}", self.numbers), upstream.map(address));
        self.servers[index].started_at = self.now;
        self.servers[index].note_load();
        let replicas = self.servers.iter_mut().filter(|server| server.upstream == Some(address(index)));
        replicas.for_each(|replica| replica.unlink(self.now));
    }
}
