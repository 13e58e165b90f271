//! Workers with data, two leaders and a slow network, in a random order of events.
//!
//! Workers hang, report late, restart, are evicted, and go on serving after their lease has ended. Those with a data ID
//! also report failures, and lose their data under the same name. Leaders change and read old keys, and their
//! transactions arrive at any later time.
//! No shard may have two primaries, and no primary may lack an acknowledged write.

use std::collections::{BTreeMap, BTreeSet};

use test_kit::Random;

use super::World;
use super::store::Leader;
use crate::group::{Limits, Outcome, Transaction};
use crate::keys::Key;
use crate::values::{self, Assignment, Failure, Health, Report, Role, Shard};

const WORKERS: [&str; 5] = ["a1", "a2", "b1", "b2", "c1"];

/// The spec can remove and add the last one, so it gets no writes.
const SHARDS: [&str; 3] = ["s-0", "s-1", "s-2"];

const SEEDS: u64 = 12;
const EVENTS: usize = 2_500;

/// A replica on a worker's disk. It takes writes only of its epoch.
#[derive(Default)]
struct Replica {
    epoch: u64,
    writes: BTreeSet<usize>,
}

/// One life of a worker.
#[derive(Default)]
struct Process {
    worker: &'static str,
    create_revision: u64,
    /// For each shard, the assignment that the process has seen last, with its revision.
    seen: BTreeMap<&'static str, (Assignment, u64)>,
    /// For each shard that it serves, the epoch and the reported in-sync set.
    serving: BTreeMap<&'static str, (u64, Vec<String>)>,
    /// The same for its last report as primary.
    reported: BTreeMap<&'static str, (u64, Vec<String>)>,
    /// For each shard, the revision of the assignment as primary that it has given up.
    failed: BTreeMap<&'static str, u64>,
    is_hung: bool,
}

struct Simulation {
    world: World,
    random: Random,
    is_stateful: bool,
    /// The leaders, each with the number of its life.
    leaders: [(Leader, usize); 2],
    /// Transactions on their way, each with the life of the leader that waits for it.
    network: Vec<(Transaction, Option<usize>)>,
    processes: Vec<Process>,
    disks: BTreeMap<(String, &'static str), Replica>,
    acknowledged: BTreeMap<&'static str, BTreeSet<usize>>,
    /// The process that has served each epoch of each shard.
    epochs: BTreeMap<(&'static str, u64), u64>,
    /// The last value of each shard.
    shards: BTreeMap<&'static str, Shard>,
    /// The workers that tell a data ID, report failures and start with the assignment's in-sync set.
    data_ids: BTreeMap<&'static str, usize>,
    /// The `create_revision` of each process that may be serving until its eviction ends.
    evicted: BTreeMap<&'static str, u64>,
    /// The faults that have reached a shard's key.
    faults: BTreeSet<&'static str>,
}

impl Simulation {
    fn new(seed: u64) -> Simulation {
        let world = World::new("{}", &[]);
        let leaders = [0, 1].map(|life| (Leader::new(&world.store, Limits::default(), world.now), life));
        let mut simulation = Simulation {
            world,
            random: Random::new(seed),
            is_stateful: !seed.is_multiple_of(4),
            leaders,
            network: Vec::new(),
            processes: Vec::new(),
            disks: BTreeMap::new(),
            acknowledged: BTreeMap::new(),
            epochs: BTreeMap::new(),
            shards: BTreeMap::new(),
            data_ids: WORKERS
                .into_iter()
                .take(if seed.is_multiple_of(3) { 5 } else { 3 })
                .map(|worker| (worker, 0))
                .collect(),
            evicted: BTreeMap::new(),
            faults: BTreeSet::new(),
        };
        simulation.change_spec();
        WORKERS.into_iter().for_each(|worker| simulation.start(worker));
        simulation
    }

    fn change_spec(&mut self) {
        let shards = 2 + self.random.index(2);
        let replicas = 1 + self.random.index(3);
        let delay = self.random.index(3);
        let spec = serde_json::json!({
            "shards": {"s": shards}, "stateful": self.is_stateful, "replicas": replicas,
            "delay": format!("{delay}s"), "accept_data_loss": ["s-2"], "timeout": "1s", "copy_timeout": "2s",
        });
        self.world.store.put(Key::Spec, &spec.to_string());
    }

    /// Starts a process unless the worker has one with a key. It ends all but the latest earlier process.
    fn start(&mut self, worker: &'static str) {
        if self.world.store.row(Key::Worker(worker)).is_none() {
            self.put_worker(worker, "");
            self.evicted.remove(worker);
            let latest = self.processes.iter().rfind(|it| it.worker == worker).map(|it| it.create_revision);
            self.processes.retain(|process| process.worker != worker || Some(process.create_revision) == latest);
            let create_revision = self.world.store.revision;
            self.processes.push(Process { worker, create_revision, ..Process::default() });
        }
    }

    fn put_worker(&mut self, worker: &str, fields: &str) {
        let id = self.data_ids.get(worker).map(|id| format!(r#","data_id":"{id}""#)).unwrap_or_default();
        self.world.store.put(Key::Worker(worker), &format!(r#"{{"zone":"{}"{id}{fields}}}"#, &worker[..1]));
    }

    /// The worker returns under its name with an empty disk.
    fn wipe(&mut self, worker: &'static str, id: usize) {
        self.world.leave(worker);
        self.processes.retain(|process| process.worker != worker);
        self.disks.retain(|(owner, _), _| owner != worker);
        self.data_ids.insert(worker, id);
        self.start(worker);
    }

    /// Begins an eviction, or ends it. The key may end earlier, and the process goes on serving.
    fn evict(&mut self, worker: &'static str) {
        if self.world.store.row(Key::Evicted(worker)).is_some() {
            self.evicted.remove(worker);
            self.world.leave(worker);
            self.world.store.delete(Key::Evicted(worker));
        } else if let Some(row) = self.world.store.row(Key::Worker(worker)) {
            self.evicted.insert(worker, row.create_revision);
            self.world.store.put(Key::Evicted(worker), "{}");
        }
    }

    fn fault(&mut self, worker: &'static str, process: usize, number: usize) {
        let is_evicted = self.world.store.row(Key::Evicted(worker)).is_some();
        match self.random.index(12) {
            0 if self.data_ids.contains_key(worker) => self.wipe(worker, number + 1),
            1 => self.world.store.put(Key::Retry, "{}"),
            2 => self.evict(worker),
            3..5 => self.processes[process].is_hung = true,
            _ if is_evicted => self.evict(worker),
            _ => self.processes[process].is_hung = false,
        }
    }

    fn has_key(&self, process: &Process) -> bool {
        let row = self.world.store.row(Key::Worker(process.worker));
        row.is_some_and(|row| row.create_revision == process.create_revision)
    }

    fn event(&mut self, number: usize) {
        self.world.now += 10;
        let worker = WORKERS[self.random.index(5)];
        let shard = SHARDS[self.random.index(3)];
        let leader = self.random.index(2);
        let process = self.random.index(self.processes.len());
        let has_key = self.world.store.row(Key::Worker(worker)).is_some();
        match self.random.index(412) {
            0..5 => self.world.leave(worker),
            5..30 => self.start(worker),
            30..32 if has_key => self.put_worker(worker, r#","drain":true"#),
            32..33 if has_key => self.put_worker(worker, r#","weight":0.5"#),
            33..40 if has_key => self.put_worker(worker, ""),
            40..42 => self.change_spec(),
            42..44 => {
                let limits = Limits { transaction_operations: self.random.index(40), ..Limits::default() };
                self.leaders[leader] = (Leader::new(&self.world.store, limits, self.world.now), number + 2);
            }
            44..100 => self.lead(leader),
            100..150 => self.deliver(),
            150..230 => SHARDS.into_iter().for_each(|shard| self.look(process, shard)),
            230..330 => SHARDS.into_iter().for_each(|shard| self.follow(process, shard)),
            400.. => self.fault(worker, process, number),
            _ => (0..self.processes.len()).for_each(|process| self.write(process, shard, number)),
        }
    }

    fn lead(&mut self, index: usize) {
        let revision = self.world.store.revision.saturating_sub(self.random.below(3));
        let (leader, life) = &mut self.leaders[index];
        leader.watch(&self.world.store, revision, self.world.now);
        if let Some(transaction) = leader.group.next_transaction(self.world.now) {
            let is_given_up = self.random.index(8) == 0;
            self.network.push((transaction, (!is_given_up).then_some(*life)));
            if is_given_up {
                leader.group.finish(Outcome::Unknown);
            }
        }
    }

    fn deliver(&mut self) {
        if self.network.is_empty() {
            return;
        }
        let index = self.random.index(self.network.len());
        if self.network[index].1.is_none() && self.random.index(4) > 0 {
            return;
        }
        let (transaction, waiting) = self.network.swap_remove(index);
        let outcome = self.world.store.commit(&transaction);
        if let Some((leader, _)) = self.leaders.iter_mut().find(|(_, life)| Some(*life) == waiting) {
            leader.group.finish(outcome);
        }
        self.check_shards();
    }

    /// A process sees assignments only while it has its key. It may follow them much later.
    fn look(&mut self, index: usize, shard: &'static str) {
        let process = &self.processes[index];
        let row = self.world.store.row(Key::Assignment { worker: process.worker, shard });
        if let Some(row) = row.filter(|row| row.mod_revision > process.create_revision && self.has_key(process)) {
            let seen = (values::decode(row.value.as_bytes()).unwrap(), row.mod_revision);
            self.processes[index].seen.insert(shard, seen);
        }
    }

    fn follow(&mut self, index: usize, shard: &'static str) {
        let Process { worker, create_revision, .. } = self.processes[index];
        let Some((assignment, revision)) = self.processes[index].seen.get(shard).cloned() else { return };
        if self.processes[index].is_hung || self.processes[index].failed.get(shard) == Some(&revision) {
            return;
        }
        // Only the latest process of a worker has its disk.
        if self.processes[index + 1..].iter().any(|later| later.worker == worker) {
            return;
        }
        let Assignment { role, epoch, .. } = &assignment;
        let disk = (worker.to_owned(), shard);
        self.processes[index].serving.retain(|&other, served| other != shard || served.0 == *epoch);
        self.disks.entry(disk.clone()).or_default().epoch = *epoch;
        let has_new_rules = self.data_ids.contains_key(worker);
        let fails = has_new_rules && self.random.index(25) == 0;
        let reported = self.processes[index].reported.get(shard).filter(|it| it.0 == *epoch).map(|it| it.1.clone());
        let mut in_sync = None;
        match role {
            Role::Primary if fails || (has_new_rules && reported.is_none()) => {
                let others = reported.or(assignment.in_sync.clone()).unwrap().into_iter().filter(|it| it != worker);
                in_sync = Some(others.chain([worker.to_owned()]).collect());
            }
            Role::Primary => in_sync = Some(self.replicate(worker, shard, &assignment)),
            _ if fails => {}
            Role::Secondary if self.catch_up(worker, shard, &assignment) => {}
            Role::Secondary => return,
            Role::Drop => drop(self.disks.remove(&disk)),
        }
        if fails && *role == Role::Primary {
            self.processes[index].serving.remove(shard);
            self.processes[index].failed.insert(shard, revision);
        }
        if self.world.store.row(Key::Assignment { worker, shard }).is_some_and(|row| row.mod_revision == revision) {
            let failed = fails.then(|| "no".to_owned());
            let report =
                Report { role: *role, epoch: *epoch, in_sync: in_sync.clone(), bytes: None, starting: None, failed };
            self.world.store.put(Key::Report { worker, shard }, &values::encode(&report));
            if let Some(in_sync) = in_sync.filter(|_| !fails) {
                self.processes[index].reported.insert(shard, (*epoch, in_sync.clone()));
                self.processes[index].serving.insert(shard, (*epoch, in_sync));
                assert_eq!(*self.epochs.entry((shard, *epoch)).or_insert(create_revision), create_revision);
                let may_serve =
                    |it: &Process| self.has_key(it) || self.evicted.get(it.worker) == Some(&it.create_revision);
                let serving = self.processes.iter().filter(|it| it.serving.contains_key(shard) && may_serve(it));
                assert!(serving.count() <= 1, "{shard} has two primaries");
                let has_all = self.acknowledged.get(shard).is_none_or(|all| self.disks[&disk].writes.is_superset(all));
                assert!(has_all, "{worker} serves {shard} without an acknowledged write");
            }
        }
    }

    /// Copies the primary's writes to most replicas of its epoch, and returns those.
    fn replicate(&mut self, primary: &str, shard: &'static str, assignment: &Assignment) -> Vec<String> {
        let writes = self.disks[&(primary.to_owned(), shard)].writes.clone();
        let mut in_sync = assignment.replicas.clone();
        in_sync.retain(|worker| {
            let replica = self.disks.get_mut(&(worker.clone(), shard)).filter(|it| it.epoch == assignment.epoch);
            let replica = replica.filter(|_| worker == primary || self.random.index(4) > 0);
            replica.map(|replica| replica.writes.clone_from(&writes)).is_some()
        });
        in_sync
    }

    fn catch_up(&mut self, worker: &str, shard: &'static str, assignment: &Assignment) -> bool {
        let Some(primary) = assignment.primary.clone() else { return true };
        let source = self.disks.get(&(primary, shard)).filter(|replica| replica.epoch == assignment.epoch);
        let Some(writes) = source.map(|replica| replica.writes.clone()) else { return false };
        self.disks.insert((worker.to_owned(), shard), Replica { epoch: assignment.epoch, writes });
        true
    }

    /// A primary acknowledges a write that all of its reported set have taken, even after its lease has ended.
    fn write(&mut self, index: usize, shard: &'static str, write: usize) {
        let Some((epoch, in_sync)) = self.processes[index].serving.get(shard) else { return };
        let mut replicas = in_sync.iter().map(|worker| (worker.clone(), shard));
        let is_taken = replicas.all(|disk| {
            let replica = self.disks.get_mut(&disk).filter(|replica| replica.epoch == *epoch);
            replica.map(|replica| replica.writes.insert(write)).is_some()
        });
        if is_taken && self.is_stateful && shard != SHARDS[2] {
            self.acknowledged.entry(shard).or_default().insert(write);
            self.check_shards();
        }
    }

    fn check_shards(&mut self) {
        for name in SHARDS {
            let Some(shard) = self.world.store.read::<Shard>(Key::Shard(name)) else { continue };
            if let Some((primary, acknowledged)) = shard.primary.clone().zip(self.acknowledged.get(name)) {
                // The key of a wiped primary has ended, and the leader has yet to see that.
                let id = self.data_ids.get(primary.as_str()).map(usize::to_string);
                let is_wiped = shard.data_ids.get(&primary) != id.as_ref() && self.shards[name].epoch == shard.epoch;
                let has_all = self.disks.get(&(primary, name)).is_some_and(|it| it.writes.is_superset(acknowledged));
                assert!(has_all || is_wiped, "the primary of {name} lacks an acknowledged write: {shard:?}");
            }
            let old = self.shards.insert(name, shard.clone()).unwrap_or_default();
            let kind = |it: &Failure| {
                if it.timed_out {
                    "timeout"
                } else if it.role == Role::Primary {
                    "primary"
                } else {
                    "other"
                }
            };
            self.faults.extend(shard.failures.values().map(kind));
            let has_new_id = |(worker, id)| old.data_ids.get(worker).is_some_and(|old| old != id);
            self.faults.extend(shard.data_ids.iter().any(has_new_id).then_some("wipe"));
            assert!(shard.epoch > old.epoch || (shard.epoch, &shard.primary) == (old.epoch, &old.primary));
        }
    }

    /// The figures that a leader has kept up to date equal those of a new one.
    fn check_figures(&mut self) {
        let fresh = self.world.reader();
        for (leader, life) in &mut self.leaders {
            if !self.network.iter().any(|(_, waiting)| *waiting == Some(*life)) {
                leader.watch(&self.world.store, u64::MAX, self.world.now);
                leader.group.now_milliseconds = self.world.now;
                leader.group.refresh();
                assert_eq!(leader.group.shards().collect::<Vec<_>>(), fresh.shards().collect::<Vec<_>>());
                let [kept, counted] = [&leader.group, &fresh].map(|group| {
                    let counts = group.counts();
                    let figures = [counts.without_primary, counts.missing_replicas, counts.awaited_reports];
                    let loads = group.workers().into_iter().map(|it| (it.name, it.load.replicas, it.load.primaries));
                    (figures, counts.unreported_primaries, loads.collect::<Vec<_>>())
                });
                assert_eq!(kept, counted);
            }
        }
    }

    /// Once all workers are back without their data IDs, one of the leaders brings the group to rest.
    fn recover(mut self) {
        while !self.network.is_empty() {
            self.deliver();
        }
        let [(leader, _), _] = self.leaders;
        self.world.leader = leader;
        for worker in WORKERS {
            self.world.leave(worker);
            self.world.store.delete(Key::Evicted(worker));
            self.world.join(worker);
        }
        self.world.settle();
        self.world.now += 1_000;
        self.world.settle();
        assert_eq!((self.world.status().silent.len(), self.world.status().failed), (0, None));
        let status = self.world.status();
        assert!(status.health == Health::Green && status.settled && status.error.is_none(), "{status:?}");
        assert_eq!(self.world.store.assignments().len() as u64, status.counts.replicas);
        self.world.elect();
        assert_eq!(self.world.run(), []);
    }
}

#[test]
fn no_shard_has_two_primaries_and_no_acknowledged_write_is_lost() {
    let seeds = std::env::var("CONCLAVE_SEEDS").map_or(0..SEEDS, |range| {
        let (first, end) = range.split_once("..").expect("CONCLAVE_SEEDS is FIRST..END");
        first.parse().unwrap()..end.parse().unwrap()
    });
    let mut epochs = 0;
    let mut writes = 0;
    let mut faults = BTreeSet::new();
    // With seed 112, a worker turns silent while a plan makes it the primary of a shard that it does not hold yet.
    for seed in seeds.clone().chain((seeds == (0..SEEDS)).then_some(112)) {
        let run = std::panic::catch_unwind(|| {
            let mut simulation = Simulation::new(seed);
            for number in 0..EVENTS {
                simulation.event(number);
                if number.is_multiple_of(100) {
                    simulation.check_figures();
                }
            }
            let work = (simulation.epochs.len(), simulation.acknowledged.values().map(BTreeSet::len).sum::<usize>());
            let faults = std::mem::take(&mut simulation.faults);
            simulation.recover();
            (work, faults)
        });
        let replay = format!("CONCLAVE_SEEDS={seed}..{} cargo test -p conclave-shards --lib simulation", seed + 1);
        let (work, seen) = run.unwrap_or_else(|_| panic!("seed {seed} fails; replay it with {replay}"));
        epochs += work.0;
        writes += work.1;
        faults.extend(seen);
    }
    assert!(seeds != (0..SEEDS) || faults.len() == 4, "too few kinds of faults: {faults:?}");
    assert!(seeds != (0..SEEDS) || (epochs > 24 && writes > 80), "too little work: {epochs} epochs, {writes} writes");
}
