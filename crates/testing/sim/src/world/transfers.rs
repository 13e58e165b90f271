//! Snapshot transfers between members. A snapshot is sent in pieces, and the receiver keeps it only if it is intact. A
//! broken transfer resumes at its last offset. The real code of `node` decides on resumption and retries.

use std::collections::BTreeMap;
use std::io;

use log::memory::MemoryFile;
use node::{Event, NodeId, PartialSnapshot, SnapshotFile, SnapshotTransferStep, Snapshots, TransferAttempts};
use raft::LogId;

use super::action::{Action, FaultUndo};
use super::hosts::Hosts;
use super::links::Links;
use super::recorder::Recorder;
use super::scheduler::Scheduler;
use crate::clock::{MICROSECOND, MILLISECOND, SECOND};
use crate::invariants::{Observer, Verdict, Violation};
use crate::network::{Direction, pair};

/// The size of one piece of a snapshot.
const PIECE_BYTES: usize = 4096;

/// The delay before a retry, in nanoseconds, as in `node`.
const PAUSE: u64 = SECOND;

/// The longest time for a piece after the fault phase, in nanoseconds. The time limit for convergence allows no slow
/// transfer.
const PACE_AFTER_FAULTS: u64 = MILLISECOND;

type File = SnapshotFile<MemoryFile>;

/// The transfers in progress, at most one in each direction.
#[derive(Default)]
pub(super) struct Transfers {
    /// A fault is active that often breaks transfers and corrupts pieces.
    breaking: bool,
    /// The fault phase is over, so transfers are fast and never break at random.
    faults_ended: bool,
    under_way: BTreeMap<Direction, Sending>,
}

impl Transfers {
    /// Ends the faults of all transfers, present and future.
    pub(super) fn end_faults(&mut self) {
        self.breaking = false;
        self.faults_ended = true;
    }
}

/// The sender's state of one transfer.
struct Sending {
    incarnation: u64,
    /// The transfer keeps this file, even if the sender writes newer snapshots.
    file: Option<File>,
    stage: Stage,
    /// How long a piece takes, in nanoseconds.
    pace: u64,
    attempts: TransferAttempts,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Dialling,
    Streaming { at: u64, receiver_incarnation: u64 },
    GivenUp,
}

/// The result of one step of a transfer.
enum Progress {
    Continues,
    Complete,
    Broke(u64, String),
}

impl Transfers {
    /// Starts to send the newest snapshot. If a transfer to this peer is in progress, the member gets that result
    /// instead.
    pub(super) fn send_snapshot(&mut self, from: NodeId, to: NodeId, scheduler: &mut Scheduler, hosts: &mut Hosts) {
        let host = hosts.host(from);
        let incarnation = host.incarnation;
        if self.under_way.get(&(from, to)).is_some_and(|sending| sending.incarnation == incarnation) {
            return;
        }
        let file = host.disk.newest_snapshot().ok().flatten();
        let pace = host.rng.magnitude(100 * MICROSECOND, 40 * MILLISECOND);
        let stage = if file.is_some() { Stage::Dialling } else { Stage::GivenUp };
        let wait = if file.is_some() { pace } else { PAUSE };
        if let Some(file) = &file {
            hosts.report_transfer(from, to, true, SnapshotTransferStep::Began { total: file.length }, scheduler);
        }
        self.under_way
            .insert((from, to), Sending { incarnation, file, stage, pace, attempts: TransferAttempts::default() });
        scheduler.after(wait, Action::Transfer { from, incarnation, to });
    }

    /// Runs one step of a transfer: connects, sends a piece, or reports the final failure.
    pub(super) fn advance(
        &mut self,
        from: NodeId,
        incarnation: u64,
        to: NodeId,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        links: &Links,
        observer: &mut Observer,
        recorder: &mut Recorder,
    ) -> Verdict {
        let Some(mut sending) = self.under_way.remove(&(from, to)) else { return Ok(()) };
        if sending.incarnation != incarnation {
            self.under_way.insert((from, to), sending);
            return Ok(());
        }
        if hosts[&from].incarnation != incarnation || hosts[&from].process.is_none() {
            return Ok(());
        }
        if hosts[&from].paused.is_some() {
            self.under_way.insert((from, to), sending);
            scheduler.after(PAUSE, Action::Transfer { from, incarnation, to });
            return Ok(());
        }
        let file = match sending.file.take() {
            Some(file) if sending.stage != Stage::GivenUp => file,
            file => {
                let at = file.map_or(LogId::default(), |file| file.meta.last);
                hosts.snapshot_sent(from, to, at, false, scheduler, recorder);
                return Ok(());
            }
        };
        let wait = match self.try_step(from, to, &file, &mut sending, scheduler, hosts, links, observer, recorder)? {
            Progress::Continues if self.faults_ended => sending.pace.min(PACE_AFTER_FAULTS),
            Progress::Continues => sending.pace,
            Progress::Complete => {
                hosts.report_transfer(from, to, true, SnapshotTransferStep::Done, scheduler);
                hosts.snapshot_sent(from, to, file.meta.last, true, scheduler, recorder);
                return Ok(());
            }
            Progress::Broke(at, error) => {
                recorder.coverage().count("snapshots whose connection broke");
                sending.stage = if sending.attempts.record_failure(at) { Stage::Dialling } else { Stage::GivenUp };
                let step = match sending.stage {
                    Stage::GivenUp => SnapshotTransferStep::Failed { why: error },
                    _ => SnapshotTransferStep::Broke { at, why: error },
                };
                hosts.report_transfer(from, to, true, step, scheduler);
                PAUSE
            }
        };
        sending.file = Some(file);
        self.under_way.insert((from, to), sending);
        scheduler.after(wait, Action::Transfer { from, incarnation, to });
        Ok(())
    }

    fn try_step(
        &mut self,
        from: NodeId,
        to: NodeId,
        file: &File,
        sending: &mut Sending,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        links: &Links,
        observer: &mut Observer,
        recorder: &mut Recorder,
    ) -> Result<Progress, Violation> {
        let reachable = links.network().generation_of(pair(from, to)).is_some()
            && [(from, to), (to, from)].into_iter().all(|direction| links.network().blocked_since(direction).is_none())
            && hosts[&to].paused.is_none();
        let breaks = !self.faults_ended && scheduler.rng().per_mille(if self.breaking { 300 } else { 10 });
        let at = match sending.stage {
            Stage::Streaming { at, receiver_incarnation } if hosts[&to].incarnation == receiver_incarnation => at,
            Stage::Streaming { at, .. } => return Ok(Progress::Broke(at, "the receiver is gone".into())),
            Stage::Dialling | Stage::GivenUp => {
                let busy = self.under_way.iter().any(|(direction, other)| {
                    direction.1 == to && matches!(other.stage, Stage::Streaming { receiver_incarnation, .. } if receiver_incarnation == hosts[&to].incarnation)
                });
                if !reachable || breaks || busy || hosts[&to].process.is_none() {
                    return Ok(Progress::Broke(0, "no connection".into()));
                }
                return Ok(Self::prepare_receiver(from, to, file, sending, scheduler, hosts, recorder));
            }
        };
        if !reachable || breaks {
            let step = SnapshotTransferStep::Broke { at, why: "reset".into() };
            hosts.report_transfer(to, from, false, step, scheduler);
            return Ok(Progress::Broke(at, "reset".into()));
        }
        match self.send_piece(from, to, file, at, scheduler, hosts, recorder) {
            Ok(Some(next)) => {
                sending.stage = Stage::Streaming { at: next, receiver_incarnation: hosts[&to].incarnation };
                Ok(Progress::Continues)
            }
            Ok(None) => self.arrived(from, to, file, scheduler, hosts, observer, recorder),
            Err(problem) => Ok(Progress::Broke(at, problem.to_string())),
        }
    }

    /// Prepares the receiver, which chooses the offset at which the transfer starts or resumes.
    fn prepare_receiver(
        from: NodeId,
        to: NodeId,
        file: &File,
        sending: &mut Sending,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        recorder: &mut Recorder,
    ) -> Progress {
        let host = hosts.host(to);
        let Some(process) = &mut host.process else { return Progress::Broke(0, "no connection".into()) };
        let known = process.partial.take().and_then(|partial| partial.of(file.length, file.mark));
        let partial = match known {
            Some(mut partial) => {
                partial.file_mut().pause();
                partial
            }
            None => match host.disk.snapshots().and_then(Snapshots::begin_receiving) {
                Ok(target) => PartialSnapshot::new(file.length, file.mark, target),
                Err(problem) => return Progress::Broke(0, problem.to_string()),
            },
        };
        let at = partial.at();
        process.partial = Some(partial);
        sending.stage = Stage::Streaming { at, receiver_incarnation: host.incarnation };
        recorder.coverage().count_if(at > 0, "snapshots resumed");
        let total = file.length;
        let step =
            if at == 0 { SnapshotTransferStep::Began { total } } else { SnapshotTransferStep::Resumed { at, total } };
        hosts.report_transfer(to, from, false, step, scheduler);
        Progress::Continues
    }

    /// Copies one piece to the receiver's disk. Returns the next offset, or `None` at the end of the file.
    fn send_piece(
        &mut self,
        from: NodeId,
        to: NodeId,
        file: &File,
        at: u64,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        recorder: &mut Recorder,
    ) -> io::Result<Option<u64>> {
        let mut piece = hosts.host(from).disk.snapshots()?.read(file, at, PIECE_BYTES)?;
        if piece.is_empty() {
            return Ok(None);
        }
        // Only the file's own checksum protects the pieces here.
        if self.breaking && scheduler.rng().percent(3) {
            let position = scheduler.rng().position(piece.len());
            piece[position] ^= 1 << scheduler.rng().below(8);
            recorder.coverage().count("pieces of snapshots corrupted");
        }
        let host = hosts.host(to);
        let partial = host.process.as_mut().and_then(|process| process.partial.as_mut());
        let Some(partial) = partial.filter(|partial| partial.at() == at) else {
            return Err(io::Error::other("the receiver expects another snapshot"));
        };
        if scheduler.rng().percent(if at == 0 { 50 } else { 2 }) {
            // The receiver's memory has no room for a second state.
            partial.file_mut().keep_only_file();
        }
        host.disk.snapshots()?.receive(partial.file_mut(), &piece)?;
        partial.received(piece.len() as u64);
        Ok(Some(partial.at()))
    }

    /// Lets the receiver verify the complete snapshot, and keep or reject it.
    fn arrived(
        &mut self,
        from: NodeId,
        to: NodeId,
        file: &File,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        observer: &mut Observer,
        recorder: &mut Recorder,
    ) -> Result<Progress, Violation> {
        let host = hosts.host(to);
        let partial = host.process.as_mut().and_then(|process| process.partial.take());
        let Some(partial) = partial else { return Ok(Progress::Broke(file.length, "not kept".into())) };
        let length = partial.length();
        let kept = host.disk.snapshots().and_then(|own| own.finish_receiving(partial.into_file(), length));
        let (meta, state) = match kept {
            Ok(kept) => kept,
            Err(problem) => {
                recorder.coverage().count("snapshots rejected after their transfer");
                let error = problem.to_string();
                hosts.report_transfer(to, from, false, SnapshotTransferStep::Failed { why: error.clone() }, scheduler);
                return Ok(Progress::Broke(file.length, error));
            }
        };
        recorder.coverage().count("snapshots received");
        hosts.host(to).lacks_snapshot = false;
        let last = meta.last;
        recorder.trace_member(to, || format!("received the snapshot of entry {last} from {from}"));
        let event = match state {
            Some(state) => {
                observer.received(to, last, state.hash())?;
                Event::SnapshotReceived { meta, state: Box::new(state) }
            }
            None => {
                observer.snapshot_saved(to, last);
                Event::SnapshotStored { meta }
            }
        };
        hosts.report_transfer(to, from, false, SnapshotTransferStep::Done, scheduler);
        hosts.host(to).post(event);
        hosts.wake(to, scheduler);
        // The acknowledgement may be lost. The sender then sends the snapshot again.
        if self.breaking && scheduler.rng().percent(10) {
            return Ok(Progress::Broke(file.length, "reset".into()));
        }
        Ok(Progress::Complete)
    }

    /// Makes transfers fail often, for a random time.
    pub(super) fn break_transfers(&mut self, scheduler: &mut Scheduler) {
        self.breaking = true;
        let span = scheduler.fault_duration() + 5 * SECOND;
        scheduler.end_fault_after(span, FaultUndo::Transfers);
    }

    /// Ends the fault of `break_transfers`.
    pub(super) fn stop_breaking(&mut self) {
        self.breaking = false;
    }
}
