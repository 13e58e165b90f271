//! Memory accounting of requests and answers, within `limits.client_memory_bytes`.
//!
//! A request is charged before it is read. Its decoding and its answer are charged without waiting, because requests that wait for more
//! memory while they hold some could all wait for each other. So large requests, and those with large answers, first wait for a permit.
//! A request with a permit never waits for memory.

use std::sync::Arc;

use kafka_protocol::messages::ApiKey;
use node::{Charge, Share};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use crate::wire::{PART_BYTES, decoded_bytes};

/// The largest request of a broker that needs no permit: heartbeats and fetches.
pub(super) const SMALL_REQUEST_BYTES: usize = 1 << 10;
/// What such a request takes for each of its bytes, decoded and with its answer.
const SMALL_REQUEST_FACTOR: usize = 16;
/// The copies of a request: its frame, the command, and the leader's.
const COPIES: usize = 3;
/// The pools of brokers, and those of tools, are each this part of the budget.
const PARTS: usize = 6;
/// The most requests of tools at a time. The answer to a small one can name all topics.
const TOOL_REQUESTS: usize = 16;

/// Bytes for requests that are being decoded, decided or answered. Tools take none from brokers.
pub(super) struct MemoryPools {
    brokers: Arc<Semaphore>,
    tools: Arc<Semaphore>,
    bytes: usize,
}

impl MemoryPools {
    pub(super) fn new(client_memory_bytes: usize) -> MemoryPools {
        let bytes = (client_memory_bytes / PARTS).clamp(TOOL_REQUESTS, u32::MAX as usize);
        MemoryPools { brokers: Arc::new(Semaphore::new(bytes)), tools: Arc::new(Semaphore::new(bytes)), bytes }
    }
}

/// The memory of one request, until its answer is sent.
pub(super) struct RequestMemory {
    share: Share,
    charge: Option<Charge>,
    permit: Option<OwnedSemaphorePermit>,
}

impl RequestMemory {
    /// Waits until a request of this length may be read.
    pub(super) async fn reserve(share: &Share, length: usize) -> RequestMemory {
        RequestMemory { share: share.clone(), charge: Some(share.reserve(length).await), permit: None }
    }

    /// Waits until the request may be decoded.
    pub(super) async fn acquire_permit(&mut self, pools: &MemoryPools, key: Option<ApiKey>, length: usize) {
        use ApiKey::*;
        let bytes =
            COPIES * length + decoded_bytes(if key == Some(AlterPartition) { length.min(PART_BYTES) } else { length });
        let (pool, wanted) = match key {
            None
            | Some(Fetch | FetchSnapshot | ApiVersions | SaslHandshake | SaslAuthenticate)
            | Some(
                BrokerHeartbeat | BrokerRegistration | AlterPartition | AllocateProducerIds | AssignReplicasToDirs,
            ) => {
                if length <= SMALL_REQUEST_BYTES {
                    return self.resize(length * SMALL_REQUEST_FACTOR);
                }
                (&pools.brokers, bytes)
            }
            Some(DescribeAcls | DescribeConfigs) => (&pools.tools, pools.bytes),
            Some(_) => (&pools.tools, bytes.max(pools.bytes / TOOL_REQUESTS)),
        };
        let wanted = u32::try_from(wanted.min(pools.bytes)).expect("the pools have at most 4 GiB");
        self.permit = Some(Arc::clone(pool).acquire_many_owned(wanted).await.expect("the pools are never closed"));
        self.resize(bytes);
    }

    /// Waits until an answer of this size may be made.
    pub(super) async fn make_room(&mut self, bytes: usize) {
        if self.permit.is_some() {
            return self.resize(bytes.max(self.bytes()));
        }
        if bytes > self.bytes() {
            self.charge = None;
            self.charge = Some(self.share.reserve(bytes).await);
        }
    }

    /// Only the answer is left. It keeps the permit only if it does not fit into the budget, so unread answers within the budget delay
    /// no other request.
    pub(super) fn keep_answer(&mut self, bytes: usize) {
        if self.permit.is_some() {
            self.charge = None;
            self.charge = self.share.try_reserve(bytes).ok();
            self.permit.take_if(|_| self.charge.is_some());
        }
        self.resize(bytes);
    }

    fn bytes(&self) -> usize {
        self.charge.as_ref().map_or(0, Charge::bytes)
    }

    fn resize(&mut self, bytes: usize) {
        self.charge.get_or_insert_with(|| self.share.charge(bytes)).resize(bytes);
    }
}
