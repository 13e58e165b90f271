//! Restart time of a member, from the start of its process until it serves, and its processor time.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use anyhow::Context as _;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::processor_time;
use conclave_e2e::{admin, binary};
use etcd_client::Client;
use serde_json::Value;

/// How long an ensemble that was started again may take until it can be written to.
const MEMBERS_TIMEOUT: Duration = Duration::from_secs(120);

/// What one start took.
pub(crate) struct Start {
    pub(crate) wall: Duration,
    /// All threads of the process together.
    pub(crate) processor: Duration,
}

/// Kills a member, if it is there, starts it anew, and waits until a linearizable read is answered through it.
pub(crate) async fn restart(ensemble: &mut Ensemble, name: &str) -> anyhow::Result<Start> {
    if admin::status(&ensemble.member(name).admin).is_ok() {
        ensemble.kill(name)?;
    }
    let begin = Instant::now();
    ensemble.restart(name)?;
    let member = ensemble.member(name);
    admin::wait_until(&member.admin, "a leader", |report| report["can_commit"] == true)?;
    Client::connect([&member.etcd], None).await?.get("bench/000000000000", None).await?;
    let wall = begin.elapsed();
    Ok(Start { wall, processor: processor_time(member.pid)? })
}

/// Kills all members, starts them together, and waits until a write is answered. Gives how long that took from the start of the
/// processes, and how many elections were won meanwhile.
pub(crate) async fn restart_all(ensemble: &mut Ensemble) -> anyhow::Result<(Duration, usize)> {
    let names: Vec<String> = ensemble.members().iter().map(|member| member.name.clone()).collect();
    names.iter().try_for_each(|name| ensemble.kill(name))?;
    let begin = Instant::now();
    let began = SystemTime::now().duration_since(UNIX_EPOCH)?.as_millis();
    ensemble.restart_together(&names.iter().map(String::as_str).collect::<Vec<_>>())?;
    let mut client = Client::connect(ensemble.etcd(), None).await?;
    while let Err(refused) = client.put("bench/after", "written", None).await {
        anyhow::ensure!(begin.elapsed() < MEMBERS_TIMEOUT, "nothing was written in time: {refused}");
    }
    let took = begin.elapsed();
    let mut elections = 0;
    for member in ensemble.members() {
        let (_, diary) = admin::get(&member.admin, "/diary?limit=1000")?;
        let entries: Vec<Value> = serde_json::from_str(&diary)?;
        let since = |entry: &&Value| entry["unix_milliseconds"].as_u64().is_some_and(|at| u128::from(at) >= began);
        elections += entries.iter().filter(since).filter(|entry| entry["kind"] == "leader").count();
    }
    Ok((took, elections))
}

/// Bytes of all records in the log of a member that is stopped.
pub(crate) fn log_bytes(data: &Path) -> anyhow::Result<u64> {
    let output = Command::new(binary()).args(["log", "verify", "--json", "--data"]).arg(data).output()?;
    let summary = String::from_utf8(output.stdout)?;
    let summary: Value = serde_json::from_str(summary.lines().last().context("nothing was printed")?)?;
    summary["bytes"].as_u64().with_context(|| format!("{summary} tells no bytes"))
}
