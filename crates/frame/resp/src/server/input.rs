//! The commands in the bytes of a connection, and their cost in memory.

use bytes::Bytes;
use frontend::FramedConnection;
use frontend::ports::framed::READ_BYTES;
use node::{Charge, Share};

use crate::request::{Scanner, Unreadable, words};
use crate::{ProtocolError, Request};

/// The copies of a command: two in a buffer that doubles, its words, and the request to the leader.
const COPIES: usize = 4;
/// The memory of one word beside its bytes, in the command and in its reply.
const WORD_BYTES: usize = 96;

/// The next command with its memory. `None`: it is not complete yet.
pub(super) fn take_command(
    framed: &mut FramedConnection,
    scanner: &mut Scanner,
    max_bytes: usize,
    words_max: usize,
    share: &Share,
) -> Result<Option<(Request, Charge)>, Unreadable> {
    loop {
        let extent = scanner.scan(framed.input(), max_bytes)?;
        if extent.words > words_max {
            return Err(ProtocolError::new("unauthenticated multibulk length").into());
        }

        let memory = |bytes: usize| COPIES * bytes + WORD_BYTES * extent.words;
        let taken = if extent.is_exact { framed.take(extent.bytes) } else { None };
        let Some((bytes, charge)) = taken else {
            if extent.bytes > READ_BYTES {
                // RESP announces no total size.
                framed.expect_large(None, memory(if extent.is_exact { extent.bytes } else { max_bytes }));
            }
            return Ok(None);
        };

        // A copy, so that a word that stays does not keep the buffer.
        let words = words(&Bytes::copy_from_slice(&bytes))?;
        *scanner = Scanner::default();

        let charge = match charge {
            Some(mut charge) => {
                charge.resize(memory(extent.bytes));
                charge
            }
            None => share.charge(memory(extent.bytes)),
        };
        if !words.is_empty() {
            return Ok(Some((Request { words }, charge)));
        }
    }
}
