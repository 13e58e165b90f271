//! Restore of the items below a prefix, from the history, a backup or a file.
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

/// The wanted part of the items below a prefix. By default, all of them.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Selection {
    /// The prefix is the whole name of the only item.
    pub is_exact: bool,
    /// The whole name matches one of these, if there are any. `*` stands for any text.
    pub patterns: Vec<String>,
}

impl Selection {
    /// Whether it has an item below the prefix. `is_named`: the prefix is that item's whole name.
    #[must_use]
    pub fn has(&self, name: &[u8], is_named: bool) -> bool {
        let matches = |pattern: &String| plumbing::pattern::matches(pattern, &String::from_utf8_lossy(name));
        (is_named || !self.is_exact) && (self.patterns.is_empty() || self.patterns.iter().any(matches))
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
    /// Other items are listed only as [parents](Saved::is_parent).
    pub selection: Selection,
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

/// Puts the items of all pages in order: parents first, and each name once, with its last value. Only needed parents stay.
#[must_use]
pub fn settle(mut items: Vec<Saved>) -> Vec<Saved> {
    items.reverse();
    items.sort_by(|one, other| (&one.name, one.is_parent).cmp(&(&other.name, other.is_parent)));
    items.dedup_by(|later, earlier| later.name == earlier.name);

    let wanted: Vec<&[u8]> = items.iter().filter(|item| !item.is_parent).map(|item| &item.name[..]).collect();
    let has_wanted_below = |parent: &Saved| {
        let folder = [&parent.name[..], b"/"].concat();
        wanted.get(wanted.partition_point(|name| *name < &folder[..])).is_some_and(|name| name.starts_with(&folder))
    };
    let stays: Vec<bool> = items.iter().map(|item| !item.is_parent || has_wanted_below(item)).collect();
    let mut stays = stays.into_iter();
    items.retain(|_| stays.next() == Some(true));
    items
}

/// The fields of a line in a file of items, beside its path and its value.
pub type Properties = serde_json::Map<String, serde_json::Value>;

/// A protocol's items in a file that people edit.
pub trait ItemFormat: Sync {
    /// Whether each name is a path that starts with a slash, and each item needs its parent.
    fn is_tree(&self) -> bool {
        false
    }

    /// The item's value, if it has one, and its [`Saved::details`] as fields. Usual ones are left out.
    ///
    /// # Errors
    /// The details are not in the protocol's encoding.
    fn describe<'a>(&self, item: &'a Saved) -> BrowseResult<(Option<&'a Binary>, Properties)> {
        Ok((Some(&item.value), Properties::new()))
    }

    /// The reverse. It takes the fields that it knows out of `properties`.
    ///
    /// # Errors
    /// A sentence, if the protocol would refuse the item.
    fn parse(&self, name: Binary, value: Option<Binary>, properties: &mut Properties) -> Result<Saved, String>;

    /// Whether overwriting an item also replaces this field.
    fn overwrites(&self, _field: &str) -> bool {
        true
    }

    /// Completes the details that follow from other items of the file. They are [settled](settle).
    fn link(&self, _items: &mut [Saved]) {}
}

/// One page of saved items. It may leave out items that have not changed since.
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn settled_items_have_their_last_values_and_only_the_needed_parents() {
        let item = |(name, value, is_parent): (&str, &str, bool)| Saved {
            name: name.into(),
            value: value.into(),
            is_parent,
            ..Saved::default()
        };
        let read = [
            ("/a/b", "old", false),
            ("/a/b", "new", false),
            ("/a/b", "parent", true),
            ("/a", "", true),
            ("/c-d", "", false),
            ("/c", "", true),
        ];
        let settled = [("/a", "", true), ("/a/b", "new", false), ("/c-d", "", false)];
        assert_eq!(settle(read.map(item).to_vec()), settled.map(item));
    }
}
