//! The master's health: its fault, and the evidence from replicas and other members that it still runs.

use std::time::Duration;

use super::{Reason, Turn};

/// A failure of the master.
#[derive(Clone, Debug)]
pub(super) struct Fault {
    pub(super) reason: Reason,
    pub(super) evidence: String,
    /// The choice of a replica needs answers from this turn or later.
    pub(super) since: Turn,
    /// Since this time, the master has had this fault or another one.
    pub(super) began: Duration,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Health {
    fault: Option<Fault>,
    /// The turn in which the master's time first ran out. A start that ends before the master serves does not change it.
    overdue_in: Option<Turn>,
    /// A time after which a replica or another member still heard the master.
    progress_at: Option<Duration>,
    /// The last time at which a replica got a client's write.
    written_at: Duration,
    /// A replica has linked again since the master's last answer.
    is_cut_off: bool,
}

impl Health {
    pub(super) fn new(now: Duration) -> Health {
        Health { written_at: now, ..Health::default() }
    }

    pub(super) fn fault(&self) -> Option<&Fault> {
        self.fault.as_ref()
    }

    pub(super) fn overdue_in(&self) -> Option<Turn> {
        self.overdue_in
    }

    pub(super) fn progress_at(&self) -> Option<Duration> {
        self.progress_at
    }

    pub(super) fn written_at(&self) -> Duration {
        self.written_at
    }

    pub(super) fn is_cut_off(&self) -> bool {
        self.is_cut_off
    }

    /// Notes that the master has answered this member.
    pub(super) fn note_answer(&mut self) {
        self.is_cut_off = false;
    }

    /// Notes that the master has answered another member.
    pub(super) fn note_dispute(&mut self, now: Duration) {
        self.progress_at = Some(now);
    }

    /// Notes that a replica has linked again to the silent master.
    pub(super) fn note_new_link(&mut self, now: Duration) {
        self.progress_at = Some(now);
        self.is_cut_off = true;
    }

    /// Notes that a replica has received data after `asked_at`.
    pub(super) fn note_replication(&mut self, asked_at: Duration, is_write: bool, now: Duration) {
        self.progress_at = self.progress_at.max(Some(asked_at));
        if is_write {
            self.written_at = now;
        }
    }

    /// Replaces the fault by this turn's reason and evidence. A fault with the same reason keeps its first turn.
    pub(super) fn note_fault(&mut self, found: Option<(Reason, String)>, turn: Turn, now: Duration) {
        let known = self.fault.take();
        let Some((reason, evidence)) = found else { return };
        let began = known.as_ref().map_or(now, |known| known.began);
        let since = known.filter(|known| known.reason == reason).map_or(turn, |known| known.since);
        self.fault = Some(Fault { reason, evidence, since, began });
    }

    /// Notes whether the master has been silent or loading for too long. Call it after [`Health::note_fault`].
    pub(super) fn note_overdue(&mut self, is_overdue: bool, has_loaded: bool, turn: Turn) {
        if is_overdue {
            self.overdue_in.get_or_insert(turn);
        } else if has_loaded || self.fault.is_none() {
            self.overdue_in = None;
        }
    }

    /// Keeps a stall of this member from counting as silence.
    pub(super) fn discount_stall(&mut self, stall: Duration) {
        self.progress_at = self.progress_at.map(|time| time + stall);
    }

    /// Forgets the evidence about the former master after a switch.
    pub(super) fn forget(&mut self) {
        self.fault = None;
        self.overdue_in = None;
        self.progress_at = None;
        self.is_cut_off = false;
    }
}
