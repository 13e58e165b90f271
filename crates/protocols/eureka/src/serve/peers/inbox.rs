//! `POST peerreplication/batch`: the calls of the peers' clients. Decides nothing: the leader decides in the registry.
//!
//! Eureka waits 200 ms for the answer, and then sends the batch again. It also sends each call to each member, and may reorder calls.
//! So calls come late and twice, and none may undo a newer one.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::body::Body;
use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderMap, HeaderValue, StatusCode};
use node::Handle;
use registry::eureka::{self, Cancel, Register, SetStatus, Source, Standing, Status, application_name};
use state::State;
use tokio::sync::mpsc::Receiver;
use tokio::time::{Instant, sleep_until};

use super::link::{CLUSTER, Connection, Known, cluster_mark, plain};
use super::{Name, Wanted};
use crate::error::Error;
use crate::mapping;
use crate::serve::instances::{check_metadata, commit, commit_all, touch, wait_for_leader};
use crate::serve::lists::lock;
use crate::serve::{Caller, Response, Shared};
use crate::settings::Settings;
use crate::wire::peer::{self, Action, Batch, Item, Replies, Reply};

/// Eureka's batches have at most 250 items.
const ITEMS_MAX: usize = 1000;
const REQUESTS_PER_BATCH: usize = 64;

/// Eureka gathers calls for half a second. After this time, its other peers have got the same cancellation.
const SPREADING: Duration = Duration::from_secs(1);

/// The most doubts that wait. Beyond it, a cancelled instance ends with its lease, and the next renewal repairs a missing one.
pub(super) const DOUBTS_MAX: usize = 1024;

/// A call of a peer that may be outdated.
pub(super) struct Doubt {
    name: Name,
    question: Question,
    /// The handle of the peer's connection, for the audit log.
    member: Handle,
}

enum Question {
    /// A cancellation has hit an instance of this cluster's client, at this time. The peers may have removed it.
    WasLost(Instant),
    /// This cancellation of a replica may be that of a predecessor.
    IsGone(registry::Action),
    /// This registration of a removed instance may answer a heartbeat that came after the cancellation.
    IsBack(registry::Action),
}

/// The work for one item.
enum Step {
    Reply(Reply),
    Commit(Box<registry::Action>),
}

impl Step {
    fn commit(action: impl Into<registry::Action>) -> Step {
        Step::Commit(Box::new(action.into()))
    }
}

fn reply(status: StatusCode) -> Reply {
    Reply { status_code: status.as_u16(), response_entity: None }
}

/// The largest body of a batch.
pub(crate) fn batch_bytes(settings: &Settings) -> usize {
    settings.request_bytes() * REQUESTS_PER_BATCH
}

/// Answers a batch. It gets 503 as a whole if an item may succeed later, since Eureka repeats only such a batch.
pub(crate) async fn batch(caller: &Caller, headers: &HeaderMap, body: Body) -> Result<Response, Error> {
    let shared = &caller.shared;
    let limit = batch_bytes(&caller.shared.settings);
    let (body, _reserved) = caller.read_up_to(body, limit).await.map_err(|error| match error {
        Error::TooLarge(_) => Error::TooLarge(format!(
            "the batch has more than {limit} bytes, which is {REQUESTS_PER_BATCH} times eureka.max_request_bytes: raise that"
        )),
        other => other,
    })?;
    if !shared.peers.is_on() {
        return Err(Error::NotFound("this member does not replicate with Eureka servers: set eureka.peers".to_owned()));
    }
    if headers.get(CLUSTER).is_some_and(|mark| *mark == cluster_mark(&caller.member)) {
        return Err(Error::Loop);
    }
    let body = plain(headers, body, limit).map_err(Error::Invalid)?;
    let items = peer::parse::<Batch>(&body).map_err(|error| Error::Invalid(error.to_string()))?.replication_list;
    if items.len() > ITEMS_MAX {
        caller.member.note_limit("the fixed limit of 1,000 items in a batch");
        return Err(Error::TooLarge(format!("the batch has {} items: send at most {ITEMS_MAX}", items.len())));
    }
    *lock(&shared.peers.last_batch) = Some(std::time::Instant::now());
    wait_for_leader(&caller.member, &shared.settings).await?;
    caller.member.barrier().await?;

    let mut response_list: Vec<Reply> = items.iter().map(|_| Reply::default()).collect();
    let refuse = |error: Error| {
        caller.note_limit(&error);
        error.status()
    };
    for wave in waves(&items) {
        let view = caller.member.view();
        let mut places = Vec::new();
        let mut actions = Vec::new();
        for place in wave {
            match step(caller, &view, &items[place]).unwrap_or_else(|error| Step::Reply(reply(refuse(error)))) {
                Step::Reply(reply) => response_list[place] = reply,
                Step::Commit(action) => {
                    places.push(place);
                    actions.push(*action);
                }
            }
        }
        drop(view);
        for (place, result) in places.into_iter().zip(commit_all(shared, &caller.member, actions).await?) {
            response_list[place] = reply(result.map_or_else(refuse, |()| StatusCode::OK));
        }
    }
    let mut response = Response::new(Body::from(peer::encode(&Replies { response_list })));
    response.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static("application/json"));
    Ok(response)
}

/// The places of the items, in groups that share their commits. The items of one instance keep their order.
fn waves(items: &[Item]) -> Vec<Vec<usize>> {
    let mut waves = Vec::<Vec<usize>>::new();
    let mut counts = BTreeMap::new();
    for (place, item) in items.iter().enumerate() {
        let count = counts.entry((application_name(&item.app_name), &item.id)).or_insert(0);
        waves.resize_with(waves.len().max(*count + 1), Vec::new);
        waves[*count].push(place);
        *count += 1;
    }
    waves
}

fn step(caller: &Caller, state: &State, item: &Item) -> Result<Step, Error> {
    let shared = &caller.shared;
    let client = format!("Eureka server {}", caller.peer.ip());
    let name = (application_name(&item.app_name), item.id.clone());
    let answer = |status| Ok(Step::Reply(reply(status)));
    let doubt = |question| {
        drop(shared.peers.doubts.try_send(Doubt { name: name.clone(), question, member: caller.member.clone() }));
        answer(StatusCode::OK)
    };

    if item.action == Action::Register {
        let sent = item.instance_info.as_deref().ok_or_else(|| Error::Invalid("no instance".to_owned()))?;
        let register = registration(shared, sent, &name.0, client, Source::Peer)?;
        let gone = eureka::removed(state, &shared.scope, &name.0, &name.1);
        let was_removed = gone.is_some_and(|gone| Some(gone.dirty_milliseconds) >= register.dirty_milliseconds);
        return if was_removed { doubt(Question::IsBack(register.into())) } else { Ok(Step::commit(register)) };
    }

    let Some((standing, lease)) = eureka::standing(state, &shared.scope, &name.0, &name.1) else {
        return answer(StatusCode::NOT_FOUND);
    };
    let dirty = item.last_dirty_timestamp.unwrap_or(standing.dirty_milliseconds);
    match item.action {
        // After a 404, the peer sends the registration.
        Action::Heartbeat if dirty > standing.dirty_milliseconds || standing.status() == Status::Unknown => {
            answer(StatusCode::NOT_FOUND)
        }
        Action::Heartbeat if dirty < standing.dirty_milliseconds => {
            let newer = eureka::entry(state, &shared.scope, &name.0, &name.1).map(mapping::instance);
            Ok(Step::Reply(Reply { response_entity: newer.as_ref().map(peer::nested), ..reply(StatusCode::CONFLICT) }))
        }
        Action::Heartbeat | Action::Register => {
            let moved = (!standing.is_replica).then_some(true);
            touch(shared, state, lease, moved, || shared.target(name))
                .map_or_else(|| answer(StatusCode::OK), |renew| Ok(Step::commit(renew)))
        }
        // Most clients report `DOWN` before they cancel. Then there is no living successor.
        Action::Cancel if standing.status() == Status::Down => {
            Ok(Step::commit(cancellation(shared, name, standing, client)))
        }
        Action::Cancel if standing.is_replica => {
            doubt(Question::IsGone(cancellation(shared, name.clone(), standing, client)))
        }
        Action::Cancel => doubt(Question::WasLost(Instant::now())),
        Action::StatusUpdate | Action::DeleteStatusOverride => {
            let ends_override = item.action == Action::DeleteStatusOverride;
            let status = item.status.as_deref().map_or(ends_override.then_some(Status::Unknown), Status::named);
            let status = status.ok_or_else(|| Error::Invalid("no status".to_owned()))?.into();
            // A newer timestamp is not stored, so that the peer's next heartbeat still brings the newer registration.
            let change =
                SetStatus { target: shared.target(name), status, ends_override, dirty_milliseconds: None, client };
            Ok(Step::commit(change))
        }
    }
}

/// The request for an instance in a peer's message, within the limits for clients.
pub(super) fn registration(
    shared: &Shared,
    sent: &serde_json::value::RawValue,
    application: &str,
    client: String,
    source: Source,
) -> Result<Register, Error> {
    let settings = &shared.settings;
    let limit = settings.request_bytes();
    if sent.get().len() > limit {
        return Err(Error::TooLarge(format!(
            "the instance has more than eureka.max_request_bytes = {limit}: raise it"
        ))
        .by_limit("eureka.max_request_bytes"));
    }
    let instance = peer::read_nested(sent, application, settings.body);
    let register = mapping::register(shared.scope.clone(), instance?, client);
    check_metadata(&register.registration.metadata, settings)?;
    Ok(Register { source: source.into(), ..register })
}

fn cancellation(shared: &Shared, name: Name, standing: Standing, client: String) -> registry::Action {
    Cancel { target: shared.target(name), client, replica_dirty_milliseconds: Some(standing.dirty_milliseconds) }.into()
}

/// Asks the peers about each doubt. It never returns.
pub(super) async fn settle_doubts(shared: Arc<Shared>, mut doubted: Receiver<Doubt>) {
    let peers = &shared.peers;
    let mut connections: Vec<_> = peers.all.iter().map(|peer| Connection::new(&peer.link, &shared.member)).collect();
    while let Some(Doubt { name, question, member }) = doubted.recv().await {
        let (action, is_cancellation) = match question {
            Question::IsGone(action) => (action, true),
            Question::IsBack(action) => (action, false),
            Question::WasLost(arrived) => {
                peers.pass_on(&name.0, &name.1, Wanted::REGISTRATION);
                sleep_until(arrived + SPREADING).await;
                peers.pass_on(&name.0, &name.1, Wanted::REGISTRATION);
                continue;
            }
        };

        let mut is_listed = false;
        let mut is_absent = false;
        for (peer, connection) in peers.all.iter().zip(&mut connections) {
            if is_absent || lock(&peer.send_error).is_some() {
                continue;
            }
            let known = connection.look_up(&name, shared.settings.body).await;
            is_listed |= matches!(known, Ok(Known::Dirty(_)));
            is_absent |= known == Ok(Known::Absent);
        }

        // The sender of a true cancellation no longer has the instance. Without any answer, the call counts.
        let is_true = if is_cancellation { is_absent || !is_listed } else { !is_absent };
        if is_true {
            drop(commit(&member, &shared.settings, action).await);
        }
    }
}
