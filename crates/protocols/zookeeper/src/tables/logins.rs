//! The cluster's replay cache for Kerberos logins.
//!
//! Its rows lie behind all others in the table of sessions, where older programs ignore them. A table of its own would be optional,
//! and members would serve no client until an upgrade is finished.
//!
//! Invariant: each stamp that was admitted has a row, or is not above the stamp in the row [`FORGOTTEN`].

use std::ops::Bound::{Included, Unbounded};

use kerberos::Stamp;
use state::{LeaseId, State, Transaction};

use super::SESSIONS;

/// The key of the greatest stamp whose row was deleted.
const FORGOTTEN: &[u8] = b"\xff\xff\xff\xff\xff\xff\xff\xff\x01";
/// The beginning of the key of each stamp. Its row is empty.
const SEEN: &[u8] = b"\xff\xff\xff\xff\xff\xff\xff\xff\x02";

/// The most rows that one login deletes.
const DELETED_MAX: usize = 32;

/// The number of these rows in the table of sessions.
pub(crate) fn rows(state: &State) -> usize {
    state.count(SESSIONS, Included(FORGOTTEN), Unbounded)
}

/// The number of stamps that are not below `first`.
pub(crate) fn count_from(state: &State, first: Stamp) -> usize {
    state.count(SESSIONS, Included(&key(first)[..]), Unbounded)
}

/// Whether no login can have had this stamp.
pub(crate) fn is_new(state: &State, stamp: Stamp) -> bool {
    state.get(SESSIONS, FORGOTTEN).is_none_or(|row| row.value() < &stamp.0[..])
        && state.get(SESSIONS, &key(stamp)).is_none()
}

/// Records a new stamp, and forgets those below `expired` and the oldest ones beyond `capacity`.
pub(crate) fn record(transaction: &mut Transaction<'_>, stamp: Stamp, expired: Stamp, capacity: usize) {
    transaction.put(SESSIONS, &key(stamp), &[], LeaseId::NONE);
    let excess = transaction.state().count(SESSIONS, Included(SEEN), Unbounded).saturating_sub(capacity);
    let mut old = Vec::new();
    let expired = key(expired);
    let mut seen = transaction.state().range(SESSIONS, Included(SEEN), Unbounded);
    while old.len() < DELETED_MAX
        && let Some((key, _)) = seen.next().filter(|(key, _)| old.len() < excess || **key < *expired)
    {
        old.push(key.to_vec());
    }
    drop(seen);
    for key in &old {
        transaction.delete(SESSIONS, key);
    }
    if let Some(last) = old.last() {
        transaction.put(SESSIONS, FORGOTTEN, &last[SEEN.len()..], LeaseId::NONE);
    }
}

fn key(stamp: Stamp) -> Vec<u8> {
    [SEEN, &stamp.0].concat()
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use kerberos::Replays;
    use test_kit::Random;

    use super::*;
    use crate::tables::{SPECS, Tree};

    #[test]
    fn the_rows_admit_the_same_logins_as_the_cache_of_a_member() {
        for seed in 0..20 {
            let mut random = Random::new(seed);
            let mut state = State::new(&SPECS);
            let mut model = Replays::default();
            let capacity = random.pick(&[1, 5, 1000]);
            for now in 100..400 {
                let [stamp, expired] = [now + random.below(20), now - random.below(20)]
                    .map(|time| Stamp::first_at(Duration::from_secs(time)));
                if is_new(&state, stamp) {
                    assert!(model.admit(stamp, expired, capacity), "seed {seed}");
                    let mut transaction = state.begin(now);
                    record(&mut transaction, stamp, expired, capacity);
                    transaction.finish();
                } else {
                    assert!(!model.admit(stamp, Stamp::default(), capacity), "seed {seed}");
                }
                assert!(rows(&state) == state.len(SESSIONS) && rows(&state) <= capacity.min(40) + 1, "seed {seed}");
            }
            assert_eq!(Tree(&state).sessions().count(), 0);
        }
    }
}
