//! Withdrawn rights on connections that are open already.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use serde_json::json;

use super::old;
use super::server::Server;
use super::table::User;
use crate::auth::{FAST_HASHES, LOGINS, create_users, status};
use crate::{Client, HttpAnswer, Member, eventually};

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
    let member = Member::alone(&[FAST_HASHES, LOGINS, ("nacos.health_checks", "false")]).await;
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

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_crosses_the_bridge_while_all_other_reads_hang() {
    let users = [User { letter: 'a', name: "app".to_owned(), permission: Some(("r", "dev:*:*")) }];
    let is_stalled = Arc::new(AtomicBool::new(false));
    let address = old::serve(old::router("2.5.1", users.to_vec(), Arc::clone(&is_stalled))).await;
    let member = crate::moving::member::start(&[FAST_HASHES, LOGINS]).await;
    let admin = old::serve(member.pages[0].changing.clone()).await;
    let servers = json!({"addresses": address, "username": "nacos", "password": "secret", "namespaces": []});
    let headers = [("content-type", "application/json")];
    let begin = async || {
        let answer =
            HttpAnswer::of(&admin, "POST", "/nacos/bridge/begin", &headers, servers.to_string().into_bytes()).await;
        if answer.status == 200 { Ok(()) } else { Err(answer.text()) }
    };
    eventually("the start of the bridge", begin).await;
    // A failed login would delay the next one. The administrator is the last user that is copied.
    let has_users = async || {
        member.http("GET", "/nacos/v1/console/server/state", &[]).await.json()["auth_admin_request"] == "false"
    };
    eventually("the copy of the users", has_users).await;
    let server = Server::log_in(&member.address, &member.grpc_address, &users).await;
    let query = r#"ConfigQueryRequest {"tenant":"dev","group":"G","dataId":"a"}"#;
    assert!(server.allowed(query).await.contains(&'a'));
    is_stalled.store(true, Ordering::Relaxed);
    eventually("the deletion", async || server.allowed(query).await.is_empty()).await;
}
