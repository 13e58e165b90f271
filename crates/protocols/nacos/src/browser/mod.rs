//! Browser of Nacos for the console: its collections, the login, and the kinds of errors.
//!
//! Changes go through the operations of `serve`, so they have the checks and limits of the ports.

mod accounts;
mod configs;
pub(crate) mod file;
mod folder;
mod history;
mod labels;
mod locks;
mod namespaces;
mod naming;
mod naming_tasks;
pub(crate) mod restore;
mod subjects;
mod tasks;
mod tree;

use frontend::BoxFuture;
use frontend::view::browser::deleted::DeletedScan;
use frontend::view::browser::restore::{Moment, Present, Saved, SavedPage, SavedQuery};
use frontend::view::browser::{
    self, BrowseError, BrowseErrorKind, BrowseResult, Change, Collection, Entry, History, HistoryQuery, ItemClients,
    Listing, Login, Query, readable_state,
};
use frontend::view::{Browser, ResourceKind, Text};

use self::accounts::{ROLES, USERS};
pub(crate) use self::labels::{BRIDGE_BROKEN, BRIDGE_REFUSALS, OLD_APPLICATIONS};
pub(crate) use self::labels::{
    CONNECTION_LIMIT, HEALTH_CHECKS_LATE, INSTANCES_HELD, LABELS, LISTENERS_REFUSED, LOCKS_UNSUPPORTED, TOKENS_REFUSED,
};
use crate::auth;
use crate::error::Error;
use crate::serve::{Caller, Shared};
use crate::tables::PROTOCOL;
use crate::tables::accounts::ADMINISTRATOR;

const CONFIGURATIONS: &str = "configurations";
const SERVICES: &str = "services";
const INSTANCES: &str = "instances";
const NAMESPACES: &str = "namespaces";
const LOCKS: &str = "locks";

const COLLECTIONS: &[Collection] = &[
    Collection {
        has_history: true,
        lists_deleted: true,
        can_delete_folders: true,
        can_restore: true,
        create_hint: Some(Text::new(
            "NAMESPACE/GROUP/DATAID, such as public/DEFAULT_GROUP/app.yaml",
            "命名空间/分组/Data ID，例如 public/DEFAULT_GROUP/app.yaml",
        )),
        filters: &[browser::Filter {
            name: "gray",
            title: Text::new("Only gray releases", "仅灰度中"),
            field: Some("variants"),
        }],
        time_field: Some("modified_unix_milliseconds"),
        tasks: tasks::OF_CONFIGURATIONS,
        ..in_folders(CONFIGURATIONS, Text::new("Configurations", "配置列表"))
    },
    Collection {
        filters: naming::FILTERS,
        tasks: &[naming_tasks::EDIT_SERVICE, naming_tasks::EDIT_INSTANCE],
        ..in_folders(SERVICES, Text::new("Services", "服务列表"))
    },
    Collection {
        filters: naming::FILTERS,
        tasks: &[naming_tasks::EDIT_INSTANCE],
        ..in_folders(INSTANCES, Text::new("Instances", "实例列表"))
    },
    Collection { tasks: tasks::OF_NAMESPACES, ..Collection::new(NAMESPACES, Text::new("Namespaces", "命名空间")) },
    Collection::new(LOCKS, Text::new("Locks", "锁")),
    accounts::USER_LIST,
    accounts::ROLE_LIST,
];

/// A collection whose folders are namespaces and groups.
const fn in_folders(name: &'static str, title: Text) -> Collection {
    let top_folders = Some(Text::new("Namespace", "命名空间"));
    Collection { separator: Some(b'/'), has_values: true, top_folders, ..Collection::new(name, title) }
}

impl Browser for Shared {
    fn collections(&self) -> &'static [Collection] {
        COLLECTIONS
    }

    fn has_login(&self) -> bool {
        auth::is_enabled(self)
    }

    fn login<'a>(
        &'a self,
        caller: &'a browser::Caller,
        user: &'a str,
        password: &'a str,
    ) -> BoxFuture<'a, BrowseResult<Login>> {
        Box::pin(async move {
            readable_state(&self.member)?;
            if !self.has_login() {
                return Err(BrowseError::unsupported("login"));
            }
            let login = auth::log_in(self, &anonymous(self, caller), user, password).await;
            let login = login.map_err(|error| match error {
                Error::Denied(_) => login_needed("wrong user name or password"),
                other => other.into(),
            })?;
            Ok(Login { user: user.to_owned(), token: login.token.into_bytes(), is_verified: true })
        })
    }

    fn readable_subjects<'a>(&'a self, caller: &'a browser::Caller) -> BrowseResult<browser::SubjectTest<'a>> {
        Ok(subjects::readable(&identify(self, caller)?))
    }

    fn list(&self, caller: &browser::Caller, collection: &str, query: &Query) -> BrowseResult<Listing> {
        let caller = identify(self, caller)?;
        let view = caller.member.view();
        let user = caller.user.as_deref();
        match collection {
            CONFIGURATIONS => Ok(configs::list(&view, user, query)),
            SERVICES => Ok(naming::list_services(&view, user, query)),
            INSTANCES => Ok(naming::list_instances(&view, user, query)),
            NAMESPACES => namespaces::list(self, &caller, query),
            LOCKS => locks::list(self, &caller, query),
            USERS | ROLES => accounts::list(self, &caller, collection, query),
            _ => Err(BrowseError::not_found("collection")),
        }
    }

    fn kinds(&self) -> &'static [ResourceKind] {
        &[
            ResourceKind { name: "configurations", about: "configurations with their MD5 and variants" },
            ResourceKind { name: "listeners", about: "listeners on this member, with the MD5 that each one has" },
            ResourceKind { name: "services", about: "services with the numbers of their instances" },
            ResourceKind { name: "instances", about: "instances of all services, with their health" },
            ResourceKind { name: "locks", about: "held locks with their fencing tokens" },
        ]
    }

    fn list_all(&self, kind: &str, query: &Query) -> Listing {
        let view = self.member.view();
        match kind {
            CONFIGURATIONS => configs::list(&view, None, query),
            "listeners" => configs::list_listeners(self, &view, query),
            SERVICES => naming::list_services(&view, None, query),
            INSTANCES => naming::list_instances(&view, None, query),
            LOCKS => locks::list_all(&view, query),
            _ => Listing::default(),
        }
    }

    fn read(&self, caller: &browser::Caller, collection: &str, name: &[u8]) -> BrowseResult<Entry> {
        let caller = identify(self, caller)?;
        match collection {
            CONFIGURATIONS => configs::read(self, &caller, name),
            SERVICES => naming::read_service(self, &caller, name),
            INSTANCES => naming::read_instance(self, &caller, name),
            NAMESPACES => namespaces::read(self, &caller, name),
            LOCKS => locks::read(self, &caller, name),
            USERS | ROLES => accounts::read(self, &caller, collection, name),
            _ => Err(BrowseError::not_found("collection")),
        }
    }

    fn new_item(&self, caller: &browser::Caller, collection: &str, name: &[u8]) -> BrowseResult<Entry> {
        let is_known = collection == CONFIGURATIONS && identify(self, caller).is_ok();
        let entry = if is_known { configs::new_item(&self.member.view(), name) } else { Entry::default() };
        Ok(Entry { subject: subjects::of_item(collection, name), ..entry })
    }

    fn check_put(&self, caller: &browser::Caller, collection: &str, name: &[u8], value: &[u8]) -> BrowseResult<()> {
        if collection != CONFIGURATIONS {
            return Err(BrowseError::unsupported_in(COLLECTIONS, collection, "this change"));
        }
        configs::check_put(self, &identify(self, caller)?, name, value)
    }

    fn put_with_type<'a>(
        &'a self,
        caller: &'a browser::Caller,
        collection: &'a str,
        put: Change,
        value_type: Option<String>,
    ) -> BoxFuture<'a, BrowseResult<()>> {
        match (collection, put) {
            (CONFIGURATIONS, Change::Put { name, value, expected }) => Box::pin(async move {
                configs::put(self, &identify(self, caller)?, &name, value, expected, value_type).await
            }),
            (_, other) => self.change(caller, collection, other),
        }
    }

    fn display_name(&self, caller: &browser::Caller, _collection: &str, folder: &[u8]) -> Option<String> {
        let id = std::str::from_utf8(folder).ok()?.strip_suffix('/')?;
        namespaces::display_name(&identify(self, caller).ok()?.member.view(), id)
    }

    fn clients_of(&self, collection: &str, name: &[u8]) -> ItemClients {
        let clients = match collection {
            CONFIGURATIONS => configs::listeners(self, name),
            SERVICES => naming::subscribers(self, name),
            _ => None,
        };
        clients.unwrap_or_default()
    }

    fn ending_effect(&self) -> Option<Text> {
        Some(naming::ENDING_EFFECT)
    }

    fn held_by(&self, connection: &node::Meter) -> frontend::view::Fields {
        naming::held_by_connection(self, connection.id)
    }

    fn history(&self, caller: &browser::Caller, collection: &str, query: &HistoryQuery) -> BrowseResult<History> {
        let caller = identify(self, caller)?;
        if collection != CONFIGURATIONS {
            return Err(BrowseError::unsupported_in(COLLECTIONS, collection, "history"));
        }
        let (key, variant) = configs::readable(self, &caller, &query.name)?;
        history::page(&caller.member.view(), &key, &variant, query)
    }

    fn saved(&self, caller: &browser::Caller, moment: Moment, query: &SavedQuery) -> BrowseResult<SavedPage> {
        restore::from_history(self, &identify(self, caller)?, moment, query)
    }

    fn current(&self, caller: &browser::Caller, query: &SavedQuery) -> BrowseResult<SavedPage> {
        restore::current(self, &identify(self, caller)?, query)
    }

    fn deleted(&self, caller: &browser::Caller, query: &SavedQuery, scan: &mut DeletedScan) -> BrowseResult<()> {
        restore::deleted(self, &identify(self, caller)?, query, scan)
    }

    fn count(&self, caller: &browser::Caller, collection: &str, folder: &[u8]) -> BrowseResult<u64> {
        let caller = identify(self, caller)?;
        if collection != CONFIGURATIONS {
            return Err(BrowseError::unsupported_in(COLLECTIONS, collection, "deleting a folder"));
        }
        Ok(folder::keys(self, &caller, folder)?.len() as u64)
    }

    fn compare(&self, caller: &browser::Caller, items: &[Saved]) -> BrowseResult<Vec<Present>> {
        let caller = identify(self, caller)?;
        items.iter().map(|item| restore::compare(self, &caller, item)).collect()
    }

    fn restore<'a>(&'a self, caller: &'a browser::Caller, items: &'a [Saved]) -> BoxFuture<'a, BrowseResult<usize>> {
        Box::pin(async move { restore::write(self, &identify(self, caller)?, &items[0]).await.map(|()| 1) })
    }

    fn may_open(&self, caller: &browser::Caller, collection: &str) -> bool {
        collection != ROLES || identify(self, caller).is_ok_and(|caller| accounts::limited_user(&caller).is_none())
    }

    fn folder(&self, caller: &browser::Caller, collection: &str, folder: &[u8]) -> BrowseResult<browser::Folder> {
        let caller = identify(self, caller)?;
        match collection {
            CONFIGURATIONS | NAMESPACES => Ok(tasks::folder(&caller.member.view(), &caller, collection, folder)),
            SERVICES | INSTANCES => {
                let id = std::str::from_utf8(folder).ok().and_then(|folder| folder.split('/').next());
                let notices = namespaces::unknown_notices(&caller.member.view(), id.unwrap_or_default());
                Ok(browser::Folder { notices, ..browser::Folder::default() })
            }
            USERS | ROLES => Ok(accounts::folder(&caller, collection)),
            _ => Ok(browser::Folder::default()),
        }
    }

    fn inputs(
        &self,
        caller: &browser::Caller,
        collection: &str,
        request: &browser::TaskRequest,
    ) -> BrowseResult<Vec<browser::Input>> {
        let caller = identify(self, caller)?;
        match collection {
            CONFIGURATIONS | NAMESPACES => tasks::inputs(self, &caller, request),
            SERVICES | INSTANCES => naming_tasks::inputs(self, &caller, collection, request),
            USERS | ROLES => accounts::inputs(self, &caller, collection, request),
            _ => Err(BrowseError::not_found("task")),
        }
    }

    fn preview(
        &self,
        caller: &browser::Caller,
        collection: &str,
        request: &browser::TaskRequest,
    ) -> BrowseResult<browser::Preview> {
        let caller = identify(self, caller)?;
        match collection {
            CONFIGURATIONS | NAMESPACES => tasks::preview(self, &caller, request),
            SERVICES | INSTANCES => naming_tasks::preview(self, &caller, collection, request),
            USERS | ROLES => accounts::preview(self, &caller, collection, request),
            _ => Err(BrowseError::not_found("task")),
        }
    }

    fn run<'a>(
        &'a self,
        caller: &'a browser::Caller,
        collection: &'a str,
        request: browser::TaskRequest,
    ) -> BoxFuture<'a, BrowseResult<browser::TaskResult>> {
        Box::pin(async move {
            let caller = identify(self, caller)?;
            match collection {
                CONFIGURATIONS | NAMESPACES => tasks::run(self, &caller, request).await,
                SERVICES | INSTANCES => naming_tasks::run(self, &caller, collection, &request).await,
                USERS | ROLES => accounts::run(self, &caller, collection, &request).await,
                _ => Err(BrowseError::not_found("task")),
            }
        })
    }

    fn change<'a>(
        &'a self,
        caller: &'a browser::Caller,
        collection: &'a str,
        change: Change,
    ) -> BoxFuture<'a, BrowseResult<()>> {
        Box::pin(async move {
            let caller = identify(self, caller)?;
            match (collection, change) {
                (CONFIGURATIONS, Change::Put { name, value, expected }) => {
                    configs::put(self, &caller, &name, value, expected, None).await
                }
                (CONFIGURATIONS, Change::Delete { name, expected }) => {
                    configs::delete(self, &caller, &name, &expected).await
                }
                (CONFIGURATIONS, Change::DeleteFolder { folder, count }) => {
                    folder::delete(self, &caller, &folder, count).await
                }
                (SERVICES, Change::Act { name, action, argument, .. }) => {
                    naming::act_in_service(self, &caller, &name, &action, &argument).await
                }
                (INSTANCES, Change::Act { name, action, inputs, .. }) => {
                    naming::act(self, &caller, &name, &action, &inputs).await
                }
                (_, Change::Act { .. }) => Err(BrowseError::not_found("action")),
                _ => Err(BrowseError::unsupported_in(COLLECTIONS, collection, "this change")),
            }
        })
    }
}

fn anonymous(shared: &Shared, caller: &browser::Caller) -> Caller {
    Caller::new(shared.member.connection(PROTOCOL), caller.address)
}

/// The console's user as a client of Nacos. It has a user if and only if authentication is on.
fn identify(shared: &Shared, caller: &browser::Caller) -> BrowseResult<Caller> {
    // The last snapshot may lack the administrator, and authentication would then be off.
    readable_state(&shared.member)?;
    if !auth::is_enabled(shared) {
        // A login from before cannot be checked, so it replaces no certificate.
        let without_login = browser::Caller { login: None, ..*caller };
        without_login.check_certificate(shared.settings.listener.demands_certificates())?;
        return Ok(anonymous(shared, caller));
    }
    if caller.sees_all {
        return Ok(Caller { user: Some(ADMINISTRATOR.into()), ..anonymous(shared, caller) });
    }
    let login = caller.login.as_ref().ok_or_else(|| login_needed("authentication is on: log in as a user of Nacos"))?;
    let user = auth::user_of_own_token(shared, &String::from_utf8_lossy(&login.token));
    let user = user.map_err(|error| login_needed(&format!("{error} Log in again")))?;
    Ok(Caller { user: Some(user), ..anonymous(shared, caller) })
}

fn login_needed(message: &str) -> BrowseError {
    BrowseError::new(BrowseErrorKind::LoginNeeded, message)
}

/// The namespace, the group and the rest of a name.
fn split(name: &[u8]) -> Option<[&str; 3]> {
    let mut parts = std::str::from_utf8(name).ok()?.splitn(3, '/');
    Some([parts.next()?, parts.next()?, parts.next()?])
}

/// The value of a field that may be empty.
fn optional(text: &str) -> Option<&str> {
    (!text.is_empty()).then_some(text)
}

impl From<Error> for BrowseError {
    fn from(error: Error) -> BrowseError {
        let kind = match &error {
            Error::Failed(failure) => return failure.clone().into(),
            Error::Missing(_) | Error::Invalid(_) | Error::Unparsable(_) | Error::NoHandler(_) => {
                BrowseErrorKind::Invalid
            }
            Error::ByLimit(_, error) => return error.as_ref().clone().into(),
            Error::TooLarge(_) => BrowseErrorKind::TooLarge,
            Error::Denied(_) => BrowseErrorKind::NotAllowed,
            Error::NoConfig
            | Error::NotFound(_)
            | Error::NoInstance(_)
            | Error::NoService(_)
            | Error::NoNamespace(_) => BrowseErrorKind::NotFound,
            Error::Conflict(_) | Error::ServiceExists(_) | Error::ServiceNotEmpty(_) => BrowseErrorKind::Conflict,
            Error::OverLimit(_) | Error::Unavailable(_) | Error::Unregistered(_) | Error::Internal(_) => {
                BrowseErrorKind::Unavailable
            }
        };
        BrowseError::new(kind, error)
    }
}
