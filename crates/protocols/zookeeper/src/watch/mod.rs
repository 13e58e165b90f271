//! One connection's watches, as a value: their types by path, the interests they need in the member's change feed, and
//! the events that changes make of them. It holds no mailbox and no socket; the connection carries out its subscription changes.
//!
//! Setting a watch takes two steps around a read. [`Watches::reserve`] names the interests to subscribe to; then the
//! connection takes a view by [`renew`], lets every event up to it out, and reads; then [`Watches::set`] makes the watch count, or
//! [`Watches::release`] gives up what was reserved. So a change that the read saw meets no watch yet, and one that it
//! did not see meets the watch: each event comes exactly once, and after the reply that it is news to.
//!
//! If all watches of a path fire once, the mailbox gets only the first changes after each read. So a burst cannot fill it.

mod acl_filter;
mod change;
mod digest;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Bound;
use std::sync::Arc;

use bytes::Bytes;
use node::{Firing, Handle, Interest, Mailbox, Notice, View};
use state::TableId;

pub(crate) use acl_filter::{ACCESS_LISTS, is_readable};
use change::{NodeEvent, interpret};
use digest::{Digest, digest_of_path, token_of_row};

use crate::tables::{CHILDREN, NODES, path};
use crate::wire::{Event, EventKind};

/// What a client can leave on a path. Each is there or not, whatever the others are.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum WatchType {
    /// Tells once that the node's data changed, that it came or that it went.
    Data,
    /// Tells once that its list of children changed or that it went.
    Children,
    /// Tells all of this, again and again.
    Persistent,
    /// Tells whenever the node or one below it changed, came or went.
    Recursive,
}

impl WatchType {
    fn name(self) -> &'static str {
        match self {
            WatchType::Data => "data",
            WatchType::Children => "children",
            WatchType::Persistent => "persistent",
            WatchType::Recursive => "recursive",
        }
    }
}

/// Which watches a client means that asks for or removes watches.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Selection {
    One(WatchType),
    Any,
}

impl Selection {
    /// The selection with this number in checkWatches and removeWatches.
    pub(crate) fn from_number(number: i32) -> Option<Selection> {
        Some(match number {
            1 => Selection::One(WatchType::Children),
            2 => Selection::One(WatchType::Data),
            3 => Selection::Any,
            4 => Selection::One(WatchType::Persistent),
            5 => Selection::One(WatchType::Recursive),
            _ => return None,
        })
    }

    fn covers(self, watch_type: WatchType) -> bool {
        self == Selection::Any || self == Selection::One(watch_type)
    }
}

/// What the connection has to tell its mailbox.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SubscriptionChange {
    WatchDigest { digest: u64, tables: &'static [TableId], firing: Firing },
    Watch { token: u64, table: TableId, interest: Interest },
    Unwatch { token: u64 },
}

impl SubscriptionChange {
    pub(crate) fn apply(self, mailbox: &Mailbox) {
        match self {
            SubscriptionChange::WatchDigest { digest, tables, firing } => {
                mailbox.watch_digest(tables, digest, firing, token_of_row);
            }
            SubscriptionChange::Watch { token, table, interest } => {
                mailbox.watch(table, interest, token);
            }
            SubscriptionChange::Unwatch { token } => mailbox.unwatch(token),
        }
    }
}

/// The view for a read that sets the reserved watches of these paths.
pub(crate) fn renew<'p>(mailbox: &Mailbox, handle: &Handle, paths: impl IntoIterator<Item = &'p str>) -> Arc<View> {
    let tokens: Vec<u64> = paths.into_iter().map(|path| digest_of_path(path).token).collect();
    if tokens.is_empty() { handle.view() } else { mailbox.renew(NODES, &tokens, || handle.view()) }
}

/// The memory of a watched path, here and in the member's index, whatever its length. Its three trees take about 88 bytes, and more after removals.
pub(crate) const WATCHED_BYTES: usize = 96;

/// The memory of a path that is kept whole. The allocator rounds its length up.
pub(crate) fn listed_bytes(path: &str) -> usize {
    64 + path.len() + path.len() / 8
}

/// The memory of the path and the two prefixes of a recursive watch. The member's index has two copies of each prefix.
fn subtree_bytes(path: &str) -> usize {
    listed_bytes(path) + 2 * (320 + 2 * path.len())
}

/// A set of watches.
#[derive(Clone, Copy, Debug, Default)]
struct WatchTypes(u8);

impl WatchTypes {
    fn iter(self) -> impl Iterator<Item = WatchType> {
        [WatchType::Data, WatchType::Children, WatchType::Persistent, WatchType::Recursive]
            .into_iter()
            .filter(move |&watch_type| self.contains(watch_type))
    }

    fn contains(self, watch_type: WatchType) -> bool {
        self.0 & (1 << (watch_type as u8)) != 0
    }

    /// Says whether that changed the set.
    fn set(&mut self, watch_type: WatchType, is_in: bool) -> bool {
        let changes = self.contains(watch_type) != is_in;
        self.0 ^= u8::from(changes) << (watch_type as u8);
        changes
    }

    /// The tables in which these watches need the path's own row.
    fn tables(self) -> &'static [TableId] {
        if self.contains(WatchType::Children) || self.contains(WatchType::Persistent) {
            &[NODES, CHILDREN]
        } else if self.0 == 0 {
            &[]
        } else {
            &[NODES]
        }
    }

    /// Whether these watches need all changes of the path's own rows.
    fn firing(self) -> Firing {
        let is_lasting = self.contains(WatchType::Persistent) || self.contains(WatchType::Recursive);
        if is_lasting { Firing::Always } else { Firing::Once }
    }
}

#[derive(Debug, Default)]
struct Watched {
    watch_types: WatchTypes,
    /// Watches that wait for their reads.
    reserved: WatchTypes,
    /// The watches for which the mailbox has interests.
    subscribed: WatchTypes,
}

/// All watches of one connection.
#[derive(Debug, Default)]
pub(crate) struct Watches {
    /// By the digest of the path. Their order is random, and reaches no output.
    paths: BTreeMap<Digest, Watched>,
    /// The paths of recursive watches, set or reserved, each with the first of its two tokens.
    subtrees: BTreeMap<Box<str>, u64>,
    last_token: u64,
    /// The paths that reports show. No event depends on them.
    listed: BTreeSet<Box<str>>,
    /// Memory is scarce, so further paths are watched without being listed.
    pub(crate) omits_paths: bool,
    bytes: usize,
}

/// Says of each watch whether it fits.
type WatchFilter = fn(WatchType) -> bool;

/// What came of some changes.
#[derive(Debug, Default, PartialEq, Eq)]
pub(crate) struct Outcome {
    /// For the client, in order, each with the position of its change.
    pub(crate) events: Vec<(Event, usize)>,
    /// For the mailbox.
    pub(crate) subscriptions: Vec<SubscriptionChange>,
    /// A changed path has the token of another, watched path. The mailbox may have left out a change of that one.
    pub(crate) is_confused: bool,
}

impl Watches {
    /// Whether there is nothing to tell this connection ever.
    pub(crate) fn is_empty(&self) -> bool {
        self.paths.is_empty()
    }

    /// How many paths have watches.
    pub(crate) fn len(&self) -> usize {
        self.paths.len()
    }

    /// About how much memory the watches take.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// What this watch would add to [`Watches::bytes`].
    pub(crate) fn growth(&self, path: &str, watch_type: WatchType) -> usize {
        let watched = self.paths.get(&digest_of_path(path));
        let own = match watched {
            Some(_) => 0,
            None if self.omits_paths => WATCHED_BYTES,
            None => WATCHED_BYTES + listed_bytes(path),
        };
        let is_new = watched.is_none_or(|watched| !watched.subscribed.contains(watch_type));
        own + if is_new && watch_type == WatchType::Recursive { subtree_bytes(path) } else { 0 }
    }

    /// The listed paths, in order.
    pub(crate) fn paths(&self) -> impl Iterator<Item = &str> {
        self.listed.iter().map(|path| &**path)
    }

    /// How many watched paths are not listed.
    pub(crate) fn omitted(&self) -> usize {
        self.paths.len() - self.listed.len()
    }

    /// The digests of all watched paths. A path has the same one in all connections.
    pub(crate) fn digests(&self) -> impl Iterator<Item = Digest> {
        self.paths.keys().copied()
    }

    /// The first listed path from this bound on, with the names of its watches.
    pub(crate) fn first_from(&self, from: Bound<&str>) -> Option<(String, Vec<&'static str>)> {
        let path: &str = self.listed.range::<str, _>((from, Bound::Unbounded)).next()?;
        Some((path.to_owned(), self.types_of(path).iter().map(WatchType::name).collect()))
    }

    /// The names of the watches that a change of this node can fire. That includes a recursive watch above the node.
    pub(crate) fn names_for(&self, path: &str) -> Vec<&'static str> {
        let mut watch_types = self.types_of(path);
        if self.is_below_recursive(path) {
            watch_types.set(WatchType::Recursive, true);
        }
        watch_types.iter().map(WatchType::name).collect()
    }

    /// First step of setting a watch: what to subscribe to.
    pub(crate) fn reserve(&mut self, path: &str, watch_type: WatchType) -> Vec<SubscriptionChange> {
        let watched = self.paths.entry(digest_of_path(path)).or_insert_with(|| {
            self.bytes += WATCHED_BYTES;
            if !self.omits_paths && self.listed.insert(path.into()) {
                self.bytes += listed_bytes(path);
            }
            Watched::default()
        });
        watched.reserved.set(watch_type, true);
        self.adjust(path)
    }

    /// Second step: the read succeeded, the watch counts from now on.
    pub(crate) fn set(&mut self, path: &str, watch_type: WatchType) {
        let watched = self.paths.get_mut(&digest_of_path(path)).expect("a mark is reserved before it is set");
        assert!(watched.reserved.set(watch_type, false), "a mark is reserved before it is set");
        watched.watch_types.set(watch_type, true);
    }

    /// Second step, if the read failed: the watch is not left.
    pub(crate) fn release(&mut self, path: &str, watch_type: WatchType) -> Vec<SubscriptionChange> {
        if let Some(watched) = self.paths.get_mut(&digest_of_path(path)) {
            watched.reserved.set(watch_type, false);
        }
        self.adjust(path)
    }

    /// Whether a watch waits for its second step.
    pub(crate) fn is_reserved(&self, path: &str, watch_type: WatchType) -> bool {
        self.paths.get(&digest_of_path(path)).is_some_and(|watched| watched.reserved.contains(watch_type))
    }

    /// Whether there is such a watch.
    pub(crate) fn contains(&self, path: &str, selection: Selection) -> bool {
        self.has_type(path, |watch_type| selection.covers(watch_type))
    }

    /// Removes watches. `None`: there was no such watch.
    pub(crate) fn remove(&mut self, path: &str, selection: Selection) -> Option<Vec<SubscriptionChange>> {
        if !self.contains(path, selection) {
            return None;
        }
        self.remove_types(path, |watch_type| selection.covers(watch_type));
        Some(self.adjust(path))
    }

    /// What changes of one revision mean to this connection. Each comes with the token of the interest that it met,
    /// and once for each such interest.
    pub(crate) fn observe(&mut self, zxid: i64, changes: &[(u64, Arc<Notice>)]) -> Outcome {
        let mut outcome = Outcome::default();
        let mut current: Option<(u64, &Arc<Notice>)> = None;
        for (position, (token, change)) in changes.iter().enumerate() {
            // The same change by way of another interest of ours: a second change of the same row would come by
            // way of the first interest again.
            let is_repeated = current
                .is_some_and(|(first, seen)| first != *token && seen.table == change.table && seen.key == change.key);
            if is_repeated {
                continue;
            }
            current = Some((*token, change));
            if let Some(node_event) = interpret(change) {
                self.fire(zxid, node_event, position, &mut outcome);
            }
        }
        outcome
    }

    fn fire(&mut self, zxid: i64, node_event: NodeEvent, position: usize, outcome: &mut Outcome) {
        let NodeEvent { kind, path } = node_event;
        let (fires, spends): (WatchFilter, WatchFilter) = match kind {
            EventKind::Created | EventKind::DataChanged => {
                (|watch_type| watch_type != WatchType::Children, |watch_type| watch_type == WatchType::Data)
            }
            EventKind::Deleted => (|_| true, |watch_type| matches!(watch_type, WatchType::Data | WatchType::Children)),
            EventKind::ChildrenChanged => (
                |watch_type| matches!(watch_type, WatchType::Children | WatchType::Persistent),
                |watch_type| watch_type == WatchType::Children,
            ),
        };
        let digest = digest_of_path(&path);
        outcome.is_confused |= self.paths.range(digest.with_same_token()).any(|(other, _)| *other != digest);

        let is_watched = self.paths.get(&digest).is_some_and(|watched| watched.watch_types.iter().any(fires));
        let is_below_watch = kind != EventKind::ChildrenChanged && self.is_below_recursive(&path);
        if is_watched {
            self.remove_types(&path, spends);
            outcome.subscriptions.extend(self.adjust(&path));
        }
        if is_watched || is_below_watch {
            outcome.events.push((Event { zxid, kind, path }, position));
        }
    }

    fn is_below_recursive(&self, path: &str) -> bool {
        // A digest of each ancestor would take quadratic time for a deep path.
        let is_recursive =
            |path: &str| self.subtrees.contains_key(path) && self.contains(path, Selection::One(WatchType::Recursive));
        !self.subtrees.is_empty() && path::ancestors(path).any(is_recursive)
    }

    fn has_type(&self, path: &str, fits: impl Fn(WatchType) -> bool) -> bool {
        self.types_of(path).iter().any(fits)
    }

    fn types_of(&self, path: &str) -> WatchTypes {
        self.paths.get(&digest_of_path(path)).map(|watched| watched.watch_types).unwrap_or_default()
    }

    fn remove_types(&mut self, path: &str, goes: impl Fn(WatchType) -> bool) {
        let Some(watched) = self.paths.get_mut(&digest_of_path(path)) else { return };
        for watch_type in watched.watch_types.iter().filter(|&watch_type| goes(watch_type)) {
            watched.watch_types.set(watch_type, false);
        }
    }

    /// The watches that the mailbox serves under this digest's token. Paths with the same token share the subscription.
    fn subscribed(&self, digest: Digest) -> WatchTypes {
        let sharing = self.paths.range(digest.with_same_token());
        WatchTypes(sharing.fold(0, |all, (_, watched)| all | watched.subscribed.0))
    }

    /// Brings a path's interests in line with its watches, and forgets a path without watches.
    fn adjust(&mut self, path: &str) -> Vec<SubscriptionChange> {
        let digest = digest_of_path(path);
        let Some(watched) = self.paths.get_mut(&digest) else { return Vec::new() };
        let needed = WatchTypes(watched.watch_types.0 | watched.reserved.0);
        let before = std::mem::replace(&mut watched.subscribed, needed);
        if needed.0 == 0 {
            self.paths.remove(&digest);
            self.bytes -= WATCHED_BYTES;
            if self.listed.remove(path) {
                self.bytes -= listed_bytes(path);
            }
        }

        let mut subscriptions = Vec::new();
        if needed.tables() != before.tables() || needed.firing() != before.firing() {
            let subscribed = self.subscribed(digest);
            subscriptions.push(match subscribed.tables() {
                [] => SubscriptionChange::Unwatch { token: digest.token },
                tables => SubscriptionChange::WatchDigest { digest: digest.token, tables, firing: subscribed.firing() },
            });
        }

        match (before.contains(WatchType::Recursive), needed.contains(WatchType::Recursive)) {
            (false, true) => {
                self.subtrees.insert(path.into(), self.last_token + 1);
                for prefix in [path::children_prefix(path), path::deep_prefix(path)] {
                    self.last_token += 1;
                    let interest = Interest::Prefix(Bytes::from(prefix));
                    subscriptions.push(SubscriptionChange::Watch { token: self.last_token, table: NODES, interest });
                }
                self.bytes += subtree_bytes(path);
            }
            (true, false) => {
                let first = self.subtrees.remove(path).expect("a recursive watch has its tokens");
                subscriptions.extend([first, first + 1].map(|token| SubscriptionChange::Unwatch { token }));
                self.bytes -= subtree_bytes(path);
            }
            _ => {}
        }
        subscriptions
    }
}
