//! The old server of the comparison: a real one, or one that has only the accounts of the table.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use axum::http::{HeaderMap, StatusCode, Uri};
use axum::{Json, Router};
use serde_json::{Value, json};

use super::server::{http, token};
use super::table::User;
use crate::encode_form;

/// The hash of `secret`.
const HASH: &str = "$2a$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW";

/// A server without configurations and services. Once `is_stalled`, it has deleted all users but `nacos`, and answers only about accounts.
pub(super) fn router(version: &'static str, users: Vec<User>, is_stalled: Arc<AtomicBool>) -> Router {
    Router::new().fallback(move |uri: Uri, headers: HeaderMap| {
        let is_stalled = is_stalled.load(Ordering::Relaxed);
        // Nacos keeps the roles of a deleted user.
        let count = if is_stalled && uri.path().ends_with("/users") { 0 } else { users.len() };
        let answer = answer(version, &users[..count], uri.path(), &headers);
        async move {
            if is_stalled && !uri.path().contains("/auth/") {
                std::future::pending::<()>().await;
            }
            answer.map(Json)
        }
    })
}

/// Serves until the test ends, and returns the address.
pub(super) async fn serve(router: Router) -> String {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move { axum::serve(listener, router).await });
    address
}

pub(super) fn answer(version: &str, users: &[User], path: &str, headers: &HeaderMap) -> Result<Value, StatusCode> {
    let page = |items: Vec<Value>| json!({"totalCount": items.len(), "pageItems": items});
    let bindings = users.iter().map(|user| (user.name.as_str(), user.name.as_str())).chain([("nacos", "ROLE_ADMIN")]);
    let permission = |user: &User| {
        user.permission.map(|(action, resource)| json!({"role": user.name, "resource": resource, "action": action}))
    };
    Ok(match path.strip_prefix("/nacos/v1/").ok_or(StatusCode::NOT_FOUND)? {
        "auth/users/login" => json!({"accessToken": "token"}),
        "console/server/state" => json!({"version": version}),
        "console/namespaces" => json!({"code": 200, "data": []}),
        _ if !headers.contains_key("authorization") => return Err(StatusCode::FORBIDDEN),
        "cs/configs" | "ns/catalog/services" => page(Vec::new()),
        "auth/users" => page(bindings.map(|(name, _)| json!({"username": name, "password": HASH})).collect()),
        "auth/roles" => page(bindings.map(|(name, role)| json!({"username": name, "role": role})).collect()),
        "auth/permissions" => page(users.iter().filter_map(permission).collect()),
        _ => return Err(StatusCode::NOT_FOUND),
    })
}

/// The administrator of a real server.
pub(super) struct Real {
    address: String,
    token: String,
    has_v3: bool,
}

impl Real {
    pub(super) async fn log_in(address: &str, password: &str) -> Real {
        let token = token(address, "nacos", password).await;
        let has_v3 = http(address, &token, "GET", "/v3/admin/core/namespace/list?").await.status == 200;
        Real { address: address.to_owned(), token, has_v3 }
    }

    /// The column of the recorded version whose rules the server should follow.
    pub(super) async fn column(&self) -> usize {
        if self.has_v3 {
            return 2;
        }
        let state = http(&self.address, &self.token, "GET", "/v1/console/server/state?").await.json();
        usize::from(state["version"].as_str().unwrap() >= "2.3")
    }

    /// Creates or deletes the users with their roles and permissions. Those of an aborted run may exist already.
    pub(super) async fn change_accounts(&self, method: &str, users: &[User]) {
        for user in users {
            let name = user.name.as_str();
            let (action, resource) = user.permission.unwrap_or_default();
            let query = encode_form(&[
                ("username", name),
                ("password", "secret"),
                ("role", name),
                ("resource", resource),
                ("action", action),
            ]);
            for kind in ["user", "role"].into_iter().chain(user.permission.map(|_| "permission")) {
                let path =
                    if self.has_v3 { format!("/v3/auth/{kind}?{query}") } else { format!("/v1/auth/{kind}s?{query}") };
                assert_ne!(http(&self.address, &self.token, method, &path).await.status, 403, "{method} {path}");
            }
        }
    }
}
