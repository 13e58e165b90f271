//! ZooKeeper's clients: kazoo where a server has limits, and Curator behind mapped ports.

use std::path::Path;
use std::process::{Command, Stdio};

use anyhow::{Context as _, ensure};
use conclave_e2e::clients::script_by;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::java::{QUICK_START, compile_classes};
use conclave_e2e::process::Process;
use conclave_e2e::proxy::CuttingProxy;

use super::told;

/// How often the member is killed that Curator is connected to.
const KILLS: usize = 2;

/// The same script as in the tests, by the version of kazoo at this place of the list that `cargo xtask clients` installed.
pub(crate) fn limits(version: usize) -> anyhow::Result<()> {
    let interpreters = told("CONCLAVE_KAZOO")?;
    let python =
        interpreters.split(':').nth(version).context("CONCLAVE_KAZOO names an interpreter for each version")?;
    let ensemble = Ensemble::start_with(3, &["quota.hard_bytes=24MiB"])?;
    let mut script = script_by(Path::new(python), "kazoo_limits.py", &[&ensemble.zookeeper(), "/kazoo"])?;
    script.wait_for_line("success", |line| line == "all well")?;
    drop(script);
    ensemble.stop()
}

/// Behind each member's address stands a proxy, and the client knows those only. The member it is connected to is killed
/// twice. The client goes on, and has never learned another address than those it was given.
pub(crate) fn mapped_ports() -> anyhow::Result<()> {
    let mut ensemble = Ensemble::start_with(3, &[])?;
    let mut mapped = Vec::new();
    for member in ensemble.members() {
        mapped.push((member.name.clone(), CuttingProxy::start(member.zookeeper.clone(), u64::MAX)?.address));
    }
    let classes = tempfile::tempdir()?;
    let mut curator = curator(classes.path(), &mapped)?;
    for kills in 0..=KILLS {
        curator.write_line(&kills.to_string())?;
        let begin = format!("written {kills} through ");
        let written = curator.wait_for_line("a write", |line| line.starts_with(&begin))?;
        let (port, known) = written[begin.len()..].split_once(", knows ").context("no addresses")?;
        let stranger = known.split(',').find(|known| !mapped.iter().any(|(_, address)| address == known));
        ensure!(stranger.is_none(), "the client learned the address {stranger:?}, which nobody gave it");
        let connected = mapped.iter().find(|(_, address)| address.ends_with(&format!(":{port}")));
        let (name, _) =
            connected.with_context(|| format!("the client is connected to port {port}, past the proxies"))?;
        if kills < KILLS {
            ensemble.kill(name)?;
            ensemble.restart(name)?;
        }
    }
    drop(curator);
    ensemble.stop()
}

/// Compiles our program that uses Curator, and starts it.
fn curator(classes: &Path, mapped: &[(String, String)]) -> anyhow::Result<Process> {
    let jars = told("CONCLAVE_JARS")?;
    let source = conclave_e2e::scripts().join("mapped/Mapped.java");
    compile_classes(&jars, classes, &[source])?;
    let addresses: Vec<&str> = mapped.iter().map(|(_, address)| address.as_str()).collect();
    let mut command = Command::new("java");
    command.args(QUICK_START).args(["-Xmx128m", "-cp", &format!("{jars}:{}", classes.display()), "Mapped"]);
    Process::start("Curator", command.arg(addresses.join(",")).stderr(Stdio::inherit()))
}
