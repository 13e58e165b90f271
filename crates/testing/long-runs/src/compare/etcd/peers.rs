//! Members of the real etcd, with its defaults.

use std::process::Command;
use std::time::Duration;

use anyhow::Context as _;
use conclave_e2e::free_addresses;
use conclave_e2e::process::Process;
use conclave_e2e::relay::Relay;
use etcd_client::Client;

use crate::compare::lines::Cluster;

/// Members of etcd: the one that `CONCLAVE_ETCD` names, or Debian's. Stopped when dropped.
pub(crate) struct Peers {
    /// The command of each member, and its process while it runs.
    processes: Vec<(Command, Option<Process>)>,
    pub(crate) addresses: Vec<String>,
    _folder: tempfile::TempDir,
}

impl Peers {
    pub(crate) async fn start(
        folder: tempfile::TempDir,
        Cluster { members, distance }: Cluster,
    ) -> anyhow::Result<Peers> {
        let url = |address: &String| format!("http://{address}");
        let (clients, peers): (Vec<_>, Vec<_>) =
            (0..members).map(|_| <(String, String)>::from(free_addresses::<2>())).unzip();
        let cluster: Vec<String> =
            peers.iter().enumerate().map(|(number, peer)| format!("e{number}={}", url(peer))).collect();
        let mut processes = Vec::new();
        let program = std::env::var_os("CONCLAVE_ETCD").unwrap_or_else(|| "etcd".into());
        for (number, (client, peer)) in clients.iter().zip(&peers).enumerate() {
            let name = format!("e{number}");
            let mut listens = peer.clone();
            if !distance.is_zero() {
                [listens] = free_addresses();
                Relay::delaying(peer, listens.clone(), distance / 2)?;
            }
            // It ends with the thread that starts it, even if that is killed outright.
            let mut command = Command::new("setpriv");
            command.args(["--pdeathsig", "KILL", "--"]).arg(&program);
            command.args(["--name", &name, "--logger", "zap", "--log-outputs", "/dev/null"]);
            command.arg("--data-dir").arg(folder.path().join(&name));
            command.args(["--listen-client-urls", &url(client), "--advertise-client-urls", &url(client)]);
            command.args(["--listen-peer-urls", &url(&listens), "--initial-advertise-peer-urls", &url(peer)]);
            command.args(["--initial-cluster", &cluster.join(",")]);
            let process = Process::start("etcd", &mut command)?;
            processes.push((command, Some(process)));
        }
        for address in &clients {
            serves(address).await?;
        }
        Ok(Peers { processes, addresses: clients, _folder: folder })
    }

    pub(crate) fn processes(&self) -> Vec<u32> {
        self.processes.iter().filter_map(|(_, process)| process.as_ref().map(Process::number)).collect()
    }

    pub(crate) fn kill(&mut self, place: usize) {
        self.processes[place].1 = None;
    }

    /// Starts a killed member, and waits until it serves.
    pub(crate) async fn restart(&mut self, place: usize) -> anyhow::Result<()> {
        let (command, process) = &mut self.processes[place];
        *process = Some(Process::start("etcd", command)?);
        serves(&self.addresses[place]).await
    }
}

/// Waits until this member of etcd answers.
async fn serves(address: &str) -> anyhow::Result<()> {
    let asked = async {
        loop {
            let answer = async { Client::connect([address], None).await?.get("ready", None).await };
            if answer.await.is_ok() {
                return;
            }
            // It says nothing when it is ready: it has to be asked again.
            tokio::time::sleep(Duration::from_millis(50)).await;
        }
    };
    tokio::time::timeout(conclave_e2e::WAIT_TIMEOUT, asked).await.with_context(|| format!("{address} does not serve"))
}
