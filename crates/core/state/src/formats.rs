//! The formats in which deltas and snapshots are written. Every format that ever was is read. It does not know when members may
//! use a newer one.

/// The formats in which deltas and snapshots are written.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Formats {
    /// Those that every release reads: version 2 of deltas and version 1 of snapshots.
    #[default]
    First,
    /// Version 3 of deltas and version 2 of snapshots. Their layouts are the same. A release that knows only the first ones
    /// refuses them, and so does not misread what else such data may hold.
    Second,
    /// The same versions, with rows up to [`crate::MAX_LARGE_ROW_BYTES`]. Older releases refuse such a row in a delta.
    Third,
    /// The same, and a protocol can be compacted alone. A delta that does so has version 5. A snapshot has version 3 while the
    /// compaction points differ.
    Fourth,
    /// The same versions, with rows in [decision tables](crate::TableId::decision_table). Older releases refuse these tables.
    Fifth,
    /// The same versions. Protocols may write the rows that came with peer protocol 9, which older releases cannot read.
    Sixth,
}

impl Formats {
    pub(crate) fn delta_version(self) -> u8 {
        match self {
            Formats::First => 2,
            Formats::Second | Formats::Third | Formats::Fourth | Formats::Fifth | Formats::Sixth => 3,
        }
    }

    pub(crate) fn snapshot_version(self) -> u16 {
        match self {
            Formats::First => 1,
            Formats::Second | Formats::Third | Formats::Fourth | Formats::Fifth | Formats::Sixth => 2,
        }
    }
}
