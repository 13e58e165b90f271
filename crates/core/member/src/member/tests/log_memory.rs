//! Entries leave memory once all members have them on disk, and members that need older entries still get them.

use std::time::Duration;

use raft::{Entry, Index, Input, NodeId};
use state::Damage;

use super::membership::remove;
use super::upgrade::introduce;
use super::{Ask, DiaryKind, Ensemble, Event, Limits, TABLE, protocols};
use crate::release::{HELD_VERSION, Release};

const KEPT: usize = 8_000;

/// Three members that keep little of the log in memory.
fn ensemble(limits: Limits) -> Ensemble {
    let mut ensemble = Ensemble::new(3, Limits { log_memory_bytes: KEPT as u64, ..limits });
    introduce(&mut ensemble, None);
    ensemble
}

/// Some three times as much log as stays in memory.
fn write(ensemble: &mut Ensemble) {
    let leader = ensemble.leader();
    for number in 0..100u64 {
        ensemble.done(leader, &Ask::Put(&number.to_le_bytes(), 200));
    }
    ensemble.pass(Duration::from_secs(1));
}

fn held_from(ensemble: &Ensemble, id: NodeId) -> Index {
    ensemble.seat(id).member.raft.held_from()
}

fn bytes_in_memory(ensemble: &Ensemble, id: NodeId) -> usize {
    ensemble.seat(id).member.raft.entries_after(Index::ZERO).map(|(_, entry)| Entry::weight(entry)).sum()
}

fn hash(ensemble: &Ensemble, id: NodeId) -> u128 {
    ensemble.seat(id).member.committed.hash()
}

#[test]
fn entries_on_all_disks_leave_memory_and_a_member_that_was_away_is_served_from_the_log() {
    let mut ensemble = ensemble(Limits::default());
    let (leader, away) = (ensemble.leader(), ensemble.follower());
    for _ in 0..5 {
        write(&mut ensemble);
        for id in (1..=3).map(NodeId) {
            let bytes = bytes_in_memory(&ensemble, id);
            assert!((KEPT..2 * KEPT).contains(&bytes), "{id} has {bytes} bytes of the log in memory");
            let on_disk = ensemble.seat(id).member.raft.status().base.index;
            assert_eq!(on_disk, Index::ZERO, "its disk keeps all");
        }
    }

    ensemble.cut(away, true);
    let applied = ensemble.seat(away).member.applied;
    write(&mut ensemble);
    assert!(held_from(&ensemble, leader) <= applied, "entries that one member lacks stay");
    assert!(bytes_in_memory(&ensemble, leader) > 2 * KEPT);
    ensemble.cut(away, false);
    introduce(&mut ensemble, None);
    ensemble.pass(Duration::from_secs(2));
    assert_eq!(hash(&ensemble, away), hash(&ensemble, leader));
    assert!(ensemble.seats.values().all(|seat| seat.ordered.is_empty()), "no member needs a snapshot");
    assert!(bytes_in_memory(&ensemble, leader) < 2 * KEPT);
}

#[test]
fn a_member_of_an_older_version_hears_nothing_that_it_does_not_know() {
    let mut ensemble = ensemble(Limits::default());
    let (leader, old) = (ensemble.leader(), ensemble.follower());
    let release = Release::own(&protocols(), HELD_VERSION - 1);
    ensemble.step(leader, Event::PeerRelease { peer: old, release });
    write(&mut ensemble);
    assert_eq!(held_from(&ensemble, old), Index::ZERO);
    assert!(held_from(&ensemble, leader) > Index::ZERO);
}

#[test]
fn a_member_that_lost_its_disk_gets_a_snapshot_that_is_written_for_it() {
    let mut ensemble = ensemble(Limits::default());
    let (leader, victim) = (ensemble.leader(), ensemble.follower());
    write(&mut ensemble);
    ensemble.cut(victim, true);
    ensemble.wipe(victim);
    ensemble.cut(victim, false);
    ensemble.pass(Duration::from_secs(5));
    assert_eq!(ensemble.seat(leader).ordered.len(), 1);
    assert_eq!(hash(&ensemble, victim), hash(&ensemble, leader));
    write(&mut ensemble);
    assert_eq!(hash(&ensemble, victim), hash(&ensemble, leader));
}

#[test]
fn a_snapshot_for_another_member_is_tried_again_only_until_that_member_is_removed() {
    let mut ensemble = ensemble(Limits::default());
    let (leader, victim) = (ensemble.leader(), ensemble.follower());
    write(&mut ensemble);
    ensemble.unsaved.insert(leader);
    ensemble.cut(victim, true);
    ensemble.wipe(victim);
    ensemble.cut(victim, false);
    ensemble.pass(Duration::from_secs(10));
    let tried = ensemble.seat(leader).ordered.len();
    assert!((2..=4).contains(&tried), "{tried} attempts in 10 seconds");

    remove(&mut ensemble, leader, victim).expect("the other two are a quorum");
    ensemble.cut(victim, true);
    ensemble.pass(Duration::from_secs(10));
    assert_eq!(ensemble.seat(leader).ordered.len(), tried);
}

#[test]
fn a_member_whose_memory_fails_asks_its_leader_at_once_if_its_own_snapshot_is_too_old() {
    let mut ensemble = ensemble(Limits { snapshot_log_bytes: 4 * KEPT as u64, ..Limits::default() });
    let victim = ensemble.follower();
    write(&mut ensemble);
    write(&mut ensemble);
    let (meta, state) = ensemble.seat(victim).snapshot.clone().expect("one was written");
    assert!(meta.last.index < held_from(&ensemble, victim));
    let member = &mut ensemble.seats.get_mut(&victim).expect("it is a member").member;
    assert!(member.damage(TABLE, &7u64.to_le_bytes(), 3, Damage::Decay), "there is such a bit");
    ensemble.step(victim, Event::Decayed);
    ensemble.step(victim, Event::SnapshotReceived { meta, state: Box::new(state) });
    ensemble.pass(Duration::from_secs(1));
    assert_eq!(ensemble.told(victim, DiaryKind::Repaired).len(), 1, "{:?}", ensemble.seat(victim).diary);
    let healed = &ensemble.seat(victim).member.committed;
    assert_eq!(healed.recompute_hash(), hash(&ensemble, ensemble.leader()));
}

#[test]
fn the_only_voter_keeps_in_memory_just_the_log_behind_the_snapshot_that_it_writes() {
    let mut ensemble = Ensemble::new(1, Limits { log_memory_bytes: KEPT as u64, ..Limits::default() });
    let alone = ensemble.leader();
    write(&mut ensemble);
    assert!(bytes_in_memory(&ensemble, alone) < 2 * KEPT);

    // The order is not carried out, as if the snapshot took long.
    let now = ensemble.now;
    let member = &mut ensemble.seats.get_mut(&alone).expect("it is a member").member;
    member.storage.snapshots.order_now();
    let order = (0..2).find_map(|_| member.drain(now).save_snapshot).expect("the disk has all entries");
    write(&mut ensemble);
    assert!(held_from(&ensemble, alone) <= order.meta.last.index);

    let right = hash(&ensemble, alone);
    let member = &mut ensemble.seats.get_mut(&alone).expect("it is a member").member;
    assert!(member.damage(TABLE, &7u64.to_le_bytes(), 3, Damage::Decay), "there is such a bit");
    ensemble.step(alone, Event::Decayed);
    ensemble.step(alone, Event::SnapshotReceived { meta: order.meta, state: Box::new(order.state) });
    ensemble.step(alone, Event::SnapshotFailed { why: "its hash differs".into() });
    ensemble.pass(Duration::from_secs(1));
    assert_eq!(ensemble.seat(alone).member.committed.recompute_hash(), right);
    assert!(bytes_in_memory(&ensemble, alone) < 2 * KEPT);
}

#[test]
fn the_only_voter_stops_if_its_memory_fails_and_its_disk_gives_nothing_back() {
    let mut ensemble = Ensemble::new(1, Limits { log_memory_bytes: KEPT as u64, ..Limits::default() });
    let alone = ensemble.leader();
    write(&mut ensemble);
    let now = ensemble.now;
    let member = &mut ensemble.seats.get_mut(&alone).expect("it is a member").member;
    member.storage.snapshots.order_now();
    (0..2).find_map(|_| member.drain(now).save_snapshot).expect("the disk has all entries");
    member.step(now, Event::Decayed);
    assert_eq!(member.drain(now).fatal, None, "it waits for its disk");
    member.step(now, Event::SnapshotFailed { why: "its hash differs".into() });
    let why = member.drain(now).fatal.expect("it cannot go on");
    assert!(why.contains("restart this member"), "{why}");
}

#[test]
fn the_last_voter_stops_if_its_memory_fails_and_its_log_is_on_the_disk_alone() {
    let mut ensemble = Ensemble::new(1, Limits::default());
    let alone = ensemble.leader();
    write(&mut ensemble);
    let now = ensemble.now;
    let member = &mut ensemble.seats.get_mut(&alone).expect("it is a member").member;
    // As before the removal of the other voters.
    member.raft.step(Input::Forget(member.applied));
    assert!(member.damage(TABLE, &7u64.to_le_bytes(), 3, Damage::Decay), "there is such a bit");
    member.step(now, Event::Decayed);
    let why = member.drain(now).fatal.expect("it cannot go on");
    assert!(why.contains("restart this member"), "{why}");
}
