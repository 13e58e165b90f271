//! The responses of a former leader whose entries were in flight when its leadership ended.
//!
//! # Problem
//!
//! The next leader may commit such an entry, or overwrite it. Only the former leader knows which requests the entry
//! holds, and their replies.
//!
//! # Rule
//!
//! The former leader keeps the responses until the committed log shows the entry's *fate*:
//!
//! - If the entry is committed, the responses leave. They are as valid as under its own leadership, because the entry
//!   was made after the decisions. A write that a later leader acknowledged before them would have displaced it.
//! - If another entry is committed at its index, or one of a later term before it, the entry is lost for good. Its
//!   requests are declined, and their members send them to the new leader.
//!
//! # Example
//!
//! 1. The leader of term 3 proposes the entries 8 and 9, and is paused. Only entry 8 has reached the followers.
//! 2. The leader of term 4 commits entry 8, and its own entry 9.
//! 3. The former leader resumes and applies both. It answers the requests of 8@3, and declines those of 9@3.

use raft::{Index, LogId};

use super::verdict::HeldResponse;
use crate::member::common::request::{Response, not_leader};

/// The entries whose fate is open, each with the responses that wait for it.
#[derive(Default)]
pub(super) struct Unsettled {
    entries: Vec<(LogId, Vec<HeldResponse>)>,
}

impl Unsettled {
    pub(super) fn keep(&mut self, entry: LogId, responses: Vec<HeldResponse>) {
        self.entries.push((entry, responses));
    }

    /// Takes the responses of the entries whose fate the next committed entry shows.
    pub(super) fn settle(&mut self, committed: LogId) -> Vec<Response> {
        let is_settled = |entry: LogId| committed.index >= entry.index || committed.term > entry.term;
        let mut responses = Vec::new();
        for (entry, held) in self.entries.extract_if(.., |(entry, _)| is_settled(*entry)) {
            assert!(committed.index <= entry.index, "a former leader sees the fate of each of its entries");
            if entry == committed {
                responses.extend(held.into_iter().map(|held| held.response));
            } else {
                responses.extend(held.into_iter().map(|held| not_leader(held.response.0, held.is_begun)));
            }
        }
        responses
    }

    /// Reports an unknown outcome for the entries up to `last`.
    pub(super) fn abandon(&mut self, last: Index) -> Vec<Response> {
        let entries = self.entries.extract_if(.., |(entry, _)| entry.index <= last);
        entries.flat_map(|(_, held)| held).map(|held| not_leader(held.response.0, true)).collect()
    }
}
