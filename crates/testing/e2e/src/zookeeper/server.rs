//! The real server, the one on the class path `CONCLAVE_ZOOKEEPER` or Debian's, on a port of its own and with its data in a folder of its own.

use std::ffi::{OsStr, OsString};
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::Context as _;
use test_kit::Wait;

use super::connection::{Connection, Session};
use crate::process::Process;

/// `user:hash` of who may do anything, on both sides: `super:admin`.
pub const SUPER_DIGEST: &str = "super:xQJmxLMiHGwaqBvst5y6rkB6HQs=";

/// The class path of the server that the tests use.
#[must_use]
pub fn classes() -> OsString {
    std::env::var_os("CONCLAVE_ZOOKEEPER").unwrap_or_else(|| debian_classes().into())
}

/// The class path of Debian's ZooKeeper.
#[must_use]
pub fn debian_classes() -> String {
    format!("{}/*", crate::tool("debian/zookeeper/jars").display())
}

/// The use of a real server, which decides its settings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// The server starts quickly and syncs nothing: only its responses count.
    Test,
    /// The server has the defaults of `zkServer.sh`.
    Benchmark,
}

impl Purpose {
    /// Options of Java, and lines of `zoo.cfg`.
    fn settings(self) -> (&'static [&'static str], &'static str) {
        match self {
            Purpose::Test => {
                (&["-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"], "forceSync=no\nsnapCount=10000000\n")
            }
            Purpose::Benchmark => (&["-Xmx1000m"], ""),
        }
    }
}

/// A real server. Stopped when dropped.
pub struct RealServer {
    process: Process,
    /// Where it serves.
    pub address: String,
}

impl RealServer {
    /// Starts one and waits until it serves. It has the settings of [`Purpose::Test`].
    ///
    /// # Errors
    /// It is not installed, or does not serve in time.
    pub fn start(folder: &Path) -> anyhow::Result<RealServer> {
        RealServer::start_with(folder, "")
    }

    /// The same, with further lines of `zoo.cfg`.
    ///
    /// # Errors
    /// It is not installed, or does not serve in time.
    pub fn start_with(folder: &Path, further: &str) -> anyhow::Result<RealServer> {
        RealServer::start_from(&classes(), folder, further)
    }

    /// The same for the server on this class path.
    ///
    /// # Errors
    /// It is not there, or does not serve in time.
    pub fn start_from(classes: &OsStr, folder: &Path, further: &str) -> anyhow::Result<RealServer> {
        let server = RealServer::launch(classes, folder, &test_kit::free_address(), further, Purpose::Test)?;
        server.wait()?;
        Ok(server)
    }

    /// Starts one at this address, and does not wait: a server of an ensemble needs the others.
    pub(super) fn launch(
        classes: &OsStr,
        folder: &Path,
        address: &str,
        further: &str,
        purpose: Purpose,
    ) -> anyhow::Result<RealServer> {
        let (options, lines) = purpose.settings();
        let data = folder.display();
        let port = address.rsplit(':').next().context("an address has a port")?;
        let settings = format!(
            "tickTime=2000\ndataDir={data}\nclientPort={port}\nclientPortAddress=127.0.0.1\nadmin.enableServer=false\n\
             maxClientCnxns=0\nextendedTypesEnabled=true\nznode.container.checkIntervalMs=86400000\n\
             4lw.commands.whitelist=*\nreconfigEnabled=false\n\
             DigestAuthenticationProvider.superDigest={SUPER_DIGEST}\n{lines}{further}"
        );
        let file = folder.join("zoo.cfg");
        fs::write(&file, settings)?;
        let log = fs::File::create(folder.join("log"))?;
        let mut command = Command::new("java");
        command.args(options).arg("-cp").arg(classes);
        command.arg("-Dlog4j.configuration=none").arg("org.apache.zookeeper.server.quorum.QuorumPeerMain").arg(&file);
        let process = Process::start("the real server", command.stdin(Stdio::null()).stderr(log))?;
        Ok(RealServer { process, address: address.to_owned() })
    }

    /// The number of its process.
    #[must_use]
    pub fn process(&self) -> u32 {
        self.process.number()
    }

    /// Waits until it serves.
    pub(super) fn wait(&self) -> anyhow::Result<()> {
        // A session, because a port that is open need not be served yet.
        Wait::new("a session at the real server")
            .until(|| Connection::open(&self.address, Session::default(), 4000).map(drop))
    }
}
