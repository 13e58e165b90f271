//! Connections between pods.

use std::collections::VecDeque;

use member::release::{NEWEST_VERSION, Release};
use node::{Event, NodeId, PeerMessage, id_of};

use super::World;
use super::pods::{Pod, Process, protocols};
use crate::handshake::{Greeting, Receiver, Refusal};

/// One direction of a connection. Two pods are connected while both directions exist.
#[derive(Default)]
pub(super) struct Link {
    messages: VecDeque<(u64, PeerMessage)>,
    /// If the link is cut: the time at which both ends notice.
    ends_at: Option<u64>,
}

impl Link {
    pub(super) fn is_intact(&self) -> bool {
        self.ends_at.is_none()
    }
}

impl Process {
    fn all_peers(&self) -> impl Iterator<Item = NodeId> {
        self.peers.list.iter().map(|member| member.id).chain(self.guests.iter().copied())
    }
}

impl World {
    pub(super) fn cut(&mut self, one: usize, other: usize, until: u64) {
        self.cuts.insert((one.min(other), one.max(other)), until);
        let noticed = until.min(self.now + 4000);
        for direction in [(one, other), (other, one)] {
            if let Some(link) = self.links.get_mut(&direction) {
                link.messages.clear();
                link.ends_at.get_or_insert(noticed);
            }
        }
    }

    pub(super) fn sever(&mut self, one: usize, other: usize) {
        for (pod, peer) in [(one, other), (other, one)] {
            self.links.remove(&(pod, peer));
            let number = self.pods[peer].volume.number;
            let Some(process) = &mut self.pods[pod].process else { continue };
            if process.connected.get(&number) == Some(&peer) {
                process.connected.remove(&number);
                self.post(pod, Event::ConnectionLost(number));
            }
        }
    }

    pub(super) fn send(&mut self, pod: usize, to: NodeId, message: PeerMessage) {
        let peer = self.pods[pod].process.as_ref().and_then(|process| process.connected.get(&to));
        if let Some(link) = peer.and_then(|peer| self.links.get_mut(&(pod, *peer))).filter(|link| link.is_intact()) {
            link.messages.push_back((self.now + self.rng.below(20), message));
        }
    }

    pub(super) fn carry_messages(&mut self) {
        let mut arrived = Vec::new();
        let mut ended = Vec::new();
        for (&(from, to), link) in &mut self.links {
            ended.extend(link.ends_at.filter(|end| *end <= self.now).map(|_| (from, to)));
            let due = link.messages.iter().take_while(|(time, _)| *time <= self.now).count();
            let from = self.pods[from].volume.number;
            arrived.extend(link.messages.drain(..due).map(|(_, message)| (to, Event::Peer { from, message })));
        }
        arrived.into_iter().for_each(|(to, event)| self.post(to, event));
        ended.into_iter().for_each(|(from, to)| self.sever(from, to));
    }

    /// Now and then a process dials its peers, and closes the connections to former ones.
    pub(super) fn dial_peers(&mut self, pod: usize) {
        let Some(process) = self.pods[pod].process.as_ref().filter(|_| self.rng.percent(15)) else { return };
        let own = self.pods[pod].volume.number;
        let peers: Vec<NodeId> = process.all_peers().filter(|peer| *peer != own).collect();
        let missing: Vec<NodeId> = peers.iter().copied().filter(|peer| !process.connected.contains_key(peer)).collect();
        let is_former = |other: &usize| {
            self.links.contains_key(&(pod, *other)) && !peers.contains(&self.pods[*other].volume.number)
        };
        let former: Vec<usize> = (0..self.pods.len()).filter(is_former).collect();
        former.into_iter().for_each(|other| self.sever(pod, other));
        if let Some(peer) = self.rng.pick(&missing) {
            self.dial(pod, peer);
        }
    }

    fn dial(&mut self, pod: usize, peer: NodeId) {
        let other = self.pod_of(id_of(peer));
        let is_cut = self.cuts.get(&(pod.min(other), pod.max(other))).is_some_and(|until| *until > self.now);
        let is_there = self.pods[other].process.is_some() && self.pods[other].paused_until <= self.now;
        if is_cut || !is_there {
            return self.post(pod, Event::DialFailed { peer, refusal: None });
        }
        let Err(refusal) = self.admit(pod, other, peer) else { return self.link(pod, other) };
        refusal.events(peer).into_iter().for_each(|event| self.post(pod, event));
        match refusal {
            Refusal::OtherFolder => {
                let has_data =
                    self.pods[pod].process.as_ref().is_some_and(|process| process.member.join_request().is_none());
                if has_data && self.pods[pod].is_wanted {
                    // The pod could reach only a leader that never saw the lost folder. The manual leaves this case to
                    // an operator.
                    self.count("folders emptied by an operator");
                    self.lose_volume(self.pods[pod].id);
                }
            }
            Refusal::OtherEnsemble => {
                // A first leader crashed before it replicated its founding entry. An operator must empty this folder
                // too.
                let is_lost = |process: &Process| ![0, process.peers.ensemble_id].contains(&self.members.ensemble_id);
                if self.pods[pod].process.as_ref().is_some_and(is_lost) {
                    self.count("lost foundings emptied by an operator");
                    self.lose_volume(self.pods[pod].id);
                }
            }
            Refusal::Removed | Refusal::Other => {}
        }
    }

    /// Runs the handshake of `pod` with `other`, where `pod` expects the member number `to`.
    fn admit(&mut self, pod: usize, other: usize, to: NodeId) -> Result<(), Refusal> {
        let Pod { volume, process, .. } = &self.pods[pod];
        let ensemble_id = process.as_ref().map_or(0, |process| process.peers.ensemble_id);
        let greeting = Greeting { from: volume.number, folder: volume.folder, ensemble_id, to };
        let Pod { volume, process: Some(Process { peers, guests, inbox, .. }), .. } = &mut self.pods[other] else {
            return Err(Refusal::Other);
        };
        Receiver { number: volume.number, peers, guests, known: &mut volume.known, inbox }.admit(greeting)
    }

    fn link(&mut self, pod: usize, other: usize) {
        self.links.entry((pod, other)).or_default();
        if !self.links.contains_key(&(other, pod)) {
            return;
        }
        for (end, far) in [(pod, other), (other, pod)] {
            let peer = self.pods[far].volume.number;
            if let Some(process) = &mut self.pods[end].process {
                process.connected.insert(peer, far);
            }
            self.post(end, Event::PeerRelease { peer, release: Release::own(&protocols(), NEWEST_VERSION) });
            self.post(end, Event::Connected(peer));
        }
    }
}
