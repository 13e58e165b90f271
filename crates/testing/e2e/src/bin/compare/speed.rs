//! Operations per second of processor time of all members, because the load shares the processors with them. A figure is the median
//! of short rounds that alternate between the sides, after a warm-up.

use std::time::Duration;

use conclave_e2e::command_line::say;
use conclave_e2e::fill::{Fill, fill};

use crate::lines::{Line, Measured, Protocol};
use crate::side::Side;

/// The rounds of each line on each side.
#[derive(Clone, Copy)]
pub(crate) struct Rounds {
    pub(crate) count: usize,
    pub(crate) lasts: Duration,
}

/// The result of one round.
#[derive(Clone, Copy, Default)]
struct Figures {
    /// Operations per second of processor time, or bytes.
    worth: f64,
    per_second: f64,
    p99: Duration,
}

/// Measures these lines, and prints them with their numbers. The ratio is that of the first side to the second one.
pub(crate) async fn print(lines: &[(u64, Line)], sides: &[Side], rounds: Rounds) -> anyhow::Result<()> {
    let titles: String = sides.iter().map(|side| format!(" {:>28}", side.title)).collect();
    say(&format!("{:<43}{titles} {:>7} {:>7}", "", "ratio", "target"))?;
    let columns = format!(" {:>9} {:>9} {:>8}", "per CPU s", "per s", "p99 ms");
    say(&format!("{:<43}{}", "", columns.repeat(sides.len())))?;
    for &(number, (title, measured, target)) in lines {
        let figures = match measured {
            Measured::Memory { keys, value } => memory(Fill { keys, value }, sides).await?,
            _ => speed(measured, sides, rounds).await?,
        };
        let shown: Vec<String> = figures.iter().map(|side| shown(*side)).collect();
        let ratio = figures.get(1).map_or(1.0, |other| figures[0].worth / other.worth);
        let ratio = if matches!(measured, Measured::Memory { .. }) { ratio.recip() } else { ratio };
        say(&format!("{number:>2} {title:<40} {} {ratio:>7.2} {target:>7.2}", shown.join(" ")))?;
    }
    Ok(())
}

fn shown(figures: Figures) -> String {
    let Figures { worth, per_second, p99 } = figures;
    format!("{worth:>9.0} {per_second:>9.0} {:>8.2}", p99.as_secs_f64() * 1000.0)
}

async fn speed(measured: Measured, sides: &[Side], rounds: Rounds) -> anyhow::Result<Vec<Figures>> {
    let mut clients = Vec::new();
    for side in sides {
        clients.push(side.clients(measured).await?);
    }
    // Java compiles ZooKeeper while it runs.
    let warm_up = if measured.protocol() == Protocol::ZooKeeper { 2 } else { 1 };
    let mut figures = vec![Vec::new(); sides.len()];
    for round in 0..warm_up + rounds.count {
        for ((side, clients), figures) in sides.iter().zip(&mut clients).zip(&mut figures) {
            let before = side.spent()?;
            let mut took = clients.run(round, rounds.lasts).await?;
            let spent = side.spent()?.saturating_sub(before);
            took.sort_unstable();
            let p99 = took.get(took.len().saturating_sub(1) * 99 / 100).copied().unwrap_or_default();
            let per = |time: Duration| took.len() as f64 / time.as_secs_f64();
            if round >= warm_up {
                figures.push(Figures { worth: per(spent), per_second: per(rounds.lasts), p99 });
            }
        }
    }
    Ok(figures.into_iter().map(median).collect())
}

/// The round with the middle speed.
fn median(mut rounds: Vec<Figures>) -> Figures {
    rounds.sort_by(|one, other| one.worth.total_cmp(&other.worth));
    rounds.get(rounds.len() / 2).copied().unwrap_or_default()
}

/// The growth of the members for each key.
async fn memory(wanted: Fill, sides: &[Side]) -> anyhow::Result<Vec<Figures>> {
    let mut figures = Vec::new();
    for side in sides {
        let before = side.memory()?;
        fill(&side.addresses[0], wanted).await?;
        let worth = side.memory()?.saturating_sub(before) as f64 / wanted.keys as f64;
        figures.push(Figures { worth, ..Figures::default() });
    }
    Ok(figures)
}
