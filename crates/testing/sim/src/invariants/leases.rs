//! Invariants of leases: a lease expires neither before its TTL nor long after it, and only with a quorum.

use std::collections::BTreeMap;

use super::{Invariant, Verdict, ensure};
use crate::clock::{MILLISECOND, VirtualClock};

/// The highest speed of a member's clock, in microseconds per simulated second.
pub const FASTEST_CLOCK: u64 = 1_050_000;
/// The lowest speed of a member's clock, in the same unit.
pub const SLOWEST_CLOCK: u64 = 950_000;
/// The longest part of a jump of the monotonic clock that a member counts as elapsed time, in nanoseconds.
const COUNTED_OF_A_JUMP: u64 = 250 * MILLISECOND;

/// The record of one lease. Times are in nanoseconds.
#[derive(Clone, Copy, Debug)]
struct LeaseRecord {
    ttl: u64,
    /// The time at which the client sent the last confirmed grant or renewal. The TTL cannot begin earlier.
    renewed_at: u64,
    /// The time at which the lease's expiry was proposed.
    expired_at: Option<u64>,
    /// Whether the lease's expiry or revocation is committed.
    ended: bool,
}

impl LeaseRecord {
    /// The time in which the TTL elapses on the fastest clock, in nanoseconds.
    fn shortest(&self) -> u64 {
        self.ttl / FASTEST_CLOCK * VirtualClock::TRUE_SPEED
    }
}

/// All leases that were ever granted.
#[derive(Clone, Debug, Default)]
pub struct LeaseHistory {
    records: BTreeMap<i64, LeaseRecord>,
    jumps: Vec<u64>,
    /// For each time at which a leader has written entries, the time by which it had last heard a majority.
    quorums: BTreeMap<u64, u64>,
}

impl LeaseHistory {
    /// Records the jump of a member's clock.
    pub fn jumped(&mut self, now: u64) {
        self.jumps.push(now);
    }

    /// Records that a leader writes entries now, and has heard a majority up to `quorum_heard_at`.
    pub fn proposing(&mut self, now: u64, quorum_heard_at: u64) {
        let heard_at = self.quorums.entry(now).or_default();
        *heard_at = quorum_heard_at.max(*heard_at);
    }

    /// Records a committed grant that the client sent at time `sent_at`.
    pub fn granted(&mut self, lease: i64, ttl_milliseconds: u64, sent_at: u64) {
        let ttl = ttl_milliseconds * MILLISECOND;
        self.records.insert(lease, LeaseRecord { ttl, renewed_at: sent_at, expired_at: None, ended: false });
    }

    /// Records the committed expiry or revocation of a lease.
    pub fn ended(&mut self, lease: i64) {
        if let Some(record) = self.records.get_mut(&lease) {
            record.ended = true;
        }
    }

    /// Records a confirmed renewal that the client sent at time `sent_at`.
    ///
    /// # Errors
    /// The lease expired before the renewal, or less than its TTL after it.
    pub fn renewed(&mut self, lease: i64, sent_at: u64) -> Verdict {
        let Some(record) = self.records.get_mut(&lease) else { return Ok(()) };
        record.renewed_at = record.renewed_at.max(sent_at);
        record.expired_at.map_or(Ok(()), |proposed| self.expired(lease, proposed))
    }

    /// Checks a reply that says that the lease does not exist.
    ///
    /// # Errors
    /// No committed entry has ended the lease.
    pub fn missed(&self, lease: i64) -> Verdict {
        let is_live = self.records.get(&lease).is_some_and(|record| !record.ended);
        ensure(!is_live, Invariant::LiveLeasesAreAlwaysFound, || {
            format!("lease {lease} was reported as not found, but no committed entry has ended it")
        })
    }

    /// Records an expiry that the leader proposed at time `proposed`.
    ///
    /// # Errors
    /// Less than the TTL had passed since the last confirmed renewal, at that time or when the leader last heard a majority.
    pub fn expired(&mut self, lease: i64, proposed: u64) -> Verdict {
        let Some(record) = self.records.get_mut(&lease) else { return Ok(()) };
        record.expired_at = Some(proposed);
        let LeaseRecord { ttl, renewed_at, .. } = *record;
        let jumps = self.jumps.iter().filter(|&&at| at >= renewed_at && at <= proposed).count() as u64;
        let due = (renewed_at + record.shortest()).saturating_sub(jumps * COUNTED_OF_A_JUMP);
        ensure(proposed >= due, Invariant::LeasesNeverExpireEarly, || {
            let ttl = ttl / MILLISECOND;
            let renewed_at = renewed_at / MILLISECOND;
            let proposed = proposed / MILLISECOND;
            format!(
                "lease {lease} of {ttl} ms, renewed at {renewed_at} ms, ended at {proposed} ms; {jumps} clock jumps"
            )
        })?;

        let Some(&heard_at) = self.quorums.get(&proposed) else { return Ok(()) };
        ensure(heard_at >= due, Invariant::LeasesExpireOnlyWithAQuorum, || {
            let due = due / MILLISECOND;
            let heard_at = heard_at / MILLISECOND;
            format!(
                "lease {lease} lasted until {due} ms or longer, but its leader last heard a majority at {heard_at} ms"
            )
        })
    }

    /// The longest TTL that was ever granted, in nanoseconds.
    #[must_use]
    pub fn longest(&self) -> u64 {
        self.records.values().map(|record| record.ttl).max().unwrap_or(0)
    }
}

/// After the faults, a lease without keepalives expires within its TTL and a margin, even if leaders change.
///
/// # Errors
/// The invariant is violated.
pub fn abandoned_leases_expire_in_time(left: usize, waited_milliseconds: u64) -> Verdict {
    ensure(left == 0, Invariant::AbandonedLeasesExpireInTime, || {
        format!("{left} leases are left {waited_milliseconds} ms after the keepalives stopped")
    })
}
