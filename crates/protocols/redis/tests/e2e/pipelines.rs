//! Commands that a client sends without waiting for replies.

use std::time::Duration;

use node::Limits;
use test_kit::patient_limits;

use crate::client::show;
use crate::eventually;
use crate::member::{Member, cluster};

#[tokio::test]
async fn the_writes_of_a_connection_wait_for_no_earlier_reply() {
    let (members, lag) = cluster(3, &[]).start_with_lag().await;
    let [leader, _other, follower] = members.map(Member::new);
    let mut watcher = leader.client().await;
    let mut client = follower.client().await;
    // A connection learns the size of its replies first.
    client.check(&[("SET count 0", "OK"); 10]).await;

    // The follower learns of no commit, so it has no reply.
    lag.hold();
    let round =
        "INCR count\r\nGET count\r\nMULTI\r\nINCR count\r\nEXEC\r\nEVAL \"return redis.call('incr', 'count')\" 0\r\n";
    client.send_bytes(round.repeat(5).as_bytes()).await;
    eventually("all writes are committed", async || watcher.shown("GET count").await == r#""15""#).await;

    lag.release();
    for count in (0..15).step_by(3) {
        let expected = [
            format!("{}", count + 1),
            format!(r#""{}""#, count + 1),
            "OK".into(),
            "QUEUED".into(),
            format!("[{}]", count + 2),
            format!("{}", count + 3),
        ];
        client.check(&expected.each_ref().map(|reply| ("", reply.as_str()))).await;
    }
}

#[tokio::test]
async fn a_mixed_pipeline_gets_the_replies_of_single_commands() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "secret\n").unwrap();
    let members = Member::three(&[("redis.password_file", file.path().to_str().unwrap())]).await;
    let dialogue = [
        ("SET a 0", "-NOAUTH*"),
        ("AUTH secret", "OK"),
        ("FLUSHALL", "OK"),
        ("PING", "PONG"),
        ("GET a", "nil"),
        ("EXISTS a", "0"),
        ("SET a 1", "OK"),
        ("HSET a b c", "-WRONGTYPE*"),
        ("NOTHING", "-ERR unknown command*"),
        ("GET a", r#""1""#),
        ("SELECT 1", "OK"),
        ("INCRBY a 10", "10"),
        ("MULTI", "OK"),
        ("SELECT 0", "QUEUED"),
        ("INCR a", "QUEUED"),
        ("EXEC", "[OK, 2]"),
        ("INCR a", "3"),
        ("WATCH a", "OK"),
        ("INCR a", "4"),
        ("MULTI", "OK"),
        ("SELECT 1", "QUEUED"),
        ("EXEC", "nil"),
        ("RPUSH list x", "1"),
        ("BLPOP list 0", r#"["list", "x"]"#),
        (r#"EVAL "redis.call('incr', 'a') error('x')" 0"#, "-ERR*"),
        ("PUBLISH news unheard", "0"),
        ("HSET hash b c", "1"),
        ("HGETALL hash", r#"["b", "c"]"#),
        ("HELLO 3", "{*"),
        ("SUBSCRIBE news", r#">["subscribe", "news", 1]"#),
        ("INCR a", "6"),
        ("HGETALL hash", r#"{"b": "c"}"#),
        ("RESET", "RESET"),
        ("INCR a", "-NOAUTH*"),
        ("QUIT", "OK"),
    ];
    for member in &members {
        let mut client = member.client().await;
        client.check_pipeline(&dialogue).await;
        assert!(client.is_closed().await);
    }
}

#[tokio::test]
async fn the_commands_behind_a_refused_write_are_refused_and_the_connection_goes_on() {
    let [member] =
        Member::ensemble(&[("redis.max_value_bytes", "8KiB")], Limits { request_bytes: 1024, ..patient_limits() })
            .await;
    let mut client = member.client().await;
    let large = format!("SET b {}", "x".repeat(2000));
    let refused = "-TRYAGAIN not applied: request dropped*";
    let dialogue = [
        ("INCR a", "1"),
        (large.as_str(), "-ERR not applied: request too large*"),
        ("INCR a", refused),
        ("PING", "PONG"),
        ("MULTI", "OK"),
        ("INCR a", "QUEUED"),
        ("EXEC", refused),
        ("BLPOP a 0", refused),
    ];
    client.check_pipeline(&dialogue).await;
    client.check_pipeline(&[("INCR a", "2"), ("INCR a", "3")]).await;
}

#[tokio::test]
async fn a_pipeline_without_a_leader_is_refused_and_its_connection_serves_the_next_one() {
    let limits = Limits { request_timeout: Duration::from_secs(1), ..patient_limits() };
    let [member, other] = Member::ensemble(&[], limits).await;
    let mut client = member.client().await;
    client.check(&[("SELECT 0", "OK")]).await;
    let other = other.stop().await;
    member.until_alone().await;
    client.check_pipeline(&[("INCR a", "-TRYAGAIN not applied*"); 300]).await;

    let _other = other.start().await;
    eventually("a reply of the leader", async || client.shown("GET a").await == "nil").await;
}

#[tokio::test]
async fn a_full_quota_stops_no_later_command() {
    let [member] = Member::ensemble(&[], Limits { quota_hard_bytes: 4 << 10, ..patient_limits() }).await;
    let large = format!("SET b {}", "x".repeat(5000));
    let dialogue =
        [("SET lock me EX 600", "OK"), (large.as_str(), "-OOM*"), ("EXPIRE lock 700", "1"), ("DEL lock b", "1")];
    member.client().await.check_pipeline(&dialogue).await;
}

#[tokio::test]
async fn a_change_that_is_too_large_stops_no_later_command() {
    let [member] = Member::ensemble(&[], Limits { change_bytes: 1 << 20, ..patient_limits() }).await;
    let mut client = member.client().await;
    client.ask(&["SET", "b0", &"x".repeat(200_000)]).await;
    let renames = r#"EVAL "for i = 1, 8 do redis.call('rename', 'b' .. (i - 1), 'b' .. i) end" 0"#;
    client.check_pipeline(&[("INCR a", "1"), (renames, "-ERR not applied*"), ("INCR a", "2"), ("INCR a", "3")]).await;
}

#[tokio::test]
async fn a_pipeline_of_large_replies_stays_within_its_share_until_the_client_reads() {
    const COMMANDS: usize = 300;
    let [member] = Member::ensemble(&[], Limits { client_memory_bytes: 64 << 20, ..patient_limits() }).await;
    let large = "x".repeat(200_000);
    for command in ["GET large", "INCR count\r\nGET large", r#"EVAL "return redis.call('get', 'large')" 0"#] {
        let mut client = member.client().await;
        client.ask(&["SET", "large", &large]).await;
        client.send_bytes(format!("{command}\r\n").repeat(COMMANDS).as_bytes()).await;
        let mut values = 0;
        while values < COMMANDS {
            let reply = client.next().await;
            assert!(!reply.is_error(), "{}", show(&reply));
            values += usize::from(reply.as_bytes().is_some());
            assert!(member.held_bytes() <= 4 << 20, "{command}: {} bytes", member.held_bytes());
        }
    }
}
