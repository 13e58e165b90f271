//! Restore of the items below a prefix, from the history or from a backup. Knows no protocol and no page.
//!
//! A restore has three steps: a source lists [`Saved`] items, [`Browser::compare`] tells what each name holds now, and
//! [`write_all`] writes the chosen ones as a client would. It deletes nothing.
//!
//! Invariant: **an item is written only while its name is as the comparison found it.** So a newer write stays, and a
//! restore that is repeated after any failure writes nothing twice.

use std::ops::ControlFlow;
use std::time::Instant;

use serde::{Deserialize, Serialize};
use state::{HistoryError, State, TableId};

use super::{BrowseError, BrowseErrorKind, BrowseResult, Browser, Caller};
use crate::view::Binary;

/// The items of one page, and their bytes. The last item may pass that limit.
pub const SAVED_ITEMS_MAX: usize = 5000;
const PAGE_BYTES_MAX: usize = 2 << 20;
/// The items that a source reads for one page.
const ITEMS_READ_MAX: usize = 100_000;

/// A point in the history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Moment {
    /// Just after this revision.
    Revision(u64),
    /// This time, by the clocks of the leaders.
    UnixMilliseconds(u64),
}

impl Moment {
    /// Its revision in the history of a table's protocol.
    ///
    /// # Errors
    /// The revision is compacted, or in the future.
    pub fn revision(self, state: &State, table: TableId) -> BrowseResult<u64> {
        let compacted = state.compacted_of(table);
        let revision = match self {
            Moment::Revision(revision) if revision > state.revision() => {
                Err(HistoryError::Future { revision: state.revision() })
            }
            Moment::Revision(revision) if revision < compacted => Err(HistoryError::Compacted { compacted }),
            Moment::Revision(revision) => Ok(revision),
            Moment::UnixMilliseconds(time) => state.revision_at(table, time),
        };
        revision.map_err(|error| match error {
            HistoryError::Compacted { compacted } => BrowseError::new(
                BrowseErrorKind::Compacted,
                format_args!("the history does not reach back to that moment: its oldest revision is {compacted}"),
            ),
            HistoryError::Future { .. } => BrowseError::new(BrowseErrorKind::Invalid, error),
        })
    }
}

/// A request for one page of saved items.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SavedQuery {
    /// The start of the names. In a tree whose folders are items too, it names a subtree.
    pub prefix: Vec<u8>,
    /// The [`SavedPage::next`] of the page before, or empty. It comes from the client: it can be any bytes.
    pub start: Vec<u8>,
    /// The restore replaces newer values too, so it also needs the old values of items that exist.
    pub overwrites: bool,
}

/// An item as it was.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Saved {
    /// Its whole name.
    pub name: Binary,
    /// Its value.
    pub value: Binary,
    /// Its other properties, such as its ACL, in the protocol's own encoding. They pass through the client.
    pub details: Binary,
    /// It is a parent of the restored items, and is only created if it is missing.
    pub is_parent: bool,
    /// The version that the restore replaces. With `None` the item must not exist.
    pub expected: Option<String>,
}

/// The item that has the name of a saved one now.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Present {
    /// There is none.
    Missing,
    /// It has the saved value.
    Same,
    /// It has another value, and this [`super::Entry::version`].
    Differs(String),
}

/// The effect of a restore on one item.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Effect {
    /// It comes back.
    Create,
    /// It loses a newer value.
    Overwrite,
    /// It keeps a newer value.
    Keep,
}

impl Saved {
    /// The bytes of its name, value and details.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.name.len() + self.value.len() + self.details.len()
    }

    /// Decides the effect, and sets [`Saved::expected`] for it. `None` if there is nothing to restore.
    pub fn plan(&mut self, present: Present, overwrites: bool) -> Option<Effect> {
        match present {
            Present::Missing => Some(Effect::Create),
            Present::Differs(version) if !self.is_parent => {
                self.expected = Some(version);
                Some(if overwrites { Effect::Overwrite } else { Effect::Keep })
            }
            Present::Same | Present::Differs(_) => None,
        }
    }
}

/// One page of saved items, parents before their children. It may leave out items that have not changed since.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SavedPage {
    /// The items.
    pub items: Vec<Saved>,
    /// The number of items that are left out, because they belonged to a lease or a session.
    pub leased: u64,
    /// The start of the next page. `None` after the last one.
    pub next: Option<Binary>,
    #[serde(skip)]
    items_read: usize,
    #[serde(skip)]
    bytes: usize,
}

impl SavedPage {
    /// Counts the item that a source is about to read. Breaks if it belongs to the next page.
    pub fn reach(&mut self, cursor: &[u8]) -> ControlFlow<()> {
        if self.items.len() >= SAVED_ITEMS_MAX || self.bytes >= PAGE_BYTES_MAX || self.items_read >= ITEMS_READ_MAX {
            self.next = Some(cursor.into());
            return ControlFlow::Break(());
        }
        self.items_read += 1;
        ControlFlow::Continue(())
    }

    /// Adds the item that was reached last.
    pub fn push(&mut self, item: Saved) {
        self.bytes += item.bytes();
        self.items.push(item);
    }
}

/// The outcome of [`write_all`] for its first items.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Written {
    /// The items that have their saved values now.
    pub restored: usize,
    /// The items that a client has changed since the comparison.
    pub kept: usize,
}

/// Writes items in their order, until all are done or the deadline has passed. It finishes at least one.
///
/// # Errors
/// The protocol refuses the first item, or the outcome of its write is unknown. A later item's error only ends the call, so that
/// the caller learns the number of written items. The next call begins with that item.
pub async fn write_all(
    browser: &dyn Browser,
    caller: &Caller,
    mut items: &[Saved],
    deadline: Instant,
) -> BrowseResult<Written> {
    let mut written = Written::default();
    let mut batch_items = items.len();
    while !items.is_empty() && (written == Written::default() || Instant::now() < deadline) {
        let batch = &items[..batch_items.min(items.len())];
        let is_first = written == Written::default();
        let present = match browser.compare(caller, batch) {
            Ok(present) => present,
            Err(error) if is_first => return Err(error),
            Err(_) => break,
        };
        let is_due = |(item, present): &(&Saved, &Present)| match present {
            Present::Missing => item.expected.is_none(),
            Present::Same => false,
            Present::Differs(version) => item.expected.as_ref() == Some(version),
        };
        let due = batch.iter().zip(&present).take_while(is_due).count();

        // One client's write in a batch fails the whole batch. So it shrinks until that item is alone, and then grows again.
        let (restored, kept) = if due == 0 {
            if present[0] == Present::Same { (1, 0) } else { (0, 1) }
        } else {
            match browser.restore(caller, &batch[..due]).await {
                Ok(count) => (count, 0),
                Err(error) if due == 1 && error.kind == BrowseErrorKind::Conflict => (0, 1),
                Err(error)
                    if due > 1 && matches!(error.kind, BrowseErrorKind::Conflict | BrowseErrorKind::TooLarge) =>
                {
                    batch_items = due / 2;
                    continue;
                }
                Err(error) if is_first => return Err(error),
                Err(_) => break,
            }
        };
        items = &items[restored + kept..];
        written = Written { restored: written.restored + restored, kept: written.kept + kept };
        batch_items = 2 * (restored + kept);
    }
    Ok(written)
}
