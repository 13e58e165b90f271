//! A follower's proof that the leader hears it: the answer to a ping, which follows the keepalives in their lane.
//!
//! A follower acknowledges some keepalives itself. If they do not reach the leader, their leases end. The leader's
//! heartbeats prove nothing about that direction, and the election timeout can be longer than a lease.
//!
//! Only a leader that a majority confirms answers such a ping. Otherwise the majority may have another leader, which hears
//! no keepalive of this follower.

use raft::{NodeId, Role};

use crate::clock::{Duration, Monotonic};
use crate::member::common::environment::Environment;
use crate::member::consensus::Consensus;
use crate::member::peers::Connections;
use crate::{Now, PeerMessage};

/// The time between two pings.
const INTERVAL: Duration = Duration::from_millis(200);

/// Marks the number of such a ping. The other bits are the time at which it left.
const MARK: u64 = 1 << 63;

/// A leader's confirmation is recent for this number of heartbeats. Each one takes up to two.
const RECENT_HEARTBEATS: u64 = 4;

/// Whether this member answers the ping with this number.
pub(in crate::member) fn answers_ping(environment: &Environment, consensus: &Consensus, now: Now, number: u64) -> bool {
    if number & MARK == 0 {
        return true;
    }

    let unconfirmed = now.monotonic().since(consensus.confirmed_at(environment));
    let is_recent = unconfirmed <= environment.options.timeouts().heartbeat * RECENT_HEARTBEATS;
    consensus.soft_state().role == Role::Leader && is_recent
}

#[derive(Default)]
pub(in crate::member) struct Hearing {
    /// When the newest ping left that a leader has answered.
    heard_at: Monotonic,
    next_ping: Monotonic,
}

impl Hearing {
    pub(in crate::member) fn heard_at(&self) -> Monotonic {
        self.heard_at
    }

    /// Pings the leader if that is due.
    pub(in crate::member) fn ping(
        &mut self,
        environment: &mut Environment,
        consensus: &Consensus,
        connections: &Connections,
        now: Now,
    ) {
        let Some(leader) = consensus.soft_state().leader else { return };
        if now.monotonic() < self.next_ping || !connections.is_connected(leader) {
            return;
        }

        self.next_ping = now.monotonic().saturating_add(INTERVAL);
        environment.effects.send.push((leader, PeerMessage::Ping { number: MARK | now.nanoseconds }));
    }

    /// Takes the answer to any ping of this member.
    pub(in crate::member) fn answered(&mut self, consensus: &Consensus, now: Now, from: NodeId, number: u64) {
        if number & MARK != 0 && consensus.soft_state().leader == Some(from) {
            let sent_at = Monotonic::from_nanos(number & !MARK).min(now.monotonic());
            self.heard_at = self.heard_at.max(sent_at);
        }
    }
}
