//! A member's status as OpenMetrics text. Nothing is counted here: every value is read at scrape.

use std::fmt;

use node::{MemberRole, Status};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric as _};
use prometheus_client::metrics::MetricType;
use prometheus_client::metrics::counter::ConstCounter;
use prometheus_client::metrics::gauge::ConstGauge;
use prometheus_client::registry::Registry;

use super::clients::{ClientsReport, Usage};
use crate::open_files::OpenFiles;

/// The content type of [`text`].
pub(super) const CONTENT_TYPE: &str = "application/openmetrics-text; version=1.0.0; charset=utf-8";

/// All metrics of the member with this status, these files and these clients.
pub(super) fn text(status: &Status, files: OpenFiles, clients: ClientsReport) -> String {
    let mut registry = Registry::with_prefix("conclave");
    registry.register_collector(Box::new(Scrape(status.clone(), files)));
    registry.register_collector(Box::new(clients));
    let mut text = String::new();
    prometheus_client::encoding::text::encode(&mut text, &registry).expect("text can be written to a string");
    text
}

#[derive(Debug)]
struct Scrape(Status, OpenFiles);

impl Collector for Scrape {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let OpenFiles { open, limit } = self.1;
        let files = [
            ("open_files", "Open files and sockets", open),
            ("open_files_limit", "Maximum number of open files and sockets", limit),
        ];
        for (name, help, value) in gauges(&self.0).into_iter().chain(files) {
            let value = i64::try_from(value).unwrap_or(i64::MAX);
            ConstGauge::new(value).encode(encoder.encode_descriptor(name, help, None, MetricType::Gauge)?)?;
        }
        for (name, help, value) in counters(&self.0) {
            ConstCounter::new(value).encode(encoder.encode_descriptor(name, help, None, MetricType::Counter)?)?;
        }
        self.usage(&mut encoder)?;
        self.peers(encoder)
    }
}

impl Scrape {
    fn usage(&self, encoder: &mut DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let mut gauge = |name, help, value: fn(&node::ProtocolUsage) -> Option<u64>| {
            let mut family = encoder.encode_descriptor(name, help, None, MetricType::Gauge)?;
            for usage in &self.0.usage.0 {
                let Some(bytes) = value(usage) else { continue };
                let bytes = ConstGauge::new(i64::try_from(bytes).unwrap_or(i64::MAX));
                bytes.encode(family.encode_family(&[("protocol", usage.name)])?)?;
            }
            Ok(())
        };
        gauge("protocol_bytes", "Bytes of the data of each protocol", |usage| Some(usage.bytes))?;
        gauge("protocol_quota_bytes", "Maximum data size of each protocol that has one", |usage| usage.quota_bytes)
    }

    fn peers(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let status = &self.0;
        let peers = || status.members.iter().filter(|member| member.id != status.id);
        let help = "1 if the peer is connected";
        let mut family = encoder.encode_descriptor("peer_connected", help, None, MetricType::Gauge)?;
        for peer in peers() {
            let connected = ConstGauge::new(i64::from(peer.connected));
            connected.encode(family.encode_family(&[("member", peer.name.as_str())])?)?;
        }
        let help = "Committed entries that the peer lacks; on the leader only";
        let mut family = encoder.encode_descriptor("peer_entries_behind", help, None, MetricType::Gauge)?;
        for peer in peers() {
            let Some(matched) = peer.matched else {
                continue;
            };
            let behind = i64::try_from(status.commit.saturating_sub(matched)).unwrap_or(i64::MAX);
            ConstGauge::new(behind).encode(family.encode_family(&[("member", peer.name.as_str())])?)?;
        }
        Ok(())
    }
}

impl Collector for ClientsReport {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        let gauge = |value: u64| ConstGauge::new(i64::try_from(value).unwrap_or(i64::MAX));
        for (name, help, value) in [
            (
                "client_connections_limit",
                "Maximum number of connections of all protocols",
                self.client_connections_limit,
            ),
            ("client_memory_limit_bytes", "Budget of memory for all clients", self.client_memory_limit_bytes),
        ] {
            gauge(value).encode(encoder.encode_descriptor(name, help, None, MetricType::Gauge)?)?;
        }
        for (name, help, kind, value) in BY_PROTOCOL {
            let mut family = encoder.encode_descriptor(name, help, None, kind)?;
            for (protocol, usage) in &self.clients {
                let labels = [("protocol", *protocol)];
                match kind {
                    MetricType::Counter => ConstCounter::new(value(usage)).encode(family.encode_family(&labels)?)?,
                    _ => gauge(value(usage)).encode(family.encode_family(&labels)?)?,
                }
            }
        }
        Ok(())
    }
}

type Family = (&'static str, &'static str, MetricType, fn(&Usage) -> u64);

const BY_PROTOCOL: [Family; 8] = [
    ("client_connections", "Open connections", MetricType::Gauge, |usage| usage.connections),
    ("client_connections_refused", "Connections closed at the limit", MetricType::Counter, |usage| {
        usage.connections_refused
    }),
    ("client_memory_bytes", "Bytes of requests, answers and watches", MetricType::Gauge, |usage| usage.memory_bytes),
    ("client_memory_waits", "Waits and refusals at the budget of memory", MetricType::Counter, |usage| {
        usage.memory_waits
    }),
    ("protocol_panics", "Panics in the code of a protocol", MetricType::Counter, |usage| usage.panics),
    ("protocol_work", "Counted work of decisions as leader, in rows", MetricType::Counter, |usage| usage.work),
    ("protocol_steps", "Steps after which a request went on, as leader", MetricType::Counter, |usage| usage.steps),
    ("protocol_background_decisions", "Decisions in the background as leader", MetricType::Counter, |usage| {
        usage.background_decisions
    }),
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
        ("compacted_revision", "Last compacted revision", status.compacted),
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
        ("quota_soft_bytes", "Data size above which the member warns", status.quota_soft_bytes),
        ("quota_hard_bytes", "Maximum data size", status.quota_hard_bytes),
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
