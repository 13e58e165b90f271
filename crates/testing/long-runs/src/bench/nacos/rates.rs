//! Queries and beats as fast as a side answers them. Each client sends one request at a time.

use std::time::{Duration, Instant};

use anyhow::ensure;
use conclave_e2e::nacos::grpc::Connection;
use conclave_e2e::nacos::http;
use serde_json::json;
use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use super::Side;
use crate::bench::rounds::{per_second, side_by_side};

const CLIENTS: usize = 30;
/// Configurations or services that the clients ask for in turns.
const NAMES: usize = 100;
/// Instances of each service.
const INSTANCES: usize = 10;
const CONTENT_BYTES: usize = 1024;
/// Timeouts of ten minutes, so that no instance expires during a measurement.
const METADATA: &str =
    "%7B%22preserved.heart.beat.timeout%22%3A%22600000%22%2C%22preserved.ip.delete.timeout%22%3A%22600000%22%7D";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Load {
    Beats,
    ConfigQueries,
    ServiceQueries,
}

impl Load {
    pub(crate) const ALL: [Load; 3] = [Load::Beats, Load::ConfigQueries, Load::ServiceQueries];

    pub(crate) fn title(self) -> &'static str {
        match self {
            Load::Beats => "HTTP beats",
            Load::ConfigQueries => "gRPC queries of a configuration of 1 KiB",
            Load::ServiceQueries => "gRPC queries of a service with 10 instances",
        }
    }
}

/// The parameters that name one of the instances.
fn instance(number: usize) -> String {
    let service = number % NAMES;
    let port = 8000 + number / NAMES % INSTANCES;
    format!("serviceName=DEFAULT_GROUP%40%40name-{service}&ip=127.0.0.1&port={port}&clusterName=DEFAULT")
}

/// Writes the data of a load. The last writes go through each server, so that all of them have applied the others.
pub(crate) fn prepare(side: &Side, load: Load) -> anyhow::Result<()> {
    let servers = side.addresses.iter().map(|address| http::Client::when_up(address));
    let servers = servers.collect::<anyhow::Result<Vec<_>>>()?;
    let content = "x".repeat(CONTENT_BYTES);
    let count = if load == Load::ConfigQueries { NAMES } else { NAMES * INSTANCES };
    for (number, server) in (0..count + servers.len()).zip(servers.iter().cycle()) {
        let path = if load == Load::ConfigQueries {
            format!("/v1/cs/configs?dataId=name-{number}&group=DEFAULT_GROUP&content={content}")
        } else if number < count {
            format!("/v1/ns/instance?{}&metadata={METADATA}", instance(number))
        } else {
            format!("/v1/ns/instance?serviceName=last&ip=127.0.0.1&port={number}&metadata={METADATA}")
        };
        server.call("POST", &path)?;
    }
    Ok(())
}

/// Runs a load for this long. Returns the requests per second, and per second of the side's CPU time.
pub(crate) fn measure(runtime: &Runtime, side: &Side, load: Load, lasts: Duration) -> anyhow::Result<[f64; 2]> {
    let mut connections = Vec::new();
    if load != Load::Beats {
        let module = if load == Load::ConfigQueries { "config" } else { "naming" };
        for client in 0..CLIENTS {
            connections.push(runtime.block_on(Connection::ready(side.address(client), module))?);
        }
    }
    per_second(&side.processes, |begin| {
        let until = begin + lasts;
        if load == Load::Beats {
            return Ok(side_by_side(0..CLIENTS, |client| beat(side.address(client), client, until))?.into_iter().sum());
        }
        runtime.block_on(async {
            let clients = connections.into_iter().enumerate();
            let clients: JoinSet<_> = clients.map(|(client, to)| query(to, load, client, until)).collect();
            clients.join_all().await.into_iter().sum::<anyhow::Result<usize>>()
        })
    })
}

fn beat(address: &str, client: usize, until: Instant) -> anyhow::Result<usize> {
    let server = http::Client::new(address);
    let mut count = 0;
    while Instant::now() < until {
        let response = server.call("PUT", &format!("/v1/ns/instance/beat?{}", instance(client + CLIENTS * count)))?;
        ensure!(response.contains("10200"), "{address} answers a beat with {response}");
        count += 1;
    }
    Ok(count)
}

async fn query(mut connection: Connection, load: Load, client: usize, until: Instant) -> anyhow::Result<usize> {
    let mut count = 0;
    while Instant::now() < until {
        let name = format!("name-{}", (client + 7 * count) % NAMES);
        if load == Load::ConfigQueries {
            let request = json!({"dataId": name, "group": "DEFAULT_GROUP", "tenant": ""});
            let response = connection.call("ConfigQueryRequest", &request).await?;
            ensure!(response["content"].as_str().map(str::len) == Some(CONTENT_BYTES), "{name}: {response}");
        } else {
            let request = json!({"namespace": "public", "groupName": "DEFAULT_GROUP", "serviceName": name});
            let response = connection.call("ServiceQueryRequest", &request).await?;
            let hosts = response["serviceInfo"]["hosts"].as_array();
            ensure!(hosts.map(Vec::len) == Some(INSTANCES), "{name}: {response}");
        }
        count += 1;
    }
    Ok(count)
}
