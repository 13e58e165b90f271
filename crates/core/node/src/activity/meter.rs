//! Counters of one client's connection.

use std::any::Any;
use std::fmt;
use std::net::SocketAddr;
use std::ops::{AddAssign, Sub};
use std::sync::atomic::{AtomicBool, AtomicI64, AtomicU64, Ordering};
use std::sync::{Arc, Mutex, OnceLock};
use std::task::Waker;
use std::time::Instant;

use atomic_waker::AtomicWaker;
use serde::{Deserialize, Serialize};

use super::{Activity, lock};
use crate::ProtocolId;

/// A longer user name is truncated.
const USER_BYTES_MAX: usize = 256;

/// The traffic of one or more connections during a period.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Counts {
    /// Requests, including heartbeats.
    pub requests: u64,
    /// Requests that were answered with an error other than "not found".
    pub refusals: u64,
    /// Bytes from the client, after decryption.
    pub received_bytes: u64,
    /// Bytes to the client, before encryption.
    pub sent_bytes: u64,
}

impl Counts {
    /// The bytes in both directions.
    #[must_use]
    pub fn bytes(&self) -> u64 {
        self.received_bytes.saturating_add(self.sent_bytes)
    }

    fn combine(self, other: Counts, operation: fn(u64, u64) -> u64) -> Counts {
        Counts {
            requests: operation(self.requests, other.requests),
            refusals: operation(self.refusals, other.refusals),
            received_bytes: operation(self.received_bytes, other.received_bytes),
            sent_bytes: operation(self.sent_bytes, other.sent_bytes),
        }
    }
}

impl AddAssign for Counts {
    fn add_assign(&mut self, more: Counts) {
        *self = self.combine(more, u64::saturating_add);
    }
}

impl Sub for Counts {
    type Output = Counts;

    fn sub(self, earlier: Counts) -> Counts {
        self.combine(earlier, u64::saturating_sub)
    }
}

/// The counters of one connection. Counting is one relaxed addition, on memory that no other connection uses.
pub struct Meter {
    /// The number of the connection, unique in the process.
    pub id: u64,
    /// The client's address.
    pub address: SocketAddr,
    /// The time at which the connection was accepted.
    pub opened: Instant,
    user: OnceLock<Box<str>>,
    details: Mutex<Option<Box<dyn Any + Send>>>,
    requests: AtomicU64,
    refusals: AtomicU64,
    received_bytes: AtomicU64,
    sent_bytes: AtomicU64,
    watches: AtomicI64,
    pub(super) slowest_microseconds: AtomicU64,
    is_ended: AtomicBool,
    /// When the client has given up a request that the server still works on.
    pub(crate) left_at: OnceLock<tokio::time::Instant>,
    /// The tasks that wait to read and to write.
    waiting: [AtomicWaker; 2],
    /// The connection's protocol, and the member's list of connections. That list holds this meter until
    /// [`Meter::close`].
    pub(super) member: OnceLock<(ProtocolId, Arc<Activity>)>,
}

impl Meter {
    /// The meter of a connection that is accepted now.
    #[must_use]
    pub fn new(id: u64, address: SocketAddr) -> Arc<Meter> {
        Arc::new(Meter {
            id,
            address,
            opened: Instant::now(),
            user: OnceLock::new(),
            details: Mutex::new(None),
            requests: AtomicU64::new(0),
            refusals: AtomicU64::new(0),
            received_bytes: AtomicU64::new(0),
            sent_bytes: AtomicU64::new(0),
            watches: AtomicI64::new(0),
            slowest_microseconds: AtomicU64::new(0),
            is_ended: AtomicBool::new(false),
            left_at: OnceLock::new(),
            waiting: Default::default(),
            member: OnceLock::new(),
        })
    }

    /// Counts requests as they arrive.
    pub fn count_requests(&self, requests: u64) {
        self.requests.fetch_add(requests, Ordering::Relaxed);
    }

    /// Counts an answer with an error other than "not found".
    pub fn count_refusal(&self) {
        self.refusals.fetch_add(1, Ordering::Relaxed);
    }

    /// Counts bytes from the client.
    pub fn count_received(&self, bytes: usize) {
        self.received_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Counts bytes to the client.
    pub fn count_sent(&self, bytes: usize) {
        self.sent_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
    }

    /// Updates the total of watches when one stream of the connection goes from `before` to `now` watches.
    pub fn change_watches(&self, before: usize, now: usize) {
        self.watches.fetch_add(now as i64 - before as i64, Ordering::Relaxed);
    }

    /// Records the authenticated user. Only the first non-empty name of a connection is kept.
    pub fn note_user(&self, user: &str) {
        if !user.is_empty() {
            self.user.get_or_init(|| user[..user.floor_char_boundary(USER_BYTES_MAX)].into());
        }
    }

    /// The first user as whom the client has authenticated.
    #[must_use]
    pub fn user(&self) -> Option<&str> {
        self.user.get().map(Box::as_ref)
    }

    /// Attaches protocol-specific details, for the protocol's list of clients. They replace earlier ones.
    pub fn set_details(&self, details: impl Any + Send) {
        *lock(&self.details) = Some(Box::new(details));
    }

    /// The attached details, if they have this type.
    #[must_use]
    pub fn details<T: Any + Clone>(&self) -> Option<T> {
        lock(&self.details).as_ref()?.downcast_ref().cloned()
    }

    /// The counts since the connection was accepted.
    #[must_use]
    pub fn counts(&self) -> Counts {
        Counts {
            requests: self.requests.load(Ordering::Relaxed),
            refusals: self.refusals.load(Ordering::Relaxed),
            received_bytes: self.received_bytes.load(Ordering::Relaxed),
            sent_bytes: self.sent_bytes.load(Ordering::Relaxed),
        }
    }

    /// Its open watches.
    #[must_use]
    pub fn watches(&self) -> u64 {
        u64::try_from(self.watches.load(Ordering::Relaxed)).unwrap_or(0)
    }

    /// The time of its slowest request. 0 if none has reached `limits.slow_request`.
    #[must_use]
    pub fn slowest_microseconds(&self) -> u64 {
        self.slowest_microseconds.load(Ordering::Relaxed)
    }

    /// Ends the connection on an operator's command: its waiting and later reads and writes fail.
    pub fn end(&self) {
        self.is_ended.store(true, Ordering::SeqCst);
        self.waiting.iter().for_each(AtomicWaker::wake);
    }

    /// Whether [`Meter::end`] was called.
    #[must_use]
    pub fn is_ended(&self) -> bool {
        self.is_ended.load(Ordering::SeqCst)
    }

    /// Lets [`Meter::end`] wake the reading or the writing task. The task must check [`Meter::is_ended`] afterwards.
    pub fn wake_at_end(&self, is_writer: bool, task: &Waker) {
        self.waiting[usize::from(is_writer)].register(task);
    }

    /// Records that the connection has ended. Its recent counts stay with its address and user.
    pub fn close(&self) {
        if let Some((_, activity)) = self.member.get() {
            lock(&activity.connections).close(self.id);
        }
    }

    /// Lists this connection in `activity`. Only the first call has an effect. It must come before [`Meter::close`].
    pub(super) fn attach(self: &Arc<Meter>, protocol: ProtocolId, activity: &Arc<Activity>) {
        if self.member.set((protocol, Arc::clone(activity))).is_ok() {
            lock(&activity.connections).open(protocol, Arc::clone(self));
        }
    }
}

impl fmt::Debug for Meter {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.debug_struct("Meter").field("id", &self.id).field("counts", &self.counts()).finish_non_exhaustive()
    }
}

/// Watches of a connection. They count until this value is dropped.
#[derive(Debug)]
#[must_use = "the watches count until the value is dropped"]
pub struct WatchCount {
    meter: Option<Arc<Meter>>,
    watches: usize,
}

impl WatchCount {
    pub(super) fn new(meter: Option<Arc<Meter>>, watches: usize) -> WatchCount {
        let mut count = WatchCount { meter, watches: 0 };
        count.set(watches);
        count
    }

    /// Changes the number of watches that this value counts.
    pub fn set(&mut self, watches: usize) {
        let before = std::mem::replace(&mut self.watches, watches);
        if let Some(meter) = &self.meter {
            meter.change_watches(before, watches);
        }
    }
}

impl Drop for WatchCount {
    fn drop(&mut self) {
        self.set(0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn meter() -> Arc<Meter> {
        Meter::new(1, SocketAddr::from(([127, 0, 0, 1], 1)))
    }

    #[test]
    fn watches_of_several_streams_add_up_and_end_with_them() {
        let meter = meter();
        let mut one = WatchCount::new(Some(Arc::clone(&meter)), 2);
        let other = WatchCount::new(Some(Arc::clone(&meter)), 3);
        one.set(7);
        assert_eq!(meter.watches(), 10);
        drop(other);
        assert_eq!(meter.watches(), 7);
    }

    #[test]
    fn the_first_user_stays_and_is_cut_between_characters() {
        let meter = meter();
        for user in [String::new(), "名".repeat(1000), "second".to_owned()] {
            meter.note_user(&user);
        }
        assert_eq!(meter.user(), Some("名".repeat(USER_BYTES_MAX / 3).as_str()));
    }
}
