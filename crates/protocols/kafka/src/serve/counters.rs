//! Counters for the metrics, and a log line for each unclean election. Each member follows the metadata log for them, as each of
//! Kafka's controllers does, so a leader that dies hides no election.

use std::collections::BTreeMap;
use std::time::Instant;

use bytes::Bytes;
use node::{Delivery, Interest};
use tracing::warn;
use uuid::Uuid;

use super::shared::Shared;
use crate::prepare::RECOVERING;
use crate::records::{PartitionChangeRecord, Record, decode_batch};
use crate::tables::{LOG, Tables};

/// Events since the member's start.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Counters {
    pub(crate) unclean_elections: u64,
    pub(crate) new_controllers: u64,
    pub(crate) timed_out_heartbeats: u64,
    /// The time since which the member cannot tell that its metadata are current.
    pub(crate) leaderless_since: Option<Instant>,
}

/// Keeps the counters for as long as this future lives.
pub(super) async fn count(shared: &Shared) {
    tokio::join!(follow_log(shared), follow_leaders(shared));
}

async fn follow_leaders(shared: &Shared) {
    let mut changes = shared.member.leadership_changes();
    while changes.wait_for(|status| status.leader.is_none()).await.is_ok() {
        shared.counters().leaderless_since = Some(Instant::now());
        if changes.wait_for(|status| status.leader.is_some()).await.is_err() {
            return;
        }
        shared.counters().leaderless_since = None;
    }
}

async fn follow_log(shared: &Shared) {
    // A start applies old records again, and they must raise no alert.
    shared.member.clone().until_caught_up().await;
    let mailbox = shared.member.mailbox().without_large_values();
    mailbox.watch(LOG, Interest::Prefix(Bytes::new()), 0);
    let quorum = shared.quorum().unwrap_or_default();
    let mut reader = LogReader { next_offset: quorum.end_offset, epoch: quorum.epoch, ..LogReader::default() };
    loop {
        if let Delivery::Lost { .. } = mailbox.recv().await {
            mailbox.watch(LOG, Interest::Prefix(Bytes::new()), 0);
        }
        while reader.read_batch(shared) {
            tokio::task::consume_budget().await;
        }
    }
}

#[derive(Default)]
struct LogReader {
    next_offset: i64,
    epoch: i32,
    /// The unclean leaders that have yet to recover, by topic and partition.
    recovering: BTreeMap<(Uuid, i32), i32>,
}

impl LogReader {
    /// Counts the events of the next batch. `false`: the log has no further one.
    fn read_batch(&mut self, shared: &Shared) -> bool {
        let view = shared.member.view();
        let tables = Tables(&view);
        let Some(batch) = tables.log_from(self.next_offset).next() else { return false };
        if batch.base_offset > self.next_offset {
            // The dropped batches may have ended any recovery.
            self.recovering.clear();
        }
        self.next_offset = batch.last_offset() + 1;

        if std::mem::replace(&mut self.epoch, batch.epoch()) != batch.epoch() {
            shared.counters().new_controllers += 1;
        }

        let decoded = decode_batch(&mut &batch.bytes[..]).ok().filter(|batch| !batch.is_control);
        for record in decoded.into_iter().flat_map(|batch| batch.records) {
            match Record::decode(&record.value) {
                Ok((Record::PartitionChange(change), _)) if self.elects_uncleanly(&change) => {
                    shared.counters().unclean_elections += 1;
                    let topic = tables.topic_name(change.topic_id).unwrap_or_default();
                    let partition = format!("{topic}-{}", change.partition_id);
                    warn!(
                        partition,
                        broker = change.leader,
                        "unclean leader election: acknowledged records may be lost"
                    );
                }
                Ok((Record::RemoveTopic(removed), _)) => self.recovering.retain(|key, _| key.0 != removed.topic_id),
                _ => {}
            }
        }
        true
    }

    /// Only the first unclean election before a recovery has the mark. No other replica gets in sync until that recovery, so each
    /// other leader is unclean too.
    fn elects_uncleanly(&mut self, change: &PartitionChangeRecord) -> bool {
        let key = (change.topic_id, change.partition_id);
        if change.leader_recovery_state == 0 {
            self.recovering.remove(&key);
        }
        let replaces_unclean = self.recovering.get(&key).is_some_and(|leader| *leader != change.leader);
        let is_unclean = change.leader >= 0 && (change.leader_recovery_state == RECOVERING || replaces_unclean);
        if is_unclean {
            self.recovering.insert(key, change.leader);
        }
        is_unclean
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::records::{NO_LEADER, SAME_LEADER};

    #[test]
    fn each_other_leader_before_a_recovery_is_unclean() {
        let mut reader = LogReader::default();
        for (leader, leader_recovery_state, is_unclean) in [
            (1, -1, false),
            (2, RECOVERING, true),
            (NO_LEADER, -1, false),
            (2, -1, false),
            (3, -1, true),
            (SAME_LEADER, 0, false),
            (1, -1, false),
        ] {
            let change = PartitionChangeRecord { leader, leader_recovery_state, ..PartitionChangeRecord::default() };
            assert_eq!(reader.elects_uncleanly(&change), is_unclean, "{change:?}");
        }
    }
}
