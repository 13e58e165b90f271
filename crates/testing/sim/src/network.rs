//! The simulated network between members. It has no clock: it returns arrival times, and the caller schedules them.
//!
//! A connection models two TCP connections, called *lanes*: one for control messages and one for bulk data. A lane
//! never loses, duplicates or reorders a message. A blocked direction holds messages until it is unblocked, and loses
//! them if the connection breaks. A *harsh* direction drops these guarantees for Raft messages, which must tolerate
//! that.

use std::collections::{BTreeMap, VecDeque};

use node::{LeaderRequest, NodeId, PeerMessage};
use raft::{Entry, Lane, Message};

use crate::clock::{MICROSECOND, MILLISECOND, SECOND};
use crate::rng::Rng;

/// Both lanes.
pub const LANES: [Lane; 2] = [Lane::Control, Lane::Bulk];
/// After a block is lifted, the time until TCP retransmits, in nanoseconds.
const RETRANSMISSION: u64 = 5 * MILLISECOND;

/// A connection, by the lower and the higher of its ends.
pub type Pair = (NodeId, NodeId);
/// A direction: from, to.
pub type Direction = (NodeId, NodeId);

/// The connection between two members.
pub fn pair(one: NodeId, other: NodeId) -> Pair {
    (one.min(other), one.max(other))
}

/// A scheduled arrival of messages on a lane.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Due {
    /// The arrival time, in simulated nanoseconds.
    pub at: u64,
    /// The direction.
    pub direction: Direction,
    /// The lane.
    pub lane: Lane,
    /// The number of the connection that carries the messages.
    pub generation: u64,
}

/// The result of sending a message.
pub enum Sent {
    /// There is no connection, or the message was dropped.
    Lost,
    /// The message is queued on its lane.
    OnLane(Due),
    /// The message bypasses its lane. Holds one or more copies, each with its arrival time.
    Loose(Vec<(u64, PeerMessage)>),
}

/// The current latency, bandwidth and reliability of a direction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Conditions {
    /// The least time a message takes, in nanoseconds.
    pub delay: u64,
    /// The longest random extra delay, in nanoseconds.
    pub jitter: u64,
    /// The fixed extra delay of each lane, in nanoseconds.
    pub lane_delay: [u64; 2],
    /// The limit in bytes per second, if there is one.
    pub bandwidth: Option<u64>,
    /// The fault rates for Raft messages, if the direction is harsh.
    pub harsh: Option<LinkFaults>,
}

/// The fault rates of a harsh direction, per thousand messages.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct LinkFaults {
    /// Dropped.
    pub drop: u64,
    /// Delivered twice.
    pub double: u64,
    /// Delivered out of order.
    pub reorder: u64,
    /// Delivered again many seconds later, even on a later connection.
    pub replay: u64,
}

struct OneWay {
    conditions: Conditions,
    /// The number of faults that block this direction.
    blocks: u32,
    blocked_since: u64,
    lanes: [Queue; 2],
}

#[derive(Default)]
struct Queue {
    flying: VecDeque<(u64, PeerMessage)>,
    last_arrival: u64,
    bytes: u64,
}

#[derive(Clone, Copy, Debug, Default)]
struct Connection {
    generation: u64,
    up: bool,
    refused_until: u64,
    /// The backoff before the next connection attempt, in nanoseconds.
    pause: u64,
}

/// All directions and connections of an ensemble.
pub struct Network {
    directions: BTreeMap<Direction, OneWay>,
    connections: BTreeMap<Pair, Connection>,
    normal: Conditions,
    rng: Rng,
    /// A lane that holds more bytes than this loses its connection.
    queue_bytes: u64,
    lossy: bool,
}

impl Network {
    /// The first pause between two attempts to connect, and the longest, in nanoseconds.
    const PAUSES: (u64, u64) = (10 * MILLISECOND, 500 * MILLISECOND);

    /// A network without connections.
    #[must_use]
    pub fn new(members: &[NodeId], normal: Conditions, queue_bytes: u64, rng: Rng) -> Network {
        let mut network = Network {
            directions: BTreeMap::new(),
            connections: BTreeMap::new(),
            normal,
            rng,
            queue_bytes,
            lossy: false,
        };
        for (place, &member) in members.iter().enumerate() {
            network.add(member, &members[..place]);
        }
        network
    }

    /// Adds a machine, with a link to each of `others`.
    pub fn add(&mut self, member: NodeId, others: &[NodeId]) {
        for &other in others {
            for direction in [(member, other), (other, member)] {
                let lanes = Default::default();
                self.directions
                    .insert(direction, OneWay { conditions: self.normal, blocks: 0, blocked_since: 0, lanes });
            }
            self.connections.entry(pair(member, other)).or_default();
        }
    }

    /// Makes lanes lose messages, for `Sabotage::LossyLanes`.
    pub fn sabotage_lanes(&mut self) {
        self.lossy = true;
    }

    /// Every direction.
    #[must_use]
    pub fn directions(&self) -> Vec<Direction> {
        self.directions.keys().copied().collect()
    }

    /// Every pair of machines, connected or not.
    #[must_use]
    pub fn pairs(&self) -> Vec<Pair> {
        self.connections.keys().copied().collect()
    }

    /// The current conditions of a direction.
    pub fn conditions(&mut self, direction: Direction) -> &mut Conditions {
        &mut self.direction(direction).conditions
    }

    /// The conditions of a direction without a fault.
    #[must_use]
    pub fn normal(&self) -> Conditions {
        self.normal
    }

    /// The number of the pair's connection, if it is open. Each reconnect raises the number.
    #[must_use]
    pub fn generation_of(&self, pair: Pair) -> Option<u64> {
        let connection = &self.connections[&pair];
        connection.up.then_some(connection.generation)
    }

    /// Takes a message from its sender.
    pub fn send(&mut self, now: u64, direction: Direction, message: PeerMessage) -> Sent {
        let connection = self.connections[&pair(direction.0, direction.1)];
        if !connection.up {
            return Sent::Lost;
        }
        let conditions = self.directions[&direction].conditions;
        if let (Some(harsh), PeerMessage::Raft(_)) = (conditions.harsh, &message)
            && let Some(sent) = self.send_harshly(now, &conditions, harsh, &message)
        {
            return sent;
        }
        if self.lossy && self.rng.per_mille(20) {
            return Sent::Lost;
        }
        let lane = message.lane();
        let arrival = now + self.travel_time(&conditions, lane);
        let on_wire = conditions.bandwidth.map_or(0, |bandwidth| size(&message) * SECOND / bandwidth.max(1));
        let queue = &mut self.direction(direction).lanes[lane as usize];
        queue.last_arrival = arrival.max(queue.last_arrival + MICROSECOND) + on_wire;
        queue.bytes += size(&message);
        let at = queue.last_arrival;
        queue.flying.push_back((at, message));
        Sent::OnLane(Due { at, direction, lane, generation: connection.generation })
    }

    /// Whether the lanes of a direction hold more than a sender may keep for a peer.
    #[must_use]
    pub fn overflows(&self, direction: Direction) -> bool {
        self.directions[&direction].lanes.iter().any(|queue| queue.bytes > self.queue_bytes)
    }

    /// Removes and returns the messages that have arrived on a lane.
    pub fn arrived(&mut self, now: u64, due: Due) -> Vec<PeerMessage> {
        let stale = self.generation_of(pair(due.direction.0, due.direction.1)) != Some(due.generation);
        let direction = self.direction(due.direction);
        if stale || direction.blocks > 0 {
            return Vec::new();
        }
        let queue = &mut direction.lanes[due.lane as usize];
        let mut arrived = Vec::new();
        while let Some((_, message)) = queue.flying.pop_front_if(|(at, _)| *at <= now) {
            queue.bytes -= size(&message);
            arrived.push(message);
        }
        arrived
    }

    /// Breaks a connection. Messages in flight are lost, except for a random prefix of each lane of `dead_sender`.
    /// Returns those messages with their arrival times and receivers.
    pub fn break_connection(&mut self, pair: Pair, dead_sender: Option<NodeId>) -> Vec<(u64, NodeId, PeerMessage)> {
        let connection = self.connection(pair);
        connection.up = false;
        connection.pause = Self::PAUSES.0;
        let mut delivered = Vec::new();
        for direction in [(pair.0, pair.1), (pair.1, pair.0)] {
            let blocked = self.directions[&direction].blocks > 0;
            for lane in LANES {
                let queue = std::mem::take(&mut self.direction(direction).lanes[lane as usize]);
                if dead_sender == Some(direction.0) && !blocked {
                    let kept = self.rng.below(queue.flying.len() as u64 + 1);
                    let kept = queue.flying.into_iter().zip(0..kept);
                    delivered.extend(kept.map(|((at, message), _)| (at, direction.1, message)));
                }
            }
        }
        delivered
    }

    /// Returns the time of the next connection attempt, and doubles the backoff.
    pub fn next_attempt(&mut self, now: u64, pair: Pair) -> u64 {
        let connection = self.connection(pair);
        let pause = connection.pause.max(Self::PAUSES.0);
        connection.pause = (pause * 2).min(Self::PAUSES.1);
        now + pause + self.rng.below(pause)
    }

    /// Tries to connect. Returns the new generation, unless the pair is connected, blocked or refused.
    pub fn connect(&mut self, now: u64, pair: Pair) -> Option<u64> {
        let open = |direction: &OneWay| direction.blocks == 0;
        let passable = open(&self.directions[&pair]) && open(&self.directions[&(pair.1, pair.0)]);
        let connection = self.connection(pair);
        if connection.up || !passable || connection.refused_until > now {
            return None;
        }
        connection.generation += 1;
        connection.up = true;
        connection.pause = Self::PAUSES.0;
        Some(connection.generation)
    }

    /// Makes connection attempts fail until the time `until`.
    pub fn refuse(&mut self, pair: Pair, until: u64) {
        self.connection(pair).refused_until = until;
    }

    /// Adds a block to a direction. Blocks nest.
    pub fn block(&mut self, now: u64, direction: Direction) {
        let direction = self.direction(direction);
        if direction.blocks == 0 {
            direction.blocked_since = now;
        }
        direction.blocks += 1;
    }

    /// Removes one block. If it was the last one, returns the arrivals of the held messages.
    pub fn unblock(&mut self, now: u64, direction: Direction) -> Vec<Due> {
        let one_way = self.direction(direction);
        one_way.blocks = one_way.blocks.saturating_sub(1);
        if one_way.blocks > 0 {
            return Vec::new();
        }
        for queue in &mut one_way.lanes {
            let mut at = now + RETRANSMISSION;
            for (arrival, _) in &mut queue.flying {
                at = at.max(*arrival);
                *arrival = at;
                at += MICROSECOND;
            }
            queue.last_arrival = queue.last_arrival.max(at);
        }
        let Some(generation) = self.generation_of(pair(direction.0, direction.1)) else { return Vec::new() };
        let queues = self.directions[&direction].lanes.iter().zip(LANES);
        let arrivals = queues.flat_map(|(queue, lane)| queue.flying.iter().map(move |(at, _)| (*at, lane)));
        arrivals.map(|(at, lane)| Due { at, direction, lane, generation }).collect()
    }

    /// The time at which the current block of a direction began.
    #[must_use]
    pub fn blocked_since(&self, direction: Direction) -> Option<u64> {
        let direction = &self.directions[&direction];
        (direction.blocks > 0).then_some(direction.blocked_since)
    }

    /// Ends all faults, and returns the arrivals of the held messages.
    pub fn end_faults(&mut self, now: u64) -> Vec<Due> {
        let normal = self.normal;
        let mut due = Vec::new();
        for connection in self.connections.values_mut() {
            connection.refused_until = 0;
        }
        for direction in self.directions() {
            let one_way = self.direction(direction);
            one_way.conditions = normal;
            if one_way.blocks > 0 {
                one_way.blocks = 1;
                due.extend(self.unblock(now, direction));
            }
        }
        due
    }

    fn direction(&mut self, direction: Direction) -> &mut OneWay {
        self.directions.get_mut(&direction).expect("every two members have a link")
    }

    fn connection(&mut self, pair: Pair) -> &mut Connection {
        self.connections.get_mut(&pair).expect("every two members have a connection, open or not")
    }

    fn travel_time(&mut self, conditions: &Conditions, lane: Lane) -> u64 {
        conditions.delay + self.rng.below(conditions.jitter + 1) + conditions.lane_delay[lane as usize]
    }

    /// Decides whether a message is dropped or leaves its lane. `None`: it stays in its lane.
    fn send_harshly(
        &mut self,
        now: u64,
        conditions: &Conditions,
        harsh: LinkFaults,
        message: &PeerMessage,
    ) -> Option<Sent> {
        if self.rng.per_mille(harsh.drop) {
            return Some(Sent::Lost);
        }
        let mut copies = Vec::new();
        if self.rng.per_mille(harsh.replay) {
            copies.push((now + self.rng.between(SECOND, 20 * SECOND), message.clone()));
        }
        let double = self.rng.per_mille(harsh.double);
        if !double && copies.is_empty() && !self.rng.per_mille(harsh.reorder) {
            return None;
        }
        for _ in 0..=u64::from(double) {
            let wander = self.rng.below(50 * MILLISECOND);
            let arrival = now + self.travel_time(conditions, message.lane()) + wander;
            copies.push((arrival, message.clone()));
        }
        Some(Sent::Loose(copies))
    }
}

/// About how many bytes a message has on the wire.
fn size(message: &PeerMessage) -> u64 {
    const FIELDS: usize = 64;
    let payload = match message {
        PeerMessage::Raft(envelope) => match &envelope.message {
            Message::AppendEntries { entries, .. } => entries.iter().map(Entry::weight).sum(),
            _ => 0,
        },
        PeerMessage::Forward { leader_request: LeaderRequest::Decide { request, .. }, .. } => request.len(),
        PeerMessage::Touch { leases } => leases.len() * size_of::<u64>(),
        _ => 0,
    };
    (FIELDS + payload) as u64
}

#[cfg(test)]
mod tests {
    use super::*;

    const A: NodeId = NodeId(1);
    const B: NodeId = NodeId(2);

    fn network() -> Network {
        let normal =
            Conditions { delay: MILLISECOND, jitter: MILLISECOND, lane_delay: [0; 2], bandwidth: None, harsh: None };
        let mut network = Network::new(&[A, B], normal, 1 << 20, Rng::new(1));
        network.connect(0, (A, B)).expect("the link is not blocked");
        network
    }

    fn touch(number: i64) -> PeerMessage {
        PeerMessage::Touch { leases: vec![state::LeaseId(number)] }
    }

    fn send(network: &mut Network, now: u64, number: i64) -> Due {
        match network.send(now, (A, B), touch(number)) {
            Sent::OnLane(due) => due,
            _ => panic!("an open connection takes messages"),
        }
    }

    #[test]
    fn a_lane_keeps_its_order_under_jitter() {
        let mut network = network();
        let dues: Vec<Due> = (0..100).map(|number| send(&mut network, 0, number)).collect();
        let arrived: Vec<PeerMessage> = dues.into_iter().flat_map(|due| network.arrived(due.at, due)).collect();
        assert_eq!(arrived, (0..100).map(touch).collect::<Vec<_>>());
    }

    #[test]
    fn a_block_delays_messages_and_a_broken_connection_loses_them() {
        let mut network = network();
        network.block(0, (A, B));
        let due = send(&mut network, 0, 7);
        assert!(network.arrived(due.at, due).is_empty());
        let due = network.unblock(SECOND, (A, B))[0];
        assert!(due.at > SECOND);
        assert_eq!(network.arrived(due.at, due), [touch(7)]);
        let due = send(&mut network, 2 * SECOND, 8);
        assert!(network.break_connection((A, B), None).is_empty());
        assert!(network.connect(2 * SECOND, (A, B)).is_some());
        assert!(network.arrived(due.at, due).is_empty(), "nothing of the old connection arrives on the new one");
    }
}
