//! Report of a leader's turns: the effects to carry out, and the counts for metrics.

use std::collections::BTreeMap;

use bytes::Bytes;
use state::State;

use crate::member::common::job::Job;
use crate::{ProtocolId, ProtocolWork};

/// The effects and counts since the last report was taken.
#[derive(Default)]
pub(super) struct Report {
    /// Requests whose first step was decided.
    pub(super) requests: u64,
    pub(super) work: Vec<(ProtocolId, ProtocolWork)>,
    /// The message of each protocol's last panic.
    pub(super) panics: BTreeMap<ProtocolId, String>,
    pub(super) job: Option<Job>,
    /// A delta that followers should begin to apply before it is proposed. An empty delta cancels the last one.
    pub(super) announcement: Option<Bytes>,
    /// States whose memory takes long to free.
    pub(super) discarded: Vec<State>,
}

impl Report {
    pub(super) fn of(&mut self, protocol: ProtocolId) -> &mut ProtocolWork {
        entry(&mut self.work, protocol)
    }
}

/// An amount for each protocol: its uncommitted bytes, or the cost of its decisions.
#[derive(Default)]
pub(super) struct Tally(Vec<(ProtocolId, usize)>);

impl Tally {
    pub(super) fn of(&self, protocol: ProtocolId) -> usize {
        self.0.iter().find(|(known, _)| *known == protocol).map_or(0, |(_, bytes)| *bytes)
    }

    pub(super) fn add(&mut self, protocol: ProtocolId, bytes: usize) {
        *entry(&mut self.0, protocol) += bytes;
    }

    pub(super) fn add_all(&mut self, other: &Tally) {
        other.0.iter().for_each(|&(protocol, bytes)| self.add(protocol, bytes));
    }

    pub(super) fn subtract_all(&mut self, other: &Tally) {
        other.0.iter().for_each(|&(protocol, bytes)| *entry(&mut self.0, protocol) -= bytes);
    }
}

/// The value of a protocol, which is inserted if it is missing. There are few protocols, so a list is the fastest map.
fn entry<T: Default>(list: &mut Vec<(ProtocolId, T)>, protocol: ProtocolId) -> &mut T {
    let position = list.iter().position(|(known, _)| *known == protocol).unwrap_or_else(|| {
        list.push((protocol, T::default()));
        list.len() - 1
    });
    &mut list[position].1
}
