//! Tests of `Handle::until`, on a member with real files and threads.

use bytes::Bytes;
use conclave_node::{Failure, Handle, Interest, Reason, StreamId};
use test_kit::Cluster;
use test_kit::notes::{NOTES, TABLE, protocols, small_limits};

async fn put(handle: &Handle, key: &'static [u8; 4]) -> Result<(), Failure> {
    handle.submit(NOTES, StreamId::NONE, Bytes::from_static(key)).await.map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_handle_that_is_cut_off_shows_and_changes_nothing_later() {
    let running = Cluster::of(1).protocols(&protocols()).limits(small_limits()).start_one().await;
    let member = running.handle();
    let has_stop = |state: &state::State| state.get(TABLE, b"stop").is_some();
    let connection = member.until(has_stop).unwrap().connection(NOTES);
    let mailbox = connection.mailbox();
    mailbox.watch(TABLE, Interest::Prefix(Bytes::new()), 0);

    put(&connection, b"seen").await.unwrap();
    assert_eq!(put(&connection, b"stop").await, Err(Failure::Unknown(Reason::Stopping)));
    connection.cut_off().await;
    put(&member, b"next").await.unwrap();
    assert_eq!(put(&connection, b"late").await, Err(Failure::NotApplied(Reason::Stopping)));
    assert!(connection.barrier().await.is_err());
    assert_eq!([connection.view().len(TABLE), member.view().len(TABLE)], [1, 3]);
    let newest = member.view().revision();
    mailbox.settled(newest).await;
    assert_eq!(std::iter::from_fn(|| mailbox.try_recv()).count(), 1, "only the first change is delivered");
    assert!(member.until(has_stop).is_none());
    running.stop().await;
}
