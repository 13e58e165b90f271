//! Steps of an operator who moves the brokers of a set to other servers.

use std::path::PathBuf;

use anyhow::{Context as _, ensure};
use rustix::process::Signal;

use super::{BrokerSet, wait_for_both, wait_until_master_counts_its_slave};
use crate::WAIT_TIMEOUT;

impl BrokerSet {
    /// Waits until the server `asked` and the master see both in sync. Returns the addresses of the master and of the slave.
    ///
    /// # Errors
    /// Fails if they do not.
    pub fn roles(&self, asked: &str) -> anyhow::Result<[String; 2]> {
        let set = wait_for_both(asked)?;
        let master = set["masterAddress"].as_str().context("replicas in sync without a master")?;
        wait_until_master_counts_its_slave(master)?;
        let slave = self.0.iter().find(|broker| broker.address != master).context("a set has two brokers")?;
        Ok([master.to_owned(), slave.address.clone()])
    }

    /// Stops a broker as `mqshutdown` does, and waits for its end.
    ///
    /// # Errors
    /// Fails if it does not end.
    pub fn shut_down(&mut self, address: &str) -> anyhow::Result<()> {
        let process = self.at(address)?.process.take().context("the broker does not run")?;
        process.signal(Signal::TERM)?;
        ensure!(process.is_gone_within(WAIT_TIMEOUT)?, "broker {address} does not end");
        Ok(())
    }

    /// Starts a broker that was shut down, with other controllers.
    ///
    /// # Errors
    /// Fails if its file cannot be written, or it cannot be started.
    pub fn start_with_controllers(&mut self, address: &str, controllers: &str) -> anyhow::Result<()> {
        let broker = self.at(address)?;
        let file = broker.folder.join("broker.conf");
        // The last line of a name counts.
        std::fs::write(&file, format!("{}controllerAddr={controllers}\n", std::fs::read_to_string(&file)?))?;
        broker.restart()
    }

    /// The file in which a broker keeps its ID.
    ///
    /// # Errors
    /// Fails if no broker has this address.
    pub fn identity_file(&mut self, address: &str) -> anyhow::Result<PathBuf> {
        Ok(self.at(address)?.folder.join("store/brokerIdentity"))
    }
}
