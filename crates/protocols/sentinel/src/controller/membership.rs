//! Membership: which processes belong to the set, and their flags in the row. Sends no command and changes no master.
//!
//! `SLAVEOF` deletes the data of a server. An address can pass to another server, so a new process must show that it belongs to the set.

use std::collections::BTreeSet;
use std::iter::once;
use std::time::Duration;

use super::observed::{Done, Observed};
use super::restarts::erased;
use super::{Address, Command, Controller, Info, Mode, Reason, Record, Server, Topology};

/// A new process without a sign of its set waits this long, as in Sentinel. Meanwhile another set may claim it.
const CLAIM_WAIT: Duration = Duration::from_secs(8);
/// The address of a stranger leaves the set after this time. Until then, the process may still turn out to belong to it.
const STRANGER_FOR: Duration = Duration::from_secs(60);

/// The set of a new process at a replica's address.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Owner {
    ThisSet,
    Unknown,
    Other,
}

/// The next row, and the records of its differences.
struct Draft {
    topology: Topology,
    records: Vec<Record>,
}

impl Controller {
    /// Addresses outside the row that are polled, since they may join it.
    pub(super) fn newcomers(&self) -> BTreeSet<Address> {
        let listed = self.listed_replicas().filter(|(address, _)| !self.topology().contains(address));
        let addresses = listed.map(|(address, _)| address).take(self.options().replicas_max);
        addresses.chain(self.announced_newcomer()).filter(|address| address.port != 0).cloned().collect()
    }

    /// Whether the master has more replicas than the row may hold.
    pub(crate) fn has_unmonitored_replica(&self) -> bool {
        self.listed_replicas().count() > self.options().replicas_max
    }

    /// The replicas in the master's last answer, and whether each is online. The list still counts after the master's death.
    pub(super) fn listed_replicas(&self) -> impl Iterator<Item = (&Address, bool)> {
        let master = &self.topology().master;
        let info = self.observed(&master.address).and_then(|observed| observed.sample.as_ref()).map(|last| &last.info);
        let info = info.filter(|info| info.run_id == master.run_id && info.is_master());
        info.into_iter().flat_map(|info| &info.replicas).map(|listed| (&listed.address, listed.is_online))
    }

    /// Commits the observations that differ from the row.
    pub(super) fn update_servers(&mut self) {
        self.note_links();
        let fault = self.health().fault().map(|fault| fault.since);
        let is_confirmed = fault.is_some_and(|since| self.are_replicas_heard(since, self.options().answer_wait()));

        let mut draft = Draft { topology: self.topology().clone(), records: Vec::new() };
        self.update_master(is_confirmed, &mut draft);
        draft.topology.replicas.clear();
        for replica in &self.topology().replicas {
            let updated = self.updated_replica(replica, &mut draft);
            draft.topology.replicas.extend(updated);
        }
        for address in self.newcomers() {
            self.admit(address, &mut draft);
        }

        // The flag is committed before the first command, and ends after the last server has dropped the setting.
        let is_lifted = |server| self.info(server).is_some_and(|info| !info.is_fenced);
        draft.topology.has_fence =
            self.options().fence || (self.topology().has_fence && !self.topology().servers().all(is_lifted));

        self.note_outside_replicas(&mut draft.topology);
        self.note_rewrites(&mut draft);
        self.note_ips(&mut draft.topology);
        if draft.topology.held().next().is_none() {
            draft.topology.provisional = None;
        }

        if draft.topology != *self.topology() {
            self.commit(draft.topology, draft.records);
        }
    }

    /// Remembers the listed replicas that have had their chance to join. The oldest make room.
    fn note_outside_replicas(&self, topology: &mut Topology) {
        let was_tried = |observed: &Observed| {
            observed.connection.is_none() && observed.silence(self.now()) >= self.options().answer_wait()
                || observed.denial.is_some()
        };
        let listed = self.newcomers();
        let mut outside = topology.outside_replicas.clone();
        let new = listed.iter().filter(|address| !topology.outside_replicas.contains(address));
        outside.extend(new.filter(|address| self.observed(address).is_some_and(was_tried)).cloned());
        outside.retain(|address| !topology.contains(address));
        while outside.len() > self.options().replicas_max {
            outside.remove(outside.iter().position(|address| !listed.contains(address)).unwrap_or(outside.len() - 1));
        }
        topology.outside_replicas = outside;
    }

    fn note_rewrites(&self, Draft { topology, records }: &mut Draft) {
        for server in once(&mut topology.master).chain(&mut topology.replicas) {
            let Some(result) = self.observed(&server.address).and_then(|observed| observed.rewrite.as_ref()) else {
                continue;
            };
            if let (Err(error), false) = (result, server.has_unsaved_role) {
                let action = format!("could not save the role of {}", server.address);
                records.push(Record::routine(action, &format!("CONFIG REWRITE fails: {error}")));
            }
            server.has_unsaved_role = result.is_err();
        }
    }

    fn note_ips(&self, topology: &mut Topology) {
        for server in once(&mut topology.master).chain(&mut topology.replicas) {
            if let Some(ip) = self.info(server).and_then(|info| info.ip) {
                server.last_ip = ip.to_string();
            }
        }
    }

    /// A server that stays a second master, because it rejects `SLAVEOF`.
    pub(crate) fn second_master(&self) -> Option<&Address> {
        let is_rejected =
            |done: &Done| matches!(done.command, Command::Hold | Command::Repoint(_)) && done.error.is_some();
        let is_second = |replica: &&Server| {
            let done = self.observed(&replica.address).and_then(|observed| observed.done.as_ref());
            self.info(replica).is_some_and(Info::is_master) && done.is_some_and(is_rejected)
        };
        self.topology().replicas.iter().find(is_second).map(|replica| &replica.address)
    }

    fn update_master(&self, is_confirmed: bool, Draft { topology, records }: &mut Draft) {
        let Some(observed) = self.observed(&self.topology().master.address) else { return };
        if let Some(info) = observed.info() {
            let may_change = topology.master.run_id.is_empty() || topology.mode() == Mode::Following;
            if may_change && !observed.is_foreign() {
                topology.master.run_id.clone_from(&info.run_id);
            }
            let is_master = info.run_id == topology.master.run_id && info.is_master();
            if is_master && !info.is_loading && !topology.is_changing_roles() {
                topology.note_replication_id(&info.replication_id);
            }
        }

        let master = &mut topology.master;
        let has_answered = observed.info().is_some_and(|info| info.write_error.is_none()) || observed.denial.is_some();
        let is_alive = observed.silent_since.map_or(has_answered, |since| self.health().progress_at() > Some(since));
        // A restarted master serves until a replica replaces it, unless it is a stranger or loads its data.
        let is_loading = observed.info().is_some_and(|info| info.is_loading);
        let is_outage = |reason| reason != Reason::Restarted || observed.is_foreign() || is_loading;
        let is_undecided = self.loading_rival().is_some() && !self.topology().is_changing_roles();
        match self.health().fault() {
            Some(fault) if is_confirmed && !master.is_down && is_outage(fault.reason) => {
                master.is_down = true;
                let action = format!("marked the master {} as down", master.address);
                records.push(Record::new(action, fault.reason.cause(), &fault.evidence));
            }
            Some(fault) if master.is_down && is_alive && !is_outage(fault.reason) && is_undecided => {
                master.is_down = false;
                let action = format!("marked the master {} as up", master.address);
                records.push(Record::new(action, "it has loaded its data, and serves while a replica loads", ""));
            }
            None if master.is_down && is_alive => {
                master.is_down = false;
                records.push(Record::new(format!("marked the master {} as up", master.address), "it runs again", ""));
            }
            _ => {}
        }
    }

    /// The replica's next entry, or `None` if it leaves the set.
    fn updated_replica(&self, replica: &Server, draft: &mut Draft) -> Option<Server> {
        let address = &replica.address;
        let mut next = replica.clone();
        let Some(observed) = self.observed(address) else { return Some(next) };
        let silence = observed.silence(self.now());
        let mut note = |verb: &str, cause: &str| {
            draft.records.push(Record::routine(format!("{verb} the replica {address}"), cause));
        };
        if observed.death().is_some() || silence >= self.options().down_after {
            if silence >= self.options().forget_after && replica.held.is_none() && self.healthy_master().is_some() {
                note("forgot", &format!("it did not answer for {} seconds", silence.as_secs()));
                return None;
            }
            next.is_down = true;
        } else if let Some(info) = observed.info().filter(|info| info.run_id != replica.run_id) {
            if self.topology().servers().chain(draft.topology.servers()).any(|other| other.run_id == info.run_id) {
                note("forgot", "the set has its process under another address");
                return None;
            }
            let owner = self.owner(replica, observed, info);
            let age = self.now().saturating_sub(observed.process_since);
            if observed.is_foreign() || (owner == Owner::Other && age >= STRANGER_FOR) {
                note("forgot", "a server of another set has its address");
                return None;
            }
            if owner == Owner::ThisSet || (owner == Owner::Unknown && age >= CLAIM_WAIT) {
                next.run_id.clone_from(&info.run_id);
                next.was_master = false;
                next.is_down = false;
            } else {
                next.is_down = true;
            }
        } else if let Some(info) = observed.info() {
            let is_lasting = replica.is_down || observed.lasting_write_error(self.options().down_after).is_some();
            next.is_down = info.write_error.is_some() && is_lasting;
        }
        if next.is_down != replica.is_down {
            let cause = match observed.info() {
                Some(info) => info.write_error.as_deref().unwrap_or("another process has its address"),
                None => "it does not answer",
            };
            if next.is_down { note("lost", cause) } else { note("regained", "it answers again") }
        }

        if replica.held.is_some() && self.is_released(replica) {
            next.held = None;
            next.needs_repoint = true;
            draft.records.push(Record::new(format!("ended the hold of {address}"), "it was given a master", ""));
        }
        self.update_flags(&mut next, observed);
        if replica.needs_repoint && !next.needs_repoint {
            draft.records.extend(self.record_of_copy(address, observed));
        }
        Some(next)
    }

    fn record_of_copy(&self, address: &Address, observed: &Observed) -> Option<Record> {
        let evidence = erased(observed.before_link.as_ref()?, self.healthy_master()?)?;
        let action =
            format!("replaced the data of {address} by those of the master {}", self.topology().master.address);
        Some(Record::new(action, "each server copies the master", &evidence))
    }

    fn update_flags(&self, replica: &mut Server, observed: &Observed) {
        let info = self.recent_info(replica, self.options().answer_wait());
        let upstream = info.and_then(|info| info.upstream.as_ref());
        if let Some(upstream) = upstream {
            replica.priority = Some(upstream.priority);
            replica.is_hidden = upstream.is_hidden;
        }

        if self.has_linked_unseen(replica) {
            replica.is_stale = false;
            replica.has_missed_restart = false;
        }
        replica.has_missed_restart |= self.is_left_behind(replica);

        if self.healthy_master().is_none() || self.topology().is_changing_roles() {
            return;
        }
        replica.has_late_clients = self.has_late_clients(replica);
        replica.is_lagging = observed.progress.is_lagging.unwrap_or(replica.is_lagging);

        if info.is_some_and(|info| self.is_replicating(info)) {
            replica.is_stale = false;
            replica.has_missed_restart = false;
            replica.is_unlinked = false;
            if !replica.needs_repoint || self.is_repointed(&replica.address) {
                replica.needs_repoint = false;
                replica.was_master = false;
                replica.is_former_master = false;
            }
            return;
        }

        replica.is_unlinked |= info.is_some() && !replica.needs_repoint && self.has_master_outlived_link(replica);
        replica.is_stale |= self.unlinked_time(replica, observed) > self.options().stale_after();
    }

    /// Whether the history, the master or a replica of a new process shows that it belongs to the set.
    fn has_sign_of_set(&self, replica: &Server, info: &Info) -> bool {
        let topology = self.topology();
        let has_history =
            [&info.replication_id, &info.previous_replication_id].into_iter().any(|id| topology.has_replication_id(id));
        let is_known = |address| topology.contains(address) || topology.outside_replicas.contains(address);
        let has_own_replica = info.replicas.iter().any(|listed| is_known(&listed.address));
        let follows_set = info.upstream.as_ref().is_some_and(|upstream| topology.contains(&upstream.master));
        // A held server has saved its role.
        let is_held = info.is_detached() && (replica.needs_repoint || replica.held.is_some());
        has_history || has_own_replica || follows_set || is_held
    }

    fn owner(&self, replica: &Server, observed: &Observed, info: &Info) -> Owner {
        let is_former_master = (replica.was_master || replica.is_former_master) && info.is_master();
        let has_other_replicas = !info.replicas.is_empty() && !is_former_master;
        // Clients still write to a master that restarts during its failover, so it must not wait.
        let is_recent = observed.process_since <= self.stage().began + CLAIM_WAIT;
        let is_restart = !info.has_keys() || is_recent;
        if self.has_sign_of_set(replica, info) {
            Owner::ThisSet
        } else if info.is_linked() || has_other_replicas || (replica.run_id.is_empty() && info.has_keys()) {
            Owner::Other
        } else if is_former_master && !info.is_loading && is_restart {
            Owner::ThisSet
        } else {
            // A server that restarts from its append-only file has data and a new replication ID, like a stranger.
            Owner::Unknown
        }
    }

    /// Adds a listed replica once it has the master's data. One process has one entry, whichever addresses lead to it.
    fn admit(&self, address: Address, Draft { topology, records }: &mut Draft) {
        let observed = self.observed(&address).filter(|observed| !observed.is_foreign());
        let Some(info) = observed.and_then(Observed::info) else { return };
        let is_replica = !info.is_master() && info.replication_id == topology.replication_id;
        if info.run_id == topology.master.run_id || !(is_replica || self.announced_newcomer() == Some(&address)) {
            return;
        }

        let is_full = topology.replicas.len() >= self.options().replicas_max;
        let twin = topology.replicas.iter().position(|replica| replica.run_id == info.run_id);
        if twin.is_some() || is_full {
            let is_dispensable = |replica: &Server| replica.is_down && replica.held.is_none();
            let replaced = twin.or_else(|| topology.replicas.iter().position(is_dispensable));
            let Some(index) = replaced.filter(|index| topology.replicas[*index].is_down) else { return };
            if topology.is_changing_roles() {
                return;
            }
            let action = format!("forgot the replica {}", topology.replicas.remove(index).address);
            records.push(Record::routine(action, &format!("it is down, and {address} takes its place")));
        }

        records.push(Record::routine(format!("added the replica {address}"), "it replicates with the set"));
        let upstream = info.upstream.as_ref();
        topology.replicas.push(Server {
            run_id: info.run_id.clone(),
            priority: upstream.map(|upstream| upstream.priority),
            is_hidden: upstream.is_some_and(|upstream| upstream.is_hidden),
            ..Server::at(address)
        });
    }
}
