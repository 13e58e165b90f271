//! Refusals that a client's application does not notice, for the log and for `conclave status`. Refuses nothing.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use frontend::view::Problem;
use node::LogThrottle;

/// A subject is reported for this time after its last refusal. Clients repeat their listeners every five minutes.
const KEPT_MILLISECONDS: u64 = 600_000;
/// Further subjects are not counted.
const SUBJECTS_MAX: usize = 100;

/// The recent refusals of one kind.
#[derive(Default)]
pub(crate) struct Refusals {
    /// The time of the last refusal of each subject, in milliseconds since 1970.
    recent: Mutex<BTreeMap<String, u64>>,
    lines: LogThrottle,
}

impl Refusals {
    /// Notes a refusal. Says whether it gets a log line.
    pub(crate) fn note(&self, now_milliseconds: u64, subject: impl FnOnce() -> String) -> bool {
        let subject = subject();
        let mut recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        recent.retain(|_, time| time.abs_diff(now_milliseconds) < KEPT_MILLISECONDS);
        if recent.len() < SUBJECTS_MAX || recent.contains_key(&subject) {
            recent.insert(subject, now_milliseconds);
        }
        self.lines.allows(Instant::now())
    }

    /// The problem with the recent subjects.
    pub(crate) fn report(&self, now_milliseconds: u64, mut problem: Problem) -> Problem {
        let recent = self.recent.lock().unwrap_or_else(PoisonError::into_inner);
        for (subject, _) in recent.iter().filter(|(_, time)| time.abs_diff(now_milliseconds) < KEPT_MILLISECONDS) {
            problem.add(|| subject.clone());
        }
        problem.local()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_counted_by_subject_up_to_a_limit_and_end() {
        let refusals = Refusals::default();
        let count = |now| refusals.report(now, Problem::warning("kind", "text", "advice")).count;
        for number in [0, 0, 1] {
            refusals.note(number, || number.to_string());
        }
        assert_eq!([1, KEPT_MILLISECONDS, KEPT_MILLISECONDS + 1].map(count), [2, 1, 0]);
        for number in 0..1000 {
            refusals.note(5, || number.to_string());
        }
        assert_eq!(count(5), SUBJECTS_MAX as u64);
    }
}
