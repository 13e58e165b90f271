//! Pairing of requests that arrive steadily, but too far apart to meet in one entry.
//!
//! An entry costs every member a sync, messages and wake-ups, however small it is. At 500 writes a second on quick
//! disks, each write would get an entry of its own. So a single request waits for the next one, for at most [`WAIT`].
//!
//! It waits only if a partner is likely:
//!
//! - Many of the last requests arrived while another was unanswered. A client with one request at a time never causes
//!   that by itself.
//! - Its connection sent neither of the last two requests. One that did is waiting for each reply to send the next.
//! - If it arrives while an entry is in flight, it waits only for that commit. It may be the last of one client's burst.

use crate::clock::{Duration, Monotonic};
use crate::member::common::request::Source;

/// The longest wait for a partner. After a longer gap between two requests, the load is not steady.
const WAIT: Duration = Duration::from_millis(4);
/// Requests wait while this many of the last 16 have met another. Of paired requests, every second one does.
const MEETINGS_MIN: u32 = 5;

/// The recent arrivals of requests.
#[derive(Default)]
pub(super) struct Pairing {
    /// A bit for each of the last requests: whether it arrived while another was unanswered.
    meetings: u16,
    last_arrival: Monotonic,
    last_sources: [Option<Source>; 2],
    /// The finding of the last request, if it waits for a partner.
    waiting: Option<Company>,
}

/// The situation that a request finds at the leader.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Company {
    None,
    /// Other requests are decided and wait for their commit.
    InFlight,
    /// Other requests wait for the same entry.
    Queued,
}

impl Pairing {
    pub(super) fn arrived(&mut self, source: Source, company: Company, now: Monotonic) {
        if now.since(self.last_arrival) >= WAIT {
            self.meetings = 0;
        }
        self.meetings = self.meetings << 1 | u16::from(company != Company::None);
        self.last_arrival = now;

        let is_partner_likely = self.meetings.count_ones() >= MEETINGS_MIN;
        let is_in_a_hurry = self.last_sources.contains(&Some(source));
        self.waiting = (is_partner_likely && !is_in_a_hurry).then_some(company);
        self.last_sources = [Some(source), self.last_sources[0]];
    }

    /// The future time until which the queued request waits for a partner.
    pub(super) fn waits_until(&self, has_entry_in_flight: bool, now: Monotonic) -> Option<Monotonic> {
        let may_wait = match self.waiting? {
            Company::None => true,
            Company::InFlight => has_entry_in_flight,
            Company::Queued => false,
        };
        let until = self.last_arrival.saturating_add(WAIT);
        (may_wait && now < until).then_some(until)
    }
}

#[cfg(test)]
mod tests {
    use raft::NodeId;

    use super::*;
    use crate::member::common::request::Flow;

    /// Plays requests that arrive `gap` microseconds apart, and whose commits take 1.5 ms. Returns the clients of those
    /// that wait.
    fn waiting(pairing: &mut Pairing, gap: u64, clients: impl IntoIterator<Item = u64>) -> Vec<u64> {
        let mut waiting = Vec::new();
        for client in clients {
            let now = pairing.last_arrival + Duration::from_nanos(gap * 1000);
            let company = match pairing.waits_until(gap < 1500, now) {
                Some(_) => Company::Queued,
                None if gap < 1500 => Company::InFlight,
                None => Company::None,
            };
            pairing.arrived((NodeId(1), Flow::Client(client)), company, now);
            waiting.extend(pairing.waits_until(gap < 1500, now).map(|_| client));
        }
        waiting
    }

    #[test]
    fn a_lone_client_never_waits_even_if_it_changes_its_connection() {
        assert_eq!(waiting(&mut Pairing::default(), 1500, (0..100).map(|turn| turn % 3)), []);
    }

    #[test]
    fn the_last_request_of_a_burst_waits_for_no_timer() {
        let mut pairing = Pairing::default();
        for (round, client) in (0..100).flat_map(|round| (0..3).map(move |client| (round, client))) {
            let now = Monotonic::from_millis(round);
            let company = match pairing.waits_until(true, now) {
                _ if client == 0 => Company::None,
                Some(_) => Company::Queued,
                None => Company::InFlight,
            };
            pairing.arrived((NodeId(1), Flow::Client(client)), company, now);
            assert!(client < 2 || pairing.waits_until(false, now).is_none());
        }
    }

    #[test]
    fn steady_requests_go_in_pairs_until_one_waits_in_vain() {
        let mut pairing = Pairing::default();
        assert_eq!(waiting(&mut pairing, 1000, 1..=6), [5]);
        assert_eq!(waiting(&mut pairing, 2000, 7..=106).len(), 50);
        assert_eq!(waiting(&mut pairing, 4000, [107]), []);
        assert_eq!(waiting(&mut pairing, 2000, 108..200), []);
    }

    #[test]
    fn a_client_that_writes_without_pause_does_not_wait_for_its_neighbours() {
        let clients = (1..100).flat_map(|neighbour| [0, neighbour]);
        let waited = waiting(&mut Pairing::default(), 1000, clients);
        assert!(waited.len() > 90 && !waited.contains(&0), "{waited:?}");
    }
}
