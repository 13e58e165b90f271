//! Browser of Eureka for the console: its collection, the login, and the kinds of errors.
//!
//! An application is an item, and the folder of its instances: `APP/ID`. Metadata may hold secrets, so they are the value of
//! an instance, as JSON.

mod actions;
mod labels;
mod read;

use std::future::ready;
use std::sync::Arc;

use frontend::BoxFuture;
use frontend::view::browser::{
    BrowseError, BrowseErrorKind, BrowseResult, Caller, Change, Collection, Entry, Filter, Listing, Login, Query,
    SubjectTest, readable_state,
};
use frontend::view::{Browser, ResourceKind, Text};
use node::View;

pub(crate) use self::labels::{
    APPLICATIONS_ON_OLD_SERVERS, CONNECTION_LIMIT, INSTANCES_DIFFER, INSTANCES_HELD, LABELS, MEMBERS_WITHOUT_PEERS,
    PEERS_NOT_SENDING, PEERS_UNREACHABLE, PENDING_LIMIT,
};
use crate::error::Error;
use crate::serve::Shared;

const APPLICATIONS: &str = "applications";

const COLLECTIONS: &[Collection] = &[Collection {
    separator: Some(b'/'),
    has_values: true,
    filters: &[Filter { name: "unhealthy", title: Text::new("Only unhealthy", "仅不健康"), field: None }],
    ..Collection::new(APPLICATIONS, Text::new("Applications", "应用列表"))
}];

impl Browser for Shared {
    fn collections(&self) -> &'static [Collection] {
        COLLECTIONS
    }

    fn has_login(&self) -> bool {
        self.auth.is_required()
    }

    fn login<'a>(&'a self, _: &'a Caller, user: &'a str, password: &'a str) -> BoxFuture<'a, BrowseResult<Login>> {
        Box::pin(ready(self.auth.login(user, password)))
    }

    fn readable_subjects<'a>(&'a self, caller: &'a Caller) -> BrowseResult<SubjectTest<'a>> {
        admit(self, caller, APPLICATIONS)?;
        // Nacos shares the log, and its other namespaces and groups are not Eureka's.
        let scope = format!("{}/{}/", self.scope.namespace, self.scope.group);
        Ok(Box::new(move |subject| {
            let address = subject.strip_prefix("instance/").or_else(|| subject.strip_prefix("service/"));
            address.is_none_or(|address| address.starts_with(&scope))
        }))
    }

    fn list(&self, caller: &Caller, collection: &str, query: &Query) -> BrowseResult<Listing> {
        let view = admit(self, caller, collection)?;
        Ok(read::list(&view, &self.scope, query))
    }

    fn kinds(&self) -> &'static [ResourceKind] {
        &[
            ResourceKind { name: "applications", about: "applications with the numbers of their instances" },
            ResourceKind { name: "instances", about: "instances of all applications, with their status" },
        ]
    }

    fn list_all(&self, kind: &str, query: &Query) -> Listing {
        read::list_all(&self.member.view(), &self.scope, kind, query)
    }

    fn read(&self, caller: &Caller, collection: &str, name: &[u8]) -> BrowseResult<Entry> {
        let view = admit(self, caller, collection)?;
        read::item(&view, &self.scope, name).ok_or_else(|| BrowseError::not_found("application or instance"))
    }

    fn change<'a>(
        &'a self,
        caller: &'a Caller,
        collection: &'a str,
        change: Change,
    ) -> BoxFuture<'a, BrowseResult<()>> {
        Box::pin(async move {
            admit(self, caller, collection)?;
            match change {
                Change::Act { name, action, argument, .. } => {
                    actions::run(self, caller, &name, &action, &argument).await
                }
                _ => Err(BrowseError::unsupported("this change")),
            }
        })
    }
}

/// The state to read, for a caller that the port would serve. Eureka's one user may read and change everything.
fn admit(shared: &Shared, caller: &Caller, collection: &str) -> BrowseResult<Arc<View>> {
    shared.auth.admit(caller)?;
    caller.check_certificate(shared.settings.listener.demands_certificates())?;
    if collection == APPLICATIONS { readable_state(&shared.member) } else { Err(BrowseError::not_found("collection")) }
}

impl From<Error> for BrowseError {
    fn from(error: Error) -> BrowseError {
        let kind = match &error {
            Error::Failed(failure) => return failure.clone().into(),
            Error::Invalid(_) | Error::WrongMethod(_) | Error::Incomplete(_) | Error::UnsupportedType => {
                BrowseErrorKind::Invalid
            }
            Error::ByLimit(_, error) => return error.as_ref().clone().into(),
            Error::Unauthorized => BrowseErrorKind::LoginNeeded,
            Error::NotFound(_) => BrowseErrorKind::NotFound,
            Error::TooLarge(_) | Error::OverLimit(_) => BrowseErrorKind::TooLarge,
            Error::Unavailable(_) | Error::Loop | Error::Internal(_) => BrowseErrorKind::Unavailable,
        };
        BrowseError::new(kind, error)
    }
}
