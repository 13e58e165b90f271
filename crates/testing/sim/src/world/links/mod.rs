//! Connections between processes, and the messages on them. The *generation* numbers the connections of one pair.
//!
//! The two ends learn of a connection at different times. Until then, an end's outgoing messages are dropped and its
//! incoming messages are buffered.

mod faults;
mod stalled;

use std::collections::BTreeSet;
use std::sync::Arc;

use node::{Event, NodeId, PeerKind, PeerMessage, Peers, Protocol};

use super::action::Action;
use super::hosts::{Hosts, SILENCE_MAX};
use super::recorder::Recorder;
use super::scheduler::Scheduler;
use crate::clock::MILLISECOND;
use crate::disk::Death;
use crate::invariants::Verdict;
use crate::network::{Direction, Due, Network, Pair, Sent, pair};

/// The percentage of cases in which an end learns of a connection late, and the longest such delay in nanoseconds.
const LEARNS_LATE: (u64, u64) = (5, 200 * MILLISECOND);

/// The result of a connection attempt.
#[derive(PartialEq, Eq)]
pub(super) enum Attempted {
    /// The members are connected, a retry is scheduled, or neither member wants the connection.
    Handled,
    /// One program is too old for the cluster's feature level. The caller must upgrade it.
    VersionMismatch,
}

/// The network, its faults, and the connection attempts.
pub(super) struct Links {
    network: Network,
    protocols: Vec<Arc<dyn Protocol>>,
    /// The pairs with a scheduled connection attempt. Each pair has at most one.
    attempts: BTreeSet<Pair>,
    /// The next message in each of these directions is corrupted.
    corrupted_next: BTreeSet<Direction>,
    stalled_links: stalled::StalledLinks,
}

impl Links {
    pub(super) fn new(network: Network, protocols: Vec<Arc<dyn Protocol>>) -> Links {
        Links {
            network,
            protocols,
            attempts: BTreeSet::new(),
            corrupted_next: BTreeSet::new(),
            stalled_links: stalled::StalledLinks::default(),
        }
    }

    pub(super) fn network(&self) -> &Network {
        &self.network
    }

    pub(super) fn send(
        &mut self,
        from: NodeId,
        to: NodeId,
        message: PeerMessage,
        scheduler: &mut Scheduler,
        hosts: &Hosts,
        recorder: &mut Recorder,
    ) -> Verdict {
        if recorder.is_traced() {
            recorder.trace_member(from, || format!("to {to}: {message:?}").chars().take(200).collect());
        }
        if self.unknown_connection(from, to, hosts).is_some() || self.is_stuck((from, to), &message, scheduler) {
            return Ok(());
        }
        if self.network.generation_of(pair(from, to)).is_some() && self.corrupted_next.remove(&(from, to)) {
            return self.corrupt((from, to), &message, scheduler, hosts, recorder);
        }
        match self.network.send(scheduler.now(), (from, to), message) {
            Sent::Lost => {}
            Sent::OnLane(due) => scheduler.at(due.at, Action::Deliver(due)),
            Sent::Loose(copies) => {
                for (at, message) in copies {
                    scheduler.at(at, Action::Arrive { to, from, message: Box::new(message) });
                }
            }
        }
        if self.network.overflows((from, to)) {
            recorder.coverage().count("queue overflows");
            self.sever(pair(from, to), None, scheduler, hosts, recorder);
        }
        Ok(())
    }

    pub(super) fn deliver(&mut self, due: Due, scheduler: &mut Scheduler, hosts: &mut Hosts, recorder: &mut Recorder) {
        let (from, to) = due.direction;
        for message in self.network.arrived(scheduler.now(), due) {
            self.arrive(to, from, message, scheduler, hosts, recorder);
        }
    }

    /// The generation of the open connection to `peer`, if the process of `id` does not know of it yet.
    fn unknown_connection(&self, id: NodeId, peer: NodeId, hosts: &Hosts) -> Option<u64> {
        let process = hosts[&id].process.as_ref()?;
        self.network.generation_of(pair(id, peer)).filter(|current| process.links.get(&peer) != Some(current))
    }

    pub(super) fn arrive(
        &mut self,
        to: NodeId,
        from: NodeId,
        message: PeerMessage,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        recorder: &mut Recorder,
    ) {
        if let Some(generation) = self.unknown_connection(to, from, hosts)
            && let Some(process) = &mut hosts.host(to).process
        {
            process.early.push((from, generation, message));
            recorder.coverage().count("messages buffered during a handshake");
        } else if hosts.host(to).post(Event::Peer { from, message }) {
            hosts.wake(to, scheduler);
        }
    }

    /// Schedules a connection attempt, unless the pair is connected or an attempt is already scheduled.
    pub(super) fn schedule_attempt(&mut self, pair: Pair, scheduler: &mut Scheduler) {
        if self.network.generation_of(pair).is_none() && self.attempts.insert(pair) {
            let at = self.network.next_attempt(scheduler.now(), pair);
            scheduler.at(at, Action::Attempt(pair));
        }
    }

    pub(super) fn attempt(
        &mut self,
        pair: Pair,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        recorder: &mut Recorder,
    ) -> Attempted {
        self.attempts.remove(&pair);
        let alive = |id: NodeId| hosts[&id].process.is_some();
        // At least one member must list the other as a peer. A change of the peer list schedules a new attempt.
        let wanted = (hosts.knows(pair.0, pair.1), hosts.knows(pair.1, pair.0));
        if wanted == (false, false) {
            return Attempted::Handled;
        }
        if wanted != (true, true) && alive(pair.0) && alive(pair.1) {
            let (from, to) = if wanted.0 { pair } else { (pair.1, pair.0) };
            match hosts.classify_peer(to, from) {
                PeerKind::Newer => recorder.coverage().count("connections from a member that is not listed yet"),
                kind => {
                    self.reject_connection((from, to), kind, scheduler, hosts, recorder);
                    return Attempted::Handled;
                }
            }
        }
        if alive(pair.0)
            && alive(pair.1)
            && !(self.understands(pair.0, pair.1, hosts) && self.understands(pair.1, pair.0, hosts))
        {
            return Attempted::VersionMismatch;
        }
        let reachable = [pair.0, pair.1].iter().all(|id| alive(*id) && hosts[id].paused.is_none());
        let connected = if reachable { self.network.connect(scheduler.now(), pair) } else { None };
        let Some(generation) = connected else {
            self.schedule_attempt(pair, scheduler);
            return Attempted::Handled;
        };
        recorder.coverage().count("connections made");
        for (id, peer) in [(pair.0, pair.1), (pair.1, pair.0)] {
            let longest = if scheduler.rng().percent(LEARNS_LATE.0) { LEARNS_LATE.1 } else { 2 * MILLISECOND };
            let wait = scheduler.rng().below(longest);
            hosts.report_connection(id, peer, generation, true, wait, scheduler);
        }
        Attempted::Handled
    }

    /// Whether the program of `id` supports the feature level that `other` uses.
    fn understands(&self, id: NodeId, other: NodeId, hosts: &Hosts) -> bool {
        let process = hosts[&other].process.as_ref();
        let level = process.and_then(|process| process.peers.as_ref()).map(|peers| &peers.level);
        level.is_none_or(|level| level.check(&hosts[&id].release(&self.protocols)).is_ok())
    }

    /// Rejects a connection from a member that was removed or is not added yet. A removed member learns of its removal.
    fn reject_connection(
        &mut self,
        (from, to): Direction,
        kind: PeerKind,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        recorder: &mut Recorder,
    ) {
        let open =
            [(from, to), (to, from)].into_iter().all(|direction| self.network.blocked_since(direction).is_none());
        let awake = [from, to].iter().all(|id| hosts[id].paused.is_none());
        if open && awake && kind == PeerKind::Removed {
            recorder.coverage().count("members notified of their removal");
            hosts.host(from).post(Event::Removed { by: to });
            hosts.wake(from, scheduler);
        }
        self.schedule_attempt(pair(from, to), scheduler);
    }

    /// Reports an opened or closed connection to a process. An opened connection delivers its buffered messages.
    pub(super) fn learn(
        &mut self,
        id: NodeId,
        incarnation: u64,
        peer: NodeId,
        generation: u64,
        is_open: bool,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        recorder: &mut Recorder,
    ) {
        let current = self.network.generation_of(pair(id, peer));
        if is_open && current == Some(generation) && !self.understands(peer, id, hosts) {
            // The feature level rose during the handshake.
            return self.sever(pair(id, peer), None, scheduler, hosts, recorder);
        }
        let release = hosts[&peer].release(&self.protocols);
        let host = hosts.host(id);
        let Some(process) = host.process.as_mut().filter(|_| host.incarnation == incarnation) else { return };
        let known = process.links.get(&peer).copied();
        let early = process.early.extract_if(.., |(from, number, _)| *from == peer && *number == generation);
        let early: Vec<Event> = early.map(|(from, _, message)| Event::Peer { from, message }).collect();
        if is_open && current == Some(generation) {
            // The peer reconnected before this process noticed the loss of the old connection.
            if known.is_some() {
                process.inbox.push(Event::ConnectionLost(peer));
            }
            process.links.insert(peer, generation);
            process.inbox.push(Event::PeerRelease { peer, release });
            process.inbox.push(Event::Connected(peer));
            process.inbox.extend(early);
            hosts.wake(id, scheduler);
        } else if !is_open && known == Some(generation) {
            process.links.remove(&peer);
            process.inbox.push(Event::ConnectionLost(peer));
            hosts.wake(id, scheduler);
        }
    }

    /// Breaks a connection. Both ends notice soon, except for `late`, which notices only by its timeout.
    fn sever(
        &mut self,
        pair: Pair,
        late: Option<NodeId>,
        scheduler: &mut Scheduler,
        hosts: &Hosts,
        recorder: &mut Recorder,
    ) {
        let Some(generation) = self.network.generation_of(pair) else { return };
        self.network.break_connection(pair, None);
        recorder.coverage().count("connections broken");
        for (id, peer) in [(pair.0, pair.1), (pair.1, pair.0)] {
            let soon = scheduler.rng().below(2 * MILLISECOND);
            let wait = if late == Some(id) { SILENCE_MAX + soon } else { soon };
            hosts.report_connection(id, peer, generation, false, wait, scheduler);
        }
        self.schedule_attempt(pair, scheduler);
    }

    /// Breaks all connections of a process that has ended. Some of its last messages still arrive.
    pub(super) fn disconnect_all(&mut self, id: NodeId, death: Death, scheduler: &mut Scheduler, hosts: &Hosts) {
        for peer in hosts.ids().into_iter().filter(|&peer| peer != id) {
            let ends = pair(id, peer);
            let Some(generation) = self.network.generation_of(ends) else { continue };
            let cut_off = self.network.blocked_since((id, peer)).is_some();
            let mut noticed = scheduler.now() + self.network.normal().delay + scheduler.rng().below(MILLISECOND);
            for (at, to, message) in self.network.break_connection(ends, Some(id)) {
                noticed = noticed.max(at);
                scheduler.at(at, Action::Arrive { to, from: id, message: Box::new(message) });
            }
            if death == Death::PowerLost || cut_off {
                noticed = scheduler.now() + SILENCE_MAX + scheduler.rng().below(MILLISECOND);
            }
            hosts.report_connection(peer, id, generation, false, noticed - scheduler.now(), scheduler);
            self.schedule_attempt(ends, scheduler);
        }
    }

    /// Blocks a direction, and schedules the receiver's timeout.
    fn block(&mut self, direction: Direction, scheduler: &mut Scheduler) {
        self.network.block(scheduler.now(), direction);
        if let Some(since) = self.network.blocked_since(direction) {
            scheduler.after(SILENCE_MAX, Action::Silent { direction, since });
        }
    }

    /// Takes one block off a direction.
    pub(super) fn unblock(&mut self, direction: Direction, scheduler: &mut Scheduler) {
        for due in self.network.unblock(scheduler.now(), direction) {
            scheduler.at(due.at, Action::Deliver(due));
        }
    }

    /// Closes a connection at the receiver's timeout, if the block or the sender's pause has lasted since `since`.
    pub(super) fn silent(
        &mut self,
        direction: Direction,
        since: u64,
        scheduler: &mut Scheduler,
        hosts: &Hosts,
        recorder: &mut Recorder,
    ) {
        let blocked = self.network.blocked_since(direction) == Some(since);
        let paused = hosts[&direction.0].paused == Some(since);
        if blocked || paused {
            recorder.coverage().count("connections that timed out");
            self.sever(pair(direction.0, direction.1), None, scheduler, hosts, recorder);
        }
    }

    /// Adds the links between a new host and the others.
    pub(super) fn add_host(&mut self, id: NodeId, others: &[NodeId]) {
        self.network.add(id, others);
    }

    /// Opens and closes a process's connections to match its new peer list.
    pub(super) fn follow_peers(
        &mut self,
        id: NodeId,
        peers: Peers,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        recorder: &mut Recorder,
    ) {
        let Some(process) = &mut hosts.host(id).process else { return };
        process.peers = Some(peers);
        for peer in hosts.ids().into_iter().filter(|&peer| peer != id) {
            let ends = pair(id, peer);
            if hosts.knows(id, peer) {
                self.schedule_attempt(ends, scheduler);
            } else if hosts.classify_peer(id, peer) != PeerKind::Newer {
                self.sever(ends, None, scheduler, hosts, recorder);
            }
        }
    }
}
