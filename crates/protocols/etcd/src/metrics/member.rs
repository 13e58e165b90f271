//! This member itself: its place in the ensemble, its disk, its process.

use std::time::Duration;

use node::{Handle, Histogram, MemberRole, Status};

use crate::auth::accounts;
use crate::serve::Shared;
use crate::serve::maintenance::API_VERSION;
use crate::wire::etcdserverpb::AlarmType;
use crate::wire::identity::member_id;
use frontend::security::credentials::HashCounts;
use frontend::view::metrics::{Buckets, MetricsPage};

/// Turns that take longer are slow: the real server warns from here on.
const TURN_SLOW: Duration = Duration::from_millis(100);

/// The version of the API without its last number, as the metrics of the ensemble say it.
const CLUSTER_VERSION: &str = "3.6";

/// The bounds of what concerns the disk.
const DISK: Buckets = Buckets::Doubled(0.001, 14);

/// Who this member is, and how far it is.
pub(super) fn server(page: &mut MetricsPage, shared: &Shared, status: &Status) {
    let counters = &status.counters;
    let pending = status.commit.saturating_sub(status.applied);
    page.gauge("etcd_server_has_leader", "1 if this member knows a leader", u8::from(status.leader.is_some()));
    page.gauge("etcd_server_is_leader", "1 if this member leads", u8::from(status.role == MemberRole::Leader));
    page.gauge("etcd_server_is_learner", "1 if this member is a learner", u8::from(status.role == MemberRole::Learner));
    page.counter("etcd_server_leader_changes_seen_total", "Leader changes", counters.leader_changes);

    page.gauge("etcd_server_proposals_committed_total", "Last committed entry", status.commit);
    page.gauge("etcd_server_proposals_applied_total", "Last applied entry", status.applied);
    page.gauge("etcd_server_proposals_pending", "Committed entries that are not applied yet", pending);

    let late = counters.late_heartbeats;
    let help = "Heartbeats sent late as leader";
    page.counter("etcd_server_heartbeat_send_failures_total", help, late);
    let turns = shared.handle.turns();
    let slow = turns.count() - turns.within(TURN_SLOW);
    page.counter("etcd_server_slow_apply_total", "Turns of the core that took longer than 0.1 seconds", slow);

    page.head("etcd_server_id", "gauge", "Member ID");
    let id = member_id(&status.ensemble, status.id);
    page.line("etcd_server_id", &format!("server_id=\"{id:x}\""), 1);
    page.head("etcd_server_version", "gauge", "API version of this member");
    page.line("etcd_server_version", &format!("server_version=\"{API_VERSION}\""), 1);
    page.head("etcd_server_go_version", "gauge", "The version of Go that this member is made with: none");
    page.line("etcd_server_go_version", "server_go_version=\"none\"", 1);
    page.head("etcd_cluster_version", "gauge", "API version of the cluster");
    page.line("etcd_cluster_version", &format!("cluster_version=\"{CLUSTER_VERSION}\""), 1);

    let receiving = status.transfers.iter().filter(|transfer| !transfer.sending).count();
    let help = "Snapshots being received";
    page.gauge("etcd_server_snapshot_apply_in_progress_total", help, receiving);
    let revision = accounts::settings(&shared.handle.view()).revision;
    page.gauge("etcd_debugging_auth_revision", "Changes of users, roles and permissions", revision);
}

/// The alarms that stand, of all members.
pub(super) fn alarms(page: &mut MetricsPage, shared: &Shared) {
    let name = "etcd_debugging_server_alarms";
    page.head(name, "gauge", "1 for each active alarm");
    for alarm in shared.alarms(AlarmType::None) {
        let labels = format!("server_id=\"{:x}\",alarm_type=\"{}\"", alarm.member_id, alarm.alarm().as_str_name());
        page.line(name, &labels, 1);
    }
}

/// Writes of the log, and what takes the place of commits to a backend file.
pub(super) fn disk(page: &mut MetricsPage, handle: &Handle) {
    let help = "Duration of log writes with their sync, in seconds";
    page.histogram("etcd_disk_wal_fsync_duration_seconds", help, DISK, &handle.log_writes());
    let help = "Bytes written to the log";
    page.gauge("etcd_disk_wal_write_bytes_total", help, handle.log_bytes());
    let help = "Duration of applying changes, in seconds (there is no backend file)";
    page.histogram("etcd_disk_backend_commit_duration_seconds", help, DISK, &handle.turns());
    let help = "Always 0: there is no backend file to defragment";
    page.gauge("etcd_disk_defrag_inflight", help, 0);
    let help = "Always empty: there is no backend file to defragment";
    let defragmented = Buckets::Doubled(0.1, 13);
    page.histogram("etcd_disk_backend_defrag_duration_seconds", help, defragmented, &Histogram::default());
}

/// What passwords cost.
pub(super) fn passwords(page: &mut MetricsPage, work: HashCounts) {
    page.counter("conclave_etcd_passwords_worked_on_total", "Password hashes computed", work.done);
    page.counter("conclave_etcd_logins_refused_total", "Logins refused by etcd.logins_waiting", work.refused);
}
