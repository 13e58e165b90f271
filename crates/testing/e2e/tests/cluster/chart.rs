//! The Helm chart as Helm 3 and Helm 4 render it. No API server runs here: `cargo xtask chart` installs the chart on one.

use std::path::{Path, PathBuf};
use std::process::Command;

use conclave_e2e::process::{CommandOutput, run};
use conclave_e2e::{binary, helm};
use serde_json::{Value, json};

const VERSIONS: [u8; 2] = [3, 4];

fn packaging() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../packaging")
}

/// The values are JSON or YAML.
fn try_helm(version: u8, words: &[&str], values: &str) -> CommandOutput {
    let mut command = Command::new(helm(version));
    command.args(words).arg(packaging().join("helm/conclave")).args(["--namespace", "infra", "--values", "-"]);
    run(command.env("KUBECONFIG", "/dev/null"), values).unwrap()
}

/// Without empty lines, in which the versions differ.
fn compact(text: &str) -> String {
    text.lines().filter(|line| !line.is_empty()).flat_map(|line| [line, "\n"]).collect()
}

/// Both versions must agree.
pub(crate) fn render(release: &str, values: &(impl ToString + ?Sized)) -> String {
    let [old, new] = VERSIONS.map(|version| {
        let rendered = try_helm(version, &["template", release], &values.to_string());
        assert!(rendered.success, "Helm {version}: {}", rendered.errors);
        compact(&rendered.output)
    });
    assert_eq!(old, new);
    new
}

pub(crate) fn objects<'a>(rendered: &'a str, kind: &str) -> Vec<&'a str> {
    rendered.split("\n---\n").filter(|object| object.contains(&format!("\nkind: {kind}\n"))).collect()
}

/// The lines of the pods' file.
pub(crate) fn configuration(rendered: &str) -> String {
    let block = objects(rendered, "ConfigMap")[0].split_once("conclave.toml: |\n").unwrap().1;
    block.lines().flat_map(|line| [line.strip_prefix("    ").unwrap(), "\n"]).collect()
}

fn value_sets() -> [Value; 11] {
    let all = ["etcd", "zookeeper", "kafka", "rocketmq", "nacos", "eureka", "sentinel", "redis"];
    let on = json!({ "enabled": true, "labels": { "release": "prometheus" } });
    [
        json!({}),
        json!({ "replicas": 1, "memory": "256Mi", "tls": { "peers": false }, "zones": { "spread": "off" }, "stopped": true }),
        json!({ "replicas": 9, "ipv6": true, "protocols": all, "memory": "16Gi", "podMonitor": on, "prometheusRule": on,
            "tls": { "peers": "certManager", "clients": "clients", "clientCertificates": true } }),
        json!({ "tls": { "peers": "secret", "peersSecret": "own", "peersOptional": true }, "zones": { "names": ["a", "b", "c"] },
            "advertise": [{ "etcd": "a.example.org:1" }, { "etcd": "b.example.org:1" }, { "etcd": "[2001:db8::1]:1" }] }),
        json!({ "backup": { "url": "s3://bucket/a", "credentialsSecret": "s3", "endpoint": "https://127.0.0.1:1", "authoritiesSecret": "ca",
            "recipients": [conclave_e2e::s3::RECIPIENT] }, "config": { "backup": { "keep": "24h" } } }),
        json!({ "stopped": true, "backup": { "url": "s3://bucket/b", "roleArn": "arn:aws:iam::1:role/b", "region": "eu-west-1" },
            "restore": { "from": "s3://bucket/a", "at": 100_000_000_000_u64, "identitySecret": "key", "pod": 2 } }),
        json!({ "protocols": all, "tls": { "peers": "off" }, "config": { "nacos": { "authentication": true }, "peers": { "tls_optional": true } } }),
        json!({ "protocols": all, "config": { "eureka": { "user": "app", "password_file": "/etc/conclave-secrets/logins/eureka" } } }),
        json!({ "protocols": all, "config": { "nacos": { "authentication": "auto", "admin_password_file": "/etc/conclave-secrets/nacos" } } }),
        json!({ "protocols": all, "tls": { "clients": "s", "clientCertificates": true },
            "config": { "eureka": { "tls_certificate": "/c", "tls_key": "/k" } } }),
        json!({ "secrets": ["logins"], "config": { "limits": { "history_revisions": 20_000_000 }, "etcd": { "member_changes": false },
            "admin": { "hosts": "console.example.org", "readers_file": "/etc/conclave-secrets/logins/readers" } } }),
    ]
}

#[test]
fn helm_and_the_program_accept_each_set_of_values() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("conclave.toml");
    let values_file = folder.path().join("values.json");
    for values in value_sets() {
        std::fs::write(&values_file, values.to_string()).unwrap();
        for version in VERSIONS {
            let linted = try_helm(version, &["lint", "--strict", "--values", values_file.to_str().unwrap()], "{}");
            assert!(linted.success, "Helm {version}, {values}: {linted:?}");
        }
        std::fs::write(&file, configuration(&render("a", &values))).unwrap();
        let last = format!("conclave-a-{}", values["replicas"].as_u64().unwrap_or(3) - 1);
        let checked =
            run(Command::new(binary()).args(["config", "check", "--member", &last, "--config"]).arg(&file), "");
        let checked = checked.unwrap();
        assert!(checked.success, "{values}: {checked:?}");
    }
}

#[test]
fn the_plain_manifest_is_generated_from_the_chart() {
    let read = |path: &str| std::fs::read_to_string(packaging().join(path)).unwrap();
    let rendered = render("conclave", &read("helm/manifest-values.yaml"));
    assert_eq!(compact(&read("kubernetes.yaml")), rendered, "run the command at the top of packaging/kubernetes.yaml");
    assert!(!rendered.contains("infra"), "the manifest serves each namespace");
}

#[test]
fn wrong_values_are_refused_by_their_names() {
    for (values, expected) in [
        (json!({ "replica": 5 }), "replica"),
        (json!({ "replicas": 0 }), "replicas"),
        (json!({ "cpuLimit": 0.2 }), "cpuLimit is 0.2"),
        (json!({ "memory": "2G" }), "memory"),
        (json!({ "memory": "128Mi" }), "the minimum is 256Mi"),
        (json!({ "protocols": ["consul"] }), "protocols"),
        (json!({ "config": { "data": "/data/other" } }), "config.data is set by the chart"),
        (
            json!({ "config": { "bootstrap": { "require_all": false } } }),
            "config.bootstrap.require_all is set by the chart",
        ),
        (json!({ "config": { "a]\n[b": { "c": 1 } } }), "schema"),
        (json!({ "tls": { "peers": "secret" } }), "missing tls.peersSecret"),
        (json!({ "tls": { "peers": "off", "clients": "own" } }), "tls.clients needs TLS between members"),
        (json!({ "backup": { "url": "s3://bucket/a" } }), "S3 has 0 sources of credentials"),
        (json!({ "backup": { "credentialsSecret": "s3" } }), "missing backup.url"),
        (json!({ "zones": { "names": ["a"] } }), "zones.names has 1 entries"),
        (json!({ "restore": { "at": "5" } }), "restore.at would also apply to a later restore"),
        (json!({ "stopped": true, "restore": { "pod": 3 } }), "restore.pod is 3"),
        (json!({ "podLabels": { "app": "other" } }), "podLabels.app"),
    ] {
        for version in VERSIONS {
            let refused = try_helm(version, &["template", "a"], &values.to_string());
            assert!(
                !refused.success && refused.errors.contains(expected),
                "Helm {version}, {values}: {}",
                refused.errors
            );
        }
    }
}

#[test]
fn values_stay_text() {
    let values = json!({ "stopped": true, "ensemble": "a\"\n[b] {{ c }} \\", "storageClass": "no", "podLabels": { "a": "1" },
        "backup": { "url": "s3://bucket/$(HOME): #", "credentialsSecret": "123" } });
    let rendered = render("a", &values);
    for expected in [
        r#"ensemble = "a\"\n[b] {{ c }} \\""#,
        r#"storageClassName: "no""#,
        r#"a: "1""#,
        r#"secretName: "123""#,
        r#"- "--from=s3://bucket/$$(HOME): #""#,
    ] {
        assert!(rendered.contains(expected), "{expected}\n{rendered}");
    }
}

#[test]
fn releases_share_no_name_and_long_names_fit() {
    let values = json!({ "stopped": true, "tls": { "peers": "certManager" } });
    let mut seen = std::collections::BTreeSet::new();
    for release in
        ["conclave".to_owned(), "1.a".to_owned(), "1-a".to_owned(), "x".repeat(52) + "1", "x".repeat(52) + "2"]
    {
        let rendered = render(&release, &values);
        for object in rendered.split("\n---\n") {
            let after = |start: &str| object.split_once(start).unwrap().1.lines().next().unwrap().to_owned();
            let kind = after("\nkind: ");
            let name = after("\nmetadata:\n  name: ");
            // The limit of StatefulSets and CronJobs.
            assert!(name.len() <= 52 && name.starts_with("conclave") && !name.contains('.'), "{name}");
            assert!(seen.insert((kind, name)), "{object}");
        }
    }
}

#[test]
fn a_changed_key_restarts_the_pods_and_scaling_does_not() {
    let pod = |values: Value| {
        objects(&render("a", &values), "StatefulSet")[0].split_once("  template:").unwrap().1.to_owned()
    };
    let usual = pod(json!({}));
    assert_eq!(usual, pod(json!({ "replicas": 5 })));
    assert_ne!(usual, pod(json!({ "config": { "timing": { "heartbeat": "60ms" } } })));
}

#[test]
fn a_record_or_a_backup_holds_empty_pods_back() {
    let plain = render("a", "{}");
    let variable =
        "CONCLAVE_JOIN, valueFrom: { configMapKeyRef: { name: conclave-a-state, key: join, optional: true } }";
    assert!(objects(&plain, "StatefulSet")[0].contains(variable) && plain.contains("--record, conclave-a-state]"));
    // Helm would take a key of the chart back at each upgrade.
    assert!(!objects(&plain, "ConfigMap")[1].contains("\ndata:"));
    // A release that waits for its restore has no quorum, so no Job may wait for one.
    let saved = render("a", &value_sets()[4]);
    assert!(saved.contains("kubernetes, finish") && !saved.contains("conclave-a-state"));
}

#[test]
fn no_value_starts_a_restore() {
    let backup = json!({ "url": "s3://bucket/a", "credentialsSecret": "s3" });
    for stopped in [false, true] {
        let rendered =
            render("a", &json!({ "stopped": stopped, "backup": backup, "restore": { "identitySecret": "key" } }));
        let patterns = objects(&rendered, "CronJob");
        assert_eq!(patterns.len(), if stopped { 3 } else { 0 });
        assert!(
            patterns.iter().all(|job| job.contains("suspend: true") && job.contains("--other-claim=data-conclave-a-8"))
        );
        for object in [objects(&rendered, "Job"), objects(&rendered, "StatefulSet")].concat() {
            assert!(!object.contains("persistentVolumeClaim") && !object.contains("identity"), "{object}");
        }
    }
}

#[test]
fn each_alert_is_limited_to_its_release() {
    let rendered = render("a", &value_sets()[2]);
    let rules = objects(&rendered, "PrometheusRule")[0].split_whitespace().collect::<Vec<_>>().join(" ");
    let limit = r#"and on (namespace, job) up{namespace="infra", job="conclave-a"}"#;
    let pods = r#"(count(count by (pod) (up{namespace="infra", job="conclave-a"})) or vector(0)) < 9"#;
    assert!(rules.contains(pods), "no alert fires without pods");
    let rules = rules.replace(pods, limit);
    assert_eq!(rules.matches(limit).count(), rules.matches("alert: ").count());
    // An aggregation without both labels would never match that limit.
    assert_eq!(rules.matches(" by (").count(), rules.matches(" by (namespace, job").count());
    assert_eq!(objects(&rendered, "PodMonitor")[0].matches(r#"replacement: "conclave-a""#).count(), 8);
}

#[test]
fn a_cpu_limit_reaches_the_members_and_all_jobs() {
    for stopped in [false, true] {
        let rendered = render("a", &json!({ "cpuLimit": 2, "stopped": stopped }));
        assert_eq!(rendered.matches(r#"limits: { cpu: "2", "#).count(), rendered.matches(" containers:").count());
    }
    assert!(!render("a", "{}").contains("limits: { cpu"));
}

#[test]
fn the_check_before_an_upgrade_gets_the_new_file_and_knows_whether_pods_restart() {
    let checksum = |values: Value| {
        let rendered = render("a", &values);
        let maps = objects(&rendered, "ConfigMap");
        let checked = maps.iter().find(|map| map.contains("helm.sh/hook: pre-upgrade")).unwrap();
        let data = checked.split_once("\ndata:\n").unwrap().1.trim();
        assert!(maps[0].ends_with(data));
        data.lines().next().unwrap().to_owned()
    };
    let usual = checksum(json!({}));
    assert_eq!(usual, checksum(json!({ "replicas": 5, "forceUpgrade": true })));
    assert_ne!(usual, checksum(json!({ "image": { "tag": "next" } })));
    assert_eq!(checksum(json!({ "stopped": true })), r#"pod-checksum: "stopped""#);
}

#[test]
fn egress_rules_apply_to_members_and_jobs() {
    assert!(!render("a", "{}").contains("Egress"));
    let rendered = render("a", &json!({ "networkPolicy": { "egress": [{ "ports": [{ "port": 6443 }] }] } }));
    let policies = objects(&rendered, "NetworkPolicy");
    for label in ["app", "conclave/job-of"] {
        let selector = format!("podSelector: {{ matchLabels: {{ {label}: conclave-a }} }}\n  policyTypes: [Egress]");
        assert!(policies.iter().any(|policy| policy.contains(&selector) && policy.contains("6443")), "{label}");
    }
}
