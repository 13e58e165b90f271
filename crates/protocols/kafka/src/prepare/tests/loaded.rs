//! Loads of Kafka's data, and of other protocols beside them.

use std::sync::Arc;

use frontend::migration::live::LiveImport;
use frontend::migration::live::load::LoadRules as _;
use state::LeaseId;

use super::*;
use crate::prepare::load_rules::KafkaLoadRules;
use crate::tables::{PARTITIONS, QUORUM};

const SKIPPED: u64 = 1_000_000_000;

/// The leader goes on with the rows of a backup.
pub(super) fn load(leader: &mut Leader, backup: &State) {
    let mut loaded = backup.clone();
    KafkaLoadRules.adapt(&mut loaded);
    let mut transaction = loaded.begin(0);
    for table in [QUORUM, PARTITIONS] {
        let mut rows = leader.state.prefix(table, &[]);
        while let Some((key, present)) = rows.next() {
            let value = transaction.state().get(table, key).map(state::Row::value);
            if let Some(merged) = KafkaLoadRules.merge(table, key, present.value(), value) {
                transaction.put(table, key, &merged, LeaseId::NONE);
            }
        }
    }
    transaction.finish();
    loaded.begin_new_history(SKIPPED + leader.state.revision());
    leader.state = loaded;
}

#[test]
fn epochs_and_offsets_rise_with_each_load_of_the_same_backup() {
    let mut leader = three_brokers();
    let topic = leader.create("topic", &[1, 2], &[]);
    let backup = leader.state.clone();
    let numbers = |leader: &Leader| {
        let quorum = leader.tables().quorum().unwrap();
        let partition = leader.partition(topic);
        [quorum.epoch.into(), quorum.end_offset, partition.leader_epoch.into(), partition.partition_epoch.into()]
    };
    for _ in 0..2 {
        let before: [i64; 4] = numbers(&leader);
        load(&mut leader, &backup);
        assert!(matches!(leader.command(&Command::Idle), Reply::Refused(_)), "the epoch begins first");
        leader.begin(3001, "another cluster");
        assert!(numbers(&leader).iter().zip(before).all(|(after, before)| *after >= before + 100_000));
        assert_eq!(leader.tables().quorum().unwrap().cluster_id, CLUSTER);
        assert!(leader.tables().session(1).is_some());
    }
}

#[test]
fn revisions_that_another_protocol_skips_are_no_restored_backup() {
    let mut leader = three_brokers();
    let epoch = leader.tables().quorum().unwrap().epoch;
    let revision = leader.state.revision();
    let mut transaction = leader.state.begin(0);
    transaction.advance(revision + SKIPPED).unwrap();
    KafkaLoadRules.note_skipped_revisions(&mut transaction, SKIPPED);
    transaction.finish();
    leader.term += 1;
    leader.begin(3002, CLUSTER);
    assert_eq!(leader.tables().quorum().unwrap().epoch, epoch + 1);
}

#[test]
fn a_restore_with_a_short_jump_raises_the_epochs_once_though_another_protocol_skips_revisions() {
    let mut leader = Leader::new(Rules::default(), CLUSTER);
    let imports = LiveImport::new(&[Arc::new(leader.kafka.clone())]);
    leader.state = State::new(&[&SPECS[..], imports.tables()].concat());
    leader.begin(3001, CLUSTER);
    let epoch = leader.tables().quorum().unwrap().epoch;

    leader.state.begin_new_history(1);
    let mut transaction = leader.state.begin(0);
    imports.note_restore(&mut transaction);
    transaction.finish();

    // Too few to look like a restore by themselves.
    let skipped = SKIPPED / 100;
    let revision = leader.state.revision();
    let mut transaction = leader.state.begin(0);
    transaction.advance(revision + skipped).unwrap();
    KafkaLoadRules.note_skipped_revisions(&mut transaction, skipped);
    transaction.finish();

    for elections in 1..=2 {
        leader.term += 1;
        leader.begin(3002, CLUSTER);
        assert_eq!(leader.tables().quorum().unwrap().epoch, epoch + 100_000 + elections);
    }
}

#[test]
fn a_log_that_has_only_begun_is_no_data() {
    let mut leader = Leader::new(Rules::default(), CLUSTER);
    assert!(!KafkaLoadRules.holds_data(&leader.state, &SPECS));
    leader.start(1);
    assert!(KafkaLoadRules.holds_data(&leader.state, &SPECS));
}
