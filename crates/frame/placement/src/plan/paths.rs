//! Paths of moves within one set. Each node on the way gains one slot and loses another, so only the ends change
//! their counts.

use super::draft::{Draft, NONE};

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Move {
    pub(super) slot: u32,
    pub(super) to: u32,
}

#[derive(Clone, Default)]
pub(super) struct Path {
    /// The copies that the moves add to the plan.
    pub(super) cost: i32,
    /// The move to the end comes first, so that a full node gives before it takes.
    pub(super) moves: Vec<Move>,
}

/// The matrix of cheap paths between the nodes, with one row for each source, by the algorithm of Floyd and Warshall.
///
/// A path moves each shard once, so its moves do not depend on each other. `index_of` gives a node's place in `nodes`.
pub(super) fn of_set(
    draft: &Draft,
    set: u32,
    (nodes, index_of): (&[u32], &[u32]),
    is_allowed: impl Fn(Move) -> bool,
) -> Vec<Option<Path>> {
    let size = nodes.len();
    let mut paths: Vec<Option<Path>> = vec![None; size * size];
    for slot in draft.sets[set as usize].slots.clone().filter(|&slot| draft.is_movable(slot)) {
        let row = index_of[draft.node_of[slot as usize] as usize];
        if row == NONE {
            continue;
        }
        for (path, &to) in paths[row as usize * size..].iter_mut().zip(nodes) {
            let cost = draft.cost(slot, to).into();
            if is_cheaper(cost, path.as_ref()) && is_allowed(Move { slot, to }) {
                *path = Some(Path { cost, moves: vec![Move { slot, to }] });
            }
        }
    }

    let shard = |step: &Move| draft.shard_of[step.slot as usize];
    for middle in 0..size {
        for row in (0..size).filter(|&row| row != middle) {
            for column in (0..size).filter(|&column| column != middle) {
                let Some(first) = &paths[row * size + middle] else { break };
                let Some(second) = &paths[middle * size + column] else { continue };
                let cost = first.cost + second.cost;
                if is_cheaper(cost, paths[row * size + column].as_ref())
                    && first.moves.iter().all(|one| second.moves.iter().all(|other| shard(one) != shard(other)))
                {
                    let moves = [&second.moves[..], &first.moves].concat();
                    paths[row * size + column] = Some(Path { cost, moves });
                }
            }
        }
    }
    paths
}

pub(super) fn is_cheaper(cost: i32, known: Option<&Path>) -> bool {
    known.is_none_or(|path| cost < path.cost)
}
