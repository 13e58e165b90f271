//! Charges of a connection to `limits.client_memory_bytes`: its requests from their first bytes to their answers, and its output.
//!
//! The first 128 KiB of requests and of output are a fixed cost of the connection, like its socket buffers. So pings and ordinary
//! requests never wait for memory, and take no lock for it. Under `limits.memory_bytes` they are 16 KiB.
//!
//! Invariant: no charged request stands behind a read. A read may wait for the memory of its answer, and the requests behind it would
//! hold that memory.

use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use bytes::BytesMut;
use node::{Charge, Share};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::large::LargeWorkPermit;
use crate::wire::{FrameHead, OpCode};

/// Bytes of requests, and bytes of output, that are not charged.
pub(super) const UNCHARGED_BYTES: usize = 128 * 1024;

/// Bytes of a read beyond which it is decoded in a [`LargeWorkPermit`]. Decoding many tiny reads takes twenty times their bytes.
pub(super) const SMALL_READ_BYTES: usize = 32 * 1024;

/// What a request takes beside its bytes: its places in the queues of the connection and the member, and a small reply.
const REQUEST_BYTES: usize = 256;

/// The reply to a transaction has up to this many bytes for each byte of the request.
const MULTI_REPLY_FACTOR: usize = 4;

/// Memory that a connection waited for.
pub(super) enum Granted {
    /// For the next request.
    Command(Charge, Option<OwnedSemaphorePermit>),
    /// For the answer to the read at the head of the queue.
    Answer(ResponseMemory),
}

/// What a read may use for its answer.
pub(super) enum ResponseMemory {
    Bytes(Charge),
    LargeWorkPermit(LargeWorkPermit),
}

/// A wait for memory.
pub(super) type MemoryWait = Pin<Box<dyn Future<Output = Granted> + Send>>;

/// The memory of one request.
pub(super) enum Admission {
    /// So many of the bytes that are not charged.
    Uncharged(usize),
    Charged {
        _held: Box<Charged>,
    },
}

/// What the requests of all connections hold.
pub(super) struct AllRequests {
    bytes: AtomicUsize,
    /// Bytes for large reads. They wait for a [`LargeWorkPermit`], so they must leave the memory that a turn needs.
    large_reads: Arc<Semaphore>,
    large_read_bytes: u32,
}

impl AllRequests {
    pub(super) fn new(share: &Share) -> Arc<AllRequests> {
        let large_read_bytes = u32::try_from(2 * share.limit()).unwrap_or(u32::MAX);
        let large_reads = Arc::new(Semaphore::new(large_read_bytes as usize));
        Arc::new(AllRequests { bytes: AtomicUsize::new(0), large_reads, large_read_bytes })
    }
}

/// A charge that also counts for the pipelines of all connections.
pub(super) struct Charged {
    charge: Charge,
    _large_read: Option<OwnedSemaphorePermit>,
    all_requests: Arc<AllRequests>,
}

impl Drop for Charged {
    fn drop(&mut self) {
        self.all_requests.bytes.fetch_sub(self.charge.bytes(), Ordering::Relaxed);
    }
}

/// The memory of one connection's requests.
pub(super) struct Requests {
    share: Share,
    all_requests: Arc<AllRequests>,
    /// The memory of the request that is being received.
    pub(super) next: Option<Admission>,
    uncharged_bytes: usize,
    /// Bytes of answered frames that share their buffers with reads in the queue.
    pinned_bytes: usize,
    charged: usize,
}

impl Requests {
    pub(super) fn new(share: Share, all_requests: Arc<AllRequests>) -> Requests {
        Requests { share, all_requests, next: None, uncharged_bytes: 0, pinned_bytes: 0, charged: 0 }
    }

    /// Finds memory for the next request, and puts it into `next`. Without any, it gives what to wait for, or nothing if the
    /// connection's own requests have to be answered first. Each write carries `identity_bytes` to the leader.
    pub(super) fn admit(&mut self, head: FrameHead, identity_bytes: usize, has_reads: bool) -> Option<MemoryWait> {
        let bytes = REQUEST_BYTES
            + match head.opcode {
                Some(OpCode::Multi) => identity_bytes + (1 + MULTI_REPLY_FACTOR) * head.length,
                // The frame, and its copy for the leader.
                Some(opcode) if opcode.is_decided_by_leader() => identity_bytes + 2 * head.length,
                _ => head.length,
            };

        if !has_reads {
            self.pinned_bytes = 0;
        }
        if self.uncharged_bytes + self.pinned_bytes + bytes <= self.share.uncharged(UNCHARGED_BYTES) {
            self.uncharged_bytes += bytes;
            self.next = Some(Admission::Uncharged(bytes));
            return None;
        }

        // All pipelines together get one connection's share: longer ones would only wait longer for the leader.
        if has_reads
            || (self.charged > 0 && self.all_requests.bytes.load(Ordering::Relaxed) + bytes > self.share.limit())
        {
            return None;
        }

        let is_large_read = head.length > SMALL_READ_BYTES && !head.opcode.is_some_and(OpCode::is_decided_by_leader);
        if !is_large_read && let Ok(charge) = self.share.try_reserve(bytes) {
            self.grant(charge, None);
            return None;
        }

        if self.charged > 0 {
            return None;
        }
        let share = self.share.clone();
        let all = self.all_requests.clone();
        Some(Box::pin(async move {
            let permits = u32::try_from(bytes).unwrap_or(u32::MAX).min(all.large_read_bytes);
            let large_read =
                if is_large_read { all.large_reads.clone().acquire_many_owned(permits).await.ok() } else { None };
            Granted::Command(share.reserve(bytes).await, large_read)
        }))
    }

    /// The next request has this memory.
    pub(super) fn grant(&mut self, charge: Charge, large_read: Option<OwnedSemaphorePermit>) {
        self.charged += 1;
        self.all_requests.bytes.fetch_add(charge.bytes(), Ordering::Relaxed);
        let charged = Charged { charge, _large_read: large_read, all_requests: self.all_requests.clone() };
        self.next = Some(Admission::Charged { _held: Box::new(charged) });
    }

    /// Takes the memory of a request that is answered.
    pub(super) fn release(&mut self, admission: &mut Option<Admission>) {
        match admission.take() {
            Some(Admission::Uncharged(bytes)) => self.uncharged_bytes -= bytes,
            Some(Admission::Charged { .. }) => self.charged -= 1,
            None => {}
        }
    }

    /// A frame was received. If no queued request took its memory, it is answered already.
    pub(super) fn received(&mut self, frame_bytes: usize) {
        let mut admission = self.next.take();
        if admission.is_some() {
            self.pinned_bytes += frame_bytes;
            self.release(&mut admission);
        }
    }
}

/// The memory of one connection's output buffer. It is held until the buffer is empty, because a buffer does not shrink.
#[derive(Default)]
pub(super) struct Output {
    charges: Vec<Charge>,
    charged_bytes: usize,
    /// The budget had no room for the buffer, so the client has to read all of it first.
    pub(super) is_over_budget: bool,
    /// Bytes of answers to reads that are not sent yet.
    pub(super) read_bytes: usize,
}

impl Output {
    /// Whether the budget has room for a buffer of so many bytes. If so, they are charged.
    pub(super) fn try_cover(&mut self, share: &Share, bytes: usize) -> bool {
        let lacking = self.lacking(share, bytes);
        lacking == 0 || share.try_reserve(lacking).map(|charge| self.add(charge)).is_ok()
    }

    /// Charges a buffer that has so many bytes already.
    pub(super) fn cover(&mut self, share: &Share, bytes: usize) {
        if !self.try_cover(share, bytes) {
            self.add(share.charge(self.lacking(share, bytes)));
            self.is_over_budget = true;
        }
    }

    /// So many bytes of the buffer were sent.
    pub(super) fn sent(&mut self, bytes: usize, out: &mut BytesMut) {
        self.read_bytes = self.read_bytes.saturating_sub(bytes);
        if out.is_empty() && !self.charges.is_empty() {
            *out = BytesMut::new();
            *self = Output::default();
        }
    }

    /// A buffer grows by doubling.
    fn lacking(&self, share: &Share, bytes: usize) -> usize {
        if bytes <= share.uncharged(UNCHARGED_BYTES) {
            0
        } else {
            bytes.next_power_of_two().saturating_sub(self.charged_bytes)
        }
    }

    fn add(&mut self, charge: Charge) {
        self.charged_bytes += charge.bytes();
        self.charges.push(charge);
    }
}

#[cfg(test)]
mod tests {
    use node::{Memory, ProtocolId};

    use super::*;

    #[test]
    fn a_strict_budget_charges_requests_and_output_of_medium_size() {
        for is_strict in [false, true] {
            let share = Memory::for_protocols(24 << 20, 1, is_strict).share(ProtocolId(1));
            let mut requests = Requests::new(share.clone(), AllRequests::new(&share));
            let mut output = Output::default();
            assert!(requests.admit(FrameHead { length: 30_000, opcode: Some(OpCode::SetData) }, 0, false).is_none());
            output.cover(&share, 30_000);
            assert_eq!([requests.charged > 0, output.charged_bytes > 0], [is_strict; 2]);
        }
    }
}
