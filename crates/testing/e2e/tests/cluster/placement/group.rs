//! The keys of the group `test`, as an operator and a worker use them. It relies only on `docs/placement-protocol.md`.

use std::collections::BTreeMap;

use etcd_client::{
    Client, Compare, CompareOp, ConnectOptions, GetOptions, KeyValue, PutOptions, Txn, TxnOp, WatchOptions,
};
use serde_json::{Value, json};
use test_kit::{WAIT_TIMEOUT, eventually};

/// No lease of a played worker ends by itself.
const TTL_SECONDS: i64 = 3600;

pub(super) struct Group {
    client: Client,
}

fn value(item: &KeyValue) -> Value {
    serde_json::from_slice(item.value()).unwrap()
}

impl Group {
    pub(super) const NAME: &str = "test";

    pub(super) async fn connect(endpoints: &[String], options: Option<ConnectOptions>) -> Group {
        Group { client: Client::connect(endpoints, options).await.unwrap() }
    }

    pub(super) fn key(rest: &str) -> String {
        format!("/conclave/placement/{}/{rest}", Group::NAME)
    }

    pub(super) fn client(&self) -> Client {
        self.client.clone()
    }

    async fn item(&self, key: &str) -> Option<KeyValue> {
        self.client().get(Group::key(key), None).await.unwrap().take_kvs().pop()
    }

    /// The value of a key, or null.
    pub(super) async fn get(&self, key: &str) -> Value {
        self.item(key).await.as_ref().map_or(Value::Null, value)
    }

    /// The values of `shards/`, by the shard's name.
    pub(super) async fn shards(&self) -> BTreeMap<String, Value> {
        let prefix = Group::key("shards/");
        let listed = self.client().get(prefix.as_str(), Some(GetOptions::new().with_prefix())).await.unwrap();
        listed.kvs().iter().map(|item| (item.key_str().unwrap()[prefix.len()..].to_owned(), value(item))).collect()
    }

    /// Returns the revision of the write.
    pub(super) async fn put(&self, key: &str, value: &str) -> i64 {
        self.client().put(Group::key(key), value, None).await.unwrap().header().unwrap().revision()
    }

    /// Waits until a key has a value that is `wanted`.
    pub(super) async fn wait(&self, key: &str, wanted: impl Fn(&Value) -> bool) -> Value {
        value(&self.wait_for_item(key, |item| wanted(&value(item))).await)
    }

    async fn wait_for_item(&self, key: &str, wanted: impl Fn(&KeyValue) -> bool) -> KeyValue {
        eventually(key, async || match self.item(key).await {
            Some(item) if wanted(&item) => Ok(item),
            other => Err(format!("{:?}", other.as_ref().map(value))),
        })
        .await
    }

    /// The first status that has considered this revision.
    pub(super) async fn status_at(&self, revision: i64) -> Value {
        self.wait("status", |status| status["revision"].as_i64() >= Some(revision)).await
    }

    /// Writes a spec, and returns the status that has examined it.
    pub(super) async fn apply(&self, spec: &str) -> Value {
        let revision = self.put("spec", spec).await;
        self.wait("status", |status| status["spec_revision"] == revision).await
    }

    /// Waits until the group is green and settled with so many workers, and returns its shards.
    pub(super) async fn settled_with(&self, workers: u64) -> BTreeMap<String, Value> {
        let is_settled = |status: &Value| status["health"] == "green" && status["settled"] == true;
        self.wait("status", |status| is_settled(status) && status["counts"]["workers"] == workers).await;
        self.shards().await
    }

    /// Registers a worker that the test plays, and returns its lease.
    pub(super) async fn register(&self, worker: &str) -> i64 {
        let lease = self.client().lease_grant(TTL_SECONDS, None).await.unwrap().id();
        let options = Some(PutOptions::new().with_lease(lease));
        self.client().put(Group::key(&format!("workers/{worker}")), "{}", options).await.unwrap();
        lease
    }

    /// Ends a worker, and returns the revision of its end.
    pub(super) async fn revoke(&self, lease: i64) -> i64 {
        self.client().lease_revoke(lease).await.unwrap().header().unwrap().revision()
    }

    /// Ends the worker's key at once, unless its TTL has done that. Waits until the status has considered it.
    pub(super) async fn end_lease_of(&self, worker: &str) {
        let key = Group::key(&format!("workers/{worker}"));
        let deleted = self.client().delete(key, None).await.unwrap();
        if deleted.deleted() > 0 {
            self.status_at(deleted.header().unwrap().revision()).await;
        }
    }

    /// Waits for a report that has failed with this reason. It searches the history, because another report soon follows.
    pub(super) async fn failure(&self, key: &str, reason: &str) -> Value {
        let history = Some(WatchOptions::new().with_start_revision(1));
        let mut watch = self.client().watch(Group::key(key), history).await.unwrap();
        loop {
            let reply = tokio::time::timeout(WAIT_TIMEOUT, watch.message()).await.unwrap().unwrap().unwrap();
            let values =
                reply.events().iter().filter_map(|event| serde_json::from_slice::<Value>(event.kv()?.value()).ok());
            let mut failures = values.filter(|report| report["failed"].is_string());
            if let Some(report) = failures.find(|report| report["failed"].to_string().contains(reason)) {
                return report;
            }
        }
    }

    /// Waits until the worker has this role for `orders-0`, and reports it. Returns the revision of the report.
    pub(super) async fn report(&self, worker: &str, role: &str, in_sync: &[&str]) -> i64 {
        let registered = self.item(&format!("workers/{worker}")).await.unwrap().create_revision();
        let is_due = |item: &KeyValue| item.mod_revision() > registered && value(item)["role"] == role;
        loop {
            let assignment = self.wait_for_item(&format!("assignments/{worker}/orders-0"), is_due).await;
            let mut report = json!({"role": role, "epoch": value(&assignment)["epoch"]});
            if role == "primary" {
                report["in_sync"] = json!(in_sync);
            }
            let unchanged = Compare::mod_revision(assignment.key(), CompareOp::Equal, assignment.mod_revision());
            let put = TxnOp::put(Group::key(&format!("reports/{worker}/orders-0")), report.to_string(), None);
            let reply = self.client().txn(Txn::new().when([unchanged]).and_then([put])).await.unwrap();
            if reply.succeeded() {
                return reply.header().unwrap().revision();
            }
        }
    }
}

/// The number of primaries of each worker that has any, in ascending order.
pub(super) fn primaries(shards: &BTreeMap<String, Value>) -> Vec<usize> {
    let mut counts = BTreeMap::new();
    for shard in shards.values() {
        *counts.entry(shard["primary"].to_string()).or_default() += 1;
    }
    let mut counts: Vec<usize> = counts.into_values().collect();
    counts.sort_unstable();
    counts
}
