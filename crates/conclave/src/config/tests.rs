//! Tests of valid configuration files, and of the errors for invalid ones. Every test enters through [`check`] or [`load`].

use std::path::Path;
use std::time::Duration;

use super::load::{Named, Refused, parse_as};
use super::*;
use crate::protocols::FRONT_ENDS;

const MEMBERS: &str = r#"
[[members]]
id = 1
name = "m1"
peer = "127.0.0.1:7271"
etcd = "127.0.0.1:2379"
zookeeper = "127.0.0.1:2181"
admin = "127.0.0.1:7281"
"#;

/// A file that is complete but for what a test adds: `top` before the first section, `sections` at the end.
fn file(top: &str, sections: &str) -> String {
    format!("ensemble = \"e\"\nmember = \"m1\"\ndata = \"d\"\n{top}\n{MEMBERS}\n{sections}\n")
}

fn load(text: &str) -> Result<Loaded, Refused> {
    parse(Path::new("folder/m1.toml"), text)
}

fn check(text: &str, problems: &[&str]) {
    let refused = load(text).expect_err("the file must be refused");
    assert_eq!(refused.0, problems);
}

#[test]
fn a_complete_file_is_read() {
    let loaded = load(&file("", "[timing]\nheartbeat = \"20ms\"\n[limits]\nqueue_items = 99")).unwrap();
    let configuration = loaded.configuration;
    assert_eq!(configuration.timing.heartbeat, Duration::from_millis(20));
    assert_eq!(configuration.limits.queue_items, 99);
    assert_eq!(configuration.data_folder(), Path::new("folder/d"));
    let key = "members.etcd of m1".to_owned();
    assert_eq!(configuration.listen_on("etcd"), Some(Listen { address: "127.0.0.1:2379", key }));
    assert_eq!(loaded.warnings, Vec::<String>::new());
}

#[test]
fn an_address_to_listen_on_goes_before_the_advertised_one() {
    let loaded = load(&file("", "[listen]\netcd = \"0.0.0.0:9000\"\npeer = \"0.0.0.0:9001\"")).unwrap();
    let key = "listen.etcd".to_owned();
    assert_eq!(loaded.configuration.listen_on("etcd"), Some(Listen { address: "0.0.0.0:9000", key }));
    assert_eq!(loaded.configuration.node_options().listen_peer.as_deref(), Some("0.0.0.0:9001"));
}

#[test]
fn an_unknown_key_is_refused_with_its_line_and_the_nearest_known_one() {
    check(
        &file("", "[timing]\nheartbaet = \"50ms\""),
        &[r#"folder/m1.toml:15: unknown key "timing.heartbaet"; did you mean "timing.heartbeat"?"#],
    );
    check(&file("memebr = 3", ""), &[r#"folder/m1.toml:4: unknown key "memebr"; did you mean "member"?"#]);
}

#[test]
fn an_unknown_key_of_a_member_is_refused() {
    check(
        &file("", "").replace("admin =", "zookeper ="),
        &[
            r#"folder/m1.toml:12: unknown key "members.zookeper"; did you mean "members.zookeeper"?"#,
            r#"folder/m1.toml:6: missing key "members.admin" of this member: HTTP address for probes, metrics and `conclave member`."#,
        ],
    );
}

#[test]
fn a_value_out_of_range_names_the_key_the_value_and_the_range() {
    check(
        &file("", "[timing]\nheartbeat = \"2h\""),
        &[r#"folder/m1.toml:15: timing.heartbeat = "2h" is out of range: allowed are 5ms to 10s"#],
    );
    check(
        &file("", "[limits]\nqueue_items = 1"),
        &[r#"folder/m1.toml:15: limits.queue_items = "1" is out of range: allowed are 16 to 16777216"#],
    );
}

#[test]
fn values_of_the_wrong_kind_are_refused() {
    check(
        &file("", "[timing]\nheartbeat = 50"),
        &[
            r#"folder/m1.toml:15: timing.heartbeat = "50" is invalid: use a whole number with a unit (ms, s, m, h, d), as in "50ms""#,
        ],
    );
    check(
        &file("", "[timing]\nheartbeat = true"),
        &["folder/m1.toml:15: timing.heartbeat has the wrong type (boolean): allowed is 5ms to 10s"],
    );
    check(
        &file("", "[limits]\nrequest_bytes = \"1 pc\""),
        &["folder/m1.toml:15: limits.request_bytes = \"1 pc\" is invalid: \
             use a whole number with a unit (B, KiB, MiB, GiB), as in \"4MiB\""],
    );
}

#[test]
fn addresses_are_checked() {
    for (address, problem) in [
        ("localhost", "is not an address: use host:port"),
        (":2379", "has no host: use host:port"),
        ("h:0", "has the invalid port \"0\": allowed are 1 to 65535"),
        ("h:70000", "has the invalid port \"70000\": allowed are 1 to 65535"),
        ("::1:2379", "is not an address: write IPv6 hosts in brackets, as in [::1]:2379"),
    ] {
        check(
            &file("", &format!("[listen]\netcd = {address:?}")),
            &[&format!("folder/m1.toml:15: listen.etcd = {address:?} {problem}")],
        );
    }
    assert!(load(&file("", "[listen]\netcd = \"[::1]:2379\"")).is_ok());
}

#[test]
fn all_problems_are_reported_together() {
    check(
        "ensemble = \"e\"\nmembre = \"m1\"\n",
        &[
            r#"folder/m1.toml:2: unknown key "membre"; did you mean "member"?"#,
            r#"folder/m1.toml:1: missing key "member": Name of this member, as under `[[members]]`."#,
            r#"folder/m1.toml:1: missing key "data": Data folder. Relative paths start at the folder of the configuration file."#,
        ],
    );
}

#[test]
fn broken_toml_is_refused_with_its_line() {
    let refused = load("ensemble = \"e\"\nmember = m1\n").unwrap_err();
    assert!(refused.0[0].starts_with("folder/m1.toml:2: "), "{refused}");
}

#[test]
fn members_that_contradict_each_other_are_refused() {
    check(
        &file("", "").replace("member = \"m1\"", "member = \"m7\""),
        &[r#"folder/m1.toml: unknown member "m7": [[members]] lists m1"#],
    );
    check(
        &file("", MEMBERS),
        &[
            "folder/m1.toml: duplicate members.id = 1: m1 and m1",
            "folder/m1.toml: duplicate members.name = \"m1\"",
            "folder/m1.toml: duplicate address 127.0.0.1:7271: members.peer of m1 and members.peer of m1",
            "folder/m1.toml: duplicate address 127.0.0.1:2379: members.etcd of m1 and members.etcd of m1",
            "folder/m1.toml: duplicate address 127.0.0.1:2181: members.zookeeper of m1 and members.zookeeper of m1",
            "folder/m1.toml: duplicate address 127.0.0.1:7281: members.admin of m1 and members.admin of m1",
        ],
    );
}

#[test]
fn timing_that_cannot_work_is_refused_and_foolish_timing_warned_of() {
    check(
        &file("", "[timing]\nheartbeat = \"1s\""),
        &[
            "folder/m1.toml: timing.election_min = 900ms must exceed timing.heartbeat = 1s; otherwise elections never stop",
        ],
    );
    let warnings = load(&file("", "[timing]\nheartbeat = \"250ms\"")).unwrap().warnings;
    assert_eq!(
        warnings,
        ["timing.election_min = 900ms is below four heartbeats of 250ms: late packets can cause elections"]
    );
}

#[test]
fn a_file_with_only_a_short_election_max_stays_valid() {
    for (longest, shortest) in [(400, 300), (600, 400), (1_000, 666), (5_000, 900)] {
        let loaded = load(&file("", &format!("[timing]\nelection_max = \"{longest}ms\""))).unwrap();
        assert_eq!(loaded.configuration.timing.election_min.as_millis(), shortest);
    }
}

#[test]
fn sizes_that_leave_no_room_for_each_other_are_refused() {
    let least = node::StartError::SegmentTooSmall { segment_bytes: 32 << 20, least: 64 << 20 };
    check(&file("", "[limits]\nsegment_bytes = \"32MiB\""), &[&format!("folder/m1.toml: {least}")]);
    check(
        &file("", "[limits]\npeer_queue_bytes = \"8MiB\""),
        &["folder/m1.toml: limits.peer_queue_bytes = 8388608 is too small: the minimum is 16777216"],
    );
    check(
        &file("", "[limits]\nsegment_bytes = \"1GiB\"\npeer_queue_bytes = \"1GiB\"\nchange_bytes = \"63MiB\""),
        &["folder/m1.toml: limits.entry_bytes + limits.change_bytes = 67108864 exceed the limit of 66060288"],
    );
}

#[test]
fn limits_that_let_one_protocol_delay_the_others_are_warned_of() {
    let warnings = |line: &str| load(&file("", &format!("[limits]\n{line}"))).unwrap().warnings;
    for (line, warning) in [
        ("client_memory_bytes = \"3MiB\"", "is below twice limits.request_bytes = 2097152"),
        ("step_rows = 255", "limits.step_rows = 255 is below 256"),
        ("step_rows = 225001", "is too high for timing.election_min = 900ms"),
    ] {
        assert!(matches!(&warnings(line)[..], [only] if only.contains(warning)), "{:?}", warnings(line));
    }
    for line in ["client_memory_bytes = \"4MiB\"", "step_rows = 256", "step_rows = 225000"] {
        assert_eq!(warnings(line), [""; 0], "{line}");
    }
}

#[test]
fn requests_that_another_limit_refuses_are_warned_of() {
    let warnings = |sections: &str| load(&file("", sections)).unwrap().warnings;
    assert_eq!(
        warnings(
            "[limits]\nrequest_bytes = \"2MiB\"\n[etcd]\nmax_request_bytes = \"4MiB\"\n[zookeeper]\nmax_request_bytes = \"3MiB\""
        ),
        [
            "etcd.max_request_bytes = 4194304 exceeds limits.request_bytes = 2097152, which applies",
            "zookeeper.max_request_bytes = 3145728 exceeds limits.request_bytes = 2097152, which applies",
        ]
    );
    let more = "[limits]\nsegment_bytes = \"128MiB\"\nrequest_bytes = \"5MiB\"\nchange_bytes = \"4MiB\"";
    let warning = "limits.request_bytes = 5242880 exceeds limits.change_bytes = 4194304, which applies to writes";
    assert_eq!(warnings(more), [warning]);
    let warning = "limits.request_bytes = 2097152 exceeds limits.queue_bytes = 1048576, which applies";
    assert_eq!(warnings("[limits]\nqueue_bytes = \"1MiB\""), [warning]);
    let most = "[zookeeper]\nmax_request_bytes = \"62MiB\"\n[limits]\nrequest_bytes = \"62MiB\"\nchange_bytes = \"62MiB\"\n\
                segment_bytes = \"1GiB\"\npeer_queue_bytes = \"1GiB\"";
    assert_eq!(
        warnings(most),
        ["zookeeper.max_request_bytes = 65011712 exceeds 63963136: larger writes can be refused"]
    );
}

#[test]
fn encryption_that_is_configured_and_not_in_force_is_refused() {
    let plain = "has no effect: set zookeeper.tls_listen, or zookeeper.tls_mode to optional or required";
    let files = "tls_certificate = \"c\"\ntls_key = \"k\"";
    check(
        &file("", &format!("[zookeeper]\n{files}")),
        &[&format!("folder/m1.toml: zookeeper.tls_certificate {plain}")],
    );
    assert!(load(&file("", &format!("[zookeeper]\n{files}\ntls_listen = \"h:1\""))).is_ok());
    for section in ["etcd", "zookeeper"] {
        check(
            &file("", &format!("[{section}]\ntls_client_authorities = \"a\"")),
            &[&format!("folder/m1.toml: {section}.tls_client_authorities requires {section}.tls_certificate")],
        );
    }
    check(
        &file("", "[etcd]\ntls_certificate = \"c\""),
        &["folder/m1.toml: etcd.tls_key is missing: etcd.tls_certificate and etcd.tls_key are required together"],
    );
}

#[test]
fn a_member_that_joins_may_know_more_members_than_vote() {
    let more: String = (2..=17)
        .map(|id| {
            let text = MEMBERS.replace("id = 1", &format!("id = {id}")).replace("m1", &format!("m{id}"));
            text.replace("127.0.0.1", &format!("127.0.0.{id}"))
        })
        .collect();
    check(&file("", &more), &["folder/m1.toml: too many members: 17, the limit is 9"]);
    assert_eq!(load(&file("join = true", &more)).unwrap().warnings, Vec::<String>::new());
}

#[test]
fn one_file_serves_all_members_that_are_named_elsewhere() {
    let shared = file("", "").replace("member = \"m1\"", "");
    let load = |text: &str, member: Option<&str>, otherwise: Option<&str>| {
        let named = Named { member, otherwise: otherwise.map(str::to_owned) };
        parse_as(Path::new("folder/all.toml"), text, named).map(|loaded| loaded.configuration.member)
    };
    assert_eq!(load(&shared, Some("m1"), None), Ok("m1".to_owned()));
    assert_eq!(load(&shared, None, Some("m1")), Ok("m1".to_owned()));
    assert_eq!(load(&shared.replace("\"m1\"", "\"m2\""), Some("m2"), Some("m3")), Ok("m2".to_owned()));
    let unknown = r#"folder/all.toml: unknown member "m7": [[members]] lists m1"#;
    assert_eq!(load(&file("", ""), Some("m7"), None), Err(Refused(vec![unknown.to_owned()])));
    let two = r#"folder/all.toml: member = "m1" contradicts the environment variable CONCLAVE_MEMBER = "m2": remove one of them"#;
    assert_eq!(load(&file("", ""), None, Some("m2")), Err(Refused(vec![two.to_owned()])));
    let neither = load(&shared, None, None).unwrap_err();
    assert!(neither.0[0].contains(r#"missing key "member""#), "{neither}");
}

#[test]
fn every_default_is_accepted_by_its_own_key() {
    let default = Configuration::default();
    for key in Configuration::keys().iter().filter(|key| key.presence == settings::Presence::Default) {
        let shown = default.show(key.name);
        // What stands for no value at all is no value.
        if ["none", "two ticks", "twenty ticks", "no limit"].contains(&&*shown) || shown.starts_with("that of ") {
            continue;
        }
        let mut read = Configuration::default();
        read.read(key.name, &shown).unwrap_or_else(|problem| panic!("{} = {shown} {problem}", key.name));
        assert_eq!(read.show(key.name), shown, "{}", key.name);
    }
}

#[test]
fn the_keys_of_a_protocol_stand_in_its_own_section() {
    let others = ["members", "listen", "admin", "timing", "limits", "upgrade", "quota", "peers", "backup"];
    for &front_end in FRONT_ENDS {
        let name = front_end.name;
        assert!(!others.contains(&name) && name.chars().all(|letter| letter.is_ascii_lowercase()), "{name}");
        for key in (front_end.settings)().keys() {
            assert_eq!(key.name.split_once('.').map(|(section, _)| section), Some(name), "{}", key.name);
        }
    }
}

#[test]
fn a_protocol_without_an_address_is_off() {
    let without = |lines: &[&str]| lines.iter().fold(MEMBERS.to_owned(), |text, line| text.replace(line, ""));
    let etcd = "etcd = \"127.0.0.1:2379\"\n";
    let zookeeper = "zookeeper = \"127.0.0.1:2181\"\n";
    let load = |off: &[&str], sections: &str| load(&file("", sections).replace(MEMBERS, &without(off))).unwrap();
    let loaded = load(&[zookeeper], "");
    assert_eq!((loaded.configuration.listen_on("zookeeper"), loaded.warnings), (None, Vec::new()));
    assert_eq!(loaded.configuration.listen_on("etcd").map(|listen| listen.address), Some("127.0.0.1:2379"));
    let client = &loaded.configuration.node_options().members[0].client;
    assert_eq!(client.keys().collect::<Vec<_>>(), ["admin", "etcd"]);
    let reserves = |off: &[&str]| load(off, "").configuration.node_options().limits.served_protocols;
    assert_eq!((reserves(&[]), reserves(&[zookeeper])), (2, 1));
    let listening = load(&[zookeeper], "[listen]\nzookeeper = \"0.0.0.0:2181\"");
    assert_eq!(listening.warnings, ["listen.zookeeper has no effect: members.zookeeper of m1 is missing"]);
    assert_eq!(listening.configuration.listen_on("zookeeper"), None);
    assert_eq!(
        load(&[etcd, zookeeper], "").warnings,
        [
            "m1 serves no clients: set members.etcd or members.zookeeper or members.kafka or members.rocketmq or members.nacos \
             or members.eureka or members.sentinel or members.redis"
        ]
    );
}

#[test]
fn pages_for_probes_have_any_number_of_addresses() {
    let read = |value: &str| load(&file("", &format!("[etcd]\nmetrics_listen = {value:?}")));
    let addresses = |value| read(value).unwrap().configuration.show("etcd.metrics_listen");
    assert_eq!(addresses("127.0.0.1:2381, [::1]:2381"), "127.0.0.1:2381,[::1]:2381");
    assert_eq!(addresses("none"), "none");
    assert!(read("127.0.0.1:2381,").is_err() && read("http://a:1").is_err() && read("").is_err());
}

#[test]
fn the_example_in_the_reference_is_a_file_without_faults() {
    let loaded = load(&reference::example()).unwrap();
    assert_eq!(loaded.warnings, Vec::<String>::new());
}

#[test]
fn only_what_all_members_share_can_be_set_on_all() {
    assert_eq!(settable_on_all("timing.heartbeat", "20ms"), Ok(()));
    assert_eq!(
        settable_on_all("timing.heartbeat", "2h"),
        Err(r#"timing.heartbeat = "2h" is out of range: allowed are 5ms to 10s"#.to_owned())
    );
    assert_eq!(
        settable_on_all("timing.hartbeat", "20ms"),
        Err(r#"unknown key "timing.hartbeat"; did you mean "timing.heartbeat"?"#.to_owned())
    );
    for name in ["member", "data", "listen.etcd", "members.peer"] {
        assert_eq!(
            settable_on_all(name, "x:1"),
            Err(format!("{name} differs for each member and cannot be set for all"))
        );
    }
}

#[test]
fn keys_are_known_in_any_letter_case_and_stated_once() {
    let text = file("", "[Timing]\nHeartbeat = \"20ms\"").replace("member =", "Member =").replace("members", "Members");
    let configuration = load(&text).unwrap().configuration;
    assert_eq!((configuration.member.as_str(), configuration.timing.heartbeat.as_millis()), ("m1", 20));
    let twice =
        load(&file("", "[timing]\nheartbeat = \"20ms\"\nHeartbeat = \"30ms\"")).expect_err("it is stated twice");
    assert!(twice.to_string().contains("duplicate key timing.heartbeat: remove one"), "{twice}");
}

#[test]
fn what_is_no_toml_is_named_with_what_to_write() {
    for (line, advice) in [
        ("join = \u{201C}true\u{201D}", "replace it by \"\\\"\""),
        ("join = yes", "Write join = \"text\", join = 1 or join = true"),
        ("join", "A line is `key = value`"),
    ] {
        let refused = load(&file(line, "")).expect_err(line).to_string();
        assert!(refused.starts_with("folder/m1.toml:4: ") && refused.contains(advice), "{refused}");
    }
}

#[test]
fn clients_may_be_served_at_several_addresses() {
    for protocol in ["etcd", "zookeeper"] {
        let listening = |addresses: &str| load(&file("", &format!("[listen]\n{protocol} = \"{addresses}\"")));
        let loaded = listening("10.0.0.1:2379, 127.0.0.1:2379").unwrap();
        let listen = loaded.configuration.listen_on(protocol).unwrap();
        assert_eq!(listen.address, "10.0.0.1:2379,127.0.0.1:2379");
        assert!(listening("10.0.0.1:2379,").is_err());
    }
}

#[test]
fn every_protocol_has_the_common_keys_of_a_listener() {
    let limits = ["connections", "connections_per_address", "max_request_bytes"];
    for front_end in FRONT_ENDS {
        for key in limits.into_iter().chain(["tls_certificate", "tls_key", "tls_client_authorities"]) {
            let name = format!("{}.{key}", front_end.name);
            assert_eq!(Configuration::find(&name).map(|key| key.name), Some(name.as_str()));
        }
    }
    let etcd = ["etcd.connections", "etcd.connections_per_address"].map(|key| Configuration::default().show(key));
    assert_eq!(etcd, ["0", "0"], "etcd itself has no such limits");
}

#[test]
fn the_error_for_a_removed_key_names_the_key_that_takes_its_value() {
    for (section, removed, key, value) in [
        ("etcd", "unread_patience", "unread_timeout", "7s"),
        ("kafka", "request_bytes", "max_request_bytes", "2MiB"),
        ("kafka", "transfer_timeout", "receive_timeout", "7s"),
        ("redis", "request_timeout", "receive_timeout", "7s"),
        ("rocketmq", "frame_bytes", "max_request_bytes", "2MiB"),
        ("rocketmq", "frame_timeout", "receive_timeout", "7s"),
        ("sentinel", "request_timeout", "receive_timeout", "7s"),
        ("zookeeper", "handshake_timeout", "receive_timeout", "7s"),
        ("zookeeper", "leaderless_patience", "leaderless_timeout", "7s"),
        ("zookeeper", "Packet_Limit", "max_request_bytes", "2MiB"),
    ] {
        let with = |name: &str| file("", &format!("[{section}]\n{name} = {value:?}"));
        let error = format!("the key {section}.{removed} no longer exists: rename it to {section}.{key}");
        check(&with(removed), &[&format!("folder/m1.toml:15: {error}")]);
        assert_eq!(settable_on_all(&format!("{section}.{removed}"), value), Err(error));
        assert_eq!(load(&with(key)).unwrap().configuration.show(&format!("{section}.{key}")), value);
    }
    let refused = load(&file("", "[rocketmq]\ntls_required = true")).unwrap_err().to_string();
    assert!(refused.contains("rename it to rocketmq.tls_mode, with \"required\" for true"), "{refused}");
}

#[test]
fn the_tls_mode_is_a_known_word_and_agrees_with_the_older_keys() {
    let with = |lines: &str| file("", &format!("[zookeeper]\ntls_certificate = \"c\"\ntls_key = \"k\"\n{lines}"));
    assert!(load(&with("tls_mode = \"required\"\ntls_required = true")).is_ok());
    check(
        &with("tls_mode = \"on\""),
        &["folder/m1.toml:17: zookeeper.tls_mode = \"on\" is invalid: use one of auto, off, optional, required"],
    );
    check(
        &with("tls_mode = \"optional\"\ntls_required = true"),
        &[
            "folder/m1.toml: zookeeper.tls_mode = \"optional\" contradicts zookeeper.tls_required = true: remove one of them",
        ],
    );
}

#[test]
fn one_key_sets_the_time_for_half_sent_requests_on_every_port() {
    for front_end in FRONT_ENDS {
        assert!(Configuration::find(&format!("{}.receive_timeout", front_end.name)).is_some(), "{}", front_end.name);
    }
}

#[test]
fn listeners_inherit_the_files_of_tls_unless_they_choose_their_own() {
    let shown = |sections: &str, keys: [&str; 3]| {
        let tls = "[tls]\ncertificate = \"c\"\nkey = \"k\"\nclient_authorities = \"a\"\n";
        let configuration = load(&file("", &format!("{tls}{sections}"))).unwrap().configuration;
        assert!(common(&configuration).keys().all(|key| key.starts_with("tls.") || configuration.stated.contains(key)));
        keys.map(|key| {
            Some(configuration.show(key))
                .filter(|value| *value != Configuration::default().show(key))
                .unwrap_or("-".to_owned())
        })
    };
    let zookeeper = ["zookeeper.tls_certificate", "zookeeper.tls_client_authorities", "zookeeper.tls_mode"];
    assert_eq!(shown("", zookeeper), ["c", "a", "required"]);
    assert_eq!(shown("[zookeeper]\ntls_mode = \"off\"", zookeeper), ["-", "-", "off"]);
    assert_eq!(shown("[zookeeper]\ntls_listen = \"127.0.0.1:2281\"", zookeeper), ["c", "a", "-"]);
    let own = "[zookeeper]\ntls_certificate = \"x\"\ntls_key = \"y\"\ntls_mode = \"optional\"";
    assert_eq!(shown(own, zookeeper), ["x", "-", "optional"]);
    let peers = ["peers.tls_certificate", "peers.tls_authorities", "etcd.member_changes"];
    assert_eq!(shown("", peers), ["-", "-", "-"], "a client's certificate must not make a member");
    assert_eq!(shown("[peers]\ntls_authorities = \"m\"", peers), ["c", "m", "-"]);
    assert_eq!(shown("[peers]\ntls_authorities = \"m\"\n[etcd]\ntls_mode = \"off\"", peers), ["c", "m", "false"]);
}

#[test]
fn an_open_port_beside_a_guarded_one_gets_a_warning() {
    let warnings =
        |host: &str, sections: &str| load(&file("", sections).replace("127.0.0.1", host)).unwrap().warnings.join("\n");
    let guarded = "[zookeeper]\nrequired_schemes = \"x509\"";
    assert!(warnings("10.0.0.1", guarded).starts_with("open ports beside guarded ones: peer. "));
    assert_eq!([warnings("10.0.0.1", ""), warnings("127.0.0.1", guarded)], ["", ""]);
}

#[test]
fn the_section_of_an_unserved_protocol_is_no_error() {
    let sections = "[tls]\ncertificate = \"c\"\nkey = \"k\"\n[rocketmq]\ntls_client_authorities = \"a\"";
    assert_eq!(load(&file("", sections)).unwrap().warnings, Vec::<String>::new());
}
