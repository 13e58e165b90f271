//! Edges: the key bytes (the *label*) between a branch and its child.
//!
//! A label that fits is stored in the *slot*, the branch's entry for that child. A longer label has an allocation of
//! its own.

use super::label::{Label, common};
use super::link::{LabelLink, StoredValue};
use super::node::{BRANCH_LABEL_BYTES, Branch, LEAF_LABEL_BYTES, Slot};
use super::version::{ShortStamp, Stamp, Version};

/// The child at the end of an edge.
pub(super) enum Target<V> {
    Leaf(StoredValue<V>, ShortStamp),
    Branch(Branch<V>),
}

/// Makes the slot for a target at the end of an edge with this label.
pub(super) fn edge<V>(stamp: Stamp, label: &[u8], target: Target<V>) -> Slot<V> {
    let long = || LabelLink::new(stamp.to_short(), label);
    match target {
        Target::Leaf(value, created) if label.len() > LEAF_LABEL_BYTES => {
            Slot::LongLeaf { label: long(), created, value }
        }
        Target::Leaf(value, created) => Slot::Leaf { label: Label::new(label), created, value },
        Target::Branch(branch) if label.len() > BRANCH_LABEL_BYTES => Slot::LongBranch { label: long(), branch },
        Target::Branch(branch) => Slot::Branch { label: Label::new(label), branch },
    }
}

/// Takes an edge apart: appends its bytes to `label`, discards their allocation, and returns the target.
///
/// # Panics
/// If the slot holds neither a leaf nor a branch.
pub(super) fn take_edge<V>(version: &mut Version<V>, slot: Slot<V>, label: &mut Vec<u8>) -> Target<V> {
    label.extend_from_slice(slot.label());
    if let Slot::LongLeaf { label, .. } | Slot::LongBranch { label, .. } = &slot {
        version.discard_label(*label);
    }
    match slot {
        Slot::Vacant | Slot::ByteList(_) => unreachable!("an edge leads somewhere"),
        Slot::Leaf { created, value, .. } | Slot::LongLeaf { created, value, .. } => Target::Leaf(value, created),
        Slot::Branch { branch, .. } | Slot::LongBranch { branch, .. } => Target::Branch(branch),
    }
}

/// The result of matching a key against an edge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EdgeMatch {
    /// The key matches the whole edge, of this length, and reaches a branch.
    Branch(usize),
    /// The key leaves the tree after this number of bytes: inside the edge, or at its leaf.
    Diverges(usize),
}

/// Matches `rest`, the remaining bytes of a key, against the edge of a slot that is not vacant.
pub(super) fn match_edge<V>(slot: &Slot<V>, rest: &[u8]) -> EdgeMatch {
    let label = slot.label();
    let shared = common(label, rest);
    if shared == label.len() && slot.branch().is_some() {
        EdgeMatch::Branch(shared)
    } else {
        EdgeMatch::Diverges(shared)
    }
}
