//! The checks `memory`, `cpu` and `files`: whether the system lets this process have what the configuration allows.

use std::fs;

use node::Limits;
use rustix::process::{Resource, getrlimit};

use super::finding::{Check, Finding, size};
use crate::config::Configuration;
use crate::open_files::{self, OpenFiles};

pub(super) fn check(configuration: &Configuration) -> Vec<Finding> {
    let limits = &configuration.limits;
    // As the member does at its start.
    open_files::raise_limit();
    let files = OpenFiles::now().advice().map(|advice| Finding::warning(Check::Files, advice));
    let largest = getrlimit(Resource::Fsize).current.and_then(|limit| judge_file_size(limit, limits));
    let processors = of_groups("cpu.max").iter().find_map(|limit| judge_processors(limit));
    let mut findings: Vec<Finding> = [files, largest, processors].into_iter().flatten().collect();
    match fs::read_to_string("/proc/meminfo") {
        Ok(facts) => {
            let allowed = of_groups("memory.max").iter().filter_map(|limit| limit.trim().parse().ok()).min();
            findings.extend(judge_memory(bytes(&facts, "MemAvailable:"), allowed, limits));
            findings.extend(judge_swap(&facts));
        }
        Err(problem) => findings.push(Finding::skipped(Check::Memory, format!("cannot read /proc/meminfo: {problem}"))),
    }
    findings
}

/// A setting of this process's control group and of those above it (cgroup version 2).
fn of_groups(setting: &str) -> Vec<String> {
    let groups = fs::read_to_string("/proc/self/cgroup").unwrap_or_default();
    let group = groups.lines().find_map(|line| line.strip_prefix("0::/")).unwrap_or_default();
    let folder = std::path::Path::new("/sys/fs/cgroup").join(group);
    folder
        .ancestors()
        .take_while(|folder| folder.starts_with("/sys/fs/cgroup"))
        .filter_map(|folder| fs::read_to_string(folder.join(setting)).ok())
        .collect()
}

/// A number of bytes in `/proc/meminfo`.
fn bytes(facts: &str, name: &str) -> Option<u64> {
    let line = facts.lines().find_map(|line| line.strip_prefix(name))?;
    Some(line.trim().strip_suffix(" kB")?.parse::<u64>().ok()? * 1024)
}

fn judge_memory(free: Option<u64>, limit: Option<u64>, limits: &Limits) -> Option<Finding> {
    let quota = limits.quota_hard_bytes;
    let too_little = |bytes: &u64| *bytes < quota;
    let least = if let Some(limit) = limit.filter(too_little) {
        format!("this process may use {} (memory.max)", size(limit))
    } else {
        format!("{} of memory are free", size(free.filter(too_little)?))
    };
    let message = format!("quota.hard_bytes is {}, but {least}: add memory, or lower quota.hard_bytes", size(quota));
    Some(Finding::warning(Check::Memory, message))
}

/// `limit` is as in `cpu.max`: the time that the group may use in each period, and the period.
fn judge_processors(limit: &str) -> Option<Finding> {
    let mut numbers = limit.split_whitespace().map(str::parse::<u64>);
    let (Some(Ok(time)), Some(Ok(period))) = (numbers.next(), numbers.next()) else { return None };
    (time < period).then(|| {
        let percent = time * 100 / period;
        let message = format!(
            "this process may use {percent} % of one processor (cpu.max): pauses can be longer than a heartbeat. Allow one or more"
        );
        Finding::warning(Check::Cpu, message)
    })
}

/// A system also swaps out what no process uses any more, so a little of it says nothing.
const SWAPPED_BYTES: u64 = 256 << 20;

fn judge_swap(facts: &str) -> Option<Finding> {
    let used = bytes(facts, "SwapTotal:")?.saturating_sub(bytes(facts, "SwapFree:")?);
    (used > SWAPPED_BYTES).then(|| {
        let used = size(used);
        let message = format!(
            "{used} of memory are in swap: pauses can be longer than a heartbeat. Add memory, then run `swapoff -a`"
        );
        Finding::warning(Check::Cpu, message)
    })
}

fn judge_file_size(limit: u64, limits: &Limits) -> Option<Finding> {
    (limit < limits.quota_hard_bytes).then(|| {
        let message = format!(
            "files may have {} at most, and a snapshot up to quota.hard_bytes = {}: LimitFSIZE=infinity (systemd) or `ulimit -f \
             unlimited`",
            size(limit),
            size(limits.quota_hard_bytes)
        );
        Finding::warning(Check::Files, message)
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    #[test]
    fn the_quota_is_compared_with_the_memory() {
        let limits = Limits { quota_hard_bytes: 8 * GIB, ..Limits::default() };
        let judged = |free, limit| judge_memory(free, limit, &limits).map(|finding| finding.message);
        let tail = "add memory, or lower quota.hard_bytes";
        let of_group = format!("quota.hard_bytes is 8 GiB, but this process may use 4 GiB (memory.max): {tail}");
        assert_eq!(judged(Some(GIB), Some(4 * GIB)), Some(of_group));
        let of_machine = format!("quota.hard_bytes is 8 GiB, but 1 GiB of memory are free: {tail}");
        assert_eq!(judged(Some(GIB), Some(9 * GIB)), Some(of_machine));
        assert_eq!([judged(Some(8 * GIB), None), judged(None, None)], [None, None]);
        assert_eq!(bytes("MemFree: 1 kB\nMemAvailable:    2048 kB\n", "MemAvailable:"), Some(2 << 20));
    }

    #[test]
    fn memory_in_swap_is_told() {
        let judged = |free_kib| judge_swap(&format!("SwapTotal:  1048576 kB\nSwapFree:   {free_kib} kB\n"));
        assert!(judged(524_288).unwrap().message.starts_with("512 MiB of memory are in swap: "));
        assert_eq!([judged(1_048_576), judged(786_432), judge_swap("")], [None, None, None]);
    }

    #[test]
    fn less_than_one_processor_is_told() {
        assert!(judge_processors("50000 100000\n").unwrap().message.contains("50 % of one processor"));
        assert_eq!([judge_processors("100000 100000\n"), judge_processors("max 100000\n")], [None, None]);
    }

    #[test]
    fn a_limit_on_file_sizes_is_told() {
        let limits = Limits { quota_hard_bytes: 8 * GIB, ..Limits::default() };
        assert!(judge_file_size(GIB, &limits).unwrap().message.contains("LimitFSIZE="));
        assert_eq!(judge_file_size(8 * GIB, &limits), None);
    }
}
