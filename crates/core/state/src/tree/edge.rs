//! Edges: the key bytes (the *text*) between a branch and its child.
//!
//! A text that fits is stored in the slot. A longer text has an allocation of its own.

use super::link::{Kept, TextLink};
use super::node::{BRANCH_TEXT, Branch, LEAF_TEXT, Slot};
use super::text::{Text, common};
use super::version::{ShortStamp, Stamp, Version};

/// The child at the end of an edge.
pub(super) enum Target<V> {
    Leaf(Kept<V>, ShortStamp),
    Branch(Branch<V>),
}

/// Makes the slot for a target at the end of an edge with this text.
pub(super) fn edge<V>(stamp: Stamp, text: &[u8], target: Target<V>) -> Slot<V> {
    let long = || TextLink::new(stamp.to_born(), text);
    match target {
        Target::Leaf(value, born) if text.len() > LEAF_TEXT => Slot::LongLeaf { text: long(), born, value },
        Target::Leaf(value, born) => Slot::Leaf { text: Text::new(text), born, value },
        Target::Branch(branch) if text.len() > BRANCH_TEXT => Slot::LongBranch { text: long(), branch },
        Target::Branch(branch) => Slot::Branch { text: Text::new(text), branch },
    }
}

/// Takes an edge apart: appends its bytes to `text`, discards their allocation, and returns the target.
///
/// # Panics
/// If the slot leads nowhere.
pub(super) fn part<V>(version: &mut Version<V>, slot: Slot<V>, text: &mut Vec<u8>) -> Target<V> {
    text.extend_from_slice(slot.text());
    if let Slot::LongLeaf { text, .. } | Slot::LongBranch { text, .. } = &slot {
        version.discard_text(*text);
    }
    match slot {
        Slot::Vacant | Slot::ByteList(_) => unreachable!("an edge leads somewhere"),
        Slot::Leaf { born, value, .. } | Slot::LongLeaf { born, value, .. } => Target::Leaf(value, born),
        Slot::Branch { branch, .. } | Slot::LongBranch { branch, .. } => Target::Branch(branch),
    }
}

/// The result of matching a key against an edge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fit {
    /// The key matches the whole edge, of this length, and reaches a branch.
    Branch(usize),
    /// The key leaves the tree after this number of bytes: inside the edge, or at its leaf.
    Leaves(usize),
}

/// Matches `rest`, the remaining bytes of a key, against the edge of a slot that is not vacant.
pub(super) fn fit<V>(slot: &Slot<V>, rest: &[u8]) -> Fit {
    let text = slot.text();
    let shared = common(text, rest);
    if shared == text.len() && slot.branch().is_some() { Fit::Branch(shared) } else { Fit::Leaves(shared) }
}
