//! Tests of the page Why.

use node::{DiaryCause, DiaryEntry, DiaryKind, Facts};

use super::*;
use crate::cluster::example::{after_the_kill, entries, entry, under, without_quorum};

fn page(language: Language, snapshot: &Snapshot, query: &str) -> String {
    body(language, snapshot, &Query::parse(query.as_bytes())).into_string()
}

fn first_line(language: Language, snapshot: &Snapshot) -> String {
    let diaries = snapshot.diaries();
    sentences::statement(language, statements(&diaries, &snapshot.timeline.entries)[0], snapshot)
}

#[test]
fn the_cause_is_told_in_both_languages_without_the_diary_of_the_old_leader() {
    let snapshot = after_the_kill(entries());
    assert_eq!(
        Language::ALL.map(|language| first_line(language, &snapshot)),
        [
            "m2 took over from m1 at 12:01:00 (term 2). Cause: the connection to m1 broke 4 ms before.",
            "m2 于 12:01:00 接替 m1 成为领导者（任期 2）。原因：与 m1 的连接在 4 毫秒前断开。",
        ]
    );
    let page = page(Language::English, &snapshot, "");
    for part in ["granted by m2, m3; no answer from m1", "m1 does not answer, and its election log is missing here."] {
        assert!(page.contains(part), "{part} is missing in {page}");
    }
    assert!(
        first_line(Language::English, &without_quorum(entries()))
            .starts_with("There is no leader. The last one was m2")
    );
}

#[test]
fn a_lone_follower_names_its_last_leader() {
    let mut own: Vec<DiaryEntry> = entries().into_iter().filter(|entry| entry.member == "m3").collect();
    let expected = "There is no leader. The last one was m2, elected at 12:01:00 (term 2).";
    assert_eq!(first_line(Language::English, &without_quorum(own.clone())), expected);
    own[0] = entry(401, "m3", 1, DiaryKind::Leader, under(Some("m3")));
    assert_eq!(first_line(Language::English, &without_quorum(own)), expected, "it was the leader before m2");
}

#[test]
fn a_transfer_has_its_reason_and_that_of_an_older_version_stays_english() {
    let told = |cause| {
        let peer = |name: &str, facts: Facts| Facts { peer: Some(name.to_owned()), ..facts };
        let began = Facts { because: Some("slow disk".to_owned()), cause, ..Facts::default() };
        let entries = vec![
            entry(1, "m1", 1, DiaryKind::Transfer, peer("m2", began)),
            entry(2, "m2", 2, DiaryKind::Leader, peer("m1", under(Some("m2")))),
        ];
        first_line(Language::Chinese, &after_the_kill(entries))
    };
    assert!(told(Some(DiaryCause::SlowDisk)).ends_with("m1 移交了领导权（磁盘过慢，日志无法完成写入）。"));
    assert!(told(None).ends_with("m1 移交了领导权（slow disk）。"));
}

#[test]
fn the_filter_selects_by_member_and_kind() {
    let select = |query: &str| Filter::of(&Query::parse(query.as_bytes())).select(&entries()).matches;
    assert_eq!(["", "member=m3", "member=m3&kind=vote", "member=&kind=%ff", "member=m9"].map(select), [7, 4, 1, 7, 0]);
}

#[test]
fn the_pages_of_events_hold_each_entry_once() {
    let numbered = |number: u64| DiaryEntry {
        text: number.to_string(),
        ..entry(number / 7, "m2", 1, DiaryKind::Vote, Facts::default())
    };
    let entries: Vec<DiaryEntry> = (0..180).map(numbered).collect();
    let mut shown = Vec::new();
    let mut query = Some(String::new());
    let mut pages = 0;
    while let Some(next) = query {
        let events = Filter::of(&Query::parse(next.as_bytes())).select(&entries);
        query = events.next.map(|before| format!("before={before}"));
        shown.extend(events.groups.into_iter().map(|group| group.entry));
        pages += 1;
    }
    shown.reverse();
    assert_eq!((shown, pages), (entries, 4));
}

#[test]
fn markup_in_a_diary_stays_text() {
    let hostile = "<img src=x>\"\u{202e}\0";
    let facts = Facts {
        because: Some(hostile.to_owned()),
        peer: Some(hostile.to_owned()),
        no: [(hostile.to_owned(), hostile.to_owned())].into(),
        ..under(Some(hostile))
    };
    let of_kind = |kind| DiaryEntry { text: hostile.to_owned(), ..entry(70_000, hostile, 2, kind, facts.clone()) };
    let snapshot = after_the_kill(DiaryKind::ALL.map(of_kind).into());
    for language in Language::ALL {
        let page = page(language, &snapshot, "hours=%3Cimg");
        assert!(page.contains("&lt;img src=x&gt;"));
        assert!(!page.contains("<img") && !page.contains(['\u{202e}', '\0']), "{page}");
    }
}
