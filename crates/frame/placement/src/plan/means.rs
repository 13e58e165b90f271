//! The mean count of each set in each class, which tells whether a move between two classes keeps the set even.
//!
//! In an even class, a node at or above the mean has the highest count, and one at or below it has the lowest.

use super::draft::{Draft, NONE};
use super::groups::Groups;
use crate::narrow;

#[derive(Default)]
pub(super) struct Means {
    /// For each set, its slots in each class. They are counted at the first question, and not kept for a small set.
    sums: Vec<Vec<u32>>,
}

impl Means {
    /// The number of classes in which the set is uneven after a move between them: 0, 1 or 2.
    pub(super) fn upset_classes(&mut self, draft: &Draft, groups: &Groups, set: u32, (from, to): (u32, u32)) -> u8 {
        if groups.class_of[from as usize] == groups.class_of[to as usize] {
            return 0;
        }
        let given = i64::from(draft.count(set, from));
        let taken = i64::from(draft.count(set, to));
        let mut surplus = |node: u32, count: i64| self.surplus(draft, groups, set, node, count);
        // A target that lacks more of the set takes those slots later, from the nodes above the mean.
        let later = if draft.node(from).unit == draft.node(to).unit { (given - taken - 1).max(0) } else { 0 };
        u8::from(surplus(from, given).is_some_and(|slots| slots > later))
            + u8::from(surplus(to, taken).is_some_and(|slots| slots < 0))
    }

    /// Whether an even set is still even after the move, without a further one.
    pub(super) fn keeps_even(&mut self, draft: &Draft, groups: &Groups, set: u32, (from, to): (u32, u32)) -> bool {
        let given = i64::from(draft.count(set, from));
        let taken = i64::from(draft.count(set, to));
        if groups.class_of[from as usize] == groups.class_of[to as usize] {
            return given > taken;
        }
        self.surplus(draft, groups, set, from, given).is_none_or(|slots| slots <= 0)
            && self.surplus(draft, groups, set, to, taken).is_none_or(|slots| slots >= 0)
    }

    /// The slots that the node's class has beyond this count on each node.
    fn surplus(&mut self, draft: &Draft, groups: &Groups, set: u32, node: u32, count: i64) -> Option<i64> {
        let class = groups.class_of[node as usize];
        let size = i64::from(narrow(groups.classes.get(class as usize)?.len()));
        Some(i64::from(self.sum(draft, groups, set, class)) - count * size)
    }

    pub(super) fn note_move(&mut self, groups: &Groups, set: u32, (from, to): (u32, u32)) {
        let Some(sums) = self.sums.get_mut(set as usize) else { return };
        if let Some(sum) = sums.get_mut(groups.class_of[from as usize] as usize) {
            *sum -= 1;
        }
        if let Some(sum) = sums.get_mut(groups.class_of[to as usize] as usize) {
            *sum += 1;
        }
    }

    fn sum(&mut self, draft: &Draft, groups: &Groups, set: u32, class: u32) -> u32 {
        let of_set = &draft.sets[set as usize];
        if of_set.counts.is_empty() {
            let nodes = of_set.slots.clone().map(|slot| draft.node_of[slot as usize]);
            return nodes.map(|node| u32::from(node != NONE && groups.class_of[node as usize] == class)).sum();
        }
        self.sums.resize(draft.sets.len(), Vec::new());
        let sums = &mut self.sums[set as usize];
        if sums.is_empty() {
            let of_class = |nodes: &Vec<u32>| nodes.iter().map(|&node| of_set.counts[node as usize]).sum::<u32>();
            sums.extend(groups.classes.iter().map(of_class));
        }
        sums[class as usize]
    }
}
