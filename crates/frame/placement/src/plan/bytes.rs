//! Evens out bytes, by swapping a large replica for a small one. That changes no total.
//!
//! Swaps within a set come first. Two sets swap only if each stays even.
//!
//! Swaps start for a node that is more than the threshold off its share, and go on to half of the threshold. So sizes
//! that vary a little cause no further move. Each swap lowers the sum of the squared deviations.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::draft::{Draft, NONE};
use super::groups::Groups;
use super::means::Means;
use crate::narrow;
use crate::output::UnevenBytes;

/// The nodes at the other extreme with which a node tries to swap in one pass.
const MOST_PARTNERS: usize = 16;
/// The slots that one plan may look at, beyond 16 for each slot of the draft.
const MOST_WORK: usize = 1_000_000;

/// Returns the node that stays furthest beyond the threshold.
pub(super) fn run(draft: &mut Draft, threshold_percent: u8) -> Option<UnevenBytes> {
    let known = draft.shards.iter().filter_map(|shard| shard.bytes);
    let (count, sum) = known.fold((0, 0), |(count, sum), bytes| (count + 1, sum + u128::from(bytes)));
    if sum == 0 || count * 2 < draft.shards.len() as u128 {
        return None;
    }

    // A shard of unknown size counts as an average one.
    let mut held = vec![0; draft.nodes.len()];
    for shard in &draft.shards {
        let bytes = shard.bytes.map_or(sum / count, u128::from).cast_signed();
        draft.members(shard).iter().filter(|&&node| node != NONE).for_each(|&node| held[node as usize] += bytes);
    }

    let groups = Groups::new(draft);
    let mut swaps = Swaps {
        groups: &groups,
        means: Means::default(),
        shares: vec![0; draft.nodes.len()],
        slots: Vec::new(),
        work_left: MOST_WORK + 16 * draft.node_of.len(),
        threshold_percent: threshold_percent.into(),
        held_at_first: held.clone(),
        held,
    };

    let mut off = Vec::new();
    for mut nodes in groups.regions.iter().cloned() {
        nodes.retain(|&node| draft.node(node).accepts);
        let bytes: i128 = nodes.iter().map(|&node| swaps.held[node as usize]).sum();
        let weight: i128 = nodes.iter().map(|&node| i128::from(draft.node(node).weight)).sum();
        for &node in &nodes {
            swaps.shares[node as usize] = bytes.saturating_mul(draft.node(node).weight.into()) / weight;
        }

        while swaps.pass(draft, &mut nodes) {}
        off.extend(nodes.into_iter().filter(|&node| swaps.is_off(node, 1)));
    }

    let node = off.into_iter().max_by_key(|&node| (swaps.deviation(node).abs(), node))?;
    let [bytes, share_bytes] =
        [&swaps.held, &swaps.shares].map(|all| all[node as usize].try_into().unwrap_or(u64::MAX));
    Some(UnevenBytes { node: draft.node(node).id, bytes, share_bytes })
}

/// The replicas that swap.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Sets {
    Same,
    Any,
}

struct Swaps<'a> {
    groups: &'a Groups,
    means: Means,
    held: Vec<i128>,
    held_at_first: Vec<i128>,
    shares: Vec<i128>,
    /// The movable slots of known size on each node. They are listed when a node is first off its share.
    slots: Vec<Vec<u32>>,
    work_left: usize,
    threshold_percent: i128,
}

impl Swaps<'_> {
    fn deviation(&self, node: u32) -> i128 {
        self.held[node as usize] - self.shares[node as usize]
    }

    /// Whether the node is off its share by more than the threshold divided by `divisor`.
    fn is_off(&self, node: u32, divisor: i128) -> bool {
        self.deviation(node).abs() * 100 * divisor > self.shares[node as usize] * self.threshold_percent
    }

    /// Returns whether it has swapped.
    fn pass(&mut self, draft: &mut Draft, nodes: &mut [u32]) -> bool {
        let mut off: Vec<u32> = nodes.iter().copied().filter(|&node| self.is_off(node, 1)).collect();
        off.sort_by_key(|&node| (Reverse(self.deviation(node).abs()), node));

        if !off.is_empty() && self.slots.is_empty() {
            self.slots.resize(draft.nodes.len(), Vec::new());
            for slot in 0..narrow(draft.node_of.len()) {
                if draft.shard(slot).bytes.is_some() && draft.is_movable(slot) {
                    self.slots[draft.node_of[slot as usize] as usize].push(slot);
                }
            }
        }

        let mut has_swapped = false;
        for node in off {
            let sign = self.deviation(node).signum();
            nodes.sort_by_key(|&other| (sign * self.deviation(other), other));
            self.work_left = self.work_left.saturating_sub(nodes.len());
            for sets in [Sets::Same, Sets::Any] {
                for &partner in nodes.iter().filter(|&&partner| partner != node).take(MOST_PARTNERS) {
                    if self.work_left == 0 || !self.is_off(node, 2) {
                        break;
                    }
                    has_swapped |= self.swap_between(draft, node, partner, sets);
                }
            }
        }
        has_swapped
    }

    /// Swaps until `node` is near its share, the largest differences first.
    fn swap_between(&mut self, draft: &mut Draft, node: u32, partner: u32, sets: Sets) -> bool {
        let (heavy, light) =
            if self.deviation(node) > self.deviation(partner) { (node, partner) } else { (partner, node) };
        let mut has_swapped = false;
        for (difference, large, small) in self.pairs(draft, heavy, light, sets) {
            if !self.is_off(node, 2) {
                break;
            }
            if difference > self.most_difference(heavy, light)
                || !self.survives_a_new_plan(draft, large, (heavy, light), sets)
                || !self.may_move(draft, large, (heavy, light), sets)
                || !self.may_move(draft, small, (light, heavy), sets)
            {
                continue;
            }

            for (slot, from, to) in [(large, heavy, light), (small, light, heavy)] {
                draft.move_slot(slot, to);
                self.means.note_move(self.groups, draft.shard(slot).set, (from, to));
                draft.shards[draft.shard_of[slot as usize] as usize].is_swapped_for_bytes = true;
                self.slots[to as usize].push(slot);
            }
            self.held[heavy as usize] -= difference;
            self.held[light as usize] += difference;
            has_swapped = true;
        }

        for node in [heavy, light] {
            self.slots[node as usize].retain(|&slot| draft.node_of[slot as usize] == node);
        }
        has_swapped
    }

    fn may_move(&mut self, draft: &Draft, slot: u32, (from, to): (u32, u32), sets: Sets) -> bool {
        draft.may_balance(slot, to)
            && (sets == Sets::Same || self.means.keeps_even(draft, self.groups, draft.shard(slot).set, (from, to)))
    }

    /// The large replica moves first, and a new plan can come before the small one does. Then the uneven counts must
    /// complete the swap, or its first half must be a gain alone. Otherwise the next swap could take that half back.
    /// Across sets, the counts can choose a third node instead, so only the gain counts.
    fn survives_a_new_plan(&self, draft: &Draft, large: u32, (heavy, light): (u32, u32), sets: Sets) -> bool {
        let shard = draft.shard(large);
        let source = draft.node(heavy);
        let target = draft.node(light);
        let is_alike = self.groups.class_of[heavy as usize] == self.groups.class_of[light as usize];
        let upsets_counts = source.relief(source.total) < target.burden(target.total)
            || is_alike && draft.count(shard.set, heavy) <= draft.count(shard.set, light);
        if sets == Sets::Same && upsets_counts {
            return true;
        }
        let bytes = shard.bytes.map_or(0, i128::from);
        if bytes >= self.deviation(heavy) - self.deviation(light) {
            return false;
        }
        // The half can also start before earlier swaps. If it needs them, it is left to the plan after their drops.
        let home = draft.home_of[large as usize];
        let origin = if shard.is_swapped_for_bytes && home != NONE { home } else { heavy };
        let at_first = |node: u32| self.held_at_first[node as usize] - self.shares[node as usize];
        let is_gain = origin == light || bytes < at_first(origin) - at_first(light);
        draft.lacked_room.set(draft.lacked_room.get() || !is_gain);
        is_gain
    }

    /// Half of the gap would close it. A swap of nearly the whole gap would only exchange the two nodes' roles.
    fn most_difference(&self, heavy: u32, light: u32) -> i128 {
        (self.deviation(heavy) - self.deviation(light)) * 3 / 4
    }

    /// Disjoint pairs of a large slot on `heavy` and a small one on `light`, with the difference of their sizes.
    fn pairs(&mut self, draft: &Draft, heavy: u32, light: u32, sets: Sets) -> Vec<(i128, u32, u32)> {
        let [large, small] = [(heavy, light), (light, heavy)].map(|(from, to)| {
            let slots = self.slots[from as usize].clone();
            self.work_left = self.work_left.saturating_sub(slots.len());
            let legal = slots.into_iter().filter(|&slot| self.may_move(draft, slot, (from, to), sets));
            let set = |slot: u32| if sets == Sets::Same { draft.shard(slot).set } else { 0 };
            legal.map(|slot| (set(slot), draft.shard(slot).bytes.map_or(0, i128::from), slot)).collect::<Vec<_>>()
        });

        let mut large = large;
        let mut small = small.into_iter().collect::<BTreeSet<_>>();
        large.sort_unstable_by_key(|&(set, bytes, slot)| (set, Reverse(bytes), slot));

        let most = self.most_difference(heavy, light);
        let percent = self.threshold_percent;
        let mut pairs = Vec::new();
        for (set, bytes, slot) in large {
            let Some(&other) = small.range((set, bytes - most, 0)..).next() else { continue };
            // Sizes within the threshold of a common size count as equal.
            if other.0 == set && bytes * (100 - percent.min(50)) > other.1 * (100 + percent) {
                small.remove(&other);
                pairs.push((bytes - other.1, slot, other.2));
            }
        }
        pairs.sort_by_key(|pair| Reverse(pair.0));
        pairs
    }
}
