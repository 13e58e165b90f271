//! Paths and JSON of the admin routes, which the command line reads too. Scripts depend on them: add fields, and rename none.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

pub(crate) const STATUS_PATH: &str = "/kafka/balance";
pub(super) const PLAN_PATH: &str = "/kafka/balance/plan";
pub(super) const SETTINGS_PATH: &str = "/kafka/balance/settings";
pub(super) const RUN_PATH: &str = "/kafka/balance/run";
pub(super) const STOP_PATH: &str = "/kafka/balance/stop";
pub(super) const DRAIN_PATH: &str = "/kafka/balance/drain";
pub(super) const UNDRAIN_PATH: &str = "/kafka/balance/undrain";

/// The answer to a GET of [`STATUS_PATH`], and to each change.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Status {
    pub(super) settings: BTreeMap<String, String>,
    /// Only the active controller knows the sizes and the plan.
    pub(super) is_active_controller: bool,
    /// The planner has seen this state, no move is under way, and none is planned or awaited.
    pub(super) settled: bool,
    /// A `balance run` has not ended.
    pub(super) is_running: bool,
    /// `balance stop` was the last order.
    pub(super) is_stopped: bool,
    pub(super) planned_moves: u64,
    pub(super) planned_leader_changes: u64,
    /// Sentences on what the balancer lacks or waits for.
    pub(super) notes: Vec<String>,
    pub(super) brokers: Vec<BrokerStatus>,
    pub(super) moves: Vec<MoveStatus>,
    /// The number of partitions that clients reassign. `reassignments` has only the first ones of many.
    pub(super) reassignment_count: u64,
    pub(super) reassignments: Vec<Reassignment>,
    /// The first partitions with a replica that is lost or must leave, and is not being moved.
    pub(super) waiting: Vec<Waiting>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct BrokerStatus {
    pub(super) broker: i32,
    pub(super) rack: Option<String>,
    pub(super) state: String,
    pub(super) is_draining: bool,
    /// Incoming and leaving replicas count too.
    pub(super) replicas: u64,
    pub(super) preferred_leaders: u64,
    pub(super) bytes: Option<u64>,
    pub(super) disk_used_percent: Option<u8>,
    /// Why its last DescribeLogDirs has failed.
    pub(super) error: Option<String>,
}

/// A move under way.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct MoveStatus {
    pub(super) partition: String,
    pub(super) from: i32,
    pub(super) to: i32,
    pub(super) cause: String,
    pub(super) lag_bytes: Option<u64>,
    pub(super) is_stalled: bool,
}

/// A client's reassignment under way.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Reassignment {
    pub(super) partition: String,
    pub(super) adding: Vec<i32>,
    pub(super) removing: Vec<i32>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct Waiting {
    pub(super) partition: String,
    pub(super) reason: String,
}

/// The body for [`DRAIN_PATH`] and [`UNDRAIN_PATH`].
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct BrokerChoice {
    pub(super) broker: i32,
}

/// The body for [`PLAN_PATH`]: changes that the dry run assumes.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub(super) struct PlanRequest {
    pub(super) add: Vec<NewBroker>,
    /// Brokers that are drained.
    pub(super) remove: Vec<i32>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct NewBroker {
    pub(super) broker: i32,
    pub(super) rack: Option<String>,
}

/// The result of a dry run.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub(super) struct Plan {
    /// The number of moves. `moves` has only the first ones of a large plan.
    pub(super) move_count: u64,
    /// The known sizes of all moves.
    pub(super) bytes: Option<u64>,
    /// The fewest moves that give each broker its share.
    pub(super) lower_bound: u64,
    pub(super) leader_changes: u64,
    pub(super) notes: Vec<String>,
    pub(super) brokers: Vec<BrokerChange>,
    pub(super) moves: Vec<PlannedMove>,
    /// The first partitions with a replica that no broker can take.
    pub(super) waiting: Vec<Waiting>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct PlannedMove {
    pub(super) partition: String,
    pub(super) from: i32,
    pub(super) to: i32,
    pub(super) bytes: Option<u64>,
    pub(super) cause: String,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct BrokerChange {
    pub(super) broker: i32,
    pub(super) rack: Option<String>,
    pub(super) before: BrokerLoad,
    pub(super) after: BrokerLoad,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub(super) struct BrokerLoad {
    pub(super) replicas: u32,
    pub(super) preferred_leaders: u32,
    pub(super) bytes: Option<u64>,
}
