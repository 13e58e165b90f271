//! The short edge labels that are stored inline in slots, and fast comparisons of byte strings.

/// At most `N` bytes, stored inline.
#[derive(Clone, Copy)]
pub(super) struct Label<const N: usize> {
    length: u8,
    bytes: [u8; N],
}

impl<const N: usize> Label<N> {
    pub(super) const EMPTY: Self = Label { length: 0, bytes: [0; N] };

    /// # Panics
    /// If there are more than `N` bytes.
    pub(super) fn new(label: &[u8]) -> Self {
        assert!(label.len() <= N, "the label must fit inline");
        let mut bytes = [0; N];
        bytes[..label.len()].copy_from_slice(label);
        let length = u8::try_from(label.len()).expect("no inline label is longer than 255 bytes");
        Label { length, bytes }
    }

    pub(super) fn as_slice(&self) -> &[u8] {
        &self.bytes[..usize::from(self.length)]
    }

    /// Appends the label to a key. Copying all `N` bytes and truncating avoids a call of `memcpy`.
    pub(super) fn append_to(&self, key: &mut Vec<u8>) {
        let end = key.len() + self.len();
        key.extend_from_slice(&self.bytes);
        key.truncate(end);
    }

    pub(super) fn len(&self) -> usize {
        usize::from(self.length)
    }
}

/// Strips the prefix `label` from `rest`. `None` if it is not a prefix.
#[inline]
pub(super) fn strip_prefix<'a>(rest: &'a [u8], label: &[u8]) -> Option<&'a [u8]> {
    let (beginning, left) = rest.split_at_checked(label.len())?;
    equal(beginning, label).then_some(left)
}

/// Whether two strings are equal. Up to 16 bytes, it compares the first and the last word, which avoids `memcmp`.
#[inline]
pub(super) fn equal(one: &[u8], other: &[u8]) -> bool {
    fn ends<const N: usize>(one: &[u8], other: &[u8]) -> Option<bool> {
        let firsts = one.first_chunk::<N>()? == other.first_chunk::<N>()?;
        let lasts = one.last_chunk::<N>()? == other.last_chunk::<N>()?;
        Some(firsts & lasts)
    }
    if one.len() != other.len() {
        return false;
    }
    match one.len() {
        17.. => one == other,
        8.. => ends::<8>(one, other).is_some_and(|equal| equal),
        4.. => ends::<4>(one, other).is_some_and(|equal| equal),
        _ => one.iter().zip(other).all(|(a, b)| a == b),
    }
}

/// The length of the common prefix of two strings.
pub(super) fn common(one: &[u8], other: &[u8]) -> usize {
    let length = one.len().min(other.len());
    let one = &one[..length];
    let other = &other[..length];
    // Compare whole words first, so that long common prefixes cost little.
    let words = one.as_chunks::<8>().0;
    let other_words = other.as_chunks::<8>().0;
    for (at, (a, b)) in words.iter().zip(other_words).enumerate() {
        let differing = u64::from_le_bytes(*a) ^ u64::from_le_bytes(*b);
        if differing != 0 {
            return at * 8 + (differing.trailing_zeros() / 8) as usize;
        }
    }
    let start = words.len() * 8;
    let bytes = one[start..].iter().zip(&other[start..]);
    start + bytes.take_while(|(a, b)| a == b).count()
}

#[cfg(test)]
mod tests {
    use super::{common, equal, strip_prefix};

    /// Every length around the limits of words, and every offset at which two strings may differ.
    #[test]
    fn comparing_words_equals_comparing_bytes() {
        let one: Vec<u8> = (0..40).collect();
        for length in 0..one.len() {
            let one = &one[..length];
            assert!(equal(one, one));
            assert_eq!(common(one, one), length);
            for at in 0..length {
                let mut other = one.to_vec();
                other[at] ^= 0x80;
                assert!(!equal(one, &other), "{at} of {length}");
                assert_eq!(common(one, &other), at);
                assert!(!equal(one, &one[..at]));
                assert_eq!(common(one, &one[..at]), at);
                assert_eq!(strip_prefix(one, &one[..at]), Some(&one[at..]));
                assert_eq!(strip_prefix(&one[..at], one), None);
                assert_eq!(strip_prefix(&other, &one[..at]), Some(&other[at..]));
                assert_eq!(strip_prefix(&other, &one[..=at]), None);
            }
        }
    }
}
