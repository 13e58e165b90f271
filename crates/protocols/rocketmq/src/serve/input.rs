//! The bytes that a connection has read, and the memory for a large frame. Knows no request by its code.

use std::io;
use std::pin::Pin;

use bytes::{BufMut as _, Bytes, BytesMut};
use node::{Charge, Share};
use tokio::io::{AsyncRead, AsyncReadExt as _};

use crate::wire::{FrameError, Lengths};

/// Room for what comes next. A frame up to this size needs no charge before it is read.
const READ_BYTES: usize = 8 << 10;

/// What a connection has read.
#[derive(Default)]
pub(super) struct Input {
    buffer: BytesMut,
    large: Large,
}

/// The memory for the next frame.
#[derive(Default)]
enum Large {
    #[default]
    None,
    /// Nothing is read until the budget has room for a frame of this size.
    Waiting(usize, Pin<Box<dyn Future<Output = Charge> + Send>>),
    Reading(usize, Charge),
}

/// A frame without its length. A large one has a charge for itself and its decoding.
pub(super) struct Received {
    pub(super) bytes: Bytes,
    pub(super) header_bytes: usize,
    pub(super) charge: Option<Charge>,
}

/// What [`Input::read`] achieved.
#[derive(PartialEq, Eq)]
pub(super) enum Progress {
    Bytes,
    /// The memory for a large frame is there.
    Memory,
    /// The client closed the connection.
    End,
}

impl Input {
    /// The next frame; none if it is not there as a whole yet.
    pub(super) fn take(&mut self, limit: usize, share: &Share) -> Result<Option<Received>, FrameError> {
        let Some(Lengths { frame, header }) = Lengths::of(&self.buffer, limit)? else { return Ok(None) };
        if frame > READ_BYTES && matches!(self.large, Large::None) {
            // A body is copied once, with quotes around its keys. A field is copied into a command, and that is encoded.
            let (share, bytes) = (share.clone(), 3 * frame + 2 * header);
            self.large = Large::Waiting(4 + frame, Box::pin(async move { share.reserve(bytes).await }));
        }
        if self.is_waiting() || self.buffer.len() < 4 + frame {
            return Ok(None);
        }
        let bytes = self.buffer.split_to(4 + frame).freeze().slice(4..);
        let Large::Reading(_, charge) = std::mem::take(&mut self.large) else {
            return Ok(Some(Received { bytes, header_bytes: header, charge: None }));
        };
        // The rest must not keep the frame's allocation.
        self.buffer = BytesMut::from(&self.buffer[..]);
        Ok(Some(Received { bytes, header_bytes: header, charge: Some(charge) }))
    }

    /// Whether the next frame waits for memory.
    pub(super) fn is_waiting(&self) -> bool {
        matches!(self.large, Large::Waiting(..))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    /// Reads more, or waits for the memory to do so. Nothing is lost if the future is dropped.
    pub(super) async fn read(&mut self, source: &mut (impl AsyncRead + Unpin)) -> io::Result<Progress> {
        let room = match &mut self.large {
            Large::Waiting(bytes, reserved) => {
                let (bytes, charge) = (*bytes, reserved.await);
                let mut whole = BytesMut::with_capacity(bytes.max(self.buffer.len()));
                whole.extend_from_slice(&self.buffer);
                (self.buffer, self.large) = (whole, Large::Reading(bytes, charge));
                return Ok(Progress::Memory);
            }
            Large::Reading(bytes, _) => *bytes - self.buffer.len(),
            Large::None => READ_BYTES,
        };
        self.buffer.reserve(room);
        let read = source.read_buf(&mut (&mut self.buffer).limit(room)).await?;
        Ok(if read == 0 { Progress::End } else { Progress::Bytes })
    }
}
