//! The status, the dry run and the explanations agree with what the balancer does.

use super::*;
use crate::balance::json::{NewBroker, Plan, PlanRequest, Status};
use crate::balance::{Explainer, dry_run, status};
use crate::explain::explain;
use crate::testing::requests::configure;

impl Cluster {
    pub(super) fn status(&self) -> Status {
        status::status(self.tables(), &self.observed(), true)
    }

    pub(super) fn dry_run(&self, add: &[(i32, Option<&str>)], remove: &[i32]) -> Result<Plan, String> {
        let add = add.iter().map(|&(broker, rack)| NewBroker { broker, rack: rack.map(str::to_owned) }).collect();
        dry_run::plan(self.tables(), &self.observed(), &PlanRequest { add, remove: remove.to_vec() })
    }

    fn deciders(&self, topic: &str) -> String {
        Explainer::new(self.tables(), &self.observed()).lines(topic, &self.partition(topic, 0)).join("\n")
    }
}

#[test]
fn a_dry_run_tells_the_moves_of_the_real_run() {
    let mut cluster = Cluster::new(&["a", "b", "c", "b"], &[("orders", 12)]);
    cluster.report_sizes(&[(1, 10), (2, 10), (3, 10), (4, 10)]);
    let plan = cluster.dry_run(&[(5, Some("a"))], &[4]).unwrap();
    assert_eq!((plan.move_count, plan.lower_bound, plan.bytes), (12, 12, Some(12 << 20)), "{plan:?}");
    assert!(plan.moves.iter().all(|one| [(1, 5), (4, 2)].contains(&(one.from, one.to))), "{plan:?}");
    cluster.start(5, "a");
    cluster.report_sizes(&[(5, 10)]);
    cluster.order(BalanceCommand::Drain(4));
    cluster.order(BalanceCommand::Run);
    cluster.settle();
    let planned: Vec<usize> = plan.brokers.iter().map(|broker| broker.after.replicas as usize).collect();
    assert_eq!((cluster.moves, cluster.replicas()), (12, planned));
}

#[test]
fn a_dry_run_refuses_brokers_that_make_no_sense() {
    let cluster = Cluster::new(&["a", "b", "c"], &[("orders", 1)]);
    let error = |add, remove| cluster.dry_run(add, remove).unwrap_err();
    assert!(error(&[(1, Some("a"))], &[]).starts_with("cannot add broker 1: use an ID"));
    assert!(error(&[(4, Some("a")), (4, Some("b"))], &[]).starts_with("cannot add broker 4: use an ID"));
    assert!(error(&[(4, None)], &[]).ends_with("use 4:RACK"));
    assert!(error(&[], &[9]).starts_with("cannot remove broker 9"));
    assert_eq!(cluster.dry_run(&[], &[1]).unwrap().waiting[0].partition, "orders-0");
}

#[test]
fn the_status_is_settled_only_for_the_state_that_the_balancer_has_seen() {
    let mut cluster = Cluster::new(&["a", "b", "c"], &[]);
    cluster.create("orders", &[vec![2, 1, 3]]);
    assert!(cluster.status().settled);
    cluster.order(BalanceCommand::Drain(1));
    assert!(!cluster.status().settled);
    cluster.settle();
    let blocked = cluster.status();
    assert!(blocked.settled && blocked.brokers[0].is_draining && blocked.brokers[0].replicas == 1, "{blocked:?}");
    assert_eq!(blocked.waiting[0].partition, "orders-0");
    assert!(cluster.deciders("orders").contains("Add a broker"), "{}", cluster.deciders("orders"));

    cluster.start(4, "a");
    assert!(!cluster.status().settled);
    cluster.plan();
    let moving = cluster.status();
    assert_eq!((moving.settled, moving.moves[0].from, moving.moves[0].to, moving.waiting.len()), (false, 1, 4, 0));
    assert!(!moving.notes.iter().any(|note| note.contains("throttled.rate")), "{moving:?}");
    let why = explain(cluster.tables(), "orders-0").unwrap().answer.join("\n");
    assert!(why.contains("A replica moves from broker 1 to broker 4. Cause: "), "{why}");
    cluster.settle();
    cluster.ask(&configure(4, "", "leader.replication.throttled.rate", 0, "1000"));
    assert!(cluster.status().notes.last().unwrap().starts_with("The cluster has its own leader.replication"));
}

#[test]
fn the_explanation_names_what_keeps_a_lost_replica_from_being_replaced() {
    let mut cluster = Cluster::new(&["a", "b", "c", "a", "b"], &[]);
    cluster.create("orders", &[vec![1, 2, 3]]);
    assert_eq!(cluster.deciders("orders"), "");
    cluster.leader.kill(1);
    assert!(cluster.deciders("orders").starts_with("Healing is off"));
    cluster.set("heal=on heal_delay=0s");
    cluster.report_sizes(&[(2, 10), (3, 10), (4, 87), (5, 10)]);
    cluster.settle();
    let lines = cluster.deciders("orders");
    for decider in ["same_shard", "awareness", "disk_threshold"] {
        assert!(lines.contains(decider) && !lines.contains("YES") && cluster.moves == 0, "{lines}");
    }
    cluster.set("exclude_topics=orders");
    assert!(cluster.deciders("orders").contains("exclude_topics"));
    assert!(explain(cluster.tables(), "balance").unwrap().answer[0].contains("heal=on"));
}
