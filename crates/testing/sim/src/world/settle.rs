//! After the faults: everything is healed, and within a bounded time all must be well. Then clients' memories are
//! judged as a whole.

use member::release::NEWEST_VERSION;
use node::{Event, NodeId};
use raft::LogId;

use super::World;
use super::action::Action;
use super::clients::GROUPS;
use super::waiter::Order;
use crate::check::{Outcome, revision_order, wing_gong};
use crate::clock::{MILLISECOND, SECOND};
use crate::disk::{Death, Disk};
use crate::fault::Fault;
use crate::invariants::leases::{SLOWEST_CLOCK, leases_end_within_their_bound};
use crate::invariants::{Invariant, Verdict, clients, ensure, must, published, take_check_counts, violation};

/// How long it may take after the faults until every disk is whole, in seconds. A damaged segment that cannot be let go at
/// once is told of again after half a minute.
const WHOLE_WITHIN: u64 = 240;

/// How many election timeouts (of the longest kind) it may take until one leader exists and all are equal.
const TIMEOUTS_TO_CONVERGE: u64 = 20;

/// What restarts and reconnections may take beside that, in nanoseconds.
const GRACE: u64 = 8 * SECOND;

/// How many election timeouts (of the longest kind) healthy members that hear each other may take to elect a leader: several
/// times what those that are far apart ever take, for chance decides how often they split the vote.
const TIMEOUTS_TO_ELECT: u64 = 10;

/// A healthy ensemble answers within this time, in nanoseconds.
const ANSWER_WITHIN: u64 = SECOND;

/// The time that all new leaders together add to a lease for its holder to find them, in nanoseconds.
const LEASE_GRACE: u64 = 10 * SECOND;

/// How often it is looked whether all is well.
const LOOK_EVERY: u64 = 50 * MILLISECOND;

/// What the search for an order may cost.
const SEARCH: wing_gong::Bounds = wing_gong::Bounds { calls: 500, configurations: 20_000 };

/// The longest election timeouts within which members must act on a stall.
const TIMEOUTS_TO_ACT: u64 = 40;

impl World {
    /// Heals everything and sees to it that all becomes well in time.
    pub(super) fn settle(&mut self) -> Verdict {
        self.recorder.note("world", || "everything is healed".into());
        self.heal();
        self.damage_is_noticed()?;
        self.disks_become_whole()?;
        let healed = self.scheduler.now();
        self.converge()?;
        self.recorder
            .coverage()
            .greatest("most milliseconds to converge", (self.scheduler.now() - healed) / MILLISECOND);
        self.outlive_the_leader()?;
        self.outlive_stalled_links()?;
        self.serve()?;
        self.run_until(
            self.scheduler.now() + u64::try_from(self.plan.limits.request_timeout.as_nanos()).unwrap_or(0) + SECOND,
        )?;
        for id in self.hosts.ids() {
            let waiting = self.hosts[&id].process.as_ref().map_or(0, |process| process.waiting.len());
            clients::requests_are_answered(id, waiting)?;
        }
        self.outlive_leases()?;
        self.converge()?;
        self.disks_end_whole()?;
        self.run_until(self.scheduler.now() + 2 * SECOND)?;
        self.watchers.watchers_catch_up(&self.hosts, &self.clients, &self.observer, &mut self.recorder)
    }

    /// Waits until one leader exists that all follow, and all are equal, and that has lasted: what was true at the
    /// moment of healing may be the lull before the next election.
    fn converge(&mut self) -> Verdict {
        let lasts = 2 * self.plan.election_timeout();
        let end = self.scheduler.now() + TIMEOUTS_TO_CONVERGE * self.plan.election_timeout() + GRACE;
        let mut well_since = None;
        loop {
            match self.what_is_not_well() {
                None if self.scheduler.now() - *well_since.get_or_insert(self.scheduler.now()) >= lasts => {
                    return ensure(true, Invariant::HealedConverges, String::new);
                }
                None => {}
                Some(why) if self.scheduler.now() >= end => return Err(violation(Invariant::HealedConverges, why)),
                Some(_) => well_since = None,
            }
            self.run_until(self.scheduler.now() + LOOK_EVERY)?;
        }
    }

    /// The leader dies, and all others notice it in the same moment: sooner or later one of them is elected, and it must be
    /// sooner. While there are faults nobody can say so, for an election that a fault disturbs begins anew.
    fn outlive_the_leader(&mut self) -> Verdict {
        let voters = self.observer.ledger().membership().all_voters().len();
        let Some(leader) = self.hosts.leader(&self.observer).filter(|_| voters > 2) else { return Ok(()) };
        let most = TIMEOUTS_TO_ELECT * self.plan.election_timeout();
        let died = self.scheduler.now();
        self.die(leader, Death::Killed, most);
        while self.hosts.leader(&self.observer).is_none() {
            ensure(self.scheduler.now() <= died + most, Invariant::LeadersHaveSuccessors, || {
                let milliseconds = (self.scheduler.now() - died) / MILLISECOND;
                format!("{leader} died {milliseconds} ms ago, and none of the others leads")
            })?;
            self.run_until(self.scheduler.now() + LOOK_EVERY)?;
        }
        self.recorder
            .coverage()
            .greatest("most milliseconds without a leader that died", (self.scheduler.now() - died) / MILLISECOND);
        let life = self.hosts[&leader].life;
        self.scheduler.after(0, Action::Start { id: leader, life });
        self.converge()
    }

    /// What keeps the ensemble from being well, in words.
    fn what_is_not_well(&self) -> Option<String> {
        let Some(leader) = self.hosts.leader(&self.observer) else { return Some("there is no leader".into()) };
        let last = self.observer.ledger().last();
        let members = self.observer.members();
        if let Some(removed) = self.hosts.ids().into_iter().find(|&id| {
            self.observer.ledger().ever_belonged(id) && !members.contains(&id) && self.will_be_told(id, &members)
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

    /// Whether a removed member that runs will hear of its removal. One that heard nothing of the ensemble waits to be added
    /// again, and one that knows none of the present members can ask nobody.
    fn will_be_told(&self, id: NodeId, members: &[NodeId]) -> bool {
        let Some(process) = &self.hosts[&id].process else { return false };
        process.member.raft().last() != LogId::default() && members.iter().any(|&member| self.hosts.knows(id, member))
    }

    /// A fresh write through each member, seen by a fresh read through each.
    fn serve(&mut self) -> Verdict {
        for id in self.observer.members() {
            let write =
                self.clients.ask_freshly(id, false, &mut self.scheduler, &mut self.hosts, &mut self.recorder)?;
            self.run_until(self.scheduler.now() + ANSWER_WITHIN)?;
            let done = matches!(self.clients.history().operations[&write].outcome, Outcome::Replied { .. });
            ensure(done, Invariant::HealedServes, || {
                format!("a write through {id} is not answered; {}", self.health())
            })?;
        }
        for id in self.observer.members() {
            let read = self.clients.ask_freshly(id, true, &mut self.scheduler, &mut self.hosts, &mut self.recorder)?;
            self.run_until(self.scheduler.now() + ANSWER_WITHIN)?;
            let done = matches!(self.clients.history().operations[&read].outcome, Outcome::Replied { .. });
            ensure(done, Invariant::HealedServes, || {
                format!("a read through {id} is not answered; {}", self.health())
            })?;
        }
        Ok(())
    }

    fn health(&self) -> String {
        self.what_is_not_well().unwrap_or_else(|| "otherwise all is well".into())
    }

    /// Nobody keeps a lease any more: each must end in its time. Leadership moves several times within the longest TTL, unless that is
    /// short. Only the first change may start a lease again.
    fn outlive_leases(&mut self) -> Verdict {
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
                self.order_from_somebody(Order::Lead, |tag| Event::Lead { tag, to: None });
                self.recorder.coverage().count("hand-overs while leases run out");
                change_at += period;
                end += 2 * self.plan.election_timeout();
            }
            self.run_until(self.scheduler.now() + LOOK_EVERY)?;
        }
        let left = self.observer.ledger().reference().lease_count();
        leases_end_within_their_bound(left, (self.scheduler.now() - begun) / MILLISECOND)
    }

    /// Judges what clients remember against what was decided.
    pub(super) fn judge(&mut self) -> Verdict {
        for id in self.hosts.ids() {
            if let Some(process) = &self.hosts[&id].process {
                published::running_hashes_are_true(id, &process.published.state)?;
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
        self.recorder.coverage().add("entries decided", self.observer.ledger().last().0);
        self.recorder.coverage().add("entries overwritten", self.observer.overwritten());
        self.recorder.coverage().add("seeds", 1);
        self.recorder.coverage().looked_at(take_check_counts());
        self.recorder.coverage().add("steps", self.scheduler.steps());
        self.recorder.flush_counts();
        self.recorder.coverage().add("simulated seconds", self.scheduler.now() / SECOND);
        let decided = self.observer.ledger().decided().last();
        let end = decided.map_or(0, |decided| u64::try_from(decided.hash >> 64).unwrap_or(0));
        self.scheduler.add_to_digest(end);
    }

    /// After the faults: every disk is whole in time. What only a restart reads is found by one.
    fn disks_become_whole(&mut self) -> Verdict {
        for id in self.hosts.ids() {
            self.hosts.end_harm(id, &self.scheduler, &self.observer, &mut self.recorder);
        }
        for _ in 0..WHOLE_WITHIN {
            for id in self.hosts.ids() {
                self.hosts.look_whether_whole(id, &self.scheduler, &self.observer, &mut self.recorder);
                let disk = &self.hosts[&id].disk;
                let hidden = disk.corrupted_files().iter().any(|name| Disk::is_read_by_restarts_only(name));
                if hidden && self.hosts[&id].process.is_some() {
                    // A system that lives on would show what it still has in its cache.
                    self.die(id, Death::PowerLost, SECOND);
                }
            }
            if !self.hosts.anybody_harmed() {
                break;
            }
            if let Some(id) = self.hosts.leader(&self.observer) {
                self.clients.ask_freshly(id, false, &mut self.scheduler, &mut self.hosts, &mut self.recorder)?;
            }
            self.run_until(self.scheduler.now() + SECOND)?;
        }
        let harmed: Vec<(NodeId, Vec<String>)> = self
            .hosts
            .ids()
            .into_iter()
            .filter(|id| self.hosts[id].harmed.is_some())
            .map(|id| (id, self.hosts[&id].disk.corrupted_files()))
            .collect();
        ensure(harmed.is_empty(), Invariant::HarmedDisksBecomeWhole, || {
            let owed: Vec<_> = harmed.iter().map(|(id, _)| self.observer.view(*id).owed).collect();
            format!("{harmed:?} are still harmed after {WHOLE_WITHIN} s, and owe {owed:?}")
        })
    }

    /// In the end: whatever becomes of a member's machine now, its disk holds what everybody's does.
    fn disks_end_whole(&mut self) -> Verdict {
        for id in self.observer.members() {
            let seed = self.scheduler.rng().next();
            let host = &self.hosts[&id];
            if host.disk.is_busy() || host.process.is_none() {
                continue;
            }
            let found = host.disk.dry_run_recovery(&host.options, &self.protocols, seed);
            let found = must(found, Invariant::DisksEndWhole, || id.to_string())?;
            self.observer.holds_everything(id, &found)?;
            self.recorder.coverage().count("disks that ended whole");
        }
        Ok(())
    }

    /// After the faults: whoever is damaged is noticed as soon as anything is decided.
    fn damage_is_noticed(&mut self) -> Verdict {
        for _ in 0..30 {
            if self.hosts.values().all(|host| host.damaged.is_none()) {
                break;
            }
            if let Some(id) = self.hosts.leader(&self.observer) {
                self.clients.ask_freshly(id, false, &mut self.scheduler, &mut self.hosts, &mut self.recorder)?;
            }
            self.run_until(self.scheduler.now() + SECOND)?;
        }
        let damaged: Vec<NodeId> =
            self.hosts.iter().filter(|(_, host)| host.damaged.is_some()).map(|(id, _)| *id).collect();
        ensure(damaged.is_empty(), Invariant::DamageIsNoticed, || {
            format!("the state of {damaged:?} differs from all others, and nobody has noticed")
        })
    }

    /// In a healthy ensemble, one link of the leader stalls, and later all do. So the connections do not time out together, which
    /// would look like a crash.
    fn outlive_stalled_links(&mut self) -> Verdict {
        let mut others: Vec<NodeId> = self.observer.ledger().membership().all_voters().into_iter().collect();
        let is_upgraded = others.iter().all(|id| self.hosts[id].peer_version == NEWEST_VERSION);
        let is_wanted = is_upgraded && others.len() > 2 && self.plan.faults.contains(&Fault::NoEntries);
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
        self.links.heal_stalled_links(&mut self.scheduler, &self.hosts, &mut self.recorder);
        self.converge()
    }

    /// Writes once in every election timeout until `is_done`, which learns whether the last write was answered.
    fn write_until(&mut self, through: NodeId, failure: &str, is_done: impl Fn(&World, bool) -> bool) -> Verdict {
        let end = self.scheduler.now() + TIMEOUTS_TO_ACT * self.plan.election_timeout();
        loop {
            ensure(self.scheduler.now() < end, Invariant::StalledLeadersAreReplaced, || failure.to_owned())?;
            let write =
                self.clients.ask_freshly(through, false, &mut self.scheduler, &mut self.hosts, &mut self.recorder)?;
            self.run_until(self.scheduler.now() + self.plan.election_timeout())?;
            if is_done(self, matches!(self.clients.history().operations[&write].outcome, Outcome::Replied { .. })) {
                return Ok(());
            }
        }
    }
}
