//! Sample requests, for the tests that every protocol gets: puts and ranges by gRPC. Knows no socket.
//!
//! It has the part of HTTP/2 that such a client needs. A call has succeeded if its answer has a message.

use std::collections::{BTreeMap, VecDeque};

use bytes::{Buf as _, BufMut as _, Bytes};
use frontend::sample::{Sample, SampleAnswer, SampleClient, put_with_length, sample_value};
use prost::Message as _;

use crate::wire::etcdserverpb::{PutRequest, RangeRequest, RangeResponse};

/// Types of frames, their flags, and a setting (RFC 9113).
const DATA: u8 = 0;
const HEADERS: u8 = 1;
const RESET: u8 = 3;
const SETTINGS: u8 = 4;
const WINDOW_UPDATE: u8 = 8;
const END_STREAM: u8 = 1;
const ACK: u8 = 1;
const END_HEADERS: u8 = 4;
const INITIAL_WINDOW: u16 = 4;

const HEAD_BYTES: usize = 9;
const FRAME_BYTES: usize = 16_384;
const DEFAULT_WINDOW: u32 = 65_535;
const LARGEST_WINDOW: u32 = (1 << 31) - 1;
/// The flag and the length before a message of gRPC.
const PREFIX_BYTES: usize = 5;

/// A client whose windows never limit the server.
#[derive(Default)]
pub(crate) struct Client {
    is_open: bool,
    requests: u32,
    /// Bytes that the server allows on the connection, and on a new stream.
    window: usize,
    stream_window: usize,
    /// Calls whose request is not sent in full, in order.
    unsent: VecDeque<Unsent>,
    /// Calls without a complete answer, by their streams: the method, and the bytes so far.
    unanswered: BTreeMap<u32, (&'static str, Vec<u8>)>,
}

struct Unsent {
    stream: u32,
    /// The header block, until it is sent.
    head: Option<Vec<u8>>,
    body: Bytes,
    window: usize,
    /// Whether the stream ends with the body.
    ends: bool,
}

impl Client {
    fn call(&mut self, method: &'static str, body: Vec<u8>, ends: bool) {
        let stream = 2 * self.requests + 1;
        let path = format!("/etcdserverpb.KV/{method}");
        let mut head = Vec::new();
        let fields = [(":method", "POST"), (":scheme", "http"), (":path", &path), ("content-type", "application/grpc")];
        for (name, value) in fields {
            // A literal field that is not indexed.
            head.put_u8(0);
            for text in [name, value] {
                head.put_u8(u8::try_from(text.len()).expect("the fields are short"));
                head.put_slice(text.as_bytes());
            }
        }
        self.unsent.push_back(Unsent { stream, head: Some(head), body: body.into(), window: self.stream_window, ends });
        self.unanswered.insert(stream, (method, Vec::new()));
    }

    /// Appends as much of the waiting requests as the windows allow.
    fn flush(&mut self, output: &mut Vec<u8>) {
        while let Some(call) = self.unsent.front_mut() {
            if let Some(head) = call.head.take() {
                put_frame(HEADERS, END_HEADERS, call.stream, &head, output);
            }
            let piece = call.body.split_to(call.body.len().min(FRAME_BYTES).min(call.window).min(self.window));
            if piece.is_empty() {
                return;
            }
            call.window -= piece.len();
            self.window -= piece.len();
            let flags = if call.body.is_empty() && call.ends { END_STREAM } else { 0 };
            put_frame(DATA, flags, call.stream, &piece, output);
            if call.body.is_empty() {
                self.unsent.pop_front();
            }
        }
    }

    /// Takes one whole frame.
    fn take(&mut self, mut frame: &[u8], output: &mut Vec<u8>) -> Option<SampleAnswer> {
        frame.advance(3);
        let (kind, flags, stream) = (frame.get_u8(), frame.get_u8(), frame.get_u32());
        match kind {
            SETTINGS if flags & ACK == 0 => {
                while let (Ok(setting), Ok(value)) = (frame.try_get_u16(), frame.try_get_u32()) {
                    if setting == INITIAL_WINDOW {
                        self.stream_window = value as usize;
                    }
                }
                put_frame(SETTINGS, ACK, 0, &[], output);
                return (!std::mem::replace(&mut self.is_open, true)).then_some(SampleAnswer::Done);
            }
            WINDOW_UPDATE if stream == 0 => self.window += frame.try_get_u32().ok()? as usize,
            WINDOW_UPDATE => {
                let call = self.unsent.front_mut().filter(|call| call.stream == stream)?;
                call.window += frame.try_get_u32().ok()? as usize;
            }
            DATA => self.unanswered.get_mut(&stream)?.1.extend_from_slice(frame),
            HEADERS if flags & END_STREAM != 0 => return self.end(stream),
            RESET => return self.end(stream).map(|_| SampleAnswer::Refused),
            _ => {}
        }
        None
    }

    fn end(&mut self, stream: u32) -> Option<SampleAnswer> {
        self.unsent.retain(|call| call.stream != stream);
        let (method, body) = self.unanswered.remove(&stream)?;
        let Some(message) = body.get(PREFIX_BYTES..) else { return Some(SampleAnswer::Refused) };
        Some(match (method == "Range").then(|| RangeResponse::decode(message)) {
            Some(Err(_)) => SampleAnswer::Refused,
            Some(Ok(range)) if range.kvs.is_empty() => SampleAnswer::Missing,
            _ => SampleAnswer::Done,
        })
    }
}

impl SampleClient for Client {
    fn largest_value(&self) -> usize {
        900 << 10
    }

    fn short_timeouts(&self) -> &'static [&'static str] {
        &["etcd.receive_timeout=1s"]
    }

    fn send(&mut self, sample: Sample<'_>, output: &mut Vec<u8>) {
        // The message is not compressed.
        let mut body = vec![0];
        match sample {
            Sample::Opening => {
                output.put_slice(grpc::PREFACE);
                let setting = [&INITIAL_WINDOW.to_be_bytes()[..], &LARGEST_WINDOW.to_be_bytes()].concat();
                put_frame(SETTINGS, 0, 0, &setting, output);
                put_frame(WINDOW_UPDATE, 0, 0, &(LARGEST_WINDOW - DEFAULT_WINDOW).to_be_bytes(), output);
                (self.window, self.stream_window) = (DEFAULT_WINDOW as usize, DEFAULT_WINDOW as usize);
            }
            Sample::Write { key, bytes } => {
                let (key, value) = (key.to_owned().into(), sample_value(self.requests, bytes).into());
                put_with_length(&PutRequest { key, value, ..PutRequest::default() }.encode_to_vec(), &mut body);
                self.call("Put", body, true);
            }
            Sample::Read { key, .. } => {
                let range = RangeRequest { key: key.to_owned().into(), ..RangeRequest::default() };
                put_with_length(&range.encode_to_vec(), &mut body);
                self.call("Range", body, true);
            }
            Sample::Oversized => {
                body.put_u32(1 << 30);
                self.call("Put", body, false);
            }
        }
        self.requests += 1;
        self.flush(output);
    }

    fn receive(&mut self, input: &mut Vec<u8>, output: &mut Vec<u8>) -> Option<SampleAnswer> {
        let (mut taken, mut answer) = (0, None);
        while answer.is_none()
            && let Some(&[high, middle, low]) = input[taken..].first_chunk()
            && let Some(frame) = input[taken..].get(..HEAD_BYTES + u32::from_be_bytes([0, high, middle, low]) as usize)
        {
            taken += frame.len();
            answer = self.take(frame, output);
        }
        input.drain(..taken);
        self.flush(output);
        answer
    }
}

fn put_frame(kind: u8, flags: u8, stream: u32, content: &[u8], output: &mut Vec<u8>) {
    output.put_uint(content.len() as u64, 3);
    output.put_slice(&[kind, flags]);
    output.put_u32(stream);
    output.put_slice(content);
}
