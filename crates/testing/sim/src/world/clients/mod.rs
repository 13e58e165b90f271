//! Simulated clients. Each client connects to one member, sends random requests, and may hold a lease.
//!
//! A *stream* is a sequence of requests that must be applied in order. A *barrier* waits until the member has applied
//! all committed entries, like Raft's read index.

mod replies;

use std::collections::BTreeMap;

use node::{Answer as Response, Batch, Event, Failure, NodeId, RequestTag, StreamId};
use raft::{Body, Term, Write};
use state::LeaseId;

use super::action::{Action as ScheduledAction, FaultUndo};
use super::hosts::Hosts;
use super::recorder::Recorder;
use super::scheduler::Scheduler;
use super::waiter::Waiter;
use crate::check::{History, Operation, OperationKind, Outcome};
use crate::clock::{MILLISECOND, SECOND};
use crate::fault::Fault;
use crate::invariants::leases::LeaseHistory;
use crate::invariants::{Verdict, Violation};
use crate::plan::{ClientPlan, Plan};
use crate::registers::{Action, Answer, Register, Registers, Reply, Request, RequestId};
use crate::rng::Rng;
use crate::sabotage::Sabotage;

/// The first register of each group: for single-register requests only, for exchanges too, and for leases too.
pub(super) const GROUPS: [Register; 3] = [0, 1000, 2000];

/// The active faults of clients and watchers.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ClientMode {
    /// Clients pause much less between requests.
    pub(super) bursting: bool,
    /// Extra bytes in each put.
    pub(super) padding: u32,
    /// Clients use a short timeout.
    pub(super) impatient: bool,
    /// Clients send no keepalives.
    pub(super) silent: bool,
    /// Watchers poll rarely.
    pub(super) slow_watchers: bool,
    /// Watch hubs dispatch published states late.
    pub(super) slow_hubs: bool,
    /// The fault phase is over, and clients send no new requests.
    pub(super) stopped: bool,
}

struct Client {
    number: u32,
    rng: Rng,
    token: u64,
    /// The member that the client is connected to, and the incarnation of its process.
    home: Option<(NodeId, u64)>,
    /// `StreamId::NONE` for a client whose requests are independent of each other.
    stream: StreamId,
    ordered: bool,
    /// A request of the stream has failed, so the client must open a new stream.
    broken: bool,
    /// The requests in flight, each with the time at which it was sent.
    outstanding: BTreeMap<RequestId, u64>,
    holding: Option<HeldLease>,
    /// The last value that the client saw in each register.
    known: BTreeMap<Register, Option<u64>>,
}

/// A lease that a client holds.
#[derive(Clone, Copy)]
struct HeldLease {
    lease: i64,
    granted_by: RequestId,
    granted: bool,
    next_keepalive_at: u64,
    /// The interval between keepalives, in nanoseconds.
    pause: u64,
    /// Whether the client sends keepalives at all.
    sends_keepalives: bool,
    awaits_replies: bool,
}

impl Client {
    fn new(number: u32, mut rng: Rng) -> Client {
        let ordered = rng.percent(75);
        Client {
            number,
            rng,
            token: 0,
            home: None,
            stream: StreamId::NONE,
            ordered,
            broken: false,
            outstanding: BTreeMap::new(),
            holding: None,
            known: BTreeMap::new(),
        }
    }

    /// The expected value for a compare.
    fn guess(&mut self, register: Register) -> Option<u64> {
        self.known.get(&register).copied().flatten()
    }
}

/// All clients, and the history of their requests and leases.
pub(super) struct Clients {
    all: Vec<Client>,
    workload: ClientPlan,
    sabotage: Option<Sabotage>,
    is_ordinary_day: bool,
    mode: ClientMode,
    next_request: u64,
    next_stream: u64,
    next_lease: i64,
    /// The time at which each lease was requested.
    grants: BTreeMap<i64, u64>,
    /// The highest revision in any reply so far.
    acknowledged: u64,
    /// The writes whose clients have given up, each with the term of its member at that time.
    abandoned_in: BTreeMap<RequestId, Term>,
    history: History,
    leases: LeaseHistory,
}

impl Clients {
    pub(super) fn new(plan: &Plan, rng: &mut Rng) -> Clients {
        Clients {
            all: (0..plan.clients.count).map(|number| Client::new(number, rng.branch())).collect(),
            workload: plan.clients.clone(),
            sabotage: plan.sabotage,
            is_ordinary_day: plan.is_ordinary_day,
            mode: ClientMode::default(),
            next_request: 1,
            next_stream: 1,
            next_lease: 1,
            grants: BTreeMap::new(),
            acknowledged: 0,
            abandoned_in: BTreeMap::new(),
            history: History::default(),
            leases: LeaseHistory::default(),
        }
    }

    pub(super) fn mode(&self) -> ClientMode {
        self.mode
    }

    pub(super) fn history(&self) -> &History {
        &self.history
    }

    pub(super) fn leases(&self) -> &LeaseHistory {
        &self.leases
    }

    fn wake_client(&mut self, client: usize, within: u64, scheduler: &mut Scheduler) {
        let now = scheduler.now();
        let timeout = self.timeout();
        let this = &mut self.all[client];
        this.token += 1;
        let mut at = now + this.rng.below(within + 1);
        // The client wakes early for a keepalive or a timeout.
        if let Some(holding) = this.holding.filter(|holding| holding.granted && holding.sends_keepalives) {
            at = at.min(holding.next_keepalive_at.max(now + SECOND / 10));
        }
        if let Some(&sent_at) = this.outstanding.values().min() {
            at = at.min((sent_at + timeout).max(now + SECOND / 10));
        }
        let token = this.token;
        scheduler.at(at, ScheduledAction::Client { client, token });
    }

    /// The current request timeout, in nanoseconds.
    fn timeout(&self) -> u64 {
        if self.mode.impatient { SECOND / 4 } else { self.workload.timeout }
    }

    /// Runs one step of a client, unless a later wake-up has replaced the one with `token`.
    pub(super) fn client(
        &mut self,
        client: usize,
        token: u64,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        recorder: &mut Recorder,
    ) -> Verdict {
        if self.all[client].token != token {
            return Ok(());
        }
        self.do_next(client, scheduler, hosts, recorder)?;
        self.rest(client, scheduler);
        Ok(())
    }

    /// Schedules a client's next step after a random pause.
    fn rest(&mut self, client: usize, scheduler: &mut Scheduler) {
        let pause = self.workload.pause;
        self.wake_client(client, if self.mode.bursting { (pause / 4).min(SECOND) } else { pause }, scheduler);
    }

    /// Handles a client's timeouts, connection and lease, and sends new requests.
    fn do_next(
        &mut self,
        client: usize,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        recorder: &mut Recorder,
    ) -> Verdict {
        self.time_out_requests(client, scheduler, hosts, recorder);
        if self.mode.stopped || !self.connect_client(client, scheduler, hosts, recorder) {
            return Ok(());
        }
        self.maintain_lease(client, scheduler, hosts, recorder);
        let free = self.workload.window.saturating_sub(self.all[client].outstanding.len());
        if free > 0 {
            for _ in 0..self.all[client].rng.between(1, free as u64) {
                self.send_random_request(client, scheduler, hosts, recorder)?;
            }
        }
        Ok(())
    }

    /// Drops a request whose process has ended. Its outcome stays unknown.
    pub(super) fn abandoned(&mut self, waiter: &Waiter, recorder: &mut Recorder) {
        let (Waiter::Request { client, request } | Waiter::Read { client, request, .. }) = waiter else { return };
        recorder.coverage().count("requests pending when their process ended");
        self.all[*client].outstanding.remove(request);
    }

    /// Gives up all requests of the client and disconnects it, if its oldest request has timed out.
    fn time_out_requests(
        &mut self,
        client: usize,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        recorder: &mut Recorder,
    ) {
        let now = scheduler.now();
        let timeout = self.timeout();
        let this = &mut self.all[client];
        if this.outstanding.values().all(|sent_at| now - sent_at < timeout) {
            return;
        }

        if let Some((id, _)) = this.home
            && let Some(process) = &mut hosts.host(id).process
        {
            let is_outstanding = |waiter: &Waiter| matches!(waiter, Waiter::Request { request, .. } if this.outstanding.contains_key(request));
            let given_up = process.waiting.iter().filter(|(_, waiter)| is_outstanding(waiter));
            process.inbox.extend(given_up.map(|(&tag, _)| Event::Abandon { tag }));
            hosts.wake(id, scheduler);
        }

        recorder.coverage().count("clients that timed out");
        self.leave(client, scheduler, hosts);
    }

    /// Disconnects the client and closes its stream.
    fn leave(&mut self, client: usize, scheduler: &mut Scheduler, hosts: &mut Hosts) {
        let this = &mut self.all[client];
        this.outstanding.clear();
        let home = this.home.take();
        let stream = std::mem::replace(&mut this.stream, StreamId::NONE);
        if let Some((id, incarnation)) = home
            && stream != StreamId::NONE
            && hosts[&id].incarnation == incarnation
            && hosts.host(id).post(Event::Forget { stream })
        {
            hosts.wake(id, scheduler);
        }
    }

    /// Ensures that the client has a connection and a usable stream. Returns false if the client must wait.
    fn connect_client(
        &mut self,
        client: usize,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        recorder: &mut Recorder,
    ) -> bool {
        if let Some((id, incarnation)) = self.all[client].home {
            let host = &hosts[&id];
            if host.incarnation != incarnation || host.process.is_none() {
                self.leave(client, scheduler, hosts);
            } else if self.all[client].broken {
                if !self.all[client].outstanding.is_empty() {
                    return false;
                }
                self.leave(client, scheduler, hosts);
            } else if self.all[client].outstanding.is_empty() && self.all[client].rng.per_mille(5) {
                recorder.coverage().count("clients that moved");
                self.leave(client, scheduler, hosts);
            }
        }
        if self.all[client].home.is_none() {
            let up: Vec<NodeId> = hosts.ids().into_iter().filter(|id| hosts[id].process.is_some()).collect();
            let stream = self.next_stream;
            let this = &mut self.all[client];
            let Some(id) = this.rng.pick(&up) else { return false };
            this.home = Some((id, hosts[&id].incarnation));
            this.broken = false;
            if this.ordered {
                self.next_stream += 1;
                this.stream = StreamId(stream);
            }
        }
        true
    }

    fn send_random_request(
        &mut self,
        client: usize,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        recorder: &mut Recorder,
    ) -> Verdict {
        let plan = &self.workload;
        let this = &mut self.all[client];
        let group = this.rng.position(GROUPS.len());
        let count = u64::from(plan.registers[group]);
        let register = GROUPS[group] + Register::try_from(this.rng.below(count)).expect("a few registers");
        let weights = plan.weights;
        let attach = this.holding.filter(|holding| holding.granted).map_or(0, |_| weights.attach);
        let choices =
            [weights.put, weights.get, weights.read, weights.compare, weights.delete, weights.exchange, attach];
        let mut drawn = this.rng.below(choices.iter().sum());
        let choice = choices.iter().position(|&weight| {
            let chosen = drawn < weight;
            drawn = drawn.wrapping_sub(weight);
            chosen
        });
        let value = self.next_request;
        let padding = self.mode.padding;
        match choice {
            Some(0) => {
                self.submit(client, Action::Put { register, value, lease: 0, padding }, scheduler, hosts, recorder);
            }
            Some(1) => self.submit(client, Action::Get { register }, scheduler, hosts, recorder),
            Some(2) => return self.read(client, register, scheduler, hosts, recorder),
            Some(3) => {
                let expected = this.guess(register);
                self.submit(client, Action::CompareAndSet { register, expected, value }, scheduler, hosts, recorder);
            }
            Some(4) => self.submit(client, Action::Delete { register }, scheduler, hosts, recorder),
            Some(5) => self.exchange(client, scheduler, hosts, recorder),
            _ => {
                let register = GROUPS[2] + register % plan.registers[2];
                let lease = this.holding.map_or(0, |holding| holding.lease);
                self.submit(client, Action::Put { register, value, lease, padding: 0 }, scheduler, hosts, recorder);
            }
        }
        Ok(())
    }

    fn exchange(&mut self, client: usize, scheduler: &mut Scheduler, hosts: &mut Hosts, recorder: &mut Recorder) {
        let value = self.next_request;
        let count = self.workload.registers[1];
        let this = &mut self.all[client];
        let mut registers: Vec<Register> = (GROUPS[1]..GROUPS[1] + count).collect();
        this.rng.shuffle(&mut registers);
        registers.truncate(usize::try_from(this.rng.between(1, 4)).expect("a few"));
        let expected: Vec<_> = registers
            .iter()
            .filter(|_| this.rng.percent(40))
            .copied()
            .collect::<Vec<_>>()
            .into_iter()
            .map(|register| (register, this.guess(register)))
            .collect();
        let wanted = registers.iter().map(|&register| (register, this.rng.percent(85).then_some(value))).collect();
        self.submit(client, Action::Exchange { expected, wanted }, scheduler, hosts, recorder);
    }

    /// Requests, renews, abandons or revokes the client's lease.
    fn maintain_lease(&mut self, client: usize, scheduler: &mut Scheduler, hosts: &mut Hosts, recorder: &mut Recorder) {
        if self.workload.weights.attach == 0 {
            return;
        }
        let ttl = self.workload.ttl;
        let now = scheduler.now();
        let silent = self.mode.silent;
        let next_request = self.next_request;
        let this = &mut self.all[client];
        let Some(holding) = &mut this.holding else {
            if this.rng.percent(20) {
                let lease = self.next_lease;
                self.next_lease += 1;
                let milliseconds = this.rng.between(ttl.0, ttl.1);
                // Most clients renew after a quarter of the TTL, the others after three quarters.
                let quarters = if this.rng.percent(75) { 1 } else { 3 };
                this.holding = Some(HeldLease {
                    lease,
                    granted_by: next_request,
                    granted: false,
                    next_keepalive_at: u64::MAX,
                    pause: milliseconds * MILLISECOND / 4 * quarters,
                    sends_keepalives: this.rng.percent(70),
                    awaits_replies: this.rng.percent(60),
                });
                self.grants.insert(lease, now);
                self.submit(
                    client,
                    Action::Grant { lease, ttl_milliseconds: milliseconds },
                    scheduler,
                    hosts,
                    recorder,
                );
            }
            return;
        };
        let lease = holding.lease;
        let awaits_replies = holding.awaits_replies;
        if holding.granted && now >= holding.next_keepalive_at && holding.sends_keepalives && !silent {
            holding.next_keepalive_at = now + holding.pause;
            return self.send_keepalive(client, lease, awaits_replies, scheduler, hosts, recorder);
        }
        if holding.granted && this.rng.per_mille(10) {
            this.holding = None;
            if this.rng.percent(50) {
                self.submit(client, Action::Revoke { lease }, scheduler, hosts, recorder);
            }
        }
    }

    fn send_keepalive(
        &mut self,
        client: usize,
        lease: i64,
        awaits_replies: bool,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        recorder: &mut Recorder,
    ) {
        let Some((id, _)) = self.all[client].home else { return };
        let sent_at = scheduler.now();
        if awaits_replies {
            let renews = self.all[client].rng.percent(80);
            let waiter = Waiter::Lease { client, lease, sent_at, renews };
            let lease = LeaseId(lease);
            self.post(
                id,
                waiter,
                |tag| if renews { Event::Renew { tag, lease } } else { Event::Remaining { tag, lease } },
                scheduler,
                hosts,
                recorder,
            );
        } else if let Some(process) = &mut hosts.host(id).process {
            process.touched.insert(LeaseId(lease));
            recorder.coverage().count("keepalives");
            hosts.wake(id, scheduler);
        }
    }

    fn read(
        &mut self,
        client: usize,
        register: Register,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        recorder: &mut Recorder,
    ) -> Verdict {
        let Some((id, _)) = self.all[client].home else { return Ok(()) };
        let request = self.record_operation(client, StreamId::NONE, OperationKind::Read(register), scheduler);
        let acknowledged_before = self.acknowledged;
        recorder.coverage().count("reads sent");
        if self.sabotage == Some(Sabotage::StaleBarriers) {
            return self.read_now(id, client, request, register, acknowledged_before, scheduler, hosts, recorder);
        }
        self.post(
            id,
            Waiter::Read { client, request, register, acknowledged_before },
            |tag| Event::Barrier { tag },
            scheduler,
            hosts,
            recorder,
        );
        Ok(())
    }

    /// Sends a request for the leader to decide.
    fn submit(
        &mut self,
        client: usize,
        action: Action,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        recorder: &mut Recorder,
    ) {
        let Some((id, _)) = self.all[client].home else { return };
        let stream = self.all[client].stream;
        let number = self.all[client].number;
        let request = self.record_operation(client, stream, OperationKind::Request(action.clone()), scheduler);
        recorder.trace_client(client, || format!("sends to {id} in {stream:?}: {request} {action:?}"));
        let bytes = Request { id: request, client: number, action }.encode();
        recorder.coverage().count("requests sent");
        let protocol = Registers::ID;
        let twice = self.sabotage == Some(Sabotage::SubmitTwice);
        let copy = bytes.clone();
        self.post(
            id,
            Waiter::Request { client, request },
            |tag| Event::Submit { tag, protocol, client: 0, stream, request: bytes },
            scheduler,
            hosts,
            recorder,
        );
        if twice {
            let waiter = Waiter::Request { client, request };
            self.post(
                id,
                waiter,
                |tag| Event::Submit { tag, protocol, client: 0, stream, request: copy },
                scheduler,
                hosts,
                recorder,
            );
        }
    }

    fn record_operation(
        &mut self,
        client: usize,
        stream: StreamId,
        done: OperationKind,
        scheduler: &Scheduler,
    ) -> RequestId {
        let request = self.next_request;
        self.next_request += 1;
        // In the history, a request without a stream gets a stream of its own.
        let stream = if stream == StreamId::NONE { 1 << 48 | request } else { stream.0 };
        let operation = Operation { stream, done, sent_at: scheduler.now(), answered: None, outcome: Outcome::Unknown };
        self.history.operations.insert(request, operation);
        self.all[client].outstanding.insert(request, scheduler.now());
        request
    }

    pub(super) fn post(
        &mut self,
        id: NodeId,
        waiter: Waiter,
        event: impl FnOnce(RequestTag) -> Event,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        recorder: &mut Recorder,
    ) {
        let Some(process) = &mut hosts.host(id).process else { return self.abandoned(&waiter, recorder) };
        let tag = RequestTag(process.next_tag);
        process.next_tag += 1;
        process.waiting.insert(tag, waiter);
        process.inbox.push(event(tag));
        hosts.wake(id, scheduler);
    }

    /// Connects the first client to member `id` and sends one read or write. Returns the ID of the request.
    pub(super) fn send_probe(
        &mut self,
        id: NodeId,
        reads: bool,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        recorder: &mut Recorder,
    ) -> Result<RequestId, Violation> {
        let request = self.next_request;
        self.leave(0, scheduler, hosts);
        self.all[0].home = Some((id, hosts[&id].incarnation));
        if reads {
            self.read(0, GROUPS[0], scheduler, hosts, recorder)?;
        } else {
            self.submit(
                0,
                Action::Put { register: GROUPS[0], value: request, lease: 0, padding: 0 },
                scheduler,
                hosts,
                recorder,
            );
        }
        Ok(request)
    }

    /// For `Sabotage::ReplyEarly`: the replies of a leader that does not wait for `writes` to commit.
    pub(super) fn replied_early(
        &self,
        id: NodeId,
        writes: &[Write<Batch>],
        hosts: &Hosts,
    ) -> Vec<(RequestTag, Result<Response, Failure>)> {
        let Some(process) = &hosts[&id].process else { return Vec::new() };
        if self.sabotage != Some(Sabotage::ReplyEarly) || !process.waiting.values().any(Waiter::is_request) {
            return Vec::new();
        }
        let mut done = BTreeMap::new();
        for entry in writes.iter().flat_map(|write| &write.append) {
            let Body::Command(batch) = &entry.body else { continue };
            for delta in batch.deltas() {
                done.extend(Registers::receipt_in(&delta));
            }
        }
        let answers = process.waiting.iter().filter_map(|(tag, waiter)| {
            let Waiter::Request { request, .. } = waiter else { return None };
            let reply = Reply { revision: *done.get(request)?, answer: Answer::Done };
            Some((*tag, Ok(Response::Decided(reply.encode()))))
        });
        answers.collect()
    }

    /// Ends the faults of the clients, which send no new requests from now on.
    pub(super) fn stop_load(&mut self) {
        self.mode = ClientMode { stopped: true, ..ClientMode::default() };
    }

    /// Ends the faults of the clients.
    pub(super) fn reset_mode(&mut self) {
        self.mode = ClientMode { stopped: self.mode.stopped, ..ClientMode::default() };
    }

    pub(super) fn inject_client_fault(&mut self, fault: Fault, scheduler: &mut Scheduler) {
        match fault {
            Fault::Burst => {
                self.mode.bursting = true;
                (0..self.all.len()).for_each(|client| self.rest(client, scheduler));
            }
            Fault::LargeRequests => {
                let bytes = scheduler.rng().magnitude(64, 4096);
                self.mode.padding = u32::try_from(bytes).expect("a few thousand bytes");
            }
            Fault::Impatience => self.mode.impatient = true,
            Fault::SlowWatchers => self.mode.slow_watchers = true,
            Fault::SlowHubs => self.mode.slow_hubs = true,
            _ => self.mode.silent = true,
        }
        let span = scheduler.fault_duration();
        scheduler.end_fault_after(span, FaultUndo::ClientMode);
    }

    /// Schedules the first step of each client.
    pub(super) fn start_clients(&mut self, scheduler: &mut Scheduler) {
        for client in 0..self.all.len() {
            self.wake_client(client, SECOND / 2, scheduler);
        }
    }
}
