//! Real clients and servers of pinned versions: Debian packages, Go modules, jars, Python environments, npm packages, and programs from
//! conda-forge. All of it lies below `target/tools`, with the caches of their installers.

pub(crate) mod debian;
pub(crate) mod eureka;
pub(crate) mod kubernetes;
pub(crate) mod nacos;
pub(crate) mod on_demand;
pub(crate) mod placement;
pub(crate) mod redis;
mod tool;
pub(crate) mod tutorials;

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::Command;

use anyhow::Context as _;

use crate::long::must_succeed;
use crate::screen::say;
pub(crate) use tool::Tool;

/// The folder of our test programs in other languages.
pub(crate) const SCRIPTS: &str = "crates/testing/e2e/scripts";

/// The Go compiler is much quicker without optimising and symbols. That is enough for `go vet`, and for programs that mostly wait.
const GO_UNOPTIMISED: &str = "-gcflags=all=-N -l -dwarf=false";

/// A program of a Go module at one version. It needs the version of Go that the module asks for.
struct GoProgram {
    name: &'static str,
    module: &'static str,
    version: &'static str,
    /// A folder of [`SCRIPTS`] with a program that uses the module; without one, the module is a program itself.
    source: Option<&'static str>,
}

const ETCD: GoProgram =
    GoProgram { name: "etcd-3.7", module: "go.etcd.io/etcd/server/v3", version: "v3.7.5", source: None };

const WATCHERS: Option<&str> = Some("watchers");

/// etcdctl, and our programs with the Go clients. The client 3.5.0 is that of Kubernetes 1.22 and 1.23.
const GO_CLIENTS: [GoProgram; 5] = [
    GoProgram { name: "etcdctl-3.5", module: "go.etcd.io/etcd/etcdctl/v3", version: "v3.5.36", source: None },
    GoProgram { name: "etcdctl-3.7", module: "go.etcd.io/etcd/etcdctl/v3", version: "v3.7.5", source: None },
    GoProgram { name: "watchers-3.5.0", module: "go.etcd.io/etcd/client/v3", version: "v3.5.0", source: WATCHERS },
    GoProgram { name: "watchers-3.7", module: "go.etcd.io/etcd/client/v3", version: "v3.7.5", source: WATCHERS },
    GoProgram { name: "franz", module: "github.com/twmb/franz-go", version: "v1.22.3", source: Some("franz") },
];

/// The kazoo of Debian 12, and the newest one.
const KAZOO: [&str; 2] = ["kazoo==2.8.0", "kazoo==2.11.0"];

/// A jar in Maven's repository: group, name, version. The name can end in `:` and a classifier.
pub(crate) type Jar = (&'static str, &'static str, &'static str);

/// ZooKeeper with what its server needs at run time, and Curator.
const JARS: [Jar; 4] = [
    ("org.apache.zookeeper", "zookeeper", "3.9.6"),
    ("org.apache.curator", "curator-recipes", "5.9.0"),
    ("io.dropwizard.metrics", "metrics-core", "4.1.12.1"),
    ("org.xerial.snappy", "snappy-java", "1.1.10.5"),
];

/// ZooKeeper servers whose data are imported besides those of the version above. Each is a class path of its own.
const OLD_ZOOKEEPERS: [Jar; 2] =
    [("org.apache.zookeeper", "zookeeper", "3.4.14"), ("org.apache.zookeeper", "zookeeper", "3.5.10")];

/// Kafka's broker, its tools, and a log on standard output.
const fn kafka_of(version: &'static str) -> [Jar; 4] {
    [
        ("org.apache.kafka", "kafka_2.13", version),
        ("org.apache.kafka", "kafka-tools", version),
        ("org.apache.logging.log4j", "log4j-slf4j-impl", "2.24.3"),
        ("org.apache.logging.log4j", "log4j-core", "2.24.3"),
    ]
}

/// The newest release, and the oldest one of Kafka 4.
const KAFKA: [Jar; 4] = kafka_of("4.4.0");
const KAFKA_OLDEST: [Jar; 4] = kafka_of("4.0.0");

/// The oldest release that is supported. The jar with the tests of its storage has a remote tier in a folder.
const KAFKA_3: [Jar; 3] = [
    ("org.apache.kafka", "kafka_2.13", "3.9.1"),
    ("org.apache.kafka", "kafka-tools", "3.9.1"),
    ("org.apache.kafka", "kafka-storage:test", "3.9.1"),
];

/// RocketMQ's servers, client and tools.
const ROCKETMQ_SERVERS: [Jar; 4] = [
    ("org.apache.rocketmq", "rocketmq-broker", "5.5.0"),
    ("org.apache.rocketmq", "rocketmq-namesrv", "5.5.0"),
    ("org.apache.rocketmq", "rocketmq-controller", "5.5.0"),
    ("org.apache.rocketmq", "rocketmq-tools", "5.5.0"),
];

/// Further parts of RocketMQ, each a class path of its own, with the variable that names it.
const ROCKETMQ: [(&str, Jar); 4] = [
    ("CONCLAVE_ROCKETMQ_OLD_BROKER", ("org.apache.rocketmq", "rocketmq-broker", "4.9.4")),
    ("CONCLAVE_ROCKETMQ_OLD_CLIENT", ("org.apache.rocketmq", "rocketmq-client", "4.9.4")),
    ("CONCLAVE_ROCKETMQ_PROXY", ("org.apache.rocketmq", "rocketmq-proxy", "5.5.0")),
    ("CONCLAVE_ROCKETMQ_GRPC_CLIENT", ("org.apache.rocketmq", "rocketmq-client-java", "5.0.7")),
];

/// Our producer with RocketMQ's Go client, by name and version. 2.1.1 is the last one that needs broker IDs without quotes.
const ROCKETMQ_GO: [GoProgram; 2] =
    [rocketmq_producer("rocketmq-go-2.1.1", "v2.1.1"), rocketmq_producer("rocketmq-go-2.1.2", "v2.1.2")];

const fn rocketmq_producer(name: &'static str, version: &'static str) -> GoProgram {
    GoProgram { name, module: "github.com/apache/rocketmq-client-go/v2", version, source: Some("rocketmq") }
}

/// The real Eureka server. Without the other two, Maven chooses versions that are older than Spring Boot's.
const EUREKA_SERVER: [Jar; 3] = [
    ("org.springframework.cloud", "spring-cloud-starter-netflix-eureka-server", "4.3.0"),
    ("org.springframework", "spring-context", "6.2.7"),
    ("org.slf4j", "slf4j-api", "2.0.17"),
];

/// Kafka's C client, for Python.
const LIBRDKAFKA: &str = "confluent-kafka==2.16.1";

const CLICKHOUSE: &str = "--no-deps chdb-core==26.9.0";

const RUFF: &str = "ruff==0.17.5";
const MYPY: &str = "mypy==2.5.0";

/// h2spec has no `go.mod`, so the modules that it is built from are pinned here.
const H2SPEC: [&str; 4] = [
    "github.com/summerwind/h2spec v2.2.1+incompatible",
    "github.com/fatih/color v1.19.0",
    "github.com/spf13/cobra v1.10.2",
    "golang.org/x/net v0.65.0",
];

/// Node's client of etcd on the oldest gRPC that is supported.
const NODE_ETCD: [&str; 3] = ["etcd3@1.1.2", "@grpc/grpc-js@1.12.6", "@grpc/proto-loader@0.7.15"];

const NODE_LINTERS: [&str; 4] = ["eslint@9.39.1", "@eslint/js@9.39.1", "globals@14.0.0", "typescript@5.9.3"];

pub(crate) fn folder(root: &Path) -> PathBuf {
    root.join("target/tools")
}

/// The `PATH` of tests and long runs: the launchers of the unpacked programs stand before the machine's own.
pub(crate) fn search_path(root: &Path) -> anyhow::Result<OsString> {
    let usual = std::env::var_os("PATH").unwrap_or_default();
    let folders = std::iter::once(folder(root).join("bin")).chain(std::env::split_paths(&usual));
    std::env::join_paths(folders).context("the path of the repository cannot be part of the PATH")
}

/// Fills an empty folder by `install`, unless it has these `pins` already. An interrupted installation starts again.
pub(crate) fn install_once(
    folder: &Path,
    pins: &str,
    install: impl FnOnce() -> anyhow::Result<()>,
) -> anyhow::Result<()> {
    let _lock = locked(folder)?;
    let mark = folder.join("installed");
    if std::fs::read_to_string(&mark).is_ok_and(|installed| installed == pins) {
        return Ok(());
    }
    say(&format!("  installing {}", folder.file_name().unwrap_or_default().display()));
    if folder.exists() {
        std::fs::remove_dir_all(folder).with_context(|| format!("cannot delete {}", folder.display()))?;
    }
    std::fs::create_dir(folder).with_context(|| format!("cannot make {}", folder.display()))?;
    install()?;
    std::fs::write(&mark, pins).with_context(|| format!("cannot write {}", mark.display()))
}

/// Waits until no other suite or command writes to this folder. The lock is a file beside it.
fn locked(folder: &Path) -> anyhow::Result<std::fs::File> {
    let parent = folder.parent().expect("the folder lies below `target`");
    std::fs::create_dir_all(parent).with_context(|| format!("cannot make {}", parent.display()))?;
    let lock = std::fs::File::create(folder.with_added_extension("lock"))?;
    lock.lock().with_context(|| format!("cannot lock {}", folder.display()))?;
    Ok(lock)
}

/// The real etcd, newest release of 3.7.
pub(crate) fn etcd(root: &Path) -> anyhow::Result<PathBuf> {
    go(root, &ETCD)
}

/// The folder with the programs in Go: `etcdctl-3.5`, `etcdctl-3.7`, `watchers-3.5.0`, `watchers-3.7`, `franz`.
pub(crate) fn go_clients(root: &Path) -> anyhow::Result<PathBuf> {
    for program in &GO_CLIENTS {
        go(root, program)?;
    }
    Ok(folder(root).join("programs"))
}

/// Builds a program. The Go tool knows whether there is anything to do.
fn go(root: &Path, program: &GoProgram) -> anyhow::Result<PathBuf> {
    let GoProgram { name, module, version, source } = program;
    let output = folder(root).join("programs").join(name);
    let _lock = locked(&output)?;
    say(&format!("  building {name} of {module} {version}"));
    let mut build = go_tool(root);
    build.args(["build", "-mod=mod", "-o"]).arg(&output).arg(source.map_or(*module, |_| "."));
    must_succeed(build.current_dir(go_module(root, program)?))?;
    Ok(output)
}

/// A module that requires the pinned version, with a copy of our source.
fn go_module(root: &Path, program: &GoProgram) -> anyhow::Result<PathBuf> {
    let GoProgram { name, module, version, source } = program;
    let scratch = folder(root).join(name);
    let manifest = format!("module scratch\n\ngo 1.21\n\nrequire {module} {version}\n");
    install_once(&scratch, &manifest, || Ok(std::fs::write(scratch.join("go.mod"), &manifest)?))?;
    if let Some(source) = source {
        for entry in std::fs::read_dir(root.join(SCRIPTS).join(source))? {
            let entry = entry?;
            if entry.path().extension().is_some_and(|extension| extension == "go") {
                std::fs::copy(entry.path(), scratch.join(entry.file_name()))?;
            }
        }
    }
    Ok(scratch)
}

/// The Go tool, with its caches below `target/tools`.
fn go_tool(root: &Path) -> Command {
    let folder = folder(root);
    let mut go = Command::new("go");
    go.env("GOFLAGS", "-modcacherw -buildvcs=false").env("CGO_ENABLED", "0");
    // The compiler then collects its garbage less often.
    go.env("GOGC", "400");
    go.env("GOMODCACHE", folder.join("modules")).env("GOCACHE", folder.join("cache"));
    go
}

/// The class path of ZooKeeper and Curator.
pub(crate) fn jars(root: &Path) -> anyhow::Result<String> {
    Ok(format!("{}/*", copied(&folder(root).join("java"), &JARS)?.display()))
}

/// The class paths of old ZooKeepers, separated by colons.
pub(crate) fn old_zookeepers(root: &Path) -> anyhow::Result<String> {
    Ok(OLD_ZOOKEEPERS.iter().map(|jar| class_path(root, jar)).collect::<anyhow::Result<Vec<_>>>()?.join(":"))
}

/// Runs `go vet` on a folder of the repository. Its modules are those that are pinned for it here, or those of its `go.mod`.
pub(crate) fn vet(root: &Path, package: &Path) -> anyhow::Result<()> {
    let mut pinned =
        GO_CLIENTS.iter().chain(&ROCKETMQ_GO).chain([&nacos::GO]).chain(redis::GO.iter().map(|(_, go)| go));
    let mut vet = go_tool(root);
    match pinned.find(|program| program.source.is_some_and(|source| package == Path::new(SCRIPTS).join(source))) {
        Some(program) => vet.args(["vet", GO_UNOPTIMISED, "-mod=mod"]).current_dir(go_module(root, program)?),
        None => vet.args(["vet", GO_UNOPTIMISED]).current_dir(root.join(package)),
    };
    must_succeed(&mut vet).with_context(|| format!("go vet failed in {}", package.display()))
}

/// The folder with the jars of RocketMQ.
pub(crate) fn rocketmq_servers(root: &Path) -> anyhow::Result<PathBuf> {
    copied(&folder(root).join("rocketmq"), &ROCKETMQ_SERVERS)
}

/// The class paths of RocketMQ's proxy, old broker and further clients, by their variables. Its Go clients join [`go_clients`].
pub(crate) fn rocketmq(root: &Path) -> anyhow::Result<Vec<(&'static str, String)>> {
    for program in &ROCKETMQ_GO {
        go(root, program)?;
    }
    ROCKETMQ.iter().map(|(variable, jar)| Ok((*variable, class_path(root, jar)?))).collect()
}

/// The class path of one jar with all that it needs.
pub(crate) fn class_path(root: &Path, jar: &Jar) -> anyhow::Result<String> {
    let (_, name, version) = jar;
    Ok(format!("{}/*", copied(&folder(root).join(format!("{name}-{version}")), &[*jar])?.display()))
}

/// The folder with the jars of Kafka.
pub(crate) fn kafka(root: &Path) -> anyhow::Result<PathBuf> {
    copied(&folder(root).join("kafka"), &KAFKA)
}

/// The same of Kafka 3.9.
pub(crate) fn kafka_3(root: &Path) -> anyhow::Result<PathBuf> {
    copied(&folder(root).join("kafka-3"), &KAFKA_3)
}

/// The same of the oldest release of Kafka 4.
pub(crate) fn kafka_oldest(root: &Path) -> anyhow::Result<PathBuf> {
    copied(&folder(root).join("kafka-oldest"), &KAFKA_OLDEST)
}

/// The class path of the real Eureka server.
pub(crate) fn eureka_server(root: &Path) -> anyhow::Result<PathBuf> {
    Ok(copied(&folder(root).join("eureka-server"), &EUREKA_SERVER)?.join("*"))
}

/// Ruff, the linter of Python.
pub(crate) fn ruff(root: &Path) -> anyhow::Result<PathBuf> {
    Ok(python_with(root, RUFF)?.with_file_name("ruff"))
}

/// Mypy, the type checker of Python.
pub(crate) fn mypy(root: &Path) -> anyhow::Result<PathBuf> {
    Ok(python_with(root, MYPY)?.with_file_name("mypy"))
}

/// The Python interpreter with librdkafka.
pub(crate) fn librdkafka(root: &Path) -> anyhow::Result<PathBuf> {
    python_with(root, LIBRDKAFKA)
}

/// The folder with these jars and all that they need.
fn copied(folder: &Path, wanted: &[(&str, &str, &str)]) -> anyhow::Result<PathBuf> {
    let jars = folder.join("jars");
    install_once(folder, &format!("{wanted:?}"), || {
        std::fs::write(folder.join("pom.xml"), project(wanted))?;
        let output = format!("-DoutputDirectory={}", jars.display());
        must_succeed(maven(folder).arg("dependency:copy-dependencies").arg(output))
    })?;
    Ok(jars)
}

/// Maven in the folder of a project, with its downloads there too.
fn maven(project: &Path) -> Command {
    let mut maven = Command::new("mvn");
    maven.args(["-q", "-B"]).current_dir(project);
    maven.arg(format!("-Dmaven.repo.local={}", project.join("repository").display()));
    // Maven ends before the optimising compiler of the JVM pays.
    maven.env("MAVEN_OPTS", format!("-XX:TieredStopAtLevel=1 {}", std::env::var("MAVEN_OPTS").unwrap_or_default()));
    maven
}

/// A Maven project that depends on these jars. Each ` !GROUP:NAME` behind a version excludes a dependency.
fn project(wanted: &[(&str, &str, &str)]) -> String {
    let exclusion = |(group, name): (&str, &str)| {
        format!("<exclusion><groupId>{group}</groupId><artifactId>{name}</artifactId></exclusion>")
    };
    let dependency = |(group, name, version): &(&str, &str, &str)| {
        let (version, excluded) = version.split_once(" !").unwrap_or((version, ""));
        let exclusions: String = excluded.split(" !").filter_map(|jar| jar.split_once(':')).map(exclusion).collect();
        let (name, classifier) = name.split_once(':').unwrap_or((name, ""));
        format!(
            "<dependency><groupId>{group}</groupId><artifactId>{name}</artifactId><version>{version}</version>\
             <classifier>{classifier}</classifier><exclusions>{exclusions}</exclusions></dependency>\n"
        )
    };
    format!(
        "<project xmlns=\"http://maven.apache.org/POM/4.0.0\"><modelVersion>4.0.0</modelVersion>\n\
         <groupId>scratch</groupId><artifactId>scratch</artifactId><version>1</version>\n\
         <dependencies>\n{}</dependencies></project>\n",
        wanted.iter().map(dependency).collect::<String>()
    )
}

/// The program of SeaweedFS, a server of S3.
pub(crate) fn seaweedfs(root: &Path) -> anyhow::Result<PathBuf> {
    Ok(conda(&folder(root).join("seaweedfs"), &["seaweedfs=4.18"])?.join("weed"))
}

/// The folder with Helm 3, or else with Helm 4.
pub(crate) fn helm(root: &Path, version: u8) -> anyhow::Result<PathBuf> {
    let package = if version == 3 { "kubernetes-helm=3.19.0" } else { "kubernetes-helm=4.2.0" };
    conda(&folder(root).join(format!("helm{version}")), &[package])
}

/// The linter of the forge's workflows.
pub(crate) fn actionlint(root: &Path) -> anyhow::Result<PathBuf> {
    Ok(conda(&folder(root).join("actionlint"), &["actionlint=1.7.12"])?.join("actionlint"))
}

/// A compiler with the standard library for macOS.
pub(crate) fn rustc_for_macos(root: &Path) -> anyhow::Result<PathBuf> {
    Ok(conda(&folder(root).join("rust-macos"), &["rust=1.96.0", "rust-std-aarch64-apple-darwin=1.96.0"])?.join("rustc"))
}

/// The builder of the manual's site.
pub(crate) fn mdbook(root: &Path) -> anyhow::Result<PathBuf> {
    Ok(conda(&folder(root).join("mdbook"), &["mdbook=0.5.2"])?.join("mdbook"))
}

/// The folder of Mermaid (MIT), which draws the diagrams of the manual's site. This build has no dependencies.
pub(crate) fn mermaid(root: &Path) -> anyhow::Result<PathBuf> {
    let folder = folder(root).join("mermaid");
    npm(&folder, &["@mermaid-js/tiny@12.4.0"])?;
    Ok(folder.join("node_modules/@mermaid-js/tiny"))
}

/// The program that merges the counts of a training. Their format belongs to one version of LLVM, so the compiler chooses it.
pub(crate) fn llvm_profdata(root: &Path, version: &str) -> anyhow::Result<PathBuf> {
    Ok(conda(&folder(root).join("llvm-tools"), &[&format!("llvm-tools={version}")])?.join("llvm-profdata"))
}

/// Installs these packages of conda-forge in a folder, and returns the folder with their programs.
fn conda(folder: &Path, packages: &[&str]) -> anyhow::Result<PathBuf> {
    install_once(folder, &packages.join(" "), || {
        // micromamba makes the folder itself.
        std::fs::remove_dir(folder)?;
        let mut install = Command::new("micromamba");
        install.env("MAMBA_ROOT_PREFIX", folder.with_file_name("conda.cache")).env("MAMBA_REGISTER_ENVS", "false");
        install.args(["create", "-q", "-y", "-c", "conda-forge", "-p"]).arg(folder);
        must_succeed(install.args(packages))
            .with_context(|| format!("micromamba is needed for {}", packages.join(" and ")))
    })?;
    Ok(folder.join("bin"))
}

/// The folder with Node's client of etcd and our script. Node.js and npm are those on the `PATH`.
pub(crate) fn node_etcd(root: &Path) -> anyhow::Result<PathBuf> {
    let folder = folder(root).join("node-etcd");
    npm(&folder, &NODE_ETCD)?;
    std::fs::copy(root.join(SCRIPTS).join("node/many_calls.mjs"), folder.join("many_calls.mjs"))?;
    Ok(folder)
}

/// The folder with ESLint and TypeScript.
pub(crate) fn node_linters(root: &Path) -> anyhow::Result<PathBuf> {
    let folder = folder(root).join("node-linters");
    npm(&folder, &NODE_LINTERS)?;
    Ok(folder)
}

/// The script of axe-core (MPL-2.0), which checks the accessibility of the console's pages. It is no part of the program.
pub(crate) fn axe(root: &Path) -> anyhow::Result<PathBuf> {
    let folder = folder(root).join("axe");
    npm(&folder, &["axe-core@4.10.3"])?;
    Ok(folder.join("node_modules/axe-core/axe.min.js"))
}

/// Installs these packages of npm in a folder.
pub(crate) fn npm(folder: &Path, packages: &[&str]) -> anyhow::Result<()> {
    install_once(folder, &packages.join(" "), || {
        std::fs::write(folder.join("package.json"), "{}")?;
        let mut install = Command::new("npm");
        install.args(["install", "--save-exact", "--ignore-scripts", "--no-audit", "--no-fund", "--cache"]);
        install.arg(folder.with_file_name("npm.cache")).args(packages).current_dir(folder);
        must_succeed(&mut install).context("Node.js 18.18 or newer and npm are needed")
    })
}

/// The program h2spec.
pub(crate) fn h2spec(root: &Path) -> anyhow::Result<PathBuf> {
    let scratch = folder(root).join("h2spec");
    let manifest = format!("module scratch\n\ngo 1.21\n\nrequire (\n{}\n)\n", H2SPEC.join("\n"));
    install_once(&scratch, &manifest, || {
        std::fs::write(scratch.join("go.mod"), &manifest)?;
        let build = ["build", "-mod=mod", "github.com/summerwind/h2spec/cmd/h2spec"];
        must_succeed(go_tool(root).args(build).current_dir(&scratch))
    })?;
    Ok(scratch.join("h2spec"))
}

/// The Python interpreter with ClickHouse's server as a library, and the launcher of Debian's whole server.
pub(crate) fn clickhouse(root: &Path) -> anyhow::Result<[PathBuf; 2]> {
    debian::CLICKHOUSE.unpack(root)?;
    Ok([python_in(root, "chdb", CLICKHOUSE)?, folder(root).join("bin/clickhouse-server")])
}

/// The Python interpreters with each version of kazoo, separated by colons.
pub(crate) fn kazoo(root: &Path) -> anyhow::Result<String> {
    let mut interpreters = Vec::new();
    for version in KAZOO {
        interpreters.push(python_with(root, version)?.display().to_string());
    }
    Ok(interpreters.join(":"))
}

/// The Python interpreter of an environment with this package. Spaces separate several.
fn python_with(root: &Path, package: &str) -> anyhow::Result<PathBuf> {
    python_in(root, &package.replace("==", "-").replace(' ', "_"), package)
}

/// The same in a folder of this name.
fn python_in(root: &Path, name: &str, packages: &str) -> anyhow::Result<PathBuf> {
    let folder = folder(root).join(name);
    let python = folder.join("bin/python");
    install_once(&folder, packages, || {
        must_succeed(Command::new("python3").args(["-m", "venv"]).arg(&folder))?;
        let pip = ["-m", "pip", "install", "-q", "--disable-pip-version-check", "--no-compile", "--no-cache-dir"];
        must_succeed(Command::new(&python).args(pip).args(packages.split(' ')))
    })?;
    Ok(python)
}
