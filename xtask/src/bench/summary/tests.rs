//! The summary of recorded outputs, and the page against its chart. The folder `recorded` shows formats: its figures mean nothing.

use std::fs;

use super::rows::{Measured, RUNS, Run, Summary, cells, verdict};
use super::{CHART, PAGE, chart, split};

fn file(path: &str) -> String {
    fs::read_to_string(crate::root().join(path)).unwrap()
}

fn recorded() -> Summary {
    Summary::read(&crate::root().join("xtask/src/bench/summary/recorded")).unwrap()
}

fn run(name: &str) -> Run {
    RUNS.into_iter().find(|run| run.name == name).unwrap()
}

/// The summary of one run of RocketMQ, with these cells for routes and for the new master.
fn rocketmq(routes: &str, master: &str) -> anyhow::Result<Summary> {
    let output = format!(
        "Conclave 1 on 2 cores\n| | Conclave | RocketMQ |\n|---|---|---|\n| route requests per second | {routes} |\n\
         | time to a new master after the old one is killed | {master} |\n"
    );
    let mut summary = Summary { origin: String::new(), rows: Vec::new() };
    summary.add(&run("rocketmq"), &output).map(|()| summary)
}

#[test]
fn each_row_takes_its_cells_from_the_output_of_its_run() {
    assert_eq!(recorded().table().unwrap().trim(), file("xtask/src/bench/summary/recorded/table.txt").trim());
}

#[test]
fn a_higher_rate_and_a_shorter_time_are_better() {
    let summary = rocketmq("3,000 (elections: 1) | 1,000", "0.50 s | 125 ms (100 to 1,300)").unwrap();
    let ratios: Vec<_> = summary.rows.iter().map(|row| row.ratio().unwrap()).collect();
    assert_eq!(ratios, [Some(3.0), Some(0.25)]);
    assert_eq!(
        [0.05, 0.25, 0.97, 1.17, 9.96].map(verdict),
        ["20× worse", "4.0× worse", "equal", "1.2× better", "10× better"]
    );
}

#[test]
fn an_output_without_usable_figures_is_refused() {
    for (master, expected) in [
        ("0.00 s | 1 s", "\"0.00 s\" is no positive number"),
        ("NaN s | 1 s", "\"NaN s\" is no positive number"),
        ("1 h | 1 s", "\"1 h\" has an unknown unit"),
        ("1 B | 1 s", "have different units"),
        ("1 s", "has \"RocketMQ\""),
    ] {
        let error = rocketmq("2 | 1", master).err().unwrap().to_string();
        assert!(error.ends_with(expected), "{error}");
    }
}

#[test]
fn outputs_of_two_versions_do_not_mix() {
    let error = recorded().add(&run("failover"), "Conclave 9.9.9 on 2 cores\n").unwrap_err().to_string();
    assert!(error.starts_with("it is from Conclave 9.9.9 on 2 cores, but"), "{error}");
}

#[test]
fn a_loss_has_as_long_a_bar_as_an_equal_gain() {
    let chart = chart::draw(&rocketmq("10 | 1", "10 s | 1 s").unwrap()).unwrap();
    assert!(chart.contains(r#"<rect class="better" x="630.0" y="96" width="200.0""#), "{chart}");
    assert!(chart.contains(r#"<rect class="worse" x="430.0" y="140" width="200.0""#), "{chart}");
}

#[test]
fn the_runs_of_compare_name_the_lines_of_their_rows() {
    let source = file("crates/testing/long-runs/src/compare/lines.rs");
    let lines: Vec<&str> = source.lines().skip_while(|line| !line.contains("const LINES")).collect();
    for run in RUNS.iter().filter(|run| run.program == "compare") {
        let number: usize = run.arguments.split(' ').nth(1).unwrap().parse().unwrap();
        assert_eq!(lines[number].split('"').nth(1), Some(run.rows[0].source));
    }
}

#[test]
fn the_chart_shows_the_table_of_the_page() {
    let page = file(PAGE);
    let [_, table, _] = split(&page).unwrap();
    let origin = table.lines().find_map(|line| line.strip_prefix("Measured with ")?.strip_suffix('.')).unwrap();
    let rows = RUNS.iter().flat_map(|run| run.rows).zip(table.lines().filter_map(cells).skip(2)).map(|(row, cells)| {
        let figures = cells[2..4].iter().filter(|cell| **cell != "–");
        Measured { row, cells: figures.map(|cell| (*cell).to_owned()).collect() }
    });
    let summary = Summary { origin: origin.to_owned(), rows: rows.collect() };
    assert_eq!(summary.rows.len(), recorded().rows.len(), "run `cargo xtask bench summary`");
    assert_eq!(summary.table().unwrap(), table, "run `cargo xtask bench summary --saved`");
    assert_eq!(chart::draw(&summary).unwrap(), file(CHART), "run `cargo xtask bench summary --saved`");
}

#[test]
fn no_row_of_the_summary_stands_in_another_table() {
    let page = file(PAGE);
    for row in RUNS.iter().flat_map(|run| run.rows) {
        assert!(!page.contains(&format!("\n| {} |", row.source)), "{PAGE} has the row {:?}", row.source);
    }
}
