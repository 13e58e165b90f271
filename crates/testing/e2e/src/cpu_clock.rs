//! CPU time of other processes in nanoseconds, for measurements that are too short for the ticks of `/proc/PID/stat`.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::process::processor_time;

/// The largest error of a difference of ticks: user time and system time are each rounded down to 10 ms.
const TICK_ERROR: Duration = Duration::from_millis(20);

/// A stopwatch for the CPU time of some processes together.
pub struct CpuClock(Vec<(u32, Reading)>);

impl CpuClock {
    /// Starts to count.
    ///
    /// # Errors
    /// Fails if a process is gone.
    pub fn start(processes: &[u32]) -> anyhow::Result<CpuClock> {
        let readings = processes.iter().map(|&process| Reading::of(process).map(|reading| (process, reading)));
        Ok(CpuClock(readings.collect::<anyhow::Result<_>>()?))
    }

    /// The CPU time since the start.
    ///
    /// # Errors
    /// Fails if a process is gone.
    pub fn elapsed(&self) -> anyhow::Result<Duration> {
        self.0.iter().map(|(process, start)| Reading::of(*process).map(|now| now.since(start))).sum()
    }

    /// The CPU time since the start for each process, by the names of its threads. Threads that are gone have the name `(exited)`.
    ///
    /// # Errors
    /// Fails if a process is gone.
    pub fn elapsed_by_name(&self) -> anyhow::Result<Vec<BTreeMap<String, Duration>>> {
        let name = |file: &Path| fs::read_to_string(file.with_file_name("comm")).ok();
        self.0.iter().map(|(process, start)| Reading::of(*process).map(|now| now.by_name(start, name))).collect()
    }
}

/// The CPU time of one process so far.
struct Reading {
    /// Nanoseconds of each running thread.
    threads: BTreeMap<PathBuf, u64>,
    /// The ticks of all threads, including those that have exited.
    ticks: Duration,
}

impl Reading {
    fn of(process: u32) -> anyhow::Result<Reading> {
        let threads = fs::read_dir(format!("/proc/{process}/task"))?.filter_map(|thread| {
            // A thread can exit between the listing and the read.
            let file = thread.ok()?.path().join("schedstat");
            let nanoseconds = fs::read_to_string(&file).ok()?.split(' ').next()?.parse::<u64>().ok()?;
            Some((file, nanoseconds))
        });
        Ok(Reading { threads: threads.collect(), ticks: processor_time(process)? })
    }

    /// A thread that exits takes its nanoseconds along. If the ticks prove such a loss, they are the better figure.
    fn since(&self, start: &Reading) -> Duration {
        let threads = self.threads.iter();
        let each = threads.map(|(thread, now)| now.saturating_sub(start.threads.get(thread).copied().unwrap_or(0)));
        let exact = Duration::from_nanos(each.sum());
        let ticks = self.ticks.saturating_sub(start.ticks);
        if ticks > exact + TICK_ERROR { ticks } else { exact }
    }

    fn by_name(&self, start: &Reading, name: impl Fn(&Path) -> Option<String>) -> BTreeMap<String, Duration> {
        let mut times = BTreeMap::<String, Duration>::new();
        for (thread, now) in &self.threads {
            let Some(name) = name(thread) else { continue };
            let nanoseconds = now.saturating_sub(start.threads.get(thread).copied().unwrap_or(0));
            *times.entry(name.trim_end().to_owned()).or_default() += Duration::from_nanos(nanoseconds);
        }
        let exited = self.since(start).saturating_sub(times.values().sum());
        times.insert("(exited)".to_owned(), exited);
        times
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(threads: &[(&str, u64)], tick_milliseconds: u64) -> Reading {
        let threads = threads.iter().map(|&(name, nanoseconds)| (PathBuf::from(name), nanoseconds)).collect();
        Reading { threads, ticks: Duration::from_millis(tick_milliseconds) }
    }

    #[test]
    fn new_threads_count_and_exited_threads_subtract_nothing() {
        let start = reading(&[("stays", 100), ("exits", 9000)], 0);
        assert_eq!(reading(&[("stays", 130), ("new", 5)], 10).since(&start), Duration::from_nanos(35));
    }

    #[test]
    fn threads_of_one_name_add_up_and_exited_threads_get_the_rest() {
        let start = reading(&[("1/core", 1_000_000)], 0);
        let now = reading(&[("1/core", 3_000_000), ("2/core", 5_000_000), ("3/etcd", 1_000_000)], 100);
        let times = now.by_name(&start, |thread| Some(format!("{}\n", thread.file_name()?.to_str()?)));
        let times: Vec<_> = times.iter().map(|(name, time)| (name.as_str(), time.as_millis())).collect();
        assert_eq!(times, [("(exited)", 92), ("core", 7), ("etcd", 1)]);
    }

    #[test]
    fn ticks_count_the_work_of_an_exited_thread() {
        let start = reading(&[("stays", 100)], 50);
        assert_eq!(reading(&[("stays", 130)], 350).since(&start), Duration::from_millis(300));
    }
}
