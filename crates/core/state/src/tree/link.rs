//! The project's only unsafe code: pointers without reference counts, manually dropped values, and shared bytes.
//!
//! # Why
//! With reference counts, copying a node increments the count of every child and value, and dropping the old root
//! decrements them. One write then touches about thirty scattered addresses. Without counts, a node is copied bitwise.
//! In return, only the following rules keep a pointer from outliving its node, and the compiler cannot check them.
//!
//! # The rules
//! These rules make the unsafe code sound. All of `tree` keeps them, and no other code can reach a link, a
//! [`StoredValue`] or a slot. `version` defines versions and stamps, and decides when memory is freed.
//!
//! 1. **Access goes through a tree.** Nodes, long labels and values are reached from the root of a borrowed
//!    [`super::Tree`]. Nothing that a version can see is freed before the version's last tree is dropped.
//! 2. **Only its creator changes a node.** A node carries the stamp of the version that made it. It is changed in place
//!    only through that version's only tree, mutably borrowed, and only before the version has a child.
//!    So no reader sees the change. A long label never changes.
//! 3. **Slots are copied bitwise and released once.** A version discards each item that it stops using exactly once.
//!    The item is freed at once if that version made it. Otherwise it is listed as replaced, and freed when no
//!    remaining version can see it.
//! 4. **Freeing a node frees no child.** Nodes, slots and stored values have no drop code. Code that frees a whole tree
//!    must free the children itself.
//! 5. **Leaking is safe.** A panic during an operation only leaks memory, provided that no value panics when it is
//!    dropped. That is the only foreign code that runs there.
//! 6. **A value does not change in place.** Many nodes may hold its bytes, so any interior mutability must be behind a
//!    pointer that its clones share. The compiler cannot enforce this for a [`super::Value`].
//!
//! # Shared bytes
//! [`Shared`] has a counter and needs none of these rules. It is an `Arc<[u8]>` with a pointer of one word, and with a
//! header of five bytes instead of sixteen. Rows are made of it, and a state has millions of them.
//!
//! `cargo xtask sanitize` runs the tree's tests under AddressSanitizer, which finds use after free, double frees and
//! leaks.
#![expect(unsafe_code, reason = "nodes without reference counts; the rules that make it sound are listed above")]

use std::alloc::{Layout, alloc, dealloc, handle_alloc_error};
use std::iter;
use std::mem::{ManuallyDrop, MaybeUninit};
use std::ops::{Deref, Range};
use std::process::abort;
use std::ptr::{self, NonNull};
use std::slice;
use std::sync::atomic::{AtomicU32, Ordering, fence};

use super::free_list::UninitNode;
use super::head::STRIDE;
use super::node::{Node, Slot};
use super::prefetch::Value;
use super::version::ShortStamp;

/// The size of a cache line, in bytes.
const LINE: usize = 64;

/// A pointer to a node, with the node's length. It is packed into nine bytes, so that it fits into a slot with the
/// head.
#[repr(C, packed)]
pub(super) struct NodeLink<V> {
    start: NonNull<Node<[Slot<V>; 0]>>,
    length: u8,
}

impl<V> Clone for NodeLink<V> {
    fn clone(&self) -> Self {
        *self
    }
}

impl<V> Copy for NodeLink<V> {}

impl<V> NodeLink<V> {
    /// Fills a node with bitwise copies of the slots of `parts`, in order; see rule 3.
    ///
    /// # Panics
    /// If the slots do not fill the node exactly, or there are more than 255.
    #[inline(always)]
    pub(super) fn new(mut node: UninitNode<V>, parts: [&[Slot<V>]; 4]) -> Self {
        let length = u8::try_from(node.raw_slots.len()).expect("no node has more than 255 slots");
        let mut left = &mut node.raw_slots[..];
        for part in parts {
            let (room, remainder) = left.split_at_mut(part.len());
            // SAFETY: `room` has the length of `part`, and is a separate allocation. Slots have no drop code, and by
            // rule 3 only one of all copies is ever released.
            unsafe { ptr::copy_nonoverlapping(part.as_ptr(), room.as_mut_ptr().cast(), part.len()) };
            left = remainder;
        }
        assert!(left.is_empty(), "a node is filled");
        // All slots are initialised now. `Node` is `repr(C)`, so its layout is the same with and without `MaybeUninit`.
        NodeLink { start: NonNull::from(Box::leak(node)).cast(), length }
    }

    /// Rebuilds the pointer to the leaked box.
    fn node(self) -> *mut Node<[Slot<V>]> {
        let start = self.start;
        ptr::slice_from_raw_parts_mut(start.as_ptr(), usize::from(self.length)) as *mut Node<[Slot<V>]>
    }

    /// Prefetches the whole node.
    pub(super) fn fetch(self) {
        self.fetch_bytes(0..size_of::<Node<[Slot<V>; 0]>>() + usize::from(self.length) * size_of::<Slot<V>>());
    }

    /// Prefetches the node's first cache line, which the allocator writes when the node is freed.
    pub(super) fn fetch_start(self) {
        fetch_line(self.node().cast());
    }

    /// Prefetches [`STRIDE`] slots. The number of prefetches is constant, which avoids branch mispredictions.
    #[inline]
    pub(super) fn fetch_slots(self, first: usize) {
        let start: *const u8 = self.node().cast();
        let start = start.wrapping_add(size_of::<Node<[Slot<V>; 0]>>() + first * size_of::<Slot<V>>());
        let bytes = STRIDE * size_of::<Slot<V>>();
        for line in 0..bytes.div_ceil(LINE) {
            fetch_line(start.wrapping_add(line * LINE));
        }
        fetch_line(start.wrapping_add(bytes - 1));
    }

    fn fetch_bytes(self, bytes: Range<usize>) {
        let start: *const u8 = self.node().cast();
        let lead = start.addr() % LINE;
        for line in (bytes.start + lead) / LINE..(bytes.end + lead).div_ceil(LINE) {
            fetch_line(start.wrapping_add(line * LINE).wrapping_sub(lead));
        }
    }

    /// The node, for writing. Only the version that made it may call this; see rule 2.
    pub(super) fn exclusive(&mut self) -> &mut Node<[Slot<V>]> {
        // SAFETY: the pointer and the length are those of a box. By rule 1 the node is alive. By rule 2 only the
        // mutably borrowed tree can reach it.
        unsafe { &mut *self.node() }
    }

    /// Takes ownership of the node's memory, without its children. Call it once, when no version can see the node; see
    /// rules 3 and 4.
    pub(super) fn reclaim(self) -> UninitNode<V> {
        // `Node` is `repr(C)`, so its layout is the same with and without `MaybeUninit`. Slots have no drop code.
        let uninit_node = self.node() as *mut Node<[MaybeUninit<Slot<V>>]>;
        // SAFETY: the pointer and the length are those of a box. By rule 3 this happens once, and no version is left
        // through which the node could be reached.
        unsafe { Box::from_raw(uninit_node) }
    }

    /// Whether both are the very same node.
    pub(super) fn is(self, other: Self) -> bool {
        ptr::addr_eq(self.node(), other.node())
    }
}

impl<V> Deref for NodeLink<V> {
    type Target = Node<[Slot<V>]>;

    fn deref(&self) -> &Node<[Slot<V>]> {
        // SAFETY: the pointer and the length are those of a box. By rule 1 the node is alive as long as the tree is
        // borrowed through which this link was reached, and by rule 2 it does not change meanwhile.
        unsafe { &*self.node() }
    }
}

// SAFETY: any thread that holds the tree may read the node, and the thread of the last version frees it. `Arc` does the
// same, and has the same bounds.
unsafe impl<V: Send + Sync> Send for NodeLink<V> {}
// SAFETY: as for `Send`.
unsafe impl<V: Send + Sync> Sync for NodeLink<V> {}

/// A pointer to an immutable label that is too long for a slot, packed with its length into twelve bytes. The
/// allocation starts with the stamp of the version that made it.
#[derive(Clone, Copy)]
#[repr(C, packed)]
pub(super) struct LabelLink {
    start: NonNull<u8>,
    length: u32,
}

impl LabelLink {
    /// # Panics
    /// If the label has 4 GiB or more.
    pub(super) fn new(created: ShortStamp, label: &[u8]) -> Self {
        let length = u32::try_from(label.len()).expect("no key has 4 GB");
        let bytes: Box<[u8]> = [&created.0[..], label].concat().into();
        LabelLink { start: NonNull::from(Box::leak(bytes)).cast(), length }
    }

    pub(super) fn len(self) -> usize {
        self.length as usize
    }

    /// The size of the allocation, in bytes.
    pub(super) fn footprint(self) -> usize {
        size_of::<ShortStamp>() + self.len()
    }

    /// Rebuilds the pointer to the leaked box.
    fn bytes(self) -> *mut [u8] {
        let start = self.start;
        ptr::slice_from_raw_parts_mut(start.as_ptr(), self.footprint())
    }

    /// Splits the allocation into the creator's stamp and the label.
    fn parts(&self) -> (&[u8; size_of::<ShortStamp>()], &[u8]) {
        // SAFETY: the pointer and the length are those of a box. By rule 1 the label is alive as long as the tree is
        // borrowed through which this link was reached, and it never changes.
        let bytes = unsafe { &*self.bytes() };
        bytes.split_first_chunk().expect("the stamp precedes the label")
    }

    pub(super) fn created(&self) -> ShortStamp {
        ShortStamp(*self.parts().0)
    }

    pub(super) fn as_slice(&self) -> &[u8] {
        self.parts().1
    }

    /// Frees the label: once, when no version can see it, see rule 3.
    pub(super) fn free(self) {
        // SAFETY: the pointer and the length are those of a box. By rule 3 this happens once, and no version is left
        // through which the label could be reached.
        drop(unsafe { Box::from_raw(self.bytes()) });
    }
}

// SAFETY: as for `NodeLink`, and there is nothing in it but bytes.
unsafe impl Send for LabelLink {}
// SAFETY: as for `Send`.
unsafe impl Sync for LabelLink {}

/// Prefetches a cache line.
#[inline]
fn fetch_line(address: *const u8) {
    #[cfg(target_arch = "x86_64")]
    {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        // SAFETY: a prefetch is only a hint, and is valid for any address.
        unsafe { _mm_prefetch::<_MM_HINT_T0>(address.cast()) };
    }
    #[cfg(not(target_arch = "x86_64"))]
    let _ = address;
}

/// A value in a slot. Many nodes may hold its bytes, so it is dropped only through [`StoredValue::into_inner`].
pub(super) struct StoredValue<V>(ManuallyDrop<V>);

impl<V> StoredValue<V> {
    pub(super) fn new(value: V) -> Self {
        StoredValue(ManuallyDrop::new(value))
    }

    /// Takes ownership of the value. Call it once, when no version can see the value; see rule 3.
    pub(super) fn into_inner(self) -> V {
        ManuallyDrop::into_inner(self.0)
    }
}

impl<V> Deref for StoredValue<V> {
    type Target = V;

    fn deref(&self) -> &V {
        &self.0
    }
}

impl<V> Slot<V> {
    /// A bitwise copy of the slot, which does not touch its children; see rule 3.
    pub(super) fn shallow_copy(&self) -> Self {
        // SAFETY: slots have no drop code, and by rule 3 only one of all copies is ever released.
        unsafe { ptr::read(self) }
    }
}

/// Shared bytes that never change. Clone is a reference count.
///
/// The allocation starts with a count of four bytes. The length follows: one byte, or [`Shared::LONG`] and eight bytes.
pub(crate) struct Shared {
    start: NonNull<AtomicU32>,
}

impl Shared {
    const COUNT_BYTES: usize = size_of::<AtomicU32>();
    /// Says that the length is not in this byte but in the next eight.
    const LONG: u8 = u8::MAX;

    /// Allocates the concatenation of `parts`.
    pub(crate) fn concat<'a>(parts: impl Iterator<Item = &'a [u8]> + Clone) -> Shared {
        let length = parts.clone().map(<[u8]>::len).sum();
        let (layout, head) = Shared::layout(length);
        let mut header = [0; Shared::COUNT_BYTES + 1 + size_of::<usize>()];
        header[..Shared::COUNT_BYTES].copy_from_slice(&1_u32.to_ne_bytes());
        let length_field = &mut header[Shared::COUNT_BYTES..];
        match u8::try_from(length) {
            Ok(length) if length < Shared::LONG => length_field[0] = length,
            _ => {
                length_field[0] = Shared::LONG;
                length_field[1..].copy_from_slice(&length.to_le_bytes());
            }
        }

        // SAFETY: the size is not zero, for the count is part of it.
        let start = unsafe { alloc(layout) };
        let Some(start) = NonNull::new(start) else { handle_alloc_error(layout) };

        let mut filled = 0;
        let mut add = |part: &[u8]| {
            assert!(part.len() <= layout.size() - filled, "the parts are as long as they were before");
            // SAFETY: the assert proves that the part fits, and the allocation is new and not shared.
            unsafe { ptr::copy_nonoverlapping(part.as_ptr(), start.add(filled).as_ptr(), part.len()) };
            filled += part.len();
        };
        add(&header[..head]);
        parts.for_each(&mut add);
        assert!(filled == layout.size(), "all of the memory is initialised");
        Shared { start: start.cast() }
    }

    /// The memory for `length` bytes, and the length of the header.
    fn layout(length: usize) -> (Layout, usize) {
        let length_field = if length < usize::from(Shared::LONG) { 1 } else { 1 + size_of::<usize>() };
        let head = Shared::COUNT_BYTES + length_field;
        let layout = Layout::from_size_align(head.saturating_add(length), align_of::<AtomicU32>());
        (layout.expect("no more is shared than there can be memory"), head)
    }

    fn count(&self) -> &AtomicU32 {
        // SAFETY: this handle keeps the memory alive. The memory begins with the count, and nothing else reads or
        // writes the count.
        unsafe { self.start.as_ref() }
    }

    /// Prefetches the first `lines` cache lines. It does not read the length, which could miss the cache.
    #[inline]
    pub(crate) fn fetch_lines(&self, lines: usize) {
        let start: *const u8 = self.start.as_ptr().cast();
        for line in 0..lines {
            fetch_line(start.wrapping_add(line * LINE));
        }
    }

    /// Whether both are the very same memory.
    pub(crate) fn is(&self, other: &Shared) -> bool {
        self.start == other.start
    }
}

impl Deref for Shared {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        // SAFETY: this handle keeps the memory alive, and nothing behind the count ever changes. `concat` wrote the
        // length there, and that many bytes behind it.
        unsafe {
            let length_field = self.start.cast::<u8>().add(Shared::COUNT_BYTES);
            match length_field.read() {
                Shared::LONG => {
                    let length = usize::from_le_bytes(length_field.add(1).cast::<[u8; size_of::<usize>()]>().read());
                    slice::from_raw_parts(length_field.add(1 + size_of::<usize>()).as_ptr(), length)
                }
                length => slice::from_raw_parts(length_field.add(1).as_ptr(), usize::from(length)),
            }
        }
    }
}

impl Clone for Shared {
    fn clone(&self) -> Self {
        // As in `Arc`: the new handle comes from an old one, so relaxed ordering is enough.
        if self.count().fetch_add(1, Ordering::Relaxed) > u32::MAX / 2 {
            // Only handles that were forgotten without a drop can add up to this.
            abort();
        }
        Shared { start: self.start }
    }
}

impl Drop for Shared {
    fn drop(&mut self) {
        if self.count().fetch_sub(1, Ordering::Release) != 1 {
            return;
        }
        // Order the reads of all other handles before the deallocation.
        fence(Ordering::Acquire);
        let (layout, _) = Shared::layout(self.len());
        // SAFETY: that was the last handle, and the memory was allocated with this very layout.
        unsafe { dealloc(self.start.as_ptr().cast(), layout) };
    }
}

// SAFETY: the bytes never change, the count is atomic, and any thread may free the memory.
unsafe impl Send for Shared {}
// SAFETY: as for `Send`.
unsafe impl Sync for Shared {}

impl From<&[u8]> for Shared {
    fn from(bytes: &[u8]) -> Self {
        Shared::concat(iter::once(bytes))
    }
}

impl PartialEq for Shared {
    fn eq(&self, other: &Self) -> bool {
        **self == **other
    }
}

impl Eq for Shared {}

impl Value for Shared {
    fn touch(&self) -> usize {
        self.count().load(Ordering::Relaxed) as usize
    }
}

#[cfg(test)]
mod tests;
