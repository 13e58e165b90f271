//! Helpers for long runs of zeros, such as the unused part of a segment. These functions are not generic, so debug
//! builds of other crates use this crate's optimised code.

/// Zeros are compared in blocks of this size.
const BLOCK: [u8; 512] = [0; 512];

/// Gives a buffer this length. New bytes are zeros.
pub(crate) fn resize(buffer: &mut Vec<u8>, length: usize) {
    buffer.resize(length, 0);
}

/// The number of bytes before the zeros at the end.
pub(crate) fn used(bytes: &[u8]) -> usize {
    let blocks = bytes.rchunks_exact(BLOCK.len()).take_while(|block| *block == BLOCK).count();
    bytes[..bytes.len() - blocks * BLOCK.len()].iter().rposition(|&byte| byte != 0).map_or(0, |last| last + 1)
}

#[cfg(test)]
mod tests {
    #[test]
    fn the_last_byte_that_is_not_zero_is_found_anywhere() {
        let mut bytes = [0; 1500];
        assert_eq!(super::used(&bytes), 0);
        for last in 0..bytes.len() {
            bytes[last] = 1;
            assert_eq!(super::used(&bytes), last + 1);
        }
    }
}
