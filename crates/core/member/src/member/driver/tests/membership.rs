//! Tests of membership changes: removals, queued changes, address updates, and new members.

use std::collections::BTreeMap;
use std::time::Duration;

use raft::{Ballot, Index, Lane, LogId, NodeId, Recovered, SnapshotMeta, Term};
use state::State;

use super::{Answer, Ensemble, Event, Limits, Member, RequestTag, SPECS, protocols};
use crate::clock::Monotonic;
use crate::member::PeerKind;
use crate::roster::Roster;
use crate::{DiaryKind, Failure, MemberAddress, MembershipChange, Refused, Timing, restored};

/// Requests the removal of `id` through a member, and runs turns only until the reply arrives.
pub(super) fn remove(ensemble: &mut Ensemble, through: NodeId, id: NodeId) -> Result<Answer, Failure> {
    change(ensemble, through, MembershipChange::Remove { id })
}

fn change(ensemble: &mut Ensemble, through: NodeId, change: MembershipChange) -> Result<Answer, Failure> {
    let now = ensemble.now;
    let tag = RequestTag(1);
    let seat = ensemble.seats.get_mut(&through).expect("the member exists");
    seat.member.step(now, Event::Change { tag, change });
    loop {
        let goes_on = ensemble.take_turns();
        if let Some(answer) = ensemble.answers.remove(&tag.0) {
            return answer;
        }
        assert!(goes_on, "the request gets no reply");
    }
}

#[test]
fn a_leader_that_is_removed_answers_before_it_goes() {
    for through_the_leader in [true, false] {
        let mut ensemble = Ensemble::new(3, Limits::default());
        let leader = ensemble.leader();
        let follower = ensemble.follower();
        let through = if through_the_leader { leader } else { follower };
        let answer = remove(&mut ensemble, through, leader);
        assert_eq!(answer, Ok(Answer::Changed { member: leader }), "asked at the leader: {through_the_leader}");
        ensemble.settle();
        assert_eq!(ensemble.diary_lines(leader, DiaryKind::Membership).last(), Some(&"was removed from the cluster"));
        ensemble.pass(Duration::from_secs(1));
        assert_ne!(ensemble.leader(), leader);
    }
}

/// The change is committed in the very turn in which a heartbeat is due.
#[test]
fn a_leader_that_is_removed_answers_before_it_goes_even_in_the_turn_of_a_heartbeat() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let change = Event::Change { tag: RequestTag(1), change: MembershipChange::Remove { id: leader } };
    ensemble.seats.get_mut(&leader).expect("the member exists").member.step(ensemble.now, change);
    while ensemble.seat(leader).member.leader.is_active() {
        ensemble.now.nanoseconds = ensemble.now.nanoseconds.max(ensemble.seat(leader).member.deadline());
        ensemble.seats.get_mut(&leader).expect("the member exists").member.step(ensemble.now, Event::Tick);
        ensemble.take_turns();
    }
    assert_eq!(ensemble.answers.remove(&1), Some(Ok(Answer::Changed { member: leader })));
}

#[test]
fn a_removal_is_answered_after_the_joint_membership_has_ended() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let follower = ensemble.follower();
    assert_eq!(remove(&mut ensemble, leader, follower), Ok(Answer::Changed { member: follower }));
    let membership = ensemble.seat(leader).member.cluster.state.applied();
    assert!(!membership.is_voter(follower), "the removed member still votes: {membership}");
}

/// After a restart, the commit index is unknown. A member that is reported as removed stops permanently.
#[test]
fn an_uncommitted_removal_is_not_reported_to_the_removed_member() {
    const GUEST: NodeId = NodeId(4);
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let address = ensemble.seat(leader).member.peers().list[0].clone();
    let member = MemberAddress { id: GUEST, name: "m4".into(), peer: "host:4".into(), ..address };
    for requested in [MembershipChange::Add { member, learner: true }, MembershipChange::Remove { id: GUEST }] {
        assert_eq!(change(&mut ensemble, leader, requested), Ok(Answer::Changed { member: GUEST }));
    }
    ensemble.settle();
    let greeted = |ensemble: &Ensemble| {
        let peers = ensemble.seat(leader).member.peers();
        peers.classify(GUEST, peers.ensemble_id)
    };
    assert_eq!(greeted(&ensemble), PeerKind::Removed);
    ensemble.restart();
    assert_eq!(greeted(&ensemble), PeerKind::Newer);
    ensemble.pass(Duration::from_secs(3));
    assert_eq!(greeted(&ensemble), PeerKind::Removed);
}

/// The number of changes that may wait behind the current one.
const WAITING: u64 = 64;

#[test]
fn changes_are_made_one_after_the_other_in_the_order_in_which_they_were_asked_for() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let follower = ensemble.follower();
    let update = |id, priority| MembershipChange::Update {
        id,
        name: None,
        peer: Some("host:1".into()),
        client: BTreeMap::new(),
        priority: Some(priority),
    };
    let mut changes = vec![MembershipChange::Remove { id: follower }];
    changes.extend((1..=WAITING).map(|number| update(leader, u8::try_from(number).expect("small"))));
    changes.push(update(leader, 200));

    let now = ensemble.now;
    for (tag, change) in (1..).map(RequestTag).zip(changes) {
        let seat = ensemble.seats.get_mut(&leader).expect("the member exists");
        seat.member.step(now, Event::Change { tag, change });
    }
    ensemble.settle();
    ensemble.pass(Duration::from_secs(1));

    let last = WAITING + 2;
    for tag in 1..last {
        assert!(
            matches!(ensemble.answers.get(&tag), Some(Ok(Answer::Changed { .. }))),
            "change {tag}: {:?}",
            ensemble.answers.get(&tag)
        );
    }
    assert_eq!(ensemble.answers.get(&last), Some(&Ok(Answer::Refused(Refused::ChangeInFlight))), "the queue is full");
    let members = ensemble.seat(leader).member.cluster.state.members();
    assert_eq!(members.get(leader).map(|entry| u64::from(entry.address.priority)), Some(WAITING));
    assert!(members.get(follower).is_none(), "the follower was removed");
}

#[test]
fn a_member_takes_back_an_address_that_its_configuration_no_longer_has() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let follower = ensemble.follower();
    let ports = |ensemble: &Ensemble| {
        let members = ensemble.seat(ensemble.leader()).member.cluster.state.members().clone();
        members.get(follower).map(|entry| entry.address.client.len())
    };
    let client = [("off".to_owned(), "host:2181".to_owned())].into();
    let change = MembershipChange::Update { id: follower, name: None, peer: None, client, priority: None };
    let now = ensemble.now;
    let seat = ensemble.seats.get_mut(&leader).expect("the member exists");
    seat.member.step(now, Event::Change { tag: RequestTag(1), change });
    ensemble.settle();
    ensemble.pass(Duration::from_secs(1));
    assert_eq!(ports(&ensemble), Some(1));
    ensemble.restart();
    ensemble.pass(Duration::from_secs(10));
    assert_eq!(ports(&ensemble), Some(0));
}

/// Two empty folders under the ids of removed members are a majority of the founders that their configurations name.
#[test]
fn members_that_wait_to_be_added_found_no_ensemble_of_their_own() {
    let present = NodeId(1);
    let informed = NodeId(2);
    let uninformed = NodeId(3);
    let mut ensemble = Ensemble::new(3, Limits::default());
    ensemble.cut(present, true);
    for id in [informed, uninformed] {
        ensemble.wipe(id);
    }
    // One member learns of the removal before the two connect. The other never learns of it.
    ensemble.step(informed, Event::Removed { by: present });
    for (one, other) in [(informed, uninformed), (uninformed, informed)] {
        ensemble.step(one, Event::Connected(other));
    }
    ensemble.pass(Timing::default().election_max * 10);
    for id in [informed, uninformed] {
        assert_eq!(ensemble.seat(id).member.consensus.soft_state().leader, None, "{id} has a leader");
    }
    // The waiting member can still accept a new number.
    let now = ensemble.now;
    let number = NodeId(0x1_0002);
    let member = &mut ensemble.seats.get_mut(&informed).expect("the member exists").member;
    member.step(now, Event::Numbered { number });
    assert_eq!(member.drain(now).numbered, Some(number));
}

#[test]
fn a_new_member_whose_file_lists_it_as_a_founder_joins() {
    let first = NodeId(1);
    let new = NodeId(2);
    let mut ensemble = Ensemble::new(1, Limits::default());
    let seat =
        Ensemble::apart(2, Limits::default(), Timing::default()).seats.remove(&new).expect("the member is listed");
    let member = seat.member.environment.options.members[1].clone();
    change(&mut ensemble, first, MembershipChange::Add { member, learner: false }).expect("the member is added");
    ensemble.seats.insert(new, seat);
    ensemble.connect(&[first, new]);
    for _ in 0..2 {
        ensemble.pass(Duration::from_secs(5));
        let membership = &ensemble.seat(new).member.cluster.state;
        assert!(membership.ensemble_id() != 0 && membership.applied().is_voter(new));
        assert_eq!(membership.retires_at(), Monotonic::NEVER, "the member considers itself removed");
        ensemble.restart();
    }
}

#[test]
fn a_survivor_neither_stops_nor_follows_the_members_of_its_old_ensemble() {
    const OLD_ENSEMBLE: u64 = 77;
    let ensemble = Ensemble::apart(2, Limits::default(), Timing::default());
    let peers_of = |id: u64| {
        let options = ensemble.seat(NodeId(id)).member.environment.options.clone();
        let membership = restored::mark(Roster::founding_behind(&options.members[..1], 3));
        let base = SnapshotMeta { last: LogId { term: Term(1), index: Index(1) }, membership };
        let ballot = Ballot { term: Term(1), vote: None };
        let recovered = Recovered { ballot, base: base.clone(), loaded: Some(base), ..Recovered::default() };
        Member::restore(options, protocols(), recovered, State::new(&SPECS), ensemble.now, 1).peers()
    };
    let survivor = peers_of(1);
    assert_eq!([3, 4].map(|old| survivor.classify(NodeId(old), OLD_ENSEMBLE)), [PeerKind::Unknown; 2]);
    assert_eq!(survivor.classify(NodeId(3), 0), PeerKind::Removed, "an emptied member must found no ensemble");
    // A member that joins later gets the same snapshot, but must still accept the current leader.
    assert_eq!(peers_of(2).classify(NodeId(4), 78), PeerKind::Newer);
}

/// The new member's configuration lists a learner that runs as a separate ensemble, in a recovery drill.
#[test]
fn another_ensemble_keeps_no_member_from_joining() {
    let first = NodeId(1);
    let new = NodeId(2);
    let drill = NodeId(3);
    let mut ensemble = Ensemble::new(1, Limits::default());
    let mut seat =
        Ensemble::apart(3, Limits::default(), Timing::default()).seats.remove(&new).expect("the member is listed");
    seat.member.environment.options.join = true;
    let member = seat.member.environment.options.members[1].clone();
    change(&mut ensemble, first, MembershipChange::Add { member, learner: true }).expect("the member is added");
    ensemble.seats.insert(new, seat);
    ensemble.wipe(new);
    ensemble.step(new, Event::Removed { by: drill });

    // The new member gets the leader's term, but no entries.
    ensemble.stalled_lanes.push((first, new, Lane::Bulk));
    ensemble.connect(&[first, new]);
    ensemble.pass(Duration::from_millis(500));
    let member = &ensemble.seat(new).member;
    assert!(!member.consensus.is_blank() && member.peers().ensemble_id == 0);
    ensemble.step(new, Event::Removed { by: drill });
    assert_eq!(
        ensemble.seat(new).member.cluster.state.retires_at(),
        Monotonic::NEVER,
        "the member considers itself removed"
    );

    ensemble.stalled_lanes.clear();
    ensemble.cut(new, true);
    ensemble.cut(new, false);
    ensemble.pass(Duration::from_secs(5));
    assert_ne!(ensemble.seat(new).member.cluster.state.ensemble_id(), 0);
    ensemble.step(new, Event::Removed { by: first });
    assert_ne!(
        ensemble.seat(new).member.cluster.state.retires_at(),
        Monotonic::NEVER,
        "the member ignores its own ensemble"
    );
}

#[test]
fn a_preferred_member_that_gives_way_leads_again_only_when_it_is_fit() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let preferred = ensemble.leader();
    let other = ensemble.follower();
    let change =
        MembershipChange::Update { id: preferred, name: None, peer: None, client: BTreeMap::new(), priority: Some(1) };
    ensemble.step(preferred, Event::Change { tag: RequestTag(1), change });
    ensemble.step(preferred, Event::Unfit(true));
    ensemble.pass(Duration::from_secs(1));
    ensemble.step(preferred, Event::GiveWay { to: other, why: "cannot reach a server".into() });
    ensemble.pass(Duration::from_secs(20));
    assert_eq!(ensemble.leader(), other);
    assert!(
        format!("{:?}", ensemble.diary_lines(preferred, crate::DiaryKind::Transfer)).contains("cannot reach a server")
    );
    ensemble.step(preferred, Event::Unfit(false));
    ensemble.pass(Duration::from_secs(20));
    assert_eq!(ensemble.leader(), preferred);
}
