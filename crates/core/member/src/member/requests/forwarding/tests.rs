//! Tests of forwarded requests whose responses are late or lost.

use bytes::Bytes;

use super::*;
use crate::ProtocolId;

const TIMEOUT: u64 = 100 * MILLISECOND;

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
    forwarder.post(0, RequestTag(7), StreamId(3), leader_request, false);
    forwarder.send(true);
    if let Some(outcome) = outcome {
        forwarder.handle_response(1, outcome, 8);
    }
    forwarder.expire(TIMEOUT - 1);
    assert_eq!(forwarder.take_answers(), [], "nothing fails before its time");
    forwarder.expire(TIMEOUT);
    let answers = forwarder.take_answers();
    // Applying the entry after the timeout gives no second answer.
    forwarder.applied(9);
    assert_eq!(forwarder.take_answers(), []);
    answers
}

#[test]
fn an_answer_whose_entry_is_not_applied_here_in_time_is_a_failure() {
    let timed_out = || Reason::TimedOut { milliseconds: TIMEOUT / MILLISECOND };
    let decided = LeaderResponse::Decided { index: 9, reply: Bytes::new() };
    assert_eq!(check(decide(), Some(decided)), [(RequestTag(7), Err(Failure::Unknown(timed_out())))]);
    let barrier = LeaderResponse::Barrier { index: 9 };
    assert_eq!(check(LeaderRequest::Barrier, Some(barrier)), [(RequestTag(7), Err(Failure::NotApplied(timed_out())))]);
}

#[test]
fn a_timed_out_write_is_unknown_and_a_timed_out_read_is_not_applied() {
    let timed_out = || Reason::TimedOut { milliseconds: TIMEOUT / MILLISECOND };
    assert_eq!(check(decide(), None), [(RequestTag(7), Err(Failure::Unknown(timed_out())))]);
    assert_eq!(check(LeaderRequest::Barrier, None), [(RequestTag(7), Err(Failure::NotApplied(timed_out())))]);
}

#[test]
fn a_transfer_request_is_retried_until_its_target_leads() {
    let mut forwarder = Forwarder::new(1, TIMEOUT, usize::MAX);
    forwarder.post(0, RequestTag(7), StreamId::NONE, LeaderRequest::Lead { to: Some(NodeId(2)) }, false);
    forwarder.send(true);
    forwarder.leader_lost();
    forwarder.led_by(NodeId(3));
    assert_eq!(forwarder.take_answers(), []);
    assert!(forwarder.has_unsent(), "the next leader is asked again");
    forwarder.send(true);
    forwarder.leader_lost();
    forwarder.led_by(NodeId(2));
    assert_eq!(forwarder.take_answers(), [(RequestTag(7), Ok(Answer::Led { by: NodeId(2) }))]);
}

/// Sends two requests of one stream to leader 1, deposes it, and posts a third. Also returns the probe's number.
fn in_doubt() -> (Forwarder, u64) {
    let mut forwarder = Forwarder::new(1, TIMEOUT, usize::MAX);
    for tag in [1, 2] {
        forwarder.post(0, RequestTag(tag), StreamId(3), decide(), false);
    }
    forwarder.send(true);
    let probe = forwarder.leader_changed(0, Some(NodeId(1)), TIMEOUT / 2).expect("requests are in doubt");
    forwarder.post(0, RequestTag(3), StreamId(3), decide(), false);
    assert_eq!(forwarder.send(true), [], "no request overtakes one in doubt");
    assert_eq!(forwarder.take_answers(), []);
    (forwarder, probe)
}

#[test]
fn requests_that_a_former_leader_declines_are_retried_in_order() {
    let (mut forwarder, probe) = in_doubt();
    forwarder.handle_response(1, LeaderResponse::Declined(Decline::NotLeader), 0);
    assert_eq!(forwarder.send(true), []);
    forwarder.handle_response(2, LeaderResponse::Declined(Decline::NotLeader), 0);
    let numbers: Vec<u64> = forwarder.send(true).into_iter().map(|(number, ..)| number).collect();
    assert_eq!((numbers.len(), &numbers[..2]), (3, &[1, 2][..]));
    assert!(numbers.is_sorted());
    assert_eq!(forwarder.probe_answered(probe), Some((NodeId(1), None)), "no doubt is left");
    assert_eq!(forwarder.take_answers(), []);
}

#[test]
fn a_request_in_doubt_without_a_response_is_unknown_and_never_retried() {
    let unknown = |answers: Vec<(RequestTag, Result<Answer, Failure>)>| {
        assert_eq!(answers[0], (RequestTag(1), Err(Failure::Unknown(Reason::LeaderLost))));
        assert_eq!(answers.len(), 3, "the others are of the same stream");
    };
    let (mut forwarder, probe) = in_doubt();
    let (_, second) = forwarder.probe_answered(probe).expect("the number is that of the first probe");
    assert_eq!(forwarder.take_answers(), [], "refusals may still follow the first probe's response");
    assert_eq!(forwarder.probe_answered(second.expect("a second probe follows")), Some((NodeId(1), None)));
    unknown(forwarder.take_answers());
    assert!(!forwarder.has_unsent());

    let (mut forwarder, _) = in_doubt();
    forwarder.peer_disconnected(NodeId(2));
    assert_eq!(forwarder.take_answers(), []);
    forwarder.peer_disconnected(NodeId(1));
    unknown(forwarder.take_answers());

    let (mut forwarder, _) = in_doubt();
    forwarder.expire(TIMEOUT / 2);
    unknown(forwarder.take_answers());
}

#[test]
fn no_request_overtakes_a_lost_one_in_a_stream_that_is_already_broken() {
    let mut forwarder = Forwarder::new(1, TIMEOUT, 1);
    let stream = StreamId(3);
    for tag in [7, 8] {
        let leader_request =
            LeaderRequest::Decide { protocol: ProtocolId(1), client: 0, stream, request: Bytes::new() };
        forwarder.post(0, RequestTag(tag), stream, leader_request, false);
    }
    assert_eq!(forwarder.send(true).len(), 1, "the second request waits for the window");
    forwarder.mark_stream_broken(stream);
    forwarder.leader_lost();
    assert!(forwarder.send(true).is_empty());
    let lost = (RequestTag(7), Err(Failure::Unknown(Reason::LeaderLost)));
    let behind = (RequestTag(8), Err(Failure::NotApplied(Reason::StreamBroken)));
    assert_eq!(forwarder.take_answers(), [lost, behind]);
}
