//! What is kept, and what is asked of it.

use std::sync::atomic::{AtomicU64, Ordering};

use node::Status;
use server::metrics::{Buckets, MetricsPage};

use super::Counts;
use crate::serve::Door;
use crate::table::{KEYS, PROTOCOL};

const RANGE: Buckets = Buckets::Doubled(0.0001, 20);

/// The keys, and who watches them.
pub(super) fn tables(page: &mut MetricsPage, door: &Door) {
    let tables = door.handle.view();
    let bytes = tables.bytes();
    page.gauge("etcd_mvcc_db_total_size_in_bytes", "Bytes of live keys, rows and leases, of all protocols", bytes);
    page.gauge("etcd_mvcc_db_total_size_in_use_in_bytes", "The same: nothing waits to be defragmented", bytes);
    page.gauge("etcd_debugging_mvcc_keys_total", "Keys", tables.len(KEYS));
    page.gauge("etcd_debugging_mvcc_current_revision", "The newest revision", tables.revision());
    page.gauge(
        "etcd_debugging_mvcc_compact_revision",
        "The revision of the last compaction",
        tables.compacted_of(KEYS),
    );
    page.gauge("etcd_mvcc_db_open_read_transactions", "Always 0: there is no backend file", 0);
    door.counts.looks.compactions(page);
    let leases = tables.leases().filter(|(_, lease)| lease.owner == PROTOCOL.0).count();
    page.gauge("conclave_etcd_leases", "Leases of etcd clients", leases);
    let counts = &door.counts;
    for (name, help, gauge) in [
        ("etcd_debugging_mvcc_watcher_total", "Open watches", &counts.watches),
        ("etcd_debugging_mvcc_slow_watcher_total", "Watches that catch up from history", &counts.watches_behind),
        ("etcd_debugging_mvcc_watch_stream_total", "Open watch streams", &counts.watch_streams),
    ] {
        page.gauge(name, help, gauge.load(Ordering::Relaxed));
    }
    let waiting = door.handle.changes_waiting(KEYS);
    page.gauge("etcd_debugging_mvcc_pending_events_total", "Queued events for watches", waiting);
    page.counter("etcd_debugging_mvcc_events_total", "Events sent to watches", count(&counts.events));
}

/// What clients asked for here.
pub(super) fn requests(page: &mut MetricsPage, counts: &Counts) {
    for (name, help, counter) in [
        ("etcd_mvcc_range_total", "Range requests, including those in transactions", &counts.ranges),
        ("etcd_mvcc_put_total", "Put requests, including those in transactions", &counts.puts),
        ("etcd_mvcc_delete_total", "Delete requests, including those in transactions", &counts.deletes),
        ("etcd_mvcc_txn_total", "Transactions with more than one operation", &counts.transactions),
        (
            "etcd_server_read_indexes_failed_total",
            "Linearizable reads without an answer of the leader",
            &counts.barriers_failed,
        ),
        (
            "etcd_server_slow_read_indexes_total",
            "Linearizable reads that waited longer than 0.5 seconds for the leader",
            &counts.barriers_slow,
        ),
        ("etcd_server_health_success", "Successful health checks", &counts.found_well),
        ("etcd_server_health_failures", "Failed health checks", &counts.found_unwell),
    ] {
        page.counter(name, help, count(counter));
    }
    let help = "Bytes of keys and values in put requests";
    page.gauge("etcd_debugging_mvcc_total_put_size_in_bytes", help, count(&counts.put_bytes));
    let name = "etcd_server_range_duration_seconds";
    page.head(name, "histogram", "Duration of range requests until the first response, in seconds");
    page.labelled_histogram(name, "success=\"true\",", RANGE, &counts.answered.read());
    page.labelled_histogram(name, "success=\"false\",", RANGE, &counts.refused.read());
}

/// Leases, and how they end.
pub(super) fn leases(page: &mut MetricsPage, counts: &Counts, standing: &Status) {
    for (name, help, counter) in [
        ("etcd_debugging_lease_granted_total", "Granted leases", &counts.leases_granted),
        ("etcd_debugging_lease_revoked_total", "Revoked leases", &counts.leases_revoked),
        ("etcd_debugging_lease_renewed_total", "Renewed leases", &counts.leases_renewed),
    ] {
        page.counter(name, help, count(counter));
    }
    let help = "Expired leases of etcd clients, as leader";
    page.counter("etcd_debugging_server_lease_expired_total", help, standing.expired_of(PROTOCOL));
    let name = "etcd_debugging_lease_ttl_total";
    page.head(name, "histogram", "Requested TTLs of leases, in seconds");
    let (at_most, sum) = counts.lifetimes.read();
    page.sizes(name, "", at_most.into_iter(), sum);
}

fn count(counter: &AtomicU64) -> u64 {
    counter.load(Ordering::Relaxed)
}
