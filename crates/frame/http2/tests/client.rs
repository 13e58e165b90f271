//! The connection beside a real client, the one of the `h2` crate, and beside one that sends what it likes.

#![allow(clippy::unwrap_used, reason = "a test fails by panicking")]

use std::collections::BTreeMap;

use bytes::{Buf as _, Bytes, BytesMut};
use conclave_http2::{
    ErrorCode, Http2Connection, Http2Event, Http2Settings, PREFACE, ResponsePart, header_block, trailer_block,
};
use http::{HeaderMap, Request, StatusCode};
use proptest::prelude::*;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _, DuplexStream};

const SETTINGS: Http2Settings = Http2Settings {
    streams: 4,
    initial_window: 70_000,
    stream_window: 70_000,
    connection_window: 100_000,
    unconsumed_bytes: 150_000,
    header_bytes: 16_384,
};

/// Answers each request with its path, its body and the field `word` behind it. A path `/early` is answered before the body came.
async fn serve(mut socket: DuplexStream) {
    let mut connection = Http2Connection::new(SETTINGS);
    let mut input = BytesMut::new();
    let mut words = BTreeMap::new();
    let mut is_greeted = false;
    loop {
        if socket.read_buf(&mut input).await.unwrap_or(0) == 0 {
            return;
        }
        if !is_greeted && input.len() >= PREFACE.len() {
            assert_eq!(&input[..PREFACE.len()], PREFACE);
            input.advance(PREFACE.len());
            is_greeted = true;
        }
        while is_greeted && let Some(event) = connection.read(&mut input).unwrap() {
            let (stream, is_complete) = match event {
                Http2Event::Request { stream, head, is_complete } => {
                    let block = header_block(StatusCode::OK, &HeaderMap::new());
                    connection.send(stream, [ResponsePart::Head(block), ResponsePart::Data(head.path.clone())]);
                    if head.path == "/early" {
                        connection.send(stream, [ResponsePart::End]);
                        continue;
                    }
                    words.insert(stream, head.headers.get("word").cloned());
                    (stream, is_complete)
                }
                Http2Event::Data { stream, data, is_complete } => {
                    connection.consume(stream, data.len());
                    connection.send(stream, [ResponsePart::Data(data)]);
                    (stream, is_complete)
                }
                Http2Event::Reset { stream } => {
                    words.remove(&stream);
                    continue;
                }
            };
            if is_complete {
                let word = words.remove(&stream).flatten().map(|word| (http::HeaderName::from_static("word"), word));
                connection.send(stream, [ResponsePart::Last(trailer_block(&word.into_iter().collect()))]);
            }
        }
        while !connection.output().is_empty() {
            if socket.write_all(&connection.output().split()).await.is_err() {
                return;
            }
            connection.send_waiting();
        }
    }
}

async fn connect() -> h2::client::SendRequest<Bytes> {
    let (near, far) = tokio::io::duplex(5000);
    tokio::spawn(serve(far));
    let mut builder = h2::client::Builder::new();
    // Less than an answer has, so that it has to wait for room.
    builder.initial_window_size(30_000).initial_connection_window_size(66_000);
    let (client, connection) = builder.handshake(near).await.unwrap();
    tokio::spawn(connection);
    // From its first answer on, the client knows how many calls it may have at a time.
    call(&client, "/", "", Vec::new()).await;
    client
}

async fn call(client: &h2::client::SendRequest<Bytes>, path: &str, word: &str, body: Vec<u8>) -> (Vec<u8>, HeaderMap) {
    let mut client = client.clone().ready().await.unwrap();
    let request = Request::post(format!("http://any{path}")).header("word", word).body(()).unwrap();
    let (answer, mut sending) = client.send_request(request, false).unwrap();
    let mut left = Bytes::from(body);
    let asking = async {
        while !left.is_empty() {
            sending.reserve_capacity(left.len());
            let Some(Ok(room)) = std::future::poll_fn(|context| sending.poll_capacity(context)).await else { return };
            if sending.send_data(left.split_to(room.min(left.len())), false).is_err() {
                return;
            }
        }
        // The server may have answered before it has all.
        let _ = sending.send_data(Bytes::new(), true);
    };
    let hearing = async {
        let mut body = answer.await.unwrap().into_body();
        let mut heard = Vec::new();
        while let Some(data) = body.data().await {
            let data = match data {
                // The server does not need the rest of the request.
                Err(error) if error.reason() == Some(h2::Reason::NO_ERROR) => return (heard, HeaderMap::new()),
                data => data.unwrap(),
            };
            heard.extend_from_slice(&data);
            body.flow_control().release_capacity(data.len()).unwrap();
        }
        (heard, body.trailers().await.unwrap().unwrap_or_default())
    };
    tokio::join!(asking, hearing).1
}

#[tokio::test]
async fn answers_larger_than_all_windows_arrive_whole() {
    let client = connect().await;
    let calls = (0..20_usize).map(|number| {
        let client = client.clone();
        tokio::spawn(async move {
            let body: Vec<u8> = (0..number * 20_000).map(|place| u8::try_from(place % 251).unwrap()).collect();
            let word = "w".repeat(number * 100);
            let (heard, trailers) = call(&client, &format!("/{number}"), &word, body.clone()).await;
            assert!(heard == [format!("/{number}").as_bytes(), &body].concat(), "{number}: {} bytes", heard.len());
            assert_eq!(trailers["word"], word);
        })
    });
    for call in calls.collect::<Vec<_>>() {
        call.await.unwrap();
    }
}

#[tokio::test]
async fn a_request_that_is_answered_early_leaves_the_connection_whole() {
    let client = connect().await;
    for _ in 0..20 {
        assert_eq!(call(&client, "/early", "", vec![0; 60_000]).await.0, b"/early");
    }
    assert_eq!(call(&client, "/late", "", vec![1; 3]).await.0, b"/late\x01\x01\x01");
}

#[tokio::test]
async fn calls_that_are_given_up_make_room_for_others() {
    let client = connect().await;
    for _ in 0..50 {
        let mut ready = client.clone().ready().await.unwrap();
        let (answer, mut sending) = ready.send_request(Request::post("http://any/").body(()).unwrap(), false).unwrap();
        sending.send_data(Bytes::from_static(&[7; 1000]), false).unwrap();
        answer.await.unwrap();
        sending.send_reset(h2::Reason::CANCEL);
    }
    assert_eq!(call(&client, "/a", "", vec![2]).await.0, b"/a\x02");
}

fn frame(kind: u8, flags: u8, stream: u32, content: &[u8]) -> Vec<u8> {
    let length = u32::try_from(content.len()).unwrap().to_be_bytes();
    [&length[1..], &[kind, flags], &stream.to_be_bytes(), content].concat()
}

/// The events of a client that sends this, in pieces of this length.
fn heard(sent: &[u8], piece: usize) -> (Vec<Http2Event>, Option<ErrorCode>) {
    let mut connection = Http2Connection::new(SETTINGS);
    let mut input = BytesMut::new();
    let mut events = Vec::new();
    for piece in sent.chunks(piece.max(1)) {
        input.extend_from_slice(piece);
        loop {
            match connection.read(&mut input) {
                Ok(Some(event)) => events.push(event),
                Ok(None) => break,
                Err(broken) => return (events, Some(broken.reason)),
            }
        }
    }
    (events, None)
}

#[test]
fn clients_that_break_the_rules_are_told_which() {
    let settings = frame(4, 0, 0, &[]);
    let request = frame(1, 4, 1, b"\x83\x86\x84");
    let cases: [(&[Vec<u8>], ErrorCode); 17] = [
        (std::slice::from_ref(&request), ErrorCode::ProtocolError),
        (&[settings.clone(), frame(0, 0, 1, b"a")], ErrorCode::ProtocolError),
        (&[settings.clone(), frame(1, 4, 2, b"\x83\x86\x84")], ErrorCode::ProtocolError),
        (&[settings.clone(), frame(1, 0, 1, b"\x83"), settings.clone()], ErrorCode::ProtocolError),
        (&[settings.clone(), frame(9, 4, 1, b"\x83")], ErrorCode::ProtocolError),
        (&[settings.clone(), frame(1, 4, 1, b"\xff")], ErrorCode::CompressionError),
        (&[settings.clone(), frame(1, 12, 1, b"\x09\x83")], ErrorCode::ProtocolError),
        (&[settings.clone(), frame(6, 0, 0, b"short")], ErrorCode::FrameSizeError),
        (&[settings.clone(), frame(8, 0, 0, &[0; 4])], ErrorCode::ProtocolError),
        (&[settings.clone(), frame(8, 0, 0, &[0x7f, 0xff, 0xff, 0xff])], ErrorCode::FlowControlError),
        (&[settings.clone(), frame(4, 0, 0, &[0, 4, 0xff, 0, 0, 0])], ErrorCode::FlowControlError),
        (&[settings.clone(), frame(4, 0, 0, &[0, 5, 0, 0, 0, 1])], ErrorCode::ProtocolError),
        (&[settings.clone(), frame(4, 0, 0, &[0])], ErrorCode::FrameSizeError),
        (&[settings.clone(), frame(5, 4, 1, &[0; 4])], ErrorCode::ProtocolError),
        (&[settings.clone(), frame(0, 0, 1, &[0; 16_385])], ErrorCode::FrameSizeError),
        (&[settings.clone(), frame(1, 5, 1, b"\x83\x86\x84"), frame(0, 0, 1, b"a")], ErrorCode::StreamClosed),
        (
            &[&[settings.clone(), request.clone()][..], &vec![frame(0, 0, 1, &[0; 16_000]); 5][..]].concat(),
            ErrorCode::FlowControlError,
        ),
    ];
    for (number, (frames, reason)) in cases.into_iter().enumerate() {
        assert_eq!(heard(&frames.concat(), usize::MAX).1, Some(reason), "case {number}");
    }
    let endless = [vec![settings, frame(1, 0, 1, &[0; 16_384])], vec![frame(9, 0, 1, &[0; 16_384]); 10]].concat();
    assert_eq!(heard(&endless.concat(), usize::MAX).1, Some(ErrorCode::EnhanceYourCalm));
}

#[test]
fn a_client_with_a_smaller_table_is_told_once_that_none_is_used() {
    let mut connection = Http2Connection::new(SETTINGS);
    let request = |stream| frame(1, 5, stream, b"\x83\x86\x84");
    let mut input = BytesMut::from(&[frame(4, 0, 0, &[0, 1, 0, 0, 0, 0]), request(1), request(3)].concat()[..]);
    while connection.read(&mut input).unwrap().is_some() {}
    connection.output().clear();
    let block = header_block(StatusCode::OK, &HeaderMap::new());
    for stream in [1, 3] {
        connection.send(stream, [ResponsePart::Head(block.clone())]);
    }
    let first = [b"\x20", &block[..]].concat();
    assert_eq!(connection.output()[..], [frame(1, 4, 1, &first), frame(1, 4, 3, &block)].concat());
}

#[test]
fn a_call_whose_stream_is_reset_ends() {
    let frames = [frame(4, 0, 0, &[]), frame(1, 4, 1, b"\x83\x86\x84"), frame(2, 0, 1, &[0; 4])];
    assert_eq!(heard(&frames.concat(), usize::MAX).0.last(), Some(&Http2Event::Reset { stream: 1 }));
}

const REQUEST: &[u8] = b"\x83\x86\x84";

/// A connection behind its greeting.
struct Greeted(Http2Connection);

impl Greeted {
    fn new() -> Greeted {
        Greeted::with(SETTINGS)
    }

    fn with(settings: Http2Settings) -> Greeted {
        let mut greeted = Greeted(Http2Connection::new(settings));
        greeted.hear(&[frame(4, 0, 0, &[])]);
        greeted
    }

    /// What the server sends by itself after these frames.
    fn hear(&mut self, frames: &[Vec<u8>]) -> Vec<u8> {
        let mut input = BytesMut::from(&frames.concat()[..]);
        while let Ok(Some(_)) = self.0.read(&mut input) {}
        self.0.output().split().to_vec()
    }

    fn answer(&mut self, stream: u32) {
        self.0.send(stream, [ResponsePart::End]);
        self.0.output().clear();
    }
}

fn reset(stream: u32, reason: ErrorCode) -> Vec<u8> {
    frame(3, 0, stream, &(reason as u32).to_be_bytes())
}

fn go_away(newest: u32, reason: ErrorCode) -> Vec<u8> {
    frame(7, 0, 0, &[newest.to_be_bytes(), (reason as u32).to_be_bytes()].concat())
}

#[test]
fn the_window_of_the_connection_comes_back_before_any_byte_is_taken() {
    let mut server = Greeted::new();
    let sent = [vec![frame(1, 4, 1, REQUEST)], vec![frame(0, 0, 1, &[0; 16_000]); 4]].concat();
    assert_eq!(server.hear(&sent), frame(8, 0, 0, &64_000_u32.to_be_bytes()));
    server.0.consume(1, 64_000);
    assert_eq!(server.hear(&[]), frame(8, 0, 1, &64_000_u32.to_be_bytes()), "that of the stream waits");
}

/// A connection with as many untaken bytes as its limit allows, and whose client gives answers no window.
fn full() -> Greeted {
    let mut server = Greeted::new();
    server.hear(&[frame(4, 0, 0, &[0, 4, 0, 0, 0, 0])]);
    for (stream, frames) in [(1, 4), (3, 6), (5, 5)] {
        server.hear(&[vec![frame(1, 4, stream, REQUEST)], vec![frame(0, 0, stream, &[0; 10_000]); frames]].concat());
    }
    server
}

#[test]
fn beyond_the_limit_the_unread_streams_with_the_most_untaken_bytes_are_reset() {
    let mut server = full();
    for stream in [1, 3, 5] {
        server.0.send(stream, [ResponsePart::Data(Bytes::from("unread"))]);
    }
    assert_eq!(server.0.shed(), []);
    server.hear(&[frame(1, 4, 7, REQUEST), frame(0, 0, 7, b"a")]);
    assert_eq!(server.0.shed(), [3]);
    assert_eq!(server.hear(&[frame(0, 0, 3, b"on its way")]), reset(3, ErrorCode::EnhanceYourCalm));
    assert_eq!(server.0.shed(), []);
}

#[test]
fn beyond_the_limit_calls_that_wait_for_the_server_make_the_client_wait() {
    let beyond = || {
        let mut server = full();
        server.0.send(3, [ResponsePart::Data(Bytes::from("unread"))]);
        assert_eq!(server.hear(&[vec![frame(1, 4, 7, REQUEST)], vec![frame(0, 0, 7, &[0; 10_000]); 4]].concat()), []);
        assert_eq!(server.0.shed(), []);
        server
    };
    let window = frame(8, 0, 0, &70_000_u32.to_be_bytes());
    let mut taken = beyond();
    taken.0.consume(1, 20_000);
    assert_eq!(taken.hear(&[]), []);
    taken.0.consume(5, 20_000);
    assert_eq!(taken.hear(&[]), window);
    assert_eq!(beyond().hear(&[reset(5, ErrorCode::Cancel)]), window, "a cancelled call makes room too");
    let too_much = [vec![frame(0, 0, 7, &[0; 10_000]); 3], vec![frame(0, 0, 1, b"a")]].concat();
    assert_eq!(beyond().hear(&too_much), go_away(7, ErrorCode::FlowControlError));
}

#[test]
fn frames_on_closed_streams_are_errors_once_the_client_knows() {
    let data = frame(0, 1, 1, b"a");
    let head = frame(1, 5, 1, REQUEST);
    for (late, expected) in [(data, reset(1, ErrorCode::StreamClosed)), (head, go_away(1, ErrorCode::StreamClosed))] {
        let late = [late];
        let mut answered = Greeted::new();
        answered.hear(&[frame(1, 5, 1, REQUEST)]);
        answered.answer(1);
        assert_eq!(answered.hear(&[frame(8, 0, 1, &[0, 0, 0, 1]), frame(2, 0, 1, &[0; 5])]), []);
        assert_eq!(answered.hear(&late), expected);

        let mut early = Greeted::new();
        early.hear(&[frame(1, 4, 1, REQUEST)]);
        early.answer(1);
        assert_eq!(early.hear(&late), [], "the reset of the server may be on its way");
        assert_eq!(early.hear(&[reset(1, ErrorCode::Cancel)]), []);
        assert_eq!(early.hear(&late), expected);
    }
}

#[test]
fn a_reset_that_the_server_has_forgotten_is_not_held_against_the_client() {
    let mut server = Greeted::new();
    for stream in (1..2000).step_by(2) {
        server.hear(&[frame(1, 4, stream, REQUEST)]);
        server.answer(stream);
    }
    assert_eq!(server.hear(&[frame(0, 0, 1, b"a"), frame(1, 5, 3, b""), frame(0, 1, 1999, b"")]), []);
}

#[test]
fn numbers_of_streams_only_grow_and_are_odd() {
    for wrong in [frame(1, 5, 3, REQUEST), frame(0, 0, 2, b"a"), frame(2, 0, 7, &[0, 0, 0, 7, 0])] {
        assert_eq!(Greeted::new().hear(&[frame(1, 5, 5, REQUEST), wrong]), go_away(5, ErrorCode::ProtocolError));
    }
}

#[test]
fn a_malformed_request_ends_only_its_stream() {
    let of_two = |flags| frame(1, flags, 1, b"\x83\x86\x84\x0f\x0d\x012");
    let malformed = [
        vec![frame(1, 5, 1, b"\x83\x84")],
        vec![of_two(5)],
        vec![of_two(4), frame(0, 1, 1, b"a")],
        vec![of_two(4), frame(0, 0, 1, b"a"), frame(0, 0, 1, b"bc")],
        vec![of_two(4), frame(0, 0, 1, b"a"), frame(1, 5, 1, b"")],
        vec![frame(1, 4, 1, REQUEST), frame(1, 5, 1, b"\x83")],
        vec![frame(1, 4, 1, REQUEST), frame(1, 4, 1, b"")],
        vec![frame(1, 4, 1, REQUEST), frame(8, 0, 1, &[0; 4])],
    ];
    for (number, frames) in malformed.iter().enumerate() {
        assert_eq!(Greeted::new().hear(frames), reset(1, ErrorCode::ProtocolError), "case {number}");
    }
    let too_wide = [frame(1, 4, 1, REQUEST), frame(8, 0, 1, &[0x7f, 0xff, 0xff, 0xff])];
    assert_eq!(Greeted::new().hear(&too_wide), reset(1, ErrorCode::FlowControlError));
    // Padding is no part of the body.
    assert_eq!(Greeted::new().hear(&[of_two(4), frame(0, 8, 1, b"\x02a\0\0"), frame(0, 1, 1, b"b")]), []);
}

fn initial_window(bytes: u32) -> Vec<u8> {
    [&[0, 4][..], &bytes.to_be_bytes()].concat()
}

#[test]
fn a_frame_visits_only_the_streams_that_it_lets_go_on() {
    let mut server = Greeted::with(Http2Settings { streams: 50_000, ..SETTINGS });
    server.hear(&[frame(4, 0, 0, &initial_window(0))]);
    for stream in (1..100_000).step_by(2) {
        server.hear(&[frame(1, 5, stream, REQUEST)]);
        server.0.send(stream, [ResponsePart::Data(Bytes::from("unread"))]);
    }
    let up_and_down = [initial_window(9), initial_window(0)].concat().repeat(1365);
    let more = 1_u32.to_be_bytes();
    assert_eq!(server.hear(&[frame(4, 0, 0, &up_and_down), frame(8, 0, 0, &more)]), frame(4, 1, 0, &[]));
    assert_eq!(server.0.visits(), 0);
    assert_eq!(server.hear(&[frame(8, 0, 777, &more)]), frame(0, 0, 777, b"u"));
    assert_eq!(server.0.visits(), 1);
    // Each visit sends bytes, until the output is full.
    let sent = server.hear(&[frame(4, 0, 0, &initial_window(9))]).len() as u64;
    assert!(sent < 70_000 && (1000..=sent / 10).contains(&server.0.visits()), "{} visits", server.0.visits());
}

#[test]
fn a_large_answer_enters_the_output_in_pieces_and_a_short_one_passes_it() {
    let mut server = Greeted::new();
    let windows = [frame(4, 0, 0, &initial_window(1 << 30)), frame(8, 0, 0, &(1_u32 << 30).to_be_bytes())];
    server.hear(&[&windows[..], &[frame(1, 5, 1, REQUEST), frame(1, 5, 3, REQUEST)]].concat());
    server.0.send(1, [ResponsePart::Data(vec![0; 1 << 20].into()), ResponsePart::End]);
    server.0.send(3, [ResponsePart::Data(Bytes::from("short")), ResponsePart::End]);
    assert_eq!(server.0.waiting_with(0), [1]);
    let mut pieces = 0;
    while !server.0.output().is_empty() {
        assert!(server.0.output().split().len() < 70_000);
        server.0.send_waiting();
        pieces += 1;
    }
    assert!(pieces == 16 && server.0.is_idle(), "{pieces} pieces");
}

#[test]
fn new_requests_get_a_small_window_while_many_bytes_wait() {
    let wide = Http2Settings { streams: 9, stream_window: 1 << 20, unconsumed_bytes: 1 << 20, ..SETTINGS };
    let mut server = Greeted::with(wide);
    for stream in [1, 3, 5, 7] {
        server.hear(&[vec![frame(1, 4, stream, REQUEST)], vec![frame(0, 0, stream, &[0; 10_000]); 7]].concat());
    }
    server.0.add_overhead(1, 5);
    assert_eq!(server.0.held_bytes(), 280_005);
    server.0.adjust_initial_window();
    assert_eq!(server.hear(&[]), frame(4, 0, 0, &initial_window(64)));
    server.0.admit(1);
    assert_eq!(server.hear(&[]), frame(8, 0, 1, &((1_u32 << 20) - 70_000).to_be_bytes()));
    server.hear(&[1, 3, 5].map(|stream| reset(stream, ErrorCode::Cancel)));
    server.0.adjust_initial_window();
    assert_eq!((server.hear(&[]), server.0.held_bytes()), (frame(4, 0, 0, &initial_window(70_000)), 70_000));
}

proptest! {
    #[test]
    fn frames_mean_the_same_however_they_arrive(
        frames in proptest::collection::vec((0..10_u8, 0..64_u8, 0..6_u32, proptest::collection::vec(any::<u8>(), 0..20)), 0..20),
        piece in 1..40_usize,
    ) {
        let mut sent = frame(4, 0, 0, &[]);
        for (number, (kind, flags, stream, content)) in frames.iter().enumerate() {
            // Most of what is drawn would end the connection at once.
            let is_request = number % 2 == 0;
            let stream = if is_request { 2 * u32::try_from(number).unwrap() + 1 } else { *stream };
            let content = if is_request { &b"\x83\x86\x84\x40\x01a\x01b"[..] } else { content };
            sent.extend(frame(if is_request { 1 } else { *kind }, if is_request { 4 } else { *flags }, stream, content));
        }
        prop_assert_eq!(heard(&sent, usize::MAX), heard(&sent, piece));
    }
}
