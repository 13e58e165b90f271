//! One stream of a connection: how much either end may still send, and what waits for that. Knows no other stream.

use std::collections::VecDeque;

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};

use crate::frame::{self, put_block, put_head};

/// A part of an answer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Part {
    /// Its head, see [`crate::head_block`].
    Head(Bytes),
    /// Some of its body.
    Data(Bytes),
    /// Fields behind the body, or a head without a body; the answer ends.
    Last(Bytes),
    /// The answer ends without such fields.
    End,
}

/// A stream that is not over at both ends.
#[derive(Debug)]
pub(crate) struct Stream {
    /// Bytes that may be sent before the client allows more. Below zero if it takes back what it allowed.
    pub(crate) window: i64,
    /// Parts that wait for that, in order.
    pub(crate) backlog: VecDeque<Part>,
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
}

impl Stream {
    pub(crate) fn new(window: i64, allowed: u32, is_asked: bool) -> Stream {
        Stream { window, backlog: VecDeque::new(), allowed, untaken: 0, taken: 0, announced: None, is_asked }
    }

    /// Counts bytes of the body. False if the body is longer than its `content-length`, or is complete and shorter.
    pub(crate) fn fits_content_length(&mut self, bytes: usize) -> bool {
        let Some(announced) = self.announced else { return true };
        self.announced = announced.checked_sub(bytes as u64);
        self.announced.is_some_and(|left| left == 0 || !self.is_asked)
    }
}

/// Writes a part as far as the windows allow. Gives back what is left of it.
pub(crate) fn put_part(
    output: &mut BytesMut,
    stream: u32,
    open: &mut Stream,
    window: &mut i64,
    part: Part,
) -> Option<Part> {
    match part {
        Part::Head(block) => put_block(output, stream, 0, &block),
        Part::Last(block) => put_block(output, stream, frame::END_STREAM, &block),
        Part::End => put_head(output, 0, frame::DATA, frame::END_STREAM, stream),
        Part::Data(mut data) => {
            while !data.is_empty() {
                let allowed = usize::try_from(open.window.min(*window)).unwrap_or(0);
                let length = allowed.min(frame::CONTENT_MAX).min(data.len());
                if length == 0 {
                    return Some(Part::Data(data));
                }
                put_head(output, length, frame::DATA, 0, stream);
                output.put_slice(&data[..length]);
                data.advance(length);
                open.window -= length as i64;
                *window -= length as i64;
            }
        }
    }
    None
}

/// The block behind the statement that no table is used.
pub(crate) fn without_table(block: &[u8]) -> Bytes {
    [&[0x20][..], block].concat().into()
}
