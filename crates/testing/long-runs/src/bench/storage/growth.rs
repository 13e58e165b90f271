//! Growth of the times of one member from a number of keys to ten times as many: restart, backup, a joining member, and puts.

use std::process::Command;
use std::time::Instant;

use anyhow::Context as _;
use conclave_e2e::binary;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::fill::{Fill, fill};
use conclave_e2e::process::output_of;

use super::{Figure, Limit, SNAPSHOTS, STARTS, VALUE, best, copy, puts, restart, say};

/// Ten times the keys may take this many times as long.
const GROWTH_MAX: f64 = 12.0;

const TITLES: [&str; 4] = ["restart", "backup", "joining member", "p99 of puts while a snapshot is written"];

/// Measures with `keys` keys and with ten times as many, and gives the ratios.
pub(crate) async fn tenfold(keys: usize) -> anyhow::Result<Vec<Figure>> {
    let few = seconds(keys).await?;
    let many = seconds(10 * keys).await?;
    let figure = |(title, (few, many)): (&str, (f64, f64))| Figure {
        what: format!("{title}: {few:.4} s, then {many:.4} s"),
        measured: many / few,
        unit: "times",
        limit: Limit::AtMost(GROWTH_MAX),
    };
    Ok(TITLES.into_iter().zip(few.into_iter().zip(many)).map(figure).collect())
}

/// The times in the order of [`TITLES`].
async fn seconds(keys: usize) -> anyhow::Result<[f64; 4]> {
    let mut ensemble = Ensemble::start_as_shipped(1, &[SNAPSHOTS])?;
    fill(&ensemble.members()[0].etcd, Fill { keys, value: VALUE }).await.context("filling the keys")?;
    let mut starts = Vec::new();
    for _ in 0..STARTS {
        starts.push(restart::restart(&mut ensemble, "m1").await?.wall);
    }
    let file = ensemble.data().join("backup.snapshot");
    let begin = Instant::now();
    let mut save = Command::new(binary());
    output_of(save.args(["snapshot", "save", "--config"]).arg(&ensemble.members()[0].config).arg(&file), "")?;
    let backup = begin.elapsed();
    std::fs::remove_file(file)?;
    let join = copy(&mut ensemble, keys).await?.measured;
    ensemble.remove("m2")?;
    let puts = puts::beside_snapshots(&ensemble.members()[0], keys).await?;
    say(&format!("{keys} keys: puts: {puts}"))?;
    ensemble.stop()?;
    Ok([best(&starts).as_secs_f64(), backup.as_secs_f64(), join, puts.p99_beside().as_secs_f64()])
}
