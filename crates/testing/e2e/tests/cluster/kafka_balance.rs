//! Real Kafka brokers under load that Conclave balances. Kafka's own tools tell where replicas and throttles are.

use std::collections::BTreeMap;
use std::time::Duration;

use conclave_e2e::admin;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::kafka::{Brokers, Controllers, Setup, Tools, ask};
use conclave_e2e::process::Process;
use serde_json::Value;
use test_kit::Wait;

/// Brokers 1, 4 and 5 share a rack, so its replicas can move.
const RACKS: [&str; 5] = ["a", "b", "c", "a", "a"];
const PARTITIONS: usize = 12;

/// An operator's own throttle. It names no replica that exists.
const OF_OPERATOR: &str = "leader.replication.throttled.replicas=99:1";

/// The ensemble, its brokers, and a client that writes with `acks=all`.
struct Cluster {
    client: Process,
    tools: Tools,
    brokers: Brokers,
    ensemble: Ensemble,
}

impl Cluster {
    fn start() -> Cluster {
        let ensemble = Ensemble::start_with(3, &["kafka.broker_listener=PLAINTEXT"]).unwrap();
        let mut setup = Setup { racks: &RACKS, ..Setup::small().unwrap() };
        // A throttle acts between fetches, so a partition must need many.
        setup.properties += "replica.fetch.max.bytes=32768\n";
        let brokers = Brokers::start_under(&Controllers::of(&ensemble).unwrap(), 4, setup).unwrap();
        let client = brokers.client().unwrap();
        let tools = brokers.tools().unwrap();
        let mut cluster = Cluster { client, tools, brokers, ensemble };
        // The brokers report the disk of this machine, which may be nearly full.
        cluster.command("balance set disk_low=100 disk_high=100");
        assert_eq!(cluster.ask(&format!("create numbers {PARTITIONS} 3 2")), "created");
        assert_eq!(cluster.ask("fill numbers 48"), "filled");
        assert_eq!(cluster.ask("start numbers"), "started");
        cluster.tool("kafka-configs", &format!("--alter --topic numbers --add-config {OF_OPERATOR}"));
        cluster
    }

    fn ask(&mut self, line: &str) -> String {
        ask(&mut self.client, line).unwrap()
    }

    /// Runs `conclave kafka …`, and returns the status.
    fn command(&self, line: &str) -> Value {
        self.ensemble.command("kafka", &line.split(' ').collect::<Vec<_>>()).unwrap()
    }

    /// Runs one of Kafka's tools at broker 2, which never stops.
    fn tool(&mut self, name: &str, line: &str) -> String {
        let addresses = self.brokers.addresses();
        let server = ["--bootstrap-server", addresses.split(',').nth(1).unwrap()];
        self.tools.run(name, &server.into_iter().chain(line.split(' ')).collect::<Vec<_>>()).unwrap()
    }

    /// Looks again and again, until `look` has no objection.
    fn wait(&mut self, mut look: impl FnMut(&mut Cluster) -> Result<(), String>) {
        let outcome = Wait::new("the balancer").interval(Duration::from_millis(250)).until(|| {
            self.brokers.keep_logs().unwrap();
            look(self)
        });
        outcome.unwrap_or_else(|error| panic!("{error}\n{:#}", self.command("balance status")));
    }

    /// The throttles of the topic and of these brokers, without their resources.
    fn throttles(&mut self, brokers: &[usize]) -> Vec<String> {
        let mut described = self.tool("kafka-configs", "--describe --topic numbers");
        for broker in brokers {
            described += &self.tool("kafka-configs", &format!("--describe --broker {broker}"));
        }
        let settings = described.lines().filter_map(|line| line.split_whitespace().next());
        settings.filter(|setting| setting.contains(".throttled.")).map(str::to_owned).collect()
    }

    /// The moves under way that a member knows.
    fn moves(&self, member: &str) -> Vec<String> {
        let (_, status) = admin::get(&self.ensemble.member(member).admin, "/kafka/balance").unwrap();
        let status: Value = serde_json::from_str(&status).unwrap();
        status["moves"].as_array().unwrap().iter().map(|moving| moving["partition"].to_string()).collect()
    }

    /// Kills the leader while a low throttle holds moves to `target` back. The next leader finishes them at a higher rate.
    fn kill_leader_during_moves(&mut self, target: usize) {
        self.wait(|cluster| {
            let throttles = cluster.throttles(&[target]);
            let has = |start: &str| throttles.iter().any(|throttle| throttle.starts_with(start));
            let is_held =
                has("follower.replication.throttled.rate=1024") && has("follower.replication.throttled.replicas");
            is_held.then_some(()).ok_or_else(|| format!("no move to broker {target} is throttled: {throttles:?}"))
        });
        self.ask("advance 500");
        let leader = self.ensemble.leader_known_by("m1").unwrap();
        let before = self.moves(&leader);
        assert!(!before.is_empty(), "the throttle has not held the moves back");
        self.ensemble.kill(&leader).unwrap();
        let next = self.ensemble.leader_other_than(if leader == "m1" { "m2" } else { "m1" }, &leader).unwrap();
        self.ask("advance 300");
        let after = self.moves(&next);
        assert!(before.iter().all(|moving| after.contains(moving)), "{before:?} became {after:?}");
        self.ensemble.restart(&leader).unwrap();
        self.command("balance set throttle=50MiB");
    }

    /// Waits until these brokers share the replicas of rack `a` evenly, all are in sync, and only the operator's throttle is left.
    fn wait_for_balance(&mut self, rack: &[usize], living: &[usize]) {
        let mut expected = BTreeMap::from([(2, PARTITIONS), (3, PARTITIONS)]);
        expected.extend(rack.iter().map(|&broker| (broker, PARTITIONS / rack.len())));
        self.wait(|cluster| {
            let described = cluster.tool("kafka-topics", "--describe --topic numbers");
            let is_even = ["Replicas: ", "Isr: "].iter().all(|column| counts(&described, column) == expected);
            let is_settled = is_even && cluster.command("balance status")["settled"] == true;
            is_settled
                .then_some(())
                .ok_or_else(|| format!("the replicas are not settled as {expected:?}:\n{described}"))
        });
        self.wait(|cluster| {
            let throttles = cluster.throttles(living);
            (throttles == [OF_OPERATOR]).then_some(()).ok_or_else(|| format!("the throttles are {throttles:?}"))
        });
        self.ask("advance 100");
    }
}

/// How often each broker stands in a column of `kafka-topics --describe`.
fn counts(described: &str, column: &str) -> BTreeMap<usize, usize> {
    let lists = described.split(['\t', '\n']).filter_map(|field| field.strip_prefix(column));
    let mut counts = BTreeMap::new();
    for broker in lists.flat_map(|list| list.split(',')).filter_map(|broker| broker.trim().parse().ok()) {
        *counts.entry(broker).or_default() += 1;
    }
    counts
}

#[test]
fn brokers_join_drain_and_die_under_load_without_a_lost_record_or_a_leftover_throttle() {
    const ALL: [usize; 5] = [1, 2, 3, 4, 5];
    let mut cluster = Cluster::start();

    let new = cluster.brokers.add(&Controllers::of(&cluster.ensemble).unwrap()).unwrap();
    cluster.ask("advance 300");
    let described = cluster.tool("kafka-topics", "--describe --topic numbers");
    assert!(!counts(&described, "Replicas: ").contains_key(&new), "nothing moves by default:\n{described}");
    cluster.command("balance set rebalance=new_brokers throttle=1KiB");
    cluster.kill_leader_during_moves(new);
    cluster.wait_for_balance(&[1, 4, 5], &ALL);

    cluster.command("drain 1 --wait");
    cluster.wait_for_balance(&[4, 5], &ALL);
    // It is empty, so it gets its share like a new broker.
    cluster.command("undrain 1");
    cluster.wait_for_balance(&[1, 4, 5], &ALL);

    cluster.command("balance set heal=on heal_delay=2s throttle=1KiB");
    cluster.brokers.kill(4).unwrap();
    cluster.kill_leader_during_moves(1);
    cluster.wait_for_balance(&[1, 5], &[1, 2, 3, 5]);

    let wrote = cluster.ask("stop");
    let count = wrote.strip_prefix("wrote ").unwrap();
    assert_eq!(cluster.ask("read numbers"), format!("read {count}, missing 0, aborted 0"));
    let Cluster { client, tools, brokers, ensemble } = cluster;
    drop((client, tools, brokers));
    ensemble.stop().unwrap();
}
