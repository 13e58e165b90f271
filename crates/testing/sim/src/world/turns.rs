//! The start, the turns and the end of a member's process.
//!
//! A *turn* is one iteration of the event loop: the member takes all queued events, and returns effects. The effects
//! are checked and then executed in the same order as in the real `node` crate.

use member::release::NEWEST_VERSION;
use member::roster::Roster;
use node::{Batch, DiaryKind, Event, Limits, Member, MemberEffects, MemberOptions, NodeId};
use raft::{Index, Raft};

use super::World;
use super::action::Action;
use super::hosts::NEXT_VERSION;
use super::hosts::{DOWNTIME, Process};
use super::waiter::Waiter;
use crate::clock::{MILLISECOND, SECOND};
use crate::disk::{Death, Found};
use crate::invariants::{Invariant, Verdict, must, published};
use crate::network::{Pair, pair};
use crate::sabotage::Sabotage;

/// The number of turns between two full consistency checks of a member's Raft state.
const TURNS_PER_CHECK: u64 = 128;

impl World {
    pub(super) fn turn(&mut self, id: NodeId, token: u64) -> Verdict {
        if self.crashes_before_dropping(id) {
            return Ok(());
        }

        let at = self.scheduler.now();
        let host = self.hosts.host(id);
        let Some(process) = host.process.as_mut() else { return Ok(()) };
        if process.turn.is_none_or(|(_, expected)| expected != token) {
            return Ok(());
        }
        process.turn = None;
        if host.paused.is_some() {
            return Ok(());
        }
        let now = host.clock.now(at);
        let mut stops = false;
        let mut abandoned = Vec::new();
        for event in std::mem::take(&mut process.inbox) {
            stops |= matches!(event, Event::Stop);
            process.contact.note(&event, at);
            if let Event::Abandon { tag } = event {
                let Some(Waiter::Request { request, .. }) = process.waiting.get(&tag) else { continue };
                abandoned.push(*request);
            }
            process.member.step(now, event);
        }
        // The drain may change the membership, so the majority of the present one counts first.
        process.contact.quorum_heard_at(id, process.member.raft().membership(), at);
        if !process.touched.is_empty() {
            let leases = std::mem::take(&mut process.touched).into_iter().collect();
            process.member.step(now, Event::Touched { leases });
        }
        if now.nanoseconds >= process.member.deadline() {
            process.member.step(now, Event::Tick);
        }
        let refused = process.member.refused_for_space();
        let replayed = process.member.replayed();
        let effects = process.member.drain(now);
        let positions = process.member.raft().positions();
        self.clients.record_abandoned(abandoned, positions.ballot.term, &mut self.recorder);
        if positions.leads && !effects.write.is_empty() {
            let heard_at = process.contact.quorum_heard_at(id, process.member.raft().membership(), at);
            self.clients.record_proposal(at, heard_at);
        }
        effects.committed.into_iter().for_each(|committed| host.disk.set_committed(committed));
        process.busy_until = at + (process.member.replayed() - replayed) * self.plan.replay;
        if process.member.refused_for_space() > refused {
            self.clients.record_refusal(at);
        }
        if process.turns.is_multiple_of(TURNS_PER_CHECK) {
            process.member.raft().check();
        }
        check_memory(process.member.raft(), &host.options.limits);
        let log_failed = process.log_failed || process.read_failed;
        let entry_effects =
            self.observer.check_turn(at, id, &effects, process.member.raft(), host.damaged.is_some())?;
        self.recorder.count_turn();
        self.hosts.update_repair_state(id, &self.scheduler, &self.observer, &mut self.recorder);
        self.clients.record_entry_effects(entry_effects, &self.observer, &mut self.recorder)?;
        if let Some(reason) = &effects.fatal {
            let damaged = self.hosts.host(id).damaged.is_some();
            published::healthy_members_never_stop(id, reason, log_failed || damaged)?;
            self.hosts.noticed(id, &self.scheduler, &mut self.recorder);
        }
        let fatal = effects.fatal.is_some();
        let retired = effects.retired.clone();
        let to_load = effects.load_snapshot;
        self.carry_out(id, effects)?;
        if let Some(reason) = retired {
            return self.retire(id, &reason);
        }
        if stops || fatal || self.hosts.would_spread_damage(id, &self.observer) {
            let death = if stops { Death::Stopped } else { Death::Killed };
            let away = self.scheduler.rng().between(DOWNTIME.0, DOWNTIME.1);
            self.die(id, death, away);
            return Ok(());
        }
        self.hosts.next_turn(id, &mut self.scheduler);
        to_load.map_or(Ok(()), |last| self.load_snapshot(id, last))
    }

    fn carry_out(&mut self, id: NodeId, effects: MemberEffects) -> Verdict {
        for entry in effects.diary {
            assert!(entry.kind != DiaryKind::Protocol, "the registers never panic: {}", entry.text);
            self.recorder.trace_member(id, || entry.text);
        }
        for job in effects.jobs {
            self.recorder.coverage().count("decisions in the background");
            let takes = self.scheduler.rng().magnitude(MILLISECOND / 10, 20 * MILLISECOND);
            let incarnation = self.hosts.host(id).incarnation;
            self.scheduler.after(takes, Action::Decided { id, incarnation, event: Box::new(job.run()) });
        }
        effects.fetch.into_iter().for_each(|fetch| self.hosts.begin_fetch(id, fetch, &mut self.scheduler, &self.plan));
        let early = self.clients.replied_early(id, &effects.write, &self.hosts);
        if let Some(peers) = &effects.peers {
            self.create_missing_hosts(id, peers);
        }
        for (to, message) in effects.send {
            self.recorder.count_message(&message);
            self.links.send(id, to, message, &mut self.scheduler, &self.hosts, &mut self.recorder)?;
        }
        let host = self.hosts.host(id);
        for write in effects.write {
            host.disk.submit(write);
        }
        // The servers of a member that drops its state stop, so no client sees the placeholder.
        if let Some(published) = effects.publish
            && !published.state.is_dropped()
            && let Some(process) = &mut host.process
        {
            process.hub.retain_undispatched(&process.published.state, &published.state);
            process.published = published;
            self.hosts.dispatch_soon(id, self.clients.mode().slow_hubs, &mut self.scheduler);
            self.hosts.written_over(id, &self.observer, &mut self.recorder);
        }
        if let Some(request) = effects.save_snapshot {
            self.hosts.save_snapshot(id, request, &mut self.scheduler);
            self.hold_writes_for_snapshot(id);
        }
        if let Some(peers) = effects.peers {
            self.links.follow_peers(id, peers, &mut self.scheduler, &mut self.hosts, &mut self.recorder);
        }
        for to in effects.send_snapshot {
            self.transfers.send_snapshot(id, to, &mut self.scheduler, &mut self.hosts);
        }
        self.hosts.begin_write(id, &mut self.scheduler);
        let World { plan, scheduler, hosts, clients, observer, recorder, .. } = self;
        for (tag, answer) in early.into_iter().chain(effects.answers) {
            let again = (plan.sabotage == Some(Sabotage::AnswerTwice)).then(|| answer.clone());
            clients.answered(id, tag, answer, scheduler, hosts, observer, recorder)?;
            if let Some(again) = again.filter(|_| scheduler.rng().per_mille(10)) {
                clients.answered(id, tag, again, scheduler, hosts, observer, recorder)?;
            }
        }
        Ok(())
    }

    /// Recovers a host's disk and starts a process on it.
    pub(super) fn start(&mut self, id: NodeId, incarnation: u64) -> Verdict {
        let now = self.scheduler.now();
        let host = self.hosts.host(id);
        if host.incarnation != incarnation || host.process.is_some() || !host.present {
            return Ok(());
        }
        host.clock.restart(now);
        let killed = std::mem::take(&mut host.killed_in_start);
        if killed {
            host.disk.interrupt_start_after(host.rng.below(12));
        }
        let salt = u32::try_from(host.rng.below(1 << 32)).expect("below 2^32");
        let recovered = host.disk.recover(&host.options, &self.protocols, salt);
        let corrupted = host.corrupted.is_some();
        if killed {
            host.start_interrupted |= corrupted;
            let death = if host.rng.percent(50) { Death::Killed } else { Death::PowerLost };
            host.disk.die(death, &mut host.rng);
            host.incarnation += 1;
            let incarnation = host.incarnation;
            let wait = host.rng.below(SECOND);
            self.recorder.coverage().count("starts killed");
            self.recorder.trace_member(id, || format!("killed while starting ({death:?})"));
            self.scheduler.after(wait, Action::Start { id, incarnation });
            return Ok(());
        }
        if recovered.is_err() && host.disk_full {
            self.recorder.coverage().count("starts on a full disk");
            self.scheduler.after(SECOND, Action::Start { id, incarnation });
            return Ok(());
        }
        if let Err(reason) = &recovered
            && corrupted
        {
            self.scheduler.after(SECOND, Action::Start { id, incarnation });
            return self.hosts.start_refused(id, reason, &mut self.recorder);
        }
        let recovered = must(recovered, Invariant::MembersCanRestart, || id.to_string())?;
        host.start_interrupted = false;
        host.lacks_snapshot = false;
        let unacknowledged = host.disk.take_unacknowledged();
        let Found { restored, consensus: found, state, findings } = recovered;
        let seed = host.rng.next();
        // While the ensemble has not finished its upgrade, its members run programs of either version.
        let may_go_back = Roster::of(self.observer.ledger().membership()).level.version < NEXT_VERSION;
        host.peer_version = if may_go_back && host.rng.percent(30) { NEWEST_VERSION } else { NEXT_VERSION };
        let mut options = MemberOptions { peer_version: host.peer_version, ..host.options.of_member(false) };
        let restore = |options: &MemberOptions| {
            let protocols = self.protocols.clone();
            let now = host.clock.now(now);
            Member::restore(options.clone(), protocols, restored.clone(), state.clone(), now, seed)
        };
        let mut member = restore(&options);
        if member.check_release().is_err() {
            // The member's log has a higher feature level, so the older program refuses to start.
            self.recorder.coverage().count("older versions refused at their start");
            host.peer_version = NEXT_VERSION;
            options.peer_version = NEXT_VERSION;
            member = restore(&options);
        }
        self.recorder.coverage().count_if(host.peer_version == NEWEST_VERSION, "starts of the older version");
        let published = member.published();
        let description = format!("starts: {}, log {} to {}", found.ballot, found.base.last, found.last());
        self.recorder.coverage().count_if(found.loaded.is_some(), "starts from a snapshot");
        let missing = found.missing;
        self.observer.started(id, found, &unacknowledged, &published, corrupted)?;
        host.process = Some(Process::new(member, published, host.options.limits.mailbox_changes, now));
        self.recorder.coverage().count("starts");
        self.recorder.trace_member(id, || description);
        self.hosts.report_findings(id, missing, findings, corrupted, &mut self.recorder)?;
        self.hosts.update_repair_state(id, &self.scheduler, &self.observer, &mut self.recorder);
        self.hosts.schedule_scrub(id, &mut self.scheduler, &self.plan);
        self.hosts.report_disk_space(id, &mut self.scheduler, &mut self.recorder);
        self.hosts.wake(id, &mut self.scheduler);
        for peer in self.hosts.ids().into_iter().filter(|&peer| peer != id) {
            self.links.schedule_attempt(pair(id, peer), &mut self.scheduler);
        }
        Ok(())
    }

    /// Ends a process, and schedules its restart after `away` nanoseconds.
    pub(super) fn die(&mut self, id: NodeId, death: Death, away: u64) {
        let host = self.hosts.host(id);
        let Some(process) = host.process.take() else { return };
        let busy = host.disk.is_busy();
        host.disk.die(death, &mut host.rng);
        host.incarnation += 1;
        host.paused = None;
        host.damaged = None;
        let incarnation = host.incarnation;
        self.observer.ended(id);
        self.recorder.coverage().count(match death {
            Death::Stopped => "orderly stops",
            Death::Killed => "kills",
            Death::PowerLost => "power losses",
        });
        self.recorder.coverage().count_if(busy && death != Death::Stopped, "crashes during a write");
        self.recorder.trace_member(id, || {
            format!("ends ({death:?}{}), back in {} ms", if busy { ", while writing" } else { "" }, away / MILLISECOND)
        });
        for (_, waiter) in process.waiting {
            self.clients.abandoned(&waiter, &mut self.recorder);
        }
        self.links.disconnect_all(id, death, &mut self.scheduler, &self.hosts);
        self.scheduler.after(away, Action::Start { id, incarnation });
    }

    /// Kills the program that is too old for the cluster's feature level. The restart installs a newer program.
    pub(super) fn upgrade_old_program(&mut self, pair: Pair) {
        self.recorder.coverage().count("older versions refused by others");
        let is_old = |id: &NodeId| self.hosts[id].peer_version == NEWEST_VERSION;
        if let Some(old) = [pair.0, pair.1].into_iter().find(is_old) {
            let away = self.scheduler.rng().between(DOWNTIME.0, DOWNTIME.1);
            self.die(old, Death::Killed, away);
        }
        self.links.schedule_attempt(pair, &mut self.scheduler);
    }
}

/// Asserts that the evictable entries in memory, except one, fit into eight times `log_memory_bytes`.
fn check_memory(raft: &Raft<Batch>, limits: &Limits) {
    let most = usize::try_from(limits.log_memory_bytes.saturating_mul(8)).unwrap_or(usize::MAX);
    if raft.held_weight() > most {
        let last = if raft.positions().leads { raft.durable_to().min(raft.applied()) } else { raft.durable_to() };
        let evictable = raft.entries_after(Index::ZERO).take_while(|(index, _)| *index <= last);
        let bytes: usize = evictable.skip(1).map(|(_, entry)| entry.weight()).sum();
        assert!(bytes <= most, "{bytes} bytes of durable entries are in memory, the limit is {most}");
    }
}
