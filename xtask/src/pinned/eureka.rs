//! Clients of Eureka in pinned versions, and Debian's Prometheus.

use std::ffi::OsString;
use std::path::Path;

use super::{Jar, copied, debian, folder, npm, python_with};

const WEB: Jar = ("org.springframework.boot", "spring-boot-starter-web", "3.5.16");

/// Spring Boot's logger needs a newer version than the clients bring.
const LOGGING: Jar = ("org.slf4j", "slf4j-api", "2.0.17");

/// Spring Boot's version of Jackson. Maven would otherwise mix it with the older one of a client.
const fn jackson(version: &'static str) -> Jar {
    ("com.fasterxml.jackson.core", "jackson-databind", version)
}

/// Class paths: the folder, the variable that names it, the scenarios that need it, and the jars.
const JAVA: [(&str, &str, &[&str], &[Jar]); 3] = [
    (
        "eureka-spring",
        "CONCLAVE_EUREKA_SPRING",
        &["eureka-spring", "eureka-cross"],
        &[
            WEB,
            LOGGING,
            jackson("2.21.4"),
            ("org.springframework.cloud", "spring-cloud-starter-netflix-eureka-client", "4.3.0"),
        ],
    ),
    // The last release with Eureka 1.x on Jersey, which has a JSON reader of its own.
    (
        "eureka-spring-2.2",
        "CONCLAVE_EUREKA_OLD_SPRING",
        &["eureka-spring-2.2"],
        &[
            ("org.springframework.boot", "spring-boot-starter-web", "2.3.12.RELEASE"),
            jackson("2.11.4"),
            ("com.google.code.gson", "gson", "2.8.7"),
            ("org.springframework.cloud", "spring-cloud-starter-netflix-eureka-client", "2.2.9.RELEASE"),
        ],
    ),
    (
        "eureka-cross",
        "CONCLAVE_NACOS_LOAD_BALANCER",
        &["eureka-cross"],
        &[
            WEB,
            LOGGING,
            jackson("2.21.4"),
            ("org.springframework.cloud", "spring-cloud-starter-loadbalancer", "4.3.0"),
            ("com.alibaba.cloud", "spring-cloud-starter-alibaba-nacos-discovery", "2025.0.0.0"),
        ],
    ),
];

const PYTHON: &str = "py-eureka-client==0.13.3";

const NODE: &str = "eureka-js-client@4.5.0";

/// Installs the clients of the scenarios that are `wanted`, and returns the variables that name them.
pub(crate) fn clients(root: &Path, wanted: impl Fn(&str) -> bool) -> anyhow::Result<Vec<(&'static str, OsString)>> {
    let mut variables = Vec::new();
    for (name, variable, scenarios, jars) in JAVA {
        if scenarios.iter().copied().any(&wanted) {
            variables.push((variable, copied(&folder(root).join(name), jars)?.join("*")));
        }
    }
    if wanted("eureka-python") || wanted("eureka-prometheus") {
        variables.push(("CONCLAVE_EUREKA_PYTHON", python_with(root, PYTHON)?));
    }
    if wanted("eureka-move") {
        variables.push(("CONCLAVE_EUREKA_SERVER", super::eureka_server(root)?));
    }
    if wanted("eureka-node") {
        let folder = folder(root).join("eureka-node");
        npm(&folder, &[NODE])?;
        copy_script(root, &folder)?;
        variables.push(("CONCLAVE_EUREKA_NODE", folder));
    }
    if wanted("eureka-prometheus") {
        variables.push(("CONCLAVE_PROMETHEUS", debian::PROMETHEUS.unpack(root)?.join("usr/bin/prometheus")));
    }
    Ok(variables.into_iter().map(|(variable, path)| (variable, path.into_os_string())).collect())
}

/// Copies `eureka.mjs`, our program with the Node.js client.
fn copy_script(root: &Path, folder: &Path) -> anyhow::Result<()> {
    std::fs::copy(root.join("crates/testing/e2e/scripts/eureka/eureka.mjs"), folder.join("eureka.mjs"))?;
    Ok(())
}
