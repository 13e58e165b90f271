//! Three clients compete for a lock, each at its own member, while members are killed and paused. All times are from this process.
//!
//! A grant begins when its reply has arrived. It ends when the release is sent, or one TTL after the request was sent.
//! Both bounds lie within the time that the holder was promised. So a stall can hide an overlap, but cannot cause one.

use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context as _, ensure};
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::send;
use conclave_e2e::redis::{Client, Reply};
use rustix::process::Signal;
use test_kit::{Wait, wait_until};

const TTL: Duration = Duration::from_millis(400);
/// The time for which a client holds the lock, and then leaves it to the others.
const TURN: Duration = Duration::from_millis(5);
/// A client lets one of this many grants expire.
const ABANDONED_EVERY: usize = 3;

/// Returns a fencing token, or nil if the lock is taken.
const ACQUIRE: &str =
    "if redis.call('set', 'lock', ARGV[1], 'nx', 'px', ARGV[2]) then return redis.call('incr', 'tokens') end";
const RELEASE: &str = "if redis.call('get', 'lock') == ARGV[1] then return redis.call('del', 'lock') end";

/// A signal, its victim, and the leader at that time. Both are indexes of members.
const FAULTS: [(Signal, usize, usize); 4] =
    [(Signal::KILL, 0, 0), (Signal::STOP, 1, 1), (Signal::STOP, 0, 2), (Signal::KILL, 1, 2)];

#[derive(Debug)]
struct Grant {
    token: i64,
    from: Instant,
    until: Instant,
}

#[derive(Default)]
struct Competition {
    /// The number of each client's grants.
    turns: [AtomicUsize; 3],
    is_over: AtomicBool,
}

impl Competition {
    fn compete(&self, index: usize, address: &str) -> Vec<Grant> {
        let mut grants = Vec::new();
        while !self.is_over.load(Ordering::Relaxed) {
            // A connection ends with its member, or with an unknown outcome.
            if self.take_turns(index, address, &mut grants).is_err() {
                std::thread::sleep(TURN);
            }
        }
        grants
    }

    fn take_turns(&self, index: usize, address: &str, grants: &mut Vec<Grant>) -> anyhow::Result<()> {
        let mut client = Client::connect(address)?;
        let ttl = TTL.as_millis().to_string();
        while !self.is_over.load(Ordering::Relaxed) {
            let owner = format!("{index}-{}", grants.len());
            let until = Instant::now() + TTL;
            if let Reply::Integer(token) = client.ok(&["EVAL", ACQUIRE, "0", &owner, &ttl])? {
                let from = Instant::now();
                std::thread::sleep(TURN);
                let is_released = !self.turns[index].fetch_add(1, Ordering::Relaxed).is_multiple_of(ABANDONED_EVERY);
                grants.push(Grant { token, from, until: if is_released { until.min(Instant::now()) } else { until } });
                if is_released {
                    client.ok(&["EVAL", RELEASE, "0", &owner])?;
                }
            }
            std::thread::sleep(TURN);
        }
        Ok(())
    }

    /// Waits until each client but the one at the member `absent` has had the lock again.
    fn wait_for_turns(&self, absent: Option<usize>) -> anyhow::Result<()> {
        let read = || self.turns.each_ref().map(|turns| turns.load(Ordering::Relaxed));
        let before = read();
        Wait::new("grants").until(|| {
            let now = read();
            ensure!((0..3).all(|at| Some(at) == absent || now[at] > before[at]), "{now:?} after {before:?}");
            Ok(())
        })
    }

    fn survive(&self, ensemble: &mut Ensemble, (signal, victim, leader): (Signal, usize, usize)) -> anyhow::Result<()> {
        ensemble.make_leader(&ensemble.members()[leader].name)?;
        self.wait_for_turns(None)?;
        let member = ensemble.members()[victim].clone();
        let outcome;
        if signal == Signal::KILL {
            ensemble.kill(&member.name)?;
            outcome = self.wait_for_turns(Some(victim));
            ensemble.restart(&member.name)?;
        } else {
            send(member.pid, signal)?;
            outcome = self.wait_for_turns(Some(victim));
            send(member.pid, Signal::CONT)?;
        }
        outcome.and_then(|()| self.wait_for_turns(None)).with_context(|| format!("{signal:?} for {}", member.name))
    }
}

/// Repeats a command until the members have a leader that answers it.
fn ask(address: &str, words: &[&str]) -> Reply {
    wait_until(words[0], || Client::connect(address)?.ok(words))
}

#[test]
fn no_two_holders_overlap_while_members_are_killed_and_paused() {
    let mut ensemble = Ensemble::start_as_shipped(3, &[]).unwrap();
    let addresses: Vec<String> = ensemble.members().iter().map(|member| member.redis.clone()).collect();
    ask(&addresses[0], &["SET", "held", "first", "EX", "86400"]);
    let competition = &Competition::default();
    let mut grants: Vec<Grant> = std::thread::scope(|scope| {
        let clients = addresses.iter().enumerate();
        let threads: Vec<_> =
            clients.map(|(at, address)| scope.spawn(move || competition.compete(at, address))).collect();
        let outcome = FAULTS.into_iter().try_for_each(|fault| competition.survive(&mut ensemble, fault));
        competition.is_over.store(true, Ordering::Relaxed);
        outcome.unwrap();
        threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect()
    });
    grants.sort_by_key(|grant| grant.token);
    for pair in grants.windows(2) {
        assert!(pair[0].token < pair[1].token, "two holders have one token: {pair:?}");
        assert!(pair[0].until <= pair[1].from, "two holders overlap: {pair:?}");
    }
    for address in &addresses {
        assert_eq!(ask(address, &["SET", "held", "second", "NX", "GET"]).text(), Some("first"));
    }
    ensemble.stop().unwrap();
}
