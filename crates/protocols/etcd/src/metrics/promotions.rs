//! Metrics of the promotions of learners.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use frontend::MetricsPage;
use tonic::Status;

/// Reasons that are told apart. All others are counted together.
const REASONS_MAX: usize = 16;
const OTHER: &str = "other";

#[derive(Debug, Default)]
struct Results {
    succeeded: u64,
    /// By the text that the client was told.
    failed: BTreeMap<String, u64>,
}

/// Promotions by their result.
#[derive(Debug, Default)]
pub(crate) struct Promotions(Mutex<Results>);

impl Promotions {
    /// One that was asked for here came to this.
    pub(crate) fn note<T>(&self, result: &Result<T, Status>) {
        let mut results = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let Err(status) = result else {
            results.succeeded += 1;
            return;
        };
        let is_told_apart = results.failed.contains_key(status.message()) || results.failed.len() < REASONS_MAX;
        let reason = if is_told_apart { status.message() } else { OTHER };
        *results.failed.entry(reason.to_owned()).or_default() += 1;
    }

    pub(super) fn write(&self, page: &mut MetricsPage) {
        let results = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let help = "Successful promotions of learners";
        page.counter("etcd_server_learner_promote_successes", help, results.succeeded);
        let name = "etcd_server_learner_promote_failures";
        page.head(name, "counter", "Failed promotions of learners, by reason");
        for (reason, count) in &results.failed {
            page.line(name, &format!("Reason={reason:?}"), count);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn refusals_are_told_apart_by_their_reason_up_to_a_bound() {
        let promotions = Promotions::default();
        promotions.note(&Ok(()));
        for reason in (0..2 * REASONS_MAX).chain([0]) {
            promotions.note::<()>(&Err(Status::unknown(reason.to_string())));
        }
        let mut page = MetricsPage::default();
        promotions.write(&mut page);
        let text = page.into_text();
        for line in [
            "etcd_server_learner_promote_successes 1",
            "etcd_server_learner_promote_failures{Reason=\"0\"} 2",
            "etcd_server_learner_promote_failures{Reason=\"other\"} 16",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is missing:\n{text}");
        }
    }
}
