//! Counts the rounds in which a client has sent nothing. A stall of the member counts as one round.
//!
//! The leader learns of a silent client well before its connection is closed. By then it can tell a failed path from one dead client.

use std::time::Instant;

/// Rounds within `nacos.keepalive_interval`.
pub(super) const ROUNDS: u32 = 8;
/// Official clients send a health check every 5 seconds, so by default they are not asked.
const ASKED_AFTER: u32 = 3;
const SILENT_AFTER: u32 = 5;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Finding {
    Present,
    /// Ask the client whether it lives.
    Quiet,
    Silent,
}

/// The silence of one connection.
#[derive(Default)]
pub(super) struct Silence {
    last_activity: Option<Instant>,
    rounds: u32,
}

impl Silence {
    /// Counts one round.
    pub(super) fn round(&mut self, last_activity: Instant) -> Finding {
        let is_unchanged = self.last_activity.replace(last_activity) == Some(last_activity);
        self.rounds = if is_unchanged { self.rounds.saturating_add(1) } else { 0 };
        match self.rounds {
            ASKED_AFTER => Finding::Quiet,
            SILENT_AFTER.. => Finding::Silent,
            _ => Finding::Present,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Finding::{Present, Quiet, Silent};
    use super::*;

    #[test]
    fn a_client_is_asked_before_it_counts_as_silent() {
        let mut silence = Silence::default();
        let start = Instant::now();
        assert_eq!([start; 7].map(|at| silence.round(at)), [Present, Present, Present, Quiet, Present, Silent, Silent]);
        assert_eq!(silence.round(start + std::time::Duration::from_secs(1)), Present);
    }
}
