//! Metrics of keys, watches, leases and requests.

use std::sync::atomic::{AtomicU64, Ordering};

use frontend::view::metrics::{Buckets, MetricsPage};
use node::Status;

use super::Metrics;
use crate::prepare::alarms::Space;
use crate::serve::Shared;
use crate::tables::{KEYS, PROTOCOL};

const RANGE: Buckets = Buckets::Doubled(0.0001, 20);

/// The keys, and who watches them.
pub(super) fn tables(page: &mut MetricsPage, shared: &Shared) {
    let tables = shared.handle.view();
    let Space { bytes, quota_bytes } = Space::of(&tables, shared.handle.limits(), &shared.handle.quota());
    page.gauge("etcd_server_quota_backend_bytes", "The quota that refuses writes of etcd clients first", quota_bytes);
    page.gauge("etcd_mvcc_db_total_size_in_bytes", "Bytes that count for etcd_server_quota_backend_bytes", bytes);
    page.gauge(
        "etcd_mvcc_db_total_size_in_use_in_bytes",
        "Equal to the total size: nothing needs defragmentation",
        bytes,
    );

    page.gauge("etcd_debugging_mvcc_keys_total", "Keys", tables.len(KEYS));
    page.gauge("etcd_debugging_mvcc_current_revision", "The newest revision", tables.revision());
    page.gauge(
        "etcd_debugging_mvcc_compact_revision",
        "The revision of the last compaction",
        tables.compacted_of(KEYS),
    );
    page.gauge("etcd_mvcc_db_open_read_transactions", "Always 0: there is no backend file", 0);
    shared.metrics.sampler.compactions(page);

    let leases = tables.lease_count_of(PROTOCOL.0);
    page.gauge("conclave_etcd_leases", "Leases of etcd clients", leases);

    let metrics = &shared.metrics;
    for (name, help, gauge) in [
        ("etcd_debugging_mvcc_watcher_total", "Open watches", &metrics.watches),
        ("etcd_debugging_mvcc_slow_watcher_total", "Watches that catch up from history", &metrics.unsynced_watches),
        ("etcd_debugging_mvcc_watch_stream_total", "Open watch streams", &metrics.watch_streams),
    ] {
        page.gauge(name, help, gauge.load(Ordering::Relaxed));
    }
    let waiting = shared.handle.changes_waiting(KEYS);
    page.gauge("etcd_debugging_mvcc_pending_events_total", "Queued events for watches", waiting);
    page.counter("etcd_debugging_mvcc_events_total", "Events sent to watches", count(&metrics.events));
}

/// What clients asked for here.
pub(super) fn requests(page: &mut MetricsPage, metrics: &Metrics) {
    for (name, help, counter) in [
        ("etcd_mvcc_range_total", "Range requests, including those in transactions", &metrics.ranges),
        ("etcd_mvcc_put_total", "Put requests, including those in transactions", &metrics.puts),
        ("etcd_mvcc_delete_total", "Delete requests, including those in transactions", &metrics.deletes),
        ("etcd_mvcc_txn_total", "Transactions with more than one operation", &metrics.transactions),
        (
            "etcd_server_read_indexes_failed_total",
            "Linearizable reads without an answer of the leader",
            &metrics.barriers_failed,
        ),
        (
            "etcd_server_slow_read_indexes_total",
            "Linearizable reads that waited longer than 0.5 seconds for the leader",
            &metrics.barriers_slow,
        ),
        (
            "etcd_server_proposals_failed_total",
            "Writes of etcd clients without a decision of the leader",
            &metrics.proposals_failed,
        ),
        ("etcd_server_health_success", "Successful health checks", &metrics.health_successes),
        ("etcd_server_health_failures", "Failed health checks", &metrics.health_failures),
    ] {
        page.counter(name, help, count(counter));
    }

    let help = "Bytes of keys and values in put requests";
    page.gauge("etcd_debugging_mvcc_total_put_size_in_bytes", help, count(&metrics.put_bytes));

    let name = "etcd_server_range_duration_seconds";
    page.head(name, "histogram", "Duration of range requests until the first response, in seconds");
    page.labelled_histogram(name, "success=\"true\",", RANGE, &metrics.answered.read());
    page.labelled_histogram(name, "success=\"false\",", RANGE, &metrics.refused.read());
}

/// Leases, and how they end.
pub(super) fn leases(page: &mut MetricsPage, metrics: &Metrics, status: &Status) {
    for (name, help, counter) in [
        ("etcd_debugging_lease_granted_total", "Granted leases", &metrics.leases_granted),
        ("etcd_debugging_lease_revoked_total", "Revoked leases", &metrics.leases_revoked),
        ("etcd_debugging_lease_renewed_total", "Renewed leases", &metrics.leases_renewed),
    ] {
        page.counter(name, help, count(counter));
    }
    let help = "Expired leases of etcd clients, as leader";
    page.counter("etcd_debugging_server_lease_expired_total", help, status.expired_of(PROTOCOL));
    let name = "etcd_debugging_lease_ttl_total";
    page.head(name, "histogram", "Requested TTLs of leases, in seconds");
    let (at_most, sum) = metrics.lease_ttls.read();
    page.sizes(name, "", at_most.into_iter(), sum);
}

fn count(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}
