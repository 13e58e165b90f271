//! Clearing of eligible leader replicas (ELR, KIP-966).
//!
//! A change of `min.insync.replicas` clears them. One record does that for all partitions at once, which is too much for
//! one step. So many partitions are cleared one by one before it, and the record then finds nothing left.
//!
//! The setting must change last: with a lower value, writes are acknowledged that the eligible replicas do not have.

use uuid::Uuid;

use super::steps::Walk;
use super::{Decision, RECORDS};
use crate::error::ApiError;
use crate::prepare::partition::cleared;
use crate::records::Record;
use crate::tables::PARTITIONS;

/// The most partitions that the records clear by themselves.
const AT_ONCE: usize = 128;

/// How often the partitions are walked while other requests make replicas eligible. After that, the record clears the rest at once.
const ROUNDS: u8 = 3;

impl Decision<'_, '_> {
    /// Decides a change of settings by `decide`, and clears the eligible replicas that its records name before they are written.
    pub(in crate::prepare) fn clearing_eligible<T>(&mut self, decide: impl Fn(&mut Self) -> T) -> Result<T, ApiError> {
        if self.progress.clearing.is_empty() {
            let decided = decide(self);
            let (prefixes, partitions) = self.to_clear();
            if partitions <= AT_ONCE || self.effects.records().len() > RECORDS {
                return Ok(decided);
            }
            self.effects.discard_records();
            self.progress.clearing_since = self.next_offset();
            self.progress.clearing = prefixes;
        }

        while self.progress.clearing_rounds < ROUNDS {
            self.once(Walk::ClearEligible, Decision::clear_eligible)?;
            if self.has_no_new_eligible() {
                break;
            }
            self.progress.done.clear();
            self.progress.clearing_rounds += 1;
            self.progress.clearing_since = self.next_offset();
        }

        let decided = decide(self);
        let (prefixes, _) = self.to_clear();
        let was_walked = |prefix| self.progress.clearing.binary_search(prefix).is_ok();
        let is_cleared = self.progress.clearing_rounds < ROUNDS && prefixes.iter().all(was_walked);
        if let Some(writer) = &mut self.writer {
            writer.is_cleared = is_cleared;
        }
        Ok(decided)
    }

    fn has_no_new_eligible(&self) -> bool {
        self.writer.as_ref().is_some_and(|writer| writer.quorum.eligible_until <= self.progress.clearing_since)
    }

    /// The sorted prefixes of the partitions that the records clear, and the number of these partitions.
    fn to_clear(&self) -> (Vec<Vec<u8>>, usize) {
        let tables = self.cluster.tables;
        let mut topics: Vec<Uuid> = Vec::new();
        for record in self.effects.records() {
            match record {
                Record::ClearElr(all) if all.topic_name.is_empty() => {
                    return (vec![Vec::new()], tables.0.len(PARTITIONS));
                }
                Record::ClearElr(one) => topics.extend(tables.topic_id(&one.topic_name)),
                _ => {}
            }
        }
        topics.sort_unstable();
        let partitions = topics.iter().map(|&topic| tables.partition_count(topic)).sum();
        (topics.iter().map(|topic| topic.as_bytes().to_vec()).collect(), partitions)
    }

    fn clear_eligible(&mut self, key: &mut Vec<u8>) -> Result<(), ApiError> {
        let first = self.progress.clearing.partition_point(|prefix| **prefix < key[..prefix.len().min(key.len())]);
        for place in first..self.progress.clearing.len() {
            let prefix = self.progress.clearing[place].clone();
            self.walk_from(&prefix, key, |decision, partition| {
                decision.effects.append_all(cleared(&partition).map(Record::from));
                true
            })?;
        }
        Ok(())
    }
}
