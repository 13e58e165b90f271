//! The checksum chain of a snapshot, which proves that each block is intact and follows its predecessor.

use super::{CHECKSUM_BYTES, Corrupt, HEADER_BYTES, MAGIC, MAX_BLOCK_BYTES, block_bytes, checksum};

/// Adds headers and checksums to consecutive blocks.
#[derive(Default)]
pub(super) struct ChainWriter {
    sequence: u32,
    previous: u64,
}

impl ChainWriter {
    /// Fills in the header and appends the checksum. `block` holds room for the header, followed by the payload.
    pub(super) fn close(&mut self, block: &mut Vec<u8>, kind: u8) {
        let payload = u32::try_from(block.len() - HEADER_BYTES).expect("rows and changes are bounded");
        assert!(block.len() + CHECKSUM_BYTES <= MAX_BLOCK_BYTES, "a block of {} bytes", block.len());
        block[0] = kind;
        block[1..5].copy_from_slice(&self.sequence.to_le_bytes());
        block[5..HEADER_BYTES].copy_from_slice(&payload.to_le_bytes());
        self.previous = checksum(self.previous, block);
        block.extend_from_slice(&self.previous.to_le_bytes());
        self.sequence += 1;
    }
}

/// Verifies consecutive blocks.
#[derive(Default)]
pub(super) struct Chain {
    sequence: u32,
    previous: u64,
}

/// A verified block.
pub(super) struct VerifiedBlock<'b> {
    pub(super) kind: u8,
    pub(super) payload: &'b [u8],
}

impl Chain {
    /// The sequence number of the next block.
    pub(super) fn sequence(&self) -> u32 {
        self.sequence
    }

    /// Takes the next block apart, which another chain has verified.
    pub(super) fn trust_next<'b>(&mut self, block: &'b [u8]) -> VerifiedBlock<'b> {
        self.sequence += 1;
        VerifiedBlock { kind: block[0], payload: &block[HEADER_BYTES..block.len() - CHECKSUM_BYTES] }
    }

    /// Verifies the next block's length, checksum and sequence number.
    pub(super) fn verify_next<'b>(&mut self, block: &'b [u8]) -> Result<VerifiedBlock<'b>, Corrupt> {
        let sequence = self.sequence;
        let payload_begins = block.get(HEADER_BYTES..).unwrap_or_default();
        if sequence == 0 && !payload_begins.starts_with(&MAGIC) {
            return Err(Corrupt::Magic);
        }
        let header = block.first_chunk::<HEADER_BYTES>().ok_or(Corrupt::Length(sequence))?;
        if block_bytes(header)? != block.len() {
            return Err(Corrupt::Length(sequence));
        }
        let (content, sum) = block.split_at(block.len() - CHECKSUM_BYTES);
        let computed = checksum(self.previous, content);
        if sum != computed.to_le_bytes() || header[1..5] != sequence.to_le_bytes() {
            return Err(Corrupt::Checksum(sequence));
        }
        self.previous = computed;
        self.sequence += 1;
        Ok(VerifiedBlock { kind: header[0], payload: &content[HEADER_BYTES..] })
    }
}
