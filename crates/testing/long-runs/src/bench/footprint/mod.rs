//! `cargo xtask bench footprint`: peaks of resident memory. `contributing/measurements.md` has the method.
//!
//! | module | what it holds |
//! |---|---|
//! | [`changes`], [`side`] | the rows with default settings, and the servers that they compare |
//! | [`limit`], [`crowd`], [`control_group`] | the rows with little memory, their watches and connections, and their limit |
//! | [`session`], [`clients`] | checked writes and reads, and their requests in each protocol |

mod changes;
mod clients;
mod control_group;
mod crowd;
mod limit;
mod session;
mod side;

use std::os::unix::process::CommandExt as _;
use std::process::Command;
use std::sync::atomic::{AtomicU64, Ordering};

use anyhow::{Context as _, ensure};
use clap::Parser as _;
use conclave_e2e::process::{mapped_bytes, peak_bytes};
use rustix::process::{Resource, Rlimit, geteuid, getrlimit, setrlimit};

use crate::command_line::say;

/// The arguments for which `--guards` stands.
const GUARDS: &str =
    "--test-build --scale 50 --side conclave --step rewrite,restart,join down-large restart-large limit-etcd-large";

/// Settings with which no stall of a busy machine changes the leader or ends a request. The timeouts that free memory stay as shipped.
const PATIENT: [&str; 3] = [test_kit::STEADY[0], test_kit::STEADY[1], "limits.request_timeout=1m"];

/// Measure peaks of resident memory
#[derive(clap::Parser)]
#[command(name = "cargo xtask bench footprint --", no_binary_name = true)]
#[command(after_help = format!("Rows: {}", names().collect::<Vec<_>>().join(" ")))]
struct Arguments {
    /// Names of rows, or their beginnings; all by default
    rows: Vec<String>,
    /// Servers of the rows with default settings; all by default
    #[arg(long, value_delimiter = ',')]
    side: Vec<side::Side>,
    /// Steps of the rows `limit-*` after the quota is full; all by default
    #[arg(long, value_delimiter = ',')]
    step: Vec<limit::Step>,
    /// Memory of each member in the rows `limit-*`, in MiB
    #[arg(long, default_value_t = 256)]
    memory: u64,
    /// The rows `limit-*` do not set `limits.memory_bytes`, so the members find the limit of their control group
    #[arg(long, conflicts_with = "test_build")]
    without_key: bool,
    /// The rows `limit-*` begin with this older program, run their steps with mixed versions, and go back
    #[arg(long, value_name = "PROGRAM", conflicts_with_all = ["test_build", "without_key"])]
    older: Option<std::path::PathBuf>,
    /// Number of changes in the rows with default settings, in percent
    #[arg(long, default_value_t = 100, value_parser = clap::value_parser!(u16).range(1..))]
    scale: u16,
    /// The server is not optimised: it gets no control group, its code does not count, its timeouts are long, and Sentinel gets few sets
    #[arg(long)]
    test_build: bool,
    /// Run only the part of the suite `footprint-guards`
    #[arg(long, exclusive = true)]
    guards: bool,
    /// This process has a mount namespace of its own
    #[arg(long, hide = true)]
    inside: bool,
}

impl Arguments {
    fn has_row(&self, name: &str) -> bool {
        self.rows.is_empty() || self.rows.iter().any(|row| name.starts_with(row))
    }
}

fn names() -> impl Iterator<Item = &'static str> {
    changes::ROWS.iter().map(|row| row.name).chain(limit::ROWS.iter().map(|(name, ..)| *name))
}

/// The values that an option names, or all, in the order of their type.
fn chosen<T: clap::ValueEnum + PartialEq>(named: &[T]) -> Vec<T> {
    T::value_variants().iter().filter(|value| named.is_empty() || named.contains(value)).cloned().collect()
}

/// The name of a value on the command line.
fn name_of(value: &impl clap::ValueEnum) -> String {
    value.to_possible_value().map(|value| value.get_name().to_owned()).unwrap_or_default()
}

/// The peak of a process in MiB, rounded up.
fn peak_mebibytes(process: u32, without_code: bool) -> anyhow::Result<u64> {
    /// The most code that a member was seen with. The system can drop pages of code after the peak.
    static CODE_BYTES: AtomicU64 = AtomicU64::new(0);
    let mut peak = peak_bytes(process).context("a server has exited")?;
    if without_code {
        CODE_BYTES.fetch_max(mapped_bytes(process)?, Ordering::Relaxed);
        peak = peak.saturating_sub(CODE_BYTES.load(Ordering::Relaxed));
    }
    Ok(peak.div_ceil(1 << 20))
}

/// Prints one line of the table.
fn line(row: &str, part: &str, peak: &str, remark: &str) -> anyhow::Result<()> {
    say(format!("{row:<23}{part:<15}{peak:>9}  {remark}").trim_end())
}

pub(crate) fn main() -> anyhow::Result<()> {
    let mut arguments = Arguments::parse_from(crate::arguments());
    if arguments.guards {
        arguments = Arguments::parse_from(GUARDS.split(' '));
    }
    for row in &arguments.rows {
        ensure!(names().any(|name| name.starts_with(row)), "unknown row {row:?}: `--help` lists the rows");
    }
    let rows = changes::ROWS.iter().filter(|row| arguments.has_row(row.name));
    if !arguments.inside && rows.clone().any(changes::Row::has_small_disk) {
        ensure!(geteuid().is_root(), "the rows `disk-*` mount a disk: run this command as root, or name other rows");
        let mut again = Command::new("unshare");
        again.arg("--mount").arg(std::env::current_exe()?).args(["bench", "footprint", "--inside"]);
        return Err(again.args(crate::arguments()).exec()).context("unshare cannot be started");
    }
    // The member's limit of connections must be reached before that of open files.
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;

    line("row", "side or step", "peak, MiB", "")?;
    let compared = rows.map(|row| (row.name, changes::run(row, &arguments)));
    let limited = limit::ROWS.iter().filter(|(name, ..)| arguments.has_row(name));
    let mut failed = Vec::new();
    for (name, outcome) in compared.chain(limited.map(|row| (row.0, limit::run(*row, &arguments)))) {
        if let Err(error) = outcome {
            line(name, "FAILED", "", &format!("{error:#}"))?;
            failed.push(name);
        }
    }
    ensure!(failed.is_empty(), "these rows failed: {}", failed.join(" "));
    say("all rows passed")
}
