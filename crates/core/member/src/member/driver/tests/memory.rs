//! Tests of the quota that follows from the voters' memory, of a short memory, and of installing a snapshot without a second copy.

use std::time::Duration;

use raft::{NodeId, SnapshotMeta};
use state::State;

use super::{Ask, Ensemble, TABLE, protocols};
use crate::release::{BASE_VERSION, NEWEST_VERSION, Release};
use crate::{Event, Failure, Limits, MemoryRoom, PeerMessage, QuotaSource, Reason};

const MEMORY_BYTES: u64 = 256 << 20;
const QUOTA_BYTES: u64 = 1 << 20;

fn limits() -> Limits {
    Limits { memory_bytes: Some(MEMORY_BYTES), memory_quota_bytes: Some(QUOTA_BYTES), ..Limits::default() }
}

/// Three members that know each other's releases.
fn ensemble(limits: Limits) -> Ensemble {
    let mut ensemble = Ensemble::new(3, limits);
    for (one, peer) in [(1, 2), (1, 3), (2, 1), (2, 3), (3, 1), (3, 2)] {
        let release = Release::own(&protocols(), NEWEST_VERSION);
        ensemble.step(NodeId(one), Event::PeerRelease { peer: NodeId(peer), release });
    }
    ensemble
}

fn measure(ensemble: &mut Ensemble, id: NodeId, held_bytes: u64, holds_writes: bool) {
    ensemble.step(id, Event::MemoryMeasured { held_bytes, holds_writes });
    ensemble.pass(Duration::from_millis(200));
}

fn refusal(ensemble: &mut Ensemble, ask: &Ask<'_>) -> String {
    match ensemble.ask(ensemble.leader(), ask) {
        Some(Err(Failure::NotApplied(reason @ Reason::OverQuota { .. }))) => reason.to_string(),
        other => panic!("the quota must refuse this write: {other:?}"),
    }
}

#[test]
fn the_smallest_voter_decides_the_quota_also_while_it_is_away() {
    let mut ensemble = ensemble(limits());
    let leader = ensemble.leader();
    let small = ensemble.follower();
    let room = MemoryRoom { quota_bytes: 100_000, is_short: false, full_at_bytes: u64::MAX };
    ensemble.step(leader, Event::Peer { from: small, message: PeerMessage::MemoryRoom(room) });
    ensemble.cut(small, true);

    ensemble.done(leader, &Ask::Put(b"a", 60_000));
    assert!(refusal(&mut ensemble, &Ask::Put(b"b", 60_000)).contains("quota.hard_bytes = 100000"));
    let lines = ensemble.diary_lines(leader, crate::DiaryKind::Quota);
    assert!(lines[0].ends_with(&format!("because m{} has less memory", small.0)), "{lines:?}");
}

#[test]
fn a_lease_counts_with_its_deadline_and_its_age() {
    let mut ensemble = Ensemble::new(1, Limits { memory_quota_bytes: Some(22_400), ..limits() });
    let leader = ensemble.leader();
    let is_granted = |lease: &i64| ensemble.ask(leader, &Ask::Grant(*lease, 60_000)).is_some_and(|done| done.is_ok());
    assert_eq!((1..).take_while(is_granted).count(), 100);
}

#[test]
fn the_larger_quota_waits_for_the_end_of_the_upgrade_and_a_stated_one_holds() {
    let limits = Limits { two_copies_quota_bytes: Some(1000), ..limits() };
    let quota = |limits: &Limits, version| crate::Quota::among(limits, u64::MAX, version);
    assert_eq!(
        (quota(&limits, BASE_VERSION).hard_bytes, quota(&limits, BASE_VERSION).source),
        (1000, QuotaSource::Upgrade)
    );
    assert_eq!(quota(&limits, NEWEST_VERSION).hard_bytes, QUOTA_BYTES);
    assert_eq!(quota(&Limits { is_quota_stated: true, ..limits }, BASE_VERSION).hard_bytes, limits.quota_hard_bytes);
}

#[test]
fn a_follower_with_full_memory_stops_the_growth_until_data_are_deleted_or_it_leaves() {
    let mut ensemble = ensemble(limits());
    let leader = ensemble.leader();
    let full = ensemble.follower();
    ensemble.done(leader, &Ask::Put(b"a", 50_000));
    ensemble.pass(Duration::from_millis(200));
    measure(&mut ensemble, full, MEMORY_BYTES, false);
    assert!(refusal(&mut ensemble, &Ask::Put(b"b", 10_000)).contains("a voter's memory is full"));

    // The process is no smaller after a delete, but new data take the free places.
    ensemble.done(leader, &Ask::Delete(b"a"));
    measure(&mut ensemble, full, MEMORY_BYTES, false);
    ensemble.done(leader, &Ask::Put(b"b", 40_000));
    refusal(&mut ensemble, &Ask::Put(b"c", 40_000));

    ensemble.cut(full, true);
    ensemble.done(leader, &Ask::Put(b"c", 40_000));
}

#[test]
fn short_memory_of_a_follower_compacts_the_history_to_its_floor_and_refuses_no_write() {
    let limits = Limits { history_floor_bytes: 20_000, ..limits() };
    let mut ensemble = ensemble(limits);
    let leader = ensemble.leader();
    let history = |ensemble: &Ensemble| ensemble.seat(leader).member.machine.state().history_bytes_of(TABLE);
    for _ in 0..100 {
        ensemble.done(leader, &Ask::Put(b"a", 1000));
    }
    assert!(history(&ensemble) > 100_000);

    let short = ensemble.follower();
    measure(&mut ensemble, short, limits.short_memory_bytes() + 1, false);
    assert!((5_000..=20_000).contains(&history(&ensemble)));
    ensemble.done(leader, &Ask::Put(b"b", 50_000));
}

#[test]
fn watchers_get_three_seconds_to_read_a_deletion_whose_memory_is_needed() {
    let mut ensemble = ensemble(Limits { memory_bytes: Some(32_000), history_floor_bytes: 20_000, ..limits() });
    let leader = ensemble.leader();
    let deleted = |ensemble: &Ensemble| -> u64 {
        ensemble.seat(leader).member.machine.state().histories().map(|history| history.bytes_at_point()).sum()
    };
    for key in 0..10 {
        ensemble.done(leader, &Ask::Put(&[key], 70_000));
    }
    ensemble.done(leader, &Ask::Clear);
    ensemble.done(leader, &Ask::Put(b"new", 700_000));

    ensemble.pass(Duration::from_secs(2));
    assert!(deleted(&ensemble) >= 700_000);
    ensemble.pass(Duration::from_secs(2));
    assert!(deleted(&ensemble) < 700_000);
}

#[test]
fn a_follower_that_holds_writes_stores_them_and_a_leader_decides_none() {
    let mut ensemble = ensemble(limits());
    let leader = ensemble.leader();
    let follower = ensemble.follower();
    let rows = |ensemble: &Ensemble, id| ensemble.seat(id).member.machine.state().len(TABLE);
    measure(&mut ensemble, follower, 0, true);
    ensemble.done(leader, &Ask::Put(b"a", 10));
    ensemble.pass(Duration::from_millis(200));
    assert_eq!((rows(&ensemble, follower), ensemble.seat(follower).durable), (0, ensemble.seat(leader).durable));
    measure(&mut ensemble, follower, 0, false);
    assert_eq!(rows(&ensemble, follower), 1);

    measure(&mut ensemble, leader, 0, true);
    assert!(ensemble.ask(leader, &Ask::Put(b"b", 10)).is_none());
    measure(&mut ensemble, leader, 0, false);
    assert_eq!(rows(&ensemble, leader), 2);
}

/// A follower that was away has stored the leader's snapshot, and dropped its state for it.
fn with_dropped_state() -> (Ensemble, NodeId, SnapshotMeta, State) {
    let mut ensemble = ensemble(Limits { snapshot_log_bytes: 10_000, ..limits() });
    let leader = ensemble.leader();
    let late = ensemble.follower();
    ensemble.done(leader, &Ask::Put(b"old", 10));
    ensemble.pass(Duration::from_millis(200));
    let lineage = ensemble.seat(late).member.machine.state().lineage();
    ensemble.cut(late, true);
    for _ in 0..20 {
        ensemble.done(leader, &Ask::Put(b"a", 3000));
    }

    ensemble.in_transit = Some(Vec::new());
    ensemble.cut(late, false);
    ensemble.pass(Duration::from_millis(300));
    let mut arrived = ensemble.in_transit.take().expect("it was set").into_iter();
    let Some((_, Event::SnapshotReceived { meta, state })) = arrived.next() else { panic!("a snapshot is sent") };
    ensemble.step(late, Event::SnapshotStored { meta: meta.clone() });
    arrived.for_each(|(id, event)| ensemble.step(id, event));

    assert_eq!(ensemble.seat(late).loads, [meta.last]);
    ensemble.seats.get_mut(&late).expect("the member exists").discarded.clear();
    assert!(lineage.is_freed(), "the member keeps no clone of its old state");
    (ensemble, late, meta, *state)
}

#[test]
fn a_member_that_reads_a_snapshot_serves_no_client_but_forms_a_quorum() {
    let (mut ensemble, late, meta, state) = with_dropped_state();
    let leader = ensemble.leader();
    let third = *ensemble.seats.keys().find(|id| ![leader, late].contains(id)).expect("there are three");
    ensemble.cut(third, true);
    ensemble.pass(Duration::from_millis(300));
    ensemble.done(leader, &Ask::Put(b"meanwhile", 10));
    assert_eq!(ensemble.ask(late, &Ask::Put(b"b", 10)), Some(Err(Failure::NotApplied(Reason::Behind))));
    let status = ensemble.seat(late).member.status();
    assert!(
        status.leader.is_none() && !status.diverged && status.stall.is_some_and(|stall| stall.contains("snapshot"))
    );

    ensemble.step(late, Event::SnapshotReceived { meta, state: Box::new(state) });
    // The refusal has broken the stream.
    ensemble.step(late, Event::Forget { stream: super::STREAM });
    ensemble.done(late, &Ask::Put(b"b", 10));
    let [own, leading] = [late, leader].map(|id| ensemble.seat(id).member.status());
    assert_eq!((own.hash_at, own.counters.healed), (leading.hash_at, 0));
}

#[test]
fn a_member_that_cannot_read_the_stored_snapshot_gets_another() {
    let (mut ensemble, late, ..) = with_dropped_state();
    ensemble.step(late, Event::SnapshotUnreadable { why: "checksum mismatch".into() });
    ensemble.pass(Duration::from_secs(1));
    ensemble.done(late, &Ask::Put(b"b", 10));
    assert_eq!(ensemble.seat(late).member.machine.state().len(TABLE), 3);
}

#[test]
fn an_outdated_snapshot_drops_no_state() {
    let (mut ensemble, _, meta, _) = with_dropped_state();
    for id in [NodeId(1), NodeId(2), NodeId(3)] {
        let loads = ensemble.seat(id).loads.len();
        ensemble.step(id, Event::SnapshotStored { meta: meta.clone() });
        assert_eq!(ensemble.seat(id).loads.len(), loads);
    }
}
