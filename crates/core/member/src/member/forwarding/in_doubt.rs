//! Requests in doubt: forwarded to a member that has lost its leadership, while the connection to it stays open.
//!
//! A leader that stood still is deposed with requests in its sockets that it never read. It declines them when it runs again:
//! they were definitely not applied, and the next leader is asked. What it had put into its log already it cannot tell of, and
//! says nothing. So a *probe* follows: once it is answered the former leader knows that it was deposed. The questions may still be
//! on their way, for they travel in another lane. So a second probe is sent behind them in that one, and its answer comes behind
//! those to all of them. What is without an answer then, or after a bounded time, has an unknown outcome and is never asked again.

use std::collections::{BTreeMap, BTreeSet};

use raft::NodeId;

use super::Forwarder;
use crate::message::LeaderRequest;
use crate::{Failure, Reason, StreamId};

/// The questions in doubt.
#[derive(Clone, Debug, Default)]
pub(super) struct InDoubt {
    /// The former leader.
    of: Option<NodeId>,
    /// When each question is given up, in nanoseconds.
    numbers: BTreeMap<u64, u64>,
    /// The newest probe, and whether another one was answered.
    probe: Option<(u64, bool)>,
}

impl InDoubt {
    pub(super) fn contains(&self, number: u64) -> bool {
        self.numbers.contains_key(&number)
    }

    /// The question is decided, declined or given up.
    pub(super) fn remove(&mut self, number: u64) {
        self.numbers.remove(&number);
    }
}

impl Forwarder {
    /// Another member leads, or none does. What the leader before was asked is in doubt for up to `timeout` nanoseconds if it
    /// is connected. Gives the number of the probe for it, if there is a doubt.
    pub(in crate::member) fn leader_changed(&mut self, now: u64, former: Option<NodeId>, timeout: u64) -> Option<u64> {
        if former.is_some() && self.doubts.of != former {
            self.give_up_doubts();
        }
        let is_sent = |number: &u64| self.was_sent(*number) && !self.doubts.contains(*number);
        let is_decision = |asked: &super::PendingRequest| matches!(asked.question, LeaderRequest::Decide { .. });
        let sent = self.asked.iter().filter(|(number, asked)| is_sent(number) && is_decision(asked));
        let sent: Vec<u64> = sent.map(|(number, _)| number).collect();
        let doubted = former.is_some() && !sent.is_empty();
        if doubted {
            self.doubts.of = former;
            self.doubts.numbers.extend(sent.into_iter().map(|number| (number, now.saturating_add(timeout))));
        }
        self.leader_lost();
        doubted.then(|| self.probe(false))
    }

    fn probe(&mut self, another_was_answered: bool) -> u64 {
        let number = self.next_number;
        self.next_number += 1;
        self.doubts.probe = Some((number, another_was_answered));
        number
    }

    /// An answer came. If it is that to a probe, gives the former leader and the next probe for it, if there is to be one.
    pub(in crate::member) fn probe_answered(&mut self, number: u64) -> Option<(NodeId, Option<u64>)> {
        let (_, is_second) = self.doubts.probe.filter(|(probe, _)| *probe == number)?;
        let former = self.doubts.of?;
        self.doubts.probe = None;
        if is_second || self.doubts.numbers.is_empty() {
            self.give_up_doubts();
            return Some((former, None));
        }
        Some((former, Some(self.probe(true))))
    }

    /// The connection to a peer broke: if it is the former leader, it will answer nothing any more.
    pub(in crate::member) fn parted(&mut self, peer: NodeId) {
        if self.doubts.of == Some(peer) {
            self.give_up_doubts();
        }
    }

    /// Gives up what was in doubt for too long.
    pub(super) fn expire_doubts(&mut self, now: u64) {
        if self.doubts.numbers.values().any(|until| *until <= now) {
            self.give_up_doubts();
        }
    }

    fn give_up_doubts(&mut self) {
        for number in std::mem::take(&mut self.doubts).numbers.into_keys() {
            // It may have been failed already, with its stream.
            if let Some(asked) = self.remove(number) {
                self.give_up(&asked, &Failure::Unknown(Reason::LeaderLost));
            }
        }
    }

    /// Streams of which something is in doubt: nothing else of them is sent, for it would overtake that.
    pub(super) fn doubted_streams(&self) -> BTreeSet<StreamId> {
        let asked = self.doubts.numbers.keys().filter_map(|number| self.asked.get(*number));
        asked.map(|asked| asked.stream).filter(|stream| *stream != StreamId::NONE).collect()
    }
}
