//! Imports from stand-ins for Nacos 1 and 2, whose answers differ from those of a member.

use std::collections::BTreeMap;

use axum::extract::Query;
use axum::http::{StatusCode, Uri};
use registry::ServiceName;
use serde_json::{Value, json};

use super::client::Client;
use super::copy;
use super::rows::Rows;
use super::source::{Api, Source};
use crate::settings::Settings;
use crate::tables::bridge::OldServers;
use crate::tables::configs::{self, ConfigKey, Variant, Version};
use crate::tables::{CONFIGS, HISTORY, accounts, decode};

/// `has_vanished` becomes true with the question for the service `gone`.
fn answer(path: &str, query: &BTreeMap<String, String>, has_vanished: &mut bool) -> Option<Value> {
    let parameter = |name: &str| query.get(name).map_or("", String::as_str);
    let instance = |port: u16, ephemeral: bool| {
        json!({"ip": "127.0.0.1", "port": port, "clusterName": "C", "weight": 1.0, "healthy": true, "enabled": false,
               "ephemeral": ephemeral})
    };
    Some(match (path.strip_prefix("/nacos/v1/")?, parameter("serviceName")) {
        ("cs/configs", _) if parameter("beta") == "true" || parameter("dataId") == "conclave" => None?,
        ("console/namespaces", _) => json!({"data": [{"namespace": ""}, {"namespace": "a_b"}, {"namespace": "a-b"}]}),
        ("cs/configs", _) if parameter("show") == "all" => {
            (parameter("tenant") == "a-b").then(|| json!({"content": "one"}))?
        }
        ("cs/configs", _) => match (parameter("tenant"), parameter("search")) {
            ("a-b", _) | ("a_b", "blur") => json!({"totalCount": 1, "pageItems": [{"group": "G", "dataId": "app"}]}),
            _ => json!({"totalCount": 0, "pageItems": []}),
        },
        ("ns/catalog/services", _) => {
            let names = ["gone", "store"].into_iter().skip(usize::from(*has_vanished));
            let names = names.filter(|_| parameter("namespaceId") == "public");
            let list: Vec<Value> = names.map(|name| json!({"name": name, "groupName": "G"})).collect();
            json!({"count": list.len(), "serviceList": list})
        }
        ("ns/catalog/service", "G@@store") => {
            let cluster = json!({"name": "C", "defCkport": 81, "defaultCheckPort": 80, "useIPPort4Check": false});
            json!({"service": {"protectThreshold": 0.0}, "clusters": [cluster]})
        }
        ("ns/catalog/instances", _) => json!({"count": 2, "list": [instance(1, false), instance(2, true)]}),
        (_, service) => {
            *has_vanished |= service == "G@@gone";
            return None;
        }
    })
}

async fn import(router: axum::Router) -> Rows {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let username = Some("nacos".to_owned());
    let password = Some("secret".to_owned());
    let old = OldServers {
        addresses: listener.local_addr().unwrap().to_string(),
        username,
        password,
        ..OldServers::default()
    };
    tokio::spawn(async move { axum::serve(listener, router).await });
    copy(&old, None, Rows::new(crate::serve::now_milliseconds(), Settings::default()), true).await.unwrap()
}

#[tokio::test]
async fn an_import_from_nacos_1_keeps_namespaces_apart_finds_the_checked_port_and_skips_a_vanished_service() {
    let has_vanished = std::sync::Arc::new(std::sync::Mutex::new(false));
    let router = axum::Router::new().fallback(move |uri: Uri, Query(query): Query<BTreeMap<String, String>>| {
        let body = answer(uri.path(), &query, &mut has_vanished.lock().unwrap());
        std::future::ready(body.map(|body| body.to_string()).ok_or(StatusCode::NOT_FOUND))
    });
    let rows = import(router).await;
    let counts = registry::counts(&rows.state);
    assert_eq!((rows.state.len(CONFIGS), counts.services, counts.instances), (1, 1, 1));
    let service = registry::service(&rows.state, &ServiceName::new("public", "G", "store")).unwrap();
    assert_eq!(service.clusters["C"].check_port, Some(81));
    assert_eq!(
        rows.findings.notes[0],
        "service \"public/G/store\": disabled ephemeral instances: 1. Disable them again"
    );
}

const HASH: &str = "$2a$04$abcdefghijklmnopqrstuu5s2v8.iXieOjg/.AySBTTZIIVFJeBui";

/// A server with logins. Its list of services grows once between two pages: `pages` counts them.
fn answer_of_nacos_2(path: &str, query: &BTreeMap<String, String>, pages: &mut usize) -> Option<Value> {
    let parameter = |name: &str| query.get(name).map_or("", String::as_str);
    let page = |items: Vec<Value>| json!({"totalCount": items.len(), "pageItems": items});
    let grant = |resource: &str| json!({"role": "team", "resource": resource, "action": "r"});
    Some(match (path.strip_prefix("/nacos/v1/")?, parameter("dataId")) {
        ("console/namespaces", _) => json!({"data": [{"namespace": ""}]}),
        ("cs/configs", "") => {
            page(["订单.yml", "a b", "cipher-aes-db"].map(|id| json!({"group": "G", "dataId": id})).into())
        }
        ("cs/configs", "订单.yml" | "cipher-aes-db") if parameter("beta") == "true" => {
            json!({"code": 200, "data": {"content": "beta", "betaIps": "127.0.0.9"}})
        }
        ("cs/configs", _) if parameter("beta") == "true" => json!({"code": 200, "data": null}),
        ("cs/configs", _) => json!({"content": "clear", "md5": "of the stored text"}),
        ("cs/history", _) if parameter("nid").is_empty() => page(vec![json!({"id": "2"}), json!({"id": "1"})]),
        ("cs/history", _) => {
            json!({"content": parameter("nid"), "md5": "of the stored text", "opType": "U   ", "srcUser": "ann",
            "lastModifiedTime": if parameter("nid") == "1" { "2100-01-01T08:00:00.000+0800" } else { "2100-01-01T00:00:01.000+00:00" }})
        }
        ("auth/users", _) => {
            page(["nacos", "app", "boss"].map(|name| json!({"username": name, "password": HASH})).into())
        }
        ("auth/roles", _) => {
            let bindings = [("ROLE_ADMIN", "nacos"), ("ROLE_ADMIN", "boss"), ("team", "app")];
            page(bindings.map(|(role, name)| json!({"role": role, "username": name})).into())
        }
        ("auth/permissions", _) => page(vec![grant(":*:*"), grant("(dev|test):*:*")]),
        ("ns/catalog/services", _) => {
            *pages += 1;
            json!({"count": if *pages == 1 { 2 } else { 3 }, "serviceList": [{"name": parameter("pageNo"), "groupName": "G"}]})
        }
        ("ns/catalog/service", _) => json!({"service": {"protectThreshold": 0.5}, "clusters": []}),
        _ => None?,
    })
}

#[tokio::test]
async fn an_import_from_nacos_2_brings_users_betas_and_history_and_names_all_that_it_refuses() {
    let pages = std::sync::Arc::new(std::sync::Mutex::new(0));
    let serve = move |uri: Uri, headers: axum::http::HeaderMap, Query(query): Query<BTreeMap<String, String>>| {
        let body = match uri.path() {
            "/nacos/v1/auth/users/login" => Ok(json!({"accessToken": "token"})),
            _ if !headers.contains_key("authorization") => Err(StatusCode::FORBIDDEN),
            path => answer_of_nacos_2(path, &query, &mut pages.lock().unwrap()).ok_or(StatusCode::NOT_FOUND),
        };
        std::future::ready(body.map(|body| body.to_string()))
    };
    let Rows { state, findings, .. } = import(axum::Router::new().fallback(serve)).await;
    let refused = ["config/public/G/a b", "config/public/G/cipher-aes-db", "permission/team/(dev|test):*:*"];
    assert_eq!(findings.refused.keys().collect::<Vec<_>>(), refused);
    assert_eq!((state.len(CONFIGS), registry::counts(&state).services), (1, 3));
    let beta = configs::config(&state, &ConfigKey::new("", "G", "订单.yml"), &Variant::Beta).unwrap();
    assert_eq!((beta.content.as_str(), beta.beta_addresses.as_str()), ("beta", "127.0.0.9"));
    // The import itself adds two versions. No version has the clear text of an encrypted content.
    assert_eq!(state.len(HISTORY), 4);
    for (place, time) in [4_102_444_800_000, 4_102_444_801_000].into_iter().enumerate() {
        let Version { time_milliseconds, operation, author, config, .. } = decode(state.nth(HISTORY, place).unwrap().1);
        assert_eq!((time_milliseconds, operation.as_str(), author.user.as_str()), (time, "U", "ann"));
        assert_eq!(config.content, (place + 1).to_string());
    }
    let roles =
        |name| accounts::user(&state, name).map(|user| (user.secrets.password_hash, user.roles.concat())).unwrap();
    assert_eq!(
        ["nacos", "boss", "app"].map(roles),
        ["ROLE_ADMIN", "ROLE_ALL_DATA", "team"].map(|role| (HASH.to_owned(), role.to_owned()))
    );
    assert_eq!(accounts::role(&state, "team").permissions.len(), 1);
}

#[tokio::test]
async fn a_list_that_grows_with_each_page_is_read_with_small_pages_unless_it_must_be_exact() {
    let serve = |Query(query): Query<BTreeMap<String, String>>| {
        let number: usize = query["pageNo"].parse().unwrap();
        let items = ["a", "b"].map(|name| json!({"group": query["pageNo"], "dataId": name}));
        let page = json!({"totalCount": 3 + number, "pageItems": items}).to_string();
        std::future::ready((query["pageSize"] == "20").then_some(page).ok_or(StatusCode::INTERNAL_SERVER_ERROR))
    };
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let old = OldServers { addresses: listener.local_addr().unwrap().to_string(), ..OldServers::default() };
    tokio::spawn(async move { axum::serve(listener, axum::Router::new().fallback(serve)).await });
    let source = Source::new(Client::new(&old, super::READ_TIMEOUT).unwrap(), Api::V1);
    assert_eq!(source.configs("", false).await.unwrap().len(), 6);
    assert!(source.configs("", true).await.is_err());
}

#[test]
fn a_content_above_the_limit_is_copied_and_the_report_names_the_setting() {
    let mut rows = Rows::new(0, Settings::default());
    rows.settings.config.max_content_bytes = 4;
    for content in ["fits", "large"] {
        let source = serde_json::from_value(json!({"content": content})).unwrap();
        rows.add_config(&ConfigKey::new("", "G", content), &Variant::Formal, source);
    }
    let report = rows.report();
    assert_eq!(rows.state.len(CONFIGS), 2);
    assert!(report.contains("\"config/public/G/large\" has 5 bytes: raise nacos.max_content_bytes = 4"), "{report}");
    assert!(!report.contains("fits"), "{report}");
}

#[test]
fn a_content_above_the_limit_of_a_write_is_named_whether_it_is_kept_or_refused() {
    for (keeps_large, start) in [(true, "note: "), (false, "refused: ")] {
        let mut rows = Rows::new(0, Settings::default());
        rows.limits.request_bytes = 5000;
        rows.keeps_large = keeps_large;
        let source = serde_json::from_value(json!({"content": "x".repeat(5000)})).unwrap();
        rows.add_config(&ConfigKey::new("", "G", "large"), &Variant::Formal, source);
        assert_eq!(rows.state.len(CONFIGS), usize::from(keeps_large));
        let report = rows.report();
        let parts = [start, "G/large", "limits.request_bytes = 5000", "limits.change_bytes"];
        assert!(report.lines().any(|line| parts.iter().all(|part| line.contains(part))), "{report}");
    }
}
