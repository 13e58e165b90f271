//! `cargo xtask bench neighbours`: does a client of one protocol hurt the clients of the others? `contributing/measurements.md` has the method.
//!
//! | module | what it holds |
//! |---|---|
//! | [`waits`], [`loads`], [`placement`], [`quiet`] | the table of waits: its rows, and the clients beside them |
//! | [`memory`] | the table of `bench neighbours memory` |
//! | [`training`] | the same clients and loads, for profile-guided optimisation |
//! | [`cluster`] | members, and a cap on their memory |
//! | [`etcd`], [`zookeeper`], [`kafka`], [`rocketmq`], [`registries`], [`redis`] | the requests of each protocol |

pub(crate) mod cluster;
mod etcd;
mod kafka;
mod loads;
mod memory;
mod placement;
mod quiet;
mod redis;
mod registries;
pub(crate) mod rocketmq;
pub(crate) mod training;
mod waits;
pub(super) mod zookeeper;

use anyhow::{Context as _, bail, ensure};
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::command_line::say;

/// The part of its full size that a load has, in percent.
#[derive(Clone, Copy)]
pub(crate) struct Scale(usize);

impl Scale {
    fn of(self, full: usize) -> usize {
        (full * self.0).div_ceil(100)
    }
}

/// A row of a table. It prints its line, and returns whether it has passed.
type Row = (&'static str, Box<dyn Fn(Scale) -> anyhow::Result<bool>>);

pub(crate) fn main() -> anyhow::Result<()> {
    let mut arguments = crate::arguments().peekable();
    let (head, rows) = match arguments.next_if_eq("memory") {
        Some(_) => (memory::head(), memory::rows()),
        None => (waits::head(), waits::rows()),
    };
    let names: Vec<&str> = rows.iter().map(|(name, _)| *name).collect();
    let usage = format!("usage: bench neighbours [memory] [--scale PERCENT] [ROW]...\nrows: {}", names.join(" "));
    let mut scale = Scale(100);
    let mut chosen = Vec::new();
    while let Some(argument) = arguments.next() {
        match argument.as_str() {
            "--help" => return say(&usage),
            "--scale" => {
                let percent = arguments.next().and_then(|text| text.parse().ok());
                scale = Scale(percent.filter(|percent| (1..=100).contains(percent)).context("--scale needs 1 to 100")?);
            }
            name if names.contains(&name) => chosen.push(argument),
            _ => bail!("unknown argument {argument:?}\n{usage}"),
        }
    }
    // Some rows open more connections than the usual soft limit allows.
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;

    say(&head)?;
    let mut failed = Vec::new();
    for (name, run) in rows.iter().filter(|(name, _)| chosen.is_empty() || chosen.iter().any(|one| one == name)) {
        if !run(scale).or_else(|error| say(&format!("{name:<NAME_COLUMNS$}FAILED: {error:#}")).map(|()| false))? {
            failed.push(*name);
        }
    }
    ensure!(failed.is_empty(), "these rows failed: {}", failed.join(" "));
    say("all rows passed")
}

/// The width of the first column.
const NAME_COLUMNS: usize = 22;
