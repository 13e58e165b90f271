//! Tests of the page Timeline with plain values.

use frontend::security::audit::RecentLines;

use super::*;
use crate::cluster::example::{NOON, NOW, after_the_kill, entries};
use crate::pages::load::answers::{Failure, MemberAnswer};
use crate::query::Query;

const HOSTILE: &str = "<img src=x>\u{202e}";

fn answer(member: &str, recent: Option<RecentLines>, failure: Option<Failure>) -> MemberAnswer<AuditReport> {
    let report = AuditReport { member: member.to_owned(), started_unix_milliseconds: NOON, recent };
    let report = failure.is_none().then(|| (Arc::new(report), Duration::ZERO));
    MemberAnswer { member: member.to_owned(), report, failure }
}

fn page(language: Language, query: &str) -> String {
    let filter = Filter::of(language, &Query::parse(query.as_bytes())).unwrap();
    let line = |protocol: &str, user: &str, operation: &str| AdminLine {
        unix_milliseconds: NOW,
        protocol: protocol.to_owned(),
        user: user.to_owned(),
        operation: operation.to_owned(),
        subjects: vec![user.to_owned()],
        ..AdminLine::default()
    };
    let lines = vec![line("admin", "ann", BACKUP_OPERATION), line("store", HOSTILE, HOSTILE)];
    let answers = [
        answer("m1", None, Some(Failure::Silent(HOSTILE.to_owned()))),
        answer("m2", Some(RecentLines { lines, evicted_until: [("store".to_owned(), NOON)].into() }), None),
        answer("m3", None, None),
    ];
    let mut found = Found::new(language, &filter, NOW);
    gather_diaries(&mut found, &after_the_kill(entries()), &filter);
    audit::gather(&mut found, &answers, &filter);
    let decision = |()| Event::Decision { source: ("store", "Store"), texts: [HOSTILE; 4].map(str::to_owned) };
    found.events.offer(FIRST_LOG, [(NOON, ())].into_iter(), |()| true, decision);
    html! { (filter.form(language, &[])) (results(found, &filter, &TopFolders::default())) }.into_string()
}

#[test]
fn the_timeline_names_each_member_whose_events_may_be_missing() {
    let page = page(Language::English, "");
    for part in [
        "the election log of m1 may be missing",
        "Administrative changes on m1 may be missing",
        "m2 remembers administrative changes since its start at 2026-03-01 12:00:00",
        "m2 has forgotten the administrative changes through store",
        "m3 records no administrative changes",
    ] {
        assert!(page.contains(part), "{part} is missing in {page}");
    }
    assert!(page.find("By ann").unwrap() < page.find("leader at 60004").unwrap(), "the newest event comes first");
}

#[test]
fn a_search_finds_a_backup_and_a_source_has_only_its_own_lines() {
    let found = page(Language::English, "find=BACKUP");
    assert!(found.contains("By ann") && !found.contains("By &lt;") && !found.contains("leader at"), "{found}");
    let found = page(Language::English, "source=store");
    assert!(!found.contains("By ann") && found.contains("By &lt;"), "{found}");
}

#[test]
fn the_texts_of_users_stay_text_in_the_timeline() {
    for language in Language::ALL {
        let page = page(language, "find=%3Cimg%20src=x%3E%E2%80%AE");
        assert!(page.contains("&lt;img") && !page.contains("<img") && !page.contains('\u{202e}'), "{page}");
    }
}
