//! Tests of state repair: a diverged member detects the mismatch, stops serving, replaces its state, and serves again.

use std::time::Duration;

use state::Damage;

use super::log_memory::hash;
use super::{Ask, DiaryKind, Ensemble, Event, Failure, Limits, NodeId, RequestTag, TABLE};
use crate::Reason;
use crate::member::repair::digests::Divergence;

/// Flips one bit of a row on this member.
pub(super) fn damage(ensemble: &mut Ensemble, id: NodeId, key: &[u8]) {
    let member = &mut ensemble.seats.get_mut(&id).expect("the member exists").member;
    assert!(member.damage(TABLE, key, 3, Damage::Divergence), "the bit exists");
}

/// Runs `before`, damages a follower's state, and checks the repair while clients write.
fn check(limits: Limits, before: impl FnOnce(&mut Ensemble)) {
    let mut ensemble = Ensemble::new(3, limits);
    let leader = ensemble.leader();
    let victim = ensemble.follower();
    for number in 0..20u64 {
        ensemble.done(leader, &Ask::Put(&number.to_le_bytes(), 200));
    }
    before(&mut ensemble);
    damage(&mut ensemble, victim, &7u64.to_le_bytes());
    let wrong = hash(&ensemble, victim);

    // The next digest reveals the damage, and the follower stops serving.
    ensemble.done(leader, &Ask::Put(b"next", 10));
    let mut waited = Duration::ZERO;
    while ensemble.diary_lines(victim, DiaryKind::Divergence).is_empty() {
        ensemble.pass(Duration::from_millis(10));
        waited += Duration::from_millis(10);
        assert!(waited < Duration::from_secs(1), "a difference is noticed within a second");
    }
    ensemble.done(leader, &Ask::Put(b"meanwhile", 10));
    ensemble.pass(Duration::from_secs(12));

    assert_eq!(ensemble.diary_lines(victim, DiaryKind::Divergence).len(), 1);
    assert_eq!(ensemble.diary_lines(victim, DiaryKind::Repaired).len(), 1, "{:?}", ensemble.seat(victim).diary);
    assert_eq!(hash(&ensemble, victim), hash(&ensemble, leader));
    assert_ne!(hash(&ensemble, victim), wrong);
    assert_eq!(ensemble.seat(victim).member.machine.state().recompute_hash(), hash(&ensemble, victim));
    let published = ensemble.seat(victim).published.as_ref().expect("the member serves again");
    assert_eq!(published.state.hash(), hash(&ensemble, leader));
    let status = ensemble.seat(victim).status.as_ref().expect("a status exists");
    assert!(!status.diverged && status.can_read && status.counters.healed == 1);
    // The snapshot on the follower's disk is correct too.
    let (_, kept) = ensemble.seat(victim).snapshot.as_ref().expect("a snapshot was written at once");
    assert_eq!(kept.recompute_hash(), kept.hash());
    assert!(kept.get(TABLE, &7u64.to_le_bytes()).is_some());
    ensemble.pass(Duration::from_secs(1));
    ensemble.done(leader, &Ask::Put(b"after", 10));
    assert_eq!(hash(&ensemble, victim), hash(&ensemble, leader));
}

#[test]
fn a_state_is_repaired_when_no_member_has_a_snapshot_yet() {
    check(Limits::default(), |_| ());
}

#[test]
fn a_state_is_repaired_when_the_logs_are_compacted() {
    // A snapshot follows every few entries, so the damaged state reaches the disk and the log is compacted.
    check(Limits { snapshot_log_bytes: 600, ..Limits::default() }, |ensemble| {
        let leader = ensemble.leader();
        for number in 0..50u64 {
            ensemble.done(leader, &Ask::Put(&number.to_le_bytes(), 200));
        }
    });
}

#[test]
fn a_state_is_repaired_when_the_replay_takes_several_turns() {
    check(Limits { entry_bytes: 500, ..Limits::default() }, |ensemble| {
        let leader = ensemble.leader();
        for number in 0..200u64 {
            ensemble.done(leader, &Ask::Put(&(number % 20).to_le_bytes(), 200));
        }
    });
}

#[test]
fn a_member_under_repair_serves_no_client_and_does_not_campaign() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let victim = ensemble.follower();
    ensemble.done(leader, &Ask::Put(b"key", 10));
    damage(&mut ensemble, victim, b"key");
    // The member loses its connections when it detects the divergence, so the repair cannot finish.
    let index = ensemble.seat(leader).member.machine.applied().0;
    let hash = hash(&ensemble, leader);
    ensemble.done(leader, &Ask::Put(b"key", 10));
    let divergence = Divergence { index, own: !hash, others: hash };
    let now = ensemble.now;
    let member = &mut ensemble.seats.get_mut(&victim).expect("the member exists").member;
    member.diverged(now, divergence);
    member.connections.clear_connected();
    let published = ensemble.seat(victim).published.as_ref().map(|published| published.index);
    for _ in 0..20 {
        let answer = ensemble.ask(victim, &Ask::Put(b"other", 1));
        assert_eq!(answer, Some(Err(Failure::NotApplied(Reason::Diverged))));
        ensemble.done(leader, &Ask::Put(b"key", 10));
        ensemble.pass(Duration::from_millis(100));
        assert_eq!(ensemble.leader(), leader);
    }
    let seat = ensemble.seat(victim);
    assert_eq!(seat.published.as_ref().map(|published| published.index), published, "nothing wrong is published");
    let status = seat.status.as_ref().expect("a status exists");
    assert!(status.diverged && !status.can_read && !status.can_commit);
    assert!(ensemble.diary_lines(victim, DiaryKind::Campaign).is_empty());
}

#[test]
fn a_member_under_repair_that_is_made_leader_transfers_the_leadership() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let victim = ensemble.follower();
    ensemble.done(leader, &Ask::Put(b"key", 10));
    damage(&mut ensemble, victim, b"key");
    let index = ensemble.seat(leader).member.machine.applied().0;
    let right = hash(&ensemble, leader);
    let divergence = Divergence { index, own: !right, others: right };
    let now = ensemble.now;
    ensemble.seats.get_mut(&victim).expect("the member exists").member.diverged(now, divergence);
    ensemble.step(leader, Event::Lead { tag: RequestTag(1 << 32), to: Some(victim) });
    ensemble.pass(Duration::from_secs(8));
    assert!(!ensemble.diary_lines(victim, DiaryKind::Campaign).is_empty(), "the member was made leader");
    let after = ensemble.leader();
    ensemble.done(after, &Ask::Put(b"after", 10));
    ensemble.pass(Duration::from_millis(200));
    assert_eq!(ensemble.diary_lines(victim, DiaryKind::Repaired).len(), 1);
    assert_eq!(hash(&ensemble, victim), hash(&ensemble, leader));
}

#[test]
fn two_members_under_repair_do_not_pass_the_leadership_back_and_forth() {
    let mut ensemble = Ensemble::new(5, Limits::default());
    let first = ensemble.leader();
    let leader = NodeId(5);
    ensemble.step(first, Event::Lead { tag: RequestTag(1 << 31), to: Some(leader) });
    ensemble.pass(Duration::from_secs(1));
    ensemble.done(leader, &Ask::Put(b"key", 10));
    // Raft on each victim would choose the other victim as successor.
    let victims = [NodeId(1), NodeId(2)];
    let index = ensemble.seat(leader).member.machine.applied().0;
    let right = hash(&ensemble, leader);
    let now = ensemble.now;
    for &victim in &victims {
        damage(&mut ensemble, victim, b"key");
        let divergence = Divergence { index, own: !right, others: right };
        ensemble.seats.get_mut(&victim).expect("the member exists").member.diverged(now, divergence);
    }
    ensemble.step(leader, Event::Lead { tag: RequestTag(1 << 32), to: Some(victims[0]) });
    ensemble.pass(Duration::from_secs(8));
    let after = ensemble.leader();
    assert!(
        !victims.contains(&after) || ensemble.diary_lines(after, DiaryKind::Repaired).len() == 1,
        "{after} cannot lead"
    );
    ensemble.done(after, &Ask::Put(b"after", 10));
    for victim in victims {
        assert_eq!(ensemble.diary_lines(victim, DiaryKind::Repaired).len(), 1, "{victim}");
    }
}

#[test]
fn a_member_under_repair_leads_briefly_if_only_it_has_the_whole_log() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let victim = ensemble.follower();
    let late = *ensemble.seats.keys().find(|id| ![leader, victim].contains(id)).expect("there are three");
    ensemble.done(leader, &Ask::Put(b"key", 10));
    ensemble.cut(late, true);
    ensemble.done(leader, &Ask::Put(b"missed by one", 10));
    damage(&mut ensemble, victim, b"key");
    let index = ensemble.seat(leader).member.machine.applied().0;
    let right = hash(&ensemble, leader);
    let divergence = Divergence { index, own: !right, others: right };
    let now = ensemble.now;
    ensemble.seats.get_mut(&victim).expect("the member exists").member.diverged(now, divergence);
    ensemble.cut(leader, true);
    ensemble.cut(late, false);
    ensemble.pass(Duration::from_secs(20));
    ensemble.done(late, &Ask::Put(b"after", 10));
    ensemble.pass(Duration::from_millis(200));
    assert_eq!(ensemble.diary_lines(victim, DiaryKind::Repaired).len(), 1);
    assert_eq!(hash(&ensemble, victim), hash(&ensemble, late));
    assert!(ensemble.seat(late).member.machine.state().get(TABLE, b"missed by one").is_some());
}

#[test]
fn a_diverged_leader_steps_down_and_is_repaired() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let victim = ensemble.leader();
    for number in 0..20u64 {
        ensemble.done(victim, &Ask::Put(&number.to_le_bytes(), 200));
    }
    damage(&mut ensemble, victim, &7u64.to_le_bytes());

    // No write follows. The idle leader repeats its digest, and both followers have another hash.
    ensemble.pass(Duration::from_secs(1));
    assert_eq!(ensemble.diary_lines(victim, DiaryKind::Divergence).len(), 1, "detection takes under a second");
    ensemble.pass(Duration::from_secs(12));
    let leader = ensemble.leader();
    assert_ne!(leader, victim);
    assert_eq!(ensemble.diary_lines(victim, DiaryKind::Repaired).len(), 1, "{:?}", ensemble.seat(victim).diary);
    ensemble.done(victim, &Ask::Put(b"after", 10));
    ensemble.pass(Duration::from_secs(1));
    for id in (1..=3).map(NodeId) {
        let sound = ensemble.seat(id).member.machine.state().recompute_hash();
        assert_eq!((hash(&ensemble, id), sound), (hash(&ensemble, leader), hash(&ensemble, leader)));
        let status = ensemble.seat(id).status.as_ref().expect("a status exists");
        assert!(!status.diverged && status.can_read);
        assert_eq!(status.counters.healed, u64::from(id == victim), "only the diverged member is repaired");
        assert_eq!(ensemble.diary_lines(id, DiaryKind::Divergence).len(), usize::from(id == victim));
    }
}

#[test]
fn a_leader_that_is_wrong_soon_gives_up_a_successor_that_hangs() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let victim = ensemble.leader();
    let hung = ensemble.follower();
    ensemble.done(victim, &Ask::Put(b"key", 10));
    // The follower's messages are dropped while its connections stay open.
    ensemble.away.push(hung);
    let index = ensemble.seat(victim).member.machine.applied().0;
    let own = hash(&ensemble, victim);
    let divergence = Divergence { index, own, others: !own };
    let now = ensemble.now;
    ensemble.seats.get_mut(&victim).expect("the member exists").member.diverged(now, divergence);
    ensemble.pass(Duration::from_secs(2));
    assert!(![victim, hung].contains(&ensemble.leader()));
}

#[test]
fn no_member_copies_a_state_that_only_the_leader_has() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let followers: Vec<NodeId> = (1..=3).map(NodeId).filter(|id| *id != leader).collect();
    let [witness, third] = followers[..] else { unreachable!("two of three follow") };
    ensemble.done(leader, &Ask::Put(b"key", 10));
    let sound = hash(&ensemble, leader);
    ensemble.cut(third, true);
    damage(&mut ensemble, leader, b"key");

    // Neither hash has a majority, so the follower stops serving but keeps its state.
    ensemble.pass(Duration::from_secs(3));
    assert_eq!(hash(&ensemble, witness), sound);
    assert_eq!(ensemble.diary_lines(witness, DiaryKind::Divergence).len(), 1);
    let status = ensemble.seat(witness).status.as_ref().expect("a status exists");
    assert!(status.diverged && !status.can_read && status.counters.healed == 0);
    assert!(ensemble.diary_lines(leader, DiaryKind::Divergence).is_empty());

    // The third member's hash decides the dispute.
    ensemble.cut(third, false);
    ensemble.pass(Duration::from_secs(15));
    assert_eq!(ensemble.diary_lines(leader, DiaryKind::Divergence).len(), 1);
    assert_eq!(ensemble.diary_lines(leader, DiaryKind::Repaired).len(), 1, "{:?}", ensemble.seat(leader).diary);
    for id in (1..=3).map(NodeId) {
        assert_eq!(hash(&ensemble, id), sound);
        let status = ensemble.seat(id).status.as_ref().expect("a status exists");
        assert!(!status.diverged && status.can_read, "{id} serves");
        assert_eq!(status.counters.healed, u64::from(id == leader));
    }
}

#[test]
fn of_two_the_leader_is_right() {
    let mut ensemble = Ensemble::new(2, Limits::default());
    let leader = ensemble.leader();
    let victim = ensemble.follower();
    ensemble.done(leader, &Ask::Put(b"key", 10));
    damage(&mut ensemble, victim, b"key");
    ensemble.pass(Duration::from_secs(12));
    assert_eq!(ensemble.diary_lines(victim, DiaryKind::Repaired).len(), 1);
    assert_eq!(hash(&ensemble, victim), hash(&ensemble, leader));
    assert_eq!(ensemble.leader(), leader);
}

#[test]
fn a_memory_error_is_repaired_from_the_local_disk_even_without_peers() {
    for members in [1, 3] {
        let mut ensemble = Ensemble::new(members, Limits { snapshot_log_bytes: 2_000, ..Limits::default() });
        let victim = ensemble.leader();
        for number in 0..40u64 {
            ensemble.done(victim, &Ask::Put(&number.to_le_bytes(), 200));
        }
        let (meta, state) = ensemble.seat(victim).snapshot.clone().expect("a snapshot exists");
        let right = hash(&ensemble, victim);
        let member = &mut ensemble.seats.get_mut(&victim).expect("the member exists").member;
        assert!(member.damage(TABLE, &7u64.to_le_bytes(), 3, Damage::Decay), "the bit exists");
        assert!(
            hash(&ensemble, victim) == right && ensemble.seat(victim).member.machine.state().recompute_hash() != right
        );

        ensemble.step(victim, Event::Decayed);
        ensemble.step(victim, Event::Barrier { tag: RequestTag(1 << 32) });
        assert_eq!(ensemble.answers.remove(&(1 << 32)), Some(Err(Failure::NotApplied(Reason::Diverged))));
        assert!(ensemble.seat(victim).status.as_ref().expect("a status exists").diverged);
        ensemble.step(victim, Event::SnapshotReceived { meta, state: Box::new(state) });
        ensemble.pass(Duration::from_secs(1));
        assert_eq!(ensemble.diary_lines(victim, DiaryKind::Repaired).len(), 1, "{:?}", ensemble.seat(victim).diary);
        let leader = ensemble.leader();
        ensemble.done(leader, &Ask::Put(b"after", 10));
        ensemble.pass(Duration::from_millis(200));
        let repaired = ensemble.seat(victim).member.machine.state();
        assert_eq!((repaired.recompute_hash(), repaired.hash()), (hash(&ensemble, leader), hash(&ensemble, leader)));
        assert!(repaired.get(TABLE, &7u64.to_le_bytes()).is_some());
    }
}
