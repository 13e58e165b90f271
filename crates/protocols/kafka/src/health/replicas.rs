//! Comparison of the log end offsets of in-sync replicas, as a plain value.
//!
//! A follower that stands still holds up all writes with `acks=all`. Its leader tells the controller only after
//! `replica.lag.time.max.ms`, 30 seconds by default. The check counts rounds, so a member that stalls blames no broker.

use std::collections::{BTreeMap, BTreeSet};

use uuid::Uuid;

use crate::records::PartitionRecord;
use crate::tables::{Tables, partition_key};

/// A round takes this many partitions in turn, and at most as many suspects of the last round.
const PARTITIONS_PER_ROUND: usize = 500;

/// The rounds in a row that make a finding.
const ROUNDS: u32 = 5;

/// The most rounds without a request to a broker that denies them, or has never answered.
const LONGEST_PAUSE_ROUNDS: u32 = 256;

/// A topic's ID and the number of a partition.
pub(super) type PartitionId = (Uuid, i32);

/// The result of a request to one broker.
pub(crate) enum Answer {
    /// The log end offsets of its replicas.
    Offsets(BTreeMap<PartitionId, i64>),
    /// The request timed out.
    TimedOut,
    /// The connection, the login or the authorization failed.
    Failed,
}

/// The result of a round.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Findings {
    /// Brokers with an in-sync replica that stands still behind its leader. The one with most of them comes first.
    pub(crate) stalled: Vec<i32>,
    /// Brokers that have answered before, and now time out.
    pub(crate) unresponsive: Vec<i32>,
}

/// The memory between rounds.
#[derive(Default)]
pub(crate) struct ReplicaCheck {
    /// The key of the last partition that had its turn.
    cursor: Vec<u8>,
    /// Followers behind their leaders.
    suspects: BTreeMap<(PartitionId, i32), Suspect>,
    brokers: BTreeMap<i32, Attempts>,
}

struct Suspect {
    offset: i64,
    /// The rounds in a row in which it had this offset.
    rounds: u32,
}

#[derive(Default)]
struct Attempts {
    has_answered: bool,
    /// Requests in a row without offsets.
    failures: u32,
    /// Rounds until the next request.
    pause: u32,
}

impl ReplicaCheck {
    /// Begins a round, and returns its partitions.
    pub(crate) fn begin_round(&mut self, tables: Tables<'_>) -> Vec<PartitionRecord> {
        self.brokers.retain(|&broker, attempts| {
            attempts.pause = attempts.pause.saturating_sub(1);
            tables.broker(broker).is_some_and(|broker| !broker.fenced)
        });
        let mut partitions = tables.partitions_behind(&[], &self.cursor, PARTITIONS_PER_ROUND);
        let last = partitions.get(PARTITIONS_PER_ROUND - 1);
        self.cursor = last.map_or_else(Vec::new, |last| partition_key(last.topic_id, last.partition_id).to_vec());
        // Under load most followers are a little behind. They must not displace one that stands still.
        let suspects: BTreeSet<_> = self.suspects.iter().map(|(&(id, _), suspect)| (suspect.rounds, id)).collect();
        let oldest = suspects.into_iter().rev().take(PARTITIONS_PER_ROUND);
        partitions.extend(oldest.filter_map(|(_, (topic, number))| tables.partition(topic, number)));
        partitions.retain(|partition| partition.isr.len() > 1);
        partitions.sort_by_key(|partition| (partition.topic_id, partition.partition_id));
        partitions.dedup_by_key(|partition| (partition.topic_id, partition.partition_id));
        partitions
    }

    /// Whether a broker gets a request in this round.
    pub(crate) fn is_due(&self, broker: i32) -> bool {
        self.brokers.get(&broker).is_none_or(|attempts| attempts.pause == 0)
    }

    /// Whether the last request to a broker brought no offsets.
    pub(super) fn has_failed(&self, broker: i32) -> bool {
        self.brokers.get(&broker).is_some_and(|attempts| attempts.failures > 0)
    }

    /// Ends the round over these partitions.
    pub(crate) fn end_round(&mut self, partitions: &[PartitionRecord], answers: &BTreeMap<i32, Answer>) -> Findings {
        for (&broker, answer) in answers {
            self.brokers.entry(broker).or_default().note(answer);
        }

        let before = std::mem::take(&mut self.suspects);
        let mut counts: BTreeMap<i32, usize> = BTreeMap::new();
        for partition in partitions {
            let id = (partition.topic_id, partition.partition_id);
            let offset_at = |broker: i32| match answers.get(&broker)? {
                Answer::Offsets(offsets) => offsets.get(&id).copied(),
                Answer::TimedOut | Answer::Failed => None,
            };
            let Some(end) = offset_at(partition.leader) else { continue };

            for &follower in &partition.isr {
                let Some(offset) = offset_at(follower).filter(|&offset| offset < end) else { continue };
                let unmoved = before.get(&(id, follower)).filter(|suspect| suspect.offset == offset);
                let rounds = unmoved.map_or(1, |suspect| suspect.rounds.saturating_add(1));
                self.suspects.insert((id, follower), Suspect { offset, rounds });
                if rounds >= ROUNDS {
                    *counts.entry(follower).or_default() += 1;
                }
            }
        }

        let mut stalled: Vec<i32> = counts.keys().copied().collect();
        stalled.sort_by_key(|broker| std::cmp::Reverse(counts[broker]));
        let silent = self.brokers.iter().filter(|(_, attempts)| attempts.has_answered && attempts.failures >= ROUNDS);
        Findings { stalled, unresponsive: silent.map(|(&broker, _)| broker).collect() }
    }
}

impl Attempts {
    fn note(&mut self, answer: &Answer) {
        let failures = self.failures.saturating_add(1);
        *self = match answer {
            Answer::Offsets(_) => Attempts { has_answered: true, failures: 0, pause: 0 },
            Answer::TimedOut if self.has_answered => Attempts { has_answered: true, failures, pause: 0 },
            // A firewall or an ACL may keep members out on purpose, and the broker logs each denial.
            Answer::TimedOut | Answer::Failed => {
                let pause = 2_u32.saturating_pow(self.failures).min(LONGEST_PAUSE_ROUNDS);
                Attempts { has_answered: false, failures, pause }
            }
        };
    }
}
