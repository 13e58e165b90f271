//! Notices: the changes that watchers share, and the accounting of their memory.

use std::ops::Deref;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, OnceLock};

use bytes::Bytes;
use state::{Change, Row};

/// The overhead of a notice's allocations.
const HEADER_BYTES: usize = 48;

/// A counter of the bytes in all watchers' queues of one protocol. Clones share the counter.
#[derive(Clone, Debug, Default)]
pub(super) struct Held(Arc<AtomicUsize>);

impl Held {
    pub(super) fn bytes(&self) -> usize {
        self.0.load(Ordering::Relaxed)
    }

    pub(super) fn add(&self, bytes: usize) {
        self.0.fetch_add(bytes, Ordering::Relaxed);
    }

    pub(super) fn free(&self, bytes: usize) {
        self.0.fetch_sub(bytes, Ordering::Relaxed);
    }
}

/// One change, shared by all its watchers. It caches the protocol's encodings (*forms*) of the change, so each is made
/// once for any number of watchers.
#[derive(Debug)]
pub struct Notice {
    change: Change,
    forms: [OnceLock<Bytes>; Notice::FORMS],
    guard: OnceLock<Option<Row>>,
    /// The counter that includes the bytes of this notice, its forms and its guard until the notice is dropped.
    held: Option<Held>,
}

impl Notice {
    /// The number of cached encodings. The protocol defines their meanings.
    pub const FORMS: usize = 2;

    /// A notice of this change.
    #[must_use]
    pub fn new(change: Change) -> Notice {
        Notice { change, forms: Default::default(), guard: OnceLock::new(), held: None }
    }

    pub(super) fn counted(change: Change, held: &Held) -> Notice {
        let notice = Notice { change, forms: Default::default(), guard: OnceLock::new(), held: Some(held.clone()) };
        held.add(notice.bytes());
        notice
    }

    /// The encoding with this `number`. Only the first caller runs `make`.
    ///
    /// # Panics
    /// If `number` is not below [`Notice::FORMS`].
    pub fn form(&self, number: usize, make: impl FnOnce(&Change) -> Bytes) -> Bytes {
        self.borrowed_form(number, make).clone()
    }

    /// [`Notice::form`] without a clone, for a watcher that only copies the bytes.
    ///
    /// # Panics
    /// If there is no such form.
    pub fn borrowed_form(&self, number: usize, make: impl FnOnce(&Change) -> Bytes) -> &Bytes {
        let make = || {
            let form = make(&self.change);
            self.held.iter().for_each(|held| held.add(form.len()));
            form
        };
        self.forms[number].get_or_init(make)
    }

    /// The row of its [guard](super::Guards) at that change, such as an access list. `Some(None)` means that no such
    /// row existed, and `None` that the guard is unknown.
    #[must_use]
    pub fn guard(&self) -> Option<&Option<Row>> {
        self.guard.get()
    }

    pub(super) fn set_guard(&self, row: Option<Row>) {
        if self.guard.set(row).is_ok() {
            self.held.iter().for_each(|held| held.add(self.guard_bytes()));
        }
    }

    fn guard_bytes(&self) -> usize {
        self.guard().and_then(Option::as_ref).map_or(0, |row| row.encoded().len())
    }

    /// The notice's memory without its forms and its guard. The rows count, because it keeps them alive after a
    /// compaction.
    pub(super) fn bytes(&self) -> usize {
        let Change { key, before, after, .. } = &self.change;
        let rows: usize = before.iter().chain(after).map(|row: &Row| row.encoded().len()).sum();
        size_of::<Notice>() + HEADER_BYTES + key.len() + rows
    }
}

impl Drop for Notice {
    fn drop(&mut self) {
        if let Some(held) = &self.held {
            let forms: usize = self.forms.iter().filter_map(OnceLock::get).map(Bytes::len).sum();
            held.free(self.bytes() + forms + self.guard_bytes());
        }
    }
}

impl Deref for Notice {
    type Target = Change;

    fn deref(&self) -> &Change {
        &self.change
    }
}
