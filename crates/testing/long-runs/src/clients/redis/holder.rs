//! Holders of locks, and the check that no two of them overlap. All times are from this process's clock.
//!
//! A grant begins when its answer has arrived. It ends when the release is sent, or one lease after the request was sent.
//! Both bounds lie within the time that the holder was promised. So a stall can hide an overlap, but cannot cause one.

use std::time::{Duration, Instant};

use anyhow::ensure;

use super::program::{Answer, Program};

/// Libraries round the end of a lease to milliseconds.
const ROUNDING: Duration = Duration::from_millis(2);

#[derive(Clone, Copy)]
pub(super) struct Lock {
    pub(super) name: &'static str,
    pub(super) lease_seconds: u64,
}

/// A time in which a holder could rely on a lock.
struct Grant {
    lock: &'static str,
    from: Instant,
    until: Instant,
}

/// A program, and all grants that it has had.
pub(super) struct Holder {
    pub(super) program: Program,
    grants: Vec<Grant>,
}

impl Holder {
    pub(super) fn new(program: Program) -> Holder {
        Holder { program, grants: Vec::new() }
    }

    pub(super) fn acquire(&mut self, lock: Lock, wait: Duration) -> anyhow::Result<Answer> {
        self.request(lock, &format!("acquire {} {} {}", lock.name, lock.lease_seconds, wait.as_millis()))
    }

    pub(super) fn extend(&mut self, lock: Lock) -> anyhow::Result<Answer> {
        self.request(lock, &format!("extend {} {}", lock.name, lock.lease_seconds))
    }

    pub(super) fn release(&mut self, lock: Lock) -> anyhow::Result<Answer> {
        let now = Instant::now();
        for grant in self.grants.iter_mut().filter(|grant| grant.lock == lock.name) {
            grant.until = grant.until.min(now);
        }
        self.program.ask(&format!("release {}", lock.name))
    }

    fn request(&mut self, lock: Lock, line: &str) -> anyhow::Result<Answer> {
        let until = Instant::now() + Duration::from_secs(lock.lease_seconds).saturating_sub(ROUNDING);
        let answer = self.program.ask(line)?;
        if answer == Answer::Done {
            self.grants.push(Grant { lock: lock.name, from: Instant::now(), until });
        }
        Ok(answer)
    }
}

/// Fails if two holders had the same lock at the same time. Returns the number of grants.
pub(super) fn check(holders: &[Holder]) -> anyhow::Result<usize> {
    for (index, holder) in holders.iter().enumerate() {
        for (other_index, other) in holders.iter().enumerate().skip(index + 1) {
            for grant in &holder.grants {
                for rival in other.grants.iter().filter(|rival| rival.lock == grant.lock) {
                    let overlap = grant.until.min(rival.until).saturating_duration_since(grant.from.max(rival.from));
                    ensure!(
                        overlap.is_zero(),
                        "clients {index} and {other_index} both held {} for {overlap:?}",
                        grant.lock
                    );
                }
            }
        }
    }
    Ok(holders.iter().map(|holder| holder.grants.len()).sum())
}
