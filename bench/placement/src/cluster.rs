//! Nodes and their replicas as all allocators get them, and the measures of a placement. Knows no allocator.

use std::collections::{BTreeMap, BTreeSet};

/// The replicas of each shard, the primary included.
pub(crate) const REPLICAS: u8 = 3;

/// The size of a cluster.
#[derive(Clone, Copy)]
pub(crate) struct Shape {
    pub(crate) nodes: usize,
    /// Either 1, or as many as a shard has replicas.
    pub(crate) zones: usize,
    /// The nodes of a zone have the weights from 1 to this in turn.
    pub(crate) highest_weight: usize,
    pub(crate) sets: usize,
    pub(crate) shards_per_set: usize,
}

/// A node. Its name is its index.
#[derive(Clone, Copy)]
pub(crate) struct Node {
    pub(crate) zone: usize,
    pub(crate) weight: usize,
    pub(crate) is_lost: bool,
}

/// The indexes of each shard's nodes, the primary first. The shards of a set follow each other.
pub(crate) type Placement = Vec<Vec<usize>>;

/// The change that an allocator must answer.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Event {
    /// No shard has a replica yet.
    FirstPlan,
    /// Nothing changes, but the allocator starts without memory.
    NewLeader,
    /// This number of empty nodes joins, in one zone after the other.
    Join(usize),
    /// The first node is gone for good.
    Loss,
}

impl Event {
    pub(crate) fn name(self) -> String {
        match self {
            Event::FirstPlan => "first plan".to_owned(),
            Event::NewLeader => "new leader".to_owned(),
            Event::Join(1) => "1 joins".to_owned(),
            Event::Join(count) => format!("{count} join"),
            Event::Loss => "1 is lost".to_owned(),
        }
    }
}

/// The largest differences between two nodes of equal zone and weight.
#[derive(Clone, Copy)]
pub(crate) struct Spread {
    pub(crate) replicas: usize,
    /// In the replicas of one set.
    pub(crate) set: usize,
    pub(crate) primaries: usize,
}

/// Nodes and the present placement.
#[derive(Clone)]
pub(crate) struct Cluster {
    pub(crate) shape: Shape,
    pub(crate) nodes: Vec<Node>,
    pub(crate) placement: Placement,
}

impl Cluster {
    /// A cluster whose shards have no replicas.
    pub(crate) fn empty(shape: Shape) -> Cluster {
        let nodes = (0..shape.nodes).map(|index| node(shape, index)).collect();
        Cluster { shape, nodes, placement: vec![Vec::new(); shape.sets * shape.shards_per_set] }
    }

    /// An even start that no allocator has made, for equal weights and one replica in each zone.
    ///
    /// Each zone deals a set's replicas to its nodes in turn, and the shards draw them in random order.
    pub(crate) fn even(shape: Shape) -> Cluster {
        let mut cluster = Cluster::empty(shape);
        let mut random = 1_u64;
        for zone in 0..shape.zones {
            let mut turns = (zone..shape.nodes).step_by(shape.zones).cycle();
            for set in cluster.placement.chunks_mut(shape.shards_per_set) {
                let mut dealt: Vec<usize> = turns.by_ref().take(set.len()).collect();
                for shard in set {
                    random = random.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1);
                    shard.push(dealt.swap_remove((random >> 33) as usize % dealt.len()));
                }
            }
        }
        let mut primaries = vec![0; shape.nodes];
        for shard in &mut cluster.placement {
            shard.sort_by_key(|&node| primaries[node]);
            primaries[shard[0]] += 1;
        }
        cluster
    }

    /// The cluster right after the event.
    pub(crate) fn after(&self, event: Event) -> Cluster {
        let mut cluster = self.clone();
        match event {
            Event::FirstPlan => cluster.placement.iter_mut().for_each(Vec::clear),
            Event::NewLeader => {}
            Event::Join(count) => {
                cluster.nodes.extend((self.nodes.len()..).take(count).map(|index| node(self.shape, index)));
            }
            Event::Loss => cluster.nodes[0].is_lost = true,
        }
        cluster
    }

    /// Checks that each shard has all its replicas, on different running nodes and in all zones.
    pub(crate) fn check(&self, plan: &Placement) -> Result<(), String> {
        for (index, shard) in plan.iter().enumerate() {
            let is_running = |&&node: &&usize| self.nodes.get(node).is_some_and(|node| !node.is_lost);
            let nodes: BTreeSet<usize> = shard.iter().filter(is_running).copied().collect();
            let zones: BTreeSet<usize> = nodes.iter().map(|&node| self.nodes[node].zone).collect();
            if [shard.len(), nodes.len()] != [usize::from(REPLICAS); 2] || zones.len() != self.shape.zones {
                return Err(format!("shard {index} is on the nodes {shard:?}, which breaks a rule"));
            }
        }
        Ok(())
    }

    /// The replicas that the plan has on other nodes than now.
    pub(crate) fn copies(&self, plan: &Placement) -> usize {
        let pairs = self.placement.iter().zip(plan);
        pairs.map(|(now, planned)| planned.iter().filter(|node| !now.contains(node)).count()).sum()
    }

    /// The fewest copies that give each node its share, rounded up or down.
    pub(crate) fn lower_bound(&self) -> usize {
        let held = self.count(self.placement.iter().flatten());
        let of_zone = self.placement.len() * usize::from(REPLICAS) / self.shape.zones;
        let mut kept = 0;
        for zone in 0..self.shape.zones {
            let nodes = || self.nodes.iter().zip(&held).filter(|(node, _)| node.zone == zone && !node.is_lost);
            let weights: usize = nodes().map(|(node, _)| node.weight).sum();
            let share = |node: &Node| of_zone * node.weight / weights;
            let rounded_up = of_zone - nodes().map(|(node, _)| share(node)).sum::<usize>();
            kept += nodes().map(|(node, &held)| held.min(share(node))).sum::<usize>();
            kept += nodes().filter(|&(node, &held)| held > share(node)).count().min(rounded_up);
        }
        of_zone * self.shape.zones - kept
    }

    pub(crate) fn spread(&self, plan: &Placement) -> Spread {
        let mut classes = BTreeMap::<_, Vec<usize>>::new();
        for (index, node) in self.nodes.iter().enumerate().filter(|(_, node)| !node.is_lost) {
            classes.entry((node.zone, node.weight)).or_default().push(index);
        }
        let difference = |counts: Vec<usize>| {
            let of_class = |class: &Vec<usize>| {
                let counts = class.iter().map(|&node| counts[node]);
                counts.clone().max().unwrap_or(0) - counts.min().unwrap_or(0)
            };
            classes.values().map(of_class).max().unwrap_or(0)
        };
        let sets = plan.chunks(self.shape.shards_per_set);
        Spread {
            replicas: difference(self.count(plan.iter().flatten())),
            set: sets.map(|set| difference(self.count(set.iter().flatten()))).max().unwrap_or(0),
            primaries: difference(self.count(plan.iter().map(|shard| &shard[0]))),
        }
    }

    fn count<'a>(&self, nodes: impl Iterator<Item = &'a usize>) -> Vec<usize> {
        let mut counts = vec![0; self.nodes.len()];
        nodes.for_each(|&node| counts[node] += 1);
        counts
    }
}

fn node(shape: Shape, index: usize) -> Node {
    Node { zone: index % shape.zones, weight: 1 + index / shape.zones % shape.highest_weight, is_lost: false }
}
