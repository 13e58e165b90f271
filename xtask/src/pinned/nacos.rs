//! Official clients of Nacos, two frameworks and the server `rnacos`, in pinned versions.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use super::{GoProgram, Jar, copied, folder, go, install_once, npm, python_in};
use crate::long::must_succeed;

pub(super) const GO: GoProgram = GoProgram {
    name: "nacos-go",
    module: "github.com/nacos-group/nacos-sdk-go/v2",
    version: "v2.3.5",
    source: Some("nacos"),
};

/// The client of 1.4 leaves the choice of this jar to the application.
const LOGGING: Jar = ("org.slf4j", "slf4j-api", "2.0.17");

/// Passes the client's log to the JDK's, in which the applications of a ring look for refused logins.
const JDK_LOGGING: Jar = ("org.slf4j", "slf4j-jdk14", "2.0.17");

/// The clients of a ring: the folder, the variable with the class path, and the client.
const RING: [(&str, &str, Jar); 2] = [
    ("nacos-ring-1.4", "CONCLAVE_NACOS_RING_1", ("com.alibaba.nacos", "nacos-client", "1.4.8")),
    ("nacos-ring-2.2", "CONCLAVE_NACOS_RING_2", ("com.alibaba.nacos", "nacos-client", "2.2.3")),
];

/// Scenarios in Java: the name, the variable with the class path, and the jars.
const JAVA: [(&str, &str, &[Jar]); 6] = [
    ("nacos-java-1.4", "CONCLAVE_NACOS_JAVA_1", &[("com.alibaba.nacos", "nacos-client", "1.4.8"), LOGGING]),
    ("nacos-java-2.2", "CONCLAVE_NACOS_JAVA_2_2", &[("com.alibaba.nacos", "nacos-client", "2.2.3"), LOGGING]),
    ("nacos-java-2.5", "CONCLAVE_NACOS_JAVA_2", &[("com.alibaba.nacos", "nacos-client", "2.5.1"), LOGGING]),
    ("nacos-java-3.2", "CONCLAVE_NACOS_JAVA_3", &[("com.alibaba.nacos", "nacos-client", "3.2.1"), LOGGING]),
    (
        "nacos-spring",
        "CONCLAVE_NACOS_SPRING",
        &[
            ("org.springframework.boot", "spring-boot-starter-web", "3.5.16"),
            ("org.springframework.cloud", "spring-cloud-starter", "4.3.0"),
            ("com.alibaba.cloud", "spring-cloud-starter-alibaba-nacos-config", "2025.0.0.0"),
            ("com.alibaba.cloud", "spring-cloud-starter-alibaba-nacos-discovery", "2025.0.0.0"),
        ],
    ),
    (
        "nacos-dubbo",
        "CONCLAVE_NACOS_DUBBO",
        &[("org.apache.dubbo", "dubbo", "3.3.6"), ("com.alibaba.nacos", "nacos-client", "2.5.1"), LOGGING],
    ),
];

const NODE: &str = "nacos@2.6.3";

/// The manifest of our program with the Rust client. It is a workspace of its own.
const RUST: &str = r#"[package]
name = "nacos-rust"
edition = "2024"

[[bin]]
name = "nacos-rust"
path = "client.rs"

[dependencies]
nacos-sdk = "=0.8.0"
tokio = { version = "1", features = ["macros", "rt-multi-thread"] }

[patch.crates-io]
local_ipaddress = { path = "loopback" }

[lints]
rust.warnings = "deny"
clippy.pedantic = "warn"

[profile.dev]
debug = false

[workspace]
"#;

/// The files of a crate in the place of `local_ipaddress`. The Rust client has no setting for its own address, and that crate
/// connects a socket to a public address to find it.
const LOOPBACK: [(&str, &str); 2] = [
    ("Cargo.toml", "[package]\nname = \"local_ipaddress\"\nversion = \"0.1.3\"\nedition = \"2024\"\n"),
    ("src/lib.rs", "pub fn get() -> Option<String> { Some(\"127.0.0.1\".to_owned()) }\n"),
];

const RNACOS: &str = "rnacos@0.8.8";

/// Installs the clients of the scenarios that are `wanted`, and returns the variables that name them.
pub(crate) fn clients(root: &Path, wanted: impl Fn(&str) -> bool) -> anyhow::Result<Vec<(&'static str, OsString)>> {
    let mut variables = Vec::new();
    for (name, variable, jars) in JAVA {
        if wanted(name) || (name == "nacos-java-3.2" && wanted("nacos-features")) {
            variables.push((variable, copied(&folder(root).join(name), jars)?.join("*")));
        }
    }
    if wanted("nacos-move") || wanted("nacos-move-large") || wanted("nacos-switch") {
        for (name, variable, client) in RING {
            variables.push((variable, copied(&folder(root).join(name), &[client, LOGGING, JDK_LOGGING])?.join("*")));
        }
    }
    if wanted("nacos-move") || (wanted("nacos-move-large") && std::env::var_os("CONCLAVE_TEST_NACOS").is_none()) {
        variables.push(("CONCLAVE_RNACOS", rnacos(root)?));
    }
    if wanted("nacos-go") {
        variables.push(("CONCLAVE_NACOS_GO", go(root, &GO)?));
    }
    if wanted("nacos-python") {
        variables.push(("CONCLAVE_NACOS_PYTHON", python(root)?));
    }
    if wanted("nacos-rust") {
        variables.push(("CONCLAVE_NACOS_RUST", rust(root)?));
    }
    if wanted("nacos-node") {
        let folder = folder(root).join("nacos-node");
        npm(&folder, &[NODE])?;
        copy_source(root, "client.mjs", &folder)?;
        variables.push(("CONCLAVE_NACOS_NODE", folder));
    }
    Ok(variables.into_iter().map(|(variable, path)| (variable, path.into_os_string())).collect())
}

/// The Python interpreter with the official client, which needs a newer protobuf than etcd's client takes.
pub(super) fn python(root: &Path) -> anyhow::Result<PathBuf> {
    python_in(root, "nacos-python", "nacos-sdk-python==3.2.0")
}

fn copy_source(root: &Path, name: &str, folder: &Path) -> anyhow::Result<()> {
    std::fs::copy(root.join("crates/testing/e2e/scripts/nacos").join(name), folder.join(name))?;
    Ok(())
}

/// Builds our program with the Rust client. Clippy checks it in the same build.
fn rust(root: &Path) -> anyhow::Result<PathBuf> {
    let folder = folder(root).join("nacos-rust");
    std::fs::create_dir_all(folder.join("loopback/src"))?;
    for (name, content) in LOOPBACK {
        std::fs::write(folder.join("loopback").join(name), content)?;
    }
    std::fs::write(folder.join("Cargo.toml"), RUST)?;
    copy_source(root, "client.rs", &folder)?;
    let mut build = Command::new("cargo");
    build.args(["build", "--quiet", "--target-dir", "target"]).current_dir(&folder);
    must_succeed(build.env("RUSTC_WORKSPACE_WRAPPER", "clippy-driver"))?;
    Ok(folder.join("target/debug/nacos-rust"))
}

/// The program `rnacos`, another project's server for the clients of Nacos.
pub(crate) fn rnacos(root: &Path) -> anyhow::Result<PathBuf> {
    let folder = folder(root).join("rnacos");
    install_once(&folder, RNACOS, || {
        must_succeed(Command::new("cargo").args(["install", "--quiet", RNACOS, "--root"]).arg(&folder))
    })?;
    Ok(folder.join("bin/rnacos"))
}
