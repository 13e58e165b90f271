//! Values above 16 MiB.

use super::*;

const LARGE_BYTES: usize = 16 << 20;

fn large(key: &str) -> PutRequest {
    PutRequest { key: bytes(key), value: vec![0; LARGE_BYTES].into(), ..PutRequest::default() }
}

#[test]
fn a_value_above_16_mib_is_taken() {
    let mut ensemble = Ensemble::new();
    let within = vec![nested(vec![RequestOp { request: Some(Operation::RequestPut(large("b"))) }])];
    ensemble.decide(&large("a")).unwrap();
    ensemble.transact(within).unwrap();
    assert_eq!(ensemble.follower.get(KEYS, b"b").unwrap().value().len(), LARGE_BYTES);
}

#[test]
fn the_reply_to_a_write_fits_into_a_message_between_members() {
    let mut ensemble = Ensemble::with(&EtcdOptions { max_txn_answer_bytes: 1 << 30, ..EtcdOptions::default() });
    ensemble.decide(&large("a")).unwrap();
    let replace =
        RequestOp { request: Some(Operation::RequestPut(PutRequest { prev_kv: true, ..put_request("a", "") })) };
    let mut operations = vec![range("a", 0); 3];
    operations.push(replace);
    assert_eq!(ensemble.transact(operations).err(), Some(Refusal::AnswerTooLarge));
}
