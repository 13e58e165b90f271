//! First revision of a new history, and first term of a restored ensemble.
//!
//! # Problem
//!
//! A restore, a recovery, a load and the forced end of an import each begin a new history, which must not reuse
//! revisions. A backup does not show which revisions were issued after it, nor which other histories began since.
//!
//! # Rule
//!
//! The wall clock gives a revision, which grows faster than an ensemble writes. **A restored ensemble begins at that
//! revision, and no [`jump`] passes it.** So it is above all revisions of all earlier histories.
//!
//! Revisions that an operator or another system chose can be ahead of the clock. Such a state keeps its *lead*: the
//! same rule holds for the clock's revision plus that lead.
//!
//! Each member restores by itself, and all must get the same state. So the restore jumps by the time of the state's
//! last change, and leaves a mark in the roster. The first leader then reads the clock.
//!
//! # Example
//!
//! A restore at noon begins at revision R. A load 10 seconds later jumps to R + 1,000,000, and not by its usual
//! 1,000,000,000. Another restore of the first backup, 10 seconds after the load, begins at R + 2,000,000.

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
/// A revision that is at most this far ahead of the clock has no lead. It covers a burst of writes just after a jump,
/// and clocks that differ by 10 seconds.
const LEAD_TOLERANCE: u64 = 1_000_000;
/// Protocols know a new history by a jump of at least this size. A shorter one must be noted in the state.
pub const EVIDENT_JUMP: u64 = 1_000_000_000;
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
#[must_use]
pub fn is_marked(roster: &Roster) -> bool {
    roster.rest == MARK
}

/// The distance from `revision` to the start of a new history at this time: `wanted`, unless that passes the clock.
/// It is at least 1.
#[must_use]
pub fn jump(revision: u64, wanted: u64, unix_milliseconds: u64) -> u64 {
    let clock = by_clock(unix_milliseconds);
    // An unknown or wrong time sets no limit.
    if clock == 0 {
        return wanted.max(1);
    }

    let limit = clock.saturating_add(lead_over_clock(revision, unix_milliseconds, unix_milliseconds));
    limit.saturating_sub(revision).min(wanted).max(1)
}

/// The first revision for a state with this revision and this time of its last change. A later restore gets a higher
/// one.
pub(crate) fn first_revision(revision: u64, changed_unix_milliseconds: u64, now_unix_milliseconds: u64) -> u64 {
    let lead = lead_over_clock(revision, changed_unix_milliseconds, now_unix_milliseconds);
    let first = by_clock(now_unix_milliseconds).saturating_add(lead);
    if first > revision {
        return first;
    }

    // The clock was set back, so only a long jump passes the writes after the backup.
    revision.saturating_add(LEAD_STEP)
}

/// The number by which a revision was ahead of the clock when it was written. It is rounded up, so that it is the same
/// for an earlier and a later backup of one ensemble.
#[must_use]
pub fn lead_over_clock(revision: u64, changed_unix_milliseconds: u64, now_unix_milliseconds: u64) -> u64 {
    let clock = by_clock(changed_unix_milliseconds);
    // A state without a time, or from before the clock's start, needs no lead if the clock has passed it.
    if clock == 0 && revision <= by_clock(now_unix_milliseconds) {
        return 0;
    }

    let ahead = revision.saturating_sub(clock).saturating_sub(LEAD_TOLERANCE);
    ahead.div_ceil(LEAD_STEP).saturating_mul(LEAD_STEP)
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

    /// A revision, and the time at which it was written.
    type Moment = (u64, u64);

    fn restore((revision, changed): Moment, now: u64) -> u64 {
        first_revision(revision + jump(revision, LEAD_STEP, changed), changed, now)
    }

    /// Tries each way to a new history after the last of `backups`, and then all orders of `depth` further ones.
    fn check_all_orders(backups: &mut Vec<Moment>, pause_milliseconds: u64, depth: u32) {
        let (seen, changed) = *backups.last().expect("the first history has a backup");
        let now = changed + pause_milliseconds;

        // A recovery restores the last state. A load and an import jump from it.
        let mut starts: Vec<u64> = backups.iter().map(|backup| restore(*backup, now)).collect();
        starts.push(seen + jump(seen, EVIDENT_JUMP, now));

        for start in starts {
            assert!(start > seen, "{start} at {now} follows {backups:?}");
            if depth > 0 {
                backups.push((start + 5000, now + 1));
                check_all_orders(backups, pause_milliseconds, depth - 1);
                backups.pop();
            }
        }
    }

    #[test]
    fn no_order_of_restores_recoveries_and_loads_gives_a_revision_again() {
        let imported = 1 << 50;
        for revision in [7, by_clock(SAVED), imported] {
            for pause_milliseconds in [1000, 3_600_000] {
                check_all_orders(&mut vec![(revision, SAVED)], pause_milliseconds, 4);
            }
        }
    }

    #[test]
    fn a_backup_without_a_time_gets_no_lead() {
        let now = SAVED + 1_000_000_000;
        assert_eq!(restore((7, 0), now), by_clock(now));
    }

    #[test]
    fn a_restore_jumps_far_if_the_clock_was_set_back() {
        let revision = by_clock(SAVED);
        assert!(restore((revision, SAVED), SAVED - 1000) > revision + LEAD_STEP);
    }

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
