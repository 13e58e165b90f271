//! Tests of tasks whose client leaves.

use bytes::Bytes;
use conclave_node::{Failure, Reason, StreamId, spawn_for_client};
use test_kit::notes::{NOTES, protocols, small_limits};
use test_kit::{Cluster, within};
use tokio::runtime::Handle;
use tokio::sync::oneshot;

#[tokio::test(flavor = "multi_thread")]
async fn a_task_for_a_client_that_has_left_runs_to_its_end_and_waits_for_no_leader() {
    let alone = Cluster::of(2).protocols(&protocols()).limits(small_limits()).plans[0].start().await;
    let write = alone.handle().submit(NOTES, StreamId::NONE, Bytes::from_static(b"note"));
    let (ended, outcome) = oneshot::channel();

    // The console's task starts a second one, on the protocol's threads.
    let task = async move { ended.send(spawn_for_client(&Handle::current(), write).await.unwrap().err()) };
    drop(spawn_for_client(&Handle::current(), task));

    assert_eq!(within(outcome).await.unwrap(), Some(Failure::NotApplied(Reason::NoLeader)));
    alone.stop().await;
}
