//! Counts the messages of a gRPC call as their bytes pass, by the length that stands before each. Reads no message.

/// Bytes before a message: one says whether it is compressed, four are its length.
pub(crate) const PREFIX: usize = 5;

/// Where the bytes stand that passed so far.
#[derive(Debug, Default)]
pub struct MessageCounter {
    /// Bytes of the prefix that were seen.
    prefix: usize,
    /// Bytes that the message still has, once its prefix is complete.
    left: u32,
    is_compressed: bool,
}

impl MessageCounter {
    /// These bytes pass. Returns how many messages end in them.
    pub fn pass(&mut self, bytes: &[u8]) -> u64 {
        self.pass_with(bytes, |_, _| {})
    }

    /// Whether a message has begun and not ended.
    pub fn is_within_message(&self) -> bool {
        self.prefix > 0
    }

    /// As [`MessageCounter::pass`], and tells `begun` of each prefix that ends: whether the message is compressed, and its length.
    pub fn pass_with(&mut self, mut bytes: &[u8], mut begun: impl FnMut(bool, usize)) -> u64 {
        let mut ended = 0;
        while let Some((byte, rest)) = bytes.split_first() {
            if self.prefix < PREFIX {
                self.left = if self.prefix == 0 { 0 } else { self.left << 8 | u32::from(*byte) };
                self.prefix += 1;
                match self.prefix {
                    1 => self.is_compressed = *byte != 0,
                    PREFIX => begun(self.is_compressed, self.left as usize),
                    _ => {}
                }
                bytes = rest;
            } else {
                let taken = bytes.len().min(self.left as usize);
                self.left -= u32::try_from(taken).unwrap_or(self.left);
                bytes = &bytes[taken..];
            }
            if self.prefix == PREFIX && self.left == 0 {
                ended += 1;
                self.prefix = 0;
            }
        }
        ended
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_message_counts_when_its_last_byte_passed_however_it_is_cut() {
        let bytes = [&[0, 0, 0, 0, 3][..], b"abc", &[0, 0, 0, 0, 0], &[1, 0, 0, 1, 0], &[7; 256], &[0, 0, 0]].concat();
        assert_eq!(MessageCounter::default().pass(&bytes), 3);
        for size in [1, 2, 5, 7, 100] {
            let mut frames = MessageCounter::default();
            assert_eq!(bytes.chunks(size).map(|piece| frames.pass(piece)).sum::<u64>(), 3, "pieces of {size}");
        }
        let mut cut = MessageCounter::default();
        assert_eq!((cut.pass(&bytes[..7]), cut.pass(&bytes[7..8])), (0, 1));
    }
}
