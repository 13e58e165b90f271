//! Invariants of replies: their content and their time.

use node::NodeId;
use raft::{Index, Term};

use super::{Invariant, Ledger, Verdict, ensure};
use crate::registers::{Answer, Reply, RequestId};

/// A reply is sent only after the revision that the request read or created is committed.
///
/// # Errors
/// The invariant is violated.
pub fn replies_are_sent_after_commit(request: RequestId, reply: &Reply, ledger: &Ledger) -> Verdict {
    const NAME: Invariant = Invariant::RepliesFollowCommit;
    if reply.answer == Answer::Done {
        let done = ledger.receipt(request).map(|(_, revision)| revision);
        return ensure(done == Some(reply.revision), NAME, || {
            format!("request {request} is acknowledged at revision {}, but committed at {done:?}", reply.revision)
        });
    }
    let committed = ledger.reference().revision();
    ensure(reply.revision <= committed, NAME, || {
        format!("the reply to {request} has revision {}, but the committed revision is {committed}", reply.revision)
    })
}

/// A member replies only after it has applied the revision of the reply.
///
/// # Errors
/// The invariant is violated.
pub fn replies_follow_local_apply(id: NodeId, request: RequestId, reply: &Reply, published_revision: u64) -> Verdict {
    ensure(reply.revision <= published_revision, Invariant::RepliesFollowLocalApply, || {
        format!("{id} answers {request} at revision {}, and has applied {published_revision}", reply.revision)
    })
}

/// A request that fails as "not applied" is never applied.
///
/// # Errors
/// The invariant is violated.
pub fn rejected_requests_are_never_applied(request: RequestId, done: Option<(Index, u64)>) -> Verdict {
    ensure(done.is_none(), Invariant::RejectedRequestsAreNeverApplied, || {
        format!("request {request} was reported as not applied, but is applied at {done:?}")
    })
}

/// A write whose client has given up reaches no leader of a later term than its member knew then.
///
/// # Errors
/// The invariant is violated.
pub fn abandoned_writes_reach_no_later_leader(request: RequestId, abandoned_in: Term, ledger: &Ledger) -> Verdict {
    let decided_in = ledger.receipt(request).and_then(|(index, _)| ledger.at(index)).map(|decided| decided.id.term);
    ensure(decided_in <= Some(abandoned_in), Invariant::AbandonedWritesReachNoLaterLeader, || {
        format!("request {request} was given up in {abandoned_in:?}, but is decided in {decided_in:?}")
    })
}

/// Each reply belongs to a pending request, so no request gets two replies.
///
/// # Errors
/// The invariant is violated.
pub fn requests_get_at_most_one_reply(id: NodeId, tag: u64, waited: bool) -> Verdict {
    ensure(waited, Invariant::RequestsGetAtMostOneReply, || format!("{id} replies to {tag}, which is not pending"))
}

/// Every request gets a reply in time.
///
/// # Errors
/// The invariant is violated.
pub fn requests_get_replies_in_time(id: NodeId, waiting: usize) -> Verdict {
    ensure(waiting == 0, Invariant::RequestsGetRepliesInTime, || format!("{waiting} requests to {id} got no reply"))
}

/// A read after a barrier sees every write that was acknowledged before the barrier began.
///
/// # Errors
/// The invariant is violated.
pub fn reads_see_acknowledged_writes(id: NodeId, acknowledged_before: u64, seen: u64) -> Verdict {
    ensure(seen >= acknowledged_before, Invariant::ReadsSeeAcknowledgedWrites, || {
        format!("{id} reads at revision {seen}, {acknowledged_before} was acknowledged before the barrier began")
    })
}
