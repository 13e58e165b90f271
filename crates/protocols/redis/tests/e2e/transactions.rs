//! `MULTI`, `EXEC` and `WATCH`.

use crate::client::show;
use crate::member::Member;

#[tokio::test]
async fn a_transaction_runs_at_exec_and_not_after_a_refused_command() {
    let member = Member::alone(&[]).await;
    let mut client = member.client().await;
    let mut other = member.client().await;
    let queued = [
        ("EXEC", "-ERR EXEC without MULTI"),
        ("DISCARD", "-ERR DISCARD without MULTI"),
        ("MULTI", "OK"),
        ("MULTI", "-ERR MULTI calls can not be nested"),
        ("WATCH a", "-ERR WATCH inside MULTI is not allowed"),
        ("SET a text", "QUEUED"),
        ("INCR a", "QUEUED"),
        ("PING", "QUEUED"),
    ];
    client.check(&queued).await;
    other.check(&[("GET a", "nil")]).await;
    client.check(&[("EXEC", "[OK, -ERR value is not an integer or out of range, PONG]")]).await;
    for (line, refusal) in [
        ("GET", "-ERR wrong number*"),
        ("FLY", "-ERR unknown command*"),
        ("SUBSCRIBE a", "-ERR Command not allowed inside a transaction"),
    ] {
        client.check(&[("MULTI", "OK"), ("DEL a", "QUEUED"), (line, refusal), ("EXEC", "-EXECABORT*")]).await;
    }
    for (end, reply) in [("DISCARD", "OK"), ("RESET", "RESET")] {
        client.check(&[("MULTI", "OK"), ("DEL a", "QUEUED"), (end, reply), ("GET a", r#""text""#)]).await;
    }
    member.stop().await;
}

#[tokio::test]
async fn a_change_on_another_member_stops_a_watching_transaction() {
    let members = Member::three(&[]).await;
    let mut client = members[0].client().await;
    let mut other = members[1].client().await;
    let exec = |reply| [("MULTI", "OK"), ("SET a mine", "QUEUED"), ("EXEC", reply)];
    client.check(&[("WATCH a", "OK")]).await;
    other.check(&[("SET a theirs", "OK")]).await;
    client.check(&[("WATCH a", "OK")]).await;
    client.check(&exec("nil")).await;

    client.check(&[("GET a", r#""theirs""#), ("WATCH a", "OK")]).await;
    other.check(&[("SET b theirs", "OK")]).await;
    client.check(&exec("[OK]")).await;

    client.check(&[("WATCH a", "OK"), ("UNWATCH", "OK")]).await;
    other.check(&[("DEL a", "1")]).await;
    client.check(&exec("[OK]")).await;
    for member in members {
        member.stop().await;
    }
}

#[tokio::test]
async fn a_transaction_beyond_the_size_of_a_request_is_discarded() {
    let member = Member::alone(&[("redis.max_request_bytes", "16KiB")]).await;
    let mut client = member.client().await;
    let large = "x".repeat(10_000);
    client.check(&[("MULTI", "OK")]).await;
    for reply in ["QUEUED", "-ERR the transaction is too large: the limit is redis.max_request_bytes = 16384"] {
        assert_eq!(show(&client.ask(&["SET", "a", &large]).await), reply);
    }
    client.check(&[("EXEC", "-EXECABORT*"), ("GET a", "nil")]).await;
    member.stop().await;
}
