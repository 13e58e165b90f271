//! Grid of a group's workers and shards. Making one reads all shards, so the grid of a large group is used again for a while.

use std::sync::{Mutex, PoisonError};
use std::time::Instant;

use frontend::view::browser::{Grid, GridChoice, GridReplica, GridShard, GridWords, Link, Row};
use frontend::view::{Severity, Text};
use state::State;

use super::SHARDS;
use crate::driver::unix_milliseconds;
use crate::group::{ShardView, WorkerView};
use crate::survey::Survey;
use crate::{keys, store};

const WORDS: GridWords = GridWords {
    node: Text::new("Worker", "工作节点"),
    shard: Text::new("Shard", "分片"),
    primary: Text::new("Primary", "主副本"),
    secondary: Text::new("Secondary", "从副本"),
};

/// A grid is used for this multiple of the time that it took. So the open pages of a group take a tenth of a processor.
const REUSE_FACTOR: u32 = 9;
/// The grids that are kept.
const KEPT_MAX: usize = 16;

/// The last grids. The lock also lets only one group at a time into memory.
#[derive(Default)]
pub(super) struct Grids(Mutex<Vec<Kept>>);

struct Kept {
    group: String,
    grid: Grid,
    until: Instant,
}

impl Grids {
    /// `None` if the group does not exist.
    pub(super) fn of(&self, state: &State, name: &str) -> Option<Grid> {
        let mut kept = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let start = Instant::now();
        kept.retain(|kept| kept.until > start);
        if let Some(found) = kept.iter().find(|kept| kept.group == name) {
            return Some(found.grid.clone());
        }
        let now = unix_milliseconds();
        let grid = grid(&Survey::of(&store::load_routing(state, name, now)?, now));
        if kept.len() == KEPT_MAX {
            kept.remove(0);
        }
        let until = Instant::now() + start.elapsed() * REUSE_FACTOR;
        kept.push(Kept { group: name.to_owned(), grid: grid.clone(), until });
        Some(grid)
    }
}

pub(super) fn grid(survey: &Survey<'_>) -> Grid {
    let mut choice = GridChoice::default();
    for shard in survey.group.shards() {
        choice.offer(survey.urgency(&shard), || shard);
    }
    let mut workers: Vec<&WorkerView> = survey.workers.values().collect();
    workers.sort_by_key(|worker| &worker.value.zone);
    let has_weights = workers.iter().any(|worker| worker.value.weight != 1);
    let row = |worker: &WorkerView| {
        Row::new(&worker.name)
            .field("zone", Some(worker.value.zone.as_str()).filter(|zone| !zone.is_empty()))
            .field("state", survey.worker_state(worker))
            .field("weight", has_weights.then_some(worker.value.weight))
            .field("disk_free_bytes", worker.value.disk.map(|disk| disk.free))
            .field("replicas", worker.load.replicas)
            .field("primaries", worker.load.primaries)
            .severity((!survey.is_running(&worker.name) || worker.silent.is_some()).then_some(Severity::Warning))
    };
    choice.into_grid(WORDS, workers.into_iter().map(row).collect(), |shard| describe(survey, &shard))
}

fn describe(survey: &Survey<'_>, shard: &ShardView) -> GridShard {
    let (set, number) = keys::split_shard(&shard.name).expect("a group has only shards with valid names");
    let replica =
        |worker: &String| GridReplica { node: worker.clone(), state: survey.replica_state(&shard.value, worker) };
    GridShard {
        set: set.to_owned(),
        number,
        link: Some(Link { collection: SHARDS, name: format!("{}/{}", survey.group.name(), shard.name).into_bytes() }),
        replicas: shard.value.replicas.iter().map(replica).collect(),
        moves: survey.moves(&shard.value),
        unplaced: survey.unplaced(shard),
        reason: survey.reason(shard),
    }
}
