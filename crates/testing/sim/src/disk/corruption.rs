//! Corruption of a simulated disk, and the part of it that a member must detect.
//!
//! Everything before the last acknowledged batch is shown to have been acknowledged by that batch, whatever becomes of it.
//! Damage to the last batch itself is told from a torn write only by the mark behind it, which a loss of power may take:
//! that is beyond what any log of one copy can promise, and not done here. Nor are both copies of a header at once, in the
//! segment that is written: a member that cannot know what it promised refuses to start and is replaced.

use log::memory::MisdirectedWrite;

use super::{Disk, Found};
use crate::rng::Rng;

/// A segment's header block, in bytes; its header stands at its beginning.
const HEADER_BLOCK: u64 = 4096;
const HEADER: u64 = 64;
/// A sector, in bytes.
const SECTOR: u64 = 512;
const SEGMENT: &str = ".segment";
const IDENTITY: &str = "identity";

/// One of a member's two folders.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// That of the log.
    Log,
    /// That of the snapshots.
    Snapshots,
}

impl Disk {
    fn folder(&self, place: Place) -> &log::memory::MemoryStorage {
        match place {
            Place::Log => &self.log_folder,
            Place::Snapshots => &self.snapshot_folder,
        }
    }

    /// A batch was acknowledged; before it the log ended there, and now it ends here.
    pub(super) fn appended(&mut self, before: (u64, u64), after: (u64, u64)) {
        self.written.extend([before, after]);
        self.shown = if before.0 == after.0 { before.1 } else { HEADER_BLOCK };
    }

    /// A start found the log to end here.
    pub(super) fn started(&mut self, place: (u64, u64), cut: bool) {
        if cut {
            // Segments may have been written anew.
            self.written.clear();
        }
        self.written.retain(|generation, _| *generation < place.0);
        self.written.extend([place]);
        self.shown = 0;
    }

    /// A place in a segment where damage must be told: file and offset.
    fn place_in_log(&self, chance: &mut Rng) -> Option<(String, u64)> {
        let newest = *self.written.last_key_value()?.0;
        let names = self.log_folder.names();
        let bounds = self.written.iter().map(|(generation, end)| {
            let end = if *generation == newest { self.shown.min(*end) } else { *end };
            (format!("{generation:020}{SEGMENT}"), end)
        });
        let places: Vec<(String, u64)> =
            bounds.filter(|(name, end)| *end > HEADER_BLOCK && names.contains(name)).collect();
        let (name, end) = places.get(chance.position(places.len().max(1)))?.clone();
        Some((name, chance.between(HEADER_BLOCK, end - 1)))
    }

    fn place_in_snapshots(&self, chance: &mut Rng) -> Option<(String, u64)> {
        let names: Vec<String> = self.snapshot_folder.names().into_iter().filter(|name| is_snapshot(name)).collect();
        let name = names.get(chance.position(names.len().max(1)))?.clone();
        let length = self.snapshot_folder.content(&name)?.len() as u64;
        (length > 0).then(|| (name, chance.below(length)))
    }

    fn place_in(&self, place: Place, chance: &mut Rng) -> Option<(String, u64)> {
        match place {
            Place::Log => self.place_in_log(chance),
            Place::Snapshots => self.place_in_snapshots(chance),
        }
    }

    /// Bits change at rest, in one place or a few. Says where.
    pub fn rot(&mut self, place: Place, chance: &mut Rng) -> Option<String> {
        let mut told = Vec::new();
        for _ in 0..chance.magnitude(1, 4) {
            let header = place == Place::Log && chance.percent(10);
            let place_found = match chance.below(2) {
                0 if header => Some((IDENTITY.to_owned(), chance.below(32))),
                _ => self.place_in(place, chance),
            };
            let Some((name, offset)) = place_found else { continue };
            let offset = if header && name != IDENTITY { chance.below(HEADER) } else { offset };
            // A second bit of the identity could leave nothing that proves whose it is.
            let again = name == IDENTITY && self.log_folder.corrupted_files().contains(&name);
            if !again && self.folder(place).rot(&name, offset, 1 << chance.below(8)) {
                told.push(format!("{name} at {offset}"));
            }
        }
        (!told.is_empty()).then(|| told.join(", "))
    }

    /// One of the next writes is acknowledged and does not stand where it should; somewhere else perhaps. Says where.
    pub fn misdirect_next(&mut self, place: Place, misdirected: bool, chance: &mut Rng) -> Option<String> {
        let lands = if misdirected { Some(self.place_in(place, chance)?) } else { None };
        let lands = lands.map(|(name, offset)| (name, offset - offset % SECTOR));
        let (suffix, from) = match place {
            Place::Log => (SEGMENT, HEADER_BLOCK),
            Place::Snapshots => ("", 0),
        };
        // A sector that holds a header's end lies before the records.
        let lands = lands.filter(|(_, offset)| *offset >= from);
        let told = format!("a write to {place:?} goes to {lands:?}");
        let late = place == Place::Log;
        self.folder(place).misdirect_next(MisdirectedWrite { suffix, from, lands, late, seed: chance.next() });
        Some(told)
    }

    /// A sector or several cannot be read, or nothing of a file. Says where.
    pub fn lose_sectors(&mut self, place: Place, chance: &mut Rng) -> Option<String> {
        let (name, offset) = self.place_in(place, chance)?;
        self.has_unreadable_file = chance.percent(50);
        if self.has_unreadable_file {
            let length = self.folder(place).content(&name)?.len();
            self.folder(place).make_unreadable(&name, 0..length);
            return Some(format!("all of {name}"));
        }
        let begin = offset - offset % SECTOR;
        let end = (begin + SECTOR * chance.magnitude(1, 4)).min(self.end_of(place, &name));
        let index = |at: u64| usize::try_from(at).ok();
        self.folder(place).make_unreadable(&name, index(begin)?..index(end)?);
        Some(format!("{name} from {begin} to {end}"))
    }

    /// Where what must be told ends in this file.
    fn end_of(&self, place: Place, name: &str) -> u64 {
        let generation = name.strip_suffix(SEGMENT).and_then(|digits| digits.parse::<u64>().ok());
        match (place, generation.and_then(|generation| self.written.get_key_value(&generation))) {
            (Place::Log, Some((generation, _)))
                if self.written.last_key_value().is_some_and(|last| last.0 == generation) =>
            {
                self.shown
            }
            (Place::Log, Some((_, end))) => *end,
            _ => self.folder(place).content(name).map_or(0, |content| content.len() as u64),
        }
    }

    /// Whether nothing can be read of a file.
    #[must_use]
    pub fn has_unreadable_file(&self) -> bool {
        self.has_unreadable_file
    }

    /// Every sector can be read again: as it was, or replaced by an empty one. A disk that did not answer at all has lost nothing.
    pub fn find_sectors(&mut self, as_zeros: bool) {
        let as_zeros = as_zeros && !std::mem::take(&mut self.has_unreadable_file);
        for folder in [&self.log_folder, &self.snapshot_folder] {
            folder.make_readable(as_zeros);
        }
    }

    /// The next read of a file fails.
    pub fn fail_next_read(&mut self, place: Place) {
        self.folder(place).fail_next(log::Operation::Read, std::io::ErrorKind::Other);
    }

    /// Files that cannot be read as a whole.
    #[must_use]
    pub fn unreadable(&self) -> Vec<String> {
        [self.log_folder.unreadable(), self.snapshot_folder.unreadable()].concat()
    }

    /// Files of the log, its identity and the snapshots that hold something else than was written.
    #[must_use]
    pub fn corrupted_files(&self) -> Vec<String> {
        let log =
            self.log_folder.corrupted_files().into_iter().filter(|name| name.ends_with(SEGMENT) || name == IDENTITY);
        log.chain(self.snapshot_folder.corrupted_files().into_iter().filter(|name| is_snapshot(name))).collect()
    }

    /// Whether nothing of it is damaged, or about to be.
    #[must_use]
    pub fn is_whole(&self) -> bool {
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

    /// Handles of their own on both folders, the log's first, for whoever reads beside the member.
    #[must_use]
    pub fn handles(&self) -> [log::memory::MemoryStorage; 2] {
        [self.log_folder.clone(), self.snapshot_folder.clone()]
    }

    /// Moves a snapshot that is of no use out of the way, as the scrub's thread does.
    ///
    /// # Errors
    /// The storage's own.
    pub fn set_aside(&mut self, name: &str, problem: std::io::Error) -> std::io::Result<()> {
        self.snapshots.as_mut().map_or(Ok(()), |snapshots| snapshots.set_aside(name, problem))
    }

    /// What a start would find after a loss of power, on a copy: nothing of this disk is changed.
    ///
    /// # Errors
    /// What the member would say and end with.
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
