//! Rights while a bridge runs.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering};

use axum::http::{HeaderMap, Method, Uri};
use axum::{Json, Router};
use serde_json::json;

use super::old;
use super::server::{Server, http, token};
use super::table::User;
use crate::auth::LOGINS;
use crate::{HttpAnswer, Member, eventually};

const QUERY: &str = r#"ConfigQueryRequest {"tenant":"dev","group":"G","dataId":"a"}"#;

fn users() -> Vec<User> {
    vec![User { letter: 'a', name: "app".to_owned(), permission: Some(("rw", "dev:*:*")) }]
}

/// A member that has copied the [`users`] of this old server, and their connection to it.
async fn bridged(router: Router) -> (Member, Server) {
    let address = old::serve(router).await;
    let member = crate::moving::member::start(&[LOGINS]).await;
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
    let server = Server::log_in(&member.address, &member.grpc_address, &users()).await;
    (member, server)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_deletion_crosses_the_bridge_while_all_other_reads_hang() {
    let is_stalled = Arc::new(AtomicBool::new(false));
    let (_member, server) = bridged(old::router("2.5.1", users(), Arc::clone(&is_stalled))).await;
    assert!(server.allowed(QUERY).await.contains(&'a'));
    is_stalled.store(true, Ordering::Relaxed);
    eventually("the deletion", async || server.allowed(QUERY).await.is_empty()).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_empty_database_locks_no_moved_client_out_and_deletes_no_namespace() {
    static IS_EMPTY: AtomicBool = AtomicBool::new(false);
    static EMPTY_ROUNDS: AtomicUsize = AtomicUsize::new(0);
    let serve = |uri: Uri, headers: HeaderMap| {
        // A round begins with the users. A restart in the middle of a round would fail it.
        if uri.path().ends_with("/users") && IS_EMPTY.load(Ordering::SeqCst) {
            EMPTY_ROUNDS.fetch_add(1, Ordering::SeqCst);
        }
        let users = if EMPTY_ROUNDS.load(Ordering::SeqCst) == 0 { users() } else { Vec::new() };
        let mut answer = old::answer("2.2.3", &users, uri.path(), &headers);
        if uri.path().ends_with("/namespaces") && !users.is_empty() {
            answer = Ok(json!({"code": 200, "data": [{"namespace": "kept", "namespaceShowName": "kept"}]}));
        }
        std::future::ready(answer.map(Json))
    };
    let (member, server) = bridged(Router::new().fallback(serve)).await;
    let admin = token(&member.address, "nacos", "secret").await;
    let has_namespace =
        async || http(&member.address, &admin, "GET", "/v1/console/namespaces?").await.text().contains("kept");
    eventually("the namespace", async || has_namespace().await).await;
    IS_EMPTY.store(true, Ordering::SeqCst);
    eventually("the end of a round", async || EMPTY_ROUNDS.load(Ordering::SeqCst) >= 4).await;
    assert!(has_namespace().await);
    assert!(server.allowed(QUERY).await.contains(&'a'));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_forwards_a_change_only_with_the_right_of_its_user() {
    static CHANGES: AtomicUsize = AtomicUsize::new(0);
    let serve = |method: Method, uri: Uri, headers: HeaderMap| {
        if method != Method::GET && uri.path().ends_with("/cs/configs") {
            CHANGES.fetch_add(1, Ordering::SeqCst);
        }
        std::future::ready(old::answer("2.5.1", &users(), uri.path(), &headers).map(Json))
    };
    let (_member, server) = bridged(Router::new().fallback(serve)).await;
    for request in [
        "POST /v1/cs/configs?tenant=other&group=G&dataId=a&content=x",
        "POST /v2/cs/config?namespaceId=other&group=G&dataId=a&content=x",
        "DELETE /v1/cs/configs?tenant=other&group=G&dataId=a",
        r#"ConfigPublishRequest {"tenant":"","group":"G","dataId":"a","content":"x"}"#,
        r#"ConfigRemoveRequest {"tenant":"","group":"G","dataId":"a"}"#,
    ] {
        assert!(server.allowed(request).await.is_empty(), "{request}");
    }
    assert_eq!(CHANGES.load(Ordering::SeqCst), 0);
    let is_forwarded = async || {
        server.allowed("POST /v1/cs/configs?tenant=dev&group=G&dataId=a&content=x").await;
        CHANGES.load(Ordering::SeqCst) > 0
    };
    eventually("a permitted publication", is_forwarded).await;
}
