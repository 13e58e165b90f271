//! Many concurrent calls of one gRPC method on one connection, with just enough HTTP/2 for that.
//!
//! The library `h2` makes a system call for each request of a few hundred bytes, and needs as much CPU time as a member. On shared
//! cores, the client would then limit the rate. This one sends all waiting requests together, as Go's client does.

use std::collections::HashMap;

use anyhow::{Context as _, bail, ensure};
use conclave_e2e::WAIT_TIMEOUT;
use prost::Message;
use prost::bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use super::client::{FRAME_BYTES, framed};
use super::endpoint::{Endpoint, Socket};

const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";
const HEADER_BYTES: usize = 9;
const INITIAL_WINDOW: i64 = 65_535;
const READ_BYTES: usize = 16 << 10;

// The types and flags of frames, from RFC 9113.
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RST_STREAM: u8 = 3;
const SETTINGS: u8 = 4;
const PING: u8 = 6;
const GOAWAY: u8 = 7;
const WINDOW_UPDATE: u8 = 8;
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;

/// `:method: POST` and `:scheme: http`, from HPACK's static table.
const STATIC_HEADERS: [u8; 2] = [0x83, 0x86];
/// The four headers that the first call has put into HPACK's dynamic table, the oldest first.
const DYNAMIC_HEADERS: [u8; 4] = [0xc1, 0xc0, 0xbf, 0xbe];
/// Starts a header that enters the dynamic table.
const LITERAL_WITH_INDEXING: u8 = 0x40;

/// A connection. Each call has a tag, which comes back with its response. The calls in flight must fit half of the initial window.
pub(super) struct Pipeline<T> {
    socket: Box<dyn Socket>,
    /// The encoded headers of the next call.
    headers: Vec<u8>,
    next_stream: u32,
    /// The tag of each open stream, and its response so far.
    calls: HashMap<u32, (T, Vec<u8>)>,
    /// The bytes of requests that the server accepts beyond those in `output`.
    send_window: i64,
    /// The bytes of responses since the last `WINDOW_UPDATE`.
    received: u32,
    input: BytesMut,
    output: Vec<u8>,
}

impl<T> Pipeline<T> {
    pub(super) async fn connect(member: &Endpoint, path: &str) -> anyhow::Result<Pipeline<T>> {
        let socket = member.connect().await?;
        let address = member.address.as_str();
        let mut headers = STATIC_HEADERS.to_vec();
        for header in
            [[":path", path], [":authority", address], ["content-type", "application/grpc"], ["te", "trailers"]]
        {
            headers.push(LITERAL_WITH_INDEXING);
            for text in header {
                headers.put_i8(i8::try_from(text.len())?);
                headers.extend_from_slice(text.as_bytes());
            }
        }
        let mut output = PREFACE.to_vec();
        put_frame(&mut output, SETTINGS, 0, 0, &[]);
        Ok(Pipeline {
            socket,
            headers,
            next_stream: 1,
            calls: HashMap::new(),
            send_window: INITIAL_WINDOW,
            received: 0,
            input: BytesMut::new(),
            output,
        })
    }

    /// Queues a call. It leaves when [`Pipeline::next`] has no more responses.
    pub(super) fn call(&mut self, tag: T, request: &impl Message) {
        let message = framed(request);
        put_frame(&mut self.output, HEADERS, END_HEADERS, self.next_stream, &self.headers);
        put_frame(&mut self.output, DATA, END_STREAM, self.next_stream, &message);
        self.headers.truncate(STATIC_HEADERS.len());
        self.headers.extend(DYNAMIC_HEADERS);
        self.send_window -= i64::try_from(message.len()).expect("requests are small");
        self.calls.insert(self.next_stream, (tag, Vec::new()));
        self.next_stream += 2;
    }

    /// The next response with its tag, or `None` if no call is open.
    pub(super) async fn next(&mut self) -> anyhow::Result<Option<(T, Bytes)>> {
        while !self.calls.is_empty() {
            let length = self.input.get(..HEADER_BYTES).map_or(0, |mut header| header.get_u32() >> 8);
            let frame_bytes = HEADER_BYTES + length as usize;
            if self.input.len() < frame_bytes {
                self.write_and_read().await?;
                continue;
            }
            let frame = self.input.split_to(frame_bytes);
            if let Some(response) = self.handle(&frame)? {
                return Ok(Some(response));
            }
        }
        Ok(None)
    }

    async fn write_and_read(&mut self) -> anyhow::Result<()> {
        if i64::from(self.received) > INITIAL_WINDOW / 4 {
            put_frame(&mut self.output, WINDOW_UPDATE, 0, 0, &std::mem::take(&mut self.received).to_be_bytes());
        }
        if self.send_window >= 0 {
            self.socket.write_all(&self.output).await?;
            self.socket.flush().await?;
            self.output.clear();
        }
        self.input.reserve(READ_BYTES);
        let read = timeout(WAIT_TIMEOUT, self.socket.read_buf(&mut self.input)).await;
        ensure!(read.context("the server does not respond")?? > 0, "the server has closed the connection");
        Ok(())
    }

    /// Handles one frame, and returns the call that it completes.
    fn handle(&mut self, mut frame: &[u8]) -> anyhow::Result<Option<(T, Bytes)>> {
        frame.advance(3);
        let kind = frame.get_u8();
        let flags = frame.get_u8();
        let stream = frame.get_u32();
        match kind {
            DATA => {
                self.received += u32::try_from(frame.len())?;
                self.calls.get_mut(&stream).context("data for an unknown stream")?.1.extend_from_slice(frame);
            }
            HEADERS if flags & END_STREAM != 0 => {
                let (tag, response) = self.calls.remove(&stream).context("trailers for an unknown stream")?;
                // The trailers are not decoded: a refused call has no message.
                ensure!(response.len() >= FRAME_BYTES, "a call is refused: {}", frame.escape_ascii());
                return Ok(Some((tag, Bytes::from(response).slice(FRAME_BYTES..))));
            }
            SETTINGS if flags & ACK == 0 => put_frame(&mut self.output, SETTINGS, ACK, 0, &[]),
            PING if flags & ACK == 0 => put_frame(&mut self.output, PING, ACK, 0, frame),
            WINDOW_UPDATE if stream == 0 => self.send_window += i64::from(frame.try_get_u32()?),
            RST_STREAM if self.calls.contains_key(&stream) => bail!("the server resets a call"),
            GOAWAY => bail!("the server ends the connection: {}", frame.escape_ascii()),
            _ => {}
        }
        Ok(None)
    }
}

fn put_frame(output: &mut Vec<u8>, kind: u8, flags: u8, stream: u32, payload: &[u8]) {
    output.put_uint(payload.len() as u64, 3);
    output.extend([kind, flags]);
    output.put_u32(stream);
    output.extend_from_slice(payload);
}
