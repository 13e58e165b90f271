//! Clients that change the membership, and those that may not.

use conclave_zookeeper::ZooKeeperOptions;

use crate::client::{AUTH, Client, Member, RECONFIG, buffer, patient_options};

const SUPER: &str = "super:xQJmxLMiHGwaqBvst5y6rkB6HQs=";

fn options() -> ZooKeeperOptions {
    ZooKeeperOptions { reconfig: true, super_digest: Some(SUPER.to_owned()), ..patient_options() }
}

fn wish(joining: Option<&str>, leaving: Option<&str>, version: i64) -> Vec<u8> {
    let text = |text: Option<&str>| text.map_or((-1_i32).to_be_bytes().to_vec(), |text| buffer(text.as_bytes()));
    [text(joining), text(leaving), text(None), version.to_be_bytes().to_vec()].concat()
}

async fn as_super(member: &Member) -> Client {
    let mut client = member.client().await;
    let credentials = [&0_i32.to_be_bytes()[..], &buffer(b"digest"), &buffer(b"super:admin")].concat();
    assert_eq!(client.call(AUTH, &credentials).await.code, 0);
    client
}

#[tokio::test]
async fn a_client_that_may_changes_the_membership() {
    let member = Member::start(options()).await;
    let mut client = as_super(&member).await;
    let line = "server.2=127.0.0.1:9:17:observer;0.0.0.0:8";
    let added = client.call(RECONFIG, &wish(Some(line), None, -1)).await;
    let text = String::from_utf8_lossy(&added.body).into_owned();
    assert!(added.code == 0 && text.contains(&format!("{line}\nversion=")), "{}: {text}", added.code);

    assert_eq!(client.call(RECONFIG, &wish(None, Some("2"), 1)).await.code, -103, "not the configuration it knows");
    let removed = client.call(RECONFIG, &wish(None, Some("2"), -1)).await;
    assert_eq!((removed.code, &removed.body[..4]), (0, &0_i32.to_be_bytes()[..]), "a member alone: nothing to say");
    assert_eq!(client.call(RECONFIG, &wish(None, Some("1"), -1)).await.code, -8, "somebody must be left");
    let less = wish(Some("server.1=127.0.0.1:9:9:observer"), None, -1);
    assert_eq!(client.call(RECONFIG, &less).await.code, -8, "who has a vote does not become an observer");
    assert_eq!(client.call(RECONFIG, &wish(Some("nonsense"), None, -1)).await.code, -8);
    for gone in [Some("2"), Some("9"), None] {
        assert_eq!(client.call(RECONFIG, &wish(None, gone, -1)).await.code, 0, "what is gone already needs no change");
    }
}

#[tokio::test]
async fn nobody_else_changes_the_membership() {
    let join = wish(Some("server.2=127.0.0.1:9:9:observer"), None, -1);
    let member = Member::start(options()).await;
    let mut stranger = member.client().await;
    assert_eq!(stranger.call(RECONFIG, &join).await.code, -102);
    // As with the real server, rights are the last thing that is looked at.
    assert_eq!(stranger.call(RECONFIG, &wish(Some("nonsense"), None, -1)).await.code, -8);
    assert_eq!(stranger.call(RECONFIG, &wish(None, Some("2"), 1)).await.code, -103);
    let member = Member::start(ZooKeeperOptions { reconfig: false, ..options() }).await;
    assert_eq!(as_super(&member).await.call(RECONFIG, &join).await.code, -123);
}
