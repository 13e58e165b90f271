//! Tests of requests that meet a lease at its deadline, and of leases with a fixed end.

use std::time::Duration;

use bytes::Bytes;
use state::{LeaseId, Transaction};

use super::{ANNEX, ANNEX_TABLE, Answer, Ask, Ensemble, Event, Limits, RequestTag, StreamId};

/// The request for the remaining time of [`LEASE`].
pub(super) const QUESTION: &[u8] = b"time left?";
const LEASE: LeaseId = LeaseId(-1);

/// Each call counts itself in a row, so a decision that is not discarded shows.
pub(super) fn answer(transaction: &mut Transaction<'_>) -> Bytes {
    let calls = transaction.state().len(ANNEX_TABLE);
    transaction.put(ANNEX_TABLE, &calls.to_be_bytes(), b"", LeaseId::NONE);
    let left = transaction.lease_clock().and_then(|clock| clock.remaining_milliseconds(transaction.state(), LEASE));
    format!("{calls}: {left:?}").into()
}

impl Ensemble {
    fn send_question(&mut self, client: u64) -> u64 {
        self.asked += 1;
        let tag = RequestTag(self.asked);
        let event = Event::Submit { tag, protocol: ANNEX, client, stream: StreamId::NONE, request: QUESTION.into() };
        self.step(self.leader(), event);
        self.asked
    }

    fn answer_to(&mut self, question: u64) -> String {
        let Some(Ok(Answer::Decided(reply))) = self.answers.remove(&question) else { panic!("no reply") };
        String::from_utf8_lossy(&reply).into_owned()
    }

    fn time_left(&mut self) -> String {
        let question = self.send_question(0);
        self.answer_to(question)
    }

    fn pass_milliseconds(&mut self, milliseconds: u64) {
        self.pass(Duration::from_millis(milliseconds));
    }
}

fn granted(members: u64, milliseconds: u64) -> Ensemble {
    let mut ensemble = Ensemble::new(members, Limits::default());
    ensemble.done(ensemble.leader(), &Ask::Grant(LEASE.0, milliseconds));
    ensemble
}

#[test]
fn a_request_finds_a_lease_until_its_deadline_and_no_longer() {
    // The deadlines lie in different parts of the queue's slots.
    for (members, milliseconds) in [(1, 200), (1, 210), (3, 200), (3, 210), (3, 220)] {
        let mut ensemble = granted(members, milliseconds);
        ensemble.pass_milliseconds(milliseconds - 10);
        assert_eq!(ensemble.time_left(), "0: Some(10)");
        ensemble.pass_milliseconds(10);
        assert_eq!(ensemble.time_left(), "1: None", "{members} members, {milliseconds} ms");
    }
}

#[test]
fn a_request_ends_no_lease_before_a_majority_confirms_the_leader() {
    let mut ensemble = granted(3, 200);
    let leader = ensemble.leader();
    let followers: Vec<_> = ensemble.seats.keys().copied().filter(|id| *id != leader).collect();
    ensemble.pass_milliseconds(190);
    ensemble.paused.extend(followers.iter().map(|id| (*id, Vec::new())));
    ensemble.pass_milliseconds(20);

    let logged = ensemble.seat(leader).logged;
    let question = ensemble.send_question(0);
    ensemble.pass_milliseconds(100);
    assert_eq!(ensemble.seat(leader).logged, logged, "the leader has logged nothing");
    assert!(ensemble.seat(leader).member.deadline() > ensemble.now.nanoseconds, "the leader does not spin");

    ensemble.wake(followers[0]);
    assert_eq!(ensemble.answer_to(question), "0: None");
}

#[test]
fn a_request_ends_no_lease_while_one_from_before_the_deadline_waits() {
    let mut ensemble = granted(3, 200);
    ensemble.pass_milliseconds(190);
    // Two entries wait for the disks, so further requests wait in the leader.
    ensemble.waiting.extend(ensemble.seats.keys().copied().collect::<Vec<_>>());
    let in_time = [1, 1, 1, 1].map(|client| ensemble.send_question(client));
    ensemble.pass_milliseconds(20);
    let late = [2, 2].map(|client| ensemble.send_question(client));
    ensemble.waiting.clear();
    ensemble.pass_milliseconds(10);

    let answers = [in_time[2], late[0], in_time[3], late[1]].map(|question| ensemble.answer_to(question));
    assert_eq!(answers, ["2: Some(0)", "3: Some(0)", "4: Some(0)", "5: None"]);
}

#[test]
fn the_remaining_time_includes_the_grace_of_a_new_leader() {
    let mut ensemble = granted(3, 3_000);
    ensemble.pass_milliseconds(2_900);
    ensemble.step(ensemble.leader(), Event::Lead { tag: RequestTag(900), to: None });
    ensemble.pass_milliseconds(1_000);
    assert_eq!(ensemble.time_left(), "0: Some(1000)");
}

#[test]
fn an_outage_adds_only_the_grace_to_a_lease_with_a_fixed_end() {
    for (outage, left) in [(12_000, 13_000), (60_000, 2_000)] {
        let mut ensemble = granted(3, 25_000);
        let fixed = LeaseId(-(ensemble.now.unix_milliseconds + 25_000).cast_signed());
        ensemble.done(ensemble.leader(), &Ask::Grant(fixed.0, 25_000));
        ensemble.now.unix_milliseconds += outage;
        ensemble.step(ensemble.leader(), Event::Lead { tag: RequestTag(900), to: None });

        let alive = |ensemble: &Ensemble| {
            [LEASE, fixed].map(|id| ensemble.seat(ensemble.leader()).member.machine.state().lease(id).is_some())
        };
        ensemble.pass_milliseconds(left - 10);
        assert_eq!(alive(&ensemble), [true, true], "after an outage of {outage} ms");
        ensemble.pass_milliseconds(200);
        assert_eq!(alive(&ensemble), [true, false], "after an outage of {outage} ms");
    }
}
