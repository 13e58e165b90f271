//! `cargo xtask mutants`: puts known bugs into a copy of the source, chooses one after the other, and shows which checks
//! find it.
//!
//! | module | what it is |
//! |---|---|
//! | [`patch`] | a bug as a patch file |
//! | [`copy`] | the source with all bugs in it |
//! | [`checks`] | the programs that may find one |
//!
//! The golden scripts must find every bug of the consensus core, and the small world that a patch names must find it too.
//! The simulator must find every other bug, and each bug that the invariants in `contributing/invariants.md` name. It runs the
//! ensemble's seeds, or the simulation that the patch names. Outside the simulator's reach, a patch names a test instead.
//! Any check that finds something wrong without a bug fails the command.

mod checks;
mod copy;
mod patch;

use std::collections::BTreeSet;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Instant;

use anyhow::{Context as _, bail};
use clap::Args;
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use crate::screen::say;
use checks::{CPU_SECONDS, Checks, Verdict};
use patch::{Mutant, Simulation};

/// The most short runs of the simulator for a bug that it must find. From 100 on, the simulator also complains about faults
/// that never struck.
const SIMULATED: u64 = 99;

/// How much is asked for.
#[derive(Args, Clone)]
pub(crate) struct Wishes {
    /// Run the golden scripts only, with the bugs of the consensus core
    #[arg(long)]
    scripts: bool,
    /// Only the bugs whose name contains this
    #[arg(long, default_value = "")]
    only: String,
    /// The most seeds that the walker walks for one bug
    #[arg(long, default_value_t = 300)]
    seeds: u64,
    /// Explore every small world for every bug, not only the one that must notice it
    #[arg(long)]
    every_world: bool,
    /// The most seeds in which the simulator looks for each bug of the consensus core as well
    #[arg(long, default_value_t = 0)]
    simulator: u64,
}

/// What every check said of one bug; `None` where it was not asked.
struct Row {
    mutant: Mutant,
    scripts: Option<Verdict>,
    walker: Option<Verdict>,
    model: Option<Verdict>,
    simulator: Option<Verdict>,
    test: Option<Verdict>,
}

/// See the file's head.
pub(crate) async fn run(root: PathBuf, wishes: Wishes) -> anyhow::Result<ExitCode> {
    let mut mutants = Mutant::all(&root.join("xtask/mutants"))?;
    let page = std::fs::read_to_string(root.join("contributing/invariants.md"))
        .context("contributing/invariants.md cannot be read")?;
    for mutant in &mut mutants {
        mutant.breaks_invariant = page.contains(&format!("(../xtask/mutants/{}.patch)", mutant.name));
    }
    let copy = copy::made(&root, &mutants)?;
    let is_wanted = |mutant: &Mutant| mutant.name.contains(&wishes.only) && (mutant.is_in_core() || !wishes.scripts);
    let mutants: Vec<Mutant> = mutants.into_iter().filter(is_wanted).collect();
    let checks = Arc::new(Checks::build(copy, &mutants, wishes.scripts).await?);
    let began = Instant::now();
    look_without(&checks, &wishes, &mutants).await?;

    let places = std::thread::available_parallelism().map_or(1, usize::from);
    let room = Arc::new(Semaphore::new(places));
    let mut tasks = JoinSet::new();
    for (position, mutant) in mutants.into_iter().enumerate() {
        let checks = checks.clone();
        let wishes = wishes.clone();
        let room = room.clone();
        tasks.spawn(async move {
            let _place = room.acquire_owned().await?;
            anyhow::Ok((position, look(&checks, &wishes, mutant).await?))
        });
    }
    let mut rows = Vec::new();
    while let Some(row) = tasks.join_next().await {
        let (position, row) = row??;
        say(&format!("{}: {}", row.mutant.name, row.complaint().as_deref().unwrap_or("found")));
        rows.push((position, row));
    }
    rows.sort_by_key(|(position, _)| *position);
    let rows: Vec<Row> = rows.into_iter().map(|(_, row)| row).collect();
    Ok(close(&rows, began))
}

/// A check that finds something wrong where nothing is proves nothing.
async fn look_without(checks: &Checks, wishes: &Wishes, mutants: &[Mutant]) -> anyhow::Result<()> {
    let core = mutants.iter().any(Mutant::is_in_core);
    if core {
        ensure_sound("the scripts", checks.scripts(None)).await?;
    }
    if core && !wishes.scripts {
        ensure_sound("the walker", checks.walker(None, wishes.seeds)).await?;
        ensure_sound("the model check", checks.model(None, None)).await?;
    }

    let simulated = mutants.iter().map(|mutant| wishes.simulated(mutant)).max().unwrap_or(0);
    if simulated > 0 {
        ensure_sound("the simulator", checks.simulator(None, simulated)).await?;
    }
    for simulation in mutants.iter().filter_map(|mutant| wishes.simulation(mutant)).collect::<BTreeSet<_>>() {
        ensure_sound(&format!("{simulation:?}"), checks.simulation(None, simulation)).await?;
    }
    for test in mutants.iter().filter_map(|mutant| mutant.test.as_ref()).collect::<BTreeSet<_>>() {
        ensure_sound(&format!("the test {}", test.filter), checks.test(None, test)).await?;
    }
    Ok(())
}

async fn ensure_sound(name: &str, check: impl Future<Output = anyhow::Result<Verdict>>) -> anyhow::Result<()> {
    let began = Instant::now();
    match check.await? {
        Verdict::Nothing => say(&format!("Passed without a known bug: {name}, in {} s", began.elapsed().as_secs())),
        Verdict::Noticed { output, .. } => bail!("failed without a known bug: {name}\n{output}"),
        Verdict::Killed => bail!("killed without a known bug: {name}. A check has {CPU_SECONDS} s of CPU time"),
    }
    Ok(())
}

async fn look(checks: &Checks, wishes: &Wishes, mutant: Mutant) -> anyhow::Result<Row> {
    let name = Some(mutant.name.as_str());
    let mut scripts = None;
    let mut walker = None;
    let mut model = None;
    let mut simulator = None;
    if mutant.is_in_core() {
        scripts = Some(checks.scripts(name).await?);
    }
    if mutant.is_in_core() && !wishes.scripts {
        walker = Some(checks.walker(name, wishes.seeds).await?);
        if mutant.world.is_some() || wishes.every_world {
            model = Some(checks.model(name, mutant.world.as_deref()).await?);
        }
    }
    let simulated = wishes.simulated(&mutant);
    if let Some(simulation) = wishes.simulation(&mutant) {
        simulator = Some(checks.simulation(name, simulation).await?);
    } else if simulated > 0 {
        simulator = Some(checks.simulator(name, simulated).await?);
    }
    let mut test = None;
    if let Some(named) = &mutant.test {
        test = Some(checks.test(name, named).await?);
    }
    Ok(Row { mutant, scripts, walker, model, simulator, test })
}

impl Wishes {
    /// The most seeds in which the simulator looks for this bug.
    fn simulated(&self, mutant: &Mutant) -> u64 {
        if self.scripts || mutant.simulation.is_some() {
            0
        } else if mutant.needs_simulator() {
            SIMULATED
        } else if mutant.is_in_core() {
            self.simulator
        } else {
            0
        }
    }

    /// The simulation that the patch names, unless only the scripts run.
    fn simulation<'a>(&self, mutant: &'a Mutant) -> Option<&'a Simulation> {
        mutant.simulation.as_ref().filter(|_| !self.scripts)
    }
}

impl Row {
    /// What is less than it should be, if anything is.
    fn complaint(&self) -> Option<String> {
        let missed = |verdict: &Option<Verdict>| matches!(verdict, Some(Verdict::Nothing | Verdict::Killed));
        if self.mutant.needs_simulator() && missed(&self.simulator) {
            return Some("the simulator does not find it".to_owned());
        }
        if missed(&self.scripts) {
            return Some("no script finds it".to_owned());
        }
        if missed(&self.test) {
            return Some("its test does not find it, or does not exist".to_owned());
        }
        let world = self.mutant.world.as_ref().filter(|_| missed(&self.model))?;
        Some(format!("the world {world:?} does not find it"))
    }
}

fn shown(verdict: Option<&Verdict>) -> &str {
    match verdict {
        None => "",
        Some(Verdict::Nothing) => "-",
        Some(Verdict::Noticed { place, .. }) => place,
        Some(Verdict::Killed) => "killed",
    }
}

/// Prints the table.
fn close(rows: &[Row], began: Instant) -> ExitCode {
    say("\nThe known bug                Scripts  Walker    Simulator  Model check");
    say("                             (failed) (seeds)   (seeds)    (world: broken promise)\n");
    let mut complaints = Vec::new();
    for row in rows {
        let Row { mutant, scripts, walker, model, simulator, test } = row;
        let scripts = shown(scripts.as_ref());
        let walker = shown(walker.as_ref());
        let model = shown(model.as_ref());
        let simulator = shown(simulator.as_ref());
        let line = format!("{:<28} {scripts:<8} {walker:<9} {simulator:<10} {model}", mutant.name);
        say(line.trim_end());
        say(&format!("    {}", mutant.what));
        if test.is_some() {
            say(&format!("    Test: {}", shown(test.as_ref())));
        }
        complaints.extend(row.complaint().map(|complaint| format!("{}: {complaint}", mutant.name)));
    }
    let took = began.elapsed().as_secs_f64();
    say(&format!(
        "\n{} known bugs put back, {} not noticed as they must be; {took:.0} s",
        rows.len(),
        complaints.len()
    ));
    complaints.iter().for_each(|complaint| say(complaint));
    if complaints.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE }
}
