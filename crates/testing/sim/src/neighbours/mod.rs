//! A greedy protocol beside a quiet one, while leaders change.
//!
//! The greedy clients flood, work in steps, scan, change thousands of rows at once and panic. The rules:
//! - **Fairness.** Away from a fault, no write of the quiet protocol waits longer than [`LONGEST_WAIT`], and no leader
//!   is lost.
//! - **Leases.** The lease of the quiet protocol, which is kept alive, never ends.
//! - **Steps.** An acknowledged request has all its steps, each once. A request that was not applied has none. No later
//!   request of its stream comes between them.
//! - **Atomicity.** No member shows a part of a decision, and all end with equal states.
//!
//! Disks and snapshots are left to the [`World`](crate::World).

mod machines;
mod protocols;

use std::collections::BTreeMap;

use bytes::Bytes;
use node::{Event, Failure, NodeId, ProtocolWork, Reason, RequestTag, StreamId};

use self::machines::{Answered, MEMBERS, Machines};
use self::protocols::{GREEDY, GreedyLoad, LEASE, QUIET, SPREAD_ROWS, has_note, kept_order, spread_rows};
use crate::clock::{MILLISECOND, SECOND};
use crate::rng::Rng;

/// The longest wait of a quiet write, in nanoseconds. One greedy request takes up to a second on these machines.
pub const LONGEST_WAIT: u64 = 150 * MILLISECOND;

/// The times at which the load begins and ends, and at which the members must be equal, in nanoseconds.
const BEGIN: u64 = 2 * SECOND;
const END: u64 = 22 * SECOND;
const SETTLED: u64 = 32 * SECOND;
/// The time after a fault in which fairness is not checked. A partitioned member must catch up in this time.
const DISTURBED: u64 = 3 * SECOND;

/// The statistics of a run.
#[derive(Clone, Copy, Debug, Default)]
pub struct Outcome {
    /// The number of quiet writes that no fault disturbed.
    pub quiet_writes: u64,
    /// The highest latency of those writes, in nanoseconds.
    pub longest_wait: u64,
    /// The work of all leaders for the greedy protocol.
    pub greed: ProtocolWork,
    /// The number of multi-step requests that a change of leader left incomplete.
    pub unfinished: u64,
}

enum Pending {
    Quiet { at: u64, client: usize },
    Greedy { greed: GreedyLoad, stream: u64, client: usize },
}

struct Run {
    machines: Machines,
    rng: Rng,
    pending: BTreeMap<u64, Pending>,
    tags: u64,
    /// For each member: whether its quiet client waits, and the stream and the open requests of its greedy client.
    quiet: [bool; 3],
    greedy: [(u64, usize); 3],
    acknowledged: Vec<u64>,
    spreads: Vec<(u64, Result<(), Failure>)>,
    /// When the last fault began, when it ends, and when the next one begins.
    fault: (u64, u64, u64),
    term: u64,
    outcome: Outcome,
}

/// Runs one seed. Without `isolation` the limits are too large for these machines, which must break a rule.
///
/// # Errors
/// The rule that was broken.
pub fn run(seed: u64, isolation: bool) -> Result<Outcome, String> {
    let mut rng = Rng::new(seed);
    let first_fault = BEGIN + rng.between(SECOND, 3 * SECOND);
    let mut run = Run {
        machines: Machines::new(&mut rng, isolation),
        rng,
        pending: BTreeMap::new(),
        tags: 3,
        quiet: [false; 3],
        greedy: [(1, 0), (2, 0), (3, 0)],
        acknowledged: Vec::new(),
        spreads: Vec::new(),
        fault: (0, 0, first_fault),
        term: 0,
        outcome: Outcome::default(),
    };
    while run.machines.now < SETTLED {
        let went_on = run.machines.tick().and_then(|answers| run.advance(answers));
        went_on.map_err(|broken| format!("after {} ms: {broken}", run.machines.now / MILLISECOND))?;
    }
    run.judge()
}

impl Run {
    fn advance(&mut self, answers: Vec<Answered>) -> Result<(), String> {
        answers.into_iter().try_for_each(|answer| self.answered(answer))?;
        let now = self.machines.now;
        if now < BEGIN || !now.is_multiple_of(20 * MILLISECOND) {
            return Ok(());
        }
        let term = MEMBERS.into_iter().map(|id| self.machines.member(id).status().term).max().unwrap_or(0);
        if std::mem::replace(&mut self.term, term) != term && now > BEGIN && self.is_calm(now) {
            return Err(format!("the leader is lost without a fault, in term {term}"));
        }
        self.inject_fault();
        for (client, id) in MEMBERS.into_iter().enumerate() {
            let tag = self.tag();
            self.machines.post(id, Event::Renew { tag, lease: LEASE });
            if now < END {
                self.send_quiet_write(client, id);
                self.send_greedy_burst(client, id);
            }
        }
        Ok(())
    }

    /// Whether no fault disturbed anything since `since`.
    fn is_calm(&self, since: u64) -> bool {
        self.fault.0 == 0 || since > self.fault.1 + DISTURBED
    }

    fn inject_fault(&mut self) {
        let now = self.machines.now;
        if now >= self.fault.1 {
            self.machines.cut(None);
        }
        let Some(leader) = self.machines.leader().filter(|_| now >= self.fault.2 && now < END) else { return };
        let lasts = self.rng.between(700 * MILLISECOND, SECOND);
        match self.rng.below(3) {
            0 => self.machines.post(leader, Event::Resign),
            1 => self.machines.pause(leader, lasts),
            _ => self.machines.cut(Some(leader)),
        }
        self.fault = (now, now + lasts, now + lasts + DISTURBED + self.rng.between(SECOND, 3 * SECOND));
    }

    fn send_quiet_write(&mut self, client: usize, id: NodeId) {
        if std::mem::replace(&mut self.quiet[client], true) {
            return;
        }
        let tag = self.tag();
        let request = Bytes::copy_from_slice(&tag.0.to_be_bytes());
        self.pending.insert(tag.0, Pending::Quiet { at: self.machines.now, client });
        self.machines.post(id, Event::Submit { tag, protocol: QUIET, client: 1, stream: StreamId::NONE, request });
    }

    /// Sends a pipelined burst of requests, once the previous burst has all its replies.
    fn send_greedy_burst(&mut self, client: usize, id: NodeId) {
        let (stream, 0) = self.greedy[client] else { return };
        let greed = GreedyLoad::ALL[self.rng.position(GreedyLoad::ALL.len())];
        let floods = if greed == GreedyLoad::Flood { 150 } else { 1 };
        for greed in std::iter::once(greed).chain(std::iter::repeat_n(GreedyLoad::Flood, floods)) {
            let tag = self.tag();
            let request = greed.encode(stream, tag.0);
            self.pending.insert(tag.0, Pending::Greedy { greed, stream, client });
            self.greedy[client].1 += 1;
            self.machines
                .post(id, Event::Submit { tag, protocol: GREEDY, client: 2, stream: StreamId(stream), request });
        }
    }

    fn answered(&mut self, (tag, answer): Answered) -> Result<(), String> {
        match self.pending.remove(&tag) {
            Some(Pending::Quiet { at, client }) => {
                self.quiet[client] = false;
                self.acknowledged.extend(answer.is_ok().then_some(tag));
                let wait = self.machines.now - at;
                if self.is_calm(at) {
                    self.outcome.quiet_writes += 1;
                    self.outcome.longest_wait = self.outcome.longest_wait.max(wait);
                    if wait > LONGEST_WAIT || answer.is_err() {
                        return Err(format!("a quiet write waits {} ms for {answer:?}", wait / MILLISECOND));
                    }
                }
            }
            Some(Pending::Greedy { greed, stream, client }) => {
                self.greedy[client].1 -= 1;
                let has_panicked = answer == Err(Failure::NotApplied(Reason::Panicked));
                if (has_panicked && greed != GreedyLoad::Panic) || (answer.is_ok() && greed == GreedyLoad::Panic) {
                    return Err(format!("{greed:?} is answered with {answer:?}"));
                }
                if answer.is_err() && !has_panicked && self.greedy[client].0 == stream {
                    self.greedy[client].0 = self.tag().0;
                }
                self.spreads.extend((greed == GreedyLoad::Spread).then(|| (tag, answer.map(drop))));
            }
            None => {}
        }
        Ok(())
    }

    fn judge(mut self) -> Result<Outcome, String> {
        let states = MEMBERS.map(|id| self.machines.member(id).published().state);
        let state = &states[0];
        let rules = [
            (self.pending.is_empty(), "a request is never answered"),
            (states.iter().all(|other| other.recompute_hash() == state.hash()), "the members differ"),
            (state.lease(LEASE).is_some(), "the lease that is kept alive has ended"),
            (kept_order(state), "a request overtakes an earlier one of its stream"),
            (self.acknowledged.iter().all(|tag| has_note(state, *tag)), "an acknowledged write is lost"),
        ];
        if let Some((_, broken)) = rules.into_iter().find(|(holds, _)| !holds) {
            return Err(broken.to_owned());
        }
        for (tag, answer) in &self.spreads {
            match (answer, spread_rows(state, *tag)) {
                (Ok(()), Some(SPREAD_ROWS)) | (Err(Failure::NotApplied(_)), Some(0)) => {}
                (Err(Failure::Unknown(_)), Some(rows)) => {
                    self.outcome.unfinished += u64::from((1..SPREAD_ROWS).contains(&rows));
                }
                (_, rows) => {
                    return Err(format!("request {tag} has {rows:?} rows of its steps, but its reply was {answer:?}"));
                }
            }
        }
        for id in MEMBERS {
            self.outcome.greed += self.machines.member(id).status().work.get(&GREEDY).copied().unwrap_or_default();
        }
        Ok(self.outcome)
    }

    fn tag(&mut self) -> RequestTag {
        self.tags += 1;
        RequestTag(self.tags)
    }
}
