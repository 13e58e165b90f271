//! The deciders: which node may take a replica, and which replica may stay.

use std::collections::BTreeMap;

use crate::model::{Allocation, Disk, Node, NodeId, NodeState, Rebalance, Replica, Rules, Shard};
use crate::output::{Cause, Decider};
use crate::planner::Planner;
use crate::queue::Limit;

/// The bytes that a disk can take up to a mark. They are negative above the mark.
pub(crate) fn room_below(disk: Disk, percent: u8) -> i128 {
    i128::from(disk.total_bytes) * i128::from(percent) / 100
        - i128::from(disk.total_bytes.saturating_sub(disk.free_bytes))
}

/// The free bytes of a node's disk, less those that it does not show yet.
pub(crate) fn free_bytes(node: &Node) -> u64 {
    node.disk.map_or(0, |disk| disk.free_bytes.saturating_sub(node.uncounted_bytes))
}

/// The replicas and bytes that a node can still take. Incoming replicas count; outgoing ones free nothing until they
/// are dropped. So the copies of a plan fit in any order.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Room {
    pub(crate) replicas: i64,
    pub(crate) bytes: i128,
}

impl Room {
    pub(crate) fn fits(self, bytes: u64) -> bool {
        self.refusal(bytes).is_none()
    }

    pub(crate) fn refusal(self, bytes: u64) -> Option<Decider> {
        if self.bytes < i128::from(bytes) {
            Some(Decider::DiskThreshold)
        } else {
            (self.replicas <= 0).then_some(Decider::ShardsLimit)
        }
    }
}

/// The label that keeps a node from holding replicas.
pub(crate) enum Mismatch<'a> {
    Required { label: &'a str, values: &'a [String] },
    Excluded { label: &'a str, value: &'a str },
}

fn label_of<'a>(node: &'a Node, label: &str) -> Option<&'a String> {
    match label {
        "name" => Some(&node.name),
        "zone" => Some(&node.zone),
        _ => node.labels.get(label),
    }
}

impl Rules {
    pub(crate) fn mismatch<'a>(&'a self, node: &'a Node) -> Option<Mismatch<'a>> {
        let matching = |label, values: &[String]| label_of(node, label).filter(|value| values.contains(value));
        if let Some((label, values)) = self.require.iter().find(|(label, values)| matching(label, values).is_none()) {
            return Some(Mismatch::Required { label, values });
        }
        self.exclude
            .iter()
            .find_map(|(label, values)| Some(Mismatch::Excluded { label, value: matching(label, values)? }))
    }

    /// The decider that refuses every replica on this node, regardless of its room.
    pub(crate) fn refusal(&self, node: &Node) -> Option<Decider> {
        match node.state {
            NodeState::Absent { .. } => Some(Decider::NodeAbsent),
            NodeState::Draining => Some(Decider::NodeShutdown),
            NodeState::Live if self.mismatch(node).is_some() => Some(Decider::Filter),
            NodeState::Live => (node.refusal.is_some() || node.weight == 0).then_some(Decider::NodeRefusal),
        }
    }

    /// The reason for which every replica must leave this running node.
    pub(crate) fn eviction(&self, id: NodeId, node: &Node) -> Option<Cause> {
        match self.refusal(node)? {
            Decider::NodeShutdown => Some(Cause::Drain(id)),
            Decider::Filter if self.corrects_violations => Some(Cause::Violation(id, Decider::Filter)),
            _ => None,
        }
    }

    pub(crate) fn end_of_delay(&self, node: &Node) -> Option<u64> {
        let NodeState::Absent { since_milliseconds } = node.state else { return None };
        Some(since_milliseconds.saturating_add(self.delay_milliseconds?))
    }

    /// Whether the node is absent for the whole delay.
    pub(crate) fn is_lost(&self, node: &Node, now_milliseconds: u64) -> bool {
        self.end_of_delay(node).is_some_and(|end| end <= now_milliseconds)
    }

    /// The reason for which a replica counts as missing.
    pub(crate) fn loss(&self, replica: &Replica, is_node_lost: bool) -> Option<Cause> {
        if is_node_lost {
            Some(Cause::NodeLost(replica.node))
        } else {
            (replica.is_failed && self.delay_milliseconds.is_some()).then_some(Cause::ReplicaFailed(replica.node))
        }
    }

    pub(crate) fn allows_start(&self, shard: &Shard) -> bool {
        match self.allocation {
            Allocation::All | Allocation::Primaries => true,
            Allocation::NewPrimaries => !shard.has_started,
            Allocation::None => false,
        }
    }

    pub(crate) fn allows_copies(&self) -> bool {
        self.allocation == Allocation::All
    }

    pub(crate) fn balances_replicas(&self) -> bool {
        self.allows_copies() && matches!(self.rebalance, Rebalance::All | Rebalance::Replicas)
    }

    pub(crate) fn balances_bytes(&self) -> bool {
        self.balances_replicas() && self.balance_targets.is_none()
    }

    pub(crate) fn balances_primaries(&self) -> bool {
        matches!(self.rebalance, Rebalance::All | Rebalance::Primaries)
    }

    /// The limit that a new secondary waits for.
    pub(crate) fn limit_of_copy(&self, is_repair: bool, is_balance: bool) -> Limit {
        if self.counts_all_moves && is_repair && self.concurrent_repairs.is_some() {
            Limit::Repairs
        } else if self.counts_all_moves || is_balance {
            Limit::Moves
        } else {
            Limit::None
        }
    }

    pub(crate) fn is_balance_target(&self, node: &Node) -> bool {
        self.balance_targets.as_ref().is_none_or(|names| names.contains(&node.name))
    }
}

/// The most replicas of one shard in one zone.
#[derive(Clone, Debug)]
pub(crate) struct ZoneLimits {
    forced_zones: usize,
    /// At index `k - 1`: the replicas of one shard that all zones can hold with the limit `k`.
    capacities: Vec<usize>,
}

impl ZoneLimits {
    pub(crate) fn of(&self, wanted: u8) -> usize {
        let wanted = usize::from(wanted);
        if self.forced_zones > 0 {
            return wanted.div_ceil(self.forced_zones);
        }
        // With too few nodes, each node can have a replica.
        self.capacities.iter().position(|&capacity| capacity >= wanted).map_or(wanted, |index| index + 1)
    }
}

impl Planner {
    /// Whether the node is absent and holds nothing. It counts in no rule, however long its delay is.
    pub(crate) fn is_former(&self, id: NodeId) -> bool {
        let entry = &self.nodes[id.0 as usize];
        matches!(entry.node.state, NodeState::Absent { .. }) && entry.shards.is_empty()
    }

    /// Whether the node is a place of its zone. A full disk or a short absence does not raise the limit of the others.
    pub(crate) fn counts_for_zone(&self, id: NodeId, now_milliseconds: u64) -> bool {
        let node = self.node(id);
        let is_gone = self.is_draining(id) || self.is_former(id) || self.rules.is_lost(node, now_milliseconds);
        !is_gone && node.weight > 0 && self.rules.mismatch(node).is_none()
    }

    pub(crate) fn zone_limits(&self, now_milliseconds: u64) -> ZoneLimits {
        let mut sizes: BTreeMap<&str, usize> = BTreeMap::new();
        for (_, node) in self.nodes().filter(|&(id, _)| self.counts_for_zone(id, now_milliseconds)) {
            *sizes.entry(&node.zone).or_default() += 1;
        }
        let largest = sizes.values().copied().max().unwrap_or(0).min(u8::MAX.into());
        let capacities = (1..=largest).map(|limit| sizes.values().map(|&size| size.min(limit)).sum()).collect();
        let mut forced: Vec<&String> = self.rules.forced_zones.iter().collect();
        forced.sort_unstable();
        forced.dedup();
        ZoneLimits { forced_zones: forced.len(), capacities }
    }

    /// A node with replicas that is absent and may return within its delay. No replica moves for balance meanwhile,
    /// so a restart causes no copy.
    pub(crate) fn awaited_node(&self, now_milliseconds: u64) -> Option<&Node> {
        let is_awaited = |node| self.rules.end_of_delay(node).is_some_and(|end| end > now_milliseconds);
        self.nodes().find(|&(id, node)| is_awaited(node) && self.load(id).replicas > 0).map(|(_, node)| node)
    }

    pub(crate) fn room(&self, id: NodeId) -> Room {
        /// More than all replicas together, and far from an overflow.
        const UNKNOWN_DISK: i128 = 1 << 120;
        let entry = &self.nodes[id.0 as usize];
        // A low mark above the high one would bring replicas that must leave again.
        let mark = self.rules.disk_low_percent.min(self.rules.disk_high_percent);
        let uncounted = i128::from(entry.node.uncounted_bytes);
        Room {
            replicas: i64::from(self.rules.replicas_per_node.unwrap_or(u32::MAX)) - i64::from(entry.counts.replicas),
            bytes: entry.node.disk.map_or(UNKNOWN_DISK, |disk| room_below(disk, mark) - uncounted)
                - entry.counts.incoming_bytes.cast_signed(),
        }
    }

    /// The bytes by which the node's disk is above the high mark. They are not positive below it.
    pub(crate) fn excess_bytes(&self, id: NodeId) -> i128 {
        self.node(id).disk.map_or(0, |disk| -room_below(disk, self.rules.disk_high_percent))
    }

    /// The node's copies that a step under this limit waits for.
    pub(crate) fn recoveries(&self, id: NodeId, limit: Limit) -> u32 {
        let counts = &self.nodes[id.0 as usize].counts;
        if limit == Limit::Repairs { counts.repairs } else { counts.recoveries }
    }

    /// Whether the node holds back a step under this limit.
    pub(crate) fn is_throttled(&self, id: NodeId, limit: Limit) -> bool {
        if limit == Limit::HandOvers {
            return self.node(id).is_new;
        }
        self.recoveries(id, limit) >= self.rules.recoveries_per_node
    }

    /// Whether a move from this node waits for its throttle. An absent node sends nothing.
    pub(crate) fn counts_as_source(&self, id: NodeId) -> bool {
        self.rules.counts_all_moves && !matches!(self.node(id).state, NodeState::Absent { .. })
    }

    /// The steps under way that count for the limit, and the most that it allows.
    pub(crate) fn usage(&self, limit: Limit) -> (u64, u32) {
        match limit {
            Limit::None => (0, u32::MAX),
            Limit::Moves => (self.totals.limited_moves, self.rules.concurrent_moves),
            Limit::Repairs => (self.totals.limited_repairs, self.rules.concurrent_repairs.unwrap_or(u32::MAX)),
            Limit::HandOvers => (self.totals.changing_primaries, self.rules.concurrent_hand_overs),
        }
    }

    pub(crate) fn is_reached(&self, limit: Limit) -> bool {
        let (count, most) = self.usage(limit);
        count >= u64::from(most)
    }

    /// Whether the node becomes the shard's primary only if no other can.
    pub(crate) fn is_shunned(&self, shard: &Shard, id: NodeId) -> bool {
        self.node(id).refusal.is_some() || shard.avoided.contains(&id)
    }

    /// Whether a stateless shard lacks a primary, and could promote only shunned replicas. It rather starts elsewhere.
    pub(crate) fn seeks_fresh_start(&self, shard: &Shard) -> bool {
        if self.rules.is_stateful || !self.rules.allows_copies() || self.running_primary(shard).is_some() {
            return false;
        }
        let mut running = shard.replicas.iter().filter(|replica| self.is_running(replica)).peekable();
        running.peek().is_some() && running.all(|replica| self.is_shunned(shard, replica.node))
    }
}
