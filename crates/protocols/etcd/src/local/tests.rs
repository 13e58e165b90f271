//! Tests of the plain functions. Those of the watch need a running member, and stand with the service that uses it.

use super::*;
use crate::prepare::tests::Ensemble;
use crate::wire::etcdserverpb::request_op::Request;
use crate::wire::etcdserverpb::{PutRequest, RequestOp};

fn write(ensemble: &mut Ensemble, keys: &[&'static str]) -> Result<TxnResponse, Refusal> {
    let put = |key: &&'static str| RequestOp {
        request: Some(Request::RequestPut(PutRequest { key: Bytes::from(*key), ..PutRequest::default() })),
    };
    let request = TxnRequest { success: keys.iter().map(put).collect(), ..TxnRequest::default() };
    decode_transaction(ensemble.decide_bytes(&encode_transaction(&request)))
}

#[test]
fn a_transaction_is_decided_and_its_keys_are_read_without_a_member() {
    let mut ensemble = Ensemble::new();
    assert!(write(&mut ensemble, &["a", "a/1", "a/2", "a0"]).unwrap().succeeded);
    assert_eq!(write(&mut ensemble, &["b", "b"]), Err(Refusal::DuplicateKey));
    let keys_from = |start: &str| {
        let mut keys = Vec::new();
        let _ = range::<()>(ensemble.state(), b"a/", start.as_bytes(), |key, _| {
            keys.push(String::from_utf8_lossy(key).into_owned());
            ControlFlow::Continue(())
        });
        keys.join(" ")
    };
    assert_eq!(["", "a/2", "a/3"].map(keys_from), ["a/1 a/2", "a/2", ""]);
    assert_eq!([count(ensemble.state(), b"a/"), count(ensemble.state(), b"")], [2, 4]);
    assert_eq!([prefix_end(b"a/"), prefix_end(b"\xff")], [&b"a0"[..], b"\0"]);
}
