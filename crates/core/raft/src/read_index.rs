//! ReadIndex (thesis §6.4): linearizable reads without a log entry. The leader proves that it still leads *after* the read arrived.
//!
//! All reads since the last drain share one round. Its number goes out with a heartbeat and comes back with
//! each peer's answer; once a majority has answered it, the leader still led when the round began, so its
//! commit index of that moment covers everything that anybody was told before. Numbers are never used twice
//! in a term, and messages carry the term, so no answer can be taken for another's.
//!
//! No round begins before an entry of the leader's own term is committed: until then its commit index may be
//! behind what an earlier leader acknowledged.

use std::collections::VecDeque;

use crate::drain::SendCondition;
use crate::effects::RaftRefusal;
use crate::message::Message;
use crate::quorum;
use crate::raft::Raft;
use crate::roles::RoleState;
use crate::types::{Index, NodeId, Payload, Tag};

/// A leader's unanswered reads.
#[derive(Clone, PartialEq, Eq, Hash, Debug, Default)]
pub(crate) struct ReadIndexQueue {
    /// The newest round begun. Rounds count from 1.
    issued: u64,
    /// Reads that no round was begun for.
    waiting: Vec<Tag>,
    /// Rounds begun and not confirmed, in order.
    rounds: VecDeque<ReadIndexRound>,
    /// How many reads are in `waiting` and `check_quorum`.
    count: usize,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct ReadIndexRound {
    number: u64,
    index: Index,
    tags: Vec<Tag>,
}

impl ReadIndexQueue {
    /// The newest round begun.
    pub(crate) fn issued(&self) -> u64 {
        self.issued
    }

    /// How many reads are unanswered.
    pub(crate) fn count(&self) -> usize {
        self.count
    }
}

impl<P: Payload> Raft<P> {
    /// Somebody here wants to read.
    pub(crate) fn read_index(&mut self, tag: Tag) {
        let limit = self.config.max_reads;
        let hint = self.leader();
        let Some(leader) = self.leading() else {
            return self.refuse(tag, RaftRefusal::NotLeader { hint });
        };
        let waiting = leader.reads.count;
        if waiting >= limit {
            return self.refuse(tag, RaftRefusal::Busy { waiting, limit });
        }
        leader.reads.waiting.push(tag);
        leader.reads.count += 1;
    }

    /// Begins a round for the reads that came since the last drain.
    pub(crate) fn begin_read_index_round(&mut self) {
        if self.leading().is_none_or(|leader| leader.reads.waiting.is_empty()) {
            return;
        }
        let commit = self.commit_id();
        let allowed = self.has_committed_in_term();
        let Some(leader) = self.leading().filter(|_| allowed) else { return };
        let reads = &mut leader.reads;
        reads.issued += 1;
        let tags = std::mem::take(&mut reads.waiting);
        reads.rounds.push_back(ReadIndexRound { number: reads.issued, index: commit.index, tags });
        let heartbeat = Message::Heartbeat { commit, round: reads.issued };
        let peers: Vec<NodeId> = leader.peers.keys().copied().collect();
        for peer in peers {
            if self.log.membership().is_voter(peer) {
                self.send(peer, heartbeat.clone(), SendCondition::Now);
            }
        }
        self.answer_reads();
    }

    /// Answers the reads of every round that a majority confirmed.
    pub(crate) fn answer_reads(&mut self) {
        let own = self.config.id;
        let RoleState::Leader(leader) = &mut self.role_state else {
            return;
        };
        let issued = leader.reads.issued;
        let round_of = |id| {
            if id == own { issued } else { leader.peers.get(&id).map_or(0, |peer| peer.round) }
        };
        let confirmed = quorum::agreed(self.log.membership(), round_of);
        while let Some(round) = leader.reads.rounds.pop_front() {
            if round.number > confirmed {
                leader.reads.rounds.push_front(round);
                break;
            }
            leader.reads.count -= round.tags.len();
            self.outbox.effects.reads.extend(round.tags.into_iter().map(|tag| (tag, round.index)));
        }
    }

    /// This member leads no more: nobody here can answer its reads.
    pub(crate) fn refuse_reads(&mut self, hint: Option<NodeId>) {
        let Some(leader) = self.leading() else { return };
        let ReadIndexQueue { waiting, rounds, .. } = std::mem::take(&mut leader.reads);
        for tag in rounds.into_iter().flat_map(|round| round.tags).chain(waiting) {
            self.refuse(tag, RaftRefusal::NotLeader { hint });
        }
    }
}
