//! A long delta that the leader announced before it proposes it. A follower applies it to a branch meanwhile, so that the entry later
//! costs only a merge. This saves time and decides nothing: without the branch, the entry is applied as any other.

use std::collections::BTreeSet;

use bytes::Bytes;
use raft::NodeId;
use state::Branch;

use super::Member;
use crate::message::PeerMessage;
use crate::{Batch, Now};

/// A delta is forgotten after so many times `limits.request_timeout`: the leader has refused it.
const KEPT_TIMEOUTS: u64 = 4;

/// The delta that was announced last.
pub(super) struct Announced {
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

impl Announced {
    /// Whether a branch rests on the state, whose history must therefore stay as it is.
    pub(super) fn has_branch(&self) -> bool {
        self.branch.is_some() || self.earlier.is_some()
    }
}

impl Member {
    /// Tells the followers of a delta that this leader will propose. It waits a bounded time for them.
    pub(super) fn announce(&mut self, delta: &Bytes) {
        let after = self.raft.last().index.0;
        let followers: BTreeSet<NodeId> =
            self.ensemble.connected.iter().copied().filter(|peer| self.is_recent(*peer)).collect();
        let messages = followers.iter().map(|peer| (*peer, PeerMessage::Announce { after, delta: delta.clone() }));
        self.effects.send.extend(messages);
        if let Some(leading) = &mut self.leading {
            leading.announced(after, followers);
        }
    }

    /// The leader announces a delta.
    pub(super) fn take_announcement(&mut self, now: Now, leader: NodeId, after: u64, delta: Bytes) {
        let earlier =
            self.preparation.announced.as_mut().and_then(|before| before.branch.take().or(before.earlier.take()));
        self.forget_announced();
        let until = now.nanoseconds.saturating_add(self.forwarder.timeout().saturating_mul(KEPT_TIMEOUTS));
        self.preparation.announced = Some(Announced { leader, after, delta, branch: None, earlier, until });
    }

    /// Goes on with the announced delta, as far as one turn should.
    pub(super) fn apply_announced(&mut self, now: Now) {
        let Some(announced) = &mut self.preparation.announced else { return };
        if self.soft_state.leader != Some(announced.leader) || now.nanoseconds > announced.until {
            return self.forget_announced();
        }
        if announced.branch.is_none() && self.applied.0 >= announced.after && self.preparation.ahead.is_none() {
            self.effects.discarded.extend(announced.earlier.take().map(Branch::abandon));
            announced.branch = Branch::new(&self.committed, announced.delta.clone()).ok();
            if announced.branch.is_none() {
                return self.forget_announced();
            }
        }
        let Some(branch) = announced.branch.as_mut().filter(|branch| !branch.is_whole()) else { return };
        if branch.go_on(self.options.limits.deleted_per_turn.max(1) as u64) {
            self.effects.send.push((announced.leader, PeerMessage::Branched { after: announced.after }));
        } else {
            self.schedule.hurried = true;
        }
    }

    /// The branch of one of an entry's deltas, if there is one.
    pub(super) fn take_branch(&mut self, batch: &Batch) -> Option<Branch> {
        let deltas = batch.deltas();
        let earlier = self.preparation.announced.as_mut()?.earlier.take_if(|branch| deltas.contains(branch.delta()));
        earlier.or_else(|| self.preparation.announced.take_if(|announced| deltas.contains(&announced.delta))?.branch)
    }

    /// The leader need not wait for this member any more.
    pub(super) fn forget_announced(&mut self) {
        let Some(Announced { leader, after, branch, earlier, .. }) = self.preparation.announced.take() else { return };
        self.effects.discarded.extend(branch.or(earlier).map(Branch::abandon));
        if self.ensemble.connected.contains(&leader) {
            self.effects.send.push((leader, PeerMessage::Branched { after }));
        }
    }
}
