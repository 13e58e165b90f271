//! Long deltas that the leader announces before it proposes them.
//!
//! A follower applies such a delta to a *branch*, a private copy of its state, so that the entry later costs only a
//! merge. This is only an optimization: without the branch, the entry is applied like any other.

use bytes::Bytes;
use raft::{Index, NodeId};
use state::{Branch, State};

use crate::clock::Monotonic;
use crate::member::common::environment::Environment;
use crate::member::peers::Connections;
use crate::{Batch, Now, PeerMessage};

/// The lifetime of an announcement, as a multiple of `limits.request_timeout`. An older delta counts as refused.
const KEPT_TIMEOUTS: u64 = 4;

/// The delta that was announced last.
struct Announced {
    leader: NodeId,
    /// The index after which no other entry changes the delta's tables. The branch starts once this index is applied.
    after: u64,
    delta: Bytes,
    branch: Option<Branch>,
    /// The previous delta's branch, kept until `after` is applied. The leader may announce a delta before the previous
    /// one is committed.
    earlier: Option<Branch>,
    /// When the announcement expires.
    until: Monotonic,
}

/// A follower's work on announced deltas.
#[derive(Default)]
pub(super) struct Announcements {
    announced: Option<Announced>,
}

impl Announcements {
    /// Whether a branch is based on the committed state, whose history must therefore stay unchanged.
    pub(super) fn has_branch(&self) -> bool {
        self.announced.as_ref().is_some_and(|announced| announced.branch.is_some() || announced.earlier.is_some())
    }

    /// Stores an announcement in place of the previous one.
    pub(super) fn take_announcement(
        &mut self,
        environment: &mut Environment,
        connections: &Connections,
        now: Now,
        leader: NodeId,
        after: u64,
        delta: Bytes,
    ) {
        let earlier = self.announced.as_mut().and_then(|before| before.branch.take().or(before.earlier.take()));
        self.forget_announced(environment, connections);
        let until = now.monotonic().saturating_add(environment.request_timeout().saturating_mul(KEPT_TIMEOUTS));
        self.announced = Some(Announced { leader, after, delta, branch: None, earlier, until });
    }

    /// Applies one turn's part of the announced delta, and notifies the leader when the branch is complete.
    ///
    /// `base` is the committed state and its last entry, or `None` while no branch may start from that state.
    pub(super) fn apply_announced(
        &mut self,
        environment: &mut Environment,
        connections: &Connections,
        now: Now,
        leader: Option<NodeId>,
        base: Option<(&State, Index)>,
    ) {
        let Some(announced) = &mut self.announced else { return };
        if leader != Some(announced.leader) || now.monotonic() > announced.until {
            return self.forget_announced(environment, connections);
        }

        if announced.branch.is_none()
            && let Some((committed, applied)) = base
            && applied.0 >= announced.after
        {
            environment.effects.discarded.extend(announced.earlier.take().map(Branch::abandon));
            announced.branch = Branch::new(committed, announced.delta.clone()).ok();
            if announced.branch.is_none() {
                return self.forget_announced(environment, connections);
            }
        }

        let Some(branch) = announced.branch.as_mut().filter(|branch| !branch.is_whole()) else { return };
        if branch.go_on(environment.options.limits.deleted_per_turn.max(1) as u64) {
            environment.effects.send.push((announced.leader, PeerMessage::Branched { after: announced.after }));
        } else {
            environment.needs_next_turn = true;
        }
    }

    /// The branch of one of an entry's deltas, if there is one.
    pub(super) fn take_branch(&mut self, batch: &Batch) -> Option<Branch> {
        let deltas = batch.deltas();
        let earlier = self.announced.as_mut()?.earlier.take_if(|branch| deltas.contains(branch.delta()));
        earlier.or_else(|| self.announced.take_if(|announced| deltas.contains(&announced.delta))?.branch)
    }

    /// Drops the announcement, and notifies the leader so that it stops waiting for this member.
    pub(super) fn forget_announced(&mut self, environment: &mut Environment, connections: &Connections) {
        let Some(Announced { leader, after, branch, earlier, .. }) = self.announced.take() else { return };
        environment.effects.discarded.extend(branch.or(earlier).map(Branch::abandon));
        if connections.is_connected(leader) {
            environment.effects.send.push((leader, PeerMessage::Branched { after }));
        }
    }
}
