//! Hand-overs, failovers and late transactions, one order of events at a time.

use super::{SHARD, World, one_shard_spec};
use crate::group::draft::Change;
use crate::group::{Outcome, Transaction};
use crate::keys::Key;
use crate::values::{Health, Role};

const A1_REPORT: Key<'_> = Key::Report { worker: "a1", shard: SHARD };

/// The transaction of a leader that is deposed before it arrives.
fn delayed(world: &mut World) -> Transaction {
    let transaction = world.propose().unwrap();
    assert!(transaction.puts.iter().any(|(key, _)| key.ends_with("/shards/s-0")), "{transaction:?}");
    world.elect();
    transaction
}

/// a1 is releasing the shard for b1.
fn handing_over() -> World {
    let mut world = World::one_shard(&["a1", "b1"]);
    world.drain("a1");
    world.run();
    assert_eq!((world.primary(), world.shard().releasing.as_deref()), (None, Some("a1")));
    world
}

#[test]
fn a_hand_over_waits_for_the_old_primary_without_a_timeout() {
    let mut world = handing_over();
    let released = world.shard().epoch;
    world.answer("b1", SHARD, None);
    world.run();
    assert_eq!(world.status().health, Health::Yellow);
    world.now += 86_400_000;
    world.run();
    world.elect();
    world.run();
    assert_eq!((world.primary(), world.role("a1")), (None, Some(Role::Secondary)));
    assert_eq!((world.status().health, world.status().settled), (Health::Red, false));
    assert!(world.why().contains(&format!("a1 must report epoch {released}")), "{}", world.why());
    world.answer("a1", SHARD, None);
    world.run();
    assert_eq!((world.primary().as_deref(), world.shard().releasing), (Some("b1"), None));
    assert!(world.shard().epoch > released);
}

#[test]
fn a_hand_over_goes_on_when_either_worker_leaves() {
    let mut world = handing_over();
    world.leave("a1");
    world.run();
    assert_eq!(world.primary().as_deref(), Some("b1"));

    let mut world = handing_over();
    world.leave("b1");
    world.run();
    assert_eq!(world.primary(), None);
    world.answer("a1", SHARD, None);
    world.run();
    assert_eq!(world.primary().as_deref(), Some("a1"));
}

#[test]
fn a_failover_is_one_transaction_and_reads_the_last_report() {
    let mut world = World::one_shard(&["a1", "b1", "c1"]);
    world.answer("a1", SHARD, Some(&["a1", "c1"]));
    world.leave("a1");
    let transaction = world.propose().unwrap();
    world.store.commit(&transaction);
    assert_eq!((world.primary().as_deref(), world.shard().in_sync), (Some("c1"), vec!["a1".into(), "c1".into()]));
    assert_eq!(world.role("a1"), Some(Role::Secondary));
}

#[test]
fn a_late_failover_fails_if_a_premise_has_changed() {
    let changes: [fn(&mut World); 5] = [
        |world| world.answer("a1", SHARD, Some(&["a1"])),
        |world| world.join("a1"),
        |world| world.leave("b1"),
        |world| drop(world.run()),
        |world| world.store.delete(Key::Accepted),
    ];
    for (index, change) in changes.into_iter().enumerate() {
        let mut world = World::one_shard(&["a1", "b1"]);
        world.leave("a1");
        let failover = delayed(&mut world);
        change(&mut world);
        assert_eq!(world.store.commit(&failover), Outcome::Conflict, "change {index}");
    }
}

#[test]
fn a_late_hand_over_or_drop_fails_if_the_primary_has_reported_since() {
    let starts: [fn(&mut World); 2] =
        [|world| world.drain("a1"), |world| world.store.put(Key::Accepted, &one_shard_spec(1, ""))];
    for start in starts {
        let mut world = World::one_shard(&["a1", "b1"]);
        world.store.delete(Key::Spec);
        start(&mut world);
        let step = delayed(&mut world);
        world.answer("a1", SHARD, Some(&["a1"]));
        assert_eq!(world.store.commit(&step), Outcome::Conflict);
    }
}

#[test]
fn a_shard_starts_empty_elsewhere_only_before_the_first_report() {
    for has_reported in [false, true] {
        let mut world = World::new(&one_shard_spec(1, r#","delay":"0s""#), &["a1"]);
        world.run();
        world.join("b1");
        world.leave("a1");
        let start = delayed(&mut world);
        if has_reported {
            world.answer("a1", SHARD, None);
        }
        assert_eq!(world.store.commit(&start) == Outcome::Conflict, has_reported);
        world.settle();
        assert_eq!(world.primary().as_deref(), (!has_reported).then_some("b1"));
    }
}

#[test]
fn a_stale_replica_is_promoted_only_by_the_operator_for_one_epoch() {
    let mut world = World::one_shard(&["a1", "b1"]);
    world.answer("a1", SHARD, Some(&["a1"]));
    world.leave("a1");
    world.join("c1");
    world.run();
    world.now += 86_400_000;
    world.settle();
    let epoch = world.shard().epoch;
    assert_eq!((world.primary(), world.status().health, world.status().settled), (None, Health::Red, true));
    let mut promote = |worker: &str, epoch: u64| {
        let field = format!(r#","promote":{{"s-0":{{"worker":"{worker}","epoch":{epoch}}}}}"#);
        world.store.put(Key::Spec, &one_shard_spec(2, &field));
        world.run();
        (world.primary(), world.why())
    };
    for (worker, epoch, reason) in [("b1", epoch - 1, "it names epoch"), ("c1", epoch, "c1 has no replica")] {
        let (primary, why) = promote(worker, epoch);
        assert!(primary.is_none() && why.contains(reason), "{why}");
    }
    assert_eq!(promote("b1", epoch).0.as_deref(), Some("b1"));
    assert_eq!(world.shard().in_sync, ["b1"]);
}

#[test]
fn a_bad_or_deleted_report_leaves_only_the_primary_in_sync() {
    let damages: [fn(&mut World); 4] = [
        |world| {
            let report =
                serde_json::json!({"role": "primary", "epoch": world.shard().epoch, "in_sync": vec!["b1"; 31]});
            world.store.put(A1_REPORT, &report.to_string());
        },
        |world| world.store.put(A1_REPORT, r#"{"role":"primary","in_sync":"a1"}"#),
        |world| world.store.put(A1_REPORT, r#"{"role":"primary","epoch":1,"in_sync":["a1","b1"]}"#),
        |world| world.store.delete(A1_REPORT),
    ];
    for damage in damages {
        let mut world = World::one_shard(&["a1", "b1"]);
        damage(&mut world);
        world.leave("a1");
        world.run();
        assert_eq!((world.primary(), world.shard().in_sync), (None, vec!["a1".to_owned()]));
    }
}

#[test]
fn a_restart_between_two_looks_gives_a_new_epoch_and_a_new_value_does_not() {
    let mut world = World::one_shard(&["a1", "b1"]);
    let epoch = world.shard().epoch;
    world.store.put(Key::Worker("a1"), r#"{"zone":"a","disk":{"total":100,"free":90}}"#);
    world.run();
    assert_eq!(world.shard().epoch, epoch);
    for worker in ["b1", "a1"] {
        world.leave(worker);
        world.join(worker);
        let joined = world.store.revision;
        world.elect();
        world.run();
        assert!(world.store.row(Key::Assignment { worker, shard: SHARD }).unwrap().mod_revision > joined);
        assert_eq!((world.primary().as_deref(), world.shard().epoch > epoch), (Some("a1"), worker == "a1"));
        assert!(!world.status().settled);
    }
}

#[test]
fn an_ignored_primary_must_release_its_shard() {
    for (key, cause) in [(Key::Worker("a1"), "its worker key is ignored"), (Key::Evicted("a1"), "it is evicted")] {
        let mut world = World::one_shard(&["a1", "b1"]);
        world.store.put_with_lease(key, "{}", false);
        world.run();
        assert_eq!((world.primary(), world.shard().releasing.as_deref()), (None, Some("a1")));
        assert!(world.shard().cause.ends_with(cause), "{}", world.shard().cause);
        world.settle();
        assert_eq!(world.primary().as_deref(), Some("b1"));
    }
}

#[test]
fn a_shard_that_returns_to_the_spec_waits_for_its_old_primary() {
    let spec = |shards: &str| format!(r#"{{"shards":{shards},"stateful":false}}"#);
    let mut world = World::new(&spec(r#"{"s":1}"#), &["a1"]);
    world.settle();
    world.drain("a1");
    world.store.put(Key::Spec, &spec("{}"));
    world.run();
    world.join("b1");
    world.store.put(Key::Spec, &spec(r#"{"s":1}"#));
    world.run();
    assert_eq!((world.primary(), world.role("a1")), (None, Some(Role::Drop)));
    world.settle();
    assert_eq!((world.primary().as_deref(), world.role("a1")), (Some("b1"), None));
}

#[test]
fn a_replica_that_is_added_again_must_report_again() {
    let mut world = World::one_shard(&["a1", "b1"]);
    for replicas in [1, 2] {
        world.store.put(Key::Spec, &one_shard_spec(replicas, ""));
        world.run();
    }
    // b1 may have deleted its data, and a1 has seen neither change.
    assert_eq!((world.role("b1"), world.shard().in_sync), (Some(Role::Secondary), vec!["a1".to_owned()]));
}

#[test]
fn a_deleted_shard_key_starts_no_second_primary() {
    let mut world = World::one_shard(&["a1", "b1"]);
    let before = world.shard();
    world.store.delete(Key::Shard(SHARD));
    world.run();
    let after = world.shard();
    assert_eq!((after.epoch, after.primary, after.in_sync), (before.epoch, before.primary, before.in_sync));

    let mut world = handing_over();
    world.store.put(Key::Shard(SHARD), r#"{"epoch":1,"primary":"x/y","replicas":["x/y"],"in_sync":[]}"#);
    world.run();
    assert_eq!((world.role("a1"), world.role("b1")), (Some(Role::Secondary), Some(Role::Secondary)));
    assert_eq!(world.status().error, None, "the spec is not refused");
    assert!(world.status().damaged.unwrap().starts_with("`shards/s-0` is deleted or damaged"));
}

#[test]
fn unsafe_steps_of_a_planner_are_refused() {
    let allows = |world: &World, change| {
        let group = world.reader();
        group.draft(group.shard_id(SHARD).unwrap()).unwrap().apply(change, "")
    };
    let mut world = World::one_shard(&["a1", "b1", "c1"]);
    world.answer("a1", SHARD, Some(&["a1", "b1"]));
    assert!(allows(&world, Change::HandOver("b1")) && allows(&world, Change::Drop("c1")));
    for change in [Change::Promote("b1"), Change::HandOver("c1"), Change::Drop("a1"), Change::Drop("b1")] {
        assert!(!allows(&world, change), "{change:?}");
    }
    world.answer("a1", SHARD, Some(&["a1"]));
    world.leave("a1");
    for change in [Change::Promote("b1"), Change::Start("c1"), Change::Drop("a1")] {
        assert!(!allows(&world, change), "{change:?}");
    }
    assert!(!allows(&handing_over(), Change::Promote("b1")));
}
