//! The cluster of a recovery case: machines, their connections, their join requests, and a client's writes.

use std::collections::{BTreeMap, BTreeSet};

use member::release::{NEWEST_VERSION, Release};
use node::join::{cluster_mismatch, drill_refusal};
use node::{
    Answer, Event, Member, MemberEffects, MemberRole, NodeId, Now, RequestTag, SnapshotRequest, StreamId, id_of,
};

use super::Verdict;
use super::machine::{DataFolder, Machine, Process, protocols};
use crate::clock::MILLISECOND;
use crate::disk::Death;
use crate::handshake::{Greeting, Receiver};
use crate::registers::{Action, Register, Registers, Request};
use crate::rng::Rng;

/// The step of the clock. All times are in milliseconds.
const STEP: u64 = 25;
/// The time between two requests to join.
const JOIN_EVERY: u64 = 250;
/// The most turns (iterations of the event loop) of one member within one step of the clock.
const ROUNDS_MAX: usize = 64;

pub(super) struct Cluster {
    now: u64,
    pub(super) rng: Rng,
    /// The member with the ID 1 is the first.
    pub(super) machines: Vec<Machine>,
    /// Data folders that a command or a person has moved aside.
    pub(super) moved_aside: Vec<DataFolder>,
    /// Machines that reach no other.
    pub(super) isolated: BTreeSet<usize>,
    /// The register of the last write. Each write sets a new register, which identifies the write.
    pub(super) written: Register,
    /// The acknowledged writes, each with whether its loss was reported.
    pub(super) acknowledged: BTreeMap<Register, bool>,
    /// The machine that is expected to crash on a disk error. The case fails if any other member stops.
    pub(super) crashes: Option<usize>,
}

/// The value of a write. Its bytes occur nowhere else on a disk.
pub(super) fn value(register: Register) -> u64 {
    0x5eed_c0de_a5a5_0000 + u64::from(register)
}

impl Cluster {
    /// Starts three members, and waits for a leader.
    pub(super) fn new() -> Verdict<Cluster> {
        let mut rng = Rng::new(1);
        let machines = (1..=3).map(|id| Machine::new(id, DataFolder::empty(NodeId(id), &mut rng))).collect();
        let mut cluster = Cluster {
            now: 0,
            rng,
            machines,
            moved_aside: Vec::new(),
            isolated: BTreeSet::new(),
            written: 0,
            acknowledged: BTreeMap::new(),
            crashes: None,
        };
        cluster.start_all();
        cluster.pass(3000)?;
        cluster.leader().ok_or("a new cluster elects no leader")?;
        Ok(cluster)
    }

    /// A copy of the cluster in which all members were killed.
    pub(super) fn killed(&self, seed: u64) -> Cluster {
        Cluster {
            now: self.now,
            rng: Rng::new(seed),
            machines: self.machines.iter().map(|machine| Machine::new(machine.id, machine.folder.copy())).collect(),
            moved_aside: Vec::new(),
            isolated: BTreeSet::new(),
            written: self.written,
            acknowledged: self.acknowledged.clone(),
            crashes: None,
        }
    }

    pub(super) fn clock(&self) -> Now {
        Now { nanoseconds: self.now * MILLISECOND, unix_milliseconds: self.now, microseconds: 0 }
    }

    pub(super) fn member(&self, machine: usize) -> Option<&Member> {
        self.machines[machine].process.as_ref().map(|process| &process.member)
    }

    /// The machines that serve clients: all except those that were split off for a recovery drill.
    pub(super) fn production(&self) -> Vec<usize> {
        (0..self.machines.len()).filter(|machine| !self.machines[*machine].is_drill).collect()
    }

    /// The leader among the production machines.
    pub(super) fn leader(&self) -> Option<usize> {
        let leads = |machine: &usize| {
            let status = self.member(*machine).filter(|_| !self.isolated.contains(machine)).map(Member::status);
            status.is_some_and(|status| status.role == MemberRole::Leader && status.can_commit)
        };
        self.production().into_iter().find(leads)
    }

    pub(super) fn start(&mut self, machine: usize) {
        let listed = self.machines.len() as u64;
        let now = self.clock();
        if self.machines[machine].process.is_none() {
            self.machines[machine].start(listed, now, &mut self.rng);
        }
    }

    pub(super) fn start_all(&mut self) {
        (0..self.machines.len()).for_each(|machine| self.start(machine));
    }

    pub(super) fn stop(&mut self, machine: usize, death: Death) {
        (0..self.machines.len()).for_each(|other| self.disconnect(machine, other));
        self.machines[machine].process = None;
        self.machines[machine].folder.disk.die(death, &mut self.rng);
    }

    pub(super) fn isolate(&mut self, machine: usize) {
        self.isolated.insert(machine);
        (0..self.machines.len()).for_each(|other| self.disconnect(machine, other));
    }

    pub(super) fn end_partitions(&mut self) {
        self.isolated.clear();
    }

    pub(super) fn post(&mut self, machine: usize, event: Event) {
        if let Some(process) = &mut self.machines[machine].process {
            process.inbox.push(event);
        }
    }

    /// Sends a write to a member, and runs one step of the clock. That commits the write if the cluster is healthy.
    pub(super) fn write(&mut self, machine: usize, padding: u16) -> Verdict<Register> {
        self.written += 1;
        let register = self.written;
        let id = u64::from(self.written);
        let action = Action::Put { register, value: value(register), lease: 0, padding: padding.into() };
        let request = Request { id, client: 0, action }.encode();
        let protocol = Registers::ID;
        self.post(machine, Event::Submit { tag: RequestTag(id), protocol, client: 0, stream: StreamId::NONE, request });
        self.pass(STEP).map(|()| register)
    }

    /// Lets time pass until the condition holds, at most this long.
    pub(super) fn pass_until(&mut self, time: u64, holds: impl Fn(&Cluster) -> bool) -> Verdict {
        let end = self.now + time;
        while self.now < end && !holds(self) {
            self.pass(4 * STEP)?;
        }
        Ok(())
    }

    pub(super) fn pass(&mut self, time: u64) -> Verdict {
        for _ in 0..time / STEP {
            self.now += STEP;
            self.connect_all();
            if self.now.is_multiple_of(JOIN_EVERY) {
                (0..self.machines.len()).for_each(|machine| self.ask_to_join(machine));
            }
            for _ in 0..ROUNDS_MAX {
                let turns = (0..self.machines.len()).map(|machine| self.turn(machine));
                if !turns.collect::<Verdict<Vec<bool>>>()?.contains(&true) {
                    break;
                }
            }
        }
        Ok(())
    }

    /// Runs a member's turn. Returns false if the member had nothing to do.
    fn turn(&mut self, machine: usize) -> Verdict<bool> {
        let now = self.clock();
        match self.machines[machine].turn(now) {
            Ok(None) => return Ok(false),
            Ok(Some(effects)) => self.carry_out(machine, effects)?,
            Err(error) => self.crash(machine, &error)?,
        }
        Ok(true)
    }

    /// Handles a member's fatal error: restarts the member if the crash was expected, and fails otherwise.
    fn crash(&mut self, machine: usize, error: &str) -> Verdict {
        self.crashes.take_if(|expected| *expected == machine).ok_or(format!("m{} stops: {error}\n", machine + 1))?;
        self.restart_after_crash(machine);
        Ok(())
    }

    pub(super) fn restart_after_crash(&mut self, machine: usize) {
        let death = if self.rng.percent(50) { Death::Killed } else { Death::PowerLost };
        self.stop(machine, death);
        self.start(machine);
    }

    fn carry_out(&mut self, machine: usize, effects: MemberEffects) -> Verdict {
        let from = self.machines[machine].folder.number;
        for (to, message) in effects.send {
            if let Some(other) = self.connection(machine, to) {
                self.post(other, Event::Peer { from, message });
            }
        }
        for (tag, answer) in effects.answers {
            if let Ok(Answer::Decided(_)) = answer {
                self.acknowledged.insert(Register::try_from(tag.0).expect("a write's tag is its register"), false);
            }
        }
        effects.send_snapshot.into_iter().try_for_each(|to| self.send_snapshot(machine, to))?;
        if effects.retired.is_some() {
            self.stop(machine, Death::Stopped);
        } else if let Some(number) = effects.numbered {
            self.stop(machine, Death::Stopped);
            self.machines[machine].folder = DataFolder::empty(number, &mut self.rng);
            self.start(machine);
        }
        Ok(())
    }

    /// The receiver saves the state as its own snapshot. The [`World`](crate::World) tests the transfer in pieces.
    fn send_snapshot(&mut self, machine: usize, to: NodeId) -> Verdict {
        let snapshots = self.machines[machine].folder.disk.snapshots();
        let found = snapshots.and_then(node::Snapshots::find_newest).ok().and_then(|(found, _)| found);
        let Some(((meta, state), other)) = found.zip(self.connection(machine, to)) else {
            self.post(machine, Event::SnapshotSent { to, at: raft::LogId::default(), delivered: false });
            return Ok(());
        };
        let request = SnapshotRequest { meta: meta.clone(), state: state.clone(), alone: false };
        let saved = self.machines[other].folder.disk.snapshots().and_then(|snapshots| snapshots.save(&request));
        self.post(machine, Event::SnapshotSent { to, at: meta.last, delivered: saved.is_ok() });
        match saved {
            Ok(()) => self.post(other, Event::SnapshotReceived { meta, state: Box::new(state) }),
            Err(error) => self.crash(other, &error.to_string())?,
        }
        Ok(())
    }

    fn connection(&self, machine: usize, peer: NodeId) -> Option<usize> {
        self.machines[machine].process.as_ref()?.connected.get(&peer).copied()
    }

    fn disconnect(&mut self, one: usize, other: usize) {
        for (end, far) in [(one, other), (other, one)] {
            let Some(process) = &mut self.machines[end].process else { continue };
            let lost = process.connected.extract_if(.., |_, machine| *machine == far);
            process.inbox.extend(lost.map(|(peer, _)| Event::ConnectionLost(peer)));
        }
    }

    /// Lets each member dial its peers. Two members are connected while each accepts the other.
    fn connect_all(&mut self) {
        for one in 0..self.machines.len() {
            for other in 0..one {
                let numbers = [one, other].map(|machine| self.machines[machine].folder.number);
                if self.connection(one, numbers[1]).is_some() {
                    if !self.peers_at(one, other).contains(&numbers[1])
                        || !self.peers_at(other, one).contains(&numbers[0])
                    {
                        self.disconnect(one, other);
                    }
                } else if [self.dial(one, other), self.dial(other, one)] == [true; 2] {
                    for (end, far, peer) in [(one, other, numbers[1]), (other, one, numbers[0])] {
                        let process =
                            self.machines[end].process.as_mut().expect("a machine that has dialled has a process");
                        process.connected.insert(peer, far);
                        let release = Release::own(&protocols(), NEWEST_VERSION);
                        process.inbox.extend([Event::PeerRelease { peer, release }, Event::Connected(peer)]);
                    }
                }
            }
        }
    }

    /// The member numbers that a member expects at the address of another machine.
    fn peers_at(&self, machine: usize, other: usize) -> Vec<NodeId> {
        let Some(Process { peers, guests, .. }) = &self.machines[machine].process else { return Vec::new() };
        let all = peers.list.iter().map(|member| member.id).chain(guests.iter().copied());
        all.filter(|peer| id_of(*peer) == self.machines[other].id).collect()
    }

    /// Runs the handshake, and returns whether `other` accepts the member.
    fn dial(&mut self, machine: usize, other: usize) -> bool {
        let mut is_welcome = false;
        if self.isolated.contains(&machine) || self.isolated.contains(&other) {
            return false;
        }
        for to in self.peers_at(machine, other) {
            let Machine { folder, process: Some(process), .. } = &self.machines[machine] else { break };
            let ensemble_id = process.peers.ensemble_id;
            let greeting = Greeting { from: folder.number, folder: folder.identity, ensemble_id, to };
            let Machine { folder, process: Some(Process { peers, guests, inbox, .. }), .. } = &mut self.machines[other]
            else {
                break;
            };
            match (Receiver { number: folder.number, peers, guests, known: &mut folder.known, inbox }).admit(greeting) {
                Ok(()) => is_welcome = true,
                Err(refusal) => refusal.events(to).into_iter().for_each(|event| self.post(machine, event)),
            }
        }
        is_welcome
    }

    /// Sends one round of an empty member's join requests, with the checks on both sides.
    fn ask_to_join(&mut self, machine: usize) {
        let Some(request) = self.member(machine).and_then(Member::join_request) else { return };
        let others = (0..self.machines.len()).filter(|other| *other != machine && !self.isolated.contains(other));
        let cluster_of = |other: usize| Some((other, self.member(other)?.published().members.ensemble_id));
        let listed: Vec<(usize, u64)> = others.filter_map(cluster_of).filter(|(_, id)| *id != 0).collect();
        let named: Vec<_> = listed.iter().map(|(other, id)| (format!("m{}", other + 1), id.to_string())).collect();
        if let Some(reason) = cluster_mismatch(&named) {
            return self.post(machine, Event::JoinAnswered { reason });
        }
        for (other, _) in listed {
            match drill_refusal(self.machines[other].is_drill, &[]) {
                Some(reason) => self.post(machine, Event::JoinAnswered { reason }),
                None => self.post(other, Event::Join { tag: RequestTag(0), request: Box::new(request.clone()) }),
            }
        }
    }
}
