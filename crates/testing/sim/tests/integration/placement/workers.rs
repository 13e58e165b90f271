//! Simulated workers with disks, which follow the rules in `docs/placement-protocol.md`. They check that each shard has at most
//! one primary, and that a new primary has all acknowledged writes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use conclave_sim::ensemble::MEMBERS;
use conclave_sim::rng::Rng;
use etcd::local;
use etcd::wire::etcdserverpb::request_op::Request as Operation;
use node::Answer;
use serde_json::json;
use shards::group::{Compare, Outcome, Transaction};
use shards::keys::Key;
use shards::store;
use shards::values::{self, Assignment, Report, Role};
use state::{LeaseId, Row};

use super::client::{Client, Sender, outcome};
use super::{GROUP, SHARDS};

/// The workers' names. The first letter is the zone.
pub(crate) const NAMES: [&str; 6] = ["a1", "a2", "b1", "b2", "c1", "c2"];

const TTL_SECONDS: u8 = 3;
const RENEWAL: Duration = Duration::from_millis(400);

type Name = &'static str;

/// A worker's request. The lease identifies the process that sent it.
pub(crate) struct Request(Name, LeaseId, Purpose);

enum Purpose {
    Grant,
    /// Renews the lease. Holds the time at which the request was sent.
    Renew(Duration),
    /// Writes the worker's key. Holds the value of `drain`.
    Register(bool),
    /// Reports on a shard. Holds the revision of the assignment.
    Report(Name, u64, Report),
}

/// A replica on a disk. It takes writes only from the primary of its epoch.
#[derive(Default)]
struct Replica {
    epoch: u64,
    writes: BTreeSet<u64>,
}

/// The assignment of one shard, as a process follows it.
struct Followed {
    assignment: Assignment,
    revision: u64,
    /// The last report of this assignment that has committed.
    reported: Option<Report>,
    /// The replicas of each report that may have committed last. A write must reach all of them.
    required: BTreeSet<String>,
    is_serving: bool,
    /// A report waits for its reply.
    is_waiting: bool,
}

/// One process of a worker. It exits as soon as its lease may have expired.
#[derive(Default)]
struct Process {
    lease: i64,
    valid_until: Duration,
    next_renewal: Duration,
    paused_until: Duration,
    /// The revision that created its key, and the stored value of `drain`.
    key: Option<(u64, bool)>,
    is_registering: bool,
    shards: BTreeMap<Name, Followed>,
}

pub(crate) struct Workers {
    rng: Rng,
    is_stateful: bool,
    processes: BTreeMap<Name, Process>,
    dead_until: BTreeMap<Name, Duration>,
    draining: BTreeSet<Name>,
    leases: i64,
    disks: BTreeMap<(String, Name), Replica>,
    acknowledged: BTreeMap<Name, BTreeSet<u64>>,
    /// The lease of the process that has served each epoch of each shard.
    epochs: BTreeMap<(Name, u64), i64>,
}

impl Workers {
    pub(crate) fn new(rng: Rng, is_stateful: bool) -> Workers {
        Workers {
            rng,
            is_stateful,
            processes: BTreeMap::new(),
            dead_until: BTreeMap::new(),
            draining: BTreeSet::new(),
            leases: 0,
            disks: BTreeMap::new(),
            acknowledged: BTreeMap::new(),
            epochs: BTreeMap::new(),
        }
    }

    pub(crate) fn crash(&mut self, name: Name, until: Duration) {
        self.processes.remove(name);
        self.dead_until.insert(name, until);
    }

    pub(crate) fn pause(&mut self, name: Name, until: Duration) {
        self.processes.entry(name).and_modify(|process| process.paused_until = until);
    }

    pub(crate) fn toggle_drain(&mut self, name: Name) {
        if !self.draining.remove(name) && self.draining.len() < 2 {
            self.draining.insert(name);
        }
    }

    pub(crate) fn end_drains(&mut self) {
        self.draining.clear();
    }

    pub(crate) fn epochs(&self) -> usize {
        self.epochs.len()
    }

    pub(crate) fn acknowledged_writes(&self) -> usize {
        self.acknowledged.values().map(BTreeSet::len).sum()
    }

    pub(crate) fn all_registered(&self, now: Duration) -> bool {
        self.processes.values().filter(|process| process.key.is_some() && now < process.valid_until).count()
            == NAMES.len()
    }

    /// The shards that a process serves. Panics if a shard has two primaries.
    pub(crate) fn served(&self, now: Duration) -> BTreeSet<Name> {
        let mut served = BTreeSet::new();
        for (name, process) in self.processes.iter().filter(|(_, process)| now < process.valid_until) {
            for (shard, _) in process.shards.iter().filter(|(_, followed)| followed.is_serving) {
                assert!(served.insert(*shard), "{shard} has a second primary at {now:?}: {name}");
            }
        }
        served
    }

    pub(crate) fn turn(&mut self, client: &mut Client) {
        let now = client.now;
        self.served(now);
        self.processes.retain(|_, process| now < process.valid_until.max(process.paused_until));
        for name in NAMES {
            let Some(mut process) = self.processes.remove(name) else {
                self.start(name, client);
                continue;
            };
            if process.paused_until <= now {
                self.keep_key(name, &mut process, client);
                for shard in SHARDS {
                    self.poll_assignment(name, &mut process, shard, client);
                    if let Some(followed) = process.shards.get_mut(shard) {
                        self.report(name, LeaseId(process.lease), shard, followed, client);
                        self.write(name, shard, followed);
                    }
                }
            }
            self.processes.insert(name, process);
        }
    }

    fn start(&mut self, name: Name, client: &mut Client) {
        if self.dead_until.get(name).is_some_and(|until| client.now < *until) {
            return;
        }
        self.leases += 1;
        let lease = self.leases;
        let valid_until = client.now + Duration::from_secs(TTL_SECONDS.into());
        let next_renewal = client.now + RENEWAL;
        self.processes
            .insert(name, Process { lease, valid_until, next_renewal, is_registering: true, ..Process::default() });
        let grant = local::encode_lease_grant(lease, TTL_SECONDS.into());
        client.submit(Sender::Worker(Request(name, LeaseId(lease), Purpose::Grant)), grant);
    }

    /// Renews the lease, and writes the worker's key if that is missing or has another value.
    fn keep_key(&self, name: Name, process: &mut Process, client: &mut Client) {
        let lease = LeaseId(process.lease);
        let drain = self.draining.contains(name);
        if process.next_renewal <= client.now {
            process.next_renewal = client.now + RENEWAL;
            client.renew(Sender::Worker(Request(name, lease, Purpose::Renew(client.now))), lease);
        }
        if process.is_registering || process.key.is_some_and(|(_, stored)| stored == drain) {
            return;
        }
        process.is_registering = true;
        let key = Key::Worker(name).path(GROUP);
        let value = json!({"zone": &name[..1], "drain": drain}).to_string();
        let revision = process.key.map_or(0, |(created, _)| created);
        let compares = vec![Compare::CreateRevision { key: key.clone(), revision }];
        let mut request = store::request(Transaction { compares, puts: vec![(key, value)], deletes: Vec::new() });
        let Some(Operation::RequestPut(put)) = &mut request.success[0].request else { unreachable!() };
        put.lease = process.lease;
        client.write(Sender::Worker(Request(name, lease, Purpose::Register(drain))), &request);
    }

    /// Reads an assignment from a random member, and follows it if it is newer.
    fn poll_assignment(&mut self, name: Name, process: &mut Process, shard: Name, client: &Client) {
        let published = client.ensemble.published(self.rng.pick(&MEMBERS).unwrap());
        let Some(((created, _), published)) = process.key.zip(published) else { return };
        let seen = process.shards.get(shard).map_or(created, |followed| followed.revision);
        let row = store::get(&published.state, GROUP, Key::Assignment { worker: name, shard });
        let Some(row) = row.filter(|row| row.modified() > seen) else { return };
        let assignment: Assignment = values::decode(row.value()).unwrap();
        let disk = (name.to_owned(), shard);
        if assignment.role == Role::Drop {
            self.disks.remove(&disk);
        } else {
            self.disks.entry(disk).or_default().epoch = assignment.epoch;
        }
        let goes_on = |old: &Followed| assignment.role == Role::Primary && old.assignment.epoch == assignment.epoch;
        let old = process.shards.remove(shard).filter(goes_on);
        let (is_serving, required) = old.map(|old| (old.is_serving, old.required)).unwrap_or_default();
        let revision = row.modified();
        let followed = Followed { assignment, revision, reported: None, required, is_serving, is_waiting: false };
        process.shards.insert(shard, followed);
    }

    fn report(&mut self, name: Name, lease: LeaseId, shard: Name, followed: &mut Followed, client: &mut Client) {
        if followed.is_waiting {
            return;
        }
        let Assignment { role, epoch, .. } = followed.assignment;
        let mut in_sync = (role == Role::Primary && self.is_stateful).then(|| self.replicate(name, shard, followed));
        // The primary gives up a slow secondary, which misses writes once that report has committed.
        if let Some(in_sync) = in_sync.as_mut().filter(|_| client.is_slow && self.rng.percent(3)) {
            let slow = self.rng.pick(&NAMES).filter(|slow| *slow != name);
            in_sync.retain(|worker| Some(worker.as_str()) != slow);
        }
        let report = Report { role, epoch, in_sync, bytes: None, failed: None, starting: None };
        if followed.reported.as_ref() != Some(&report) {
            followed.is_waiting = true;
            followed.reported = None;
            let assignment = Key::Assignment { worker: name, shard }.path(GROUP);
            let key = Key::Report { worker: name, shard }.path(GROUP);
            // Without this compare, a report that has timed out could replace a later one.
            let stored = local::get(client.newest_state(), key.as_bytes()).map_or(0, Row::modified);
            let compares = vec![
                Compare::ModRevision { key: assignment, revision: followed.revision },
                Compare::ModRevision { key: key.clone(), revision: stored },
            ];
            let puts = vec![(key, values::encode(&report))];
            let request = store::request(Transaction { compares, puts, deletes: Vec::new() });
            client.write(
                Sender::Worker(Request(name, lease, Purpose::Report(shard, followed.revision, report))),
                &request,
            );
        }
    }

    /// Copies the primary's writes to a replica that lacks them, now and then. Returns the replicas in sync.
    fn replicate(&mut self, name: Name, shard: Name, followed: &mut Followed) -> Vec<String> {
        let Assignment { epoch, replicas, .. } = &followed.assignment;
        for worker in replicas {
            let disk = (worker.clone(), shard);
            let is_ready = self.disks.get(&disk).is_some_and(|replica| replica.epoch == *epoch);
            if is_ready && !followed.required.contains(worker) && (worker == name || self.rng.percent(15)) {
                let writes = self.disks[&(name.to_owned(), shard)].writes.clone();
                self.disks.insert(disk, Replica { epoch: *epoch, writes });
                followed.required.insert(worker.clone());
            }
        }
        replicas.iter().filter(|worker| followed.required.contains(*worker)).cloned().collect()
    }

    fn write(&mut self, name: Name, shard: Name, followed: &Followed) {
        if !followed.is_serving || !self.is_stateful {
            return;
        }
        let acknowledged = self.acknowledged.entry(shard).or_default();
        let write = self.rng.next();
        let is_taken = followed.required.iter().all(|worker| {
            let replica = self.disks.get_mut(&(worker.clone(), shard));
            let replica = replica.filter(|replica| replica.epoch == followed.assignment.epoch);
            replica.is_some_and(|replica| replica.writes.insert(write))
        });
        assert!(followed.required.contains(name));
        if is_taken {
            acknowledged.insert(write);
        }
    }

    pub(crate) fn answered(&mut self, Request(name, lease, purpose): Request, answer: Option<Answer>) {
        let Some(process) = self.processes.get_mut(name).filter(|process| process.lease == lease.0) else { return };
        match purpose {
            Purpose::Grant => process.is_registering = false,
            Purpose::Renew(sent) if matches!(answer, Some(Answer::Lease(Some(_)))) => {
                process.valid_until = process.valid_until.max(sent + Duration::from_secs(TTL_SECONDS.into()));
            }
            Purpose::Renew(_) => {}
            Purpose::Register(drain) => match outcome(answer) {
                Outcome::Committed { revision } => {
                    process.key = Some((process.key.map_or(revision, |(created, _)| created), drain));
                    process.is_registering = false;
                }
                // A late write could create or change the key, so the process lets its lease end.
                Outcome::Unknown => process.next_renewal = Duration::MAX,
                Outcome::Conflict => process.is_registering = false,
            },
            Purpose::Report(shard, revision, report) => {
                let followed = process.shards.get_mut(shard).unwrap();
                if followed.revision != revision {
                    return;
                }
                followed.is_waiting = false;
                if !matches!(outcome(answer), Outcome::Committed { .. }) {
                    return;
                }
                followed.required = report.in_sync.iter().flatten().cloned().collect();
                if report.role == Role::Primary && !std::mem::replace(&mut followed.is_serving, true) {
                    let first = *self.epochs.entry((shard, report.epoch)).or_insert(lease.0);
                    assert_eq!(first, lease.0, "two processes serve {shard} in epoch {}", report.epoch);
                    let writes = &self.disks[&(name.to_owned(), shard)].writes;
                    let has_all = self.acknowledged.get(shard).is_none_or(|all| all.is_subset(writes));
                    assert!(has_all, "{name} is the primary of {shard}, and lacks an acknowledged write");
                }
                followed.reported = Some(report);
            }
        }
    }
}
