//! The list of all suites. Among those of a tier, the long ones stand first, because suites start in this order.

use super::Build::{Benchmarks, Full, LongRuns, Model, OldFolders, Openssl, Plain, Protobuf};
use super::suite::Tier::{Ci, Quick, Release};
use super::suite::Work::{Clippy, Command, DocumentationTests, Format, Simulation, Tests};
use super::suite::{Suite, Work};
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

const fn quick(name: &'static str, work: Work) -> Suite {
    Suite::new(name).short(Quick, work)
}

const fn ci(name: &'static str, work: Work) -> Suite {
    Suite::new(name).short(Ci, work)
}

/// A suite with only a full form.
const fn long(name: &'static str, work: Work) -> Suite {
    Suite::new(name).full(work)
}

/// Tests with real clients.
const fn clients(name: &'static str, prefixes: &'static [&'static str]) -> Suite {
    ci(name, Tests(prefixes)).builds(&[Full])
}

/// Tests with real clients for which CI has no time.
const fn slow_clients(name: &'static str, prefixes: &'static [&'static str]) -> Suite {
    long(name, Tests(prefixes)).builds(&[Full])
}

/// A suite of commands that start members.
const fn members(name: &'static str) -> Suite {
    Suite::new(name).builds(&[Plain, LongRuns]).programs(INSTALLERS).takes_package(true)
}

/// The same with a short form for the gate.
const fn gated(name: &'static str, short: &'static str) -> Suite {
    members(name).short(Release, Command(short))
}

/// The same for a command that is short enough to be both forms.
const fn whole(name: &'static str, command: &'static str) -> Suite {
    gated(name, command).full(Command(command))
}

/// A command that starts members, and has only a full form.
const fn long_run(name: &'static str, command: &'static str) -> Suite {
    members(name).full(Command(command))
}

pub(crate) static SUITES: &[Suite] = &[
    // It has the first turn, because the package of the later ones is built with its counts.
    long("training", Command("package train")).programs(INSTALLERS),
    // The quick tier.
    quick("format", Format),
    quick("tidy", Command("tidy")),
    quick("clippy", Clippy).builds(&[Plain]),
    quick("simulation", Simulation(4)).short(Ci, Simulation(10)).full(Command("sim --seeds 700 --jobs 2")),
    quick("leader-killed", Tests(&["crates/conclave/tests/integration/kit/failover/"])),
    quick(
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
    clients("clients", &["crates/testing/e2e/"])
        .tools(&[Etcd, ZooKeeper, Python, GoClients, Kafka, RocketMq, Haproxy, Utilities]),
    clients(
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
        "secure-cluster",
        &["crates/testing/e2e/tests/cluster/secure_cluster/", "crates/testing/e2e/tests/cluster/many_clusters/slow/"],
    )
    .tools(&[Etcd, ZooKeeper, Kafka, RocketMq, Redis, Utilities])
    .programs(&["systemctl"])
    .with_root(),
    clients(
        "second-cluster",
        &["crates/testing/e2e/tests/cluster/second_cluster/", "crates/testing/e2e/tests/cluster/name_servers/"],
    )
    .tools(&[Helm, Utilities])
    .with_root(),
    clients("strangers", &["crates/testing/e2e/tests/cluster/strangers/"]).tools(&[Etcd, Utilities]).with_root(),
    clients("tutorials-short", &["crates/testing/e2e/tests/cluster/tutorials/"]).tools(&[
        Etcd,
        Redis,
        TutorialClients,
        Utilities,
    ]),
    ci("crash-sites", Tests(&["crates/conclave/tests/integration/crash_sites/"])),
    ci("slips", Tests(&["crates/conclave/tests/integration/slips/"])),
    ci("chart-guards", Tests(&["crates/conclave/tests/integration/kubernetes/"])),
    ci("old-folders", Tests(&["crates/conclave/tests/old_folders/"]))
        .builds(&[Full, OldFolders])
        .tools(&[OldServer(PREVIOUS)])
        .programs(&["xz"]),
    ci("kit", Tests(&["crates/conclave/tests/integration/kit/"])),
    ci(
        "damaged-files",
        Tests(&[
            "crates/core/node/tests/integration/corruption/",
            "crates/core/log/tests/integration/damage/",
            "crates/core/log/tests/integration/salvage/",
        ]),
    ),
    gated("upgrade", "upgrade -- --writes 30 --longest-write 180 --ttl 30")
        .short(Ci, Command("upgrade -- --writes 10 --longest-write 180 --ttl 30"))
        .full(Command("upgrade"))
        .tools(&[OldServer(PREVIOUS)]),
    ci("lint", Command("lint")).programs(INSTALLERS),
    ci("doc-tests", DocumentationTests).builds(&[Full]),
    ci("generated-code", Tests(&["crates/testing/protobuf/"])).builds(&[Protobuf]),
    ci("site", Command("manual")).programs(&["micromamba", "npm"]),
    ci("openssl", Tests(&["crates/base/tls/tests/openssl/"])).builds(&[Openssl]).tools(&[Utilities]),
    ci("s3-unit", Tests(&["crates/frame/backup-store/", "crates/conclave/src/config/backup_place/"])).builds(&[Full]),
    ci(
        "repository",
        Tests(&["xtask/src/lint/", "xtask/src/package/", "xtask/src/test/journal/", "xtask/src/test/shared_build/"]),
    )
    .programs(&["git", "tar"]),
    ci("clippy-rest", Clippy).builds(&[Full, OldFolders, LongRuns, Benchmarks, Model, Protobuf, Openssl]),
    // Tests that only take turns, or run by name.
    slow_clients("console", &["crates/testing/e2e/tests/cluster/browser/"])
        .tools(&[Chromium, Etcd, Haproxy, Utilities]),
    slow_clients("sentinel", &["crates/testing/e2e/tests/cluster/sentinel/"]).tools(&[Redis, Utilities]),
    long(
        "sentinel-simulation",
        Tests(&[
            "crates/protocols/sentinel/src/controller/tests/simulation/",
            "crates/protocols/sentinel/src/controller/tests/stories/sample/",
        ]),
    ),
    slow_clients("redis", &["crates/testing/e2e/tests/cluster/redis/"]).tools(&[Redis]),
    slow_clients("placement", &["crates/testing/e2e/tests/cluster/placement/slow/"])
        .tools(&[Etcd, Python, GoWorkers, Postgresql, Utilities]),
    slow_clients(
        "imports",
        &[
            "crates/testing/e2e/tests/cluster/live_import/",
            "crates/testing/e2e/tests/cluster/loading/slow/",
            "crates/protocols/zookeeper/src/migration/follow/",
        ],
    )
    .tools(&[Etcd, ZooKeeper, Kafka]),
    slow_clients("rehearsals", &["crates/testing/e2e/tests/cluster/rehearsals/"])
        .tools(&[Etcd, Eureka, Kafka, Redis, RocketMq, ZooKeeper]),
    slow_clients(
        "backups",
        &[
            "crates/testing/e2e/tests/cluster/s3_backups/",
            "crates/testing/e2e/tests/cluster/backups/a_backup_comes",
            "crates/core/backup/src/archive/tests/faults/",
        ],
    )
    .tools(&[Etcd, SeaweedFs, Utilities]),
    slow_clients("tutorials", &["crates/testing/e2e/tests/cluster/tutorials/java/"]).tools(&[
        Kafka,
        TutorialService,
        Utilities,
    ]),
    slow_clients("etcd-storm", &["crates/testing/e2e/tests/cluster/storm/"]),
    slow_clients("kerberos", &["crates/testing/e2e/tests/cluster/kerberos/"]).tools(&[Kerberos, Python, ZooKeeper]),
    slow_clients("helm", &["crates/testing/e2e/tests/cluster/chart/"]).tools(&[Helm]),
    long(
        "drills",
        Tests(&["crates/testing/sim/tests/integration/drill/", "crates/testing/sim/tests/integration/worlds/"]),
    ),
    long("model", Tests(&["crates/testing/model/"])).builds(&[Model]),
    long("sanitizer", Command("sanitize")),
    long(
        "kafka-large",
        Tests(&[
            "crates/protocols/kafka/src/prepare/tests/large/the_largest",
            "crates/protocols/kafka/src/testing/replication/",
        ]),
    ),
    // Five brokers use both cores, and would starve a test beside them.
    slow_clients("kafka-balance", &["crates/testing/e2e/tests/cluster/kafka_balance/"]).tools(&[Kafka]).alone(),
    // A snapshot is written with low priority, so other tests would starve it.
    slow_clients("large-values", &["crates/testing/e2e/tests/cluster/large_values/"]).alone(),
    // The gate of a release.
    gated("install", "package try").programs(PACKAGING).pages(&["docs/install.md"]).with_root(),
    gated("brokers", "clients kafka-newest rocketmq-tools").parts(&[
        (
            "brokers-kafka",
            "clients kafka-3.9 kafka-oldest kafka-newest kafka-upgrade kafka-move kafka-move-newest \
             kafka-combined kafka-static kafka-rolling kafka-rolling-3.9",
        ),
        (
            "brokers-rocketmq",
            "clients rocketmq-move rocketmq-move-bare rocketmq-move-live rocketmq-tools rocketmq-4.9 \
             rocketmq-proxy rocketmq-go rocketmq-dledger rocketmq-split",
        ),
    ]),
    gated("stores", "clients etcdctl-3.4 etcdctl-3.7 kazoo-newest curator").full(Command(
        "clients watches-3.5.0 watches-3.7 etcdctl-3.4 etcdctl-3.5 etcdctl-3.7 grpc-js-1.12 kazoo-oldest \
             kazoo-newest curator data-3.4 data-3.5 data-3.9 follow-3.4 follow-3.5 follow-3.9",
    )),
    gated("registries", "clients nacos-java-2.5 nacos-python eureka-spring").parts(&[
        (
            "registries-nacos",
            "clients nacos-java-1.4 nacos-java-2.2 nacos-java-2.5 nacos-java-3.2 nacos-features nacos-go \
             nacos-python nacos-rust nacos-node nacos-spring nacos-dubbo nacos-no-quorum nacos-move \
             nacos-move-large nacos-switch",
        ),
        (
            "registries-eureka",
            "clients eureka-spring eureka-spring-2.2 eureka-python eureka-node eureka-prometheus eureka-cross \
             eureka-move",
        ),
    ]),
    gated("redis-clients", "clients sentinel-redis-py sentinel-jedis locks-redisson").full(Command(
        "clients sentinel-redis-py sentinel-ioredis sentinel-go-redis sentinel-jedis sentinel-lettuce \
             sentinel-redisson locks-redisson locks-redisson-objects locks-redis-py locks-python-libraries \
             locks-redsync locks-node-redlock locks-node-redlock-4 locks-shedlock locks-spring",
    )),
    gated("oracle-etcd", "oracle etcd --operations 3000 --quiet-seconds 0").full(Command("oracle etcd")),
    gated("oracle-zookeeper", "oracle zookeeper --operations 3000").full(Command("oracle zookeeper")),
    gated("oracle-eureka", "oracle eureka --cases 3").full(Command("oracle eureka")),
    // It compares the decisions of the same source, without a member.
    gated("oracle-kafka", "oracle kafka --operations 100").full(Command("oracle kafka")).takes_package(false),
    whole("replay-nacos", "replay nacos"),
    whole("h2spec", "h2spec"),
    // These keep the timeouts that users have, so nothing runs beside them.
    whole("kubernetes", "kubernetes --without-chart").alone(),
    gated("systems", "systems coredns tree_cache celery")
        .parts(&[
            ("systems-1", "systems --part 1/3"),
            ("systems-2", "systems --part 2/3"),
            ("systems-3", "systems --part 3/3"),
            ("systems-small-1", "systems --part 1/3 --memory 1GiB"),
            ("systems-small-2", "systems --part 2/3 --memory 1GiB"),
            ("systems-small-3", "systems --part 3/3 --memory 1GiB"),
        ])
        .alone(),
    gated("faults", "faults --guards")
        .parts(&[
            ("faults-etcd", "faults etcd"),
            ("faults-zookeeper", "faults zookeeper"),
            ("faults-kafka", "faults kafka"),
            ("faults-rocketmq", "faults rocketmq"),
            ("faults-nacos", "faults nacos"),
            ("faults-eureka", "faults eureka"),
            ("faults-sentinel", "faults sentinel"),
            ("faults-redis", "faults redis"),
            ("faults-postgresql", "faults postgresql"),
        ])
        // The jump of the clock cannot reach a static program.
        .takes_package(false)
        .with_root()
        .alone(),
    gated("robustness", "robustness --rounds 21")
        .full(Command("robustness --rounds 200"))
        .tools(&[Robustness, OldServer(PREVIOUS)])
        .with_root()
        .alone(),
    // Its full form builds the Debian package itself.
    gated("operations", "operations --guards")
        .full(Command("operations"))
        .takes_package(false)
        .programs(OPERATIONS)
        .with_root()
        .alone(),
    // It draws the jump of the clock too.
    gated("soak", "soak --minutes 10").full(Command("soak --minutes 40")).takes_package(false).with_root().alone(),
    // Commands that only take turns, or run by name.
    long("recovery", Command("recovery")),
    long("stories", Command("stories")),
    long("model-check", Command("model")),
    long("mutants", Command("mutants")),
    long("soak-state", Command("soak state")),
    long("portable", Command("portable")).programs(INSTALLERS),
    long("example", Command("example")).programs(&["git", "tar"]).tools(&[Utilities]),
    long("cargo-install", Command("package try --git")).programs(INSTALLERS).with_root(),
    long_run("replay-sentinel", "replay sentinel"),
    long_run("kubernetes-newest", "kubernetes --newest"),
    long_run("kubernetes-lists", "kubernetes --lists 100000"),
    long_run("clickhouse", "clickhouse"),
    long_run("screenshots", "screenshots"),
    // Its pods get the machine's own curl.
    long_run("chart", "chart").programs(&["apt-get", "curl", "micromamba", "openssl"]).with_root(),
    long_run("faults-restarts", "faults restarts"),
    long_run("storm-etcd", "storm etcd"),
    long_run("storm-zookeeper", "storm zookeeper"),
    long_run("storm-kafka", "storm kafka --minutes 40"),
    long_run("neighbours-memory", "bench neighbours memory"),
    long_run("footprint-guards", "bench footprint --guards").with_root(),
];

/// The commands of `cargo xtask` that belong to no suite: they run the suites, write files of the repository, or measure.
pub(crate) const NO_SUITES: &[&str] = &["test", "release", "long-runs", "editor", "bench", "compare", "failover"];
