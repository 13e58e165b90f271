//! Service discovery over gRPC: registrations, subscriptions and their pushes, on one member and on three.

use node::StreamId;
use registry::{EndSession, Limits, Publisher, ServiceName};
use serde_json::{Value, json};

use crate::http_naming::ok;
use crate::{Client, Member, eventually};

/// No lease expires during a test.
const LONG_SESSIONS: &[(&str, &str)] = &[("nacos.session_timeout", "1h")];

pub(crate) fn registration(service: &str, port: u16) -> Value {
    json!({ "serviceName": service, "type": "registerInstance", "instance": { "ip": "127.0.0.1", "port": port } })
}

pub(crate) async fn hosts(client: &Client, service: &str) -> Vec<Value> {
    let answer = client.ok("ServiceQueryRequest", json!({ "serviceName": service })).await;
    answer["serviceInfo"]["hosts"].as_array().unwrap().clone()
}

fn ports(hosts: &[Value]) -> Vec<u64> {
    let mut ports: Vec<u64> = hosts.iter().map(|host| host["port"].as_u64().unwrap()).collect();
    ports.sort_unstable();
    ports
}

fn subscription(service: &str, clusters: &str) -> Value {
    json!({ "serviceName": service, "clusters": clusters, "subscribe": true })
}

/// Acknowledges pushes until one lists these ports, and returns its `serviceInfo`.
async fn pushed(client: &mut Client, expected: &[u64]) -> Value {
    loop {
        let push = client.acknowledged_push().await;
        assert_eq!(push.type_name, "NotifySubscriberRequest");
        if ports(push.body["serviceInfo"]["hosts"].as_array().unwrap()) == expected {
            return push.body["serviceInfo"].clone();
        }
    }
}

/// The publications of `orders`, once the member has all changes.
async fn publications(member: &Member) -> Vec<registry::Listed> {
    eventually(async || member.handle().barrier().await.is_ok()).await;
    registry::publications(&member.handle().view(), &ServiceName::new("public", "DEFAULT_GROUP", "orders"))
}

#[tokio::test]
async fn a_subscriber_hears_of_an_instance_and_of_the_end_of_its_connection() {
    let member = Member::alone(LONG_SESSIONS).await;
    let mut subscriber = Client::connect(&member, "naming").await;
    let answer = subscriber.ok("SubscribeServiceRequest", subscription("orders", "")).await;
    assert_eq!(answer["serviceInfo"]["hosts"], json!([]));
    let first = pushed(&mut subscriber, &[]).await;

    let publisher = Client::connect(&member, "naming").await;
    publisher.ok("InstanceRequest", registration("orders", 80)).await;
    let second = pushed(&mut subscriber, &[80]).await;
    let host = json!({
        "instanceId": "127.0.0.1#80#DEFAULT#DEFAULT_GROUP@@orders", "ip": "127.0.0.1", "port": 80, "weight": 1.0,
        "healthy": true, "enabled": true, "ephemeral": true, "clusterName": "DEFAULT",
        "serviceName": "DEFAULT_GROUP@@orders", "metadata": {}, "instanceHeartBeatInterval": 5000,
        "instanceHeartBeatTimeOut": 15000, "ipDeleteTimeout": 30000,
    });
    assert_eq!((&second["name"], &second["hosts"]), (&json!("orders"), &json!([host])));

    drop(publisher);
    let third = pushed(&mut subscriber, &[]).await;
    let times = [first, second, third].map(|list| list["lastRefTime"].as_u64().unwrap());
    assert!(times[0] < times[1] && times[1] < times[2], "{times:?}");
}

#[tokio::test]
async fn a_push_without_an_acknowledgement_comes_again_with_the_newest_list() {
    let member = Member::alone(&[("nacos.push_timeout", "1s")]).await;
    let mut client = Client::connect(&member, "naming").await;
    client.ok("SubscribeServiceRequest", subscription("orders", "")).await;
    let (lost, again) = (client.push().await, client.push().await);
    assert_eq!(lost.body["serviceInfo"]["hosts"], again.body["serviceInfo"]["hosts"]);
    client.ok("InstanceRequest", registration("orders", 80)).await;
    pushed(&mut client, &[80]).await;
}

#[tokio::test]
async fn a_connection_has_one_publication_for_each_service() {
    let member = Member::alone(LONG_SESSIONS).await;
    let client = Client::connect(&member, "naming").await;
    client.ok("InstanceRequest", registration("orders", 80)).await;
    client.ok("InstanceRequest", registration("orders", 81)).await;
    client.ok("InstanceRequest", registration("stock", 90)).await;
    assert_eq!(ports(&hosts(&client, "orders").await), [81]);

    let instances = json!([{ "ip": "127.0.0.1", "port": "82" }, { "ip": "127.0.0.1", "port": 83, "metadata": null }]);
    let batch = json!({ "serviceName": "orders", "type": "batchRegisterInstance", "instances": instances });
    assert_eq!(client.ok("BatchInstanceRequest", batch).await["type"], "batchRegisterInstance");
    assert_eq!(ports(&hosts(&client, "orders").await), [82, 83]);

    let mut deregistration = registration("orders", 1);
    deregistration["type"] = json!("deregisterInstance");
    client.ok("InstanceRequest", deregistration).await;
    assert!(hosts(&client, "orders").await.is_empty());
    assert_eq!(ports(&hosts(&client, "stock").await), [90]);

    let page = client.ok("ServiceListRequest", json!({ "pageNo": 2, "pageSize": 1 })).await;
    assert_eq!((&page["count"], &page["serviceNames"]), (&json!(2), &json!(["stock"])));
    let beyond = client.ok("ServiceListRequest", json!({ "pageNo": i32::MAX, "pageSize": i32::MAX })).await;
    assert_eq!(beyond["serviceNames"], json!([]));
}

#[tokio::test]
async fn a_subscriber_gets_the_enabled_instances_of_its_clusters() {
    let member = Member::alone(LONG_SESSIONS).await;
    let mut client = Client::connect(&member, "naming").await;
    let instances = [(80, "a"), (81, "b"), (82, "c")]
        .map(|(port, cluster)| json!({ "ip": "127.0.0.1", "port": port, "clusterName": cluster }));
    let batch = json!({ "serviceName": "orders", "type": "batchRegisterInstance", "instances": instances });
    client.ok("BatchInstanceRequest", batch).await;
    client.ok("SubscribeServiceRequest", subscription("orders", "b,a")).await;
    assert_eq!(pushed(&mut client, &[80, 81]).await["clusters"], "b,a");
    ok(&member, "PUT /v1/ns/instance?serviceName=orders&ip=127.0.0.1&port=80&clusterName=a&enabled=false", &[]).await;
    pushed(&mut client, &[81]).await;
}

#[tokio::test]
async fn the_refusal_of_the_other_kind_names_the_kind_of_the_service() {
    let member = Member::alone(&[("nacos.health_checks", "false")]).await;
    let client = Client::connect(&member, "naming").await;
    let (ephemeral, persistent) = ("InstanceRequest", "PersistentInstanceRequest");
    for (kind, first, second) in [("ephemeral", ephemeral, persistent), ("persistent", persistent, ephemeral)] {
        client.ok(first, registration(kind, 80)).await;
        let refusal = client.call(second, registration(kind, 81)).await;
        assert_eq!((refusal.type_name.as_str(), &refusal.body["resultCode"]), ("ErrorResponse", &json!(400)));
        assert!(refusal.body["message"].as_str().unwrap().contains(&format!("is {kind} service")), "{}", refusal.body);
    }
}

#[tokio::test]
async fn subscriptions_and_instances_past_their_limits_are_refused_with_the_key() {
    let keys = [("nacos.subscriptions_per_connection", "1"), ("nacos.instances_per_connection", "1")];
    let member = Member::alone(&keys).await;
    let client = Client::connect(&member, "naming").await;
    client.ok("SubscribeServiceRequest", subscription("a", "")).await;
    client.ok("SubscribeServiceRequest", subscription("a", "")).await;
    client.ok("InstanceRequest", registration("a", 80)).await;
    let mut large = registration("a", 80);
    large["instance"]["metadata"] = json!({ "key": "x".repeat(9000) });
    for (request, body, key) in [
        ("SubscribeServiceRequest", subscription("b", ""), "nacos.subscriptions_per_connection = 1"),
        ("InstanceRequest", registration("b", 80), "nacos.instances_per_connection = 1"),
        ("InstanceRequest", large, "nacos.metadata_bytes = 8192"),
    ] {
        let refusal = client.call(request, body).await.body;
        assert!(refusal["message"].as_str().unwrap().contains(key), "{refusal}");
    }
    client.ok("SubscribeServiceRequest", json!({ "serviceName": "a", "subscribe": false })).await;
    client.ok("SubscribeServiceRequest", subscription("b", "")).await;
}

#[tokio::test]
async fn a_client_that_has_lost_its_lease_is_told_to_connect_again() {
    let member = Member::alone(LONG_SESSIONS).await;
    let client = Client::connect(&member, "naming").await;
    client.ok("InstanceRequest", registration("orders", 80)).await;
    let Publisher::Session(session) = publications(&member).await[0].publisher else { panic!("no session") };
    let end = EndSession { session: session.0, cause: "expired".to_owned() };
    assert!(registry::submit(&member.handle(), StreamId::NONE, Limits::default(), end).await.is_ok());
    assert_eq!(client.call("InstanceRequest", registration("stock", 80)).await.body["errorCode"], 301);
}

#[tokio::test]
async fn an_instance_is_listed_exactly_once_while_its_client_moves_to_another_member() {
    let mut members = Vec::from(Member::three(LONG_SESSIONS).await);
    let leaving = members.remove(members.iter().position(|member| !member.is_leader()).unwrap());
    let before = Client::connect(&leaving, "naming").await;
    before.ok("InstanceRequest", registration("orders", 80)).await;
    let _stopped = leaving.stop().await;
    drop(before);

    let after = Client::connect(&members[0], "naming").await;
    assert_eq!(publications(&members[0]).await.len(), 1);
    after.ok("InstanceRequest", registration("orders", 80)).await;
    assert_eq!(publications(&members[0]).await.len(), 2);
    assert_eq!(ports(&hosts(&after, "orders").await), [80]);
}

#[tokio::test]
async fn after_a_restart_the_first_list_has_the_ephemeral_instances_and_their_overrides() {
    let member = Member::alone(LONG_SESSIONS).await;
    let publisher = Client::connect(&member, "naming").await;
    publisher.ok("InstanceRequest", registration("orders", 80)).await;
    ok(&member, "PUT /v1/ns/instance?serviceName=orders&ip=127.0.0.1&port=80&weight=7", &[]).await;
    let member = member.restart().await;
    let client = Client::connect(&member, "naming").await;
    let answer = client.ok("SubscribeServiceRequest", subscription("orders", "")).await;
    assert_eq!(answer["serviceInfo"]["hosts"][0]["weight"], 7.0);
}

#[tokio::test]
async fn an_instance_ends_if_its_client_does_not_come_back_after_a_restart() {
    let member = Member::alone(&[("nacos.session_timeout", "2s")]).await;
    let publisher = Client::connect(&member, "naming").await;
    publisher.ok("InstanceRequest", registration("orders", 80)).await;
    let member = member.restart().await;
    eventually(async || publications(&member).await.is_empty()).await;
}

#[tokio::test]
async fn a_member_without_a_quorum_answers_queries_and_subscriptions() {
    let [first, second, last] = Member::three(LONG_SESSIONS).await;
    let mut client = Client::connect(&last, "naming").await;
    client.ok("InstanceRequest", registration("orders", 80)).await;
    let _stopped = (first.stop().await, second.stop().await);
    assert_eq!(ports(&hosts(&client, "orders").await), [80]);
    client.ok("SubscribeServiceRequest", subscription("orders", "")).await;
    pushed(&mut client, &[80]).await;
}

fn fuzzy_watch(pattern: &str, received: &[&str]) -> Value {
    json!({ "groupKeyPattern": pattern, "watchType": "WATCH", "initializing": true, "receivedGroupKeys": received })
}

#[tokio::test]
async fn a_fuzzy_watch_reports_the_difference_and_then_each_change() {
    let member = Member::alone(&[]).await;
    for name in ["order-a", "order-b", "stock"] {
        ok(&member, "POST /v1/ns/service", &[("serviceName", name)]).await;
    }
    let key = |name: &str| format!("public@@DEFAULT_GROUP@@{name}");
    let mut client = Client::connect(&member, "naming").await;
    let watch = fuzzy_watch("public>>*>>order*", &[&key("order-a"), &key("order-gone")]);
    client.ok("NamingFuzzyWatchRequest", watch).await;
    let batch = client.acknowledged_push().await.body;
    assert_eq!(batch["syncType"], "FUZZY_WATCH_INIT_NOTIFY");
    assert_eq!(batch["contexts"], json!([{ "serviceKey": key("order-b"), "changedType": "ADD_SERVICE" }]));
    let gone = client.acknowledged_push().await.body;
    assert_eq!((&gone["serviceKey"], &gone["changedType"]), (&json!(key("order-gone")), &json!("DELETE_SERVICE")));
    assert_eq!(client.acknowledged_push().await.body["syncType"], "FINISH_FUZZY_WATCH_INIT_NOTIFY");

    for (method, change) in [("POST", "ADD_SERVICE"), ("DELETE", "DELETE_SERVICE")] {
        for name in ["users", "order-c"] {
            ok(&member, &format!("{method} /v1/ns/service?serviceName={name}"), &[]).await;
        }
        let push = client.acknowledged_push().await;
        assert_eq!(push.type_name, "NamingFuzzyWatchChangeNotifyRequest");
        assert_eq!((&push.body["serviceKey"], &push.body["changedType"]), (&json!(key("order-c")), &json!(change)));
    }
}

#[tokio::test]
async fn fuzzy_watches_past_their_limits_get_the_codes_of_nacos() {
    let member = Member::alone(&[("nacos.service_patterns", "1"), ("nacos.service_pattern_matches", "1")]).await;
    let client = Client::connect(&member, "naming").await;
    for name in ["a", "b"] {
        client.ok("InstanceRequest", registration(name, 80)).await;
    }
    for (pattern, code) in [("public>>*>>*", 50_311), ("public>>*>>a", 50_310), ("public>>a", 400)] {
        assert_eq!(client.call("NamingFuzzyWatchRequest", fuzzy_watch(pattern, &[])).await.body["errorCode"], code);
    }
    let cancel = json!({ "groupKeyPattern": "public>>*>>*", "watchType": "CANCEL_WATCH" });
    client.ok("NamingFuzzyWatchRequest", cancel).await;
    client.ok("NamingFuzzyWatchRequest", fuzzy_watch("public>>*>>a", &[])).await;
}
