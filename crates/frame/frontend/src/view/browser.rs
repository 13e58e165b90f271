//! Browsing and editing of a protocol's data, with the rights that the protocol gives the caller.
//!
//! The console checks its own roles before each call. It shows and searches values only for callers that may see values.
//! So names, fields, tables and errors hold no values and no secrets.

pub mod accounts;
mod address;
mod clients;
pub mod deleted;
mod entry;
mod error;
mod grid;
mod listing;
mod pattern;
pub mod restore;
mod scan;
mod sizes;
mod task;
#[cfg(test)]
mod tests;

use std::future::ready;
use std::net::SocketAddr;
use std::sync::Arc;

use node::{Failure, Handle, Reason, View};

pub use address::secure_console_url;
pub use clients::{ItemClient, ItemClients};
pub use entry::{Action, Entry, History, HistoryQuery, Table, Version};
pub use error::{BrowseError, BrowseErrorKind, BrowseResult};
pub use grid::{Grid, GridChoice, GridMove, GridReplica, GridShard, GridWords, ReplicaState, Urgency};
pub use listing::{Filter, Link, Listing, Query, Row, RowKind, Search};
pub use pattern::Pattern;
pub use scan::{Scan, Step};
pub use sizes::{Grouping, Size, Sizes};
pub use task::{
    Difference, Folder, Input, InputKind, Notice, Offer, Preview, SELECTION_MAX, Scope, Sentence, Task, TaskKind,
    TaskRequest, TaskResult,
};

use self::deleted::DeletedScan;
use self::restore::{Moment, Present, Saved, SavedPage, SavedQuery};
use super::{ResourceKind, Text};
use crate::BoxFuture;

/// The data of a protocol, as collections of named items. Names and values are any bytes.
///
/// The plain methods run on blocking threads of the protocol's runtime. They read one [`readable_state`] and need no leader.
/// The futures run on that runtime. Every argument comes from a client: an unknown collection is [`BrowseErrorKind::NotFound`].
/// Each method with a caller checks it as the protocol's own port would, unless it has [`Caller::sees_all`].
pub trait Browser: Send + Sync {
    /// Its collections, the most used one first.
    fn collections(&self) -> &'static [Collection];

    /// Whether the protocol takes a login in its present state and configuration.
    fn has_login(&self) -> bool {
        false
    }

    /// Checks a user's password. The result replaces [`Caller::login`], so it may include the identities of that one.
    /// A wrong user or password is [`BrowseErrorKind::LoginNeeded`].
    fn login<'a>(
        &'a self,
        _caller: &'a Caller,
        _user: &'a str,
        _password: &'a str,
    ) -> BoxFuture<'a, BrowseResult<Login>> {
        Box::pin(ready(Err(BrowseError::unsupported("login"))))
    }

    /// Whether the caller gets a link to a collection. Each page asks on the console's thread, so it must not scan.
    fn may_open(&self, _caller: &Caller, _collection: &str) -> bool {
        true
    }

    /// The name for people of a top folder, such as `ID/`: see [`Collection::top_folders`]. Like [`Browser::may_open`], it must not scan.
    fn display_name(&self, _caller: &Caller, _collection: &str, _folder: &[u8]) -> Option<String> {
        None
    }

    /// The things that the caller may do in a folder, or at the top.
    fn folder(&self, _caller: &Caller, _collection: &str, _folder: &[u8]) -> BrowseResult<Folder> {
        Ok(Folder::default())
    }

    /// One page of the items and folders that the caller may list. [`Scan`] keeps its bounds.
    fn list(&self, caller: &Caller, collection: &str, query: &Query) -> BrowseResult<Listing>;

    /// The lists of `/view/NAME/resources`. Most are collections too.
    fn kinds(&self) -> &'static [ResourceKind];

    /// One page of one of [`Browser::kinds`], from the state that the member has.
    ///
    /// It checks no caller: the admin address demands the role reader. If all callers see the same rows, [`Browser::list`] calls it.
    fn list_all(&self, kind: &str, query: &Query) -> Listing;

    /// One item.
    fn read(&self, caller: &Caller, collection: &str, name: &[u8]) -> BrowseResult<Entry>;

    /// The [`Entry::value_type`] and the [`Entry::notices`] of an item that does not exist yet.
    fn new_item(&self, _caller: &Caller, _collection: &str, _name: &[u8]) -> BrowseResult<Entry> {
        Ok(Entry::default())
    }

    /// Refuses a [`Change::Put`] that [`Browser::change`] would refuse in this member's state, apart from its version.
    fn check_put(&self, _caller: &Caller, _collection: &str, _name: &[u8], _value: &[u8]) -> BrowseResult<()> {
        Ok(())
    }

    /// Makes a [`Change::Put`] that also gives the item the [`Version::value_type`] of an older version.
    fn put_with_type<'a>(
        &'a self,
        caller: &'a Caller,
        collection: &'a str,
        put: Change,
        _value_type: Option<String>,
    ) -> BoxFuture<'a, BrowseResult<()>> {
        self.change(caller, collection, put)
    }

    /// Checks that the caller may read all items below a folder. A [`crate::Service`] asks this before it shows its data.
    fn check_folder(&self, _caller: &Caller, _collection: &str, _folder: &[u8]) -> BrowseResult<()> {
        Err(BrowseError::unsupported("checking a folder"))
    }

    /// A test for the subjects whose recorded decisions a caller without the role reader may see. Their items may be gone.
    fn readable_subjects<'a>(&'a self, _caller: &'a Caller) -> BrowseResult<SubjectTest<'a>> {
        Err(BrowseError::unsupported("listing decisions"))
    }

    /// This member's clients of an item that has [`Entry::clients`].
    ///
    /// It checks no caller. The console has read the item first, and the admin address demands the role reader.
    fn clients_of(&self, _collection: &str, _name: &[u8]) -> ItemClients {
        ItemClients::default()
    }

    /// One sentence about the sessions and other things that end with a client's connection, for the preview of ending it.
    fn ending_effect(&self) -> Option<Text> {
        None
    }

    /// The things that a connection of this member holds now, such as its session. It checks no caller: operators ask it.
    fn held_by(&self, _connection: &node::Meter) -> super::Fields {
        super::Fields::default()
    }

    /// The versions of an item, which may be deleted by now. See [`Collection::has_history`].
    fn history(&self, _caller: &Caller, _collection: &str, _query: &HistoryQuery) -> BrowseResult<History> {
        Err(BrowseError::unsupported("history"))
    }

    /// The number of items that [`Change::DeleteFolder`] would delete. See [`Collection::can_delete_folders`].
    fn count(&self, _caller: &Caller, _collection: &str, _folder: &[u8]) -> BrowseResult<u64> {
        Err(BrowseError::unsupported("deleting a folder"))
    }

    /// Makes a change with the checks and limits of the protocol's own port. After a success, this member's reads show it.
    fn change<'a>(
        &'a self,
        _caller: &'a Caller,
        _collection: &'a str,
        _change: Change,
    ) -> BoxFuture<'a, BrowseResult<()>> {
        Box::pin(ready(Err(BrowseError::unsupported("changing data"))))
    }

    /// One page of the items that the collection with [`Collection::can_restore`] had at a moment of its history.
    fn saved(&self, _caller: &Caller, _moment: Moment, _query: &SavedQuery) -> BrowseResult<SavedPage> {
        Err(BrowseError::unsupported("restoring a folder"))
    }

    /// One page of the items that it has now.
    fn current(&self, _caller: &Caller, _query: &SavedQuery) -> BrowseResult<SavedPage> {
        Err(BrowseError::unsupported("exporting a folder"))
    }

    /// Offers the deletions in its history to a scan of [`deleted`]. Those of one item come in their order.
    fn deleted(&self, _caller: &Caller, _query: &SavedQuery, _scan: &mut DeletedScan) -> BrowseResult<()> {
        Err(BrowseError::unsupported("undoing a deletion"))
    }

    /// The present state of each item. It only looks names up, so it may run on the protocol's runtime too.
    fn compare(&self, _caller: &Caller, _items: &[Saved]) -> BrowseResult<Vec<Present>> {
        Err(BrowseError::unsupported("restoring a folder"))
    }

    /// Writes the first items in one change, like [`Browser::change`]. Returns their number, which is at least 1.
    /// Each must have its [`Saved::expected`] version.
    fn restore<'a>(&'a self, _caller: &'a Caller, _items: &'a [Saved]) -> BoxFuture<'a, BrowseResult<usize>> {
        Box::pin(ready(Err(BrowseError::unsupported("restoring a folder"))))
    }

    /// The form of one of [`Collection::tasks`]. It may be empty. The console calls it before each step.
    fn inputs(&self, _caller: &Caller, _collection: &str, _request: &TaskRequest) -> BrowseResult<Vec<Input>> {
        Err(BrowseError::not_found("task"))
    }

    /// The effect that a task would have with these inputs. It changes nothing.
    fn preview(&self, _caller: &Caller, _collection: &str, _request: &TaskRequest) -> BrowseResult<Preview> {
        Err(BrowseError::not_found("task"))
    }

    /// Runs a task, with the checks and limits of the protocol's own port. After a success, this member's reads show it.
    fn run<'a>(
        &'a self,
        _caller: &'a Caller,
        _collection: &'a str,
        _request: TaskRequest,
    ) -> BoxFuture<'a, BrowseResult<TaskResult>> {
        Box::pin(ready(Err(BrowseError::not_found("task"))))
    }
}

/// See [`Browser::readable_subjects`].
pub type SubjectTest<'a> = Box<dyn Fn(&str) -> bool + 'a>;

/// The member's own state, which is old if there is no quorum.
///
/// # Errors
/// No port would show it: it may lack accounts and permissions from before the member's start, or it differs from the leader's.
pub fn readable_state(member: &Handle) -> BrowseResult<Arc<View>> {
    if !member.has_caught_up() {
        let message = "no leader has confirmed this member's data since its start: retry, or open another member";
        return Err(BrowseError::new(BrowseErrorKind::NoLeader, message));
    }
    if member.view().is_dropped() {
        return Err(Failure::NotApplied(Reason::Behind).into());
    }
    if member.status().diverged {
        return Err(Failure::NotApplied(Reason::Diverged).into());
    }
    Ok(member.view())
}

/// The newest state, against which a change is checked.
///
/// # Errors
/// No leader confirms it. Nothing is submitted yet, so the outcome is never unknown.
pub async fn newest_state(member: &Handle) -> BrowseResult<Arc<View>> {
    Ok(member.barrier().await.map_err(|failure| Failure::NotApplied(failure.reason().clone()))?)
}

/// A list of items of one kind. The flags say what the protocol can do, whatever the caller's rights are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Collection {
    /// Its name in links: a plural in snake case.
    pub name: &'static str,
    /// Its name for people.
    pub title: Text,
    /// The byte that ends the name of a folder. `None` for a flat list.
    pub separator: Option<u8>,
    /// Items have values, and [`Search::in_values`] works.
    pub has_values: bool,
    /// [`Browser::history`] works.
    pub has_history: bool,
    /// [`Query::with_deleted`] works.
    pub lists_deleted: bool,
    /// [`Change::Put`] creates items. The text describes the form of a name.
    pub create_hint: Option<Text>,
    /// [`Browser::count`] and [`Change::DeleteFolder`] work.
    pub can_delete_folders: bool,
    /// [`Browser::restore`] and its sources work. A protocol has at most one such collection.
    pub can_restore: bool,
    /// All names start with the separator, so a command line may leave it out. Each folder is an item too.
    pub is_rooted: bool,
    /// The word for its top folders, such as "Namespace". The console offers them as a choice, and lists all items below one together.
    pub top_folders: Option<Text>,
    /// The filters of its list.
    pub filters: &'static [Filter],
    /// The field with the time of an item's last change. The list can be sorted by it.
    pub time_field: Option<&'static str>,
    /// A search also reads the texts in the fields. A scan then makes each row, so it reads a third as many.
    pub searches_fields: bool,
    /// All its tasks.
    pub tasks: &'static [Task],
}

impl Collection {
    /// A flat list without values. Others are written as `Collection { has_values: true, ..Collection::new(…) }`.
    #[must_use]
    pub const fn new(name: &'static str, title: Text) -> Collection {
        Collection {
            name,
            title,
            separator: None,
            has_values: false,
            has_history: false,
            lists_deleted: false,
            create_hint: None,
            can_delete_folders: false,
            can_restore: false,
            is_rooted: false,
            top_folders: None,
            filters: &[],
            time_field: None,
            searches_fields: true,
            tasks: &[],
        }
    }
}

/// The user of the console, for one protocol.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Caller {
    /// The address of the user's browser, also behind a trusted proxy. The port is 0 if it is unknown.
    pub address: SocketAddr,
    /// The caller has the admin role `operator`. That replaces a client certificate, but never a protocol's login.
    pub is_operator: bool,
    /// The caller reads as the protocol's administrator, whatever its login is. The only change with it is an operator's [`Browser::restore`].
    pub sees_all: bool,
    /// The caller's last login to this protocol.
    pub login: Option<Login>,
}

impl Caller {
    /// The check of a port that demands client certificates, which a browser does not have.
    ///
    /// # Errors
    /// The port demands them, and the caller is no operator and has no verified login.
    pub fn check_certificate(&self, is_demanded: bool) -> BrowseResult<()> {
        let is_verified = self.login.as_ref().is_some_and(|login| login.is_verified);
        if !is_demanded || self.is_operator || self.sees_all || is_verified {
            return Ok(());
        }
        let message =
            "the protocol's port requires a client certificate: log in, or use the link of `conclave console`";
        Err(BrowseError::new(BrowseErrorKind::LoginNeeded, message))
    }
}

/// The result of a login. The protocol trusts it, so the console keeps it where the user cannot change it.
#[derive(Clone, PartialEq, Eq)]
pub struct Login {
    /// The user's name, for pages and the log.
    pub user: String,
    /// The protocol's own proof of the login. It is a secret.
    pub token: Vec<u8>,
    /// The protocol has compared the password with an account. Otherwise any password passes, and the login only adds an identity
    /// for access lists. Such a login must give no right in the console.
    pub is_verified: bool,
}

impl std::fmt::Debug for Login {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Login").field("user", &self.user).finish_non_exhaustive()
    }
}

/// A change of a collection. If its condition does not hold, it fails with [`BrowseErrorKind::Conflict`] and changes nothing.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Change {
    /// Writes a value. The item keeps its other properties, such as its lease. A restore is a put of an old value.
    Put {
        /// The item.
        name: Vec<u8>,
        /// Its new value.
        value: Vec<u8>,
        /// The [`Entry::version`] that the item must have. With `None` the item must not exist.
        expected: Option<String>,
    },
    /// Deletes an item.
    Delete {
        /// The item.
        name: Vec<u8>,
        /// The [`Entry::version`] that the item must have.
        expected: String,
    },
    /// Deletes all items below a folder.
    DeleteFolder {
        /// The folder, with its separator at the end.
        folder: Vec<u8>,
        /// The result that [`Browser::count`] must have.
        count: u64,
    },
    /// Runs an [`Action`] of an item, or of a row in one of its tables.
    Act {
        /// The item.
        name: Vec<u8>,
        /// See [`Action::name`].
        action: String,
        /// See [`Action::argument`].
        argument: Vec<u8>,
        /// The texts that the user gave for [`Action::inputs`].
        inputs: Vec<(&'static str, String)>,
    },
}
