//! Tests of a member's threads, and of the quota that follows from `limits.memory_bytes`.

use super::{ETCD, SingleMember};
use crate::etcd_client::Client;

#[test]
fn a_machine_with_many_cores_gets_a_bounded_number_of_threads() {
    let mut solo = SingleMember::new();
    solo.start("export TOKIO_WORKER_THREADS=256");
    let process = solo.process.as_ref().expect("it was started").id();
    let threads = std::fs::read_dir(format!("/proc/{process}/task")).expect("Linux lists them").count();
    // Peers and two protocols have eight each. Threads for blocking work come and go.
    assert!((24..128).contains(&threads), "{threads} threads");
}

#[tokio::test]
async fn the_least_memory_takes_the_largest_writes_until_its_quota_refuses_them() {
    let mut solo = SingleMember::new();
    solo.sections = "\n[limits]\nmemory_bytes = \"256MiB\"\n".to_owned();
    solo.start("true");
    let client = Client::new(&[&solo.addresses[ETCD]]);
    for taken in 0..80_u8 {
        if let Err(refusal) = client.put([taken], vec![0; 1_500_000]).await {
            assert!(taken >= 56 && refusal.to_string().contains("database space exceeded"), "{taken}: {refusal}");
            test_kit::wait_until("the name of the key", || solo.log().contains("raise limits.memory_bytes"));
            return;
        }
    }
    panic!("no write was refused");
}
