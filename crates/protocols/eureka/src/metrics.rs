//! Metrics of Eureka on the page `/metrics/eureka`. No label holds a client's text.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::time::Duration;

use axum::http::StatusCode;
use frontend::MetricsPage;
use frontend::view::metrics::label;
use registry::Version;
use registry::eureka::{self, Scope, Status};
use state::State;

use crate::serve::{Operation, Shared};

/// The values of the label `code`.
const CODES: [&str; 3] = ["2xx", "4xx", "5xx"];

/// Numbers of instances, in the order of [`Status::ALL`].
type StatusCounts = [u64; Status::ALL.len()];

/// The answered requests of one operation.
#[derive(Default)]
struct Requests {
    by_code: [AtomicU64; CODES.len()],
    microseconds: AtomicU64,
}

/// Counts since the start.
#[derive(Default)]
pub(crate) struct Counters {
    requests: [Requests; Operation::ALL.len()],
    unknown_renewals: AtomicU64,
    /// The applications at the last scrape, so that the next one decodes only the changed ones. No request takes this lock.
    applications: Mutex<BTreeMap<String, (Version, StatusCounts)>>,
}

impl Counters {
    /// Counts an answered request.
    pub(crate) fn request(&self, operation: Operation, status: StatusCode, elapsed: Duration) {
        let requests = &self.requests[operation as usize];
        let code = if status.is_server_error() { 2 } else { usize::from(status.is_client_error()) };
        requests.by_code[code].fetch_add(1, Ordering::Relaxed);
        requests.microseconds.fetch_add(u64::try_from(elapsed.as_micros()).unwrap_or(u64::MAX), Ordering::Relaxed);
        if matches!(operation, Operation::Renew) && status == StatusCode::NOT_FOUND {
            self.unknown_renewals.fetch_add(1, Ordering::Relaxed);
        }
    }

    /// The counts of each application that has instances.
    fn applications(&self, state: &State, scope: &Scope) -> Vec<StatusCounts> {
        let mut known = self.applications.lock().unwrap_or_else(PoisonError::into_inner);
        let last = std::mem::take(&mut *known);
        for application in eureka::applications(state, scope) {
            let counts = match last.get(&application.name) {
                Some(&(version, counts)) if version == application.version => counts,
                _ => {
                    let mut counts = StatusCounts::default();
                    for entry in eureka::each_entry(state, &application) {
                        counts[entry.standing.status() as usize] += 1;
                    }
                    counts
                }
            };
            known.insert(application.name, (application.version, counts));
        }
        known.values().map(|(_, counts)| *counts).filter(|counts| *counts != StatusCounts::default()).collect()
    }
}

fn count(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}

/// Writes all metrics.
pub(crate) fn write(shared: &Shared, page: &mut MetricsPage) {
    let applications = shared.counters.applications(&shared.member.view(), &shared.scope);
    page.gauge(
        "eureka_applications",
        "Applications with instances, also those of other protocols.",
        applications.len(),
    );
    page.head("eureka_instances", "gauge", "Instances that Eureka clients see, also those of other protocols.");
    for status in Status::ALL {
        let instances: u64 = applications.iter().map(|counts| counts[status as usize]).sum();
        page.line("eureka_instances", &label("status", status.name()), instances);
    }

    write_requests(&shared.counters, page);

    let lists = shared.lists.figures();
    let traffic = &shared.traffic;
    page.gauge("eureka_list_cache_bytes", "Memory of the cached lists.", lists.cache_bytes);
    page.counter("eureka_renderings_total", "Renderings for lists that were not in the cache.", lists.renderings);
    page.counter("eureka_rendered_instances_total", "Instances in these renderings.", lists.rendered_instances);
    page.counter(
        "eureka_unconfirmed_answers_total",
        "Answers from a state that no leader has confirmed.",
        lists.unconfirmed_answers,
    );
    page.counter("eureka_received_bytes_total", "Bytes from clients.", count(&traffic.received_bytes));
    page.counter("eureka_sent_bytes_total", "Bytes to clients.", count(&traffic.sent_bytes));
}

fn write_requests(counters: &Counters, page: &mut MetricsPage) {
    let operations = || Operation::ALL.into_iter().map(|one| label("operation", one.name())).zip(&counters.requests);
    page.head("eureka_requests_total", "counter", "Answered requests, by the class of their status code.");
    for (operation, requests) in operations() {
        for (code, answers) in CODES.iter().zip(&requests.by_code) {
            page.line("eureka_requests_total", &format!("{operation},{}", label("code", code)), count(answers));
        }
    }
    page.head("eureka_request_seconds", "summary", "Time to answer a request.");
    for (operation, requests) in operations() {
        let seconds = Duration::from_micros(count(&requests.microseconds)).as_secs_f64();
        page.line("eureka_request_seconds_count", &operation, requests.by_code.iter().map(count).sum::<u64>());
        page.line("eureka_request_seconds_sum", &operation, seconds);
    }
    let help = "Renewals that got the status 404. The client then registers again.";
    page.counter("eureka_unknown_renewals_total", help, count(&counters.unknown_renewals));
}
