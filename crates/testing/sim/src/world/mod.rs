//! A whole ensemble in one thread: real members, logs and states; simulated time, network, processes and clients.
//!
//! Everything that will happen stands in one queue, ordered by time and then by when it was put there. Taking the next
//! thing out, doing it and checking what came of it is one step. Nothing else moves time.
//!
//! Parts: [`host`] (machines and processes), [`turns`] (what a member's turn brings about), [`links`] (connections and
//! messages), [`snapshots`] (states as files), [`faults`] (what goes wrong), [`corruption`] (disks that do, and the scrub),
//! [`clients`] (who asks and remembers), [`settle`] (what must come true once nothing goes wrong any more).

#![allow(clippy::too_many_arguments, reason = "a signature lists the other parts that the method reads or changes")]

mod action;
mod clients;
mod faults;
mod hosts;
mod links;
mod operators;
mod recorder;
mod scheduler;
mod settle;
mod transfers;
mod turns;
mod waiter;
mod watchers;

use std::sync::Arc;

use node::{NodeId, Protocol};

use self::action::Action;
use self::clients::Clients;
use self::hosts::Hosts;
use self::links::{Attempted, Links};
use self::recorder::Recorder;
pub use self::recorder::Trace;
use self::scheduler::Scheduler;
use self::transfers::Transfers;
use self::watchers::Watchers;
use crate::clock::{MILLISECOND, SECOND};
use crate::coverage::Coverage;
use crate::drill::Drill;
use crate::invariants::{Observer, Verdict, Violation, take_check_counts};
use crate::network::Network;
use crate::plan::{Plan, Settings};
use crate::registers::Registers;
use crate::rng::Rng;
use crate::sabotage::Sabotage;

/// What a simulation came to when nothing was violated.
#[derive(Clone, Debug)]
pub struct Report {
    /// What was covered.
    pub coverage: Coverage,
    /// Depends on everything that happened: two runs of one seed end with the same.
    pub digest: u64,
    /// How long it took, in simulated nanoseconds.
    pub simulated: u64,
}

/// A simulated ensemble.
pub struct World {
    plan: Plan,
    protocols: Vec<Arc<dyn Protocol>>,
    scheduler: Scheduler,
    hosts: Hosts,
    links: Links,
    transfers: Transfers,
    clients: Clients,
    watchers: Watchers,
    observer: Observer,
    recorder: Recorder,
}

impl World {
    /// The world of a seed, before anything happened.
    #[must_use]
    pub fn new(seed: u64, settings: Settings, trace: Option<Trace>) -> World {
        // What an earlier world on this thread looked at is not this one's.
        let _ = take_check_counts();
        let mut chance = Rng::new(seed);
        let mut plan = Plan::draw(&mut chance, settings);
        let hanging_reads = seed % 4 == 1 && plan.drill.is_none() && plan.sabotage.is_none();
        if hanging_reads {
            plan.limits.log_memory_bytes = chance.magnitude(64, 1 << 10);
            plan.limits.snapshot_log_bytes = chance.magnitude(2 << 10, 32 << 10);
        }
        let members: Vec<NodeId> = (1..=plan.members + plan.spares).map(NodeId).collect();
        let protocols: Vec<Arc<dyn Protocol>> = vec![Arc::new(Registers)];
        let hosts = Hosts::new(&members, &plan, hanging_reads, &mut chance);
        let initial: Vec<_> = hosts.iter().map(|(&id, host)| (id, host.options.initial_membership())).collect();
        let mut network = Network::new(&members, plan.network, plan.limits.peer_queue_bytes as u64, chance.branch());
        if plan.sabotage == Some(Sabotage::LossyLanes) {
            network.sabotage_lanes();
        }
        let clients = Clients::new(&plan, &mut chance);
        let watchers = Watchers::new(&plan, &mut chance);
        let mut world = World {
            scheduler: Scheduler::new(seed, chance, plan.fault_span),
            hosts,
            links: Links::new(network, protocols.clone()),
            transfers: Transfers::default(),
            clients,
            watchers,
            observer: Observer::new(initial, Registers.tables()),
            recorder: Recorder::new(trace),
            protocols,
            plan,
        };
        world.begin();
        world
    }

    /// Lets everything happen: faults and load, then the time in which all must become well, then the judgement over
    /// all that clients remember.
    ///
    /// # Errors
    /// The first invariant that does not hold.
    pub fn run(&mut self) -> Result<Report, Violation> {
        self.run_until(self.plan.duration)?;
        self.settle()?;
        self.judge()?;
        self.finish_counting();
        Ok(Report {
            coverage: self.recorder.coverage().clone(),
            digest: self.scheduler.digest(),
            simulated: self.scheduler.now(),
        })
    }

    /// Lets everything happen up to a moment, and tells how many steps that were.
    pub(crate) fn steps_until(&mut self, end: u64) -> Result<u64, Violation> {
        self.run_until(end)?;
        Ok(self.scheduler.steps())
    }

    /// The present, in true nanoseconds since the beginning.
    #[must_use]
    pub fn now(&self) -> u64 {
        self.scheduler.now()
    }

    fn begin(&mut self) {
        for id in self.hosts.ids() {
            let at = self.scheduler.rng().below(20 * MILLISECOND);
            self.scheduler.at(at, Action::Start { id, life: 0 });
        }
        self.clients.start_clients(&mut self.scheduler);
        self.watchers.start_watchers(&mut self.scheduler, &self.clients);
        let first = SECOND + self.scheduler.rng().below(2 * SECOND);
        self.scheduler.at(first, Action::Fault);
        let plan = format!("{:?}", self.plan);
        self.recorder.note("world", || plan);
    }

    fn run_until(&mut self, end: u64) -> Verdict {
        while let Some(action) = self.scheduler.pop_until(end)? {
            self.recorder.set_time(self.scheduler.now());
            self.act(action)?;
            if let Some(Drill { blow, .. }) = self.plan.drill.filter(|drill| drill.step == self.scheduler.steps()) {
                self.strike_leader(blow);
            }
        }
        self.recorder.set_time(end);
        Ok(())
    }

    fn act(&mut self, action: Action) -> Verdict {
        match action {
            Action::Turn { id, token } => self.turn(id, token)?,
            Action::Deliver(due) => self.links.deliver(due, &mut self.scheduler, &mut self.hosts, &mut self.recorder),
            Action::Arrive { to, from, message } => {
                self.links.arrive(to, from, *message, &mut self.scheduler, &mut self.hosts, &mut self.recorder)
            }
            Action::Attempt(pair) => {
                if self.links.attempt(pair, &mut self.scheduler, &mut self.hosts, &mut self.recorder)
                    == Attempted::VersionMismatch
                {
                    self.part_for_versions(pair);
                }
            }
            Action::Learn { id, life, peer, generation, stands } => self.links.learn(
                id,
                life,
                peer,
                generation,
                stands,
                &mut self.scheduler,
                &mut self.hosts,
                &mut self.recorder,
            ),
            Action::Silent { way, since } => {
                self.links.silent(way, since, &mut self.scheduler, &self.hosts, &mut self.recorder)
            }
            Action::LaneTimeout { way, generation } => {
                self.links.end_stalled_lane(way, generation, &mut self.scheduler, &self.hosts, &mut self.recorder)
            }
            Action::Synced { id, life } => {
                self.hosts.synced(id, life, &mut self.scheduler, &mut self.observer, &mut self.recorder)?
            }
            Action::RetryFullDisk { id, life } => {
                self.hosts.retry_full_disk(id, life, &mut self.scheduler, &mut self.observer, &mut self.recorder)?
            }
            Action::Saved { id, life } => {
                self.hosts.snapshot_saved(id, life, &mut self.scheduler, &mut self.observer, &mut self.recorder)
            }
            Action::Fetch { id, life, read } => {
                self.hosts.fetch(id, life, read, &mut self.scheduler, &mut self.recorder, &self.plan)?
            }
            Action::Decided { id, life, event } => self.hosts.job_done(id, life, *event, &mut self.scheduler),
            Action::Carry { from, life, to } => self.transfers.carry(
                from,
                life,
                to,
                &mut self.scheduler,
                &mut self.hosts,
                &self.links,
                &mut self.observer,
                &mut self.recorder,
            )?,
            Action::Scrub { id, life } => {
                self.hosts.scrub(id, life, &mut self.scheduler, &self.observer, &mut self.recorder, &self.plan)?
            }
            Action::Start { id, life } => self.start(id, life)?,
            Action::Resume { id, since } => self.hosts.resume(id, since, &mut self.scheduler, &mut self.recorder),
            Action::Stop { id, life } => self.hosts.finish_stop(id, life, &mut self.scheduler),
            Action::Client { client, token } => {
                self.clients.client(client, token, &mut self.scheduler, &mut self.hosts, &mut self.recorder)?
            }
            Action::Watcher(watcher) => self.watchers.watcher(
                watcher,
                &mut self.scheduler,
                &self.hosts,
                &self.clients,
                &self.observer,
                &mut self.recorder,
            )?,
            Action::Dispatch { id, life } => self.hosts.dispatch(id, life),
            Action::Replace(id) => self.replace(id),
            Action::Fault => self.fault(),
            Action::Strike { epoch, strike } if epoch == self.scheduler.epoch() => self.strike(strike),
            Action::Fade { epoch, fading } if epoch == self.scheduler.epoch() => self.fade(fading),
            Action::Strike { .. } | Action::Fade { .. } => {}
        }
        Ok(())
    }
}
