//! Sizes of the folders of a list. A [`super::Scan`] adds them up, so they cover just the items that the caller may list.

use std::cmp::Reverse;
use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use crate::view::Binary;

/// The folders of one page, and the bytes of their names.
const FOLDERS_MAX: usize = 10_000;
const NAME_BYTES_MAX: usize = 1 << 20;

/// The folders for which a list adds up its items.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Grouping {
    /// See [`super::Collection::separator`].
    pub separator: Option<u8>,
    /// The levels of folders below the prefix of the list.
    pub depth: usize,
}

impl Grouping {
    /// The deepest of these folders that holds an item, or else the prefix. A separator at the start of a name makes no level.
    pub(super) fn folder_of(self, name: &[u8], prefix_bytes: usize) -> &[u8] {
        let start = prefix_bytes.max(1).min(name.len());
        let ends = self.separator.into_iter().flat_map(|separator| memchr::memchr_iter(separator, &name[start..]));
        &name[..ends.take(self.depth).last().map_or(prefix_bytes, |end| start + end + 1)]
    }
}

/// The items of one folder that are in no other listed folder.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Size {
    /// The folder.
    pub name: Binary,
    /// The number of items.
    pub items: u64,
    /// The bytes of their names and values.
    pub bytes: u64,
}

/// The sums of one or more pages.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Sizes {
    /// The key is the folder.
    sums: BTreeMap<Vec<u8>, Sum>,
    name_bytes: usize,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Sum {
    items: u64,
    bytes: u64,
}

impl Sizes {
    pub(super) fn add(&mut self, folder: &[u8], items: u64, bytes: u64) {
        if let Some(sum) = self.sums.get_mut(folder) {
            sum.items += items;
            sum.bytes += bytes;
        } else {
            self.name_bytes += folder.len();
            self.sums.insert(folder.to_vec(), Sum { items, bytes });
        }
    }

    pub(super) fn is_full(&self) -> bool {
        self.sums.len() >= FOLDERS_MAX || self.name_bytes >= NAME_BYTES_MAX
    }

    /// Adds the sums of a further page.
    pub fn extend(&mut self, page: impl IntoIterator<Item = Size>) {
        page.into_iter().for_each(|size| self.add(&size.name, size.items, size.bytes));
    }

    /// Forgets all but the largest folders, so that the sums of many pages stay small.
    pub fn keep_largest(&mut self, folders: usize) {
        let largest = std::mem::take(self).largest_first();
        self.extend(largest.into_iter().take(folders));
    }

    /// All folders. Those of one size are in the order of their names.
    #[must_use]
    pub fn largest_first(self) -> Vec<Size> {
        let size = |(name, Sum { items, bytes })| Size { name: Binary(name), items, bytes };
        let mut sizes: Vec<Size> = self.sums.into_iter().map(size).collect();
        sizes.sort_by_key(|size| Reverse(size.bytes));
        sizes
    }
}

#[cfg(test)]
mod tests {
    use super::super::{Query, Scan, Step};
    use super::*;

    fn sizes(prefix: &str, depth: usize, names: &[&str]) -> Vec<(String, u64, u64)> {
        let grouping = Some(Grouping { separator: Some(b'/'), depth });
        let query = Query { prefix: prefix.into(), grouping, ..Query::default() };
        let mut scan = Scan::new(&query);
        for name in names {
            assert_eq!(scan.offer(name.as_bytes(), b"0123456789", Some(b'/'), |row| row), Step::Next);
        }
        let sizes = scan.finish().sizes.largest_first();
        sizes.into_iter().map(|size| (size.name.text().unwrap().to_owned(), size.items, size.bytes)).collect()
    }

    #[test]
    fn each_item_counts_once_for_its_deepest_listed_folder() {
        let names = ["/a/b/1", "/a/b/2", "/a/c", "/d"];
        let row = |name: &str, items, bytes| (name.to_owned(), items, bytes);
        assert_eq!(sizes("", 1, &names), [row("/a/", 3, 46), row("", 1, 12)]);
        assert_eq!(sizes("", 2, &names), [row("/a/b/", 2, 32), row("/a/", 1, 14), row("", 1, 12)]);
        assert_eq!(sizes("/a/", 1, &names[..3]), [row("/a/b/", 2, 32), row("/a/", 1, 14)]);
        assert_eq!(sizes("/a", 1, &names[..3]), [row("/a/", 3, 46)]);
    }

    #[test]
    fn a_page_ends_at_its_limit_of_folders_and_the_next_one_loses_no_item() {
        let grouping = Some(Grouping { separator: Some(b'/'), depth: 1 });
        let query = Query { grouping, ..Query::default() };
        let mut scan = Scan::new(&query);
        let name = |number: usize| format!("{number:05}/key").into_bytes();
        let taken = (0..).take_while(|number| scan.offer(&name(*number), b"", None, |row| row) == Step::Next).count();
        assert_eq!((taken, scan.finish().next), (FOLDERS_MAX, Some(name(FOLDERS_MAX))));
    }
}
