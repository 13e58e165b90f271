//! Tests of the automatic compaction of each protocol's history by bytes, revisions and age.

use std::time::Duration;

use super::upgrade::ask_annex;
use super::{ANNEX_TABLE, Ask, Ensemble, Limits, NodeId, TABLE};

fn fill(ensemble: &mut Ensemble, own: NodeId, count: u64) {
    for number in 0..count {
        ensemble.done(own, &Ask::Put(&number.to_le_bytes(), 100));
    }
}

#[test]
fn only_revisions_beyond_the_age_limit_are_compacted() {
    let age = Duration::from_secs(60);
    let mut ensemble = Ensemble::new(1, Limits { history_age: age, ..Limits::default() });
    let own = ensemble.leader();
    fill(&mut ensemble, own, 50);
    let old = ensemble.seat(own).member.machine.state().revision();
    ensemble.pass(Duration::from_secs(40));
    fill(&mut ensemble, own, 50);
    assert_eq!(ensemble.seat(own).member.machine.state().compacted(), 0);
    ensemble.pass(Duration::from_secs(30));
    let state = ensemble.seat(own).member.machine.state();
    assert_eq!(state.compacted(), old, "only the first batch exceeds the age limit");
    assert!(state.get_at(TABLE, &0u64.to_le_bytes(), old).is_ok() && state.changes(old - 1).is_err());
    let logged = ensemble.seat(own).logged;
    ensemble.pass(Duration::from_secs(120));
    let state = ensemble.seat(own).member.machine.state();
    assert_eq!(state.compacted(), state.revision());
    assert_eq!(state.history_bytes(), 0);
    assert!(ensemble.seat(own).logged - logged <= 2, "compacting is one entry, not one for each revision");
}

#[test]
fn a_steady_trickle_is_compacted_in_few_entries() {
    let mut ensemble = Ensemble::new(1, Limits { history_age: Duration::from_secs(16), ..Limits::default() });
    let own = ensemble.leader();
    let logged = ensemble.seat(own).logged;
    let puts = 600;
    for number in 0..puts {
        ensemble.done(own, &Ask::Put(b"a", number));
        ensemble.pass(Duration::from_millis(100));
        let oldest = ensemble.seat(own).member.machine.state().history_revisions();
        assert!(oldest <= 190, "about 18 seconds of history are kept, not {oldest} revisions");
    }
    assert!(ensemble.seat(own).logged - logged - puts <= 30, "compaction costs an entry now and then");
}

#[test]
fn history_stays_within_its_bytes_without_a_pause() {
    let mut ensemble = Ensemble::new(1, Limits { history_bytes: 20_000, ..Limits::default() });
    let own = ensemble.leader();
    for round in 0..1_000u64 {
        ensemble.done(own, &Ask::Put(&(round % 10).to_le_bytes(), 100));
        let state = ensemble.seat(own).member.machine.state();
        assert!(state.history_bytes() <= 21_000, "{} bytes of history", state.history_bytes());
    }
    assert!(ensemble.seat(own).member.machine.state().compacted() > 0);
}

#[test]
fn history_is_freed_as_fast_as_large_turns_create_it() {
    let mut ensemble = Ensemble::new(3, Limits { history_revisions: 4, ..Limits::default() });
    let leader = ensemble.leader();
    for _ in 0..60 {
        ensemble.done(leader, &Ask::Fill(3_000));
    }
    for (id, seat) in &ensemble.seats {
        // `reclaim(0)` only counts, and frees nothing.
        let waiting = seat.member.machine.state().clone().reclaim(0);
        assert!(waiting <= 6, "at {id}, {waiting} revisions wait to be freed");
    }
}

#[test]
fn the_published_state_of_an_idle_member_holds_no_compacted_history() {
    let mut ensemble = Ensemble::new(3, Limits { history_age: Duration::from_secs(1), ..Limits::default() });
    let leader = ensemble.leader();
    fill(&mut ensemble, leader, 5_000);
    ensemble.pass(Duration::from_secs(5));
    for (id, seat) in &ensemble.seats {
        let shown = &seat.published.as_ref().expect("a state is published").state;
        assert!(shown.compacted() == shown.revision() && shown.is_reclaimed(), "{id} shows {shown:?}");
    }
}

/// Puts a row of the second protocol, and returns its revision.
fn annex(ensemble: &mut Ensemble, own: NodeId) -> u64 {
    let asked = ask_annex(ensemble, own, b"key");
    ensemble.pass(Duration::from_secs(1));
    let answer = ensemble.answers.remove(&asked);
    assert!(matches!(answer, Some(Ok(_))), "{answer:?}");
    ensemble.seat(own).member.machine.state().revision()
}

#[test]
fn the_writes_of_one_protocol_never_compact_another() {
    let by_bytes = Limits { history_bytes: 5_000, ..Limits::default() };
    let by_count = Limits { history_revisions: 10, ..Limits::default() };
    for limits in [by_bytes, by_count] {
        let mut ensemble = Ensemble::new(3, limits);
        let leader = ensemble.leader();
        let old = annex(&mut ensemble, leader);
        annex(&mut ensemble, leader);
        fill(&mut ensemble, leader, 40);
        ensemble.pass(Duration::from_secs(1));
        for seat in ensemble.seats.values() {
            let state = seat.member.machine.state();
            assert!(state.compacted_of(TABLE) > old + 20, "{state:?}");
            let row = state.get_at(ANNEX_TABLE, b"key", old).expect("the revision is not compacted");
            assert_eq!(row.map(state::Row::version), Some(1));
        }
    }
}

#[test]
fn the_limit_of_revisions_counts_only_those_of_the_protocol() {
    let mut ensemble = Ensemble::new(1, Limits { history_revisions: 10, ..Limits::default() });
    let own = ensemble.leader();
    let mut revisions = Vec::new();
    for _ in 0..11 {
        assert_eq!(ensemble.seat(own).member.machine.state().compacted_of(ANNEX_TABLE), 0);
        revisions.push(annex(&mut ensemble, own));
        fill(&mut ensemble, own, 7);
    }
    assert_eq!(
        ensemble.seat(own).member.machine.state().compacted_of(ANNEX_TABLE),
        revisions[5],
        "the newest five stay"
    );
}

#[test]
fn only_a_protocol_that_serves_old_revisions_keeps_a_long_history() {
    let mut ensemble = Ensemble::new(1, Limits { short_history_bytes: 1_000, ..Limits::default() });
    let own = ensemble.leader();
    for _ in 0..10 {
        annex(&mut ensemble, own);
        fill(&mut ensemble, own, 2);
    }
    let state = ensemble.seat(own).member.machine.state();
    assert!((1..=1_000).contains(&state.history_bytes_of(ANNEX_TABLE)));
    assert_eq!(state.compacted_of(TABLE), 0);
}

#[test]
fn the_histories_share_the_free_quota_and_the_large_ones_give_way() {
    let limits = Limits { history_floor_bytes: 0, short_history_floor_bytes: 0, ..Limits::default() };
    let mut ensemble = Ensemble::new(1, Limits { quota_hard_bytes: 10_000, ..limits });
    let own = ensemble.leader();
    for _ in 0..15 {
        annex(&mut ensemble, own);
    }
    for _ in 0..100 {
        fill(&mut ensemble, own, 1);
        let state = ensemble.seat(own).member.machine.state();
        assert!(state.history_bytes() <= 10_000 && state.history_bytes_of(TABLE) > 0);
        assert_eq!(state.compacted_of(ANNEX_TABLE), 0);
    }
}

#[test]
fn compacted_history_is_freed_at_once_on_all_members_although_no_write_follows() {
    for (ask, writes) in [(Ask::Put(b"a", 50_000), 5), (Ask::Fill(1_000), 41)] {
        let mut ensemble = Ensemble::new(3, Limits { history_revisions: writes - 1, ..Limits::default() });
        let leader = ensemble.leader();
        for _ in 0..writes {
            ensemble.done(leader, &ask);
        }
        ensemble.pass(Duration::from_millis(300));
        for (id, seat) in &ensemble.seats {
            let shown = &seat.published.as_ref().expect("a state is published").state;
            assert!(shown.compacted() > 0 && shown.is_reclaimed(), "{id} shows {shown:?}");
        }
    }
}

#[test]
fn a_burst_is_not_compacted_before_watchers_can_see_it() {
    let mut ensemble = Ensemble::new(1, Limits { history_bytes: 1_000, entries_in_flight: 16, ..Limits::default() });
    let own = ensemble.leader();
    let next = ensemble.seat(own).member.machine.state().revision() + 1;
    ensemble.waiting.insert(own);
    for _ in 0..5 {
        assert!(ensemble.ask(own, &Ask::Fill(10)).is_none());
    }
    ensemble.waiting.clear();
    // One turn makes all entries durable, and the next one commits them.
    ensemble.take_turns();
    ensemble.take_turns();
    let shown = &ensemble.seat(own).published.as_ref().expect("a state is published").state;
    assert!(shown.revision() == next + 4 && shown.has_changes_from(TABLE, next));
}

#[test]
fn a_snapshot_follows_the_compaction_of_a_large_history() {
    let mut ensemble = Ensemble::new(1, Limits::default());
    let own = ensemble.leader();
    for _ in 0..1_500 {
        ensemble.done(own, &Ask::Put(b"a", 50_000));
    }
    assert!(ensemble.seat(own).snapshot_attempts.is_empty());
    ensemble.seats.get_mut(&own).expect("the member exists").member.environment.options.limits.history_bytes = 1 << 20;
    fill(&mut ensemble, own, 1);
    ensemble.pass(Duration::from_secs(1));
    assert_eq!(ensemble.seat(own).snapshot_attempts.len(), 1);
    let (_, saved) = ensemble.seat(own).snapshot.as_ref().expect("a snapshot exists");
    assert!(saved.history_bytes() <= 1 << 20, "a start loads {} bytes of history", saved.history_bytes());
}

#[test]
fn a_snapshot_follows_the_deletion_of_much_data() {
    let mut ensemble = Ensemble::new(1, Limits { history_bytes: 1 << 20, ..Limits::default() });
    let own = ensemble.leader();
    let keys = 0..1_000_u32;
    for key in keys.clone() {
        ensemble.done(own, &Ask::Put(&key.to_be_bytes(), 50_000));
    }
    assert!(ensemble.seat(own).snapshot_attempts.is_empty());
    for key in keys {
        ensemble.done(own, &Ask::Delete(&key.to_be_bytes()));
    }
    ensemble.pass(Duration::from_secs(1));
    assert_eq!(ensemble.seat(own).snapshot_attempts.len(), 1);
    let (_, saved) = ensemble.seat(own).snapshot.as_ref().expect("a snapshot exists");
    assert!(saved.bytes() <= 16 << 20, "a start loads {} bytes of data", saved.bytes());
}

/// One member whose usual history holds about 60 writes, and whose free quota holds about 600 more.
fn with_young_history() -> Ensemble {
    let limits = Limits { history_bytes: 20_000, quota_hard_bytes: 200_000, ..Limits::default() };
    Ensemble::new(1, Limits { young_history: Duration::from_secs(30), ..limits })
}

/// Rewrites one row at this interval. Returns the shortest history that the second half of the writes saw.
fn churn(ensemble: &mut Ensemble, writes: usize, interval: Duration) -> usize {
    let own = ensemble.leader();
    let mut lengths = Vec::new();
    for _ in 0..writes {
        ensemble.done(own, &Ask::Put(b"a", 100));
        ensemble.pass(interval);
        lengths.push(ensemble.seat(own).member.machine.state().history_revisions());
    }
    lengths[writes / 2..].iter().copied().min().expect("there are writes")
}

fn reports_short_history(ensemble: &Ensemble) -> bool {
    let findings = ensemble.seat(ensemble.leader()).member.status().findings;
    findings.iter().any(|finding| finding.kind == crate::FindingKind::ShortHistory)
}

#[test]
fn young_history_uses_the_free_quota_and_returns_it() {
    let mut ensemble = with_young_history();
    assert!((299..=310).contains(&churn(&mut ensemble, 1_000, Duration::from_millis(100))));
    assert!(!reports_short_history(&ensemble));

    ensemble.pass(Duration::from_secs(40));
    assert!(ensemble.seat(ensemble.leader()).member.machine.state().history_bytes() <= 20_000);
}

#[test]
fn young_history_gives_way_to_data_and_the_status_reports_that() {
    let mut ensemble = with_young_history();
    let own = ensemble.leader();
    churn(&mut ensemble, 400, Duration::from_millis(100));
    for key in 0..3_u8 {
        ensemble.done(own, &Ask::Put(&[key], 60_000));
    }
    ensemble.pass(Duration::from_millis(100));
    let state = ensemble.seat(own).member.machine.state();
    assert!(state.bytes() + state.history_bytes() <= 220_000);
    assert!(reports_short_history(&ensemble));

    ensemble.pass(Duration::from_secs(7));
    assert!(!reports_short_history(&ensemble));
}

#[test]
fn the_smallest_machine_bounds_the_young_history() {
    let limits = Limits { history_bytes: 20_000, short_history_bytes: 0, ..Limits::default() };
    let limits = Limits { young_history: Duration::from_secs(300), upgrade_settle: Duration::ZERO, ..limits };
    let mut ensemble = Ensemble::new(3, limits);
    ensemble.pass(Duration::from_secs(1));
    let small = ensemble.follower();
    let limits = &mut ensemble.seats.get_mut(&small).expect("the member exists").member.environment.options.limits;
    limits.memory_bytes = Some(8 * 50_000);
    limits.is_memory_found = true;

    for _ in 0..10 {
        churn(&mut ensemble, 50, Duration::ZERO);
        let usage = crate::DiskUsage { free_bytes: 1 << 40, ..crate::DiskUsage::default() };
        ensemble.step(small, super::Event::DiskMeasured(usage));
    }
    assert!((60_000..=70_000).contains(&ensemble.seat(small).member.machine.state().history_bytes()));
}
