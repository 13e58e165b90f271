//! The real server, the one that `CONCLAVE_ETCD` names or Debian's, on a port of its own and with its data in a folder of its own.

use std::fs::{self, File};
use std::net::TcpStream;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use test_kit::Wait;

use crate::free_addresses;
use crate::process::Process;

/// One whose connections are broken is gone, or about to be: the system closes them when it ends.
const DYING: Duration = Duration::from_millis(200);

/// A real server. Stopped when dropped.
pub struct RealServer {
    process: Process,
    /// What it says on its standard error: of interest when it ended by itself.
    errors: PathBuf,
    /// Where it serves.
    pub address: String,
}

impl RealServer {
    /// Starts one and waits until it serves.
    ///
    /// # Errors
    /// It is not installed, or does not serve in time.
    pub fn start(folder: &Path) -> anyhow::Result<RealServer> {
        let [client] = free_addresses();
        RealServer::start_at(folder, &client)
    }

    /// The same, serving clients at this address.
    ///
    /// # Errors
    /// As [`RealServer::start`].
    pub fn start_at(folder: &Path, client: &str) -> anyhow::Result<RealServer> {
        let [peer] = free_addresses();
        let flags = format!(
            "--listen-peer-urls http://{peer} --initial-advertise-peer-urls http://{peer} --initial-cluster default=http://{peer}"
        );
        RealServer::start_member(folder, client, &flags)
    }

    /// The same, with these flags for its peers. Spaces separate them.
    ///
    /// # Errors
    /// As [`RealServer::start`].
    pub fn start_member(folder: &Path, client: &str, flags: &str) -> anyhow::Result<RealServer> {
        let url = |address: &str| format!("http://{address}");
        // It ends with the thread that started it, even if that is killed outright.
        let mut command = Command::new("setpriv");
        let program = crate::chosen_tool("CONCLAVE_ETCD", "bin/etcd");
        command.args(["--pdeathsig", "KILL", "--"]).arg(program);
        command.arg("--data-dir").arg(folder.join("data"));
        command.args(["--listen-client-urls", &url(client), "--advertise-client-urls", &url(client)]);
        command.args(flags.split(' ')).args(["--bcrypt-cost", "4"]);
        command.args(["--logger", "zap", "--log-level", "fatal", "--snapshot-count", "1000000000"]);
        let errors = folder.join("errors");
        command.stdin(Stdio::null()).stderr(File::create(&errors)?);
        let process = Process::start("the real server", &mut command)?;
        Wait::new(&format!("the real server at {client}")).until(|| TcpStream::connect(client))?;
        Ok(RealServer { process, errors, address: client.to_owned() })
    }

    /// The number of its process.
    #[must_use]
    pub fn number(&self) -> u32 {
        self.process.number()
    }

    /// Why it ended by itself: what it panicked with, or nothing if it still serves.
    ///
    /// # Errors
    /// What it said cannot be read.
    pub fn why_dead(&mut self) -> anyhow::Result<Option<String>> {
        if !self.process.is_gone_within(DYING)? {
            return Ok(None);
        }
        let said = fs::read_to_string(&self.errors)?;
        let panic = said.lines().find(|line| line.contains("panic") || line.contains("fatal"));
        Ok(Some(panic.unwrap_or("without a word").to_owned()))
    }
}
