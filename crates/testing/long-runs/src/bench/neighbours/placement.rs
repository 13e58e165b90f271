//! The load of a large group: its first plan, a join, a loss, and an operator's questions. Its workers hold no data, and report at once.

use std::collections::BTreeMap;
use std::process::Command;
use std::time::{Duration, Instant};

use anyhow::{Context as _, bail, ensure};
use conclave_e2e::process::resident_bytes;
use conclave_e2e::{admin, binary};
use etcd_client::{Client, Compare, CompareOp, EventType, KeyValue, PutOptions, Txn, TxnOp, WatchOptions};
use serde_json::{Value, json};
use tokio::runtime::Builder;

use super::Scale;
use super::cluster::Cluster;
use super::loads::{Load, achieved};

/// The largest transactions that a group makes.
pub(crate) const SETTINGS: [&str; 1] = ["etcd.max_txn_operations=512"];

const GROUP: &str = "large";
const PREFIX: &str = "/conclave/placement/large/";
const SETS: usize = 1000;
const REPLICAS: usize = 3;

/// The reports of one transaction.
const REPORTS: usize = 100;
/// A group whose status stays the same for this time is stuck.
const STUCK: Duration = Duration::from_secs(60);

pub(crate) fn large_group(cluster: &Cluster, scale: Scale) -> anyhow::Result<Load<'_>> {
    let runtime = Builder::new_multi_thread().worker_threads(1).enable_all().build()?;
    let workers = scale.of(1000);
    let mut client = runtime.block_on(Client::connect([&cluster.leader.etcd], None))?;
    let mut leases = Vec::new();
    for number in 0..workers {
        leases.push(runtime.block_on(register(&mut client, number))?);
    }
    let sets: serde_json::Map<_, _> = (0..scale.of(SETS)).map(|set| (format!("set{set}"), json!(333))).collect();
    let replicas = sets.len() * 333 * REPLICAS;
    let spec = json!({"shards": sets, "stateful": true, "replicas": REPLICAS, "delay": "0s"}).to_string();
    Ok(Box::new(move || {
        let reporting = runtime.spawn(report_all(cluster.leader.etcd.clone()));
        let mut times = Times::default();
        let events = async {
            client.put(format!("{PREFIX}spec"), spec, None).await?;
            times.note("placed", settled(&mut client, workers).await?);
            register(&mut client, workers).await?;
            times.note("join", settled(&mut client, workers + 1).await?);
            client.lease_revoke(leases[0]).await?;
            times.note("loss", settled(&mut client, workers).await?);
            anyhow::Ok(())
        };
        runtime.block_on(async {
            tokio::select! {
                ended = events => ended,
                ended = reporting => ended?.context("the workers have failed"),
            }
        })?;
        let memory = resident_bytes(cluster.leader.pid)? >> 20;
        ask(cluster, &mut times)?;
        achieved(format!("{replicas} replicas on {workers} workers, leader {memory} MiB: {}", times.0.join(", ")))
    }))
}

/// The time of each part, as text.
#[derive(Default)]
struct Times(Vec<String>);

impl Times {
    fn note(&mut self, part: &str, took: Duration) {
        self.0.push(format!("{part} {:.1} s", took.as_secs_f64()));
    }
}

/// Asks an operator's questions.
fn ask(cluster: &Cluster, times: &mut Times) -> anyhow::Result<()> {
    let leader = &cluster.leader;
    let shard = format!("placement/{GROUP}/set0-0");
    for (part, arguments) in [
        ("why", vec!["why", &shard, "--admin", &leader.admin]),
        ("status", vec!["placement", "status", GROUP, "--endpoints", &leader.etcd]),
        ("plan", vec!["placement", "plan", GROUP, "--add", "new:z0", "--endpoints", &leader.etcd]),
    ] {
        let start = Instant::now();
        let output = Command::new(binary()).args(arguments).output()?;
        ensure!(output.status.success(), "`{part}` has failed: {}", String::from_utf8_lossy(&output.stderr));
        times.note(part, start.elapsed());
    }
    let start = Instant::now();
    let path = format!("/console/item?protocol=placement&collection=groups&name={GROUP}");
    let (code, page) = admin::get(&leader.admin, &path)?;
    ensure!(code == 200 && page.contains("green"), "the console does not show the group: status {code}");
    times.note("console", start.elapsed());
    Ok(())
}

/// Returns the worker's lease.
async fn register(client: &mut Client, number: usize) -> anyhow::Result<i64> {
    let lease = client.lease_grant(3600, None).await?.id();
    let value = json!({"zone": format!("z{}", number % REPLICAS)}).to_string();
    client.put(format!("{PREFIX}workers/w{number}"), value, Some(PutOptions::new().with_lease(lease))).await?;
    Ok(lease)
}

/// Waits until the group is green and at rest with this number of workers, and returns the time of that.
async fn settled(client: &mut Client, workers: usize) -> anyhow::Result<Duration> {
    let start = Instant::now();
    let mut changed = Instant::now();
    let mut last = Value::Null;
    loop {
        if let Some(stored) = client.get(format!("{PREFIX}status"), None).await?.kvs().first() {
            let status: Value = serde_json::from_slice(stored.value())?;
            if status["health"] == "green" && status["settled"] == true && status["counts"]["workers"] == workers {
                return Ok(start.elapsed());
            }
            if status != last {
                last = status;
                changed = Instant::now();
            }
        }
        ensure!(changed.elapsed() < STUCK, "the group is stuck for {STUCK:?}: {last}");
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

/// Plays all workers on one connection. It returns only with an error.
async fn report_all(address: String) -> anyhow::Result<()> {
    let mut client = Client::connect([address], None).await?;
    let from_the_start = Some(WatchOptions::new().with_prefix().with_start_revision(1));
    let mut watcher = client.watch_client().max_decoding_message_size(usize::MAX);
    let mut watch = watcher.watch(format!("{PREFIX}assignments/"), from_the_start).await?;
    while let Some(response) = watch.message().await? {
        ensure!(!response.canceled(), "the watch is cancelled: {}", response.cancel_reason());
        let puts = response.events().iter().filter(|event| event.event_type() == EventType::Put);
        // A transaction may write a key only once, and only the newest assignment needs a report.
        let newest: BTreeMap<_, _> = puts.filter_map(|put| put.kv()).map(|it| (it.key(), it)).collect();
        let reports = newest.into_values().map(report).collect::<anyhow::Result<Vec<_>>>()?;
        for some in reports.chunks(REPORTS) {
            client.txn(Txn::new().and_then(some)).await?;
        }
    }
    bail!("the watch has ended")
}

/// The report of an assignment, unless a newer one has replaced it.
fn report(assignment: &KeyValue) -> anyhow::Result<TxnOp> {
    let value: Value = serde_json::from_slice(assignment.value())?;
    let mut report = json!({"role": value["role"], "epoch": value["epoch"]});
    if value["role"] == "primary" {
        report["in_sync"] = value["replicas"].clone();
    }
    let key = assignment.key_str()?;
    let unchanged = Compare::mod_revision(key, CompareOp::Equal, assignment.mod_revision());
    let put = TxnOp::put(key.replacen("/assignments/", "/reports/", 1), report.to_string(), None);
    Ok(TxnOp::txn(Txn::new().when([unchanged]).and_then([put])))
}
