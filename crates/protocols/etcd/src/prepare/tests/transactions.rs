//! Transactions and their comparisons.

use super::*;

#[test]
fn a_transaction_reads_its_own_writes_at_one_revision() {
    let mut ensemble = Ensemble::new();
    ensemble.put("x", "0");
    let operations =
        vec![range("x", 0), nested(vec![put("y", "1")]), range("y", 0), range("x", 2), put("x", "1"), range("x", 2)];
    let response = ensemble.transact(operations).unwrap();
    assert_eq!(revision_of(response.header), 3);
    let inner: Vec<(i64, usize)> = response
        .responses
        .iter()
        .map(|response| match response.response.as_ref().unwrap() {
            Outcome::ResponseRange(response) => (revision_of(response.header), response.kvs.len()),
            Outcome::ResponsePut(response) => (revision_of(response.header), 0),
            Outcome::ResponseTxn(response) => (revision_of(response.header), response.responses.len()),
            Outcome::ResponseDeleteRange(_) => unreachable!("nothing is deleted"),
        })
        .collect();
    assert_eq!(inner, [(2, 1), (0, 1), (3, 1), (3, 1), (3, 0), (3, 1)]);
    let Some(Outcome::ResponseRange(past)) = &response.responses[5].response else { panic!("a range") };
    assert_eq!(&*past.kvs[0].value, b"0", "an old revision is read as it was, whatever was written since");
}

#[test]
fn a_key_may_be_deleted_and_put_by_one_transaction() {
    let mut ensemble = Ensemble::new();
    ensemble.put("b", "1");
    let response = ensemble.transact(vec![delete("a", "\0"), put("b", "2")]).unwrap();
    assert_eq!(revision_of(response.header), 3);
    let kv = ensemble.get("b").unwrap();
    assert_eq!((kv.create_revision, kv.version), (3, 1));
    let response = ensemble.transact(vec![nested(vec![put("c", "1")]), nested(vec![delete("c", "")])]).unwrap();
    let Some(Outcome::ResponseTxn(second)) = &response.responses[1].response else { panic!("a transaction") };
    let Some(Outcome::ResponseDeleteRange(deleted)) = &second.responses[0].response else { panic!("a deletion") };
    assert_eq!((deleted.deleted, deleted.prev_kvs[0].mod_revision), (1, 4));
    assert!(ensemble.get("c").is_none());
    assert_eq!(ensemble.put("d", ""), 5, "what came and went took a revision");
}

#[test]
fn a_transaction_without_writes_takes_no_revision() {
    let mut ensemble = Ensemble::new();
    ensemble.put("a", "1");
    for operations in [vec![], vec![range("a", 0)], vec![delete("z", "")]] {
        let response = ensemble.transact(operations).unwrap();
        assert_eq!((response.succeeded, revision_of(response.header)), (true, 2));
    }
}

#[test]
fn a_transaction_is_refused_whole() {
    let mut ensemble = Ensemble::new();
    ensemble.put("a", "1");
    let keep = Operation::RequestPut(PutRequest { ignore_value: true, ..put_request("z", "") });
    let leased = Operation::RequestPut(PutRequest { lease: 5, ..put_request("z", "") });
    let of = |request| RequestOp { request: Some(request) };
    let cases = [
        (vec![range("a", 3), of(keep.clone())], Refusal::FutureRevision),
        (vec![of(keep.clone()), range("a", 3)], Refusal::KeyNotFound),
        (vec![put("b", ""), of(keep)], Refusal::KeyNotFound),
        (vec![put("b", ""), of(leased)], Refusal::LeaseNotFound),
        (vec![put("b", ""), range("a", 3)], Refusal::FutureRevision),
        (vec![put("b", ""), nested(vec![range("a", 30)])], Refusal::FutureRevision),
        (vec![put("b", ""), range("a", -1)], Refusal::Compacted),
        (vec![put("b", ""), put("b", "")], Refusal::DuplicateKey),
        (vec![RequestOp { request: None }], Refusal::KeyNotFound),
    ];
    for (operations, refusal) in cases {
        assert_eq!(ensemble.transact(operations), Err(refusal));
    }
    assert!(ensemble.get("b").is_none());
}

#[test]
fn comparisons_see_the_state_before_the_transaction() {
    let mut ensemble = Ensemble::new();
    let absent = Compare { key: bytes("a"), ..Compare::default() };
    let check = TxnRequest { compare: vec![absent], success: vec![range("a", 0)], failure: vec![put("b", "")] };
    let nested = RequestOp { request: Some(Operation::RequestTxn(check)) };
    let response = ensemble.transact(vec![put("a", "1"), nested]).unwrap();
    let Some(Outcome::ResponseTxn(inner)) = &response.responses[1].response else { panic!("a transaction") };
    assert!(inner.succeeded, "the key was absent when the transaction began");
}

#[test]
fn comparisons() {
    use compare::{CompareResult as R, CompareTarget as T, TargetUnion as U};
    let mut ensemble = Ensemble::new();
    ensemble.put("x1", "v");
    ensemble.put("x2", "v");
    ensemble.put("x2", "w");
    let of = |key: &str, end: &str, result: R, target: T, union: Option<U>| Compare {
        result: result.into(),
        target: target.into(),
        key: bytes(key),
        target_union: union,
        range_end: bytes(end),
    };
    let cases = [
        ("equal", of("x1", "", R::Equal, T::Version, Some(U::Version(1))), true),
        ("less", of("x1", "", R::Less, T::Mod, Some(U::ModRevision(3))), true),
        ("not less", of("x1", "", R::Less, T::Mod, Some(U::ModRevision(2))), false),
        ("greater", of("x2", "", R::Greater, T::Version, Some(U::Version(1))), true),
        ("created", of("x2", "", R::Equal, T::Create, Some(U::CreateRevision(3))), true),
        ("lease", of("x2", "", R::NotEqual, T::Lease, Some(U::Lease(1))), true),
        ("value", of("x2", "", R::Equal, T::Value, Some(U::Value(bytes("w")))), true),
        ("values sort", of("x2", "", R::Greater, T::Value, Some(U::Value(bytes("v")))), true),
        ("every key of a range", of("x", "y", R::Equal, T::Version, Some(U::Version(1))), false),
        ("every key from one on", of("x", "\0", R::Greater, T::Version, Some(U::Version(0))), true),
        ("an absent key is zero", of("no", "", R::Equal, T::Create, None), true),
        ("an absent key has no value", of("no", "", R::NotEqual, T::Value, Some(U::Value(bytes("1")))), false),
        ("an empty range is zero", of("y", "x", R::Equal, T::Version, Some(U::Version(0))), true),
        ("a number under another name is zero", of("x1", "", R::Equal, T::Version, Some(U::Lease(1))), false),
    ];
    for (name, compare, expected) in cases {
        assert_eq!(ensemble.holds(compare), expected, "{name}");
    }
    assert!(ensemble.holds(Compare { result: 9, key: bytes("x1"), ..Compare::default() }), "an unknown result holds");
}

#[test]
fn reading_transactions_are_recognised() {
    let of = |operations| TxnRequest { success: operations, ..TxnRequest::default() };
    assert!(is_read_only(&of(vec![])));
    assert!(is_read_only(&of(vec![range("a", 0), nested(vec![range("a", 0)])])));
    assert!(!is_read_only(&of(vec![nested(vec![put("a", "")])])));
    assert!(!is_read_only(&TxnRequest { failure: vec![delete("a", "")], ..TxnRequest::default() }));
    assert!(is_serializable(&of(vec![])));
    assert!(!is_serializable(&of(vec![range("a", 0)])));
    assert_eq!(newest_revision(&of(vec![range("a", 3), nested(vec![range("a", 7)]), range("b", 0)])), 7);
}

#[test]
fn a_view_answers_what_the_leader_would() {
    let mut ensemble = Ensemble::new();
    ensemble.put("a", "1");
    ensemble.put("a", "2");
    let request = TxnRequest {
        compare: vec![Compare { key: bytes("a"), ..Compare::default() }],
        success: vec![put("b", "")],
        failure: vec![range("a", 0), range("a", 2), nested(vec![range("b", 0)])],
    };
    let by_view = read(&ensemble.leader, &request, 1000).expect("the picked branch only reads");
    assert_eq!(by_view, ensemble.decide(&request));
    let writes = TxnRequest { success: vec![put("b", "")], ..TxnRequest::default() };
    assert!(read(&ensemble.leader, &writes, 1000).is_none());
    let future = TxnRequest { success: vec![range("a", 9)], ..TxnRequest::default() };
    assert_eq!(read(&ensemble.leader, &future, 1000), Some(Err(Refusal::FutureRevision)));
}
