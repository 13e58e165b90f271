//! One stream of a connection: how much either end may still send, and what waits for that.

use std::collections::VecDeque;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

use crate::frame::{self, put_block, put_head};
use crate::waiting::Wait;

/// While the output is longer, no more is added to it than short parts.
pub(crate) const OUTPUT_BYTES: usize = 64 * 1024;

/// A part up to this length does not wait for room in the output, so a sign of life passes large answers.
const SHORT_BYTES: usize = 2048;

/// A part of an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ResponsePart {
    /// Its head, see [`crate::header_block`].
    Head(Bytes),
    /// Some of its body.
    Data(Bytes),
    /// Fields behind the body, or a head without a body; the answer ends.
    Last(Bytes),
    /// The answer ends without such fields.
    End,
}

/// A stream that is not over at both ends.
#[derive(Debug, Default)]
pub(crate) struct Stream {
    /// Bytes that may be sent, less the client's initial window. So a new initial window changes no stream.
    pub(crate) credit: i64,
    /// Parts that wait, in order.
    pub(crate) backlog: VecDeque<ResponsePart>,
    /// What they wait for, if there are any.
    pub(crate) wait: Option<Wait>,
    /// Bytes that the client may still send.
    pub(crate) allowed: u32,
    /// Bytes that came and were not taken yet.
    pub(crate) untaken: u32,
    /// Bytes that were taken, and that the client was not told of.
    pub(crate) taken: u32,
    /// Bytes of the body that `content-length` announced, and that have not come yet.
    pub(crate) announced: Option<u64>,
    /// The request is complete.
    pub(crate) is_asked: bool,
    /// The request has its whole window.
    pub(crate) is_admitted: bool,
    /// Bytes that the server holds for the state of the call.
    pub(crate) weight: usize,
    /// Bytes that it holds for a request that it took without admitting it.
    pub(crate) kept: usize,
}

impl Stream {
    pub(crate) fn new(allowed: u32, is_asked: bool) -> Stream {
        Stream { allowed, is_asked, ..Stream::default() }
    }

    /// Bytes of the body that wait.
    pub(crate) fn backlog_bytes(&self) -> usize {
        self.backlog.iter().map(|part| if let ResponsePart::Data(data) = part { data.len() } else { 0 }).sum()
    }

    /// Counts bytes of the body. False if the body is longer than its `content-length`, or is complete and shorter.
    pub(crate) fn fits_content_length(&mut self, bytes: usize) -> bool {
        let Some(announced) = self.announced else { return true };
        self.announced = announced.checked_sub(bytes as u64);
        self.announced.is_some_and(|left| left == 0 || !self.is_asked)
    }
}

/// Writes a part, with `allowed` bytes of a body at most. Returns how many it wrote of those, and what is left of the part.
pub(crate) fn put_part(
    output: &mut BytesMut,
    stream: u32,
    allowed: i64,
    part: ResponsePart,
) -> (i64, Option<ResponsePart>) {
    let mut sent = 0;
    match part {
        ResponsePart::Head(block) => put_block(output, stream, 0, &block),
        ResponsePart::Last(block) => put_block(output, stream, frame::END_STREAM, &block),
        ResponsePart::End => put_head(output, 0, frame::DATA, frame::END_STREAM, stream),
        ResponsePart::Data(mut data) => {
            if data.len() > frame::PAYLOAD_MAX {
                // Once, and not for each frame: growing copies all that the output holds.
                let room = OUTPUT_BYTES.saturating_sub(output.len());
                let bytes = usize::try_from(allowed).unwrap_or(0).min(data.len()).min(room);
                output.reserve(bytes + bytes.div_ceil(frame::PAYLOAD_MAX) * frame::FRAME_HEADER_BYTES);
            }

            while !data.is_empty() {
                let length = usize::try_from(allowed - sent).unwrap_or(0).min(frame::PAYLOAD_MAX).min(data.len());
                if length == 0 || output.len() >= OUTPUT_BYTES && data.len() > SHORT_BYTES {
                    return (sent, Some(ResponsePart::Data(data)));
                }
                put_head(output, length, frame::DATA, 0, stream);
                output.put_slice(&data[..length]);
                data.advance(length);
                sent += length as i64;
            }
        }
    }
    (sent, None)
}

/// The block behind the statement that no table is used.
pub(crate) fn without_table(block: &[u8]) -> Bytes {
    [&[0x20][..], block].concat().into()
}
