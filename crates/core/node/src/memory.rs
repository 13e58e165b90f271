//! The budget of memory for clients: requests, answers, decoding and queues of watches, on all ports together.
//!
//! `limits.client_memory_bytes` is divided, so that a full part blocks no other part:
//!
//! | part | size | for |
//! |---|---|---|
//! | common | a half | every connection: protocols take turns, and each serves its connections in order |
//! | reserve of a protocol, and of the admin address | a sixteenth each, and at most three eighths together | its connections, while the common part is full |
//! | small messages | an eighth | the first 64 KiB of each connection, so that keepalives never wait |
//!
//! The common part also ends where the process has no more free memory. The other parts are the protocols' floors.
//!
//! A connection holds at most an eighth of the budget. A larger message waits until its connection holds nothing else.
//! One message larger than a reserve may overdraw the common part, so long-lived charges, as of open streams, cannot
//! block it.
//!
//! A *charge* is a number of bytes that is taken from the budget until it is dropped. To *overdraw* a part is to take
//! more than its size.

mod pool;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use self::pool::Pool;
use crate::{Limits, ProtocolId, Reason};

/// The configuration key of the budget.
const KEY: &str = "limits.client_memory_bytes";
/// The largest message that counts as small.
const SMALL_MESSAGE_BYTES: usize = 16 * 1024;
/// The bytes of small messages that a connection may hold outside its share.
const SMALL_BYTES: usize = 64 * 1024;

/// While the process has no free memory, each protocol may still have one connection for this much of the budget.
const ASSURED_BYTES_PER_CONNECTION: usize = 512 * 1024;

/// The part of `limits.client_memory_bytes` from which the floors follow. With `limits.memory_bytes`, the key itself
/// follows from the memory.
pub(crate) fn assured_bytes(limits: &Limits) -> usize {
    if !limits.is_memory_found {
        return limits.client_memory_bytes;
    }
    let in_memory = limits.memory_margin_bytes().saturating_mul(3);
    usize::try_from(in_memory).unwrap_or(usize::MAX).min(limits.client_memory_bytes)
}

/// The budget of one member.
#[derive(Debug)]
pub struct Memory {
    limit: usize,
    /// See [`assured_bytes`].
    assured_bytes: usize,
    /// See [`Limits::is_memory_tight`].
    is_strict: bool,
    /// The memory that watches could still take at the last measurement.
    free_bytes: AtomicUsize,
    takes_connections: AtomicBool,
    is_short: AtomicBool,
    reserve_bytes: usize,
    common: Pool,
    small: Pool,
    protocols: Mutex<BTreeMap<ProtocolId, Arc<Account>>>,
    connections: AtomicU64,
}

/// The reserve and the counters of one protocol.
#[derive(Debug)]
struct Account {
    reserve: Pool,
    /// Only the holder of this lock waits for the common part. So each protocol has at most one waiter there.
    turn: tokio::sync::Mutex<()>,
    held: AtomicUsize,
    waits: AtomicU64,
}

/// One protocol's use of the budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryUse {
    /// Bytes that its connections hold now.
    pub bytes: usize,
    /// Reservations that had to wait or were refused, since the start.
    pub waits: u64,
}

impl Memory {
    /// A budget of `limit` bytes, for up to five protocols.
    #[must_use]
    pub fn new(limit: usize) -> Arc<Memory> {
        Memory::for_protocols(limit, 1, false)
    }

    /// A budget of `limit` bytes, for this many served protocols and the admin address.
    /// `is_strict` says whether the member has little memory outside the budget.
    #[must_use]
    pub fn for_protocols(limit: usize, protocols: usize, is_strict: bool) -> Arc<Memory> {
        Memory::with_floors(limit, limit, protocols, is_strict)
    }

    pub(crate) fn of(limits: &Limits) -> Arc<Memory> {
        let is_strict = limits.is_memory_tight();
        Memory::with_floors(limits.client_memory_bytes, assured_bytes(limits), limits.served_protocols, is_strict)
    }

    fn with_floors(limit: usize, assured_bytes: usize, protocols: usize, is_strict: bool) -> Arc<Memory> {
        let reserve_bytes = (assured_bytes / 16).min(assured_bytes / 8 * 3 / (protocols + 1));
        let common = Pool::with_overdraft(limit / 2);
        let small = Pool::new(assured_bytes / 8);
        Arc::new(Memory {
            limit,
            assured_bytes,
            is_strict,
            free_bytes: AtomicUsize::new(usize::MAX),
            takes_connections: AtomicBool::new(true),
            is_short: AtomicBool::new(false),
            reserve_bytes,
            common,
            small,
            protocols: Mutex::default(),
            connections: AtomicU64::new(1),
        })
    }

    /// The share of a new connection.
    #[must_use]
    pub fn share(self: &Arc<Self>, protocol: ProtocolId) -> Share {
        let account = || {
            let reserve = Pool::new(self.reserve_bytes);
            let turn = tokio::sync::Mutex::new(());
            Arc::new(Account { reserve, turn, held: AtomicUsize::new(0), waits: AtomicU64::new(0) })
        };
        let mut protocols = self.protocols.lock().unwrap_or_else(PoisonError::into_inner);
        Share(Arc::new(Holder {
            memory: Arc::clone(self),
            account: Arc::clone(protocols.entry(protocol).or_insert_with(account)),
            own: Pool::new(self.limit / 8),
            small: Pool::new(SMALL_BYTES),
            protocol,
            is_strict: self.is_strict,
            number: self.connections.fetch_add(1, Ordering::Relaxed),
        }))
    }

    /// Records the size of the process.
    pub(crate) fn measured(&self, limits: &Limits, held_bytes: u64) {
        let below = |mark: u64| usize::try_from(mark.saturating_sub(held_bytes)).unwrap_or(usize::MAX);
        let for_watches = below(limits.watches_memory_bytes());
        let for_messages = below(limits.clients_memory_bytes());
        self.is_short.store(held_bytes > limits.short_memory_bytes(), Ordering::Relaxed);
        self.free_bytes.store(for_watches, Ordering::Relaxed);
        self.takes_connections.store(for_messages > 0, Ordering::Relaxed);

        // A message waits for its charge. A subscription does not.
        self.common.allow_more(for_watches, for_messages);
    }

    /// Whether the process has passed [`Limits::short_memory_bytes`].
    #[must_use]
    pub fn is_short(&self) -> bool {
        self.is_short.load(Ordering::Relaxed)
    }

    /// Whether the process has this much memory below [`Limits::watches_memory_bytes`].
    #[must_use]
    pub fn has_free(&self, bytes: usize) -> bool {
        bytes <= self.free_bytes.load(Ordering::Relaxed)
    }

    /// Whether the process has memory for another connection of a protocol that has `open` ones.
    #[must_use]
    pub fn has_room_for_connection(&self, open: usize) -> bool {
        open < self.assured_bytes / ASSURED_BYTES_PER_CONNECTION || self.takes_connections.load(Ordering::Relaxed)
    }

    /// Whether a protocol may raise its lasting [charge](Share::charge), such as that of open streams, from `before` to
    /// `after` bytes. Such charges overdraw the budget. Beyond its floor, a protocol needs free memory. In a strict
    /// budget, all protocols together must also stay within three quarters.
    #[must_use]
    pub fn has_room_to_keep(&self, before: usize, after: usize) -> bool {
        if after <= self.assured_bytes / 16 {
            return true;
        }

        let more = after.saturating_sub(before);
        let held = || self.uses().values().map(|used| used.bytes).sum::<usize>();
        self.has_free(more) && (!self.is_strict || held() + more <= self.limit / 4 * 3)
    }

    /// Each protocol's use of the budget.
    #[must_use]
    pub fn uses(&self) -> BTreeMap<ProtocolId, MemoryUse> {
        let protocols = self.protocols.lock().unwrap_or_else(PoisonError::into_inner);
        let of = |account: &Account| MemoryUse {
            bytes: account.held.load(Ordering::Relaxed),
            waits: account.waits.load(Ordering::Relaxed),
        };
        protocols.iter().map(|(protocol, account)| (*protocol, of(account))).collect()
    }
}

/// One connection's share of the budget. Clones are the same share.
#[derive(Clone, Debug)]
pub struct Share(Arc<Holder>);

#[derive(Debug)]
struct Holder {
    memory: Arc<Memory>,
    account: Arc<Account>,
    /// The connection's allowance for all but small messages.
    own: Pool,
    /// The connection's allowance for small messages.
    small: Pool,
    protocol: ProtocolId,
    number: u64,
    /// A copy of `Memory::is_strict`. The original shares a cache line with counters that all threads write to.
    is_strict: bool,
}

/// The part of the budget that a charge is taken from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    Small,
    Common,
    Reserve,
}

impl Share {
    /// Waits until `bytes` may be allocated. Nothing is held if the future is dropped.
    ///
    /// A task must not wait here while it holds a charge that only itself frees: all tasks could then wait for each
    /// other. It reserves once for all its steps, or goes on with [`Charge::resize`].
    pub async fn reserve(&self, bytes: usize) -> Charge {
        if let Ok(charge) = self.try_reserve(bytes) {
            return charge;
        }
        // On the heap, so that the future of each caller stays small.
        let part = Box::pin(self.wait(bytes)).await;
        self.charge_of(bytes, part)
    }

    /// Takes `bytes` from the first part that has room for them.
    async fn wait(&self, bytes: usize) -> Part {
        let Holder { memory, account, own, small, .. } = &*self.0;
        let as_small = async { (Part::Small, small.take(bytes).await, memory.small.take(bytes).await) };
        let common = async {
            let _turn = account.turn.lock().await;
            memory.common.take(bytes).await
        };
        let as_large = async {
            let own = own.take(bytes).await;
            tokio::select! {
                biased;
                taken = common => (Part::Common, own, taken),
                taken = account.reserve.take(bytes), if bytes <= account.reserve.size => (Part::Reserve, own, taken),
            }
        };
        let (part, own, shared) = tokio::select! {
            biased;
            taken = as_small, if bytes <= SMALL_MESSAGE_BYTES => taken,
            taken = as_large => taken,
        };
        own.keep();
        shared.keep();
        part
    }

    /// [`Share::reserve`] without waiting.
    ///
    /// # Errors
    /// [`Reason::Overloaded`], which names `limits.client_memory_bytes`.
    pub fn try_reserve(&self, bytes: usize) -> Result<Charge, Reason> {
        if let Some(part) = self.try_small(bytes).or_else(|| self.try_large(bytes)) {
            return Ok(self.charge_of(bytes, part));
        }
        self.0.account.waits.fetch_add(1, Ordering::Relaxed);
        Err(Reason::Overloaded { limit: KEY, value: self.0.memory.limit as u64 })
    }

    /// Charges bytes that are allocated already, even beyond the budget. Later reservations wait until they are freed.
    pub fn charge(&self, bytes: usize) -> Charge {
        let part = self.try_small(bytes).or_else(|| self.try_large(bytes)).unwrap_or_else(|| {
            self.0.own.force_take(bytes);
            self.0.memory.common.force_take(bytes);
            Part::Common
        });
        self.charge_of(bytes, part)
    }

    /// The size of a buffer that each connection may have without a charge: `usual`, or an eighth of it if
    /// [memory is tight](Limits::is_memory_tight).
    #[inline]
    #[must_use]
    pub fn uncharged(&self, usual: usize) -> usize {
        if self.0.is_strict { usual / 8 } else { usual }
    }

    /// The connection's limit in bytes. A single reservation may exceed it while the connection holds no other.
    #[must_use]
    pub fn limit(&self) -> usize {
        self.0.own.size
    }

    /// The largest charge that no other protocol can delay. It is at most half of [`Share::limit`].
    #[must_use]
    pub fn reserve_bytes(&self) -> usize {
        self.0.account.reserve.size
    }

    /// Whether a connection waits for this protocol's reserve. Later connections queue behind it.
    #[must_use]
    pub fn is_reserve_awaited(&self) -> bool {
        self.0.account.reserve.waiters() > 0
    }

    /// How many protocols wait for the common part.
    #[must_use]
    pub fn waiting_protocols(&self) -> usize {
        self.0.memory.common.waiters()
    }

    pub(crate) fn protocol(&self) -> ProtocolId {
        self.0.protocol
    }

    /// A number that no other connection of this member has.
    pub(crate) fn number(&self) -> u64 {
        self.0.number
    }

    fn try_small(&self, bytes: usize) -> Option<Part> {
        (bytes == 0 || bytes <= SMALL_MESSAGE_BYTES && self.try_take(bytes, Part::Small)).then_some(Part::Small)
    }

    fn try_large(&self, bytes: usize) -> Option<Part> {
        if self.try_take(bytes, Part::Common) {
            return Some(Part::Common);
        }
        (bytes <= self.0.account.reserve.size && self.try_take(bytes, Part::Reserve)).then_some(Part::Reserve)
    }

    fn try_take(&self, bytes: usize, part: Part) -> bool {
        let [own, shared] = self.pools(part);
        let Some(own) = own.try_take(bytes) else { return false };
        let Some(shared) = shared.try_take(bytes) else { return false };
        own.keep();
        shared.keep();
        true
    }

    /// The connection's pool and the shared one. A charge counts in both.
    fn pools(&self, part: Part) -> [&Pool; 2] {
        let Holder { memory, account, own, small, .. } = &*self.0;
        match part {
            Part::Small => [small, &memory.small],
            Part::Common => [own, &memory.common],
            Part::Reserve => [own, &account.reserve],
        }
    }

    fn charge_of(&self, bytes: usize, part: Part) -> Charge {
        self.0.account.held.fetch_add(bytes, Ordering::Relaxed);
        Charge { share: self.clone(), bytes, part }
    }
}

/// Bytes of the budget. They are freed when this value is dropped.
#[derive(Debug)]
#[must_use = "the bytes are freed when the charge is dropped"]
pub struct Charge {
    share: Share,
    bytes: usize,
    part: Part,
}

impl Charge {
    /// How many bytes it holds.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Changes the charge to `bytes` without waiting. Growth may overdraw the budget, as in [`Share::charge`].
    pub fn resize(&mut self, bytes: usize) {
        if bytes <= self.bytes {
            return self.free(self.bytes - bytes);
        }
        if self.part == Part::Small {
            *self = self.share.charge(bytes);
            return;
        }
        let more = bytes - self.bytes;
        self.share.pools(self.part).into_iter().for_each(|pool| pool.force_take(more));
        self.share.0.account.held.fetch_add(more, Ordering::Relaxed);
        self.bytes = bytes;
    }

    fn free(&mut self, bytes: usize) {
        self.bytes -= bytes;
        self.share.0.account.held.fetch_sub(bytes, Ordering::Relaxed);
        self.share.pools(self.part).into_iter().for_each(|pool| pool.give_back(bytes));
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.free(self.bytes);
    }
}
