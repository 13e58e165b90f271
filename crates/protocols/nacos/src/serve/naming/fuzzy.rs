//! Fuzzy watches: tell a client which services match a pattern, and when one appears or vanishes.

use std::borrow::Cow;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use frontend::ConnectionId;
use node::Charge;
use registry::ServiceName;
use state::State;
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

/// The most changed services that a watch remembers. After more, it compares all matches.
const CHANGED_SERVICES_MAX: usize = 256;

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

    /// The keys of all matches. It reads only the services that begin like the pattern.
    fn matching(&self, state: &State) -> impl Iterator<Item = String> {
        let name = (!self.group.contains('*')).then(|| fixed_start(&self.name));
        let services = registry::service_names(state, &self.namespace, fixed_start(&self.group), name);
        services.filter(|service| self.matches(service)).map(|service| key_of(&service))
    }
}

fn fixed_start(pattern: &str) -> &str {
    pattern.split('*').next().unwrap_or_default()
}

/// The name of a service in pushes.
fn key_of(service: &ServiceName) -> String {
    [service.namespace.as_str(), &service.group, &service.name].join(SEPARATOR)
}

/// Clients apply the same rule to each push: `*` counts only at the ends of a pattern.
fn matches(pattern: &str, text: &str) -> bool {
    if !pattern.contains('*') {
        return pattern == text;
    }
    let inner = pattern.trim_matches('*');
    let fixed = if inner.contains('*') { Cow::Owned(inner.replace('*', "")) } else { Cow::Borrowed(inner) };
    match (pattern.starts_with('*'), pattern.ends_with('*')) {
        (true, true) => text.contains(&*fixed),
        (true, false) => text.ends_with(&*fixed),
        (false, true) => text.starts_with(&*fixed),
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

    /// The steps that follow this difference, if only the `changed` matches may have appeared or vanished since.
    fn next(self, state: &State, pattern: &Pattern, changed: &BTreeSet<Arc<ServiceName>>, limit: usize) -> Difference {
        let mut next = Difference { known: self.known, is_cut: self.is_cut, ..Difference::default() };
        let mut present = Vec::new();
        for service in changed {
            let key = key_of(service);
            if state.get(registry::SERVICES, &service.key()).is_some() {
                present.push(key);
            } else if next.known.remove(&key) {
                next.deleted.push(key);
            }
        }

        // Matches that were left out take the room of the deleted ones.
        if next.is_cut && next.known.len() < limit {
            next.is_cut = false;
            next.add(pattern.matching(state), limit);
        } else {
            next.add(present.into_iter(), limit);
        }
        next
    }

    fn add(&mut self, keys: impl Iterator<Item = String>, limit: usize) {
        for key in keys {
            if self.known.contains(&key) {
                continue;
            }
            if self.known.len() >= limit {
                self.is_cut = true;
                return;
            }
            self.known.insert(key.clone());
            self.added.push(key);
        }
    }

    fn bytes(&self) -> usize {
        self.known.iter().chain(&self.added).chain(&self.deleted).map(|key| KEY_BYTES + key.len()).sum()
    }
}

/// The fuzzy watches of this member, by connection and pattern.
#[derive(Default)]
pub(super) struct Watches {
    by_connection: Mutex<BTreeMap<ConnectionId, BTreeMap<String, Watch>>>,
    /// Counts the calls of [`Watches::note_change`], under the lock.
    changes: AtomicU64,
}

/// The matches that may have appeared or vanished since a watch has last looked.
struct Changed {
    /// `None`: any of them.
    services: Mutex<Option<BTreeSet<Arc<ServiceName>>>>,
    woken: Notify,
}

impl Changed {
    fn note(&self, service: Option<&Arc<ServiceName>>) {
        let mut services = lock(&self.services);
        match (services.as_mut(), service) {
            (Some(services), Some(service)) if services.len() < CHANGED_SERVICES_MAX => {
                services.insert(Arc::clone(service));
            }
            _ => *services = None,
        }
        self.woken.notify_one();
    }
}

/// Its task ends when it is dropped.
struct Watch {
    pattern: Arc<Pattern>,
    changed: Arc<Changed>,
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
        let service = service.cloned().map(Arc::new);
        let watches = lock(&self.by_connection);
        self.changes.fetch_add(1, Ordering::SeqCst);
        for watch in watches.values().flat_map(BTreeMap::values) {
            if service.as_ref().is_none_or(|service| watch.pattern.matches(service)) {
                watch.changed.note(service.as_ref());
            }
        }
    }

    pub(super) fn remove_connection(&self, connection: ConnectionId) {
        lock(&self.by_connection).remove(&connection);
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
    let changes_before = shared.naming.watches.changes.load(Ordering::SeqCst);
    let view = newest_view(caller).await;
    let wanted = Arc::clone(&pattern);
    let first = scan(move || Difference::new(request.received_group_keys, wanted.matching(&view), limit)).await;
    let first = first.ok_or_else(connection_closed)?;
    let memory = session.member.share().try_reserve(WATCH_BYTES + 3 * text.len() + first.bytes())?;

    let mut watches = lock(&shared.naming.watches.by_connection);
    if session.is_closed() {
        return Err(connection_closed());
    }
    let own = watches.entry(session.id).or_default();
    if own.len() >= settings.patterns && !own.contains_key(&text) {
        return Ok(Watched::TooManyPatterns { limit: settings.patterns });
    }
    let watched = if first.is_cut { Watched::TooManyMatches { limit } } else { Watched::All };
    let changed = Arc::new(Changed { services: Mutex::new(Some(BTreeSet::new())), woken: Notify::new() });
    // A service may have changed since the view of the first difference.
    if shared.naming.watches.changes.load(Ordering::SeqCst) != changes_before {
        changed.note(None);
    }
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
    if let Some(own) = lock(&shared.naming.watches.by_connection).get_mut(&session.id) {
        own.remove(pattern);
    }
}

/// The task of one watch. It sends one push at a time, so that they arrive in order. `None` means that the connection is closed.
struct Reporter {
    session: Arc<Session>,
    user: Option<String>,
    text: String,
    pattern: Arc<Pattern>,
    changed: Arc<Changed>,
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
            self.changed.woken.notified().await;
            tokio::time::sleep(self.delay).await;

            // The view is taken afterwards, so it shows these changes.
            let changed = lock(&self.changed.services).replace(BTreeSet::new());
            let view = auth::until_readable(&self.session.member, self.user.as_deref(), self.pattern.resource()).await;
            let pattern = Arc::clone(&self.pattern);
            let limit = self.limit;
            let next = move || match changed {
                Some(changed) => difference.next(&view, &pattern, &changed, limit),
                None => Difference::new(difference.known, pattern.matching(&view), limit),
            };
            difference = scan(next).await?;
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

    fn service(name: &str) -> ServiceName {
        ServiceName { namespace: "public".to_owned(), group: "G".to_owned(), name: name.to_owned() }
    }

    /// Creates or deletes a service. Returns the names that the next difference deletes and adds, and its work.
    fn toggle(state: &mut State, difference: &mut Difference, pattern: &Pattern, name: &str) -> (String, u64) {
        let mut transaction = state.begin(0);
        if !transaction.delete(registry::SERVICES, &service(name).key()) {
            transaction.put(registry::SERVICES, &service(name).key(), b"", state::LeaseId::NONE);
        }
        transaction.finish();
        let changed = BTreeSet::from([Arc::new(service(name))]);
        let (next, work) = state::Work::of(|| std::mem::take(difference).next(state, pattern, &changed, 2));
        *difference = next;
        let told = format!("-{} +{}", difference.deleted.concat(), difference.added.concat());
        (told.replace("public@@G@@", ""), work.rows_read)
    }

    #[test]
    fn a_change_reads_no_other_service_unless_a_match_that_was_left_out_gets_room() {
        let spec = state::TableSpec { id: registry::SERVICES, name: "services", history: state::History::Kept };
        let mut state = State::new(&[spec]);
        let mut transaction = state.begin(0);
        for number in 0..1000 {
            transaction.put(registry::SERVICES, &service(&format!("other{number}")).key(), b"", state::LeaseId::NONE);
        }
        transaction.finish();

        let pattern = Pattern::parse("public>>G>>*x").unwrap();
        let mut difference = Difference::default();
        let steps =
            ["ax", "bx", "cx", "dx", "dx", "ax", "bx"].map(|name| toggle(&mut state, &mut difference, &pattern, name));
        assert_eq!(
            steps.each_ref().map(|(told, _)| &**told),
            ["- +ax", "- +bx", "- +", "- +", "- +", "-ax +cx", "-bx +"]
        );
        assert_eq!(steps.map(|(_, work)| work < 10), [true, true, true, true, true, false, true]);

        let pattern = Pattern::parse("public>>G>>other99*").unwrap();
        let (count, work) = state::Work::of(|| pattern.matching(&state).count());
        assert!(count == 11 && work.rows_read < 20, "{count} matches, {work:?}");
    }

    #[test]
    fn a_known_service_stays_when_the_pattern_matches_too_many() {
        let difference = Difference::new(keys("dx"), keys::<Vec<_>>("abcd").into_iter(), 2);
        assert_eq!(difference, Difference { added: keys("a"), deleted: keys("x"), known: keys("ad"), is_cut: true });
    }
}
