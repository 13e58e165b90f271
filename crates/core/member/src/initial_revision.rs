//! Initial revision of a new ensemble.
//!
//! Clients remember the newest revision that they saw, and refuse a server that is behind it. So an ensemble that
//! replaces another one can begin at a higher revision. Each *founder* (initial member) then begins with the same
//! snapshot of an empty state, and every later member gets that state from the leader.
//!
//! Invariant: **the founders begin at one revision.** Until the first leader chooses the ensemble ID, a founder's
//! handshake carries a *mark* instead: a constant in the upper 32 bits, and a checksum of the revision in the lower 32.
//! The ensemble ID keeps that lower half. Members whose lower halves differ refuse each other. Members that begin with
//! a restored backup derive the mark from its content.

/// The upper half of every mark.
const MARK: u64 = 0xb391_5e7a << 32;
const LOWER_HALF: u64 = 0xffff_ffff;
/// The placeholder for the ID of an ensemble that begins at this revision.
#[must_use]
pub fn mark(revision: u64) -> u64 {
    MARK | u64::from(crc32c::crc32c(&revision.to_le_bytes()))
}

/// Whether `identity` is a mark, and not a final ensemble ID.
pub fn is_mark(identity: u64) -> bool {
    identity & !LOWER_HALF == MARK
}

/// Derives the ensemble ID from `random`. If the previous identity `before` is a mark, the ID keeps its lower half.
pub fn number(before: u64, random: u64) -> u64 {
    let number = if is_mark(before) { random & !LOWER_HALF | before & LOWER_HALF } else { random };
    // The ID must be neither a mark nor 0, which means "no ID yet".
    if is_mark(number) { number ^ 1 << 63 } else { number.max(1) }
}

/// Whether the identities of two members show that they begin at different revisions.
pub fn differ(one: u64, other: u64) -> bool {
    (is_mark(one) || is_mark(other)) && one & LOWER_HALF != other & LOWER_HALF
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::NodeId;
    use crate::member::{PeerKind, Peers};

    #[test]
    fn only_founders_of_one_revision_and_their_ensemble_agree() {
        let high = mark(1 << 40);
        let higher = mark(1 << 41);
        let ensemble = number(high, 0x1234_5678_9abc_def0);
        assert!(!is_mark(ensemble) && ensemble >> 32 == 0x1234_5678);
        for (one, other, expected) in [
            (high, high, false),
            (high, ensemble, false),
            (high, higher, true),
            (higher, ensemble, true),
            (high, 0, true),
            (high, number(0, 77), true),
            (0, ensemble, false),
            (0, 0, false),
            (ensemble, number(0, 77), false),
        ] {
            assert_eq!((differ(one, other), differ(other, one)), (expected, expected), "{one:x} and {other:x}");
        }
        assert!(!is_mark(number(high, high)) && number(0, 0) == 1);
    }

    #[test]
    fn a_founder_that_was_not_added_to_the_ensemble_is_not_let_in() {
        let ensemble = number(mark(1 << 40), 77 << 32);
        let peers = Peers { ensemble_id: ensemble, list: Vec::new(), last_id: 3, ..Peers::default() };
        assert_eq!(peers.classify(NodeId(4), mark(1 << 40)), PeerKind::Unknown);
        assert_eq!(peers.classify(NodeId(4), ensemble), PeerKind::Newer);
    }

    #[test]
    fn a_founder_stops_no_member_of_a_founded_ensemble() {
        for (own, expected) in [(0, PeerKind::Unknown), (mark(1 << 40), PeerKind::Unknown), (77, PeerKind::Removed)] {
            let peers = Peers { ensemble_id: own, list: Vec::new(), last_id: 3, ..Peers::default() };
            assert_eq!(peers.classify(NodeId(2), 77), expected, "{own:x}");
            assert_eq!(peers.classify(NodeId(4), 77), PeerKind::Newer, "it may lead the ensemble of this founder");
        }
    }
}
