//! Limits, through the services: large responses, and alarms.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};

use super::*;

/// Keys with values that together are several times what is made in one piece.
pub(super) async fn fill(live: &TestServer, keys: usize, value_bytes: usize) {
    for first in (0..keys).step_by(100) {
        let success = (first..keys.min(first + 100)).map(|key| RequestOp {
            request: Some(request_op::Request::RequestPut(PutRequest {
                key: format!("k{key:06}").into(),
                value: vec![b'v'; value_bytes].into(),
                ..PutRequest::default()
            })),
        });
        let request = TxnRequest { success: success.collect(), ..TxnRequest::default() };
        within(live.kv().txn(request)).await.unwrap();
    }
}

pub(super) fn all() -> RangeRequest {
    RangeRequest { key: "\0".into(), range_end: "\0".into(), ..RangeRequest::default() }
}

#[tokio::test]
async fn a_range_larger_than_memory_should_hold_comes_whole() {
    let live = TestServer::start().await;
    fill(&live, 3000, 2000).await;
    let mut client = live.kv().max_decoding_message_size(usize::MAX);
    let whole = within(client.range(all())).await.unwrap().into_inner();
    assert_eq!((whole.kvs.len(), whole.count, whole.more), (3000, 3000, false));
    assert!(whole.header.unwrap().member_id != 0);
    let mut pieces = within(client.range_stream(all())).await.unwrap().into_inner();
    let mut streamed = Vec::new();
    while let Some(piece) = within(pieces.message()).await.unwrap() {
        streamed.extend(piece.range_response.unwrap().kvs);
    }
    assert_eq!(whole.kvs, streamed);
    // Few keys, large values: the same way.
    let few = RangeRequest { limit: 900, ..all() };
    let few = within(client.range(few)).await.unwrap().into_inner();
    assert_eq!((few.kvs.len(), few.count, few.more), (900, 3000, true));
    let mut pieces = within(client.range_stream(RangeRequest { limit: 900, ..all() })).await.unwrap().into_inner();
    let mut merged = RangeResponse::default();
    while let Some(piece) = within(pieces.message()).await.unwrap() {
        let piece = piece.range_response.unwrap();
        merged = RangeResponse { kvs: [merged.kvs, piece.kvs].concat(), ..piece };
    }
    assert_eq!(merged, few);
    // Nobody reads this one. It stands in nobody's way.
    let unread = within(client.range_stream(all())).await.unwrap();
    assert_eq!(live.get("k000007").await.map(|value| value.len()), Some(2000));
    drop(unread);
    live.stop().await;
}

#[tokio::test]
async fn what_a_transaction_would_answer_with_is_refused_by_its_limit() {
    let live = TestServer::start().await;
    fill(&live, 6000, 2000).await;
    let put = request_op::Request::RequestPut(PutRequest { key: "a".into(), ..PutRequest::default() });
    let success =
        vec![RequestOp { request: Some(request_op::Request::RequestRange(all())) }, RequestOp { request: Some(put) }];
    let refused = within(live.kv().txn(TxnRequest { success, ..TxnRequest::default() })).await.unwrap_err();
    assert_eq!(refused.code(), Code::ResourceExhausted);
    assert!(refused.message().contains("etcd.max_txn_answer_bytes"), "{refused}");
    let large = PutRequest { key: "a".into(), value: vec![0; 1_600_000].into(), ..PutRequest::default() };
    let refused = live.kv().put(large).await.unwrap_err();
    assert_eq!(refused.metadata().get("conclave-limit").unwrap(), "etcd.max_request_bytes = 1572864");
    let refusals = live.member.handle().limit_refusals();
    for limit in ["etcd.max_txn_answer_bytes", "etcd.max_request_bytes"] {
        assert!(refusals.iter().any(|refusal| refusal.limit == limit), "{limit}");
    }
    live.stop().await;
}

#[tokio::test]
async fn alarms_are_raised_listed_and_disarmed() {
    let live = TestServer::start().await;
    let mut client = MaintenanceClient::new(live.channel.clone());
    let mut alarm = async |action: alarm_request::AlarmAction, alarm: AlarmType| {
        let request = AlarmRequest { action: action.into(), member_id: 7, alarm: alarm.into() };
        within(client.alarm(request)).await.unwrap().into_inner().alarms
    };
    use alarm_request::AlarmAction::{Activate, Deactivate, Get};
    assert_eq!(alarm(Get, AlarmType::None).await, []);
    let raised = alarm(Activate, AlarmType::Nospace).await;
    assert_eq!(raised.len(), 1);
    assert_eq!(alarm(Get, AlarmType::None).await, raised);
    assert_eq!(alarm(Get, AlarmType::Corrupt).await, []);
    let put = PutRequest { key: "a".into(), ..PutRequest::default() };
    let refused = live.kv().put(put.clone()).await.unwrap_err();
    assert_eq!(refused.message(), "etcdserver: mvcc: database space exceeded");
    let status = MaintenanceClient::new(live.channel.clone()).status(StatusRequest {}).await.unwrap().into_inner();
    assert_eq!(status.errors, ["memberID:7 alarm:NOSPACE "]);
    alarm(Activate, AlarmType::Corrupt).await;
    let refused = live.kv().range(all()).await.unwrap_err();
    assert_eq!((refused.code(), refused.message()), (Code::DataLoss, "etcdserver: corrupt cluster"));
    assert_eq!(alarm(Deactivate, AlarmType::Corrupt).await.len(), 1);
    assert_eq!(alarm(Deactivate, AlarmType::Nospace).await, raised);
    live.kv().put(put).await.unwrap();
    live.stop().await;
}

/// Streams that nobody reads hold the places for what takes long, and no more than those: everybody else is served.
#[tokio::test]
async fn ranges_that_nobody_reads_hold_no_more_than_their_places() {
    let unread_timeout = Duration::from_secs(3600);
    let options = EtcdOptions { max_large_ranges: 2, range_inline_keys: 100, unread_timeout, ..patient_options() };
    let live = TestServer::start_with(options, patient_limits()).await;
    fill(&live, 6000, 4000).await;
    let mut unread = Vec::new();
    for _ in 0..2 {
        let mut client = KvClient::new(live.another().await);
        unread.push(within(client.range_stream(all())).await.unwrap());
    }
    let mut client = MaintenanceClient::new(live.channel.clone());
    let snapshot = tokio::spawn(async move { client.snapshot(SnapshotRequest {}).await.map(drop) });
    assert_eq!(live.get("k000007").await.map(|value| value.len()), Some(4000));
    live.put("small", "", 0).await;
    assert!(!snapshot.is_finished(), "there is a place more than allowed");
    // The place is free as soon as the member notices that its client left.
    unread.pop();
    within(snapshot).await.unwrap().unwrap();
    live.stop().await;
}

/// More large responses than the connection has memory for wait unread. Small ones pass them, as a stream or as a range.
#[tokio::test]
async fn small_lists_pass_the_large_ones_of_their_connection() {
    let unread_timeout = Duration::from_secs(3600);
    let live = TestServer::start_with(EtcdOptions { unread_timeout, ..patient_options() }, patient_limits()).await;
    fill(&live, 4000, 3000).await;

    // The window of the connection exceeds those of all its streams, so only the member can hold a response back.
    let endpoint = Channel::from_shared(live.url.clone()).unwrap();
    let endpoint = endpoint.initial_stream_window_size(1 << 16).initial_connection_window_size(1 << 30);
    let mut client = KvClient::new(endpoint.connect().await.unwrap());
    let start = |_| {
        let mut client = client.clone();
        tokio::spawn(async move { client.range_stream(all()).await })
    };
    let unread: Vec<_> = (0..20).map(start).collect();
    let held = || live.member.handle().memory().uses().values().map(|used| used.bytes).sum::<usize>();
    eventually("the large lists fill the connection's memory", async || held() >= 20 << 20).await;

    for limit in [1, 10, 300] {
        let few = RangeRequest { limit, ..all() };
        let whole = within(client.range(few.clone())).await.unwrap().into_inner();
        let mut pieces = within(client.range_stream(few)).await.unwrap().into_inner();
        assert_eq!((whole.kvs.len(), whole.count, whole.more), (usize::try_from(limit).unwrap(), 4000, true));
        assert_eq!(within(pieces.message()).await.unwrap().unwrap().range_response, Some(whole));
        assert_eq!(within(pieces.message()).await.unwrap(), None);
    }
    unread.iter().for_each(tokio::task::JoinHandle::abort);
    drop((unread, client));
    live.stop().await;
}

/// These calls need no leader, so the wait for a place is the only one that can time out.
#[tokio::test]
async fn a_call_that_gets_no_place_in_time_is_told_the_limit() {
    let limits = node::Limits { request_timeout: Duration::from_millis(100), ..patient_limits() };
    let options = EtcdOptions { max_large_ranges: 0, range_inline_keys: 0, ..patient_options() };
    let live = TestServer::start_with(options, limits).await;
    within(live.member.handle().until_caught_up()).await;
    let one = RangeRequest { key: "a".into(), serializable: true, ..RangeRequest::default() };
    let began = tokio::time::Instant::now();
    let refused = [
        within(live.kv().range_stream(one.clone())).await.unwrap_err(),
        within(live.kv().range(one)).await.unwrap_err(),
        within(MaintenanceClient::new(live.channel.clone()).hash_kv(HashKvRequest { revision: 0 })).await.unwrap_err(),
    ];
    for status in refused {
        assert_eq!((status.code(), status.message()), (Code::ResourceExhausted, "etcdserver: too many requests"));
        assert_eq!(status.metadata().get("conclave-limit").unwrap(), "etcd.max_large_ranges = 0");
    }
    assert!(began.elapsed() >= Duration::from_secs(3), "each call waits for ten request timeouts");
    live.stop().await;
}

/// Whoever takes nothing of his answer for a while loses it as soon as others need its place, and is told that it is not whole.
#[tokio::test]
async fn an_answer_that_nobody_reads_gives_its_place_to_who_waits() {
    let unread_timeout = Duration::from_millis(100);
    let options = EtcdOptions { max_large_ranges: 2, range_inline_keys: 100, unread_timeout, ..patient_options() };
    let live = TestServer::start_with(options, patient_limits()).await;
    fill(&live, 6000, 4000).await;
    let mut unread = Vec::new();
    for _ in 0..2 {
        let mut client = KvClient::new(live.another().await);
        unread.push(within(client.range_stream(all())).await.unwrap().into_inner());
    }
    // A hash needs a place too, and has no pieces that a stall could leave unread.
    within(MaintenanceClient::new(live.channel.clone()).hash_kv(HashKvRequest { revision: 0 })).await.unwrap();
    let mut broken_off = 0;
    for mut answer in unread {
        let end = loop {
            match within(answer.message()).await {
                Ok(Some(_)) => {}
                Ok(None) => break Code::Ok,
                Err(status) => break status.code(),
            }
        };
        broken_off += usize::from(end == Code::ResourceExhausted);
    }
    assert!(broken_off > 0, "nobody was told that his answer is not whole");
    live.stop().await;
}

/// It takes the member many turns, and nobody sees anything of that.
#[tokio::test]
async fn very_many_keys_are_deleted_in_one_step_for_readers_and_watchers() {
    const KEYS: usize = 6_000;
    let limits = node::Limits { deleted_per_turn: 100, ..patient_limits() };
    let live = TestServer::start_with(EtcdOptions { max_deleted_keys: 1_000, ..patient_options() }, limits).await;
    fill(&live, KEYS, 10).await;
    let (requests, stream) = mpsc::channel(4);
    let request = WatchCreateRequest { key: "k".into(), range_end: "l".into(), ..WatchCreateRequest::default() };
    requests.send(WatchRequest { request_union: Some(RequestUnion::CreateRequest(request)) }).await.unwrap();
    let mut client = WatchClient::new(live.another().await).max_decoding_message_size(usize::MAX);
    let mut responses = client.watch(ReceiverStream::new(stream)).await.unwrap().into_inner();
    assert!(next(&mut responses).await.created);

    let mut kv = live.kv();
    let request = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), prev_kv: false };
    let mut deletion = std::pin::pin!(kv.delete_range(request));
    let mut counts = std::collections::BTreeSet::new();
    let deleted = loop {
        let mut reader = live.kv();
        tokio::select! {
            deleted = &mut deletion => break deleted.unwrap().into_inner(),
            count = reader.range(RangeRequest { count_only: true, ..all() }) => {
                counts.insert(count.unwrap().into_inner().count);
            }
        }
    };
    assert_eq!(deleted.deleted, i64::try_from(KEYS).unwrap());
    assert!(counts.iter().all(|count| [0, deleted.deleted].contains(count)), "half a step was read: {counts:?}");
    let told = next(&mut responses).await;
    assert_eq!(told.header.as_ref().unwrap().revision, deleted.header.unwrap().revision);
    assert_eq!(events(told).len(), KEYS);
    assert_eq!(live.put("after", "", 0).await, 63, "it was one revision");
    live.stop().await;
}

#[tokio::test]
async fn a_lease_with_very_many_keys_ends_step_by_step() {
    let live =
        TestServer::start_with(EtcdOptions { max_deleted_keys: 100, ..patient_options() }, patient_limits()).await;
    let lease = live.grant().await;
    for first in (0..450).step_by(50) {
        let success = (first..first + 50).map(|key| RequestOp {
            request: Some(request_op::Request::RequestPut(PutRequest {
                key: format!("k{key}").into(),
                lease,
                ..PutRequest::default()
            })),
        });
        within(live.kv().txn(TxnRequest { success: success.collect(), ..TxnRequest::default() })).await.unwrap();
    }
    let mut leases = LeaseClient::new(live.channel.clone());
    within(leases.lease_revoke(LeaseRevokeRequest { id: lease })).await.unwrap();
    // The answer comes with the end of the last keys: nothing is left of it, and its number is free again.
    let list = within(leases.lease_leases(LeaseLeasesRequest {})).await.unwrap().into_inner().leases;
    assert_eq!(list, []);
    let count = live.kv().range(RangeRequest { count_only: true, ..all() }).await.unwrap().into_inner().count;
    assert_eq!(count, 0);
    let again = within(leases.lease_grant(LeaseGrantRequest { ttl: 10, id: lease })).await.unwrap();
    assert_eq!(again.into_inner().id, lease);
    live.stop().await;
}

/// In gRPC's own words: the code of the member's reader would say that a revision is compacted.
#[tokio::test]
async fn a_message_that_is_too_long_is_refused_as_clients_know_it() {
    let live = TestServer::start().await;
    let large = PutRequest { key: "a".into(), value: vec![0; 3_000_000].into(), ..PutRequest::default() };
    let refused = within(live.kv().put(large)).await.unwrap_err();
    assert_eq!(refused.code(), Code::ResourceExhausted);
    assert_eq!(refused.message(), "grpc: received message larger than max (3000008 vs. 2097152)");
    live.stop().await;
}

/// All in one piece, as a program sends them that gives up everything that it has under way: none was begun yet.
#[tokio::test]
async fn many_calls_that_are_given_up_at_once_do_not_cost_the_connection() {
    const HEADERS: u8 = 1;
    const RESET: u8 = 3;
    const SETTINGS: u8 = 4;
    const PING: u8 = 6;
    const GO_AWAY: u8 = 7;
    let live = TestServer::start().await;
    let path = "/etcdserverpb.KV/Range";
    // POST, http, then path, authority and content type as plain text.
    let mut headers = vec![0x83, 0x86, 0x04, u8::try_from(path.len()).unwrap()];
    headers.extend([path.as_bytes(), &[0x01, 1], b"a", &[0x0f, 0x10, 16], b"application/grpc"].concat());
    let mut sent = [b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec(), frame(SETTINGS, 0, 0, &[])].concat();
    for call in 0..50 {
        sent.extend(frame(HEADERS, 4, 2 * call + 1, &headers));
        sent.extend(frame(RESET, 0, 2 * call + 1, &8_u32.to_be_bytes()));
    }
    sent.extend(frame(PING, 0, 0, b"are you?"));
    let mut connection = tokio::net::TcpStream::connect(live.url.trim_start_matches("http://")).await.unwrap();
    connection.write_all(&sent).await.unwrap();
    loop {
        let mut head = [0; 9];
        within(connection.read_exact(&mut head)).await.unwrap();
        let mut content = vec![0; u32::from_be_bytes([0, head[0], head[1], head[2]]) as usize];
        within(connection.read_exact(&mut content)).await.unwrap();
        assert_ne!(head[3], GO_AWAY, "the connection ends: {}", content.escape_ascii());
        if (head[3], head[4]) == (PING, 1) {
            assert_eq!(content, b"are you?");
            break;
        }
    }
    live.stop().await;
}

/// HTTP/2 makes clients wait for a free stream; the others of the connection are not disturbed, nor other connections.
#[tokio::test]
async fn a_connection_has_as_many_streams_as_allowed() {
    let options = EtcdOptions { max_streams_per_connection: 3, ..patient_options() };
    let live = TestServer::start_with(options, patient_limits()).await;
    live.put("a", "1", 0).await;
    let mut streams = Vec::new();
    for _ in 0..3 {
        let (requests, stream) = mpsc::channel(1);
        requests.send(create("a", 0)).await.unwrap();
        let mut client = WatchClient::new(live.channel.clone());
        let mut responses = within(client.watch(ReceiverStream::new(stream))).await.unwrap().into_inner();
        assert!(next(&mut responses).await.created);
        streams.push((requests, responses));
    }
    let get = RangeRequest { key: "a".into(), ..RangeRequest::default() };
    let mut waiting = tokio::spawn({
        let mut client = live.kv();
        let get = get.clone();
        async move { client.range(get).await }
    });
    // What others are answered and told meanwhile shows that it is not for want of time.
    let mut other = KvClient::new(live.another().await);
    for _ in 0..50 {
        within(other.put(PutRequest { key: "a".into(), ..PutRequest::default() })).await.unwrap();
        assert_eq!(events(next(&mut streams[0].1).await).len(), 1);
    }
    assert!(!waiting.is_finished(), "a stream more than allowed was served");
    streams.pop();
    let served = within(&mut waiting).await.unwrap().unwrap();
    assert_eq!(served.into_inner().count, 1);
    live.stop().await;
}

/// The connection of a range that is far from read to its end: a watch on it is told at once.
#[tokio::test]
async fn a_watch_is_not_starved_by_a_big_range_on_its_connection() {
    let live = TestServer::start().await;
    fill(&live, 6000, 4000).await;
    let (requests, stream) = mpsc::channel(1);
    requests.send(create("a", 0)).await.unwrap();
    let mut client = WatchClient::new(live.channel.clone());
    let mut responses = within(client.watch(ReceiverStream::new(stream))).await.unwrap().into_inner();
    assert!(next(&mut responses).await.created);
    let mut range = live.kv().max_decoding_message_size(usize::MAX).range_stream(all()).await.unwrap().into_inner();
    let mut writer = KvClient::new(live.another().await);
    let mut keys = 0;
    // One event for each piece that was read, while most of the range is still to come.
    for round in 0..10 {
        let piece = within(range.message()).await.unwrap().unwrap().range_response.unwrap();
        keys += piece.kvs.len();
        let put = PutRequest { key: "a".into(), value: format!("{round}").into(), ..PutRequest::default() };
        within(writer.put(put)).await.unwrap();
        let told = events(next(&mut responses).await);
        assert_eq!(told[0].kv.as_ref().unwrap().value, format!("{round}"));
    }
    assert!(keys < 6000, "the range had ended already, so nothing was shown");
    live.stop().await;
}

/// More than the member has room for: whoever comes too late is told so at once and by which limit, and what was taken in is
/// answered.
#[tokio::test]
async fn a_flood_is_told_too_many_requests_and_the_limit() {
    let limits = node::Limits { queue_items: 2, ..patient_limits() };
    let live = TestServer::start_with(patient_options(), limits).await;
    let mut written = 0;
    let mut refused = 0;
    let flood = async {
        while written == 0 || refused == 0 {
            let mut puts = tokio::task::JoinSet::new();
            for number in 0..200 {
                let mut client = live.kv();
                let put = PutRequest { key: format!("{number}").into(), ..PutRequest::default() };
                puts.spawn(async move { client.put(put).await });
            }
            while let Some(answered) = puts.join_next().await {
                match answered.unwrap() {
                    Ok(_) => written += 1,
                    Err(status) => {
                        assert_eq!(status.code(), Code::ResourceExhausted, "{status}");
                        assert_eq!(status.message(), "etcdserver: too many requests");
                        assert_eq!(status.metadata().get("conclave-limit").unwrap(), "limits.queue_items = 2");
                        refused += 1;
                    }
                }
            }
        }
    };
    within(flood).await;
    live.put("after", "", 0).await;
    live.stop().await;
}

#[tokio::test]
async fn beyond_the_quota_only_what_frees_space_is_taken() {
    const QUOTA: u64 = 1 << 20;
    let limits = node::Limits { quota_soft_bytes: QUOTA / 2, quota_hard_bytes: QUOTA, ..patient_limits() };
    let live = TestServer::start_with(patient_options(), limits).await;
    let put = |number: usize| PutRequest {
        key: format!("k{number:06}").into(),
        value: vec![b'v'; 10_000].into(),
        ..PutRequest::default()
    };
    let mut refused = None;
    for number in 0..200 {
        refused = within(live.kv().put(put(number))).await.err();
        if refused.is_some() {
            break;
        }
    }
    let refused = refused.expect("the quota refuses nothing");
    let told = (refused.code(), refused.message());
    assert_eq!(told, (Code::ResourceExhausted, "etcdserver: mvcc: database space exceeded"));
    assert_eq!(refused.metadata().get("conclave-limit").unwrap(), "quota.hard_bytes = 1048576");
    assert!(refused.metadata().get("conclave-bytes-by-protocol").unwrap().to_str().unwrap().contains(" 10"));
    let alarms =
        MaintenanceClient::new(live.channel.clone()).alarm(AlarmRequest::default()).await.unwrap().into_inner();
    assert_eq!(alarms.alarms.iter().map(AlarmMember::alarm).collect::<Vec<_>>(), [AlarmType::Nospace]);
    assert!(live.get("k000000").await.is_some());
    let delete = DeleteRangeRequest { key: "k".into(), range_end: "l".into(), ..DeleteRangeRequest::default() };
    within(live.kv().delete_range(delete)).await.unwrap();
    within(live.kv().put(put(0))).await.unwrap();
    live.stop().await;
}
