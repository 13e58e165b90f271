//! Configurations of the originals, translated and started for real: three members serve at the ports that etcd or ZooKeeper had.
//! It knows command lines, clients and the ranges of the program's keys, and nothing of how a file is translated.

use std::io::{Read as _, Write as _};
use std::net::TcpStream;
use std::path::{Path, PathBuf};

use test_kit::{MemberProcess, WAIT_TIMEOUT, eventually};

use crate::conclave;
use crate::etcd_client::Client;

/// An address of this machine that no other process of these tests uses: the original ports are free there. There are four.
fn machine(number: u32) -> String {
    let [_, high, middle, low] = ((number << 22) | (std::process::id() & 0x3F_FFFF)).to_be_bytes();
    format!("127.{high}.{middle}.{low}")
}

/// The answer of `conclave config`.
fn config(words: &[&str]) -> String {
    let output = conclave().arg("config").args(words).output().expect("it runs");
    assert!(output.status.success(), "{words:?}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

/// Writes what the command answers, once `config check` takes it as well.
fn translated(folder: &Path, name: &str, words: &[&str]) -> PathBuf {
    let file = folder.join(format!("{name}.toml"));
    std::fs::write(&file, config(words)).expect("it can be written");
    config(&["check", "--config", file.to_str().expect("a plain path")]);
    file
}

#[test]
fn a_translation_sets_keys_of_the_program_within_their_ranges() {
    for (flag, line) in [
        ("--quota-backend-bytes=50000", "hard_bytes = \"64KiB\""),
        ("--quota-backend-bytes=-1", "hard_bytes = \"1024GiB\""),
        ("--heartbeat-interval=1", "heartbeat = \"5ms\""),
        ("--max-learners=1000", "learners = 64"),
        ("--name=m1", "etcd = \"127.0.0.1:2379\""),
    ] {
        let text = config(&["from-etcd", "--", flag]);
        assert!(text.lines().any(|stated| stated == line), "{flag}: {line} is missing in\n{text}");
    }
}

#[test]
fn large_requests_get_room_in_all_limits() {
    let folder = tempfile::tempdir().expect("a folder");
    for bytes in [10_485_760, 58_720_256, 1_000_000_000] {
        let file = translated(folder.path(), "m", &["from-etcd", "--", &format!("--max-request-bytes={bytes}")]);
        let checked = config(&["check", "--config", file.to_str().expect("a plain path")]);
        assert!(!checked.contains("warning"), "{bytes}: {checked}");
    }
}

#[test]
fn a_translation_with_a_login_keeps_the_peer_port_as_open_as_it_was() {
    let folder = tempfile::tempdir().expect("a folder");
    let sentinel = folder.path().join("sentinel.conf");
    std::fs::write(&sentinel, "requirepass secret\nsentinel monitor m 10.0.0.9 6379 2\n").expect("it can be written");
    let sentinel = format!("from-sentinel {} --host 10.0.0.1", sentinel.display());
    let etcd = "from-etcd -- --name a --initial-cluster a=http://10.0.0.1:2380,b=http://10.0.0.2:2380 \
                --listen-peer-urls http://10.0.0.1:2380 --initial-advertise-peer-urls http://10.0.0.1:2380";
    let certificates = "--listen-client-urls https://10.0.0.1:2379 --advertise-client-urls https://10.0.0.1:2379 \
                        --cert-file c --key-file k --trusted-ca-file a --client-cert-auth";
    let remedies = ["tls_optional = true", "tls_authorities = \"members.pem\"", "peer = \"127.0.0.1:7271\""];
    for (command, expected) in [
        (etcd.to_owned(), &[][..]),
        (format!("{etcd} {certificates}"), &remedies[..1]),
        (format!("{sentinel} --members 10.0.0.1,10.0.0.2,10.0.0.3"), &remedies[1..2]),
        (sentinel, &remedies[2..]),
    ] {
        let file = translated(folder.path(), "m", &command.split(' ').collect::<Vec<_>>());
        let text = std::fs::read_to_string(file).expect("it was written");
        let found: Vec<&str> = remedies.into_iter().filter(|remedy| text.lines().any(|line| line == *remedy)).collect();
        assert_eq!(found, expected, "{command}:\n{text}");
    }
}

async fn put(address: &str, value: &str) {
    let attempt = async || Client::new(&[address]).put("k", value).await.ok();
    eventually(&format!("a write at {address}"), attempt).await;
}

async fn get(address: &str) -> String {
    let attempt = async || Client::new(&[address]).get("k").await.ok()?;
    eventually(&format!("a read at {address}"), attempt).await
}

#[tokio::test]
async fn three_members_of_etcd_on_one_machine_serve_at_their_ports_and_a_fourth_is_added() {
    let folder = tempfile::tempdir().expect("a folder");
    let host = machine(0);
    let mut members = Vec::new();
    let cluster = ["n1=http://H:12380", "n2=http://H:22380", "n3=http://H:32380"];
    let clients = [2379, 22379, 32379].map(|port| format!("{host}:{port}"));
    for (index, client) in clients.iter().enumerate() {
        let name = format!("n{}", index + 1);
        let mut list = cluster;
        // Each lists the members in an order of its own.
        list.rotate_left(index);
        let peer = cluster[index].split_once('=').expect("a name").1.replace('H', &host);
        let data = folder.path().join(&name);
        let line = format!(
            "--name {name} --data-dir {} --listen-client-urls http://{client} --advertise-client-urls http://{client} \
             --listen-peer-urls {peer} --initial-advertise-peer-urls {peer} --initial-cluster {}",
            data.display(),
            list.join(",").replace('H', &host)
        );
        let words: Vec<&str> = ["from-etcd", "--"].into_iter().chain(line.split_whitespace()).collect();
        members.push(MemberProcess::serve(&mut conclave(), &translated(folder.path(), &name, &words)));
    }
    put(&clients[0], "1").await;
    assert_eq!(get(&clients[2]).await, "1");

    // What `etcdctl member add` prints, and the keys that the guide for it adds.
    let peer = format!("http://{host}:42380");
    let client = format!("{host}:42379");
    let add = async || {
        let client = Client::new(&[&clients[1]]);
        // It may be there already, by an attempt whose answer was lost.
        let _ = client.add_member(&peer).await;
        client.peer_urls().await.ok()?.contains(&peer).then_some(())
    };
    eventually("a place for another member", add).await;
    let variables = format!(
        "ETCD_NAME=\"a4\"\nETCD_INITIAL_CLUSTER=\"a4={peer},{}\"\nETCD_INITIAL_ADVERTISE_PEER_URLS=\"{peer}\"\n\
         ETCD_INITIAL_CLUSTER_STATE=\"existing\"\nETCD_LISTEN_PEER_URLS={peer}\nETCD_DATA_DIR={}\n\
         ETCD_LISTEN_CLIENT_URLS=http://{client}\nETCD_ADVERTISE_CLIENT_URLS=http://{client}\n",
        cluster.join(",").replace('H', &host),
        folder.path().join("a4").display()
    );
    let file = folder.path().join("a4.env");
    std::fs::write(&file, variables).expect("it can be written");
    let words = ["from-etcd", "--environment", file.to_str().expect("a plain path")];
    members.push(MemberProcess::serve(&mut conclave(), &translated(folder.path(), "a4", &words)));
    assert_eq!(get(&client).await, "1");
}

#[tokio::test]
async fn servers_of_zookeeper_that_are_numbered_from_0_serve_at_their_ports() {
    let folder = tempfile::tempdir().expect("a folder");
    let hosts = [1, 2, 3].map(machine);
    let mut members = Vec::new();
    let lines: Vec<String> =
        (0..).zip(&hosts).map(|(number, host)| format!("server.{number} = {host}:2888:3888\n")).collect();
    for (number, host) in hosts.iter().enumerate() {
        let data = folder.path().join(number.to_string());
        std::fs::create_dir(&data).expect("a folder");
        std::fs::write(data.join("myid"), format!("{number}\n")).expect("it can be written");
        let file = folder.path().join(format!("{number}.cfg"));
        let own = format!("clientPort=2181\nclientPortAddress={host}\ndataDir={}\n", data.display());
        std::fs::write(&file, format!("tickTime=2000\n{own}{}", lines.concat())).expect("it can be written");
        let words = ["from-zoo-cfg", file.to_str().expect("a plain path")];
        members.push(MemberProcess::serve(&mut conclave(), &translated(folder.path(), &number.to_string(), &words)));
    }
    let settled = async || {
        let mut modes = hosts.iter().map(|host| mode(host)).collect::<Option<Vec<String>>>()?;
        modes.sort();
        (modes == ["follower", "follower", "leader"]).then_some(())
    };
    eventually("a leader with two followers", settled).await;
}

/// What a member says of itself at the port for ZooKeeper's clients.
fn mode(host: &str) -> Option<String> {
    let mut stream = TcpStream::connect((host, 2181)).ok()?;
    stream.set_read_timeout(Some(WAIT_TIMEOUT)).ok()?;
    stream.write_all(b"srvr").ok()?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).ok()?;
    answer.lines().find_map(|line| line.strip_prefix("Mode: ")).map(str::to_owned)
}
