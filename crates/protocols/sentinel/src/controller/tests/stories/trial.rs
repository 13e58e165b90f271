//! A trial: one story under Conclave and under the model of Sentinel, and the rules that judge it.

use std::fmt::Write as _;
use std::mem::take;

use super::super::server::{Model, address};
use super::super::world::World;
use super::sentinels::Sentinels;
use super::side::{Coordinator as _, Pace, Side, conclave, is_writable};
use super::story::{Event, Persistence, Story};

/// A broken rule.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Finding {
    /// Conclave ends without a write that Sentinel keeps, and `status` names no server that has it.
    LostWrite,
    TwoMasters,
    /// Conclave has no master, although Sentinel has one with all its writes.
    StaysDown,
}

/// The end of a story that breaks no rule, the best first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Outcome {
    /// The master has a write that Sentinel has lost.
    KeptMore,
    KeptTheSame,
    /// A server keeps data of its own, and waits for an operator.
    Held,
    /// The story's own faults have destroyed each copy of a write, while a quick failover had swapped the roles. Under Sentinel the
    /// same faults hit a replica.
    Destroyed,
}

#[derive(Clone)]
pub(super) struct Trial {
    pub(super) story: Story,
    pub(super) conclave: Side<World>,
    sentinel: Side<Sentinels>,
    pace: Pace,
    /// Sentinel had lost a write of Conclave's master when the model began anew.
    has_kept_more: bool,
    /// The writes that a full copy has erased from one of Conclave's servers, while it had a quorum.
    erased: Vec<u64>,
}

impl Trial {
    pub(super) fn new(persistence: &[Persistence], pace: Pace) -> Trial {
        let world = conclave(pace.servers(persistence), &pace);
        let sentinels = Sentinels::new(pace.servers(persistence), 0, pace, world.now);
        Trial {
            story: Story { servers: persistence.to_vec(), events: Vec::new() },
            conclave: Side::new(world, persistence, pace),
            sentinel: Side::new(sentinels, persistence, pace),
            pace,
            has_kept_more: false,
            erased: Vec::new(),
        }
    }

    pub(super) fn of(story: &Story, pace: Pace) -> Trial {
        let mut trial = Trial::new(&story.servers, pace);
        story.events.iter().for_each(|event| trial.take(*event));
        trial
    }

    pub(super) fn take(&mut self, event: Event) {
        self.story.events.push(event);
        self.conclave.take(event);
        // Without a quorum, no coordinator can keep a replica from copying its restarted master.
        let erased = self.conclave.coordinator.servers.iter_mut().flat_map(|server| take(&mut server.erased));
        self.erased.extend(erased.filter(|_| self.story.has_quorum()));
        self.sentinel.take(event);
        self.align_roles();
    }

    /// Once a failover has ended without a loss, the two sides may have different masters. The same fault would then hit a master on one
    /// side, and a replica on the other. So the model begins anew, with Conclave's servers. It also does so once all servers are linked.
    fn align_roles(&mut self) {
        let world = &self.conclave.coordinator;
        let own_master = self.sentinel.coordinator.named_master();
        let follows = |server: &Model| !server.is_dead && server.upstream == Some(address(world.master()));
        let has_ended =
            if own_master == world.master() { self.is_whole() } else { follows(&world.servers[own_master]) };
        let Some(master) = self.conclave.master().filter(|_| has_ended) else { return };
        if self.expected().all(|write| master.data.contains(&write)) {
            self.has_kept_more |= self.keeps_more(master);
            self.sentinel.coordinator = Sentinels::new(world.servers.clone(), world.master(), self.pace, world.now);
            self.sentinel.coordinator.set_quorum(self.story.has_quorum());
            self.sentinel.acknowledged.clone_from(&self.conclave.acknowledged);
        }
    }

    /// Whether all of Conclave's replicas are linked to its master.
    fn is_whole(&self) -> bool {
        let master = Some(address(self.conclave.coordinator.master()));
        let is_linked = |server: &&Model| !server.is_dead && server.is_linked && server.upstream == master;
        self.conclave.servers().iter().filter(is_linked).count() + 1 == self.story.servers.len()
    }

    /// The writes that both sides have acknowledged, and that Sentinel's master has.
    fn expected(&self) -> impl Iterator<Item = u64> {
        let kept = &self.sentinel.servers()[self.sentinel.coordinator.named_master()].data;
        self.conclave.acknowledged.intersection(&self.sentinel.acknowledged).copied().filter(|one| kept.contains(one))
    }

    fn keeps_more(&self, master: &Model) -> bool {
        let kept = &self.sentinel.servers()[self.sentinel.coordinator.named_master()].data;
        self.sentinel.acknowledged.iter().any(|write| master.data.contains(write) && !kept.contains(write))
    }

    /// Judges two endings. In one, all faults end at once. In the other, the dead servers first stay away for long.
    pub(super) fn judge(&self) -> Result<Outcome, (Finding, Box<Trial>)> {
        let mut outcome = self.clone().recover()?;
        if (0..self.story.servers.len()).any(|index| !self.story.runs(index)) {
            let mut trial = self.clone();
            if !trial.story.has_quorum() {
                trial.take(Event::RegainQuorum);
            }
            trial.take(Event::LongWait);
            outcome = outcome.max(trial.check_roles()?.recover()?);
        }
        Ok(outcome)
    }

    /// Ends all faults, and compares the data.
    fn recover(mut self) -> Result<Outcome, (Finding, Box<Trial>)> {
        self.story.recovery().into_iter().for_each(|event| self.take(event));
        let trial = self.check_roles()?;
        trial.compare().map_err(|finding| (finding, Box::new(trial)))
    }

    /// Conclave may wait for `failover-timeout` before it promotes an empty server.
    fn check_roles(mut self) -> Result<Trial, (Finding, Box<Trial>)> {
        let deadline = self.conclave.coordinator.now + self.pace.failover_timeout;
        while let Some(finding) = self.wrong_roles() {
            if self.conclave.coordinator.now >= deadline {
                return Err((finding, Box::new(self)));
            }
            self.take(Event::LongWait);
        }
        Ok(self)
    }

    fn wrong_roles(&self) -> Option<Finding> {
        let has_all = |master: &Model| self.sentinel.acknowledged.iter().all(|write| master.data.contains(write));
        if self.conclave.servers().iter().filter(|server| is_writable(server)).count() > 1 {
            return Some(Finding::TwoMasters);
        }
        (self.conclave.master().is_none() && self.sentinel.master().is_some_and(has_all)).then_some(Finding::StaysDown)
    }

    fn compare(&self) -> Result<Outcome, Finding> {
        let master = self.conclave.master().ok_or(Finding::StaysDown)?;
        let held = self.conclave.coordinator.held();
        let servers = self.conclave.servers();
        let mut outcome = match () {
            () if !held.is_empty() => Outcome::Held,
            () if self.has_kept_more || self.keeps_more(master) => Outcome::KeptMore,
            () => Outcome::KeptTheSame,
        };
        for write in self.expected().filter(|write| !master.data.contains(write)) {
            if held.iter().any(|index| servers[*index].data.contains(&write)) {
                continue;
            }
            if self.erased.contains(&write) || servers.iter().any(|server| server.data.contains(&write)) {
                return Err(Finding::LostWrite);
            }
            outcome = Outcome::Destroyed;
        }
        Ok(outcome)
    }

    /// The causes of Conclave's decisions.
    pub(super) fn causes(&self) -> String {
        let records = self.conclave.coordinator.records.iter().filter(|record| !record.is_routine);
        let mut causes: Vec<&str> = records.map(|record| record.cause.as_str()).collect();
        causes.dedup();
        causes.join("; ")
    }

    /// The story, the servers of both sides, and Conclave's decisions.
    pub(super) fn describe(&self) -> String {
        let mut text = format!("{}\n", self.story);
        let sides = [("Conclave", self.conclave.servers()), ("Sentinel", self.sentinel.servers())];
        for (side, index, server) in sides
            .iter()
            .flat_map(|(side, servers)| servers.iter().enumerate().map(move |(index, server)| (side, index, server)))
        {
            let role = server.upstream.as_ref().map_or("master".to_owned(), |master| format!("replica of {master}"));
            let state = if server.is_dead { "dead " } else { "" };
            writeln!(text, "  {side}: {} is a {state}{role} with {:x?}", address(index), server.data).unwrap();
        }
        for record in self.conclave.coordinator.records.iter().filter(|record| !record.is_routine) {
            writeln!(text, "  {}: {}: {}", record.action, record.cause, record.evidence).unwrap();
        }
        format!("{text}  obstacle: {}", self.conclave.coordinator.obstacle())
    }
}
