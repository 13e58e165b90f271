//! Tests of the rights and the size limits of the HTTP routes.

use serde_json::json;

use crate::http_config::{get, publish};
use crate::{HttpAnswer, Member, encode_form};

/// Valid parameters for all routes. They name the public namespace.
const PARAMETERS: [(&str, &str); 21] = [
    ("dataId", "hidden"),
    ("group", "G"),
    ("groupName", "G"),
    ("content", "2"),
    ("Listening-Configs", "hidden\u{2}G\u{2}\u{1}"),
    ("nid", "1"),
    ("id", "1"),
    ("serviceName", "s"),
    ("key", "G@@s"),
    ("ip", "127.0.0.1"),
    ("port", "1"),
    ("clusterName", "C"),
    ("metadata", "a=b"),
    ("healthy", "true"),
    ("protectThreshold", "0"),
    ("checkPort", "1"),
    ("useInstancePort4Check", "true"),
    ("healthChecker", r#"{"type":"NONE"}"#),
    ("clientId", "c"),
    ("namespaceName", "n"),
    ("count", "0"),
];

/// Methods, the start of a path, and its ends. These routes need a permission or the administrator.
const PERMITTED: [(&str, &str, &str); 24] = [
    ("GET POST DELETE", "", "/v1/cs/configs /v2/cs/config /v3/admin/cs/config"),
    ("GET", "/v1/cs/configs", "?show=all ?search=blur ?export=true ?exportV2=true /catalog /listener"),
    ("GET DELETE", "", "/v1/cs/configs?beta=true /v3/admin/cs/config/beta"),
    ("POST", "", "/v1/cs/configs/listener /v3/client/ns/instance /v3/client/ns/instance?heartBeat=true"),
    ("GET", "/v1/cs/", "history history?search=accurate history/previous history/configs capacity listener"),
    ("GET", "/v2/cs/", "config/searchDetail history history/list history/previous history/configs"),
    ("GET", "/v3/admin/cs/", "config/list config/export config/listener history history/list history/previous"),
    ("GET", "/v3/admin/cs/", "history/configs capacity listener metrics/cluster metrics/ip"),
    ("GET", "", "/v1/cs/metrics/cluster /v3/client/cs/config /v3/client/ns/instance/list"),
    ("GET POST PUT DELETE", "", "/v1/ns/instance /v2/ns/instance /v3/admin/ns/instance"),
    ("GET POST PUT DELETE", "", "/v1/ns/service /v2/ns/service /v3/admin/ns/service"),
    ("PATCH", "", "/v1/ns/instance /v2/ns/instance"),
    ("DELETE", "", "/v3/client/ns/instance /v1/ns/instance/metadata/batch /v2/ns/instance/metadata/batch"),
    ("PUT", "/v1/ns/", "instance/beat instance/metadata/batch cluster health/instance operator/switches"),
    ("PUT", "", "/v2/ns/instance/beat /v2/ns/health /v3/admin/ns/instance/partial /v3/admin/ns/cluster"),
    ("GET", "/v1/ns/", "instance/list instance/statuses service/list service/names service/subscribers"),
    ("GET", "/v1/ns/catalog/", "services service instances"),
    ("GET", "/v2/ns/", "instance/list service/list catalog/instances client client/list client/publish/list"),
    ("GET", "/v2/ns/client/", "subscribe/list service/publisher/list service/subscriber/list"),
    ("GET", "/v3/admin/ns/", "instance/list service/list service/subscribers client/list"),
    ("POST PUT DELETE", "", "/v2/console/namespace?namespaceId=n /v3/admin/core/namespace?namespaceId=n"),
    ("GET", "/v1/core/cluster/", "self nodes simple/nodes"),
    ("GET", "/v2/core/", "cluster/node/self cluster/node/list loader/cluster loader/current"),
    ("GET POST", "/v2/core/loader/", "reloadClient reloadCurrent smartReloadCluster"),
];

/// These routes need a login, also if they name no configuration.
const LOGGED_IN: [(&str, &str, &str); 5] = [
    ("DELETE", "", "/v1/cs/configs?delType=ids&ids=999 /v3/admin/cs/config/batch?ids=999"),
    ("POST", "/v1/cs/configs", "?import=true ?clone=true"),
    ("POST", "/v3/admin/cs/config/", "import clone"),
    ("GET", "/v1/", "cs/configs?export=true&ids=999 console/namespaces ns/operator/switches"),
    ("GET", "", "/v2/console/namespace/list /v3/admin/core/namespace /v1/ns/operator/metrics?onlyStatus=false"),
];

async fn send(member: &Member, token: &str, method: &str, path: &str) -> HttpAnswer {
    let form = encode_form(&PARAMETERS).into_bytes();
    member.http_with(method, &format!("/nacos{path}"), &[("accessToken", token)], form).await
}

async fn assert_refused(member: &Member, token: &str, routes: &[(&str, &str, &str)]) {
    for (methods, start, ends) in routes {
        for (method, end) in methods.split(' ').flat_map(|method| ends.split(' ').map(move |end| (method, end))) {
            let answer = send(member, token, method, &format!("{start}{end}")).await;
            assert_eq!(answer.status, 403, "{method} {start}{end}: {}", answer.text());
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn http_routes_refuse_a_client_without_a_login_and_a_user_of_another_namespace() {
    let member = Member::alone(&[("nacos.authentication", "true")]).await;
    let token = async |username: &str| {
        let form = [("username", username), ("password", "secret")];
        member.http("POST", "/nacos/v1/auth/login", &form).await.json()["accessToken"].as_str().unwrap().to_owned()
    };
    assert_eq!(member.http("POST", "/nacos/v1/auth/users/admin", &[("password", "secret")]).await.status, 200);
    let admin = token("nacos").await;
    for path in [
        "/v1/cs/configs?content=1",
        "/v1/auth/users?username=app&password=secret",
        "/v1/auth/roles?role=team&username=app",
        "/v1/auth/permissions?role=team&resource=dev:*:*&action=rw",
    ] {
        assert_eq!(send(&member, &admin, "POST", path).await.status, 200, "{path}");
    }
    let app = token("app").await;
    let detail = send(&member, &admin, "GET", "/v1/cs/configs?show=all").await.json();
    let id = &detail["id"];
    for path in [
        "/index.html",
        "/actuator/health",
        "/actuator/health/liveness",
        "/actuator/health/readiness",
        "/v1/ns/operator/metrics",
        "/v1/console/server/state",
        "/v3/console/health/readiness",
        "/v3/console/server/state",
    ] {
        for method in ["GET", "HEAD"] {
            let answer = send(&member, "", method, path).await;
            assert_eq!((answer.status, answer.text().is_empty()), (200, method == "HEAD"), "{method} {path}");
        }
    }
    assert_eq!(send(&member, "", "HEAD", "/v1/cs/configs").await.status, 403);
    let greeting = send(&member, "stale", "GET", "/v1/ns/health/server").await.json();
    assert!(greeting["msg"].as_str().unwrap().contains("healthy! total services: 0, local port:"), "{greeting}");
    assert_refused(&member, "", &LOGGED_IN).await;
    assert_refused(&member, "", &PERMITTED).await;
    assert_refused(&member, &app, &PERMITTED).await;

    let path = format!("/nacos/v1/cs/configs?ids={}", id.as_str().unwrap());
    let clone = json!([{"cfgId": id}]);
    for (method, call) in [("GET", "export=true"), ("DELETE", "delType=ids"), ("POST", "clone=true&tenant=dev")] {
        let path = format!("{path}&{call}&accessToken={app}");
        let answer = member.http_with(method, &path, &[], clone.to_string().into_bytes()).await;
        assert!(answer.status == 403 && !answer.text().contains("hidden"), "{call}: {}", answer.text());
    }
    assert_eq!(send(&member, &admin, "GET", "/v1/cs/configs").await.text(), "1");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_oversized_parameter_and_an_invalid_clone_are_refused_with_the_cause() {
    let member = Member::alone(&[]).await;
    let long = "a".repeat(100_000);
    let answer = member.http("PUT", "/nacos/v1/ns/instance/beat", &[("serviceName", "s"), ("beat", &long)]).await;
    assert!(answer.status == 413 && answer.text().contains("nacos.metadata_bytes"), "{}", answer.text());

    publish(&member, "a", "1").await;
    let id = get(&member, "/v1/cs/configs?show=all&dataId=a&group=G").await.json()["id"].clone();
    let clone = json!([{"cfgId": id, "dataId": "a b"}]).to_string().into_bytes();
    let answer = member.http_with("POST", "/nacos/v1/cs/configs?clone=true", &[], clone).await;
    assert!(answer.status == 400 && answer.text().contains("G/a b"), "{}", answer.text());
}
