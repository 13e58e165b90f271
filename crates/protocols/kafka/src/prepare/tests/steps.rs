//! Decisions in steps, with other requests and other leaders between the steps.

use super::*;
use crate::tables::{PARTITIONS, QUORUM, Quorum, row_value};
use crate::testing::invariants;
use crate::testing::requests::{configure, elect, plan_topic, reassign};

/// The cost of a step: about 25 changed partitions.
const BUDGET: u64 = 200;

/// A request under way.
struct Pending<M> {
    command: Bytes,
    cursor: Bytes,
    request: std::marker::PhantomData<M>,
}

impl<M: Message> Pending<M> {
    fn new(message: &M) -> Pending<M> {
        let principal = "User:admin".into();
        let host = "::1".into();
        let options = RequestOptions::default();
        let key = M::KEY;
        let version = M::VERSIONS.max;
        let body = encoded(message);
        let command = Command::Request { principal, host, key, version, body, read_offset: i64::MAX, options };
        Pending { command: command.encode(), cursor: Bytes::new(), request: std::marker::PhantomData }
    }

    fn step(&mut self, leader: &mut Leader) -> Option<M::Response> {
        leader.advance(&self.command, &mut self.cursor).map(|reply| match reply {
            Reply::Answer(answer) => decoded::<M>(answer),
            reply => panic!("{reply:?}"),
        })
    }

    /// Does the first steps, none of which is the last.
    fn begin(message: &M, leader: &mut Leader, steps: usize) -> Pending<M> {
        let mut pending = Pending::new(message);
        assert!((0..steps).all(|_| pending.step(leader).is_none()));
        pending
    }

    fn finish(mut self, leader: &mut Leader) -> M::Response {
        std::iter::repeat_with(|| self.step(leader)).flatten().next().unwrap()
    }
}

impl Leader {
    pub(super) fn fill(&mut self, topic: &str, partitions: i32, settings: &[(&str, &str)]) {
        let answer = self.ask(&plan_topic(topic, partitions, 3, settings).with_validate_only(false));
        assert_eq!(answer.topics[0].error_code, 0, "{answer:?}");
    }

    pub(super) fn count(&self, wanted: impl Fn(&PartitionRecord) -> bool) -> usize {
        self.tables().partitions_under(&[]).filter(wanted).count()
    }

    /// One call of the protocol for a session that ran out. `false`: there is no session.
    pub(super) fn expire(&mut self, broker: i32) -> bool {
        let Some(lease) = self.tables().session(broker) else { return false };
        self.call(|kafka, context, transaction| kafka.expire(context, transaction, lease));
        assert!(self.state.lease(lease).is_none_or(|lease| lease.ttl_milliseconds == 0));
        true
    }

    fn beat(&self, broker: i32, want_shut_down: bool) -> BrokerHeartbeatRequest {
        heartbeat(broker, self.tables().broker(broker).unwrap().broker_epoch, false, want_shut_down)
    }

    fn change_leader(&mut self) {
        self.term += 1;
        self.begin(3002, CLUSTER);
    }

    fn check(&self) {
        invariants::check(self.tables(), self.tables(), false).unwrap();
        check_replay(self);
    }

    /// As a leader of a release without steps leaves the row.
    pub(super) fn drop_new_fields(&mut self) {
        let quorum = Quorum { has_access_index: false, eligible_until: 0, ..self.tables().quorum().unwrap() };
        self.call(|_, _, transaction| transaction.put(QUORUM, &[], &row_value(&quorum), LeaseId::NONE));
    }
}

fn cluster() -> Leader {
    let mut leader = three_brokers();
    leader.fill("orders", 300, &[]);
    leader.budget.0 = BUDGET;
    leader
}

fn has_eligible(partition: &PartitionRecord) -> bool {
    partition.eligible_leader_replicas.is_some()
}

#[test]
fn leaders_move_first_and_the_broker_is_fenced_last() {
    let mut leader = cluster();
    let led = leader.count(|partition| partition.leader == 1);
    while leader.expire(1) {
        let leads = leader.count(|one| one.leader == 1);
        let in_sync = leader.count(|one| one.isr.contains(&1));
        assert!(leads == 0 || in_sync - leads == 300 - led, "a follower left before all leaders had moved");
        assert!(!leader.tables().broker(1).unwrap().fenced || in_sync == 0);
    }
    assert!(leader.tables().broker(1).unwrap().fenced);
    leader.check();
}

#[test]
fn a_broker_that_is_being_fenced_comes_into_no_in_sync_set() {
    let mut leader = cluster();
    let topic = leader.tables().topic_id("orders").unwrap();
    while leader.partition(topic).isr.contains(&1) {
        leader.expire(1);
    }
    assert!(!leader.tables().broker(1).unwrap().fenced);
    assert_eq!(leader.alter_isr(topic, &[1, 2, 3]), ResponseError::IneligibleReplica.code());
    for number in 0..10 {
        leader.fill(&format!("new{number}"), 3, &[]);
    }
    leader.ask(&elect(None, false));
    assert!(heartbeat_answer(leader.tables(), &leader.beat(1, false)).is_none());
    // Its own heartbeat finishes the work, and the next one brings it back.
    assert!(leader.heartbeat(1, false, false).is_fenced);
    assert_eq!(leader.count(|partition| partition.isr.contains(&1)), 0);
    assert!(leader.state.lease(leader.tables().session(1).unwrap()).unwrap().ttl_milliseconds > 0);
    assert!(!leader.heartbeat(1, false, false).is_fenced);
    leader.check();
}

#[test]
fn a_new_leader_fences_again_what_an_older_release_has_undone() {
    let mut leader = cluster();
    let topic = leader.tables().topic_id("orders").unwrap();
    let first = leader.partition(topic);
    while leader.count(|partition| partition.isr.contains(&1)) > 100 {
        leader.expire(1);
    }
    leader.change_leader();
    let key = crate::tables::partition_key(topic, 0);
    leader.call(|_, _, transaction| transaction.put(PARTITIONS, &key, &row_value(&first), LeaseId::NONE));
    while leader.expire(1) {}
    assert_eq!(leader.count(|partition| partition.isr.contains(&1)), 0);
}

#[test]
fn one_registration_after_a_crash_is_enough() {
    let mut leader = cluster();
    leader.ask(&configure(cluster::TOPIC, "orders", "min.insync.replicas", 0, "2"));
    leader.kill(1);
    // The second broker starts again while it is being fenced.
    leader.expire(2);
    assert_eq!(leader.register(2, 99, -1).error_code, 0);
    assert_eq!(leader.count(|partition| partition.isr == [3] && !has_eligible(partition)), 300);
    leader.check();
}

#[test]
fn one_heartbeat_elects_all_leaders_and_the_next_leader_finishes_that() {
    for changes_leader in [false, true] {
        let mut leader = cluster();
        (1..=3).for_each(|broker| leader.kill(broker));
        let pending = Pending::begin(&leader.beat(3, false), &mut leader, 2);
        assert!(!leader.tables().broker(3).unwrap().fenced && leader.tables().session(3).is_some());
        if changes_leader {
            leader.change_leader();
            leader.command(&Command::Tick);
        } else {
            assert_eq!(pending.finish(&mut leader).error_code, 0);
        }
        assert_eq!(leader.count(|partition| partition.leader == 3), 300);
        leader.check();
    }
}

#[test]
fn a_broker_that_dies_while_it_is_unfenced_leads_nothing() {
    let mut leader = cluster();
    (1..=3).for_each(|broker| leader.kill(broker));
    let mut pending = Pending::begin(&leader.beat(3, false), &mut leader, 2);
    leader.expire(3);
    let answer = std::iter::repeat_with(|| pending.step(&mut leader)).flatten().next().unwrap();
    assert!(answer.is_fenced);
    assert_eq!(leader.count(|partition| partition.leader == NO_LEADER), 300);
}

#[test]
fn a_repeated_heartbeat_does_not_cut_a_controlled_shutdown_short() {
    let mut leader = cluster();
    let mut first = Pending::new(&leader.beat(1, true));
    while leader.count(|partition| partition.leader == 1) > 0 {
        assert!(first.step(&mut leader).is_none());
    }
    leader.change_leader();
    let request = leader.beat(1, true);
    assert!(!leader.ask_as("User:admin", &request, 0).should_shut_down, "the others do not know the new leaders");
    assert_eq!(leader.count(|partition| partition.isr.contains(&1)), 0);
    assert!(leader.ask(&request).should_shut_down);
    assert!(leader.tables().broker(1).unwrap().fenced && leader.tables().session(1).is_none());
    leader.check();
}

#[test]
fn a_failed_directory_and_an_unregistered_broker_leave_all_partitions() {
    let mut leader = cluster();
    assert_eq!(leader.ask(&leader.beat(1, false).with_offline_log_dirs(vec![directory(1)])).error_code, 0);
    assert_eq!(leader.ask(&UnregisterBrokerRequest::default().with_broker_id(2.into())).error_code, 0);
    assert_eq!(leader.count(|partition| partition.isr == [3] && partition.leader == 3), 300);
    assert!(leader.tables().broker(2).is_none() && leader.tables().session(2).is_none());
    leader.check();
}

#[test]
fn min_insync_replicas_changes_only_when_no_replica_is_eligible() {
    for (kind, resource) in [(cluster::BROKER, ""), (cluster::TOPIC, "orders")] {
        let mut leader = cluster();
        let set = |value| configure(kind, resource, "min.insync.replicas", 0, value);
        leader.ask(&set("3"));
        leader.kill(1);
        assert_eq!(leader.count(has_eligible), 300);
        let pending = Pending::begin(&set("1"), &mut leader, 4);
        assert!(leader.count(has_eligible) < 300);
        assert_eq!(leader.tables().setting(kind, resource, "min.insync.replicas").as_deref(), Some("3"));
        // Partitions that were cleared get eligible replicas again.
        leader.kill(2);
        leader.steps.clear();
        assert_eq!(pending.finish(&mut leader).responses[0].error_code, 0);
        assert!(leader.steps.iter().all(|(work, _)| work.cost() < 2 * BUDGET), "{:?}", leader.steps);
        assert_eq!(leader.count(has_eligible), 0);
        assert_eq!(leader.tables().setting(kind, resource, "min.insync.replicas").as_deref(), Some("1"));
        leader.check();
    }
}

#[test]
fn steps_are_cut_by_bytes_too() {
    const CHANGE_BYTES: usize = 64 << 10;
    let mut leader = three_brokers();
    leader.fill("orders", 1500, &[("min.insync.replicas", "3")]);
    leader.budget = (u64::MAX, CHANGE_BYTES as u64 / 2);
    leader.steps.clear();
    leader.kill(1);
    leader.ask(&configure(cluster::BROKER, "", "min.insync.replicas", 0, "2"));
    assert_eq!(leader.count(|partition| partition.isr.len() == 2 && !has_eligible(partition)), 1500);
    assert!(leader.steps.iter().all(|(_, delta_bytes)| *delta_bytes <= CHANGE_BYTES), "{:?}", leader.steps);
}

#[test]
fn topics_of_later_steps_have_their_own_ids_and_see_other_requests() {
    let mut leader = cluster();
    let mut request = CreateTopicsRequest::default();
    for number in (0..40).chain([0]) {
        request.topics.extend(creation(&format!("t{number}"), &[1], &[]).topics);
    }
    let pending = Pending::begin(&request, &mut leader, 1);
    leader.create("t39", &[2], &[]);
    let answers = pending.finish(&mut leader).topics;
    let codes: Vec<i16> = answers.iter().map(|answer| answer.error_code).collect();
    assert_eq!(codes, [&[42][..], &[0; 38], &[36]].concat());
    let ids: std::collections::BTreeSet<Uuid> = answers[1..39].iter().map(|answer| answer.topic_id).collect();
    assert_eq!(ids.len(), 38);
    leader.check();
}

#[test]
fn a_creation_with_too_many_records_is_refused_as_a_whole() {
    let mut leader = cluster();
    let mut request = plan_topic("first", 1, 1, &[]).with_validate_only(false);
    request.topics.extend(plan_topic("second", 9999, 1, &[]).topics);
    assert!(leader.ask(&request).topics.iter().all(|topic| topic.error_code == ResponseError::PolicyViolation.code()));
    assert!(leader.tables().topic_id("first").is_none());
}

#[test]
fn the_first_acls_of_a_request_do_not_deny_the_others() {
    let rules = Rules { authorization: Some(true), allow_without_acl: true, ..Rules::default() };
    let mut leader = Leader::new(rules, CLUSTER);
    leader.budget.0 = BUDGET;
    let creations = (0..100).map(|number| {
        kafka_protocol::messages::create_acls_request::AclCreation::default()
            .with_resource_type(authorize::CLUSTER)
            .with_resource_name(authorize::CLUSTER_NAME.into())
            .with_resource_pattern_type(3)
            .with_principal(format!("User:{number}").into())
            .with_host("*".into())
            .with_operation(2)
            .with_permission_type(3)
    });
    let request = CreateAclsRequest::default().with_creations(creations.collect());
    let pending = Pending::begin(&request, &mut leader, 1);
    assert!(pending.finish(&mut leader).results.iter().all(|result| result.error_code == 0));
    assert_eq!(leader.tables().access_entries().len(), 100);
}

#[test]
fn elections_between_the_steps_leave_no_leader_in_a_failed_directory() {
    let mut leader = Leader::new(Rules::default(), CLUSTER);
    leader.start(1);
    leader.ask(&plan_topic("orders", 300, 1, &[]).with_validate_only(false));
    leader.ask(&registration(1, CLUSTER, 1, -1).with_log_dirs(vec![directory(1), directory(9)]));
    leader.budget.0 = BUDGET;
    let mut pending = Pending::new(&leader.beat(1, false).with_offline_log_dirs(vec![directory(1)]));
    while pending.step(&mut leader).is_none() {
        leader.command(&Command::Tick);
    }
    assert_eq!(leader.count(|partition| partition.leader == NO_LEADER), 300);
}

#[test]
fn an_unclean_election_after_a_failed_directory_ends_no_reassignment() {
    let mut leader = three_brokers();
    let topic = leader.create("orders", &[1], &[("unclean.leader.election.enable", "true")]);
    leader.ask(&reassign("orders", 0, Some(&[2])));
    leader.ask(&leader.beat(1, false).with_offline_log_dirs(vec![directory(1)]));
    let partition = leader.partition(topic);
    assert_eq!((partition.leader, partition.removing_replicas), (2, vec![1]));
}
