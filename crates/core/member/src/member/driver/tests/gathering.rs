//! Tests of batching: requests that arrive while entries are in flight share the next entry.

use std::time::Duration;

use super::{Ask, Ensemble, Limits};

/// Sends small requests to a leader while all disks stall, and then resumes the disks. Returns the numbers of new
/// entries before and after the disks resume.
fn entries(limits: Limits, key_bytes: usize, requests: usize) -> (u64, u64) {
    let mut ensemble = Ensemble::new(3, limits);
    let leader = ensemble.leader();
    ensemble.done(leader, &Ask::Put(b"first", 1));
    let last = |ensemble: &Ensemble| ensemble.seat(leader).member.raft().last().index.0;
    let begin = last(&ensemble);
    ensemble.waiting.extend(ensemble.seats.keys().copied());
    for _ in 0..requests {
        assert_eq!(ensemble.ask(leader, &Ask::Put(&vec![b'k'; key_bytes], 1)), None);
    }
    let before = last(&ensemble) - begin;
    assert_ne!(ensemble.seat(leader).member.deadline(), 0, "the leader does not spin while requests wait");
    ensemble.waiting.clear();
    ensemble.settle();
    assert_eq!(ensemble.answers.values().filter(|answer| answer.is_ok()).count(), requests);
    (before, last(&ensemble) - begin)
}

#[test]
fn small_requests_behind_the_entries_in_flight_share_one_entry() {
    assert_eq!(entries(Limits::default(), 10, 20), (2, 3));
    assert_eq!(entries(Limits { entries_in_flight: 100, ..Limits::default() }, 10, 20), (20, 20));
}

#[test]
fn requests_that_fill_a_quarter_of_an_entry_wait_for_no_commit() {
    // Four requests fill a quarter of an entry.
    let limits = Limits { entry_bytes: 16_000, ..Limits::default() };
    assert_eq!(entries(limits, 1000, 2 + 4 + 4 + 1), (4, 5));
}

#[test]
fn requests_do_not_wait_for_a_commit_that_is_known_to_take_long() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let last = |ensemble: &Ensemble| ensemble.seat(leader).member.raft().last().index.0;
    // The leader forgets the fast commits of the start after two measurement periods.
    for _ in 0..2 {
        ensemble.pass(Duration::from_secs(6));
        ensemble.waiting.extend(ensemble.seats.keys().copied());
        assert_eq!(ensemble.ask(leader, &Ask::Put(b"far", 1)), None);
        ensemble.pass(Duration::from_millis(80));
        ensemble.waiting.clear();
        ensemble.settle();
    }
    let begin = last(&ensemble);
    ensemble.waiting.extend(ensemble.seats.keys().copied());
    for _ in 0..20 {
        assert_eq!(ensemble.ask(leader, &Ask::Put(b"key", 1)), None);
    }
    assert_eq!(last(&ensemble) - begin, 2);
    assert!(ensemble.seat(leader).member.deadline() <= ensemble.now.nanoseconds + 10_000_000);
    ensemble.pass(Duration::from_millis(10));
    assert_eq!(last(&ensemble) - begin, 3, "the others share an entry after an eighth of a commit's time");
}
