//! The streams whose answers wait, in the order in which they can go on. No frame of a client makes it visit all of them.

use std::collections::BTreeSet;

/// What the answer of a stream waits for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Wait {
    /// The window of the stream, which has this credit.
    Window(i64),
    /// Its turn at the window of the connection, or at the output.
    Turn(u64),
}

/// The waiting streams of one connection.
#[derive(Debug, Default)]
pub(crate) struct Waiting {
    by_credit: BTreeSet<(i64, u32)>,
    by_turn: BTreeSet<(u64, u32)>,
    turns: u64,
}

impl Waiting {
    /// Adds a stream that has `credit` beyond the initial window.
    pub(crate) fn insert(&mut self, stream: u32, credit: i64, initial_window: i64) -> Wait {
        if initial_window + credit <= 0 {
            self.by_credit.insert((credit, stream));
            return Wait::Window(credit);
        }
        self.turns += 1;
        self.by_turn.insert((self.turns, stream));
        Wait::Turn(self.turns)
    }

    pub(crate) fn remove(&mut self, stream: u32, wait: Wait) {
        match wait {
            Wait::Window(credit) => self.by_credit.remove(&(credit, stream)),
            Wait::Turn(turn) => self.by_turn.remove(&(turn, stream)),
        };
    }

    /// The stream that goes on next, if the connection has room.
    pub(crate) fn next(&self, initial_window: i64) -> Option<u32> {
        let widened = self.by_credit.last().filter(|(credit, _)| initial_window + credit > 0);
        widened.map(|(_, stream)| *stream).or_else(|| self.by_turn.first().map(|(_, stream)| *stream))
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.by_credit.is_empty() && self.by_turn.is_empty()
    }

    pub(crate) fn streams(&self) -> impl Iterator<Item = u32> {
        self.by_credit.iter().map(|(_, stream)| *stream).chain(self.by_turn.iter().map(|(_, stream)| *stream))
    }
}
