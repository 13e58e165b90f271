//! Tests of the limits that follow from `limits.memory_bytes`, and of the need of configurations.

use settings::{GIB, KIB};

use super::*;
use crate::config::reference::example;
use crate::config::{Loaded, common, parse};

/// A member with all protocols. The lines begin in the section `[limits]`.
fn load(lines: &str) -> Loaded {
    parse("conclave.toml".as_ref(), &format!("{}\n[limits]\n{lines}\n", example())).unwrap()
}

fn small(lines: &str) -> Loaded {
    load(&format!("memory_bytes = \"256MiB\"\n{lines}"))
}

/// A member with the first protocol alone.
fn lone(lines: &str) -> Configuration {
    let text = format!(
        "ensemble = \"a\"\nmember = \"m1\"\ndata = \"data\"\n[limits]\n{lines}\n\
         [[members]]\nid = 1\nname = \"m1\"\npeer = \"127.0.0.1:1\"\nadmin = \"127.0.0.1:2\"\n{} = \"127.0.0.1:3\"\n",
        FRONT_ENDS[0].name
    );
    parse("conclave.toml".as_ref(), &text).unwrap().configuration
}

#[test]
fn a_full_quota_with_all_reserves_and_floors_leaves_the_memory_not_short() {
    let mut last_quota = 0;
    for memory in [256 * MIB, 300_000_001, GIB, 12 * GIB, 1024 * GIB] {
        let Loaded { configuration, warnings } = load(&format!("memory_bytes = {memory}"));
        assert_eq!(warnings, [""; 0]);
        let limits = configuration.limits;
        let quota = node::Quota::of(&limits);
        let floors = limits.history_floor_bytes + 7 * limits.short_history_floor_bytes;
        let state = quota.hard_bytes + 7 * quota.reserve_bytes + floors;
        assert!(state + state / 8 + 48 * MIB < limits.short_memory_bytes(), "{memory}");
        assert!(quota.hard_bytes > last_quota);
        last_quota = quota.hard_bytes;
    }
}

#[test]
fn only_a_served_protocol_takes_its_reserve_from_the_quota() {
    let [alone, with_all] = [lone("memory_bytes = \"1GiB\""), load("memory_bytes = \"1GiB\"").configuration];
    assert_eq!([alone, with_all].map(|one| one.limits.quota_hard_bytes / MIB), [602, 602 - 7 * 16]);
}

#[test]
fn an_unfinished_upgrade_keeps_the_quota_of_the_older_members() {
    let quota = |memory: &str| lone(&format!("memory_bytes = \"{memory}\"")).limits.two_copies_quota_bytes;
    assert_eq!(["256MiB", "512MiB", "1GiB", "4GiB"].map(quota), [21, 58, 132, 760].map(|bytes| Some(bytes * MIB)));
    assert_eq!(lone("").adaptive_limits().two_copies_quota_bytes, None);
}

#[test]
fn raised_limits_lower_the_quota_of_an_unfinished_upgrade_as_they_do_for_older_members() {
    // The figures are those of `conclave config check` at f4b347c1.
    for (line, mebibytes) in [
        ("client_connections = 8000", 101),
        ("client_connections = 50000", 66),
        ("history_bytes = \"64MiB\"", 112),
        ("client_memory_bytes = \"130MiB\"", 115),
        ("request_bytes = \"28MiB\"", 84),
        ("threads = 64", 98),
        ("decision_records = 4000", 109),
    ] {
        let quota = lone(&format!("memory_bytes = \"1GiB\"\n{line}")).limits.two_copies_quota_bytes.unwrap() / MIB;
        assert!((mebibytes * 9 / 10..=mebibytes).contains(&quota), "{line}: {quota} MiB");
    }
}

#[test]
fn a_small_machine_lowers_the_quota_without_the_key_and_a_large_one_leaves_it() {
    let quota = |lines: &str, memory| node::Quota::of(&lone(lines).limits_within(memory)).hard_bytes;
    assert_eq!([128 * MIB, GIB, 64 * GIB].map(|memory| quota("", memory)), [42 * MIB, 602 * MIB, 8 * GIB]);
    assert_eq!(quota("[quota]\nhard_bytes = \"2GiB\"", GIB), 2 * GIB);
    assert_eq!(quota("memory_bytes = \"4GiB\"", GIB), 602 * MIB, "the container is smaller than the key says");
}

#[test]
fn the_least_memory_is_of_use() {
    let configuration = small("").configuration;
    let usual = Configuration::default();
    let limits = configuration.node_options().limits;
    assert!(limits.quota_hard_bytes >= 20 * MIB && configuration.clients.connections >= 1000);
    assert_eq!((limits.request_bytes, limits.change_bytes), (usual.limits.request_bytes, usual.limits.change_bytes));
    for key in configuration.derived_keys().into_iter().filter(|key| key.ends_with(".log_bytes")) {
        assert!(
            configuration.number(key).unwrap() <= node::Quota::of(&limits).reserve_bytes / 2,
            "{key} fills its reserve"
        );
    }
    for &front_end in FRONT_ENDS {
        let [own, usual] = [&configuration, &usual].map(|one| one.protocols.of(front_end).largest_request());
        assert_eq!(own, usual);
    }
}

#[test]
fn the_routes_that_pass_the_quota_fit_into_their_reserve() {
    for memory in [256 * MIB, GIB, 16 * GIB] {
        let configuration = load(&format!("memory_bytes = {memory}")).configuration;
        let keys = configuration.derived_keys();
        let number = |end: &str| configuration.number(keys.iter().find(|key| key.ends_with(end)).unwrap()).unwrap();
        let quota = node::Quota::of(&configuration.limits);
        assert!(number(".topics") * quota.row_bytes + number(".route_bytes") <= quota.reserve_bytes);
    }
}

#[test]
fn nothing_is_derived_without_the_key() {
    let configuration = load("").configuration;
    let usual = Configuration::default();
    assert_eq!(configuration.limits, usual.limits);
    assert!(common(&configuration).is_empty());
}

#[test]
fn a_stated_history_applies_to_each_protocol() {
    for loaded in
        [load("history_bytes = \"512MiB\""), load("history_revisions = 100"), small("history_bytes = \"512MiB\"")]
    {
        let limits = loaded.configuration.limits;
        assert!(limits.short_history_bytes == 512 * MIB && limits.short_history_floor_bytes >= 512 * MIB);
        assert_eq!(loaded.configuration.node_options().limits.young_history, Duration::ZERO);
    }
}

#[test]
fn a_stated_history_takes_no_memory_for_a_protocol_that_is_not_served() {
    let quota = |line: &str| lone(&format!("memory_bytes = \"16GiB\"\n{line}")).limits.quota_hard_bytes;
    assert_eq!(quota("history_bytes = \"512MiB\""), quota(""));
}

#[test]
fn history_and_snapshots_follow_the_data_unless_a_key_fixes_them() {
    let limits = load("").configuration.node_options().limits;
    assert!(limits.snapshots_follow_state && limits.young_history == YOUNG_HISTORY && limits.is_memory_found);

    let fixed = small("snapshot_log_bytes = \"256MiB\"").configuration;
    let limits = fixed.node_options().limits;
    assert!(!limits.snapshots_follow_state && !limits.is_memory_found);
    assert!(common(&fixed).contains_key(SNAPSHOT_LOG_BYTES), "a new member gets the key, although it has its default");
}

#[test]
fn stated_keys_stay_and_only_a_history_takes_its_room_from_the_quota() {
    let usual = small("").configuration.limits.quota_hard_bytes;
    let Loaded { configuration, warnings } = small("client_connections = 20000");
    assert_eq!((configuration.clients.connections, configuration.limits.quota_hard_bytes), (20_000, usual));
    assert_eq!(warnings, [""; 0]);

    let Loaded { configuration, warnings } = small("history_bytes = \"64MiB\"");
    assert_eq!((configuration.limits.history_bytes, configuration.limits.quota_hard_bytes), (64 * MIB, usual / 2));
    assert!(warnings[0].starts_with("limits.memory_bytes is 256 MiB, which has room for "), "{warnings:?}");
    assert!(warnings[0].ends_with("lower or remove limits.history_bytes"), "{warnings:?}");
}

#[test]
fn a_stated_quota_counts_no_rows() {
    let Loaded { configuration, warnings } = small("[quota]\nhard_bytes = \"8GiB\"");
    assert_eq!((configuration.limits.quota_hard_bytes, node::Quota::of(&configuration.limits).row_bytes), (8 * GIB, 0));
    assert!(warnings[0].ends_with("quota.hard_bytes"), "{warnings:?}");
    assert_eq!(small("[quota]\nhard_bytes = \"64KiB\"").configuration.limits.quota_soft_bytes, 64 * KIB);
}

#[test]
fn no_derived_limit_overrides_a_stated_key() {
    let limits =
        small("request_bytes = \"30MiB\"\nchange_bytes = \"31MiB\"\nsegment_bytes = \"256MiB\"").configuration.limits;
    assert!(limits.queue_bytes > limits.request_bytes && limits.peer_queue_bytes > limits.change_bytes);
    let usual = Configuration::default();
    for (key, other) in usual.memory_keys().iter().flat_map(|key| key.unless.iter().map(move |other| (key, other))) {
        let (section, name) = other.split_once('.').unwrap();
        let stated = small(&format!("[{section}]\n{name} = {:?}", usual.show(other))).configuration;
        assert_eq!(stated.show(key.name), usual.show(key.name));
    }
}

#[test]
fn the_file_of_a_new_member_gets_the_stated_keys_and_no_derived_one() {
    let copied = common(&small("threads = 8").configuration);
    assert_eq!(copied.keys().collect::<Vec<_>>(), ["limits.memory_bytes", "limits.threads"]);
}

#[test]
fn the_kubernetes_manifest_has_room_for_its_configuration() {
    let manifest = include_str!("../../../../../packaging/kubernetes.yaml");
    let text = manifest.split_once("conclave.toml: |\n").unwrap().1.split_once("\n---").unwrap().0;
    let loaded = parse("conclave.toml".as_ref(), &format!("member = \"conclave-0\"\n{text}")).unwrap();
    let quantities = |name: &str| -> Vec<u64> {
        let members = manifest.split("\n---").find(|object| object.contains("kind: StatefulSet")).unwrap();
        let words = members.split(name).skip(1).map(|rest| rest.split(' ').next().unwrap());
        words.map(|word| read_bytes(&format!("{word}B")).unwrap()).collect()
    };
    let need = loaded.configuration.need();
    let memory = loaded.configuration.limits.memory_bytes.unwrap();
    assert_eq!(quantities(" memory: "), [memory; 2], "the request and the limit");
    assert!(need.disk_bytes <= quantities(" storage: ")[0], "{need:?}");
}

#[test]
fn the_limits_follow_from_the_largest_request_and_leave_the_quota() {
    for memory in ["", "memory_bytes = \"1GiB\""] {
        let usual = load(memory).configuration;
        for key in ["[zookeeper]\nmax_request_bytes", "[etcd]\nmax_request_bytes", "[nacos]\nmax_content_bytes"] {
            let Loaded { configuration, warnings } = load(&format!("{memory}\n{key} = \"10MiB\""));
            assert_eq!(warnings, [""; 0], "{key}");
            let limits = configuration.limits;
            assert!(limits.request_bytes > (10 << 20) && limits.change_bytes > (20 << 20), "{key}");
            assert_eq!(limits.quota_hard_bytes, usual.limits.quota_hard_bytes);
            assert_eq!(common(&configuration).len(), common(&usual).len() + 1, "no derived key is copied");
        }
    }
}

#[test]
fn a_large_request_contradicts_no_other_key() {
    for (line, mebibytes) in [
        ("", 48),
        ("memory_bytes = \"256MiB\"", 6),
        ("memory_bytes = \"1GiB\"", 24),
        ("request_bytes = \"2MiB\"", 2),
        ("change_bytes = \"4MiB\"", 4),
        ("segment_bytes = \"64MiB\"", 7),
        ("peer_queue_bytes = \"20MiB\"", 11),
    ] {
        let Loaded { configuration, warnings } = load(&format!("{line}\n[zookeeper]\nmax_request_bytes = \"64MiB\""));
        assert_eq!(configuration.limits.request_bytes as u64, mebibytes * MIB, "{line}");
        assert!(matches!(&warnings[..], [only] if only.contains("exceeds limits.request_bytes")), "{warnings:?}");
    }
}
