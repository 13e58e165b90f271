//! Heartbeats and figures of brokers under partial faults, with a clock that the tests move.

use serde_json::{Value, json};

use super::store::{Fault, StoreHealth};
use super::*;

/// The master 1 and its slave 2 in sync.
struct Trial {
    set: ReplicaSet,
    progress: Progress,
    now: Instant,
    is_routed: Option<bool>,
}

impl Trial {
    fn new() -> Trial {
        let replicas = [1, 2].map(|id| (id, crate::tables::Replica::default())).into();
        let set =
            ReplicaSet { replicas, master: Some(1), master_epoch: 1, in_sync: vec![1, 2], ..ReplicaSet::default() };
        Trial { set, progress: Progress::default(), now: Instant::now(), is_routed: Some(true) }
    }

    /// In each second, these replicas tell their ID, the end of their log and their confirmed offset.
    fn run(&mut self, seconds: u32, replicas: &[(u64, i64, i64)]) {
        for _ in 0..seconds {
            self.now += Duration::from_secs(1);
            for &(id, max_offset, confirm_offset) in replicas {
                let is_routed_master = self.is_routed;
                let valid_for = Duration::from_secs(6);
                let heartbeat = Heartbeat { id, max_offset, confirm_offset, is_routed_master, valid_for };
                self.progress.note(&self.set, heartbeat, self.now);
            }
        }
    }

    fn change_master(&mut self, master: Option<u64>) {
        self.set.former_master = self.set.master.filter(|_| master.is_none());
        self.set.master = master;
        self.set.master_epoch += 1;
    }

    fn objection(&self, id: u64, up: &[u64]) -> Option<String> {
        let all = self.progress.objections(&self.set, |id| up.contains(&id), false, self.now);
        all.into_iter().find(|(known, _)| *known == id).map(|(_, reason)| reason)
    }
}

#[test]
fn a_slave_of_a_busy_master_follows_at_once_and_is_no_problem() {
    let mut trial = Trial::new();
    for end in (1..30).map(|second| second * 1000) {
        trial.run(1, &[(1, end, end), (2, end - 900, 0)]);
        assert_eq!(trial.objection(2, &[2]), None);
        assert!(!trial.progress.has_stalled_slave(&trial.set, trial.now));
    }
}

#[test]
fn a_slave_that_lacks_acknowledged_messages_waits_for_its_master() {
    for does_master_return in [true, false] {
        let mut trial = Trial::new();
        trial.run(2, &[(1, 1100, 1100), (2, 100, 100)]);
        let expected = "lacks 1000 bytes of acknowledged messages, and waits up to 30 seconds for replica 1";
        assert_eq!(trial.objection(2, &[2]).unwrap(), expected);
        trial.change_master(None);
        trial.run(30, &[(2, 100, 100)]);
        assert_eq!(trial.objection(2, &[2]).unwrap(), expected);
        let (id, end) = if does_master_return { (1, 1100) } else { (2, 100) };
        trial.run(1, &[(id, end, end)]);
        assert_eq!(trial.objection(id, &[id, 2]), None);
    }
}

#[test]
fn a_stalled_slave_is_a_problem_and_follows_if_it_has_all_acknowledged_messages() {
    let mut trial = Trial::new();
    trial.run(9, &[(1, 1100, 100), (2, 100, 100)]);
    assert!(trial.progress.has_stalled_slave(&trial.set, trial.now));
    assert_eq!(trial.objection(2, &[2]), None);
    trial.run(1, &[(2, 1100, 100)]);
    assert!(!trial.progress.has_stalled_slave(&trial.set, trial.now));
}

#[test]
fn a_slave_need_not_reach_an_end_that_a_restart_of_its_master_has_cut_off() {
    let mut trial = Trial::new();
    trial.run(1, &[(1, 1200, 1100), (2, 1100, 1100)]);
    trial.progress.forget(1);
    trial.run(20, &[(1, 1100, 1100), (2, 1100, 1100)]);
    assert!(!trial.progress.has_stalled_slave(&trial.set, trial.now));
}

#[test]
fn a_silent_slave_is_a_problem_only_while_its_master_waits_for_it() {
    let mut trial = Trial::new();
    trial.run(1, &[(1, 100, 100), (2, 100, 100)]);
    for (seconds, end, confirmed, expected) in [
        (20, 500, 500, false),
        (20, 700, -1, false),
        (8, 900, 700, false),
        (1, 1100, 700, true),
        (1, 1100, 1100, false),
        (1, 1200, 1100, false),
        // The master has restarted without the end of its log.
        (20, 1100, 1100, false),
    ] {
        trial.run(seconds, &[(1, end, confirmed)]);
        assert_eq!(trial.progress.has_stalled_slave(&trial.set, trial.now), expected, "{confirmed} of {end}");
    }
}

#[test]
fn a_slave_that_vanishes_with_its_master_does_not_follow() {
    let mut trial = Trial::new();
    trial.run(1, &[(1, 100, 100), (2, 100, 100)]);
    assert_eq!(trial.objection(2, &[]).unwrap(), "sends no heartbeats");
    trial.run(9, &[]);
    assert_eq!(trial.objection(2, &[2]).unwrap(), "sends no heartbeats");
}

#[test]
fn a_silent_master_is_not_replaced_while_its_slave_gets_messages() {
    for (last_growth, expected) in [(20, 23), (100, 71)] {
        let mut trial = Trial::new();
        trial.run(1, &[(1, 0, 0), (2, 0, 0)]);
        let elected = (1..100).find(|&second| {
            if second == 11 {
                trial.change_master(None);
            }
            trial.run(1, &[(2, i64::min(second, last_growth), 0)]);
            second >= 10 && trial.objection(2, &[2]).is_none()
        });
        assert_eq!(elected, Some(expected));
    }
}

#[test]
fn the_first_replica_that_returns_waits_and_longer_with_an_old_disk() {
    for (end, seconds) in [(500, 5), (100, 30)] {
        let mut trial = Trial::new();
        trial.run(1, &[(1, 500, 500), (2, 500, 500)]);
        trial.change_master(None);
        trial.progress.forget(1);
        trial.set.former_master = None;
        trial.run(seconds, &[(1, end, end)]);
        assert!(trial.objection(1, &[1]).is_some());
        trial.run(1, &[(1, end, end)]);
        assert_eq!(trial.objection(1, &[1]), None);
    }
}

#[test]
fn the_wait_of_the_best_replica_elects_no_worse_one() {
    let mut trial = Trial::new();
    trial.set.replicas.insert(3, crate::tables::Replica::default());
    trial.set.in_sync.push(3);
    trial.run(1, &[(1, 0, 0)]);
    trial.change_master(None);
    trial.run(3, &[(3, 100, 0)]);
    trial.run(3, &[(3, 100, 0), (2, 200, 0)]);
    assert_eq!(trial.objection(3, &[2, 3]).unwrap(), "has fewer messages than replica 2");
    assert_eq!(trial.objection(3, &[3]), None);
}

#[test]
fn a_follower_that_never_heard_the_master_leaves_the_choice_to_the_leader() {
    let mut trial = Trial::new();
    trial.change_master(None);
    trial.run(6, &[(2, 100, 0)]);
    let objections = |leads| trial.progress.objections(&trial.set, |_| true, leads, trial.now);
    assert_eq!([false, true].map(|leads| objections(leads).iter().any(|(id, _)| *id == 2)), [true, false]);
}

#[test]
fn the_offsets_of_a_master_end_with_its_successor() {
    let mut trial = Trial::new();
    trial.run(2, &[(1, 1100, 1100), (2, 100, 100)]);
    trial.change_master(Some(2));
    trial.run(1, &[(1, 100, 100)]);
    assert_eq!(trial.objection(1, &[1]), None);
}

#[test]
fn a_master_that_stays_out_of_the_routes_is_a_problem() {
    let mut trial = Trial::new();
    for (is_routed, seconds, expected) in
        [(None, 20, false), (Some(false), 8, false), (None, 1, true), (Some(true), 1, false)]
    {
        trial.is_routed = is_routed;
        trial.run(seconds, &[(1, 0, 0)]);
        assert_eq!(trial.progress.has_unrouted_master(&trial.set, trial.now), expected);
    }
}

/// The fault after answers that are 6 seconds apart.
fn fault(answers: impl IntoIterator<Item = Value>) -> Option<Fault> {
    let mut health = StoreHealth::default();
    let mut now = Instant::now();
    let mut fault = None;
    for answer in answers {
        now += Duration::from_secs(6);
        fault = match serde_json::from_value(answer) {
            Ok(figures) => health.answered(&figures, now),
            Err(_) => health.unanswered(now),
        };
    }
    fault
}

#[test]
fn figures_tell_a_full_or_stalled_disk_from_a_busy_one() {
    assert_eq!(fault([json!({"commitLogDiskRatio": "0.9", "pageCacheLockTimeMills": "x"})]), None);
    assert_eq!(fault([json!({"commitLogDiskRatio": "0.91"})]), Some(Fault::FullDisk));
    assert_eq!(fault([json!({"pageCacheLockTimeMills": "6000"})]), Some(Fault::StalledDisk));
    let flushed = |(end, waiting)| json!({"commitLogMaxOffset": end, "remainHowManyDataToFlush": waiting});
    assert_eq!(
        fault([("200", "200 B"), ("1200", "1.2 KiB"), ("2200", "2,1 KiB")].map(flushed)),
        Some(Fault::StalledDisk)
    );
    assert_eq!(fault([("200", "200 B"), ("1200", "1.2 KiB"), ("2200", "2.0 KiB")].map(flushed)), None);
    assert_eq!(fault([("200", "0 B"); 3].map(flushed)), None);
}

#[test]
fn only_a_master_that_has_answered_before_is_unresponsive() {
    assert_eq!(fault([Value::Null, Value::Null, Value::Null]), None);
    assert_eq!(fault([json!({}), Value::Null]), None);
    assert_eq!(fault([json!({}), Value::Null, Value::Null]), Some(Fault::Unresponsive));
}
