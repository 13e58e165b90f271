//! The budget of memory for clients: requests, answers, decoding and queues of watches, on all ports together.
//!
//! `limits.client_memory_bytes` is divided, so that a full part stops nobody else:
//!
//! | part | size | for |
//! |---|---|---|
//! | common | a half | every connection, in the order of asking |
//! | reserve of a protocol | a sixteenth each | its connections, while the common part is full |
//! | small messages | an eighth | the first 64 KiB of each connection, so that signs of life never wait |
//!
//! A connection holds at most an eighth of the budget. A larger message waits until its connection holds nothing else.
//! It does not know what the bytes are.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};

use tokio::sync::Semaphore;

use crate::{ProtocolId, Reason};

/// The configuration key of the budget.
const KEY: &str = "limits.client_memory_bytes";
/// The largest message that counts as small.
const SMALL_MESSAGE_BYTES: usize = 16 * 1024;
/// What a connection may hold in small messages without asking for its share.
const SMALL_BYTES: usize = 64 * 1024;

/// The budget of one member.
#[derive(Debug)]
pub struct Memory {
    limit: usize,
    common: Pool,
    small: Pool,
    protocols: Mutex<BTreeMap<ProtocolId, Arc<Account>>>,
    connections: AtomicU64,
}

/// What one protocol holds.
#[derive(Debug)]
struct Account {
    reserve: Pool,
    held: AtomicUsize,
    waits: AtomicU64,
}

/// What the connections of one protocol hold of the budget.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryUse {
    /// Bytes that they hold now.
    pub bytes: usize,
    /// How often one had to wait or was refused, since the start.
    pub waits: u64,
}

impl Memory {
    /// A budget of `limit` bytes.
    #[must_use]
    pub fn new(limit: usize) -> Arc<Memory> {
        let (common, small) = (Pool::new(limit / 2), Pool::new(limit / 8));
        Arc::new(Memory { limit, common, small, protocols: Mutex::default(), connections: AtomicU64::new(1) })
    }

    /// The share of a new connection.
    #[must_use]
    pub fn share(self: &Arc<Self>, protocol: ProtocolId) -> Share {
        let account = || {
            let reserve = Pool::new(self.limit / 16);
            Arc::new(Account { reserve, held: AtomicUsize::new(0), waits: AtomicU64::new(0) })
        };
        let mut protocols = self.protocols.lock().unwrap_or_else(PoisonError::into_inner);
        Share(Arc::new(Holder {
            memory: Arc::clone(self),
            account: Arc::clone(protocols.entry(protocol).or_insert_with(account)),
            own: Pool::new(self.limit / 8),
            small: AtomicUsize::new(0),
            protocol,
            number: self.connections.fetch_add(1, Ordering::Relaxed),
        }))
    }

    /// What each protocol holds.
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
    own: Pool,
    /// Bytes that it holds in small messages.
    small: AtomicUsize,
    protocol: ProtocolId,
    number: u64,
}

/// The part of the budget that a charge is taken from.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Part {
    Small,
    Common,
    Reserve,
    /// The connection's share alone, while it waits for one of the others.
    Waiting,
}

impl Share {
    /// Waits until `bytes` may be allocated. Nothing is held if the future is dropped.
    ///
    /// A task must not wait here while it holds a charge that only itself releases: all tasks could then wait for each other. It
    /// reserves once for all its steps, or goes on with [`Charge::resize`].
    pub async fn reserve(&self, bytes: usize) -> Charge {
        if let Ok(charge) = self.try_reserve(bytes) {
            return charge;
        }
        let Holder { memory, account, own, .. } = &*self.0;
        own.take(bytes).await;
        let mut charge = self.charge_of(bytes, Part::Waiting);
        charge.part = tokio::select! {
            biased;
            () = memory.common.take(bytes) => Part::Common,
            () = account.reserve.take(bytes), if bytes <= account.reserve.size => Part::Reserve,
        };
        account.held.fetch_add(bytes, Ordering::Relaxed);
        charge
    }

    /// The same without waiting.
    ///
    /// # Errors
    /// [`Reason::Overloaded`], which names the key.
    pub fn try_reserve(&self, bytes: usize) -> Result<Charge, Reason> {
        if let Some(part) = self.try_small(bytes).or_else(|| self.try_large(bytes)) {
            return Ok(self.charge_of(bytes, part));
        }
        self.0.account.waits.fetch_add(1, Ordering::Relaxed);
        Err(Reason::Overloaded { limit: KEY, value: self.0.memory.limit as u64 })
    }

    /// Charges bytes that are allocated already, even beyond the budget. Later reservations wait until they are released.
    pub fn charge(&self, bytes: usize) -> Charge {
        let part = self.try_small(bytes).or_else(|| self.try_large(bytes)).unwrap_or_else(|| {
            self.0.own.take_anyway(bytes);
            self.0.memory.common.take_anyway(bytes);
            Part::Common
        });
        self.charge_of(bytes, part)
    }

    /// The most bytes that the connection holds in several charges.
    #[must_use]
    pub fn limit(&self) -> usize {
        self.0.own.size
    }

    pub(crate) fn protocol(&self) -> ProtocolId {
        self.0.protocol
    }

    /// A number that no other connection of this member has.
    pub(crate) fn number(&self) -> u64 {
        self.0.number
    }

    fn try_small(&self, bytes: usize) -> Option<Part> {
        let Holder { memory, small, .. } = &*self.0;
        if bytes > SMALL_MESSAGE_BYTES {
            return None;
        }
        if small.fetch_add(bytes, Ordering::Relaxed) + bytes <= SMALL_BYTES && memory.small.try_take(bytes) {
            return Some(Part::Small);
        }
        small.fetch_sub(bytes, Ordering::Relaxed);
        None
    }

    fn try_large(&self, bytes: usize) -> Option<Part> {
        let Holder { memory, account, own, .. } = &*self.0;
        if !own.try_take(bytes) {
            return None;
        }
        if memory.common.try_take(bytes) {
            return Some(Part::Common);
        }
        if bytes <= account.reserve.size && account.reserve.try_take(bytes) {
            return Some(Part::Reserve);
        }
        own.give_back(bytes);
        None
    }

    fn charge_of(&self, bytes: usize, part: Part) -> Charge {
        if part != Part::Waiting {
            self.0.account.held.fetch_add(bytes, Ordering::Relaxed);
        }
        Charge { share: self.clone(), bytes, part }
    }
}

/// Bytes of the budget. They are released when this value is dropped.
#[derive(Debug)]
#[must_use = "the bytes are released when the charge is dropped"]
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

    /// Holds `bytes` from now on, without waiting: as [`Share::charge`] if they are more.
    pub fn resize(&mut self, bytes: usize) {
        if bytes <= self.bytes {
            return self.release(self.bytes - bytes);
        }
        if self.part == Part::Small {
            *self = self.share.charge(bytes);
            return;
        }
        let (Holder { memory, account, own, .. }, more) = (&*self.share.0, bytes - self.bytes);
        own.take_anyway(more);
        let pool = if self.part == Part::Reserve { &account.reserve } else { &memory.common };
        pool.take_anyway(more);
        account.held.fetch_add(more, Ordering::Relaxed);
        self.bytes = bytes;
    }

    fn release(&mut self, bytes: usize) {
        let Holder { memory, account, own, small, .. } = &*self.share.0;
        self.bytes -= bytes;
        match self.part {
            Part::Waiting => return own.give_back(bytes),
            Part::Small => {
                small.fetch_sub(bytes, Ordering::Relaxed);
                memory.small.give_back(bytes);
            }
            Part::Common => [own, &memory.common].into_iter().for_each(|pool| pool.give_back(bytes)),
            Part::Reserve => [own, &account.reserve].into_iter().for_each(|pool| pool.give_back(bytes)),
        }
        account.held.fetch_sub(bytes, Ordering::Relaxed);
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        self.release(self.bytes);
    }
}

/// Bytes that are handed out in the order of asking. Bytes beyond its size are a debt, which is paid before anybody gets more.
#[derive(Debug)]
struct Pool {
    size: usize,
    free: Semaphore,
    debt: AtomicUsize,
}

impl Pool {
    fn new(size: usize) -> Pool {
        let size = size.clamp(1, Semaphore::MAX_PERMITS);
        Pool { size, free: Semaphore::new(size), debt: AtomicUsize::new(0) }
    }

    /// What must be free before `bytes` are taken.
    fn needed(&self, bytes: usize) -> u32 {
        u32::try_from(bytes.min(self.size)).unwrap_or(u32::MAX)
    }

    async fn take(&self, bytes: usize) {
        let needed = self.needed(bytes);
        self.free.acquire_many(needed).await.expect("a pool is never closed").forget();
        self.take_anyway(bytes - needed as usize);
    }

    fn try_take(&self, bytes: usize) -> bool {
        let needed = self.needed(bytes);
        let Ok(permits) = self.free.try_acquire_many(needed) else { return false };
        permits.forget();
        self.take_anyway(bytes - needed as usize);
        true
    }

    fn take_anyway(&self, bytes: usize) {
        if bytes > 0 {
            self.debt.fetch_add(bytes - self.free.forget_permits(bytes), Ordering::Relaxed);
        }
    }

    fn give_back(&self, bytes: usize) {
        let pay = |debt: usize| (debt > 0).then(|| debt.saturating_sub(bytes));
        let paid = self.debt.fetch_update(Ordering::Relaxed, Ordering::Relaxed, pay).map_or(0, |debt| debt.min(bytes));
        self.free.add_permits(bytes - paid);
    }
}
