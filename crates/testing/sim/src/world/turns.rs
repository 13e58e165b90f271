//! A member's turn: everything that waits goes in, everything that is owed is carried out, in the order that the
//! member's own shell keeps.

use node::{DiaryKind, Event, MemberEffects};
use node::{NodeId, PeerMessage};

use super::faults::DOWNTIME;
use super::{Action, World, fetches};
use crate::clock::MILLISECOND;
use crate::disk::Death;
use crate::invariants::{EntryEffect, Verdict, published};
use crate::sabotage::Sabotage;

/// The kinds of messages between members, as they are counted.
pub(super) const MESSAGES: [&str; 10] = [
    "consensus messages",
    "questions to leaders",
    "answers of leaders",
    "signs of life passed on",
    "pings and their answers",
    "hashes compared",
    "states asked for",
    "full disks told of",
    "logs told to be on all disks",
    "deltas announced, and their answers",
];
/// The whole log of a member is looked through in one of so many turns.
const TURNS_PER_LOOK: u64 = 128;

impl World {
    pub(super) fn turn(&mut self, id: NodeId, token: u64) -> Verdict {
        let at = self.now;
        let host = self.hosts.get_mut(&id).expect("every member has a host");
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
        for event in std::mem::take(&mut process.inbox) {
            stops |= matches!(event, Event::Stop);
            process.member.step(now, event);
        }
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
        effects.committed.into_iter().for_each(|committed| host.disk.set_committed(committed));
        process.busy_until = at + (process.member.replayed() - replayed) * self.plan.replay;
        if process.member.refused_for_space() > refused {
            self.history.refusals.insert(at);
        }
        if process.turns.is_multiple_of(TURNS_PER_LOOK) {
            process.member.raft().check();
        }
        fetches::check_memory(process.member.raft(), &host.options.limits);
        let log_failed = process.log_failed || process.read_failed;
        let deeds = self.observer.turned(at, id, &effects, process.member.raft(), host.damaged.is_some())?;
        self.turns += 1;
        self.look_whether_whole(id);
        self.note_deeds(deeds)?;
        if let Some(why) = &effects.fatal {
            let damaged = self.host(id).damaged.is_some();
            published::members_stop_only_with_a_reason(id, why, log_failed || damaged)?;
            self.noticed(id);
        }
        let fatal = effects.fatal.is_some();
        let retired = effects.retired.clone();
        self.carry_out(id, effects)?;
        if let Some(why) = retired {
            return self.retire(id, &why);
        }
        if stops || fatal || self.spare_others(id) {
            let death = if stops { Death::Stopped } else { Death::Killed };
            let away = self.chance.between(DOWNTIME.0, DOWNTIME.1);
            self.die(id, death, away);
            return Ok(());
        }
        self.next_turn(id);
        Ok(())
    }

    /// The turn that comes if nothing happens before.
    fn next_turn(&mut self, id: NodeId) {
        let now = self.now;
        let host = self.host(id);
        let Some(process) = &host.process else { return };
        let max_wait = u64::try_from(host.options.timing.heartbeat.as_nanos()).unwrap_or(u64::MAX);
        let due = host.clock.when(process.member.deadline(), now).map_or(max_wait, |due| due - now);
        self.turn_in(id, due.clamp(1000, max_wait));
    }

    fn note_deeds(&mut self, deeds: Vec<(u64, EntryEffect)>) -> Verdict {
        for (proposed, deed) in deeds {
            match deed {
                EntryEffect::Request(_) => self.coverage.count("requests done"),
                EntryEffect::Ended(lease) => self.leases.ended(lease),
                EntryEffect::Expired(lease) => {
                    self.coverage.count("leases expired");
                    self.note("ledger", || format!("lease {lease} ran out"));
                    self.leases.expired(lease, proposed)?;
                }
                EntryEffect::Granted { lease, ttl_milliseconds } => {
                    // The grant was asked for before it was proposed; its client's own time is noted when it is told.
                    self.leases.granted(lease, ttl_milliseconds, self.asked_for(lease));
                }
            }
        }
        Ok(())
    }

    fn carry_out(&mut self, id: NodeId, effects: MemberEffects) -> Verdict {
        for entry in effects.diary {
            assert!(entry.kind != DiaryKind::Protocol, "the registers never panic: {}", entry.text);
            self.note_of(id, || entry.text);
        }
        for job in effects.jobs {
            self.coverage.count("decisions in the background");
            let takes = self.chance.magnitude(MILLISECOND / 10, 20 * MILLISECOND);
            let life = self.host(id).life;
            self.after(takes, Action::Decided { id, life, event: Box::new(job.run()) });
        }
        effects.fetch.into_iter().for_each(|fetch| self.begin_fetch(id, fetch));
        let early = self.replied_early(id, &effects.write);
        if let Some(peers) = &effects.peers {
            self.number_machines(id, peers);
        }
        for (to, message) in effects.send {
            self.count_message(&message);
            self.send(id, to, message)?;
        }
        let host = self.host(id);
        for write in effects.write {
            host.disk.submit(write);
        }
        if let Some(published) = effects.publish
            && let Some(process) = &mut host.process
        {
            process.hub.bridge(&process.published.state, &published.state);
            process.published = published;
            self.dispatch_soon(id);
            self.written_over(id);
        }
        if let Some(order) = effects.save_snapshot {
            self.save_snapshot(id, order);
        }
        if let Some(peers) = effects.peers {
            self.follow_peers(id, peers);
        }
        for to in effects.send_snapshot {
            self.send_snapshot(id, to);
        }
        self.begin_write(id);
        for (tag, answer) in early.into_iter().chain(effects.answers) {
            let again = (self.plan.sabotage == Some(Sabotage::AnswerTwice)).then(|| answer.clone());
            self.answered(id, tag, answer)?;
            if let Some(again) = again.filter(|_| self.chance.per_mille(10)) {
                self.answered(id, tag, again)?;
            }
        }
        Ok(())
    }

    pub(super) fn job_done(&mut self, id: NodeId, life: u64, event: Event) {
        let host = self.host(id);
        if host.life == life && host.post(event) {
            self.turn_in(id, 0);
        }
    }

    fn count_message(&mut self, message: &PeerMessage) {
        let kind = match message {
            PeerMessage::Raft(_) => 0,
            PeerMessage::Forward { .. } => 1,
            PeerMessage::ForwardResponse { .. } => 2,
            PeerMessage::Touch { .. } => 3,
            PeerMessage::Progress(_) | PeerMessage::BulkPing | PeerMessage::Ping { .. } | PeerMessage::Pong { .. } => 4,
            PeerMessage::Digest { .. } | PeerMessage::Compare { .. } | PeerMessage::Compared { .. } => 5,
            PeerMessage::WantState { .. } | PeerMessage::Repair(_) => 6,
            PeerMessage::Space { .. } | PeerMessage::HistoryRoom { .. } => 7,
            PeerMessage::Held { .. } => 8,
            PeerMessage::Announce { .. } | PeerMessage::Branched { .. } => 9,
            // Only front ends cause these.
            PeerMessage::Question { .. } | PeerMessage::Answer { .. } | PeerMessage::Unfit { .. } => return,
        };
        self.messages[kind] += 1;
    }

    /// The members' heartbeat, in nanoseconds.
    pub(super) fn election_timeout(&self) -> u64 {
        let timeout = self.plan.timing.election_max;
        u64::try_from(timeout.as_nanos()).unwrap_or(u64::MAX).max(MILLISECOND)
    }
}
