//! One member on a small disk, whose clients overwrite their data faster than it writes snapshots.
//!
//! The disk has three times the data and [`FIXED_SEGMENTS`]. Two rules must hold:
//!
//! 1. Without a fault, no write fails: the leader holds writes back while it saves.
//! 2. The disk is never full for good, even if snapshots have failed for a while, or the member was killed.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;

use node::{
    DiskShortage, Event, Limits, Member, MemberAddress, NodeId, Now, Options, Protocol, RequestTag, StreamId, Timing,
};

use crate::clock::MILLISECOND;
use crate::disk::{Death, Disk, Written};
use crate::registers::{Action, Register, Registers, Request};
use crate::rng::Rng;

/// The size of the disk beside its data and its reserve, in segments.
const FIXED_SEGMENTS: u64 = 5;
const VALUE_BYTES: u32 = 4_000;
/// How often the clients overwrite all their data.
const ROUNDS: u64 = 12;
/// The step of the clock. All times are in milliseconds.
const STEP: u64 = 10;
/// The interval at which a member measures its disk.
const MEASURE_EVERY: u64 = 500;
/// The time in which a member must recover after its load and its faults.
const RECOVERY: u64 = 20_000;

/// A result whose error describes the broken rule.
type Verdict<T = ()> = Result<T, String>;

/// The counts of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Outcome {
    /// The acknowledged writes.
    pub written: u64,
    /// The writes that failed.
    pub failed: u64,
    /// How often the disk counted as full.
    pub shortages: u64,
}

struct Machine {
    options: Options,
    disk: Disk,
    disk_bytes: u64,
    member: Member,
    inbox: Vec<Event>,
    rng: Rng,
    now: u64,
    /// The end of the snapshot in progress.
    saved_at: Option<u64>,
    /// Snapshots fail, although the disk may have room.
    fails_snapshots: bool,
    shortage: Option<DiskShortage>,
    registers: u64,
    sent: u64,
    in_flight: u64,
    outcome: Outcome,
}

/// Runs a seed. Odd seeds have faults.
///
/// # Errors
/// The broken rule.
pub fn run(seed: u64) -> Verdict<Outcome> {
    let has_faults = seed % 2 == 1;
    let mut machine = Machine::new(Rng::new(seed))?;
    let registers = machine.registers;
    // Up to an eighth of a segment is in flight. With the default segments, that is 8 MiB.
    let window = machine.rng.between(1, 3);
    machine.write(registers, 1)?;
    machine.pass(2 * MEASURE_EVERY)?;

    for round in 0..ROUNDS {
        // Without its snapshots, the log of these rounds would fill the disk.
        machine.fails_snapshots = has_faults && (3..7).contains(&round);
        machine.write(registers, window)?;
        if has_faults && machine.rng.percent(15) {
            machine.restart()?;
        }
    }
    let failed = machine.outcome.failed;
    if failed > 0 && !has_faults {
        return Err(format!("{failed} writes failed without a fault"));
    }

    machine.pass(RECOVERY)?;
    let failed = machine.outcome.failed;
    machine.write(registers, 1)?;
    machine.pass(RECOVERY)?;
    if machine.outcome.failed > failed || machine.shortage.is_some() {
        return Err(format!("the disk is full for good: {:?}", machine.disk.share(machine.disk_bytes)));
    }
    Ok(machine.outcome)
}

fn protocols() -> Vec<Arc<dyn Protocol>> {
    vec![Arc::new(Registers)]
}

fn clock(now: u64) -> Now {
    Now { nanoseconds: now * MILLISECOND, unix_milliseconds: now, microseconds: 0 }
}

fn start(disk: &mut Disk, options: &Options, now: u64, rng: &mut Rng) -> Verdict<Member> {
    let found = disk.recover(options, &protocols(), 1)?;
    Ok(Member::restore(options.of_member(false), protocols(), found.restored, found.state, clock(now), rng.next()))
}

impl Machine {
    fn new(mut rng: Rng) -> Verdict<Machine> {
        let limits = Limits { entry_bytes: 4 << 10, change_bytes: 8 << 10, ..Limits::default() };
        let segment_bytes = limits.segment_bytes_min();
        let reserve = rng.between(1, 2);
        let limits = Limits {
            segment_bytes,
            reserve_segments: usize::try_from(reserve).expect("a few"),
            // The defaults have the same proportions.
            snapshot_log_bytes: 4 * segment_bytes,
            snapshots_follow_state: true,
            ..limits
        };
        let id = NodeId(1);
        let own = MemberAddress { id, name: "m1".into(), peer: "m1:7271".into(), client: BTreeMap::new(), priority: 0 };
        let options = Options {
            ensemble: "simulated".into(),
            id,
            members: vec![own],
            join: false,
            listen_peer: None,
            encryption: None,
            data: PathBuf::new(),
            timing: Timing::default(),
            limits,
        };

        let registers = rng.magnitude(10, 400);
        let mut disk = Disk::new(segment_bytes, None);
        Ok(Machine {
            member: start(&mut disk, &options, 0, &mut rng)?,
            options,
            disk,
            disk_bytes: 3 * registers * u64::from(VALUE_BYTES) + (reserve + FIXED_SEGMENTS) * segment_bytes,
            inbox: Vec::new(),
            rng,
            now: 0,
            saved_at: None,
            fails_snapshots: false,
            shortage: None,
            registers,
            sent: 0,
            in_flight: 0,
            outcome: Outcome::default(),
        })
    }

    fn restart(&mut self) -> Verdict {
        self.disk.die(Death::Killed, &mut self.rng);
        self.disk.share(self.disk_bytes).map_err(|error| error.to_string())?;
        self.member = start(&mut self.disk, &self.options, self.now, &mut self.rng)?;
        self.inbox = vec![Event::DiskMeasured(self.disk.share(self.disk_bytes).map_err(|error| error.to_string())?)];
        self.saved_at = None;
        self.shortage = None;
        self.in_flight = 0;
        Ok(())
    }

    /// Overwrites the next `count` registers, with up to `window` writes in flight.
    fn write(&mut self, count: u64, window: u64) -> Verdict {
        let end = self.sent + count;
        while self.sent < end {
            while self.sent < end && self.in_flight < window {
                self.sent += 1;
                self.in_flight += 1;
                let register = Register::try_from(self.sent % self.registers).expect("a few hundred registers");
                let action = Action::Put { register, value: self.sent, lease: 0, padding: VALUE_BYTES };
                let request = Request { id: self.sent, client: 0, action }.encode();
                let tag = RequestTag(self.sent);
                self.inbox.push(Event::Submit {
                    tag,
                    protocol: Registers::ID,
                    client: 0,
                    stream: StreamId::NONE,
                    request,
                });
            }
            self.pass(STEP)?;
        }
        Ok(())
    }

    fn pass(&mut self, time: u64) -> Verdict {
        for _ in 0..time / STEP {
            self.now += STEP;
            self.inbox.push(Event::Tick);
            self.finish_snapshot()?;
            while !self.inbox.is_empty() {
                self.turn()?;
            }
        }
        Ok(())
    }

    /// Measures the disk when that is due, and ends the snapshot in progress. That takes its room only now, which is the
    /// worst case.
    fn finish_snapshot(&mut self) -> Verdict {
        let usage = self.disk.share(self.disk_bytes).map_err(|error| error.to_string())?;
        self.inbox.extend(self.now.is_multiple_of(MEASURE_EVERY).then_some(Event::DiskMeasured(usage)));

        if self.saved_at.take_if(|at| *at <= self.now).is_some() {
            let saved = if self.fails_snapshots { self.disk.abandon_snapshot() } else { self.disk.finish_snapshot() };
            self.inbox
                .push(saved.map_or_else(|why| Event::SnapshotFailed { why }, |meta| Event::SnapshotWritten { meta }));
            self.disk.share(self.disk_bytes).map_err(|error| error.to_string())?;
        }
        Ok(())
    }

    /// Runs a turn of the member, and does its work on the disk.
    fn turn(&mut self) -> Verdict {
        let now = clock(self.now);
        self.inbox.drain(..).for_each(|event| self.member.step(now, event));
        let effects = self.member.drain(now);
        effects.fatal.map_or(Ok(()), Err)?;

        for (_, answer) in effects.answers {
            self.in_flight -= 1;
            self.outcome.written += u64::from(answer.is_ok());
            self.outcome.failed += u64::from(answer.is_err());
        }
        let fetched = effects.fetch.into_iter().map(|fetch| Event::Fetched { fetch, entries: self.disk.fetch(&fetch) });
        self.inbox.extend(fetched);
        if let Some(request) = effects.save_snapshot {
            self.disk.begin_snapshot(request);
            self.saved_at = Some(self.now + self.rng.magnitude(STEP, 3_000));
        }

        effects.log_files_bytes.into_iter().for_each(|bytes| self.disk.log_index().limit_files(bytes));
        effects.write.into_iter().for_each(|write| self.disk.submit(write));
        if self.shortage.is_some() {
            self.disk.retry_full_disk()?;
        }
        if self.disk.begin().0 || self.disk.is_busy() {
            match self.disk.finish() {
                Written::Durable(ticket, _, None) => self.inbox.push(Event::Written(ticket)),
                Written::Durable(.., Some(error)) | Written::Failed(error) => return Err(error),
                Written::Waits => {}
            }
        }

        let shortage = self.disk.shortage();
        if shortage != self.shortage {
            self.outcome.shortages += u64::from(self.shortage.is_none());
            self.shortage.clone_from(&shortage);
            self.inbox.push(Event::DiskShort(shortage));
        }
        Ok(())
    }
}
