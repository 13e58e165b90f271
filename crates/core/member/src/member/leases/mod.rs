//! Lease time: the leader's deadlines, their checkpoints in the log, and the ages that a new leader inherits.
//!
//! # Problem
//!
//! A log entry for each keepalive would be too expensive, so deadlines exist only in the leader's memory. A new leader
//! must not end a lease earlier than its holder was promised. But if each new leader gave the full TTL, frequent
//! elections would keep an abandoned lease alive for ever.
//!
//! # Rule
//!
//! - Only the leader expires leases, by its own clock, and only once a majority has confirmed it after the deadline
//!   ([`deadlines`]).
//! - The leader logs the remaining time of a lease that is not renewed ([`checkpoints`]). A later renewal is confirmed
//!   only after the log has reset that checkpoint.
//! - Every member measures the *age* of a checkpoint, and a new leader subtracts that age ([`ages`]). Time without a
//!   leader does not count, and a bounded grace period lets the holder reconnect.
//!
//! The details depend on the protocol's kind of [renewal](crate::LeaseRenewal).
//!
//! # Example
//!
//! 1. A client gets a lease of 600 s whose renewals the leader confirms. Then the client crashes.
//! 2. After 60 s, the leader logs a checkpoint: 540 s remain.
//! 3. The leader fails 30 s later. Its successor gives the lease 540 - 30 = 510 s.
//!
//! # Terms and dependencies
//!
//! `awake` is a time in nanoseconds on the *awake clock*, which omits pauses of this process.
//!
//! This module may import `common`.

pub(super) mod ages;
pub(super) mod checkpoints;
pub(super) mod deadlines;
