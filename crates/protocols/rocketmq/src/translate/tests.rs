//! Translations of RocketMQ's files. The keys of this protocol read each of them.

use clap::Parser as _;
use settings::translation::ClientPort;
use settings::translation::testing::{OneProtocol, Translated};

use super::keys::{Translation, rows};
use super::{Arguments, translate};
use crate::FRONT_END;

const DLEDGER: &str = "controllerDLegerGroup=group1\ncontrollerDLegerSelfId=n1\n\
                       controllerDLegerPeers=n0-mq-0.example:9878;n1-mq-1.example:9878;n2-mq-2.example:9878\n";
const CERTIFICATES: &str = "tls.test.mode.enable=false\ntls.server.certPath=/c.pem\ntls.server.keyPath=/k.pem\n";

fn attempt(files: &[&str], options: &[&str]) -> Result<Translated, String> {
    let folder = tempfile::tempdir().unwrap();
    let mut line = vec!["from-rocketmq".to_owned()];
    for (number, text) in files.iter().enumerate() {
        let file = folder.path().join(format!("{number}.conf"));
        std::fs::write(&file, text).unwrap();
        line.push(file.display().to_string());
    }
    line.extend(options.iter().map(|option| (*option).to_owned()));
    let port = ClientPort { name: FRONT_END.name, title: FRONT_END.title, port: FRONT_END.ports[0].number };
    let schema = OneProtocol { port, section: (FRONT_END.settings)() };
    let translated = schema.read(&translate(&Arguments::parse_from(line), &schema)?)?;
    assert_eq!(translated.section.check(), [""; 0]);
    Ok(translated)
}

fn stated<const N: usize>(translated: &Translated, keys: [&str; N]) -> [String; N] {
    keys.map(|key| translated.get(key).unwrap_or_default())
}

#[test]
fn a_name_server_keeps_its_port_and_its_guards() {
    let clean = "listenPort=9000\nbindAddress=10.0.0.2\nenableAllTopicList=false\nenableTopicList=false\norderMessageEnable=true\n";
    let typed = "\u{feff}listenport = \"9000\"\r\nbindAddress: 10.0.0.2 # inner\r\nenableAllTopicList=FALSE \r\n\
                 ENABLETOPICLIST='false'\r\norderMessageEnable=True\r\n";
    for text in [clean, typed] {
        let translated = attempt(&[text], &["--members", "10.0.0.1,10.0.0.2", "--host", "10.0.0.2"]).unwrap();
        let keys = [
            "member",
            "listen.rocketmq",
            "rocketmq.list_all_topics",
            "rocketmq.list_topics",
            "rocketmq.order_messages",
        ];
        assert_eq!(stated(&translated, keys), ["m2", "10.0.0.2:9000", "false", "false", "true"]);
        assert_eq!(translated.members("rocketmq"), ["10.0.0.1:9000", "10.0.0.2:9000"]);
    }
    let alone = attempt(&[], &[]).unwrap();
    assert_eq!(stated(&alone, ["listen.rocketmq", "listen.peer"]), ["[::]:9876", "127.0.0.1:7271"]);
}

#[test]
fn controllers_become_the_members_and_the_previous_controllers() {
    let jraft = "controllerType=jRaft\njRaftGroupId=group1\njRaftServerId=mq-1.example:9880\n\
                 jRaftInitConf=mq-0.example:9880,mq-1.example:9880,mq-2.example:9880\n\
                 jRaftControllerRPCAddr=mq-0.example:9878,mq-1.example:9878,mq-2.example:9878\n";
    let embedded = format!("enableControllerInNamesrv=true\nlistenPort=9000\n{DLEDGER}");
    let with_port = format!("listenPort=19876\n{DLEDGER}");
    for files in [&["listenPort=9000", &with_port][..], &[&embedded], &[jraft, "listenPort=9000"]] {
        let translated = attempt(files, &[]).unwrap();
        assert_eq!(translated.members("rocketmq"), ["mq-0.example:9000", "mq-1.example:9000", "mq-2.example:9000"]);
        let [ensemble, member, previous] = stated(&translated, ["ensemble", "member", "rocketmq.previous_controllers"]);
        assert_eq!((&*ensemble, &member), ("group1", &translated.members("name")[1]));
        assert_eq!(previous, "mq-0.example:9878;mq-1.example:9878;mq-2.example:9878");
    }
    assert_eq!(attempt(&[&embedded], &["--port", "9001"]).unwrap().get("listen.rocketmq").unwrap(), "[::]:9001");
}

#[test]
fn demanded_certificates_stay_demanded_on_all_ports() {
    let tls = format!("{CERTIFICATES}tls.server.need.client.auth=require\ntls.server.trustCertPath=/ca.pem\n");
    let translated = attempt(&[DLEDGER, &tls], &["-Dtls.server.mode=enforcing"]).unwrap();
    let keys = [
        "rocketmq.tls_mode",
        "rocketmq.tls_client_authorities",
        "rocketmq.tls_client_optional",
        "peers.tls_authorities",
    ];
    assert_eq!(stated(&translated, keys), ["required", "/ca.pem", "", "/ca.pem"]);
}

#[test]
fn a_guard_or_list_that_cannot_be_kept_is_refused_by_name() {
    let demanding = format!("{CERTIFICATES}tls.server.need.client.auth=require\n");
    for (files, options, named) in [
        (&[][..], &["-Dtls.server.mode=enforcing"][..], "tls.server.certPath"),
        (&[CERTIFICATES], &["-Dtls.server.mode=enforce"], "tls.server.mode"),
        (&[], &["-Dtls.config.file=/no/such/file"], "tls.config.file"),
        (&[&*demanding], &[], "tls.server.trustCertPath"),
        (&["tls.protocols=TLSv1.3"], &[], "tls.protocols"),
        (&["enableTopicList=true # for now"], &[], "enableTopicList"),
        (&["enableTopicList=no"], &[], "enableTopicList"),
        (&["bindAddress=10.0.0.1", "bindAddress=0.0.0.0"], &[], "bindAddress"),
        (&["bindAddress=a b"], &[], "bindAddress"),
        (&["listenPort=70000"], &[], "listenPort"),
        (&["controllerDLegerPeers=n0-a:1\ncontrollerDLegerSelfId=n1"], &[], "controllerDLegerSelfId"),
        (&["controllerDLegerPeers=a:1\ncontrollerDLegerSelfId=n0"], &[], "controllerDLegerPeers"),
        (&["enableControllerInNamesrv=true"], &[], "controllerDLegerPeers"),
        (&["brokerName=b\nlistenPort=10911"], &[], "file of a broker"),
        (&["tickTime=2000"], &[], "no line is a setting"),
    ] {
        let refusal = attempt(files, options).err().unwrap_or_else(|| panic!("{files:?} {options:?} is translated"));
        assert!(refusal.contains(named), "{refusal}");
    }
}

#[test]
fn every_setting_without_a_counterpart_is_named_without_its_value() {
    let without =
        rows().filter(|(_, translation)| matches!(translation, Translation::Needless(_) | Translation::Unsupported(_)));
    let names: Vec<&str> = without.flat_map(|(names, _)| names.split(' ')).chain(["unheardOf"]).collect();
    let file: String = names.iter().map(|name| format!("{name}=hush\n")).collect();
    let text = attempt(&[&file], &[]).unwrap().text;
    assert!(names.iter().all(|name| text.contains(&format!(" {name}"))) && !text.contains("hush"), "{text}");
}

#[test]
fn the_manual_has_the_table_of_the_translation() {
    let line = |(names, translation): &(&str, Translation)| {
        // A system property must not look like a key of ours.
        let shown = |name: &str| format!("`{}{name}`", if name.starts_with("rocketmq.") { "-D" } else { "" });
        let meaning = match *translation {
            Translation::Flag(key)
            | Translation::Permission(key)
            | Translation::IdleSeconds(key)
            | Translation::Bytes(key) => {
                assert!((FRONT_END.settings)().keys().iter().any(|known| known.name == key), "{key}");
                format!("`{key}`")
            }
            Translation::Elsewhere(what) => what.to_owned(),
            Translation::Needless(why) => format!("no effect: {why}"),
            Translation::Unsupported(seen) => format!("**Not supported:** {seen}"),
            Translation::Restriction(why) => format!("**Not supported,** and the translation fails: {why}"),
        };
        format!("| {} | {meaning} |", names.split(' ').map(shown).collect::<Vec<_>>().join(", "))
    };
    let (_, section) =
        include_str!("../../../../../docs/reference/rocketmq-migration.md").split_once("\n## Settings\n").unwrap();
    let listed: Vec<&str> = section.lines().filter(|line| line.starts_with("| `")).collect();
    assert_eq!(listed, rows().map(line).collect::<Vec<_>>());
}
