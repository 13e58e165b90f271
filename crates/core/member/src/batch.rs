//! Payload of one log entry: the deltas of one turn, with a checksum that the leader adds and every receiver verifies.

use std::ops::Range;

use bytes::{BufMut, Bytes, BytesMut};

/// The encoded deltas of one turn, in order. The log, the peer connections and the state machine share this buffer.
///
/// Layout, little-endian: CRC-32C of all that follows (4), format (1), then for each delta its length (4) and bytes.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Batch(Bytes);

/// Why bytes are not a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum DamagedBatch {
    /// The checksum does not match the content.
    #[error("the entry's checksum does not fit its content")]
    Checksum,
    /// The content does not follow the layout, or has a format this version does not know.
    #[error("the entry's content has an unknown layout (format {0})")]
    Layout(u8),
}

const FORMAT: u8 = 1;
const CHECKSUM_BYTES: usize = 4;
const HEADER_BYTES: usize = CHECKSUM_BYTES + 1;

impl Batch {
    /// Encodes the deltas of one turn, and adds the checksum.
    #[must_use]
    pub fn seal(deltas: &[Bytes]) -> Batch {
        let size = HEADER_BYTES + deltas.iter().map(|delta| 4 + delta.len()).sum::<usize>();
        let mut bytes = BytesMut::with_capacity(size);
        bytes.put_u32_le(0);
        bytes.put_u8(FORMAT);
        for delta in deltas {
            bytes.put_u32_le(u32::try_from(delta.len()).expect("a delta is bounded by the request limit"));
            bytes.put_slice(delta);
        }
        let checksum = crc32c::crc32c(&bytes[CHECKSUM_BYTES..]);
        bytes[..CHECKSUM_BYTES].copy_from_slice(&checksum.to_le_bytes());
        Batch(bytes.freeze())
    }

    /// Verifies the checksum and the layout of bytes from a peer or a file.
    ///
    /// # Errors
    /// [`DamagedBatch`] if the checksum or the layout is wrong.
    pub fn open(bytes: Bytes) -> Result<Batch, DamagedBatch> {
        let Some((checksum, content)) = bytes.split_at_checked(CHECKSUM_BYTES) else {
            return Err(DamagedBatch::Checksum);
        };
        if checksum != crc32c::crc32c(content).to_le_bytes() {
            return Err(DamagedBatch::Checksum);
        }
        let format = content.first().copied().unwrap_or_default();
        let batch = Batch(bytes);
        if format != FORMAT || batch.spans().last().map_or(HEADER_BYTES, |last| last.end) != batch.0.len() {
            return Err(DamagedBatch::Layout(format));
        }
        Ok(batch)
    }

    /// A copy that shares no buffer with other data.
    #[must_use]
    pub fn detached(&self) -> Batch {
        Batch(Bytes::copy_from_slice(&self.0))
    }

    /// The encoded batch, with its checksum.
    #[must_use]
    pub fn bytes(&self) -> &Bytes {
        &self.0
    }

    /// The deltas, in order.
    #[must_use]
    pub fn deltas(&self) -> Vec<Bytes> {
        self.spans().map(|span| self.0.slice(span)).collect()
    }

    /// The deltas, in order, without an allocation or a change of the buffer's reference count.
    pub(crate) fn borrowed_deltas(&self) -> impl Iterator<Item = &[u8]> + Clone {
        self.spans().map(|span| &self.0[span])
    }

    /// The byte ranges of the deltas. Stops before the first delta whose length exceeds the buffer.
    fn spans(&self) -> impl Iterator<Item = Range<usize>> + Clone {
        let span_at = |at: usize| {
            let length = self.0.get(at..at + 4)?.try_into().map(u32::from_le_bytes).ok()? as usize;
            let end = (at + 4).checked_add(length).filter(|&end| end <= self.0.len())?;
            Some(at + 4..end)
        };
        std::iter::successors(span_at(HEADER_BYTES), move |before| span_at(before.end))
    }
}

impl raft::Payload for Batch {
    fn weight(&self) -> usize {
        self.0.len()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample() -> Batch {
        Batch::seal(&[Bytes::from_static(b"one"), Bytes::new(), Bytes::from_static(b"three")])
    }

    #[test]
    fn a_batch_round_trips() {
        let batch = Batch::open(sample().bytes().clone()).expect("a sealed batch opens");
        assert_eq!(batch.deltas(), [&b"one"[..], b"", b"three"]);
    }

    #[test]
    fn every_flipped_bit_and_every_cut_is_noticed() {
        let sealed = sample().bytes().to_vec();
        for at in 0..sealed.len() {
            assert!(Batch::open(Bytes::copy_from_slice(&sealed[..at])).is_err(), "cut at {at}");
            for bit in 0..8 {
                let mut damaged = sealed.clone();
                damaged[at] ^= 1 << bit;
                assert!(Batch::open(damaged.into()).is_err(), "bit {bit} of byte {at}");
            }
        }
    }

    #[test]
    fn a_wrong_length_with_a_valid_checksum_is_refused() {
        let mut content = vec![FORMAT];
        content.extend_from_slice(&100_u32.to_le_bytes());
        content.extend_from_slice(b"short");
        let mut bytes = crc32c::crc32c(&content).to_le_bytes().to_vec();
        bytes.extend_from_slice(&content);
        assert_eq!(Batch::open(bytes.into()), Err(DamagedBatch::Layout(FORMAT)));
    }
}
