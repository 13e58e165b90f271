//! Rows of a Markdown table: the medians of each side, and their ratios with confidence intervals.

use std::collections::BTreeSet;

use conclave_e2e::statistics::{Ratio, median, with_commas};

use super::lines::{Line, Measured};
use super::speed::{Figures, Run, Series};

/// A ratio to another commit below this one is a regression.
const TOLERATED: f64 = 0.95;

/// One figure of a round.
pub(crate) type Figure = fn(&Figures) -> f64;

/// The head of the table for these sides. `is_judged` adds the column that compares the ratio to the second side with [`TOLERATED`].
pub(crate) fn head(titles: &[&str], is_judged: bool) -> String {
    let mut cells = vec!["load".to_owned()];
    for title in titles {
        cells.push(format!("{title}: per second"));
        cells.extend(["per CPU second", "median", "p99"].map(str::to_owned));
    }
    for (other, title) in titles.iter().enumerate().skip(1) {
        let suffix = if titles.len() > 2 { format!(", to {title}") } else { String::new() };
        cells.extend(["per second", "per CPU second", "of medians"].map(|figure| format!("ratio {figure}{suffix}")));
        cells.extend((is_judged && other == 1).then(|| "over 5 % worse".to_owned()));
    }
    format!("| {} |\n|{}", cells.join(" | "), "---|".repeat(cells.len()))
}

/// The row of one line. A ratio above 1 means that the first side is better.
pub(crate) fn row((title, _, measured): Line, runs: &[Run], is_judged: bool) -> String {
    let is_memory = matches!(measured, Measured::Memory { .. });
    let sides = runs.first().map_or(0, |run| run.sides.len());
    let mut cells = vec![title.to_owned()];
    for side in 0..sides {
        let middle = |figure: Figure| median(runs.iter().flat_map(|run| &run.sides[side].rounds).map(figure));
        let elections: u64 = runs.iter().flat_map(|run| &run.sides[side].rounds).map(|round| round.elections).sum();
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
    for other in 1..sides {
        let pairs: Vec<_> = runs.iter().map(|run| [&run.sides[0], &run.sides[other]]).collect();
        let judged = if is_memory {
            let memory = ratio(&pairs, |round| round.bytes.max(1.0).recip());
            cells.extend([memory.to_string(), String::new(), String::new()]);
            memory
        } else {
            let cpu = ratio(&pairs, |round| round.per_cpu_second);
            let latency = ratio(&pairs, |round| round.median_milliseconds.recip());
            cells.extend([ratio(&pairs, |round| round.per_second), cpu, latency].map(|ratio| ratio.to_string()));
            if matches!(measured, Measured::Events(watches) if watches.is_lone) { latency } else { cpu }
        };
        cells.extend((is_judged && other == 1).then(|| verdict(judged).to_owned()));
    }
    format!("| {} |", cells.join(" | "))
}

/// The table of the costs of one operation, for the lines that have a floor. `None` without such a line.
pub(crate) fn costs(titles: &[&str], rows: &[(Line, Vec<Run>)]) -> Option<String> {
    let mut lines = vec![
        "| one put or event | program | context switches | system calls | CPU time | median | CPU time, to the floor | median, to the floor |"
            .to_owned(),
        format!("|{}", "---|".repeat(8)),
    ];
    let mut notes = BTreeSet::new();
    for ((title, _, measured), runs) in rows {
        let floors: Vec<&Series> = runs.iter().filter_map(|run| run.floor.as_ref()).collect();
        if floors.is_empty() {
            continue;
        }
        lines.push(format!("| {title} | floor | {} | 1 | 1 |", cost_cells(&floors)));
        for (place, side) in titles.iter().enumerate() {
            let own: Vec<&Series> = runs.iter().map(|run| &run.sides[place]).collect();
            let pairs: Vec<_> = own.iter().zip(&floors).map(|(own, floor)| [*own, *floor]).collect();
            let cpu = ratio(&pairs, |round| round.per_cpu_second.recip());
            // The delay of these events is mostly their wait in a queue, whose length depends on the pace of the puts.
            let latency = match measured {
                Measured::Events(_) => String::new(),
                _ => ratio(&pairs, |round| round.median_milliseconds).to_string(),
            };
            lines.push(format!("| | {side} | {} | {cpu} | {latency} |", cost_cells(&own)));
            notes.extend(own.iter().chain(&floors).filter_map(|series| series.note.clone()));
        }
    }
    (lines.len() > 2).then(|| {
        lines.push("\nCounts and CPU time are the sum of all three members, without the clients.".to_owned());
        lines.extend(notes);
        lines.join("\n")
    })
}

fn cost_cells(runs: &[&Series]) -> String {
    let middle = |figure: Figure| median(runs.iter().flat_map(|series| &series.rounds).map(figure));
    let short = |number: f64| if number < 10.0 { format!("{number:.3}") } else { format!("{number:.1}") };
    let calls = runs.iter().find_map(|series| series.calls).map_or_else(|| "–".to_owned(), short);
    let switches = short(middle(|round| round.switches));
    let cpu = short(middle(|round| 1e6 / round.per_cpu_second));
    format!("{switches} | {calls} | {cpu} µs | {:.3} ms", middle(|round| round.median_milliseconds))
}

/// Compares adjacent rounds. The rounds of a cluster share its placement in memory and on disk, so each run gives only one sample.
/// A single run gives all its pairs.
pub(crate) fn ratio(runs: &[[&Series; 2]], figure: Figure) -> Ratio {
    let pairs = |[first, second]: &[&Series; 2]| -> Vec<f64> {
        first.rounds.iter().zip(&second.rounds).map(|(first, second)| figure(first) / figure(second)).collect()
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
