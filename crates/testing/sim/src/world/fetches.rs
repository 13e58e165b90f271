//! Reads of evicted entries, by the member's own code. Time passes before a read and before its result arrives. So both race with
//! cuts, purges and elections. By chance alone hardly any read would lose that race, so in some worlds reads hang.

use node::{Batch, Event, Limits, NodeId};
use raft::{Entries, Fetch, Index, Raft, Reader};

use super::{Action, World};
use crate::clock::{MICROSECOND, MILLISECOND};
use crate::invariants::{Verdict, corruption};

/// A read that is under way.
#[derive(Debug)]
pub(super) struct Read {
    fetch: Fetch,
    /// It waits for seconds, or until its entries are gone.
    hangs: bool,
    /// Its result, if it hangs after the disk has answered.
    early: Option<Entries<Batch>>,
}

impl World {
    pub(super) fn begin_fetch(&mut self, id: NodeId, fetch: Fetch) {
        let wait = self.read_time(id);
        let life = self.host(id).life;
        let may_hang = self.hanging_reads && self.epoch == 0;
        let host = self.host(id);
        let hangs = may_hang && host.chance.percent(20);
        let early = if hangs && host.chance.percent(50) { host.disk.fetch(&fetch).ok() } else { None };
        if hangs && host.chance.percent(50) {
            self.after(wait, Action::Decided { id, life, event: Box::new(Event::Resign) });
        }
        self.after(wait, Action::Fetch { id, life, read: Box::new(Read { fetch, hangs, early }) });
    }

    pub(super) fn fetch(&mut self, id: NodeId, life: u64, read: Box<Read>) -> Verdict {
        let host = self.hosts.get_mut(&id).expect("every member has a host");
        let Some(process) = host.process.as_mut().filter(|_| host.life == life) else { return Ok(()) };
        let fetch = read.fetch;
        if read.hangs && self.epoch == 0 && process.member.raft().is_current(&fetch) && !host.chance.percent(2) {
            self.after(100 * MILLISECOND, Action::Fetch { id, life, read });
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
        self.coverage.count(match fetch.reader {
            Reader::Apply => "reads of the log to apply",
            Reader::Peer(_) => "reads of the log for peers",
            Reader::Driver | Reader::Repair(_) | Reader::SetAside(_) => "reads of the log for repairs",
        });
        self.coverage.count_if(is_current && entries.is_err(), "reads of the log that met damage");
        self.coverage.count_if(!is_current, "reads of the log behind a cut or a purge");
        self.coverage.count_if(is_for_peer && !raft.positions().leads, "reads of the log by a former leader");
        let wait = self.read_time(id);
        self.after(wait, Action::Decided { id, life, event: Box::new(Event::Fetched { fetch, entries }) });
        Ok(())
    }

    /// In nanoseconds. A few reads outlast an election.
    fn read_time(&mut self, id: NodeId) -> u64 {
        let election = self.election_timeout();
        let host = self.host(id);
        let stall = if host.chance.percent(1) { 2 * election } else { host.slow_sync };
        host.chance.magnitude(20 * MICROSECOND, 2 * MILLISECOND) + host.chance.below(stall + 1)
    }
}

/// After a turn, the entries that could leave memory weigh no more than the limit and one entry.
pub(super) fn check_memory(raft: &Raft<Batch>, limits: &Limits) {
    let most = usize::try_from(limits.log_memory_bytes.saturating_mul(8)).unwrap_or(usize::MAX);
    if raft.held_weight() > most {
        let last = if raft.positions().leads { raft.durable_to().min(raft.applied()) } else { raft.durable_to() };
        let evictable = raft.entries_after(Index::ZERO).take_while(|(index, _)| *index <= last);
        let bytes: usize = evictable.skip(1).map(|(_, entry)| entry.weight()).sum();
        assert!(bytes <= most, "{bytes} bytes of durable entries are in memory, the limit is {most}");
    }
}
