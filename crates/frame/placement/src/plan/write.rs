//! Compares the draft with the present placement, and pairs each new replica with the one that it replaces.

use super::draft::{Draft, DraftShard, Freedom, NONE};
use super::{PlannedMove, ShardPlan, repair};
use crate::output::{Cause, Decider};

/// A move, with the draft's numbers of the nodes.
#[derive(Clone, Copy)]
struct Pair {
    from: Option<u32>,
    to: u32,
    cause: Cause,
}

/// The plan of one shard, or `None` if it stays as it is.
pub(super) fn shard_plan(draft: &Draft, shard: &DraftShard, primary: u32) -> Option<Box<ShardPlan>> {
    let members = draft.members(shard);
    let unplaced = members.iter().filter(|&&node| node == NONE).count();
    let is_draining = shard.primary != NONE && !draft.node(shard.primary).is_live;
    if members == draft.homes(shard)
        && primary == shard.primary
        && unplaced == 0
        && shard.outgoing().is_empty()
        && !shard.is_frozen
        && !is_draining
        && shard.freedom != Freedom::FreshStart
    {
        return None;
    }

    let mut plan = Box::new(ShardPlan {
        primary: (primary != NONE && primary != shard.primary).then(|| draft.node(primary).id),
        unplaced: u8::try_from(unplaced).unwrap_or(u8::MAX),
        was_frozen: shard.is_frozen,
        sought_fresh_start: shard.freedom == Freedom::FreshStart,
        awaits_repair: shard.is_frozen && (unplaced > 0 || !shard.pin().is_empty() || breaks_a_rule(draft, shard)),
        ..ShardPlan::default()
    });

    let (mut moves, drops) = pair(draft, shard);
    name_crowding(draft, shard, &mut moves);
    order(draft, shard, &mut moves);
    let id = |node: u32| draft.node(node).id;
    let planned = |pair: Pair| PlannedMove { from: pair.from.map(id), to: id(pair.to), cause: pair.cause };
    plan.moves = moves.into_iter().map(planned).collect();
    plan.drops = drops.into_iter().map(|(node, cause)| (id(node), cause)).collect();

    if shard.primary == NONE {
        // The first copy is the empty primary.
        let first = plan.moves.iter().position(|planned| Some(planned.to) == plan.primary);
        plan.moves[..first.map_or(0, |first| first + 1)].rotate_right(usize::from(first.is_some()));
        if let Some(first) = plan.moves.first_mut().filter(|first| first.from.is_none()) {
            first.cause = Cause::NewShard;
        }
    }
    Some(plan)
}

fn breaks_a_rule(draft: &Draft, shard: &DraftShard) -> bool {
    shard.slots.clone().any(|slot| repair::violation(draft, slot).is_some())
        || draft.members(shard).iter().any(|&node| node != NONE && repair::overflow(draft, node).is_some())
}

/// The moves, within a zone where that is possible, and the replicas that go without a successor.
fn pair(draft: &Draft, shard: &DraftShard) -> (Vec<Pair>, Vec<(u32, Cause)>) {
    let balance = if shard.is_swapped_for_bytes { Cause::Bytes } else { Cause::Balance };
    let copies = shard.slots.clone().filter(|&slot| draft.is_copy(slot));
    let mut targets: Vec<u32> = copies.clone().map(|slot| draft.node_of[slot as usize]).collect();
    let homes = copies.map(|slot| draft.home_of[slot as usize]).filter(|&home| home != NONE);
    let mut sources: Vec<(u32, Cause)> =
        shard.outgoing().iter().copied().chain(homes.map(|home| (home, balance))).collect();

    let mut moves = Vec::with_capacity(targets.len());
    // A running replica always gets a successor. A lost one gets it if the shard has enough new replicas.
    for (is_lost, needs_zone) in [(false, true), (false, false), (true, true), (true, false)] {
        sources.retain(|&(from, cause)| {
            let is_due = cause != Cause::Surplus && cause.is_repair() == is_lost;
            let fits =
                |&index: &usize| is_due && (!needs_zone || draft.node(targets[index]).zone == draft.node(from).zone);
            // A zone with too many takes only its own replicas. A pin gets its own node, and a move for balance one
            // that balance may fill.
            let rank = |&index: &usize| {
                let to = targets[index];
                (
                    !needs_zone && is_crowded(draft, shard, draft.node(to).zone),
                    shard.pin().contains(&to) != (cause == Cause::Pin),
                    draft.node(to).is_target != cause.is_balance(),
                )
            };
            let Some(index) = (0..targets.len()).filter(fits).min_by_key(rank) else { return true };
            moves.push(Pair { from: Some(from), to: targets.remove(index), cause });
            false
        });
    }

    moves.extend(targets.into_iter().map(|to| Pair { from: None, to, cause: Cause::MissingReplica }));
    (moves, sources)
}

fn is_crowded(draft: &Draft, shard: &DraftShard, zone: u32) -> bool {
    let members = draft.members(shard).iter().filter(|&&node| node != NONE && draft.node(node).zone == zone);
    members.count() > usize::from(shard.zone_limit)
}

/// The present replicas in a zone that are neither lost nor surplus, after the moves that have `started`.
fn count_in_zone(draft: &Draft, shard: &DraftShard, started: &[Pair], zone: u32) -> usize {
    let evicted = shard.outgoing().iter().filter(|gone| gone.1 != Cause::Surplus && !gone.1.is_repair());
    let present = draft.homes(shard).iter().copied().chain(evicted.map(|gone| gone.0));
    let staying = present.filter(|&node| node != NONE && started.iter().all(|pair| pair.from != Some(node)));
    staying.chain(started.iter().map(|pair| pair.to)).filter(|&node| draft.node(node).zone == zone).count()
}

/// A replica that leaves a zone with too many does so for awareness, not for balance.
fn name_crowding(draft: &Draft, shard: &DraftShard, moves: &mut [Pair]) {
    moves.sort_by_key(|pair| pair.cause.is_balance());
    for index in 0..moves.len() {
        let Pair { from: Some(from), to, cause } = moves[index] else { continue };
        let source = draft.node(from);
        let left: Vec<Pair> = moves[..index].iter().copied().filter(|pair| !pair.cause.is_balance()).collect();
        if draft.corrects_violations
            && cause.is_balance()
            && source.zone != draft.node(to).zone
            && count_in_zone(draft, shard, &left, source.zone) > usize::from(shard.zone_limit)
        {
            moves[index].cause = Cause::Violation(source.id, Decider::Awareness);
        }
    }
}

/// Puts the most urgent moves first. A move into a zone waits for those that make room there.
fn order(draft: &Draft, shard: &DraftShard, moves: &mut [Pair]) {
    moves.sort_by_key(|pair| (!pair.cause.is_repair(), pair.cause.is_balance()));
    if moves.iter().all(|pair| pair.cause.is_repair()) {
        return;
    }
    for next in 0..moves.len() - 1 {
        let is_legal = |&index: &usize| {
            let started = [&moves[..next], &[moves[index]]].concat();
            let zone = draft.node(moves[index].to).zone;
            let is_within_zone = moves[index].from.is_some_and(|from| draft.node(from).zone == zone);
            is_within_zone || count_in_zone(draft, shard, &started, zone) <= usize::from(shard.zone_limit)
        };
        let index = (next..moves.len()).find(is_legal).unwrap_or(next);
        moves[next..=index].rotate_right(1);
    }
}
