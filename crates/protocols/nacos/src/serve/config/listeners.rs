//! The listeners of one member, with the MD5 that each has. Chooses the listeners that hear of a change, and sends nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use frontend::ConnectionId;
use node::Charge;
use state::State;
use tokio::sync::Notify;

use super::read::Audience;
use super::{ConfigKey, Configs};
use crate::serve::grpc::Session;
use crate::tables::configs::{Checksums, checksums};

/// A client states its version as any text, and each of its listeners gets a copy.
const VERSION_CHARACTERS: usize = 64;

/// A gRPC connection, or one long poll.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum OwnerId {
    Session(ConnectionId),
    Poll(u64),
}

/// The way to a listening client.
pub(super) enum Channel {
    Session(Arc<Session>),
    Poll(Arc<Notify>),
}

/// A listening client.
pub(super) struct Owner {
    pub(super) id: OwnerId,
    pub(super) channel: Channel,
    pub(super) audience: Audience,
    pub(super) application: String,
}

/// The member's knowledge of a client's content.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Standing {
    /// The client has the content with its MD5.
    Current,
    /// The client was told of a difference, so it may have any content since. It hears of each change until it listens again.
    Notified,
    /// The MD5 differs, but the member may be the one that is behind. The client hears nothing until a leader confirms the state.
    Unconfirmed,
}

/// One client's interest in one configuration.
pub(super) struct Entry {
    pub(super) owner: Arc<Owner>,
    /// The namespace in the client's spelling.
    pub(super) tenant: String,
    pub(super) md5: String,
    pub(super) standing: Standing,
    pub(super) _charge: Charge,
    pub(super) _count: node::WatchCount,
}

/// A listener, for operators.
#[derive(Clone, Debug)]
pub(crate) struct Listener {
    pub(crate) key: ConfigKey,
    pub(crate) address: String,
    /// The port of the client's gRPC connection.
    pub(crate) port: Option<u16>,
    pub(crate) application: String,
    /// The version of the client's library. A long poll has none.
    pub(crate) client_version: Option<String>,
    /// The MD5 that the client announced, or that it queried after a push. Empty if it has no content.
    pub(crate) md5: String,
    pub(crate) is_current: bool,
    pub(crate) is_long_poll: bool,
    /// Whether the client was notified, and has not queried the new content yet.
    pub(crate) is_push_pending: bool,
}

impl Listener {
    fn new(key: &ConfigKey, checksums: &Checksums, entry: &Entry) -> Listener {
        let Entry { owner, md5, standing, .. } = entry;
        let is_current = owner.audience.md5(checksums) == md5.as_str();
        let session = match &owner.channel {
            Channel::Session(session) => Some(session),
            Channel::Poll(_) => None,
        };
        Listener {
            key: key.clone(),
            address: owner.audience.address.clone(),
            port: session.map(|session| session.peer.port()),
            application: owner.application.clone(),
            client_version: session.map(|session| session.client_version.chars().take(VERSION_CHARACTERS).collect()),
            md5: md5.clone(),
            is_current,
            is_long_poll: session.is_none(),
            is_push_pending: *standing == Standing::Notified && !is_current,
        }
    }
}

/// Invariant: both maps have the same pairs of key and owner, and neither has an empty value.
#[derive(Default)]
pub(super) struct Listeners {
    by_key: BTreeMap<Arc<ConfigKey>, BTreeMap<OwnerId, Entry>>,
    by_owner: BTreeMap<OwnerId, BTreeSet<Arc<ConfigKey>>>,
    entries: usize,
    last_poll: u64,
    /// The configurations that may have a [`Standing::Unconfirmed`] listener.
    unconfirmed: BTreeSet<Arc<ConfigKey>>,
}

impl Listeners {
    pub(super) fn new_poll(&mut self) -> OwnerId {
        self.last_poll += 1;
        OwnerId::Poll(self.last_poll)
    }

    pub(super) fn count_of(&self, owner: OwnerId) -> usize {
        self.by_owner.get(&owner).map_or(0, BTreeSet::len)
    }

    pub(super) fn standing(&self, owner: OwnerId, key: &ConfigKey) -> Option<Standing> {
        Some(self.by_key.get(key)?.get(&owner)?.standing)
    }

    /// Whether the member knows that the client's content with this MD5 is not newer than its own.
    pub(super) fn is_confirmed(&self, owner: OwnerId, key: &ConfigKey, md5: &str) -> bool {
        let entry = self.by_key.get(key).and_then(|entries| entries.get(&owner));
        entry.is_some_and(|entry| entry.standing != Standing::Unconfirmed && entry.md5 == md5)
    }

    /// Adds a listener, or replaces it.
    pub(super) fn insert(&mut self, key: &ConfigKey, entry: Entry) {
        let key = self.by_key.get_key_value(key).map_or_else(|| Arc::new(key.clone()), |(key, _)| Arc::clone(key));
        if entry.standing == Standing::Unconfirmed {
            self.unconfirmed.insert(Arc::clone(&key));
        }
        self.entries += usize::from(self.by_owner.entry(entry.owner.id).or_default().insert(Arc::clone(&key)));
        self.by_key.entry(key).or_default().insert(entry.owner.id, entry);
    }

    pub(super) fn remove(&mut self, owner: OwnerId, key: &ConfigKey) {
        if let Some(keys) = self.by_owner.get_mut(&owner) {
            keys.remove(key);
            if keys.is_empty() {
                self.by_owner.remove(&owner);
            }
        }
        if let Some(entries) = self.by_key.get_mut(key) {
            self.entries -= usize::from(entries.remove(&owner).is_some());
            if entries.is_empty() {
                self.by_key.remove(key);
                self.unconfirmed.remove(key);
            }
        }
    }

    pub(super) fn remove_owner(&mut self, owner: OwnerId) {
        for key in self.by_owner.remove(&owner).unwrap_or_default() {
            self.remove(owner, &key);
        }
    }

    /// Notes the content that a notified client got. A query of any other client need not reach its listener.
    pub(super) fn note_query(&mut self, session: ConnectionId, key: &ConfigKey, md5: &str) {
        let entry = self.by_key.get_mut(key).and_then(|entries| entries.get_mut(&OwnerId::Session(session)));
        if let Some(entry) = entry.filter(|entry| entry.standing == Standing::Notified) {
            md5.clone_into(&mut entry.md5);
        }
    }

    /// All configurations that have a listener.
    pub(super) fn keys(&self) -> Vec<Arc<ConfigKey>> {
        self.by_key.keys().cloned().collect()
    }

    pub(super) fn unconfirmed_keys(&self) -> Vec<Arc<ConfigKey>> {
        self.unconfirmed.iter().cloned().collect()
    }

    /// The clients that must hear of a configuration's state, each with its spelling of the namespace.
    /// `is_confirmed` says that a leader has just confirmed the state.
    pub(super) fn compare(&mut self, state: &State, key: &ConfigKey, is_confirmed: bool) -> Vec<(Arc<Owner>, String)> {
        let Some(entries) = self.by_key.get_mut(key) else { return Vec::new() };
        let checksums = checksums(state, key);
        let mut due = Vec::new();
        for entry in entries.values_mut() {
            let is_equal = entry.owner.audience.md5(&checksums) == entry.md5;
            entry.standing = match entry.standing {
                Standing::Current | Standing::Unconfirmed if is_equal => Standing::Current,
                Standing::Unconfirmed if !is_confirmed => Standing::Unconfirmed,
                _ => Standing::Notified,
            };
            if entry.standing == Standing::Notified {
                due.push((Arc::clone(&entry.owner), entry.tenant.clone()));
            }
        }
        if is_confirmed {
            self.unconfirmed.remove(key);
        }
        due
    }
}

impl Configs {
    /// The listeners of the configurations that `filter` takes.
    pub(crate) fn listeners(&self, state: &State, filter: impl Fn(&ConfigKey) -> bool) -> Vec<Listener> {
        self.select(state, filter, None)
    }

    /// The listeners of one configuration. It visits no others.
    pub(crate) fn listeners_of_key(&self, state: &State, key: &ConfigKey) -> Vec<Listener> {
        let checksums = checksums(state, key);
        let listeners = self.lock_listeners();
        let entries = listeners.by_key.get(key).into_iter().flat_map(BTreeMap::values);
        entries.map(|entry| Listener::new(key, &checksums, entry)).collect()
    }

    /// The listeners of these configurations, at one address or at all.
    pub(super) fn select(
        &self,
        state: &State,
        filter: impl Fn(&ConfigKey) -> bool,
        address: Option<&str>,
    ) -> Vec<Listener> {
        let listeners = self.lock_listeners();
        let mut found = Vec::new();
        for (key, entries) in listeners.by_key.iter().filter(|(key, _)| filter(key)) {
            let checksums = checksums(state, key);
            let selected = entries.values().filter(|entry| address.is_none_or(|at| at == entry.owner.audience.address));
            found.extend(selected.map(|entry| Listener::new(key, &checksums, entry)));
        }
        found
    }

    /// The number of pairs of client and configuration.
    pub(crate) fn listener_count(&self) -> usize {
        self.lock_listeners().entries
    }

    /// The number of long polls that wait.
    pub(crate) fn long_poll_count(&self) -> usize {
        self.lock_listeners().by_owner.range(OwnerId::Poll(0)..).count()
    }
}
