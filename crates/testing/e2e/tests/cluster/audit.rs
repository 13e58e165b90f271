//! The audit log of a member, after requests of the real clients of etcd and ZooKeeper.

use conclave_e2e::ensemble::Ensemble;
use etcd_client::{Compare, CompareOp, Txn, TxnOp};
use test_kit::wait_until;
use zookeeper_client::{Acls, CreateMode};

#[tokio::test]
async fn lines_name_what_was_written_or_denied_and_no_secret() {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("audit.log");
    let ensemble = Ensemble::start_with(1, &["audit.level=writes", &format!("audit.file={}", file.display())]).unwrap();
    let member = ensemble.member("m1");
    let put = |key| [TxnOp::put(key, "secret", None)];
    let transaction =
        Txn::new().when([Compare::version("z", CompareOp::Equal, 1)]).and_then(put("never")).or_else(put("taken"));
    etcd_client::Client::connect([&member.etcd], None).await.unwrap().txn(transaction).await.unwrap();

    let connect = async || zookeeper_client::Client::connect(&member.zookeeper).await.unwrap();
    let client = connect().await;
    client.auth("digest", b"secret").await.unwrap();
    client.create("/p", b"", &CreateMode::Persistent.with_acls(Acls::anyone_all())).await.unwrap();
    client.create("/p/n", b"secret", &CreateMode::PersistentSequential.with_acls(Acls::creator_all())).await.unwrap();
    assert!(connect().await.get_data("/p/n0000000000").await.is_err());

    let expected = [
        r#""operation":"Txn","subjects":["taken"],"outcome":"ok""#,
        r#""subjects":["/p/n0000000000"],"outcome":"ok""#,
        r#""operation":"GetData","subjects":["/p/n0000000000"],"outcome":"denied""#,
    ];
    let lines = wait_until("the lines of these requests", || {
        let lines = std::fs::read_to_string(&file).unwrap();
        if expected.iter().all(|part| lines.contains(part)) { Ok(lines) } else { Err(lines) }
    });
    assert!(!lines.contains("secret"), "{lines}");
    ensemble.stop().unwrap();
}
