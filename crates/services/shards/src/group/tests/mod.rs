//! Tests of a group on a small store, with workers that follow their assignments.

mod calm;
mod faults;
mod operation;
mod safety;
mod simulation;
mod store;

use self::store::{GROUP, Leader, Store};
use super::{Group, Limits, Transaction};
use crate::keys::Key;
use crate::values::{self, Assignment, Report, Role, Shard, Status};

/// The only shard of [`World::one_shard`].
const SHARD: &str = "s-0";

struct World {
    store: Store,
    leader: Leader,
    limits: Limits,
    now: u64,
}

impl World {
    /// A group whose workers are in the zone of their first letter. Nothing has run yet.
    fn new(spec: &str, workers: &[&str]) -> World {
        let store = Store::default();
        let now = 1_800_000_000_000;
        let leader = Leader::new(&store, Limits::default(), now);
        let mut world = World { store, leader, limits: Limits::default(), now };
        workers.iter().for_each(|worker| world.join(worker));
        world.store.put(Key::Spec, spec);
        world
    }

    /// A settled stateful shard with a replica on each worker. The first one is primary.
    fn one_shard(workers: &[&str]) -> World {
        let mut world = World::new(&one_shard_spec(workers.len(), ""), &workers[..1]);
        world.settle();
        workers[1..].iter().for_each(|worker| world.join(worker));
        world.settle();
        assert_eq!((world.primary().as_deref(), world.shard().in_sync.len()), (Some(workers[0]), workers.len()));
        world
    }

    fn join(&mut self, worker: &str) {
        self.store.put(Key::Worker(worker), &format!(r#"{{"zone":"{}"}}"#, &worker[..1]));
    }

    fn drain(&mut self, worker: &str) {
        self.store.put(Key::Worker(worker), &format!(r#"{{"zone":"{}","drain":true}}"#, &worker[..1]));
    }

    fn leave(&mut self, worker: &str) {
        self.store.delete(Key::Worker(worker));
    }

    fn elect(&mut self) {
        self.leader = Leader::new(&self.store, self.limits.clone(), self.now);
    }

    fn reader(&self) -> Group {
        Group::load(GROUP, self.store.keys(), self.store.revision, self.now)
    }

    /// The leader's next transaction, not committed.
    fn propose(&mut self) -> Option<Transaction> {
        self.leader.watch(&self.store, u64::MAX, self.now);
        self.leader.group.next_transaction(self.now)
    }

    /// Runs the leader until it has nothing to write. Time passes only for the pause of the status.
    fn run(&mut self) -> Vec<Transaction> {
        let mut transactions = Vec::new();
        loop {
            assert!(transactions.len() < 1_000, "the leader does not come to rest: {:?}", transactions.last());
            if let Some(transaction) = self.propose() {
                self.leader.group.finish(self.store.commit(&transaction));
                transactions.push(transaction);
            } else if let Some(deadline) = self.leader.group.next_deadline(self.now).filter(|&at| at <= self.now + 200)
            {
                assert!(deadline > self.now, "a deadline lies in the future");
                self.now = deadline;
            } else {
                return transactions;
            }
        }
    }

    /// Reports the present assignment. A primary lists `in_sync`, or else all replicas.
    fn answer(&mut self, worker: &str, shard: &str, in_sync: Option<&[&str]>) {
        let Assignment { role, epoch, replicas, .. } = self.store.read(Key::Assignment { worker, shard }).unwrap();
        let in_sync = in_sync.map_or(replicas, |workers| workers.iter().map(|&it| it.to_owned()).collect());
        let report = Report {
            role,
            epoch,
            in_sync: (role == Role::Primary).then_some(in_sync),
            bytes: None,
            starting: None,
            failed: None,
        };
        self.store.put(Key::Report { worker, shard }, &values::encode(&report));
    }

    /// Runs the leader and all workers until nothing changes.
    fn settle(&mut self) {
        self.settle_with(|world, worker, shard| world.answer(worker, shard, None));
    }

    /// The same with workers that `follow` each new assignment. Returns the number of their rounds.
    fn settle_with(&mut self, mut follow: impl FnMut(&mut World, &str, &str)) -> usize {
        for round in 0..1_000 {
            self.run();
            let revision = self.store.revision;
            for (worker, shard) in &self.store.assignments() {
                let changed = |key| self.store.row(key).map_or(0, |row| row.mod_revision);
                let is_new = changed(Key::Assignment { worker, shard }) > changed(Key::Report { worker, shard });
                if is_new && changed(Key::Worker(worker)) > 0 {
                    follow(self, worker, shard);
                }
            }
            if self.store.revision == revision {
                return round;
            }
        }
        panic!("the group does not settle: {:?}", self.reader().shards().collect::<Vec<_>>());
    }

    fn status(&self) -> Status {
        self.store.read(Key::Status).unwrap()
    }

    fn shard(&self) -> Shard {
        self.store.read(Key::Shard(SHARD)).unwrap()
    }

    fn primary(&self) -> Option<String> {
        self.shard().primary
    }

    fn role(&self, worker: &str) -> Option<Role> {
        self.store.read(Key::Assignment { worker, shard: SHARD }).map(|assignment: Assignment| assignment.role)
    }

    fn why(&self) -> String {
        self.reader().explain(SHARD, self.now).unwrap().lines.join("\n")
    }

    /// The replicas and the primaries of each worker.
    fn loads(&self) -> Vec<(u32, u32)> {
        self.reader().workers().iter().map(|worker| (worker.load.replicas, worker.load.primaries)).collect()
    }
}

fn one_shard_spec(replicas: usize, further_fields: &str) -> String {
    format!(r#"{{"shards":{{"s":1}},"stateful":true,"replicas":{replicas}{further_fields}}}"#)
}
