//! `TIME`, and keys at their deadlines, as rate limiters use them.

use std::time::{Duration, Instant};

use resp::Value;
use tokio::time::sleep;

use crate::member::Member;

#[tokio::test]
async fn a_sliding_window_that_names_requests_by_their_time_admits_its_limit() {
    const ADMIT: &str = "local now = redis.call('time') if redis.call('zcard', 'window') >= 100 then return 0 end \
        redis.call('zadd', 'window', now[1], now[1] .. '.' .. now[2]) return 1";
    let member = Member::alone(&[]).await;
    let mut clients = Vec::new();
    for _ in 0..32 {
        clients.push(member.client().await);
    }
    for client in &mut clients {
        client.send_bytes(format!("EVAL \"{ADMIT}\" 0\r\n").repeat(10).as_bytes()).await;
    }

    let mut admitted = 0;
    for client in &mut clients {
        for _ in 0..10 {
            admitted += client.next().await.as_integer().unwrap();
        }
    }
    assert_eq!(admitted, 100);
}

#[tokio::test]
async fn no_command_finds_a_key_after_its_ttl() {
    /// A longer stall of the leader adds to the TTL.
    const STALL: Duration = Duration::from_millis(250);
    let members = Member::three(&[]).await;
    for member in &members {
        let mut client = member.client().await;
        for (probe, expected) in
            [("GET a", "nil"), ("PTTL a", "-2"), ("INCR a", "1"), ("SETNX a 5", "1"), ("PEXPIRE a 9", "0")]
        {
            let began = Instant::now();
            client.check(&[("SET a 5 PX 20", "OK")]).await;
            // The test is about this time itself.
            sleep(Duration::from_millis(21)).await;
            let reply = client.shown(probe).await;
            assert!(reply == expected || began.elapsed() > STALL, "{probe}: {reply}");
        }
    }
}

#[tokio::test]
async fn a_ttl_beyond_the_range_of_the_leaders_clock_is_reported_in_full() {
    let member = Member::alone(&[]).await;
    member.client().await.check(&[("SET a 1 EX 99999999999", "OK"), ("TTL a", "99999999*")]).await;
}

#[tokio::test]
async fn writing_the_remaining_time_back_moves_no_deadline() {
    // It answers the start of the request in milliseconds, or nothing once the window is over.
    const COUNT: &str = "local left = redis.call('pttl', 'window') if left <= 0 then return false end \
        redis.call('set', 'window', 1, 'px', left) local now = redis.call('time') return now[1] * 1000 + now[2] / 1000";
    let member = Member::alone(&[]).await;
    let mut client = member.client().await;
    let open =
        "redis.call('set', 'window', 1, 'px', 300) local now = redis.call('time') return now[1] * 1000 + now[2] / 1000";
    let opened = client.ask(&["EVAL", open, "0"]).await.as_integer().unwrap();

    // A stall of the member adds to the TTL, so each step counts for at most the time that the member can miss.
    let mut last = opened;
    let mut lasted = 0;
    while let Value::Integer(now) = client.ask(&["EVAL", COUNT, "0"]).await {
        lasted += (now - last).min(250);
        last = now;
        assert!(lasted <= 303, "a window of 300 ms has lasted {lasted} ms");
    }
}
