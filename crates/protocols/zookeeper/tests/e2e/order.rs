//! Requests are answered in order, reads see the writes before them, and events come before what they are news to.

use std::time::{Duration, Instant};

use conclave_zookeeper::ZooKeeperOptions;
use node::Limits;
use test_kit::patient_limits;

use crate::client::{
    CREATE, EXISTS, GET_CHILDREN, GET_DATA, Member, PERSISTENT, PING, SET_DATA, SYNC, buffer, create, create_for,
    patient_options, set_data, with_watch,
};

const EVENT: i32 = -1;

#[tokio::test]
async fn pipelined_requests_are_answered_in_order_and_see_each_other() {
    let member = Member::start(ZooKeeperOptions { outstanding_requests: 10, ..patient_options() }).await;
    let mut client = member.client().await;
    client.ask(CREATE, &create("/n", PERSISTENT)).await;
    for round in 0..100_u32 {
        client.ask(SET_DATA, &set_data("/n", &round.to_be_bytes())).await;
        client.ask(GET_DATA, &with_watch("/n", false)).await;
    }
    assert_eq!(client.next().await.unwrap().xid, 1);
    let mut newest = 0;
    for round in 0..100_u32 {
        let write = client.next().await.unwrap();
        let read = client.next().await.unwrap();
        let expected = i32::try_from(2 * round).unwrap();
        assert_eq!((write.xid, read.xid), (2 + expected, 3 + expected));
        assert_eq!(read.body[..8], buffer(&round.to_be_bytes()), "a read sees the write before it");
        assert!(newest < write.zxid && write.zxid <= read.zxid, "zxids never go back");
        newest = read.zxid;
    }
}

#[tokio::test]
async fn a_sync_stands_between_the_writes_before_and_after_it() {
    let member = Member::start(patient_options()).await;
    let mut client = member.client().await;
    client.call(CREATE, &create("/n", PERSISTENT)).await;
    for _ in 0..50 {
        client.ask(SET_DATA, &set_data("/n", b"data")).await;
        client.ask(SYNC, &buffer(b"/n")).await;
        client.ask(SET_DATA, &set_data("/n", b"more")).await;
        let zxids =
            [client.next().await.unwrap().zxid, client.next().await.unwrap().zxid, client.next().await.unwrap().zxid];
        assert!(zxids[0] <= zxids[1] && zxids[1] < zxids[2], "{zxids:?}: a sync is news of nothing asked after it");
    }
}

#[tokio::test]
async fn an_event_comes_before_any_answer_that_saw_its_cause() {
    let member = Member::start(patient_options()).await;
    let mut writer = member.client().await;
    let mut watcher = member.client().await;
    writer.call(CREATE, &create("/n", PERSISTENT)).await;
    for round in 0..200_u32 {
        let data = round.to_be_bytes();
        watcher.call(GET_DATA, &with_watch("/n", true)).await;
        let written = writer.call(SET_DATA, &set_data("/n", &data)).await;
        // The watcher's next read may or may not see the change. If it does, the event must have come first.
        let xid = watcher.ask(GET_DATA, &with_watch("/n", false)).await;
        let first = watcher.next().await.unwrap();
        if first.xid == xid {
            assert_ne!(first.body[..8], buffer(&data), "the news came without its event");
            assert_eq!(watcher.next().await.unwrap().xid, EVENT);
        } else {
            assert_eq!((first.xid, first.zxid), (EVENT, written.zxid), "an event names its transaction");
            assert_eq!(watcher.next().await.unwrap().xid, xid);
        }
    }
}

#[tokio::test]
async fn news_of_a_later_request_waits_for_the_answer_to_an_earlier_one() {
    let member = Member::start(patient_options()).await;
    let mut client = member.client().await;
    client.call(CREATE, &create("/n", PERSISTENT)).await;
    for _ in 0..100 {
        client.call(GET_DATA, &with_watch("/n", true)).await;
        // The first is refused, the second fires the watch; both are decided in one go.
        let refused = client.ask(CREATE, &create("/n", PERSISTENT)).await;
        let written = client.ask(SET_DATA, &set_data("/n", b"data")).await;
        let order =
            [client.next().await.unwrap().xid, client.next().await.unwrap().xid, client.next().await.unwrap().xid];
        assert_eq!(order, [refused, EVENT, written]);
    }
}

#[tokio::test]
async fn own_changes_are_told_before_they_are_answered() {
    let member = Member::start(patient_options()).await;
    let mut client = member.client().await;
    assert_eq!(client.call(EXISTS, &with_watch("/n", true)).await.code, -101);
    client.call(GET_CHILDREN, &with_watch("/", true)).await;
    let xid = client.ask(CREATE, &create("/n", PERSISTENT)).await;
    let created = client.next().await.unwrap();
    let listed = client.next().await.unwrap();
    let reply = client.next().await.unwrap();
    assert_eq!((created.xid, listed.xid, reply.xid), (EVENT, EVENT, xid));
    assert_eq!((created.zxid, listed.zxid), (reply.zxid, reply.zxid));
    assert_eq!(created.body, [&[0, 0, 0, 1, 0, 0, 0, 3][..], &buffer(b"/n")].concat());
    assert_eq!(listed.body, [&[0, 0, 0, 4, 0, 0, 0, 3][..], &buffer(b"/")].concat());
}

#[tokio::test]
async fn a_client_that_does_not_read_is_held_back_and_loses_nothing() {
    let member = Member::start(ZooKeeperOptions { output_bytes: 1000, ..patient_options() }).await;
    let mut client = member.client().await;
    let large = vec![b'x'; 50_000];
    client.call(CREATE, &create("/n", PERSISTENT)).await;
    client.call(SET_DATA, &set_data("/n", &large)).await;
    let asked = 200;
    for _ in 0..asked {
        client.ask(GET_DATA, &with_watch("/n", false)).await;
    }
    for _ in 0..asked {
        assert_eq!(client.next().await.unwrap().body[..50_004], buffer(&large));
    }
    assert_eq!(client.call(PING, &[]).await.code, 0);
}

#[tokio::test]
async fn a_client_that_watches_its_own_haste_is_slowed_down_and_loses_nothing() {
    const ADD_WATCH: i32 = 106;
    let limits = Limits { mailbox_changes: 64, ..patient_limits() };
    let member = Member::limited(patient_options(), limits).await;
    let mut client = member.client().await;
    client.call(CREATE, &create("/n", PERSISTENT)).await;
    let persistent = [buffer(b"/n"), vec![0; 4]].concat();
    assert_eq!(client.call(ADD_WATCH, &persistent).await.code, 0);
    let asked = 500;
    for _ in 0..asked {
        client.ask(SET_DATA, &set_data("/n", b"data")).await;
    }
    for number in 0..asked {
        let event = client.next().await.unwrap_or_else(|| panic!("the connection ended before event {number}"));
        let answer = client.next().await.unwrap();
        assert_eq!((event.xid, answer.code, event.zxid), (EVENT, 0, answer.zxid));
    }
    assert_eq!(client.call(PING, &[]).await.code, 0);
}

#[tokio::test]
async fn a_value_larger_than_the_mailbox_is_told_to_who_watches_its_node() {
    const ADD_WATCH: i32 = 106;
    let limits = Limits { client_memory_bytes: 4 << 20, ..patient_limits() };
    let member = Member::limited(patient_options(), limits).await;
    let mut writer = member.client().await;
    let mut watcher = member.client().await;
    writer.call(CREATE, &create("/n", PERSISTENT)).await;
    assert_eq!(watcher.call(ADD_WATCH, &[buffer(b"/n"), vec![0; 4]].concat()).await.code, 0);
    let written = writer.call(SET_DATA, &set_data("/n", &vec![7; 600_000])).await;
    let event = watcher.next().await.expect("the connection goes on");
    assert_eq!((event.xid, event.zxid), (EVENT, written.zxid));
}

/// A transaction that creates these nodes.
fn create_all(paths: &[String]) -> Vec<u8> {
    let part = |path: &String| [&CREATE.to_be_bytes()[..], &[0], &[255; 4], &create(path, PERSISTENT)].concat();
    let parts: Vec<u8> = paths.iter().flat_map(part).collect();
    [&parts[..], &[255; 4], &[1], &[255; 4]].concat()
}

#[tokio::test]
async fn transactions_larger_than_the_mailbox_are_told_whole_to_who_watches_them() {
    const ADD_WATCH: i32 = 106;
    const MULTI: i32 = 14;
    const PARTS: usize = 40;
    let limits = Limits { mailbox_changes: 16, ..patient_limits() };
    let member = Member::limited(patient_options(), limits).await;
    let mut client = member.client().await;
    let recursive = [buffer(b"/"), vec![0, 0, 0, 1]].concat();
    assert_eq!(client.call(ADD_WATCH, &recursive).await.code, 0);
    for transaction in 0..5 {
        let paths: Vec<String> = (0..PARTS).map(|part| format!("/n{transaction}-{part}")).collect();
        client.ask(MULTI, &create_all(&paths)).await;
    }
    for transaction in 0..5 {
        for part in 0..PARTS {
            let event = client.next().await.expect("the connection goes on");
            let path = format!("/n{transaction}-{part}");
            assert!(event.xid == EVENT && event.body.ends_with(path.as_bytes()), "{path}: {event:?}");
        }
        assert_eq!(client.next().await.unwrap().code, 0);
    }
}

#[tokio::test]
async fn a_crowd_that_awaits_one_event_outlasts_a_burst_and_ends_with_the_last_list() {
    const MULTI: i32 = 14;
    const ROUNDS: usize = 4;
    const PARTS: usize = 1000;
    // All changes of one transaction, queued for all watchers, would take more than the mailboxes' part of this.
    let limits = Limits { client_memory_bytes: 4 << 20, ..patient_limits() };
    let member = Member::limited(patient_options(), limits).await;
    let mut writer = member.client().await;
    writer.call(CREATE, &create("/p", PERSISTENT)).await;
    let mut watchers = tokio::task::JoinSet::new();
    for _ in 0..50 {
        let mut watcher = member.client().await;
        watcher.call(GET_CHILDREN, &with_watch("/p", true)).await;
        watchers.spawn(async move {
            let mut children = 0;
            while children < ROUNDS * PARTS {
                assert_eq!(watcher.next().await.expect("the connection goes on").xid, EVENT);
                watcher.ask(GET_CHILDREN, &with_watch("/p", true)).await;
                let list = watcher.next().await.expect("the connection goes on");
                let count = u32::from_be_bytes(*list.body.first_chunk().unwrap()) as usize;
                assert!(list.xid != EVENT && count > children, "one event for each read, and only for a later change");
                children = count;
            }
        });
    }
    for round in 0..ROUNDS {
        let paths: Vec<String> = (0..PARTS).map(|part| format!("/p/{round}-{part}")).collect();
        writer.ask(MULTI, &create_all(&paths)).await;
    }
    watchers.join_all().await;
}

#[tokio::test]
async fn a_transaction_that_changes_too_much_is_refused_before_its_connection_ends() {
    const MULTI: i32 = 14;
    const BAD_ARGUMENTS: i32 = -8;
    let limits = Limits { change_bytes: 10_000, ..patient_limits() };
    let member = Member::limited(patient_options(), limits).await;
    let mut client = member.client().await;
    let paths: Vec<String> = (0..2000).map(|part| format!("/n{part}")).collect();
    let refused = client.call(MULTI, &create_all(&paths)).await;
    assert_eq!((refused.code, refused.body.len()), (BAD_ARGUMENTS, 0));
    assert_eq!(client.next().await, None);
    let mut client = member.client().await;
    assert_eq!(client.call(MULTI, &create_all(&paths[..20])).await.code, 0, "nothing of it was done");
}

#[tokio::test]
async fn requests_that_were_taken_are_answered_before_the_member_stops() {
    let member = Member::start(patient_options()).await;
    let taken = || member.reports.answer("server_stats").unwrap()["server_stats"]["packets_received"].as_u64().unwrap();
    let mut client = member.client().await;
    let before = taken();
    for number in 0..50 {
        client.ask(CREATE, &create(&format!("/n{number}"), PERSISTENT)).await;
    }
    while taken() == before {
        tokio::task::yield_now().await;
    }
    let stopped = Instant::now();
    member.running.shutdown.send_replace(true);
    let mut answered = 0;
    while let Some(answer) = client.next().await {
        assert_eq!(answer.code, 0);
        answered += 1;
    }
    // A machine that is too slow for it in a second may leave some without an answer.
    let taken = taken() - before;
    assert!(answered == taken || stopped.elapsed() >= Duration::from_secs(1), "{answered} answers to {taken} requests");
}

#[tokio::test]
async fn a_burst_of_reads_gets_the_same_answers_with_and_without_watches() {
    let member = Member::start(patient_options()).await;
    let mut plain = member.client().await;
    let mut watching = member.client().await;
    plain.call(CREATE, &create_for("/closed", PERSISTENT, "sasl", "other")).await;
    for (path, bytes) in [("/small", 10), ("/medium", 40_000), ("/large", 100_000)] {
        plain.call(CREATE, &create(path, PERSISTENT)).await;
        plain.call(SET_DATA, &set_data(path, &vec![7; bytes])).await;
    }
    watching.call(EXISTS, &with_watch("/never", true)).await;
    let paths = ["/small", "/", "/closed", "/none", "/keeper/api_version", "/a\0", "/medium", "/medium", "/large"];
    let mut burst = Vec::new();
    let mut count = 0_i32;
    for path in ["/small"; 40].into_iter().chain(paths).chain(paths) {
        for opcode in [GET_DATA, EXISTS] {
            count += 1;
            burst.extend(buffer(&[&count.to_be_bytes()[..], &opcode.to_be_bytes(), &with_watch(path, false)].concat()));
        }
    }
    plain.raw.send(&burst).await;
    watching.raw.send(&burst).await;
    for xid in 1..=count {
        let one = plain.next().await.unwrap();
        let other = watching.next().await.unwrap();
        assert_eq!((one.xid, other.xid, one.code), (xid, xid, other.code));
        assert!(one.body == other.body, "answer {xid} differs");
    }
}
