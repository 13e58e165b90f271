//! Tests of log eviction: durable entries leave memory, and are read back when a member needs them.

use std::time::Duration;

use raft::{Fetch, Index, NodeId, Reader, Recovered, Write};
use state::{Damage, State};

use super::membership::remove;
use super::{Ask, DiaryKind, Ensemble, Event, Limits, SPECS, TABLE};
use crate::{Batch, PeerMessage};

const KEPT: usize = 8_000;

/// The log of one member.
#[derive(Clone, Default)]
pub(super) struct LogOnDisk {
    written: Recovered<Batch>,
    is_unreadable: bool,
    /// While this is set, reads wait here.
    stalled: Option<Vec<Fetch>>,
    reads: usize,
}

impl LogOnDisk {
    pub(super) fn serve(&mut self, writes: &[Write<Batch>], fetches: &[Fetch]) -> impl Iterator<Item = Event> {
        writes.iter().for_each(|write| self.written.absorb(write.clone()).expect("writes follow each other"));
        self.reads += fetches.len();
        self.stalled.iter_mut().for_each(|stalled| stalled.extend(fetches));
        fetches.iter().filter(|_| self.stalled.is_none()).map(|&fetch| {
            let entries = if self.is_unreadable { Err("bad sector".into()) } else { Ok(self.written.read(&fetch)) };
            Event::Fetched { fetch, entries }
        })
    }

    pub(super) fn recovered(&self, limits: &Limits) -> Recovered<Batch> {
        let mut recovered = self.written.clone();
        recovered.evict(usize::try_from(limits.log_memory_bytes).expect("the limit fits usize"));
        recovered
    }
}

fn log(ensemble: &mut Ensemble, id: NodeId) -> &mut LogOnDisk {
    &mut ensemble.seats.get_mut(&id).expect("the member exists").log
}

/// Fails the first stalled read, and returns the member's fatal error.
fn fail_stalled_read(ensemble: &mut Ensemble, id: NodeId) -> String {
    let fetch = log(ensemble, id).stalled.take().expect("reads stall")[0];
    let member = &mut ensemble.seats.get_mut(&id).expect("the member exists").member;
    member.step(ensemble.now, Event::Fetched { fetch, entries: Err("bad sector".into()) });
    member.drain(ensemble.now).fatal.expect("the member stops")
}

/// Three members that keep little of the log in memory.
fn ensemble(limits: Limits) -> Ensemble {
    Ensemble::new(3, Limits { log_memory_bytes: KEPT as u64, ..limits })
}

/// Logs about three times [`KEPT`] bytes. In the tests of `catch_up`, that causes about six snapshots.
pub(super) fn write(ensemble: &mut Ensemble) {
    let leader = ensemble.leader();
    for number in 0..100u64 {
        ensemble.done(leader, &Ask::Put(&number.to_le_bytes(), 200));
    }
    ensemble.pass(Duration::from_secs(1));
}

fn held_from(ensemble: &Ensemble, id: NodeId) -> Index {
    ensemble.seat(id).member.raft().held_from()
}

fn bytes_in_memory(ensemble: &Ensemble, id: NodeId) -> usize {
    ensemble.seat(id).member.raft().held_weight()
}

pub(super) fn hash(ensemble: &Ensemble, id: NodeId) -> u128 {
    ensemble.seat(id).member.machine.state().hash()
}

#[test]
fn entries_on_all_disks_leave_memory_and_a_member_that_was_away_is_served_from_the_log() {
    let mut ensemble = ensemble(Limits::default());
    let leader = ensemble.leader();
    let away = ensemble.follower();
    for _ in 0..5 {
        write(&mut ensemble);
        for id in (1..=3).map(NodeId) {
            let bytes = bytes_in_memory(&ensemble, id);
            assert!((KEPT..2 * KEPT).contains(&bytes), "{id} has {bytes} bytes of the log in memory");
            let on_disk = ensemble.seat(id).member.raft().status().base.index;
            assert_eq!(on_disk, Index::ZERO, "the disk keeps the whole log");
        }
    }

    assert!(ensemble.seats.values().all(|seat| seat.log.reads == 0), "a healthy ensemble reads no disk");
    ensemble.cut(away, true);
    write(&mut ensemble);
    assert!((1..=3).all(|id| bytes_in_memory(&ensemble, NodeId(id)) < 2 * KEPT), "a dead member takes no memory");
    ensemble.cut(away, false);
    ensemble.pass(Duration::from_secs(2));
    assert_eq!(hash(&ensemble, away), hash(&ensemble, leader));
    assert!(ensemble.seats.values().all(|seat| seat.snapshot_attempts.is_empty()), "no member needs a snapshot");
    assert!(bytes_in_memory(&ensemble, leader) < 2 * KEPT);
}

#[test]
fn a_restarted_member_applies_its_log_from_the_disk_and_holds_little_while_that_stalls() {
    let mut ensemble = ensemble(Limits::default());
    write(&mut ensemble);
    let before = hash(&ensemble, ensemble.leader());
    let slow = NodeId(3);
    ensemble.restart();
    log(&mut ensemble, slow).stalled = Some(Vec::new());
    ensemble.pause_for(slow, Duration::from_secs(3));
    assert_eq!(hash(&ensemble, ensemble.leader()), before);
    write(&mut ensemble);
    let member = &ensemble.seat(slow).member;
    assert!(member.machine.applied() == Index::ZERO && member.deadline() > 0, "the member waits without spinning");
    assert!(bytes_in_memory(&ensemble, slow) < 2 * KEPT);

    let [fetch] = log(&mut ensemble, slow).stalled.take().unwrap()[..] else { panic!("one read at a time") };
    let entries = Ok(log(&mut ensemble, slow).written.read(&fetch));
    ensemble.step(slow, Event::Fetched { fetch, entries });
    ensemble.pass(Duration::from_secs(1));
    assert_eq!(hash(&ensemble, slow), hash(&ensemble, ensemble.leader()));
}

#[test]
fn a_new_leader_holds_no_state_for_each_of_many_small_entries() {
    let mut ensemble = Ensemble::new(1, Limits::default());
    (0..3).for_each(|_| write(&mut ensemble));
    ensemble.restart();
    ensemble.pass(Duration::from_secs(1));
    let diary_lines = ensemble.diary_lines(ensemble.leader(), DiaryKind::Readiness);
    assert!(diary_lines.iter().any(|line| line.contains("applying log entries 1 to")), "{diary_lines:?}");
}

#[test]
fn a_read_of_a_set_aside_file_that_fails_after_the_repair_is_no_damage() {
    let mut ensemble = ensemble(Limits::default());
    write(&mut ensemble);
    let id = ensemble.follower();
    for (reader, is_damage) in [(Reader::SetAside(id), false), (Reader::Repair(id), true)] {
        let raft = ensemble.seat(id).member.raft();
        let fetch = raft.fetch_after(reader, Index::ZERO, KEPT).expect("the log has the entry, on disk only");
        // The simulator judges failed reads by this rule too.
        assert_eq!(raft.must_be_readable(&fetch), is_damage);

        ensemble.step(id, Event::Fetched { fetch, entries: Err("no log file holds it".into()) });
        assert_eq!(ensemble.seat(id).member.status().scrub.found, u64::from(is_damage));
    }
}

#[test]
fn a_member_stops_if_it_cannot_read_an_entry_to_apply() {
    let mut ensemble = ensemble(Limits::default());
    write(&mut ensemble);
    ensemble.restart();
    log(&mut ensemble, NodeId(1)).stalled = Some(Vec::new());
    ensemble.pass(Duration::from_secs(3));
    let reason = fail_stalled_read(&mut ensemble, NodeId(1));
    assert!(reason.contains("cannot read log entry 1: bad sector"), "{reason}");
}

#[test]
fn requests_wait_while_a_window_of_committed_entries_waits_for_the_disk_of_the_leader() {
    let mut ensemble = ensemble(Limits { peer_queue_bytes: 2 * KEPT, ..Limits::default() });
    let leader = ensemble.leader();
    ensemble.waiting.insert(leader);
    let answered = (0..50).filter_map(|_| ensemble.ask(leader, &Ask::Put(b"key", KEPT / 8))).count();
    assert!(answered == 8 && bytes_in_memory(&ensemble, leader) < 2 * KEPT, "{answered}");
    assert!(ensemble.seat(leader).member.deadline() > 0, "the leader does not spin");
    ensemble.waiting.clear();
    ensemble.pass(Duration::from_secs(1));
    assert_eq!(ensemble.answers.values().filter(|answer| answer.is_ok()).count(), 50 - answered);
}

#[test]
fn a_new_leader_reads_no_log_for_a_member_that_has_it() {
    let mut ensemble = ensemble(Limits::default());
    let former = ensemble.leader();
    let away = ensemble.follower();
    write(&mut ensemble);
    ensemble.cut(away, true);
    ensemble.pass(Duration::from_secs(2));
    ensemble.step(former, Event::Resign);
    let leader = ensemble.leader();
    ensemble.step(leader, Event::ConnectionLost(away));
    ensemble.cut(away, false);
    ensemble.pass(Duration::from_secs(1));
    assert!(
        leader != former
            && ensemble.seat(away).member.machine.applied() == ensemble.seat(leader).member.machine.applied()
    );
    assert_eq!(log(&mut ensemble, leader).reads, 0);
}

#[test]
fn a_member_gets_a_snapshot_that_is_written_for_it_if_the_log_is_unreadable() {
    let mut ensemble = ensemble(Limits::default());
    let leader = ensemble.leader();
    let victim = ensemble.follower();
    log(&mut ensemble, leader).is_unreadable = true;
    write(&mut ensemble);
    ensemble.cut(victim, true);
    ensemble.wipe(victim);
    ensemble.cut(victim, false);
    ensemble.pass(Duration::from_secs(5));
    assert_eq!(ensemble.seat(leader).snapshot_attempts.len(), 1);
    assert_eq!(ensemble.seat(leader).member.status().scrub.found, 1);
    assert!(ensemble.seat(leader).diary.iter().any(|entry| entry.is_warning() && entry.text.contains("bad sector")));
    assert_eq!(hash(&ensemble, victim), hash(&ensemble, leader));
    write(&mut ensemble);
    assert_eq!(hash(&ensemble, victim), hash(&ensemble, leader));
}

#[test]
fn a_snapshot_for_another_member_is_tried_again_only_until_that_member_is_removed() {
    let mut ensemble = ensemble(Limits::default());
    let leader = ensemble.leader();
    let victim = ensemble.follower();
    write(&mut ensemble);
    ensemble.unsaved.insert(leader);
    let above = ensemble.seat(leader).member.machine.applied().0;
    ensemble.step(leader, Event::Peer { from: victim, message: PeerMessage::WantState { above } });
    ensemble.pass(Duration::from_secs(10));
    let tried = ensemble.seat(leader).snapshot_attempts.len();
    assert!((2..=4).contains(&tried), "{tried} attempts in 10 seconds");

    remove(&mut ensemble, leader, victim).expect("the other two are a quorum");
    ensemble.cut(victim, true);
    ensemble.pass(Duration::from_secs(10));
    assert_eq!(ensemble.seat(leader).snapshot_attempts.len(), tried);
}

#[test]
fn a_member_whose_memory_fails_asks_its_leader_at_once_if_its_own_log_is_unreadable() {
    let mut ensemble = ensemble(Limits { snapshot_log_bytes: 4 * KEPT as u64, ..Limits::default() });
    let victim = ensemble.follower();
    write(&mut ensemble);
    write(&mut ensemble);
    let (meta, state) = ensemble.seat(victim).snapshot.clone().expect("a snapshot exists");
    assert!(meta.last.index < held_from(&ensemble, victim));
    log(&mut ensemble, victim).is_unreadable = true;
    let member = &mut ensemble.seats.get_mut(&victim).expect("the member exists").member;
    assert!(member.damage(TABLE, &7u64.to_le_bytes(), 3, Damage::Decay), "the bit exists");
    ensemble.step(victim, Event::Decayed);
    ensemble.step(victim, Event::SnapshotReceived { meta, state: Box::new(state) });
    ensemble.pass(Duration::from_secs(1));
    assert_eq!(ensemble.diary_lines(victim, DiaryKind::Repaired).len(), 1, "{:?}", ensemble.seat(victim).diary);
    let repaired = ensemble.seat(victim).member.machine.state();
    assert_eq!(repaired.recompute_hash(), hash(&ensemble, ensemble.leader()));
}

#[test]
fn the_only_voter_keeps_a_short_tail_during_a_snapshot_and_repairs_itself_from_its_disk() {
    let mut ensemble = Ensemble::new(1, Limits { log_memory_bytes: KEPT as u64, ..Limits::default() });
    let alone = ensemble.leader();
    write(&mut ensemble);
    assert!(bytes_in_memory(&ensemble, alone) < 2 * KEPT);

    // The test withholds the result, as if the snapshot took long to write.
    let now = ensemble.now;
    let member = &mut ensemble.seats.get_mut(&alone).expect("the member exists").member;
    member.storage.snapshots.request_now();
    let request = (0..2).find_map(|_| member.drain(now).save_snapshot).expect("the disk has all entries");
    write(&mut ensemble);
    assert!(bytes_in_memory(&ensemble, alone) < 2 * KEPT);

    let right = hash(&ensemble, alone);
    let member = &mut ensemble.seats.get_mut(&alone).expect("the member exists").member;
    assert!(member.damage(TABLE, &7u64.to_le_bytes(), 3, Damage::Decay), "the bit exists");
    ensemble.step(alone, Event::Decayed);
    ensemble.step(alone, Event::SnapshotReceived { meta: request.meta, state: Box::new(request.state) });
    ensemble.step(alone, Event::SnapshotFailed { why: "its hash differs".into() });
    ensemble.pass(Duration::from_secs(1));
    assert_eq!(ensemble.seat(alone).member.machine.state().recompute_hash(), right);
    assert!(bytes_in_memory(&ensemble, alone) < 2 * KEPT);
}

#[test]
fn the_only_voter_stops_if_its_memory_fails_and_its_disk_gives_nothing_back() {
    let mut ensemble = Ensemble::new(1, Limits { log_memory_bytes: KEPT as u64, ..Limits::default() });
    let alone = ensemble.leader();
    write(&mut ensemble);
    let now = ensemble.now;
    let member = &mut ensemble.seats.get_mut(&alone).expect("the member exists").member;
    member.storage.snapshots.request_now();
    (0..2).find_map(|_| member.drain(now).save_snapshot).expect("the disk has all entries");
    member.step(now, Event::Decayed);
    assert_eq!(member.drain(now).fatal, None, "the member waits for its disk");
    member.step(now, Event::SnapshotFailed { why: "its hash differs".into() });
    let why = member.drain(now).fatal.expect("the member stops");
    assert!(why.contains("restart this member"), "{why}");
}

#[test]
fn the_only_voter_stops_if_its_memory_fails_and_its_log_is_unreadable() {
    let mut ensemble = Ensemble::new(1, Limits { log_memory_bytes: KEPT as u64, ..Limits::default() });
    let alone = ensemble.leader();
    write(&mut ensemble);
    log(&mut ensemble, alone).stalled = Some(Vec::new());
    let meta = log(&mut ensemble, alone).written.base.clone();
    ensemble.step(alone, Event::Decayed);
    ensemble.step(alone, Event::SnapshotReceived { meta, state: Box::new(State::new(&SPECS)) });
    let reason = fail_stalled_read(&mut ensemble, alone);
    assert!(reason.contains("restart this member"), "{reason}");
}
