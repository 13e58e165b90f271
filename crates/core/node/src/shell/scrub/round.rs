//! One round of the scrub, as a plain value: which files are read, piece by piece, and what follows from what is found.
//! Whoever drives it has the folders and keeps the pace; the simulator drives the same value as the scrub's thread. It may
//! not know what becomes of damage: it looks whether a damaged segment is still there, and says so again if it is.

use std::collections::{BTreeMap, VecDeque};
use std::io;

use log::Storage;
use log::scrub::{Scrub, Step, segments};

use crate::shell::log::layout::LogIndex;
use crate::shell::snapshots::file::Checking;
use crate::shell::snapshots::folder::complete;
use member::{Corruption, Event};

/// How many looks pass until a segment that is still there is told of again: what lets it go may have failed.
const TELL_AGAIN: u32 = 30;

/// A round that is under way.
pub struct ScrubRound<S: Storage> {
    log: S,
    index: LogIndex,
    snapshots: S,
    rest: VecDeque<Target>,
    /// The snapshots come behind the segments, and are listed only then.
    listed: bool,
    reading: Option<(Target, Reading<S::File>)>,
    damaged: DamagedSegments,
    files: u64,
    bytes: u64,
}

/// What a step of a round came to.
pub enum ScrubStep {
    /// So many bytes were read.
    Read(usize),
    /// This snapshot is damaged or cannot be read, and is to be set aside.
    Snapshot {
        /// The file.
        file: String,
        /// What is wrong with it, and where.
        problem: io::Error,
    },
    /// Everything was read: what the member is to hear of it, and the damaged segments that are to be seen gone.
    Over(Event, DamagedSegments),
}

/// Segments that are damaged and still part of the log: file and words, by generation.
#[derive(Clone, Debug, Default)]
pub struct DamagedSegments {
    segments: BTreeMap<u64, (String, String)>,
    looked: u32,
}

/// What is read; and whether for the second time.
enum Target {
    Segment(u64, bool),
    Snapshot(String, bool),
}

enum Reading<F> {
    Segment(Scrub<F>),
    Snapshot(F, Box<Checking>),
}

/// What reading a file came to.
enum Read {
    Whole,
    /// It is not the log's any more, or no snapshot any more.
    Gone,
    /// A segment does not hold what was written.
    Damaged(String),
    /// A snapshot does not, or cannot be read.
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
            rest: generations.into_iter().map(|generation| Target::Segment(generation, false)).collect(),
            listed: false,
            reading: None,
            damaged: DamagedSegments::default(),
            files: 0,
            bytes: 0,
        }
    }

    /// Whether it has found a segment damaged, which is told when it is over.
    #[must_use]
    pub fn has_found_damage(&self) -> bool {
        !self.damaged.is_empty()
    }

    /// Reads a piece.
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
                    Ok(Step::Read(bytes)) => return self.went_on(bytes),
                    Ok(Step::Whole) => Read::Whole,
                    Ok(Step::Damaged { offset, fault }) => {
                        Read::Damaged(format!("{} at offset {offset}: {fault}", scrub.name()))
                    }
                    Err(problem) => unreadable(&problem),
                },
                Reading::Snapshot(file, checking) => match checking.step(&mut self.snapshots, file) {
                    Ok(Some(bytes)) => return self.went_on(bytes),
                    Ok(None) => Read::Whole,
                    Err(problem) => Read::Refused(problem),
                },
            };
            let (target, _) = self.reading.take().expect("it was just read from");
            if let Some(found) = self.found(target, read) {
                return found;
            }
        }
    }

    fn next(&mut self) -> Option<Target> {
        if self.rest.is_empty() && !self.listed {
            self.listed = true;
            let snapshots = complete(&mut self.snapshots).unwrap_or_default();
            self.rest.extend(snapshots.into_iter().map(|name| Target::Snapshot(name, false)));
        }
        self.rest.pop_front()
    }

    fn open(&mut self, target: &Target) -> Result<Reading<S::File>, Read> {
        match target {
            Target::Segment(generation, _) => {
                let opened = Scrub::open(&mut self.log, *generation, self.index.durable());
                opened.map(Reading::Segment).map_err(|problem| unreadable(&problem))
            }
            Target::Snapshot(name, _) => {
                let file = self.snapshots.open(name).map_err(|problem| match problem.kind() {
                    io::ErrorKind::NotFound => Read::Gone,
                    _ => Read::Refused(problem),
                })?;
                let checking = Checking::begin(&mut self.snapshots, &file).map_err(Read::Refused)?;
                Ok(Reading::Snapshot(file, Box::new(checking)))
            }
        }
    }

    /// A file was read to its end, or as far as it can be.
    fn found(&mut self, target: Target, read: Read) -> Option<ScrubStep> {
        match (target, read) {
            // Unless it was given back and is written anew by now.
            (Target::Segment(generation, false), Read::Damaged(_)) => {
                self.rest.push_front(Target::Segment(generation, true));
                return None;
            }
            (Target::Segment(generation, true), Read::Damaged(what)) => {
                self.index.note_damage(generation);
                self.damaged.segments.insert(generation, (format!("segment {generation}"), what));
            }
            // What was wrong on the way here passes.
            (Target::Snapshot(file, false), Read::Refused(_)) => {
                self.rest.push_front(Target::Snapshot(file, true));
                return None;
            }
            (Target::Snapshot(file, true), Read::Refused(problem)) => {
                self.files += 1;
                return Some(ScrubStep::Snapshot { file, problem });
            }
            _ => {}
        }
        self.files += 1;
        None
    }

    fn went_on(&mut self, bytes: usize) -> ScrubStep {
        self.bytes += bytes as u64;
        ScrubStep::Read(bytes)
    }

    fn finish(&mut self) -> ScrubStep {
        let told = Event::Scrubbed { files: self.files, bytes: self.bytes };
        ScrubStep::Over(told, std::mem::take(&mut self.damaged))
    }
}

impl DamagedSegments {
    /// Whether none is left.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.segments.is_empty()
    }

    /// The events for the member before the next check: now and then, one for each damaged segment.
    pub fn due_events(&mut self) -> Vec<Event> {
        let due = self.looked.is_multiple_of(TELL_AGAIN);
        self.looked += 1;
        let told = self.segments.values().filter(|_| due);
        told.map(|(file, what)| Event::CorruptionFound(Corruption::Segment { file: file.clone(), what: what.clone() }))
            .collect()
    }

    /// Looks which are gone.
    ///
    /// # Errors
    /// The storage's own.
    pub fn look<S: Storage>(&mut self, log: &mut S) -> Result<Vec<Event>, log::StorageError> {
        let present = segments(log)?;
        let gone = self.segments.extract_if(.., |generation, _| !present.contains(generation));
        Ok(gone.map(|(_, (file, _))| Event::CorruptionGone { file }).collect())
    }
}

fn unreadable(problem: &log::StorageError) -> Read {
    if problem.source.kind() == io::ErrorKind::NotFound { Read::Gone } else { Read::Damaged(problem.to_string()) }
}
