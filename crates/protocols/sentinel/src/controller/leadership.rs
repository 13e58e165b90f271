//! Proofs of leadership and commits of the row. One is under way at a time, and a commit also counts as a proof.

use std::time::Duration;

use super::{Topology, Turn};

/// The wait after a failed commit or proof.
const DECISION_RETRY: Duration = Duration::from_millis(100);

#[derive(Clone, Debug)]
pub(super) struct Leadership {
    /// The proof or commit under way.
    request: Option<Request>,
    /// The turn in which the last successful proof or commit began.
    proven: Turn,
    retry_at: Duration,
}

#[derive(Clone, Debug)]
struct Request {
    turn: Turn,
    /// `None` for a proof.
    topology: Option<Topology>,
}

impl Leadership {
    pub(super) fn new(now: Duration) -> Leadership {
        Leadership { request: None, proven: 0, retry_at: now }
    }

    pub(super) fn is_idle(&self) -> bool {
        self.request.is_none()
    }

    pub(super) fn is_proven_since(&self, turn: Turn) -> bool {
        turn <= self.proven
    }

    pub(super) fn retry_at(&self) -> Duration {
        self.retry_at
    }

    /// Begins the commit of `topology`, or a proof if that is `None`.
    pub(super) fn begin(&mut self, turn: Turn, topology: Option<Topology>) {
        assert!(self.request.is_none(), "one request is under way at a time");
        self.request = Some(Request { turn, topology });
    }

    /// Ends the request, and returns the row if one was committed.
    pub(super) fn finish(&mut self, is_success: bool, now: Duration) -> Option<Topology> {
        match self.request.take() {
            Some(request) if is_success => {
                self.proven = request.turn;
                request.topology
            }
            _ => {
                self.retry_at = now + DECISION_RETRY;
                None
            }
        }
    }
}
