//! Coverage counters and the trace of a run. Neither influences the run.

use node::{NodeId, PeerMessage};

use crate::clock::SECOND;
use crate::coverage::Coverage;

/// The names of the counters for the kinds of peer message.
const MESSAGES: [&str; 10] = [
    "consensus messages",
    "requests to leaders",
    "replies of leaders",
    "keepalives forwarded",
    "pings and their replies",
    "hashes compared",
    "repair messages",
    "reports of disk space",
    "reports of entries on all disks",
    "deltas announced, and their replies",
];

/// A callback that receives each line of the trace.
pub type Trace = Box<dyn FnMut(&str)>;

pub(super) struct Recorder {
    coverage: Coverage,
    trace: Option<Trace>,
    /// The timestamp of trace lines, in nanoseconds.
    now: u64,
    /// Turns and messages are too frequent for a lookup by name, so they have their own counters.
    turns: u64,
    messages: [u64; MESSAGES.len()],
}

impl Recorder {
    pub(super) fn new(trace: Option<Trace>) -> Recorder {
        Recorder { coverage: Coverage::default(), trace, now: 0, turns: 0, messages: [0; MESSAGES.len()] }
    }

    pub(super) fn coverage(&mut self) -> &mut Coverage {
        &mut self.coverage
    }

    pub(super) fn set_time(&mut self, now: u64) {
        self.now = now;
    }

    pub(super) fn count_turn(&mut self) {
        self.turns += 1;
    }

    /// Adds the counts of turns and messages to the coverage, at the end of a run.
    pub(super) fn flush_counts(&mut self) {
        self.coverage.add("turns", self.turns);
        for (name, count) in MESSAGES.into_iter().zip(self.messages) {
            self.coverage.add(name, count);
        }
    }

    pub(super) fn trace_client(&mut self, client: usize, text: impl FnOnce() -> String) {
        if self.is_traced() {
            self.trace(&format!("c{client}"), text);
        }
    }

    /// Writes a line of the trace, if tracing is on.
    pub(super) fn trace(&mut self, subject: &str, text: impl FnOnce() -> String) {
        if let Some(trace) = &mut self.trace {
            let seconds = self.now / SECOND;
            let rest = self.now % SECOND / 1000;
            trace(&format!("[{seconds:>5}.{rest:06}] {subject:<8} {}", text()));
        }
    }

    pub(super) fn is_traced(&self) -> bool {
        self.trace.is_some()
    }

    pub(super) fn trace_member(&mut self, id: NodeId, text: impl FnOnce() -> String) {
        if self.is_traced() {
            self.trace(&id.to_string(), text);
        }
    }

    pub(super) fn count_message(&mut self, message: &PeerMessage) {
        let kind = match message {
            PeerMessage::Raft(_) => 0,
            PeerMessage::Forward { .. } => 1,
            PeerMessage::ForwardResponse { .. } => 2,
            PeerMessage::Touch { .. } => 3,
            PeerMessage::Progress(_) | PeerMessage::BulkPing | PeerMessage::Ping { .. } | PeerMessage::Pong { .. } => 4,
            PeerMessage::Digest { .. } | PeerMessage::Compare { .. } | PeerMessage::Compared { .. } => 5,
            PeerMessage::WantState { .. } | PeerMessage::Repair(_) => 6,
            PeerMessage::Space { .. } | PeerMessage::HistoryRoom { .. } | PeerMessage::MemoryRoom(_) => 7,
            PeerMessage::Held { .. } => 8,
            PeerMessage::Announce { .. } | PeerMessage::Branched { .. } => 9,
            // Only front ends cause these.
            PeerMessage::Question { .. } | PeerMessage::Answer { .. } | PeerMessage::Unfit { .. } => return,
        };
        self.messages[kind] += 1;
    }
}
