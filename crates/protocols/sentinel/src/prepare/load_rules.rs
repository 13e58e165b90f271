//! Rules for the rows of Sentinel in `conclave snapshot load`.
//!
//! A load does not take the servers back in time. With an old topology, the controller could make the master copy a former master.

use frontend::migration::live::load::LoadRules;
use prost::Message as _;
use state::{State, TableId, TableSpec};

use crate::tables::{ReplicaSet, SERVERS, SETS};

/// The rules for Sentinel.
pub(crate) struct SentinelLoadRules;

impl LoadRules for SentinelLoadRules {
    fn holds_data(&self, state: &State, _: &[TableSpec]) -> bool {
        !state.is_empty(SETS)
    }

    fn merges(&self, table: TableId, _: &[u8]) -> bool {
        matches!(table, SETS | SERVERS)
    }

    fn merge(&self, table: TableId, _: &[u8], present: &[u8], loaded: Option<&[u8]>) -> Option<Vec<u8>> {
        match table {
            SETS => {
                let loaded = loaded.and_then(|loaded| ReplicaSet::decode(loaded).ok());
                merge_set(ReplicaSet::decode(present).ok()?, loaded).map(|set| set.encode_to_vec())
            }
            // A topology that stays needs its keys.
            SERVERS => Some(present.to_vec()),
            _ => None,
        }
    }

    fn consequences(&self) -> &'static str {
        "Clients of Sentinel are disconnected. A replica set gets the backup's options, and keeps its master and replicas if they \
         are newer."
    }
}

/// `None` takes the backup's row, or its lack of one.
fn merge_set(present: ReplicaSet, loaded: Option<ReplicaSet>) -> Option<ReplicaSet> {
    // A failover under way must end, or the set may stay without a master.
    let is_failing_over = present.topology.failover.is_some();
    let Some(loaded) = loaded else { return is_failing_over.then_some(present) };
    // Versions and epochs begin again when a set is removed and added.
    let is_newer = if present.topology.id == loaded.topology.id {
        present.topology.version > loaded.topology.version
    } else {
        present.changed_unix_milliseconds > loaded.changed_unix_milliseconds
    };
    (is_failing_over || is_newer).then_some(ReplicaSet { options: loaded.options, ..present })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::controller::{Failover, Topology};
    use crate::tables::SetOptions;

    fn set(id: u64, version: u64, changed_unix_milliseconds: u64, quorum: u64) -> ReplicaSet {
        let topology = Topology { id, version, ..Topology::default() };
        ReplicaSet { topology, options: SetOptions::new(quorum, 5000), changed_unix_milliseconds }
    }

    fn merged(present: &ReplicaSet, loaded: Option<&ReplicaSet>) -> Option<ReplicaSet> {
        let loaded = loaded.map(ReplicaSet::encode_to_vec);
        let value = SentinelLoadRules.merge(SETS, b"m", &present.encode_to_vec(), loaded.as_deref())?;
        Some(ReplicaSet::decode(&value[..]).unwrap())
    }

    #[test]
    fn a_load_restores_the_options_of_a_set_and_no_older_topology() {
        let present = set(1, 5, 100, 2);
        assert_eq!(merged(&present, Some(&set(1, 4, 200, 3))), Some(set(1, 5, 100, 3)));
        assert_eq!(merged(&present, Some(&set(2, 9, 50, 3))), Some(set(1, 5, 100, 3)), "the set was added again");
        assert_eq!(merged(&present, Some(&set(1, 6, 50, 3))), None);
        assert_eq!(merged(&present, Some(&set(2, 0, 200, 3))), None);
    }

    #[test]
    fn a_load_removes_a_set_unless_its_failover_is_under_way() {
        let mut present = set(1, 5, 100, 2);
        assert_eq!(merged(&present, None), None);
        present.topology.failover = Some(Failover::default());
        assert_eq!(merged(&present, None), Some(present));
    }
}
