//! Values of 17 and 50 MiB on their whole way: through a follower, the log, a watch, a read, snapshots and a restart.

use conclave_e2e::WAIT_TIMEOUT;
use conclave_e2e::ensemble::Ensemble;
use etcd_client::{Client, GetOptions, KvClient, PutOptions, WatchOptions};

use crate::storage::{text, well};

/// The limits that docs/reference/etcd.md names, a snapshot for each large value, and time for a busy machine.
const SETTINGS: [&str; 6] = [
    "etcd.max_request_bytes=50MiB",
    "limits.request_bytes=51MiB",
    "limits.change_bytes=56MiB",
    "limits.segment_bytes=456MiB",
    "limits.peer_queue_bytes=228MiB",
    "limits.snapshot_log_bytes=16MiB",
];

/// The largest value beside a short key.
const LARGEST: usize = (50 << 20) - 100;

async fn keys_at(address: &str) -> KvClient {
    let client = Client::connect([address], None).await.unwrap();
    client.kv_client().max_decoding_message_size(usize::MAX).max_encoding_message_size(usize::MAX)
}

#[tokio::test]
async fn values_up_to_the_limit_of_requests_are_written_watched_saved_and_read_after_a_restart() {
    let mut ensemble = Ensemble::start_with(3, &SETTINGS).unwrap();
    ensemble.command("upgrade", &["finish"]).unwrap();
    let leader = ensemble.leader_known_by("m1").unwrap();
    let follower = ensemble.members().iter().find(|member| member.name != leader).unwrap().clone();
    let mut keys = keys_at(&follower.etcd).await;
    let client = Client::connect([&follower.etcd], None).await.unwrap();
    let mut watches = client.watch_client().max_decoding_message_size(usize::MAX);
    let mut events = watches.watch("key", Some(WatchOptions::new().with_prev_key())).await.unwrap();
    assert!(events.message().await.unwrap().unwrap().created());

    let values = [vec![1; 17 << 20], vec![2; LARGEST], b"small".to_vec()];
    let mut revisions = Vec::new();
    let mut before = None;
    for value in &values {
        let put = keys.put("key", value.clone(), Some(PutOptions::new().with_prev_key())).await.unwrap();
        assert!(put.prev_key().map(etcd_client::KeyValue::value) == before, "the value before");
        revisions.push(put.header().unwrap().revision());
        let told = tokio::time::timeout(WAIT_TIMEOUT, events.message()).await.unwrap().unwrap().unwrap();
        let event = &told.events()[0];
        assert!(event.kv().unwrap().value() == value && event.prev_kv().map(etcd_client::KeyValue::value) == before);
        before = Some(value);
    }
    let refused = keys.put("key", vec![0; 50 << 20], None).await.unwrap_err().to_string();
    assert!(refused.contains("request is too large"), "{refused}");

    // From here on, one change in each snapshot holds both large values.
    keys.compact(revisions[1], None).await.unwrap();
    keys.put("other", values[0].clone(), None).await.unwrap();
    let backup = ensemble.data().join("large.snapshot");
    well(&["snapshot", "save", "--admin", &follower.admin, text(&backup)]);
    well(&["snapshot", "verify", text(&backup)]);
    ensemble.add("m4").unwrap();

    let names = ["m1", "m2", "m3", "m4"];
    for name in names {
        ensemble.kill(name).unwrap();
    }
    ensemble.restart_together(&names).unwrap();
    for member in ensemble.members() {
        ensemble.leader_known_by(&member.name).unwrap();
        let mut keys = keys_at(&member.etcd).await;
        let past = keys.get("key", Some(GetOptions::new().with_revision(revisions[1]))).await.unwrap();
        assert!(past.kvs()[0].value() == values[1], "{}", member.name);
        assert!(keys.get("other", None).await.unwrap().kvs()[0].value() == values[0], "{}", member.name);
    }
    ensemble.stop().unwrap();
}
