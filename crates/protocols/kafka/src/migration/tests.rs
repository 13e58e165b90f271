//! Folders as controllers leave them, whole and not, and what the import makes of them.

use std::fs;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

use frontend::{Import, Scratch};
use kafka_protocol::messages::leader_change_message::Voter as ChangeVoter;
use kafka_protocol::messages::{ApiKey, IncrementalAlterConfigsRequest, LeaderChangeMessage, SnapshotFooterRecord};
use kafka_protocol::protocol::Message as _;
use state::State;
use state::snapshot::Restore;
use tempfile::TempDir;
use uuid::Uuid;

use super::export::{ExportArguments, ahead, controller, export};
use super::{ImportArguments, METADATA_FOLDER, Metadata, copy_rows, read, voters_in};
use crate::command::{Reply, Voter};
use crate::prepare::{control, voters};
use crate::records::{
    AccessControlEntryRecord, Batch, BatchRecord, BeginTransactionRecord, ConfigRecord, DelegationTokenRecord,
    EndTransactionRecord, FeatureLevelRecord, FeatureRange, Record, RegisterBrokerRecord, TopicRecord, decode_batch,
    encode_batch,
};
use crate::settings::Rules;
use crate::tables::snapshot::{for_each_record, snapshot, snapshot_for};
use crate::tables::{METADATA_VERSION, SPECS, Tables};
use crate::testing::requests::configure;
use crate::testing::{CAUGHT_UP, Leader, decoded, encoded};

const CONTROLLERS: &str = "3000@10.0.0.1:9093:3Db5QLSqSZieL3rJBUUegA,3001@[::1]:9093:L3rJBUUegA3Db5QLSqSZig";
const FIRST_SEGMENT: &str = "00000000000000000000.log";

/// A log as Kafka writes it, with one record in each batch: the offset of a batch is its place.
#[derive(Clone)]
struct Log {
    batches: Vec<Vec<u8>>,
    epoch: i32,
    leader: i32,
}

impl Log {
    /// Controller 1 leads these voters. The next offset is 2.
    fn new(voters: &[i32]) -> Log {
        let log = Log { batches: Vec::new(), epoch: 0, leader: 1 };
        log.elect(1, voters).with(feature(METADATA_VERSION, 25))
    }

    fn elect(mut self, leader: i32, voters: &[i32]) -> Log {
        self.epoch += 1;
        self.leader = leader;
        let voters = voters.iter().map(|id| ChangeVoter::default().with_voter_id(*id)).collect();
        let change = LeaderChangeMessage::default().with_leader_id(leader.into()).with_voters(voters);
        self.append(true, control(2, &change))
    }

    fn with(self, record: impl Into<Record>) -> Log {
        let record = record.into();
        self.append(false, BatchRecord { key: None, value: record.encode(record.version(25)).into() })
    }

    fn topic(self, name: &str) -> Log {
        let topic_id = Uuid::from_u128(1000 + self.batches.len() as u128);
        self.with(TopicRecord { name: name.into(), topic_id })
    }

    fn append(mut self, is_control: bool, record: BatchRecord) -> Log {
        let base_offset = self.batches.len().try_into().unwrap();
        let epoch = self.epoch;
        self.batches.push(encode_batch(&Batch { base_offset, epoch, timestamp: 0, is_control, records: vec![record] }));
        self
    }

    /// The log directory of a node that has all of it in one segment.
    fn at(&self, node: i32) -> Node {
        let node = Node::new(node, "cluster");
        node.write(FIRST_SEGMENT, self.batches.concat());
        node.write("quorum-state", format!("{{\"leaderId\":{},\"leaderEpoch\":{}}}", self.leader, self.epoch));
        node
    }
}

struct Node(TempDir);

impl Node {
    fn new(id: i32, cluster: &str) -> Node {
        let node = Node(tempfile::tempdir().unwrap());
        fs::create_dir(node.folder()).unwrap();
        node.write("../meta.properties", format!("#\r\nnode.id={id}\r\nversion=1\r\ncluster.id={cluster}\r\n"));
        node
    }

    fn folder(&self) -> PathBuf {
        self.0.path().join(METADATA_FOLDER)
    }

    fn write(&self, name: &str, bytes: impl AsRef<[u8]>) {
        fs::write(self.folder().join(name), bytes).unwrap();
    }
}

fn feature(name: &str, level: i16) -> FeatureLevelRecord {
    FeatureLevelRecord { name: name.into(), level }
}

fn setting(resource_type: i8, resource: &str, name: &str, value: &str) -> ConfigRecord {
    ConfigRecord { resource_type, resource_name: resource.into(), name: name.into(), value: Some(value.into()) }
}

/// The metadata as a member finds it in the backup.
fn run(wanted: &ImportArguments) -> Result<Metadata, String> {
    let Metadata { state, report } = read(wanted, SystemTime::UNIX_EPOCH + Duration::from_secs(7))?;
    let rows = copy_rows(&state, Import::new(&SPECS, &Scratch::new(&std::env::temp_dir())).unwrap()).unwrap();
    let mut restore = Restore::new(&SPECS);
    rows.write(|block| restore.push(block).map_err(std::io::Error::other)).unwrap();
    Ok(Metadata { state: restore.finish().unwrap(), report })
}

fn attempt(nodes: &[&Node], allow_incomplete: bool) -> Result<Metadata, String> {
    run(&ImportArguments {
        folders: nodes.iter().map(|node| node.folder()).collect(),
        cluster_id: None,
        allow_incomplete,
        lower_features: false,
    })
}

fn import_from(folder: &Path) -> Result<Metadata, String> {
    run(&ImportArguments {
        folders: vec![folder.to_owned()],
        cluster_id: Some("cluster".into()),
        allow_incomplete: false,
        lower_features: false,
    })
}

#[track_caller]
fn assert_refused(nodes: &[&Node], words: &str) {
    let error = attempt(nodes, false).map(|imported| imported.report).unwrap_err();
    assert!(error.contains(words), "{error}");
}

#[track_caller]
fn assert_says(imported: &Metadata, words: &str) {
    assert!(imported.report.contains(words), "{}", imported.report);
}

fn topics(imported: &Metadata) -> Vec<String> {
    Tables(&imported.state).topics().into_iter().map(|(name, _)| name).collect()
}

fn records(state: &State) -> Vec<Record> {
    let mut records = Vec::new();
    for_each_record(Tables(state), |record| records.push(record));
    records
}

#[test]
fn metadata_survives_the_way_there_and_back() {
    let leader = Leader::new(Rules::default(), "cluster");
    let folder = tempfile::tempdir().unwrap();
    let output = folder.path().join(METADATA_FOLDER);
    let wanted = ExportArguments { initial_controllers: CONTROLLERS.into(), listener_name: "CONTROLLER".into() };
    let report = export(&wanted, &leader.state, &output).unwrap();
    assert!(report.ends_with(" controllers\n"), "warnings follow in lines of their own: {report:?}");
    let imported = import_from(&output).unwrap();
    let (ahead, quorum) = ahead(&leader.state).unwrap();
    assert_eq!(records(&imported.state), records(&ahead));
    assert_eq!(Tables(&imported.state).quorum().unwrap().end_offset, quorum.end_offset);
    assert!(quorum.end_offset > leader.tables().quorum().unwrap().end_offset + 1_000_000);
    assert_eq!(voters_in(&output), [3000, 3001].into());
    // The log behind the snapshot: here the whole one.
    let log: Vec<u8> = leader.tables().log_from(0).flat_map(|batch| batch.bytes.to_vec()).collect();
    let segments = folder.path().join("segments");
    fs::create_dir(&segments).unwrap();
    fs::write(segments.join(FIRST_SEGMENT), &log).unwrap();
    assert_eq!(records(&import_from(&segments).unwrap().state), records(&leader.state));
}

#[test]
fn wrong_folders_and_controllers_are_refused() {
    let folder = tempfile::tempdir().unwrap();
    assert!(import_from(folder.path()).is_err_and(|error| error.contains("use the folder __cluster_metadata-0")));
    fs::write(folder.path().join(FIRST_SEGMENT), [7; 500]).unwrap();
    assert!(import_from(folder.path()).is_err_and(|error| error.contains("this is no metadata log")));
    assert!(controller("3000@host:9093", "C").is_err() && controller("host:9093:x", "C").is_err());
    let log = Log::new(&[1, 2, 3]);
    let one = log.at(1);
    let other = log.at(2);
    other.write("../meta.properties", "node.id=2\ncluster.id=another\n");
    assert_refused(&[&one, &other], "belongs to cluster another");
    assert!(import_from(&other.folder()).is_err_and(|error| error.contains("--cluster-id names cluster cluster")));
    // Formatted, and never run.
    let formatted = Node::new(1, "cluster");
    formatted.write("00000000000000000000-0000000000.checkpoint", snapshot(&Leader::new(Rules::default(), "c").state));
    assert_refused(&[&formatted], "has no metadata");
}

#[test]
fn the_newest_log_of_a_majority_is_imported() {
    let voters = [1, 2, 3];
    let common = Log::new(&voters).topic("old");
    // The first leader has the longest log, and still takes itself for the leader.
    let deposed = common.clone().topic("never").topic("committed").topic("here").at(1);
    let elected = common.clone().elect(2, &voters).topic("new");
    let leader = elected.at(2);
    let follower = elected.at(3);
    for nodes in [&[&deposed, &follower][..], &[&leader, &deposed], &[&follower, &leader, &deposed]] {
        let imported = attempt(nodes, false).unwrap();
        assert_eq!(topics(&imported), ["new", "old"]);
        assert_says(&imported, "has every acknowledged change");
        assert_says(&imported, "The last record is 7 s old");
    }
    for nodes in [&[&deposed][..], &[&deposed, &deposed], &[&deposed, &common.at(7)]] {
        assert_refused(nodes, "another controller may have led after node 1");
        assert_says(&attempt(nodes, true).unwrap(), "WARNING: acknowledged changes may be missing");
    }
    fs::remove_file(deposed.0.path().join("meta.properties")).unwrap();
    assert!(import_from(&deposed.folder()).is_err_and(|error| error.contains("no meta.properties beside")));
}

#[test]
fn the_folder_of_a_follower_or_a_broker_alone_is_refused() {
    let log = Log::new(&[1, 2, 3]).topic("orders");
    assert_refused(
        &[&log.at(2)],
        "followed controller 1 and may lag. Name whole folders of at least 2 of the voters 1, 2, 3",
    );
    assert_refused(&[&log.at(7), &log.at(8)], "is a broker or an observer");
    let deposed = log.at(1);
    deposed.write("quorum-state", r#"{"leaderId":3,"leaderEpoch":2,"currentVoters":[{"voterId":1}],"data_version":0}"#);
    assert_refused(&[&deposed], "followed controller 3");
    let accepted = attempt(&[&log.at(2)], true).unwrap();
    assert_eq!(topics(&accepted), ["orders"]);
    assert_says(&accepted, "WARNING: acknowledged changes may be missing");
}

#[test]
fn a_voter_whose_disk_was_formatted_is_no_part_of_the_majority() {
    let voter = |id: i32| Voter { id, directory: Uuid::from_u128(id.unsigned_abs().into()), ..Voter::default() };
    let log = Log::new(&[1, 2, 3]).append(true, voters(&[1, 2, 3].map(voter)));
    let follower = log.at(2);
    let other = log.at(3);
    other.write("../meta.properties", "node.id=3\ncluster.id=cluster\ndirectory.id=AAAAAAAAAAAAAAAAAAAAAw\n");
    assert_says(&attempt(&[&follower, &other], false).unwrap(), "has every acknowledged change");
    other.write("../meta.properties", "node.id=3\ncluster.id=cluster\ndirectory.id=3Db5QLSqSZieL3rJBUUegA\n");
    let empty = Node::new(3, "cluster");
    empty.write(FIRST_SEGMENT, "");
    for formatted in [&other, &empty] {
        assert_refused(&[&follower, formatted], "acknowledged changes may be missing");
    }
}

#[test]
fn a_log_without_its_end_counts_for_nothing() {
    let log = Log::new(&[1]).topic("one").topic("two");
    let bytes = log.batches.concat();
    let last = log.batches[3].len();
    for missing in 1..last {
        let node = log.at(1);
        node.write(FIRST_SEGMENT, &bytes[..bytes.len() - missing]);
        assert_refused(&[&node], "ends within the batch at offset 3");
    }
    for (name, text) in [
        ("00000000000000000004.snapshot", ""),
        ("00000000000000000004.index", ""),
        ("leader-epoch-checkpoint", "0\n2\n1 0\n2 4\n"),
    ] {
        let node = log.at(1);
        node.write(name, text);
        assert_eq!(topics(&attempt(&[&node], false).unwrap()), ["one", "two"]);
        node.write(FIRST_SEGMENT, &bytes[..bytes.len() - last]);
        assert_refused(&[&node], "the log ends at offset 3");
    }
    // The other two voters have all that a crash cut off.
    let log = Log::new(&[1, 2, 3]).topic("one");
    let cut = log.at(1);
    cut.write(FIRST_SEGMENT, [log.batches.concat(), vec![0; 5]].concat());
    assert_says(&attempt(&[&cut, &log.at(2), &log.at(3)], false).unwrap(), "2 of the 3 voters");
}

#[test]
fn no_changed_byte_of_a_log_loses_a_record_without_a_word() {
    let log = Log::new(&[1]).topic("one").topic("two").topic("three");
    let node = log.at(1);
    let bytes = log.batches.concat();
    for (at, zero) in (0..bytes.len()).flat_map(|at| [(at, false), (at, true)]) {
        let mut damaged = bytes.clone();
        damaged[at] = if zero { 0 } else { damaged[at] ^ 0x81 };
        node.write(FIRST_SEGMENT, damaged);
        if let Ok(imported) = attempt(&[&node], false) {
            assert_eq!(topics(&imported), ["one", "three", "two"], "byte {at}");
        }
    }
    node.write(FIRST_SEGMENT, [bytes, vec![0; 20_000]].concat());
    assert_eq!(topics(&attempt(&[&node], false).unwrap()).len(), 3, "a preallocated segment ends with zeros");
}

#[test]
fn gaps_behind_a_snapshot_and_a_cut_snapshot_are_refused() {
    let front = Log::new(&[1]).topic("one");
    let whole = snapshot_for(&attempt(&[&front.at(1)], false).unwrap().state, &[Voter { id: 1, ..Voter::default() }]);
    let log = front.topic("two").topic("three");
    let node = |snapshot: &[u8], segments: &[(usize, usize)]| {
        let node = Node::new(1, "cluster");
        node.write("quorum-state", r#"{"leaderId":1}"#);
        node.write("00000000000000000003-0000000001.checkpoint", snapshot);
        for &(start, end) in segments {
            node.write(&format!("{start:020}.log"), log.batches[start..end].concat());
        }
        node
    };
    for segments in [&[(0, 5)][..], &[(3, 5)], &[(0, 1), (2, 4), (4, 5)]] {
        assert_eq!(topics(&attempt(&[&node(&whole, segments)], false).unwrap()), ["one", "three", "two"]);
    }
    for segments in [&[(4, 5)][..], &[(0, 3), (4, 5)], &[(0, 3), (4, 4)]] {
        assert_refused(&[&node(&whole, segments)], "the records from offset 3 to 3 are missing");
    }
    assert_refused(&[&node(&whole, &[])], "no segment of the log");
    // A snapshot of Kafka, copied without any other file of its folder.
    let mut rest = &whole[..];
    let mut dated = Vec::new();
    while !rest.is_empty() {
        dated.extend(encode_batch(&Batch { timestamp: 5, ..decode_batch(&mut rest).unwrap() }));
    }
    let lone = node(&dated, &[]);
    fs::remove_file(lone.folder().join("quorum-state")).unwrap();
    assert_refused(&[&lone], "no segment of the log");
    for length in 0..whole.len() {
        assert_refused(&[&node(&whole[..length], &[(3, 5)])], "the end of the snapshot is missing");
    }
}

#[test]
fn a_transaction_counts_only_if_it_ends() {
    let open = Log::new(&[1]).with(BeginTransactionRecord::default()).topic("half");
    let imported = attempt(&[&open.at(1)], false).unwrap();
    assert_eq!(topics(&imported), [""; 0]);
    assert_says(&imported, "Left out 1 records of a transaction");
    assert_eq!(topics(&attempt(&[&open.with(EndTransactionRecord::default()).at(1)], false).unwrap()), ["half"]);
}

#[test]
fn no_level_of_kafka_4_4_falls_and_address_ranges_stay() {
    let range = AccessControlEntryRecord { host: "10.0.0.0/8".into(), ..AccessControlEntryRecord::default() };
    let log = Log::new(&[1]).with(feature(METADATA_VERSION, 33)).with(feature("share.version", 2)).with(range.clone());
    let imported = attempt(&[&log.at(1)], false).unwrap();
    assert_eq!(Tables(&imported.state).features(), [(METADATA_VERSION.into(), 33), ("share.version".into(), 2)]);
    assert_eq!(Tables(&imported.state).access_entries(), [range]);
}

#[test]
fn an_address_range_that_kafka_has_ignored_does_not_come_into_force() {
    let range = AccessControlEntryRecord { host: "10.0.0.0/8".into(), ..AccessControlEntryRecord::default() };
    let log = Log::new(&[1]).with(feature(METADATA_VERSION, 29)).with(range);
    assert_refused(&[&log.at(1)], "need the release version 4.4");
}

#[test]
fn the_features_of_a_later_release_are_lowered_only_on_request() {
    let node = Log::new(&[1]).with(feature("share.version", 9)).at(1);
    assert_refused(&[&node], "--lower-features");

    let folders = vec![node.folder()];
    let wanted = ImportArguments { folders, cluster_id: None, allow_incomplete: false, lower_features: true };
    assert_says(&run(&wanted).unwrap(), "share.version is 2 from now on, and was 9");
}

#[test]
fn features_and_guards_that_members_lack_are_refused() {
    let range = AccessControlEntryRecord { host: "[fd00::]/8".into(), ..AccessControlEntryRecord::default() };
    let token = DelegationTokenRecord { owner: "User:alice".into(), ..DelegationTokenRecord::default() };
    for (record, words) in [
        (Record::from(range), "[fd00::]/8"),
        (token.into(), "those of User:alice"),
        (feature("future.version", 1).into(), "future.version is not supported"),
        (feature(METADATA_VERSION, 3).into(), "at least 7"),
    ] {
        assert_refused(&[&Log::new(&[1]).with(record).at(1)], words);
    }
}

/// Whether a change of a topic's setting succeeds.
fn alter(leader: &mut Leader, topic: &str, name: &str, value: &str) -> bool {
    let key = ApiKey::IncrementalAlterConfigs as i16;
    let version = IncrementalAlterConfigsRequest::VERSIONS.max;
    let request = encoded(&configure(2, topic, name, 0, value));
    let Reply::Answer(answer) = leader.request("User:a", key, version, request, CAUGHT_UP) else { panic!("no answer") };
    decoded::<IncrementalAlterConfigsRequest>(answer).responses[0].error_code == 0
}

#[test]
fn topics_with_settings_of_old_releases_can_be_changed_afterwards() {
    let mut log = Log::new(&[1]).topic("old");
    let old =
        [("message.format.version", "2.8"), ("message.timestamp.difference.max.ms", "5"), ("segment.bytes", "1024")];
    for (name, value) in old.into_iter().chain([("flush.ms", "9")]) {
        log = log.with(setting(2, "old", name, value));
    }
    let imported = attempt(&[&log.at(1)], false).unwrap();
    assert_says(&imported, "Dropped message.format.version, which Kafka 4 does not have, from these topics: old");
    assert_says(&imported, "Raised segment.bytes to the minimum, 1048576, for these topics: old");
    let mut leader = Leader::new(Rules::default(), "cluster");
    leader.state = imported.state;
    leader.begin(3001, "cluster");
    assert!(alter(&mut leader, "old", "retention.ms", "1000"));
    let kept = [("flush.ms", "9"), ("retention.ms", "1000"), ("segment.bytes", "1048576")];
    assert_eq!(leader.tables().settings(2, "old"), kept.map(|(name, value)| (name.to_owned(), value.to_owned())));
}

#[test]
fn a_cluster_of_kafka_3_9_keeps_its_guards_and_its_tiered_topics() {
    let guard = "message.timestamp.difference.max.ms";
    let mut log = Log::new(&[1]).with(feature(METADATA_VERSION, 21));
    for (topic, name, value) in [("tiered", guard, "5"), ("long", "local.retention.ms", "999999999")] {
        log = log.topic(topic).with(setting(2, topic, "remote.storage.enable", "true"));
        log = log.with(setting(2, topic, name, value));
    }
    let imported = attempt(&[&log.at(1)], false).unwrap();
    assert_eq!(Tables(&imported.state).setting(2, "tiered", guard).as_deref(), Some("5"));
    assert_says(&imported, "Set kafka.tiered_storage = true");
    assert_says(&imported, "These topics keep it: long, tiered\n");
    assert!(!imported.report.contains("WARNING"), "{}", imported.report);
    // The retention of the topic `long` stood in the controllers' files.
    let mut leader = Leader::new(Rules::default(), "cluster");
    leader.state = imported.state;
    leader.begin(3001, "cluster");
    for (name, value, is_accepted) in [
        ("leader.replication.throttled.replicas", "*", true),
        ("cleanup.policy", "compact", false),
        ("local.retention.ms", "-1", false),
        ("remote.copy.lag.ms", "1000000000", false),
        ("retention.ms", "5", false),
        ("retention.ms", "999999999", true),
    ] {
        assert_eq!(alter(&mut leader, "long", name, value), is_accepted, "{name}={value}");
    }
}

#[test]
fn a_rolling_move_needs_the_folder_of_the_active_controller() {
    let (first, second) = retiring(&[1, 2, 3]);
    let three = first.at(3);
    let two = second.at(2);
    let one = second.clone().topic("late").at(1);
    assert_refused(&[&three, &two], "voter 3 runs on as a broker");
    assert_says(&attempt(&[&three, &two], true).unwrap(), "WARNING: acknowledged changes may be missing");
    assert_eq!(topics(&attempt(&[&three, &two, &one], false).unwrap()), ["late"]);
}

/// The log when voter 3 stops, and the log after its start as a broker.
fn retiring(voters: &[i32]) -> (Log, Log) {
    let first = Log::new(voters);
    (first.clone(), first.with(RegisterBrokerRecord { broker_id: 3, broker_epoch: 2, ..Default::default() }))
}

#[test]
fn old_folders_of_former_voters_do_not_make_up_for_a_cut_log() {
    let (first, second) = retiring(&[1, 2, 3]);
    let last = second.clone().topic("kept").topic("lost");
    let one = last.at(1);
    let bytes = last.batches.concat();
    one.write(FIRST_SEGMENT, &bytes[..bytes.len() - 1]);
    assert_refused(&[&first.at(3), &second.at(2), &one], "ends within the batch at offset 4");
}

#[test]
fn a_majority_without_the_former_voters_needs_no_leader() {
    let (first, second) = retiring(&[1, 2, 3, 4, 5]);
    let three = first.at(3);
    let two = second.at(2);
    let four = second.at(4);
    let five = second.at(5);
    assert_says(&attempt(&[&three, &two, &four, &five], false).unwrap(), "has every acknowledged change");
    assert_refused(&[&three, &two, &four], "voter 3 runs on as a broker");
}

#[test]
fn the_last_voter_is_imported_after_an_election_that_it_cannot_win() {
    let (first, second) = retiring(&[1, 2, 3]);
    // The snapshot has replaced the segment with the record of its election.
    let one = Node::new(1, "cluster");
    let broker = RegisterBrokerRecord { broker_id: 3, broker_epoch: 2, ..Default::default() };
    let records: [Record; 2] = [feature(METADATA_VERSION, 25).into(), broker.into()];
    let mut checkpoint = Log { batches: Vec::new(), epoch: 1, leader: 1 };
    for record in records {
        checkpoint = checkpoint.with(record);
    }
    let checkpoint = checkpoint.append(true, control(4, &SnapshotFooterRecord::default()));
    one.write("00000000000000000003-0000000001.checkpoint", checkpoint.batches.concat());
    one.write("00000000000000000003.log", &second.clone().topic("late").batches[3]);
    one.write("quorum-state", r#"{"leaderId":-1,"currentVoters":[{"voterId":1},{"voterId":2},{"voterId":3}]}"#);
    assert_eq!(topics(&attempt(&[&first.at(3), &second.at(2), &one], false).unwrap()), ["late"]);
    assert_refused(&[&first.at(3), &one], "voter 3 runs on as a broker");
}

#[test]
fn fenced_brokers_of_older_releases_are_only_named() {
    let features = vec![FeatureRange { name: METADATA_VERSION.into(), min: 1, max: 20 }];
    let old = RegisterBrokerRecord { broker_id: 7, features, fenced: true, ..RegisterBrokerRecord::default() };
    let migrating = RegisterBrokerRecord { broker_id: 8, is_migrating_zk_broker: true, ..old.clone() };
    let log = Log::new(&[1]).with(migrating);
    assert_refused(&[&log.at(1)], "finish the migration to KRaft");
    let imported = attempt(&[&log.with(old).at(1)], false).unwrap();
    assert_says(&imported, "before Kafka 3.9 are not supported, and these are registered but fenced: 7.");
    assert_says(&imported, "in ZooKeeper mode are not supported, and these are registered but fenced: 8.");
}

#[test]
fn older_brokers_are_refused_with_the_way_out() {
    let features = vec![FeatureRange { name: METADATA_VERSION.into(), min: 1, max: 20 }];
    let old = RegisterBrokerRecord { broker_id: 7, features, ..RegisterBrokerRecord::default() };
    let migrating = RegisterBrokerRecord { is_migrating_zk_broker: true, ..old.clone() };
    for (broker, words) in [
        (old, "before Kafka 3.9 are not supported: 7. With Kafka's controllers running, upgrade these brokers"),
        (migrating, "finish the migration to KRaft"),
    ] {
        assert_refused(&[&Log::new(&[1]).with(broker).at(1)], words);
    }
}

#[test]
fn the_report_names_the_keys_and_steps_that_keep_each_guard() {
    let broker = |broker_id, max| {
        let features = vec![FeatureRange { name: METADATA_VERSION.into(), min: 1, max }];
        RegisterBrokerRecord { broker_id, features, ..RegisterBrokerRecord::default() }
    };
    let plain = Log::new(&[1]).with(broker(2, 25)).with(setting(4, "", "min.insync.replicas", "2"));
    let report = attempt(&[&plain.at(1)], false).unwrap().report;
    assert!(!report.contains("WARNING") && !report.contains("min_in_sync"), "{report}");
    let log = Log::new(&[1]).with(broker(1, 25)).with(broker(3002, 21)).with(AccessControlEntryRecord::default());
    let log =
        log.with(setting(4, "", "max.connections.per.ip", "9")).with(setting(4, "1", "ssl.key.password", "hidden"));
    let imported = attempt(&[&log.at(1)], false).unwrap();
    for words in [
        "kafka.authorization = true",
        "kafka.super_users",
        "kafka.min_in_sync_replicas",
        "broker and controller: 1. Before each starts again, set process.roles=broker and move its folder __cluster_metadata-0",
        "members get by default: 3002",
        "of all nodes to themselves: max.connections.per.ip",
        "of node 1 to themselves: ssl.key.password",
    ] {
        assert_says(&imported, words);
    }
    assert!(!imported.report.contains("hidden"));
}
