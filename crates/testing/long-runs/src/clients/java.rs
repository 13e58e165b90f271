//! Compilation and start of our Java programs with clients of Nacos, Eureka and Redis.

use std::path::PathBuf;
use std::process::Command;

use conclave_e2e::java::compile_classes;
use tempfile::TempDir;

use super::told;

/// Options for a quick start on few cores.
const SMALL_JVM: [&str; 3] = ["-Xmx256m", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC"];

/// Clients of Nacos take no server and no namespace from a cloud's environment. They keep logs and caches below `user.home`.
const LOCAL_CLIENT: [&str; 4] = [
    "-Dnacos.use.endpoint.parsing.rule=false",
    "-Dnacos.use.cloud.namespace.parsing=false",
    "-Dcom.alibaba.nacos.client.local.ip=127.0.0.1",
    "-Duser.home=.",
];

/// One of our Java programs, compiled.
pub(crate) struct Java {
    main: &'static str,
    class_path: String,
    classes: TempDir,
}

impl Java {
    /// Compiles a class of the package `trial` with the class path in this variable. `source` gives the path of its file.
    pub(crate) fn compile(source: fn(&str) -> PathBuf, main: &'static str, variable: &str) -> anyhow::Result<Java> {
        Java::compile_with(source, main, &[], variable)
    }

    /// The same, together with further classes.
    pub(crate) fn compile_with(
        source: fn(&str) -> PathBuf,
        main: &'static str,
        others: &[&str],
        variable: &str,
    ) -> anyhow::Result<Java> {
        let jars = told(variable)?;
        let classes = tempfile::tempdir()?;
        let sources: Vec<_> = [main].iter().chain(others).map(|class| source(&format!("{class}.java"))).collect();
        compile_classes(&jars, classes.path(), &sources)?;
        // This file replaces DNS. Dubbo takes no loopback address as its host, and would listen on all interfaces. It takes a name.
        let machine = std::fs::read_to_string("/proc/sys/kernel/hostname")?;
        std::fs::write(classes.path().join("hosts"), format!("127.0.0.1 localhost provider.test {machine}"))?;
        Ok(Java { main, class_path: format!("{}:{jars}", classes.path().display()), classes })
    }

    /// Another class of the same compilation.
    pub(crate) fn with_main(self, main: &'static str) -> Java {
        Java { main, ..self }
    }

    /// The command that runs it.
    pub(crate) fn command(&self, options: &[&str]) -> Command {
        let mut java = Command::new("java");
        java.args(SMALL_JVM).args(LOCAL_CLIENT).args(options);
        java.arg(format!("-Djdk.net.hosts.file={}", self.classes.path().join("hosts").display()));
        java.args(["-cp", &self.class_path, &format!("trial.{}", self.main)]);
        java
    }
}
