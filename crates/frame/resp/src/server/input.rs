//! The bytes that a connection has read, and the memory for a large command. Knows no command by its name.

use std::io;

use bytes::{BufMut as _, Bytes, BytesMut};
use frontend::BoxFuture;
use node::{Charge, Share};
use tokio::io::{AsyncRead, AsyncReadExt as _};

use crate::Request;
use crate::request::{Scanner, Unreadable, words};

/// The size of one read. A command up to this size needs no charge before it is read.
const READ_BYTES: usize = 8 << 10;
/// The copies of a command: two in a buffer that doubles, its words, and the request to the leader.
const COPIES: usize = 4;
/// The memory of one word beside its bytes, in the command and in its reply.
const WORD_BYTES: usize = 96;

#[derive(Default)]
pub(super) struct Input {
    buffer: BytesMut,
    scanner: Scanner,
    large: Large,
}

/// The memory for the next command.
#[derive(Default)]
enum Large {
    #[default]
    None,
    /// Nothing is read until the budget has room.
    Waiting(BoxFuture<'static, Charge>),
    Reading(Charge),
}

/// The result of [`Input::read`].
pub(super) enum Progress {
    Bytes,
    /// The memory for a large command is there.
    Memory,
    /// The client closed the connection.
    End,
}

impl Input {
    /// The next command with its memory. `None`: it is not complete yet.
    pub(super) fn take(&mut self, max_bytes: usize, share: &Share) -> Result<Option<(Request, Charge)>, Unreadable> {
        loop {
            let extent = self.scanner.scan(&self.buffer, max_bytes)?;
            let memory = |bytes: usize| COPIES * bytes + WORD_BYTES * extent.words;
            if !extent.is_exact || self.buffer.len() < extent.bytes {
                if extent.bytes > READ_BYTES && matches!(self.large, Large::None) {
                    // RESP announces no total size, and a task must not wait for a second charge.
                    let bytes = memory(if extent.is_exact { extent.bytes } else { max_bytes });
                    let share = share.clone();
                    self.large = Large::Waiting(Box::pin(async move { share.reserve(bytes).await }));
                }
                return Ok(None);
            }
            // A copy, so that a word that stays does not keep the buffer.
            let words = words(&Bytes::copy_from_slice(&self.buffer.split_to(extent.bytes)))?;
            self.scanner = Scanner::default();
            let charge = if let Large::Reading(mut charge) = std::mem::take(&mut self.large) {
                self.buffer = BytesMut::from(&self.buffer[..]);
                charge.resize(memory(extent.bytes));
                charge
            } else {
                share.charge(memory(extent.bytes))
            };
            if !words.is_empty() {
                return Ok(Some((Request { words }, charge)));
            }
        }
    }

    /// Whether the next command waits for memory.
    pub(super) fn is_waiting(&self) -> bool {
        matches!(self.large, Large::Waiting(_))
    }

    pub(super) fn is_empty(&self) -> bool {
        self.buffer.is_empty()
    }

    /// Reads more, or waits for the memory to do so. Nothing is lost if the future is dropped.
    pub(super) async fn read(&mut self, source: &mut (impl AsyncRead + Unpin)) -> io::Result<Progress> {
        if let Large::Waiting(reserved) = &mut self.large {
            self.large = Large::Reading(reserved.await);
            return Ok(Progress::Memory);
        }
        self.buffer.reserve(READ_BYTES);
        let read = source.read_buf(&mut (&mut self.buffer).limit(READ_BYTES)).await?;
        Ok(if read == 0 { Progress::End } else { Progress::Bytes })
    }
}
