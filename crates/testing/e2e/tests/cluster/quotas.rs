//! One protocol fills its quota, and the others go on.

use conclave_e2e::admin;
use conclave_e2e::ensemble::Ensemble;
use test_kit::wait_until;
use zookeeper_client::{Acls, CreateMode};

use crate::storage::{conclave, diary, wait_for_words};

#[tokio::test(flavor = "multi_thread")]
async fn etcd_writes_and_is_healthy_when_zookeeper_has_filled_the_quota() {
    let settings = ["quota.soft_bytes=1MiB", "quota.hard_bytes=2MiB", "etcd.quota_bytes=100KiB"];
    let ensemble = Ensemble::start_with(1, &settings).unwrap();
    let member = &ensemble.members()[0];
    let connector = zookeeper_client::Client::connector().with_session_timeout(conclave_e2e::WAIT_TIMEOUT);
    let zookeeper = connector.connect(&member.zookeeper).await.unwrap();
    let options = CreateMode::Persistent.with_acls(Acls::anyone_all());
    let mut nodes = 0;
    while zookeeper.create(&format!("/{nodes}"), &vec![7; 50_000], &options).await.is_ok() {
        nodes += 1;
    }
    assert_eq!(nodes, 41, "ZooKeeper alone can use the whole quota");

    let status = || conclave(&["status", "--admin", &member.admin]).output;
    wait_for_words(
        "status",
        status,
        &["The data take 1.9 MiB of 2 MiB.", "The largest prefixes: zookeeper// (1.9 MiB)"],
    );

    let mut etcd = etcd_client::Client::connect([&member.etcd], None).await.unwrap();
    etcd.put("a", vec![7; 80_000], None).await.unwrap();
    etcd.lease_grant(600, None).await.unwrap();
    wait_until("a healthy member", || admin::get(&member.etcd, "/health").unwrap().0 == 200);
    let Err(etcd_client::Error::GRpcStatus(refused)) = etcd.put("b", vec![7; 30_000], None).await else {
        panic!("etcd.quota_bytes refuses nothing");
    };
    assert_eq!(refused.message(), "etcdserver: mvcc: database space exceeded");
    assert_eq!(refused.metadata().get("conclave-limit").unwrap(), "etcd.quota_bytes = 102400");
    let holders = refused.metadata().get("conclave-bytes-by-protocol").unwrap().to_str().unwrap();
    assert!(holders.starts_with("zookeeper 205") && holders.contains(", etcd 80"), "{holders}");

    let has_bytes = |status: &serde_json::Value| status["protocol_bytes"]["etcd"].as_u64() > Some(80_000);
    let status = admin::ask_until(&member.admin, "the bytes of etcd", has_bytes).unwrap();
    assert_eq!(status["protocol_quota_bytes"], serde_json::json!({"etcd": 102_400}));
    let metrics = admin::get(&member.admin, "/metrics").unwrap().1;
    assert!(metrics.contains("conclave_protocol_bytes{protocol=\"zookeeper\"} 205"), "{metrics}");
    wait_for_words("the diary", || diary(member), &["write of zookeeper refused: quota exceeded"]);
    ensemble.stop().unwrap();
}
