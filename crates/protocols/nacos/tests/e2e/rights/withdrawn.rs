//! Withdrawn rights on connections that are open already.

use serde_json::json;

use crate::auth::{LOGINS, create_users, status};
use crate::{Client, Member};

/// The service of the next push that has an instance.
async fn next_filled(client: &mut Client) -> String {
    loop {
        let push = client.acknowledged_push().await;
        let list = &push.body["serviceInfo"];
        if !list["hosts"].as_array().unwrap().is_empty() {
            return list["name"].as_str().unwrap().to_owned();
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_subscriber_gets_no_list_while_its_user_lacks_the_right() {
    let member = Member::alone(&[LOGINS, ("nacos.health_checks", "false")]).await;
    let (admin, app) = create_users(&member).await;
    let change =
        async |method: &str, path: &str| assert_eq!(status(&member, &admin, method, path).await, 200, "{path}");
    let permission = "/nacos/v1/auth/permissions?role=team&resource=dev:*:*&action=r";
    let subscribe = |name: &str| json!({"namespace": "dev", "groupName": "G", "serviceName": name, "subscribe": true, "clusters": ""});
    change("POST", "/nacos/v1/auth/permissions?role=team&resource=dev:G:naming/open&action=r").await;
    let mut client = Client::connect(&member, "naming").await;
    client.headers.insert("accessToken".to_owned(), app);
    for name in ["closed", "open"] {
        client.ok("SubscribeServiceRequest", subscribe(name)).await;
        client.acknowledged_push().await;
    }
    change("DELETE", permission).await;
    assert_eq!(client.call("SubscribeServiceRequest", subscribe("closed")).await.body["errorCode"], 403);
    for name in ["closed", "open"] {
        let path =
            format!("/nacos/v1/ns/instance?namespaceId=dev&serviceName=G@@{name}&ip=127.0.0.1&port=1&ephemeral=false");
        change("POST", &path).await;
    }
    assert!(next_filled(&mut client).await.ends_with("open"));
    change("POST", permission).await;
    while !next_filled(&mut client).await.ends_with("closed") {}
}

/// `creation` is a path that lacks only the name of the new item.
async fn check_pause_of_fuzzy_watch(module: &str, request: &str, creation: &str) {
    let member = Member::alone(&[LOGINS, ("nacos.health_checks", "false")]).await;
    let (admin, app) = create_users(&member).await;
    let change =
        async |method: &str, path: &str| assert_eq!(status(&member, &admin, method, path).await, 200, "{path}");
    let permission = "/nacos/v1/auth/permissions?role=team&resource=dev:*:*&action=r";
    change("POST", "/nacos/v1/auth/permissions?role=team&resource=dev:G:*/open&action=r").await;
    let mut client = Client::connect(&member, module).await;
    client.headers.insert("accessToken".to_owned(), app);
    for pattern in ["dev>>G>>closed", "dev>>G>>open"] {
        client.ok(request, json!({"groupKeyPattern": pattern, "watchType": "WATCH", "initializing": true, "receivedGroupKeys": []})).await;
        assert_eq!(client.acknowledged_push().await.body["syncType"], "FINISH_FUZZY_WATCH_INIT_NOTIFY");
    }
    change("DELETE", permission).await;
    for name in ["closed", "open"] {
        change("POST", &format!("{creation}{name}")).await;
    }
    assert!(client.acknowledged_push().await.body.to_string().contains("open"));
    change("POST", permission).await;
    // After a stall, the member may repeat the earlier push.
    while !client.acknowledged_push().await.body.to_string().contains("closed") {}
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fuzzy_watch_of_configurations_pauses_while_its_user_lacks_the_right() {
    let creation = "/nacos/v1/cs/configs?tenant=dev&group=G&content=x&dataId=";
    check_pause_of_fuzzy_watch("config", "ConfigFuzzyWatchRequest", creation).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_fuzzy_watch_of_services_pauses_while_its_user_lacks_the_right() {
    let creation = "/nacos/v1/ns/instance?namespaceId=dev&ip=127.0.0.1&port=1&ephemeral=false&serviceName=G@@";
    check_pause_of_fuzzy_watch("naming", "NamingFuzzyWatchRequest", creation).await;
}
