//! Counts of load and progress, kept up to date with each change of a shard.
//!
//! A shard's part depends on the shard, its plan, the rules, and the states and refusals of its nodes. So the shard is
//! withdrawn before one of these changes, and entered again afterwards.

use std::ops::{AddAssign, SubAssign};

use crate::model::{NodeState, Shard};
use crate::output::{Load, Progress};
use crate::planner::Planner;
use crate::queue::Limit;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct NodeCounts {
    pub(crate) replicas: u32,
    pub(crate) primaries: u32,
    pub(crate) incoming: u32,
    /// The count that `recoveries_per_node` limits.
    pub(crate) recoveries: u32,
    /// Those of them that count for `concurrent_repairs`.
    pub(crate) repairs: u32,
    pub(crate) bytes: u128,
    /// Bytes that the disk may not show yet.
    pub(crate) incoming_bytes: u128,
    /// Replicas that are being replaced or have failed, and their bytes.
    pub(crate) leaving: u32,
    pub(crate) leaving_bytes: u128,
}

impl NodeCounts {
    pub(crate) fn load(&self) -> Load {
        let bytes = u64::try_from(self.bytes).unwrap_or(u64::MAX);
        Load { replicas: self.replicas, primaries: self.primaries, bytes, incoming: self.incoming }
    }
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct Totals {
    pub(crate) progress: Progress,
    /// The count that `concurrent_moves` limits.
    pub(crate) limited_moves: u64,
    /// The count that `concurrent_repairs` limits.
    pub(crate) limited_repairs: u64,
    /// The count that `concurrent_hand_overs` limits.
    pub(crate) changing_primaries: u64,
}

#[derive(Clone, Copy)]
enum Sign {
    Plus,
    Minus,
}

impl Sign {
    fn apply<T: AddAssign + SubAssign>(self, count: &mut T, amount: impl Into<T>) {
        match self {
            Sign::Plus => *count += amount.into(),
            Sign::Minus => *count -= amount.into(),
        }
    }
}

impl Planner {
    /// Adds a shard to the counts, and its next step to the queue.
    pub(crate) fn enter(&mut self, position: u32) {
        self.count_in(position);
        self.enqueue(position);
    }

    pub(crate) fn count_in(&mut self, position: u32) {
        self.count(position, Sign::Plus);
    }

    /// Takes a shard out of the counts and the queue.
    pub(crate) fn withdraw(&mut self, position: u32) {
        self.count(position, Sign::Minus);
        self.dequeue(position);
    }

    fn count(&mut self, position: u32, sign: Sign) {
        let entry = &self.shards[position as usize];
        let shard = &entry.shard;
        let is_moving = shard.is_moving();
        let has_source = !self.has_no_source(shard);
        let running = shard.replicas.iter().filter(|replica| self.is_running(replica)).count();
        let leaving = shard.replicas.iter().filter(|replica| is_moving && replica.is_leaving).count();
        let copies = entry.plan.as_ref().map_or(0, |plan| plan.pending_moves(shard).count());
        let hands_over = self.pending_hand_over(entry).is_some();
        let is_repair = is_moving && self.is_limited_repair(shard);
        let limited_moves = self.limited_moves(shard);
        // A primary that hangs must not hold back the hand-overs of other shards for ever.
        let is_starting = shard.is_starting
            && self.running_primary(shard).is_some_and(|primary| self.node(primary.node).refusal.is_none());

        let progress = &mut self.totals.progress;
        sign.apply(&mut progress.missing_replicas, usize::from(shard.wanted).saturating_sub(running) as u64);
        sign.apply(&mut progress.moves_under_way, leaving as u64);
        sign.apply(&mut progress.copies_planned, copies as u64);
        sign.apply(&mut progress.hand_overs_planned, hands_over);
        let limited = if is_repair { &mut self.totals.limited_repairs } else { &mut self.totals.limited_moves };
        sign.apply(limited, limited_moves);
        sign.apply(&mut self.totals.changing_primaries, shard.is_frozen || is_starting);

        let bytes = shard.bytes.unwrap_or(0);
        for replica in &shard.replicas {
            let is_primary = shard.primary == Some(replica.node);
            // A replica without a source copies nothing, and must not hold back other shards for ever.
            // It keeps its room, because the source can return.
            let lacks_data = !replica.is_in_sync && !replica.is_failed;
            let is_filling = lacks_data && has_source;
            let (is_recovery, takes_bytes) = if self.rules.counts_all_moves {
                (is_moving && (replica.is_leaving || is_filling), is_moving && lacks_data && !replica.is_leaving)
            } else {
                (is_filling && !is_primary, lacks_data)
            };
            let counts = &mut self.nodes[replica.node.0 as usize].counts;
            sign.apply(&mut counts.replicas, true);
            sign.apply(&mut counts.primaries, is_primary);
            sign.apply(&mut counts.incoming, is_filling && !is_primary);
            sign.apply(&mut counts.recoveries, is_recovery);
            sign.apply(&mut counts.repairs, is_recovery && is_repair);
            sign.apply(&mut counts.bytes, bytes);
            if is_moving && replica.is_leaving || self.rules.loss(replica, false).is_some() {
                sign.apply(&mut counts.leaving, true);
                sign.apply(&mut counts.leaving_bytes, bytes);
            }
            sign.apply(&mut counts.incoming_bytes, if takes_bytes { bytes } else { 0 });
        }
    }

    /// Whether a moving shard counts for `concurrent_repairs`.
    fn is_limited_repair(&self, shard: &Shard) -> bool {
        let is_repair = shard.replicas.iter().any(|replica| replica.is_leaving && !self.is_running(replica));
        self.rules.limit_of_copy(is_repair, false) == Limit::Repairs
    }

    /// Whether each replica that a move waits for has failed or is on a node with a refusal. With `counts_all_moves`, a refusal
    /// stops no copy under way.
    fn is_stalled(&self, shard: &Shard) -> bool {
        let mut awaited =
            shard.replicas.iter().filter(|it| !it.is_leaving && (it.is_failed || !it.is_in_sync)).peekable();
        let is_refused = |node| !self.rules.counts_all_moves && self.node(node).refusal.is_some();
        awaited.peek().is_some() && awaited.all(|it| it.is_failed || is_refused(it.node))
    }

    /// A shard does not store why a replica leaves. One that leaves a live node counts as a move for balance.
    fn limited_moves(&self, shard: &Shard) -> u64 {
        if !shard.is_moving() || self.is_stalled(shard) {
            return 0;
        }
        if self.rules.counts_all_moves {
            return 1;
        }
        let leaving = shard.replicas.iter().filter(|replica| replica.is_leaving && !replica.is_failed);
        leaving.filter(|replica| self.node(replica.node).state == NodeState::Live).count() as u64
    }
}
