//! Random cases: a world, and the events that happen to it. A seed gives the same case on every machine.

use std::collections::BTreeMap;

use conclave_placement::{Allocation, Disk, NodeId, NodeState, Rebalance, Replica, Rules, SetId, Shard, ShardId};

use crate::world::{Event, World};

const ZONES: [&str; 4] = ["a", "b", "c", "d"];
const DISK_BYTES: u64 = 1_000;

/// The input of a property.
#[derive(Clone)]
pub(crate) struct Case {
    pub(crate) world: World,
    pub(crate) events: Vec<Event>,
    /// Decides the order of insertions and reports.
    pub(crate) seed: u64,
}

/// Random choices for a world.
#[derive(Clone)]
pub(crate) struct Random(test_kit::Random);

impl Random {
    pub(crate) fn new(seed: u64) -> Random {
        Random(test_kit::Random::new(seed))
    }

    /// A number from `low` to `high`, both included.
    pub(crate) fn between(&mut self, low: u32, high: u32) -> u32 {
        let number = self.0.number();
        // The high half, without the last step of SplitMix64. Other bits would give each seed another world.
        low + ((number >> 32) as u32 ^ (number >> 63) as u32) % (high - low + 1)
    }

    pub(crate) fn percent(&mut self, percent: u32) -> bool {
        self.between(1, 100) <= percent
    }

    pub(crate) fn pick<T: Clone>(&mut self, choices: &[T]) -> T {
        choices[self.between(0, 1 << 24) as usize % choices.len()].clone()
    }

    pub(crate) fn shuffled<T>(&mut self, items: impl IntoIterator<Item = T>) -> Vec<T> {
        let mut items: Vec<T> = items.into_iter().collect();
        items.sort_by_cached_key(|_| self.between(0, 1 << 24));
        items
    }

    pub(crate) fn node(&mut self, world: &World) -> NodeId {
        self.pick(&world.node_ids().collect::<Vec<_>>())
    }
}

/// The upper ends of a random world's size.
#[derive(Clone, Copy)]
pub(crate) struct Size {
    pub(crate) nodes: u32,
    pub(crate) weight: u32,
    pub(crate) sets: u32,
    pub(crate) shards_per_set: u32,
    pub(crate) replicas: u8,
}

/// Live nodes with the default rules, and shards without replicas. In a third of the worlds, sets differ in `wanted`.
pub(crate) fn empty_world(random: &mut Random, size: Size) -> World {
    let mut world = World::default();
    let zones = &ZONES[..random.between(1, 4) as usize];
    let is_even = random.percent(60);
    let weight = if random.percent(30) { size.weight } else { 1 };
    for turn in 0..random.between(2, size.nodes) as usize {
        let zone = if is_even { zones[turn % zones.len()] } else { random.pick(zones) };
        world.join(if zones.len() == 1 { "" } else { zone }, random.between(1, weight));
    }
    let choices: Vec<u8> = (1..=size.replicas).take(world.nodes.len()).collect();
    let usual = random.pick(&choices);
    let is_mixed = random.percent(33);
    for set in (0..random.between(1, size.sets)).map(SetId) {
        let wanted = if is_mixed { random.pick(&choices) } else { usual };
        for number in 0..random.between(1, size.shards_per_set) {
            world.shards.insert(ShardId { set, number }, Shard { wanted, ..Shard::default() });
        }
    }
    world
}

/// Puts all replicas on random nodes, in sync and without regard to zones.
pub(crate) fn scatter(random: &mut Random, world: &mut World) {
    let nodes = world.node_ids();
    for shard in world.shards.values_mut() {
        let chosen = random.shuffled(nodes.clone()).into_iter().take(usize::from(shard.wanted));
        shard.replicas = chosen.map(Replica::in_sync).collect();
        shard.primary = Some(shard.replicas[0].node);
        shard.has_started = true;
    }
}

/// A new node in one of the world's zones.
pub(crate) fn join(random: &mut Random, world: &World) -> Event {
    let like = world.node(random.node(world));
    Event::Join { zone: like.zone.clone(), weight: like.weight }
}

/// A case with any rules, any start and any events.
pub(crate) fn any(random: &mut Random) -> (World, Vec<Event>) {
    if random.percent(25) {
        return crate::aged::cluster(random);
    }
    let mut world = empty_world(random, Size { nodes: 7, weight: 3, sets: 3, shards_per_set: 5, replicas: 4 });
    world.rules = any_rules(random, &world);
    if random.percent(75) {
        scatter(random, &mut world);
    }
    let has_disks = random.percent(30);
    let has_sizes = random.percent(40);
    let has_pins = random.percent(15);
    for node in &mut world.nodes {
        node.labels.insert("disk".to_owned(), random.pick(&["ssd", "ssd", "hdd"]).to_owned());
        node.disk = has_disks.then(|| Disk { total_bytes: DISK_BYTES, free_bytes: free_bytes(random) });
        node.refusal = random.percent(4).then(|| "its sizes are too old".to_owned());
        node.weight *= u32::from(random.percent(97));
        node.state = if random.percent(4) { NodeState::Draining } else { NodeState::Live };
    }
    let nodes = world.node_ids();
    for shard in world.shards.values_mut() {
        shard.bytes = (has_sizes && random.percent(90)).then(|| random.between(0, 60).into());
        shard.is_frozen = random.percent(3);
        if has_pins && random.percent(30) {
            shard.pin = random.shuffled(nodes.clone()).into_iter().take(random.between(1, 4) as usize).collect();
        }
    }
    let events = (0..random.between(0, 8)).map(|_| any_event(random, &world)).collect();
    (world, events)
}

fn free_bytes(random: &mut Random) -> u64 {
    random.pick(&[50, 120, 160, 220, 500, 700])
}

fn any_rules(random: &mut Random, world: &World) -> Rules {
    let mut rules = Rules {
        recoveries_per_node: random.between(1, 3),
        concurrent_moves: random.between(1, 4),
        concurrent_repairs: random.percent(50).then(|| random.between(1, 3)),
        concurrent_hand_overs: random.pick(&[1, 2, u32::MAX]),
        delay_milliseconds: random.pick(&[None, Some(0), Some(0), Some(60_000), Some(60_000)]),
        is_stateful: random.percent(70),
        counts_all_moves: random.percent(15),
        corrects_violations: random.percent(85),
        ..Rules::default()
    };
    let label = |label: &str, value: &str| BTreeMap::from([(label.to_owned(), vec![value.to_owned()])]);
    let name = &world.node(random.node(world)).name;
    for _ in 0..random.between(0, 2) {
        match random.between(0, 7) {
            0 => rules.forced_zones = ZONES[..random.between(2, 3) as usize].iter().map(|&it| it.to_owned()).collect(),
            1 => rules.require = label("disk", "ssd"),
            2 => rules.exclude = label("name", name),
            3 => rules.exclude = label("zone", "b"),
            4 => rules.replicas_per_node = Some(random.between(1, 8)),
            5 => rules.allocation = random.pick(&[Allocation::Primaries, Allocation::NewPrimaries, Allocation::None]),
            6 => rules.rebalance = random.pick(&[Rebalance::Primaries, Rebalance::Replicas, Rebalance::None]),
            _ => rules.balance_targets = Some([name.clone()].into()),
        }
    }
    rules
}

fn any_event(random: &mut Random, world: &World) -> Event {
    let node = random.node(world);
    let shard = ShardId { set: SetId(random.between(0, 2)), number: random.between(0, 4) };
    match random.between(0, 22) {
        0..=1 => join(random, world),
        2 => Event::Join { zone: random.pick(&ZONES).to_owned(), weight: random.between(1, 3) },
        3..=5 => Event::Leave(node),
        6..=7 => Event::Return(node),
        8 => Event::Drain(node),
        9 => Event::SetFreeBytes(node, free_bytes(random)),
        10..=11 => Event::Wait { milliseconds: random.pick(&[1, 59_999, 60_000]) },
        12 => Event::Lag(shard, node),
        13..=14 => Event::Fail(shard, node),
        15..=16 => Event::Want(shard, random.pick(&[1, 2, 3, 4])),
        17 => Event::RemoveShard(shard),
        18 => Event::RemoveSet(shard.set),
        19..=20 => Event::ToggleRefusal(node),
        21 => Event::Avoid(shard, node),
        _ => Event::SetRules(Box::new(Rules { is_stateful: world.rules.is_stateful, ..any_rules(random, world) })),
    }
}
