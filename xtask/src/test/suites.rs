//! The list of all suites. Within a tier, the long ones stand first, because suites start in this order.

use super::Build::{Benchmarks, Full, LongRuns, Model, OldFolders, Openssl, Plain, Protobuf};
use super::suite::Tier::{Changed, Ci, Long, Quick, Release};
use super::suite::Work::{Clippy, Command, DocumentationTests, Format, Simulation, Tests};
use super::suite::{Suite, Tier};
use crate::old_server::PREVIOUS;
use crate::pinned::Tool::{
    Chromium, Etcd, Eureka, GoClients, GoWorkers, Haproxy, Helm, Kafka, Kerberos, OldServer, Postgresql, Python, Redis,
    Robustness, RocketMq, SeaweedFs, TutorialClients, TutorialService, Utilities, ZooKeeper,
};

/// The programs with which commands install their servers and clients.
const INSTALLERS: &[&str] = &["apt-get", "git", "go", "javac", "micromamba", "mvn", "npm", "python3"];

/// The programs that `cargo xtask package release` and `package try` need.
const PACKAGING: &[&str] = &[
    "dh",
    "docker-compose",
    "dockerd",
    "help2man",
    "java",
    "micromamba",
    "podman",
    "umoci",
    "skopeo",
    "systemd-analyze",
];

/// The programs that `cargo xtask operations` needs.
const OPERATIONS: &[&str] = &["apt-get", "dh", "help2man", "javac", "micromamba", "mvn", "systemctl"];

/// Tests with real clients.
const fn clients(tier: Tier, name: &'static str, prefixes: &'static [&'static str]) -> Suite {
    Suite::new(tier, name, Tests(prefixes)).builds(&[Full])
}

/// A short form of a long run.
const fn short_run(tier: Tier, name: &'static str, command: &'static str) -> Suite {
    Suite::new(tier, name, Command(command)).builds(&[Plain, LongRuns]).programs(INSTALLERS)
}

/// A run on the program of the packages.
const fn packaged(name: &'static str, command: &'static str) -> Suite {
    Suite::new(Release, name, Command(command)).builds(&[LongRuns]).programs(INSTALLERS)
}

/// A long run, with its own build.
const fn long_run(name: &'static str, command: &'static str) -> Suite {
    Suite::new(Long, name, Command(command)).programs(INSTALLERS)
}

pub(crate) static SUITES: &[Suite] = &[
    Suite::new(Quick, "format", Format),
    Suite::new(Quick, "tidy", Command("tidy")),
    Suite::new(Quick, "clippy", Clippy).builds(&[Plain]),
    Suite::new(Quick, "simulation", Simulation(4)),
    Suite::new(Quick, "leader-killed", Tests(&["crates/conclave/tests/integration/kit/failover/"])),
    Suite::new(
        Quick,
        "unit",
        Tests(&[
            "crates/base/",
            "crates/conclave/",
            "crates/core/",
            "crates/formats/",
            "crates/frame/",
            "crates/protocols/",
            "crates/services/",
            "crates/testing/sim/",
            "crates/testing/test-kit/",
            "xtask/",
        ]),
    ),
    // The tier of CI.
    clients(Ci, "clients", &["crates/testing/e2e/"])
        .tools(&[Etcd, ZooKeeper, Python, GoClients, Kafka, RocketMq, Haproxy, Utilities]),
    clients(
        Ci,
        "disk-faults",
        &[
            "crates/testing/e2e/tests/cluster/full_disk/",
            "crates/testing/e2e/tests/cluster/joining/a_hanging_sync",
            "crates/testing/e2e/tests/cluster/why/a_leader_whose_disk_hangs",
        ],
    )
    .tools(&[Etcd, Utilities])
    .with_root(),
    clients(
        Ci,
        "secure-cluster",
        &["crates/testing/e2e/tests/cluster/secure_cluster/", "crates/testing/e2e/tests/cluster/many_clusters/slow/"],
    )
    .tools(&[Etcd, ZooKeeper, Kafka, RocketMq, Redis, Utilities])
    .programs(&["systemctl"])
    .with_root(),
    clients(
        Ci,
        "second-cluster",
        &["crates/testing/e2e/tests/cluster/second_cluster/", "crates/testing/e2e/tests/cluster/name_servers/"],
    )
    .tools(&[Helm, Utilities])
    .with_root(),
    clients(Ci, "strangers", &["crates/testing/e2e/tests/cluster/strangers/"]).tools(&[Etcd, Utilities]).with_root(),
    clients(Ci, "tutorials-short", &[TUTORIAL_TESTS]).tools(&[Etcd, Redis, TutorialClients, Utilities]),
    Suite::new(Ci, "crash-sites", Tests(&["crates/conclave/tests/integration/crash_sites/"])),
    Suite::new(Ci, "slips", Tests(&["crates/conclave/tests/integration/slips/"])),
    Suite::new(Ci, "chart-guards", Tests(&["crates/conclave/tests/integration/kubernetes/"])),
    Suite::new(Ci, "old-folders", Tests(&["crates/conclave/tests/old_folders/"]))
        .builds(&[Full, OldFolders])
        .tools(&[OldServer(PREVIOUS)])
        .programs(&["xz"]),
    Suite::new(Ci, "kit", Tests(&["crates/conclave/tests/integration/kit/"])),
    Suite::new(
        Ci,
        "damaged-files",
        Tests(&[
            "crates/core/node/tests/integration/corruption/",
            "crates/core/log/tests/integration/damage/",
            "crates/core/log/tests/integration/salvage/",
        ]),
    ),
    short_run(Ci, "upgrade-short", "upgrade -- --writes 10 --longest-write 180 --ttl 30").tools(&[OldServer(PREVIOUS)]),
    Suite::new(Ci, "lint", Command("lint")).programs(INSTALLERS),
    Suite::new(Ci, "simulation-10", Simulation(10)),
    Suite::new(Ci, "doc-tests", DocumentationTests).builds(&[Full]),
    Suite::new(Ci, "generated-code", Tests(&["crates/testing/protobuf/"])).builds(&[Protobuf]),
    Suite::new(Ci, "site", Command("manual")).programs(&["micromamba", "npm"]),
    Suite::new(Ci, "openssl", Tests(&["crates/base/tls/tests/openssl/"])).builds(&[Openssl]).tools(&[Utilities]),
    Suite::new(Ci, "s3-unit", Tests(&["crates/frame/backup-store/", "crates/conclave/src/config/backup_place/"]))
        .builds(&[Full]),
    Suite::new(
        Ci,
        "repository",
        Tests(&["xtask/src/lint/", "xtask/src/package/", "xtask/src/test/journal/", "xtask/src/test/shared_build/"]),
    )
    .programs(&["git", "tar"]),
    Suite::new(Ci, "clippy-rest", Clippy).builds(&[Full, OldFolders, LongRuns, Benchmarks, Model, Protobuf, Openssl]),
    // The suites that changed paths choose.
    clients(Changed, "console", &["crates/testing/e2e/tests/cluster/browser/"])
        .tools(&[Chromium, Etcd, Haproxy, Utilities])
        .paths(&[
            "crates/frame/console/",
            "crates/frame/admin/",
            "crates/frame/frontend/src/view/",
            "crates/frame/grpc/",
            "xtask/src/editor.rs",
            "crates/protocols/etcd/",
            "crates/protocols/eureka/",
            "crates/protocols/kafka/",
            "crates/protocols/nacos/",
            "crates/protocols/redis/",
            "crates/protocols/rocketmq/",
            "crates/protocols/sentinel/",
            "crates/protocols/zookeeper/",
            "crates/services/shards/",
            "crates/testing/e2e/tests/cluster/placement",
        ]),
    clients(Changed, "sentinel", &["crates/testing/e2e/tests/cluster/sentinel/"]).tools(&[Redis, Utilities]).paths(&[
        "crates/protocols/sentinel/",
        "crates/frame/resp/",
        "crates/frame/frontend/src/liveness/failure_detector",
    ]),
    Suite::new(
        Changed,
        "sentinel-simulation",
        Tests(&[
            "crates/protocols/sentinel/src/controller/tests/simulation/",
            "crates/protocols/sentinel/src/controller/tests/stories/sample/",
        ]),
    )
    .paths(&["crates/protocols/sentinel/", "crates/frame/frontend/src/liveness/failure_detector"]),
    clients(Changed, "redis", &["crates/testing/e2e/tests/cluster/redis/"]).tools(&[Redis]).paths(&[
        "crates/protocols/redis/",
        "crates/frame/resp/",
        "crates/frame/lua/",
    ]),
    clients(Changed, "placement", &["crates/testing/e2e/tests/cluster/placement/slow/"])
        .tools(&[Etcd, Python, GoWorkers, Postgresql, Utilities])
        .paths(&[
            "crates/services/shards/",
            "crates/frame/placement/",
            "examples/placement/",
            "workers/",
            "crates/testing/e2e/tests/cluster/placement",
            "crates/testing/e2e/tests/cluster/etcd_clients.rs",
        ]),
    clients(
        Changed,
        "imports",
        &[
            "crates/testing/e2e/tests/cluster/live_import/",
            "crates/testing/e2e/tests/cluster/loading/slow/",
            "crates/protocols/zookeeper/src/migration/follow/",
        ],
    )
    .tools(&[Etcd, ZooKeeper, Kafka])
    .paths(&[
        "crates/base/external-sort/",
        "crates/formats/",
        "crates/frame/frontend/src/migration/live/",
        "crates/protocols/etcd/src/migration/",
        "crates/protocols/zookeeper/src/migration/",
        "crates/conclave/src/server/deferred_start.rs",
        "crates/conclave/src/commands/import/",
        "crates/conclave/src/commands/export.rs",
        "crates/conclave/src/commands/common/cluster_client.rs",
        "crates/testing/e2e/tests/cluster/etcd_data.rs",
        STORAGE_TESTS,
    ]),
    clients(Changed, "rehearsals", &["crates/testing/e2e/tests/cluster/rehearsals/"])
        .tools(&[Etcd, Eureka, Kafka, Redis, RocketMq, ZooKeeper])
        .paths(&[
            "crates/frame/frontend/src/migration/live/",
            "crates/protocols/etcd/src/migration/",
            "crates/protocols/eureka/",
            "crates/protocols/kafka/src/migration/",
            "crates/protocols/nacos/src/migration/",
            "crates/protocols/rocketmq/",
            "crates/protocols/sentinel/src/translate/",
            "crates/protocols/zookeeper/src/migration/",
            "crates/conclave/src/commands/import/",
            "crates/conclave/src/commands/common/cluster_client.rs",
        ]),
    clients(
        Changed,
        "backups",
        &[
            "crates/testing/e2e/tests/cluster/s3_backups/",
            "crates/testing/e2e/tests/cluster/backups/a_backup_comes",
            "crates/core/backup/src/archive/tests/faults/",
        ],
    )
    .tools(&[Etcd, SeaweedFs, Utilities])
    .paths(&[
        "crates/core/backup/",
        "crates/frame/backup-store/",
        "crates/conclave/src/config/backup_place.rs",
        "crates/conclave/src/commands/restore.rs",
        "crates/conclave/src/commands/snapshot/",
        "crates/conclave/src/commands/common/backup_file/",
        "crates/conclave/src/commands/common/output_file.rs",
        STORAGE_TESTS,
    ]),
    clients(Changed, "tutorials", &["crates/testing/e2e/tests/cluster/tutorials/java/"])
        .tools(&[Kafka, TutorialService, Utilities])
        .paths(&[
            "docs/tutorials/",
            "examples/tutorials/",
            "crates/frame/registry/",
            "crates/protocols/kafka/",
            "crates/protocols/nacos/",
            TUTORIAL_TESTS,
        ]),
    clients(Changed, "etcd-storm", &["crates/testing/e2e/tests/cluster/storm/"]).paths(&[
        "crates/protocols/etcd/",
        "crates/frame/grpc/",
        "crates/frame/http2/",
        "crates/core/member/",
    ]),
    clients(Changed, "kerberos", &["crates/testing/e2e/tests/cluster/kerberos/"])
        .tools(&[Kerberos, Python, ZooKeeper])
        .paths(&["crates/base/kerberos/", "crates/protocols/zookeeper/"]),
    clients(Changed, "helm", &["crates/testing/e2e/tests/cluster/chart/"]).tools(&[Helm]).paths(&[
        "packaging/helm/",
        "packaging/kubernetes.yaml",
        "crates/conclave/src/commands/kubernetes/",
        "crates/conclave/src/commands/config/",
        "crates/conclave/src/server/keep_quorum.rs",
        "crates/conclave/src/server/peer_status.rs",
        "crates/conclave/src/config/",
    ]),
    Suite::new(
        Changed,
        "drills",
        Tests(&["crates/testing/sim/tests/integration/drill/", "crates/testing/sim/tests/integration/worlds/"]),
    )
    .paths(SIMULATED),
    Suite::new(Changed, "simulation-100", Simulation(100)).paths(SIMULATED),
    Suite::new(Changed, "model", Tests(&["crates/testing/model/"])).builds(&[Model]).paths(&["crates/core/raft/"]),
    Suite::new(Changed, "mutants-scripts", Command("mutants --scripts")).paths(&[
        "crates/core/raft/",
        "xtask/mutants/",
        "xtask/src/mutants/",
    ]),
    Suite::new(Changed, "sanitizer", Command("sanitize")).paths(&["crates/core/state/", "xtask/src/sanitize.rs"]),
    Suite::new(
        Changed,
        "kafka-large",
        Tests(&[
            "crates/protocols/kafka/src/prepare/tests/large/the_largest",
            "crates/protocols/kafka/src/testing/replication/",
        ]),
    )
    .paths(&["crates/protocols/kafka/"]),
    short_run(Changed, "oracle-etcd-short", "oracle etcd --operations 3000 --quiet-seconds 0").paths(&[
        "crates/core/state/",
        "crates/protocols/etcd/",
        "crates/frame/grpc/",
        "crates/frame/http2/",
        ORACLES,
    ]),
    short_run(Changed, "oracle-zookeeper-short", "oracle zookeeper --operations 3000").paths(&[
        "crates/core/state/",
        "crates/protocols/zookeeper/",
        ORACLES,
    ]),
    short_run(Changed, "oracle-kafka-short", "oracle kafka --operations 100")
        .paths(&["crates/protocols/kafka/", ORACLES]),
    short_run(Changed, "oracle-eureka-short", "oracle eureka --cases 3").paths(&[
        "crates/testing/e2e/src/eureka/server.rs",
        "crates/protocols/eureka/",
        "crates/frame/registry/",
        ORACLES,
    ]),
    short_run(Changed, "replay-nacos", "replay nacos").paths(&[
        "crates/protocols/nacos/",
        "crates/frame/registry/",
        "crates/testing/long-runs/src/replay/",
    ]),
    short_run(Changed, "fault-guards", "faults --guards").with_root().alone().paths(&[
        "crates/core/member/",
        "crates/core/node/",
        "crates/core/raft/",
        "crates/frame/frontend/",
        "crates/frame/registry/",
        "crates/protocols/eureka/",
        "crates/protocols/sentinel/",
        "crates/protocols/zookeeper/",
        "crates/testing/long-runs/src/faults/",
    ]),
    short_run(Changed, "footprint-guards", "bench footprint --guards").with_root().paths(&[
        "crates/core/",
        "crates/base/os/",
        "crates/frame/frontend/",
        "crates/protocols/zookeeper/",
        "crates/testing/long-runs/src/bench/footprint/",
    ]),
    // Five brokers use both cores, and would starve a test beside them.
    clients(Changed, "kafka-balance", &["crates/testing/e2e/tests/cluster/kafka_balance/"])
        .tools(&[Kafka])
        .alone()
        .paths(&["crates/protocols/kafka/", "crates/frame/placement/"]),
    // A snapshot is written with low priority, so other tests would starve it.
    clients(Changed, "large-values", &["crates/testing/e2e/tests/cluster/large_values/"]).alone().paths(&[
        "crates/core/",
        "crates/protocols/etcd/",
        "crates/frame/grpc/",
        STORAGE_TESTS,
    ]),
    // The gate of a release.
    packaged("release-install", "package try").programs(PACKAGING).paths(&["docs/install.md"]).with_root(),
    packaged("release-upgrades", "upgrade -- --writes 30 --longest-write 180 --ttl 30"),
    packaged("release-brokers", "clients kafka-newest rocketmq-tools"),
    packaged("release-stores", "clients etcdctl-3.4 etcdctl-3.7 kazoo-newest curator"),
    packaged("release-registries", "clients nacos-java-2.5 nacos-python eureka-spring"),
    packaged("release-redis", "clients sentinel-redis-py sentinel-jedis locks-redisson"),
    packaged("release-oracle-etcd", "oracle etcd --operations 3000 --quiet-seconds 0"),
    packaged("release-oracle-zookeeper", "oracle zookeeper --operations 3000"),
    packaged("release-oracle-eureka", "oracle eureka --cases 3"),
    // It compares the decisions of the same source, without a member.
    packaged("release-oracle-kafka", "oracle kafka --operations 100"),
    packaged("release-replay-nacos", "replay nacos"),
    packaged("release-h2spec", "h2spec"),
    // These keep the timeouts that users have, so nothing runs beside them.
    packaged("release-kubernetes", "kubernetes --without-chart").alone(),
    packaged("release-systems", "systems coredns tree_cache celery").alone(),
    packaged("release-fault-guards", "faults --guards").with_root().alone(),
    packaged("release-robustness", "robustness --rounds 21")
        .tools(&[Robustness, OldServer(PREVIOUS)])
        .with_root()
        .alone(),
    packaged("release-operations", "operations --guards").programs(OPERATIONS).with_root().alone(),
    packaged("release-soak", "soak --minutes 10").with_root().alone(),
    // The long runs.
    long_run("sim", "sim --seeds 1000 --jobs 2").programs(&[]),
    long_run("recovery", "recovery").programs(&[]),
    long_run("stories", "stories").programs(&[]),
    long_run("replay-sentinel", "replay sentinel"),
    long_run("model-check", "model").programs(&[]),
    long_run("mutants", "mutants").programs(&[]),
    long_run("portable", "portable"),
    long_run("example", "example").programs(&["git", "tar"]).tools(&[Utilities]),
    long_run("oracle-etcd", "oracle etcd"),
    long_run("oracle-zookeeper", "oracle zookeeper"),
    long_run("oracle-kafka", "oracle kafka"),
    long_run("oracle-eureka", "oracle eureka"),
    long_run("h2spec", "h2spec"),
    long_run("upgrade", "upgrade"),
    long_run("all-clients", "clients"),
    long_run("kubernetes", "kubernetes --without-chart"),
    long_run("kubernetes-newest", "kubernetes --newest"),
    long_run("kubernetes-lists", "kubernetes --lists 100000"),
    long_run("robustness", "robustness --rounds 200").with_root(),
    long_run("clickhouse", "clickhouse"),
    long_run("systems", "systems"),
    long_run("systems-small", "systems --memory 1GiB"),
    long_run("screenshots", "screenshots"),
    // Its pods get the machine's own curl.
    long_run("chart", "chart").programs(&["apt-get", "curl", "micromamba", "openssl"]).with_root(),
    long_run("faults-etcd", "faults etcd").with_root(),
    long_run("faults-zookeeper", "faults zookeeper").with_root(),
    long_run("faults-kafka", "faults kafka").with_root(),
    long_run("faults-rocketmq", "faults rocketmq").with_root(),
    long_run("faults-nacos", "faults nacos").with_root(),
    long_run("faults-eureka", "faults eureka").with_root(),
    long_run("faults-sentinel", "faults sentinel").with_root(),
    long_run("faults-restarts", "faults restarts"),
    long_run("faults-redis", "faults redis").with_root(),
    long_run("faults-postgresql", "faults postgresql").with_root(),
    long_run("operations", "operations").programs(OPERATIONS).with_root(),
    long_run("soak", "soak").with_root(),
    long_run("soak-state", "soak state").programs(&[]),
    long_run("storm-etcd", "storm etcd"),
    long_run("storm-zookeeper", "storm zookeeper"),
    long_run("storm-kafka", "storm kafka"),
    long_run("neighbours-memory", "bench neighbours memory"),
    long_run("cargo-install", "package try --git").with_root(),
    long_run("training", "package train"),
];

/// The code that the simulator runs.
const SIMULATED: &[&str] = &[
    "crates/base/plumbing/src/random.rs",
    "crates/core/raft/",
    "crates/core/log/",
    "crates/core/state/",
    "crates/core/member/",
    "crates/core/node/",
    "crates/testing/sim/",
];

/// Other tests use the helpers of this file.
const STORAGE_TESTS: &str = "crates/testing/e2e/tests/cluster/storage.rs";

const TUTORIAL_TESTS: &str = "crates/testing/e2e/tests/cluster/tutorials/";

const ORACLES: &str = "crates/testing/long-runs/src/oracle/";

/// Prefixes of the files that any test may depend on. Their change chooses all suites of the tier `Changed`.
pub(super) const COMMON_PATHS: &[&str] = &[
    ".cargo/",
    "Cargo.",
    "crates/base/workspace-hack/",
    "crates/testing/e2e/Cargo.toml",
    "crates/testing/e2e/build.rs",
    "crates/testing/e2e/scripts/",
    "crates/testing/e2e/src/",
    "crates/testing/test-kit/",
    "crates/testing/long-runs/Cargo.toml",
    "crates/testing/long-runs/src/command_line.rs",
    "crates/testing/long-runs/src/main.rs",
    "crates/testing/long-runs/src/wait.rs",
    "xtask/src/long.rs",
    "xtask/src/pinned",
    "xtask/src/seed.rs",
];

/// Prefixes of the files for which `.ci/run` is enough, unless a suite lists them.
pub(super) const CI_PATHS: &[&str] = &[
    ".dockerignore",
    ".ci/",
    ".github/",
    ".git-blame-ignore-revs",
    ".gitignore",
    "ARCHITECTURE.md",
    "CHANGELOG.md",
    "CONTRIBUTING.md",
    "LICENSE",
    "README",
    "SECURITY.md",
    "STYLE.md",
    "bench/",
    "clippy.toml",
    "crates/base/plumbing/",
    "crates/base/reload/",
    "crates/base/tls/",
    "contributing/",
    "crates/conclave/",
    "crates/frame/settings/",
    "crates/protocols/example-protocol/",
    "crates/testing/e2e/tests/",
    "crates/testing/long-runs/",
    "crates/testing/protobuf/",
    "deny.toml",
    "docs/",
    "packaging/",
    "rustfmt.toml",
    "systems/",
    "xtask/",
];

/// The commands of `cargo xtask` that belong to no suite: they run the suites, write files of the repository, or measure.
pub(crate) const NO_SUITES: &[&str] = &["test", "release", "long-runs", "editor", "bench", "compare", "failover"];
