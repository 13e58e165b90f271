//! Refusals of invalid requests, limits, timeouts, Basic authentication and TLS.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use conclave_eureka::FRONT_END;
use serde_json::json;
use test_kit::{Authority, patient_limits};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::member::HOST;
use crate::{Answer, Member, instance, within};

const JSON: (&str, &str) = ("content-type", "application/json");

fn assert_refused(answer: &Answer, status: u16, part: &str) {
    assert!(answer.status == status && answer.text().contains(part), "{} {}", answer.status, answer.text());
}

/// Sends bytes, and reads until the member closes the connection.
async fn until_closed(socket: &mut TcpStream, request: &str) -> String {
    socket.write_all(request.as_bytes()).await.unwrap();
    let mut answer = Vec::new();
    // A member that closes with unread bytes resets the connection.
    let _ = within(socket.read_to_end(&mut answer)).await;
    String::from_utf8_lossy(&answer).into_owned()
}

async fn connect(member: &Member) -> TcpStream {
    TcpStream::connect(&member.address).await.unwrap()
}

#[tokio::test]
async fn invalid_requests_get_their_reason_as_plain_text() {
    let member = Member::alone(&[]).await;
    for (field, message) in [
        ("hostName", "Missing hostname"),
        ("ipAddr", "Missing ip address"),
        ("dataCenterInfo", "Missing dataCenterInfo"),
    ] {
        let mut incomplete = instance("ORDERS", "one");
        incomplete.as_object_mut().unwrap().remove(field);
        let answer = member.post(&incomplete).await;
        assert_eq!((answer.status, answer.text().as_str()), (400, message));
        assert_eq!(answer.header("content-type"), Some("text/plain; charset=utf-8"));
    }
    let body = json!({"instance": instance("B", "one")}).to_string();
    let mismatched = member.send("POST", "apps/a", &[JSON], body.clone()).await;
    assert_refused(&mismatched, 400, "Mismatched appName, expecting A but was B");
    assert_eq!(member.send("POST", "apps/B", &[JSON], &body[..40]).await.status, 400);
    assert_refused(&member.send("POST", "apps/B", &[("content-type", "text/plain")], body).await, 415, "Content-Type");
    assert_refused(&member.call("GET", "/apps").await, 404, "must end with /eureka");
    assert_refused(&member.call("PUT", "apps/B/one/status/more/parts").await, 404, "unknown path");
    assert_refused(&member.call("DELETE", "apps").await, 405, "DELETE");
    assert_eq!(member.json("apps").await["applications"]["application"], json!([]));
}

#[tokio::test]
async fn xml_with_entities_or_deep_nesting_is_refused() {
    let member = Member::alone(&[]).await;
    let fields = "<hostName>h</hostName><app>A</app><ipAddr>127.0.0.11</ipAddr><dataCenterInfo><name>MyOwn</name></dataCenterInfo>";
    let nested = "<a>".repeat(5000) + &"</a>".repeat(5000);
    for (body, expected) in [
        (format!("<!DOCTYPE instance [<!ENTITY e \"text\">]><instance>{fields}<sid>&e;</sid></instance>"), 400),
        (format!("<instance>{fields}{nested}</instance>"), 400),
        (format!("<instance>{fields}</instance>"), 204),
    ] {
        let answer = member.send("POST", "apps/A", &[("content-type", "application/xml")], body).await;
        assert_eq!(answer.status, expected, "{}", answer.text());
    }
}

#[tokio::test]
async fn each_limit_names_its_key() {
    let keys =
        [("eureka.applications", "1"), ("eureka.instances_per_application", "1"), ("eureka.metadata_bytes", "1KiB")];
    let member = Member::alone(&keys).await;
    let mut one = instance("ORDERS", "one");
    one["metadata"] = json!({"a": "x".repeat(1024)});
    assert_refused(&member.post(&one).await, 413, "eureka.metadata_bytes is 1024");
    one["metadata"] = json!({"a": "x".repeat(1023)});
    member.register(&one).await;
    assert_refused(&member.call("PUT", "apps/ORDERS/one/metadata?b=1").await, 413, "eureka.metadata_bytes");
    assert_refused(&member.post(&instance("ORDERS", "two")).await, 429, "eureka.instances_per_application = 1");
    assert_refused(&member.post(&instance("OTHER", "one")).await, 429, "eureka.applications = 1");
    member.register(&one).await;

    let head = "POST /eureka/apps/ORDERS HTTP/1.1\r\nhost: h\r\ncontent-length: 65537\r\n\r\n";
    let answer = until_closed(&mut connect(&member).await, head).await;
    assert!(answer.starts_with("HTTP/1.1 413") && answer.contains("eureka.max_request_bytes"), "{answer}");
    let limits: Vec<String> = member.handle().limit_refusals().into_iter().map(|refusal| refusal.limit).collect();
    assert_eq!(
        limits,
        [
            "eureka.applications",
            "eureka.instances_per_application",
            "eureka.max_request_bytes",
            "eureka.metadata_bytes"
        ]
    );
}

#[tokio::test]
async fn a_registration_may_come_in_chunks() {
    let member = Member::alone(&[]).await;
    let body = json!({"instance": instance("ORDERS", "one")}).to_string();
    let chunks = [&body[..10], &body[10..], ""].map(|chunk| format!("{:x}\r\n{chunk}\r\n", chunk.len())).concat();
    let head = "POST /eureka/apps/ORDERS HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\
        content-type: application/json;charset=UTF-8\r\ntransfer-encoding: chunked\r\n\r\n";
    let answer = until_closed(&mut connect(&member).await, &format!("{head}{chunks}")).await;
    assert!(answer.starts_with("HTTP/1.1 204"), "{answer}");
}

#[tokio::test]
async fn an_idle_connection_outlives_a_half_sent_request() {
    let member = Member::alone(&[("eureka.receive_timeout", "1s")]).await;
    let mut idle = loop {
        // After a stall of the machine, the timeout may end a connection before its first request.
        let mut socket = connect(&member).await;
        let is_sent = socket.write_all(b"GET / HTTP/1.1\r\nhost: h\r\n\r\n").await.is_ok();
        if is_sent && within(socket.peek(&mut [0])).await.is_ok_and(|bytes| bytes > 0) {
            break socket;
        }
    };
    let half = "POST /eureka/apps/ORDERS HTTP/1.1\r\nhost: h\r\ncontent-length: 100\r\n\r\n{";
    for _ in 0..2 {
        let answer = until_closed(&mut connect(&member).await, half).await;
        assert!(answer.is_empty() || answer.starts_with("HTTP/1.1 408"), "{answer}");
    }
    let answers = until_closed(&mut idle, "GET / HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n").await;
    assert_eq!(answers.matches("HTTP/1.1 200").count(), 2, "{answers}");

    let is_noted = async || {
        until_closed(&mut connect(&member).await, half).await;
        member.handle().limit_refusals().iter().any(|refusal| refusal.limit == "eureka.receive_timeout")
    };
    crate::eventually("the refusal is noted", is_noted).await;
}

#[tokio::test]
async fn an_idle_connection_ends_with_its_timeout() {
    let member = Member::alone(&[("eureka.idle_timeout", "1s")]).await;
    let answer = until_closed(&mut connect(&member).await, "GET / HTTP/1.1\r\nhost: h\r\n\r\n").await;
    assert!(answer.starts_with("HTTP/1.1 200"), "{answer}");
}

#[tokio::test]
async fn clients_beyond_the_kept_connections_are_served_and_told_to_close() {
    const REQUEST: &str = "GET /eureka/apps HTTP/1.1\r\nhost: h\r\n\r\n";
    for key in [("eureka.kept_connections", "8"), ("eureka.connections", "16")] {
        let member = Member::alone(&[key]).await;
        let mut kept = Vec::new();
        for _ in 0..8 {
            let mut socket = connect(&member).await;
            socket.write_all(REQUEST.as_bytes()).await.unwrap();
            within(socket.peek(&mut [0])).await.unwrap();
            kept.push(socket);
        }
        let mut further = Vec::new();
        for _ in 0..20 {
            let mut socket = connect(&member).await;
            let answer = until_closed(&mut socket, REQUEST).await;
            assert!(answer.starts_with("HTTP/1.1 200") && answer.contains("connection: close"), "{answer}");
            further.push(socket);
        }
        for socket in &mut kept {
            let answers = until_closed(socket, "GET / HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n").await;
            assert_eq!(answers.matches("HTTP/1.1 200").count(), 2, "{answers}");
        }
    }
}

#[tokio::test]
async fn with_a_password_each_call_needs_it() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "sé:cret\n").unwrap();
    let member =
        Member::alone(&[("eureka.user", "app"), ("eureka.password_file", file.path().to_str().unwrap())]).await;
    let basic = |credentials: &str| format!("Basic {}", STANDARD.encode(credentials));
    let right = basic("app:sé:cret");
    let body = json!({"instance": instance("ORDERS", "one")}).to_string();
    let wrong = ["app:sé:cre", "app:sé:crett", "App:sé:cret", "app:", ""].map(basic);
    for header in wrong.iter().chain([&right.replace("Basic", "Bearer"), &String::new()]) {
        let answer = member.send("POST", "apps/ORDERS", &[JSON, ("authorization", header)], body.clone()).await;
        assert_eq!(answer.status, 401, "{header}");
    }
    let allowed = [JSON, ("authorization", right.as_str())];
    assert_eq!(member.send("GET", "apps/ORDERS", &allowed, "").await.status, 404);
    assert_eq!(member.send("POST", "apps/ORDERS", &allowed, body).await.status, 204);
    for (method, path) in [("GET", "apps"), ("PUT", "apps/ORDERS/one"), ("DELETE", "apps/ORDERS/one"), ("GET", "/x")] {
        let answer = member.call(method, path).await;
        assert_eq!(answer.status, 401, "{method} {path}");
        assert!(answer.header("www-authenticate").unwrap().starts_with("Basic "));
    }
    let lower = right.replace("Basic", "basic");
    assert_eq!(member.send("PUT", "apps/ORDERS/one", &[("authorization", &lower)], "").await.status, 200);
    assert!(member.call("GET", "/").await.text().contains("need a user and a password"));
}

#[test]
fn incomplete_credentials_are_refused_in_the_configuration() {
    let folder = tempfile::tempdir().unwrap();
    let mut settings = (FRONT_END.settings)();
    assert!(settings.check().is_empty());
    settings.read("eureka.password_file", "password").unwrap();
    assert!(settings.check().concat().contains("set both"));
    settings.read("eureka.user", "a:b").unwrap();
    assert!(settings.check().concat().contains("colon"));
    std::fs::write(folder.path().join("password"), "\n").unwrap();
    assert!(settings.check_files(folder.path()).concat().contains("one line with a password"));
}

#[tokio::test]
async fn with_a_certificate_only_tls_is_served() {
    let authority = Authority::default();
    let files = authority.sign("server", "localhost", None);
    let member = Member::alone(&[("eureka.tls_certificate", &files[0]), ("eureka.tls_key", &files[1])]).await;

    let encrypted = authority.connect(&member.address, None, None).await;
    let body = json!({"instance": instance("ORDERS", "one")}).to_string();
    assert_eq!(Answer::over(encrypted, "POST", "/eureka/apps/ORDERS", &[HOST, JSON], body.into()).await.status, 204);

    let plain = "GET /eureka/apps HTTP/1.1\r\nhost: h\r\nconnection: close\r\n\r\n";
    let answer = until_closed(&mut connect(&member).await, plain).await;
    assert!(!answer.contains("ORDERS"), "{answer}");
}

#[tokio::test]
async fn a_full_quota_does_not_freeze_a_status() {
    let limits = node::Limits { quota_hard_bytes: 64 << 10, quota_soft_bytes: 32 << 10, ..patient_limits() };
    let member = Member::limited(limits).await;
    let mut one = instance("ORDERS", "one");
    one["status"] = json!("STARTING");
    member.register(&one).await;
    let mut count = 0;
    while member.post(&instance("STOCK", &count.to_string())).await.status == 204 {
        count += 1;
        assert!(count < 1000, "the quota refuses nothing");
    }
    // Each change adds a record, so the first ones use up the rest of the quota.
    for status in ["UP", "DOWN"].repeat(8) {
        one["status"] = json!(status);
        member.register(&one).await;
        assert!(member.call("GET", "apps/ORDERS/one").await.text().contains(&format!("<status>{status}</status>")));
    }
    one["metadata"] = json!({"a": "x".repeat(8000)});
    assert_eq!(member.post(&one).await.status, 507);
}

#[tokio::test]
async fn probes_need_no_password_and_all_paths_lie_below_the_context_path_too() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "secret").unwrap();
    let login = [("eureka.user", "app"), ("eureka.password_file", file.path().to_str().unwrap())];
    let header = format!("Basic {}", STANDARD.encode("app:secret"));
    for (context, prefix) in [("/registry/", "/registry"), ("/eureka", "/eureka")] {
        let member = Member::alone(&[&login[..], &[("eureka.context_path", context)]].concat()).await;
        let list = async |path: String| member.send("GET", &path, &[("authorization", &header)], "").await.status;
        for prefix in [prefix, ""] {
            assert_eq!(list(format!("{prefix}/eureka/apps")).await, 200);
            assert_eq!(member.call("GET", &format!("{prefix}/eureka/apps")).await.status, 401);
            assert_eq!(member.call("OPTIONS", &format!("{prefix}/")).await.status, 200);
            for probe in ["health", "actuator/health", "actuator/health/liveness", "actuator/health/readiness"] {
                assert_eq!(member.call("GET", &format!("{prefix}/{probe}")).await.json(), json!({"status": "UP"}));
            }
        }
        assert_eq!(list(format!("{prefix}eureka/apps")).await, 404);
    }
}

#[tokio::test]
async fn large_metadata_text_after_the_body_and_weights_count_as_in_eureka() {
    let member = Member::alone(&[]).await;
    let mut one = instance("ORDERS", "one");
    one["metadata"] = json!({"a": "x".repeat(10_000)});
    assert_eq!(
        member.send("POST", "apps/ORDERS", &[JSON], format!("{}}}", json!({"instance": one}))).await.status,
        204
    );
    let prefers_xml = "application/xml, application/json;q=0.5";
    for (path, accept, format) in [
        ("apps/ORDERS/one", prefers_xml, "application/xml"),
        ("instances/one", prefers_xml, "application/xml"),
        ("instances/one", "application/xml; q=0.4, application/json; q=0.5", "application/json"),
        ("instances/one", "application/json, text/plain, */*", "application/json"),
        ("apps/ORDERS", prefers_xml, "application/json"),
    ] {
        assert_eq!(
            member.send("GET", path, &[("accept", accept)], "").await.header("content-type"),
            Some(format),
            "{accept}"
        );
    }
}

#[tokio::test]
async fn the_size_of_a_request_follows_from_that_of_the_metadata() {
    let member = Member::alone(&[("eureka.metadata_bytes", "100KiB")]).await;
    let mut one = instance("ORDERS", "one");
    one["metadata"] = json!({"a": "x".repeat(100_000)});
    member.register(&one).await;
}

#[tokio::test]
async fn too_many_headers_are_a_refusal_by_a_limit() {
    let member = Member::alone(&[]).await;
    let head = format!("GET /eureka/apps HTTP/1.1\r\n{}\r\n", "a: b\r\n".repeat(200));
    until_closed(&mut connect(&member).await, &head).await;
    let is_noted = async || member.handle().limit_refusals().iter().any(|refusal| refusal.limit.contains("headers"));
    crate::eventually("the refusal is noted", is_noted).await;
}
