//! Browsing and editing of nodes and sessions for the console, with the ACL checks of the client port.

mod change;
mod deleted;
mod feed;
pub(crate) mod file;
mod folder;
mod history;
mod list;
mod login;
mod node;
mod resources;
mod restore;
mod rights;
pub(crate) mod saved;
mod sessions;

use std::future::ready;
use std::sync::Arc;

use frontend::BoxFuture;
use frontend::view::browser::deleted::DeletedScan;
use frontend::view::browser::restore::{Moment, Present, Saved, SavedPage, SavedQuery};
use frontend::view::browser::{
    BrowseError, BrowseResult, Caller, Change, Collection, Entry, Folder, History, HistoryQuery, Listing, Login, Query,
    readable_state,
};
use frontend::view::{Browser, ResourceKind, Text};

use self::rights::Rights;
use crate::serve::Shared;
use crate::tables::path;

const ZNODES: &str = "znodes";
const SESSIONS: &str = "sessions";

const COLLECTIONS: &[Collection] = &[
    Collection {
        separator: Some(b'/'),
        has_values: true,
        has_history: true,
        lists_deleted: true,
        create_hint: Some(Text::new(
            "A path such as /app/config, below an existing node. The node is persistent and gets the ACL of its parent. \
             A deleted node that you could read gets its former ACL back.",
            "现有节点之下的路径，例如 /app/config。新节点为持久节点，并沿用父节点的 ACL。\
             若该节点曾被删除且你当时有读取权限，则恢复其原有的 ACL。",
        )),
        can_delete_folders: true,
        can_restore: true,
        is_rooted: true,
        time_field: Some("modified_unix_milliseconds"),
        searches_fields: false,
        ..Collection::new(ZNODES, Text::new("Nodes", "节点"))
    },
    Collection::new(SESSIONS, Text::new("Sessions", "会话")),
];

/// The browser of one member.
pub(crate) struct ZooKeeperBrowser(pub(crate) Arc<Shared>);

impl ZooKeeperBrowser {
    /// Calls `read` with the caller's rights in the newest state.
    fn with_rights<T>(&self, caller: &Caller, read: impl FnOnce(&Rights<'_>) -> BrowseResult<T>) -> BrowseResult<T> {
        let identities = login::identities(&self.0, caller)?;
        let view = readable_state(&self.0.handle)?;
        read(&Rights::new(&view.state, caller, &identities))
    }
}

impl Browser for ZooKeeperBrowser {
    fn collections(&self) -> &'static [Collection] {
        COLLECTIONS
    }

    fn has_login(&self) -> bool {
        true
    }

    fn login<'a>(&'a self, caller: &'a Caller, user: &'a str, password: &'a str) -> BoxFuture<'a, BrowseResult<Login>> {
        Box::pin(ready(login::log_in(&self.0, caller, user, password)))
    }

    fn list(&self, caller: &Caller, collection: &str, query: &Query) -> BrowseResult<Listing> {
        self.with_rights(caller, |rights| match collection {
            ZNODES => list::list(rights, query),
            SESSIONS => sessions::list(&self.0, rights, query),
            _ => Err(BrowseError::not_found("collection")),
        })
    }

    fn kinds(&self) -> &'static [ResourceKind] {
        &[
            ResourceKind { name: "znodes", about: "nodes by parent and name, with their sizes and versions" },
            ResourceKind { name: "sessions", about: "sessions with their timeouts and last connections" },
            ResourceKind { name: "quotas", about: "subtrees with a quota of setquota, and their usage" },
            ResourceKind { name: "watches", about: "watched paths of the clients of this member" },
        ]
    }

    fn list_all(&self, kind: &str, query: &Query) -> Listing {
        resources::list(&self.0, kind, query)
    }

    fn read(&self, caller: &Caller, collection: &str, name: &[u8]) -> BrowseResult<Entry> {
        self.with_rights(caller, |rights| match collection {
            ZNODES => node::read(&self.0, rights, node_path(name)?),
            SESSIONS => sessions::read(&self.0, rights, name),
            _ => Err(BrowseError::not_found("collection")),
        })
    }

    fn folder(&self, caller: &Caller, _: &str, folder: &[u8]) -> BrowseResult<Folder> {
        self.with_rights(caller, |rights| Ok(node::folder(rights, folder)))
    }

    fn check_put(&self, caller: &Caller, collection: &str, name: &[u8], value: &[u8]) -> BrowseResult<()> {
        require_znodes(collection, "changing data")?;
        change::check_size(name.len() + value.len(), self.0.options.listener.max_request_bytes)?;
        self.with_rights(caller, |rights| change::check_put(rights, caller, name))
    }

    fn ending_effect(&self) -> Option<Text> {
        Some(sessions::ENDING_EFFECT)
    }

    fn held_by(&self, connection: &::node::Meter) -> frontend::view::Fields {
        sessions::held_by(&self.0, connection.id).unwrap_or_default()
    }

    fn history(&self, caller: &Caller, collection: &str, query: &HistoryQuery) -> BrowseResult<History> {
        require_znodes(collection, "history")?;
        self.with_rights(caller, |rights| history::history(rights, query))
    }

    fn count(&self, caller: &Caller, collection: &str, folder: &[u8]) -> BrowseResult<u64> {
        require_znodes(collection, "deleting a folder")?;
        self.with_rights(caller, |rights| folder::count(rights, folder::path_of(folder)?))
    }

    fn saved(&self, caller: &Caller, moment: Moment, query: &SavedQuery) -> BrowseResult<SavedPage> {
        self.with_rights(caller, |rights| saved::from_history(rights, moment, query))
    }

    fn current(&self, caller: &Caller, query: &SavedQuery) -> BrowseResult<SavedPage> {
        self.with_rights(caller, |rights| saved::current(rights, query))
    }

    fn deleted(&self, caller: &Caller, query: &SavedQuery, scan: &mut DeletedScan) -> BrowseResult<()> {
        self.with_rights(caller, |rights| deleted::offer_all(rights, query, scan))
    }

    fn compare(&self, caller: &Caller, items: &[Saved]) -> BrowseResult<Vec<Present>> {
        self.with_rights(caller, |rights| items.iter().map(|item| restore::compare(rights, item)).collect())
    }

    fn restore<'a>(&'a self, caller: &'a Caller, items: &'a [Saved]) -> BoxFuture<'a, BrowseResult<usize>> {
        Box::pin(restore::write(&self.0, caller, items))
    }

    fn change<'a>(
        &'a self,
        caller: &'a Caller,
        collection: &'a str,
        change: Change,
    ) -> BoxFuture<'a, BrowseResult<()>> {
        Box::pin(async move {
            require_znodes(collection, "changing data")?;
            change::change(&self.0, caller, change).await
        })
    }
}

fn require_znodes(collection: &str, operation: &str) -> BrowseResult<()> {
    if collection == ZNODES { Ok(()) } else { Err(BrowseError::unsupported_in(COLLECTIONS, collection, operation)) }
}

/// The name as a path, if a node can have it.
fn node_path(name: &[u8]) -> BrowseResult<&str> {
    str::from_utf8(name).ok().filter(|text| path::validate(text).is_ok()).ok_or_else(|| BrowseError::not_found("node"))
}

/// The zxid in a version token or in the ID of a version. It is never -1, which stands for any zxid in a request.
fn parse_zxid(text: &str) -> Option<i64> {
    i64::from_str_radix(text.strip_prefix("0x")?, 16).ok().filter(|zxid| *zxid >= 0)
}
