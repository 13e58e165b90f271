//! The true state of a cluster, and how steps, reports and events change it. It does not use the planner.
//!
//! A node's ID is its index here. [`Run`](crate::run::Run) translates to the IDs of a planner.

use std::collections::{BTreeMap, BTreeSet};

use conclave_placement::{Action, Disk, Load, Node, NodeId, NodeState, Replica, Rules, SetId, Shard, ShardId, Step};

/// A change that the planner has not asked for. An event for an unknown node or shard does nothing.
#[derive(Clone, Debug)]
pub(crate) enum Event {
    Join {
        zone: String,
        weight: u32,
    },
    Leave(NodeId),
    /// Ends an absence or a drain.
    Return(NodeId),
    Drain(NodeId),
    SetFreeBytes(NodeId, u64),
    /// All disks show the copies that have finished.
    Measure,
    /// The node gets a refusal, or loses it.
    ToggleRefusal(NodeId),
    /// All nodes have been stable for long.
    Stabilize,
    Avoid(ShardId, NodeId),
    Wait {
        milliseconds: u64,
    },
    /// The secondary falls out of sync.
    Lag(ShardId, NodeId),
    /// The replica loses its data.
    Fail(ShardId, NodeId),
    /// Creates the shard, or changes its number of replicas.
    Want(ShardId, u8),
    RemoveShard(ShardId),
    RemoveSet(SetId),
    SetRules(Box<Rules>),
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct World {
    pub(crate) rules: Rules,
    pub(crate) nodes: Vec<Node>,
    pub(crate) shards: BTreeMap<ShardId, Shard>,
    /// The shards that are frozen only until their next report.
    pub(crate) handing_over: BTreeSet<ShardId>,
    /// Whether a disk shows a finished copy only after [`Event::Measure`].
    pub(crate) are_disks_late: bool,
    pub(crate) now_milliseconds: u64,
}

pub(crate) fn index(node: NodeId) -> usize {
    node.0 as usize
}

pub(crate) fn replica(shard: &Shard, node: NodeId) -> Option<&Replica> {
    shard.replicas.iter().find(|replica| replica.node == node)
}

/// A leaving replica keeps its mark if its successor is dropped. That is no move.
pub(crate) fn is_moving(shard: &Shard) -> bool {
    shard.replicas.len() > usize::from(shard.wanted) && shard.replicas.iter().any(|replica| replica.is_leaving)
}

impl World {
    pub(crate) fn node(&self, id: NodeId) -> &Node {
        &self.nodes[index(id)]
    }

    pub(crate) fn node_ids(&self) -> impl Iterator<Item = NodeId> + Clone + use<> {
        (0..).map(NodeId).take(self.nodes.len())
    }

    pub(crate) fn join(&mut self, zone: &str, weight: u32) {
        let name = (0..).map(|number| format!("n{number}")).find(|name| self.nodes.iter().all(|it| it.name != *name));
        self.nodes.push(Node { weight, ..Node::new(&name.expect("some name is free"), zone) });
    }

    /// Whether the replica's node runs and has its data.
    pub(crate) fn is_running(&self, replica: &Replica) -> bool {
        !replica.is_failed && !matches!(self.node(replica.node).state, NodeState::Absent { .. })
    }

    /// Whether the node has been absent for the whole delay.
    pub(crate) fn is_lost(&self, node: NodeId) -> bool {
        let NodeState::Absent { since_milliseconds } = self.node(node).state else { return false };
        self.rules.delay_milliseconds.is_some_and(|delay| since_milliseconds + delay <= self.now_milliseconds)
    }

    /// Whether the replica is lost or has failed, and the rules want another one for it.
    pub(crate) fn is_gone(&self, replica: &Replica) -> bool {
        replica.is_failed && self.rules.delay_milliseconds.is_some() || self.is_lost(replica.node)
    }

    pub(crate) fn is_staying(&self, replica: &Replica) -> bool {
        !replica.is_leaving && !self.is_gone(replica)
    }

    pub(crate) fn is_shunned(&self, shard: &Shard, node: NodeId) -> bool {
        self.node(node).refusal.is_some() || shard.avoided.contains(&node)
    }

    /// Whether the shard moves, but each replica that it waits for has failed or is on a node whose refusal stops copies.
    pub(crate) fn is_stalled(&self, shard: &Shard) -> bool {
        let awaited = || shard.replicas.iter().filter(|it| !it.is_leaving && !it.is_in_sync);
        let is_refused = |node| !self.rules.counts_all_moves && self.node(node).refusal.is_some();
        awaited().count() > 0 && awaited().all(|it| it.is_failed || is_refused(it.node))
    }

    /// Whether the shard's move replaces a replica that does not run.
    pub(crate) fn is_repairing(&self, shard: &Shard) -> bool {
        is_moving(shard) && shard.replicas.iter().any(|it| it.is_leaving && !self.is_running(it))
    }

    pub(crate) fn primary<'a>(&self, shard: &'a Shard) -> Option<&'a Replica> {
        replica(shard, shard.primary?).filter(|replica| self.is_running(replica))
    }

    /// Whether the replica lacks data that it can get. A stateful shard needs a running replica in sync for that.
    pub(crate) fn is_filling(&self, shard: &Shard, replica: &Replica) -> bool {
        let is_source = |it: &Replica| self.is_running(it) && (it.is_in_sync || shard.primary == Some(it.node));
        let has_source = !self.rules.is_stateful || !shard.has_started || shard.replicas.iter().any(is_source);
        !replica.is_in_sync && !replica.is_failed && has_source
    }

    /// The secondaries that are filling.
    pub(crate) fn recovering<'a>(&'a self, shard: &'a Shard) -> impl Iterator<Item = NodeId> + 'a {
        let is_recovering = |it: &&Replica| self.is_filling(shard, it) && shard.primary != Some(it.node);
        shard.replicas.iter().filter(is_recovering).map(|replica| replica.node)
    }

    /// The load of each node, counted from nothing.
    pub(crate) fn loads(&self) -> Vec<Load> {
        let mut loads = vec![Load::default(); self.nodes.len()];
        for shard in self.shards.values() {
            for replica in &shard.replicas {
                let load = &mut loads[index(replica.node)];
                let is_primary = shard.primary == Some(replica.node);
                load.replicas += 1;
                load.bytes += shard.bytes.unwrap_or(0);
                load.primaries += u32::from(is_primary);
                load.incoming += u32::from(!is_primary && self.is_filling(shard, replica));
            }
        }
        loads
    }

    pub(crate) fn take(&mut self, step: &Step) {
        if matches!(step.action, Action::HandOver { .. }) {
            self.handing_over.insert(step.shard);
        }
        let shard = self.shards.get_mut(&step.shard).expect("the checker has seen the shard");
        match step.action {
            Action::Start { node } => {
                shard.replicas.push(Replica::recovering(node));
                shard.primary = Some(node);
            }
            Action::Promote { node } => shard.primary = Some(node),
            Action::Add { node, replaces } => {
                shard.replicas.iter_mut().for_each(|replica| replica.is_leaving |= replaces == Some(replica.node));
                shard.replicas.push(Replica::recovering(node));
            }
            Action::Drop { node } => {
                self.set_in_sync(step.shard, node, false);
                self.change(step.shard, |shard| {
                    shard.replicas.retain(|replica| replica.node != node);
                    shard.primary.take_if(|primary| *primary == node);
                });
            }
            Action::HandOver { to } => (shard.primary, shard.is_frozen) = (Some(to), true),
        }
    }

    /// Makes the next thing happen that the shard waits for. Returns whether there was one.
    pub(crate) fn report(&mut self, id: ShardId) -> bool {
        if self.handing_over.remove(&id) {
            self.change(id, |shard| (shard.is_frozen, shard.is_starting) = (false, true));
            return true;
        }
        if self.shards[&id].is_starting {
            self.change(id, |shard| shard.is_starting = false);
            return true;
        }
        let shard = &self.shards[&id];
        let Some(primary) = self.primary(shard) else { return false };
        let is_wrong = |replica: &&Replica| replica.is_in_sync != self.is_running(replica);
        let Some(&next) = std::iter::once(primary).chain(&shard.replicas).find(is_wrong) else { return false };
        self.set_in_sync(id, next.node, !next.is_in_sync);
        self.change(id, |shard| shard.has_started = true);
        true
    }

    pub(crate) fn apply(&mut self, event: &Event) {
        let absent = NodeState::Absent { since_milliseconds: self.now_milliseconds };
        match *event {
            Event::Join { ref zone, weight } => self.join(zone, weight),
            Event::Leave(node) => self.change_node(node, |node| node.state = absent),
            Event::Return(node) => self.change_node(node, |node| node.state = NodeState::Live),
            Event::Drain(node) => self.change_node(node, |node| node.state = NodeState::Draining),
            Event::SetFreeBytes(node, bytes) => self.change_disk(node, |_| bytes),
            Event::Measure => {
                for node in self.node_ids() {
                    let bytes = std::mem::take(&mut self.nodes[index(node)].uncounted_bytes);
                    self.change_disk(node, |free| free.saturating_sub(bytes));
                }
            }
            Event::ToggleRefusal(node) => self.change_node(node, |node| {
                node.refusal = node.refusal.is_none().then(|| "it is silent".to_owned());
            }),
            Event::Stabilize => self.nodes.iter_mut().for_each(|node| node.is_new = false),
            Event::Avoid(id, node) if index(node) < self.nodes.len() => self.change(id, |it| it.avoided = vec![node]),
            Event::Wait { milliseconds } => self.now_milliseconds += milliseconds,
            Event::Lag(id, node) if self.shards.get(&id).is_some_and(|shard| shard.primary != Some(node)) => {
                self.set_in_sync(id, node, false);
            }
            Event::Lag(..) | Event::Avoid(..) => {}
            Event::Fail(id, node) => {
                self.set_in_sync(id, node, false);
                self.change(id, |shard| shard.replicas.iter_mut().for_each(|it| it.is_failed |= it.node == node));
            }
            Event::Want(id, wanted) => self.shards.entry(id).or_default().wanted = wanted,
            Event::RemoveShard(id) => self.shards.retain(|other, _| *other != id),
            Event::RemoveSet(set) => self.shards.retain(|id, _| id.set != set),
            Event::SetRules(ref rules) => self.rules = (**rules).clone(),
        }
        self.handing_over.retain(|id| self.shards.contains_key(id));
    }

    /// A replica's bytes are on the disk while it is in sync. Before that they are incoming.
    fn set_in_sync(&mut self, id: ShardId, node: NodeId, is_in_sync: bool) {
        let Some(shard) = self.shards.get_mut(&id) else { return };
        let bytes = shard.bytes.unwrap_or(0);
        if let Some(replica) = shard.replicas.iter_mut().find(|it| it.node == node && it.is_in_sync != is_in_sync) {
            replica.is_in_sync = is_in_sync;
            if is_in_sync && self.are_disks_late {
                self.nodes[index(node)].uncounted_bytes += bytes;
            } else {
                self.change_disk(node, |free| if is_in_sync { free.saturating_sub(bytes) } else { free + bytes });
            }
        }
    }

    fn change(&mut self, id: ShardId, change: impl FnOnce(&mut Shard)) {
        self.shards.get_mut(&id).map(change);
    }

    fn change_node(&mut self, id: NodeId, change: impl FnOnce(&mut Node)) {
        self.nodes.get_mut(index(id)).map(change);
    }

    fn change_disk(&mut self, id: NodeId, free: impl FnOnce(u64) -> u64) {
        let changed = |disk: Disk| Disk { free_bytes: free(disk.free_bytes).min(disk.total_bytes), ..disk };
        self.change_node(id, |node| node.disk = node.disk.map(changed));
    }
}
