//! Pods: processes that a supervisor starts again, their volumes, and their turns.

use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use node::join::JoinAnswer;
use node::{
    Answer, Event, Limits, Member, MemberAddress, MemberEffects, MemberRole, NodeId, Now, Options, Peers, Protocol,
};

use super::{REPLACE_AFTER, Verdict, World};
use crate::clock::MILLISECOND;
use crate::disk::{Death, Disk, Written};
use crate::registers::{Register, Registers};
use crate::rng::Rng;

pub(super) struct Pod {
    pub(super) id: u64,
    /// Whether the supervisor restarts the pod. An unwanted pod runs until it stops.
    pub(super) is_wanted: bool,
    pub(super) volume: Volume,
    pub(super) process: Option<Process>,
    pub(super) paused_until: u64,
    /// The pod has stopped because its member was removed.
    pub(super) was_removed: bool,
    starts_at: u64,
}

pub(super) struct Volume {
    pub(super) disk: Disk,
    pub(super) number: NodeId,
    /// The random identity of the data folder.
    pub(super) folder: u64,
    /// The identity of each peer's data folder, from the first handshake with that peer.
    pub(super) known: BTreeMap<NodeId, u64>,
    /// The volume was restored as an ensemble with one member.
    pub(super) is_alone: bool,
}

pub(super) struct Process {
    pub(super) member: Member,
    pub(super) role: MemberRole,
    pub(super) peers: Peers,
    /// New members that have connected, but that `peers` does not list yet.
    pub(super) guests: BTreeSet<NodeId>,
    /// The pod at the other end of each connection.
    pub(super) connected: BTreeMap<NodeId, usize>,
    pub(super) inbox: Vec<Event>,
    listed: u64,
    next_join_request_at: u64,
}

fn limits() -> Limits {
    let limits = Limits { entry_bytes: 8 << 10, change_bytes: 8 << 10, auto_join: true, ..Limits::default() };
    let replace_after = Duration::from_millis(REPLACE_AFTER);
    let bootstrap_wait = Duration::from_secs(1);
    Limits { segment_bytes: limits.segment_bytes_min(), replace_after, bootstrap_wait, ..limits }
}

pub(super) fn protocols() -> Vec<Arc<dyn Protocol>> {
    vec![Arc::new(Registers)]
}

impl Volume {
    pub(super) fn empty(number: NodeId, rng: &mut Rng) -> Volume {
        let disk = Disk::new(limits().segment_bytes, None);
        Volume { disk, number, folder: rng.next(), known: BTreeMap::new(), is_alone: false }
    }
}

impl Pod {
    /// The options from the shared configuration file, with the member number from the data folder.
    fn options(&self, listed: u64) -> Options {
        let Volume { number, is_alone, .. } = self.volume;
        let address = |id: u64| MemberAddress {
            id: if id == self.id { number } else { NodeId(id) },
            name: format!("m{id}"),
            peer: format!("m{id}:7271"),
            client: BTreeMap::new(),
            priority: 0,
        };
        Options {
            ensemble: "simulated".into(),
            id: number,
            members: (1..=listed).filter(|id| !is_alone || *id == self.id).map(address).collect(),
            join: !is_alone && number.0 != self.id,
            listen_peer: None,
            encryption: None,
            data: PathBuf::new(),
            timing: crate::plan::SHORT_TIMING,
            limits: limits(),
        }
    }
}

impl World {
    /// The pod to which the address of this ID leads.
    pub(super) fn pod_of(&self, id: u64) -> usize {
        self.pods.iter().rposition(|pod| pod.id == id).expect("each listed ID has had a pod")
    }

    pub(super) fn add_pod(&mut self, id: u64) {
        let volume = Volume::empty(NodeId(id), &mut self.rng);
        let starts_at = self.now + self.rng.below(100);
        self.pods.push(Pod {
            id,
            is_wanted: true,
            volume,
            process: None,
            paused_until: 0,
            was_removed: false,
            starts_at,
        });
    }

    /// Changes the configuration and the number of pods. Volumes stay, and running pods are not restarted.
    pub(super) fn scale(&mut self, size: u64) {
        self.listed = size;
        (self.pods.len() as u64 + 1..=size).for_each(|id| self.add_pod(id));
        for pod in 0..self.pods.len() {
            self.pods[pod].is_wanted = self.pods[pod].id <= size;
            if !self.pods[pod].is_wanted {
                self.stop(pod, Death::Stopped, 0);
            }
        }
    }

    pub(super) fn lose_volume(&mut self, id: u64) {
        let pod = self.pod_of(id);
        let time = self.rng.magnitude(10, 2 * REPLACE_AFTER);
        self.stop(pod, Death::PowerLost, time);
        let lost = std::mem::replace(&mut self.pods[pod].volume, Volume::empty(NodeId(id), &mut self.rng));
        self.removable.insert(lost.number);
        self.count("volumes lost");
    }

    pub(super) fn stop(&mut self, pod: usize, death: Death, time: u64) {
        (0..self.pods.len()).for_each(|other| self.sever(pod, other));
        let pod = &mut self.pods[pod];
        if pod.process.take().is_some() {
            pod.volume.disk.die(death, &mut self.rng);
        }
        pod.starts_at = self.now + time;
        pod.paused_until = 0;
    }

    pub(super) fn post(&mut self, pod: usize, event: Event) {
        if let Some(process) = &mut self.pods[pod].process {
            process.inbox.push(event);
        }
    }

    fn clock(&self) -> Now {
        Now { nanoseconds: self.now * MILLISECOND, unix_milliseconds: self.now, microseconds: 0 }
    }

    fn start(&mut self, pod: usize) -> Verdict {
        let now = self.clock();
        let pod = &mut self.pods[pod];
        let options = pod.options(self.listed);
        let salt = u32::try_from(self.rng.below(1 << 32)).expect("below 2^32");
        let found = pod.volume.disk.recover(&options, &protocols(), salt)?;
        let member =
            Member::restore(options.of_member(false), protocols(), found.restored, found.state, now, self.rng.next());
        if member.join_request().is_some() {
            pod.volume.known.clear();
        }
        pod.process = Some(Process {
            peers: member.peers(),
            member,
            role: MemberRole::Follower,
            guests: BTreeSet::new(),
            connected: BTreeMap::new(),
            inbox: Vec::new(),
            listed: self.listed,
            next_join_request_at: self.now,
        });
        Ok(())
    }

    /// One step of the clock for a pod.
    pub(super) fn run_pod(&mut self, pod: usize) -> Verdict {
        let Pod { is_wanted, paused_until, starts_at, ref process, .. } = self.pods[pod];
        if process.is_none() {
            return if is_wanted && starts_at <= self.now { self.start(pod) } else { Ok(()) };
        }
        if paused_until > self.now {
            return Ok(());
        }
        self.dial_peers(pod);
        let now = self.clock();
        let Pod { process: Some(process), volume, .. } = &mut self.pods[pod] else { return Ok(()) };
        if volume.disk.is_busy() && self.rng.percent(70) {
            let Written::Durable(ticket, ..) = volume.disk.finish() else { return Err("a log fails".into()) };
            process.inbox.push(Event::Written(ticket));
        }
        let is_due = process.member.deadline() <= now.nanoseconds;
        if !is_due && process.inbox.is_empty() {
            return Ok(());
        }
        process.inbox.extend(is_due.then_some(Event::Tick));
        process.inbox.drain(..).for_each(|event| process.member.step(now, event));
        let effects = process.member.drain(now);
        if process.next_join_request_at <= self.now {
            process.next_join_request_at = self.now + 500;
            if let (Some(request), listed) = (process.member.join_request(), process.listed) {
                self.send_join_request(&request, listed);
            }
        }
        self.carry_out(pod, effects)
    }

    fn carry_out(&mut self, pod: usize, effects: MemberEffects) -> Verdict {
        let Pod { process: Some(process), volume, .. } = &mut self.pods[pod] else { return Ok(()) };
        let number = volume.number;
        let has_data = process.member.raft().last().index.0 > 0;
        if let Some(reason) = effects.fatal {
            return Err(format!("{number} stops: {reason}"));
        }
        assert!(effects.send_snapshot.is_empty() && effects.save_snapshot.is_none(), "the logs stay short");
        process.inbox.extend(effects.jobs.into_iter().map(node::Job::run));
        process.inbox.extend(
            effects.fetch.into_iter().map(|fetch| Event::Fetched { fetch, entries: volume.disk.fetch(&fetch) }),
        );
        effects.write.into_iter().for_each(|write| volume.disk.submit(write));
        volume.disk.begin();
        process.role = effects.status.map_or(process.role, |status| status.role);
        if process.role == MemberRole::Leader {
            let term = process.member.raft().status().ballot.term.0;
            if *self.leaders.entry(term).or_insert(volume.folder) != volume.folder {
                return Err(format!("{number} is the second leader of term {term}"));
            }
        }
        if let Some(peers) = effects.peers {
            process.guests.retain(|guest| guest.0 > peers.last_id);
            process.peers = peers;
        }
        effects.send.into_iter().for_each(|(to, message)| self.send(pod, to, message));
        effects.publish.map_or(Ok(()), |published| self.observe(&published.members, published.index))?;
        effects.answers.into_iter().for_each(|(tag, answer)| self.answered(pod, tag.0, answer.ok()));
        if let Some(reason) = effects.retired {
            if !self.removable.contains(&number) {
                return Err(format!("{number} stops although its volume was never lost: {reason}"));
            }
            self.pods[pod].was_removed = true;
            self.count("removed members that stopped");
            self.stop(pod, Death::Stopped, 1000);
        } else if let Some(given) = effects.numbered {
            if has_data {
                return Err(format!("{number} has data, and takes the number {given}"));
            }
            self.stop(pod, Death::Stopped, 50);
            if self.rng.percent(20) {
                self.count("crashes before the number was written");
            } else {
                let volume = &mut self.pods[pod].volume;
                volume.number = given;
                volume.disk = Disk::new(limits().segment_bytes, None);
            }
        }
        Ok(())
    }

    fn answered(&mut self, pod: usize, tag: u64, answer: Option<Answer>) {
        match answer {
            Some(Answer::Decided(_)) => {
                self.acknowledged.push(Register::try_from(tag).expect("a write's tag is its register"));
            }
            Some(Answer::Join(answer)) if matches!(*answer, JoinAnswer::Adding | JoinAnswer::Replacing) => {
                self.count(if *answer == JoinAnswer::Adding { "additions" } else { "replacements" });
                if self.now < self.faults_until && self.rng.percent(40) {
                    // The leader's entry reaches no voter, while the joining member may still reach the leader.
                    let votes = |other: &usize| self.members.get(self.pods[*other].volume.number).is_some();
                    let voters: Vec<usize> = (0..self.pods.len()).filter(votes).collect();
                    voters.into_iter().for_each(|other| self.cut(pod, other, self.now + 1500));
                    self.count("leaders cut off in a change");
                }
            }
            _ => {}
        }
    }
}
