//! Puts, deletes and compaction.

use super::*;

#[test]
fn the_first_put_is_revision_two() {
    let mut ensemble = Ensemble::new();
    assert_eq!(ensemble.put("a", "1"), 2);
    assert_eq!(ensemble.put("a", "2"), 3);
    let kv = ensemble.get("a").unwrap();
    assert_eq!((kv.create_revision, kv.mod_revision, kv.version, &*kv.value), (2, 3, 2, &b"2"[..]));
}

#[test]
fn a_put_gives_the_previous_and_keeps_what_it_ignores() {
    let mut ensemble = Ensemble::new();
    let first = PutRequest { prev_kv: true, ..put_request("a", "1") };
    assert_eq!(ensemble.decide(&first).unwrap().prev_kv, None);
    ensemble.decide(&LeaseGrantRequest { id: 9, ttl: 60 }).unwrap();
    ensemble.decide(&PutRequest { lease: 9, prev_kv: true, ignore_value: true, ..put_request("a", "") }).unwrap();
    let kv = ensemble.get("a").unwrap();
    assert_eq!((&*kv.value, kv.lease), (&b"1"[..], 9));
    let last = PutRequest { prev_kv: true, ignore_lease: true, ..put_request("a", "2") };
    assert_eq!(ensemble.decide(&last).unwrap().prev_kv, Some(kv));
    let kv = ensemble.get("a").unwrap();
    assert_eq!((&*kv.value, kv.lease), (&b"2"[..], 9));
    ensemble.put("a", "3");
    assert_eq!(ensemble.get("a").unwrap().lease, 0, "a plain put detaches");
}

#[test]
fn a_put_is_refused_for_what_it_needs_and_does_not_find() {
    let mut ensemble = Ensemble::new();
    let keep = PutRequest { ignore_value: true, ..put_request("a", "") };
    assert_eq!(ensemble.decide(&keep), Err(Refusal::KeyNotFound));
    let keep = PutRequest { ignore_lease: true, ..put_request("a", "1") };
    assert_eq!(ensemble.decide(&keep), Err(Refusal::KeyNotFound));
    let leased = PutRequest { lease: 5, ..put_request("a", "1") };
    assert_eq!(ensemble.decide(&leased), Err(Refusal::LeaseNotFound));
    assert_eq!(ensemble.decide(&put_request("", "1")), Err(Refusal::EmptyKey));
    let both = PutRequest { lease: 5, ignore_value: true, ..put_request("a", "") };
    assert_eq!(ensemble.decide(&both), Err(Refusal::LeaseNotFound), "the lease is looked at first");
    let operation = RequestOp { request: Some(Operation::RequestPut(both)) };
    assert_eq!(ensemble.transact(vec![operation]), Err(Refusal::LeaseNotFound), "in a transaction too");
}

#[test]
fn deleting_nothing_changes_nothing() {
    let mut ensemble = Ensemble::new();
    ensemble.put("a", "1");
    let request = DeleteRangeRequest { key: bytes("b"), range_end: bytes("\0"), prev_kv: true };
    let response = ensemble.decide(&request).unwrap();
    assert_eq!((response.deleted, revision_of(response.header)), (0, 2));
}

#[test]
fn a_range_is_deleted_in_one_revision() {
    let mut ensemble = Ensemble::new();
    for key in ["a", "b", "c", "d"] {
        ensemble.put(key, key);
    }
    let request = DeleteRangeRequest { key: bytes("b"), range_end: bytes("d"), prev_kv: true };
    let response = ensemble.decide(&request).unwrap();
    assert_eq!((response.deleted, revision_of(response.header)), (2, 6));
    let keys: Vec<&[u8]> = response.prev_kvs.iter().map(|kv| &*kv.key).collect();
    assert_eq!(keys, [b"b", b"c"]);
    assert!(ensemble.get("b").is_none() && ensemble.get("d").is_some());
    assert_eq!(ensemble.put("b", "again"), 7);
    assert_eq!(ensemble.get("b").unwrap().create_revision, 7);
}

#[test]
fn compaction_moves_forward_only() {
    let mut ensemble = Ensemble::new();
    for value in ["1", "2", "3"] {
        ensemble.put("a", value);
    }
    let compact = |ensemble: &mut Ensemble, revision| ensemble.decide(&CompactionRequest { revision, physical: false });
    assert_eq!(compact(&mut ensemble, 5), Err(Refusal::FutureRevision));
    assert_eq!(compact(&mut ensemble, -1), Err(Refusal::Compacted));
    assert_eq!(revision_of(compact(&mut ensemble, 0).unwrap().header), 4);
    assert_eq!(revision_of(compact(&mut ensemble, 3).unwrap().header), 4);
    assert_eq!(compact(&mut ensemble, 3), Err(Refusal::Compacted));
    assert_eq!(compact(&mut ensemble, 0), Err(Refusal::Compacted));
    assert_eq!(ensemble.transact(vec![range("a", 2)]), Err(Refusal::Compacted));
    assert!(ensemble.transact(vec![range("a", 3)]).is_ok());
}
