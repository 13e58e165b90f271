//! Operations on namespaces, for all versions of the HTTP API.
//!
//! As in Nacos, clients may use a namespace that nobody created, and its configurations stay when it is removed.

use state::State;

use super::config::{check_namespace, count, newest_view, submit};
use super::{Caller, Shared};
use crate::auth::{Action, Resource, authorize};
use crate::command::{Kind, PutNamespace, Verdict};
use crate::error::Error;
use crate::tables::namespaces::{Description, PUBLIC, stored_id};
use crate::tables::{NAMESPACES, decode};

#[derive(Clone, Debug)]
pub(crate) struct Namespace {
    /// Empty for the public namespace.
    pub(crate) id: String,
    pub(crate) name: String,
    pub(crate) description: String,
    pub(crate) config_count: usize,
}

impl Namespace {
    fn new(state: &State, id: &str, Description { name, description }: Description) -> Namespace {
        Namespace { id: id.to_owned(), name, description, config_count: count(state, id, None) }
    }

    fn public(state: &State) -> Namespace {
        Namespace::new(state, "", Description { name: PUBLIC.to_owned(), description: String::new() })
    }
}

/// The public namespace, and then the others by their IDs.
pub(crate) async fn list(shared: &Shared, caller: &Caller) -> Result<Vec<Namespace>, Error> {
    authorize(shared, caller, Action::Read, Resource::Any)?;
    let view = newest_view(shared).await;
    let _charge =
        caller.member.share().try_reserve(usize::try_from(view.table_bytes(NAMESPACES)).unwrap_or(usize::MAX))?;
    let mut rows = view.prefix(NAMESPACES, b"");
    let mut namespaces = vec![Namespace::public(&view)];
    while let Some((id, row)) = rows.next() {
        namespaces.push(Namespace::new(&view, &String::from_utf8_lossy(id), decode(row)));
    }
    Ok(namespaces)
}

pub(crate) async fn get(shared: &Shared, caller: &Caller, id: &str) -> Result<Option<Namespace>, Error> {
    authorize(shared, caller, Action::Read, Resource::Any)?;
    let view = newest_view(shared).await;
    Ok(match stored_id(id) {
        "" => Some(Namespace::public(&view)),
        id => view.get(NAMESPACES, id.as_bytes()).map(|row| Namespace::new(&view, id, decode(row))),
    })
}

/// Returns false if the namespace exists. Without an ID it gets a random one.
pub(crate) async fn create(
    shared: &Shared,
    caller: &Caller,
    id: &str,
    name: &str,
    description: &str,
) -> Result<bool, Error> {
    let put = checked(shared, caller, id.trim(), name, description)?;
    if put.id == PUBLIC {
        return Ok(false);
    }
    let limit = put.max_namespaces;
    match submit(caller, Kind::CreateNamespace(put)).await?.verdict() {
        Verdict::TooMany => {
            Err(Error::OverLimit(format!("too many namespaces: the limit is nacos.max_namespaces = {limit}"))
                .by_limit("nacos.max_namespaces"))
        }
        verdict => Ok(verdict == Verdict::Done),
    }
}

/// Returns false if the namespace does not exist, or is the public one.
pub(crate) async fn update(
    shared: &Shared,
    caller: &Caller,
    id: &str,
    name: &str,
    description: &str,
) -> Result<bool, Error> {
    let put = checked(shared, caller, id, name, description)?;
    Ok(submit(caller, Kind::UpdateNamespace(put)).await?.verdict() == Verdict::Done)
}

/// Removes a namespace, if it exists. The public one stays.
pub(crate) async fn remove(shared: &Shared, caller: &Caller, id: &str) -> Result<(), Error> {
    authorize(shared, caller, Action::Write, Resource::Admin)?;
    check_namespace(id)?;
    submit(caller, Kind::RemoveNamespace(id.to_owned())).await?;
    Ok(())
}

/// Checks the right, the ID and the texts.
pub(crate) fn checked(
    shared: &Shared,
    caller: &Caller,
    id: &str,
    name: &str,
    description: &str,
) -> Result<PutNamespace, Error> {
    authorize(shared, caller, Action::Write, Resource::Admin)?;
    check_namespace(id)?;
    if name.trim().is_empty() {
        return Err(Error::Missing("namespaceName"));
    }

    let bytes = name.len() + description.len();
    let limit = shared.settings.config.max_details_bytes;
    if bytes > limit {
        return Err(Error::TooLarge(format!(
            "the name and the description have {bytes} bytes: the limit is nacos.max_details_bytes = {limit}"
        ))
        .by_limit("nacos.max_details_bytes"));
    }

    Ok(PutNamespace {
        id: id.to_owned(),
        description: Description { name: name.to_owned(), description: description.to_owned() },
        max_namespaces: shared.settings.config.max_namespaces as u64,
    })
}
