//! The servers and clients that the tests of `conclave-e2e` and the long runs find by their paths below `target/tools`.

use std::path::Path;

use super::{GO_UNOPTIMISED, SCRIPTS, debian, folder, go_tool, nacos, placement, python_in, tutorials};
use crate::long::must_succeed;
use crate::old_server;

/// The clients of ZooKeeper and etcd that most Python programs use. The code that etcd3 brings needs the protobuf of its time, and
/// its locks need the tenacity of its time.
const PYTHON_CLIENTS: &str =
    "kazoo==2.10.0 etcd3==0.12.0 grpcio==1.85.1 protobuf==3.20.3 tenacity==6.3.1 etcd3gw==2.7.0";

/// Our programs with Debian's Go clients: folders of [`SCRIPTS`].
const GO_PROGRAMS: [&str; 3] = ["concurrency", "recipes", "zookeeper"];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Tool {
    Chromium,
    /// etcd and etcdctl.
    Etcd,
    /// The server of Spring Cloud Netflix.
    Eureka,
    /// Our programs with the Go clients of etcd and ZooKeeper.
    GoClients,
    /// The workers of placement in Go.
    GoWorkers,
    Haproxy,
    Helm,
    Kafka,
    Kerberos,
    /// Conclave's server of this commit.
    OldServer(&'static str),
    Postgresql,
    /// The Python clients of etcd, ZooKeeper and Nacos.
    Python,
    Redis,
    /// Our program with etcd's robustness suite.
    Robustness,
    RocketMq,
    SeaweedFs,
    /// The Python clients of the tutorials.
    TutorialClients,
    /// The jar of the tutorial's Spring service.
    TutorialService,
    /// curl, ip, jq, nft, openssl, pgrep and strace.
    Utilities,
    /// The server, zkCli.sh, the C client and Curator.
    ZooKeeper,
}

impl Tool {
    /// The programs that the machine must have, to install and run the tool.
    pub(crate) fn programs(self) -> &'static [&'static str] {
        match self {
            Tool::GoClients => &["apt-get", "go"],
            Tool::GoWorkers | Tool::Robustness => &["go"],
            Tool::Helm | Tool::SeaweedFs => &["micromamba"],
            Tool::Eureka | Tool::Kafka | Tool::RocketMq | Tool::TutorialService => &["javac", "mvn"],
            Tool::OldServer(_) => &["git", "tar"],
            Tool::Python | Tool::TutorialClients => &["python3"],
            Tool::ZooKeeper => &["apt-get", "javac"],
            Tool::Chromium
            | Tool::Etcd
            | Tool::Haproxy
            | Tool::Kerberos
            | Tool::Postgresql
            | Tool::Redis
            | Tool::Utilities => &["apt-get"],
        }
    }

    /// Installs the tool if it is missing.
    pub(crate) fn install(self, root: &Path) -> anyhow::Result<()> {
        match self {
            Tool::Chromium => debian::CHROMIUM.unpack(root).map(drop),
            Tool::Etcd => debian::ETCD.unpack(root).map(drop),
            Tool::Eureka => super::eureka_server(root).map(drop),
            Tool::GoClients => build_go_clients(root),
            Tool::GoWorkers => placement::build_go_workers(root),
            Tool::Haproxy => debian::HAPROXY.unpack(root).map(drop),
            Tool::Helm => [3, 4].into_iter().try_for_each(|version| super::helm(root, version).map(drop)),
            Tool::Kafka => super::kafka(root).map(drop),
            Tool::Kerberos => debian::KERBEROS.unpack(root).map(drop),
            Tool::OldServer(commit) => old_server::built(root, commit, "dev").map(drop),
            Tool::Postgresql => debian::POSTGRESQL.unpack(root).map(drop),
            Tool::Python => python_in(root, "python", PYTHON_CLIENTS).and_then(|_| nacos::python(root)).map(drop),
            Tool::Redis => debian::REDIS.unpack(root).map(drop),
            Tool::Robustness => build_robustness(root),
            Tool::RocketMq => super::rocketmq_servers(root).map(drop),
            Tool::SeaweedFs => super::seaweedfs(root).map(drop),
            Tool::TutorialClients => tutorials::python(root).map(drop),
            Tool::TutorialService => tutorials::build_spring_service(root),
            Tool::Utilities => debian::utilities(root),
            Tool::ZooKeeper => debian::zookeeper(root),
        }
    }
}

fn build_go_clients(root: &Path) -> anyhow::Result<()> {
    let sources = debian::GO_SOURCES.unpack(root)?.join("usr/share/gocode");
    GO_PROGRAMS.iter().try_for_each(|program| {
        let mut build = go_tool(root);
        build
            .arg("build")
            .args([GO_UNOPTIMISED, "-ldflags=-s -w"])
            .arg("-o")
            .arg(folder(root).join("programs").join(program));
        // Only the unpacked sources count: no modules, and no network.
        build.env("GOPATH", &sources).env("GO111MODULE", "off").env("GOFLAGS", "-buildvcs=false");
        must_succeed(build.current_dir(root.join(SCRIPTS).join(program)))
    })
}

/// Its `go.mod` pins etcd's module.
fn build_robustness(root: &Path) -> anyhow::Result<()> {
    let mut build = go_tool(root);
    build.args(["build", "-o"]).arg(folder(root).join("programs/robustness"));
    must_succeed(build.current_dir(root.join(SCRIPTS).join("robustness")))
}
