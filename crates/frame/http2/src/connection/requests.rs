//! The requests of a connection: their heads, their bodies, and the windows for those.

use std::cmp::Reverse;

use bytes::Bytes;
use http::{HeaderMap, StatusCode};

use super::{ConnectionError, Frame, Http2Connection, Http2Event, PartialBlock, protocol_error, unpadded};
use crate::closed::CloseReason;
use crate::frame::{self, ErrorCode, put_number};
use crate::hpack::{RequestError, header_block};
use crate::stream::{ResponsePart, Stream};

const UNREADABLE: ConnectionError =
    ConnectionError { reason: ErrorCode::CompressionError, rule: "a head cannot be read" };
const TOO_MUCH: ConnectionError =
    ConnectionError { reason: ErrorCode::FlowControlError, rule: "the client sends more than it may" };
const ENDED: ConnectionError =
    ConnectionError { reason: ErrorCode::StreamClosed, rule: "a request goes on behind its end" };

impl Http2Connection {
    /// A part of a head came, the last one if the flags say so.
    pub(super) fn head(
        &mut self,
        mut block: PartialBlock,
        flags: u8,
        bytes: &[u8],
    ) -> Result<Option<Http2Event>, ConnectionError> {
        if block.bytes.len() + bytes.len() > 2 * self.settings.header_bytes as usize + frame::PAYLOAD_MAX {
            return Err(ConnectionError { reason: ErrorCode::EnhanceYourCalm, rule: "a head is too long" });
        }

        if flags & frame::END_HEADERS == 0 {
            block.bytes.extend_from_slice(bytes);
            self.block = Some(block);
            return Ok(None);
        }

        let PartialBlock { stream, is_complete, bytes: mut before } = block;
        let bytes = if before.is_empty() {
            bytes
        } else {
            before.extend_from_slice(bytes);
            &before[..]
        };

        if stream <= self.newest || self.is_closing {
            let is_sound = self.decoder.trailers(bytes).map_err(|_| UNREADABLE)?;
            return if stream <= self.newest { self.trailers(stream, is_complete && is_sound) } else { Ok(None) };
        }

        if stream.is_multiple_of(2) {
            return Err(protocol_error("a client opens a stream of the server"));
        }
        self.closed.note_opened(self.newest, stream);
        self.newest = stream;

        let head = self.decoder.head(bytes).map_err(|_| UNREADABLE)?;
        if self.streams.len() >= self.settings.streams as usize {
            self.put_reset(stream, ErrorCode::RefusedStream);
            return Ok(None);
        }

        match head {
            Ok(head) if !is_complete || head.content_length.is_none_or(|length| length == 0) => {
                let opened = Stream::new(self.settings.initial_window, is_complete);
                self.streams.insert(stream, Stream { announced: head.content_length, ..opened });
                Ok(Some(Http2Event::Request { stream, head, is_complete }))
            }
            Ok(_) | Err(RequestError::Malformed) => {
                self.put_reset(stream, ErrorCode::ProtocolError);
                Ok(None)
            }
            Err(RequestError::TooLarge) => {
                let status = StatusCode::REQUEST_HEADER_FIELDS_TOO_LARGE;
                self.streams.insert(stream, Stream::new(self.settings.initial_window, is_complete));
                self.send(stream, [ResponsePart::Last(header_block(status, &HeaderMap::new()))]);
                Ok(None)
            }
        }
    }

    /// Fields behind the body of a request: they only end it.
    fn trailers(&mut self, stream: u32, is_sound: bool) -> Result<Option<Http2Event>, ConnectionError> {
        self.check_opened(stream)?;
        let Some(open) = self.streams.get_mut(&stream) else {
            return match self.closed.closure(stream) {
                CloseReason::Reset => Ok(None),
                CloseReason::Known => Err(ENDED),
                CloseReason::Skipped => Err(protocol_error("a new stream has a lower number than the one before")),
            };
        };
        if open.is_asked {
            return Err(ENDED);
        }
        open.is_asked = true;
        if !is_sound || !open.fits_content_length(0) {
            return Ok(self.fail(stream, ErrorCode::ProtocolError));
        }
        Ok(Some(Http2Event::Data { stream, data: Bytes::new(), is_complete: true }))
    }

    pub(super) fn data(&mut self, frame: Frame, content: Bytes) -> Result<Option<Http2Event>, ConnectionError> {
        let Frame { flags, stream, .. } = frame;
        self.check_opened(stream)?;

        let length = u32::try_from(content.len()).expect("the content of a frame is short");
        self.arrived += length;
        if self.arrived > self.settings.connection_window {
            return Err(TOO_MUCH);
        }
        self.release_connection_window();

        let data = if flags & frame::PADDED == 0 { content } else { content.slice_ref(unpadded(flags, &content)?) };
        let Some(open) = self.streams.get_mut(&stream) else {
            if stream <= self.newest && self.closed.closure(stream) != CloseReason::Reset {
                self.put_reset(stream, ErrorCode::StreamClosed);
            }
            return Ok(None);
        };
        if open.is_asked {
            return Err(ENDED);
        }

        open.allowed = open.allowed.checked_sub(length).ok_or(TOO_MUCH)?;
        open.untaken += length;
        self.untaken += length as usize;
        self.may_shed |= length > 0;
        open.is_asked = flags & frame::END_STREAM != 0;
        let is_complete = open.is_asked;
        if !open.fits_content_length(data.len()) {
            return Ok(self.fail(stream, ErrorCode::ProtocolError));
        }

        if data.len() < length as usize {
            // Nobody will take the padding.
            self.consume(stream, length as usize - data.len());
        }
        Ok(Some(Http2Event::Data { stream, data, is_complete }))
    }

    /// So many bytes of a request are not held any more: the client may send others.
    pub fn consume(&mut self, stream: u32, bytes: usize) {
        let Some(open) = self.streams.get_mut(&stream) else { return };
        let bytes = open.untaken.min(u32::try_from(bytes).unwrap_or(u32::MAX));
        open.untaken -= bytes;
        self.untaken -= bytes as usize;
        open.taken += bytes;
        if !open.is_asked && open.taken > self.settings.stream_window / 2 {
            put_number(&mut self.output, frame::WINDOW_UPDATE, stream, open.taken);
            open.allowed += open.taken;
            open.taken = 0;
        }
        self.release_connection_window();
    }

    /// Resets streams whose answers the client does not read, if the requests behind them take up most of
    /// [`Http2Settings::unconsumed_bytes`](super::Http2Settings::unconsumed_bytes), and returns them. Call it before each wait for the client.
    /// Such streams would hold the window of the connection for good. All others wait only for the server, which frees it by itself.
    pub fn shed(&mut self) -> Vec<u32> {
        let limit = self.settings.unconsumed_bytes;
        let mut shed = Vec::new();
        if self.untaken <= limit || !std::mem::take(&mut self.may_shed) {
            return shed;
        }
        let unread = self.waiting.streams().filter_map(|stream| Some((self.streams.get(&stream)?.untaken, stream)));
        let mut unread: Vec<_> = unread.map(|(bytes, stream)| (Reverse(bytes as usize), stream)).collect();
        unread.sort_unstable();
        let mut held: usize = unread.iter().map(|(Reverse(bytes), _)| bytes).sum();
        for (Reverse(bytes), stream) in unread {
            // Well below the limit, so that the other calls have room.
            if held <= limit - limit / 4 {
                break;
            }
            held -= bytes;
            self.reset(stream, ErrorCode::EnhanceYourCalm);
            shed.push(stream);
        }
        shed
    }

    /// Gives the window of the connection back once half of it is used, unless too many bytes wait to be taken.
    pub(super) fn release_connection_window(&mut self) {
        if self.arrived > self.settings.connection_window / 2 && self.untaken <= self.settings.unconsumed_bytes {
            put_number(&mut self.output, frame::WINDOW_UPDATE, 0, std::mem::take(&mut self.arrived));
        }
    }
}
