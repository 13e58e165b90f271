//! Durability tracking: the durable prefix of the log, and the pending writes.
//!
//! The driver acknowledges each write by its sequence number, the *ticket*, because a log index is ambiguous. For
//! example, a new leader may replace 5@1 with 5@2 while 5@1 is still being written. The end of that write must not make
//! 5@2 count as durable.
//!
//! So each pending write records how much of the *current* log it makes durable, and a truncation lowers that index for
//! all of them.

use std::collections::VecDeque;

use crate::types::basic::{Ballot, Index, Ticket};

/// The state that the disk is known to hold, and the writes that will change it.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Durable {
    /// The *ballot* on disk: the term and the vote.
    ballot: Ballot,
    /// The disk equals the current log up to this index.
    to: Index,
    /// Unfinished writes, oldest first.
    pending: VecDeque<Pending>,
    /// The newest ticket given out.
    issued: Ticket,
    /// The newest ticket given out for a write that changed the log, and not only the ballot.
    issued_for_log: Ticket,
}

#[derive(Clone, PartialEq, Eq, Hash, Debug)]
struct Pending {
    ticket: Ticket,
    ballot: Ballot,
    to: Index,
}

impl Durable {
    /// Starts with the ballot and the last index that recovery found.
    pub(super) fn restore(ballot: Ballot, last: Index) -> Self {
        let none = Ticket::NONE;
        Self { ballot, to: last, pending: VecDeque::new(), issued: none, issued_for_log: none }
    }

    /// The ballot on disk.
    pub(crate) fn ballot(&self) -> Ballot {
        self.ballot
    }

    /// The index up to which the disk equals the current log.
    pub(crate) fn to(&self) -> Index {
        self.to
    }

    /// The number of unfinished writes.
    pub(crate) fn pending(&self) -> usize {
        self.pending.len()
    }

    /// The ticket of the newest write.
    pub(crate) fn issued(&self) -> Ticket {
        self.issued
    }

    /// The ticket of the newest write that changed the log.
    pub(crate) fn issued_for_log(&self) -> Ticket {
        self.issued_for_log
    }

    /// Registers a write after which the disk holds `ballot` and the log up to `last`.
    pub(super) fn issue(&mut self, ballot: Ballot, last: Index, changes_log: bool) -> Ticket {
        let ticket = Ticket(self.issued.0 + 1);
        self.issued = ticket;
        if changes_log {
            self.issued_for_log = ticket;
        }
        self.pending.push_back(Pending { ticket, ballot, to: last });
        ticket
    }

    /// Records a truncation: no write issued so far counts for an index after `kept`.
    pub(super) fn cut(&mut self, kept: Index) {
        self.to = self.to.min(kept);
        for pending in &mut self.pending {
            pending.to = pending.to.min(kept);
        }
    }

    /// Records that this write and all earlier ones are durable.
    pub(super) fn written(&mut self, ticket: Ticket) {
        assert!(ticket <= self.issued, "write {} was reported done but never handed out", ticket.0);
        while self.pending.front().is_some_and(|pending| pending.ticket <= ticket) {
            if let Some(done) = self.pending.pop_front() {
                self.ballot = done.ballot;
                self.to = done.to;
            }
        }
    }

    /// Subtracts `done`, the newest finished write, from all tickets, so that equivalent states compare equal.
    #[cfg(any(test, feature = "testing"))]
    pub(super) fn renumber(&mut self, done: Ticket) {
        let since = |ticket: Ticket| Ticket(ticket.0.saturating_sub(done.0));
        self.issued = since(self.issued);
        self.issued_for_log = since(self.issued_for_log);
        for pending in &mut self.pending {
            pending.ticket = since(pending.ticket);
        }
    }
}
