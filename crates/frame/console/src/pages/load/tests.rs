//! Tests of both pages, made from plain reports.

use std::sync::Arc;
use std::time::Duration;

use admin::activity::{
    ClientsQuery, ConnectionLine, EntryLine, Grouping, Measure, Outcome, ProtocolShare, SlowLine, SlowReport, Talker,
    TalkersReport, Totals,
};
use node::Counts;

use super::answers::{Failure, MemberAnswer};
use super::{clients, slow, sums};
use crate::query::Query;
use crate::words::Language;

const HOSTILE: &str = "<script>\"'&\u{202e}\0";

fn answered<T>(member: &str, report: T) -> MemberAnswer<T> {
    MemberAnswer { member: member.to_owned(), report: Some((Arc::new(report), Duration::ZERO)), failure: None }
}

/// A member with one connection for each talker.
fn talkers(window_seconds: u64, requests: &[(&str, u64)]) -> TalkersReport {
    let protocol = || "one".to_owned();
    let mut report = TalkersReport { window_microseconds: window_seconds * 1_000_000, ..TalkersReport::default() };
    let mut share = ProtocolShare { name: protocol(), title: "One".to_owned(), ..ProtocolShare::default() };
    for &(name, requests) in requests {
        let totals = Totals { connections: 1, counts: Counts { requests, ..Counts::default() }, ..Totals::default() };
        share.totals += totals;
        report.talkers.push(Talker { protocol: protocol(), name: name.to_owned(), totals });
        let user = Some(name.to_owned());
        report.connections.push(ConnectionLine { protocol: protocol(), user, totals, ..ConnectionLine::default() });
    }
    TalkersReport { protocols: vec![share], ..report }
}

fn slow_page(language: Language, query: &str, answers: &[MemberAnswer<SlowReport>]) -> String {
    slow::render(language, &Query::parse(query.as_bytes()), Duration::from_millis(100), answers).into_string()
}

fn with_requests(requests: Vec<SlowLine>) -> MemberAnswer<SlowReport> {
    answered("m1", SlowReport { member: "m1".to_owned(), id: 1, requests, ..SlowReport::default() })
}

#[test]
fn a_talker_is_the_sum_of_its_rates_on_all_members() {
    let reports = [talkers(60, &[("a", 900), ("b", 600)]), talkers(10, &[("b", 100)])];
    let ranked = sums::talkers(&reports.each_ref(), Measure::Requests);
    let ranked: Vec<_> = ranked.iter().map(|((name, _), load)| (*name, load.requests_per_minute)).collect();
    assert_eq!(ranked, [("b", 1200), ("a", 900)]);
    assert_eq!(sums::protocols(&reports.each_ref())[0].load.totals.connections, 3);
}

#[test]
fn the_rate_of_a_new_client_covers_only_the_time_since_it_connected() {
    let mut report = talkers(60, &[("new", 60)]);
    report.talkers[0].totals.oldest_connection_microseconds = 3_000_000;
    report.connections[0].totals = report.talkers[0].totals;
    assert_eq!(sums::talkers(&[&report], Measure::Requests)[0].1.requests_per_minute, 1200);
    assert_eq!(sums::connections(&[&report], Measure::Requests)[0].2.requests_per_minute, 1200);

    report.talkers[0].totals.closed_connections = 1;
    assert_eq!(sums::talkers(&[&report], Measure::Requests)[0].1.requests_per_minute, 60, "it was there before");
}

#[test]
fn the_time_of_a_protocol_is_an_amount_of_cores_and_no_share() {
    let mut reports = [talkers(60, &[]), talkers(10, &[])];
    for report in &mut reports {
        report.protocols[0].busy_microseconds = 600_000;
    }
    assert_eq!(crate::html::cores(sums::protocols(&reports.each_ref())[0].millicores), "0.07");
}

#[test]
fn a_member_without_a_current_report_is_named_and_adds_no_load() {
    let failure = Some(Failure::Silent("connection refused".to_owned()));
    let answers = [
        answered("m1", talkers(60, &[("present", 1)])),
        MemberAnswer { failure, ..answered("m2", talkers(60, &[("vanished", 1)])) },
    ];
    let page = clients::render(Language::English, &ClientsQuery::default(), &answers, true).into_string();
    assert!(page.contains("m2 does not answer: connection refused"));
    assert!(page.contains("present") && !page.contains("vanished"), "{page}");
}

#[test]
fn the_link_of_a_query_gives_the_same_query() {
    let protocol = Some("one".to_owned());
    let talker = Some(HOSTILE.to_owned());
    let query = ClientsQuery { by: Grouping::User, order: Measure::Watches, protocol, talker };
    assert_eq!(clients::read_query(clients::link(&query).query()), query);
    let uri = format!("/{}", clients::link(&query)).parse().unwrap();
    assert_eq!(axum::extract::Query::<ClientsQuery>::try_from_uri(&uri).unwrap().0, query, "other members read it too");
}

#[test]
fn hostile_names_stay_text() {
    let hostile = || HOSTILE.to_owned();
    let query = ClientsQuery { protocol: Some(hostile()), talker: Some(hostile()), ..ClientsQuery::default() };
    let line = SlowLine {
        user: Some(hostile()),
        operation: hostile(),
        subject: hostile(),
        outcome: Outcome::Failed(hostile()),
        ..SlowLine::default()
    };
    for language in Language::ALL {
        let clients = clients::render(language, &query, &[answered("m1", talkers(0, &[(HOSTILE, u64::MAX)]))], true);
        for page in [clients.into_string(), slow_page(language, "", &[with_requests(vec![line.clone()])])] {
            assert!(page.contains("&lt;script&gt;"), "{page}");
            assert!(!page.contains("<script") && !page.contains(['\u{202e}', '\0']), "{page}");
        }
    }
}

#[test]
fn the_cause_of_a_forwarded_request_comes_from_the_leader() {
    let request = || vec![SlowLine { leader_microseconds: 850_000, entry: Some((7, 40)), ..SlowLine::default() }];
    let entry = EntryLine { index: 7, log_microseconds: 840_000, requests: vec![(1, 40, 40)], ..EntryLine::default() };
    let leader = SlowReport { member: "m2".to_owned(), id: 2, entries: vec![entry], ..SlowReport::default() };
    let both = [with_requests(request()), answered("m2", leader)];
    assert!(slow_page(Language::English, "", &both).contains("The disk of m2 took 840 ms to sync the log."));
    assert!(slow_page(Language::Chinese, "", &both).contains("m2 的磁盘同步日志耗时 840 毫秒。"));
    assert!(slow_page(Language::English, "", &both[..1]).contains("It waited 850 ms for the leader"));
}

#[test]
fn slow_requests_come_in_pages_in_either_order() {
    let line = |number: u64| SlowLine {
        unix_milliseconds: number,
        took_microseconds: 1000 - number,
        subject: format!("key-{number}."),
        ..SlowLine::default()
    };
    let answers = [with_requests((0..60).map(line).collect())];
    let shown = |query| {
        let page = slow_page(Language::English, query, &answers);
        (page.matches("key-").count(), page.contains("key-0."), page.contains("key-59."))
    };
    assert_eq!(shown(""), (50, true, false));
    assert_eq!(shown("from=50"), (10, false, true));
    assert_eq!(shown("order=newest"), (50, false, true));
    assert_eq!(shown("from=18446744073709551615"), shown(""));
    assert!(slow_page(Language::English, "", &[with_requests(Vec::new())]).contains("No request took 100 ms"));
}
