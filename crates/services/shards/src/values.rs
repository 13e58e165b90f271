//! JSON values of a group's keys, except the spec.
//!
//! Unknown fields are skipped: they belong to the application, or to a newer release.

use std::collections::BTreeMap;
use std::fmt;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

use crate::json::{self, Field};

/// The largest weight of a worker.
pub const MAX_WEIGHT: u32 = 1_000_000;

/// The most labels of a worker.
pub const MAX_LABELS: usize = 64;

/// The JSON text of a value of this module.
pub fn encode(value: &impl Serialize) -> String {
    serde_json::to_string(value).expect("the keys of all maps are strings")
}

/// Reads a value of this module. `None`: it is no JSON object of that form.
pub fn decode<T: DeserializeOwned>(bytes: &[u8]) -> Option<T> {
    let text = json::trim(bytes);
    // serde also reads a struct from an array.
    if text.starts_with(b"{") { serde_json::from_slice(text).ok() } else { None }
}

/// The value of `workers/W`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Worker {
    /// The failure domain. Empty: none.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub zone: String,
    /// The worker's share relative to the others, from 1 to [`MAX_WEIGHT`].
    pub weight: u32,
    /// Labels for the spec's `require` and `exclude`.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// The worker asks to be emptied.
    #[serde(skip_serializing_if = "is_default")]
    pub drain: bool,
    /// The worker's disk, if it tells.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub disk: Option<Disk>,
    /// An ID that lives and dies with the worker's data. Empty: none.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub data_id: String,
}

impl Default for Worker {
    fn default() -> Worker {
        Worker {
            zone: String::new(),
            weight: 1,
            labels: BTreeMap::new(),
            drain: false,
            disk: None,
            data_id: String::new(),
        }
    }
}

impl Worker {
    /// Reads a worker's value. The error names the bad field.
    pub fn parse(bytes: &[u8]) -> Result<Worker, String> {
        let (worker, error) = Worker::default().followed_by(bytes);
        error.map_or(Ok(worker), Err)
    }

    /// Reads the worker's next value, in which each bad field keeps its present value. The error names the first.
    pub(crate) fn followed_by(&self, bytes: &[u8]) -> (Worker, Option<String>) {
        let object = match json::object(bytes) {
            Ok(object) => object,
            Err(error) => return (self.clone(), Some(error)),
        };
        let mut worker = Worker::default();
        let mut error = None;
        for field in json::fields(&object) {
            let refusal = match field.name() {
                "zone" => set_field(&mut worker.zone, field.text(), &self.zone),
                "weight" => set_field(&mut worker.weight, field.number(1, MAX_WEIGHT), &self.weight),
                "labels" => set_field(&mut worker.labels, field.map(MAX_LABELS, Field::text), &self.labels),
                "drain" => set_field(&mut worker.drain, field.flag(), &self.drain),
                "disk" => set_field(&mut worker.disk, disk(&field).map(Some), &self.disk),
                "data_id" => set_field(&mut worker.data_id, field.text(), &self.data_id),
                _ => None,
            };
            error = error.or(refusal);
        }
        (worker, error)
    }

    /// Whether a value tells its `data_id`, or that it has none.
    pub(crate) fn tells_data_id(bytes: &[u8]) -> bool {
        json::object(bytes)
            .is_ok_and(|it| json::fields(&it).all(|field| field.name() != "data_id" || field.text().is_ok()))
    }
}

fn set_field<T: Clone>(field: &mut T, read: Result<T, String>, last: &T) -> Option<String> {
    let error = read.as_ref().err().cloned();
    *field = read.unwrap_or_else(|_| last.clone());
    error
}

fn disk(field: &Field<'_>) -> Result<Disk, String> {
    let total = field.member("total")?.number(1, u64::MAX)?;
    Ok(Disk { total, free: field.member("free")?.number(0, total)? })
}

/// A worker's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Disk {
    /// Its size in bytes.
    pub total: u64,
    /// Its free bytes.
    pub free: u64,
}

/// A worker's role in a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// The worker serves the shard.
    Primary,
    /// The worker follows the primary.
    Secondary,
    /// The worker deletes its replica.
    Drop,
}

impl fmt::Display for Role {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(match self {
            Role::Primary => "primary",
            Role::Secondary => "secondary",
            Role::Drop => "drop",
        })
    }
}

/// The value of `assignments/W/S`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Assignment {
    /// The role that the worker must take.
    pub role: Role,
    /// The shard's epoch, which is the fencing token.
    pub epoch: u64,
    /// The shard's primary.
    pub primary: Option<String>,
    /// The shard's replicas, without those that drop.
    pub replicas: Vec<String>,
    /// The shard's in-sync set when the assignment was written. A leader of an older release leaves it out.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub in_sync: Option<Vec<String>>,
}

/// The value of `reports/W/S`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Report {
    /// The role that the worker has taken.
    pub role: Role,
    /// The epoch of the assignment that it follows.
    pub epoch: u64,
    /// From a stateful primary: the replicas that have every acknowledged write.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub in_sync: Option<Vec<String>>,
    /// The size of the replica.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub bytes: Option<u64>,
    /// The reason why the worker cannot follow the assignment. It has stopped all work as primary.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed: Option<String>,
    /// `true` from a primary that does not serve yet.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub starting: Option<bool>,
}

/// The value of `shards/S`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Shard {
    /// The fencing token. It rises whenever `primary` changes or restarts.
    pub epoch: u64,
    /// The worker that serves the shard.
    pub primary: Option<String>,
    /// The workers with a replica, without those that drop.
    pub replicas: Vec<String>,
    /// The replicas that may become primary.
    pub in_sync: Vec<String>,
    /// The previous primary, until it has confirmed that it has stopped.
    pub releasing: Option<String>,
    /// The replica that becomes primary once `releasing` has stopped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub successor: Option<String>,
    /// The replicas that a move under way replaces.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub leaving: Vec<String>,
    /// The workers that have yet to report the deletion of their replica.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dropping: Vec<String>,
    /// The last step and its cause, as a sentence.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub cause: String,
    /// Whether a hand-over has made the primary.
    #[serde(default, skip_serializing_if = "is_default")]
    pub handed_over: bool,
    /// Whether `promote` has chosen a worker without the replica's data, and that worker has yet to serve.
    #[serde(default, skip_serializing_if = "is_default")]
    pub starts_empty: bool,
    /// For each replica whose worker tells one, the ID of the data that hold the replica.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub data_ids: BTreeMap<String, String>,
    /// The workers on which the shard has failed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub failures: BTreeMap<String, Failure>,
}

/// The failures of one shard on one worker.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Failure {
    /// Their number.
    pub attempts: u32,
    /// The role of the last one.
    pub role: Role,
    /// The reason of the last one.
    pub reason: String,
    /// Whether the last one is a copy that Conclave has given up.
    pub timed_out: bool,
    /// Whether the replica waits for its next attempt.
    pub down: bool,
    /// The time of the last one.
    pub unix_milliseconds: u64,
    /// The revision at which the leader has seen it.
    pub revision: u64,
}

/// The health of a shard, or the worst of a group.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Health {
    /// All wanted replicas are in sync on registered workers.
    Green,
    /// Too few replicas are in sync, or a planned hand-over is under way.
    Yellow,
    /// No primary serves.
    #[default]
    Red,
}

impl fmt::Display for Health {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.pad(match self {
            Health::Green => "green",
            Health::Yellow => "yellow",
            Health::Red => "red",
        })
    }
}

/// The value of `status`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Status {
    /// The worst health of a shard. A group without an accepted spec is red.
    pub health: Health,
    /// No report is awaited, and no step can start.
    pub settled: bool,
    /// All writes of workers and operators up to this revision are considered.
    pub revision: u64,
    /// The `mod_revision` of the spec last examined, good or bad.
    pub spec_revision: u64,
    /// The reason why that spec is refused.
    pub error: Option<String>,
    /// Workers that get no replicas, each with the reason. It lists 100 at most.
    pub ignored: BTreeMap<String, String>,
    /// Workers that owe a report beyond its deadline, each with the reason. It lists 100 at most.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub silent: BTreeMap<String, String>,
    /// Workers whose bad fields keep their last good values, each with the error. It lists 100 at most.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub bad_values: BTreeMap<String, String>,
    /// One of the failed replicas, with the reason and the next step.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub failed: Option<String>,
    /// The bytes of finished copies that the `disk` of each worker does not show yet.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub uncounted_bytes: BTreeMap<String, u64>,
    /// The first shard whose key a client has deleted or damaged beyond repair, with the remedy.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub damaged: Option<String>,
    /// One of the awaited reports.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub awaited: Option<Awaited>,
    /// Workers that hold replicas and are not registered, each with the start of its delay in Unix milliseconds.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub absent: BTreeMap<String, u64>,
    /// The last good values of absent workers and of those in `bad_values`. A new leader needs their zones, weights and labels.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub last_seen: BTreeMap<String, Worker>,
    /// Always true. Without it, members of commit f4b347c1 search the group for failed primaries themselves.
    #[serde(skip_serializing_if = "is_default")]
    pub sees_failures: bool,
    /// Figures for progress.
    #[serde(skip_serializing_if = "is_default")]
    pub counts: Counts,
}

impl Status {
    /// Sentences on silent workers, bad values and failed replicas, with at most `most` of each kind.
    pub(crate) fn warnings(&self, most: usize) -> impl Iterator<Item = String> {
        let silent = self.silent.iter().take(most).map(|(worker, reason)| {
            format!(
                "{worker} is silent, and gets nothing new: {reason}. Restart it, or use `conclave placement evict`."
            )
        });
        let bad = self
            .bad_values
            .iter()
            .take(most)
            .map(|(worker, error)| format!("{worker} keeps its last good value: {error}."));
        silent.chain(bad).chain(self.failed.clone())
    }
}

/// A report that a worker owes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Awaited {
    /// The worker's name.
    pub worker: String,
    /// The shard's name.
    pub shard: String,
}

/// The size and the progress of a group. The JSON omits each zero.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Counts {
    /// Registered workers.
    #[serde(skip_serializing_if = "is_default")]
    pub workers: u64,
    /// Shards of the accepted spec.
    #[serde(skip_serializing_if = "is_default")]
    pub shards: u64,
    /// Replicas of the accepted spec, primaries included.
    #[serde(skip_serializing_if = "is_default")]
    pub replicas: u64,
    /// Shards without a primary.
    #[serde(skip_serializing_if = "is_default")]
    pub without_primary: u64,
    /// Shards whose primary has not reported that it serves.
    #[serde(skip_serializing_if = "is_default")]
    pub unreported_primaries: u64,
    /// Replicas that have failed and wait for their next attempt, or have none left.
    #[serde(skip_serializing_if = "is_default")]
    pub failed_replicas: u64,
    /// Wanted replicas that are not in sync on a registered worker.
    #[serde(skip_serializing_if = "is_default")]
    pub missing_replicas: u64,
    /// Reports that registered workers owe.
    #[serde(skip_serializing_if = "is_default")]
    pub awaited_reports: u64,
    /// Moves under way.
    #[serde(skip_serializing_if = "is_default")]
    pub moves: u64,
    /// Hand-overs under way.
    #[serde(skip_serializing_if = "is_default")]
    pub hand_overs: u64,
    /// Copies that are planned and have not started.
    #[serde(skip_serializing_if = "is_default")]
    pub planned_copies: u64,
    /// Hand-overs that are planned and have not started.
    #[serde(skip_serializing_if = "is_default")]
    pub planned_hand_overs: u64,
}

fn is_default<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn values_have_the_documented_form() {
        let shard = r#"{"epoch":812,"primary":"a1","replicas":["a1","b2"],"in_sync":["a1"],"releasing":null}"#;
        assert_eq!(encode(&decode::<Shard>(shard.as_bytes()).unwrap()), shard);
        let assignment = r#"{"role":"drop","epoch":812,"primary":null,"replicas":["a1"]}"#;
        assert_eq!(encode(&decode::<Assignment>(assignment.as_bytes()).unwrap()), assignment);
        let status = r#"{"health":"green","settled":true,"revision":950,"spec_revision":17,"error":null,"ignored":{}}"#;
        assert_eq!(encode(&decode::<Status>(status.as_bytes()).unwrap()), status);
    }

    #[test]
    fn a_report_is_an_object_with_role_and_epoch() {
        assert!(
            decode::<Report>(b"\xef\xbb\xbf {\"role\":\"primary\",\"epoch\":1,\"in_sync\":null,\"lag\":2}\r\n")
                .is_some()
        );
        for bad in [r#"["primary",1,null,null]"#, r#"{"role":"primary"}"#, r#"{"role":"boss","epoch":1}"#, ""] {
            assert_eq!(decode::<Report>(bad.as_bytes()), None, "{bad}");
        }
    }

    #[test]
    fn a_worker_keeps_its_own_fields_and_learns_of_bad_ones() {
        assert_eq!(Worker::parse(br#"{"address":"db:5432","labels":null}"#), Ok(Worker::default()));
        for (value, field) in [
            (r#"{"weight":0}"#, "weight"),
            (r#"{"zone":1}"#, "zone"),
            (r#"{"labels":{"disk":1}}"#, "labels.disk"),
            (r#"{"drain":"yes"}"#, "drain"),
            (r#"{"disk":{"total":10}}"#, "disk.free"),
            (r#"{"disk":{"total":10,"free":11}}"#, "disk.free"),
        ] {
            let error = Worker::parse(value.as_bytes()).unwrap_err();
            assert!(error.starts_with(&format!("`{field}` ")), "{error}");
        }
    }
}
