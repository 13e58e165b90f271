//! Tests of a member that receives a snapshot while clients write.

use std::time::Duration;

use raft::{Index, NodeId};
use state::LeaseId;

use super::log_memory::write;
use super::{Answer, Ask, DiaryKind, Ensemble, Event, Failure, Limits, RequestTag, STREAM};
use crate::member::storage::archiving::Backup;
use crate::{Archived, Reason, SnapshotTransferStep};

const SNAPSHOT_EVERY: u64 = 4_000;

/// Returns three members, and the follower to which a snapshot is in transit.
fn sending(catch_up_log_bytes: u64) -> (Ensemble, NodeId) {
    let limits = Limits { snapshot_log_bytes: SNAPSHOT_EVERY, catch_up_log_bytes, ..Limits::default() };
    let mut ensemble = Ensemble::new(3, limits);
    let behind = ensemble.follower();
    ensemble.cut(behind, true);
    write(&mut ensemble);
    ensemble.in_transit = Some(Vec::new());
    ensemble.cut(behind, false);
    ensemble.pass(Duration::from_secs(1));
    assert!(ensemble.in_transit.as_ref().is_some_and(|events| !events.is_empty()), "a snapshot is in transit");
    (ensemble, behind)
}

/// Delivers the snapshot. Any later snapshot stays in transit.
fn arrive(ensemble: &mut Ensemble) {
    for (id, event) in ensemble.in_transit.replace(Vec::new()).expect("snapshots are slow") {
        ensemble.step(id, event);
    }
    ensemble.pass(Duration::from_secs(1));
}

fn log_start(ensemble: &Ensemble) -> Index {
    ensemble.seat(ensemble.leader()).member.raft().status().base.index
}

#[test]
fn one_snapshot_is_enough_however_many_the_leader_writes_meanwhile() {
    let (mut ensemble, behind) = sending(1 << 20);
    let before = log_start(&ensemble);
    write(&mut ensemble);
    assert_eq!(log_start(&ensemble), before);
    arrive(&mut ensemble);
    let hash = |id| ensemble.seat(id).member.machine.state().hash();
    assert_eq!(hash(behind), hash(ensemble.leader()));
    assert!(log_start(&ensemble).0 > before.0 + 50, "the log is compacted without a further write");
}

#[test]
fn the_log_that_is_kept_for_a_member_is_bounded() {
    let (mut ensemble, _) = sending(2 * SNAPSHOT_EVERY);
    let before = log_start(&ensemble);
    write(&mut ensemble);
    assert!(log_start(&ensemble).0 > before.0 + 50);
    let diary_lines = ensemble.diary_lines(ensemble.leader(), DiaryKind::Snapshot);
    assert_eq!(diary_lines.iter().filter(|line| line.contains("limits.catch_up_log_bytes = 8000 reached")).count(), 1);
}

#[test]
fn the_log_is_kept_for_a_continuous_backup_that_lags() {
    let mut ensemble = Ensemble::new(1, Limits { snapshot_log_bytes: SNAPSHOT_EVERY, ..Limits::default() });
    let alone = ensemble.leader();
    ensemble.seats.get_mut(&alone).unwrap().member.storage.backup = Backup::new(true);
    write(&mut ensemble);
    assert_eq!(log_start(&ensemble), Index::ZERO);
    let last = ensemble.seat(alone).member.machine.applied().0;
    ensemble.step(alone, Event::Archived(Archived::Entries { last, bytes: 1 }));
    ensemble.pass(Duration::from_secs(1));
    assert!(log_start(&ensemble).0 > 50);
}

#[test]
fn no_log_is_kept_for_a_member_that_is_gone() {
    let (mut ensemble, behind) = sending(1 << 20);
    let before = log_start(&ensemble);
    write(&mut ensemble);
    ensemble.cut(behind, true);
    ensemble.pass(Duration::from_secs(1));
    assert!(log_start(&ensemble).0 > before.0 + 50);
}

#[test]
fn a_member_refuses_requests_during_a_long_transfer_before_it_forwards_them() {
    let refused = Some(Err(Failure::NotApplied(Reason::Behind)));
    for (total, waited) in [(1 << 40, Duration::ZERO), (1, Duration::from_millis(1_100))] {
        let (mut ensemble, behind) = sending(1 << 20);
        let leader = ensemble.leader();
        let transfer = |step| Event::SnapshotTransfer { peer: leader, sending: false, step };
        ensemble.step(behind, transfer(SnapshotTransferStep::Began { total }));
        assert_eq!(
            ensemble.seat(behind).member.status().can_read,
            !waited.is_zero(),
            "reads wait for a short transfer"
        );
        ensemble.pass(waited);
        let revision = ensemble.seat(leader).member.machine.state().revision();
        assert_eq!(ensemble.ask(behind, &Ask::Put(b"key", 8)), refused);
        assert_eq!(ensemble.seat(leader).member.machine.state().revision(), revision);
        ensemble.step(behind, Event::Renew { tag: RequestTag(0), lease: LeaseId(1) });
        assert_eq!(ensemble.answers.remove(&0), Some(Ok(Answer::Lease(None))), "the leader answers for leases");

        ensemble.step(behind, transfer(SnapshotTransferStep::Done));
        arrive(&mut ensemble);
        ensemble.step(behind, Event::Forget { stream: STREAM });
        ensemble.done(behind, &Ask::Put(b"key", 8));
    }
}

#[test]
fn a_snapshot_that_arrives_during_a_write_starts_no_second_write_and_stays_the_newest() {
    let (mut ensemble, behind) = sending(1 << 20);
    let member = &mut ensemble.seats.get_mut(&behind).expect("the member exists").member;
    member.storage.snapshots.request_now();
    let slow = (0..2).find_map(|_| member.drain(ensemble.now).save_snapshot).expect("the disk has all entries");
    arrive(&mut ensemble);
    write(&mut ensemble);
    assert!(ensemble.seat(behind).snapshot_attempts.is_empty());
    let member = &mut ensemble.seats.get_mut(&behind).expect("the member exists").member;
    let received = member.storage.snapshots.newest_index();
    member.step(ensemble.now, Event::SnapshotWritten { meta: slow.meta });
    assert_eq!(member.storage.snapshots.newest_index(), received);
    ensemble.pass(Duration::from_secs(1));
    assert_eq!(ensemble.seat(behind).snapshot_attempts.len(), 1);
}
