//! Tests of members whose memory is short. The test's process is far larger than the memory that they are given.

use std::io;

use bytes::Bytes;
use conclave_node::{Handle, Limits, StreamId, snapshot_pieces};
use raft::{LogId, Membership, SnapshotMeta};
use test_kit::notes::{NOTES, TABLE, protocols, small_limits};
use test_kit::{Cluster, eventually};

const NOTE_BYTES: usize = 50_000;

fn limits() -> Limits {
    Limits { memory_bytes: Some(1 << 20), ..small_limits() }
}

async fn put(handle: &Handle, notes: std::ops::Range<u32>) {
    for number in notes {
        let note = [&number.to_be_bytes()[..], &vec![7; NOTE_BYTES]].concat();
        handle.submit(NOTES, StreamId::NONE, Bytes::from(note)).await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_backup_whose_reader_stalls_releases_its_state_and_stays_whole() {
    let running = Cluster::of(1).protocols(&protocols()).limits(limits()).start_one().await;
    let member = running.handle();
    put(&member, 0..40).await;

    let state = member.view().state.clone();
    let meta = SnapshotMeta { last: LogId::default(), membership: Membership::of_voters([member.status().id]) };
    let expected: Vec<u8> = snapshot_pieces(&meta, &state).flatten().collect();
    let mut blocks = snapshot_pieces(&meta, &state);
    let (is_writing, written) = tokio::sync::oneshot::channel::<()>();
    let write = move |pipe: &mut dyn io::Write| {
        let _until_the_end = is_writing;
        blocks.try_for_each(|block| pipe.write_all(&block))
    };
    let pieces = member.backup(&state, write).unwrap();

    put(&member, 0..40).await;
    assert!(test_kit::within(written).await.is_err(), "the writer ends although no piece was read");
    assert!(pieces.collect::<io::Result<Vec<Bytes>>>().unwrap().concat() == expected);
    running.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_snapshot_is_read_only_once_the_last_reader_of_the_dropped_state_is_gone() {
    let limits = Limits { snapshot_log_bytes: 256 << 10, ..limits() };
    let [leader, other, late] = Cluster::of(3).protocols(&protocols()).limits(limits).start_array().await;
    leader.take_over().await;
    put(&leader.handle(), 0..20).await;
    let missed = late.handle().barrier().await.unwrap().index;

    // The member returns with data, and the leader's log no longer reaches them.
    let plan = late.stop().await;
    let snapshots = leader.plan.options.data.join(conclave_node::SNAPSHOT_FOLDER);
    let is_later =
        |name: String| name.strip_prefix("snapshot-")?.parse::<u64>().ok().filter(|last| *last > missed + 20);
    let later = || {
        std::fs::read_dir(&snapshots).unwrap().filter_map(|file| is_later(file.ok()?.file_name().into_string().ok()?))
    };
    while later().count() < 2 {
        put(&leader.handle(), 0..30).await;
    }
    let others = [leader.stop().await, other.stop().await];
    let late = plan.start().await;
    let member = late.handle();
    let old = member.view();
    let served = member.until(|_| false).unwrap();
    assert!(old.len(TABLE) > 0, "the member has started from a snapshot");

    let others = [others[0].start().await, others[1].start().await];
    test_kit::within(served.cut_off()).await;
    drop(served);
    others[0].handle().barrier().await.unwrap();
    eventually("the dropped state", async || member.view().is_dropped()).await;
    assert!(!member.has_caught_up());

    drop(old);
    eventually("the snapshot's state", async || member.view().len(TABLE) == 30).await;
    for running in others.into_iter().chain([late]) {
        running.stop().await;
    }
}
