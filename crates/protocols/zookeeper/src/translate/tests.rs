//! Translations of ZooKeeper's files. Every translation is read by the keys of this protocol; tests of the program read them by
//! all.

use std::path::Path;

use settings::translation::ClientPort;
use settings::translation::testing::{OneProtocol, Translated};

use super::keys::{KEYS, Translation};
use super::{Arguments, translate};
use crate::FRONT_END;
use crate::settings::ZooKeeperSettings;

fn attempt(text: &str, member: Option<u64>, host: Option<&str>) -> Result<Translated, String> {
    attempt_with(text, Arguments { member, host: host.map(str::to_owned), ..Arguments::default() })
}

fn attempt_with(text: &str, arguments: Arguments) -> Result<Translated, String> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("zoo.cfg");
    std::fs::write(&file, text).unwrap();
    std::fs::write(folder.path().join("zoo.cfg.dynamic"), DYNAMIC).unwrap();
    let port = ClientPort { name: FRONT_END.name, title: FRONT_END.title, port: FRONT_END.ports[0].number };
    let schema = OneProtocol { port, section: (FRONT_END.settings)() };
    schema.read(&translate(&Arguments { file, ..arguments }, &schema)?)
}

const DYNAMIC: &str = "server.1 = 10.0.0.1:2888:3888:participant;0.0.0.0:2181\nserver.2 = 10.0.0.2:2888:3888:participant;2182\nversion=1\n";

fn check(text: &str, number: Option<u64>) -> Translated {
    attempt(text, number, None).unwrap_or_else(|refused| panic!("{refused}\n{text}"))
}

fn refused(text: &str, number: Option<u64>) -> String {
    attempt(text, number, None).err().unwrap_or_else(|| panic!("{text} is translated"))
}

fn zookeeper(translated: &Translated) -> &ZooKeeperSettings {
    translated.section.values()
}

fn stated(translated: &Translated, key: &str) -> String {
    translated.get(key).unwrap_or_else(|| panic!("{key} is not stated in\n{}", translated.text))
}

/// The members' addresses for each other and for clients.
fn addresses(translated: &Translated) -> [Vec<String>; 2] {
    ["peer", "zookeeper"].map(|port| translated.members(port))
}

#[test]
fn an_ensemble_keeps_its_hosts_ports_and_limits() {
    let text = "\
        # a comment\n\
        tickTime=3000\ndataDir=/var/lib/zookeeper/\nclientPort=2182\ninitLimit=10\nsyncLimit=5\nmaxClientCnxns=7\n\
        minSessionTimeout=-1\nzookeeper.jute.maxbuffer=0x3fffff\n4lw.commands.whitelist=ruok, mntr, xyzz\n\
        zookeeper.enforceQuota=TRUE\nautopurge.purgeInterval=1\nDigestAuthenticationProvider.digestAlg=SHA-256\n\
        server.1=one.example:2888:3888\nserver.2=two.example:2889:3889:participant;2183\n\
        server.3=three.example:2888:3888:observer;0.0.0.0:2184\nmysterious.key=x\n";
    let translated = check(text, Some(2));
    assert_eq!(["member", "data"].map(|key| stated(&translated, key)), ["m2", "/var/lib/zookeeper/conclave"]);
    assert_eq!(translated.members("id"), ["1", "2"]);
    let expected = [["one.example:2888", "two.example:2889"], ["one.example:2182", "two.example:2183"]];
    assert_eq!(addresses(&translated), expected);
    assert_eq!(stated(&translated, "listen.zookeeper"), "[::]:2183");
    let options = &zookeeper(&translated).options;
    assert_eq!(options.session_bounds(), (6000, 60_000));
    assert_eq!((options.listener.connections_per_address, options.listener.max_request_bytes), (7, 0x3f_ffff));
    assert_eq!(options.words.iter().collect::<Vec<_>>(), ["mntr", "ruok"]);
    assert!(zookeeper(&translated).rules.enforce_quotas);
    for named in [
        "no effect: autopurge.purgeInterval (old log",
        "mysterious.key: ignored",
        "digestAlg=SHA-256: ignored: digests must use SHA-1",
        "server.3 is an observer",
        "unsupported four-letter words: xyzz",
    ] {
        assert!(translated.text.contains(named), "{named} is missing in\n{}", translated.text);
    }
}

#[test]
fn a_server_alone_becomes_an_ensemble_of_one() {
    let translated = check("dataDir=data\nclientPort=2181\n", None);
    assert_eq!((stated(&translated, "member"), translated.members("name").len()), ("m1".to_owned(), 1));
    let options = &zookeeper(&translated).options;
    assert_eq!(options.words.iter().collect::<Vec<_>>(), ["srvr"], "as there without a whitelist");
    assert_eq!(options.session_bounds(), (6000, 60_000), "as there without tickTime");
    let listened = ["listen.zookeeper", "listen.admin"].map(|key| stated(&translated, key));
    assert_eq!(listened, ["[::]:2181", "127.0.0.1:7281"]);
}

#[test]
fn servers_numbered_from_0_become_an_ensemble() {
    let text = "dataDir=d\nclientPort=2181\nserver.0=10.0.0.2:2888:3888\nserver.1=10.0.0.3:2888:3888\nserver.2=10.0.0.4:2888:3888\n";
    for number in 0..3 {
        let translated = check(text, Some(number));
        assert_eq!(stated(&translated, "member"), format!("m{number}"));
        assert_eq!([translated.members("name"), translated.members("id")], [["m0", "m1", "m2"], ["1", "2", "3"]]);
    }
    assert!(refused(text, None).contains("the server's number is missing"));
    assert!(refused(text, Some(7)).contains("the line server.7 is missing"));
}

#[test]
fn an_own_line_without_an_address_asks_for_one() {
    let text = "dataDir=d\nclientPort=2181\nserver.1=0.0.0.0:2888:3888\nserver.2=10.0.0.2:2888:3888\n";
    assert!(refused(text, None).contains("--host=HOST"));
    let translated = attempt(text, None, Some("10.0.0.1")).unwrap();
    assert_eq!(addresses(&translated).map(|of_each| of_each[0].clone()), ["10.0.0.1:2888", "10.0.0.1:2181"]);
    assert_eq!(["member", "listen.peer"].map(|key| stated(&translated, key)), ["m1", "[::]:2888"]);
    assert!(refused(text, Some(2)).contains("server.1=0.0.0.0:2888: members cannot connect to this address"));
}

#[test]
fn only_a_line_without_an_address_takes_that_of_the_command_line() {
    let text = "dataDir=d\nclientPort=2181\nserver.1=10.0.0.1:2888:3888\nserver.2=10.0.0.2:2888:3888\n";
    let translated = attempt(text, Some(1), Some("m1.example")).unwrap();
    let own = addresses(&translated).map(|of_each| of_each[0].clone());
    assert_eq!(own, ["10.0.0.1:2888", "10.0.0.1:2181"], "as in the files of the others");
}

#[test]
fn addresses_and_numbers_that_cannot_be_are_refused() {
    let ports = "dataDir=d\nclientPort=2181\nsecureClientPort=2281\n";
    for line in ["clientPortAddress=fe80::1%eth0", "secureClientPortAddress=fe80::1%eth0"] {
        assert!(refused(&format!("{ports}{line}\n"), None).contains(&format!("{line}: a host name")), "{line}");
    }
    refused(&format!("dataDir=d\nserver.0=a:1:2\nserver.{}=b:1:2\n", u64::MAX), Some(0));
}

#[test]
fn an_encrypted_port_in_the_line_of_a_server_is_named() {
    let translated = check("dataDir=d\nserver.1=10.0.0.1:2888:3888;2181;2281\n", None);
    assert_eq!(stated(&translated, "listen.zookeeper"), "[::]:2181");
    let text = &translated.text;
    assert!(text.contains("its TLS port for clients is ignored: set secureClientPort"), "{text}");
}

#[test]
fn a_single_server_opens_no_port_for_others_that_was_closed() {
    let text = "dataDir=d\nclientPort=2181\nserver.1=10.0.0.1:2888:3888\n";
    let translated = check(text, None);
    assert_eq!(addresses(&translated), [["10.0.0.1:2888"], ["10.0.0.1:2181"]]);
    assert_eq!(stated(&translated, "listen.peer"), "127.0.0.1:2888");
    assert!(translated.text.contains("# listen.peer = 127.0.0.1:2888: new port"), "{}", translated.text);
    let translated = check(&format!("{text}standaloneEnabled=false\n"), None);
    assert_eq!(translated.get("listen.peer"), None, "it serves as an ensemble there, at its address for members");
}

#[test]
fn the_dynamic_file_is_read() {
    let translated = check("dataDir=d\ndynamicConfigFile=/opt/zookeeper/conf/zoo.cfg.dynamic\n", Some(2));
    let expected = [["10.0.0.1:2888", "10.0.0.2:2888"], ["10.0.0.1:2181", "10.0.0.2:2182"]];
    assert_eq!(addresses(&translated), expected);
    assert_eq!(stated(&translated, "listen.zookeeper"), "[::]:2182");
    assert_eq!(zookeeper(&translated).options.advertised_addresses.as_deref(), Some("members"));
    let silent = check("dataDir=d\nclientPort=2181\nreconfigEnabled=true\nserver.1=h:2888:3888\n", Some(1));
    assert_eq!(zookeeper(&silent).options.advertised_addresses.as_deref(), Some("none"));
    assert!(refused("dataDir=d\ndynamicConfigFile=gone\n", Some(1)).contains("dynamicConfigFile=gone: file not found"));
}

#[test]
fn the_same_result_comes_from_every_way_to_write_a_file() {
    let clean = "tickTime=2000\ndataDir=/srv/zk\nclientPort=2181\nserver.1=h1:2888:3888\nserver.2=h2:2888:3888\n";
    let expected = check(clean, Some(1)).text;
    for text in [
        clean.replace('=', " = "),
        clean.replace('=', ": "),
        clean.replace('\n', "\r\n"),
        clean.replace('\n', " # a note\n\n"),
        clean.replace("/srv/zk", "\u{201C}/srv/zk/\u{201D}"),
        clean.replace("tickTime", "ticktime").replace("server", "Server"),
        format!("\u{FEFF}{clean}maxClientCnxns=\n"),
    ] {
        assert_eq!(check(&text, Some(1)).text, expected, "{text}");
    }
    for other in ["", "tickTime: 2000\n", "<configuration/>\n", "{\"dataDir\": 1}\n", DYNAMIC] {
        assert!(refused(other, None).contains("dataDir is missing"), "{other}");
    }
    assert!(
        refused("dataDir=d\nserver.1=h:1:2\nserver.2=\n", Some(1))
            .contains("zoo.cfg:3: server.2: the server's address")
    );
    assert!(refused("dataDir=d\ntickTime=2s\n", None).contains("zoo.cfg:2: tickTime=2s: must be a whole number"));
}

#[test]
fn a_line_that_zookeeper_ignores_lets_nobody_in() {
    for line in ["skipacl=yes", "skipACL=\"yes\"", "skipACL=yes # for now", "SSL.clientAuth=none"] {
        let problem = refused(&format!("dataDir=d\n{line}\n"), None);
        assert!(problem.contains("zoo.cfg:2: ") && problem.contains("without quotes or a note"), "{problem}");
    }
}

#[test]
fn clients_must_prove_who_they_are_where_they_had_to() {
    let schemes = |text: &str| -> Vec<String> {
        let translated = check(&format!("dataDir=d\n{text}"), None);
        zookeeper(&translated).options.required_schemes.iter().cloned().collect()
    };
    assert_eq!(schemes("sessionRequireClientSASLAuth=True\nenforce.auth.schemes=digest\n"), ["sasl"]);
    assert_eq!(schemes("enforce.auth.enabled=true\nenforce.auth.schemes=digest, sasl\n"), ["digest", "sasl"]);
    assert!(schemes("enforce.auth.schemes=digest\n").is_empty());
    for (value, is_skipped) in [("yes", true), ("no", false), ("true", false)] {
        let translated = check(&format!("dataDir=d\nskipACL={value}\nreconfigEnabled=false\n"), None);
        assert_eq!(zookeeper(&translated).options.skip_access_lists, is_skipped, "{}", translated.text);
    }
    assert!(
        refused("dataDir=d\nquorum.auth.serverRequireSasl=true\n", None)
            .contains("SASL between members is not supported")
    );
    assert!(refused("dataDir=d\nssl.crl=true\n", None).contains("revoked certificates"));
}

#[test]
fn encryption_is_taken_over_and_never_dropped() {
    let text = "dataDir=d\nsecureClientPort=2281\nssl.keyStore.location=/k.pem\nssl.trustStore.location=/t.pem\n";
    for (mode, clients) in [
        ("", tls::ClientCertificates::Required),
        ("ssl.clientAuth=NEED\n", tls::ClientCertificates::Required),
        ("ssl.clientAuth=want\n", tls::ClientCertificates::Optional),
        ("ssl.clientAuth=none\n", tls::ClientCertificates::Ignored),
    ] {
        let translated = check(&format!("{text}{mode}"), None);
        let files = zookeeper(&translated).options.listener.tls.settings(Path::new("/")).unwrap();
        assert_eq!((files.certificate, files.clients), ("/k.pem".into(), clients));
        assert_eq!(stated(&translated, "listen.zookeeper"), "[::]:2281");
    }
    let translated = check(&text.replace(".pem", ".jks"), None);
    assert_eq!(zookeeper(&translated).options.listener.tls.certificate.as_deref(), Some("/k.pem"));
    let remark = "ssl.keyStore.location=/k.jks: convert it to PEM";
    assert!(translated.text.contains(remark), "{}", translated.text);
    assert!(refused("dataDir=d\nsecureClientPort=2281\n", None).contains("add ssl.keyStore.location to this file"));

    let quorum = "dataDir=d\nssl.quorum.keyStore.location=/k.pem\nssl.quorum.trustStore.location=/t.pem\n";
    let translated = check(&format!("{quorum}sslQuorum=TRUE\n"), None);
    let files = ["peers.tls_certificate", "peers.tls_key", "peers.tls_authorities"];
    assert_eq!(files.map(|key| stated(&translated, key)), ["/k.pem", "/k.pem", "/t.pem"]);
    assert_eq!(check(quorum, None).get("peers.tls_certificate"), None);
    assert!(refused("dataDir=d\nsslQuorum=true\n", None).contains("ssl.quorum.keyStore.location"));
    let translated = check("dataDir=d\nssl.keyStore.location=/k.pem\n", None);
    assert_eq!(zookeeper(&translated).options.listener.tls.certificate, None, "{}", translated.text);
    assert!(translated.text.contains("TLS for clients is off without secureClientPort"), "{}", translated.text);
}

#[test]
fn a_server_with_only_an_encrypted_port_gets_no_plain_one() {
    let text = "dataDir=d\nsecureClientPort=2281\nssl.keyStore.location=/k.pem\nserver.1=one.example:2888:3888\n";
    for closed in ["", "clientPort=0\n", "clientPort=0\nclient.portUnification=true\n"] {
        let translated = check(&format!("{text}{closed}"), Some(1));
        let keys = ["listen.zookeeper", "zookeeper.tls_mode"].map(|key| stated(&translated, key));
        assert_eq!(keys, ["[::]:2281", "required"], "{closed}");
        assert_eq!(translated.members("zookeeper"), ["one.example:2281"]);
        assert_eq!(translated.section.check(), [""; 0], "{closed}");
        assert_eq!(zookeeper(&translated).tls_listen, None);
    }
    let unified = check(&format!("{text}clientPort=2181\nclient.portUnification=true\n"), Some(1));
    assert_eq!(stated(&unified, "zookeeper.tls_mode"), "optional");
    for plain in ["clientPort=2181\n", "clientPort=0\nserver.1=one.example:2888:3888;2181\n"] {
        let translated = check(&format!("{text}{plain}"), Some(1));
        let keys = ["listen.zookeeper", "zookeeper.tls_listen"].map(|key| stated(&translated, key));
        assert_eq!(keys, ["[::]:2181", "[::]:2281"], "{plain}");
        assert_eq!(translated.members("zookeeper"), ["one.example:2181"]);
    }
    let plain = check("dataDir=d\nclientPort=2181\nsecureClientPort=0\n", None);
    assert_eq!((&zookeeper(&plain).tls_listen, &zookeeper(&plain).options.listener.tls.certificate), (&None, &None));
}

#[test]
fn for_a_live_import_the_members_leave_the_ports_of_the_servers_alone() {
    let live = |text: &str| attempt_with(text, Arguments { member: Some(1), live: true, ..Arguments::default() });
    let text = "dataDir=d\nclientPort=2181\nquorumListenOnAllIPs=true\nserver.1=h1:2888:3888\nserver.2=h2:2888:3888\n";
    let translated = live(text).unwrap();
    assert_eq!(addresses(&translated), [["h1:7271", "h2:7271"], ["h1:2181", "h2:2181"]]);
    assert_eq!(stated(&translated, "listen.peer"), "[::]:7271");
    assert!(zookeeper(&translated).awaits_import);
    assert!(live("dataDir=d\nclientPort=2181\n").err().unwrap().contains("a standalone server has no live import"));
    assert!(live(&format!("{text}sslQuorum=true\n")).err().unwrap().contains("a live import does not support TLS"));
}

#[test]
fn a_guard_is_not_lost_beside_another_setting() {
    let text = "dataDir=d\nsslQuorum=true\nssl.quorum.keyStore.location=/k.pem\nssl.quorum.trustStore.location=/t.pem\n\
                quorum.auth.serverRequireSasl=true\n";
    assert!(
        check(text, None).text.contains("serverRequireSasl=true: ignored: members authenticate by their certificates")
    );
    assert!(refused(&format!("{text}portUnification=true\n"), None).contains("admits members without a certificate"));
    let translated = check("dataDir=d\nclientPortAddress=127.0.0.1\nserver.1=10.0.0.1:2888:3888;2181\n", None);
    assert_eq!(stated(&translated, "listen.zookeeper"), "127.0.0.1:2181");
}

#[test]
fn secrets_are_not_repeated_in_comments() {
    let text = "dataDir=d\nssl.keyStore.password=hidden\nmysterious.key=hidden\nmysterious.key=hidden too\n\
                DigestAuthenticationProvider.superDigest=super:hash\n";
    let translated = check(text, None);
    assert_eq!(zookeeper(&translated).options.super_digest.as_deref(), Some("super:hash"));
    let text = &translated.text;
    assert!(!text.contains("hidden") && text.matches("super:hash").count() == 1, "{text}");
}

#[test]
fn every_key_of_theirs_with_a_counterpart_leads_to_one_of_ours() {
    for (name, translation) in KEYS {
        let value = match translation {
            Translation::Milliseconds(_) | Translation::Count(_) | Translation::Limit(_) => "1000",
            Translation::Bytes(_) => "1048576",
            Translation::Flag(_) | Translation::Restriction(_) => "false",
            Translation::Text(_) => "text",
            Translation::Elsewhere | Translation::Needless(_) | Translation::None(_) => continue,
        };
        check(&format!("dataDir=d\n{name}={value}\n"), None);
    }
}

#[test]
fn a_jaas_file_gives_the_keytab_and_the_principal() {
    let with = |jaas: &str, keys: &str| {
        let file = tempfile::NamedTempFile::new().unwrap();
        std::fs::write(&file, jaas).unwrap();
        let arguments = Arguments { jaas: Some(file.path().to_owned()), ..Arguments::default() };
        attempt_with(&format!("dataDir=d\nclientPort=2181\n{keys}"), arguments)
    };
    let jaas = r#"/** Server { **/ Client { a.Krb5LoginModule required keyTab="/client.keytab"; };
        Server { // principal="old";
          com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true
          keyTab = "/etc/zk.keytab" principal="zk/one.example@EXAMPLE.ORG";
        };
        Digest { org.apache.zookeeper.server.auth.DigestLoginModule required user_bob="se\"cret;"; };"#;
    let rules = r"RULE:[2:$1@$0](hbase@.*)s/@.*// DEFAULT";
    let keys = format!(
        "kerberos.removeHostFromPrincipal=true\nkerberos.removeRealmFromPrincipal=TRUE\nsecurity.auth_to_local={rules}\n"
    );
    let translated = with(jaas, &keys).unwrap();
    let ZooKeeperSettings { options, kerberos_keytab_file, kerberos_principal, .. } = zookeeper(&translated);
    let texts = [kerberos_keytab_file, kerberos_principal, &options.kerberos_auth_to_local].map(Option::as_deref);
    assert_eq!(texts, ["/etc/zk.keytab", "zk/one.example@EXAMPLE.ORG", rules].map(Some));
    assert!(options.kerberos_remove_host && !options.kerberos_remove_realm);
    let digest = with(jaas, "sasl.serverconfig=Digest\n").unwrap().text;
    assert!(digest.contains("\"bob\"") && !digest.contains("cret;"), "{digest}");
    let error = |jaas: &str, keys| with(jaas, keys).err().unwrap();
    assert!(error(jaas, "sasl.serverconfig=Client\n").contains("no option principal"));
    assert!(error(&jaas.replace("/etc", "${home}"), "").contains("Java property"));
    for end in (0..jaas.find("        };").unwrap()).step_by(7) {
        assert!(error(&jaas[..end], "").starts_with("--jaas "));
    }
}

fn with_flags(keys: &str, flags: &str) -> Result<Translated, String> {
    let arguments = Arguments { jvm_flags: vec![flags.to_owned()], ..Arguments::default() };
    attempt_with(&format!("dataDir=d\nclientPort=2181\n{keys}"), arguments)
}

#[test]
fn jvm_flags_count_in_every_form_and_show_no_secret() {
    let flags = [
        "-Djute.maxbuffer=10485760",
        "-Dzookeeper.sessionRequireClientSASLAuth=true",
        "-Dzookeeper.ssl.keyStore.password=hid$den",
        "-Dzookeeper.mine=hid$den",
        "-Dzookeeper.4lw.commands.whitelist=ruok, mntr",
    ];
    let line = flags.join(" ");
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, format!("java\0{}\0Main\0", flags.join("\0"))).unwrap();
    for source in [
        format!(
            "zk 71 1 0 10:00 ? 00:00:09 java -Xmx1g {line} org.apache.zookeeper.server.quorum.QuorumPeerMain zoo.cfg"
        ),
        format!("export SERVER_JVMFLAGS=\"{} $MORE\"\r\n# -Djute.maxbuffer=5\n", flags.join(" \\\n")),
        format!("Environment=\u{201C}JVMFLAGS={line}\u{201D}"),
        format!("{flags:?}"),
        file.path().display().to_string(),
        line,
    ] {
        let translated = with_flags("", &source).unwrap();
        let options = &zookeeper(&translated).options;
        assert_eq!(options.listener.max_request_bytes, 10 << 20, "{source}");
        assert_eq!(options.words.iter().collect::<Vec<_>>(), ["mntr", "ruok"], "{source}");
        assert!(options.required_schemes.contains("sasl"), "{source}");
        assert!(!translated.text.contains("hid$den") && !translated.text.contains("no JVM flags"), "{source}");
    }
}

#[test]
fn the_file_overrides_only_the_jvm_flags_that_it_overrides_in_zookeeper() {
    let keys = "skipACL=no\njute.maxbuffer=2048\nzookeeper.sessionRequireClientSASLAuth=false\n";
    let flags = "-Dzookeeper.skipACL=yes -Djute.maxbuffer=4096 -Dzookeeper.sessionRequireClientSASLAuth=true -Dzookeeper.maxClientCnxns=1";
    let translated = with_flags(keys, flags).unwrap();
    let options = &zookeeper(&translated).options;
    assert!(!options.skip_access_lists && options.required_schemes.contains("sasl"));
    assert_eq!(options.listener.max_request_bytes, 4096);
    assert_ne!(options.listener.connections_per_address, 1);
}

#[test]
fn a_jvm_flag_in_the_wrong_case_is_named() {
    let text = with_flags("", "-Djute.maxBuffer=5000000").unwrap().text;
    assert!(text.contains("-Djute.maxBuffer: ignored"), "{text}");
}

#[test]
fn missing_jvm_flags_are_never_silent() {
    assert!(check("dataDir=d\nclientPort=2181\n", None).text.contains("# warning: no JVM flags"));
    assert!(with_flags("", "").unwrap().text.contains("# warning: no JVM flags"));
    assert!(!with_flags("", "none").unwrap().text.contains("# warning"));
    for (flags, error) in [
        ("gone/java.env", "cannot read"),
        ("-Dzookeeper.enforce.auth.enabled=$AUTH", "shell variable"),
        ("-Djava.security.auth.login.config=gone.conf", "--jaas"),
    ] {
        assert!(with_flags("", flags).err().unwrap().contains(error), "{flags}");
    }
}

#[test]
fn a_lost_rule_of_access_is_a_warning_without_its_value() {
    for line in [
        "DigestAuthenticationProvider.enabled=false",
        "authProvider.1=hidden",
        "SASLAuthenticationProvider.superPassword=hidden",
    ] {
        for translated in [with_flags(line, "none"), with_flags("", &format!("-Dzookeeper.{line}"))] {
            let text = translated.unwrap().text;
            assert!(text.contains("# warning: ") && !text.contains("hidden"), "{text}");
        }
    }
}

#[test]
fn jvm_flags_outside_the_command_line_are_read_or_named() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("cmdline");
    std::fs::write(&file, "java\0@more\0-cp\0libs/a\0").unwrap();
    let variables = "A=b\0JAVA_TOOL_OPTIONS=-Dzookeeper.sessionRequireClientSASLAuth=true\0";
    std::fs::write(folder.path().join("environ"), variables).unwrap();
    let translated = with_flags("", file.to_str().unwrap()).unwrap();
    assert!(zookeeper(&translated).options.required_schemes.contains("sasl"));
    assert!(translated.text.contains("@ file") && translated.text.contains("cut off"));
}

#[test]
fn the_jaas_file_of_a_flag_may_lack_the_section_for_clients() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "QuorumServer { a.Module required; };").unwrap();
    let flag = format!("-Djava.security.auth.login.config={}", file.path().display());
    assert!(with_flags("", &flag).unwrap().text.contains("has no section Server"));
}
