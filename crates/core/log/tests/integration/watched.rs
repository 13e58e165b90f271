//! Tests of inspecting a running log: segments that are created or purged meanwhile do not count as damage.

use std::io::{self, ErrorKind, IoSlice};

use conclave_log::inspect::{Finding, inspect};
use conclave_log::memory::{MemoryFile, MemoryStorage};
use conclave_log::{Append, Log, LogOptions, Sequence, Storage};

/// The number of records that a purge keeps: a few segments.
const KEPT: u64 = 12;

/// Read-only storage that simulates a concurrent writer. Once per `every` accesses, the log appends a record, and
/// sometimes purges.
struct Busy {
    folder: MemoryStorage,
    log: Log<MemoryStorage>,
    every: usize,
    looks: usize,
}

impl Busy {
    fn new(every: usize) -> Busy {
        let folder = MemoryStorage::new();
        let options = LogOptions { segment_size: LogOptions::SEGMENT_SIZE_MIN, salt: 7, ..LogOptions::default() };
        let (log, ..) = Log::open(folder.clone(), options).unwrap();
        let mut busy = Busy { folder, log, every, looks: 0 };
        (0..40).for_each(|_| busy.append());
        busy
    }

    fn append(&mut self) {
        let last = self.log.append(&[Append { group: 3, parts: &[&[7; 3000]] }]).unwrap();
        if last.0.is_multiple_of(7) {
            self.log.purge(Sequence(last.0.saturating_sub(KEPT))).unwrap();
        }
    }

    fn observed(&mut self) -> &mut MemoryStorage {
        self.looks += 1;
        if self.looks.is_multiple_of(self.every) {
            self.append();
        }
        &mut self.folder
    }
}

impl Storage for Busy {
    type File = MemoryFile;

    fn list(&mut self) -> io::Result<Vec<String>> {
        self.observed().list()
    }

    fn open(&mut self, name: &str) -> io::Result<MemoryFile> {
        self.observed().open(name)
    }

    fn length(&mut self, file: &MemoryFile) -> io::Result<u64> {
        self.observed().length(file)
    }

    fn read_at(&mut self, file: &MemoryFile, offset: u64, buffer: &mut [u8]) -> io::Result<()> {
        self.observed().read_at(file, offset, buffer)
    }

    fn create(&mut self, _: &str) -> io::Result<MemoryFile> {
        Err(ErrorKind::ReadOnlyFilesystem.into())
    }

    fn allocate(&mut self, _: &MemoryFile, _: u64) -> io::Result<()> {
        Err(ErrorKind::ReadOnlyFilesystem.into())
    }

    fn truncate(&mut self, _: &MemoryFile, _: u64) -> io::Result<()> {
        Err(ErrorKind::ReadOnlyFilesystem.into())
    }

    fn room(&mut self) -> io::Result<u64> {
        self.folder.room()
    }

    fn write_at(&mut self, _: &MemoryFile, _: u64, _: &[IoSlice<'_>]) -> io::Result<()> {
        Err(ErrorKind::ReadOnlyFilesystem.into())
    }

    fn sync(&mut self, _: &MemoryFile) -> io::Result<()> {
        Err(ErrorKind::ReadOnlyFilesystem.into())
    }

    fn drop_cache(&mut self, _: &MemoryFile, _: u64) -> io::Result<()> {
        Ok(())
    }

    fn rename(&mut self, _: &str, _: &str) -> io::Result<()> {
        Err(ErrorKind::ReadOnlyFilesystem.into())
    }

    fn remove(&mut self, _: &str) -> io::Result<()> {
        Err(ErrorKind::ReadOnlyFilesystem.into())
    }

    fn sync_folder(&mut self) -> io::Result<()> {
        Err(ErrorKind::ReadOnlyFilesystem.into())
    }
}

#[test]
fn inspecting_a_running_log_reports_no_damage() {
    // With more frequent appends, a segment would fill up before the inspector has read it.
    for every in 4..60 {
        let mut busy = Busy::new(every);
        for _ in 0..20 {
            let durable = busy.log.status().last;
            let mut seen = Sequence(0);
            let summary = inspect(&mut busy, |finding| match finding {
                Finding::Record { header, .. } => seen = Sequence(header.sequence),
                Finding::Unreadable { file, problem } => panic!("{file}: {problem:?}"),
                _ => {}
            });
            let summary = summary.unwrap_or_else(|failure| panic!("one append per {every} accesses: {failure}"));
            assert!(summary.refusal.is_none(), "one append per {every} accesses: {:?}", summary.refusal);
            assert!(seen >= durable, "record {durable} was durable, and the last one seen is {seen}");
        }
    }
}
