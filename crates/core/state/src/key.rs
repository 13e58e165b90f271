//! The owned key of a change, which is cheap to clone for each watcher.

use std::cmp::Ordering;
use std::fmt;
use std::hash::{Hash, Hasher};
use std::ops::Deref;
use std::sync::Arc;

use bytes::Bytes;

/// Keys up to this length need no allocation. Every member builds a key for each change, and drops most of them at
/// once.
const INLINE_BYTES: usize = 38;

/// An owned key that dereferences to its bytes. A clone allocates nothing.
#[derive(Clone)]
pub struct Key(Storage);

#[derive(Clone)]
enum Storage {
    Inline { length: u8, bytes: [u8; INLINE_BYTES] },
    Shared(Arc<[u8]>),
}

impl Key {
    /// The key's bytes in a buffer of their own: keys are short, so they are copied.
    pub fn to_bytes(&self) -> Bytes {
        Bytes::copy_from_slice(self)
    }
}

impl From<&[u8]> for Key {
    fn from(key: &[u8]) -> Key {
        let mut bytes = [0; INLINE_BYTES];
        let (Some(room), Ok(length)) = (bytes.get_mut(..key.len()), u8::try_from(key.len())) else {
            return Key(Storage::Shared(Arc::from(key)));
        };
        room.copy_from_slice(key);
        Key(Storage::Inline { length, bytes })
    }
}

impl Deref for Key {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        match &self.0 {
            Storage::Inline { length, bytes } => &bytes[..usize::from(*length)],
            Storage::Shared(bytes) => bytes,
        }
    }
}

impl AsRef<[u8]> for Key {
    fn as_ref(&self) -> &[u8] {
        self
    }
}

impl PartialEq for Key {
    fn eq(&self, other: &Key) -> bool {
        **self == **other
    }
}

impl Eq for Key {}

impl PartialOrd for Key {
    fn partial_cmp(&self, other: &Key) -> Option<Ordering> {
        Some(self.cmp(other))
    }
}

impl Ord for Key {
    fn cmp(&self, other: &Key) -> Ordering {
        (**self).cmp(other)
    }
}

impl Hash for Key {
    fn hash<H: Hasher>(&self, state: &mut H) {
        (**self).hash(state);
    }
}

impl fmt::Debug for Key {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(formatter, "\"{}\"", self.escape_ascii())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_of_all_lengths_keep_their_bytes_and_their_order() {
        let texts: Vec<Vec<u8>> = (0..300).flat_map(|length| [vec![0; length], vec![1; length]]).collect();
        for pair in texts.windows(2) {
            let [one, other] = [&pair[0], &pair[1]].map(|text| Key::from(&text[..]));
            assert_eq!(
                (&*one, one.cmp(&other), one == other),
                (&pair[0][..], pair[0].cmp(&pair[1]), pair[0] == pair[1])
            );
        }
    }
}
