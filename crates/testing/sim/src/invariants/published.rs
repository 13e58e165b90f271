//! Invariants of published states: the applied states that a member exposes to readers and watchers.

use node::NodeId;
use node::Published;
use raft::Index;
use state::{LeaseId, State};

use super::{Invariant, Ledger, Verdict, View, ensure};

/// Members that applied the same entries have the same state.
///
/// # Errors
/// The invariant is violated.
pub fn states_are_equal_at_equal_indexes(id: NodeId, published: &Published, ledger: &Ledger) -> Verdict {
    let index = Index(published.index);
    let own = (published.state.hash(), published.state.revision());
    let decided = ledger.at(index).map(|decided| (decided.hash, decided.revision));
    ensure(decided == Some(own), Invariant::StatesAreEqualAtEqualIndexes, || {
        format!("{id} after entry {index}: hash and revision {own:x?}, expected {decided:x?}")
    })
}

/// The published index and revision never decrease. A process may publish an index again after it frees history or
/// repairs its state.
///
/// # Errors
/// The invariant is violated.
pub fn published_states_never_regress(id: NodeId, view: &View, published: &Published) -> Verdict {
    let index = published.index;
    let revision = published.state.revision();
    ensure(index >= view.published.0 && revision >= view.published.1, Invariant::PublishedStatesNeverRegress, || {
        format!("{id} publishes entry {index}, revision {revision} after {:?}", view.published)
    })
}

/// The change feed of the published states has each committed change once, in order.
///
/// # Errors
/// The invariant is violated.
pub fn the_feed_has_no_gap(id: NodeId, view: &View, published: &Published, ledger: &Ledger) -> Verdict {
    const NAME: Invariant = Invariant::FeedHasNoGap;
    let from = view.published.1 + 1;
    // Compacted changes are no gap, because a watcher gets an error for them.
    let Ok(own) = published.state.changes(from) else { return Ok(()) };
    let Ok(mut decided) = ledger.reference().changes(from) else { return Ok(()) };
    let mut seen = from - 1;
    for change in own {
        ensure(change.revision == seen || change.revision == seen + 1, NAME, || {
            format!("{id}: revision {} follows {seen} in the feed", change.revision)
        })?;
        seen = change.revision;
        let equal = decided.next() == Some(change);
        ensure(equal, NAME, || format!("{id}: the feed differs from the committed changes at revision {seen}"))?;
    }
    let last = published.state.revision();
    ensure(seen == last, NAME, || format!("{id}: the feed ends at {seen}, the state is at {last}"))
}

/// No row is attached to a lease that has ended.
///
/// # Errors
/// The invariant is violated.
pub fn ended_leases_have_no_rows(lease: i64, state: &State) -> Verdict {
    let left = state.lease_rows(LeaseId(lease)).next().is_some();
    ensure(!left || state.lease(LeaseId(lease)).is_some(), Invariant::EndedLeasesHaveNoRows, || {
        format!("lease {lease} ended, rows are still attached to it")
    })
}

/// The incrementally updated hash of a state equals its recomputed hash.
///
/// # Errors
/// The invariant is violated.
pub fn incremental_hashes_match_recomputed(id: NodeId, state: &State) -> Verdict {
    let running = state.hash();
    let recomputed = state.recompute_hash();
    ensure(running == recomputed, Invariant::IncrementalHashesMatchRecomputed, || {
        format!("{id}: the incremental hash is {running:x}, but the recomputed hash is {recomputed:x}")
    })
}

/// A member stops with a fatal error only if its log failed or its state was damaged.
///
/// # Errors
/// The invariant is violated.
pub fn healthy_members_never_stop(id: NodeId, error: &str, has_cause: bool) -> Verdict {
    ensure(has_cause, Invariant::HealthyMembersNeverStop, || format!("{id}: {error}"))
}
