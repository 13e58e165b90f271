//! The files of `packaging/` fit the program: it takes their configurations, and its members expose the metrics that the alerts
//! and the dashboard ask for.

use std::collections::BTreeSet;
use std::process::Command;

use conclave_e2e::clients::etcdctl;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::process::{Process, run, send};
use conclave_e2e::{admin, binary, free_addresses};
use rustix::process::Signal;
use serde_json::Value;
use test_kit::wait_until;

const RULES: &str = include_str!("../../../../../packaging/prometheus-rules.yaml");
const DASHBOARD: &str = include_str!("../../../../../packaging/grafana-dashboard.json");
const KUBERNETES: &str = include_str!("../../../../../packaging/kubernetes.yaml");
const CHART: &str = include_str!("../../../../../packaging/helm/conclave/Chart.yaml");
const EXAMPLE: &str = include_str!("../../../../../packaging/conclave.toml");
const MONITORING: &str = include_str!("../../../../../docs/monitoring.md");
const FIRST_CLUSTER: &str = include_str!("../../../../../docs/first-cluster.md");
const DOCKERFILE: &str = include_str!("../../../../../packaging/Dockerfile");
const COMPOSE: &str = include_str!("../../../../../packaging/compose.yaml");
const UNIT: &str = include_str!("../../../../../packaging/conclave.service");

/// How the names of metrics begin.
const PREFIXES: [&str; 8] = ["conclave_", "etcd_", "kafka_", "rocketmq_", "nacos_", "eureka_", "sentinel_", "redis_"];

/// The metrics that a text names.
fn metrics(text: &str) -> BTreeSet<&str> {
    let words = text.split(|letter: char| !(letter.is_ascii_alphanumeric() || letter == '_'));
    words.filter(|word| PREFIXES.iter().any(|prefix| word.starts_with(prefix))).collect()
}

#[test]
fn members_expose_the_metrics_of_the_alerts_and_the_dashboard() {
    let ensemble = Ensemble::start(3).unwrap();
    let exposed = ensemble.members().iter().flat_map(|member| [&member.admin, &member.etcd]);
    let mut exposed: String = exposed.map(|address| admin::get(address, "/metrics").unwrap().1).collect();
    for rest in MONITORING.split("__metrics_path__: ").skip(1) {
        exposed += &admin::get(&ensemble.members()[0].admin, rest.split(',').next().unwrap()).unwrap().1;
    }
    let exposed = metrics(&exposed);
    serde_json::from_str::<Value>(DASHBOARD).unwrap();
    for (file, text) in [("the alerts", RULES), ("the dashboard", DASHBOARD)] {
        let asked = metrics(text);
        // A counter without a series has only its head, which lacks the suffix.
        let is_missing = |metric: &&&str| !exposed.contains(metric.trim_end_matches("_total"));
        let missing: Vec<_> = asked.difference(&exposed).filter(is_missing).collect();
        assert!(asked.len() > 10 && missing.is_empty(), "{file}: no member exposes {missing:?}");
    }
    for prefix in PREFIXES {
        assert!(metrics(DASHBOARD).iter().any(|metric| metric.starts_with(prefix)), "no metric begins with {prefix}");
    }
    ensemble.stop().unwrap();
}

#[test]
fn the_manual_has_the_general_alerts_with_their_times() {
    let rows = MONITORING.lines().filter_map(|line| line.strip_prefix("| `Conclave")?.split_once("` | "));
    let rows: Vec<_> = rows.collect();
    assert!(rows.len() > 5, "{rows:?}");
    for (name, rest) in rows {
        let rule = RULES.split("- alert: Conclave").find(|rule| rule.lines().next() == Some(name));
        let time = value(rule.unwrap_or_else(|| panic!("no rule has the name {name}")), "for: ");
        assert!(rest.starts_with(&format!("{time} |")), "{name}: {rest}");
    }
}

fn check(configuration: &str, member: &str) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("conclave.toml");
    std::fs::write(&file, configuration).unwrap();
    let mut command = Command::new(binary());
    command.args(["config", "check", "--config"]).arg(&file).env("CONCLAVE_MEMBER", member);
    let checked = command.output().unwrap();
    assert!(checked.status.success(), "{configuration}\n{}", String::from_utf8_lossy(&checked.stderr));
}

#[test]
fn the_example_configurations_are_valid() {
    check(EXAMPLE, "m1");
    let indented = KUBERNETES.split_once("conclave.toml: |\n").unwrap().1.split_once("\n---").unwrap().0;
    check(&indented.lines().map(str::trim_start).collect::<Vec<_>>().join("\n"), "conclave-1");
}

/// The value behind the first line that begins so.
fn value<'a>(text: &'a str, beginning: &str) -> &'a str {
    text.lines().find_map(|line| line.trim().strip_prefix(beginning)).unwrap().trim_matches('"')
}

#[test]
fn each_port_of_the_manual_is_in_the_example_the_image_and_the_manifest() {
    let rows = FIRST_CLUSTER.lines().filter_map(|line| line.strip_prefix("| ")?.split_once(" | `members."));
    let ports: Vec<(&str, &str)> = rows.map(|(port, rest)| (rest.split('`').next().unwrap(), port)).collect();
    assert_eq!(ports.len(), 10, "{ports:?}");
    for (name, port) in ports {
        assert!(value(DOCKERFILE, "EXPOSE ").split(' ').any(|exposed| exposed == port), "{name}");
        assert!(EXAMPLE.contains(&format!("{name} = \"10.0.0.3:{port}\"")), "{name}");
        for line in [
            format!("{name} = \"conclave-2.conclave:{port}\""),
            format!("{name} = \"0.0.0.0:{port}\""),
            format!("{{ name: {name}, port: {port} }}"),
            format!("{{ name: {name}, containerPort: {port} }}"),
        ] {
            assert!(KUBERNETES.contains(&line), "the manifest lacks {line}");
        }
    }
    assert!(value(DOCKERFILE, "EXPOSE ").split(' ').any(|exposed| exposed == "9848"));
    for line in ["{ name: nacos-grpc, port: 9848 }", "{ name: nacos-grpc, containerPort: 9848 }"] {
        assert!(KUBERNETES.contains(line), "the manifest lacks {line}");
    }
}

#[test]
fn the_pods_have_their_own_image_their_own_nodes_and_time_to_start() {
    assert_eq!(value(KUBERNETES, "image: "), concat!("registry.invalid/conclave:", env!("CARGO_PKG_VERSION")));
    assert_eq!(value(CHART, "appVersion: "), env!("CARGO_PKG_VERSION"));
    assert!(KUBERNETES.contains("podAntiAffinity:") && value(KUBERNETES, "resources: ").contains("memory"));
    assert!(value(KUBERNETES, "startupProbe: ").contains("/health/alive"));
}

/// Clusters of earlier manifests have these values. With others, Kubernetes refuses the file, or the pods do not find their data.
#[test]
fn the_manifest_fits_the_volumes_of_running_clusters() {
    for line in [
        "ensemble = \"example\"",
        "data = \"/data/conclave\"",
        "- { name: data, mountPath: /data }",
        "serviceName: conclave",
        "podManagementPolicy: Parallel",
        "selector: { matchLabels: { app: conclave } }",
        "- metadata: { name: data }",
        "resources: { requests: { storage: 20Gi } }",
    ] {
        assert!(KUBERNETES.lines().any(|present| present.trim() == line), "the manifest lacks {line}");
    }
}

#[test]
fn the_manifest_guards_against_empty_clusters_and_strangers() {
    for key in ["require_all = true", "auto_join = true", "tls_authorities = ", "kind: NetworkPolicy"] {
        assert!(KUBERNETES.contains(key), "the manifest lacks {key}");
    }
    assert!(!KUBERNETES.contains("tls_optional") && !KUBERNETES.contains("anonymous_role"));
    assert_eq!(value(DOCKERFILE, "ENV CONCLAVE_CONFIG="), "/etc/conclave/conclave.toml");
}

/// A chart cannot read files outside its folder.
#[test]
fn the_chart_has_the_same_alerts() {
    let copy = include_str!("../../../../../packaging/helm/conclave/files/prometheus-rules.yaml");
    assert!(copy == RULES, "copy packaging/prometheus-rules.yaml to packaging/helm/conclave/files");
}

#[test]
fn the_unit_makes_the_data_folder_of_the_example() {
    assert_eq!(value(EXAMPLE, "data = "), format!("/var/lib/{}", value(UNIT, "StateDirectory=")));
}

/// The container's command with the variables of the compose file, at a loopback address that no other test has.
#[test]
fn the_variables_of_the_compose_file_start_a_member_whose_admin_routes_need_a_secret() {
    const HOST: &str = "127.95.0.1";
    assert!(COMPOSE.contains(concat!("image: localhost/conclave:", env!("CARGO_PKG_VERSION"), "\n")));
    let folder = tempfile::tempdir().unwrap();
    let container = |words: &[&str], data: &str| {
        let variables = COMPOSE.lines().filter_map(|line| line.trim().split_once(": "));
        let variables = variables.filter(|(name, _)| name.starts_with("CONCLAVE_"));
        let mut command = Command::new(binary());
        command.args(words).envs(variables.map(|(name, value)| (name, value.trim_matches('"'))));
        command.env("CONCLAVE_DEV_HOST", HOST).env("CONCLAVE_DEV_ADVERTISE", HOST);
        command.env("CONCLAVE_DEV_SET", test_kit::PATIENT.join(";"));
        command
            .env("CONCLAVE_CONFIG", folder.path().join("none.toml"))
            .env("CONCLAVE_DEV_DATA", folder.path().join(data));
        command
    };
    let exec = |words: &[&str]| run(&mut container(words, "dev"), "").unwrap();
    let parent = std::process::id().to_string();
    let mut dev = Process::start("the container", &mut container(&["container", "--parent", &parent], "dev")).unwrap();
    dev.wait_for_line("the welcome", |line| line.ends_with("Ctrl-C stops all members.")).unwrap();
    wait_until("its health", || exec(&["container", "health"]).success);

    assert!(exec(&["data", "put", "etcd/greeting", "hello"]).success);
    assert_eq!(etcdctl(&format!("{HOST}:2379"), &["get", "greeting", "--print-value-only"], "").unwrap(), "hello\n");
    assert!(std::net::TcpStream::connect((HOST, 6379)).is_err(), "Redis is not among the protocols");
    for path in ["/snapshot", "/view/etcd/resources/keys", "/console/data?protocol=etcd"] {
        assert_eq!(admin::get(&format!("{HOST}:7281"), path).unwrap().0, 403, "{path}");
    }
    let anonymous = exec(&["data", "get", "etcd/greeting", "--admin", HOST]);
    assert!(anonymous.errors.contains("permission denied"), "{anonymous:?}");

    let second = run(&mut container(&["container"], "second"), "").unwrap();
    assert!(second.errors.contains("have no login") && second.errors.contains("already in use"), "{second:?}");
    dev.signal(Signal::TERM).unwrap();
    assert!(dev.ended().unwrap().0.success());

    // A restart policy acts only if the container ends with its member.
    let mut dev = Process::start("the container", &mut container(&["container", "--parent", &parent], "dev")).unwrap();
    dev.wait_for_line("the welcome", |line| line.ends_with("Ctrl-C stops all members.")).unwrap();
    let status: Value = serde_json::from_str(&admin::get(&format!("{HOST}:7281"), "/status").unwrap().1).unwrap();
    send(status["pid"].as_u64().unwrap().try_into().unwrap(), Signal::KILL).unwrap();
    assert_eq!(dev.ended().unwrap().0.code(), Some(1));
}

/// One member of the example has no quorum, and does not listen on 127.0.0.1.
#[test]
fn the_health_check_of_the_image_works_with_the_example() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("conclave.toml");
    // The second port of Nacos would not be reserved.
    let lines: Vec<&str> = EXAMPLE.lines().filter(|line| !line.starts_with("nacos = ")).collect();
    let mut text = lines.join("\n").replace("/var/lib/conclave", "data");
    for address in EXAMPLE.split('"').filter(|quoted| quoted.starts_with("10.0.0.")) {
        let [free] = free_addresses();
        text = text.replace(address, &free.replace("127.0.0.1", "127.0.0.2"));
    }
    std::fs::write(&file, &text).unwrap();
    let words: Vec<String> =
        serde_json::from_str(value(DOCKERFILE, "HEALTHCHECK ").split_once("CMD ").unwrap().1).unwrap();
    let ask = |words: &[String]| run(Command::new(binary()).args(words).env("CONCLAVE_CONFIG", &file), "").unwrap();
    let check = &words[1..];
    let before = ask(check);
    assert!(before.code == Some(1) && before.errors.contains("m1 is not alive"), "{before:?}");

    let member = conclave_e2e::ensemble::serve(&file);
    wait_until("its start", || member.log().lines().any(|line| line.contains("started") && line.contains("ports")));
    let alive = ask(check);
    assert!(alive.success && alive.output.starts_with("m1 is alive"), "{alive:?}");
    let ready = ask(&["health".to_owned()]);
    assert!(ready.code == Some(1) && ready.errors.contains("m1 is not ready"), "{ready:?}");
}
