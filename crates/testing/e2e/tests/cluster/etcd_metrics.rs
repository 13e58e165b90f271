//! etcd's `/metrics`: the names that its dashboards ask for, and that they count what happened.

use std::collections::BTreeMap;

use conclave_e2e::admin;
use conclave_e2e::ensemble::Ensemble;
use etcd_client::{AlarmAction, AlarmType, Client, GetOptions, WatchOptions};
use test_kit::wait_until;

/// All names of the reference but those that `docs/reference/etcd.md` says there is nothing behind.
const NAMES: [&str; 93] = [
    "etcd_cluster_version",
    "etcd_debugging_auth_revision",
    "etcd_debugging_lease_granted_total",
    "etcd_debugging_lease_renewed_total",
    "etcd_debugging_lease_revoked_total",
    "etcd_debugging_lease_ttl_total",
    "etcd_debugging_mvcc_compact_revision",
    "etcd_debugging_mvcc_current_revision",
    "etcd_debugging_mvcc_db_compaction_keys_total",
    "etcd_debugging_mvcc_db_compaction_last",
    "etcd_debugging_mvcc_db_compaction_pause_duration_milliseconds",
    "etcd_debugging_mvcc_db_compaction_total_duration_milliseconds",
    "etcd_debugging_mvcc_events_total",
    "etcd_debugging_mvcc_index_compaction_pause_duration_milliseconds",
    "etcd_debugging_mvcc_keys_total",
    "etcd_debugging_mvcc_pending_events_total",
    "etcd_debugging_mvcc_slow_watcher_total",
    "etcd_debugging_mvcc_total_put_size_in_bytes",
    "etcd_debugging_mvcc_watch_stream_total",
    "etcd_debugging_mvcc_watcher_total",
    "etcd_debugging_server_alarms",
    "etcd_debugging_server_lease_expired_total",
    "etcd_disk_backend_commit_duration_seconds",
    "etcd_disk_backend_defrag_duration_seconds",
    "etcd_disk_defrag_inflight",
    "etcd_disk_wal_fsync_duration_seconds",
    "etcd_disk_wal_write_bytes_total",
    "etcd_mvcc_db_open_read_transactions",
    "etcd_mvcc_db_total_size_in_bytes",
    "etcd_mvcc_db_total_size_in_use_in_bytes",
    "etcd_mvcc_delete_total",
    "etcd_mvcc_put_total",
    "etcd_mvcc_range_total",
    "etcd_mvcc_txn_total",
    "etcd_network_active_peers",
    "etcd_network_client_grpc_received_bytes_total",
    "etcd_network_client_grpc_sent_bytes_total",
    "etcd_network_disconnected_peers_total",
    "etcd_network_known_peers",
    "etcd_network_peer_received_bytes_total",
    "etcd_network_peer_received_failures_total",
    "etcd_network_peer_round_trip_time_seconds",
    "etcd_network_peer_sent_bytes_total",
    "etcd_network_peer_sent_failures_total",
    "etcd_network_server_stream_failures_total",
    "etcd_network_snapshot_receive_failures",
    "etcd_network_snapshot_receive_inflights_total",
    "etcd_network_snapshot_receive_success",
    "etcd_network_snapshot_receive_total_duration_seconds",
    "etcd_network_snapshot_send_failures",
    "etcd_network_snapshot_send_inflights_total",
    "etcd_network_snapshot_send_success",
    "etcd_network_snapshot_send_total_duration_seconds",
    "etcd_server_client_requests_total",
    "etcd_server_go_version",
    "etcd_server_has_leader",
    "etcd_server_health_failures",
    "etcd_server_health_success",
    "etcd_server_healthcheck",
    "etcd_server_healthchecks_total",
    "etcd_server_heartbeat_send_failures_total",
    "etcd_server_id",
    "etcd_server_is_leader",
    "etcd_server_is_learner",
    "etcd_server_leader_changes_seen_total",
    "etcd_server_learner_promote_successes",
    "etcd_server_proposals_applied_total",
    "etcd_server_proposals_committed_total",
    "etcd_server_proposals_failed_total",
    "etcd_server_proposals_pending",
    "etcd_server_quota_backend_bytes",
    "etcd_server_range_duration_seconds",
    "etcd_server_read_indexes_failed_total",
    "etcd_server_slow_apply_total",
    "etcd_server_slow_read_indexes_total",
    "etcd_server_snapshot_apply_in_progress_total",
    "etcd_server_version",
    "grpc_server_handled_total",
    "grpc_server_handling_seconds",
    "grpc_server_msg_received_total",
    "grpc_server_msg_sent_total",
    "grpc_server_started_total",
    "os_fd_limit",
    "os_fd_used",
    "process_cpu_seconds_total",
    "process_max_fds",
    "process_network_receive_bytes_total",
    "process_network_transmit_bytes_total",
    "process_open_fds",
    "process_resident_memory_bytes",
    "process_start_time_seconds",
    "process_virtual_memory_bytes",
    "process_virtual_memory_max_bytes",
];

/// A page of metrics, read as strictly as Prometheus does.
struct Page {
    /// What each name is: a counter, a gauge or a histogram.
    kinds: BTreeMap<String, String>,
    /// By the name and labels, as they stand.
    samples: BTreeMap<String, f64>,
}

impl Page {
    fn of(endpoint: &str) -> Page {
        let (code, text) = admin::get(endpoint, "/metrics").unwrap();
        assert_eq!(code, 200, "{text}");
        let mut page = Page { kinds: BTreeMap::new(), samples: BTreeMap::new() };
        for line in text.lines() {
            if let Some(kind) = line.strip_prefix("# TYPE ") {
                let (name, kind) = kind.split_once(' ').unwrap();
                assert_eq!(page.kinds.insert(name.to_owned(), kind.to_owned()), None, "{name} stands there twice");
            } else if !line.starts_with("# HELP ") {
                page.sample(line);
            }
        }
        page
    }

    fn sample(&mut self, line: &str) {
        let (sample, value) = line.rsplit_once(' ').unwrap();
        let name = sample.split('{').next().unwrap();
        let of_histogram = ["_bucket", "_sum", "_count"].iter().any(|part| {
            name.strip_suffix(part).and_then(|name| self.kinds.get(name)).is_some_and(|kind| kind == "histogram")
        });
        assert!(of_histogram || self.kinds.contains_key(name), "{line}: nothing says what it is");
        assert_eq!(self.samples.insert(sample.to_owned(), value.parse().unwrap()), None, "{sample} stands there twice");
    }

    /// The sum of all samples that begin like this.
    fn sum(&self, beginning: &str) -> f64 {
        self.samples.iter().filter(|(sample, _)| sample.starts_with(beginning)).map(|(_, value)| value).sum()
    }
}

/// Asks for the page until it is as it will be.
fn page_when(endpoint: &str, what: &str, wanted: impl Fn(&Page) -> bool) -> Page {
    wait_until(what, || {
        let page = Page::of(endpoint);
        if wanted(&page) { Ok(page) } else { Err(format!("{:?}", page.samples)) }
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn the_metrics_of_etcd_count_what_happened() {
    let mut ensemble = Ensemble::start(3).unwrap();
    let leader = ensemble.leader_known_by("m1").unwrap();
    let endpoint = ensemble.member(&leader).etcd.clone();
    let mut client = Client::connect([&endpoint], None).await.unwrap();
    for key in ["a", "b", "c"] {
        client.put(key, "value", None).await.unwrap();
    }
    client.get("a", None).await.unwrap();
    client.get("a", Some(GetOptions::new().with_revision(1000))).await.unwrap_err();
    client.lease_grant(1, None).await.unwrap();
    let options = WatchOptions::new().with_prefix().with_start_revision(1);
    let mut events = client.watch("", Some(options)).await.unwrap();
    events.message().await.unwrap();
    assert_eq!(admin::get(&endpoint, "/health").unwrap().0, 200);
    assert_eq!(admin::get(&endpoint, "/readyz").unwrap().0, 200);
    client.alarm(AlarmAction::Activate, AlarmType::Nospace, None).await.unwrap();
    assert_eq!(admin::get(&endpoint, "/health").unwrap().0, 503);

    let page = page_when(&endpoint, "a lease that runs out, peers that answer, events that come", |page| {
        page.sum("etcd_debugging_server_lease_expired_total") == 1.0
            && page
                .samples
                .iter()
                .filter(|(name, _)| name.starts_with("etcd_network_peer_round_trip_time_seconds_count"))
                .filter(|(_, count)| **count > 0.0)
                .count()
                == 2
            && page.sum("etcd_debugging_mvcc_events_total") == 3.0
    });
    for name in NAMES {
        assert!(page.kinds.contains_key(name), "{name} is missing");
        assert!(page.samples.keys().any(|sample| sample.starts_with(name)), "{name} says nothing");
    }
    for (sample, value) in [
        ("etcd_server_has_leader", 1.0),
        ("etcd_server_is_leader", 1.0),
        ("etcd_mvcc_put_total", 3.0),
        ("etcd_mvcc_range_total", 2.0),
        ("etcd_server_range_duration_seconds_count{success=\"true\"}", 1.0),
        ("etcd_server_range_duration_seconds_count{success=\"false\"}", 1.0),
        ("etcd_debugging_lease_ttl_total_bucket{le=\"1\"}", 1.0),
        ("etcd_debugging_mvcc_watcher_total", 1.0),
        ("etcd_debugging_mvcc_slow_watcher_total", 0.0),
        ("etcd_server_client_requests_total{type=\"stream\",client_api_version=\"unknown\"}", 1.0),
        ("etcd_server_health_success", 1.0),
        ("etcd_server_health_failures", 1.0),
        ("etcd_server_healthcheck{type=\"readyz\"", 4.0),
        ("etcd_debugging_server_alarms", 1.0),
        ("etcd_network_active_peers", 2.0),
        ("etcd_network_known_peers", 3.0),
        ("etcd_cluster_version{cluster_version=\"3.6\"}", 1.0),
        ("etcd_debugging_mvcc_total_put_size_in_bytes", 18.0),
        ("etcd_network_disconnected_peers_total", 0.0),
    ] {
        assert!((page.sum(sample) - value).abs() < f64::EPSILON, "{sample}: {}, not {value}", page.sum(sample));
    }
    labels_and_bounds_are_those_of_etcd(&page);
    assert!(page.sum("etcd_disk_wal_write_bytes_total") > 0.0);
    for direction in ["sent", "received"] {
        assert!(page.sum(&format!("etcd_network_peer_{direction}_bytes_total")) > 0.0, "{direction}");
    }

    let follower = if leader == "m1" { "m2" } else { "m1" };
    ensemble.kill(follower).unwrap();
    page_when(&endpoint, "a connection that ended", |page| {
        page.sum("etcd_network_active_peers") == 1.0
            && page.sum("etcd_network_disconnected_peers_total") >= 1.0
            && page.sum("etcd_network_peer_sent_failures_total") >= 2.0
    });
    ensemble.restart(follower).unwrap();
    ensemble.stop().unwrap();
}

/// Dashboards join metrics by the member's ID in hexadecimal, and alerts name single bounds.
fn labels_and_bounds_are_those_of_etcd(page: &Page) {
    let id = page.samples.keys().find_map(|sample| sample.strip_prefix("etcd_server_id{server_id=\"")).unwrap();
    let peers = format!("etcd_network_active_peers{{Local=\"{}\",Remote=\"", id.trim_end_matches("\"}"));
    let count = page.samples.keys().filter(|sample| sample.starts_with(&peers)).count();
    assert_eq!(count, 2, "{peers}: {:?}", page.samples);
    for bound in ["0.001", "0.008", "8.192"] {
        let sample = format!("etcd_disk_wal_fsync_duration_seconds_bucket{{le=\"{bound}\"}}");
        assert!(page.samples.contains_key(&sample), "{sample} is missing");
    }
}
