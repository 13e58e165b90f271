//! A line in the log for each broker that is fenced. No request ends a session, so this follows the metadata log.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

use bytes::Bytes;
use node::{Delivery, Interest};
use tracing::{info, warn};

use super::shared::Shared;
use crate::records::{Record, decode_batch};
use crate::tables::{LOG, LogBatch, Tables};

/// Why this member has the leader fence a broker.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Cause {
    /// A heartbeat asks for it.
    Asked,
    /// Its process is gone. That has a line of its own.
    Gone,
}

/// The causes of fencing under way, by broker and its epoch. A broker that is fenced without one has lost its session.
#[derive(Default)]
pub(super) struct Causes(Mutex<BTreeMap<i32, (i64, Cause)>>);

impl Causes {
    pub(super) fn note(&self, broker: i32, epoch: i64, cause: Cause) {
        self.locked().insert(broker, (epoch, cause));
    }

    pub(super) fn take(&self, broker: i32, epoch: i64) -> Option<Cause> {
        self.locked().remove(&broker).filter(|(noted, _)| *noted == epoch).map(|(_, cause)| cause)
    }

    fn locked(&self) -> MutexGuard<'_, BTreeMap<i32, (i64, Cause)>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Follows the log for as long as this future lives.
pub(super) async fn log_fencing(shared: &Shared) {
    let mailbox = shared.member.mailbox().without_large_values();
    mailbox.watch(LOG, Interest::Prefix(Bytes::new()), 0);
    let term = shared.member.status().term;
    let mut next = shared.quorum().map_or(0, |quorum| quorum.end_offset);
    loop {
        if let Delivery::Lost { .. } = mailbox.recv().await {
            mailbox.watch(LOG, Interest::Prefix(Bytes::new()), 0);
        }
        for (broker, epoch) in fenced_since(Tables(&shared.member.view()), term, &mut next) {
            match shared.fence_causes.take(broker, epoch) {
                Some(Cause::Asked) => info!(broker, "broker fenced at its own request"),
                Some(Cause::Gone) => {}
                None => {
                    let timeout = shared.settings.rules.session_timeout;
                    warn!(broker, "broker fenced: no heartbeat within kafka.session_timeout = {timeout:?}");
                }
            }
        }
    }
}

/// The brokers that the epoch of `term` has fenced from the offset `next` on, which moves to the end of the log. A new leader may
/// still apply records of earlier epochs, and does not know their causes.
fn fenced_since(tables: Tables<'_>, term: u64, next: &mut i64) -> Vec<(i32, i64)> {
    let Some(quorum) = tables.quorum() else { return Vec::new() };
    let batches = tables.log_from(std::mem::replace(next, quorum.end_offset));
    let own = batches.filter(|batch| quorum.term >= term && batch.epoch() == quorum.epoch);
    own.flat_map(|batch| fenced_in(&batch)).collect()
}

/// The brokers that a batch fences, with their epochs.
fn fenced_in(batch: &LogBatch) -> impl Iterator<Item = (i32, i64)> + use<> {
    let batch = decode_batch(&mut &batch.bytes[..]).ok().filter(|batch| !batch.is_control);
    batch.into_iter().flat_map(|batch| batch.records).filter_map(|record| match Record::decode(&record.value) {
        Ok((Record::BrokerRegistrationChange(change), _)) if change.fenced > 0 => {
            Some((change.broker_id, change.broker_epoch))
        }
        _ => None,
    })
}

#[cfg(test)]
mod tests {
    use kafka_protocol::messages::{BrokerHeartbeatRequest, BrokerRegistrationRequest};
    use kafka_protocol::protocol::{Message as _, Request as _};

    use super::*;
    use crate::settings::Rules;
    use crate::testing::{Leader, encoded, heartbeat, registration};

    const CLUSTER: &str = "cluster";

    #[test]
    fn a_new_leader_tells_only_of_the_brokers_that_it_fences() {
        let mut leader = Leader::new(Rules::default(), CLUSTER);
        let fence = |leader: &mut Leader, broker| {
            let body = encoded(&registration(broker, CLUSTER, 1, -1));
            leader.request("", BrokerRegistrationRequest::KEY, BrokerRegistrationRequest::VERSIONS.max, body, 0);
            let epoch = leader.tables().broker(broker).unwrap().broker_epoch;
            let body = encoded(&heartbeat(broker, epoch, false, false));
            leader.request("", BrokerHeartbeatRequest::KEY, BrokerHeartbeatRequest::VERSIONS.max, body, 0);
            leader.kill(broker);
            (broker, epoch)
        };
        fence(&mut leader, 1);
        assert_eq!(fenced_since(leader.tables(), 2, &mut 0), [], "its epoch has not begun");
        leader.term = 2;
        leader.begin(3001, CLUSTER);
        let own = fence(&mut leader, 2);
        let mut next = 0;
        assert_eq!(fenced_since(leader.tables(), 2, &mut next), [own]);
        assert_eq!(fenced_since(leader.tables(), 2, &mut next), []);
    }
}
