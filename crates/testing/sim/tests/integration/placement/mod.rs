//! Placement on three real members: etcd's leases and transactions, the service's decisions, and workers that hold
//! data.
//!
//! Members die, pause and lose their network. Workers crash, pause, drain and read old assignments. A leader's
//! transactions arrive late, at any member. The invariants:
//!
//! - At no time do two processes serve one shard, and no two serve it in one epoch.
//! - Each new primary has every acknowledged write.
//! - After the faults, the group becomes green and balanced, and then gets no writes.

mod client;
mod leaders;
mod workers;

use std::collections::BTreeSet;
use std::time::Duration;

use conclave_sim::ensemble::MEMBERS;
use conclave_sim::rng::Rng;
use serde_json::json;
use shards::group::{Limits, Transaction};
use shards::keys::{self, Key};
use shards::store;
use shards::values::Health;

use client::{Client, Sender};
use leaders::Leaders;
use workers::{NAMES, Workers};

const GROUP: &str = "g";
const SHARDS: [&str; 6] = ["s-0", "s-1", "s-2", "s-3", "s-4", "s-5"];

const SEEDS: u64 = 6;
/// The time between two turns of the workers and the leaders.
const TURN: Duration = Duration::from_millis(50);
const FAULTY_TURNS: u64 = 1_200;
/// The group has this many turns to recover.
const CALM_TURNS: u64 = 2_400;
/// A group is at rest after this many turns without a write. It is longer than the lease and the delay together.
const RESTING_TURNS: u64 = 160;

struct Run {
    rng: Rng,
    client: Client,
    leaders: Leaders,
    workers: Workers,
    spec: String,
}

impl Run {
    fn new(seed: u64) -> Run {
        let mut rng = Rng::new(seed);
        let is_stateful = !seed.is_multiple_of(3);
        let replicas = rng.between(1 + u64::from(is_stateful), 3);
        let delay = format!("{}s", rng.below(4));
        let spec =
            json!({"shards": {"s": SHARDS.len()}, "stateful": is_stateful, "replicas": replicas, "delay": delay});
        Run {
            client: Client::new(rng.branch()),
            leaders: Leaders::default(),
            workers: Workers::new(rng.branch(), is_stateful),
            spec: spec.to_string(),
            rng,
        }
    }

    fn turn(&mut self) {
        for (sender, answer) in self.client.pass(TURN) {
            match sender {
                Sender::Leader(leader) => self.leaders.answered(leader, answer),
                Sender::Worker(request) => self.workers.answered(request, answer),
                Sender::Operator => {}
            }
        }
        if store::get(self.client.newest_state(), GROUP, Key::Spec).is_none() {
            let puts = vec![(Key::Spec.path(GROUP), self.spec.clone())];
            self.client.write(Sender::Operator, &store::request(Transaction { puts, ..Transaction::default() }));
        }
        self.leaders.turn(&mut self.client);
        self.workers.turn(&mut self.client);
    }

    fn fault(&mut self) {
        let time = Duration::from_millis(self.rng.magnitude(100, 6_000));
        let ensemble = &mut self.client.ensemble;
        let leader = MEMBERS.into_iter().find(|member| ensemble.led_term(*member).is_some());
        let member = leader.filter(|_| self.rng.percent(70)).or(self.rng.pick(&MEMBERS)).unwrap();
        let worker = self.rng.pick(&NAMES).unwrap();
        // One member always runs, so that the checks have a state.
        let can_kill = MEMBERS.into_iter().all(|member| ensemble.published(member).is_some());
        match self.rng.below(400) {
            0 if can_kill => ensemble.kill(member, time),
            1 => ensemble.pause(member, time),
            2 => ensemble.cut(member, time),
            3..6 => self.workers.crash(worker, self.client.now + time * 2),
            6..9 => self.workers.pause(worker, self.client.now + time),
            9..12 => self.workers.toggle_drain(worker),
            _ => {}
        }
    }

    /// Runs until no key of the group has changed for a while.
    fn recover(&mut self) {
        self.client.is_slow = false;
        self.workers.end_drains();
        let mut revision = 0;
        let mut resting = 0;
        for _ in 0..CALM_TURNS {
            self.turn();
            let state = self.client.newest_state();
            let mut newest = 0;
            let _ = etcd::local::range::<()>(state, keys::prefix(GROUP).as_bytes(), b"", |_, row| {
                newest = newest.max(row.modified());
                std::ops::ControlFlow::Continue(())
            });
            resting = if newest == revision { resting + 1 } else { 0 };
            revision = newest;
            if resting >= RESTING_TURNS && self.workers.all_registered(self.client.now) {
                return;
            }
        }
        panic!("the group does not come to rest: {:?}", store::status(self.client.newest_state(), GROUP));
    }

    fn check_result(&self) {
        let state = self.client.newest_state();
        let status = store::status(state, GROUP).unwrap();
        assert!(status.health == Health::Green && status.settled && status.error.is_none(), "{status:?}");
        let workers = store::load(state, GROUP, Limits::default(), 0).unwrap().workers();
        for zone in workers.chunks(2) {
            assert!(zone[0].load.replicas.abs_diff(zone[1].load.replicas) <= 1, "{workers:?}");
        }
        assert_eq!(self.workers.served(self.client.now), BTreeSet::from(SHARDS));
    }
}

#[test]
fn no_shard_has_two_primaries_and_no_acknowledged_write_is_lost() {
    let seeds = std::env::var("CONCLAVE_SEEDS").map_or(0..SEEDS, |range| {
        let (first, end) = range.split_once("..").expect("CONCLAVE_SEEDS is FIRST..END");
        first.parse().unwrap()..end.parse().unwrap()
    });
    let mut terms = 0;
    let mut epochs = 0;
    let mut writes = 0;
    for seed in seeds.clone() {
        let work = std::panic::catch_unwind(|| {
            let mut run = Run::new(seed);
            for _ in 0..FAULTY_TURNS {
                run.fault();
                run.turn();
            }
            run.recover();
            run.check_result();
            (run.leaders.started, run.workers.epochs(), run.workers.acknowledged_writes())
        });
        let replay =
            format!("CONCLAVE_SEEDS={seed}..{} cargo test -p conclave-sim --test integration placement::", seed + 1);
        let work = work.unwrap_or_else(|_| panic!("seed {seed} fails; replay it with {replay}"));
        terms += work.0;
        epochs += work.1;
        writes += work.2;
    }
    let has_worked = terms > 2 * SEEDS && epochs > 100 && writes > 1_000;
    assert!(seeds != (0..SEEDS) || has_worked, "too little work: {terms} terms, {epochs} epochs, {writes} writes");
}
