//! Search keys of a branch: the bytes of its slots.
//!
//! Knows in which order slots stand and nothing of what is in them.

/// How many bytes a head holds. A branch that is not wide has at most so many slots beside the terminal.
pub(super) const WIDTH: usize = 16;
/// How many slots a wide branch has at most beside the terminal.
pub(super) const WIDE: usize = 64;
/// The head of a wide branch has the byte of one in so many slots.
pub(super) const STRIDE: usize = WIDE / WIDTH;

/// What is known of the slots of a branch. It stands beside the pointer to them, so that a search goes to the right one
/// at once, or nearly: one wait for memory on each layer instead of two.
///
/// Invariants: the keys in use ascend (in a fan strictly, and the first is 0), the others are 0xff. They are those of all
/// slots but the terminal, or in a wide branch of the first of each [`STRIDE`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Head {
    keys: [u8; WIDTH],
    flags: u8,
}

/// The flag of a branch whose first slot is the leaf of the key that ends there.
const TERMINAL: u8 = 1;
/// The flag of a branch whose slots (but the terminal) lead to blades.
const IS_FAN: u8 = 2;
/// The flag of a branch whose bytes stand behind its slots.
const IS_WIDE: u8 = 4;

impl Head {
    const EMPTY: Self = Head { keys: [u8::MAX; WIDTH], flags: 0 };

    /// Whether the first slot is the leaf of the key that ends here.
    pub(super) fn is_terminal(&self) -> bool {
        self.flags & TERMINAL != 0
    }

    /// Whether the slots (but the terminal) lead to blades.
    pub(super) fn is_fan(&self) -> bool {
        self.flags & IS_FAN != 0
    }

    /// Whether the bytes of all slots stand behind these.
    pub(super) fn is_wide(&self) -> bool {
        self.flags & IS_WIDE != 0
    }

    /// This head, of a fan.
    pub(super) fn of_fan(self) -> Self {
        Head { flags: self.flags | IS_FAN, ..self }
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

    /// How many slots stand before the first that has a byte.
    pub(super) fn terminals(&self) -> usize {
        usize::from(self.flags & TERMINAL)
    }

    /// The key at a place.
    pub(super) fn key(&self, at: usize) -> u8 {
        self.keys[at]
    }

    /// Makes room in the keys for a slot that comes to stand at `index`: for `byte`, or the terminal if there is none. Not in a
    /// wide branch.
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
        if self.is_fan() && at == 0 {
            // What is now the first blade gets the bytes of the one that went.
            self.keys[0] = 0;
        }
    }

    /// How many bytes of the key a step to a slot (other than the terminal) consumes: a fan leaves that to the blade.
    pub(super) fn step(&self) -> usize {
        usize::from(!self.is_fan())
    }
}

/// The bytes of the slots of a branch, in order: of one that is no fan, or the first ones of a fan's blades.
#[derive(Clone, Copy)]
pub(super) struct ByteList {
    bytes: [u8; WIDE],
    length: usize,
}

impl ByteList {
    pub(super) const EMPTY: Self = ByteList { bytes: [u8::MAX; WIDE], length: 0 };

    /// # Panics
    /// If there are [`WIDE`] already.
    pub(super) fn insert(&mut self, at: usize, byte: u8) {
        assert!(self.length < WIDE, "a branch has at most {WIDE} ways");
        self.bytes.copy_within(at..self.length, at + 1);
        self.bytes[at] = byte;
        self.length += 1;
    }

    /// # Panics
    /// If there are [`WIDE`] already.
    pub(super) fn push(&mut self, byte: u8) {
        assert!(self.length < WIDE, "a branch has at most {WIDE} ways");
        self.bytes[self.length] = byte;
        self.length += 1;
    }

    pub(super) fn remove(&mut self, at: usize) {
        self.bytes.copy_within(at + 1..self.length, at);
        self.length -= 1;
        self.bytes[self.length] = u8::MAX;
    }

    /// All of them, and 0xff behind the last.
    pub(super) fn as_array(&self) -> &[u8; WIDE] {
        &self.bytes
    }

    /// The head of a branch with these, and perhaps a terminal before them.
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
