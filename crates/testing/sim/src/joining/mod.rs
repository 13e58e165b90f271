//! Members that join and replace themselves (`membership.auto_join`), under lost volumes, growth, shrinking and faults.
//!
//! Members and logs are real, and so are the decisions about joining. `pods` simulates a supervisor and its volumes,
//! and `links` the connections. The logs stay short, so no snapshot is sent. A member's *number* identifies one data
//! folder, while its ID can be reused. After each turn of a member:
//!
//! - there is one ensemble, until all its data is gone or it is restored;
//! - a term has at most one leader;
//! - a member leaves only if its volume is lost, its pod has a successor, or the ensemble shrinks;
//! - a folder with data never takes another number.
//!
//! After each change the ensemble must recover by itself, and every member must hold every acknowledged write.

mod links;
mod pods;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use node::join::{JoinRequest, Seat, next_removal};
use node::{Event, MemberRole, Members, MembershipChange, NodeId, RequestTag, StreamId, id_of};

use self::links::Link;
use self::pods::{Pod, Volume};
use crate::disk::Death;
use crate::registers::{Action, Register, Registers, Request};
use crate::rng::Rng;

/// The step of the clock. All times are in milliseconds.
const STEP: u64 = 10;
/// `membership.replace_after`
const REPLACE_AFTER: u64 = 2000;
/// The time limit for recovery after the last fault.
const RECOVERS_WITHIN: u64 = 60_000;
/// The number of scenarios. The seed modulo this number selects one.
pub const SCENARIOS: u64 = 5;

/// Counts of the events of a run, by name.
pub type Counts = BTreeMap<&'static str, u64>;

type Verdict = Result<(), String>;

struct World {
    now: u64,
    rng: Rng,
    pods: Vec<Pod>,
    /// The highest ID in the configuration file. A process reads the file only at its start.
    listed: u64,
    /// The target size while `member resize` runs.
    resizes_to: Option<u64>,
    faults_until: u64,
    /// The key is the dialling pod and the accepting pod.
    links: BTreeMap<(usize, usize), Link>,
    /// The time at which each partition ends. The key has the lower pod first.
    cuts: BTreeMap<(usize, usize), u64>,
    /// Join requests in flight, each with its arrival time and its receiver's ID.
    requests: Vec<(u64, u64, JoinRequest)>,
    /// The newest list of members that any member has applied.
    members: Arc<Members>,
    /// The applied index at which `members` was published.
    applied: u64,
    /// The data folder of the leader of each term.
    leaders: BTreeMap<u64, u64>,
    /// The member numbers that the ensemble may remove.
    removable: BTreeSet<NodeId>,
    written: Register,
    acknowledged: Vec<Register>,
    counts: Counts,
}

/// Runs the scenario of a seed.
///
/// # Errors
/// The first rule that is broken.
pub fn run(seed: u64) -> Result<Counts, String> {
    let mut world = World {
        now: 0,
        rng: Rng::new(seed),
        pods: Vec::new(),
        listed: 0,
        resizes_to: None,
        faults_until: 0,
        links: BTreeMap::new(),
        cuts: BTreeMap::new(),
        requests: Vec::new(),
        members: Arc::default(),
        applied: 0,
        leaders: BTreeMap::new(),
        removable: BTreeSet::new(),
        written: 0,
        acknowledged: Vec::new(),
        counts: Counts::new(),
    };
    let verdict = match seed % SCENARIOS {
        0 => world.lose_a_minority(3),
        1 => world.lose_a_minority(5),
        2 => world.lose_the_quorum(),
        3 => world.start_a_second_holder(),
        _ => world.grow_and_shrink(),
    };
    verdict.map_err(|broken| format!("at {} ms: {broken}\n{}", world.now, world.describe()))?;
    Ok(world.counts)
}

/// The scenarios.
impl World {
    fn lose_a_minority(&mut self, size: u64) -> Verdict {
        self.scale(size);
        self.run_faults_and_recover()?;
        for _ in 0..3 {
            let lost: Vec<u64> = (0..size / 2).map(|_| self.rng.between(1, size)).collect();
            lost.iter().for_each(|id| self.lose_volume(*id));
            if self.rng.percent(40) {
                // The replacement loses its volume too, at a random stage of joining.
                let time = self.rng.below(3 * REPLACE_AFTER);
                self.faults_until = self.now + time;
                self.pass(time)?;
                self.lose_volume(lost[0]);
            }
            self.run_faults_and_recover()?;
        }
        Ok(())
    }

    fn lose_the_quorum(&mut self) -> Verdict {
        self.scale(3);
        self.run_faults_and_recover()?;
        // Replace one member first, so that its number differs from its ID.
        let replaced = self.rng.between(1, 3);
        self.lose_volume(replaced);
        self.run_faults_and_recover()?;
        let survivor = self.rng.between(1, 3);
        (1..=3).filter(|id| *id != survivor).for_each(|id| self.lose_volume(id));
        let version = self.members.version;
        self.faults_until = self.now + 3 * REPLACE_AFTER;
        self.pass(5 * REPLACE_AFTER)?;
        if self.members.version != version || self.leader().is_some() {
            return Err("the ensemble goes on without a quorum".into());
        }
        // The survivor becomes an ensemble of its own, or all volumes are lost and one is restored, or none is.
        let pod = self.pod_of(survivor);
        let variant = self.rng.below(3);
        let number = if variant == 0 { self.pods[pod].volume.number } else { NodeId(survivor) };
        (1..=3).filter(|id| variant > 0 || *id == survivor).for_each(|id| self.lose_volume(id));
        self.pods[pod].volume = Volume { is_alone: variant < 2, ..Volume::empty(number, &mut self.rng) };
        self.count(if variant < 2 { "restored alone" } else { "all volumes lost" });
        self.members = Arc::default();
        self.applied = 0;
        self.acknowledged = Vec::new();
        self.leaders.clear();
        self.removable.clear();
        self.requests.clear();
        self.run_faults_and_recover()
    }

    /// Starts a second pod with the ID of a member that still runs.
    fn start_a_second_holder(&mut self) -> Verdict {
        self.scale(3);
        self.run_faults_and_recover()?;
        let id = self.rng.between(1, 3);
        let old = self.pod_of(id);
        self.pods[old].is_wanted = false;
        self.add_pod(id);
        self.pass(3 * REPLACE_AFTER)?;
        self.removable.insert(self.pods[old].volume.number);
        let until = self.now + self.rng.between(2 * REPLACE_AFTER, 6 * REPLACE_AFTER);
        if self.rng.percent(50) {
            self.pods[old].paused_until = until;
            self.count("old holders that hung");
        }
        // The address leads to the new pod, so the old one gets no connection again.
        (0..self.pods.len()).for_each(|other| self.cut(old, other, until));
        self.run_faults_and_recover()?;
        self.until("the old holder stops", |world| world.pods[old].process.is_none())
    }

    fn grow_and_shrink(&mut self) -> Verdict {
        for size in [1, 3, 5] {
            self.scale(size);
            self.run_faults_and_recover()?;
        }
        let last = self.pod_of(5);
        let to = Some(self.pods[self.pod_of(5)].volume.number);
        self.until("the last member leads", |world| {
            if world.now.is_multiple_of(500) {
                world.post(last, Event::Lead { tag: RequestTag(0), to });
            }
            world.leader() == Some(last)
        })?;
        self.resizes_to = Some(3);
        self.faults_until = self.now + 2000;
        self.until("three members are left", |world| world.members.list.len() == 3)?;
        self.scale(3);
        self.run_faults_and_recover()?;
        self.resizes_to = None;
        self.scale(5);
        let removed = [4, 5].map(|id| self.pod_of(id));
        removed.iter().for_each(|pod| self.pods[*pod].was_removed = false);
        self.until("removed members stop", |world| removed.iter().all(|pod| world.pods[*pod].was_removed))?;
        [4, 5].into_iter().for_each(|id| self.lose_volume(id));
        self.run_faults_and_recover()
    }
}

impl World {
    /// Injects faults for a while, waits until all listed members vote, and checks their data.
    fn run_faults_and_recover(&mut self) -> Verdict {
        let time = self.rng.below(4 * REPLACE_AFTER);
        self.faults_until = self.now + time;
        self.pass(time)?;
        self.until("the ensemble is healthy", |world| world.is_healthy())?;
        let before = self.acknowledged.len();
        self.until("a write is acknowledged", |world| world.acknowledged.len() > before)?;
        let registers = self.acknowledged.clone();
        self.until("all members hold all acknowledged writes", |world| {
            let holds_all = |pod: &Pod| {
                let Some(process) = &pod.process else { return false };
                let state = process.member.published().state;
                registers.iter().rev().all(|register| Registers::read(&state, *register) == Some(u64::from(*register)))
            };
            world.pods.iter().filter(|pod| pod.is_wanted).all(holds_all) && world.is_healthy()
        })
    }

    fn is_healthy(&self) -> bool {
        let wanted: Vec<&Pod> = self.pods.iter().filter(|pod| pod.is_wanted).collect();
        let is_well = |pod: &&Pod| {
            let votes = self.members.get(pod.volume.number).is_some_and(|entry| entry.voter);
            let is_linked = pod.process.as_ref().is_some_and(|process| process.connected.len() + 1 == wanted.len());
            votes && is_linked && pod.paused_until <= self.now
        };
        let is_calm = self.cuts.values().all(|until| *until <= self.now) && self.links.values().all(Link::is_intact);
        is_calm && !self.members.changing && self.members.list.len() == wanted.len() && wanted.iter().all(is_well)
    }

    fn until(&mut self, event: &str, mut holds: impl FnMut(&mut World) -> bool) -> Verdict {
        let deadline = self.now + RECOVERS_WITHIN;
        while !holds(self) {
            if self.now > deadline {
                return Err(format!("timed out waiting until {event}"));
            }
            self.pass(STEP)?;
        }
        Ok(())
    }

    fn pass(&mut self, time: u64) -> Verdict {
        for _ in 0..time / STEP {
            self.now += STEP;
            if self.now < self.faults_until && self.rng.per_mille(12) {
                self.inject_fault();
            }
            if self.now.is_multiple_of(250) {
                self.write();
                self.resize();
            }
            self.carry_requests();
            self.carry_messages();
            (0..self.pods.len()).try_for_each(|pod| self.run_pod(pod))?;
        }
        Ok(())
    }

    /// Injects one fault, most often for the leader or for a member that has no vote yet.
    fn inject_fault(&mut self) {
        let votes = |pod: &Pod| self.members.get(pod.volume.number).is_some_and(|entry| entry.voter);
        let joining: Vec<usize> = (0..self.pods.len()).filter(|pod| !votes(&self.pods[*pod])).collect();
        let any = self.rng.position(self.pods.len());
        let other = self.rng.position(self.pods.len());
        let pod = match self.rng.below(3) {
            0 => self.leader().unwrap_or(any),
            1 => self.rng.pick(&joining).unwrap_or(any),
            _ => any,
        };
        let time = self.rng.magnitude(50, 2 * REPLACE_AFTER);
        match self.rng.below(4) {
            0 => {
                let death = if self.rng.percent(50) { Death::Killed } else { Death::PowerLost };
                self.stop(pod, death, time);
            }
            1 => self.pods[pod].paused_until = self.now + time,
            2 => self.cut(pod, other, self.now + time),
            _ => (0..self.pods.len()).for_each(|other| self.cut(pod, other, self.now + time)),
        }
    }

    fn write(&mut self) {
        self.written += 1;
        let register = self.written;
        let value = u64::from(self.written);
        let request =
            Request { id: value, client: 0, action: Action::Put { register, value, lease: 0, padding: 0 } }.encode();
        let pod = self.rng.position(self.pods.len());
        let protocol = Registers::ID;
        self.post(pod, Event::Submit { tag: RequestTag(value), protocol, client: 0, stream: StreamId::NONE, request });
    }

    /// One step of `conclave member resize`.
    fn resize(&mut self) {
        let Some(size) = self.resizes_to else { return };
        let pod = self.rng.between(1, size);
        let pod = self.pod_of(pod);
        let Some(process) = &self.pods[pod].process else { return };
        let status = process.member.status();
        let seat = |member: &node::MemberStatus| Seat {
            id: id_of(member.id),
            is_voter: member.voter,
            is_connected: member.connected,
            is_leader: status.leader == Some(member.id),
        };
        let seats: Vec<Seat> = status.members.iter().map(seat).collect();
        let Ok(Some(next)) = next_removal(&seats, size) else { return };
        let id = status.members.iter().map(|member| member.id).find(|id| id_of(*id) == next).expect("a listed member");
        self.removable.insert(id);
        self.post(pod, Event::Change { tag: RequestTag(0), change: MembershipChange::Remove { id } });
    }

    /// Sends a member's request to the listed admin addresses. Some copies arrive long after it has joined.
    fn send_join_request(&mut self, request: &JoinRequest, listed: u64) {
        for id in (1..=listed).filter(|id| *id != id_of(request.member.id)) {
            self.requests.push((self.now + self.rng.below(50), id, request.clone()));
            if self.rng.percent(30) {
                self.requests.push((self.now + self.rng.below(10 * REPLACE_AFTER), id, request.clone()));
            }
        }
    }

    fn carry_requests(&mut self) {
        let now = self.now;
        let arrived: Vec<_> = self.requests.extract_if(.., |(time, ..)| *time <= now).collect();
        for (_, id, request) in arrived {
            self.post(self.pod_of(id), Event::Join { tag: RequestTag(0), request: Box::new(request) });
        }
    }

    /// Checks a list of members that a member has applied.
    fn observe(&mut self, members: &Arc<Members>, applied: u64) -> Verdict {
        let known = self.members.ensemble_id;
        let seen = members.ensemble_id;
        if known != 0 && seen != 0 && known != seen {
            return Err(format!("a second ensemble {seen:x} appears beside {known:x}"));
        }
        if seen == 0 || applied <= self.applied {
            return Ok(());
        }
        self.applied = applied;
        let before = std::mem::replace(&mut self.members, Arc::clone(members));
        let mut gone = before.list.iter().map(|entry| entry.address.id).filter(|id| members.get(*id).is_none());
        match gone.find(|id| !self.removable.contains(id)) {
            Some(id) => Err(format!("{id} is removed although it has its data")),
            None => Ok(()),
        }
    }

    fn leader(&self) -> Option<usize> {
        self.pods.iter().position(|pod| pod.process.as_ref().is_some_and(|process| process.role == MemberRole::Leader))
    }

    fn count(&mut self, event: &'static str) {
        *self.counts.entry(event).or_default() += 1;
    }

    fn describe(&self) -> String {
        let line = |pod: &Pod| {
            let status = pod.process.as_ref().map(|process| process.member.status());
            let standing = status.map(|status| {
                let members: Vec<_> =
                    status.members.iter().map(|member| (member.id.0, member.voter, member.connected)).collect();
                format!("{:?} at {} of {members:x?}: {:?}", status.role, status.applied, status.obstacle)
            });
            format!("  number {:x}: {}\n", pod.volume.number.0, standing.as_deref().unwrap_or("down"))
        };
        self.pods.iter().map(line).collect()
    }
}
