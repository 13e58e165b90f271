//! Clients of Nacos for tests and measurements: two lean ones of our own, and programs with the official ones.

pub mod failover;
pub mod gaps;
pub mod grpc;
pub mod http;
pub mod rnacos;

use std::net::SocketAddr;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;

/// The distance from the main port to the port of gRPC.
const GRPC_OFFSET: u16 = 1000;

/// The address of gRPC that clients derive from a main address.
///
/// # Errors
/// Fails if `main` is no address, or its port is too high.
pub fn grpc_address(main: &str) -> anyhow::Result<String> {
    let mut address: SocketAddr = main.parse().with_context(|| format!("{main:?} is no address"))?;
    address.set_port(address.port().checked_add(GRPC_OFFSET).context("the port is too high")?);
    Ok(address.to_string())
}

/// A main address and its address of gRPC, on which nobody listens.
///
/// # Errors
/// Fails if a free port is too high.
pub fn free_addresses_of_a_server() -> anyhow::Result<[String; 2]> {
    loop {
        let main = test_kit::free_address();
        let grpc = grpc_address(&main)?;
        if test_kit::occupy(grpc.parse::<SocketAddr>()?.port()).is_some() {
            return Ok([main, grpc]);
        }
    }
}

/// The path of one of our programs with an official client.
#[must_use]
pub fn source(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("scripts/nacos").join(name)
}

/// The command of our Python program. The interpreter is `CONCLAVE_NACOS_PYTHON`, or the installed one.
#[must_use]
pub fn python_client() -> Command {
    let python = crate::chosen_tool("CONCLAVE_NACOS_PYTHON", "nacos-python/bin/python");
    let mut command = Command::new(python);
    command.arg("-u").arg(source("client.py"));
    command
}
