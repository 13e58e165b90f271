//! Requests that no HTTP library of ours would send: their frames are written here.

use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;

use super::*;

const DATA: u8 = 0;
const HEADERS: u8 = 1;
const SETTINGS: u8 = 4;
const END_STREAM: u8 = 1;
const END_HEADERS: u8 = 4;

fn frame(kind: u8, flags: u8, stream: u8, payload: &[u8]) -> Vec<u8> {
    let length = u8::try_from(payload.len()).unwrap();
    [&[0, 0, length, kind, flags, 0, 0, 0, stream][..], payload].concat()
}

fn text(text: &str) -> Vec<u8> {
    [&[u8::try_from(text.len()).unwrap()][..], text.as_bytes()].concat()
}

/// A question for the member's health, with these fields behind method, scheme and path.
fn request(stream: u8, fields: &[u8]) -> Vec<u8> {
    let path = text("/grpc.health.v1.Health/Check");
    let block = [&[0x83, 0x86, 0x04][..], &path, fields].concat();
    [frame(HEADERS, END_HEADERS, stream, &block), frame(DATA, END_STREAM, stream, &[0; 5])].concat()
}

/// The message that answers on this stream.
async fn answer(connection: &mut TcpStream, stream: u8) -> Vec<u8> {
    loop {
        let mut head = [0; 9];
        connection.read_exact(&mut head).await.unwrap();
        let mut payload = vec![0; usize::from(head[1]) << 8 | usize::from(head[2])];
        connection.read_exact(&mut payload).await.unwrap();
        match head[3] {
            DATA if head[8] == stream && !payload.is_empty() => return payload,
            // A stream that is reset, or a connection that is ended.
            3 | 7 => panic!("refused: {payload:?}"),
            _ => {}
        }
    }
}

#[tokio::test]
async fn whatever_stands_in_authority_is_served() {
    let live = TestServer::start().await;
    let address = live.url.strip_prefix("http://").unwrap();
    let authorities =
        ["localhost", "", " ", "a:1,b:2,c:3", "#initially=[http://127.0.0.1:2379]", "http://a", "services/billing"];
    // The name by its place, and spelt out.
    let names = [vec![0x41], [vec![0x40], text(":authority")].concat()];
    for (authority, name) in
        authorities.into_iter().flat_map(|authority| names.iter().map(move |name| (authority, name)))
    {
        let mut connection = TcpStream::connect(address).await.unwrap();
        let mut opening = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
        opening.extend(frame(SETTINGS, 0, 0, &[]));
        let content_type = [vec![0x5f], text("application/grpc")].concat();
        let te = [vec![0x40], text("te"), text("trailers")].concat();
        opening.extend(request(1, &[name.clone(), text(authority), content_type, te].concat()));
        connection.write_all(&opening).await.unwrap();
        let serving = [0, 0, 0, 0, 2, 8, 1];
        assert_eq!(within(answer(&mut connection, 1)).await, serving, "{authority:?}");
        // The three fields again, by their places in the table of what was sent.
        connection.write_all(&request(3, &[0xc0, 0xbf, 0xbe])).await.unwrap();
        assert_eq!(within(answer(&mut connection, 3)).await, serving, "{authority:?}");
    }
    live.stop().await;
}

/// A message of gRPC may come in any number of frames, with or without the end of the request in the last of them.
#[tokio::test]
async fn a_small_call_is_served_however_it_is_cut() {
    let live = TestServer::start().await;
    live.put("a", "1", 0).await;
    let address = live.url.strip_prefix("http://").unwrap();
    let mut connection = TcpStream::connect(address).await.unwrap();
    let mut opening = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n".to_vec();
    opening.extend(frame(SETTINGS, 0, 0, &[]));
    connection.write_all(&opening).await.unwrap();
    let content_type = [vec![0x5f], text("application/grpc")].concat();
    let block = [&[0x83, 0x86, 0x04][..], &text("/etcdserverpb.KV/Range"), &content_type].concat();
    // A range of one key, which is `a`.
    let message = [0, 0, 0, 0, 3, 10, 1, b'a'];
    let mut answers = Vec::new();
    let cuts: [&[&[u8]]; 5] = [
        &[&message],
        &[&message, &[]],
        &[&message[..2], &message[2..]],
        &[&[], &message[..7], &message[7..], &[]],
        &[&message[..5], &[], &message[5..]],
    ];
    for (stream, pieces) in (1..).step_by(2).zip(cuts) {
        let mut request = frame(HEADERS, END_HEADERS, stream, &block);
        for (number, piece) in pieces.iter().enumerate() {
            let flags = if number + 1 == pieces.len() { END_STREAM } else { 0 };
            request.extend(frame(DATA, flags, stream, piece));
        }
        connection.write_all(&request).await.unwrap();
        answers.push(within(answer(&mut connection, stream)).await);
    }
    assert!(answers[0].windows(3).any(|field| field == [42, 1, b'1']), "{answers:?}");
    assert!(answers.iter().all(|answer| *answer == answers[0]), "{answers:?}");
    live.stop().await;
}
