//! Polling: which servers are asked, and when. Changes no server and no row.

use std::time::Duration;

use crate::controller::observed::Observed;
use crate::controller::{Action, Address, Controller, Failover, Phase, Reason, Turn};

/// The time between two polls of a replica while writes wait for it.
const CATCH_UP_INTERVAL: Duration = Duration::from_millis(5);
/// Trouble gets fast polls for this time. Sets that stay broken then cost as little as healthy ones.
const FAST_FOR: Duration = Duration::from_secs(60);
/// A service manager restarts a server within this time, and some clients have not followed the switch by then.
const RESTART_TIME: Duration = Duration::from_secs(2);
/// The time between two polls of a former master until then.
const RESTART_INTERVAL: Duration = Duration::from_millis(10);

impl Controller {
    /// Adds the addresses that need observations, and drops the others.
    pub(super) fn watch_servers(&mut self) {
        let mut wanted = self.newcomers();
        wanted.extend(self.topology.servers().map(|server| server.address.clone()).filter(|address| address.port != 0));
        self.servers.retain(|address, observed| {
            let stays = !observed.is_idle() || wanted.contains(address);
            if !stays {
                self.actions.push(Action::Release(address.clone()));
            }
            stays
        });
        for address in wanted {
            self.servers.entry(address).or_insert_with(|| Observed::new(self.now));
        }
    }

    /// Whether the server has answered a request of `turn` or later, or is not worth waiting for. Asks it if not.
    pub(in crate::controller) fn is_heard(&mut self, address: &Address, turn: Turn, wait: Duration) -> bool {
        let is_down = self.topology.replica(address).is_some_and(|replica| replica.is_down);
        let Some(observed) = self.servers.get_mut(address) else { return true };
        let is_absent = observed.refusals > 0 || observed.denial.is_some() || (is_down && observed.info().is_none());
        let is_heard = is_absent || observed.is_fresh(turn) || observed.silence(self.now) >= wait;
        if !is_heard && observed.is_idle() && observed.connection.is_some() {
            observed.poll_by(self.now);
        }
        is_heard
    }

    /// The same for all replicas.
    pub(in crate::controller) fn are_replicas_heard(&mut self, turn: Turn, wait: Duration) -> bool {
        let addresses: Vec<Address> = self.topology.replicas.iter().map(|replica| replica.address.clone()).collect();
        addresses.iter().filter(|address| !self.is_heard(address, turn, wait)).count() == 0
    }

    /// Whether each replica that refuses connections has refused a request of `turn` or later. Asks the others again.
    pub(in crate::controller) fn are_refusals_confirmed(&mut self, turn: Turn) -> bool {
        let mut are_confirmed = true;
        for replica in &self.topology.replicas {
            let Some(observed) = self.servers.get_mut(&replica.address) else { continue };
            if observed.refusals > 0 && observed.last_asked < turn {
                are_confirmed = false;
                if observed.is_idle() {
                    observed.poll_by(self.now);
                }
            }
        }
        are_confirmed
    }

    /// Begins the polls that are due. Returns the time of the next poll or timeout.
    pub(super) fn poll(&mut self) -> Duration {
        let now = self.now;
        let options = self.options;
        let intervals: Vec<Duration> = self.servers.keys().map(|address| self.interval(address)).collect();
        let mut wake_at = now + options.interval();
        let mut wake = |time: Duration| {
            if time > now {
                wake_at = wake_at.min(time);
            }
        };

        for ((address, observed), interval) in self.servers.iter_mut().zip(intervals) {
            let regular = observed.replied_at + interval;
            let due = observed.due.map_or(regular, |due| due.min(regular));
            if observed.is_idle() && due <= now {
                observed.begin(None, self.turn, now);
                let is_open = observed.connection.is_some();
                let timeout = if is_open { options.connection_timeout() } else { options.request_timeout() };
                self.actions.push(Action::Poll { server: address.clone(), timeout });
            } else if observed.is_idle() {
                wake(due);
            }

            if let Some(since) = observed.silent_since {
                for limit in [options.suspect_after(), options.answer_wait(), options.down_after] {
                    wake(since.saturating_add(limit));
                }
            }
        }

        wake(self.leadership.retry_at());
        wake(self.sentinels.absent_at(self.topology.mode()).unwrap_or_default());
        wake_at
    }

    fn interval(&self, address: &Address) -> Duration {
        let is_recent = self.now < self.alerted_at + FAST_FOR;
        let master = &self.topology.master.address;
        let replica = self.topology.replica(address);
        let info = self.observed(address).and_then(Observed::info);
        if is_recent && info.is_some() && replica.is_some() && self.is_catching_up() {
            return CATCH_UP_INTERVAL;
        }

        let is_suspected = |address: &Address| {
            let has_failed = self.observed(address).is_some_and(|observed| observed.connection.is_none());
            let silence = self.silence(address);
            (has_failed || silence >= self.options.suspect_after()) && !silence.is_zero() && silence < FAST_FOR
        };

        // A former master that returns takes writes until it is repointed.
        let is_awaited = replica.is_some_and(|replica| replica.needs_repoint);
        let is_urgent = self.now < self.alerted_at + RESTART_TIME;
        if is_awaited && is_urgent && info.is_none_or(|info| info.is_loading) {
            return RESTART_INTERVAL;
        }

        let is_troubled = self.health.fault().is_some() || self.topology.failover.is_some() || is_awaited;
        let is_failing = replica.is_some_and(|replica| !replica.is_down) && is_suspected(address);
        // A replica copies a restarted master as soon as both have loaded their data, however long that takes.
        let is_compared =
            address == master || self.health.fault().is_some_and(|fault| fault.reason == Reason::Restarted);
        let is_loading = is_compared && info.is_some_and(|info| info.is_loading);
        if (is_recent && is_troubled) || is_loading || is_suspected(master) || is_failing {
            self.options.fast_interval()
        } else {
            self.options.interval()
        }
    }

    /// Whether writes wait for a replica.
    fn is_catching_up(&self) -> bool {
        match self.topology.failover.as_ref().map(Failover::phase) {
            Some(Phase::Pausing) => self.done(&self.topology.master.address, &self.pause()).is_some(),
            Some(Phase::Demoting) => true,
            Some(Phase::Promoting | Phase::Reverting) | None => false,
        }
    }

    /// Whether a master that refuses connections was asked again after this turn, or has had its time since `at`. Asks it if not.
    /// A restart takes about as long as a failover, and clients write to the restarted master until the switch.
    pub(in crate::controller) fn is_master_checked(&mut self, turn: Turn, at: Duration) -> bool {
        let Some(master) = self.servers.get_mut(&self.topology.master.address) else { return true };
        let is_checked =
            master.refusals == 0 || master.last_asked > turn || self.now >= at + self.options.answer_wait();
        if !is_checked && master.is_idle() {
            master.poll_by(self.now);
        }
        is_checked
    }
}
