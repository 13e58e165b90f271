//! `/metrics`: a member's status and its open problems as OpenMetrics text. Nothing is counted here: every value is read at scrape.

use std::sync::Arc;
use std::time::Duration;

use axum::extract::State;
use axum::http::header;
use axum::response::{IntoResponse as _, Response};
use frontend::MetricsPage;
use frontend::view::metrics::label;
use node::{MemberRole, Status};

use super::clients::{ClientsReport, Usage};
use crate::{MemoryReport, Shared, ViewReport, starting};

const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";
/// A scrape waits this long for the summaries of the protocols.
const SUMMARY_TIMEOUT: Duration = Duration::from_secs(1);

pub(crate) async fn show(State(shared): State<Arc<Shared>>) -> Response {
    let admin = &shared.admin;
    let Some(handle) = admin.handle.get() else { return starting(admin) };
    let mut view = ViewReport::of_all(admin, handle, SUMMARY_TIMEOUT).await;
    view.problems.extend(admin.comparison.latest().into_iter().chain(crate::security::ports::open_steps(&view.ports)));
    let clients = ClientsReport::of(admin, handle);
    let memory = MemoryReport::of(handle);
    let lag_seconds = admin.report_of(handle).backup.map_or(0, |backup| backup.lag_milliseconds / 1000);
    let text = text(&handle.status(), (admin.open_files)(), lag_seconds, &clients, &memory, &view);
    ([(header::CONTENT_TYPE, CONTENT_TYPE)], text).into_response()
}

/// All metrics of the member. `open` and `limit` count its files.
pub(crate) fn text(
    status: &Status,
    (open, limit): (u64, u64),
    backup_lag_seconds: u64,
    clients: &ClientsReport,
    memory: &MemoryReport,
    view: &ViewReport,
) -> String {
    let mut page = Families::default();
    let files = [
        ("open_files", "Open files and sockets", open),
        ("open_files_limit", "Maximum number of open files and sockets", limit),
    ];
    page.singles(MetricType::Gauge, gauges(status).into_iter().chain(files));
    page.singles(MetricType::Counter, counters(status));
    let help = "Age of the oldest change that the continuous backup lacks";
    page.singles(MetricType::Gauge, [("backup_lag_seconds", help, backup_lag_seconds)]);
    usage(&mut page, status);
    footprint(&mut page, status, memory);
    peers(&mut page, status);
    by_protocol(&mut page, clients);
    problems(&mut page, view);
    page.0.into_text() + "# EOF\n"
}

#[derive(Clone, Copy)]
enum MetricType {
    Gauge,
    Counter,
}

/// A page whose metrics have the prefix `conclave_`.
#[derive(Default)]
struct Families(MetricsPage);

impl Families {
    /// One metric, with the labels and the value of each series. In OpenMetrics only a counter's series end in `_total`.
    fn add(&mut self, kind: MetricType, name: &str, help: &str, series: impl IntoIterator<Item = (String, u64)>) {
        let (kind, suffix, most) = match kind {
            MetricType::Gauge => ("gauge", "", i64::MAX.unsigned_abs()),
            MetricType::Counter => ("counter", "_total", u64::MAX),
        };
        self.0.head(&format!("conclave_{name}"), kind, help);
        for (labels, value) in series {
            self.0.line(&format!("conclave_{name}{suffix}"), &labels, value.min(most));
        }
    }

    fn singles(&mut self, kind: MetricType, metrics: impl IntoIterator<Item = Value>) {
        for (name, help, value) in metrics {
            self.add(kind, name, help, [(String::new(), value)]);
        }
    }
}

fn usage(page: &mut Families, status: &Status) {
    let protocols = || status.usage.0.iter().map(|usage| (label("protocol", usage.name), usage));
    let bytes = protocols().map(|(labels, usage)| (labels, usage.bytes));
    page.add(MetricType::Gauge, "protocol_bytes", "Bytes of live keys, values and leases", bytes);
    let history = protocols().map(|(labels, usage)| (labels, usage.history_bytes));
    page.add(MetricType::Gauge, "protocol_history_bytes", "Bytes of the history of each protocol", history);
    let quotas = protocols().filter_map(|(labels, usage)| Some((labels, usage.quota_bytes?)));
    page.add(MetricType::Gauge, "protocol_quota_bytes", "Maximum data size of each protocol that has one", quotas);
}

fn footprint(page: &mut Families, status: &Status, memory: &MemoryReport) {
    let disk = status.disk;
    let gauges = [
        ("memory_resident_bytes", "Resident memory of the process", memory.resident_bytes),
        ("memory_limit_bytes", "Memory that the member may use", memory.limit_bytes),
        ("memory_log_bytes", "Bytes of log entries in memory", Some(memory.log_bytes)),
        ("disk_log_bytes", "Bytes of the log files", disk.map(|disk| disk.log_bytes)),
        ("disk_snapshot_bytes", "Bytes of the snapshot files", disk.map(|disk| disk.snapshot_bytes)),
        (
            "disk_reserve_bytes",
            "Bytes of empty log files, for reuse and for a full disk",
            disk.map(|disk| disk.reserve_bytes),
        ),
        ("disk_free_bytes", "Free space for the data folder", disk.map(|disk| disk.free_bytes)),
    ];
    for (name, help, bytes) in gauges {
        page.add(MetricType::Gauge, name, help, bytes.map(|bytes| (String::new(), bytes)));
    }
}

fn peers(page: &mut Families, status: &Status) {
    let others = || status.members.iter().filter(|member| member.id != status.id);
    let connected = others().map(|peer| (label("member", &peer.name), u64::from(peer.connected)));
    page.add(MetricType::Gauge, "peer_connected", "1 if the peer is connected", connected);
    let behind =
        others().filter_map(|peer| Some((label("member", &peer.name), status.commit.saturating_sub(peer.matched?))));
    let help = "Committed entries that the peer lacks; on the leader only";
    page.add(MetricType::Gauge, "peer_entries_behind", help, behind);
}

fn by_protocol(page: &mut Families, report: &ClientsReport) {
    let limits = [
        ("client_connections_limit", "Maximum number of connections of all protocols", report.client_connections_limit),
        ("client_memory_limit_bytes", "Budget of memory for all clients", report.client_memory_limit_bytes),
    ];
    page.singles(MetricType::Gauge, limits);
    for (name, help, kind, value) in BY_PROTOCOL {
        let series = report.clients.iter().map(|(protocol, usage)| (label("protocol", protocol), value(usage)));
        page.add(kind, name, help, series);
    }
    let labels = |protocol: &str, limit: &str| [label("protocol", protocol), label("limit", limit)].join(",");
    let refusals = report.limit_refusals.iter().map(|((protocol, limit), total)| (labels(protocol, limit), *total));
    page.add(MetricType::Counter, "limit_refusals", "Requests and connections that a limit refused", refusals);
}

fn problems(page: &mut Families, view: &ViewReport) {
    let of_protocols = view.protocols.iter().map(|protocol| (protocol.name.as_str(), &protocol.summary.problems));
    // Several limits have problems of one kind.
    let mut series = std::collections::BTreeMap::<String, u64>::new();
    for (protocol, problems) in std::iter::once(("", &view.problems)).chain(of_protocols) {
        for problem in problems {
            let severity = problem.severity.name();
            let labels = [label("protocol", protocol), label("kind", &problem.kind), label("severity", severity)];
            *series.entry(labels.join(",")).or_default() += problem.count;
        }
    }
    page.add(MetricType::Gauge, "problems", "Cases of each problem that conclave status lists", series);
}

type Family = (&'static str, &'static str, MetricType, fn(&Usage) -> u64);

const BY_PROTOCOL: [Family; 8] = [
    (
        "client_connections",
        "Open connections of each protocol, and of the ports admin and peer",
        MetricType::Gauge,
        |usage| usage.connections,
    ),
    (
        "client_connections_refused",
        "Connections closed at the limit for all protocols, or at one of the protocol or the port",
        MetricType::Counter,
        |usage| usage.connections_refused,
    ),
    ("client_memory_bytes", "Bytes of requests, answers and watches", MetricType::Gauge, |usage| usage.memory_bytes),
    (
        "client_memory_waits",
        "Messages that waited for the budget of memory, or were refused. etcd's calls and watches count in conclave_etcd_memory_refusals_total",
        MetricType::Counter,
        |usage| usage.memory_waits,
    ),
    ("protocol_panics", "Panics in the code of a protocol", MetricType::Counter, |usage| usage.panics),
    (
        "protocol_work",
        "Counted work of decisions as leader, in the unit of limits.step_rows",
        MetricType::Counter,
        |usage| usage.work,
    ),
    ("protocol_steps", "Steps after which a request went on, as leader", MetricType::Counter, |usage| usage.steps),
    (
        "protocol_background_decisions",
        "Decisions that were too large for a step and ran in the background, as leader",
        MetricType::Counter,
        |usage| usage.background_decisions,
    ),
];

type Value = (&'static str, &'static str, u64);

fn gauges(status: &Status) -> [Value; 20] {
    [
        ("leader", "1 if this member is the leader", u64::from(status.role == MemberRole::Leader)),
        ("leader_known", "1 if this member knows a leader", u64::from(status.leader.is_some())),
        ("can_read", "1 while reads are answered here", u64::from(status.can_read)),
        ("can_commit", "1 if this member serves writes", u64::from(status.can_commit)),
        ("term", "Current term", status.term),
        ("commit_index", "Last committed entry", status.commit),
        ("applied_index", "Last applied entry", status.applied),
        ("revision", "Current revision", status.revision),
        ("compacted_revision", "Highest compaction point of all protocols", status.compacted),
        ("state_bytes", "Bytes of all data", status.state_bytes),
        ("diverged", "1 if the state of this member diverged and is being repaired", u64::from(status.diverged)),
        ("segments_damaged", "Damaged log files", status.scrub.damaged.len() as u64),
        ("transfer_bytes", "Transferred bytes of the snapshots in transfer", under_way(status, |one| one.bytes)),
        ("transfer_total_bytes", "Total bytes of the snapshots in transfer", under_way(status, |one| one.total)),
        ("backup_index", "Last entry in the continuous backup", backup(status, |one| one.reached)),
        ("disk_full", "1 if the disk is full", u64::from(status.shortage.is_some())),
        (
            "reserve_bytes_left",
            "Remaining bytes of the log reserve, while the disk is full",
            status.shortage.as_ref().map_or(0, |one| one.bytes_left),
        ),
        (
            "election_allowance_milliseconds",
            "Extra election timeout after recent pauses of members",
            status.election_allowance_milliseconds,
        ),
        ("quota_soft_bytes", "Data size above which the member warns", status.quota.soft_bytes),
        ("quota_hard_bytes", "Maximum data size", status.quota.hard_bytes),
    ]
}

fn under_way(status: &Status, count: impl Fn(&node::SnapshotTransferStatus) -> u64) -> u64 {
    status.transfers.iter().map(count).sum()
}

fn backup(status: &Status, count: impl Fn(&node::BackupStatus) -> u64) -> u64 {
    status.backup.as_ref().map_or(0, count)
}

fn counters(status: &Status) -> [Value; 16] {
    let counters = &status.counters;
    [
        ("requests_prepared", "Requests processed as leader", counters.prepared),
        ("entries_proposed", "Log entries proposed as leader", counters.proposed),
        ("requests_forwarded", "Requests forwarded to the leader", counters.forwarded),
        ("barriers", "Linearizable reads", counters.barriers),
        ("leases_expired", "Leases expired as leader", status.expired.values().sum()),
        ("late_heartbeats", "Heartbeats sent late as leader", counters.late_heartbeats),
        ("requests_failed", "Failed requests", counters.failed),
        ("states_healed", "Repairs of a diverged state", counters.healed),
        ("requests_over_quota", "Requests refused by the quota", counters.over_quota),
        ("requests_no_space", "Requests refused because of full disks", counters.no_space),
        ("scrub_rounds", "Completed checks of all files on disk", status.scrub.rounds),
        ("scrub_bytes", "Bytes checked on disk", status.scrub.bytes),
        ("scrub_damage_found", "Damaged files found", status.scrub.found),
        ("scrub_damage_healed", "Damaged log files replaced by a snapshot", status.scrub.healed),
        ("backup_failures", "Failed writes to the continuous backup", backup(status, |one| one.failures)),
        ("leader_changes", "Leader changes", counters.leader_changes),
    ]
}
