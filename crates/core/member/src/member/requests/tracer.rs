//! Collects the traces of slow requests.

use crate::RequestTrace;
use crate::member::common::event::RequestTag;

/// The traces since the last drain.
#[derive(Clone, Debug)]
pub(super) struct Tracer {
    /// The time of the present turn, in nanoseconds.
    pub(super) now: u64,
    /// The duration from which a request leaves a trace, in nanoseconds.
    pub(super) threshold: u64,
    pub(super) traces: Vec<(RequestTag, RequestTrace)>,
}

impl Default for Tracer {
    fn default() -> Tracer {
        Tracer { now: 0, threshold: u64::MAX, traces: Vec::new() }
    }
}

impl Tracer {
    /// Records the trace of requests that are answered in this turn, if they were slow.
    pub(super) fn finish(&mut self, tags: impl IntoIterator<Item = RequestTag>, trace: RequestTrace) {
        if self.now.saturating_sub(trace.posted) >= self.threshold {
            self.traces.extend(tags.into_iter().map(|tag| (tag, trace)));
        }
    }
}
