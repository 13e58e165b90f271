//! Translations of etcd's settings. Each is read by the keys of this protocol; tests of the program read them by all.

use settings::translation::ClientPort;
use settings::translation::testing::{OneProtocol, Translated};

use super::flags::{FLAGS, SWITCHES, Translation};
use super::{Arguments, translate};
use crate::{EtcdOptions, FRONT_END};

fn schema() -> OneProtocol {
    let port = ClientPort { name: FRONT_END.name, title: FRONT_END.title, port: FRONT_END.ports[0].number };
    OneProtocol { port, section: (FRONT_END.settings)() }
}

fn of_flags(line: &str) -> Arguments {
    Arguments { flags: line.split_whitespace().map(str::to_owned).collect(), ..Arguments::default() }
}

fn attempt(arguments: &Arguments) -> Result<Translated, String> {
    let schema = schema();
    schema.read(&translate(arguments, &schema)?)
}

fn check(line: &str) -> Translated {
    attempt(&of_flags(line)).unwrap_or_else(|refused| panic!("{line}: {refused}"))
}

fn refused(line: &str) -> String {
    attempt(&of_flags(line)).err().unwrap_or_else(|| panic!("{line} is translated"))
}

fn options(translated: &Translated) -> &EtcdOptions {
    translated.section.values()
}

/// The translation of a file with this text.
fn of_file(text: &[u8], is_yaml: bool) -> Result<Translated, String> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("etcd.conf");
    std::fs::write(&file, text).unwrap();
    let file = file.display().to_string();
    attempt(&match is_yaml {
        true => of_flags(&format!("--config-file={file}")),
        false => Arguments { environment: Some(file), ..Arguments::default() },
    })
}

#[test]
fn a_line_of_flags_keeps_its_addresses_and_limits() {
    let translated = check(
        "--name b --data-dir=/var/lib/etcd --initial-cluster a=http://10.0.0.1:2380,b=https://10.0.0.2:2380/ \
         --listen-client-urls https://0.0.0.0:2379,https://0.0.0.0:4001 --advertise-client-urls http://b.example:2379 \
         --heartbeat-interval 50 --election-timeout=500 --max-txn-ops 512 --auth-token-ttl 60 \
         --experimental-watch-progress-notify-interval 1m30s --client-cert-auth --trusted-ca-file ca.crt \
         --cert-file s.crt --key-file s.key --quota-backend-bytes 8589934592 --strange hidden \
         --auto-compaction-retention 8 --grpc-keepalive-interval 1.5h \
         --auth-token jwt,sign-method=HS256,priv-key=k",
    );
    let stated = |key: &str| translated.get(key).unwrap_or_else(|| panic!("{key} is not stated"));
    assert_eq!([stated("member"), stated("ensemble"), stated("data")], ["b", "etcd-cluster", "/var/lib/etcd/conclave"]);
    assert_eq!(translated.members("peer"), ["10.0.0.1:2380", "10.0.0.2:2380"]);
    assert_eq!(translated.members("etcd"), ["10.0.0.1:2379", "b.example:2379"]);
    assert_eq!(stated("listen.etcd"), "[::]:2379,[::]:4001");
    let times = ["timing.heartbeat", "timing.election_min", "timing.election_max"].map(stated);
    assert_eq!(times, ["50ms", "500ms", "1000ms"]);
    let etcd = options(&translated);
    assert_eq!((etcd.max_txn_operations, etcd.token_ttl.as_secs()), (512, 60));
    assert_eq!(etcd.watch_progress_interval.as_secs(), 90);
    assert_eq!((etcd.keepalive_interval.as_secs(), etcd.lease_min_ttl_seconds), (5400, 1));
    assert_eq!(stated("limits.history_age"), "28800000ms");
    assert_eq!(etcd.tokens, "jwt,sign-method=HS256,priv-key=k");
    assert_eq!(etcd.listener.tls.client_authorities.as_deref(), Some("ca.crt"));
    assert_eq!(stated("quota.hard_bytes"), "8589934592");
    let text = &translated.text;
    assert!(
        text.contains("# --strange: ignored, because it is not an etcd flag") && !text.contains("hidden"),
        "{text}"
    );
}

#[test]
fn whoever_had_to_show_a_certificate_still_has_to() {
    let files = "--cert-file c --key-file k";
    for (line, authorities) in [
        ("--trusted-ca-file ca", Some("ca")),
        ("--trusted-ca-file ca --client-cert-auth=false", Some("ca")),
        ("--trusted-ca-file ca --client-cert-auth=1", Some("ca")),
        ("", None),
    ] {
        let translated = check(&format!("{files} {line}"));
        assert_eq!(options(&translated).listener.tls.client_authorities.as_deref(), authorities, "{}", translated.text);
    }
    for yes in ["1", "t", "T", "TRUE", "true", "True"] {
        let translated = check(&format!("{files} --client-cert-auth={yes}"));
        assert!(options(&translated).listener.tls.client_authorities.is_some(), "{}", translated.text);
    }
    for line in [
        "--listen-client-urls https://10.0.0.1:2379",
        "--auto-tls",
        "--cert-file c",
        "--client-cert-auth=perhaps",
        "--listen-peer-urls https://10.0.0.1:2380",
        "--peer-cert-file c --peer-key-file k",
        "--peer-auto-tls",
        "--client-crl-file l",
        "--peer-cert-allowed-cn member",
    ] {
        assert!(refused(line).contains("--"), "{line}");
    }
}

#[test]
fn plain_urls_stay_plain_beside_certificates() {
    let files =
        "--cert-file c --key-file k --trusted-ca-file a --peer-cert-file c --peer-key-file k --peer-trusted-ca-file a";
    let is_encrypted = |translated: &Translated| {
        ["peers.tls_certificate", "etcd.tls_certificate"].map(|key| translated.get(key).is_some())
    };
    let translated = check(files);
    assert_eq!(is_encrypted(&translated), [true, true]);
    assert!(
        translated.get("peers.tls_authorities").is_some() && translated.get("etcd.tls_client_authorities").is_some()
    );
    let urls = "--listen-client-urls http://10.0.0.1:2379 --listen-peer-urls http://10.0.0.1:2380";
    let translated = check(&format!("{files} {urls}"));
    let text = &translated.text;
    assert_eq!(is_encrypted(&translated), [false, false], "{text}");
    assert!(text.contains("# --cert-file=c: ignored, because --listen-client-urls uses http://"), "{text}");
    let both = "--listen-client-urls https://10.0.0.1:2379,http://127.0.0.1:2379 --cert-file c --key-file k";
    let translated = check(both);
    let text = &translated.text;
    assert_eq!(translated.get("listen.etcd").as_deref(), Some("10.0.0.1:2379"), "{text}");
    assert!(text.contains("http://127.0.0.1:2379 is ignored"), "{text}");
    let text = check("--listen-client-urls http://10.0.0.1:2379 --client-cert-auth").text;
    assert!(text.contains("# --client-cert-auth=true: ignored, because --listen-client-urls uses http://"), "{text}");
}

#[test]
fn metrics_keep_their_address_and_stay_encrypted_where_they_were() {
    let translated = check("--listen-metrics-urls http://127.0.0.1:2381,https://10.0.0.1:2381");
    assert_eq!(options(&translated).metrics_listen, ["127.0.0.1:2381"]);
    assert!(translated.text.contains("https://10.0.0.1:2381 is ignored"), "{}", translated.text);
}

#[test]
fn the_same_interfaces_are_listened_on_and_new_ports_are_for_this_machine() {
    for (urls, listened) in [
        ("http://10.0.0.5:2379,http://127.0.0.1:2379", "10.0.0.5:2379,127.0.0.1:2379"),
        ("http://localhost:2379,http://127.0.0.1:2379", "127.0.0.1:2379"),
        ("http://127.0.0.1:4001,http://10.0.0.5:2379", "127.0.0.1:4001,10.0.0.5:2379"),
        ("http://0.0.0.0:2379,http://10.0.0.5:2379", "[::]:2379"),
        ("http://[::1]:2379,http://[fd00::5]:2379,", "[::1]:2379,[fd00::5]:2379"),
    ] {
        let translated = check(&format!("--listen-client-urls {urls} --advertise-client-urls http://10.0.0.5:2379"));
        assert_eq!(translated.get("listen.etcd").as_deref(), Some(listened), "{}", translated.text);
    }
    let translated = check("--initial-advertise-peer-urls http://10.0.0.5:2380");
    let listened = ["listen.etcd", "listen.admin"].map(|key| translated.get(key).unwrap_or_default());
    assert_eq!(listened, ["127.0.0.1:2379", "127.0.0.1:7281"]);
    let text = &translated.text;
    assert!(text.contains("# listen.admin = 127.0.0.1:7281: new port") && text.contains("returns all data"), "{text}");
}

#[test]
fn members_have_the_same_ids_whatever_the_order_of_the_list() {
    let ids = |line: &str| {
        let translated = check(line);
        assert_eq!(translated.members("id"), ["1", "2", "3"]);
        translated.members("name")
    };
    let expected = ["a", "b", "c"];
    assert_eq!(ids("--name a --initial-cluster c=http://h3:1,a=http://h1:1,b=http://h2:1,"), expected);
    assert_eq!(ids("--name c --initial-cluster b=http://h2:1,c=http://h3:1,a=http://h1:1"), expected);
    let added = "--name a --initial-cluster c=http://h3:1,a=http://h1:1,b=http://h2:1 --initial-cluster-state existing";
    assert_eq!(ids(added), ["b", "c", "a"]);
    let translated = check(added);
    assert_eq!(translated.get("join").as_deref(), Some("true"));
    assert!(translated.text.contains("translate each with --initial-cluster-state=new"), "{}", translated.text);
    let founding = format!("{added} --initial-cluster-state=new");
    assert_eq!(ids(&founding), expected, "as many clusters run with `existing` on every member");
    let fourth = attempt(&Arguments { id: Some(4), ..of_flags(added) }).unwrap();
    assert_eq!(fourth.members("id"), ["1", "2", "4"]);
}

#[test]
fn a_first_member_alone_is_reached_by_those_that_are_added() {
    let translated = check(
        "-name node1 -initial-advertise-peer-urls http://10.0.0.1:2380 -listen-peer-urls http://10.0.0.1:2380 \
         -listen-client-urls http://10.0.0.1:2379,http://127.0.0.1:2379 -advertise-client-urls http://10.0.0.1:2379",
    );
    assert_eq!([translated.members("peer"), translated.members("etcd")], [["10.0.0.1:2380"], ["10.0.0.1:2379"]]);
}

#[test]
fn an_address_that_nobody_reaches_is_asked_for() {
    let line = "--listen-client-urls http://0.0.0.0:2379 --advertise-client-urls http://0.0.0.0:2379";
    assert!(refused(line).contains("--host=HOST"), "{}", refused(line));
    let translated = attempt(&Arguments { host: Some("m1.example".to_owned()), ..of_flags(line) }).unwrap();
    assert_eq!(translated.members("etcd"), ["m1.example:2379"]);
    assert_eq!(translated.get("listen.etcd").as_deref(), Some("[::]:2379"));
    let listed = refused("--name a --initial-cluster a=http://h:1,b=http://0.0.0.0:1");
    assert!(listed.contains("members cannot connect to b at 0.0.0.0:1"), "{listed}");
}

#[test]
fn members_on_one_machine_have_ports_of_their_own() {
    let cluster = "--initial-cluster n1=http://127.0.0.1:12380,n2=http://127.0.0.1:22380,n3=http://127.0.0.1:32380";
    let mut all = std::collections::BTreeSet::new();
    for (name, client) in [("n1", 2379), ("n2", 22379), ("n3", 32379)] {
        let client = format!("http://127.0.0.1:{client}");
        let line = format!("--name {name} --listen-client-urls {client} --advertise-client-urls {client} {cluster}");
        let translated = check(&line);
        all.extend(["listen.etcd", "listen.admin"].map(|key| translated.get(key)));
    }
    assert_eq!(all.len(), 6, "{all:?}");
}

#[test]
fn limits_keep_what_etcd_keeps() {
    let revisions = |retention: u64| {
        let line = format!("--auto-compaction-mode revision --auto-compaction-retention {retention}");
        check(&line).get("limits.history_revisions").unwrap().parse::<u64>().unwrap()
    };
    assert!(revisions(1000) >= 2000);
    assert_eq!(revisions(5_000_000), 10_000_000);
    let age = |line: &str| check(line).get("limits.history_age");
    assert_eq!(age("--auto-compaction-mode=periodic --auto-compaction-retention=30m").as_deref(), Some("1800000ms"));
    for (retention, expected) in [("0", None), ("8", Some("28800000ms"))] {
        let line = format!("--auto-compaction-retention {retention}");
        assert_eq!(age(&line).as_deref(), expected);
        let text = check(&line).text;
        assert!(text.contains(": history is also compacted beyond limits.history_revisions"), "{text}");
    }
    assert_eq!(options(&check("--bcrypt-cost 0")).bcrypt_cost, EtcdOptions::default().bcrypt_cost);
    for bytes in [10_485_760, 58_720_256, 1_000_000_000] {
        let translated = check(&format!("--max-request-bytes {bytes}"));
        assert_eq!(options(&translated).listener.max_request_bytes, bytes.min(56 << 20));
    }
    for line in
        ["--max-txn-ops=-1", "--heartbeat-interval 1s", "--grpc-keepalive-interval 5", "--discovery-srv example.com"]
    {
        let problem = refused(line);
        assert!(problem.starts_with(line.split(['=', ' ']).next().unwrap()), "{problem}");
    }
}

#[test]
fn files_are_read_as_people_save_them() {
    let clean = "ETCD_NAME=m1\nETCD_MAX_TXN_OPS=99\n";
    let stated = |translated: &Translated| {
        let text = ["member", "data"].map(|key| translated.get(key).unwrap_or_default());
        (text, options(translated).max_txn_operations)
    };
    let expected = (["m1", "m1.conclave"].map(str::to_owned), 99);
    let utf_16 = [0xFF, 0xFE].into_iter().chain(clean.encode_utf16().flat_map(u16::to_le_bytes)).collect();
    for bytes in [
        clean.as_bytes().to_vec(),
        clean.replace('\n', "\r\n").into_bytes(),
        utf_16,
        format!("\u{FEFF}# etcd\n\nexport {}\nPATH=/bin\n", clean.replace('=', " = ")).into_bytes(),
        b"ETCD_NAME=\"m1\" # the first\nETCD_MAX_TXN_OPS='99'\nETCD_INITIAL_CLUSTER=\n".to_vec(),
    ] {
        assert_eq!(stated(&of_file(&bytes, false).unwrap()), expected, "{bytes:?}");
    }
    for (text, is_yaml) in [("", false), ("name: m1\n", false), ("", true), ("tickTime: 2000\n", true), ("{}", true)] {
        assert!(of_file(text.as_bytes(), is_yaml).is_err(), "{text:?}");
    }
}

#[test]
fn the_configuration_file_counts_alone() {
    let text = "name: 'db0'\nlisten-client-urls: https://localhost:2379,https://10.0.0.1:2379\ngrpc-keepalive-interval: 60000000000\n\
                initial-advertise-peer-urls: http://10.0.0.1:2380\ninitial-cluster: db0=http://10.0.0.1:2380,\n\
                client-transport-security:\n  cert-file: c\n  key-file: k\n  client-cert-auth: true\n  trusted-ca-file: a\n";
    let translated = of_file(text.as_bytes(), true).unwrap();
    assert_eq!((translated.get("member").as_deref(), translated.members("name").len()), (Some("db0"), 1));
    assert_eq!(translated.get("listen.etcd").as_deref(), Some("127.0.0.1:2379,10.0.0.1:2379"));
    assert_eq!(options(&translated).listener.tls.client_authorities.as_deref(), Some("a"));
    assert_eq!(options(&translated).keepalive_interval.as_secs(), 60);
}

#[test]
fn secrets_are_not_repeated() {
    let Translated { text, .. } = check(
        "--initial-cluster default=http://h:1 --discovery-password hidden --discovery-user u:hidden --discovery http://u:hidden@h/1",
    );
    assert!(text.contains("# --discovery-password: ") && !text.contains("hidden"), "{text}");
}

#[test]
fn every_flag_stands_in_the_table_once_and_leads_to_a_key() {
    let names: std::collections::BTreeSet<&str> = FLAGS.iter().map(|(name, _)| *name).collect();
    assert_eq!(names.len(), FLAGS.len());
    assert!(SWITCHES.iter().all(|switch| names.contains(switch)));
    let keys = (FRONT_END.settings)().keys();
    for (name, translation) in FLAGS {
        use Translation::{Choice, Count, Milliseconds, Seconds, Span};
        if let Choice(key, _) | Count(key) | Milliseconds(key) | Seconds(key) | Span(key) = translation {
            let is_known = !key.starts_with("etcd.") || keys.iter().any(|known| known.name == *key);
            assert!(is_known, "{name}: {key}");
        }
    }
}

#[test]
fn a_refusal_names_the_flag_that_it_is_about() {
    for flag in [
        "--auth-token=1",
        "--auto-tls=1",
        "--client-cert-auth=1",
        "--election-timeout=1",
        "--heartbeat-interval=1000",
        "--peer-auto-tls=1",
        "--peer-client-cert-auth=1",
        "--trusted-ca-file=1",
    ] {
        let (name, _) = flag.split_once('=').unwrap();
        assert!(refused(flag).starts_with(name), "{flag}: {}", refused(flag));
    }
}

#[test]
fn for_a_live_import_the_members_leave_the_ports_of_etcd_alone() {
    let cluster =
        "--initial-cluster a=http://h1:2380,b=http://h1:7271,c=http://h2:2380 --initial-cluster-state existing";
    for (name, listened) in [("a", "[::]:7272"), ("b", "[::]:7273"), ("c", "[::]:7271")] {
        let line = format!("--name {name} --listen-peer-urls http://0.0.0.0:2380 {cluster}");
        let translated = attempt(&Arguments { live: true, ..of_flags(&line) }).unwrap();
        assert_eq!(translated.members("peer"), ["h1:7272", "h1:7273", "h2:7271"]);
        assert_eq!((translated.get("listen.peer").as_deref(), translated.get("join")), (Some(listened), None));
        assert!(options(&translated).awaits_import);
    }
}

#[test]
fn a_data_folder_that_the_systemd_unit_cannot_write_is_named() {
    let arguments = of_flags("--data-dir /var/lib/etcd");
    let text = attempt(&arguments).unwrap().text;
    assert!(text.contains("# data = /var/lib/etcd/conclave: the systemd unit cannot write there"), "{text}");
    let translated = attempt(&Arguments { data: Some("/var/lib/conclave".to_owned()), ..arguments }).unwrap();
    assert_eq!(translated.get("data").as_deref(), Some("/var/lib/conclave"));
    assert!(!translated.text.contains("systemd"), "{}", translated.text);
}

#[test]
fn switches_and_addresses_without_effect_are_named() {
    let Translated { text, .. } = check(
        "--listen-client-urls http://h:1 --listen-peer-urls http://h:2 --auto-tls --peer-client-cert-auth \
         --advertise-client-urls http://h:1,http://other:1",
    );
    for named in ["# --auto-tls=true: ignored", "# --peer-client-cert-auth=true: ignored", "only one address, h:1"] {
        assert!(text.contains(named), "{named} is missing in\n{text}");
    }
}
