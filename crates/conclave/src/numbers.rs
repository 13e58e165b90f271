//! The protocol and table numbers that data folders and backups hold. They never change, so this list only grows.
//!
//! `frontend::definition::register` has the rules for new numbers.

use crate::protocols;

/// One line for each table: its protocol's number, its own number, its history and its name.
const PINNED: &str = "\
1 0x10 Kept etcd.keys
1 0x11 Unversioned etcd.auth
1 0x12 Unversioned etcd.alarms
2 0x20 EventsOnly zookeeper nodes
2 0x21 EventsOnly zookeeper children
2 0x22 Kept zookeeper access
2 0x23 EventsOnly zookeeper sessions
2 0x24 EventsOnly zookeeper passing nodes
2 0x25 EventsOnly zookeeper quotas
8 0x80 EventsOnly kafka.log
8 0x81 Unversioned kafka.quorum
8 0x82 Unversioned kafka.brokers
8 0x83 Unversioned kafka.sessions
8 0x84 Unversioned kafka.topics
8 0x85 Unversioned kafka.topic_names
8 0x86 Unversioned kafka.partitions
8 0x87 Unversioned kafka.settings
8 0x88 Unversioned kafka.features
8 0x89 Unversioned kafka.access
8 0x8a Unversioned kafka.quotas
8 0x8b Unversioned kafka.scram
8 0x8c Unversioned kafka.producers
8 0x8d Unversioned kafka.tokens
9 0x90 Unversioned brokers
9 0x91 Unversioned topics
9 0x92 Unversioned static topics
9 0x93 Unversioned changes of routes
9 0x94 Unversioned settings
9 0x98 EventsOnly replicas
9 0x99 Unversioned living replicas
10 0xa0 Unversioned live imports
11 0xb0 EventsOnly registry.services
11 0xb1 EventsOnly registry.instances
11 0xb2 EventsOnly registry.overrides
11 0xb3 Unversioned registry.ids
11 0xb4 Unversioned registry.recent
12 0xc0 Unversioned nacos_configs
12 0xc1 Unversioned nacos_variants
12 0xc2 EventsOnly nacos_checksums
12 0xc3 Unversioned nacos_config_ids
12 0xc4 Unversioned nacos_history
12 0xc5 Unversioned nacos_history_order
12 0xc6 Unversioned nacos_namespaces
12 0xc7 Unversioned nacos_counters
12 0xc8 Unversioned nacos_accounts
12 0xc9 EventsOnly nacos_locks
14 0xe0 EventsOnly replica sets
14 0xe1 EventsOnly events of Sentinel
14 0xe2 Unversioned servers of replica sets
15 0xd0 EventsOnly redis_keys
15 0xd1 EventsOnly redis_messages
15 0xd2 Unversioned redis_scripts
15 0xd3 Unversioned redis_script_order
15 0xd4 Unversioned redis_scan_order
15 0xd5 EventsOnly redis_other_keys
15 0xd6 Unversioned redis_other_scan_order
";

#[test]
fn the_numbers_of_all_protocols_follow_the_register() {
    assert_eq!(frontend::definition::register::check(&protocols::all()), Ok(()));
}

#[test]
fn pinned_numbers_keep_their_meaning() {
    let declared: Vec<String> = protocols::all()
        .iter()
        .flat_map(|protocol| {
            let owner = protocol.id().0;
            protocol
                .tables()
                .iter()
                .map(move |table| format!("{owner} {} {:?} {}", table.id, table.history, table.name))
        })
        .collect();
    let changed: Vec<&str> = PINNED.lines().filter(|line| !declared.iter().any(|table| table == line)).collect();
    assert!(changed.is_empty(), "data on disk has these tables: {changed:#?}\nthe program has: {declared:#?}");
}

#[test]
fn the_base_level_has_the_tables_of_f4b347c1() {
    use node::release::{BASE_VERSION, FeatureLevel, NEWEST_VERSION, Release};

    let release = Release::own(&protocols::all(), NEWEST_VERSION);
    let base = FeatureLevel::default().with_base(&release);
    assert_eq!(base.tables.len(), 47);
    assert!(base.tables == release.tables || release.newest > BASE_VERSION, "a new table needs a new peer protocol");
}
