//! Summary of the last leader change, in a few sentences. Knows no file, no address and no colour.

use node::{DiaryEntry, DiaryKind, Facts};

use super::sources::MemberDiary;
use crate::time_format::{date, span, time_of_day};

/// The answer, one sentence or two to a line, the most important first. `entries` are in one order, `now` is in
/// milliseconds since 1970.
pub(super) fn answer(diaries: &[MemberDiary], entries: &[DiaryEntry], now: u64) -> Vec<String> {
    let mut lines = Vec::new();
    let elections: Vec<&DiaryEntry> = entries.iter().filter(|entry| entry.kind == DiaryKind::Leader).collect();
    let Some(&last) = elections.iter().max_by_key(|entry| (entry.term, entry.unix_milliseconds)) else {
        lines.push("The diaries contain no election.".to_owned());
        lines.extend(failed_elections(diaries, entries, 0));
        lines.extend(unreachable_members(diaries));
        lines.extend(protocol_events(entries, now));
        return lines;
    };
    let before = elections.iter().rev().find(|entry| entry.term < last.term).copied();
    let (name, term) = (&last.member, last.term);
    let since = moment(last.unix_milliseconds, now);
    match present(diaries, last) {
        Leadership::Leads => {
            let long = span(now.saturating_sub(last.unix_milliseconds));
            let reason = reason(last, before, entries);
            lines.push(format!("{name} leads since {since} (term {term}, for {long}). {reason}"));
            lines.extend(election(last, before, entries));
        }
        Leadership::Unknown => {
            let reason = reason(last, before, entries);
            lines.push(format!(
                "{name} was elected last, at {since} (term {term}). No member answers, so the present leader is unknown. {reason}"
            ));
            lines.extend(election(last, before, entries));
        }
        Leadership::NoLeader => {
            lines.push(format!("No leader. The last one was {name}, elected at {since} (term {term})."));
            lines.extend(end_of_leadership(last, None, entries));
            lines.extend(failed_elections(diaries, entries, last.unix_milliseconds));
        }
        Leadership::Another(leader, term) => {
            lines.push(format!("{leader} leads in term {term}. The diaries do not contain its election."));
        }
    }
    lines.extend(unreachable_members(diaries));
    lines.extend(protocol_events(entries, now));
    lines
}

/// The newest events of protocols that are told.
const EVENTS: usize = 3;

/// The last panics of protocols, and the events that older versions wrote. Several members may have one event in the same words.
fn protocol_events(entries: &[DiaryEntry], now: u64) -> Vec<String> {
    let mut events: Vec<&DiaryEntry> = Vec::new();
    for entry in entries.iter().filter(|entry| entry.kind == DiaryKind::Protocol) {
        if events.iter().all(|event| event.text != entry.text) {
            events.push(entry);
        }
    }
    let newest = events.iter().rev().take(EVENTS);
    newest
        .map(|event| format!("{} at {}: {}.", event.member, moment(event.unix_milliseconds, now), event.text))
        .collect()
}

/// How the newest election went, and what became of the leader before.
fn election(last: &DiaryEntry, before: Option<&DiaryEntry>, entries: &[DiaryEntry]) -> Vec<String> {
    let mut lines: Vec<String> = votes(last).into_iter().collect();
    lines.extend(conditions(&last.facts).map(|conditions| format!("At that moment: {conditions}.")));
    let deposed = before.filter(|before| before.member != last.member);
    lines.extend(deposed.and_then(|before| end_of_leadership(before, Some(last), entries)));
    lines
}

/// What the members that answered say of the present.
enum Leadership {
    /// The one elected last leads.
    Leads,
    NoLeader,
    /// Somebody else, in a later term.
    Another(String, u64),
    /// Nobody answered.
    Unknown,
}

fn present(diaries: &[MemberDiary], last: &DiaryEntry) -> Leadership {
    let reports = || diaries.iter().filter_map(|diary| diary.report.as_ref());
    let newest = reports().filter(|report| report.leader.is_some()).max_by_key(|report| report.term);
    match newest {
        Some(report) if report.term > last.term => {
            Leadership::Another(report.leader.clone().unwrap_or_default(), report.term)
        }
        Some(report) if report.term == last.term => Leadership::Leads,
        _ if reports().next().is_some() => Leadership::NoLeader,
        _ => Leadership::Unknown,
    }
}

/// With its date, unless that is today's.
fn moment(unix_milliseconds: u64, now: u64) -> String {
    let (day, time) = (date(unix_milliseconds), time_of_day(unix_milliseconds));
    if day == date(now) { time } else { format!("{day} {time}") }
}

/// Why it was elected, as a sentence.
fn reason(last: &DiaryEntry, before: Option<&DiaryEntry>, entries: &[DiaryEntry]) -> String {
    let facts = &last.facts;
    let because = match (&facts.peer, facts.lost_milliseconds_ago, facts.silent_milliseconds) {
        (Some(peer), Some(lost), _) => format!("the connection to {peer} broke {lost} ms before"),
        (Some(peer), None, Some(silent)) => format!("{peer} sent nothing for {silent} ms"),
        (Some(peer), None, None) => match transfer_reason(peer, last, entries) {
            Some(why) => format!("{peer} transferred leadership: {why}"),
            None => trigger(last),
        },
        (None, ..) => trigger(last),
    };
    match before {
        Some(before) if before.member == last.member => {
            format!("It was the leader before, in term {}. Cause: {because}.", before.term)
        }
        Some(before) => format!("It took over from {}. Cause: {because}.", before.member),
        None => format!("Cause: {because}."),
    }
}

/// The cause in the member's own words, without how the election went.
fn trigger(last: &DiaryEntry) -> String {
    let because = last.facts.because.as_deref().unwrap_or("unknown");
    because.split("; elected").next().unwrap_or(because).to_owned()
}

/// Why the leader before handed over, in its own words. What it wrote of the end of it tells no cause: whoever was told
/// to take over did.
fn transfer_reason(peer: &str, last: &DiaryEntry, entries: &[DiaryEntry]) -> Option<String> {
    let began = entries.iter().rev().find(|entry| {
        entry.kind == DiaryKind::Transfer
            && entry.member == *peer
            && entry.term < last.term
            && entry.facts.peer.as_deref() == Some(last.member.as_str())
    })?;
    began.facts.because.clone()
}

fn votes(last: &DiaryEntry) -> Option<String> {
    let Facts { yes, no, silent, took_milliseconds, .. } = &last.facts;
    if yes.is_empty() {
        return None;
    }
    let took = took_milliseconds.map_or_else(String::new, |took| format!(" in {took} ms"));
    let mut line = format!("Elected{took}. Votes: {}", yes.join(", "));
    for (member, why) in no {
        line += &format!("; refused: {member} ({why})");
    }
    if !silent.is_empty() {
        line += &format!("; no answer: {}", silent.join(", "));
    }
    Some(line + ".")
}

/// The disk and the ways to the others, in words.
pub(super) fn conditions(facts: &Facts) -> Option<String> {
    let mut parts = Vec::new();
    if let Some(disk) = &facts.disk {
        let (newest, worst) = (milliseconds(disk.newest_microseconds), milliseconds(disk.worst_microseconds));
        parts.push(format!("disk sync {newest}, recent maximum {worst}"));
        parts.extend(disk.waiting_microseconds.map(|waiting| format!("a write pending for {}", milliseconds(waiting))));
    }
    for (name, peer) in &facts.peers {
        let heard = peer.heard_milliseconds_ago.map_or_else(String::new, |ago| format!(", heard {ago} ms ago"));
        if !peer.connected {
            parts.push(format!("{name} not connected{heard}"));
        } else if let Some(waiting) = peer.unanswered_microseconds.filter(|&waiting| waiting >= UNANSWERED) {
            parts.push(format!("no answer from {name} for {}{heard}", milliseconds(waiting)));
        } else if let Some(took) = peer.round_trip_microseconds {
            let late = peer.heard_milliseconds_ago.is_some_and(|ago| ago >= UNHEARD);
            parts.push(format!("round trip to {name} {}{}", milliseconds(took), if late { &heard } else { "" }));
        }
    }
    (!parts.is_empty()).then(|| parts.join("; "))
}

/// A member that was heard within fewer milliseconds is well.
const UNHEARD: u64 = 150;
/// A ping that waits for fewer microseconds is just under way.
const UNANSWERED: u64 = 100_000;

fn milliseconds(microseconds: u64) -> String {
    let tenths = microseconds.saturating_add(50) / 100;
    format!("{}.{} ms", tenths / 10, tenths % 10)
}

/// What ended the time of the leader elected with `before`, by its own diary; `next` is the election after that.
fn end_of_leadership(before: &DiaryEntry, next: Option<&DiaryEntry>, entries: &[DiaryEntry]) -> Option<String> {
    let own = entries.iter().filter(|entry| entry.member == before.member);
    let end = own.skip_while(|entry| *entry != before).skip(1).find(|entry| match entry.kind {
        DiaryKind::Fatal | DiaryKind::Divergence | DiaryKind::Stopped | DiaryKind::Started | DiaryKind::StepDown => {
            true
        }
        // It slept through the election, and woke up to find another leader.
        DiaryKind::Paused => next.is_some_and(|next| entry.unix_milliseconds >= next.unix_milliseconds),
        _ => false,
    })?;
    let (name, at) = (&before.member, time_of_day(end.unix_milliseconds));
    Some(if end.kind == DiaryKind::Started {
        format!("{name} restarted at {at} after a crash or a kill.")
    } else {
        format!("Diary of {name} at {at}: {}.", end.text)
    })
}

/// Why nobody is elected: the newest attempts of those that answered.
fn failed_elections(diaries: &[MemberDiary], entries: &[DiaryEntry], since: u64) -> Vec<String> {
    let attempts = diaries.iter().filter_map(|diary| {
        let attempt = entries.iter().rev().find(|entry| {
            entry.member == diary.name
                && entry.unix_milliseconds >= since
                && matches!(entry.kind, DiaryKind::PreVoteFailed | DiaryKind::ElectionFailed)
        })?;
        let at = time_of_day(attempt.unix_milliseconds);
        Some(format!("{} is not elected: at {at} it {}.", diary.name, attempt.text))
    });
    attempts.collect()
}

fn unreachable_members(diaries: &[MemberDiary]) -> Vec<String> {
    let silent = diaries.iter().filter(|diary| diary.report.is_none());
    let lines = silent.map(|diary| {
        let end = match diary.entries.last() {
            Some(last) => {
                format!("its diary on disk ends at {}", time_of_day(last.unix_milliseconds))
            }
            None => "its diary is not available".to_owned(),
        };
        format!("{} is not reachable; {end}.", diary.name)
    });
    lines.collect()
}
