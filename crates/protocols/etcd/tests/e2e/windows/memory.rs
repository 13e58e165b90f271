//! The memory of clients: what they send half, what they do not read, and what is too much at once.

use tokio::task::JoinSet;

use super::*;

/// The budget of these tests, and the share of one connection.
const BUDGET: usize = 16 << 20;
const SHARE: usize = BUDGET / 8;

const PUT: &str = "/etcdserverpb.KV/Put";

async fn start_small(options: EtcdOptions) -> TestServer {
    TestServer::start_with(options, node::Limits { client_memory_bytes: BUDGET, ..patient_limits() }).await
}

/// No deadline ends a call within a test.
fn unhurried() -> EtcdOptions {
    EtcdOptions { unread_timeout: 10 * WAIT_TIMEOUT, ..patient_options() }
}

fn used(live: &TestServer) -> node::MemoryUse {
    live.member.handle().memory().uses()[&conclave_etcd::PROTOCOL]
}

fn put(key: &str, bytes: usize) -> PutRequest {
    PutRequest { key: key.to_owned().into(), value: vec![0; bytes].into(), ..PutRequest::default() }
}

fn get(key: &'static str) -> RangeRequest {
    RangeRequest { key: key.into(), ..RangeRequest::default() }
}

impl Client {
    /// Renews a lease on a new stream, and waits for the answer.
    async fn keep_alive(&mut self, id: i64) {
        let stream = self.open("/etcdserverpb.Lease/LeaseKeepAlive").await;
        self.send(stream, END_STREAM, &framed(&LeaseKeepAliveRequest { id })).await;
        while !self.succeeded.contains(&stream) {
            self.hear().await;
        }
    }

    /// Asks so often for the key `large`, and gives the answers no window.
    async fn ask_without_reading(&mut self, count: usize) {
        self.write(SETTINGS, 0, 0, &[0, 4, 0, 0, 1, 0]).await;
        for _ in 0..count {
            let stream = self.open("/etcdserverpb.KV/Range").await;
            self.send(stream, END_STREAM, &framed(&RangeRequest { serializable: true, ..get("large") })).await;
        }
        self.settle().await;
    }
}

#[tokio::test]
async fn half_sent_requests_hold_one_share_and_a_keep_alive_passes_them() {
    let live = start_small(unhurried()).await;
    let lease = live.grant().await;
    let mut client = Client::connect(&live).await;
    let request = framed(&put("k", 300_000));
    let mut left = BTreeMap::new();
    for _ in 0..100 {
        left.insert(client.open(PUT).await, &request[..request.len() - 1]);
    }
    let mut sent = 0;
    loop {
        let before = sent;
        for (stream, rest) in &mut left {
            let length = client.window(*stream).min(rest.len()).min(16_384);
            if length > 0 {
                client.send(*stream, 0, rest.split_off(..length).unwrap()).await;
                sent += length;
            }
        }
        client.settle().await;
        if sent == before {
            break;
        }
    }
    assert!(sent < 2 * SHARE, "the member took {sent} bytes");
    assert!((SHARE / 2..3 * SHARE).contains(&used(&live).bytes), "{:?}", used(&live));
    client.keep_alive(lease).await;
    within(live.kv().put(put("another connection", 300_000))).await.unwrap();
    drop(client);
    eventually("the memory is released", async || used(&live).bytes == 0).await;
    live.stop().await;
}

#[tokio::test]
async fn many_large_calls_at_once_wait_for_memory_and_all_succeed() {
    let live = start_small(unhurried()).await;
    within(live.kv().put(put("large", 200_000))).await.unwrap();
    let mut calls = JoinSet::new();
    for _ in 0..40 {
        let [mut putting, mut getting, mut replacing] = [(); 3].map(|()| live.kv());
        calls.spawn(async move { putting.put(put("large", 200_000)).await.map(|_| 200_000) });
        calls.spawn(async move { getting.range(get("large")).await.map(|got| got.get_ref().kvs[0].value.len()) });
        calls.spawn(async move {
            let replaced = replacing.put(PutRequest { prev_kv: true, ..put("large", 200_000) }).await?;
            Ok(replaced.into_inner().prev_kv.unwrap().value.len())
        });
    }
    for answer in within(calls.join_all()).await {
        assert_eq!(answer.unwrap(), 200_000);
    }
    assert!(used(&live).waits > 0);
    eventually("the memory is released", async || used(&live).bytes == 0).await;
    live.stop().await;
}

#[tokio::test]
async fn answers_that_are_not_read_hold_one_share_and_a_keep_alive_passes_them() {
    let live = start_small(unhurried()).await;
    within(live.kv().put(put("large", 200_000))).await.unwrap();
    let lease = live.grant().await;
    let mut client = Client::connect(&live).await;
    client.ask_without_reading(100).await;
    client.keep_alive(lease).await;
    assert!((SHARE / 2..SHARE + SHARE / 4).contains(&used(&live).bytes), "{:?}", used(&live));
    assert!(client.answered.len() <= 1 + SHARE / 200_000, "{} answers were encoded", client.answered.len());
    assert_eq!(live.get("large").await.unwrap().len(), 200_000);
    drop(client);
    live.stop().await;
}

#[tokio::test]
async fn clients_that_do_not_read_lose_their_answers_when_others_wait_for_memory() {
    let options = EtcdOptions { unread_timeout: Duration::from_millis(100), ..patient_options() };
    let live = start_small(options).await;
    within(live.kv().put(put("large", 30_000))).await.unwrap();
    let mut clients = Vec::new();
    for _ in 0..6 {
        let mut client = Client::connect(&live).await;
        client.ask_without_reading(60).await;
        clients.push(client);
    }
    // Together they asked for more than there is, so this one gets only what one of them loses.
    assert_eq!(within(live.get("large")).await.unwrap().len(), 30_000);
    let mut reasons = BTreeSet::new();
    for client in &mut clients {
        client.settle().await;
        reasons.extend(client.resets.values().copied());
    }
    assert_eq!(reasons, BTreeSet::from([ENHANCE_YOUR_CALM]));
    drop(clients);
    live.stop().await;
}

#[tokio::test]
async fn half_sent_requests_lose_their_memory_when_others_wait_for_it() {
    let unread_timeout = Duration::from_millis(100);
    let live = start_small(EtcdOptions { unread_timeout, ..unhurried() }).await;
    within(live.kv().put(put("large", 30_000))).await.unwrap();
    let begun = &framed(&put("k", 500_000))[..100];
    let mut clients = Vec::new();
    for _ in 0..12 {
        let mut client = Client::connect(&live).await;
        let stream = client.open(PUT).await;
        client.send(stream, 0, begun).await;
        client.settle().await;
        clients.push(client);
    }
    // Its answer needs memory. Its request needs none, so no stall can make it look half-sent.
    assert_eq!(within(live.get("large")).await.unwrap().len(), 30_000);
    drop(clients);
    live.stop().await;
}

#[tokio::test]
async fn streams_beyond_the_memory_are_refused_but_not_a_keep_alive_or_another_connection() {
    let live = start_small(unhurried()).await;
    let lease = live.grant().await;
    let mut client = Client::connect(&live).await;
    for _ in 0..3000 {
        client.open(PUT).await;
    }
    client.settle().await;
    assert!((500..2000).contains(&client.answered.len()), "{} were refused", client.answered.len());
    assert!(used(&live).bytes <= BUDGET / 4 + BUDGET / 256, "{:?}", used(&live));
    client.keep_alive(lease).await;
    live.put("another connection", "", 0).await;
    drop(client);
    live.stop().await;
}

#[tokio::test]
async fn a_connection_that_leaks_streams_is_refused_and_shown_while_calls_go_on() {
    const WATCH: &str = "/etcdserverpb.Watch/Watch";
    let limits = node::Limits { client_memory_bytes: 4 * BUDGET, ..patient_limits() };
    let live = TestServer::start_with(unhurried(), limits).await;
    let streams = || {
        let mut page = frontend::view::Page::new(Vec::new(), 10);
        live.view.clients(&mut page);
        let fields = page.items().iter().map(|client| serde_json::to_value(client).unwrap()["fields"].clone());
        let large = fields.filter(|fields| fields["held_bytes"].as_u64().unwrap() > 1 << 20);
        large.map(|fields| fields["streams"].as_u64().unwrap()).collect::<Vec<_>>()
    };
    let mut modest = Client::connect(&live).await;
    let mut leaking = Client::connect(&live).await;
    for (client, batches) in [(&mut modest, 2), (&mut leaking, 25)] {
        for _ in 0..batches {
            for _ in 0..100 {
                client.open(WATCH).await;
            }
            client.settle().await;
        }
    }
    leaking.put(1, 10).await;
    modest.put(1, 10).await;
    modest.open(WATCH).await;
    eventually("the streams are counted", async || matches!(streams()[..], [201, 1000..2500])).await;
    let problem = live.view.summary().problems.remove(0);
    assert_eq!((problem.kind.as_str(), problem.count), ("stream_memory", 1));
    drop(leaking);
    eventually("the problem ends", async || live.view.summary().problems.is_empty()).await;
    drop(modest);
    live.stop().await;
}

#[tokio::test]
async fn watches_beyond_the_memory_are_refused_with_the_limit() {
    let live = start_small(unhurried()).await;
    let request = WatchCreateRequest { key: vec![b'k'; 100_000].into(), ..WatchCreateRequest::default() };
    let request = WatchRequest { request_union: Some(RequestUnion::CreateRequest(request)) };
    let mut client = WatchClient::new(live.channel.clone());
    let mut responses = within(client.watch(tokio_stream::iter(vec![request; 30]))).await.unwrap().into_inner();
    let mut reasons = Vec::new();
    for _ in 0..30 {
        reasons.push(next(&mut responses).await.cancel_reason);
    }
    assert!(reasons[10].is_empty() && reasons[29].contains("limits.client_memory_bytes"), "{reasons:?}");
    live.stop().await;
}

/// A stall before the first byte closes the connection too, so each case ends by its answer or by that.
#[tokio::test]
async fn silent_connections_and_half_sent_requests_end_at_their_deadline() {
    let live = start_small(EtcdOptions { receive_timeout: Duration::from_millis(100), ..patient_options() }).await;
    let preface = [&b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"[..], &frame(SETTINGS, 0, 0, &[])].concat();
    let opened = |path: &str| [preface.clone(), frame(HEADERS, END_HEADERS, 1, &block(path))].concat();
    let begun = |path: &str| [opened(path), frame(DATA, 0, 1, &framed(&put("k", 9000))[..100])].concat();
    let post = |path: &str| format!("POST {path} HTTP/1.1\r\nhost: a\r\ncontent-length: 9000\r\n\r\n{{").into_bytes();
    let cases = [
        b"PRI".to_vec(),
        preface.clone(),
        opened(PUT),
        begun(PUT),
        begun("/etcdserverpb.Watch/Watch"),
        [opened("/etcdserverpb.Watch/Watch"), frame(HEADERS, 0, 3, b"\x83")].concat(),
        [opened("/etcdserverpb.Watch/Watch"), vec![0, 0]].concat(),
        b"POST /v3/kv/put HTT".to_vec(),
        post("/v3/kv/put"),
        post("/v3/watch"),
        post(PUT),
    ];
    let mut ends = JoinSet::new();
    for sent in cases {
        let mut socket = TcpStream::connect(live.url.strip_prefix("http://").unwrap()).await.unwrap();
        ends.spawn(async move {
            let mut heard = Vec::new();
            let named = b"etcd.receive_timeout";
            let mut is_open = socket.write_all(&sent).await.is_ok();
            while is_open && !heard.windows(named.len()).any(|text| text == named) {
                is_open = socket.read_buf(&mut heard).await.is_ok_and(|read| read > 0);
            }
        });
    }
    within(ends.join_all()).await;
    eventually("the memory is released", async || used(&live).bytes == 0).await;
    live.stop().await;
}

#[tokio::test]
async fn a_transaction_of_very_many_operations_is_refused_before_it_is_decoded() {
    let live = start_small(unhurried()).await;
    // The decoder would fail at the last byte, with another text.
    let message = [&[0x12, 0].repeat(70_000)[..], &[0xff]].concat();
    let request = [&[0][..], &u32::try_from(message.len()).unwrap().to_be_bytes(), &message].concat();
    let head = "POST /etcdserverpb.KV/Txn HTTP/1.1\r\nhost: a\r\nconnection: close\r\ncontent-length";
    let mut socket = TcpStream::connect(live.url.strip_prefix("http://").unwrap()).await.unwrap();
    socket.write_all(&[format!("{head}: {}\r\n\r\n", request.len()).as_bytes(), &request].concat()).await.unwrap();
    let mut answer = String::new();
    within(socket.read_to_string(&mut answer)).await.unwrap();
    assert!(answer.contains("too%20many%20operations"), "{answer}");
    live.stop().await;
}

#[tokio::test]
async fn a_reply_that_is_larger_than_its_estimate_comes_whole_and_is_applied_once() {
    let live = start_small(unhurried()).await;
    live.put("a", "small", 0).await;
    within(live.kv().put(put("b", 300_000))).await.unwrap();
    let deletion = DeleteRangeRequest { key: "a".into(), range_end: "c".into(), prev_kv: true };
    let deleted = within(live.kv().delete_range(deletion)).await.unwrap().into_inner();
    assert_eq!((deleted.deleted, deleted.prev_kvs[1].value.len(), deleted.header.unwrap().revision), (2, 300_000, 4));
    live.stop().await;
}

#[tokio::test]
async fn connections_of_http_1_beyond_the_memory_are_refused_and_grpc_goes_on() {
    let live =
        TestServer::start_with(unhurried(), node::Limits { client_memory_bytes: 1 << 20, ..patient_limits() }).await;
    let mut sockets = Vec::new();
    let mut statuses = Vec::new();
    for _ in 0..33 {
        let mut socket = TcpStream::connect(live.url.strip_prefix("http://").unwrap()).await.unwrap();
        socket.write_all(b"GET /version HTTP/1.1\r\nhost: a\r\n\r\n").await.unwrap();
        let mut status = [0; 12];
        within(socket.read_exact(&mut status)).await.unwrap();
        statuses.push(status);
        sockets.push(socket);
    }
    assert_eq!(statuses, [vec![*b"HTTP/1.1 200"; 32], vec![*b"HTTP/1.1 503"]].concat());
    within(KvClient::new(live.another().await).put(put("k", 1))).await.unwrap();
    drop(sockets);
    live.stop().await;
}

#[tokio::test]
async fn short_memory_closes_a_connection_whose_watch_is_not_read() {
    let limits = node::Limits { memory_bytes: Some(1 << 20), ..patient_limits() };
    let live = TestServer::start_with(unhurried(), limits).await;
    let revision = live.kv().put(put("large", 200_000)).await.unwrap().into_inner().header.unwrap().revision;
    // The connection takes the first event whole, so only further ones wait in the stream.
    for _ in 0..3 {
        live.kv().put(put("large", 200_000)).await.unwrap();
    }
    let mut client = Client::connect(&live).await;
    client.block_watch_stream(revision).await;
    let write = async { while live.kv().put(put("other", 0)).await.is_ok() {} };
    let closed = async { while client.socket.read_u8().await.is_ok() {} };
    tokio::select! {
        () = write => panic!("a write is refused"),
        () = within(closed) => {}
    }
    live.stop().await;
}

#[tokio::test]
async fn short_memory_ends_a_keep_alive_stream_that_is_not_read() {
    let limits = node::Limits { memory_bytes: Some(1 << 20), ..patient_limits() };
    let live = TestServer::start_with(unhurried(), limits).await;
    let renewals = framed(&LeaseKeepAliveRequest { id: live.grant().await }).repeat(250);
    let mut client = Client::connect(&live).await;
    let stream = client.open("/etcdserverpb.Lease/LeaseKeepAlive").await;

    // The responses fill the stream's window in one of the first rounds.
    for _ in 0..20 {
        let old = std::sync::Arc::downgrade(&live.member.handle().view());
        client.send(stream, 0, &renewals).await;
        client.settle().await;
        let is_released = async || {
            live.kv().put(put("other", 50_000)).await.unwrap();
            old.strong_count() == 0
        };
        test_kit::eventually("the release of the old state", is_released).await;
    }
    drop(client);
    live.stop().await;
}
