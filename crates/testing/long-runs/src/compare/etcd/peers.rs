//! Members of the real etcd, with its defaults.

use std::process::Command;

use conclave_e2e::free_addresses;
use conclave_e2e::process::Process;
use test_kit::Relay;

use super::endpoint::{Endpoint, Logins};
use super::setup::until_serving;
use crate::compare::lines::Cluster;
use crate::compare::secure::SecureFiles;

/// The options of a secure member, in a member's folder of `conclave config init`. The gateway would refuse logins by certificates.
const TLS_OPTIONS: &str = "--cert-file member.pem --key-file member.key --client-cert-auth --trusted-ca-file etcd-ca.pem \
    --peer-cert-file member.pem --peer-key-file member.key --peer-client-cert-auth --peer-trusted-ca-file members-ca.pem \
    --enable-grpc-gateway=false";

/// Members of etcd: the one that `CONCLAVE_ETCD` names, or Debian's. Stopped when dropped.
pub(crate) struct Peers {
    /// The command of each member, and its process while it runs.
    processes: Vec<(Command, Option<Process>)>,
    pub(crate) addresses: Vec<String>,
    pub(crate) logins: Option<Logins>,
    _folder: tempfile::TempDir,
    _files: Option<SecureFiles>,
}

impl Peers {
    pub(crate) async fn start(
        folder: tempfile::TempDir,
        Cluster { members, distance, permissions }: Cluster,
    ) -> anyhow::Result<Peers> {
        let files = permissions.map(|_| SecureFiles::new()).transpose()?;
        let scheme = if files.is_some() { "https" } else { "http" };
        let url = |address: &String| format!("{scheme}://{address}");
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
            if let Some(files) = &files {
                command.args(TLS_OPTIONS.split(' ')).current_dir(files.member(1));
            }
            let process = Process::start("etcd", &mut command)?;
            processes.push((command, Some(process)));
        }

        let logins = files.as_ref().map(SecureFiles::logins).transpose()?;
        for address in &clients {
            until_serving(&Endpoint::new(address, logins.clone())).await?;
        }
        Ok(Peers { processes, addresses: clients, logins, _folder: folder, _files: files })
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
        until_serving(&Endpoint::new(&self.addresses[place], self.logins.clone())).await
    }
}
