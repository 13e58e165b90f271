//! Writes whose client has given up.
//!
//! # Problem
//!
//! A client that gets no answer reads, finds that its write had no effect, and writes a newer value. If the first write
//! still waits here for a leader, it overwrites that value later.
//!
//! # Rule
//!
//! Such a write is dropped if it has waited for a leader, or would be repeated. The later requests of its stream fail
//! with it. A first attempt under a working leader still runs, because a client may send a write and close at once.
//!
//! # Example
//!
//! 1. This member leads, but is cut off. It appends `put k old`, and the client times out.
//! 2. The client reads `k` on another member, and puts `new`.
//! 3. The cut heals, and the new leader overwrites the entry. The write could now be repeated, but it is dropped.

use super::Forwarder;
use crate::member::common::event::RequestTag;
use crate::{Failure, Reason};

impl Forwarder {
    /// Records that the client of an unanswered request has given up.
    pub(in crate::member) fn abandon(&mut self, tag: RequestTag) {
        self.abandoned.insert(tag);
    }

    /// Records that no leader is in reach. The abandoned writes fail at once, so that they take no room in the queues.
    pub(in crate::member) fn wait_for_leader(&mut self) {
        self.note_delay();
        self.drop_abandoned();
    }

    /// Records that all pending requests count as delayed.
    pub(super) fn note_delay(&mut self) {
        self.delayed_below = self.next_number;
    }

    /// Fails the unsent writes that must not reach a leader any more.
    pub(super) fn drop_abandoned(&mut self) {
        if self.abandoned.is_empty() {
            return;
        }

        // A dropped write makes room in the window, which can release further ones.
        loop {
            let delayed = self.unsent.range(..self.delayed_below).copied();
            let dropped: Vec<u64> = delayed.filter(|&number| self.is_abandoned_write(number)).collect();
            if dropped.is_empty() {
                return;
            }

            for number in dropped {
                // The request may have failed already, with its stream.
                let Some(pending) = self.remove(number) else { continue };
                self.unsent.remove(&number);
                self.give_up(&pending, &Failure::NotApplied(Reason::NoLeader));
            }
        }
    }

    fn is_abandoned_write(&self, number: u64) -> bool {
        let pending = self.pending.get(number).expect("an unsent request is pending");
        pending.leader_request.is_decision() && pending.tag.is_some_and(|tag| self.abandoned.contains(&tag))
    }
}
