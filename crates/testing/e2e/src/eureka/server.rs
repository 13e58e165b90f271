//! The real Eureka server of Spring Cloud Netflix, on a port of its own.

use std::fs::File;
use std::path::Path;
use std::process::Command;

use anyhow::Context as _;
use tempfile::TempDir;

use super::http::Client;
use crate::java::compile_classes;
use crate::process::Process;
use crate::zookeeper::server::Purpose;

/// The server has no peers, and does not look up its own name or address.
pub const STANDALONE: [&str; 6] = [
    "--server.address=127.0.0.1",
    "--eureka.client.register-with-eureka=false",
    "--eureka.client.fetch-registry=false",
    "--eureka.instance.hostname=127.0.0.1",
    "--eureka.instance.ip-address=127.0.0.1",
    "--spring.cloud.inetutils.ignored-interfaces=.*",
];

/// Each change is in the next answer, and leases end on time.
pub const PROMPT: [&str; 3] = [
    "--eureka.server.use-read-only-response-cache=false",
    "--eureka.server.enable-self-preservation=false",
    "--eureka.server.eviction-interval-timer-in-ms=1000",
];

/// Compiles the class `trial.Server` into a folder, and returns its class path.
///
/// # Errors
/// Fails if the server is not installed.
pub fn compile(folder: &Path) -> anyhow::Result<String> {
    let jars = crate::chosen_tool("CONCLAVE_EUREKA_SERVER", "eureka-server/jars");
    let jars = if jars.is_dir() { jars.join("*") } else { jars }.display().to_string();
    // Java can also start from the source, but the compiler would then count as the server's memory.
    compile_classes(&jars, folder, &[super::source("Server.java")])?;
    Ok(format!("{}:{jars}", folder.display()))
}

/// A real server. Stopped when dropped.
pub struct RealServer {
    process: Process,
    /// Where it serves, as `host:port`.
    pub address: String,
    _folder: TempDir,
}

impl RealServer {
    /// Starts one and waits until it serves. For a benchmark, Eureka and Java have their default settings.
    ///
    /// # Errors
    /// Fails if the server is not installed, or does not serve in time.
    pub fn start(purpose: Purpose) -> anyhow::Result<RealServer> {
        RealServer::start_with(purpose, &[])
    }

    /// The same, with further options of Java.
    ///
    /// # Errors
    /// Fails if the server is not installed, or does not serve in time.
    pub fn start_with(purpose: Purpose, further: &[String]) -> anyhow::Result<RealServer> {
        let folder = tempfile::tempdir()?;
        let address = test_kit::free_address();
        let class_path = compile(folder.path())?;

        let (options, properties): (&[&str], &[&str]) = match purpose {
            Purpose::Test => (&["-Xmx512m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1"], &PROMPT),
            Purpose::Benchmark => (&[], &[]),
        };
        let log = folder.path().join("log");
        let port = address.rsplit(':').next().context("an address has a port")?;
        let mut java = Command::new("java");
        java.args(options).args(further).arg(format!("-Djava.io.tmpdir={}", folder.path().display()));
        java.arg("-cp").arg(class_path).arg("trial.Server");
        java.args(STANDALONE).args(properties).arg(format!("--server.port={port}"));
        // The server replicates to each URL of this list but its own. The default is port 8761.
        java.arg(format!("--eureka.client.service-url.defaultZone=http://{address}/eureka/"));
        // The server logs each registration, which would fill a pipe.
        java.arg("--logging.threshold.console=OFF").arg(format!("--logging.file.name={}", log.display()));
        let errors = File::options().create(true).append(true).open(&log)?;
        let process = Process::start("the real Eureka server", java.stderr(errors))?;
        Client::when_up(&address).with_context(|| std::fs::read_to_string(&log).unwrap_or_default())?;
        Ok(RealServer { process, address, _folder: folder })
    }

    /// The ID of its process.
    #[must_use]
    pub fn process(&self) -> u32 {
        self.process.number()
    }
}
