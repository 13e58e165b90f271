//! Instructions and allocations per operation, of all members together. The members run under callgrind, which counts the same on a
//! busy machine. Only the sizes of batches still depend on time. Work of the kernel is not counted.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::Command;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::binary;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::run;

use super::lines::{Cluster, Line, Measured, Protocol};
use super::side::Side;
use crate::command_line::say;

/// Starts a member under callgrind. The script lies beside a link to the binary, and the profiles go there too.
const SCRIPT: &str = r#"#!/bin/sh
folder=$(dirname "$0")
exec valgrind --quiet --tool=callgrind --fair-sched=yes --instr-atstart=no --compress-strings=no \
    --callgrind-out-file="$folder/profile.%p" "$folder/conclave" "$@"
"#;

/// Under callgrind a member is some fifty times slower. These settings keep the leader and the requests alive.
const SLOW: [&str; 1] = ["limits.request_timeout=120s"];

/// The functions of mimalloc that Rust's allocator calls.
const ALLOCATING: [&str; 3] = ["mi_malloc_aligned", "mi_zalloc_aligned", "mi_realloc_aligned"];

/// Counts these lines, and prints them with their numbers.
pub(crate) async fn print(lines: &[(u64, Line)], protocol: Protocol, lasts: Duration) -> anyhow::Result<()> {
    say(&format!("{:<43} {:>12} {:>12} {:>12}", "", "instructions", "allocations", "operations"))?;
    let loads = lines.iter().filter(|(_, (_, cluster, measured))| {
        *cluster == Cluster::USUAL && !matches!(measured, Measured::Memory { .. })
    });
    let loads: Vec<(u64, Line)> = loads.copied().collect();
    for group in
        loads.chunk_by(|(_, (.., first)), (_, (.., second))| !first.has_own_cluster() && !second.has_own_cluster())
    {
        print_on_new_cluster(group, protocol, lasts).await?;
    }
    Ok(())
}

async fn print_on_new_cluster(lines: &[(u64, Line)], protocol: Protocol, lasts: Duration) -> anyhow::Result<()> {
    let folder = tempfile::tempdir()?;
    let side = Side::of("Conclave", under_callgrind(folder.path())?, protocol).await?;
    for (dump, &(number, (title, _, measured))) in (1..).zip(lines) {
        let mut clients = side.clients(measured).await?;
        // Clients that create their keys are much faster before the instrumentation begins.
        control(&side, "--instr=on")?;
        clients.run(0, lasts).await?;
        control(&side, "--zero")?;
        let operations = clients.run(1, lasts).await?.len() as f64;
        control(&side, "--dump")?;
        let mut all_instructions = 0;
        let mut all_allocations = 0;
        for process in &side.processes {
            let file = folder.path().join(format!("profile.{process}.{dump}"));
            let profile = fs::read_to_string(&file).with_context(|| format!("cannot read {}", file.display()))?;
            all_instructions += instructions(&profile)?;
            all_allocations += allocations(&profile)?;
        }
        let [instructions, allocations] = [all_instructions, all_allocations].map(|all| all as f64 / operations);
        say(&format!("{number:>2} {title:<40} {instructions:>12.0} {allocations:>12.1} {operations:>12.0}"))?;
    }
    Ok(())
}

/// Three members, which write their profiles into this folder.
fn under_callgrind(folder: &Path) -> anyhow::Result<Ensemble> {
    let script = folder.join("callgrind");
    fs::write(&script, SCRIPT)?;
    fs::set_permissions(&script, fs::Permissions::from_mode(0o700))?;
    std::os::unix::fs::symlink(binary().canonicalize()?, folder.join("conclave"))?;
    let mut ensemble = Ensemble::start_with_deadlines(3, &SLOW)?;
    let names = ["m1", "m2", "m3"];
    names.iter().try_for_each(|name| ensemble.kill(name))?;
    ensemble.use_program(&script);
    ensemble.restart_together(&names)?;
    names.iter().try_for_each(|name| ensemble.leader_known_by(name).map(drop))?;
    Ok(ensemble)
}

fn control(side: &Side, command: &str) -> anyhow::Result<()> {
    let processes = side.processes.iter().map(u32::to_string);
    let printed = run(Command::new("callgrind_control").arg(command).args(processes), "")?;
    ensure!(printed.success, "callgrind_control {command} failed: {}{}", printed.output, printed.errors);
    Ok(())
}

fn instructions(profile: &str) -> anyhow::Result<u64> {
    let totals = profile.lines().find_map(|line| line.strip_prefix("totals: ")).context("the profile has no totals")?;
    Ok(totals.trim().parse()?)
}

/// A profile names each called function in a line `cfn=NAME`. The next line begins with `calls=COUNT`.
fn allocations(profile: &str) -> anyhow::Result<u64> {
    let mut lines = profile.lines();
    let mut sum = 0;
    while lines.any(|line| line.strip_prefix("cfn=").is_some_and(|called| ALLOCATING.contains(&called))) {
        let calls = lines.next().and_then(|line| line.strip_prefix("calls=")?.split(' ').next());
        sum += calls.context("the profile has a call without a count")?.parse::<u64>()?;
    }
    anyhow::ensure!(sum > 0, "the profile names no allocation: the server must be built with its symbols");
    Ok(sum)
}
