//! Tests of the decision log. Records ignore a full quota or disk, and stay out of the diary.

use std::time::Duration;

use super::{Ask, DiaryKind, Ensemble, Event, Limits, TABLE};
use crate::member::DiskShortage;

/// The number of records on each member.
fn records(ensemble: &mut Ensemble) -> Vec<usize> {
    ensemble.pass(Duration::from_secs(1));
    ensemble.seats.values().map(|seat| seat.member.machine.state().decisions(TABLE).count()).collect()
}

#[test]
fn the_first_decision_of_a_new_ensemble_is_recorded() {
    let mut ensemble = Ensemble::apart(1, Limits::default(), crate::Timing::default());
    assert_eq!(ensemble.ask(raft::NodeId(1), &Ask::Record), None, "the request comes before the first election");
    assert_eq!(records(&mut ensemble), [1]);
}

#[test]
fn a_record_is_not_refused_by_a_full_quota_or_a_full_disk() {
    let mut ensemble = Ensemble::new(1, Limits { quota_hard_bytes: 2, quota_soft_bytes: 1, ..Limits::default() });
    let own = ensemble.leader();
    ensemble.done(own, &Ask::Essential(b"a"));
    ensemble.done(own, &Ask::Record);
    let shortage = DiskShortage { bytes_left: 1, reserve_bytes: 1000, waits: false, why: "no space left".into() };
    ensemble.step(own, Event::DiskShort(Some(shortage)));
    assert!(ensemble.ask(own, &Ask::Put(b"a", 8)).unwrap().is_err(), "the full disk refuses even a rewrite");
    ensemble.done(own, &Ask::Record);
    assert_eq!(records(&mut ensemble), [2]);
}

#[test]
fn the_diary_keeps_its_elections_through_100_000_recorded_expiries() {
    let mut ensemble = Ensemble::new(1, Limits { decision_records: 500, ..Limits::default() });
    let own = ensemble.leader();
    let before = ensemble.seat(own).diary.len();
    for _ in 0..100 {
        ensemble.done(own, &Ask::RecordedLeases(1_000));
        ensemble.pass(Duration::from_secs(2));
    }
    assert_eq!(records(&mut ensemble), [500]);
    let seat = ensemble.seat(own);
    assert_eq!(seat.status.as_ref().unwrap().expired.values().sum::<u64>(), 100_000);
    let added: Vec<DiaryKind> = seat.diary[before..].iter().map(|entry| entry.kind).collect();
    assert!(added.len() < 10, "{added:?}");
}
