//! The last phase of a run. All faults end, and the ensemble must recover and serve within a bounded time. Then the
//! clients' history is checked as a whole.

use node::{Event, NodeId};
use raft::LogId;

use super::World;
use super::action::Action;
use super::clients::GROUPS;
use super::waiter::Command;
use crate::check::{Outcome, revision_order, wing_gong};
use crate::clock::{MILLISECOND, SECOND};
use crate::disk::{Death, Disk};
use crate::fault::Fault;
use crate::invariants::leases::{SLOWEST_CLOCK, abandoned_leases_expire_in_time};
use crate::invariants::{Invariant, Verdict, clients, ensure, must, published, take_check_counts, violation};

/// The time limit for the repair of all disks after the faults, in seconds. A damaged segment that cannot be purged at
/// once is reported again after 30 seconds.
const REPAIR_WITHIN_SECONDS: u64 = 240;

/// The time limit for convergence, in maximum election timeouts.
const TIMEOUTS_TO_CONVERGE: u64 = 20;

/// The extra time for restarts and reconnections, in nanoseconds.
const GRACE: u64 = 8 * SECOND;

/// The time limit for an election among healthy members, in maximum election timeouts. Split votes are random, so the
/// limit is several times the longest election seen between distant members.
const TIMEOUTS_TO_ELECT: u64 = 10;

/// A healthy ensemble answers within this time, in nanoseconds.
const ANSWER_WITHIN: u64 = SECOND;

/// The total time that new leaders add to a lease so that its client can reconnect, in nanoseconds.
const LEASE_GRACE: u64 = 10 * SECOND;

/// The interval between two checks of an awaited condition, in nanoseconds.
const POLL_EVERY: u64 = 50 * MILLISECOND;

/// The limits of the search for a linearization.
const SEARCH: wing_gong::Bounds = wing_gong::Bounds { calls: 500, configurations: 20_000 };

/// The time limit for the reaction to a stalled link, in maximum election timeouts.
const TIMEOUTS_TO_ACT: u64 = 40;

impl World {
    /// Ends all faults and runs the liveness checks.
    pub(super) fn settle(&mut self) -> Verdict {
        self.recorder.trace("world", || "all faults end".into());
        self.end_faults();
        self.state_divergence_is_detected()?;
        self.await_disk_repairs()?;
        let faults_ended = self.scheduler.now();
        self.converge()?;
        self.recorder
            .coverage()
            .greatest("most milliseconds to converge", (self.scheduler.now() - faults_ended) / MILLISECOND);
        self.check_failover()?;
        self.check_stalled_links()?;
        self.serve()?;
        self.run_until(
            self.scheduler.now() + u64::try_from(self.plan.limits.request_timeout.as_nanos()).unwrap_or(0) + SECOND,
        )?;
        for id in self.hosts.ids() {
            let waiting = self.hosts[&id].process.as_ref().map_or(0, |process| process.waiting.len());
            clients::requests_get_replies_in_time(id, waiting)?;
        }
        self.check_lease_expiry()?;
        self.converge()?;
        self.disks_are_intact_at_the_end()?;
        self.run_until(self.scheduler.now() + 2 * SECOND)?;
        self.watchers.watchers_catch_up(&self.hosts, &self.clients, &self.observer, &mut self.recorder)
    }

    /// Waits until all members follow one leader and have applied all entries. This must last for two election
    /// timeouts, because an election may be imminent when the faults end.
    fn converge(&mut self) -> Verdict {
        let lasts = 2 * self.plan.election_timeout();
        let end = self.scheduler.now() + TIMEOUTS_TO_CONVERGE * self.plan.election_timeout() + GRACE;
        let mut converged_since = None;
        loop {
            match self.convergence_obstacle() {
                None if self.scheduler.now() - *converged_since.get_or_insert(self.scheduler.now()) >= lasts => {
                    return ensure(true, Invariant::EnsembleConvergesAfterFaults, String::new);
                }
                None => {}
                Some(reason) if self.scheduler.now() >= end => {
                    return Err(violation(Invariant::EnsembleConvergesAfterFaults, reason));
                }
                Some(_) => converged_since = None,
            }
            self.run_until(self.scheduler.now() + POLL_EVERY)?;
        }
    }

    /// Kills the leader, and checks that the others elect a successor in time. They all notice the loss at once, which
    /// provokes split votes. During the fault phase, an election has no time limit.
    fn check_failover(&mut self) -> Verdict {
        let voters = self.observer.ledger().membership().all_voters().len();
        let Some(leader) = self.hosts.leader(&self.observer).filter(|_| voters > 2) else { return Ok(()) };
        let most = TIMEOUTS_TO_ELECT * self.plan.election_timeout();
        let died = self.scheduler.now();
        self.die(leader, Death::Killed, most);
        while self.hosts.leader(&self.observer).is_none() {
            ensure(self.scheduler.now() <= died + most, Invariant::DeadLeadersAreReplaced, || {
                let milliseconds = (self.scheduler.now() - died) / MILLISECOND;
                format!("{leader} died {milliseconds} ms ago, and none of the others leads")
            })?;
            self.run_until(self.scheduler.now() + POLL_EVERY)?;
        }
        self.recorder
            .coverage()
            .greatest("most milliseconds to replace a dead leader", (self.scheduler.now() - died) / MILLISECOND);
        let incarnation = self.hosts[&leader].incarnation;
        self.scheduler.after(0, Action::Start { id: leader, incarnation });
        self.converge()
    }

    /// The reason why the ensemble has not converged, or `None` if it has.
    fn convergence_obstacle(&self) -> Option<String> {
        let Some(leader) = self.hosts.leader(&self.observer) else { return Some("there is no leader".into()) };
        let last = self.observer.ledger().last();
        let members = self.observer.members();
        if let Some(removed) = self.hosts.ids().into_iter().find(|&id| {
            self.observer.ledger().ever_belonged(id)
                && !members.contains(&id)
                && self.can_learn_of_removal(id, &members)
        }) {
            return Some(format!("{removed} was removed and still runs"));
        }
        for id in members {
            let Some(process) = &self.hosts[&id].process else { return Some(format!("{id} does not run")) };
            let status = process.member.raft().status();
            if status.leader != Some(leader) {
                return Some(format!(
                    "{id} follows {:?} in term {}, {leader} leads",
                    status.leader, status.ballot.term
                ));
            }
            if status.writes_pending > 0 {
                return Some(format!("{id} waits for its disk"));
            }
            if status.applied != last || process.published.index != last.0 || status.last.index != last {
                let applied = status.applied;
                let end = status.last;
                return Some(format!("{id} applied {applied}, its log ends at {end}, the ledger at {last}"));
            }
        }
        None
    }

    /// Whether a removed member that still runs can learn of its removal. It cannot if its log is empty, because it
    /// then waits to be added, or if it knows no current member.
    fn can_learn_of_removal(&self, id: NodeId, members: &[NodeId]) -> bool {
        let Some(process) = &self.hosts[&id].process else { return false };
        process.member.raft().last() != LogId::default() && members.iter().any(|&member| self.hosts.knows(id, member))
    }

    /// Checks that each member replies in time to a new write and a new read.
    fn serve(&mut self) -> Verdict {
        for id in self.observer.members() {
            let write = self.clients.send_probe(id, false, &mut self.scheduler, &mut self.hosts, &mut self.recorder)?;
            self.run_until(self.scheduler.now() + ANSWER_WITHIN)?;
            let done = matches!(self.clients.history().operations[&write].outcome, Outcome::Replied { .. });
            ensure(done, Invariant::EnsembleServesAfterFaults, || {
                format!("a write through {id} is not answered; {}", self.health())
            })?;
        }
        for id in self.observer.members() {
            let read = self.clients.send_probe(id, true, &mut self.scheduler, &mut self.hosts, &mut self.recorder)?;
            self.run_until(self.scheduler.now() + ANSWER_WITHIN)?;
            let done = matches!(self.clients.history().operations[&read].outcome, Outcome::Replied { .. });
            ensure(done, Invariant::EnsembleServesAfterFaults, || {
                format!("a read through {id} is not answered; {}", self.health())
            })?;
        }
        Ok(())
    }

    fn health(&self) -> String {
        self.convergence_obstacle().unwrap_or_else(|| "the ensemble has converged".into())
    }

    /// Checks that all leases expire in time, now that clients send no keepalives. Leadership moves several times
    /// within the longest TTL, unless that TTL is short. Only the first change may restart a lease's TTL.
    fn check_lease_expiry(&mut self) -> Verdict {
        let longest = self.clients.leases().longest() / SLOWEST_CLOCK * 1_000_000;
        let begun = self.scheduler.now();
        let period = (longest / 4).max(2 * SECOND + 4 * self.plan.election_timeout());
        let mut end = self.scheduler.now() + longest + 2 * SECOND;
        let mut change_at = u64::MAX;
        if period < longest {
            end += period + longest.min(LEASE_GRACE / SLOWEST_CLOCK * 1_000_000);
            change_at = self.scheduler.now();
        }
        while self.scheduler.now() < end && self.observer.ledger().reference().lease_count() > 0 {
            if self.scheduler.now() >= change_at {
                self.send_to_random_member(Command::Lead, |tag| Event::Lead { tag, to: None });
                self.recorder.coverage().count("leadership transfers while leases expire");
                change_at += period;
                end += 2 * self.plan.election_timeout();
            }
            self.run_until(self.scheduler.now() + POLL_EVERY)?;
        }
        let left = self.observer.ledger().reference().lease_count();
        abandoned_leases_expire_in_time(left, (self.scheduler.now() - begun) / MILLISECOND)
    }

    /// Checks the final state hashes, and the clients' history against the committed log.
    pub(super) fn check_history(&mut self) -> Verdict {
        for id in self.hosts.ids() {
            if let Some(process) = &self.hosts[&id].process {
                published::incremental_hashes_match_recomputed(id, &process.published.state)?;
            }
        }
        self.clients.complete_history(&self.observer);
        let judged = revision_order::check(self.clients.history()).map_err(|anomaly| format!("{anomaly:?}"));
        must(judged, Invariant::HistoriesFollowRevisions, || "the whole history".into())?;
        let alone = |register| register < GROUPS[1];
        let judged = wing_gong::check(self.clients.history(), alone, SEARCH);
        let verdicts = must(judged, Invariant::HistoriesAreLinearizable, || "register".into())?;
        for verdict in verdicts.values() {
            self.recorder.coverage().count(match verdict {
                wing_gong::Verdict::Linearizable => "registers found linearizable by search",
                _ => "registers too long to search",
            });
        }
        Ok(())
    }

    pub(super) fn finish_counting(&mut self) {
        self.recorder.coverage().add("elections won", self.observer.elections());
        self.recorder.coverage().add("entries committed", self.observer.ledger().last().0);
        self.recorder.coverage().add("entries overwritten", self.observer.overwritten());
        self.recorder.coverage().add("seeds", 1);
        self.recorder.coverage().add_checks(take_check_counts());
        self.recorder.coverage().add("steps", self.scheduler.steps());
        self.recorder.flush_counts();
        self.recorder.coverage().add("simulated seconds", self.scheduler.now() / SECOND);
        let decided = self.observer.ledger().decided().last();
        let end = decided.map_or(0, |decided| u64::try_from(decided.hash >> 64).unwrap_or(0));
        self.scheduler.add_to_digest(end);
    }

    /// Checks that all disks are repaired in time. Restarts a member whose damaged file is read only at a start.
    fn await_disk_repairs(&mut self) -> Verdict {
        for id in self.hosts.ids() {
            self.hosts.end_disk_faults(id, &self.scheduler, &self.observer, &mut self.recorder);
        }
        for _ in 0..REPAIR_WITHIN_SECONDS {
            for id in self.hosts.ids() {
                self.hosts.update_repair_state(id, &self.scheduler, &self.observer, &mut self.recorder);
                let disk = &self.hosts[&id].disk;
                let hidden = disk.corrupted_files().iter().any(|name| Disk::is_read_by_restarts_only(name));
                if hidden && self.hosts[&id].process.is_some() {
                    // After a mere kill, the page cache would hide the damage.
                    self.die(id, Death::PowerLost, SECOND);
                }
            }
            if !self.hosts.any_disk_corrupted() {
                break;
            }
            if let Some(id) = self.hosts.leader(&self.observer) {
                self.clients.send_probe(id, false, &mut self.scheduler, &mut self.hosts, &mut self.recorder)?;
            }
            self.run_until(self.scheduler.now() + SECOND)?;
        }
        let corrupted: Vec<(NodeId, Vec<String>)> = self
            .hosts
            .ids()
            .into_iter()
            .filter(|id| self.hosts[id].corrupted.is_some())
            .map(|id| (id, self.hosts[&id].disk.corrupted_files()))
            .collect();
        ensure(corrupted.is_empty(), Invariant::CorruptedDisksAreRepaired, || {
            let must_recover_to: Vec<_> =
                corrupted.iter().map(|(id, _)| self.observer.view(*id).must_recover_to).collect();
            format!("{corrupted:?} are corrupted after {REPAIR_WITHIN_SECONDS} s, and need {must_recover_to:?}")
        })
    }

    /// Checks that each member would recover all acknowledged data after a power loss.
    fn disks_are_intact_at_the_end(&mut self) -> Verdict {
        for id in self.observer.members() {
            let seed = self.scheduler.rng().next();
            let host = &self.hosts[&id];
            if host.disk.is_busy() || host.process.is_none() {
                continue;
            }
            let found = host.disk.dry_run_recovery(&host.options, &self.protocols, seed);
            let found = must(found, Invariant::DisksAreIntactAtTheEnd, || id.to_string())?;
            self.observer.check_final_disk(id, &found)?;
            self.recorder.coverage().count("disks intact at the end");
        }
        Ok(())
    }

    /// Checks that a damaged state is detected once further writes commit.
    fn state_divergence_is_detected(&mut self) -> Verdict {
        for _ in 0..30 {
            if self.hosts.values().all(|host| host.damaged.is_none()) {
                break;
            }
            if let Some(id) = self.hosts.leader(&self.observer) {
                self.clients.send_probe(id, false, &mut self.scheduler, &mut self.hosts, &mut self.recorder)?;
            }
            self.run_until(self.scheduler.now() + SECOND)?;
        }
        let damaged: Vec<NodeId> =
            self.hosts.iter().filter(|(_, host)| host.damaged.is_some()).map(|(id, _)| *id).collect();
        ensure(damaged.is_empty(), Invariant::StateDivergenceIsDetected, || {
            format!("the state of {damaged:?} has diverged, and no member has detected it")
        })
    }

    /// Checks that the ensemble survives stalled links. One link of the leader stalls first, and the others later.
    /// Otherwise all connections would time out together, which would look like a crash.
    fn check_stalled_links(&mut self) -> Verdict {
        let mut others: Vec<NodeId> = self.observer.ledger().membership().all_voters().into_iter().collect();
        let is_wanted = others.len() > 2 && self.plan.faults.contains(&Fault::NoEntries);
        let Some(leader) = self.hosts.leader(&self.observer).filter(|_| is_wanted) else { return Ok(()) };
        others.retain(|id| *id != leader);
        let first = others[0];
        self.links.stall(leader, &[first]);
        self.write_until(leader, "a follower without entries serves old data", |world, _| {
            let is_stale = |status: node::Status| status.leader == Some(leader);
            !world.hosts[&first].process.as_ref().is_some_and(|process| is_stale(process.member.status()))
        })?;
        self.links.stall(leader, &others);
        self.write_until(others[1], "no write commits while the leader's links stall", |_, is_answered| is_answered)?;
        self.recorder.coverage().count("stalled leaders replaced");
        self.links.repair_stalled_links(&mut self.scheduler, &self.hosts, &mut self.recorder);
        self.converge()
    }

    /// Writes once in every election timeout until `is_done` holds. Its second argument is true if the last write got a
    /// reply.
    fn write_until(&mut self, through: NodeId, failure: &str, is_done: impl Fn(&World, bool) -> bool) -> Verdict {
        let end = self.scheduler.now() + TIMEOUTS_TO_ACT * self.plan.election_timeout();
        loop {
            ensure(self.scheduler.now() < end, Invariant::StalledLeadersAreReplaced, || failure.to_owned())?;
            let write =
                self.clients.send_probe(through, false, &mut self.scheduler, &mut self.hosts, &mut self.recorder)?;
            self.run_until(self.scheduler.now() + self.plan.election_timeout())?;
            if is_done(self, matches!(self.clients.history().operations[&write].outcome, Outcome::Replied { .. })) {
                return Ok(());
            }
        }
    }
}
