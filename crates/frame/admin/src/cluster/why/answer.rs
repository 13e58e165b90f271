//! Summary of the last leader change, as typed statements.

use std::cmp::Reverse;

use node::{DiaryEntry, DiaryKind, DiskFacts, Facts};

use super::MemberDiary;

/// The newest events of protocols that are told.
const EVENTS: usize = 3;
/// A member that was heard within fewer milliseconds is well.
const UNHEARD: u64 = 150;
/// A ping that waits for fewer microseconds is just under way.
const UNANSWERED: u64 = 100_000;

/// One line of the answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Statement<'a> {
    /// The election logs contain no election.
    NoElection,
    /// The winner of the last election leads.
    Leads(Election<'a>),
    /// No member answers, so only the last election is known.
    ElectedLast(Election<'a>),
    /// No member answers, and only its followers' diaries name the last leader.
    FollowedLast(KnownLeader<'a>),
    /// There is no leader. This was the last one.
    NoLeader(KnownLeader<'a>),
    /// The election logs do not contain the election of the present leader.
    UnknownElection {
        /// The leader's name.
        leader: &'a str,
        /// Its term.
        term: u64,
    },
    /// The votes of the last election.
    Votes(&'a Facts),
    /// The disk and the network at the last election: see [`conditions`].
    Conditions(&'a Facts),
    /// The leader before wrote nothing between its election and this start.
    Restarted(&'a DiaryEntry),
    /// The entry with which the time of the leader before ended.
    LeadershipEnded(&'a DiaryEntry),
    /// A member's last attempt to be elected.
    NotElected(&'a DiaryEntry),
    /// A member does not answer.
    Unreachable {
        /// Its name.
        member: &'a str,
        /// The last entry that is known of its diary.
        last: Option<&'a DiaryEntry>,
    },
    /// A panic of a protocol, or an event that an older version wrote.
    ProtocolEvent(&'a DiaryEntry),
}

/// The leader of a term. The diary of a dead leader is usually out of reach, but those of its followers name it too.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct KnownLeader<'a> {
    /// Its name.
    pub name: &'a str,
    /// Its own entry about its election, or else the first entry of a follower in that term.
    pub entry: &'a DiaryEntry,
}

impl<'a> KnownLeader<'a> {
    /// The leader of the highest term for which these entries name one.
    fn last(entries: impl Iterator<Item = &'a DiaryEntry>) -> Option<Self> {
        let leaders = entries.filter_map(|entry| {
            let name = match entry.kind {
                DiaryKind::Leader => &entry.member,
                // A pre-candidate still names the leader that it has lost.
                DiaryKind::Campaign => return None,
                _ => entry.facts.leader.as_ref()?,
            };
            Some(Self { name, entry })
        });
        leaders.max_by_key(|leader| (leader.entry.term, leader.has_election(), Reverse(leader.entry.unix_milliseconds)))
    }

    fn has_election(self) -> bool {
        self.entry.kind == DiaryKind::Leader
    }
}

/// An election and its cause.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Election<'a> {
    /// The winner's entry.
    pub entry: &'a DiaryEntry,
    /// The leader before it.
    pub before: Option<KnownLeader<'a>>,
    /// The reason why it was held.
    pub cause: Cause<'a>,
}

/// The reason for an election.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Cause<'a> {
    /// The connection to this leader broke so many milliseconds before.
    ConnectionBroke(&'a str, u64),
    /// This leader sent nothing for so many milliseconds.
    Silent(&'a str, u64),
    /// This leader transferred leadership. The facts are from its own entry, and have its reason.
    Transfer(&'a str, &'a Facts),
    /// Only the facts of the winner's entry tell.
    Stated(&'a Facts),
}

impl<'a> Cause<'a> {
    /// The cause of a campaign or an election. `entries` may hold the reason for a transfer.
    #[must_use]
    pub fn of(election: &'a DiaryEntry, entries: &'a [DiaryEntry]) -> Cause<'a> {
        let facts = &election.facts;
        match (facts.peer.as_deref(), facts.lost_milliseconds_ago, facts.silent_milliseconds) {
            (Some(peer), Some(lost), _) => Cause::ConnectionBroke(peer, lost),
            (Some(peer), None, Some(silent)) => Cause::Silent(peer, silent),
            (Some(peer), None, None) => {
                transfer(peer, election, entries).map_or(Cause::Stated(facts), |began| Cause::Transfer(peer, began))
            }
            (None, ..) => Cause::Stated(facts),
        }
    }
}

/// One fact about the disk or the network at the time of an entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Condition<'a> {
    /// The times of the last syncs.
    Disk(&'a DiskFacts),
    /// A write had been pending for so many microseconds.
    PendingWrite(u64),
    /// This member was not connected.
    NotConnected(&'a str),
    /// A ping to this member had no answer for so many microseconds.
    Unanswered(&'a str, u64),
    /// The round trip to this member took so many microseconds.
    RoundTrip(&'a str, u64),
}

/// The disk and the ways to the others. A member that is not well comes with the milliseconds since it was heard.
#[must_use]
pub fn conditions(facts: &Facts) -> Vec<(Condition<'_>, Option<u64>)> {
    let mut all = Vec::new();
    if let Some(disk) = &facts.disk {
        all.push((Condition::Disk(disk), None));
        all.extend(disk.waiting_microseconds.map(|waiting| (Condition::PendingWrite(waiting), None)));
    }
    for (name, peer) in &facts.peers {
        let heard = peer.heard_milliseconds_ago;
        if !peer.connected {
            all.push((Condition::NotConnected(name), heard));
        } else if let Some(waiting) = peer.unanswered_microseconds.filter(|&waiting| waiting >= UNANSWERED) {
            all.push((Condition::Unanswered(name, waiting), heard));
        } else if let Some(took) = peer.round_trip_microseconds {
            all.push((Condition::RoundTrip(name, took), heard.filter(|&ago| ago >= UNHEARD)));
        }
    }
    all
}

/// The answer, the most important first; never empty. `entries` are those of all diaries, in one order.
#[must_use]
pub fn statements<'a>(diaries: &'a [MemberDiary], entries: &'a [DiaryEntry]) -> Vec<Statement<'a>> {
    let mut all = leadership(diaries, entries);
    let silent = diaries.iter().filter(|diary| diary.report.is_none());
    all.extend(silent.map(|diary| Statement::Unreachable { member: &diary.name, last: diary.entries.last() }));
    all.extend(protocol_events(entries));
    all
}

fn leadership<'a>(diaries: &'a [MemberDiary], entries: &'a [DiaryEntry]) -> Vec<Statement<'a>> {
    let Some(known) = KnownLeader::last(entries.iter()) else {
        return [vec![Statement::NoElection], failed_elections(diaries, entries, 0)].concat();
    };
    let last = known.entry;
    let before = KnownLeader::last(entries.iter().filter(|entry| entry.term < last.term));
    let election = known.has_election().then(|| Election { entry: last, before, cause: Cause::of(last, entries) });

    let reports = || diaries.iter().filter_map(|diary| diary.report.as_ref());
    let leaders = reports().filter_map(|report| Some((report.leader.as_deref()?, report.term)));
    let present = leaders.filter(|(_, term)| *term >= last.term).max_by_key(|(_, term)| *term);
    let first = match (present, election) {
        (Some((_, term)), Some(election)) if term == last.term => Statement::Leads(election),
        (Some((leader, term)), _) => return vec![Statement::UnknownElection { leader, term }],
        (None, _) if reports().next().is_some() => {
            let mut all = vec![Statement::NoLeader(known)];
            all.extend(end_of_leadership(known, None, entries));
            all.extend(failed_elections(diaries, entries, last.unix_milliseconds));
            return all;
        }
        (None, Some(election)) => Statement::ElectedLast(election),
        (None, None) => return vec![Statement::FollowedLast(known)],
    };

    let mut all = vec![first];
    if !last.facts.yes.is_empty() {
        all.push(Statement::Votes(&last.facts));
    }
    if !conditions(&last.facts).is_empty() {
        all.push(Statement::Conditions(&last.facts));
    }
    let deposed = before.filter(|before| before.name != known.name);
    all.extend(deposed.and_then(|before| end_of_leadership(before, Some(last), entries)));
    all
}

/// Several members may have one event in the same words.
fn protocol_events(entries: &[DiaryEntry]) -> Vec<Statement<'_>> {
    let mut told = std::collections::BTreeSet::new();
    let events = entries.iter().filter(|entry| entry.kind == DiaryKind::Protocol && told.insert(&entry.text));
    let events: Vec<&DiaryEntry> = events.collect();
    events.into_iter().rev().take(EVENTS).map(Statement::ProtocolEvent).collect()
}

/// The facts with which the leader before began to hand over. Its entry about the end of the transfer tells no cause.
fn transfer<'a>(peer: &str, last: &DiaryEntry, entries: &'a [DiaryEntry]) -> Option<&'a Facts> {
    let began = entries.iter().rfind(|entry| {
        entry.kind == DiaryKind::Transfer
            && entry.member == *peer
            && entry.term < last.term
            && entry.facts.peer.as_deref() == Some(last.member.as_str())
    })?;
    began.facts.because.is_some().then_some(&began.facts)
}

/// The end of the time of the leader `before`, by its own diary; `next` is the election after that.
fn end_of_leadership<'a>(
    before: KnownLeader<'_>,
    next: Option<&DiaryEntry>,
    entries: &'a [DiaryEntry],
) -> Option<Statement<'a>> {
    let own = entries.iter().filter(|entry| entry.member == before.name);
    let end = own.skip_while(|entry| *entry != before.entry).skip(1).find(|entry| match entry.kind {
        DiaryKind::Fatal | DiaryKind::Divergence | DiaryKind::Stopped | DiaryKind::Started | DiaryKind::StepDown => {
            true
        }
        // It slept through the election, and woke up to find another leader.
        DiaryKind::Paused => next.is_some_and(|next| entry.unix_milliseconds >= next.unix_milliseconds),
        _ => false,
    })?;
    Some(if end.kind == DiaryKind::Started { Statement::Restarted(end) } else { Statement::LeadershipEnded(end) })
}

/// The newest failed attempt of each member.
fn failed_elections<'a>(diaries: &[MemberDiary], entries: &'a [DiaryEntry], since: u64) -> Vec<Statement<'a>> {
    let attempts = diaries.iter().filter_map(|diary| {
        entries.iter().rfind(|entry| {
            entry.member == diary.name
                && entry.unix_milliseconds >= since
                && matches!(entry.kind, DiaryKind::PreVoteFailed | DiaryKind::ElectionFailed)
        })
    });
    attempts.map(Statement::NotElected).collect()
}
