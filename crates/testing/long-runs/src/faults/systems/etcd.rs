//! etcd in the lab: puts, a lease as a lock, and a watch that requires a leader.

use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use etcd_client::{Client, ConnectOptions, Error, PutOptions, WatchOptions, WatchStream};

use super::store::{self, Claim, Failover, REQUEST_TIMEOUT, Store, TTL, claim_for_ttl, within};
use crate::faults::lab::{Lab, installed};
use crate::faults::network::{Host, MEMBERS};
use crate::faults::scenario::Scenario;
use crate::faults::system::{Coordinators, Engines, System};

const PORT: u16 = 2379;

pub(super) const SYSTEM: System = System {
    name: "etcd",
    port: PORT,
    settings: "",
    original: Some(Coordinators { start, leader }),
    workload: |lab, _| Ok(store::start::<Etcd>(lab, "etcd")),
    engines: Engines::None,
    hold: Duration::from_secs(25),
    // Both sides allocate their log files ahead. This is long enough to use up those of a member.
    scenarios: &[Scenario::new("leader-disk-full", |lab, at| lab.fill_disk(at.members[0])).hold(180)],
};

fn start(lab: &mut Lab) -> anyhow::Result<()> {
    let url = |host: Host, port| format!("http://{}", host.address(port));
    let cluster = MEMBERS.map(|host| format!("{host}={}", url(host, PORT + 1))).join(",");
    for host in MEMBERS {
        let clients = url(host, PORT);
        let peers = url(host, PORT + 1);
        let mut etcd = Command::new(installed("CONCLAVE_ETCD")?);
        etcd.args(["--name", &host.to_string(), "--initial-cluster", &cluster, "--data-dir"]).arg(lab.disk(host));
        etcd.args(["--listen-client-urls", &clients, "--advertise-client-urls", &clients]);
        lab.install(host, etcd.args(["--listen-peer-urls", &peers, "--initial-advertise-peer-urls", &peers]))?;
    }
    Ok(())
}

fn leader(_: &Lab) -> anyhow::Result<Host> {
    let mut leader = None;
    for host in MEMBERS {
        let status = request(connect(host)?.status())?;
        ensure!(status.leader() != 0, "{host} has no leader");
        leader = leader.or(status.header().filter(|header| header.member_id() == status.leader()).map(|_| host));
    }
    leader.context("no leader")
}

fn request<T>(request: impl Future<Output = Result<T, Error>>) -> anyhow::Result<T> {
    Ok(within(REQUEST_TIMEOUT, request)??)
}

fn connect(host: Host) -> anyhow::Result<Client> {
    // etcd closes the connection of a client that pings more often than every 5 s.
    let options =
        ConnectOptions::new().with_require_leader(true).with_keep_alive(Duration::from_secs(6), REQUEST_TIMEOUT);
    request(Client::connect([host.address(PORT)], Some(options)))
}

struct Etcd {
    client: Failover<Client>,
    watch: Failover<WatchStream>,
    lease: i64,
}

impl Store for Etcd {
    fn new(members: Vec<Host>) -> Etcd {
        let watch = |host| request(connect(host)?.watch("/", Some(WatchOptions::new().with_prefix())));
        Etcd { client: Failover::new(members.clone(), connect), watch: Failover::new(members, watch), lease: 0 }
    }

    fn put(&mut self, key: &str, value: &str) -> anyhow::Result<()> {
        self.client.call(|client| request(client.put(key, value, None))).map(drop)
    }

    fn get(&mut self, key: &str) -> anyhow::Result<Option<Vec<u8>>> {
        let found = self.client.call(|client| request(client.get(key, None)))?;
        Ok(found.kvs().first().map(|pair| pair.value().to_vec()))
    }

    fn delete(&mut self, key: &str) -> anyhow::Result<()> {
        self.client.call(|client| request(client.delete(key, None))).map(drop)
    }

    fn lock(&mut self, key: &str) -> anyhow::Result<Claim> {
        let claim = claim_for_ttl();
        self.lease = self.client.call(|client| request(client.lease_grant(TTL.as_secs().try_into()?, None)))?.id();
        self.client.call(|client| request(client.put(key, "", Some(PutOptions::new().with_lease(self.lease)))))?;
        Ok(claim)
    }

    fn renew(&mut self, _: &str) -> anyhow::Result<Option<Claim>> {
        let claim = claim_for_ttl();
        // The client renews the lease once when it opens the stream.
        self.client.call(|client| match within(REQUEST_TIMEOUT, client.lease_keep_alive(self.lease))? {
            Err(Error::LeaseKeepAliveError(_)) => Ok(None),
            renewed => Ok(renewed.map(|_| Some(claim))?),
        })
    }

    fn follow(&mut self) -> anyhow::Result<bool> {
        self.watch.call(|watch| {
            let mut has_events = false;
            while let Ok(response) = within(Duration::ZERO, watch.message()) {
                let response = response?.filter(|response| !response.canceled()).context("the watch has ended")?;
                has_events |= !response.events().is_empty();
            }
            Ok(has_events)
        })
    }
}
