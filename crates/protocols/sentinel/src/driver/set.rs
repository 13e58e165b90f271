//! The task for one replica set: it passes events to the controller, and carries out its actions. Decides nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

use frontend::liveness::failure_detector::Outcome;
use node::{Handle, StreamId};
use resp::Value;
use tokio::sync::mpsc::{self, Receiver, Sender};
use tokio::sync::{Notify, watch};
use tokio::task::JoinSet;
use tokio::time::{sleep, sleep_until};
use tracing::{debug, info};

use super::connection::Access;
use super::hello::{Listener, SUBSCRIBE_TIMEOUT, Sources};
use super::link::{Job, ServerLink};
use super::observations::Entry;
use super::witness::subject;
use super::{RETRY_PAUSE, Term};
use crate::command::Kind;
use crate::controller::{Action, Address, Change, Command, Controller, Input, Reply, Topology};
use crate::tables::{self, PROTOCOL, ReplicaSet};

/// The inputs that wait for the controller. Senders of further ones wait too.
const INPUTS_MAX: usize = 32;
/// The longest sleep. The controller's times come from options, which may be too large for a timer.
const SLEEP_MAX: Duration = Duration::from_secs(3600);

struct SetDriver {
    term: Term,
    name: Vec<u8>,
    row: ReplicaSet,
    access: Arc<Access>,
    controller: Controller,
    /// The controller's time zero, and its next tick.
    began: Instant,
    wake_at: Instant,
    inputs: Sender<Input>,
    links: BTreeMap<Address, Sender<Job>>,
    /// The servers that answered their last request, and belong to no other set.
    answering: BTreeSet<Address>,
    sources: watch::Sender<Sources>,
    hello_error: watch::Receiver<Option<String>>,
    tasks: JoinSet<()>,
    observations: Entry,
}

/// Runs the controller of a set, from the committed row. `changed` tells of a newer row. Ends only after a panic.
pub(super) async fn run(mut term: Term, name: Vec<u8>, row: ReplicaSet, changed: Arc<Notify>) {
    term.dialer = term.dialer.for_set(&row.topology);

    let (inputs, queue) = mpsc::channel(INPUTS_MAX);
    let (sources, known_sources) = watch::channel(Sources::default());
    let mut tasks = JoinSet::new();
    let (error, hello_error) = watch::channel(None);
    let listener =
        Listener { dialer: term.dialer.clone(), inputs: inputs.clone(), error, subscribe_timeout: SUBSCRIBE_TIMEOUT };
    tasks.spawn(listener.run(known_sources));

    let options = term.options(&row);
    let began = Instant::now();
    let driver = SetDriver {
        controller: Controller::new(term.number, row.topology.clone(), options, Duration::ZERO),
        access: Arc::new(Access::of(&row.options)),
        observations: term.observations.enter(&name),
        term,
        name,
        row,
        began,
        wake_at: began,
        inputs,
        links: BTreeMap::new(),
        answering: BTreeSet::new(),
        sources,
        hello_error,
        tasks,
    };
    driver.run(queue, &changed).await;
}

impl SetDriver {
    async fn run(mut self, mut queue: Receiver<Input>, changed: &Notify) {
        self.read_row();
        loop {
            // Replies come before the timer: after a stall of this member, they show that the servers were not silent.
            tokio::select! {
                biased;
                () = changed.notified() => self.read_row(),
                Some(input) = queue.recv() => self.take(input),
                Some(ended) = self.tasks.join_next() => {
                    if ended.is_err() {
                        return;
                    }
                }
                () = sleep_until(self.wake_at.into()) => self.step(Input::Tick),
            }
        }
    }

    /// Tells the controller of the newest committed row.
    fn read_row(&mut self) {
        let row = tables::replica_set(&self.term.member.view(), &self.name);
        let Some(row) = row.filter(|row| row.topology.id == self.row.topology.id) else { return };
        let options = self.term.options(&row);
        if row == self.row {
            return;
        }
        let input = Input::Row(Box::new(row.topology.clone()), options);
        self.access = Arc::new(Access::of(&row.options));
        self.term.dialer.follow(&row.topology);
        self.row = row;
        self.step(input);
    }

    fn take(&mut self, mut input: Input) {
        match &mut input {
            // The controller must see all that its barrier or its commit has seen.
            Input::Decided { .. } => self.read_row(),
            Input::Reply(address, reply) => {
                if let Reply::Answered { info, is_foreign, .. } = reply {
                    *is_foreign = tables::is_foreign(&self.term.member.view(), &self.name, &info.run_id);
                }
                self.observe(address, reply);
            }
            Input::Closed(address) | Input::Dead(address, _) if !self.links.contains_key(address) => return,
            Input::Closed(address) => {
                self.observations.lock().servers.entry(address.to_string()).or_default().is_connected = false;
            }
            Input::Hello(_) => self.observations.lock().foreign_sentinel_heard = Some(Instant::now()),
            Input::Listening(_) => self.observations.lock().hello_error.clone_from(&self.hello_error.borrow()),
            _ => {}
        }
        self.step(input);
    }

    fn observe(&mut self, address: &Address, reply: &Reply) {
        if matches!(reply, Reply::Answered { is_foreign: false, .. }) {
            self.answering.insert(address.clone());
        } else {
            self.answering.remove(address);
        }
        let mut observations = self.observations.lock();
        let observed = observations.servers.entry(address.to_string()).or_default();
        observed.is_connected = matches!(reply, Reply::Answered { .. });
        observed.error = match reply {
            Reply::Answered { info, error, is_foreign, .. } => {
                observed.last_sent = None;
                observed.last_reply = Some(Instant::now());
                observed.info = Some((**info).clone());
                let is_lost = *is_foreign && *address == self.row.topology.master.address;
                let stranger = is_lost.then(|| "this server belongs to another set: remove one of the two".to_owned());
                stranger
                    .or_else(|| [error, &info.write_error, &info.lookup_error].into_iter().flatten().next().cloned())
            }
            Reply::Denied(reason) | Reply::Unresolved(reason) | Reply::Failed(reason) => Some(reason.clone()),
            Reply::Refused => Some("connection refused".to_owned()),
        };
    }

    fn step(&mut self, input: Input) {
        let now = self.began.elapsed();
        let output = self.controller.step(input, now);
        self.wake_at = self.began + output.wake_at.min(now + SLEEP_MAX);
        for action in output.actions {
            self.act(action);
        }
        self.offer_sources();
        let mut observations = self.observations.lock();
        observations.obstacle = self.controller.obstacle().map(str::to_owned);
        observations.second_master = self.controller.second_master().cloned();
        observations.has_unmonitored_replica = self.controller.has_unmonitored_replica();
        observations.unreached = self.controller.unreached();
    }

    fn act(&mut self, action: Action) {
        match action {
            Action::Poll { server, timeout } => self.request(server, None, timeout),
            Action::Send { server, connection, command, timeout } => {
                debug!(set = %String::from_utf8_lossy(&self.name), %server, ?command, "command for a Redis server");
                self.request(server, Some((command, connection)), timeout);
            }
            Action::Release(server) => {
                self.links.remove(&server);
                self.answering.remove(&server);
                self.observations.lock().servers.remove(&server.to_string());
            }
            Action::Confirm { server, is_refused } => self.confirm(&server, is_refused),
            Action::Prove => self.decide(prove(self.term.member.clone(), self.term.number)),
            Action::Commit(change) => self.decide(commit(self.term.member.clone(), self.name.clone(), change)),
        }
    }

    fn request(&mut self, server: Address, command: Option<(Command, u64)>, timeout: Duration) {
        let now = Instant::now();
        self.observations.lock().servers.entry(server.to_string()).or_default().last_sent.get_or_insert(now);
        let link = self.links.entry(server).or_insert_with_key(|server| {
            let (jobs, queue) = mpsc::channel(1);
            let watch = self.term.liveness.watch(server.clone(), self.term.dialer.clone(), self.inputs.clone());
            let link = ServerLink::new(self.term.dialer.clone(), server.clone(), watch);
            self.tasks.spawn(link.run(queue, self.inputs.clone()));
            jobs
        });
        let job = Job { command, timeout, access: Arc::clone(&self.access) };
        assert!(link.try_send(job).is_ok(), "a server has one request under way, and a task that takes it");
    }

    fn confirm(&mut self, server: &Address, is_refused: bool) {
        let witnesses = self.term.witnesses.clone();
        let inputs = self.inputs.clone();
        let subject = subject(&self.name, server);
        self.tasks.spawn(async move {
            let seen = if is_refused { Outcome::Refused } else { Outcome::Unanswered };
            let testimony = witnesses.confirm(&subject, seen).await;
            let is_confirmed = testimony.is_confirmed;
            let is_disputed = !testimony.dissenting.is_empty();
            // It fails only if the set is gone.
            let _ = inputs.send(Input::Testimony { is_confirmed, is_disputed, members: testimony.to_string() }).await;
        });
    }

    fn decide(&mut self, decision: impl Future<Output = bool> + Send + 'static) {
        let inputs = self.inputs.clone();
        self.tasks.spawn(async move {
            let has_succeeded = decision.await;
            // It fails only if the set is gone.
            let _ = inputs.send(Input::Decided { is_success: has_succeeded }).await;
        });
    }

    /// Replicas come first, so that the subscription outlasts the master.
    fn offer_sources(&self) {
        let Topology { master, replicas, .. } = &self.row.topology;
        let servers = replicas.iter().chain([master]).map(|server| &server.address);
        let servers = servers.filter(|address| self.answering.contains(address));
        self.sources.send_if_modified(|known| {
            let has_changed = known.access != self.access || !known.servers.iter().eq(servers.clone());
            if has_changed {
                *known = Sources { servers: servers.cloned().collect(), access: Arc::clone(&self.access) };
            }
            has_changed
        });
    }
}

/// Whether the term still lasts. A deposed leader's barrier succeeds too, since its successor answers it.
pub(super) async fn prove(member: Handle, term: u64) -> bool {
    let is_proven = member.barrier().await.is_ok_and(|view| view.term == term && member.status().term == term);
    if !is_proven {
        sleep(RETRY_PAUSE).await;
    }
    is_proven
}

async fn commit(member: Handle, name: Vec<u8>, change: Box<Change>) -> bool {
    let records = change.records.clone();
    let reply = member.submit(PROTOCOL, StreamId::NONE, Kind::Change(change).request(&name)).await;
    if !reply.is_ok_and(|reply| Value::from_bytes(&reply.bytes).is_ok_and(|value| !value.is_error())) {
        sleep(RETRY_PAUSE).await;
        return false;
    }
    for record in records.iter().filter(|record| !record.is_routine) {
        info!(set = %String::from_utf8_lossy(&name), cause = %record.cause, "{}", record.action);
    }
    true
}
