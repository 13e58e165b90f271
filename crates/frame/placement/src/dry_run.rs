//! Dry runs: the plan that the steps follow, as a report.

use crate::model::{NodeId, Shard};
use crate::output::{DryRun, HandOver, Load, LoadChange, Move, Unplaced};
use crate::plan::ShardPlan;
use crate::planner::{Freshness, Planner, ShardEntry};
use crate::queue::{Lane, Priority};

impl Planner {
    /// All that the planner would do if nothing else changed. No shard changes.
    ///
    /// Room that a dropped replica frees is not used before the next plan. Until the next call of `steps`, `put_node`
    /// or `set_rules`, an explanation of a shard without a planned copy counts the room that the planned copies take.
    pub fn dry_run(&mut self, now_milliseconds: u64) -> DryRun {
        self.notice_delays(now_milliseconds);
        let before: Vec<Load> = self.nodes.iter().map(|entry| entry.counts.load()).collect();
        let promoted = self.promote_all();
        if self.freshness != Freshness::Current {
            self.plan(now_milliseconds);
        }

        self.explains_dry_run = true;
        let mut run = DryRun { uneven_bytes: self.uneven_bytes.is_some(), ..DryRun::default() };
        let mut after: Vec<Load> = self.nodes.iter().map(|entry| Load { incoming: 0, ..entry.counts.load() }).collect();
        // For each node, the replicas that it gains less those that it could have kept.
        let mut gains = vec![0_i64; self.nodes.len()];
        for set in self.set_names.values() {
            for &position in self.sets[set.0 as usize].shards.values() {
                let entry = &self.shards[position as usize];
                if let Some(plan) = &entry.plan {
                    self.report_shard(entry, plan, &mut run);
                    project_shard(&entry.shard, plan, &mut after, &mut gains);
                }
            }
        }
        run.lower_bound = gains.into_iter().map(|gain| gain.max(0).unsigned_abs()).sum();

        let evicting = self.nodes().filter(|&(id, node)| self.rules.eviction(id, node).is_some());
        run.stranded = evicting.map(|(id, _)| u64::from(after[id.0 as usize].replicas)).sum();
        let change = |(node, _): (NodeId, _)| LoadChange {
            node,
            before: before[node.0 as usize],
            after: after[node.0 as usize],
        };
        run.nodes = self.nodes().map(change).collect();

        for (position, shard) in promoted {
            self.freshness = Freshness::Stale;
            self.update_shard(position, shard);
        }
        run
    }

    /// Makes the promotions that precede a plan, and returns the shards as they were.
    fn promote_all(&mut self) -> Vec<(u32, Shard)> {
        let mut promoted = Vec::new();
        while let Some(ticket) = self.queue.head(Lane::default()).filter(|head| head.priority == Priority::Promotion) {
            promoted.push((ticket.position, self.shards[ticket.position as usize].shard.clone()));
            self.start_next(ticket.position);
            self.enqueue(ticket.position);
        }
        promoted
    }

    fn report_shard(&self, entry: &ShardEntry, plan: &ShardPlan, run: &mut DryRun) {
        let shard = &entry.shard;
        run.moves.extend(plan.pending_moves(shard).map(|planned| Move {
            shard: entry.id,
            from: planned.from,
            to: planned.to,
            bytes: shard.bytes,
            cause: planned.cause,
        }));
        if let (Some(from), Some((to, _))) = (shard.primary, self.pending_hand_over(entry)) {
            run.hand_overs.push(HandOver { shard: entry.id, from, to });
        }
        if plan.unplaced > 0 {
            run.unplaced.push(Unplaced { shard: entry.id, replicas: plan.unplaced });
        }
    }
}

/// Applies the rest of a shard's plan to the loads.
fn project_shard(shard: &Shard, plan: &ShardPlan, loads: &mut [Load], gains: &mut [i64]) {
    let bytes = shard.bytes.unwrap_or(0);
    for planned in plan.pending_moves(shard) {
        let load = &mut loads[planned.to.0 as usize];
        load.replicas += 1;
        load.bytes = load.bytes.saturating_add(bytes);
        gains[planned.to.0 as usize] += 1;
    }
    // No replica is dropped while the shard lacks one.
    for replica in shard.replicas.iter().filter(|replica| plan.unplaced == 0 && plan.removal(replica.node).is_some()) {
        let load = &mut loads[replica.node.0 as usize];
        load.replicas -= 1;
        load.bytes = load.bytes.saturating_sub(bytes);
        gains[replica.node.0 as usize] -= i64::from(!replica.is_failed);
    }
    if let Some(primary) = plan.primary {
        loads[primary.0 as usize].primaries += 1;
        if let Some(present) = shard.primary {
            loads[present.0 as usize].primaries -= 1;
        }
    }
}
