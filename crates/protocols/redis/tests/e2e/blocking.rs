//! Clients that wait in `BLPOP` and `BRPOP`.

use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, mpsc};

use bytes::Bytes;
use conclave_redis::FRONT_END;
use node::{Context, Protocol, ProtocolId};
use state::{LeaseId, TableSpec, Transaction};
use tokio::io::AsyncWriteExt as _;
use tokio::net::TcpStream;

use crate::client::Client;
use crate::commands::check;
use crate::member::{Member, cluster};
use crate::{eventually, within};

async fn until_waiting(member: &Member, count: usize) {
    let mut client = member.client().await;
    let line = format!("blocked_clients:{count}\r\n");
    eventually(&line, async || client.line("INFO clients").await.as_str().unwrap().contains(&line)).await;
}

/// A new client that has sent these lines, as the member's waiter with this number.
async fn waiter(member: &Member, lines: &str, number: usize) -> Client {
    let mut client = member.client().await;
    client.send_bytes(format!("{lines}\r\n").as_bytes()).await;
    until_waiting(member, number).await;
    client
}

#[tokio::test]
async fn a_pop_waits_only_for_missing_keys_and_never_in_a_transaction_or_script() {
    check(
        r#"
        RPUSH b 1 2 3 => 3
        BLPOP a b 0 => ["b", "1"]
        BRPOP a b 0.5 => ["b", "3"]
        BLPOP a 0.01 => nil
        BLPOP b -1 => -ERR timeout is negative
        BLPOP b soon => -ERR timeout is not a float or out of range
        BLPOP b 1e300 => -ERR timeout is out of range
        BLPOP b => -ERR wrong number of arguments for 'blpop' command
        SET s text => OK
        BLPOP a s b 0 => -WRONGTYPE*
        MULTI => OK
        BLPOP b 8e15 => QUEUED
        BLPOP b 0 => QUEUED
        EXEC => [["b", "2"], nil]
        EVAL "return redis.call('blpop', 'b', 0)" 0 => nil
        "#,
    )
    .await;
}

#[tokio::test]
async fn waiters_get_elements_in_their_order_and_outlast_a_change_of_the_leader() {
    let mut members = Member::three(&[]).await;
    members.sort_by_key(|member| !member.is_leader());
    let [leader, next, other] = &members;
    let mut first = waiter(leader, "PING\r\nBLPOP a 0\r\nECHO later", 1).await;
    let mut second = waiter(leader, "BLPOP b a b 8e15", 2).await;
    let mut third = waiter(leader, "BLPOP a 0", 3).await;
    let mut elsewhere = waiter(other, "SELECT 1\r\nBRPOP a 0", 1).await;
    first.check(&[("", "PONG")]).await;
    eventually("a new leader", async || {
        // The status shows the outcome.
        let _ = leader.handle().transfer_leadership(Some(next.handle().status().id)).await;
        next.is_leader()
    })
    .await;
    let mut pusher = next.client().await;
    pusher.check(&[("SET a text", "OK"), ("DEL a", "1"), ("RPUSH a 1 2", "2")]).await;
    first.check(&[("", r#"["a", "1"]"#), ("", r#""later""#)]).await;
    second.check(&[("", r#"["a", "2"]"#)]).await;
    pusher.check(&[("SELECT 1", "OK"), ("RPUSH a 3 4", "2")]).await;
    elsewhere.check(&[("", "OK"), ("", r#"["a", "4"]"#)]).await;
    for member in members {
        member.stop().await;
    }
    assert!(third.is_closed().await);
}

#[tokio::test]
async fn a_waiter_that_leaves_frees_its_place_and_takes_no_element() {
    let member = Member::alone(&[("redis.max_waiters", "2")]).await;
    let first = waiter(&member, "BLPOP a 0\r\nPING", 1).await;
    let mut second = waiter(&member, "BLPOP a 0", 2).await;
    let is_reported = || member.view.summary().problems.iter().any(|problem| problem.kind == "waiter_limit");
    let mut client = member.client().await;
    let many = format!("BLPOP{} 0", " k".repeat(129));
    client.check(&[("BLPOP b 0", "-ERR too many clients wait: the limit is redis.max_waiters = 2")]).await;
    client.check(&[(&many, "-ERR too many keys*"), ("RPUSH b 1", "1"), ("BLPOP b 0", r#"["b", "1"]"#)]).await;
    assert!(is_reported());
    drop(first);
    until_waiting(&member, 1).await;
    assert!(!is_reported());
    client.check(&[("RPUSH a 1 2", "2")]).await;
    second.check(&[("", r#"["a", "1"]"#), ("LLEN a", "1")]).await;
    eventually("the memory is released", async || member.held_bytes() == 0).await;
    member.stop().await;
}

/// The decisions of Redis. The first `BLPOP` waits for the test.
struct Held {
    redis: Arc<dyn Protocol>,
    has_popped: AtomicBool,
    pops: tokio::sync::mpsc::Sender<mpsc::Sender<()>>,
}

impl Protocol for Held {
    fn id(&self) -> ProtocolId {
        self.redis.id()
    }

    fn tables(&self) -> &'static [TableSpec] {
        self.redis.tables()
    }

    fn prepare(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        if request.windows(5).any(|word| word == b"blpop") && !self.has_popped.swap(true, Ordering::Relaxed) {
            let (go_on, released) = mpsc::channel();
            self.pops.try_send(go_on).unwrap();
            // The test drops the sender.
            released.recv().unwrap_err();
        }
        self.redis.prepare(context, transaction, request)
    }

    fn expire(&self, context: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        self.redis.expire(context, transaction, lease);
    }
}

#[tokio::test]
async fn an_element_returns_with_its_ttl_if_the_client_leaves_during_the_pop() {
    let mut cluster = cluster(1, &[]);
    let (pops, mut popping) = tokio::sync::mpsc::channel(1);
    let held = Held { redis: FRONT_END.default_protocol(), has_popped: AtomicBool::new(false), pops };
    cluster.plans[0].set_protocol(Arc::new(held));
    let member = Member::new(cluster.start_one().await);
    let mut socket = TcpStream::connect(&member.address).await.unwrap();
    let mut client = member.client().await;
    client.check(&[("RPUSH a only", "1"), ("EXPIRE a 100000", "1")]).await;
    let before = member.handle().view().revision();
    socket.write_all(b"BLPOP a 0\r\n").await.unwrap();
    let go_on = within(popping.recv()).await.unwrap();
    socket.shutdown().await.unwrap();
    // The test and the port share one thread, so the port sees the end of the other socket before it answers.
    client.check(&[("PING", "PONG"), ("PING", "PONG")]).await;
    drop(go_on);
    assert!(Client::new(socket).is_closed().await);
    client.check(&[("LRANGE a 0 -1", r#"["only"]"#), ("PERSIST a", "1")]).await;
    assert_eq!(member.handle().view().revision(), before + 3);
    member.stop().await;
}

#[tokio::test]
async fn a_member_without_a_leader_sends_its_waiters_away() {
    let [one, two, three] = Member::three(&[]).await;
    let mut client = waiter(&one, "BLPOP a 0", 1).await;
    two.stop().await;
    three.stop().await;
    client.check(&[("", "-MASTERDOWN*")]).await;
    one.stop().await;
}
