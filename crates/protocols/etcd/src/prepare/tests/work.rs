//! The counted work of each kind of request at its largest, and the size of replies.

use state::Work;

use super::*;
use crate::command::encode_allowing;

const KEY_COUNT: u64 = 20_000;

/// The keys `k00000` and up. The first hundred belong to the lease 7.
fn large_state() -> Ensemble {
    let mut ensemble = Ensemble::new();
    ensemble.decide(&LeaseGrantRequest { id: 7, ttl: 60 }).unwrap();
    let mut transaction = ensemble.leader.begin(0);
    for key in 0..KEY_COUNT {
        let lease = if key < 100 { LeaseId(7) } else { LeaseId::NONE };
        transaction.put(KEYS, format!("k{key:05}").as_bytes(), b"value", lease);
    }
    let delta = transaction.finish();
    ensemble.follow(delta);
    ensemble
}

/// The rows that the leader reads and writes before it answers. It deletes large ranges afterwards.
fn rows<S: Command>(ensemble: &Ensemble, request: &S) -> u64 {
    let mut state = ensemble.leader.clone();
    let request = encode(&Caller::anonymous(), request);
    let mut transaction = state.begin(0);
    transaction.postpone_above(1000);
    let context = Context { random: 7, origin: NodeId(1), term: 1, expiry: None };
    let (reply, work) = Work::of(|| ensemble.protocol.prepare(&context, &mut transaction, &request));
    transaction.finish();
    assert_eq!(decode_reply::<S>(reply).err(), None);
    work.rows_read + work.rows_written
}

fn of(operations: impl IntoIterator<Item = Operation>) -> TxnRequest {
    let success = operations.into_iter().map(|operation| RequestOp { request: Some(operation) }).collect();
    TxnRequest { success, ..TxnRequest::default() }
}

fn all() -> RangeRequest {
    RangeRequest { key: bytes("k"), range_end: bytes("l"), ..RangeRequest::default() }
}

#[test]
fn the_work_of_a_request_follows_the_request_and_not_the_state() {
    let ensemble = large_state();
    let value = Bytes::from(vec![0; 1_500_000]);
    let put = |key: u64| Operation::RequestPut(PutRequest { prev_kv: true, ..put_request(&format!("k{key:05}"), "") });
    let page = Operation::RequestRange(RangeRequest { limit: 10, ..all() });
    let count = Operation::RequestRange(RangeRequest { count_only: true, ..all() });
    let deletion = DeleteRangeRequest { key: bytes("k"), range_end: bytes("l"), prev_kv: false };
    for (kind, rows, most) in [
        ("put", rows(&ensemble, &PutRequest { value, prev_kv: true, ..put_request("k00001", "") }), 20),
        ("puts", rows(&ensemble, &of((0..128).map(put))), 128 * 20),
        ("pages", rows(&ensemble, &of(vec![page; 128])), 128 * 50),
        ("counts", rows(&ensemble, &of(vec![count; 128])), 128 * 20),
        ("deletion", rows(&ensemble, &deletion), 20),
        ("compaction", rows(&ensemble, &CompactionRequest { revision: 2, physical: true }), 20),
        ("grant", rows(&ensemble, &LeaseGrantRequest { id: 0, ttl: 60 }), 20),
        ("revocation", rows(&ensemble, &LeaseRevokeRequest { id: 7 }), 100 * 10),
        ("alarm", rows(&ensemble, &AlarmRequest { action: 1, member_id: 1, alarm: 1 }), 20),
        ("role", rows(&ensemble, &AuthRoleAddRequest { name: "r".repeat(1000) }), 20),
    ] {
        assert!(rows <= most, "{kind}: {rows} rows");
    }
}

/// The frame finds these by their counts, and decides them in the background.
#[test]
fn a_request_over_all_keys_counts_each_of_them_a_few_times() {
    let ensemble = large_state();
    let compare = Compare { key: bytes("k"), range_end: bytes("l"), result: 1, ..Compare::default() };
    let sorted = RangeRequest { sort_order: 2, sort_target: 3, limit: 1, ..all() };
    for (kind, rows) in [
        ("comparison", rows(&ensemble, &TxnRequest { compare: vec![compare], ..TxnRequest::default() })),
        ("range", rows(&ensemble, &of([Operation::RequestRange(all())]))),
        ("sorted", rows(&ensemble, &of([Operation::RequestRange(sorted)]))),
        ("deletion", rows(&ensemble, &DeleteRangeRequest { key: bytes("k"), range_end: bytes("l"), prev_kv: true })),
    ] {
        assert!((KEY_COUNT..3 * KEY_COUNT).contains(&rows), "{kind}: {rows} rows");
    }
}

#[test]
fn a_transaction_that_reads_its_own_put_again_and_again_is_refused() {
    let mut ensemble = Ensemble::new();
    let put = Operation::RequestPut(PutRequest { value: vec![0; 1_000_000].into(), ..put_request("k1", "") });
    let reading = |times: usize| of([vec![put.clone()], vec![Operation::RequestRange(all()); times]].concat());
    assert_eq!(ensemble.decide(&reading(127)).err(), Some(Refusal::AnswerTooLarge));
    ensemble.decide(&reading(2)).unwrap();
}

#[test]
fn a_reply_beyond_the_reserved_memory_is_refused_before_anything_is_written() {
    fn refusal<S: Command>(request: &S, allowed: usize) -> Option<Refusal> {
        let mut ensemble = Ensemble::new();
        ensemble.put("k1", &"v".repeat(5000));
        decode_reply::<S>(ensemble.decide_bytes(&encode_allowing(&Caller::anonymous(), request, allowed))).err()
    }
    let put = PutRequest { prev_kv: true, ..put_request("k1", "") };
    let deletion = DeleteRangeRequest { key: bytes("k1"), range_end: Bytes::new(), prev_kv: true };
    let transaction = of([Operation::RequestPut(put_request("a", "")), Operation::RequestRange(all())]);
    for (allowed, expected) in [(4000, Some(Refusal::ReplyNotAllowed)), (6000, None)] {
        assert_eq!(
            [refusal(&put, allowed), refusal(&deletion, allowed), refusal(&transaction, allowed)],
            [expected; 3]
        );
    }
}
