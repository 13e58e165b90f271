//! The delta: the instances that changed in the last 3 to 4 minutes, each in its present or last state. Changes nothing.

use std::collections::BTreeMap;

use state::{Row, State};

use super::mapping::{foreign_entry, foreign_id, own_entry};
use super::model::{Change, Entry, Scope, application_name};
use super::read::{find_foreign, foreign, has_twin, own, own_row, services_of};
use super::rows::{FOREIGN, LOADED, LOST, OWN, Recent, RecentRevision, any_revision, id_key, split_foreign};
use crate::model::{Instance, ServiceName};
use crate::read::{self, Version, foreign_instance};
use crate::tables::{IDS, RECENT, decode, end_of, take_text};

/// An application in the delta.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Changed {
    /// The name in upper case.
    pub name: String,
    /// Equal in two states only if the application's [`changes`] are equal. That does not hold across a load.
    pub version: Version,
    /// The most entries that its [`changes`] can have.
    pub count: usize,
    /// The prefixes of its rows in `recent`.
    prefixes: Vec<Vec<u8>>,
    services: Vec<ServiceName>,
}

/// A number that grows with each change of a list or a delta, also in another scope. It takes one look-up.
#[must_use]
pub fn revision(state: &State, _scope: &Scope) -> u64 {
    any_revision(state)
}

/// The applications in the delta, sorted by name, and whether the delta is complete. It decodes no instance.
///
/// Changes are missing while there are more than [`RECENT_ROWS`](super::RECENT_ROWS) in the scope, or 8 MiB in all scopes.
/// They are also missing for 4 minutes after a load.
#[must_use]
pub fn changed(state: &State, scope: &Scope) -> (Vec<Changed>, bool) {
    let start = scope.key();
    let mut by_name = BTreeMap::<String, Changed>::new();
    let mut rows = state.prefix(RECENT, &start);
    while let Some((key, _)) = rows.next() {
        let mut rest = key.get(start.len() + 1..).unwrap_or_default();
        let Some(name) = take_text(&mut rest) else { continue };
        let prefix = key[..key.len() - rest.len()].to_vec();
        let found = by_name.entry(application_name(&name)).or_default();
        let mut marks = state.prefix(RECENT, &prefix);
        while let Some((_, row)) = marks.next() {
            found.version = found.version.and(Version::of_mark(decode::<RecentRevision>(row).revision));
            found.count += 1;
        }
        rows.seek(&end_of(&prefix));
        found.prefixes.push(prefix);
    }

    let complete = |(name, found): (String, Changed)| {
        let services = services_of(state, scope, &name);
        let version = services.iter().map(|service| read::version(state, service)).fold(found.version, Version::and);
        Changed { name, version, services, ..found }
    };

    let lost = [start.as_slice(), &[LOST]].concat();
    let is_complete = state.get(RECENT, &lost).is_none() && state.get(RECENT, LOADED).is_none();
    (by_name.into_iter().map(complete).collect(), is_complete)
}

/// The changed instances of an application of the same state, each once. There may be none.
///
/// Removed instances come first, and each part is sorted by ID. The client for Node.js knows an instance by its host and port, so a
/// later removal would delete the successor at that address.
#[must_use]
pub fn changes(state: &State, scope: &Scope, application: &Changed) -> Vec<Entry> {
    each_change(state, scope, application).collect()
}

/// The same as [`changes`], but with one decoded instance at a time. For that it decodes each one twice.
pub fn each_change(state: &State, scope: &Scope, application: &Changed) -> impl Iterator<Item = Entry> {
    let start = scope.key().len();
    let mut found = BTreeMap::new();
    let change = move |key: &[u8], prefix_bytes: usize, row: &Row| match key[start..].split_first() {
        Some((&OWN, _)) => own_change(state, scope, application, &key[prefix_bytes..], decode(row)),
        Some((&FOREIGN, rest)) => foreign_change(state, scope, application, rest, decode(row)),
        _ => None,
    };
    for prefix in &application.prefixes {
        let mut rows = state.prefix(RECENT, prefix);
        while let Some((key, row)) = rows.next() {
            if let Some(entry) = change(key, prefix.len(), row) {
                let is_listed = entry.standing.change() != Change::Deleted;
                found.entry(entry.registration.id).or_insert_with(|| (is_listed, key.to_vec(), prefix.len(), row));
            }
        }
    }
    let mut marks: Vec<_> = found.into_values().collect();
    marks.sort_by_key(|(is_listed, ..)| *is_listed);
    marks.into_iter().filter_map(move |(_, key, prefix_bytes, row)| change(&key, prefix_bytes, row))
}

fn own_change(state: &State, scope: &Scope, application: &Changed, mut rest: &[u8], recent: Recent) -> Option<Entry> {
    let id = take_text(&mut rest)?;
    if let Some((key, row)) = own_row(state, &id_key(scope, &application.name, &id)) {
        return Some(own(state, key, row));
    }
    if let Some((service, listed)) = find_foreign(state, &application.services, &id) {
        return Some(with_change(foreign(state, service, listed), Change::Modified));
    }
    Some(with_change(own_entry(recent.last?, None), Change::Deleted))
}

fn foreign_change(state: &State, scope: &Scope, application: &Changed, rest: &[u8], recent: Recent) -> Option<Entry> {
    let (name, address) = split_foreign(rest)?;
    if state.get(IDS, &id_key(scope, &application.name, &foreign_id(&name, &address))).is_some() {
        return None;
    }
    let service = scope.service(&name);
    let Some(listed) = foreign_instance(state, &service, &address) else {
        let (last, registered) = recent
            .last
            .map_or_else(|| (Instance::new(address), 0), |last| (last.instance, last.registered_milliseconds));
        return Some(with_change(foreign_entry(&name, last, registered, None), Change::Deleted));
    };
    let change = match (has_twin(state, &application.services, &address), recent.is_new) {
        (true, _) => Change::Deleted,
        (false, true) => Change::Added,
        (false, false) => Change::Modified,
    };
    Some(with_change(foreign(state, &service, listed), change))
}

fn with_change(mut entry: Entry, change: Change) -> Entry {
    entry.standing.set_change(change);
    entry
}
