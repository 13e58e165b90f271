//! The flow control of HTTP/2, with a client that sends nothing at all without a window: not even the empty frame that ends a request.

mod memory;

use std::collections::BTreeSet;

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::*;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const WINDOW_UPDATE: u8 = 8;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;
const ENHANCE_YOUR_CALM: u32 = 11;

/// It never gives a stream more than its first window, so a watch stream stays unread.
struct Client {
    socket: TcpStream,
    /// What may be sent beyond `first_window`, by stream. The window of the connection stands at 0.
    credits: BTreeMap<u32, isize>,
    first_window: isize,
    /// The streams whose answer has begun.
    answered: BTreeSet<u32>,
    /// The streams that ended with the status OK.
    succeeded: BTreeSet<u32>,
    resets: BTreeMap<u32, u32>,
    newest: u32,
}

impl Client {
    async fn connect(live: &TestServer) -> Client {
        let mut socket = TcpStream::connect(live.url.strip_prefix("http://").unwrap()).await.unwrap();
        socket.set_nodelay(true).unwrap();
        socket.write_all(b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n").await.unwrap();
        let credits = BTreeMap::from([(0, 65_535)]);
        let none = BTreeSet::new();
        let mut client = Client {
            socket,
            credits,
            first_window: 65_535,
            answered: none.clone(),
            succeeded: none,
            resets: BTreeMap::new(),
            newest: 0,
        };
        client.write(SETTINGS, 0, 0, &[]).await;
        client.write(WINDOW_UPDATE, 0, 0, &(1_u32 << 30).to_be_bytes()).await;
        client.settle().await;
        client
    }

    async fn write(&mut self, kind: u8, flags: u8, stream: u32, content: &[u8]) {
        self.socket.write_all(&frame(kind, flags, stream, content)).await.unwrap();
    }

    /// What may be sent on a stream now.
    fn window(&self, stream: u32) -> usize {
        usize::try_from(self.credits[&0].min(self.first_window + self.credits[&stream])).unwrap_or(0)
    }

    /// Reads one frame, and returns its kind.
    async fn hear(&mut self) -> u8 {
        let head = within(self.socket.read_u32()).await.unwrap();
        let _flags = self.socket.read_u8().await.unwrap();
        let stream = self.socket.read_u32().await.unwrap();
        let kind = head.to_be_bytes()[3];
        let mut content = vec![0; head as usize >> 8];
        self.socket.read_exact(&mut content).await.unwrap();
        let number = || u32::from_be_bytes(content[..].try_into().unwrap());
        self.answered.extend((kind == HEADERS).then_some(stream));
        match kind {
            WINDOW_UPDATE => *self.credits.get_mut(&stream).unwrap() += isize::try_from(number()).unwrap(),
            SETTINGS => {
                for window in content.chunks(6).filter_map(|setting| setting.strip_prefix(&[0, 4])) {
                    self.first_window = isize::try_from(u32::from_be_bytes(window.try_into().unwrap())).unwrap();
                }
            }
            RESET => self.resets.extend([(stream, number())]),
            HEADERS if content.ends_with(b"grpc-status\x010") => self.succeeded.extend([stream]),
            _ => {}
        }
        kind
    }

    /// Waits until the server has read all that was sent.
    async fn settle(&mut self) {
        self.write(PING, 0, 0, &[0; 8]).await;
        while self.hear().await != PING {}
    }

    async fn open(&mut self, path: &str) -> u32 {
        let stream = (self.newest + 1) | 1;
        self.write(HEADERS, END_HEADERS, stream, &block(path)).await;
        self.credits.insert(stream, 0);
        self.newest = stream;
        stream
    }

    /// Sends one frame, as soon as there are windows for it.
    async fn send(&mut self, stream: u32, flags: u8, content: &[u8]) {
        while self.window(stream) < content.len().max(1) {
            self.hear().await;
        }
        for window in [0, stream] {
            *self.credits.get_mut(&window).unwrap() -= content.len().cast_signed();
        }
        self.write(DATA, flags, stream, content).await;
    }

    /// Sends the messages of all puts, then their ends, and waits for their answers.
    async fn put(&mut self, count: usize, bytes: usize) {
        let mut streams = BTreeSet::new();
        for key in 0..count {
            let stream = self.open("/etcdserverpb.KV/Put").await;
            let put =
                PutRequest { key: format!("k{key}").into(), value: vec![0; bytes].into(), ..PutRequest::default() };
            let request = framed(&put);
            let mut rest = &request[..];
            while !rest.is_empty() {
                let length = self.window(stream).clamp(1, rest.len());
                self.send(stream, 0, rest.split_off(..length).unwrap()).await;
            }
            streams.insert(stream);
        }
        for stream in &streams {
            self.send(*stream, END_STREAM, &[]).await;
        }
        while !streams.is_subset(&self.succeeded) {
            self.hear().await;
            assert!(self.resets.keys().all(|stream| !streams.contains(stream)), "a put is reset: {:?}", self.resets);
        }
    }

    /// Opens a stream with a watch of the key `large`, whose event does not fit the window. Then it creates watches until its
    /// window is nearly used up, or the server resets the stream.
    async fn block_watch_stream(&mut self, revision: i64) -> u32 {
        let create = |key: Vec<u8>, start_revision| {
            let request = WatchCreateRequest { key: key.into(), start_revision, ..WatchCreateRequest::default() };
            framed(&WatchRequest { request_union: Some(RequestUnion::CreateRequest(request)) })
        };
        let stream = self.open("/etcdserverpb.Watch/Watch").await;
        self.send(stream, 0, &create(b"large".to_vec(), revision)).await;
        // The second one has a part of the event.
        for _ in 0..2 {
            while self.hear().await != DATA {}
        }
        let request = create(vec![b'k'; 4000], 0);
        while self.first_window + self.credits[&stream] >= 70_000 && !self.resets.contains_key(&stream) {
            self.send(stream, 0, &request).await;
        }
        self.settle().await;
        stream
    }
}

/// The head of a call.
fn block(path: &str) -> Vec<u8> {
    let path = [&[4, u8::try_from(path.len()).unwrap()], path.as_bytes()].concat();
    [b"\x83\x86", &path[..], b"\x0f\x10\x10application/grpc"].concat()
}

/// A message as gRPC sends it.
fn framed(message: &impl prost::Message) -> Vec<u8> {
    [&[0][..], &u32::try_from(message.encoded_len()).unwrap().to_be_bytes(), &message.encode_to_vec()].concat()
}

/// A member that lets 2 MiB wait on a connection, and the revision of its key `large`.
async fn start() -> (TestServer, i64) {
    let options = EtcdOptions { max_waiting_request_bytes: 2 << 20, ..patient_options() };
    let live = TestServer::start_with(options, patient_limits()).await;
    let large = PutRequest { key: "large".into(), value: vec![0; 200_000].into(), ..PutRequest::default() };
    let revision = live.kv().put(large).await.unwrap().into_inner().header.unwrap().revision;
    (live, revision)
}

#[tokio::test]
async fn small_calls_whose_ends_come_late_do_not_use_up_the_window_of_the_connection() {
    let (live, _) = start().await;
    // More than the window, and more than may wait.
    Client::connect(&live).await.put(600, 4000).await;
    assert_eq!(live.get("k599").await.unwrap().len(), 4000);
    live.stop().await;
}

#[tokio::test]
async fn a_watch_stream_that_is_not_read_stops_no_other_call() {
    let (live, revision) = start().await;
    let mut client = Client::connect(&live).await;
    let stream = client.block_watch_stream(revision).await;
    client.put(100, 4000).await;
    assert!(client.window(stream) < 70_000 && client.resets.is_empty(), "the stream waits: {:?}", client.resets);
    drop(client);
    live.stop().await;
}

#[tokio::test]
async fn unread_watch_streams_beyond_the_limit_are_cancelled_and_the_connection_goes_on() {
    let (live, revision) = start().await;
    let mut client = Client::connect(&live).await;
    for _ in 0..4 {
        client.block_watch_stream(revision).await;
    }
    client.put(10, 4000).await;
    let reasons: Vec<u32> = client.resets.values().copied().collect();
    assert_eq!(reasons, [ENHANCE_YOUR_CALM; 2]);
    drop(client);
    live.stop().await;
}
