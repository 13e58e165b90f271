//! Tests of membership changes: the resulting membership, or the refusal.

use bytes::Bytes;
use raft::Membership;

use super::target::ChangeContext;
use super::*;
use crate::roster::{Members, Roster};

fn member(id: u64) -> MemberAddress {
    MemberAddress {
        id: NodeId(id),
        name: format!("m{id}"),
        peer: format!("m{id}:7271"),
        client: [("first".to_owned(), format!("m{id}:2379"))].into(),
        priority: 0,
    }
}

fn three() -> Membership {
    Roster::founding(&[member(1), member(2), member(3)])
}

fn add(id: u64) -> MembershipChange {
    MembershipChange::Add { member: member(id), learner: false }
}

fn rename(id: u64, name: &str) -> MembershipChange {
    let name = Some(name.to_owned());
    let client = BTreeMap::new();
    MembershipChange::Update { id: NodeId(id), name, peer: None, client, priority: None }
}

/// Applies the change, and returns the refusal or the membership as `{voters} +learner`. A `!` marks automatic
/// promotion, and `^` a priority.
fn check(membership: &mut Membership, change: &MembershipChange) -> String {
    match target(membership, change, ChangeContext { learners_max: 2, unix_milliseconds: 9 }) {
        Ok((next, _)) => {
            *membership = next;
            membership.to_string()
        }
        Err(refused) => format!("refused: {refused}"),
    }
}

#[test]
fn an_id_can_be_given_again_and_its_new_member_has_another_number() {
    let mut membership = three();
    assert_eq!(check(&mut membership, &add(4)), "{n1 n2 n3} +n4!");
    assert_eq!(check(&mut membership, &MembershipChange::Promote { id: NodeId(4) }), "{n1 n2 n3 n4}");
    assert_eq!(check(&mut membership, &MembershipChange::Remove { id: NodeId(4) }), "{n1 n2 n3}");
    // The roster keeps the address of the last removed member, so that the leader can notify it.
    assert_eq!(Roster::of(&membership).record(NodeId(4)).expect("the record is kept").peer, "m4:7271");
    assert_eq!(check(&mut membership, &add(4)), "{n1 n2 n3} +n65540!");
    assert_eq!(check(&mut membership, &add(4)), "refused: member 4 already exists");
    assert_eq!(check(&mut membership, &MembershipChange::Remove { id: NodeId(4) }), "{n1 n2 n3}");
    let unnumbered = MembershipChange::Add { member: MemberAddress { id: NodeId(0), ..member(4) }, learner: true };
    assert_eq!(check(&mut membership, &unnumbered), "{n1 n2 n3} +n65541");
    let entry = Members::of(&membership).named("m4").cloned().expect("just added");
    assert_eq!((entry.address.id, entry.voter, entry.added_unix_milliseconds), (NodeId(65_541), false, 9));
    assert_eq!(Roster::of(&membership).version, 6);
}

#[test]
fn an_invalid_change_is_refused_with_its_reason() {
    let mut membership = three();
    for (change, refusal) in [
        (add(2), "member 2 already exists"),
        (MembershipChange::Promote { id: NodeId(2) }, "member 2 is already a voter"),
        (MembershipChange::Promote { id: NodeId(7) }, "unknown member 7"),
        (MembershipChange::Remove { id: NodeId(7) }, "unknown member 7"),
        (rename(7, "x"), "unknown member 7"),
        (rename(1, "m2"), "duplicate member name \"m2\""),
        (rename(1, "\n"), "\"\\n\" is no name or address: 1 to 255 bytes without control characters"),
        (
            MembershipChange::Add { member: MemberAddress { peer: "m1:7271".into(), ..member(4) }, learner: true },
            "duplicate peer address m1:7271",
        ),
        (add(70_000), "the id 70000 is too large: allowed are 1 to 65535"),
    ] {
        let before = membership.clone();
        assert_eq!(check(&mut membership, &change), format!("refused: {refusal}"), "{change:?}");
        assert_eq!(membership, before);
    }
    check(&mut membership, &add(4));
    check(&mut membership, &add(5));
    let full = "refused: too many learners: limits.learners = 2";
    assert_eq!(check(&mut membership, &add(6)), full);
    let mut alone = Roster::founding(&[member(1)]);
    assert_eq!(check(&mut alone, &MembershipChange::Remove { id: NodeId(1) }), "refused: member 1 is the only voter");
}

#[test]
fn an_update_changes_only_the_given_fields() {
    let mut membership = three();
    let client = [("second".to_owned(), "other:2181".to_owned())].into();
    let update = MembershipChange::Update { id: NodeId(2), name: None, peer: None, client, priority: Some(7) };
    assert_eq!(check(&mut membership, &update), "{n1 n2^7 n3}");
    let entry = Members::of(&membership).get(NodeId(2)).cloned().expect("member 2 exists");
    assert_eq!((entry.address.name.as_str(), entry.address.client.len()), ("m2", 2));
    let back =
        MembershipChange::Update { id: NodeId(2), name: None, peer: None, client: BTreeMap::new(), priority: Some(0) };
    assert_eq!(check(&mut membership, &back), "{n1 n2 n3}");
}

#[test]
fn an_empty_address_removes_a_protocol_from_a_member() {
    let mut membership = three();
    let client = [("first".to_owned(), String::new())].into();
    let update = MembershipChange::Update { id: NodeId(2), name: None, peer: None, client, priority: None };
    check(&mut membership, &update);
    let members = Members::of(&membership);
    let ports = |id| members.get(NodeId(id)).map(|entry| entry.address.client.len());
    assert_eq!((ports(1), ports(2)), (Some(1), Some(0)));
}

#[test]
fn changes_and_refusals_round_trip() {
    let update = |name: Option<&str>, priority| MembershipChange::Update {
        id: NodeId(3),
        name: name.map(str::to_owned),
        peer: None,
        client: member(1).client,
        priority,
    };
    let changes = [add(4), MembershipChange::Promote { id: NodeId(4) }, MembershipChange::Remove { id: NodeId(4) }];
    for change in changes.into_iter().chain([update(None, Some(3)), update(Some("new"), None)]) {
        let mut writer = Writer::default();
        change.write(&mut writer);
        let mut reader = Reader::new(Bytes::from(writer.finish().concat()));
        let read = MembershipChange::read(&mut reader);
        assert_eq!(read.and_then(|read| reader.end(read)), Some(change));
    }
    for refused in [
        Refused::Unknown(NodeId(4)),
        Refused::Exists(NodeId(4)),
        Refused::IdUsed { id: NodeId(4), least: 5 },
        Refused::NameTaken("m4".into()),
        Refused::AddressTaken("m4:7271".into()),
        Refused::NotALearner(NodeId(4)),
        Refused::NotCaughtUp(NodeId(4)),
        Refused::TooManyLearners { limit: 2 },
        Refused::TooManyVoters { limit: 9 },
        Refused::LastVoter(NodeId(4)),
        Refused::WouldLoseQuorum { healthy: 1, needed: 2 },
        Refused::ChangeInFlight,
        Refused::NoSuccessor(None),
        Refused::NoSuccessor(Some(NodeId(4))),
        Refused::TransferTimedOut(NodeId(4)),
        Refused::Invalid("why".into()),
    ] {
        let mut writer = Writer::default();
        refused.write(&mut writer);
        let mut reader = Reader::new(Bytes::from(writer.finish().concat()));
        let read = Refused::read(&mut reader);
        assert_eq!(read.and_then(|read| reader.end(read)), Some(refused));
    }
}

#[test]
fn a_dry_run_agrees_with_the_change() {
    let context = ChangeContext { learners_max: 2, unix_milliseconds: 0 };
    let mut membership = three();
    let removals = (1..=6).map(|id| MembershipChange::Remove { id: NodeId(id) });
    let promotions = [4, 4].map(|id| MembershipChange::Promote { id: NodeId(id) });
    for change in [add(4), add(4), add(5), add(6), rename(5, "m1")].into_iter().chain(promotions).chain(removals) {
        let foreseen = Members::of(&membership).after(&change, context.learners_max);
        let made = target(&membership, &change, context).map(|(next, _)| {
            membership = next;
            Members::of(&membership).list
        });
        assert_eq!(foreseen, made, "{change:?}");
    }
    let changing = Members { changing: true, ..Members::of(&membership) };
    assert_eq!(changing.after(&add(7), 2), Err(Refused::ChangeInFlight));
}
