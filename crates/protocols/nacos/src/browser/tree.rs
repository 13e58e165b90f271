//! Scan of a table whose keys begin with namespace, group and name, as a list with folders. Decodes no item.
//!
//! A list has only the items that the caller may read, and the folders that hold such an item. No cursor names another item,
//! and no count includes one.

use std::cell::Cell;
use std::ops::Bound::{Excluded, Included, Unbounded};
use std::ops::ControlFlow;

use frontend::view::browser::{Listing, Query, Row, RowKind, Scan};
use registry::{Address, ServiceName};
use state::{State, TableId};

use super::{namespaces, optional};
use crate::auth::{ReadRights, Resource};
use crate::tables::configs::ConfigKey;
use crate::tables::namespaces::{Description, PUBLIC, shown_id};
use crate::tables::{CHECKSUMS, HISTORY, NAMESPACES, decode};

/// The work for one row, in the bytes of [`Scan::charge`]: a seek, and the copies of its names.
pub(super) const ROW_BYTES: usize = 2 << 10;
/// The work of comparing a row with one permission.
const PATTERN_BYTES: usize = 64;
/// The key of an instance ends with the number of its publisher.
const PUBLISHER_BYTES: usize = 8;

/// A collection with folders.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Tree {
    Configurations,
    Services,
    /// Each service is a folder too.
    Instances,
}

/// An item that the caller may read. Its collection calls [`Scan::offer_at`] or [`Scan::skip`] for it.
pub(super) struct Found<'a> {
    pub(super) cursor: &'a [u8],
    pub(super) name: &'a [u8],
    /// The start of the keys of its rows.
    pub(super) key: &'a [u8],
    pub(super) is_deleted: bool,
}

/// A folder or an item, by the lengths of its name and of the start of its keys.
#[derive(Clone, Copy)]
struct Level {
    name_bytes: usize,
    key_bytes: usize,
}

/// The place of a row.
struct Path {
    /// Namespace, group and name, as the key has them.
    parts: [String; 3],
    name: String,
    /// The outermost comes first.
    folders: Vec<Level>,
    item: Level,
}

/// A position in a list: the first row that is neither before `anchor` nor before `position`.
struct Cursor {
    /// The place in [`Tree::tables`].
    table: u8,
    /// It comes from the query or from a readable item.
    anchor: Vec<u8>,
    /// The number of a hidden row in its table, or 0. Counted from the anchor, it would let a client bisect the hidden names.
    position: usize,
}

impl Cursor {
    /// Later rows have greater cursors.
    fn encode(&self) -> Vec<u8> {
        [[self.table].as_slice(), self.anchor.as_slice(), &(self.position as u64).to_be_bytes()].concat()
    }

    fn decode(bytes: &[u8]) -> Option<Cursor> {
        let (table, rest) = bytes.split_first()?;
        let (anchor, position) = rest.split_last_chunk()?;
        let position = usize::try_from(u64::from_be_bytes(*position)).ok()?;
        Some(Cursor { table: *table, anchor: anchor.to_vec(), position })
    }
}

impl Tree {
    /// Deleted configurations have rows only in the second table, so they follow the others.
    fn tables(self, query: &Query) -> &'static [TableId] {
        match self {
            Tree::Configurations if query.with_deleted => &[CHECKSUMS, HISTORY],
            Tree::Configurations => &[CHECKSUMS],
            Tree::Services => &[registry::SERVICES],
            Tree::Instances => &[registry::INSTANCES],
        }
    }

    fn resource<'a>(self, namespace: &'a str, group: &'a str, name: &'a str) -> Resource<'a> {
        match self {
            Tree::Configurations => Resource::Config { namespace, group, name },
            Tree::Services | Tree::Instances => Resource::Naming { namespace, group, name },
        }
    }

    fn path(self, key: &[u8]) -> Option<Path> {
        let parts = if self == Tree::Configurations {
            ConfigKey::decode(key).map(|key| [key.namespace, key.group, key.data_id])?
        } else {
            ServiceName::of_key(key).map(|service| [service.namespace, service.group, service.name])?
        };
        let mut name = String::new();
        let mut folders = Vec::new();
        let mut key_bytes = 0;
        for (place, part) in parts.iter().enumerate() {
            name += if place == 0 && self == Tree::Configurations { shown_id(part) } else { part.as_str() };
            key_bytes += part.len() + 1;
            if place < 2 || self == Tree::Instances {
                name.push('/');
                folders.push(Level { name_bytes: name.len(), key_bytes });
            }
        }
        if self == Tree::Instances {
            name += &super::naming::address_name(&Address::of_key(key)?);
            key_bytes = key.len().checked_sub(PUBLISHER_BYTES)?;
        }
        Some(Path { item: Level { name_bytes: name.len(), key_bytes }, parts, name, folders })
    }

    /// The start of the keys of all items whose names begin with `prefix`. Other items may have it too.
    pub(super) fn key_prefix(self, prefix: &[u8]) -> Vec<u8> {
        let segments = if self == Tree::Instances { 4 } else { 3 };
        let mut parts: Vec<&[u8]> = prefix.splitn(segments, |byte| *byte == b'/').take(3).collect();
        // The public namespace has the empty key, so a part of a namespace's name selects no range.
        if self == Tree::Configurations && (parts.len() == 1 || parts[0] == PUBLIC.as_bytes()) {
            parts[0] = &[];
        }
        parts.join(&0_u8)
    }

    /// One page. `offer` gets each item that is in no folder of the page. `user` is `None` for `/view`, and while authentication is off.
    pub(super) fn list(
        self,
        state: &State,
        user: Option<&str>,
        query: &Query,
        mut offer: impl FnMut(&mut Scan<'_>, &Found<'_>) -> ControlFlow<()>,
    ) -> Listing {
        let rights = ReadRights::of(state, user);
        let mut scan = Scan::new(query);
        let walk =
            Walk { tree: self, state, query, rights, prefix: scan.prefix().to_vec(), readable_rows: Cell::new(0) };
        let key_prefix = self.key_prefix(&walk.prefix);
        let lists_namespaces = query.has_folders() && !walk.prefix.contains(&b'/');

        let first_of = |table: u8| Cursor { table, anchor: key_prefix.clone(), position: 0 };
        let start = if query.start.is_empty() { Some(first_of(0)) } else { Cursor::decode(&query.start) };
        // A cursor of another list gives no rows.
        let mut next = start.filter(|cursor| cursor.anchor >= key_prefix);

        while let Some(cursor) = next.take() {
            let place = cursor.table;
            let Some(table) = self.tables(query).get(usize::from(place)) else {
                if lists_namespaces && usize::from(place) == self.tables(query).len() {
                    _ = walk.empty_namespaces(&mut scan, &cursor, &key_prefix);
                }
                break;
            };
            next = walk.table(&mut scan, *table, cursor, &mut offer).is_continue().then(|| first_of(place + 1));
        }

        let total = walk.count(&walk.prefix).filter(|_| !query.with_deleted);
        let mut listing = Listing { total, rows_read: walk.readable_rows.get(), ..scan.finish() };
        if lists_namespaces {
            listing.rows.sort_by_cached_key(|row| {
                let name = row.display_name.as_ref().map_or(&row.name[..], String::as_bytes);
                (row.name != b"public/", name.to_ascii_lowercase())
            });
        }
        listing
    }
}

/// The scan for one page.
struct Walk<'a> {
    tree: Tree,
    state: &'a State,
    query: &'a Query,
    rights: ReadRights,
    /// The start of all names of the list.
    prefix: Vec<u8>,
    /// A count of all rows would tell whether a hidden name begins with the prefix.
    readable_rows: Cell<u64>,
}

impl Walk<'_> {
    /// Each step seeks the row behind a whole item or folder.
    fn table(
        &self,
        scan: &mut Scan<'_>,
        table: TableId,
        mut cursor: Cursor,
        offer: &mut impl FnMut(&mut Scan<'_>, &Found<'_>) -> ControlFlow<()>,
    ) -> ControlFlow<()> {
        let state = self.state;
        let key_prefix = self.tree.key_prefix(&self.prefix);
        let is_deleted = table == HISTORY;
        let before = state.count(table, Unbounded, Excluded(&cursor.anchor)).max(cursor.position);
        if before >= state.len(table) {
            return ControlFlow::Continue(());
        }

        let mut next = state.nth(table, before).map(|(key, _)| key);
        while let Some(key) = next.take().filter(|key| key.starts_with(&key_prefix)) {
            let path = self.tree.path(&key).expect("the leader writes only keys that have all parts");
            let (level, is_readable) = self.level(&path);
            let name = &path.name.as_bytes()[..level.name_bytes];
            let start = &key[..level.key_bytes];
            let end = end_of(start);

            if is_readable && !(is_deleted && state.prefix(CHECKSUMS, start).next().is_some()) {
                let own = Cursor { table: cursor.table, anchor: key.clone(), position: 0 }.encode();
                if level.key_bytes == path.item.key_bytes {
                    offer(scan, &Found { cursor: &own, name, key: start, is_deleted })?;
                } else {
                    scan.offer_at(&own, name, &[], |row| self.folder(row))?;
                }
                self.readable_rows.set(self.readable_rows.get() + 1);
                cursor.anchor = end.clone();
                cursor.position = 0;
            } else {
                cursor.position = state.count(table, Unbounded, Excluded(&key));
                scan.skip(&cursor.encode())?;
            }

            scan.charge(ROW_BYTES + PATTERN_BYTES * self.rights.pattern_count());
            next = state.range(table, Included(&end), Unbounded).next().map(|(key, _)| key.to_vec());
        }
        ControlFlow::Continue(())
    }

    /// The namespaces without items that the caller's rights reach. They follow all tables. The public one has no row.
    fn empty_namespaces(&self, scan: &mut Scan<'_>, start: &Cursor, key_prefix: &[u8]) -> ControlFlow<()> {
        let mut offer = |stored: &[u8]| {
            let cursor = Cursor { table: start.table, anchor: [key_prefix, stored].concat(), position: 0 }.encode();
            let id = String::from_utf8_lossy(stored);
            let name = format!("{}/", shown_id(&id));
            let keys = self.tree.key_prefix(name.as_bytes());
            let has_items = |table: &TableId| self.state.prefix(*table, &keys).next().is_some();
            if self.rights.reaches(&id) && !self.tree.tables(self.query).iter().any(has_items) {
                scan.offer_at(&cursor, name.as_bytes(), &[], |row| self.folder(row))?;
            } else {
                scan.skip(&cursor)?;
            }
            scan.charge(ROW_BYTES + PATTERN_BYTES * self.rights.pattern_count());
            ControlFlow::Continue(())
        };
        offer(&[])?;
        let from = start.anchor.strip_prefix(key_prefix).unwrap_or_default();
        let mut rows = self.state.range(NAMESPACES, Included(from), Unbounded);
        while let Some((id, _)) = rows.next() {
            offer(id)?;
        }
        ControlFlow::Continue(())
    }

    /// Describes a folder. Every user may know the names of all namespaces, as on the ports.
    fn folder(&self, row: Row) -> Row {
        let id = String::from_utf8_lossy(&row.name[..row.name.len() - 1]).into_owned();
        let mut row = row.kind(RowKind::Folder);
        if !id.contains('/') {
            let texts: Description = self.state.get(NAMESPACES, id.as_bytes()).map(decode).unwrap_or_default();
            row = Row { display_name: namespaces::display_name(self.state, &id), ..row }
                .field("description", optional(&texts.description))
                .field("unknown_namespace", (!namespaces::exists(self.state, &id)).then_some(true));
        }
        match self.count(&row.name) {
            Some(count) => row.field("items", count),
            None => row,
        }
    }

    /// The folder or the item that stands for a row, and whether the list has it. The scan goes on behind it.
    fn level(&self, path: &Path) -> (Level, bool) {
        let [namespace, group, own_name] = &path.parts;
        let name = path.name.as_bytes();
        let outermost = |is_meant: &dyn Fn(&[u8]) -> bool| {
            path.folders.iter().copied().find(|folder| is_meant(&name[..folder.name_bytes])).unwrap_or(path.item)
        };
        if !self.rights.reaches(namespace) {
            (path.folders[0], false)
        } else if !name.starts_with(&self.prefix) {
            (outermost(&|folder| !self.prefix.starts_with(folder)), false)
        } else if !self.rights.allows(self.tree.resource(namespace, group, own_name)) {
            (path.folders.get(2).copied().unwrap_or(path.item), false)
        } else if !self.query.has_folders() {
            (path.item, true)
        } else {
            (outermost(&|folder| folder.len() > self.prefix.len()), true)
        }
    }

    /// The number of items whose names begin with `prefix`, if the caller may read all of them and one range has just these.
    fn count(&self, prefix: &[u8]) -> Option<u64> {
        let text = std::str::from_utf8(prefix).ok().filter(|text| !text.contains('\0') && !text.starts_with('/'))?;
        let resource = match text.splitn(3, '/').collect::<Vec<_>>()[..] {
            [""] => self.tree.resource("*", "", ""),
            [namespace, _] => self.tree.resource(namespace, "", ""),
            [namespace, group, _] => self.tree.resource(namespace, group, ""),
            _ => return None,
        };
        // An instance has one row for each of its publishers.
        let is_known = self.tree != Tree::Instances && self.rights.allows(resource);
        is_known.then(|| count_keys(self.state, self.tree.tables(self.query)[0], &self.tree.key_prefix(prefix)) as u64)
    }
}

/// The number of keys that begin with `prefix`, without a pass over them.
pub(super) fn count_keys(state: &State, table: TableId, prefix: &[u8]) -> usize {
    // No text in UTF-8 has this byte.
    state.count(table, Included(prefix), Excluded(&[prefix, &[0xff]].concat()))
}

/// The first key behind all keys with this start, which ends with a zero byte.
fn end_of(start: &[u8]) -> Vec<u8> {
    [&start[..start.len() - 1], &[1]].concat()
}

#[cfg(test)]
mod tests {
    use state::LeaseId;

    use super::*;
    use crate::prepare::accounts::Change;
    use crate::prepare::accounts::tests::{change, permission, with_team};

    fn page(state: &State, query: &Query) -> Listing {
        Tree::Configurations
            .list(state, Some("app"), query, |scan, found| scan.offer_at(found.cursor, found.name, &[], |row| row))
    }

    /// The user `app` may read `dev/G/a` and `dev/G/z`, and not the 20,000 configurations between them.
    fn with_secrets() -> State {
        let mut state = with_team();
        for pattern in ["dev:G:config/a", "dev:G:config/z"] {
            change(&mut state, "team", Change::Grant(permission(pattern, "r"))).unwrap();
        }
        let mut transaction = state.begin(0);
        for name in (0..20_000).map(|number| format!("secret-{number}")).chain(["a".to_owned(), "z".to_owned()]) {
            transaction.put(CHECKSUMS, &ConfigKey::new("dev", "G", &name).encode(), b"", LeaseId::NONE);
        }
        transaction.finish();
        state
    }

    #[test]
    fn a_page_that_ends_among_hidden_items_names_none_and_goes_on() {
        let state = with_secrets();
        let query = Query { folder: b"dev/G/".to_vec(), limit: 10, ..Query::default() };
        let names = |page: &Listing| page.rows.iter().map(|row| row.name.clone()).collect::<Vec<_>>();
        let first = page(&state, &query);
        let start = first.next.clone().expect("the hidden items use up the budget");
        assert!(!String::from_utf8_lossy(&start).contains("secret"), "{start:?}");
        let second = page(&state, &Query { start, ..query });
        assert_eq!([names(&first), names(&second)], [[b"dev/G/a"], [b"dev/G/z"]]);
        assert_eq!((first.rows_read + second.rows_read, second.next, first.total), (2, None, None));
    }

    #[test]
    fn a_guessed_prefix_or_cursor_tells_nothing_about_hidden_names() {
        let state = with_secrets();
        let query = Query { folder: b"dev/G/".to_vec(), limit: 10, ..Query::default() };
        let with_prefix = |prefix: &str| page(&state, &Query { prefix: prefix.into(), ..query.clone() });
        assert_eq!(with_prefix("secret-1234"), with_prefix("secret-x"));
        // One hidden name lies behind the first guess, and none behind the second.
        let from = |guess: &str| {
            let anchor = ConfigKey::new("dev", "G", guess).encode();
            page(&state, &Query { start: Cursor { table: 0, anchor, position: 1 }.encode(), ..query.clone() })
        };
        assert_eq!(from("secret-9999"), from("secret-x"));
    }

    #[test]
    fn a_folder_costs_one_row_and_a_foreign_cursor_none() {
        let state = with_secrets();
        let top = page(&state, &Query { limit: 10, ..Query::default() });
        assert_eq!((top.rows[0].name.as_slice(), top.rows_read), (b"dev/".as_slice(), 1));
        for start in [vec![0, 0xff], vec![0xff; 20], [b"\0d".as_slice(), &[0xff; 8]].concat()] {
            let found = page(&state, &Query { folder: b"dev/G/".to_vec(), start, limit: 10, ..Query::default() });
            assert_eq!((found.rows.len(), found.next), (0, None));
        }
    }
}
