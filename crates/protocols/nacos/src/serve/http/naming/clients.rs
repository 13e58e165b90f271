//! Routes that list clients, with their publications and subscriptions. Connections and subscribers are those of this member.
//!
//! The ID of a client is the ID of its connection, or `IP:PORT#EPHEMERAL` for an instance that no connection holds.

use std::collections::BTreeSet;

use axum::http::StatusCode;
use registry::{Listed, Publisher, ServiceName};
use serde_json::{Value, json};
use state::State;

use super::{code, input, scan};
use crate::auth::{self, Action, Resource};
use crate::serve::http::response::{self, Refusal, Reply};
use crate::serve::http::{Call, Version};
use crate::serve::naming::{self, Subscriber};
use crate::serve::{Shared, now_milliseconds};

/// The ID of a publisher without a connection.
fn address_id(listed: &Listed) -> Option<String> {
    let has_connection = matches!(listed.publisher, Publisher::Session(_));
    (!has_connection).then(|| format!("{}#{}", listed.instance.address, listed.is_ephemeral()))
}

/// All publications. It reads each instance, so it belongs into [`scan`].
fn all_publications(state: &State) -> impl Iterator<Item = (ServiceName, Listed)> {
    registry::services(state, None, None).flat_map(move |(name, _)| {
        registry::publications(state, &name).into_iter().map(move |listed| (name.clone(), listed))
    })
}

/// The IDs of the publishers without a connection.
pub(super) fn address_ids(state: &State) -> BTreeSet<String> {
    all_publications(state).filter_map(|(_, listed)| address_id(&listed)).collect()
}

fn authorize(call: &Call) -> Result<(), Refusal> {
    Ok(auth::authorize(&call.shared, &call.caller, Action::Read, Resource::Admin)?)
}

fn unknown(id: &str) -> Refusal {
    Refusal::new(StatusCode::NOT_FOUND, code::NOT_FOUND, format!("clientId [ {id:.200} ] not exist"))
}

pub(super) async fn list(call: &Call) -> Reply {
    authorize(call)?;
    scan(call, |shared, _| {
        let mut ids = address_ids(&shared.member.view());
        ids.extend(connection_ids(shared));
        Ok(response::success(&ids))
    })
    .await
}

/// The IDs of this member's connections for service discovery.
pub(super) fn connection_ids(shared: &Shared) -> Vec<String> {
    let sessions = shared.sessions.all().into_iter();
    sessions.filter(|session| session.label("module") == Some("naming")).map(|session| session.name.clone()).collect()
}

/// The publications of one client.
async fn published_by(call: &Call, id: &str) -> Result<Vec<(ServiceName, Listed)>, Refusal> {
    if call.shared.sessions.by_name(id).is_some() {
        let session = call.shared.naming.sessions().into_iter().find(|(connection, _)| connection == id);
        let view = call.shared.member.view();
        return Ok(session.map(|(_, session)| registry::session_instances(&view, session)).unwrap_or_default());
    }
    let id = id.to_owned();
    scan(call, move |shared, _| {
        let view = shared.member.view();
        let found: Vec<_> =
            all_publications(&view).filter(|(_, listed)| address_id(listed).as_ref() == Some(&id)).collect();
        if found.is_empty() { Err(unknown(&id)) } else { Ok(found) }
    })
    .await
}

/// `lastUpdatedTime` is the time of the answer: no member stores the time of a beat.
pub(super) async fn get(call: &Call) -> Reply {
    authorize(call)?;
    let id = call.parameters.required("clientId")?;
    let (mut client, port) = if let Some(session) = call.shared.sessions.by_name(id) {
        let client = json!({
            "clientType": "connection",
            "connectType": "GRPC",
            "ephemeral": true,
            "appName": session.label("AppName").unwrap_or("-"),
            "version": session.client_version,
            "clientIp": session.address.to_string(),
        });
        (client, u32::from(session.peer.port()))
    } else {
        let (_, listed) = published_by(call, id).await?.pop().ok_or_else(|| unknown(id))?;
        let address = &listed.instance.address;
        (json!({"clientType": "ipPort", "ephemeral": listed.is_ephemeral(), "clientIp": address.ip}), address.port)
    };
    client["clientId"] = json!(id);
    client["lastUpdatedTime"] = json!(now_milliseconds());
    client["clientPort"] = if call.version == Version::V2 { json!(port.to_string()) } else { json!(port) };
    Ok(call.data(&client))
}

/// The name of a service with one more field, whose name depends on the version.
fn with_service(version: Version, name: &ServiceName, [v2_key, v3_key]: [&str; 2], value: &Value) -> Value {
    if version == Version::V2 {
        json!({"namespace": name.namespace, "group": name.group, "serviceName": name.name, v2_key: value})
    } else {
        json!({"namespaceId": name.namespace, "groupName": name.group, "serviceName": name.name, v3_key: value})
    }
}

fn publisher(version: Version, id: &str, listed: &Listed) -> Value {
    let address = &listed.instance.address;
    let cluster_key = if version == Version::V2 { "cluster" } else { "clusterName" };
    json!({"clientId": id, "ip": address.ip, "port": address.port, cluster_key: address.cluster})
}

fn subscriber(version: Version, subscriber: &Subscriber) -> Value {
    let Subscriber { connection, address, agent, application, .. } = subscriber;
    if version == Version::V2 {
        let ip = address.ip().to_string();
        let port = address.port();
        json!({"clientId": connection, "ip": ip, "port": port, "addr": address.to_string(), "app": application, "agent": agent})
    } else {
        json!({"clientId": connection, "address": address.to_string(), "appName": application, "agent": agent})
    }
}

pub(super) async fn publications(call: &Call) -> Reply {
    authorize(call)?;
    let id = call.parameters.required("clientId")?;
    let version = call.version;
    let published = published_by(call, id).await?;
    let items = published.iter().map(|(name, listed)| {
        with_service(version, name, ["registeredInstance", "publisherInfo"], &publisher(version, id, listed))
    });
    Ok(call.data(&items.collect::<Vec<_>>()))
}

pub(super) async fn subscriptions(call: &Call) -> Reply {
    authorize(call)?;
    let id = call.parameters.required("clientId")?;
    let version = call.version;
    // It refuses an unknown client.
    published_by(call, id).await?;
    let found = call.shared.naming.subscribers(|one| one.connection == id);
    let items =
        found.iter().map(|one| with_service(version, &one.service, ["subscriberInfo"; 2], &subscriber(version, one)));
    Ok(call.data(&items.collect::<Vec<_>>()))
}

/// The test of an address against the optional parameters `ip` and `port`.
fn address_filter(call: &Call) -> Result<impl Fn(&str, u32) -> bool, Refusal> {
    let wanted_ip = call.parameters.get("ip");
    let wanted_port = call.parameters.number::<u32>("port")?;
    Ok(move |ip: &str, port: u32| {
        wanted_ip.is_none_or(|wanted| wanted == ip) && wanted_port.is_none_or(|wanted| wanted == port)
    })
}

/// A connection to another member has the ID of its session.
pub(super) fn publishers_of_service(call: &Call) -> Reply {
    authorize(call)?;
    let name = input::service(call)?;
    let is_wanted = address_filter(call)?;
    let sessions = call.shared.naming.sessions();
    let mut published = registry::publications(&call.shared.member.view(), &name);
    published.retain(|listed| is_wanted(&listed.instance.address.ip, listed.instance.address.port));
    let items = published.iter().map(|listed| {
        let id = match listed.publisher {
            Publisher::Session(session) => {
                let local = sessions.iter().find(|(_, other)| *other == session);
                local.map_or_else(|| session.to_string(), |(connection, _)| connection.clone())
            }
            Publisher::Beats | Publisher::Persistent | Publisher::Renewals => address_id(listed).unwrap_or_default(),
        };
        publisher(call.version, &id, listed)
    });
    Ok(call.data(&items.collect::<Vec<_>>()))
}

pub(super) fn subscribers_of_service(call: &Call) -> Reply {
    authorize(call)?;
    let name = input::service(call)?;
    let is_wanted = address_filter(call)?;
    let mut found = naming::subscribers(&call.shared, &call.caller, &name)?;
    found.retain(|one| is_wanted(&one.address.ip().to_string(), one.address.port().into()));
    Ok(call.data(&found.iter().map(|one| subscriber(call.version, one)).collect::<Vec<_>>()))
}

/// A page of the subscribers of a service, with the right to read that service.
pub(super) fn subscribers(call: &Call) -> Reply {
    let name = input::service(call)?;
    let paging = call.parameters.paging(1000)?;
    let page = paging.cut(naming::subscribers(&call.shared, &call.caller, &name)?);

    let items = page.page_items.iter().map(|one| {
        let ip = one.address.ip().to_string();
        let port = one.address.port();
        let mut item = json!({"namespaceId": name.namespace, "ip": ip, "port": port, "agent": one.agent});
        if call.version == Version::V1 {
            item["serviceName"] = json!(naming::grouped_name(&name));
            item["addrStr"] = json!(one.address.to_string());
            item["app"] = json!(one.application);
            item["cluster"] = json!(one.clusters);
        } else {
            item["serviceName"] = json!(name.name);
            item["groupName"] = json!(name.group);
            item["appName"] = json!(one.application);
        }
        item
    });
    let items: Vec<Value> = items.collect();

    Ok(if call.version == Version::V1 {
        call.data(&json!({"count": page.total_count, "subscribers": items}))
    } else {
        call.data(&paging.page(page.total_count, items))
    })
}
