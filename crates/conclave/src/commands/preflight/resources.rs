//! The checks `memory`, `cpu` and `files`: whether the system lets this process have what the configuration allows.

use std::fs;

use admin::container;
use node::Limits;
use plumbing::human::size;
use rustix::process::{Resource, getrlimit};

use super::finding::{Check, Finding};
use crate::config::Configuration;
use crate::server::open_files::{self, OpenFiles};

pub(super) fn check(configuration: &Configuration) -> Vec<Finding> {
    let limits = &configuration.limits;
    // As the member does at its start.
    open_files::raise_limit();
    let files = OpenFiles::now().advice().map(|advice| Finding::warning(Check::Files, advice));
    let largest = getrlimit(Resource::Fsize).current.and_then(|limit| judge_file_size(limit, limits));
    let processors = container::settings("cpu", "cpu.max").iter().find_map(|limit| judge_processors(limit));
    let excess = configuration.excess().map(|excess| Finding::warning(Check::Memory, excess));
    let mut findings: Vec<Finding> = [files, largest, processors, excess].into_iter().flatten().collect();
    match fs::read_to_string("/proc/meminfo") {
        Ok(facts) => {
            findings.extend(judge_memory(
                container::meminfo_bytes(&facts, "MemAvailable:"),
                container::memory_limit(),
                configuration,
            ));
            findings.extend(judge_swap(&facts));
        }
        Err(problem) => findings.push(Finding::skipped(Check::Memory, format!("cannot read /proc/meminfo: {problem}"))),
    }
    findings
}

/// Without `limits.memory_bytes`, the member fits itself to its container or machine.
fn judge_memory(free: Option<u64>, limit: Option<u64>, configuration: &Configuration) -> Option<Finding> {
    let Some(stated) = configuration.limits.memory_bytes else { return judge_quota(configuration) };
    let too_little = |bytes: &u64| !container::has_room(*bytes, stated);
    let least = if let Some(limit) = limit.filter(too_little) {
        format!("its container (cgroup) allows {}", size(limit))
    } else {
        format!("{} of memory are free", size(free.filter(too_little)?))
    };
    let message = format!("limits.memory_bytes is {}, but {least}: add memory, or lower that key", size(stated));
    Some(Finding::warning(Check::Memory, message))
}

fn judge_quota(configuration: &Configuration) -> Option<Finding> {
    let limits = configuration.adaptive_limits();
    let memory = limits.memory_bytes.filter(|memory| limits.is_quota_stated && limits.quota_hard_bytes > *memory)?;
    let message = format!(
        "quota.hard_bytes is {}, but the member has only {} of memory: add memory, or remove that key",
        size(limits.quota_hard_bytes),
        size(memory)
    );
    Some(Finding::warning(Check::Memory, message))
}

/// `limit` is as in `cpu.max`: the time that the group may use in each period, and the period.
fn judge_processors(limit: &str) -> Option<Finding> {
    let mut numbers = limit.split_whitespace().map(str::parse::<u64>);
    let (Some(Ok(time)), Some(Ok(period))) = (numbers.next(), numbers.next()) else { return None };
    if time >= period {
        return None;
    }

    let percent = time * 100 / period;
    let message = format!(
        "this process may use {percent} % of one processor (cpu.max): pauses can be longer than a heartbeat. Allow one or more"
    );
    Some(Finding::warning(Check::Cpu, message))
}

/// A system also swaps out what no process uses any more, so a little of it says nothing.
const SWAPPED_BYTES: u64 = 256 << 20;

fn judge_swap(facts: &str) -> Option<Finding> {
    let used =
        container::meminfo_bytes(facts, "SwapTotal:")?.saturating_sub(container::meminfo_bytes(facts, "SwapFree:")?);
    if used <= SWAPPED_BYTES {
        return None;
    }

    let used = size(used);
    let message = format!(
        "{used} of memory are in swap: pauses can be longer than a heartbeat. Add memory, then run `swapoff -a`"
    );
    Some(Finding::warning(Check::Cpu, message))
}

fn judge_file_size(limit: u64, limits: &Limits) -> Option<Finding> {
    if limit >= limits.quota_hard_bytes {
        return None;
    }

    let message = format!(
        "files may have {} at most, and a snapshot up to quota.hard_bytes = {}: LimitFSIZE=infinity (systemd) or `ulimit -f \
         unlimited`",
        size(limit),
        size(limits.quota_hard_bytes)
    );
    Some(Finding::warning(Check::Files, message))
}

#[cfg(test)]
mod tests {
    use super::*;

    const GIB: u64 = 1 << 30;

    #[test]
    fn the_key_is_compared_with_the_memory() {
        let mut configuration = Configuration::default();
        assert_eq!(judge_memory(Some(GIB), Some(GIB), &configuration), None);

        let need = 16 * GIB;
        configuration.limits.memory_bytes = Some(need);
        let judged = |free, limit| judge_memory(free, limit, &configuration).map(|finding| finding.message);
        let told = |least| Some(format!("limits.memory_bytes is 16 GiB, but {least}: add memory, or lower that key"));
        assert_eq!(judged(Some(GIB), Some(12 * GIB)), told("its container (cgroup) allows 12 GiB"));
        assert_eq!(judged(Some(GIB), Some(need)), told("1 GiB of memory are free"));
        assert_eq!([judged(Some(need), None), judged(None, None)], [None, None]);
        assert_eq!(
            container::meminfo_bytes("MemFree: 1 kB\nMemAvailable:    2048 kB\n", "MemAvailable:"),
            Some(2 << 20)
        );
    }

    #[test]
    fn keys_that_exceed_the_limit_are_told_on_any_machine() {
        let mut configuration = Configuration::default();
        configuration.limits.memory_bytes = Some(GIB);
        let text = "limits.memory_bytes is 1 GiB, which has room for ";
        assert!(check(&configuration).iter().any(|finding| finding.message.starts_with(text)));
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
