//! Scripts: their cache, their commands, and their limits.

use resp::Value;

use crate::client::show;
use crate::commands::{check, dialogue};
use crate::member::Member;

/// Redis 8 gives the same replies.
const CALLS: &str = r#"
    EVAL "return {KEYS[1], ARGV[1], #ARGV}" 1 k a b => ["k", "a", 2]
    EVAL "return 1" -1 => -ERR Number of keys can't be negative
    EVAL "return 1" 2 k => -ERR Number of keys can't be greater than number of args
    EVAL "return 1" one => -ERR value is not an integer or out of range
    EVAL "return (" 0 => -ERR Error compiling script*
    EVAL "return redis.call('get', 'a') == false" 0 => 1
    EVAL "return redis.call('set', 'a', 6/2, 'px', 900000)" 0 => OK
    EVAL "return redis.call('GET', 'a') + 1" 0 => 4
    EVAL "return redis.pcall('hget', 'a', 'f').err" 0 => "WRONGTYPE Operation against a key holding the wrong kind of value"
    EVAL "redis.call('set', 'b', 1) redis.call('hget', 'a', 'f') redis.call('del', 'b')" 0 => -WRONGTYPE*
    GET b => "1"
    EVAL "redis.call('zadd', 'z', 1798000000123, 'm') return redis.call('zrange', 'z', 0, 0, 'withscores')" 0 => ["m", "1798000000123"]
    EVAL "return redis.call('fly')" 0 => -ERR Unknown Redis command called from script: 'fly'*
    EVAL "return redis.call('get')" 0 => -ERR Wrong number of args calling Redis command from script*
    EVAL "return redis.call('eval', 'return 1', 0)" 0 => -ERR This Redis command is not allowed from script*
    EVAL_RO "return redis.call('del', 'b')" 0 => -ERR Write commands are not allowed from read-only scripts*
    EVAL_RO "return redis.call('pttl', 'b')" 0 => -1
    EVALSHA e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0 => -NOSCRIPT No matching script*
    SCRIPT LOAD "return 1" => "e0e1f9fabfc9d4800c877a703b823ac0578ff8db"
    EVALSHA E0E1F9FABFC9D4800C877A703B823AC0578FF8DB 0 => 1
    SCRIPT LOAD "return (" => -ERR Error compiling script*
    SCRIPT EXISTS e0e1f9fabfc9d4800c877a703b823ac0578ff8db 0 => [1, 0]
    SCRIPT FLUSH => OK
    SCRIPT EXISTS e0e1f9fabfc9d4800c877a703b823ac0578ff8db => [0]
    SCRIPT LOAD => -ERR wrong number of arguments for 'script|load' command
    SCRIPT FLY => -ERR unknown subcommand 'FLY'. Try SCRIPT HELP.
    SCRIPT KILL => -NOTBUSY*
"#;

#[tokio::test]
async fn scripts_call_commands_and_are_cached_as_in_redis() {
    check(CALLS).await;
}

/// Takes a reentrant lock in a hash, or returns the time to wait.
const ACQUIRE: &str = "
    local lock, holder = KEYS[1], ARGV[1]
    if redis.call('hlen', lock) > redis.call('hexists', lock, holder) then return redis.call('pttl', lock) end
    redis.call('hincrby', lock, holder, 1)
    redis.call('pexpire', lock, 3600 * 1000)";

/// Releases it once. The last release tells the waiting clients.
const RELEASE: &str = "
    local count = tonumber(redis.call('hget', KEYS[1], ARGV[1]))
    if not count then return false end
    if count > 1 then return redis.call('hincrby', KEYS[1], ARGV[1], -1) end
    redis.call('unlink', KEYS[1])
    redis.call(ARGV[2], 'free:' .. KEYS[1], 0)
    return 0";

#[tokio::test]
async fn a_script_that_one_member_loaded_locks_on_the_others_and_wakes_their_subscribers() {
    let members = Member::three(&[]).await;
    let mut waiter = members[0].client().await;
    let mut first = members[1].client().await;
    let mut second = members[2].client().await;
    let digest = waiter.ask(&["SCRIPT", "LOAD", ACQUIRE]).await;
    let acquire = |holder| ["EVALSHA", digest.as_str().unwrap(), "1", "job", holder];
    let release = |holder| ["EVAL", RELEASE, "1", "job", holder, "PUBLISH"];
    waiter.check(&[("SUBSCRIBE free:job", r#"["subscribe", "free:job", 1]"#)]).await;
    for _ in 0..2 {
        assert_eq!(first.ask(&acquire("first")).await, Value::Null);
    }
    assert!(second.ask(&acquire("second")).await.as_integer().unwrap() > 3_000_000);
    assert_eq!(second.ask(&release("second")).await, Value::Null);
    for left in [1, 0] {
        assert_eq!(first.ask(&release("first")).await, Value::Integer(left));
    }
    waiter.check(&[("", r#"["message", "free:job", "0"]"#)]).await;
    assert_eq!(second.ask(&acquire("second")).await, Value::Null);
    for member in members {
        member.stop().await;
    }
}

#[tokio::test]
async fn a_script_over_a_limit_is_rolled_back_with_its_messages() {
    let member =
        Member::alone(&[("redis.max_script_memory_bytes", "256KiB"), ("redis.max_script_steps", "200000")]).await;
    let mut client = member.client().await;
    let mut subscriber = member.client().await;
    subscriber.check(&[("SUBSCRIBE news", r#"["subscribe", "news", 1]"#)]).await;
    client.check(&[("SET job holder", "OK")]).await;
    for (excess, limit) in [
        ("while true do end", "steps"),
        ("local text = 'x' while true do text = text .. text end", "memory"),
        ("for i = 1, 1e9 do redis.pcall('del', 'a') end", "limit"),
        ("redis.pcall('set', string.rep('k', 5000), 1)", "redis.max_key_bytes = 4096"),
    ] {
        let script = format!("redis.call('del', 'job') redis.call('publish', 'news', 'free') {excess}");
        let reply = show(&client.ask(&["EVAL", &script, "0"]).await);
        assert!(reply.starts_with("-ERR ") && reply.contains(limit), "{excess}: {reply}");
        client.check(&[("GET job", r#""holder""#)]).await;
    }
    let in_transaction = r#"
        MULTI => OK
        DEL job => QUEUED
        EVAL "while true do end" 0 => QUEUED
        EXEC => -ERR *
        GET job => "holder"
        PUBLISH news end => 1
    "#;
    client.check(&dialogue(in_transaction)).await;
    subscriber.check(&[("", r#"["message", "news", "end"]"#)]).await;
    member.stop().await;
}
