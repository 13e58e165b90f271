//! Tests of the bootstrap of an ensemble, and of its first feature level.

use std::time::Duration;

use raft::NodeId;

use super::{Ask, Ensemble, Event, Limits, MILLISECOND, Seat, Timing};
use crate::Members;

const WAIT: Duration = Duration::from_secs(5);
const ALL: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// Three members with empty disks, of which the third has not started.
fn two_of_three(bootstrap_requires_all: bool) -> Ensemble {
    let limits = Limits { bootstrap_wait: WAIT, bootstrap_requires_all, ..Limits::default() };
    let mut ensemble = Ensemble::apart(3, limits, Timing::default());
    ensemble.away.push(ALL[2]);
    ensemble.connect(&ALL[..2]);
    ensemble
}

fn has_leader(ensemble: &Ensemble) -> bool {
    ensemble.seats.values().any(|seat| seat.member.leader.is_active())
}

fn obstacle(ensemble: &Ensemble, id: NodeId) -> String {
    ensemble.seat(id).member.status().obstacle.unwrap_or_default()
}

#[test]
fn a_majority_bootstraps_once_the_others_were_silent_for_long_enough() {
    let mut ensemble = two_of_three(false);
    ensemble.pass(WAIT - Duration::from_millis(100));
    assert!(!has_leader(&ensemble));
    assert_eq!(obstacle(&ensemble, ALL[0]), "the bootstrap of a new cluster waits for m3 (bootstrap.wait)");
    ensemble.pass(WAIT);
    assert!(has_leader(&ensemble));
    assert_eq!(obstacle(&ensemble, ALL[0]), "");
}

#[test]
fn an_emptied_member_of_a_grown_ensemble_hears_of_members_that_its_file_does_not_list() {
    for has_grown in [false, true] {
        let limits = Limits { bootstrap_listen: WAIT, ..Limits::default() };
        let mut ensemble = Ensemble::apart(1, limits, Timing::default());
        ensemble.pass(WAIT / 2);
        assert!(!has_leader(&ensemble) && obstacle(&ensemble, ALL[0]).contains("listens for members with data"));

        ensemble.step(ALL[0], Event::PeerHasData { peer: ALL[1], has_data: has_grown });
        ensemble.pass(WAIT * 4);
        assert_eq!(has_leader(&ensemble), !has_grown);
    }
}

#[test]
fn empty_members_bootstrap_nothing_until_the_store_is_known_to_hold_no_backup() {
    for size in [1, 3] {
        let limits = Limits { bootstrap_checks_backup: true, ..Limits::default() };
        let mut ensemble = Ensemble::apart(size, limits, Timing::default());
        let all = &ALL[..if size == 1 { 1 } else { 3 }];
        ensemble.connect(all);
        let report_check = |ensemble: &mut Ensemble, obstacle: Option<&str>| {
            for id in all {
                ensemble.seats.get_mut(id).unwrap().member.backup_checked(obstacle.map(str::to_owned));
            }
            ensemble.pass(WAIT * 2);
        };
        ensemble.pass(WAIT * 2);
        assert!(!has_leader(&ensemble) && obstacle(&ensemble, ALL[0]).contains("backup.url"));
        report_check(&mut ensemble, Some("it holds a backup"));
        assert!(!has_leader(&ensemble) && obstacle(&ensemble, ALL[0]) == "it holds a backup");
        report_check(&mut ensemble, None);
        assert!(has_leader(&ensemble));
    }
}

#[test]
fn a_bootstrap_that_requires_all_members_waits_for_the_last() {
    let mut ensemble = two_of_three(true);
    ensemble.pass(WAIT * 10);
    assert!(!has_leader(&ensemble));
    assert!(obstacle(&ensemble, ALL[1]).ends_with("waits for m3 (bootstrap.require_all)"));
    ensemble.cut(ALL[2], false);
    ensemble.pass(WAIT);
    assert!(has_leader(&ensemble));
}

#[test]
fn one_member_that_knows_of_data_prevents_a_second_ensemble() {
    // The third member may have been replaced, and have a number that no configuration lists.
    for (informed, third) in [(&ALL[0], ALL[2]), (&ALL[1], NodeId(0x1_0003))] {
        let mut ensemble = two_of_three(false);
        ensemble.step(*informed, Event::PeerHasData { peer: third, has_data: true });
        ensemble.pass(WAIT * 10);
        assert!(!has_leader(&ensemble), "{informed} neither campaigns nor votes");
        assert!(obstacle(&ensemble, *informed).ends_with("with the data of m3"));
        ensemble.step(*informed, Event::DialFailed { peer: ALL[2], refusal: Some("its disk was lost".into()) });
        assert_eq!(obstacle(&ensemble, *informed), "m3 refuses this member: its disk was lost");
        ensemble.step(*informed, Event::DialFailed { peer: ALL[2], refusal: None });
        assert!(obstacle(&ensemble, *informed).ends_with("with the data of m3"), "a stopped member refuses nothing");
        // The third member's disk is emptied as well.
        ensemble.step(*informed, Event::PeerHasData { peer: ALL[2], has_data: false });
        ensemble.pass(WAIT);
        assert!(has_leader(&ensemble));
    }
}

#[test]
fn a_founder_that_starts_late_votes_for_a_member_with_data() {
    let mut ensemble = two_of_three(false);
    ensemble.pass(WAIT * 2);
    let leader = ensemble.leader();
    ensemble.done(leader, &Ask::Put(b"key", 8));
    let survivor = if leader == ALL[0] { ALL[1] } else { ALL[0] };
    ensemble.cut(leader, true);
    ensemble.step(ALL[2], Event::PeerHasData { peer: survivor, has_data: true });
    ensemble.cut(ALL[2], false);
    ensemble.pass(WAIT);
    assert_eq!(ensemble.leader(), survivor);
    assert_eq!(
        ensemble.seat(ALL[2]).member.machine.state().hash(),
        ensemble.seat(survivor).member.machine.state().hash()
    );
}

#[test]
fn a_first_leader_greets_without_the_number_of_the_ensemble_until_it_is_committed() {
    let mut ensemble = Ensemble::apart(3, Limits::default(), Timing::default());
    ensemble.connect(&ALL);
    let is_proposed = |seat: &Seat| Members::of(seat.member.raft().membership()).ensemble_id != 0;
    while !ensemble.seats.values().any(is_proposed) {
        if !ensemble.take_turns() {
            ensemble.now.nanoseconds += 10 * MILLISECOND;
            ensemble.seats.values_mut().for_each(|seat| seat.member.step(ensemble.now, Event::Tick));
        }
    }
    let first = ensemble.leader();
    ensemble.away.push(first);
    ensemble.pass(WAIT);
    let greeted = |ensemble: &Ensemble, id| ensemble.seat(id).member.peers().ensemble_id;
    assert!(is_proposed(ensemble.seat(first)));
    assert_eq!(greeted(&ensemble, first), 0, "the others would refuse its number");
    ensemble.cut(first, false);
    ensemble.pass(WAIT);
    let number = ensemble.seat(first).member.cluster.state.ensemble_id();
    assert!(number != 0 && ALL.iter().all(|id| greeted(&ensemble, *id) == number));
}
