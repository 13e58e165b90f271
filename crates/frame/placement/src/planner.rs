//! The planner's copy of nodes, sets and shards, and the decision whether a change needs a new plan.

use std::collections::{BTreeMap, BTreeSet};

use crate::deciders::Room;
use crate::ledger::{NodeCounts, Totals};
use crate::model::{Node, NodeId, NodeState, Replica, Rules, SetId, Shard, ShardId};
use crate::output::{Load, Progress, UnevenBytes};
use crate::plan::ShardPlan;
use crate::queue::{Place, Queue};
use crate::{deciders, hash, narrow};

/// Decides where the replicas of one cluster live.
///
/// Methods that return a reference panic for an ID that this planner has never given out.
#[derive(Clone, Debug, Default)]
pub struct Planner {
    pub(crate) rules: Rules,
    pub(crate) nodes: Vec<NodeEntry>,
    pub(crate) node_names: BTreeMap<String, NodeId>,
    free_nodes: Vec<NodeId>,
    pub(crate) sets: Vec<SetEntry>,
    pub(crate) set_names: BTreeMap<String, SetId>,
    free_sets: Vec<SetId>,
    pub(crate) shards: Vec<ShardEntry>,
    free_shards: Vec<u32>,
    /// The shards with a pin or with avoided nodes.
    shards_naming_nodes: BTreeSet<u32>,
    pub(crate) totals: Totals,
    pub(crate) queue: Queue,
    pub(crate) freshness: Freshness,
    /// Whether the last plan lacked room or put off a swap, so that a dropped replica can allow a better one.
    pub(crate) lacked_room: bool,
    /// Whether the last plan left a replica without a legal node.
    pub(crate) has_unplaced: bool,
    pub(crate) uneven_bytes: Option<UnevenBytes>,
    /// Whether explanations belong to a dry run, and so count the room that its copies take.
    pub(crate) explains_dry_run: bool,
    pub(crate) plans_made: u64,
}

/// How well the last plan fits the present state.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Freshness {
    Current,
    /// Like `Improvable`, but the new plan also waits for the hand-overs for balance. Each of those freezes a shard,
    /// and would otherwise cause the next plan.
    Thawed,
    /// Its steps are still right. A new plan follows when they have ended.
    Improvable,
    /// No step of it may start.
    #[default]
    Stale,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct NodeEntry {
    pub(crate) node: Node,
    pub(crate) is_registered: bool,
    pub(crate) counts: NodeCounts,
    /// The positions of the shards with a replica here.
    pub(crate) shards: BTreeSet<u32>,
    pub(crate) at_plan: NodeAtPlan,
}

/// The facts of a node that change without making each plan stale, as the last plan saw them.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct NodeAtPlan {
    pub(crate) is_lost: bool,
    pub(crate) is_former: bool,
    /// The room that the plan leaves.
    pub(crate) room: Room,
    pub(crate) free_bytes: u64,
    pub(crate) replica_bytes: u128,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct SetEntry {
    pub(crate) name: String,
    pub(crate) hash: u64,
    is_registered: bool,
    /// The position of each shard, by its number.
    pub(crate) shards: BTreeMap<u32, u32>,
}

#[derive(Clone, Debug, Default)]
pub(crate) struct ShardEntry {
    pub(crate) id: ShardId,
    pub(crate) shard: Shard,
    /// `None` if the last plan leaves the shard as it is.
    pub(crate) plan: Option<Box<ShardPlan>>,
    pub(crate) place: Option<Place>,
}

impl Shard {
    pub(crate) fn replica(&self, node: NodeId) -> Option<&Replica> {
        self.replicas.iter().find(|replica| replica.node == node)
    }

    pub(crate) fn has(&self, node: NodeId) -> bool {
        self.replica(node).is_some()
    }

    /// Whether a leaving replica waits for its successor.
    pub(crate) fn is_moving(&self) -> bool {
        self.replicas.len() > usize::from(self.wanted) && self.replicas.iter().any(|replica| replica.is_leaving)
    }
}

impl Planner {
    /// A planner without nodes and shards.
    pub fn new(rules: Rules) -> Planner {
        Planner { rules, ..Planner::default() }
    }

    /// Replaces the rules. Equal rules cost nothing; others cost time for all shards.
    pub fn set_rules(&mut self, rules: Rules) {
        if rules == self.rules {
            return;
        }
        let positions = 0..narrow(self.shards.len());
        for position in positions.clone() {
            self.withdraw(position);
            self.shards[position as usize].plan = None;
        }
        self.rules = rules;
        self.explains_dry_run = false;
        positions.for_each(|position| self.enter(position));
        self.freshness = Freshness::Stale;
    }

    /// The rules in force.
    pub fn rules(&self) -> &Rules {
        &self.rules
    }

    /// Adds a node, or replaces the one of that name. An equal node or a small change of its disk causes no new plan.
    pub fn put_node(&mut self, mut node: Node) -> NodeId {
        node.disk = node.disk.filter(|disk| disk.total_bytes > 0);
        self.explains_dry_run = false;
        let Some(id) = self.node_id(&node.name) else {
            let id = self.free_nodes.pop().unwrap_or_else(|| {
                self.nodes.push(NodeEntry::default());
                NodeId(narrow(self.nodes.len() - 1))
            });
            self.node_names.insert(node.name.clone(), id);
            self.nodes[id.0 as usize] = NodeEntry { node, is_registered: true, ..NodeEntry::default() };
            self.freshness = Freshness::Stale;
            return id;
        };
        let entry = &self.nodes[id.0 as usize];
        self.freshness = self.freshness.max(self.effect_of_node(entry, &node));
        let is_alike = entry.node.state == node.state && entry.node.refusal.is_some() == node.refusal.is_some();
        let affected: Vec<u32> = if is_alike { Vec::new() } else { entry.shards.iter().copied().collect() };
        affected.iter().for_each(|&position| self.withdraw(position));
        self.nodes[id.0 as usize].node = node;
        affected.iter().for_each(|&position| self.enter(position));
        id
    }

    fn effect_of_node(&self, entry: &NodeEntry, new: &Node) -> Freshness {
        let Node { name: _, zone, labels, weight, disk, state, refusal, is_new: _, uncounted_bytes: _ } = &entry.node;
        if (zone, labels, weight, state) != (&new.zone, &new.labels, &new.weight, &new.state)
            || refusal.is_some() != new.refusal.is_some()
        {
            return Freshness::Stale;
        }

        let free_bytes = deciders::free_bytes(new);
        let (old, new) = match (*disk, new.disk) {
            (None, None) => return Freshness::Current,
            (Some(old), Some(new)) => (old, new),
            _ => return Freshness::Stale,
        };

        let marks = |disk| {
            [self.rules.disk_low_percent, self.rules.disk_high_percent].map(|mark| deciders::room_below(disk, mark) < 0)
        };
        let is_large = entry.at_plan.free_bytes.abs_diff(free_bytes) > new.total_bytes / 100;
        if marks(old) != marks(new) {
            Freshness::Stale
        } else if self.lacked_room && (is_large || old.total_bytes.abs_diff(new.total_bytes) > new.total_bytes / 100) {
            Freshness::Improvable
        } else {
            Freshness::Current
        }
    }

    /// The node of that name.
    pub fn node_id(&self, name: &str) -> Option<NodeId> {
        self.node_names.get(name).copied()
    }

    /// The node as it was last put.
    pub fn node(&self, id: NodeId) -> &Node {
        &self.nodes[id.0 as usize].node
    }

    /// All nodes, by name.
    pub fn nodes(&self) -> impl Iterator<Item = (NodeId, &Node)> {
        self.node_names.values().map(|&id| (id, self.node(id)))
    }

    /// Removes a node that holds no replica, and returns whether it did.
    pub fn remove_node(&mut self, id: NodeId) -> bool {
        let Some(entry) = self.nodes.get_mut(id.0 as usize) else { return false };
        if !entry.is_registered || !entry.shards.is_empty() {
            return false;
        }
        entry.is_registered = false;
        self.node_names.remove(&entry.node.name);
        self.free_nodes.push(id);
        self.freshness = Freshness::Stale;
        self.uneven_bytes.take_if(|uneven| uneven.node == id);
        // The next node with this ID must not inherit a pin or a failure.
        for position in self.shards_naming_nodes.clone() {
            let mut shard = self.shards[position as usize].shard.clone();
            shard.pin.retain(|&pinned| pinned != id);
            shard.avoided.retain(|&avoided| avoided != id);
            self.update_shard(position, shard);
        }
        true
    }

    /// The set of that name, which is added if it is new.
    pub fn put_set(&mut self, name: &str) -> SetId {
        if let Some(id) = self.set_id(name) {
            return id;
        }
        let id = self.free_sets.pop().unwrap_or_else(|| {
            self.sets.push(SetEntry::default());
            SetId(narrow(self.sets.len() - 1))
        });
        self.sets[id.0 as usize] =
            SetEntry { name: name.to_owned(), hash: hash::of_name(name), is_registered: true, shards: BTreeMap::new() };
        self.set_names.insert(name.to_owned(), id);
        id
    }

    /// The set of that name.
    pub fn set_id(&self, name: &str) -> Option<SetId> {
        self.set_names.get(name).copied()
    }

    /// The name of a set.
    pub fn set_name(&self, id: SetId) -> &str {
        &self.sets[id.0 as usize].name
    }

    /// Removes a set with all its shards.
    pub fn remove_set(&mut self, id: SetId) {
        let Some(set) = self.sets.get_mut(id.0 as usize).filter(|set| set.is_registered) else { return };
        set.is_registered = false;
        self.set_names.remove(&set.name);
        for position in std::mem::take(&mut set.shards).into_values() {
            self.free_shard(position);
        }
        self.free_sets.push(id);
    }

    /// Adds or replaces a shard, in time for this shard alone. Progress along the plan causes no new plan.
    /// A shard of an unknown set is ignored.
    pub fn put_shard(&mut self, id: ShardId, mut shard: Shard) {
        if !self.sets.get(id.set.0 as usize).is_some_and(|set| set.is_registered) {
            return;
        }
        self.keep_known_nodes(&mut shard.replicas, |replica| replica.node);
        self.keep_known_nodes(&mut shard.pin, |&node| node);
        self.keep_known_nodes(&mut shard.avoided, |&node| node);
        shard.primary = shard.primary.filter(|&node| shard.has(node));
        let position = self.position(id).unwrap_or_else(|| {
            let position = self.free_shards.pop().unwrap_or_else(|| {
                self.shards.push(ShardEntry::default());
                narrow(self.shards.len() - 1)
            });
            self.shards[position as usize].id = id;
            self.sets[id.set.0 as usize].shards.insert(id.number, position);
            self.freshness = Freshness::Stale;
            position
        });
        self.update_shard(position, shard);
    }

    pub(crate) fn update_shard(&mut self, position: u32, shard: Shard) {
        self.withdraw(position);
        self.replace_shard(position, shard);
        self.enter(position);
    }

    fn keep_known_nodes<T>(&self, items: &mut Vec<T>, node_of: impl Fn(&T) -> NodeId) {
        let mut kept = 0;
        for index in 0..items.len() {
            let node = node_of(&items[index]);
            let is_known = self.nodes.get(node.0 as usize).is_some_and(|entry| entry.is_registered);
            if is_known && items[..kept].iter().all(|item| node_of(item) != node) {
                items.swap(kept, index);
                kept += 1;
            }
        }
        items.truncate(kept);
    }

    /// Replaces a shard that is withdrawn from the counts and the queue.
    pub(crate) fn replace_shard(&mut self, position: u32, new: Shard) {
        let entry = &self.shards[position as usize];
        if self.freshness != Freshness::Stale {
            self.freshness = self.freshness.max(self.effect_of_shard(entry, &new));
        }
        for replica in entry.shard.replicas.iter().filter(|replica| !new.has(replica.node)) {
            self.nodes[replica.node.0 as usize].shards.remove(&position);
        }
        for replica in new.replicas.iter().filter(|replica| !entry.shard.has(replica.node)) {
            self.nodes[replica.node.0 as usize].shards.insert(position);
        }
        if new.pin.is_empty() && new.avoided.is_empty() {
            self.shards_naming_nodes.remove(&position);
        } else {
            self.shards_naming_nodes.insert(position);
        }
        self.shards[position as usize].shard = new;
    }

    fn effect_of_shard(&self, entry: &ShardEntry, new: &Shard) -> Freshness {
        let old = &entry.shard;
        let plan = entry.plan.as_deref();
        // A failed write takes a step back, so planned nodes may come and go in both directions.
        let is_planned = |node| plan.is_some_and(|plan| plan.adds(node) || plan.removal(node).is_some());
        let is_expected = |replica: &Replica| match old.replica(replica.node) {
            None => is_planned(replica.node) && !replica.is_failed,
            Some(before) => {
                before.is_failed == replica.is_failed
                    && (before.is_leaving == replica.is_leaving
                        || plan.is_some_and(|plan| plan.moves_from(replica.node))
                        || !replica.is_leaving && !new.is_moving())
            }
        };

        let mut removed = old.replicas.iter().filter(|replica| !new.has(replica.node));
        let has_thawed = old.is_frozen && !new.is_frozen;
        let sought_start = self.seeks_fresh_start(old);
        let seeks_start = self.seeks_fresh_start(new);
        if (old.wanted, &old.pin, &old.avoided) != (new.wanted, &new.pin, &new.avoided)
            || seeks_start && (!sought_start || has_thawed)
            || !new.replicas.iter().all(is_expected)
            || !removed.clone().all(|replica| is_planned(replica.node))
            || self.has_no_source(old) != self.has_no_source(new)
            || has_thawed && plan.is_some_and(|plan| plan.awaits_repair)
        {
            return Freshness::Stale;
        }

        let has_other_primary = new.primary.is_some_and(|node| {
            new.primary != old.primary
                && plan
                    .and_then(|plan| plan.primary)
                    .is_none_or(|planned| planned != node && self.rules.balance_targets.is_some())
                && (self.rules.balances_primaries() || self.is_draining(node) || !new.pin.is_empty())
        });
        // A move has ended with the drop of another replica.
        let stays_after_all =
            old.is_moving() && !new.is_moving() && new.replicas.iter().any(|replica| replica.is_leaving);
        if has_other_primary
            || stays_after_all
            || sought_start && !seeks_start
            || self.lacked_room && removed.next().is_some()
            || old.bytes != new.bytes && self.have_bytes_drifted(new)
        {
            Freshness::Improvable
        } else if has_thawed && plan.is_some_and(|plan| plan.was_frozen) {
            Freshness::Thawed
        } else {
            Freshness::Current
        }
    }

    /// Whether a node of a withdrawn shard has gained or lost a quarter of the threshold since the plan.
    fn have_bytes_drifted(&self, shard: &Shard) -> bool {
        (self.rules.balances_bytes() || self.lacked_room)
            && shard.replicas.iter().any(|replica| {
                let entry = &self.nodes[replica.node.0 as usize];
                let bytes = entry.counts.bytes + u128::from(shard.bytes.unwrap_or(0));
                let before = entry.at_plan.replica_bytes;
                bytes.abs_diff(before) * 400 > before * u128::from(self.rules.threshold_percent)
            })
    }

    /// The shard as it was last put, with the steps that have started since.
    pub fn shard(&self, id: ShardId) -> Option<Shard> {
        self.position(id).map(|position| self.shards[position as usize].shard.clone())
    }

    /// Removes a shard with all its replicas.
    pub fn remove_shard(&mut self, id: ShardId) {
        if let Some(position) = self.sets.get_mut(id.set.0 as usize).and_then(|set| set.shards.remove(&id.number)) {
            self.free_shard(position);
        }
    }

    fn free_shard(&mut self, position: u32) {
        self.freshness = Freshness::Stale;
        self.withdraw(position);
        self.replace_shard(position, Shard::default());
        self.shards[position as usize] = ShardEntry::default();
        self.free_shards.push(position);
    }

    pub(crate) fn position(&self, id: ShardId) -> Option<u32> {
        self.sets.get(id.set.0 as usize)?.shards.get(&id.number).copied()
    }

    /// The next time at which the delay of an absent node ends.
    pub fn next_deadline(&self, now_milliseconds: u64) -> Option<u64> {
        self.nodes().filter_map(|(_, node)| self.rules.end_of_delay(node)).filter(|&end| end > now_milliseconds).min()
    }

    /// The work that is left, in constant time.
    pub fn progress(&self) -> Progress {
        self.totals.progress
    }

    /// The node that the last plan leaves furthest beyond the threshold. It is `None` while bytes are not balanced.
    pub fn uneven_bytes(&self) -> Option<UnevenBytes> {
        self.uneven_bytes
    }

    /// The present load of a node.
    pub fn load(&self, id: NodeId) -> Load {
        self.nodes.get(id.0 as usize).map(|entry| entry.counts.load()).unwrap_or_default()
    }

    /// The number of plans so far. Each costs time for all replicas.
    pub fn plans_made(&self) -> u64 {
        self.plans_made
    }

    pub(crate) fn is_draining(&self, node: NodeId) -> bool {
        self.node(node).state == NodeState::Draining
    }

    pub(crate) fn is_running(&self, replica: &Replica) -> bool {
        !replica.is_failed && !matches!(self.node(replica.node).state, NodeState::Absent { .. })
    }

    /// Whether the replica runs and is in sync.
    pub(crate) fn is_active(&self, replica: &Replica) -> bool {
        replica.is_in_sync && self.is_running(replica)
    }

    pub(crate) fn running_primary<'a>(&self, shard: &'a Shard) -> Option<&'a Replica> {
        shard.replica(shard.primary?).filter(|replica| self.is_running(replica))
    }

    /// Whether the shard has data, but no running node is known to have all of them.
    pub(crate) fn has_no_source(&self, shard: &Shard) -> bool {
        self.rules.is_stateful
            && shard.has_started
            && !shard.replicas.iter().any(|replica| self.is_active(replica))
            && self.running_primary(shard).is_none()
    }
}
