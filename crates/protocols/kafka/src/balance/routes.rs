//! The routes below `/kafka/balance` on the admin address. Each member takes orders, and the leader decides them.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::Json;
use axum::routing::{get, post};
use serde_json::Value;
use tokio::sync::{Semaphore, oneshot};
use tokio::time::timeout;

use super::json::{
    BrokerChoice, DRAIN_PATH, PLAN_PATH, Plan, PlanRequest, RUN_PATH, SETTINGS_PATH, STATUS_PATH, STOP_PATH, Status,
    UNDRAIN_PATH,
};
use super::{PARALLEL_SCANS, dry_run, spawn_low_priority};
use crate::command::Command;
use crate::command::balance::BalanceCommand;
use crate::serve::{Shared, SubmitError};
use crate::tables::Tables;
use crate::tables::balance::Assignment;

/// The wait for the leader's confirmation that the member's state is the newest.
const BARRIER_TIMEOUT: Duration = Duration::from_secs(2);

/// The wait of a request for its turn to read all partitions.
const TURN_TIMEOUT: Duration = Duration::from_secs(10);

type Answer<T> = Result<Json<T>, (StatusCode, String)>;

/// The routes that show topics' names, and change nothing.
pub(crate) fn reading_routes(shared: Arc<Shared>) -> Router {
    Router::new().route(STATUS_PATH, get(status)).route(PLAN_PATH, post(plan)).with_state(shared)
}

/// The routes for operators. Each needs a JSON body, which a form on another site cannot send.
pub(crate) fn changing_routes(shared: Arc<Shared>) -> Router {
    let plain = |command: BalanceCommand| post(move |shared, _: Json<Value>| order(shared, command));
    Router::new()
        .route(SETTINGS_PATH, post(set))
        .route(RUN_PATH, plain(BalanceCommand::Run))
        .route(STOP_PATH, plain(BalanceCommand::Stop))
        .route(DRAIN_PATH, post(drain))
        .route(UNDRAIN_PATH, post(undrain))
        .with_state(shared)
}

async fn status(State(shared): State<Arc<Shared>>) -> Answer<Status> {
    let current = timeout(BARRIER_TIMEOUT, shared.member.barrier()).await.ok().and_then(Result::ok);
    let is_current = current.is_some();
    let view = current.unwrap_or_else(|| shared.member.view());
    let observed = shared.balance.observed();
    let is_active = is_current && shared.is_active();
    let mut status =
        scan(&shared.balance.scans, move || super::status::status(Tables(&view), &observed, is_active)).await?;
    if !is_current {
        status.settled = false;
        status.notes.insert(0, "No leader has confirmed this state, so it may be old.".to_owned());
    }
    Ok(Json(status))
}

async fn plan(State(shared): State<Arc<Shared>>, Json(request): Json<PlanRequest>) -> Answer<Plan> {
    let view = shared.member.barrier().await.map_err(|error| unavailable(&error.to_string()))?;
    if Tables(&view).quorum().is_none() {
        return Err(refused("there is nothing to plan: no broker has connected yet"));
    }
    if shared.settings.broker_client.listener.is_some() && !shared.is_active() {
        return Err(unavailable("only the active controller knows the sizes for a plan: ask that member"));
    }
    let observed = shared.balance.observed();
    let plan = scan(&shared.balance.dry_runs, move || dry_run::plan(Tables(&view), &observed, &request)).await?;
    plan.map(Json).map_err(|reason| refused(&reason))
}

async fn set(shared: State<Arc<Shared>>, Json(values): Json<BTreeMap<String, Value>>) -> Answer<Status> {
    let assignments = values.into_iter().map(|(key, value)| match value {
        Value::String(value) => Ok(Assignment { key, value }),
        Value::Number(_) | Value::Bool(_) => Ok(Assignment { key, value: value.to_string() }),
        _ => Err(refused(&format!("the value of {key:?} is invalid: use a string"))),
    });
    order(shared, BalanceCommand::Set(assignments.collect::<Result<_, _>>()?)).await
}

async fn drain(shared: State<Arc<Shared>>, Json(BrokerChoice { broker }): Json<BrokerChoice>) -> Answer<Status> {
    check_known(&shared, broker).await?;
    order(shared, BalanceCommand::Drain(broker)).await
}

async fn undrain(shared: State<Arc<Shared>>, Json(BrokerChoice { broker }): Json<BrokerChoice>) -> Answer<Status> {
    check_known(&shared, broker).await?;
    order(shared, BalanceCommand::Undrain(broker)).await
}

/// Refuses a mistyped ID. The leader does not, because it would have to read all partitions.
async fn check_known(shared: &Shared, broker: i32) -> Result<(), (StatusCode, String)> {
    let view = shared.member.barrier().await.map_err(|error| unavailable(&error.to_string()))?;
    let is_known = scan(&shared.balance.scans, move || {
        let tables = Tables(&view);
        tables.broker(broker).is_some()
            || tables.balance().is_draining(broker)
            || tables.partitions_under(&[]).any(|partition| partition.replicas.contains(&broker))
    });
    if is_known.await? {
        return Ok(());
    }
    Err(refused(&format!("unknown broker {broker}: it is not registered, and has no replica")))
}

async fn order(shared: State<Arc<Shared>>, command: BalanceCommand) -> Answer<Status> {
    match shared.submit(&Command::Balance(command)).await {
        Ok(_) => status(shared).await.map_err(|(code, why)| (code, format!("the change is made, but {why}"))),
        Err(SubmitError::Refused(reason)) => Err(refused(&reason)),
        Err(error) => Err(unavailable(&error.to_string())),
    }
}

/// Runs work that reads all partitions. It keeps its turn until it ends, also if the client leaves.
async fn scan<T: Send + 'static>(
    turns: &Arc<Semaphore>,
    work: impl FnOnce() -> T + Send + 'static,
) -> Result<T, (StatusCode, String)> {
    let Ok(Ok(permit)) = timeout(TURN_TIMEOUT, Arc::clone(turns).acquire_owned()).await else {
        return Err(unavailable(&format!("too many such requests run (limit {PARALLEL_SCANS}): retry")));
    };
    let (result, received) = oneshot::channel();
    let started = spawn_low_priority(move || {
        let _permit = permit;
        drop(result.send(work()));
    });
    started.map_err(|error| unavailable(&error))?;
    received
        .await
        .map_err(|_| (StatusCode::INTERNAL_SERVER_ERROR, "the page failed: see the member's log\n".to_owned()))
}

fn refused(reason: &str) -> (StatusCode, String) {
    (StatusCode::BAD_REQUEST, format!("{reason}\n"))
}

fn unavailable(reason: &str) -> (StatusCode, String) {
    (StatusCode::SERVICE_UNAVAILABLE, format!("{reason}\n"))
}
