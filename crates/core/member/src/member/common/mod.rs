//! Types that several modules share: events and effects, requests and their queues, the diary, and the environment.
//!
//! This module imports no other module.

pub(super) mod backlog;
pub(super) mod diary;
pub(super) mod environment;
pub(super) mod event;
pub(super) mod fair_queue;
pub(super) mod job;
pub(super) mod quorum;
pub(super) mod request;

// The member's only source of randomness. The caller supplies the seed, so the same seed gives the same run.
pub(super) use plumbing::random;
