//! Recent latencies of the disk and of the peers, for the diary. No decision depends on them.

use std::collections::{BTreeMap, VecDeque};

use raft::{NodeId, Ticket};

use crate::clock::{Duration, Monotonic};
use crate::diary::DiskFacts;
use crate::{Histogram, Now};

/// The length of a measuring window. The worst sync is the maximum over the current and the previous window.
const WORST_SPAN: Duration = Duration::from_secs(30);
/// The interval between pings.
const PING_EVERY: Duration = Duration::from_secs(1);
/// The time after which an unanswered ping is repeated. The peer may have received the ping before its own connection
/// was ready, and then sent no response.
const PING_RETRY: Duration = Duration::from_secs(5);
/// The age beyond which a round trip is no longer reported.
const ROUND_TRIP_AGE_MAX: Duration = Duration::from_secs(10);

/// How long writes of the log take.
#[derive(Clone, Debug, Default)]
pub(super) struct Disk {
    /// The duration of the newest write.
    newest: Option<Duration>,
    /// The longest write of the current window, which started at `span_began`.
    worst: Duration,
    /// The longest write of the previous window.
    worst_before: Duration,
    span_began: Monotonic,
    /// The writes in flight, each with its start time.
    waiting: VecDeque<(Ticket, Monotonic)>,
}

impl Disk {
    /// Records the duration of the newest write, and of the slowest write since the last report.
    pub(super) fn synced(&mut self, newest: Duration, worst: Duration, now: Now) {
        let elapsed = now.monotonic().since(self.span_began);
        if elapsed >= WORST_SPAN {
            self.worst_before = if elapsed < WORST_SPAN * 2 { self.worst } else { Duration::ZERO };
            self.worst = Duration::ZERO;
            self.span_began = now.monotonic();
        }
        self.newest = Some(newest);
        self.worst = self.worst.max(worst).max(newest);
    }

    /// Records the start of a write.
    pub(super) fn began(&mut self, ticket: Ticket, now: Now) {
        self.waiting.push_back((ticket, now.monotonic()));
    }

    /// This write and all before it are durable.
    pub(super) fn ended(&mut self, ticket: Ticket) {
        while self.waiting.front().is_some_and(|&(waiting, _)| waiting <= ticket) {
            self.waiting.pop_front();
        }
    }

    pub(super) fn facts(&self, now: Now) -> Option<DiskFacts> {
        let waiting = self.waiting.front().map(|&(_, since)| microseconds(now.monotonic().since(since)));
        if self.newest.is_none() && waiting.is_none() {
            return None;
        }
        let recent = now.monotonic().since(self.span_began) < WORST_SPAN * 2;
        let worst = if recent { self.worst.max(self.worst_before) } else { Duration::ZERO };
        let newest = self.newest.unwrap_or_default();
        Some(DiskFacts {
            newest_microseconds: microseconds(newest),
            worst_microseconds: microseconds(worst.max(newest)),
            waiting_microseconds: waiting,
        })
    }
}

/// How long the other members take to answer a ping, the time that it waits in both members included.
#[derive(Clone, Debug, Default)]
pub(super) struct RoundTrips {
    /// The time of the next round of pings.
    due: Monotonic,
    last_number: u64,
    /// Pings that were not answered yet.
    pending: BTreeMap<NodeId, PendingPing>,
    /// The newest round trip, and when it ended.
    newest: BTreeMap<NodeId, (Duration, Monotonic)>,
    /// All round trips to each peer.
    all: BTreeMap<NodeId, Histogram>,
}

/// An unanswered ping.
#[derive(Clone, Copy, Debug)]
struct PendingPing {
    /// The number of the newest ping, which was sent at the time `at`.
    number: u64,
    at: Monotonic,
    /// When the first unanswered ping was sent.
    since: Monotonic,
}

impl RoundTrips {
    /// Starts a round of pings if one is due, and returns its number.
    pub(super) fn due(&mut self, now: Now) -> Option<u64> {
        if now.monotonic() < self.due {
            return None;
        }
        self.due = now.monotonic() + PING_EVERY;
        self.last_number += 1;
        Some(self.last_number)
    }

    /// Makes the next round due at once, for a newly connected peer.
    pub(super) fn ping_soon(&mut self) {
        self.due = Monotonic::START;
    }

    /// Returns whether to ping this connected peer, and records the ping if so. An unanswered ping blocks the next one
    /// for [`PING_RETRY`].
    pub(super) fn start_ping(&mut self, peer: NodeId, number: u64, now: Now) -> bool {
        let at = now.monotonic();
        let waiting = self.pending.get(&peer).copied();
        if waiting.is_some_and(|ping| at.since(ping.at) < PING_RETRY) {
            return false;
        }
        let since = waiting.map_or(at, |ping| ping.since);
        self.pending.insert(peer, PendingPing { number, at, since });
        true
    }

    /// A peer answered the ping of this number.
    pub(super) fn answered(&mut self, peer: NodeId, number: u64, now: Now) {
        let Some(&ping) = self.pending.get(&peer) else { return };
        if ping.number == number {
            self.pending.remove(&peer);
            let took = now.monotonic().since(ping.at);
            self.newest.insert(peer, (took, now.monotonic()));
            self.all.entry(peer).or_default().note(took.as_nanos());
        }
    }

    /// Forgets the pending ping of a peer whose connection was lost.
    pub(super) fn lost(&mut self, peer: NodeId) {
        self.pending.remove(&peer);
    }

    /// All round trips to this peer.
    pub(super) fn all(&self, peer: NodeId) -> Histogram {
        self.all.get(&peer).copied().unwrap_or_default()
    }

    /// The newest round trip to this peer, in microseconds.
    pub(super) fn newest(&self, peer: NodeId, now: Now) -> Option<u64> {
        let &(took, at) = self.newest.get(&peer)?;
        (now.monotonic().since(at) <= ROUND_TRIP_AGE_MAX).then(|| microseconds(took))
    }

    /// The age of the oldest unanswered ping to this peer, in microseconds.
    pub(super) fn unanswered(&self, peer: NodeId, now: Now) -> Option<u64> {
        self.pending.get(&peer).map(|ping| microseconds(now.monotonic().since(ping.since)))
    }
}

fn microseconds(time: Duration) -> u64 {
    (time.as_nanos() + 500) / 1000
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_peer_whose_answer_is_lost_is_asked_again_after_a_while() {
        let peer = NodeId(2);
        let mut round_trips = RoundTrips::default();
        let mut pings = Vec::new();
        let at = |second: u64| Now {
            nanoseconds: Duration::from_secs(second).as_nanos(),
            unix_milliseconds: 0,
            microseconds: 0,
        };
        for second in 1..12 {
            let number = round_trips.due(at(second)).expect("a ping is due every second");
            if round_trips.start_ping(peer, number, at(second)) {
                pings.push((second, number));
            }
        }
        assert_eq!(pings, [(1, 1), (6, 6), (11, 11)]);
        assert_eq!(round_trips.unanswered(peer, at(12)), Some(11_000_000), "measured from the first ping");
        // Only the response to the newest ping counts, measured from that ping.
        round_trips.answered(peer, 6, at(12));
        assert_eq!(round_trips.all(peer).count(), 0);
        round_trips.answered(peer, 11, at(12));
        assert_eq!((round_trips.all(peer).count(), round_trips.newest(peer, at(12))), (1, Some(1_000_000)));
        assert_eq!(round_trips.unanswered(peer, at(12)), None);
    }
}
