//! The progress of a stop that waits for the quorum, as `/status` shows it.

use std::sync::{Arc, Mutex, PoisonError};

use frontend::view::Problem;
use serde::{Deserialize, Serialize};

use crate::Report;

/// The state of a member that got SIGTERM in a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Stop {
    /// It keeps serving, because the quorum needs its vote.
    Waiting,
    /// It is about to stop.
    Leaving,
}

/// The source of [`Report::stop`]. Clones share the value.
#[derive(Clone, Debug, Default)]
pub struct StopState(Arc<Mutex<Option<Stop>>>);

impl StopState {
    /// Each later answer of `/status` has this value.
    pub fn set(&self, stop: Stop) {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner) = Some(stop);
    }

    pub(crate) fn get(&self) -> Option<Stop> {
        *self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

pub(crate) fn problem(report: &Report) -> Option<Problem> {
    if report.stop != Some(Stop::Waiting) {
        return None;
    }

    let advice = format!(
        "{} was asked to stop, and waits because no voter may fail. Bring the missing member back, or stop all members. \
         After a rollback, delete the pod that is not ready.",
        report.name
    );
    Some(Problem::warning("stop_waits", "members that wait to stop", &advice).with_count(1).local())
}
