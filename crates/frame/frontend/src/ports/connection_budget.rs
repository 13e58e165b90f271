//! The limit on connections for all protocols together. Each protocol has a reserve, so one protocol cannot take all of it.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::sync::{Arc, PoisonError, RwLock};

use node::Memory;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

/// The configuration key of the budget. The limit on open files can lower it.
pub const KEY: &str = "limits.client_connections";

/// The connections of one member.
#[derive(Clone, Debug)]
pub struct ConnectionBudget {
    limit: usize,
    reserve: usize,
    common: Arc<Semaphore>,
    remedy: &'static str,
    /// The memory of the running member.
    memory: Arc<RwLock<Option<Arc<Memory>>>>,
}

/// One protocol's view of the budget.
#[derive(Debug)]
pub struct ConnectionShare {
    budget: ConnectionBudget,
    reserve: Arc<Semaphore>,
    open: AtomicUsize,
    refused: AtomicU64,
}

/// One connection in the budget, until this value is dropped.
#[derive(Debug)]
pub struct BudgetPermit {
    share: Arc<ConnectionShare>,
    _permit: OwnedSemaphorePermit,
}

impl ConnectionBudget {
    /// At most `limit` connections for this many served protocols. Each has a sixteenth as its reserve, and all reserves are at most
    /// a half. Four reserves are kept even for fewer protocols, which bounds the memory of one protocol. A refusal ends with `remedy`.
    #[must_use]
    pub fn new(limit: usize, protocols: usize, remedy: &'static str) -> ConnectionBudget {
        let protocols = protocols.max(4);
        let reserve = limit / (2 * protocols).max(16);
        let common = Arc::new(Semaphore::new(limit - protocols * reserve));
        ConnectionBudget { limit, reserve, common, remedy, memory: Arc::default() }
    }

    /// From now on, a connection also needs room in this memory.
    pub fn draw_on(&self, memory: &Arc<Memory>) {
        *self.memory.write().unwrap_or_else(PoisonError::into_inner) = Some(Arc::clone(memory));
    }

    /// The connections that a protocol without any can open now.
    #[must_use]
    pub fn largest_share(&self) -> usize {
        self.reserve + self.common.available_permits()
    }

    /// The share of one protocol.
    #[must_use]
    pub fn share(&self) -> Arc<ConnectionShare> {
        Arc::new(ConnectionShare {
            budget: self.clone(),
            reserve: Arc::new(Semaphore::new(self.reserve)),
            open: AtomicUsize::new(0),
            refused: AtomicU64::new(0),
        })
    }

    /// The most connections of all protocols.
    #[must_use]
    pub fn limit(&self) -> usize {
        self.limit
    }
}

impl ConnectionShare {
    /// The protocol's connections now.
    #[must_use]
    pub fn open(&self) -> usize {
        self.open.load(Ordering::Relaxed)
    }

    /// Connections that the budget or a limit of the protocol refused since the start.
    #[must_use]
    pub fn refused(&self) -> u64 {
        self.refused.load(Ordering::Relaxed)
    }

    /// The most connections of all protocols.
    #[must_use]
    pub fn limit(&self) -> usize {
        self.budget.limit
    }

    /// [`ConnectionShare::admit`] for a client, whose connection also needs memory.
    pub(crate) fn admit_client(self: &Arc<Self>) -> Option<BudgetPermit> {
        if !self.has_memory() {
            self.count_refusal();
            return None;
        }
        self.admit()
    }

    /// Counts a new connection, unless the protocol's reserve and the common part are full.
    #[must_use]
    pub fn admit(self: &Arc<Self>) -> Option<BudgetPermit> {
        let parts = [&self.reserve, &self.budget.common];
        let Some(permit) = parts.into_iter().find_map(|part| Arc::clone(part).try_acquire_owned().ok()) else {
            self.count_refusal();
            return None;
        };
        self.open.fetch_add(1, Ordering::Relaxed);
        Some(BudgetPermit { share: Arc::clone(self), _permit: permit })
    }

    fn has_memory(&self) -> bool {
        let memory = self.budget.memory.read().unwrap_or_else(PoisonError::into_inner);
        memory.as_ref().is_none_or(|memory| memory.has_room_for_connection(self.open()))
    }

    /// Counts a refused connection.
    pub(crate) fn count_refusal(&self) {
        self.refused.fetch_add(1, Ordering::Relaxed);
    }

    /// The step that gives the budget more room, as a sentence without its full stop.
    #[must_use]
    pub fn remedy(&self) -> &'static str {
        if self.has_memory() { self.budget.remedy } else { "The member's memory is nearly full: add memory" }
    }

    /// The log line for a refused connection.
    #[must_use]
    pub fn refusal(&self, protocol: &str) -> String {
        let limit = self.budget.limit;
        let remedy = self.remedy();
        let open = self.open();
        format!("too many connections: {protocol} has {open}, and the limit for all protocols is {limit}. {remedy}")
    }
}

impl Drop for BudgetPermit {
    fn drop(&mut self) {
        self.share.open.fetch_sub(1, Ordering::Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_protocol_that_takes_all_it_can_leaves_the_others_their_reserve() {
        let budget = ConnectionBudget::new(160, 3, "Raise it");
        let shares = [(); 3].map(|()| budget.share());
        let fill = |share: &Arc<ConnectionShare>| std::iter::from_fn(|| share.admit()).collect::<Vec<_>>();
        let [greedy, _second, _third] = shares.each_ref().map(fill);
        assert_eq!(shares.each_ref().map(|share| (share.open(), share.refused())), [(130, 1), (10, 1), (10, 1)]);
        let refusal = "too many connections: first has 130, and the limit for all protocols is 160. Raise it";
        assert_eq!(shares[0].refusal("first"), refusal);
        drop(greedy);
        assert_eq!((shares[0].open(), fill(&shares[1]).len()), (0, 120));
    }

    #[test]
    fn any_number_of_protocols_stays_within_the_limit() {
        for protocols in 4..=20 {
            let budget = ConnectionBudget::new(160, protocols, "Raise it");
            let shares: Vec<_> = (0..protocols).map(|_| budget.share()).collect();
            let held: Vec<_> = shares.iter().flat_map(|share| std::iter::from_fn(|| share.admit())).collect();
            assert_eq!(held.len(), 160, "{protocols} protocols");
            assert!(shares.iter().all(|share| share.open() >= 4), "{protocols} protocols");
        }
    }
}
