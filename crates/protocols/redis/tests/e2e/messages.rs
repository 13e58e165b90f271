//! Publish and subscribe.

use resp::Value;

use crate::eventually;
use crate::member::Member;

#[tokio::test]
async fn subscribers_on_all_members_get_each_message_in_order() {
    let members = Member::three(&[]).await;
    let mut exact = members[0].client().await;
    let mut fitting = members[1].client().await;
    exact
        .check(&[("SUBSCRIBE +down other", r#"["subscribe", "+down", 1]"#), ("", r#"["subscribe", "other", 2]"#)])
        .await;
    fitting.check(&[("HELLO 3", "{*"), ("PSUBSCRIBE [-+]down", r#">["psubscribe", "[-+]down", 1]"#)]).await;
    let published = [
        ("PUBLISH +down same", "*"),
        ("PUBLISH down unheard", "0"),
        ("MULTI", "OK"),
        ("PUBLISH +down same", "QUEUED"),
        ("PUBLISH +down same", "QUEUED"),
        ("EXEC", "[0, 0]"),
        (r#"EVAL "return redis.call('publish', '+down', 'last')" 0"#, "0"),
    ];
    members[2].client().await.check(&published).await;
    for message in ["same", "same", "same", "last"] {
        exact.check(&[("", &format!(r#"["message", "+down", "{message}"]"#))]).await;
        fitting.check(&[("", &format!(r#">["pmessage", "[-+]down", "+down", "{message}"]"#))]).await;
    }
    for member in members {
        member.stop().await;
    }
}

#[tokio::test]
async fn a_subscriber_in_resp2_takes_only_subscriptions_and_ping() {
    let member = Member::alone(&[]).await;
    let dialogue = [
        ("UNSUBSCRIBE", r#"["unsubscribe", nil, 0]"#),
        ("SUBSCRIBE a a", r#"["subscribe", "a", 1]"#),
        ("", r#"["subscribe", "a", 1]"#),
        ("PSUBSCRIBE b?", r#"["psubscribe", "b?", 2]"#),
        ("GET a", "-ERR Can't execute 'get'*"),
        ("HELLO 3", "-ERR Can't execute 'hello'*"),
        ("PING text", r#"["pong", "text"]"#),
        ("UNSUBSCRIBE", r#"["unsubscribe", "a", 1]"#),
        ("PUNSUBSCRIBE other b?", r#"["punsubscribe", "other", 1]"#),
        ("", r#"["punsubscribe", "b?", 0]"#),
        ("PUBLISH a unheard", "0"),
        ("PING", "PONG"),
    ];
    member.client().await.check(&dialogue).await;
    member.stop().await;
}

#[tokio::test]
async fn a_subscriber_in_resp3_gets_a_message_before_a_reply_that_saw_it() {
    let member = Member::alone(&[]).await;
    let mut client = member.client().await;
    client.check(&[("HELLO 3", "{*"), ("SUBSCRIBE a", r#">["subscribe", "a", 1]"#), ("PING", "PONG")]).await;
    for _ in 0..20 {
        client.check(&[("PUBLISH a text", r#">["message", "a", "text"]"#), ("", "1")]).await;
    }
    let dialogue = [
        ("PUBSUB NUMSUB a b", r#"["a", 1, "b", 0]"#),
        ("PUBSUB CHANNELS ?", r#"["a"]"#),
        ("RESET", "RESET"),
        ("PUBSUB CHANNELS", "[]"),
    ];
    client.check(&dialogue).await;
    member.stop().await;
}

#[tokio::test]
async fn subscriptions_beyond_a_limit_are_refused() {
    let member = Member::alone(&[("redis.subscriptions", "2"), ("redis.pattern_bytes", "1KiB")]).await;
    let long = format!("PSUBSCRIBE {}", "x".repeat(1025));
    let dialogue = [
        (long.as_str(), "-ERR too many patterns: the limit is redis.pattern_bytes = 1024"),
        ("SUBSCRIBE a b c", r#"["subscribe", "a", 1]"#),
        ("", r#"["subscribe", "b", 2]"#),
        ("", "-ERR too many subscriptions: the limit is redis.subscriptions = 2"),
        ("SUBSCRIBE a", r#"["subscribe", "a", 2]"#),
    ];
    member.client().await.check(&dialogue).await;
    member.stop().await;
}

#[tokio::test]
async fn a_subscriber_that_misses_a_message_is_closed() {
    let member = Member::alone(&[("redis.subscriber_bytes", "64KiB")]).await;
    let mut subscriber = member.client().await;
    let mut publisher = member.client().await;
    subscriber.check(&[("PSUBSCRIBE a a* *a", "[*"), ("", "[*"), ("", "[*")]).await;
    // The test has one thread, so the connection cannot send between the three copies of the message.
    assert_eq!(publisher.ask(&["PUBLISH", "a", &"x".repeat(40_000)]).await, Value::Integer(3));
    assert!(subscriber.is_closed().await);
    publisher.check(&[("PUBSUB NUMPAT", "0")]).await;
    member.stop().await;
}

#[tokio::test]
async fn subscribers_are_counted_over_all_members_or_not_at_all() {
    let [one, two, three] = Member::three(&[]).await;
    let mut client = one.client().await;
    let mut first = two.client().await;
    let mut second = three.client().await;
    first.check(&[("SUBSCRIBE lock", "[*"), ("PSUBSCRIBE l*", "[*")]).await;
    second.check(&[("SUBSCRIBE lock other", "[*"), ("", "[*"), ("PSUBSCRIBE l*", "[*")]).await;
    let counts = [
        ("PUBSUB NUMSUB lock none other", r#"["lock", 2, "none", 0, "other", 1]"#),
        ("PUBSUB CHANNELS", r#"["lock", "other"]"#),
        ("PUBSUB CHANNELS o*", r#"["other"]"#),
        ("PUBSUB NUMPAT", "1"),
        ("PUBLISH lock text", "4"),
    ];
    for (command, reply) in counts {
        eventually(command, async || client.shown(command).await == reply).await;
    }
    three.stop().await;
    client.check(&[("PUBSUB NUMSUB other", "-TRYAGAIN cannot count the subscribers of member*")]).await;
    for member in [&one, &two] {
        let mut client = member.client().await;
        let is_counted = async || client.shown("PUBSUB NUMSUB other").await == r#"["other", 0]"#;
        eventually("a count without the dead member", is_counted).await;
    }
    one.stop().await;
    two.stop().await;
}

#[tokio::test]
async fn a_member_that_is_cut_off_fails_ping_and_closes_its_subscribers() {
    let [one, two, three] = Member::three(&[]).await;
    let mut client = one.client().await;
    let mut subscriber = one.client().await;
    subscriber.check(&[("SUBSCRIBE lock", "[*")]).await;
    let plan = two.stop().await;
    three.stop().await;
    assert!(subscriber.is_closed().await);
    // After a slow first election, the hand-over can close the subscriber before this member leads for a last moment.
    one.until_alone().await;
    eventually("the end of the grace", async || client.shown("PING").await != "PONG").await;
    client.check(&["PING", "ROLE", "SUBSCRIBE a", "PSUBSCRIBE a"].map(|command| (command, "-MASTERDOWN *"))).await;
    client.check(&[("PUBSUB NUMSUB lock", "-TRYAGAIN *")]).await;
    let two = plan.start().await;
    eventually("a leader", async || client.shown("PING").await == "PONG").await;
    one.stop().await;
    two.stop().await;
}
