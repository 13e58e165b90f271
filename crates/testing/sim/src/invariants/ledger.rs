//! The ledger: the simulator's own copy of the committed log. Each entry is applied to a reference state as soon as any
//! member reports its commit.

use std::collections::{BTreeMap, BTreeSet};
use std::hash::{DefaultHasher, Hash, Hasher};

use node::{Batch, NodeId};
use raft::{Body, Entry, Index, LogId, Membership, Term};
use state::{Delta, Edit, State, TableSpec};

use super::watches::RegisterChange;
use super::{Invariant, Verdict, Violation, ensure, must, violation};
use crate::check::Step;
use crate::registers::{EXPIRIES, RECEIPTS, Register, Registers, RequestId};

/// The record of a committed entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Decided {
    /// The entry's term and index.
    pub id: LogId,
    /// A hash of the entry's content.
    pub digest: u64,
    /// The term of the first member that reported the commit. The entry was committed in this term or earlier.
    pub known_in: Term,
    /// The state's hash after the entry.
    pub hash: u128,
    /// The state's revision after the entry.
    pub revision: u64,
}

/// An effect of a committed entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum EntryEffect {
    /// This request was applied.
    Request(RequestId),
    /// This lease expired.
    Expired(i64),
    /// A lease was granted.
    Granted {
        /// The lease's ID.
        lease: i64,
        /// The granted TTL.
        ttl_milliseconds: u64,
    },
    /// This lease expired or was revoked.
    Ended(i64),
}

/// All committed entries in order, and their effects.
pub struct Ledger {
    decided: Vec<Decided>,
    reference: State,
    membership: Membership,
    /// All past and present members.
    belonged: BTreeSet<NodeId>,
    receipts: BTreeMap<RequestId, (Index, u64)>,
    steps: BTreeMap<u64, Step>,
    /// Every change of a register, by revision, in order.
    changes: BTreeMap<u64, Vec<RegisterChange>>,
}

impl Ledger {
    /// Creates an empty ledger.
    #[must_use]
    pub fn new(specs: &[TableSpec], membership: Membership) -> Ledger {
        Ledger {
            decided: Vec::new(),
            belonged: membership.members(),
            membership,
            reference: State::new(specs),
            receipts: BTreeMap::new(),
            steps: BTreeMap::new(),
            changes: BTreeMap::new(),
        }
    }

    /// The highest committed index.
    #[must_use]
    pub fn last(&self) -> Index {
        Index(self.decided.len() as u64)
    }

    /// The committed entry at `index`.
    #[must_use]
    pub fn at(&self, index: Index) -> Option<&Decided> {
        let position = usize::try_from(index.0.checked_sub(1)?).ok()?;
        self.decided.get(position)
    }

    /// All committed entries, in order.
    #[must_use]
    pub fn decided(&self) -> &[Decided] {
        &self.decided
    }

    /// The state after all committed entries.
    #[must_use]
    pub fn reference(&self) -> &State {
        &self.reference
    }

    /// The last committed membership.
    #[must_use]
    pub fn membership(&self) -> &Membership {
        &self.membership
    }

    /// Whether `id` was in any committed membership.
    #[must_use]
    pub fn ever_belonged(&self, id: NodeId) -> bool {
        self.belonged.contains(&id)
    }

    /// The index and the revision at which a request was applied.
    #[must_use]
    pub fn receipt(&self, request: RequestId) -> Option<(Index, u64)> {
        self.receipts.get(&request).copied()
    }

    /// The cause of each revision.
    #[must_use]
    pub fn steps(&self) -> &BTreeMap<u64, Step> {
        &self.steps
    }

    /// The changes of a half-open range of registers, in the revisions `from..=through`.
    #[must_use]
    pub fn changes(&self, from: u64, through: u64, registers: (Register, Register)) -> Vec<RegisterChange> {
        if from > through {
            return Vec::new();
        }
        let all = self.changes.range(from..=through).flat_map(|(_, changes)| changes).copied();
        all.filter(|&(_, register, _)| register >= registers.0 && register < registers.1).collect()
    }

    /// Appends the next committed entry, and returns its effects.
    ///
    /// # Errors
    /// The entry violates an invariant: for example, it cannot be applied, or repeats a request.
    pub fn decide(&mut self, entry: &Entry<Batch>, known_in: Term) -> Result<Vec<EntryEffect>, Violation> {
        let index = self.last().next();
        let mut entry_effects = Vec::new();
        if let Body::Membership(membership) = &entry.body {
            let before = std::mem::replace(&mut self.membership, Membership::clone(membership));
            let back = membership.members().into_iter().find(|id| !before.contains(*id) && self.belonged.contains(id));
            ensure(back.is_none(), Invariant::RemovedMembersStayRemoved, || {
                format!("entry {index} makes {back:?} a member again")
            })?;
            self.belonged.extend(membership.members());
        }
        if let Body::Command(batch) = &entry.body {
            for delta in batch.deltas() {
                self.put(index, &delta, &mut entry_effects)?;
            }
        }
        // Free compacted history in bounded steps, as members do.
        self.reference.reclaim(64);
        self.decided.push(Decided {
            id: LogId::new(entry.term, index),
            digest: digest(&entry.body),
            known_in,
            hash: self.reference.hash(),
            revision: self.reference.revision(),
        });
        Ok(entry_effects)
    }

    fn put(&mut self, index: Index, delta: &[u8], entry_effects: &mut Vec<EntryEffect>) -> Verdict {
        const NAME: Invariant = Invariant::CommittedEntriesApply;
        let before = self.reference.revision();
        must(self.reference.apply(delta), NAME, || format!("entry {index}"))?;
        let revision = self.reference.revision();
        ensure(revision <= before + 1, Invariant::RevisionsHaveNoGap, || {
            format!("a delta leads from {before} to {revision}")
        })?;
        let decoded = Delta::decode(delta).map_err(|error| violation(NAME, format!("entry {index}: {error}")))?;
        let mut step = None;
        for edit in decoded.edits() {
            match edit.map_err(|error| violation(NAME, format!("entry {index}: {error}")))? {
                Edit::Put { table: RECEIPTS, value, .. } => {
                    let request = u64::from_le_bytes(eight(value)?);
                    self.receive(request, index, revision)?;
                    entry_effects.push(EntryEffect::Request(request));
                    step = Some(Step::Request(request));
                }
                Edit::Put { table: EXPIRIES, value, .. } => {
                    let lease = i64::from_le_bytes(eight(value)?);
                    entry_effects.push(EntryEffect::Expired(lease));
                    step = Some(Step::Expired(lease));
                }
                Edit::Grant { lease, ttl_milliseconds, .. } => {
                    entry_effects.push(EntryEffect::Granted { lease: lease.0, ttl_milliseconds });
                }
                Edit::Revoke { lease } => entry_effects.push(EntryEffect::Ended(lease.0)),
                Edit::Compact { .. } => {
                    let text =
                        format!("entry {index} compacts all protocols, although each has its own compaction point");
                    return Err(violation(Invariant::OnlyRequestedChangesAreApplied, text));
                }
                _ => {}
            }
        }
        if revision > before {
            let step = must(step.ok_or("no request or expiry"), Invariant::OnlyRequestedChangesAreApplied, || {
                format!("entry {index}")
            })?;
            self.steps.insert(revision, step);
            let changes = self.reference.changes(revision).into_iter().flatten();
            let changes = changes.filter_map(|change| Registers::decode_change(&change));
            self.changes.insert(revision, changes.collect());
        }
        Ok(())
    }

    fn receive(&mut self, request: RequestId, index: Index, revision: u64) -> Verdict {
        let earlier = self.receipts.insert(request, (index, revision));
        ensure(earlier.is_none(), Invariant::RequestsAreAppliedAtMostOnce, || {
            format!("request {request} was applied at {earlier:?} and again at entry {index}, revision {revision}")
        })
    }
}

/// Hashes the content of an entry.
pub(super) fn digest(body: &Body<Batch>) -> u64 {
    let mut hasher = DefaultHasher::new();
    body.hash(&mut hasher);
    hasher.finish()
}

fn eight(value: &[u8]) -> Result<[u8; 8], Violation> {
    value.try_into().map_err(|_| violation(Invariant::CommittedEntriesApply, "a receipt is not eight bytes long"))
}
