//! From the objects of an archive to the state of some moment. It may not know where the objects lie, or what becomes of
//! the state.

use std::collections::BTreeMap;
use std::io::{self, BufReader, Read as _};
use std::sync::Arc;

use raft::{Body, Entry, Index, LogId, Term};
use state::{Delta, State};

use super::{ENTRIES_BYTES_MAX, Object, ObjectStore, decode_entries};
use crate::backup_file::specs;
use node::{Batch, Protocol, load_stream};

/// Bytes that are read at a time.
const READ_AHEAD: usize = 256 << 10;

/// Which moment is wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Until {
    /// The newest that there is.
    Newest,
    /// The last at which the state had this revision.
    Revision(u64),
    /// This one, by the leaders' clocks, in milliseconds since 1970: everything that was decided up to then.
    UnixMilliseconds(u64),
}

/// A state that was made again.
pub struct Restored {
    /// The state.
    pub state: State,
    /// The term and the index of the last entry that is part of it, in whole or in part.
    pub last: (u64, u64),
    /// The ensemble's number.
    pub ensemble_id: u64,
}

impl Restored {
    fn moment(&self) -> RestorePoint {
        let (revision, unix_milliseconds) = (self.state.revision(), self.state.time_milliseconds());
        RestorePoint { index: self.last.1, revision, unix_milliseconds }
    }
}

/// A moment that an archive gives back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RestorePoint {
    /// The entry behind which it is.
    pub index: u64,
    /// Its revision.
    pub revision: u64,
    /// The leader's time of the last change before it, in milliseconds since 1970.
    pub unix_milliseconds: u64,
}

/// Why an archive does not give a moment back.
#[derive(Debug, thiserror::Error)]
pub enum RestoreError {
    /// What was decided between two moments is not there, and the one that is wanted lies there or may do so.
    #[error(
        "gap in the backup from entry {} (revision {}){}",
        before.index,
        before.revision,
        behind.map_or(String::new(), |behind| format!(" to entry {} (revision {})", behind.index, behind.revision))
    )]
    Hole {
        /// The last one before the hole.
        before: RestorePoint,
        /// The first one behind it, if anything behind it can be restored.
        behind: Option<RestorePoint>,
    },
    /// The wanted time lies behind the last change. Nothing tells whether the cluster was idle since, or the backup had stopped.
    #[error("the backup ends at entry {} (revision {}), before this time", end.index, end.revision)]
    Ended {
        /// The last moment.
        end: RestorePoint,
    },
    /// It does not reach that moment, or what is needed is damaged or missing.
    #[error(transparent)]
    Failed(#[from] io::Error),
}

/// A snapshot of the archive that the way begins with.
#[derive(Clone, Copy)]
struct Start {
    object: Object,
    ensemble: u64,
    index: u64,
}

/// A whole state that an archive holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ArchiveState {
    /// The ensemble's number.
    pub ensemble_id: u64,
    /// It is the state behind this entry.
    pub index: u64,
    /// Its revision.
    pub revision: u64,
    /// The leader's time of its last change, in milliseconds since 1970.
    pub unix_milliseconds: u64,
    /// From it on, every moment up to this entry can be restored.
    pub reaches: u64,
}

/// All whole states in an archive, by ensemble and in the order of its log.
///
/// # Errors
/// The archive cannot be listed.
pub fn states(store: &mut dyn ObjectStore) -> io::Result<Vec<ArchiveState>> {
    let objects: Vec<Object> = store.list()?.iter().filter_map(|name| Object::parse(name)).collect();
    let state = |object: &Object| match *object {
        Object::Snapshot { ensemble, index, revision, time_milliseconds } => Some(ArchiveState {
            ensemble_id: ensemble,
            index,
            revision,
            unix_milliseconds: time_milliseconds,
            reaches: reach(&objects, ensemble, index),
        }),
        Object::Entries { .. } => None,
    };
    Ok(objects.iter().filter_map(state).collect())
}

/// Up to which entry the entries of an ensemble follow this one without a hole. The objects come in the order of their names.
pub(super) fn reach(objects: &[Object], of: u64, from: u64) -> u64 {
    let mut reached = from;
    for object in objects {
        if let Object::Entries { ensemble, first, last } = *object
            && ensemble == of
            && first <= reached + 1
        {
            reached = reached.max(last);
        }
    }
    reached
}

/// Makes the state of a moment again. With several ensembles in the archive it is that of the one that changed last, or of
/// the one that is named.
///
/// # Errors
/// The archive does not reach that moment or has a hole there; or what is needed is damaged or missing, with its name.
pub fn restore(
    store: &mut dyn ObjectStore,
    protocols: &[Arc<dyn Protocol>],
    ensemble: Option<u64>,
    until: Until,
) -> Result<Restored, RestoreError> {
    let names = store.list()?;
    let objects: Vec<Object> = names.iter().filter_map(|name| Object::parse(name)).collect();
    let ensemble = match ensemble {
        Some(named) => named,
        None => changed_last(store, &objects)?,
    };
    let start = choose(&objects, ensemble, until)?;
    let name = start.object.name();
    let source = store.open(&name)?;
    let (meta, mut state) = load_stream(&mut BufReader::with_capacity(READ_AHEAD, source), &specs(protocols))
        .map_err(|problem| named(&name, &problem))?;
    if meta.last.index.0 != start.index {
        return Err(io::Error::other(format!("{name} is of entry {}", meta.last.index.0)).into());
    }
    let mut last = LogId::new(Term(0), Index(start.index));
    for object in &objects {
        let &Object::Entries { ensemble, first, last: end } = object else { continue };
        if ensemble != start.ensemble || end <= last.index.0 {
            continue;
        }
        if first > last.index.0 + 1 {
            // A hole: what lies behind it is reached from a later snapshot.
            break;
        }
        let name = object.name();
        let entries = read_entries(store, *object)?;
        for (index, entry) in (first..=end).zip(&entries) {
            if index <= last.index.0 {
                continue;
            }
            if let Body::Command(batch) = &entry.body
                && !apply(&mut state, &batch.deltas(), until).map_err(|problem| named(&name, &problem))?
            {
                return Ok(Restored { state, last: (last.term.0, last.index.0), ensemble_id: start.ensemble });
            }
            last = LogId::new(entry.term, Index(index));
        }
    }
    let restored = Restored { state, last: (last.term.0, last.index.0), ensemble_id: start.ensemble };
    let revision = restored.state.revision();
    match until {
        Until::Revision(wanted) if revision >= wanted => return Ok(restored),
        _ => refuse_renamed(&names, start.ensemble, last.index.0)?,
    }
    match until {
        _ if goes_on_behind(&objects, start.ensemble, last.index.0) => Err(hole(&objects, &restored)),
        Until::Revision(wanted) => Err(RestoreError::Failed(io::Error::other(format!(
            "revision {wanted} is not in the backup, which ends at revision {revision} (entry {})",
            last.index.0
        )))),
        Until::UnixMilliseconds(wanted) if wanted > restored.state.time_milliseconds() => {
            Err(RestoreError::Ended { end: restored.moment() })
        }
        _ => Ok(restored),
    }
}

/// The entries of an object, if they are those that its name promises.
pub(super) fn read_entries(store: &mut dyn ObjectStore, object: Object) -> io::Result<Vec<Entry<Batch>>> {
    let name = object.name();
    let mut bytes = Vec::new();
    store.open(&name)?.take(ENTRIES_BYTES_MAX).read_to_end(&mut bytes)?;
    let (previous, entries) = decode_entries(bytes.into()).map_err(|problem| named(&name, &problem))?;
    let held = (previous.saturating_add(1), previous.saturating_add(entries.len() as u64));
    if !matches!(object, Object::Entries { first, last, .. } if (first, last) == held) {
        return Err(named(&name, &format!("it holds the entries {} to {}", held.0, held.1)));
    }
    Ok(entries)
}

/// Refuses to end at `entry` if a later object is there under another name, as after `gzip`.
fn refuse_renamed(names: &[String], of: u64, entry: u64) -> io::Result<()> {
    for name in names {
        let Some((end, _)) = name.match_indices('.').nth(1) else { continue };
        let original = &name[..end];
        let is_later = Object::parse(original).is_some_and(|object| goes_on_behind(&[object], of, entry));
        if is_later && !names.iter().any(|other| other == original) {
            return Err(named(name, &format!("it holds later changes. Unpack it, or rename it to {original}")));
        }
    }
    Ok(())
}

/// The ensemble with the newest change. The times of snapshots do not tell it: a restored ensemble begins with an old one.
fn changed_last(store: &mut dyn ObjectStore, objects: &[Object]) -> io::Result<u64> {
    let mut newest: BTreeMap<u64, (u64, u64)> = BTreeMap::new();
    for object in objects {
        let (ensemble, moment) = match *object {
            Object::Snapshot { ensemble, revision, time_milliseconds, .. } => (ensemble, (time_milliseconds, revision)),
            Object::Entries { ensemble, .. } => (ensemble, (0, 0)),
        };
        newest.entry(ensemble).and_modify(|known| *known = moment.max(*known)).or_insert(moment);
    }
    if newest.len() > 1 {
        for (of, (time, _)) in &mut newest {
            *time = last_change(store, objects, *of)?.max(*time);
        }
    }
    let found = newest.into_iter().max_by_key(|(_, moment)| *moment).map(|(ensemble, _)| ensemble);
    found.ok_or_else(|| {
        io::Error::other("no snapshot in the backup: use the folder of backup.folder, and unpack compressed files")
    })
}

/// The time of the last change in the entries of an ensemble; 0 if there is none.
fn last_change(store: &mut dyn ObjectStore, objects: &[Object], of: u64) -> io::Result<u64> {
    let is_own = |object: &&Object| matches!(object, Object::Entries { ensemble, .. } if *ensemble == of);
    for object in objects.iter().rev().filter(is_own) {
        let entries = read_entries(store, *object)
            .map_err(|problem| io::Error::other(format!("{problem}. --ensemble selects another cluster")))?;
        let last = entries.iter().rev().find_map(|entry| match &entry.body {
            Body::Command(batch) => batch.deltas().last().cloned(),
            _ => None,
        });
        if let Some(bytes) = last {
            return Ok(Delta::decode(&bytes).map_err(|problem| named(&object.name(), &problem))?.time_milliseconds());
        }
    }
    Ok(0)
}

/// Whether there is anything of an ensemble that is of a later moment than this entry.
fn goes_on_behind(objects: &[Object], of: u64, entry: u64) -> bool {
    objects.iter().any(|object| match *object {
        Object::Snapshot { ensemble, index, .. } => ensemble == of && index > entry,
        Object::Entries { ensemble, last, .. } => ensemble == of && last > entry,
    })
}

/// What lies around the hole at which the way to a moment ended.
fn hole(objects: &[Object], end: &Restored) -> RestoreError {
    let behind = objects.iter().filter_map(|object| match *object {
        Object::Snapshot { ensemble, index, revision, time_milliseconds }
            if ensemble == end.ensemble_id && index > end.last.1 =>
        {
            Some(RestorePoint { index, revision, unix_milliseconds: time_milliseconds })
        }
        _ => None,
    });
    RestoreError::Hole { before: end.moment(), behind: behind.min_by_key(|moment| moment.index) }
}

pub(super) fn named(name: &str, problem: &impl std::fmt::Display) -> io::Error {
    io::Error::other(format!("{name}: {problem}"))
}

/// The newest snapshot at or before the moment.
fn choose(objects: &[Object], chosen: u64, until: Until) -> io::Result<Start> {
    let snapshots = || {
        objects.iter().filter_map(|object| match *object {
            Object::Snapshot { ensemble, index, revision, time_milliseconds } => {
                Some((ensemble, index, revision, time_milliseconds, *object))
            }
            Object::Entries { .. } => None,
        })
    };
    let own = || snapshots().filter(|&(ensemble, ..)| ensemble == chosen);
    let early_enough = own().filter(|&(_, _, revision, time, _)| match until {
        Until::Newest => true,
        Until::Revision(wanted) => revision <= wanted,
        Until::UnixMilliseconds(wanted) => time <= wanted,
    });
    let found = early_enough.max_by_key(|&(_, index, ..)| index);
    let (ensemble, index, _, _, object) = found.ok_or_else(|| {
        let earliest = own().map(|(_, _, revision, time, _)| (revision, time)).min();
        io::Error::other(earliest.map_or_else(
            || format!("it has no snapshot of cluster {chosen:016x}"),
            |(revision, time)| format!("it begins later: with revision {revision}, at {time} ms since 1970"),
        ))
    })?;
    Ok(Start { object, ensemble, index })
}

/// Applies what was decided up to the moment. False if something was decided behind it.
fn apply(state: &mut State, deltas: &[bytes::Bytes], until: Until) -> io::Result<bool> {
    for bytes in deltas {
        let delta = Delta::decode(bytes).map_err(io::Error::other)?;
        let too_late = match until {
            Until::Newest => false,
            Until::Revision(wanted) => delta.claims_revision() && delta.prepared_on() >= wanted,
            Until::UnixMilliseconds(wanted) => delta.time_milliseconds() > wanted,
        };
        if too_late {
            return Ok(false);
        }
        state.apply(bytes).map_err(io::Error::other)?;
    }
    Ok(true)
}
