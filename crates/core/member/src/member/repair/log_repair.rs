//! Repair of a log that has lost acknowledged entries, while there is no leader to send them.
//!
//! # The problem
//!
//! A member with a damaged log must not campaign, because it may lack committed entries. If all members are damaged, no
//! leader can be elected, even if each entry survives on some disk.
//!
//! # The rule
//!
//! **The member rebuilds its own former log from any intact copies.** `raft::repair` explains why that is safe.
//!
//! The member asks each peer for its *inventory*: its newest snapshot, and its entries as *spans*, which are runs
//! within one term. Then it extends its log step by step. It prefers intact entries from its own damaged files, which
//! the start has *set aside*. Otherwise it asks a peer for the entries, or for a snapshot that covers them. If no
//! connected member has either, the status reports the loss.
//!
//! Only one step is under way at a time, and it begins when the previous one is durable. So a repair needs little
//! memory.
//!
//! # Example
//!
//! m1 has lost entry 5, m2 entry 6, and m3 entry 7. m1 gets entry 5 from m2, and reads the rest from its own files. The
//! others do likewise. Each log is then complete again, and the members elect a leader.

use std::collections::{BTreeMap, BTreeSet};

use raft::{Entries, Entry, Fetch, Index, Input, LogId, NodeId, Reader, Recovered, Span, Spans};

use crate::clock::{Duration, Monotonic};
use crate::member::common::environment::Environment;
use crate::member::consensus::Consensus;
use crate::member::health::progress::Progress;
use crate::member::peers::Connections;
use crate::member::storage::snapshot_transfer::Transfers;
use crate::{Batch, DataLoss, Inventory, Members, Now, PeerMessage, RepairMessage};

/// The time between two requests for the inventories.
const INVENTORY_EVERY: Duration = Duration::from_millis(500);
/// The time after which another peer is asked for entries or for a snapshot.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// An inventory names at most this many spans. A log has one for each term, and one more for each hole.
const SPANS_MAX: usize = 4096;

/// The repair of this member's log, and the reads for the repairs of its peers.
#[derive(Default)]
pub(in crate::member) struct LogRepair {
    /// The intact entries in this member's damaged files.
    set_aside: Spans,
    /// The ensemble ID according to the damaged files. Without it, peers that do not know this member yet would
    /// refuse the connection.
    ensemble_id: Option<u64>,
    inventories: BTreeMap<NodeId, Inventory>,
    /// The entries of `set_aside` and of all inventories.
    known: Spans,
    /// The time of the next request for the inventories.
    inventory_due: Monotonic,
    step: Option<Step>,
    /// The time of the next snapshot request, and the peer that got the last one.
    snapshot_due: (Monotonic, Option<NodeId>),
    /// The time since which no source has the next entry, and the loss once it is reported.
    stuck: Option<(Monotonic, Option<DataLoss>)>,
    /// The peers for which this member reads its disk.
    reading_for: BTreeSet<NodeId>,
}

/// A pending request for entries.
#[derive(Clone, Copy)]
struct Step {
    /// A peer, or this member.
    source: NodeId,
    span: Span,
    /// The deadline for a peer's response.
    until: Monotonic,
}

impl LogRepair {
    pub(super) fn new(log: &Recovered<Batch>) -> LogRepair {
        let ensemble_id = log.set_aside_membership.as_ref().map(|membership| Members::of(membership).ensemble_id);
        let set_aside = log.set_aside.clone();
        let ensemble_id = ensemble_id.filter(|id| *id != 0);
        LogRepair { known: set_aside.clone(), set_aside, ensemble_id, ..LogRepair::default() }
    }

    /// The acknowledged entries that no connected member has.
    pub(in crate::member) fn loss(&self) -> Option<DataLoss> {
        self.stuck.and_then(|(_, loss)| loss)
    }

    pub(in crate::member) fn connection_lost(&mut self, peer: NodeId) {
        self.step.take_if(|step| step.source == peer);
        if self.inventories.remove(&peer).is_some() {
            self.merge();
        }
    }

    /// Recomputes `known`.
    fn merge(&mut self) {
        self.known = self.set_aside.clone();
        self.known.extend(self.inventories.values().flat_map(|inventory| inventory.spans.as_slice()).copied());
    }

    /// Stops using a source for the entries that it failed to deliver. A peer may offer them again in its next
    /// inventory.
    fn give_up(&mut self, step: Step) {
        match self.inventories.get_mut(&step.source) {
            Some(inventory) => inventory.spans.remove(step.span.first()),
            None => self.set_aside.remove(step.span.first()),
        }
    }

    pub(in crate::member) fn ensemble_id(&self) -> Option<u64> {
        self.ensemble_id
    }

    /// Begins the next step, if one is due.
    pub(in crate::member) fn continue_log_repair(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        connections: &Connections,
        transfers: &Transfers,
        progress: &Progress,
        now: Now,
    ) {
        // Once nothing is missing, forget what a repair has learned. A read of the disk may still be under way.
        let Some(target) = consensus.raft().missing() else {
            if self.inventory_due > Monotonic::START || self.known.last().is_some() {
                *self = LogRepair { reading_for: std::mem::take(&mut self.reading_for), ..LogRepair::default() };
            }
            return;
        };

        // Only peers time out. A read of the local disk may be slow, but always ends.
        if let Some(late) =
            self.step.take_if(|step| step.until <= now.monotonic() && step.source != environment.options.id)
        {
            self.give_up(late);
        }

        // A leader has all committed entries, and sends them by ordinary replication.
        if consensus.soft_state().leader.is_some() && !progress.is_leader_silent(environment, consensus) {
            self.stuck = None;
            return;
        }
        self.ask_for_inventories(environment, connections, now);

        // One piece at a time, and only after the last one is on the disk. That bounds the repair's memory.
        let end = consensus.raft().last();
        if self.step.is_some() || consensus.raft().durable_to() < end.index {
            return;
        }

        // Entries with the same ID are equal on all members, so any source will do.
        if let Some(span) = self.known.next_toward(end, target)
            && self.ask_for_entries(environment, now, span)
        {
            self.stuck = None;
            return;
        }

        // The peers may have compacted the entries. A snapshot holds only committed ones, so it is safe from any peer.
        if self.ask_for_snapshot(environment, transfers, now, end.index) {
            self.stuck = None;
            return;
        }

        self.note_stuck(environment, now, end.index.next(), target.index);
    }

    fn ask_for_inventories(&mut self, environment: &mut Environment, connections: &Connections, now: Now) {
        if now.monotonic() < self.inventory_due {
            return;
        }
        self.inventory_due = now.monotonic().saturating_add(INVENTORY_EVERY);
        for &peer in connections.connected() {
            environment.effects.send.push((peer, PeerMessage::Repair(RepairMessage::WantInventory)));
        }
    }

    /// Requests the start of `span`, preferably from this member's files. Returns `false` if no source has its first
    /// entry.
    fn ask_for_entries(&mut self, environment: &mut Environment, now: Now, mut span: Span) -> bool {
        let own = environment.options.id;
        let first = span.first();
        let weight = environment.applied_per_turn();
        let sources = self.inventories.iter().map(|(peer, inventory)| (*peer, &inventory.spans));
        let mut sources = std::iter::once((own, &self.set_aside)).chain(sources);
        let Some((source, held)) = sources.find_map(|(id, spans)| Some((id, spans.holding(first)?))) else {
            return false;
        };
        span.last = span.last.min(held.last);

        if source == own {
            environment.effects.fetch.push(Fetch {
                reader: Reader::SetAside(own),
                first,
                last: span.last.index,
                weight,
            });
        } else {
            if let Some(intact) = self.set_aside.at_or_after(first).filter(|intact| intact.last.term == first.term) {
                span.last = span.last.min(intact.previous);
            }
            let request = RepairMessage::WantEntries { first, last: span.last.index };
            environment.effects.send.push((source, PeerMessage::Repair(request)));
        }

        self.step = Some(Step { source, span, until: now.monotonic().saturating_add(RESPONSE_TIMEOUT) });
        true
    }

    /// Requests a snapshot beyond `end`, rotating among the peers that have one. Returns `false` if no peer has one.
    fn ask_for_snapshot(&mut self, environment: &mut Environment, transfers: &Transfers, now: Now, end: Index) -> bool {
        let is_receiving = transfers.is_receiving();
        let (due, asked) = self.snapshot_due;
        let peers = self.inventories.iter().filter(|(_, inventory)| inventory.snapshot > end).map(|(peer, _)| *peer);
        let Some(peer) = peers.min_by_key(|peer| (Some(*peer) <= asked, *peer)) else { return false };
        if due <= now.monotonic() && !is_receiving {
            self.snapshot_due = (now.monotonic().saturating_add(RESPONSE_TIMEOUT), Some(peer));
            environment.effects.send.push((peer, PeerMessage::WantState { above: end.next().0 }));
        }
        true
    }

    /// Reports the lost entries, once the peers have had time to connect and respond.
    fn note_stuck(&mut self, environment: &mut Environment, now: Now, first: Index, last: Index) {
        let LogRepair { stuck, known, .. } = self;
        let (since, reported) = stuck.get_or_insert((now.monotonic(), None));
        if now.monotonic() < since.saturating_add(INVENTORY_EVERY * 2) {
            return;
        }
        let (first, last) = known.first_gap(first, last).unwrap_or((first.min(last), last));
        let loss = DataLoss::Unreadable { first: first.0, last: last.0 };
        if reported.replace(loss) != Some(loss) {
            environment.diary.note(crate::DiaryKind::Damage, loss.to_string());
            environment.status_due = true;
        }
    }

    /// Appends the entries of a source's response. `entries` is empty if the source could not read them.
    fn take_entries(&mut self, consensus: &mut Consensus, source: NodeId, first: LogId, entries: Entries<Batch>) {
        let Some(step) = self.step.take_if(|step| (step.source, step.span.first()) == (source, first)) else {
            return;
        };
        consensus.step(Input::Repair(step.span, entries));
        if consensus.raft().last() == step.span.previous {
            self.give_up(step);
        }
    }

    /// Handles a peer's message. `snapshot` is the last entry of the snapshot that this member can offer, or zero.
    pub(in crate::member) fn handle_repair(
        &mut self,
        environment: &mut Environment,
        consensus: &mut Consensus,
        connections: &Connections,
        from: NodeId,
        message: RepairMessage,
        snapshot: Index,
    ) {
        match message {
            RepairMessage::WantInventory => {
                // The peer needs the first entry of each term to check a snapshot: see `consensus::conflict`. A
                // snapshot has its own connection and could overtake that list, so the list precedes the inventory.
                if snapshot > Index::ZERO {
                    consensus.send_term_starts(environment, connections, from);
                }
                let response = RepairMessage::Inventory(self.inventory(consensus, snapshot));
                environment.effects.send.push((from, PeerMessage::Repair(response)));
            }
            RepairMessage::Inventory(inventory) if consensus.raft().missing().is_some() => {
                self.inventories.insert(from, inventory);
                self.merge();
            }
            RepairMessage::TermStarts(starts) => consensus.adopt_term_starts(environment, &starts),
            RepairMessage::Inventory(_) => {}
            RepairMessage::WantEntries { first, last } => self.read_for_peer(environment, consensus, from, first, last),
            RepairMessage::Entries { first, entries } => self.take_entries(consensus, from, first, entries),
        }
    }

    fn inventory(&self, consensus: &Consensus, snapshot: Index) -> Inventory {
        let mut spans = consensus.raft().spans();
        spans.extend(self.set_aside.as_slice().iter().copied());
        let newest = &spans.as_slice()[spans.as_slice().len().saturating_sub(SPANS_MAX)..];
        Inventory { snapshot, spans: newest.iter().copied().collect() }
    }

    /// Serves a peer's request for entries from memory, from the log on disk, or from the damaged files.
    fn read_for_peer(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        peer: NodeId,
        first: LogId,
        last: Index,
    ) {
        let is_in_log = consensus.raft().holds(first) && first.index > consensus.raft().positions().base.index;
        let (reader, end) = if is_in_log {
            let on_disk = consensus.raft().fetch_after(Reader::Driver, first.index.previous(), 0);
            (Reader::Repair(peer), on_disk.map(|fetch| fetch.last))
        } else {
            (Reader::SetAside(peer), self.set_aside.holding(first).map(|span| span.last.index))
        };

        if let Some(end) = end {
            if self.reading_for.insert(peer) {
                environment.effects.fetch.push(Fetch {
                    reader,
                    first,
                    last: last.min(end),
                    weight: environment.applied_per_turn(),
                });
            }
            return;
        }

        let entries = if is_in_log {
            let held = consensus.raft().entries_after(first.index.previous());
            let wanted = held.take_while(|(index, entry)| *index <= last && entry.term == first.term);
            first_entries(wanted.map(|(_, entry)| entry), environment.applied_per_turn())
        } else {
            Entries::none()
        };
        environment.effects.send.push((peer, PeerMessage::Repair(RepairMessage::Entries { first, entries })));
    }

    /// Handles a finished read for the log repair of `member`. `entries` is empty if the read failed.
    pub(in crate::member) fn fetched_for_log_repair(
        &mut self,
        environment: &mut Environment,
        consensus: &mut Consensus,
        member: NodeId,
        first: LogId,
        entries: Entries<Batch>,
    ) {
        if member == environment.options.id {
            return self.take_entries(consensus, member, first, entries);
        }
        self.reading_for.remove(&member);
        let entries = first_entries(entries.iter(), environment.applied_per_turn());
        environment.effects.send.push((member, PeerMessage::Repair(RepairMessage::Entries { first, entries })));
    }
}

/// The leading entries that fit `most` bytes. The first entry is always included.
fn first_entries<'a>(entries: impl Iterator<Item = &'a Entry<Batch>>, most: usize) -> Entries<Batch> {
    let mut weight = 0;
    let fitting = entries.enumerate().take_while(|(position, entry)| {
        weight += entry.weight();
        *position == 0 || weight <= most
    });
    fitting.map(|(_, entry)| entry.clone()).collect()
}
