//! Text of the answer in English, as `conclave why` prints it.

use node::{DiaryEntry, Facts};

use super::{Cause, Condition, Election, KnownLeader, MemberDiary, Statement, conditions, statements};
use crate::text::time_format::{date, span, time_of_day};

/// The answer, one sentence or two to a line, the most important first. `entries` are in one order, `now` is in
/// milliseconds since 1970.
#[must_use]
pub fn answer(diaries: &[MemberDiary], entries: &[DiaryEntry], now: u64) -> Vec<String> {
    statements(diaries, entries).into_iter().map(|statement| line(statement, now)).collect()
}

fn line(statement: Statement<'_>, now: u64) -> String {
    let since = |entry: &DiaryEntry| moment(entry.unix_milliseconds, now);
    let at = |entry: &DiaryEntry| time_of_day(entry.unix_milliseconds);

    match statement {
        Statement::NoElection => "The election logs contain no election.".to_owned(),
        Statement::Leads(election) => {
            let DiaryEntry { member, term, .. } = election.entry;
            let since = since(election.entry);
            let long = span(now.saturating_sub(election.entry.unix_milliseconds));
            format!("{member} leads since {since} (term {term}, for {long}). {}", reason(&election))
        }
        Statement::ElectedLast(election) => {
            let DiaryEntry { member, term, .. } = election.entry;
            let since = since(election.entry);
            let reason = reason(&election);
            format!(
                "{member} was elected last, at {since} (term {term}). No member answers, so the present leader is unknown. {reason}"
            )
        }
        Statement::FollowedLast(KnownLeader { name, entry }) => format!(
            "{name} was elected last, at {} (term {}). No member answers, so the present leader is unknown.",
            since(entry),
            entry.term
        ),
        Statement::NoLeader(KnownLeader { name, entry }) => {
            format!("No leader. The last one was {name}, elected at {} (term {}).", since(entry), entry.term)
        }
        Statement::UnknownElection { leader, term } => {
            format!("{leader} leads in term {term}. The election logs do not contain its election.")
        }
        Statement::Votes(facts) => votes(facts),
        Statement::Conditions(facts) => format!("At that moment: {}.", conditions_in_words(facts).unwrap_or_default()),
        Statement::Restarted(start) => format!("{} restarted at {} after a crash or a kill.", start.member, at(start)),
        Statement::LeadershipEnded(end) => format!("Election log of {} at {}: {}.", end.member, at(end), end.text),
        Statement::NotElected(attempt) => {
            format!("{} is not elected: at {} it {}.", attempt.member, at(attempt), attempt.text)
        }
        Statement::Unreachable { member, last: Some(last) } => {
            format!("{member} is not reachable; its election log on disk ends at {}.", at(last))
        }
        Statement::Unreachable { member, last: None } => {
            format!("{member} is not reachable; its election log is not available.")
        }
        Statement::ProtocolEvent(event) => format!("{} at {}: {}.", event.member, since(event), event.text),
    }
}

/// With its date, unless that is today's.
fn moment(unix_milliseconds: u64, now: u64) -> String {
    let day = date(unix_milliseconds);
    let time = time_of_day(unix_milliseconds);
    if day == date(now) { time } else { format!("{day} {time}") }
}

fn reason(election: &Election<'_>) -> String {
    let because = match election.cause {
        Cause::ConnectionBroke(peer, lost) => format!("the connection to {peer} broke {lost} ms before"),
        Cause::Silent(peer, silent) => format!("{peer} sent nothing for {silent} ms"),
        Cause::Transfer(peer, facts) => format!("{peer} transferred leadership: {}", stated_cause(facts)),
        Cause::Stated(facts) => stated_cause(facts).to_owned(),
    };
    match election.before {
        Some(before) if before.name == election.entry.member => {
            format!("It was the leader before, in term {}. Cause: {because}.", before.entry.term)
        }
        Some(before) => format!("It took over from {}. Cause: {because}.", before.name),
        None => format!("Cause: {because}."),
    }
}

/// The cause in the member's own words, without the result of the election. Stored entries have both in one text.
#[must_use]
pub fn stated_cause(facts: &Facts) -> &str {
    let because = facts.because.as_deref().unwrap_or("unknown");
    because.split("; elected").next().unwrap_or(because)
}

fn votes(facts: &Facts) -> String {
    let Facts { yes, no, silent, took_milliseconds, .. } = facts;
    let took = took_milliseconds.map_or_else(String::new, |took| format!(" in {took} ms"));
    let mut line = format!("Elected{took}. Votes: {}", yes.join(", "));
    for (member, why) in no {
        line += &format!("; refused: {member} ({why})");
    }
    if !silent.is_empty() {
        line += &format!("; no answer: {}", silent.join(", "));
    }
    line + "."
}

/// The disk and the ways to the others, in words.
#[must_use]
pub fn conditions_in_words(facts: &Facts) -> Option<String> {
    let told = |(condition, heard): (Condition<'_>, Option<u64>)| {
        let heard = heard.map_or_else(String::new, |ago| format!(", heard {ago} ms ago"));
        match condition {
            Condition::Disk(disk) => {
                let newest = milliseconds(disk.newest_microseconds);
                let worst = milliseconds(disk.worst_microseconds);
                format!("disk sync {newest}, recent maximum {worst}")
            }
            Condition::PendingWrite(waiting) => format!("a write pending for {}", milliseconds(waiting)),
            Condition::NotConnected(name) => format!("{name} not connected{heard}"),
            Condition::Unanswered(name, waiting) => {
                format!("no answer from {name} for {}{heard}", milliseconds(waiting))
            }
            Condition::RoundTrip(name, took) => format!("round trip to {name} {}{heard}", milliseconds(took)),
        }
    };
    let parts: Vec<String> = conditions(facts).into_iter().map(told).collect();
    if parts.is_empty() { None } else { Some(parts.join("; ")) }
}

fn milliseconds(microseconds: u64) -> String {
    let tenths = microseconds.saturating_add(50) / 100;
    format!("{}.{} ms", tenths / 10, tenths % 10)
}
