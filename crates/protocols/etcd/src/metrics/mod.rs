//! `/metrics`: this member under the names that dashboards for etcd ask for. Counts what passes through the services
//! here; all else is read from the member at the moment of the question.

pub(crate) mod calls;
mod checks;
mod lease_ttls;
mod member;
mod network;
mod operations;
mod process;
mod promotions;
mod sampler;
mod store;

use std::sync::Arc;
use std::sync::atomic::{AtomicI64, AtomicU64, Ordering};
use std::time::{Duration, Instant};

use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse, Response};
use frontend::view::metrics::{CONTENT_TYPE, MetricsPage};
use grpc::Traffic;
use node::{Failure, SharedHistogram};

use crate::error::{Refusal, refusal_of};
use crate::serve::Shared;
use calls::Calls;
use checks::HealthChecks;
use lease_ttls::TtlHistogram;
use promotions::Promotions;
use sampler::Sampler;
pub(crate) use sampler::sample_periodically;

/// Asking the leader before a read is slow if it takes longer: the real server asks again after this time.
const BARRIER_SLOW: Duration = Duration::from_millis(500);

/// What this member's services did since it started.
#[derive(Debug, Default)]
pub(crate) struct Metrics {
    pub(crate) ranges: AtomicU64,
    pub(crate) puts: AtomicU64,
    pub(crate) deletes: AtomicU64,
    /// Of more than one operation.
    transactions: AtomicU64,
    /// Writes that got no decision.
    proposals_failed: AtomicU64,
    /// Keys and values of puts.
    put_bytes: AtomicU64,
    /// How long ranges took that were answered, and those that were refused.
    answered: SharedHistogram,
    refused: SharedHistogram,
    /// Reads for which the leader could not be asked, and those for which that took long.
    barriers_failed: AtomicU64,
    barriers_slow: AtomicU64,
    pub(crate) leases_granted: AtomicU64,
    pub(crate) leases_revoked: AtomicU64,
    pub(crate) leases_renewed: AtomicU64,
    /// What was asked for as times to live.
    pub(crate) lease_ttls: TtlHistogram,
    pub(crate) watches: AtomicI64,
    /// Those of them that are shown history at present.
    pub(crate) unsynced_watches: AtomicI64,
    pub(crate) watch_streams: AtomicI64,
    pub(crate) events: AtomicU64,
    /// Streams whose next request could not be read.
    pub(crate) watch_stream_failures: AtomicU64,
    pub(crate) keep_alive_stream_failures: AtomicU64,
    /// Bytes that came from clients and went to them.
    pub(crate) traffic: Arc<Traffic>,
    /// Answers of `/health`.
    pub(crate) health_successes: AtomicU64,
    pub(crate) health_failures: AtomicU64,
    /// What the checks of the other pages came to.
    pub(crate) checks: HealthChecks,
    /// What became of learners that were to get a vote.
    pub(crate) promotions: Promotions,
    sampler: Sampler,
    pub(crate) calls: Calls,
}

impl Metrics {
    pub(crate) fn add(counter: &AtomicU64) {
        counter.fetch_add(1, Ordering::Relaxed);
    }

    /// A range was answered, or refused.
    pub(crate) fn range_read(&self, began: Instant, answered: bool) {
        let histogram = if answered { &self.answered } else { &self.refused };
        histogram.note(began.elapsed());
    }

    /// The leader was asked before a read.
    pub(crate) fn barrier(&self, began: Instant, answered: bool) {
        if !answered {
            Metrics::add(&self.barriers_failed);
        }
        if began.elapsed() > BARRIER_SLOW {
            Metrics::add(&self.barriers_slow);
        }
    }
}

/// A write on its way to the leader. As in etcd, it also counts as failed if its client gives up.
pub(crate) struct Proposal<'m>(Option<&'m Metrics>);

impl<'m> Proposal<'m> {
    pub(crate) fn new(metrics: &'m Metrics) -> Proposal<'m> {
        Proposal(Some(metrics))
    }

    /// A refusal for its size or for the quota is no failure of the cluster.
    pub(crate) fn end(mut self, failure: Option<&Failure>) {
        if matches!(failure.map(refusal_of), None | Some(Refusal::NoSpace | Refusal::RequestTooLarge)) {
            self.0.take();
        }
    }
}

impl Drop for Proposal<'_> {
    fn drop(&mut self) {
        if let Some(metrics) = self.0 {
            Metrics::add(&metrics.proposals_failed);
        }
    }
}

/// Something that is there, so many times, as long as this is held.
pub(crate) struct GaugeGuard {
    metrics: Arc<Metrics>,
    gauge: fn(&Metrics) -> &AtomicI64,
    times: i64,
}

impl GaugeGuard {
    pub(crate) fn new(metrics: &Arc<Metrics>, times: usize, gauge: fn(&Metrics) -> &AtomicI64) -> GaugeGuard {
        let mut present = GaugeGuard { metrics: Arc::clone(metrics), gauge, times: 0 };
        present.set(times);
        present
    }

    pub(crate) fn set(&mut self, times: usize) {
        let times = i64::try_from(times).unwrap_or(i64::MAX);
        if times != self.times {
            (self.gauge)(&self.metrics).fetch_add(times - self.times, Ordering::Relaxed);
            self.times = times;
        }
    }
}

impl Drop for GaugeGuard {
    fn drop(&mut self) {
        self.set(0);
    }
}

pub(crate) async fn page(State(shared): State<Shared>) -> Response {
    let mut page = MetricsPage::default();
    write(&mut page, &shared);
    ([(header::CONTENT_TYPE, CONTENT_TYPE)], page.into_text()).into_response()
}

/// Writes all metrics.
pub(crate) fn write(page: &mut MetricsPage, shared: &Shared) {
    let status = shared.handle.status();
    let mut traffic = shared.handle.traffic();
    traffic.retain(|peer, _| status.members.iter().any(|member| member.id == *peer));
    member::server(page, shared, &status);
    member::alarms(page, shared);
    store::tables(page, shared);
    store::requests(page, &shared.metrics);
    shared.metrics.checks.write(page);
    shared.metrics.promotions.write(page);
    store::leases(page, &shared.metrics, &status);
    member::disk(page, &shared.handle);
    network::clients(page, &shared.metrics);
    network::broken_streams(page, &shared.metrics);
    network::connections(page, &shared.metrics, &status, &traffic);
    network::traffic(page, &status.ensemble, &traffic);
    network::calls(page, &shared.metrics);
    member::passwords(page, shared.passwords.work_done());
    let help = "Calls and watches refused by limits.client_memory_bytes";
    page.counter("conclave_etcd_memory_refusals_total", help, shared.budget.refusals());
    process::write(page);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_there_counts_as_often_as_it_is_said_and_as_long_as_it_is_held() {
        let metrics = Arc::new(Metrics::default());
        let one = GaugeGuard::new(&metrics, 1, |metrics| &metrics.unsynced_watches);
        let mut several = GaugeGuard::new(&metrics, 0, |metrics| &metrics.unsynced_watches);
        let now = || metrics.unsynced_watches.load(Ordering::Relaxed);
        several.set(3);
        assert_eq!(now(), 4);
        several.set(2);
        assert_eq!(now(), 3);
        drop(several);
        assert_eq!(now(), 1);
        drop(one);
        assert_eq!(now(), 0);
    }

    #[test]
    fn a_write_without_a_decision_is_a_failed_proposal() {
        let metrics = Metrics::default();
        Proposal::new(&metrics).end(None);
        Proposal::new(&metrics).end(Some(&Failure::NotApplied(node::Reason::NoLeader)));
        drop(Proposal::new(&metrics));
        assert_eq!(metrics.proposals_failed.load(Ordering::Relaxed), 2);
    }

    #[test]
    fn reads_for_which_the_leader_was_asked_in_vain_or_for_long_are_counted() {
        let metrics = Metrics::default();
        let samples =
            || [&metrics.barriers_failed, &metrics.barriers_slow].map(|counter| counter.load(Ordering::Relaxed));
        let long_ago = Instant::now().checked_sub(2 * BARRIER_SLOW).expect("the machine runs longer than that");
        metrics.barrier(Instant::now(), false);
        assert_eq!(samples()[0], 1);
        metrics.barrier(long_ago, true);
        assert!(samples()[0] == 1 && samples()[1] >= 1, "{:?}", samples());
    }
}
