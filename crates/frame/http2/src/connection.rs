//! A connection from its first byte on. Bytes of the client become [`Http2Event`]s, and parts of answers become bytes.
//!
//! Invariants:
//! - A stream stands in `streams` from its request until either side resets it or the answer is written whole.
//! - `untaken` is the sum of the bytes that wait in all streams. It exceeds its limit by one frame and one window at most.
//! - Within that limit, the window of the connection comes back when bytes arrive, so no request waits for another one. Only the
//!   window of a stream waits until its bytes are taken.
//! - Beyond it, the client waits. [`Http2Connection::shed`] makes sure that it waits for the server, and never for itself.
//! - Parts of one answer leave in order, and never beyond the windows of the client.
//! - The work for a frame does not grow with the number of open streams.

mod memory;
mod requests;
mod responses;

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

use crate::closed::Closed;
use crate::frame::{self, ErrorCode, put_head, put_number};
use crate::hpack::{Decoder, RequestHead};
use crate::stream::Stream;
use crate::waiting::Waiting;

/// The largest window, and the highest number of a stream.
const MAX: u32 = 0x7fff_ffff;

/// The window that both ends begin with.
const FIRST_WINDOW: u32 = 65_535;

/// The size of a client's table of fields before it says another one.
const FIRST_TABLE: u32 = 4096;

/// Bytes of a priority before a head.
const PRIORITY_BYTES: usize = 5;

/// What a client may do.
#[derive(Clone, Copy, Debug)]
pub struct Http2Settings {
    /// Calls at a time. A client that keeps to its side waits for a free place.
    pub streams: u32,
    /// Bytes of one request that may come before [`Http2Connection::admit`]: at least 65535, and less than half of `stream_window` or
    /// all of it.
    pub initial_window: u32,
    /// Bytes of an admitted request that may wait to be taken.
    pub stream_window: u32,
    /// Bytes of all requests that may be on their way.
    pub connection_window: u32,
    /// Bytes of all requests that may wait to be taken, see [`Http2Connection::shed`].
    pub unconsumed_bytes: usize,
    /// Bytes of the fields of one request.
    pub header_bytes: u32,
}

/// What a client does.
#[derive(Debug, PartialEq, Eq)]
pub enum Http2Event {
    /// A request begins.
    Request {
        /// Its stream.
        stream: u32,
        /// What stands before its body.
        head: Arc<RequestHead>,
        /// It has no body.
        is_complete: bool,
    },
    /// Some of its body came; to be taken by [`Http2Connection::consume`].
    Data {
        /// Its stream.
        stream: u32,
        /// The bytes.
        data: Bytes,
        /// Nothing follows.
        is_complete: bool,
    },
    /// The client does not want the answer any more, or broke a rule on this stream.
    Reset {
        /// The stream.
        stream: u32,
    },
}

/// The connection has to end, because the client breaks the rules. It is told so by what lies in the output.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConnectionError {
    /// The code for the client.
    pub reason: ErrorCode,
    /// Which rule.
    pub rule: &'static str,
}

/// A head that is not complete.
#[derive(Debug)]
struct PartialBlock {
    stream: u32,
    is_complete: bool,
    bytes: Vec<u8>,
}

/// One connection.
#[derive(Debug)]
pub struct Http2Connection {
    settings: Http2Settings,
    decoder: Decoder,
    streams: BTreeMap<u32, Stream>,
    /// Streams with parts that wait for room.
    waiting: Waiting,
    visits: u64,
    /// Streams with such parts before, see [`Http2Connection::freed`].
    freed: Vec<u32>,
    /// The newest stream that the client opened.
    newest: u32,
    closed: Closed,
    block: Option<PartialBlock>,
    /// The client said what it allows.
    is_greeted: bool,
    /// No further request is taken.
    is_closing: bool,
    /// The client made its table of fields smaller, so the next head has to say that none is used.
    owes_table_size: bool,
    /// Bytes of bodies that may be sent on all streams together.
    window: i64,
    /// The window of a new stream.
    stream_window: i64,
    /// Bytes that came, and that the client has no window for again.
    arrived: u32,
    /// Bytes of all requests that came and were not taken yet.
    untaken: usize,
    /// Bytes came, or began to wait behind an answer, since [`Http2Connection::shed`] looked.
    may_shed: bool,
    /// The sums of these fields of all streams.
    weight: usize,
    kept: usize,
    /// The client was told to send only a few bytes of new requests.
    is_narrow: bool,
    output: BytesMut,
}

impl Http2Connection {
    /// A connection whose client sent [`crate::PREFACE`].
    #[must_use]
    pub fn new(settings: Http2Settings) -> Http2Connection {
        let mut output = BytesMut::new();
        let told = [
            (frame::MAX_CONCURRENT_STREAMS, settings.streams),
            (frame::INITIAL_WINDOW_SIZE, settings.initial_window),
            (frame::MAX_HEADER_LIST_SIZE, settings.header_bytes),
        ];
        put_head(&mut output, told.len() * 6, frame::SETTINGS, 0, 0);
        for (setting, value) in told {
            output.put_u16(setting);
            output.put_u32(value);
        }

        let settings = Http2Settings { connection_window: settings.connection_window.max(FIRST_WINDOW), ..settings };
        if settings.connection_window > FIRST_WINDOW {
            put_number(&mut output, frame::WINDOW_UPDATE, 0, settings.connection_window - FIRST_WINDOW);
        }

        Http2Connection {
            decoder: Decoder::new(settings.header_bytes as usize),
            settings,
            streams: BTreeMap::new(),
            waiting: Waiting::default(),
            visits: 0,
            freed: Vec::new(),
            newest: 0,
            closed: Closed::default(),
            block: None,
            is_greeted: false,
            is_closing: false,
            owes_table_size: false,
            window: i64::from(FIRST_WINDOW),
            stream_window: i64::from(FIRST_WINDOW),
            arrived: 0,
            untaken: 0,
            may_shed: false,
            weight: 0,
            kept: 0,
            is_narrow: false,
            output,
        }
    }

    /// Reads on in `input` until something happens. `None`: the rest is no whole frame.
    ///
    /// # Errors
    /// The client breaks the rules. The output is to be sent, and the connection closed.
    pub fn read(&mut self, input: &mut BytesMut) -> Result<Option<Http2Event>, ConnectionError> {
        while let Some(&[high, middle, low, kind, flags, a, b, c, d]) =
            input.first_chunk::<{ frame::FRAME_HEADER_BYTES }>()
        {
            let length = usize::from(high) << 16 | usize::from(middle) << 8 | usize::from(low);
            if length > frame::PAYLOAD_MAX {
                return Err(self.broken(ErrorCode::FrameSizeError, "a frame is too long"));
            }
            if input.len() < frame::FRAME_HEADER_BYTES + length {
                return Ok(None);
            }

            input.advance(frame::FRAME_HEADER_BYTES);
            let stream = u32::from_be_bytes([a, b, c, d]) & MAX;
            let frame = Frame { kind, flags, stream };
            let event = if kind == frame::DATA {
                // Many clients end each request with an empty frame.
                let content = if length == 0 { Bytes::new() } else { input.split_to(length).freeze() };
                self.check_order(frame).and_then(|()| self.data(frame, content))
            } else {
                let event = self.check_order(frame).and_then(|()| self.frame(frame, &input[..length]));
                input.advance(length);
                event
            };

            match event {
                Ok(None) => {}
                Ok(event) => return Ok(event),
                Err(ConnectionError { reason, rule }) => return Err(self.broken(reason, rule)),
            }
        }
        Ok(None)
    }

    /// The first frame says what the client allows, and nothing stands between the parts of a head.
    fn check_order(&mut self, frame: Frame) -> Result<(), ConnectionError> {
        if !self.is_greeted && frame.kind != frame::SETTINGS {
            return Err(protocol_error("the first frame is not SETTINGS"));
        }
        self.is_greeted = true;
        let expected = self.block.as_ref().map(|block| (frame::CONTINUATION, block.stream));
        let is_continuation = frame.kind == frame::CONTINUATION;
        if expected.is_some_and(|expected| expected != (frame.kind, frame.stream))
            || expected.is_none() && is_continuation
        {
            return Err(protocol_error("CONTINUATION stands at the wrong place"));
        }
        Ok(())
    }

    fn frame(&mut self, frame: Frame, content: &[u8]) -> Result<Option<Http2Event>, ConnectionError> {
        let Frame { kind, flags, stream } = frame;
        let number =
            || content.try_into().map(u32::from_be_bytes).map_err(|_| size_error("the content is not 4 bytes"));
        match kind {
            frame::HEADERS => {
                let bytes = unpadded(flags, content)?;
                let bytes = if flags & frame::WITH_PRIORITY == 0 { bytes } else { behind_priority(stream, bytes)? };
                self.head(
                    PartialBlock { stream, is_complete: flags & frame::END_STREAM != 0, bytes: Vec::new() },
                    flags,
                    bytes,
                )
            }
            frame::CONTINUATION => {
                let block = self.block.take().expect("a continuation is expected only behind the beginning of a head");
                self.head(block, flags, content)
            }
            frame::RST_STREAM => {
                number()?;
                self.check_opened(stream)?;
                self.closed.note_known(stream);
                Ok(self.forget(stream).then_some(Http2Event::Reset { stream }))
            }
            frame::WINDOW_UPDATE => self.widen(stream, number()? & MAX),
            frame::SETTINGS => self.settle(frame, content).map(|()| None),
            frame::PING => {
                if content.len() != 8 {
                    return Err(size_error("the content of PING is not 8 bytes"));
                }
                if stream != 0 {
                    return Err(protocol_error("PING belongs to a stream"));
                }
                if flags & frame::ACK == 0 {
                    put_head(&mut self.output, content.len(), frame::PING, frame::ACK, 0);
                    self.output.put_slice(content);
                }
                Ok(None)
            }
            frame::PRIORITY if stream == 0 => Err(protocol_error("PRIORITY belongs to no stream")),
            frame::PRIORITY if content.len() == PRIORITY_BYTES => behind_priority(stream, content).map(|_| None),
            frame::PRIORITY if self.streams.contains_key(&stream) => Ok(self.fail(stream, ErrorCode::FrameSizeError)),
            frame::PRIORITY => Err(size_error("the content of PRIORITY is not 5 bytes")),
            frame::GOAWAY if stream != 0 => Err(protocol_error("GOAWAY belongs to a stream")),
            frame::PUSH_PROMISE => Err(protocol_error("a client sends PUSH_PROMISE")),
            // The client will ask nothing more, or says something that is not known.
            _ => Ok(None),
        }
    }

    /// The client allows more bytes, on one stream or on all together.
    fn widen(&mut self, stream: u32, more: u32) -> Result<Option<Http2Event>, ConnectionError> {
        if stream == 0 {
            self.window += i64::from(more);
            if more == 0 || self.window > i64::from(MAX) {
                return Err(window_error(more));
            }
            self.send_waiting();
            return Ok(None);
        }
        self.check_opened(stream)?;
        let Some(open) = self.streams.get_mut(&stream) else { return Ok(None) };
        open.credit += i64::from(more);
        if more == 0 || self.stream_window + open.credit > i64::from(MAX) {
            return Ok(self.fail(stream, window_error(more).reason));
        }
        self.send_backlog(stream);
        Ok(None)
    }

    /// The client says what it allows, or has heard what the server allows.
    fn settle(&mut self, frame: Frame, content: &[u8]) -> Result<(), ConnectionError> {
        if frame.stream != 0 {
            return Err(protocol_error("SETTINGS belongs to a stream"));
        }
        let is_ack = frame.flags & frame::ACK != 0;
        if !content.len().is_multiple_of(6) || is_ack && !content.is_empty() {
            return Err(size_error("the length of SETTINGS is wrong"));
        }

        for mut setting in content.chunks(6) {
            let name = setting.get_u16();
            let value = setting.get_u32();
            match name {
                frame::INITIAL_WINDOW_SIZE if value > MAX => return Err(window_error(value)),
                frame::INITIAL_WINDOW_SIZE => self.stream_window = i64::from(value),
                frame::HEADER_TABLE_SIZE if value < FIRST_TABLE => self.owes_table_size = true,
                frame::MAX_FRAME_SIZE if !(16_384..1 << 24).contains(&value) => {
                    return Err(protocol_error("SETTINGS_MAX_FRAME_SIZE is out of range"));
                }
                frame::ENABLE_PUSH if value > 1 => return Err(protocol_error("SETTINGS_ENABLE_PUSH is out of range")),
                // Longer frames save nothing. Answers use no table, and nothing is pushed.
                _ => {}
            }
        }

        if !is_ack {
            put_head(&mut self.output, 0, frame::SETTINGS, frame::ACK, 0);
            self.send_waiting();
        }
        Ok(())
    }

    /// Breaks off a call.
    pub fn reset(&mut self, stream: u32, reason: ErrorCode) {
        if self.forget(stream) {
            self.put_reset(stream, reason);
        }
    }

    /// The client breaks a rule on an open stream, and the connection goes on.
    fn fail(&mut self, stream: u32, reason: ErrorCode) -> Option<Http2Event> {
        self.reset(stream, reason);
        Some(Http2Event::Reset { stream })
    }

    fn put_reset(&mut self, stream: u32, reason: ErrorCode) {
        self.closed.note_reset(stream);
        put_number(&mut self.output, frame::RST_STREAM, stream, reason as u32);
    }

    /// Whether the stream was there.
    fn forget(&mut self, stream: u32) -> bool {
        let Some(gone) = self.streams.remove(&stream) else { return false };
        if let Some(wait) = gone.wait {
            self.waiting.remove(stream, wait);
        }
        self.weight -= gone.weight;
        self.kept -= gone.kept;
        self.untaken -= gone.untaken as usize;
        self.release_connection_window();
        true
    }

    fn check_opened(&self, stream: u32) -> Result<(), ConnectionError> {
        if stream.is_multiple_of(2) || stream > self.newest && !self.is_closing {
            return Err(protocol_error("a frame belongs to a stream that is not open"));
        }
        Ok(())
    }

    /// Asks whether the client is there. It answers with a frame, whatever else it says.
    pub fn ping(&mut self) {
        put_head(&mut self.output, 8, frame::PING, 0, 0);
        self.output.put_u64(0);
    }

    /// Tells the client that no further request is taken. Those that it sent meanwhile are safe to repeat elsewhere.
    pub fn close(&mut self) {
        if !std::mem::replace(&mut self.is_closing, true) {
            self.go_away(ErrorCode::NoError);
        }
    }

    /// Whether the head of a request has begun and not ended.
    #[must_use]
    pub fn is_within_headers(&self) -> bool {
        self.block.is_some()
    }

    /// Whether no call is under way.
    #[must_use]
    pub fn is_idle(&self) -> bool {
        self.streams.is_empty()
    }

    /// What is to be sent. Whatever is sent is to be taken out.
    pub fn output(&mut self) -> &mut BytesMut {
        &mut self.output
    }

    fn go_away(&mut self, reason: ErrorCode) {
        put_head(&mut self.output, 8, frame::GOAWAY, 0, 0);
        self.output.put_u32(self.newest);
        self.output.put_u32(reason as u32);
    }

    fn broken(&mut self, reason: ErrorCode, rule: &'static str) -> ConnectionError {
        self.go_away(reason);
        ConnectionError { reason, rule }
    }
}

/// The head of a frame.
#[derive(Clone, Copy)]
struct Frame {
    kind: u8,
    flags: u8,
    stream: u32,
}

/// What follows a priority. Priorities have no effect, but a stream cannot depend on itself.
fn behind_priority(stream: u32, content: &[u8]) -> Result<&[u8], ConnectionError> {
    let (mut priority, rest) = content.split_at_checked(PRIORITY_BYTES).ok_or(size_error("a priority is too short"))?;
    if priority.get_u32() & MAX == stream { Err(protocol_error("a stream depends on itself")) } else { Ok(rest) }
}

/// The content without its padding.
fn unpadded(flags: u8, content: &[u8]) -> Result<&[u8], ConnectionError> {
    if flags & frame::PADDED == 0 {
        return Ok(content);
    }
    let within = content.split_first().and_then(|(padding, rest)| {
        let length = rest.len().checked_sub(usize::from(*padding))?;
        Some(&rest[..length])
    });
    within.ok_or(protocol_error("the padding is longer than its frame"))
}

const fn protocol_error(rule: &'static str) -> ConnectionError {
    ConnectionError { reason: ErrorCode::ProtocolError, rule }
}

const fn size_error(rule: &'static str) -> ConnectionError {
    ConnectionError { reason: ErrorCode::FrameSizeError, rule }
}

fn window_error(more: u32) -> ConnectionError {
    let reason = if more == 0 { ErrorCode::ProtocolError } else { ErrorCode::FlowControlError };
    ConnectionError { reason, rule: "a window is out of range" }
}
