//! Pointers without counters, values that nobody drops by accident, and bytes with a counter that take one word: the only unsafe code
//! of the project.
//!
//! Knows nothing of what a tree means or of when something is let go of: `version` says when, the operations say what.
//!
//! # Why
//! Nodes with reference counts make a copy of a node count up every child and every value below it, and dropping the old
//! root count them down again: some thirty far places in memory for one write, most of them fetched for nothing else.
//! Without counts a copy is a copy of bytes. Then nothing but the rules below keeps a pointer from outliving its node,
//! and the compiler cannot see them.
//!
//! # The rules
//! They are what makes the unsafe lines sound. All of `tree` keeps them, and nothing outside of it can reach a link, a
//! [`Kept`] or a slot.
//!
//! 1. **One way in.** Nodes, long texts and values are reached from the root of a [`super::Tree`] that is borrowed
//!    meanwhile. A tree holds its version, and nothing that a version can see is freed before the version's last tree is gone.
//! 2. **Changed only by its maker.** A node carries the stamp of the version that made it. It is changed in place only
//!    through the one tree of that version, mutably borrowed, while no other version was made of it. So nobody else sees it.
//!    A long text never changes.
//! 3. **Copied as bytes, let go of once.** Bytes of slots may stand in many nodes. What a version no longer uses it hands
//!    over exactly once: it is freed at once if that version made it, and else listed as replaced. The list is freed when no
//!    version is left that could see what is on it.
//! 4. **Freeing a node frees no child.** Nodes, slots and kept values have no drop code. Whoever takes a whole tree apart
//!    frees what is below by himself.
//! 5. **Forgetting is safe.** What is lost on a panic in the middle of an operation is lost memory and nothing else, as long as
//!    no value panics when it is dropped: that is the only code of others that runs there.
//! 6. **A value does not change in place.** Its bytes may stand in many nodes, so it has no interior mutability but behind a
//!    pointer that it shares with its clones. The compiler cannot hold a [`super::Value`] to that.
//!
//! # Shared bytes
//! [`Shared`] has a counter and needs none of these rules. It is an `Arc<[u8]>` with a pointer of one word, and with a header of five
//! bytes instead of sixteen. Rows are made of it, and a state has millions of them.
//!
//! The tests of the tree run under AddressSanitizer as well, which sees what is used after it was freed, freed twice, and
//! never freed: `cargo xtask sanitize`.
#![expect(unsafe_code, reason = "nodes without reference counts; the rules that make it sound stand above")]

use std::alloc::{Layout, alloc, dealloc, handle_alloc_error};
use std::iter;
use std::mem::{ManuallyDrop, MaybeUninit};
use std::ops::{Deref, Range};
use std::process::abort;
use std::ptr::{self, NonNull};
use std::slice;
use std::sync::atomic::{AtomicU32, Ordering, fence};

use super::free_list::Blank;
use super::head::STRIDE;
use super::node::{Node, Slot};
use super::prefetch::Value;
use super::version::ShortStamp;

/// The bytes of a line of the cache.
const LINE: usize = 64;

/// A pointer to a node of slots, and how many these are: nine bytes wherever they come to stand, so that it fits into a
/// slot beside the bytes that lead to each of its own.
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
    /// Fills a node with the bytes of slots, those of one part behind those of another; see rule 3.
    ///
    /// # Panics
    /// If these are not as many as the node has room for, or more than 255.
    #[inline(always)]
    pub(super) fn new(mut node: Blank<V>, parts: [&[Slot<V>]; 4]) -> Self {
        let length = u8::try_from(node.places.len()).expect("no node has more than 255 slots");
        let mut left = &mut node.places[..];
        for part in parts {
            let (room, behind) = left.split_at_mut(part.len());
            // SAFETY: there is room for as many slots, in memory of its own. Neither copy of a slot is dropped by itself, and
            // by rule 3 only one of all copies is ever let go of.
            unsafe { ptr::copy_nonoverlapping(part.as_ptr(), room.as_mut_ptr().cast(), part.len()) };
            left = behind;
        }
        assert!(left.is_empty(), "a node is filled");
        // A node is laid out alike for slots that are there and slots that may be (it is `repr(C)`), and all of them are.
        NodeLink { start: NonNull::from(Box::leak(node)).cast(), length }
    }

    /// What was leaked: the same address, and as many slots.
    fn node(self) -> *mut Node<[Slot<V>]> {
        let start = self.start;
        ptr::slice_from_raw_parts_mut(start.as_ptr(), usize::from(self.length)) as *mut Node<[Slot<V>]>
    }

    /// Asks for the whole node to be brought from memory, and waits for nothing.
    pub(super) fn fetch(self) {
        self.fetch_bytes(0..size_of::<Node<[Slot<V>; 0]>>() + usize::from(self.length) * size_of::<Slot<V>>());
    }

    /// The same for its first line, which an allocator writes to when the node is freed.
    pub(super) fn fetch_start(self) {
        fetch_line(self.node().cast());
    }

    /// The same for [`STRIDE`] slots. It asks for as many lines wherever they begin, so the processor has no branch to guess.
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

    /// The node, to change it: only by its maker, see rule 2.
    pub(super) fn exclusive(&mut self) -> &mut Node<[Slot<V>]> {
        // SAFETY: the pointer and the length are those of a box. By rule 1 the node is alive, and by rule 2 nobody else can
        // reach it while its maker is borrowed mutably.
        unsafe { &mut *self.node() }
    }

    /// Takes the node back to free it or to fill it anew, and nothing below it: once, when no version can see it, see rules
    /// 3 and 4.
    pub(super) fn reclaim(self) -> Blank<V> {
        // A node is laid out alike for slots that are there and slots that may be (it is `repr(C)`), and none of them has
        // drop code.
        let blank = self.node() as *mut Node<[MaybeUninit<Slot<V>>]>;
        // SAFETY: the pointer and the length are those of a box. By rule 3 this happens once, and no version is left through
        // which the node could be reached.
        unsafe { Box::from_raw(blank) }
    }

    /// Whether both are the very same node.
    pub(super) fn is(self, other: Self) -> bool {
        ptr::addr_eq(self.node(), other.node())
    }
}

impl<V> Deref for NodeLink<V> {
    type Target = Node<[Slot<V>]>;

    fn deref(&self) -> &Node<[Slot<V>]> {
        // SAFETY: the pointer and the length are those of a box. By rule 1 the node is alive as long as the tree is borrowed
        // through which this link was reached, and by rule 2 nobody changes it meanwhile.
        unsafe { &*self.node() }
    }
}

// SAFETY: a link lends its node to whoever holds the tree, on any thread, as a shared reference would; and the last version
// frees it on its own thread, as its owner would. So it is as good as `Arc`, and asks for as much.
unsafe impl<V: Send + Sync> Send for NodeLink<V> {}
// SAFETY: the same.
unsafe impl<V: Send + Sync> Sync for NodeLink<V> {}

/// A pointer to a text that is too long for a slot, and how long that is: twelve bytes wherever they come to stand. The text
/// never changes; before it stands which version made it.
#[derive(Clone, Copy)]
#[repr(C, packed)]
pub(super) struct TextLink {
    start: NonNull<u8>,
    length: u32,
}

impl TextLink {
    /// # Panics
    /// If there are 4 GB of text.
    pub(super) fn new(born: ShortStamp, text: &[u8]) -> Self {
        let length = u32::try_from(text.len()).expect("no key has 4 GB");
        let bytes: Box<[u8]> = [&born.0[..], text].concat().into();
        TextLink { start: NonNull::from(Box::leak(bytes)).cast(), length }
    }

    pub(super) fn len(self) -> usize {
        self.length as usize
    }

    /// How many bytes it takes.
    pub(super) fn footprint(self) -> usize {
        size_of::<ShortStamp>() + self.len()
    }

    /// What was leaked: the same address and length.
    fn bytes(self) -> *mut [u8] {
        let start = self.start;
        ptr::slice_from_raw_parts_mut(start.as_ptr(), self.footprint())
    }

    /// The stamp of the version that made it, and the text.
    fn parts(&self) -> (&[u8; size_of::<ShortStamp>()], &[u8]) {
        // SAFETY: the pointer and the length are those of a box. By rule 1 the text is alive as long as the tree is borrowed
        // through which this link was reached, and nobody ever changes it.
        let bytes = unsafe { &*self.bytes() };
        bytes.split_first_chunk().expect("the stamp stands before the text")
    }

    pub(super) fn born(&self) -> ShortStamp {
        ShortStamp(*self.parts().0)
    }

    pub(super) fn as_slice(&self) -> &[u8] {
        self.parts().1
    }

    /// Frees the text: once, when no version can see it, see rule 3.
    pub(super) fn free(self) {
        // SAFETY: the pointer and the length are those of a box. By rule 3 this happens once, and no version is left through
        // which the text could be reached.
        drop(unsafe { Box::from_raw(self.bytes()) });
    }
}

// SAFETY: as for `NodeLink`, and there is nothing in it but bytes.
unsafe impl Send for TextLink {}
// SAFETY: the same.
unsafe impl Sync for TextLink {}

/// Asks for a line of the cache to be brought from memory.
#[inline]
fn fetch_line(address: *const u8) {
    #[cfg(target_arch = "x86_64")]
    {
        use std::arch::x86_64::{_MM_HINT_T0, _mm_prefetch};
        // SAFETY: that is but a hint, whatever the address is.
        unsafe { _mm_prefetch::<_MM_HINT_T0>(address.cast()) };
    }
    #[cfg(not(target_arch = "x86_64"))]
    let _ = address;
}

/// A value in a slot. Its bytes may stand in many nodes, and it is dropped only by [`Kept::into_inner`].
pub(super) struct Kept<V>(ManuallyDrop<V>);

impl<V> Kept<V> {
    pub(super) fn new(value: V) -> Self {
        Kept(ManuallyDrop::new(value))
    }

    /// The value itself: once, when no version can see it, see rule 3.
    pub(super) fn into_inner(self) -> V {
        ManuallyDrop::into_inner(self.0)
    }
}

impl<V> Deref for Kept<V> {
    type Target = V;

    fn deref(&self) -> &V {
        &self.0
    }
}

impl<V> Slot<V> {
    /// The same bytes once more. Counts nothing and touches nothing below; see rule 3.
    pub(super) fn bytes(&self) -> Self {
        // SAFETY: neither copy is dropped by itself, and by rule 3 only one of all copies is ever let go of.
        unsafe { ptr::read(self) }
    }
}

/// Shared bytes that never change. Clone is a reference count.
///
/// The count stands in front (four bytes), and then the length: in one byte, or behind [`Shared::LONG`] in eight.
pub(crate) struct Shared {
    start: NonNull<AtomicU32>,
}

impl Shared {
    const COUNT_BYTES: usize = size_of::<AtomicU32>();
    /// Says that the length is not in this byte but in the next eight.
    const LONG: u8 = u8::MAX;

    /// These parts, one behind the other.
    pub(crate) fn concat<'a>(parts: impl Iterator<Item = &'a [u8]> + Clone) -> Shared {
        let length = parts.clone().map(<[u8]>::len).sum();
        let (layout, head) = Shared::layout(length);
        let mut header = [0; Shared::COUNT_BYTES + 1 + size_of::<usize>()];
        header[..Shared::COUNT_BYTES].copy_from_slice(&1_u32.to_ne_bytes());
        let said = &mut header[Shared::COUNT_BYTES..];
        match u8::try_from(length) {
            Ok(length) if length < Shared::LONG => said[0] = length,
            _ => {
                said[0] = Shared::LONG;
                said[1..].copy_from_slice(&length.to_le_bytes());
            }
        }
        // SAFETY: the size is not zero, for the count is part of it.
        let start = unsafe { alloc(layout) };
        let Some(start) = NonNull::new(start) else { handle_alloc_error(layout) };
        let mut filled = 0;
        let mut add = |part: &[u8]| {
            assert!(part.len() <= layout.size() - filled, "the parts are as long as they were before");
            // SAFETY: there is room for the part behind what was filled, in fresh memory that nothing else refers to.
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
        let said = if length < usize::from(Shared::LONG) { 1 } else { 1 + size_of::<usize>() };
        let head = Shared::COUNT_BYTES + said;
        let layout = Layout::from_size_align(head.saturating_add(length), align_of::<AtomicU32>());
        (layout.expect("no more is shared than there can be memory"), head)
    }

    fn count(&self) -> &AtomicU32 {
        // SAFETY: this handle keeps the memory alive. The memory begins with the count, and nothing else reads or writes the count.
        unsafe { self.start.as_ref() }
    }

    /// Asks for the first lines to be brought from memory. It reads nothing, not even the length, so it waits for nothing.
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
        // SAFETY: this handle keeps the memory alive, and nothing behind the count ever changes. `concat` wrote the length there, and
        // that many bytes behind it.
        unsafe {
            let said = self.start.cast::<u8>().add(Shared::COUNT_BYTES);
            match said.read() {
                Shared::LONG => {
                    let length = usize::from_le_bytes(said.add(1).cast::<[u8; size_of::<usize>()]>().read());
                    slice::from_raw_parts(said.add(1 + size_of::<usize>()).as_ptr(), length)
                }
                length => slice::from_raw_parts(said.add(1).as_ptr(), usize::from(length)),
            }
        }
    }
}

impl Clone for Shared {
    fn clone(&self) -> Self {
        // As in `Arc`: the new handle comes from an old one, so the count has nothing to order.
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
        // The reads of all other handles come before the end of the memory.
        fence(Ordering::Acquire);
        let (layout, _) = Shared::layout(self.len());
        // SAFETY: that was the last handle, and the memory was allocated with this very layout.
        unsafe { dealloc(self.start.as_ptr().cast(), layout) };
    }
}

// SAFETY: the bytes never change, the count is atomic, and any thread may free the memory.
unsafe impl Send for Shared {}
// SAFETY: the same.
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
