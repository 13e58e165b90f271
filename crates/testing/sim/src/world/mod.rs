//! The main simulation: real members, logs and states, with simulated time, network, processes and clients.
//!
//! All future actions wait in one queue. A *step* runs the next action and checks its effects. Times are simulated
//! nanoseconds since the start of the run.
//!
//! [`World`] consists of parts that own their fields, and get the other parts as arguments:
//!
//! - [`scheduler`]: the clock, the queue of [`action`]s and the digest.
//! - [`recorder`]: the coverage counters and the trace.
//! - [`hosts`]: machines, disks and processes.
//! - [`links`]: connections and messages.
//! - [`transfers`]: snapshots that are being sent.
//! - [`clients`]: requests, leases and their history.
//! - [`watchers`]: watches and their checks.
//!
//! Only this file and five others can change all parts: [`turns`] runs the members, [`faults`] and [`ordinary_day`]
//! inject faults, [`operators`] changes the membership, and [`settle`] checks liveness after the faults.

#![allow(clippy::too_many_arguments, reason = "a signature lists the other parts that the method reads or changes")]

mod action;
mod clients;
mod faults;
mod hosts;
mod links;
mod one_copy;
mod operators;
mod ordinary_day;
mod recorder;
mod scheduler;
mod settle;
mod transfers;
mod turns;
mod waiter;
mod watchers;

use std::sync::Arc;

use node::{NodeId, Protocol};
use raft::Term;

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

/// The result of a run without a violation.
#[derive(Clone, Debug)]
pub struct Report {
    /// Counts of the events, faults and checks.
    pub coverage: Coverage,
    /// A hash of all steps. Two runs of one seed have the same digest.
    pub digest: u64,
    /// The duration of the run, in simulated nanoseconds.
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
    /// On an ordinary day: the leader and its term, if the last event must not have ended them.
    staying: Option<(NodeId, Term)>,
}

impl World {
    /// Builds the simulation of a seed, at time 0.
    #[must_use]
    pub fn new(seed: u64, settings: Settings, trace: Option<Trace>) -> World {
        // Discard the counts of an earlier run on this thread.
        let _ = take_check_counts();
        let mut rng = Rng::new(seed);
        let mut plan = Plan::draw(&mut rng, settings);
        let is_random = plan.drill.is_none() && plan.sabotage.is_none();
        if seed % 8 == 7 && is_random {
            plan = plan.for_ordinary_day(&mut rng);
        }
        let hanging_reads = seed % 4 == 1 && is_random;
        if hanging_reads {
            plan.limits.log_memory_bytes = rng.magnitude(64, 1 << 10);
            plan.limits.snapshot_log_bytes = rng.magnitude(2 << 10, 32 << 10);
        }
        let members: Vec<NodeId> = (1..=plan.members + plan.spares).map(NodeId).collect();
        let protocols: Vec<Arc<dyn Protocol>> = vec![Arc::new(Registers)];
        let hosts = Hosts::new(&members, &plan, hanging_reads, &mut rng);
        let initial: Vec<_> = hosts.iter().map(|(&id, host)| (id, host.options.initial_membership())).collect();
        let mut network = Network::new(&members, plan.network, plan.limits.peer_queue_bytes as u64, rng.branch());
        if plan.sabotage == Some(Sabotage::LossyLanes) {
            network.sabotage_lanes();
        }
        let clients = Clients::new(&plan, &mut rng);
        let watchers = Watchers::new(&plan, &mut rng);
        let mut world = World {
            scheduler: Scheduler::new(seed, rng, plan.fault_span),
            hosts,
            links: Links::new(network, protocols.clone()),
            transfers: Transfers::default(),
            clients,
            watchers,
            observer: Observer::new(initial, Registers.tables()),
            recorder: Recorder::new(trace),
            staying: None,
            protocols,
            plan,
        };
        world.begin();
        world
    }

    /// Runs the fault phase, then the liveness checks, and then the checks of the clients' history.
    ///
    /// # Errors
    /// The first violated invariant.
    pub fn run(&mut self) -> Result<Report, Violation> {
        self.run_until(self.plan.duration)?;
        self.settle()?;
        self.check_history()?;
        self.finish_counting();
        Ok(Report {
            coverage: self.recorder.coverage().clone(),
            digest: self.scheduler.digest(),
            simulated: self.scheduler.now(),
        })
    }

    /// Runs until `end`, and returns the number of steps since the start.
    pub(crate) fn steps_until(&mut self, end: u64) -> Result<u64, Violation> {
        self.run_until(end)?;
        Ok(self.scheduler.steps())
    }

    /// The simulated time, in nanoseconds since the start.
    #[must_use]
    pub fn now(&self) -> u64 {
        self.scheduler.now()
    }

    fn begin(&mut self) {
        for id in self.hosts.ids() {
            let at = self.scheduler.rng().below(20 * MILLISECOND);
            self.scheduler.at(at, Action::Start { id, incarnation: 0 });
        }
        self.clients.start_clients(&mut self.scheduler);
        self.watchers.start_watchers(&mut self.scheduler, &self.clients);
        let first = SECOND + self.scheduler.rng().below(2 * SECOND);
        self.scheduler.at(first, Action::Fault);
        let plan = format!("{:?}", self.plan);
        self.recorder.trace("world", || plan);
    }

    fn run_until(&mut self, end: u64) -> Verdict {
        while let Some(action) = self.scheduler.pop_until(end)? {
            self.recorder.set_time(self.scheduler.now());
            self.act(action)?;
            if let Some(Drill { fault, .. }) = self.plan.drill.filter(|drill| drill.step == self.scheduler.steps()) {
                self.inject_leader_fault(fault);
            }
        }
        self.recorder.set_time(end);
        Ok(())
    }

    fn act(&mut self, action: Action) -> Verdict {
        let World { plan, scheduler, hosts, links, transfers, clients, watchers, observer, recorder, .. } = self;
        match action {
            Action::Turn { id, token } => self.turn(id, token)?,
            Action::Deliver(due) => links.deliver(due, scheduler, hosts, recorder),
            Action::Arrive { to, from, message } => links.arrive(to, from, *message, scheduler, hosts, recorder),
            Action::Attempt(pair) => {
                if links.attempt(pair, scheduler, hosts, recorder) == Attempted::VersionMismatch {
                    self.upgrade_old_program(pair);
                }
            }
            Action::Learn { id, incarnation, peer, generation, is_open } => {
                links.learn(id, incarnation, peer, generation, is_open, scheduler, hosts, recorder);
            }
            Action::Silent { direction, since } => links.silent(direction, since, scheduler, hosts, recorder),
            Action::LaneTimeout { direction, generation } => {
                links.end_stalled_lane(direction, generation, scheduler, hosts, recorder);
            }
            Action::Synced { id, incarnation } => hosts.synced(id, incarnation, scheduler, observer, recorder)?,
            Action::RetryFullDisk { id, incarnation } => {
                hosts.retry_full_disk(id, incarnation, scheduler, observer, recorder)?;
            }
            Action::Saved { id, incarnation } => hosts.snapshot_saved(id, incarnation, scheduler, observer, recorder),
            Action::Fetch { id, incarnation, read } => hosts.fetch(id, incarnation, read, scheduler, recorder, plan)?,
            Action::Decided { id, incarnation, event } => hosts.job_done(id, incarnation, *event, scheduler),
            Action::Transfer { from, incarnation, to } => {
                transfers.advance(from, incarnation, to, scheduler, hosts, links, observer, recorder)?;
            }
            Action::Scrub { id, incarnation } => hosts.scrub(id, incarnation, scheduler, observer, recorder, plan)?,
            Action::Start { id, incarnation } => self.start(id, incarnation)?,
            Action::Resume { id, since } => hosts.resume(id, since, scheduler, recorder),
            Action::Stop { id, incarnation } => hosts.finish_stop(id, incarnation, scheduler),
            Action::Client { client, token } => clients.client(client, token, scheduler, hosts, recorder)?,
            Action::Watcher(watcher) => watchers.watcher(watcher, scheduler, hosts, clients, observer, recorder)?,
            Action::Dispatch { id, incarnation } => hosts.dispatch(id, incarnation),
            Action::Replace(id) => self.replace(id),
            Action::Fault if plan.is_ordinary_day => self.ordinary_event()?,
            Action::Fault => self.fault(),
            Action::FaultStep { epoch, fault_step } if epoch == scheduler.epoch() => self.fault_step(fault_step),
            Action::EndFault { epoch, undo } if epoch == scheduler.epoch() => self.end_fault(undo),
            Action::FaultStep { .. } | Action::EndFault { .. } => {}
        }
        Ok(())
    }
}
