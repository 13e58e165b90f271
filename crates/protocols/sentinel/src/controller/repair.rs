//! Repair: commands that bring replicas and the fence in line with the row. Runs only while the master is healthy, and changes no row.

use std::time::Duration;

use super::observed::Observed;
use super::{Address, Command, Controller, Info, Reason, Server};

/// A repointed replica that neither links nor copies delays the next one for this time. Redis starts a full copy after 5 seconds.
const LINK_WAIT: Duration = Duration::from_secs(10);
/// A pool can connect to the old master again before it has handled `+switch-master`. It has this time for the event.
const LATE_CLIENTS_AFTER: Duration = Duration::from_secs(5);
/// The wait before a failed `CONFIG REWRITE` is repeated.
const REWRITE_RETRY: Duration = Duration::from_secs(30);
/// The lag up to which a replica counts for the fence: `min-replicas-max-lag`.
const GOOD_LAG_SECONDS: u64 = 1;

impl Controller {
    pub(super) fn repair(&mut self) {
        if !self.is_in_charge() || self.topology().is_changing_roles() || self.healthy_master().is_none() {
            return;
        }

        let repoint = Command::Repoint(self.topology().master.address.clone());
        let mut queue = Vec::new();
        for replica in self.topology().replicas.clone() {
            if replica.held.is_some() {
                self.hold(&replica);
            } else if !self.needs_repoint(&replica, &repoint) {
                self.lift_fence_of_replica(&replica);
            } else if self.is_urgent(&replica) {
                self.send(&replica.address, repoint.clone());
            } else {
                queue.push(replica.address);
            }
        }

        for address in queue {
            if self.synchronizations(&repoint) < self.options().parallel_syncs.max(1) {
                self.send(&address, repoint.clone());
            }
        }

        if self.topology().has_fence && self.topology().failover.is_none() {
            self.repair_fence();
        }
        if self.topology().failover.is_none() {
            self.tidy_servers();
        }
    }

    /// Closes the late clients of former masters, and saves roles that the servers could not save before.
    fn tidy_servers(&mut self) {
        let due = |server: &Server| {
            let observed = self.observed(&server.address)?;
            self.info(server).filter(|info| !info.is_detached() && !info.is_loading)?;
            if self.has_late_clients(server) && self.now() >= self.stage().began + LATE_CLIENTS_AFTER {
                return Some((server.address.clone(), Command::CloseClients));
            }
            let is_due = server.has_unsaved_role && self.now() >= observed.rewritten_at + REWRITE_RETRY;
            is_due.then(|| (server.address.clone(), Command::Rewrite))
        };
        for (address, command) in self.topology().servers().filter_map(due).collect::<Vec<_>>() {
            self.send(&address, command);
        }
    }

    pub(super) fn has_late_clients(&self, server: &Server) -> bool {
        let is_closed = |observed: &Observed| observed.clients_closed_at >= self.stage().began + LATE_CLIENTS_AFTER;
        server.has_late_clients && !self.observed(&server.address).is_some_and(is_closed)
    }

    /// Whether this leader has repointed the replica since the last failover.
    pub(super) fn is_repointed(&self, address: &Address) -> bool {
        let repoint = Command::Repoint(self.topology().master.address.clone());
        self.done(address, &repoint).is_some_and(|done| done.error.is_none())
    }

    /// Whether the replica gets the master's data, by whichever address.
    pub(super) fn is_replicating(&self, info: &Info) -> bool {
        info.is_linked() && info.replication_id == self.topology().replication_id
    }

    fn needs_repoint(&mut self, replica: &Server, repoint: &Command) -> bool {
        let Some(info) = self.info(replica).filter(|info| !info.is_loading) else { return false };
        let is_chained = self.topology().replicas.iter().any(|other| info.follows(&other.address));
        let is_right = repoint.shows_in(info) || (self.is_replicating(info) && !is_chained);
        // After a failover the command also closes clients and fences earlier leaders, so the reported role does not matter.
        if replica.needs_repoint && !self.is_repointed(&replica.address) {
            return true;
        }
        if is_right {
            self.end_deviation(&replica.address);
            return false;
        }
        self.is_deviation_confirmed(&replica.address)
    }

    /// An operator may have swapped the roles. A command for the new master would then leave the set without one.
    pub(super) fn is_deviation_confirmed(&mut self, address: &Address) -> bool {
        let Some(since) = self.note_deviation(address) else { return false };
        let master = self.topology().master.address.clone();
        self.is_heard(&master, since, Duration::MAX)
    }

    /// Whether the replica must not wait for `parallel-syncs`: it takes writes, holds clients, or may copy a wrong master.
    fn is_urgent(&self, replica: &Server) -> bool {
        let Some(upstream) = self.info(replica).and_then(|info| info.upstream.as_ref()) else { return true };
        let after_restart = replica.needs_repoint && self.topology().last_reason == Some(Reason::Restarted.into());
        let follows_a_master = self.observed(&upstream.master).and_then(Observed::info).is_some_and(Info::is_master);
        replica.was_master || replica.is_former_master || after_restart || follows_a_master
    }

    /// The number of replicas that are on their way to the master.
    fn synchronizations(&self, repoint: &Command) -> usize {
        let is_under_way = |replica: &&Server| {
            let pending = self.observed(&replica.address).and_then(|observed| observed.pending.as_ref());
            let Some(info) = self.recent_info(replica, self.options().answer_wait()) else { return false };
            let is_copying = info.is_loading || info.upstream.as_ref().is_some_and(|upstream| upstream.is_syncing);
            let limit = self.options().failover_timeout.min(if is_copying { Duration::MAX } else { LINK_WAIT });
            let done = self.done(&replica.address, repoint).filter(|done| done.error.is_none());
            pending.is_some_and(|pending| pending.command.as_ref() == Some(repoint))
                || (!info.is_linked() && done.is_some_and(|done| self.now().saturating_sub(done.at) < limit))
        };
        self.topology().replicas.iter().filter(|replica| !replica.was_master).filter(is_under_way).count()
    }

    /// A former master keeps its fence, which would outlast the option.
    fn lift_fence_of_replica(&mut self, replica: &Server) {
        let is_fenced = self.info(replica).is_some_and(|info| info.is_fenced && info.is_linked());
        if self.topology().has_fence && is_fenced && !replica.needs_repoint {
            self.send(&replica.address, Command::Fence(false));
        }
    }

    /// The fence holds while the master has a good replica. Without one it would stop all writes, and no failover could follow.
    fn repair_fence(&mut self) {
        let Some(info) = self.healthy_master() else { return };
        // The lag is rounded to seconds, so a fence that holds allows one more.
        let lag_seconds = GOOD_LAG_SECONDS + u64::from(info.is_fenced);
        let has_replica = info.replicas.iter().any(|listed| listed.is_online && listed.lag_seconds <= lag_seconds);
        let is_wanted = self.options().fence && has_replica;
        let is_fenced = info.is_fenced;
        let master = self.topology().master.address.clone();
        if is_wanted == is_fenced {
            self.end_deviation(&master);
        } else {
            // A leader that is cut off together with the master sees no replica either.
            self.note_deviation(&master);
            self.send(&master, Command::Fence(is_wanted));
        }
    }
}
