//! Network faults: latency, lost and corrupted messages, resets and partitions.

use node::{NodeId, PeerMessage, decode_frame, encode_frame};

use super::Links;
use crate::clock::{MILLISECOND, SECOND};
use crate::fault::Fault;
use crate::invariants::{Invariant, Observer, Verdict, ensure};
use crate::network::{Conditions, Direction, LinkFaults, pair};
use crate::world::action::{Action, FaultUndo, Strike};
use crate::world::hosts::Hosts;
use crate::world::recorder::Recorder;
use crate::world::scheduler::Scheduler;

/// The longest frame that is taken from a peer, in bytes: more than any here.
const FRAME_MAX: usize = 16 << 20;

impl Links {
    /// A bit of a message changes on the wire. The frame's checksum must show it, and the connection is given up.
    pub(super) fn corrupt(
        &mut self,
        way: Direction,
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
        // Bits may be flipped back, and then nothing has changed. A length that grew waits for what follows, which is
        // then no frame.
        let refused = match &taken {
            Ok(Some(taken)) => taken == message,
            Ok(None) | Err(_) => true,
        };
        ensure(refused, Invariant::CorruptedBytesAreRefused, || {
            format!("{message:?} was taken for {taken:?} after bits of it had changed")
        })?;
        recorder.coverage().count("corrupted frames refused");
        self.sever(pair(way.0, way.1), None, scheduler, hosts, recorder);
        Ok(())
    }

    /// Ends all network faults.
    pub(in crate::world) fn repair_all(&mut self, scheduler: &mut Scheduler, hosts: &Hosts, recorder: &mut Recorder) {
        self.corrupted_next.clear();
        self.heal_stalled_links(scheduler, hosts, recorder);
        for due in self.network.heal(scheduler.now()) {
            scheduler.at(due.at, Action::Deliver(due));
        }
    }

    /// Gives these directions their normal latency and reliability again.
    pub(in crate::world) fn restore_conditions(&mut self, ways: Vec<Direction>) {
        let normal = self.network.normal();
        ways.into_iter().for_each(|way| *self.network.conditions(way) = normal);
    }

    /// Marks a random direction, whose next message is corrupted.
    pub(in crate::world) fn corrupt_next_message(&mut self, scheduler: &mut Scheduler) {
        self.corrupted_next.extend(scheduler.rng().pick(&self.network.directions()));
    }

    /// Two ways or more, both directions of one connection.
    fn any_link(&mut self, scheduler: &mut Scheduler) -> Vec<Direction> {
        let pairs = self.network.pairs();
        let (one, other) = scheduler.rng().pick(&pairs).expect("there are at least two members");
        vec![(one, other), (other, one)]
    }

    pub(in crate::world) fn degrade(&mut self, fault: Fault, scheduler: &mut Scheduler) {
        let normal = self.network.normal();
        let chance = scheduler.rng();
        let wait = chance.magnitude(5 * MILLISECOND, 400 * MILLISECOND);
        let worse = match fault {
            Fault::Delay => Conditions { delay: normal.delay + wait, ..normal },
            Fault::Jitter => Conditions { jitter: normal.jitter + wait, ..normal },
            Fault::SlowLink => Conditions { bandwidth: Some(chance.magnitude(2_000, 200_000)), ..normal },
            Fault::SlowBulk => Conditions { lane_delay: [0, wait], ..normal },
            _ => Conditions { lane_delay: [wait, 0], ..normal },
        };
        let ways = if chance.percent(30) { self.network.directions() } else { self.any_link(scheduler) };
        for &way in &ways {
            *self.network.conditions(way) = worse;
        }
        let span = scheduler.fault_duration();
        scheduler.until(span, FaultUndo::Conditions(ways));
    }

    pub(in crate::world) fn turn_harsh(&mut self, fault: Fault, scheduler: &mut Scheduler) {
        let share = scheduler.rng().magnitude(5, 300);
        let ways = self.network.directions();
        for &way in &ways {
            let harsh = self.network.conditions(way).harsh.get_or_insert_default();
            match fault {
                Fault::Drop => harsh.drop = share,
                Fault::Double => harsh.double = share,
                Fault::Reorder => harsh.reorder = share,
                _ => *harsh = LinkFaults { replay: share / 5, ..*harsh },
            }
        }
        let span = scheduler.fault_duration();
        scheduler.until(span, FaultUndo::Conditions(ways));
    }

    pub(in crate::world) fn break_connections(
        &mut self,
        fault: Fault,
        scheduler: &mut Scheduler,
        hosts: &Hosts,
        recorder: &mut Recorder,
    ) {
        let ways = self.any_link(scheduler);
        let (one, other) = ways[0];
        match fault {
            Fault::Reset => self.sever(pair(one, other), None, scheduler, hosts, recorder),
            Fault::HalfOpen => {
                let late = if scheduler.rng().percent(50) { one } else { other };
                self.sever(pair(one, other), Some(late), scheduler, hosts, recorder);
            }
            Fault::ResetAll => {
                self.network.pairs().into_iter().for_each(|pair| self.sever(pair, None, scheduler, hosts, recorder))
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
            // All others were removed: there is nobody to be parted from.
            return;
        }
        let ways = self.network.directions();
        let one = match fault {
            Fault::IsolateLeader | Fault::MuteLeader => hosts.leader_or_anybody(scheduler, observer),
            _ => hosts.anybody(scheduler),
        };
        let mut order = ids.clone();
        scheduler.rng().shuffle(&mut order);
        // Who is alone is cut off from nobody.
        let cut = scheduler.rng().between(1, (ids.len() as u64 - 1).max(1));
        let side: Vec<NodeId> = order.into_iter().zip(0..cut).map(|(id, _)| id).collect();
        let across = |way: &Direction| side.contains(&way.0) != side.contains(&way.1);
        let blocked: Vec<Direction> = match fault {
            Fault::Isolate | Fault::IsolateLeader => {
                ways.into_iter().filter(|way| way.0 == one || way.1 == one).collect()
            }
            Fault::Deaf => ways.into_iter().filter(|way| way.1 == one).collect(),
            Fault::Mute | Fault::MuteLeader => ways.into_iter().filter(|way| way.0 == one).collect(),
            Fault::Split => ways.into_iter().filter(across).collect(),
            Fault::Bridge => ways.into_iter().filter(|way| across(way) && way.0 != one && way.1 != one).collect(),
            Fault::OneWay => scheduler.rng().pick(&ways).into_iter().collect(),
            Fault::Partial => self.any_link(scheduler),
            _ => ways,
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

    pub(in crate::world) fn block_for(&mut self, ways: Vec<Direction>, nanoseconds: u64, scheduler: &mut Scheduler) {
        ways.iter().for_each(|&way| self.block(way, scheduler));
        scheduler.until(nanoseconds, FaultUndo::Blocks(ways));
    }

    pub(in crate::world) fn flap(&mut self, scheduler: &mut Scheduler) {
        let ways = if scheduler.rng().percent(20) { self.network.directions() } else { self.any_link(scheduler) };
        let mut at = 0;
        for _ in 0..scheduler.rng().between(3, 20) {
            let closed = scheduler.rng().magnitude(10 * MILLISECOND, SECOND);
            scheduler.after_fault(at, Strike::Block(ways.clone(), closed));
            at += closed + scheduler.rng().magnitude(10 * MILLISECOND, SECOND);
        }
    }
}
