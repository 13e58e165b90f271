//! Requests that need more than one step: walks over partitions, lists of items, and the cursor between the steps.
//!
//! Each step decides the request anew on the present tables, so it sees the requests that were decided meanwhile. It skips the walks and
//! items that its [`Progress`] names as done. Each step does at least one partition or item.

use std::collections::BTreeMap;

use bytes::Bytes;
use kafka_protocol::error::ResponseError;
use kafka_protocol::protocol::{Decodable, Encodable};
use state::Work;

use super::{Decision, RECORDS};
use crate::command::Report;
use crate::error::ApiError;
use crate::records::fields::structure;
use crate::records::{Field as _, Malformed, PartitionRecord};
use crate::tables::{Tables, partition_key};

/// Partitions that a walk reads at a time.
const CHUNK: usize = 32;

/// The most bytes of results for the items of one request.
const RESULT_BYTES: usize = 32 << 20;

/// Bytes of results that are encoded or decoded in the time of reading a row.
const RESULT_BYTES_PER_COST: usize = 64;

/// The walks of one request. Each of them runs once.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::prepare) enum Walk {
    FindLeader = 1,
    MoveLeaders,
    LeaveInSync,
    LeaveUncleanly,
    LeaveEligible,
    Unfence,
    MoveLeadersOfDirectories,
    LeaveDirectories,
    LeaveDirectoriesAgain,
    Elect,
    ListReassignments,
    ClearEligible,
    DropIndexRows,
    AddIndexRows,
}

structure! {
    /// How far a request has come. It stays in the memory of one leader, so it is no format.
    Progress {
        /// The walks that are done.
        done: Vec<u8>;
        /// The walk under way, and the last key that it visited.
        walk: u8;
        key: Vec<u8>;
        /// Whether the first step found the right on the cluster. The request's own ACLs may take it away.
        is_allowed: bool;
        /// The items that are decided.
        items: u64;
        /// Whether a walk found a partition that the broker leads.
        leads: bool;
        /// The state that a heartbeat has given its broker. 0: none yet.
        broker_state: u8;
        /// The prefixes of the partitions whose eligible replicas are being cleared, and the end of the log when that began.
        clearing: Vec<Vec<u8>>;
        clearing_since: i64;
        clearing_rounds: u8;
        random: u64;
        is_throttled: bool;
        report: Report;
    }
}

impl Progress {
    /// The progress in a cursor, and the encoded results behind it.
    pub(super) fn decode(mut cursor: &[u8]) -> Result<(Progress, Vec<u8>), Malformed> {
        Ok((Progress::read(&mut cursor, 0)?, cursor.to_vec()))
    }

    pub(super) fn encode(&self, results: &[u8]) -> Bytes {
        let mut cursor = Vec::new();
        self.write(&mut cursor, 0);
        cursor.extend_from_slice(results);
        cursor.into()
    }
}

/// The first item with each key, and whether another item has that key too.
pub(in crate::prepare) fn distinct<'i, I, K: Ord>(
    items: &'i [I],
    key: impl Fn(&'i I) -> K,
) -> impl Iterator<Item = (&'i I, bool)> {
    let mut counts: BTreeMap<K, usize> = BTreeMap::new();
    items.iter().for_each(|item| *counts.entry(key(item)).or_default() += 1);
    items.iter().filter_map(move |item| Some((item, counts.remove(&key(item))? > 1)))
}

impl Decision<'_, '_> {
    /// Whether the last step ended within this walk.
    pub(in crate::prepare) fn is_at(&self, walk: Walk) -> bool {
        self.progress.walk == walk as u8
    }

    /// Whether no item of the request is decided yet.
    pub(in crate::prepare) fn is_at_first_item(&self) -> bool {
        self.progress.items == 0
    }

    /// Decides the request in one step if it may exceed the limit of records, so that it can be refused as a whole.
    pub(in crate::prepare) fn expect_records(&mut self, records: usize) {
        self.is_atomic = records > RECORDS;
    }

    /// Runs `change` unless an earlier step has finished it. Returns the number of the broker's new state, which is above 0.
    pub(in crate::prepare) fn change_broker_once(
        &mut self,
        change: impl FnOnce(&mut Self) -> Result<u8, ApiError>,
    ) -> Result<u8, ApiError> {
        if self.progress.broker_state == 0 {
            self.progress.broker_state = change(self)?;
        }
        Ok(self.progress.broker_state)
    }

    /// Writes the records so far, and tells whether the step is over. An atomic decision writes nothing before its end.
    pub(in crate::prepare) fn is_spent(&mut self) -> bool {
        if self.is_atomic {
            return false;
        }
        let Some(writer) = self.writer.as_mut() else { return false };
        self.effects.flush_records(writer);
        writer.is_spent()
    }

    /// Ends the step. The error only leaves the decision: no client sees it.
    pub(in crate::prepare) fn pause(&mut self) -> ApiError {
        self.is_paused = true;
        ResponseError::RequestTimedOut.into()
    }

    /// The tables with the writes of this step. `cluster.tables` are those at its beginning.
    pub(in crate::prepare) fn written(&self) -> Tables<'_> {
        self.writer.as_ref().map_or(self.cluster.tables, |writer| Tables(writer.transaction.state()))
    }

    /// Runs `work` with the key at which its last step ended, unless it is done.
    pub(in crate::prepare) fn once(
        &mut self,
        walk: Walk,
        work: impl FnOnce(&mut Self, &mut Vec<u8>) -> Result<(), ApiError>,
    ) -> Result<(), ApiError> {
        if self.progress.done.contains(&(walk as u8)) {
            return Ok(());
        }
        let mut key = if self.is_at(walk) { std::mem::take(&mut self.progress.key) } else { Vec::new() };
        let worked = work(self, &mut key);
        if worked.is_ok() {
            self.progress.done.push(walk as u8);
            self.progress.walk = 0;
        } else {
            self.progress.walk = walk as u8;
            self.progress.key = key;
        }
        worked
    }

    /// Visits all partitions, until `visit` answers `false`.
    pub(in crate::prepare) fn walk(
        &mut self,
        walk: Walk,
        visit: impl FnMut(&mut Self, PartitionRecord) -> bool,
    ) -> Result<(), ApiError> {
        self.once(walk, |decision, key| decision.walk_from(&[], key, visit))
    }

    /// Whether a broker leads a partition.
    pub(in crate::prepare) fn leads(&mut self, broker: i32) -> Result<bool, ApiError> {
        self.walk(Walk::FindLeader, |decision, partition| {
            decision.progress.leads = partition.leader == broker;
            !decision.progress.leads
        })?;
        Ok(self.progress.leads)
    }

    /// Visits the partitions behind `key` whose keys begin with `prefix`, and moves `key` along.
    pub(in crate::prepare) fn walk_from(
        &mut self,
        prefix: &[u8],
        key: &mut Vec<u8>,
        mut visit: impl FnMut(&mut Self, PartitionRecord) -> bool,
    ) -> Result<(), ApiError> {
        loop {
            let chunk = self.written().partitions_behind(prefix, key, CHUNK);
            let is_last = chunk.len() < CHUNK;
            for partition in chunk {
                key.clear();
                key.extend_from_slice(&partition_key(partition.topic_id, partition.partition_id));
                if !visit(self, partition) {
                    return Ok(());
                }
                if self.is_spent() {
                    return Err(self.pause());
                }
            }
            if is_last {
                return Ok(());
            }
        }
    }

    /// Decides the items of a request in their order, and returns the results of all steps. An item may have no result.
    pub(in crate::prepare) fn each<I, R: Encodable + Decodable>(
        &mut self,
        items: impl Iterator<Item = I>,
        mut decide: impl FnMut(&mut Self, I) -> Option<R>,
    ) -> Result<Vec<R>, ApiError> {
        let mut items = items.skip(usize::try_from(self.progress.items).unwrap_or(usize::MAX)).peekable();
        while let Some(item) = items.next() {
            self.progress.items += 1;
            if let Some(result) = decide(self, item) {
                self.keep(&result);
            }
            if self.results.len() > RESULT_BYTES {
                let message = format!(
                    "The answer has more than {RESULT_BYTES} bytes: name fewer items. The first {} may have taken effect.",
                    self.progress.items
                );
                return Err(ApiError::new(ResponseError::PolicyViolation, message));
            }
            if items.peek().is_some() && self.is_spent() {
                return Err(self.pause());
            }
        }
        Ok(self.kept())
    }

    /// Keeps a result for the answer.
    pub(in crate::prepare) fn keep(&mut self, result: &impl Encodable) {
        let before = self.results.len();
        result
            .encode(&mut self.results, self.request.version)
            .expect("a result has the fields of its request's version");
        Work::add(((self.results.len() - before) / RESULT_BYTES_PER_COST) as u64);
    }

    /// The results of all steps.
    pub(in crate::prepare) fn kept<R: Decodable>(&mut self) -> Vec<R> {
        Work::add((self.results.len() / RESULT_BYTES_PER_COST) as u64);
        let mut bytes = Bytes::from(std::mem::take(&mut self.results));
        let mut results = Vec::new();
        while !bytes.is_empty() {
            results.push(R::decode(&mut bytes, self.request.version).expect("the results were encoded here"));
        }
        results
    }
}
