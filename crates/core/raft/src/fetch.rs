//! Eviction of entries from memory, and their way back from the disk. The driver does the reading.
//!
//! Elections, the comparison of logs and the commit rule need only terms and memberships, which stay in memory. So no decision
//! waits for a read. Invariants:
//! - **An entry leaves memory only when it is durable here.** A leader also keeps what it has not applied.
//! - **A fetched entry is used only if the log holds its `index@term` at that moment.** That id names one content for ever. So a
//!   read may race with a cut, a compaction or a change of leader: its result is right, or it is dropped.
//! - Each reader has at most one read under way.

use std::collections::{BTreeSet, VecDeque};

use crate::drain::SendCondition;
use crate::entries::Entries;
use crate::log::fitting;
use crate::message::Message;
use crate::progress::{Progress, ProgressState};
use crate::raft::Raft;
use crate::roles::RoleState;
use crate::types::{Entry, Index, LogId, NodeId, Payload};

/// Results that may wait to be applied. With two, the disk reads while the state applies.
const READ_AHEAD: usize = 2;

/// The purpose of a read.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub enum Reader {
    /// The entries are handed out to apply.
    Apply,
    /// They are sent to this peer.
    Peer(NodeId),
    /// The driver needs them itself.
    Driver,
    /// The driver sends them to this peer, which repairs its log.
    Repair(NodeId),
    /// They are in the files of a damaged log, and repair the log of this member or peer.
    SetAside(NodeId),
}

/// A read of durable entries, all of one term. Any first part of them is an answer.
#[derive(Clone, Copy, PartialEq, Eq, Hash, Debug)]
pub struct Fetch {
    /// Its purpose.
    pub reader: Reader,
    /// The first entry.
    pub first: LogId,
    /// The last entry that is of use.
    pub last: Index,
    /// The read ends once the entries weigh this much.
    pub weight: usize,
}

/// The reads of a member.
#[derive(Clone, PartialEq, Eq, Hash, Debug)]
pub(crate) struct Fetches<P> {
    under_way: BTreeSet<Reader>,
    /// Committed entries that follow the applied ones without a gap, each run with the place before it.
    to_apply: VecDeque<(Index, Entries<P>)>,
    /// A read failed while this member led: a peer that lacks entries up to here gets a snapshot.
    pub(crate) unreadable: Index,
}

impl<P> Default for Fetches<P> {
    fn default() -> Self {
        Self { under_way: BTreeSet::new(), to_apply: VecDeque::new(), unreadable: Index::ZERO }
    }
}

impl<P: Payload> Raft<P> {
    /// The weight of the entries in memory.
    #[must_use]
    pub fn held_weight(&self) -> usize {
        let fetched = self.fetches.to_apply.iter().flat_map(|(_, entries)| entries);
        self.log.weight() + fetched.map(Entry::weight).sum::<usize>()
    }

    /// The place for [`Input::Forget`](crate::Input::Forget) that leaves the weight `kept` in memory. It leaves up to `lagging` for
    /// the state and for streaming peers, unless they read from the disk already. `None` if too little would go.
    #[must_use]
    pub fn evictable(&self, kept: usize, lagging: usize) -> Option<Index> {
        let held_from = self.held_from();
        let mut left = self.log.weight();
        if left <= kept.saturating_add(kept / 8) {
            return None;
        }
        let sent = self.peers().filter_map(|(_, peer)| peer.sent_to());
        let used = sent.chain([self.fetched_to()]).filter(|place| *place >= held_from).min();
        let places = (held_from.0 + 1..=self.eviction_limit().0).map(Index);
        let going = places.zip(self.log.behind(held_from)).take_while(|(index, entry)| {
            left -= entry.weight();
            left >= if used.is_some_and(|used| *index > used) { lagging } else { kept }
        });
        going.last().map(|(index, _)| index)
    }

    /// The entries behind the applied ones, up to the first one that is not in memory.
    pub fn unapplied(&self) -> impl Iterator<Item = (Index, &Entry<P>)> {
        let fetched = self.fetches.to_apply.iter().flat_map(|(before, entries)| {
            entries.iter().skip(usize::try_from(self.applied.ahead_of(*before)).unwrap_or(usize::MAX))
        });
        let end = self.fetched_to();
        let held = self.log.behind(if end < self.held_from() { self.log.last().index } else { end });
        (self.applied.0 + 1..).map(Index).zip(fetched.chain(held))
    }

    /// The read for the entries behind `index`. `None` if the next one is in memory, or not in the log.
    #[must_use]
    pub fn fetch_after(&self, reader: Reader, index: Index, weight: usize) -> Option<Fetch> {
        let end = self.log.end_of_evicted_term(index.next())?;
        Some(Fetch { reader, first: LogId::new(end.term, index.next()), last: end.index, weight })
    }

    /// Whether the first entry of a read is still on the disk alone. Otherwise a failure of the read means nothing.
    #[must_use]
    pub fn is_current(&self, fetch: &Fetch) -> bool {
        self.log.end_of_evicted_term(fetch.first.index).is_some_and(|end| end.term == fetch.first.term)
    }

    /// The first part of a read's result that the log holds now.
    #[must_use]
    pub fn verified(&self, fetch: &Fetch, entries: &Entries<P>) -> Entries<P> {
        let Some(end) = self.log.end_of_evicted_term(fetch.first.index) else { return Entries::none() };
        let places = fetch.first.index.0..=fetch.last.min(end.index).0;
        entries.part(..places.zip(entries).take_while(|(_, entry)| entry.term == end.term).count())
    }

    /// A peer can get the entries behind this place. For earlier ones it needs a snapshot that reaches it.
    #[must_use]
    pub fn sendable_from(&self) -> Index {
        self.log.base().index.max(self.fetches.unreadable)
    }

    pub(crate) fn forget(&mut self, index: Index) {
        let index = index.min(self.eviction_limit());
        if index > self.held_from() {
            self.log.forget(index);
        }
    }

    fn eviction_limit(&self) -> Index {
        let leads = matches!(self.role_state, RoleState::Leader(_));
        if leads { self.durable.to().min(self.applied) } else { self.durable.to() }
    }

    fn peers(&self) -> impl Iterator<Item = (&NodeId, &Progress)> {
        let peers = if let RoleState::Leader(leader) = &self.role_state { Some(&leader.peers) } else { None };
        peers.into_iter().flatten()
    }

    /// The last entry that is applied, or fetched for that.
    fn fetched_to(&self) -> Index {
        self.fetches.to_apply.back().map_or(self.applied, |run| end_of(run).max(self.applied))
    }

    /// Asks for the evicted entries that the state and the peers need next.
    pub(crate) fn queue_fetches(&mut self) {
        while self.fetches.to_apply.pop_front_if(|run| end_of(run) <= self.applied).is_some() {}
        let config = &self.config;
        let end = self.fetched_to();
        let held_from = self.held_from();
        let mut wanted = Vec::new();
        if end < self.commit.min(held_from) && self.fetches.to_apply.len() < READ_AHEAD {
            let fetch = self.fetch_after(Reader::Apply, end, config.max_append_weight);
            wanted.extend(fetch.map(|fetch| Fetch { last: fetch.last.min(self.commit), ..fetch }));
        }
        for (&id, peer) in self.peers() {
            if let ProgressState::Stream { next, inflight, .. } = &peer.flow
                && *next <= held_from
                && inflight.has_room(config.window_weight, config.window_messages)
            {
                // One half of the window travels while the other one is read.
                let weight = (config.window_weight - inflight.weight()).min(config.window_weight / 2);
                wanted.extend(self.fetch_after(Reader::Peer(id), next.previous(), weight));
            }
        }
        for fetch in wanted {
            assert!(fetch.last <= self.durable.to(), "{} is evicted and not durable", fetch.last);
            if self.fetches.under_way.insert(fetch.reader) {
                self.outbox.effects.fetch.push(fetch);
            }
        }
    }

    /// A read has ended. If its result is dropped, the next drain asks for what is needed then.
    pub(crate) fn fetched(&mut self, fetch: &Fetch, entries: &Entries<P>) {
        if !self.fetches.under_way.remove(&fetch.reader) || !self.is_current(fetch) {
            return;
        }
        let before = fetch.first.index.previous();
        let entries = self.verified(fetch, entries);
        match fetch.reader {
            Reader::Peer(_) if entries.is_empty() => self.fetches.unreadable = self.held_from().min(self.applied),
            Reader::Peer(id) => self.send_fetched(id, before, entries),
            Reader::Apply if !entries.is_empty() && before == self.fetched_to() => {
                assert!(fetch.last <= self.commit, "only committed entries are fetched to apply");
                self.fetches.to_apply.push_back((before, entries));
            }
            Reader::Apply | Reader::Driver | Reader::Repair(_) | Reader::SetAside(_) => {}
        }
    }

    /// Sends the entries behind `before`, as far as the peer still waits for them and its window has room.
    fn send_fetched(&mut self, to: NodeId, mut before: Index, mut rest: Entries<P>) {
        while !rest.is_empty()
            && let RoleState::Leader(leader) = &mut self.role_state
            && let Some(peer) = leader.peers.get_mut(&to)
            && let ProgressState::Stream { next, inflight, .. } = &mut peer.flow
            && *next == before.next()
            && inflight.has_room(self.config.window_weight, self.config.window_messages)
        {
            let previous = self.log.id_at(before).expect("the entry behind it is in the log");
            let (count, weight) = fitting(rest.iter(), self.config.max_append_weight);
            before = Index(before.0 + count as u64);
            *next = before.next();
            inflight.sent(before, weight);
            peer.commit_told = self.commit.min(before);
            let append = Message::AppendEntries { previous, entries: rest.part(..count), commit: self.commit };
            self.send(to, append, SendCondition::Now);
            rest = rest.part(count..);
        }
    }

    /// Asserts the invariants of the file's head.
    pub(crate) fn check_fetches(&self) {
        let held_from = self.held_from();
        let durable = self.durable.to().max(self.log.base().index);
        assert!(held_from <= durable, "{held_from} is evicted, but only {durable} is durable");
        assert!(self.fetched_to() <= self.commit, "{} waits to be applied and is not committed", self.fetched_to());
        for (index, entry) in self.unapplied() {
            assert!(self.log.term_at(index) == Some(entry.term), "the entry to apply at {index} is not the log's");
        }
    }
}

fn end_of<P>((before, entries): &(Index, Entries<P>)) -> Index {
    Index(before.0 + entries.len() as u64)
}
