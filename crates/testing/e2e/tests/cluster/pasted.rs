//! The lines for brokers and clients that the manual shows, and those that `conclave dev` prints, are the same.

use std::collections::BTreeSet;
use std::net::SocketAddr;
use std::path::Path;

use conclave_e2e::certificates::certificates;
use rustix::process::Signal;

/// A block of properties below a line that begins like this is not compared.
const NOT_PRINTED: &str = "<!-- not printed: ";
/// The starts of the commands that are compared.
const COMMANDS: [&str; 3] =
    ["kafka-storage.sh format", "curl 127.0.0.1:8848/nacos/v1/cs/configs -d", "curl 127.0.0.1:8761/eureka/apps"];
/// The settings that each Kafka broker chooses for itself.
const OWN: [&str; 3] = ["node.id=", "listeners=", "log.dirs="];

/// A line without what differs between ensembles: addresses, the cluster ID and the user.
fn general(line: &str) -> String {
    let mut general = String::new();
    for piece in line.trim().split_inclusive(['=', ',', ';', ' ', '/']) {
        let word = piece.trim_end_matches(['=', ',', ';', ' ', '/']);
        let shown = match word {
            _ if word.parse::<SocketAddr>().is_ok() => "ADDRESS",
            _ if general.ends_with("format -t ") => "CLUSTER_ID",
            _ if general.ends_with("username=") => "USER",
            _ => word,
        };
        general.extend([shown, &piece[word.len()..]]);
    }
    general
}

/// The lines of a page's blocks of properties, and its [`COMMANDS`].
fn shown(page: &str) -> BTreeSet<String> {
    let text = std::fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../../docs").join(page)).unwrap();
    let mut lines = BTreeSet::new();
    let mut is_compared = false;
    let mut before = "";
    for line in text.lines().map(str::trim).filter(|line| !line.is_empty()) {
        if line.starts_with("```") {
            is_compared = line == "```properties" && !before.starts_with(NOT_PRINTED);
        } else if (is_compared || COMMANDS.iter().any(|command| line.starts_with(command)))
            && !OWN.iter().any(|own| line.starts_with(own))
        {
            lines.insert(general(line));
        }
        before = line;
    }
    lines
}

/// What `conclave dev` prints with these settings, up to its last line of welcome.
fn welcome(data: &Path, settings: &[String]) -> Vec<String> {
    let options: Vec<&str> = settings.iter().flat_map(|setting| ["--set", setting]).collect();
    let mut dev = crate::dev::dev(data, &options).unwrap();
    let mut lines = Vec::new();
    let is_last = |line: &str| {
        lines.push(line.to_owned());
        line.ends_with("Ctrl-C stops all members.")
    };
    dev.wait_for_line("the end of the welcome", is_last).unwrap();
    dev.signal(Signal::TERM).unwrap();
    assert!(dev.ended().unwrap().0.success());
    lines
}

/// The lines beside a title, below the table of members. That has the same titles.
fn printed(welcome: &[String], title: &str) -> Vec<String> {
    let title = format!("  {title}  ");
    let table = welcome.iter().skip_while(|line| !line.starts_with("  member  "));
    let mut lines = table.skip_while(|line| !line.is_empty()).skip_while(|line| !line.starts_with(&title));
    let first = &lines.next().expect("dev prints lines for each protocol")[title.len()..];
    let further = lines.take_while(|line| line.starts_with("   ")).map(String::as_str);
    std::iter::once(first).chain(further).map(general).collect()
}

#[test]
fn dev_prints_the_lines_for_brokers_that_the_manual_shows() {
    let folder = tempfile::tempdir().unwrap();
    certificates(folder.path(), &[]).unwrap();
    std::fs::write(folder.path().join("users"), "broker:secret\n").unwrap();
    let files = [("sasl_users", "users"), ("tls_certificate", "server.crt"), ("tls_key", "server.key")];
    let secure = files.map(|(key, file)| format!("kafka.{key}={}", folder.path().join(file).display()));
    let welcomes = [welcome(&folder.path().join("plain"), &[]), welcome(&folder.path().join("secure"), &secure)];
    for (title, page) in
        [("RocketMQ", "rocketmq.md"), ("Kafka", "kafka.md"), ("Nacos", "nacos.md"), ("Eureka", "eureka.md")]
    {
        let printed: BTreeSet<String> = welcomes.iter().flat_map(|welcome| printed(welcome, title)).collect();
        assert_eq!(
            printed,
            shown(page),
            "dev and {page} differ. To leave a block out, write {NOT_PRINTED}REASON --> above it"
        );
    }
}
