//! Tests of writes whose client has given up.

use std::time::Duration;

use raft::NodeId;

use super::{Ask, Ensemble, Event, Failure, Limits, RequestTag, SHELF, STREAM, TABLE};
use crate::Reason;

impl Ensemble {
    /// Submits a put whose client gives up in the same turn.
    fn put_and_give_up(&mut self, through: NodeId, key: &[u8]) -> u64 {
        self.asked += 1;
        let tag = RequestTag(self.asked);
        let submit =
            Event::Submit { tag, protocol: SHELF, client: 0, stream: STREAM, request: Ask::Put(key, 1).encode() };
        let member = &mut self.seats.get_mut(&through).expect("the member exists").member;
        member.step(self.now, submit);
        self.step(through, Event::Abandon { tag });
        self.asked
    }

    fn value_bytes(&self, key: &[u8]) -> Option<usize> {
        self.seat(self.leader()).member.machine.state().get(TABLE, key).map(|row| row.value().len())
    }
}

#[test]
fn a_write_whose_client_has_given_up_is_not_repeated_over_a_newer_one() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let former = ensemble.leader();
    ensemble.silence(former);
    let old = ensemble.put_and_give_up(former, b"key");
    assert_eq!(ensemble.ask(former, &Ask::Put(b"later", 1)), None);
    let later = ensemble.asked;

    ensemble.pass(Duration::from_secs(4));
    ensemble.done(ensemble.leader(), &Ask::Put(b"key", 2));
    ensemble.away.clear();
    ensemble.pass(Duration::from_secs(1));

    assert_eq!([ensemble.value_bytes(b"key"), ensemble.value_bytes(b"later")], [Some(2), None]);
    assert_eq!(ensemble.answers[&old], Err(Failure::NotApplied(Reason::NoLeader)));
    assert_eq!(ensemble.answers[&later], Err(Failure::NotApplied(Reason::StreamBroken)));
}

#[test]
fn a_write_that_waits_for_a_leader_runs_only_if_its_client_waits_too() {
    for gives_up in [false, true] {
        let mut ensemble = Ensemble::new(3, Limits::default());
        let alone = ensemble.follower();
        ensemble.cut(alone, true);
        assert_eq!(ensemble.ask(alone, &Ask::Put(b"key", 1)), None);
        if gives_up {
            ensemble.step(alone, Event::Abandon { tag: RequestTag(ensemble.asked) });
        }
        assert_eq!(ensemble.answers.contains_key(&ensemble.asked), gives_up);

        ensemble.cut(alone, false);
        ensemble.pass(Duration::from_secs(1));
        assert_eq!(ensemble.value_bytes(b"key").is_none(), gives_up);
    }
}

#[test]
fn a_first_attempt_under_a_working_leader_outlives_its_client() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    for (through, key) in [(ensemble.leader(), b"one"), (ensemble.follower(), b"two")] {
        ensemble.put_and_give_up(through, key);
        assert_eq!(ensemble.value_bytes(key), Some(1));
    }
}
