//! The part of a protocol in the lab: its original, its engines and its checked clients.

use std::time::Duration;

pub(crate) use conclave_e2e::fault_outcome::Losses;

use super::lab::Lab;
use super::network::Host;
use super::scenario::Scenario;

/// The software on the hosts of the members.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
pub(crate) enum Side {
    Conclave,
    Original,
}

impl Side {
    pub(super) fn name(self) -> &'static str {
        if self == Side::Conclave { "conclave" } else { "original" }
    }
}

/// Starts the engines and the clients of a protocol. The clients run until the lab ends.
pub(crate) type StartWorkload = fn(&mut Lab, Side) -> anyhow::Result<Box<dyn Workload>>;

/// One protocol.
pub(crate) struct System {
    /// Its key under `[[members]]`.
    pub(crate) name: &'static str,
    /// Its port on each member. The original listens there too.
    pub(crate) port: u16,
    /// Further lines of each member's file, with dotted keys.
    pub(crate) settings: &'static str,
    pub(crate) original: Option<Coordinators>,
    pub(crate) workload: StartWorkload,
    pub(crate) engines: Engines,
    /// The duration of each fault: enough for the original to act.
    pub(crate) hold: Duration,
    /// Its scenarios beside the common ones. One with the name of a common one replaces that.
    pub(crate) scenarios: &'static [Scenario],
}

/// The brokers or Redis servers of a protocol.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Engines {
    None,
    /// A write is acknowledged after the replicas have it.
    Synchronous,
    /// A fault of the primary loses its newest writes, with any coordinator.
    Asynchronous,
}

/// The servers on the hosts of the members.
#[derive(Clone, Copy)]
pub(crate) struct Coordinators {
    /// Installs a server on each of these hosts, and does not wait.
    pub(crate) start: fn(&mut Lab) -> anyhow::Result<()>,
    /// The leader, or any fixed host if the system has none. Fails within seconds unless all three serve.
    pub(crate) leader: fn(&Lab) -> anyhow::Result<Host>,
}

/// The engines and clients of one protocol. Its writes have 2,000 bytes, so that they need large packets.
pub(crate) trait Workload: Send {
    /// The hosts of the engines, the primary first. Fails within seconds unless all replicas are in sync, and all clients are ready
    /// for the next fault.
    fn settled(&mut self) -> anyhow::Result<Vec<Host>>;

    /// Checks all that was acknowledged since the last audit, and deletes it if the coordinator holds it. The lab calls this after each
    /// fault, while the clients go on. One member may be down. After an error the lab calls it again.
    fn audit(&mut self) -> anyhow::Result<Losses>;
}
