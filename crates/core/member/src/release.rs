//! Releases and feature levels. A *release* is a version of the program. The *level* of an ensemble is the set of
//! features that all its members support.
//!
//! Invariant: **nothing is sent or written that a member does not understand.** Members exchange their releases in the
//! handshake. The level is part of the membership, so it takes effect at one log index. A leader raises it only when
//! each member has reported support for the next level, except for a founder that never responded. From then on, older
//! releases are refused.

use std::collections::BTreeSet;
use std::sync::Arc;

use state::{Formats, TableId};

use crate::Protocol;
use crate::codec::{Reader, Writer};

/// The first version of the peer protocol, which commit 82c7595 speaks.
pub const FIRST_VERSION: u16 = 3;
/// The newest version of the peer protocol. Increase it for each message or file format that older members cannot read.
pub const NEWEST_VERSION: u16 = 11;
/// From this version on, protocols write the rows of [`Formats::Seventh`].
const SEVENTH_FORMATS_VERSION: u16 = 11;
/// From this version on, members repair each other's logs without a leader, and store a committed entry in
/// their [`DurableMark`](crate::DurableMark).
pub(crate) const REPAIR_VERSION: u16 = 10;
/// From this version on, members understand [questions](crate::PeerMessage::Question) and
/// [`PeerMessage::Unfit`](crate::PeerMessage::Unfit).
pub const QUESTIONS_VERSION: u16 = 9;
/// From this version on, members understand [`PeerMessage::HistoryRoom`](crate::PeerMessage::HistoryRoom).
pub(crate) const HISTORY_ROOM_VERSION: u16 = 9;
/// From this version on, leaders write [decision tables](TableId::decision_table).
pub const DECISIONS_VERSION: u16 = 8;
/// From this version on, members understand announced deltas, the `client` of a forwarded request, and the responses
/// `Panicked` and `Unfinished`.
pub(crate) const BACKGROUND_VERSION: u16 = 7;
/// From this version on, members understand [`PeerMessage::Held`](crate::PeerMessage::Held).
pub(crate) const HELD_VERSION: u16 = 5;
/// From this version on, members accept rows up to [`state::MAX_LARGE_ROW_BYTES`].
const LARGE_ROWS_VERSION: u16 = 6;
/// From this version on, each protocol has its own compaction point.
const SEPARATE_HISTORIES_VERSION: u16 = 7;

/// The features that one release of the program supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Release {
    /// The program's version, for display. Empty for the first release, which does not send it.
    pub name: String,
    /// The oldest version of the peer protocol that it speaks.
    pub oldest: u16,
    /// The newest version of the peer protocol that it speaks.
    pub newest: u16,
    /// The optional tables that it has: see [`TableId::is_optional`].
    pub tables: BTreeSet<TableId>,
}

impl Release {
    /// This release, with these protocols.
    #[must_use]
    pub fn own(protocols: &[Arc<dyn Protocol>], newest: u16) -> Release {
        let tables = protocols.iter().flat_map(|protocol| protocol.tables()).map(|table| table.id);
        Release {
            name: env!("CARGO_PKG_VERSION").to_owned(),
            oldest: FIRST_VERSION,
            newest,
            tables: tables.filter(|table| table.is_optional()).collect(),
        }
    }

    /// The first release, which is assumed for a peer whose handshake names none.
    #[must_use]
    pub fn first() -> Release {
        Release { name: String::new(), oldest: FIRST_VERSION, newest: FIRST_VERSION, tables: BTreeSet::new() }
    }

    /// Whether the release has a [late table](TableId::LATE) that is not in `tables`.
    pub(crate) fn has_late_table_beyond(&self, tables: &BTreeSet<TableId>) -> bool {
        self.newest > FIRST_VERSION
            && TableId::LATE.iter().any(|late| self.tables.contains(late) && !tables.contains(late))
    }

    /// Encodes the release for the handshake.
    pub fn write(&self, writer: &mut Writer) {
        writer.u32(self.oldest.into());
        writer.u32(self.newest.into());
        writer.text(&self.name);
        write_tables(writer, &self.tables);
    }

    /// Decodes the output of [`Release::write`].
    pub fn read(reader: &mut Reader) -> Option<Release> {
        let oldest = reader.u32()?.try_into().ok()?;
        let newest = reader.u32()?.try_into().ok()?;
        Some(Release { oldest, newest, name: reader.text()?, tables: read_tables(reader)? })
    }
}

/// The features that all members of an ensemble support, and may therefore use.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FeatureLevel {
    /// The version of the peer protocol, which also selects the formats on disk.
    pub version: u16,
    /// The optional tables that may hold rows.
    pub tables: BTreeSet<TableId>,
}

impl Default for FeatureLevel {
    fn default() -> Self {
        FeatureLevel { version: FIRST_VERSION, tables: BTreeSet::new() }
    }
}

impl FeatureLevel {
    /// The formats of deltas and snapshots at this level.
    #[must_use]
    pub fn formats(&self) -> Formats {
        match self.version {
            ..=FIRST_VERSION => Formats::First,
            LARGE_ROWS_VERSION => Formats::Third,
            SEPARATE_HISTORIES_VERSION => Formats::Fourth,
            DECISIONS_VERSION => Formats::Fifth,
            QUESTIONS_VERSION | REPAIR_VERSION => Formats::Sixth,
            SEVENTH_FORMATS_VERSION.. => Formats::Seventh,
            _ => Formats::Second,
        }
    }

    /// Whether a member of this release can belong to an ensemble of this level.
    ///
    /// # Errors
    /// The missing feature, as the end of a sentence about the release.
    pub fn check(&self, release: &Release) -> Result<(), String> {
        let Release { oldest, newest, tables, .. } = release;
        if !(*oldest..=*newest).contains(&self.version) {
            let version = self.version;
            return Err(format!("supports peer protocol {oldest} to {newest}, and the cluster uses {version}"));
        }
        match self.tables.difference(tables).next() {
            Some(table) => Err(format!("does not have table {table}, which the cluster uses")),
            None => Ok(()),
        }
    }

    pub(crate) fn write(&self, writer: &mut Writer) {
        writer.u32(self.version.into());
        write_tables(writer, &self.tables);
    }

    pub(crate) fn read(reader: &mut Reader) -> Option<FeatureLevel> {
        Some(FeatureLevel { version: reader.u32()?.try_into().ok()?, tables: read_tables(reader)? })
    }
}

fn write_tables(writer: &mut Writer, tables: &BTreeSet<TableId>) {
    writer.count(tables.len());
    tables.iter().for_each(|table| writer.u8(table.0));
}

fn read_tables(reader: &mut Reader) -> Option<BTreeSet<TableId>> {
    let count = reader.count(1)?;
    (0..count).map(|_| reader.u8().map(TableId)).collect()
}

#[cfg(test)]
mod tests {
    use state::Formats::{Fifth, First, Fourth, Second, Seventh, Sixth, Third};

    use super::*;

    #[test]
    fn newer_formats_wait_until_all_members_take_them() {
        let formats =
            [3, 4, 5, 6, 7, 8, 9, 10, 11].map(|version| FeatureLevel { version, tables: BTreeSet::new() }.formats());
        assert_eq!(formats, [First, Second, Second, Third, Fourth, Fifth, Sixth, Sixth, Seventh]);
    }

    #[test]
    fn a_release_that_lacks_a_feature_is_refused() {
        let first = Release::first();
        let next = Release { name: "1.0.0".into(), newest: 4, tables: [TableId(0x80)].into(), ..first.clone() };
        let level =
            |version, tables: &[u8]| FeatureLevel { version, tables: tables.iter().copied().map(TableId).collect() };
        for release in [&first, &next] {
            assert_eq!(FeatureLevel::default().check(release), Ok(()));
        }
        let refused = level(4, &[]).check(&first).expect_err("it is too old");
        assert_eq!(refused, "supports peer protocol 3 to 3, and the cluster uses 4");
        assert_eq!(level(4, &[0x80]).check(&next), Ok(()));
        let refused = level(4, &[0x80, 0x90]).check(&next).expect_err("it lacks a table");
        assert_eq!(refused, "does not have table 0x90, which the cluster uses");
        assert!(level(5, &[]).check(&next).is_err());
    }
}
