//! Reads of log entries that were evicted from memory. Time passes before a read and before its result arrives, so both
//! race with truncations, purges and elections. Few reads would lose that race by chance, so some seeds make reads
//! hang.

use node::{Event, NodeId};
use raft::{Fetch, Reader};

use super::Hosts;
use crate::clock::{MICROSECOND, MILLISECOND};
use crate::invariants::{Verdict, corruption};
use crate::plan::Plan;
use crate::world::action::{Action, Read};
use crate::world::recorder::Recorder;
use crate::world::scheduler::Scheduler;

impl Hosts {
    pub(in crate::world) fn begin_fetch(&mut self, id: NodeId, fetch: Fetch, scheduler: &mut Scheduler, plan: &Plan) {
        let wait = self.read_time(id, plan);
        let incarnation = self.host(id).incarnation;
        let may_hang = self.hanging_reads && scheduler.epoch() == 0;
        let host = self.host(id);
        let hangs = may_hang && host.rng.percent(20);
        let early = if hangs && host.rng.percent(50) { host.disk.fetch(&fetch).ok() } else { None };
        if hangs && host.rng.percent(50) {
            scheduler.after(wait, Action::Decided { id, incarnation, event: Box::new(Event::Resign) });
        }
        scheduler.after(wait, Action::Fetch { id, incarnation, read: Box::new(Read { fetch, hangs, early }) });
    }

    pub(in crate::world) fn fetch(
        &mut self,
        id: NodeId,
        incarnation: u64,
        read: Box<Read>,
        scheduler: &mut Scheduler,
        recorder: &mut Recorder,
        plan: &Plan,
    ) -> Verdict {
        let host = self.host(id);
        let Some(process) = host.process.as_mut().filter(|_| host.incarnation == incarnation) else { return Ok(()) };
        let fetch = read.fetch;
        if read.hangs && scheduler.epoch() == 0 && process.member.raft().is_current(&fetch) && !host.rng.percent(2) {
            scheduler.after(100 * MILLISECOND, Action::Fetch { id, incarnation, read });
            return Ok(());
        }
        // Simulated logs are short, so few reads would reach the member's own size limit.
        let weight = usize::try_from(host.rng.magnitude(64, 1 << 20)).expect("small").min(fetch.weight);
        let entries = read.early.map_or_else(|| host.disk.fetch(&Fetch { weight, ..fetch }), Ok);
        let raft = process.member.raft();
        let is_current = raft.is_current(&fetch);
        let is_for_peer = matches!(fetch.reader, Reader::Peer(_));
        let damage = entries.as_ref().err().filter(|_| raft.must_be_readable(&fetch));
        if let Some(error) = damage {
            corruption::intact_disks_report_no_damage(id, host.corrupted.is_some(), std::slice::from_ref(error))?;
            process.read_failed = true;
        }
        recorder.coverage().count(match fetch.reader {
            Reader::Apply => "reads of the log to apply",
            Reader::Peer(_) => "reads of the log for peers",
            Reader::Driver | Reader::Repair(_) | Reader::SetAside(_) => "reads of the log for repairs",
        });
        recorder.coverage().count_if(damage.is_some(), "reads of the log that met damage");
        recorder.coverage().count_if(!is_current, "reads of truncated or purged entries");
        recorder.coverage().count_if(is_for_peer && !raft.positions().leads, "reads of the log by a former leader");
        let wait = self.read_time(id, plan);
        scheduler.after(wait, Action::Decided { id, incarnation, event: Box::new(Event::Fetched { fetch, entries }) });
        Ok(())
    }

    /// Draws the duration of a read, in nanoseconds. A few reads outlast an election.
    fn read_time(&mut self, id: NodeId, plan: &Plan) -> u64 {
        let election = plan.election_timeout();
        let host = self.host(id);
        let stall = if host.rng.percent(1) { 2 * election } else { host.slow_sync };
        host.rng.magnitude(20 * MICROSECOND, 2 * MILLISECOND) + host.rng.below(stall + 1)
    }
}
