//! The browser of etcd for the console: its collections, the login, and the checks before each read.
//!
//! A login is etcd's own token, so it has the user's rights, and ends as a client's does.

mod accounts;
mod administration;
mod changes;
mod error;
mod keys;
pub(crate) mod labels;
mod leases;
pub(crate) mod restore;
mod watchers;

use std::sync::Arc;

use bytes::Bytes;
use frontend::BoxFuture;
use frontend::view::browser::deleted::DeletedScan;
use frontend::view::browser::restore::{Moment, Present, Saved, SavedPage, SavedQuery};
use frontend::view::browser::{
    BrowseError, BrowseErrorKind, BrowseResult, Browser, Caller, Change, Collection, Entry, Folder, History,
    HistoryQuery, Input, Listing, Login, Preview, Query, SubjectTest, TaskRequest, TaskResult, readable_state,
};
use frontend::view::{ResourceKind, Text};
use node::View;
use tonic::Request;

use crate::auth::accounts::{ROLE, USER, enabled};
use crate::auth::permit::Access;
use crate::auth::{self, permit};
use crate::local::prefix_end;
use crate::prepare::alarms;
use crate::serve::{Credentials, Shared};
use crate::wire::etcdserverpb::AuthenticateRequest;
use crate::wire::etcdserverpb::auth_server::Auth as _;

/// The end of a folder of keys. etcd has no folders, but its users write keys like paths.
const SEPARATOR: u8 = b'/';

pub(crate) const KEYS: &str = "keys";
const LEASES: &str = "leases";
const WATCHERS: &str = "watchers";
const USERS: &str = "users";
const ROLES: &str = "roles";

const COLLECTIONS: &[Collection] = &[
    Collection {
        separator: Some(SEPARATOR),
        has_values: true,
        has_history: true,
        lists_deleted: true,
        create_hint: Some(Text::new("Any key, such as /app/settings", "任意键，例如 /app/settings")),
        can_delete_folders: true,
        can_restore: true,
        time_field: Some("changed_unix_milliseconds"),
        searches_fields: false,
        ..Collection::new(KEYS, labels::KEYS)
    },
    Collection::new(LEASES, labels::LEASES),
    Collection::new(WATCHERS, labels::WATCHERS),
    Collection { tasks: administration::OF_USERS, ..Collection::new(USERS, labels::USERS) },
    Collection { tasks: administration::OF_ROLES, ..Collection::new(ROLES, labels::ROLES) },
];

/// The browser of one member.
pub(crate) struct EtcdBrowser(pub(crate) Shared);

/// One state, and an authenticated caller that reads it.
struct Reader<'a> {
    shared: &'a Shared,
    state: Arc<View>,
    caller: auth::Caller,
    /// Every caller is root while authentication is off.
    is_root: bool,
}

impl Reader<'_> {
    /// A page of a collection other than the keys.
    fn list(&self, collection: &str, query: &Query) -> Listing {
        match collection {
            LEASES => leases::list(self, query),
            WATCHERS => watchers::list(self, query),
            USERS => accounts::list(self, USER, query),
            ROLES => accounts::list(self, ROLE, query),
            _ => Listing::default(),
        }
    }
}

impl EtcdBrowser {
    /// The credentials of a caller that the port would accept.
    fn credentials(&self, caller: &Caller) -> BrowseResult<Credentials> {
        // A login from before `etcdctl auth disable` cannot be checked, so it replaces no certificate.
        let login = caller.login.clone().filter(|_| self.has_login());
        let caller = Caller { login, ..*caller };
        caller.check_certificate(self.0.options.listener.demands_certificates())?;
        match caller.login {
            Some(login) => Ok(Credentials::of_token(&login.token)?),
            None => Ok(Credentials::default()),
        }
    }

    /// Refuses what a serializable read on the port refuses.
    fn reader(&self, caller: &Caller) -> BrowseResult<Reader<'_>> {
        let state = readable_state(&self.0.handle)?;
        let caller = if caller.sees_all {
            auth::Caller { user: auth::ROOT.to_owned(), ..auth::Caller::anonymous() }
        } else {
            self.0.identify(&self.credentials(caller)?)?
        };
        permit::authenticated(&state, &caller)?;
        Ok(Reader { shared: &self.0, is_root: permit::root(&state, &caller).is_ok(), state, caller })
    }

    /// The same for an operation that only keys have.
    fn key_reader(&self, caller: &Caller, collection: &str, operation: &str) -> BrowseResult<Reader<'_>> {
        if collection != KEYS {
            return Err(BrowseError::unsupported_in(COLLECTIONS, collection, operation));
        }
        let reader = self.reader(caller)?;
        alarms::admit_read(&reader.state)?;
        Ok(reader)
    }
}

impl Browser for EtcdBrowser {
    fn collections(&self) -> &'static [Collection] {
        COLLECTIONS
    }

    fn has_login(&self) -> bool {
        enabled(&self.0.handle.view())
    }

    fn login<'a>(&'a self, _: &'a Caller, user: &'a str, password: &'a str) -> BoxFuture<'a, BrowseResult<Login>> {
        Box::pin(async move {
            let request = Request::new(AuthenticateRequest { name: user.to_owned(), password: password.to_owned() });
            let response = self.0.authenticate(request).await.map_err(|status| error::of_read(&status))?;
            Ok(Login { user: user.to_owned(), token: response.into_inner().token.into_bytes(), is_verified: true })
        })
    }

    fn list(&self, caller: &Caller, collection: &str, query: &Query) -> BrowseResult<Listing> {
        match collection {
            KEYS => keys::list(&self.key_reader(caller, collection, "listing")?, query),
            LEASES | WATCHERS | USERS | ROLES => Ok(self.reader(caller)?.list(collection, query)),
            _ => Err(BrowseError::not_found("collection")),
        }
    }

    fn readable_subjects<'a>(&'a self, caller: &'a Caller) -> BrowseResult<SubjectTest<'a>> {
        // The record of a lease names its first key, which only root is sure to be allowed to read.
        let is_root = self.reader(caller)?.is_root;
        Ok(Box::new(move |_| is_root))
    }

    fn kinds(&self) -> &'static [ResourceKind] {
        &[
            ResourceKind { name: "keys", about: "keys with their revisions, sizes and leases" },
            ResourceKind { name: "leases", about: "leases with their TTLs and numbers of keys" },
            ResourceKind { name: "users", about: "users with their roles" },
            ResourceKind { name: "roles", about: "roles with their permissions" },
            ResourceKind { name: "watchers", about: "open watches on this member, with their ranges and clients" },
        ]
    }

    fn list_all(&self, kind: &str, query: &Query) -> Listing {
        let reader =
            Reader { shared: &self.0, state: self.0.handle.view(), caller: auth::Caller::default(), is_root: true };
        if kind == KEYS { keys::list_all(&reader.state, query) } else { reader.list(kind, query) }
    }

    fn read(&self, caller: &Caller, collection: &str, name: &[u8]) -> BrowseResult<Entry> {
        match collection {
            KEYS => keys::read(&self.key_reader(caller, collection, "reading")?, name),
            LEASES => leases::read(&self.reader(caller)?, name),
            WATCHERS => watchers::read(&self.reader(caller)?, name),
            USERS => accounts::read(&self.reader(caller)?, USER, name),
            ROLES => accounts::read(&self.reader(caller)?, ROLE, name),
            _ => Err(BrowseError::not_found("collection")),
        }
    }

    fn check_put(&self, caller: &Caller, collection: &str, name: &[u8], _: &[u8]) -> BrowseResult<()> {
        let reader = self.key_reader(caller, collection, "this change")?;
        if name.is_empty() {
            return Err(crate::error::Refusal::EmptyKey.into());
        }
        // The comparison of the version reads the key.
        for access in [Access::Read, Access::Write] {
            permit::keys(&reader.state, &reader.caller, name, &[], access)?;
        }
        Ok(())
    }

    fn check_folder(&self, caller: &Caller, collection: &str, folder: &[u8]) -> BrowseResult<()> {
        let reader = self.key_reader(caller, collection, "checking a folder")?;
        let start = Bytes::copy_from_slice(folder);
        let end = prefix_end(folder);
        Ok(permit::keys(&reader.state, &reader.caller, &start, &end, Access::Read)?)
    }

    fn ending_effect(&self) -> Option<Text> {
        Some(Text::new(
            "Leases and their keys stay if the client connects again and renews them within their TTL.",
            "若客户端在 TTL 内重新连接并续约，租约及其键会保留。",
        ))
    }

    fn history(&self, caller: &Caller, collection: &str, query: &HistoryQuery) -> BrowseResult<History> {
        keys::history(&self.key_reader(caller, collection, "history")?, query)
    }

    fn count(&self, caller: &Caller, collection: &str, folder: &[u8]) -> BrowseResult<u64> {
        let reader = self.key_reader(caller, collection, "deleting a folder")?;
        changes::count(&reader.state, &reader.caller, folder)
    }

    fn saved(&self, caller: &Caller, moment: Moment, query: &SavedQuery) -> BrowseResult<SavedPage> {
        restore::from_history(&self.key_reader(caller, KEYS, "restoring")?, moment, query)
    }

    fn current(&self, caller: &Caller, query: &SavedQuery) -> BrowseResult<SavedPage> {
        restore::current(&self.key_reader(caller, KEYS, "exporting")?, query)
    }

    fn deleted(&self, caller: &Caller, query: &SavedQuery, scan: &mut DeletedScan) -> BrowseResult<()> {
        restore::deleted(&self.key_reader(caller, KEYS, "restoring")?, query, scan)
    }

    fn compare(&self, caller: &Caller, items: &[Saved]) -> BrowseResult<Vec<Present>> {
        let reader = self.key_reader(caller, KEYS, "restoring")?;
        items.iter().map(|item| restore::compare(&reader, item)).collect()
    }

    fn restore<'a>(&'a self, caller: &'a Caller, items: &'a [Saved]) -> BoxFuture<'a, BrowseResult<usize>> {
        Box::pin(async move {
            let credentials = if caller.sees_all { Credentials::of_root() } else { self.credentials(caller)? };
            restore::write(&self.0, &credentials, items).await
        })
    }

    fn folder(&self, caller: &Caller, collection: &str, folder: &[u8]) -> BrowseResult<Folder> {
        match collection {
            KEYS => {
                let reader = self.reader(caller)?;
                let writable = permit::allowed(&reader.state, &reader.caller, folder, Access::Write)?;
                Ok(Folder { is_read_only: writable.is_empty(), ..Folder::default() })
            }
            USERS | ROLES => Ok(administration::folder(&self.reader(caller)?, collection)),
            _ => Ok(Folder::default()),
        }
    }

    fn inputs(&self, caller: &Caller, collection: &str, request: &TaskRequest) -> BrowseResult<Vec<Input>> {
        administration::inputs(&self.reader(caller)?, collection, request)
    }

    fn preview(&self, caller: &Caller, collection: &str, request: &TaskRequest) -> BrowseResult<Preview> {
        administration::preview(&self.reader(caller)?, collection, request)
    }

    fn run<'a>(
        &'a self,
        caller: &'a Caller,
        collection: &'a str,
        request: TaskRequest,
    ) -> BoxFuture<'a, BrowseResult<TaskResult>> {
        Box::pin(async move { administration::run(self.reader(caller)?, collection, &request).await })
    }

    fn change<'a>(
        &'a self,
        caller: &'a Caller,
        collection: &'a str,
        change: Change,
    ) -> BoxFuture<'a, BrowseResult<()>> {
        Box::pin(async move {
            // The rights are checked against a state that a leader has confirmed.
            self.0.handle.caught_up().await.map_err(|why| BrowseError::new(BrowseErrorKind::NoLeader, why))?;
            let credentials = self.credentials(caller)?;
            match (collection, change) {
                (KEYS, change) => changes::change_keys(&self.0, &credentials, change).await,
                (LEASES, Change::Act { name, action, .. }) => {
                    leases::act(&self.0, &credentials, caller.address, &name, &action).await
                }
                _ => Err(BrowseError::unsupported_in(COLLECTIONS, collection, "this change")),
            }
        })
    }
}
