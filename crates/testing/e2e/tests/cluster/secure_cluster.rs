//! `docs/first-cluster.md` and `docs/client-logins.md`, command by command, on three machines. Afterwards each port of each member
//! serves its rightful clients, and refuses the others. Then the manual's commands save and restore that cluster.

mod certificates;
mod growth;
mod operators;
mod recovery;
mod undo;

use conclave_e2e::process::CommandOutput;
use conclave_e2e::{kafka, rocketmq_jars, tool};
use test_kit::wait_until;

use crate::machines::{HOSTS, Machines, TIMED_OUT};
use crate::manual::blocks;

const FIRST_CLUSTER: &str = include_str!("../../../../../docs/first-cluster.md");
const CLIENT_LOGINS: &str = include_str!("../../../../../docs/client-logins.md");
const BACKUP: &str = include_str!("../../../../../docs/backup.md");
const RECOVERY: &str = include_str!("../../../../../docs/disaster-recovery.md");

/// A quick start, and no files outside the workstation's folder: Java does not take its home from the variable.
const JAVA_FLAGS: &str = "-Xmx128m -XX:TieredStopAtLevel=1 -XX:+UseSerialGC -XX:-UsePerfData -Duser.home=$HOME";

/// Kafka's request Fetch in version 16, for no topic. Its answer has the correlation ID `last`.
const FETCH: &str = "\0\x01\0\x10last\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\0\x01\x01\x01\0";

/// A busy machine takes longer than etcdctl waits.
const PATIENT: &str = "export ETCDCTL_DIAL_TIMEOUT=60s ETCDCTL_COMMAND_TIMEOUT=60s";

/// The problem of a cluster after the setup.
const OPEN_STEPS: &str = "each client certificate has all rights";

/// The step of the page before which the operator starts Kafka's brokers.
const NEEDS_A_BROKER: &str = "kafka-acls.sh";

/// RocketMQ's request for the value that the page has put.
const GET_GREETING: &str = r#"{"code":101,"opaque":1,"extFields":{"namespace":"example","key":"greeting"}}"#;

#[test]
fn the_first_pages_lead_to_a_secure_cluster() {
    let machines = Machines::start();
    install_tools(&machines);
    let [init, start, into_clients, users, write, backup, check] = steps(FIRST_CLUSTER);
    let setup = init + &start;
    assert!(setup.lines().count() <= 5, "a secure cluster takes at most five commands:\n{setup}");
    let mut printed = machines.succeeds(&setup);
    // The last script waits only for a quorum.
    wait_until("a status with the open steps", || {
        let status = wait_for_status(&machines, "1 voter may fail");
        if status.contains("WITHOUT A LOGIN, A CLIENT CAN") && status.contains(OPEN_STEPS) {
            Ok(())
        } else {
            Err(status)
        }
    });
    // Later shells begin where the page goes on, and get the variables that it exports.
    assert_eq!(into_clients, "cd clients\n");
    machines.succeeds("mv clients/* .");
    printed += &machines.succeeds(&format!("{PATIENT}\n{users}{write}{backup}{check}export -p > exported"));
    shows(&printed, &["OK\n/app/greeting\nhello\n", "first.snapshot: OK", "conclave.toml: OK"]);

    let logins: String = blocks(CLIENT_LOGINS).into_iter().map(|block| block.commands).collect();
    let (early, late) = logins.split_at(logins.find(NEEDS_A_BROKER).unwrap());
    printed += &machines.succeeds(&format!(". ./exported\n{early}export -p > exported"));
    wait_for_status(&machines, "No open problems");
    for host in HOSTS {
        kafka_answers_a_broker_only_after_its_login(&machines, host);
    }
    printed += &machines.succeeds(&format!(". ./exported\n{late}"));
    shows(
        &printed,
        &[
            "Authentication Enabled",
            "Created /app",
            "principal=User:app",
            "kv config to namespace success",
            "add permission ok!",
            "<applications>",
            "PONG",
        ],
    );
    assert!(!printed.contains("warning:"), "{printed}");

    for host in HOSTS {
        ports_with_certificates_refuse_other_authorities(&machines, host);
        ports_answer_no_request_without_tls(&machines, host);
        the_admin_address_tells_strangers_no_data(&machines, host);
        ports_with_passwords_refuse_strangers(&machines, host);
    }
    etcd_applies_roles(&machines);
    zookeeper_applies_access_lists(&machines);
    kafka_checks_passwords(&machines);
    nacos_applies_permissions(&machines);
    undo::one_command_of_the_operator_undoes_a_delete(&machines);
    undo::a_user_of_nacos_needs_only_the_ca(&machines);
    an_emptied_file_of_users_opens_no_port(&machines);
    // The restore restarts the members, which then read this key.
    configure_the_super_digest(&machines, &printed);
    a_backup_brings_back_data_and_rights(&machines);
    the_password_of_the_super_digest_overrides_access_lists(&machines);
}

/// The commands of all blocks of a page that can run. A test names each, so it cannot miss one.
#[track_caller]
fn steps<const COUNT: usize>(page: &str) -> [String; COUNT] {
    let steps: Vec<String> =
        blocks(page).into_iter().filter(|block| block.reason.is_none()).map(|block| block.commands).collect();
    steps.try_into().expect("the test names each block of the page")
}

/// The cluster after the page's first commands, without the tools in Java.
fn started_cluster() -> Machines {
    let machines = Machines::start();
    let [init, start, _, _, _, _, _] = steps(FIRST_CLUSTER);
    machines.succeeds(&(init + &start));
    wait_for_status(&machines, "1 voter may fail");
    machines
}

/// The same, with the files of the folder `clients` where each shell begins.
fn new_cluster() -> Machines {
    let machines = started_cluster();
    machines.succeeds("mv clients/* .");
    machines
}

/// Repeats commands until they print this text, with whatever exit code.
#[track_caller]
fn wait_for_output(machines: &Machines, commands: &str, text: &str) {
    wait_until(&format!("{text:?} from {commands}"), || {
        let CommandOutput { output, errors, .. } = machines.shell(commands, "");
        let printed = output + &errors;
        if printed.contains(text) { Ok(()) } else { Err(printed) }
    });
}

#[test]
fn only_an_operator_learns_of_a_password_that_differs() {
    let machines = new_cluster();
    for (host, password) in HOSTS.into_iter().zip(["new", "new", "old"]) {
        machines.succeeds(&format!(
            "echo rita:reads | ssh root@{host} tee -a /etc/conclave/readers\n\
             echo olga:{password} | ssh root@{host} tee -a /etc/conclave/operators"
        ));
    }
    let status = "conclave status --admin 10.0.0.1:7281 --credentials operator.credentials --admin-ca members-ca.pem";
    machines.succeeds(&format!("until {status} | grep 'password of operator olga: m1 = m2 ≠ m3'; do sleep 1; done"));

    machines.succeeds("echo another | ssh root@10.0.0.2 tee -a /etc/conclave/redis.password");
    machines.succeeds(&format!("until {status} | grep 'redis.password_file: m1 = m3 ≠ m2'; do sleep 1; done"));
    let series = r#"kind="access_files_differ",severity="warning"} 2"#;
    machines.succeeds(&format!("until curl --silent 10.0.0.1:7281/metrics | grep -F '{series}'; do sleep 1; done"));

    for user in ["", "--user rita:reads"] {
        let request =
            format!("curl --fail --silent --cacert members-ca.pem {user} https://10.0.0.1:7281/accounts/checksums");
        assert_eq!(machines.succeeds(&request).trim(), "{}");
    }
}

fn wait_for_status(machines: &Machines, text: &str) -> String {
    machines.succeeds(&format!(
        "until conclave status --admin 10.0.0.3:7281 > status && grep '{text}' status; do sleep 1; done; cat status"
    ))
}

fn an_emptied_file_of_users_opens_no_port(machines: &Machines) {
    let write = "ssh root@10.0.0.1 tee /etc/conclave/kafka.users";
    machines.succeeds(&format!("{write} < /dev/null"));
    wait_for_status(machines, "kafka.sasl_users");
    kafka_answers_a_broker_only_after_its_login(machines, HOSTS[0]);
    machines.succeeds(&format!("{write} < m1/kafka.users"));
}

fn a_backup_brings_back_data_and_rights(machines: &Machines) {
    let steps: Vec<String> = [BACKUP, RECOVERY]
        .into_iter()
        .flat_map(blocks)
        .map(|block| block.commands)
        .filter(|step| step.contains(HOSTS[0]) && !step.contains("config init"))
        .collect();
    let [save, restore, start] = steps.as_slice() else { panic!("expected to save, restore and start: {steps:?}") };
    shows(&machines.succeeds(save), &["backup.snapshot: OK"]);
    machines.succeeds(". ./exported; etcdctl --cert etcd-app.pem --key etcd-app.key del /app/greeting");
    assert_eq!(machines.succeeds(restore).matches("restored revision").count(), HOSTS.len());
    machines.succeeds(start);
    for host in HOSTS {
        machines.succeeds(&format!("until curl --fail --silent http://{host}:7281/health; do sleep 0.1; done"));
    }
    etcd_applies_roles(machines);
}

/// The trace has all that the command writes to its sockets.
#[test]
fn a_command_without_the_ca_sends_no_password() {
    let machines = new_cluster();
    let account = "--admin 10.0.0.1:7281 --credentials operator.credentials";
    let commands = ["status", "snapshot save leaked", "member remove m9", "why etcd", "console", "upgrade finish"];
    for command in commands {
        let strace = "strace -f -s 4096 -e trace=write,writev,sendto,sendmsg -o trace";
        let script = format!("{strace} conclave {command} {account} 2>&1 || true; cat trace");
        // After a stall or in an election, a command gives up before it needs the password.
        let printed = wait_until("the refusal to send the password", || {
            let printed = machines.succeeds(&script);
            assert!(!printed.contains("Basic "), "{command}:\n{printed}");
            if printed.contains("--admin-ca") { Ok(printed) } else { Err(printed) }
        });
        shows(&printed, &["GET /status", "has TLS, so the password was not sent"]);
    }
}

#[test]
fn the_page_of_nacos_and_the_login_without_tls_link_to_the_console_with_tls() {
    let machines = new_cluster();
    for (url, text) in [
        ("https://10.0.0.1:8848/nacos/", "The web console is at"),
        ("http://10.0.0.1:7281/console/login?lang=en", "Log in at this address"),
        ("http://10.0.0.1:7281/console/login?lang=zh", "请在以下地址登录"),
    ] {
        let curl = "curl --silent --location --cookie '' --retry 9 --retry-connrefused --cacert members-ca.pem";
        let page = machines.succeeds(&format!("{curl} --header 'Accept: text/html' '{url}'"));
        shows(&page, &["href=\"https://10.0.0.1:7282/console/login", text]);
    }
}

fn install_tools(machines: &Machines) {
    // The page names ZooKeeper's jars by their paths after an installation of Debian's package.
    let unpacked = tool("debian/zookeeper/usr/share");
    machines.succeeds(&format!("mount -t overlay -o 'lowerdir={}:/usr/share' machines /usr/share", unpacked.display()));
    let debian = tool("bin/zkCli.sh").display().to_string();
    machines.install("zkCli.sh", &format!("JVMFLAGS=\"$JVMFLAGS {JAVA_FLAGS}\" exec '{debian}' \"$@\""));
    let java = |jars: &str, class: &str| format!("java {JAVA_FLAGS} -cp '{jars}' {class} \"$@\"");
    let acls = java(&kafka::jars(), "org.apache.kafka.tools.AclCommand");
    machines.install("kafka-acls.sh", &format!("exec {acls}"));
    // mqadmin has 5 s for its handshake and its request, and no option for more. So other processes must not delay it.
    let mqadmin = java(&rocketmq_jars(), "org.apache.rocketmq.tools.command.MQAdminStartup");
    machines.install("mqadmin", &format!("ROCKETMQ_HOME=\"$HOME\" exec nice -n -20 {mqadmin}"));
}

#[track_caller]
fn shows(printed: &str, expected: &[&str]) {
    for text in expected {
        assert!(printed.contains(text), "{text:?} is missing in:\n{printed}");
    }
}

#[track_caller]
fn fails(machines: &Machines, commands: &str, reason: &str) {
    let CommandOutput { success, output, errors, .. } = machines.shell(commands, "");
    assert!(!success, "{commands}\n{output}{errors}");
    shows(&(output + &errors), &[reason]);
}

/// Sends its input over TLS, with the certificate of `holder` if there is one, and prints all until the member closes.
fn over_tls(host: &str, port: u16, holder: Option<&str>) -> String {
    let certificate = holder.map(|name| format!("-cert {name}.pem -key {name}.key")).unwrap_or_default();
    format!("openssl s_client -quiet -verify_return_error -CAfile members-ca.pem -connect {host}:{port} {certificate}")
}

/// A client's request gets an answer with this text. The connection may stay open.
#[track_caller]
fn is_answered(machines: &Machines, client: &str, request: &str, text: &str) {
    let commands = format!(
        "cat > request; : > answer\n{client} < request > answer 2> /dev/null &\n\
         until grep --quiet --text '{text}' answer; do sleep 0.05; done\nkill $! || true"
    );
    let printed = machines.shell(&commands, request);
    assert!(printed.success, "{client} prints no {text}: {printed:?}");
}

/// The bytes behind their length in four bytes. All of it is ASCII.
fn framed(bytes: &str) -> String {
    assert!(bytes.len() < 128);
    format!("\0\0\0{}{bytes}", char::from(u8::try_from(bytes.len()).unwrap()))
}

/// In the place of a broker, which takes long to start: its login and its first request.
fn kafka_answers_a_broker_only_after_its_login(machines: &Machines, host: &str) {
    let client = over_tls(host, 9093, None);
    let stranger = machines.shell(&client, &framed(FETCH));
    assert!(
        stranger.output.is_empty() && stranger.errors.contains("verify return:1") && stranger.code != Some(TIMED_OUT),
        "{stranger:?}"
    );

    let password = machines.succeeds(r#"sed -n 's/.*password="\(.*\)";/\1/p' broker-security.properties"#);
    let handshake = "\0\x11\0\x01\0\0\0\x01\0\0\0\x05PLAIN";
    let login = format!("\0\x24\0\0\0\0\0\x02\0\0{}", framed(&format!("\0broker\0{}", password.trim())));
    let requests = [handshake, &login, FETCH].map(framed).concat();
    is_answered(machines, &client, &requests, "last");
}

fn ports_with_certificates_refuse_other_authorities(machines: &Machines, host: &str) {
    for (port, stranger) in
        [(7271, "etcd-root"), (2379, "zookeeper-root"), (2181, "rocketmq-broker"), (9876, "etcd-app")]
    {
        fails(machines, &over_tls(host, port, None), "alert certificate required");
        fails(machines, &over_tls(host, port, Some(stranger)), "alert unknown ca");
    }
    fails(machines, &over_tls(host, 7281, Some("etcd-root")), "alert unknown ca");
}

fn ports_with_passwords_refuse_strangers(machines: &Machines, host: &str) {
    for (port, path, code) in
        [(7281, "snapshot", "403"), (8848, "nacos/v1/cs/configs?dataId=a&group=b", "403"), (8761, "eureka/apps", "401")]
    {
        fails(
            machines,
            &format!("curl --fail --silent --show-error --cacert members-ca.pem 'https://{host}:{port}/{path}'"),
            code,
        );
    }
    for port in [26379, 6379] {
        is_answered(machines, &over_tls(host, port, None), "INFO\r\n", "NOAUTH");
    }
}

/// Each request has an answer for the rightful client, and none without TLS.
fn ports_answer_no_request_without_tls(machines: &Machines, host: &str) {
    let greeting = framed(&framed(GET_GREETING));
    for (port, holder, request, answer) in [
        (2379, "etcd-app", "GET /version HTTP/1.0\r\n\r\n", "200 OK"),
        (2181, "zookeeper-app", "ruok", "imok"),
        (9876, "rocketmq-broker", &greeting, "\"code\":"),
    ] {
        is_answered(machines, &over_tls(host, port, Some(holder)), request, answer);
        let plain = machines.shell(&format!("curl --silent --show-error telnet://{host}:{port}"), request);
        assert!(!plain.output.contains(answer) && plain.code != Some(TIMED_OUT), "{host}:{port}: {plain:?}");
    }
    shows(&machines.shell(&over_tls(host, 2181, Some("zookeeper-app")), "dump").output, &["not in the whitelist"]);
    shows(&machines.shell(&over_tls(host, 2181, Some("zookeeper-app")), "stat").output, &["Clients:\n /10.0.0.100:"]);
}

fn the_admin_address_tells_strangers_no_data(machines: &Machines, host: &str) {
    let code = |options: &str| {
        machines.succeeds(&format!("curl --silent --output /dev/null --write-out '%{{http_code}}' {options}"))
    };
    for path in
        ["/snapshot", "/commands/dump", "/commands/watches_by_path", "/commands/stat_reset", "/kafka/why?of=app-0"]
    {
        assert_eq!(code(&format!("'http://{host}:7281{path}'")), "403", "{path}");
    }
    for path in ["/members", "/upgrade", "/import"] {
        assert_eq!(code(&format!("--data {{}} http://{host}:7281{path}")), "403", "{path}");
    }
    for path in [
        "/health/alive",
        "/metrics",
        "/metrics/zookeeper",
        "/metrics/kafka",
        "/metrics/rocketmq",
        "/commands/mntr",
        "/kafka/cluster",
    ] {
        assert_eq!(code(&format!("http://{host}:7281{path}")), "200", "{path}");
    }
    assert_eq!(
        code(&format!(
            "--cacert members-ca.pem --cert m1/member.pem --key m1/member.key https://{host}:7281/commands/dump"
        )),
        "200"
    );
    // No broker has made a topic, but the question gets through.
    let why = format!("ssh root@{host} conclave why kafka/app-0 --config /etc/conclave/conclave.toml");
    fails(machines, &why, "unknown Kafka partition app-0");
}

fn etcd_applies_roles(machines: &Machines) {
    let as_app = ". ./exported; etcdctl --cert etcd-app.pem --key etcd-app.key";
    shows(&machines.succeeds(&format!("{as_app} get /app/greeting")), &["hello"]);
    fails(machines, &format!("{as_app} put /other value"), "permission denied");
    fails(machines, &format!("{as_app} auth disable"), "permission denied");
    fails(machines, &format!("{as_app} member remove 1"), "permission denied");
    shows(&machines.succeeds(&format!("{as_app} member list")), &["https://10.0.0.3:7271"]);
}

/// All that ZooKeeper's shell prints for these commands, with the certificate of `app`.
fn zookeeper_as_app(machines: &Machines, commands: &str) -> String {
    let as_app = ". ./exported; cat zookeeper-app.key zookeeper-app.pem > app-store.pem\n\
                  CLIENT_JVMFLAGS=$(echo \"$CLIENT_JVMFLAGS\" | sed s/root-store/app-store/) zkCli.sh -server 10.0.0.2:2181";
    let CommandOutput { output, errors, .. } = machines.shell(as_app, commands);
    output + &errors
}

fn zookeeper_applies_access_lists(machines: &Machines) {
    let printed = zookeeper_as_app(machines, "sync /\ncreate /app/own\ncreate /other\ncreate /zookeeper/quota/app\n");
    let refused = ["Insufficient permission : /other", "Insufficient permission : /zookeeper/quota/app"];
    shows(&printed, &["Created /app/own", refused[0], refused[1]]);
}

/// Adds the line that the page has printed to the file of each member.
fn configure_the_super_digest(machines: &Machines, printed: &str) {
    let line = printed[printed.find("super_digest = ").unwrap()..].lines().next().unwrap();
    for host in HOSTS {
        let add = r"sed -i '/^\[zookeeper\]/r /dev/stdin' /etc/conclave/conclave.toml";
        machines.succeeds(&format!("echo '{line}' | ssh root@{host} \"{add}\""));
    }
}

fn the_password_of_the_super_digest_overrides_access_lists(machines: &Machines) {
    let password = machines.succeeds("cat zookeeper-super.password");
    let commands = format!("create /before\naddauth digest super:{}\ncreate /after\n", password.trim());
    shows(&zookeeper_as_app(machines, &commands), &["Insufficient permission : /before", "Created /after"]);
}

fn nacos_applies_permissions(machines: &Machines) {
    let curl = "curl --fail --silent --show-error --cacert members-ca.pem";
    let login = machines.succeeds(&format!(
        "{curl} --data username=shop --data password=$(cat nacos-shop.password) https://10.0.0.1:8848/nacos/v3/auth/user/login"
    ));
    let login: serde_json::Value = serde_json::from_str(&login).unwrap();
    let token = login["accessToken"].as_str().unwrap();
    let publish = |namespace: &str| {
        let form = format!("tenant={namespace}&group=b&dataId=a&content=c");
        format!("{curl} --oauth2-bearer {token} --data '{form}' https://10.0.0.1:8848/nacos/v1/cs/configs")
    };
    assert_eq!(machines.succeeds(&publish("dev")), "true");
    fails(machines, &publish("production"), "403");
}

fn kafka_checks_passwords(machines: &Machines) {
    let guessing = "sed 's/password=\"/&x/' admin.properties > wrong.properties\n\
                    kafka-acls.sh --bootstrap-controller 10.0.0.3:9093 --command-config wrong.properties --list";
    fails(machines, guessing, "SaslAuthenticationException");
}
