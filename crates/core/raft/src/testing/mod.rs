//! A whole ensemble as one plain value: members, disks, messages in flight, and a history for the safety checks.
//!
//! The caller chooses each next event. It is a test script, a randomized test or the model checker. This module is
//! compiled only for tests and with the feature `testing`. The [crate's head](crate) defines core, driver and drain.

mod disk;
mod ledger;
mod properties;
pub mod render;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::hash::{DefaultHasher, Hash, Hasher};

pub use disk::Disk;
pub use ledger::Ledger;
pub use properties::SafetyProperty;

use crate::interface::effects::{Effects, Fetch, Outgoing};
use crate::interface::input::Input;
use crate::raft::Raft;
use crate::storage::disk::Recovered;
use crate::types::basic::{Config, Index, LogId, Payload, SnapshotMeta, Tag, Ticket};
use crate::types::entries::Entries;
use crate::types::membership::Membership;
use crate::types::message::Envelope;
use crate::types::node_id::NodeId;
use crate::types::quorum;
use crate::volatile::roles::RoleState;

impl Payload for u8 {
    fn weight(&self) -> usize {
        1
    }
}

impl Payload for String {
    fn weight(&self) -> usize {
        self.len()
    }
}

/// An ensemble.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Cluster<P> {
    /// All members that were ever added.
    pub members: BTreeMap<NodeId, Member<P>>,
    /// Messages in flight, in the order of sending.
    pub wire: VecDeque<Envelope<P>>,
    /// Snapshots under way.
    pub snapshots: VecDeque<SnapshotUnderWay>,
    /// The history for the safety checks.
    pub ledger: Ledger<P>,
}

/// One member: the core and the state of its driver.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct Member<P> {
    /// Its settings.
    pub config: Config,
    /// The running core; `None` while it is down.
    pub raft: Option<Raft<P>>,
    /// Its disk.
    pub disk: Disk<P>,
    /// Messages that wait for the disk.
    pub held: VecDeque<Outgoing<P>>,
    /// Pending reads of evicted entries, each with the entries that the disk held when it began.
    pub fetches: Vec<(Fetch, Entries<P>)>,
    /// The newest durable snapshot of its state.
    pub snapshot: Option<SnapshotMeta>,
    /// The applied index of the state machine.
    pub applied: Index,
    /// The newest write reported done since the start.
    done: Ticket,
}

/// A snapshot on its way.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub struct SnapshotUnderWay {
    /// The sender.
    pub from: NodeId,
    /// The receiver.
    pub to: NodeId,
    /// The snapshot's metadata.
    pub meta: SnapshotMeta,
}

impl<P: Payload> Cluster<P> {
    /// Founding members with these settings, all running.
    #[must_use]
    pub fn new(configs: impl IntoIterator<Item = Config>) -> Self {
        let mut cluster = Self {
            members: BTreeMap::new(),
            wire: VecDeque::new(),
            snapshots: VecDeque::new(),
            ledger: Ledger::default(),
        };
        for config in configs {
            cluster.add(config);
        }
        cluster
    }

    /// An ensemble of voters 1 to `count` with default settings.
    #[must_use]
    pub fn of_voters(count: u64) -> Self {
        let initial = Membership::of_voters((1..=count).map(NodeId));
        Self::new((1..=count).map(|id| Config::new(NodeId(id), initial.clone())))
    }

    /// Adds a running member with an empty disk.
    pub fn add(&mut self, config: Config) {
        let id = config.id;
        let member = Member {
            disk: Disk::new(Recovered::empty(config.initial.clone())),
            config,
            raft: None,
            held: VecDeque::new(),
            fetches: Vec::new(),
            snapshot: None,
            applied: Index::ZERO,
            done: Ticket::NONE,
        };
        assert!(self.members.insert(id, member).is_none(), "{id} is there already");
        self.restart(id);
    }

    /// The members that run.
    pub fn running(&self) -> impl Iterator<Item = (NodeId, &Raft<P>)> {
        self.members.iter().filter_map(|(&id, member)| member.raft.as_ref().map(|raft| (id, raft)))
    }

    /// The running core of `id`.
    ///
    /// # Panics
    /// The member is down.
    #[must_use]
    pub fn raft(&self, id: NodeId) -> &Raft<P> {
        self.members[&id].raft.as_ref().expect("the member runs")
    }

    /// Whether `id` runs.
    #[must_use]
    pub fn is_running(&self, id: NodeId) -> bool {
        self.members.get(&id).is_some_and(|member| member.raft.is_some())
    }

    /// Steps and drains `id`. A member that is down ignores the input.
    pub fn input(&mut self, id: NodeId, input: Input<P>) -> Effects<P> {
        self.step(id, input);
        self.drain(id)
    }

    /// Steps `id` without a drain, and checks its invariants.
    pub fn step(&mut self, id: NodeId, input: Input<P>) {
        let Some(raft) = self.members.get_mut(&id).and_then(|member| member.raft.as_mut()) else {
            return;
        };
        if let Input::ReadIndex(tag) = &input {
            self.ledger.read_began(id, *tag);
        }
        raft.step(input);
        raft.check();
        self.ledger.check_leader(id, raft);
    }

    /// Drains `id`, and handles the effects as a driver would. Returns them for display.
    pub fn drain(&mut self, id: NodeId) -> Effects<P> {
        let Some(member) = self.members.get_mut(&id) else {
            return Effects::default();
        };
        let Some(raft) = member.raft.as_mut() else {
            return Effects::default();
        };
        let effects = raft.drain();
        if let Some(write) = effects.write.clone() {
            member.disk.accept(write);
        }
        member.disk.check_will_equal(raft);
        if let Some(installed) = effects.installed {
            assert!(installed.index > member.applied, "an installed snapshot would take the state back");
            member.applied = installed.index;
        }
        for committed in &effects.apply {
            assert!(committed.index == member.applied.next(), "entries are applied in order, each once");
            member.applied = committed.index;
        }
        self.ledger.note(id, raft, &effects);
        self.hand_out(id, &effects);
        effects
    }

    /// Queues the messages, reads and snapshots of a drain, and checks a leader's commits against the disks.
    fn hand_out(&mut self, id: NodeId, effects: &Effects<P>) {
        let leads = |raft: &Raft<P>| matches!(raft.role_state(), RoleState::Leader(_));
        if let Some(newest) = effects.apply.last()
            && let Some(leader) = self.members[&id].raft.as_ref().filter(|raft| leads(raft))
        {
            self.check_committed(leader, LogId::new(newest.term, newest.index));
        }
        let Some(member) = self.members.get_mut(&id) else {
            return;
        };
        for outgoing in &effects.send {
            if outgoing.after <= member.done {
                self.wire.push_back(outgoing.envelope.clone());
            } else {
                member.held.push_back(outgoing.clone());
            }
        }
        for fetch in &effects.fetch {
            let entries = member.disk.durable().read(fetch);
            let term = entries.first().map(|entry| entry.term);
            assert!(
                term == Some(fetch.first.term),
                "{}: the disk lacks {}",
                SafetyProperty::MirrorEqualsDisk,
                fetch.first
            );
            member.fetches.push((*fetch, entries));
        }
        for &to in &effects.snapshots {
            let meta = member.snapshot_to_send();
            self.snapshots.push_back(SnapshotUnderWay { from: id, to, meta });
        }
    }

    /// The disk of `id` finishes its oldest write.
    pub fn write(&mut self, id: NodeId) -> Effects<P> {
        let Some(member) = self.members.get_mut(&id) else {
            return Effects::default();
        };
        let Some(ticket) = member.disk.finish() else {
            return Effects::default();
        };
        member.done = ticket;
        // Release the messages whose write is now durable, in their original order.
        let (ready, held) = std::mem::take(&mut member.held).into_iter().partition(|held| held.after <= ticket);
        member.held = held;
        let ready: VecDeque<Outgoing<P>> = ready;
        self.wire.extend(ready.into_iter().map(|outgoing| outgoing.envelope));
        self.input(id, Input::Written(ticket))
    }

    /// Delivers the message at this position of `wire`. Returns it with the receiver's effects.
    pub fn deliver(&mut self, position: usize) -> Option<(Envelope<P>, Effects<P>)> {
        let envelope = self.wire.remove(position)?;
        let effects = self.input(envelope.to, Input::Received(envelope.clone()));
        Some((envelope, effects))
    }

    /// Delivers or loses a snapshot. Returns the effects of the receiver and of the sender.
    pub fn deliver_snapshot(&mut self, position: usize, arrives: bool) -> Option<(Effects<P>, Effects<P>)> {
        let SnapshotUnderWay { from, to, meta } = self.snapshots.remove(position)?;
        let delivered = arrives && self.is_running(to);
        let at = meta.last;
        let mut installed = Effects::default();
        if delivered {
            let member = self.members.get_mut(&to).expect("the receiver is running");
            if member.applied < at.index {
                // The driver makes a snapshot durable before the core installs it.
                member.snapshot = Some(meta.clone());
                installed = self.input(to, Input::InstallSnapshot(meta));
            }
        }
        Some((installed, self.input(from, Input::SnapshotSent { to, at, delivered })))
    }

    /// Takes a snapshot on `id` and compacts its log, up to `upto` but only for applied and durable entries.
    pub fn compact(&mut self, id: NodeId, upto: Index) -> Effects<P> {
        let Some(member) = self.members.get_mut(&id) else {
            return Effects::default();
        };
        let Some(raft) = member.raft.as_ref() else {
            return Effects::default();
        };
        let upto = upto.min(member.applied).min(raft.storage().durable().to());
        let newer = member.snapshot.as_ref().is_none_or(|snapshot| snapshot.last.index < upto);
        if newer && let Some(meta) = raft.meta_at(upto) {
            member.snapshot = Some(meta);
        }
        // Like a real driver, this may compact to an index before the newest snapshot.
        let covered = raft.meta_at(upto).or_else(|| member.snapshot.clone());
        match covered {
            Some(meta) => self.input(id, Input::Compact(meta)),
            None => self.drain(id),
        }
    }

    /// Completes or fails the pending read of `id` at this position.
    pub fn finish_fetch(&mut self, id: NodeId, position: usize, succeeds: bool) -> Option<Fetch> {
        let fetches = &mut self.members.get_mut(&id)?.fetches;
        let (fetch, entries) = (position < fetches.len()).then(|| fetches.remove(position))?;
        self.input(id, Input::Fetched(fetch, if succeeds { entries } else { Entries::none() }));
        Some(fetch)
    }

    /// Crashes `id`. The oldest `survive` pending writes still reach the disk.
    pub fn crash(&mut self, id: NodeId, survive: usize) {
        let Some(member) = self.members.get_mut(&id) else {
            return;
        };
        member.raft = None;
        member.held.clear();
        member.fetches.clear();
        member.disk.crash(survive);
        self.ledger.forget_reads(id);
        // Snapshot transfers from or to this member fail.
        while let Some(position) =
            self.snapshots.iter().position(|under_way| under_way.from == id || under_way.to == id)
        {
            self.deliver_snapshot(position, false);
        }
    }

    /// `id` starts from its disk.
    pub fn restart(&mut self, id: NodeId) -> Effects<P> {
        let Some(member) = self.members.get_mut(&id) else {
            return Effects::default();
        };
        if member.raft.is_some() {
            return Effects::default();
        }
        let mut recovered = member.disk.durable().clone();
        recovered.loaded.clone_from(&member.snapshot);
        member.applied = member.snapshot.as_ref().map_or(Index::ZERO, |snapshot| snapshot.last.index);
        member.done = Ticket::NONE;
        member.raft = Some(Raft::restore(member.config.clone(), recovered));
        self.drain(id)
    }

    /// Normalizes the data that affect no decision: the order of messages, ticket numbers and causes of roles. The
    /// model checker then recognizes equivalent states.
    pub fn forget_history(&mut self) {
        for member in self.members.values_mut() {
            let done = std::mem::take(&mut member.done);
            member.disk.renumber(done);
            for held in &mut member.held {
                held.after.0 -= done.0;
            }
            if let Some(raft) = &mut member.raft {
                raft.forget_history(done);
            }
        }
        self.wire.make_contiguous().sort_by_cached_key(|envelope| {
            let mut hasher = DefaultHasher::new();
            envelope.hash(&mut hasher);
            hasher.finish()
        });
    }

    /// Asserts that an entry that the leader committed is durable on a majority. Any membership at or after the entry
    /// counts, because the one that the leader used is no longer known.
    fn check_committed(&self, raft: &Raft<P>, id: LogId) {
        let property = SafetyProperty::CommittedIsDurable;
        let holders = self.holders(id);
        let held = |membership: &Membership| quorum::is_majority(membership, |id| holders.contains(&id));
        let behind =
            (id.index.0 + 1..=raft.last().index.0).map(|place| raft.storage().log().membership_at(Index(place)));
        let is_held = held(raft.storage().log().membership_at(id.index)) || behind.into_iter().any(held);
        assert!(is_held, "{property}: {id} is on the disks of {holders:?} only");
    }

    /// Asserts that the last acknowledged entry is still durable on a majority. Any membership at or after the entry
    /// counts, on any disk that holds the entry. Of a joint membership, only the new voters count.
    fn check_acknowledged(&self) {
        let Some(id) = self.ledger.last_acknowledged() else {
            return;
        };
        let property = SafetyProperty::AcknowledgedSurvives;
        let holders = self.holders(id);
        let held = |membership: &Membership| {
            let count = membership.voters.intersection(&holders).count();
            count >= quorum::majority(membership.voters.len())
        };
        let is_held = holders.iter().any(|holder| self.members[holder].memberships_from(id.index).any(held));
        assert!(is_held, "{property}: {id} is on the disks of {holders:?} only");
    }

    /// The members whose disks hold the entry `id`.
    fn holders(&self, id: LogId) -> BTreeSet<NodeId> {
        self.members.iter().filter(|(_, member)| member.holds(id)).map(|(&id, _)| id).collect()
    }

    /// Asserts the invariants of each member and of the whole ensemble.
    ///
    /// # Panics
    /// An invariant is violated.
    pub fn check(&self) {
        for (id, raft) in self.running() {
            raft.check();
            self.members[&id].disk.check_mirror(raft);
        }
        self.check_acknowledged();
        let logs: Vec<&Raft<P>> = self.running().map(|(_, raft)| raft).collect();
        for (position, one) in logs.iter().enumerate() {
            for other in &logs[position + 1..] {
                check_logs_match(one, other);
            }
        }
    }

    /// Whether the proposal with this tag was reported as committed.
    #[must_use]
    pub fn is_acknowledged(&self, tag: Tag) -> bool {
        self.ledger.is_acknowledged(tag)
    }
}

impl<P: Payload> Member<P> {
    /// The member's newest snapshot, or a new one if the log after that snapshot cannot be sent.
    fn snapshot_to_send(&mut self) -> SnapshotMeta {
        let raft = self.raft.as_ref().expect("the sender is running");
        let reaches = |snapshot: &SnapshotMeta| snapshot.last.index >= raft.sendable_from();
        if let Some(snapshot) = self.snapshot.clone().filter(reaches) {
            return snapshot;
        }
        let newest = raft
            .meta_at(self.applied.min(raft.storage().durable().to()))
            .expect("an applied and durable entry is in the log");
        self.snapshot = Some(newest.clone());
        newest
    }

    /// Whether the disk holds this entry in its log or a snapshot. An entry that is known to be lost counts too,
    /// because the member votes for no candidate without it.
    fn holds(&self, id: LogId) -> bool {
        let log = self.disk.durable();
        let start = log.base.last.index.max(self.snapshot.as_ref().map_or(Index::ZERO, |snapshot| snapshot.last.index));
        let behind = id.index.ahead_of(log.base.last.index);
        let position = usize::try_from(behind).ok().and_then(|behind| behind.checked_sub(1));
        let entry = position.and_then(|position| log.entries.get(position));
        let lost = log.missing.is_some_and(|missing| id <= missing);
        id.index <= start || lost || entry.is_some_and(|entry| entry.term == id.term)
    }

    /// The memberships on the disk that apply at `index` or later.
    fn memberships_from(&self, index: Index) -> impl Iterator<Item = &Membership> {
        let log = self.disk.durable();
        let mut found = vec![&log.base.membership];
        for (place, entry) in (log.base.last.index.0 + 1..).zip(&log.entries) {
            if let Some(membership) = entry.body.membership() {
                if place <= index.0 {
                    found.clear();
                }
                found.push(membership);
            }
        }
        found.extend(self.snapshot.as_ref().map(|snapshot| &snapshot.membership));
        found.into_iter()
    }
}

/// Asserts Log Matching: two logs with the same entry have the same entries before it.
fn check_logs_match<P: Payload>(one: &Raft<P>, other: &Raft<P>) {
    let start = one.storage().log().base().index.max(other.storage().log().base().index);
    let mut index = one.storage().log().last().index.min(other.storage().log().last().index);
    let mut same = false;
    while index > start {
        let left = one.storage().log().get(index);
        let right = other.storage().log().get(index);
        let same_term = one.storage().log().term_at(index) == other.storage().log().term_at(index);
        if same || same_term {
            let id: Option<LogId> = one.storage().log().id_at(index);
            let property = SafetyProperty::LogMatching;
            let one = one.id();
            let other = other.id();
            let agree = same_term && left.zip(right).is_none_or(|(left, right)| left == right);
            assert!(agree, "{property}: {one} and {other} disagree at {id:?}");
            same = true;
        }
        index = index.previous();
    }
}
