//! The counted work of each kind of request. The budget of a step is scaled down with the cluster.

use kafka_protocol::messages::assign_replicas_to_dirs_request as assign;

use super::*;
use crate::testing::requests::*;

const BUDGET: u64 = 400;

/// The cost of all steps, and that of the largest one before the last. The last one also makes the answer.
type Cost = (u64, u64);

fn cost(leader: &mut Leader, work: impl FnOnce(&mut Leader)) -> Cost {
    leader.steps.clear();
    work(leader);
    let costs: Vec<u64> = leader.steps.iter().map(|(work, _)| work.cost()).collect();
    let before_last = costs[..costs.len() - 1].iter().max();
    (costs.iter().sum(), *before_last.unwrap_or(&costs[0]))
}

fn acl(topic: &str, pattern: i8, user: &str, permission: i8) -> create_acls_request::AclCreation {
    create_acls_request::AclCreation::default()
        .with_resource_type(authorize::TOPIC)
        .with_resource_name(text(topic))
        .with_resource_pattern_type(pattern)
        .with_principal(text(&format!("User:{user}")))
        .with_host(text("*"))
        .with_operation(2)
        .with_permission_type(permission)
}

/// A cluster with `size` partitions, and a tenth as many topics, users and quotas, and ACLs for each topic and on all of them.
fn cluster(size: i32) -> Leader {
    let rules = Rules { authorization: Some(true), super_users: Some("User:admin".into()), ..Rules::default() };
    let mut leader = Leader::new(rules, CLUSTER);
    (1..=3).for_each(|broker| _ = leader.start(broker));
    for number in 0..size / 10 {
        let name = format!("old.{number}");
        leader.fill(&name, 10, &[]);
        let acls = vec![acl(&name, 3, "ada", 3), acl(&name, 4, "bob", 3), acl("*", 3, &name, 3)];
        leader.ask(&CreateAclsRequest::default().with_creations(acls));
        leader.ask(&credential(&name, 1, 4096, false));
        leader.ask(&quota(&[("user", Some(&name))], "producer_byte_rate", Some(1.0)));
    }
    leader.budget.0 = BUDGET;
    leader
}

/// One request with the items of many.
fn many<M, I>(count: usize, one: impl Fn(&str) -> M, items: impl Fn(&mut M) -> &mut Vec<I>) -> M {
    let mut all = one("new_0");
    for number in 1..count {
        items(&mut all).append(items(&mut one(&format!("new_{number}"))));
    }
    all
}

/// Changes of in-sync sets and of directories, for the new topics.
fn requests_of_a_broker(leader: &Leader, count: usize) -> (AlterPartitionRequest, AssignReplicasToDirsRequest) {
    let epoch = leader.tables().broker(1).unwrap().broker_epoch;
    let ids = (0..count).map(|number| leader.tables().topic_id(&format!("new_{number}")).unwrap());
    let alone = BrokerState::default().with_broker_id(1.into()).with_broker_epoch(epoch);
    let shrunk = vec![PartitionData::default().with_new_isr_with_epochs(vec![alone])];
    let topics = ids.clone().map(|id| TopicData::default().with_topic_id(id).with_partitions(shrunk.clone()));
    let placed = ids.map(|id| assign::TopicData::default().with_topic_id(id).with_partitions(vec![Default::default()]));
    let lost = assign::DirectoryData::default().with_id(Uuid::from_u128(2)).with_topics(placed.collect());
    (
        AlterPartitionRequest::default()
            .with_broker_id(1.into())
            .with_broker_epoch(epoch)
            .with_topics(topics.collect()),
        AssignReplicasToDirsRequest::default()
            .with_broker_id(1.into())
            .with_broker_epoch(epoch)
            .with_directories(vec![lost]),
    )
}

/// The costs of requests that name their items. `true`: the request goes in steps.
fn costs_of_named_items(leader: &mut Leader, count: usize) -> Vec<(&'static str, bool, Cost)> {
    let mut costs = Vec::new();
    macro_rules! measure {
        ($name:literal, $in_steps:literal, $user:literal, $request:expr, $answer:ident => $codes:expr, $code:literal) => {
            let request = $request;
            let cost = cost(leader, |leader| {
                let $answer = leader.ask_as(concat!("User:", $user), &request, 0);
                let codes: Vec<i16> = $codes.map(|item| item.error_code).collect();
                assert_eq!(codes, vec![$code; count], $name);
            });
            costs.push(($name, $in_steps, cost));
        };
    }
    let topics = many(count, |name| creation(name, &[1, 2], &[("min.insync.replicas", "2")]), |all| &mut all.topics);
    measure!("denied", true, "eve", topics.clone(), answer => answer.topics.iter(), 29);
    measure!("create", true, "admin", topics, answer => answer.topics.iter(), 0);
    let (alter, assign) = requests_of_a_broker(leader, count);
    measure!("alter", true, "admin", alter, answer => answer.topics.iter().flat_map(|topic| &topic.partitions), 0);
    let set = many(count, |name| configure(2, name, "min.insync.replicas", 0, "1"), |all| &mut all.resources);
    measure!("configure", false, "admin", set, answer => answer.responses.iter(), 0);
    let replaced = many(count, |name| replace(name, &[]), |all| &mut all.resources);
    measure!("replace", false, "admin", replaced, answer => answer.responses.iter(), 0);
    let grown = many(count, |name| create_partitions(name, 1, &[vec![1, 2]]), |all| &mut all.topics);
    measure!("grow", true, "admin", grown, answer => answer.results.iter(), 0);
    let moved = many(count, |name| reassign(name, 1, Some(&[2, 1])), |all| &mut all.topics);
    measure!("reassign", true, "admin", moved, answer => answer.responses.iter().flat_map(|topic| &topic.partitions), 0);
    let elected =
        many(count, |name| elect(Some((name.into(), 1)), false), |all| all.topic_partitions.as_mut().unwrap());
    measure!("elect", true, "admin", elected,
        answer => answer.replica_election_results.iter().flat_map(|topic| &topic.partition_result), 0);
    measure!("assign", true, "admin", assign,
        answer => answer.directories[0].topics.iter().flat_map(|topic| &topic.partitions), 0);
    let acls = many(
        count,
        |name| CreateAclsRequest::default().with_creations(vec![acl(name, 3, "eve", 3)]),
        |all| &mut all.creations,
    );
    measure!("allow", true, "admin", acls, answer => answer.results.iter(), 0);
    let names = many(count, deletion_of, |all| &mut all.topics);
    measure!("delete", true, "eve", names, answer => answer.responses.iter(), 0);
    let filters = many(count, |name| delete_acls(2, Some(name), 3, None), |all| &mut all.filters);
    measure!("disallow", false, "admin", filters, answer => answer.filter_results.iter(), 0);
    let users = many(count, |name| credential(name, 1, 0, true), |all| &mut all.deletions);
    measure!("users", false, "admin", users, answer => answer.results.iter(), 91);
    let quotas =
        many(count, |name| quota(&[("user", Some(name))], "producer_byte_rate", Some(1.0)), |all| &mut all.entries);
    measure!("quotas", false, "admin", quotas, answer => answer.entries.iter(), 0);
    costs.push(("heartbeat", true, cost(leader, |leader| assert!(!leader.heartbeat(1, false, false).is_fenced))));
    let feature = upgrade("eligible.leader.replicas.version", 1, 1);
    costs.push(("features", true, cost(leader, |leader| assert_eq!(leader.ask(&feature).error_code, 0))));
    costs
}

fn deletion_of(name: &str) -> DeleteTopicsRequest {
    let topic = delete_topics_request::DeleteTopicState::default().with_name(Some(TopicName(text(name))));
    DeleteTopicsRequest::default().with_topics(vec![topic])
}

/// Compares requests with `items` items in a tiny cluster and in one with `size` partitions.
fn check_named_items(items: usize, size: i32, budget: u64) {
    let [small, large] = [20, size].map(|size| {
        let mut leader = cluster(size);
        leader.budget.0 = budget;
        costs_of_named_items(&mut leader, items)
    });
    for ((name, in_steps, (small, _)), (_, _, (large, step))) in small.into_iter().zip(large) {
        assert!(large <= small + small / 20, "{name} costs {small} in a small cluster and {large} in a large one");
        assert!(large <= 100 * items as u64, "{name} costs {large}");
        assert!(!in_steps || step < 2 * budget, "a step of {name} costs {step}");
    }
}

#[test]
fn the_cost_of_a_request_follows_its_items_and_not_the_cluster() {
    check_named_items(100, 2000, BUDGET);
}

/// The creation of 2,500 topics with a setting has the 10,000 records that a request may have.
#[test]
fn the_largest_requests_stay_within_the_default_budget() {
    check_named_items(2500, 20_000, node::Limits::default().step_rows as u64);
}

#[test]
fn ten_times_the_partitions_cost_at_most_twelve_times_as_much() {
    type Case = (&'static str, fn(&mut Leader));
    let cases: [Case; 11] = [
        ("min.insync.replicas up", |leader| _ = leader.ask(&configure(4, "", "min.insync.replicas", 0, "2"))),
        ("expiry", |leader| while leader.expire(1) {}),
        ("controlled shutdown", |leader| while !leader.heartbeat(2, false, true).should_shut_down {}),
        ("crash", |leader| assert_eq!(leader.register(2, 99, -1).error_code, 0)),
        ("min.insync.replicas down", |leader| _ = leader.ask(&configure(4, "", "min.insync.replicas", 0, "1"))),
        ("fast fencing", |leader| leader.kill(3)),
        ("elections", |leader| assert_eq!(leader.ask(&elect(None, true)).error_code, 0)),
        ("periodic work", |leader| assert_eq!(leader.command(&Command::Tick), Reply::Done)),
        ("unfencing", |leader| assert!(!leader.heartbeat(3, false, false).is_fenced)),
        ("reassignments", |leader| _ = leader.ask(&ListPartitionReassignmentsRequest::default().with_topics(None))),
        ("unregistration", |leader| _ = leader.ask(&UnregisterBrokerRequest::default().with_broker_id(3.into()))),
    ];
    let [small, large] = [300, 3000].map(|size| {
        let mut leader = three_brokers();
        (0..size / 100).for_each(|number| leader.fill(&format!("topic{number}"), 100, &[]));
        leader.budget.0 = BUDGET;
        cases.map(|(_, work)| cost(&mut leader, work))
    });
    for (((name, _), (small, _)), (large, step)) in cases.into_iter().zip(small).zip(large) {
        assert!((3000..=12 * small).contains(&large), "{name}: {small}, then {large}");
        assert!(step < 2 * BUDGET, "a step of {name} costs {step}");
    }
}

#[test]
fn an_election_of_all_partitions_answers_for_each_topic_once() {
    let mut leader = cluster(200);
    (1..=3).for_each(|broker| leader.kill(broker));
    let topics = leader.ask(&elect(None, true)).replica_election_results;
    assert_eq!(topics.iter().map(|topic| topic.partition_result.len()).collect::<Vec<_>>(), [10; 20]);
}

#[test]
fn rights_are_the_same_without_the_index_and_periodic_work_repairs_it() {
    let mut leader = cluster(500);
    let long = "x".repeat(300);
    let acls = [
        acl("a", 4, "eve", 3),
        acl("ab", 4, "*", 2),
        acl("c", 3, "*", 3),
        acl(&long, 4, "eve", 3),
        acl("d", 3, "eve", 3),
    ];
    leader.ask(&CreateAclsRequest::default().with_creations(acls.into()));
    let names = ["a", "ac", "ab", "abc", "c", "cd", "old.1", &long[..299], &long, &format!("{long}y"), "d", "e"];
    let rights = |leader: &Leader| {
        let rules = Rules { authorization: Some(true), ..Rules::default() };
        let decision =
            Decision::new(leader.tables(), &rules, Request { principal: "User:eve".into(), ..Request::default() });
        names.map(|name| u8::from(decision.is_allowed(Operation::Alter, authorize::TOPIC, name)))
    };
    assert_eq!(rights(&leader), [1, 1, 0, 0, 1, 0, 0, 0, 1, 1, 1, 0]);
    // A leader of an older release moves the entry for "d" to "e", and keeps no index.
    let entry = leader.tables().access_entries().into_iter().find(|entry| entry.resource_name == "d").unwrap();
    let removed = crate::records::RemoveAccessControlEntryRecord { id: entry.id };
    let added = crate::records::AccessControlEntryRecord { id: Uuid::max(), resource_name: "e".into(), ..entry };
    leader.call(|_, _, transaction| [removed.into(), added.into()].map(|record| replay(transaction, record).unwrap()));
    leader.drop_new_fields();
    let expected = [1, 1, 0, 0, 1, 0, 0, 0, 1, 1, 0, 1];
    assert_eq!(rights(&leader), expected);
    assert!(cost(&mut leader, |leader| _ = leader.command(&Command::Tick)).1 < 2 * BUDGET);
    assert!(leader.tables().quorum().unwrap().has_access_index);
    assert_eq!(leader.state.len(crate::tables::QUORUM), 1 + leader.tables().access_entries().len());
    assert_eq!(rights(&leader), expected);
}

#[test]
fn heartbeats_alone_are_urgent() {
    let kafka = Kafka::new(Rules::default());
    let request = |key: ApiKey, bytes: usize| {
        let principal = String::new();
        let host = String::new();
        let options = RequestOptions::default();
        let body = vec![0; bytes].into();
        Command::Request { principal, host, key: key as i16, version: 1, body, read_offset: 0, options }
    };
    let commands = [
        request(ApiKey::BrokerHeartbeat, 30),
        request(ApiKey::BrokerHeartbeat, 1 << 20),
        request(ApiKey::AlterPartition, 30),
        Command::Tick,
    ];
    assert_eq!(commands.map(|command| kafka.is_urgent(&command.encode())), [true, false, false, false]);
}
