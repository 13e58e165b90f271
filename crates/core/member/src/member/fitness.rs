//! Members that should not lead, for a reason outside of consensus. A leader does not return the leadership to them for their
//! priority. It may not know the reason.

use raft::{Input, NodeId};

use super::Member;
use crate::release::QUESTIONS_VERSION;
use crate::{DiaryKind, PeerMessage};

impl Member {
    /// Tells the peers whether this member is unfit to lead.
    pub(super) fn announce_fitness(&mut self, is_unfit: bool) {
        for &peer in &self.ensemble.connected {
            if self.ensemble.releases.of(peer).is_some_and(|release| release.newest >= QUESTIONS_VERSION) {
                self.effects.send.push((peer, PeerMessage::Unfit { is_unfit }));
            }
        }
    }

    /// A peer's own report. It holds until the next one, or until the connection is lost.
    pub(super) fn peer_unfit(&mut self, peer: NodeId, is_unfit: bool) {
        let has_changed = if is_unfit { self.ensemble.unfit.insert(peer) } else { self.ensemble.unfit.remove(&peer) };
        if has_changed {
            self.judge_peer(peer);
        }
    }

    /// Tells a leader's core whether any reason speaks against this peer.
    pub(super) fn judge_peer(&mut self, peer: NodeId) {
        let is_unfit = self.ensemble.unfit.contains(&peer) || self.is_peer_short(peer) || self.reports_stall(peer);
        self.raft.step(Input::Unfit(peer, is_unfit));
    }

    /// Hands the leadership over, if this member still has it.
    pub(super) fn give_way(&mut self, to: NodeId, why: String) {
        if self.leading.is_some() {
            self.diary.note(DiaryKind::Transfer, why);
            let tag = self.new_tag();
            self.raft.step(Input::TransferLeader(tag, Some(to)));
        }
    }
}
