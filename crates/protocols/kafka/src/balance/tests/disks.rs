//! Brokers with log directories that fill. Each round checks that no move of Conclave takes one past `disk_low`.

use std::collections::BTreeMap;

use placement::Disk;

use super::*;
use crate::balance::sizes::LogDirs;
use crate::testing::requests::plan_topic;
use crate::view::with_balancing;

pub(super) const GIB: u64 = 1 << 30;

/// The rounds between two answers to DescribeLogDirs. Many copies end in that time.
const ROUNDS_PER_ANSWER: usize = 20;

pub(super) struct Disks {
    pub(super) cluster: Cluster,
    /// The size of each directory of each broker.
    pub(super) directories: BTreeMap<i32, Vec<u64>>,
    /// The size of each partition of a topic.
    pub(super) bytes: BTreeMap<String, u64>,
    /// The brokers that answer no DescribeLogDirs.
    mute: Vec<i32>,
    /// The brokers that have two log directories on each volume.
    doubled: Vec<i32>,
    /// The directory of each replica, by broker, topic and partition.
    places: BTreeMap<(i32, String, i32), usize>,
}

impl Disks {
    /// Brokers from 1 on, with the sizes of their directories in GiB.
    pub(super) fn new(racks: &[&str], directories: &[&[u64]]) -> Disks {
        let directories = directories.iter().map(|sizes| sizes.iter().map(|size| size * GIB).collect());
        let bytes = BTreeMap::new();
        let places = BTreeMap::new();
        let cluster = Cluster::new(racks, &[]);
        let directories = (1..).zip(directories).collect();
        Disks { cluster, directories, bytes, mute: Vec::new(), doubled: Vec::new(), places }
    }

    pub(super) fn create(&mut self, topic: &str, partitions: &[Vec<i32>], bytes: u64) {
        self.cluster.create(topic, partitions);
        self.bytes.insert(topic.to_owned(), bytes);
    }

    /// The topic and the number of each replica in a directory.
    fn content(&self, broker: i32, directory: usize) -> impl Iterator<Item = (&String, i32)> {
        let own = self.places.iter().filter(move |(key, place)| (key.0, **place) == (broker, directory));
        own.map(|(key, _)| (&key.1, key.2))
    }

    fn used(&self, broker: i32, directory: usize) -> u64 {
        self.content(broker, directory).map(|(topic, _)| self.bytes[topic]).sum()
    }

    /// Whether each directory of the broker can take these bytes.
    pub(super) fn has_room(&self, broker: i32, bytes: u64) -> bool {
        self.directories[&broker]
            .iter()
            .enumerate()
            .all(|(at, total)| self.used(broker, at) + bytes <= total * 85 / 100)
    }

    /// Of the first directory of each broker.
    fn percents(&self) -> Vec<u64> {
        self.directories.iter().map(|(&broker, totals)| self.used(broker, 0) * 100 / totals[0]).collect()
    }

    /// As in Kafka, a new replica goes into the directory with the fewest.
    fn follow_replicas(&mut self) {
        let tables = self.cluster.leader.tables();
        let mut replicas = BTreeMap::new();
        for partition in tables.partitions_under(&[]) {
            let topic = tables.topic_name(partition.topic_id).unwrap();
            let target = tables.move_of(&partition).map(|one| one.to);
            let keyed = |&broker: &i32| ((broker, topic.clone(), partition.partition_id), target == Some(broker));
            replicas.extend(partition.replicas.iter().map(keyed));
        }
        self.places.retain(|key, _| replicas.contains_key(key));
        replicas.retain(|key, _| !self.places.contains_key(key));
        for (key, is_moved) in replicas {
            let broker = key.0;
            let totals = &self.directories[&key.0];
            let directory = (0..totals.len()).min_by_key(|&at| self.content(broker, at).count()).unwrap();
            let used = self.used(broker, directory) + self.bytes[&key.1];
            assert!(!is_moved || used <= totals[directory] * 85 / 100, "{key:?} fills {used} of {}", totals[directory]);
            self.places.insert(key, directory);
        }
    }

    /// The running brokers answer DescribeLogDirs. A replica that is being added has half of its bytes.
    pub(super) fn answer(&mut self) {
        self.follow_replicas();
        self.cluster.sizes.is_enabled = true;
        for broker in self.cluster.tables().brokers().iter().filter(|one| !one.fenced).map(|one| one.broker_id) {
            if self.mute.contains(&broker) {
                continue;
            }
            let mut answer = LogDirs { time_milliseconds: self.cluster.now, ..LogDirs::default() };
            for (directory, &total_bytes) in self.directories[&broker].iter().enumerate() {
                let mut free_bytes = total_bytes;
                for (topic, number) in self.content(broker, directory) {
                    let is_added = self.cluster.partition(topic, number).adding_replicas.contains(&broker);
                    let bytes = self.bytes[topic] >> u8::from(is_added);
                    answer.replicas.entry(topic.clone()).or_default().insert(number, bytes);
                    free_bytes = free_bytes.saturating_sub(bytes);
                }
                answer
                    .volumes
                    .extend(vec![Disk { total_bytes, free_bytes }; 1 + usize::from(self.doubled.contains(&broker))]);
            }
            let answer = answer.with_partial(broker, self.cluster.tables());
            self.cluster.sizes.record(broker, Ok(answer));
        }
        self.cluster.order(BalanceCommand::Full(self.cluster.sizes.full_brokers(self.cluster.tables())));
    }

    /// Returns whether the balancer has settled within these rounds.
    pub(super) fn run(&mut self, rounds: usize) -> bool {
        (0..rounds).any(|round| {
            if round % ROUNDS_PER_ANSWER == 0 {
                self.cluster.now += MINUTE / 2;
                self.answer();
            }
            let is_settled = self.cluster.plan().is_settled;
            self.follow_replicas();
            self.cluster.catch_up();
            self.follow_replicas();
            is_settled
        })
    }

    pub(super) fn settle(&mut self) {
        assert!(self.run(1000), "{:#?}", self.cluster.status());
    }

    fn has_note(&self, start: &str) -> bool {
        self.cluster.status().notes.iter().any(|note| note.starts_with(start))
    }
}

#[test]
fn finished_copies_count_for_a_disk_until_its_next_answer() {
    for rounds in [u32::MAX, 1] {
        let mut disks = Disks::new(&["", ""], &[&[100], &[1]]);
        disks.cluster = disks.cluster.replaced_after(rounds);
        disks.create("orders", &vec![vec![1]; 24], 100 << 20);
        disks.cluster.order(BalanceCommand::Drain(1));
        disks.settle();
        assert_eq!(disks.cluster.replicas(), [16, 8]);
        let reason = &disks.cluster.status().waiting[0].reason;
        assert!(reason.ends_with("Broker 2: 88 % would be used, and the limit is 85 % (disk_low)."), "{reason}");
    }
}

#[test]
fn a_copy_that_was_partial_in_the_last_answer_counts_with_its_full_size() {
    let mut disks = Disks::new(&["", ""], &[&[100], &[10]]);
    disks.create("orders", &vec![vec![1]; 3], 3 * GIB);
    disks.cluster.order(BalanceCommand::Drain(1));
    disks.answer();
    disks.cluster.plan();
    disks.settle();
    assert_eq!(disks.cluster.replicas(), [1, 2]);
}

#[test]
fn a_new_broker_with_a_small_disk_gets_a_small_share() {
    let mut disks = Disks::new(&["", "", ""], &[&[4], &[4], &[1]]);
    disks.create("orders", &(0..36).map(|number| vec![1 + number % 2]).collect::<Vec<_>>(), 100 << 20);
    disks.cluster.set("rebalance=new_brokers");
    disks.settle();
    assert_eq!(disks.cluster.replicas(), [16, 16, 4]);
}

#[test]
fn shares_follow_the_sizes_of_the_disks() {
    let mut disks = Disks::new(&["", "", ""], &[&[4000], &[4100], &[1000]]);
    disks.create("orders", &[vec![vec![1]; 24], vec![vec![2]; 24], vec![vec![3]; 6]].concat(), 50 * GIB);
    disks.cluster.order(BalanceCommand::Run);
    disks.settle();
    assert_eq!((disks.percents(), disks.cluster.moves), (vec![30, 29, 30], 0));
}

#[test]
fn bytes_are_evened_across_topics_and_a_run_tells_when_they_stay_uneven() {
    let mut disks = Disks::new(&["", "", ""], &[&[2000], &[2000], &[2000]]);
    for number in 0..9 {
        disks.create(&format!("topic{number}"), &[vec![1 + number / 3]], if number < 3 { 200 * GIB } else { GIB });
    }
    disks.cluster.order(BalanceCommand::Run);
    disks.settle();
    assert_eq!((disks.percents(), disks.has_note("The last run")), (vec![10; 3], false));

    disks.create("huge", &[vec![1]], 900 * GIB);
    disks.answer();
    assert!(disks.cluster.dry_run(&[], &[]).unwrap().notes[0].starts_with("The plan ends with the bytes"));
    disks.cluster.order(BalanceCommand::Run);
    disks.settle();
    assert!(disks.has_note("The last run has ended with the bytes of a broker beyond threshold"));
}

#[test]
fn new_topics_avoid_a_full_broker_and_the_status_warns() {
    let mut disks = Disks::new(&[""; 4], &[&[100_u64][..]; 4]);
    disks.create("old", &[vec![1]], 97 * GIB);
    disks.answer();
    let problems =
        |cluster: &Cluster| with_balancing(frontend::view::Summary::default(), cluster.tables(), &cluster.observed());
    assert_eq!(problems(&disks.cluster).count("full_disks"), 1);
    // A new leader has no answers yet.
    assert_eq!(crate::balance::sizes::Sizes::new(true).full_brokers(disks.cluster.tables()), [1]);
    let create = |disks: &mut Disks, topic: &str, partitions, replicas| {
        let created = disks.cluster.ask(&plan_topic(topic, partitions, replicas, &[]).with_validate_only(false));
        assert_eq!(created.topics[0].error_code, 0);
        disks.bytes.insert(topic.to_owned(), 0);
        disks.cluster.replicas()
    };
    assert_eq!(create(&mut disks, "new", 12, 2), [1, 8, 8, 8]);
    assert_eq!(create(&mut disks, "everywhere", 1, 4), [2, 9, 9, 9]);
    disks.cluster.delete("old");
    disks.answer();
    assert_eq!(
        (create(&mut disks, "later", 4, 1), problems(&disks.cluster).count("full_disks")),
        (vec![2, 10, 10, 10], 0)
    );
}

#[test]
fn a_plan_counts_all_log_directories_and_the_drain_follows_it() {
    let mut disks = Disks::new(&[""; 3], &[&[1000_u64; 8][..]; 3]);
    disks.create("orders", &(0..96).map(|number| vec![1 + number % 3]).collect::<Vec<_>>(), 100 * GIB);
    disks.answer();
    let plan = disks.cluster.dry_run(&[], &[1]).unwrap();
    assert_eq!((plan.move_count, plan.lower_bound, plan.waiting.len()), (32, 32, 0), "{plan:?}");
    let plan = disks.cluster.dry_run(&[], &[1, 2]).unwrap();
    assert!(
        plan.waiting[0].reason.contains("disk_low") && plan.notes[0].starts_with("The plan leaves 28 replicas"),
        "{plan:?}"
    );
    disks.cluster.order(BalanceCommand::Drain(1));
    disks.settle();
    assert_eq!(disks.cluster.replicas(), [0, 48, 48]);
}

#[test]
fn a_partition_of_unknown_size_waits_and_tells_why() {
    let mut cluster = Cluster::new(&[""; 2], &[]);
    cluster.create("orders", &[vec![1]]);
    cluster.report_sizes(&[(2, 10)]);
    cluster.order(BalanceCommand::Drain(1));
    cluster.settle();
    let status = cluster.status();
    assert!(cluster.moves == 0 && status.settled && status.waiting[0].reason.contains("DescribeLogDirs"), "{status:?}");
    cluster.report_sizes(&[(1, 10)]);
    cluster.settle();
    assert_eq!(cluster.replicas(), [0, 1]);
}

#[test]
fn a_partition_that_is_newer_than_the_answers_moves_after_the_next_one() {
    for order in [BalanceCommand::Drain(1), BalanceCommand::Run] {
        let mut disks = Disks::new(&["", ""], &[&[20], &[10]]);
        disks.answer();
        disks.create("orders", &vec![vec![1]; 6], 5 * GIB);
        disks.cluster.order(order);
        disks.cluster.rounds(3);
        assert!(
            disks.cluster.moves == 0 && !disks.cluster.status().settled && disks.has_note("Partitions of unknown size")
        );
        disks.settle();
        assert_eq!(disks.cluster.replicas(), [5, 1]);
    }
}

#[test]
fn a_drain_names_a_partition_that_the_answers_keep_omitting() {
    let mut disks = Disks::new(&["", ""], &[&[10], &[10]]);
    disks.answer();
    disks.create("orders", &[vec![1]], GIB);
    disks.cluster.order(BalanceCommand::Drain(1));
    for _ in 0..4 {
        disks.cluster.rounds(2);
        disks.cluster.now += MINUTE;
        for broker in [1, 2] {
            disks.cluster.sizes.assume_empty(broker, disks.cluster.now);
        }
    }
    let status = disks.cluster.status();
    assert!(status.settled && status.waiting[0].reason.contains("lack the partition"), "{status:?}");
}

/// Broker 2 is lost, and broker 1 tells no sizes. Broker 3 has a partition of 3 GiB, and room for one more.
fn with_repairs_of_unknown_size(count: usize, bytes: u64) -> Disks {
    let mut disks = Disks::new(&[""; 3], &[&[100], &[100], &[10]]);
    disks.mute = vec![1, 2];
    disks.create("known", &[vec![3]], 3 * GIB);
    disks.create("orders", &vec![vec![1, 2]; count], bytes);
    disks.cluster.leader.kill(2);
    disks.cluster.set("heal=on heal_delay=0s");
    disks
}

#[test]
fn repairs_of_unknown_size_fill_no_disk() {
    let mut disks = with_repairs_of_unknown_size(4, 3 * GIB);
    disks.run(100);
    assert_eq!(disks.cluster.replicas(), [4, 3, 2]);
}

#[test]
fn an_estimate_that_fits_nowhere_stops_no_repair() {
    let mut disks = with_repairs_of_unknown_size(4, GIB / 8);
    disks.bytes.insert("known".to_owned(), 7 * GIB);
    disks.cluster.order(BalanceCommand::Drain(2));
    disks.run(100);
    assert_eq!(disks.cluster.replicas(), [4, 0, 5]);
}

#[test]
fn two_log_directories_on_one_volume_do_not_double_its_room() {
    let mut disks = Disks::new(&["", ""], &[&[100], &[10]]);
    disks.doubled.push(2);
    disks.create("orders", &vec![vec![1]; 20], GIB);
    disks.cluster.order(BalanceCommand::Drain(1));
    disks.settle();
    assert_eq!(disks.cluster.replicas(), [12, 8]);
}

#[test]
fn a_repair_does_not_wait_for_the_size() {
    let mut cluster = Cluster::new(&[""; 3], &[]);
    cluster.create("orders", &[vec![1, 2]]);
    cluster.report_sizes(&[(3, 10)]);
    cluster.leader.kill(2);
    cluster.set("heal=on heal_delay=0s");
    cluster.rounds(3);
    assert_eq!(cluster.replicas(), [1, 0, 1]);
}

#[test]
fn a_move_to_a_broker_without_sizes_still_counts_for_the_limit() {
    let mut cluster = Cluster::new(&[""; 3], &[]);
    cluster.create("orders", &vec![vec![1]; 4]);
    cluster.report_sizes(&[(1, 10), (2, 10), (3, 10)]);
    cluster.set("concurrent_moves=1");
    cluster.order(BalanceCommand::Drain(1));
    cluster.plan();
    let other = if cluster.tables().moves()[0].to == 2 { 3 } else { 2 };
    cluster.now += 3 * MINUTE;
    cluster.report_sizes(&[(1, 10), (other, 10)]);
    cluster.plan();
    assert_eq!(cluster.moves, 1);
}

#[test]
fn the_disk_of_a_fenced_broker_is_no_problem() {
    let mut cluster = Cluster::new(&[""; 2], &[]);
    cluster.report_sizes(&[(1, 95), (2, 95)]);
    cluster.leader.kill(2);
    let summary = with_balancing(frontend::view::Summary::default(), cluster.tables(), &cluster.observed());
    assert_eq!(summary.count("full_disks"), 1);
}
