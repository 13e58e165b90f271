//! Tests of the report on diaries: the merge, the answer and the page.

use admin::Report;
use admin::source::{Source, check_identity};
use admin::why::{EventGroup, MemberDiary, Origin, answer, group, merge};
use node::{DiaryEntry, DiaryKind, DiskFacts, Facts, PeerFacts};

use super::show;
use crate::terminal::Style;

/// 2026-03-01 12:00:00 UTC.
const NOON: u64 = 1_772_366_400_000;

fn entry(at: u64, member: &str, term: u64, kind: DiaryKind, text: &str) -> DiaryEntry {
    let facts = Facts::default();
    DiaryEntry { unix_milliseconds: NOON + at, member: member.into(), term, kind, text: text.into(), facts }
}

fn leader(at: u64, member: &str, term: u64, text: &str, facts: Facts) -> DiaryEntry {
    let because = text.split_once(": ").map(|(_, because)| because.to_owned());
    DiaryEntry { facts: Facts { because, ..facts }, ..entry(at, member, term, DiaryKind::Leader, text) }
}

fn report(name: &str, term: u64, leader: Option<&str>) -> Report {
    Report {
        ensemble: "e".into(),
        name: name.into(),
        id: 1,
        pid: 1,
        version: String::new(),
        role: "follower".into(),
        term,
        leader: leader.map(str::to_owned),
        can_read: true,
        can_commit: true,
        commit: 0,
        applied: 0,
        revision: 0,
        compacted: 0,
        hash: String::new(),
        hash_at: 0,
        state_bytes: 0,
        diverged: false,
        data_loss: None,
        obstacle: None,
        stop: None,
        upgrade_finishes_unix_milliseconds: None,
        findings: Vec::new(),
        transfers: Vec::new(),
        scrub: admin::ScrubReport::default(),
        backup: None,
        shortage: None,
        quota_soft_bytes: 200,
        quota_hard_bytes: 400,
        protocol_history_bytes: [].into(),
        memory: None,
        disk: None,
        protocol_bytes: [].into(),
        protocol_quota_bytes: [].into(),
        members: Vec::new(),
        changes: Vec::new(),
        host: None,
    }
}

fn answering(name: &str, term: u64, leader: Option<&str>, entries: Vec<DiaryEntry>) -> MemberDiary {
    let report = Some(report(name, term, leader));
    MemberDiary { name: name.into(), origin: Origin::Answer, problem: None, report, entries }
}

fn silent(name: &str, entries: Vec<DiaryEntry>) -> MemberDiary {
    let problem = Some("cannot connect to 127.0.0.1:1".to_owned());
    MemberDiary { name: name.into(), origin: Origin::Files, problem, report: None, entries }
}

/// m1 led and was killed; m2 took over with the vote of m3.
fn after_a_kill() -> Vec<MemberDiary> {
    use DiaryKind as Kind;
    let names = |names: &[&str]| names.iter().map(|&name| name.to_owned()).collect::<Vec<_>>();
    let first = Facts { yes: names(&["m1", "m2", "m3"]), took_milliseconds: Some(9), ..Facts::default() };
    let second = Facts {
        peer: Some("m1".into()),
        lost_milliseconds_ago: Some(3),
        silent_milliseconds: Some(41),
        took_milliseconds: Some(11),
        yes: names(&["m2", "m3"]),
        silent: names(&["m1"]),
        disk: Some(DiskFacts { newest_microseconds: 840, worst_microseconds: 12_100, waiting_microseconds: None }),
        peers: [
            ("m1".to_owned(), PeerFacts { heard_milliseconds_ago: Some(41), ..PeerFacts::default() }),
            (
                "m3".to_owned(),
                PeerFacts { connected: true, round_trip_microseconds: Some(310), ..PeerFacts::default() },
            ),
        ]
        .into(),
        ..Facts::default()
    };
    let lost = "lost the connection to the leader m1";
    vec![
        silent(
            "m1",
            vec![
                entry(0, "m1", 0, Kind::Started, "started as a follower in term 0; its log is empty"),
                leader(400, "m1", 1, "leads term 1: there was no leader; elected in 9 ms by 3 of 3", first),
            ],
        ),
        answering(
            "m2",
            2,
            Some("m2"),
            vec![
                entry(1, "m2", 0, Kind::Started, "started as a follower in term 0; its log is empty"),
                entry(402, "m2", 1, Kind::Follower, "follows m1 in term 1"),
                entry(60_000, "m2", 1, Kind::ConnectionLost, lost),
                entry(
                    60_001,
                    "m2",
                    2,
                    Kind::Campaign,
                    "starts an election in term 2: m1's connection was lost 1 ms ago",
                ),
                leader(
                    60_003,
                    "m2",
                    2,
                    "leads term 2: m1's connection was lost 3 ms ago; elected in 11 ms by 2 of 3",
                    second,
                ),
            ],
        ),
        answering(
            "m3",
            2,
            Some("m2"),
            vec![
                entry(3, "m3", 0, Kind::Started, "started as a follower in term 0; its log is empty"),
                entry(402, "m3", 1, Kind::Follower, "follows m1 in term 1"),
                entry(59_999, "m3", 1, Kind::ConnectionLost, lost),
                entry(60_001, "m3", 2, Kind::Vote, "grants m2 its vote for term 2"),
                entry(60_004, "m3", 2, Kind::Follower, "follows m2 in term 2"),
            ],
        ),
    ]
}

fn merged(diaries: &[MemberDiary]) -> Vec<DiaryEntry> {
    merge(diaries.iter().map(|diary| diary.entries.clone()))
}

fn answered(diaries: &[MemberDiary], at: u64) -> Vec<String> {
    answer(diaries, &merged(diaries), NOON + at)
}

#[test]
fn the_page_after_a_kill() {
    let diaries = after_a_kill();
    let entries = merged(&diaries);
    let answer = answer(&diaries, &entries, NOON + 252_003);
    let page = show::page(&answer, &group(entries), 100, Style::for_stream(false));
    let golden = "\
Why did the leader change last?
  m2 leads since 12:01:00.003 (term 2, for 3 min 12 s). It took over from m1. Cause: the connection to m1 broke 3 ms before.
  Elected in 11 ms. Votes: m2, m3; no answer: m1.
  At that moment: disk sync 0.8 ms, recent maximum 12.1 ms; m1 not connected, heard 41 ms ago; round trip to m3 0.3 ms.
  m1 is not reachable; its election log on disk ends at 12:00:00.400.

Events (all; times in UTC)
2026-03-01
  12:00:00.000  m1, m2, m3  started          started as a follower in term 0; its log is empty
  12:00:00.400  m1          leader           leads term 1: there was no leader; elected in 9 ms by 3 of 3
  12:00:00.402  m2, m3      follower         follows m1 in term 1
  12:00:59.999  m2, m3      connection lost  lost the connection to the leader m1
  12:01:00.001  m2          campaign         starts an election in term 2: m1's connection was lost 1 ms ago
  12:01:00.001  m3          vote             grants m2 its vote for term 2
  12:01:00.003  m2          leader           leads term 2: m1's connection was lost 3 ms ago; elected in 11 ms by 2 of 3
                                             disk sync 0.8 ms, recent maximum 12.1 ms; m1 not connected, heard 41 ms ago; round trip to m3 0.3 ms
  12:01:00.004  m3          follower         follows m2 in term 2
";
    assert_eq!(page, golden);
}

#[test]
fn control_characters_of_a_diary_do_not_reach_the_terminal() {
    let text = "broker set \u{1b}[2J\nx has a master";
    let moments = group(vec![entry(0, "m1", 1, DiaryKind::Protocol, text)]);
    let page = show::page(&[text.to_owned()], &moments, 1, Style::for_stream(false));
    assert_eq!(page.matches("broker set \\u{1b}[2J\\nx has a master\n").count(), 2, "{page}");
}

#[test]
fn only_the_newest_are_shown_if_so_asked_and_a_new_day_is_named() {
    let early = entry(0, "m1", 1, DiaryKind::Vote, "grants m2 its vote for term 1");
    let late = entry(43_200_000, "m1", 2, DiaryKind::Vote, "grants m2 its vote for term 2");
    let moments = group(vec![early.clone(), early, late]);
    let page = show::page(&["An answer.".to_owned()], &moments, 2, Style::for_stream(false));
    let golden = "\
Why did the leader change last?
  An answer.

Events (the last 2 of 3; times in UTC)
2026-03-01
  12:00:00.000  m1  vote  grants m2 its vote for term 1
2026-03-02
  00:00:00.000  m1  vote  grants m2 its vote for term 2
";
    assert_eq!(page, golden);
}

#[test]
fn what_ended_the_time_of_the_leader_before_is_told_in_its_own_words() {
    use DiaryKind as Kind;
    let cases = [
        (Kind::StepDown, "lost leadership, term 1: transferred leadership to m2: requested", None),
        (Kind::Fatal, "stops by itself: the log failed: no space", None),
        (Kind::Paused, "paused for 5123 ms", None),
        (
            Kind::Started,
            "started as a follower in term 1",
            Some("m1 restarted at 12:01:05.000 after a crash or a kill."),
        ),
    ];
    for (kind, text, told) in cases {
        let mut diaries = after_a_kill();
        diaries[0].entries.push(entry(65_000, "m1", 1, kind, text));
        diaries[0].entries.push(entry(65_001, "m1", 2, Kind::StepDown, "lost leadership: later"));
        let told = told.map_or_else(|| format!("Election log of m1 at 12:01:05.000: {text}."), str::to_owned);
        assert!(answered(&diaries, 70_000).contains(&told), "{told}\n{:#?}", answered(&diaries, 70_000));
    }
}

#[test]
fn a_transfer_is_told_with_its_reason() {
    let mut diaries = after_a_kill();
    let peer = |name: &str| Facts { peer: Some(name.to_owned()), ..Facts::default() };
    let because = |why: &str| Facts { because: Some(why.to_owned()), ..peer("m2") };
    let stalled = "slow disk: the log finishes no write";
    let text = format!("transfers leadership to m2: {stalled}; 2 times by now");
    let began = DiaryEntry { facts: because(stalled), ..entry(59_000, "m1", 1, DiaryKind::Transfer, &text) };
    diaries[0].entries.push(began);
    // Whoever hears of the later term by another than the successor gives the transfer up, though it succeeds.
    let lost = "it lost leadership";
    let text = format!("leadership transfer to m2 failed ({stalled}): {lost}");
    let given_up = DiaryEntry { facts: because(lost), ..entry(60_002, "m1", 1, DiaryKind::TransferFailed, &text) };
    diaries[0].entries.push(given_up);
    let last = diaries[1].entries.pop().expect("the election");
    diaries[1].entries.push(leader(60_003, "m2", 2, "leads term 2: m1 transferred leadership", peer("m1")));
    let first = &answered(&diaries, 70_000)[0];
    assert!(
        first
            .ends_with("It took over from m1. Cause: m1 transferred leadership: slow disk: the log finishes no write."),
        "{first}"
    );
    // Without the diary of m1 it is still told who handed over.
    diaries[0].entries.clear();
    diaries[1].entries.retain(|entry| entry.term != last.term || entry.kind == DiaryKind::Leader);
    assert!(answered(&diaries, 70_000)[0].ends_with("Cause: m1 transferred leadership."));
}

#[test]
fn without_a_leader_it_is_told_who_cannot_be_elected_and_who_is_silent() {
    let mut diaries = after_a_kill();
    diaries.remove(0);
    diaries.push(silent("m1", Vec::new()));
    let cause = "lost leadership, term 2: lost the quorum: contact to 1 of 3 voters";
    diaries[0].entries.push(entry(63_000, "m2", 2, DiaryKind::StepDown, cause));
    let failed = "timed out in the pre-vote for term 3; votes: m3; no answer: m1 and m2";
    diaries[1].entries.push(entry(64_000, "m3", 2, DiaryKind::PreVoteFailed, failed));
    diaries[1].report = Some(report("m3", 2, None));
    diaries[0].report = None;
    assert_eq!(
        answered(&diaries, 70_000),
        [
            "No leader. The last one was m2, elected at 12:01:00.003 (term 2).",
            "Election log of m2 at 12:01:03.000: lost leadership, term 2: lost the quorum: contact to 1 of 3 voters.",
            "m3 is not elected: at 12:01:04.000 it timed out in the pre-vote for term 3; votes: m3; no answer: m1 and m2.",
            "m2 is not reachable; its election log on disk ends at 12:01:03.000.",
            "m1 is not reachable; its election log is not available.",
        ]
    );
}

#[test]
fn a_leader_of_whom_no_diary_tells_is_named_all_the_same() {
    let diaries = [answering("m3", 7, Some("m9"), vec![leader(0, "m3", 5, "leads term 5: x", Facts::default())])];
    let told = "m9 leads in term 7. The election logs do not contain its election.";
    assert_eq!(answered(&diaries, 10)[0], told);
    assert_eq!(answered(&[], 0), ["The election logs contain no election."]);
}

/// The diary of m1, which led term 1 and then followed m2.
fn led_then_followed() -> Vec<DiaryEntry> {
    let facts = Facts { leader: Some("m2".into()), ..Facts::default() };
    vec![
        leader(0, "m1", 1, "leads term 1: there was no leader", Facts::default()),
        DiaryEntry { facts: facts.clone(), ..entry(1000, "m1", 2, DiaryKind::Follower, "follows m2 in term 2") },
        DiaryEntry { facts, ..entry(2000, "m1", 2, DiaryKind::Campaign, "starts a pre-vote") },
    ]
}

#[test]
fn a_follower_names_the_last_leader_whose_diary_is_missing() {
    for entries in [led_then_followed(), led_then_followed().split_off(1)] {
        assert_eq!(
            answered(&[answering("m1", 2, None, entries.clone())], 5000),
            ["No leader. The last one was m2, elected at 12:00:01.000 (term 2)."]
        );
        assert_eq!(
            answered(&[answering("m1", 2, Some("m2"), entries.clone())], 5000),
            ["m2 leads in term 2. The election logs do not contain its election."]
        );
        assert_eq!(
            answered(&[silent("m1", entries)], 5000)[0],
            "m2 was elected last, at 12:00:01.000 (term 2). No member answers, so the present leader is unknown."
        );
    }
}

#[test]
fn a_leader_names_a_predecessor_whose_diary_is_missing() {
    let mut entries = led_then_followed();
    entries.push(leader(2001, "m1", 3, "leads term 3: no contact to m2", Facts::default()));
    let answer = answered(&[answering("m1", 3, Some("m1"), entries)], 5000);
    assert!(answer[0].ends_with("It took over from m2. Cause: no contact to m2."), "{answer:?}");
}

#[test]
fn nobodys_story_runs_backwards_and_causes_come_before_what_follows() {
    use DiaryKind as Kind;
    let order = |diaries: Vec<Vec<(u64, &str, Kind)>>| {
        let diaries = diaries.into_iter().map(|diary| {
            let entries = diary.into_iter().map(|(at, text, kind)| entry(at, "m", 1, kind, text));
            entries.collect::<Vec<_>>()
        });
        merge(diaries).into_iter().map(|entry| entry.text).collect::<Vec<_>>()
    };
    let voter = vec![(5, "vote", Kind::Vote), (5, "follow", Kind::Follower)];
    let candidate = vec![(5, "campaign", Kind::Campaign), (5, "tally", Kind::Tally), (5, "lead", Kind::Leader)];
    let expected = ["campaign", "vote", "tally", "lead", "follow"];
    assert_eq!(order(vec![voter.clone(), candidate.clone()]), expected);
    assert_eq!(order(vec![candidate, voter]), expected);
    let clock_set_back = vec![(9, "first", Kind::Vote), (2, "second", Kind::Vote)];
    assert_eq!(order(vec![clock_set_back, vec![(4, "other", Kind::Vote)]]), ["other", "first", "second"]);
}

#[test]
fn the_same_seen_by_several_is_one_line_the_same_seen_twice_is_two() {
    let lost = |at, member| entry(at, member, 1, DiaryKind::ConnectionLost, "lost the connection to m1");
    let moments = group(vec![lost(0, "m3"), lost(5, "m2"), lost(10, "m2"), lost(9_000, "m3")]);
    let members = |moment: &EventGroup| moment.members.join(" ");
    assert_eq!(moments.iter().map(members).collect::<Vec<_>>(), ["m2 m3", "m2", "m3"]);
}

#[test]
fn scripts_get_the_answer_the_sources_and_the_facts() {
    let diaries = after_a_kill();
    let entries = merged(&diaries);
    let json = show::json(&answered(&diaries, 70_000), &diaries, &entries, 2);
    let story: serde_json::Value = serde_json::from_str(&json).unwrap();
    assert!(story["answer"][0].as_str().unwrap().starts_with("m2 leads since"));
    assert_eq!(story["members"][0]["diary"], "files");
    assert_eq!(story["members"][0]["problem"], "cannot connect to 127.0.0.1:1");
    assert_eq!(story["entries"].as_array().unwrap().len(), 2);
    assert_eq!(story["entries"][0]["kind"], "leader");
    assert_eq!(story["entries"][0]["facts"]["peers"]["m3"]["round_trip_microseconds"], 310);
}

#[test]
fn whoever_has_the_address_by_now_is_not_taken_for_the_member() {
    let asked = |name: &str, ensemble: Option<&str>| {
        let ensemble = ensemble.map(str::to_owned);
        let source = Source { name: name.into(), admin: "h:1".into(), ensemble, ..Source::default() };
        check_identity(&source, &report("m2", 1, None)).map_err(|problem| problem.to_string())
    };
    assert_eq!(asked("m2", Some("e")), Ok(()));
    assert_eq!(asked("h:1", None), Ok(()), "only the address was known");
    let another = Err("address mismatch: h:1 belongs to member m2 of cluster e".to_owned());
    assert_eq!(asked("m1", Some("e")), another);
    assert_eq!(asked("m2", Some("another")), another);
}

#[test]
fn an_event_of_a_protocol_is_told_once_however_many_members_wrote_it() {
    let told = |at, member: &str, text: &str| entry(at, member, 2, DiaryKind::Protocol, text);
    let entries = [told(1, "m1", "sees a"), told(2, "m2", "sees a"), told(3, "m2", "sees b")];
    let lines = answer(&[], &entries, NOON + 10);
    assert_eq!(lines.last().map(String::as_str), Some("m1 at 12:00:00.001: sees a."));
    assert_eq!(lines.iter().filter(|line| line.contains("sees")).count(), 2);
}
