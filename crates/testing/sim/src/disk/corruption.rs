//! Silent corruption of a simulated disk, limited to the damage that a member must detect.
//!
//! The last acknowledged batch proves that all earlier batches were acknowledged. Damage to the last batch itself
//! differs from a torn write only by the marker after it, which a power loss may erase. No single log can detect that,
//! so the last batch is never damaged here. Nor are both header copies of the active segment: such a member refuses to
//! start and must be replaced.

use log::memory::MisdirectedWrite;

use super::{Disk, Found};
use crate::rng::Rng;

/// The size of the block that begins with a segment's header, in bytes.
const HEADER_BLOCK: u64 = 4096;
/// The size of a segment's header, in bytes.
const HEADER: u64 = 64;
/// A sector, in bytes.
const SECTOR: u64 = 512;
const SEGMENT: &str = ".segment";
const IDENTITY: &str = "identity";

/// One of a member's two folders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Folder {
    /// The folder of the log.
    Log,
    /// The folder of the snapshots.
    Snapshots,
}

impl Disk {
    fn folder(&self, folder: Folder) -> &log::memory::MemoryStorage {
        match folder {
            Folder::Log => &self.log_folder,
            Folder::Snapshots => &self.snapshot_folder,
        }
    }

    /// Records an acknowledged batch. `before` and `after` are ends of the log, as segment generation and offset.
    pub(super) fn appended(&mut self, before: (u64, u64), after: (u64, u64)) {
        self.written.extend([before, after]);
        self.last_batch_offset = if before.0 == after.0 { before.1 } else { HEADER_BLOCK };
    }

    /// Records the end of the log that recovery found. `cut` is true if recovery found damage.
    pub(super) fn started(&mut self, end: (u64, u64), cut: bool) {
        if cut {
            // Recovery may have rewritten segments.
            self.written.clear();
        }
        self.written.retain(|generation, _| *generation < end.0);
        self.written.extend([end]);
        self.last_batch_offset = 0;
    }

    /// A random file and offset in the log at which a member must detect damage.
    fn location_in_log(&self, rng: &mut Rng) -> Option<(String, u64)> {
        let newest = *self.written.last_key_value()?.0;
        let names = self.log_folder.names();
        let bounds = self.written.iter().map(|(generation, end)| {
            let end = if *generation == newest { self.last_batch_offset.min(*end) } else { *end };
            (format!("{generation:020}{SEGMENT}"), end)
        });
        let places: Vec<(String, u64)> =
            bounds.filter(|(name, end)| *end > HEADER_BLOCK && names.contains(name)).collect();
        let (name, end) = places.get(rng.position(places.len().max(1)))?.clone();
        Some((name, rng.between(HEADER_BLOCK, end - 1)))
    }

    fn location_in_snapshots(&self, rng: &mut Rng) -> Option<(String, u64)> {
        let names: Vec<String> = self.snapshot_folder.names().into_iter().filter(|name| is_snapshot(name)).collect();
        let name = names.get(rng.position(names.len().max(1)))?.clone();
        let length = self.snapshot_folder.content(&name)?.len() as u64;
        (length > 0).then(|| (name, rng.below(length)))
    }

    fn location_in(&self, folder: Folder, rng: &mut Rng) -> Option<(String, u64)> {
        match folder {
            Folder::Log => self.location_in_log(rng),
            Folder::Snapshots => self.location_in_snapshots(rng),
        }
    }

    /// Flips up to four stored bits. Returns their locations as text.
    pub fn rot(&mut self, folder: Folder, rng: &mut Rng) -> Option<String> {
        let mut description = Vec::new();
        for _ in 0..rng.magnitude(1, 4) {
            let header = folder == Folder::Log && rng.percent(10);
            let location = match rng.below(2) {
                0 if header => Some((IDENTITY.to_owned(), rng.below(32))),
                _ => self.location_in(folder, rng),
            };
            let Some((name, offset)) = location else { continue };
            let offset = if header && name != IDENTITY { rng.below(HEADER) } else { offset };
            // After a second flip, the identity file might no longer identify its member.
            let again = name == IDENTITY && self.log_folder.corrupted_files().contains(&name);
            if !again && self.folder(folder).rot(&name, offset, 1 << rng.below(8)) {
                description.push(format!("{name} at {offset}"));
            }
        }
        (!description.is_empty()).then(|| description.join(", "))
    }

    /// Makes the disk acknowledge a coming write but lose it, or store it elsewhere if `misdirected`. Returns a
    /// description.
    pub fn misdirect_next(&mut self, folder: Folder, misdirected: bool, rng: &mut Rng) -> Option<String> {
        let lands = if misdirected { Some(self.location_in(folder, rng)?) } else { None };
        let lands = lands.map(|(name, offset)| (name, offset - offset % SECTOR));
        let (suffix, from) = match folder {
            Folder::Log => (SEGMENT, HEADER_BLOCK),
            Folder::Snapshots => ("", 0),
        };
        // The write must not land in the header block.
        let lands = lands.filter(|(_, offset)| *offset >= from);
        let description = format!("a write to {folder:?} goes to {lands:?}");
        let late = folder == Folder::Log;
        self.folder(folder).misdirect_next(MisdirectedWrite { suffix, from, lands, late, seed: rng.next() });
        Some(description)
    }

    /// Makes some sectors or a whole file unreadable. Returns their location as text.
    pub fn lose_sectors(&mut self, folder: Folder, rng: &mut Rng) -> Option<String> {
        let (name, offset) = self.location_in(folder, rng)?;
        self.has_unreadable_file = rng.percent(50);
        if self.has_unreadable_file {
            let length = self.folder(folder).content(&name)?.len();
            self.folder(folder).make_unreadable(&name, 0..length);
            return Some(format!("all of {name}"));
        }
        let begin = offset - offset % SECTOR;
        let end = (begin + SECTOR * rng.magnitude(1, 4)).min(self.end_of(folder, &name));
        let index = |at: u64| usize::try_from(at).ok();
        self.folder(folder).make_unreadable(&name, index(begin)?..index(end)?);
        Some(format!("{name} from {begin} to {end}"))
    }

    /// The offset up to which a member must detect damage in this file.
    fn end_of(&self, folder: Folder, name: &str) -> u64 {
        let generation = name.strip_suffix(SEGMENT).and_then(|digits| digits.parse::<u64>().ok());
        match (folder, generation.and_then(|generation| self.written.get_key_value(&generation))) {
            (Folder::Log, Some((generation, _)))
                if self.written.last_key_value().is_some_and(|last| last.0 == generation) =>
            {
                self.last_batch_offset
            }
            (Folder::Log, Some((_, end))) => *end,
            _ => self.folder(folder).content(name).map_or(0, |content| content.len() as u64),
        }
    }

    /// Whether a whole file is unreadable.
    #[must_use]
    pub fn has_unreadable_file(&self) -> bool {
        self.has_unreadable_file
    }

    /// Makes all sectors readable again, with their old content or with zeros. A wholly unreadable file keeps its
    /// content.
    pub fn restore_sectors(&mut self, as_zeros: bool) {
        let as_zeros = as_zeros && !std::mem::take(&mut self.has_unreadable_file);
        for folder in [&self.log_folder, &self.snapshot_folder] {
            folder.make_readable(as_zeros);
        }
    }

    /// Makes the next read in this folder fail.
    pub fn fail_next_read(&mut self, folder: Folder) {
        self.folder(folder).fail_next(log::Operation::Read, std::io::ErrorKind::Other);
    }

    /// The files with unreadable sectors.
    #[must_use]
    pub fn unreadable(&self) -> Vec<String> {
        [self.log_folder.unreadable(), self.snapshot_folder.unreadable()].concat()
    }

    /// The segments, snapshots and identity file whose content differs from the written bytes.
    #[must_use]
    pub fn corrupted_files(&self) -> Vec<String> {
        let log =
            self.log_folder.corrupted_files().into_iter().filter(|name| name.ends_with(SEGMENT) || name == IDENTITY);
        log.chain(self.snapshot_folder.corrupted_files().into_iter().filter(|name| is_snapshot(name))).collect()
    }

    /// Whether the disk has no damage and no pending misdirected write.
    #[must_use]
    pub fn is_intact(&self) -> bool {
        self.corrupted_files().is_empty()
            && self.unreadable().is_empty()
            && !self.log_folder.has_misdirected_write()
            && !self.snapshot_folder.has_misdirected_write()
    }

    /// Whether this file is one that only a restart reads.
    #[must_use]
    pub fn is_read_by_restarts_only(name: &str) -> bool {
        name == IDENTITY
    }

    /// New handles on the log folder and the snapshot folder, in that order.
    #[must_use]
    pub fn handles(&self) -> [log::memory::MemoryStorage; 2] {
        [self.log_folder.clone(), self.snapshot_folder.clone()]
    }

    /// Moves a damaged snapshot aside, as the scrub (a member's periodic check of its files) does.
    ///
    /// # Errors
    /// The storage fails.
    pub fn set_aside(&mut self, name: &str, problem: std::io::Error) -> std::io::Result<()> {
        self.snapshots.as_mut().map_or(Ok(()), |snapshots| snapshots.set_aside(name, problem))
    }

    /// Runs recovery on a copy of the disk after a simulated power loss. This disk does not change.
    ///
    /// # Errors
    /// The error with which the member would exit.
    pub fn dry_run_recovery(
        &self,
        options: &node::Options,
        protocols: &[std::sync::Arc<dyn node::Protocol>],
        seed: u64,
    ) -> Result<Found, String> {
        let [log, snapshots] = self.handles().map(|folder| folder.fork().crash(seed));
        let node::Recovery { writer, consensus, state, findings, .. } =
            super::recover(&log, &snapshots, options, protocols, 0)?;
        let whole = super::read_back(&consensus, &writer.index(), &log)?;
        Ok(Found { restored: consensus, consensus: whole, state, findings })
    }
}

fn is_snapshot(name: &str) -> bool {
    name.starts_with("snapshot-") && !name.contains('.')
}
