//! Campaigns: many seeds that run on several threads, with their combined coverage and failures.

use std::cell::RefCell;
use std::panic::{self, AssertUnwindSafe};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Mutex, PoisonError};
use std::thread;
use std::time::{Duration, Instant};

use crate::{Coverage, Settings, World};

/// The stack size of a worker thread. A state's tree is dropped recursively.
const STACK_BYTES: usize = 16 << 20;

/// A range of seeds, and the options for running them.
#[derive(Clone, Copy, Debug)]
pub struct Campaign {
    /// The first seed.
    pub from: u64,
    /// The number of seeds.
    pub count: u64,
    /// The number of threads.
    pub jobs: usize,
    /// No seed starts after this much real time.
    pub limit: Option<Duration>,
    /// Whether to continue after a seed fails.
    pub keep_going: bool,
    /// The settings of each run.
    pub settings: Settings,
}

/// A failed run.
#[derive(Clone, Debug)]
pub struct Finding {
    /// The seed that repeats the failure.
    pub seed: u64,
    /// The violated invariant with its details, or the panic message.
    pub description: String,
}

/// The combined result of the seeds so far.
#[derive(Clone, Debug, Default)]
pub struct CampaignResult {
    /// The coverage of all seeds that passed.
    pub coverage: Coverage,
    /// The simulated time of all seeds that passed.
    pub simulated: Duration,
    /// The number of seeds that passed.
    pub seeds: u64,
    /// The seeds that failed.
    pub findings: Vec<Finding>,
    /// The seed at which a later campaign can continue.
    pub next: u64,
    /// A hash of the digests of all runs, independent of their order.
    pub digest: u64,
}

thread_local! {
    /// The seed that runs on this thread.
    static RUNNING: RefCell<Option<u64>> = const { RefCell::new(None) };
    static PANICKED: RefCell<Option<String>> = const { RefCell::new(None) };
}

impl Campaign {
    /// Runs all seeds. After each seed, calls `progress` with that seed and the result so far.
    ///
    /// # Panics
    /// If no thread can be started.
    pub fn run(&self, progress: &(dyn Fn(u64, &CampaignResult) + Sync)) -> CampaignResult {
        let begun = Instant::now();
        let end = self.from.saturating_add(self.count);
        let next = AtomicU64::new(self.from);
        let result = Mutex::new(CampaignResult { next: self.from, ..CampaignResult::default() });
        let worker = || {
            while self.limit.is_none_or(|limit| begun.elapsed() < limit) {
                let seed = next.fetch_add(1, Ordering::Relaxed);
                if seed >= end {
                    break;
                }
                let found = self.run_one(seed);
                let mut result = result.lock().unwrap_or_else(PoisonError::into_inner);
                result.add_run(seed, found);
                progress(seed, &result);
                if !result.findings.is_empty() && !self.keep_going {
                    // Keep all workers from starting another seed.
                    next.store(end, Ordering::Relaxed);
                }
            }
        };
        thread::scope(|scope| {
            for _ in 0..self.jobs.max(1) {
                let started = thread::Builder::new().stack_size(STACK_BYTES).spawn_scoped(scope, worker);
                started.expect("a machine that simulates ensembles can start a few threads");
            }
        });
        result.into_inner().unwrap_or_else(PoisonError::into_inner)
    }

    fn run_one(&self, seed: u64) -> Result<crate::Report, String> {
        RUNNING.set(Some(seed));
        let ran = panic::catch_unwind(AssertUnwindSafe(|| {
            let mut world = World::new(seed, self.settings, None);
            world.run().map_err(|violation| format!("after {:.3?}: {violation}", Duration::from_nanos(world.now())))
        }));
        RUNNING.set(None);
        let panicked = PANICKED.take();
        ran.unwrap_or_else(|_| Err(panicked.unwrap_or_else(|| "a panic".into())))
    }
}

impl CampaignResult {
    fn add_run(&mut self, seed: u64, found: Result<crate::Report, String>) {
        self.next = self.next.max(seed + 1);
        match found {
            Ok(report) => {
                self.seeds += 1;
                self.simulated += Duration::from_nanos(report.simulated);
                self.digest ^= plumbing::random::mix(report.digest ^ seed);
                self.coverage.merge(&report.coverage);
            }
            Err(description) => self.findings.push(Finding { seed, description }),
        }
    }
}

/// Installs a panic hook that adds the seed to a panic of the code under test. The hook calls `say` at once, because a
/// build that aborts on panic reaches no final report.
pub fn report_seed_on_panic(say: fn(&str)) {
    let usual = panic::take_hook();
    panic::set_hook(Box::new(move |panic| {
        let Some(seed) = RUNNING.with_borrow(|running| *running) else { return usual(panic) };
        let description = format!("the code under test panicked: {panic}").replace('\n', " ");
        say(&format!("seed {seed}, {description}"));
        PANICKED.set(Some(description));
    }));
}
