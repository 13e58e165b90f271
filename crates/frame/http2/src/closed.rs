//! Closed streams, remembered to judge frames that still name them (RFC 9113, section 5.1). A stream that ends in the usual way costs
//! nothing here.

use std::collections::{BTreeSet, VecDeque};
use std::ops::Range;

/// Resets of the server that are remembered.
const RESETS_MAX: usize = 256;

/// Gaps in the numbers of streams that are remembered.
const GAPS_MAX: usize = 16;

/// Why a stream below the newest one is not open.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum CloseReason {
    /// The client ended or reset it, so it knows.
    Known,
    /// The server reset it, or may have. The client may not have heard of it yet.
    Reset,
    /// The client left its number out.
    Skipped,
}

/// The closed streams of one connection.
#[derive(Debug, Default)]
pub(crate) struct Closed {
    resets: BTreeSet<u32>,
    /// Resets up to this stream may be forgotten.
    forgotten: u32,
    gaps: VecDeque<Range<u32>>,
}

impl Closed {
    /// The client opens `stream`, and the one before it was `newest`.
    pub(crate) fn note_opened(&mut self, newest: u32, stream: u32) {
        if stream - newest > 2 {
            if self.gaps.len() == GAPS_MAX {
                self.gaps.pop_front();
            }
            self.gaps.push_back(newest + 1..stream);
        }
    }

    /// The server resets a stream.
    pub(crate) fn note_reset(&mut self, stream: u32) {
        self.resets.insert(stream);
        if self.resets.len() > RESETS_MAX {
            self.forgotten = self.forgotten.max(self.resets.pop_first().unwrap_or(0));
        }
    }

    /// The client resets a stream.
    pub(crate) fn note_known(&mut self, stream: u32) {
        self.resets.remove(&stream);
    }

    pub(crate) fn closure(&self, stream: u32) -> CloseReason {
        if self.resets.contains(&stream) {
            CloseReason::Reset
        } else if self.gaps.iter().any(|gap| gap.contains(&stream)) {
            CloseReason::Skipped
        } else if stream <= self.forgotten {
            CloseReason::Reset
        } else {
            CloseReason::Known
        }
    }
}
