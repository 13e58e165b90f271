//! Compares the draft with the present placement, and pairs each new replica with the one that it replaces.

use super::draft::{Draft, DraftShard, NONE};
use super::{PlannedMove, ShardPlan, repair};
use crate::output::Cause;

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
    {
        return None;
    }
    let mut plan = Box::new(ShardPlan {
        primary: (primary != NONE && primary != shard.primary).then(|| draft.node(primary).id),
        unplaced: u8::try_from(unplaced).unwrap_or(u8::MAX),
        was_frozen: shard.is_frozen,
        awaits_repair: shard.is_frozen && (unplaced > 0 || !shard.pin().is_empty() || breaks_a_rule(draft, shard)),
        ..ShardPlan::default()
    });
    pair(draft, shard, &mut plan);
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

/// Pairs within a zone come first. Then no zone is above its limit in between, in any order of the moves.
fn pair(draft: &Draft, shard: &DraftShard, plan: &mut ShardPlan) {
    let balance = if shard.is_swapped_for_bytes { Cause::Bytes } else { Cause::Balance };
    let copies = shard.slots.clone().filter(|&slot| draft.is_copy(slot));
    let mut targets: Vec<u32> = copies.clone().map(|slot| draft.node_of[slot as usize]).collect();
    let homes = copies.map(|slot| draft.home_of[slot as usize]).filter(|&home| home != NONE);
    let mut sources: Vec<(u32, Cause)> =
        homes.map(|home| (home, balance)).chain(shard.outgoing().iter().copied()).collect();

    // A running replica always gets a successor. A lost one gets it if the shard has enough new replicas.
    for (is_lost, needs_zone) in [(false, true), (false, false), (true, true), (true, false)] {
        sources.retain(|&(from, cause)| {
            let fits = |&to: &u32| !needs_zone || draft.node(to).zone == draft.node(from).zone;
            let is_due = cause != Cause::Surplus && cause.is_repair() == is_lost;
            // A pinned node is the natural successor of a replica that the pin displaces.
            let rank = |&index: &usize| shard.pin().contains(&targets[index]) != (cause == Cause::Pin);
            let Some(index) = (0..targets.len()).filter(|&index| is_due && fits(&targets[index])).min_by_key(rank)
            else {
                return true;
            };
            let to = draft.node(targets.remove(index)).id;
            plan.moves.push(PlannedMove { from: Some(draft.node(from).id), to, cause });
            false
        });
    }
    let missing = |to: u32| PlannedMove { from: None, to: draft.node(to).id, cause: Cause::MissingReplica };
    plan.moves.extend(targets.into_iter().map(missing));
    plan.moves.sort_by_key(|planned| (!planned.cause.is_repair(), planned.cause.is_balance()));
    plan.drops = sources.into_iter().map(|(node, cause)| (draft.node(node).id, cause)).collect();
}
