//! Reports for operators and clients: the status, quota warnings, and details of refusals. No decision depends on them.
//!
//! This module may import every module except `driver`.

pub(super) mod quota;
pub(super) mod status;

use self::quota::QuotaWarnings;
use crate::clock::{Duration, Monotonic};
use crate::member::apply::StateMachine;
use crate::member::common::environment::Environment;
use crate::{Failure, Now, Reason};

/// How often the figures in the status are renewed while nothing else changes.
const STATUS_EVERY: Duration = Duration::from_millis(100);

/// The reports that were made last, so that they are not repeated too often.
#[derive(Default)]
pub(super) struct Reports {
    quota: QuotaWarnings,
    /// When the status was last reported.
    status_shown_at: Monotonic,
}

impl Reports {
    /// See [`QuotaWarnings::check_quota`].
    pub(super) fn check_quota(&mut self, environment: &mut Environment, machine: &StateMachine) {
        self.quota.check_quota(environment, machine);
    }

    /// See [`QuotaWarnings::explain_quota_refusals`].
    pub(super) fn explain_quota_refusals(&mut self, environment: &mut Environment, machine: &StateMachine, now: Now) {
        self.quota.explain_quota_refusals(environment, machine, now);
    }

    /// Whether this turn must report the status. If so, the status counts as reported.
    #[must_use]
    pub(super) fn take_status_due(&mut self, environment: &mut Environment, now: Now) -> bool {
        let is_due =
            std::mem::take(&mut environment.status_due) || now.monotonic() >= self.status_shown_at + STATUS_EVERY;
        if is_due {
            self.status_shown_at = now.monotonic();
        }
        is_due
    }
}

/// Adds the protocol's name to each [`Reason::UnknownProtocol`] of this turn.
pub(super) fn name_unknown_protocols(environment: &mut Environment) {
    for (_, answer) in &mut environment.effects.answers {
        if let Err(Failure::NotApplied(Reason::UnknownProtocol(protocol))) = answer {
            *protocol = environment.protocols.name(protocol.id, &environment.options.limits);
        }
    }
}
