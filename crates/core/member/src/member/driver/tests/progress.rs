//! Tests of links and disks that stall while heartbeats go on.

use std::time::Duration;

use raft::{Lane, NodeId};
use state::State;

use super::{Ask, Ensemble, Event, Failure, Limits, Member, SPECS, protocols};
use crate::{DiaryKind, FindingKind, PeerMessage, ProgressReport, Reason, Status};

const SECOND: Duration = Duration::from_secs(1);
const PUT: Ask<'static> = Ask::Put(b"key", 8);

/// Starts members. The first returned ID is the leader's.
fn start<const N: usize>() -> (Ensemble, [NodeId; N]) {
    let mut ensemble = Ensemble::new(N as u64, Limits::default());
    ensemble.pass(SECOND);
    let mut ids: Vec<NodeId> = ensemble.seats.keys().copied().collect();
    ids.sort_by_key(|id| *id != ensemble.leader());
    (ensemble, ids.try_into().unwrap())
}

impl Ensemble {
    fn shown(&self, id: NodeId) -> &Status {
        self.seat(id).status.as_ref().unwrap()
    }

    fn found_by(&self, id: NodeId) -> Vec<(NodeId, FindingKind)> {
        self.shown(id).findings.iter().map(|finding| (finding.member, finding.kind)).collect()
    }

    /// Submits ten writes, each of which takes `time` on every disk.
    fn sync_slowly(&mut self, time: Duration) {
        for _ in 0..10 {
            self.waiting = self.seats.keys().copied().collect();
            self.ask(NodeId(1), &PUT);
            self.pass(time);
            self.waiting.clear();
            self.take_turns();
        }
    }
}

#[test]
fn a_leader_whose_entries_reach_no_quorum_lets_another_member_win() {
    let (mut ensemble, [leader, one, other]) = start();
    ensemble.stalled_lanes = vec![(leader, one, Lane::Bulk), (leader, other, Lane::Bulk)];
    assert_eq!(ensemble.ask(leader, &PUT), None);
    ensemble.pass(3 * SECOND);
    assert_ne!(ensemble.leader(), leader);
    ensemble.done(one, &PUT);
    assert!(ensemble.diary_lines(leader, DiaryKind::StepDown)[0].ends_with("its entries reach no quorum"));
    assert_eq!(ensemble.found_by(leader), [one, other].map(|id| (id, FindingKind::GetsNoEntries)));
}

#[test]
fn a_leader_waits_longer_if_an_election_needs_a_silent_voter() {
    let (mut ensemble, [leader, one, other]) = start();
    ensemble.cut(other, true);
    ensemble.stalled_lanes = vec![(leader, one, Lane::Bulk)];
    ensemble.ask(leader, &PUT);
    for step_downs in [0, 1] {
        ensemble.pass(8 * SECOND);
        assert_eq!(ensemble.diary_lines(leader, DiaryKind::StepDown).len(), step_downs);
    }
}

#[test]
fn a_leader_stays_while_a_long_entry_arrives() {
    let (mut ensemble, [leader, one, other]) = start();
    ensemble.stalled_lanes = vec![(leader, one, Lane::Bulk), (leader, other, Lane::Bulk)];
    ensemble.ask(leader, &PUT);
    for _ in 0..40 {
        ensemble.step(one, Event::Receiving(leader));
        ensemble.pass(SECOND / 2);
    }
    assert_eq!(ensemble.diary_lines(leader, DiaryKind::StepDown), [""; 0]);
}

#[test]
fn slow_disks_on_all_members_cause_no_election_and_prevent_none() {
    let (mut ensemble, [leader, one, _]) = start();
    let term = ensemble.shown(leader).term;
    ensemble.sync_slowly(3 * SECOND);
    assert_eq!((ensemble.shown(leader).term, ensemble.found_by(leader)), (term, vec![]));
    assert_eq!(ensemble.diary_lines(leader, DiaryKind::Transfer), [""; 0]);
    ensemble.away.push(leader);
    ensemble.sync_slowly(3 * SECOND);
    assert!(ensemble.shown(one).can_commit && ensemble.shown(one).term <= term + 2, "{:?}", ensemble.shown(one));
}

#[test]
fn a_leader_with_a_stalled_disk_hands_over_and_soon_sends_its_clients_away() {
    let (mut ensemble, [leader, one, _]) = start();
    ensemble.waiting.insert(leader);
    ensemble.done(one, &PUT);
    ensemble.pass(SECOND);
    ensemble.done(one, &PUT);
    ensemble.pass(3 * SECOND);
    assert_eq!(ensemble.leader(), leader, "the followers commit without this disk");

    ensemble.pass(2 * SECOND);
    assert_ne!(ensemble.leader(), leader);
    ensemble.done(one, &PUT);
    ensemble.pass(3 * SECOND);
    assert!(ensemble.shown(leader).is_behind());
}

#[test]
fn stalled_disks_of_a_quorum_are_named_and_the_leader_serves_reads() {
    let (mut ensemble, [leader, one, other]) = start();
    ensemble.waiting = [one, other].into();
    ensemble.ask(leader, &PUT);
    ensemble.pass(15 * SECOND);
    assert_eq!(ensemble.found_by(leader), [one, other].map(|id| (id, FindingKind::DiskStalled)));
    assert!(ensemble.shown(leader).can_read && !ensemble.shown(leader).can_commit);
    ensemble.waiting.clear();
    ensemble.pass(SECOND);
    assert_eq!(ensemble.found_by(leader), []);
}

#[test]
fn a_follower_without_entries_shows_no_leader_until_it_has_caught_up() {
    let (mut ensemble, [leader, follower, _]) = start();
    ensemble.stalled_lanes = vec![(leader, follower, Lane::Bulk)];
    ensemble.done(leader, &PUT);
    ensemble.pass(2 * SECOND);
    for _ in 0..8 {
        assert_eq!((ensemble.shown(follower).leader, ensemble.shown(follower).can_read), (None, false));
        assert!(ensemble.shown(follower).is_behind());
        // A new connection is no progress.
        ensemble.cut(follower, true);
        ensemble.cut(follower, false);
        ensemble.pass(SECOND);
    }
    assert_eq!(ensemble.found_by(leader), [(follower, FindingKind::GetsNoEntries), (follower, FindingKind::Behind)]);
    assert_eq!(ensemble.ask(follower, &PUT), Some(Err(Failure::NotApplied(Reason::NoLeader))));
    ensemble.stalled_lanes.clear();
    ensemble.pass(SECOND);
    assert_eq!((ensemble.shown(follower).leader, ensemble.found_by(leader)), (Some(leader), vec![]));
}

#[test]
fn a_follower_counts_its_lag_through_short_silences_of_the_leader() {
    let (mut ensemble, [leader, follower, _]) = start();
    ensemble.stalled_lanes = vec![(leader, follower, Lane::Bulk)];
    ensemble.done(leader, &PUT);
    // A slow link delivers its heartbeats in bursts.
    for _ in 0..5 {
        ensemble.pass(SECOND / 2);
        ensemble.stalled_lanes.push((leader, follower, Lane::Control));
        ensemble.pass(SECOND * 3 / 2);
        ensemble.stalled_lanes.pop();
    }
    ensemble.pass(SECOND / 2);
    assert!(ensemble.found_by(follower).contains(&(follower, FindingKind::Behind)));
}

#[test]
fn a_follower_whose_requests_or_keepalives_do_not_arrive_shows_no_leader() {
    for lane in [Lane::Control, Lane::Bulk] {
        let (mut ensemble, [leader, follower, _]) = start();
        ensemble.stalled_lanes = vec![(follower, leader, lane)];
        ensemble.pass(SECOND * 3 / 2);
        assert_eq!(ensemble.shown(follower).leader, None, "{lane:?}");
        ensemble.pass(SECOND);
        ensemble.stalled_lanes.clear();
        ensemble.pass(SECOND);
        assert_eq!(ensemble.shown(follower).leader, Some(leader), "{lane:?}");
        assert_eq!(ensemble.found_by(leader) == [(follower, FindingKind::SendsNoRequests)], lane == Lane::Bulk);
    }
}

#[test]
fn a_follower_that_loses_its_pre_votes_does_not_show_the_silent_leader_again() {
    let (mut ensemble, [leader, follower, ..]) = start::<5>();
    ensemble.stalled_lanes = vec![(leader, follower, Lane::Control), (leader, follower, Lane::Bulk)];
    for _ in 0..3 {
        ensemble.pass(SECOND * 3 / 2);
        assert_eq!((ensemble.shown(follower).leader, ensemble.leader()), (None, leader));
    }
}

#[test]
fn the_leader_names_a_member_that_starts_from_an_old_disk() {
    let (mut ensemble, [leader, follower, _]) = start();
    let old = &ensemble.seat(follower).member;
    let log = ensemble.seat(follower).log.clone();
    let recovered = log.recovered(&old.environment.options.limits);
    let options = old.environment.options.clone();
    ensemble.done(leader, &PUT);
    ensemble.pass(SECOND);
    ensemble.cut(follower, true);
    let member = Member::restore(options, protocols(), recovered, State::new(&SPECS), ensemble.now, 1);
    ensemble.seats.get_mut(&follower).unwrap().member = member;
    ensemble.seats.get_mut(&follower).unwrap().log = log;
    ensemble.cut(follower, false);
    ensemble.pass(SECOND);
    assert_eq!(ensemble.found_by(leader), [(follower, FindingKind::LostEntries)]);
}

#[test]
fn a_clock_is_named_only_if_it_differs_for_long() {
    let mut ensemble = Ensemble::new(3, Limits::default());
    let leader = ensemble.leader();
    let from = ensemble.follower();
    let skews = |ensemble: &Ensemble| {
        let findings = ensemble.found_by(leader).into_iter();
        findings.filter(|(_, kind)| matches!(kind, FindingKind::ClockSkew { .. })).collect::<Vec<_>>()
    };

    // Only the reports below arrive.
    ensemble.silence(from);
    for tenths in 0..60 {
        assert!(tenths >= 50 || skews(&ensemble).is_empty());
        let unix_milliseconds = ensemble.now.unix_milliseconds - 60_001;
        let message = PeerMessage::Progress(ProgressReport { unix_milliseconds, ..ProgressReport::default() });
        ensemble.step(leader, Event::Peer { from, message });
        ensemble.pass(SECOND / 10);
    }
    assert_eq!(skews(&ensemble), [(from, FindingKind::ClockSkew { ahead_seconds: -60 })]);
}

#[test]
fn frequent_elections_are_named_until_they_end() {
    let (mut ensemble, [member, _, _]) = start();
    for _ in 0..3 {
        assert_eq!(ensemble.found_by(member), []);
        let leader = ensemble.leader();
        for is_away in [true, false] {
            ensemble.cut(leader, is_away);
            ensemble.pass(SECOND);
        }
    }
    assert_eq!(ensemble.found_by(member), [(member, FindingKind::FrequentElections)]);
    ensemble.pass(20 * SECOND);
    assert_eq!(ensemble.found_by(member), []);
}
