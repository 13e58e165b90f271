//! The budget of memory: what is charged, what waits at the limit, and what ends at a deadline.

use std::time::Duration;

use conclave_zookeeper::{PROTOCOL, ZooKeeperOptions};
use node::{Charge, Limits};
use test_kit::{eventually, patient_limits};
use tokio::io::AsyncWriteExt;

use crate::client::{
    CREATE, Client, EPHEMERAL, EXISTS, GET_CHILDREN, GET_DATA, MULTI, Member, PING, SET_DATA, buffer, connect_request,
    create, create_all, patient_options, set_data, with_watch,
};

const MULTI_READ: i32 = 22;
const SET_WATCHES: i32 = 101;
const SET_WATCHES2: i32 = 105;
const SYSTEM_ERROR: i32 = -1;
const MARSHALLING_ERROR: i32 = -5;
const NO_NODE: i32 = -101;
const MIB: usize = 1 << 20;

fn charged(member: &Member) -> usize {
    member.running.handle().memory().uses()[&PROTOCOL].bytes
}

fn waits(member: &Member) -> u64 {
    member.running.handle().memory().uses()[&PROTOCOL].waits
}

/// Takes the whole budget, as other connections could.
fn use_up(member: &Member) -> [Charge; 2] {
    let handle = member.running.handle();
    let budget = handle.limits().client_memory_bytes;
    let share = || handle.memory().share(PROTOCOL);
    let common = share().charge(budget / 2);
    [common, share().try_reserve(budget / 16).unwrap()]
}

async fn put(client: &mut Client, path: &str, bytes: usize) {
    assert_eq!(client.call(CREATE, &create(path, 0)).await.code, 0);
    assert_eq!(client.call(SET_DATA, &set_data(path, &vec![7; bytes])).await.code, 0);
}

fn read_all(path: &str, count: usize) -> Vec<u8> {
    let read = [&GET_DATA.to_be_bytes()[..], &[0], &[0xff; 4], &with_watch(path, false)].concat();
    [read.repeat(count), vec![0xff, 0xff, 0xff, 0xff, 1, 0xff, 0xff, 0xff, 0xff]].concat()
}

fn set_watches(paths: std::ops::Range<usize>) -> Vec<u8> {
    let count = u32::try_from(paths.len()).unwrap().to_be_bytes();
    let paths: Vec<u8> =
        paths.flat_map(|number| buffer(format!("/services/provider-{number:08}").as_bytes())).collect();
    [&[0; 12][..], &count, &paths, &[0; 4]].concat()
}

#[tokio::test]
async fn many_sessions_that_pipeline_large_writes_are_slowed_down_and_not_refused() {
    const WRITES: usize = 4;
    let limits = Limits { client_memory_bytes: 8 * MIB, queue_bytes: 4 * MIB, ..patient_limits() };
    let member = Member::limited(patient_options(), limits).await;
    put(&mut member.client().await, "/n", 0).await;
    let mut clients = Vec::new();
    for _ in 0..55 {
        clients.push(member.client().await);
    }
    let mut writers = tokio::task::JoinSet::new();
    for mut client in clients {
        writers.spawn(async move {
            for _ in 0..WRITES {
                client.ask(SET_DATA, &set_data("/n", &vec![7; 100_000])).await;
            }
            for _ in 0..WRITES {
                assert_eq!(client.next().await.expect("the connection stays").code, 0);
            }
        });
    }
    writers.join_all().await;
    assert_eq!(charged(&member), 0);
}

#[tokio::test]
async fn a_client_that_never_reads_holds_one_answer() {
    let member = Member::start(patient_options()).await;
    let mut other = member.client().await;
    put(&mut other, "/large", 1_000_000).await;
    other.call(MULTI, &create_all((0..2000).map(|number| format!("/large/{number:0400}")))).await;
    for opcode in [GET_DATA, GET_CHILDREN] {
        let mut client = member.client().await;
        for _ in 0..200 {
            client.ask(opcode, &with_watch("/large", false)).await;
        }
        eventually("the request is charged", async || charged(&member) > 0).await;
        for _ in 0..50 {
            assert_eq!(other.call(EXISTS, &with_watch("/large", false)).await.code, 0);
            assert!(charged(&member) <= MIB, "{opcode}: {} bytes", charged(&member));
        }
        assert!(client.next().await.unwrap().body.len() > 800_000);
        drop(client);
        eventually("the memory is released", async || charged(&member) == 0).await;
    }
}

#[tokio::test]
async fn at_the_limit_large_requests_wait_and_their_sessions_live() {
    let member = Member::start(patient_options()).await;
    let mut other = member.client().await;
    let mut reader = member.client().await;
    put(&mut other, "/n", 200_000).await;
    let all = use_up(&member);
    // One request is larger than what is read ahead. The other one is smaller, but its reply is not.
    // The short session comes last, so that it waits for no disk before its request.
    let mut pinging = member.client().await;
    let mut unread = member.client_for(4000).await;
    let write = unread
        .ask(CREATE, &[buffer(b"/w"), buffer(&vec![7; 100_000]), create("", EPHEMERAL)[12..].to_vec()].concat())
        .await;
    let transaction = pinging.ask(MULTI, &create_all((0..600).map(|number| format!("/{number}")))).await;
    let read = reader.ask(GET_DATA, &with_watch("/n", true)).await;
    eventually("clients wait for memory", async || waits(&member) >= 3).await;
    for client in [&mut pinging, &mut reader] {
        assert_eq!(client.call(PING, &[]).await.code, 0);
    }
    let mut silent = member.client_for(4000).await;
    assert_eq!(silent.next().await, None, "a younger session with the same timeout has ended");
    assert_eq!(other.call(EXISTS, &with_watch("/w", false)).await.code, NO_NODE, "small requests go on");
    drop(all);
    for (client, xid) in [(&mut unread, write), (&mut pinging, transaction), (&mut reader, read)] {
        assert_eq!(client.next().await.map(|reply| (reply.xid, reply.code)), Some((xid, 0)));
    }
    other.call(SET_DATA, &set_data("/n", b"new")).await;
    assert_eq!(reader.next().await.unwrap().xid, -1, "the read that waited has left its watch");
}

#[tokio::test]
async fn a_client_whose_events_find_no_memory_gets_no_answer_that_is_newer_than_them() {
    const ADD_WATCH: i32 = 106;
    const REMOVE_RECURSIVE: i32 = 503;
    let member = Member::start(patient_options()).await;
    let mut client = member.client().await;
    client.call(CREATE, &create("/tree", 0)).await;
    client.call(MULTI, &create_all((0..700).map(|number| format!("/tree/{number:01000}")))).await;
    let with_number = |number: i32| [buffer(b"/tree"), number.to_be_bytes().to_vec()].concat();
    assert_eq!(client.call(ADD_WATCH, &with_number(1)).await.code, 0);
    let _all = use_up(&member);
    client.ask(REMOVE_RECURSIVE, &with_number(-1)).await;
    assert_eq!(client.next().await, None);
    assert_eq!(member.client().await.call(EXISTS, &with_watch("/tree", false)).await.code, NO_NODE);
}

#[tokio::test]
async fn clients_that_hold_memory_and_give_signs_of_life_meet_a_deadline() {
    let short = Duration::from_millis(400);
    let options = ZooKeeperOptions { receive_timeout: short, session_timeout_min: Some(short), ..patient_options() };
    let member = Member::start(options).await;
    put(&mut member.client_at_once(40_000).await, "/n", 1_000_000).await;
    let request = |opcode: i32, body: &[u8]| buffer(&[&[0; 4], &opcode.to_be_bytes(), body].concat());
    let half_sent = request(SET_DATA, &set_data("/n", &vec![7; 1_000_000]))[..1000].to_vec();
    // After a stall of the machine, the expiry of a session may come first.
    let is_noted = async || {
        for first in [half_sent.clone(), request(GET_DATA, &with_watch("/n", false)).repeat(200)] {
            let mut socket = member.client_at_once(400).await.raw.socket;
            let mut sent = socket.write_all(&first).await;
            let mut pings = 0;
            while sent.is_ok() {
                tokio::time::sleep(Duration::from_millis(50)).await;
                pings += 1;
                assert!(pings < 3000, "the connection is still open");
                sent = socket.write_all(&request(PING, &[])).await;
            }
            eventually("the memory is released", async || charged(&member) == 0).await;
        }
        member.running.handle().limit_refusals().iter().any(|refusal| refusal.limit == "zookeeper.receive_timeout")
    };
    eventually("the refusal is noted", is_noted).await;
}

#[tokio::test]
async fn large_reads_take_turns_even_if_their_requests_could_fill_the_budget() {
    let options = ZooKeeperOptions { keeper_answer_bytes: 8 * MIB, ..patient_options() };
    let member = Member::limited(options, Limits { client_memory_bytes: MIB, ..patient_limits() }).await;
    let mut client = member.client().await;
    put(&mut client, "/n", 1_000_000).await;
    let reply = client.call(MULTI_READ, &read_all("/n", 6)).await;
    assert!(reply.code == 0 && reply.body.len() > 6_000_000);
    assert_eq!(client.call(MULTI_READ, &read_all("/n", 10_000)).await.code, MARSHALLING_ERROR);
    let mut readers = tokio::task::JoinSet::new();
    for _ in 0..6 {
        let mut client = member.client().await;
        readers.spawn(async move { client.call(MULTI_READ, &read_all("/none", 8000)).await.code });
    }
    assert_eq!(readers.join_all().await, [0; 6]);
    assert_eq!(charged(&member), 0);
}

#[tokio::test]
async fn a_report_that_grows_with_the_state_has_a_limit() {
    let member = Member::start(ZooKeeperOptions { keeper_answer_bytes: 1024, ..patient_options() }).await;
    let mut client = member.client().await;
    client.call(CREATE, &create(&format!("/{}", "e".repeat(2000)), EPHEMERAL)).await;
    let mut raw = member.raw().await;
    raw.send(b"dump").await;
    let refusal = "too many ephemeral nodes to show: zookeeper.keeper_answer_bytes = 1024";
    assert_eq!(String::from_utf8(raw.rest().await).unwrap().trim(), refusal);
    assert_eq!(member.reports.answer("dump").unwrap()["error"], refusal);
    assert_eq!(member.running.handle().limit_refusals()[0].limit, "zookeeper.keeper_answer_bytes");
}

#[test]
fn watches_take_no_more_memory_than_their_limit() {
    const LIMIT: usize = MIB;
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let member = runtime.block_on(Member::start(ZooKeeperOptions { watch_bytes: LIMIT, ..patient_options() }));
    let mut greedy = runtime.block_on(member.client());
    // The front end runs on this thread.
    let mut call = |opcode: i32, body: &[u8]| {
        let mut code = 0;
        let allocated = allocation_counter::measure(|| code = runtime.block_on(greedy.call(opcode, body)).code);
        (code, allocated.bytes_current)
    };
    let mut taken = 0;
    // One large request would leave buffers behind, which are no part of the watches.
    for first in (0..1800).step_by(100) {
        let (code, bytes) = call(SET_WATCHES, &set_watches(first..first + 100));
        assert_eq!(code, 0);
        taken += bytes;
    }
    let mut watches = 0;
    // The refusal does not count: its warning can double the captured log, which all tests of this process share.
    while let (NO_NODE, bytes) = call(EXISTS, &with_watch(&format!("/other/{watches}"), true)) {
        taken += bytes;
        watches += 1;
        assert!(watches < 5000, "no watch is refused");
    }
    assert!(usize::try_from(taken).unwrap() < LIMIT * 3 / 4, "{watches} watches take {taken} bytes");

    runtime.block_on(async {
        assert_eq!(greedy.call(EXISTS, &with_watch("/one/more/path", true)).await.code, SYSTEM_ERROR);
        assert_eq!(greedy.call(EXISTS, &with_watch("/other/0", true)).await.code, NO_NODE, "it has this watch");
        assert_eq!(member.running.handle().limit_refusals()[0].limit, "zookeeper.watch_bytes");
        let mut modest = member.client().await;
        let taken = modest.call(SET_WATCHES, &set_watches(0..300)).await;
        assert_eq!((taken.code, taken.zxid), (0, 0), "near the limit the client keeps its own zxid");
        greedy.ask(SET_WATCHES, &set_watches(2500..3000)).await;
        assert_eq!(greedy.next().await, None, "no watch is lost silently");
        assert_eq!(modest.call(SET_WATCHES, &set_watches(0..2500)).await.code, 0, "its watches made room");
    });
}

#[tokio::test]
async fn short_memory_closes_a_connection_whose_unread_list_keeps_an_old_state() {
    const LISTS: usize = 40;
    let limits = Limits { memory_bytes: Some(MIB as u64), ..patient_limits() };
    let member = Member::limited(patient_options(), limits).await;
    let mut writer = member.client().await;
    let mut slow = member.client().await;
    put(&mut writer, "/p", 0).await;
    for half in 0..2 {
        writer.call(MULTI, &create_all((0..2500).map(|number| format!("/p/{half}{number:0200}")))).await;
    }
    for _ in 0..LISTS {
        slow.ask(GET_CHILDREN, &with_watch("/p", false)).await;
    }
    let write = async { while writer.call(SET_DATA, &set_data("/p", b"")).await.code == 0 {} };
    tokio::select! {
        () = write => panic!("a write is refused"),
        () = test_kit::line_with(&["no room for its unread responses"]) => {}
    }
}

#[tokio::test]
async fn the_memory_limits_new_sessions_and_no_resumed_one() {
    let options = ZooKeeperOptions { tick: Duration::from_secs(100), ..patient_options() };
    let member = Member::limited(options, Limits { memory_bytes: Some(16 * 1024), ..patient_limits() }).await;
    let first = member.client().await;
    drop(member.client().await);
    let mut third = member.raw().await;
    third.send_frame(&connect_request(0, 4000, 0, [0; 16])).await;
    assert_eq!(third.rest().await, b"");
    assert_eq!(member.resume(first.session, first.password).await.session, first.session);
}

/// With listed paths, or with each path counted twice, these watches would exceed the limit.
#[tokio::test]
async fn watches_that_fit_one_by_one_also_fit_in_one_request() {
    let member = Member::start(ZooKeeperOptions { watch_bytes: MIB / 4, ..patient_options() }).await;
    let names = (0..1200).flat_map(|number| buffer(format!("/{number:0100}").as_bytes()));
    let list: Vec<u8> = 1200_u32.to_be_bytes().into_iter().chain(names).collect();
    // The paths have watches for their creation, and persistent ones.
    let request = [&[0; 12][..], &list, &[0; 4], &list, &[0; 4]].concat();
    let mut client = member.client().await;
    assert_eq!(client.call(SET_WATCHES2, &request).await.code, 0);
    assert_eq!(member.reports.answer("wchs").unwrap()["num_paths"], 1200);
}

/// Nodes and limits are a fortieth of 40,000 nodes and of the limits that follow from 1 GiB.
#[tokio::test]
async fn three_caches_of_a_tree_with_long_names_fit_and_can_reconnect() {
    let options = ZooKeeperOptions {
        watch_bytes: 20 * MIB / 40,
        total_watch_bytes: Some(24 * MIB / 40),
        tick: Duration::from_secs(100),
        ..patient_options()
    };
    let member = Member::limited(options, Limits { memory_bytes: Some(1 << 30), ..patient_limits() }).await;
    let paths: Vec<String> = (0..1000).map(|number| format!("/{number:0509}")).collect();
    let mut writer = member.client().await;
    let zxid = writer.call(MULTI, &create_all(paths.iter().cloned())).await.zxid;
    let mut caches = Vec::new();
    for _ in 0..3 {
        let mut cache = member.client().await;
        for path in &paths {
            for opcode in [GET_DATA, GET_CHILDREN] {
                assert_eq!(cache.call(opcode, &with_watch(path, true)).await.code, 0);
            }
        }
        caches.push(cache);
    }
    let resumed = member.resume(caches[0].session, caches[0].password).await;
    assert_eq!(caches[0].next().await, None);
    caches[0] = resumed;
    for batch in paths.chunks(10) {
        let names = batch.iter().flat_map(|path| buffer(path.as_bytes()));
        let list: Vec<u8> = 10_u32.to_be_bytes().into_iter().chain(names).collect();
        let request = [&zxid.to_be_bytes()[..], &list, &[0; 4], &list].concat();
        assert_eq!(caches[0].call(SET_WATCHES, &request).await.code, 0);
    }
    let summary = member.reports.answer("wchs").unwrap();
    assert!(summary["num_paths"] == 1000 && summary["num_total_watches"] == 3000, "{summary}");
    let mut raw = member.raw().await;
    raw.send(b"wchc").await;
    let report = String::from_utf8(raw.rest().await).unwrap();
    let omitted = 3000 - report.matches('\t').count();
    assert!(report.contains(&format!("\n{omitted} more watches are not listed")));
    assert_eq!(member.reports.answer("wchp").unwrap()["omitted_watches"], omitted);
    let last = &paths[999];
    writer.call(SET_DATA, &set_data(last, b"new")).await;
    writer.call(CREATE, &create(&format!("{last}/child"), 0)).await;
    for cache in &mut caches {
        for _ in 0..2 {
            let event = cache.next().await.unwrap();
            assert!(event.xid == -1 && event.body.ends_with(last.as_bytes()));
        }
    }
}
