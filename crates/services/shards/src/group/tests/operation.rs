//! Specs, the status, limits and dry runs, as an operator meets them.

use super::store::GROUP;
use super::{SHARD, World, one_shard_spec};
use crate::group::{Group, Limits, Outcome, Transaction, WhatIf, WorkerState};
use crate::keys::Key;
use crate::spec::Spec;
use crate::values::{Health, Role, Worker};

const ORDERS: &str = r#"{"shards":{"orders":12},"stateful":true,"replicas":3}"#;
const JOB: &str = r#"{"shards":{"s":12},"stateful":false}"#;

fn settled(spec: &str, workers: &[&str]) -> World {
    let mut world = World::new(spec, workers);
    world.settle();
    assert_eq!((world.status().health, world.status().settled), (Health::Green, true));
    world
}

fn writes_only_status(transactions: &[Transaction]) -> bool {
    transactions.iter().flat_map(|transaction| &transaction.puts).all(|(key, _)| key.ends_with("/status"))
}

#[test]
fn a_group_balances_and_then_gets_no_writes() {
    let mut world = settled(ORDERS, &["a1", "b1", "c1"]);
    ["a2", "b2", "c2"].iter().for_each(|worker| world.join(worker));
    world.settle();
    assert_eq!(world.loads(), [(6, 2); 6]);
    assert_eq!(world.store.assignments().len(), 36);
    assert_eq!(world.store.rows.keys().filter(|key| key.contains("/reports/")).count(), 36);
    world.now += 3_600_000;
    assert_eq!((world.run(), world.leader.group.next_deadline(world.now)), (vec![], None));
    world.elect();
    assert_eq!(world.run(), []);
}

#[test]
fn a_stateless_shard_moves_by_a_hand_over_and_fails_over_at_once() {
    let mut world = settled(JOB, &["a1"]);
    world.join("a2");
    world.settle();
    assert_eq!(world.loads(), [(6, 6); 2]);
    world.leave("a1");
    world.settle();
    assert_eq!((world.loads(), world.status().absent.len()), (vec![(12, 12)], 0));
    world.join("a3");
    world.store.put(Key::Spec, r#"{"shards":{"s":12},"stateful":false,"drain":["a2"]}"#);
    world.settle();
    assert_eq!(world.loads(), [(0, 0), (12, 12)]);
    assert_eq!(world.reader().workers()[0].state, WorkerState::Draining);
}

#[test]
fn a_bad_or_deleted_spec_leaves_the_last_good_one_in_force() {
    let mut world = settled(ORDERS, &["a1", "b1", "c1"]);
    for (spec, error) in [
        ("orders: 12", "the value is no JSON object"),
        (r#"{"shards":{"orders":12},"stateful":true,"replica":3}"#, "`replica`"),
        (r#"{"shards":{"orders":12},"stateful":false}"#, "`stateful`"),
        (r#"{"shards":{"orders":11},"stateful":true}"#, "`accept_data_loss`"),
    ] {
        world.store.put(Key::Spec, spec);
        let revision = world.store.revision;
        assert!(writes_only_status(&world.run()));
        assert!(world.status().error.unwrap().starts_with(error));
        assert_eq!((world.status().spec_revision, world.status().health), (revision, Health::Green));
    }
    world.store.delete(Key::Spec);
    world.leave("a1");
    world.settle();
    assert_eq!(world.store.row(Key::Accepted).unwrap().value, ORDERS);
    assert_eq!((world.status().health, world.status().error), (Health::Yellow, None));
}

#[test]
fn a_spec_that_cannot_be_written_holds_no_promotion_back() {
    let mut world = World::one_shard(&["a1", "b1"]);
    world.store.put(Key::Spec, &one_shard_spec(3, ""));
    world.leave("a1");
    assert!(world.propose().unwrap().puts[0].0.ends_with("/accepted"));
    world.leader.group.finish(Outcome::Unknown);
    let promotion = world.propose().unwrap();
    world.store.commit(&promotion);
    assert_eq!(world.primary().as_deref(), Some("b1"));
}

#[test]
fn a_deleted_accepted_does_not_allow_data_loss() {
    let mut world = settled(ORDERS, &["a1", "b1", "c1"]);
    world.store.delete(Key::Accepted);
    world.store.put(Key::Spec, r#"{"shards":{"orders":11},"stateful":true}"#);
    assert!(writes_only_status(&world.run()));
    assert!(world.status().error.unwrap().contains("must list orders-11"));
}

#[test]
fn a_removed_shard_loses_its_keys_after_the_reports() {
    let mut world = World::one_shard(&["a1", "b1"]);
    world.store.put(Key::Spec, r#"{"shards":{},"stateful":true,"accept_data_loss":["s-0"]}"#);
    world.leave("b1");
    world.run();
    assert_eq!((world.role("a1"), world.role("b1"), world.status().settled), (Some(Role::Drop), None, false));
    assert!(world.why().starts_with("The spec has removed s-0."));
    world.settle();
    assert!(!world.store.rows.keys().any(|key| key.ends_with(SHARD)));
    assert!(world.leader.group.entries.is_empty() && world.leader.group.planner.set_id("s").is_none());
}

#[test]
fn a_deleted_prefix_ends_the_group_and_epochs_still_rise() {
    let mut world = World::one_shard(&["a1", "b1"]);
    let epoch = world.shard().epoch;
    world.leave("a1");
    let late = world.propose().unwrap();
    world.store.commit(&Transaction { deletes: world.store.rows.keys().cloned().collect(), ..Transaction::default() });
    world.leader.group.finish(world.store.commit(&late));
    assert_eq!(world.run(), []);
    assert!(world.store.rows.is_empty() && world.leader.group.is_empty());
    world.join("a1");
    assert_eq!(world.run(), []);
    world.store.put(Key::Spec, &one_shard_spec(1, ""));
    world.settle();
    assert!(world.shard().epoch > epoch);
}

#[test]
fn the_status_of_a_refused_first_spec_goes_with_that_spec() {
    let mut world = World::new("{}", &[]);
    world.run();
    assert_eq!((world.status().health, world.status().error.is_some()), (Health::Red, true));
    world.store.delete(Key::Spec);
    world.run();
    assert!(world.store.rows.is_empty());
}

#[test]
fn the_status_follows_each_write_with_a_pause() {
    let mut world = settled(JOB, &["a1"]);
    world.store.put_with_lease(Key::Worker("w9"), "{}", false);
    world.store.put(Key::Worker("w/8"), "{}");
    let revision = world.store.revision;
    let status = world.propose().unwrap();
    world.leader.group.finish(world.store.commit(&status));
    assert_eq!((world.status().revision, &*world.status().ignored["w9"]), (revision, "it has no lease"));
    assert!(world.status().ignored["w/8"].starts_with("its name is invalid"));
    world.answer("a1", SHARD, None);
    assert_eq!((world.propose(), world.leader.group.next_deadline(world.now)), (None, Some(world.now + 200)));
    assert_eq!(world.run().len(), 1);
    assert_eq!(world.status().revision, world.store.revision - 1);
}

#[test]
fn a_new_leader_starts_the_delay_again_and_knows_the_absent_workers_zone() {
    let mut world = settled(ORDERS, &["a1", "a2", "b1", "b2", "c1", "c2"]);
    let left = world.now;
    world.leave("a1");
    world.settle();
    world.now += 50_000;
    let absent = &world.reader().workers()[0];
    assert_eq!((&*absent.value.zone, &absent.state), ("a", &WorkerState::Absent { since_unix_milliseconds: left }));
    world.elect();
    let elected = world.now;
    world.settle();
    world.now += 50_000;
    world.settle();
    assert_eq!((world.loads()[0].0, world.status().health), (6, Health::Yellow));
    assert_eq!(world.leader.group.next_deadline(world.now), Some(elected + 60_000));
    world.now += 10_000;
    world.settle();
    assert_eq!((world.loads().len(), world.loads()[0].0, world.status().health), (5, 12, Health::Green));
}

#[test]
fn a_move_is_not_settled_before_the_primary_lists_the_new_replica() {
    let mut world = World::one_shard(&["a1"]);
    world.join("b1");
    world.store.put(Key::Spec, &one_shard_spec(1, r#","pin":{"s-0":["b1"]}"#));
    world.run();
    world.answer("b1", SHARD, None);
    world.run();
    assert_eq!((world.status().health, world.status().settled, world.status().counts.moves), (Health::Green, false, 1));
    world.settle();
    assert_eq!((world.shard().replicas, world.status().settled), (vec!["b1".to_owned()], true));
}

#[test]
fn fewer_replicas_cause_no_endless_hand_overs() {
    let spec = |n| format!(r#"{{"shards":{{"s":2}},"stateful":true,"replicas":{n},"rebalance":"replicas"}}"#);
    let mut world = settled(&spec(1), &["a1"]);
    world.join("b1");
    for replicas in [2, 1] {
        world.store.put(Key::Spec, &spec(replicas));
        world.settle();
    }
    assert_eq!(world.loads(), [(1, 1); 2]);
}

#[test]
fn reports_without_an_assignment_are_deleted() {
    let mut world = World::one_shard(&["a1"]);
    let before = world.shard();
    let keys = world.store.rows.len();
    for number in 0..20 {
        world.store.put(Key::Report { worker: &format!("x{number}"), shard: SHARD }, "{}");
        world.store.put(Key::Report { worker: "a1", shard: &format!("stray-{number}") }, "{}");
    }
    world.run();
    assert_eq!((world.shard(), world.store.rows.len(), world.leader.group.entries.len()), (before, keys, 1));
}

#[test]
fn a_move_ends_with_its_lost_target() {
    let mut world = World::one_shard(&["a1"]);
    world.join("b1");
    world.store.put(Key::Spec, &one_shard_spec(1, r#","pin":{"s-0":["b1"]},"delay":"0s""#));
    world.run();
    assert_eq!(world.shard().leaving, ["a1"]);
    world.leave("b1");
    world.settle();
    assert_eq!((world.shard().replicas, world.shard().leaving), (vec!["a1".to_owned()], vec![]));
}

#[test]
fn limits_refuse_growth_and_name_their_key() {
    let mut world = World::new(JOB, &["c1", "b1", "a1"]);
    let mut limit = |limits: Limits| {
        world.limits = limits;
        world.elect();
        world.settle();
        world.status()
    };
    let refusal = Some("too many groups".to_owned());
    assert_eq!(limit(Limits { refusal: refusal.clone(), ..Limits::default() }).error, refusal);
    let status = limit(Limits { replicas: 11, workers: 2, ..Limits::default() });
    assert!(status.error.unwrap().contains("placement.replicas") && status.ignored["a1"].contains("placement.workers"));
    world.leader.group.set_limits(Limits { replicas: 12, workers: 2, ..Limits::default() });
    world.leave("b1");
    world.settle();
    assert_eq!((world.loads(), world.status().error), (vec![(6, 6); 2], None));
    world.leader.group.set_limits(Limits { replicas: 0, workers: 0, refusal, ..Limits::default() });
    world.store.put(Key::Spec, r#"{"shards":{"s":10},"stateful":false}"#);
    world.settle();
    assert_eq!((world.loads(), world.status().error), (vec![(5, 5); 2], None));
}

#[test]
fn transactions_are_bounded_and_promotions_go_first() {
    let mut world = settled(r#"{"shards":{"s":30},"stateful":true,"replicas":2}"#, &["a1", "b1"]);
    for (transaction_operations, transaction_bytes, worker) in [(20, 100_000, "a1"), (500, 2_000, "b1")] {
        world.leader.group.set_limits(Limits { transaction_operations, transaction_bytes, ..Limits::default() });
        world.leave(worker);
        let transactions = world.run();
        assert!(transactions.len() > 3 && transactions[0].puts[0].1.contains("becomes primary"));
        for transaction in transactions {
            let operations = transaction.compares.len().max(transaction.puts.len() + transaction.deletes.len());
            assert!(operations <= transaction_operations && transaction.bytes() <= transaction_bytes);
        }
        assert_eq!(world.status().counts.without_primary, 0);
        world.join(worker);
        world.settle();
    }
}

#[test]
fn a_busy_group_writes_its_status_and_nothing_on_a_part_of_a_revision() {
    let mut world = World::new(JOB, &["a1"]);
    world.leader.group.set_limits(Limits { transaction_operations: 1, ..Limits::default() });
    while world.store.row(Key::Status).is_none() {
        let transaction = world.propose().unwrap();
        assert_eq!(world.propose(), None, "one transaction is under way at a time");
        world.leader.group.finish(world.store.commit(&transaction));
        assert_eq!(world.leader.group.next_transaction(world.now), None, "the watch has not brought the result");
        world.now += 100;
    }
    assert_eq!((world.status().settled, world.status().counts.without_primary), (false, 7));
    world.propose().unwrap();
    world.leader.group.finish(Outcome::Unknown);
    world.leader.group.delete(Key::Worker("a1").path(GROUP).as_bytes(), world.store.revision + 1);
    assert_eq!(world.leader.group.next_transaction(world.now), None);
}

#[test]
fn a_dry_run_predicts_the_real_run() {
    let mut world = settled(JOB, &["a1", "a2"]);
    let worker = Worker { zone: "a".into(), ..Worker::default() };
    let bigger = r#"{"shards":{"s":12,"t":6},"stateful":false}"#;
    let spec = Spec::parse(bigger.as_bytes()).ok();
    let what_if = WhatIf { spec, add: vec![("a3".into(), worker)], remove: vec!["a1".into()] };
    let plan = world.reader().dry_run(&what_if, world.now).unwrap();
    assert_eq!((plan.moves.len(), plan.unplaced), (12, 0));
    world.join("a3");
    world.drain("a1");
    world.store.put(Key::Spec, bigger);
    world.settle();
    let predicted: Vec<_> = plan.workers.iter().map(|it| (it.after.replicas, it.after.primaries)).collect();
    assert_eq!(world.loads(), predicted);
    assert!(world.reader().dry_run(&what_if, world.now).unwrap_err().contains("a3: it is registered"));
}

#[test]
fn a_reader_needs_no_assignments_and_reports() {
    let mut world = settled(r#"{"shards":{"s":11,"r":1},"stateful":true,"replicas":2}"#, &["a1", "b1"]);
    world.store.put(Key::Report { worker: "x", shard: "stray-1" }, "{}");
    let is_small = |key: &[u8]| !matches!(Key::parse(key), Some((_, Key::Assignment { .. } | Key::Report { .. })));
    let keys = world.store.keys().filter(|key| is_small(key.key));
    let partial = Group::load(GROUP, keys, world.store.revision, world.now);
    let whole = world.reader();
    assert_eq!(partial.shards().collect::<Vec<_>>(), whole.shards().collect::<Vec<_>>());
    assert_eq!((partial.workers(), partial.explain(SHARD, 0)), (whole.workers(), whole.explain(SHARD, 0)));
    let names: Vec<String> = whole.shards().map(|shard| shard.name).collect();
    assert_eq!((names.len(), &*names[0], &*names[11]), (12, "r-0", "s-10"));
}

#[test]
fn a_draining_worker_is_named_and_not_drained_until_it_has_reported_its_drop() {
    let mut world = World::new(&one_shard_spec(2, ""), &["a1"]);
    world.settle();
    world.join("b1");
    world.settle();
    world.join("b2");
    world.drain("b1");
    world.run();
    world.answer("b2", SHARD, None);
    world.answer("a1", SHARD, None);
    world.run();
    world.answer("a1", SHARD, None);
    world.run();
    let state = |world: &World| {
        let reader = world.reader();
        let survey = crate::survey::Survey::of(&reader, world.now);
        survey.worker_state(&survey.workers["b1"])
    };
    assert_eq!((world.role("b1"), &*state(&world)), (Some(Role::Drop), "draining"));
    assert_eq!(world.status().awaited.map(|awaited| awaited.worker).as_deref(), Some("b1"));
    world.settle();
    assert_eq!((world.status().awaited, &*state(&world)), (None, "drained"));
}
