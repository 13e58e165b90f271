//! Results of the checks of `/livez` and `/readyz`. Does not know what they check.

use std::collections::BTreeMap;
use std::sync::{Mutex, PoisonError};

use frontend::MetricsPage;

/// The results of one check.
#[derive(Clone, Copy, Debug, Default)]
struct Results {
    passed: u64,
    failed: u64,
    /// Whether it passed the last time.
    passes: bool,
}

/// By the page and the name of the check. There are only so many of both.
#[derive(Debug, Default)]
pub(crate) struct HealthChecks(Mutex<BTreeMap<(&'static str, &'static str), Results>>);

impl HealthChecks {
    /// A check of a page passed or failed.
    pub(crate) fn note(&self, page: &'static str, name: &'static str, passes: bool) {
        let mut checks = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let results = checks.entry((page, name)).or_default();
        *(if passes { &mut results.passed } else { &mut results.failed }) += 1;
        results.passes = passes;
    }

    pub(super) fn write(&self, page: &mut MetricsPage) {
        let checks = self.0.lock().unwrap_or_else(PoisonError::into_inner).clone();
        let labels = |(kind, name): &(&str, &str)| format!("type=\"{kind}\",name=\"{name}\"");
        let name = "etcd_server_healthcheck";
        page.head(name, "gauge", "1 if the check of /livez or /readyz passed the last time");
        for (check, results) in &checks {
            page.line(name, &labels(check), u8::from(results.passes));
        }
        let name = "etcd_server_healthchecks_total";
        page.head(name, "counter", "Checks made, by their result");
        for (check, results) in &checks {
            let labels = labels(check);
            page.line(name, &format!("{labels},status=\"success\""), results.passed);
            page.line(name, &format!("{labels},status=\"error\""), results.failed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_check_is_counted_by_its_result_and_tells_the_last() {
        let checks = HealthChecks::default();
        for passes in [true, true, false] {
            checks.note("readyz", "non_learner", passes);
        }
        checks.note("livez", "serializable_read", true);
        let mut page = MetricsPage::default();
        checks.write(&mut page);
        let text = page.into_text();
        for line in [
            "etcd_server_healthcheck{type=\"readyz\",name=\"non_learner\"} 0",
            "etcd_server_healthcheck{type=\"livez\",name=\"serializable_read\"} 1",
            "etcd_server_healthchecks_total{type=\"readyz\",name=\"non_learner\",status=\"success\"} 2",
            "etcd_server_healthchecks_total{type=\"readyz\",name=\"non_learner\",status=\"error\"} 1",
        ] {
            assert!(text.lines().any(|found| found == line), "{line} is missing:\n{text}");
        }
    }
}
