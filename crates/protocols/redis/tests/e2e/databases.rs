//! The databases 1 to 15: at the port and in the console.

use frontend::view::browser::{Change, Query};

use crate::commands::{check, dialogue};
use crate::eventually;
use crate::member::Member;
use crate::operations::{operator, why};

#[tokio::test]
async fn a_connection_a_transaction_and_a_script_each_select_a_database() {
    check(
        r##"
        SET a zero => OK
        SELECT 1 => OK
        SELECT 16 => -ERR DB index is out of range
        SELECT one => -ERR value is not an integer or out of range
        GET a => nil
        MSET a one b one => OK
        KEYS * => ["a", "b"]
        INFO keyspace => "# Keyspace\r\ndb0:keys=1\r\ndb1:keys=2\r\n"
        EVAL_RO "local own = redis.call('get', 'a') redis.call('select', 0) return {own, redis.call('get', 'a')}" 0 => ["one", "zero"]
        WATCH a => OK
        MULTI => OK
        EVAL "return redis.call('select', 0)" 0 => QUEUED
        DBSIZE => QUEUED
        SELECT 15 => QUEUED
        SET a last => QUEUED
        EXEC => [OK, 2, OK, OK]
        SCAN 0 => ["0", ["a"]]
        WATCH a => OK
        FLUSHDB ASYNC => OK
        SELECT 0 => OK
        MULTI => OK
        SELECT 1 => QUEUED
        EXEC => nil
        GET a => "zero"
        SELECT 1 => OK
        DBSIZE => 2
        RESET => RESET
        DBSIZE => 1
        "##,
    )
    .await;
}

#[tokio::test]
async fn the_console_shows_each_database_as_a_folder() {
    let member = Member::alone(&[]).await;
    let mut client = member.client().await;
    let browser = member.view.browser().unwrap();
    let caller = operator();
    client.check(&dialogue("SET a zero => OK\nSELECT 2 => OK\nSET a two => OK\nRPUSH b x => 1")).await;
    assert!(client.shown("CLIENT INFO").await.contains(" db=2 "));
    let names = |collection, folder: &str| -> Vec<String> {
        let query = Query { folder: folder.into(), limit: 9, ..Query::default() };
        let rows = browser.list(&caller, collection, &query).unwrap().rows;
        rows.into_iter().map(|row| String::from_utf8(row.name).unwrap()).collect()
    };
    assert_eq!([names("keys", ""), names("databases", "")], [["a"], ["db2:"]]);
    assert_eq!(names("databases", "db2:"), ["db2:a", "db2:b"]);
    let entry = browser.read(&caller, "databases", b"db2:a").unwrap();
    assert_eq!(entry.value.unwrap(), b"two");
    browser
        .change(&caller, "databases", Change::Delete { name: "db2:a".into(), expected: entry.version })
        .await
        .unwrap();
    client.check(&dialogue("EXISTS a => 0\nPEXPIRE b 1 => 1\nSELECT 0 => OK\nEXISTS a => 1")).await;
    eventually("the key expires", async || why(&member, "db2:b").unwrap().contains("does not exist")).await;
    member.stop().await;
}
