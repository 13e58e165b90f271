//! Simulated watchers. Each member has a real *hub*, which dispatches changes to the *mailboxes* of its watchers.
//!
//! Some watchers follow a range across reconnections, as etcd's clients do. Others set a one-shot watch on one
//! register, as ZooKeeper's clients do. Their events are compared with the committed changes.

use node::{Delivery, Interest, Mailbox, NodeId};

use super::action::Action;
use super::clients::{Clients, GROUPS};
use super::hosts::Hosts;
use super::recorder::Recorder;
use super::scheduler::Scheduler;
use crate::clock::SECOND;
use crate::invariants::{Observer, Verdict, watches};
use crate::plan::Plan;
use crate::registers::{Register, Registers};
use crate::rng::Rng;

/// The ID of the only watch in each mailbox.
const TOKEN: u64 = 1;

struct Watcher {
    number: usize,
    rng: Rng,
    /// The watched registers, as a half-open range.
    registers: (Register, Register),
    /// The watch fires once and is then set again.
    once: bool,
    /// The watcher has seen all changes up to this revision.
    cursor: u64,
    connection: Option<Connection>,
}

/// An active watch. `home` is its member and the incarnation of that member's process.
struct Connection {
    home: (NodeId, u64),
    mailbox: Mailbox,
}

impl Watcher {
    fn new(number: usize, groups: [Register; 3], counts: [u16; 3], mut rng: Rng) -> Watcher {
        let group = rng.position(groups.len());
        let first = groups[group];
        let count = counts[group];
        let once = rng.percent(40);
        let begin = first + Register::try_from(rng.below(u64::from(count))).expect("a few registers");
        let end = if once { begin + 1 } else { first + count };
        Watcher { number, rng, registers: (begin, end), once, cursor: 1, connection: None }
    }

    fn interest(&self) -> Interest {
        let key = |register: Register| register.to_be_bytes().to_vec().into();
        let (begin, end) = self.registers;
        if end == begin + 1 { Interest::Exact(key(begin)) } else { Interest::Range(key(begin), Some(key(end))) }
    }
}

pub(super) struct Watchers {
    all: Vec<Watcher>,
    /// The longest pause of a client, in nanoseconds. Watchers poll at a similar rate.
    pause: u64,
}

impl Watchers {
    pub(super) fn new(plan: &Plan, rng: &mut Rng) -> Watchers {
        let counts = plan.clients.registers;
        let all = (0..plan.watchers).map(|number| Watcher::new(number, GROUPS, counts, rng.branch())).collect();
        Watchers { all, pause: plan.clients.pause }
    }

    fn wake_watcher(&mut self, watcher: usize, scheduler: &mut Scheduler, clients: &Clients) {
        let pause = if clients.mode().slow_watchers { 20 * SECOND } else { self.pause.min(5 * SECOND) };
        let wait = self.all[watcher].rng.below(pause + 1);
        scheduler.after(wait, Action::Watcher(watcher));
    }

    /// Polls a watcher and schedules its next poll.
    pub(super) fn watcher(
        &mut self,
        watcher: usize,
        scheduler: &mut Scheduler,
        hosts: &Hosts,
        clients: &Clients,
        observer: &Observer,
        recorder: &mut Recorder,
    ) -> Verdict {
        self.wake_watcher(watcher, scheduler, clients);
        self.poll(watcher, hosts, clients, observer, recorder)
    }

    /// Reads a watcher's mailbox, or connects the watcher if it has no connection.
    fn poll(
        &mut self,
        watcher: usize,
        hosts: &Hosts,
        clients: &Clients,
        observer: &Observer,
        recorder: &mut Recorder,
    ) -> Verdict {
        let this = &mut self.all[watcher];
        let gone = this.connection.as_ref().is_some_and(|connection| {
            let host = &hosts[&connection.home.0];
            host.incarnation != connection.home.1 || host.process.is_none()
        });
        if gone || this.rng.per_mille(5) {
            this.connection = None;
        }
        if this.connection.is_none() {
            return self.watch(watcher, hosts, clients, observer, recorder);
        }
        self.read_mailbox(watcher, hosts, observer, recorder)
    }

    /// Sets a watch at a random member. New changes arrive in the mailbox, and older changes are read from the history.
    fn watch(
        &mut self,
        watcher: usize,
        hosts: &Hosts,
        clients: &Clients,
        observer: &Observer,
        recorder: &mut Recorder,
    ) -> Verdict {
        // During the fault phase, a watcher may also connect to a host that is not a member.
        let known = if clients.mode().stopped { observer.members() } else { hosts.ids() };
        let up: Vec<NodeId> = known.into_iter().filter(|id| hosts[id].process.is_some()).collect();
        let this = &mut self.all[watcher];
        let Some(id) = this.rng.pick(&up) else { return Ok(()) };
        let host = &hosts[&id];
        let Some(process) = &host.process else { return Ok(()) };
        let state = process.published.state.clone();
        // Like a ZooKeeper client, the watcher rejects a member that is behind the watcher's own revision.
        if this.once && state.revision() < this.cursor {
            return Ok(());
        }
        let mailbox = process.hub.mailbox();
        let live_from = mailbox.watch(Registers::REGISTERS, this.interest(), TOKEN).live_from;
        this.connection = Some(Connection { home: (id, host.incarnation), mailbox });
        recorder.coverage().count("watches begun");
        if self.all[watcher].once {
            // Such a client reads the register when it sets the watch, so it needs no events for the missed changes.
            self.all[watcher].cursor = live_from.max(self.all[watcher].cursor + 1) - 1;
            return Ok(());
        }
        let from = self.all[watcher].cursor + 1;
        match state.changes_of(Registers::REGISTERS, from.min(state.revision() + 1)) {
            Ok(changes) => {
                let missed: Vec<_> = changes
                    .filter(|change| change.revision < live_from && change.table == Registers::REGISTERS)
                    .filter_map(|change| Registers::decode_change(&change))
                    .collect();
                self.check_events(watcher, missed, observer, recorder)?;
                self.watched_through(watcher, live_from - 1, observer)
            }
            Err(_) => self.skip_compacted(watcher, hosts, recorder),
        }
    }

    fn read_mailbox(&mut self, watcher: usize, hosts: &Hosts, observer: &Observer, recorder: &mut Recorder) -> Verdict {
        let this = &self.all[watcher];
        let Some(connection) = &this.connection else { return Ok(()) };
        let (id, _) = connection.home;
        let Some(process) = &hosts[&id].process else { return Ok(()) };
        // Read the hub's revision first. The mailbox must then hold all changes up to that revision.
        let dispatched = process.hub.dispatched();
        let mut deliveries = Vec::new();
        while let Some(delivery) = connection.mailbox.try_recv() {
            deliveries.push(delivery);
        }
        for delivery in deliveries {
            match delivery {
                Delivery::Changes { changes, .. } => {
                    let received = changes.iter().filter_map(|(_, change)| Registers::decode_change(change)).collect();
                    self.check_events(watcher, received, observer, recorder)?;
                    if self.all[watcher].once {
                        // The next poll sets the watch again.
                        recorder.coverage().count("watches fired");
                        self.all[watcher].connection = None;
                        return Ok(());
                    }
                }
                Delivery::Lost { .. } => {
                    recorder.coverage().count("watchers whose mailbox lost changes");
                    // The next poll resumes from the history, after the cursor.
                    self.all[watcher].connection = None;
                    return Ok(());
                }
            }
        }
        self.watched_through(watcher, dispatched, observer)
    }

    /// Checks that the received changes are exactly the next committed changes of the watched registers.
    fn check_events(
        &mut self,
        watcher: usize,
        received: Vec<(u64, Register, Option<u64>)>,
        observer: &Observer,
        recorder: &mut Recorder,
    ) -> Verdict {
        let this = &self.all[watcher];
        let number = this.number;
        let registers = this.registers;
        let news: Vec<_> = received
            .into_iter()
            // A lagging member repeats changes that the watcher got from another member. Real protocols skip them too.
            .filter(|&(revision, register, _)| {
                revision > this.cursor && register >= registers.0 && register < registers.1
            })
            .collect();
        let Some(&(last, ..)) = news.last() else { return Ok(()) };
        // Compare only up to the last received revision, because a one-shot watch gets no later changes.
        let due = observer.ledger().changes(this.cursor + 1, last, registers);
        watches::watchers_see_every_change_once(number, &news, &due)?;
        recorder.coverage().add("changes delivered to watchers", news.len() as u64);
        self.all[watcher].cursor = last;
        Ok(())
    }

    /// Checks that a watcher with an empty mailbox has seen all changes up to the dispatched revision `through`.
    fn watched_through(&mut self, watcher: usize, through: u64, observer: &Observer) -> Verdict {
        let this = &self.all[watcher];
        let due = observer.ledger().changes(this.cursor + 1, through, this.registers);
        watches::watchers_miss_nothing(this.number, through, &due)?;
        let this = &mut self.all[watcher];
        this.cursor = this.cursor.max(through);
        Ok(())
    }

    /// Moves the cursor past compacted changes. A real client would read all keys again and watch from there.
    fn skip_compacted(&mut self, watcher: usize, hosts: &Hosts, recorder: &mut Recorder) -> Verdict {
        recorder.coverage().count("watchers behind a compaction");
        let this = &mut self.all[watcher];
        let Some(connection) = &this.connection else { return Ok(()) };
        let Some(process) = &hosts[&connection.home.0].process else { return Ok(()) };
        this.cursor = this.cursor.max(process.hub.dispatched());
        Ok(())
    }

    /// Checks that each range watcher has seen all committed changes, after the ensemble has converged.
    pub(super) fn watchers_catch_up(
        &mut self,
        hosts: &Hosts,
        clients: &Clients,
        observer: &Observer,
        recorder: &mut Recorder,
    ) -> Verdict {
        let last = observer.ledger().reference().revision();
        let members = observer.members();
        for watcher in 0..self.all.len() {
            self.all[watcher].connection.take_if(|connection| !members.contains(&connection.home.0));
            // Poll several times, because a poll may only detect that the watcher must reconnect.
            for _ in 0..3 {
                self.poll(watcher, hosts, clients, observer, recorder)?;
            }
            let this = &self.all[watcher];
            if !this.once && this.connection.is_some() {
                let due = observer.ledger().changes(this.cursor + 1, last, this.registers);
                watches::watchers_miss_nothing(this.number, last, &due)?;
            }
        }
        Ok(())
    }

    /// Schedules the first poll of each watcher.
    pub(super) fn start_watchers(&mut self, scheduler: &mut Scheduler, clients: &Clients) {
        for watcher in 0..self.all.len() {
            self.wake_watcher(watcher, scheduler, clients);
        }
    }
}
