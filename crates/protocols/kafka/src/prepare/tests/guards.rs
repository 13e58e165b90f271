//! Guards that only a controller applies, and values that brokers could not read.

use super::*;
use crate::records::UserScramCredentialRecord;
use crate::testing::requests::{configure, create_partitions, credential, delete_acls, text, upgrade};

const ALLOW: i8 = 3;
const DENY: i8 = 2;

impl Leader {
    /// A request in this version, from this host and with these options.
    fn ask_on<M: Message>(
        &mut self,
        message: &M,
        version: i16,
        host: &str,
        mut options: RequestOptions,
    ) -> (M::Response, Report) {
        let body = encode(message, version).unwrap();
        options.wants_report = true;
        let principal = "User:eve".into();
        let host = host.into();
        match self.command(&Command::Request { principal, host, key: M::KEY, version, body, read_offset: 0, options }) {
            Reply::Reported(answer, report) => (crate::wire::decode(&answer, version).unwrap(), report),
            reply => panic!("{reply:?}"),
        }
    }

    /// An ACL for all operations on a topic.
    pub(super) fn add_acl(&mut self, topic: &str, principal: &str, host: &str, permission: i8) {
        let entry = create_acls_request::AclCreation::default()
            .with_resource_type(authorize::TOPIC)
            .with_resource_name(text(topic))
            .with_resource_pattern_type(3)
            .with_principal(text(principal))
            .with_host(text(host))
            .with_operation(2)
            .with_permission_type(permission);
        assert_eq!(self.ask(&CreateAclsRequest::default().with_creations(vec![entry])).results[0].error_code, 0);
    }

    fn set(&mut self, kind: i8, resource: &str, name: &str, value: &str) -> i16 {
        self.ask(&configure(kind, resource, name, 0, value)).responses[0].error_code
    }
}

fn one_broker(rules: Rules) -> Leader {
    let mut leader = Leader::new(rules, CLUSTER);
    leader.start(1);
    leader
}

fn with_acls() -> Rules {
    Rules { authorization: Some(true), super_users: Some("User:admin".into()), ..Rules::default() }
}

fn deletion(topic: &str) -> DeleteTopicsRequest {
    let topic = delete_topics_request::DeleteTopicState::default().with_name(Some(TopicName(text(topic))));
    DeleteTopicsRequest::default().with_topics(vec![topic])
}

#[test]
fn the_key_for_replicas_in_sync_holds_wherever_the_cluster_has_no_value() {
    let mut leader = one_broker(Rules { min_in_sync: 2, ..Rules::default() });
    assert_eq!(cluster_min_in_sync(leader.tables()), Some(2));
    // As in an imported cluster without eligible replicas.
    assert_eq!(leader.ask(&upgrade("eligible.leader.replicas.version", 0, 2)).error_code, 0);
    assert_eq!(leader.ask(&configure(cluster::BROKER, "", "min.insync.replicas", 1, "")).responses[0].error_code, 0);
    assert_eq!(cluster_min_in_sync(leader.tables()), None);
    leader.start(2);
    let created = leader.ask(&creation("orders", &[1, 2], &[])).topics.remove(0);
    let told = created.configs.unwrap().into_iter().find(|setting| *setting.name == *"min.insync.replicas").unwrap();
    assert_eq!(told.value.as_deref(), Some("2"));
    let rules = Rules { min_in_sync: 2, ..Rules::default() };
    assert_eq!(Cluster::new(leader.tables(), &rules).topic_rules(created.topic_id).min_in_sync, 2);
    assert_eq!(leader.ask(&upgrade("eligible.leader.replicas.version", 1, 1)).error_code, 0);
    assert_eq!(cluster_min_in_sync(leader.tables()), Some(2));
}

#[test]
fn no_topic_is_deleted_while_deletion_is_off() {
    let mut leader = one_broker(Rules { delete_topics: false, ..Rules::default() });
    leader.create("orders", &[1], &[]);
    assert_eq!(leader.ask(&deletion("orders")).responses[0].error_code, 73);
    let old = DeleteTopicsRequest::default().with_topic_names(vec![TopicName(text("orders"))]);
    let codes = [2, 3, 5]
        .map(|version| leader.ask_on(&old, version, "::1", RequestOptions::default()).0.responses[0].error_code);
    assert_eq!(codes, [ResponseError::InvalidRequest.code(), 73, 73]);
    assert!(leader.tables().topic_id("orders").is_some());
}

#[test]
fn a_client_in_debt_neither_creates_nor_deletes_partitions() {
    let mut leader = one_broker(Rules::default());
    let options = |tokens: f64, is_strict: bool| RequestOptions {
        rate: 2.0,
        tokens,
        is_strict,
        wants_report: true,
        is_forwarded: false,
    };
    let mut both = create_topic("first", &vec![vec![1]; 30], &[]);
    both.topics.extend(creation("second", &[1], &[]).topics);
    let (answer, report) = leader.ask_on(&both, 7, "::1", options(22.0, true));
    assert_eq!((answer.topics[0].error_code, answer.topics[1].error_code), (0, 89));
    assert_eq!((answer.throttle_time_ms, report.mutations), (4000, 30));
    let (answer, _) = leader.ask_on(&create_partitions("first", 30, &[vec![1]]), 3, "::1", options(-1.0, true));
    assert_eq!((answer.results[0].error_code, answer.throttle_time_ms), (89, 500));
    let (answer, report) = leader.ask_on(&deletion("first"), 6, "::1", options(-1.0, true));
    assert_eq!((answer.responses[0].error_code, answer.throttle_time_ms, report.mutations), (89, 500, 0));
    assert_eq!(leader.tables().partitions_under(&[]).count(), 30);
    // An old client is only told to wait.
    let (answer, _) = leader.ask_on(&creation("second", &[1], &[]), 5, "::1", options(-1.0, false));
    assert_eq!((answer.topics[0].error_code, answer.throttle_time_ms), (0, 1000));
    let (answer, report) = leader.ask_on(&deletion("first"), 6, "::1", options(0.0, true));
    assert_eq!((answer.throttle_time_ms, report.mutations, report.deleted), (0, 30, vec!["first".to_owned()]));
}

#[test]
fn hosts_of_acls_are_compared_as_brokers_write_them() {
    let mut leader = one_broker(with_acls());
    leader.create("orders", &[1], &[]);
    leader.add_acl("orders", "User:*", "*", ALLOW);
    for host in ["0:0:0:0:0:0:0:1", "2001:db8:0:0:0:0:0:a", "192.0.2.1", "2001:db8::b"] {
        leader.add_acl("orders", "User:*", host, DENY);
    }
    for host in ["::1", "2001:db8::a", "::ffff:192.0.2.1", "192.0.2.1"] {
        let (answer, report) = leader.ask_on(&deletion("orders"), 6, host, RequestOptions::default());
        assert_eq!((answer.responses[0].error_code, &*report.denied), (29, "Delete on topic \"orders\""), "{host}");
    }
    // No broker writes an address in the short form, so that entry is for nobody.
    let (answer, report) = leader.ask_on(&deletion("orders"), 6, "2001:db8::b", RequestOptions::default());
    assert_eq!((answer.responses[0].error_code, &*report.denied), (0, ""));
}

#[test]
fn without_the_key_acls_hold_for_clients_and_brokers_go_on() {
    let mut leader = one_broker(with_acls());
    for topic in ["orders", "own", "other"] {
        leader.create(topic, &[1], &[]);
    }
    leader.add_acl("orders", "User:*", "*", DENY);
    leader.add_acl("own", "User:eve", "*", ALLOW);
    leader.kafka = Kafka::new(Rules::default());
    let delete = |leader: &mut Leader, topic| leader.ask_as("User:eve", &deletion(topic), 0).responses[0].error_code;
    assert_eq!(["orders", "other", "own"].map(|topic| delete(&mut leader, topic)), [29, 29, 0]);
    assert_eq!(leader.ask_as("User:eve", &credential("admin", 1, 4096, false), 0).results[0].error_code, 31);
    leader.start(2);
    assert!(!may_forward(leader.tables(), &Rules::default(), "User:eve", "::1"));

    // Not even a super user ends the checks by deleting the last entry.
    let rules = Rules { authorization: None, ..with_acls() };
    assert!(may_forward(leader.tables(), &rules, "User:admin", "::1"));
    leader.kafka = Kafka::new(rules);
    let refused = leader.ask(&delete_acls(1, None, 1, None));
    assert_eq!(refused.filter_results[0].error_code, ResponseError::SecurityDisabled.code());

    leader.kafka = Kafka::new(Rules { authorization: Some(false), ..Rules::default() });
    assert_eq!(delete(&mut leader, "orders"), 0);
}

#[test]
fn first_users_come_only_into_a_cluster_without_users_and_topics() {
    let mut leader = one_broker(Rules::default());
    let begin = |leader: &mut Leader, name: &str| {
        let first_users = vec![UserScramCredentialRecord { name: name.into(), mechanism: 1, ..Default::default() }];
        leader.command(&Command::Begin { leader: 3001, voters: Vec::new(), cluster_id: CLUSTER.into(), first_users });
        leader.tables().scram_credentials().into_iter().map(|user| user.name).collect::<Vec<_>>()
    };
    assert_eq!(begin(&mut leader, "admin"), ["admin"]);
    assert_eq!(begin(&mut leader, "other"), ["admin"]);
    leader.create("orders", &[1], &[]);
    assert_eq!(leader.ask(&credential("admin", 1, 0, true)).results[0].error_code, 0);
    assert_eq!(begin(&mut leader, "admin"), [""; 0]);
    check_replay(&leader);
}

#[test]
fn values_that_brokers_cannot_read_are_refused() {
    let mut leader = one_broker(Rules::default());
    leader.create("orders", &[1], &[]);
    let mut set_period =
        |period: &str| leader.set(32, "group", "share.auto.offset.reset", &format!("by_duration:{period}"));
    for period in
        ["P1M", "P1W", "P1Y", "P", "PT", "P1DT", "PT1.5H", "PT1S1M", "-PT1S", "PT-0.5S", "P999999999999999D", "1D"]
    {
        assert_eq!(set_period(period), 40, "{period}");
    }
    for period in ["P1D", "pt1m", "PT0S", "P1DT-1H", "PT1,5S", "+P2DT3H4M5.123456789S"] {
        assert_eq!(set_period(period), 0, "{period}");
    }
    for (kind, resource, name, wrong, right) in [
        (16, "metrics", "match", "client_id=*app", "client_id=.*app"),
        (2, "orders", "retention.ms", "1000\u{A0}", " 1000\t"),
        (2, "orders", "cleanup.policy", "delete,\u{A0}compact", "delete, compact"),
        (2, "orders", "leader.replication.throttled.replicas", "0:99999999999", "0:1"),
        (4, "", "min.insync.replicas", "two", "2"),
        (4, "1", "log.cleanup.policy", "never", "compact"),
    ] {
        assert_eq!([wrong, right].map(|value| leader.set(kind, resource, name, value)), [40, 0], "{name}");
    }
}

#[test]
fn the_bounds_for_settings_of_groups_follow_the_key() {
    let limits = "group.consumer.max.session.timeout.ms=90000, group.consumer.min.session.timeout.ms = 1000,\
                  group.streams.max.standby.replicas=1";
    let mut leader = one_broker(Rules { group_limits: Some(limits.into()), ..Rules::default() });
    // The last one is not above the interval of heartbeats.
    let sessions =
        ["90000", "90001", "6000", "5000"].map(|value| leader.set(32, "group", "consumer.session.timeout.ms", value));
    assert_eq!(sessions, [0, 40, 0, 40]);
    assert_eq!(["1", "2"].map(|value| leader.set(32, "group", "streams.num.standby.replicas", value)), [0, 40]);
    for wrong in
        ["group.consumer.max.size=1", "group.share.max.delivery.count.limit", "group.share.min.delivery.count.limit=11"]
    {
        assert!(GroupLimits::parse(Some(wrong)).unwrap_err().starts_with("kafka.group_limits"), "{wrong}");
    }
}

#[test]
fn registrations_end_at_their_limit_and_a_known_broker_still_registers() {
    let mut leader = one_broker(Rules { registration_bytes: Some(4096), ..Rules::default() });
    let refusal =
        |broker: u8| Some(leader.register(broker.into(), broker.into(), -1).error_code).filter(|code| *code != 0);
    assert_eq!((2..200).find_map(refusal), Some(ResponseError::InvalidRegistration.code()));
    let bytes: usize = leader.tables().brokers().iter().map(|broker| crate::tables::row_value(broker).len()).sum();
    assert!((3800..=4096).contains(&bytes), "{bytes} bytes");
    assert_eq!(leader.register(1, 1, -1).error_code, 0);
}
