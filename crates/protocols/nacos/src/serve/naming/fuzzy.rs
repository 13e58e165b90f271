//! Fuzzy watches: tell a client which services match a pattern, and when one appears or vanishes. Knows no instance.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use frontend::ConnectionId;
use node::{Charge, View};
use registry::ServiceName;
use tokio::sync::Notify;
use tokio::task::AbortHandle;

use super::names::{SEPARATOR, namespace_or_default};
use super::publishers::connection_closed;
use super::{lock, newest_view, scan};
use crate::auth::{self, Action, Resource};
use crate::error::Error;
use crate::serve::grpc::{Push, Session};
use crate::serve::{Caller, Shared};
use crate::wire::naming::{FuzzyChange, FuzzySync, FuzzyWatchRequest};

/// Holds the longest namespace, group and name.
const PATTERN_BYTES: usize = 4096;
/// The memory of a watch beside its text.
const WATCH_BYTES: usize = 2048;
/// The memory of a known service beside its text.
const KEY_BYTES: usize = 64;
/// Services in one push.
const BATCH_SERVICES: usize = 20;

const ADDED: &str = "ADD_SERVICE";
const DELETED: &str = "DELETE_SERVICE";

/// The outcome of [`watch_pattern`].
pub(crate) enum Watched {
    /// The client hears of all matching services.
    All,
    /// The watch is refused.
    TooManyPatterns { limit: usize },
    /// The watch runs, but reports only `limit` services.
    TooManyMatches { limit: usize },
}

/// `namespace>>group>>name`. Group and name may begin and end with `*`.
struct Pattern {
    namespace: String,
    group: String,
    name: String,
}

impl Pattern {
    fn resource(&self) -> Resource<'_> {
        Resource::Naming {
            namespace: &self.namespace,
            group: exact_or_all(&self.group),
            name: exact_or_all(&self.name),
        }
    }

    fn parse(text: &str) -> Result<Pattern, Error> {
        let mut parts = text.splitn(3, ">>");
        match (parts.next(), parts.next(), parts.next()) {
            (Some(namespace), Some(group), Some(name)) if text.len() <= PATTERN_BYTES => Ok(Pattern {
                namespace: namespace_or_default(namespace).to_owned(),
                group: group.to_owned(),
                name: name.to_owned(),
            }),
            _ => Err(Error::Invalid(format!(
                "invalid groupKeyPattern '{text:.80}': use namespace>>group>>name, with at most {PATTERN_BYTES} bytes"
            ))),
        }
    }

    fn matches(&self, service: &ServiceName) -> bool {
        self.namespace == service.namespace
            && matches(&self.group, &service.group)
            && matches(&self.name, &service.name)
    }
}

/// Clients apply the same rule to each push: `*` counts only at the ends of a pattern.
fn matches(pattern: &str, text: &str) -> bool {
    if !pattern.contains('*') {
        return pattern == text;
    }
    let fixed = pattern.replace('*', "");
    match (pattern.starts_with('*'), pattern.ends_with('*')) {
        (true, true) => text.contains(&fixed),
        (true, false) => text.ends_with(&fixed),
        (false, true) => text.starts_with(&fixed),
        (false, false) => false,
    }
}

/// For the check of rights, a part with `*` stands for all names.
fn exact_or_all(pattern: &str) -> &str {
    if pattern.contains('*') { "" } else { pattern }
}

/// The steps from the services that a client knows to those that match.
#[derive(Debug, Default, PartialEq)]
struct Difference {
    added: Vec<String>,
    deleted: Vec<String>,
    /// The services that the client knows afterwards.
    known: BTreeSet<String>,
    is_cut: bool,
}

impl Difference {
    /// Adds services while the client knows fewer than `limit`. A service that exists is never reported as deleted.
    fn new(mut known: BTreeSet<String>, matching: impl Iterator<Item = String>, limit: usize) -> Difference {
        let mut difference = Difference::default();
        let mut count = 0;
        for key in matching {
            count += 1;
            if known.remove(&key) {
                difference.known.insert(key);
            } else if difference.added.len() < limit {
                difference.added.push(key);
            }
        }
        difference.added.truncate(limit.saturating_sub(difference.known.len()));
        difference.known.extend(difference.added.iter().cloned());
        Difference { deleted: known.into_iter().collect(), is_cut: count > limit, ..difference }
    }

    /// Reads all services of a namespace, so it runs beside the threads of the connections.
    async fn find(view: Arc<View>, pattern: Arc<Pattern>, known: BTreeSet<String>, limit: usize) -> Option<Difference> {
        let found = scan(move || {
            let group = Some(pattern.group.as_str()).filter(|group| !group.contains('*'));
            let matching = registry::services(&view, Some(&pattern.namespace), group)
                .filter(|(service, _)| pattern.matches(service))
                .map(|(service, _)| [service.namespace, service.group, service.name].join(SEPARATOR));
            Difference::new(known, matching, limit)
        });
        found.await
    }

    fn bytes(&self) -> usize {
        self.known.iter().chain(&self.added).chain(&self.deleted).map(|key| KEY_BYTES + key.len()).sum()
    }
}

/// The fuzzy watches of this member, by connection and pattern.
#[derive(Default)]
pub(super) struct Watches(Mutex<BTreeMap<ConnectionId, BTreeMap<String, Watch>>>);

/// Its task ends when it is dropped.
struct Watch {
    pattern: Arc<Pattern>,
    changed: Arc<Notify>,
    task: AbortHandle,
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.task.abort();
    }
}

impl Watches {
    /// Wakes the watches of a service that may have appeared or vanished. `None` wakes all.
    pub(super) fn note_change(&self, service: Option<&ServiceName>) {
        for watch in lock(&self.0).values().flat_map(BTreeMap::values) {
            if service.is_none_or(|service| watch.pattern.matches(service)) {
                watch.changed.notify_one();
            }
        }
    }

    pub(super) fn remove_connection(&self, connection: ConnectionId) {
        lock(&self.0).remove(&connection);
    }
}

/// Starts a watch from the services that the client knows. It replaces the connection's watch of the same pattern.
pub(crate) async fn watch_pattern(
    shared: &Shared,
    caller: &Caller,
    session: &Arc<Session>,
    request: FuzzyWatchRequest,
) -> Result<Watched, Error> {
    let text = request.group_key_pattern;
    let settings = &shared.settings.naming;
    let pattern = Arc::new(Pattern::parse(&text)?);
    let limit = settings.pattern_matches;
    auth::authorize(shared, caller, Action::Read, pattern.resource())?;
    let view = newest_view(caller).await;
    let first = Difference::find(view, Arc::clone(&pattern), request.received_group_keys, limit).await;
    let first = first.ok_or_else(connection_closed)?;
    let memory = session.member.share().try_reserve(WATCH_BYTES + 3 * text.len() + first.bytes())?;

    let mut watches = lock(&shared.naming.watches.0);
    if session.is_closed() {
        return Err(connection_closed());
    }
    let own = watches.entry(session.id).or_default();
    if own.len() >= settings.patterns && !own.contains_key(&text) {
        return Ok(Watched::TooManyPatterns { limit: settings.patterns });
    }
    let watched = if first.is_cut { Watched::TooManyMatches { limit } } else { Watched::All };
    let changed = Arc::new(Notify::new());
    // A service may have changed since the view of the first difference.
    changed.notify_one();
    let reporter = Reporter {
        session: Arc::clone(session),
        user: caller.user.clone(),
        text: text.clone(),
        pattern: Arc::clone(&pattern),
        changed: Arc::clone(&changed),
        limit,
        delay: settings.push_delay,
        memory,
    };
    let task = tokio::spawn(reporter.run(first, request.initializing)).abort_handle();
    own.insert(text, Watch { pattern, changed, task });
    Ok(watched)
}

/// Ends a watch, if the connection has it.
pub(crate) fn unwatch_pattern(shared: &Shared, session: &Session, pattern: &str) {
    if let Some(own) = lock(&shared.naming.watches.0).get_mut(&session.id) {
        own.remove(pattern);
    }
}

/// The task of one watch. It sends one push at a time, so that they arrive in order. `None` means that the connection is closed.
struct Reporter {
    session: Arc<Session>,
    user: Option<String>,
    text: String,
    pattern: Arc<Pattern>,
    changed: Arc<Notify>,
    limit: usize,
    delay: Duration,
    memory: Charge,
}

impl Reporter {
    async fn run(mut self, mut difference: Difference, is_initializing: bool) -> Option<()> {
        let kind = if is_initializing { "FUZZY_WATCH_INIT_NOTIFY" } else { "FUZZY_WATCH_DIFF_SYNC_NOTIFY" };
        let batches = difference.added.len().div_ceil(BATCH_SERVICES);
        for (place, keys) in difference.added.chunks(BATCH_SERVICES).enumerate() {
            self.sync(kind, keys, place + 1, batches).await?;
        }
        // Java's client ignores a deletion in a batch.
        self.notify(&difference.deleted, DELETED).await?;
        if is_initializing {
            self.sync("FINISH_FUZZY_WATCH_INIT_NOTIFY", &[], 0, 0).await?;
        }
        loop {
            self.changed.notified().await;
            tokio::time::sleep(self.delay).await;
            let view = auth::until_readable(&self.session.member, self.user.as_deref(), self.pattern.resource()).await;
            let pattern = Arc::clone(&self.pattern);
            difference = Difference::find(view, pattern, difference.known, self.limit).await?;
            self.memory.resize(WATCH_BYTES + 3 * self.text.len() + difference.bytes());
            self.notify(&difference.deleted, DELETED).await?;
            self.notify(&difference.added, ADDED).await?;
        }
    }

    async fn sync(&self, kind: &'static str, keys: &[String], current_batch: usize, total_batch: usize) -> Option<()> {
        let contexts =
            keys.iter().map(|key| FuzzyChange { service_key: key, changed_type: ADDED, sync_type: None }).collect();
        let sync = FuzzySync { sync_type: kind, group_key_pattern: &self.text, contexts, total_batch, current_batch };
        self.session.deliver(Push::new("NamingFuzzyWatchSyncRequest", "naming", &sync)).await.map(drop)
    }

    async fn notify(&self, keys: &[String], changed_type: &'static str) -> Option<()> {
        for key in keys {
            let sync_type = Some("FUZZY_WATCH_RESOURCE_CHANGED");
            let change = FuzzyChange { service_key: key, changed_type, sync_type };
            self.session.deliver(Push::new("NamingFuzzyWatchChangeNotifyRequest", "naming", &change)).await?;
        }
        Some(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn keys<T: FromIterator<String>>(letters: &str) -> T {
        letters.chars().map(String::from).collect()
    }

    #[test]
    fn a_star_counts_at_the_ends_of_a_pattern() {
        for pattern in ["*", "orders", "ord*", "*ers", "*rde*"] {
            assert!(matches(pattern, "orders"), "{pattern}");
        }
        for pattern in ["", "ord", "rde*", "*rde", "o*s"] {
            assert!(!matches(pattern, "orders"), "{pattern}");
        }
    }

    #[test]
    fn a_known_service_stays_when_the_pattern_matches_too_many() {
        let difference = Difference::new(keys("dx"), keys::<Vec<_>>("abcd").into_iter(), 2);
        assert_eq!(difference, Difference { added: keys("a"), deleted: keys("x"), known: keys("ad"), is_cut: true });
    }
}
