//! Tests of the log's writes against the persistent state that they produce.

use proptest::prelude::*;

use super::Log;
use crate::storage::disk::Recovered;
use crate::types::basic::{Body, Entry, Index, LogId, SnapshotMeta, Term, Ticket};
use crate::types::membership::Membership;
use crate::types::node_id::NodeId;

/// An operation on the log.
#[derive(Clone, Debug)]
enum Change {
    /// Add an entry of the newest term, or of one above it.
    Append { newer: bool, membership: bool },
    /// Replace the end of the log, starting at this distance from it, with one entry of a newer term.
    Conflict { back: u64 },
    /// Compact this many eighths of the log.
    Compact { eighths: u64 },
    /// Evict this many eighths of the log, as far as they are written.
    Forget { eighths: u64 },
    /// Compact the evicted entries.
    Cover,
    /// Install a snapshot from within this log, or from another history at this distance after the base.
    Rebase { ahead: u64, known: bool },
    /// Take the pending changes as a write, and apply it to the disk.
    Drain,
}

fn changes() -> impl Strategy<Value = Change> {
    prop_oneof![
        4 => (any::<bool>(), prop::bool::weighted(0.2)).prop_map(|(newer, membership)| Change::Append { newer, membership }),
        2 => (0u64..4).prop_map(|back| Change::Conflict { back }),
        1 => (0u64..=8).prop_map(|eighths| Change::Compact { eighths }),
        1 => (0u64..=8).prop_map(|eighths| Change::Forget { eighths }),
        1 => Just(Change::Cover),
        1 => (0u64..12, any::<bool>()).prop_map(|(ahead, known)| Change::Rebase { ahead, known }),
        3 => Just(Change::Drain),
    ]
}

fn body(membership: bool, seed: u64) -> Body<u8> {
    if membership {
        Body::Membership(Box::new(Membership::of_voters([NodeId(seed % 5 + 1)])))
    } else {
        Body::Command(u8::try_from(seed % 251).expect("below 251"))
    }
}

fn change(log: &mut Log<u8>, change: &Change, seed: u64) {
    let base = log.base();
    let last = log.last();
    let newer = Term(last.term.0 + 1);
    match *change {
        Change::Append { newer: is_newer, membership } => {
            let term = if is_newer { newer } else { last.term.max(Term(1)) };
            log.append(Entry { term, body: body(membership, seed) });
        }
        Change::Conflict { back } => {
            let previous = Index(last.index.0.saturating_sub(back).max(base.index.0));
            let previous = log.id_at(previous).expect("within the log");
            log.splice(previous, &vec![Entry { term: newer, body: body(seed.is_multiple_of(3), seed) }].into());
        }
        Change::Compact { eighths } => {
            log.compact(Index(base.index.0 + last.index.ahead_of(base.index) * eighths / 8));
        }
        Change::Forget { eighths } => {
            let index = Index(base.index.0 + last.index.ahead_of(base.index) * eighths / 8).min(log.unstable.agreed);
            if index >= base.index {
                log.forget(index);
            }
        }
        Change::Cover => {
            log.compact(log.held_from().index);
        }
        Change::Rebase { ahead, known } => {
            let middle = Index(base.index.0.midpoint(last.index.0));
            let id = log.id_at(middle).expect("within the log");
            let id = if known && id.index.0 > 0 { id } else { LogId::new(newer, Index(base.index.0 + 1 + ahead)) };
            log.rebase(SnapshotMeta { last: id, membership: Membership::of_voters([NodeId(9)]) });
        }
        Change::Drain => log.seal(),
    }
}

proptest! {
    #[test]
    fn the_writes_make_the_disk_equal_to_the_log(steps in prop::collection::vec(changes(), 1..60)) {
        let mut disk = Recovered::empty(Membership::of_voters([NodeId(1)]));
        let mut log: Log<u8> = Log::restore(disk.clone());
        let mut lean = disk.clone();
        for (seed, step) in (0..).zip(&steps) {
            change(&mut log, step, seed);
            log.check();
            if matches!(step, Change::Drain) && let Some(write) = log.take_write() {
                prop_assert_eq!(write.ticket, Ticket::NONE);
                lean.absorb(write.clone()).expect("eviction changes no verdict");
                lean.evict(usize::try_from(seed % 4 * 30).expect("small"));
                disk.absorb(write).expect("writes follow each other");
                prop_assert_eq!(disk.last(), log.last());
                prop_assert_eq!(disk.membership(), log.membership());
                prop_assert_eq!(disk.base.last, log.base());
                let mut again = Log::restore(disk.clone());
                again.forget(log.held_from().index);
                prop_assert_eq!(&again, &log);
                prop_assert_eq!(lean.membership(), disk.membership());
                let mut whole = Log::restore(disk.clone());
                let lean = Log::restore(lean.clone());
                whole.forget(lean.held_from().index);
                prop_assert_eq!(whole, lean);
            }
        }
    }
}

#[test]
fn a_slice_is_never_empty_if_there_is_something_to_send() {
    let mut log: Log<u8> = Log::restore(Recovered::default());
    log.append(Entry { term: Term(1), body: Body::Noop });
    log.append(Entry { term: Term(1), body: Body::Noop });
    assert_eq!(log.slice(Index(1), 0).0.len(), 1);
    assert_eq!(log.slice(Index(1), usize::MAX).0.len(), 2);
    assert_eq!(log.slice(Index(3), usize::MAX).0.len(), 0);
}

#[test]
fn the_last_possible_match_is_found_by_term() {
    let mut log: Log<u8> = Log::restore(Recovered::default());
    for term in [1, 1, 2, 2, 5, 5] {
        log.append(Entry { term: Term(term), body: Body::Noop });
    }
    assert_eq!(log.last_of_term(Index(6), Term(4)), LogId::new(Term(2), Index(4)));
    assert_eq!(log.last_of_term(Index(3), Term(9)), LogId::new(Term(2), Index(3)));
    assert_eq!(log.last_of_term(Index(6), Term(0)), LogId::default());
    assert_eq!(log.last_of_term(Index(99), Term(5)), LogId::new(Term(5), Index(6)));
}
