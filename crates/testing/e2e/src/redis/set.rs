//! A replica set of real servers, and its state as a Sentinel reports it. Members and real Sentinels get the same commands.

use std::path::Path;
use std::time::Duration;

use anyhow::{Context as _, bail, ensure};
use test_kit::Wait;

use super::{Addresses, Client, Reply, Server, host_and_port};

/// A master and its replicas.
pub struct ReplicaSet {
    /// Its name at the Sentinels.
    pub name: String,
    /// The first server is the master at the start.
    pub servers: Vec<Server>,
}

/// The `host:port` of the master, as this Sentinel names it.
///
/// # Errors
/// Fails if the Sentinel does not know the set.
pub fn master_address(sentinel: &mut Client, name: &str) -> anyhow::Result<String> {
    match sentinel.ok(&["SENTINEL", "GET-MASTER-ADDR-BY-NAME", name])?.list() {
        [Reply::Text(host), Reply::Text(port)] => Ok(format!("{host}:{port}")),
        other => bail!("{name} has no master: {other:?}"),
    }
}

impl ReplicaSet {
    /// Starts a master and this many replicas, and waits until all are linked.
    ///
    /// # Errors
    /// Fails if a server does not start or link.
    pub fn start(program: &Path, name: &str, replicas: usize) -> anyhow::Result<ReplicaSet> {
        let addresses: Vec<Addresses> = (0..=replicas).map(|_| Addresses::same()).collect();
        ReplicaSet::start_at(program, name, &addresses, |_| Vec::new())
    }

    /// The same with these addresses, and with further lines in the configuration of each server.
    ///
    /// # Errors
    /// Fails if a server does not start or link.
    pub fn start_at(
        program: &Path,
        name: &str,
        addresses: &[Addresses],
        lines: impl Fn(&Addresses) -> Vec<String>,
    ) -> anyhow::Result<ReplicaSet> {
        let mut servers: Vec<Server> = Vec::new();
        for addresses in addresses {
            let mut lines = lines(addresses);
            if let Some(master) = servers.first() {
                let (host, port) = host_and_port(master.address());
                lines.push(format!("replicaof {host} {port}"));
            }
            servers.push(Server::start_at(program, addresses.clone(), &lines)?);
        }
        let set = ReplicaSet { name: name.to_owned(), servers };
        Wait::new("linked replicas").until(|| set.check_roles(0))?;
        Ok(set)
    }

    /// Sends `SENTINEL MONITOR`, and waits until the Sentinel lists all replicas.
    ///
    /// # Errors
    /// Fails if the Sentinel refuses, or does not find them.
    pub fn monitor(&self, sentinel: &str) -> anyhow::Result<()> {
        self.monitor_with(sentinel, &[])
    }

    /// The same, with options and their values for `SENTINEL SET`.
    ///
    /// # Errors
    /// Fails if the Sentinel refuses, or does not find the replicas.
    pub fn monitor_with(&self, sentinel: &str, options: &[&str]) -> anyhow::Result<()> {
        let (host, port) = host_and_port(self.servers[0].address());
        let mut client = Client::connect(sentinel)?;
        client.ok(&["SENTINEL", "MONITOR", &self.name, host, port, "2"])?;
        if !options.is_empty() {
            client.ok(&[&["SENTINEL", "SET", self.name.as_str()], options].concat())?;
        }
        self.wait_for_replicas(sentinel)
    }

    /// Waits until the Sentinel lists all running servers but the master as linked replicas.
    ///
    /// # Errors
    /// Fails if it does not.
    pub fn wait_for_replicas(&self, sentinel: &str) -> anyhow::Result<()> {
        Wait::new("healthy replicas at the Sentinel").until(|| self.check_replicas(sentinel))
    }

    /// The same check, once.
    ///
    /// # Errors
    /// Fails if a replica is missing, down or without a link.
    pub fn check_replicas(&self, sentinel: &str) -> anyhow::Result<()> {
        let listed = Client::connect(sentinel)?.ok(&["SENTINEL", "REPLICAS", &self.name])?;
        let healthy = listed.list().iter().filter(|replica| {
            replica.field("flags") == Some("slave") && replica.field("master-link-status") == Some("ok")
        });
        ensure!(healthy.count() + 1 == self.running().count(), "{sentinel} lists {listed:?}");
        Ok(())
    }

    /// The index of the server that this Sentinel names as the master.
    ///
    /// # Errors
    /// Fails if it names no server of the set.
    pub fn master_at(&self, sentinel: &str) -> anyhow::Result<usize> {
        let address = master_address(&mut Client::connect(sentinel)?, &self.name)?;
        let index = self.servers.iter().position(|server| server.address() == address);
        index.with_context(|| format!("{address} is no server of {}", self.name))
    }

    /// Waits until the Sentinel names a running master, and all other running servers are linked to it. Returns its index.
    ///
    /// # Errors
    /// Fails if that does not happen.
    pub fn wait_for_one_master(&self, sentinel: &str) -> anyhow::Result<usize> {
        Wait::new("one master").until(|| -> anyhow::Result<_> {
            let master = self.master_at(sentinel)?;
            self.check_roles(master)?;
            Ok(master)
        })
    }

    /// Waits until the Sentinel names another master than `old`. Returns its index.
    ///
    /// # Errors
    /// Fails if that does not happen.
    pub fn wait_for_other_master(&self, sentinel: &str, old: usize) -> anyhow::Result<usize> {
        Wait::new("another master").interval(Duration::from_millis(10)).until(|| -> anyhow::Result<_> {
            let master = self.master_at(sentinel)?;
            ensure!(master != old, "{sentinel} still names {}", self.servers[old].address());
            Ok(master)
        })
    }

    /// Starts real Sentinels for the first server, and waits until each knows the others and the replicas.
    ///
    /// # Errors
    /// Fails if one does not start, or does not find them.
    pub fn start_sentinels(&self, program: &Path, count: usize, down_after: Duration) -> anyhow::Result<Vec<Server>> {
        let name = &self.name;
        let (host, port) = host_and_port(self.servers[0].address());
        let lines = [
            format!("sentinel monitor {name} {host} {port} {}", count / 2 + 1),
            format!("sentinel down-after-milliseconds {name} {}", down_after.as_millis()),
        ];
        let sentinels = (0..count).map(|_| Server::start_sentinel(program, &lines));
        let sentinels = sentinels.collect::<anyhow::Result<Vec<_>>>()?;
        for sentinel in &sentinels {
            self.wait_for_replicas(sentinel.address())?;
            Wait::new("the other Sentinels").until(|| -> anyhow::Result<_> {
                let others = sentinel.client()?.ok(&["SENTINEL", "SENTINELS", name])?;
                ensure!(others.list().len() + 1 == count, "{} lists {others:?}", sentinel.address());
                Ok(())
            })?;
        }
        Ok(sentinels)
    }

    /// The servers that were not killed.
    pub fn running(&self) -> impl Iterator<Item = &Server> {
        self.servers.iter().filter(|server| server.pid().is_some())
    }

    /// Checks once that this server is a master, and that all other running servers are linked to it.
    ///
    /// # Errors
    /// Fails if not.
    pub fn check_roles(&self, master: usize) -> anyhow::Result<()> {
        let master = &self.servers[master];
        ensure!(master.info("role")? == "master", "{} is no master", master.address());
        for (index, replica) in self.running().filter(|server| server.address() != master.address()).enumerate() {
            let link = (replica.info("master_port")?, replica.info("master_link_status")?);
            ensure!(link == (master.port().to_string(), "up".to_owned()), "{} follows {link:?}", replica.address());
            let listed = master.info(&format!("slave{index}"))?;
            ensure!(listed.contains("state=online"), "the master lists {listed}");
        }
        Ok(())
    }
}
