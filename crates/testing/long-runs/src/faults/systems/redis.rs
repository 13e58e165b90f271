//! The port for Redis locks in the lab: keys, a key with a TTL as a lock, and a subscriber. It has no original with three voters.

use std::time::Duration;

use anyhow::ensure;
use conclave_e2e::redis::{Client, Reply};

use super::store::{self, Claim, Failover, REQUEST_TIMEOUT, Store, TTL, claim_for_ttl};
use crate::faults::network::Host;
use crate::faults::system::{Engines, System};

const PORT: u16 = 6379;

pub(super) const SYSTEM: System = System {
    name: "redis",
    port: PORT,
    settings: "",
    original: None,
    workload: |lab, _| Ok(store::start::<Redis>(lab, "redis")),
    engines: Engines::None,
    hold: Duration::from_secs(25),
    scenarios: &[],
};

fn connect(host: Host) -> anyhow::Result<Client> {
    Client::connect_within(&host.address(PORT), REQUEST_TIMEOUT)
}

fn subscribe(host: Host) -> anyhow::Result<Client> {
    let mut client = connect(host)?;
    client.ok(&["SUBSCRIBE", "writes"])?;
    Ok(client)
}

struct Redis {
    client: Failover<Client>,
    subscriber: Failover<Client>,
}

impl Redis {
    fn call(&mut self, words: &[&str]) -> anyhow::Result<Reply> {
        self.client.call(|client| client.ok(words))
    }
}

impl Store for Redis {
    fn new(members: Vec<Host>) -> Redis {
        Redis { client: Failover::new(members.clone(), connect), subscriber: Failover::new(members, subscribe) }
    }

    fn put(&mut self, key: &str, value: &str) -> anyhow::Result<()> {
        let script = "redis.call('set', KEYS[1], ARGV[1]) return redis.call('publish', 'writes', KEYS[1])";
        self.call(&["EVAL", script, "1", key, value]).map(drop)
    }

    fn get(&mut self, key: &str) -> anyhow::Result<Option<Vec<u8>>> {
        Ok(self.call(&["GET", key])?.text().map(Vec::from))
    }

    fn delete(&mut self, key: &str) -> anyhow::Result<()> {
        self.call(&["DEL", key]).map(drop)
    }

    fn lock(&mut self, key: &str) -> anyhow::Result<Claim> {
        let claim = claim_for_ttl();
        ensure!(self.call(&["SET", key, "", "NX", "EX", &TTL.as_secs().to_string()])? != Reply::Nil, "{key} is taken");
        Ok(claim)
    }

    fn renew(&mut self, key: &str) -> anyhow::Result<Option<Claim>> {
        let claim = claim_for_ttl();
        Ok((self.call(&["EXPIRE", key, &TTL.as_secs().to_string()])? == Reply::Integer(1)).then_some(claim))
    }

    fn follow(&mut self) -> anyhow::Result<bool> {
        self.subscriber.call(|subscriber| {
            subscriber.send(&["PING"])?;
            let mut has_messages = false;
            while subscriber.receive()?.list().first().and_then(Reply::text) == Some("message") {
                has_messages = true;
            }
            Ok(has_messages)
        })
    }
}
