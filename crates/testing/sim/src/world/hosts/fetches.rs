//! Reads of evicted entries, by the member's own code. Time passes before a read and before its result arrives. So both race with
//! cuts, purges and elections. By chance alone hardly any read would lose that race, so in some worlds reads hang.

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
        let life = self.host(id).life;
        let may_hang = self.hanging_reads && scheduler.epoch() == 0;
        let host = self.host(id);
        let hangs = may_hang && host.chance.percent(20);
        let early = if hangs && host.chance.percent(50) { host.disk.fetch(&fetch).ok() } else { None };
        if hangs && host.chance.percent(50) {
            scheduler.after(wait, Action::Decided { id, life, event: Box::new(Event::Resign) });
        }
        scheduler.after(wait, Action::Fetch { id, life, read: Box::new(Read { fetch, hangs, early }) });
    }

    pub(in crate::world) fn fetch(
        &mut self,
        id: NodeId,
        life: u64,
        read: Box<Read>,
        scheduler: &mut Scheduler,
        recorder: &mut Recorder,
        plan: &Plan,
    ) -> Verdict {
        let host = self.host(id);
        let Some(process) = host.process.as_mut().filter(|_| host.life == life) else { return Ok(()) };
        let fetch = read.fetch;
        if read.hangs && scheduler.epoch() == 0 && process.member.raft().is_current(&fetch) && !host.chance.percent(2) {
            scheduler.after(100 * MILLISECOND, Action::Fetch { id, life, read });
            return Ok(());
        }
        // Simulated logs are short: the member's weight would end few reads.
        let weight = usize::try_from(host.chance.magnitude(64, 1 << 20)).expect("small").min(fetch.weight);
        let entries = read.early.map_or_else(|| host.disk.fetch(&Fetch { weight, ..fetch }), Ok);
        let raft = process.member.raft();
        let is_current = raft.is_current(&fetch);
        let is_for_peer = matches!(fetch.reader, Reader::Peer(_));
        if let Some(why) = entries.as_ref().err().filter(|_| is_current) {
            corruption::whole_disks_raise_no_alarm(id, host.harmed.is_some(), std::slice::from_ref(why))?;
            process.read_failed = true;
        }
        recorder.coverage().count(match fetch.reader {
            Reader::Apply => "reads of the log to apply",
            Reader::Peer(_) => "reads of the log for peers",
            Reader::Driver | Reader::Repair(_) | Reader::SetAside(_) => "reads of the log for repairs",
        });
        recorder.coverage().count_if(is_current && entries.is_err(), "reads of the log that met damage");
        recorder.coverage().count_if(!is_current, "reads of the log behind a cut or a purge");
        recorder.coverage().count_if(is_for_peer && !raft.positions().leads, "reads of the log by a former leader");
        let wait = self.read_time(id, plan);
        scheduler.after(wait, Action::Decided { id, life, event: Box::new(Event::Fetched { fetch, entries }) });
        Ok(())
    }

    /// In nanoseconds. A few reads outlast an election.
    fn read_time(&mut self, id: NodeId, plan: &Plan) -> u64 {
        let election = plan.election_timeout();
        let host = self.host(id);
        let stall = if host.chance.percent(1) { 2 * election } else { host.slow_sync };
        host.chance.magnitude(20 * MICROSECOND, 2 * MILLISECOND) + host.chance.below(stall + 1)
    }
}
