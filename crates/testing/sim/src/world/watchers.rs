//! Watchers at the real hub of each member: some follow a range from a revision on and through reconnections, as etcd's
//! clients do, some set a watch on one register that fires once, as ZooKeeper's do. What they are told is held against
//! what was decided.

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

/// The one watch that a watcher has in its box.
const TOKEN: u64 = 1;

/// One watcher.
struct Watcher {
    number: usize,
    chance: Rng,
    /// The registers it follows: from the first, included, to the second, excluded.
    registers: (Register, Register),
    /// It fires once and is set anew.
    once: bool,
    /// Everything up to this revision is known to it.
    cursor: u64,
    connection: Option<Connection>,
}

/// A watch that stands.
struct Connection {
    home: (NodeId, u64),
    mailbox: Mailbox,
}

impl Watcher {
    fn new(number: usize, groups: [Register; 3], counts: [u16; 3], mut chance: Rng) -> Watcher {
        let group = chance.position(groups.len());
        let first = groups[group];
        let count = counts[group];
        let once = chance.percent(40);
        let begin = first + Register::try_from(chance.below(u64::from(count))).expect("a few registers");
        let end = if once { begin + 1 } else { first + count };
        Watcher { number, chance, registers: (begin, end), once, cursor: 1, connection: None }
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
        let wait = self.all[watcher].chance.below(pause + 1);
        scheduler.after(wait, Action::Watcher(watcher));
    }

    /// A watcher looks what has come.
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
        self.look_for_changes(watcher, hosts, clients, observer, recorder)
    }

    /// Takes everything that has come for a watcher, and connects it if it is not.
    fn look_for_changes(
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
            host.life != connection.home.1 || host.process.is_none()
        });
        if gone || this.chance.per_mille(5) {
            this.connection = None;
        }
        if this.connection.is_none() {
            return self.watch(watcher, hosts, clients, observer, recorder);
        }
        self.read_mailbox(watcher, hosts, observer, recorder)
    }

    /// Watches at some member: what comes from now on arrives in the box, what came before is read from the history.
    fn watch(
        &mut self,
        watcher: usize,
        hosts: &Hosts,
        clients: &Clients,
        observer: &Observer,
        recorder: &mut Recorder,
    ) -> Verdict {
        // At the end only those count who belong; before, a watcher may be misled.
        let known = if clients.mode().resting { observer.members() } else { hosts.ids() };
        let up: Vec<NodeId> = known.into_iter().filter(|id| hosts[id].process.is_some()).collect();
        let this = &mut self.all[watcher];
        let Some(id) = this.chance.pick(&up) else { return Ok(()) };
        let host = &hosts[&id];
        let Some(process) = &host.process else { return Ok(()) };
        let state = process.published.state.clone();
        // As ZooKeeper's clients do: a member that knows less than they do is no place for them.
        if this.once && state.revision() < this.cursor {
            return Ok(());
        }
        let mailbox = process.hub.mailbox();
        let live_from = mailbox.watch(Registers::REGISTERS, this.interest(), TOKEN).live_from;
        this.connection = Some(Connection { home: (id, host.life), mailbox });
        recorder.coverage().count("watches begun");
        if self.all[watcher].once {
            // Its client reads before it waits: what it missed meanwhile it sees there.
            self.all[watcher].cursor = live_from.max(self.all[watcher].cursor + 1) - 1;
            return Ok(());
        }
        let from = self.all[watcher].cursor + 1;
        match state.changes_of(Registers::REGISTERS, from.min(state.revision() + 1)) {
            Ok(changes) => {
                let missed: Vec<_> = changes
                    .filter(|change| change.revision < live_from && change.table == Registers::REGISTERS)
                    .filter_map(|change| Registers::told(&change))
                    .collect();
                self.tell_watcher(watcher, missed, observer, recorder)?;
                self.watched_through(watcher, live_from - 1, observer)
            }
            Err(_) => self.lose_place(watcher, hosts, recorder),
        }
    }

    fn read_mailbox(&mut self, watcher: usize, hosts: &Hosts, observer: &Observer, recorder: &mut Recorder) -> Verdict {
        let this = &self.all[watcher];
        let Some(connection) = &this.connection else { return Ok(()) };
        let (id, _) = connection.home;
        let Some(process) = &hosts[&id].process else { return Ok(()) };
        // First the hub, then the box: whatever the hub had handed out by then must be in it.
        let dispatched = process.hub.dispatched();
        let mut deliveries = Vec::new();
        while let Some(delivery) = connection.mailbox.try_recv() {
            deliveries.push(delivery);
        }
        for delivery in deliveries {
            match delivery {
                Delivery::Changes { changes, .. } => {
                    let told = changes.iter().filter_map(|(_, change)| Registers::told(change)).collect();
                    self.tell_watcher(watcher, told, observer, recorder)?;
                    if self.all[watcher].once {
                        // It has fired; it will be set anew.
                        recorder.coverage().count("watches fired");
                        self.all[watcher].connection = None;
                        return Ok(());
                    }
                }
                Delivery::Lost { .. } => {
                    recorder.coverage().count("watchers that lost their place");
                    // It reads on in history, from the first revision that it does not know.
                    self.all[watcher].connection = None;
                    return Ok(());
                }
            }
        }
        self.watched_through(watcher, dispatched, observer)
    }

    /// These changes are told to a watcher: each must be the next one of its registers that was decided.
    fn tell_watcher(
        &mut self,
        watcher: usize,
        told: Vec<(u64, Register, Option<u64>)>,
        observer: &Observer,
        recorder: &mut Recorder,
    ) -> Verdict {
        let this = &self.all[watcher];
        let number = this.number;
        let registers = this.registers;
        let news: Vec<_> = told
            .into_iter()
            // A member that is behind repeats what this watcher knows from another; its protocol passes over that.
            .filter(|&(revision, register, _)| {
                revision > this.cursor && register >= registers.0 && register < registers.1
            })
            .collect();
        let Some(&(last, ..)) = news.last() else { return Ok(()) };
        // A watch that fires once is told of one revision, and knows nothing of later ones.
        let due = observer.ledger().changes(this.cursor + 1, last, registers);
        watches::watchers_see_every_change_once(number, &news, &due)?;
        recorder.coverage().add("changes told to watchers", news.len() as u64);
        self.all[watcher].cursor = last;
        Ok(())
    }

    /// The hub has handed out everything up to a revision, and the watcher has taken it all: it must know everything.
    fn watched_through(&mut self, watcher: usize, through: u64, observer: &Observer) -> Verdict {
        let this = &self.all[watcher];
        let due = observer.ledger().changes(this.cursor + 1, through, this.registers);
        watches::watchers_miss_nothing(this.number, through, &due)?;
        let this = &mut self.all[watcher];
        this.cursor = this.cursor.max(through);
        Ok(())
    }

    /// What the watcher has not seen is compacted: it is told, reads everything anew and watches from there.
    fn lose_place(&mut self, watcher: usize, hosts: &Hosts, recorder: &mut Recorder) -> Verdict {
        recorder.coverage().count("watchers told that their past is gone");
        let this = &mut self.all[watcher];
        let Some(connection) = &this.connection else { return Ok(()) };
        let Some(process) = &hosts[&connection.home.0].process else { return Ok(()) };
        this.cursor = this.cursor.max(process.hub.dispatched());
        Ok(())
    }

    /// After all is well: whoever watches learns of everything that was decided.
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
            // More than once, for a look may only find that it has to begin anew.
            for _ in 0..3 {
                self.look_for_changes(watcher, hosts, clients, observer, recorder)?;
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
