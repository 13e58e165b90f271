//! The members of one server with its default settings, and their highest peak.

use anyhow::bail;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::zookeeper::server::{Purpose, classes};
use conclave_e2e::zookeeper::servers::Servers;
use tempfile::TempDir;

use super::clients::{Protocol, block_on};
use super::{PATIENT, peak_mebibytes};
use crate::compare::etcd::endpoint::Endpoint;
use crate::compare::etcd::peers::Peers;
use crate::compare::lines::Cluster;
use crate::compare::{etcd, zookeeper};

/// A server, and the port that gets the load.
#[derive(Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Side {
    /// Conclave's ZooKeeper port
    Conclave,
    /// Conclave's etcd port, which keeps old revisions
    ConclaveEtcd,
    Etcd,
    #[value(name = "zookeeper")]
    ZooKeeper,
}

impl Side {
    pub(super) fn protocol(self) -> Protocol {
        if matches!(self, Side::Conclave | Side::ZooKeeper) { Protocol::ZooKeeper } else { Protocol::Etcd }
    }

    pub(super) fn is_original(self) -> bool {
        matches!(self, Side::Etcd | Side::ZooKeeper)
    }
}

enum Running {
    Conclave(Box<Ensemble>),
    Etcd(Peers),
    ZooKeeper(Servers),
}

/// They stop when this is dropped.
pub(super) struct Members {
    running: Running,
    side: Side,
    is_test_build: bool,
    /// The place of the member that is killed.
    down: Option<usize>,
    pub(super) addresses: Vec<String>,
    /// The highest result of [`Members::measure`], in MiB.
    pub(super) peak: u64,
}

impl Members {
    pub(super) fn start(side: Side, folder: TempDir, count: usize, is_test_build: bool) -> anyhow::Result<Members> {
        let (addresses, running) = match side {
            Side::Conclave | Side::ConclaveEtcd => {
                let ensemble = Ensemble::start_all(
                    &conclave_e2e::binary(),
                    folder,
                    count,
                    if is_test_build { &PATIENT } else { &[] },
                )?;
                let addresses = ensemble.members().iter().map(|member| side.protocol().address(member)).collect();
                (addresses, Running::Conclave(Box::new(ensemble)))
            }
            Side::Etcd => {
                let peers = block_on(Peers::start(folder, Cluster::of(count, 0)))?;
                (peers.addresses.clone(), Running::Etcd(peers))
            }
            Side::ZooKeeper => {
                let addresses: Vec<String> = (0..count).map(|_| test_kit::free_address()).collect();
                let servers = Servers::start_in(folder, &classes(), &addresses, Purpose::Benchmark)?;
                (addresses, Running::ZooKeeper(servers))
            }
        };
        Ok(Members { running, side, is_test_build, down: None, addresses, peak: 0 })
    }

    pub(super) fn ensemble(&self) -> Option<&Ensemble> {
        if let Running::Conclave(ensemble) = &self.running { Some(ensemble) } else { None }
    }

    /// The place of the leader. Fails during an election.
    pub(super) fn leader(&self) -> anyhow::Result<usize> {
        for (place, address) in self.addresses.iter().enumerate() {
            let leads = match self.side.protocol() {
                Protocol::Etcd => block_on(etcd::leads(&Endpoint::new(address, None)))?,
                _ => block_on(zookeeper::leads(address))?,
            };
            if leads || self.addresses.len() == 1 {
                return Ok(place);
            }
        }
        bail!("no member is the leader")
    }

    /// Reads the peaks. Fails if a member has exited by itself.
    pub(super) fn measure(&mut self) -> anyhow::Result<()> {
        let processes = match &self.running {
            Running::Conclave(ensemble) => {
                let running = ensemble.members().iter().enumerate().filter(|(place, _)| self.down != Some(*place));
                running.map(|(_, member)| member.pid).collect()
            }
            Running::Etcd(peers) => peers.processes(),
            Running::ZooKeeper(servers) => servers.processes(),
        };
        for process in processes {
            self.peak = self.peak.max(peak_mebibytes(process, self.is_test_build && !self.side.is_original())?);
        }
        Ok(())
    }

    pub(super) fn kill(&mut self, place: usize) -> anyhow::Result<()> {
        self.measure()?;
        self.down = Some(place);
        match &mut self.running {
            Running::Conclave(ensemble) => ensemble.kill(&ensemble.members()[place].name.clone())?,
            Running::Etcd(peers) => peers.kill(place),
            Running::ZooKeeper(servers) => servers.kill(place),
        }
        Ok(())
    }

    /// Starts the killed member, if there is one.
    pub(super) fn restart(&mut self) -> anyhow::Result<()> {
        let Some(place) = self.down.take() else { return Ok(()) };
        match &mut self.running {
            Running::Conclave(ensemble) => ensemble.restart(&ensemble.members()[place].name.clone()),
            Running::Etcd(peers) => block_on(peers.restart(place)),
            Running::ZooKeeper(servers) => servers.start_server(place),
        }
    }
}
