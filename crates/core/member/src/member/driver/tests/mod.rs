//! Tests of a member's decisions, and their harness: an ensemble in memory.
//!
//! Messages arrive at once and writes are durable at once, unless a test stalls them. Random faults are the simulator's
//! job.

mod abandoned;
mod bootstrap;
mod catch_up;
mod decisions;
mod discarding;
mod disk_space;
mod gathering;
mod hand_over;
mod history;
mod joining;
mod keepalives;
mod large;
mod leadership;
mod lease_quorum;
mod lease_time;
mod log_memory;
mod membership;
mod memory;
mod neighbours;
mod overdue;
mod progress;
mod quota;
mod scrub;
mod snapshots;
mod state_repair;
mod traces;
mod upgrade;
mod warm_up;

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ops::Bound;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use raft::{Envelope, Message, NodeId, Recovered, SnapshotMeta, Ticket};
use state::{DecisionQueue, History, LeaseId, State, TableId, TableSpec, Transaction};

use crate::clock::Now;
use crate::member::{Answer, Event, Job, Member, Published, RequestTag};
use crate::{
    Context, DiaryEntry, DiaryKind, Failure, LeaseRenewal, Limits, MemberAddress, MemberOptions, PeerMessage, Protocol,
    ProtocolId, Status, Step, StreamId, Timing,
};

/// In nanoseconds, as the member's interface counts time.
const MILLISECOND: u64 = 1_000_000;

const TABLE: TableId = TableId(0x10);
/// A table that the base level lacks.
const ANNEX_TABLE: TableId = TableId(0xf1);
const SPECS: [TableSpec; 2] = [
    TableSpec { id: TABLE, name: "shelf", history: History::Kept },
    TableSpec { id: ANNEX_TABLE, name: "annex", history: History::Kept },
];
const SHELF: ProtocolId = ProtocolId(7);
const ANNEX: ProtocolId = ProtocolId(8);
const STREAM: StreamId = StreamId(1);
/// The expiry of a lease with this ID or a higher one is recorded in the decision log.
const RECORDED: i64 = 1 << 40;

/// The size of the largest entry in these tests, in bytes.
const LARGEST: u64 = 128 * 1024;

/// The main test protocol: a small key-value store with leases.
struct Shelf;

/// A second test protocol, which the base level lacks. Each request is a key to put, or [`overdue::QUESTION`].
/// The ID of a lease may be its negated fixed end.
struct Annex;

impl Protocol for Annex {
    fn id(&self) -> ProtocolId {
        ANNEX
    }

    fn tables(&self) -> &'static [TableSpec] {
        &SPECS[1..]
    }

    fn prepare(&self, _: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        if request == overdue::QUESTION {
            return overdue::answer(transaction);
        }
        transaction.put(ANNEX_TABLE, request, b"", LeaseId::NONE);
        Bytes::copy_from_slice(request)
    }

    fn lease_renewal(&self) -> LeaseRenewal {
        LeaseRenewal::Logged
    }

    fn fixed_end(&self, _: &State, lease: LeaseId) -> Option<u64> {
        (lease.0 < -1_000_000_000_000).then_some(lease.0.unsigned_abs())
    }

    fn expire(&self, _: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        transaction.revoke(lease);
    }
}

fn protocols() -> Vec<Arc<dyn Protocol>> {
    vec![Arc::new(Shelf), Arc::new(Annex)]
}

/// A request of [`Shelf`].
enum Ask<'a> {
    /// Puts a key with a value of the given length.
    Put(&'a [u8], usize),
    Delete(&'a [u8]),
    /// Puts a small row as an essential request, which is exempt from the quota.
    Essential(&'a [u8]),
    /// Grants a lease by ID and TTL in milliseconds. A lease with a negative ID belongs to [`Annex`].
    Grant(i64, u64),
    /// Puts the given number of rows in one transaction.
    Fill(u64),
    /// Attaches the given number of new rows to a lease.
    Attach(i64, u64),
    /// Deletes all rows.
    Clear,
    /// Sets a lease's TTL to zero, and deletes the given number of its rows. The expiry deletes the rest.
    End(i64, u64),
    /// Puts the given number of rows in several steps.
    Spread(u64),
    /// Reads all rows the given number of times, and puts a row that holds the revision.
    Scan(u64),
    /// Runs like `Scan`, and then panics.
    Panic(u64),
    /// A keepalive: grants a lease again, as an urgent request.
    Beat(i64, u64),
    /// Records a decision, and changes nothing else.
    Record,
    /// Grants the given number of short leases whose expiry is recorded.
    RecordedLeases(u64),
}

impl Ask<'_> {
    fn encode(&self) -> Bytes {
        let (kind, number, key): (u8, u64, &[u8]) = match *self {
            Ask::Put(key, bytes) => (b'p', bytes as u64, key),
            Ask::Delete(key) => (b'd', 0, key),
            Ask::Essential(key) => (b'e', 8, key),
            Ask::Fill(rows) => (b'f', rows, b""),
            Ask::Spread(rows) => (b's', rows, b""),
            Ask::Scan(times) => (b'r', times, b""),
            Ask::Panic(scans) => (b'!', scans, b""),
            Ask::Beat(lease, ttl) => return [&[b'b'][..], &ttl.to_le_bytes(), &lease.to_le_bytes()].concat().into(),
            Ask::Record => (b'w', 0, b""),
            Ask::RecordedLeases(leases) => (b'l', leases, b""),
            Ask::Clear => (b'c', 0, b""),
            Ask::End(lease, rows) => {
                return [&[b'x'][..], &rows.to_le_bytes(), &lease.to_le_bytes()].concat().into();
            }
            Ask::Grant(lease, ttl) => return [&[b'g'][..], &ttl.to_le_bytes(), &lease.to_le_bytes()].concat().into(),
            Ask::Attach(lease, rows) => {
                return [&[b'a'][..], &rows.to_le_bytes(), &lease.to_le_bytes()].concat().into();
            }
        };
        [&[kind][..], &number.to_le_bytes(), key].concat().into()
    }
}

impl Protocol for Shelf {
    fn id(&self) -> ProtocolId {
        SHELF
    }

    fn tables(&self) -> &'static [TableSpec] {
        &SPECS[..1]
    }

    fn prepare(&self, _context: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        let number = u64::from_le_bytes(request[1..9].try_into().expect("eight bytes"));
        let key = &request[9..];
        match request[0] {
            b'd' => {
                transaction.delete(TABLE, key);
            }
            kind @ (b'r' | b'!') => {
                for _ in 0..number {
                    let mut rows = transaction.state().prefix(TABLE, b"");
                    while rows.next().is_some() {}
                }
                let revision = transaction.revision();
                transaction.put(TABLE, b"scanned", &revision.to_le_bytes(), LeaseId::NONE);
                assert!(kind == b'r', "the protocol has a bug");
            }
            b'g' | b'b' => {
                let lease = i64::from_le_bytes(key.try_into().expect("eight bytes"));
                transaction.grant(LeaseId(lease), number, if lease < 0 { ANNEX.0 } else { SHELF.0 });
            }
            b'a' => {
                let lease = LeaseId(i64::from_le_bytes(key.try_into().expect("eight bytes")));
                (0..number)
                    .for_each(|row| transaction.put(TABLE, &[key, &row.to_be_bytes()].concat(), b"attached", lease));
            }
            b'c' => {
                transaction.allow_postponing();
                transaction.delete_range(TABLE, Bound::Unbounded, Bound::Unbounded);
            }
            b'x' => {
                let lease = LeaseId(i64::from_le_bytes(key.try_into().expect("eight bytes")));
                transaction.grant(lease, 0, SHELF.0);
                transaction.delete_attached(lease, usize::try_from(number).expect("a few rows"));
            }
            b'w' => transaction.append_decision(TABLE, DecisionQueue::Routine, b"asked"),
            b'l' => (0..number.cast_signed()).for_each(|id| transaction.grant(LeaseId(RECORDED + id), 100, SHELF.0)),
            b'f' => (0..number).for_each(|row| transaction.put(TABLE, &row.to_le_bytes(), b"full", LeaseId::NONE)),
            _ => {
                let value = vec![7; usize::try_from(number).expect("a short value")];
                transaction.put(TABLE, key, &value, LeaseId::NONE);
            }
        }
        Bytes::from_static(b"done")
    }

    fn expire(&self, _context: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        transaction.allow_postponing();
        transaction.revoke(lease);
        if lease.0 >= RECORDED {
            transaction.append_decision(TABLE, DecisionQueue::Notable, b"expired");
        }
    }

    fn step(&self, context: &Context, transaction: &mut Transaction<'_>, request: &[u8], cursor: &[u8]) -> Step {
        if request[0] != b's' {
            return Step::Done(self.prepare(context, transaction, request));
        }
        let rows = u64::from_le_bytes(request[1..9].try_into().expect("eight bytes"));
        for row in cursor.try_into().map_or(0, u64::from_le_bytes)..rows {
            if transaction.is_spent() {
                return Step::More(Bytes::copy_from_slice(&row.to_le_bytes()));
            }
            transaction.put(TABLE, &row.to_be_bytes(), b"step", LeaseId::NONE);
        }
        Step::Done(Bytes::from_static(b"done"))
    }

    fn lease_renewal(&self) -> LeaseRenewal {
        LeaseRenewal::Confirmed
    }

    fn serves_old_revisions(&self) -> bool {
        true
    }

    fn is_urgent(&self, request: &[u8]) -> bool {
        request[0] == b'b'
    }

    fn is_essential(&self, request: &[u8]) -> bool {
        request[0] == b'e'
    }
}

/// One member with its simulated disk and its collected effects.
struct Seat {
    member: Member,
    published: Option<Published>,
    status: Option<Status>,
    snapshot: Option<(SnapshotMeta, State)>,
    diary: Vec<DiaryEntry>,
    discarded: Vec<State>,
    /// The number of entries that were passed to the log.
    logged: usize,
    log: log_memory::LogOnDisk,
    /// The writes that are not durable yet, each with the last index of the log after it.
    writes: VecDeque<(Ticket, u64)>,
    /// The last durable index.
    durable: u64,
    /// The snapshots that the member has tried to write.
    snapshot_attempts: Vec<SnapshotMeta>,
    /// The snapshots that the member has asked to read in place of its state.
    loads: Vec<raft::LogId>,
    request_traces: Vec<crate::RequestTrace>,
    entry_traces: Vec<crate::EntryTrace>,
}

struct Ensemble {
    seats: BTreeMap<NodeId, Seat>,
    now: Now,
    answers: BTreeMap<u64, Result<Answer, Failure>>,
    /// The tag of the latest request.
    asked: u64,
    /// The members that are partitioned from all others.
    away: Vec<NodeId>,
    /// The lanes that drop all messages, each with its sender and receiver.
    stalled_lanes: Vec<(NodeId, NodeId, raft::Lane)>,
    /// The members whose disks stall, so that no write becomes durable.
    waiting: BTreeSet<NodeId>,
    /// The paused members, each with the events that have arrived during its pause.
    paused: BTreeMap<NodeId, Vec<Event>>,
    /// The members whose snapshot writes fail.
    unsaved: BTreeSet<NodeId>,
    /// While this is `Some`, it holds back the events of snapshot deliveries.
    in_transit: Option<Vec<(NodeId, Event)>>,
    /// Background decisions, which run at once unless `holds_jobs` is set.
    jobs: Vec<(NodeId, Job)>,
    holds_jobs: bool,
}

impl Seat {
    /// Whether `message` acknowledges only durable entries.
    fn acknowledges_only_durable(&self, message: &PeerMessage) -> bool {
        match message {
            PeerMessage::Raft(Envelope { message: Message::AppendAccepted { matched }, .. }) => {
                matched.0 <= self.durable
            }
            _ => true,
        }
    }

    /// Makes the oldest pending write durable.
    fn written(&mut self) -> Option<Ticket> {
        let (ticket, end) = self.writes.pop_front()?;
        self.durable = end;
        Some(ticket)
    }
}

impl Ensemble {
    /// Starts connected members, and waits for a leader.
    fn new(members: u64, limits: Limits) -> Ensemble {
        Ensemble::timed(members, limits, Timing::default())
    }

    /// Like [`Ensemble::new`], with the given timing.
    fn timed(members: u64, limits: Limits, timing: Timing) -> Ensemble {
        let mut ensemble = Ensemble::apart(members, limits, timing);
        let ids: Vec<NodeId> = ensemble.seats.keys().copied().collect();
        ensemble.connect(&ids);
        ensemble.pass(timing.election_max * 5);
        ensemble.leader();
        ensemble
    }

    /// Connects each pair of these members.
    fn connect(&mut self, ids: &[NodeId]) {
        for &one in ids {
            for &other in ids.iter().filter(|other| **other != one) {
                self.step(one, Event::Connected(other));
            }
        }
    }

    /// Starts members with empty disks and without connections.
    fn apart(members: u64, limits: Limits, timing: Timing) -> Ensemble {
        let now = Now { nanoseconds: 1, unix_milliseconds: 1_700_000_000_000, microseconds: 0 };
        let addresses: Vec<MemberAddress> = (1..=members)
            .map(|id| MemberAddress {
                id: NodeId(id),
                name: format!("m{id}"),
                peer: format!("m{id}:7271"),
                client: BTreeMap::new(),
                priority: 0,
            })
            .collect();
        let seat = |id: NodeId| {
            let options = MemberOptions {
                ensemble: "test".into(),
                id,
                members: addresses.clone(),
                archives: false,
                peer_version: crate::release::NEWEST_VERSION,
                join: false,
                timing,
                limits,
            };
            let member =
                Member::restore(options, protocols(), Recovered::default(), State::new(&SPECS), now, 0x5eed ^ id.0);
            Seat {
                member,
                published: None,
                status: None,
                snapshot: None,
                diary: Vec::new(),
                discarded: Vec::new(),
                logged: 0,
                log: log_memory::LogOnDisk::default(),
                writes: VecDeque::new(),
                durable: 0,
                snapshot_attempts: Vec::new(),
                loads: Vec::new(),
                request_traces: Vec::new(),
                entry_traces: Vec::new(),
            }
        };
        let seats: BTreeMap<NodeId, Seat> = (1..=members).map(|id| (NodeId(id), seat(NodeId(id)))).collect();
        Ensemble {
            seats,
            now,
            answers: BTreeMap::new(),
            asked: 0,
            away: Vec::new(),
            stalled_lanes: Vec::new(),
            waiting: BTreeSet::new(),
            paused: BTreeMap::new(),
            unsaved: BTreeSet::new(),
            in_transit: None,
            jobs: Vec::new(),
            holds_jobs: false,
        }
    }

    /// Restarts all members with an empty state. Their logs must not be compacted.
    fn restart(&mut self) {
        for (id, seat) in &mut self.seats {
            let before = &seat.member;
            let recovered = seat.log.recovered(&before.environment.options.limits);
            let options = before.environment.options.clone();
            let state = State::new(&SPECS);
            seat.member = Member::restore(options, protocols(), recovered, state, self.now, 0xface ^ id.0);
            seat.diary.clear();
            seat.writes.clear();
        }
        let ids: Vec<NodeId> = self.seats.keys().copied().collect();
        for (&id, seat) in &mut self.seats {
            for &other in ids.iter().filter(|other| **other != id) {
                seat.member.step(self.now, Event::Connected(other));
            }
        }
    }

    /// Restarts a member with an empty data folder.
    fn wipe(&mut self, id: NodeId) {
        let seat = self.seats.get_mut(&id).expect("the member exists");
        let options = seat.member.environment.options.clone();
        let state = State::new(&SPECS);
        let recovered = Recovered::default();
        seat.member = Member::restore(options, protocols(), recovered, state, self.now, 0xe3b7 ^ id.0);
        seat.writes.clear();
        seat.durable = 0;
        seat.log = log_memory::LogOnDisk::default();
    }

    fn leader(&self) -> NodeId {
        let leading = self.seats.iter().filter(|(_, seat)| seat.member.leader.is_active());
        *leading.map(|(id, _)| id).next().expect("the ensemble has a leader")
    }

    fn follower(&self) -> NodeId {
        let leader = self.leader();
        *self.seats.keys().find(|id| **id != leader).expect("there are several members")
    }

    fn seat(&self, id: NodeId) -> &Seat {
        &self.seats[&id]
    }

    fn step(&mut self, id: NodeId, event: Event) {
        let now = self.now;
        self.seats.get_mut(&id).expect("the member exists").member.step(now, event);
        self.settle();
    }

    /// Runs turns until no event is left, without advancing the clock.
    fn settle(&mut self) {
        while self.take_turns() {}
    }

    /// Runs one turn of each member, and carries out the effects. Returns whether they caused any event.
    fn take_turns(&mut self) -> bool {
        let mut events: Vec<(NodeId, Event)> = Vec::new();
        for (&id, seat) in self.seats.iter_mut().filter(|(id, _)| !self.paused.contains_key(id)) {
            let replayed = seat.member.replayed();
            let effects = seat.member.drain(self.now);
            let took = seat.member.replayed() - replayed;
            let most = seat.member.environment.options.limits.entry_bytes as u64;
            assert!(took <= 3 * most + LARGEST, "{id} applies {took} bytes in one turn, with a budget of {most}");
            assert_eq!(effects.fatal, None, "{id} stops");
            for (to, message) in effects.send {
                assert!(seat.acknowledges_only_durable(&message), "{id} sends {message:?}, {}", seat.durable);
                if !self.stalled_lanes.contains(&(id, to, message.lane())) {
                    events.push((to, Event::Peer { from: id, message }));
                }
            }
            events.extend(seat.log.serve(&effects.write, &effects.fetch).map(|event| (id, event)));
            for write in effects.write {
                seat.logged += write.append.len();
                seat.writes.push_back((write.ticket, write.previous.index.0 + write.append.len() as u64));
            }
            if !self.waiting.contains(&id) {
                events.extend(std::iter::from_fn(|| seat.written()).map(|ticket| (id, Event::Written(ticket))));
            }
            if let Some(save) = effects.save_snapshot {
                seat.snapshot_attempts.push(save.meta.clone());
                if self.unsaved.contains(&id) {
                    events.push((id, Event::SnapshotFailed { why: "no space left".into() }));
                } else {
                    seat.snapshot = Some((save.meta.clone(), save.state));
                    events.push((id, Event::SnapshotWritten { meta: save.meta }));
                }
            }
            for to in effects.send_snapshot {
                let sent = seat.snapshot.clone();
                let at = sent.as_ref().map_or_else(Default::default, |(meta, _)| meta.last);
                let delivered = sent.is_some();
                let received = |(meta, state)| (to, Event::SnapshotReceived { meta, state: Box::new(state) });
                let arrival = sent.map(received).into_iter().chain([(id, Event::SnapshotSent { to, at, delivered })]);
                self.in_transit.as_mut().unwrap_or(&mut events).extend(arrival);
            }
            seat.loads.extend(effects.load_snapshot);
            self.jobs.extend(effects.jobs.into_iter().map(|job| (id, job)));
            seat.published = effects.publish.or(seat.published.take());
            seat.status = effects.status.or(seat.status.take());
            seat.diary.extend(effects.diary);
            seat.request_traces.extend(effects.request_traces.into_iter().map(|(_, trace)| trace));
            seat.entry_traces.extend(effects.entry_traces);
            seat.discarded.extend(effects.discarded);
            self.answers.extend(effects.answers.into_iter().map(|(tag, answer)| (tag.0, answer)));
        }
        if !self.holds_jobs {
            events.extend(self.jobs.drain(..).map(|(id, job)| (id, job.run())));
        }
        let has_events = !events.is_empty();
        for (id, event) in events {
            let between = if let Event::Peer { from, .. } = &event { vec![id, *from] } else { Vec::new() };
            if between.iter().any(|end| self.away.contains(end)) {
                continue;
            }
            if let Some(kept) = self.paused.get_mut(&id) {
                kept.push(event);
                continue;
            }
            // An added member without a seat models a machine that never started.
            if let Some(seat) = self.seats.get_mut(&id) {
                seat.member.step(self.now, event);
            }
        }
        has_events
    }

    /// Partitions a member from all others, or reconnects it.
    fn cut(&mut self, id: NodeId, away: bool) {
        self.away.retain(|other| *other != id);
        let is_there = |other: &NodeId| *other != id && !self.away.contains(other);
        let others: Vec<NodeId> = self.seats.keys().copied().filter(is_there).collect();
        for other in others {
            for (one, other) in [(id, other), (other, id)] {
                self.step(one, if away { Event::ConnectionLost(other) } else { Event::Connected(other) });
            }
        }
        self.away.extend(away.then_some(id));
    }

    /// Loses all messages from and to a member. No connection breaks.
    fn silence(&mut self, id: NodeId) {
        self.away.push(id);
    }

    /// Advances the clock in steps of 10 ms, and runs all turns that become due.
    fn pass(&mut self, time: Duration) {
        let end = self.now.nanoseconds + u64::try_from(time.as_nanos()).expect("a short time");
        while self.now.nanoseconds < end {
            self.now.nanoseconds += 10 * MILLISECOND;
            self.now.unix_milliseconds += 10;
            for (_, seat) in self.seats.iter_mut().filter(|(id, _)| !self.paused.contains_key(id)) {
                if seat.member.deadline() <= self.now.nanoseconds {
                    seat.member.step(self.now, Event::Tick);
                }
            }
            self.settle();
        }
    }

    /// Pauses a member for `time`, and then resumes it.
    fn pause_for(&mut self, id: NodeId, time: Duration) {
        self.paused.insert(id, Vec::new());
        self.pass(time);
        self.wake(id);
    }

    /// Resumes a paused member, and delivers all events that it missed.
    fn wake(&mut self, id: NodeId) {
        for event in self.paused.remove(&id).into_iter().flatten().chain([Event::Tick]) {
            self.seats.get_mut(&id).expect("the member exists").member.step(self.now, event);
        }
        self.settle();
    }

    /// Sends a request through a member. Returns the reply, if it arrives without advancing the clock.
    fn ask(&mut self, through: NodeId, ask: &Ask<'_>) -> Option<Result<Answer, Failure>> {
        self.asked += 1;
        let tag = RequestTag(self.asked);
        self.step(through, Event::Submit { tag, protocol: SHELF, client: 0, stream: STREAM, request: ask.encode() });
        self.answers.remove(&self.asked)
    }

    /// Sends a request that must be decided at once.
    fn done(&mut self, through: NodeId, ask: &Ask<'_>) {
        let answer = self.ask(through, ask).expect("the reply arrives at once");
        assert_eq!(answer, Ok(Answer::Decided(Bytes::from_static(b"done"))));
    }

    /// The texts of a member's diary entries of this kind.
    fn diary_lines(&self, id: NodeId, kind: DiaryKind) -> Vec<&str> {
        let entries = self.seat(id).diary.iter().filter(|entry| entry.kind == kind);
        entries.map(|entry| entry.text.as_str()).collect()
    }
}
