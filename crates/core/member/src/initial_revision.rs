//! Initial revision of a new ensemble. It may not know how a configuration spells it.
//!
//! Clients remember the newest revision that they saw, and refuse a server that is behind it. So an ensemble that takes the
//! place of another one can begin at a revision that is higher than any they saw. Each founder then begins with the same
//! snapshot of an empty state, and every later member gets that state from the leader.
//!
//! Invariant: **the founders begin at one revision.** Until the first leader gives the ensemble its number, a founder tells the
//! *mark* of its revision in its place, and the lower half of the number repeats that of the mark. Members whose halves differ
//! refuse each other. Members that begin with a restored backup have a mark of its content.

/// The upper half of every mark.
const MARK: u64 = 0xb391_5e7a << 32;
const LOWER_HALF: u64 = 0xffff_ffff;
/// What a founder says in the place of the number of an ensemble that begins at this revision.
#[must_use]
pub fn mark(revision: u64) -> u64 {
    MARK | u64::from(crc32c::crc32c(&revision.to_le_bytes()))
}

/// Whether this stands for the number of an ensemble that has none yet.
pub fn is_mark(identity: u64) -> bool {
    identity & !LOWER_HALF == MARK
}

/// The number of an ensemble whose members said `before` until now; `random` is what chance proposes.
pub fn number(before: u64, random: u64) -> u64 {
    let number = if is_mark(before) { random & !LOWER_HALF | before & LOWER_HALF } else { random };
    // 0 means that there is none.
    if is_mark(number) { number ^ 1 << 63 } else { number.max(1) }
}

/// Whether two founders begin at different revisions, by what each says of its ensemble.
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
