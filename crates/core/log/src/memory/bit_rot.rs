//! Simulated disk corruption: bit rot, lost and misdirected writes, and unreadable sectors. Every corrupted byte is
//! tracked, so a test knows the damage independently of the code under test.
//!
//! Corruption changes only the durable content. Reads see it after the page cache is dropped or the power fails.

use std::ops::Range;

use plumbing::random::Random;

use super::{Change, Disk, Inode, MemoryStorage, SECTOR};

/// A fault that loses or misdirects an upcoming write, although its sync succeeds.
#[derive(Clone, Debug)]
pub struct MisdirectedWrite {
    /// The fault applies only to files with this name suffix.
    pub suffix: &'static str,
    /// The fault applies only to writes at or after this byte offset.
    pub from: u64,
    /// The file and offset that get the bytes instead. The write is lost if this is `None` or the file does not exist.
    pub lands: Option<(String, u64)>,
    /// Delays the fault until a later write to the same file is durable. Before that, no reader could detect the loss.
    pub late: bool,
    /// Selects the write and its affected sectors.
    pub seed: u64,
}

/// A misdirected write that has not taken effect yet.
#[derive(Clone, Debug)]
pub(super) struct DelayedWrite {
    name: String,
    inode: u64,
    offset: usize,
    old: Vec<u8>,
    new: Vec<u8>,
    lands: Option<(String, u64)>,
}

impl MemoryStorage {
    /// Flips the bits of `mask` in a durable byte. Returns false if the byte does not exist.
    pub fn rot(&self, name: &str, offset: u64, mask: u8) -> bool {
        let mut disk = self.locked();
        let Some(inode) = disk.named(name) else { return false };
        let Ok(at) = usize::try_from(offset) else { return false };
        let Some(byte) = inode.durable.get(at).copied() else { return false };
        inode.corrupt(at, byte ^ mask);
        true
    }

    /// Injects the fault into an upcoming write.
    pub fn misdirect_next(&self, misdirection: MisdirectedWrite) {
        self.locked().misdirection = Some(misdirection);
    }

    /// Cancels pending misdirected writes. Existing damage stays.
    pub fn misdirect_nothing(&self) {
        let mut disk = self.locked();
        disk.misdirection = None;
        disk.late = None;
    }

    /// Whether a misdirected write has yet to take effect.
    #[must_use]
    pub fn has_misdirected_write(&self) -> bool {
        let disk = self.locked();
        disk.misdirection.is_some() || disk.late.is_some()
    }

    /// Makes reads of these bytes fail until they are overwritten.
    pub fn make_unreadable(&self, name: &str, bytes: Range<usize>) {
        if let Some(inode) = self.locked().named(name) {
            inode.unreadable = Some(bytes);
        }
    }

    /// Makes all bad sectors readable again, with their old content or as zeros.
    pub fn make_readable(&self, as_zeros: bool) {
        for inode in self.locked().inodes.values_mut() {
            let Some(range) = inode.unreadable.take() else { continue };
            if as_zeros {
                for at in range.start..range.end.min(inode.durable.len()) {
                    inode.corrupt(at, 0);
                }
            }
        }
    }

    /// The files that have a bad sector.
    #[must_use]
    pub fn unreadable(&self) -> Vec<String> {
        self.files(|inode| inode.unreadable.is_some())
    }

    /// The files with corrupted durable bytes. In a recycled file, only bytes written since the recycling count,
    /// because no reader checks the rest.
    #[must_use]
    pub fn corrupted_files(&self) -> Vec<String> {
        self.files(|inode| inode.corrupted.range(..inode.used_end).next().is_some())
    }

    fn files(&self, wanted: impl Fn(&Inode) -> bool) -> Vec<String> {
        let disk = self.locked();
        let named = disk.names.iter().filter(|(_, inode)| disk.inodes.get(inode).is_some_and(&wanted));
        named.map(|(name, _)| name.clone()).collect()
    }
}

impl Disk {
    fn named(&mut self, name: &str) -> Option<&mut Inode> {
        self.inodes.get_mut(self.names.get(name)?)
    }

    /// Makes the unsynced changes of a file durable, except for a misdirected write.
    pub(super) fn write_back(&mut self, inode: u64) {
        let Some(file) = self.inodes.get_mut(&inode) else { return };
        let changes = std::mem::take(&mut file.unsynced);
        let name = self.names.iter().find(|(_, named)| **named == inode).map(|(name, _)| name.clone());
        let chosen = name.and_then(|name| self.choose_misdirected(inode, &name, &changes));
        let Some(file) = self.inodes.get_mut(&inode) else { return };
        for change in &changes {
            change.apply_durably(file);
        }
        if changes.iter().any(|change| change.payload().is_some())
            && let Some(late) = self.late.take_if(|late| late.inode == inode)
        {
            self.apply_misdirection(late, &changes);
        }
        match chosen {
            Some((late, true)) => self.late = Some(late),
            Some((late, false)) => self.apply_misdirection(late, &[]),
            None => {}
        }
    }

    /// Picks the write to misdirect, if one of `changes` matches. The flag says whether the fault is delayed.
    fn choose_misdirected(&mut self, inode: u64, name: &str, changes: &[Change]) -> Option<(DelayedWrite, bool)> {
        let wanted = self.misdirection.as_ref().filter(|misdirection| name.ends_with(misdirection.suffix))?;
        let from = usize::try_from(wanted.from).ok()?;
        let writes: Vec<(usize, &[u8])> =
            changes.iter().filter_map(Change::payload).filter(|(offset, _)| *offset >= from).collect();
        if writes.is_empty() {
            return None;
        }

        let misdirection = self.misdirection.take()?;
        let mut rng = Random(misdirection.seed);
        let (offset, bytes) = writes[rng.below(writes.len())];

        // The fault hits the whole write in half of the cases, and otherwise a random range of its sectors.
        let sectors = bytes.len().div_ceil(SECTOR);
        let (first, count) = if rng.percent(50) {
            (0, sectors)
        } else {
            let first = rng.below(sectors);
            (first, 1 + rng.below(sectors - first))
        };
        let begin = first * SECTOR;
        let end = bytes.len().min((first + count) * SECTOR);

        let durable = &self.inodes.get(&inode)?.durable;
        let old = (offset + begin..offset + end).map(|at| durable.get(at).copied().unwrap_or(0)).collect();
        let new = bytes[begin..end].to_vec();
        let late =
            DelayedWrite { name: name.to_owned(), inode, offset: offset + begin, old, new, lands: misdirection.lands };
        Some((late, misdirection.late))
    }

    /// Applies the damage of a misdirected write, except to bytes that the changes in `since` have overwritten.
    fn apply_misdirection(&mut self, late: DelayedWrite, since: &[Change]) {
        let written = |at: usize| {
            since.iter().any(|change| match change {
                Change::Write { offset, bytes } => (*offset..*offset + bytes.len()).contains(&at),
                Change::Length(_) => false,
            })
        };
        // The file was renamed or removed meanwhile, so its old content no longer matters.
        if self.names.get(&late.name) != Some(&late.inode) {
            return;
        }
        if let Some(file) = self.inodes.get_mut(&late.inode) {
            for (at, old) in (late.offset..).zip(late.old).filter(|(at, _)| !written(*at)) {
                file.corrupt(at, old);
            }
        }
        let Some((name, offset)) = late.lands else { return };
        let (Some(file), Ok(offset)) = (self.named(&name), usize::try_from(offset)) else { return };
        for (at, byte) in (offset..file.durable.len()).zip(late.new) {
            file.corrupt(at, byte);
        }
    }
}

impl Change {
    /// The offset and the bytes of a write, without trailing sectors of zeros. `None` if it writes no other bytes.
    fn payload(&self) -> Option<(usize, &[u8])> {
        let Change::Write { offset, bytes } = self else { return None };
        let end = used_length(bytes)?.next_multiple_of(SECTOR).min(bytes.len());
        Some((*offset, &bytes[..end]))
    }
}

/// The length without trailing zeros. `None` if all bytes are zero.
pub(super) fn used_length(bytes: &[u8]) -> Option<usize> {
    Some(crate::zeros::used(bytes)).filter(|&used| used > 0)
}

impl Inode {
    /// Forgets the file's corruption, because its content is now stale.
    pub(super) fn mark_unused(&mut self) {
        self.corrupted.clear();
        self.used_end = 0;
    }

    /// Corrupts a durable byte, and remembers its correct value.
    fn corrupt(&mut self, at: usize, byte: u8) {
        let Some(held) = self.durable.get_mut(at) else { return };
        let right = *self.corrupted.entry(at).or_insert(*held);
        *held = byte;
        if right == byte {
            self.corrupted.remove(&at);
        }
    }
}

#[cfg(test)]
mod tests {
    use std::io::IoSlice;

    use super::*;
    use crate::storage::Storage;

    fn write(folder: &mut MemoryStorage, name: &str, offset: u64, bytes: &[u8]) {
        let file = folder.open(name).expect("the file exists");
        folder.write_at(&file, offset, &[IoSlice::new(bytes)]).expect("writes");
        folder.sync(&file).expect("syncs");
    }

    fn read(folder: &mut MemoryStorage, name: &str) -> Vec<u8> {
        let file = folder.open(name).expect("the file exists");
        folder.drop_cache(&file, u64::MAX).expect("drops");
        let mut bytes = vec![0; usize::try_from(folder.length(&file).expect("the file has a length")).expect("small")];
        folder.read_at(&file, 0, &mut bytes).expect("reads");
        bytes
    }

    fn folder() -> MemoryStorage {
        let mut folder = MemoryStorage::new();
        for name in ["a", "b"] {
            let file = folder.create(name).expect("creates");
            folder.allocate(&file, 2048).expect("has room");
            folder.sync_folder().expect("syncs");
            write(&mut folder, name, 0, &[7; 1024]);
        }
        folder
    }

    #[test]
    fn rot_shows_when_the_cache_is_dropped_and_goes_when_it_is_written_over() {
        let mut folder = folder();
        assert!(folder.rot("a", 5, 1) && !folder.rot("a", 2048, 1) && !folder.rot("c", 0, 1));
        assert_eq!(
            (folder.content("a").expect("the file exists")[5], folder.corrupted_files()),
            (7, vec!["a".to_owned()])
        );
        assert_eq!(read(&mut folder, "a")[5], 6);
        write(&mut folder, "a", 0, &[9; 10]);
        assert_eq!((read(&mut folder, "a")[5], folder.corrupted_files().len()), (9, 0));
        assert!(folder.rot("a", 5, 1) && folder.rot("a", 5, 1));
        assert!(folder.corrupted_files().is_empty(), "flipped back");
    }

    #[test]
    fn a_delayed_write_loss_takes_effect_at_the_next_write_unless_the_power_fails_first() {
        for power in [true, false] {
            let mut folder = folder();
            folder.misdirect_next(MisdirectedWrite { suffix: "a", from: 0, lands: None, late: true, seed: 2 });
            write(&mut folder, "a", 1024, &[8; 100]);
            assert!(folder.corrupted_files().is_empty() && folder.has_misdirected_write());
            if power {
                folder = folder.crash(1);
            }
            write(&mut folder, "a", 1200, &[9; 100]);
            let content = read(&mut folder, "a");
            assert_eq!((content[1024], content[1200]), (if power { 8 } else { 0 }, 9));
            assert_eq!((folder.corrupted_files().len(), folder.has_misdirected_write()), (usize::from(!power), false));
        }
    }

    #[test]
    fn a_misdirected_write_corrupts_both_files() {
        let mut folder = folder();
        let lands = Some(("b".to_owned(), 512));
        folder.misdirect_next(MisdirectedWrite { suffix: "a", from: 100, lands, late: false, seed: 2 });
        write(&mut folder, "a", 0, &[7; 10]);
        write(&mut folder, "a", 1024, &[8; 100]);
        assert_eq!(folder.content("a").expect("the file exists")[1024], 8, "the page cache hides the fault");
        assert_eq!(read(&mut folder, "a")[1024], 0);
        assert_eq!(read(&mut folder, "b")[511..513], [7, 8]);
        assert_eq!(folder.corrupted_files(), ["a", "b"]);
    }

    #[test]
    fn stale_bytes_of_a_recycled_file_do_not_count_as_corrupt() {
        let mut folder = folder();
        let spare = "00000000000000000001.spare";
        let segment = "00000000000000000002.segment";
        assert!(folder.rot("a", 5, 1) && folder.rot("a", 700, 1));
        for (from, to) in [("a", spare), (spare, segment)] {
            folder.rename(from, to).expect("renames");
            assert!(folder.corrupted_files().is_empty(), "{to}");
        }
        write(&mut folder, segment, 0, &[9; 600]);
        assert!(folder.corrupted_files().is_empty() && folder.rot(segment, 600, 1));
        assert!(folder.corrupted_files().is_empty() && folder.rot(segment, 599, 1));
        assert_eq!(folder.corrupted_files(), [segment]);
    }

    #[test]
    fn a_bad_sector_cannot_be_read_until_it_is_written_over() {
        let mut folder = folder();
        folder.make_unreadable("a", 512..1024);
        let file = folder.open("a").expect("the file exists");
        assert!(folder.read_at(&file, 500, &mut [0; 13]).is_err());
        assert!(folder.read_at(&file, 500, &mut [0; 12]).is_ok());
        assert_eq!(folder.unreadable(), ["a"]);
        write(&mut folder, "a", 600, &[1]);
        assert!(folder.unreadable().is_empty());
        folder.make_unreadable("b", 0..10);
        folder.make_readable(true);
        assert_eq!(read(&mut folder, "b")[..11], [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 7]);
        assert_eq!(folder.corrupted_files(), ["b"]);
    }
}
