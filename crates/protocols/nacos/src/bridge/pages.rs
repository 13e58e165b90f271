//! Pages of the bridge on the admin address, for `conclave import follow nacos`. No answer holds the old servers' password.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use axum::extract::State;
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use frontend::Pages;
use node::StreamId;
use prost::Message as _;
use serde::{Deserialize, Serialize};

use super::{QUICK_TIMEOUT, connect, end_copies, failure, old_services};
use crate::command::{Outcome, Verdict};
use crate::migration::convert::{WriteLimits, service_subject};
use crate::prepare::moving::Change;
use crate::serve::{Shared, now_milliseconds};
use crate::tables::PROTOCOL;
use crate::tables::bridge::{self, Compared, OldServers};

pub(crate) const STATUS: &str = "/nacos/bridge";
pub(crate) const OWN: &str = "/nacos/bridge/own";
pub(crate) const COPIES: &str = "/nacos/bridge/copies";
pub(crate) const CHECK: &str = "/nacos/bridge/check";
pub(crate) const BEGIN: &str = "/nacos/bridge/begin";
pub(crate) const FINISH: &str = "/nacos/bridge/finish";
pub(crate) const ABANDON: &str = "/nacos/bridge/abandon";

/// The meaning of `Verdict::Unknown` from a leader of commit f4b347c1.
const UPGRADE_FIRST: &str =
    "cannot begin a bridge while older members can join: upgrade all members, and run `conclave upgrade finish`";

pub(crate) const WAYS_OUT: &str = "If only the leader cannot reach the old servers, choose another with `conclave member lead`. If the \
                                   old servers are lost, use --abandon";

const WRONG_KEY: &str = "the old servers sign tokens with another key than that in nacos.previous_token_key_file, so moved clients \
                         would be locked out. Write their token.secret.key into that file on all members, and restart the members";

/// The answer of each page but [`OWN`] and [`COPIES`].
#[derive(Default, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Standing {
    /// The old servers. `None` without a bridge.
    pub(crate) addresses: Option<String>,
    pub(crate) is_copied: bool,
    pub(crate) is_finishing: bool,
    /// The cause for which the last attempt to finish failed.
    pub(crate) obstacle: String,
    pub(crate) failure: Option<String>,
    pub(crate) old_services: Vec<String>,
    pub(crate) refusals: Vec<String>,
    /// Whether clients must log in. `None`: they must once the administrator exists.
    pub(crate) authentication: Option<bool>,
    /// Whether the tokens of the old servers are accepted.
    pub(crate) has_previous_key: bool,
    /// `nacos.max_content_bytes`
    pub(crate) content_bytes: usize,
    /// `nacos.metadata_bytes`
    pub(crate) metadata_bytes: usize,
    /// `nacos.max_details_bytes`
    pub(crate) details_bytes: usize,
    pub(crate) max_variants: usize,
    pub(crate) max_namespaces: usize,
    pub(crate) write_limits: WriteLimits,
    pub(crate) refused_count: u64,
    /// The age of the last complete pass over all configurations.
    pub(crate) examined_seconds: Option<u64>,
    pub(crate) compared: Compared,
}

type Answer = Result<Json<Standing>, (StatusCode, String)>;

/// Adds the pages of the bridge.
pub(crate) fn add(pages: Pages, shared: &Arc<Shared>) -> Pages {
    let private = Router::new().route(STATUS, get(show)).route(OWN, get(own)).route(COPIES, get(copies));
    let changing = Router::new().route(BEGIN, post(begin)).route(FINISH, post(finish)).route(ABANDON, post(abandon));
    let changing = changing.route(CHECK, post(check));
    Pages {
        private: pages.private.merge(private.with_state(Arc::clone(shared))),
        changing: pages.changing.merge(changing.with_state(Arc::clone(shared))),
        ..pages
    }
}

fn unavailable(cause: &dyn ToString) -> (StatusCode, String) {
    (StatusCode::SERVICE_UNAVAILABLE, cause.to_string())
}

async fn show(State(shared): State<Arc<Shared>>) -> Answer {
    let view = shared.member.barrier().await.map_err(|failure| unavailable(&failure))?;
    let settings = &shared.settings;
    let limits = Standing {
        authentication: settings.auth.authentication.or(crate::auth::is_enabled(&shared).then_some(true)),
        has_previous_key: crate::auth::has_previous_key(&shared),
        content_bytes: settings.config.max_content_bytes,
        metadata_bytes: settings.naming.metadata_bytes,
        details_bytes: settings.config.max_details_bytes,
        max_variants: settings.config.max_variants,
        max_namespaces: settings.config.max_namespaces,
        write_limits: WriteLimits::of(shared.member.limits()),
        compared: bridge::compared(&view).unwrap_or_default(),
        ..Standing::default()
    };

    let Some((bridge, report)) = bridge::bridge(&view).zip(bridge::report(&view)) else { return Ok(Json(limits)) };
    Ok(Json(Standing {
        is_copied: report.is_copied,
        is_finishing: bridge.finishing.is_some(),
        failure: failure(&report),
        old_services: old_services(&view, &bridge).iter().map(ToString::to_string).collect(),
        examined_seconds: (report.examined_milliseconds > 0)
            .then(|| now_milliseconds().saturating_sub(report.examined_milliseconds).div_ceil(1000)),
        refused_count: report.refused_count,
        refusals: report.refusals,
        obstacle: bridge.obstacle,
        addresses: Some(bridge.old.addresses),
        ..limits
    }))
}

/// The items of the members that are no copies, and the services that outlast their instances.
async fn own(State(shared): State<Arc<Shared>>) -> Result<Json<BTreeSet<String>>, (StatusCode, String)> {
    let view = shared.member.barrier().await.map_err(|failure| unavailable(&failure))?;
    let subjects = move || {
        let lasting = registry::services(&view, None, None).filter(|(_, one)| one.persistent || one.configured);
        bridge::own_subjects(&view).into_iter().chain(lasting.map(|(name, _)| service_subject(&name))).collect()
    };
    tokio::task::spawn_blocking(subjects).await.map(Json).map_err(|error| unavailable(&error))
}

/// The copies of the present bridge, with their [`bridge::digests`].
async fn copies(State(shared): State<Arc<Shared>>) -> Result<Json<BTreeMap<String, String>>, (StatusCode, String)> {
    let view = shared.member.barrier().await.map_err(|failure| unavailable(&failure))?;
    let digests = move || bridge::digests(&view, |table, key| bridge::is_marked(&view, table, key));
    tokio::task::spawn_blocking(digests).await.map(Json).map_err(|error| unavailable(&error))
}

/// Says whether this member could begin a bridge, and changes nothing.
async fn check(State(shared): State<Arc<Shared>>, Json(old): Json<OldServers>) -> Answer {
    checked(&shared, old).await?;
    show(State(shared)).await
}

async fn begin(State(shared): State<Arc<Shared>>, Json(old): Json<OldServers>) -> Answer {
    submit(&shared, Change::Begin(checked(&shared, old).await?)).await?;
    show(State(shared)).await
}

/// Refuses old servers that this member cannot read, or whose tokens it would reject.
async fn checked(shared: &Shared, old: OldServers) -> Result<OldServers, (StatusCode, String)> {
    let ensemble_id = shared.member.members().await.map_err(|failure| unavailable(&failure))?.ensemble_id;
    let old = OldServers { ensemble_id, ..old };
    let unreadable = |failure| (StatusCode::BAD_GATEWAY, format!("cannot read the old servers: {failure}"));
    let source = connect(&old, QUICK_TIMEOUT).map_err(unreadable)?;
    source.services("").await.map_err(unreadable)?;
    if source.client().token().is_some_and(|token| crate::auth::has_wrong_previous_key(shared, &token)) {
        return Err((StatusCode::CONFLICT, WRONG_KEY.to_owned()));
    }
    Ok(old)
}

async fn finish(State(shared): State<Arc<Shared>>, Json(skips_refused): Json<bool>) -> Answer {
    submit(&shared, Change::Finish(skips_refused)).await?;
    show(State(shared)).await
}

async fn abandon(State(shared): State<Arc<Shared>>) -> Answer {
    let present = bridge::bridge(&*shared.member.barrier().await.map_err(|failure| unavailable(&failure))?);
    if let Some(present) = present {
        submit(&shared, Change::End("was abandoned".to_owned())).await?;
        end_copies(&shared, &present).await;
    }
    show(State(shared)).await
}

async fn submit(shared: &Shared, change: Change) -> Result<(), (StatusCode, String)> {
    let decided = shared.member.submit(PROTOCOL, StreamId::NONE, change.unguarded().request()).await;
    match Outcome::decode(decided.map_err(|failure| unavailable(&failure))?.bytes).unwrap_or_default().verdict() {
        Verdict::Unknown => Err(unavailable(&UPGRADE_FIRST)),
        _ => Ok(()),
    }
}
