//! Calls that change one instance, and its renewal. Decides nothing: the leader decides in the registry.

use std::borrow::Cow;
use std::sync::Arc;
use std::time::Instant;

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use frontend::security::audit::{self, Audit};
use node::{Handle, Reason, StreamId};
use registry::eureka::{self, Cancel, MergeMetadata, Register, Renew, Renewal, SetStatus, Status, application_name};
use registry::{Action, Clients, Metadata, Refusal};
use state::{LeaseId, State};
use tokio::time::timeout;

use super::barrier::commit_wait;
use super::lists::lock;
use super::peers::Wanted;
use super::routes::Target;
use super::{Caller, Response, Shared};
use crate::error::Error;
use crate::mapping;
use crate::settings::Settings;
use crate::wire::{self, Format};

/// The most changes of a peer that wait for the leader together.
const SHARED_COMMITS: usize = 64;

/// `POST apps/APP`.
pub(super) async fn register(caller: &Caller, app: &str, headers: &HeaderMap, body: Body) -> Result<Response, Error> {
    let (body, _reserved) = caller.read(body).await?;
    let content_type = headers.get(CONTENT_TYPE).map(HeaderValue::as_bytes).unwrap_or_default();
    let format = Format::of_content_type(content_type).ok_or(Error::UnsupportedType)?;
    let settings = &caller.shared.settings;
    let instance = wire::read_registration(format, &body, app, settings.body);
    let instance = instance?;
    let register = mapping::register(caller.shared.scope.clone(), instance, describe(caller));
    check_metadata(&register.registration.metadata, settings)?;
    match submit(caller, register.clone().into()).await {
        Err(error) if error.is_unavailable() && !has_leader(&caller.member) => {
            lock(&caller.shared.pending).keep(register, body.len(), settings.lists.pending_bytes, Instant::now());
            caller.shared.has_pending.notify_one();
            return Err(error);
        }
        other => other?,
    }
    Ok(empty(StatusCode::NO_CONTENT))
}

/// `PUT apps/APP/ID`. A prompt instance costs a look-up: no log entry, and no message of its own to the leader.
pub(super) async fn renew(caller: &Caller, target: &Target<'_>, query: &str) -> Result<Response, Error> {
    let member = &caller.member;
    let dirty_milliseconds = dirty_timestamp(query)?;
    if !has_leader(member) {
        lock(&caller.shared.pending).renew(&target.app, &target.id, Instant::now());
        // The peers must not lose the instance, although this cluster has no quorum.
        let is_stored =
            || eureka::renewal(&member.view(), &caller.shared.scope, &target.app, &target.id, None) != Renewal::Unknown;
        if caller.shared.peers.is_on() && member.has_caught_up() && is_stored() {
            caller.shared.peers.pass_on(&target.app, &target.id, Wanted::RENEWAL);
        }
        Box::pin(wait_for_leader(member, &caller.shared.settings)).await?;
    }

    let look_up = |state: &State, dirty| eureka::renewal(state, &caller.shared.scope, &target.app, &target.id, dirty);
    let mut renewal = look_up(&member.view(), dirty_milliseconds);
    if !matches!(renewal, Renewal::Touch(_)) {
        // The instance may have registered at another member a moment ago.
        let newest = Box::pin(member.barrier()).await?;
        renewal = look_up(&newest, dirty_milliseconds);
        // A client with a newer timestamp lives. Its instance stays, also if a limit refuses its next registration.
        if let (Renewal::Outdated, Renewal::Touch(lease)) = (renewal, look_up(&newest, None)) {
            keep_alive(caller, target, lease, dirty_milliseconds).await?;
        }
    }

    match renewal {
        Renewal::Touch(lease) => keep_alive(caller, target, lease, dirty_milliseconds).await.map(empty),
        // Java's clients read each body of this answer as an instance. After a text, they would fail and never register again.
        Renewal::Outdated | Renewal::Unknown => Ok(empty(StatusCode::NOT_FOUND)),
    }
}

/// Touches the lease, and tells the peers. A replica becomes an instance of this cluster, unless the client is its predecessor.
async fn keep_alive(
    caller: &Caller,
    target: &Target<'_>,
    lease: LeaseId,
    dirty: Option<i64>,
) -> Result<StatusCode, Error> {
    let shared = &caller.shared;
    let renew = {
        let view = caller.member.view();
        let stored = || eureka::standing(&view, &shared.scope, &application_name(&target.app), &target.id);
        let has_moved = stored().is_some_and(|(stored, _)| {
            stored.is_replica && dirty.is_none_or(|dirty| dirty >= stored.dirty_milliseconds)
        });
        touch(shared, &view, lease, has_moved.then_some(false), || in_scope(caller, target))
    };
    shared.peers.pass_on(&target.app, &target.id, Wanted::RENEWAL);
    let Some(renew) = renew else { return Ok(StatusCode::OK) };
    match Box::pin(submit(caller, renew)).await {
        Err(Error::NotFound(_)) => Ok(StatusCode::NOT_FOUND),
        other => other.map(|()| StatusCode::OK),
    }
}

/// Touches a lease. Returns a request for the leader if that ends a silence, or if `is_replica` names a new side.
pub(super) fn touch(
    shared: &Shared,
    state: &State,
    lease: LeaseId,
    is_replica: Option<bool>,
    target: impl FnOnce() -> eureka::Target,
) -> Option<Action> {
    shared.member.touch(lease);
    let hold_milliseconds = registry::hold_milliseconds(&shared.member, shared.settings.limits());
    let is_enough = is_replica.is_none() && registry::is_prompt(state, Clients::Renewals, lease, hold_milliseconds);
    (!is_enough).then(|| Renew { target: target(), is_replica }.into())
}

/// `DELETE apps/APP/ID`.
pub(super) async fn cancel(caller: &Caller, target: &Target<'_>) -> Result<Response, Error> {
    let cancel = Cancel { target: in_scope(caller, target), client: describe(caller), ..Cancel::default() };
    cancel_pending(caller, target);
    let result = submit(caller, cancel.into()).await;
    // An earlier registration may have waited for a leader until now.
    cancel_pending(caller, target);
    result.map(|()| empty(StatusCode::OK))
}

fn cancel_pending(caller: &Caller, target: &Target<'_>) {
    let member = &caller.member;
    let scope = &caller.shared.scope;
    let stays_stored = !has_leader(member) && eureka::entry(&member.view(), scope, &target.app, &target.id).is_some();
    lock(&caller.shared.pending).cancel(&target.app, &target.id, stays_stored);
}

/// `PUT apps/APP/ID/status`, or with `ends_override` its `DELETE`.
pub(super) async fn set_status(
    caller: &Caller,
    target: &Target<'_>,
    query: &str,
    ends_override: bool,
) -> Result<Response, Error> {
    let status = match parameter(query, "value") {
        None if ends_override => Status::Unknown,
        word => {
            let word = word.unwrap_or_default();
            Status::named(&word).ok_or_else(|| {
                let words = Status::ALL.map(Status::name).join(", ");
                Error::Invalid(format!("value = {word:?} is no status: use one of {words}"))
            })?
        }
    };

    let change = SetStatus {
        target: in_scope(caller, target),
        status: status.into(),
        ends_override,
        dirty_milliseconds: dirty_timestamp(query)?,
        client: describe(caller),
    };
    submit(caller, change.into()).await?;
    Ok(empty(StatusCode::OK))
}

/// `PUT apps/APP/ID/metadata`. Of a repeated key, the first value counts.
pub(super) async fn merge_metadata(caller: &Caller, target: &Target<'_>, query: &str) -> Result<Response, Error> {
    let mut metadata = Metadata::new();
    for (key, value) in form_urlencoded::parse(query.as_bytes()).into_owned() {
        metadata.entry(key).or_insert(value);
    }
    wait_for_leader(&caller.member, &caller.shared.settings).await?;
    // Without this check, repeated additions would grow an instance up to the limit of a row.
    let newest = caller.member.barrier().await?;
    let entry = eureka::entry(&newest, &caller.shared.scope, &target.app, &target.id).ok_or_else(unknown_instance)?;
    drop(newest);
    let mut merged = entry.registration.metadata;
    merged.extend(metadata.clone());
    check_metadata(&merged, &caller.shared.settings)?;
    let change = MergeMetadata { target: in_scope(caller, target), metadata, client: describe(caller) };
    submit(caller, change.into()).await?;
    Ok(empty(StatusCode::OK))
}

fn empty(status: StatusCode) -> Response {
    let mut response = Response::new(Body::empty());
    *response.status_mut() = status;
    response
}

fn parameter<'a>(query: &'a str, name: &str) -> Option<Cow<'a, str>> {
    form_urlencoded::parse(query.as_bytes()).find(|(key, _)| key == name).map(|(_, value)| value)
}

fn dirty_timestamp(query: &str) -> Result<Option<i64>, Error> {
    let Some(text) = parameter(query, "lastDirtyTimestamp") else { return Ok(None) };
    let invalid =
        |_| Error::Invalid(format!("lastDirtyTimestamp = {text:?} is no number: send milliseconds since 1970"));
    text.parse().map(Some).map_err(invalid)
}

pub(super) fn check_metadata(metadata: &Metadata, settings: &Settings) -> Result<(), Error> {
    let bytes = metadata.iter().map(|(key, value)| key.len() + value.len()).sum();
    let sizes = [
        ("bytes", "eureka.metadata_bytes", bytes, settings.metadata_bytes),
        ("entries", "eureka.metadata_entries", metadata.len(), settings.body.metadata_entries),
    ];
    match sizes.into_iter().find(|(_, _, size, limit)| size > limit) {
        Some((unit, key, size, limit)) => Err(Error::TooLarge(format!(
            "the metadata have {size} {unit}, and {key} is {limit}: send less, or raise it"
        ))
        .by_limit(key)),
        None => Ok(()),
    }
}

fn in_scope(caller: &Caller, target: &Target<'_>) -> eureka::Target {
    let application = target.app.to_string();
    let id = target.id.to_string();
    eureka::Target { scope: caller.shared.scope.clone(), application, id }
}

/// The caller, in the words of the decision log.
fn describe(caller: &Caller) -> String {
    format!("Eureka client {}", caller.peer.ip())
}

fn unknown_instance() -> Error {
    Error::NotFound("instance not found".to_owned())
}

/// Whether this member keeps up with a leader, and has a state that is not older than before its start.
pub(super) fn has_leader(member: &Handle) -> bool {
    member.has_caught_up() && member.status().can_read
}

/// A member that is cut off cannot pass a renewal on, while the others count the time. After a 503 the client tries its next URL.
pub(super) async fn wait_for_leader(member: &Handle, settings: &Settings) -> Result<(), Error> {
    if has_leader(member) {
        return Ok(());
    }
    let mut changes = member.status_changes();
    let time_limit = settings.leader_timeout;
    let elected = async { changes.wait_for(|status| status.can_read).await.is_ok() };
    if timeout(time_limit, elected).await != Ok(true) {
        return Err(Error::Unavailable(format!(
            "this member has no leader after eureka.leader_timeout = {time_limit:?}: try another member"
        )));
    }
    member.caught_up().await.map_err(|error| Error::Unavailable(error.to_string()))
}

async fn submit(caller: &Caller, action: Action) -> Result<(), Error> {
    decide(&caller.shared, &caller.member, action).await
}

/// Has the leader decide a client's change, passes it on to the peers, and waits until the reads of all members see it.
pub(crate) async fn decide(shared: &Shared, member: &Handle, action: Action) -> Result<(), Error> {
    let named = |target: &eureka::Target, wanted| (application_name(&target.application), target.id.clone(), wanted);
    let news = match &action {
        _ if !shared.peers.is_on() => None,
        Action::RegisterById(new) => {
            Some((new.registration.application.clone(), new.registration.id.clone(), Some(Wanted::REGISTRATION)))
        }
        Action::MergeMetadata(change) => Some(named(&change.target, Some(Wanted::REGISTRATION))),
        Action::SetStatus(change) => Some(named(&change.target, Some(Wanted::STATUS))),
        Action::Cancel(cancel) => Some(named(&cancel.target, None)),
        _ => None,
    };
    commit(member, &shared.settings, action).await?;
    if let Some((application, id, wanted)) = news {
        let gone = || eureka::removed(&member.view(), &shared.scope, &application, &id);
        let cancellation = || Wanted::cancellation(gone().map_or(i64::MAX, |gone| gone.dirty_milliseconds));
        shared.peers.pass_on(&application, &id, wanted.unwrap_or_else(cancellation));
    }
    commit_wait(member).await;
    Ok(())
}

/// Has the leader decide a change.
pub(super) async fn commit(member: &Handle, settings: &Settings, action: Action) -> Result<(), Error> {
    let Action::RegisterById(register) = action else { return commit_once(member, settings, action).await };
    match commit_once(member, settings, Action::RegisterById(register.clone())).await {
        // Clients report their status by a registration. A full quota must not keep an instance `STARTING`, or a failed one `UP`.
        Err(Error::Failed(full)) if matches!(full.reason(), Reason::OverQuota { .. } | Reason::NoSpace { .. }) => {
            let replaced = commit_once(member, settings, Register { only_replaces: true, ..*register }.into()).await;
            replaced.map_err(|error| if matches!(error, Error::NotFound(_)) { full.into() } else { error })
        }
        other => other,
    }
}

async fn commit_once(member: &Handle, settings: &Settings, action: Action) -> Result<(), Error> {
    wait_for_leader(member, settings).await?;
    let audit = match &action {
        // A copy from a peer's list has no connection.
        Action::RegisterById(copy) if member.meter().is_none() => {
            Audit::new(audit::Kind::Write, "eureka", &copy.client)
        }
        _ => Audit::of(audit::Kind::Write, member),
    };
    // Without a stream, one failure does not fail the later requests of the connection.
    match registry::submit_audited(member, StreamId::NONE, settings.limits(), action, audit).await {
        Ok(_) => Ok(()),
        Err(registry::Error::Refused(refusal)) => Err(refused(refusal)),
        Err(registry::Error::Failed(failure)) => Err(failure.into()),
    }
}

/// The results of changes that share their commits. It fails as a whole once the leader is unavailable.
pub(super) async fn commit_all(
    shared: &Arc<Shared>,
    member: &Handle,
    actions: Vec<Action>,
) -> Result<Vec<Result<(), Error>>, Error> {
    let mut actions = actions.into_iter().peekable();
    let mut results = Vec::new();
    while actions.peek().is_some() {
        let start = |action| {
            let shared = Arc::clone(shared);
            let member = member.clone();
            let committed = async move { commit(&member, &shared.settings, action).await };
            node::spawn_for_client(&tokio::runtime::Handle::current(), committed)
        };
        for task in actions.by_ref().take(SHARED_COMMITS).map(start).collect::<Vec<_>>() {
            match task.await.map_err(|_| Error::Internal("the request failed: see the member's log".to_owned()))? {
                Err(error) if error.is_unavailable() => return Err(error),
                result => results.push(result),
            }
        }
    }
    Ok(results)
}

fn refused(refusal: Refusal) -> Error {
    let over = |what: &str, key: &'static str, limit: u64| {
        Error::OverLimit(format!("too many {what}: the limit is {key} = {limit}. Raise it")).by_limit(key)
    };
    match refusal {
        Refusal::NoInstance | Refusal::NoService => unknown_instance(),
        Refusal::TooManyServices { limit } => over("applications", "eureka.applications", limit),
        Refusal::TooManyServiceInstances { limit } => {
            over("instances of the application", "eureka.instances_per_application", limit)
        }
        Refusal::Unavailable(message) => Error::Unavailable(message),
        other => Error::Invalid(other.to_string()),
    }
}
