//! Stall times of a connection, caused by its client or by the memory budget. It reads no clock: each check counts as one
//! interval, so a pause of the member counts against no client.

use std::time::Duration;

/// What holds a connection up at the moment of a check.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Stalls {
    /// The client has not read all of its output.
    pub(super) output: bool,
    /// The member waits for the rest of a request.
    pub(super) request: bool,
    /// The connection waits for memory.
    pub(super) memory: bool,
}

/// The time of each holdup since it last made progress.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Delays {
    pub(super) output: Duration,
    pub(super) request: Duration,
    pub(super) memory: Duration,
}

impl Delays {
    /// Counts one interval. Says why the connection ends, if a holdup has lasted for its limit.
    pub(super) fn check(
        &mut self,
        stalls: Stalls,
        interval: Duration,
        client_limit: Duration,
        memory_limit: Duration,
    ) -> Option<&'static str> {
        let all = [
            (stalls.output, &mut self.output, client_limit, "the client does not read its responses"),
            (stalls.request, &mut self.request, client_limit, "the client sent only a part of a request"),
            (stalls.memory, &mut self.memory, memory_limit, "limits.client_memory_bytes stays used up"),
        ];
        all.into_iter().find_map(|(is_held_up, delay, limit, reason)| {
            *delay += if is_held_up { interval } else { Duration::ZERO };
            (*delay > limit).then_some(reason)
        })
    }
}
