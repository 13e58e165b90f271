//! The clients and tools of an installation of Nacos 1.4 to 2.2, after their address is switched to a member.

use base64::Engine as _;
use base64::engine::general_purpose::{STANDARD, URL_SAFE_NO_PAD};
use ring::hmac;
use serde_json::{Value, json};
use tempfile::NamedTempFile;
use test_kit::{capture_log, line_with};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::auth::{LOGINS, create_users, status, token};
use crate::http_config::{get, publish};
use crate::http_naming::{ask, ok, without_checks};
use crate::{Client, Member, encode_form, within};

pub(crate) const OLD_KEY: &[u8] = b"the key of the servers of this company";
const READ: &str = "/nacos/v1/cs/configs?dataId=a&group=G&tenant=dev";
pub(crate) const FAR_FUTURE: u64 = 200_000_000_000;

fn signature(key: &[u8], signed: &str) -> String {
    URL_SAFE_NO_PAD.encode(hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, key), signed.as_bytes()))
}

/// A token as a Nacos server issues it.
pub(crate) fn old_token(key: &[u8], user: &str, expiry: u64) -> String {
    let claims = URL_SAFE_NO_PAD.encode(json!({"sub": user, "exp": expiry}).to_string());
    let signed = format!("eyJhbGciOiJIUzI1NiJ9.{claims}");
    format!("{signed}.{}", signature(key, &signed))
}

pub(crate) fn file_with(text: &str) -> NamedTempFile {
    let file = NamedTempFile::new().unwrap();
    std::fs::write(&file, text).unwrap();
    file
}

async fn with_old_key(until: &str, login: (&str, &str)) -> Member {
    let file = file_with(&STANDARD.encode(OLD_KEY));
    let key = ("nacos.previous_token_key_file", file.path().to_str().unwrap());
    Member::alone(&[login, key, ("nacos.previous_token_key_until", until)]).await
}

fn problems(member: &Member, kind: &str) -> Vec<String> {
    member
        .view
        .summary()
        .problems
        .into_iter()
        .filter(|problem| problem.kind == kind)
        .flat_map(|problem| problem.subjects)
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn members_and_old_servers_accept_the_tokens_of_each_other() {
    let member = with_old_key("9000-01-01", LOGINS).await;
    let (admin, own) = create_users(&member).await;
    let old = old_token(OLD_KEY, "app", FAR_FUTURE);
    assert_eq!([status(&member, &old, "GET", READ).await, status(&member, &old, "DELETE", READ).await], [200, 403]);
    let mut client = Client::connect(&member, "config").await;
    client.headers.insert("accessToken".to_owned(), old.clone());
    client.ok("ConfigQueryRequest", json!({"dataId": "a", "group": "G", "tenant": "dev"})).await;
    let (signed, sent) = own.rsplit_once('.').unwrap();
    assert_eq!(sent, signature(OLD_KEY, signed), "the old servers accept the member's token");
    let is_reported =
        || member.view.summary().problems.iter().any(|problem| problem.kind == "tokens_refused" && problem.count == 1);
    assert!(!is_reported());

    let wrong = [(&b"another key"[..], "app", FAR_FUTURE), (OLD_KEY, "app", 1), (OLD_KEY, "nobody", FAR_FUTURE)];
    for (key, user, expiry) in wrong {
        assert_eq!(status(&member, &old_token(key, user, expiry), "GET", READ).await, 403, "{user} {expiry}");
    }
    assert!(is_reported());
    assert_eq!(status(&member, &admin, "PUT", "/nacos/v1/auth/users?username=app&newPassword=other").await, 200);
    assert_eq!(
        [status(&member, &own, "GET", READ).await, status(&member, &old, "GET", READ).await],
        [200, 200],
        "as at the old servers"
    );
    assert_eq!(status(&member, &admin, "DELETE", "/nacos/v1/auth/users?username=app").await, 200);
    assert_eq!(status(&member, &old, "GET", READ).await, 403);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_of_a_member_outlasts_the_old_key() {
    let file = file_with(&STANDARD.encode(OLD_KEY));
    let key = ("nacos.previous_token_key_file", file.path().to_str().unwrap());
    let member = Member::alone(&[LOGINS, key, ("nacos.previous_token_key_until", "9000-01-01")]).await;
    let (admin, own) = create_users(&member).await;
    std::fs::write(&file, "0123".repeat(12)).unwrap();
    let member = member.restart().await;
    assert_eq!(status(&member, &own, "GET", READ).await, 200);
    assert_eq!(status(&member, &admin, "PUT", "/nacos/v1/auth/users?username=app&newPassword=other").await, 200);
    assert_eq!(status(&member, &own, "GET", READ).await, 403);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_token_of_the_administrator_works_before_any_login() {
    let password = file_with("secret");
    let member = with_old_key("9000-01-01", ("nacos.admin_password_file", password.path().to_str().unwrap())).await;
    assert_eq!(status(&member, &old_token(OLD_KEY, "nacos", FAR_FUTURE), "GET", READ).await, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_token_after_the_last_day_of_its_key_is_refused_and_logged() {
    capture_log();
    let member = with_old_key("2020-01-01", LOGINS).await;
    create_users(&member).await;
    let refused =
        member.http("GET", &format!("{READ}&accessToken={}", old_token(OLD_KEY, "app", FAR_FUTURE)), &[]).await;
    assert_eq!((refused.status, &refused.json()["message"]), (403, &json!("token invalid!")));
    line_with(&["token refused", "nacos.previous_token_key_until is over", "\"app\""]).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_password_keeps_the_tokens_on_request() {
    let member = Member::alone(&[LOGINS]).await;
    let (admin, app) = create_users(&member).await;
    assert_eq!(
        status(&member, &admin, "PUT", "/nacos/v1/auth/users?username=app&newPassword=other&keepTokens=true").await,
        200
    );
    for token in [app, token(&member, "app", "other").await] {
        assert_eq!(status(&member, &token, "GET", READ).await, 200);
    }
    assert_eq!(status(&member, "", "GET", &format!("{READ}&username=app&password=secret")).await, 403);
}

#[tokio::test(flavor = "multi_thread")]
async fn names_in_any_script_are_served() {
    let member = without_checks().await;
    let tenant = "订".repeat(128);
    let mut client = Client::connect(&member, "config").await;
    let name = json!({"dataId": "订单.yml", "group": "组", "tenant": tenant});
    client.ok("ConfigBatchListenRequest", json!({"configListenContexts": [name]})).await;
    let form = [("dataId", "订单.yml"), ("group", "组"), ("tenant", &tenant), ("content", "1")];
    ok(&member, "POST /v1/cs/configs", &form).await;
    assert_eq!(client.acknowledged_push().await.body["dataId"], "订单.yml");
    assert_eq!(client.ok("ConfigQueryRequest", name).await["content"], "1");
    let list = format!("订单.yml\u{2}组\u{2}\u{2}{tenant}\u{1}");
    let polled = ask(&member, "POST /v1/cs/configs/listener", &[("Listening-Configs", &list)]).await;
    assert!(polled.text().starts_with("%E8%AE%A2%E5%8D%95.yml%02"), "{}", polled.text());

    let service = encode_form(&[("namespaceId", "v1.0"), ("groupName", "订单"), ("serviceName", "order service")]);
    ok(&member, &format!("POST /v1/ns/instance?{service}&ip=127.0.0.1&port=80&ephemeral=false"), &[]).await;
    assert_eq!(ok(&member, &format!("GET /v1/ns/instance/list?{service}"), &[]).await["hosts"][0]["port"], 80);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_refused_listener_silences_no_other() {
    let member = Member::alone(&[LOGINS, ("nacos.max_listeners_per_connection", "3")]).await;
    let (admin, app) = create_users(&member).await;
    let mut client = Client::connect(&member, "config").await;
    let name = |(tenant, data_id): (&str, &str)| json!({"dataId": data_id, "group": "G", "tenant": tenant});
    client.call("ConfigBatchListenRequest", json!({"configListenContexts": [name(("dev", "of a stranger"))]})).await;
    client.headers.insert("accessToken".to_owned(), app.clone());
    let names =
        [("dev", "no\nname"), ("secret", "a"), ("dev", "a"), ("dev", "b"), ("dev", "c"), ("dev", "surplus")].map(name);
    let answer = client.ok("ConfigBatchListenRequest", json!({"configListenContexts": names})).await;
    assert_eq!(answer["changedConfigs"], json!([names[2]]));
    let refused = ["config/dev/G/no\u{fffd}name", "config/dev/G/surplus", "config/secret/G/a"];
    assert_eq!(problems(&member, "listeners_refused"), refused);
    let limits: Vec<String> = member.handle().limit_refusals().into_iter().map(|refusal| refusal.limit).collect();
    assert_eq!(limits, ["nacos.max_listeners_per_connection"]);
    for name in ["tenant=secret&dataId=a", "tenant=dev&dataId=b"] {
        assert_eq!(
            status(&member, &admin, "POST", &format!("/nacos/v1/cs/configs?{name}&group=G&content=1")).await,
            200
        );
    }
    assert_eq!(client.acknowledged_push().await.body["dataId"], "b");
    let alone = client.call("ConfigBatchListenRequest", json!({"configListenContexts": [names[1]]})).await;
    assert_eq!(alone.body["errorCode"], 403);

    let list = "no name\u{2}G\u{2}\u{2}dev\u{1}a\u{2}G\u{2}\u{2}secret\u{1}a\u{2}G\u{2}\u{2}dev\u{1}";
    let polled =
        ask(&member, "POST /v1/cs/configs/listener", &[("Listening-Configs", list), ("accessToken", &app)]).await;
    assert_eq!(polled.text(), "a%02G%02dev%01\n");
}

#[tokio::test(flavor = "multi_thread")]
async fn prometheus_finds_the_instances_that_its_user_may_read() {
    let member = Member::alone(&[LOGINS, ("nacos.health_checks", "false")]).await;
    let (admin, _) = create_users(&member).await;
    for instance in [
        "namespaceId=dev&serviceName=a&groupName=G&ip=127.0.0.1&port=1&metadata=a.b-c%3D1,2%2F%3D2",
        "namespaceId=dev&serviceName=b%20c&ip=::1&port=2",
        "serviceName=a&ip=127.0.0.1&port=3",
    ] {
        assert_eq!(
            status(&member, &admin, "POST", &format!("/nacos/v1/ns/instance?{instance}&ephemeral=false")).await,
            200
        );
    }
    let list = async |path: &str, credentials: &str| {
        let basic = format!("Basic {}", STANDARD.encode(credentials));
        member.http_with("GET", &format!("/nacos/prometheus{path}"), &[("authorization", &basic)], Vec::new()).await
    };
    let first =
        json!({"targets": ["127.0.0.1:1"], "labels": {"__meta_clusterName": "DEFAULT", "a_b_c": "1", "_2_": "2"}});
    let second = json!({"targets": ["[::1]:2"], "labels": {"__meta_clusterName": "DEFAULT"}});
    for (path, wanted) in [
        ("", json!([second, first])),
        ("/namespaceId/dev/service/a", json!([first])),
        ("/namespaceId/dev/service/b%20c/", json!([second])),
        ("/namespaceId/public", json!([])),
    ] {
        assert_eq!(list(path, "app:secret").await.json(), wanted, "{path}");
    }
    assert_eq!(
        get(&member, &format!("/prometheus/namespaceId/public?accessToken={admin}")).await.json()[0]["targets"],
        json!(["127.0.0.1:3"])
    );
    assert_eq!([list("", "app:wrong").await.status, get(&member, "/prometheus").await.status], [403, 403]);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_context_path_is_a_setting() {
    for (setting, start) in [("/", ""), ("/a/b/", "/a/b")] {
        let member = Member::alone(&[("nacos.context_path", setting)]).await;
        let path = "/v1/cs/configs?dataId=a&group=G&content=1";
        assert_eq!(member.http("POST", &format!("{start}{path}"), &[]).await.text(), "true");
        assert_eq!(member.http("POST", &format!("{start}/v1/auth/users/login"), &[]).await.status, 200);
        assert!(member.http("GET", &format!("{start}/"), &[]).await.text().contains("Conclave serves Nacos clients"));
        assert_eq!(get(&member, path).await.status, 404);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_content_of_more_than_a_megabyte_and_a_long_url_are_taken() {
    let member = Member::alone(&[]).await;
    for letter in ["x", "y"] {
        publish(&member, "a", &letter.repeat(1920 << 10)).await;
    }
    ok(&member, &format!("POST /v1/cs/configs?dataId=a&group=G&content={}", "z".repeat(60_000)), &[]).await;
    assert_eq!(get(&member, "/v1/cs/configs?dataId=a&group=G").await.body.len(), 60_000);
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_with_long_heads_stay_within_the_memory_of_clients() {
    // A connection with a grown buffer takes 160 KiB, so one of seven has no room.
    let member = Member::with_memory(&[], 1 << 20).await;
    let request = format!("GET /nacos/v1/console/health/liveness?a={} HTTP/1.1\r\nhost: a\r\n\r\n", "x".repeat(40_000));
    let mut sockets = Vec::new();
    for _ in 0..6 {
        let mut socket = TcpStream::connect(&member.address).await.unwrap();
        for _ in 0..2 {
            socket.write_all(request.as_bytes()).await.unwrap();
            let mut answer = Vec::new();
            while !answer.ends_with(b"\r\n\r\nOK") {
                answer.push(within(socket.read_u8()).await.unwrap());
            }
        }
        sockets.push(socket);
    }
    let mut surplus = TcpStream::connect(&member.address).await.unwrap();
    let _ = surplus.write_all(&request.as_bytes()[..30_000]).await;
    sockets.push(surplus);
    // The member charges a connection when its task next waits. On a busy machine, an earlier connection can be the last to do so.
    let mut reads = tokio::task::JoinSet::new();
    for mut socket in sockets {
        reads.spawn(async move { socket.read_u8().await });
    }
    assert!(within(reads.join_next()).await.unwrap().unwrap().is_err());
}

#[tokio::test(flavor = "multi_thread")]
async fn connections_with_long_bodies_take_no_more_memory_than_others() {
    let member = Member::with_memory(&[], 1 << 20).await;
    let body = format!("a={}", "x".repeat(40_000));
    let request = format!(
        "POST /nacos/v1/cs/configs?dataId=a&group=G&content=1 HTTP/1.1\r\nhost: a\r\n\
         content-type: application/x-www-form-urlencoded\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut sockets = Vec::new();
    for _ in 0..10 {
        let mut socket = TcpStream::connect(&member.address).await.unwrap();
        for _ in 0..2 {
            socket.write_all(request.as_bytes()).await.unwrap();
            let mut answer = Vec::new();
            while !answer.ends_with(b"\r\n\r\ntrue") {
                answer.push(within(socket.read_u8()).await.unwrap());
            }
        }
        sockets.push(socket);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn refusals_and_lists_have_the_fields_of_nacos() {
    let member = without_checks().await;
    let instance = "serviceName=a&ip=127.0.0.1&port=80&ephemeral=false";
    ok(&member, &format!("POST /v1/ns/instance?{instance}"), &[]).await;
    for (method, weight) in [("POST", "-1"), ("POST", "10001"), ("PUT", "-1"), ("PATCH", "-1")] {
        assert_eq!(
            ask(&member, &format!("{method} /v1/ns/instance?{instance}&weight={weight}"), &[]).await.status,
            400
        );
    }
    publish(&member, "a", "1").await;
    for (path, status, pointer, wanted) in [
        ("/v1/ns/catalog/services?withInstances=true", 200, "/0/clusterMap/DEFAULT/hosts/0/valid", json!(true)),
        ("/v1/ns/instance/list?serviceName=a", 200, "/hosts/0/instanceIdGenerator", json!("simple")),
        ("/v2/ns/instance?serviceName=a&ip=127.0.0.1&port=81", 404, "/code", json!(20_004)),
        ("/v2/cs/history?dataId=a&group=G&nid=999", 200, "/data", Value::Null),
        ("/v1/cs/capacity", 400, "/code", json!(400)),
    ] {
        let answer = get(&member, path).await;
        assert_eq!((answer.status, answer.json().pointer(pointer)), (status, Some(&wanted)), "{path}");
    }
    assert!(get(&member, "/v1/cs/history/configs?tenant=").await.json()[0]["lastModified"].as_u64().unwrap() > 0);
    assert_eq!(ok(&member, "GET /v1/cs/history?dataId=a&group=G&nid=999", &[]).await, "");

    let member = Member::alone(&[LOGINS]).await;
    create_users(&member).await;
    let again = ok(&member, "POST /v1/auth/users/admin", &[]).await;
    assert_eq!(again, json!({"code": 409, "message": null, "data": "have admin user cannot use it"}));
}
