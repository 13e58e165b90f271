//! Tests of the leader's answers to members that join by themselves, and of their votes.

use std::time::Duration;

use raft::NodeId;

use super::{Answer, Ask, Ensemble, Event, Limits, RequestTag};
use crate::join::{JoinAnswer, JoinRequest};

const REPLACE_AFTER: Duration = Duration::from_secs(1);

fn three() -> Ensemble {
    Ensemble::new(3, Limits { auto_join: true, replace_after: REPLACE_AFTER, ..Limits::default() })
}

/// The join request of an empty member with the ID and address of `id`, after a peer has refused its folder.
fn request_of(ensemble: &Ensemble, id: NodeId) -> JoinRequest {
    let member = ensemble.seat(id).member.environment.options.own().expect("the member is listed").clone();
    JoinRequest { ensemble: "test".into(), member, is_refused: true }
}

/// The leader's answer to the second of two requests that are further apart than `replace_after`.
fn retry_join(ensemble: &mut Ensemble, request: &JoinRequest) -> JoinAnswer {
    let join = || Event::Join { tag: RequestTag(0), request: Box::new(request.clone()) };
    ensemble.step(ensemble.leader(), join());
    ensemble.pass(REPLACE_AFTER * 2);
    ensemble.step(ensemble.leader(), join());
    match ensemble.answers.remove(&0) {
        Some(Ok(Answer::Join(answer))) => *answer,
        other => panic!("{other:?}"),
    }
}

fn waits_with(answer: &JoinAnswer, words: &str) -> bool {
    matches!(answer, JoinAnswer::Waiting(reason) if reason.contains(words))
}

#[test]
fn only_a_silent_member_at_the_same_address_is_replaced() {
    let mut ensemble = three();
    let holder = ensemble.follower();
    let request = request_of(&ensemble, holder);
    assert!(waits_with(&retry_join(&mut ensemble, &request), "replace_after"));
    ensemble.cut(holder, true);
    for number in [holder.0, 0x1_0000 + holder.0] {
        let mut copied = request.clone();
        copied.member.id = NodeId(number);
        copied.member.peer = "elsewhere:7271".into();
        assert!(waits_with(&retry_join(&mut ensemble, &copied), "belongs to the member at"));
    }
    assert_eq!(
        retry_join(&mut ensemble, &request),
        JoinAnswer::Adding,
        "the first request has removed the silent member"
    );
}

#[test]
fn an_emptied_member_elects_no_member_that_lacks_an_acknowledged_write() {
    let mut ensemble = three();
    let leader = ensemble.leader();
    let behind = ensemble.follower();
    let emptied = NodeId(6 - leader.0 - behind.0);
    ensemble.cut(behind, true);
    ensemble.done(leader, &Ask::Put(b"key", 8));
    ensemble.cut(leader, true);
    ensemble.wipe(emptied);
    ensemble.step(emptied, Event::PeerHasData { peer: behind, has_data: true });
    ensemble.cut(behind, false);
    ensemble.pass(Duration::from_secs(20));
    assert!(ensemble.seats.values().all(|seat| seat.member.leader.active().is_none()));
}

#[test]
fn a_removed_member_says_how_to_join_again() {
    let mut ensemble = three();
    let by = ensemble.leader();
    let removed = ensemble.follower();
    let member = &mut ensemble.seats.get_mut(&removed).expect("the member exists").member;
    member.step(ensemble.now, Event::Removed { by });
    let reason = member.drain(ensemble.now).retired.expect("the member stops");
    assert!(reason.contains(&format!("delete the claim data-m{}", removed.0)), "{reason}");
}
