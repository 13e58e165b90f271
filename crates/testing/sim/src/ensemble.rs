//! Three real members with real logs, for the simulation of any one protocol. The caller drives the time, the requests
//! and the faults. Damaged disks and snapshot transfers are left to the [`World`](crate::World).

use std::collections::{BTreeMap, BTreeSet};
use std::mem::take;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use member::release::{NEWEST_VERSION, Release};
use node::{
    Answer, Event, Failure, Limits, Member, MemberAddress, MemberEffects, MemberRole, NodeId, Now, Options, Protocol,
    Published, RequestTag,
};

use crate::disk::{Death, Disk, Written};
use crate::rng::Rng;

/// The members.
pub const MEMBERS: [NodeId; 3] = [NodeId(1), NodeId(2), NodeId(3)];

/// The answer of a member to a request.
pub type Answered = (RequestTag, Result<Answer, Failure>);

struct Machine {
    options: Options,
    disk: Disk,
    process: Option<Process>,
    /// The number of the current process. An event for an earlier process is dropped.
    incarnation: u64,
    paused_until: Duration,
    cut_until: Duration,
}

struct Process {
    member: Member,
    inbox: Vec<Event>,
    published: Published,
    led_term: Option<u64>,
    peers: BTreeSet<NodeId>,
    /// The time of its next turn without an event.
    deadline: Duration,
}

enum Due {
    Event(Box<Event>),
    Synced,
    Start,
    Reconnect,
}

/// The members and their pending events. The same seed and the same calls give the same run.
pub struct Ensemble {
    now: Duration,
    rng: Rng,
    protocols: Vec<Arc<dyn Protocol>>,
    machines: BTreeMap<NodeId, Machine>,
    /// By due time and sequence number, each with its member and that member's incarnation.
    queue: BTreeMap<(Duration, u64), (NodeId, u64, Due)>,
    numbered: u64,
    /// The last arrival in each direction. Messages keep their order.
    arrivals: BTreeMap<(NodeId, NodeId), Duration>,
    answers: Vec<Answered>,
}

fn nanoseconds(time: Duration) -> u64 {
    u64::try_from(time.as_nanos()).expect("a run takes less than 500 years")
}

fn clock(time: Duration) -> Now {
    Now { nanoseconds: nanoseconds(time), unix_milliseconds: nanoseconds(time) / 1_000_000, microseconds: 0 }
}

fn others(id: NodeId) -> impl Iterator<Item = NodeId> {
    MEMBERS.into_iter().filter(move |other| *other != id)
}

fn machine(id: NodeId) -> Machine {
    let address = |id: NodeId| {
        let name = format!("m{}", id.0);
        MemberAddress { id, peer: format!("{name}:2380"), name, client: BTreeMap::new(), priority: 0 }
    };
    let mut limits = Limits { entry_bytes: 8 << 10, change_bytes: 8 << 10, ..Limits::default() };
    limits.segment_bytes = limits.segment_bytes_min();
    limits.upgrade_settle = Duration::ZERO;
    let options = Options {
        ensemble: "simulated".into(),
        id,
        members: MEMBERS.map(address).into(),
        join: false,
        listen_peer: None,
        encryption: None,
        data: PathBuf::new(),
        timing: crate::plan::SHORT_TIMING,
        limits,
    };
    let disk = Disk::new(limits.segment_bytes, None);
    Machine { options, disk, process: None, incarnation: 0, paused_until: Duration::ZERO, cut_until: Duration::ZERO }
}

impl Ensemble {
    /// Starts a new ensemble with the default timing.
    #[must_use]
    pub fn new(rng: Rng, protocols: Vec<Arc<dyn Protocol>>) -> Ensemble {
        let mut ensemble = Ensemble {
            now: Duration::ZERO,
            rng,
            protocols,
            machines: MEMBERS.map(|id| (id, machine(id))).into(),
            queue: BTreeMap::new(),
            numbered: 0,
            arrivals: BTreeMap::new(),
            answers: Vec::new(),
        };
        MEMBERS.into_iter().for_each(|id| ensemble.start(id));
        ensemble
    }

    /// The state that a member has published. `None` while the member is down.
    #[must_use]
    pub fn published(&self, id: NodeId) -> Option<&Published> {
        self.machines[&id].process.as_ref().map(|process| &process.published)
    }

    /// The term in which a member acts as the leader. The member may already have a successor.
    #[must_use]
    pub fn led_term(&self, id: NodeId) -> Option<u64> {
        self.machines[&id].process.as_ref()?.led_term
    }

    /// Hands a request to a member, which takes it at once unless it is paused. A dead member never answers.
    pub fn post(&mut self, id: NodeId, event: Event) {
        if let Some(process) = &mut self.machine(id).process {
            process.inbox.push(event);
        }
        self.turn(id);
    }

    /// The answers since the last call.
    pub fn take_answers(&mut self) -> Vec<Answered> {
        take(&mut self.answers)
    }

    /// Kills a member, perhaps in the middle of a write. It starts again after `time`. Its sent messages still arrive.
    pub fn kill(&mut self, id: NodeId, time: Duration) {
        let machine = self.machines.get_mut(&id).expect("each member has a machine");
        if machine.process.take().is_some() {
            machine.disk.die(Death::Killed, &mut self.rng);
            machine.incarnation += 1;
            machine.paused_until = self.now;
            others(id).for_each(|peer| self.disconnect(peer, id));
            self.at(self.now + time, id, Due::Start);
        }
    }

    /// Stops a member's process for `time`. Its connections stay open.
    pub fn pause(&mut self, id: NodeId, time: Duration) {
        self.machine(id).paused_until = self.now + time;
    }

    /// Drops a member's messages in both directions for `time`. No member notices a closed connection before the end.
    pub fn cut(&mut self, id: NodeId, time: Duration) {
        self.machine(id).cut_until = self.now + time;
        self.at(self.now + time, id, Due::Reconnect);
    }

    /// The time of the next event.
    #[must_use]
    pub fn next_due(&self) -> Duration {
        let turns = self.machines.values().filter_map(|machine| {
            let process = machine.process.as_ref()?;
            Some(machine.paused_until.max(if process.inbox.is_empty() { process.deadline } else { self.now }))
        });
        turns.chain(self.queue.keys().next().map(|(time, _)| *time)).min().unwrap_or(Duration::MAX)
    }

    /// Sets the time, which must not be later than [`Ensemble::next_due`], and runs the events that are due.
    ///
    /// # Panics
    /// A member stops, does not start again, or needs a peer's snapshot.
    pub fn advance(&mut self, now: Duration) {
        self.now = now;
        while let Some(next) = self.queue.first_entry().filter(|next| next.key().0 <= now) {
            let (id, incarnation, due) = next.remove();
            let machine = self.machine(id);
            let event = match due {
                Due::Reconnect => {
                    self.connect(id);
                    continue;
                }
                _ if machine.incarnation != incarnation => continue,
                Due::Start => {
                    self.start(id);
                    continue;
                }
                Due::Event(event) => *event,
                Due::Synced => {
                    let Written::Durable(ticket, ..) = machine.disk.finish() else { panic!("the log of {id} fails") };
                    Event::Written(ticket)
                }
            };
            if let Some(process) = &mut machine.process {
                process.inbox.push(event);
            }
        }
        MEMBERS.into_iter().for_each(|id| self.turn(id));
    }

    fn start(&mut self, id: NodeId) {
        let machine = self.machines.get_mut(&id).expect("each member has a machine");
        let salt = u32::try_from(self.rng.below(1 << 32)).expect("below 2^32");
        let found = machine.disk.recover(&machine.options, &self.protocols, salt).expect("a member starts again");
        let options = machine.options.of_member(false);
        let protocols = self.protocols.clone();
        let member = Member::restore(options, protocols, found.restored, found.state, clock(self.now), self.rng.next());
        let published = member.published();
        let inbox = Vec::new();
        let peers = BTreeSet::new();
        machine.process = Some(Process { member, inbox, published, led_term: None, peers, deadline: self.now });
        self.connect(id);
    }

    fn turn(&mut self, id: NodeId) {
        let now = self.now;
        let machine = self.machine(id);
        let Some(process) = machine.process.as_mut().filter(|_| machine.paused_until <= now) else { return };
        if process.inbox.is_empty() && now < process.deadline {
            return;
        }
        process.inbox.drain(..).for_each(|event| process.member.step(clock(now), event));
        if process.member.deadline() <= nanoseconds(now) {
            process.member.step(clock(now), Event::Tick);
        }
        let mut effects = process.member.drain(clock(now));
        process.deadline = Duration::from_nanos(process.member.deadline()).max(now + Duration::from_micros(10));
        if let Some(published) = effects.publish.take() {
            process.published = published;
        }
        if let Some(status) = &effects.status {
            process.led_term = (status.role == MemberRole::Leader).then_some(status.term);
        }
        self.carry_out(id, effects);
    }

    fn carry_out(&mut self, id: NodeId, effects: MemberEffects) {
        assert_eq!(effects.fatal, None, "{id} stops");
        assert!(effects.send_snapshot.is_empty(), "the log of {id} holds all entries");
        for (to, message) in effects.send {
            if self.is_connected(id, to) && self.is_reachable(id) && self.is_reachable(to) {
                self.deliver(id, to, Event::Peer { from: id, message });
            }
        }
        let mut events: Vec<Event> = effects.jobs.into_iter().map(node::Job::run).collect();
        let disk = &mut self.machine(id).disk;
        events.extend(effects.fetch.into_iter().map(|fetch| Event::Fetched { fetch, entries: disk.fetch(&fetch) }));
        if let Some(request) = effects.save_snapshot {
            disk.begin_snapshot(request);
            events.push(Event::SnapshotWritten { meta: disk.finish_snapshot().expect("the disk has room") });
        }
        effects.write.into_iter().for_each(|write| disk.submit(write));
        if disk.begin().0 {
            let durable = self.now + Duration::from_micros(self.rng.magnitude(200, 5_000));
            self.at(durable, id, Due::Synced);
        }
        events.into_iter().for_each(|event| self.deliver(id, id, event));
        self.answers.extend(effects.answers);
    }

    fn is_reachable(&self, id: NodeId) -> bool {
        self.machines[&id].process.is_some() && self.machines[&id].cut_until <= self.now
    }

    fn is_connected(&self, id: NodeId, peer: NodeId) -> bool {
        self.machines[&id].process.as_ref().is_some_and(|process| process.peers.contains(&peer))
    }

    /// Replaces the connections of a member to all peers that it reaches.
    fn connect(&mut self, id: NodeId) {
        for other in others(id) {
            if !self.is_reachable(id) || !self.is_reachable(other) {
                continue;
            }
            for (to, peer) in [(id, other), (other, id)] {
                self.disconnect(to, peer);
                let release = Release::own(&self.protocols, NEWEST_VERSION);
                self.deliver(peer, to, Event::PeerRelease { peer, release });
                self.deliver(peer, to, Event::Connected(peer));
                self.machine(to).process.as_mut().expect("a reachable member runs").peers.insert(peer);
            }
        }
    }

    fn disconnect(&mut self, id: NodeId, peer: NodeId) {
        if self.machine(id).process.as_mut().is_some_and(|process| process.peers.remove(&peer)) {
            self.deliver(peer, id, Event::ConnectionLost(peer));
        }
    }

    fn deliver(&mut self, from: NodeId, to: NodeId, event: Event) {
        let earliest = self.now + Duration::from_micros(self.rng.magnitude(100, 1_000));
        let arrival = self.arrivals.entry((from, to)).or_default();
        *arrival = earliest.max(*arrival);
        let time = *arrival;
        self.at(time, to, Due::Event(Box::new(event)));
    }

    fn at(&mut self, time: Duration, id: NodeId, due: Due) {
        self.numbered += 1;
        self.queue.insert((time, self.numbered), (id, self.machines[&id].incarnation, due));
    }

    fn machine(&mut self, id: NodeId) -> &mut Machine {
        self.machines.get_mut(&id).expect("each member has a machine")
    }
}
