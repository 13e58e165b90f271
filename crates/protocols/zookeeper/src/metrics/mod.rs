//! Metrics, with the names of the real server's `mntr` and of its Prometheus provider.

mod help;
pub(crate) mod stats;
pub(crate) mod summaries;

use std::sync::atomic::{AtomicU64, Ordering};

use frontend::MetricsPage;
use frontend::view::metrics::label;
use node::Status;

use self::help::help;
use crate::prepare::PROTOCOL;
use crate::serve::{Shared, VERSION, leads_since, mode, node_count, snapshots_sent, unix_milliseconds};
use crate::tables::{NODES, Tree};
use stats::{Latency, Sizes};
use summaries::summaries;

/// What was refused because of a quota, by the first part of the path.
const QUOTA_ERRORS: &str = "quota_exceeded_error_per_namespace";

/// Writes all metrics in the text format of Prometheus.
pub(crate) fn write(shared: &Shared, page: &mut MetricsPage) {
    for (name, value) in monitored(shared) {
        if value.parse::<f64>().is_ok() {
            page.single(name, "gauge", help(name), value);
        }
    }

    let refused = shared.counters.quota_errors();
    page.head(QUOTA_ERRORS, "counter", help(QUOTA_ERRORS));
    if refused.is_empty() {
        page.line(QUOTA_ERRORS, "", 0);
    }
    for (namespace, count) in refused {
        page.line(QUOTA_ERRORS, &label("key", &namespace), count);
    }

    for summary in summaries(shared) {
        let name = summary.name;
        page.head(name, "summary", help(name));
        for part in [0.5, 0.9, 0.99] {
            let milliseconds = summary.quantile(part).unwrap_or(f64::NAN);
            page.line(name, &format!("quantile=\"{part}\""), milliseconds);
        }
        page.line(&format!("{name}_count"), "", summary.count());
        page.line(&format!("{name}_sum"), "", summary.milliseconds());
    }
}

/// The report of the word `mntr`.
pub(crate) fn monitor(shared: &Shared) -> String {
    monitor_lines(shared).fold(String::new(), |text, (name, value)| text + &format!("zk_{name}\t{value}\n"))
}

/// What is measured, with what the summaries come to.
pub(crate) fn monitor_lines(shared: &Shared) -> impl Iterator<Item = (String, String)> {
    let measured = monitored(shared).into_iter().map(|(name, value)| (name.to_owned(), value));
    measured.chain(quota_errors(shared)).chain(summaries(shared).into_iter().flat_map(|summary| summary.lines()))
}

/// What is measured, by the real server's names without their `zk_`.
fn monitored(shared: &Shared) -> Vec<(&'static str, String)> {
    let counters = &shared.counters;
    let view = shared.handle.view();
    let status = shared.handle.status();
    let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed).to_string();
    let Latency { min, average, max, .. } = counters.stats.latency();
    let Sizes { min: smallest, max: largest, last } = counters.stats.sizes();

    let mode = mode(shared);
    let mut lines = vec![("version", VERSION.to_owned()), ("server_state", mode.to_owned())];
    match mode {
        "leader" => lines.push(("peer_state", "leading - broadcast".to_owned())),
        "follower" => lines.push(("peer_state", "following - broadcast".to_owned())),
        "observer" => lines.push(("peer_state", "observing - broadcast".to_owned())),
        _ => {}
    }

    let (sessions, ephemerals) = sessions_and_ephemerals(&view);
    let connected = shared.connected();
    let plain = connected.iter().filter(|client_info| !client_info.is_secure).count();
    lines.extend([
        ("avg_latency", format!("{average:?}")),
        ("min_latency", min.to_string()),
        ("max_latency", max.to_string()),
        ("packets_received", count(&counters.stats.received)),
        ("packets_sent", count(&counters.stats.sent)),
        ("num_alive_connections", connected.len().to_string()),
        ("outstanding_requests", counters.outstanding.load(Ordering::Relaxed).max(0).to_string()),
        ("znode_count", node_count(shared).to_string()),
        ("watch_count", counters.watches.load(Ordering::Relaxed).max(0).to_string()),
        ("ephemerals_count", ephemerals.to_string()),
        ("global_sessions", sessions.to_string()),
        ("local_sessions", "0".to_owned()),
        ("approximate_data_size", view.table_bytes(NODES).to_string()),
        ("last_client_response_size", last.to_string()),
        ("max_client_response_size", largest.to_string()),
        ("min_client_response_size", smallest.to_string()),
        ("non_mtls_remote_conn_count", "0".to_owned()),
        ("non_mtls_local_conn_count", plain.to_string()),
        ("large_requests_rejected", count(&counters.too_large)),
        ("auth_failed_count", count(&counters.auth_failed)),
        ("stale_sessions_expired", status.expired_of(PROTOCOL).to_string()),
        ("proposal_count", status.counters.proposed.to_string()),
        ("commit_count", status.commit.to_string()),
        ("looking_count", status.counters.leader_changes.to_string()),
        ("digest_mismatches_count", "0".to_owned()),
        ("throttled_ops", "0".to_owned()),
        ("uptime", shared.uptime_milliseconds().to_string()),
    ]);

    lines.extend(connections(shared));
    if let Some((open, limit)) = file_descriptors() {
        lines.extend([
            ("open_file_descriptor_count", open.to_string()),
            ("max_file_descriptor_count", limit.to_string()),
        ]);
    }

    let snapshots = snapshots_sent(&shared.handle);
    let learners = counters.learners.load(Ordering::Relaxed).saturating_sub(snapshots);
    lines.extend([("snap_count", snapshots.to_string()), ("diff_count", learners.to_string())]);

    if mode != "standalone" {
        let voters = status.members.iter().filter(|member| member.voter).count();
        lines.push(("quorum_size", voters.to_string()));
    }
    if mode == "leader" {
        lines.extend(led(&status));
    }
    lines
}

/// What came of connections.
fn connections(shared: &Shared) -> [(&'static str, String); 9] {
    let counters = &shared.counters;
    let count = |counter: &AtomicU64| counter.load(Ordering::Relaxed).to_string();
    [
        ("bytes_received_count", count(&counters.received_bytes)),
        ("response_bytes", count(&counters.sent_bytes)),
        // Connections are refused by their number, never by chance.
        ("connection_drop_probability", "0.0".to_owned()),
        ("connection_drop_count", "0".to_owned()),
        ("connection_request_count", count(&counters.connected)),
        ("connection_revalidate_count", count(&counters.resumed)),
        ("revalidate_count", count(&counters.resumed)),
        ("cnxn_closed_without_zk_server_running", count(&counters.refused_without_leader)),
        ("connection_rejected", shared.limiter.refused().to_string()),
    ]
}

/// What only a leader tells.
fn led(status: &Status) -> [(&'static str, String); 6] {
    let others = || status.members.iter().filter(|member| member.id != status.id && member.connected);
    let leads_for = leads_since(status).map_or(0, |since| unix_milliseconds().saturating_sub(since));
    [
        ("learners", others().count().to_string()),
        ("synced_followers", others().filter(|member| member.voter).count().to_string()),
        ("synced_non_voting_followers", "0".to_owned()),
        ("synced_observers", others().filter(|member| !member.voter).count().to_string()),
        ("pending_syncs", "0".to_owned()),
        ("leader_uptime", leads_for.to_string()),
    ]
}

/// What quotas refused, by the names that the real server gives the numbers where it has no page for Prometheus.
fn quota_errors(shared: &Shared) -> Vec<(String, String)> {
    let refused = shared.counters.quota_errors();
    if refused.is_empty() {
        return vec![(QUOTA_ERRORS.to_owned(), "0".to_owned())];
    }
    refused.iter().map(|(namespace, count)| (format!("{namespace}_{QUOTA_ERRORS}"), count.to_string())).collect()
}

fn sessions_and_ephemerals(view: &state::State) -> (usize, usize) {
    Tree(view)
        .sessions()
        .fold((0, 0), |(sessions, ephemerals), id| (sessions + 1, ephemerals + view.lease_row_count(id)))
}

/// Descriptors open in this process, and how many there may be, where the system tells.
fn file_descriptors() -> Option<(usize, u64)> {
    let open = std::fs::read_dir("/proc/self/fd").ok()?.count();
    let limits = std::fs::read_to_string("/proc/self/limits").ok()?;
    let line = limits.lines().find(|line| line.starts_with("Max open files"))?;
    let limit = line.split_whitespace().nth(3)?.parse().ok()?;
    Some((open, limit))
}
