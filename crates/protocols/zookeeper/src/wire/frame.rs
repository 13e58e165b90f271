//! Cuts a stream of bytes into frames. A frame's length is checked before anything is kept for it, and the
//! buffer grows with the bytes that came until the connection has the memory for the whole frame.

use bytes::{Buf, Bytes, BytesMut};

use super::{OpCode, Reader, RequestHeader};

/// Why a stream cannot be read on.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum FrameError {
    /// The announced frame is larger than allowed.
    #[error(
        "request too large: {length} bytes, the limit is {limit}. See zookeeper.max_request_bytes (jute.maxbuffer)"
    )]
    TooLarge {
        /// Announced length.
        length: u32,
        /// The limit.
        limit: usize,
    },
    /// The announced length is below zero.
    #[error("invalid frame length {0}")]
    Negative(i32),
}

/// Room for the next read: enough for most requests in the first case, for large ones in few reads in the second.
const READ_BYTES_MIN: usize = 4 * 1024;
const READ_BYTES_MAX: usize = 64 * 1024;

/// Bytes of the length that stands before each frame.
const LENGTH_BYTES: usize = 4;

/// What the first bytes of a request tell.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FrameHead {
    /// Bytes of the frame.
    pub(crate) length: usize,
    /// `None` if it is unknown, or if the frame is too short to have one.
    pub(crate) opcode: Option<OpCode>,
}

/// The bytes of one connection that are not consumed yet, and how long a frame of it may be.
#[derive(Debug)]
pub(crate) struct Frames {
    /// Filled from the socket, at its end.
    pub(crate) buffer: BytesMut,
    pub(crate) limit: usize,
    /// The most room for a read, and the largest frame whose buffer is kept.
    pub(crate) read_bytes: usize,
}

impl Frames {
    pub(crate) fn new(limit: usize) -> Frames {
        Frames { buffer: BytesMut::new(), limit, read_bytes: READ_BYTES_MAX }
    }

    /// The first four bytes, which before the first frame may be a word for people instead of a length.
    pub(crate) fn word(&self) -> Option<[u8; 4]> {
        self.buffer.first_chunk().copied()
    }

    /// Makes room for a read: as much as the frame that has begun lacks, within bounds.
    pub(crate) fn make_room(&mut self) {
        let announced = self.word().map_or(0, i32::from_be_bytes);
        let lacking = usize::try_from(announced).unwrap_or(0).saturating_sub(self.buffer.len());
        self.buffer.reserve(lacking.min(self.read_bytes).max(READ_BYTES_MIN));
    }

    /// Makes room for all of the frame that has begun, so that the buffer does not double.
    pub(crate) fn make_room_for_frame(&mut self) {
        if let Ok(Some(length)) = self.length_at(0) {
            self.buffer.reserve((LENGTH_BYTES + length + READ_BYTES_MIN).saturating_sub(self.buffer.len()));
        }
    }

    /// Whether the next frame has begun, and is not whole.
    pub(crate) fn is_partial(&self) -> bool {
        let lacks_bytes = |length: Option<usize>| length.is_none_or(|length| self.buffer.len() < LENGTH_BYTES + length);
        !self.buffer.is_empty() && self.length_at(0).is_ok_and(lacks_bytes)
    }

    /// The head of the next request, `None` while bytes of it are missing.
    ///
    /// # Errors
    /// As [`Frames::next`].
    pub(crate) fn head(&self) -> Result<Option<FrameHead>, FrameError> {
        Ok(self.length_at(0)?.and_then(|length| self.head_at(0, length)))
    }

    /// The next whole frame, `None` while bytes are missing.
    ///
    /// # Errors
    /// [`FrameError`] as soon as the length is read; the connection cannot be read on.
    pub(crate) fn next(&mut self) -> Result<Option<Bytes>, FrameError> {
        let Some(length) = self.length_at(0)?.filter(|length| self.buffer.len() >= LENGTH_BYTES + length) else {
            return Ok(None);
        };
        self.buffer.advance(LENGTH_BYTES);
        let frame = self.buffer.split_to(length).freeze();
        if length > self.read_bytes {
            // The large buffer goes with its frame.
            self.buffer = BytesMut::from(&self.buffer[..]);
        }
        Ok(Some(frame))
    }

    /// The whole frames, up to the first invalid one. They stay in the buffer.
    pub(crate) fn whole(&self) -> impl Iterator<Item = &[u8]> {
        let mut at = 0;
        std::iter::from_fn(move || {
            let length = self.length_at(at).ok()??;
            let frame = self.buffer[at + LENGTH_BYTES..].get(..length)?;
            at += LENGTH_BYTES + length;
            Some(frame)
        })
    }

    /// Drops the first `count` of the [whole](Frames::whole) frames, which have `bytes` together.
    pub(crate) fn skip(&mut self, count: usize, bytes: usize) {
        self.buffer.advance(count * LENGTH_BYTES + bytes);
    }

    /// Takes the pings out that wait among the frames. The next frame stays if the connection `has_begun` to take it.
    pub(crate) fn take_pings(&mut self, has_begun: bool) -> Vec<Bytes> {
        const PING: FrameHead = FrameHead { length: RequestHeader::BYTES, opcode: Some(OpCode::Ping) };
        let mut pings = Vec::new();
        let mut at = 0;
        let mut kept = 0;
        while let Ok(Some(length)) = self.length_at(at)
            && let end = at + LENGTH_BYTES + length
            && end <= self.buffer.len()
        {
            if (at > 0 || !has_begun) && self.head_at(at, length) == Some(PING) {
                pings.push(Bytes::copy_from_slice(&self.buffer[at + LENGTH_BYTES..end]));
            } else {
                self.buffer.copy_within(at..end, kept);
                kept += end - at;
            }
            at = end;
        }
        if kept < at {
            self.buffer.copy_within(at.., kept);
            self.buffer.truncate(self.buffer.len() - (at - kept));
        }
        pings
    }

    fn head_at(&self, at: usize, length: usize) -> Option<FrameHead> {
        let header = self.buffer[at + LENGTH_BYTES..].get(..length.min(RequestHeader::BYTES))?;
        let opcode = RequestHeader::read(&mut Reader::new(header)).ok();
        Some(FrameHead { length, opcode: opcode.and_then(|header| OpCode::from_number(header.opcode)) })
    }

    fn length_at(&self, at: usize) -> Result<Option<usize>, FrameError> {
        let Some(head) = self.buffer[at..].first_chunk() else { return Ok(None) };
        let announced = i32::from_be_bytes(*head);
        let length = u32::try_from(announced).map_err(|_| FrameError::Negative(announced))?;
        let limit = self.limit;
        let whole = usize::try_from(length).ok().filter(|&length| length <= limit);
        whole.map(Some).ok_or(FrameError::TooLarge { length, limit })
    }
}
