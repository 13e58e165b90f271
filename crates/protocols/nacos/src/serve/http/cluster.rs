//! Routes of the cluster: its members, their connections, and Spring's actuator. `conclave member` changes the members.

use std::collections::BTreeMap;
use std::sync::Arc;

use axum::http::header::CONTENT_TYPE;
use axum::http::{HeaderValue, StatusCode};
use frontend::MetricsPage;
use node::{MemberStatus, Status};
use plumbing::address::{HostPort, host_part, port_part};
use serde_json::{Value, json};

use super::response::{self, Refusal, Reply, Response};
use super::{Call, Version};
use crate::auth::{self, Action, Resource};
use crate::metrics;
use crate::serve::balance::{self, Load};
use crate::serve::now_milliseconds;

/// The name under which `members.nacos` stands among a member's addresses.
const ADDRESS_KEY: &str = "nacos";

/// Answers the paths below `/v1/core`, `/v2/core`, `/v3/admin/core` and `/actuator`.
pub(super) async fn route(call: &Call) -> Reply {
    match call.route() {
        ("GET", "/actuator/prometheus") => prometheus(call).await,
        ("GET", "/v1/core/cluster/health" | "/v2/core/cluster/node/self/health") => Ok(data(call, &json!("UP"))),
        (method, path) => match path.split_once("/core/") {
            Some((_, rest)) => administer(call, method, rest).await,
            None => Ok(response::unknown_path(call)),
        },
    }
}

async fn administer(call: &Call, method: &str, path: &str) -> Reply {
    let authorize = || auth::authorize(&call.shared, &call.caller, Action::Write, Resource::Admin);
    // The image of a web page is a GET without the header `Origin`, but it has no token.
    let moves_clients = matches!(path, "loader/smartReloadCluster" | "loader/reloadClient" | "loader/reloadCurrent");
    if moves_clients && method == "GET" && !auth::is_enabled(&call.shared) {
        let message = "without a login, this path does not take GET, because any web page can send that: use POST";
        return Err(Refusal::new(StatusCode::METHOD_NOT_ALLOWED, response::SERVER_ERROR, message));
    }

    let handler: fn(&Call) -> Reply = match (method, path) {
        ("GET", "cluster/self" | "cluster/node/self") => own_node,
        ("GET", "cluster/nodes" | "cluster/node/list") => nodes,
        ("GET", "cluster/simple/nodes") => addresses,
        ("GET", "loader/cluster") => {
            authorize()?;
            return Ok(load(call).await);
        }
        ("GET" | "POST", "loader/smartReloadCluster") => {
            authorize()?;
            return relieve(call).await;
        }
        ("GET", "loader/current") => connections,
        ("GET" | "POST", "loader/reloadClient") => move_client,
        ("GET" | "POST", "loader/reloadCurrent") => move_clients,
        ("POST", "cluster/server/leave") | ("PUT", "cluster/node/list") | ("DELETE", "cluster/nodes") => {
            |_| Err(Refusal::invalid("the members cannot be changed on this port: use `conclave member`"))
        }
        _ => return Ok(response::unknown_path(call)),
    };
    authorize()?;
    handler(call)
}

/// The page has counts and no names of users' data, so it needs no token.
async fn prometheus(call: &Call) -> Reply {
    let shared = Arc::clone(&call.shared);
    let written = tokio::task::spawn_blocking(move || {
        let mut page = MetricsPage::default();
        metrics::write(&shared, &mut page);
        page.into_text()
    });
    let failed = |_| {
        Refusal::new(StatusCode::INTERNAL_SERVER_ERROR, response::SERVER_ERROR, "the page failed: see the member's log")
    };
    let mut answer = response::text(written.await.map_err(failed)?);
    answer.headers_mut().insert(CONTENT_TYPE, HeaderValue::from_static(frontend::view::metrics::CONTENT_TYPE));
    Ok(answer)
}

fn data(call: &Call, data: &Value) -> Response {
    if call.version == Version::V1 { response::rest(None, data) } else { response::success(data) }
}

/// The members that serve Nacos, each with its address.
pub(in crate::serve) fn serving(status: &Status) -> impl Iterator<Item = (&MemberStatus, &str)> {
    status.members.iter().filter_map(|member| Some((member, member.client.get(ADDRESS_KEY)?.as_str())))
}

fn node_state(member: &MemberStatus) -> &'static str {
    if member.connected { "UP" } else { "DOWN" }
}

pub(in crate::serve) fn own_address(status: &Status) -> &str {
    serving(status).find(|(member, _)| member.id == status.id).map_or("", |(_, address)| address)
}

/// Nacos's `Member`.
fn describe(status: &Status, member: &MemberStatus, address: &str) -> Value {
    let leader = status.members.iter().find(|other| Some(other.id) == status.leader).map(|leader| &leader.peer);
    let voters: Vec<&String> = status.members.iter().filter(|other| other.voter).map(|voter| &voter.peer).collect();
    let group = json!({"leader": leader, "raftGroupMember": voters, "term": status.term});
    json!({
        "ip": host_part(address),
        "port": port_part(address).unwrap_or_default(),
        "address": address,
        "state": node_state(member),
        "failAccessCnt": 0,
        "grpcReportEnabled": true,
        "abilities": {"remoteAbility": {"supportRemoteConnection": true}},
        "extendInfo": {
            "name": member.name,
            "version": member.release.as_ref().map(|(version, _)| version),
            "lastRefreshTime": now_milliseconds(),
            "raftMetaData": {"metaDataMap": {"conclave": group}},
        },
    })
}

fn own_node(call: &Call) -> Reply {
    let status = call.shared.member.status();
    let Some(member) = status.members.iter().find(|member| member.id == status.id) else {
        let message = "this member is not in the cluster: ask another one";
        return Err(Refusal::new(StatusCode::SERVICE_UNAVAILABLE, response::SERVER_ERROR, message));
    };
    Ok(data(call, &describe(&status, member, own_address(&status))))
}

fn nodes(call: &Call) -> Reply {
    let status = call.shared.member.status();
    let prefix = call.parameters.or("address", call.parameters.text("keyword"));
    let state = call.parameters.get("state");
    let found = serving(&status).filter(|(member, address)| {
        address.starts_with(prefix) && state.is_none_or(|state| state.eq_ignore_ascii_case(node_state(member)))
    });
    Ok(data(call, &found.map(|(member, address)| describe(&status, member, address)).collect()))
}

fn addresses(call: &Call) -> Reply {
    let status = call.shared.member.status();
    Ok(data(call, &serving(&status).filter(|(member, _)| member.connected).map(|(_, address)| address).collect()))
}

/// Version 2 answers the paths of the loader without its envelope.
fn loader_data(call: &Call, data: &Value) -> Response {
    if call.version == Version::V3 { response::success(data) } else { response::json(data) }
}

/// The loads of all members that answer.
async fn load(call: &Call) -> Response {
    let mut loads = balance::loads(&call.shared).await;
    loads.sort_by(|one, other| one.address.cmp(&other.address));

    let detail = loads.iter().map(|load| {
        let metric = json!({
            "conCount": load.clients().to_string(),
            "sdkConCount": load.clients().to_string(),
            "cpu": load.cpu_usage.to_string(),
            "load": load.load_average.to_string(),
        });
        json!({"address": load.address, "metric": metric})
    });

    let members = serving(&call.shared.member.status()).count().max(1);
    let counts = || loads.iter().map(Load::clients);
    let total: usize = counts().sum();
    let figures = json!({
        "detail": detail.collect::<Value>(),
        "memberCount": members,
        "metricsCount": loads.len(),
        "completed": loads.len() >= members,
        "total": total,
        "min": counts().min(),
        "avg": total / loads.len(),
        "max": counts().max(),
        "threshold": (total / loads.len()) as f64 * 1.1,
    });
    loader_data(call, &figures)
}

/// Evens out the clients of all members. Java's numbers may end in `f`.
async fn relieve(call: &Call) -> Reply {
    let given = call.parameters.or("loaderFactor", "0.1");
    let factor = given.trim_end_matches(['f', 'F']).parse::<f64>().ok().filter(|factor| *factor >= 0.0);
    let invalid = || Refusal::invalid(format!("invalid loaderFactor {given:.40}: give a number from 0, such as 0.1"));
    Ok(match (balance::relieve(&call.shared, factor.ok_or_else(invalid)?).await, call.version) {
        (true, Version::V3) => response::success(&Value::Null),
        (false, Version::V3) => {
            response::envelope(response::SERVER_ERROR, Some("server error"), "a member is not ready: try again")
        }
        (is_done, _) => response::text(if is_done { "Ok" } else { "Fail" }),
    })
}

fn connections(call: &Call) -> Reply {
    let sessions = call.shared.sessions.all();
    let described = sessions.iter().map(|session| {
        let labels: &BTreeMap<String, String> = &session.labels;
        let about = json!({
            "connectType": "GRPC",
            "connectionId": session.name,
            "clientIp": session.address.to_string(),
            "remoteIp": session.peer.ip().to_string(),
            "remotePort": session.peer.port(),
            "version": session.client_version,
            "appName": session.label("AppName").unwrap_or("-"),
            "namespaceId": session.tenant,
            "createTime": session.opened_milliseconds,
            "labels": labels,
        });
        (session.name.as_str(), json!({"connected": true, "metaInfo": about}))
    });
    Ok(loader_data(call, &described.collect()))
}

/// `redirectAddress`. Without it, a client chooses another server of its list.
fn redirect(call: &Call) -> Result<Option<(&str, u16)>, Refusal> {
    let Some(address) = call.parameters.get("redirectAddress") else { return Ok(None) };
    let parsed = HostPort::parse(address).map(|to| (to.host, to.port));
    parsed.map(Some).ok_or_else(|| Refusal::invalid(format!("invalid redirectAddress {address:.100}: give HOST:PORT")))
}

fn moved(call: &Call) -> Response {
    if call.version == Version::V3 { response::success(&"success") } else { response::text("success") }
}

fn move_client(call: &Call) -> Reply {
    let id = call.parameters.required("connectionId")?;
    let Some(session) = call.shared.sessions.by_name(id) else {
        let message =
            format!("this member has no connection {id:.200}: ask the member that the client is connected to");
        return Err(Refusal::new(StatusCode::NOT_FOUND, 20004, message));
    };
    session.reset(redirect(call)?);
    Ok(moved(call))
}

/// Keeps the oldest `count` connections, and asks the other clients to move.
fn move_clients(call: &Call) -> Reply {
    let kept = call.parameters.required_number::<usize>("count")?;
    let target = redirect(call)?;
    for session in call.shared.sessions.all().iter().skip(kept) {
        session.reset(target);
    }
    Ok(moved(call))
}
