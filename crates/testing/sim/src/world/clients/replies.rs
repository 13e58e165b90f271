//! Replies to clients. Each reply is checked against the invariants and recorded in the history.

use node::{Answer as Response, Failure, NodeId, Reason, RequestTag, id_of};
use raft::Term;

use super::Clients;
use crate::check::{OperationKind, Outcome};
use crate::invariants::{EntryEffect, Invariant, Observer, Verdict, clients, ensure, must, violation};
use crate::registers::{Action, Answer, Register, Registers, Reply, RequestId};
use crate::world::hosts::Hosts;
use crate::world::recorder::Recorder;
use crate::world::scheduler::Scheduler;
use crate::world::waiter::{Command, Waiter};

impl Clients {
    /// Handles a member's reply to the request with `tag`.
    pub(in crate::world) fn answered(
        &mut self,
        id: NodeId,
        tag: RequestTag,
        response: Result<Response, Failure>,
        scheduler: &mut Scheduler,
        hosts: &mut Hosts,
        observer: &Observer,
        recorder: &mut Recorder,
    ) -> Verdict {
        let Some(process) = &mut hosts.host(id).process else { return Ok(()) };
        let waiter = process.waiting.remove(&tag);
        clients::requests_get_at_most_one_reply(id, tag.0, waiter.is_some())?;
        if self.is_ordinary_day && !self.mode.stopped {
            ensure(response.is_ok(), Invariant::OrdinaryDaysFailNoRequest, || format!("{id} answers {response:?}"))?;
        }
        match waiter {
            Some(Waiter::Request { client, request }) => {
                self.decided(id, client, request, response, scheduler, hosts, observer, recorder)
            }
            Some(Waiter::Read { client, request, register, acknowledged_before }) => {
                self.all[client].outstanding.remove(&request);
                if response.is_ok() {
                    self.read_now(id, client, request, register, acknowledged_before, scheduler, hosts, recorder)?;
                }
                Ok(())
            }
            Some(Waiter::Lease { client, lease, sent_at, renews }) => {
                self.check_lease_reply(client, lease, sent_at, renews, &response, recorder)
            }
            Some(Waiter::Command(command)) => Self::check_command_reply(command, &response, observer, recorder),
            None => Ok(()),
        }
    }

    fn decided(
        &mut self,
        id: NodeId,
        client: usize,
        request: RequestId,
        response: Result<Response, Failure>,
        scheduler: &mut Scheduler,
        hosts: &Hosts,
        observer: &Observer,
        recorder: &mut Recorder,
    ) -> Verdict {
        self.all[client].outstanding.remove(&request);
        let now = scheduler.now();
        let outcome = match response {
            Ok(Response::Decided(bytes)) => {
                let reply = Reply::decode(&bytes).filter(|reply| reply.answer != Answer::Unreadable);
                let reply = must(reply.ok_or("unreadable"), Invariant::RepliesCanBeDecoded, || {
                    format!("the reply to {request}")
                })?;
                self.replied(id, client, request, &reply, scheduler, hosts, observer, recorder)?;
                Outcome::Replied { revision: reply.revision, answer: reply.answer }
            }
            Ok(other) => {
                return Err(violation(Invariant::RepliesCanBeDecoded, format!("{request} was answered {other:?}")));
            }
            Err(failure) => {
                recorder.trace_client(client, || format!("{request} failed at {id}: {failure}"));
                let breaks = !matches!(failure, Failure::NotApplied(Reason::OverQuota { .. } | Reason::NoSpace { .. }));
                self.all[client].broken |= breaks && self.all[client].ordered;
                if self.all[client].holding.is_some_and(|holding| holding.granted_by == request) {
                    self.all[client].holding = None;
                }
                match failure {
                    Failure::NotApplied(_) => {
                        recorder.coverage().count("requests not applied");
                        clients::rejected_requests_are_never_applied(request, observer.ledger().receipt(request))?;
                        if breaks { Outcome::NotApplied } else { Outcome::Refused }
                    }
                    Failure::Unknown(_) => {
                        recorder.coverage().count("requests of unknown outcome");
                        Outcome::Unknown
                    }
                }
            }
        };
        let operation = self.history.operations.get_mut(&request).expect("each request is in the history");
        operation.answered = Some(now);
        operation.outcome = outcome;
        Ok(())
    }

    fn replied(
        &mut self,
        id: NodeId,
        client: usize,
        request: RequestId,
        reply: &Reply,
        scheduler: &mut Scheduler,
        hosts: &Hosts,
        observer: &Observer,
        recorder: &mut Recorder,
    ) -> Verdict {
        recorder.trace_client(client, || format!("{request} is answered by {id}: {reply:?}"));
        clients::replies_are_sent_after_commit(request, reply, observer.ledger())?;
        let published = hosts.published_revision(id);
        clients::replies_follow_local_apply(id, request, reply, published)?;
        self.acknowledged = self.acknowledged.max(reply.revision);
        recorder.coverage().count(match reply.answer {
            Answer::Done => "requests acknowledged",
            Answer::Refused => "requests refused",
            _ => "reads decided",
        });
        let OperationKind::Request(action) = self.history.operations[&request].done.clone() else { return Ok(()) };
        let now = scheduler.now();
        let this = &mut self.all[client];
        match (action, reply.answer) {
            (Action::Put { register, value, .. } | Action::CompareAndSet { register, value, .. }, Answer::Done) => {
                this.known.insert(register, Some(value));
            }
            (Action::Get { register }, Answer::Holds(content)) => {
                this.known.insert(register, content);
            }
            (Action::Grant { .. }, answer) => {
                if let Some(holding) = this.holding.as_mut().filter(|holding| holding.granted_by == request) {
                    holding.granted = answer == Answer::Done;
                    holding.next_keepalive_at = now + holding.pause;
                    self.rest(client, scheduler);
                }
            }
            (Action::Delete { register }, _) => {
                this.known.insert(register, None);
            }
            _ => {}
        }
        Ok(())
    }

    /// Completes a read after its barrier, from the member's published state.
    pub(super) fn read_now(
        &mut self,
        id: NodeId,
        client: usize,
        request: RequestId,
        register: Register,
        acknowledged_before: u64,
        scheduler: &Scheduler,
        hosts: &Hosts,
        recorder: &mut Recorder,
    ) -> Verdict {
        let now = scheduler.now();
        let Some(process) = &hosts[&id].process else { return Ok(()) };
        let revision = process.published.state.revision();
        let content = Registers::read(&process.published.state, register);
        clients::reads_see_acknowledged_writes(id, acknowledged_before, revision)?;
        recorder.coverage().count("reads answered");
        recorder.trace_client(client, || {
            format!("{request} reads {content:?} from {register} at {id}, revision {revision}")
        });
        self.acknowledged = self.acknowledged.max(revision);
        self.all[client].known.insert(register, content);
        let operation = self.history.operations.get_mut(&request).expect("each request is in the history");
        operation.answered = Some(now);
        operation.outcome = Outcome::Replied { revision, answer: Answer::Holds(content) };
        Ok(())
    }

    fn check_lease_reply(
        &mut self,
        client: usize,
        lease: i64,
        sent_at: u64,
        renews: bool,
        response: &Result<Response, Failure>,
        recorder: &mut Recorder,
    ) -> Verdict {
        let Ok(Response::Lease(found)) = response else { return Ok(()) };
        recorder.coverage().count("lease requests answered");
        match found {
            Some(remaining) => {
                ensure(
                    remaining.ttl_milliseconds <= remaining.granted_milliseconds,
                    Invariant::RemainingTtlNeverExceedsGranted,
                    || format!("lease {lease}: {remaining:?}"),
                )?;
                if renews {
                    self.leases.renewed(lease, sent_at)?;
                }
            }
            None => {
                self.leases.missed(lease)?;
                let this = &mut self.all[client];
                if this.holding.is_some_and(|holding| holding.lease == lease) {
                    this.holding = None;
                }
            }
        }
        Ok(())
    }

    /// The time at which a lease was requested.
    fn requested_at(&self, lease: i64) -> u64 {
        self.grants.get(&lease).copied().unwrap_or(0)
    }

    /// Records the jump of a clock, which may shorten leases.
    pub(in crate::world) fn record_clock_jump(&mut self, now: u64) {
        self.leases.jumped(now);
    }

    /// Checks the reply to an operator's command.
    fn check_command_reply(
        command: Command,
        response: &Result<Response, Failure>,
        observer: &Observer,
        recorder: &mut Recorder,
    ) -> Verdict {
        recorder.trace("operator", || format!("gets the reply to {command:?}: {response:?}"));
        match response {
            Ok(Response::Changed { member }) => {
                recorder.coverage().count("membership changes acknowledged");
                let ledger = observer.ledger();
                let now = ledger.membership();
                let done = match command {
                    // Once an id was used again, every new member has a higher number than its id.
                    Command::Add(id) => id_of(*member) == id_of(id) && ledger.ever_belonged(*member),
                    Command::Promote(id) => ledger.ever_belonged(id),
                    Command::AddAgain(id) => {
                        *member != id && id_of(*member) == id_of(id) && ledger.ever_belonged(*member)
                    }
                    Command::Remove(id) => !now.contains(id),
                    Command::Lead => false,
                };
                ensure(done, Invariant::AcknowledgedMembershipChangesAreCommitted, || {
                    let voters = &now.voters;
                    let outgoing = &now.outgoing;
                    format!("{command:?} was acknowledged, but the voters are {voters:?}, outgoing {outgoing:?}")
                })
            }
            Ok(Response::Led { .. }) => {
                recorder.coverage().count("leadership transfers acknowledged");
                Ok(())
            }
            Ok(Response::Refused(_)) => {
                recorder.coverage().count("operator commands refused");
                Ok(())
            }
            _ => {
                recorder.coverage().count("operator commands that failed");
                Ok(())
            }
        }
    }

    /// Adds the committed changes to the history.
    pub(in crate::world) fn complete_history(&mut self, observer: &Observer) {
        self.history.steps.clone_from(observer.ledger().steps());
    }

    /// Records that a leader refused a request for lack of space.
    pub(in crate::world) fn record_refusal(&mut self, at: u64) {
        self.history.refusals.insert(at);
    }

    /// Records the writes of which a member has learnt in this term that their clients have given up.
    pub(in crate::world) fn record_abandoned(&mut self, requests: Vec<RequestId>, term: Term, recorder: &mut Recorder) {
        for request in requests {
            recorder.coverage().count("writes given up");
            self.abandoned_in.insert(request, term);
        }
    }

    /// See [`LeaseHistory::proposing`](crate::invariants::leases::LeaseHistory::proposing).
    pub(in crate::world) fn record_proposal(&mut self, now: u64, quorum_heard_at: u64) {
        self.leases.proposing(now, quorum_heard_at);
    }

    pub(in crate::world) fn record_entry_effects(
        &mut self,
        entry_effects: Vec<(u64, EntryEffect)>,
        observer: &Observer,
        recorder: &mut Recorder,
    ) -> Verdict {
        for (proposed, effect) in entry_effects {
            match effect {
                EntryEffect::Request(request) => {
                    recorder.coverage().count("requests applied");
                    if let Some(term) = self.abandoned_in.remove(&request) {
                        clients::abandoned_writes_reach_no_later_leader(request, term, observer.ledger())?;
                    }
                }
                EntryEffect::Ended(lease) => self.leases.ended(lease),
                EntryEffect::Expired(lease) => {
                    recorder.coverage().count("leases expired");
                    recorder.trace("ledger", || format!("lease {lease} expired"));
                    self.leases.expired(lease, proposed)?;
                }
                EntryEffect::Granted { lease, ttl_milliseconds } => {
                    // For the client, the TTL begins when it sends the request, which is before the proposal.
                    self.leases.granted(lease, ttl_milliseconds, self.requested_at(lease));
                }
            }
        }
        Ok(())
    }
}
