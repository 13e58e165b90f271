//! Rows of a Markdown table: the medians of each side, and their ratios with confidence intervals. Knows no server.

use conclave_e2e::statistics::{Ratio, median, with_commas};

use super::lines::{Line, Measured};
use super::speed::{Figures, Run};

/// A ratio to another commit below this one is a regression.
const TOLERATED: f64 = 0.95;

/// One figure of a round.
type Figure = fn(&Figures) -> f64;

/// The head of the table for these sides. `is_judged` adds the column that compares a ratio with [`TOLERATED`].
pub(crate) fn head(titles: &[&str], is_judged: bool) -> String {
    let mut cells = vec!["load".to_owned()];
    for title in titles {
        cells.push(format!("{title}: per second"));
        cells.extend(["per CPU second", "median", "p99"].map(str::to_owned));
    }
    if titles.len() > 1 {
        cells.extend(["ratio per second", "ratio per CPU second", "ratio of medians"].map(str::to_owned));
        cells.extend(is_judged.then(|| "over 5 % worse".to_owned()));
    }
    format!("| {} |\n|{}", cells.join(" | "), "---|".repeat(cells.len()))
}

/// The row of one line. A ratio above 1 means that the first side is better.
pub(crate) fn row((title, _, measured): Line, runs: &[Run], is_judged: bool) -> String {
    let is_memory = matches!(measured, Measured::Memory { .. });
    let sides = runs.first().map_or(0, Vec::len);
    let mut cells = vec![title.to_owned()];
    for side in 0..sides {
        let middle = |figure: Figure| median(runs.iter().flat_map(|run| run[side].iter()).map(figure));
        let elections: u64 = runs.iter().flat_map(|run| &run[side]).map(|round| round.elections).sum();
        let elections = if elections == 0 { String::new() } else { format!(" (elections: {elections})") };
        cells.extend(if is_memory {
            [format!("{:.0} B", middle(|round| round.bytes)), String::new(), String::new(), String::new()]
        } else {
            [
                with_commas(middle(|round| round.per_second)) + &elections,
                with_commas(middle(|round| round.per_cpu_second)),
                format!("{:.2} ms", middle(|round| round.median_milliseconds)),
                format!("{:.1} ms", middle(|round| round.p99_milliseconds)),
            ]
        });
    }
    if sides > 1 {
        let judged = if is_memory {
            let memory = ratio(runs, |round| round.bytes.max(1.0).recip());
            cells.extend([memory.to_string(), String::new(), String::new()]);
            memory
        } else {
            let cpu = ratio(runs, |round| round.per_cpu_second);
            let latency = ratio(runs, |round| round.median_milliseconds.recip());
            cells.extend([ratio(runs, |round| round.per_second), cpu, latency].map(|ratio| ratio.to_string()));
            cpu
        };
        cells.extend(is_judged.then(|| verdict(judged).to_owned()));
    }
    format!("| {} |", cells.join(" | "))
}

/// Compares adjacent rounds. The rounds of a cluster share its placement in memory and on disk, so each run gives only one sample.
/// A single run gives all its pairs.
fn ratio(runs: &[Run], figure: Figure) -> Ratio {
    let pairs = |run: &Run| -> Vec<f64> {
        run[0].iter().zip(&run[1]).map(|(first, second)| figure(first) / figure(second)).collect()
    };
    let samples: Vec<f64> = match runs {
        [run] => pairs(run),
        _ => runs.iter().map(|run| median(pairs(run))).collect(),
    };
    Ratio::of(&samples)
}

fn verdict(ratio: Ratio) -> &'static str {
    match ratio.interval {
        Some((low, _)) if low >= TOLERATED => "no",
        Some((_, high)) if high < TOLERATED => "yes",
        _ => "undecided",
    }
}
