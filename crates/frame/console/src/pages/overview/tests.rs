//! Tests of the page Overview in each state of a cluster.

use admin::{BackupReport, ProtocolReport, ProtocolState, Report, ViewReport};
use frontend::view::{Problem, Summary};

use super::*;
use crate::cluster::example::{
    NOON, NOW, after_the_kill, answering, entries, report, silent, snapshot, without_quorum,
};
use crate::cluster::{MemberState, Sample};
use crate::html::Tone;

const DAY: u64 = 86_400_000;

fn input(snapshot: &Snapshot) -> Input<'_> {
    let language = Language::English;
    let anonymous_role = Role::Monitor;
    Input { language, snapshot, front_ends: &[], components: &[], shows_names: false, anonymous_role, started: NOON }
}

#[track_caller]
fn assert_shows(snapshot: &Snapshot, parts: &[&str]) {
    let page = body(&input(snapshot)).into_string();
    for part in parts {
        assert!(page.contains(part), "{part} is missing in {page}");
    }
}

/// All members are connected, and `change` is applied to the leader.
fn connected(change: impl FnOnce(&mut Report)) -> Snapshot {
    let mut reports = [1, 2, 3].map(|id| report(id, &[1, 2, 3]));
    change(&mut reports[1]);
    snapshot(reports.map(answering).into(), entries())
}

fn tasks(input: &Input<'_>) -> Vec<(Tone, String)> {
    to_do::tasks(input).into_iter().map(|task| (task.tone, task.sentence)).collect()
}

#[test]
fn a_healthy_cluster_has_nothing_to_do() {
    let healthy = connected(|_| {});
    assert_eq!(tasks(&input(&healthy)), []);
    assert_shows(
        &healthy,
        &["Serving. One voter can fail without an outage.", "m2 has been the leader since 12:01:00 (term 2)."],
    );
}

#[test]
fn a_voter_that_is_far_behind_or_has_a_full_disk_replaces_no_other() {
    let behind = connected(|leader| (leader.commit, leader.members[0].matched) = (9000, Some(9)));
    assert_shows(&behind, &["no further voter may fail", "m1 must catch up: it is 8,991 entries behind."]);
    assert_shows(&connected(|leader| leader.members[0].disk_full = true), &["no further voter may fail"]);
}

#[test]
fn a_killed_leader_keeps_its_figures_with_their_age() {
    let parts = ["no further voter may fail", "m1 is not connected.", "40 s ago", "25 %", "the connection to m1 broke"];
    assert_shows(&after_the_kill(entries()), &parts);
}

#[test]
fn the_page_needs_no_leader_and_no_log() {
    assert_shows(&without_quorum(entries()), &["No quorum. Writes fail.", "reaches 1 of 3 voters", "as of revision 4"]);
    let starting = || MemberState { name: "m3".to_owned(), is_starting: true, ..MemberState::default() };
    assert_shows(
        &snapshot(vec![silent(1), starting()], Vec::new()),
        &["m3 is reading its log.", "No other member answers."],
    );
    let leader = || answering(report(2, &[1, 2]));
    assert_shows(
        &snapshot(vec![leader(), starting()], entries()),
        &["Serving, but", "has been reading its log since 12:00:00"],
    );
    let cut_off = snapshot(vec![leader(), answering(report(3, &[3]))], entries());
    assert_shows(&cut_off, &["no further voter may fail", "This member, m3, is cut off"]);
}

#[test]
fn the_most_urgent_problem_comes_first() {
    let mut snapshot = connected(|leader| {
        leader.state_bytes = 8990;
        leader.members[0].connected = false;
        leader.backup = Some(BackupReport {
            reached: 5,
            unix_milliseconds: NOON,
            snapshots: 1,
            bytes: 1,
            ..BackupReport::default()
        });
        let ends = [("a", NOW + 9 * DAY), ("b", NOW + 31 * DAY), ("c", NOW - DAY)];
        leader.host.as_mut().unwrap().certificate_ends_unix_milliseconds =
            ends.map(|(key, end)| (key.to_owned(), end)).into();
    });
    snapshot.members[0].disconnected_since = Some(NOW - 600_000);
    snapshot.samples = vec![Sample { unix_milliseconds: NOW - 600_000, applied: 6, ..Sample::default() }];
    let expected = [
        (Tone::Failure, "A quota is full: quota.hard_bytes."),
        (Tone::Failure, "m1 is not connected (since 11:51:40)."),
        (Tone::Failure, "A certificate of m2 expired on 2026-02-28: c."),
        (Tone::Warning, "The backup of m2 lacks changes that are older than 10 minutes."),
        (Tone::Warning, "A certificate of m2 expires on 2026-03-10: a."),
        (Tone::Warning, "Every client that reaches h3:7281 is an operator, without authentication."),
    ];
    let found = tasks(&Input { anonymous_role: Role::Operator, ..input(&snapshot) });
    assert_eq!(found, expected.map(|(tone, sentence)| (tone, sentence.to_owned())));
    assert_shows(&snapshot, &["Serving, but some requests fail."]);
}

#[test]
fn a_problem_of_an_application_leaves_the_verdict_green_and_has_its_own_list() {
    let problem = Problem::critical("lost", "shards without a primary", "Start the workers.").with_count(6);
    let name = "sets".to_owned();
    let title = "Sets".to_owned();
    let summary = Summary::default().figure("sets", 1_u64).problem(problem);
    let protocols =
        vec![ProtocolReport { name, title, state: ProtocolState::Serving, connections: 1, summary, kinds: &[] }];
    let mut members = [1, 2, 3].map(|id| answering(report(id, &[1, 2, 3])));
    members[1].view = Some(ViewReport { member: "m2".to_owned(), problems: Vec::new(), protocols, ports: Vec::new() });
    let apart = r#"primary: 6</bdi><div class="quiet"><bdi>Start the workers."#;
    assert_shows(&snapshot(members.into(), entries()), &[r#"id="verdict" data-tone="well""#, "of-users", apart]);
}

#[test]
fn an_alarm_turns_the_verdict_red() {
    let problem = Problem::critical("alarms", "alarms", "Disarm them.").of_cluster().with_count(1);
    let summary = Summary::default().figure("keys", 1_u64).problem(problem);
    let name = "keys".to_owned();
    let title = "Keys".to_owned();
    let protocols =
        vec![ProtocolReport { name, title, state: ProtocolState::Serving, connections: 1, summary, kinds: &[] }];
    let mut members = [1, 2, 3].map(|id| answering(report(id, &[1, 2, 3])));
    members[1].view = Some(ViewReport { member: "m2".to_owned(), problems: Vec::new(), protocols, ports: Vec::new() });
    assert_shows(&snapshot(members.into(), entries()), &["Serving, but some requests fail."]);
}

#[test]
fn a_member_has_its_cores_and_its_resident_memory() {
    let busy = connected(|leader| {
        leader.host.as_mut().unwrap().cpu_millicores = Some(1540);
        leader.memory = Some(admin::MemoryReport { resident_bytes: Some(300 << 20), ..admin::MemoryReport::default() });
    });
    assert_shows(&busy, &[r#""CPU use (cores)">1.5<"#, r#""Memory">300 MiB<"#]);
}

#[test]
fn an_admin_address_is_judged_by_the_address_at_which_it_listens() {
    for (address, count) in [("127.0.0.1:7281", 0), ("0.0.0.0:7281", 1)] {
        let mut snapshot = connected(|_| {});
        let port = admin::ADMIN.to_owned();
        let address = address.to_owned();
        let ports = vec![admin::PortAccess { port, address, ..admin::PortAccess::default() }];
        snapshot.members[2].view =
            Some(ViewReport { member: "m3".to_owned(), problems: Vec::new(), protocols: Vec::new(), ports });
        assert_eq!(tasks(&Input { anonymous_role: Role::Operator, ..input(&snapshot) }).len(), count);
    }
}

#[test]
fn a_protocol_that_this_program_lacks_appears_as_text_and_without_subjects() {
    let hostile = "<img src=x>\u{202e}";
    let mut problem = Problem::warning("lost", hostile, hostile);
    problem.add(|| "secret".to_owned());
    let name = hostile.to_owned();
    let title = hostile.to_owned();
    let summary = Summary::default().figure("things", hostile).problem(problem);
    let protocols =
        vec![ProtocolReport { name, title, state: ProtocolState::Serving, connections: 1, summary, kinds: &[] }];
    let view = Some(ViewReport { member: "m2".to_owned(), problems: Vec::new(), protocols, ports: Vec::new() });
    let leader = Report { version: hostile.to_owned(), role: hostile.to_owned(), ..report(2, &[1, 2]) };
    let absent = MemberState { name: hostile.to_owned(), silence: Some(hostile.to_owned()), ..MemberState::default() };
    let snapshot = snapshot(vec![absent, MemberState { view, ..answering(leader) }], entries());
    for language in Language::ALL {
        let page = body(&Input { language, ..input(&snapshot) }).into_string();
        assert!(page.contains("things") && page.contains("&lt;img src=x&gt;"), "{page}");
        assert!(!page.contains("<img") && !page.contains('\u{202e}') && !page.contains("secret"), "{page}");
    }
}
