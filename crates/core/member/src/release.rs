//! Releases and feature levels. A *release* is a version of the program. The *level* of an ensemble is the set of
//! features that all its members support.
//!
//! Invariant: **nothing is sent or written that a member does not understand.** Members exchange their releases in the
//! handshake. The level is part of the membership, so it takes effect at one log index. A leader raises it only when
//! each member has reported support for the next level, except for a founder that never responded. From then on, older
//! releases are refused.
//!
//! The *base level* is that of commit f4b347c1. This release reads the files of all lower levels, but writes none of
//! their formats, and refuses peers that lack the base level. So it can raise an old ensemble to that level with a
//! quorum alone. It must do so before its first decision: a later leader of f4b347c1 would otherwise admit older
//! releases to rows that they misread.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;
use std::sync::Arc;

use state::TableId;

use crate::Protocol;
use crate::codec::{Reader, Writer};

/// The version of the peer protocol in the oldest data folders. Handshakes announce it as the oldest version, because
/// f4b347c1 refuses a peer whose range lacks the version of the ensemble.
const FIRST_VERSION: u16 = 3;
/// The version of the peer protocol at the base level.
pub const BASE_VERSION: u16 = 11;
/// The newest version of the peer protocol. Increase it for each message or file format that older members cannot read.
pub const NEWEST_VERSION: u16 = 13;
/// From this version on, every member installs a snapshot with memory for one copy of the data, and reports its memory.
pub const ONE_COPY_VERSION: u16 = 12;
/// The optional tables of the base level. A new table does not belong here.
const BASE_TABLES: [RangeInclusive<u8>; 8] =
    [0x80..=0x8d, 0x90..=0x94, 0x98..=0x99, 0xa0..=0xa0, 0xb0..=0xb4, 0xc0..=0xc9, 0xd0..=0xd6, 0xe0..=0xe2];

/// The problem of a member whose newest peer protocol is below [`BASE_VERSION`], and its remedies.
#[must_use]
pub fn too_old(newest: u16) -> String {
    format!(
        "a member supports only peer protocol {newest}, and the new version needs {BASE_VERSION}. Upgrade all members to commit \
         f4b347c1 first, or stop all members and replace them together"
    )
}

/// The features that one release of the program supports.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Release {
    /// The program's version, for display.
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
    /// The version of the peer protocol.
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
    /// This level, raised to the base level as far as `release` has its tables.
    #[must_use]
    pub fn with_base(&self, release: &Release) -> FeatureLevel {
        let is_base = |table: &TableId| BASE_TABLES.iter().any(|range| range.contains(&table.0));
        let mut tables = self.tables.clone();
        tables.extend(release.tables.iter().copied().filter(is_base));
        FeatureLevel { version: self.version.max(BASE_VERSION), tables }
    }

    /// Whether this level has all features of `release`.
    pub(crate) fn has_all_of(&self, release: &Release) -> bool {
        self.version >= release.newest && self.tables.is_superset(&release.tables)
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
    use super::*;

    fn level(version: u16, tables: &[u8]) -> FeatureLevel {
        FeatureLevel { version, tables: tables.iter().copied().map(TableId).collect() }
    }

    fn next_release() -> Release {
        Release { name: "1.0.0".into(), oldest: 3, newest: 12, tables: [TableId(0x80), TableId(0xf1)].into() }
    }

    #[test]
    fn a_release_that_lacks_a_feature_is_refused() {
        let next = next_release();
        assert_eq!(FeatureLevel::default().check(&next), Ok(()));
        assert_eq!(level(12, &[0x80]).check(&next), Ok(()));
        let refused = level(13, &[]).check(&next).expect_err("it is too old");
        assert_eq!(refused, "supports peer protocol 3 to 12, and the cluster uses 13");
        let refused = level(12, &[0x80, 0x90]).check(&next).expect_err("it lacks a table");
        assert_eq!(refused, "does not have table 0x90, which the cluster uses");
    }

    #[test]
    fn the_base_level_has_no_later_feature() {
        assert_eq!(level(5, &[]).with_base(&next_release()), level(11, &[0x80]));
        assert_eq!(level(12, &[0xf1]).with_base(&next_release()), level(12, &[0x80, 0xf1]));
    }
}
