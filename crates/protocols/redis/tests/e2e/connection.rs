//! The handshake, pipelines, passwords and TLS.

use frontend::view::Page;
use resp::{Value, write_command};
use test_kit::{Authority, patient_limits, within};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use crate::client::Client;
use crate::eventually;
use crate::member::Member;

#[tokio::test]
async fn hello_chooses_the_version_and_reset_undoes_it() {
    let member = Member::alone(&[]).await;
    let mut client = member.client().await;
    let id = client.shown("CLIENT ID").await;
    let greeting = format!(
        r#"{{"server": "redis", "version": "7.4.0", "proto": 3, "id": {id}, "mode": "standalone", "role": "master", "modules": []}}"#
    );
    client
        .check(&[
            ("HELLO 4", "-NOPROTO unsupported protocol version"),
            ("HELLO x", "-ERR Protocol version is not an integer or out of range"),
            ("HELLO 3 AUTH default", "-ERR Syntax error in HELLO option 'AUTH'"),
            ("HELLO", r#"["server", "redis", "version", "7.4.0", "proto", 2, *"#),
            ("AUTH any", "-ERR AUTH <password> called without any password configured*"),
            ("hello 3 auth default any setname app", &greeting),
            ("CLIENT GETNAME", r#""app""#),
            ("HSET hash a 1", "1"),
            ("HGETALL hash", r#"{"a": "1"}"#),
            ("RESET", "RESET"),
            ("HGETALL hash", r#"["a", "1"]"#),
            ("CLIENT GETNAME", "nil"),
            ("QUIT", "OK"),
        ])
        .await;
    assert!(client.is_closed().await);
    member.stop().await;
}

#[tokio::test]
async fn the_opening_commands_of_libraries_keep_the_connection() {
    let member = Member::alone(&[]).await;
    let mut client = member.client().await;
    client
        .check(&[
            ("CLIENT MAINT_NOTIFICATIONS ON", "-ERR unknown subcommand 'MAINT_NOTIFICATIONS'. Try CLIENT HELP."),
            ("CLIENT SETINFO LIB-NAME redis-py", "OK"),
            ("CLIENT SETINFO lib-ver 8.2", "OK"),
            (r#"CLIENT SETNAME "a\nb""#, "-ERR Client names cannot contain spaces, newlines or special characters."),
            ("CLIENT SETNAME", "-ERR wrong number of arguments for 'client|setname' command"),
            ("CLIENT", "-ERR wrong number of arguments for 'client' command"),
            ("SELECT 0", "OK"),
            ("WAIT 1 0", "-ERR unknown command 'WAIT'*"),
            ("PING", "PONG"),
            ("ping 'a b'", r#""a b""#),
            ("ECHO", "-ERR wrong number of arguments for 'echo' command"),
            ("COMMAND INFO get none", r#"[["get", 2, [], 0, 0, 0, [], [], [], []], nil]"#),
            ("COMMAND GETKEYS mset a 1 b 2", r#"["a", "b"]"#),
            (r#"EVAL "return redis.pcall('info')" 0"#, "-ERR This Redis command is not allowed from script"),
            ("ROLE", r#"["master", *"#),
            ("INFO replication", r##""# Replication\r\nrole:master\r\nconnected_slaves:0\r\n""##),
        ])
        .await;
    assert!(client.shown("INFO").await.contains(r"\r\nloading:0\r\n"));
    assert!(client.shown("CLIENT LIST").await.contains("lib-name=redis-py lib-ver=8.2"));
    let by_id = format!("CLIENT LIST ID 0 {}", client.shown("CLIENT ID").await);
    client.check(&[("RESET", "RESET"), ("CLIENT LIST ID 0", r#""""#), ("CLIENT LIST TYPE pubsub", r#""""#)]).await;
    assert!(client.shown(&by_id).await.contains("lib-name=redis-py lib-ver=8.2"));
    let listed = || {
        let mut page = Page::new(Vec::new(), 10);
        member.view.clients(&mut page);
        page.items().len()
    };
    assert_eq!(listed(), 1);
    drop(client);
    eventually("the client is gone", async || listed() == 0).await;
    member.stop().await;
}

#[tokio::test]
async fn a_pipeline_is_answered_in_order_on_every_member() {
    let members = Member::three(&[]).await;
    let mut total = 0;
    for member in &members {
        let mut client = member.client().await;
        let mut bytes = Vec::new();
        for _ in 0..20 {
            write_command(&["INCR", "total"], &mut bytes);
            bytes.extend(b"\r\n*0\r\nGET total\n");
        }
        client.send_bytes(&bytes).await;
        for _ in 0..20 {
            total += 1;
            assert_eq!(
                [client.next().await, client.next().await],
                [Value::Integer(total), Value::bulk(total.to_string())]
            );
        }
    }
    for member in members {
        member.stop().await;
    }
}

#[tokio::test]
async fn a_password_guards_every_command_until_auth() {
    let file = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(&file, "secret\n").unwrap();
    let member = Member::alone(&[("redis.password_file", file.path().to_str().unwrap())]).await;
    let mut client = member.client().await;
    for line in ["PING", "GET a", "SET a b", "SUBSCRIBE a", "INFO", "MULTI", "CLIENT LIST", "EVAL 'return 1' 0"] {
        assert_eq!(client.shown(line).await, "-NOAUTH Authentication required.", "{line}");
    }
    client
        .check(&[
            ("HELLO 3", "-NOAUTH HELLO must be called*"),
            ("AUTH wrong", "-WRONGPASS*"),
            ("HELLO 3 AUTH other secret", "-WRONGPASS*"),
            ("GET a", "-NOAUTH*"),
            ("AUTH secret", "OK"),
            ("GET a", "nil"),
            ("RESET", "RESET"),
            ("GET a", "-NOAUTH*"),
        ])
        .await;

    let large = "x".repeat(20_000);
    let mut bytes = Vec::new();
    write_command(&["HELLO", "3", "AUTH", "default", "secret"], &mut bytes);
    write_command(&["SET", "a", &large], &mut bytes);
    client.send_bytes(&bytes).await;
    client.check(&[("", r#"{"server"*"#), ("", "OK"), ("RESET", "RESET")]).await;
    client.send_bytes(b"*2\r\n$4\r\nAUTH\r\n$20000\r\n").await;
    client.check(&[("", "-ERR Protocol error: the command is too large: the limit is 8192 bytes before AUTH")]).await;
    member.client().await.check(&[("*11", "-ERR Protocol error: unauthenticated multibulk length")]).await;
    member.stop().await;
}

#[tokio::test]
async fn two_keys_turn_tls_on() {
    let authority = Authority::default();
    let files = authority.sign("server", "localhost", None);
    let member = Member::alone(&[("redis.tls_certificate", &files[0]), ("redis.tls_key", &files[1])]).await;

    let mut client = Client::new(authority.connect(&member.address, None, None).await);
    let large = "x".repeat(60_000);
    assert_eq!(client.ask(&["SET", "a", &large, "NX"]).await, Value::ok());
    assert_eq!(client.ask(&["GET", "a"]).await, Value::bulk(large));
    member.stop().await;
}

#[tokio::test]
async fn a_pipeline_outlives_its_client_under_a_working_leader_and_ends_with_it_without_one() {
    let [member, other] = Member::ensemble(&[], patient_limits()).await;
    let mut working = TcpStream::connect(member.address(0)).await.unwrap();
    let mut leaderless = TcpStream::connect(member.address(0)).await.unwrap();
    // This is more than the member reads ahead.
    let pipeline = format!("INCR count\r\nSET key {}\r\n", "x".repeat(1000)).repeat(20);
    let replies = async |socket: &mut TcpStream| {
        socket.write_all(pipeline.as_bytes()).await.unwrap();
        socket.shutdown().await.unwrap();
        let mut replies = String::new();
        within(socket.read_to_string(&mut replies)).await.unwrap();
        replies
    };
    let answered = replies(&mut working).await;
    assert!(answered.ends_with(":20\r\n+OK\r\n"), "{answered}");

    let other = other.stop().await;
    member.until_alone().await;
    let refused = replies(&mut leaderless).await;
    assert!(refused.starts_with("-TRYAGAIN not applied: no leader\r\n"), "{refused}");
    assert!(refused.lines().all(|line| line.starts_with("-TRYAGAIN not applied")), "{refused}");

    let _other = other.start().await;
    assert_eq!(member.client().await.shown("INCR count").await, "21");
}
