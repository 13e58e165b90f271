//! Operations on configurations, for gRPC and all versions of the HTTP API. Each checks names and rights.
//!
//! Reads need no quorum. If an old answer could mislead the client, the member first asks the leader for the newest state.

mod fuzzy;
mod history;
mod listen;
mod listeners;
mod names;
mod read;
mod search;
pub(crate) mod settings;
mod write;

use std::sync::atomic::AtomicU64;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use node::View;
use prost::Message as _;

pub(crate) use self::fuzzy::{Watching, unwatch, watch};
pub(crate) use self::history::{history, previous_version, version};
pub(crate) use self::listen::{Listen, closed, listen, listeners_at, listeners_of, long_poll, run, unlisten};
pub(crate) use self::listeners::Listener;
pub(crate) use self::names::{check_key, check_namespace};
pub(crate) use self::read::{by_ids, count, detail, load, query};
pub(crate) use self::search::{Found, Paging, Search, search};
pub(crate) use self::write::{
    Imported, KINDS, Publication, check_publication, import, publish, publish_if_unchanged, remove, remove_all,
    remove_by_ids, remove_if_unchanged, retention, stored_kind,
};
use super::{Caller, Refusals, Shared};
use crate::auth::{Action, Resource, authorize};
pub(crate) use crate::command::Policy;
use crate::command::{Kind, Outcome, Verdict};
use crate::error::Error;
pub(crate) use crate::tables::configs::{Config, ConfigKey, Details, Variant, Version};

/// The listeners of this member, and its counters.
#[derive(Default)]
pub(crate) struct Configs {
    listeners: Mutex<listeners::Listeners>,
    watches: Mutex<fuzzy::Watches>,
    pub(crate) refused_listeners: Refusals,
    pub(crate) queries: AtomicU64,
    pub(crate) publications: AtomicU64,
    /// Notifications of listeners, without their repetitions.
    pub(crate) pushes: AtomicU64,
}

impl Configs {
    fn lock_listeners(&self) -> MutexGuard<'_, listeners::Listeners> {
        self.listeners.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn lock_watches(&self) -> MutexGuard<'_, fuzzy::Watches> {
        self.watches.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Checks the name of a configuration, and the caller's right to it.
pub(crate) fn admit(shared: &Shared, caller: &Caller, action: Action, key: &ConfigKey) -> Result<(), Error> {
    names::check_key(key)?;
    let resource = Resource::Config { namespace: &key.namespace, group: &key.group, name: &key.data_id };
    authorize(shared, caller, action, resource)
}

/// Waits until this member has all that was committed before the call. Returns false if no leader confirms that in time.
async fn catch_up(shared: &Shared) -> bool {
    let timeout = shared.settings.config.confirm_timeout;
    matches!(tokio::time::timeout(timeout, shared.member.barrier_unless_leaderless()).await, Ok(Some(_)))
}

/// The newest state, or this member's own if it has no quorum.
pub(crate) async fn newest_view(shared: &Shared) -> Arc<View> {
    catch_up(shared).await;
    shared.member.view()
}

/// The leader's decision about configurations or namespaces.
pub(super) async fn submit(caller: &Caller, kind: Kind) -> Result<Outcome, Error> {
    let outcome = Outcome::decode(caller.submit(kind).await?.bytes)?;
    match outcome.verdict() {
        Verdict::Unknown => {
            Err(Error::Unavailable("the leader does not know this request: finish the upgrade".to_owned()))
        }
        Verdict::TooLarge => Err(Error::TooLarge("the value does not fit into a row: make it smaller".to_owned())),
        _ => Ok(outcome),
    }
}
