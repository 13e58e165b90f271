//! Prefetching of the nodes and values that a scan or a write needs next, all at once.
//!
//! What the slots of a node refer to lies all over memory. One by one each read waits for its cache line; all at once they
//! overlap, and the scan waits once. A write copies a node meanwhile. This changes no meaning, only when memory is fetched.

use std::hint::black_box;
use std::sync::Arc;

use super::node::Slot;

/// What a tree holds: cheap to clone, such as a reference count. Its bytes stand in every copy of a node, so it must not change
/// in place: no cells, locks or atomic numbers in it but behind a pointer that clones share. And it must not panic when it is
/// dropped.
pub trait Value: Clone {
    /// Reads what a reader looks at first, if that lies elsewhere in memory. Returns anything made of what was read.
    /// Nothing to read by default.
    fn touch(&self) -> usize {
        0
    }

    /// Asks for what a write reads of the value that it replaces, and waits for nothing.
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

/// Touches what each slot refers to.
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
