//! Invariants of a tree, asserted, and its memory footprint.
//!
//! The head of `tree::node` defines slot, label, terminal, run, wide branch and partition.

use super::head::{WIDE, WIDTH};
use super::node::{BRANCH_LABEL_BYTES, Branch, LEAF_LABEL_BYTES, Node, Slot};

/// Allocators hand out multiples of this.
const ALLOCATION_UNIT_BYTES: usize = 16;

/// Asserts every invariant of the subtree. O(n); for tests.
///
/// # Panics
/// If an invariant is broken.
pub(super) fn check<V>(root: &Slot<V>) {
    let mut waiting = vec![(root, false)];
    while let Some((slot, in_partition)) = waiting.pop() {
        check_edge(slot);
        let Some(node) = slot.branch() else {
            assert!(!in_partition, "below a partitioned branch there are branches");
            continue;
        };

        if in_partition {
            assert!(
                matches!(slot, Slot::Branch { label, .. } if label.len() == 0),
                "the edge from a partitioned branch to its partition has no label"
            );
            assert!(
                !node.head.is_terminal() && !node.head.is_partitioned(),
                "a partition is not partitioned, and no key ends at it"
            );
        }
        check_branch(node, in_partition);

        let first = node.head.terminals();
        waiting.extend(
            node.slots().iter().enumerate().map(|(index, slot)| (slot, node.head.is_partitioned() && index >= first)),
        );
    }
}

/// Asserts that a label has its own allocation only if it does not fit into the slot.
fn check_edge<V>(slot: &Slot<V>) {
    match slot {
        Slot::Vacant | Slot::ByteList(_) | Slot::Leaf { .. } | Slot::Branch { .. } => {}
        Slot::LongLeaf { label, .. } => assert!(label.len() > LEAF_LABEL_BYTES, "a short label is stored inline"),
        Slot::LongBranch { label, .. } => assert!(label.len() > BRANCH_LABEL_BYTES, "a short label is stored inline"),
    }
}

fn check_branch<V>(node: &Branch<V>, in_partition: bool) {
    let count: usize = node.slots().iter().map(Slot::count).sum();
    assert_eq!(node.count(), count, "a branch counts its keys");
    assert!(
        node.slots().iter().all(|slot| !matches!(slot, Slot::Vacant | Slot::ByteList(_))),
        "no slot of a node is vacant"
    );

    let most = if in_partition || node.head.is_partitioned() { WIDTH } else { WIDE };
    assert!(node.fan_out() >= 1 && node.fan_out() <= most, "1 to {most} children, not {}", node.fan_out());
    assert_eq!(node.head.is_wide(), node.fan_out() > WIDTH, "a branch is wide if it has many children");
    if node.head.is_terminal() {
        assert!(
            matches!(&node.slots()[0], Slot::Leaf { label, .. } if label.len() == 0),
            "the terminal is a leaf that ends here"
        );
    }

    let bytes: Vec<u8> = (0..node.slots().len()).filter_map(|index| node.byte(index)).collect();
    let slots = &node.slots()[node.head.terminals()..];
    assert_eq!(bytes.len(), slots.len(), "every slot but the terminal has a byte");
    if node.head.is_partitioned() {
        check_partitions(&bytes, slots);
        return;
    }

    assert!(
        in_partition || node.head.is_terminal() || bytes.first() != bytes.last(),
        "a branch with one key byte is part of an edge: {:?} {bytes:?} {}",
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
                (Slot::Leaf { label: one, .. }, Slot::Leaf { label: other, .. }) => {
                    assert!(one.as_slice() < other.as_slice(), "the leaves of a byte ascend");
                }
                _ => panic!("only inline leaves share a key byte"),
            }
        }
    }
}

fn check_partitions<V>(firsts: &[u8], partitions: &[Slot<V>]) {
    assert!(partitions.len() >= 2, "a partitioned branch has two partitions or more");
    assert_eq!(firsts[0], 0, "every byte belongs to a partition");
    assert!(firsts.is_sorted_by(|a, b| a < b), "the first bytes of partitions ascend");
    for (at, partition) in partitions.iter().filter_map(Slot::branch).enumerate() {
        for byte in (0..partition.slots().len()).filter_map(|index| partition.byte(index)) {
            assert!(
                firsts[at] <= byte && firsts.get(at + 1).is_none_or(|&next| byte < next),
                "a partition holds the bytes that belong to it"
            );
        }
    }
}

/// How many bytes the nodes and long labels below the slot take, each allocation rounded up as allocators do; nodes
/// that are shared with other trees count in full. O(n).
pub(super) fn footprint<V>(root: &Slot<V>) -> usize {
    let mut bytes = 0;
    let mut waiting = vec![root];
    while let Some(slot) = waiting.pop() {
        if let Slot::LongLeaf { label, .. } | Slot::LongBranch { label, .. } = slot {
            bytes += allocation(label.footprint());
        }
        if let Some(branch) = slot.branch() {
            bytes += allocation(size_of_val::<Node<[Slot<V>]>>(&branch.node));
            waiting.extend(branch.slots());
        }
    }
    bytes
}

fn allocation(size: usize) -> usize {
    size.next_multiple_of(ALLOCATION_UNIT_BYTES)
}
