//! The process of a real server or Sentinel, in a temporary folder.

use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::{Context as _, ensure};
use rustix::process::Signal;
use tempfile::TempDir;

use super::{Client, host_and_port};
use crate::process::Process;

/// Lines of the log that the report of a failure shows.
const LINES_SHOWN: usize = 30;

/// The two addresses of a server. They differ behind a proxy, and with a TLS port.
#[derive(Clone, Debug)]
pub struct Addresses {
    /// Its plain port.
    pub direct: String,
    /// The address that other servers and Sentinels use.
    pub announced: String,
}

impl Addresses {
    /// One free port for both.
    #[must_use]
    pub fn same() -> Addresses {
        let direct = test_kit::free_address();
        Addresses { announced: direct.clone(), direct }
    }

    /// Two free ports.
    #[must_use]
    pub fn different() -> Addresses {
        Addresses { direct: test_kit::free_address(), announced: test_kit::free_address() }
    }

    /// The port of the announced address.
    #[must_use]
    pub fn announced_port(&self) -> &str {
        host_and_port(&self.announced).1
    }
}

/// A server or a Sentinel on the loopback interface. It is killed when this value is dropped.
pub struct Server {
    process: Option<Process>,
    program: PathBuf,
    is_sentinel: bool,
    addresses: Addresses,
    password: Option<String>,
    folder: TempDir,
}

impl Server {
    /// Starts a server without persistence on a free port. `lines` are added to its configuration file.
    ///
    /// # Errors
    /// Fails if it does not start.
    pub fn start(program: &Path, lines: &[String]) -> anyhow::Result<Server> {
        Server::start_at(program, Addresses::same(), lines)
    }

    /// The same with these addresses.
    ///
    /// # Errors
    /// Fails if it does not start.
    pub fn start_at(program: &Path, addresses: Addresses, lines: &[String]) -> anyhow::Result<Server> {
        let own =
            format!("save \"\"\nrepl-diskless-sync-delay 0\nreplica-announce-port {}", addresses.announced_port());
        Server::create(program, addresses, false, &[&[own], lines].concat())
    }

    /// Starts a Sentinel on a free port. `lines` are added to its configuration file.
    ///
    /// # Errors
    /// Fails if it does not start.
    pub fn start_sentinel(program: &Path, lines: &[String]) -> anyhow::Result<Server> {
        Server::create(program, Addresses::same(), true, lines)
    }

    fn create(program: &Path, addresses: Addresses, is_sentinel: bool, lines: &[String]) -> anyhow::Result<Server> {
        let folder = tempfile::tempdir()?;
        let password = lines.iter().find_map(|line| line.strip_prefix("requirepass ")).map(str::to_owned);
        let (host, port) = host_and_port(&addresses.direct);
        let text = format!("bind {host}\nport {port}\ndir \"{}\"\n{}\n", folder.path().display(), lines.join("\n"));
        let mut server =
            Server { process: None, program: program.to_owned(), is_sentinel, addresses, password, folder };
        std::fs::write(server.configuration(), text)?;
        server.restart()?;
        Ok(server)
    }

    /// The address that other servers and Sentinels use.
    #[must_use]
    pub fn address(&self) -> &str {
        &self.addresses.announced
    }

    /// The port of [`Server::address`].
    #[must_use]
    pub fn port(&self) -> u16 {
        self.addresses.announced_port().parse().expect("a port is a number")
    }

    /// Its configuration file, which the process rewrites.
    #[must_use]
    pub fn configuration(&self) -> PathBuf {
        self.folder.path().join("redis.conf")
    }

    /// The ID of its process, unless it was killed.
    #[must_use]
    pub fn pid(&self) -> Option<u32> {
        self.process.as_ref().map(Process::number)
    }

    /// A new connection to its plain port, logged in with the password of `requirepass`.
    ///
    /// # Errors
    /// Fails if it does not run.
    pub fn client(&self) -> anyhow::Result<Client> {
        let mut client = Client::connect(&self.addresses.direct)?;
        if let Some(password) = &self.password {
            client.ok(&["AUTH", password])?;
        }
        Ok(client)
    }

    /// The value of one field of `INFO all`.
    ///
    /// # Errors
    /// Fails if it does not run, or if the field is missing.
    pub fn info(&self, field: &str) -> anyhow::Result<String> {
        self.client()?.info(field)
    }

    /// Kills it with SIGKILL, and waits until it is gone.
    pub fn kill(&mut self) {
        self.process = None;
    }

    /// Stops it cleanly, as SIGTERM does, and waits until it is gone.
    ///
    /// # Errors
    /// Fails if it does not run, or refuses.
    pub fn shut_down(&mut self) -> anyhow::Result<()> {
        ensure!(self.client()?.call(&["SHUTDOWN"]).is_err(), "the server refuses SHUTDOWN");
        self.kill();
        Ok(())
    }

    /// Kills it if it runs, and starts it from its files.
    ///
    /// # Errors
    /// Fails if it does not start.
    pub fn restart(&mut self) -> anyhow::Result<()> {
        let mut process = self.replace_process()?;
        let ready = if self.is_sentinel { "Sentinel ID is" } else { "Ready to accept connections" };
        process.wait_for_line(ready, |line| line.contains(ready))?;
        self.process = Some(process);
        Ok(())
    }

    /// The same, but it returns before the server has loaded its data.
    ///
    /// # Errors
    /// Fails if its program cannot be run.
    pub fn restart_without_waiting(&mut self) -> anyhow::Result<()> {
        self.process = Some(self.replace_process()?);
        Ok(())
    }

    fn replace_process(&mut self) -> anyhow::Result<Process> {
        self.kill();
        let mut command = Command::new(&self.program);
        command.arg(self.configuration()).args(self.is_sentinel.then_some("--sentinel"));
        Process::start(&self.program.display().to_string(), &mut command)
    }

    /// Restarts it without its data. A full synchronization leaves a file even without persistence.
    ///
    /// # Errors
    /// Fails if it does not start.
    pub fn restart_empty(&mut self) -> anyhow::Result<()> {
        self.kill();
        match std::fs::remove_file(self.folder.path().join("dump.rdb")) {
            Err(error) if error.kind() != ErrorKind::NotFound => Err(error).context("cannot delete dump.rdb"),
            _ => self.restart(),
        }
    }

    /// Stops its process with SIGSTOP.
    ///
    /// # Panics
    /// If it was killed.
    pub fn pause(&self) {
        self.signal(Signal::STOP);
    }

    /// Continues its process.
    ///
    /// # Panics
    /// If it was killed.
    pub fn resume(&self) {
        self.signal(Signal::CONT);
    }

    fn signal(&self, signal: Signal) {
        self.process.as_ref().expect("the server runs").signal(signal).expect("a child takes signals");
    }
}

impl Drop for Server {
    fn drop(&mut self) {
        if let Some(process) = self.process.as_mut().filter(|_| std::thread::panicking()) {
            let lines = process.rest();
            let last = lines[lines.len().saturating_sub(LINES_SHOWN)..].join("\n");
            // The test fails with or without this report.
            let _ = writeln!(std::io::stderr(), "--- the log of {}:\n{last}", self.addresses.announced);
        }
    }
}
