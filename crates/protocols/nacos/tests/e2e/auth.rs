//! Logins, rights and locks, as clients see them.

use std::time::{Duration, SystemTime};

use serde_json::{Value, json};

use crate::{Client, HttpAnswer, Member, encode_form};

pub(crate) const LOGINS: (&str, &str) = ("nacos.authentication", "true");
const CONFIG: &str = "/nacos/v1/cs/configs?dataId=a&group=G&content=one";

async fn log_in(member: &Member, username: &str, password: &str) -> HttpAnswer {
    member.http("POST", &format!("/nacos/v1/auth/users/login?username={username}"), &[("password", password)]).await
}

pub(crate) async fn token(member: &Member, username: &str, password: &str) -> String {
    log_in(member, username, password).await.json()["accessToken"].as_str().unwrap().to_owned()
}

pub(crate) async fn status(member: &Member, token: &str, method: &str, path: &str) -> u16 {
    member.http(method, &format!("{path}&accessToken={token}"), &[]).await.status
}

/// Creates the administrator, and the user `app` that may read the namespace `dev`. Returns the token of each.
pub(crate) async fn create_users(member: &Member) -> (String, String) {
    let created = member.http("POST", "/nacos/v3/auth/user/admin", &[]).await.json();
    let admin = token(member, "nacos", created["data"]["password"].as_str().unwrap()).await;
    let permission = encode_form(&[("role", "team"), ("resource", "dev:*:*"), ("action", "r")]);
    for path in [
        "/nacos/v1/auth/users?username=app&password=secret",
        "/nacos/v3/auth/role?role=team&username=app",
        &format!("/nacos/v1/auth/permissions?{permission}"),
        &format!("{CONFIG}&tenant=dev"),
    ] {
        assert_eq!(status(member, &admin, "POST", path).await, 200, "{path}");
    }
    (admin, token(member, "app", "secret").await)
}

#[tokio::test(flavor = "multi_thread")]
async fn no_default_password_and_no_header_replaces_a_login() {
    let member = Member::alone(&[LOGINS]).await;
    let refused = log_in(&member, "nacos", "nacos").await;
    assert_eq!((refused.status, refused.text().as_str()), (403, "user not found!"));
    for header in [("User-Agent", "Nacos-Server"), ("serverIdentity", "security"), ("Authorization", "Bearer a.b.c")] {
        for (method, path) in [("POST", CONFIG), ("GET", "/nacos/v1/auth/users/?pageNo=1&pageSize=9")] {
            assert_eq!(member.http_with(method, path, &[header], Vec::new()).await.status, 403, "{header:?} {path}");
        }
    }
}

/// Eureka's clients see all spellings as one application.
#[tokio::test(flavor = "multi_thread")]
async fn a_user_cannot_join_a_service_by_another_spelling_of_its_name() {
    let member = Member::alone(&[LOGINS, ("nacos.health_checks", "false")]).await;
    let (admin, app) = create_users(&member).await;
    let grant = async |service: &str| {
        let path = format!("/nacos/v1/auth/permissions?role=team&resource=public:*:naming/{service}&action=w");
        assert_eq!(status(&member, &admin, "POST", &path).await, 200, "{path}");
    };
    for service in ["BILLING", "Billing", "Orders", "stock", "mail"] {
        grant(service).await;
    }
    let register = async |token: &str, service: &str| {
        let path = format!("/nacos/v1/ns/instance?serviceName={service}&ip=127.0.0.1&port=80&ephemeral=false");
        status(&member, token, "POST", &path).await
    };
    for (token, service, expected) in [
        (&admin, "billing", 200),
        (&app, "BILLING", 403),
        (&app, "Billing", 403),
        // A single spelling needs only its own permission.
        (&app, "Orders", 200),
        (&app, "Orders", 200),
        (&admin, "Stock", 200),
        (&app, "stock", 403),
        // A later spelling does not lock out the one in lower case.
        (&app, "mail", 200),
        (&admin, "MAIL", 200),
        (&app, "mail", 200),
    ] {
        assert_eq!(register(token, service).await, expected, "{service}");
    }
    grant("billing").await;
    assert_eq!(register(&app, "Billing").await, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_user_has_only_the_rights_of_its_roles_also_after_a_restart() {
    let member = Member::alone(&[LOGINS]).await;
    let (_, app) = create_users(&member).await;
    let member = member.restart().await;
    let in_dev = format!("{CONFIG}&tenant=dev");
    assert_eq!(status(&member, &app, "GET", &in_dev).await, 200);
    assert_eq!(status(&member, "", "GET", &format!("{in_dev}&username=app&password=secret")).await, 200);
    for (token, method, path) in [
        ("", "GET", in_dev.as_str()),
        (app.as_str(), "POST", in_dev.as_str()),
        (app.as_str(), "GET", CONFIG),
        (app.as_str(), "POST", "/nacos/v1/auth/roles?role=more&username=app"),
        (app.as_str(), "PUT", "/nacos/v1/auth/users?username=nacos&newPassword=taken"),
    ] {
        assert_eq!(status(&member, token, method, path).await, 403, "{method} {path}");
    }
    assert_eq!(member.http("POST", "/nacos/v1/auth/users/admin", &[("password", "again")]).await.json()["code"], 409);
    let mut client = Client::connect(&member, "config").await;
    let query = json!({"dataId": "a", "group": "G", "tenant": "dev"});
    assert_eq!(client.call("ConfigQueryRequest", query.clone()).await.body["errorCode"], 403);
    client.headers.insert("accessToken".to_owned(), app);
    assert_eq!(client.ok("ConfigQueryRequest", query).await["content"], "one");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_password_or_a_deletion_ends_the_tokens_of_a_user() {
    let member = Member::alone(&[LOGINS]).await;
    let (admin, first) = create_users(&member).await;
    let change = "/nacos/v3/auth/user?username=app&newPassword=other";
    let read = format!("{CONFIG}&tenant=dev");
    assert_eq!(status(&member, &admin, "PUT", "/nacos/v3/auth/user?username=app&newPassword=secret").await, 200);
    assert_eq!(status(&member, &first, "GET", &read).await, 200, "the same password keeps the tokens");
    assert_eq!(status(&member, &first, "PUT", change).await, 200);
    assert_eq!(status(&member, &first, "GET", &read).await, 403);
    assert_eq!(log_in(&member, "app", "secret").await.status, 403);
    let second = token(&member, "app", "other").await;
    assert_eq!(status(&member, &second, "GET", &read).await, 200);
    assert_eq!(status(&member, &admin, "DELETE", "/nacos/v3/auth/user?username=app").await, 200);
    assert_eq!(status(&member, &second, "GET", &read).await, 403);
}

#[tokio::test(flavor = "multi_thread")]
async fn with_a_password_file_no_other_client_becomes_the_administrator() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("password");
    std::fs::write(&file, "from the file\r\n").unwrap();
    let member = Member::alone(&[("nacos.admin_password_file", file.to_str().unwrap())]).await;
    assert_eq!(status(&member, "", "POST", CONFIG).await, 403);
    for password in ["", "other"] {
        assert_eq!(member.http("POST", "/nacos/v1/auth/users/admin", &[("password", password)]).await.status, 403);
    }
    let admin = token(&member, "nacos", "from the file").await;
    assert_eq!(status(&member, &admin, "POST", CONFIG).await, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_password_of_the_file_works_in_a_request_before_any_login() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("password");
    std::fs::write(&file, "secret").unwrap();
    let member = Member::alone(&[("nacos.admin_password_file", file.to_str().unwrap())]).await;
    for (username, password, wanted) in [("nacos", "other", 403), ("app", "secret", 403), ("nacos", "secret", 200)] {
        let answer = member.http("POST", CONFIG, &[("username", username), ("password", password)]).await;
        assert_eq!(answer.status, wanted, "{username} with {password}: {}", answer.text());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn no_client_can_lock_the_others_out_of_a_cluster_without_authentication() {
    let member = Member::alone(&[]).await;
    for path in ["/nacos/v1/auth/users/admin", "/nacos/v3/auth/user/admin"] {
        let refused = member.http("POST", path, &[("password", "mine")]).await;
        assert!(refused.status == 403 && refused.text().contains("nacos.admin_password_file"), "{}", refused.text());
    }
    assert_eq!(status(&member, "", "POST", CONFIG).await, 200);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_expires() {
    let member = Member::alone(&[LOGINS, ("nacos.token_ttl", "1s")]).await;
    member.http("POST", "/nacos/v3/auth/user/admin", &[("password", "secret")]).await;
    let began = SystemTime::now();
    let token = token(&member, "nacos", "secret").await;
    let read = format!("{CONFIG}&accessToken={token}");
    crate::eventually("the token expires", async || {
        member.http("GET", &read, &[]).await.text().contains(r#""message":"token expired!""#)
    })
    .await;
    assert!(began.elapsed().unwrap() >= Duration::from_secs(1));
    let mut client = Client::connect(&member, "config").await;
    client.headers.insert("accessToken".to_owned(), token);
    assert_eq!(client.call("ConfigQueryRequest", json!({"dataId": "a", "group": "G"})).await.body["errorCode"], 403);
}

#[tokio::test(flavor = "multi_thread")]
async fn tokens_and_passwords_count_on_all_members_and_without_a_quorum() {
    let [first, second, third] = Member::three(&[LOGINS]).await;
    let (admin, app) = create_users(&first).await;
    let read = format!("{CONFIG}&tenant=dev");
    for member in [&second, &third] {
        member.until_ready().await;
        assert_eq!(status(member, &app, "GET", &read).await, 200);
    }
    assert_eq!(status(&second, &admin, "PUT", "/nacos/v3/auth/user?username=app&newPassword=other").await, 200);
    third.until_ready().await;
    let _stopped = (first.stop().await, second.stop().await);
    third.until_alone().await;
    assert_eq!(status(&third, &app, "GET", &read).await, 403);
    assert_eq!(status(&third, &token(&third, "app", "other").await, "GET", &read).await, 200);
}

pub(crate) async fn lock(client: &Client, operation: &str, milliseconds: i64) -> Value {
    let instance = json!({"key": "job", "expiredTime": milliseconds, "lockType": "NACOS_LOCK", "params": null});
    client.ok("LockOperationRequest", json!({"lockInstance": instance, "lockOperationEnum": operation})).await
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_passes_on_at_its_expiry_with_a_greater_fencing_token() {
    let member = Member::alone(&[]).await;
    let first = Client::connect(&member, "lock").await;
    let second = Client::connect(&member, "lock").await;
    let earlier = lock(&first, "ACQUIRE", 100).await["fencingToken"].as_u64().unwrap();
    let mut later = None;
    crate::eventually("the lock is free", async || {
        later = lock(&second, "ACQUIRE", 1_800_000).await["fencingToken"].as_u64();
        later.is_some()
    })
    .await;
    assert!(later.unwrap() > earlier);
    assert_eq!(lock(&first, "RELEASE", -1).await["result"], false);
    assert_eq!(lock(&first, "ACQUIRE", -1).await["result"], false);
    assert_eq!(lock(&second, "RELEASE", -1).await["result"], true);
    assert_eq!(lock(&first, "ACQUIRE", -1).await["result"], true);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lock_outlives_the_leader_and_its_next_holder_has_a_greater_fencing_token() {
    let mut members = Vec::from(Member::three(&[]).await);
    let leader = members.remove(members.iter().position(|member| member.is_leader()).unwrap());
    let holder = Client::connect(&leader, "lock").await;
    let earlier = lock(&holder, "ACQUIRE", 1_800_000).await["fencingToken"].as_u64().unwrap();
    drop(holder);
    let _stopped = leader.stop().await;
    crate::eventually("a new leader", async || members.iter().any(|member| member.is_leader())).await;
    members[0].until_ready().await;
    let client = Client::connect(&members[0], "lock").await;
    assert_eq!(lock(&client, "ACQUIRE", -1).await["result"], false);
    let instance = json!({"key": "job", "params": {"fencingToken": earlier}});
    client.ok("LockOperationRequest", json!({"lockInstance": instance, "lockOperationEnum": "RELEASE"})).await;
    assert!(lock(&client, "ACQUIRE", -1).await["fencingToken"].as_u64().unwrap() > earlier);
}

#[tokio::test]
async fn a_reentrant_lock_and_a_renewal_are_refused_and_reported() {
    let member = Member::alone(&[]).await;
    let client = Client::connect(&member, "lock").await;
    for (key, kind, operation) in [("a", "REENTRANT", "ACQUIRE"), ("b", "NACOS_LOCK", "RENEW")] {
        let request = json!({"lockInstance": {"key": key, "lockType": kind}, "lockOperationEnum": operation});
        let reply = client.call("LockOperationRequest", request).await;
        assert!(format!("{reply:?}").contains("are not supported"), "{reply:?}");
    }
    let problems = member.view.summary().problems;
    assert!(problems.iter().any(|problem| problem.kind == "locks_unsupported" && problem.count == 2));
}
