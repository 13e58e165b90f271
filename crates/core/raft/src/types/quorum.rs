//! Majorities of one set of voters, or of both sets of a joint membership.
//!
//! A value is *agreed* if a majority has reached it. Voters are few, so quadratic counting replaces sorting.

use std::collections::BTreeSet;

use crate::types::membership::Membership;
use crate::types::node_id::NodeId;

/// The result of a vote so far.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Outcome {
    /// A majority said yes.
    Won,
    /// A majority can no longer say yes.
    Lost,
    /// The result depends on the voters that have not responded.
    Open,
}

/// The size of a majority of `count` voters. An empty set never reaches it.
pub(crate) fn majority(count: usize) -> usize {
    count / 2 + 1
}

/// The largest number of voters that needs no heap allocation.
const FEW: usize = 16;

/// The highest value that a majority has reached, or the default value without voters. A joint membership needs both
/// majorities.
pub(crate) fn agreed<V: Ord + Copy + Default>(membership: &Membership, value: impl Fn(NodeId) -> V) -> V {
    let of = |voters: &BTreeSet<NodeId>| {
        let values = voters.iter().map(|&id| value(id));
        let count = voters.len();
        if count > FEW {
            return reached_by_majority(&values.collect::<Vec<V>>());
        }
        let mut few = [V::default(); FEW];
        few.iter_mut().zip(values).for_each(|(slot, value)| *slot = value);
        reached_by_majority(&few[..count])
    };
    let incoming = of(&membership.voters);
    if membership.is_joint() { incoming.min(of(&membership.outgoing)) } else { incoming }
}

/// The highest of these values that more than half of them have reached.
fn reached_by_majority<V: Ord + Copy + Default>(values: &[V]) -> V {
    let needed = majority(values.len());
    let reached = |least: V| values.iter().filter(|&&value| value >= least).count() >= needed;
    values.iter().copied().filter(|&candidate| reached(candidate)).max().unwrap_or_default()
}

/// Tallies a vote. `answer` is `None` for a voter that has not responded. A joint membership needs both majorities.
pub(crate) fn outcome(membership: &Membership, answer: impl Fn(NodeId) -> Option<bool>) -> Outcome {
    let of = |voters: &BTreeSet<NodeId>| {
        let needed = majority(voters.len());
        let yes = voters.iter().filter(|&&id| answer(id) == Some(true)).count();
        let no = voters.iter().filter(|&&id| answer(id) == Some(false)).count();
        if yes >= needed {
            Outcome::Won
        } else if voters.len() - no < needed {
            Outcome::Lost
        } else {
            Outcome::Open
        }
    };
    match (of(&membership.voters), membership.is_joint().then(|| of(&membership.outgoing))) {
        (outcome, None) => outcome,
        (Outcome::Won, Some(Outcome::Won)) => Outcome::Won,
        (Outcome::Lost, _) | (_, Some(Outcome::Lost)) => Outcome::Lost,
        _ => Outcome::Open,
    }
}

/// Whether a majority of the voters satisfies `holds`. A joint membership needs both majorities.
pub(crate) fn is_majority(membership: &Membership, holds: impl Fn(NodeId) -> bool) -> bool {
    outcome(membership, |id| Some(holds(id))) == Outcome::Won
}

#[cfg(test)]
mod tests;
