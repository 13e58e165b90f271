//! Tests that the traces of slow requests and entries show the slow stage.

use std::time::Duration;

use super::{Ask, Ensemble, Limits, MILLISECOND};

const STALL_MILLISECONDS: u64 = 200;

/// Sends a request through a follower while the followers' disks stall, and perhaps the leader's too.
fn stalled(is_leader_stalled: bool) -> Ensemble {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let follower = ensemble.follower();
    ensemble.waiting.extend(ensemble.seats.keys().filter(|id| is_leader_stalled || **id != leader));
    assert_eq!(ensemble.ask(follower, &Ask::Put(b"key", 1)), None);
    ensemble.pass(Duration::from_millis(STALL_MILLISECONDS));
    ensemble.waiting.clear();
    ensemble.settle();
    ensemble
}

#[test]
fn a_fast_request_leaves_no_trace() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    ensemble.done(ensemble.follower(), &Ask::Put(b"key", 1));
    assert!(ensemble.seats.values().all(|seat| seat.request_traces.is_empty() && seat.entry_traces.is_empty()));
}

#[test]
fn the_number_of_a_forwarded_request_is_in_the_trace_of_its_entry() {
    let ensemble = stalled(true);
    let follower = ensemble.follower();
    let [request] = ensemble.seat(follower).request_traces[..] else { panic!("one request was slow") };
    let [entry] = &ensemble.seat(ensemble.leader()).entry_traces[..] else { panic!("one entry was slow") };
    assert_eq!(entry.index, request.index);
    assert_eq!(entry.requests, [(follower, request.number, request.number)]);
    assert_eq!(request.sent, Some(request.posted));
    assert_eq!(request.responded, Some(request.posted + STALL_MILLISECONDS * MILLISECOND));
}

#[test]
fn the_trace_of_an_entry_separates_the_leaders_disk_from_the_majority() {
    for (is_leader_stalled, expected) in [(true, [STALL_MILLISECONDS, 0]), (false, [0, STALL_MILLISECONDS])] {
        let ensemble = stalled(is_leader_stalled);
        let entry = &ensemble.seat(ensemble.leader()).entry_traces[0];
        let written = entry.written.expect("the leader's write ends before the acknowledgements arrive");
        assert_eq!([written - entry.proposed, entry.committed - written].map(|time| time / MILLISECOND), expected);
    }
}
