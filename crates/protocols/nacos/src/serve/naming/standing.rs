//! Decides when a client must connect again after a failed publication. Reads no clock: it counts renewals of the lease.
//!
//! Clients register all their instances on each new connection. Go's client does so once, and does not repeat a failed request.

use std::collections::BTreeSet;
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use registry::ServiceName;

/// Renewals with a leader in which the client may repeat a failed request by itself.
const AFTER_FAILURE: u32 = 3;
/// Renewals in which a client may follow a reset.
const AFTER_RESET: u32 = 2;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Step {
    Keep,
    /// Ask the client to move.
    Reset,
    /// It has not moved: close its connection.
    Close,
}

/// The recent past of one connection.
#[derive(Default)]
pub(super) struct Standing {
    /// Hashes of the services whose last publication has no decision of the leader.
    undecided: BTreeSet<u64>,
    /// Renewals in a row with a leader and a failed publication.
    after_failure: u32,
    /// Renewals since the reset.
    after_reset: Option<u32>,
}

impl Standing {
    /// Notes the start of a publication. At most `limit` services are remembered.
    pub(super) fn begin(&mut self, service: &ServiceName, limit: u64) {
        if (self.undecided.len() as u64) < limit {
            self.undecided.insert(hash(service));
        }
    }

    /// Notes that a publication is stored, or refused for good.
    pub(super) fn decided(&mut self, service: &ServiceName) {
        self.undecided.remove(&hash(service));
    }

    /// Counts one renewal.
    pub(super) fn renew(&mut self, has_leader: bool, is_publishing: bool) -> Step {
        if let Some(renewals) = &mut self.after_reset {
            *renewals += 1;
            return if *renewals >= AFTER_RESET { Step::Close } else { Step::Keep };
        }
        let has_failed = has_leader && !is_publishing && !self.undecided.is_empty();
        self.after_failure = if has_failed { self.after_failure + 1 } else { 0 };
        if self.after_failure < AFTER_FAILURE {
            return Step::Keep;
        }
        self.after_reset = Some(0);
        Step::Reset
    }
}

fn hash(service: &ServiceName) -> u64 {
    let mut hasher = DefaultHasher::new();
    service.hash(&mut hasher);
    hasher.finish()
}

#[cfg(test)]
mod tests {
    use super::Step::{Close, Keep, Reset};
    use super::*;

    #[test]
    fn a_client_connects_again_unless_it_repeats_each_failed_request() {
        let mut standing = Standing::default();
        let [a, b] = ["a", "b"].map(|name| ServiceName::new("n", "g", name));
        standing.begin(&a, 10);
        assert_eq!(
            [true, true, true, false, false].map(|is_publishing| standing.renew(true, is_publishing)),
            [Keep; 5]
        );
        standing.decided(&a);
        assert_eq!([(); 5].map(|()| standing.renew(true, false)), [Keep; 5]);
        standing.begin(&a, 10);
        standing.begin(&b, 10);
        standing.decided(&b);
        assert_eq!([(); 5].map(|()| standing.renew(false, false)), [Keep; 5]);
        assert_eq!([(); 5].map(|()| standing.renew(true, false)), [Keep, Keep, Reset, Keep, Close]);
    }
}
