//! `cargo xtask oracle kafka`: random cases on Kafka's own controller and on the decisions of Conclave, until the requests are done or
//! the sides differ. `docs/reference/kafka.md` lists the differences on purpose.

mod controller;

use std::time::Instant;

use crate::command_line::{numbers, say};
use anyhow::{Context as _, Error, anyhow, ensure};
use conclave_e2e::kafka::program;
use conclave_e2e::process::output_of;
use kafka::testing::oracle::{compare, differences, first_release};

use self::controller::RealController;

/// Where Kafka's jars are, as a class path.
const JARS: &str = "CONCLAVE_KAFKA";

/// Fails with a list of all that is new in the jars.
fn compare_inventories(jars: &str) -> anyhow::Result<()> {
    let classes = tempfile::tempdir()?;
    let found = differences(&output_of(&mut program("Inventory", jars, classes.path())?, "")?);
    ensure!(found.is_empty(), "the jars are of another release: see CONTRIBUTING.md\n{}", found.join("\n"));
    say("the features, records, requests and settings are those of the jars")
}

pub(crate) fn main() -> anyhow::Result<()> {
    let [first_seed, operations, steps] = numbers([("--seed", 1), ("--operations", 10_000), ("--steps", 400)])?;
    let operations = usize::try_from(operations)?;
    let steps = usize::try_from(steps.max(1))?;
    let jars = std::env::var(JARS).with_context(|| format!("{JARS} is not set: use cargo xtask oracle kafka"))?;
    compare_inventories(&jars)?;

    let begin = Instant::now();
    let mut done = 0;
    let mut seed = first_seed;
    while done < operations {
        let real = RealController::start(&jars, first_release(seed)).map_err(Error::msg)?;
        let compared = compare(real, seed, steps.min(operations - done));
        let compared = compared.map_err(|difference| anyhow!("seed {seed} differs: {difference}"))?;
        if let Some(reason) = compared.early_end {
            say(&format!("{reason}, and the case ends"))?;
        }
        done += compared.steps;
        seed += 1;
        say(&format!("{done} requests after {} s", begin.elapsed().as_secs()))?;
    }
    say(&format!("no difference in {done} requests, seeds {first_seed} to {}", seed.saturating_sub(1)))
}
