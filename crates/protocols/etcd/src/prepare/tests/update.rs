//! The fast path. [`Ensemble`] compares each of its decisions with that of the general path.

use super::*;
use crate::command::encode_allowing;
use crate::wire::authpb::Permission;
use crate::wire::authpb::permission::Type;
use crate::wire::etcdserverpb::compare::{CompareTarget, TargetUnion};

fn guarded_put(key: &str, mod_revision: i64, lease: i64) -> TxnRequest {
    let target_union = Some(TargetUnion::ModRevision(mod_revision));
    let compare = Compare { key: bytes(key), target: CompareTarget::Mod.into(), target_union, ..Compare::default() };
    let put = Operation::RequestPut(PutRequest { lease, ..put_request(key, "new") });
    TxnRequest { compare: vec![compare], success: vec![RequestOp { request: Some(put) }], failure: vec![range(key, 0)] }
}

/// The key `a` has revision 2, and the lease 5 exists.
fn filled(options: &EtcdOptions) -> Ensemble {
    let mut ensemble = Ensemble::with(options);
    ensemble.put("a", "old");
    ensemble.decide(&LeaseGrantRequest { id: 5, ttl: 60 }).unwrap();
    ensemble
}

#[test]
fn the_updates_and_creations_of_kubernetes_take_the_fast_path() {
    let creation = TxnRequest { failure: Vec::new(), ..guarded_put("b", 0, 0) };
    for request in [guarded_put("a", 2, 0), guarded_put("a", 2, 5), creation] {
        let mut ensemble = filled(&EtcdOptions::default());
        let encoded = encode_allowing(&Caller::anonymous(), &request, 4096);
        let mut state = ensemble.state().clone();
        let mut transaction = state.begin(1000);
        let reply = Update::parse(&encoded).unwrap().decide(&mut transaction, &ensemble.protocol);
        transaction.finish();
        assert_eq!(reply, Some(ensemble.decide_bytes(&encoded)));
    }
}

#[test]
fn a_user_takes_the_fast_path_only_with_each_permission_that_the_request_needs() {
    let mut ensemble = filled(&EtcdOptions::default());
    ensemble.decide(&LeaseGrantRequest { id: 6, ttl: 60 }).unwrap();
    ensemble.decide(&PutRequest { lease: 6, ..put_request("foreign", "") }).unwrap();
    ensemble.decide(&AuthRoleAddRequest { name: "alice".to_owned() }).unwrap();
    for name in ["root", "alice"].map(str::to_owned) {
        ensemble.decide(&AuthUserAddRequest { name: name.clone(), ..AuthUserAddRequest::default() }).unwrap();
        ensemble.decide(&AuthUserGrantRoleRequest { user: name.clone(), role: name }).unwrap();
    }
    for (key, access) in [("both", Type::Readwrite), ("read", Type::Read), ("write", Type::Write)] {
        let perm = Some(Permission { perm_type: access.into(), key: bytes(key), range_end: Bytes::new() });
        ensemble.decide(&AuthRoleGrantPermissionRequest { name: "alice".to_owned(), perm }).unwrap();
    }
    ensemble.decide(&EnableAuth { secret: vec![7; 32] }).unwrap();

    let start = ensemble.state().clone();
    let mut is_fast = |encoded: Bytes| {
        ensemble.leader = start.clone();
        ensemble.follower = start.clone();
        let mut state = start.clone();
        let mut transaction = state.begin(1000);
        let reply = Update::parse(&encoded).unwrap().decide(&mut transaction, &ensemble.protocol);
        transaction.finish();
        assert_eq!(reply.is_some(), ensemble.decide_bytes(&encoded)[0] == 0, "each request that succeeds is fast");
        reply.is_some()
    };
    let alice = Caller { user: "alice".to_owned(), ..Caller::anonymous() };
    for (key, lease, put, guarded) in [
        ("both", 0, true, true),
        ("both", 5, true, true),
        ("both", 6, false, false),
        ("write", 0, true, false),
        ("read", 0, false, false),
    ] {
        assert_eq!(is_fast(encode(&alice, &PutRequest { lease, ..put_request(key, "") })), put, "{key} {lease}");
        assert_eq!(is_fast(encode(&alice, &guarded_put(key, 0, lease))), guarded, "{key} {lease}");
    }
    for outdated in [Caller::anonymous(), Caller { generation: 99, ..alice.clone() }, Caller { revision: 1, ..alice }] {
        assert!(!is_fast(encode(&outdated, &put_request("both", ""))), "{outdated:?}");
    }
}

#[test]
fn both_paths_agree_after_any_change_of_one_byte() {
    let mut ensemble = filled(&EtcdOptions::default());
    let start = ensemble.state().clone();
    let put = PutRequest { lease: 5, ..put_request("a", "new") };
    for encoded in [encode(&ensemble.caller, &guarded_put("a", 2, 5)), encode(&ensemble.caller, &put)] {
        for at in 1..encoded.len() {
            let changed = (0..=u8::MAX).map(|byte| [&encoded[..at], &[byte], &encoded[at + 1..]].concat());
            for request in changed.chain([encoded[..at].to_vec(), [&encoded[..], &encoded[at..]].concat()]) {
                ensemble.leader = start.clone();
                ensemble.follower = start.clone();
                ensemble.decide_bytes(&request);
            }
        }
    }
}

#[test]
fn the_limits_of_transactions_hold_for_a_guarded_put() {
    let decide = |options| filled(&options).decide(&guarded_put("a", 2, 0)).err();
    assert_eq!(decide(EtcdOptions { max_txn_keys: 3, ..EtcdOptions::default() }), None);
    assert_eq!(decide(EtcdOptions { max_txn_keys: 2, ..EtcdOptions::default() }), Some(Refusal::TooManyKeys));
    assert_eq!(
        decide(EtcdOptions { max_txn_operations: 0, ..EtcdOptions::default() }),
        Some(Refusal::TooManyOperations)
    );
}
