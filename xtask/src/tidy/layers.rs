//! Dependencies between our crates. The folder of a crate is its layer, and a crate depends only on the layers below its own.

use serde_json::Value;

/// The crates that one layer may depend on.
struct Layer {
    /// Its folder below `crates`.
    folder: &'static str,
    /// Layers, and single crates as `LAYER/CRATE`.
    may_use: &'static [&'static str],
}

/// Every crate may use it in its tests.
const TEST_KIT: &str = "testing/test-kit";

/// A protocol may run on its members, in tests only.
const SIM: &str = "testing/sim";

/// Every crate may use it, because it has no code.
const WORKSPACE_HACK: &str = "base/workspace-hack";

/// Only the binary may use it.
const CONSOLE: &str = "frame/console";

/// A crate that several protocols share belongs to `frame`. No protocol depends on another one: a crate that is built
/// on a protocol belongs to `services`.
const LAYERS: [Layer; 8] = [
    Layer { folder: "base", may_use: &["base/plumbing", "base/reload"] },
    Layer { folder: "core", may_use: &["base", "core"] },
    Layer { folder: "frame", may_use: &["base", "frame", "core/node", "core/state", "core/backup"] },
    Layer { folder: "formats", may_use: &["base"] },
    Layer { folder: "protocols", may_use: &["base", "frame", "formats", "core/node", "core/state"] },
    Layer { folder: "services", may_use: &["protocols", "base", "frame", "core/node", "core/state"] },
    Layer { folder: "conclave", may_use: &["services", "protocols", "base", "frame", "core/node", "core/backup"] },
    Layer { folder: "testing", may_use: &["base", "core", "frame", "protocols", "services"] },
];

/// The most dependencies from outside of a small crate.
const FEW: usize = 6;

/// Small crates without asynchronous code: the crates of ours that each may use, and the most dependencies from outside.
const SMALL: [(&str, &[&str], usize); 12] = [
    ("core/raft", &[], 0),
    ("core/log", &["base/os", "base/plumbing"], FEW),
    ("core/state", &[], FEW),
    ("core/member", &["base/plumbing", "core/raft", "core/state"], FEW),
    ("frame/http2", &[], FEW),
    ("frame/placement", &[], 0),
    ("frame/settings", &["base/plumbing"], FEW),
    ("base/external-sort", &[], FEW),
    ("base/os", &[], FEW),
    ("base/plumbing", &[], 0),
    ("formats/etcd-bolt", &[], 0),
    ("formats/zookeeper-data", &["base/external-sort"], FEW),
];

/// Crates that use none of ours. The end-to-end tests know the program only as a process.
const INDEPENDENT: [&str; 2] = ["testing/e2e", "xtask"];

/// So do the long runs, but for one oracle: behind a feature of its own, it compares Kafka's decisions without a member.
const LONG_RUNS: (&str, &[&str]) = ("testing/long-runs", &["testing/e2e", "protocols/kafka"]);

/// Names by which asynchronous crates are known.
const ASYNC: [&str; 8] = ["tokio", "futures", "async", "hyper", "tonic", "axum", "tower", "smol"];

/// Checks the workspace, as `cargo metadata` describes it.
pub(super) fn check(metadata: &Value) -> Vec<String> {
    let packages = metadata["packages"].as_array().map_or(&[][..], Vec::as_slice);
    let root = metadata["workspace_root"].as_str().unwrap_or_default();
    let mut findings = Vec::new();
    for package in packages {
        let name = folder(root, &package["manifest_path"]);
        let Some(may_use) = may_use(name) else {
            findings.push(format!("{name} is in no layer: move it into a folder of xtask/src/tidy/layers.rs"));
            continue;
        };
        let all = package["dependencies"].as_array().map_or(&[][..], Vec::as_slice);
        let (ours, foreign): (Vec<_>, Vec<_>) = all.iter().partition(|dependency| dependency["path"].is_string());
        for dependency in ours {
            let other = folder(root, &dependency["path"]);
            let is_simulation = other == SIM && layer_of(name) == "protocols" && dependency["kind"] == "dev";
            let is_for_tests = dependency["kind"] == "dev" || matches!(layer_of(name), "testing" | "xtask");
            let is_exception = is_simulation || other == WORKSPACE_HACK || (other == TEST_KIT && is_for_tests);
            let is_below = may_use.contains(&other) || may_use.contains(&layer_of(other));
            if (!is_exception && !is_below) || (other == CONSOLE && name != "conclave") {
                findings.push(format!("{name} may not depend on {other} (xtask/src/tidy/layers.rs)"));
            }
        }
        let foreign = foreign.iter().filter(|dependency| dependency["kind"] != "dev");
        let foreign: Vec<&str> = foreign.filter_map(|dependency| dependency["name"].as_str()).collect();
        findings.extend(foreign_findings(name, &foreign));
    }
    findings
}

/// A crate as `LAYER/CRATE`, from the path of its folder or manifest.
fn folder<'a>(root: &str, path: &'a Value) -> &'a str {
    let path = path.as_str().unwrap_or_default().trim_end_matches("/Cargo.toml");
    path.strip_prefix(root).unwrap_or(path).trim_start_matches('/').trim_start_matches("crates/")
}

fn layer_of(name: &str) -> &str {
    name.split('/').next().unwrap_or(name)
}

fn may_use(name: &str) -> Option<&'static [&'static str]> {
    if INDEPENDENT.contains(&name) {
        return Some(&[]);
    }
    if name == LONG_RUNS.0 {
        return Some(LONG_RUNS.1);
    }
    let small = SMALL.iter().find(|(small, ..)| *small == name).map(|(_, may_use, _)| *may_use);
    small.or_else(|| LAYERS.iter().find(|layer| layer.folder == layer_of(name)).map(|layer| layer.may_use))
}

fn foreign_findings(name: &str, foreign: &[&str]) -> Vec<String> {
    let Some(&(_, _, most)) = SMALL.iter().find(|(small, ..)| *small == name) else { return Vec::new() };
    let asynchronous = foreign.iter().filter(|other| ASYNC.iter().any(|word| other.starts_with(word)));
    let mut findings: Vec<_> =
        asynchronous.map(|other| format!("{name} depends on {other}: it may not be asynchronous")).collect();
    if foreign.len() > most {
        findings.push(format!("{name} depends on {} crates from outside: at most {most}", foreign.len()));
    }
    findings
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    fn findings(name: &str, dependencies: &[Value]) -> usize {
        let package = json!({"manifest_path": format!("/r/crates/{name}/Cargo.toml"), "dependencies": dependencies});
        super::check(&json!({"workspace_root": "/r", "packages": [package]})).len()
    }

    fn ours(name: &str) -> Value {
        json!({"name": name, "path": format!("/r/crates/{name}"), "kind": null})
    }

    fn foreign(name: &str, kind: Option<&str>) -> Value {
        json!({"name": name, "kind": kind})
    }

    #[test]
    fn dependencies_on_lower_layers_pass() {
        assert_eq!(findings("core/node", &[ours("core/raft"), foreign("tokio", None)]), 0);
        assert_eq!(findings("core/raft", &[foreign("proptest", Some("dev"))]), 0);
    }

    #[test]
    fn dependencies_upwards_and_between_protocols_are_found() {
        assert_eq!(findings("core/raft", &[ours("core/node")]), 1);
        assert_eq!(findings("protocols/etcd", &[ours("protocols/zookeeper")]), 1);
        assert_eq!(findings("core/node", &[ours("protocols/etcd")]), 1);
        assert_eq!(findings("frame/frontend", &[ours("protocols/etcd")]), 1);
    }

    #[test]
    fn a_protocol_uses_the_simulator_only_in_its_tests() {
        let mut simulator = ours("testing/sim");
        assert_eq!(findings("protocols/sentinel", &[simulator.clone()]), 1);
        simulator["kind"] = json!("dev");
        assert_eq!(findings("protocols/sentinel", &[simulator]), 0);
    }

    #[test]
    fn only_the_binary_uses_the_console() {
        assert_eq!(findings("conclave", &[ours("frame/console")]), 0);
        assert_eq!(findings("frame/admin", &[ours("frame/console")]), 1);
        assert_eq!(findings("protocols/etcd", &[ours("frame/console")]), 1);
    }

    #[test]
    fn the_lowest_crates_stay_small_and_synchronous() {
        assert_eq!(findings("core/raft", &[foreign("bytes", None)]), 1);
        assert_eq!(findings("core/log", &[foreign("tokio", None)]), 1);
        assert_eq!(findings("core/state", &["a", "b", "c", "d", "e", "f", "g"].map(|name| foreign(name, None))), 1);
    }

    #[test]
    fn a_new_crate_gets_the_rules_of_its_folder() {
        assert_eq!(findings("protocols/new", &[ours("frame/frontend"), ours("frame/registry")]), 0);
        assert_eq!(findings("conclave", &[ours("protocols/new")]), 0);
        assert_eq!(findings("protocols/new", &[ours("core/raft")]), 1);
        assert_eq!(findings("new", &[]), 1);
    }

    #[test]
    fn a_service_may_use_a_protocol_and_not_the_reverse() {
        assert_eq!(findings("services/shards", &[ours("protocols/etcd"), ours("frame/frontend")]), 0);
        assert_eq!(findings("conclave", &[ours("services/shards")]), 0);
        assert_eq!(findings("protocols/etcd", &[ours("services/shards")]), 1);
    }
}
