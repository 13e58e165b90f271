//! Groups of nodes within which the balancer compares loads.

use std::collections::BTreeMap;

use super::draft::{Draft, Freedom, NONE};
use crate::narrow;

/// The nodes that can exchange replicas, and those among them that should have equal counts of each set.
pub(super) struct Groups {
    /// One region for each zone if no replica can change its zone. Otherwise one for all nodes.
    pub(super) regions: Vec<Vec<u32>>,
    /// Like nodes: they take replicas, have the same weight, and are in zones of the same size and one region.
    pub(super) classes: Vec<Vec<u32>>,
    pub(super) class_of: Vec<u32>,
}

impl Groups {
    pub(super) fn new(draft: &Draft) -> Groups {
        let mut zone_sizes = vec![(0_u32, 0_u64); draft.nodes.last().map_or(0, |node| node.zone as usize + 1)];
        for node in draft.nodes.iter().filter(|node| node.accepts) {
            let size = &mut zone_sizes[node.zone as usize];
            *size = (size.0 + 1, size.1 + u64::from(node.weight));
        }
        let is_bound = are_zones_bound(draft, &zone_sizes);
        let mut regions = BTreeMap::<_, Vec<u32>>::new();
        let mut classes = BTreeMap::<_, Vec<u32>>::new();
        for (index, node) in draft.nodes.iter().enumerate().filter(|(_, node)| node.is_live) {
            let region = if is_bound { node.zone } else { 0 };
            regions.entry(region).or_default().push(narrow(index));
            if node.accepts {
                classes.entry((region, zone_sizes[node.zone as usize], node.weight)).or_default().push(narrow(index));
            }
        }
        Groups::of(draft, regions.into_values().collect(), classes.into_values().collect())
    }

    /// The same regions, with each class split by zone.
    pub(super) fn by_zone(&self, draft: &Draft) -> Groups {
        let is_same_zone = |&first: &u32, &second: &u32| draft.node(first).zone == draft.node(second).zone;
        let classes = self.classes.iter().flat_map(|nodes| nodes.chunk_by(is_same_zone)).map(<[u32]>::to_vec);
        Groups::of(draft, self.regions.clone(), classes.collect())
    }

    fn of(draft: &Draft, regions: Vec<Vec<u32>>, classes: Vec<Vec<u32>>) -> Groups {
        let mut class_of = vec![NONE; draft.nodes.len()];
        for (class, nodes) in classes.iter().enumerate() {
            nodes.iter().for_each(|&node| class_of[node as usize] = narrow(class));
        }
        Groups { regions, classes, class_of }
    }
}

/// Whether each shard has its most replicas in each zone that takes any.
fn are_zones_bound(draft: &Draft, zone_sizes: &[(u32, u64)]) -> bool {
    let open_zones = zone_sizes.iter().filter(|size| size.0 > 0).count();
    draft.shards.iter().filter(|shard| shard.freedom != Freedom::Fixed).all(|shard| {
        let zones = draft.members(shard).iter().filter(|&&node| node != NONE).map(|&node| draft.node(node).zone);
        // Each full zone is counted at the replica that fills it.
        let fills = |&(index, zone): &(usize, u32)| {
            zone_sizes[zone as usize].0 > 0
                && zones.clone().take(index).filter(|&other| other == zone).count() + 1 == usize::from(shard.zone_limit)
        };
        zones.clone().enumerate().filter(fills).count() == open_zones
    })
}
