//! One run: the time, the network to the servers, the writer, the faults of members, and the checks of the invariants.

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use node::{Event, NodeId, RequestTag, StreamId};
use sim::ensemble::{Ensemble, MEMBERS};
use sim::rng::Rng;

use super::super::server::{self, Access, Model, address, index_of};
use super::super::{milliseconds, seconds};
use super::driver::{self, Driver, Leader, Notice};
use crate::command::{Kind, Monitor, Set};
use crate::controller::{Command, Input, Mode, Reply, Topology};
use crate::prepare::Sentinel;
use crate::settings::Settings;
use crate::tables::PROTOCOL;

pub(super) const NAME: &[u8] = b"m";
/// The time between two writes. A replica gets its data in every second tick, on average.
const TICK: Duration = Duration::from_millis(20);
/// Redis's default of `repl-diskless-sync-delay`.
const SYNC_DELAY: Duration = Duration::from_secs(5);
/// The write that all servers have at the beginning.
pub(super) const FIRST_WRITE: u64 = 0;

/// A request on its way to a server.
pub(super) struct Request {
    pub(super) leader: Leader,
    pub(super) number: u64,
    pub(super) server: usize,
    /// `None` opens a connection, which gets the request's number.
    pub(super) connection: Option<u64>,
    pub(super) command: Option<Command>,
}

pub(super) enum Due {
    Tick,
    Request(Request),
    Notice(Leader, Notice),
    /// The end of a server's fault.
    Heal(usize, fn(&mut Run, usize)),
}

/// A fault of the leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fate {
    Killed(Late),
    Paused,
    /// It still reaches the servers.
    CutOff,
    /// A second member dies with it, for longer than a master's pause of writes lasts.
    QuorumLost,
}

/// The time at which the last commands of a killed leader reach their server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Late {
    AtOnce,
    BeforeNextCommand,
    AfterNextCommand,
    AfterTheEnd,
}

pub(super) struct Run {
    pub(super) now: Duration,
    pub(super) rng: Rng,
    pub(super) ensemble: Ensemble,
    pub(super) settings: Settings,
    pub(super) drivers: BTreeMap<Leader, Driver>,
    pub(super) servers: Vec<Model>,
    /// The newest committed topology.
    pub(super) row: Topology,
    /// The steps that leaders have passed, and the fault at the step with this index.
    pub(super) steps: Vec<String>,
    pub(super) trap: Option<(usize, Fate)>,
    /// Connections whose packets are held back, without an error at either end.
    pub(super) stuck: BTreeSet<u64>,
    /// The writer writes nothing.
    pub(super) is_idle: bool,
    /// The end of the last fault.
    pub(super) calm_at: Duration,
    /// The number of replicas that lost [`FIRST_WRITE`] in a full copy.
    pub(super) wiped: usize,
    pub(super) trace: Vec<String>,
    queue: BTreeMap<(Duration, u64), Due>,
    numbers: u64,
    /// By member: the last entry that it has published, and the end of its pause.
    indexes: BTreeMap<NodeId, u64>,
    pauses: BTreeMap<NodeId, Duration>,
    /// Requests that wait for their server or their connection.
    waiting: Vec<Request>,
    killed: BTreeMap<Leader, Late>,
    late: Vec<(Late, Request)>,
    /// The writer's server and connection. Like Lettuce, it asks for the master only when that closes.
    writer: Option<(usize, u64)>,
    acknowledged: Vec<u64>,
}

impl Run {
    /// Runs `story` on a set that the leader has taken charge of. A failure prints the trace, and the command that replays it.
    pub(super) fn with<T>(seed: u64, replicas: usize, story: impl FnOnce(&mut Run) -> T) -> T {
        let mut run = Run::new(seed, replicas);
        let result = catch_unwind(AssertUnwindSafe(|| {
            run.monitor();
            story(&mut run)
        }));
        result.unwrap_or_else(|_| {
            let trace = run.trace.join("\n");
            let test = std::thread::current().name().unwrap_or_default().to_owned();
            let obstacles: Vec<&str> = run.drivers.values().filter_map(Driver::obstacle).collect();
            let replay =
                format!("CONCLAVE_FUZZ_SEED={seed} CONCLAVE_FUZZ_ROUNDS=1 cargo test -p conclave-sentinel --lib");
            panic!("{trace}\nrow: {:?}\nobstacles: {obstacles:?}\nreplay: {replay} {test}", run.row)
        })
    }

    fn new(seed: u64, replicas: usize) -> Run {
        let mut rng = Rng::new(seed);
        let model = |index: usize| {
            let mut model = Model::new(&index.to_string(), (index > 0).then(|| address(0)));
            model.history = "history".to_owned();
            model.data = vec![FIRST_WRITE];
            model.sync_delay = SYNC_DELAY;
            model
        };
        Run {
            now: Duration::ZERO,
            ensemble: Ensemble::new(rng.branch(), vec![Arc::new(Sentinel::default())]),
            rng,
            settings: Settings::default(),
            drivers: BTreeMap::new(),
            servers: (0..=replicas).map(model).collect(),
            row: Topology::new(0, address(0)),
            steps: Vec::new(),
            trap: None,
            stuck: BTreeSet::new(),
            is_idle: false,
            calm_at: Duration::ZERO,
            wiped: 0,
            trace: Vec::new(),
            queue: [((Duration::ZERO, 0), Due::Tick)].into(),
            numbers: 0,
            indexes: BTreeMap::new(),
            pauses: BTreeMap::new(),
            waiting: Vec::new(),
            killed: BTreeMap::new(),
            late: Vec::new(),
            writer: None,
            acknowledged: Vec::new(),
        }
    }

    fn monitor(&mut self) {
        self.until(seconds(10), "the members elect a leader", |run| run.leader().is_some());
        let down_after_milliseconds = self.settings.down_after_milliseconds();
        self.ask(Kind::Monitor(Monitor { master: address(0), quorum: 2, down_after_milliseconds }));
        self.until(seconds(10), "the leader takes charge", |run| run.row.mode() == Mode::Active && run.is_settled());
    }

    /// A client's request at any member. Its answer is dropped.
    pub(super) fn ask(&mut self, kind: Kind) {
        let member = MEMBERS[self.rng.position(MEMBERS.len())];
        let tag = RequestTag(self.number());
        self.note(&format!("a client sends {} to {member}", kind.operation()));
        self.submit(member, tag, kind);
    }

    pub(super) fn set_option(&mut self, option: &'static str, value: &'static str) {
        self.ask(Kind::Set(Set { words: vec![Bytes::from(option), Bytes::from(value)] }));
    }

    pub(super) fn submit(&mut self, member: NodeId, tag: RequestTag, kind: Kind) {
        let request = kind.request(NAME);
        self.ensemble
            .post(member, Event::Submit { tag, protocol: PROTOCOL, client: 1, stream: StreamId::NONE, request });
    }

    pub(super) fn number(&mut self) -> u64 {
        self.numbers += 1;
        self.numbers
    }

    pub(super) fn latency(&mut self) -> Duration {
        Duration::from_micros(self.rng.magnitude(50, 5_000))
    }

    pub(super) fn at(&mut self, time: Duration, due: Due) {
        let number = self.number();
        self.queue.insert((time, number), due);
    }

    pub(super) fn note(&mut self, text: &str) {
        self.trace.push(format!("{:10.4} {text}", self.now.as_secs_f64()));
    }

    pub(super) fn paused_until(&self, member: NodeId) -> Duration {
        self.pauses.get(&member).copied().unwrap_or_default()
    }

    /// The leader with the highest term.
    pub(super) fn leader(&self) -> Option<Leader> {
        self.drivers.keys().copied().max_by_key(|(_, term)| *term)
    }

    pub(super) fn master(&self) -> usize {
        index_of(&self.row.master.address).unwrap()
    }

    /// Notes a step of a leader, which may meet the trap there.
    pub(super) fn pass(&mut self, leader: Leader, step: &str) {
        self.note(&format!("{} is {step}", leader.0));
        // A timer sends these commands. They are no part of a failover.
        if step.ends_with("CloseClients") || step.ends_with("Rewrite") {
            return;
        }
        if let Some((_, fate)) = self.trap.take_if(|(index, _)| *index == self.steps.len()) {
            self.strike(leader, fate, seconds(2));
        }
        self.steps.push(step.to_owned());
    }

    pub(super) fn strike(&mut self, leader: Leader, fate: Fate, time: Duration) {
        let member = leader.0;
        let time = if fate == Fate::QuorumLost { time + 2 * self.settings.catch_up_timeout } else { time };
        self.note(&format!("{member}: {fate:?} for {time:?}"));
        self.calm_at = self.calm_at.max(self.now + time);
        match fate {
            Fate::Killed(late) => {
                self.killed.insert(leader, late);
                self.kill_member(member, time);
            }
            Fate::Paused => {
                // The driver goes on before its member has heard of the next term.
                self.pauses.insert(member, self.now + time);
                self.ensemble.pause(member, time + milliseconds(300));
            }
            Fate::CutOff => self.ensemble.cut(member, time),
            Fate::QuorumLost => {
                self.kill_member(member, time);
                self.kill_member(NodeId(member.0 % 3 + 1), time);
            }
        }
    }

    fn kill_member(&mut self, member: NodeId, time: Duration) {
        self.ensemble.kill(member, time);
        self.drivers.retain(|leader, _| leader.0 != member);
        self.pauses.remove(&member);
    }

    /// Begins a fault of a server. `heal` ends it after `time`.
    pub(super) fn harm(&mut self, index: usize, text: &str, time: Duration, heal: fn(&mut Run, usize)) -> &mut Model {
        self.note(&format!("{} {text} for {time:?}", address(index)));
        self.calm_at = self.calm_at.max(self.now + time);
        self.at(self.now + time, Due::Heal(index, heal));
        &mut self.servers[index]
    }

    /// Kills a server. It starts again after `time`, with the master that its file names.
    pub(super) fn kill(&mut self, index: usize, time: Duration, keeps_data: bool) {
        let server = self.harm(index, if keeps_data { "is killed" } else { "loses its data" }, time, Run::restart);
        server.is_dead = true;
        server.is_hung = false;
        server.connections.clear();
        server.data.retain(|_| keeps_data);
        let replicas = self.servers.iter_mut().filter(|server| server.upstream == Some(address(index)));
        replicas.for_each(|replica| replica.unlink(self.now));
    }

    fn restart(&mut self, index: usize) {
        let name = format!("{index}/{}", self.number());
        let old = take(&mut self.servers[index]);
        self.note(&format!("{} starts as {name}, with the master {:?}", address(index), old.saved_upstream));
        let server = &mut self.servers[index];
        *server = Model::new(&name, old.saved_upstream);
        server.started_at = self.now;
        server.data = old.data;
        server.forbidden = old.forbidden;
        server.sync_delay = old.sync_delay;
        server.has_append_only_file = old.has_append_only_file;
        server.note_load();
    }

    pub(super) fn wait(&mut self, time: Duration) {
        let end = self.now + time;
        while self.now < end {
            self.advance();
        }
    }

    #[track_caller]
    pub(super) fn until(&mut self, limit: Duration, goal: &str, condition: impl Fn(&Run) -> bool) {
        let end = self.now + limit;
        while !condition(self) {
            assert!(self.now < end, "not within {limit:?}: {goal}");
            self.wait(TICK);
        }
    }

    /// Runs the next event. Replies come before the controller's timer, as in the driver.
    pub(super) fn advance(&mut self) {
        let queued = self.queue.keys().next().expect("a tick is always queued").0;
        let wake =
            |(leader, driver): (&Leader, &Driver)| Some((driver.wake_at?.max(self.paused_until(leader.0)), *leader));
        let timer = self.drivers.iter().filter_map(wake).min().filter(|(time, _)| *time < queued);
        let own = timer.map_or(queued, |(time, _)| time);
        let members = self.ensemble.next_due();
        self.now = self.now.max(own.min(members));
        self.ensemble.advance(self.now);
        if members <= own {
            return self.follow_members();
        }
        match timer {
            Some((_, leader)) => self.step(leader, Input::Tick),
            None => match self.queue.pop_first().unwrap().1 {
                Due::Tick => self.tick(),
                Due::Request(request) => self.arrive(request),
                Due::Notice(leader, notice) if self.now < self.paused_until(leader.0) => {
                    self.at(self.paused_until(leader.0), Due::Notice(leader, notice));
                }
                Due::Notice(leader, notice) => self.notify(leader, notice),
                Due::Heal(index, heal) => heal(self, index),
            },
        }
        self.follow_members();
    }

    /// Passes on the members' terms, states and answers.
    fn follow_members(&mut self) {
        self.drivers.retain(|(member, term), _| self.ensemble.led_term(*member) == Some(*term));
        for member in MEMBERS {
            let leader = self.ensemble.led_term(member).map(|term| (member, term));
            if let Some(leader) = leader.filter(|leader| !self.drivers.contains_key(leader)) {
                self.begin_term(leader);
            }
            let index = self.ensemble.published(member).map_or(0, |published| published.index);
            if self.indexes.insert(member, index) != Some(index) {
                if let Some(row) = self.row_at(member).filter(|row| row.topology.version > self.row.version) {
                    self.row = row.topology;
                }
                if let Some(leader) = leader {
                    let time = self.now + self.latency();
                    self.at(time, Due::Notice(leader, Notice::Row));
                }
            }
        }
        for answer in self.ensemble.take_answers() {
            for leader in self.drivers.keys().copied().collect::<Vec<_>>() {
                self.at(self.now + Duration::from_micros(100), Due::Notice(leader, Notice::Answer(answer.clone())));
            }
        }
    }

    fn tick(&mut self) {
        self.at(self.now + TICK, Due::Tick);
        for index in 0..self.servers.len() {
            let has_first_write = |run: &Run| run.servers[index].data.first() == Some(&FIRST_WRITE);
            let had_it = has_first_write(self);
            if self.rng.percent(50) && server::replicate(&mut self.servers, index, self.now) {
                self.wiped += usize::from(had_it && !has_first_write(self));
                self.note(&format!("{} has copied {}", address(index), self.servers[index].history));
            }
        }
        self.write();
        take(&mut self.waiting).into_iter().for_each(|request| self.arrive(request));
        let mut closed = Vec::new();
        for (leader, driver) in self.drivers.iter().filter(|(leader, _)| self.paused_until(leader.0) <= self.now) {
            for (&server, &connection) in &driver.connections {
                if !self.servers[server].connections.contains(&connection) && self.carries(server, Some(connection)) {
                    closed.push(Due::Notice(*leader, Notice::Closed { server, connection }));
                }
            }
        }
        closed.into_iter().for_each(|due| self.at(self.now, due));
    }

    fn write(&mut self) {
        self.writer = self.writer.filter(|(index, connection)| self.servers[*index].connections.contains(connection));
        let number = self.number();
        if self.writer.is_none() && !self.servers[self.master()].is_dead {
            let master = self.master();
            self.servers[master].connections.insert(number);
            self.writer = Some((master, number));
        }
        let Some((index, _)) = self.writer.filter(|_| !self.is_idle) else { return };
        let server = &self.servers[index];
        let has_replica =
            || server::listed(&self.servers, index).iter().any(|line| line.is_online && line.lag_seconds < 2);
        let is_writable = server.upstream.is_none() && (!server.is_fenced || has_replica());
        if is_writable && !server.is_hung && server.paused_until <= self.now {
            self.servers[index].write(number);
            self.acknowledged.push(number);
        }
    }

    /// Whether packets pass between a member and the server.
    fn carries(&self, server: usize, connection: Option<u64>) -> bool {
        self.servers[server].access != Access::Cut && connection.is_none_or(|open| !self.stuck.contains(&open))
    }

    /// A request waits for as long as it must, also after its timeout.
    fn arrive(&mut self, request: Request) {
        let server = request.server;
        let is_command = request.command.is_some();
        if !self.carries(server, request.connection) || self.servers[server].is_hung {
            // A poll changes nothing, so only one with a receiver stays.
            if is_command || self.drivers.get(&request.leader).is_some_and(|driver| driver.awaits(&request)) {
                self.waiting.push(request);
            }
        } else if let Some(late) = self.killed.get(&request.leader).filter(|late| is_command && **late != Late::AtOnce)
        {
            self.late.push((*late, request));
        } else {
            self.release(|late, held| is_command && held.server == server && late == Late::BeforeNextCommand);
            self.serve(&request);
            self.release(|late, held| is_command && held.server == server && late == Late::AfterNextCommand);
        }
    }

    fn release(&mut self, is_due: impl Fn(Late, &Request) -> bool) {
        let due: Vec<_> = self.late.extract_if(.., |(late, request)| is_due(*late, request)).collect();
        due.iter().for_each(|(_, request)| self.serve(request));
    }

    fn serve(&mut self, request: &Request) {
        let Request { leader, number, server, .. } = *request;
        let connection = request.connection.unwrap_or(number);
        let model = &mut self.servers[server];
        let reply = if request.connection.is_some() && !model.connections.contains(&connection) {
            Reply::Failed("connection reset".to_owned())
        } else if model.is_dead {
            Reply::Refused
        } else {
            model.connections.insert(connection);
            let error = request.command.as_ref().and_then(|command| self.run_command(request, command, connection));
            let info = Box::new(server::info(&self.servers, server, request.command.as_ref(), self.now));
            Reply::Answered { connection, info, error, is_foreign: false }
        };
        let arrival = self.now + self.latency();
        self.at(arrival, Due::Notice(leader, Notice::Reply { server, request: number, reply }));
        // The writer uses each moment between two commands.
        if request.command.is_some() {
            self.write();
        }
    }

    fn run_command(&mut self, request: &Request, command: &Command, connection: u64) -> Option<String> {
        let Request { leader, server, .. } = *request;
        self.note(&format!("{} runs {command:?} of {} in term {}", address(server), leader.0, leader.1));
        let is_master = |run: &Run| {
            let model = &run.servers[server];
            model.upstream.is_none() && model.run_id == run.row.master.run_id && !run.row.is_changing_roles()
        };
        let was_master = is_master(self);
        let error = self.servers[server].run(command, connection, self.now);
        assert!(!was_master || is_master(self), "{command:?} took the role of the row's master");
        if self.drivers.contains_key(&leader) {
            self.pass(leader, &format!("after {}", driver::name(command)));
        }
        error
    }

    /// Whether the row names the only master, and all other servers are in the row and linked to that master.
    pub(super) fn is_settled(&self) -> bool {
        let is_right = |(index, model): (usize, &Model)| {
            let entry = self.row.servers().find(|server| index_of(&server.address) == Some(index));
            let is_known = entry.is_some_and(|one| one.run_id == model.run_id && !one.is_down && !one.needs_repoint);
            let follows = model.is_linked && model.upstream.as_ref() == Some(&self.row.master.address);
            is_known && !model.is_dead && if index == self.master() { model.upstream.is_none() } else { follows }
        };
        self.row.failover.is_none() && self.servers.iter().enumerate().all(is_right)
    }

    fn wait_for_one_master(&mut self) {
        self.until(seconds(90), "the set has one master, and the row names it", Run::is_settled);
    }

    /// Waits for the end of all faults, and checks that the set has one master, also after the last late command.
    pub(super) fn settle(&mut self) {
        self.wait(self.calm_at.saturating_sub(self.now) + milliseconds(100));
        self.wait_for_one_master();
        if !self.late.is_empty() {
            self.release(|_, _| true);
            self.wait_for_one_master();
        }
        let count = self.acknowledged.len();
        // No command fences a late pause, so that may have to lapse.
        self.until(seconds(30), "the writer's writes reach all servers", |run| {
            let has = |write: &u64| run.servers.iter().all(|server| server.data.binary_search(write).is_ok());
            run.is_settled() && run.acknowledged[count..].iter().rev().take(20).any(has)
        });
    }

    /// The number of acknowledged writes that the master lacks.
    pub(super) fn lost(&self) -> usize {
        let data = &self.servers[self.master()].data;
        self.acknowledged.iter().filter(|write| data.binary_search(write).is_err()).count()
    }
}
