//! Collects the traces of slow requests.

use crate::RequestTrace;
use crate::clock::{Duration, Monotonic};
use crate::member::common::event::RequestTag;

/// The traces since the last drain.
#[derive(Clone, Debug)]
pub(super) struct Tracer {
    /// The time of the present turn.
    pub(super) now: Monotonic,
    /// The duration from which a request leaves a trace.
    pub(super) threshold: Duration,
    pub(super) traces: Vec<(RequestTag, RequestTrace)>,
}

impl Default for Tracer {
    fn default() -> Tracer {
        Tracer { now: Monotonic::START, threshold: Duration::MAX, traces: Vec::new() }
    }
}

impl Tracer {
    /// Records the trace of requests that are answered in this turn, if they were slow.
    pub(super) fn finish(&mut self, tags: impl IntoIterator<Item = RequestTag>, trace: RequestTrace) {
        if self.now.since(Monotonic::from_nanos(trace.posted)) >= self.threshold {
            self.traces.extend(tags.into_iter().map(|tag| (tag, trace)));
        }
    }
}
