//! Reads the present placement into a draft, and chooses the replicas that a shard with too many gives up.

use std::cmp::Reverse;

use super::draft::{Draft, DraftNode, DraftSet, DraftShard, Freedom, LARGEST_UNIT, NONE};
use crate::model::{NodeId, NodeState, Replica, Shard};
use crate::output::Cause;
use crate::planner::Planner;
use crate::{hash, narrow};

/// The unit of a node of weight 0. Its first replica weighs more than a full share of any other node.
const UNIT_WITHOUT_SHARE: u64 = 1 << 52;

pub(super) fn draft(planner: &Planner, now_milliseconds: u64) -> Draft {
    let rules = &planner.rules;
    let nodes = read_nodes(planner, now_milliseconds);
    let mut index_of = vec![NONE; planner.nodes.len()];
    for (index, node) in nodes.iter().enumerate() {
        index_of[node.id.0 as usize] = narrow(index);
    }

    let draft = Draft {
        replicas_per_node: rules.replicas_per_node,
        corrects_violations: rules.corrects_violations,
        balances_replicas: rules.balances_replicas() && planner.awaited_node(now_milliseconds).is_none(),
        has_targets: rules.balance_targets.is_some(),
        is_room_limited: rules.replicas_per_node.is_some() || planner.nodes().any(|(_, node)| node.disk.is_some()),
        lacked_room: nodes.iter().any(|node| node.is_running && !node.room.fits(0)).into(),
        shards: Vec::with_capacity(planner.shards.len()),
        nodes,
        ..Draft::default()
    };

    let limits = planner.zone_limits(now_milliseconds);
    let zone_limits = (0..=u8::MAX).map(|wanted| u8::try_from(limits.of(wanted)).unwrap_or(wanted)).collect();
    let mut reader = Reader { planner, draft, index_of, zone_limits, given_up: Vec::new(), kept: Vec::new() };
    reader.given_up.resize(reader.draft.nodes.len(), 0);
    for set in planner.set_names.values() {
        reader.read_set(planner.sets[set.0 as usize].shards.values().copied());
    }
    reader.draft
}

fn read_nodes(planner: &Planner, now_milliseconds: u64) -> Vec<DraftNode> {
    let rules = &planner.rules;
    let mut sorted: Vec<_> = planner.nodes().collect();
    sorted.sort_by_key(|(_, node)| &node.zone);
    let lightest = sorted.iter().map(|(_, node)| node.weight).filter(|&weight| weight > 0).min().unwrap_or(1);

    let mut nodes = Vec::with_capacity(sorted.len());
    for (zone, members) in sorted.chunk_by(|first, second| first.1.zone == second.1.zone).enumerate() {
        nodes.extend(members.iter().map(|&(id, node)| {
            let room = planner.room(id);
            let is_live = node.state == NodeState::Live;
            let unit = (LARGEST_UNIT * u64::from(lightest)).checked_div(node.weight.into());
            DraftNode {
                id,
                zone: narrow(zone),
                hash: hash::of_name(&node.name),
                weight: node.weight,
                unit: unit.map_or(UNIT_WITHOUT_SHARE, |unit| unit.max(1)),
                total: 0,
                bytes: 0,
                room,
                excess_bytes: planner.excess_bytes(id),
                eviction: rules.eviction(id, node),
                is_live,
                is_running: is_live || node.state == NodeState::Draining,
                is_lost: rules.is_lost(node, now_milliseconds),
                has_refusal: node.refusal.is_some(),
                accepts: rules.refusal(node).is_none() && room.bytes >= 0,
                gives: is_live && node.refusal.is_none(),
                is_target: rules.is_balance_target(node),
            }
        }));
    }
    nodes
}

struct Reader<'a> {
    planner: &'a Planner,
    draft: Draft,
    /// The draft's number of each node ID.
    index_of: Vec<u32>,
    /// By the number of wanted replicas.
    zone_limits: Vec<u8>,
    /// For each node, the surplus replicas chosen so far.
    given_up: Vec<u32>,
    /// The replicas of the present shard that get a slot.
    kept: Vec<Replica>,
}

impl Reader<'_> {
    fn index(&self, id: NodeId) -> u32 {
        self.index_of[id.0 as usize]
    }

    fn node(&self, replica: &Replica) -> &DraftNode {
        self.draft.node(self.index(replica.node))
    }

    fn loss(&self, replica: &Replica) -> Option<Cause> {
        self.planner.rules.loss(replica, self.node(replica).is_lost)
    }

    fn read_set(&mut self, positions: impl Iterator<Item = u32>) {
        let first_slot = self.draft.node_of.len();
        positions.for_each(|position| self.read_shard(position));
        let draft = &mut self.draft;
        let slots = &draft.node_of[first_slot..];
        // The counts of all sets together take at most eight times the memory of the slots' nodes.
        let mut counts = Vec::new();
        if slots.len() > (draft.nodes.len() / 8).max(16) {
            counts.resize(draft.nodes.len(), 0);
            slots.iter().filter(|&&node| node != NONE).for_each(|&node| counts[node as usize] += 1);
        }
        draft.sets.push(DraftSet { slots: narrow(first_slot)..narrow(draft.node_of.len()), counts, is_changed: true });
    }

    fn read_shard(&mut self, position: u32) {
        let planner = self.planner;
        let first_slot = self.draft.node_of.len();
        let entry = &planner.shards[position as usize];
        let shard = &entry.shard;

        let mut outgoing = self.choose_replicas(shard);
        let seeks_fresh_start = !shard.is_frozen && shard.wanted > 0 && planner.seeks_fresh_start(shard);
        if seeks_fresh_start && self.kept.len() == usize::from(shard.wanted) {
            // The new primary needs a slot.
            let index = self.kept.iter().rposition(|replica| planner.is_running(replica)).unwrap_or(0);
            let node = self.kept.remove(index).node;
            outgoing.push((self.index(node), Cause::Surplus));
        }

        let slots = if shard.wanted == 0 { self.kept.len() } else { shard.wanted.into() };
        for index in 0..slots {
            let node = self.kept.get(index).map_or(NONE, |replica| self.index(replica.node));
            if node != NONE {
                let holder = &mut self.draft.nodes[node as usize];
                holder.total += 1;
                holder.bytes += shard.bytes.map_or(0, i128::from);
            }
            self.draft.node_of.push(node);
            self.draft.home_of.push(node);
            self.draft.shard_of.push(narrow(self.draft.shards.len()));
        }

        let primary = planner.running_primary(shard).map_or(NONE, |replica| self.index(replica.node));
        let has_absent = self.kept.iter().any(|replica| replica.is_failed || !self.node(replica).is_running);
        let mut read = DraftShard {
            position,
            set: narrow(self.draft.sets.len()),
            slots: narrow(first_slot)..narrow(first_slot + slots),
            bytes: shard.bytes,
            primary,
            zone_limit: self.zone_limits[usize::from(shard.wanted)],
            freedom: if seeks_fresh_start { Freedom::FreshStart } else { self.freedom(shard, primary != NONE) },
            is_frozen: shard.is_frozen,
            had_plan: entry.plan.is_some(),
            has_absent,
            is_recovering: shard.replicas.iter().any(|replica| !replica.is_in_sync),
            is_swapped_for_bytes: false,
            extra: None,
        };

        if !outgoing.is_empty() || !shard.pin.is_empty() || !shard.avoided.is_empty() {
            for &(node, _) in &outgoing {
                self.draft.nodes[node as usize].excess_bytes -= shard.bytes.map_or(0, i128::from);
            }
            let extra = read.extra.get_or_insert_default();
            extra.outgoing = outgoing;
            extra.pin = shard.pin.iter().take(slots).map(|&node| self.index(node)).collect();
            extra.avoided = shard.avoided.iter().map(|&node| self.index(node)).collect();
            let vacated = shard.replicas.iter().filter(|it| !it.is_leaving && self.loss(it).is_some());
            extra.vacated = vacated.map(|replica| self.node(replica).zone).collect();
        }
        self.draft.shards.push(read);
    }

    fn freedom(&self, shard: &Shard, has_primary: bool) -> Freedom {
        let rules = &self.planner.rules;
        let may_start = || self.kept.is_empty() && !self.planner.has_no_source(shard) && rules.allows_start(shard);
        if shard.is_frozen || shard.wanted == 0 || !(has_primary || may_start()) {
            Freedom::Fixed
        } else if rules.allows_copies() {
            Freedom::Repair
        } else if has_primary {
            Freedom::Fixed
        } else {
            Freedom::FirstPrimary
        }
    }

    /// Fills `kept`, with leaving replicas last, and returns the other replicas.
    fn choose_replicas(&mut self, shard: &Shard) -> Vec<(u32, Cause)> {
        let mut outgoing = Vec::new();
        self.kept.clear();
        for replica in &shard.replicas {
            match self.loss(replica) {
                Some(cause) => outgoing.push((self.index(replica.node), cause)),
                None => self.kept.push(*replica),
            }
        }
        // A lost replica without a successor is the first to get one.
        let is_leaving = |node: u32| shard.replica(self.draft.node(node).id).is_some_and(|it| it.is_leaving);
        outgoing.sort_unstable_by_key(|gone| (is_leaving(gone.0), gone.0));
        self.kept.sort_unstable_by_key(|replica| (replica.is_leaving, self.index_of[replica.node.0 as usize]));
        while self.kept.len() > usize::from(shard.wanted) && shard.wanted > 0 {
            let worst = (0..self.kept.len()).max_by_key(|&index| self.surplus_rank(shard, &self.kept[index]));
            let replica = self.kept.remove(worst.expect("a shard with a surplus has a replica"));
            let node = self.index(replica.node);
            self.given_up[node as usize] += 1;
            outgoing.push((node, Cause::Surplus));
        }
        outgoing
    }

    /// The replica with the highest rank goes first.
    fn surplus_rank(&self, shard: &Shard, replica: &Replica) -> impl Ord + use<> {
        let node = self.node(replica);
        let index = self.index(replica.node);
        let in_zone = self.kept.iter().filter(|other| self.node(other).zone == node.zone).count();
        let present = self.planner.nodes[replica.node.0 as usize].counts.replicas;
        let is_running = self.planner.is_running(replica);
        let can_follow = |other: &Replica| self.planner.is_running(other) && !shard.avoided.contains(&other.node);
        let is_irreplaceable = shard.primary == Some(replica.node)
            && !shard.avoided.is_empty()
            && is_running
            && !self.kept.iter().any(|other| other.node != replica.node && can_follow(other));

        (
            // The primary stays if it may hand over to no other replica. It can then move to another node.
            !is_irreplaceable,
            replica.is_leaving && (node.eviction.is_some() || !is_running),
            // A copy that would have to move again is cancelled, and its source stays.
            shard.is_moving() && node.eviction.is_some() && !replica.is_in_sync,
            replica.is_leaving,
            !is_running,
            node.eviction.is_some(),
            shard.primary != Some(replica.node) && self.planner.is_shunned(shard, replica.node),
            in_zone > usize::from(self.zone_limits[usize::from(shard.wanted)]),
            !replica.is_in_sync,
            !shard.pin.contains(&replica.node),
            (node.relief(present - self.given_up[index as usize]), shard.primary != Some(replica.node), Reverse(index)),
        )
    }
}
