//! The commands of one member, with the fields and errors that client libraries read.

use resp::Value;

use crate::client::{columns, event, fields, row, texts};
use crate::member::{Member, PASSWORD};
use crate::rows::server;

const COMMON_FIELDS: &str = "name ip port runid flags link-pending-commands link-refcount last-ping-sent \
                             last-ok-ping-reply last-ping-reply down-after-milliseconds";

#[tokio::test]
async fn masters_and_replicas_have_the_fields_of_sentinel_in_both_versions() {
    let member = Member::alone(&[("sentinel.down_after", "7s")]).await;
    member.add_set("m").await;
    for version in [2, 3] {
        let mut client = member.client().await;
        assert!(!client.call(&format!("HELLO {version}")).await.is_error());
        let master = client.call("sentinel master m").await;
        assert_eq!(matches!(master, Value::Map(_)), version == 3);
        assert_eq!(row(&master, COMMON_FIELDS), format!("m 127.0.0.1 0 {} master 0 1 0 0 0 7000", server(1).run_id));
        let own = "info-refresh role-reported role-reported-time config-epoch num-slaves num-other-sentinels quorum \
                   failover-timeout parallel-syncs";
        assert_eq!(row(&master, own), "0 master 0 0 2 0 2 180000 1");
        assert_eq!(client.call("SENTINEL MASTERS").await, Value::Array(vec![master]));

        let replicas = client.call("SENTINEL REPLICAS m").await;
        let expected = format!("127.0.0.2:0 127.0.0.2 0 {} slave 0 1 0 0 0 7000", server(2).run_id);
        assert_eq!(columns(&replicas, COMMON_FIELDS)[0], expected);
        let own = "role-reported master-link-down-time master-link-status master-host master-port slave-priority \
                   slave-repl-offset replica-announced";
        assert_eq!(columns(&replicas, own), ["slave 0 ok 127.0.0.1 0 100 0 1"; 2]);
        assert_eq!(client.call("SENTINEL SLAVES m").await, replicas);
        assert_eq!(client.call("SENTINEL SENTINELS m").await, Value::Array(Vec::new()));

        assert_eq!(client.call("SENTINEL GET-PRIMARY-ADDR-BY-NAME m").await, Value::bulks(["127.0.0.1", "0"]));
        let nothing = if version == 3 { Value::Null } else { Value::NullArray };
        assert_eq!(client.call("SENTINEL GET-MASTER-ADDR-BY-NAME other").await, nothing);
    }
    member.stop().await;
}

#[tokio::test]
async fn servers_that_clients_must_skip_are_flagged_or_left_out() {
    let member = Member::alone(&[]).await;
    member.add_set("m").await;
    member
        .edit("m", |topology| {
            topology.replicas.extend([4, 5, 6].map(server));
            topology.replicas[1].is_down = true;
            topology.replicas[2].run_id.clear();
            topology.replicas[3].needs_repoint = true;
            topology.replicas[4].is_hidden = true;
        })
        .await;
    let mut client = member.client().await;
    assert_eq!(
        columns(&client.call("SENTINEL REPLICAS m").await, "flags master-link-status"),
        ["slave ok", "s_down,slave,disconnected err", "slave,disconnected err", "slave err"]
    );
    member.edit("m", |topology| topology.master.is_down = true).await;
    assert_eq!(columns(&client.call("SENTINEL MASTERS").await, "flags"), ["s_down,o_down,master,disconnected"]);
    assert_eq!(client.master("m").await, "127.0.0.1:0", "a master that is down is still named");
    let info = client.call("INFO").await;
    assert!(info.as_str().unwrap().contains("master0:name=m,status=odown,"), "{info:?}");
    member.stop().await;
}

#[tokio::test]
async fn role_info_and_masters_list_each_of_many_sets_once() {
    let member = Member::alone(&[]).await;
    let mut client = member.client().await;
    let names = Vec::from_iter((0..128).map(|number| format!("m{number:03}")));
    for name in &names {
        client.ok(&format!("SENTINEL MONITOR {name} 127.0.0.1 0 2")).await;
    }
    assert_eq!(client.call("ROLE").await, Value::Array(vec![Value::bulk("sentinel"), Value::bulks(&names)]));
    assert_eq!(columns(&client.call("SENTINEL MASTERS").await, "name"), names);
    let all = client.call("INFO").await;
    let section = client.call("INFO Sentinel").await;
    let all = all.as_str().unwrap();
    let section = section.as_str().unwrap();
    assert!(all.contains("\r\nredis_mode:sentinel\r\n") && all.ends_with(section), "{all}");
    assert!(section.starts_with("# Sentinel\r\nsentinel_masters:128\r\nsentinel_tilt:0\r\n"), "{section}");
    assert!(section.ends_with("\r\nmaster127:name=m127,status=ok,address=127.0.0.1:0,slaves=0,sentinels=1\r\n"));
    assert_eq!(client.call("SENTINEL RESET m0?7").await, Value::Integer(10));
    member.stop().await;
}

#[tokio::test]
async fn a_wrong_command_gets_the_error_of_sentinel_and_the_connection_stays() {
    let member = Member::alone(&[("sentinel.sets", "1")]).await;
    let mut client = member.client().await;
    client.ok("SENTINEL MONITOR m 127.0.0.1 0 2").await;
    for verb in ["MASTER", "REPLICAS", "SENTINELS", "CKQUORUM", "REMOVE", "FAILOVER"] {
        client.refused(&format!("SENTINEL {verb} other"), "ERR No such master with that name").await;
        let error = format!("ERR wrong number of arguments for 'sentinel|{}' command", verb.to_lowercase());
        client.refused(&format!("SENTINEL {verb}"), &error).await;
    }
    for (line, error) in [
        ("GET key", "ERR unknown command 'GET'"),
        ("PUBLISH +switch-master text", "ERR PUBLISH is not allowed"),
        ("SENTINEL", "ERR wrong number of arguments for 'sentinel' command"),
        ("SENTINEL NOTHING", "ERR unknown subcommand 'NOTHING'. Try SENTINEL HELP."),
        ("SENTINEL CONFIG GET *", "ERR SENTINEL CONFIG is not supported"),
        ("SENTINEL MONITOR m 127.0.0.2 0 2", "ERR Duplicate master name."),
        ("SENTINEL MONITOR n 127.0.0.1 0 2", "ERR too many sets: the limit is sentinel.sets = 1"),
        ("SENTINEL MONITOR n 127.0.0.1 0 -1", "ERR Quorum must be 1 or greater."),
        ("SENTINEL MONITOR n 127.0.0.1 0 x", "ERR Invalid quorum"),
        ("SENTINEL MONITOR n 127.0.0.1 65536 2", "ERR Invalid port number."),
        ("SENTINEL MONITOR n\r\n+OK 127.0.0.1 0 2", "ERR invalid master name 'n  +OK'"),
        ("SENTINEL MONITOR conclave 127.0.0.1 0 2", "ERR the set conclave is reserved"),
        ("SENTINEL SET m quorum", "ERR wrong number of arguments for 'sentinel|set' command"),
        ("SENTINEL SET other quorum 1", "ERR No such master with that name"),
        ("SENTINEL FAILOVER m", "NOGOODSLAVE "),
        ("SENTINEL FAILOVER m NOW", "ERR syntax error"),
    ] {
        client.refused(line, error).await;
    }
    client.ok("SENTINEL FLUSHCONFIG").await;
    assert!(
        texts(&client.call("SENTINEL HELP").await)
            .contains(&"MONITOR <name> <host> <port> <quorum> [<option> <value> ...]")
    );
    member.stop().await;
}

#[tokio::test]
async fn a_failover_is_answered_at_once_and_clients_get_the_old_master_until_the_switch() {
    let member = Member::alone(&[]).await;
    member.add_set("m").await;
    let mut client = member.client().await;
    client.ok("SENTINEL FAILOVER m COORDINATED").await;
    client.refused("SENTINEL FAILOVER m", "INPROG ").await;
    let shown = "ip flags config-epoch";
    assert_eq!(row(&client.call("SENTINEL MASTER m").await, shown), "127.0.0.1 master,failover_in_progress 0");
    member.switch("m").await;
    assert_eq!(row(&client.call("SENTINEL MASTER m").await, shown), "127.0.0.2 master 1");
    member.stop().await;
}

#[tokio::test]
async fn a_client_hears_of_a_switch_before_a_reply_that_knows_it() {
    let member = Member::alone(&[]).await;
    member.add_set("m").await;
    let mut client = member.client().await;
    client.call("HELLO 3").await;
    // A read waits for the events so far, so the subscription gets none of them.
    client.master("m").await;
    client.call("SUBSCRIBE +switch-master").await;
    for (old, new) in [(1, 2), (2, 1)].into_iter().cycle().take(20) {
        member.switch("m").await;
        let first = client.call("SENTINEL GET-MASTER-ADDR-BY-NAME m").await;
        assert_eq!(event(&first), format!("+switch-master m 127.0.0.{old} 0 127.0.0.{new} 0"));
        assert_eq!(texts(&client.receive().await), [&format!("127.0.0.{new}"), "0"]);
    }
    member.stop().await;
}

#[tokio::test]
async fn only_a_client_with_the_password_changes_sets_and_none_sees_the_password_of_servers() {
    let member = Member::alone(&[("sentinel.password_file", "password")]).await;
    let mut client = member.client().await;
    let mut stranger = member.client().await;
    let mut subscriber = member.client().await;
    client.ok(&format!("AUTH {PASSWORD}")).await;
    client.ok("SENTINEL MONITOR m 127.0.0.1 0 2").await;
    stranger.refused("AUTH wrong", "WRONGPASS ").await;
    for verb in ["MONITOR n 127.0.0.1 0 2", "SET m quorum 1", "REMOVE m", "RESET *", "FAILOVER m"] {
        stranger.refused(&format!("SENTINEL {verb}"), "NOAUTH ").await;
    }
    subscriber.ok(&format!("AUTH {PASSWORD}")).await;
    subscriber.call("SUBSCRIBE +set").await;
    client.ok("SENTINEL SET m auth-pass secret fence yes").await;
    assert_eq!(subscriber.event().await, "+set master m 127.0.0.1 0 auth-pass ******");
    for line in ["SENTINEL MASTER m", "SENTINEL MASTERS", "INFO"] {
        let reply = format!("{:?}", client.call(line).await);
        assert!(reply.contains("127.0.0.1") && !reply.contains("secret"), "{reply}");
    }
    assert_eq!(fields(&client.call("SENTINEL MASTER m").await)["fence"], "yes");
    member.stop().await;
}

#[tokio::test]
async fn sets_and_the_id_of_a_member_survive_its_restart() {
    let member = Member::alone(&[]).await;
    member.add_set("m").await;
    member.switch("m").await;
    let id = member.client().await.call("SENTINEL MYID").await;
    assert!(id.as_str().is_some_and(|id| id.len() == 40 && id.bytes().all(|digit| digit.is_ascii_hexdigit())));
    let member = member.restart().await;
    let mut client = member.client().await;
    assert_eq!((client.call("SENTINEL MYID").await, client.master("m").await), (id, "127.0.0.2:0".to_owned()));
    member.stop().await;
}
