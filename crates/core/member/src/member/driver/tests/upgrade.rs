//! Tests of mixed releases: an ensemble uses no new feature before all members support it.

use std::time::Duration;

use bytes::Bytes;
use raft::NodeId;
use state::{Delta, State};

use super::{ANNEX, ANNEX_TABLE, Ask, Ensemble, SPECS, STREAM, protocols};
use crate::member::{Answer, Event, RequestTag};
use crate::release::{NEWEST_VERSION, Release};
use crate::{Failure, Limits, ProtocolName, Reason, Timing};

const SETTLE: Duration = Duration::from_secs(60);

/// Three members, of which a follower runs the first release.
fn mixed() -> Ensemble {
    let mut ensemble = Ensemble::new(3, Limits { upgrade_settle: SETTLE, ..Limits::default() });
    let old = ensemble.follower();
    introduce(&mut ensemble, Some(old));
    ensemble
}

/// Reports each member's release to all others. `old` poses as the first release.
pub(super) fn introduce(ensemble: &mut Ensemble, old: Option<NodeId>) {
    let ids: Vec<NodeId> = ensemble.seats.keys().copied().collect();
    for &one in &ids {
        for &peer in ids.iter().filter(|peer| **peer != one) {
            let own = Release::own(&protocols(), NEWEST_VERSION);
            let release = if old == Some(peer) { Release::first() } else { own };
            ensemble.step(one, Event::PeerRelease { peer, release });
        }
    }
}

/// Submits a put of `key` through the second protocol, and returns the request's tag.
pub(super) fn ask_annex(ensemble: &mut Ensemble, through: NodeId, key: &'static [u8]) -> u64 {
    ensemble.asked += 1;
    let tag = RequestTag(ensemble.asked);
    ensemble.step(
        through,
        Event::Submit { tag, protocol: ANNEX, client: 0, stream: STREAM, request: Bytes::from_static(key) },
    );
    tag.0
}

fn finish(ensemble: &mut Ensemble, through: NodeId) -> Result<Answer, Failure> {
    ensemble.asked += 1;
    let tag = ensemble.asked;
    ensemble.step(through, Event::FinishUpgrade { tag: RequestTag(tag) });
    ensemble.pass(Duration::from_secs(1));
    ensemble.answers.remove(&tag).expect("a reply arrives")
}

fn level(ensemble: &Ensemble, id: NodeId) -> u16 {
    ensemble.seat(id).member.cluster.state.level().version
}

/// The format version of the last delta in a member's log.
fn delta_version(ensemble: &Ensemble, id: NodeId) -> u8 {
    let entries = ensemble.seat(id).member.raft().entries_after(raft::Index::ZERO);
    let batches = entries.filter_map(|(_, entry)| match &entry.body {
        raft::Body::Command(batch) => batch.deltas().last().cloned(),
        _ => None,
    });
    let last = batches.last().expect("the log holds a delta");
    Delta::decode(&last).expect("the delta is valid");
    last[0]
}

#[test]
fn the_level_rises_by_itself_once_all_members_understood_it_for_long_enough() {
    let mut ensemble = mixed();
    let leader = ensemble.leader();
    ensemble.done(leader, &Ask::Put(b"a", 8));
    ensemble.pass(2 * SETTLE);
    assert_eq!(
        (level(&ensemble, leader), delta_version(&ensemble, leader)),
        (3, 2),
        "one member is of the first release"
    );

    introduce(&mut ensemble, None);
    ensemble.pass(SETTLE / 2);
    assert_eq!(level(&ensemble, leader), 3, "a downgrade is still possible");
    ensemble.pass(SETTLE);
    for id in [1, 2, 3].map(NodeId) {
        assert_eq!((level(&ensemble, id), delta_version(&ensemble, id)), (NEWEST_VERSION, 6));
        let backup = ensemble.seat(id).member.published().state.snapshot().next().unwrap();
        assert_eq!(backup[17], 4, "older releases refuse the backup of any member by its version");
        let peers = ensemble.seat(id).member.peers();
        assert!(peers.level.check(&Release::first()).is_err(), "an older release is refused");
    }
}

#[test]
fn an_upgrade_is_finished_once_no_member_is_older() {
    let mut ensemble = mixed();
    for through in [ensemble.leader(), ensemble.follower()] {
        let refused = finish(&mut ensemble, through);
        let Ok(Answer::Refused(reason)) = &refused else { panic!("{refused:?}") };
        assert!(reason.to_string().contains("Upgrade all members first"), "{reason}");
    }
    introduce(&mut ensemble, None);
    let follower = ensemble.follower();
    assert!(matches!(finish(&mut ensemble, follower), Ok(Answer::Changed { .. })));
    assert_eq!(level(&ensemble, follower), NEWEST_VERSION);
    let members = ensemble.seat(follower).member.cluster.state.members();
    assert!(members.list.iter().all(|member| member.release == env!("CARGO_PKG_VERSION")), "{members:?}");
    // A restarted member recovers the level from its log.
    ensemble.restart();
    ensemble.pass(Duration::from_secs(5));
    assert!([1, 2, 3].map(NodeId).iter().all(|id| level(&ensemble, *id) == NEWEST_VERSION));
}

#[test]
fn a_new_table_is_used_once_all_members_have_it_and_requests_keep_their_order() {
    let mut ensemble = mixed();
    let follower = ensemble.follower();
    let refused = ask_annex(&mut ensemble, follower, b"a");
    ensemble.pass(Duration::from_millis(100));
    let unknown = Failure::NotApplied(Reason::UnknownProtocol(ProtocolName { id: ANNEX, name: Some("annex") }));
    assert_eq!(ensemble.answers.remove(&refused), Some(Err(unknown)));
    let snapshot: Vec<Bytes> = ensemble.seat(follower).member.machine.state().snapshot().collect();
    State::restore(&SPECS[..1], &snapshot).expect("a release without the table reads the snapshot");

    introduce(&mut ensemble, None);
    let leader = ensemble.leader();
    ensemble.step(follower, Event::Forget { stream: STREAM });
    let asked = [&b"b"[..], b"c", b"d"].map(|key| ask_annex(&mut ensemble, leader, key));
    ensemble.pass(Duration::from_secs(1));
    for (tag, key) in asked.into_iter().zip([&b"b"[..], b"c", b"d"]) {
        assert_eq!(ensemble.answers.remove(&tag), Some(Ok(Answer::Decided(Bytes::from_static(key)))));
    }
    let state = ensemble.seat(follower).member.machine.state();
    let created = [b"b", b"c", b"d"].map(|key| state.get(ANNEX_TABLE, key).expect("the row exists").created());
    assert!(created.is_sorted(), "{created:?}");
    assert_eq!(level(&ensemble, follower), NEWEST_VERSION);
    let table = ensemble.seat(follower).member.cluster.state.level().tables.first().copied();
    assert_eq!(table, Some(ANNEX_TABLE));
    // The table stays in use while a member is disconnected.
    ensemble.cut(follower, true);
    let asked = ask_annex(&mut ensemble, leader, b"e");
    ensemble.pass(Duration::from_millis(100));
    assert!(matches!(ensemble.answers.remove(&asked), Some(Ok(_))));
}

fn assert_first_write(ensemble: &mut Ensemble) {
    let asked = ask_annex(ensemble, ensemble.leader(), b"a");
    ensemble.pass(Duration::from_secs(1));
    assert_eq!(ensemble.answers.remove(&asked), Some(Ok(Answer::Decided(Bytes::from_static(b"a")))));
}

#[test]
fn a_quorum_of_founders_takes_the_first_write_of_a_protocol() {
    let mut ensemble = Ensemble::apart(3, Limits::default(), Timing::default());
    ensemble.seats.remove(&NodeId(3));
    introduce(&mut ensemble, None);
    ensemble.connect(&[NodeId(1), NodeId(2)]);
    ensemble.pass(Duration::from_secs(10));
    assert_first_write(&mut ensemble);
}

#[test]
fn a_quorum_takes_the_first_write_of_a_protocol_once_all_members_had_it() {
    for is_finished in [false, true] {
        let mut ensemble = mixed();
        introduce(&mut ensemble, None);
        if is_finished {
            let leader = ensemble.leader();
            finish(&mut ensemble, leader).expect("no member is older");
            // The members forget each other's releases.
            ensemble.restart();
            ensemble.pass(Duration::from_secs(5));
        }
        ensemble.cut(ensemble.follower(), true);
        assert_first_write(&mut ensemble);
    }
}

#[test]
fn an_absent_member_with_an_older_release_keeps_new_tables_out_of_use() {
    let mut ensemble = mixed();
    let leader = ensemble.leader();
    ensemble.cut(ensemble.follower(), true);
    let asked = ask_annex(&mut ensemble, leader, b"a");
    let refusal = ensemble.answers.remove(&asked).expect("a reply arrives").expect_err("the request is refused");
    assert!(refusal.to_string().contains("does not support annex yet"), "{refusal}");
}
