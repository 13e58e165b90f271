//! A member without a leader, and clients that allow a server which can only be read.

use std::time::Duration;

use conclave_zookeeper::ZooKeeperOptions;
use test_kit::{eventually, patient_limits};

use crate::client::{
    CLOSE, CREATE, Client, EXISTS, GET_DATA, Member, PERSISTENT, PING, Raw, SET_DATA, SYNC, connect_request, create,
    patient_options, set_data, with_watch,
};

const NOT_READ_ONLY: i32 = -119;

fn options() -> ZooKeeperOptions {
    ZooKeeperOptions { read_only_mode: true, tick: Duration::from_millis(100), ..patient_options() }
}

/// A member that has lost its quorum, and believes it.
async fn alone() -> Member {
    let member = Member::left_alone(options()).await;
    eventually("the read-only mode", async || member.reports.answer("isro").unwrap()["read_only"] == true).await;
    member
}

/// The request of a client that allows a server which can only be read.
fn request(session: i64) -> Vec<u8> {
    let mut request = connect_request(0, 4000, session, [0; 16]);
    *request.last_mut().unwrap() = 1;
    request
}

/// The session that a client was given, and whether the server said that it can only be read.
async fn given(raw: &mut Raw) -> (i64, bool) {
    let answer = raw.frame().await.unwrap();
    (i64::from_be_bytes(answer[8..16].try_into().unwrap()), answer[36] == 1)
}

#[tokio::test]
async fn without_a_leader_those_who_allow_it_read_and_change_nothing() {
    let member = alone().await;
    let mut raw = member.raw().await;
    raw.send_frame(&request(0)).await;
    assert!(matches!(given(&mut raw).await, (1.., true)));
    let mut client = Client::establish_by(member.raw().await, &request(0)).await;
    assert_eq!(client.call(PING, &[]).await.code, 0);
    assert_eq!(client.call(GET_DATA, &with_watch("/keeper/api_version", false)).await.code, 0);
    assert_eq!(client.call(EXISTS, &with_watch("/n", true)).await.code, -101);
    for (opcode, body) in
        [(CREATE, create("/n", PERSISTENT)), (SET_DATA, set_data("/n", b"")), (SYNC, vec![0, 0, 0, 1, b'/'])]
    {
        assert_eq!(client.call(opcode, &body).await.code, NOT_READ_ONLY, "{opcode}");
    }
    assert_eq!(client.call(CLOSE, &[]).await.code, 0);
    assert!(client.next().await.is_none(), "its session is over");
}

#[tokio::test]
async fn without_a_leader_everybody_else_is_sent_away() {
    let member = alone().await;
    // Who did not say that it allows this.
    let mut raw = member.raw().await;
    raw.send_frame(&connect_request(0, 4000, 0, [0; 16])).await;
    assert!(raw.frame().await.is_none());
    // Who has seen more than this member has.
    let mut raw = member.raw().await;
    let mut ahead = connect_request(1000, 4000, 0, [0; 16]);
    *ahead.last_mut().unwrap() = 1;
    raw.send_frame(&ahead).await;
    assert!(raw.frame().await.is_none());
    // Whose session is known to nobody here.
    let mut raw = member.raw().await;
    raw.send_frame(&request(17)).await;
    assert_eq!(given(&mut raw).await, (0, true));
    assert!(raw.frame().await.is_none());
}

#[tokio::test]
async fn a_client_that_only_reads_and_falls_silent_is_let_go() {
    let member = alone().await;
    let mut raw = member.raw().await;
    let mut silent = request(0);
    silent[12..16].copy_from_slice(&1_i32.to_be_bytes());
    raw.send_frame(&silent).await;
    assert!(given(&mut raw).await.0 > 0);
    assert!(raw.frame().await.is_none(), "its timeout, two ticks, is over");
}

#[tokio::test]
async fn words_tell_that_a_member_can_only_be_read() {
    let member = alone().await;
    for (word, expected) in
        [("isro", "ro"), ("srvr", "READ-ONLY mode; serving only read-only clients"), ("stat", "Mode: read-only")]
    {
        let mut raw = member.raw().await;
        raw.send(word.as_bytes()).await;
        let report = String::from_utf8(raw.rest().await).unwrap();
        assert!(report.contains(expected), "{word}: {report}");
    }
}

#[tokio::test]
async fn a_member_that_has_had_no_leader_since_its_start_is_not_read() {
    let member = Member::of(3, options(), patient_limits()).await;
    // The member closes all connections when it would turn read-only.
    assert!(member.raw().await.frame().await.is_none());
    assert_ne!(member.reports.answer("isro").unwrap()["read_only"], true);
    let mut raw = member.raw().await;
    raw.send_frame(&request(0)).await;
    assert!(raw.frame().await.is_none());
}
