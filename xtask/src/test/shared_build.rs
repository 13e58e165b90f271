//! A test that all commands give the server's dependencies the same features, so that each of them compiles once.

use std::collections::{BTreeMap, BTreeSet};

use serde_json::Value;

use super::Build;
use crate::{cargo, root};

/// The features of each library of a build. The key has its package, and whether a build script or macro uses it.
type Features = BTreeMap<(String, bool), BTreeSet<String>>;

fn features(arguments: &[&str]) -> Features {
    let mut build = cargo::command();
    // Only this unstable option tells the features of build scripts from those of the program.
    build.args(["build", "--unit-graph", "-Zunstable-options"]).env("RUSTC_BOOTSTRAP", "1");
    let output = build.args(arguments).current_dir(root()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let graph: Value = serde_json::from_slice(&output.stdout).unwrap();
    let mut open: Vec<_> = graph["roots"].as_array().unwrap().iter().map(|root| (root, false)).collect();
    let mut seen = BTreeSet::new();
    let mut features = Features::new();
    while let Some((index, is_for_build)) = open.pop() {
        let index = usize::try_from(index.as_u64().unwrap()).unwrap();
        if !seen.insert((index, is_for_build)) {
            continue;
        }
        let unit = &graph["units"][index];
        let kind = unit["target"]["kind"][0].as_str().unwrap();
        let is_for_build = is_for_build || matches!(kind, "custom-build" | "proc-macro");
        if matches!(kind, "lib" | "rlib" | "proc-macro") {
            let package = unit["pkg_id"].as_str().unwrap().rsplit('#').next().unwrap().to_owned();
            features.insert((package, is_for_build), serde_json::from_value(unit["features"].clone()).unwrap());
        }
        open.extend(unit["dependencies"].as_array().unwrap().iter().map(|other| (&other["index"], is_for_build)));
    }
    features
}

/// The packages that have tokio or a crate above it. The others build their few dependencies quicker than those of the server.
fn asynchronous_packages() -> Vec<String> {
    let metadata = cargo::metadata(&root()).unwrap();
    let is_asynchronous = |package: &&Value| {
        let dependencies = package["dependencies"].as_array().unwrap();
        dependencies
            .iter()
            .any(|other| other["name"] == "tokio" && other["kind"].is_null() || other["name"] == "conclave-node")
    };
    let packages = metadata["packages"].as_array().unwrap().iter().filter(is_asynchronous);
    let names = packages.map(|package| package["name"].as_str().unwrap().to_owned());
    // The test kit alone has no members.
    names.filter(|name| name != "conclave-test-kit").collect()
}

#[test]
fn all_builds_give_the_dependencies_of_the_server_the_same_features() {
    let server = features(&["--package", "conclave"]);
    let packages = asynchronous_packages();
    assert!(server.len() > 200 && packages.len() > 20, "{server:?} {packages:?}");
    let alone = packages.iter().map(|package| vec!["--tests", "--package", package]);
    let mut differences = BTreeMap::new();
    for arguments in [Build::Plain, Build::Full].map(Build::arguments).into_iter().chain([vec![]]).chain(alone) {
        for (library, found) in features(&arguments) {
            let Some(usual) = server.get(&library).filter(|usual| **usual != found) else { continue };
            let (package, is_for_build) = library;
            let table = if is_for_build { "build-dependencies" } else { "dependencies" };
            let different: Vec<_> = usual.symmetric_difference(&found).collect();
            // The feature `s3` adds code to the program alone.
            if different != ["s3"] {
                differences.entry(format!("[{table}] {package} {different:?}")).or_insert(arguments.join(" "));
            }
        }
    }
    assert!(differences.is_empty(), "add to crates/base/workspace-hack, or let the package use it: {differences:#?}");
}

#[test]
fn cargo_test_has_the_packages_of_the_quick_tier() {
    let packages = |arguments: &[&str]| features(arguments).into_keys().collect::<Vec<_>>();
    assert_eq!(packages(&["--tests"]), packages(&Build::Plain.arguments()), "correct `default-members` in Cargo.toml");
}
