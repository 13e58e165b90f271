//! A model of three Redis Sentinels with a quorum of two, after `sentinel.c` and its documentation. Knows nothing of Conclave.
//!
//! | rule | in `sentinel.c` |
//! |---|---|
//! | A master fails after `down-after-milliseconds` without an answer. A restart is no failure. | `sentinelCheckSubjectivelyDown` |
//! | A restarted master fails if it loads for `master-reboot-down-after-period`. Otherwise `LOADING` is an answer. | the same |
//! | A Sentinel that has just started needs these times again. | the same |
//! | Each running replica can be promoted, also an empty or a copying one, unless its link broke long before. | `sentinelSelectSlave` |
//! | A replica that loads can be chosen too. It rejects `SLAVEOF`, so the attempt fails. | `sentinelFailoverWaitPromotion` |
//! | The highest offset wins, in whichever history. Then the lowest run ID. | `compareSlavesForPromotion` |
//! | Without a replica, the next attempt comes after twice `failover-timeout`. | `sentinelStartFailoverIfNeeded` |
//! | A replica that is a master gets `SLAVEOF` after 8 seconds, and one of another master after `failover-timeout`. | `sentinelRefreshInstanceInfo` |

use std::cmp::Reverse;
use std::time::Duration;

use super::super::server::{self, Model, address};
use super::super::{milliseconds, seconds};
use super::side::{Coordinator, Pace, is_writable};
use crate::controller::Link;

/// Sentinel's timer runs ten times a second.
const TICK: Duration = Duration::from_millis(100);

#[derive(Clone)]
pub(super) struct Sentinels {
    /// The last one is the outside replica.
    servers: Vec<Model>,
    instances: Vec<Instance>,
    master: usize,
    pace: Pace,
    now: Duration,
    /// Since this time, at least two Sentinels run.
    quorum_since: Option<Duration>,
    pub(super) next_attempt: Duration,
    /// The servers that one Sentinel has repointed while there was no quorum.
    pub(super) repointed_alone: Vec<usize>,
}

/// The Sentinels' record of one server. A failover clears all of them.
#[derive(Clone, Default)]
struct Instance {
    silent_since: Option<Duration>,
    /// Since this time, the server answers with a role or a master that it should not have.
    wrong_since: Option<Duration>,
    /// The last offset that it has reported as a replica.
    offset: u64,
}

impl Sentinels {
    pub(super) fn new(servers: Vec<Model>, master: usize, pace: Pace, now: Duration) -> Sentinels {
        let instances = vec![Instance::default(); servers.len() - 1];
        Sentinels {
            servers,
            instances,
            master,
            pace,
            now,
            quorum_since: Some(now),
            next_attempt: now,
            repointed_alone: Vec::new(),
        }
    }

    fn observe(&mut self) {
        let master = address(self.master);
        for (index, (instance, server)) in self.instances.iter_mut().zip(&self.servers).enumerate() {
            let is_wrong = index != self.master && !server.is_dead && server.upstream.as_ref() != Some(&master);
            instance.silent_since = server.is_dead.then(|| instance.silent_since.unwrap_or(self.now));
            instance.wrong_since = is_wrong.then(|| instance.wrong_since.unwrap_or(self.now));
            if !server.is_dead && server.upstream.is_some() {
                instance.offset = if server.is_loading { 1 } else { server.offset() };
            }
        }
    }

    /// The beginning of the master's trouble, and the time after which it counts as down.
    fn trouble(&self) -> Option<(Duration, Duration)> {
        let master = &self.servers[self.master];
        match self.instances[self.master].silent_since {
            Some(since) => Some((since, self.pace.down_after)),
            None if master.is_loading => Some((master.started_at, self.pace.load_timeout?)),
            None => None,
        }
    }

    fn fail_over(&mut self) {
        let Some(((since, limit), quorum_since)) = self.trouble().zip(self.quorum_since) else { return };
        let due = since.max(quorum_since) + limit + self.pace.sentinel_delay;
        if self.now < due.max(self.next_attempt) {
            return;
        }
        let link_down_max = self.now - (since + limit) + 10 * self.pace.down_after;
        let is_good = |index: &usize| {
            let link = || server::info(&self.servers, *index, None, self.now).upstream.map(|upstream| upstream.link);
            !self.servers[*index].is_dead && !matches!(link(), Some(Link::DownFor(time)) if time > link_down_max)
        };
        let order = |index: &usize| (Reverse(self.instances[*index].offset), &self.servers[*index].run_id);
        let chosen = (0..self.instances.len()).filter(|index| *index != self.master).filter(is_good).min_by_key(order);
        let Some(chosen) = chosen.filter(|index| !self.servers[*index].is_loading) else {
            self.next_attempt = self.now + self.pace.sentinel_retry;
            return;
        };
        self.servers[chosen].promote();
        self.servers[chosen].saved_upstream = None;
        self.master = chosen;
        for index in (0..self.instances.len()).filter(|index| *index != chosen) {
            self.repoint(index);
        }
        self.instances.fill(Instance::default());
    }

    /// One Sentinel is enough for this.
    fn correct_replicas(&mut self) {
        for index in 0..self.instances.len() {
            let wait = if self.servers[index].upstream.is_none() { seconds(8) } else { self.pace.failover_timeout };
            let is_due = |since: Duration| self.now >= since + wait + self.pace.sentinel_delay;
            if is_writable(&self.servers[self.master]) && self.instances[index].wrong_since.is_some_and(is_due) {
                self.repoint(index);
                self.repointed_alone.extend(self.quorum_since.is_none().then_some(index));
            }
        }
    }

    fn repoint(&mut self, index: usize) {
        let server = &mut self.servers[index];
        if !server.is_dead && !server.is_loading {
            server.follow(address(self.master), self.now);
            server.saved_upstream.clone_from(&server.upstream);
        }
    }
}

impl Coordinator for Sentinels {
    fn servers(&self) -> &[Model] {
        &self.servers
    }

    fn servers_mut(&mut self) -> &mut [Model] {
        &mut self.servers
    }

    fn now(&self) -> Duration {
        self.now
    }

    fn named_master(&self) -> usize {
        self.master
    }

    fn pass(&mut self, time: Duration) {
        let end = self.now + time;
        // The first step is short, so that the timers begin with the event.
        let mut step = milliseconds(1);
        while self.now < end {
            self.now = end.min(self.now + step);
            step = TICK;
            for index in 0..self.servers.len() {
                server::replicate(&mut self.servers, index, self.now);
            }
            self.observe();
            self.fail_over();
            self.correct_replicas();
        }
    }

    /// Sentinels elect a leader for each failover. The restart of one leaves a quorum.
    fn change_leader(&mut self) {}

    fn set_quorum(&mut self, has_quorum: bool) {
        self.quorum_since = has_quorum.then_some(self.now);
    }
}
