//! The pace of a group, and its answer to the figures that workers tell.

use super::World;
use crate::keys::Key;
use crate::values::{self, Health, Report};

#[test]
fn a_returned_worker_gets_primaries_once_it_is_stable_and_one_at_a_time() {
    let mut world = World::new(r#"{"shards":{"s":40},"stateful":true,"replicas":2}"#, &["a1", "b1"]);
    world.settle();
    world.leave("b1");
    world.settle();
    world.join("b1");
    world.settle();
    assert_eq!((world.loads(), world.status().health), (vec![(40, 40), (40, 0)], Health::Green));
    world.now = world.leader.group.next_deadline(world.now).unwrap();
    world.settle_with(|world, worker, shard| {
        let counts = world.leader.group.counts();
        assert!(counts.without_primary + counts.unreported_primaries <= 1, "{counts:?}");
        assert_ne!(world.status().health, Health::Red);
        world.answer(worker, shard, None);
    });
    assert_eq!(world.loads(), [(40, 20); 2]);
}

#[test]
fn a_thousand_stateless_shards_spread_in_few_rounds_and_are_never_red() {
    let mut world = World::new(r#"{"shards":{"s":1000},"stateful":false}"#, &["a1"]);
    world.settle();
    ["a2", "a3", "a4"].iter().for_each(|worker| world.join(worker));
    let rounds = world.settle_with(|world, worker, shard| {
        assert_ne!(world.leader.group.health(), Health::Red);
        world.answer(worker, shard, None);
    });
    assert!(world.loads() == [(250, 250); 4] && rounds <= 16, "{rounds} rounds: {:?}", world.loads());
}

#[test]
fn a_new_group_waits_briefly_for_its_workers() {
    for (workers, placed_at) in [(3, 2_400), (12, 5_000)] {
        let mut world = World::new(r#"{"shards":{"s":24},"stateful":false}"#, &[]);
        world.run();
        let start = world.now + 1_000;
        for number in (0..workers).take_while(|number| number * 700 < placed_at) {
            world.now = start + number * 700;
            world.join(&format!("a{number}"));
            assert!(world.propose().is_some_and(|status| status.puts[0].1.contains(r#""settled":false"#)));
            world.leader.group.finish(crate::group::Outcome::Unknown);
        }
        world.now = start + placed_at;
        world.run();
        let loads = world.loads();
        assert!(loads.iter().all(|load| load.0 as usize * loads.len() == 24), "{loads:?}");
    }
}

#[test]
fn a_running_worker_keeps_its_last_good_value_also_under_a_new_leader() {
    let spec = r#"{"shards":{"s":2},"stateful":true,"require":{"disk":"ssd"}}"#;
    let good = r#"{"weight":2,"labels":{"disk":"ssd"},"disk":{"total":1000,"free":400}}"#;
    let changes = [("400", "400.0"), ("400", "-1"), ("400", "1001"), (":2", ":0.5"), (r#""ssd""#, "7"), (good, "[]")];
    for (old, new) in changes {
        let mut world = World::new(spec, &[]);
        world.store.put(Key::Worker("a1"), good);
        world.run();
        world.now += 1_000;
        world.settle();
        let before = (world.shard(), world.reader().workers());
        world.store.put(Key::Worker("a1"), &good.replace(old, new));
        for _ in 0..2 {
            world.run();
            assert_eq!((world.shard(), world.reader().workers()), before, "{new}");
            assert_eq!((world.status().health, world.status().bad_values.len()), (Health::Green, 1), "{new}");
            world.elect();
        }
        world.store.put(Key::Worker("a1"), good);
        world.store.put(Key::Worker("a2"), &good.replace(old, new));
        world.run();
        assert_eq!(
            (world.status().bad_values.len(), world.status().ignored.len()),
            (0, 1),
            "a first value must be good"
        );
    }
}

#[test]
fn a_finished_copy_counts_until_the_disk_of_its_worker_shows_it() {
    let follow = |world: &mut World, worker: &str, shard: &str| {
        world.answer(worker, shard, None);
        let report = Report { bytes: Some(100), ..world.store.read(Key::Report { worker, shard }).unwrap() };
        world.store.put(Key::Report { worker, shard }, &values::encode(&report));
    };
    let mut world = World::new(r#"{"shards":{"s":24},"stateful":true}"#, &["a1"]);
    world.settle_with(follow);
    // The second figure is from the time of the first copy.
    for (free, uncounted) in [(1000, Some(800)), (990, Some(790)), (200, None)] {
        world.store.put(Key::Worker("a2"), &format!(r#"{{"zone":"a","disk":{{"total":1000,"free":{free}}}}}"#));
        for _ in 0..2 {
            world.settle_with(follow);
            assert_eq!((world.loads()[1].0, world.status().uncounted_bytes.get("a2").copied()), (8, uncounted));
            world.elect();
        }
    }
}
