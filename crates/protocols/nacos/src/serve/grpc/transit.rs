//! Lists of instances on their way to subscribers: one copy of each, charged once.
//!
//! A connection holds a [`Loan`], and copies one piece at a time. So the member can drop a list that no client reads.
//! Small and large lists have a lane each. A lane exceeds its limit by at most one list, and leaves the rest of the budget to answers.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};
use std::time::{Duration, Instant};

use bytes::{Buf as _, BufMut as _, Bytes};
use grpc::budget::{Account, Resident, SMALL_BYTES, with_guard};
use node::{Charge, Memory};
use tokio::sync::Notify;
use tonic::Status;

use crate::tables::PROTOCOL;
use crate::wire::naming::Hosts;

/// A list above this size takes the lane of large lists.
const LARGE_BYTES: usize = 256 << 10;

/// The size of a piece while memory is plentiful: one frame of HTTP/2.
pub(super) const PIECE_BYTES: usize = 16 << 10;

/// A list gives way to a waiting one if all its clients together read less than its size in this time.
///
/// A limit on its age would disconnect all subscribers whenever the member's own network is the bottleneck.
const UNREAD_TIME: Duration = Duration::from_secs(3);

/// The cause for which a message ends in the middle.
pub(super) const UNREAD: &str = "the client read a list too slowly while others waited for limits.client_memory_bytes";

/// The lanes of a member.
pub(crate) struct Transit([Arc<Lane>; 2]);

impl Transit {
    /// `budget_bytes` is the size of `memory`.
    pub(crate) fn new(memory: &Arc<Memory>, budget_bytes: usize) -> Transit {
        Transit([budget_bytes / 32, budget_bytes / 8].map(|limit| {
            let memory = Arc::clone(memory);
            let turn = Arc::default();
            let freed = Notify::new();
            Arc::new(Lane { memory, limit, lists: Mutex::default(), turn, freed })
        }))
    }

    /// The lane for a list of this size.
    pub(crate) fn lane(&self, bytes: usize) -> &Arc<Lane> {
        &self.0[usize::from(bytes > LARGE_BYTES)]
    }
}

pub(crate) struct Lane {
    memory: Arc<Memory>,
    limit: usize,
    lists: Mutex<Lists>,
    /// Only its holder adds a list. Tokio's mutex is fair, so a busy service cannot starve another.
    turn: Arc<tokio::sync::Mutex<()>>,
    freed: Notify,
}

/// Invariant: each list has a loan.
#[derive(Default)]
struct Lists {
    by_digest: BTreeMap<u64, List>,
    bytes: usize,
}

struct List {
    hosts: Hosts,
    loan: Weak<Loan>,
    /// The time of its last loan, or at which `read_bytes` last reached its size.
    last_read: Instant,
    read_bytes: usize,
    _charge: Charge,
}

impl Lists {
    fn remove(&mut self, digest: u64) {
        self.bytes -= self.by_digest.remove(&digest).map_or(0, |list| list.hosts.bytes());
    }
}

/// The right to add one list to a lane.
pub(crate) type Turn = tokio::sync::OwnedMutexGuard<()>;

impl Lane {
    /// The list with this digest, if it is under way.
    pub(crate) fn find(&self, digest: u64) -> Option<Hosts> {
        self.lock().by_digest.get(&digest).map(|list| list.hosts.clone())
    }

    /// Whether it has room for a new list, and no other subscriber has the turn.
    pub(crate) fn admits(&self, turn: Option<&Turn>) -> bool {
        self.has_room(&self.lock(), turn)
    }

    fn has_room(&self, lists: &Lists, turn: Option<&Turn>) -> bool {
        lists.bytes < self.limit && (turn.is_some_and(|turn| self.owns(turn)) || self.turn.try_lock().is_ok())
    }

    /// A loan, if the list is under way already or is admitted.
    pub(crate) fn lend(self: &Arc<Self>, hosts: &Hosts, turn: Option<&Turn>) -> Option<Arc<Loan>> {
        let digest = hosts.digest();
        let mut lists = self.lock();
        (lists.by_digest.contains_key(&digest) || self.has_room(&lists, turn)).then(|| self.add(&mut lists, hosts))
    }

    /// Waits for the turn, or with the turn for room. The subscribers before it may have added the same list.
    pub(crate) async fn wait(&self, turn: Option<Turn>) -> Turn {
        let Some(turn) = turn.filter(|turn| self.owns(turn)) else { return Arc::clone(&self.turn).lock_owned().await };
        while let Some(again) = self.make_room(Instant::now()) {
            tokio::time::timeout_at(again.into(), self.freed.notified()).await.unwrap_or_default();
        }
        turn
    }

    fn owns(&self, turn: &Turn) -> bool {
        Arc::ptr_eq(Turn::mutex(turn), &self.turn)
    }

    /// Drops unread lists until the lane has room. If that fails, it returns the time for the next try.
    fn make_room(&self, now: Instant) -> Option<Instant> {
        let mut lists = self.lock();
        while lists.bytes >= self.limit {
            let (last_read, digest) = lists.by_digest.iter().map(|(digest, list)| (list.last_read, *digest)).min()?;
            if now < last_read + UNREAD_TIME {
                return Some(last_read + UNREAD_TIME);
            }
            lists.remove(digest);
        }
        None
    }

    fn add(self: &Arc<Self>, lists: &mut Lists, hosts: &Hosts) -> Arc<Loan> {
        let digest = hosts.digest();
        let now = Instant::now();
        let list = lists.by_digest.entry(digest).or_insert_with(|| {
            lists.bytes += hosts.bytes();
            let charge = self.memory.share(PROTOCOL).charge(hosts.bytes());
            List { hosts: hosts.clone(), loan: Weak::new(), last_read: now, read_bytes: 0, _charge: charge }
        });
        let loan = list
            .loan
            .upgrade()
            .unwrap_or_else(|| Arc::new(Loan { lane: Arc::clone(self), digest, bytes: hosts.bytes() }));
        list.loan = Arc::downgrade(&loan);
        list.last_read = now;
        loan
    }

    fn lock(&self) -> MutexGuard<'_, Lists> {
        self.lists.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Keeps a list in its lane. All connections that send the list share it.
pub(crate) struct Loan {
    lane: Arc<Lane>,
    digest: u64,
    pub(super) bytes: usize,
}

impl Loan {
    /// Counts `bytes` as read. `None`: the list has given way to another.
    fn read(&self, bytes: usize, now: Instant) -> Option<Hosts> {
        let mut lists = self.lane.lock();
        let list = lists.by_digest.get_mut(&self.digest)?;
        list.read_bytes += bytes;
        if list.read_bytes >= self.bytes {
            list.last_read = now;
            list.read_bytes = 0;
        }
        Some(list.hosts.clone())
    }

    /// Starts the time of a loan that has waited for its connection. Returns whether it still has its list.
    pub(crate) fn renew(&self) -> bool {
        self.read(self.bytes, Instant::now()).is_some()
    }
}

impl Drop for Loan {
    fn drop(&mut self) {
        let mut lists = self.lane.lock();
        // The list may have a new loan.
        if lists.by_digest.get(&self.digest).is_some_and(|list| list.loan.strong_count() == 0) {
            lists.remove(self.digest);
            self.lane.freed.notify_one();
        }
    }
}

/// The pieces of one connection's message around a shared list.
pub(super) struct Pieces {
    around: [Bytes; 2],
    /// `None` after the last piece.
    loan: Option<Arc<Loan>>,
    sent_bytes: usize,
    account: Arc<Account>,
}

impl Pieces {
    /// `around` has the bytes before and behind the list.
    pub(super) fn new(around: [Bytes; 2], loan: Arc<Loan>, account: &Arc<Account>) -> Pieces {
        Pieces { around, loan: Some(loan), sent_bytes: 0, account: Arc::clone(account) }
    }
}

impl Iterator for Pieces {
    type Item = Result<Bytes, Status>;

    fn next(&mut self) -> Option<Self::Item> {
        let loan = self.loan.take()?;
        let [before, behind] = &self.around;
        let wanted = (before.len() + loan.bytes + behind.len() - self.sent_bytes).min(PIECE_BYTES);
        let mut memory = Resident::new(&self.account);
        let length = if memory.try_spare(wanted) { wanted } else { wanted.min(SMALL_BYTES) };
        let Some(hosts) = loan.read(length, Instant::now()) else { return Some(Err(Status::unavailable(UNREAD))) };
        let mut rest = before.as_ref().chain(hosts.json()).chain(behind.as_ref());
        rest.advance(self.sent_bytes);
        self.loan = (length < rest.remaining()).then_some(loan);
        self.sent_bytes += length;
        let mut piece = Vec::with_capacity(length);
        piece.put(rest.take(length));
        Some(Ok(with_guard(piece.into(), memory)))
    }
}

#[cfg(test)]
mod tests {
    use std::pin::pin;
    use std::task::{Context, Waker};

    use super::*;

    /// Two large lists fill their lane.
    const BUDGET_BYTES: usize = 16 * LARGE_BYTES;

    fn large(letter: &str) -> Hosts {
        Hosts::of(&letter.repeat(LARGE_BYTES))
    }

    fn lend(transit: &Transit, hosts: &Hosts) -> Option<Arc<Loan>> {
        transit.lane(hosts.bytes()).lend(hosts, None)
    }

    #[test]
    fn a_full_lane_serves_its_own_lists_and_holds_up_no_small_one() {
        let memory = Memory::new(BUDGET_BYTES);
        let transit = Transit::new(&memory, BUDGET_BYTES);
        let loans = ["a", "b", "a", "b"].map(|letter| lend(&transit, &large(letter)).unwrap());
        assert_eq!(memory.uses()[&PROTOCOL].bytes, 2 * large("a").bytes());
        assert!(lend(&transit, &large("c")).is_none() && lend(&transit, &Hosts::of(&"c")).is_some());
        drop(loans);
        assert_eq!(memory.uses()[&PROTOCOL].bytes, 0);
    }

    #[tokio::test]
    async fn only_a_slowly_read_list_gives_way_and_the_first_waiter_gets_the_room() {
        let transit = Transit::new(&Memory::new(BUDGET_BYTES), BUDGET_BYTES);
        let third = large("c");
        let [read, slow] = ["a", "b"].map(|letter| lend(&transit, &large(letter)).unwrap());
        let lane = transit.lane(third.bytes());
        let start = Instant::now() + Duration::from_secs(3600);
        slow.read(slow.bytes, start).unwrap();
        for (loan, bytes) in [(&slow, PIECE_BYTES), (&read, LARGE_BYTES), (&read, PIECE_BYTES)] {
            loan.read(bytes, start + UNREAD_TIME / 2).unwrap();
        }
        assert_eq!(lane.make_room(start + UNREAD_TIME / 2), Some(start + UNREAD_TIME));
        let turn = lane.wait(None).await;
        let mut turn = pin!(lane.wait(Some(turn)));
        assert!(turn.as_mut().poll(&mut Context::from_waker(Waker::noop())).is_pending());

        assert_eq!(lane.make_room(start + UNREAD_TIME), None);
        assert!(read.renew() && !slow.renew());
        drop(read);
        assert!(lend(&transit, &large("d")).is_none());
        assert!(lane.lend(&third, Some(&turn.await)).is_some());
    }
}
