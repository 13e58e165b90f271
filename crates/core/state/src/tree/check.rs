//! Invariants of a tree, asserted, and its memory footprint.

use super::head::{WIDE, WIDTH};
use super::node::{BRANCH_TEXT, Branch, LEAF_TEXT, Node, Slot};

/// Allocators hand out multiples of this.
const GRAIN: usize = 16;

/// Asserts every invariant of the subtree. O(n); for tests.
///
/// # Panics
/// If an invariant is broken.
pub(super) fn check<V>(root: &Slot<V>) {
    let mut waiting = vec![(root, false)];
    while let Some((slot, in_blade)) = waiting.pop() {
        check_edge(slot);
        let Some(node) = slot.branch() else {
            assert!(!in_blade, "below a fan there are branches");
            continue;
        };
        if in_blade {
            assert!(
                matches!(slot, Slot::Branch { text, .. } if text.len() == 0),
                "the way from a fan to its blade has no text"
            );
            assert!(!node.head.is_terminal() && !node.head.is_fan(), "a blade is no fan, and no key ends at it");
        }
        check_branch(node, in_blade);
        let first = node.head.terminals();
        waiting
            .extend(node.slots().iter().enumerate().map(|(index, slot)| (slot, node.head.is_fan() && index >= first)));
    }
}

/// The layout of an edge follows from its length.
fn check_edge<V>(slot: &Slot<V>) {
    match slot {
        Slot::Vacant | Slot::ByteList(_) | Slot::Leaf { .. } | Slot::Branch { .. } => {}
        Slot::LongLeaf { text, .. } => assert!(text.len() > LEAF_TEXT, "a short text is stored inline"),
        Slot::LongBranch { text, .. } => assert!(text.len() > BRANCH_TEXT, "a short text is stored inline"),
    }
}

fn check_branch<V>(node: &Branch<V>, in_blade: bool) {
    let count: usize = node.slots().iter().map(Slot::count).sum();
    assert_eq!(node.count(), count, "a branch counts its keys");
    assert!(
        node.slots().iter().all(|slot| !matches!(slot, Slot::Vacant | Slot::ByteList(_))),
        "no slot of a node is vacant"
    );
    let most = if in_blade || node.head.is_fan() { WIDTH } else { WIDE };
    assert!(node.ways() >= 1 && node.ways() <= most, "1 to {most} ways, not {}", node.ways());
    assert_eq!(node.head.is_wide(), node.ways() > WIDTH, "a branch is wide if it has many ways");
    if node.head.is_terminal() {
        assert!(
            matches!(&node.slots()[0], Slot::Leaf { text, .. } if text.len() == 0),
            "the terminal is a leaf that ends here"
        );
    }
    let bytes: Vec<u8> = (0..node.slots().len()).filter_map(|index| node.byte(index)).collect();
    let slots = &node.slots()[node.head.terminals()..];
    assert_eq!(bytes.len(), slots.len(), "every slot but the terminal has a byte");
    if node.head.is_fan() {
        check_fan(&bytes, slots);
        return;
    }
    assert!(
        in_blade || node.head.is_terminal() || bytes.first() != bytes.last(),
        "a branch with one way is part of an edge: {:?} {bytes:?} {}",
        node.head,
        slots.len()
    );
    assert!(bytes.is_sorted(), "the bytes ascend");
    assert_eq!(node.head, node.byte_list().head(node.head.is_terminal()), "the head is made of the bytes");
    assert!(
        bytes.chunk_by(|a, b| a == b).all(|run| run.len() <= WIDTH),
        "a run is searched one by one, so it is short"
    );
    for at in 1..bytes.len() {
        if bytes[at - 1] == bytes[at] {
            match (&slots[at - 1], &slots[at]) {
                (Slot::Leaf { text: one, .. }, Slot::Leaf { text: other, .. }) => {
                    assert!(one.as_slice() < other.as_slice(), "the leaves of a byte ascend");
                }
                _ => panic!("only inline leaves share a key byte"),
            }
        }
    }
}

fn check_fan<V>(firsts: &[u8], blades: &[Slot<V>]) {
    assert!(blades.len() >= 2, "a fan has two blades or more");
    assert_eq!(firsts[0], 0, "every byte belongs to a blade");
    assert!(firsts.is_sorted_by(|a, b| a < b), "the first bytes of blades ascend");
    for (at, blade) in blades.iter().filter_map(Slot::branch).enumerate() {
        for byte in (0..blade.slots().len()).filter_map(|index| blade.byte(index)) {
            assert!(
                firsts[at] <= byte && firsts.get(at + 1).is_none_or(|&next| byte < next),
                "a blade holds the bytes that belong to it"
            );
        }
    }
}

/// How many bytes the nodes and long texts below the slot take, each allocation rounded up as allocators do; nodes that
/// are shared with other trees count in full. O(n).
pub(super) fn footprint<V>(root: &Slot<V>) -> usize {
    let mut bytes = 0;
    let mut waiting = vec![root];
    while let Some(slot) = waiting.pop() {
        if let Slot::LongLeaf { text, .. } | Slot::LongBranch { text, .. } = slot {
            bytes += allocation(text.footprint());
        }
        if let Some(branch) = slot.branch() {
            bytes += allocation(size_of_val::<Node<[Slot<V>]>>(&branch.node));
            waiting.extend(branch.slots());
        }
    }
    bytes
}

fn allocation(size: usize) -> usize {
    size.next_multiple_of(GRAIN)
}
