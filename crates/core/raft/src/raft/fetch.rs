//! Eviction of entries from memory, and *fetches*: requests to the driver to read them back from the disk. The *driver*
//! is the caller of this crate, and does all I/O. The *weight* of an entry is its approximate size in bytes.
//!
//! Elections, log comparison and the commit rule need only terms and memberships, which stay in memory. So no decision
//! waits for a read. Invariants:
//! - **An entry is evicted only when it is durable on this member.** A leader evicts only applied entries.
//! - **A fetched entry is used only if the log holds its `index@term` at that moment.** That ID always names the same
//!   content. So a read may race with a truncation, a compaction or a leader change: its result is correct or dropped.
//! - Each [`Reader`], such as the state machine or one peer, has at most one pending read.

use crate::interface::effects::{Fetch, Reader};
use crate::raft::Raft;
use crate::types::basic::{Entry, Index, LogId, Payload};
use crate::types::entries::{Entries, fitting};
use crate::types::message::Message;
use crate::types::node_id::NodeId;
use crate::volatile::progress::ProgressState;
use crate::volatile::roles::RoleState;

impl<P: Payload> Raft<P> {
    /// The weight of the entries in memory.
    #[must_use]
    pub fn held_weight(&self) -> usize {
        self.storage.log().weight() + self.fetches.weight()
    }

    /// The last index to evict with [`Input::Evict`](crate::Input::Evict), so that `kept` bytes stay in memory.
    ///
    /// The limit is `lagging` bytes instead for entries that are still to be applied, or to be pipelined to a peer. A
    /// reader that already needs evicted entries does not get that limit.
    ///
    /// Returns `None` if no entry can be evicted, or the entries in memory exceed `kept` by at most an eighth.
    #[must_use]
    pub fn evictable(&self, kept: usize, lagging: usize) -> Option<Index> {
        let held_from = self.held_from();
        let mut left = self.storage.log().weight();
        if left <= kept.saturating_add(kept / 8) {
            return None;
        }
        let sent = self.role_state.peers().filter_map(|(_, peer)| peer.sent_to());
        let used = sent.chain([self.fetched_to()]).filter(|entry_index| *entry_index >= held_from).min();
        let indexes = (held_from.0 + 1..=self.eviction_limit().0).map(Index);
        let evicted = indexes.zip(self.storage.log().after(held_from)).take_while(|(index, entry)| {
            left -= entry.weight();
            left >= if used.is_some_and(|used| *index > used) { lagging } else { kept }
        });
        evicted.last().map(|(index, _)| index)
    }

    /// The entries after the applied index, up to the first one that is not in memory.
    pub fn unapplied(&self) -> impl Iterator<Item = (Index, &Entry<P>)> {
        let fetched = self.fetches.after(self.storage.applied());
        let end = self.fetched_to();
        let held = self.storage.log().after(if end < self.held_from() { self.storage.log().last().index } else { end });
        (self.storage.applied().0 + 1..).map(Index).zip(fetched.chain(held))
    }

    /// Builds a request to read up to `weight` bytes of evicted entries after `index`. `None` if the next entry is in
    /// memory, or not in the log.
    #[must_use]
    pub fn fetch_after(&self, reader: Reader, index: Index, weight: usize) -> Option<Fetch> {
        let end = self.storage.log().end_of_evicted_term(index.next())?;
        Some(Fetch { reader, first: LogId::new(end.term, index.next()), last: end.index, weight })
    }

    /// Whether the first entry of `fetch` is still in the log and evicted. Otherwise a failure of the read is
    /// irrelevant.
    #[must_use]
    pub fn is_current(&self, fetch: &Fetch) -> bool {
        self.storage.log().end_of_evicted_term(fetch.first.index).is_some_and(|end| end.term == fetch.first.term)
    }

    /// Whether a failure of this read shows damage of the log. That of a set-aside file never does: the file is known
    /// to be damaged, and it is removed as soon as the log has its entries again, even while a read waits.
    #[must_use]
    pub fn must_be_readable(&self, fetch: &Fetch) -> bool {
        self.is_current(fetch) && !matches!(fetch.reader, Reader::SetAside(_))
    }

    /// The prefix of a read's result that matches the current log.
    #[must_use]
    pub fn verified(&self, fetch: &Fetch, entries: &Entries<P>) -> Entries<P> {
        let Some(end) = self.storage.log().end_of_evicted_term(fetch.first.index) else { return Entries::none() };
        let indexes = fetch.first.index.0..=fetch.last.min(end.index).0;
        entries.part(..indexes.zip(entries).take_while(|(_, entry)| entry.term == end.term).count())
    }

    /// The index after which entries can be sent. A peer that lacks earlier ones needs a snapshot that reaches this
    /// index.
    #[must_use]
    pub fn sendable_from(&self) -> Index {
        self.storage.log().base().index.max(self.fetches.unreadable())
    }

    /// Evicts the entries up to `index`, as far as the invariants allow.
    pub(super) fn forget(&mut self, index: Index) {
        let index = index.min(self.eviction_limit());
        if index > self.held_from() {
            self.storage.evict(index);
        }
    }

    fn eviction_limit(&self) -> Index {
        let leads = matches!(self.role_state, RoleState::Leader(_));
        if leads { self.storage.durable().to().min(self.storage.applied()) } else { self.storage.durable().to() }
    }

    /// The last index that is applied, or buffered to be applied.
    fn fetched_to(&self) -> Index {
        self.fetches.end(self.storage.applied())
    }

    /// Asks for the evicted entries that the state machine and the peers need next.
    pub(super) fn queue_fetches(&mut self) {
        self.fetches.release(self.storage.applied());

        let config = &self.config;
        let end = self.fetched_to();
        let held_from = self.held_from();
        let mut wanted = Vec::new();
        if end < self.storage.commit().min(held_from) && self.fetches.has_room() {
            let fetch = self.fetch_after(Reader::Apply, end, config.max_append_weight);
            wanted.extend(fetch.map(|fetch| Fetch { last: fetch.last.min(self.storage.commit()), ..fetch }));
        }

        for (&id, peer) in self.role_state.peers() {
            if let ProgressState::Stream { next, inflight, .. } = &peer.flow
                && *next <= held_from
                && inflight.has_room(config.window_weight, config.window_messages)
            {
                // Half of the flow control window is in flight while the other half is read.
                let weight = (config.window_weight - inflight.weight()).min(config.window_weight / 2);
                wanted.extend(self.fetch_after(Reader::Peer(id), next.previous(), weight));
            }
        }

        for fetch in wanted {
            assert!(fetch.last <= self.storage.durable().to(), "{} is evicted and not durable", fetch.last);
            if self.fetches.begin(fetch.reader) {
                self.outbox.request_fetch(fetch);
            }
        }
    }

    /// Uses the result of a read. If the result is stale, the next [`Raft::drain`] requests a new read as needed.
    pub(super) fn fetched(&mut self, fetch: &Fetch, entries: &Entries<P>) {
        if !self.fetches.finish(fetch.reader) || !self.is_current(fetch) {
            return;
        }
        let before = fetch.first.index.previous();
        let entries = self.verified(fetch, entries);
        match fetch.reader {
            Reader::Peer(_) if entries.is_empty() => {
                self.fetches.mark_unreadable(self.held_from().min(self.storage.applied()));
            }
            Reader::Peer(id) => self.send_fetched(id, before, entries),
            Reader::Apply if !entries.is_empty() && before == self.fetched_to() => {
                assert!(fetch.last <= self.storage.commit(), "only committed entries are fetched to apply");
                self.fetches.buffer(before, entries);
            }
            Reader::Apply | Reader::Driver | Reader::Repair(_) | Reader::SetAside(_) => {}
        }
    }

    /// Sends the fetched entries after `before`, if the peer needs exactly those next. Stops when the peer's flow
    /// control window is full.
    fn send_fetched(&mut self, to: NodeId, mut before: Index, mut rest: Entries<P>) {
        while !rest.is_empty()
            && let RoleState::Leader(leader) = &mut self.role_state
            && let Some(peer) = leader.peers.get_mut(&to)
            && let ProgressState::Stream { next, inflight, .. } = &mut peer.flow
            && *next == before.next()
            && inflight.has_room(self.config.window_weight, self.config.window_messages)
        {
            let previous = self.storage.log().id_at(before).expect("the next entry is in the log");
            let (count, weight) = fitting(rest.iter(), self.config.max_append_weight);
            before = Index(before.0 + count as u64);
            *next = before.next();
            inflight.sent(before, weight);
            peer.commit_sent = self.storage.commit().min(before);
            let append =
                Message::AppendEntries { previous, entries: rest.part(..count), commit: self.storage.commit() };
            self.send(to, append);
            rest = rest.part(count..);
        }
    }

    /// Asserts the invariants of the file's head.
    pub(super) fn check_fetches(&self) {
        let held_from = self.held_from();
        let durable = self.storage.durable().to().max(self.storage.log().base().index);
        assert!(held_from <= durable, "{held_from} is evicted, but only {durable} is durable");
        assert!(
            self.fetched_to() <= self.storage.commit(),
            "{} waits to be applied and is not committed",
            self.fetched_to()
        );
        for (index, entry) in self.unapplied() {
            assert!(
                self.storage.log().term_at(index) == Some(entry.term),
                "the entry to apply at {index} is not the log's"
            );
        }
    }
}
