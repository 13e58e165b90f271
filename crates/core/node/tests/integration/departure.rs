//! Tests of tasks whose client leaves.

use std::future::poll_fn;
use std::pin::pin;
use std::task::Poll;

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

#[tokio::test(flavor = "multi_thread")]
async fn a_task_whose_read_has_waited_for_a_leader_writes_nothing_once_its_client_has_left() {
    let plans = Cluster::of(2).protocols(&protocols()).limits(small_limits()).quick_elections().plans;
    let first = plans[0].start().await;
    let member = first.handle();
    let mut task = pin!(member.finish_without_client(async {
        member.barrier().await.unwrap();
        let member = member.clone();
        let write = async move { member.submit(NOTES, StreamId::NONE, Bytes::from_static(b"note")).await };
        spawn_for_client(&Handle::current(), write).await.unwrap().err()
    }));
    assert!(poll_fn(|context| Poll::Ready(task.as_mut().poll(context).is_pending())).await);

    let second = plans[1].start().await;
    assert_eq!(within(task).await, Some(Failure::NotApplied(Reason::NoLeader)));
    second.stop().await;
    first.stop().await;
}
