//! Kills and pauses of members while three programs with a real lock library compete.
//!
//! The first two programs each know one member. The third one asks the members, as Sentinels, for the leader.

use std::process::Command;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::send;
use rustix::process::Signal;

use super::holder::{self, Holder, Lock};
use super::program::{Answer, Program};
use super::{joined, sentinels};
use crate::command_line::say;
use crate::wait::poll;

/// The default of `sentinel.lock_set`.
const LOCK_SET: &str = "conclave";

/// All programs take and release this lock in turns. Its lease ends if a fault cuts its holder off.
const CONTENDED: Lock = Lock { name: "contended", lease_seconds: 2 };
/// The first program holds this lock through all faults, and the others keep asking for it.
const HELD: Lock = Lock { name: "held", lease_seconds: 3600 };
/// The first program never releases this lock.
const ABANDONED: Lock = Lock { name: "abandoned", lease_seconds: 2 };

/// The time for which a program holds the contended lock, and then leaves it to the others.
const TURN: Duration = Duration::from_millis(20);
const SHORT_WAIT: Duration = Duration::from_millis(200);
/// Longer than a test may take. A waiter that misses a release fails the test.
const LONG_WAIT: Duration = Duration::from_secs(3600);

/// The turns that a program must complete during each fault and after it.
const TURNS: u64 = 3;
/// These locks are not fair. A program that has had this many turns lets the others complete theirs.
const TURNS_MAX: u64 = 6;
/// The index of the program that follows the leader.
const FOLLOWING: usize = 2;

/// A signal for a member, and the leader at that time. Both are indexes of members.
struct Fault {
    signal: Signal,
    victim: usize,
    leader: usize,
}

const FAULTS: [Fault; 4] = [
    Fault { signal: Signal::KILL, victim: 0, leader: 0 },
    Fault { signal: Signal::STOP, victim: 1, leader: 1 },
    Fault { signal: Signal::STOP, victim: 0, leader: 2 },
    Fault { signal: Signal::KILL, victim: 2, leader: 2 },
];

/// The progress of one program.
#[derive(Clone, Debug, Default)]
struct Progress {
    /// Turns in which it took, extended and released the lock without an error.
    turns: u64,
    /// The value of `turns` at which it stops competing.
    limit: Option<u64>,
    last_error: Option<String>,
    has_ended: bool,
}

/// The state that the programs' threads share with the thread of the faults.
#[derive(Default)]
struct Competition {
    progress: Mutex<[Progress; 3]>,
    is_over: AtomicBool,
}

/// Fails if two programs hold a lock at once, a held lock is lost, or a program makes no progress.
pub(super) fn run(command: &dyn Fn() -> Command) -> anyhow::Result<()> {
    let mut ensemble = Ensemble::start_with_deadlines(3, &[])?;
    let start = |addresses: &str, set| Program::start(command(), addresses, set, None).map(Holder::new);
    let members = ensemble.members();
    let mut holders =
        [start(&members[0].redis, "")?, start(&members[1].redis, "")?, start(&sentinels(&ensemble), LOCK_SET)?];
    expect(&Answer::Done, "the first request", holders[0].acquire(HELD, Duration::ZERO))?;
    for holder in &mut holders[1..] {
        expect(&Answer::Busy, "a request for a held lock", holder.acquire(HELD, Duration::ZERO))?;
    }
    let outcome = compete(&mut ensemble, &mut holders)
        .and_then(|()| hand_over(&mut holders))
        .and_then(|()| abandon(&ensemble, &mut holders));
    // An overlap explains any other failure.
    let grants = holder::check(&holders)?;
    outcome?;
    say(&format!("  {grants} grants, no overlap"))?;
    holders.into_iter().try_for_each(|holder| holder.program.stop())?;
    ensemble.stop()
}

fn expect(wanted: &Answer, request: &str, answer: anyhow::Result<Answer>) -> anyhow::Result<()> {
    let answer = answer?;
    ensure!(answer == *wanted, "the answer to {request} is {answer:?}, not {wanted:?}");
    Ok(())
}

fn compete(ensemble: &mut Ensemble, holders: &mut [Holder; 3]) -> anyhow::Result<()> {
    let competition = &Competition::default();
    std::thread::scope(|scope| {
        let start = |(index, holder)| {
            scope.spawn(move || {
                let outcome = competition.take_turns(index, holder);
                competition.update(|all| all[index].has_ended = true);
                outcome
            })
        };
        let threads: Vec<_> = holders.iter_mut().enumerate().map(start).collect();
        let outcome = FAULTS.iter().try_for_each(|fault| competition.survive(ensemble, fault));
        competition.is_over.store(true, Ordering::Relaxed);
        threads.into_iter().map(joined).fold(Ok(()), Result::and).and(outcome)
    })
}

impl Competition {
    fn update<T>(&self, change: impl FnOnce(&mut [Progress; 3]) -> T) -> T {
        change(&mut self.progress.lock().expect("no thread panics with the progress"))
    }

    fn take_turns(&self, index: usize, holder: &mut Holder) -> anyhow::Result<()> {
        while !self.is_over.load(Ordering::Relaxed) {
            if self.update(|all| all[index].limit.is_none_or(|limit| all[index].turns < limit)) {
                self.take_turn(index, holder)?;
            }
            let has_taken = index != 0 && holder.acquire(HELD, Duration::ZERO)? == Answer::Done;
            ensure!(!has_taken, "client {index} got the lock that client 0 holds");
            std::thread::sleep(TURN);
        }
        Ok(())
    }

    fn take_turn(&self, index: usize, holder: &mut Holder) -> anyhow::Result<()> {
        let mut answers = vec![holder.acquire(CONTENDED, SHORT_WAIT)?];
        if answers[0] == Answer::Done {
            std::thread::sleep(TURN);
            answers.extend([holder.extend(CONTENDED)?, holder.release(CONTENDED)?]);
        }
        self.update(|all| {
            all[index].turns += u64::from(answers.iter().all(|answer| *answer == Answer::Done));
            for answer in answers {
                if let Answer::Failed(error) = answer {
                    all[index].last_error = Some(error);
                }
            }
        });
        Ok(())
    }

    /// Waits until each of these programs has completed further turns.
    fn wait_for_turns(&self, programs: &[usize]) -> anyhow::Result<()> {
        let read = || {
            let all = self.update(|all| all.clone());
            ensure!(!all.iter().any(|progress| progress.has_ended), "a client has ended");
            Ok(all)
        };
        let before = read()?;
        self.update(|all| all.iter_mut().for_each(|progress| progress.limit = Some(progress.turns + TURNS_MAX)));
        let has_advanced = |now: &[Progress; 3]| programs.iter().all(|&at| now[at].turns >= before[at].turns + TURNS);
        poll(&format!("turns of clients {programs:?}"), read, has_advanced)?;
        self.update(|all| all.iter_mut().for_each(|progress| progress.limit = None));
        Ok(())
    }

    fn survive(&self, ensemble: &mut Ensemble, fault: &Fault) -> anyhow::Result<()> {
        let victim = ensemble.members()[fault.victim].clone();
        let leader = &ensemble.members()[fault.leader].name;
        ensemble.make_leader(leader)?;
        self.wait_for_turns(&[0, 1, FOLLOWING]).with_context(|| format!("under the leader {leader}"))?;
        let mut others: Vec<usize> = (0..FOLLOWING).filter(|index| *index != fault.victim).collect();
        if fault.signal == Signal::KILL {
            others.push(FOLLOWING);
            ensemble.kill(&victim.name)?;
            self.wait_for_turns(&others).with_context(|| format!("after the kill of {}", victim.name))?;
            ensemble.restart(&victim.name)?;
        } else {
            // A paused member closes no connection, so the program that follows the leader may wait for it.
            send(victim.pid, fault.signal)?;
            let outcome = self.wait_for_turns(&others);
            send(victim.pid, Signal::CONT)?;
            outcome.with_context(|| format!("during the pause of {}", victim.name))?;
        }
        self.wait_for_turns(&[0, 1, FOLLOWING]).with_context(|| format!("after the return of {}", victim.name))
    }
}

/// The first program still has its lock. Its release wakes a waiter at another member.
fn hand_over([first, second, third]: &mut [Holder; 3]) -> anyhow::Result<()> {
    expect(&Answer::Done, "the extension of the held lock", first.extend(HELD))?;
    std::thread::scope(|scope| {
        let waiter = scope.spawn(|| second.acquire(HELD, LONG_WAIT));
        let refusal = expect(&Answer::Busy, "a short wait for the held lock", third.acquire(HELD, SHORT_WAIT));
        expect(&Answer::Done, "the release of the held lock", first.release(HELD)).and(refusal)?;
        expect(&Answer::Done, "the wait for the released lock", joined(waiter))
    })
}

/// A lease ends although the leader changes. The check of all grants shows whether it ended too early.
fn abandon(ensemble: &Ensemble, [first, second, _]: &mut [Holder; 3]) -> anyhow::Result<()> {
    let last = &ensemble.members()[2].name;
    let successor = if ensemble.leader_known_by(last)? == *last { &ensemble.members()[0].name } else { last };
    expect(&Answer::Done, "the request for a free lock", first.acquire(ABANDONED, Duration::ZERO))?;
    ensemble.make_leader(successor)?;
    poll("end of an abandoned lease", || second.acquire(ABANDONED, SHORT_WAIT), |answer| *answer == Answer::Done)
        .map(drop)
}
