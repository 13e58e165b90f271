//! The controller of one replica set, as a plain value: rows, replies and the time go in, commands and changes of the row come out.
//! The leader runs one for each set. Knows no socket, clock or task.
//!
//! | failover | steps; a commit stands before each |
//! |---|---|
//! | unplanned | promote the target ([`Phase::Promoting`]); name it to clients, and repoint the others |
//! | planned | pause writes ([`Phase::Pausing`]); demote the master and compare offsets ([`Phase::Demoting`]); then as above |
//! | aborted | promote the old master ([`Phase::Reverting`]); repoint the target |
//!
//! Invariants:
//!
//! 1. **The row comes first.** A step is committed before its first command, and each command may be repeated. So a new leader needs
//!    only the row to go on.
//! 2. **Fencing.** A command goes out on a connection that was open before this leader last proved its leadership. `Promote` and `Repoint`
//!    close the server's other connections. A failover ends only when this leader has sent one of them itself, whatever the server
//!    reports. So a late command of an earlier leader runs before that, or never.
//! 3. **A planned failover loses nothing, whatever the timers do.** The target is promoted only when it has the offset of the demoted
//!    master. The pause only spares the clients errors.
//! 4. **Identity.** Only a process whose run ID is in the row gets a command.
//! 5. **No full copy erases data that Sentinel would keep.** `copying` has the rule, and `provisional` the time in which it needs proof.
//! 6. **One observer is not enough.** A master that does not answer has failed only if a majority of the members sees that.

mod candidates;
mod copying;
mod diagnosis;
mod failover;
mod following;
mod lag;
mod membership;
mod messages;
mod observed;
mod planned;
mod polling;
mod provisional;
mod quorum;
mod repair;
#[cfg(test)]
mod tests;
mod topology;
mod witnesses;

use std::collections::BTreeMap;
use std::mem::take;
use std::time::Duration;

pub(crate) use self::candidates::DEFAULT_PRIORITY;
use self::diagnosis::Fault;
use self::following::Sentinels;
pub(crate) use self::messages::*;
use self::observed::{Done, Observed, Sample};
use self::quorum::Quorum;
pub(crate) use self::topology::*;

/// The wait after a failed commit or proof.
const DECISION_RETRY: Duration = Duration::from_millis(100);
/// The wait before a server gets a command again that it has rejected.
const COMMAND_RETRY: Duration = Duration::from_secs(1);
/// A step that comes this late shows a stall of the member. Time counts against a server only while the controller runs.
const STALL: Duration = Duration::from_millis(200);

/// The number of a call of [`Controller::step`]. It orders events that have the same time.
type Turn = u64;

/// The decisions for one set, in one term.
#[derive(Clone, Debug)]
pub(crate) struct Controller {
    term: u64,
    topology: Topology,
    options: Options,
    /// The servers of the row, and addresses that may join it.
    servers: BTreeMap<Address, Observed>,
    stage: Stage,
    fault: Option<Fault>,
    /// The last answer of the master in the row. It outlasts a restart of that server.
    master_sample: Option<Sample>,
    quorum: Quorum,
    /// A time after which a replica or another member still heard the master.
    progress_at: Option<Duration>,
    /// The last time at which a replica got a client's write.
    written_at: Duration,
    /// A replica has linked again since the master's last answer.
    is_cut_off: bool,
    /// The master's present outage may have lasted for `down_after`, also under earlier leaders.
    may_be_overdue: bool,
    /// A replica ran at such a time, so Sentinel may have promoted it.
    may_be_replaced: bool,
    sentinels: Sentinels,
    /// The proof or commit under way.
    request: Option<Request>,
    /// The turn in which the last successful proof or commit began.
    proven: Turn,
    retry_at: Duration,
    /// The beginning of the last trouble.
    alerted_at: Duration,
    obstacle: Option<String>,
    turn: Turn,
    now: Duration,
    wake_at: Duration,
    actions: Vec<Action>,
}

#[derive(Clone, Debug)]
struct Request {
    turn: Turn,
    /// `None` for a proof.
    topology: Option<Topology>,
}

/// The time since the master, the mode or the failover in the row last changed.
#[derive(Clone, Debug, Default)]
struct Stage {
    turn: Turn,
    began: Duration,
    master_answers: u32,
    /// The master was down before this stage.
    began_without_master: bool,
    /// The failover ends as soon as the master is unpaused.
    abort: Option<String>,
}

impl Controller {
    /// `topology` is committed, and holds all changes of earlier terms. `now` is the time since any fixed moment.
    pub(crate) fn new(term: u64, topology: Topology, options: Options, now: Duration) -> Controller {
        Controller {
            term,
            may_be_overdue: topology.master.is_down,
            may_be_replaced: false,
            topology,
            options,
            servers: BTreeMap::new(),
            stage: Stage { began: now, ..Stage::default() },
            fault: None,
            master_sample: None,
            quorum: Quorum::default(),
            progress_at: None,
            written_at: now,
            is_cut_off: false,
            sentinels: Sentinels::default(),
            request: None,
            proven: 0,
            retry_at: now,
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
        self.now = self.now.max(now);
        self.discount_stall();
        self.take(input);
        self.watch_servers();
        self.diagnose();
        self.note_lag();
        self.ask_members();
        if self.request.is_none() && self.now >= self.retry_at {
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
            let servers = self.servers.values_mut().flat_map(Observed::timers);
            let own = [self.progress_at.as_mut(), self.sentinels.quiet_since.as_mut(), Some(&mut self.stage.began)];
            for timer in servers.chain(own.into_iter().flatten()) {
                *timer += stall;
            }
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
            Input::Decided(is_success) => match self.request.take() {
                Some(Request { turn, topology }) if is_success => {
                    self.proven = turn;
                    if let Some(topology) = topology {
                        self.adopt(topology);
                    }
                }
                _ => self.retry_at = now + DECISION_RETRY,
            },
            Input::Testimony { is_confirmed, is_disputed, members } => {
                self.take_testimony(is_confirmed, is_disputed, members);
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
            self.fault = None;
            self.progress_at = None;
            self.is_cut_off = false;
            self.quorum.forget();
            for observed in self.servers.values_mut() {
                observed.deviation = None;
                observed.promoted_in = None;
                observed.progress = lag::Progress::default();
            }
        }
        self.topology = topology;
    }

    /// Each part may begin a request. The parts behind it then wait for the result.
    fn decide(&mut self) {
        self.obstacle = None;
        let parts = [
            Self::follow_sentinels,
            Self::test_links,
            Self::fail_over,
            Self::repair,
            Self::update_servers,
            Self::settle_provisional,
        ];
        for part in parts {
            if self.request.is_none() {
                part(self);
            }
        }
        if let (None, Some(members)) = (&self.obstacle, &self.quorum.disagreement) {
            self.obstacle = Some(format!("the master does not answer, but no majority confirms that: {members}"));
        }
        if self.obstacle.is_none() {
            self.obstacle = self.members_without_master().map(|members| {
                format!(
                    "only replicas reach the master; SENTINEL FAILOVER replaces it, or failover-timeout without a write: \
                     its silence is {members}"
                )
            });
        }
        if self.obstacle.is_none() {
            self.obstacle = self.topology.servers().find_map(|server| {
                let error = self.observed(&server.address)?.denial.as_ref()?;
                Some(format!("{} refuses this member: {error}", server.address))
            });
        }
    }

    fn commit(&mut self, mut topology: Topology, records: Vec<Record>) {
        assert!(self.request.is_none(), "one request is under way at a time");
        if self.options.has_old_members {
            topology.drop_health();
        }
        topology.version = self.topology.version + 1;
        self.request = Some(Request { turn: self.turn, topology: Some(topology.clone()) });
        self.actions.push(Action::Commit(Box::new(Change { term: self.term, topology, records })));
    }

    /// Sends a command if the server can get one now. Otherwise a later turn tries again.
    fn send(&mut self, address: &Address, command: Command) {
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
        if connection.proof_from <= self.proven {
            observed.begin(Some(command.clone()), self.turn, self.now);
            let server = address.clone();
            let is_master = *address == self.topology.master.address;
            let timeout = if is_master { self.options.connection_timeout() } else { self.options.request_timeout() };
            self.actions.push(Action::Send { server, connection: connection.number, command, timeout });
        } else if self.request.is_none() {
            self.request = Some(Request { turn: self.turn, topology: None });
            self.actions.push(Action::Prove);
        }
    }

    /// The result of a command of this stage. An error is forgotten after [`COMMAND_RETRY`].
    fn done(&self, address: &Address, command: &Command) -> Option<&Done> {
        let done = self.observed(address)?.done.as_ref()?;
        let is_recent = done.error.is_none() || self.now < done.at + COMMAND_RETRY;
        (done.command == *command && done.sent >= self.stage.turn && is_recent).then_some(done)
    }

    fn observed(&self, address: &Address) -> Option<&Observed> {
        self.servers.get(address)
    }

    /// The last answer of a server, if it comes from the process in the row and its connection is open.
    fn info(&self, server: &Server) -> Option<&Info> {
        self.observed(&server.address)?.info().filter(|info| info.run_id == server.run_id)
    }

    /// The same, unless the server has since been silent for `limit`.
    fn recent_info(&self, server: &Server, limit: Duration) -> Option<&Info> {
        self.info(server).filter(|_| self.silence(&server.address) < limit)
    }

    fn silence(&self, address: &Address) -> Duration {
        self.observed(address).map_or(Duration::ZERO, |observed| observed.silence(self.now))
    }

    /// The answer of a master that runs and has its role.
    fn healthy_master(&self) -> Option<&Info> {
        let info = self.recent_info(&self.topology.master, self.options.suspect_after());
        info.filter(|info| info.is_master() && self.fault.is_none())
    }
}
