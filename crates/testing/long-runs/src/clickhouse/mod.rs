//! `cargo xtask clickhouse`: real ClickHouses on three members as their Keeper, while leaders are killed. First the newest
//! one as a library, for all that it asks of a Keeper; then two whole servers, for what replicas do with each other.

mod embedded;
mod server;
mod servers;

use std::path::PathBuf;

use anyhow::Context as _;

use crate::command_line::say;

/// How often the leader is killed in each part.
const KILLS: usize = 3;

/// Rows that must be kept before, between and after the kills.
const ROWS: usize = 50;

pub(crate) fn main() -> anyhow::Result<()> {
    embedded::run(&named("CONCLAVE_CLICKHOUSE", "a Python that has chdb")?)?;
    servers::run(&named("CONCLAVE_CLICKHOUSE_SERVER", "the program clickhouse-server")?)
}

fn named(variable: &str, what: &str) -> anyhow::Result<PathBuf> {
    std::env::var_os(variable).map(PathBuf::from).with_context(|| format!("{variable} names {what}"))
}

/// The part of a configuration that tells where the Keeper is.
fn zookeeper(servers: &str) -> String {
    let node = |server: &str| {
        let (host, port) = server.rsplit_once(':').unwrap_or((server, "2181"));
        format!("<node><host>{host}</host><port>{port}</port></node>")
    };
    let nodes: String = servers.split(',').map(node).collect();
    format!("<zookeeper>{nodes}<session_timeout_ms>10000</session_timeout_ms></zookeeper>")
}
