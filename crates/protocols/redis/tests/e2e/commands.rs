//! The replies of the commands on keys. Redis 8 gives the same ones.

use resp::Value;

use crate::eventually;
use crate::member::Member;

/// The lines `COMMAND => REPLY` of a text.
pub(crate) fn dialogue(text: &str) -> Vec<(&str, &str)> {
    text.lines().map(str::trim).filter(|line| !line.is_empty()).map(|line| line.split_once(" => ").unwrap()).collect()
}

/// Holds a dialogue with a fresh member.
pub(crate) async fn check(text: &str) {
    let member = Member::alone(&[]).await;
    member.client().await.check(&dialogue(text)).await;
    member.stop().await;
}

const SET: &str = r#"
    SET a one XX => nil
    SET a one NX PX 900000 => OK
    set a two px 900000 nx => nil
    SET a two NX GET => "one"
    SET a two XX GET KEEPTTL => "one"
    PERSIST a => 1
    SET a three EX 900 EX 901 IFEQ two => OK
    SET a four IFEQ two => nil
    SET a four IFNE three GET => "three"
    SET a four => OK
    TTL a => -1
    SET b one IFEQ one => nil
    SET b one IFNE one GET => nil
    GET b => "one"
    SET b two PXAT 1 => OK
    EXISTS b => 0
    SET a v NX XX => -ERR syntax error
    SET a v NX IFEQ four => -ERR syntax error
    SET a v EX 1 PX 1 => -ERR syntax error
    SET a v KEEPTTL PX 1 => -ERR syntax error
    SET a v PX => -ERR syntax error
    SET a v SOON => -ERR syntax error
    SET a v PX 1.5 => -ERR value is not an integer or out of range
    SET a v PX 0 => -ERR invalid expire time in 'set' command
    SET a v EX 9223372036854776 => -ERR invalid expire time in 'set' command
    SET a => -ERR wrong number of arguments for 'set' command
    DELEX a IFEQ five => 0
    DELEX a IFNE four => 0
    DELEX a IF four => -ERR Invalid condition*
    DELEX a IFEQ => -ERR wrong number of arguments for 'delex' command
    DELEX a IFEQ four => 1
    DELEX a IFNE four => 0
    SET "" "" => OK
    GET "" => ""
    DELEX "" => 1
"#;

const STRINGS: &str = r#"
    SETNX a hello => 1
    SETNX a again => 0
    STRLEN a => 5
    GETRANGE a 1 -2 => "ell"
    GETRANGE a 0 -100 => "h"
    GETRANGE a -100 -200 => ""
    GETRANGE missing 0 -1 => ""
    SETEX b 900 one => OK
    PSETEX b 0 two => -ERR invalid expire time in 'psetex' command
    GETSET b two => "one"
    PTTL b => -1
    MSETNX c 1 b 2 => 0
    MSETNX c 1 d 2 => 1
    MSET c 3 d => -ERR wrong number of arguments for 'mset' command
    MSET c 3 c 4 => OK
    HSET h f v => 1
    MGET b missing c h => ["two", nil, "4", nil]
    GETDEL c => "4"
    GETDEL c => nil
    GET h => -WRONGTYPE Operation against a key holding the wrong kind of value
    SET h v GET => -WRONGTYPE*
    SET h v IFEQ v => -WRONGTYPE*
    DELEX h IFEQ v => -ERR Key should be of string type if conditions are specified
    GETDEL h => -WRONGTYPE*
    INCR h => -WRONGTYPE*
    SET h v => OK
    INCR n => 1
    INCRBY n 9223372036854775806 => 9223372036854775807
    INCR n => -ERR increment or decrement would overflow
    DECRBY n -9223372036854775808 => -ERR decrement would overflow
    DECR m => -1
    DECRBY m 4 => -5
    INCRBY m +1 => -ERR value is not an integer or out of range
    INCR a => -ERR value is not an integer or out of range
"#;

const KEYS: &str = r#"
    MSET lock:a 1 lock:b 2 other 3 => OK
    HSET hash f v => 1
    EXISTS lock:a lock:a missing => 2
    TYPE hash => hash
    TYPE other => string
    TYPE missing => none
    DBSIZE => 4
    KEYS lock:[^a] => ["lock:b"]
    SCAN 0 MATCH *:a COUNT 100 => ["0", ["lock:a"]]
    SCAN 0 TYPE HASH => ["0", ["hash"]]
    SCAN first => -ERR invalid cursor
    SCAN 0 COUNT 0 => -ERR syntax error
    SCAN 0 MATCH => -ERR syntax error
    PTTL missing => -2
    EXPIRE missing 900 => 0
    EXPIRE hash 900 XX => 0
    EXPIRE hash 900 GT => 0
    EXPIRE hash 9000 LT => 1
    EXPIRE hash 900 NX => 0
    EXPIRE hash 900 GT => 0
    PEXPIRE hash 90000000 XX LT => 0
    PEXPIRE hash 90000000 GT => 1
    EXPIRE hash 1 NX GT => -ERR NX and XX, GT or LT options at the same time are not compatible
    EXPIRE hash 1 LT GT => -ERR GT and LT options at the same time are not compatible
    EXPIRE hash 1 SOON => -ERR Unsupported option SOON
    PEXPIRE hash 9223372036854775807 => -ERR invalid expire time in 'pexpire' command
    PERSIST hash => 1
    PERSIST hash => 0
    PEXPIRE hash -1 => 1
    EXPIREAT other 1 => 1
    DEL hash other lock:a lock:a => 1
    UNLINK lock:b => 1
    DBSIZE => 0
"#;

const HASHES: &str = r#"
    HGETALL h => []
    HSET h mode read holder 1 mode write => 2
    HSET h mode read holder => -ERR wrong number of arguments for 'hset' command
    HMSET h other 0 => OK
    HSETNX h mode read => 0
    HSETNX h last x => 1
    HINCRBY h holder -3 => -2
    HINCRBY h mode 1 => -ERR hash value is not an integer
    HINCRBY h holder -9223372036854775807 => -ERR increment or decrement would overflow
    HDEL h other last missing => 2
    HGETALL h => ["mode", "write", "holder", "-2"]
    HKEYS h => ["mode", "holder"]
    HVALS h => ["write", "-2"]
    HLEN h => 2
    HGET h mode => "write"
    HMGET h missing holder => [nil, "-2"]
    HEXISTS h holder => 1
    HEXISTS missing holder => 0
    HDEL h mode holder => 2
    EXISTS h => 0
    SET s v => OK
    HINCRBY s f 1 => -WRONGTYPE*
"#;

const LISTS: &str = r#"
    LPOP l => nil
    RPUSH l a b a c a => 5
    LPUSH l y z => 7
    LRANGE l 0 -1 => ["z", "y", "a", "b", "a", "c", "a"]
    LRANGE l -100 0 => ["z"]
    LRANGE l 5 100 => ["c", "a"]
    LRANGE l 3 1 => []
    LINDEX l -2 => "c"
    LINDEX l 7 => nil
    LINDEX l -8 => nil
    LREM l -1 a => 1
    LREM l 1 a => 1
    LPOP l => "z"
    LPOP l 0 => []
    LPOP l -1 => -ERR value is out of range, must be positive
    RPOP l 3 => ["c", "a", "b"]
    RPUSH l y => 2
    TYPE l => list
    ZCARD l => -WRONGTYPE*
    LREM l 0 y => 2
    LLEN l => 0
    EXISTS l => 0
"#;

const SORTED_SETS: &str = r#"
    ZADD z XX 1 a => 0
    EXISTS z => 0
    ZADD z 2 c 2 b 1798000000000 late -inf first => 4
    ZRANGE z 0 -1 => ["first", "b", "c", "late"]
    ZSCORE z late => "1798000000000"
    ZSCORE z missing => nil
    ZINCRBY z 0.5 b => "2.5"
    ZINCRBY z +inf first => -ERR resulting score is not a number (NaN)
    ZADD z NX 9 b 3 d => 1
    ZADD z GT CH 1 b 4 d => 1
    ZADD z LT INCR 1 d => nil
    ZADD z nan a => -ERR value is not a valid float
    ZADD z 1 a 2 => -ERR syntax error
    ZADD z NX XX 1 a => -ERR XX and NX options at the same time are not compatible
    ZADD z NX GT 1 a => -ERR GT, LT, and/or NX options at the same time are not compatible
    ZADD z INCR 1 a 1 b => -ERR INCR option supports a single increment-element pair
    ZRANGE z 1 2 WITHSCORES => ["c", "2", "b", "2.5"]
    ZREVRANGE z 0 0 => ["late"]
    ZRANGE z 4 (2 BYSCORE REV => ["d", "b"]
    ZRANGE z 0 1 LIMIT 0 1 => -ERR syntax error, LIMIT is only supported*
    ZRANGEBYSCORE z -inf +inf LIMIT 1 2 => ["c", "b"]
    ZRANGEBYSCORE z 0 9 LIMIT -1 2 => []
    ZRANGEBYSCORE z 0 many => -ERR min or max is not a float
    ZCOUNT z (2 4 => 2
    ZCOUNT z 4 2 => 0
    ZREMRANGEBYSCORE z -inf 2 => 2
    ZREM z late missing => 1
    ZCARD z => 2
    HELLO 3 => {*
    ZSCORE z b => 2.5
    ZRANGE z 0 -1 WITHSCORES => [["b", 2.5], ["d", 4]]
    ZRANGE z 5 6 WITHSCORES => []
    HSET h f v => 1
    MULTI => OK
    ZRANGE z 0 0 WITHSCORES => QUEUED
    HGETALL h => QUEUED
    EXEC => [[["b", 2.5]], {"f": "v"}]
    ZREM z b d => 2
    TYPE z => none
"#;

#[tokio::test]
async fn set_follows_its_conditions_and_refuses_contradicting_options() {
    check(SET).await;
}

#[tokio::test]
async fn strings_and_counters_answer_as_in_redis() {
    check(STRINGS).await;
}

#[tokio::test]
async fn keys_and_their_ttls_answer_as_in_redis() {
    check(KEYS).await;
}

#[tokio::test]
async fn hashes_answer_as_in_redis() {
    check(HASHES).await;
}

#[tokio::test]
async fn lists_answer_as_in_redis() {
    check(LISTS).await;
}

#[tokio::test]
async fn sorted_sets_answer_as_in_redis_in_both_versions_of_the_protocol() {
    check(SORTED_SETS).await;
}

#[tokio::test]
async fn a_lock_has_one_holder_across_members_and_ends_with_its_lease() {
    let members = Member::three(&[]).await;
    let mut clients = Vec::new();
    for member in &members {
        clients.push(member.client().await);
    }
    for (token, client) in ["0", "1", "2"].into_iter().zip(&mut clients) {
        client.send(&["SET", "job", token, "NX", "EX", "3600"]).await;
    }
    let mut holders = Vec::new();
    for (token, client) in clients.iter_mut().enumerate() {
        holders.extend((client.next().await == Value::ok()).then_some(token));
    }
    let [holder] = holders[..] else { panic!("the holders are {holders:?}") };
    for client in &mut clients {
        assert_eq!(client.line("GET job").await, Value::bulk(holder.to_string()));
        assert!((3_000_000..=3_600_000).contains(&client.line("PTTL job").await.as_integer().unwrap()));
    }
    clients[holder].check(&[("PEXPIRE job 20", "1")]).await;
    let next = &mut clients[(holder + 1) % 3];
    eventually("the lock is free", async || next.line("SET job next NX").await == Value::ok()).await;
    next.check(&[("DELIFEQ job other", "0"), ("DELIFEQ job next", "1")]).await;
    for member in members {
        member.stop().await;
    }
}

#[tokio::test]
async fn ranks_are_the_same_in_small_and_large_sorted_sets() {
    let member = Member::alone(&[]).await;
    let mut client = member.client().await;
    for size in [5, 500] {
        let fill = format!(r#"EVAL "for i = 1, {size} do redis.call('zadd', 'z', math.floor(i / 2), 'm' .. i) end" 0"#);
        let dialogue = [
            (fill.as_str(), "nil"),
            ("ZRANK z m3", "2"),
            ("ZRANK z m4 WITHSCORE", r#"[3, "2"]"#),
            ("ZRANK z none WITHSCORE", "nil"),
            ("ZRANK z m1 soon", "-ERR syntax error"),
            ("ZREMRANGEBYRANK z 1 2", "2"),
            ("ZRANK z m4", "1"),
            ("ZREMRANGEBYRANK z 0 -1", &(size - 2).to_string()),
            ("EXISTS z", "0"),
        ];
        client.check(&dialogue).await;
    }
    member.stop().await;
}
