//! The simulator's command line: runs many seeds, or one seed with a trace.

use std::io::{self, Write};
use std::process::ExitCode;
use std::sync::Mutex;
use std::time::{Duration, Instant};

use conclave_sim::campaign::{self, Campaign, CampaignResult, Finding};
use conclave_sim::recovery::{FAMILIES, Tally};
use conclave_sim::{Coverage, Fault, Invariant, Settings, World};

const HELP: &str = "\
Simulates an ensemble deterministically under faults, and checks the invariants after every step.

  --seeds K          run K seeds (default 100)
  --from N           start at seed N (default 1), for example to continue an earlier run
  --minutes M        start no new seed after M minutes
  --jobs J           run J seeds in parallel (default 1)
  --keep-going       continue after a violation, and list all violations at the end
  --seed N           run only seed N
  --trace            print each event (requires --seed)
  --simulate S       inject frequent faults for S simulated seconds (default: the seed chooses 30 to 120 seconds of
                     frequent faults, or 20 to 90 minutes of rare faults)
  --list             list all kinds of fault and all invariants

Other simulations (the first four accept --from and --minutes):
  --neighbours K     run K seeds in which one protocol overloads the members and must not delay another
  --joins K          run K seeds in which members join and replace themselves
  --partitions K     run K seeds of the Kafka controller and its brokers, under crashes and reassignments
  --small-disks K    run K seeds in which clients overwrite their data on a small disk
  --recovery [FAMILY [CASE]]
                     run all recovery cases, one family of cases, or one case

Prints the coverage, and then one machine-readable line that starts with \"summary\". After a violation, prints the
command that repeats it and exits with 1. Also exits with 1 if 100 or more seeds leave the coverage incomplete.
";

/// A campaign with at least this number of seeds fails if an essential event never occurs.
const SEEDS_TO_SEE_ALL: u64 = 100;
/// The number of steps for each seed of `--partitions`.
const PARTITION_STEPS: usize = 2000;
/// The interval between progress lines.
const PROGRESS_EVERY: Duration = Duration::from_secs(60);

/// The simulation to run.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Ensemble,
    Joins,
    Neighbours,
    Partitions,
    SmallDisks,
}

/// The parsed command line.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Flags {
    world: Kind,
    from: u64,
    count: u64,
    jobs: usize,
    /// `--seed` selected a single seed.
    alone: bool,
    trace: bool,
    keep_going: bool,
    minutes: Option<u64>,
    seconds: Option<u64>,
}

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let has = |wanted: &str| arguments.iter().any(|argument| argument == wanted);
    let ran = if has("--help") || has("-h") {
        say(HELP).map(|()| true)
    } else if arguments.first().is_some_and(|first| first == "--recovery") {
        recovery(&arguments[1..])
    } else if has("--list") {
        say(&Coverage::list()).map(|()| true)
    } else {
        parse(&arguments).map_err(io::Error::other).and_then(|flags| match flags.world {
            Kind::Ensemble => run(flags),
            Kind::Joins => joins(flags),
            Kind::Neighbours => neighbours(flags),
            Kind::Partitions => partitions(flags),
            Kind::SmallDisks => small_disks(flags),
        })
    };
    match ran {
        Ok(true) => ExitCode::SUCCESS,
        Ok(false) => ExitCode::FAILURE,
        Err(problem) => {
            // An error of stderr cannot be reported.
            let _ = writeln!(io::stderr(), "{problem}");
            ExitCode::from(2)
        }
    }
}

/// Runs cases of recovery, and prints a table of their outcomes. False if one has broken the rule.
fn recovery(arguments: &[String]) -> io::Result<bool> {
    let families: Vec<_> =
        FAMILIES.iter().filter(|family| arguments.first().is_none_or(|name| name == family.name)).collect();
    let case = arguments
        .get(1)
        .map(|case| case.parse::<u64>().ok().filter(|case| families.iter().all(|one| *case < one.cases)));
    if families.is_empty() || case == Some(None) || arguments.len() > 2 {
        let known = FAMILIES.map(|family| format!("{} (0 to {})", family.name, family.cases - 1)).join(", ");
        return Err(io::Error::other(format!("unknown family or case. The families are: {known}")));
    }
    say("| family | cases | all writes served | loss reported, nothing erased | seconds |\n|---|---|---|---|---|\n")?;
    let mut holds = true;
    for family in families {
        let begun = Instant::now();
        match family.run(case.flatten().map_or(0..family.cases, |case| case..case + 1)) {
            Ok(Tally { served, named }) => {
                let seconds = begun.elapsed().as_secs();
                say(&format!("| {} | {} | {served} | {named} | {seconds} |\n", family.name, served + named))?;
            }
            Err(broken) => {
                holds = false;
                say(&format!("{broken}\n"))?;
            }
        }
    }
    Ok(holds)
}

/// Runs seeds of members that join by themselves. False if a rule was broken.
fn joins(flags: Flags) -> io::Result<bool> {
    let begun = Instant::now();
    let limit = flags.minutes.map(|minutes| Duration::from_secs(minutes * 60));
    let mut next = flags.from;
    let mut all = conclave_sim::joining::Counts::new();
    while next - flags.from < flags.count && limit.is_none_or(|limit| begun.elapsed() < limit) {
        match conclave_sim::joining::run(next) {
            Ok(counts) => counts.into_iter().for_each(|(event, count)| *all.entry(event).or_default() += count),
            Err(broken) => {
                say(&format!("seed {next}, {broken}repeat it with: cargo xtask sim --joins 1 --from {next}\n"))?;
                return Ok(false);
            }
        }
        next += 1;
    }
    say(&format!("{all:#?}\nsummary from={} next={next}\n", flags.from))?;
    Ok(true)
}

/// Runs seeds of a greedy protocol beside a quiet one. False if a rule was broken.
fn neighbours(flags: Flags) -> io::Result<bool> {
    let begun = Instant::now();
    let limit = flags.minutes.map(|minutes| Duration::from_secs(minutes * 60));
    let mut writes = 0;
    let mut longest = 0;
    let mut unfinished = 0;
    let mut greed = node::ProtocolWork::default();
    let mut next = flags.from;
    while next - flags.from < flags.count && limit.is_none_or(|limit| begun.elapsed() < limit) {
        match conclave_sim::neighbours::run(next, true) {
            Ok(outcome) => {
                writes += outcome.quiet_writes;
                longest = outcome.longest_wait.max(longest);
                unfinished += outcome.unfinished;
                greed += outcome.greed;
            }
            Err(broken) => {
                say(&format!("seed {next}, {broken}\nrepeat it with: cargo xtask sim --neighbours 1 --from {next}\n"))?;
                return Ok(false);
            }
        }
        next += 1;
    }
    let node::ProtocolWork { steps, background, panics, .. } = greed;
    say(&format!(
        "summary from={} next={next} quiet_writes={writes} longest_wait_milliseconds={} steps={steps} unfinished={unfinished} \
         background={background} panics={panics} seconds={}\n",
        flags.from,
        longest / 1_000_000,
        begun.elapsed().as_secs(),
    ))?;
    Ok(true)
}

/// Runs seeds of partitions. False if an acknowledged record was lost, or another rule was broken.
fn partitions(flags: Flags) -> io::Result<bool> {
    let begun = Instant::now();
    let limit = flags.minutes.map(|minutes| Duration::from_secs(minutes * 60));
    let mut acknowledged = 0;
    let mut elections = 0;
    let mut unclean = 0;
    let mut moved = 0;
    let mut next = flags.from;
    while next - flags.from < flags.count && limit.is_none_or(|limit| begun.elapsed() < limit) {
        match kafka::testing::replication::run(next, PARTITION_STEPS) {
            Ok(outcome) => {
                acknowledged += outcome.acknowledged;
                elections += outcome.elections;
                unclean += outcome.unclean;
                moved += outcome.moved;
            }
            Err(broken) => {
                say(&format!("seed {next}, {broken}\nrepeat it with: cargo xtask sim --partitions 1 --from {next}\n"))?;
                return Ok(false);
            }
        }
        next += 1;
    }
    say(&format!(
        "summary from={} next={next} acknowledged={acknowledged} elections={elections} unclean={unclean} moved={moved} \
         lost=0 seconds={}\n",
        flags.from,
        begun.elapsed().as_secs(),
    ))?;
    Ok(true)
}

/// Runs seeds of overwrites on a small disk. False if a rule was broken.
fn small_disks(flags: Flags) -> io::Result<bool> {
    let begun = Instant::now();
    let limit = flags.minutes.map(|minutes| Duration::from_secs(minutes * 60));
    let mut written = 0;
    let mut shortages = 0;
    let mut next = flags.from;
    while next - flags.from < flags.count && limit.is_none_or(|limit| begun.elapsed() < limit) {
        match conclave_sim::small_disk::run(next) {
            Ok(outcome) => {
                written += outcome.written;
                shortages += outcome.shortages;
            }
            Err(broken) => {
                say(&format!(
                    "seed {next}, {broken}\nrepeat it with: cargo xtask sim --small-disks 1 --from {next}\n"
                ))?;
                return Ok(false);
            }
        }
        next += 1;
    }
    say(&format!("summary from={} next={next} written={written} shortages={shortages}\n", flags.from))?;
    Ok(true)
}

fn parse(arguments: &[String]) -> Result<Flags, String> {
    let mut flags = Flags {
        world: Kind::Ensemble,
        from: 1,
        count: 100,
        jobs: 1,
        alone: false,
        trace: false,
        keep_going: false,
        minutes: None,
        seconds: None,
    };
    let mut rest = arguments.iter();
    while let Some(name) = rest.next() {
        match name.as_str() {
            "--trace" => {
                flags.trace = true;
                continue;
            }
            "--keep-going" => {
                flags.keep_going = true;
                continue;
            }
            _ => {}
        }
        let value = rest.next().ok_or_else(|| format!("{name} needs a value; see --help"))?;
        let number = value.parse::<u64>().map_err(|_| format!("{name} {value}: not a number"))?;
        match name.as_str() {
            "--seeds" => flags.count = number,
            "--joins" => {
                flags.world = Kind::Joins;
                flags.count = number;
            }
            "--neighbours" => {
                flags.world = Kind::Neighbours;
                flags.count = number;
            }
            "--partitions" => {
                flags.world = Kind::Partitions;
                flags.count = number;
            }
            "--small-disks" => {
                flags.world = Kind::SmallDisks;
                flags.count = number;
            }
            "--from" => flags.from = number,
            "--seed" => {
                flags.from = number;
                flags.count = 1;
                flags.alone = true;
            }
            "--jobs" => flags.jobs = usize::try_from(number).unwrap_or(usize::MAX).clamp(1, 256),
            "--minutes" => flags.minutes = Some(number),
            "--simulate" => flags.seconds = Some(number),
            _ => return Err(format!("unknown option {name}; see --help")),
        }
    }
    if flags.trace && !flags.alone {
        return Err("--trace is for one seed: add --seed N".into());
    }
    Ok(flags)
}

/// Runs the main simulation. Returns false if a seed fails or the coverage is incomplete.
fn run(flags: Flags) -> io::Result<bool> {
    campaign::report_seed_on_panic(print_line);
    let settings = Settings { duration: flags.seconds.map(|seconds| seconds * 1_000_000_000), ..Settings::default() };
    if flags.trace {
        return trace(flags.from, settings, flags.seconds);
    }
    let campaign = Campaign {
        from: flags.from,
        count: flags.count,
        jobs: flags.jobs,
        limit: flags.minutes.map(|minutes| Duration::from_secs(minutes * 60)),
        keep_going: flags.keep_going,
        settings,
    };
    let begun = Instant::now();
    let last_printed = Mutex::new(begun);
    let result = campaign.run(&|seed, result| {
        let Ok(mut last_printed) = last_printed.lock() else { return };
        if let Some(finding) = result.findings.last().filter(|finding| finding.seed == seed) {
            print_line(&describe(finding, flags.seconds));
        } else if last_printed.elapsed() >= PROGRESS_EVERY {
            *last_printed = Instant::now();
            print_line(&format!("... {}", summary(result, flags.from, begun.elapsed())));
        }
    });
    report(&result, flags, begun.elapsed())
}

/// Runs one seed and prints its trace. Returns false if an invariant is violated.
fn trace(seed: u64, settings: Settings, seconds: Option<u64>) -> io::Result<bool> {
    let mut world = World::new(seed, settings, Some(Box::new(print_line)));
    match world.run() {
        Ok(report) => {
            let took = Duration::from_nanos(report.simulated);
            say(&format!("seed {seed} passed after {took:.3?}, with digest {:016x}\n", report.digest))?;
            Ok(true)
        }
        Err(violation) => {
            let at = Duration::from_nanos(world.now());
            let description = format!("after {at:.3?}: {violation}");
            say(&format!("{}\n", describe(&Finding { seed, description }, seconds)))?;
            Ok(false)
        }
    }
}

fn report(result: &CampaignResult, flags: Flags, took: Duration) -> io::Result<bool> {
    say(&format!("{}", result.coverage))?;
    for finding in &result.findings {
        say(&format!("{}\n", describe(finding, flags.seconds)))?;
    }
    let never = result.coverage.never();
    let vacuous = result.seeds >= SEEDS_TO_SEE_ALL && !never.is_empty();
    if vacuous {
        say(&format!("incomplete coverage; these never occurred: {}\n", never.join(", ")))?;
    }
    if result.seeds == 0 {
        say("no seed passed\n")?;
    }
    say(&format!("{}\n", summary(result, flags.from, took)))?;
    Ok(result.findings.is_empty() && !vacuous && result.seeds > 0)
}

/// The machine-readable summary line.
fn summary(result: &CampaignResult, from: u64, took: Duration) -> String {
    let CampaignResult { coverage, simulated, seeds, findings, next, digest } = result;
    let hours = simulated.as_secs_f64() / 3600.0;
    let faults = coverage.faults();
    let kinds = Fault::ALL.len();
    let steps = coverage.of("steps");
    let (checked, checks) = coverage.checks();
    let all = Invariant::ALL.len();
    format!(
        "summary from={from} next={next} seeds={seeds} violations={} hours={hours:.2} steps={steps} \
         faults={faults} fault_kinds={}/{kinds} invariants={checked}/{all} looks={checks} digest={digest:016x} seconds={:.0}",
        findings.len(),
        coverage.fault_kinds(),
        took.as_secs_f64(),
    )
}

fn describe(finding: &Finding, seconds: Option<u64>) -> String {
    let Finding { seed, description } = finding;
    let seconds = seconds.map(|seconds| format!(" --simulate {seconds}")).unwrap_or_default();
    format!("seed {seed}, {description}\nrepeat it with: cargo xtask sim --seed {seed}{seconds} --trace")
}

fn print_line(line: &str) {
    // A closed pipe, as with `head`, is not an error.
    let _ = writeln!(io::stdout(), "{line}");
}

fn say(text: &str) -> io::Result<()> {
    let mut output = io::stdout().lock();
    output.write_all(text.as_bytes())?;
    output.flush()
}
