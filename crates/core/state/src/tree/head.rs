//! The head of a branch: its flags, and the key byte of each slot.
//!
//! A *slot* holds one child, and the child's *key byte* selects it. The *terminal* is the leaf of the key that ends at
//! the branch. A *wide* branch has more key bytes than fit into its head. A *partitioned* branch divides its children
//! among *partitions*, by ranges of key bytes.

/// The number of key bytes in a head. It also limits the slots of a narrow branch, not counting the terminal.
pub(super) const WIDTH: usize = 16;
/// The maximum number of slots of a wide branch, not counting the terminal.
pub(super) const WIDE: usize = 64;
/// The head of a wide branch holds the key byte of every `STRIDE`th slot.
pub(super) const STRIDE: usize = WIDE / WIDTH;

/// The key bytes and flags of a branch. They are stored next to the pointer to its node, so a search takes one cache
/// miss on each level instead of two.
///
/// Invariants: the used keys ascend, and unused keys are 0xff. In a partitioned branch they ascend strictly, from 0.
/// Each slot but the terminal has a key; in a wide branch, only the first of each [`STRIDE`] slots does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Head {
    keys: [u8; WIDTH],
    flags: u8,
}

/// The flag of a branch whose first slot is the leaf of the key that ends there.
const TERMINAL: u8 = 1;
/// The flag of a branch whose slots (but the terminal) lead to partitions.
const IS_PARTITIONED: u8 = 2;
/// The flag of a wide branch, whose node stores the key bytes after the slots.
const IS_WIDE: u8 = 4;

impl Head {
    const EMPTY: Self = Head { keys: [u8::MAX; WIDTH], flags: 0 };

    /// Whether the first slot is the leaf of the key that ends here.
    pub(super) fn is_terminal(&self) -> bool {
        self.flags & TERMINAL != 0
    }

    /// Whether the slots (but the terminal) lead to partitions.
    pub(super) fn is_partitioned(&self) -> bool {
        self.flags & IS_PARTITIONED != 0
    }

    /// Whether the node stores the key bytes after the slots.
    pub(super) fn is_wide(&self) -> bool {
        self.flags & IS_WIDE != 0
    }

    /// This head, marked as partitioned.
    pub(super) fn into_partitioned(self) -> Self {
        Head { flags: self.flags | IS_PARTITIONED, ..self }
    }

    /// How many keys are smaller than `byte`. Written so that it compiles to a single comparison of all 16.
    #[inline]
    pub(super) fn smaller(&self, byte: u8) -> usize {
        let mut smaller = 0u8;
        for &key in &self.keys {
            smaller += u8::from(key < byte);
        }
        usize::from(smaller)
    }

    /// 1 if the branch has a terminal, else 0.
    pub(super) fn terminals(&self) -> usize {
        usize::from(self.flags & TERMINAL)
    }

    pub(super) fn key(&self, at: usize) -> u8 {
        self.keys[at]
    }

    /// Records a new slot at `index`: for `byte`, or the terminal for `None`. The branch must not be wide.
    pub(super) fn insert(&mut self, index: usize, byte: Option<u8>) {
        match byte {
            None => {
                assert!(!self.is_terminal() && index == 0, "there is one terminal, in front");
                self.flags |= TERMINAL;
            }
            Some(byte) => {
                let at = index - self.terminals();
                self.keys.copy_within(at..WIDTH - 1, at + 1);
                self.keys[at] = byte;
            }
        }
    }

    /// Takes the slot at `index` out of the keys; not in a wide branch.
    pub(super) fn remove(&mut self, index: usize) {
        if self.is_terminal() && index == 0 {
            self.flags &= !TERMINAL;
            return;
        }
        let at = index - self.terminals();
        self.keys.copy_within(at + 1.., at);
        self.keys[WIDTH - 1] = u8::MAX;
        if self.is_partitioned() && at == 0 {
            // The new first partition takes over the byte range of the removed one.
            self.keys[0] = 0;
        }
    }

    /// The number of key bytes that a descent into a child consumes. It is 0 in a partitioned branch, because the
    /// partition matches the byte.
    pub(super) fn step(&self) -> usize {
        usize::from(!self.is_partitioned())
    }
}

/// The key bytes of all slots of a branch, in order. For a partitioned branch, these are the first bytes of its
/// partitions' ranges.
#[derive(Clone, Copy)]
pub(super) struct ByteList {
    bytes: [u8; WIDE],
    length: usize,
}

impl ByteList {
    pub(super) const EMPTY: Self = ByteList { bytes: [u8::MAX; WIDE], length: 0 };

    /// # Panics
    /// If the list already has [`WIDE`] bytes.
    pub(super) fn insert(&mut self, at: usize, byte: u8) {
        assert!(self.length < WIDE, "a branch has at most {WIDE} children");
        self.bytes.copy_within(at..self.length, at + 1);
        self.bytes[at] = byte;
        self.length += 1;
    }

    /// # Panics
    /// If the list already has [`WIDE`] bytes.
    pub(super) fn push(&mut self, byte: u8) {
        assert!(self.length < WIDE, "a branch has at most {WIDE} children");
        self.bytes[self.length] = byte;
        self.length += 1;
    }

    pub(super) fn remove(&mut self, at: usize) {
        self.bytes.copy_within(at + 1..self.length, at);
        self.length -= 1;
        self.bytes[self.length] = u8::MAX;
    }

    /// All bytes, padded with 0xff.
    pub(super) fn as_array(&self) -> &[u8; WIDE] {
        &self.bytes
    }

    /// The head of a branch with these key bytes.
    pub(super) fn head(&self, terminal: bool) -> Head {
        let mut head = Head::EMPTY;
        if terminal {
            head.flags |= TERMINAL;
        }
        if self.length > WIDTH {
            head.flags |= IS_WIDE;
            for (key, byte) in head.keys.iter_mut().zip(self.bytes.iter().step_by(STRIDE)) {
                *key = *byte;
            }
        } else {
            head.keys.copy_from_slice(&self.bytes[..WIDTH]);
        }
        head
    }
}
