//! Placement by Conclave's engine, beside the allocators of Elasticsearch and Helix, and alone with 1,000,000 replicas.
//!
//! All allocators get the same start and the same event. This program checks their plans, and counts copies and
//! differences itself. The exit code is 1 if Conclave misses a target. The arguments `peers` and `scale` choose a table.

mod cluster;
mod ours;
mod peer;

use std::error::Error;
use std::io::{self, Write as _};
use std::process::ExitCode;
use std::time::Duration;

use cluster::{Cluster, Event, Placement, REPLICAS, Shape, Spread};
use peer::Peer;

type Outcome<T> = Result<T, Box<dyn Error>>;

const SMALL: Shape = Shape { nodes: 9, zones: 3, highest_weight: 1, sets: 30, shards_per_set: 10 };
const MEDIUM: Shape = Shape { nodes: 30, sets: 100, shards_per_set: 24, ..SMALL };
const LARGE: Shape = Shape { nodes: 1_000, sets: 1_000, shards_per_set: 334, ..SMALL };

const BESIDE_PEERS: [(Shape, Event); 6] = [
    (SMALL, Event::FirstPlan),
    (SMALL, Event::Join(3)),
    (SMALL, Event::Join(1)),
    (SMALL, Event::Loss),
    (MEDIUM, Event::Join(3)),
    (MEDIUM, Event::Loss),
];

/// Clusters with at least 1,000,000 replicas.
const AT_SCALE: [(&str, Shape); 5] = [
    ("1,000 sets", LARGE),
    ("1 set", Shape { sets: 1, shards_per_set: 333_334, ..LARGE }),
    ("111,112 sets", Shape { sets: 111_112, shards_per_set: 3, ..LARGE }),
    ("1,000 sets, no zones", Shape { zones: 1, ..LARGE }),
    ("1,000 sets, weights 1 to 4", Shape { highest_weight: 4, ..LARGE }),
];

/// The events at scale, and the most CPU time for each.
const SCALE_TARGETS: [(Event, Duration); 4] = [
    (Event::FirstPlan, Duration::from_secs(3)),
    (Event::NewLeader, Duration::from_secs(3)),
    (Event::Join(1), Duration::from_secs(1)),
    (Event::Loss, Duration::from_secs(1)),
];

/// Each peer must need at least this multiple of Conclave's CPU time.
const TIME_FACTOR: u32 = 10;

/// A row is repeated this often, so that Java has compiled its code. The fastest round counts.
const ROUNDS: usize = 10;

/// No further round starts after this CPU time.
const PEER_ROW_TIME: Duration = Duration::from_secs(20);
const SCALE_ROW_TIME: Duration = Duration::from_millis(500);

/// The measures of one allocator's plan.
struct Figures {
    copies: usize,
    spread: Spread,
    time: Duration,
    plan: Placement,
}

fn main() -> ExitCode {
    match run() {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(error) => {
            eprintln!("error: {error}");
            ExitCode::from(2)
        }
    }
}

/// Prints the tables, and returns whether all targets are met.
fn run() -> Outcome<bool> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    if let Some(unknown) = arguments.iter().find(|argument| !["peers", "scale"].contains(&argument.as_str())) {
        return Err(format!("unknown table {unknown:?}: the tables are `peers` and `scale`").into());
    }
    let is_chosen = |table: &str| arguments.is_empty() || arguments.iter().any(|argument| argument == table);
    let mut misses = Vec::new();
    if is_chosen("peers") {
        beside_peers(&mut misses)?;
    }
    if is_chosen("scale") {
        at_scale(&mut misses)?;
    }
    misses.iter().try_for_each(|miss| say(&format!("Missed: {miss}.")))?;
    if misses.is_empty() {
        say("All targets are met.")?;
    }
    Ok(misses.is_empty())
}

fn beside_peers(misses: &mut Vec<String>) -> Outcome<()> {
    let mut elasticsearch = Peer::start("Elasticsearch")?;
    let mut helix = Peer::start("Helix")?;
    say("| scenario | lower bound | allocator | copies | difference: replicas | of a set | primaries | CPU time |")?;
    say("|---|---|---|---|---|---|---|---|")?;
    for (shape, event) in BESIDE_PEERS {
        let name = format!("{} nodes, {}", shape.nodes, event.name());
        let before = Cluster::even(shape);
        let after = before.after(event);
        let ours = measure("Conclave", &after, PEER_ROW_TIME, || Ok(ours::plan(&before, event)))?;
        say(&format!("| {name} | {} | Conclave | {} |", after.lower_bound(), cells(&ours, true)))?;
        // The desired balance of Elasticsearch names no primaries. Helix saves copies by leaving nodes uneven.
        for (peer, process, is_helix) in [("Elasticsearch", &mut elasticsearch, false), ("Helix", &mut helix, true)] {
            let theirs = measure(peer, &after, PEER_ROW_TIME, || process.plan(&after))?;
            say(&format!("| | | {peer} | {} |", cells(&theirs, is_helix)))?;
            let targets = [
                (is_helix || ours.copies <= theirs.copies, "more copies than"),
                (ours.spread.replicas <= theirs.spread.replicas, "less even replicas than"),
                (ours.spread.set <= theirs.spread.set, "less even sets than"),
                (!is_helix || ours.spread.primaries <= theirs.spread.primaries, "less even primaries than"),
                (ours.time * TIME_FACTOR <= theirs.time, "more than a tenth of the CPU time of"),
            ];
            let missed = targets.iter().filter(|(is_met, _)| !is_met);
            misses.extend(missed.map(|(_, miss)| format!("{name}: {miss} {peer}")));
        }
    }
    Ok(say("")?)
}

/// Each event starts from Conclave's first plan.
fn at_scale(misses: &mut Vec<String>) -> Outcome<()> {
    say("| cluster | event | lower bound | copies | difference: replicas | of a set | primaries | CPU time |")?;
    say("|---|---|---|---|---|---|---|---|")?;
    for (name, shape) in AT_SCALE {
        assert!(shape.sets * shape.shards_per_set * usize::from(REPLICAS) >= 1_000_000);
        let mut before = Cluster::empty(shape);
        for (event, most_time) in SCALE_TARGETS {
            let after = before.after(event);
            let ours = measure("Conclave", &after, SCALE_ROW_TIME, || Ok(ours::plan(&before, event)))?;
            let label = if event == Event::FirstPlan { name } else { "" };
            let bound = after.lower_bound();
            say(&format!("| {label} | {} | {bound} | {} |", event.name(), cells(&ours, true)).replace("|  |", "| |"))?;
            let Spread { replicas, set, primaries } = ours.spread;
            let targets = [
                (ours.time <= most_time, format!("more than {most_time:?} of CPU time")),
                (ours.copies <= bound + (bound / 10).max(2), "more than 10 % above the lower bound".to_owned()),
                (replicas.max(set).max(primaries) <= 1, "a difference above 1".to_owned()),
            ];
            let missed = targets.iter().filter(|(is_met, _)| !is_met);
            misses.extend(missed.map(|(_, miss)| format!("{name}, {}: {miss}", event.name())));
            if event == Event::FirstPlan {
                before.placement = ours.plan;
            }
        }
    }
    Ok(say("")?)
}

/// Plans in rounds, and measures the plan of the fastest one.
fn measure(
    allocator: &str,
    cluster: &Cluster,
    row_time: Duration,
    mut round: impl FnMut() -> Outcome<(Placement, Duration)>,
) -> Outcome<Figures> {
    let mut round = || round().map_err(|error| format!("{allocator}: {error}"));
    let (mut plan, mut time) = round()?;
    let mut spent = time;
    for _ in 1..ROUNDS {
        if spent >= row_time {
            break;
        }
        let (next_plan, next_time) = round()?;
        spent += next_time;
        if next_time < time {
            plan = next_plan;
            time = next_time;
        }
    }
    cluster.check(&plan).map_err(|error| format!("{allocator}: {error}"))?;
    Ok(Figures { copies: cluster.copies(&plan), spread: cluster.spread(&plan), time, plan })
}

fn cells(figures: &Figures, has_primaries: bool) -> String {
    let Figures { copies, spread, time, .. } = figures;
    let primaries = if has_primaries { spread.primaries.to_string() } else { "–".to_owned() };
    let milliseconds = time.as_secs_f64() * 1e3;
    let decimals = if milliseconds < 10.0 { 2 } else { 0 };
    format!("{copies} | {} | {} | {primaries} | {milliseconds:.decimals$} ms", spread.replicas, spread.set)
}

fn say(line: &str) -> io::Result<()> {
    writeln!(io::stdout(), "{line}")
}
