//! Tests of forwarded requests whose responses are late or lost.

use bytes::Bytes;
use raft::{Index, LogId, NodeId, Term};

use super::*;
use crate::ProtocolId;

const TIMEOUT: Duration = Duration::from_millis(100);

fn entry(index: u64, term: u64) -> LogId {
    LogId::new(Term(term), Index(index))
}

/// Member 1 leads term 3, and the log ends at entry 7.
fn to_first() -> Destination {
    Destination::new(NodeId(1), Term(3), entry(7, 3))
}

fn decide() -> LeaderRequest {
    LeaderRequest::Decide {
        protocol: ProtocolId(1),
        client: 0,
        stream: StreamId::NONE,
        request: Bytes::from_static(b"request"),
    }
}

/// Posts a request, and delivers the leader's `outcome`, if any. Returns the answers at the timeout, before which the
/// entry is not applied.
fn check(leader_request: LeaderRequest, outcome: Option<LeaderResponse>) -> Vec<(RequestTag, Result<Answer, Failure>)> {
    let mut forwarder = Forwarder::new(1, TIMEOUT, usize::MAX);
    forwarder.post(Monotonic::START, RequestTag(7), StreamId(3), leader_request, false);
    forwarder.send(to_first(), true);
    if let Some(outcome) = outcome {
        forwarder.handle_response(1, outcome, 8);
    }
    forwarder.expire(Monotonic::from_nanos(TIMEOUT.as_nanos() - 1));
    assert_eq!(forwarder.take_answers(), [], "nothing fails before its time");
    forwarder.expire(Monotonic::START + TIMEOUT);
    let answers = forwarder.take_answers();
    // Applying the entry after the timeout gives no second answer.
    forwarder.applied(9);
    assert_eq!(forwarder.take_answers(), []);
    answers
}

#[test]
fn an_answer_whose_entry_is_not_applied_here_in_time_is_a_failure() {
    let timed_out = || Reason::TimedOut { milliseconds: TIMEOUT.as_millis() };
    let decided = LeaderResponse::Decided { index: 9, reply: Bytes::new() };
    assert_eq!(check(decide(), Some(decided)), [(RequestTag(7), Err(Failure::Unknown(timed_out())))]);
    let barrier = LeaderResponse::Barrier { index: 9 };
    assert_eq!(check(LeaderRequest::Barrier, Some(barrier)), [(RequestTag(7), Err(Failure::NotApplied(timed_out())))]);
}

#[test]
fn a_timed_out_write_is_unknown_and_a_timed_out_read_is_not_applied() {
    let timed_out = || Reason::TimedOut { milliseconds: TIMEOUT.as_millis() };
    assert_eq!(check(decide(), None), [(RequestTag(7), Err(Failure::Unknown(timed_out())))]);
    assert_eq!(check(LeaderRequest::Barrier, None), [(RequestTag(7), Err(Failure::NotApplied(timed_out())))]);
}

#[test]
fn a_transfer_request_is_retried_until_its_target_leads() {
    let mut forwarder = Forwarder::new(1, TIMEOUT, usize::MAX);
    forwarder.post(Monotonic::START, RequestTag(7), StreamId::NONE, LeaderRequest::Lead { to: Some(NodeId(2)) }, false);
    forwarder.send(to_first(), true);
    forwarder.leader_lost();
    forwarder.led_by(NodeId(3));
    assert_eq!(forwarder.take_answers(), []);
    assert!(forwarder.has_unsent(), "the next leader is asked again");
    forwarder.send(to_first(), true);
    forwarder.leader_lost();
    forwarder.led_by(NodeId(2));
    assert_eq!(forwarder.take_answers(), [(RequestTag(7), Ok(Answer::Led { by: NodeId(2) }))]);
}

/// Sends two requests of one stream to leader 1, deposes it, and posts a third.
fn in_doubt() -> Forwarder {
    let mut forwarder = Forwarder::new(1, TIMEOUT, usize::MAX);
    forwarder.entry_applied(entry(7, 3), true);
    for tag in [1, 2] {
        forwarder.post(Monotonic::START, RequestTag(tag), StreamId(3), decide(), false);
    }
    forwarder.send(to_first(), true);
    forwarder.leader_changed();
    forwarder.post(Monotonic::START, RequestTag(3), StreamId(3), decide(), false);
    assert_eq!(send_to_second(&mut forwarder), [0; 0], "no request overtakes one in doubt");
    assert_eq!(forwarder.take_answers(), []);
    forwarder
}

/// Sends the unsent requests to member 2, which leads term 4. Returns their numbers in the messages.
fn send_to_second(forwarder: &mut Forwarder) -> Vec<u64> {
    let destination = Destination::new(NodeId(2), Term(4), entry(9, 4));
    forwarder.send(destination, true).into_iter().map(|outgoing| outgoing.number).collect()
}

#[test]
fn requests_that_a_former_leader_declines_are_retried_in_order() {
    let mut forwarder = in_doubt();
    forwarder.handle_response(2, LeaderResponse::Declined(Decline::NotLeader), 0);
    assert_eq!(send_to_second(&mut forwarder), [0; 0]);
    forwarder.handle_response(1, LeaderResponse::Declined(Decline::NotLeader), 0);
    assert_eq!(send_to_second(&mut forwarder), [1, 2, 3]);
    assert_eq!(forwarder.take_answers(), []);
}

#[test]
fn a_late_refusal_does_not_repeat_a_request_that_the_log_has_released() {
    let mut forwarder = in_doubt();
    forwarder.peer_disconnected(NodeId(1));
    forwarder.entry_applied(entry(8, 4), false);
    let second_attempt = 1 << NUMBER_BITS;
    assert_eq!(send_to_second(&mut forwarder), [second_attempt + 1, second_attempt + 2, 3]);

    forwarder.handle_response(1, LeaderResponse::Declined(Decline::NotLeader), 8);
    assert_eq!(send_to_second(&mut forwarder), [0; 0]);
    forwarder.handle_response(second_attempt + 1, LeaderResponse::Decided { index: 8, reply: Bytes::new() }, 8);
    assert_eq!(forwarder.take_answers(), [(RequestTag(1), Ok(Answer::Decided(Bytes::new())))]);
}

#[test]
fn a_request_that_may_be_in_the_log_is_never_retried_without_a_response() {
    let by_entries = |forwarder: &mut Forwarder| {
        forwarder.entry_applied(entry(8, 3), true);
        forwarder.entry_applied(entry(9, 4), false);
    };
    let by_snapshot = |forwarder: &mut Forwarder| forwarder.snapshot_installed(entry(9, 4));
    for catch_up in [by_entries, by_snapshot] {
        let mut forwarder = in_doubt();
        catch_up(&mut forwarder);
        forwarder.peer_disconnected(NodeId(2));
        assert_eq!((send_to_second(&mut forwarder), forwarder.take_answers()), (vec![], vec![]));

        forwarder.peer_disconnected(NodeId(1));
        let answers = forwarder.take_answers();
        assert_eq!(answers[0], (RequestTag(1), Err(Failure::Unknown(Reason::LeaderLost))));
        assert_eq!(answers.len(), 3, "the others are of the same stream");
        assert!(!forwarder.has_unsent());
    }
}

#[test]
fn an_entry_of_a_later_term_in_the_log_proves_nothing_about_the_former_leader() {
    let mut forwarder = Forwarder::new(1, TIMEOUT, usize::MAX);
    forwarder.post(Monotonic::START, RequestTag(1), StreamId::NONE, decide(), false);
    forwarder.send(Destination::new(NodeId(1), Term(3), entry(8, 4)), true);
    forwarder.leader_changed();
    // The former leader wins term 5, and commits its own entry 8.
    forwarder.entry_applied(entry(8, 3), true);
    forwarder.entry_applied(entry(9, 5), false);
    assert!(!forwarder.has_unsent());
}

#[test]
fn no_request_overtakes_a_lost_one_in_a_stream_that_is_already_broken() {
    let mut forwarder = Forwarder::new(1, TIMEOUT, 1);
    let stream = StreamId(3);
    for tag in [7, 8] {
        let leader_request =
            LeaderRequest::Decide { protocol: ProtocolId(1), client: 0, stream, request: Bytes::new() };
        forwarder.post(Monotonic::START, RequestTag(tag), stream, leader_request, false);
    }
    assert_eq!(forwarder.send(to_first(), true).len(), 1, "the second request waits for the window");
    forwarder.mark_stream_broken(stream);
    forwarder.leader_lost();
    assert!(forwarder.send(to_first(), true).is_empty());
    let lost = (RequestTag(7), Err(Failure::Unknown(Reason::LeaderLost)));
    let behind = (RequestTag(8), Err(Failure::NotApplied(Reason::StreamBroken)));
    assert_eq!(forwarder.take_answers(), [lost, behind]);
}
