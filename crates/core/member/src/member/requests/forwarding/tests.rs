//! Tests of forwarded requests whose responses are late.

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

/// Posts the question as number 1, lets the leader answer with `outcome` (or not), and shows what is answered when the
/// time limit is over and the entry was never applied here.
fn check(question: LeaderRequest, outcome: Option<LeaderResponse>) -> Vec<(RequestTag, Result<Answer, Failure>)> {
    let mut forwarder = Forwarder::new(1, TIMEOUT, usize::MAX);
    forwarder.post(0, RequestTag(7), StreamId(3), question, false);
    forwarder.send(true);
    if let Some(outcome) = outcome {
        forwarder.told(1, outcome, 8);
    }
    forwarder.expire(TIMEOUT - 1);
    assert_eq!(forwarder.take_answers(), [], "nothing fails before its time");
    forwarder.expire(TIMEOUT);
    let answers = forwarder.take_answers();
    // What is applied after that was answered already.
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
fn a_question_that_is_not_answered_in_time_is_a_failure_of_its_kind() {
    let timed_out = || Reason::TimedOut { milliseconds: TIMEOUT / MILLISECOND };
    assert_eq!(check(decide(), None), [(RequestTag(7), Err(Failure::Unknown(timed_out())))]);
    assert_eq!(check(LeaderRequest::Barrier, None), [(RequestTag(7), Err(Failure::NotApplied(timed_out())))]);
}

#[test]
fn a_wish_for_a_leader_outlives_the_leader_and_is_fulfilled_by_the_next() {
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

/// Two requests of one stream are with leader 1 when another one takes over, and a third is posted after that.
fn in_doubt() -> (Forwarder, u64) {
    let mut forwarder = Forwarder::new(1, TIMEOUT, usize::MAX);
    for tag in [1, 2] {
        forwarder.post(0, RequestTag(tag), StreamId(3), decide(), false);
    }
    forwarder.send(true);
    let probe = forwarder.leader_changed(0, Some(NodeId(1)), TIMEOUT / 2).expect("there is a doubt");
    forwarder.post(0, RequestTag(3), StreamId(3), decide(), false);
    assert_eq!(forwarder.send(true), [], "nothing overtakes what is in doubt");
    assert_eq!(forwarder.take_answers(), []);
    (forwarder, probe)
}

#[test]
fn what_a_former_leader_declines_is_asked_of_the_next_one_in_order() {
    let (mut forwarder, probe) = in_doubt();
    forwarder.told(1, LeaderResponse::Declined(Decline::NotLeader), 0);
    assert_eq!(forwarder.send(true), []);
    forwarder.told(2, LeaderResponse::Declined(Decline::NotLeader), 0);
    let numbers: Vec<u64> = forwarder.send(true).into_iter().map(|(number, ..)| number).collect();
    assert_eq!((numbers.len(), &numbers[..2]), (3, &[1, 2][..]));
    assert!(numbers.is_sorted());
    assert_eq!(forwarder.probe_answered(probe), Some((NodeId(1), None)), "no doubt is left");
    assert_eq!(forwarder.take_answers(), []);
}

#[test]
fn what_a_former_leader_says_nothing_of_is_unknown_and_never_asked_again() {
    let unknown = |answers: Vec<(RequestTag, Result<Answer, Failure>)>| {
        assert_eq!(answers[0], (RequestTag(1), Err(Failure::Unknown(Reason::LeaderLost))));
        assert_eq!(answers.len(), 3, "the others are of the same stream");
    };
    let (mut forwarder, probe) = in_doubt();
    let (_, second) = forwarder.probe_answered(probe).expect("it is the probe");
    assert_eq!(forwarder.take_answers(), [], "what is declined in the same turn may come behind it");
    assert_eq!(forwarder.probe_answered(second.expect("there is another")), Some((NodeId(1), None)));
    unknown(forwarder.take_answers());
    assert!(!forwarder.has_unsent());

    let (mut forwarder, _) = in_doubt();
    forwarder.parted(NodeId(2));
    assert_eq!(forwarder.take_answers(), []);
    forwarder.parted(NodeId(1));
    unknown(forwarder.take_answers());

    let (mut forwarder, _) = in_doubt();
    forwarder.expire(TIMEOUT / 2);
    unknown(forwarder.take_answers());
}

#[test]
fn nothing_overtakes_a_lost_request_in_a_stream_that_was_refused_at_the_door() {
    let mut forwarder = Forwarder::new(1, TIMEOUT, 1);
    let stream = StreamId(3);
    for tag in [7, 8] {
        let question = LeaderRequest::Decide { protocol: ProtocolId(1), client: 0, stream, request: Bytes::new() };
        forwarder.post(0, RequestTag(tag), stream, question, false);
    }
    assert_eq!(forwarder.send(true).len(), 1, "the second request waits for the window");
    forwarder.break_off(stream);
    forwarder.leader_lost();
    assert!(forwarder.send(true).is_empty());
    let lost = (RequestTag(7), Err(Failure::Unknown(Reason::LeaderLost)));
    let behind = (RequestTag(8), Err(Failure::NotApplied(Reason::StreamBroken)));
    assert_eq!(forwarder.take_answers(), [lost, behind]);
}
