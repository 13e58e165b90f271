//! Requests and replies of `conclave data`, as JSON.

use frontend::view::browser::deleted::{Deletions, Span};
use frontend::view::browser::restore::{Moment, Saved, Selection};
use frontend::view::{Binary, Fields};
use plumbing::duration::go_milliseconds;
use serde::{Deserialize, Serialize};

/// The route on the admin address. It takes a [`Request`] by POST.
pub const PATH: &str = "/data";

/// One request. The console checks it like a page's.
#[derive(Clone, Serialize, Deserialize)]
pub struct Request {
    /// The name of a protocol or a service.
    pub protocol: String,
    /// One of its collections. By default the first.
    pub collection: Option<String>,
    /// The user and the password of a login to the protocol.
    pub login: Option<[String; 2]>,
    /// A member without a quorum may answer.
    pub is_stale: bool,
    /// The item, the folder or the prefix.
    pub name: Binary,
    /// The work.
    pub operation: Operation,
}

/// The work of a [`Request`]. Each `start` is the `next` of the page before, or empty.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[expect(missing_docs, reason = "each variant describes its fields")]
pub enum Operation {
    /// Gives a [`Page`] of [`Item`]s without values: those of one level and its folders, or those at any depth.
    List { start: Binary, is_recursive: bool, with_deleted: bool },
    /// Gives a [`Page`] of the [`frontend::view::browser::Size`]s of folders, down to this depth.
    Sizes { start: Binary, depth: usize },
    /// Gives the [`Item`], or one of its versions.
    Get { version: Option<String> },
    /// Gives a [`Page`] of the item's [`Version`]s, the newest first.
    History { start: Binary },
    /// Creates the item, or replaces its value.
    Put { value: Binary },
    /// Deletes the item.
    Delete,
    /// Gives the number of items below the folder.
    Count,
    /// Deletes them, if they still have this number.
    DeleteFolder { count: u64 },
    /// Checks that the caller may change data, and gives the largest body that it may send, in bytes.
    BeginRestore,
    /// Gives a [`frontend::view::browser::restore::SavedPage`] of the history.
    Saved { start: Binary, moment: Moment, overwrites: bool },
    /// The same for some of the items. An older member refuses it, and so cannot ignore the selection.
    SavedSelection { start: Binary, moment: Moment, overwrites: bool, selection: Selection },
    /// Gives such a page of the present items.
    Export { start: Binary, selection: Selection },
    /// Gives the [`DeletionsReply`].
    Deletions { selection: Selection },
    /// Gives such a page of the items that were deleted within the span.
    Deleted { start: Binary, span: Span, selection: Selection },
    /// Gives a [`frontend::view::browser::restore::Present`] for each item.
    Compare { items: Vec<Saved> },
    /// Writes the first items, and gives a [`frontend::view::browser::restore::Written`].
    Restore { items: Vec<Saved> },
}

impl Operation {
    /// Whether a client may send it again while its outcome is unknown.
    #[must_use]
    pub fn is_repeatable(&self) -> bool {
        !matches!(self, Operation::Put { .. } | Operation::Delete | Operation::DeleteFolder { .. })
    }
}

/// The deletions in the history.
#[derive(Serialize, Deserialize)]
pub struct DeletionsReply {
    /// Their groups.
    pub deletions: Deletions,
    /// The folder or the URL of the member's continuous backup.
    pub backup: Option<String>,
}

/// One page of a list.
#[derive(Serialize, Deserialize)]
pub struct Page<T> {
    /// Its rows. A page may have none and still a next page.
    pub rows: Vec<T>,
    /// The start of the next page.
    pub next: Option<Binary>,
}

/// The kinds of [`Item`].
#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Kind {
    /// An item without children.
    Item,
    /// A folder. Its name ends with the separator.
    Folder,
    /// An item with children.
    Parent,
    /// A deleted item, which has only a history.
    Deleted,
}

/// An item or a folder.
#[derive(Serialize, Deserialize)]
pub struct Item {
    /// Its whole name.
    pub name: Binary,
    /// Its kind.
    pub kind: Kind,
    /// Its details, as the protocol names them.
    pub fields: Fields,
    /// Its value. Lists have none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub value: Option<Binary>,
}

/// One version of an item.
#[derive(Serialize, Deserialize)]
pub struct Version {
    /// Its name in the protocol, such as a revision.
    pub id: String,
    /// The time of the change, if it is known.
    pub unix_milliseconds: Option<u64>,
    /// The value after the change. `None` after a deletion.
    pub value: Option<Binary>,
    /// Its details, such as the author.
    pub fields: Fields,
}

/// A moment as people type it: a revision, also in hexadecimal, a time by RFC 3339, or a span before `now_unix_milliseconds`.
#[must_use]
pub fn parse_moment(text: &str, now_unix_milliseconds: u64) -> Option<Moment> {
    let text = text.trim();
    let lower = text.to_ascii_lowercase();
    let revision = lower.strip_prefix("0x").map_or_else(|| text.parse(), |digits| u64::from_str_radix(digits, 16));
    let span = || go_milliseconds(lower.strip_suffix("ago").unwrap_or(&lower).trim_matches([' ', '-']));
    let time = || admin::time_format::parse(text).or_else(|| now_unix_milliseconds.checked_sub(span()?));
    revision.ok().map(Moment::Revision).or_else(|| time().map(Moment::UnixMilliseconds))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_moment_is_a_revision_a_time_or_a_span_before_now() {
        let parse = |text| parse_moment(text, 1_000_000);
        assert_eq!(["42", " 0x2A "].map(parse), [Some(Moment::Revision(42)); 2]);
        for text in ["10m", "-10m", "10M ago", "9m60s", "1970-01-01T01:06:40+01:00"] {
            assert_eq!(parse(text), Some(Moment::UnixMilliseconds(400_000)), "{text}");
        }
        assert_eq!(["", "yesterday", "1h", "2026-03-01T12:30:00"].map(parse), [None; 4]);
    }
}
