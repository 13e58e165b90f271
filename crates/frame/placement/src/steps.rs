//! Steps: the way from the present placement to the planned one, within the throttles.

use std::cmp::Reverse;
use std::collections::BinaryHeap;

use crate::model::{NodeId, Replica, Shard};
use crate::output::{Action, Cause, Step};
use crate::plan::ShardPlan;
use crate::planner::{Freshness, NodeEntry, Planner, ShardEntry};
use crate::queue::{Lane, Limit, Place, Priority, Ticket};

impl Planner {
    /// At most `limit` steps that may start now, at most one for each shard.
    ///
    /// The order is: promotions, first primaries, repairs with the fewest replicas in sync, drains and other rules,
    /// balance. If a new plan is needed, the promotions come back first, and the next call plans. So only an empty
    /// result means that no step can start.
    ///
    /// Each step is applied to the planner's copy of the shard. If its write fails, put the shard again.
    pub fn steps(&mut self, now_milliseconds: u64, limit: usize) -> Vec<Step> {
        if limit == 0 {
            return Vec::new();
        }
        self.explains_dry_run = false;
        self.notice_delays(now_milliseconds);
        let steps = self.start_steps(limit);
        let is_plan_due = match self.freshness {
            Freshness::Current => false,
            Freshness::Thawed if self.queue.has_hand_overs() => false,
            Freshness::Thawed | Freshness::Improvable => {
                self.queue.is_empty() || self.totals.progress.moves_under_way == 0 || self.has_unplaced
            }
            Freshness::Stale => true,
        };
        if !steps.is_empty() || !is_plan_due {
            return steps;
        }
        self.plan(now_milliseconds);
        self.start_steps(limit)
    }

    pub(crate) fn notice_delays(&mut self, now_milliseconds: u64) {
        let has_changed = |(id, entry): (NodeId, &NodeEntry)| {
            let is_lost = self.rules.is_lost(&entry.node, now_milliseconds);
            entry.is_registered
                && (entry.at_plan.is_lost != is_lost || !is_lost && entry.at_plan.is_former != self.is_former(id))
        };
        if (0..).map(NodeId).zip(&self.nodes).any(has_changed) {
            self.freshness = Freshness::Stale;
        }
    }

    /// Starts waiting steps in their order. With a stale plan these are only promotions.
    fn start_steps(&mut self, limit: usize) -> Vec<Step> {
        let mut heads: BinaryHeap<_> =
            self.queue.heads().filter(|&(_, lane)| self.is_open(lane)).map(Reverse).collect();
        let mut steps = Vec::new();
        let mut positions = Vec::new();
        while steps.len() < limit
            && let Some(Reverse((ticket, lane))) = heads.pop()
        {
            if self.freshness == Freshness::Stale && ticket.priority != Priority::Promotion {
                break;
            }
            if !self.is_open(lane) {
                continue;
            }
            let Some(step) = self.start_next(ticket.position) else { break };
            steps.push(step);
            positions.push(ticket.position);
            heads.extend(self.queue.head(lane).map(|next| Reverse((next, lane))));
        }
        positions.into_iter().for_each(|position| self.enqueue(position));
        steps
    }

    /// Takes a shard out of the queue and applies its step, unless the plan turns out to be stale.
    pub(crate) fn start_next(&mut self, position: u32) -> Option<Step> {
        let entry = &self.shards[position as usize];
        let (action, cause) = self.next_step(entry).expect("a shard in the queue has a step");
        if let Action::Start { node } | Action::Add { node, .. } = action
            && !self.room(node).fits(entry.shard.bytes.unwrap_or(0))
        {
            // The disk or the shard has grown since the plan.
            self.freshness = Freshness::Stale;
            return None;
        }
        let step = Step { shard: entry.id, action, cause };
        let shard = applied(entry.shard.clone(), action);
        self.withdraw(position);
        self.replace_shard(position, shard);
        self.count_in(position);
        Some(step)
    }

    fn is_open(&self, lane: Lane) -> bool {
        [lane.target, lane.source].into_iter().flatten().all(|node| !self.is_throttled(node, lane.limit))
            && !self.is_reached(lane.limit)
    }

    pub(crate) fn enqueue(&mut self, position: u32) {
        let entry = &self.shards[position as usize];
        let Some((action, cause)) = self.next_step(entry) else { return };

        let lane = match action {
            Action::Add { node, replaces } => Lane {
                target: Some(node),
                source: replaces.filter(|&source| self.counts_as_source(source)),
                limit: self.rules.limit_of_copy(cause.is_repair(), cause.is_balance()),
            },
            Action::HandOver { to } if cause == Cause::Primaries => {
                Lane { limit: Limit::HandOvers, target: Some(to), source: None }
            }
            _ => Lane::default(),
        };

        let priority = match action {
            Action::Promote { .. } => Priority::Promotion,
            Action::Start { .. } => Priority::FirstPrimary,
            Action::Add { .. } if cause.is_repair() => {
                Priority::Repair { in_sync: u8::try_from(self.count_active(&entry.shard)).unwrap_or(u8::MAX) }
            }
            _ if cause == Cause::Bytes => Priority::Bytes(Reverse(entry.shard.bytes.unwrap_or(0))),
            _ if cause.is_balance() => Priority::Balance,
            _ => Priority::Rule,
        };

        self.queue.insert(lane, self.ticket(position, priority));
        self.shards[position as usize].place = Some(Place { lane, priority });
    }

    pub(crate) fn dequeue(&mut self, position: u32) {
        if let Some(place) = self.shards[position as usize].place.take() {
            self.queue.remove(place.lane, self.ticket(position, place.priority));
        }
    }

    fn ticket(&self, position: u32, priority: Priority) -> Ticket {
        let id = self.shards[position as usize].id;
        Ticket { priority, set_hash: self.sets[id.set.0 as usize].hash, number: id.number, position }
    }

    fn count_active(&self, shard: &Shard) -> usize {
        shard.replicas.iter().filter(|replica| self.is_active(replica)).count()
    }

    /// The shard's next step, regardless of throttles.
    fn next_step(&self, entry: &ShardEntry) -> Option<(Action, Cause)> {
        let shard = &entry.shard;
        let plan = entry.plan.as_deref();
        if shard.is_frozen || shard.wanted == 0 {
            return None;
        }
        let Some(primary) = self.running_primary(shard) else {
            return self.step_without_primary(shard, plan).or_else(|| self.drop_of_lost(shard, plan?));
        };
        let plan = plan?;

        let successor = || {
            let others = shard.replicas.iter().filter(|replica| replica.node != primary.node);
            let able = others.filter(|replica| self.is_active(replica) && !shard.avoided.contains(&replica.node));
            self.best_primary(shard, Some(plan), able)
        };
        if self.is_draining(primary.node)
            && let Some(to) = successor().filter(|&to| !self.is_draining(to) && plan.removal(to).is_none())
            && !self.is_shunned(shard, to)
        {
            return Some((Action::HandOver { to }, Cause::Drain(primary.node)));
        }

        if let Some((node, cause)) = self.due_drop(shard, plan) {
            let action =
                if node == primary.node { Action::HandOver { to: successor()? } } else { Action::Drop { node } };
            return Some((action, cause));
        }

        if let Some(step) = self.drop_of_lost(shard, plan) {
            return Some(step);
        }

        let is_all_active = self.count_active(shard) == shard.replicas.len();
        if let Some(next) = plan.pending_moves(shard).next() {
            let is_ready = if next.cause.is_balance() {
                is_all_active && shard.replicas.len() == usize::from(shard.wanted)
            } else {
                primary.is_in_sync && !(self.rules.counts_all_moves && shard.is_moving())
            };
            let replaces = next.from.filter(|&node| shard.has(node));
            return is_ready.then_some((Action::Add { node: next.to, replaces }, next.cause));
        }

        let (to, cause) = self.pending_hand_over(entry)?;
        let is_ready = match cause {
            Cause::Pin => shard.replica(to).is_some_and(|replica| self.is_active(replica)),
            Cause::Primaries => is_all_active && shard.has(to),
            _ => false,
        };
        is_ready.then_some((Action::HandOver { to }, cause))
    }

    fn step_without_primary(&self, shard: &Shard, plan: Option<&ShardPlan>) -> Option<(Action, Cause)> {
        if self.has_no_source(shard) {
            return None;
        }
        let cause = if shard.has_started { Cause::NoPrimary } else { Cause::NewShard };
        let start = plan.and_then(|plan| plan.primary).filter(|&node| !shard.has(node));
        let start = start.map(|node| (Action::Start { node }, cause));
        let running = shard.replicas.iter().filter(|replica| self.is_running(replica));
        let promotion =
            self.best_primary(shard, None, running).map(|node| (Action::Promote { node }, Cause::NoPrimary));
        if self.seeks_fresh_start(shard) {
            // Only a plan tells whether another node can take the shard.
            return plan.filter(|plan| plan.sought_fresh_start).and(start.or(promotion));
        }
        promotion.or(start)
    }

    /// Prefers a replica that has the data, then one that is not shunned, then one that stays, then the planned
    /// primary, then the node with the fewest.
    fn best_primary<'a>(
        &self,
        shard: &Shard,
        plan: Option<&ShardPlan>,
        candidates: impl Iterator<Item = &'a Replica>,
    ) -> Option<NodeId> {
        let rank = |replica: &&Replica| {
            let entry = &self.nodes[replica.node.0 as usize];
            (
                !replica.is_in_sync && self.rules.is_stateful,
                self.is_shunned(shard, replica.node),
                !replica.is_in_sync,
                self.is_draining(replica.node),
                replica.is_leaving || plan.is_some_and(|plan| plan.removal(replica.node).is_some()),
                plan.and_then(|plan| plan.primary) != Some(replica.node),
                shard.pin.first() != Some(&replica.node),
                (u64::from(entry.counts.primaries) << 32).checked_div(entry.node.weight.into()).unwrap_or(u64::MAX),
                &entry.node.name,
            )
        };
        candidates.min_by_key(rank).map(|replica| replica.node)
    }

    /// A replica that the plan removes and that the shard no longer needs.
    fn due_drop(&self, shard: &Shard, plan: &ShardPlan) -> Option<(NodeId, Cause)> {
        let wanted = usize::from(shard.wanted);
        if shard.replicas.len() <= wanted {
            return None;
        }
        let active = self.count_active(shard);
        let is_due = |replica: &&Replica| {
            let is_active = self.is_active(replica);
            // Targets that are lost one after the other must not pile up.
            let is_useless = !replica.is_in_sync && shard.replicas.len() > 2 * wanted;
            let has_successor = |to| shard.replica(to).is_some_and(|to| !is_active || self.is_active(to));
            plan.removal(replica.node).is_some()
                && (active - usize::from(is_active) >= wanted || is_useless)
                && plan.moves.iter().all(|planned| planned.from != Some(replica.node) || has_successor(planned.to))
        };
        let rank = |replica: &&Replica| (!replica.is_leaving, &self.node(replica.node).name);
        let replica = shard.replicas.iter().filter(is_due).min_by_key(rank)?;
        let cause = if replica.is_leaving { Cause::Replaced(replica.node) } else { plan.removal(replica.node)? };
        Some((replica.node, if cause.is_balance() { Cause::Surplus } else { cause }))
    }

    /// Drops a lost replica beyond the wanted number, if the shard is stateless. Otherwise nodes that report and leave at once
    /// would pile up. A lost replica of a stateful shard may have its last data, so it waits for [`due_drop`](Self::due_drop).
    fn drop_of_lost(&self, shard: &Shard, plan: &ShardPlan) -> Option<(Action, Cause)> {
        if self.rules.is_stateful || shard.replicas.len() <= usize::from(shard.wanted) {
            return None;
        }

        // The last replica in sync stays: it is the stored sign that the shard has started.
        let in_sync = shard.replicas.iter().filter(|replica| replica.is_in_sync).count();
        let is_due = |replica: &&Replica| {
            matches!(plan.removal(replica.node), Some(Cause::NodeLost(_)))
                && (!replica.is_in_sync || in_sync > 1)
                && plan.pending_moves(shard).all(|planned| planned.from != Some(replica.node))
        };
        let rank = |replica: &&Replica| (!replica.is_leaving, replica.is_in_sync, &self.node(replica.node).name);
        let node = shard.replicas.iter().filter(is_due).min_by_key(rank)?.node;
        Some((Action::Drop { node }, Cause::NodeLost(node)))
    }

    /// The planned successor of the running primary.
    pub(crate) fn pending_hand_over(&self, entry: &ShardEntry) -> Option<(NodeId, Cause)> {
        let plan = entry.plan.as_deref()?;
        let to = plan.primary.filter(|to| !entry.shard.avoided.contains(to))?;
        let from = self.running_primary(&entry.shard).map(|replica| replica.node).filter(|&from| from != to)?;
        let cause = if entry.shard.pin.first() == Some(&to) {
            Cause::Pin
        } else if self.is_draining(from) {
            Cause::Drain(from)
        } else if plan.removal(from).is_some() {
            Cause::Replaced(from)
        } else if self.rules.balances_primaries()
            && self.rules.is_balance_target(self.node(to))
            // The counts of a shard follow only the nodes that hold it.
            && [from, to].iter().all(|&node| self.node(node).refusal.is_none() || !entry.shard.has(node))
        {
            Cause::Primaries
        } else {
            return None;
        };
        Some((to, cause))
    }
}

impl Cause {
    /// Whether the new replica makes up for one that is missing.
    pub(crate) fn is_repair(self) -> bool {
        matches!(self, Cause::NewShard | Cause::MissingReplica | Cause::NodeLost(_) | Cause::ReplicaFailed(_))
    }
}

fn applied(mut shard: Shard, action: Action) -> Shard {
    match action {
        Action::Start { node } => {
            shard.replicas.push(Replica::recovering(node));
            shard.primary = Some(node);
        }
        Action::Promote { node } => shard.primary = Some(node),
        Action::Add { node, replaces } => {
            for replica in &mut shard.replicas {
                replica.is_leaving |= Some(replica.node) == replaces;
            }
            shard.replicas.push(Replica::recovering(node));
        }
        Action::Drop { node } => shard.replicas.retain(|replica| replica.node != node),
        Action::HandOver { to } => {
            shard.primary = Some(to);
            shard.is_frozen = true;
        }
    }
    shard
}
