//! Tests of a member with a full disk: its refusals, and its recovery.

use std::time::Duration;

use raft::NodeId;

use super::{Answer, Ask, DiaryKind, Ensemble, Event, Failure, Limits};
use crate::member::DiskShortage;
use crate::{DiskSpace, DiskUsage, PeerMessage, Reason};

const RESERVE: u64 = 1000;

/// Reports a full disk with `bytes_left` of the log's reserve. At zero, writes wait for space.
fn short(bytes_left: u64) -> Event {
    let waits = bytes_left == 0;
    let why = "reserving space for a segment failed: no space left".into();
    Event::DiskShort(Some(DiskShortage { bytes_left, reserve_bytes: RESERVE, waits, why }))
}

fn is_refused(answer: Option<&Result<Answer, Failure>>) -> bool {
    matches!(answer, Some(Err(Failure::NotApplied(Reason::NoSpace { reserve_bytes: RESERVE, .. }))))
}

fn ensemble(members: u64) -> Ensemble {
    Ensemble::new(members, Limits::default())
}

fn disk_full(ensemble: &Ensemble, seen_by: NodeId, member: NodeId) -> bool {
    let status = ensemble.seat(seen_by).status.as_ref().expect("a status exists");
    status.member(member).expect("the member exists").disk_full
}

#[test]
fn a_leader_hands_over_to_a_member_with_room_and_nothing_is_refused_there() {
    let mut ensemble = ensemble(3);
    let full = ensemble.leader();
    ensemble.done(full, &Ask::Put(b"a", 100));
    ensemble.step(full, short(900));
    ensemble.pass(Duration::from_millis(200));
    let next = ensemble.leader();
    assert_ne!(next, full);
    ensemble.done(full, &Ask::Put(b"b", 100));
    ensemble.pass(Duration::from_secs(5));
    assert_eq!(ensemble.leader(), next, "the new leader stays");
    let diary_lines = ensemble.diary_lines(full, DiaryKind::Space);
    assert!(
        diary_lines[0].contains("no space left") && diary_lines[0].contains("900 of 1000 bytes are left"),
        "{diary_lines:?}"
    );
    assert!(diary_lines[1].contains(&format!("transfers leadership to m{}", next.0)), "{diary_lines:?}");
    for seen_by in 1..=3 {
        for member in 1..=3 {
            assert_eq!(disk_full(&ensemble, NodeId(seen_by), NodeId(member)), member == full.0);
        }
    }
    ensemble.step(full, Event::DiskShort(None));
    ensemble.pass(Duration::from_millis(200));
    assert!(ensemble.diary_lines(full, DiaryKind::Space)[2].contains("disk has space again after 5"));
    assert!((1..=3).all(|member| !disk_full(&ensemble, next, NodeId(member))));
}

#[test]
fn where_all_disks_are_full_the_leader_stays_and_refuses_growth_until_one_has_room() {
    let mut ensemble = ensemble(3);
    let leader = ensemble.leader();
    let through = ensemble.follower();
    ensemble.done(through, &Ask::Put(b"a", 100));
    ensemble.done(through, &Ask::Put(b"b", 100));
    for id in (1..=3).map(NodeId).filter(|id| *id != leader).chain([leader]) {
        ensemble.step(id, short(900));
    }
    ensemble.pass(Duration::from_secs(3));
    assert_eq!(ensemble.leader(), leader, "no member has space to take over");
    assert!(is_refused(ensemble.ask(through, &Ask::Put(b"c", 100)).as_ref()));
    assert!(is_refused(ensemble.ask(leader, &Ask::Put(b"a", 200)).as_ref()));
    ensemble.done(through, &Ask::Put(b"a", 100));
    ensemble.done(through, &Ask::Essential(b"d"));
    ensemble.done(through, &Ask::Delete(b"b"));
    ensemble.pass(Duration::from_secs(1));
    assert_eq!(ensemble.seat(leader).status.as_ref().expect("a status exists").counters.no_space, 2);
    let one = ensemble.follower();
    ensemble.step(one, Event::DiskShort(None));
    ensemble.pass(Duration::from_secs(1));
    assert_eq!(ensemble.leader(), one, "the member with space leads");
    assert!(is_refused(ensemble.ask(through, &Ask::Put(b"c", 100)).as_ref()), "one disk is no majority");
    ensemble.step(leader, Event::DiskShort(None));
    ensemble.done(through, &Ask::Put(b"c", 100));
}

#[test]
fn a_single_member_accepts_only_shrinking_writes_below_half_of_the_reserve() {
    let mut ensemble = ensemble(1);
    let own = ensemble.leader();
    ensemble.done(own, &Ask::Put(b"a", 100));
    ensemble.done(own, &Ask::Grant(5, 1000));
    ensemble.step(own, short(500));
    ensemble.done(own, &Ask::Put(b"a", 100));
    ensemble.done(own, &Ask::Grant(5, 1000));
    assert!(is_refused(ensemble.ask(own, &Ask::Grant(6, 1000)).as_ref()), "a new lease grows the state");
    ensemble.step(own, short(499));
    assert!(is_refused(ensemble.ask(own, &Ask::Put(b"a", 100)).as_ref()), "a rewrite uses the reserve too");
    assert!(is_refused(ensemble.ask(own, &Ask::Grant(5, 1000)).as_ref()));
    ensemble.done(own, &Ask::Put(b"a", 50));
    ensemble.done(own, &Ask::Delete(b"a"));
    ensemble.pass(Duration::from_secs(3));
    assert_eq!(ensemble.seat(own).member.machine.state().leases().count(), 0, "leases expire");
    ensemble.step(own, Event::DiskShort(None));
    ensemble.done(own, &Ask::Put(b"a", 100));
}

#[test]
fn a_follower_whose_reserve_is_used_up_acknowledges_nothing_and_goes_on_in_order() {
    let mut ensemble = ensemble(3);
    let leader = ensemble.leader();
    let full = ensemble.follower();
    ensemble.done(leader, &Ask::Put(b"a", 100));
    ensemble.waiting.insert(full);
    ensemble.step(full, short(0));
    let held = ensemble.seat(full).durable;
    for _ in 0..20 {
        ensemble.done(leader, &Ask::Put(b"a", 100));
    }
    ensemble.pass(Duration::from_secs(1));
    // `take_turns` also asserts that each acknowledgement is durable.
    let matched = |ensemble: &Ensemble| {
        let status = ensemble.seat(leader).status.as_ref().expect("a status exists");
        status.member(full).expect("the member exists").matched
    };
    assert_eq!(matched(&ensemble), Some(held));
    assert!(ensemble.seat(leader).member.status().can_commit);
    ensemble.waiting.clear();
    ensemble.step(full, Event::DiskShort(None));
    ensemble.pass(Duration::from_secs(1));
    assert_eq!(matched(&ensemble), Some(ensemble.seat(leader).member.machine.applied().0));
    let diary_lines = ensemble.diary_lines(full, DiaryKind::Space).join("\n");
    assert!(
        diary_lines.contains("writes wait for space") && diary_lines.contains("waiting writes are done"),
        "{diary_lines}"
    );
}

#[test]
fn a_member_with_a_stalled_disk_queues_one_acknowledgement_per_write() {
    let mut ensemble = ensemble(3);
    let leader = ensemble.leader();
    let hung = ensemble.follower();
    ensemble.waiting.insert(hung);
    ensemble.done(leader, &Ask::Put(b"a", 100));
    ensemble.done(leader, &Ask::Put(b"a", 100));
    // The leader requests another acknowledgement at each heartbeat.
    ensemble.pass(Duration::from_secs(10));
    assert_eq!(ensemble.seat(hung).member.consensus.gated_messages(), 2);
    ensemble.waiting.clear();
    ensemble.pass(Duration::from_secs(1));
    let status = ensemble.seat(leader).status.as_ref().expect("a status exists");
    let matched = status.member(hung).expect("the member exists").matched;
    assert_eq!(matched, Some(ensemble.seat(leader).member.machine.applied().0));
}

#[test]
fn a_single_member_whose_reserve_is_used_up_answers_when_there_is_room_again() {
    let mut ensemble = ensemble(1);
    let own = ensemble.leader();
    ensemble.done(own, &Ask::Put(b"a", 100));
    ensemble.waiting.insert(own);
    ensemble.step(own, short(0));
    assert!(ensemble.ask(own, &Ask::Delete(b"a")).is_none(), "the deletion is not durable");
    ensemble.pass(Duration::from_secs(1));
    let status = ensemble.seat(own).member.status();
    assert!(status.can_read && !status.can_commit);
    ensemble.waiting.clear();
    ensemble.step(own, Event::DiskShort(None));
    assert!(matches!(ensemble.answers.remove(&ensemble.asked), Some(Ok(_))));
    assert!(ensemble.seat(own).member.status().can_commit);
}

#[test]
fn a_member_with_a_full_disk_campaigns_after_those_with_room() {
    let mut ensemble = ensemble(3);
    let leader = ensemble.leader();
    let full = ensemble.follower();
    ensemble.step(full, short(900));
    ensemble.cut(leader, true);
    ensemble.pass(Duration::from_secs(2));
    let next = (1..=3).map(NodeId).find(|id| *id != leader && *id != full).expect("there is a third");
    assert!(ensemble.seat(next).member.leader.is_active());
    // If the member with space lacks committed entries, the full member campaigns and then transfers the leadership.
    ensemble.done(next, &Ask::Essential(b"a"));
    let applied = ensemble.seat(next).member.machine.applied();
    ensemble.cut(next, true);
    ensemble.cut(leader, false);
    ensemble.pass(Duration::from_secs(10));
    assert!(
        ensemble.seat(leader).member.leader.is_active() && ensemble.seat(leader).member.machine.applied() > applied
    );
    assert!(ensemble.diary_lines(full, DiaryKind::Leader).len() == 1, "the full member led once to replicate its log");
}

#[test]
fn a_full_disk_repeats_snapshots_and_compacts_the_whole_log() {
    let mut ensemble = Ensemble::new(1, Limits { history_revisions: 4, ..Limits::default() });
    let own = ensemble.leader();
    ensemble.done(own, &Ask::Put(b"a", 5000));
    ensemble.unsaved.insert(own);
    ensemble.step(own, short(900));
    ensemble.pass(Duration::from_secs(10));
    let tried = ensemble.seat(own).snapshot_attempts.len();
    assert!((3..=5).contains(&tried), "at once, and every three seconds: {tried}");
    ensemble.unsaved.clear();
    ensemble.pass(Duration::from_secs(10));
    assert_eq!(ensemble.seat(own).snapshot_attempts.len(), tried + 1);
    let base = |ensemble: &Ensemble| ensemble.seat(own).member.raft().status().base.index;
    assert_eq!(base(&ensemble), ensemble.seat(own).member.machine.applied(), "nothing of the log is kept");
    // A deletion shrinks the snapshot only once the row has left the history.
    ensemble.done(own, &Ask::Delete(b"a"));
    ensemble.pass(Duration::from_secs(10));
    assert_eq!(ensemble.seat(own).snapshot_attempts.len(), tried + 1);
    for _ in 0..6 {
        ensemble.done(own, &Ask::Essential(b"b"));
    }
    ensemble.pass(Duration::from_secs(10));
    assert_eq!(ensemble.seat(own).snapshot_attempts.len(), tried + 2);
    ensemble.step(own, Event::DiskShort(None));
    ensemble.done(own, &Ask::Delete(b"b"));
    ensemble.pass(Duration::from_secs(10));
    assert_eq!(ensemble.seat(own).snapshot_attempts.len(), tried + 2, "a disk with space needs no early snapshot");
}

const SEGMENT: u64 = 160_000;

fn with_small_segments(members: u64) -> Ensemble {
    let limits = Limits { segment_bytes: SEGMENT, upgrade_settle: Duration::ZERO, ..Limits::default() };
    let mut ensemble = Ensemble::new(members, limits);
    ensemble.pass(Duration::from_secs(1));
    ensemble
}

/// A disk measurement with one segment of reserve. `log` and `free` are numbers of segments.
fn measured(log: u64, free: u64) -> Event {
    Event::DiskMeasured(DiskUsage {
        log_bytes: log * SEGMENT,
        reserve_bytes: SEGMENT,
        free_bytes: free * SEGMENT,
        ..DiskUsage::default()
    })
}

/// Rewrites one row until five segments are logged. Returns the bytes of history.
fn rewrite(ensemble: &mut Ensemble) -> u64 {
    let leader = ensemble.leader();
    for _ in 0..200 {
        ensemble.done(leader, &Ask::Put(b"a", 4_000));
    }
    ensemble.seat(leader).member.machine.state().history_bytes()
}

#[test]
fn the_smallest_disk_limits_the_history_and_has_earlier_snapshots() {
    let mut ensemble = with_small_segments(3);
    let leader = ensemble.leader();
    let small = ensemble.follower();
    ensemble.step(leader, measured(1, 1_000_000));
    ensemble.step(small, measured(1, 13));
    assert!((SEGMENT / 3..=SEGMENT).contains(&rewrite(&mut ensemble)));
    assert_eq!([leader, small].map(|id| ensemble.seat(id).snapshot_attempts.len()), [0, 3]);
    let purged_and_saved = |ensemble: &Ensemble| {
        let seat = ensemble.seat(small);
        (seat.member.raft().status().base.index, seat.snapshot_attempts.last().expect("a snapshot exists").last.index)
    };
    let (purged, saved) = purged_and_saved(&ensemble);
    assert!(purged < saved, "a start can fall back to the snapshot before");
    ensemble.step(small, measured(12, 2));
    rewrite(&mut ensemble);
    let (purged, saved) = purged_and_saved(&ensemble);
    assert_eq!(purged, saved, "the disk is nearly full");
    ensemble.step(small, measured(1, 1_000_000));
    ensemble.step(small, measured(1, 0));
    assert!(rewrite(&mut ensemble) > 5 * SEGMENT, "the disk has grown, and one low measurement costs no history");
}

#[test]
fn a_follower_with_a_full_disk_saves_the_state_without_its_history_although_its_log_stops() {
    let mut ensemble = with_small_segments(3);
    let leader = ensemble.leader();
    let full = ensemble.follower();
    rewrite(&mut ensemble);
    // The follower's first snapshot holds all history, and fails only after the reserve is used up.
    let member = &mut ensemble.seats.get_mut(&full).expect("the member exists").member;
    member.storage.snapshots.request_now();
    assert!((0..2).any(|_| member.drain(ensemble.now).save_snapshot.is_some()));
    ensemble.step(full, short(900));
    ensemble.pass(Duration::from_millis(200));
    ensemble.waiting.insert(full);
    ensemble.step(full, short(0));
    ensemble.done(leader, &Ask::Put(b"b", 100));
    ensemble.pass(Duration::from_millis(200));
    ensemble.step(full, Event::SnapshotFailed { why: "no space left".into() });
    ensemble.pass(Duration::from_millis(200));
    let (_, saved) = ensemble.seat(full).snapshot.as_ref().expect("a snapshot exists");
    assert!((1..=SEGMENT / 16).contains(&saved.history_bytes()));
    for line in ["disk full", "cannot write a snapshot"] {
        assert!(ensemble.seat(full).diary.iter().any(|entry| entry.is_warning() && entry.text.starts_with(line)));
    }
}

#[test]
fn a_deletion_on_a_full_disk_makes_room_without_a_further_request() {
    let mut ensemble = with_small_segments(1);
    let own = ensemble.leader();
    ensemble.done(own, &Ask::Put(b"a", 50_000));
    ensemble.step(own, short(900));
    ensemble.done(own, &Ask::Delete(b"a"));
    ensemble.pass(Duration::from_secs(1));
    let (_, saved) = ensemble.seat(own).snapshot.as_ref().expect("a snapshot exists");
    assert!(saved.snapshot().map(|block| block.len()).sum::<usize>() < 1_000);
}

#[test]
fn the_disk_of_a_member_without_a_vote_costs_no_history() {
    let mut ensemble = with_small_segments(1);
    let own = ensemble.leader();
    let from = NodeId(9);
    ensemble.step(own, Event::Connected(from));
    let room = Some(DiskSpace { bytes_left: 0, reserve_bytes: RESERVE, waits: true });
    for message in [PeerMessage::HistoryRoom { bytes: 1 }, PeerMessage::Space { room }] {
        ensemble.step(own, Event::Peer { from, message });
    }
    assert!(rewrite(&mut ensemble) > 5 * SEGMENT);
}

#[test]
fn purged_segments_are_no_room_for_snapshots() {
    let mut ensemble = with_small_segments(1);
    let own = ensemble.leader();
    ensemble.done(own, &Ask::Put(b"a", 50_000));
    for (free_bytes, keeps_one) in [(160_000, false), (140_000, true)] {
        ensemble.step(
            own,
            Event::DiskMeasured(DiskUsage { reserve_bytes: 9 * SEGMENT, free_bytes, ..DiskUsage::default() }),
        );
        assert_eq!(ensemble.seat(own).member.storage.disks.budget().keeps_one_snapshot, keeps_one);
    }
}
