//! The format levels for writing deltas and snapshots. The member chooses the level; all levels can always be read.

/// The formats in which deltas and snapshots are written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Formats {
    /// Version 2 of deltas and version 1 of snapshots, which every release reads.
    #[default]
    First,
    /// Version 3 of deltas and version 2 of snapshots, with unchanged layouts. Older releases refuse these versions, so
    /// they cannot misread newer contents.
    Second,
    /// The same versions, with rows up to [`crate::MAX_LARGE_ROW_BYTES`]. Older releases refuse such a row in a delta.
    Third,
    /// Like `Third`, and a protocol can be compacted alone. A delta that does so has version 5. A snapshot has version
    /// 3 while the compaction points differ.
    Fourth,
    /// The same versions, with rows in [decision tables](crate::TableId::decision_table). Older releases refuse these
    /// tables.
    Fifth,
    /// Version 6 of deltas and version 4 of snapshots, with the layouts of the preceding versions. Protocols may write
    /// the rows that came with peer protocol 9. Older releases cannot read these, and refuse a backup by its versions.
    Sixth,
    /// The same versions. Protocols may write the rows that came with peer protocol 11, which older releases would
    /// read but not obey.
    Seventh,
}

impl Formats {
    pub(crate) fn delta_version(self) -> u8 {
        match self {
            Formats::First => 2,
            Formats::Second | Formats::Third | Formats::Fourth | Formats::Fifth => 3,
            Formats::Sixth | Formats::Seventh => 6,
        }
    }

    pub(crate) fn snapshot_version(self) -> u16 {
        match self {
            Formats::First => 1,
            Formats::Second | Formats::Third | Formats::Fourth | Formats::Fifth => 2,
            Formats::Sixth | Formats::Seventh => 4,
        }
    }
}
