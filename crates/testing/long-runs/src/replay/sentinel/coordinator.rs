//! The coordinator of one story: three real Sentinels, or members. Changes no server.

use std::path::Path;
use std::time::Duration;

use anyhow::ensure;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::redis::{Client, ReplicaSet, Server};
use test_kit::Wait;

/// Dozens of members run at one time, so each gets small log files and rarer heartbeats.
const SETTINGS: [&str; 9] = [
    "limits.segment_bytes=1MiB",
    "limits.entry_bytes=64KiB",
    "limits.change_bytes=64KiB",
    "limits.request_bytes=64KiB",
    "etcd.max_request_bytes=60KiB",
    "limits.reserve_segments=0",
    "timing.heartbeat=150ms",
    "timing.election_min=700ms",
    "timing.election_max=1s",
];

pub(super) struct Coordinator {
    processes: Processes,
    /// The indexes of the processes that are killed.
    killed: Vec<usize>,
    /// A member without a leader may name no master. Clients then stay with this one.
    last_master: usize,
}

enum Processes {
    Sentinels(Vec<Server>),
    Members(Box<Ensemble>),
}

impl Coordinator {
    /// `options` are those of `SENTINEL SET`.
    pub(super) fn sentinels(program: &Path, set: &ReplicaSet, options: &[&str]) -> anyhow::Result<Coordinator> {
        let sentinels = set.start_sentinels(program, 3, Duration::from_secs(30))?;
        for sentinel in &sentinels {
            sentinel.client()?.ok(&[&["SENTINEL", "SET", set.name.as_str()], options].concat())?;
            poll_each_second(sentinel)?;
        }
        Ok(Coordinator { processes: Processes::Sentinels(sentinels), killed: Vec::new(), last_master: 0 })
    }

    pub(super) fn members(count: usize, set: &ReplicaSet, options: &[&str]) -> anyhow::Result<Coordinator> {
        let ensemble = Ensemble::start_as_shipped(count, &SETTINGS)?;
        let address = &ensemble.members()[0].sentinel;
        Wait::new("the Sentinel port").until(|| Client::connect(address)?.ok(&["PING"]))?;
        set.monitor_with(address, options)?;
        Wait::new("members in charge").interval(Duration::from_millis(200)).until(|| -> anyhow::Result<()> {
            let master = Client::connect(address)?.ok(&["SENTINEL", "MASTER", &set.name])?;
            ensure!(master.field("conclave-mode") == Some("active"), "{master:?}");
            Ok(())
        })?;
        Ok(Coordinator { processes: Processes::Members(Box::new(ensemble)), killed: Vec::new(), last_master: 0 })
    }

    /// The address of a process that runs.
    fn address(&self) -> &str {
        let index = (0..3).find(|index| !self.killed.contains(index)).expect("at most two are killed");
        match &self.processes {
            Processes::Sentinels(sentinels) => sentinels[index].address(),
            Processes::Members(ensemble) => &ensemble.members()[index].sentinel,
        }
    }

    pub(super) fn master(&mut self, set: &ReplicaSet) -> anyhow::Result<usize> {
        self.last_master = match set.master_at(self.address()) {
            Err(_) if !self.killed.is_empty() => self.last_master,
            named => named?,
        };
        Ok(self.last_master)
    }

    /// Kills this number of processes, the leader first.
    pub(super) fn kill(&mut self, count: usize) -> anyhow::Result<()> {
        match &mut self.processes {
            Processes::Sentinels(sentinels) => {
                self.killed = (0..count).collect();
                sentinels[..count].iter_mut().for_each(Server::kill);
            }
            Processes::Members(ensemble) => {
                let leader = ensemble.leader_known_by("m1")?;
                let first = ensemble.members().iter().take_while(|member| member.name != leader).count();
                self.killed = (first..first + count).map(|index| index % 3).collect();
                self.killed.iter().try_for_each(|index| ensemble.kill(&format!("m{}", index + 1)))?;
            }
        }
        Ok(())
    }

    pub(super) fn restart(&mut self) -> anyhow::Result<()> {
        for index in std::mem::take(&mut self.killed) {
            match &mut self.processes {
                Processes::Sentinels(sentinels) => {
                    sentinels[index].restart()?;
                    poll_each_second(&sentinels[index])?;
                }
                Processes::Members(ensemble) => ensemble.restart(&format!("m{}", index + 1))?,
            }
        }
        Ok(())
    }

    /// The decisions of members, each on a line of its own.
    pub(super) fn decisions(&self) -> anyhow::Result<String> {
        let Processes::Members(ensemble) = &self.processes else { return Ok(String::new()) };
        let why = ensemble.command("why", &["sentinel/story"])?;
        let decisions = why["decisions"].as_array().into_iter().flatten();
        let lines = decisions.map(|decision| format!("\n    {}: {}", decision["action"], decision["evidence"]));
        Ok(lines.collect::<Vec<_>>().concat())
    }
}

/// With the usual 10 seconds, the time of each repoint would depend on luck.
fn poll_each_second(sentinel: &Server) -> anyhow::Result<()> {
    sentinel.client()?.ok(&["SENTINEL", "DEBUG", "INFO-PERIOD", "1000"]).map(drop)
}
