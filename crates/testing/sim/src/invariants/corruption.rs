//! Invariants of disk corruption. A member detects it, distinguishes it from a torn write, and never acts as if it had
//! not acknowledged the lost entries.

use std::collections::BTreeMap;

use node::{Batch, NodeId, PeerMessage};
use raft::{Entry, Index, LogId, Message, Recovered, Term, Write};

use super::consensus::Entries;
use super::ledger::digest;
use super::{Invariant, Ledger, Verdict, View, ensure, must};
use crate::disk::Found;

/// Neither recovery nor the scrub reports damage on an intact disk.
///
/// # Errors
/// The invariant is violated.
pub fn intact_disks_report_no_damage(id: NodeId, corrupted: bool, findings: &[String]) -> Verdict {
    ensure(corrupted || findings.is_empty(), Invariant::IntactDisksReportNoDamage, || {
        format!("{id} finds damage on an intact disk: {findings:?}")
    })
}

/// A start that fails on a read error names the file.
///
/// # Errors
/// The invariant is violated.
pub fn failed_reads_name_their_file(id: NodeId, error: &str) -> Verdict {
    let named = [".segment", "snapshot", "identity"].iter().any(|part| error.contains(part));
    ensure(named, Invariant::FailedReadsNameTheirFile, || format!("{id}: {error}"))
}

/// Recovery of a corrupted disk finds the last acknowledged term and vote, and only entries that a member once wrote.
/// If acknowledged entries are lost, recovery knows how far the log reached.
///
/// Returns the entry up to which the member must refill its log, if entries are lost.
///
/// # Errors
/// The invariant is violated.
pub fn lost_writes_are_detected(
    id: NodeId,
    found: &Recovered<Batch>,
    before: &View,
    unacknowledged: &[Write<Batch>],
    entries: &Entries,
) -> Result<Option<LogId>, super::Violation> {
    let acknowledged = &before.durable;
    let newer = unacknowledged.iter().filter_map(|write| write.ballot);
    let same = [acknowledged.ballot].into_iter().chain(newer).any(|ballot| ballot == found.ballot);
    ensure(same, Invariant::LostWritesAreDetected, || {
        format!("{id} recovers {}, but had acknowledged {}", found.ballot, acknowledged.ballot)
    })?;
    let last = found.last();
    let due = acknowledged.last().max(before.must_recover_to.unwrap_or_default());
    let lacks_entries = last < due;
    ensure(!lacks_entries || found.missing >= Some(due), Invariant::LostWritesAreDetected, || {
        format!(
            "{id} finds entries up to {last} and misses {:?}; it had acknowledged entries up to {due}",
            found.missing
        )
    })?;
    known(id, found.base.last.index, &found.entries, entries)?;
    Ok(found.missing.or(lacks_entries.then_some(due)))
}

/// Checks that a member once wrote each recovered entry.
fn known(id: NodeId, base: Index, found: &[Entry<Batch>], entries: &Entries) -> Verdict {
    let mut index = base;
    for entry in found {
        index = index.next();
        let entry_id = LogId::new(entry.term, index);
        let seen = entries.get(&entry_id).is_some_and(|seen| seen.digest == digest(&entry.body));
        ensure(seen, Invariant::LostWritesAreDetected, || format!("{id} recovers {entry_id}, which no member wrote"))?;
    }
    Ok(())
}

/// The last log entry that each candidate claimed in its vote requests of a term.
pub type Candidates = BTreeMap<(NodeId, Term), LogId>;

/// A member that lost acknowledged entries does not campaign, and votes only for candidates that have them.
///
/// # Errors
/// The invariant is violated.
pub fn lost_entries_restrict_votes(
    id: NodeId,
    must_recover_to: Option<LogId>,
    leads: bool,
    message: Option<&PeerMessage>,
    candidates: &Candidates,
) -> Verdict {
    let Some(must_recover_to) = must_recover_to else { return Ok(()) };
    let lacks = |candidate: NodeId, term| candidates.get(&(candidate, term)).is_none_or(|&last| last < must_recover_to);
    let wrong = match message {
        Some(PeerMessage::Raft(envelope)) => match envelope.message {
            Message::RequestVote { .. } => true,
            Message::RequestVoteResponse { asked, refusal: None } => lacks(envelope.to, asked),
            _ => false,
        },
        _ => leads,
    };
    ensure(!wrong, Invariant::LostEntriesRestrictVotes, || {
        format!(
            "{id} lacks entries up to {must_recover_to}, but leads, campaigns or votes for a stale log: {message:?}"
        )
    })
}

/// A snapshot that a member accepts from a peer holds the committed state at its index.
///
/// # Errors
/// The invariant is violated.
pub fn received_snapshots_match_committed_state(id: NodeId, last: LogId, hash: u128, ledger: &Ledger) -> Verdict {
    let decided = ledger.at(last.index).map(|decided| (decided.id, decided.hash));
    ensure(
        last == LogId::default() || decided == Some((last, hash)),
        Invariant::ReceivedSnapshotsMatchCommittedState,
        || format!("{id} keeps a snapshot of {last} with hash {hash:032x}, expected {decided:?}"),
    )
}

/// At the end of a run, recovery after a power loss would find all acknowledged data and no damage.
///
/// # Errors
/// The invariant is violated.
pub fn disks_are_intact_at_the_end(id: NodeId, found: &Found, durable: &Recovered<Batch>, ledger: &Ledger) -> Verdict {
    const NAME: Invariant = Invariant::DisksAreIntactAtTheEnd;
    let missing = found.consensus.missing;
    let findings = &found.findings;
    ensure(missing.is_none() && findings.is_empty(), NAME, || format!("{id}: misses {missing:?}, finds {findings:?}"))?;
    let last = found.consensus.last();
    let due = durable.last();
    ensure(last == due && found.consensus.ballot == durable.ballot, NAME, || {
        format!("{id}: the log ends at {last} with {}, but {due} was acknowledged", found.consensus.ballot)
    })?;
    let same = found.consensus.base == durable.base && found.consensus.entries == durable.entries;
    ensure(same, NAME, || format!("{id}: the log from {} to {last} has wrong entries", found.consensus.base.last))?;
    // A snapshot from before the first entry was applied holds nothing.
    let loaded = found.consensus.loaded.as_ref().filter(|loaded| loaded.last != LogId::default());
    let Some(loaded) = loaded else { return Ok(()) };
    let decided = must(ledger.at(loaded.last.index).ok_or("not committed"), NAME, || format!("{id}: a snapshot"))?;
    ensure(decided.hash == found.state.hash(), NAME, || {
        format!("{id}: the snapshot of {} differs from the committed state", loaded.last)
    })
}
