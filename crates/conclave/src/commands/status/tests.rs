//! Tests of the screen that the answers of three members give.

use admin::{ProtocolReport, ProtocolState, Report, ViewReport, member_problems};
use frontend::view::{Problem, Summary};
use serde_json::json;

use super::*;

/// The status of a member. m2 leads, and the members in `connected` reach each other.
pub(crate) fn report(id: u64, connected: &[u64]) -> Report {
    let has_quorum = connected.len() > 1;
    let member = |other: u64| {
        json!({
            "id": other, "name": format!("m{other}"), "peer": "", "voter": true, "connected": connected.contains(&other),
            "client": { "admin": format!("h{other}:7281"), "etcd": "" }, "priority": 0, "disk_full": false,
        })
    };
    let report = json!({
        "ensemble": "e", "name": format!("m{id}"), "id": id, "pid": 1, "version": "0.1.0", "term": 5,
        "role": if has_quorum && id == 2 { "leader" } else { "follower" }, "leader": has_quorum.then_some("m2"),
        "can_read": has_quorum, "can_commit": has_quorum, "commit": 7 + id.min(2), "applied": 7 + id.min(2), "revision": 4,
        "compacted": 0, "hash": "", "hash_at": 0, "state_bytes": 1536, "quota_soft_bytes": 8000, "quota_hard_bytes": 9000,
        "members": [member(1), member(2), member(3)], "changes": [], "diverged": false, "findings": [], "transfers": [],
        "scrub": admin::ScrubReport::default(), "protocol_bytes": {}, "protocol_history_bytes": {}, "protocol_quota_bytes": {},
    });
    serde_json::from_value(report).unwrap()
}

fn silent(id: u64) -> Answer {
    let source = Source { name: format!("m{id}"), ..Source::default() };
    Answer { source, report: Err("refused".to_owned()), view: Err("refused".to_owned()) }
}

fn without_view(id: u64, connected: &[u64]) -> Answer {
    Answer { report: Ok(report(id, connected)), view: Err("no view".to_owned()), ..silent(id) }
}

/// A member that has a protocol which this program does not know.
fn answer(id: u64, connected: &[u64], summary: Summary) -> Answer {
    let name = "other".to_owned();
    let title = "Other".to_owned();
    let protocol = ProtocolReport { name, title, state: ProtocolState::Serving, connections: id, summary, kinds: &[] };
    let problems = member_problems(&report(id, connected));
    Answer {
        view: Ok(ViewReport { member: format!("m{id}"), problems, protocols: vec![protocol], ports: Vec::new() }),
        ..without_view(id, connected)
    }
}

fn screen(answers: &[Answer]) -> String {
    text::screen(&Overview::of(answers, FRONT_ENDS).unwrap(), true, Style::for_stream(false))
}

#[test]
fn figures_and_problems_are_from_the_most_current_member_and_local_problems_add_up() {
    let summary = |number: u64, kind| {
        let mut lost = Problem::critical(kind, "lost things", "Find them.");
        (0..number).for_each(|_| lost.add(|| "a'\x1b[2J".to_owned()));
        let slow = Problem::warning("slow", "slow clients", "Wait.").with_count(number).local();
        Summary::default().figure("all_things", number).problem(slow).problem(lost)
    };
    let answers = [answer(1, &[1, 2], summary(1, "outdated")), answer(2, &[1, 2], summary(4, "lost")), silent(3)];
    let expected = r"e: m2 leads in term 5, at revision 4. No voter may fail.

critical  other: lost things: 4 (a'\u{1b}[2J, a'\u{1b}[2J, a'\u{1b}[2J, …)
          Find them. See: conclave why 'other/a'\''\u{1b}[2J'
warning   members that are not connected: 1 (m3)
          Start them, or check the network.
warning   other: slow clients: 5, on m1, m2
          Wait.

MEMBER  ROLE         BEHIND  DATA     VERSION  ADMIN
m1      follower     1       1.5 KiB  0.1.0    h1:7281
m2      leader       0       1.5 KiB  0.1.0    h2:7281
m3      unreachable  -       -        -        h3:7281
m3: refused

PROTOCOL  CONNECTIONS  DATA  HISTORY  SUMMARY
etcd      -            -     -        unknown: no member that serves it gives a summary
other     3            -     -        all things 4
";
    assert_eq!(screen(&answers), expected);
}

#[test]
fn members_whose_view_fails_show_their_own_problems() {
    let all = [1, 2, 3];
    let mixed = screen(&[answer(1, &all, Summary::default().figure("things", 2)), without_view(2, &all), silent(3)]);
    for part in ["m2 leads", "1 voter may fail", "\nm2: no view\n", "things 2\n", "does not answer: 1 (m3)"] {
        assert!(mixed.contains(part), "{part:?} is missing in\n{mixed}");
    }
    let cut_off = screen(&[without_view(1, &[1]), without_view(2, &[2]), silent(3)]);
    for part in [
        "no quorum for writes in term 5. The figures are from m2",
        "members that cannot commit writes: 2, on m1, m2",
        "Start the stopped members, and check the network and the disks.",
    ] {
        assert!(cut_off.contains(part), "{part:?} is missing in\n{cut_off}");
    }
    assert!(Overview::of(&[silent(1)], FRONT_ENDS).is_none());
}

#[test]
fn members_of_two_ensembles_are_refused() {
    assert!(overview::check_one_ensemble(&[without_view(1, &[1]), without_view(2, &[2]), silent(3)]).is_ok());
    let stranger = Answer { report: Ok(Report { ensemble: "other".to_owned(), ..report(2, &[2]) }), ..silent(2) };
    let error = overview::check_one_ensemble(&[without_view(1, &[1]), stranger]).unwrap_err().to_string();
    assert!(error.contains(r#"{"e", "other"}"#), "{error}");
}

#[test]
fn members_that_the_configuration_file_lacks_are_asked_too() {
    let names = overview::unasked(&[without_view(1, &[1, 2]), silent(3)]).into_iter().map(|source| source.name);
    assert_eq!(names.collect::<Vec<_>>(), ["m2"]);
}

#[test]
fn a_stalled_voter_does_not_count_and_a_link_between_followers_is_named() {
    let mut answers = [without_view(1, &[1, 2]), without_view(2, &[1, 2, 3]), without_view(3, &[2, 3])];
    let finding = admin::FindingReport { kind: "stalled_disks".into(), member: "m3".into(), subject: "m3".into() };
    for answer in &mut answers[1..] {
        answer.report.as_mut().unwrap().findings.push(finding.clone());
    }
    let screen = screen(&answers);
    for line in ["No voter may fail", "finishes no sync: 1 (m3)\n", "running members: 1 (m1 to m3)\n"] {
        assert!(screen.contains(line), "{screen}");
    }
}

#[test]
fn the_screen_shows_what_holds_memory_and_disk() {
    let memory = admin::MemoryReport {
        resident_bytes: Some(5 << 20),
        limit_bytes: None,
        quota_source: node::QuotaSource::Setting,
        history_bytes: 7,
        log_bytes: 8,
        client_bytes: 9,
    };
    let disk = node::DiskUsage {
        largest_snapshot_bytes: 0,
        log_bytes: 1,
        snapshot_bytes: 2,
        reserve_bytes: 3,
        free_bytes: 4,
        set_aside_bytes: 5,
        has_diverged_state: false,
    };
    let mut report = Report { memory: Some(memory), disk: Some(disk), ..report(2, &[1, 2]) };
    report.protocol_history_bytes.insert("etcd".to_owned(), 7);
    let shown = screen(&[without_view(1, &[1, 2]), Answer { report: Ok(report), ..silent(2) }]);
    let expected = "
MEMORY  RESIDENT  LIMIT  DATA     HISTORY  LOG  CLIENTS
m2      5 MiB     -      1.5 KiB  7 B      8 B  9 B

DISK  LOG  SNAPSHOTS  RESERVE  FREE  SET ASIDE
m2    1 B  2 B        3 B      4 B   5 B
";
    assert!(shown.contains(expected) && shown.contains("\netcd      -            -     7 B "), "{shown}");
}

#[test]
fn a_member_tells_its_own_zone_and_the_others_tell_that_of_a_silent_one() {
    let telling = |id, zones: &[(&str, &str)]| {
        let zones = zones.iter().map(|(name, zone)| ((*name).to_owned(), (*zone).to_owned())).collect();
        let host = Some(admin::HostReport { zones, ..admin::HostReport::default() });
        Answer { report: Ok(Report { host, ..report(id, &[1, 2]) }), ..without_view(id, &[1, 2]) }
    };
    let leader = telling(2, &[("m1", "outdated"), ("m2", "b"), ("m3", "a\x1b")]);
    let shown = screen(&[telling(1, &[("m1", "b")]), leader.clone(), silent(3)]);
    assert!(shown.contains("zones whose loss takes the quorum: 1 (b: 2 of 3 voters)"), "{shown}");
    assert!(shown.contains("MEMBER  ZONE") && shown.contains("m3      a") && !shown.contains('\x1b'), "{shown}");
    assert!(!screen(&[without_view(1, &[1, 2]), leader, silent(3)]).contains("takes the quorum"));
}

#[test]
fn accounts_and_cas_that_differ_are_a_problem_and_own_certificates_are_not() {
    let member = |id: u64, accounts: &str, authority: &str| {
        let fingerprints = [("tls.certificate", id.to_string()), ("tls.client_authorities", authority.to_owned())];
        let host = Some(admin::HostReport {
            account_checksums: [("admin.operators_file".to_owned(), accounts.to_owned())].into(),
            certificate_fingerprints: fingerprints.map(|(key, value)| (key.to_owned(), value)).into(),
            ..admin::HostReport::default()
        });
        Answer { report: Ok(Report { host, ..report(id, &[1, 2, 3]) }), ..without_view(id, &[1, 2, 3]) }
    };
    let equal = screen(&[member(1, "A", "X"), member(2, "A", "X"), without_view(3, &[1, 2, 3])]);
    assert!(equal.contains("1970-01-01  m1, m2\n") && equal.contains("No open problems"), "{equal}");
    let shown = screen(&[member(1, "A", "Y"), member(2, "A", "X"), member(3, "B", "X")]);
    assert!(shown.contains("2 (admin.operators_file: m1 = m2 ≠ m3, tls.client_authorities: m1 ≠ m2 = m3)"), "{shown}");
}

#[test]
fn settings_are_compared_between_the_members_of_one_version() {
    let member = |id: u64, version: &str, keys: &[&str]| {
        let setting_checksums = Some(keys.iter().map(|key| ((*key).to_owned(), "A".to_owned())).collect());
        let host = Some(admin::HostReport { setting_checksums, ..admin::HostReport::default() });
        let report = Ok(Report { host, version: version.to_owned(), ..report(id, &[1, 2, 3]) });
        Answer { report, ..without_view(id, &[1, 2, 3]) }
    };
    let with_third = |third| screen(&[member(1, "0.1.0", &["a.key"]), member(2, "0.1.0", &["a.key"]), third]);
    let shown = with_third(member(3, "0.1.0", &[]));
    assert!(shown.contains("settings that differ between members: 1 (a.key: m1 = m2 ≠ m3)"), "{shown}");
    for third in [member(3, "0.1.0", &["a.key"]), member(3, "0.2.0", &["b.key"]), without_view(3, &[1, 2, 3])] {
        let shown = with_third(third);
        assert!(shown.contains("No open problems"), "{shown}");
    }
}

#[test]
fn a_disk_without_room_for_two_log_files_and_snapshots_is_a_problem() {
    for (free, is_problem) in [(5071, true), (5072, false)] {
        let host = admin::HostReport { disk_free_bytes: Some(free), segment_bytes: Some(1000), ..Default::default() };
        let problems = member_problems(&Report { host: Some(host), ..report(1, &[1, 2, 3]) });
        assert_eq!(problems.iter().any(|problem| problem.kind == "disk_nearly_full"), is_problem, "{free}");
    }
}

#[test]
fn a_cause_in_words_gets_no_advice_to_ask_why() {
    let mut problem =
        Problem { lists_causes: true, ..Problem::warning("refused", "refused logins", "Check the keys.") };
    problem.add(|| "no key fits".to_owned());
    let shown = screen(&[answer(2, &[1, 2, 3], Summary::default().figure("things", 1_u64).problem(problem))]);
    assert!(shown.contains("(no key fits)") && !shown.contains("conclave why"), "{shown}");
}

#[test]
fn refusals_add_up_by_limit_with_the_clients_of_all_members() {
    let answers = [(1, "a.key"), (2, "b.key"), (3, "a.key")].map(|(id, limit)| {
        let mut problem = Problem::warning("limit_refusals", limit, "Raise it.").local();
        problem.limit = Some(limit.to_owned());
        problem.add(|| format!("10.0.0.{id}"));
        answer(id, &[1, 2, 3], Summary::default().problem(problem))
    });
    let shown = screen(&answers);
    for line in ["a.key: 2 (last clients: 10.0.0.1, 10.0.0.3), on m1, m3", "b.key: 1 (last clients: 10.0.0.2), on m2"] {
        assert!(shown.contains(line), "{shown}");
    }
}
