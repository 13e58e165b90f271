//! An ensemble of real servers, each with its data in a folder of its own.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::PathBuf;

use super::server::{Purpose, RealServer};
use crate::free_addresses;

/// Real servers. They are killed when this is dropped.
pub struct Servers {
    running: Vec<Option<RealServer>>,
    classes: OsString,
    purpose: Purpose,
    addresses: Vec<String>,
    /// The values of their `server.N` lines.
    pub lines: Vec<String>,
    folder: tempfile::TempDir,
}

impl Servers {
    /// Starts one server of this class path at each address, and waits until all serve.
    ///
    /// # Errors
    /// They are not installed, or do not serve in time.
    pub fn start(classes: &OsStr, addresses: &[String], purpose: Purpose) -> anyhow::Result<Servers> {
        Servers::start_in(tempfile::tempdir()?, classes, addresses, purpose)
    }

    /// The same, with their data in this folder.
    ///
    /// # Errors
    /// They are not installed, or do not serve in time.
    pub fn start_in(
        folder: tempfile::TempDir,
        classes: &OsStr,
        addresses: &[String],
        purpose: Purpose,
    ) -> anyhow::Result<Servers> {
        let line = |_| {
            let [quorum, election] = free_addresses();
            format!("{quorum}:{}", election.rsplit(':').next().unwrap_or_default())
        };
        let running = addresses.iter().map(|_| None).collect();
        let lines = addresses.iter().map(line).collect();
        let classes = classes.to_owned();
        let addresses = addresses.to_vec();
        let mut servers = Servers { running, classes, purpose, addresses, lines, folder };
        (0..servers.addresses.len()).try_for_each(|place| servers.launch(place))?;
        servers.running.iter().flatten().try_for_each(RealServer::wait)?;
        Ok(servers)
    }

    /// The process IDs of the servers that run.
    #[must_use]
    pub fn processes(&self) -> Vec<u32> {
        self.running.iter().flatten().map(RealServer::process).collect()
    }

    pub(super) fn folder(&self, place: usize) -> PathBuf {
        self.folder.path().join(place.to_string())
    }

    /// Kills the server at this place among the addresses.
    pub fn kill(&mut self, place: usize) {
        self.running[place] = None;
    }

    /// Starts a killed server, and waits until it serves.
    ///
    /// # Errors
    /// It does not serve in time.
    pub fn start_server(&mut self, place: usize) -> anyhow::Result<()> {
        self.launch(place)?;
        self.running[place].iter().try_for_each(RealServer::wait)
    }

    fn launch(&mut self, place: usize) -> anyhow::Result<()> {
        let folder = self.folder(place);
        fs::create_dir_all(&folder)?;
        fs::write(folder.join("myid"), (place + 1).to_string())?;
        let lines: String = (1..).zip(&self.lines).map(|(id, line)| format!("server.{id}={line}\n")).collect();
        let settings = format!("initLimit=30\nsyncLimit=15\n{lines}");
        let server = RealServer::launch(&self.classes, &folder, &self.addresses[place], &settings, self.purpose)?;
        self.running[place] = Some(server);
        Ok(())
    }
}
