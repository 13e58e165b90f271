//! Invalid input, limits, timeouts, and a member without a leader.

use std::time::Duration;

use node::Limits;
use resp::Value;
use test_kit::patient_limits;

use crate::client::show;
use crate::eventually;
use crate::member::Member;

#[tokio::test]
async fn a_protocol_error_follows_the_earlier_replies_and_closes_the_connection() {
    let member = Member::alone(&[("redis.max_request_bytes", "16KiB")]).await;
    for (bytes, cause) in [
        ("*1\r\n+PING\r\n", "expected '$', got '+'"),
        ("GET \"a\r\n", "unbalanced quotes in request"),
        ("*2\r\n$4\r\nECHO\r\n$16384\r\n", "the command is too large: the limit is redis.max_request_bytes = 16384"),
    ] {
        let mut client = member.client().await;
        client.send_bytes(format!("SET a b\r\n{bytes}PING\r\n").as_bytes()).await;
        client.check(&[("", "OK"), ("", &format!("-ERR Protocol error: {cause}"))]).await;
        assert!(client.is_closed().await);
    }
    member.stop().await;
}

#[tokio::test]
async fn the_body_of_an_http_request_runs_no_command() {
    let member = Member::alone(&[]).await;
    for method in ["POST", "PUT"] {
        let mut browser = member.client().await;
        browser.send_bytes(format!("{method} / HTTP/1.1\r\nHost: localhost\r\n\r\nSET a b\r\n").as_bytes()).await;
        while let Some(reply) = browser.receive().await {
            assert!(reply.is_error(), "{reply:?}");
        }
    }
    member.client().await.check(&[("GET a", "nil")]).await;
    member.stop().await;
}

#[tokio::test]
async fn a_half_sent_command_times_out_and_a_subscriber_stays() {
    let member = Member::alone(&[("redis.receive_timeout", "1s")]).await;
    let mut subscriber = member.client().await;
    let mut client = member.client().await;
    subscriber.check(&[("SUBSCRIBE news", r#"["subscribe", "news", 1]"#)]).await;
    client.send_bytes(b"*2\r\n$4\r\nECHO\r\n$60000\r\nhalf").await;
    assert!(client.is_closed().await);
    subscriber.check(&[("PING", r#"["pong", ""]"#)]).await;
    member.stop().await;
}

#[tokio::test]
async fn commands_transactions_and_subscriptions_hold_memory_until_their_connection_ends() {
    let member = Member::alone(&[]).await;
    let mut client = member.client().await;
    let large = "x".repeat(50_000);
    client.check(&[("HELLO 3", "{*")]).await;
    client.ask(&["SUBSCRIBE", &large]).await;
    client.check(&[("MULTI", "OK")]).await;
    assert_eq!(client.ask(&["SET", "a", &large]).await, Value::simple("QUEUED"));
    assert!(member.held_bytes() >= 100_000);
    client.send_bytes(b"*2\r\n$4\r\nECHO\r\n$200000\r\nhalf").await;
    eventually("the request is charged", async || member.held_bytes() >= 300_000).await;
    drop(client);
    eventually("the memory is released", async || member.held_bytes() == 0).await;
    member.stop().await;
}

#[tokio::test]
async fn without_a_leader_commands_are_refused_and_a_failed_watch_stops_its_transaction() {
    let limits = Limits { request_timeout: Duration::from_secs(1), ..patient_limits() };
    let [one, two, three] = Member::ensemble(&[], limits).await;
    two.stop().await;
    three.stop().await;
    one.until_alone().await;
    let refused = "-TRYAGAIN not applied*";
    let dialogue = [
        ("SELECT 0", "OK"),
        ("GET a", refused),
        ("SET a b", refused),
        ("WATCH a", refused),
        ("MULTI", "OK"),
        ("SET a b", "QUEUED"),
        ("EXEC", "nil"),
    ];
    one.client().await.check(&dialogue).await;
    one.stop().await;
}

#[tokio::test]
async fn an_unknown_outcome_closes_the_connection() {
    let limits = Limits { request_timeout: Duration::from_secs(1), ..patient_limits() };
    let mut members = Vec::from(Member::ensemble::<3>(&[], limits).await);
    members.sort_by_key(|member| member.is_leader());
    let leader = members.pop().unwrap();
    // The first write needs all members. A stall can make it time out.
    eventually("the first write", async || {
        let mut first = leader.client().await;
        first.send(&["SET", "a", "first"]).await;
        first.receive().await == Some(Value::ok())
    })
    .await;
    let mut client = leader.client().await;
    client.check(&[("PING", "PONG")]).await;
    for follower in members {
        follower.stop().await;
    }
    // After a stall the leader has resigned already. Its refusal is then certain.
    client.send(&["SET", "a", "b"]).await;
    if let Some(reply) = client.receive().await {
        assert!(show(&reply).starts_with("-TRYAGAIN not applied"), "{reply:?}");
    }
    leader.stop().await;
}

#[tokio::test]
async fn a_lock_is_released_by_a_new_script_at_a_full_quota() {
    const RELEASE: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end";
    let [member] = Member::ensemble(&[], Limits { quota_hard_bytes: 64 << 10, ..patient_limits() }).await;
    let mut client = member.client().await;
    client.check(&[("SET lock token EX 600", "OK")]).await;
    for bytes in [10_000, 1000, 100, 1] {
        let mut key = 0;
        while !client.ask(&["SET", &format!("{bytes}-{key}"), &"x".repeat(bytes)]).await.is_error() {
            key += 1;
        }
    }
    let digest = client.ask(&["SCRIPT", "LOAD", RELEASE]).await;
    let released = client.ask(&["EVALSHA", digest.as_str().expect("it is loaded"), "1", "lock", "token"]).await;
    assert_eq!(released, resp::Value::Integer(1));

    // A script's own writes count, and the cache has a limit.
    let writes = ["EVAL", "return redis.call('set', 'more', ARGV[1])", "0", &"x".repeat(1000)];
    assert!(client.ask(&writes).await.is_error());
    for number in 0..5 {
        let long = format!("return {number} -- {}", "x".repeat(60_000));
        assert_eq!(client.ask(&["SCRIPT", "LOAD", &long]).await.is_error(), number == 4);
    }
}

#[tokio::test]
async fn the_size_of_a_request_follows_from_that_of_a_value() {
    let member = Member::alone(&[("redis.max_value_bytes", "1MiB")]).await;
    let mut client = member.client().await;
    assert_eq!(show(&client.ask(&["SET", "a", &"v".repeat(1 << 20)]).await), "OK");
    assert!(!client.ask(&["GET", "a"]).await.is_error());
    member.stop().await;
}
