//! The table of failovers: a killed master, a planned failover and an empty restart, under members and under real Sentinels.

use std::time::Duration;

use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::statistics::with_commas;

use super::report::{Targets, cell, head, range, row};
use super::trial::{KEYS, Trial};
use crate::bench::rounds::side_by_side;

/// `down-after-milliseconds` of the real Sentinels: the default, and a tuned value.
const DOWN_AFTER: [Duration; 2] = [Duration::from_secs(30), Duration::from_secs(1)];

/// The results of one side. Each list has a value for each round.
#[derive(Default)]
struct Column {
    kill_gaps: Vec<f64>,
    planned_gaps: Vec<f64>,
    planned_losses: Vec<f64>,
    keys_left: Vec<f64>,
}

pub(crate) fn compare(rounds: usize, targets: &mut Targets) -> anyhow::Result<()> {
    let ours = measure_members(rounds)?;
    targets.require_short_gaps("on an idle machine", &ours.kill_gaps);
    let [_, lost] = range(&ours.planned_losses);
    let [left, _] = range(&ours.keys_left);
    targets.require(lost == 0.0, format!("a planned failover loses {lost} acknowledged writes"));
    targets.require(left == f64::from(KEYS), format!("an empty restart leaves {left} of {KEYS} keys"));

    let mut columns = vec![ours];
    columns.extend(side_by_side(DOWN_AFTER, |down_after| measure_sentinels(rounds, down_after))?);
    let print = |title: &str, unit: &str, values: fn(&Column) -> &[f64]| {
        row(title, &columns.iter().map(|column| cell(values(column), unit)).collect::<Vec<_>>())
    };
    head(&["Conclave", "Sentinel", "Sentinel, down-after 1 s"])?;
    print("killed master: gap in the writes", " ms", |column| &column.kill_gaps)?;
    print("planned failover: gap in the writes", " ms", |column| &column.planned_gaps)?;
    print("planned failover: acknowledged writes lost", "", |column| &column.planned_losses)?;
    print(&format!("empty restart: keys left of {}", with_commas(KEYS.into())), "", |column| &column.keys_left)
}

/// The members get the tuned value of [`DOWN_AFTER`]. Their failovers are short, so they run one at a time.
fn measure_members(rounds: usize) -> anyhow::Result<Column> {
    let ensemble = Ensemble::start_as_shipped(3, &["sentinel.down_after=1s"])?;
    let members = ensemble.members();
    let mut trials = side_by_side(0..3 * rounds, |number| Trial::with_members(members, &format!("trial-{number}")))?;
    let (timed, restarts) = trials.split_at_mut(2 * rounds);
    let mut column = Column::default();
    for pair in timed.chunks_exact_mut(2) {
        column.kill_gaps.push(pair[0].kill()?.gap_milliseconds);
        let outage = pair[1].fail_over()?;
        column.planned_gaps.push(outage.gap_milliseconds);
        column.planned_losses.push(outage.lost_writes);
    }
    column.keys_left = side_by_side(restarts, Trial::restart_empty)?;
    ensemble.stop()?;
    Ok(column)
}

/// Sentinels wait for timers, so the rounds run at once. Each has its own Sentinels.
fn measure_sentinels(rounds: usize, down_after: Duration) -> anyhow::Result<Column> {
    let start = || side_by_side(0..rounds, |_| Trial::with_sentinels(down_after));
    let kills = side_by_side(&mut start()?, Trial::kill)?;
    let planned = side_by_side(&mut start()?, Trial::fail_over)?;
    Ok(Column {
        kill_gaps: kills.iter().map(|outage| outage.gap_milliseconds).collect(),
        planned_gaps: planned.iter().map(|outage| outage.gap_milliseconds).collect(),
        planned_losses: planned.iter().map(|outage| outage.lost_writes).collect(),
        keys_left: side_by_side(&mut start()?, Trial::restart_empty)?,
    })
}
