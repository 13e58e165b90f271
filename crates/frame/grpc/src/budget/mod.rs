//! The use of `limits.client_memory_bytes` by connections.
//!
//! | memory | for | at the limit |
//! |---|---|---|
//! | [`Reserved`] | a request or an answer under way | the call waits |
//! | [`Resident`] | open streams, watches, and bytes that wait for a reservation | the call or watch is refused |
//!
//! Reservations are granted in order. So a large one first takes a [`Turn`], and waits there without standing before the smaller ones.
//!
//! Invariants, which together rule out a deadlock:
//! - A call never waits for a reservation while it holds one. Each reservation ends by progress, a deadline or [`crate::Settings::unread_timeout`].
//! - Resident memory may stay for ever. So it is charged apart from the shares of connections, and leaves room for every reservation.

mod resident;
mod turns;

use std::future::poll_fn;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError, Weak};
use std::task::Poll;
use std::time::Duration;

use atomic_waker::AtomicWaker;
use bytes::Bytes;
use node::{Charge, LogThrottle, Memory, Meter, ProtocolId, Share};
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::Instant;
use tonic::Status;

pub use resident::Resident;
use turns::{LARGE_BYTES, Turn, Turns};

/// A message up to this size needs no reservation. The resident memory of its stream covers it.
pub const SMALL_BYTES: usize = 2048;

/// Bytes that a client must read within [`crate::Settings::unread_timeout`] to count as reading.
const PROGRESS_BYTES: u64 = 256 * 1024;

/// The reservation of a download. It can exceed a small reserve, and lasts too long to keep all larger messages waiting.
const DOWNLOAD_BYTES: usize = 2 << 20;

/// The memory of all connections of one protocol.
pub struct Budget {
    memory: Arc<Memory>,
    limit: usize,
    protocol: ProtocolId,
    exhausted: Status,
    /// The resident memory of all connections.
    resident: Mutex<Option<Charge>>,
    /// One reservation at a time may exceed the protocol's reserve, beside those up to [`DOWNLOAD_BYTES`] that find room at once.
    oversize: Arc<Semaphore>,
    /// For the part of the memory that all connections share.
    turns: Turns,
    /// Calls that wait for a reservation.
    waiting: AtomicUsize,
    refusals: AtomicU64,
    refusal_lines: LogThrottle,
}

/// The memory of one connection.
pub struct Account {
    budget: Arc<Budget>,
    share: Share,
    /// For its share.
    turns: Turns,
    client: SocketAddr,
    /// It is weak, because the details of a meter may hold this account.
    meter: OnceLock<Weak<Meter>>,
    resident: Mutex<usize>,
    streams: AtomicUsize,
    waiting: AtomicUsize,
    written: AtomicU64,
    is_blocked: AtomicBool,
    is_closed: AtomicBool,
    /// The connection's task.
    task: AtomicWaker,
}

/// Memory for a message under way. It is released when this value is dropped.
pub struct Reserved {
    charge: Charge,
    _oversize: Option<OwnedSemaphorePermit>,
    /// Boxed, because few reservations have any.
    turns: Option<Box<[Turn; 2]>>,
}

impl Budget {
    /// `limit` is the size of `memory`. `exhausted` is the protocol's status for a call that gets no resident memory.
    pub fn new(memory: &Arc<Memory>, limit: usize, protocol: ProtocolId, exhausted: Status) -> Arc<Budget> {
        let memory = Arc::clone(memory);
        let oversize = Arc::new(Semaphore::new(1));
        Arc::new(Budget {
            memory,
            limit,
            protocol,
            exhausted,
            resident: Mutex::default(),
            oversize,
            turns: Turns::within(limit / 2),
            waiting: AtomicUsize::new(0),
            refusals: AtomicU64::new(0),
            refusal_lines: LogThrottle::default(),
        })
    }

    /// How often a connection was refused resident memory, since the start.
    pub fn refusals(&self) -> u64 {
        self.refusals.load(Ordering::Relaxed)
    }

    /// The account of a new connection from `client`, which has this share.
    pub fn account(self: &Arc<Self>, share: Share, client: SocketAddr) -> Arc<Account> {
        Arc::new(Account {
            budget: Arc::clone(self),
            turns: Turns::within(share.limit()),
            share,
            client,
            meter: OnceLock::new(),
            resident: Mutex::new(0),
            streams: AtomicUsize::new(0),
            waiting: AtomicUsize::new(0),
            written: AtomicU64::new(0),
            is_blocked: AtomicBool::new(false),
            is_closed: AtomicBool::new(false),
            task: AtomicWaker::new(),
        })
    }

    /// Whether calls may wait for the memory of other connections, and not only for their own share.
    fn is_tight(&self) -> bool {
        let held: usize = self.memory.uses().values().map(|used| used.bytes).sum();
        held >= self.limit / 8 * 3 || self.oversize.available_permits() == 0 || self.turns.are_taken()
    }

    fn charge(&self, bytes: usize) -> Charge {
        self.memory.share(self.protocol).charge(bytes)
    }
}

impl Account {
    /// Closes the connection, which frees all that its calls hold. A call whose client does not read is not polled, and cannot end itself.
    pub fn close(&self) {
        self.is_closed.store(true, Ordering::Release);
        self.task.wake();
    }

    /// Resolves after [`Account::close`].
    pub(crate) fn closed(&self) -> impl Future<Output = ()> {
        poll_fn(|context| {
            self.task.register(context.waker());
            if self.is_closed.load(Ordering::Acquire) { Poll::Ready(()) } else { Poll::Pending }
        })
    }

    /// Reserves `bytes` if that needs no wait.
    pub fn try_reserve(&self, bytes: usize) -> Option<Reserved> {
        let turns = match self.turn_bytes(bytes) {
            Some(bytes) => Some(Box::new([self.turns.try_take(bytes)?, self.budget.turns.try_take(bytes)?])),
            None => None,
        };

        let most = self.share.reserve_bytes();
        if bytes > most
            && bytes <= DOWNLOAD_BYTES.min(self.share.limit())
            && let Ok(charge) = self.share.try_reserve(bytes)
        {
            return Some(Reserved::new(charge, bytes, None, turns));
        }
        let oversize =
            if bytes > most { Some(Arc::clone(&self.budget.oversize).try_acquire_owned().ok()?) } else { None };
        Some(Reserved::new(self.share.try_reserve(bytes.min(most)).ok()?, bytes, oversize, turns))
    }

    /// Waits until `bytes` may be allocated.
    pub async fn reserve(&self, bytes: usize) -> Reserved {
        let _waiting = Waiting::new(self);
        let turns = match self.turn_bytes(bytes) {
            Some(bytes) => Some(Box::new([self.turns.take(bytes).await, self.budget.turns.take(bytes).await])),
            None => None,
        };

        let most = self.share.reserve_bytes();
        // The semaphore is never closed.
        let oversize = if bytes > most { Arc::clone(&self.budget.oversize).acquire_owned().await.ok() } else { None };
        Reserved::new(self.share.reserve(bytes.min(most)).await, bytes, oversize, turns)
    }

    /// The size of the turns of a reservation, if it needs any. An oversize message does not wait for all downloads to end.
    fn turn_bytes(&self, bytes: usize) -> Option<usize> {
        (bytes > LARGE_BYTES).then(|| bytes.min(self.share.reserve_bytes().max(DOWNLOAD_BYTES)))
    }

    /// Charges bytes that are allocated already.
    pub fn charge(&self, bytes: usize) -> Reserved {
        Reserved { charge: self.share.charge(bytes), _oversize: None, turns: None }
    }

    /// Whether calls of other connections wait for memory that this one could release.
    ///
    /// A watch is not polled while its socket is full. If it is the first to wait, the others wait behind it although memory is free.
    pub fn is_contended(&self) -> bool {
        let waiting = self.budget.waiting.load(Ordering::Relaxed);
        if self.share.waiting_protocols() > usize::from(waiting > 0) {
            return true;
        }
        waiting > self.waiting.load(Ordering::Relaxed) && (self.share.is_reserve_awaited() || self.budget.is_tight())
    }

    /// The bytes of its open calls, watches and buffers.
    pub fn resident_bytes(&self) -> usize {
        *self.resident.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Its open HTTP/2 calls, as of the last time that it had nothing to do.
    pub fn streams(&self) -> usize {
        self.streams.load(Ordering::Relaxed)
    }

    #[inline]
    pub(crate) fn note_streams(&self, count: usize) {
        self.streams.store(count, Ordering::Relaxed);
    }

    pub(crate) fn set_meter(&self, meter: &Arc<Meter>) {
        self.meter.get_or_init(|| Arc::downgrade(meter));
    }

    /// [`Meter::note_limit`] for this connection.
    pub fn note_limit(&self, limit: &str) {
        if let Some(meter) = self.meter.get().and_then(Weak::upgrade) {
            meter.note_limit(limit);
        }
    }

    /// Counts and logs that it got no resident memory. Returns the protocol's status for that.
    pub(crate) fn refuse(&self) -> Status {
        self.note_limit("limits.client_memory_bytes");
        self.budget.refusals.fetch_add(1, Ordering::Relaxed);
        if self.budget.refusal_lines.allows(std::time::Instant::now()) {
            let client = self.client;
            let held_bytes = self.resident_bytes();
            let streams = self.streams();
            tracing::warn!(
                %client,
                held_bytes,
                streams,
                "call refused: open streams and watches fill their part of limits.client_memory_bytes; close some, or raise it"
            );
        }
        self.budget.exhausted.clone()
    }

    /// The socket took `bytes`, or none because it is full.
    #[inline]
    pub(crate) fn note_written(&self, bytes: Option<usize>) {
        self.written.fetch_add(bytes.unwrap_or(0) as u64, Ordering::Relaxed);
        self.is_blocked.store(bytes.is_none(), Ordering::Relaxed);
    }

    /// Bytes that were sent to the client so far.
    pub fn sent_bytes(&self) -> u64 {
        self.written.load(Ordering::Relaxed)
    }

    /// Whether the last write found the socket full.
    #[inline]
    pub(crate) fn is_blocked(&self) -> bool {
        self.is_blocked.load(Ordering::Relaxed)
    }
}

/// Counts a call as waiting while it lives.
struct Waiting<'a>([&'a AtomicUsize; 2]);

impl<'a> Waiting<'a> {
    fn new(account: &'a Account) -> Waiting<'a> {
        let metrics = [&account.waiting, &account.budget.waiting];
        for count in metrics {
            count.fetch_add(1, Ordering::Relaxed);
        }
        Waiting(metrics)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        for count in self.0 {
            count.fetch_sub(1, Ordering::Relaxed);
        }
    }
}

impl Reserved {
    fn new(
        mut charge: Charge,
        bytes: usize,
        oversize: Option<OwnedSemaphorePermit>,
        turns: Option<Box<[Turn; 2]>>,
    ) -> Reserved {
        if bytes != charge.bytes() {
            charge.resize(bytes);
        }
        Reserved { charge, _oversize: oversize, turns }
    }

    /// The bytes that it holds.
    pub fn bytes(&self) -> usize {
        self.charge.bytes()
    }

    /// Holds `bytes` from now on, without waiting.
    pub fn resize(&mut self, bytes: usize) {
        self.charge.resize(bytes);
        if bytes <= LARGE_BYTES {
            self.turns = None;
        }
    }
}

/// The same bytes, which hold `reserved` until their last slice is dropped.
pub fn with_guard<T: Send + 'static>(bytes: Bytes, reserved: T) -> Bytes {
    struct Owner<T> {
        bytes: Bytes,
        _reserved: T,
    }
    impl<T> AsRef<[u8]> for Owner<T> {
        fn as_ref(&self) -> &[u8] {
            &self.bytes
        }
    }
    Bytes::from_owner(Owner { bytes, _reserved: reserved })
}

/// Finds a client that does not read its answers while other clients wait for their memory.
#[derive(Default)]
pub(crate) struct StallDetector(Option<Wait>);

/// The start of a wait for the client, and the bytes written until then.
#[derive(Clone, Copy)]
struct Wait {
    since: Instant,
    written: u64,
}

impl StallDetector {
    /// Call it at intervals. `is_unread` says whether answers wait for the client now.
    pub(crate) fn is_stalled(&mut self, account: &Account, is_unread: bool, time_limit: Duration) -> bool {
        let now = Instant::now();
        let written = account.written.load(Ordering::Relaxed);
        if !is_unread {
            self.0 = None;
            return false;
        }

        let wait = self.0.filter(|wait| written - wait.written < PROGRESS_BYTES);
        self.0 = Some(wait.unwrap_or(Wait { since: now, written }));
        wait.is_some_and(|wait| now - wait.since >= time_limit) && account.is_contended()
    }
}

#[cfg(test)]
mod tests {
    use std::net::{IpAddr, Ipv4Addr};
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    pub(super) const PROTOCOL: ProtocolId = ProtocolId(7);
    pub(super) const CLIENT: SocketAddr = SocketAddr::new(IpAddr::V4(Ipv4Addr::LOCALHOST), 1);

    pub(super) fn budget(memory: &Arc<Memory>, limit: usize) -> Arc<Budget> {
        Budget::new(memory, limit, PROTOCOL, Status::resource_exhausted("no memory"))
    }

    #[test]
    fn a_download_within_a_small_budget_does_not_block_a_large_request() {
        const LIMIT: usize = 24 << 20;
        let memory = Memory::for_protocols(LIMIT, 8, true);
        let budget = budget(&memory, LIMIT);
        let reserve = |bytes| budget.account(memory.share(PROTOCOL), CLIENT).try_reserve(bytes);
        let held = [DOWNLOAD_BYTES, 3 << 20, 3 << 20].map(reserve);
        assert_eq!(held.each_ref().map(Option::is_some), [true, true, false]);
    }

    #[test]
    fn a_small_response_passes_the_downloads_that_wait() {
        const LIMIT: usize = 96 << 20;
        for connections in [1, 60] {
            let memory = Memory::new(LIMIT);
            let budget = budget(&memory, LIMIT);
            let accounts: Vec<_> = (0..connections).map(|_| budget.account(memory.share(PROTOCOL), CLIENT)).collect();
            let mut context = Context::from_waker(Waker::noop());
            let start = |account| Box::pin(Account::reserve(account, DOWNLOAD_BYTES));
            let mut downloads: Vec<_> = accounts.iter().map(Arc::as_ref).cycle().take(60).map(start).collect();
            let mut polled: Vec<_> =
                downloads.iter_mut().map(|download| download.as_mut().poll(&mut context)).collect();
            let running = polled.iter().filter(|download| download.is_ready()).count();

            assert!((4..60).contains(&running), "{running}");
            assert!(accounts[0].try_reserve(30_000).is_some(), "{connections} connections");
            assert_eq!(accounts[0].is_contended(), connections > 1);
            drop(polled.remove(0));
            assert!(downloads[running].as_mut().poll(&mut context).is_ready(), "downloads start in order");
        }
    }

    #[test]
    fn a_waiter_that_is_not_polled_is_in_the_way_although_memory_is_free() {
        const LIMIT: usize = 64 << 20;
        let memory = Memory::new(LIMIT);
        let budget = budget(&memory, LIMIT);
        let [blocked, other, busy] = [(); 3].map(|()| budget.account(memory.share(PROTOCOL), CLIENT));
        let full = (memory.share(PROTOCOL).charge(LIMIT / 2), busy.charge(LIMIT / 16));
        let mut context = Context::from_waker(Waker::noop());
        let mut first = pin!(blocked.reserve(1 << 20));
        assert!(first.as_mut().poll(&mut context).is_pending());
        drop(full);
        assert!(!blocked.is_contended(), "no other call waits");
        let mut second = pin!(other.reserve(1 << 20));
        assert!(second.as_mut().poll(&mut context).is_pending());
        assert!(blocked.is_contended());
    }
}
