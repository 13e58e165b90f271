//! Configurations over gRPC: queries, variants, listeners and fuzzy watches, on one member and on three.

use serde_json::{Value, json};

use crate::{Client, Member};

const ONE: &str = "f97c5d29941bfb1b2fdab0874906ab82";
const TWO: &str = "b8a9f715dbb64fd5c56e7783c6820a61";

fn name(tenant: &str, data_id: &str) -> Value {
    json!({"dataId": data_id, "group": "G", "tenant": tenant})
}

fn publication(data_id: &str, content: &str, additions: &Value) -> Value {
    json!({"dataId": data_id, "group": "G", "content": content, "additionMap": additions})
}

async fn publish(client: &Client, data_id: &str, content: &str) {
    client.ok("ConfigPublishRequest", publication(data_id, content, &Value::Null)).await;
}

async fn query(client: &Client, data_id: &str) -> Value {
    client.call("ConfigQueryRequest", name("", data_id)).await.body
}

fn listening(tenant: &str, data_id: &str, md5: &str) -> Value {
    json!({"configListenContexts": [{"dataId": data_id, "group": "G", "tenant": tenant, "md5": md5}]})
}

/// The configurations that differ.
async fn listen(client: &Client, tenant: &str, data_id: &str, md5: &str) -> Value {
    client.ok("ConfigBatchListenRequest", listening(tenant, data_id, md5)).await["changedConfigs"].take()
}

fn watching(pattern: &str, received: &[&str]) -> Value {
    json!({"groupKeyPattern": pattern, "receivedGroupKeys": received, "watchType": "WATCH", "initializing": true})
}

#[tokio::test]
async fn a_configuration_is_published_swapped_and_removed() {
    let member = Member::alone(&[]).await;
    let client = Client::connect(&member, "config").await;
    let absent = json!({"resultCode": 500, "errorCode": 300, "success": false, "message": "config data not exist", "lastModified": 0, "beta": false});
    assert_eq!(query(&client, "a").await, absent);
    client.ok("ConfigPublishRequest", publication("a", "one", &json!({"type": "yaml"}))).await;
    let found = query(&client, "a").await;
    assert_eq!([&found["content"], &found["md5"], &found["contentType"]], ["one", ONE, "yaml"]);
    assert_eq!(found.get("tag"), None);

    let swap = |md5: &str| json!({"dataId": "a", "group": "G", "content": "two", "casMd5": md5});
    assert_eq!(client.call("ConfigPublishRequest", swap(TWO)).await.body["errorCode"], 500);
    client.ok("ConfigPublishRequest", swap(ONE)).await;
    let found = query(&client, "a").await;
    assert_eq!([&found["content"], &found["contentType"]], ["two", "text"]);
    for _ in 0..2 {
        client.ok("ConfigRemoveRequest", name("", "a")).await;
        assert_eq!(query(&client, "a").await, absent);
    }
}

#[tokio::test]
async fn input_beyond_a_limit_gets_a_typed_refusal() {
    let keys = [("nacos.max_content_bytes", "1KiB"), ("nacos.max_listeners_per_connection", "1")];
    let member = Member::alone(&keys).await;
    let client = Client::connect(&member, "config").await;
    let large = "x".repeat(1025);
    for (data_id, content, word) in
        [("a b", "x", "dataId"), ("a", " ", "content"), ("a", large.as_str(), "max_content_bytes")]
    {
        let refused = client.call("ConfigPublishRequest", publication(data_id, content, &Value::Null)).await;
        assert_eq!(refused.type_name, "ConfigPublishResponse");
        assert_eq!([&refused.body["resultCode"], &refused.body["errorCode"]], [500, 400]);
        assert!(refused.body["message"].as_str().unwrap().contains(word), "{}", refused.body);
    }
    for _ in 0..2 {
        listen(&client, "", "a", "").await;
    }
    assert_eq!(client.call("ConfigBatchListenRequest", listening("", "b", "")).await.body["errorCode"], 503);
    let mut stop = listening("", "a", "");
    stop["listen"] = json!(false);
    client.ok("ConfigBatchListenRequest", stop).await;
    listen(&client, "", "b", "").await;
}

#[tokio::test]
async fn an_encrypted_content_is_hashed_as_it_is_stored() {
    let member = Member::alone(&[]).await;
    let client = Client::connect(&member, "config").await;
    client.ok("ConfigPublishRequest", publication("cipher-aes-a", "one", &json!({"encryptedDataKey": "key"}))).await;
    let found = query(&client, "cipher-aes-a").await;
    assert_eq!([&found["content"], &found["md5"], &found["encryptedDataKey"]], ["one", ONE, "key"]);
    assert_eq!(listen(&client, "", "cipher-aes-a", ONE).await, json!([]));
}

#[tokio::test]
async fn each_listener_hears_its_own_spelling_of_the_public_namespace() {
    let member = Member::alone(&[]).await;
    for (tenant, data_id, pushed) in [("", "a", Value::Null), ("public", "b", json!("public"))] {
        let mut client = Client::connect(&member, "config").await;
        publish(&client, data_id, "one").await;
        assert_eq!(listen(&client, tenant, data_id, "").await, json!([name(tenant, data_id)]));
        assert_eq!(listen(&client, tenant, data_id, ONE).await, json!([]));
        publish(&client, data_id, "two").await;
        let push = client.acknowledged_push().await;
        assert_eq!((push.type_name.as_str(), &push.body["tenant"]), ("ConfigChangeNotifyRequest", &pushed));
    }
}

#[tokio::test]
async fn a_client_that_does_not_listen_again_hears_of_a_rollback() {
    let member = Member::alone(&[]).await;
    let mut client = Client::connect(&member, "config").await;
    publish(&client, "a", "one").await;
    listen(&client, "", "a", ONE).await;
    for content in ["two", "one"] {
        publish(&client, "a", content).await;
        assert_eq!(client.acknowledged_push().await.body["dataId"], "a");
        assert_eq!(query(&client, "a").await["content"], content);
    }
}

#[tokio::test]
async fn queries_and_listeners_get_the_same_variant() {
    let member = Member::alone(&[]).await;
    let mut plain = Client::connect(&member, "config").await;
    let blue = Client::with_labels(&member, &[("module", "config"), ("Vipserver-Tag", "blue")]).await;
    publish(&plain, "a", "one").await;
    assert_eq!(query(&blue, "a").await["content"], "one");
    plain.ok("ConfigPublishRequest", publication("a", "two", &json!({"tag": "blue"}))).await;
    plain.ok("ConfigPublishRequest", publication("a", "far", &json!({"betaIps": "192.0.2.1"}))).await;
    let tagged = query(&blue, "a").await;
    assert_eq!([&tagged["md5"], &tagged["tag"]], [TWO, "blue"]);
    assert_eq!(listen(&blue, "", "a", TWO).await, json!([]));
    assert_eq!(listen(&plain, "", "a", ONE).await, json!([]));
    let red = json!({"dataId": "a", "group": "G", "tag": "red"});
    assert_eq!(plain.call("ConfigQueryRequest", red).await.body["errorCode"], 300);

    plain.ok("ConfigPublishRequest", publication("a", "near", &json!({"betaIps": "192.0.2.1, 127.0.0.1"}))).await;
    plain.acknowledged_push().await;
    for client in [&plain, &blue] {
        let beta = query(client, "a").await;
        assert_eq!((&beta["content"], &beta["beta"]), (&json!("near"), &json!(true)));
    }
}

#[tokio::test]
async fn the_query_after_a_push_has_the_new_content_on_every_member() {
    let members = Member::three(&[]).await;
    let publisher = Client::connect(&members[0], "config").await;
    for (number, member) in members.iter().enumerate() {
        let mut client = Client::connect(member, "config").await;
        let data_id = format!("a{number}");
        assert_eq!(listen(&client, "", &data_id, "").await, json!([]));
        publish(&publisher, &data_id, "one").await;
        client.acknowledged_push().await;
        assert_eq!(query(&client, &data_id).await["md5"], ONE);
    }
}

#[tokio::test]
async fn a_member_that_is_behind_takes_no_client_back_to_old_content() {
    // The member asks for a confirmation again at this interval.
    let [first, second, third] = Member::three(&[("nacos.confirm_timeout", "1s")]).await;
    publish(&Client::connect(&first, "config").await, "a", "one").await;
    publish(&Client::connect(&first, "config").await, "a", "two").await;
    let mut client = Client::connect(&first, "config").await;
    let mut notified = Client::connect(&first, "config").await;
    listen(&notified, "", "b", "").await;
    publish(&client, "b", "one").await;
    notified.acknowledged_push().await;
    listen(&notified, "", "b", ONE).await;
    publish(&client, "b", "two").await;
    notified.acknowledged_push().await;
    let second = second.stop().await;
    let _third = third.stop().await;
    first.until_alone().await;
    assert_eq!(query(&client, "a").await["md5"], TWO);
    // For all that the member knows, the others have rolled back to this content.
    assert_eq!(listen(&client, "", "a", ONE).await, json!([]));
    // This client had its content from the member itself, so the difference is a newer change.
    assert_eq!(listen(&notified, "", "b", ONE).await, json!([name("", "b")]));

    let _second = second.start().await;
    assert_eq!(client.acknowledged_push().await.body["dataId"], "a");
}

#[tokio::test]
async fn a_member_without_a_leader_asks_its_listeners_to_move_and_still_answers() {
    let [first, second, third] = Member::three(&[("nacos.isolation_timeout", "1s")]).await;
    let mut client = Client::connect(&first, "config").await;
    publish(&client, "a", "one").await;
    listen(&client, "", "a", ONE).await;
    let _stopped = (second.stop().await, third.stop().await);
    assert_eq!(client.acknowledged_push().await.type_name, "ConnectResetRequest");
    assert_eq!(query(&Client::connect(&first, "config").await, "a").await["md5"], ONE);
}

#[tokio::test]
async fn a_listener_hears_of_changes_after_a_restart() {
    let member = Member::alone(&[]).await;
    publish(&Client::connect(&member, "config").await, "a", "one").await;
    let member = member.restart().await;
    let mut client = Client::connect(&member, "config").await;
    assert_eq!(listen(&client, "", "a", ONE).await, json!([]));
    client.ok("ConfigRemoveRequest", name("", "a")).await;
    assert_eq!(client.acknowledged_push().await.body["dataId"], "a");
}

#[tokio::test]
async fn a_fuzzy_watch_reports_the_difference_and_then_each_change() {
    let member = Member::alone(&[]).await;
    let mut client = Client::connect(&member, "config").await;
    for data_id in ["a1", "a2", "b"] {
        publish(&client, data_id, "one").await;
    }
    client.ok("ConfigFuzzyWatchRequest", watching("public>>G>>a*", &["a0+G+public", "a1+G+public"])).await;
    let initial = client.acknowledged_push().await.body;
    let difference = json!([{"groupKey": "a0+G+public", "changedType": "DELETE_CONFIG"}, {"groupKey": "a2+G+public", "changedType": "ADD_CONFIG"}]);
    assert_eq!((&initial["syncType"], &initial["contexts"]), (&json!("FUZZY_WATCH_INIT_NOTIFY"), &difference));
    assert_eq!(client.acknowledged_push().await.body["syncType"], "FINISH_FUZZY_WATCH_INIT_NOTIFY");

    for data_id in ["a1", "c", "a3"] {
        publish(&client, data_id, "two").await;
    }
    client.ok("ConfigRemoveRequest", name("", "a2")).await;
    for expected in [["a3+G+public", "ADD_CONFIG"], ["a2+G+public", "DELETE_CONFIG"]] {
        let change = client.acknowledged_push().await.body;
        assert_eq!([&change["groupKey"], &change["changeType"]], expected);
    }
}

#[tokio::test]
async fn fuzzy_watches_have_limits_that_clients_know() {
    let member = Member::alone(&[("nacos.max_config_patterns", "1"), ("nacos.max_config_matches", "1")]).await;
    let client = Client::connect(&member, "config").await;
    for data_id in ["a1", "a2"] {
        publish(&client, data_id, "one").await;
    }
    for (pattern, code) in [("public>>G", 400), ("public>>*>>a*", 50_311), ("public>>*>>b*", 50_310)] {
        assert_eq!(client.call("ConfigFuzzyWatchRequest", watching(pattern, &[])).await.body["errorCode"], code);
    }
    let cancel = json!({"groupKeyPattern": "public>>*>>a*", "watchType": "CANCEL_WATCH"});
    client.ok("ConfigFuzzyWatchRequest", cancel).await;
    client.ok("ConfigFuzzyWatchRequest", watching("public>>*>>b*", &[])).await;
}

#[tokio::test]
async fn a_refusal_by_a_limit_is_noted_once_over_grpc_and_http() {
    let member = Member::alone(&[("nacos.max_content_bytes", "1KiB")]).await;
    let client = Client::connect(&member, "config").await;
    let large = "x".repeat(1025);
    client.call("ConfigPublishRequest", publication("a", &large, &Value::Null)).await;
    member.http("POST", "/nacos/v1/cs/configs", &[("dataId", "a"), ("group", "G"), ("content", &large)]).await;
    let noted = member.handle().limit_refusals().remove(0);
    assert_eq!((noted.limit.as_str(), noted.count), ("nacos.max_content_bytes", 2));
}

#[tokio::test]
async fn a_connection_whose_listeners_fill_their_memory_is_still_served() {
    // An eighth of this holds about 12,300 listeners.
    let member = Member::with_memory(&[], 48 << 20).await;
    let mut client = Client::connect(&member, "config").await;
    let context = |number: usize| json!({"dataId": number.to_string(), "group": "G", "tenant": "", "md5": ""});
    for batch in (0..13).chain([0]) {
        let contexts: Vec<Value> = (batch * 1000..(batch + 1) * 1000).map(context).collect();
        client.ok("ConfigBatchListenRequest", json!({"configListenContexts": contexts})).await;
    }
    let noted = member.handle().limit_refusals().remove(0);
    assert_eq!((noted.limit.as_str(), noted.count), ("limits.client_memory_bytes", 1));
    publish(&client, "12000", &"x".repeat(100_000)).await;
    assert_eq!(client.push().await.body["dataId"], "12000");
}
