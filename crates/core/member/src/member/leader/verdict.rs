//! Verdict on one request: the protocol's reply, or a refusal by the quota or a full disk.

use bytes::Bytes;
use raft::Index;
use state::{Delta, Edit, State};

use super::context::DecisionContext;
use super::old_versions::fits_without_them;
use super::quota::{OverQuota, admit, admit_on_low_space};
use crate::Protocol;
use crate::member::common::request::{Requester, Response};
use crate::member::storage::disk_space::LowSpace;
use crate::message::LeaderResponse;

/// A protocol's decision that waits until its reply may be sent.
pub(super) struct Verdict {
    pub(super) requester: Requester,
    pub(super) decision: Decision,
    /// Whether an earlier step of the request has changed the state. Such a request must not be retried.
    pub(super) is_begun: bool,
}

/// A response that waits for the commit of an entry.
pub(super) struct HeldResponse {
    pub(super) response: Response,
    /// See [`Verdict::is_begun`].
    pub(super) is_begun: bool,
}

pub(super) enum Decision {
    /// The protocol's reply.
    Reply(Bytes),
    /// The change was rolled back for lack of space.
    Refused(Growth),
}

/// The reason to refuse a request that makes the state grow.
#[derive(Clone, Copy)]
pub(super) enum Growth {
    OverQuota(OverQuota),
    NoSpace(LowSpace),
}

/// How many requests were refused.
#[derive(Clone, Copy, Default)]
pub(super) struct RefusedHere {
    /// Refusals by the quota.
    pub(super) over_quota: u64,
    /// Refusals because of a full disk.
    pub(super) no_space: u64,
}

impl Verdict {
    /// Builds the response, which waits for the commit of `index`.
    pub(super) fn hold(self, index: Index) -> HeldResponse {
        HeldResponse { is_begun: self.is_begun, response: self.into_response(index) }
    }

    /// Builds the response. `index` is the last entry that the decision saw or made.
    pub(super) fn into_response(self, index: Index) -> Response {
        let index = index.0;
        let is_unfinished = self.is_begun && matches!(self.decision, Decision::Refused(_));
        let outcome = match self.decision {
            Decision::Reply(reply) => LeaderResponse::Decided { index, reply },
            Decision::Refused(Growth::OverQuota(OverQuota { bytes, limit })) => {
                LeaderResponse::OverQuota { index, bytes, limit }
            }
            Decision::Refused(Growth::NoSpace(LowSpace { bytes_left, reserve_bytes })) => {
                LeaderResponse::NoSpace { index, bytes_left, reserve_bytes }
            }
        };
        let outcome = outcome.after_steps(is_unfinished);
        debug_assert!(
            !self.is_begun || matches!(outcome, LeaderResponse::Decided { .. } | LeaderResponse::Unfinished(_)),
            "a partly applied request is never reported as not applied"
        );
        (self.requester, outcome)
    }
}

/// The reason to refuse the change from `before` to `after`, if there is one.
pub(super) fn find_refusal(
    context: &DecisionContext<'_>,
    protocol: &dyn Protocol,
    before: &State,
    after: &State,
    delta: Option<&Bytes>,
) -> Option<Growth> {
    if let Err(refusal) = admit(context, protocol, before, after, delta)
        && !fits_without_them(context, before, after)
    {
        return Some(Growth::OverQuota(refusal));
    }
    let puts = || {
        let delta = Delta::decode(delta?).ok()?;
        Some(delta.edits().any(|edit| match edit {
            Ok(Edit::Put { table, .. }) => !table.is_decision_table(),
            edit => matches!(edit, Ok(Edit::Import { .. } | Edit::Grant { .. })),
        }))
    };
    let refused = |low_space: &LowSpace| !admit_on_low_space(*low_space, before, after, puts().unwrap_or(false));
    context.low_space.filter(refused).map(Growth::NoSpace)
}
