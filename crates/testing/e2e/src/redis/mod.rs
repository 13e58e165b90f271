//! Real servers of Redis and Valkey, real Sentinels, and a small client for them and for members.

mod client;
mod gate;
mod server;
mod set;
mod writer;

use std::path::PathBuf;

use test_kit::Wait;

pub use self::client::{Client, Reply};
pub use self::gate::{Gate, Hold, Trap};
pub use self::server::{Addresses, Server};
pub use self::set::{ReplicaSet, master_address};
pub use self::writer::{Writer, Written};
use crate::ensemble::Ensemble;

/// The program of the server: `CONCLAVE_REDIS_SERVER`, or that of Debian's package `redis-server`.
#[must_use]
pub fn debian_server() -> PathBuf {
    crate::chosen_tool("CONCLAVE_REDIS_SERVER", "bin/redis-server")
}

/// Starts an ensemble, and waits until the Sentinel port of each member answers.
///
/// # Errors
/// Fails if a member does not serve.
pub fn ensemble(count: usize) -> anyhow::Result<Ensemble> {
    let ensemble = Ensemble::start(count)?;
    for member in ensemble.members() {
        Wait::new("the Sentinel port").until(|| Client::connect(&member.sentinel)?.call(&["PING"]))?;
    }
    Ok(ensemble)
}

/// The host and the port of `host:port`.
fn host_and_port(address: &str) -> (&str, &str) {
    address.rsplit_once(':').expect("an address has a port")
}
