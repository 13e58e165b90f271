//! Tests of the page Backups, from plain values.

use admin::BackupReport;
use admin::archive::{Content, Moment, Span};

use super::*;
use crate::cluster::example::{NOON, NOW, answering, report, snapshot};
use crate::pages::load::answers::Failure;
use crate::query::Query;

/// Revisions 1 to 10 in the first ten seconds after noon, a gap, and revisions 20 to 30 in the seconds of those numbers.
fn archive() -> Archive {
    let moment = |revision| Moment { revision, unix_milliseconds: NOON + 1000 * revision };
    let span =
        |(start, end)| Span { ensemble_id: "0a".to_owned(), start: moment(start), end: moment(end), ..Span::default() };
    let spans = [(1, 10), (20, 30)].map(span).into();
    let content = Content { listed_unix_milliseconds: NOW, bytes: 2048, spans, ..Content::default() };
    Archive { folder: "/b/<i>'s".to_owned(), content: Some(content), ..Archive::default() }
}

fn answer(member: &str, archive: Option<Archive>, failure: Option<Failure>) -> MemberAnswer<ArchiveReport> {
    let report = ArchiveReport { member: member.to_owned(), archive };
    let report = failure.is_none().then(|| (Arc::new(report), Duration::ZERO));
    MemberAnswer { member: member.to_owned(), report, failure }
}

/// The page of a cluster whose m2 has this backup in its status.
fn page(answers: &[MemberAnswer<ArchiveReport>], backup: Option<(u64, Option<&str>)>) -> String {
    let backup = backup.map(|(reached, failing)| BackupReport {
        reached,
        unix_milliseconds: NOW - 4000,
        snapshots: 1,
        bytes: 1,
        failures: 0,
        failing: failing.map(str::to_owned),
        ..BackupReport::default()
    });
    let leader = admin::Report { backup, ..report(2, &[1, 2, 3]) };
    continuous(Language::English, answers, &snapshot(vec![answering(leader)], Vec::new())).into_string()
}

fn restore(query: &str) -> String {
    restore::answer(Language::English, &Query::parse(query.as_bytes()), &[("m2", &archive())]).into_string()
}

#[test]
fn a_backup_shows_its_state_its_spans_and_its_gaps() {
    let answers = [answer("m1", None, None), answer("m2", Some(archive()), None)];
    let shown = page(&answers, Some((9, None)));
    for part in ["has all changes", "4 s ago", "2 KiB", "1 to 10", "20 to 30", "Gaps: 1.", ">gap<", "/b/&lt;i&gt;"] {
        assert!(shown.contains(part), "{part} is missing in {shown}");
    }
    assert!(!shown.contains("[backup]") && !shown.contains("<i>"), "{shown}");
    assert!(page(&answers, Some((7, None))).contains("entries to write: 2"));
    assert!(page(&answers, Some((7, Some("no <room>")))).contains("no &lt;room&gt;"));
}

#[test]
fn the_page_claims_no_backup_only_for_the_members_that_answer() {
    let none = page(&[answer("m2", None, None)], None);
    assert!(none.contains("No member keeps") && none.contains("[backup]"), "{none}");
    let silent =
        page(&[answer("m1", None, Some(Failure::Silent("refused".to_owned()))), answer("m2", None, None)], None);
    assert!(silent.contains("No member that answers") && silent.contains("m1 does not answer"), "{silent}");
}

#[test]
fn a_moment_in_a_span_gets_its_command() {
    for (at, argument) in [
        ("", "30"),
        ("10", "10"),
        ("+20+", "20"),
        ("2026-03-01+12:00:05", "2026-03-01T12:00:05.000Z"),
        ("2026-03-01T14:00:21.5%2B02:00", "2026-03-01T12:00:21.500Z"),
        ("2026-03-01+12:00:10", "10"),
    ] {
        let line = format!("conclave restore --from '/b/&lt;i&gt;'\\''s' --ensemble 0a --at {argument} --config");
        let shown = restore(&format!("member=m2&at={at}"));
        assert!(shown.contains(&line), "{at}: {shown}");
    }
    assert_eq!(restore(""), "");
}

#[test]
fn any_other_moment_is_refused_with_the_nearest_ones() {
    for (query, parts) in [
        ("member=m2&at=11", &["before it: revision 10", "after it: revision 20"][..]),
        ("member=m2&at=2026-03-01+12:00:15", &["before it: revision 10", "after it: revision 20"]),
        ("member=m2&at=2026-03-01+12:00", &["after it: revision 1<"]),
        ("member=m2&at=31", &["before it: revision 30"]),
        ("member=m2&at=%3Cb%3E%ff", &["Invalid moment &lt;b&gt;"]),
        ("member=m2&cluster=0b", &["No backup of m2"]),
        ("member=m1", &["No backup of m1"]),
    ] {
        let shown = restore(query);
        assert!(parts.iter().all(|part| shown.contains(part)) && !shown.contains("--from"), "{query}: {shown}");
    }
}

#[test]
fn the_name_of_a_download_has_only_plain_characters() {
    assert_eq!(single::file_name("a\"\r\n/é", 7, true), "conclave-a------7-stale.snapshot");
}
