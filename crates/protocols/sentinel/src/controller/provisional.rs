//! Provisional failovers: their beginning, the return of the former master, and their end. Sends no command.
//!
//! Sentinel waits `down-after-milliseconds` for a master, and never replaces one that has restarted. A failover that does not wait is
//! provisional: Sentinel would still name the former master, and would erase none of its data. `copying` has the rule for that time.
//!
//! | event | result |
//! |---|---|
//! | The former master follows the master. | The failover is final. |
//! | It stays away for Sentinel's whole wait, beside a master that runs, under one leader. | The failover is final. |
//! | It returns with data of its own. The master has lost its data, or has taken no write. | The former master gets its role back. |
//! | It returns with data of its own in any other case. | It is held until `SENTINEL KEEP`. |

use std::iter::once;
use std::time::Duration;

use super::candidates::{Candidate, History};
use super::lag::{Kept, kept};
use super::{AofSize, Controller, Info, MasterData, Position, Provisional, Reason, Record, Server, Topology};

/// Sentinels fail over up to this time after `down-after-milliseconds`, because of their timers and their election.
const SENTINEL_DELAY: Duration = Duration::from_secs(2);

impl Topology {
    /// Makes the set provisional without a failover, until the servers that need a repoint follow the master.
    pub(super) fn doubt(&mut self, former: &Server, branch: Position, master_data: MasterData) {
        let former = former.address.clone();
        let master_data = master_data.into();
        self.provisional.get_or_insert(Provisional { former, branch, master_data, ..Provisional::default() }).term = 0;
    }

    /// The former master, unless it is the master again or follows it.
    fn awaited_former(&self) -> Option<&Server> {
        self.replica(&self.provisional.as_ref()?.former).filter(|former| former.needs_repoint || former.held.is_some())
    }
}

impl Controller {
    /// Adds the evidence to the row that chooses this target, if Sentinel might not make this failover now.
    pub(super) fn begin_provisional(&self, topology: &mut Topology, reason: Reason, target: &Candidate<'_>) {
        // If Sentinel has found no replica, its next attempt comes only after twice `failover-timeout`.
        let may_be_passed_over =
            target.has_restarted || target.link_down + SENTINEL_DELAY >= self.options().stale_after();
        // The target may be the server whose data `SENTINEL KEEP` has rejected.
        let has_never_copied = target.history != History::Current
            && self.topology().replica(target.address).is_some_and(|replica| replica.needs_repoint);
        let has_no_deadline =
            reason == Reason::Restarted || may_be_passed_over || has_never_copied || self.has_rival(target.info);
        let term = topology.provisional.as_ref().map_or(self.term(), |earlier| earlier.term);
        let term = if has_no_deadline { 0 } else { term };
        if topology.awaited_former().is_some() {
            // Clients may have filled another file up to the same size.
            topology.master.aof_size.take_if(|_| reason == Reason::Restarted);
            return topology.provisional.iter_mut().for_each(|earlier| earlier.term = term);
        }
        let is_decided = self.is_forced() || self.successor() == Some(target.address);
        if topology.provisional.is_none() && (is_decided || !(reason == Reason::Refused || has_no_deadline)) {
            return;
        }
        let branch = target.info.position();
        topology.master.aof_size = self.master_sample().and_then(|sample| aof_size(&sample.info, &branch));
        for replica in &mut topology.replicas {
            replica.aof_size = self.info(replica).and_then(|info| aof_size(info, &branch));
        }
        let former = topology.master.address.clone();
        let master_data = MasterData::Intact.into();
        let ancestors = if target.history == History::Current { topology.ancestors.clone() } else { Vec::new() };
        topology.provisional = Some(Provisional {
            former,
            branch,
            master_data,
            term,
            may_return: reason == Reason::Refused && !self.is_master_overdue(),
            ancestors,
            has_master_restarted: false,
        });
    }

    /// Whether a replica has data of another history. Sentinel compares only the offsets, and might choose that one.
    fn has_rival(&self, target: &Info) -> bool {
        let others = self.topology().replicas.iter().filter_map(|replica| self.info(replica));
        let mut others = others.filter(|other| other.has_keys() && other.replication_id != target.replication_id);
        others.any(|other| !other.ends_within(|id, offset| target.reaches(id, offset)))
    }

    /// Notes the data of another process that is the master in this row.
    pub(super) fn note_master_data(&self, topology: &mut Topology, info: &Info) {
        let Topology { provisional: Some(provisional), master, .. } = topology else { return };
        let Position { replication_id, offset, .. } = &provisional.branch;
        // Each later replication ID of an intact master begins behind the branch.
        let ids = self.topology().ancestors.iter().map(|ancestor| &ancestor.replication_id);
        let mut later_ids = ids.chain([&self.topology().replication_id]).skip_while(|id| *id != replication_id).skip(1);
        let is_heir = provisional.master_data() == MasterData::Intact && later_ids.any(|id| info.reaches(id, 0));
        let is_back = provisional.may_return && provisional.former == master.address;
        let is_restart = master.address == self.topology().master.address;
        // A rewrite may have shrunk the file since the branch.
        let last_size = self.master_sample().filter(|_| is_restart).and_then(|sample| AofSize::of(&sample.info));
        let kept = kept(info, &provisional.branch, last_size.or(master.aof_size));
        // Clients may have filled another file up to the same size.
        if is_restart && (last_size.is_none() || kept != Kept::All) {
            master.aof_size = None;
        }
        let data = match kept {
            _ if is_heir || info.reaches(replication_id, *offset) => MasterData::Intact,
            Kept::Less => MasterData::Lost,
            Kept::All if is_back => MasterData::Intact,
            Kept::All | Kept::Perhaps => MasterData::Unproven,
        };
        provisional.set_master_data(data);
        provisional.has_master_restarted |= is_restart;
        if data != MasterData::Intact || is_restart {
            provisional.term = 0;
        }
    }

    /// Ends the provisional state, or gives the former master its role back.
    pub(super) fn settle_provisional(&mut self) {
        if !self.is_master_polled_since_return() {
            return;
        }
        let Some(provisional) = self.topology().provisional.as_ref().filter(|_| self.is_in_charge()) else { return };
        let Some(master) = self.healthy_master().filter(|_| self.topology().failover.is_none()) else { return };
        let former = self.topology().awaited_former();
        let mut topology = self.topology().clone();
        let mut records = Vec::new();
        let returned = former.and_then(|former| Some((former, self.info(former)?)));
        if let Some((former, info)) = returned
            && let Some(cause) = self.cause_of_return(provisional, former, info, master)
        {
            let action = format!("switched the master from {} back to {}", topology.master.address, former.address);
            records.push(Record::new(action, cause, &self.compare(former, info, master)));
            topology.reinstate(&former.address, Reason::Restarted);
            self.note_master_data(&mut topology, info);
            topology.provisional.iter_mut().for_each(|provisional| provisional.term = 0);
        } else if let Some(cause) = self.cause_of_end(provisional) {
            records.push(Record::routine("made the failover final".to_owned(), cause));
            topology.end_provisional();
        } else if let Some(next) = &mut topology.provisional {
            // Sentinel's replicas copy a master that is back, even for a moment.
            if former.is_some_and(|former| self.observed(&former.address).is_some_and(|seen| seen.info().is_some())) {
                next.term = 0;
            }
            // A held server had its chance above. A later restart of the master must not roll the set back.
            next.may_return &= self.former_silence() < self.options().down_after
                && returned.is_none_or(|(former, _)| former.held.is_none());
        }
        if topology != *self.topology() {
            self.commit(topology, records);
        }
    }

    /// Whether the master's last answer is newer than that of a former master which may get its role back. Asks the master if not.
    fn is_master_polled_since_return(&mut self) -> bool {
        let may_return = self.topology().provisional.as_ref().is_some_and(|provisional| provisional.may_return);
        let former = self.topology().awaited_former().filter(|former| may_return && self.info(former).is_some());
        let Some(asked) = former.and_then(|former| Some(self.observed(&former.address)?.sample.as_ref()?.asked)) else {
            return true;
        };
        self.is_heard(&self.topology().master.address.clone(), asked, Duration::MAX)
    }

    fn cause_of_return(
        &self,
        provisional: &Provisional,
        former: &Server,
        info: &Info,
        master: &Info,
    ) -> Option<&'static str> {
        if info.is_loading || info.write_error.is_some() || self.may_copy(former, info, master) {
            return None;
        }
        let kept = kept(info, &provisional.branch, former.aof_size);
        // A master without replicas forgets its earlier replication ID. It looks blank once its clients have deleted all keys.
        let is_unused = master.is_unchanged && provisional.is_blank(master);
        if is_unused || master.ends_within(|id, offset| info.reaches(id, offset)) {
            Some("the former master has all data of the new one, and more")
        } else if !provisional.may_return || kept == Kept::Less {
            None
        } else if provisional.master_data() == MasterData::Lost {
            Some("the new master lost its data before the former one had copied it")
        } else {
            let is_unwritten = kept == Kept::All && provisional.ends_at_branch(&self.topology().master, master);
            is_unwritten.then_some("the former master returned in time, and the new one has taken no write")
        }
    }

    fn cause_of_end(&self, provisional: &Provisional) -> Option<&'static str> {
        let Topology { master, replicas, .. } = self.topology();
        // Any replica may have the writes of a master that has lost its data or its role.
        let needs_all = provisional.master_data() != MasterData::Intact || provisional.former == master.address;
        let is_awaited = |replica: &Server| {
            let is_needed = needs_all || replica.is_former_master;
            replica.held.is_some() || self.must_hold(replica) || (is_needed && replica.needs_repoint)
        };
        if !replicas.iter().any(is_awaited) {
            Some("no server has data of its own")
        } else {
            let has_lapsed = provisional.term == self.term()
                && self.former_silence() >= self.options().down_after.saturating_add(SENTINEL_DELAY);
            has_lapsed.then_some("the former master stayed away for down-after-milliseconds")
        }
    }

    fn former_silence(&self) -> Duration {
        self.topology().awaited_former().map_or(Duration::ZERO, |former| self.silence(&former.address))
    }

    /// The data of a replica and of the master, in words.
    pub(super) fn compare(&self, replica: &Server, info: &Info, master: &Info) -> String {
        let master_address = &self.topology().master.address;
        format!("{} had {}, and the master {master_address} had {}", replica.address, data(info), data(master))
    }
}

fn aof_size(info: &Info, branch: &Position) -> Option<AofSize> {
    let size = AofSize::of(info)?;
    let received = branch.offset.checked_sub(info.offset).filter(|_| info.replication_id == branch.replication_id);
    Some(AofSize { replicated: received.map_or(0, |bytes| size.polled.saturating_add(bytes)), ..size })
}

/// The keys of a server, and the ends of its histories. Eight digits tell replication IDs apart.
fn data(info: &Info) -> String {
    let ends = once((&info.replication_id, info.offset)).chain([(&info.previous_replication_id, info.previous_offset)]);
    let ends: Vec<String> =
        ends.filter(|(id, _)| !id.is_empty()).map(|(id, offset)| format!("{id:.8} at {offset}")).collect();
    format!("{} keys (replication ID {})", info.keys, ends.join(", before that "))
}
