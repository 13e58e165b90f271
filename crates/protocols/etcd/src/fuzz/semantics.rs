//! Requests that can be read are decided, one upon the other, by a leader with a follower: whatever they ask for, the
//! leader answers, the follower ends equal, and a refusal writes nothing.

use super::whatever_comes;
use crate::prepare::tests::Ensemble;

/// Requests after which a state begins anew, so that what it holds stays small, and most requests find it open.
const STATE_REQUESTS: usize = 40;

/// Memory that one decision may take: a transaction may read all that there is 128 times over.
const DECISION_BYTES: u64 = 256 * 1024 * 1024;

#[test]
fn whatever_is_asked_is_decided_or_refused_within_bounds() {
    let mut ensemble = Ensemble::new();
    let mut decided = 0;
    let mut refused = 0;
    whatever_comes("requests", 4000, (DECISION_BYTES, 0), |_, bytes| {
        if (decided + refused) % STATE_REQUESTS == STATE_REQUESTS - 1 {
            ensemble = Ensemble::new();
        }
        let reply = ensemble.decide_bytes(bytes);
        if reply.first() == Some(&0) { decided += 1 } else { refused += 1 }
    });
    // Once authentication is on, or an alarm stands, most is refused until the state begins anew.
    assert!(decided > 100 && refused > 100, "{decided} were decided and {refused} refused: one kind is too rare");
}
