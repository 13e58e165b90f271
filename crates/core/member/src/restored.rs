//! First revision and first term of a restored ensemble.
//!
//! A restored ensemble must not reuse revisions. A backup does not show which revisions were issued after it, so the
//! first revision derives from the wall clock. Each member restores by itself, and all must get the same state. So the
//! restore only leaves a mark in the roster, and the first leader reads the clock.

use bytes::Bytes;
use raft::{Membership, Term};

use crate::release::{FeatureLevel, NEWEST_VERSION};
use crate::roster::Roster;

/// The value of [`Roster::rest`] from the restore until the first leader has chosen the ensemble ID.
const MARK: &[u8] = b"restored";
/// 2026-01-01, from which the clock's revisions count.
const EPOCH_UNIX_MILLISECONDS: u64 = 1_767_225_600_000;
/// The rate at which the first revision grows with the clock. It exceeds an ensemble's average write rate. Revisions
/// stay within 14 digits until 2057, which matters because Lua's `cjson` rounds longer numbers.
const REVISIONS_PER_MILLISECOND: u64 = 100;
/// The most revisions that the clock can add. It limits the effect of a wrong clock.
const ADDED_REVISIONS_MAX: u64 = 1 << 56;
/// A lead over the clock is a multiple of this number. The clock takes almost 12 days for it.
const LEAD_STEP: u64 = 100_000_000_000;
/// A wrong clock gives at most this term, which leaves room for protocols whose epochs have 31 bits.
const TERM_MAX: u64 = 1 << 30;

/// The membership of founders that begin with the data of another ensemble.
#[must_use]
pub fn mark(membership: Membership) -> Membership {
    let roster = Roster::of(&membership);
    let level = FeatureLevel { version: NEWEST_VERSION, ..roster.level.clone() };
    Membership { notes: Roster { level, rest: Bytes::from_static(MARK), ..roster }.encode(), ..membership }
}

/// Whether the leader has yet to choose the first revision.
pub(crate) fn is_marked(roster: &Roster) -> bool {
    roster.rest == MARK
}

/// The first revision for a state with this revision and this time of its last change. A later restore gets a higher
/// one.
pub(crate) fn first_revision(revision: u64, changed_unix_milliseconds: u64, now_unix_milliseconds: u64) -> u64 {
    // A lead stays, so the result passes all that the old ensemble can have written since. It is rounded up, so that it
    // is the same for an earlier and a later backup of that ensemble.
    let lead = lead_over_clock(revision, changed_unix_milliseconds).div_ceil(LEAD_STEP).saturating_mul(LEAD_STEP);
    by_clock(now_unix_milliseconds).saturating_add(lead).max(revision)
}

/// The number by which a revision was ahead of the clock when it was written.
#[must_use]
pub fn lead_over_clock(revision: u64, changed_unix_milliseconds: u64) -> u64 {
    revision.saturating_sub(by_clock(changed_unix_milliseconds))
}

fn by_clock(unix_milliseconds: u64) -> u64 {
    let milliseconds = unix_milliseconds.saturating_sub(EPOCH_UNIX_MILLISECONDS);
    milliseconds.saturating_mul(REVISIONS_PER_MILLISECOND).min(ADDED_REVISIONS_MAX)
}

/// The term before the first election. Some clients refuse a cluster whose term is lower than one that they have seen,
/// as Patroni does. An ensemble holds less than one election a second, so each restore gets a higher term than all
/// before.
#[must_use]
pub fn first_term(now_unix_milliseconds: u64) -> Term {
    Term((now_unix_milliseconds.saturating_sub(EPOCH_UNIX_MILLISECONDS) / 1000).clamp(1, TERM_MAX))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SAVED: u64 = EPOCH_UNIX_MILLISECONDS + 1_000_000_000;

    #[test]
    fn a_later_restore_starts_in_a_higher_term() {
        assert_eq!([SAVED, SAVED + 2000].map(first_term), [Term(1_000_000), Term(1_000_002)]);
        assert_eq!([0, u64::MAX].map(first_term), [Term(1), Term(TERM_MAX)]);
    }

    #[test]
    fn a_second_try_with_another_backup_of_a_restored_ensemble_starts_higher() {
        let restored = first_revision(7, SAVED, SAVED);
        let backups = [(10, 60_000), (20, 90_000)].map(|(writes, time)| (restored + writes + LEAD_STEP, SAVED + time));
        for [first, second] in [backups, [backups[1], backups[0]]] {
            assert!(
                first_revision(first.0, first.1, SAVED + 100_000) < first_revision(second.0, second.1, SAVED + 101_000)
            );
        }
    }

    #[test]
    fn a_later_restore_starts_higher_and_a_wrong_clock_lowers_no_revision() {
        for revision in [7, 1 << 50] {
            let [first, second] = [1000, 2000].map(|later| first_revision(revision, SAVED, SAVED + later));
            assert!(first > revision && second - first == 100_000);
            assert!(first_revision(revision, SAVED, 0) >= revision);
            assert!(first_revision(revision, SAVED, u64::MAX) <= revision + LEAD_STEP + ADDED_REVISIONS_MAX);
        }
        let newer_backup = first_revision(9000, SAVED + 5000, SAVED + 7000);
        assert!(first_revision(7, SAVED, SAVED + 6000) < newer_backup);
        assert!(newer_backup < first_revision(7, SAVED, SAVED + 8000));
    }
}
