//! The controller's fields, and the only code that changes them.
//!
//! The rules outside this folder read the state. They change the row only by [`Controller::commit`], and a server only
//! by [`Controller::send`], which checks the server's identity and the proof of leadership.

mod observing;
mod polling;

use std::collections::BTreeMap;
use std::mem::take;
use std::time::Duration;

use super::health::Health;
use super::leadership::Leadership;
use super::observed::{Done, Observed, Sample};
use super::quorum::Quorum;
use super::sentinels::Sentinels;
use super::{
    Action, Address, Change, Command, Info, Input, Link, Options, Output, Record, Reply, Server, Topology, Turn, lag,
};

/// The wait before a server gets a command again that it has rejected.
const COMMAND_RETRY: Duration = Duration::from_secs(1);
/// A step that comes this late shows a stall of the member. Time counts against a server only while the controller runs.
const STALL: Duration = Duration::from_millis(200);

/// The decisions for one set, in one term.
#[derive(Clone, Debug)]
pub(crate) struct Controller {
    term: u64,
    topology: Topology,
    options: Options,
    /// The servers of the row, and addresses that may join it.
    servers: BTreeMap<Address, Observed>,
    stage: Stage,
    health: Health,
    /// The last answer of the master in the row. It outlasts a restart of that server.
    master_sample: Option<Sample>,
    quorum: Quorum,
    sentinels: Sentinels,
    leadership: Leadership,
    /// The beginning of the last trouble.
    alerted_at: Duration,
    /// A text for operators, which each rule may set. No decision depends on it.
    pub(super) obstacle: Option<String>,
    turn: Turn,
    now: Duration,
    wake_at: Duration,
    actions: Vec<Action>,
}

/// The time since the master, the mode or the failover in the row last changed.
#[derive(Clone, Debug, Default)]
pub(super) struct Stage {
    pub(super) turn: Turn,
    pub(super) began: Duration,
    pub(super) master_answers: u32,
    /// The master was down before this stage.
    pub(super) began_without_master: bool,
    /// An earlier leader had marked the master as down.
    pub(super) has_inherited_outage: bool,
    /// The failover ends as soon as the master is unpaused.
    pub(super) abort: Option<String>,
}

impl Controller {
    /// `topology` is committed, and holds all changes of earlier terms. `now` is the time since any fixed moment.
    pub(crate) fn new(term: u64, topology: Topology, options: Options, now: Duration) -> Controller {
        let has_inherited_outage = topology.master.is_down;
        Controller {
            term,
            health: Health::new(now),
            topology,
            options,
            servers: BTreeMap::new(),
            stage: Stage { began: now, has_inherited_outage, ..Stage::default() },
            master_sample: None,
            quorum: Quorum::default(),
            sentinels: Sentinels::default(),
            leadership: Leadership::new(now),
            alerted_at: now,
            obstacle: None,
            turn: 0,
            now,
            wake_at: now,
            actions: Vec::new(),
        }
    }

    /// Takes one event. The first is [`Input::Tick`].
    pub(crate) fn step(&mut self, input: Input, now: Duration) -> Output {
        self.turn += 1;
        let elapsed = now.saturating_sub(self.now);
        self.now += elapsed;
        self.discount_stall();
        self.take(input);
        self.watch_servers();
        self.diagnose(elapsed);
        self.note_lag();
        self.ask_members();
        if self.leadership.is_idle() && self.now >= self.leadership.retry_at() {
            self.decide();
        }
        self.wake_at = self.poll();
        Output { actions: take(&mut self.actions), wake_at: self.wake_at }
    }

    /// The reason for which a failover or a repair does not happen now.
    pub(crate) fn obstacle(&self) -> Option<&str> {
        self.obstacle.as_deref()
    }

    fn discount_stall(&mut self) {
        let stall = self.now.saturating_sub(self.wake_at);
        if stall >= STALL {
            self.servers.values_mut().flat_map(Observed::timers).for_each(|timer| *timer += stall);
            self.health.discount_stall(stall);
            self.sentinels.discount_stall(stall);
            self.stage.began += stall;
        }
    }

    fn take(&mut self, input: Input) {
        let now = self.now;
        match input {
            Input::Tick => {}
            Input::Row(topology, options) => {
                self.options = options;
                self.adopt(*topology);
            }
            Input::Reply(address, reply) => {
                let reply = match reply {
                    Reply::Unresolved(error) if !self.is_missed(&address) => Reply::Denied(error),
                    reply => reply,
                };
                self.note_life(&address, &reply);
                if let Some(observed) = self.servers.get_mut(&address) {
                    observed.take(reply, self.turn, now, &self.options);
                }
            }
            Input::Closed(address) => self.servers.get_mut(&address).into_iter().for_each(Observed::lose_connection),
            Input::Dead(address, evidence) => {
                if let Some(observed) = self.servers.get_mut(&address) {
                    observed.take_verdict(evidence, now);
                }
            }
            Input::Decided { is_success } => {
                if let Some(topology) = self.leadership.finish(is_success, now) {
                    self.adopt(topology);
                }
            }
            Input::Testimony { is_confirmed, is_disputed, members } => {
                let is_silence_unconfirmed = self.quorum.take_testimony(is_confirmed, members, now, &self.options);
                if is_silence_unconfirmed && is_disputed {
                    self.health.note_dispute(now);
                }
            }
            Input::Hello(hello) => self.sentinels.hear(hello, now),
            Input::Listening(is_listening) => self.sentinels.listen(is_listening, now),
        }
    }

    /// Takes a committed row, unless a later one is known.
    fn adopt(&mut self, topology: Topology) {
        if topology.id != self.topology.id || topology.version <= self.topology.version {
            return;
        }

        let old = &self.topology;
        let is_switch = old.master.address != topology.master.address;
        if is_switch || old.failover != topology.failover || old.mode != topology.mode {
            let began_without_master = old.master.is_down;
            self.stage = Stage { turn: self.turn, began: self.now, began_without_master, ..Stage::default() };
            self.alerted_at = self.now;
        }

        if is_switch {
            self.health.forget();
            self.quorum.forget();
            for observed in self.servers.values_mut() {
                observed.deviation = None;
                observed.promoted_in = None;
                observed.progress = lag::Progress::default();
            }
        } else if !self.topology.master.run_id.is_empty() && self.topology.master.run_id != topology.master.run_id {
            // A replica that has no link of its own process when the master returns is behind until it reaches that master.
            let was_linked = |info: &Info| info.upstream.as_ref().is_none_or(|upstream| upstream.link != Link::NeverUp);
            for observed in self.servers.values_mut().filter(|observed| !observed.info().is_some_and(was_linked)) {
                observed.progress = lag::Progress { goal: None, is_lagging: Some(true) };
            }
        }

        self.topology = topology;
    }

    pub(super) fn commit(&mut self, mut topology: Topology, records: Vec<Record>) {
        topology.version = self.topology.version + 1;
        self.leadership.begin(self.turn, Some(topology.clone()));
        self.actions.push(Action::Commit(Box::new(Change { term: self.term, topology, records })));
    }

    /// Sends a command if the server can get one now. Otherwise a later turn tries again.
    pub(super) fn send(&mut self, address: &Address, command: Command) {
        if let Some(Done { error: Some(error), .. }) = self.done(address, &command) {
            let request = command.transaction().swap_remove(0).join(" ");
            self.obstacle = Some(format!("{address} rejects {request}: {error}"));
            return;
        }
        let is_own = self.topology.servers().any(|server| server.address == *address && self.info(server).is_some());
        let Some(observed) = self.servers.get_mut(address).filter(|observed| is_own && observed.is_idle()) else {
            return;
        };
        let Some(connection) = observed.connection else { return };
        if self.leadership.is_proven_since(connection.proof_from) {
            observed.begin(Some(command.clone()), self.turn, self.now);
            let server = address.clone();
            let is_master = *address == self.topology.master.address;
            let timeout = if is_master { self.options.connection_timeout() } else { self.options.request_timeout() };
            self.actions.push(Action::Send { server, connection: connection.number, command, timeout });
        } else if self.leadership.is_idle() {
            self.leadership.begin(self.turn, None);
            self.actions.push(Action::Prove);
        }
    }

    /// Makes the failover end as soon as the master is unpaused.
    pub(super) fn begin_abort(&mut self, cause: String) {
        self.stage.abort = Some(cause);
    }

    /// See [`Sentinels::expire`].
    pub(super) fn expire_sentinels(&mut self) -> bool {
        self.sentinels.expire(self.topology.mode(), self.now)
    }

    /// The result of a command of this stage. An error is forgotten after [`COMMAND_RETRY`].
    pub(super) fn done(&self, address: &Address, command: &Command) -> Option<&Done> {
        let done = self.observed(address)?.done.as_ref()?;
        let is_recent = done.error.is_none() || self.now < done.at + COMMAND_RETRY;
        (done.command == *command && done.sent >= self.stage.turn && is_recent).then_some(done)
    }

    pub(super) fn observed(&self, address: &Address) -> Option<&Observed> {
        self.servers.get(address)
    }

    /// The last answer of a server, if it comes from the process in the row and its connection is open.
    pub(super) fn info(&self, server: &Server) -> Option<&Info> {
        self.observed(&server.address)?.info().filter(|info| info.run_id == server.run_id)
    }

    /// The same, unless the server has since been silent for `limit`.
    pub(super) fn recent_info(&self, server: &Server, limit: Duration) -> Option<&Info> {
        let info = self.info(server)?;
        (self.silence(&server.address) < limit).then_some(info)
    }

    pub(super) fn silence(&self, address: &Address) -> Duration {
        self.observed(address).map_or(Duration::ZERO, |observed| observed.silence(self.now))
    }

    /// The answer of a master that runs and has its role.
    pub(super) fn healthy_master(&self) -> Option<&Info> {
        let info = self.recent_info(&self.topology.master, self.options.suspect_after());
        info.filter(|info| info.is_master() && self.health.fault().is_none())
    }

    /// The last answer of the process that the row names as the master.
    pub(super) fn master_sample(&self) -> Option<&Sample> {
        self.master_sample.as_ref().filter(|sample| sample.info.run_id == self.topology.master.run_id)
    }

    pub(super) fn now(&self) -> Duration {
        self.now
    }

    pub(super) fn topology(&self) -> &Topology {
        &self.topology
    }

    pub(super) fn options(&self) -> &Options {
        &self.options
    }

    pub(super) fn stage(&self) -> &Stage {
        &self.stage
    }

    pub(super) fn health(&self) -> &Health {
        &self.health
    }

    pub(super) fn quorum(&self) -> &Quorum {
        &self.quorum
    }

    pub(super) fn sentinels(&self) -> &Sentinels {
        &self.sentinels
    }

    pub(super) fn leadership(&self) -> &Leadership {
        &self.leadership
    }
}
