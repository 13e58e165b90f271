//! The watches of one protocol, and the limits of their mailboxes.
//!
//! Invariant: a watch gets all its changes of a revision, or is *lost* at that revision or before. A lost watch ends,
//! and its owner continues from the history.
//!
//! A *mailbox* is one connection's queue of changes, and a *token* identifies a watch in it.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::sync::Arc;
use std::task::Waker;

use state::interest::{Interest, InterestIndex};
use state::{ChangeRef, Row, TableId};

use super::digests::{DigestIndex, DigestOf, DigestWatch};
use super::guard::Unguarded;
use super::notice::{Held, Notice};
use super::queue::{Batch, Capacity, Loss, MailboxId, Queue};
use super::waking::ReaderWaker;

/// A mailbox up to this size is never emptied to make room for others.
const SMALL_MAILBOX_BYTES: usize = 4096;

/// See [`Mailbox::without_large_values`](super::Mailbox::without_large_values).
const LARGE_VALUE_BYTES: usize = 256;

/// Passing over this many spent watches costs about as much as queueing a change for one watch.
const SKIPS_PER_WATCH: usize = 16;

/// The watches and mailboxes of one protocol.
pub(super) struct Registry {
    /// The newest revision whose changes were delivered.
    pub(super) dispatched: u64,
    group: usize,
    /// Each subscriber is a mailbox and the token of one of its watches.
    index: InterestIndex<(MailboxId, u64)>,
    /// The watches that store only a hash (*digest*) of their key.
    digests: DigestIndex,
    mailboxes: HashMap<MailboxId, Subscription>,
    capacity: Capacity,
    /// The bytes that all mailboxes hold now.
    held: Held,
    /// The most bytes of all mailboxes together.
    pub(super) limit: usize,
    /// The minimum of the held bytes since mailboxes were last emptied.
    held_least: usize,
    waking: ReaderWaker,
    /// The readers whose mailboxes the current step has filled. The list is empty between steps.
    readers: Vec<Waker>,
}

/// One mailbox's queue, and its watches by token.
struct Subscription {
    queue: Arc<Queue>,
    watches: BTreeMap<u64, (TableId, Interest)>,
    digests: BTreeSet<u64>,
}

/// The changes of one revision that were collected so far.
#[derive(Default)]
pub(super) struct Due {
    pub(super) revision: u64,
    batches: BTreeMap<MailboxId, Batch>,
    /// The sum of [`Batch::list_bytes`].
    list_bytes: usize,
}

impl Due {
    pub(super) fn of(revision: u64) -> Due {
        Due { revision, ..Due::default() }
    }

    fn remove(&mut self, mailbox: MailboxId) -> Batch {
        let batch = self.batches.remove(&mailbox).unwrap_or_default();
        self.list_bytes -= batch.list_bytes();
        batch
    }
}

impl Registry {
    pub(super) fn new(group: usize, capacity: Capacity, held: Held) -> Registry {
        let index = InterestIndex::new();
        let mailboxes = HashMap::new();
        Registry {
            dispatched: 0,
            group,
            index,
            digests: DigestIndex::default(),
            mailboxes,
            capacity,
            held,
            limit: capacity.bytes.saturating_mul(2),
            held_least: 0,
            waking: ReaderWaker::default(),
            readers: Vec::new(),
        }
    }

    pub(super) fn has_watches(&self) -> bool {
        !self.index.is_empty() || !self.digests.is_empty()
    }

    /// Whether no change can concern more than `most` watches.
    pub(super) fn has_at_most(&self, most: usize) -> bool {
        self.index.len() <= most && self.digests.is_empty()
    }

    pub(super) fn is_watched(&self, table: TableId) -> bool {
        self.index.has_table(table) || self.digests.may_have_table(table)
    }

    /// See [`Hub::waiting`](super::Hub::waiting).
    pub(super) fn waiting(&self, table: TableId) -> usize {
        let waiting = |subscription: &Subscription| {
            let changes = subscription.queue.changes();
            // Scan the watches only if changes wait, because one mailbox may have very many.
            let of_table = || subscription.watches.values().any(|(watched, _)| *watched == table);
            let by_digest = !subscription.digests.is_empty() && self.digests.may_have_table(table);
            if changes > 0 && (by_digest || of_table()) { changes } else { 0 }
        };
        self.mailboxes.values().map(waiting).sum()
    }

    /// Sets a watch in place of the one that had this token.
    pub(super) fn watch(&mut self, mailbox: MailboxId, queue: &Arc<Queue>, token: u64, watched: (TableId, Interest)) {
        self.unwatch(mailbox, token);
        self.index.insert(watched.0, &watched.1, (mailbox, token));
        self.subscription(mailbox, queue).watches.insert(token, watched);
    }

    /// [`Registry::watch`] for a watch whose token is the digest of its keys.
    pub(super) fn watch_digest(
        &mut self,
        mailbox: MailboxId,
        queue: &Arc<Queue>,
        digest: u64,
        watch: DigestWatch,
        digest_of: DigestOf,
    ) {
        self.unwatch(mailbox, digest);
        self.digests.insert(mailbox, digest, watch, digest_of);
        self.subscription(mailbox, queue).digests.insert(digest);
    }

    /// See [`Mailbox::renew`](super::Mailbox::renew).
    pub(super) fn renew_after(&mut self, revision: u64, mailbox: MailboxId, digests: &[u64]) {
        digests.iter().for_each(|digest| self.digests.renew_after(revision, mailbox, *digest));
        self.digests.pass(self.dispatched);
    }

    fn subscription(&mut self, mailbox: MailboxId, queue: &Arc<Queue>) -> &mut Subscription {
        self.waking.note_reader();
        let new = || Subscription { queue: queue.clone(), watches: BTreeMap::new(), digests: BTreeSet::new() };
        self.mailboxes.entry(mailbox).or_insert_with(new)
    }

    pub(super) fn unwatch(&mut self, mailbox: MailboxId, token: u64) {
        let Some(subscription) = self.mailboxes.get_mut(&mailbox) else { return };
        if let Some((table, interest)) = subscription.watches.remove(&token) {
            self.index.remove(table, &interest, &(mailbox, token));
        } else if subscription.digests.remove(&token) {
            self.digests.remove(mailbox, token);
        }
    }

    /// Removes up to `most` key watches and `most` digest watches of a mailbox. Returns true once the mailbox is
    /// unregistered.
    pub(super) fn close(&mut self, mailbox: MailboxId, most: usize) -> bool {
        let Some(subscription) = self.mailboxes.get_mut(&mailbox) else { return true };
        for (token, (table, interest)) in std::iter::from_fn(|| subscription.watches.pop_first()).take(most) {
            self.index.remove(table, &interest, &(mailbox, token));
        }
        for digest in std::iter::from_fn(|| subscription.digests.pop_first()).take(most) {
            self.digests.remove(mailbox, digest);
        }
        subscription.watches.is_empty() && subscription.digests.is_empty() && self.mailboxes.remove(&mailbox).is_some()
    }

    /// Adds a change to the batches of the mailboxes that it concerns. Returns the work, in watches.
    pub(super) fn collect(&mut self, change: &ChangeRef<'_>, due: &mut Due, unguarded: &mut Unguarded<'_>) -> usize {
        let is_large = |row: &Row| row.value().len() > LARGE_VALUE_BYTES;
        let mut notices = [None, None];
        let mut full = BTreeSet::new();
        let mut watches = 0;
        let mut visit = |mailbox: MailboxId, token: u64| {
            let is_cut = !mailbox.takes_large_values() && change.before.into_iter().chain(change.after).any(is_large);
            let notice = notices[usize::from(is_cut)].get_or_insert_with(|| {
                let mut change = change.to_change(due.revision);
                for row in change.before.iter_mut().chain(&mut change.after).filter(|row| is_cut && is_large(row)) {
                    *row = row.without_value();
                }
                Arc::new(Notice::counted(change, &self.held))
            });
            let batch = due.batches.entry(mailbox).or_default();
            due.list_bytes += batch.push(token, notice);
            if batch.bytes() > self.capacity.bytes {
                full.insert(mailbox);
            }
            watches += 1;
        };

        self.index.matching(change.table, change.key, |&(mailbox, token)| visit(mailbox, token));
        self.digests.pass(due.revision - 1);
        let skipped = self.digests.matching(change, visit);
        unguarded.note(change, &notices);
        drop(notices);

        for mailbox in full {
            self.lose(mailbox, due.remove(mailbox).resume_points(due.revision), Loss::Bytes);
        }
        if watches > 0 {
            self.make_room(due);
        }
        watches + skipped / SKIPS_PER_WATCH
    }

    /// Drops the part of a revision that was collected. The watches that it has spent must get its changes later.
    pub(super) fn abandon(&mut self, due: Due) {
        for (mailbox, batch) in due.batches {
            batch.resume_points(due.revision).into_keys().for_each(|token| self.digests.renew(mailbox, token));
        }
    }

    /// Puts a whole revision into the mailboxes.
    /// The caller ends its step with [`Registry::wake_readers`].
    pub(super) fn deliver(&mut self, due: Due) {
        if due.batches.is_empty() {
            return;
        }
        self.held.add(due.list_bytes);
        for (mailbox, batch) in due.batches {
            let queue = &self.mailboxes.get(&mailbox).expect("a mailbox with a watch is registered").queue;
            // Only the watches in this batch are lost. The mailbox's other watches continue.
            match queue.push(self.group, due.revision, batch, self.capacity) {
                Ok(reader) => self.readers.extend(reader),
                Err((batch, cause)) => {
                    self.held.free(batch.list_bytes());
                    self.lose(mailbox, batch.resume_points(due.revision), cause);
                }
            }
        }
    }

    /// Wakes each reader once for all revisions of a step, so that it can send them in one write.
    pub(super) fn wake_readers(&mut self) {
        self.waking.wake(std::mem::take(&mut self.readers));
    }

    pub(super) fn lose_all(&mut self, from_revision: u64) {
        for subscription in self.mailboxes.values_mut() {
            let tokens =
                std::mem::take(&mut subscription.watches).into_keys().chain(std::mem::take(&mut subscription.digests));
            subscription.queue.push_lost(tokens.map(|token| (token, from_revision)), Loss::Gap);
        }
        self.index = InterestIndex::new();
        self.digests = DigestIndex::default();
    }

    /// If all mailboxes together hold too much, empties the fullest ones.
    fn make_room(&mut self, due: &mut Due) {
        let limit = self.limit;
        let held = self.held.bytes() + due.list_bytes;
        self.held_least = self.held_least.min(held);
        // Small mailboxes alone may exceed the limit. To avoid futile searches, the next search waits until the held
        // bytes have grown by an eighth of the limit.
        if held <= limit.max(self.held_least + limit / 8) {
            return;
        }

        let bytes = |(mailbox, subscription): (&MailboxId, &Subscription)| {
            (Reverse(subscription.queue.bytes() + due.batches.get(mailbox).map_or(0, Batch::bytes)), *mailbox)
        };
        let mut fullest: Vec<_> = self.mailboxes.iter().map(bytes).collect();
        fullest.sort_unstable();

        for (Reverse(bytes), mailbox) in fullest {
            if bytes <= SMALL_MAILBOX_BYTES || self.held.bytes() + due.list_bytes <= limit - limit / 4 {
                break;
            }
            let mut resume_points = due.remove(mailbox).resume_points(due.revision);
            let queue = self.mailboxes[&mailbox].queue.clone();
            self.held.free(queue.withdraw(self.group, &mut resume_points));
            resume_points.into_keys().for_each(|token| self.unwatch(mailbox, token));
        }

        self.held_least = self.held.bytes() + due.list_bytes;
    }

    /// Ends watches, given by token and first missed revision, and notifies their owner.
    fn lose(&mut self, mailbox: MailboxId, resume_points: BTreeMap<u64, u64>, cause: Loss) {
        resume_points.keys().for_each(|token| self.unwatch(mailbox, *token));
        self.mailboxes[&mailbox].queue.push_lost(resume_points.into_iter(), cause);
    }
}
