//! The databases 1 to 15: at the port, in the console, and during an upgrade.

use std::sync::Arc;

use bytes::Bytes;
use conclave_redis::FRONT_END;
use frontend::view::browser::{Change, Query};
use node::{Context, Protocol, ProtocolId};
use state::{LeaseId, TableId, TableSpec, Transaction};
use test_kit::wait_for_status;

use crate::commands::{check, dialogue};
use crate::eventually;
use crate::member::{Member, cluster};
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

/// The protocol of a version without the tables of further databases.
struct Older(Arc<dyn Protocol>);

impl Protocol for Older {
    fn id(&self) -> ProtocolId {
        self.0.id()
    }

    fn tables(&self) -> &'static [TableSpec] {
        let all = self.0.tables();
        &all[..all.len() - TableId::LATE.len()]
    }

    fn prepare(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        self.0.prepare(context, transaction, request)
    }

    fn expire(&self, context: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        self.0.expire(context, transaction, lease);
    }
}

#[tokio::test]
async fn database_0_is_served_during_an_upgrade_and_the_others_after_it() {
    const REFUSED: &str = "-ERR database 1 is not available yet*";
    let mut cluster = cluster(2, &[]);
    let older = Arc::new(Older(FRONT_END.default_protocol()));
    // With two members, neither founds the ensemble alone.
    cluster.plans[1].set_protocol(older);
    let [new, old] = cluster.start_array().await.map(Member::new);
    let mut client = new.client().await;
    client
        .check(&[("SET a zero", "OK"), ("SELECT 1", REFUSED), ("EVAL \"redis.pcall('select', 1)\" 0", REFUSED)])
        .await;
    client.check(&[("MULTI", "OK"), ("SELECT 1", REFUSED), ("DEL a", "QUEUED"), ("EXEC", "-EXECABORT*")]).await;
    let is_held_up =
        |status: &node::Status| status.upgrade_waits.as_ref().is_some_and(|why| why.contains("older version"));
    assert!(wait_for_status(&new.handle(), "the older member is known", is_held_up).await.awaits_tables);

    let mut plan = old.stop().await;
    plan.set_protocol(FRONT_END.default_protocol());
    let upgraded = Member::new(plan.start().await);
    upgraded.until_ready().await;
    new.until_ready().await;
    let mut careless = new.client().await;
    careless.check(&[("SELECT 1", REFUSED), ("SELECT 16", "-ERR DB index*"), ("GET a", r#""zero""#)]).await;
    assert_eq!(new.view.summary().count("database_refused"), 2);
    eventually("the upgrade ends", async || matches!(new.handle().finish_upgrade().await, Ok(Ok(_)))).await;
    wait_for_status(&new.handle(), "the tables are in use", |status| !status.awaits_tables).await;
    // The leader takes this first write back, and decides it again in the background.
    let long = r#"EVAL "for i = 1, 5000 do redis.call('set', i, 1, 'px', 9000000) end return 1" 0"#;
    client.check(&[("SELECT 1", "OK"), (long, "1"), ("SET a one NX", "OK")]).await;
    careless.send_bytes(b"SET a again NX\r\n").await;
    assert!(careless.is_closed().await);
    eventually("the warning ends", async || new.view.summary().count("database_refused") == 0).await;
    upgraded.client().await.check(&[("GET a", r#""zero""#), ("SELECT 1", "OK"), ("GET a", r#""one""#)]).await;
    new.stop().await;
    upgraded.stop().await;
}
