//! The plan against a model of both sides, while clients move and leaders change.

use std::collections::BTreeMap;

use registry::{Address, Instance};
use test_kit::Random;

use super::plan::{Here, LINGER_MILLISECONDS, Life, MARKS, ORIGIN, Old, Plan, Steps, has_room_for_marks};
use crate::migration::client::Failure;
use crate::migration::source::Verb;

const TICK: u64 = 500;
const PORTS: u32 = 4;

fn instance(port: u32) -> Instance {
    Instance::new(Address::new("127.0.0.1", port, "DEFAULT"))
}

fn row(port: u32) -> Old {
    Old { instance: instance(port), is_ephemeral: true }
}

/// A client with an even port has a connection. The others send beats.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Place {
    Stopped,
    Members,
    OldServers,
}

/// One service. The old servers have one row for each port, as `rnacos` does.
#[derive(Default)]
struct World {
    now: u64,
    clients: BTreeMap<u32, (Place, u64)>,
    /// The last beat at the members, or `None` for a connection.
    own: BTreeMap<u32, Option<u64>>,
    copies: Vec<Instance>,
    /// The same at the old servers.
    old: BTreeMap<u32, (Old, Option<u64>)>,
    plan: Plan,
    /// Nacos honours the timeouts in the metadata.
    is_nacos: bool,
    /// An operator's values. Nacos applies them to each registration at their port.
    edits: BTreeMap<u32, Instance>,
    request_count: usize,
}

impl World {
    /// Nacos, some seconds after a client has started.
    fn nacos_with(port: u32, place: Place) -> World {
        let mut world = World { is_nacos: true, ..World::default() };
        world.move_client(port, place);
        world.pass(5000);
        world
    }

    fn pass(&mut self, milliseconds: u64) {
        for _ in 0..milliseconds / TICK {
            self.tick();
            self.round();
        }
    }

    fn shown(&self, port: u32) -> Old {
        let mut row = self.old[&port].0.clone();
        if let Some(edit) = self.edits.get(&port) {
            row.instance.weight = edit.weight;
            row.instance.enabled = edit.enabled;
            row.instance.metadata.extend(edit.metadata.clone());
        }
        row
    }

    fn place(&self, port: u32) -> Place {
        self.clients.get(&port).map_or(Place::Stopped, |(place, _)| *place)
    }

    /// A client that sends beats tells nobody that it moves. It deregisters only if it stops.
    fn move_client(&mut self, port: u32, to: Place) {
        if port.is_multiple_of(2) || to == Place::Stopped {
            match self.place(port) {
                Place::Members => _ = self.own.remove(&port),
                Place::OldServers => _ = self.old.remove(&port),
                Place::Stopped => {}
            }
        }
        self.clients.insert(port, (to, self.now));
        if port.is_multiple_of(2) && to == Place::OldServers {
            self.old.insert(port, (row(port), None));
        }
    }

    fn tick(&mut self) {
        self.now += TICK;
        let now = self.now;
        for (port, (place, _)) in self.clients.clone() {
            let beat = (!port.is_multiple_of(2)).then_some(now);
            match place {
                Place::Members => _ = self.own.insert(port, beat),
                Place::OldServers if beat.is_some() => self.old.entry(port).or_insert((row(port), beat)).1 = beat,
                _ => {}
            }
        }
        self.own.retain(|_, beat| beat.is_none_or(|beat| now - beat < 30_000));
        let is_nacos = self.is_nacos;
        let timeout = |row: &Old, key: &str, default: u64| -> u64 {
            row.instance.metadata.get(key).filter(|_| is_nacos).and_then(|value| value.parse().ok()).unwrap_or(default)
        };
        self.old.retain(|_, (row, beat)| {
            let silence = beat.map_or(0, |beat| now - beat);
            row.instance.healthy = silence < timeout(row, "preserved.heart.beat.timeout", 15_000);
            silence < timeout(row, "preserved.ip.delete.timeout", 30_000)
        });
    }

    fn here(&self) -> Here {
        let life = |beat: Option<u64>| match beat {
            None => Life::Connection,
            Some(beat) if self.now - beat < 7500 => Life::Beats,
            Some(_) => Life::Silent,
        };
        let own = self.own.iter().map(|(port, beat)| (instance(*port), life(*beat))).collect();
        Here { own, copies: self.copies.iter().map(|copy| (copy.clone(), false)).collect() }
    }

    fn round(&mut self) {
        let old: Vec<Old> = self.old.keys().map(|port| self.shown(*port)).collect();
        self.plan.is_nacos = self.is_nacos;
        let Steps { copies, requests } = self.plan.step(self.now, &self.here(), &old);
        self.copies = copies.unwrap_or_else(|| self.copies.clone());
        assert!(self.copies.iter().all(|copy| copy.metadata.is_empty()), "a copy has the metadata of the bridge");
        self.request_count += requests.len();
        for (verb, row) in requests {
            let port = row.instance.address.port;
            assert!(
                self.old.get(&port).is_none_or(|(_, beat)| beat.is_some()),
                "{verb:?} hits the connection of {port}"
            );
            match verb {
                Verb::Register => _ = self.old.insert(port, (row, Some(self.now))),
                Verb::Beat => self.old.get_mut(&port).unwrap().1 = Some(self.now),
                Verb::Unmark => {
                    let edit = self.edits.get_mut(&port).expect("without an edit, Nacos would set the weight to 1");
                    edit.metadata.retain(|key, _| !MARKS.contains(&key.as_str()));
                }
                Verb::Deregister => {
                    assert_ne!(self.place(port), Place::OldServers, "the client at {port} loses its registration");
                    self.old.remove(&port);
                }
            }
        }
    }

    /// Whether the members and the old servers list this port as healthy.
    fn lists(&self, port: u32) -> [bool; 2] {
        let is_own = self.own.get(&port).is_some_and(|beat| beat.is_none_or(|beat| self.now - beat < 15_000));
        let is_copied = self.copies.iter().any(|copy| copy.address.port == port && copy.healthy);
        [is_own || is_copied, self.old.get(&port).is_some_and(|(row, _)| row.instance.healthy)]
    }
}

fn move_at_random(seed: u64) {
    let mut random = Random::new(seed);
    let mut world = World { is_nacos: seed.is_multiple_of(2), ..World::default() };
    for _ in 0..60 {
        let port = u32::try_from(random.below(PORTS.into())).unwrap();
        // A client stays for a while. One that stops and starts within a round has a gap of one beat.
        if world.clients.get(&port).is_none_or(|(_, since)| world.now - since > 10_000) {
            world.move_client(port, random.pick(&[Place::Stopped, Place::Members, Place::OldServers]));
        }
        if random.one_in(4) {
            world.plan = Plan::default();
            (0..random.below(8)).for_each(|_| world.tick());
        }
        for _ in 0..=random.below(40) {
            world.tick();
            world.round();
            for port in (0..PORTS).filter(|port| world.place(*port) != Place::Stopped) {
                assert_eq!(world.lists(port), [true; 2], "port {port} at {:?}", world.place(port));
            }
        }
    }
    // No copy keeps another one alive.
    (0..PORTS).for_each(|port| world.move_client(port, Place::Stopped));
    world.pass(120_000);
    assert_eq!((world.copies.len(), world.old.len()), (0, 0));
}

#[test]
fn both_sides_list_each_running_client_while_clients_move_and_leaders_change() {
    let chosen = std::env::var("CONCLAVE_SEED").ok().and_then(|seed| seed.parse().ok());
    for seed in chosen.map_or(0..40, |seed: u64| seed..seed + 1) {
        let has_passed = std::panic::catch_unwind(|| move_at_random(seed)).is_ok();
        assert!(has_passed, "replay: CONCLAVE_SEED={seed} cargo test -p conclave-nacos --lib both_sides_list");
    }
}

#[test]
fn the_last_copies_linger_and_others_end_at_once() {
    let mut plan = Plan::default();
    let copies = vec![(instance(1), false), (instance(2), false)];
    assert_eq!(plan.step(0, &Here { own: Vec::new(), copies }, &[row(1)]).copies, Some(vec![instance(1)]));
    let here = Here { own: Vec::new(), copies: vec![(instance(1), false)] };
    assert_eq!(plan.step(1, &here, &[]), Steps::default());
    assert_eq!(plan.step(LINGER_MILLISECONDS, &here, &[]), Steps::default());
    assert_eq!(plan.step(LINGER_MILLISECONDS + 1, &here, &[]).copies, Some(Vec::new()));
}

#[test]
fn a_registration_that_inherits_the_metadata_of_a_copy_is_not_deregistered() {
    let mut plan = Plan::default();
    let own = vec![(instance(1), Life::Connection)];
    let [(Verb::Register, copy)] = &plan.step(0, &Here { own, copies: Vec::new() }, &[]).requests[..] else { panic!() };
    assert!(copy.instance.metadata.contains_key(ORIGIN));
    let old = [copy.clone()];
    assert_eq!(plan.step(1, &Here::default(), &old).requests, [(Verb::Deregister, copy.clone())]);
    // The list of the old servers may be behind.
    assert_eq!(plan.step(2, &Here::default(), &old), Steps::default());
    assert_eq!(
        plan.step(5000, &Here::default(), &old),
        Steps { copies: Some(vec![instance(1)]), requests: Vec::new() }
    );
}

#[test]
fn the_copies_stay_while_the_clients_of_a_restarted_server_return() {
    for own in [vec![(instance(9), Life::Connection)], Vec::new()] {
        let mut plan = Plan::default();
        let copies = [1, 2, 3].map(|port| (instance(port), false)).into();
        let here = Here { own, copies };
        let mut old = vec![row(1), row(2), row(3)];
        let registered = plan.step(0, &here, &old).requests;
        old.extend(registered.into_iter().map(|(_, copy)| copy));
        plan.step(500, &here, &old);
        let first_list = if here.own.is_empty() { Vec::new() } else { vec![row(1)] };
        assert_eq!(plan.step(1000, &here, &first_list).copies, None);
        assert_eq!(plan.step(1500, &here, &[row(1)]).copies, None);
        assert_eq!(plan.step(1000 + LINGER_MILLISECONDS, &here, &[row(1)]).copies, Some(vec![instance(1)]));
    }
}

#[test]
fn a_refused_deregistration_is_repeated_and_its_copy_is_not_copied_back() {
    let mut plan = Plan::default();
    let own = vec![(instance(1), Life::Beats)];
    let (_, copy) = plan.step(0, &Here { own, copies: Vec::new() }, &[]).requests.remove(0);
    for now in [500, 5000] {
        let steps = plan.step(now, &Here::default(), std::slice::from_ref(&copy));
        assert_eq!(steps, Steps { copies: None, requests: vec![(Verb::Deregister, copy.clone())] });
        plan.repeat_end(&copy.instance, copy.is_ephemeral);
    }
}

#[tokio::test]
async fn a_slow_round_is_reported_before_its_end_and_counts_as_a_failure() {
    let (sender, reported) = tokio::sync::oneshot::channel::<Failure>();
    let round = async { Ok(reported.await.unwrap()) };
    let outcome = super::instances::within(std::time::Duration::ZERO, round, |slow| sender.send(slow).unwrap()).await;
    assert!(outcome.unwrap_err().to_string().starts_with("the old servers are slow"));
}

#[test]
fn the_copy_of_another_ensemble_counts_as_an_instance_of_the_old_servers() {
    for life in [Life::Connection, Life::Beats, Life::Persistent] {
        let here = Here { own: vec![(instance(1), life)], copies: Vec::new() };
        let old = [Plan::of(1).step(0, &here, &[]).requests.remove(0).1];
        let copies = (life != Life::Persistent).then(|| vec![instance(1)]);
        assert_eq!(Plan::of(2).step(0, &Here::default(), &old), Steps { copies, requests: Vec::new() });
        assert_eq!(Plan::of(1).step(0, &Here::default(), &old).requests.len(), 1, "its own ensemble ends it");
        // A restored ensemble takes it over.
        assert_eq!(Plan::of(2).step(0, &here, &old).requests[0].0, Verb::Register);
    }
}

#[test]
fn a_persistent_copy_that_loses_its_mark_gets_it_again_and_ends_with_its_instance() {
    let here = Here { own: vec![(instance(1), Life::Persistent)], copies: Vec::new() };
    let mut plan = Plan::default();
    let unmarked = [Old { is_ephemeral: false, ..row(1) }];
    assert_eq!(plan.step(0, &here, &unmarked).requests, [], "this row has never been a copy");
    let (_, copy) = plan.step(TICK, &here, &[]).requests.remove(0);
    assert_eq!(plan.clone().step(2 * TICK, &here, &[row(1)]).requests, [], "an ephemeral row belongs to a client");
    assert_eq!(plan.step(2 * TICK, &here, &unmarked).requests, [(Verb::Register, copy.clone())]);
    let ended = plan.step(3 * TICK, &Here::default(), std::slice::from_ref(&copy));
    assert_eq!(ended.requests, [(Verb::Deregister, copy)]);
}

#[test]
fn a_copy_at_nacos_needs_one_beat_a_minute() {
    let mut world = World::nacos_with(2, Place::Members);
    world.pass(600_000);
    assert_eq!(world.request_count, 1 + 10);
    assert_eq!(world.lists(2), [true; 2]);
}

#[test]
fn a_new_leader_writes_nothing_at_first() {
    let mut world = World::nacos_with(2, Place::Members);
    world.move_client(1, Place::OldServers);
    world.pass(TICK);
    let mut plan = Plan::default();
    plan.is_nacos = true;
    plan.phase = 7000;
    let old = [world.shown(1), world.shown(2)];
    assert_eq!(plan.step(0, &world.here(), &old), Steps::default());
    assert_eq!(plan.step(7000, &world.here(), &old).requests, [(Verb::Beat, world.shown(2))]);
}

#[test]
fn a_client_that_moves_back_inherits_no_mark_from_an_edit_of_its_copy() {
    let mut world = World::nacos_with(2, Place::Members);
    world.edits.insert(2, Instance { weight: 5.0, ..world.shown(2).instance });
    world.pass(5000);
    assert_eq!(world.request_count, 2);
    world.move_client(2, Place::OldServers);
    world.pass(TICK);
    assert_eq!(world.copies, [Instance { weight: 5.0, ..instance(2) }]);
}

#[test]
fn a_new_leader_spares_a_client_with_the_marks_of_a_copy() {
    let old = [World::nacos_with(2, Place::Members).shown(2)];
    let here = Here { own: Vec::new(), copies: vec![(instance(2), false)] };
    assert_eq!(Plan::default().step(0, &here, &old), Steps::default());
}

#[test]
fn a_client_may_register_over_its_copy_before_it_leaves_the_members() {
    let mut world = World::nacos_with(1, Place::Members);
    assert!(world.shown(1).has_interval());
    world.move_client(1, Place::OldServers);
    world.old.insert(1, (row(1), Some(world.now)));
    world.pass(2000);
    world.own.clear();
    world.pass(TICK);
    assert_eq!(world.request_count, 1);
    assert_eq!(world.lists(1), [true; 2]);
}

#[test]
fn a_copy_that_a_beat_has_created_gets_its_metadata() {
    let mut world = World::nacos_with(2, Place::Members);
    let complete = world.shown(2);
    world.old.get_mut(&2).unwrap().0.instance.metadata.retain(|key, _| key == ORIGIN);
    world.pass(TICK);
    assert_eq!(world.shown(2), complete);
}

#[test]
fn a_disabled_instance_is_copied_and_a_disabled_copy_is_reported() {
    let mut world = World::nacos_with(2, Place::OldServers);
    let disabled = Instance { enabled: false, ..instance(2) };
    world.edits.insert(2, disabled.clone());
    world.pass(2 * LINGER_MILLISECONDS);
    assert_eq!(world.copies, [disabled]);
    world.move_client(2, Place::Members);
    world.pass(5000);
    assert!(world.copies.is_empty());
    assert!(world.plan.refusals().any(|(_, cause)| cause.contains("do not list its copy")));
    world.edits.insert(2, instance(2));
    world.pass(TICK);
    assert_eq!(world.plan.refusals().count(), 0);
}

#[test]
fn a_copy_gets_the_marks_that_fit() {
    for (length, marks) in [(800, 4), (957, 2), (1003, 1), (1004, 4)] {
        let own = Instance { metadata: [("k".to_owned(), "é".repeat(length - 1))].into(), ..instance(1) };
        assert_eq!(has_room_for_marks(&own.metadata), length <= 1003);
        let here = Here { own: vec![(own, Life::Connection)], copies: Vec::new() };
        let (_, copy) = Plan::of(u64::MAX).step(0, &here, &[]).requests.remove(0);
        assert_eq!(copy.instance.metadata.len(), 1 + marks, "{length}");
    }
}

#[test]
fn a_refusal_stays_until_a_request_succeeds() {
    let here = Here { own: vec![(instance(1), Life::Connection)], copies: Vec::new() };
    let mut plan = Plan::default();
    plan.step(0, &here, &[]);
    plan.note_answer(0, Verb::Register, &instance(1), Some("too long".to_owned()));
    assert_eq!(plan.step(TICK, &here, &[]), Steps::default());
    assert!(plan.refusals().any(|(_, cause)| cause == "too long"));
    assert_eq!(plan.step(2 * TICK, &here, &[]).requests.len(), 1);
    plan.note_answer(2 * TICK, Verb::Register, &instance(1), None);
    assert_eq!(plan.refusals().count(), 0);
}

#[test]
fn after_a_failure_each_copy_waits_for_its_client() {
    let here = Here { own: Vec::new(), copies: vec![(instance(1), false), (instance(2), false)] };
    let mut plan = Plan::of(1);
    plan.expects_loss = true;
    assert_eq!(plan.step(0, &here, &[row(1)]).copies, None);
    assert_eq!(plan.clone().step(LINGER_MILLISECONDS, &here, &[row(1)]).copies, Some(vec![instance(1)]));
    plan.step(TICK, &here, &[row(1), row(2)]);
    assert_eq!(plan.step(2 * TICK, &here, &[row(1)]).copies, Some(vec![instance(1)]), "it has returned and stopped");
}

#[test]
fn a_service_with_a_pending_deregistration_gets_new_instances_but_not_its_own_copy() {
    let mut plan = Plan::default();
    let own = vec![(instance(1), Life::Connection)];
    let (_, copy) = plan.step(0, &Here { own, copies: Vec::new() }, &[]).requests.remove(0);
    let before = plan.clone();
    let pending = plan.step(500, &Here::default(), std::slice::from_ref(&copy)).requests;
    let old = [copy.clone(), row(2)];
    let steps = plan.step_at_members(5000, &Here::default(), &old, &pending);
    assert_eq!(steps, Steps { copies: Some(vec![instance(2)]), requests: Vec::new() });
    plan.undo_requests(&before);
    assert_eq!(plan.step(5500, &Here::default(), &old).requests, [(Verb::Deregister, copy)]);
}

#[test]
fn a_registration_without_an_answer_is_not_copied_back() {
    let mut plan = Plan::default();
    let here = Here { own: vec![(instance(1), Life::Connection)], copies: Vec::new() };
    plan.step(0, &here, &[]);
    plan.step(500, &Here::default(), &[]);
    let before = plan.clone();
    let (_, copy) = plan.step(1000, &here, &[]).requests.remove(0);
    plan.undo_requests(&before);
    let steps = plan.step(6000, &Here::default(), std::slice::from_ref(&copy));
    assert_eq!(steps, Steps { copies: None, requests: vec![(Verb::Deregister, copy)] });
}
