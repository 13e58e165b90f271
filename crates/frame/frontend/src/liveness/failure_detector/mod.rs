//! The failure detector for outside processes, such as brokers: it finds dead ones before their leases end.
//!
//! A closed connection proves nothing, since the network may have reset it. A port refuses connections only if nothing listens there, so
//! a process that is slow, paused or cut off never does. The detector therefore *examines* a process after a [`Trigger`]: it probes the
//! process, and ends with a [`Verdict`]. Leases stay the timers of heartbeats, and decide each case that the probes leave open.
//!
//! | part | job |
//! |---|---|
//! | [`Policy`], [`Monitor`] | a protocol's rules, its live processes, its probe, and its action on a verdict |
//! | [`Detector`] | the decisions as a plain value: events and the time go in, probes and verdicts come out |
//! | [`FailureDetector`] | the driver: tasks and timers |
//! | [`Witness`], [`Witnesses`] | probes by other members: they confirm a death, or make a leader that is cut off hand over |

mod blind_spots;
mod detector;
mod driver;
mod testimony;
#[cfg(test)]
mod tests;
#[cfg(test)]
mod witness_tests;
mod witnesses;

use std::fmt;
use std::net::IpAddr;
use std::time::Duration;

pub use self::detector::{Action, Detector};
pub use self::driver::{ConnectionGuard, FailureDetector, Monitor, probe_port};
pub use self::testimony::Testimony;
pub use self::witnesses::{Witness, Witnesses, leader_cannot_reach};

/// The rules of one protocol.
#[derive(Clone, Copy, Debug)]
pub struct Policy {
    /// If off, connections are still counted, but no process is probed.
    pub is_enabled: bool,
    /// Refused probes in a row that give [`Finding::Refused`]. A live process connects again in between.
    pub refusals: u32,
    /// Unanswered probes in a row that give [`Finding::Unresponsive`]. `None`: no number of them does.
    pub timeouts: Option<u32>,
    /// The pause between two probes of one process.
    pub interval: Duration,
    /// For this time after its last connection, a process is probed again although it answers: the system closes the ports of a large
    /// process late. There is always one probe, and one series of refusals or timeouts can end after the window.
    pub window: Duration,
    /// From this number on, live processes without a connection get [`Finding::MassLoss`] if they outnumber the connected ones. `None`:
    /// never. It holds for [`Trigger::Disconnected`] only.
    pub mass_loss: Option<usize>,
    /// The least time between the beginnings of two examinations of one process for missed heartbeats.
    pub repeat_after: Duration,
}

/// The event that begins an examination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Trigger {
    /// The last connection of the process to this member closed.
    Disconnected,
    /// Its heartbeats are overdue.
    MissedHeartbeats,
}

/// A request to probe a process once.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Probe<K> {
    /// The process.
    pub key: K,
    /// The reason for the probe.
    pub trigger: Trigger,
    /// The source address of the newest connection of the process.
    pub source: Option<IpAddr>,
    /// Tells the result of this probe from that of an earlier examination.
    id: u64,
}

/// The reaction of a process to a probe.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// It accepted the connection, or answered the request.
    Answered,
    /// Its host refused the connection.
    Refused,
    /// The probe timed out, or failed in any other way.
    Unanswered,
    /// Its name has no known address, so there was no probe. This is never evidence of a failure.
    Unresolved,
}

/// The result of a [`Probe`].
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ProbeResult {
    /// The reaction of the process.
    pub outcome: Outcome,
    /// The addresses that were tried, for the evidence.
    pub target: String,
}

/// The conclusion of an examination.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Finding {
    /// The ports of the process refuse connections: it is dead.
    Refused,
    /// The process does not answer: it hangs, or it is cut off from most members.
    Unresponsive,
    /// The probes prove nothing, or the other members do not confirm them. The lease of the process decides.
    Inconclusive,
    /// Most processes lost their connections, so the cause may be at this member. Their leases decide.
    MassLoss {
        /// Live processes that lost their last connection.
        lost: usize,
        /// Live processes with a connection.
        connected: usize,
    },
}

/// The end of an examination.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Verdict<K> {
    /// The process.
    pub key: K,
    /// The conclusion.
    pub finding: Finding,
    /// The facts behind it.
    pub evidence: Evidence,
}

/// The measured facts behind a verdict. As text, they fit the record of a decision.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Evidence {
    /// The event that began the examination.
    pub trigger: Trigger,
    /// The time from the last connection or heartbeat to the verdict.
    pub elapsed: Duration,
    /// The result of the last probe, if there was one.
    pub last: Option<ProbeResult>,
    /// The number of probes in a row with that outcome.
    pub repeats: u32,
    /// The view of the other members, if they were asked.
    pub testimony: Option<Testimony>,
}

impl fmt::Display for Evidence {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.last {
            None => write!(formatter, "no probe")?,
            Some(ProbeResult { outcome, target }) => {
                let (verb, noun) = match outcome {
                    Outcome::Answered => ("answered", "probe"),
                    Outcome::Refused => ("refused", "connection"),
                    Outcome::Unanswered => ("did not answer", "probe"),
                    Outcome::Unresolved => ("got no address in", "look-up"),
                };
                let plural = if self.repeats == 1 { "" } else { "s in a row" };
                write!(formatter, "{target} {verb} {} {noun}{plural}", self.repeats)?;
            }
        }
        let event = match self.trigger {
            Trigger::Disconnected => "the last connection closed",
            Trigger::MissedHeartbeats => "the last heartbeat",
        };
        write!(formatter, ", {} ms after {event}", self.elapsed.as_millis())?;
        self.testimony.iter().try_for_each(|testimony| write!(formatter, ", {testimony}"))
    }
}
