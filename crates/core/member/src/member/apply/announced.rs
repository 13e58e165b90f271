//! A long delta that the leader announced before it proposes it. A follower applies it to a branch meanwhile, so that the entry later
//! costs only a merge. This saves time and decides nothing: without the branch, the entry is applied as any other.

use bytes::Bytes;
use raft::{Index, NodeId};
use state::{Branch, State};

use crate::member::common::environment::Environment;
use crate::member::peers::Connections;
use crate::{Batch, Now, PeerMessage};

/// A delta is forgotten after so many times `limits.request_timeout`: the leader has refused it.
const KEPT_TIMEOUTS: u64 = 4;

/// The delta that was announced last.
struct Announced {
    leader: NodeId,
    /// The entry from which on the tables of the delta stay as they are.
    after: u64,
    delta: Bytes,
    branch: Option<Branch>,
    /// The branch of the delta before, until `after` is applied. The leader announces a delta before the earlier one is committed.
    earlier: Option<Branch>,
    /// When it is forgotten, in nanoseconds.
    until: u64,
}

/// A follower's work on announced deltas.
#[derive(Default)]
pub(super) struct Announcements {
    announced: Option<Announced>,
}

impl Announcements {
    /// Whether a branch rests on the state, whose history must therefore stay as it is.
    pub(super) fn has_branch(&self) -> bool {
        self.announced.as_ref().is_some_and(|announced| announced.branch.is_some() || announced.earlier.is_some())
    }

    /// The leader announces a delta.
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
        let until = now.nanoseconds.saturating_add(environment.request_timeout().saturating_mul(KEPT_TIMEOUTS));
        self.announced = Some(Announced { leader, after, delta, branch: None, earlier, until });
    }

    /// Goes on with the announced delta, as far as one turn should.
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
        if leader != Some(announced.leader) || now.nanoseconds > announced.until {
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
            environment.hurried = true;
        }
    }

    /// The branch of one of an entry's deltas, if there is one.
    pub(super) fn take_branch(&mut self, batch: &Batch) -> Option<Branch> {
        let deltas = batch.deltas();
        let earlier = self.announced.as_mut()?.earlier.take_if(|branch| deltas.contains(branch.delta()));
        earlier.or_else(|| self.announced.take_if(|announced| deltas.contains(&announced.delta))?.branch)
    }

    /// The leader need not wait for this member any more.
    fn forget_announced(&mut self, environment: &mut Environment, connections: &Connections) {
        let Some(Announced { leader, after, branch, earlier, .. }) = self.announced.take() else { return };
        environment.effects.discarded.extend(branch.or(earlier).map(Branch::abandon));
        if connections.is_connected(leader) {
            environment.effects.send.push((leader, PeerMessage::Branched { after }));
        }
    }
}
