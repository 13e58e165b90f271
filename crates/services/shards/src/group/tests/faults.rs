//! Workers that fail, hang or lose their data while they keep their name.

use super::{SHARD, World, one_shard_spec};
use crate::group::Outcome;
use crate::keys::Key;
use crate::values::{self, Assignment, Health, Report, Role};

const STATEFUL: &str = r#"{"shards":{"s":8},"stateful":true,"replicas":2}"#;
const STATELESS: &str = r#"{"shards":{"s":6},"stateful":false}"#;

impl World {
    /// Reports that the worker cannot follow its assignment.
    fn fail(&mut self, worker: &str, shard: &str) {
        let Assignment { role, epoch, in_sync, .. } = self.store.read(Key::Assignment { worker, shard }).unwrap();
        let last = self.store.read::<Report>(Key::Report { worker, shard }).filter(|last| last.epoch == epoch);
        let in_sync = last.map_or(in_sync, |last| last.in_sync);
        let report = Report { role, epoch, in_sync, bytes: None, starting: None, failed: Some("no space".into()) };
        self.store.put(Key::Report { worker, shard }, &values::encode(&report));
    }

    /// Lets time pass while one worker reports nothing.
    fn wait_without(&mut self, hung: &str, milliseconds: u64) {
        self.now += milliseconds;
        self.settle_with(|world, worker, shard| {
            if worker != hung {
                let replicas = world.store.read::<values::Shard>(Key::Shard(shard)).unwrap().replicas;
                let others: Vec<&str> = replicas.iter().map(String::as_str).filter(|it| *it != hung).collect();
                world.answer(worker, shard, Some(&others));
            }
        });
    }

    /// Lets five minutes pass while each attempt fails that `fails` names. Returns the second of each.
    fn wait_failing(&mut self, fails: impl Fn(&str, Role) -> bool) -> Vec<u64> {
        let mut attempts = Vec::new();
        for second in 0..300 {
            self.settle_with(|world, worker, shard| {
                if fails(worker, world.role(worker).unwrap()) {
                    attempts.push(second);
                    world.fail(worker, shard);
                } else {
                    world.answer(worker, shard, None);
                }
            });
            self.now += 1_000;
        }
        attempts
    }

    fn restart(&mut self, worker: &str, data_id: &str) {
        self.leave(worker);
        self.store.put(Key::Worker(worker), &format!(r#"{{"zone":"{}","data_id":"{data_id}"}}"#, &worker[..1]));
    }

    /// a1 is primary and b1 is in sync. Both have the data ID 1.
    fn with_data_ids() -> World {
        let mut world = World::one_shard(&["a1", "b1"]);
        ["a1", "b1"].iter().for_each(|worker| world.restart(worker, "1"));
        world.run();
        assert_eq!(world.shard().in_sync, ["a1", "b1"], "a first ID changes nothing");
        world.settle();
        world
    }
}

#[test]
fn a_worker_that_never_reports_is_named_holds_no_move_back_and_loses_its_copies() {
    let mut world = World::new(STATEFUL, &["a1", "a2", "a3"]);
    world.settle();
    for worker in ["a4", "a5"] {
        world.join(worker);
        world.wait_without("a4", 0);
    }
    assert_eq!((world.loads()[3].0, world.loads()[4].0, world.status().silent.len()), (2, 0, 0));
    world.wait_without("a4", 60_000);
    assert!(world.status().silent["a4"].starts_with("it has never reported"), "{:?}", world.status());
    assert!(world.loads()[3].0 == 2 && world.loads()[4].0 >= 3, "a long copy goes on: {:?}", world.loads());
    world.elect();
    assert_eq!(world.run(), [], "a new leader knows the silent worker");
    world.wait_without("a4", 3_600_000);
    world.wait_without("a4", 3_600_000);
    assert_eq!((world.loads()[3].0, world.status().health), (0, Health::Green));
    assert!(world.reader().workers()[3].silent.is_some());
    world.settle();
    assert!(world.status().silent.is_empty() && world.loads()[3].0 >= 3, "{:?}", world.loads());
}

#[test]
fn a_primary_that_does_not_report_is_red_and_keeps_its_role_until_its_key_ends() {
    let mut world = World::new(STATELESS, &["a1", "a2", "a3"]);
    world.settle();
    world.leave("a1");
    world.wait_without("a2", 0);
    assert_eq!((world.status().health, world.status().counts.unreported_primaries), (Health::Red, 1));
    world.wait_without("a2", 60_000);
    assert!(world.status().silent["a2"].contains("as the primary of"));
    world.store.put(Key::Spec, &STATELESS.replace('6', "9"));
    world.wait_without("a2", 86_400_000);
    assert_eq!((world.loads(), world.status().health), (vec![(1, 0), (3, 3), (6, 6)], Health::Red));

    // An eviction holds the shards even if the worker's key ends early.
    world.store.put(Key::Evicted("a2"), "{}");
    world.leave("a2");
    world.elect();
    world.wait_without("a2", 86_400_000);
    assert_eq!((world.status().counts.without_primary, world.status().health), (3, Health::Red));
    world.store.delete(Key::Evicted("a2"));
    world.settle();
    assert_eq!((world.loads(), world.status().health, world.status().silent.len()), (vec![(9, 9)], Health::Green, 0));
}

#[test]
fn a_failed_primary_is_followed_by_a_replica_in_sync_and_replaced() {
    let mut world = World::one_shard(&["a1", "b1"]);
    world.join("c1");
    world.fail("a1", SHARD);
    world.run();
    assert_eq!((world.primary().as_deref(), world.status().health), (Some("b1"), Health::Red));
    assert!(world.why().contains("s-0 has failed on a1 as primary (attempt 1 of 5): no space."), "{}", world.why());
    world.wait_failing(|worker, role| worker == "a1" && role != Role::Drop);
    assert_eq!((world.shard().replicas, world.status().health), (vec!["b1".into(), "c1".into()], Health::Green));
}

#[test]
fn a_late_step_after_a_failure_fails_if_the_primary_has_reported_again() {
    let mut world = World::one_shard(&["a1", "b1"]);
    world.fail("a1", SHARD);
    let step = world.propose().unwrap();
    world.answer("a1", SHARD, None);
    assert_eq!(world.store.commit(&step), Outcome::Conflict);
}

#[test]
fn attempts_have_pauses_and_end_until_the_operator_or_a_restart_asks_again() {
    let remedies: [fn(&mut World); 2] = [|world| world.store.put(Key::Retry, "{}"), |world| world.restart("a1", "")];
    for (remedy, stateful) in remedies.into_iter().zip(["true", "false"]) {
        let mut world = World::new(&one_shard_spec(1, "").replace("true", stateful), &["a1"]);
        let attempts = world.wait_failing(|_, role| role == Role::Primary);
        assert!(attempts.len() == 5 && attempts[4] - attempts[3] >= 60, "{attempts:?}");
        world.elect();
        assert_eq!(world.wait_failing(|_, role| role == Role::Primary).len(), 0);
        let status = world.status();
        assert_eq!((status.health, status.settled, status.counts.failed_replicas), (Health::Red, true, 1));
        assert!(status.failed.unwrap().contains("conclave placement retry"));
        remedy(&mut world);
        world.settle();
        assert_eq!((world.status().health, world.status().failed), (Health::Green, None));
    }
}

#[test]
fn a_failed_secondary_or_drop_is_asked_again_and_may_recover_by_itself() {
    let mut world = World::one_shard(&["a1", "b1"]);
    world.fail("b1", SHARD);
    assert_eq!((world.wait_failing(|worker, _| worker == "b1").len(), world.status().health), (4, Health::Yellow));
    world.answer("b1", SHARD, None);
    world.settle();
    assert_eq!((world.status().health, world.status().failed), (Health::Green, None));
    world.now += 600_000;
    world.store.put(Key::Spec, &one_shard_spec(1, ""));
    assert_eq!((world.wait_failing(|worker, _| worker == "b1").len(), world.role("b1")), (5, Some(Role::Drop)));
    world.store.put(Key::Retry, "{}");
    world.settle();
    assert_eq!((world.role("b1"), world.shard().failures.len()), (None, 0));
}

#[test]
fn a_shard_that_fails_everywhere_stops_after_16_workers() {
    let workers: Vec<String> = (0..30).map(|number| format!("a{number}")).collect();
    let workers: Vec<&str> = workers.iter().map(String::as_str).collect();
    let mut world = World::new(r#"{"shards":{"s":1},"stateful":false}"#, &workers);
    let attempts = world.wait_failing(|_, role| role == Role::Primary).len();
    // The replicas that it has by then get their attempts too.
    let tried = world.shard().failures.len();
    assert!((16..24).contains(&tried) && attempts <= tried * 5, "{attempts} attempts on {tried} workers");
    assert!(world.status().failed.unwrap().contains("conclave placement retry"));
}

#[test]
fn a_failed_hand_over_goes_back_to_the_old_primary() {
    let mut world = World::one_shard(&["a1", "b1"]);
    world.store.put(Key::Spec, &one_shard_spec(2, r#","pin":{"s-0":["b1","a1"]}"#));
    world.run();
    world.answer("a1", SHARD, None);
    world.run();
    assert_eq!((world.role("b1"), world.status().health), (Some(Role::Primary), Health::Yellow));
    world.fail("b1", SHARD);
    world.run();
    assert_eq!(world.primary().as_deref(), Some("a1"));
    assert_eq!(world.wait_failing(|worker, role| (worker, role) == ("b1", Role::Primary)).len(), 4);
    assert_eq!((world.primary().as_deref(), world.status().health), (Some("a1"), Health::Yellow));
}

#[test]
fn a_wiped_worker_is_promoted_only_by_the_operator() {
    let remedies: [fn(&mut World); 3] = [
        |world| world.restart("a1", "1"),
        |world| world.restart("b1", "1"),
        |world| {
            let field = format!(r#","promote":{{"s-0":{{"worker":"b1","epoch":{}}}}}"#, world.shard().epoch);
            world.store.put(Key::Spec, &one_shard_spec(2, &field));
        },
    ];
    for (remedy, primary) in remedies.into_iter().zip(["a1", "b1", "b1"]) {
        let mut world = World::with_data_ids();
        world.leave("a1");
        world.restart("b1", "2");
        world.elect();
        world.settle();
        assert!(world.primary().is_none() && world.why().contains("b1 has another data ID"), "{}", world.why());
        remedy(&mut world);
        world.run();
        assert_eq!(world.primary().as_deref(), Some(primary));
        assert_eq!(world.shard().in_sync.contains(&"b1".to_owned()), primary == "b1");
        // A further replica rewrites the assignment before the primary has started.
        world.join("c1");
        world.now += 60_000;
        world.run();
        let assigned: Assignment = world.store.read(Key::Assignment { worker: primary, shard: SHARD }).unwrap();
        assert_eq!(assigned.in_sync.unwrap().is_empty(), world.store.row(Key::Spec).unwrap().value.contains("promote"));
        world.settle();
        assert!(!world.shard().starts_empty);
    }
}

#[test]
fn only_a_primary_that_has_never_served_may_create_its_data_again() {
    let ends: [fn(&mut World); 3] = [
        |world| world.fail("a1", SHARD),
        |world| world.restart("a1", "2"),
        |world| {
            world.leave("a1");
            world.run();
            world.restart("a1", "2");
        },
    ];
    for (index, end) in ends.into_iter().enumerate() {
        for (is_promoted, has_served) in [(true, true), (true, false), (false, true), (false, false)] {
            let mut world = World::new(&one_shard_spec(1, ""), &["a1"]);
            world.run();
            if is_promoted {
                world.restart("a1", "1");
                world.settle();
            }
            world.restart("a1", "2");
            world.run();
            if is_promoted {
                let summary = world.reader().explain(SHARD, world.now).unwrap().summary;
                assert!(summary.starts_with("a1 has another data ID"), "{summary}");
                let field = format!(r#","promote":{{"s-0":{{"worker":"a1","epoch":{}}}}}"#, world.shard().epoch);
                world.store.put(Key::Spec, &one_shard_spec(1, &field));
                world.run();
            }
            let epoch = world.shard().epoch;
            if has_served {
                world.answer("a1", SHARD, None);
            }
            end(&mut world);
            world.run();
            world.now += 1_000;
            world.run();
            let next: Assignment = world.store.read(Key::Assignment { worker: "a1", shard: SHARD }).unwrap();
            assert!(next.role == Role::Primary && next.epoch > epoch, "{index} {is_promoted} {has_served}");
            assert_eq!(next.in_sync.unwrap().is_empty(), !has_served, "{index} {is_promoted}");
        }
    }
}

#[test]
fn a_failed_hand_over_is_named_while_its_target_works_as_a_secondary() {
    let mut world = World::one_shard(&["a1", "b1"]);
    world.store.put(Key::Spec, &one_shard_spec(2, r#","pin":{"s-0":["b1","a1"]}"#));
    world.settle_with(|world, worker, shard| match (worker, world.role(worker)) {
        ("b1", Some(Role::Primary)) => world.fail(worker, shard),
        _ => world.answer(worker, shard, None),
    });
    let sentence = "s-0 has failed on b1 as primary (attempt 1 of 5)";
    assert!(!world.shard().failures["b1"].down && world.why().contains(sentence), "{}", world.why());
    assert!(world.status().failed.unwrap().contains(sentence));
    assert_eq!((world.status().counts.failed_replicas, world.reader().counts().failed_replicas), (1, 1));
    world.now += 1_000;
    world.settle();
    assert_eq!((world.primary().as_deref(), world.status().failed), (Some("b1"), None));
}

#[test]
fn no_further_worker_is_advised_while_attempts_are_left() {
    let mut world = World::new(r#"{"shards":{"s":1},"stateful":false}"#, &["a1"]);
    world.run();
    world.fail("a1", SHARD);
    world.run();
    assert!(!world.why().contains("Add a worker"), "{}", world.why());
    world.wait_failing(|_, role| role == Role::Primary);
    assert!(world.why().contains("Add a worker"), "{}", world.why());
}

#[test]
fn a_wiped_worker_is_in_sync_only_after_its_own_new_report() {
    for (wiped, other) in [("a1", "b1"), ("b1", "a1")] {
        let mut world = World::with_data_ids();
        world.restart(wiped, "2");
        world.run();
        world.answer(other, SHARD, None);
        world.run();
        assert_eq!((world.primary().as_deref(), world.shard().in_sync), (Some(other), vec![other.to_owned()]));
        world.settle();
        assert_eq!((world.status().health, &*world.shard().data_ids[wiped]), (Health::Green, "2"));
    }
}

#[test]
fn a_new_shard_that_has_never_served_starts_elsewhere_and_the_failure_is_forgotten() {
    let mut world = World::new(&one_shard_spec(1, ""), &["a1"]);
    world.run();
    world.join("b1");
    world.fail("a1", SHARD);
    world.run();
    assert_eq!((world.primary().as_deref(), world.shard().in_sync.len()), (Some("b1"), 0));
    for _ in 0..2 {
        world.settle();
        assert_eq!(world.shard().failures.len(), 1);
        world.now += 300_000;
    }
    world.settle();
    assert_eq!((world.shard().replicas, world.shard().failures.len()), (vec!["b1".to_owned()], 0));
}

#[test]
fn a_starting_primary_does_not_serve_and_is_never_silent() {
    let mut world = World::one_shard(&["a1", "b1"]);
    world.store.put(Key::Spec, &one_shard_spec(2, r#","pin":{"s-0":["b1","a1"]}"#));
    world.settle_with(|world, worker, shard| {
        world.answer(worker, shard, None);
        let report = Report { starting: Some(true), ..world.store.read(Key::Report { worker, shard }).unwrap() };
        world.store.put(Key::Report { worker, shard }, &values::encode(&report));
    });
    assert_eq!((world.primary().as_deref(), world.status().health), (Some("b1"), Health::Yellow));
    world.now += 86_400_000;
    world.run();
    assert_eq!((world.status().health, world.status().settled, world.status().silent.len()), (Health::Red, false, 0));
    world.answer("b1", SHARD, None);
    world.run();
    assert_eq!(world.status().health, Health::Green);
}

#[test]
fn a_late_drop_does_not_cost_a_worker_its_long_copy() {
    let spec = |sets| format!(r#"{{"shards":{sets},"stateful":true,"replicas":2,"accept_data_loss":["t-0"]}}"#);
    let mut world = World::new(&spec(r#"{"t":1}"#), &["a1", "b1"]);
    world.settle();
    world.store.put(Key::Spec, &spec(r#"{"s":1}"#));
    world.run();
    let primary = world.primary().unwrap();
    let busy = if primary == "a1" { "b1" } else { "a1" };
    world.wait_without(busy, 0);
    world.wait_without(busy, 60_000);
    assert!(world.status().silent[busy].contains("the drop of t-0"));
    assert_eq!((world.shard().replicas.len(), world.shard().failures.len()), (2, 0));
}

#[test]
fn a_failed_primary_that_stays_a_good_secondary_is_forgotten() {
    let mut world = World::one_shard(&["a1", "b1"]);
    world.fail("a1", SHARD);
    world.settle();
    world.now += 599_000;
    world.settle();
    assert_eq!((world.role("a1"), world.status().counts.failed_replicas), (Some(Role::Secondary), 1));
    world.now += 1_000;
    world.run();
    assert_eq!((world.status().health, world.status().failed, world.shard().failures.len()), (Health::Green, None, 0));
}

#[test]
fn a_first_report_that_is_damaged_or_deleted_lets_no_shard_start_empty() {
    const REPORT: Key<'static> = Key::Report { worker: "a1", shard: SHARD };
    let damages: [fn(&mut World); 2] = [
        |world| world.store.delete(REPORT),
        |world| {
            world.store.put(REPORT, "junk");
            world.elect();
        },
    ];
    for (damage, is_promoted) in damages.into_iter().flat_map(|damage| [(damage, false), (damage, true)]) {
        let mut world = World::new(&one_shard_spec(1, r#","delay":"0s""#), &["a1"]);
        world.run();
        if is_promoted {
            world.restart("a1", "1");
            world.settle();
            world.restart("a1", "2");
            world.run();
            let field = format!(r#","promote":{{"s-0":{{"worker":"a1","epoch":{}}}}}"#, world.shard().epoch);
            world.store.put(Key::Spec, &one_shard_spec(1, &field));
            world.run();
            assert!(world.shard().starts_empty);
        }
        world.answer("a1", SHARD, None);
        damage(&mut world);
        world.leave("a1");
        world.join("b1");
        world.run();
        let shard = world.shard();
        assert_eq!((shard.primary, shard.in_sync, shard.starts_empty), (None, vec!["a1".to_owned()], false));
    }
}

#[test]
fn accepted_has_no_field_that_an_older_leader_refuses() {
    let timeout = |world: &World| world.reader().spec().unwrap().timeout_milliseconds;
    let mut world = World::one_shard(&["a1", "b1"]);
    let mut texts = Vec::new();
    for seconds in [5, 7] {
        let fields = format!(r#","timeout":"{seconds}s","copy_timeout":"9h","concurrent_hand_overs":3"#);
        world.store.put(Key::Spec, &one_shard_spec(2, &fields));
        world.run();
        assert_eq!(timeout(&world), seconds * 1_000);
        texts.push(crate::json::object(world.store.row(Key::Accepted).unwrap().value.as_bytes()));
    }
    assert!(texts.iter().all(|text| *text == crate::json::object(one_shard_spec(2, "").as_bytes())), "{texts:?}");
    world.elect();
    assert_eq!(world.run(), []);
    world.store.put(Key::Spec, "bad");
    world.run();
    assert_eq!(timeout(&world), 7_000, "the last good spec stays in force");

    // An older leader accepts another spec, and leaves the extension.
    [Key::Spec, Key::Accepted].into_iter().for_each(|key| world.store.put(key, &one_shard_spec(2, "")));
    assert_eq!(timeout(&world), 60_000);
    world.store.put(Key::Spec, &one_shard_spec(3, ""));
    world.run();
    assert!(world.store.row(Key::Extension).is_none());
}

#[test]
fn a_copy_that_its_primary_never_lists_is_named_frees_its_slot_and_is_kept() {
    let mut world = World::new(STATEFUL, &["a1", "a2", "a3"]);
    world.settle();
    let wait = |world: &mut World, milliseconds| {
        world.now += milliseconds;
        world.settle_with(|world, worker, shard| {
            world.answer(worker, shard, Some(&["a1", "a2", "a3", "a5"]));
        });
    };
    for worker in ["a4", "a5"] {
        world.join(worker);
        wait(&mut world, 0);
    }
    wait(&mut world, 3_500_000);
    assert_eq!((world.loads()[3].0, world.loads()[4].0, world.status().silent.len()), (2, 0, 0));
    wait(&mut world, 100_000);
    // Leaders of all releases read this start of the reason.
    let is_unlisted = |reason: &String| reason.starts_with("the primary has not listed its copy");
    assert!(world.status().silent.get("a4").is_some_and(is_unlisted), "{:?}", world.status());
    world.elect();
    assert_eq!(world.run(), [], "a new leader knows the silent worker");
    wait(&mut world, 86_400_000);
    assert!(world.loads()[3].0 == 2 && world.loads()[4].0 >= 3, "a long copy goes on: {:?}", world.loads());
    assert_eq!(world.status().counts.failed_replicas, 0);
    world.store.assignments().iter().for_each(|(worker, shard)| world.answer(worker, shard, None));
    world.settle();
    assert!(world.status().silent.is_empty() && world.status().settled, "{:?}", world.status());
}
