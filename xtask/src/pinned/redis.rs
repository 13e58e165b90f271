//! Servers of Redis and Valkey, clients of Sentinel and lock libraries, in pinned versions.

use std::ffi::OsString;
use std::path::{Path, PathBuf};

use super::{GoProgram, Jar, conda, copied, debian, folder, go, npm, python_with};

/// A server from conda-forge: the name of its program, which is also that of its package, and its version.
type Server = (&'static str, &'static str);

const REDIS_8: Server = ("redis-server", "8.8.0");
pub(crate) const VALKEY: Server = ("valkey-server", "9.1.0");

/// Some clients leave the choice of this jar to the application.
const LOGGING: Jar = ("org.slf4j", "slf4j-api", "2.0.17");

const LETTUCE: Jar = ("io.lettuce", "lettuce-core", "7.9.0.RELEASE");

/// Class paths: the library, which is part of its scenarios' names, the variable that names the class path, and the jars.
const JAVA: [(&str, &str, &[Jar]); 5] = [
    ("jedis", "CONCLAVE_JEDIS", &[("redis.clients", "jedis", "8.0.2"), LOGGING]),
    ("lettuce", "CONCLAVE_LETTUCE", &[LETTUCE, LOGGING]),
    ("redisson", "CONCLAVE_REDISSON", &[("org.redisson", "redisson", "4.8.0"), LOGGING]),
    (
        "shedlock",
        "CONCLAVE_SHEDLOCK",
        &[("net.javacrumbs.shedlock", "shedlock-provider-redis-spring", "7.10.1"), LETTUCE, LOGGING],
    ),
    (
        "spring",
        "CONCLAVE_SPRING_INTEGRATION",
        &[("org.springframework.integration", "spring-integration-redis", "7.2.0"), LETTUCE, LOGGING],
    ),
];

/// Our programs in Go, each with its variable.
pub(super) const GO: [(&str, GoProgram); 2] = [
    (
        "CONCLAVE_GO_REDIS",
        GoProgram {
            name: "go-redis",
            module: "github.com/redis/go-redis/v9",
            version: "v9.24.0",
            source: Some("redis/go-redis"),
        },
    ),
    (
        "CONCLAVE_REDSYNC",
        GoProgram {
            name: "redsync",
            module: "github.com/go-redsync/redsync/v4",
            version: "v4.18.1",
            source: Some("redis/redsync"),
        },
    ),
];

const PYTHON: &str = "redis==8.2.0";

/// `limits` takes no redis-py 8.
const PYTHON_LIBRARIES: &str = "python-redis-lock==4.0.1 limits==5.8.0 redis==7.1.0";

const NODE: [&str; 3] = ["ioredis@6.2.0", "redlock-4@npm:redlock@4.2.0", "redlock-5@npm:redlock@5.0.0-beta.2"];

/// Installs a server, and returns its program.
pub(crate) fn server(root: &Path, (name, version): Server) -> anyhow::Result<PathBuf> {
    Ok(conda(&folder(root).join(format!("{name}-{version}")), &[&format!("{name}={version}")])?.join(name))
}

/// Installs the programs of the scenarios with these names, or of all without names. Returns the variables that name them.
pub(crate) fn clients(root: &Path, names: &[OsString]) -> anyhow::Result<Vec<(&'static str, OsString)>> {
    let any_begins = |prefix: &str| {
        names.is_empty() || names.iter().any(|name| name.as_encoded_bytes().starts_with(prefix.as_bytes()))
    };
    let wanted = |library: &str| any_begins(&format!("sentinel-{library}")) || any_begins(&format!("locks-{library}"));
    let mut variables = Vec::new();
    if any_begins("sentinel-") {
        debian::REDIS.unpack(root)?;
        variables.extend([("CONCLAVE_REDIS_8", server(root, REDIS_8)?), ("CONCLAVE_VALKEY", server(root, VALKEY)?)]);
    }
    for (library, variable, jars) in JAVA {
        if wanted(library) {
            variables.push((variable, copied(&folder(root).join(format!("redis-{library}")), jars)?.join("*")));
        }
    }
    for (variable, program) in &GO {
        if wanted(program.name) {
            variables.push((variable, go(root, program)?));
        }
    }
    if wanted("redis-py") {
        variables.push(("CONCLAVE_REDIS_PYTHON", python_with(root, PYTHON)?));
    }
    if wanted("python-libraries") {
        variables.push(("CONCLAVE_REDIS_LIBRARIES", python_with(root, PYTHON_LIBRARIES)?));
    }
    if wanted("ioredis") || wanted("node-redlock") {
        let folder = folder(root).join("redis-node");
        npm(&folder, &NODE)?;
        variables.push(("CONCLAVE_REDIS_NODE", copy_script(root, &folder)?));
    }
    Ok(variables.into_iter().map(|(variable, path)| (variable, path.into_os_string())).collect())
}

/// Copies `redis.mjs`, our program with the Node.js clients, and returns the path of the copy.
fn copy_script(root: &Path, folder: &Path) -> anyhow::Result<PathBuf> {
    let copy = folder.join("redis.mjs");
    std::fs::copy(root.join("crates/testing/e2e/scripts/redis/redis.mjs"), &copy)?;
    Ok(copy)
}
