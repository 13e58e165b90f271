//! Progress of the replicas of one set, as their heartbeats tell it to one member. A plain value: heartbeats and the time go in,
//! objections to elections and stalls come out.
//!
//! The sync state set alone does not make a replica a safe master. It keeps a slave for 15 seconds after its last message, and it
//! knows nothing of a disk that was replaced. The other replicas drop all messages that a new master lacks.

pub(crate) mod store;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use crate::tables::ReplicaSet;

/// How long a message may take to a slave that does not lag.
const REPLICATION_DELAY: Duration = Duration::from_secs(1);
/// How long a replica of a set without a master waits for the others in sync. They may have newer messages.
const RETURN_TIMEOUT: Duration = Duration::from_secs(5);
/// The same if it is known to lack acknowledged messages. A broker restarts within this time.
const LAGGING_TIMEOUT: Duration = Duration::from_secs(30);
/// The same while its log still grows. The master's route outlasts this time.
const FED_TIMEOUT: Duration = Duration::from_secs(60);
/// Heartbeats show a new message within this time.
const GROWTH_DELAY: Duration = Duration::from_secs(3);
/// After this time without progress, a set has a problem.
const STALL_TIMEOUT: Duration = Duration::from_secs(8);

/// One heartbeat of a replica.
#[derive(Clone, Copy)]
pub(crate) struct Heartbeat {
    pub(crate) id: u64,
    /// The end of its log.
    pub(crate) max_offset: i64,
    /// The end of the acknowledged messages, if it is the master.
    pub(crate) confirm_offset: i64,
    /// Whether the routes name it as the master; none if they lack its whole set.
    pub(crate) is_routed_master: Option<bool>,
    /// It counts as silent after this time.
    pub(crate) valid_for: Duration,
}

/// The replicas of one set.
#[derive(Default)]
pub(crate) struct Progress {
    master_epoch: i32,
    replicas: BTreeMap<u64, Replica>,
    /// The master had acknowledged messages up to here at least [`REPLICATION_DELAY`] ago.
    acknowledged: Option<i64>,
    /// The next value of `acknowledged`, and the time at which the master told it.
    pending: Option<TimedOffset>,
    /// Otherwise the brokers use other name servers.
    has_had_route: bool,
    /// Since then the master is missing in the routes.
    unrouted_since: Option<Instant>,
    /// An end of the master's log that its slaves in sync have not confirmed, and since when.
    unconfirmed: Option<TimedOffset>,
}

struct Replica {
    last: Heartbeat,
    heard_at: Instant,
    /// The last heartbeat with a longer log than the one before.
    grown_at: Option<Instant>,
    /// Acknowledged messages that it lacked as a slave in sync.
    missing_bytes: i64,
    /// Its first heartbeat since the set lost its master.
    waits_since: Option<Instant>,
    /// An end of the master's log that it has not reached, and since when.
    target: Option<TimedOffset>,
}

/// An offset of the master's log, and the time since which it counts.
#[derive(Clone, Copy)]
struct TimedOffset {
    offset: i64,
    since: Instant,
}

/// A slave in sync, as a possible successor.
struct Slave {
    id: u64,
    /// The end of its log, if it sends heartbeats.
    end: Option<i64>,
    objection: Option<String>,
}

impl Progress {
    /// Takes a heartbeat. `set` is the present row.
    pub(crate) fn note(&mut self, set: &ReplicaSet, heartbeat: Heartbeat, now: Instant) {
        self.follow(set);
        if let Some(due) = self.pending.take_if(|pending| now - pending.since >= REPLICATION_DELAY) {
            self.acknowledged = Some(due.offset);
        }

        self.has_had_route |= heartbeat.is_routed_master.is_some();
        if set.master == Some(heartbeat.id) {
            let offset = heartbeat.confirm_offset.min(heartbeat.max_offset);
            self.pending.get_or_insert(TimedOffset { offset, since: now });
            let ends = self.unconfirmed.into_iter().chain([TimedOffset { offset: heartbeat.max_offset, since: now }]);
            // A restart can shorten the master's log.
            let is_open = |end: &TimedOffset| offset < end.offset && end.offset <= heartbeat.max_offset;
            self.unconfirmed = ends.filter(|_| offset >= 0).find(is_open);
            if self.has_had_route && heartbeat.is_routed_master != Some(true) {
                self.unrouted_since.get_or_insert(now);
            } else {
                self.unrouted_since = None;
            }
        }

        let replica = self.replica_after(set, heartbeat, now);
        self.replicas.insert(heartbeat.id, replica);
    }

    /// The facts about a replica after its heartbeat.
    fn replica_after(&self, set: &ReplicaSet, heartbeat: Heartbeat, now: Instant) -> Replica {
        let Heartbeat { id, max_offset, .. } = heartbeat;
        let before = self.replicas.get(&id);
        let mut replica = Replica {
            last: heartbeat,
            heard_at: now,
            grown_at: None,
            missing_bytes: 0,
            waits_since: None,
            target: None,
        };

        if let Some(before) = before {
            replica.grown_at = if max_offset > before.last.max_offset { Some(now) } else { before.grown_at };
        }

        if set.is_vacant() {
            replica.waits_since = before.and_then(|before| before.waits_since).or(Some(now));
        }

        // Only a slave in sync is expected to have the master's messages. A negative offset is unknown.
        if set.master == Some(id) || !set.in_sync.contains(&id) || max_offset < 0 {
            return replica;
        }

        if let Some(acknowledged) = self.acknowledged
            && acknowledged > max_offset
        {
            replica.missing_bytes = acknowledged - max_offset;
        }

        // A target stays until it is reached. If it followed the master's log, a busy slave would never reach one.
        let earlier = before.and_then(|before| before.target);
        let master = set.master.and_then(|master| self.replicas.get(&master));
        let newest = master.map(|master| TimedOffset { offset: master.last.max_offset, since: now });
        // A restart can shorten the master's log.
        let earlier = earlier.filter(|target| newest.is_none_or(|end| target.offset <= end.offset));
        replica.target = [earlier, newest].into_iter().flatten().find(|target| target.offset > max_offset);
        replica
    }

    /// Drops the facts that belong to an earlier row. Acknowledged offsets outlast their master until it has a successor.
    fn follow(&mut self, set: &ReplicaSet) {
        self.replicas.retain(|id, _| set.replicas.contains_key(id));
        if self.master_epoch == set.master_epoch {
            return;
        }
        if self.master_epoch != set.last_master_epoch() {
            self.acknowledged = None;
            self.pending = None;
            self.replicas.values_mut().for_each(|replica| replica.missing_bytes = 0);
        }
        for replica in self.replicas.values_mut() {
            replica.waits_since = None;
            replica.target = None;
        }
        self.master_epoch = set.master_epoch;
        self.unrouted_since = None;
        self.unconfirmed = None;
    }

    /// A replica starts: its earlier heartbeats tell nothing of its log.
    pub(crate) fn forget(&mut self, id: u64) {
        self.replicas.remove(&id);
    }

    /// Whether the heartbeats of a replica arrive; none if none ever did.
    pub(crate) fn hears(&self, id: u64, now: Instant) -> Option<bool> {
        self.replicas.get(&id).map(|replica| now - replica.heard_at < replica.last.valid_for)
    }

    /// The replicas in sync that are no safe successor now, with the reasons. `is_up` tells whether one is alive, and
    /// `leads` whether this member is the leader.
    pub(crate) fn objections(
        &self,
        set: &ReplicaSet,
        is_up: impl Fn(u64) -> bool,
        leads: bool,
        now: Instant,
    ) -> Vec<(u64, String)> {
        // The only replica in sync has nobody to wait for.
        if set.in_sync.len() < 2 {
            return Vec::new();
        }

        // The slaves wait for the master. In a set without one, they wait for a replica in sync that has not returned.
        let present = |id: u64| if is_up(id) { self.heard_replica(set, id, now) } else { None };
        let awaited = set.master.or_else(|| set.in_sync.iter().copied().find(|id| present(*id).is_none()));

        let mut slaves = Vec::new();
        for &id in set.in_sync.iter().filter(|id| set.master != Some(**id)) {
            let replica = present(id);
            let objection = match replica {
                Some(replica) => awaited.and_then(|awaited| self.reason_to_wait(set, replica, awaited, leads, now)),
                None => Some("sends no heartbeats".to_owned()),
            };
            slaves.push(Slave { id, end: replica.map(|replica| replica.last.max_offset), objection });
        }

        // The wait of one replica must not elect another one with fewer messages.
        let waiting = slaves.iter().filter(|slave| slave.objection.is_some());
        if let Some(&Slave { id: best, end, .. }) = waiting.max_by_key(|slave| slave.end) {
            for slave in slaves.iter_mut().filter(|slave| slave.end < end) {
                slave.objection.get_or_insert_with(|| format!("has fewer messages than replica {best}"));
            }
        }

        slaves.into_iter().filter_map(|slave| Some((slave.id, slave.objection?))).collect()
    }

    /// A replica whose last heartbeat shows its present log.
    fn heard_replica(&self, set: &ReplicaSet, id: u64, now: Instant) -> Option<&Replica> {
        let replica = self.replicas.get(&id)?;
        if self.hears(id, now) != Some(true) {
            return None;
        }

        // In a set without a master, only heartbeats since its loss count. Messages may have arrived after earlier ones.
        let is_heard_since_loss = self.master_epoch == set.master_epoch && replica.waits_since.is_some();
        if set.master.is_none() && !is_heard_since_loss {
            return None;
        }
        Some(replica)
    }

    /// The reason why a slave must still wait for the replica `awaited`, instead of becoming the master.
    fn reason_to_wait(
        &self,
        set: &ReplicaSet,
        slave: &Replica,
        awaited: u64,
        leads: bool,
        now: Instant,
    ) -> Option<String> {
        let (fact, timeout) = if self.is_fed(set, slave, now) {
            ("still gets new messages".to_owned(), FED_TIMEOUT)
        } else if slave.missing_bytes != 0 {
            (format!("lacks {} bytes of acknowledged messages", slave.missing_bytes), LAGGING_TIMEOUT)
        } else if set.master.is_some() {
            // It has kept up with the master until now, so it may follow at once.
            return None;
        } else if !leads && set.former_master.is_some_and(|master| !self.replicas.contains_key(&master)) {
            // A follower that never heard the lost master must not end a wait for which other members know a reason.
            ("may lack messages".to_owned(), FED_TIMEOUT)
        } else {
            ("may lack messages".to_owned(), RETURN_TIMEOUT)
        };

        // Each wait ends, because the awaited replica may never return.
        if self.master_epoch == set.master_epoch
            && let Some(since) = slave.waits_since
            && now - since >= timeout
        {
            return None;
        }
        Some(format!("{fact}, and waits up to {} seconds for replica {awaited}", timeout.as_secs()))
    }

    /// Whether a slave's log grows although its master is silent. That master is cut off from the members alone. If it were replaced,
    /// it would acknowledge messages without its slave.
    fn is_fed(&self, set: &ReplicaSet, slave: &Replica, now: Instant) -> bool {
        let master = set.master.or(set.former_master).and_then(|master| self.replicas.get(&master));
        let grown_at = slave.grown_at.filter(|at| now - *at < GROWTH_DELAY);
        grown_at.zip(master).is_some_and(|(at, master)| at > master.heard_at + GROWTH_DELAY)
    }

    /// Whether a slave in sync does not get the master's messages.
    ///
    /// If it is silent, the master's heartbeats tell that. Its lease may not, because a new leader gives each lease its full time again.
    pub(crate) fn has_stalled_slave(&self, set: &ReplicaSet, now: Instant) -> bool {
        let unconfirmed_since = self.unconfirmed.map(|end| end.since);
        let is_master_waiting = set.master.is_some_and(|master| self.has_lasted(set, master, unconfirmed_since, now));
        set.in_sync.iter().any(|&id| match self.replicas.get(&id).filter(|_| self.hears(id, now) == Some(true)) {
            Some(replica) => self.has_lasted(set, id, replica.target.map(|target| target.since), now),
            None => is_master_waiting,
        })
    }

    /// Whether the master sends heartbeats, but producers do not find it in the routes.
    pub(crate) fn has_unrouted_master(&self, set: &ReplicaSet, now: Instant) -> bool {
        set.master.is_some_and(|master| self.has_lasted(set, master, self.unrouted_since, now))
    }

    /// Only the time up to the last heartbeat counts: silence may be the fault of this member.
    fn has_lasted(&self, set: &ReplicaSet, id: u64, since: Option<Instant>, now: Instant) -> bool {
        self.master_epoch == set.master_epoch
            && self.hears(id, now) == Some(true)
            && since.is_some_and(|since| self.replicas[&id].heard_at - since >= STALL_TIMEOUT)
    }
}
