//! The shards that remember a failure, by worker. Such a shard depends on the worker's key, also if the worker holds no replica of it.

use std::collections::{BTreeMap, BTreeSet};

use placement::ShardId;

#[derive(Clone, Debug, Default)]
pub(super) struct FailureIndex {
    workers: BTreeMap<ShardId, BTreeSet<String>>,
    shards: BTreeMap<String, BTreeSet<ShardId>>,
}

impl FailureIndex {
    /// Replaces the workers on which a shard has failed.
    pub(super) fn set(&mut self, id: ShardId, workers: BTreeSet<String>) {
        for worker in self.workers.remove(&id).unwrap_or_default() {
            let shards = self.shards.get_mut(&worker).expect("both maps have each pair");
            shards.remove(&id);
            if shards.is_empty() {
                self.shards.remove(&worker);
            }
        }
        for worker in &workers {
            self.shards.entry(worker.clone()).or_default().insert(id);
        }
        if !workers.is_empty() {
            self.workers.insert(id, workers);
        }
    }

    pub(super) fn all(&self) -> impl Iterator<Item = &ShardId> {
        self.workers.keys()
    }

    pub(super) fn of(&self, worker: &str) -> impl Iterator<Item = &ShardId> {
        self.shards.get(worker).into_iter().flatten()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_worker_concerns_only_the_shards_that_have_failed_on_it() {
        let [first, second] = [0, 1].map(|number| ShardId { number, ..ShardId::default() });
        let mut index = FailureIndex::default();
        index.set(first, ["a".to_owned(), "b".to_owned()].into());
        index.set(second, ["b".to_owned()].into());
        assert_eq!([index.of("a").count(), index.of("b").count(), index.of("c").count()], [1, 2, 0]);
        index.set(first, BTreeSet::new());
        assert!(index.all().eq([&second]) && index.shards.keys().eq(["b"]));
    }
}
