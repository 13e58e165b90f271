//! Counts the context switches and the system calls of other processes, with all their threads.

use std::collections::BTreeMap;
use std::fs;
use std::path::PathBuf;
use std::process::Command;

use anyhow::{Context as _, anyhow};
use conclave_e2e::process::Process;
use rustix::process::Signal;

/// `perf` counts for as long as `cat` has input. Both scripts get the processes as their first argument.
const PERF: &str = r#"exec perf stat -x ' ' -e raw_syscalls:sys_enter -p "$1" -- cat 2>&1"#;
const STRACE: &str = r#"exec strace -f -c -U calls -p "$1" 2>&1"#;

/// The voluntary and involuntary context switches of each thread so far.
pub(crate) struct Switches(BTreeMap<PathBuf, u64>);

impl Switches {
    pub(crate) fn of(processes: &[u32]) -> anyhow::Result<Switches> {
        let mut threads = BTreeMap::new();
        for process in processes {
            for thread in fs::read_dir(format!("/proc/{process}/task"))?.flatten() {
                // A thread can exit between the listing and the read.
                let Ok(status) = fs::read_to_string(thread.path().join("status")) else { continue };
                let counts = status.lines().filter_map(|line| line.split_once("voluntary_ctxt_switches:"));
                let sum = counts.map(|(_, count)| count.trim().parse::<u64>()).sum::<Result<u64, _>>()?;
                threads.insert(thread.path(), sum);
            }
        }
        Ok(Switches(threads))
    }

    /// The switches of a thread that has exited are lost.
    pub(crate) fn since(&self, start: &Switches) -> u64 {
        self.0.iter().map(|(thread, now)| now.saturating_sub(start.0.get(thread).copied().unwrap_or(0))).sum()
    }
}

/// A running tool that counts system calls. It slows the processes down.
pub(crate) enum Calls {
    Perf(Process),
    Strace(Process),
}

impl Calls {
    /// Returns once a tool counts.
    ///
    /// # Errors
    /// Neither `perf` nor `strace` can count. The error has the output of both.
    pub(crate) fn start(processes: &[u32]) -> anyhow::Result<Calls> {
        let list = processes.iter().map(u32::to_string).collect::<Vec<_>>().join(",");
        let tool = |title, script| Process::start(title, Command::new("sh").args(["-c", script, "sh", &list]));
        let mut perf = tool("perf", PERF)?;
        // If `perf` has ended, the wait fails with its output.
        let _ = perf.write_line("counting");
        let Err(refusal) = perf.wait_for_line("count", |line| line == "counting") else { return Ok(Calls::Perf(perf)) };
        let mut strace = tool("strace", STRACE)?;
        for _ in processes {
            strace
                .wait_for_line("count", |line| line.contains(" attached"))
                .map_err(|error| anyhow!("{refusal}\n{error}"))?;
        }
        Ok(Calls::Strace(strace))
    }

    /// The method, for the reader of the count.
    pub(crate) fn method(&self) -> &'static str {
        match self {
            Calls::Perf(_) => "`perf` counts the system calls in a round of their own.",
            Calls::Strace(_) => {
                "`strace` counts the system calls in a round of their own. It changes the number of `futex` calls."
            }
        }
    }

    /// The calls since the start.
    pub(crate) fn finish(self) -> anyhow::Result<u64> {
        let ((_, lines), name) = match self {
            Calls::Perf(mut perf) => (perf.ended()?, "raw_syscalls:sys_enter"),
            Calls::Strace(mut strace) => (strace.signal(Signal::INT).and_then(|()| strace.ended())?, "total"),
        };
        let count = lines.iter().rfind(|line| line.contains(name)).and_then(|line| line.split_whitespace().next());
        count.and_then(|count| count.parse().ok()).with_context(|| format!("no count of system calls in {lines:?}"))
    }
}
