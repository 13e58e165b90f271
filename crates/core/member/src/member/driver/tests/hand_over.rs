//! Tests of the requests that a stall, a pause or a planned change of the leader interrupts. None of them may fail.

use std::time::Duration;

use bytes::Bytes;
use raft::{Lane, NodeId};

use super::{Answer, Ask, Ensemble, Event, Limits, RequestTag, SHELF, STREAM};
use crate::{MembershipChange, StreamId, Timing};

const TICK: Duration = Duration::from_millis(10);

impl Ensemble {
    /// The leader among the members that run.
    fn running_leader(&self) -> NodeId {
        let leads = |id: &NodeId| !self.paused.contains_key(id) && self.seat(*id).member.leader.is_active();
        self.seats.keys().copied().find(leads).expect("a running member leads")
    }

    /// Sends a write that gets no reply at once, and returns its tag.
    fn begin_write(&mut self, through: NodeId, key: &[u8]) -> u64 {
        assert_eq!(self.ask(through, &Ask::Put(key, 1)), None);
        self.asked
    }

    /// Checks that these requests have succeeded, and that `revision` counts each write once.
    fn assert_done(&mut self, tags: &[u64], revision: u64) {
        for tag in tags {
            assert_eq!(self.answers.remove(tag), Some(Ok(Answer::Decided(Bytes::from_static(b"done")))), "{tag}");
        }
        assert_eq!(self.seat(self.running_leader()).member.status().revision, revision);
    }

    fn revision(&self) -> u64 {
        self.seat(self.leader()).member.status().revision
    }

    fn followers(&self) -> Vec<NodeId> {
        self.seats.keys().copied().filter(|id| *id != self.leader()).collect()
    }
}

#[test]
fn a_leader_stays_through_a_short_pause() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let follower = ensemble.follower();
    let term = ensemble.seat(leader).member.status().term;
    ensemble.paused.insert(leader, Vec::new());
    ensemble.pass(Duration::from_millis(700));
    assert_eq!(ensemble.seat(follower).member.status().leader, Some(leader));

    ensemble.wake(leader);
    ensemble.pass(Duration::from_secs(3));
    assert_eq!(ensemble.seat(follower).member.status().term, term);
}

#[test]
fn a_leader_stays_through_a_short_stall_of_its_disk_and_leaves_after_a_long_one() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    ensemble.waiting.insert(leader);
    for _ in 0..45 {
        ensemble.done(leader, &Ask::Put(b"key", 1));
        ensemble.pass(TICK * 10);
    }
    assert_eq!(ensemble.leader(), leader);

    ensemble.pass(Duration::from_secs(1));
    assert_ne!(ensemble.leader(), leader);
}

#[test]
fn a_leader_whose_stalled_disk_holds_requests_back_leaves_early() {
    let mut ensemble = Ensemble::new(3, Limits { peer_queue_bytes: 128 * 1024, ..Limits::default() });
    let leader = ensemble.leader();
    let revision = ensemble.revision();
    ensemble.waiting.insert(leader);
    ensemble.done(leader, &Ask::Put(b"large", 100_000));
    let held = ensemble.begin_write(ensemble.follower(), b"key");

    ensemble.pass(Timing::default().election_min);
    assert_ne!(ensemble.leader(), leader);
    ensemble.assert_done(&[held], revision + 2);
}

#[test]
fn a_leader_commits_and_answers_before_it_hands_over() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let [successor, third] = ensemble.followers()[..] else { panic!("there are two followers") };
    let revision = ensemble.revision();
    // Only the successor has the entry on its disk.
    ensemble.waiting.extend([leader, third]);
    let accepted = ensemble.begin_write(third, b"first");
    ensemble.step(leader, Event::Lead { tag: RequestTag(99), to: Some(successor) });
    let later = [ensemble.begin_write(third, b"second"), ensemble.begin_write(leader, b"third")];
    assert_eq!(ensemble.leader(), leader);

    ensemble.waiting.clear();
    ensemble.pass(TICK);
    assert_eq!(ensemble.leader(), successor);
    ensemble.assert_done(&[accepted, later[0], later[1]], revision + 3);
}

#[test]
fn a_leader_that_removes_itself_leaves_no_write_in_flight() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let follower = ensemble.follower();
    let revision = ensemble.revision();
    let now = ensemble.now;
    let removal = Event::Change { tag: RequestTag(999), change: MembershipChange::Remove { id: leader } };
    ensemble.seats.get_mut(&leader).expect("the member exists").member.step(now, removal);

    // One write reaches the leader in each turn of the change.
    let mut tags = Vec::new();
    for tag in 100..110 {
        let request = Ask::Put(b"key", 1).encode();
        let submit = Event::Submit { tag: RequestTag(tag), protocol: SHELF, client: 0, stream: STREAM, request };
        ensemble.seats.get_mut(&follower).expect("the member exists").member.step(now, submit);
        ensemble.take_turns();
        tags.push(tag);
    }

    ensemble.pass(TICK * 20);
    ensemble.assert_done(&tags, revision + 10);
}

#[test]
fn a_leader_finishes_a_request_of_several_steps_before_it_hands_over() {
    let mut ensemble = Ensemble::new(3, Limits { step_rows: 256, ..Limits::default() });
    let leader = ensemble.leader();
    let now = ensemble.now;
    let request = Ask::Spread(20_000).encode();
    let submit = Event::Submit { tag: RequestTag(1), protocol: SHELF, client: 0, stream: STREAM, request };
    ensemble.seats.get_mut(&leader).expect("the member exists").member.step(now, submit);
    ensemble.take_turns();
    assert!(ensemble.answers.is_empty());

    ensemble.step(leader, Event::Resign);
    ensemble.pass(Timing::default().election_min);
    assert_ne!(ensemble.leader(), leader);
    assert_eq!(ensemble.answers.remove(&1), Some(Ok(Answer::Decided(Bytes::from_static(b"done")))));
}

#[test]
fn overlapping_requests_of_several_steps_delay_a_hand_over_only_by_those_that_have_begun() {
    let mut ensemble = Ensemble::new(3, Limits { step_rows: 256, ..Limits::default() });
    let leader = ensemble.leader();
    let now = ensemble.now;
    let member = &mut ensemble.seats.get_mut(&leader).expect("the member exists").member;
    // Three streams with requests of different lengths, so that one is always under way.
    for tag in 0..30 {
        let request = Ask::Spread([700, 1100, 1300][tag % 3]).encode();
        let stream = StreamId(1 + tag as u64 % 3);
        member.step(now, Event::Submit { tag: RequestTag(tag as u64), protocol: SHELF, client: 0, stream, request });
    }
    ensemble.take_turns();

    ensemble.seats.get_mut(&leader).expect("the member exists").member.step(now, Event::Resign);
    while ensemble.seat(leader).member.leader.is_active() {
        ensemble.take_turns();
        assert!(ensemble.answers.len() <= 3, "the leader has begun further requests");
    }

    ensemble.pass(Timing::default().election_min);
    assert_eq!(ensemble.answers.values().filter(|answer| answer.is_ok()).count(), 30);
}

#[test]
fn a_request_that_a_paused_leader_never_read_goes_to_its_successor_at_once() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let first = ensemble.leader();
    let follower = ensemble.follower();
    let revision = ensemble.revision();
    ensemble.paused.insert(first, Vec::new());
    let unread = ensemble.begin_write(follower, b"key");
    ensemble.pass(Timing::default().election_max + TICK * 2);
    ensemble.assert_done(&[unread], revision + 1);

    ensemble.wake(first);
    ensemble.pass(Duration::from_secs(1));
    ensemble.assert_done(&[], revision + 1);
}

#[test]
fn a_deposed_leader_answers_for_an_entry_that_its_successor_commits_and_declines_a_lost_one() {
    for through_leader in [false, true] {
        let mut ensemble = Ensemble::new(3, Limits::default());
        let first = ensemble.leader();
        let followers = ensemble.followers();
        let through = if through_leader { first } else { followers[0] };
        let revision = ensemble.revision();

        // The followers get the first entry, but the leader learns nothing of that. The second entry reaches nobody.
        ensemble.waiting.extend(&followers);
        let committed = ensemble.begin_write(through, b"first");
        ensemble.stalled_lanes.extend(followers.iter().map(|to| (first, *to, Lane::Bulk)));
        let lost = ensemble.begin_write(through, b"second");
        ensemble.paused.insert(first, Vec::new());
        ensemble.waiting.clear();
        ensemble.stalled_lanes.clear();
        ensemble.pass(Duration::from_secs(3));
        assert!(!ensemble.answers.contains_key(&committed), "only the former leader has the reply");

        ensemble.wake(first);
        ensemble.pass(Duration::from_secs(1));
        assert_ne!(ensemble.leader(), first);
        ensemble.assert_done(&[committed, lost], revision + 2);
    }
}
