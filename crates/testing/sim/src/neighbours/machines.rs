//! Three members on slow machines: processor, disk and network take time in proportion to the work.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use member::release::{NEWEST_VERSION, Release};
use node::{
    Answer, Event, Failure, Lane, Limits, Member, MemberAddress, MemberOptions, MemberRole, NodeId, Now, PeerMessage,
    Protocol,
};
use state::{State, Work};

use super::protocols::{BULK, BULK_ROWS, Greedy, Quiet, TABLES};
use crate::clock::MILLISECOND;
use crate::rng::Rng;

pub(super) const MEMBERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// Nanoseconds for a unit of counted work, and for a byte on the disk or on a connection.
const PER_COST: u64 = 10_000;
const PER_BYTE: u64 = 250;

/// An answer to a request.
pub(super) type Answered = (u64, Result<Answer, Failure>);

struct Machine {
    member: Member,
    inbox: Vec<Event>,
    /// The time until which the core thread is busy.
    busy_until: u64,
    disk_until: u64,
}

/// The members and their pending events.
pub(super) struct Machines {
    pub(super) now: u64,
    machines: BTreeMap<NodeId, Machine>,
    /// Events by time and number, each with the peer that sent it, if one did.
    events: BTreeMap<(u64, u64), (NodeId, Option<NodeId>, Event)>,
    numbered: u64,
    /// The time until which each lane is busy. The key is the sender, the receiver, and true for the bulk lane.
    lanes: BTreeMap<(NodeId, NodeId, bool), u64>,
    cut_off: Option<NodeId>,
    release: Release,
}

/// Small limits, to match the slow machines. Without `isolation`, they are too large to interrupt a greedy request.
fn limits(isolation: bool) -> Limits {
    let limits = Limits {
        entry_bytes: 16 << 10,
        snapshot_log_bytes: u64::MAX,
        // These disks keep nothing to read back.
        log_memory_bytes: u64::MAX,
        history_revisions: 2_000,
        request_timeout: Duration::from_secs(5),
        upgrade_settle: Duration::ZERO,
        ..Limits::default()
    };
    if isolation {
        Limits { step_rows: 256, deleted_per_turn: 128, uncommitted_bytes: 512 << 10, ..limits }
    } else {
        limits
    }
}

impl Machines {
    pub(super) fn new(rng: &mut Rng, isolation: bool) -> Machines {
        let protocols: Vec<Arc<dyn Protocol>> = vec![Arc::new(Greedy), Arc::new(Quiet)];
        let address = |id: NodeId| {
            let name = format!("m{}", id.0);
            let client = BTreeMap::new();
            MemberAddress { id, peer: name.clone(), name, client, priority: 0 }
        };
        let machine = |id: NodeId| {
            let options = MemberOptions {
                ensemble: "neighbours".into(),
                id,
                members: MEMBERS.map(address).into(),
                join: false,
                timing: crate::plan::SHORT_TIMING,
                limits: limits(isolation),
                archives: false,
                peer_version: NEWEST_VERSION,
            };
            let recovered = raft::Recovered::default();
            let state = State::new(&TABLES);
            let member = Member::restore(options, protocols.clone(), recovered, state, Now::default(), rng.next());
            (id, Machine { member, inbox: Vec::new(), busy_until: 0, disk_until: 0 })
        };
        let mut machines = Machines {
            now: 0,
            machines: MEMBERS.into_iter().map(machine).collect(),
            events: BTreeMap::new(),
            numbered: 0,
            lanes: BTreeMap::new(),
            cut_off: None,
            release: Release::own(&protocols, NEWEST_VERSION),
        };
        for (one, other) in [(1, 2), (1, 3), (2, 3)] {
            machines.connect(NodeId(one), NodeId(other));
        }
        machines
    }

    pub(super) fn member(&self, id: NodeId) -> &Member {
        &self.machines[&id].member
    }

    pub(super) fn leader(&self) -> Option<NodeId> {
        MEMBERS.into_iter().find(|id| self.member(*id).status().role == MemberRole::Leader)
    }

    pub(super) fn post(&mut self, id: NodeId, event: Event) {
        self.machine(id).inbox.push(event);
    }

    /// Pauses a member for `time` nanoseconds.
    pub(super) fn pause(&mut self, id: NodeId, time: u64) {
        self.machine(id).busy_until = self.now + time;
    }

    /// Cuts a member off from the others, and connects the one that was cut off before.
    pub(super) fn cut(&mut self, id: Option<NodeId>) {
        let others = |id: NodeId| MEMBERS.into_iter().filter(move |other| *other != id);
        if let Some(back) = std::mem::replace(&mut self.cut_off, id) {
            others(back).for_each(|other| self.connect(back, other));
        }
        let Some(id) = id else { return };
        self.events.retain(|_, (to, from, _)| from.is_none_or(|from| from != id && *to != id));
        for other in others(id) {
            self.post(id, Event::ConnectionLost(other));
            self.post(other, Event::ConnectionLost(id));
        }
    }

    /// Lets half a millisecond pass.
    ///
    /// # Errors
    /// A member stops, or shows a part of an atomic change.
    pub(super) fn tick(&mut self) -> Result<Vec<Answered>, String> {
        self.now += MILLISECOND / 2;
        while let Some(next) = self.events.first_entry().filter(|next| next.key().0 <= self.now) {
            let (to, _, event) = next.remove();
            self.post(to, event);
        }
        let mut answers = Vec::new();
        for id in MEMBERS {
            let machine = &self.machines[&id];
            if machine.busy_until <= self.now && (!machine.inbox.is_empty() || machine.member.deadline() <= self.now) {
                self.turn(id, &mut answers)?;
            }
        }
        Ok(answers)
    }

    fn turn(&mut self, id: NodeId, answers: &mut Vec<Answered>) -> Result<(), String> {
        let now = Now { nanoseconds: self.now, unix_milliseconds: self.now / MILLISECOND, microseconds: 0 };
        let machine = self.machine(id);
        let replayed = machine.member.replayed();
        let (effects, work) = Work::of(|| {
            machine.inbox.drain(..).for_each(|event| machine.member.step(now, event));
            if machine.member.deadline() <= now.nanoseconds {
                machine.member.step(now, Event::Tick);
            }
            machine.member.drain(now)
        });
        // A deletion that is interrupted before it begins is counted, but takes no time.
        let cost = Work { rows_written: work.rows_written.min(2 * BULK_ROWS), ..work }.cost();
        let end = now.nanoseconds + cost * PER_COST + (machine.member.replayed() - replayed) * PER_BYTE / 10;
        machine.busy_until = end;
        if let Some(error) = effects.fatal {
            return Err(format!("{id} stops: {error}"));
        }
        if let Some(rows) = effects.publish.map(|published| published.state.len(BULK) as u64)
            && !rows.is_multiple_of(BULK_ROWS)
        {
            return Err(format!("{id} shows {rows} rows, which is a part of an atomic change"));
        }
        for write in effects.write {
            let bytes: usize = write.append.iter().map(raft::Entry::weight).sum();
            let machine = self.machine(id);
            machine.disk_until = machine.disk_until.max(end) + bytes as u64 * PER_BYTE;
            let durable = machine.disk_until + MILLISECOND;
            self.at(durable, id, None, Event::Written(write.ticket));
        }
        effects.send.into_iter().for_each(|(to, message)| self.send(end, id, to, message));
        for job in effects.jobs {
            let (event, work) = Work::of(|| job.run());
            self.at(end + work.cost() * PER_COST, id, None, event);
        }
        answers.extend(effects.answers.into_iter().map(|(tag, answer)| (tag.0, answer)));
        Ok(())
    }

    fn send(&mut self, at: u64, from: NodeId, to: NodeId, message: PeerMessage) {
        if self.cut_off.is_some_and(|id| id == from || id == to) {
            return;
        }
        let lane = self.lanes.entry((from, to, message.lane() == Lane::Bulk)).or_default();
        *lane = at.max(*lane) + message.weight() as u64 * PER_BYTE;
        let arrives = *lane + MILLISECOND / 2;
        self.at(arrives, to, Some(from), Event::Peer { from, message });
    }

    fn connect(&mut self, one: NodeId, other: NodeId) {
        for (id, peer) in [(one, other), (other, one)] {
            self.post(id, Event::PeerRelease { peer, release: self.release.clone() });
            self.post(id, Event::Connected(peer));
        }
    }

    fn at(&mut self, time: u64, to: NodeId, from: Option<NodeId>, event: Event) {
        self.numbered += 1;
        self.events.insert((time, self.numbered), (to, from, event));
    }

    fn machine(&mut self, id: NodeId) -> &mut Machine {
        self.machines.get_mut(&id).expect("each member has a machine")
    }
}
