//! Random, truncated and corrupted deltas apply completely or not at all, and never panic.

use proptest::collection::vec;
use proptest::prelude::*;
use proptest::sample::Index;

use crate::{Delta, Edit, ImportError, LeaseId, Malformed, State, TableId};

use super::model::{Model, assert_same};
use super::script::{KEPT, SPECS, run, transactions};

/// A state with this history, and a valid delta for it.
fn prepared(history: &[Vec<super::script::Operation>]) -> (State, Vec<u8>) {
    let mut state = State::new(&SPECS);
    let mut model = Model::new();
    for operations in history {
        run(&mut state, &mut model, operations, 5);
    }
    let before = state.clone();
    let mut transaction = state.begin(6);
    transaction.grant(LeaseId(9), 1_000, 2);
    transaction.put(KEPT, b"attached", b"to nine", LeaseId(9));
    transaction.put(KEPT, b"free", &[1; 300], LeaseId::NONE);
    transaction.delete(KEPT, b"free");
    transaction.checkpoint(LeaseId(9), 10);
    transaction.revoke(LeaseId(9));
    transaction.compact(before.revision() + 1).expect("the newest revision");
    let delta = transaction.finish().expect("the transaction wrote").to_vec();
    (before, delta)
}

/// Applies a delta to a copy. An error must leave the copy unchanged, and success must keep the invariants.
fn check(state: &State, delta: &[u8]) -> Result<(), Malformed> {
    let mut copy = state.clone();
    let result = copy.apply(delta);
    if result.is_err() {
        assert_same(&copy, state);
    }
    copy.check();
    copy.reclaim(usize::MAX);
    copy.check();
    result
}

proptest! {
    #![proptest_config(super::cases(400))]

    #[test]
    fn garbage_is_refused_or_harmless(bytes in vec(any::<u8>(), 0..200), history in transactions(6)) {
        let (state, _) = prepared(&history);
        let _ = check(&state, &bytes);
        let mut with_head = vec![2, 1, 3, 0, 0, 0, u8::try_from(state.revision()).expect("small"), 5];
        with_head.extend_from_slice(&bytes);
        let _ = check(&state, &with_head);
    }

    /// Edits that a leader would never write (unknown leases, absent rows) must keep the invariants too.
    #[test]
    fn any_well_formed_edits_keep_the_invariants(
        edits in vec((1..13_u8, vec(0..3_u8, 0..3), 0..4_u8), 0..12),
        history in transactions(6),
    ) {
        let (state, _) = prepared(&history);
        let mut bytes = vec![2, 1, u8::try_from(edits.len()).expect("few"), 0, 0, 0];
        bytes.extend_from_slice(&[u8::try_from(state.revision()).expect("small"), 5]);
        for (kind, key, number) in &edits {
            let lease = (i64::from(*number) + 1).to_le_bytes();
            let key: Vec<u8> = [&[u8::try_from(key.len()).expect("short")], key.as_slice()].concat();
            bytes.push(*kind);
            match kind {
                1 => bytes.extend([&[KEPT.0], key.as_slice(), &[1, 7]].concat()),
                2 => bytes.extend([&[KEPT.0], lease.as_slice(), key.as_slice(), &[0]].concat()),
                3 => bytes.extend([&[KEPT.0], key.as_slice()].concat()),
                4 => bytes.extend([lease.as_slice(), &[1, 100]].concat()),
                5 => bytes.extend([lease.as_slice(), &[50]].concat()),
                6 => bytes.extend(lease),
                9 => bytes.extend([lease.as_slice(), &[*number]].concat()),
                8 => bytes.extend([&[KEPT.0], key.as_slice(), &[*number]].concat()),
                10 => bytes.extend([&[KEPT.0], lease.as_slice(), &[1, *number, 1], key.as_slice(), &[1, 7]].concat()),
                11 => bytes.extend([&[KEPT.0], key.as_slice()].concat()),
                _ => bytes.push(*number),
            }
        }
        match check(&state, &bytes) {
            Ok(()) | Err(Malformed::Compaction { .. } | Malformed::Advance { .. } | Malformed::Placed(_)) => {}
            other => prop_assert!(false, "{other:?}"),
        }
    }

    #[test]
    fn a_cut_delta_is_refused(history in transactions(6), at in any::<Index>()) {
        let (state, delta) = prepared(&history);
        prop_assert_eq!(check(&state, &delta), Ok(()));
        prop_assert!(check(&state, &delta[..at.index(delta.len())]).is_err());
        let longer = [delta.as_slice(), &[0]].concat();
        prop_assert_eq!(check(&state, &longer), Err(Malformed::Trailing(1)));
    }

    #[test]
    fn a_corrupted_delta_is_refused_or_harmless(
        history in transactions(6),
        at in any::<Index>(),
        byte in any::<u8>(),
    ) {
        let (state, mut delta) = prepared(&history);
        let at = at.index(delta.len());
        delta[at] = byte;
        let _ = check(&state, &delta);
    }
}

/// A delta of one edit for an empty state.
fn delta_of(flags: u8, edit: &[u8]) -> Vec<u8> {
    [&[2, flags, 1, 0, 0, 0, 1, 0], edit].concat()
}

#[test]
fn every_refusal_names_its_reason() {
    let state = State::new(&SPECS);
    let refusals: [(Vec<u8>, Malformed); 16] = [
        (vec![], Malformed::Truncated),
        (vec![7, 0, 0, 0, 0, 0, 1, 0], Malformed::Version(7)),
        (vec![2, 4, 0, 0, 0, 0, 1, 0], Malformed::Flags(4)),
        (vec![2, 0, 0, 0, 0, 0, 9, 0], Malformed::OtherRevision { prepared_on: 9, revision: 1 }),
        (vec![2, 0, 0, 0, 0, 0, 0x81, 0, 0], Malformed::Integer),
        (delta_of(1, &[99]), Malformed::UnknownEdit(99)),
        (delta_of(1, &[3, 0x11, 0]), Malformed::UnknownTable(TableId(0x11))),
        (delta_of(0, &[3, KEPT.0, 0]), Malformed::Unclaimed),
        (delta_of(0, &[8, KEPT.0, 0, 5]), Malformed::Unclaimed),
        (delta_of(0, &[6, 0, 0, 0, 0, 0, 0, 0, 0]), Malformed::NoLease),
        (delta_of(1, &[3, KEPT.0, 0xff, 0xff, 0xff, 0xff, 0x0f]), Malformed::Truncated),
        (delta_of(0, &[7, 2]), Malformed::Compaction { requested: 2, compacted: 0, revision: 1 }),
        (delta_of(0, &[7, 0]), Malformed::Compaction { requested: 0, compacted: 0, revision: 1 }),
        (delta_of(0, &[12, 9]), Malformed::Advance { requested: 9, revision: 1 }),
        (delta_of(1, &[12, 2]), Malformed::Advance { requested: 2, revision: 2 }),
        (
            delta_of(0, &[10, KEPT.0, 0, 0, 0, 0, 0, 0, 0, 0, 1, 2, 1, 0, 0]),
            Malformed::Placed(ImportError::Revision { newest: 2, revision: 1 }),
        ),
    ];
    for (delta, refusal) in refusals {
        assert_eq!(check(&state, &delta), Err(refusal), "{delta:?}");
    }
}

#[test]
fn a_lease_with_versioned_rows_ends_at_a_revision() {
    let mut state = State::new(&SPECS);
    let mut transaction = state.begin(1);
    transaction.grant(LeaseId(1), 1_000, 2);
    transaction.put(KEPT, b"k", b"v", LeaseId(1));
    transaction.finish().expect("the transaction wrote");
    let revoke = |flags| [&[2, flags, 1, 0, 0, 0, 2, 0, 6][..], &1_i64.to_le_bytes()].concat();
    assert_eq!(check(&state, &revoke(0)), Err(Malformed::Unclaimed));
    assert_eq!(check(&state, &revoke(1)), Ok(()));
}

#[test]
fn a_delta_decodes_to_its_edits() {
    let mut state = State::new(&SPECS);
    let mut transaction = state.begin(1_234);
    transaction.grant(LeaseId(-5), 60_000, 2);
    transaction.put(KEPT, b"k", b"v", LeaseId(-5));
    transaction.delete(KEPT, b"k");
    let bytes = transaction.finish().expect("the transaction wrote");
    let delta = Delta::decode(&bytes).expect("well formed");
    assert_eq!((delta.claims_revision(), delta.prepared_on(), delta.time_milliseconds()), (true, 1, 1_234));
    let edits: Vec<Edit<'_>> = delta.edits().map(|edit| edit.expect("well formed")).collect();
    assert_eq!(
        edits,
        [
            Edit::Grant { lease: LeaseId(-5), ttl_milliseconds: 60_000, owner: 2 },
            Edit::Put { table: KEPT, key: b"k", value: b"v", lease: LeaseId(-5) },
            Edit::Delete { table: KEPT, key: b"k" },
        ]
    );
}
