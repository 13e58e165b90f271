//! Sentences about leader changes and diary entries, in both languages. A text without a typed cause stays English.

use std::time::Duration;

use admin::why::{Cause, Condition, Election, KnownLeader, Statement, conditions, stated_cause};
use node::{DiaryCause, DiaryEntry, DiaryKind, Facts};

use crate::charts::moment;
use crate::cluster::Snapshot;
use crate::html::duration;
use crate::words::{Language, why as words};

/// One line of the answer. It holds the texts of other members, so show it with [`crate::html::text`].
pub(crate) fn statement(language: Language, statement: Statement<'_>, snapshot: &Snapshot) -> String {
    let now = snapshot.now;
    let time = |entry: &DiaryEntry| moment(entry.unix_milliseconds, now);
    match statement {
        Statement::NoElection => language.of(words::NO_ELECTION).to_owned(),
        Statement::Leads(last) => election(language, &last, now),
        Statement::ElectedLast(last) => words::present_unknown(language, election(language, &last, now)),
        Statement::FollowedLast(KnownLeader { name, entry }) => {
            words::present_unknown(language, words::elected(language, name, time(entry), entry.term))
        }
        Statement::NoLeader(KnownLeader { name, entry }) => words::no_leader(language, name, time(entry), entry.term),
        Statement::UnknownElection { leader, term } => words::unknown_election(language, leader, term),
        Statement::Votes(facts) => match facts.took_milliseconds {
            Some(took) => words::election_took(language, took, votes(language, facts)),
            None => words::votes(language, votes(language, facts)),
        },
        Statement::Conditions(facts) => {
            words::at_that_moment(language, condition_list(language, facts).join(language.of(words::SEMICOLON)))
        }
        Statement::Restarted(start) => words::restarted(language, &start.member, time(start)),
        Statement::LeadershipEnded(one) | Statement::ProtocolEvent(one) => {
            words::entry_of(language, &one.member, time(one), entry(language, one))
        }
        Statement::NotElected(one) => words::not_elected(language, &one.member, time(one), entry(language, one)),
        Statement::Unreachable { member, last: Some(last) } => words::unreachable(language, member, time(last)),
        Statement::Unreachable { member, last: None } => words::unreachable_without_diary(language, member),
    }
}

fn election(language: Language, election: &Election<'_>, now: u64) -> String {
    let DiaryEntry { member, term, unix_milliseconds, .. } = election.entry;
    let time = moment(*unix_milliseconds, now);
    let cause = cause(language, election.cause);
    match election.before.map(|before| before.name) {
        Some(before) if before == member => words::elected_again(language, member, time, term, cause),
        Some(before) => words::took_over(language, member, before, time, term, cause),
        None => words::first_leader(language, member, time, term, cause),
    }
}

fn cause(language: Language, cause: Cause<'_>) -> String {
    match cause {
        Cause::ConnectionBroke(leader, milliseconds) => words::connection_broke(language, leader, milliseconds),
        Cause::Silent(leader, milliseconds) => words::silent_for(language, leader, milliseconds),
        Cause::Transfer(leader, facts) => words::transferred(language, leader, stated(language, facts)),
        Cause::Stated(facts) => stated(language, facts),
    }
}

/// The cause that an entry states by itself.
fn stated(language: Language, facts: &Facts) -> String {
    let peer = facts.peer.as_deref().unwrap_or_default();
    let text = match facts.cause {
        None | Some(DiaryCause::Other) => return stated_cause(facts).to_owned(),
        Some(DiaryCause::LeaderSilent) => return words::no_contact(language, peer),
        Some(DiaryCause::ConnectionLost) => return words::lost_connection(language, peer),
        Some(DiaryCause::AskedToLead) => return words::asked_to_lead(language, peer),
        Some(DiaryCause::HeardLeader) => return words::heard_leader(language, peer),
        Some(DiaryCause::Voted) => return words::voted_for(language, peer),
        Some(DiaryCause::LostQuorum) => return words::lost_quorum(language, facts.count.unwrap_or(1)),
        Some(DiaryCause::Started) => words::JUST_STARTED,
        Some(DiaryCause::NoLeader) => words::THERE_WAS_NO_LEADER,
        Some(DiaryCause::Deposed) => words::DEPOSED,
        Some(DiaryCause::OnlyVoter) => words::ONLY_VOTER,
        Some(DiaryCause::LaterTerm) => words::LATER_TERM,
        Some(DiaryCause::TransferRequested) => words::TRANSFER_REQUESTED,
        Some(DiaryCause::SlowDisk) => words::SLOW_DISK,
        Some(DiaryCause::HigherPriority) => words::HIGHER_PRIORITY,
        Some(DiaryCause::NoLongerVoter) => words::NO_LONGER_VOTER,
        Some(DiaryCause::Removed) => words::REMOVED,
        Some(DiaryCause::NotElected) => words::NOT_ELECTED,
        Some(DiaryCause::MembershipChanged) => words::MEMBERSHIP_CHANGED,
    };
    language.of(text).to_owned()
}

/// An entry in one phrase. In English that is the diary's own text, which has more details.
pub(crate) fn entry(language: Language, entry: &DiaryEntry) -> String {
    let Some(told) = language.pick(None, Some(entry)).and_then(|entry| from_facts(language, entry)) else {
        return entry.text.clone();
    };
    match entry.facts.times {
        Some(times) => words::repeated(language, told, times),
        None => told,
    }
}

/// `None` if the facts do not tell the entry.
fn from_facts(language: Language, entry: &DiaryEntry) -> Option<String> {
    let facts = &entry.facts;
    let term = entry.term;
    let peer = entry.facts.peer.as_deref();
    let because = || cause(language, Cause::of(entry, &[]));
    Some(match entry.kind {
        DiaryKind::Started => words::started(language, term),
        DiaryKind::Paused => words::paused(language, facts.took_milliseconds?),
        DiaryKind::Campaign => words::campaigns(language, because()),
        DiaryKind::Tally => words::tally(language, votes(language, facts)),
        DiaryKind::PreVoteFailed | DiaryKind::ElectionFailed => words::too_few_votes(language, votes(language, facts)),
        DiaryKind::Vote => words::voted_for(language, peer?),
        DiaryKind::Refusal => words::refuses(language, peer?, stated_cause(facts)),
        DiaryKind::Leader => words::leads(language, term, because()),
        DiaryKind::StepDown => words::steps_down(language, because()),
        DiaryKind::Follower => match &facts.leader {
            Some(leader) => words::follows(language, leader, term),
            None => words::waits(language, because()),
        },
        // A transfer that is announced for a full disk has no facts.
        DiaryKind::Transfer => words::transfers(language, peer?, stated(language, facts)),
        DiaryKind::Connected => words::connected(language, peer?),
        DiaryKind::ConnectionLost => words::lost_connection(language, peer?),
        DiaryKind::ExpiryStorm => words::expired(language, facts.count?),
        _ => return None,
    })
}

/// The answers to a request for votes. Empty if the facts have none.
pub(super) fn votes(language: Language, facts: &Facts) -> String {
    let list = |members: &[String]| (!members.is_empty()).then(|| members.join(language.of(words::COMMA)));
    let mut parts = Vec::from_iter(list(&facts.yes).map(|members| words::granted(language, members)));
    parts.extend(facts.no.iter().map(|(member, reason)| words::refused(language, member, reason)));
    parts.extend(list(&facts.silent).map(|members| words::unanswered(language, members)));
    parts.join(language.of(words::SEMICOLON))
}

/// The disk and the network at the time of an entry.
pub(super) fn condition_list(language: Language, facts: &Facts) -> Vec<String> {
    let span = |microseconds| duration(language, Duration::from_micros(microseconds));
    let told = |(condition, heard): (Condition<'_>, Option<u64>)| {
        let told = match condition {
            Condition::Disk(disk) => {
                words::disk_sync(language, span(disk.newest_microseconds), span(disk.worst_microseconds))
            }
            Condition::PendingWrite(waiting) => words::pending_write(language, span(waiting)),
            Condition::NotConnected(member) => words::not_connected(language, member),
            Condition::Unanswered(member, waiting) => words::no_answer_for(language, member, span(waiting)),
            Condition::RoundTrip(member, took) => words::round_trip(language, member, span(took)),
        };
        match heard {
            Some(ago) => words::heard(language, told, duration(language, Duration::from_millis(ago))),
            None => told,
        }
    };
    conditions(facts).into_iter().map(told).collect()
}
