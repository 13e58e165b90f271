//! Staleness: the time for which a replica has had no link while its master took writes. Changes nothing.
//!
//! A replica reports only the whole time without a link. That includes the master's downtime and load, in which it misses nothing.
//! For example, a master crashes and loads for two minutes. Its replica then reports two minutes, and still has every write.
//!
//! So the time before the crash comes from the row ([`Server::is_stale`]), and the time after it from the master's uptime.
//!
//! Once the master serves again, it has writes that the replica lacks until the end of its copy, which takes long too.
//! Sentinel does not promote that replica if the master fails again, and neither does the leader ([`Server::has_missed_restart`]).

use std::time::Duration;

use super::observed::Observed;
use super::{Controller, Info, Loaded, Reason, Server};

/// A replica without a link asks its master once a second. This is the time for one attempt, with a margin.
const LINK_ATTEMPT: Duration = Duration::from_secs(2);
/// Servers report whole seconds, so the difference of two such times can be wrong by this much.
const ROUNDING: Duration = Duration::from_secs(2);

impl Controller {
    /// The time for which a replica has had no link to its healthy master.
    pub(super) fn unlinked_time(&self, replica: &Server, observed: &Observed) -> Duration {
        let watched = self.now().saturating_sub(observed.linked_at);
        let reported = self.recent_info(replica, self.options().answer_wait()).and_then(Info::link_down);
        let Some((reported, master)) = reported.zip(self.healthy_master()) else { return watched };

        // After a failover or a restart of the master, the replica's own figure includes the time without a master.
        if replica.needs_repoint || reported + ROUNDING >= master.uptime {
            return watched;
        }
        watched.max(reported)
    }

    /// Whether the master serves and keeps its role so far, while the replica reports a long time without a link.
    pub(super) fn is_left_behind(&self, replica: &Server) -> bool {
        let reported = self.recent_info(replica, self.options().answer_wait()).and_then(Info::link_down);
        let is_long = reported.is_some_and(|time| time > self.options().stale_after());
        if !is_long || replica.needs_repoint || self.topology().is_changing_roles() {
            return false;
        }
        if self.health().fault().is_none_or(|fault| fault.reason != Reason::Restarted) {
            return self.healthy_master().is_some();
        }

        // A restarted master serves before the leader accepts it.
        let master = self.observed(&self.topology().master.address).and_then(Observed::info);
        master.is_some_and(|master| master.is_master() && !master.is_loading)
            && !self.candidates(Reason::Restarted).ranked.first().is_some_and(|best| self.beats_restarted_master(best))
    }

    /// Whether the replica had its link back shortly before the master failed, although no poll has shown that.
    pub(super) fn has_linked_unseen(&self, replica: &Server) -> bool {
        let topology = self.topology();
        let Some(info) = self.info(replica) else { return false };
        if self.health().fault().is_none() || replica.needs_repoint || !info.follows(&topology.master.address) {
            return false;
        }

        // The link may have led to another master. But the row lacks the replication ID of a master that no leader has watched.
        if info.replication_id != topology.replication_id && self.master_sample().is_some() {
            return false;
        }
        info.link_down().is_some_and(|time| time + ROUNDING <= self.options().stale_after())
    }

    /// Whether the replica is too old to replace the restarted master, whatever their offsets say.
    pub(super) fn is_overtaken(&self, replica: &Server) -> bool {
        let sample = self.observed(&self.topology().master.address).and_then(|observed| observed.sample.as_ref());
        let Some((master, info)) = sample.map(|sample| &sample.info).zip(self.info(replica)) else { return false };

        // Old data are better only than none.
        if replica.is_stale && self.is_long_unlinked(replica) {
            return master.has_keys() || master.is_loading;
        }

        // `INFO` does not tell when a load has ended. But a replica asks for its copy right then, and still waits for it.
        let is_listed = master.replicas.iter().any(|listed| listed.address == replica.address);
        let is_copying = is_listed || info.upstream.as_ref().is_some_and(|upstream| upstream.is_syncing);
        if is_copying && master.loaded != Loaded::Nothing {
            return false;
        }

        self.may_have_missed_writes(replica)
    }

    /// Whether the restarted master may have taken writes for so long that the replica is stale.
    /// A part of the load that this leader has not seen counts too.
    pub(super) fn may_have_missed_writes(&self, replica: &Server) -> bool {
        let observed = self.observed(&self.topology().master.address);
        let Some((master, observed)) = self.restarted_master().zip(observed) else { return false };
        if master.is_loading || !master.has_keys() || master.has_only_its_snapshot() {
            return false;
        }
        let served = master.uptime.saturating_sub(observed.loading_uptime);
        served > self.options().stale_after() && self.is_long_unlinked(replica)
    }

    /// Whether the master may have ended its load so recently that an overtaken replica has not asked for its copy yet.
    pub(super) fn awaits_link(&self) -> bool {
        let Some(master) = self.observed(&self.topology().master.address) else { return false };
        let Some((sample, loaded_since)) = master.sample.as_ref().zip(master.loaded_since) else { return false };
        let is_awaited = |replica: &Server| replica.is_eligible() && self.is_overtaken(replica);
        sample.asked_at < loaded_since + LINK_ATTEMPT
            && sample.info.loaded != Loaded::Nothing
            && self.topology().replicas.iter().any(is_awaited)
    }

    fn is_long_unlinked(&self, replica: &Server) -> bool {
        self.info(replica).and_then(Info::link_down).is_some_and(|time| time > self.options().stale_after())
    }
}
