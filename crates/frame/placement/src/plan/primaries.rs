//! Evens out the primaries among the replicas of the draft. This copies nothing.
//!
//! A primary passes along the shortest chains of shards from nodes above their share to nodes below it, as in Dinic's
//! algorithm for a maximum flow. If some nodes cannot reach their shares, the nodes split into a fuller and an emptier
//! part, and each part gets shares of its own. The result is the most even one that the replicas allow.

use super::draft::{Draft, DraftShard, Freedom, NONE};
use crate::narrow;

/// The desired primary of each shard, or `NONE`.
pub(super) fn run(draft: &Draft, may_hand_over: bool) -> Vec<u32> {
    let nodes = draft.nodes.len();
    let mut flow = Flow {
        draft,
        primaries: draft.shards.iter().map(|shard| kept_primary(draft, shard)).collect(),
        is_open: Vec::new(),
        counts: vec![0; nodes],
        led: vec![Vec::new(); nodes],
        depths: vec![OUTSIDE; nodes],
        cursors: vec![0; nodes],
    };
    flow.primaries.iter().filter(|&&node| node != NONE).for_each(|&node| flow.counts[node as usize] += 1);
    flow.is_open = flow.primaries.iter().map(|&node| node == NONE).collect();

    // The shards that need a new primary anyway come first, because any choice costs them the same.
    let mut has_open = false;
    for (index, shard) in draft.shards.iter().enumerate() {
        has_open |= flow.is_open[index] && flow.choose_first(index, shard);
    }
    if has_open {
        flow.even_out(true);
    }

    if may_hand_over {
        for (index, shard) in draft.shards.iter().enumerate() {
            if !flow.is_open[index] && may_change(draft, shard, flow.primaries[index]) {
                flow.led[flow.primaries[index] as usize].push(narrow(index));
            }
        }
        flow.even_out(!draft.has_targets);
    }
    flow.primaries
}

/// The pinned or present primary, or `NONE` if the shard needs another one.
fn kept_primary(draft: &Draft, shard: &DraftShard) -> u32 {
    let can_lead = |node: u32| {
        node != NONE
            && draft.members(shard).contains(&node)
            && draft.node(node).is_live
            && !is_shunned(draft, shard, node)
    };
    if shard.is_frozen || shard.primary == NONE && shard.freedom == Freedom::Fixed {
        return shard.primary;
    }
    shard.pin().first().copied().into_iter().chain([shard.primary]).find(|&node| can_lead(node)).unwrap_or(NONE)
}

/// Whether the node gets the primary only if no other can. The present primary keeps its role.
fn is_shunned(draft: &Draft, shard: &DraftShard, node: u32) -> bool {
    node != shard.primary && (draft.node(node).has_refusal || shard.avoids(node))
}

/// Whether the shard will have all its replicas in sync, and no pin decides.
fn may_change(draft: &Draft, shard: &DraftShard, primary: u32) -> bool {
    let keeps_lost = !shard.outgoing().is_empty() && draft.members(shard).contains(&NONE);
    primary != NONE && !shard.is_frozen && !shard.has_absent && !keeps_lost && shard.pin().first() != Some(&primary)
}

/// The depth of a node that is not in the present part.
const OUTSIDE: u32 = u32::MAX;
/// The depth of a node that the search has not reached.
const UNREACHED: u32 = u32::MAX - 1;

struct Flow<'a> {
    draft: &'a Draft,
    primaries: Vec<u32>,
    /// For each shard, whether it needs a new primary regardless of balance.
    is_open: Vec<bool>,
    counts: Vec<u32>,
    /// For each node, the shards that it may pass on. Those that it has passed on stay in the list.
    led: Vec<Vec<u32>>,
    depths: Vec<u32>,
    cursors: Vec<usize>,
}

impl Flow<'_> {
    /// Returns whether the shard has got a primary that may still change.
    fn choose_first(&mut self, index: usize, shard: &DraftShard) -> bool {
        let draft = self.draft;
        if shard.is_frozen || shard.primary == NONE && shard.freedom == Freedom::Fixed {
            return false;
        }
        let running = draft.members(shard).iter().copied().filter(|&node| node != NONE && draft.node(node).is_running);
        let rank = |&node: &u32| {
            let is_live = draft.node(node).is_live;
            let burden = draft.node(node).burden(self.counts[node as usize]);
            (is_shunned(draft, shard, node), !is_live, !is_live && node != shard.primary, burden)
        };
        let Some(node) = running.min_by_key(rank) else { return false };
        self.primaries[index] = node;
        self.counts[node as usize] += 1;
        self.led[node as usize].push(narrow(index));
        true
    }

    fn even_out(&mut self, may_split: bool) {
        let draft = self.draft;
        let mut parts: Vec<Vec<u32>> =
            vec![(0..narrow(draft.nodes.len())).filter(|&node| draft.node(node).gives).collect()];
        while let Some(part) = parts.pop() {
            let total = part.iter().map(|&node| u64::from(self.counts[node as usize])).sum();
            if part.len() < 2 || total == 0 {
                continue;
            }

            // Shares are rounded up at the level `high`, and down at `low`.
            let high = draft.level(&part, total);
            let low = high - 1;
            self.push(&part, high, low);
            let mut fuller = self.push(&part, high, high);
            let reached = self.push(&part, low, low);
            if fuller.is_empty() && part.iter().any(|&node| self.is_below(node, low)) {
                fuller = reached;
            }

            if may_split && !fuller.is_empty() && fuller.len() < part.len() {
                fuller.sort_unstable();
                parts.push(part.into_iter().filter(|node| fuller.binary_search(node).is_err()).collect());
                parts.push(fuller);
            }
        }
    }

    fn is_above(&self, node: u32, level: u64) -> bool {
        u64::from(self.counts[node as usize]) > self.draft.node(node).share(level)
    }

    fn is_below(&self, node: u32, level: u64) -> bool {
        u64::from(self.counts[node as usize]) < self.draft.node(node).share(level)
    }

    /// Passes primaries from nodes above one level to nodes below another. Returns the nodes that those still above
    /// can reach, if any node is still below.
    fn push(&mut self, part: &[u32], from_level: u64, to_level: u64) -> Vec<u32> {
        loop {
            let sources: Vec<u32> = part.iter().copied().filter(|&node| self.is_above(node, from_level)).collect();
            if sources.is_empty() || !part.iter().any(|&node| self.is_below(node, to_level)) {
                return Vec::new();
            }
            let reached = self.measure_depths(part, &sources, to_level);
            let mut has_passed = false;
            // The sources take turns, so that none uses up the shards that lead to a target.
            let mut active =
                if reached.iter().any(|&node| self.is_below(node, to_level)) { sources } else { Vec::new() };
            while !active.is_empty() {
                active.retain(|&source| {
                    let passes = self.is_above(source, from_level) && self.pass_one(source, to_level);
                    has_passed |= passes;
                    passes
                });
            }
            part.iter().for_each(|&node| self.depths[node as usize] = OUTSIDE);
            if !has_passed {
                return reached;
            }
        }
    }

    /// The nodes that can take over a shard from `from`.
    fn successors(&self, index: u32, from: u32) -> impl Iterator<Item = u32> {
        let draft = self.draft;
        let shard = &self.draft.shards[index as usize];
        let members = if self.primaries[index as usize] == from { draft.members(shard) } else { &[] };
        let is_open = self.is_open[index as usize];
        let is_allowed =
            move |node: u32| node == shard.primary || (is_open || draft.node(node).is_target) && !shard.avoids(node);
        members.iter().copied().filter(move |&node| node != NONE && is_allowed(node))
    }

    /// A breadth-first search, which ends with the first depth that has a node below the level.
    fn measure_depths(&mut self, part: &[u32], sources: &[u32], to_level: u64) -> Vec<u32> {
        let mut depths = std::mem::take(&mut self.depths);
        for &node in part {
            depths[node as usize] = UNREACHED;
            self.cursors[node as usize] = 0;
        }
        sources.iter().for_each(|&node| depths[node as usize] = 0);

        let mut reached = sources.to_vec();
        let mut next = 0;
        let mut last_depth = UNREACHED;
        while let Some(&from) = reached.get(next).filter(|&&from| depths[from as usize] < last_depth) {
            next += 1;
            for &shard in &self.led[from as usize] {
                if reached.len() == part.len() {
                    break;
                }
                for to in self.successors(shard, from) {
                    if depths[to as usize] == UNREACHED {
                        depths[to as usize] = depths[from as usize] + 1;
                        reached.push(to);
                        if self.is_below(to, to_level) {
                            last_depth = depths[to as usize];
                        }
                    }
                }
            }
        }

        // Only targets are of use at the last depth.
        for &node in &reached {
            if depths[node as usize] == last_depth && !self.is_below(node, to_level) {
                depths[node as usize] = UNREACHED;
            }
        }
        self.depths = depths;
        reached
    }

    /// Passes one primary along a shortest chain, by a depth-first search that never tries a shard twice in vain.
    fn pass_one(&mut self, source: u32, to_level: u64) -> bool {
        let mut chain: Vec<(u32, u32)> = Vec::new();
        let mut node = source;
        while !self.is_below(node, to_level) {
            let Some(&shard) = self.led[node as usize].get(self.cursors[node as usize]) else {
                self.depths[node as usize] = UNREACHED;
                let Some((_, previous)) = chain.pop() else { return false };
                node = previous;
                continue;
            };

            let depth = self.depths[node as usize] + 1;
            let deeper = self.successors(shard, node).filter(|&to| self.depths[to as usize] == depth);
            match deeper.min_by_key(|&to| self.draft.node(to).burden(self.counts[to as usize])) {
                Some(to) => {
                    chain.push((shard, node));
                    node = to;
                }
                None => self.cursors[node as usize] += 1,
            }
        }

        self.counts[source as usize] -= 1;
        self.counts[node as usize] += 1;
        for (shard, from) in chain.into_iter().rev() {
            self.primaries[shard as usize] = node;
            self.led[node as usize].push(shard);
            node = from;
        }
        true
    }
}
