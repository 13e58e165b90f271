//! Detection of memory corruption. A row that changed in faulty memory is written into the next snapshot with checksums that
//! fit, and shows only when all rows are hashed: as every snapshot is before it counts, and as a start would. It may not know what
//! a member does without a state.

use std::io;
use std::path::Path;

use bytes::Bytes;
use log::inspect::{Finding, inspect};
use log::{Folder, RecordKind};
use raft::{Body, Recovered, SnapshotMeta};
use state::State;
use tracing::warn;

use super::snapshot_file::is_decay;
use super::snapshot_transfer::Store;
use member::{Batch, Event, LogReplay, Logged, SnapshotRequest, apply_batch, decode_logged};

impl Store {
    /// A snapshot could not be kept. If that is because the rows in memory are not those that were once put there, the member is
    /// told, and given what its disk knows of them. Reads everything, and waits for the disk.
    pub(super) fn check_memory(&self, order: &SnapshotRequest, problem: &io::Error) {
        // What changed only on its way into the file is written again.
        if !is_decay(problem) || order.state.recompute_hash() == order.state.hash() {
            return;
        }
        warn!("memory error: data changed in RAM: {problem}. Test this machine's memory");
        self.shared.inbox.post(Event::Decayed);
        match self.with_snapshots(|snapshots| snapshots.last_known(&order.meta.membership)) {
            Ok((known, state)) => {
                // Most of the log is not in memory any more.
                let (meta, state) = match replay(&self.log_folder, &known, state.clone(), &order.meta) {
                    Ok(replayed) => (order.meta.clone(), replayed),
                    Err(problem) => {
                        warn!("cannot replay the log from the disk: {problem}");
                        (known, state)
                    }
                };
                self.shared.inbox.post(Event::SnapshotReceived { meta, state: Box::new(state) });
            }
            Err(problem) => warn!("cannot read the state back from the disk: {problem}"),
        }
    }
}

/// Applies the log in `folder` to the state of the snapshot `known`, up to the last entry of `goal`, which is committed and durable.
fn replay(folder: &Path, known: &SnapshotMeta, mut state: State, goal: &SnapshotMeta) -> io::Result<State> {
    let log = read_log(folder, goal)?;
    let mut reached = known.last;
    for (index, entry) in (log.base.last.index.0 + 1..=goal.last.index.0).zip(&log.entries) {
        if index == reached.index.0 + 1 {
            if let Body::Command(batch) = &entry.body {
                apply_batch(&mut state, batch).map_err(io::Error::other)?;
            }
            (reached.index.0, reached.term) = (index, entry.term);
        }
    }
    if reached != goal.last {
        return Err(io::Error::other(format!(
            "it leads from entry {} to {reached}, and not to {}",
            known.last, goal.last
        )));
    }
    Ok(state)
}

/// Reads the log while its thread goes on writing.
fn read_log(folder: &Path, goal: &SnapshotMeta) -> io::Result<Recovered<Batch>> {
    let mut folder = Folder::inspect(folder).map_err(io::Error::other)?;
    let (mut log, mut outcome) = (LogReplay::new(goal.membership.clone()), Ok(()));
    let read = inspect(&mut folder, |finding| {
        if let Finding::Record { header, body, .. } = finding
            && header.kind == RecordKind::Data
            && outcome.is_ok()
        {
            outcome = match decode_logged(Bytes::copy_from_slice(body)) {
                Some(Logged::Write(write)) => log.add(write).map_err(io::Error::other),
                Some(Logged::Missing(_)) => Ok(()),
                None => Err(io::Error::other(format!("record {} has an unknown format", header.sequence))),
            };
        }
    });
    read.map_err(io::Error::other).and(outcome)?;
    log.finish().map_err(io::Error::other)
}
