//! Responses of a controller, read from a state: masters, replicas and sets in sync. Changes nothing.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::{Value, json};
use state::State;

use crate::error::code;
use crate::tables::{self, ReplicaSet};
use crate::wire::Response;
use crate::wire::json::{self, Entries, TooLarge};

/// The replicas in sync, as a body.
pub(crate) fn in_sync(set: &ReplicaSet) -> Value {
    json!({"syncStateSet": set.in_sync, "syncStateSetEpoch": set.in_sync_epoch})
}

/// The fields that tell the master and both epochs; none without a master.
pub(crate) fn master_fields(set: &ReplicaSet) -> BTreeMap<String, String> {
    let Some((id, address)) = set.master_address() else { return BTreeMap::new() };
    let fields = [
        ("masterBrokerId", id.to_string()),
        ("masterAddress", address.to_owned()),
        ("masterEpoch", set.master_epoch.to_string()),
        ("syncStateSetEpoch", set.in_sync_epoch.to_string()),
    ];
    fields.map(|(name, value)| (name.to_owned(), value)).into()
}

/// The next free ID of a set: code 1012.
pub(crate) fn next_id(state: &State, cluster: &str, set: &str) -> Response {
    let next = tables::replica_set(state, set).map_or(1, |set| set.next_id);
    Response::default().with("clusterName", cluster).with("brokerName", set).with("nextBrokerId", next)
}

/// The master of a set and the replicas in sync: code 1004.
pub(crate) fn of_set(state: &State, name: &str) -> Response {
    let Some(set) = tables::replica_set(state, name) else {
        return Response::refused(code::CONTROLLER_BROKER_METADATA_NOT_EXIST, "Broker metadata is not existed");
    };
    // A running broker that saw a newer epoch would ask for a master, and pass for one without a role.
    let epoch = if set.takeover.is_some() { 0 } else { set.master_epoch };
    let mut answer = Response::body(&in_sync(&set)).with("masterEpoch", epoch);
    answer.fields.extend(master_fields(&set));
    answer.fields.remove("syncStateSetEpoch");
    answer
}

/// Everything of some sets, for tools: code 1006. Unknown sets are left out.
pub(crate) fn of_sets(state: &State, names: &BTreeSet<String>, limit: usize) -> Result<Response, TooLarge> {
    let described = |name: &String| {
        let set = tables::replica_set(state, name)?;
        let (in_sync, others): (Vec<_>, Vec<_>) = set.replicas.iter().partition(|(id, _)| set.in_sync.contains(id));
        let list = |replicas: Vec<(&u64, &tables::Replica)>| {
            let replica = |(id, replica): (&u64, &tables::Replica)| {
                let alive = tables::replica_lease(state, name, *id).is_some();
                json!({"brokerName": name, "brokerId": id, "brokerAddress": replica.address, "alive": alive})
            };
            replicas.into_iter().map(replica).collect::<Vec<_>>()
        };

        let master = set.master_address();
        let replicas = json!({
            "masterBrokerId": master.map(|(id, _)| id),
            "masterAddress": master.map(|(_, address)| address),
            "masterEpoch": set.master_epoch,
            "syncStateSetEpoch": set.in_sync_epoch,
            "inSyncReplicas": list(in_sync),
            "notInSyncReplicas": list(others),
        });
        Some((name.clone(), replicas))
    };

    let table = Entries(|| names.iter().filter_map(described));
    Response::body_within(&json::object("replicasInfoTable", &table), limit)
}
