//! A line in the log for each broker that is fenced. No request ends a session, so this follows the metadata log.

use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard};

use bytes::Bytes;
use node::Interest;
use tracing::{info, warn};

use super::front::Front;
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
        self.0.lock().expect("nothing panics while the lock is held")
    }
}

/// Follows the log for as long as this future lives.
pub(super) async fn log_fencing(front: &Front) {
    let mailbox = front.member.mailbox();
    mailbox.watch(LOG, Interest::Prefix(Bytes::new()), 0);
    let mut next = front.quorum().map_or(0, |quorum| quorum.end_offset);
    loop {
        mailbox.recv().await;
        let view = front.member.view();
        for batch in Tables(&view).log_from(next) {
            next = batch.last_offset() + 1;
            for (broker, epoch) in fenced_in(&batch) {
                match front.fence_causes.take(broker, epoch) {
                    Some(Cause::Asked) => info!(broker, "broker fenced at its own request"),
                    Some(Cause::Gone) => {}
                    None => {
                        let timeout = front.settings.rules.session_timeout;
                        warn!(broker, "broker fenced: no heartbeat within kafka.session_timeout = {timeout:?}");
                    }
                }
            }
        }
    }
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
