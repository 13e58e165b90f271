//! Service discovery over gRPC: registrations, subscriptions and their pushes, on one member and on three.

use std::time::{Duration, Instant};

use node::StreamId;
use registry::{EndSession, Limits, Publisher, ServiceName};
use serde_json::{Value, json};

use crate::http_naming::{ask, ok};
use crate::{Client, Member, eventually};

/// No lease expires during a test.
pub(crate) const LONG_SESSIONS: &[(&str, &str)] = &[("nacos.session_timeout", "1h")];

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

fn deregistration(service: &str, port: u16) -> Value {
    json!({ "serviceName": service, "type": "deregisterInstance", "instance": { "ip": "127.0.0.1", "port": port } })
}

pub(crate) fn batch(service: &str, ports: std::ops::Range<u16>) -> Value {
    let instances: Vec<Value> = ports.map(|port| json!({ "ip": "127.0.0.1", "port": port })).collect();
    json!({ "serviceName": service, "type": "batchRegisterInstance", "instances": instances })
}

pub(crate) fn subscription(service: &str, clusters: &str) -> Value {
    json!({ "serviceName": service, "clusters": clusters, "subscribe": true })
}

/// Acknowledges pushes until one lists these ports, and returns its `serviceInfo`.
pub(crate) async fn pushed(client: &mut Client, expected: &[u64]) -> Value {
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
    eventually("a linearizable read", async || member.handle().barrier().await.is_ok()).await;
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
    let lost = client.push().await;
    let again = client.push().await;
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

    client.ok("InstanceRequest", deregistration("orders", 1)).await;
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
    let ephemeral = "InstanceRequest";
    let persistent = "PersistentInstanceRequest";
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
    let end = EndSession { session: session.0, cause: "expired".to_owned(), is_silent: false };
    assert!(registry::submit(&member.handle(), StreamId::NONE, Limits::default(), end).await.is_ok());
    assert_eq!(client.call("InstanceRequest", registration("stock", 80)).await.body["errorCode"], 301);
}

#[tokio::test]
async fn an_instance_is_listed_exactly_once_while_its_client_moves_to_another_member() {
    let mut members = Vec::from(Member::three(LONG_SESSIONS).await);
    let leaving = members.remove(members.iter().position(|member| !member.is_leader()).unwrap());
    let before = Client::connect(&leaving, "naming").await;
    before.ok("InstanceRequest", registration("orders", 80)).await;
    before.ok("InstanceRequest", registration("stock", 80)).await;
    let _stopped = leaving.stop().await;
    drop(before);

    let after = Client::connect(&members[0], "naming").await;
    after.ok("InstanceRequest", deregistration("stock", 80)).await;
    assert!(hosts(&after, "stock").await.is_empty());
    assert_eq!(publications(&members[0]).await.len(), 1);
    after.ok("InstanceRequest", registration("orders", 80)).await;
    assert_eq!(publications(&members[0]).await.len(), 2);
    assert_eq!(ports(&hosts(&after, "orders").await), [80]);
    after.ok("InstanceRequest", deregistration("orders", 80)).await;
    assert!(hosts(&after, "orders").await.is_empty());
}

#[tokio::test]
async fn an_address_of_two_living_clients_stays_until_both_have_deregistered() {
    let member = Member::alone(LONG_SESSIONS).await;
    let first = Client::connect(&member, "naming").await;
    let second = Client::connect(&member, "naming").await;
    first.ok("InstanceRequest", registration("orders", 80)).await;
    second.ok("InstanceRequest", registration("orders", 80)).await;
    eventually("superseded publications end", async || {
        publications(&member).await.iter().all(|listed| !listed.is_superseded)
    })
    .await;
    second.ok("InstanceRequest", deregistration("orders", 80)).await;
    assert_eq!(ports(&hosts(&second, "orders").await), [80]);
    first.ok("InstanceRequest", deregistration("orders", 80)).await;
    assert!(hosts(&second, "orders").await.is_empty());
}

#[tokio::test]
async fn without_a_leader_beats_are_refused_and_a_failed_registration_leads_to_a_new_connection() {
    // The registration fails by the product's own request timeout.
    let cluster = crate::member::cluster(3, &[("nacos.session_timeout", "2s")]).limits(node::Limits::default());
    let [first, second, last] = cluster.start_array().await.map(Member::new);
    let instance = "serviceName=web&ip=127.0.0.1&port=80";
    ok(&last, &format!("POST /v1/ns/instance?{instance}"), &[]).await;
    let mut client = Client::connect(&last, "naming").await;
    let first = first.stop().await;
    let _second = second.stop().await;
    last.until_alone().await;
    let refused = ask(&last, &format!("PUT /v1/ns/instance/beat?{instance}"), &[]).await;
    assert!(refused.status == 503 && refused.text().contains("another member"), "{}", refused.text());

    assert_eq!(client.call("InstanceRequest", registration("orders", 80)).await.body["errorCode"], 500);
    let _first = first.start().await;
    // After a stall, the member closes the connection before the reset is sent.
    while let Some(push) = client.next_push().await {
        assert_eq!(push.type_name, "ConnectResetRequest");
    }
}

#[tokio::test]
async fn the_list_of_a_large_service_has_each_change_at_once() {
    let member = Member::alone(LONG_SESSIONS).await;
    let client = Client::connect(&member, "naming").await;
    let other = Client::connect(&member, "naming").await;
    let listed = async || ports(&hosts(&client, "orders").await);
    let range = |from: u64, to: u64| (from..to).collect::<Vec<_>>();
    client.ok("BatchInstanceRequest", batch("orders", 1..41)).await;
    assert_eq!((listed().await, listed().await), (range(1, 41), range(1, 41)));
    other.ok("InstanceRequest", registration("orders", 41)).await;
    assert_eq!(listed().await, range(1, 42));
    client.ok("BatchInstanceRequest", batch("orders", 2..41)).await;
    assert_eq!(listed().await, range(2, 42));
    ok(&member, "PUT /v1/ns/instance?serviceName=orders&ip=127.0.0.1&port=2&enabled=false", &[]).await;
    assert_eq!(listed().await, range(3, 42));
}

#[tokio::test]
async fn subscribers_get_all_instances_as_healthy_while_the_protection_threshold_is_reached() {
    let member = Member::alone(LONG_SESSIONS).await;
    let mut client = Client::connect(&member, "naming").await;
    let mut instances = batch("orders", 80..82);
    instances["instances"][1]["healthy"] = json!(false);
    client.ok("BatchInstanceRequest", instances).await;
    client.ok("SubscribeServiceRequest", subscription("orders", "")).await;
    for (threshold, is_reached) in [("0.5", true), ("0.4", false)] {
        ok(&member, "PUT /v1/ns/service?serviceName=orders", &[("protectThreshold", threshold)]).await;
        let mut list = pushed(&mut client, &[80, 81]).await;
        while list["reachProtectionThreshold"] != is_reached {
            list = pushed(&mut client, &[80, 81]).await;
        }
        assert_eq!(list["hosts"][1]["healthy"], is_reached);
        assert_eq!(hosts(&client, "orders").await[1]["healthy"], is_reached);
        let stored = ok(&member, "GET /v1/ns/instance?serviceName=orders&ip=127.0.0.1&port=81", &[]).await;
        assert_eq!(stored["healthy"], false);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn each_operation_on_a_service_needs_its_right() {
    let keys = [LONG_SESSIONS[0], ("nacos.authentication", "true"), ("nacos.health_checks", "false")];
    let member = Member::alone(&keys).await;
    let log_in = async |name: &str| {
        let answer = ok(&member, "POST /v1/auth/users/login", &[("username", name), ("password", "secret")]).await;
        answer["accessToken"].as_str().unwrap().to_owned()
    };
    ok(&member, "POST /v1/auth/users/admin?password=secret", &[]).await;
    let admin = log_in("nacos").await;
    for path in [
        "users?username=app&password=secret",
        "roles?role=team&username=app",
        "permissions?role=team&resource=public:*:naming/own&action=rw",
        "permissions?role=team&resource=public:*:naming/seen&action=r",
    ] {
        ok(&member, &format!("POST /v1/auth/{path}"), &[("accessToken", &admin)]).await;
    }
    let token = log_in("app").await;
    let mut client = Client::connect(&member, "naming").await;
    client.headers.insert("accessToken".to_owned(), token.clone());
    for (service, may_read, may_write) in [("own", true, true), ("seen", true, false), ("other", false, false)] {
        for (request, body, is_allowed) in [
            ("BatchInstanceRequest", batch(service, 80..82), may_write),
            ("InstanceRequest", registration(service, 80), may_write),
            ("PersistentInstanceRequest", registration(service, 80), may_write),
            ("InstanceRequest", deregistration(service, 80), may_write),
            ("ServiceQueryRequest", subscription(service, ""), may_read),
            ("SubscribeServiceRequest", subscription(service, ""), may_read),
            ("NamingFuzzyWatchRequest", fuzzy_watch(&format!("public>>*>>{service}"), &[]), may_read),
            ("NamingFuzzyWatchRequest", fuzzy_watch(&format!("public>>*>>{service}*"), &[]), false),
            ("ServiceListRequest", subscription(service, ""), false),
        ] {
            let answer = client.call(request, body).await.body;
            assert_eq!(answer["errorCode"] != 403, is_allowed, "{request} {service}: {answer}");
        }
        let query =
            format!("serviceName={service}&ip=127.0.0.1&port=80&metadata=a%3Db&protectThreshold=0&healthy=true");
        let writes = [
            "POST /v1/ns/instance",
            "PUT /v1/ns/instance",
            "PATCH /v1/ns/instance",
            "PUT /v1/ns/instance/beat",
            "PUT /v1/ns/instance/metadata/batch",
            "DELETE /v1/ns/instance/metadata/batch",
            "PUT /v1/ns/health/instance",
            "DELETE /v1/ns/instance",
            "POST /v1/ns/service",
            "PUT /v1/ns/service",
            "DELETE /v1/ns/service",
        ];
        let reads =
            ["GET /v1/ns/instance", "GET /v1/ns/instance/list", "GET /v1/ns/service", "GET /v1/ns/service/subscribers"];
        for (request, is_allowed) in
            writes.map(|one| (one, may_write)).into_iter().chain(reads.map(|one| (one, may_read)))
        {
            let answer = ask(&member, &format!("{request}?{query}&accessToken={token}"), &[]).await;
            assert_eq!(answer.status != 403, is_allowed, "{request} {service}: {}", answer.text());
        }
    }
}

#[tokio::test]
async fn a_beat_at_a_follower_renews_the_lease_at_the_leader_and_writes_no_log_entry() {
    let members = Member::three(&[]).await;
    let follower = members.iter().find(|member| !member.is_leader()).unwrap();
    // The log notes the rest of longer leases from time to time.
    let metadata = "preserved.heart.beat.timeout=119000,preserved.ip.delete.timeout=3600000";
    let instance = "serviceName=orders&ip=127.0.0.1&port=80";
    ok(follower, &format!("POST /v1/ns/instance?{instance}"), &[("metadata", metadata)]).await;
    let handle = follower.handle();
    let service = ServiceName::new("public", "DEFAULT_GROUP", "orders");
    let view = handle.view();
    let address = registry::Address::new("127.0.0.1", 80, "DEFAULT");
    let registry::Beat::Touch(lease, 5000) = registry::beat(&view, &service, &address) else { panic!("no lease") };
    let remaining = async || Duration::from_millis(handle.remaining(lease).await.unwrap().unwrap().ttl_milliseconds);
    // Without a renewal, the lease ends before this time. The leader hears of a beat only with the next heartbeat.
    let left = remaining().await;
    let first_end = Instant::now() + left + Duration::from_millis(100);
    eventually("a renewal", async || {
        ok(follower, &format!("PUT /v1/ns/instance/beat?{instance}"), &[]).await;
        Instant::now() + remaining().await > first_end
    })
    .await;
    assert_eq!(handle.view().hash(), view.hash());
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
    eventually("the instance ends", async || publications(&member).await.is_empty()).await;
}

#[tokio::test]
async fn a_member_without_a_quorum_answers_queries_and_subscriptions() {
    let [first, second, last] = Member::three(LONG_SESSIONS).await;
    let mut client = Client::connect(&last, "naming").await;
    client.ok("InstanceRequest", registration("orders", 80)).await;
    let _stopped = (first.stop().await, second.stop().await);
    last.until_alone().await;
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

#[tokio::test]
async fn a_connection_that_an_operator_ends_loses_the_instances_of_its_preview() {
    let member = Member::alone(LONG_SESSIONS).await;
    let publisher = Client::connect(&member, "naming").await;
    publisher.ok("InstanceRequest", registration("orders", 80)).await;
    let protocol = conclave_nacos::FRONT_END.default_protocol().id();
    let meter = member.handle().open_connections(protocol, 0).last().unwrap();
    let held = member.view.browser().unwrap().held_by(&meter);
    assert_eq!(held.get("deregistered").unwrap().to_string(), "[public/DEFAULT_GROUP/orders/127.0.0.1:80]");
    assert!(held.iter().all(|(name, _)| conclave_nacos::FRONT_END.labels.field(name).is_some()));

    let other = Client::connect(&member, "naming").await;
    meter.end();
    test_kit::eventually("the end of the instance", async || ports(&hosts(&other, "orders").await).is_empty()).await;
}
