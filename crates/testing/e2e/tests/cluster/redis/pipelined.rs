//! Pipelined writes while leaders are killed and paused. The clients never send a write again, so each write that is doubled or
//! out of order is the cluster's fault.

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};
use std::time::Duration;

use anyhow::ensure;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::send;
use conclave_e2e::redis::{Client, Reply};
use rustix::process::Signal;
use test_kit::{Wait, wait_until};

/// The writes that a client has under way.
const WAITING: i64 = 64;
/// Each fault hits the leader.
const FAULTS: [Signal; 5] = [Signal::KILL, Signal::KILL, Signal::STOP, Signal::KILL, Signal::KILL];

/// The hash of a connection has the greatest number so far, the count of all writes, and the count of those that came too late.
/// The reply is the state before the write.
const WRITE: &str = "
    local before = redis.call('hmget', KEYS[1], 'last', 'writes')
    local last = tonumber(before[1]) or 0
    if tonumber(ARGV[1]) <= last then redis.call('incr', 'disorder') else redis.call('hset', KEYS[1], 'last', ARGV[1]) end
    return {last, redis.call('hincrby', KEYS[1], 'writes', 1)}";

#[derive(Default)]
struct Load {
    /// The acknowledged writes of the client at each member.
    acknowledged: [AtomicUsize; 3],
    is_over: AtomicBool,
}

/// The client's knowledge of one connection.
#[derive(Debug, Default)]
struct Tally {
    sent: i64,
    answered: i64,
    applied: i64,
    last_applied: i64,
    wrong_reply: Option<Reply>,
}

impl Load {
    fn write(&self, index: usize, address: &str) -> BTreeMap<String, Tally> {
        let mut tallies = BTreeMap::new();
        while !self.is_over.load(Ordering::Relaxed) {
            let Ok(mut client) = Client::connect(address) else {
                std::thread::sleep(Duration::from_millis(20));
                continue;
            };
            let key = format!("{index}-{}", tallies.len());
            // A connection ends with its member, or with an unknown outcome.
            let _ = self.use_connection(index, &mut client, &key, tallies.entry(key.clone()).or_default());
        }
        tallies
    }

    fn use_connection(&self, index: usize, client: &mut Client, key: &str, tally: &mut Tally) -> anyhow::Result<()> {
        while !self.is_over.load(Ordering::Relaxed) {
            while tally.sent < tally.answered + WAITING {
                tally.sent += 1;
                client.send(&["EVAL", WRITE, "1", key, &tally.sent.to_string()])?;
            }

            let reply = client.receive()?;
            tally.answered += 1;
            if matches!(&reply, Reply::Error(error) if error.starts_with("TRYAGAIN")) {
                continue;
            }
            // The reply shows a refused write that was applied, and an acknowledged one that is missing or doubled.
            if reply.list() != [tally.last_applied, tally.applied + 1].map(Reply::Integer) {
                tally.wrong_reply = Some(reply);
                break;
            }
            tally.applied += 1;
            tally.last_applied = tally.answered;
            self.acknowledged[index].fetch_add(1, Ordering::Relaxed);
        }
        Ok(())
    }

    /// Waits until each client but the one at the member `absent` has made several rounds of writes.
    fn wait_for_writes(&self, absent: Option<usize>) -> anyhow::Result<()> {
        let read = || self.acknowledged.each_ref().map(|count| count.load(Ordering::Relaxed));
        let before = read();
        Wait::new("writes").until(|| {
            let now = read();
            ensure!((0..3).all(|at| Some(at) == absent || now[at] > before[at] + 200), "{now:?} after {before:?}");
            Ok(())
        })
    }

    fn survive(&self, ensemble: &mut Ensemble, signal: Signal, victim: usize) -> anyhow::Result<()> {
        let member = ensemble.members()[victim].clone();
        ensemble.make_leader(&member.name)?;
        self.wait_for_writes(None)?;
        let outcome;
        if signal == Signal::KILL {
            ensemble.kill(&member.name)?;
            outcome = self.wait_for_writes(Some(victim));
            ensemble.restart(&member.name)?;
        } else {
            send(member.pid, signal)?;
            outcome = self.wait_for_writes(Some(victim));
            send(member.pid, Signal::CONT)?;
        }
        outcome.and_then(|()| self.wait_for_writes(None))
    }
}

#[test]
fn pipelined_writes_are_never_reordered_or_doubled_while_leaders_are_killed() {
    let mut ensemble = Ensemble::start_as_shipped(3, &[]).unwrap();
    let addresses: Vec<String> = ensemble.members().iter().map(|member| member.redis.clone()).collect();
    let load = &Load::default();
    let tallies: Vec<(String, Tally)> = std::thread::scope(|scope| {
        let clients = addresses.iter().enumerate();
        let threads: Vec<_> = clients.map(|(at, address)| scope.spawn(move || load.write(at, address))).collect();
        let outcome = FAULTS
            .into_iter()
            .enumerate()
            .try_for_each(|(round, signal)| load.survive(&mut ensemble, signal, round % 3));
        load.is_over.store(true, Ordering::Relaxed);
        let tallies = threads.into_iter().flat_map(|thread| thread.join().unwrap()).collect();
        outcome.unwrap();
        tallies
    });

    let ask = |words: &[&str]| wait_until(words[0], || Client::connect(&addresses[0])?.ok(words));
    for (key, tally) in tallies {
        assert_eq!(tally.wrong_reply, None, "{key}: {tally:?}");
        let stored = ask(&["HMGET", &key, "last", "writes"]);
        let [last, writes] = [0, 1].map(|at| stored.list()[at].text().map_or(0, |text| text.parse::<i64>().unwrap()));
        // The outcome of the unanswered writes is unknown.
        let unknown = writes - tally.applied;
        assert!((0..=(last - tally.answered).max(0)).contains(&unknown), "{key}: {stored:?}, {tally:?}");
    }
    assert_eq!(ask(&["GET", "disorder"]), Reply::Nil);
    ensemble.stop().unwrap();
}
