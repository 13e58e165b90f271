//! The console beside each protocol's own port: logins, client certificates, and a state that no leader has confirmed.

use std::path::Path;

use conclave_e2e::certificates::certificates;
use conclave_e2e::ensemble::Ensemble;
use conclave_e2e::free_addresses;
use test_kit::wait_until;

use super::{KEYS, Visitor, etcd, logged};

const PROTOCOLS: [&str; 8] = ["etcd", "zookeeper", "kafka", "rocketmq", "nacos", "eureka", "sentinel", "redis"];
const UNCONFIRMED: &str = "no leader has confirmed";

impl Visitor {
    /// The first list of a protocol, as soon as `is_ready` accepts it.
    fn list_when(&self, protocol: &str, is_ready: impl Fn(u16, &str) -> bool) -> (u16, String) {
        wait_until(&format!("the list of {protocol}"), || {
            let (status, page) = self.get(&format!("data?protocol={protocol}"));
            if is_ready(status, &page) { Ok((status, page)) } else { Err(page) }
        })
    }

    /// The status of that list, once the member serves the protocol.
    fn list(&self, protocol: &str) -> u16 {
        self.list_when(protocol, |status, _| status != 503).0
    }

    fn opened_protocols(&self) -> Vec<&'static str> {
        PROTOCOLS.into_iter().filter(|protocol| self.list(protocol) == 200).collect()
    }
}

/// One member on which each protocol but RocketMQ needs a login. Its console also listens at `address`.
fn start_with_logins(folder: &Path, address: &str, further: &[&str]) -> Ensemble {
    let file = |key: &str, text: &str| {
        std::fs::write(folder.join(key), text).unwrap();
        format!("{key}={}", folder.join(key).display())
    };
    let settings: [&str; 11] = [
        &file("zookeeper.digest_users", "app:zookeeper-password"),
        &file("kafka.sasl_users", "app:kafka-password"),
        &file("nacos.admin_password_file", "nacos-password"),
        &file("eureka.password_file", "eureka-password"),
        &file("sentinel.password_file", "sentinel-password"),
        &file("redis.password_file", "redis-password"),
        &format!("console.listen={address}"),
        "zookeeper.required_schemes=digest",
        "eureka.user=app",
        "redis.user=app",
        "console.login_attempts=100",
    ];
    let ensemble = Ensemble::start_with(1, &[&settings[..], further].concat()).unwrap();
    for command in ["user add root:etcd-password", "auth enable"] {
        etcd(&ensemble, command);
    }
    ensemble
}

#[test]
fn a_single_login_shows_all_protocols_and_changes_none() {
    let folder = tempfile::tempdir().unwrap();
    let [address] = free_addresses();
    let settings = [
        "console.single_login=true",
        "console.trusted_proxies=127.0.0.1",
        "console.proxy_user_header=X-User",
        "console.proxy_groups_header=X-Groups",
        "console.operator_groups=sre",
        "console.reader_groups=support",
    ];
    let ensemble = start_with_logins(folder.path(), &address, &settings);
    etcd(&ensemble, "--user root:etcd-password put /key secret-value");
    let of = |groups: &str| Visitor::at(format!("http://{address}/console/"), &["-H", "X-User: ada", "-H", groups]);
    let operator = of("X-Groups: sre");
    let reader = of("X-Groups: support");
    assert_eq!(operator.opened_protocols(), PROTOCOLS);
    assert_eq!(reader.opened_protocols(), PROTOCOLS);
    assert!(of("X-Groups: guests").opened_protocols().is_empty());
    let key = format!("item?{KEYS}&name=/key");
    assert!(operator.sees(&key, "secret-value"));
    assert!(reader.sees(&key, "value-hidden") && !reader.sees(&key, "secret-value"));
    for item in ["protocol=etcd&name=/app", "protocol=zookeeper&name=/app", "protocol=nacos&name=public/G/app"] {
        assert_ne!(operator.save(item, "value").0, 303, "{item}");
        assert_eq!(operator.get(&format!("item?{item}")).0, 404, "{item}");
    }
    ensemble.stop().unwrap();
}

#[test]
fn each_login_opens_its_own_protocol_and_an_operator_needs_it_too() {
    let folder = tempfile::tempdir().unwrap();
    let [address] = free_addresses();
    let ensemble = start_with_logins(folder.path(), &address, &[]);
    let visitor = || Visitor::at(format!("http://{address}/console/"), &[]);
    let operator = visitor();
    assert_eq!(operator.open(ensemble.fact("console").unwrap()), 303);
    assert_eq!(operator.opened_protocols(), ["rocketmq"]);

    let users = [
        ("etcd", "root"),
        ("zookeeper", "app"),
        ("kafka", "app"),
        ("nacos", "nacos"),
        ("eureka", "app"),
        ("sentinel", "default"),
        ("redis", "app"),
    ];
    for (protocol, name) in users {
        let user = visitor();
        let password = format!("{protocol}-password");
        assert!(user.sees("login", &format!("<option value=\"{protocol}\"")), "{protocol}");
        assert_eq!([user.log_in(protocol, name, "wrong"), user.log_in(protocol, "other", &password)], [403; 2]);
        assert!(user.opened_protocols().is_empty(), "{protocol}");
        assert_eq!([user.log_in(protocol, name, &password), operator.log_in(protocol, name, &password)], [303; 2]);
        assert_eq!(user.opened_protocols(), [protocol]);
        assert_eq!([user.get("clients").0, user.get("slow").0, user.get("member-add").0], [403; 3]);
    }
    assert_eq!(operator.opened_protocols(), PROTOCOLS);
    for item in ["protocol=zookeeper&name=/app", "protocol=nacos&name=public/G/app"] {
        assert_eq!(operator.save(item, "first-value").0, 303, "{item}");
        assert!(operator.sees(&format!("item?{item}"), "first-value"), "{item}");
    }
    let log = logged(&ensemble, &["console change", "nacos: nacos", "public/G/app"]);
    assert!(users.iter().all(|(protocol, _)| !log.contains(&format!("{protocol}-password"))), "{log}");
    ensemble.stop().unwrap();
}

#[test]
fn ports_that_require_client_certificates_show_nothing_to_a_reader() {
    let folder = tempfile::tempdir().unwrap();
    certificates(folder.path(), &[]).unwrap();
    let mut settings = vec!["admin.anonymous_role=reader".to_owned()];
    for section in PROTOCOLS.into_iter().chain(["peers"]) {
        let authorities = if section == "peers" { "authorities" } else { "client_authorities" };
        let files = [("certificate", "server.crt"), ("key", "server.key"), (authorities, "ca.crt")];
        settings.extend(files.map(|(key, file)| format!("{section}.tls_{key}={}", folder.path().join(file).display())));
    }
    settings.extend(["zookeeper", "rocketmq", "nacos", "eureka"].map(|name| format!("{name}.tls_mode=required")));
    let ensemble = Ensemble::start_with(1, &settings.iter().map(String::as_str).collect::<Vec<_>>()).unwrap();
    let operator = Visitor::of(&ensemble, "m1");
    let reader = Visitor::of(&ensemble, "m1");
    assert_eq!(operator.open(ensemble.fact("console").unwrap()), 303);
    assert_eq!(operator.opened_protocols(), PROTOCOLS);
    assert_eq!(reader.log_in("zookeeper", "any", "body"), 303, "an invented password only adds an identity");
    assert_eq!(PROTOCOLS.map(|protocol| reader.list(protocol)), [403; 8]);
    ensemble.stop().unwrap();
}

/// Its last snapshot may lack the users and permissions of its log.
#[test]
fn a_restarted_member_shows_no_data_and_judges_no_password_until_it_has_a_leader() {
    let settings = ["nacos.authentication=true"];
    let mut ensemble = Ensemble::start_with(3, &settings).unwrap();
    for member in ["m1", "m2", "m3"] {
        ensemble.kill(member).unwrap();
    }
    ensemble.restart("m1").unwrap();
    let visitor = Visitor::of(&ensemble, "m1");
    for protocol in PROTOCOLS {
        visitor.list_when(protocol, |status, page| status == 503 && page.contains(UNCONFIRMED));
    }
    assert_eq!([visitor.log_in("nacos", "app", "old"), visitor.log_in("nacos", "app", "old")], [503; 2]);

    ensemble.restart("m2").unwrap();
    assert_eq!(visitor.opened_protocols(), ["etcd", "zookeeper", "kafka", "rocketmq", "eureka", "sentinel", "redis"]);
    assert_eq!([visitor.log_in("nacos", "app", "old"), visitor.log_in("nacos", "app", "old")], [403; 2]);
    ensemble.stop().unwrap();
}
