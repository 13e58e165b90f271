//! Grants of leases, and their end.

use super::*;

#[test]
fn a_lease_with_too_many_keys_loses_them_in_steps_and_cannot_be_kept() {
    let mut ensemble = Ensemble::with(&EtcdOptions { max_deleted_keys: 4, ..EtcdOptions::default() });
    ensemble.decide(&LeaseGrantRequest { id: 7, ttl: 60 }).unwrap();
    for key in 0..10 {
        ensemble.decide(&PutRequest { lease: 7, ..put_request(&key.to_string(), "") }).unwrap();
    }
    let revoked = ensemble.decide(&LeaseRevokeRequest { id: 7 }).unwrap();
    assert_eq!((revision_of(revoked.header), ensemble.state().len(KEYS)), (12, 6));
    // For clients it is gone; whoever leads sees that it has no time left.
    assert_eq!(ensemble.decide(&LeaseRevokeRequest { id: 7 }), Err(Refusal::LeaseNotFound));
    assert_eq!(ensemble.decide(&PutRequest { lease: 7, ..put_request("a", "") }), Err(Refusal::LeaseNotFound));
    assert_eq!(ensemble.decide(&LeaseGrantRequest { id: 7, ttl: 60 }), Err(Refusal::LeaseExists));
    assert_eq!(ensemble.state().lease(LeaseId(7)).unwrap().remaining_milliseconds, 0);
    ensemble.expire(7);
    assert_eq!((ensemble.state().len(KEYS), ensemble.state().lease_count()), (2, 1));
    ensemble.expire(7);
    assert_eq!((ensemble.state().len(KEYS), ensemble.state().lease_count()), (0, 0));
}

#[test]
fn leases_are_granted_under_their_limits() {
    let mut ensemble = Ensemble::new();
    let grant = |ensemble: &mut Ensemble, id, ttl| ensemble.decide(&LeaseGrantRequest { id, ttl });
    let cases = [
        ((5, 0), Ok((5, 2))),
        ((-5, 100), Ok((-5, 100))),
        ((-5, 100), Err(Refusal::LeaseExists)),
        ((6, -3), Ok((6, 2))),
        ((7, 9_000_000_000), Ok((7, 9_000_000_000))),
        ((8, 9_000_000_001), Err(Refusal::LeaseTtlTooLarge)),
    ];
    for ((id, ttl), expected) in cases {
        let granted = grant(&mut ensemble, id, ttl).map(|response| (response.id, response.ttl));
        assert_eq!(granted, expected);
    }
    ensemble.put("a", "");
    let response = grant(&mut ensemble, 10, 10).unwrap();
    assert_eq!(revision_of(response.header), 2, "a grant takes no revision");
}

#[test]
fn a_picked_id_is_positive_and_free() {
    let mut ensemble = Ensemble::new();
    ensemble.random = 0;
    let first = ensemble.decide(&LeaseGrantRequest { id: 0, ttl: 10 }).unwrap().id;
    let second = ensemble.decide(&LeaseGrantRequest { id: 0, ttl: 10 }).unwrap().id;
    assert_eq!((first, second), (1, 2));
    ensemble.random = u64::MAX;
    let third = ensemble.decide(&LeaseGrantRequest { id: 0, ttl: 10 }).unwrap().id;
    let fourth = ensemble.decide(&LeaseGrantRequest { id: 0, ttl: 10 }).unwrap().id;
    assert_eq!((third, fourth), (i64::MAX, 3));
}

#[test]
fn a_lease_takes_its_keys_along_in_one_revision() {
    for expires in [false, true] {
        let mut ensemble = Ensemble::new();
        ensemble.decide(&LeaseGrantRequest { id: 9, ttl: 60 }).unwrap();
        for key in ["l1", "l0"] {
            ensemble.decide(&PutRequest { lease: 9, ..put_request(key, "") }).unwrap();
        }
        ensemble.put("stays", "");
        if expires {
            ensemble.expire(9);
        } else {
            let response = ensemble.decide(&LeaseRevokeRequest { id: 9 }).unwrap();
            assert_eq!(revision_of(response.header), 5);
        }
        assert_eq!(ensemble.leader.revision(), 5);
        let gone: Vec<Bytes> = ensemble.leader.changes(5).unwrap().map(|change| change.key.to_bytes()).collect();
        assert_eq!(gone, ["l0", "l1"]);
        assert!(ensemble.get("stays").is_some());
        assert_eq!(ensemble.decide(&LeaseRevokeRequest { id: 9 }), Err(Refusal::LeaseNotFound));
    }
}

#[test]
fn a_lease_without_keys_ends_without_a_revision() {
    let mut ensemble = Ensemble::new();
    ensemble.put("a", "");
    ensemble.decide(&LeaseGrantRequest { id: 9, ttl: 60 }).unwrap();
    let response = ensemble.decide(&LeaseRevokeRequest { id: 9 }).unwrap();
    assert_eq!(revision_of(response.header), 2);
    ensemble.decide(&LeaseGrantRequest { id: 10, ttl: 60 }).unwrap();
    ensemble.expire(10);
    ensemble.expire(10);
    assert_eq!((ensemble.leader.revision(), ensemble.leader.lease_count()), (2, 0));
}

#[test]
fn leases_of_other_protocols_do_not_exist() {
    let mut ensemble = Ensemble::new();
    let mut transaction = ensemble.leader.begin(0);
    transaction.grant(LeaseId(77), 1000, PROTOCOL.0 + 1);
    let delta = transaction.finish();
    ensemble.follow(delta);
    assert_eq!(ensemble.decide(&PutRequest { lease: 77, ..put_request("a", "") }), Err(Refusal::LeaseNotFound));
    assert_eq!(ensemble.decide(&LeaseRevokeRequest { id: 77 }), Err(Refusal::LeaseNotFound));
    assert_eq!(ensemble.decide(&LeaseGrantRequest { id: 77, ttl: 10 }), Err(Refusal::LeaseExists));
    ensemble.expire(77);
    assert_eq!(ensemble.leader.lease_count(), 1);
}
