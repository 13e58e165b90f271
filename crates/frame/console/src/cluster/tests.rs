//! Tests of the kept answers, the diaries and the samples.

use node::{DiaryKind, Facts};

use super::example::{NOON, NOW, answering, entries, entry, report, silent, snapshot, under};
use super::samples::Counters;
use super::*;

#[test]
fn a_silent_member_keeps_its_status_but_does_not_speak_for_the_cluster() {
    let mut leader = answering(report(2, &[1, 2, 3]));
    let leader_of = |leader: &MemberState| {
        snapshot(vec![leader.clone(), answering(report(3, &[3]))], Vec::new()).overview.unwrap().leader
    };
    assert_eq!(leader_of(&leader).as_deref(), Some("m2"));
    assert_eq!(leader_of(&MemberState { answered: NOW - CURRENT_MILLISECONDS - 1, ..leader.clone() }), None);

    leader.note_status(Err(anyhow::anyhow!("refused")), NOW + 1);
    assert_eq!((leader.report.is_some(), leader.answered, leader_of(&leader)), (true, NOW, None));
    leader.note_status(Ok(report(2, &[1, 2, 3])), NOW);
    assert_eq!(leader_of(&leader).as_deref(), Some("m2"));
}

#[test]
fn a_member_that_has_not_answered_a_new_leader_does_not_lack_the_whole_log() {
    let mut leader = report(2, &[2, 3]);
    leader.commit = 12;
    leader.members[0].matched = Some(0);
    leader.members[2].matched = Some(0);
    let snapshot = snapshot(vec![silent(1), answering(leader)], Vec::new());
    assert_eq!(["m1", "m3"].map(|name| snapshot.entries_behind(name)), [Some(3), None]);
}

#[test]
fn an_older_view_does_not_keep_a_problem_that_has_ended() {
    let problems = admin::member_problems(&report(2, &[2]));
    assert!(!problems.is_empty());
    let view = Some(ViewReport { member: "m2".to_owned(), problems, protocols: Vec::new(), ports: Vec::new() });
    let members = [1, 2, 3].map(|id| MemberState { view: view.clone(), ..answering(report(id, &[1, 2, 3])) });
    assert!(snapshot(members.into(), Vec::new()).overview.unwrap().problems.is_empty());
}

#[test]
fn the_end_of_a_diary_is_taken_only_if_it_continues_the_known_entries() {
    let at = |times: &[u64]| {
        times.iter().map(|at| entry(*at, "m1", 1, DiaryKind::Vote, Facts::default())).collect::<Vec<_>>()
    };
    let mut diaries = Diaries::default();
    assert_eq!(diaries.update("m1", at(&[8, 9]), false), None);
    assert_eq!(diaries.update("m1", at(&[7, 8, 9]), true), Some(true));
    assert_eq!(diaries.update("m1", at(&[8, 9]), false), Some(false));
    assert_eq!(diaries.update("m1", at(&[9, 2]), false), Some(true), "the clock was set back");
    assert_eq!(diaries.update("m1", at(&[20, 21]), false), None);
    assert_eq!(diaries.timeline().entries, at(&[7, 8, 9, 2]));
    diaries.retain(|member| member != "m1");
    assert!(diaries.timeline().entries.is_empty());
}

#[test]
fn the_time_of_a_leader_ends_with_the_pre_vote_of_the_last_survivor() {
    let kinds = [(1, DiaryKind::Follower), (9, DiaryKind::Campaign)];
    let timeline = Timeline::new(kinds.map(|(at, kind)| entry(at, "m1", 2, kind, under(Some("m3")))).into());
    assert_eq!(timeline.leaderships[0].end, Some(NOON + 9));
}

#[test]
fn the_time_of_a_leader_follows_from_the_entries_of_its_followers() {
    let times = |entries| {
        let all = Timeline::new(entries).leaderships.into_iter();
        all.map(|one| (one.leader, one.start - NOON, one.end.map(|end| end - NOON))).collect::<Vec<_>>()
    };
    let expected = |end| vec![("m1".to_owned(), 400, Some(end)), ("m2".to_owned(), 60_004, None)];
    assert_eq!(times(entries()), expected(60_002));

    let mut crashed = entries();
    crashed.push(entry(90_000, "m2", 2, DiaryKind::Started, under(None)));
    assert_eq!(times(crashed), expected(60_002), "a start does not tell the time of a crash");

    let mut paused = entries();
    paused.insert(0, entry(400, "m1", 1, DiaryKind::Leader, under(Some("m1"))));
    paused.push(entry(80_000, "m1", 2, DiaryKind::StepDown, under(None)));
    assert_eq!(times(paused), expected(60_002), "the time without a leader stays");
}

#[test]
fn samples_hold_differences_and_cover_one_hour() {
    let mut samples = Samples::default();
    let start = Instant::now();
    for number in 0..800 {
        let counters = Counters {
            revision: (number < 799).then_some(7 * number),
            log_bytes: 100 * number,
            disconnected: Vec::from_iter((number != 790).then(|| "m1".to_owned())),
            ..Counters::default()
        };
        samples.add(start + Duration::from_secs(5 * number), number, counters);
    }
    let all = samples.all();
    let expected =
        Sample { unix_milliseconds: 80, milliseconds: 5000, revisions: 7, log_bytes: 100, ..Sample::default() };
    assert_eq!((all.len(), all[0], all[719].revisions), (720, expected, 0));
    assert_eq!((samples.disconnected_since("m1"), samples.disconnected_since("m2")), (Some(791), None));
}
