//! Epochs after the restore of a backup, step by step.

use super::*;
use crate::command::Voter;
use crate::records::fields::{Field as _, structure};
use crate::tables::{QUORUM, Quorum, ROW_VERSION, read_row, row_value};
use crate::testing::requests::plan_topic;

const SKIPPED: u64 = 1_000_000_000;

/// Epochs of a partition by its topic and number.
type Epochs = Vec<(Uuid, i32, i32, i32)>;

impl Leader {
    fn create_many(&mut self, name: &str, partitions: i32) {
        let answer = self.ask(&plan_topic(name, partitions, 1, &[]).with_validate_only(false));
        assert_eq!(answer.topics[0].error_code, 0, "{answer:?}");
    }

    /// One step towards an epoch of another leader.
    fn step(&mut self, leader: i32) -> Option<Reply> {
        let voters = vec![Voter { id: 3001, ..Voter::default() }];
        let begin = Command::Begin { leader, voters, cluster_id: CLUSTER.into(), first_users: Vec::new() };
        self.advance(&begin.encode(), &mut Bytes::new())
    }

    fn epochs(&self) -> Epochs {
        let partitions = self.tables().partitions_under(&[]);
        partitions
            .map(|partition| {
                (partition.topic_id, partition.partition_id, partition.leader_epoch, partition.partition_epoch)
            })
            .collect()
    }
}

fn raised(epochs: &Epochs) -> Epochs {
    epochs.iter().map(|&(topic, partition, leader, own)| (topic, partition, leader + 100_000, own + 100_000)).collect()
}

/// More partitions than one step takes, and a leader that dies between two steps.
fn restored() -> (Leader, Epochs) {
    let mut leader = three_brokers();
    leader.create_many("one", 70);
    leader.create_many("two", 70);
    leader.kill(1);
    let before = leader.epochs();
    leader.state.begin_new_history(SKIPPED);
    leader.term += 1;
    leader.budget.0 = 500;
    assert_eq!(leader.step(3002), None);
    leader.term += 1;
    (leader, before)
}

#[test]
fn the_epochs_of_all_partitions_rise_once_though_the_leader_changes() {
    let (mut leader, before) = restored();
    let quorum = leader.tables().quorum().unwrap();
    // Nothing else can be decided, and the log is that of the backup.
    let epoch = leader.tables().broker(2).unwrap().broker_epoch;
    let others = [Command::Tick, Command::Fence { broker: 2, epoch, evidence: "refused".into() }];
    for command in others {
        assert!(matches!(leader.command(&command), Reply::Refused(_)), "{command:?}");
    }
    let body = encoded(&heartbeat(2, epoch, false, false));
    assert!(matches!(leader.request("User:admin", BrokerHeartbeatRequest::KEY, 1, body, 0), Reply::Refused(_)));
    assert_eq!(leader.tables().quorum().unwrap(), quorum);
    assert!(leader.tables().log_from(0).next().is_some());
    // A session that ends meanwhile is given its time again.
    let lease = leader.tables().session(2).unwrap();
    let context = leader.context();
    let mut transaction = leader.state.begin(0);
    leader.kafka.expire(&context, &mut transaction, lease);
    transaction.finish();
    assert!(!leader.tables().broker(2).unwrap().fenced && leader.tables().session(2).is_some());
    assert_eq!(leader.step(3003), Some(Reply::Done));
    assert_eq!(leader.epochs(), raised(&before));
    let begun = leader.tables().quorum().unwrap();
    assert!(begun.epoch > quorum.epoch + 100_000 && begun.start_offset > quorum.end_offset + 900_000_000);
    assert_eq!((begun.leader, begun.raised_to.len(), begun.raised_at), (3003, 0, 0));
    assert_eq!(leader.step(3003), Some(Reply::Done));
    assert_eq!(leader.epochs(), raised(&before), "the same again changes nothing");
}

#[test]
fn a_backup_from_the_middle_of_the_steps_begins_anew() {
    let (mut leader, before) = restored();
    leader.state.begin_new_history(SKIPPED);
    while leader.step(3001).is_none() {}
    let after = leader.epochs();
    assert!(after.iter().zip(raised(&before)).all(|(after, raised)| after.2 >= raised.2 && after.3 >= raised.3));
}

#[test]
fn a_quiet_cluster_is_no_restored_backup() {
    let mut leader = three_brokers();
    let epoch = leader.tables().quorum().unwrap().epoch;
    for _ in 0..3 {
        leader.state.begin_new_history(400_000_000);
        assert_eq!(leader.command(&Command::Tick), Reply::Done);
    }
    leader.term += 1;
    leader.begin(3002, CLUSTER);
    assert_eq!(leader.tables().quorum().unwrap().epoch, epoch + 1);
}

structure! {
    /// The row as releases without steps write it.
    OldQuorum {
        cluster_id: String;
        leader: i32;
        voters: Vec<Voter>;
        epoch: i32;
        term: u64;
        start_offset: i64;
        end_offset: i64;
        revision: u64;
    }
}

#[test]
fn older_releases_read_the_row_and_write_one_that_is_read() {
    let (leader, _) = restored();
    let row = leader.state.get(QUORUM, &[]).unwrap();
    let old: OldQuorum = read_row(row.value());
    let quorum = leader.tables().quorum().unwrap();
    assert!(!quorum.raised_to.is_empty());
    // By this revision, they find a restored backup as well, and raise all epochs.
    assert!(leader.state.revision() - old.revision >= SKIPPED / 2);
    let read = Quorum::read(&mut &row_value(&old)[..], ROW_VERSION).unwrap();
    assert_eq!(
        read,
        Quorum { raised_to: Vec::new(), raised_at: 0, has_access_index: false, eligible_until: 0, ..quorum }
    );
}

#[test]
fn a_fencing_that_began_before_the_backup_waits_for_the_next_epoch() {
    let mut leader = three_brokers();
    leader.fill("orders", 300, &[]);
    leader.budget.0 = 200;
    leader.expire(1);
    leader.state.begin_new_history(SKIPPED);
    leader.term += 1;
    leader.budget.0 = u64::MAX;
    // The session has no time left, so it expires before the epoch begins.
    let lease = leader.tables().session(1).unwrap();
    leader.call(|kafka, context, transaction| kafka.expire(context, transaction, lease));
    let before = leader.epochs();
    leader.begin(3002, CLUSTER);
    assert_eq!(leader.epochs(), raised(&before));
}
