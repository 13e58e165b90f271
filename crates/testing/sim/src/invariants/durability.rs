//! Invariants of durability: a member acknowledges nothing that a crash can undo.

use std::collections::{BTreeMap, BTreeSet};

use node::{Batch, NodeId};
use raft::{Ballot, Envelope, LogId, Membership, Message, Recovered, Term, Write};

use super::{Invariant, Verdict, View, ensure, list, violation};

/// A vote is on disk before it is sent. A later term on disk is enough too, because that prevents a second vote.
///
/// # Errors
/// The invariant is violated.
pub fn votes_are_durable_before_they_are_sent(view: &mut View, envelope: &Envelope<Batch>) -> Verdict {
    let Message::RequestVoteResponse { asked, refusal: None } = envelope.message else { return Ok(()) };
    let durable = view.votes.get(&asked) == Some(&envelope.to) || view.durable.ballot.term > asked;
    ensure(durable, Invariant::VotesAreDurableBeforeSent, || {
        format!("{} votes for {} in term {asked}, its disk holds {}", envelope.from, envelope.to, view.durable.ballot)
    })?;
    one_vote_per_term(envelope.from, &mut view.votes, Ballot { term: asked, vote: Some(envelope.to) })
}

/// Entries are on disk before they are acknowledged.
///
/// # Errors
/// The invariant is violated.
pub fn entries_are_durable_before_they_are_acknowledged(
    view: &View,
    leader: Option<&View>,
    envelope: &Envelope<Batch>,
) -> Verdict {
    const NAME: Invariant = Invariant::EntriesAreDurableBeforeAcknowledged;
    let Message::AppendAccepted { matched } = envelope.message else { return Ok(()) };
    // A later leader may have truncated the entries that the member acknowledged in an earlier term.
    if envelope.term != view.term {
        return Ok(());
    }
    let last = view.durable.last().index.max(view.snapshot_last.index);
    ensure(last >= matched, NAME, || {
        format!("{} acknowledges {matched}, its disk holds the log up to {last}", envelope.from)
    })?;
    let Some(leader) = leader else { return Ok(()) };
    let (Some(own), Some(theirs)) = (view.durable_at(matched), leader.held_at(matched)) else { return Ok(()) };
    ensure(own == theirs, NAME, || {
        format!("{} acknowledges {matched}, holds {own} there and its leader {theirs}", envelope.from)
    })
}

/// A leader's own vote is on its disk. Otherwise it could vote for another member in the same term after a crash.
///
/// # Errors
/// The invariant is violated.
pub fn leaders_have_voted_durably(id: NodeId, term: Term, view: &View) -> Verdict {
    let durable = view.votes.get(&term);
    ensure(durable == Some(&id), Invariant::LeadersHaveVotedDurably, || {
        format!("{id} leads term {term}, the vote on its disk is {durable:?}")
    })
}

/// A committed entry is on the disks of a majority.
///
/// A membership takes effect as soon as it is appended. So the majority may be of any of `memberships`: the last
/// committed one, the one at the new commit index, or the newest one in the log of the member that reports the commit.
/// The last two differ if a leader begins the next change in the turn that commits one.
///
/// # Errors
/// The invariant is violated.
pub fn committed_means_durable_on_a_majority(
    entry: LogId,
    views: &BTreeMap<NodeId, View>,
    memberships: [&Membership; 3],
) -> Verdict {
    let holds = |id: &NodeId| views.get(id).is_some_and(|view| view.acknowledged(entry));
    let majority = |voters: &BTreeSet<NodeId>| voters.iter().filter(|id| holds(id)).count() > voters.len() / 2;
    let decides = |membership: &&Membership| {
        majority(&membership.voters) && (membership.outgoing.is_empty() || majority(&membership.outgoing))
    };
    ensure(memberships.iter().any(decides), Invariant::CommittedEntriesAreDurableOnMajority, || {
        let holders: Vec<NodeId> = views.keys().copied().filter(holds).collect();
        let voters = memberships.map(|membership| (&membership.voters, &membership.outgoing));
        format!("entry {entry} is committed, only the disks of {holders:?} hold it; voters are {voters:?}")
    })
}

/// A member votes for at most one candidate in a term, even across restarts.
///
/// # Errors
/// The invariant is violated.
pub fn one_vote_per_term(id: NodeId, votes: &mut BTreeMap<Term, NodeId>, ballot: Ballot) -> Verdict {
    let Some(vote) = ballot.vote else { return Ok(()) };
    let first = *votes.entry(ballot.term).or_insert(vote);
    ensure(first == vote, Invariant::OneVotePerTerm, || {
        format!("{id} voted for {first} and {vote} in term {}", ballot.term)
    })
}

/// Recovery finds all acknowledged writes, followed by at most a prefix of the unacknowledged writes.
///
/// # Errors
/// The invariant is violated.
pub fn acknowledged_writes_are_recovered(
    id: NodeId,
    found: &Recovered<Batch>,
    acknowledged: &Recovered<Batch>,
    unacknowledged: &[Write<Batch>],
) -> Verdict {
    const NAME: Invariant = Invariant::AcknowledgedWritesAreRecovered;
    let same = |due: &Recovered<Batch>| {
        (due.ballot, due.last()) == (found.ballot, found.last())
            && due.base == found.base
            && due.entries == found.entries
    };
    list::count_check(NAME);
    let mut due = acknowledged.clone();
    let mut rest = unacknowledged.iter();
    while !same(&due) {
        let Some(write) = rest.next() else {
            let ballot = found.ballot;
            let last = found.last();
            let base = found.base.last;
            let due_ballot = acknowledged.ballot;
            let due_last = acknowledged.last();
            let due_base = acknowledged.base.last;
            return Err(violation(
                NAME,
                format!(
                    "{id} finds {ballot} and entries from {base} to {last}; acknowledged were {due_ballot} and {due_base} \
                 to {due_last}, and {} writes were under way",
                    unacknowledged.len()
                ),
            ));
        };
        due.absorb(write.clone()).map_err(|error| violation(NAME, format!("{id}: {error}")))?;
    }
    Ok(())
}
