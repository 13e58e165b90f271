//! Requests of `kafka-acls` and `kafka-configs` with `--bootstrap-controller`.

use kafka_protocol::messages::create_acls_request::AclCreation;
use kafka_protocol::messages::create_topics_request::{CreatableTopic, CreatableTopicConfig};
use kafka_protocol::messages::describe_configs_request::DescribeConfigsResource;
use kafka_protocol::messages::describe_configs_response::DescribeConfigsResult;
use kafka_protocol::messages::incremental_alter_configs_request::{AlterConfigsResource, AlterableConfig};
use kafka_protocol::messages::{
    CreateAclsRequest, CreateTopicsRequest, DescribeAclsRequest, DescribeConfigsRequest,
    IncrementalAlterConfigsRequest, TopicName,
};
use kafka_protocol::protocol::StrBytes;

use crate::client::{Client, Member};

/// Kinds of resources that have settings.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;

fn text(text: &str) -> StrBytes {
    StrBytes::from_string(text.to_owned())
}

async fn describe(client: &mut Client, kind: i8, name: &str) -> DescribeConfigsResult {
    let resource = DescribeConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(text(name))
        .with_configuration_keys(None);
    let request = DescribeConfigsRequest::default().with_resources(vec![resource]).with_include_synonyms(true);
    client.ask(&request, 4).await.results.remove(0)
}

/// The value of a setting, its source, and its synonyms as `kafka-configs` prints them.
fn setting(described: &DescribeConfigsResult, name: &str) -> (Option<String>, i8, String) {
    let setting = described.configs.iter().find(|setting| *setting.name == *name).unwrap();
    let synonyms = setting
        .synonyms
        .iter()
        .map(|synonym| format!("{}:{}={}", synonym.source, &*synonym.name, synonym.value.as_deref().unwrap_or("null")));
    let value = setting.value.as_ref().map(ToString::to_string);
    (value, setting.config_source, synonyms.collect::<Vec<_>>().join(" "))
}

async fn set(client: &mut Client, kind: i8, resource: &str, name: &str, value: &str) {
    let config = AlterableConfig::default().with_name(text(name)).with_value(Some(text(value)));
    let resource = AlterConfigsResource::default()
        .with_resource_type(kind)
        .with_resource_name(text(resource))
        .with_configs(vec![config]);
    let request = IncrementalAlterConfigsRequest::default().with_resources(vec![resource]);
    assert_eq!(client.ask(&request, 1).await.responses[0].error_code, 0);
}

#[tokio::test(flavor = "multi_thread")]
async fn settings_are_told_with_their_sources() {
    let member = Member::start(&[("kafka.partitions", "3")]).await;
    let mut client = member.connect().await;
    client.start_broker(1, member.address).await;
    let config = CreatableTopicConfig::default().with_name(text("retention.ms")).with_value(Some(text("1000")));
    let topic = CreatableTopic::default()
        .with_name(TopicName(text("orders")))
        .with_num_partitions(1)
        .with_replication_factor(1)
        .with_configs(vec![config]);
    let created = client.ask(&CreateTopicsRequest::default().with_topics(vec![topic]), 7).await;
    assert_eq!(created.topics[0].error_code, 0);
    set(&mut client, BROKER, "", "log.segment.bytes", "2000000").await;
    set(&mut client, BROKER, "", "my.plugin.token", "secret").await;

    let orders = describe(&mut client, TOPIC, "orders").await;
    let told = |value: &str, source: i8, synonyms: &str| (Some(value.to_owned()), source, synonyms.to_owned());
    assert_eq!(setting(&orders, "retention.ms"), told("1000", 1, "1:retention.ms=1000"));
    assert_eq!(
        setting(&orders, "segment.bytes"),
        told("2000000", 3, "3:log.segment.bytes=2000000 5:log.segment.bytes=1073741824")
    );
    assert_eq!(setting(&orders, "cleanup.policy"), told("delete", 5, "5:log.cleanup.policy=delete"));
    assert_eq!(describe(&mut client, TOPIC, "payments").await.error_code, 3);

    let own = describe(&mut client, BROKER, "3001").await;
    assert_eq!(setting(&own, "num.partitions"), told("3", 4, "4:num.partitions=3"));
    assert_eq!(setting(&own, "log.segment.bytes").1, 3);
    assert_eq!(setting(&own, "my.plugin.token"), (None, 3, "3:my.plugin.token=null".to_owned()));
    let all = describe(&mut client, BROKER, "").await;
    assert_eq!(setting(&all, "my.plugin.token").0, None, "it may be a secret");
    let other = describe(&mut client, BROKER, "1").await;
    assert_eq!(
        (other.error_code, other.error_message.as_deref()),
        (42, Some("Unexpected broker id, expected 3001 or empty string, but received 1"))
    );

    for name in ["log.a", "log.b", "log.c"] {
        set(&mut client, BROKER, "", name, &"x".repeat(32_000)).await;
    }
    let resource = DescribeConfigsResource::default().with_resource_type(BROKER).with_configuration_keys(None);
    let request = DescribeConfigsRequest::default().with_resources(vec![resource; 1000]);
    let refused = client.ask(&request, 4).await.results.remove(0);
    assert_eq!(refused.error_code, 44, "96 MB are too much for one answer");
}

#[tokio::test(flavor = "multi_thread")]
async fn acls_are_told_by_resource() {
    let member = Member::start(&[("kafka.authorization", "true"), ("kafka.super_users", "User:ANONYMOUS")]).await;
    let mut client = member.connect().await;
    client.fetch(1, 0).await;
    let entry = |topic: &str, user: &str, operation: i8| {
        AclCreation::default()
            .with_resource_type(2)
            .with_resource_name(text(topic))
            .with_resource_pattern_type(3)
            .with_principal(text(user))
            .with_host(text("*"))
            .with_operation(operation)
            .with_permission_type(3)
    };
    let entries =
        vec![entry("orders", "User:alice", 3), entry("orders", "User:bob", 4), entry("payments", "User:bob", 3)];
    let created = client.ask(&CreateAclsRequest::default().with_creations(entries), 3).await;
    assert!(created.results.iter().all(|result| result.error_code == 0));
    // 1 stands for any.
    let all = DescribeAclsRequest::default()
        .with_resource_type_filter(1)
        .with_resource_name_filter(None)
        .with_pattern_type_filter(1)
        .with_principal_filter(None)
        .with_host_filter(None)
        .with_operation(1)
        .with_permission_type(1);
    let told = client.ask(&all, 3).await;
    let told: Vec<_> = told.resources.iter().map(|topic| (&*topic.resource_name, topic.acls.len())).collect();
    assert_eq!(told, [("orders", 2), ("payments", 1)]);
    let of_bob = client.ask(&all.clone().with_principal_filter(Some(text("User:bob"))), 3).await;
    let told = of_bob.resources.iter().flat_map(|topic| &topic.acls).map(|entry| entry.operation);
    assert_eq!(told.collect::<Vec<_>>(), [4, 3]);

    let member = Member::start(&[]).await;
    let refused = member.connect().await.ask(&all, 3).await;
    assert_eq!((refused.error_code, refused.resources.len()), (54, 0), "ACLs are off");
}
