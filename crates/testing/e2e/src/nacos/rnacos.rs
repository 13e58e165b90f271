//! The server `rnacos`, another project's server for the clients of Nacos, on loopback and without its console.

use std::process::Command;

use anyhow::Context as _;
use tempfile::TempDir;
use test_kit::Wait;

use super::{free_addresses_of_a_server, http};
use crate::process::Process;

/// A running server. It is killed when it is dropped.
pub struct Rnacos {
    /// Its main address.
    pub address: String,
    /// Its process.
    pub process: Process,
    _folder: TempDir,
}

impl Rnacos {
    /// Starts the program `CONCLAVE_RNACOS`. With a password, clients must log in as the user `nacos`.
    ///
    /// # Errors
    /// Fails if it does not serve in time.
    pub fn start(password: Option<&str>) -> anyhow::Result<Rnacos> {
        let program = std::env::var_os("CONCLAVE_RNACOS").context("CONCLAVE_RNACOS is not set: cargo xtask sets it")?;
        let folder = tempfile::tempdir()?;
        let [address, grpc] = free_addresses_of_a_server()?;
        let port = |address: &str| address.rsplit(':').next().unwrap_or_default().to_owned();
        let mut command = Command::new(program);
        command.current_dir(&folder).env("RNACOS_DATA_DIR", folder.path()).env("RUST_LOG", "off");
        command.env("RNACOS_SDK_HOST", "127.0.0.1").env("RNACOS_HTTP_CONSOLE_PORT", "0");
        command.env("RNACOS_HTTP_PORT", port(&address)).env("RNACOS_GRPC_PORT", port(&grpc));
        // Otherwise the first metadata of an address replace those of later registrations, unlike in Nacos.
        command.env("RNACOS_NAMING_INSTANCE_METADATA_PERSISTENCE_ENABLE", "false");
        if let Some(password) = password {
            command.env("RNACOS_ENABLE_OPEN_API_AUTH", "true").env("RNACOS_INIT_ADMIN_USERNAME", "nacos");
            command.env("RNACOS_INIT_ADMIN_PASSWORD", password).env("RNACOS_API_LOGIN_ONE_MINUTE_LIMIT", "100000");
        }
        let process = Process::start("rnacos", command.env("RNACOS_RAFT_NODE_ADDR", &grpc))?;
        if let Some(password) = password {
            Wait::new("a login at rnacos").until(|| http::Client::new(&address).login(password))?;
        } else {
            http::Client::when_up(&address)?;
        }
        Ok(Rnacos { address, process, _folder: folder })
    }
}
