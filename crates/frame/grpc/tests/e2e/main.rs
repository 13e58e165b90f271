//! A small service on loopback, with `tonic` as its client. It answers unary calls, and pushes messages to the stream of a connection.

#![allow(clippy::unwrap_used, reason = "a test that finds the impossible should stop")]

use std::collections::BTreeMap;
use std::future::{Ready, ready};
use std::sync::atomic::Ordering;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use axum::body::Body;
use axum::http::{self, uri::PathAndQuery};
use bytes::Bytes;
use conclave_grpc::budget::{Account, Budget};
use conclave_grpc::unary::{self, Route, UnaryCall};
use conclave_grpc::{Handler, RequestHead, Settings, Traffic};
use frontend::{AcceptOptions, BoxFuture, Connection, Incoming};
use node::{Memory, ProtocolId};
use tokio::net::TcpListener;
use tokio::sync::{mpsc, watch};
use tokio::task::JoinHandle;
use tokio_stream::StreamExt as _;
use tokio_stream::wrappers::ReceiverStream;
use tonic::codegen::BoxStream;
use tonic::server::{StreamingService, UnaryService};
use tonic::transport::Channel;
use tonic::{Code, Request, Response, Status, Streaming};
use tonic_prost::ProstCodec;

/// Answers with the ID of the connection, and the path that served the call.
const IDENTIFY: &str = "/test.Test/Identify";

/// Echoes its requests, and sends the messages that are pushed to its connection.
const STREAM: &str = "/test.Test/Stream";

const PROTOCOL: ProtocolId = ProtocolId(7);
const MEMORY_BYTES: usize = 64 << 20;

/// The open streams, by the ID of their connection.
type Streams = Arc<Mutex<BTreeMap<u64, mpsc::Sender<String>>>>;

#[derive(Clone)]
struct TestHandler {
    id: u64,
    account: Arc<Account>,
    streams: Streams,
}

impl Handler for TestHandler {
    type Route = ();

    fn account(&self) -> &Arc<Account> {
        &self.account
    }

    fn call(&self, request: http::Request<Body>) -> BoxFuture<'static, http::Response<Body>> {
        let service = self.clone();
        let mut grpc = tonic::server::Grpc::new(ProstCodec::<String, String>::default());
        Box::pin(async move {
            match request.uri().path() {
                IDENTIFY => grpc.unary(service, request).await.map(Body::new),
                STREAM => grpc.streaming(service, request).await.map(Body::new),
                _ => Status::unimplemented("unknown method").into_http(),
            }
        })
    }

    fn route(&self, head: &RequestHead) -> Option<()> {
        (head.path == IDENTIFY).then_some(())
    }

    fn begin(&mut self, _: Arc<Route<()>>, message: Bytes) -> UnaryCall {
        let bytes = unary::decode::<String>(message).unwrap().len();
        let response = unary::encode(&format!("{} fast {bytes}", self.id)).unwrap();
        UnaryCall { future: Box::pin(ready(unary::Response::Message(response))), is_immediate: true }
    }
}

impl UnaryService<String> for TestHandler {
    type Response = String;
    type Future = Ready<Result<Response<String>, Status>>;

    fn call(&mut self, request: Request<String>) -> Self::Future {
        ready(Ok(Response::new(format!("{} service {}", self.id, request.get_ref().len()))))
    }
}

impl StreamingService<String> for TestHandler {
    type Response = String;
    type ResponseStream = BoxStream<String>;
    type Future = Ready<Result<Response<BoxStream<String>>, Status>>;

    fn call(&mut self, request: Request<Streaming<String>>) -> Self::Future {
        let (sender, pushed) = mpsc::channel(1);
        self.streams.lock().unwrap().insert(self.id, sender);
        let responses: BoxStream<String> = Box::pin(request.into_inner().merge(ReceiverStream::new(pushed).map(Ok)));
        ready(Ok(Response::new(responses)))
    }
}

struct TestServer {
    url: String,
    streams: Streams,
    traffic: Arc<Traffic>,
    /// The IDs of connections, as they close.
    closed: mpsc::UnboundedReceiver<u64>,
    stop: watch::Sender<bool>,
    task: JoinHandle<()>,
}

impl TestServer {
    async fn start() -> TestServer {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let hour = Duration::from_secs(3600);
        let settings = Settings {
            section: "test",
            max_streams_per_connection: 100,
            max_waiting_request_bytes: 2 << 20,
            receive_timeout: hour,
            idle_timeout: hour,
            kept_connections: None,
            unread_timeout: hour,
            keepalive_interval: hour,
            keepalive_timeout: hour,
            client_memory_bytes: MEMORY_BYTES,
            incomplete: Status::deadline_exceeded("incomplete"),
        };
        let memory = Memory::new(MEMORY_BYTES);
        let budget = Budget::new(&memory, MEMORY_BYTES, PROTOCOL, Status::resource_exhausted("no memory"));
        let (stop, stopped) = watch::channel(false);
        let (closing, closed) = mpsc::unbounded_channel();
        let streams = Streams::default();
        let traffic = Arc::<Traffic>::default();
        let open_streams = Arc::clone(&streams);
        let open = move |connection: &Connection| {
            let id = connection.id.0;
            let closed = connection.permit.closed();
            let closing = closing.clone();
            tokio::spawn(async move {
                closed.await;
                let _ = closing.send(id);
            });
            TestHandler {
                id,
                account: budget.account(memory.share(PROTOCOL), connection.client),
                streams: Arc::clone(&open_streams),
            }
        };
        let incoming = Incoming::new(vec![listener.into()], AcceptOptions::default());
        let task = tokio::spawn(conclave_grpc::serve(incoming, settings, Arc::clone(&traffic), stopped, open));
        TestServer { url, streams, traffic, closed, stop, task }
    }

    async fn connect(&self) -> Client {
        Client(tonic::client::Grpc::new(Channel::from_shared(self.url.clone()).unwrap().connect().await.unwrap()))
    }

    fn stream_of(&self, id: u64) -> mpsc::Sender<String> {
        self.streams.lock().unwrap()[&id].clone()
    }
}

struct Client(tonic::client::Grpc<Channel>);

impl Client {
    async fn call(&mut self, path: &'static str, message: String) -> Result<String, Status> {
        self.0.ready().await.unwrap();
        let response = self.0.unary(Request::new(message), PathAndQuery::from_static(path), ProstCodec::default());
        Ok(within(response).await?.into_inner())
    }

    async fn id(&mut self) -> u64 {
        self.call(IDENTIFY, String::new()).await.unwrap().split(' ').next().unwrap().parse().unwrap()
    }

    async fn stream(&mut self) -> (mpsc::Sender<String>, Streaming<String>) {
        self.0.ready().await.unwrap();
        let (sender, requests) = mpsc::channel(1);
        let requests = Request::new(ReceiverStream::new(requests));
        let path = PathAndQuery::from_static(STREAM);
        (sender, within(self.0.streaming(requests, path, ProstCodec::default())).await.unwrap().into_inner())
    }
}

async fn within<T>(work: impl Future<Output = T>) -> T {
    tokio::time::timeout(Duration::from_secs(180), work).await.expect("this takes milliseconds")
}

#[tokio::test]
async fn small_unary_calls_take_the_fast_path_and_all_others_reach_the_service() {
    let server = TestServer::start().await;
    let mut client = server.connect().await;
    let id = client.id().await;
    for (bytes, path) in [(10, "fast"), (10, "fast"), (500_000, "service"), (20, "fast")] {
        assert_eq!(client.call(IDENTIFY, "x".repeat(bytes)).await.unwrap(), format!("{id} {path} {bytes}"));
    }
    assert_eq!(client.call("/test.Test/Other", String::new()).await.unwrap_err().code(), Code::Unimplemented);
    assert!(server.traffic.received_bytes.load(Ordering::Relaxed) > 500_000);
}

#[tokio::test]
async fn a_stream_belongs_to_the_connection_of_its_unary_calls_until_that_closes() {
    let mut server = TestServer::start().await;
    let mut first = server.connect().await;
    let mut second = server.connect().await;
    let ids = [first.id().await, second.id().await];
    assert_ne!(ids[0], ids[1]);
    let mut streams = [first.stream().await, second.stream().await];
    for (id, (requests, responses)) in ids.into_iter().zip(&mut streams) {
        server.stream_of(id).send(format!("pushed to {id}")).await.unwrap();
        assert_eq!(within(responses.message()).await.unwrap(), Some(format!("pushed to {id}")));
        requests.send("echo".to_owned()).await.unwrap();
        assert_eq!(within(responses.message()).await.unwrap().as_deref(), Some("echo"));
    }

    let [first_stream, _second_stream] = streams;
    drop((first, first_stream));
    assert_eq!(within(server.closed.recv()).await, Some(ids[0]));
    within(server.stream_of(ids[0]).closed()).await;
    assert_eq!(second.id().await, ids[1], "the other connection is still open");

    // A shutdown also closes a connection whose stream never ends.
    server.stop.send(true).unwrap();
    within(server.task).await.unwrap();
    assert_eq!(within(server.closed.recv()).await, Some(ids[1]));
}

#[tokio::test]
async fn a_call_of_a_web_page_is_refused_on_both_paths() {
    let server = TestServer::start().await;
    let mut client = server.connect().await;
    for bytes in [10, 500_000] {
        let mut request = Request::new("x".repeat(bytes));
        request.metadata_mut().insert("origin", "http://intranet.example".parse().unwrap());
        client.0.ready().await.unwrap();
        let call = client.0.unary::<_, String, _>(request, PathAndQuery::from_static(IDENTIFY), ProstCodec::default());
        assert!(within(call).await.is_err(), "{bytes} bytes");
        client.id().await;
    }
}
