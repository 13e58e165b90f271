//! The client's side of HTTP/2, as far as the sample requests of a protocol need it (`frontend::definition::sample`).

use std::collections::{BTreeMap, VecDeque};

use bytes::{Buf as _, BufMut as _, Bytes};
use frontend::definition::sample::{SampleAnswer, put_with_length};
use http2::PREFACE;

use crate::message::PREFIX;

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

/// A frame of the server that may answer a sample.
pub enum Received<'a> {
    /// The server's first settings.
    Opened,
    /// The first bytes of a response. Holds the path of its call.
    Begun(&'static str),
    /// The end of a call, with its path and the bytes behind the first prefix. `None`: it failed without a message, or was reset.
    Ended(&'static str, Option<&'a [u8]>),
}

/// The calls of one connection. Its windows never limit the server.
#[derive(Default)]
pub struct Calls {
    is_open: bool,
    count: u32,
    /// Bytes that the server allows on the connection, and on a new stream.
    window: usize,
    stream_window: usize,
    /// Calls whose request is not sent in full, in order.
    unsent: VecDeque<Unsent>,
    /// Calls without a complete answer, by their streams: the path, and the bytes so far.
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

impl Calls {
    /// Appends the start of a connection.
    pub fn open(&mut self, output: &mut Vec<u8>) {
        output.put_slice(PREFACE);
        let setting = [&INITIAL_WINDOW.to_be_bytes()[..], &LARGEST_WINDOW.to_be_bytes()].concat();
        put_frame(SETTINGS, 0, 0, &setting, output);
        put_frame(WINDOW_UPDATE, 0, 0, &(LARGEST_WINDOW - DEFAULT_WINDOW).to_be_bytes(), output);
        self.window = DEFAULT_WINDOW as usize;
        self.stream_window = DEFAULT_WINDOW as usize;
    }

    /// Queues a call with one message. Without `ends` its stream stays open.
    pub fn call(&mut self, path: &'static str, message: &[u8], ends: bool) {
        // The message is not compressed.
        let mut body = vec![0];
        put_with_length(message, &mut body);
        self.queue(path, body, ends);
    }

    /// Queues a call with only the prefix of a message of 1 GiB.
    pub fn call_oversized(&mut self, path: &'static str) {
        self.queue(path, vec![0, 0x40, 0, 0, 0], false);
    }

    fn queue(&mut self, path: &'static str, body: Vec<u8>, ends: bool) {
        let stream = 2 * self.count + 1;
        self.count += 1;
        let mut head = Vec::new();
        let fields = [(":method", "POST"), (":scheme", "http"), (":path", path), ("content-type", "application/grpc")];
        for (name, value) in fields {
            // A literal field that is not indexed.
            head.put_u8(0);
            for text in [name, value] {
                head.put_u8(u8::try_from(text.len()).expect("the fields are short"));
                head.put_slice(text.as_bytes());
            }
        }
        self.unsent.push_back(Unsent { stream, head: Some(head), body: body.into(), window: self.stream_window, ends });
        self.unanswered.insert(stream, (path, Vec::new()));
    }

    /// Appends as much of the waiting requests as the windows allow.
    pub fn flush(&mut self, output: &mut Vec<u8>) {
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

    /// Takes frames from the start of `input` until `judge` makes an answer of one. Appends to `output` what may be sent now.
    pub fn receive(
        &mut self,
        input: &mut Vec<u8>,
        output: &mut Vec<u8>,
        mut judge: impl FnMut(Received<'_>) -> Option<SampleAnswer>,
    ) -> Option<SampleAnswer> {
        let mut taken = 0;
        let mut answer = None;
        while answer.is_none()
            && let Some(&[high, middle, low]) = input[taken..].first_chunk()
            && let Some(frame) = input[taken..].get(..HEAD_BYTES + u32::from_be_bytes([0, high, middle, low]) as usize)
        {
            taken += frame.len();
            answer = self.take(frame, output, &mut judge);
        }
        input.drain(..taken);
        self.flush(output);
        answer
    }

    /// Takes one whole frame.
    fn take(
        &mut self,
        mut frame: &[u8],
        output: &mut Vec<u8>,
        judge: &mut impl FnMut(Received<'_>) -> Option<SampleAnswer>,
    ) -> Option<SampleAnswer> {
        frame.advance(3);
        let kind = frame.get_u8();
        let flags = frame.get_u8();
        let stream = frame.get_u32();

        match kind {
            SETTINGS if flags & ACK == 0 => {
                while let (Ok(setting), Ok(value)) = (frame.try_get_u16(), frame.try_get_u32()) {
                    if setting == INITIAL_WINDOW {
                        self.stream_window = value as usize;
                    }
                }
                put_frame(SETTINGS, ACK, 0, &[], output);
                if !std::mem::replace(&mut self.is_open, true) {
                    return judge(Received::Opened);
                }
            }
            WINDOW_UPDATE if stream == 0 => self.window += frame.try_get_u32().ok()? as usize,
            WINDOW_UPDATE => {
                let call = self.unsent.front_mut().filter(|call| call.stream == stream)?;
                call.window += frame.try_get_u32().ok()? as usize;
            }
            DATA => {
                let &mut (path, ref mut body) = self.unanswered.get_mut(&stream)?;
                let is_first = body.is_empty();
                body.extend_from_slice(frame);
                if is_first {
                    return judge(Received::Begun(path));
                }
            }
            HEADERS | RESET if kind == RESET || flags & END_STREAM != 0 => {
                self.unsent.retain(|call| call.stream != stream);
                let (path, body) = self.unanswered.remove(&stream)?;
                let message = if kind == RESET { None } else { body.get(PREFIX..) };
                return judge(Received::Ended(path, message));
            }
            _ => {}
        }
        None
    }
}

fn put_frame(kind: u8, flags: u8, stream: u32, content: &[u8], output: &mut Vec<u8>) {
    output.put_uint(content.len() as u64, 3);
    output.put_slice(&[kind, flags]);
    output.put_u32(stream);
    output.put_slice(content);
}
