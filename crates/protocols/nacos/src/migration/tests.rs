//! Imports from a stand-in for Nacos 1, whose answers differ from those of a member.

use std::collections::BTreeMap;

use axum::extract::Query;
use axum::http::{StatusCode, Uri};
use clap::Parser as _;
use registry::ServiceName;
use serde_json::{Value, json};

use super::{Arguments, copy};
use crate::tables::CONFIGS;

/// `has_vanished` becomes true with the question for the service `gone`.
fn answer(path: &str, query: &BTreeMap<String, String>, has_vanished: &mut bool) -> Option<Value> {
    let parameter = |name: &str| query.get(name).map_or("", String::as_str);
    let instance = |port: u16, ephemeral: bool| {
        json!({"ip": "127.0.0.1", "port": port, "clusterName": "C", "weight": 1.0, "healthy": true, "enabled": false,
               "ephemeral": ephemeral})
    };
    Some(match (path.strip_prefix("/nacos/v1/")?, parameter("serviceName")) {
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

#[tokio::test]
async fn an_import_from_nacos_1_keeps_namespaces_apart_finds_the_checked_port_and_skips_a_vanished_service() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let arguments = Arguments::parse_from(["nacos", &listener.local_addr().unwrap().to_string()]);
    let has_vanished = std::sync::Arc::new(std::sync::Mutex::new(false));
    let router = axum::Router::new().fallback(move |uri: Uri, Query(query): Query<BTreeMap<String, String>>| {
        let body = answer(uri.path(), &query, &mut has_vanished.lock().unwrap());
        std::future::ready(body.map(|body| body.to_string()).ok_or(StatusCode::NOT_FOUND))
    });
    tokio::spawn(async move { axum::serve(listener, router).await });
    let rows = tokio::task::spawn_blocking(move || copy(&arguments, None)).await.unwrap().unwrap();
    let counts = registry::counts(&rows.state);
    assert_eq!((rows.state.len(CONFIGS), counts.services, counts.instances), (1, 1, 1));
    let service = registry::service(&rows.state, &ServiceName::new("public", "G", "store")).unwrap();
    assert_eq!(service.clusters["C"].check_port, Some(81));
    assert_eq!(rows.notes, ["service \"public/G/store\": disabled ephemeral instances: 1. Disable them again"]);
}
