//! Calls that change one instance, and its renewal. Decides nothing: the leader decides in the registry.

use std::borrow::Cow;
use std::time::Instant;

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use frontend::audit::{self, Audit};
use node::{Handle, Reason, StreamId};
use registry::eureka::{self, Cancel, MergeMetadata, Register, Renew, Renewal, SetStatus, Status};
use registry::{Action, Clients, Metadata, Refusal};
use state::{LeaseId, State};
use tokio::time::timeout;

use super::barrier::commit_wait;
use super::lists::lock;
use super::routes::Target;
use super::{Caller, Response};
use crate::error::Error;
use crate::mapping;
use crate::settings::Settings;
use crate::wire::{self, Format};

/// `POST apps/APP`.
pub(super) async fn register(caller: &Caller, app: &str, headers: &HeaderMap, body: Body) -> Result<Response, Error> {
    let (body, _reserved) = caller.read(body).await?;
    let content_type = headers.get(CONTENT_TYPE).map(HeaderValue::as_bytes).unwrap_or_default();
    let format = Format::of_content_type(content_type).ok_or(Error::UnsupportedType)?;
    let settings = &caller.shared.settings;
    let instance = wire::read_registration(format, &body, app, settings.body);
    let instance = instance.map_err(|error| Error::Invalid(error.to_string()))?;
    let register = mapping::register(caller.shared.scope.clone(), instance, describe(caller));
    check_metadata(&register.registration.metadata, settings)?;
    match submit(caller, register.clone().into()).await {
        // Clients report their status by a registration. A full quota must not keep an instance `STARTING`, or a failed one `UP`.
        Err(Error::Failed(full)) if matches!(full.reason(), Reason::OverQuota { .. } | Reason::NoSpace { .. }) => {
            let replaced = submit(caller, Register { only_replaces: true, ..register }.into()).await;
            replaced.map_err(|error| if matches!(error, Error::NotFound(_)) { full.into() } else { error })?;
        }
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
    let (member, dirty_milliseconds) = (&caller.member, dirty_timestamp(query)?);
    if !has_leader(member) {
        lock(&caller.shared.pending).renew(&target.app, &target.id, Instant::now());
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
            keep_alive(caller, target, lease).await?;
        }
    }
    match renewal {
        Renewal::Touch(lease) => keep_alive(caller, target, lease).await.map(empty),
        // Java's clients read each body of this answer as an instance. After a text, they would fail and never register again.
        Renewal::Outdated | Renewal::Unknown => Ok(empty(StatusCode::NOT_FOUND)),
    }
}

/// Touches the lease. The end of a silence also goes into the log.
async fn keep_alive(caller: &Caller, target: &Target<'_>, lease: LeaseId) -> Result<StatusCode, Error> {
    let member = &caller.member;
    member.touch(lease);
    let hold_milliseconds = registry::hold_milliseconds(member, caller.shared.settings.limits());
    if registry::is_prompt(&member.view(), Clients::Renewals, lease, hold_milliseconds) {
        return Ok(StatusCode::OK);
    }
    match Box::pin(submit(caller, Renew { target: in_scope(caller, target) }.into())).await {
        Err(Error::NotFound(_)) => Ok(StatusCode::NOT_FOUND),
        other => other.map(|()| StatusCode::OK),
    }
}

/// `DELETE apps/APP/ID`.
pub(super) async fn cancel(caller: &Caller, target: &Target<'_>) -> Result<Response, Error> {
    let cancel = Cancel { target: in_scope(caller, target), client: describe(caller) };
    cancel_pending(caller, target);
    let result = submit(caller, cancel.into()).await;
    // An earlier registration may have waited for a leader until now.
    cancel_pending(caller, target);
    result.map(|()| empty(StatusCode::OK))
}

fn cancel_pending(caller: &Caller, target: &Target<'_>) {
    let (member, scope) = (&caller.member, &caller.shared.scope);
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

fn check_metadata(metadata: &Metadata, settings: &Settings) -> Result<(), Error> {
    let bytes = metadata.iter().map(|(key, value)| key.len() + value.len()).sum();
    let sizes =
        [("bytes", bytes, settings.metadata_bytes), ("entries", metadata.len(), settings.body.metadata_entries)];
    match sizes.into_iter().find(|(_, size, limit)| size > limit) {
        Some((unit, size, limit)) => Err(Error::TooLarge(format!(
            "the metadata have {size} {unit}, and eureka.metadata_{unit} is {limit}: send less, or raise it"
        ))),
        None => Ok(()),
    }
}

fn in_scope(caller: &Caller, target: &Target<'_>) -> eureka::Target {
    let (application, id) = (target.app.to_string(), target.id.to_string());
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
async fn wait_for_leader(member: &Handle, settings: &Settings) -> Result<(), Error> {
    if has_leader(member) {
        return Ok(());
    }
    let (mut changes, time_limit) = (member.status_changes(), settings.leader_timeout);
    let elected = async { changes.wait_for(|status| status.can_read).await.is_ok() };
    if timeout(time_limit, elected).await != Ok(true) {
        return Err(Error::Unavailable(format!(
            "this member has no leader after eureka.leader_timeout = {time_limit:?}: try another member"
        )));
    }
    member.caught_up().await.map_err(|error| Error::Unavailable(error.to_string()))
}

async fn submit(caller: &Caller, action: Action) -> Result<(), Error> {
    decide(&caller.member, &caller.shared.settings, action).await
}

/// Has the leader decide a change, and waits until the reads of all members see it.
pub(crate) async fn decide(member: &Handle, settings: &Settings, action: Action) -> Result<(), Error> {
    wait_for_leader(member, settings).await?;
    // Without a stream, one failure does not fail the later requests of the connection.
    match registry::submit_audited(
        member,
        StreamId::NONE,
        settings.limits(),
        action,
        Audit::of(audit::Kind::Write, member),
    )
    .await
    {
        Ok(_) => {
            commit_wait(member).await;
            Ok(())
        }
        Err(registry::Error::Refused(refusal)) => Err(refused(refusal)),
        Err(registry::Error::Failed(failure)) => Err(failure.into()),
    }
}

fn refused(refusal: Refusal) -> Error {
    let over = |what: &str, key: &str, limit: u64| {
        Error::OverLimit(format!("too many {what}: the limit is eureka.{key} = {limit}. Raise it"))
    };
    match refusal {
        Refusal::NoInstance | Refusal::NoService => unknown_instance(),
        Refusal::TooManyServices { limit } => over("applications", "applications", limit),
        Refusal::TooManyServiceInstances { limit } => {
            over("instances of the application", "instances_per_application", limit)
        }
        Refusal::Unavailable(message) => Error::Unavailable(message),
        other => Error::Invalid(other.to_string()),
    }
}
