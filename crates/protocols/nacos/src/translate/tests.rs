//! Translations of Nacos's files. The keys of this protocol read each of them.

use clap::Parser as _;
use settings::translation::ClientPort;
use settings::translation::testing::{OneProtocol, Translated};

use super::{Arguments, translate};
use crate::FRONT_END;

const PLAIN: &str = "server.port=8848\n";

fn attempt(properties: &str, cluster: Option<&str>, options: &[&str]) -> Result<Translated, String> {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("application.properties");
    std::fs::write(&file, properties).unwrap();
    if let Some(cluster) = cluster {
        std::fs::write(folder.path().join("cluster.conf"), cluster).unwrap();
    }
    let line = [&["from-nacos", file.to_str().unwrap()], options].concat();
    let port = ClientPort { name: FRONT_END.name, title: FRONT_END.title, port: FRONT_END.ports[0].number };
    let schema = OneProtocol { port, section: (FRONT_END.settings)() };
    let translated = schema.read(&translate(&Arguments::parse_from(line), &schema)?)?;
    assert_eq!(translated.section.check(), [""; 0]);
    Ok(translated)
}

#[test]
fn each_server_gets_the_same_members_in_any_order_of_its_list() {
    let lists = [
        "#note\r\n10.0.0.2\r\n10.0.0.1:8858 # first\r\n\r\n10.0.0.2:8850\r\n",
        "10.0.0.2:8850,10.0.0.2:8848,10.0.0.1:8858",
    ];
    for (list, host, member, listened) in
        [(lists[0], "10.0.0.1", "m1", "[::]:8858"), (lists[1], "10.0.0.2:8850", "m3", "[::]:8850")]
    {
        let translated = attempt("server.port=8848\n", Some(list), &["--host", host]).unwrap();
        assert_eq!(translated.members("nacos"), ["10.0.0.1:8858", "10.0.0.2:8848", "10.0.0.2:8850"]);
        assert_eq!(translated.members("peer"), ["10.0.0.1:7271", "10.0.0.2:7271", "10.0.0.2:7272"]);
        assert_eq!(["member", "listen.nacos"].map(|key| translated.get(key).unwrap()), [member, listened]);
    }
    assert!(attempt(PLAIN, Some(lists[0]), &[]).err().unwrap().contains("add --host"));
    let empty = tempfile::NamedTempFile::new().unwrap();
    assert!(attempt(PLAIN, None, &[empty.path().to_str().unwrap()]).err().unwrap().contains("lists no server"));
    let alone = attempt(PLAIN, Some(lists[0]), &["-Dnacos.standalone=true"]).unwrap();
    assert_eq!(alone.members("nacos"), ["127.0.0.1:8848"]);
}

#[test]
fn authentication_and_tls_stay_on_and_no_secret_is_repeated() {
    let properties = "nacos.core.auth.enabled = TRUE\nnacos.core.auth.server.identity.value=hidden\ndb.password.0=hidden\n\
                      nacos.core.auth.plugin.nacos.token.secret.key=hidden\nunknown=hidden\n\
                      nacos.core.auth.plugin.nacos.token.expire.seconds=60\nnacos.remote.server.rpc.tls.enable-tls=true\n\
                      nacos.remote.server.rpc.tls.certChainFile=file:/c.pem\nnacos.remote.server.rpc.tls.certPrivateKey=/k.pem\n\
                      nacos.remote.server.rpc.tls.compatibility=false\n";
    let translated = attempt(properties, None, &[]).unwrap();
    let stated =
        ["nacos.authentication", "nacos.tls_certificate", "nacos.tls_mode"].map(|key| translated.get(key).unwrap());
    assert_eq!(stated, ["true", "/c.pem", "required"]);
    assert!(translated.get("nacos.token_ttl").is_some() && translated.get("nacos.admin_password_file").is_some());
    assert!(
        translated.text.contains(":5: unknown: ignored") && !translated.text.contains("hidden"),
        "{}",
        translated.text
    );
}

#[test]
fn logins_of_operators_alone_need_a_choice_and_needless_settings_share_a_remark() {
    let properties =
        "nacos.core.auth.enabled=false\nnacos.core.auth.admin.enabled=true\ndb.num=1\nserver.tomcat.basedir=x\n";
    let refusal = attempt(properties, None, &[]).err().unwrap();
    assert!(refusal.contains("--logins all") && refusal.contains("--logins none"), "{refusal}");

    let [all, none] = ["--logins=all", "--logins=none"].map(|choice| attempt(properties, None, &[choice]).unwrap());
    assert!(all.get("nacos.admin_password_file").is_some() && none.get("nacos.admin_password_file").is_none());
    let needless: Vec<&str> = all.text.lines().filter(|line| line.contains("no effect")).collect();
    assert!(matches!(needless[..], [line] if line.contains("db.num") && line.contains("tomcat")), "{needless:?}");
}

#[test]
fn the_placeholders_of_a_container_get_their_values_from_options() {
    let properties = "server.port=${PORT:8848}\nnacos.core.auth.enabled=${AUTH:false}\nnacos.config.retention.days=${DAYS}0\n\
                      db.password=${PASSWORD:hidden}\n";
    let refusal = attempt(properties, None, &[]).err().unwrap();
    assert!(["-DAUTH=", "-DDAYS="].iter().all(|option| refusal.contains(option)), "{refusal}");
    let translated = attempt(properties, None, &["-Dserver.port=8850", "-DAUTH=true", "-DDAYS=9"]).unwrap();
    let stated = ["listen.nacos", "nacos.authentication", "nacos.history_days"].map(|key| translated.get(key).unwrap());
    assert_eq!(stated, ["[::]:8850", "true", "90"]);
    assert!(!translated.text.contains("unknown"), "{}", translated.text);
}

#[test]
fn the_file_of_the_official_container_keeps_its_login_and_its_servers() {
    let properties = "server.port=${NACOS_APPLICATION_PORT:8848}\n";
    let with = |options: &[&str]| attempt(properties, None, &[&["-DNACOS_APPLICATION_PORT=8848"], options].concat());
    let refusal = with(&["-DMODE=cluster"]).err().unwrap();
    assert!(refusal.contains("-DNACOS_AUTH_ENABLE=") && refusal.contains("-DNACOS_SERVERS="), "{refusal}");
    let cluster = with(&["-DNACOS_AUTH_ENABLE=true", "-DNACOS_SERVERS=b:8848 a:8848", "-DNACOS_SERVER_IP=b"]).unwrap();
    assert_eq!(cluster.members("nacos"), ["a:8848", "b:8848"]);
    assert_eq!(["member", "nacos.authentication"].map(|key| cluster.get(key).unwrap()), ["m2", "true"]);
    let alone = with(&["-DNACOS_AUTH_ENABLE=false", "-DMODE=standalone"]).unwrap();
    assert!(alone.members("nacos").len() == 1 && alone.get("nacos.authentication").is_none());
    assert!(
        with(&["-DNACOS_AUTH_ENABLED=true"]).err().unwrap().starts_with("-DNACOS_AUTH_ENABLED is no known setting")
    );
}

#[test]
fn a_setting_that_cannot_be_kept_stops_the_translation() {
    for (properties, problem) in [
        ("nacos.core.auth.enabled=${NACOS_AUTH_ENABLE:false}", "placeholder"),
        ("nacos.core.auth.enabled=maybe", "must be true or false"),
        ("server.ssl.key-store=a.jks", "TLS needs a PEM file"),
        ("server.port=65000", "must be a port"),
        ("nacos.core.member.lookup.type=address-server", "cluster.conf"),
        ("nacos.functionMode=config", "members lack this check"),
        ("maxContent=10M", "must be a whole number"),
        ("", "no line is a setting of Nacos"),
        ("# server.port=8848", "no line is a setting of Nacos"),
        ("10.0.0.1:8848", "no line is a setting of Nacos"),
    ] {
        let refusal = attempt(properties, None, &[]).err().unwrap();
        assert!(refusal.contains(problem), "{refusal}");
    }
}

/// The lines in which the files of the containers 1.4 to 2.2 differ, or that have placeholders.
#[test]
fn the_file_of_each_container_needs_only_the_variables_of_its_start_script() {
    let common = "server.servlet.contextPath=${SERVER_SERVLET_CONTEXTPATH:/nacos}\nserver.contextPath=/nacos\n\
                  server.port=${NACOS_APPLICATION_PORT:8848}\nnacos.core.auth.system.type=${NACOS_AUTH_SYSTEM_TYPE:nacos}\n\
                  db.user=${MYSQL_SERVICE_USER}\nnacos.core.param.check.enabled=true\n";
    let published = format!(":SecretKey{}", "0123456789".repeat(6));
    let script =
        ["-DMODE=standalone", "-DNACOS_AUTH_ENABLE=true", "-DPREFER_HOST_MODE=hostname", "-DFUNCTION_MODE=all"];
    for (name, default) in
        [("default", &*published), ("default", ":"), ("plugin.nacos", &published), ("plugin.nacos", "")]
    {
        let file = format!(
            "{common}nacos.core.auth.{name}.token.expire.seconds=${{NACOS_AUTH_TOKEN_EXPIRE_SECONDS:18000}}\n\
             nacos.core.auth.{name}.token.secret.key=${{NACOS_AUTH_TOKEN{default}}}\n"
        );
        let plain = attempt(&file, None, &script).unwrap();
        assert_eq!(plain.get("nacos.previous_token_key_until").is_some(), default != published, "{}", plain.text);
        assert!(plain.text.contains("add -DNACOS_APPLICATION_PORT=") && plain.get("nacos.context_path").is_none());
        assert!(
            ["unknown", "not supported", "SecretKey"].iter().all(|word| !plain.text.contains(word)),
            "{}",
            plain.text
        );
        let own = attempt(
            &file,
            None,
            &[&script[..], &["-DNACOS_AUTH_TOKEN=hidden", "-DSERVER_SERVLET_CONTEXTPATH=/a/"]].concat(),
        )
        .unwrap();
        let stated = ["nacos.previous_token_key_file", "nacos.context_path"].map(|key| own.get(key).unwrap());
        assert!(stated == ["nacos-token.key", "/a"] && !own.text.contains("hidden"), "{}", own.text);
    }
    assert_eq!(attempt("server.servlet.context-path=", None, &[]).unwrap().get("nacos.context_path").unwrap(), "/");
}

#[test]
fn each_setting_that_the_reference_names_as_a_counterpart_fills_its_key() {
    let tls = "nacos.remote.server.rpc.tls";
    let mut compared = 0;
    for key in (FRONT_END.settings)().keys() {
        let Some((_, theirs)) = key.help.split_once("Nacos: `") else { continue };
        let theirs = theirs.trim_start_matches("-D").split('`').next().unwrap();
        let value = if theirs.ends_with("compatibility") { "false" } else { "77" };
        let file = format!(
            "{tls}.enableTls=true\n{tls}.mutualAuthEnable=true\n{tls}.certChainFile=a\n{tls}.certPrivateKey=b\n\
             {tls}.trustCollectionCertFile=c\n{theirs}={value}\n"
        );
        let translated = attempt(&file, None, &[]).unwrap();
        assert!(
            translated.get(key.name).is_some() && !translated.text.contains("unknown"),
            "{theirs}: {}",
            translated.text
        );
        compared += 1;
    }
    assert!(compared >= 10, "{compared}");
}

#[test]
fn the_console_is_open_where_that_of_nacos_was() {
    let with = |properties: &str| attempt(properties, Some("a\nb:8848\nb:8858"), &["--host", "b:8858"]).unwrap();
    let plain = with(PLAIN);
    assert_eq!(["listen.admin", "admin.anonymous_role"].map(|key| plain.get(key).unwrap()), ["[::]:7282", "local"]);
    assert_eq!(plain.members("admin")[2], "b:7282");
    let tls = ["enableTls=true", "certChainFile=file:c.pem", "certPrivateKey=k.pem", "trustCollectionCertFile=ca.pem"];
    let tls = tls.map(|line| format!("nacos.remote.server.rpc.tls.{line}\n")).concat();
    let encrypted = with(&format!("{tls}server.address=10.0.0.2"));
    assert_eq!(
        ["console.listen", "console.tls_certificate"].map(|key| encrypted.get(key).unwrap()),
        ["10.0.0.2:7444", "c.pem"]
    );
    for closed in
        ["nacos.console.ui.enabled=false".to_owned(), format!("{tls}nacos.remote.server.rpc.tls.mutualAuthEnable=true")]
    {
        let closed = with(&closed);
        assert_eq!(
            (closed.get("listen.admin").unwrap().as_str(), closed.get("console.listen")),
            ("127.0.0.1:7282", None)
        );
    }
}
