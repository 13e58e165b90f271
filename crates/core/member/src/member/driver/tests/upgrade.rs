//! Tests of mixed releases: an ensemble uses no new feature before all members support it.

use std::time::Duration;

use bytes::Bytes;
use raft::{Input, NodeId};
use state::State;

use super::{ANNEX, ANNEX_TABLE, Ask, Ensemble, SPECS, STREAM, protocols};
use crate::member::{Answer, Event, RequestTag};
use crate::release::{BASE_VERSION, FeatureLevel, NEWEST_VERSION, Release};
use crate::roster::Roster;
use crate::{DiaryKind, Failure, Limits, ProtocolName, Reason, Timing, UpgradeStage};

const SETTLE: Duration = Duration::from_secs(60);
const ALL: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];
/// The peer protocol of an imagined next release, which also brings the second protocol.
const NEXT_VERSION: u16 = NEWEST_VERSION + 1;

fn old_release() -> Release {
    Release::own(&protocols()[..1], NEWEST_VERSION)
}

/// Three members of the next release, of which `old` pose as today's at the founding.
fn founded(old: &[NodeId]) -> Ensemble {
    let mut ensemble = Ensemble::apart(3, Limits { upgrade_settle: SETTLE, ..Limits::default() }, Timing::default());
    for id in ALL {
        ensemble.seats.get_mut(&id).unwrap().member.environment.options.peer_version = NEXT_VERSION;
        ensemble.wipe(id);
    }
    introduce(&mut ensemble, old);
    ensemble.connect(&ALL);
    ensemble.pass(Duration::from_secs(10));
    ensemble
}

/// An ensemble in the middle of an upgrade: a follower still runs today's release.
fn mixed() -> Ensemble {
    let mut ensemble = founded(&ALL);
    let old = ensemble.follower();
    introduce(&mut ensemble, &[old]);
    ensemble
}

/// Reports each member's release to all others.
fn introduce(ensemble: &mut Ensemble, old: &[NodeId]) {
    for one in ALL {
        for peer in ALL.into_iter().filter(|peer| *peer != one) {
            let release = if old.contains(&peer) { old_release() } else { Release::own(&protocols(), NEXT_VERSION) };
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

fn stage(ensemble: &Ensemble, id: NodeId) -> UpgradeStage {
    ensemble.seat(id).member.status().upgrade
}

#[test]
fn a_new_ensemble_begins_at_the_level_of_its_founders() {
    for (old, expected) in [(&[][..], NEXT_VERSION), (&ALL, NEWEST_VERSION)] {
        let ensemble = founded(old);
        assert_eq!(ALL.map(|id| level(&ensemble, id)), [expected; 3]);
        let members = ensemble.seat(ALL[1]).member.cluster.state.members();
        assert_eq!(members.version, 1, "the founding and the rise are one change");
        assert!(ensemble.diary_lines(ALL[1], DiaryKind::Upgrade).is_empty());
    }
}

#[test]
fn an_upgrade_finishes_by_itself_at_the_time_that_the_leader_tells() {
    let mut ensemble = mixed();
    let leader = ensemble.leader();
    ensemble.pass(2 * SETTLE);
    assert!(matches!(stage(&ensemble, leader), UpgradeStage::Waits(_)), "one member is old");

    introduce(&mut ensemble, &[]);
    ensemble.pass(Duration::from_secs(1));
    let told = stage(&ensemble, leader).finishes_unix_milliseconds().expect("the leader counts");
    assert_eq!(stage(&ensemble, ensemble.follower()), UpgradeStage::Ready { finishes_unix_milliseconds: None });
    let left = Duration::from_millis(told - ensemble.now.unix_milliseconds);
    assert!((SETTLE - Duration::from_secs(1)..=SETTLE).contains(&left), "{left:?}");
    ensemble.pass(left - Duration::from_millis(20));
    assert_eq!(level(&ensemble, leader), NEWEST_VERSION, "a downgrade is still possible");

    ensemble.pass(Duration::from_secs(1));
    for id in ALL {
        let seat = ensemble.seat(id);
        assert_eq!(stage(&ensemble, id), UpgradeStage::Finished);
        assert!(seat.member.peers().level.check(&old_release()).is_err(), "an older release is refused");
        assert!(seat.diary.iter().any(|entry| entry.is_warning() && entry.text.contains("the upgrade is finished")));
    }
}

#[test]
fn the_timer_of_an_upgrade_stops_while_a_member_is_away() {
    let mut ensemble = mixed();
    introduce(&mut ensemble, &[]);
    ensemble.pass(SETTLE / 2);
    ensemble.cut(ensemble.follower(), true);
    ensemble.pass(2 * SETTLE);
    assert_eq!(level(&ensemble, ensemble.leader()), NEWEST_VERSION);
    assert_eq!(stage(&ensemble, ensemble.leader()).finishes_unix_milliseconds(), None);
}

#[test]
fn an_upgrade_is_finished_once_no_member_is_older() {
    let mut ensemble = mixed();
    for through in [ensemble.leader(), ensemble.follower()] {
        let refused = finish(&mut ensemble, through);
        let Ok(Answer::Refused(reason)) = &refused else { panic!("{refused:?}") };
        assert!(reason.to_string().contains("Upgrade all members first"), "{reason}");
    }
    introduce(&mut ensemble, &[]);
    let follower = ensemble.follower();
    assert!(matches!(finish(&mut ensemble, follower), Ok(Answer::Changed { .. })));
    assert_eq!(level(&ensemble, follower), NEXT_VERSION);
    let members = ensemble.seat(follower).member.cluster.state.members();
    assert!(members.list.iter().all(|member| member.release == env!("CARGO_PKG_VERSION")), "{members:?}");
    // A restarted member recovers the level from its log.
    ensemble.restart();
    ensemble.pass(Duration::from_secs(5));
    assert!(ALL.iter().all(|id| level(&ensemble, *id) == NEXT_VERSION));
    assert!(ensemble.diary_lines(follower, DiaryKind::Upgrade).is_empty(), "the end is reported only once");
}

#[test]
fn no_request_of_a_client_finishes_an_upgrade() {
    let mut ensemble = mixed();
    introduce(&mut ensemble, &[]);
    let leader = ensemble.leader();
    let follower = ensemble.follower();
    let refused = ask_annex(&mut ensemble, follower, b"a");
    ensemble.pass(Duration::from_secs(1));
    let unknown = Failure::NotApplied(Reason::UnknownProtocol(ProtocolName { id: ANNEX, name: Some("annex") }));
    assert_eq!(ensemble.answers.remove(&refused), Some(Err(unknown)));
    assert_eq!(level(&ensemble, leader), NEWEST_VERSION);
    let snapshot: Vec<Bytes> = ensemble.seat(follower).member.machine.state().snapshot().collect();
    State::restore(&SPECS[..1], &snapshot).expect("a release without the table reads the snapshot");

    // Afterwards, the first write of the new protocol needs only a quorum.
    finish(&mut ensemble, leader).expect("no member is older");
    ensemble.cut(follower, true);
    let asked = ask_annex(&mut ensemble, leader, b"b");
    ensemble.pass(Duration::from_secs(1));
    assert_eq!(ensemble.answers.remove(&asked), Some(Ok(Answer::Decided(Bytes::from_static(b"b")))));
    assert!(ensemble.seat(leader).member.machine.state().get(ANNEX_TABLE, b"b").is_some());
}

#[test]
fn a_leader_of_an_old_ensemble_commits_the_base_level_with_a_quorum_before_it_decides() {
    let mut ensemble = mixed();
    let leader = ensemble.leader();
    ensemble.cut(ensemble.follower(), true);

    // No code lowers a level, so the test writes the entry of an old release itself.
    let consensus = &mut ensemble.seats.get_mut(&leader).unwrap().member.consensus;
    let old = Roster::raised(consensus.raft().membership(), &FeatureLevel::default(), |_| None);
    let tag = consensus.new_tag();
    consensus.step(Input::Reconfigure(tag, old));
    ensemble.step(leader, Event::Tick);
    assert!(level(&ensemble, leader) < BASE_VERSION);

    assert_eq!(ensemble.ask(leader, &Ask::Put(b"a", 8)), None, "the request waits for the level");
    ensemble.pass(Duration::from_secs(1));
    assert!(matches!(ensemble.answers.remove(&ensemble.asked), Some(Ok(_))));
    assert_eq!(
        ensemble.seat(leader).member.cluster.state.level(),
        &FeatureLevel { version: BASE_VERSION, tables: [].into() }
    );
}
