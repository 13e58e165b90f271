//! A member that knows no leader, as clients meet it: who waits, for how long, and what is said then.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tonic::{Request, Status};

use super::*;

/// Two members, neither of which leads without the other. The first serves clients.
struct Pair {
    address: String,
    first: Member,
    second: test_kit::Plan,
}

impl Pair {
    /// Starts the first alone.
    async fn begin(options: EtcdOptions, limits: node::Limits) -> Pair {
        let mut plans = cluster(2, &patient_options()).limits(limits).quick_elections().plans;
        let mut first = plans[0].start().await;
        let (address, _) = serve_on(&mut first, options).await;
        Pair { address, first, second: plans.remove(1) }
    }

    async fn connect(&self) -> Channel {
        Channel::from_shared(format!("http://{}", self.address)).unwrap().connect().await.unwrap()
    }

    /// What the port answers to text.
    async fn ask(&self, request: &[u8]) -> String {
        let mut stream = TcpStream::connect(&self.address).await.unwrap();
        stream.write_all(request).await.unwrap();
        let mut answer = String::new();
        within(stream.read_to_string(&mut answer)).await.unwrap();
        answer
    }

    async fn metrics(&self) -> String {
        self.ask(b"GET /metrics HTTP/1.0\r\nHost: a\r\n\r\n").await
    }

    /// Waits until a line of the metrics is there.
    async fn counted(&self, line: &str) {
        eventually(line, async || self.metrics().await.lines().any(|found| found == line)).await;
    }

    async fn watches_begun(&self, count: usize) {
        let labels = "grpc_method=\"Watch\",grpc_service=\"etcdserverpb.Watch\",grpc_type=\"bidi_stream\"";
        self.counted(&format!("grpc_server_started_total{{{labels}}} {count}")).await;
    }
}

/// Opens a watch and waits for the first answer.
async fn open_watch(channel: Channel, insists: bool) -> Result<WatchResponse, Status> {
    let requests = tokio_stream::StreamExt::chain(tokio_stream::once(create("a", 0)), tokio_stream::pending());
    let mut request = Request::new(requests);
    if insists {
        request.metadata_mut().insert("hasleader", "true".parse().unwrap());
    }
    let mut responses = WatchClient::new(channel).watch(request).await?.into_inner();
    Ok(responses.message().await?.expect("the stream is open"))
}

/// A stall of the machine can end the first term before a write is committed. That write has waited for a leader too.
fn assert_reached_a_leader<T>(answer: Result<T, Status>) {
    if let Err(status) = answer {
        assert!(
            ["leader changed", "previous leader failure"].iter().any(|text| status.message().ends_with(text)),
            "{status}"
        );
    }
}

#[tokio::test]
async fn what_comes_before_the_first_leader_waits_for_it() {
    let pair =
        Pair::begin(EtcdOptions { leaderless_grace: Duration::ZERO, ..patient_options() }, patient_limits()).await;
    let channel = pair.connect().await;
    let watches = [true, false].map(|insists| tokio::spawn(open_watch(channel.clone(), insists)));
    let put = PutRequest { key: "a".into(), ..PutRequest::default() };
    let mut kv = KvClient::new(channel.clone());
    let written = tokio::spawn(async move { kv.put(put).await });
    let mut leases = LeaseClient::new(channel);
    let granted = tokio::spawn(async move { leases.lease_grant(LeaseGrantRequest { ttl: 60, id: 0 }).await });
    pair.watches_begun(2).await;
    assert!(!watches.iter().any(tokio::task::JoinHandle::is_finished));
    let second = pair.second.start().await;
    for watch in watches {
        assert!(within(watch).await.unwrap().unwrap().created);
    }
    assert_reached_a_leader(within(written).await.unwrap());
    assert_reached_a_leader(within(granted).await.unwrap());
    pair.first.stop().await;
    second.stop().await;
}

#[tokio::test]
async fn clients_that_come_during_an_election_wait_for_its_end() {
    let pair = Pair::begin(EtcdOptions { leaderless_grace: WAIT_TIMEOUT, ..patient_options() }, patient_limits()).await;
    let second = pair.second.start().await;
    pair.first.until_ready().await;
    let channel = pair.connect().await;
    assert!(within(open_watch(channel.clone(), true)).await.unwrap().created);
    second.stop().await;
    pair.first.until_alone().await;
    let watches: Vec<_> = (0..30).map(|_| tokio::spawn(open_watch(channel.clone(), true))).collect();
    pair.watches_begun(31).await;
    let second = pair.second.start().await;
    for watch in watches {
        assert!(within(watch).await.unwrap().unwrap().created);
    }
    pair.first.stop().await;
    second.stop().await;
}

#[tokio::test]
async fn a_watch_that_waited_in_vain_for_the_first_leader_is_refused() {
    let limits = node::Limits { request_timeout: Duration::from_millis(100), ..patient_limits() };
    let pair = Pair::begin(patient_options(), limits).await;
    let channel = pair.connect().await;
    for insists in [true, false] {
        let refused = within(open_watch(channel.clone(), insists)).await.unwrap_err();
        assert_eq!((refused.code(), refused.message()), (Code::Unavailable, "etcdserver: no leader"));
    }
    pair.first.stop().await;
}

/// Its state is empty until a leader has told it which entries are committed.
#[tokio::test]
async fn a_member_that_has_not_caught_up_refuses_status() {
    let limits = node::Limits { request_timeout: Duration::from_millis(100), ..patient_limits() };
    let pair = Pair::begin(patient_options(), limits).await;
    let refused = within(MaintenanceClient::new(pair.connect().await).status(StatusRequest {})).await.unwrap_err();
    assert_eq!((refused.code(), refused.message()), (Code::Unavailable, "etcdserver: no leader"));
    pair.first.stop().await;
}

#[tokio::test]
async fn a_call_that_takes_longer_than_its_client_allows_is_late_and_not_cancelled() {
    let pair = Pair::begin(patient_options(), patient_limits()).await;
    let second = pair.second.start().await;
    within(pair.first.handle().until_caught_up()).await;
    second.stop().await;
    pair.first.until_alone().await;
    assert!(within(open_watch(pair.connect().await, false)).await.unwrap().created, "a watch needs no leader");
    let put = PutRequest { key: "a".into(), ..PutRequest::default() }.encode_to_vec();
    let length = u8::try_from(put.len()).unwrap();
    let head =
        "POST /etcdserverpb.KV/Put HTTP/1.1\r\nhost: a\r\nconnection: close\r\ncontent-type: application/grpc\r\n";
    let head = format!("{head}grpc-timeout: 100m\r\ncontent-length: {}\r\n\r\n", 5 + length);
    let request = [head.as_bytes(), &[0, 0, 0, 0, length], &put].concat();
    // There is no clock at this end that could be first.
    let answer = pair.ask(&request).await;
    assert!(answer.contains("grpc-status: 4\r\n"), "{answer}");
    let labels = "grpc_method=\"Put\",grpc_service=\"etcdserverpb.KV\",grpc_type=\"unary\"";
    pair.counted(&format!("grpc_server_handled_total{{grpc_code=\"DeadlineExceeded\",{labels}}} 1")).await;
    pair.counted(&format!("grpc_server_handled_total{{grpc_code=\"Canceled\",{labels}}} 0")).await;
    pair.counted(&format!("grpc_server_msg_received_total{{{labels}}} 1")).await;
    pair.first.stop().await;
}

/// No layer below the services has a timer of its own, which would call the end a cancellation.
#[tokio::test]
async fn a_late_call_of_the_gateway_is_not_cancelled_by_the_transport() {
    let pair = Pair::begin(patient_options(), patient_limits()).await;
    let head = "POST /v3/kv/put HTTP/1.1\r\nhost: a\r\nconnection: close\r\ngrpc-timeout: 1m\r\ncontent-length: 14";
    let answer = pair.ask(format!("{head}\r\n\r\n{}", r#"{"key":"YQ=="}"#).as_bytes()).await;
    assert!(answer.starts_with("HTTP/1.1 504") && answer.contains("context deadline exceeded"), "{answer}");
    pair.first.stop().await;
}
