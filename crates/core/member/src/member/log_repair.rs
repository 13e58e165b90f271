//! Repair of a log that has lost acknowledged entries, while there is no leader to send them. It may not know files.
//!
//! The member asks each peer for its inventory: the ids of its entries, and its newest snapshot. Then it extends its log step by
//! step. It takes the next entries from its own damaged files if they are intact there, and else from any peer. If no peer has
//! them, it asks for a snapshot that covers them. `raft::repair` says why that is safe.
//!
//! Example: m1 has lost entry 5, m2 entry 6, and m3 entry 7. m1 gets entry 5 from m2 and reads the rest from its own files. So do
//! the others. Each is then as before the damage, and they elect a leader.
//!
//! Invariant: **one step is under way at a time, and begins when the step before is durable.** So a repair needs little memory.

use std::collections::{BTreeMap, BTreeSet};

use raft::{Entries, Entry, Fetch, Index, Input, LogId, NodeId, Reader, Recovered, Span, Spans};

use super::Member;
use crate::clock::MILLISECOND;
use crate::release::REPAIR_VERSION;
use crate::{Batch, DataLoss, Inventory, Members, Now, PeerMessage, RepairMessage};

/// The time between two requests for the inventories, in nanoseconds.
const INVENTORY_EVERY: u64 = 500 * MILLISECOND;
/// The time after which another peer is asked for entries or for a snapshot, in nanoseconds.
const ANSWER_TIMEOUT: u64 = 5_000 * MILLISECOND;
/// An inventory names at most this many spans. A log has one for each term, and one more for each hole.
const SPANS_MAX: usize = 4096;

/// Both sides of a repair.
#[derive(Default)]
pub(super) struct LogRepair {
    /// The intact entries in this member's damaged files.
    set_aside: Spans,
    /// The number of the ensemble by those files. Without it, peers that do not know this member yet would refuse it.
    pub(super) ensemble_id: Option<u64>,
    inventories: BTreeMap<NodeId, Inventory>,
    /// The entries of `set_aside` and of all inventories.
    known: Spans,
    inventory_due: u64,
    step: Option<Step>,
    /// When a peer is asked for its snapshot again, and the peer that was asked last.
    snapshot_due: (u64, Option<NodeId>),
    /// Since when no member has the next entry, in nanoseconds, and the entries that none has.
    stuck: Option<(u64, Option<DataLoss>)>,
    /// The peers for which this member reads its disk.
    reading_for: BTreeSet<NodeId>,
}

/// Entries that were asked for.
#[derive(Clone, Copy)]
struct Step {
    /// A peer, or this member.
    source: NodeId,
    span: Span,
    until: u64,
}

impl LogRepair {
    pub(super) fn new(log: &Recovered<Batch>) -> LogRepair {
        let ensemble_id = log.set_aside_membership.as_ref().map(|membership| Members::of(membership).ensemble_id);
        let set_aside = log.set_aside.clone();
        let ensemble_id = ensemble_id.filter(|id| *id != 0);
        LogRepair { known: set_aside.clone(), set_aside, ensemble_id, ..LogRepair::default() }
    }

    /// The acknowledged entries that no connected member has.
    pub(super) fn loss(&self) -> Option<DataLoss> {
        self.stuck.and_then(|(_, loss)| loss)
    }

    pub(super) fn connection_lost(&mut self, peer: NodeId) {
        self.step.take_if(|step| step.source == peer);
        if self.inventories.remove(&peer).is_some() {
            self.merge();
        }
    }

    fn merge(&mut self) {
        self.known = self.set_aside.clone();
        self.known.extend(self.inventories.values().flat_map(|inventory| inventory.spans.as_slice()).copied());
    }

    /// A source has not given its entries, so the next one gets its turn. A peer names them again in its next inventory.
    fn give_up(&mut self, step: Step) {
        match self.inventories.get_mut(&step.source) {
            Some(inventory) => inventory.spans.remove(step.span.first()),
            None => self.set_aside.remove(step.span.first()),
        }
    }
}

/// The member that has lost entries.
impl Member {
    /// Begins the next step, if one is due.
    pub(super) fn continue_log_repair(&mut self, now: Now) {
        let repair = &mut self.storage.log_repair;
        let Some(target) = self.raft.missing() else {
            if repair.inventory_due > 0 || repair.known.last().is_some() {
                *repair = LogRepair { reading_for: std::mem::take(&mut repair.reading_for), ..LogRepair::default() };
            }
            return;
        };
        // A disk may be slow, but it answers.
        if let Some(late) = repair.step.take_if(|step| step.until <= now.nanoseconds && step.source != self.options.id)
        {
            repair.give_up(late);
        }
        if self.soft_state.leader.is_some() && !self.is_leader_silent() {
            self.storage.log_repair.stuck = None;
            return;
        }
        self.ask_for_inventories(now);
        let end = self.raft.last();
        if self.storage.log_repair.step.is_some() || self.raft.durable_to() < end.index {
            return;
        }
        let next = self.storage.log_repair.known.next_toward(end, target);
        if next.is_some_and(|span| self.ask_for_entries(now, span)) || self.ask_for_snapshot(now, end.index) {
            self.storage.log_repair.stuck = None;
        } else {
            self.note_stuck(now, end.index.next(), target.index);
        }
    }

    fn ask_for_inventories(&mut self, now: Now) {
        if now.nanoseconds < self.storage.log_repair.inventory_due {
            return;
        }
        self.storage.log_repair.inventory_due = now.nanoseconds.saturating_add(INVENTORY_EVERY);
        for &peer in &self.ensemble.connected {
            if self.speaks_repair(peer) {
                self.effects.send.push((peer, PeerMessage::Repair(RepairMessage::WantInventory)));
            }
        }
    }

    /// False if no member has the first entry.
    fn ask_for_entries(&mut self, now: Now, mut span: Span) -> bool {
        let own = self.options.id;
        let first = span.first();
        let weight = self.applied_per_turn();
        let repair = &mut self.storage.log_repair;
        let sources = repair.inventories.iter().map(|(peer, inventory)| (*peer, &inventory.spans));
        let mut sources = std::iter::once((own, &repair.set_aside)).chain(sources);
        let Some((source, held)) = sources.find_map(|(id, spans)| Some((id, spans.holding(first)?))) else {
            return false;
        };
        span.last = span.last.min(held.last);
        if source == own {
            self.effects.fetch.push(Fetch { reader: Reader::SetAside(own), first, last: span.last.index, weight });
        } else {
            if let Some(intact) = repair.set_aside.at_or_after(first).filter(|intact| intact.last.term == first.term) {
                span.last = span.last.min(intact.previous);
            }
            let request = RepairMessage::WantEntries { first, last: span.last.index };
            self.effects.send.push((source, PeerMessage::Repair(request)));
        }
        repair.step = Some(Step { source, span, until: now.nanoseconds.saturating_add(ANSWER_TIMEOUT) });
        true
    }

    /// Asks the peers in turn whose snapshot reaches beyond `end`. False if there is none.
    fn ask_for_snapshot(&mut self, now: Now, end: Index) -> bool {
        let is_receiving = self.storage.transfers.values().any(|transfer| !transfer.sending);
        let repair = &mut self.storage.log_repair;
        let (due, asked) = repair.snapshot_due;
        let peers = repair.inventories.iter().filter(|(_, inventory)| inventory.snapshot > end).map(|(peer, _)| *peer);
        let Some(peer) = peers.min_by_key(|peer| (Some(*peer) <= asked, *peer)) else { return false };
        if due <= now.nanoseconds && !is_receiving {
            repair.snapshot_due = (now.nanoseconds.saturating_add(ANSWER_TIMEOUT), Some(peer));
            self.effects.send.push((peer, PeerMessage::WantState { above: end.next().0 }));
        }
        true
    }

    /// Names the lost entries, once the peers have had the time to connect and to answer.
    fn note_stuck(&mut self, now: Now, first: Index, last: Index) {
        let LogRepair { stuck, known, .. } = &mut self.storage.log_repair;
        let (since, named) = stuck.get_or_insert((now.nanoseconds, None));
        if now.nanoseconds < since.saturating_add(2 * INVENTORY_EVERY) {
            return;
        }
        let (first, last) = known.first_gap(first, last).unwrap_or((first.min(last), last));
        let loss = DataLoss::Unreadable { first: first.0, last: last.0 };
        if named.replace(loss) != Some(loss) {
            self.diary.note(crate::DiaryKind::Damage, loss.to_string());
            self.schedule.status_due = true;
        }
    }

    /// A source has answered, without entries if it cannot read them.
    fn take_entries(&mut self, source: NodeId, first: LogId, entries: Entries<Batch>) {
        let repair = &mut self.storage.log_repair;
        let Some(step) = repair.step.take_if(|step| (step.source, step.span.first()) == (source, first)) else {
            return;
        };
        self.raft.step(Input::Repair(step.span, entries));
        if self.raft.last() == step.span.previous {
            repair.give_up(step);
        }
    }
}

/// Every member.
impl Member {
    /// Whether this member and a peer both know the messages of a repair.
    pub(super) fn speaks_repair(&self, peer: NodeId) -> bool {
        let theirs = self.ensemble.releases.of(peer).map_or(0, |release| release.newest);
        theirs.min(self.options.peer_version) >= REPAIR_VERSION
    }

    pub(super) fn handle_repair(&mut self, from: NodeId, message: RepairMessage) {
        match message {
            RepairMessage::WantInventory => {
                // A snapshot has a connection of its own. So the peer checks its commits before it learns of that snapshot.
                if self.snapshot_for_repairs() > Index::ZERO {
                    self.send_term_starts(from);
                }
                let answer = RepairMessage::Inventory(self.inventory());
                self.effects.send.push((from, PeerMessage::Repair(answer)));
            }
            RepairMessage::Inventory(inventory) if self.raft.missing().is_some() => {
                self.storage.log_repair.inventories.insert(from, inventory);
                self.storage.log_repair.merge();
            }
            RepairMessage::TermStarts(starts) => self.adopt_term_starts(&starts),
            RepairMessage::Inventory(_) => {}
            RepairMessage::WantEntries { first, last } => self.read_for_peer(from, first, last),
            RepairMessage::Entries { first, entries } => self.take_entries(from, first, entries),
        }
    }

    fn inventory(&self) -> Inventory {
        let mut spans = self.raft.spans();
        spans.extend(self.storage.log_repair.set_aside.as_slice().iter().copied());
        let newest = &spans.as_slice()[spans.as_slice().len().saturating_sub(SPANS_MAX)..];
        Inventory { snapshot: self.snapshot_for_repairs(), spans: newest.iter().copied().collect() }
    }

    /// The last entry of the snapshot that a peer can get without a leader. A diverged member's may be wrong.
    pub(super) fn snapshot_for_repairs(&self) -> Index {
        self.storage.snapshots.newest_index().filter(|_| !self.integrity.repair.is_under_way()).unwrap_or_default()
    }

    fn read_for_peer(&mut self, peer: NodeId, first: LogId, last: Index) {
        let is_in_log = self.raft.holds(first) && first.index > self.raft.positions().base.index;
        let (reader, end) = if is_in_log {
            let on_disk = self.raft.fetch_after(Reader::Driver, first.index.previous(), 0);
            (Reader::Repair(peer), on_disk.map(|fetch| fetch.last))
        } else {
            (Reader::SetAside(peer), self.storage.log_repair.set_aside.holding(first).map(|span| span.last.index))
        };
        if let Some(end) = end {
            if self.storage.log_repair.reading_for.insert(peer) {
                self.effects.fetch.push(Fetch { reader, first, last: last.min(end), weight: self.applied_per_turn() });
            }
            return;
        }
        let held = is_in_log.then(|| self.raft.entries_after(first.index.previous())).into_iter().flatten();
        let wanted = held.take_while(|(index, entry)| *index <= last && entry.term == first.term);
        let entries = first_entries(wanted.map(|(_, entry)| entry), self.applied_per_turn());
        self.effects.send.push((peer, PeerMessage::Repair(RepairMessage::Entries { first, entries })));
    }

    /// A read for the repair of the log of `member` has ended, without entries if it failed.
    pub(super) fn fetched_for_log_repair(&mut self, member: NodeId, first: LogId, entries: Entries<Batch>) {
        if member == self.options.id {
            return self.take_entries(member, first, entries);
        }
        self.storage.log_repair.reading_for.remove(&member);
        let entries = first_entries(entries.iter(), self.applied_per_turn());
        self.effects.send.push((member, PeerMessage::Repair(RepairMessage::Entries { first, entries })));
    }
}

/// The first entries, up to a weight. The first one always fits.
fn first_entries<'a>(entries: impl Iterator<Item = &'a Entry<Batch>>, most: usize) -> Entries<Batch> {
    let mut weight = 0;
    let fitting = entries.enumerate().take_while(|(position, entry)| {
        weight += entry.weight();
        *position == 0 || weight <= most
    });
    fitting.map(|(_, entry)| entry.clone()).collect()
}
