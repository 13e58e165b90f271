//! The audit log: one line for each login, refusal and change, on the member of the client.
//!
//! | module | job |
//! |---|---|
//! | `record` | one line, and its JSON |
//! | `queue` | the lines that wait, with a bound for each protocol and kind |
//! | `recent` | the newest administrative lines, for the console |
//! | `writer` | the thread that writes them, and the rotation of the file |
//!
//! A line never holds a value or a secret. No client waits for the log. Until [`start`], and for the member's own work, nothing is recorded.

mod queue;
mod recent;
mod record;
mod writer;

use std::fmt::Display;
use std::time::SystemTime;

use node::{Failure, Handle, Meter, Operation, Reply};

pub use self::recent::{AdminLine, RecentLines};
use self::record::Record;
use self::writer::LOG;
pub use self::writer::{FAILING, Running, Settings, problem, recent, start};
use crate::Scope;

/// The lines that are recorded. Each level includes the one before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    /// None.
    Off,
    /// All kinds but [`Kind::Write`].
    Admin,
    /// All kinds.
    Writes,
}

/// The class of a line. A flood of one class drops no line of another.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A client has proven its password.
    Login,
    /// A client has a wrong password, or lacks a right.
    Refusal,
    /// A change of users, rights or members, a backup, or a load.
    Admin,
    /// Any other change.
    Write,
}

/// The end of a request.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It succeeded.
    Ok,
    /// Some of its items succeeded.
    Partial,
    /// The client lacks the right.
    Denied,
    /// It changed nothing, for another reason.
    Failed,
    /// The member does not know, or the client left before the answer.
    Unknown,
}

impl Outcome {
    /// [`Outcome::Ok`] or [`Outcome::Failed`].
    #[must_use]
    pub fn of(has_succeeded: bool) -> Outcome {
        if has_succeeded { Outcome::Ok } else { Outcome::Failed }
    }
}

impl From<&Failure> for Outcome {
    fn from(failure: &Failure) -> Outcome {
        if matches!(failure, Failure::NotApplied(_)) { Outcome::Failed } else { Outcome::Unknown }
    }
}

/// The line of a request under way. If it is dropped, the outcome is unknown: so a client hides no change by leaving.
/// All methods do nothing if the level leaves out its kind.
#[derive(Debug, Default)]
#[must_use = "a line without an end has the outcome unknown"]
pub struct Audit(Option<Box<Record>>);

impl Audit {
    /// A request to `protocol`, which may also be the admin address or the console.
    pub fn new(kind: Kind, protocol: &'static str, address: &dyn Display) -> Audit {
        Audit(is_on(kind).then(|| Box::new(Record::new(kind, protocol, address.to_string()))))
    }

    /// A request on a connection of this thread's protocol, by the connection's user.
    pub fn of_meter(kind: Kind, meter: &Meter) -> Audit {
        if !is_on(kind) {
            return Audit(None);
        }
        let Some(scope) = Scope::current() else { return Audit(None) };
        Audit::new(kind, scope.name, &meter.address).user(meter.user().unwrap_or_default())
    }

    /// The same for the client of a handle. Other handles get no line.
    pub fn of(kind: Kind, member: &Handle) -> Audit {
        member.meter().map_or(Audit(None), |meter| Audit::of_meter(kind, meter))
    }

    /// Whether the line is written. Decode nothing for one that is not.
    #[must_use]
    pub fn is_on(&self) -> bool {
        self.0.is_some()
    }

    /// Sets the user. An empty name is none.
    pub fn user(self, user: &str) -> Audit {
        self.with(|record| record.user = record::text(user.as_bytes()))
    }

    /// Sets the address that a trusted proxy or a broker reports.
    pub fn address(self, address: &dyn Display) -> Audit {
        self.with(|record| record.address = address.to_string())
    }

    /// Sets the name of the operation.
    pub fn operation(self, name: &str) -> Audit {
        self.with(|record| record.operation = record::text(name.as_bytes()))
    }

    /// Adds the name of a key, user or member. An empty name is none.
    pub fn subject(self, name: impl AsRef<[u8]>) -> Audit {
        self.with(|record| record.add_subject(name.as_ref()))
    }

    /// Adds several names.
    pub fn subjects<T: AsRef<[u8]>>(self, names: impl IntoIterator<Item = T>) -> Audit {
        self.with(|record| names.into_iter().for_each(|name| record.add_subject(name.as_ref())))
    }

    /// Forgets the names so far, because the answer has better ones.
    pub fn without_subjects(self) -> Audit {
        self.with(|record| (record.subjects, record.more_subjects) = Default::default())
    }

    /// Sets the operation, and adds its subject.
    pub fn named(self, operation: &Operation) -> Audit {
        if self.is_on() { self.operation(&operation.name()).subject(operation.subject()) } else { self }
    }

    /// Sets a revision that includes the change.
    pub fn revision(self, revision: u64) -> Audit {
        self.with(|record| record.revision = Some(revision))
    }

    /// Marks a failed login whose answer is delayed.
    pub fn slowed(self, is_slowed: bool) -> Audit {
        self.with(|record| record.is_slowed = is_slowed)
    }

    /// Writes the line.
    pub fn end(self, outcome: Outcome) {
        drop(self.with(|record| record.end(outcome)));
    }

    /// Writes the line of a request to the leader. `has_succeeded` reads the protocol's reply.
    pub fn decided(self, decided: &Result<Reply, Failure>, has_succeeded: impl FnOnce(&Reply) -> bool) {
        match decided {
            _ if !self.is_on() => {}
            Ok(reply) => self.revision(reply.view.revision()).end(Outcome::of(has_succeeded(reply))),
            Err(failure) => self.end(failure.into()),
        }
    }

    /// Writes no line, because the request was not applied and is sent again.
    pub fn discard(mut self) {
        self.0 = None;
    }

    fn with(mut self, change: impl FnOnce(&mut Record)) -> Audit {
        if let Some(record) = &mut self.0 {
            change(record);
        }
        self
    }
}

impl Drop for Audit {
    #[inline]
    fn drop(&mut self) {
        if let Some(record) = self.0.take()
            && let Some(log) = LOG.get()
        {
            log.push(Record { time: SystemTime::now(), ..*record });
        }
    }
}

fn is_on(kind: Kind) -> bool {
    LOG.get().is_some_and(|log| log.level >= if kind == Kind::Write { Level::Writes } else { Level::Admin })
}
