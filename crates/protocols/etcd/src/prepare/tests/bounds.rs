//! The limits of one request, and garbage.

use proptest::prelude::*;

use super::*;

#[test]
fn what_a_request_goes_over_and_deletes_is_bounded() {
    let mut ensemble = Ensemble::with(&EtcdOptions { max_txn_keys: 10, max_deleted_keys: 4, ..EtcdOptions::default() });
    for key in ["a", "b", "c", "d", "e"] {
        ensemble.put(key, key);
    }
    let delete_to = |end: &str| DeleteRangeRequest { key: bytes("a"), range_end: bytes(end), prev_kv: false };
    // Only where the transaction looks at what it deletes.
    for touching in [delete("c", "d"), put("c", ""), range("c", 0), nested(vec![range("e", 0)])] {
        assert_eq!(ensemble.transact(vec![delete("a", "\0"), touching]), Err(Refusal::TooManyDeletions));
    }
    assert!(ensemble.transact(vec![delete("a", "c"), range("a", 0)]).is_ok(), "few enough");
    ensemble.put("a", "a");
    ensemble.put("b", "b");

    let all = |limit| {
        let request = RangeRequest { key: bytes("a"), range_end: bytes("\0"), limit, ..RangeRequest::default() };
        RequestOp { request: Some(Operation::RequestRange(request)) }
    };
    assert!(ensemble.transact(vec![put("x", ""), all(0), all(3)]).is_ok());
    assert_eq!(ensemble.transact(vec![put("x", ""), all(0), nested(vec![all(0)])]), Err(Refusal::TooManyKeys));
    let compare = Compare { key: bytes("a"), range_end: bytes("\0"), ..Compare::default() };
    let compares = TxnRequest { compare: vec![compare; 2], success: vec![put("x", "")], failure: vec![] };
    assert_eq!(ensemble.decide(&compares), Err(Refusal::TooManyKeys));
    // What was deleted since is gone over as well by whoever reads the past.
    assert_eq!(ensemble.decide(&delete_to("e")).unwrap().deleted, 4);
    let past = RangeRequest { key: bytes("a"), range_end: bytes("\0"), revision: 9, ..RangeRequest::default() };
    let past = RequestOp { request: Some(Operation::RequestRange(past)) };
    assert_eq!(ensemble.transact(vec![put("x", ""), past]), Err(Refusal::TooManyKeys));
}

#[test]
fn keys_that_nobody_looks_at_any_more_are_deleted_however_many_they_are() {
    let mut ensemble = Ensemble::with(&EtcdOptions { max_deleted_keys: 4, ..EtcdOptions::default() });
    for _ in 0..2 {
        for key in 0..20 {
            ensemble.put(&format!("k{key:02}"), "");
        }
        let revision = ensemble.state().revision();
        if revision == 21 {
            let all = DeleteRangeRequest { key: bytes("k"), range_end: bytes("l"), prev_kv: false };
            assert_eq!(ensemble.decide(&all).unwrap().deleted, 20);
        } else {
            let operations = vec![range("k00", 0), delete("k", "k1"), delete("k1", "l"), range("a", 0), put("l", "")];
            assert!(ensemble.transact(operations).is_ok());
        }
        assert_eq!((ensemble.state().revision(), ensemble.get("k07")), (revision + 1, None));
    }
}

#[test]
fn what_a_transaction_may_answer_with_is_bounded() {
    let mut ensemble = Ensemble::new();
    ensemble.protocol.max_answer_bytes = 500;
    for key in ["a", "b", "c"] {
        ensemble.put(key, &"x".repeat(200));
    }
    let range = |limit| RangeRequest { key: "a".into(), range_end: "z".into(), limit, ..RangeRequest::default() };
    let reads = |limit| RequestOp { request: Some(Operation::RequestRange(range(limit))) };
    let put = RequestOp { request: Some(Operation::RequestPut(put_request("d", ""))) };
    assert!(ensemble.transact(vec![put.clone(), reads(2)]).is_ok());
    assert_eq!(ensemble.transact(vec![put.clone(), reads(3)]), Err(Refusal::AnswerTooLarge));
    assert_eq!(ensemble.transact(vec![put, reads(2), reads(1)]), Err(Refusal::AnswerTooLarge));
    let request = TxnRequest { success: vec![reads(3)], ..TxnRequest::default() };
    assert_eq!(read(&ensemble.leader, &request, 500), Some(Err(Refusal::AnswerTooLarge)));
    let delete = |prev_kv| DeleteRangeRequest { key: "a".into(), range_end: "z".into(), prev_kv };
    assert_eq!(ensemble.decide(&delete(true)), Err(Refusal::AnswerTooLarge));
    assert_eq!(ensemble.decide(&delete(false)).unwrap().deleted, 4);
}

proptest! {
    #[test]
    fn garbage_is_refused_without_a_trace(request in proptest::collection::vec(any::<u8>(), 0..40), kind in 0u8..8) {
        let mut ensemble = Ensemble::new();
        ensemble.put("a", "1");
        ensemble.decide_bytes(&request);
        ensemble.decide_bytes(&[&[kind], &request[..]].concat());
    }
}
