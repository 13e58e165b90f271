//! Tests of the voters that may fail. m1 leads, and m3 has just been restarted.

use super::*;

const COMMIT: u64 = 100;

/// The answer of a member that serves. The leader knows that m3 has the entries up to `matched`.
fn serving(id: u64, matched: u64) -> Answer {
    let example = Report::of(&crate::status::report_tests::leading());
    let member = |other: u64| MemberReport {
        id: other,
        name: format!("m{other}"),
        voter: true,
        connected: true,
        matched: (id == 1).then_some(if other == 3 { matched } else { COMMIT }),
        ..example.members[0].clone()
    };
    let name = format!("m{id}");
    let members = (1..=3).map(member).collect();
    let report =
        Report { id, name: name.clone(), leader: Some("m1".to_owned()), commit: COMMIT, members, ..example.clone() };
    let view = ViewReport { member: name.clone(), problems: Vec::new(), protocols: Vec::new(), ports: Vec::new() };
    Answer { source: Source { name, ..Source::default() }, report: Ok(report), view: Ok(view) }
}

#[test]
fn a_voter_that_starts_replaces_no_other_until_it_has_all_committed_entries() {
    let tolerated = |matched: u64, third: &Answer| {
        let answers = [serving(1, matched), serving(2, matched), third.clone()];
        Overview::of(&answers, &[]).unwrap().failures_tolerated
    };
    let ready = serving(3, 0);
    let starting = Answer { report: Err("503".to_owned()), view: Err("503".to_owned()), ..ready.clone() };
    let mut catching_up = ready.clone();
    catching_up.view.as_mut().unwrap().problems.push(Problem::warning(NOT_CAUGHT_UP, "", ""));

    for third in [&starting, &catching_up] {
        assert_eq!(tolerated(COMMIT - 1, third), 0);
        assert_eq!(tolerated(COMMIT, third), 1);
    }
    assert_eq!(tolerated(COMMIT - 1, &ready), 1, "under load, a healthy follower often lacks the newest entry");
}
