//! Network faults: latency, lost and corrupted messages, resets and partitions.

use node::{NodeId, PeerMessage, decode_frame, encode_frame};

use super::Links;
use crate::clock::{MILLISECOND, SECOND};
use crate::fault::Fault;
use crate::invariants::{Invariant, Observer, Verdict, ensure};
use crate::network::{Conditions, Direction, LinkFaults, pair};
use crate::world::action::{Action, FaultStep, FaultUndo};
use crate::world::hosts::Hosts;
use crate::world::recorder::Recorder;
use crate::world::scheduler::Scheduler;

/// The frame size limit in bytes. No simulated frame reaches it.
const FRAME_MAX: usize = 16 << 20;

impl Links {
    /// Flips bits in a message's frame, checks that the decoder rejects it, and breaks the connection.
    pub(super) fn corrupt(
        &mut self,
        direction: Direction,
        message: &PeerMessage,
        scheduler: &mut Scheduler,
        hosts: &Hosts,
        recorder: &mut Recorder,
    ) -> Verdict {
        let mut bytes = encode_frame(message).concat();
        for _ in 0..scheduler.rng().between(1, 3) {
            let at = scheduler.rng().position(bytes.len());
            bytes[at] ^= 1 << scheduler.rng().below(8);
        }
        let mut received = bytes[..].into();
        let taken = decode_frame(&mut received, FRAME_MAX);
        // Two flips can cancel each other. If the length field grew, the decoder waits for more bytes.
        let refused = match &taken {
            Ok(Some(taken)) => taken == message,
            Ok(None) | Err(_) => true,
        };
        ensure(refused, Invariant::CorruptedFramesAreRejected, || {
            format!("{message:?} was decoded as {taken:?} after its frame was corrupted")
        })?;
        recorder.coverage().count("corrupted frames refused");
        self.sever(pair(direction.0, direction.1), None, scheduler, hosts, recorder);
        Ok(())
    }

    /// Ends all network faults.
    pub(in crate::world) fn repair_all(&mut self, scheduler: &mut Scheduler, hosts: &Hosts, recorder: &mut Recorder) {
        self.corrupted_next.clear();
        self.repair_stalled_links(scheduler, hosts, recorder);
        for due in self.network.end_faults(scheduler.now()) {
            scheduler.at(due.at, Action::Deliver(due));
        }
    }

    /// Gives these directions their normal latency and reliability again.
    pub(in crate::world) fn restore_conditions(&mut self, directions: Vec<Direction>) {
        let normal = self.network.normal();
        directions.into_iter().for_each(|direction| *self.network.conditions(direction) = normal);
    }

    /// Marks a random direction, whose next message is corrupted.
    pub(in crate::world) fn corrupt_next_message(&mut self, scheduler: &mut Scheduler) {
        self.corrupted_next.extend(scheduler.rng().pick(&self.network.directions()));
    }

    /// Both directions of a random connection.
    fn any_link(&mut self, scheduler: &mut Scheduler) -> Vec<Direction> {
        let pairs = self.network.pairs();
        let (one, other) = scheduler.rng().pick(&pairs).expect("there are at least two members");
        vec![(one, other), (other, one)]
    }

    pub(in crate::world) fn degrade(&mut self, fault: Fault, scheduler: &mut Scheduler) {
        let normal = self.network.normal();
        let rng = scheduler.rng();
        let wait = rng.magnitude(5 * MILLISECOND, 400 * MILLISECOND);
        let worse = match fault {
            Fault::Delay => Conditions { delay: normal.delay + wait, ..normal },
            Fault::Jitter => Conditions { jitter: normal.jitter + wait, ..normal },
            Fault::SlowLink => Conditions { bandwidth: Some(rng.magnitude(2_000, 200_000)), ..normal },
            Fault::SlowBulk => Conditions { lane_delay: [0, wait], ..normal },
            _ => Conditions { lane_delay: [wait, 0], ..normal },
        };
        let directions = if rng.percent(30) { self.network.directions() } else { self.any_link(scheduler) };
        for &direction in &directions {
            *self.network.conditions(direction) = worse;
        }
        let span = scheduler.fault_duration();
        scheduler.end_fault_after(span, FaultUndo::Conditions(directions));
    }

    /// Makes all open connections drop, duplicate, reorder or replay Raft messages, for a random time.
    pub(in crate::world) fn turn_harsh(&mut self, fault: Fault, scheduler: &mut Scheduler) {
        let share = scheduler.rng().magnitude(5, 300);
        let directions = self.network.directions();
        for &direction in &directions {
            let harsh = self.network.conditions(direction).harsh.get_or_insert_default();
            match fault {
                Fault::Drop => harsh.drop = share,
                Fault::Double => harsh.double = share,
                Fault::Reorder => harsh.reorder = share,
                _ => *harsh = LinkFaults { replay: share / 5, ..*harsh },
            }
        }
        let span = scheduler.fault_duration();
        scheduler.end_fault_after(span, FaultUndo::Conditions(directions));
    }

    pub(in crate::world) fn break_connections(
        &mut self,
        fault: Fault,
        scheduler: &mut Scheduler,
        hosts: &Hosts,
        recorder: &mut Recorder,
    ) {
        let directions = self.any_link(scheduler);
        let (one, other) = directions[0];
        match fault {
            Fault::Reset => self.sever(pair(one, other), None, scheduler, hosts, recorder),
            Fault::HalfOpen => {
                let late = if scheduler.rng().percent(50) { one } else { other };
                self.sever(pair(one, other), Some(late), scheduler, hosts, recorder);
            }
            Fault::ResetAll => {
                self.network.pairs().into_iter().for_each(|pair| self.sever(pair, None, scheduler, hosts, recorder));
            }
            _ => {
                let until = scheduler.now() + scheduler.fault_duration();
                self.network.refuse(pair(one, other), until);
                self.sever(pair(one, other), None, scheduler, hosts, recorder);
            }
        }
    }

    pub(in crate::world) fn partition(
        &mut self,
        fault: Fault,
        scheduler: &mut Scheduler,
        hosts: &Hosts,
        observer: &Observer,
        recorder: &mut Recorder,
    ) {
        let ids = hosts.ids();
        if ids.len() < 2 {
            // All other members were removed.
            return;
        }
        let directions = self.network.directions();
        let one = match fault {
            Fault::IsolateLeader | Fault::MuteLeader => hosts.leader_or_random_host(scheduler, observer),
            _ => hosts.random_host(scheduler),
        };
        let mut order = ids.clone();
        scheduler.rng().shuffle(&mut order);
        // Each side has at least one member.
        let cut = scheduler.rng().between(1, (ids.len() as u64 - 1).max(1));
        let side: Vec<NodeId> = order.into_iter().zip(0..cut).map(|(id, _)| id).collect();
        let across = |direction: &Direction| side.contains(&direction.0) != side.contains(&direction.1);
        let blocked: Vec<Direction> = match fault {
            Fault::Isolate | Fault::IsolateLeader => {
                directions.into_iter().filter(|direction| direction.0 == one || direction.1 == one).collect()
            }
            Fault::Deaf => directions.into_iter().filter(|direction| direction.1 == one).collect(),
            Fault::Mute | Fault::MuteLeader => directions.into_iter().filter(|direction| direction.0 == one).collect(),
            Fault::Split => directions.into_iter().filter(across).collect(),
            Fault::Bridge => directions
                .into_iter()
                .filter(|direction| across(direction) && direction.0 != one && direction.1 != one)
                .collect(),
            Fault::OneWay => scheduler.rng().pick(&directions).into_iter().collect(),
            Fault::Partial => self.any_link(scheduler),
            _ => directions,
        };
        let reset = scheduler.rng().percent(30);
        let span = scheduler.fault_duration();
        if reset {
            for &(from, to) in &blocked {
                self.sever(pair(from, to), None, scheduler, hosts, recorder);
            }
        }
        self.block_for(blocked, span, scheduler);
    }

    pub(in crate::world) fn block_for(
        &mut self,
        directions: Vec<Direction>,
        nanoseconds: u64,
        scheduler: &mut Scheduler,
    ) {
        directions.iter().for_each(|&direction| self.block(direction, scheduler));
        scheduler.end_fault_after(nanoseconds, FaultUndo::Blocks(directions));
    }

    pub(in crate::world) fn flap(&mut self, scheduler: &mut Scheduler) {
        let directions = if scheduler.rng().percent(20) { self.network.directions() } else { self.any_link(scheduler) };
        let mut at = 0;
        for _ in 0..scheduler.rng().between(3, 20) {
            let closed = scheduler.rng().magnitude(10 * MILLISECOND, SECOND);
            scheduler.schedule_fault_step(at, FaultStep::Block(directions.clone(), closed));
            at += closed + scheduler.rng().magnitude(10 * MILLISECOND, SECOND);
        }
    }
}
