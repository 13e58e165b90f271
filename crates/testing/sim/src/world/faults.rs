//! Fault injection: each kind of fault, from its beginning to its end.

use std::io;

use log::Operation;
use node::Event;

use super::World;
use super::action::{Action, FaultStep, FaultUndo};
use super::hosts::DOWNTIME;
use crate::clock::{MILLISECOND, SECOND, VirtualClock};
use crate::coverage::Situation;
use crate::disk::Death;
use crate::disk::corruption::Folder;
use crate::drill::LeaderFault;
use crate::fault::Fault;
use crate::invariants::leases::{FASTEST_CLOCK, SLOWEST_CLOCK};
use crate::sabotage::Sabotage;

impl World {
    /// Injects a random fault and schedules the next one.
    pub(super) fn fault(&mut self) {
        if self.clients.mode().stopped {
            return;
        }
        let (least, most) = self.plan.fault_gap;
        let wait = self.scheduler.rng().between(least, most);
        self.scheduler.after(wait, Action::Fault);
        let Some(fault) = self.scheduler.rng().pick(&self.plan.faults) else { return };
        let situation = self.situation();
        self.recorder.coverage().fault(fault, situation);
        self.recorder.trace("fault", || fault.name().into());
        match fault {
            Fault::Delay | Fault::Jitter | Fault::SlowLink | Fault::SlowBulk | Fault::SlowControl => {
                self.links.degrade(fault, &mut self.scheduler);
            }
            Fault::Drop | Fault::Double | Fault::Reorder | Fault::Replay => {
                self.links.turn_harsh(fault, &mut self.scheduler);
            }
            Fault::Reset | Fault::HalfOpen | Fault::ResetAll | Fault::Refuse => {
                self.links.break_connections(fault, &mut self.scheduler, &self.hosts, &mut self.recorder);
            }
            Fault::Isolate
            | Fault::IsolateLeader
            | Fault::Split
            | Fault::OneWay
            | Fault::Deaf
            | Fault::Mute
            | Fault::MuteLeader
            | Fault::Partial
            | Fault::Bridge
            | Fault::Blackout => {
                self.links.partition(fault, &mut self.scheduler, &self.hosts, &self.observer, &mut self.recorder);
            }
            Fault::NoEntries => self.links.stall_links(&mut self.scheduler, &self.hosts, &self.observer),
            Fault::Flapping => self.links.flap(&mut self.scheduler),
            Fault::Kill
            | Fault::KillLeader
            | Fault::KillInWrite
            | Fault::KillAll
            | Fault::PowerLoss
            | Fault::PowerLossLeader
            | Fault::PowerLossInWrite
            | Fault::PowerLossAll
            | Fault::CrashLoop
            | Fault::KillInStart
            | Fault::RollingRestart
            | Fault::Stop
            | Fault::LongAbsence => self.end_processes(fault),
            Fault::ShortPause | Fault::LongPause | Fault::PauseLeader | Fault::PauseAll | Fault::Sluggish => {
                self.inject_pause(fault);
            }
            Fault::SlowSync
            | Fault::SlowSyncLeader
            | Fault::StuckSync
            | Fault::WriteError
            | Fault::SyncError
            | Fault::SnapshotError
            | Fault::DiskFull => self.inject_disk_fault(fault),
            Fault::RotInLog
            | Fault::RotInSnapshot
            | Fault::LostWrite
            | Fault::MisdirectedWrite
            | Fault::ReadError
            | Fault::LostSectors => self.corrupt_disk(fault),
            Fault::BrokenTransfers => self.transfers.break_transfers(&mut self.scheduler),
            Fault::Drift | Fault::ClockJump | Fault::WallAhead | Fault::WallBack | Fault::ClockFreeze => {
                self.inject_clock_fault(fault);
            }
            Fault::StepAside => self.step_aside(),
            Fault::Corrupt => self.links.corrupt_next_message(&mut self.scheduler),
            Fault::BitFlip => self.hosts.flip_a_bit(&mut self.scheduler, &self.observer, &mut self.recorder),
            Fault::AddMember
            | Fault::AddLearner
            | Fault::Promote
            | Fault::RemoveMember
            | Fault::RemoveLeader
            | Fault::Replace
            | Fault::TwoOperators
            | Fault::Lead => self.operate(fault),
            Fault::Burst
            | Fault::LargeRequests
            | Fault::Impatience
            | Fault::Silence
            | Fault::SlowWatchers
            | Fault::SlowHubs => self.clients.inject_client_fault(fault, &mut self.scheduler),
        }
    }

    pub(super) fn fault_step(&mut self, fault_step: FaultStep) {
        match fault_step {
            FaultStep::Kill(id) => {
                let away = self.scheduler.rng().between(DOWNTIME.0, DOWNTIME.1);
                self.die(id, Death::Killed, away);
            }
            FaultStep::Block(directions, nanoseconds) => {
                self.links.block_for(directions, nanoseconds, &mut self.scheduler);
            }
            FaultStep::Stop(id) => self.hosts.stop(id, &mut self.scheduler),
        }
    }

    pub(super) fn end_fault(&mut self, undo: FaultUndo) {
        let now = self.scheduler.now();
        match undo {
            FaultUndo::Blocks(directions) => {
                directions.into_iter().for_each(|direction| self.links.unblock(direction, &mut self.scheduler));
            }
            FaultUndo::Conditions(directions) => self.links.restore_conditions(directions),
            FaultUndo::Sluggish(id) => self.hosts.host(id).sluggish = 0,
            FaultUndo::SlowSync(id) => self.hosts.host(id).slow_sync = 0,
            FaultUndo::DiskFull(id) => self.hosts.free_disk_space(id),
            FaultUndo::DiskCorruption(id) => {
                self.hosts.end_disk_faults(id, &self.scheduler, &self.observer, &mut self.recorder);
            }
            FaultUndo::Transfers => self.transfers.stop_breaking(),
            FaultUndo::StalledLinks => {
                self.links.repair_stalled_links(&mut self.scheduler, &self.hosts, &mut self.recorder);
            }
            FaultUndo::Frozen(id) => self.hosts.host(id).clock.thaw(now),
            FaultUndo::ClientMode => self.clients.reset_mode(),
        }
    }

    /// Ends all faults and the clients' load, and restarts all processes that are down.
    pub(super) fn end_faults(&mut self) {
        self.scheduler.cancel_faults();
        self.transfers.end_faults();
        self.clients.stop_load();
        self.links.repair_all(&mut self.scheduler, &self.hosts, &mut self.recorder);
        let now = self.scheduler.now();
        for id in self.hosts.ids() {
            let host = self.hosts.host(id);
            host.sluggish = 0;
            host.slow_sync = 0;
            host.stuck_sync = 0;
            host.killed_in_start = false;
            // An injected error that has not occurred yet would be one more fault.
            host.disk.fail_nothing();
            host.clock.thaw(now);
            host.clock.set_speed(now, VirtualClock::TRUE_SPEED);
            let paused = host.paused;
            self.hosts.free_disk_space(id);
            if let Some(since) = paused {
                self.hosts.resume(id, since, &mut self.scheduler, &mut self.recorder);
            }
            let incarnation = self.hosts.host(id).incarnation;
            self.scheduler.after(SECOND, Action::Start { id, incarnation });
        }
    }

    fn situation(&self) -> Situation {
        let leaders = self.hosts.ids().into_iter().filter(|&id| self.observer.view(id).leads.is_some()).count();
        match (leaders, self.hosts.leader(&self.observer)) {
            (2.., _) => Situation::Rivals,
            (_, Some(id)) => {
                let view = self.observer.view(id);
                if view.log.last().index > view.commit { Situation::Busy } else { Situation::Idle }
            }
            (_, None) => Situation::NoLeader,
        }
    }

    fn end_processes(&mut self, fault: Fault) {
        let away = self.scheduler.fault_duration().min(DOWNTIME.1);
        match fault {
            Fault::Kill => {
                let id = self.hosts.random_host(&mut self.scheduler);
                self.die(id, Death::Killed, away);
            }
            Fault::KillLeader => {
                let id = self.hosts.leader_or_random_host(&mut self.scheduler, &self.observer);
                self.die(id, Death::Killed, away);
            }
            Fault::KillInWrite => {
                let id = self.hosts.writer_or_random_host(&mut self.scheduler);
                self.die(id, Death::Killed, away);
            }
            Fault::PowerLoss => {
                let id = self.hosts.random_host(&mut self.scheduler);
                self.die(id, Death::PowerLost, away);
            }
            Fault::PowerLossLeader => {
                let id = self.hosts.leader_or_random_host(&mut self.scheduler, &self.observer);
                self.die(id, Death::PowerLost, away);
            }
            Fault::PowerLossInWrite => {
                let id = self.hosts.writer_or_random_host(&mut self.scheduler);
                self.die(id, Death::PowerLost, away);
            }
            Fault::LongAbsence => {
                let id = self.hosts.random_host(&mut self.scheduler);
                self.die(id, Death::Killed, 5 * SECOND + away * 5);
            }
            Fault::KillAll | Fault::PowerLossAll => {
                let death = if fault == Fault::KillAll { Death::Killed } else { Death::PowerLost };
                for id in self.hosts.ids() {
                    let away = self.scheduler.fault_duration().min(DOWNTIME.1);
                    self.die(id, death, away);
                }
            }
            Fault::CrashLoop => {
                let id = self.hosts.random_host(&mut self.scheduler);
                for count in 0..self.scheduler.rng().between(3, 8) {
                    self.scheduler.schedule_fault_step(count * (DOWNTIME.1 + SECOND), FaultStep::Kill(id));
                }
            }
            Fault::KillInStart => {
                let id = self.hosts.random_host(&mut self.scheduler);
                self.hosts.host(id).killed_in_start = true;
                self.die(id, Death::Killed, away);
            }
            Fault::RollingRestart => {
                for (count, id) in (0..).zip(self.hosts.ids()) {
                    self.scheduler.schedule_fault_step(count * (DOWNTIME.1 + 2 * SECOND), FaultStep::Stop(id));
                }
            }
            _ => {
                let id = self.hosts.random_host(&mut self.scheduler);
                self.hosts.stop(id, &mut self.scheduler);
            }
        }
    }

    fn inject_pause(&mut self, fault: Fault) {
        let timeout = self.plan.election_timeout();
        let long = timeout + self.scheduler.fault_duration();
        match fault {
            Fault::ShortPause => {
                let id = self.hosts.random_host(&mut self.scheduler);
                let short = self.scheduler.rng().magnitude(MILLISECOND, timeout);
                self.hosts.pause(id, short, &mut self.scheduler, &mut self.recorder);
            }
            Fault::LongPause => {
                let id = self.hosts.random_host(&mut self.scheduler);
                self.hosts.pause(id, long, &mut self.scheduler, &mut self.recorder);
            }
            Fault::PauseLeader => {
                let id = self.hosts.leader_or_random_host(&mut self.scheduler, &self.observer);
                self.hosts.pause(id, long, &mut self.scheduler, &mut self.recorder);
            }
            Fault::PauseAll => self
                .hosts
                .ids()
                .into_iter()
                .for_each(|id| self.hosts.pause(id, long, &mut self.scheduler, &mut self.recorder)),
            _ => {
                let id = self.hosts.random_host(&mut self.scheduler);
                let span = self.scheduler.fault_duration();
                let late = self.scheduler.rng().magnitude(MILLISECOND, 100 * MILLISECOND);
                self.hosts.host(id).sluggish = late;
                self.scheduler.end_fault_after(span, FaultUndo::Sluggish(id));
            }
        }
    }

    fn inject_disk_fault(&mut self, fault: Fault) {
        let id = if fault == Fault::SlowSyncLeader {
            self.hosts.leader_or_random_host(&mut self.scheduler, &self.observer)
        } else {
            self.hosts.random_host(&mut self.scheduler)
        };
        let span = self.scheduler.fault_duration();
        match fault {
            Fault::SlowSync | Fault::SlowSyncLeader => {
                let slow = self.scheduler.rng().magnitude(5 * MILLISECOND, SECOND);
                self.hosts.host(id).slow_sync = slow;
                self.scheduler.end_fault_after(span, FaultUndo::SlowSync(id));
            }
            Fault::StuckSync => {
                let timeout = self.plan.election_timeout();
                let stuck = self.scheduler.rng().between(timeout, 8 * SECOND);
                self.hosts.host(id).stuck_sync = stuck;
            }
            // A start that fails on such an error is only retried, which tests nothing.
            Fault::WriteError | Fault::SyncError | Fault::SnapshotError if self.hosts[&id].process.is_none() => {}
            Fault::WriteError => self.hosts.host(id).disk.fail_next(Operation::Write, io::ErrorKind::Other),
            Fault::SyncError => self.hosts.host(id).disk.fail_next(Operation::Sync, io::ErrorKind::Other),
            Fault::SnapshotError => {
                let operations = [Operation::Create, Operation::Write, Operation::Sync, Operation::Rename];
                let operation = self.scheduler.rng().pick(&operations).expect("the list is not empty");
                self.hosts.host(id).disk.fail_next_of_snapshot(operation, io::ErrorKind::Other);
            }
            _ => {
                let room = self.scheduler.rng().below(4096);
                let disk = &mut self.hosts.host(id).disk;
                disk.set_room(Some(room));
                self.hosts.host(id).disk_full = true;
                self.scheduler.end_fault_after(span, FaultUndo::DiskFull(id));
            }
        }
    }

    fn inject_clock_fault(&mut self, fault: Fault) {
        let now = self.scheduler.now();
        let id = self.hosts.random_host(&mut self.scheduler);
        let racing = self.plan.sabotage == Some(Sabotage::RacingClocks);
        let shift = i64::try_from(self.scheduler.rng().magnitude(1, 3_600_000)).expect("an hour of milliseconds");
        match fault {
            Fault::Drift => {
                let speed = self.scheduler.rng().between(SLOWEST_CLOCK, FASTEST_CLOCK);
                self.hosts.host(id).clock.set_speed(now, if racing { 3 * speed } else { speed });
            }
            Fault::ClockJump => {
                let ahead = self.scheduler.rng().magnitude(MILLISECOND, 60 * SECOND);
                self.hosts.host(id).clock.jump(now, ahead);
                self.clients.record_clock_jump(now);
            }
            Fault::WallAhead => self.hosts.host(id).clock.shift_wall(shift),
            Fault::WallBack => self.hosts.host(id).clock.shift_wall(-shift),
            _ => {
                let span = self.scheduler.fault_duration();
                self.hosts.host(id).clock.freeze(now);
                self.scheduler.end_fault_after(span, FaultUndo::Frozen(id));
            }
        }
    }

    /// Injects the single fault of a drill.
    pub(super) fn inject_leader_fault(&mut self, fault: LeaderFault) {
        let Some(leader) = self.hosts.leader(&self.observer) else { return };
        self.recorder.coverage().count("leader faults of drills");
        self.recorder.trace("drill", || format!("{leader}: {fault:?}"));
        match fault {
            LeaderFault::Killed => self.die(leader, Death::Killed, SECOND),
            LeaderFault::Unpowered => self.die(leader, Death::PowerLost, SECOND),
            LeaderFault::Paused => self.hosts.pause(leader, SECOND, &mut self.scheduler, &mut self.recorder),
            LeaderFault::StepsAside => self.step_aside(),
            LeaderFault::Deposed => {
                let directions = self
                    .links
                    .network()
                    .directions()
                    .into_iter()
                    .filter(|direction| direction.0 == leader || direction.1 == leader);
                self.links.block_for(directions.collect(), SECOND, &mut self.scheduler);
            }
        }
    }

    pub(super) fn step_aside(&mut self) {
        let id = self.hosts.leader_or_random_host(&mut self.scheduler, &self.observer);
        if self.hosts.host(id).post(Event::Resign) {
            self.hosts.wake(id, &mut self.scheduler);
        }
    }

    /// Corrupts the disk of a random member, if the ensemble can survive that.
    fn corrupt_disk(&mut self, fault: Fault) {
        let id = self.hosts.random_host(&mut self.scheduler);
        if !self.hosts.may_be_corrupted(id, &self.observer) {
            return;
        }
        // Kill the process so that its next start meets the error instead of the scrub. A later kill would clear the
        // error.
        if fault == Fault::ReadError && self.hosts.host(id).rng.percent(70) {
            self.die(id, Death::Killed, SECOND);
        }
        let now = self.scheduler.now();
        let host = self.hosts.host(id);
        let folder = match fault {
            Fault::RotInLog => Folder::Log,
            Fault::RotInSnapshot => Folder::Snapshots,
            _ if host.rng.percent(60) => Folder::Log,
            _ => Folder::Snapshots,
        };
        let disk = &mut host.disk;
        let rng = &mut host.rng;
        let done = match fault {
            Fault::RotInLog | Fault::RotInSnapshot => disk.rot(folder, rng),
            Fault::LostWrite => disk.misdirect_next(folder, false, rng),
            Fault::MisdirectedWrite => disk.misdirect_next(folder, true, rng),
            Fault::ReadError => {
                disk.fail_next_read(folder);
                Some(format!("the next read of {folder:?} fails"))
            }
            _ => disk.lose_sectors(folder, rng),
        };
        let Some(done) = done else { return };
        host.corrupted = Some(now);
        host.read_fails = fault == Fault::ReadError;
        let has_unreadable_file = fault == Fault::LostSectors && host.disk.has_unreadable_file();
        self.recorder.coverage().count("disks corrupted");
        self.recorder.trace_member(id, || format!("its disk is corrupted: {done}"));
        if has_unreadable_file {
            // Force a restart, to test recovery with an unreadable file.
            self.die(id, Death::Killed, SECOND);
        }
        if matches!(fault, Fault::LostWrite | Fault::MisdirectedWrite | Fault::ReadError | Fault::LostSectors) {
            let span = self.scheduler.fault_duration() + 5 * SECOND;
            self.scheduler.end_fault_after(span, FaultUndo::DiskCorruption(id));
        }
    }
}
