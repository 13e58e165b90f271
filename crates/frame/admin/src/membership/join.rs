//! `/members/join`: the request of a member with an empty data folder, and both ends of its way. The leader decides it.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use axum::Extension;
use axum::extract::State;
use axum::http::StatusCode;
use axum::response::{IntoResponse as _, Json, Response};
use frontend::security::audit::{Kind, Outcome};
use node::join::{JoinAnswer, JoinRequest, cluster_mismatch};
use node::{Handle, MemberAddress, NodeId};
use serde::{Deserialize, Serialize};
use tokio::task::JoinSet;
use tokio::time::{sleep, timeout};

use super::take_over;
use crate::cluster::client::{Authentication, Credentials, HttpError, get_json, order};
use crate::{ADMIN, Caller, Failed, Report, Shared, starting};

/// The pause between two rounds of requests.
const PAUSE: Duration = Duration::from_millis(500);
/// A member answers at once, so a longer wait only delays the next round.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(5);

/// A [`JoinRequest`] as JSON.
#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Asked {
    ensemble: String,
    number: u64,
    name: String,
    peer: String,
    client: BTreeMap<String, String>,
    priority: u8,
    is_refused: bool,
}

/// A [`JoinAnswer`] as JSON.
#[derive(Serialize, Deserialize)]
struct Answered {
    is_leader: bool,
    text: String,
    /// The admin address of the leader, if another member answers.
    leader: Option<String>,
}

pub(crate) async fn answer(
    State(shared): State<Arc<Shared>>,
    Extension(caller): Extension<Caller>,
    Json(asked): Json<Asked>,
) -> Response {
    let Some(handle) = shared.admin.handle.get() else { return starting(&shared.admin) };
    if let Some(text) = take_over::refusal_of_joins(&shared.admin).await {
        return Json(Answered { is_leader: false, text, leader: None }).into_response();
    }

    let Asked { ensemble, number, name, peer, client, priority, is_refused } = asked;
    let member = MemberAddress { id: NodeId(number), name: name.clone(), peer: peer.clone(), client, priority };
    let answer = match handle.answer_join(JoinRequest { ensemble, member, is_refused }).await {
        Ok(answer) => answer,
        Err(failure) => return Failed::from(failure).into_response(),
    };

    let (operation, leader) = match &answer {
        JoinAnswer::Adding => (Some("member join"), None),
        JoinAnswer::Replacing => (Some("member replace"), None),
        JoinAnswer::Waiting(_) => (None, None),
        JoinAnswer::NotLeader(leader) => (None, leader.as_ref().and_then(|leader| leader.client.get(ADMIN).cloned())),
    };
    if let Some(operation) = operation {
        caller.audit(Kind::Admin).operation(operation).subjects([&name, &peer]).end(Outcome::Ok);
    }

    let is_leader = !matches!(answer, JoinAnswer::NotLeader(_));
    Json(Answered { is_leader, text: answer.to_string(), leader }).into_response()
}

/// Asks the members at these admin addresses to add this member, until it has data or stops. `credentials` is called for each round,
/// so a corrected password file needs no restart.
pub async fn ask_to_join(
    handle: Handle,
    listed: Vec<String>,
    credentials: impl Fn() -> anyhow::Result<Option<Credentials>>,
) {
    if listed.is_empty() {
        return;
    }
    let mut leader = None;
    while let Ok(Some(request)) = handle.join_request().await {
        let JoinRequest { ensemble, member: MemberAddress { id, name, peer, client, priority }, is_refused } = request;
        let asked = Asked { ensemble, number: id.0, name, peer, client, priority, is_refused };
        let reason = match (cluster_mismatch(&clusters(&listed, &asked.ensemble).await), credentials()) {
            (Some(mismatch), _) => mismatch,
            (None, Ok(credentials)) => ask_all(&listed, &mut leader, &asked, credentials.as_ref()).await,
            (None, Err(error)) => format!("{error:#}"),
        };
        handle.join_answered(reason);
        sleep(PAUSE).await;
    }
}

/// The names of the listed members of this ensemble that answer, each with the ID of its cluster.
async fn clusters(listed: &[String], ensemble: &str) -> Vec<(String, String)> {
    let ask = |address: String| async move { get_json::<Report>(&address, "/status").await.ok() };
    let reports = listed.iter().cloned().map(ask).collect::<JoinSet<_>>().join_all().await;
    let own = reports.into_iter().flatten().filter(|report| report.ensemble == ensemble);
    let mut clusters: Vec<_> = own.filter_map(|report| Some((report.name, report.host?.ensemble_id?))).collect();
    clusters.sort();
    clusters
}

/// One round: the leader's answer, or else those of all members. The file need not list the leader, so `leader` keeps its address.
async fn ask_all(
    listed: &[String],
    leader: &mut Option<String>,
    asked: &Asked,
    credentials: Option<&Credentials>,
) -> String {
    let unlisted = leader.take().filter(|leader| !listed.contains(leader));
    let mut requests = JoinSet::new();
    for address in listed.iter().cloned().chain(unlisted) {
        let asked = asked.clone();
        let credentials = credentials.cloned();
        requests.spawn(async move { (ask(&address, &asked, credentials.as_ref()).await, address) });
    }

    let mut reasons = BTreeMap::new();
    while let Some(Ok((answer, address))) = requests.join_next().await {
        let reason = match answer {
            Ok(answer) if answer.is_leader => {
                *leader = Some(address);
                return answer.text;
            }
            Ok(answer) => {
                *leader = answer.leader.or(leader.take());
                format!("{address}: {}", answer.text)
            }
            Err(why) => why,
        };
        reasons.insert(address, reason);
    }

    format!("no leader has taken the request to join ({})", reasons.into_values().collect::<Vec<_>>().join("; "))
}

async fn ask(address: &str, asked: &Asked, credentials: Option<&Credentials>) -> Result<Answered, String> {
    let authentication = credentials.map(|credentials| Authentication { credentials, listed: None });
    let answer = timeout(ANSWER_TIMEOUT, order(address, authentication, "/members/join", asked)).await;
    let answer = answer.map_err(|_| format!("{address}: timed out after {ANSWER_TIMEOUT:?}"))?;
    answer.map_err(|error| match error.downcast_ref::<HttpError>().map(|error| error.status) {
        Some(StatusCode::FORBIDDEN) if credentials.is_none() => {
            format!("{address} requires the role operator: set peers.tls_certificate, or CONCLAVE_CREDENTIALS")
        }
        _ => format!("{error:#}"),
    })
}
