//! The route of `conclave data`. Each request gets a session of its own, and then passes the checks, calls and audit lines of the pages.

pub mod messages;
mod undo;

use std::sync::Arc;

use axum::Router;
use axum::body::to_bytes;
use axum::extract::{Request as HttpRequest, State};
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Json, Response};
use axum::routing::post;
use frontend::security::audit::{Kind as AuditKind, Outcome};
use frontend::view::Binary;
use frontend::view::browser::restore::{SavedQuery, Selection};
use frontend::view::browser::{
    BrowseError, BrowseErrorKind, Change, Grouping, HistoryQuery, Listing, Query, Row, RowKind,
};

use self::messages::{Item, Kind, Operation, Page, Request, Version};
use super::place::{Place, meaning};
use crate::query::Link;
use crate::words::Language;
use crate::{Console, Context, Refusal, html, login};

/// The rows of a page of a list, and the versions of a page of a history.
const ROWS_MAX: usize = 1000;
/// A put compares the version that it has read. Other writers of the item may come between the two this often.
const PUT_ATTEMPTS: usize = 8;

/// A status and a sentence. 401 asks for a login to the protocol. After 503 nothing has changed, and after 504 it may have.
struct Failure(StatusCode, String);

type Reply = Result<Response, Failure>;

impl From<BrowseError> for Failure {
    fn from(error: BrowseError) -> Failure {
        let needs_login = error.kind == BrowseErrorKind::LoginNeeded;
        Failure(if needs_login { StatusCode::UNAUTHORIZED } else { meaning(error.kind).0 }, error.message)
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Failure {
        match refusal {
            Refusal::LoginNeeded { .. } | Refusal::NoPermission { .. } => {
                let text = "permission denied: use --config FILE on a member's machine, --data DIR for `conclave dev`, or \
                     --credentials FILE of an operator";
                Failure(StatusCode::FORBIDDEN, text.to_owned())
            }
            Refusal::ReadOnly => {
                Failure(StatusCode::FORBIDDEN, "console.mode is \"see\", which allows no change".into())
            }
            Refusal::Missing(name) => Failure(StatusCode::BAD_REQUEST, format!("missing {name}")),
            Refusal::Failed { status, sentence } => Failure(status, sentence),
            Refusal::Unavailable(reason) => Failure(reason.status(), reason.to_string()),
            Refusal::Starting => Failure(StatusCode::SERVICE_UNAVAILABLE, "the member still reads its log".to_owned()),
        }
    }
}

pub(crate) fn route(console: &Arc<Console>) -> Router {
    Router::new().route(messages::PATH, post(answer)).with_state(Arc::clone(console))
}

async fn answer(State(console): State<Arc<Console>>, request: HttpRequest) -> Response {
    let (head, body) = request.into_parts();
    let Some(caller) = head.extensions.get::<admin::Caller>().cloned() else {
        return StatusCode::NOT_FOUND.into_response();
    };
    // The admin address has read the body, within the limit for the caller's role.
    let Ok(body) = to_bytes(body, usize::MAX).await else {
        let text =
            format!("the request is too large: the limit is {} bytes\n", console.admin.body_bytes_max(caller.role));
        return (StatusCode::PAYLOAD_TOO_LARGE, text).into_response();
    };
    let request: Request = match serde_json::from_slice(&body) {
        Ok(request) => request,
        Err(error) => return (StatusCode::BAD_REQUEST, format!("invalid request: {error}\n")).into_response(),
    };

    // No cookie and no header of a proxy counts here.
    let mut context = Context { session: None, language: Language::English, ..Context::new(console, "data", head) };
    match serve(&mut context, &caller, request).await {
        Ok(response) => response,
        Err(Failure(status, sentence)) => {
            if matches!(status, StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN) {
                context.audit(AuditKind::Refusal).operation(&format!("POST {}", messages::PATH)).end(Outcome::Denied);
            }
            (status, format!("{sentence}\n")).into_response()
        }
    }
}

async fn serve(context: &mut Context, caller: &admin::Caller, request: Request) -> Reply {
    let Request { protocol, collection, login, is_stale, name, operation } = request;
    context.query = Link::default().with("protocol", protocol).with_some("collection", collection).query().clone();
    if let Some([user, password]) = login {
        context.form = Link::default().with("user", user).with("password", password).query().clone();
    }
    let base = super::protocol::Protocol::of(context.clone())?.base();
    context.session = login::session_of_command(context, caller, base.name).await?;
    let place = place_of(context)?;
    place.caller()?;

    let member = context.admin().handle().ok_or(Refusal::Starting)?;
    if !is_stale && member.barrier_unless_leaderless().await.is_none() {
        return Err(BrowseError::new(BrowseErrorKind::NoLeader, "the member has no quorum").into());
    }

    let root = place.collection.separator.filter(|root| place.collection.is_rooted && name.first() != Some(root));
    let name: Vec<u8> = root.into_iter().chain(name.0).collect();
    perform(&place, caller, name, operation).await
}

/// The refusal of an unknown collection lists the others.
fn place_of(context: &Context) -> Result<Place, Failure> {
    let protocol = super::protocol::Protocol::of(context.clone())?;
    if let Some(asked) = context.query.text("collection")
        && let Ok(Some(browser)) = context.admin().browser(protocol.name())
    {
        let names: Vec<&str> = browser.collections().iter().map(|collection| collection.name).collect();
        if !names.contains(&asked) {
            let sentence = format!("unknown collection {}: use one of {}", html::visible(asked), names.join(", "));
            return Err(Failure(StatusCode::BAD_REQUEST, sentence));
        }
    }
    Ok(Place::of(context.clone())?)
}

async fn perform(place: &Place, caller: &admin::Caller, name: Vec<u8>, operation: Operation) -> Reply {
    match operation {
        Operation::List { start, is_recursive, with_deleted } => {
            let with_deleted = with_deleted && place.collection.lists_deleted;
            let query = Query { start: start.0, is_flat: is_recursive, with_deleted, ..Query::default() };
            let name = if is_recursive { name } else { folder_if_parent(place, name).await? };
            let listing = list(place, name, query).await?;
            reply(Page { rows: listing.rows.into_iter().map(item_of).collect(), next: listing.next.map(Binary) })
        }
        Operation::Sizes { start, depth } => {
            if !place.collection.has_values {
                return Err(BrowseError::unsupported("adding up sizes").into());
            }
            let grouping = Some(Grouping { separator: place.collection.separator, depth });
            let listing = list(place, name, Query { start: start.0, grouping, ..Query::default() }).await?;
            reply(Page { rows: listing.sizes.largest_first(), next: listing.next.map(Binary) })
        }
        Operation::Get { version: None } => reply(get(place, name).await?),
        Operation::Get { version: Some(id) } => reply(get_version(place, name, id).await?),
        Operation::History { start } => {
            let start = start.text().filter(|start| !start.is_empty()).map(str::to_owned);
            reply(history(place, HistoryQuery { name, start, limit: ROWS_MAX }).await?)
        }

        Operation::Put { value } => reply(put(place, &name, &value).await?),
        Operation::Delete => reply(delete(place, name).await?),
        Operation::Count => reply(count(place, name).await?),
        Operation::DeleteFolder { count } => {
            let folder = folder_of(place, name)?;
            let change = Change::DeleteFolder { folder: folder.clone(), count };
            reply(place.change(place.changing_caller()?, "delete folder", &folder, change).await?)
        }

        Operation::BeginRestore => undo::begin(place, caller),
        Operation::Saved { start, moment, overwrites } => {
            let query = SavedQuery { overwrites, ..query(name, start, Selection::default()) };
            undo::saved(place, caller, moment, query).await
        }
        Operation::SavedSelection { start, moment, overwrites, selection } => {
            undo::saved(place, caller, moment, SavedQuery { overwrites, ..query(name, start, selection) }).await
        }
        Operation::Export { start, selection } => undo::export(place, caller, query(name, start, selection)).await,
        Operation::Deletions { selection } => {
            undo::groups(place, caller, query(name, Binary::default(), selection)).await
        }
        Operation::Deleted { start, span, selection } => {
            undo::page(place, caller, span, query(name, start, selection)).await
        }
        Operation::Compare { items } => undo::compare(place, caller, items).await,
        Operation::Restore { items } => undo::write(place, caller, items).await,
    }
}

fn query(prefix: Vec<u8>, start: Binary, selection: Selection) -> SavedQuery {
    SavedQuery { prefix, start: start.0, overwrites: false, selection }
}

#[expect(clippy::unnecessary_wraps, reason = "it ends each branch of a function that can fail")]
fn reply(value: impl serde::Serialize) -> Reply {
    Ok(Json(value).into_response())
}

/// In a tree, the name of an item with children stands for their folder.
async fn folder_if_parent(place: &Place, mut name: Vec<u8>) -> Result<Vec<u8>, Failure> {
    if let Some(separator) = place.collection.separator
        && place.collection.is_rooted
        && name.last() != Some(&separator)
        && let Ok(Some(entry)) = place.find(&place.caller()?, &name).await
        && entry.is_parent
    {
        name.push(separator);
    }
    Ok(name)
}

/// One page of the names that start with `prefix`.
async fn list(place: &Place, mut prefix: Vec<u8>, query: Query) -> Result<Listing, Failure> {
    let caller = place.caller()?;
    let separator = place.collection.separator;
    let rest = prefix.split_off(prefix.iter().rposition(|byte| Some(*byte) == separator).map_or(0, |at| at + 1));
    let query = Query { folder: prefix, prefix: rest, limit: ROWS_MAX, ..query };
    let turn = if query.is_selective() { Some(place.turn().await?) } else { None };
    let listing = place.call(move |browser, collection| {
        let _turn = turn;
        browser.list(&caller, collection, &query)
    });
    Ok(listing.await?)
}

fn item_of(row: Row) -> Item {
    let kind = match row.kind {
        RowKind::Item => Kind::Item,
        RowKind::Folder => Kind::Folder,
        RowKind::Parent => Kind::Parent,
        RowKind::Deleted => Kind::Deleted,
    };
    Item { name: row.name.into(), kind, fields: row.fields, value: None }
}

fn not_found(name: &[u8]) -> Failure {
    BrowseError::not_found(&format!("item {}", html::visible(name))).into()
}

async fn get(place: &Place, name: Vec<u8>) -> Result<Item, Failure> {
    let caller = if place.collection.has_values { place.value_caller()? } else { place.caller()? };
    let entry = place.find(&caller, &name).await?.ok_or_else(|| not_found(&name))?;
    let value = match entry.value {
        Some(value) if place.may_read_values() => Some(Binary(value)),
        _ => None,
    };
    Ok(Item {
        name: name.into(),
        kind: if entry.is_parent { Kind::Parent } else { Kind::Item },
        fields: entry.fields,
        value,
    })
}

async fn get_version(place: &Place, name: Vec<u8>, id: String) -> Result<Item, Failure> {
    let page = history(place, HistoryQuery { name: name.clone(), start: Some(id.clone()), limit: 1 }).await?;
    // A page may start with an older version.
    let version = page.rows.into_iter().find(|version| version.id == id).filter(|version| version.value.is_some());
    let Version { value, fields, .. } = version.ok_or_else(|| BrowseError::not_found("version with a value"))?;
    Ok(Item { name: name.into(), kind: Kind::Item, fields, value })
}

async fn history(place: &Place, query: HistoryQuery) -> Result<Page<Version>, Failure> {
    let caller = place.value_caller()?;
    let history = place.call(move |browser, collection| browser.history(&caller, collection, &query)).await?;
    let rows = history.versions.into_iter().map(|version| {
        let frontend::view::browser::Version { id, unix_milliseconds, value, fields, .. } = version;
        Version { id, unix_milliseconds, value: value.map(Binary), fields }
    });
    Ok(Page { rows: rows.collect(), next: history.next.map(Binary::from) })
}

async fn put(place: &Place, name: &[u8], value: &[u8]) -> Result<(), Failure> {
    let caller = place.changing_caller()?;
    let mut attempts = 1..PUT_ATTEMPTS;
    loop {
        let expected = match place.find(&caller, name).await {
            // A user may have the right to create an item without the right to read it.
            Err(error) if error.kind == BrowseErrorKind::NotAllowed => None,
            found => found?.map(|entry| entry.version),
        };
        let action = if expected.is_some() { "edit" } else { "create" };
        let change = Change::Put { name: name.to_vec(), value: value.to_vec(), expected };
        match place.change(caller.clone(), action, name, change).await {
            Err(error) if error.kind == BrowseErrorKind::Conflict && attempts.next().is_some() => {}
            outcome => return Ok(outcome?),
        }
    }
}

async fn delete(place: &Place, name: Vec<u8>) -> Result<(), Failure> {
    let caller = place.changing_caller()?;
    let expected = place.find(&caller, &name).await?.ok_or_else(|| not_found(&name))?.version;
    Ok(place.change(caller, "delete", &name, Change::Delete { name: name.clone(), expected }).await?)
}

/// The name with a separator at its end. The top is never deleted.
fn folder_of(place: &Place, mut name: Vec<u8>) -> Result<Vec<u8>, Failure> {
    let separator = match place.collection.separator {
        Some(separator) if place.collection.can_delete_folders && !name.is_empty() => separator,
        _ => return Err(BrowseError::unsupported("deleting this folder").into()),
    };
    if name.last() != Some(&separator) {
        name.push(separator);
    }
    Ok(name)
}

async fn count(place: &Place, name: Vec<u8>) -> Result<u64, Failure> {
    let caller = place.changing_caller()?;
    let folder = folder_of(place, name)?;
    Ok(place.call(move |browser, collection| browser.count(&caller, collection, &folder)).await?)
}
