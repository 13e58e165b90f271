//! Observations of one server: its last answer, its silence, its connection and its last command.

use std::time::Duration;

use super::lag::Progress;
use super::{Command, Info, Options, Reply, Turn};

/// Refusals in a row that stand for a verdict, if the server never answered. The failure detector knows only lost connections.
const REFUSALS: u32 = 3;
/// A command that fails this often in a row without an answer counts as rejected.
const SEND_FAILURES: u32 = 5;
/// The least time between an answer and the poll for a closed connection. A proxy may close each connection at once.
const RECONNECT: Duration = Duration::from_millis(10);

/// An answer to `INFO`.
#[derive(Clone, Debug)]
pub(super) struct Sample {
    pub(super) info: Info,
    pub(super) is_foreign: bool,
    /// The turn and the time of the request. The answer shows all that happened before.
    pub(super) asked: Turn,
    pub(super) asked_at: Duration,
}

#[derive(Clone, Copy, Debug)]
pub(super) struct Connection {
    pub(super) number: u64,
    /// A command needs a proof of leadership that began in this turn or later.
    pub(super) proof_from: Turn,
}

/// The request under way.
#[derive(Clone, Debug)]
pub(super) struct Pending {
    pub(super) command: Option<Command>,
    turn: Turn,
    at: Duration,
}

/// A command that the server has run or rejected.
#[derive(Clone, Debug)]
pub(super) struct Done {
    pub(super) command: Command,
    pub(super) error: Option<String>,
    /// The server's offset right after the command.
    pub(super) offset: u64,
    pub(super) sent: Turn,
    pub(super) at: Duration,
}

/// The state of [`Command::Relink`] on a replica, during one silence of the master.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum LinkTest {
    #[default]
    Untested,
    /// The replica closed its link at this time.
    Closed(Duration),
    Rejected,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Observed {
    pub(super) sample: Option<Sample>,
    /// The last answer of this process without a link and with all its data. It shows what a full copy has erased.
    pub(super) before_link: Option<Info>,
    /// This process has been a replica of nothing.
    pub(super) was_detached: bool,
    /// The connection of `sample`, until it closes or a request fails.
    pub(super) connection: Option<Connection>,
    pub(super) pending: Option<Pending>,
    pub(super) done: Option<Done>,
    /// The time of the next poll, if it is earlier than the interval gives.
    pub(super) due: Option<Duration>,
    pub(super) replied_at: Duration,
    /// The time of the first request since the last answer.
    pub(super) silent_since: Option<Duration>,
    /// Since this time, all answers came promptly.
    pub(super) reachable_since: Duration,
    /// The time of the first answer of this process.
    pub(super) process_since: Duration,
    /// The uptime of this process at its last answer during a load.
    pub(super) loading_uptime: Duration,
    /// The time of the first answer of this process after its load.
    pub(super) loaded_since: Option<Duration>,
    /// The turn of that answer.
    pub(super) loaded_in: Turn,
    /// The last time at which a replica was linked to its master. The master's faults move it, so they do not count.
    pub(super) linked_at: Duration,
    /// Since this time, the server reports the role of a replica.
    pub(super) replica_since: Option<Duration>,
    /// The turn of the first answer as a master, if the process was a replica before.
    pub(super) promoted_in: Option<Turn>,
    /// The turn of the last answer with a link, and of the first answer without one since then.
    pub(super) linked_in: Turn,
    pub(super) unlinked_since: Option<Turn>,
    pub(super) progress: Progress,
    /// Since this time, the server refuses writes.
    unwritable_since: Option<Duration>,
    /// The last time at which a command was to close the clients of a replica.
    pub(super) clients_closed_at: Duration,
    /// The result of the last `CONFIG REWRITE` of this process, and the time of the last attempt.
    pub(super) rewrite: Option<Result<(), String>>,
    pub(super) rewritten_at: Duration,
    pub(super) link_test: LinkTest,
    /// The turn in which the server was first seen to differ from the row.
    pub(super) deviation: Option<Turn>,
    /// The last time at which the server rejected its promotion.
    pub(super) rejected_at: Option<Duration>,
    /// The text of the last reply, if that was [`Reply::Denied`].
    pub(super) denial: Option<String>,
    /// The text of the last [`Reply::Failed`] since the last answer.
    pub(super) failure: Option<String>,
    /// [`Reply::Refused`] in a row.
    pub(super) refusals: u32,
    /// The turn in which the last finished request began.
    pub(super) last_asked: Turn,
    send_failures: u32,
    verdict: Option<String>,
}

impl Observed {
    pub(super) fn new(now: Duration) -> Observed {
        Observed { due: Some(now), linked_at: now, ..Observed::default() }
    }

    /// The last answer, while its connection is open.
    pub(super) fn info(&self) -> Option<&Info> {
        self.connection.and(self.sample.as_ref()).map(|sample| &sample.info)
    }

    pub(super) fn is_foreign(&self) -> bool {
        self.sample.as_ref().is_some_and(|sample| sample.is_foreign)
    }

    /// Whether the last answer shows all that happened up to `turn`.
    pub(super) fn is_fresh(&self, turn: Turn) -> bool {
        self.connection.is_some() && self.sample.as_ref().is_some_and(|sample| sample.asked >= turn)
    }

    pub(super) fn is_idle(&self) -> bool {
        self.pending.is_none()
    }

    pub(super) fn silence(&self, now: Duration) -> Duration {
        self.silent_since.map_or(Duration::ZERO, |since| now.saturating_sub(since))
    }

    /// The time for which this process has answered with its data loaded.
    pub(super) fn ready_for(&self, now: Duration) -> Duration {
        self.loaded_since.map_or(Duration::ZERO, |since| now.saturating_sub(since))
    }

    /// The evidence that no process listens at the address. A verdict may be late, so the last poll must agree with it.
    pub(super) fn death(&self) -> Option<&str> {
        let is_unreached = self.sample.is_none() && self.refusals >= REFUSALS;
        let verdict = if self.refusals > 0 { self.verdict.as_deref() } else { None };
        verdict.or(is_unreached.then_some("the port refused each connection of this leader"))
    }

    /// The error with which the server has refused writes for `time`.
    pub(super) fn lasting_write_error(&self, time: Duration) -> Option<&str> {
        let sample = self.sample.as_ref()?;
        let is_lasting = sample.asked_at.saturating_sub(self.unwritable_since?) >= time;
        if is_lasting { sample.info.write_error.as_deref() } else { None }
    }

    /// The times that a stall of the member moves.
    pub(super) fn timers(&mut self) -> impl Iterator<Item = &mut Duration> {
        let closed_at = if let LinkTest::Closed(time) = &mut self.link_test { Some(time) } else { None };
        let goal_since = self.progress.goal.as_mut().map(|goal| &mut goal.since);
        let optional = [
            self.unwritable_since.as_mut(),
            goal_since,
            self.silent_since.as_mut(),
            self.replica_since.as_mut(),
            self.loaded_since.as_mut(),
            closed_at,
        ];
        optional.into_iter().flatten().chain([&mut self.linked_at, &mut self.process_since])
    }

    /// Asks for a poll at `time` or earlier.
    pub(super) fn poll_by(&mut self, time: Duration) {
        self.due = Some(self.due.map_or(time, |due| due.min(time)));
    }

    /// Notes that the server differs from the row, and returns the turn in which that began. A deposed leader sees its successor's work as
    /// such a difference, so the correction needs a new proof.
    pub(super) fn deviate(&mut self, turn: Turn) -> Turn {
        if let (None, Some(connection)) = (self.deviation, &mut self.connection) {
            connection.proof_from = turn;
        }
        *self.deviation.get_or_insert(turn)
    }

    pub(super) fn begin(&mut self, command: Option<Command>, turn: Turn, now: Duration) {
        assert!(self.is_idle(), "one request is under way for each server");
        self.pending = Some(Pending { command, turn, at: now });
        self.silent_since.get_or_insert(now);
        self.due = None;
    }

    pub(super) fn lose_connection(&mut self) {
        if self.connection.take().is_some() {
            self.poll_by(self.replied_at + RECONNECT);
        }
    }

    pub(super) fn take_verdict(&mut self, evidence: String, now: Duration) {
        self.verdict = Some(evidence);
        if self.refusals == 0 {
            self.poll_by(now);
        }
    }

    pub(super) fn take(&mut self, reply: Reply, turn: Turn, now: Duration, options: &Options) {
        let Some(pending) = self.pending.take() else { return };
        self.refusals = if reply == Reply::Refused { self.refusals.saturating_add(1) } else { 0 };
        self.denial = None;
        self.last_asked = pending.turn;

        match reply {
            Reply::Answered { connection: number, info, error, is_foreign } => {
                if self.sample.is_none() || self.silence(now) > options.down_after / 2 {
                    self.reachable_since = now;
                }
                if self.connection.is_none_or(|connection| connection.number != number) {
                    self.connection = Some(Connection { number, proof_from: turn });
                }
                self.take_answer(
                    Sample { info: *info, is_foreign, asked: pending.turn, asked_at: pending.at },
                    turn,
                    now,
                );
                self.finish(pending, error, now);
            }
            Reply::Denied(error) => {
                self.connection = None;
                self.silent_since = None;
                self.verdict = None;
                self.fail(pending, &error, now);
                self.denial = Some(error);
            }
            Reply::Refused => self.fail(pending, "the port refuses connections", now),
            Reply::Unresolved(error) | Reply::Failed(error) => {
                self.fail(pending, &error, now);
                self.failure = Some(error);
            }
        }
        self.replied_at = now;
    }

    fn take_answer(&mut self, sample: Sample, turn: Turn, now: Duration) {
        if self.sample.as_ref().is_none_or(|last| last.info.run_id != sample.info.run_id) {
            self.process_since = now;
            self.loading_uptime = Duration::ZERO;
            self.loaded_since = None;
            self.done = None;
            self.deviation = None;
            self.rejected_at = None;
            self.replica_since = None;
            self.promoted_in = None;
            self.unwritable_since = None;
            self.rewrite = None;
            self.before_link = None;
            self.was_detached = false;
        } else if let Some(last) = self.sample.take_if(|last| !last.info.is_linked() && !last.info.is_loading) {
            self.before_link = Some(last.info);
        }

        let info = &sample.info;
        if info.is_loading {
            self.loading_uptime = info.uptime;
            self.loaded_since = None;
        } else if self.loaded_since.is_none() {
            self.loaded_since = Some(now);
            self.loaded_in = turn;
        }
        self.was_detached |= info.is_detached();
        self.promoted_in = if info.is_master() { self.promoted_in.or(self.replica_since.map(|_| turn)) } else { None };
        self.unwritable_since = info.write_error.as_ref().map(|_| self.unwritable_since.unwrap_or(now));
        if info.is_linked() {
            self.linked_in = turn;
            self.unlinked_since = None;
        } else {
            self.unlinked_since.get_or_insert(turn);
        }
        if info.rewrite.is_some() {
            self.rewrite = info.rewrite.clone();
            self.rewritten_at = now;
        }
        self.replica_since = if sample.info.is_master() { None } else { self.replica_since.or(Some(now)) };
        self.silent_since = None;
        self.verdict = None;
        self.failure = None;
        self.sample = Some(sample);
    }

    fn fail(&mut self, pending: Pending, error: &str, now: Duration) {
        self.lose_connection();
        if pending.command.is_some() {
            self.send_failures += 1;
            if self.send_failures >= SEND_FAILURES {
                self.finish(pending, Some(error.to_owned()), now);
            }
        }
    }

    /// Notes the result of the command, if the request had one. `EXEC` can succeed without the effect, so `INFO` must show it.
    fn finish(&mut self, pending: Pending, error: Option<String>, now: Duration) {
        let (Some(command), Some(Sample { info, .. })) = (pending.command, &self.sample) else { return };
        let error = error.or_else(|| (!command.shows_in(info)).then(|| "INFO does not show the change".to_owned()));
        if error.is_some() && matches!(command, Command::Promote { .. }) {
            self.rejected_at = Some(now);
        }
        if command == Command::Relink {
            self.link_test = if error.is_some() { LinkTest::Rejected } else { LinkTest::Closed(now) };
        }
        if matches!(command, Command::CloseClients | Command::Repoint(_)) {
            self.clients_closed_at = now;
        }
        // A failover still needs the result of the command before these two.
        match command {
            Command::CloseClients => {}
            Command::Rewrite => self.rewritten_at = now,
            _ => self.done = Some(Done { command, error, offset: info.offset, sent: pending.turn, at: now }),
        }
        self.send_failures = 0;
    }
}
