//! Rules for RocketMQ's rows in `conclave snapshot load`.

use frontend::migration::live::load::LoadRules;
use prost::Message as _;
use state::{State, TableId, TableSpec};

use crate::tables::{BROKERS, MAPPINGS, ReplicaSet, SETS, SETTINGS, TOPICS};

/// The rules for RocketMQ.
pub(crate) struct RocketMqLoadRules;

impl LoadRules for RocketMqLoadRules {
    fn holds_data(&self, state: &State, _: &[TableSpec]) -> bool {
        [BROKERS, TOPICS, MAPPINGS, SETTINGS, SETS].iter().any(|table| !state.is_empty(*table))
    }

    fn merges(&self, table: TableId, _: &[u8]) -> bool {
        table == SETS
    }

    /// A broker set stays as it is if the backup knows only older epochs of it. Brokers ignore lower epochs, and the replicas that
    /// were in sync at the time of the backup may lack messages.
    fn merge(&self, table: TableId, _: &[u8], present: &[u8], loaded: Option<&[u8]>) -> Option<Vec<u8>> {
        if table != SETS {
            return None;
        }
        let epochs = |value: &[u8]| ReplicaSet::decode(value).ok().map(|set| (set.master_epoch, set.in_sync_epoch));
        (epochs(present) > epochs(loaded.unwrap_or_default())).then(|| present.to_vec())
    }

    fn consequences(&self) -> &'static str {
        "RocketMQ brokers and clients are disconnected. A broker set with newer epochs than the backup's keeps its master and replicas."
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_load_lowers_no_epoch_of_a_broker_set() {
        let set = |master_epoch, in_sync_epoch| {
            ReplicaSet { master_epoch, in_sync_epoch, next_id: 3, ..ReplicaSet::default() }.encode_to_vec()
        };
        let stays = |loaded: Option<Vec<u8>>| {
            RocketMqLoadRules.merge(SETS, b"set", &set(5, 7), loaded.as_deref()) == Some(set(5, 7))
        };
        assert!(stays(Some(set(4, 6))) && stays(Some(set(5, 6))) && stays(None));
        assert!(!stays(Some(set(5, 7))) && !stays(Some(set(6, 8))));
        assert_eq!(RocketMqLoadRules.merge(SETS, b"set", &set(0, 0), None), None, "the set never had a master");
    }
}
