//! One side of the comparison: the members of one server, filled with keys, and the clients that load them.

use std::any::Any;
use std::path::Path;
use std::time::Duration;

use anyhow::{bail, ensure};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::free_addresses;
use conclave_e2e::process::resident_bytes;
use conclave_e2e::zookeeper::server::{Purpose, classes};
use conclave_e2e::zookeeper::servers::Servers;
use test_kit::MemberProcess;
use test_kit::Relay;

use super::etcd::endpoint::{Endpoint, Logins};
use super::etcd::peers::Peers;
use super::etcd::resumed::Resumed;
use super::etcd::setup;
use super::etcd::updates::Updates;
use super::etcd::watchers::Watchers;
use super::floor::Floor;
use super::lines::{Cluster, KEYS, Load, Measured, Protocol, VALUE, ZOOKEEPER_MIXED};
use super::secure::SecureFiles;
use super::{etcd, zookeeper};

/// Java compiles ZooKeeper while it runs. These are the times of load before the first line, and before each line.
const JAVA_FIRST_WARM_UP: Duration = Duration::from_secs(20);
const JAVA_WARM_UP: Duration = Duration::from_secs(4);

/// A shorter round of Kubernetes' updates would mostly fill and drain the queues.
const UPDATES_ROUND_MIN: Duration = Duration::from_secs(2);

/// Members of one server. They stop when this is dropped.
pub(crate) struct Side {
    pub(crate) title: &'static str,
    /// The leader's is the last one.
    pub(crate) addresses: Vec<String>,
    /// These have the order of the addresses.
    pub(crate) processes: Vec<u32>,
    /// The shortest time of load before the first round of a line.
    pub(crate) warm_up: Duration,
    logins: Option<Logins>,
    _members: Box<dyn Any>,
}

impl Side {
    /// A side without logins, whose members keep running when it is dropped.
    fn new(title: &'static str, addresses: Vec<String>, processes: Vec<u32>) -> Side {
        Side { title, addresses, processes, warm_up: Duration::ZERO, logins: None, _members: Box::new(()) }
    }

    /// New members of Conclave, which run this program.
    pub(crate) async fn conclave(
        title: &'static str,
        program: &Path,
        settings: &[&str],
        cluster: Cluster,
        protocol: Protocol,
    ) -> anyhow::Result<Side> {
        if cluster.permissions.is_some() {
            let files = SecureFiles::new()?;
            let (side, members) = Side::secure(title, &files, program, settings, cluster).await?;
            return Ok(Side { _members: Box::new((members, files)), ..side });
        }
        let mut ensemble = Ensemble::start_all(program, tempfile::tempdir()?, cluster.members, settings)?;
        if !cluster.distance.is_zero() {
            move_apart(&mut ensemble, cluster.distance)?;
        }
        Side::of(title, ensemble, protocol).await
    }

    /// New members of Conclave with these files. The caller keeps their processes.
    pub(crate) async fn secure(
        title: &'static str,
        files: &SecureFiles,
        program: &Path,
        settings: &[&str],
        cluster: Cluster,
    ) -> anyhow::Result<(Side, Vec<MemberProcess>)> {
        let (addresses, members) = files.start(program, settings)?;
        let processes = members.iter().map(MemberProcess::id).collect();
        let side = Side { logins: Some(files.logins()?), ..Side::new(title, addresses, processes) };
        for (endpoint, member) in side.endpoints().iter().zip(&members) {
            setup::until_serving(endpoint).await.map_err(|error| error.context(member.log()))?;
        }
        Ok((side.prepared(cluster, Protocol::Etcd).await?, members))
    }

    /// Running members of Conclave.
    pub(crate) async fn of(title: &'static str, ensemble: Ensemble, protocol: Protocol) -> anyhow::Result<Side> {
        let side = Side::borrowing(title, &ensemble, protocol).await?;
        Ok(Side { _members: Box::new(ensemble), ..side })
    }

    /// The same, but the members keep running when the side is dropped.
    pub(crate) async fn borrowing(
        title: &'static str,
        ensemble: &Ensemble,
        protocol: Protocol,
    ) -> anyhow::Result<Side> {
        let members = ensemble.members().iter();
        let addresses = match protocol {
            Protocol::Etcd => ensemble.etcd(),
            Protocol::ZooKeeper => members.clone().map(|member| member.zookeeper.clone()).collect(),
        };
        let processes = members.map(|member| member.pid).collect();
        Side::new(title, addresses, processes).prepared(Cluster::USUAL, protocol).await
    }

    /// The real servers of a protocol.
    pub(crate) async fn real(cluster: Cluster, protocol: Protocol) -> anyhow::Result<Side> {
        let side = match protocol {
            Protocol::Etcd => {
                let peers = Peers::start(tempfile::tempdir()?, cluster).await?;
                let side = Side::new("etcd", peers.addresses.clone(), peers.processes());
                Side { logins: peers.logins.clone(), _members: Box::new(peers), ..side }
            }
            Protocol::ZooKeeper => {
                ensure!(cluster == Cluster::USUAL, "ZooKeeper is compared only with three members on loopback");
                let addresses = free_addresses::<3>().to_vec();
                let servers = Servers::start(&classes(), &addresses, Purpose::Benchmark)?;
                let side = Side::new("ZooKeeper", addresses, servers.processes());
                Side { warm_up: JAVA_WARM_UP, _members: Box::new(servers), ..side }
            }
        };
        let side = side.prepared(cluster, protocol).await?;
        if protocol == Protocol::ZooKeeper {
            side.clients(ZOOKEEPER_MIXED).await?.run(0, JAVA_FIRST_WARM_UP).await?;
        }
        Ok(side)
    }

    async fn prepared(mut self, cluster: Cluster, protocol: Protocol) -> anyhow::Result<Side> {
        let first = &self.endpoints()[0];
        if let Some(permissions) = cluster.permissions {
            setup::enable_users(first, permissions).await?;
        }
        match protocol {
            Protocol::Etcd => setup::fill(first, cluster.value_bytes()).await?,
            Protocol::ZooKeeper => zookeeper::fill(&self.addresses[0], KEYS).await?,
        }
        let leader = self.leader(protocol).await?;
        self.addresses.rotate_left(leader + 1);
        self.processes.rotate_left(leader + 1);
        Ok(self)
    }

    /// The members for clients of etcd, in the order of the addresses.
    pub(crate) fn endpoints(&self) -> Vec<Endpoint> {
        self.addresses.iter().map(|address| Endpoint::new(address, self.logins.clone())).collect()
    }

    /// The place of the member that leads now.
    pub(crate) async fn leader(&self, protocol: Protocol) -> anyhow::Result<usize> {
        for place in 0..self.addresses.len() {
            let leads = match protocol {
                Protocol::Etcd => etcd::leads(&self.endpoints()[place]).await?,
                Protocol::ZooKeeper => zookeeper::leads(&self.addresses[place]).await?,
            };
            if leads {
                return Ok(place);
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
        let members = self.endpoints();
        let first_used = |load: Load| if load.is_at_leader { members.len() - 1 } else { 0 };
        Ok(match measured {
            Measured::Etcd(load) => {
                Clients::Etcd(etcd::load::Clients::connect(load, &members[first_used(load)..]).await?)
            }
            Measured::ZooKeeper(load) => {
                Clients::ZooKeeper(zookeeper::Clients::connect(load, &self.addresses[first_used(load)..])?)
            }
            Measured::Events(watches) => Clients::Watchers(Watchers::open(&members, watches).await?),
            Measured::Updates(load) => Clients::Updates(Updates::open(&members, load).await?),
            Measured::Resumed(wanted) => Clients::Resumed(Resumed::prepare(&members, wanted).await?),
            Measured::Memory { .. } => bail!("the line of memory has no clients"),
        })
    }
}

/// Starts the members again, each behind a relay at its old address for peers.
fn move_apart(ensemble: &mut Ensemble, distance: Duration) -> anyhow::Result<()> {
    let listed = ensemble.member_command(&["list"])?;
    let members = ensemble.members().to_vec();
    members.iter().try_for_each(|member| ensemble.kill(&member.name))?;
    for member in &members {
        let mut listed = listed["members"].as_array().into_iter().flatten();
        let peer = listed.find(|listed| listed["name"] == member.name).and_then(|listed| listed["peer"].as_str());
        let Some(peer) = peer else { bail!("`conclave member list` has no peer address of {}", member.name) };
        let [listens] = free_addresses();
        let configuration = std::fs::read_to_string(&member.config)?;
        std::fs::write(&member.config, format!("{configuration}\n[listen]\npeer = \"{listens}\"\n"))?;
        Relay::delaying(peer, listens, distance / 2)?;
    }
    let names: Vec<&str> = members.iter().map(|member| member.name.as_str()).collect();
    ensemble.restart_together(&names)?;
    names.iter().try_for_each(|name| ensemble.leader_known_by(name).map(drop))
}

/// The clients of one line on one side.
pub(crate) enum Clients {
    Etcd(etcd::load::Clients),
    ZooKeeper(zookeeper::Clients),
    Watchers(Watchers),
    Updates(Updates),
    Resumed(Resumed),
    Floor(Floor),
}

impl Clients {
    /// Loads the members for this long, and returns the time of each operation. No two rounds of a line have the same number.
    pub(crate) async fn run(&mut self, round: usize, lasts: Duration) -> anyhow::Result<Vec<Duration>> {
        match self {
            Clients::Etcd(clients) => clients.run(round, lasts).await,
            Clients::ZooKeeper(clients) => clients.run(round, lasts).await,
            Clients::Watchers(watchers) => watchers.run(VALUE, lasts).await,
            Clients::Updates(updates) => updates.run(lasts.max(UPDATES_ROUND_MIN)).await,
            Clients::Resumed(resumed) => resumed.run(lasts).await,
            Clients::Floor(floor) => floor.run(lasts).await,
        }
    }
}
