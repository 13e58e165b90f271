//! Records that brokers and controllers of Kafka 4.4 exchanged, and a snapshot as Kafka writes it.

use kafka_protocol::messages::{KRaftVersionRecord, LeaderChangeMessage, VotersRecord};
use kafka_protocol::protocol::{Decodable as _, Encodable as _};

use super::*;

/// Name, version, key or `-`, and value of each record.
const RECORDED: &str = include_str!("recorded.txt");
const CHECKPOINT: &str = include_str!("bootstrap_checkpoint.txt");

fn bytes(hex: &str) -> Vec<u8> {
    let digits: Vec<u8> = hex.trim().chars().map(|digit| u8::try_from(digit.to_digit(16).unwrap()).unwrap()).collect();
    digits.chunks(2).map(|pair| pair[0] << 4 | pair[1]).collect()
}

fn recorded(name: &str) -> Vec<Record> {
    let lines = RECORDED.lines().filter(|line| line.starts_with(&format!("{name} ")));
    lines.map(|line| Record::decode(&bytes(line.rsplit(' ').next().unwrap())).unwrap().0).collect()
}

#[test]
fn recorded_records_are_written_with_the_same_bytes() {
    let mut seen = 0;
    for line in RECORDED.lines() {
        let [name, version, key, value] = line.split(' ').collect::<Vec<_>>()[..] else { panic!("{line}") };
        let version = version.parse().unwrap();
        let value = bytes(value);
        let mut written = Vec::new();
        match name {
            "LeaderChangeMessage" => {
                LeaderChangeMessage::decode(&mut &value[..], 0).unwrap().encode(&mut written, 0).unwrap();
            }
            "KRaftVersionRecord" => {
                KRaftVersionRecord::decode(&mut &value[..], 0).unwrap().encode(&mut written, 0).unwrap();
            }
            "VotersRecord" => VotersRecord::decode(&mut &value[..], 0).unwrap().encode(&mut written, 0).unwrap(),
            _ => {
                assert_eq!(key, "-");
                let (record, found) = Record::decode(&value).unwrap_or_else(|error| panic!("{line}: {error}"));
                assert_eq!((record.name(), found), (name, version));
                written = record.encode(version);
                for length in 0..value.len() {
                    assert!(Record::decode(&value[..length]).is_err(), "{length} bytes of {line}");
                }
            }
        }
        assert_eq!(written, value, "{line}");
        seen += 1;
    }
    assert_eq!(seen, 21);
}

#[test]
fn fields_are_found_under_their_names() {
    let Record::PartitionChange(change) = &recorded("PartitionChangeRecord")[1] else { panic!("another record") };
    assert_eq!((change.partition_id, change.leader), (1, 1));
    assert_eq!(change.isr, Some(vec![1, 2]));
    assert_eq!((&change.replicas, change.leader_recovery_state), (&None, -1));
    let Record::ClientQuota(quota) = &recorded("ClientQuotaRecord")[0] else { panic!("another record") };
    assert_eq!((&*quota.key, quota.value, quota.remove), ("producer_byte_rate", 1e6, false));
    let Record::RegisterBroker(broker) = &recorded("RegisterBrokerRecord")[0] else { panic!("another record") };
    assert_eq!((broker.broker_id, broker.broker_epoch, broker.fenced), (1, 30, true));
    assert_eq!((broker.log_dirs.len(), &broker.cordoned_log_dirs), (1, &None));
    assert_eq!(broker.features[1], FeatureRange { name: "metadata.version".into(), min: 7, max: 33 });
}

#[test]
fn batches_of_a_snapshot_are_written_with_the_same_bytes() {
    let whole = bytes(CHECKPOINT);
    let mut input = &whole[..];
    let mut batches = Vec::new();
    while !input.is_empty() {
        batches.push(decode_batch(&mut input).unwrap());
    }
    let written: Vec<u8> = batches.iter().flat_map(encode_batch).collect();
    assert_eq!(written, whole);
    assert!(batches[0].is_control && batches[0].base_offset == 0);
}

#[test]
fn damaged_batches_are_refused() {
    let record = BatchRecord { key: None, value: Record::from(NoOpRecord {}).encode(0).into() };
    let batch = Batch { base_offset: 7, epoch: 3, timestamp: 5, is_control: false, records: vec![record; 3] };
    let whole = encode_batch(&batch);
    assert_eq!(decode_batch(&mut &whole[..]), Ok(batch));
    for at in 8..whole.len() {
        let mut damaged = whole.clone();
        damaged[at] ^= 1;
        let read = decode_batch(&mut &damaged[..]);
        // The epoch stands before the checksum: leaders write it anew in Kafka.
        assert!(read.is_err() || (12..16).contains(&at), "byte {at}");
    }
}
