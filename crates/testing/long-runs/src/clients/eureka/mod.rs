//! Real clients of Eureka, and Prometheus, on three members while each leader is killed.

pub(crate) mod cross;
mod failover;
pub(crate) mod moving;
mod program;
mod prometheus;
mod server;

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::Context as _;
use conclave_e2e::eureka::source;
use conclave_e2e::free_addresses;

use super::java::Java;
use super::told;

/// The pause before a query is repeated.
const PAUSE: Duration = Duration::from_millis(100);

/// The Spring Cloud Netflix whose class path is in this variable.
pub(crate) fn spring(variable: &str) -> anyhow::Result<()> {
    let program = Java::compile(source, "Spring", variable)?;
    failover::run([program.command(&[]), program.command(&[])], None)
}

pub(crate) fn python() -> anyhow::Result<()> {
    failover::run([python_client()?, python_client()?], None)
}

/// One program fetches full lists, which is the default. The other one fetches deltas.
pub(crate) fn node() -> anyhow::Result<()> {
    let script = Path::new(&told("CONCLAVE_EUREKA_NODE")?).join("eureka.mjs");
    let commands = ["false", "true"].map(|use_delta| {
        let mut node = Command::new("node");
        node.arg(&script).env("USE_DELTA", use_delta);
        node
    });
    failover::run(commands, None)
}

/// Prometheus discovers the instances of two Python programs.
pub(crate) fn prometheus() -> anyhow::Result<()> {
    failover::run([python_client()?, python_client()?], Some(&told("CONCLAVE_PROMETHEUS")?))
}

fn python_client() -> anyhow::Result<Command> {
    let mut python = Command::new(told("CONCLAVE_EUREKA_PYTHON")?);
    python.arg("-u").arg(source("client.py"));
    Ok(python)
}

fn free_port() -> anyhow::Result<u16> {
    let [address] = free_addresses();
    Ok(address.rsplit_once(':').context("an address has a port")?.1.parse()?)
}
