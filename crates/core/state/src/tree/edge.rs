//! Edges: the text between two branches, or between a branch and a leaf, however long it is.
//!
//! Knows how text is laid out, and nothing of what a branch chooses by.
//!
//! The layout of an edge follows from its length alone: the text stands in the slot if it fits, and else all of it elsewhere.

use super::link::{Kept, TextLink};
use super::node::{BRANCH_TEXT, Branch, LEAF_TEXT, Slot};
use super::text::{Text, common};
use super::version::{ShortStamp, Stamp, Version};

/// What an edge leads to.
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

/// Takes an edge apart, whose text is used no more: appends the text and returns the target.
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

/// How the way to a key fits an edge.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Fit {
    /// It takes the whole edge, of this length, to a branch.
    Branch(usize),
    /// It leaves the edge after so many bytes: before its end, or at its end because there is but a leaf.
    Leaves(usize),
}

/// How the way to a key, of which `rest` is left, fits the edge of a slot (not vacant).
pub(super) fn fit<V>(slot: &Slot<V>, rest: &[u8]) -> Fit {
    let text = slot.text();
    let shared = common(text, rest);
    if shared == text.len() && slot.branch().is_some() { Fit::Branch(shared) } else { Fit::Leaves(shared) }
}
