//! Browsing of groups and shards for the console. A caller sees a group if etcd lets it read all keys of that group.

mod drain;
mod grid;
mod items;
#[cfg(test)]
mod tests;

use std::sync::Mutex;

use etcd::local::Rights;
use frontend::BoxFuture;
use frontend::view::browser::{
    BrowseError, BrowseErrorKind, BrowseResult, Caller, Collection, Entry, Input, Listing, Preview, Query, TaskRequest,
    TaskResult, readable_state,
};
use frontend::view::{Browser, ResourceKind, Text};
use node::Handle;

use self::grid::Grids;
use crate::{keys, store};

const GROUPS: &str = "groups";
const SHARDS: &str = "shards";
/// The end of the group in the name of a shard: `jobs/orders-7`.
const SEPARATOR: u8 = b'/';

const COLLECTIONS: &[Collection] = &[
    Collection { has_values: true, tasks: drain::TASKS, ..Collection::new(GROUPS, Text::new("Groups", "组")) },
    Collection { separator: Some(SEPARATOR), ..Collection::new(SHARDS, Text::new("Shards", "分片")) },
];

/// The browser of one member.
pub(crate) struct PlacementBrowser {
    member: Handle,
    rights: Rights,
    grids: Grids,
    /// Held while a task has a whole group in memory.
    planning: Mutex<()>,
}

impl PlacementBrowser {
    pub(crate) fn new(member: Handle, rights: Rights) -> PlacementBrowser {
        PlacementBrowser { member, rights, grids: Grids::default(), planning: Mutex::default() }
    }
}

impl Browser for PlacementBrowser {
    fn collections(&self) -> &'static [Collection] {
        COLLECTIONS
    }

    fn has_login(&self) -> bool {
        self.rights.has_login()
    }

    fn list(&self, caller: &Caller, collection: &str, query: &Query) -> BrowseResult<Listing> {
        let (state, reads_all) = match self.rights.readable(caller, keys::ROOT.as_bytes()) {
            Ok(state) => (state, true),
            Err(error) if error.kind == BrowseErrorKind::NotAllowed => (readable_state(&self.member)?, false),
            Err(error) => return Err(error),
        };
        let may_read = |group: &str| reads_all || self.rights.readable(caller, keys::prefix(group).as_bytes()).is_ok();
        match collection {
            GROUPS => Ok(items::list_groups(&state, query, may_read)),
            SHARDS => Ok(items::list_shards(&state, query, may_read)),
            _ => Err(BrowseError::not_found("collection")),
        }
    }

    fn inputs(&self, caller: &Caller, _: &str, request: &TaskRequest) -> BrowseResult<Vec<Input>> {
        self.drain_inputs(caller, request)
    }

    fn preview(&self, caller: &Caller, _: &str, request: &TaskRequest) -> BrowseResult<Preview> {
        self.preview_drain(caller, request)
    }

    fn run<'a>(
        &'a self,
        caller: &'a Caller,
        _: &'a str,
        request: TaskRequest,
    ) -> BoxFuture<'a, BrowseResult<TaskResult>> {
        Box::pin(async move { self.run_drain(caller, &request).await })
    }

    fn kinds(&self) -> &'static [ResourceKind] {
        &[ResourceKind { name: "groups", about: "groups of workers, with their health" }]
    }

    fn list_all(&self, _: &str, query: &Query) -> Listing {
        items::list_groups(&self.member.view(), query, |_| true)
    }

    fn read(&self, caller: &Caller, collection: &str, name: &[u8]) -> BrowseResult<Entry> {
        let name = String::from_utf8_lossy(name);
        // The right is checked first, so a refusal does not tell whether the group exists.
        let readable = |group: &str| self.rights.readable(caller, keys::prefix(group).as_bytes());
        match (collection, name.split_once(char::from(SEPARATOR))) {
            (GROUPS, _) => {
                let state = readable(&name)?;
                let entry = items::group(&state, &name).ok_or_else(|| BrowseError::not_found("group"))?;
                if store::is_too_large_to_load(&state, &name) {
                    return Ok(entry.field("grid_limit", store::LOADED_REPLICAS));
                }
                Ok(Entry { grid: self.grids.of(&state, &name), tasks: self.offers(caller, &name), ..entry })
            }
            (SHARDS, Some((group, shard))) => {
                items::shard(&*readable(group)?, group, shard).ok_or_else(|| BrowseError::not_found("shard"))
            }
            (SHARDS, None) => Err(BrowseError::not_found("shard")),
            _ => Err(BrowseError::not_found("collection")),
        }
    }
}
