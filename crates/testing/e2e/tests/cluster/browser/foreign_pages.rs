//! A page of another site changes nothing through the HTTP ports of the protocols.

use conclave_e2e::browser::Browser;
use conclave_e2e::clients::etcdctl;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::{eureka, nacos};
use serde_json::json;

/// Posts these bytes without a type, which a browser does without asking the server first. It ends when the server has answered.
const POST: &str = "return fetch(arguments[0], { method: 'POST', mode: 'no-cors', body: new Uint8Array(arguments[1]) }).then(() => true)";

const POST_JSON: &str = "const headers = { 'content-type': 'application/json' };
    return fetch(arguments[0], { method: 'POST', headers, body: arguments[1] }).then(() => true)";

#[test]
fn a_foreign_page_changes_nothing_through_etcd_nacos_or_eureka() {
    let ensemble = Ensemble::start_with(1, &[]).unwrap();
    let member = ensemble.member("m1");
    let nacos = nacos::http::Client::when_up(&member.nacos).unwrap();
    let mut eureka = eureka::http::Client::when_up(&member.eureka).unwrap();
    for key in ["json", "grpc"] {
        etcdctl(&member.etcd, &["put", key, "kept"], "").unwrap();
    }

    let browser = Browser::start().unwrap();
    browser.go_to(&format!("http://{}/health/alive", member.admin.replace("127.0.0.1", "localhost"))).unwrap();
    let registration = eureka::registration("app", "one", 1);
    for (address, path, body) in [
        (&member.etcd, "/v3/kv/deleterange", br#"{"key":"anNvbg=="}"#.to_vec()),
        // The services of gRPC answer HTTP/1.1 too.
        (&member.etcd, "/etcdserverpb.KV/DeleteRange", b"\0\0\0\0\x06\x0a\x04grpc".to_vec()),
        (&member.nacos, "/nacos/v1/cs/configs", b"dataId=a&group=g&content=sent".to_vec()),
        (&member.eureka, "/eureka/apps/APP", registration.to_string().into_bytes()),
    ] {
        browser.run(POST, &[format!("http://{address}{path}").into(), json!(body)]).unwrap();
    }

    // Eureka takes only a typed body. A page can send that once its own host name leads to the member.
    browser.go_to(&format!("http://{}/", member.eureka.replace("127.0.0.1", "localhost"))).unwrap();
    browser.run(POST_JSON, &["/eureka/apps/APP".into(), registration.to_string().into()]).unwrap();

    let values = ["json", "grpc"].map(|key| etcdctl(&member.etcd, &["get", key, "--print-value-only"], "").unwrap());
    let configuration = nacos.send("GET", "/v1/cs/configs?dataId=a&group=g", &[], "").unwrap().status;
    let instance = eureka.status("GET", "/instances/one").unwrap();
    assert_eq!((values.concat().as_str(), configuration, instance), ("kept\nkept\n", 404, 404));

    eureka.register(&registration).unwrap();
    assert_eq!(eureka.status("GET", "/instances/one").unwrap(), 200, "a client without a browser is served");
}
