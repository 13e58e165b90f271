//! Sizes of replicas and disks from the brokers' answers to DescribeLogDirs, and the lag of moves.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, OnceLock};

use kafka_protocol::messages::DescribeLogDirsResponse;
use placement::Disk;
use uuid::Uuid;

use crate::records::PartitionRecord;
use crate::tables::Tables;

/// A broker takes no replica if its last answer is older than this.
pub(super) const FRESH_MILLISECONDS: u64 = 120_000;

/// A move is stalled if its lag has not fallen for this long.
const STALL_MILLISECONDS: u64 = 300_000;

/// A broker keeps its capacity until the answers differ by more than this. The size of a ZFS volume varies.
const CAPACITY_TOLERANCE_PERCENT: u64 = 5;

/// The bytes of the largest replicas in all answers.
#[derive(Debug, Default)]
struct Largest {
    of_partition: BTreeMap<String, BTreeMap<i32, u64>>,
    of_topic: BTreeMap<String, u64>,
    of_all: Option<u64>,
}

/// All that the active controller has heard from the brokers. It stays in memory.
#[derive(Clone, Debug, Default)]
pub(crate) struct Sizes {
    /// Whether the member asks the brokers at all.
    pub(super) is_enabled: bool,
    /// Rises with each round of answers.
    pub(super) version: u64,
    pub(super) answers: BTreeMap<i32, Arc<LogDirs>>,
    /// The error of each broker whose last request has failed.
    pub(super) errors: BTreeMap<i32, String>,
    /// The size of all volumes of each broker.
    pub(super) capacities: BTreeMap<i32, u64>,
    /// The largest replicas in all answers. The first partition that needs them computes them.
    largest: Arc<OnceLock<Largest>>,
    /// By topic, partition and new broker.
    lags: BTreeMap<(Uuid, i32, i32), Lag>,
}

/// One answer of a broker.
#[derive(Debug, Default)]
pub(super) struct LogDirs {
    pub(super) time_milliseconds: u64,
    /// The volume of each directory.
    pub(super) volumes: Vec<Disk>,
    /// The bytes of each replica, by topic and partition.
    pub(super) replicas: BTreeMap<String, BTreeMap<i32, u64>>,
    /// The partitions of each topic whose replica was not in sync before the request. It may have grown to full size since.
    pub(super) partial: BTreeMap<String, BTreeSet<i32>>,
}

/// The bytes that a new replica lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Lag {
    pub(super) bytes: u64,
    pub(super) is_stalled: bool,
    lowest_bytes: u64,
    /// The time at which the lag reached `lowest_bytes`.
    lowest_milliseconds: u64,
}

/// The bytes that a volume can take up to a mark. They are negative above the mark.
pub(super) fn room_below(disk: Disk, percent: u8) -> i128 {
    i128::from(disk.total_bytes) * i128::from(percent) / 100 - i128::from(disk.total_bytes - disk.free_bytes)
}

impl LogDirs {
    /// Leaves out failed directories, copies between directories, and the negative numbers that mean "unknown".
    pub(super) fn new(response: &DescribeLogDirsResponse, time_milliseconds: u64) -> LogDirs {
        let working = || response.results.iter().filter(|directory| directory.error_code == 0);
        let disks = working().filter_map(|directory| {
            let total_bytes = u64::try_from(directory.total_bytes).ok().filter(|total| *total > 0)?;
            Some(Disk { total_bytes, free_bytes: u64::try_from(directory.usable_bytes).ok()?.min(total_bytes) })
        });
        let mut replicas: BTreeMap<String, BTreeMap<i32, u64>> = BTreeMap::new();
        for topic in working().flat_map(|directory| &directory.topics) {
            let present = topic.partitions.iter().filter(|partition| !partition.is_future_key);
            let sizes = present.filter_map(|one| Some((one.partition_index, u64::try_from(one.partition_size).ok()?)));
            replicas.entry(topic.name.to_string()).or_default().extend(sizes);
        }
        LogDirs { time_milliseconds, volumes: disks.collect(), replicas, partial: BTreeMap::new() }
    }

    /// Notes the replicas that were still being copied. `before` are the tables from before the request.
    pub(super) fn with_partial(mut self, broker: i32, before: Tables<'_>) -> LogDirs {
        for (name, sizes) in &self.replicas {
            let topic = before.topic_id(name);
            let is_whole =
                |number| topic.and_then(|id| before.partition(id, number)).is_some_and(|one| one.isr.contains(&broker));
            let partial: BTreeSet<i32> = sizes.keys().copied().filter(|&number| !is_whole(number)).collect();
            if !partial.is_empty() {
                self.partial.insert(name.clone(), partial);
            }
        }
        self
    }

    pub(super) fn bytes(&self) -> u64 {
        self.replicas.values().flat_map(BTreeMap::values).fold(0, |sum, bytes| sum.saturating_add(*bytes))
    }
}

impl Sizes {
    pub(super) fn new(is_enabled: bool) -> Sizes {
        Sizes { is_enabled, ..Sizes::default() }
    }

    /// Keeps the outcome of a request. After an error the last answer stays.
    pub(super) fn record(&mut self, broker: i32, outcome: Result<LogDirs, String>) {
        self.largest = Arc::default();
        match outcome {
            Ok(answer) => {
                if let Some(new) = answer.volumes.iter().map(|disk| disk.total_bytes).reduce(u64::saturating_add) {
                    let known = self.capacities.entry(broker).or_insert(new);
                    if known.abs_diff(new) > *known / 100 * CAPACITY_TOLERANCE_PERCENT {
                        *known = new;
                    }
                }
                self.version += 1;
                self.answers.insert(broker, Arc::new(answer));
                self.errors.remove(&broker);
            }
            Err(error) => _ = self.errors.insert(broker, error),
        }
    }

    /// For a broker that a dry run adds. Its disk is unknown.
    pub(super) fn assume_empty(&mut self, broker: i32, time_milliseconds: u64) {
        self.record(broker, Ok(LogDirs { time_milliseconds, ..LogDirs::default() }));
    }

    fn volumes(&self, broker: i32) -> impl Iterator<Item = Disk> {
        self.answers.get(&broker).into_iter().flat_map(|answer| answer.volumes.iter().copied())
    }

    fn fullest(&self, broker: i32) -> Option<Disk> {
        self.volumes(broker).min_by_key(|disk| (u128::from(disk.free_bytes) << 32) / u128::from(disk.total_bytes))
    }

    /// Whether a volume of the broker is fuller than this.
    pub(crate) fn is_above(&self, broker: i32, percent: u8) -> bool {
        self.volumes(broker).any(|disk| room_below(disk, percent) < 0)
    }

    /// The volume that limits new replicas, because the broker picks their directories: the fullest one above the mark, or else the
    /// one with the least room.
    pub(super) fn disk(&self, broker: i32, low_percent: u8) -> Option<Disk> {
        if self.is_above(broker, low_percent) {
            return self.fullest(broker);
        }
        self.volumes(broker).min_by_key(|&disk| room_below(disk, low_percent))
    }

    /// The size of all volumes of a broker.
    pub(super) fn capacity(&self, broker: i32) -> Option<u64> {
        self.capacities.get(&broker).copied()
    }

    pub(super) fn has_several_volumes(&self, broker: i32) -> bool {
        self.volumes(broker).nth(1).is_some()
    }

    /// All volumes as one, for a dry run. The broker fills its directories in turn, so each takes as much as the one that limits.
    pub(super) fn joint_disk(&self, broker: i32, low_percent: u8) -> Option<Disk> {
        let disk = self.disk(broker, low_percent)?;
        let count = self.volumes(broker).count() as u64;
        Some(Disk {
            total_bytes: disk.total_bytes.saturating_mul(count),
            free_bytes: disk.free_bytes.saturating_mul(count),
        })
    }

    /// The brokers that new partitions avoid. A broker without an answer stays as the tables have it.
    pub(super) fn full_brokers(&self, tables: Tables<'_>) -> Vec<i32> {
        let balance = tables.balance();
        let is_full = |id: &i32| {
            let is_unknown = self.is_enabled && !self.answers.contains_key(id);
            self.is_above(*id, balance.settings.disk_low_percent) || is_unknown && balance.full.contains(id)
        };
        tables.brokers().iter().map(|broker| broker.broker_id).filter(is_full).collect()
    }

    /// The used part of a broker's fullest volume, rounded down.
    pub(crate) fn disk_used_percent(&self, broker: i32) -> Option<u8> {
        let Disk { total_bytes, free_bytes } = self.fullest(broker)?;
        u8::try_from(u128::from(total_bytes - free_bytes) * 100 / u128::from(total_bytes)).ok()
    }

    /// Whether the broker should have answered, and has not lately.
    pub(super) fn is_outdated(&self, broker: i32, now_milliseconds: u64) -> bool {
        let age = self.answers.get(&broker).map(|answer| now_milliseconds.saturating_sub(answer.time_milliseconds));
        self.is_enabled && age.is_none_or(|age| age > FRESH_MILLISECONDS)
    }

    pub(super) fn replica_bytes(&self, broker: i32, topic: &str, partition: i32) -> Option<u64> {
        self.answers.get(&broker)?.replicas.get(topic)?.get(&partition).copied()
    }

    /// Whether the broker has answered, but without the whole replica.
    pub(super) fn lacks(&self, broker: i32, topic: &str, partition: i32) -> bool {
        self.answers.get(&broker).is_some_and(|answer| {
            answer.partial.get(topic).is_some_and(|partial| partial.contains(&partition))
                || self.replica_bytes(broker, topic, partition).is_none()
        })
    }

    /// The size of the largest replica in sync. If all of those are newer than the answers, the brokers that had the partition tell it.
    pub(super) fn partition_bytes(&self, topic: &str, partition: &PartitionRecord) -> Option<u64> {
        let number = partition.partition_id;
        let bytes = |&broker: &i32| self.replica_bytes(broker, topic, number);
        let whole = partition.isr.iter().filter(|&&broker| !self.lacks(broker, topic, number));
        whole.filter_map(bytes).max().or_else(|| self.largest().of_partition.get(topic)?.get(&number).copied())
    }

    /// Whether an answer has a whole replica of the partition.
    pub(super) fn knows(&self, topic: &str, partition: &PartitionRecord) -> bool {
        let number = partition.partition_id;
        let has_whole = |&broker: &i32| self.answers.contains_key(&broker) && !self.lacks(broker, topic, number);
        partition.isr.iter().any(has_whole)
            || self.partition_bytes(topic, partition).is_some() && self.answers.keys().any(has_whole)
    }

    /// The size of the largest partition of the topic. For a topic that no answer has, it is that of any topic.
    pub(super) fn largest_partition(&self, topic: &str) -> Option<u64> {
        self.largest().of_topic.get(topic).copied().or(self.largest().of_all)
    }

    fn largest(&self) -> &Largest {
        self.largest.get_or_init(|| {
            let mut largest = BTreeMap::<String, BTreeMap<i32, u64>>::new();
            for (topic, sizes) in self.answers.values().flat_map(|answer| &answer.replicas) {
                let of_topic = largest.entry(topic.clone()).or_default();
                for (&number, &bytes) in sizes {
                    let known = of_topic.entry(number).or_default();
                    *known = bytes.max(*known);
                }
            }
            let of_topic = largest.iter().filter_map(|(topic, sizes)| Some((topic.clone(), *sizes.values().max()?)));
            let of_topic: BTreeMap<String, u64> = of_topic.collect();
            Largest { of_all: of_topic.values().copied().max(), of_topic, of_partition: largest }
        })
    }

    /// Measures the lag of these moves, and forgets all others. Each has its topic's name, its partition and its new broker.
    ///
    /// The field `OffsetLag` does not serve: a follower compares its log with its own high watermark.
    pub(super) fn track_lags(&mut self, moves: impl Iterator<Item = (String, PartitionRecord, i32)>, now: u64) {
        let lags = moves.filter_map(|(topic, partition, to)| {
            let key = (partition.topic_id, partition.partition_id, to);
            let copied = self.replica_bytes(to, &topic, partition.partition_id).unwrap_or(0);
            let bytes = self.partition_bytes(&topic, &partition)?.saturating_sub(copied);
            let earlier = self.lags.get(&key).filter(|earlier| earlier.lowest_bytes <= bytes);
            let (lowest_bytes, since) = earlier.map_or((bytes, now), |lag| (lag.lowest_bytes, lag.lowest_milliseconds));
            let is_stalled = now.saturating_sub(since) >= STALL_MILLISECONDS;
            Some((key, Lag { bytes, is_stalled, lowest_bytes, lowest_milliseconds: since }))
        });
        self.lags = lags.collect();
    }

    pub(super) fn lag(&self, topic: Uuid, partition: i32, to: i32) -> Option<Lag> {
        self.lags.get(&(topic, partition, to)).copied()
    }

    /// Whether the lag of the new replica on broker `to` has not fallen for 5 minutes.
    pub(crate) fn is_stalled(&self, topic: Uuid, partition: i32, to: i32) -> bool {
        self.lag(topic, partition, to).is_some_and(|lag| lag.is_stalled)
    }
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::TopicName;
    use kafka_protocol::messages::describe_log_dirs_response::{
        DescribeLogDirsPartition, DescribeLogDirsResult, DescribeLogDirsTopic,
    };

    use super::*;

    fn directory(total: i64, usable: i64, sizes: &[(i32, i64, bool)]) -> DescribeLogDirsResult {
        let partitions = sizes.iter().map(|&(index, size, is_future)| {
            let partition = DescribeLogDirsPartition::default().with_partition_index(index);
            partition.with_partition_size(size).with_is_future_key(is_future)
        });
        let topic = DescribeLogDirsTopic::default().with_name(TopicName("orders".into()));
        let directory = DescribeLogDirsResult::default().with_total_bytes(total).with_usable_bytes(usable);
        directory.with_topics(vec![topic.with_partitions(partitions.collect())])
    }

    fn answer(directories: Vec<DescribeLogDirsResult>, time: u64) -> Result<LogDirs, String> {
        Ok(LogDirs::new(&DescribeLogDirsResponse::default().with_results(directories), time))
    }

    #[test]
    fn a_broker_is_judged_by_its_fullest_directory_and_its_last_answer() {
        let mut sizes = Sizes::new(true);
        assert!(sizes.is_outdated(1, 0) && !Sizes::new(false).is_outdated(1, 0));
        let directories = vec![
            directory(1000, 300, &[(0, 5, false), (1, 7, true)]),
            directory(10_000, 1000, &[(1, 20, false), (2, -1, false)]),
            directory(-1, -1, &[]),
            directory(100, 0, &[(3, 9, false)]).with_error_code(56),
        ];
        sizes.record(1, answer(directories, 1000));
        sizes.record(1, Err("timed out".to_owned()));
        assert_eq!((sizes.disk_used_percent(1), sizes.answers[&1].bytes()), (Some(90), 25));
        let limiting = [85, 95].map(|mark| sizes.disk(1, mark).unwrap().total_bytes);
        assert_eq!((limiting, sizes.capacity(1)), ([10_000, 1000], Some(11_000)));
        assert!(!sizes.is_outdated(1, 121_000) && sizes.is_outdated(1, 121_001));
    }

    #[test]
    fn a_capacity_stays_until_it_changes_by_more_than_five_percent() {
        let mut sizes = Sizes::new(true);
        let capacities = [1000, 1050, 950, 1051, 1010].map(|total| {
            sizes.record(1, answer(vec![directory(total, 0, &[])], 0));
            sizes.capacity(1).unwrap()
        });
        assert_eq!(capacities, [1000, 1000, 1000, 1051, 1051]);
    }

    #[test]
    fn the_former_brokers_of_a_partition_tell_its_size_by_their_last_answers() {
        let partition = PartitionRecord { isr: vec![9], ..PartitionRecord::default() };
        let mut sizes = Sizes::new(true);
        assert_eq!(sizes.partition_bytes("orders", &partition), None);
        for (broker, bytes, largest) in [(1, 7, 7), (2, 5, 7), (1, 3, 5)] {
            sizes.record(broker, answer(vec![directory(1, 1, &[(0, bytes, false)])], 0));
            assert_eq!(sizes.partition_bytes("orders", &partition), Some(largest));
        }
    }

    #[test]
    fn a_move_is_stalled_when_its_lag_has_not_fallen_for_five_minutes() {
        let partition = PartitionRecord { isr: vec![1], ..PartitionRecord::default() };
        let mut sizes = Sizes::new(true);
        let mut measure = |minute: u64, leader: i64, follower: i64| {
            sizes.record(1, answer(vec![directory(1, 1, &[(0, leader, false)])], 0));
            sizes.record(2, answer(vec![directory(1, 1, &[(0, follower, false)])], 0));
            sizes.track_lags([("orders".to_owned(), partition.clone(), 2)].into_iter(), minute * 60_000);
            sizes.lag(partition.topic_id, 0, 2).map(|lag| (lag.bytes, lag.is_stalled)).unwrap()
        };
        assert_eq!(measure(0, 100, 0), (100, false));
        assert_eq!(measure(4, 150, 60), (90, false));
        assert_eq!(measure(8, 300, 150), (150, false));
        assert_eq!(measure(9, 320, 200), (120, true));
        assert_eq!(measure(10, 330, 250), (80, false));
    }
}
