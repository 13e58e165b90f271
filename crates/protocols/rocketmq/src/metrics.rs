//! Metrics of RocketMQ. Changes nothing.

use std::sync::atomic::{AtomicU64, Ordering};

use frontend::MetricsPage;
use frontend::view::metrics::label;

use crate::serve::Shared;
use crate::tables;

/// Counts since the start.
#[derive(Debug, Default)]
pub(crate) struct Counters {
    pub(crate) requests: AtomicU64,
    /// Requests for the route of a topic, which are most of a name server's.
    pub(crate) routes: AtomicU64,
    /// Connections that were closed for bytes that are no request.
    pub(crate) garbage: AtomicU64,
}

/// Writes all metrics.
pub(crate) fn write(shared: &Shared, page: &mut MetricsPage) {
    let view = shared.member.view();
    let sets = tables::sets(&view);
    let replicas = tables::replica_sets(&view);
    let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed);

    page.counter(
        "rocketmq_requests_total",
        "Requests of brokers, clients and tools.",
        count(&shared.counters.requests),
    );
    page.counter("rocketmq_route_requests_total", "Requests for the route of a topic.", count(&shared.counters.routes));
    page.counter(
        "rocketmq_invalid_connections_total",
        "Connections that were closed for invalid frames.",
        count(&shared.counters.garbage),
    );
    page.counter("rocketmq_refused_connections_total", "Connections above the limits.", shared.limiter.refused());

    page.gauge("rocketmq_broker_sets", "Broker sets with a route.", sets.len());
    page.gauge("rocketmq_brokers", "Brokers with a route.", view.len(tables::BROKERS));
    page.gauge("rocketmq_topic_queues", "Topics, counted once for each broker set.", view.len(tables::TOPICS));
    page.gauge("rocketmq_living_replicas", "Replicas whose heartbeats arrive.", view.len(tables::ALIVE));

    page.head("rocketmq_master_epoch", "gauge", "Rises with each change of the master.");
    for (name, set) in &replicas {
        page.line("rocketmq_master_epoch", &label("set", name), set.master_epoch);
    }

    page.head("rocketmq_has_master", "gauge", "1 if the broker set has a master.");
    for (name, set) in &replicas {
        page.line("rocketmq_has_master", &label("set", name), u8::from(set.master.is_some()));
    }

    page.head("rocketmq_in_sync_replicas", "gauge", "Replicas that have all messages of the master.");
    for (name, set) in &replicas {
        page.line("rocketmq_in_sync_replicas", &label("set", name), set.in_sync.len());
    }
}
