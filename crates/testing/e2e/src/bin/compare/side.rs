//! One side of the comparison: three members of one server, filled with keys, and the clients that load them.

use std::any::Any;
use std::time::Duration;

use anyhow::bail;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::fill::{Fill, fill};
use conclave_e2e::free_addresses;
use conclave_e2e::process::resident_bytes;
use conclave_e2e::zookeeper::server::{Purpose, classes};
use conclave_e2e::zookeeper::servers::Servers;

use crate::etcd::peers::Peers;
use crate::etcd::watchers::Watchers;
use crate::lines::{KEYS, Measured, Protocol, VALUE, ZOOKEEPER_MIXED};
use crate::{etcd, zookeeper};

/// Java compiles ZooKeeper while it runs. These are the times of load before the first line, and before each line.
const JAVA_FIRST_WARM_UP: Duration = Duration::from_secs(20);
const JAVA_WARM_UP: Duration = Duration::from_secs(4);

/// Members of one server. They stop when this is dropped.
pub(crate) struct Side {
    pub(crate) title: &'static str,
    /// The leader's is the last one: a lone client uses a follower on every side, as two of three clients do.
    pub(crate) addresses: Vec<String>,
    pub(crate) processes: Vec<u32>,
    /// The shortest time of load before the first round of a line.
    pub(crate) warm_up: Duration,
    _members: Box<dyn Any>,
}

impl Side {
    /// Members of Conclave.
    pub(crate) async fn of(title: &'static str, ensemble: Ensemble, protocol: Protocol) -> anyhow::Result<Side> {
        let members = ensemble.members().iter();
        let addresses = match protocol {
            Protocol::Etcd => ensemble.etcd(),
            Protocol::ZooKeeper => members.clone().map(|member| member.zookeeper.clone()).collect(),
        };
        let processes = members.map(|member| member.pid).collect();
        Side { title, addresses, processes, warm_up: Duration::ZERO, _members: Box::new(ensemble) }
            .prepared(protocol)
            .await
    }

    /// The real servers of a protocol.
    pub(crate) async fn real(protocol: Protocol) -> anyhow::Result<Side> {
        let side = match protocol {
            Protocol::Etcd => {
                let peers = Peers::start().await?;
                let (addresses, processes) = (peers.addresses.clone(), peers.processes());
                Side { title: "etcd", addresses, processes, warm_up: Duration::ZERO, _members: Box::new(peers) }
            }
            Protocol::ZooKeeper => {
                let addresses = free_addresses::<3>().to_vec();
                let servers = Servers::start(&classes(), &addresses, Purpose::Benchmark)?;
                let processes = servers.processes();
                Side { title: "ZooKeeper", addresses, processes, warm_up: JAVA_WARM_UP, _members: Box::new(servers) }
            }
        };
        let side = side.prepared(protocol).await?;
        if protocol == Protocol::ZooKeeper {
            side.clients(ZOOKEEPER_MIXED).await?.run(0, JAVA_FIRST_WARM_UP).await?;
        }
        Ok(side)
    }

    async fn prepared(mut self, protocol: Protocol) -> anyhow::Result<Side> {
        match protocol {
            Protocol::Etcd => fill(&self.addresses[0], Fill { keys: KEYS, value: VALUE }).await?,
            Protocol::ZooKeeper => zookeeper::fill(&self.addresses[0], KEYS).await?,
        }
        for place in 0..self.addresses.len() {
            let leads = match protocol {
                Protocol::Etcd => etcd::leads(&self.addresses[place]).await?,
                Protocol::ZooKeeper => zookeeper::leads(&self.addresses[place]).await?,
            };
            if leads {
                self.addresses.rotate_left(place + 1);
                return Ok(self);
            }
        }
        bail!("no member of {} is the leader", self.title)
    }

    /// Resident memory of an average member.
    pub(crate) fn memory(&self) -> anyhow::Result<u64> {
        let all = self.processes.iter().map(|process| resident_bytes(*process)).sum::<anyhow::Result<u64>>()?;
        Ok(all / self.processes.len() as u64)
    }

    /// Connects the clients of a line.
    pub(crate) async fn clients(&self, measured: Measured) -> anyhow::Result<Clients> {
        let addresses = &self.addresses;
        Ok(match measured {
            Measured::Etcd(load) => Clients::Etcd(etcd::load::Clients::connect(load, addresses).await?),
            Measured::ZooKeeper(load) => Clients::ZooKeeper(zookeeper::Clients::connect(load, addresses)?),
            Measured::Events { watches, connections } => {
                Clients::Watchers(Watchers::open(addresses, watches, connections).await?)
            }
            Measured::Memory { .. } => bail!("the line of memory has no clients"),
        })
    }
}

/// The clients of one line on one side.
pub(crate) enum Clients {
    Etcd(etcd::load::Clients),
    ZooKeeper(zookeeper::Clients),
    Watchers(Watchers),
}

impl Clients {
    /// Loads the members for this long, and returns the time of each operation. No two rounds of a line have the same number.
    pub(crate) async fn run(&mut self, round: usize, lasts: Duration) -> anyhow::Result<Vec<Duration>> {
        match self {
            Clients::Etcd(clients) => clients.run(round, lasts).await,
            Clients::ZooKeeper(clients) => clients.run(round, lasts).await,
            Clients::Watchers(watchers) => watchers.run(VALUE, lasts).await,
        }
    }
}
