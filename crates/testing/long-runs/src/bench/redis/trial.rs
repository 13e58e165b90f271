//! Trials: one event on a new set of three real servers. Members and real Sentinels get the same commands.

use std::thread::sleep;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::ensemble::Member;
use conclave_e2e::redis::{Client, ReplicaSet, Reply, Server, Writer, debian_server};
use test_kit::Wait;

/// The keys of a set before its master restarts.
pub(crate) const KEYS: u32 = 10_000;
/// The time of writing before an event.
const WARM_UP: Duration = Duration::from_millis(300);
/// The pause before each check of a wait. Many trials wait at once, and must leave the CPU to the servers.
const CHECK_PAUSE: Duration = Duration::from_millis(100);

/// A master and two replicas, with their Sentinels.
pub(crate) struct Trial {
    /// The real Sentinels, if the set has its own.
    _processes: Vec<Server>,
    sentinels: Vec<String>,
    set: ReplicaSet,
}

/// The effect of a failover on a writer.
pub(crate) struct Outage {
    /// The longest time between two acknowledged writes that the new master has.
    pub(crate) gap_milliseconds: f64,
    /// The acknowledged writes that it lacks.
    pub(crate) lost_writes: f64,
}

impl Trial {
    /// Returns when the members are in charge of the set.
    pub(crate) fn with_members(members: &[Member], name: &str) -> anyhow::Result<Trial> {
        let set = start_set(name)?;
        let sentinels: Vec<String> = members.iter().map(|member| member.sentinel.clone()).collect();
        set.monitor(&sentinels[0])?;
        wait_slowly("members in charge", || {
            let master = Client::connect(&sentinels[0])?.ok(&["SENTINEL", "MASTER", name])?;
            ensure!(master.field("conclave-mode") == Some("active"), "{master:?}");
            Ok(())
        })?;
        Ok(Trial { _processes: Vec::new(), sentinels, set })
    }

    /// Returns when three real Sentinels know the servers and each other.
    pub(crate) fn with_sentinels(down_after: Duration) -> anyhow::Result<Trial> {
        let set = start_set("trial")?;
        let processes = set.start_sentinels(&debian_server(), 3, down_after)?;
        let sentinels = processes.iter().map(|sentinel| sentinel.address().to_owned()).collect();
        Ok(Trial { _processes: processes, sentinels, set })
    }

    /// Kills the master under a writer.
    pub(crate) fn kill(&mut self) -> anyhow::Result<Outage> {
        let (writer, began) = self.start_writer()?;
        self.set.servers[0].kill();
        self.outage(writer, began)
    }

    /// Sends `SENTINEL FAILOVER` under a writer.
    pub(crate) fn fail_over(&mut self) -> anyhow::Result<Outage> {
        let (writer, began) = self.start_writer()?;
        Client::connect(&self.sentinels[0])?.ok(&["SENTINEL", "FAILOVER", &self.set.name])?;
        // The writer stays at the old master for as long as that takes writes.
        wait_slowly("the demotion of the old master", || {
            ensure!(self.set.servers[0].info("role")? == "slave", "it is still a master");
            Ok(())
        })?;
        self.outage(writer, began)
    }

    /// Kills a master with [`KEYS`] keys, and starts it again at once without them. Returns the keys that the set has in the end.
    pub(crate) fn restart_empty(&mut self) -> anyhow::Result<f64> {
        let fill = "for number = 1, ARGV[1] do redis.call('SET', 'key-' .. number, number) end";
        self.set.servers[0].client()?.ok(&["EVAL", fill, "0", &KEYS.to_string()])?;
        for server in &self.set.servers {
            wait_slowly("the keys at each server", || {
                ensure!(keys(server)? == KEYS, "{} lacks keys", server.address());
                Ok(())
            })?;
        }
        self.set.servers[0].restart_empty()?;
        wait_slowly("one replication ID", || {
            let ids = self.set.servers.iter().map(|server| server.info("master_replid"));
            let ids = ids.collect::<anyhow::Result<Vec<_>>>()?;
            ensure!(ids.iter().all(|id| *id == ids[0]), "the servers have {ids:?}");
            Ok(())
        })?;
        let master = self.set.wait_for_one_master(&self.sentinels[0])?;
        keys(&self.set.servers[master]).map(f64::from)
    }

    /// Returns the writer, and the end of its warm-up.
    fn start_writer(&self) -> anyhow::Result<(Writer, Instant)> {
        let writer = Writer::start(self.sentinels.clone(), &self.set.name, WAIT_TIMEOUT)?;
        sleep(WARM_UP);
        Ok((writer, Instant::now()))
    }

    /// Waits until the writer works again. The old master takes no more writes.
    fn outage(&self, writer: Writer, began: Instant) -> anyhow::Result<Outage> {
        writer.wait_for_progress()?;
        let written = writer.stop();
        let master = self.set.wait_for_other_master(&self.sentinels[0], 0)?;
        let lost = written.lost_at(&mut self.set.servers[master].client()?)?;
        let kept = written.0.iter().filter(|(number, _)| lost.binary_search(number).is_err());
        let times: Vec<Instant> = kept.map(|(_, time)| *time).collect();
        let gaps = times.windows(2).filter(|pair| pair[1] > began).map(|pair| pair[1] - pair[0]);
        let gap = gaps.max().context("the new master has no write from after the event")?;
        Ok(Outage { gap_milliseconds: gap.as_secs_f64() * 1e3, lost_writes: lost.len() as f64 })
    }
}

/// The servers link without a delay. Then they get Redis's default delay of a full copy, also for a restart.
fn start_set(name: &str) -> anyhow::Result<ReplicaSet> {
    let set = ReplicaSet::start(&debian_server(), name, 2)?;
    for server in &set.servers {
        let mut client = server.client()?;
        client.ok(&["CONFIG", "SET", "repl-diskless-sync-delay", "5"])?;
        client.ok(&["CONFIG", "REWRITE"])?;
    }
    Ok(set)
}

fn keys(server: &Server) -> anyhow::Result<u32> {
    match server.client()?.ok(&["DBSIZE"])? {
        Reply::Integer(count) => Ok(u32::try_from(count)?),
        other => bail!("DBSIZE gives {other:?}"),
    }
}

fn wait_slowly(what: &str, check: impl Fn() -> anyhow::Result<()>) -> anyhow::Result<()> {
    sleep(CHECK_PAUSE);
    Wait::new(what).interval(CHECK_PAUSE).until(check)
}
