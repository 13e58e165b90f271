//! The open watches of one stream, with their users and ranges. The stream's task changes them, and the view lists them.

use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use crate::auth::Caller;
use crate::range::key_range::KeyRange;
use crate::serve::call::Client;

/// One watch.
#[derive(Clone)]
pub(crate) struct Watcher {
    pub(crate) caller: Caller,
    pub(crate) range: KeyRange,
}

/// The watches of one stream.
pub(crate) struct Watchers {
    pub(crate) client: Arc<Client>,
    by_token: Mutex<BTreeMap<u64, Watcher>>,
}

impl Watchers {
    pub(super) fn new(client: Arc<Client>) -> Watchers {
        Watchers { client, by_token: Mutex::default() }
    }

    /// The watches from token `first` on. The lock is free between two of them.
    pub(crate) fn entries_from(&self, first: u64) -> impl Iterator<Item = (u64, Watcher)> {
        let find = |first: u64| self.lock().range(first..).next().map(|(token, watcher)| (*token, watcher.clone()));
        std::iter::successors(find(first), move |(token, _)| find(token + 1))
    }

    pub(super) fn lock(&self) -> MutexGuard<'_, BTreeMap<u64, Watcher>> {
        self.by_token.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
