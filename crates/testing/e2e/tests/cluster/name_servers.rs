//! A silent first name server only delays commands and the backup to S3. Needs root.
//!
//! The system's own resolver asks the test's two name servers, in private namespaces. All look-ups wait for their 5 seconds side by side.

use std::fs::{self, File};
use std::net::{TcpListener, TcpStream, UdpSocket};
use std::os::fd::AsFd as _;
use std::sync::mpsc;
use std::thread;

use conclave_e2e::machines::Machines;
use conclave_e2e::{WAIT_TIMEOUT, admin};
use rustix::thread::{LinkNameSpaceType, move_into_link_name_space};
use test_kit::{wait_until, with_patience};

use crate::s3_backups::answer_with_object_lock;

const MEMBER: &str = r#"ensemble = "e"
member = "m1"
data = "data"
bootstrap.ignore_backup = true
backup.url = "s3://backups/site"
backup.s3_endpoint = "http://store.test:9000"
backup.s3_credentials = "file:keys"
members = [{ id = 1, name = "m1", peer = "127.0.0.1:7271", admin = "127.0.0.1:7281", etcd = "127.0.0.1:2379" }]
"#;

/// With systemd's resolver, `/etc/resolv.conf` is a link into `/run`, which is empty here.
const START: &str = r#"
printf 'nameserver 127.0.0.2\nnameserver 127.0.0.3\n' > resolv.conf
file=$(readlink -m /etc/resolv.conf)
case $file in /run/*) install -D /dev/null "$file" ;; esac
mount --bind resolv.conf "$file"
printf '[default]\naws_access_key_id = key\naws_secret_access_key = secret\n' > keys
conclave serve --config conclave.toml < /dev/null > log 2>&1 &
"#;

/// Each with its exit code. Nobody holds the lock, which only the member can tell.
const COMMANDS: [(&str, i32); 3] = [
    ("status --admin node.test:7281", 0),
    ("snapshot save saved --admin node.test:7281", 0),
    ("etcd put key value --if-lock lock --token 1 --endpoints node.test:2379", 3),
];

/// Gives each name the address 127.0.0.1, and no other.
fn answer_queries(socket: &UdpSocket) {
    // It points to the name of the question, and has the type A, the class IN, a TTL of 0 and four bytes.
    const RECORD: [u8; 16] = [0xc0, 12, 0, 1, 0, 1, 0, 0, 0, 0, 0, 4, 127, 0, 0, 1];
    let mut query = [0; 512];
    while let Ok((length, client)) = socket.recv_from(&mut query) {
        let question = &query[12..length];
        let wants_address = question.ends_with(&RECORD[2..6]);
        let flags_and_counts = [0x81, 0x80, 0, 1, 0, u8::from(wants_address), 0, 0, 0, 0];
        let record: &[u8] = if wants_address { &RECORD } else { &[] };
        socket.send_to(&[&query[..2], &flags_and_counts[..], question, record].concat(), client).unwrap();
    }
}

#[test]
fn a_silent_first_name_server_only_delays_commands_and_the_backup() {
    let machines = Machines::start("10.0.0.100").unwrap();
    let network = File::open(format!("/proc/{}/ns/net", machines.process())).unwrap();
    move_into_link_name_space(network.as_fd(), Some(LinkNameSpaceType::Network)).unwrap();

    let silent = UdpSocket::bind("127.0.0.2:53").unwrap();
    let answering = UdpSocket::bind("127.0.0.3:53").unwrap();
    thread::spawn(move || answer_queries(&answering));
    let bucket = TcpListener::bind("127.0.0.1:9000").unwrap();
    let (sender, copies) = mpsc::channel();
    thread::spawn(move || {
        for socket in bucket.incoming().flatten() {
            if answer_with_object_lock(&socket) == Some(true) && sender.send(()).is_err() {
                break;
            }
        }
    });

    fs::write(machines.home().join("conclave.toml"), with_patience(MEMBER)).unwrap();
    machines.succeeds(START).unwrap();
    let log = || fs::read_to_string(machines.home().join("log")).unwrap_or_default();
    wait_until("a member that serves", || {
        let is_healthy = admin::get("127.0.0.1:7281", "/health").is_ok_and(|(status, _)| status == 200);
        if is_healthy && TcpStream::connect("127.0.0.1:2379").is_ok() { Ok(()) } else { Err(log()) }
    });

    let commands = COMMANDS.map(|(command, code)| {
        format!("(conclave {command} && code=0 || code=$?; [ $code = {code} ] || echo FAILED {command}) &\n")
    });
    let printed = machines.succeeds(&format!("{}wait", commands.concat())).unwrap();
    assert!(!printed.contains("FAILED"), "{printed}");

    assert!(copies.recv_timeout(WAIT_TIMEOUT).is_ok(), "no full copy arrives: {}", log());
    silent.set_nonblocking(true).unwrap();
    assert!(silent.recv(&mut [0; 512]).is_ok(), "the silent name server was asked");
}
