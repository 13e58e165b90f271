//! Pending registrations: a member without a leader refuses them, but lists them, and submits them later.
//!
//! Invariant: no pending registration is acknowledged. Its client tries its next URL, and repeats the request.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use node::StreamId;
use registry::Refusal;
use registry::eureka::{self, Register, Scope, Status, application_name};
use state::State;

use super::Shared;
use super::instances::has_leader;
use super::lists::{fingerprint, lock};
use crate::error::Error;

/// The memory of a registration beside its texts, and that of one entry of its metadata.
const REGISTRATION_BYTES: usize = 4096;
const METADATA_ENTRY_BYTES: usize = 128;
/// The registry remembers a cancellation for this time. An older registration could undo it.
const LONGEST_LEASE_SECONDS: u32 = 180;
/// A batch ends at this memory, so that it leaves room for the requests of clients.
const BATCH_BYTES: usize = 64 * REGISTRATION_BYTES;
const TICK: Duration = Duration::from_millis(100);

/// The application in upper case, and the ID.
type Name = (String, String);

fn name(application: &str, id: &str) -> Name {
    (application_name(application), id.to_owned())
}

struct Kept {
    register: Arc<Register>,
    bytes: usize,
    heard: Instant,
}

#[derive(Default)]
pub(super) struct Pending {
    kept: BTreeMap<Name, Kept>,
    /// Counts the changes of `kept`, for the cache of answers.
    pub(super) changes: u64,
    /// Whether a refused client has come back since the loss of the leader. It has probably found no better member.
    is_last_resort: bool,
    /// Whether a registration has found no room since the loss of the leader.
    has_overflowed: bool,
    delta_requests: u64,
}

impl Pending {
    /// Keeps a registration, unless it is older than the kept one or exceeds `limit_bytes`.
    pub(super) fn keep(&mut self, register: Register, body_bytes: usize, limit_bytes: usize, now: Instant) {
        let sent = &register.registration;
        self.renew(&sent.application, &sent.id, now);
        let entries = sent.metadata.len() + sent.data_center.metadata.len();
        let bytes = REGISTRATION_BYTES + body_bytes + entries * METADATA_ENTRY_BYTES;
        let name = name(&sent.application, &sent.id);
        let old = self.kept.get(&name);
        let is_known = old.is_some_and(|old| {
            *old.register == register || old.register.dirty_milliseconds > register.dirty_milliseconds
        });
        let other_bytes = self.kept.values().map(|kept| kept.bytes).sum::<usize>() - old.map_or(0, |old| old.bytes);
        if !is_known && other_bytes + bytes <= limit_bytes {
            self.kept.insert(name, Kept { register: Arc::new(register), bytes, heard: now });
            self.changes += 1;
        } else if !is_known {
            self.has_overflowed = true;
        }
    }

    pub(super) fn renew(&mut self, application: &str, id: &str, now: Instant) {
        if let Some(kept) = self.kept.get_mut(&name(application, id)) {
            kept.heard = now;
            self.is_last_resort = true;
        }
    }

    /// Ends a registration. One with the status `DOWN` stays if the stored instance does, which would be `UP` again without it.
    pub(super) fn cancel(&mut self, application: &str, id: &str, stays_stored: bool) {
        let name = name(application, id);
        let is_down = self.kept.get(&name).is_some_and(|kept| kept.register.status() == Status::Down);
        if !(stays_stored && is_down) {
            self.changes += u64::from(self.kept.remove(&name).is_some());
        }
    }

    fn expire(&mut self, now: Instant) {
        self.retain(|kept| {
            let seconds = kept.register.registration.lease_seconds().min(LONGEST_LEASE_SECONDS);
            now < kept.heard + Duration::from_secs(seconds.into())
        });
    }

    fn retain(&mut self, stays: impl Fn(&Kept) -> bool) {
        let before = self.kept.len();
        self.kept.retain(|_, kept| stays(kept));
        self.changes += u64::from(self.kept.len() != before);
    }

    /// Whether to answer a request for the delta without a leader.
    ///
    /// Java's client learns nothing from a 503, but leaves a member only after one. The member cannot tell whether the others have a
    /// quorum, so it answers half of the requests. Strict turns could refuse the same client each time.
    pub(super) fn answers_delta(&mut self) -> bool {
        self.delta_requests += 1;
        self.is_last_resort && fingerprint(&self.delta_requests.to_string()).is_multiple_of(2)
    }

    /// The registrations to submit next. The last one may exceed [`BATCH_BYTES`].
    fn batch(&self) -> Vec<Arc<Register>> {
        let mut bytes = 0;
        let first = self.kept.values().take_while(|kept| {
            let has_room = bytes < BATCH_BYTES;
            bytes += kept.bytes;
            has_room
        });
        first.map(|kept| Arc::clone(&kept.register)).collect()
    }

    /// Removes a decided batch. A registration that has replaced one of it stays.
    fn remove(&mut self, batch: &[Arc<Register>]) {
        self.retain(|kept| !batch.iter().any(|decided| Arc::ptr_eq(decided, &kept.register)));
    }

    pub(super) fn all(&self) -> Vec<Arc<Register>> {
        self.kept.values().map(|kept| Arc::clone(&kept.register)).collect()
    }
}

impl Shared {
    pub(crate) fn has_pending_overflowed(&self) -> bool {
        lock(&self.pending).has_overflowed
    }
}

/// The registrations that are newer than the stored instance, and newer than a recently removed one.
fn newer(state: &State, scope: &Scope, pending: &[Arc<Register>]) -> Vec<Register> {
    let applications: BTreeSet<_> = pending.iter().map(|register| &register.registration.application).collect();
    let (changed, _) = eureka::changed(state, scope);
    let recent: BTreeMap<Name, i64> = changed
        .iter()
        .filter(|changed| applications.contains(&changed.name))
        .flat_map(|changed| eureka::each_change(state, scope, changed))
        .filter(|entry| !entry.is_foreign)
        .map(|entry| ((entry.registration.application, entry.registration.id), entry.standing.dirty_milliseconds))
        .collect();
    let is_newer = |register: &&Register| {
        let name = name(&register.registration.application, &register.registration.id);
        let stored = eureka::standing(state, scope, &name.0, &name.1).map(|(standing, _)| standing.dirty_milliseconds);
        let known = stored.or_else(|| recent.get(&name).copied());
        known.is_none() || known < register.dirty_milliseconds
    };
    pending.iter().map(Arc::as_ref).filter(is_newer).cloned().collect()
}

/// A copy of `state` with these registrations. The leader's rules decide them, so overrides win.
pub(super) fn preview(state: &State, scope: &Scope, pending: &[Arc<Register>]) -> State {
    let mut copy = state.clone();
    for register in newer(state, scope, pending) {
        // A refused registration is not listed.
        let _ = registry::decide(&mut copy, state.time_milliseconds(), register);
    }
    copy
}

/// Lets registrations expire, and submits the others once there is a leader. It never returns.
pub(super) async fn settle(shared: Arc<Shared>) {
    loop {
        shared.has_pending.notified().await;
        loop {
            tokio::time::sleep(TICK).await;
            lock(&shared.pending).expire(Instant::now());
            if has_leader(&shared.member) && submit_all(&shared).await {
                break;
            }
        }
        let mut pending = lock(&shared.pending);
        pending.is_last_resort = false;
        pending.has_overflowed = false;
    }
}

/// Returns whether none is left. Each registration stays listed until the leader has decided it.
async fn submit_all(shared: &Shared) -> bool {
    while let Ok(newest) = shared.member.barrier().await {
        let mut batch = lock(&shared.pending).batch();
        if batch.is_empty() {
            return true;
        }

        let submit = |register: Register| {
            (register.clone(), registry::submit(&shared.member, StreamId::NONE, shared.settings.limits(), register))
        };
        // All are queued before the first wait, so they share commits.
        let replies: Vec<_> = newer(&newest, &shared.scope, &batch).into_iter().map(submit).collect();
        drop(newest);

        let count = batch.len();
        for (register, reply) in replies {
            if reply.await.is_err_and(is_undecided) {
                batch.retain(|other| **other != register);
            }
        }
        lock(&shared.pending).remove(&batch);
        if batch.len() < count {
            break;
        }
    }
    false
}

fn is_undecided(error: registry::Error) -> bool {
    match error {
        registry::Error::Refused(refusal) => matches!(refusal, Refusal::Unavailable(_)),
        registry::Error::Failed(failure) => Error::from(failure).is_unavailable(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repeated_registration_is_no_overflow() {
        let mut pending = Pending::default();
        for (id, has_overflowed) in [("a", false), ("a", false), ("b", true)] {
            let mut register = Register::default();
            register.registration.id = id.to_owned();
            pending.keep(register, 0, REGISTRATION_BYTES, Instant::now());
            assert_eq!(pending.has_overflowed, has_overflowed);
        }
    }

    #[test]
    fn a_batch_is_bounded_and_its_end_keeps_a_newer_registration() {
        let keep = |pending: &mut Pending, id: u32, dirty, body_bytes| {
            let mut register = Register { dirty_milliseconds: Some(dirty), ..Register::default() };
            register.registration.id = id.to_string();
            pending.keep(register, body_bytes, usize::MAX, Instant::now());
        };
        let mut pending = Pending::default();
        for id in 0..100 {
            keep(&mut pending, id, 1, 0);
        }
        let mut batch = pending.batch();
        keep(&mut pending, 0, 2, BATCH_BYTES);
        for count in [64, 1, 36, 0] {
            assert_eq!(batch.len(), count);
            pending.remove(&batch);
            batch = pending.batch();
        }
    }
}
