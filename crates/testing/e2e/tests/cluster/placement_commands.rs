//! `conclave placement` against a real member, with workers that hold no data and confirm each assignment.

use std::process::Command;

use conclave_e2e::binary;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::{self, CommandOutput};
use etcd_client::{Client, Compare, CompareOp, EventType, KeyValue, PutOptions, Txn, TxnOp, WatchOptions};
use serde_json::{Value, json};
use test_kit::wait_until;
use tokio::runtime::Runtime;

const PREFIX: &str = "/conclave/placement/jobs/";
/// A worker of this name confirms nothing, so a move to it stays under way.
pub(crate) const SILENT: &str = "silent";

/// The workers and the operator of the group `jobs`.
pub(crate) struct Jobs {
    endpoint: String,
    client: Client,
    runtime: Runtime,
}

async fn confirm(client: &mut Client, stored: &KeyValue) -> anyhow::Result<()> {
    let key = stored.key_str()?;
    let assignment = serde_json::from_slice::<Value>(stored.value())?;
    let mut report = json!({"role": assignment["role"], "epoch": assignment["epoch"], "bytes": 4096});
    if assignment["role"] == "primary" {
        report["in_sync"] = assignment["replicas"].clone();
    }
    let put = TxnOp::put(key.replace("/assignments/", "/reports/"), report.to_string(), None);
    let is_current = Compare::mod_revision(key, CompareOp::Equal, stored.mod_revision());
    client.txn(Txn::new().when([is_current]).and_then([put])).await?;
    Ok(())
}

impl Jobs {
    /// Starts workers. The first letter of a name is its zone.
    pub(crate) fn start(endpoint: &str, workers: &[&str]) -> Jobs {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap();
        let mut client = runtime.block_on(Client::connect([endpoint], None)).unwrap();
        let all = Some(WatchOptions::new().with_prefix());
        let mut watch = runtime.block_on(client.watch(format!("{PREFIX}assignments/"), all)).unwrap();
        assert!(runtime.block_on(watch.message()).unwrap().unwrap().created());
        let jobs = Jobs { endpoint: endpoint.to_owned(), client: client.clone(), runtime };
        jobs.runtime.spawn(async move {
            while let Some(response) = watch.message().await? {
                let puts = response.events().iter().filter(|event| event.event_type() == EventType::Put);
                for stored in puts.filter_map(|event| event.kv()) {
                    if !stored.key_str()?.contains(SILENT) {
                        confirm(&mut client, stored).await?;
                    }
                }
            }
            anyhow::Ok(())
        });
        for worker in workers {
            jobs.join(worker, &worker[..1]);
        }
        jobs
    }

    pub(crate) fn join(&self, worker: &str, zone: &str) {
        let mut client = self.client.clone();
        let lease = self.runtime.block_on(client.lease_grant(3600, None)).unwrap().id();
        let value = json!({"zone": zone}).to_string();
        let options = PutOptions::new().with_lease(lease);
        self.runtime.block_on(client.put(format!("{PREFIX}workers/{worker}"), value, Some(options))).unwrap();
    }

    pub(crate) fn leave(&self, worker: &str) {
        self.runtime.block_on(self.client.clone().delete(format!("{PREFIX}workers/{worker}"), None)).unwrap();
    }

    fn run(&self, line: &str, input: &str) -> CommandOutput {
        let mut command = Command::new(binary());
        process::run(command.args(["placement", "--endpoints", &self.endpoint]).args(line.split(' ')), input).unwrap()
    }

    /// The output of a command that succeeds.
    #[track_caller]
    pub(crate) fn ok(&self, line: &str, input: &str) -> String {
        let printed = self.run(line, input);
        assert!(printed.success, "{line}: {}", printed.errors);
        printed.output
    }

    #[track_caller]
    fn json(&self, line: &str) -> Value {
        serde_json::from_str(&self.ok(&format!("{line} --json"), "")).unwrap()
    }

    #[track_caller]
    fn assert_fails(&self, line: &str, input: &str, reason: &str) {
        let CommandOutput { code, errors, .. } = self.run(line, input);
        assert!(code == Some(1) && errors.contains(reason), "{line}: {code:?}: {errors}");
    }

    /// The stored value of a shard.
    fn shard(&self, number: usize) -> Value {
        self.json("status jobs")["shards"][number]["value"].take()
    }
}

const SPEC: &str = r#"{"shards":{"orders":4},"stateful":true,"replicas":2,"zones":["a","b"]}"#;

#[test]
fn an_operator_applies_plans_moves_and_drains() {
    let ensemble = Ensemble::start_with(1, &["placement.replicas=100"]).unwrap();
    let jobs = Jobs::start(&ensemble.member("m1").etcd, &["a1", "a2", "b1"]);
    jobs.assert_fails("apply jobs -", r#"{"shards":{"orders":4},"stateful":true,"replicas":0}"#, "`replicas`");
    assert!(jobs.ok("apply jobs - --dry-run", SPEC).starts_with("The plan has 8 copies"));
    jobs.assert_fails("status jobs", "", "the group jobs does not exist");
    assert_eq!(jobs.json("status"), json!({"groups": []}));

    let applied = jobs.ok("apply jobs - --wait", &format!("\u{feff}{SPEC}\r\n"));
    assert_eq!(applied, "The spec of jobs is accepted.\njobs is green and settled: 4 shards, 3 workers.\n");
    assert!(jobs.ok("apply jobs -", &format!("{SPEC}\n")).starts_with("The spec of jobs is unchanged."));
    jobs.assert_fails("apply jobs -", &SPEC.replace('4', "3"), "accept_data_loss");
    assert_eq!(jobs.json("status")["groups"][0]["health"], "green");
    let plan = jobs.json("plan jobs --add b2:b");
    assert_eq!((plan["moves"].as_array().unwrap().len(), &plan["bytes"]), (2, &json!(8192)), "{plan}");

    let is_on_a1 = jobs.shard(0)["replicas"].as_array().unwrap().contains(&json!("a1"));
    let (from, to) = if is_on_a1 { ("a1", "a2") } else { ("a2", "a1") };
    jobs.assert_fails(&format!("move jobs orders-0 b1 {to}"), "", "awareness");
    jobs.ok(&format!("move jobs orders-0 {from} {to} --wait"), "");
    assert!(jobs.shard(0)["in_sync"].as_array().unwrap().contains(&json!(to)));
    assert!(jobs.ok("apply jobs - --wait", SPEC).contains("The spec no longer pins orders-0."));

    jobs.ok("drain jobs a1 --wait", "");
    let status = jobs.ok("status jobs", "");
    assert!(status.lines().any(|line| line.starts_with("a1 ") && line.ends_with("drained")), "{status}");
    jobs.assert_fails("drain jobs b1 --wait", "", "no step can start. orders-0: ");
    jobs.join(SILENT, "b");
    jobs.assert_fails("drain jobs b1 --wait --timeout 1", "", "(--timeout)");
    assert!(jobs.ok("undrain jobs a1", "").contains("a1 takes replicas again."));
    // Only the leader knows its limits.
    jobs.assert_fails("apply jobs -", &SPEC.replace('4', "400"), "the leader refuses the spec");

    jobs.runtime.block_on(jobs.client.clone().put("/conclave/placement/empty/spec", "", None)).unwrap();
    assert_eq!(jobs.json("status")["groups"][0]["group"], "empty");
}

#[test]
fn an_operator_promotes_a_stale_replica() {
    let ensemble = Ensemble::start(1).unwrap();
    let jobs = Jobs::start(&ensemble.member("m1").etcd, &["a1"]);
    let spec = |replicas| format!(r#"{{"shards":{{"orders":1}},"stateful":true,"replicas":{replicas}}}"#);
    jobs.ok("apply jobs - --wait", &spec(1));
    jobs.join(SILENT, "b");
    jobs.ok("apply jobs -", &spec(2));
    let wait_for = |field: &str, value: Value| {
        wait_until(&format!("{value} as {field}"), || {
            let shard = jobs.shard(0);
            if shard[field] == value { Ok(()) } else { Err(shard) }
        });
    };
    wait_for("replicas", json!(["a1", SILENT]));
    jobs.leave("a1");
    wait_for("primary", Value::Null);
    jobs.assert_fails("promote jobs orders-0 silent", "", "--accept-data-loss");
    jobs.ok("promote jobs orders-0 silent --accept-data-loss", "");
    wait_for("primary", json!(SILENT));
}

#[test]
fn a_command_passes_over_a_member_that_hangs() {
    let ensemble = Ensemble::start(1).unwrap();
    let mut jobs = Jobs::start(&ensemble.member("m1").etcd, &[]);
    // The system takes its connections, as it does for a paused process.
    let hung = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    jobs.endpoint = format!("{},{}", hung.local_addr().unwrap(), jobs.endpoint);
    assert_eq!(jobs.json("status"), json!({"groups": []}));
}

#[test]
fn a_run_of_kafkas_balancer_is_refused_without_a_broker() {
    let ensemble = Ensemble::start(1).unwrap();
    let error = ensemble.command("kafka", &["balance", "run", "--wait"]).unwrap_err().to_string();
    assert!(error.contains("there is nothing to balance"), "{error}");
}
