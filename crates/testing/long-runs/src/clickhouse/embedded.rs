//! ClickHouse as a library in a Python program: the newest there is, so that all that it asks of its Keeper is asked.

use std::path::Path;
use std::process::{Command, Stdio};

use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::Process;

use super::{KILLS, ROWS, say, zookeeper};

/// Tables and counters in Keeper, and what replicated tables keep there, while leaders are killed. `python` has chdb.
pub(crate) fn run(python: &Path) -> anyhow::Result<()> {
    let mut ensemble = Ensemble::start_as_shipped(3, &[])?;
    let folder = tempfile::tempdir()?;
    let config = folder.path().join("config.xml");
    std::fs::write(&config, configuration(&ensemble.zookeeper()))?;

    let script = conclave_e2e::scripts().join("clickhouse.py");
    let mut command = Command::new(python);
    command.arg("-u").arg(script).arg(&config).stderr(Stdio::inherit());
    let mut clickhouse = Process::start("ClickHouse", &mut command)?;
    clickhouse.wait_for_line("everything in quiet", |line| line == "quiet")?;
    say("tables and counters in Keeper, and replicated tables, work")?;
    let mut kept = 0;
    for _ in 0..KILLS {
        kept = advance(&mut clickhouse, kept)?;
        let leader = ensemble.leader_known_by("m1")?;
        ensemble.kill(&leader)?;
        say(&format!("{leader} killed after {kept} rows"))?;
        kept = advance(&mut clickhouse, kept)?;
        ensemble.restart(&leader)?;
        ensemble.leader_known_by(&leader)?;
    }
    clickhouse.write_line("enough")?;
    clickhouse.wait_for_line("the end, with nothing missing", |line| line == "all well")?;
    say(&format!("{KILLS} leaders killed, nothing of more than {kept} rows is missing"))?;
    ensemble.stop()
}

/// Waits until so many more rows are kept, and says how many that makes.
fn advance(clickhouse: &mut Process, kept: usize) -> anyhow::Result<usize> {
    let goal = kept + ROWS;
    clickhouse.wait_for_line("more rows", |line| {
        line.strip_prefix("kept ").and_then(|count| count.parse::<usize>().ok()).is_some_and(|count| count >= goal)
    })?;
    Ok(goal)
}

/// What this ClickHouse needs to know.
fn configuration(servers: &str) -> String {
    let zookeeper = zookeeper(servers);
    format!("<clickhouse>{zookeeper}<keeper_map_path_prefix>/keeper_map</keeper_map_path_prefix></clickhouse>\n")
}
