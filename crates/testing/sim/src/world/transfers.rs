//! States as files: written down by the member's own code, carried from one member to another, kept if they are whole.
//! A way that breaks goes on where it ended: what decides that is the shell's own.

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

/// A snapshot is carried in pieces of this many bytes.
const PIECE_BYTES: usize = 4096;

/// After a failure the next attempt is made after so long, in nanoseconds: as the shell does.
const PAUSE: u64 = SECOND;

/// The longest time that a piece takes in a healed world, in nanoseconds. The limit for convergence has no room for a slow transfer.
const HEALED_PACE: u64 = MILLISECOND;

type File = SnapshotFile<MemoryFile>;

/// All snapshots on their way.
#[derive(Default)]
pub(super) struct Transfers {
    /// Their connections break again and again.
    breaking: bool,
    /// Their connections are fast and never break by chance.
    healed: bool,
    under_way: BTreeMap<Direction, Sending>,
}

impl Transfers {
    /// Ends the faults of all transfers, present and future.
    pub(super) fn heal(&mut self) {
        self.breaking = false;
        self.healed = true;
    }
}

/// One of them, as its sender knows it.
struct Sending {
    life: u64,
    /// It stays the same, whatever newer ones are written meanwhile.
    file: Option<File>,
    stage: Stage,
    /// How long a piece takes, in nanoseconds.
    pace: u64,
    attempts: TransferAttempts,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Dialling,
    Carrying { at: u64, to_life: u64 },
    GivenUp,
}

/// What came of a moment.
enum Carried {
    On,
    Across,
    Broke(u64, String),
}

impl Transfers {
    /// A member sends its newest snapshot to a peer. One that is under way to it already will be reported.
    pub(super) fn send_snapshot(&mut self, from: NodeId, to: NodeId, scheduler: &mut Scheduler, hosts: &mut Hosts) {
        let host = hosts.host(from);
        let life = host.life;
        if self.under_way.get(&(from, to)).is_some_and(|sending| sending.life == life) {
            return;
        }
        let file = host.disk.newest_snapshot().ok().flatten();
        let pace = host.chance.magnitude(100 * MICROSECOND, 40 * MILLISECOND);
        let stage = if file.is_some() { Stage::Dialling } else { Stage::GivenUp };
        let wait = if file.is_some() { pace } else { PAUSE };
        if let Some(file) = &file {
            hosts.tell_of_transfer(from, to, true, SnapshotTransferStep::Began { total: file.length }, scheduler);
        }
        self.under_way.insert((from, to), Sending { life, file, stage, pace, attempts: TransferAttempts::default() });
        scheduler.after(wait, Action::Carry { from, life, to });
    }

    /// A snapshot's way goes on: it is dialled, or a piece is carried, or it was given up.
    pub(super) fn carry(
        &mut self,
        from: NodeId,
        life: u64,
        to: NodeId,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        links: &Links,
        observer: &mut Observer,
        recorder: &mut Recorder,
    ) -> Verdict {
        let Some(mut sending) = self.under_way.remove(&(from, to)) else { return Ok(()) };
        if sending.life != life {
            self.under_way.insert((from, to), sending);
            return Ok(());
        }
        if hosts[&from].life != life || hosts[&from].process.is_none() {
            return Ok(());
        }
        if hosts[&from].paused.is_some() {
            self.under_way.insert((from, to), sending);
            scheduler.after(PAUSE, Action::Carry { from, life, to });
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
        let wait = match self.carry_on(from, to, &file, &mut sending, scheduler, hosts, links, observer, recorder)? {
            Carried::On if self.healed => sending.pace.min(HEALED_PACE),
            Carried::On => sending.pace,
            Carried::Across => {
                hosts.tell_of_transfer(from, to, true, SnapshotTransferStep::Done, scheduler);
                hosts.snapshot_sent(from, to, file.meta.last, true, scheduler, recorder);
                return Ok(());
            }
            Carried::Broke(at, why) => {
                recorder.coverage().count("snapshots whose connection broke");
                sending.stage = if sending.attempts.broke(at) { Stage::Dialling } else { Stage::GivenUp };
                let step = match sending.stage {
                    Stage::GivenUp => SnapshotTransferStep::Failed { why },
                    _ => SnapshotTransferStep::Broke { at, why },
                };
                hosts.tell_of_transfer(from, to, true, step, scheduler);
                PAUSE
            }
        };
        sending.file = Some(file);
        self.under_way.insert((from, to), sending);
        scheduler.after(wait, Action::Carry { from, life, to });
        Ok(())
    }

    fn carry_on(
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
    ) -> Result<Carried, Violation> {
        let reachable = links.network().generation_of(pair(from, to)).is_some()
            && [(from, to), (to, from)].into_iter().all(|way| links.network().blocked_since(way).is_none())
            && hosts[&to].paused.is_none();
        let breaks = !self.healed && scheduler.rng().per_mille(if self.breaking { 300 } else { 10 });
        let at = match sending.stage {
            Stage::Carrying { at, to_life } if hosts[&to].life == to_life => at,
            Stage::Carrying { at, .. } => return Ok(Carried::Broke(at, "the receiver is gone".into())),
            Stage::Dialling | Stage::GivenUp => {
                let busy = self.under_way.iter().any(|(way, other)| {
                    way.1 == to && matches!(other.stage, Stage::Carrying { to_life, .. } if to_life == hosts[&to].life)
                });
                if !reachable || breaks || busy || hosts[&to].process.is_none() {
                    return Ok(Carried::Broke(0, "no connection".into()));
                }
                return Ok(Self::announced(from, to, file, sending, scheduler, hosts, recorder));
            }
        };
        if !reachable || breaks {
            let step = SnapshotTransferStep::Broke { at, why: "reset".into() };
            hosts.tell_of_transfer(to, from, false, step, scheduler);
            return Ok(Carried::Broke(at, "reset".into()));
        }
        match self.carry_piece(from, to, file, at, scheduler, hosts, recorder) {
            Ok(Some(next)) => {
                sending.stage = Stage::Carrying { at: next, to_life: hosts[&to].life };
                Ok(Carried::On)
            }
            Ok(None) => self.arrived(from, to, file, scheduler, hosts, observer, recorder),
            Err(problem) => Ok(Carried::Broke(at, problem.to_string())),
        }
    }

    /// The receiver says from where on it needs the file.
    fn announced(
        from: NodeId,
        to: NodeId,
        file: &File,
        sending: &mut Sending,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        recorder: &mut Recorder,
    ) -> Carried {
        let host = hosts.host(to);
        let Some(process) = &mut host.process else { return Carried::Broke(0, "no connection".into()) };
        let known = process.partial.take().and_then(|partial| partial.of(file.length, file.mark));
        let partial = match known {
            Some(mut partial) => {
                partial.file_mut().pause();
                partial
            }
            None => match host.disk.snapshots().and_then(Snapshots::begin_receiving) {
                Ok(target) => PartialSnapshot::new(file.length, file.mark, target),
                Err(problem) => return Carried::Broke(0, problem.to_string()),
            },
        };
        let at = partial.at();
        process.partial = Some(partial);
        sending.stage = Stage::Carrying { at, to_life: host.life };
        recorder.coverage().count_if(at > 0, "snapshots resumed");
        let total = file.length;
        let step =
            if at == 0 { SnapshotTransferStep::Began { total } } else { SnapshotTransferStep::Resumed { at, total } };
        hosts.tell_of_transfer(to, from, false, step, scheduler);
        Carried::On
    }

    /// A piece is read, carried, and written down. Gives where the next one begins; `None` if there is none.
    fn carry_piece(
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
        // No checksum but the file's own looks after what is carried here.
        if self.breaking && scheduler.rng().percent(3) {
            let position = scheduler.rng().position(piece.len());
            piece[position] ^= 1 << scheduler.rng().below(8);
            recorder.coverage().count("pieces of snapshots corrupted");
        }
        let host = hosts.host(to);
        let partial = host.process.as_mut().and_then(|process| process.partial.as_mut());
        let Some(partial) = partial.filter(|partial| partial.at() == at) else {
            return Err(io::Error::other("the receiver is with another snapshot"));
        };
        host.disk.snapshots()?.receive(partial.file_mut(), &piece)?;
        partial.received(piece.len() as u64);
        Ok(Some(partial.at()))
    }

    /// Everything is across: the receiver checks it and keeps it, or not.
    fn arrived(
        &mut self,
        from: NodeId,
        to: NodeId,
        file: &File,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        observer: &mut Observer,
        recorder: &mut Recorder,
    ) -> Result<Carried, Violation> {
        let host = hosts.host(to);
        let partial = host.process.as_mut().and_then(|process| process.partial.take());
        let Some(partial) = partial else { return Ok(Carried::Broke(file.length, "not kept".into())) };
        let length = partial.length();
        let kept = host.disk.snapshots().and_then(|own| own.finish_receiving(partial.into_file(), length));
        let (meta, state) = match kept {
            Ok(kept) => kept,
            Err(problem) => {
                recorder.coverage().count("snapshots refused when they were across");
                let why = problem.to_string();
                hosts.tell_of_transfer(to, from, false, SnapshotTransferStep::Failed { why: why.clone() }, scheduler);
                return Ok(Carried::Broke(file.length, why));
            }
        };
        recorder.coverage().count("snapshots received");
        hosts.host(to).unsaved = false;
        let last = meta.last;
        recorder.note_of(to, || format!("received the snapshot of entry {last} from {from}"));
        observer.received(to, last, state.hash())?;
        hosts.tell_of_transfer(to, from, false, SnapshotTransferStep::Done, scheduler);
        hosts.host(to).post(Event::SnapshotReceived { meta, state: Box::new(state) });
        hosts.wake(to, scheduler);
        // The word that it was kept may be lost: then it is sent again.
        if self.breaking && scheduler.rng().percent(10) {
            return Ok(Carried::Broke(file.length, "reset".into()));
        }
        Ok(Carried::Across)
    }

    /// The connections that snapshots travel on break again and again, for a while.
    pub(super) fn break_transfers(&mut self, scheduler: &mut Scheduler) {
        self.breaking = true;
        let span = scheduler.fault_duration() + 5 * SECOND;
        scheduler.until(span, FaultUndo::Transfers);
    }

    /// Ends the fault of `break_transfers`.
    pub(super) fn stop_breaking(&mut self) {
        self.breaking = false;
    }
}
