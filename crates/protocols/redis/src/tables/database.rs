//! The 16 databases, and the rows of their keys.

use std::borrow::Cow;
use std::ops::Bound::{Excluded, Included};

use state::{Row, State, TableId};

use super::{KEYS, OTHER_KEYS, OTHER_SCAN_ORDER, SCAN_ORDER, scan_key};

/// The start of each database's keys in its tables. None is the start of another one, apart from the first.
const PREFIXES: [&str; 16] = [
    "", "db1:", "db2:", "db3:", "db4:", "db5:", "db6:", "db7:", "db8:", "db9:", "db10:", "db11:", "db12:", "db13:",
    "db14:", "db15:",
];

/// The number of a database, from 0 to 15.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Database(u8);

impl Database {
    pub(crate) const FIRST: Database = Database(0);

    pub(crate) fn new(number: i64) -> Option<Database> {
        u8::try_from(number).ok().filter(|number| usize::from(*number) < PREFIXES.len()).map(Database)
    }

    pub(crate) fn all() -> impl Iterator<Item = Database> {
        (0..).map_while(Database::new)
    }

    /// The database of a row in a table of keys or of their order, and the row's key without the prefix.
    pub(crate) fn of_row(table: TableId, row_key: &[u8]) -> Option<(Database, &[u8])> {
        let mut owners = Database::all().filter(|database| [database.keys(), database.scan_order()].contains(&table));
        owners.find_map(|database| Some((database, row_key.strip_prefix(database.prefix())?)))
    }

    pub(crate) fn number(self) -> u8 {
        self.0
    }

    pub(crate) fn keys(self) -> TableId {
        if self == Database::FIRST { KEYS } else { OTHER_KEYS }
    }

    pub(crate) fn scan_order(self) -> TableId {
        if self == Database::FIRST { SCAN_ORDER } else { OTHER_SCAN_ORDER }
    }

    pub(crate) fn prefix(self) -> &'static [u8] {
        PREFIXES[usize::from(self.0)].as_bytes()
    }

    /// A key with the prefix. The console, `conclave why` and the audit log name the key so.
    pub(crate) fn row_key(self, key: &[u8]) -> Cow<'_, [u8]> {
        if self == Database::FIRST { key.into() } else { [self.prefix(), key].concat().into() }
    }

    /// The key of its row in [`Database::scan_order`].
    pub(crate) fn scan_key(self, key: &[u8]) -> Vec<u8> {
        let mut row_key = scan_key(key);
        row_key.splice(..0, self.prefix().iter().copied());
        row_key
    }

    pub(crate) fn get<'a>(self, state: &'a State, key: &[u8]) -> Option<&'a Row> {
        state.get(self.keys(), &self.row_key(key))
    }

    pub(crate) fn key_count(self, state: &State) -> usize {
        match self.prefix().split_last() {
            None => state.len(KEYS),
            Some((last, start)) => {
                state.count(OTHER_KEYS, Included(self.prefix()), Excluded(&[start, &[last + 1]].concat()))
            }
        }
    }
}
