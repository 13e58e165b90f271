//! Single requests on plain sockets, for the data that `conclave data` does not reach.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::TcpStream;

use serde_json::{Value, json};
use test_kit::WAIT_TIMEOUT;

/// Sends these bytes on a new connection.
fn send(address: &str, request: &[u8]) -> BufReader<TcpStream> {
    let mut socket = TcpStream::connect(address).expect("the port is open");
    socket.set_read_timeout(Some(WAIT_TIMEOUT)).expect("the socket is open");
    socket.write_all(request).expect("the member reads");
    BufReader::new(socket)
}

/// The first line of the response, for Redis and HTTP.
pub(super) fn first_line(address: &str, request: &str) -> String {
    let mut line = String::new();
    send(address, request.as_bytes()).read_line(&mut line).expect("the member answers");
    line.trim_end().to_owned()
}

fn sized(content: &[u8]) -> Vec<u8> {
    [&u32::try_from(content.len()).expect("it is short").to_be_bytes(), content].concat()
}

/// A request and its response, each behind its length.
fn exchange(address: &str, request: &[u8]) -> Vec<u8> {
    let mut reader = send(address, &sized(request));
    let mut length = [0; 4];
    reader.read_exact(&mut length).expect("the member answers");
    let mut response = vec![0; u32::from_be_bytes(length) as usize];
    reader.read_exact(&mut response).expect("the response is whole");
    response
}

pub(super) fn contains(response: &[u8], text: &str) -> bool {
    response.windows(text.len()).any(|window| window == text.as_bytes())
}

/// Whether a client can go on with this session of ZooKeeper.
pub(super) fn resumes_session(address: &str, session: i64, password: &[u8]) -> bool {
    const TIMEOUT_MILLISECONDS: i32 = 3_600_000;
    let request = [&[0; 12][..], &TIMEOUT_MILLISECONDS.to_be_bytes(), &session.to_be_bytes(), &sized(password), &[0]];
    exchange(address, &request.concat())[8..16] == session.to_be_bytes()
}

/// The header and the body of RocketMQ's response.
pub(super) fn rocketmq(address: &str, code: i32, fields: &Value) -> Vec<u8> {
    let header = json!({"code": code, "opaque": 1, "version": 513, "extFields": fields});
    exchange(address, &sized(header.to_string().as_bytes()))
}

/// Kafka's response behind its correlation ID. In a flexible version, `record` begins with the header's tagged fields.
fn kafka(address: &str, key: u8, version: u8, record: &[&[u8]]) -> Vec<u8> {
    let header = [0, key, 0, version, 0, 0, 0, 1, 0xff, 0xff];
    exchange(address, &[&header, &record.concat()[..]].concat()).split_off(4)
}

/// The response to a `DescribeAcls` whose filter matches all.
pub(super) fn kafka_acls(address: &str) -> Vec<u8> {
    kafka(address, 29, 1, &[b"\x01\xff\xff\x01\xff\xff\xff\xff\x01\x01"])
}

/// Lets `User:NAME` read the topic of that name. Returns the error code.
pub(super) fn create_kafka_acl(address: &str, name: &str) -> i16 {
    let text = |text: &str| sized(text.as_bytes()).split_off(2);
    let user = text(&format!("User:{name}"));
    let response = kafka(address, 30, 1, &[b"\0\0\0\x01\x02", &text(name), b"\x03", &user, &text("*"), b"\x03\x03"]);
    i16::from_be_bytes([response[8], response[9]])
}

/// The metadata that a new broker gets: the log, or after a restore the snapshot to which the response points.
pub(super) fn kafka_metadata(address: &str) -> Vec<u8> {
    const MOST_BYTES: [u8; 4] = (1_u32 << 20).to_be_bytes();
    const TOPIC_ID: [u8; 16] = 1_u128.to_be_bytes();
    /// The head of a list of one topic with one partition.
    const TOPIC: &[u8] = b"\x02\x13__cluster_metadata\x02";

    let quorum = kafka(address, 55, 0, &[b"\0", TOPIC, &[0; 7]]);
    let leader_epoch = &quorum[34..38];

    let limits = [&[0; 8][..], &MOST_BYTES, &[0; 5], &[0xff; 4]].concat();
    let partition = [&[0; 4], leader_epoch, &[0; 8], &[0xff; 12], &MOST_BYTES].concat();
    let log = kafka(address, 1, 17, &[b"\0", &limits, b"\x02", &TOPIC_ID, b"\x02", &partition, b"\0\0\x01\x01\0"]);

    // No records, and two tagged fields: the leader, and the ID of the snapshot.
    if log[64..66] != [1, 2] {
        return log;
    }
    let partition = [&[0; 4], leader_epoch, &log[79..92], &[0; 8]].concat();
    kafka(address, 59, 0, &[b"\0", &[0xff; 4], &MOST_BYTES, TOPIC, &partition, b"\0\0\0"])
}
