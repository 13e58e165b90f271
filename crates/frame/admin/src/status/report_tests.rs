//! Tests of the reports and metrics that are made from a status.

use std::collections::BTreeMap;

use node::{Counters, MemberRole, MemberStatus, NodeId, RoleChange, Status};

use super::clients::ClientsReport;
use super::metrics;
use super::report::Health;
use crate::problems::mixed_versions;
use crate::{Report, ViewReport, member_problems};

fn member(id: u64, connected: bool, matched: Option<u64>) -> MemberStatus {
    MemberStatus {
        id: NodeId(id),
        name: format!("m{id}"),
        peer: format!("127.0.0.1:727{id}"),
        client: BTreeMap::from([("etcd".to_owned(), format!("127.0.0.1:238{id}"))]),
        voter: true,
        priority: 0,
        connected,
        matched,
        round_trips: node::Histogram::default(),
        disk_full: false,
        release: None,
    }
}

pub(crate) fn leading() -> Status {
    Status {
        id: NodeId(2),
        name: "m2".to_owned(),
        ensemble: "e".to_owned(),
        peer_version: 3,
        upgrade: node::UpgradeStage::Finished,
        role: MemberRole::Leader,
        term: 5,
        leader: Some(NodeId(2)),
        commit: 10,
        applied: 9,
        revision: 8,
        compacted: 3,
        hash_at: (9, 0xabc),
        state_bytes: 123,
        quota: node::Quota { soft_bytes: 200, hard_bytes: 400, ..node::Quota::of(&node::Limits::default()) },
        usage: node::Usage(vec![node::ProtocolUsage {
            protocol: node::ProtocolId(1),
            name: "one",
            bytes: 123,
            history_bytes: 45,
            quota_bytes: Some(300),
        }]),
        members: vec![member(1, false, Some(4)), member(2, true, None), member(3, true, Some(10))],
        changes: vec![RoleChange {
            unix_milliseconds: 1,
            role: MemberRole::Leader,
            term: 5,
            leader: Some(NodeId(2)),
            cause: "m1's connection was lost".to_owned(),
        }],
        transfers: Vec::new(),
        scrub: node::ScrubStatus::default(),
        backup: None,
        log_memory_bytes: 0,
        disk: Some(node::DiskUsage {
            log_bytes: 1 << 20,
            reserve_bytes: 2,
            snapshot_bytes: 3 << 30,
            free_bytes: 4,
            ..node::DiskUsage::default()
        }),
        shortage: None,
        election_allowance_milliseconds: 0,
        diverged: false,
        loss: None,
        obstacle: None,
        bootstrap_veto: None,
        stall: None,
        findings: Vec::new(),
        can_read: true,
        can_commit: true,
        expired: std::collections::BTreeMap::new(),
        work: std::collections::BTreeMap::new(),
        counters: Counters { prepared: 77, ..Counters::default() },
    }
}

fn health(status: Option<&Status>) -> (bool, bool, bool, String) {
    let Health { alive, can_read, can_commit, reason } = Health::of(status);
    (alive, can_read, can_commit, reason)
}

#[test]
fn health_has_three_answers_and_a_reason() {
    assert_eq!(health(None), (true, false, false, "starting: reading the log and catching up".to_owned()));
    assert_eq!(health(Some(&leading())), (true, true, true, "m2 leads in term 5".to_owned()));
    let isolated = Status { leader: None, role: MemberRole::Follower, can_read: false, can_commit: false, ..leading() };
    assert_eq!(health(Some(&isolated)), (true, false, false, "no leader in term 5; not connected: m1".to_owned()));
    let cut_off = Status { leader: Some(NodeId(1)), can_read: false, can_commit: false, ..leading() };
    let reason = "m1 leads in term 5, but it is not reachable";
    assert_eq!(health(Some(&cut_off)), (true, false, false, reason.to_owned()));
    let mut full = Status { can_commit: false, ..leading() };
    full.members[0].disk_full = true;
    full.members[2].disk_full = true;
    let reason = "m2 leads in term 5, but no quorum for writes: disks full on m1, m3";
    assert_eq!(health(Some(&full)), (true, true, false, reason.to_owned()));
}

#[test]
fn a_member_that_does_not_answer_is_not_well_whatever_it_believes() {
    let check = |status: &Status, answer: &Result<(), String>| {
        let Health { can_read, can_commit, reason, .. } = Health::proven(status, answer);
        (can_read, can_commit, reason)
    };
    let leads = "m2 leads in term 5";
    assert_eq!(check(&leading(), &Ok(())), (true, true, leads.to_owned()));
    assert!(!check(&Status { can_commit: false, ..leading() }, &Ok(())).1, "the disks are full");
    let silent = Err("no answer came".to_owned());
    assert_eq!(check(&leading(), &silent), (false, false, format!("{leads}, but no answer came")));
    let transfer = node::SnapshotTransferStatus { peer: NodeId(1), sending: false, bytes: 3, total: 9, resumed: 0 };
    let fetching = Status { transfers: vec![transfer], ..leading() };
    let reason = format!("{leads}, but no answer came; receiving a snapshot: 3 of 9 bytes");
    assert_eq!(check(&fetching, &silent), (false, false, reason));
}

#[test]
fn a_report_names_members_instead_of_numbers_and_survives_json() {
    let report = Report::of(&leading());
    assert_eq!(report.leader.as_deref(), Some("m2"));
    assert_eq!(report.changes[0].leader.as_deref(), Some("m2"));
    assert_eq!(report.hash, "00000000000000000000000000000abc");
    let json = serde_json::to_string(&report).unwrap();
    assert_eq!(serde_json::from_str::<Report>(&json).unwrap(), report);
}

#[test]
fn metrics_are_open_metrics_text() {
    let view = ViewReport {
        ports: Vec::new(),
        member: "m2".to_owned(),
        problems: member_problems(&Report::of(&leading())),
        protocols: Vec::new(),
    };
    let memory = crate::MemoryReport { resident_bytes: Some(900), log_bytes: 6, ..crate::MemoryReport::default() };
    let text = metrics::text(&leading(), (12, 1024), 0, &ClientsReport::default(), &memory, &view);
    for line in [
        "conclave_open_files 12",
        "conclave_open_files_limit 1024",
        "# TYPE conclave_leader gauge",
        "conclave_leader 1",
        "conclave_term 5",
        "conclave_commit_index 10",
        "# TYPE conclave_requests_prepared counter",
        "conclave_requests_prepared_total 77",
        "conclave_peer_connected{member=\"m1\"} 0",
        "conclave_peer_connected{member=\"m3\"} 1",
        "conclave_peer_entries_behind{member=\"m1\"} 6",
        "conclave_peer_entries_behind{member=\"m3\"} 0",
        "conclave_protocol_bytes{protocol=\"one\"} 123",
        "conclave_protocol_quota_bytes{protocol=\"one\"} 300",
        "conclave_problems{protocol=\"\",kind=\"disconnected_members\",severity=\"warning\"} 1",
        "conclave_protocol_history_bytes{protocol=\"one\"} 45",
        "conclave_memory_resident_bytes 900",
        "conclave_memory_log_bytes 6",
        "conclave_disk_reserve_bytes 2",
        "conclave_disk_free_bytes 4",
        "# EOF",
    ] {
        assert!(text.lines().any(|candidate| candidate == line), "{line:?} is missing in\n{text}");
    }
}

#[test]
fn each_trouble_in_a_status_is_an_open_problem() {
    let check = |change: fn(&mut Status)| {
        let mut status = leading();
        status.members[0].connected = true;
        change(&mut status);
        let problems = member_problems(&Report::of(&status)).into_iter().chain(mixed_versions(&status));
        problems.map(|problem| format!("{} {}", problem.kind, problem.subjects.join(" "))).collect::<String>()
    };
    assert_eq!(check(|_| ()), "");
    assert_eq!(check(|status| status.can_commit = false), "no_quorum ");
    assert_eq!(check(|status| status.members[2].connected = false), "disconnected_members m3");
    assert_eq!(check(|status| status.diverged = true), "state_diverged ");
    assert_eq!(check(|status| status.scrub.damaged.push(String::new())), "damaged_log ");
    assert_eq!(check(|status| status.backup.get_or_insert_default().failing = Some(String::new())), "backup_failing ");
    assert_eq!(check(|status| status.state_bytes = 201), "soft_quota_exceeded quota.soft_bytes");
    assert_eq!(check(|status| status.state_bytes = 396), "quota_full quota.hard_bytes");
    assert_eq!(check(|status| status.usage.0[0].bytes = 297), "quota_full one.quota_bytes");
    assert_eq!(check(|status| status.obstacle = Some(String::new())), "cannot_join ");
    let stall = |status: &mut Status| {
        status.findings.push(node::Finding { member: NodeId(3), kind: node::FindingKind::GetsNoEntries });
    };
    assert_eq!(check(stall), "stalled_links m2 to m3");
    let upgrade = |status: &mut Status| {
        status.members[0].release = Some(("0.1.0".to_owned(), 7));
        status.members[1].release = Some(("0.1.0".to_owned(), 8));
    };
    assert_eq!(check(upgrade), "mixed_versions ");
}

#[test]
fn the_problem_of_a_full_disk_names_what_takes_the_room() {
    let full = node::ShortageStatus {
        since_unix_milliseconds: 0,
        bytes_left: 0,
        reserve_bytes: 0,
        waits: false,
        why: String::new(),
    };
    let advice = member_problems(&Report::of(&Status { shortage: Some(full), ..leading() })).remove(0).advice;
    assert!(advice.starts_with("m2 has snapshots 3 GiB, log 1 MiB, reserve 2 B, free 4 B."), "{advice}");
    assert!(advice.contains("data 123 B and history 45 B"), "{advice}");
    assert!(advice.contains("all members compact"), "{advice}");
}

#[test]
fn a_container_with_too_little_memory_is_a_problem() {
    let host = crate::HostReport { memory_shortage: Some("too little".to_owned()), ..crate::HostReport::default() };
    let has_problem = |host| {
        member_problems(&Report { host, ..Report::of(&leading()) }).iter().any(|problem| problem.kind == "memory_limit")
    };
    assert_eq!([Some(host), Some(crate::HostReport::default()), None].map(has_problem), [true, false, false]);
}

#[test]
fn a_backup_lags_by_the_age_of_its_oldest_missing_change_and_not_by_that_of_its_last_write() {
    let lags = |age_seconds: Option<u64>, flush_seconds| {
        let since = age_seconds.map(|age| crate::text::time_format::now() - 1000 * age);
        let backup = node::BackupStatus { unix_milliseconds: 1, ..Default::default() };
        let mut report = Report::of(&Status { backup: Some(backup), ..leading() });
        report.backup.as_mut().unwrap().set_lag(since, std::time::Duration::from_secs(flush_seconds));
        member_problems(&report).iter().any(|problem| problem.kind == "backup_lag")
    };
    assert_eq!(
        [lags(None, 5), lags(Some(10), 5), lags(Some(400), 5), lags(Some(4000), 3600)],
        [false, false, true, false]
    );
}

#[test]
fn only_a_stop_that_waits_is_a_problem() {
    let state = crate::StopState::default();
    let shared = state.clone();
    let waits = || {
        let report = Report { stop: shared.get(), ..Report::of(&leading()) };
        member_problems(&report).iter().any(|problem| problem.kind == "stop_waits")
    };
    assert!(!waits());
    state.set(crate::Stop::Waiting);
    assert!(waits());
    state.set(crate::Stop::Leaving);
    assert!(!waits());
}

#[test]
fn the_problem_of_a_failing_backup_names_the_cause() {
    let mut status = leading();
    status.backup.get_or_insert_default().failing = Some("HTTP 403".to_owned());
    let problems = member_problems(&Report::of(&status));
    assert!(problems.iter().any(|problem| problem.advice.ends_with("The cause on m2: HTTP 403")), "{problems:?}");
}
