//! Values above 16 MiB.

use state::{Formats, MAX_ROW_BYTES};

use super::*;

fn large(key: &str) -> PutRequest {
    PutRequest { key: bytes(key), value: vec![0; MAX_ROW_BYTES].into(), ..PutRequest::default() }
}

#[test]
fn a_value_above_16_mib_is_taken_once_the_upgrade_is_finished() {
    let mut ensemble = Ensemble::new();
    ensemble.leader.write_as(Formats::Second);
    let within = vec![nested(vec![RequestOp { request: Some(Operation::RequestPut(large("b"))) }])];
    assert_eq!(ensemble.decide(&large("a")).err(), Some(Refusal::RowNeedsUpgrade));
    assert_eq!(ensemble.transact(within.clone()).err(), Some(Refusal::RowNeedsUpgrade));
    ensemble.leader.write_as(Formats::Third);
    ensemble.decide(&large("a")).unwrap();
    ensemble.transact(within).unwrap();
    assert_eq!(ensemble.follower.get(KEYS, b"b").unwrap().value().len(), MAX_ROW_BYTES);
}

#[test]
fn a_restored_value_above_16_mib_is_written_again_only_once_the_upgrade_is_finished() {
    let mut ensemble = Ensemble::new();
    ensemble.leader.write_as(Formats::Third);
    ensemble.decide(&large("a")).unwrap();
    // As after a restore, which begins with older formats.
    ensemble.leader.write_as(Formats::Second);
    let keep = PutRequest { ignore_value: true, ..put_request("a", "") };
    let within = vec![nested(vec![RequestOp { request: Some(Operation::RequestPut(keep.clone())) }])];
    assert_eq!(ensemble.decide(&keep).err(), Some(Refusal::RowNeedsUpgrade));
    assert_eq!(ensemble.transact(within).err(), Some(Refusal::RowNeedsUpgrade));
    ensemble.leader.write_as(Formats::Third);
    ensemble.decide(&keep).unwrap();
}

#[test]
fn the_reply_to_a_write_fits_into_a_message_between_members() {
    let mut ensemble = Ensemble::with(&EtcdOptions { max_txn_answer_bytes: 1 << 30, ..EtcdOptions::default() });
    ensemble.leader.write_as(Formats::Third);
    ensemble.decide(&large("a")).unwrap();
    let replace =
        RequestOp { request: Some(Operation::RequestPut(PutRequest { prev_kv: true, ..put_request("a", "") })) };
    let mut operations = vec![range("a", 0); 3];
    operations.push(replace);
    assert_eq!(ensemble.transact(operations).err(), Some(Refusal::AnswerTooLarge));
}
