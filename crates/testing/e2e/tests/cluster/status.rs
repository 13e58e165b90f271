//! `conclave status`, the typed view behind it, and the roles of the admin address.

use std::io::{BufRead as _, BufReader, Write as _};
use std::net::TcpStream;
use std::process::Command;

use conclave_e2e::admin::{get, post};
use conclave_e2e::binary;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::{CommandOutput, run};
use etcd_client::{AlarmAction, AlarmType};
use serde_json::{Value, json};
use test_kit::wait_until;

fn status(ensemble: &Ensemble, options: &[&str]) -> CommandOutput {
    run(Command::new(binary()).args(["status", "--data"]).arg(ensemble.data()).args(options), "").unwrap()
}

fn wait_for_screen(ensemble: &Ensemble, parts: &[&str]) {
    wait_until(&format!("{parts:?} in the status"), || {
        let shown = status(ensemble, &[]);
        let has_all = shown.success && parts.iter().all(|part| shown.output.contains(part));
        if has_all { Ok(()) } else { Err(shown.output + &shown.errors) }
    });
}

fn wait_for_json(ensemble: &Ensemble, is_wanted: impl Fn(&Value) -> bool) -> Value {
    wait_until("the status as JSON", || {
        let shown: Value = serde_json::from_str(&status(ensemble, &["--json"]).output).unwrap_or_default();
        if is_wanted(&shown) { Ok(shown) } else { Err(shown) }
    })
}

fn wait_for_metric(admin: &str, series: &str) {
    wait_until(series, || get(admin, "/metrics").unwrap().1.lines().any(|line| line == series));
}

/// One field of each item of a list.
fn column(list: &Value, field: &str) -> Vec<Value> {
    list.as_array().into_iter().flatten().map(|item| item[field].clone()).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn status_shows_members_protocols_and_problems_also_without_a_quorum() {
    let mut ensemble = Ensemble::start_with_deadlines(3, &[]).unwrap();
    ensemble.make_leader("m1").unwrap();
    let m1 = ensemble.member("m1").clone();
    let mut etcd = etcd_client::Client::connect([&m1.etcd], None).await.unwrap();
    for key in ["a", "b"] {
        etcd.put(key, "v", None).await.unwrap();
    }
    wait_for_screen(
        &ensemble,
        &[" leads in term ", "1 voter may fail", "keys 2", "\nrocketmq ", "No open problems.\n"],
    );
    let well = wait_for_json(&ensemble, |status| {
        status["problems"] == json!([]) && status["protocols"][0]["figures"]["keys"] == 2
    });
    assert_eq!(column(&well["members"], "name"), ["m1", "m2", "m3"]);
    assert_eq!(
        column(&well["protocols"], "name"),
        ["etcd", "zookeeper", "kafka", "rocketmq", "nacos", "eureka", "sentinel", "redis"]
    );

    ensemble.kill("m3").unwrap();
    wait_for_screen(&ensemble, &["No voter may fail", "m3      unreachable", "members that are not connected: 1 (m3)"]);

    ensemble.kill("m2").unwrap();
    wait_for_screen(
        &ensemble,
        &["no quorum for writes in term", "keys 2", "critical  members that cannot commit writes: 1, on m1"],
    );
    let lost =
        wait_for_json(&ensemble, |status| column(&status["problems"], "kind") == ["no_quorum", "disconnected_members"]);
    assert_eq!(lost["can_commit"], false);
    wait_for_metric(&m1.admin, r#"conclave_problems{protocol="",kind="no_quorum",severity="critical"} 1"#);
    assert_eq!(column(&page(&m1.admin, "/view/etcd/resources/keys")["items"], "name"), ["a", "b"]);

    ensemble.kill("m1").unwrap();
    let nobody = status(&ensemble, &[]);
    assert!(nobody.code == Some(1) && nobody.errors.contains("no member reachable"), "{nobody:?}");

    // Alone, a restarted member has only its snapshot. That must not look like lost data.
    ensemble.restart("m1").unwrap();
    wait_for_screen(&ensemble, &["restarted members that show only their last snapshot: 1, on m1"]);
    let (code, refusal) = get(&m1.admin, "/view/etcd/resources/keys").unwrap();
    assert!(code == 503 && refusal.contains("may lack acknowledged writes"), "{code} {refusal}");
}

#[test]
fn a_setting_that_one_member_missed_is_in_the_status_and_the_metrics() {
    let mut ensemble =
        Ensemble::start_with(3, &["redis.max_key_bytes=100B", "zookeeper.super_digest=super:secret"]).unwrap();
    let m1 = ensemble.member("m1").admin.clone();
    let file = ensemble.member("m3").config.clone();
    let original = std::fs::read_to_string(&file).unwrap();
    let restart_with = |ensemble: &mut Ensemble, text: &str| {
        std::fs::write(&file, text).unwrap();
        ensemble.kill("m3").unwrap();
        ensemble.restart("m3").unwrap();
    };
    let series = r#"conclave_problems{protocol="",kind="settings_differ",severity="warning"} 1"#;
    restart_with(&mut ensemble, &original.replace("100B", "200B"));
    wait_for_metric(&m1, series);

    wait_for_screen(&ensemble, &["settings that differ between members: 1 (redis.max_key_bytes: m1 = m2 ≠ m3)"]);
    let shown = wait_for_json(&ensemble, |status| {
        column(&column(&status["members"], "settings").into(), "redis.max_key_bytes") == ["100B", "100B", "200B"]
    });
    assert!(!shown.to_string().contains("super:secret"), "{shown}");

    restart_with(&mut ensemble, &original);
    wait_for_screen(&ensemble, &["No open problems.\n"]);
    wait_until("the end of the problem", || !get(&m1, "/metrics").unwrap().1.contains(series));
    ensemble.stop().unwrap();
}

fn page(admin: &str, path: &str) -> Value {
    let (code, body) = get(admin, path).unwrap();
    assert_eq!(code, 200, "{path}: {body}");
    serde_json::from_str(&body).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_reader_lists_resources_in_pages_sees_a_problem_of_a_protocol_and_changes_nothing() {
    let ensemble = Ensemble::start_with(1, &["admin.anonymous_role=reader", "etcd.quota_bytes=100KiB"]).unwrap();
    let member = &ensemble.members()[0];
    let mut etcd = etcd_client::Client::connect([&member.etcd], None).await.unwrap();
    for key in [&b"a"[..], b"b\xff<", b"c"] {
        etcd.put(key, "secret", None).await.unwrap();
    }
    let first = page(&member.admin, "/view/etcd/resources/keys?limit=2");
    let next = format!("/view/etcd/resources/keys?limit=2&start={}", first["next"].as_str().unwrap());
    let second = page(&member.admin, &next);
    assert_eq!(column(&first["items"], "name"), ["a", "b\\xff<"]);
    assert_eq!((column(&second["items"], "name"), &second["next"]), (vec![json!("c")], &Value::Null));
    assert!(!first.to_string().contains("secret"), "{first}");

    for (path, code, reason) in [
        ("/view/none", 404, "this member serves etcd, zookeeper"),
        ("/view/etcd/resources/none", 404, "etcd has keys, leases"),
        ("/view/etcd/clients?limit=1001", 400, "use 1 to 1000"),
        ("/view/etcd/clients?start=x", 400, "invalid start"),
        ("/snapshot", 403, "needs the role operator"),
        ("/clients/connection?id=1", 403, "needs the role operator"),
        ("/commands/stat_reset", 403, "needs the role operator"),
        ("/commands/dump", 200, "dump"),
        ("/", 200, "/metrics/kafka"),
    ] {
        let answer = get(&member.admin, path).unwrap();
        assert!(answer.0 == code && answer.1.contains(reason), "{path}: {answer:?}");
    }
    assert_eq!(["/members", "/clients/end"].map(|path| post(&member.admin, path, "{}").unwrap().0), [403; 2]);

    etcd.put("large", vec![7; 95_000], None).await.unwrap();
    let mut number = 0;
    while etcd.put(format!("small{number}"), vec![7; 200], None).await.is_ok() {
        number += 1;
    }
    wait_for_screen(&ensemble, &["quotas that are full: 1 (etcd.quota_bytes)", "etcd: refusals by etcd.quota_bytes"]);
    etcd.alarm(AlarmAction::Activate, AlarmType::Nospace, None).await.unwrap();
    wait_for_screen(&ensemble, &["critical  etcd: alarms", "See: conclave why etcd/"]);
    wait_for_metric(&member.admin, r#"conclave_problems{protocol="etcd",kind="alarms",severity="critical"} 1"#);
    ensemble.stop().unwrap();
}

#[test]
fn status_names_the_limit_and_the_client_of_a_refusal_but_no_port_scanner() {
    let ensemble = Ensemble::start_with(1, &["redis.max_key_bytes=64B"]).unwrap();
    let member = &ensemble.members()[0];
    let ask = |request: &str| -> std::io::Result<String> {
        let mut socket = TcpStream::connect(&member.redis)?;
        socket.write_all(request.as_bytes())?;
        BufReader::new(socket).lines().next().unwrap_or_else(|| Ok(String::new()))
    };
    for (request, error) in [
        ("x".repeat(9000), "too big inline request"),
        (format!("SET {} v\r\n", "k".repeat(65)), "redis.max_key_bytes"),
        // A script's own error is no refusal, however it is worded.
        ("EVAL \"return redis.error_reply('too many calls, the limit is 100')\" 0\r\n".to_owned(), "too many calls"),
        ("*2\r\n$4\r\nECHO\r\n$99999999\r\n".to_owned(), "redis.max_request_bytes"),
    ] {
        wait_until(error, || ask(&request).is_ok_and(|reply| reply.contains(error)));
    }
    let line = "warning   redis: refusals by redis.max_key_bytes: 1 (last clients: 127.";
    wait_for_screen(&ensemble, &[line, "Raise redis.max_key_bytes", "refusals by redis.max_request_bytes: 1"]);
    wait_for_metric(&member.admin, r#"conclave_problems{protocol="redis",kind="limit_refusals",severity="warning"} 2"#);
    wait_for_metric(&member.admin, r#"conclave_limit_refusals_total{protocol="redis",limit="redis.max_key_bytes"} 1"#);
    wait_until("the member is ready", || get(&member.admin, "/health").unwrap().0 == 200);
    ensemble.stop().unwrap();
}

#[test]
fn a_monitor_gets_summaries_but_no_names() {
    let ensemble = Ensemble::start_with(1, &["admin.anonymous_role=monitor"]).unwrap();
    assert_eq!(page(&ensemble.members()[0].admin, "/settings"), json!({}));
    let code = |path| get(&ensemble.members()[0].admin, path).unwrap().0;
    assert_eq!(["/view", "/view/zookeeper", "/metrics/zookeeper", "/kafka/cluster"].map(code), [200; 4]);
    let private = ["/view/zookeeper/resources/znodes", "/view/etcd/clients", "/etcd/why", "/commands/dump"];
    assert_eq!(private.map(code), [403; 4]);
    ensemble.stop().unwrap();
}
