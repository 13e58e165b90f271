//! Fuzzy watches of configurations: a client hears which configurations match a pattern, and when one appears or disappears.
//!
//! Each watch is a task that sends one push at a time, so the client gets them in order.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use frontend::ConnectionId;
use node::{Charge, Delivery, Interest, Mailbox};
use plumbing::pattern::matches;
use state::State;
use tokio::task::JoinHandle;

use super::names::{DATA_ID_LENGTH, GROUP_LENGTH, check_key, check_namespace, covering, fits};
use super::search::Start;
use super::{ConfigKey, newest_view, search};
use crate::auth::{Action, Resource, authorize, until_readable};
use crate::error::Error;
use crate::serve::grpc::{Push, Session};
use crate::serve::{Caller, Shared};
use crate::tables::{CHECKSUMS, CONFIGS};
use crate::wire::config::{FuzzyChange, FuzzyContext, FuzzySync, MODULE};

/// The number of configurations in one push, as in Nacos.
const BATCH: usize = 20;

/// The memory of a watch, and of each of its matches with the longest names.
const WATCH_BYTES: usize = 4096;
const MATCH_BYTES: usize = 640;

const INITIAL: &str = "FUZZY_WATCH_INIT_NOTIFY";
const INITIAL_END: &str = "FINISH_FUZZY_WATCH_INIT_NOTIFY";
const DIFFERENCE: &str = "FUZZY_WATCH_DIFF_SYNC_NOTIFY";

/// The watches of each connection, by their patterns.
pub(super) type Watches = BTreeMap<ConnectionId, BTreeMap<String, Task>>;

/// The task of a watch. It ends when this value is dropped.
pub(super) struct Task(JoinHandle<()>);

impl Drop for Task {
    fn drop(&mut self) {
        self.0.abort();
    }
}

/// The result of a request for a watch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Watching {
    Complete,
    /// The watch runs, but reports only `nacos.max_config_matches` configurations.
    TooManyMatches,
    /// The connection has `nacos.max_config_patterns` other watches.
    TooManyPatterns,
}

/// `NAMESPACE>>GROUP>>DATA_ID`. In the last two, `*` stands for any text.
struct Pattern {
    text: String,
    /// The namespace in the client's spelling.
    tenant: String,
    parts: ConfigKey,
}

impl Pattern {
    fn resource(&self) -> Resource<'_> {
        let ConfigKey { namespace, group, data_id } = &self.parts;
        Resource::Config { namespace, group: covering(group), name: covering(data_id) }
    }

    fn parse(text: &str) -> Result<Pattern, Error> {
        match text.splitn(4, ">>").collect::<Vec<_>>()[..] {
            [tenant, group, data_id]
                if !group.is_empty()
                    && !data_id.is_empty()
                    && fits(group, GROUP_LENGTH)
                    && fits(data_id, DATA_ID_LENGTH) =>
            {
                check_namespace(tenant)?;
                Ok(Pattern {
                    text: text.to_owned(),
                    tenant: tenant.to_owned(),
                    parts: ConfigKey::new(tenant, group, data_id),
                })
            }
            _ => Err(Error::Invalid(format!(
                "invalid groupKeyPattern: use NAMESPACE>>GROUP>>DATA_ID, with 1 to {GROUP_LENGTH} and 1 to {DATA_ID_LENGTH} characters"
            ))),
        }
    }

    fn matches(&self, key: &ConfigKey) -> bool {
        let ConfigKey { namespace, group, data_id } = &self.parts;
        *namespace == key.namespace && matches(group, &key.group) && matches(data_id, &key.data_id)
    }

    /// The start of the keys of all matches. Other changes do not wake the watch.
    fn prefix(&self) -> Vec<u8> {
        let ConfigKey { group, data_id, .. } = &self.parts;
        let mut prefix = ConfigKey::prefix(&self.tenant, None);
        prefix.extend(Start::of(group, true).bytes);
        if !group.contains('*') {
            prefix.extend(Start::of(data_id, true).bytes);
        }
        prefix
    }

    /// The configuration of a group key, if its name is valid and matches.
    fn key_of(&self, group_key: &str) -> Option<ConfigKey> {
        let mut parts = group_key.splitn(3, '+');
        let data_id = parts.next()?;
        let group = parts.next()?;
        let key = ConfigKey::new(parts.next().unwrap_or_default(), group, data_id);
        (check_key(&key).is_ok() && self.matches(&key)).then_some(key)
    }
}

/// Starts a watch, or replaces the one with this pattern. `received` has the group keys that the client knows.
pub(crate) async fn watch(
    shared: &Arc<Shared>,
    caller: &Caller,
    session: &Arc<Session>,
    pattern: &str,
    received: &[String],
    is_initializing: bool,
) -> Result<Watching, Error> {
    let parsed = Pattern::parse(pattern)?;
    authorize(shared, caller, Action::Read, parsed.resource())?;
    let limit = shared.settings.config.max_matches;
    let known: BTreeSet<ConfigKey> = received.iter().filter_map(|key| parsed.key_of(key)).take(limit).collect();
    let charge = caller.member.share().try_reserve(WATCH_BYTES + MATCH_BYTES * known.len())?;
    let mailbox = caller.member.mailbox().without_large_values();
    let mut watch = Watch {
        shared: Arc::clone(shared),
        session: Arc::clone(session),
        user: caller.user.clone(),
        pattern: parsed,
        known,
        mailbox,
        charge,
    };
    let (changes, is_complete) = watch.compare_all().await;

    let mut watches = shared.configs.lock_watches();
    if session.is_closed() {
        return Err(Error::Unregistered("the connection is closed: connect again".to_owned()));
    }
    let own = watches.entry(session.id).or_default();
    if own.len() >= shared.settings.config.max_patterns && !own.contains_key(pattern) {
        return Ok(Watching::TooManyPatterns);
    }
    let task = tokio::spawn(async move {
        watch.run(changes, is_initializing).await;
    });
    own.insert(pattern.to_owned(), Task(task));
    Ok(if is_complete { Watching::Complete } else { Watching::TooManyMatches })
}

/// Ends a watch, if the connection has it.
pub(crate) fn unwatch(shared: &Shared, session: &Session, pattern: &str) {
    if let Some(own) = shared.configs.lock_watches().get_mut(&session.id) {
        own.remove(pattern);
    }
}

struct Watch {
    shared: Arc<Shared>,
    session: Arc<Session>,
    user: Option<String>,
    pattern: Pattern,
    /// The matches that the client has, once it acknowledges the changes that are under way.
    known: BTreeSet<ConfigKey>,
    mailbox: Mailbox,
    charge: Charge,
}

impl Watch {
    /// Watches the table anew. Returns the changes that the client lacks, and whether all matches are within the limit.
    async fn compare_all(&mut self) -> (Vec<FuzzyContext>, bool) {
        let prefix = self.pattern.prefix();
        self.mailbox.watch(CHECKSUMS, Interest::Prefix(prefix.clone().into()), 0);
        let view = newest_view(&self.shared).await;
        let gone: Vec<ConfigKey> = self.known.iter().filter(|key| !exists(&view, key)).cloned().collect();
        let mut changes: Vec<FuzzyContext> = gone.into_iter().filter_map(|key| self.note(key, false)).collect();
        let mut matches = 0;
        search::scan(&view, &prefix, |key, _| {
            if self.pattern.matches(&key) {
                matches += 1;
                changes.extend(self.note(key, true));
            }
        })
        .await;
        (changes, matches <= self.shared.settings.config.max_matches)
    }

    /// Notes whether a match exists. Returns the change for the client, if there is one.
    fn note(&mut self, key: ConfigKey, exists: bool) -> Option<FuzzyContext> {
        let group_key = key.group_key(&self.pattern.tenant);
        let (is_changed, changed_type) = if exists {
            (self.known.len() < self.shared.settings.config.max_matches && self.known.insert(key), "ADD_CONFIG")
        } else {
            (self.known.remove(&key), "DELETE_CONFIG")
        };
        self.charge.resize(WATCH_BYTES + MATCH_BYTES * self.known.len());
        is_changed.then_some(FuzzyContext { group_key, changed_type })
    }

    /// Returns only when the connection is closed.
    async fn run(mut self, changes: Vec<FuzzyContext>, is_initializing: bool) -> Option<()> {
        self.synchronize(if is_initializing { INITIAL } else { DIFFERENCE }, &changes).await?;
        if is_initializing {
            self.session.deliver(self.sync_push(INITIAL_END, &[], 0, 0)).await?;
        }
        loop {
            let delivery = self.mailbox.recv().await;
            until_readable(&self.session.member, self.user.as_deref(), self.pattern.resource()).await;
            match delivery {
                Delivery::Changes { changes, .. } => {
                    let keys = changes.iter().filter_map(|(_, change)| ConfigKey::decode(&change.key));
                    let keys: Vec<ConfigKey> = keys.filter(|key| self.pattern.matches(key)).collect();
                    drop(changes);
                    for key in keys {
                        self.report(key).await?;
                    }
                }
                Delivery::Lost { .. } => {
                    let (changes, _) = self.compare_all().await;
                    self.synchronize(DIFFERENCE, &changes).await?;
                }
            }
        }
    }

    async fn report(&mut self, key: ConfigKey) -> Option<()> {
        let exists = exists(&self.shared.member.view(), &key);
        if let Some(FuzzyContext { group_key, changed_type }) = self.note(key, exists) {
            let fields = FuzzyChange { group_key, change_type: changed_type };
            self.session.deliver(Push::new("ConfigFuzzyWatchChangeNotifyRequest", MODULE, &fields)).await?;
        }
        Some(())
    }

    async fn synchronize(&self, sync_type: &str, changes: &[FuzzyContext]) -> Option<()> {
        for (number, batch) in (1..).zip(changes.chunks(BATCH)) {
            self.session.deliver(self.sync_push(sync_type, batch, number, changes.len().div_ceil(BATCH))).await?;
        }
        Some(())
    }

    fn sync_push(&self, sync_type: &str, contexts: &[FuzzyContext], current_batch: usize, total_batch: usize) -> Push {
        let fields =
            FuzzySync { sync_type, group_key_pattern: &self.pattern.text, contexts, current_batch, total_batch };
        Push::new("ConfigFuzzyWatchSyncRequest", MODULE, &fields)
    }
}

fn exists(state: &State, key: &ConfigKey) -> bool {
    state.get(CONFIGS, &key.encode()).is_some()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_watch_is_woken_only_by_keys_that_begin_like_its_pattern() {
        let prefixes = ["n>>G>>order*", "n>>G>>order", "n>>G>>*", "n>>G*>>order", "n>>*G>>order"]
            .map(|text| String::from_utf8(Pattern::parse(text).unwrap().prefix()).unwrap().replace('\0', "/"));
        assert_eq!(prefixes, ["n/G/order", "n/G/order/", "n/G/", "n/G", "n/"]);
    }
}
