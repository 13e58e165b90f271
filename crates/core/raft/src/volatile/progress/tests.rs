//! Tests of a follower's progress under responses in any order: it never exceeds the acknowledged index, falls only
//! when the follower reports a loss, and its window counts the appends in flight.

use proptest::prelude::*;

use super::{Progress, ProgressState};
use crate::types::basic::Index;

/// The leader's last index.
const LAST: u64 = 20;

/// An event for a peer's progress. Its indexes may be stale or invalid.
#[derive(Clone, Debug)]
enum Step {
    Send(u64),
    Appended(u64),
    Rejected { previous: u64, agree: u64 },
    Resume,
    Interrupt,
    SnapshotSent(Option<u64>),
    NeedSnapshot,
    Nudge,
    EndRound,
}

fn steps() -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        (1..6u64).prop_map(Step::Send),
        (0..=LAST).prop_map(Step::Appended),
        // `agree`, the highest possible match, equals the rejected index if the leader has compacted up to there.
        (1..=LAST, 0..=LAST).prop_map(|(previous, agree)| Step::Rejected { previous, agree: agree.min(previous) }),
        Just(Step::Resume),
        Just(Step::Interrupt),
        prop::option::of(0..=LAST).prop_map(Step::SnapshotSent),
        Just(Step::NeedSnapshot),
        Just(Step::Nudge),
        Just(Step::EndRound),
    ];
    prop::collection::vec(step, 0..60)
}

fn perform(peer: &mut Progress, step: &Step) {
    match *step {
        Step::Send(count) => {
            if let ProgressState::Stream { next, inflight, .. } = &mut peer.flow
                && next.0 + count <= LAST + 1
            {
                *next = Index(next.0 + count);
                inflight.sent(next.previous(), 10);
            }
        }
        Step::Appended(matched) => peer.appended(Index(matched), Index::ZERO),
        Step::Rejected { previous, agree } => peer.rejected(Index(previous), Index(agree)),
        Step::Resume => peer.resume(),
        Step::Interrupt => peer.interrupt(),
        Step::SnapshotSent(at) => peer.snapshot_sent(at.map(Index)),
        Step::NeedSnapshot => peer.flow = ProgressState::Snapshot,
        Step::Nudge => drop(peer.needs_empty_append()),
        Step::EndRound => peer.end_round(Index(LAST)),
    }
}

proptest! {
    #[test]
    fn only_the_peers_responses_change_its_match_index(steps in steps()) {
        let mut peer = Progress::new(Index(LAST));
        let mut acknowledged = Index::ZERO;
        for step in &steps {
            if let Step::Appended(matched) = step {
                acknowledged = acknowledged.max(Index(*matched));
            }
            let before = peer.matched();
            perform(&mut peer, step);
            peer.check(Index(LAST));
            prop_assert!(peer.matched() <= acknowledged, "after {:?}", step);
            let denied = matches!(step, Step::Rejected { previous, .. } if Index(*previous) <= before);
            prop_assert!(peer.matched() >= before || denied, "after {:?}", step);
        }
    }

    #[test]
    fn a_peer_that_acknowledges_the_last_index_matches_the_whole_log(steps in steps()) {
        let mut peer = Progress::new(Index(LAST));
        steps.iter().for_each(|step| perform(&mut peer, step));
        peer.heard();
        peer.appended(Index(LAST), Index::ZERO);
        let is_settled = matches!(&peer.flow, ProgressState::Stream { inflight, .. } if inflight.sent.is_empty());
        prop_assert!(is_settled && peer.matched() == Index(LAST) && peer.is_in_contact(), "{:?}", peer);
    }
}

#[test]
fn a_rejected_match_index_is_not_probed_again() {
    // The rejected index is the leader's last compacted one, so the leader cannot name an earlier match.
    let acknowledged = Index(15);
    let agree = Index(15);
    let mut peer = Progress::new(Index(LAST));
    peer.appended(acknowledged, Index::ZERO);
    peer.interrupt();
    peer.rejected(acknowledged, agree);
    assert_eq!(peer.matched(), Index(14));
    assert_eq!(peer.flow, ProgressState::Probe { next: Index(15), waiting: false, again: false });
}
