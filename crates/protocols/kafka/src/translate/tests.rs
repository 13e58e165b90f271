//! Translations of controllers' files. Every translation is read by the keys of this protocol.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use settings::translation::ClientPort;
use settings::translation::testing::{OneProtocol, Translated};

use super::keys::{KEYS, Translation, find};
use super::{Arguments, translate};
use crate::FRONT_END;
use crate::settings::{Rules, Settings};
use crate::tables::snapshot::snapshot;
use crate::testing::Leader;

const CLUSTER_ID: &str = "hYv6ErMhQUC93bEqWBO0Sw";

/// The second of three controllers.
const CONTROLLER: &str = "process.roles=controller\nnode.id=20\ncontroller.listener.names=CONTROLLER\n\
    listeners=CONTROLLER://:9093\ncontroller.quorum.voters=30@three:9093,10@one:9093,20@two:9093\n";

const TLS: &str = "listener.security.protocol.map=CONTROLLER:SSL\nssl.keystore.location=/etc/kafka/node.jks\n";
const SASL: &str = "listener.security.protocol.map=CONTROLLER:SASL_PLAINTEXT\nsasl.enabled.mechanisms=SCRAM-SHA-512\n";
const PLAIN: &str = "sasl.enabled.mechanisms=PLAIN\nlistener.name.controller.plain.sasl.jaas.config=\
    org.apache.kafka.common.security.plain.PlainLoginModule required username=\"a\" password=\"hidden\" \\\n  ";

/// The translation of these lines behind those of [`CONTROLLER`]. Later lines replace earlier ones.
fn attempt(lines: &str, arguments: Arguments) -> Result<Translated, String> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("server.properties");
    fs::write(&file, format!("{CONTROLLER}{lines}")).unwrap();
    let port = ClientPort { name: FRONT_END.name, title: FRONT_END.title, port: FRONT_END.ports[0].number };
    let schema = OneProtocol { port, section: (FRONT_END.settings)() };
    let translated = translate(&Arguments { file, ..arguments }, &schema);
    let (Ok(text) | Err(text)) = &translated;
    assert!(!text.contains("hidden"), "a secret is in\n{text}");
    let translated = schema.read(&translated?)?;
    assert_eq!(translated.section.check(), [""; 0], "{}", translated.text);
    Ok(translated)
}

#[track_caller]
fn check(lines: &str) -> Translated {
    attempt(lines, Arguments::default()).unwrap_or_else(|refused| panic!("{refused}\n{lines}"))
}

#[track_caller]
fn assert_refused(lines: &str, words: &str) {
    let error = attempt(lines, Arguments::default()).map(|translated| translated.text).unwrap_err();
    assert!(error.contains(words), "{error}");
}

#[track_caller]
fn assert_states(translated: &Translated, values: &[(&str, &str)]) {
    for (key, value) in values {
        assert_eq!(translated.get(key).unwrap_or_default(), *value, "{key} in\n{}", translated.text);
    }
}

#[test]
fn a_controller_keeps_its_address_and_its_rules() {
    let translated = check(
        "num.partitions=6\ndefault.replication.factor=3\nmin.insync.replicas=2\ndelete.topic.enable=FALSE\n\
         broker.session.timeout.ms=18000\nmax.connections=500\nlistener.name.controller.max.connections=900\n\
         max.connections.per.ip=2147483647\nsocket.request.max.bytes=4194304\nauto.leader.rebalance.enable=false\n\
         authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer\nsuper.users=User:a;User:CN=b,O=c\n\
         remote.log.storage.system.enable=true\n\
         group.consumer.max.session.timeout.ms=90000\nunclean.leader.election.enable=true\nallow.everyone.if.no.acl.found=true\n",
    );
    assert_eq!(translated.members("kafka"), ["one:9093", "two:9093", "three:9093"]);
    assert_eq!(translated.members("peer"), ["one:7271", "two:7271", "three:7271"]);
    assert_states(&translated, &[("member", "m2"), ("listen.kafka", "[::]:9093"), ("peers.tls_key", "m2.key")]);
    let settings: &Settings = translated.section.values();
    let rules = Rules {
        session_timeout: std::time::Duration::from_secs(18),
        partitions: 6,
        replication_factor: 3,
        rebalance_leaders: false,
        unclean_elections: true,
        authorization: Some(true),
        super_users: Some("User:a;User:CN=b,O=c".into()),
        allow_without_acl: true,
        min_in_sync: 2,
        delete_topics: false,
        group_limits: Some("group.consumer.max.session.timeout.ms=90000".into()),
        registration_bytes: None,
        tiered_storage: true,
        first_release: "4.0",
    };
    assert_eq!(settings.rules, rules);
    let listener = &settings.listener;
    assert_eq!((listener.connections, listener.connections_per_address, listener.max_request_bytes), (500, 0, 4 << 20));
}

#[test]
fn a_node_that_is_broker_too_keeps_only_what_its_controller_had() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("meta.properties"), format!("node.id=20\ncluster.id={CLUSTER_ID}\n")).unwrap();
    let lines = format!(
        "process.roles=broker,controller\ncontroller.quorum.voters=\ncontroller.quorum.bootstrap.servers=kafka:9093\n\
         listeners=SSL://:9092,controller://10.0.0.1:9093\nlistener.security.protocol.map=SSL:SSL,controller:plaintext\n\
         advertised.listeners=SSL://kafka:9092,CONTROLLER://kafka:9093\nlog.dirs={},/other\nssl.cipher.suites=some\n\
         ssl.keystore.location=/k.jks\nlistener.name.ssl.ssl.key.password=hidden\noffsets.topic.num.partitions=3\n",
        folder.path().display()
    );
    let translated = check(&lines);
    let stated =
        [("kafka.cluster_id", CLUSTER_ID), ("listen.kafka", "10.0.0.1:9093"), ("listen.peer", "127.0.0.1:7271")];
    assert_states(&translated, &stated);
    assert_states(&translated, &[("kafka.tls_certificate", "")]);
    for words in ["set process.roles=broker", "no effect: offsets.topic.num.partitions", "ssl.cipher.suites: ignored"] {
        assert!(translated.text.contains(words), "{words} in\n{}", translated.text);
    }
    let other = Arguments { cluster_id: Some("3Db5QLSqSZieL3rJBUUegA".into()), ..Arguments::default() };
    assert!(attempt(&lines, other).is_err_and(|error| error.contains(CLUSTER_ID)));
}

#[test]
fn all_controllers_get_the_same_members() {
    let servers = |list: &str| format!("controller.quorum.voters=\ncontroller.quorum.bootstrap.servers={list}\n");
    let on = |host: &str| Arguments { host: Some(host.into()), ..Arguments::default() };
    let first = servers("b:9093,a:9093,[::1]:9093");
    let second = servers("[::1]:9093, A:9093, b:9093");
    let one = attempt(&first, on("a")).unwrap();
    let other = attempt(&second, on("::1")).unwrap();
    assert_eq!(one.members("kafka"), other.members("kafka"));
    assert_states(&one, &[("member", "m2")]);
    assert_states(&other, &[("member", "m1"), ("listen.kafka", "[::]:9093")]);
    assert_refused(&first, "--host");
    let local = check(&servers("localhost:9092,localhost:9093,127.0.0.1:7271"));
    assert_eq!(local.members("peer"), ["127.0.0.1:7272", "localhost:7273", "localhost:7274"]);
    // The log has one voter, and the file three.
    let folder = tempfile::tempdir().unwrap();
    let log = folder.path().join("__cluster_metadata-0");
    fs::create_dir(&log).unwrap();
    let bytes = snapshot(&Leader::new(Rules::default(), CLUSTER_ID).state);
    fs::write(log.join("00000000000000000009-0000000001.checkpoint"), bytes).unwrap();
    let lines = format!("metadata.log.dir={}\n", folder.path().display());
    assert_refused(&lines, "the metadata log has the voters {3001}");
    let voters = Arguments { voters: Some("20@two:9093".into()), ..Arguments::default() };
    assert_eq!(attempt(&lines, voters).unwrap().members("kafka"), ["two:9093"]);
}

#[test]
fn certificates_are_demanded_as_before() {
    let lines =
        format!("{TLS}ssl.truststore.location=/ca.crt\nssl.truststore.type=PEM\nssl.keystore.password=hidden\n");
    let certificate = "kafka.tls_certificate";
    let authorities = "kafka.tls_client_authorities";
    assert_states(
        &check(&lines),
        &[(certificate, "/etc/kafka/node.pem"), (authorities, ""), ("peers.tls_authorities", "members.pem")],
    );
    let required = format!("{lines}ssl.client.auth=required\n");
    assert_states(&check(&required), &[(authorities, "/ca.crt"), ("kafka.tls_client_optional", "")]);
    let own = "listener.name.controller.ssl.client.auth";
    assert_states(&check(&format!("{required}{own}=requested\n")), &[("kafka.tls_client_optional", "true")]);
    // With SASL, Kafka heeds only the listener's own setting.
    let both = format!("{required}{SASL}listener.security.protocol.map=CONTROLLER:SASL_SSL\n");
    assert_states(
        &check(&both),
        &[(authorities, ""), ("kafka.sasl_mechanisms", "SCRAM-SHA-512"), ("kafka.sasl_users", "")],
    );
    assert_states(&check(&format!("{both}{own}=required\n")), &[(authorities, "/ca.crt")]);
    let inline =
        format!("{TLS}ssl.keystore.key=-----BEGIN PRIVATE KEY----- hidden\nhiddenAAAA==\nssl.key.password=hidden\n");
    assert_states(&check(&inline), &[(certificate, "kafka-keystore.pem")]);
    let rules = check(&format!("{TLS}ssl.principal.mapping.rules=RULE:^CN=(.*?),.*$/$1/L,DEFAULT\n"));
    assert_states(&rules, &[("kafka.tls_principal_rules", "RULE:^CN=(.*?),.*$/$1/L,DEFAULT")]);
}

#[test]
fn users_of_plain_go_into_a_file_of_their_own() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("kafka.users");
    let to_file = || Arguments { users_file: Some(file.clone()), ..Arguments::default() };
    let lines = format!("{SASL}{PLAIN}user_a=\"hidden;=x y\" user_b = 'hid\\\\'den' user_c=hidden;\n");
    assert_refused(&lines, "--users-file");
    for wrong in ["user_a=\"hidden", "user_a=\"\";", "user_a=\"${file:hidden}\";", "user_a=\"hidden #\";", ";"] {
        let error = attempt(&format!("{SASL}{PLAIN}{wrong}\n"), to_file()).err().unwrap();
        assert!(error.contains("plain.sasl.jaas.config"), "{error}");
    }
    assert!(attempt(&format!("{lines}num.partitions=x\n"), to_file()).is_err() && !file.exists());
    for _ in 0..2 {
        let translated = attempt(&lines, to_file()).unwrap();
        assert_states(&translated, &[("kafka.sasl_users", file.to_str().unwrap()), ("kafka.sasl_mechanisms", "PLAIN")]);
        assert_eq!(fs::read_to_string(&file).unwrap(), "a:\"hidden;=x y\"\nb:\"hid'den\"\nc:hidden\n");
        assert_eq!(translated.section.check_files(folder.path()), [""; 0]);
    }
    assert_eq!(fs::metadata(&file).unwrap().permissions().mode() & 0o777, 0o600);
}

#[test]
fn the_users_are_exactly_those_that_kafka_let_in() {
    let users = |lines: &str| {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("kafka.users");
        attempt(&format!("{SASL}{lines}"), Arguments { users_file: Some(file.clone()), ..Arguments::default() })?;
        Ok::<_, String>(fs::read_to_string(file).unwrap())
    };
    let written = users(&format!("{PLAIN}user_a=\"xä\" user_b=\"x\\u00e4\";\n")).unwrap();
    assert_eq!(written.replace('"', ""), "a:xÃ¤\nb:xä\n");
    let provided = users(&format!("{PLAIN}user_a=\"hidden\" ${{env:OTHERS}};\n")).unwrap_err();
    assert!(provided.contains("config providers"), "{provided}");
    let ignored = users("sasl.enabled.mechanisms=PLAIN\nplain.sasl.jaas.config=a.B required user_a=\"hidden\";\n");
    assert!(ignored.is_err_and(|error| error.contains("is missing")));
}

#[test]
fn a_guard_without_a_counterpart_ends_the_translation() {
    let secured = format!("{TLS}{SASL}listener.security.protocol.map=CONTROLLER:SASL_SSL\n");
    for (names, translation) in KEYS {
        let Translation::Guard(harmless, _) = translation else { continue };
        for name in names.split_whitespace() {
            assert_refused(&format!("{secured}{name}=hidden\n"), &format!("{name}: not supported"));
            check(&format!("{secured}{name}=hidden\n{name}={harmless}\n"));
        }
    }
    for line in [
        "authorizer.class.name=org.example.Authorizer",
        "sasl.enabled.mechanisms=GSSAPI,SCRAM-SHA-512",
        "sasl.enabled.mechanisms=",
        "max.connections.per.ip=0",
        "ssl.enabled.protocols=TLSv1.3",
        "super.users=${env:USERS}",
        "listener.name.controller.max.connection.creation.rate=5",
        "listener.name.controller.scram-sha-512.sasl.server.callback.handler.class=a.B",
        "listener.name.controller.scram-sha-512.connections.max.reauth.ms=5",
    ] {
        assert_refused(&format!("{secured}{line}\n"), line.split('=').next().unwrap());
    }
}

#[test]
fn lines_that_kafka_reads_otherwise_open_nothing() {
    assert_refused("Allow.Everyone.If.No.Acl.Found=true\n", "Kafka ignores this name");
    assert_refused("super.users=User:a;User:b # not yet\n", "part of the value");
    assert_refused("allow.everyone.if.no.acl.found=true\u{200B}\n", "true or false");
    assert_refused("\u{A0}super.users=User:a\n", "Kafka ignores this line");
    assert_states(&check("super.users=User:ä\n"), &[("kafka.super_users", "User:Ã¤")]);
    assert!(check(&format!("{TLS}ssl.truststore.file=a\n")).text.contains("ssl.truststore.file: ignored: unknown"));
    assert_states(&check("super.users=User:a\nsuper.users=\n"), &[("kafka.super_users", "")]);
    assert_states(&check("listener.name.controller.super.users=User:a\n"), &[("kafka.super_users", "")]);
    for (lines, words) in [
        ("process.roles=broker", "role `controller` is missing"),
        ("process.roles=", "process.roles is missing"),
        ("listeners=OTHER://:1", "listeners=OTHER://:1: the listener of"),
        ("listener.security.protocol.map=OTHER:SSL", "map CONTROLLER"),
        ("node.id=4", "none of these voters"),
        ("controller.quorum.voters=20@0.0.0.0:9093", "ID@HOST:PORT"),
        ("controller.quorum.voters=20@a:1,20@b:1", "twice"),
        ("delete.topic.enable=no", "true or false"),
        ("min.insync.replicas=-2", "whole number"),
    ] {
        assert_refused(lines, words);
    }
}

/// `kafka_settings.txt` has the names of `KafkaConfig.configDef()` in Kafka 4.4.
#[test]
fn each_setting_of_kafka_is_translated_or_named() {
    let names: Vec<&str> = include_str!("kafka_settings.txt").lines().collect();
    assert_eq!(names.iter().filter(|name| find(name).is_none()).collect::<Vec<_>>(), [&""; 0]);
    let is_left = |name: &&str| matches!(find(name), Some(Translation::No(_) | Translation::Brokers));
    let left: Vec<&str> = names.iter().copied().filter(is_left).chain(["unheard.of"]).collect();
    let text = check(&left.iter().flat_map(|name| [name, "=hidden\n"]).collect::<String>()).text;
    for name in left {
        assert!(text.split([' ', ',', ':', '\n']).any(|word| word == name), "{name} is not named in\n{text}");
    }
    let limits = names.iter().filter(|name| matches!(find(name), Some(Translation::GroupLimit)));
    let translated = check(&limits.flat_map(|name| [name, "=5\n"]).collect::<String>());
    assert_eq!(translated.get("kafka.group_limits").unwrap().split(',').count(), 27);
}

#[test]
fn the_manual_has_the_table_of_settings() {
    let quoted =
        |names: &mut dyn Iterator<Item = &str>| names.map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ");
    let row = |(names, translation): &(&str, Translation)| {
        let here = match *translation {
            Translation::Count(key)
            | Translation::Limit(key)
            | Translation::Time(key, _)
            | Translation::Flag(key)
            | Translation::Text(key) => format!("`{key}`"),
            Translation::Elsewhere(keys) => quoted(&mut keys.iter().copied()),
            Translation::GroupLimit => "`kafka.group_limits`".to_owned(),
            Translation::Guard(_, why) => format!("**Not supported:** {why}."),
            Translation::No(why) => format!("Not supported: {why}."),
            Translation::Brokers => "Only brokers read it.".to_owned(),
        };
        format!("| {} | {here} |\n", quoted(&mut names.split_whitespace()))
    };
    let table = format!("| setting | in Conclave |\n|---|---|\n{}\n", KEYS.iter().map(row).collect::<String>());
    let page =
        fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/kafka-migration.md")).unwrap();
    assert!(page.contains(&table), "docs/reference/kafka-migration.md needs this table:\n{table}");
}
