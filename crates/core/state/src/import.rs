//! Rows imported from another system. They keep their revisions and versions, which that system's clients remember.

use crate::delta::MAX_ROW_BYTES;
use crate::lease::LeaseId;
use crate::row::{Header, Row};
use crate::state::FIRST_REVISION;
use crate::table::{History, TableSpec};

/// The header of an imported row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowNumbers {
    /// The revision that created the key; at least 1.
    pub created: u64,
    /// The revision of the last put.
    pub modified: u64,
    /// The number of puts since the key was created; at least 1.
    pub version: u64,
    /// The row's lease, or [`LeaseId::NONE`].
    pub lease: LeaseId,
}

impl RowNumbers {
    /// Builds a row with these numbers and the concatenation of `value`. An unversioned table ignores the revisions.
    ///
    /// # Errors
    /// The numbers contradict each other, or the row is too large.
    pub fn row(self, table: &TableSpec, key: &[u8], value: &[&[u8]]) -> Result<Row, ImportError> {
        let RowNumbers { mut created, mut modified, version, lease } = self;
        if table.history == History::Unversioned {
            created = FIRST_REVISION;
            modified = FIRST_REVISION;
        }
        if created == 0 || modified < created || !(1..u64::MAX - 1).contains(&version) {
            return Err(ImportError::Numbers { created, modified, version });
        }
        let bytes = key.len() + value.iter().map(|part| part.len()).sum::<usize>();
        if bytes > MAX_ROW_BYTES {
            return Err(ImportError::TooLarge(bytes));
        }
        Ok(Row::build(Header { created, modified, version, lease }, value))
    }
}

/// The reason why a row or a lease cannot be imported.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImportError {
    /// The numbers of a row contradict each other.
    #[error(
        "created at revision {created}, modified at {modified}, version {version}: the numbers contradict each other"
    )]
    Numbers {
        /// The revision that created the key.
        created: u64,
        /// The revision of the last put.
        modified: u64,
        /// The row's version.
        version: u64,
    },
    /// A row exceeds [`MAX_ROW_BYTES`].
    #[error("key and value have {0} bytes, the limit is {MAX_ROW_BYTES}")]
    TooLarge(usize),
    /// The lease ID is in use, or is [`LeaseId::NONE`].
    #[error("lease ID {0:?} is taken")]
    LeaseTaken(LeaseId),
    /// A row is newer than the state that is to hold it.
    #[error("the newest row is from revision {newest}, after {revision}")]
    Revision {
        /// The revision of the newest row.
        newest: u64,
        /// The highest revision allowed.
        revision: u64,
    },
}
