//! Prefetching of the nodes and values that a scan or a write needs next, all at once.
//!
//! The children of a node are scattered in memory. Loading them together overlaps their cache misses, so a scan waits
//! only once. Prefetching never changes a result.

use std::hint::black_box;
use std::sync::Arc;

use super::node::Slot;

/// A value of a tree. It should be cheap to clone, and must not panic when it is dropped.
///
/// Nodes are copied bitwise, so a value must not change in place. Cells, locks and atomics must be behind a pointer
/// that the clones share.
pub trait Value: Clone {
    /// Loads the memory that the value points to into the cache, by reading it. Returns any number derived from the
    /// read, so that the compiler keeps it. The default does nothing.
    fn touch(&self) -> usize {
        0
    }

    /// Prefetches the memory that a write reads when it replaces this value.
    fn fetch(&self) {}

    /// The bytes that count as [work](crate::Work) when it is read.
    fn bytes_read(&self) -> usize {
        0
    }
}

impl<T: ?Sized> Value for Arc<T> {
    fn touch(&self) -> usize {
        Arc::strong_count(self)
    }
}

impl<V: Value> Value for Option<V> {
    fn touch(&self) -> usize {
        self.as_ref().map_or(0, V::touch)
    }
}

macro_rules! values_in_place {
    ($($value:ty)*) => {
        $(impl Value for $value {})*
    };
}
values_in_place!(() bool u8 u16 u32 u64 u128 usize i8 i16 i32 i64 i128 isize);

/// Loads the child of each slot into the cache.
pub(super) fn touch<V: Value>(slots: &[Slot<V>]) {
    let mut read = 0usize;
    for slot in slots {
        read = read.wrapping_add(match slot {
            Slot::Vacant | Slot::ByteList(_) => 0,
            Slot::Leaf { value, .. } | Slot::LongLeaf { value, .. } => value.touch(),
            Slot::Branch { branch, .. } | Slot::LongBranch { branch, .. } => branch.count(),
        });
    }
    black_box(read);
}
