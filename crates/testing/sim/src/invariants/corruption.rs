//! Damage on disks: it is found, told from what a crash leaves, never spoken over, and healed.

use std::collections::BTreeMap;

use node::{Batch, NodeId, PeerMessage};
use raft::{Entry, Index, LogId, Message, Recovered, Term, Write};

use super::consensus::Entries;
use super::ledger::digest;
use super::{Invariant, Ledger, Verdict, View, ensure, must};
use crate::disk::Found;

/// A disk that was not harmed is not said to be.
///
/// # Errors
/// It is.
pub fn whole_disks_raise_no_alarm(id: NodeId, harmed: bool, findings: &[String]) -> Verdict {
    ensure(harmed || findings.is_empty(), Invariant::WholeDisksRaiseNoAlarm, || {
        format!("{id} finds damage on a disk that nothing was done to: {findings:?}")
    })
}

/// A start that fails because something cannot be read says what.
///
/// # Errors
/// It names no file.
pub fn failed_reads_name_their_file(id: NodeId, why: &str) -> Verdict {
    let named = [".segment", "snapshot", "identity"].iter().any(|part| why.contains(part));
    ensure(named, Invariant::FailedReadsNameTheirFile, || format!("{id}: {why}"))
}

/// A start on a harmed disk finds the newest ballot that was acknowledged; and if it does not find every entry that was, it
/// knows up to where it once had them. What it finds beside that is what somebody once wrote.
///
/// Gives the last entry that it owes, if it owes any.
///
/// # Errors
/// It takes what it lost for what never was, or finds what never was.
pub fn lost_writes_are_owed(
    id: NodeId,
    found: &Recovered<Batch>,
    before: &View,
    doubtful: &[Write<Batch>],
    entries: &Entries,
) -> Result<Option<LogId>, super::Violation> {
    let acknowledged = &before.durable;
    let newer = doubtful.iter().filter_map(|write| write.ballot);
    let same = [acknowledged.ballot].into_iter().chain(newer).any(|ballot| ballot == found.ballot);
    ensure(same, Invariant::LostWritesAreOwed, || {
        format!("{id} finds {}, acknowledged was {}", found.ballot, acknowledged.ballot)
    })?;
    let last = found.last();
    let due = acknowledged.last().max(before.owed.unwrap_or_default());
    let owes = last < due;
    ensure(!owes || found.missing >= Some(due), Invariant::LostWritesAreOwed, || {
        format!(
            "{id} finds entries up to {last} and misses {:?}; it had acknowledged entries up to {due}",
            found.missing
        )
    })?;
    known(id, found.base.last.index, &found.entries, entries)?;
    Ok(found.missing.or(owes.then_some(due)))
}

/// Entries that are found are such as somebody once wrote.
fn known(id: NodeId, base: Index, found: &[Entry<Batch>], entries: &Entries) -> Verdict {
    let mut index = base;
    for entry in found {
        index = index.next();
        let place = LogId::new(entry.term, index);
        let seen = entries.get(&place).is_some_and(|seen| seen.digest == digest(&entry.body));
        ensure(seen, Invariant::LostWritesAreOwed, || format!("{id} finds an entry {place} that nobody wrote"))?;
    }
    Ok(())
}

/// Where the logs of candidates ended, by their own word, when they asked for votes in a term.
pub type Candidates = BTreeMap<(NodeId, Term), LogId>;

/// Who owes entries that it once acknowledged votes only for who has them, and neither asks for votes nor leads.
///
/// # Errors
/// It does.
pub fn lost_entries_restrict_votes(
    id: NodeId,
    owed: Option<LogId>,
    leads: bool,
    message: Option<&PeerMessage>,
    candidates: &Candidates,
) -> Verdict {
    let Some(owed) = owed else { return Ok(()) };
    let lacks = |candidate: NodeId, term| candidates.get(&(candidate, term)).is_none_or(|&last| last < owed);
    let wrong = match message {
        Some(PeerMessage::Raft(envelope)) => match envelope.message {
            Message::RequestVote { .. } => true,
            Message::RequestVoteResponse { asked, refusal: None } => lacks(envelope.to, asked),
            _ => false,
        },
        _ => leads,
    };
    ensure(!wrong, Invariant::LostEntriesRestrictVotes, || {
        format!("{id} owes entries up to {owed}, and leads, campaigns or votes for who lacks them: {message:?}")
    })
}

/// A received snapshot holds what was decided up to its entry.
///
/// # Errors
/// It holds something else.
pub fn snapshots_arrive_whole(id: NodeId, last: LogId, hash: u128, ledger: &Ledger) -> Verdict {
    let decided = ledger.at(last.index).map(|decided| (decided.id, decided.hash));
    ensure(last == LogId::default() || decided == Some((last, hash)), Invariant::SnapshotsArriveWhole, || {
        format!("{id} keeps a snapshot of {last} with hash {hash:032x}, decided was {decided:?}")
    })
}

/// What a start would find on a disk is what was decided and acknowledged, all of it, without a finding.
///
/// # Errors
/// It is not.
pub fn disks_end_whole(id: NodeId, found: &Found, durable: &Recovered<Batch>, ledger: &Ledger) -> Verdict {
    const NAME: Invariant = Invariant::DisksEndWhole;
    let missing = found.consensus.missing;
    let findings = &found.findings;
    ensure(missing.is_none() && findings.is_empty(), NAME, || format!("{id}: misses {missing:?}, finds {findings:?}"))?;
    let last = found.consensus.last();
    let due = durable.last();
    ensure(last == due && found.consensus.ballot == durable.ballot, NAME, || {
        format!("{id}: the log ends at {last} with {}, acknowledged was {due}", found.consensus.ballot)
    })?;
    let same = found.consensus.base == durable.base && found.consensus.entries == durable.entries;
    ensure(same, NAME, || format!("{id}: the log from {} to {last} holds something else", found.consensus.base.last))?;
    // A snapshot from before the first entry was applied holds nothing.
    let loaded = found.consensus.loaded.as_ref().filter(|loaded| loaded.last != LogId::default());
    let Some(loaded) = loaded else { return Ok(()) };
    let decided = must(ledger.at(loaded.last.index).ok_or("of nothing decided"), NAME, || format!("{id}: a snapshot"))?;
    ensure(decided.hash == found.state.hash(), NAME, || {
        format!("{id}: the snapshot of {} has another hash than was decided", loaded.last)
    })
}
