//! The majority rule, including joint consensus.

use raft::{Membership, NodeId};

/// Whether the voters that `counts` selects are a majority. Joint consensus needs a majority of both voter sets.
pub(in crate::member) fn is_majority(membership: &Membership, counts: impl Fn(NodeId) -> bool) -> bool {
    [&membership.voters, &membership.outgoing].into_iter().filter(|voters| !voters.is_empty()).all(|voters| {
        let counted = voters.iter().filter(|&&id| counts(id)).count();
        counted > voters.len() / 2
    })
}
