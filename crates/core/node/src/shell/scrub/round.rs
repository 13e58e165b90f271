//! One round of the *scrub*, the background search for corruption. It reads each segment and each snapshot once, in
//! small steps.
//!
//! A file counts as damaged after two failed reads. The caller supplies the storage and sets the rate, so the simulator
//! runs the same code as the scrub's thread.

use std::collections::{BTreeMap, VecDeque};
use std::io;

use log::Storage;
use log::scrub::{Scrub, Step, segments};

use crate::shell::log::layout::LogIndex;
use crate::shell::snapshots::file::Checking;
use crate::shell::snapshots::folder::complete;
use member::{Corruption, Event};

/// A damaged segment is reported again after this many checks for its removal, because the member's attempt to purge it
/// may have failed.
const REPORT_EVERY_CHECKS: u32 = 30;

/// A round that is under way.
pub struct ScrubRound<S: Storage> {
    log: S,
    index: LogIndex,
    snapshots: S,
    /// The files that are still to be read.
    rest: VecDeque<Target>,
    /// Whether the snapshots are in `rest`. They are listed only after all segments are read.
    listed: bool,
    reading: Option<(Target, Reading<S::File>)>,
    damaged: DamagedSegments,
    files: u64,
    bytes: u64,
}

/// The result of one step.
pub enum ScrubStep {
    /// The number of bytes that the step has read.
    Read(usize),
    /// This snapshot is damaged or cannot be read, and is to be set aside.
    Snapshot {
        /// The file.
        file: String,
        /// The error, with its offset.
        problem: io::Error,
    },
    /// The round is complete: its report for the member, and the damaged segments that must be purged.
    Over(Event, DamagedSegments),
}

/// Damaged segments that are still part of the log, by segment number.
#[derive(Clone, Debug, Default)]
pub struct DamagedSegments {
    segments: BTreeMap<u64, Damage>,
    /// The number of checks so far whether the segments are purged.
    checks: u32,
}

#[derive(Clone, Debug)]
struct Damage {
    file: String,
    what: String,
}

/// A file to read.
enum Target {
    Segment { generation: u64, is_retry: bool },
    Snapshot { file: String, is_retry: bool },
}

enum Reading<F> {
    Segment(Scrub<F>),
    Snapshot(F, Box<Checking>),
}

/// The result of reading one file.
enum Read {
    Whole,
    /// The file was purged or replaced meanwhile.
    Gone,
    /// A segment is damaged or unreadable.
    Damaged(String),
    /// A snapshot is damaged or unreadable.
    Refused(io::Error),
}

impl<S: Storage> ScrubRound<S> {
    /// Begins to read the durable records of a log and then the snapshots, through handles of its own.
    pub fn begin(mut log: S, index: LogIndex, snapshots: S) -> ScrubRound<S> {
        let generations = segments(&mut log).unwrap_or_default();
        ScrubRound {
            log,
            index,
            snapshots,
            rest: generations.into_iter().map(|generation| Target::Segment { generation, is_retry: false }).collect(),
            listed: false,
            reading: None,
            damaged: DamagedSegments::default(),
            files: 0,
            bytes: 0,
        }
    }

    /// Whether the round has found a damaged segment so far. [`ScrubStep::Over`] reports it.
    #[must_use]
    pub fn has_found_damage(&self) -> bool {
        !self.damaged.is_empty()
    }

    /// Reads the next piece of the current file, or begins the next file.
    pub fn step(&mut self) -> ScrubStep {
        loop {
            let Some((_, reading)) = &mut self.reading else {
                let Some(target) = self.next() else { return self.finish() };
                let found = match self.open(&target) {
                    Ok(reading) => {
                        self.reading = Some((target, reading));
                        continue;
                    }
                    Err(read) => self.found(target, read),
                };
                if let Some(found) = found {
                    return found;
                }
                continue;
            };

            let read = match reading {
                Reading::Segment(scrub) => match scrub.step(&mut self.log) {
                    Ok(Step::Read(bytes)) => return self.count_read(bytes),
                    Ok(Step::Whole) => Read::Whole,
                    Ok(Step::Damaged { offset, fault }) => {
                        Read::Damaged(format!("{} at offset {offset}: {fault}", scrub.name()))
                    }
                    Err(problem) => unreadable(&problem),
                },
                Reading::Snapshot(file, checking) => match checking.step(&mut self.snapshots, file) {
                    Ok(Some(bytes)) => return self.count_read(bytes),
                    Ok(None) => Read::Whole,
                    Err(problem) => Read::Refused(problem),
                },
            };

            let (target, _) = self.reading.take().expect("a file is being read");
            if let Some(found) = self.found(target, read) {
                return found;
            }
        }
    }

    fn next(&mut self) -> Option<Target> {
        if self.rest.is_empty() && !self.listed {
            self.listed = true;
            let snapshots = complete(&mut self.snapshots).unwrap_or_default();
            self.rest.extend(snapshots.into_iter().map(|file| Target::Snapshot { file, is_retry: false }));
        }
        self.rest.pop_front()
    }

    fn open(&mut self, target: &Target) -> Result<Reading<S::File>, Read> {
        match target {
            Target::Segment { generation, .. } => {
                let opened = Scrub::open(&mut self.log, *generation, self.index.durable());
                opened.map(Reading::Segment).map_err(|problem| unreadable(&problem))
            }
            Target::Snapshot { file: name, .. } => {
                let file = self.snapshots.open(name).map_err(|problem| match problem.kind() {
                    io::ErrorKind::NotFound => Read::Gone,
                    _ => Read::Refused(problem),
                })?;
                let checking = Checking::begin(&mut self.snapshots, &file).map_err(Read::Refused)?;
                Ok(Reading::Snapshot(file, Box::new(checking)))
            }
        }
    }

    /// Handles the result of one file. Returns a step if the caller must act.
    fn found(&mut self, target: Target, read: Read) -> Option<ScrubStep> {
        match (target, read) {
            // Read it again: the file may have been purged and reused during the read.
            (Target::Segment { generation, is_retry: false }, Read::Damaged(_)) => {
                self.rest.push_front(Target::Segment { generation, is_retry: true });
                return None;
            }
            (Target::Segment { generation, is_retry: true }, Read::Damaged(what)) => {
                self.index.note_damage(generation);
                self.damaged.segments.insert(generation, Damage { file: format!("segment {generation}"), what });
            }
            // Read it again: the error may be transient.
            (Target::Snapshot { file, is_retry: false }, Read::Refused(_)) => {
                self.rest.push_front(Target::Snapshot { file, is_retry: true });
                return None;
            }
            (Target::Snapshot { file, is_retry: true }, Read::Refused(problem)) => {
                self.files += 1;
                return Some(ScrubStep::Snapshot { file, problem });
            }
            _ => {}
        }

        self.files += 1;
        None
    }

    fn count_read(&mut self, bytes: usize) -> ScrubStep {
        self.bytes += bytes as u64;
        ScrubStep::Read(bytes)
    }

    fn finish(&mut self) -> ScrubStep {
        let report = Event::Scrubbed { files: self.files, bytes: self.bytes };
        ScrubStep::Over(report, std::mem::take(&mut self.damaged))
    }
}

impl DamagedSegments {
    /// The segments that belong to the log, but whose files are gone.
    ///
    /// # Errors
    /// The folder cannot be listed.
    pub fn missing<S: Storage>(log: &mut S, index: &LogIndex) -> Result<DamagedSegments, log::StorageError> {
        // The log goes on meanwhile. A segment must be listed only if it was live both before and after the listing.
        let end = index.live_segments().end;
        let present = segments(log)?;
        let expected = index.live_segments().start..end;

        let mut missing = DamagedSegments::default();
        for generation in expected.filter(|generation| present.binary_search(generation).is_err()) {
            index.note_damage(generation);
            let file = format!("segment {generation}");
            let what = format!("{file} of the log is missing");
            missing.segments.insert(generation, Damage { file, what });
        }
        Ok(missing)
    }

    /// Whether all damaged segments are purged.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.segments.is_empty()
    }

    /// The events for the member before the next check: one for each damaged segment, whenever a report is due.
    pub fn due_events(&mut self) -> Vec<Event> {
        let due = self.checks.is_multiple_of(REPORT_EVERY_CHECKS);
        self.checks += 1;
        if !due {
            return Vec::new();
        }

        self.segments
            .values()
            .cloned()
            .map(|Damage { file, what }| Event::CorruptionFound(Corruption::Segment { file, what }))
            .collect()
    }

    /// Forgets the segments that are purged by now, and returns an event for each.
    ///
    /// # Errors
    /// The storage fails.
    pub fn remove_purged<S: Storage>(
        &mut self,
        log: &mut S,
        index: &LogIndex,
    ) -> Result<Vec<Event>, log::StorageError> {
        let present = segments(log)?;
        let live = index.live_segments();
        let gone =
            self.segments.extract_if(.., |generation, _| !present.contains(generation) && !live.contains(generation));
        Ok(gone.map(|(_, Damage { file, .. })| Event::CorruptionGone { file }).collect())
    }
}

fn unreadable(problem: &log::StorageError) -> Read {
    if problem.source.kind() == io::ErrorKind::NotFound { Read::Gone } else { Read::Damaged(problem.to_string()) }
}
