//! The programs that may notice a known bug, and what their outputs say. Each is built once, from the copy of the source with
//! all the bugs in it; the environment chooses one, or none.

use std::collections::BTreeMap;
use std::os::unix::process::ExitStatusExt as _;
use std::path::{Path, PathBuf};
use std::process::Stdio;

use anyhow::Context as _;
use rustix::process::Signal;
use serde_json::Value;
use tokio::process::Command;

use super::patch::{Mutant, Simulation, Test};

/// The variable that puts one known bug in.
const CHOICE: &str = "CONCLAVE_MUTANT";

/// The kernel kills a check after this CPU time. Time by the clock would depend on the other work of the machine.
pub(super) const CPU_SECONDS: u32 = 1800;

/// The number of seeds of `--joins`: four for each scenario.
const JOIN_SEEDS: &str = "20";

/// The number of seeds of `--neighbours`. Each seed has all kinds of load.
const NEIGHBOUR_SEEDS: &str = "3";

/// The number of seeds of `--small-disks`. Half of them have faults.
const SMALL_DISK_SEEDS: &str = "20";

/// What a check came to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Verdict {
    /// It found nothing wrong.
    Nothing,
    /// It found something wrong.
    Noticed {
        /// The seed, case or script, in a few words.
        place: String,
        /// All that the check printed.
        output: String,
    },
    /// It ran out of CPU time or memory. A slow machine can cause that, so it says nothing about the bug.
    Killed,
}

/// The programs with all the bugs in them.
pub(super) struct Checks {
    copy: PathBuf,
    /// The scripts and the walker, and then the model check and the simulator. Each is missing if no bug needs it.
    tests: Option<PathBuf>,
    more: Option<(PathBuf, PathBuf)>,
    /// The programs with the tests of the packages that patches name.
    packages: BTreeMap<String, Vec<TestProgram>>,
}

/// A program of tests, and the folder of its package, in which Cargo would run it.
struct TestProgram {
    path: PathBuf,
    folder: PathBuf,
}

impl Checks {
    /// Builds the programs that these bugs need, from the copy. With `only_scripts`, neither the model check nor the simulator.
    pub(super) async fn build(copy: PathBuf, mutants: &[Mutant], only_scripts: bool) -> anyhow::Result<Self> {
        // The scripts run in less time than optimising takes.
        let profile = if only_scripts { "dev" } else { "test" };
        let mut tests = None;
        if mutants.iter().any(Mutant::is_in_core) {
            let build = ["test", "--profile", profile, "--package", "conclave-raft", "--lib", "--no-run"];
            tests = built(&copy, &build).await?.iter().find_map(program);
        }

        let mut more = None;
        if !only_scripts && mutants.iter().any(|mutant| mutant.is_in_core() || mutant.needs_simulator()) {
            let build = ["build", "--profile", "test", "--all-features", "-pconclave-sim", "-pconclave-model"];
            let messages = built(&copy, &build).await?;
            let named = |name: &str| messages.iter().filter_map(program).find(|path| path.ends_with(name));
            more = Some((named("conclave-model").context("no model")?, named("conclave-sim").context("no simulator")?));
        }

        let mut packages = BTreeMap::new();
        for Test { package, .. } in mutants.iter().filter_map(|mutant| mutant.test.as_ref()) {
            let messages = built(&copy, &["test", "--profile", profile, "--package", package, "--no-run"]).await?;
            packages.insert(package.clone(), messages.iter().filter_map(test_program).collect());
        }
        Ok(Self { copy, tests, more, packages })
    }

    /// The tests that a patch names, until a program fails.
    pub(super) async fn test(&self, mutant: Option<&str>, test: &Test) -> anyhow::Result<Verdict> {
        for TestProgram { path, folder } in self.packages.get(&test.package).context("the tests were not built")? {
            let mut command = self.command(path, mutant);
            let verdict = judge(command.current_dir(folder).arg(&test.filter), noticed_by_tests).await?;
            if verdict != Verdict::Nothing {
                return Ok(verdict);
            }
        }
        Ok(Verdict::Nothing)
    }

    /// All golden scripts.
    pub(super) async fn scripts(&self, mutant: Option<&str>) -> anyhow::Result<Verdict> {
        let mut command = self.command(self.tests.as_ref().context("the scripts were not built")?, mutant);
        judge(command.arg("tests::scripts"), noticed_by_scripts).await
    }

    /// The seeded walker, until a seed notices something.
    pub(super) async fn walker(&self, mutant: Option<&str>, seeds: u64) -> anyhow::Result<Verdict> {
        let mut command = self.command(self.tests.as_ref().context("the scripts were not built")?, mutant);
        command.arg("tests::walker::the_ensemble_is_safe").env("CONCLAVE_RAFT_SEEDS", seeds.to_string());
        judge(&mut command, noticed_by_walker).await
    }

    /// The bounded model check: one small world, or all.
    pub(super) async fn model(&self, mutant: Option<&str>, world: Option<&str>) -> anyhow::Result<Verdict> {
        let (model, _) = self.more.as_ref().context("the model was not built")?;
        let mut command = self.command(model, mutant);
        command.arg("--until-broken");
        if let Some(world) = world {
            command.args(["--only", world]);
        }
        judge(&mut command, noticed_by_model).await
    }

    /// The simulator, until a seed notices something.
    pub(super) async fn simulator(&self, mutant: Option<&str>, seeds: u64) -> anyhow::Result<Verdict> {
        let (_, simulator) = self.more.as_ref().context("the simulator was not built")?;
        let mut command = self.command(simulator, mutant);
        // Short worlds in which always something is wrong: the long ones would take too long for as much.
        command.args(["--seeds", &seeds.to_string(), "--simulate", "60"]);
        judge(&mut command, noticed_by_simulator).await
    }

    /// The simulation that a patch names, until a seed or a case fails.
    pub(super) async fn simulation(&self, mutant: Option<&str>, simulation: &Simulation) -> anyhow::Result<Verdict> {
        let (_, simulator) = self.more.as_ref().context("the simulator was not built")?;
        let mut command = self.command(simulator, mutant);
        match simulation {
            Simulation::Joins => judge(command.args(["--joins", JOIN_SEEDS]), noticed_by_simulator).await,
            Simulation::Neighbours => {
                judge(command.args(["--neighbours", NEIGHBOUR_SEEDS]), noticed_by_simulator).await
            }
            Simulation::SmallDisks => {
                judge(command.args(["--small-disks", SMALL_DISK_SEEDS]), noticed_by_simulator).await
            }
            Simulation::Recovery(family) => judge(command.arg("--recovery").arg(family), noticed_by_recovery).await,
        }
    }

    fn command(&self, program: &Path, mutant: Option<&str>) -> Command {
        let mut command = limited(program, CPU_SECONDS);
        command
            .current_dir(self.copy.join("crates/core/raft"))
            .env_remove(CHOICE)
            .envs(mutant.map(|name| (CHOICE, name)));
        command
    }
}

/// A command for this program, which the kernel kills after this CPU time.
fn limited(program: &Path, cpu_seconds: u32) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", r#"ulimit -t "$0" && exec "$@""#, &cpu_seconds.to_string()]).arg(program);
    command
}

async fn judge(command: &mut Command, place_in: fn(&str) -> String) -> anyhow::Result<Verdict> {
    let ended = command.stdin(Stdio::null()).kill_on_drop(true).output().await.context("a check cannot be started")?;
    if ended.status.success() {
        return Ok(Verdict::Nothing);
    }
    if ended.status.signal() == Some(Signal::KILL.as_raw()) {
        return Ok(Verdict::Killed);
    }
    let output = (String::from_utf8_lossy(&ended.stdout) + String::from_utf8_lossy(&ended.stderr)).into_owned();
    Ok(Verdict::Noticed { place: place_in(&output), output })
}

/// Builds with the known bugs in, and returns Cargo's messages.
async fn built(copy: &Path, arguments: &[&str]) -> anyhow::Result<Vec<Value>> {
    let output = Command::new("cargo")
        .args(arguments)
        .arg("--message-format=json-render-diagnostics")
        .env("CARGO_TARGET_DIR", copy.join("target"))
        .current_dir(copy)
        .stdin(Stdio::null())
        .stderr(Stdio::inherit())
        .kill_on_drop(true)
        .output()
        .await
        .context("cargo cannot be started")?;
    anyhow::ensure!(output.status.success(), "cargo {} failed", arguments.join(" "));
    let lines = String::from_utf8_lossy(&output.stdout).into_owned();
    Ok(lines.lines().filter_map(|line| serde_json::from_str(line).ok()).collect())
}

/// The program that a message of Cargo tells of.
fn program(message: &Value) -> Option<PathBuf> {
    message["executable"].as_str().map(PathBuf::from)
}

/// The same, if it has tests.
fn test_program(message: &Value) -> Option<TestProgram> {
    if message["profile"]["test"] != true {
        return None;
    }
    let folder = Path::new(message["manifest_path"].as_str()?).parent()?.to_owned();
    Some(TestProgram { path: program(message)?, folder })
}

/// The name of the first test that failed.
fn noticed_by_tests(said: &str) -> String {
    let failed = said.lines().find_map(|line| line.strip_prefix("test ")?.strip_suffix(" ... FAILED"));
    failed.unwrap_or("failed").to_owned()
}

/// How many scripts show something else, and one of them.
fn noticed_by_scripts(said: &str) -> String {
    let failed = said.lines().filter_map(|line| {
        let (name, why) = line.split_once(": ")?;
        let is_script = name.contains('_') && name.chars().all(|letter| letter.is_ascii_lowercase() || letter == '_');
        (is_script && !why.is_empty()).then_some(name)
    });
    // Those that panicked stand in the sum only as what they are: scripts that show something else.
    match failed.count() {
        0 => "failed".to_owned(),
        count => count.to_string(),
    }
}

/// The seed that noticed; seeds count from 0, so one more were needed.
fn noticed_by_walker(said: &str) -> String {
    let seed = said.split("seed ").skip(1).find_map(|rest| rest.split_once(" (again")?.0.parse::<u64>().ok());
    seed.map_or_else(|| "coverage".to_owned(), |seed| (seed + 1).to_string())
}

/// The world that came out otherwise, and how.
fn noticed_by_model(said: &str) -> String {
    let mut world = "";
    for line in said.lines() {
        if let Some((name, _)) =
            line.split_once(": ").filter(|_| line.starts_with(|letter: char| letter.is_ascii_lowercase()))
        {
            world = name;
        }
        for verdict in ["BROKEN: ", "VACUOUS: "] {
            if let Some(what) = line.trim_start().strip_prefix(verdict) {
                return format!("{world}: {what}");
            }
        }
    }
    "failed".to_owned()
}

/// The seed that noticed.
fn noticed_by_simulator(said: &str) -> String {
    let seed = said.lines().find_map(|line| {
        let rest = line.strip_prefix("seed ")?;
        rest.split([',', ' ']).next()?.parse::<u64>().ok()
    });
    seed.map_or_else(|| "failed".to_owned(), |seed| seed.to_string())
}

/// The family and the case that noticed.
fn noticed_by_recovery(said: &str) -> String {
    let case = said.lines().find_map(|line| line.strip_prefix("repeat it with: cargo xtask recovery "));
    case.unwrap_or("failed").to_owned()
}

#[cfg(test)]
mod tests {
    use super::{Path, Verdict, judge, limited};
    use super::{noticed_by_model, noticed_by_scripts, noticed_by_simulator, noticed_by_tests, noticed_by_walker};

    async fn verdict(script: &str) -> Verdict {
        judge(limited(Path::new("sh"), 1).args(["-c", script]), noticed_by_simulator).await.unwrap()
    }

    #[tokio::test]
    async fn only_a_check_that_fails_by_itself_notices_a_bug() {
        assert_eq!(verdict("true").await, Verdict::Nothing);
        assert_eq!(verdict("while :; do :; done").await, Verdict::Killed);
        let noticed = Verdict::Noticed { place: "7".to_owned(), output: "seed 7, two leaders\n".to_owned() };
        assert_eq!(verdict("echo seed 7, two leaders; exit 1").await, noticed);
    }

    #[test]
    fn outputs_are_understood() {
        let scripts =
            "thread 'x' panicked:\na_vote_lost: it shows something else\nno_read: it shows something else\nnote: x";
        assert_eq!(noticed_by_scripts(scripts), "2");
        assert_eq!(noticed_by_walker("panicked at\nseed 3 (again with CONCLAVE_RAFT_SEED=3): log"), "4");
        assert_eq!(noticed_by_walker("no walk ever saw: crash"), "coverage");
        let model = "votes: three members\n    bounds: x\n    BROKEN: one leader per term\nInitial state";
        assert_eq!(noticed_by_model(model), "votes: one leader per term");
        assert_eq!(noticed_by_tests("test a::good ... ok\ntest a::bad ... FAILED\n"), "a::bad");
        assert_eq!(noticed_by_simulator("seed 17, after 3s: two leaders\nrepeat"), "17");
    }
}
