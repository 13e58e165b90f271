//! The exact bytes of the disk and wire formats. A failure means that members of two versions would disagree. Add a new
//! format version instead of changing the expected bytes.

use std::ops::Bound;

use bytes::Bytes;

use crate::snapshot::Corrupt;
use crate::{History, LeaseId, RowNumbers, State, TableId, TableSpec};

use super::script::{EVENTS, KEPT, SPECS};

/// A small state with rows, a lease and a compaction, and the deltas that made it.
fn sample() -> (State, Vec<Bytes>) {
    let mut state = State::new(&SPECS);
    let mut deltas = Vec::new();
    let mut transaction = state.begin(1_000);
    transaction.grant(LeaseId(-2), 30_000, 2);
    transaction.put(KEPT, b"a", b"first", LeaseId::NONE);
    transaction.put(EVENTS, b"/a", b"", LeaseId(-2));
    deltas.extend(transaction.finish());
    let mut transaction = state.begin(2_000);
    transaction.put(KEPT, b"a", b"second", LeaseId(-2));
    transaction.delete(EVENTS, b"/a");
    transaction.checkpoint(LeaseId(-2), 300);
    deltas.extend(transaction.finish());
    let mut transaction = state.begin(3_000);
    transaction.compact(2).expect("in range");
    deltas.extend(transaction.finish());
    (state, deltas)
}

fn hex(bytes: &[u8]) -> String {
    bytes.iter().map(|byte| format!("{byte:02x}")).collect()
}

#[test]
fn the_encoding_of_deltas_is_stable() {
    let (_, deltas) = sample();
    let encoded: Vec<String> = deltas.iter().map(|delta| hex(delta)).collect();
    assert_eq!(
        encoded,
        [
            concat!(
                "06010300000001e807",
                "04feffffffffffffff02b0ea01",
                "01100161056669727374",
                "0220feffffffffffffff022f6100",
            ),
            concat!(
                "06010300000002d00f",
                "0210feffffffffffffff0161067365636f6e64",
                "0320022f61",
                "05feffffffffffffffac02",
            ),
            concat!("06000100000003b817", "0702"),
        ]
    );
}

/// The delta does not list the deleted keys.
#[test]
fn the_encoding_of_bulk_deletions_is_stable() {
    let mut state = State::new(&SPECS);
    let mut transaction = state.begin(1_000);
    transaction.grant(LeaseId(7), 30_000, 2);
    for key in 0..1000_u16 {
        transaction.put(KEPT, &key.to_be_bytes(), b"", LeaseId(if key < 300 { 0 } else { 7 }));
    }
    transaction.finish().expect("the transaction wrote");
    let mut follower = state.clone();
    let mut transaction = state.begin(2_000);
    assert_eq!(transaction.delete_range(KEPT, Bound::Excluded(b"\0\0"), Bound::Excluded(&300_u16.to_be_bytes())), 299);
    transaction.revoke(LeaseId(7));
    let delta = transaction.finish().expect("the transaction wrote");
    assert_eq!(hex(&delta), concat!("06010200000002d00f", "0810020001ab02", "060700000000000000"));
    assert_eq!((state.len(KEPT), state.lease_count()), (1, 0));
    follower.apply(&delta).expect("the delta applies");
    assert_eq!(follower.hash(), state.hash());
}

#[test]
fn deltas_of_all_earlier_versions_are_readable() {
    let (state, deltas) = sample();
    for version in 1..6 {
        let mut reader = State::new(&SPECS);
        for delta in &deltas {
            reader.apply(&[&[version], &delta[1..]].concat()).expect("the version is supported");
        }
        assert_eq!(reader.hash(), state.hash());
    }
}

#[test]
fn the_running_hash_is_stable() {
    let (state, _) = sample();
    assert_eq!(format!("{:032x}", State::new(&SPECS).hash()), "0e795b1e5d17675434492d631d5d079c");
    assert_eq!(format!("{:032x}", state.hash()), "da8f65632f439290aef2b6b6e03ebc64");
}

#[test]
fn the_encoding_of_snapshots_is_stable() {
    let (state, _) = sample();
    let blocks: Vec<String> = state.snapshot().map(|block| hex(&block)).collect();
    assert_eq!(
        blocks,
        [
            "010000000016000000636f6e636c61766504000302b8170210000120010000e7e506d0e5567717",
            "02010000001800000010000161131181020101feffffffffffffff7365636f6e64dd3736208a8b56f0",
            "03020000000e000000feffffffffffffff02b0ea01ac02a7d903591a6a37e5",
            concat!(
                "040300000035000000",
                "0002e807020101100161080100026669727374010120022f610b018002feffffffffffffff",
                "0003d00f02010a100161010020022f61",
                "9422afb9ed6e6f3e",
            ),
            "05040000001200000064bc3ee0b6b6f2ae9092432f63658fda0104c8c48b4cb85ad306",
        ]
    );
}

#[test]
fn a_snapshot_of_version_1_is_readable() {
    let blocks = [
        "010000000015000000636f6e636c61766501000302b8170210000120010085783a2c39e4a537",
        "02010000001800000010000161131181020101feffffffffffffff7365636f6e6414657ab2a9961551",
        "03020000000e000000feffffffffffffff02b0ea01ac02db7adabae81fba09",
        concat!(
            "040300000035000000",
            "0002e807020101100161080100026669727374010120022f610b018002feffffffffffffff",
            "0003d00f02010a100161010020022f61",
            "8c5f1739b167ad07",
        ),
        "05040000001200000064bc3ee0b6b6f2ae9092432f63658fda0104a6d6d6905d1df24b",
    ];
    let byte = |pair: &[u8]| u8::from_str_radix(str::from_utf8(pair).unwrap(), 16).unwrap();
    let blocks = blocks.map(|block| block.as_bytes().chunks(2).map(byte).collect::<Bytes>());
    assert_eq!(State::restore(&SPECS, &blocks).expect("the version is supported").hash(), sample().0.hash());
}

#[test]
fn the_encoding_of_imported_rows_is_stable() {
    let mut state = State::new(&SPECS);
    let mut follower = state.clone();
    let mut transaction = state.begin(1_000);
    transaction.advance(300).expect("the revision is ahead");
    let numbers = RowNumbers { created: 2, modified: 290, version: 3, lease: LeaseId(-2) };
    transaction.import_row(KEPT, b"a", b"first", numbers).expect("the row is valid");
    transaction
        .import_row(EVENTS, b"/a", b"", RowNumbers { lease: LeaseId::NONE, ..numbers })
        .expect("the row is valid");
    transaction.withdraw(EVENTS, b"/a");
    let delta = transaction.finish().expect("the transaction wrote");
    let expected = concat!(
        "06010400000001e807",
        "0cac02",
        "0a10feffffffffffffff02a202030161056669727374",
        "0a20000000000000000002a20203022f6100",
        "0b20022f61",
    );
    assert_eq!(hex(&delta), expected);
    follower.apply(&delta).expect("the delta applies");
    assert_eq!(follower.hash(), state.hash());
}

#[test]
fn a_snapshot_names_an_optional_table_only_if_it_has_rows() {
    const OPTIONAL: TableId = TableId(0x30);
    let specs = [SPECS[0], TableSpec { id: OPTIONAL, name: "new", history: History::Kept }];
    let mut state = State::new(&specs);
    State::restore(&SPECS, state.snapshot()).expect("a release without the table reads it");
    let mut transaction = state.begin(1_000);
    transaction.put(OPTIONAL, b"a", b"", LeaseId::NONE);
    transaction.finish().expect("the transaction wrote");
    assert_eq!(State::restore(&SPECS, state.snapshot()).err(), Some(Corrupt::Table(OPTIONAL)));
    assert_eq!(State::restore(&specs, state.snapshot()).expect("it has the table").hash(), state.hash());
}
