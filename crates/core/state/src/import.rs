//! Rows that another system made: they keep their numbers, so that its clients find what they remember. It does not know where the rows
//! come from.

use crate::delta::{MAX_LARGE_ROW_BYTES, MAX_ROW_BYTES};
use crate::lease::LeaseId;
use crate::row::{Header, Row};
use crate::state::FIRST_REVISION;
use crate::table::{History, TableSpec};

/// The numbers that a row keeps.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RowNumbers {
    /// The revision at which its key came into being; at least 1.
    pub created: u64,
    /// The revision of its newest version.
    pub modified: u64,
    /// How many times the key was put since it came into being; at least 1.
    pub version: u64,
    /// The lease that it is attached to, or [`LeaseId::NONE`].
    pub lease: LeaseId,
}

impl RowNumbers {
    /// The row of a key in this table, with these numbers. The value is the concatenation of `value`. In a table whose changes are no
    /// revisions, the revisions do not matter.
    ///
    /// # Errors
    /// It cannot be a row.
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
        if bytes > MAX_LARGE_ROW_BYTES {
            return Err(ImportError::TooLarge(bytes));
        }
        Ok(Row::build(Header { created, modified, version, lease }, value))
    }
}

/// Why a row or a lease is not taken.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ImportError {
    /// The numbers of a row contradict each other.
    #[error(
        "created at revision {created}, modified at {modified}, version {version}: the numbers contradict each other"
    )]
    Numbers {
        /// The revision at which its key came into being.
        created: u64,
        /// The revision of its newest version.
        modified: u64,
        /// Its version.
        version: u64,
    },
    /// A row is larger than any row may be.
    #[error("key and value have {0} bytes, the limit is {MAX_LARGE_ROW_BYTES}")]
    TooLarge(usize),
    /// A row is larger than the formats in use allow.
    #[error("key and value have {0} bytes, the limit is {MAX_ROW_BYTES} until `conclave upgrade finish`")]
    NeedsUpgrade(usize),
    /// There is a lease with this ID, or it is the ID that means none.
    #[error("lease ID {0:?} is taken")]
    LeaseTaken(LeaseId),
    /// Rows are newer than the whole.
    #[error("the newest row is from revision {newest}, after {revision}")]
    Revision {
        /// That of the newest row.
        newest: u64,
        /// That of the whole.
        revision: u64,
    },
}
