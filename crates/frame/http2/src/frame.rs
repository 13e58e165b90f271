//! The frame format (RFC 9113, section 6).

use bytes::{BufMut, BytesMut};

/// What a client says first.
pub const PREFACE: &[u8] = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n";

/// Bytes before the content of a frame.
pub(crate) const FRAME_HEADER_BYTES: usize = 9;

/// The longest content that is taken: what every peer must take, and no more.
pub(crate) const PAYLOAD_MAX: usize = 16_384;

pub(crate) const DATA: u8 = 0;
pub(crate) const HEADERS: u8 = 1;
pub(crate) const PRIORITY: u8 = 2;
pub(crate) const RST_STREAM: u8 = 3;
pub(crate) const SETTINGS: u8 = 4;
pub(crate) const PUSH_PROMISE: u8 = 5;
pub(crate) const PING: u8 = 6;
pub(crate) const GOAWAY: u8 = 7;
pub(crate) const WINDOW_UPDATE: u8 = 8;
pub(crate) const CONTINUATION: u8 = 9;

pub(crate) const ACK: u8 = 0x01;
pub(crate) const END_STREAM: u8 = 0x01;
pub(crate) const END_HEADERS: u8 = 0x04;
pub(crate) const PADDED: u8 = 0x08;
pub(crate) const WITH_PRIORITY: u8 = 0x20;

pub(crate) const HEADER_TABLE_SIZE: u16 = 1;
pub(crate) const MAX_CONCURRENT_STREAMS: u16 = 3;
pub(crate) const ENABLE_PUSH: u16 = 2;
pub(crate) const INITIAL_WINDOW_SIZE: u16 = 4;
pub(crate) const MAX_FRAME_SIZE: u16 = 5;
pub(crate) const MAX_HEADER_LIST_SIZE: u16 = 6;

/// Why a stream is reset, or a connection ends. The standard calls it an error code.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[repr(u32)]
#[allow(missing_docs, reason = "each is the code of that name")]
pub enum ErrorCode {
    NoError = 0,
    ProtocolError = 1,
    InternalError = 2,
    FlowControlError = 3,
    StreamClosed = 5,
    FrameSizeError = 6,
    RefusedStream = 7,
    Cancel = 8,
    CompressionError = 9,
    EnhanceYourCalm = 11,
}

/// Writes what stands before a frame's content.
pub(crate) fn put_head(output: &mut BytesMut, length: usize, kind: u8, flags: u8, stream: u32) {
    let length = u32::try_from(length).expect("the content of a frame is short");
    let [_, high, middle, low] = length.to_be_bytes();
    let [a, b, c, d] = stream.to_be_bytes();
    output.extend_from_slice(&[high, middle, low, kind, flags, a, b, c, d]);
}

/// Writes a frame whose content is one number.
pub(crate) fn put_number(output: &mut BytesMut, kind: u8, stream: u32, number: u32) {
    put_head(output, 4, kind, 0, stream);
    output.put_u32(number);
}

/// Writes a head, in several frames if it is long.
pub(crate) fn put_block(output: &mut BytesMut, stream: u32, flags: u8, block: &[u8]) {
    let mut kind = HEADERS;
    let mut flags = flags;
    let mut rest = block;
    loop {
        let (content, behind) = rest.split_at(rest.len().min(PAYLOAD_MAX));
        let end = if behind.is_empty() { END_HEADERS } else { 0 };
        put_head(output, content.len(), kind, flags | end, stream);
        output.put_slice(content);
        if behind.is_empty() {
            return;
        }
        kind = CONTINUATION;
        flags = 0;
        rest = behind;
    }
}
