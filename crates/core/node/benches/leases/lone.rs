//! A single-member ensemble for the benchmark. Its writes are durable at once, and its clock is simulated.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use conclave_node::{Answer, Event, Member, RequestTag};
use conclave_node::{Context, Limits, MemberAddress, NodeId, Now, Options, Protocol, ProtocolId, StreamId, Timing};
use raft::Recovered;
use state::{History, LeaseId, State, TableId, TableSpec, Transaction};

const SPECS: [TableSpec; 1] = [TableSpec { id: TableId(0x10), name: "nothing", history: History::Kept }];
const PROTOCOL: ProtocolId = ProtocolId(7);

/// A protocol that grants leases, many at once. A request has three numbers: first ID, count, and TTL in milliseconds.
struct Granting;

impl Protocol for Granting {
    fn id(&self) -> ProtocolId {
        PROTOCOL
    }

    fn tables(&self) -> &'static [TableSpec] {
        &SPECS
    }

    fn prepare(&self, _context: &Context, transaction: &mut Transaction<'_>, request: &[u8]) -> Bytes {
        let number = |at: usize| i64::from_le_bytes(request[at..at + 8].try_into().expect("eight bytes"));
        let ttl_milliseconds = number(16).cast_unsigned();
        for lease in number(0)..number(0) + number(8) {
            transaction.grant(LeaseId(lease), ttl_milliseconds, PROTOCOL.0);
        }
        Bytes::new()
    }

    fn expire(&self, _context: &Context, transaction: &mut Transaction<'_>, lease: LeaseId) {
        transaction.revoke(lease);
    }
}

pub(crate) struct Lone {
    member: Member,
    now: Now,
    submitted: u64,
    answered: u64,
    /// The number of entries that the member has appended to its log.
    pub(crate) entries: usize,
}

impl Lone {
    /// Starts the member, and lets it elect itself.
    pub(crate) fn new() -> Lone {
        let now = Now { nanoseconds: 1, unix_milliseconds: 1_700_000_000_000 };
        let id = NodeId(1);
        let address =
            MemberAddress { id, name: "lone".into(), peer: String::new(), client: BTreeMap::new(), priority: 0 };
        let options = Options {
            ensemble: "bench".into(),
            id,
            members: vec![address],
            listen_peer: None,
            encryption: None,
            join: false,
            data: "nowhere".into(),
            timing: Timing::default(),
            limits: Limits::default(),
        };
        let protocols: Vec<Arc<dyn Protocol>> = vec![Arc::new(Granting)];
        let member =
            Member::restore(options.of_member(false), protocols, Recovered::default(), State::new(&SPECS), now, 1);
        let mut lone = Lone { member, now, submitted: 0, answered: 0, entries: 0 };
        lone.advance(Timing::default().election_max * 2);
        lone
    }

    /// Grants `count` leases, with IDs from `first` on.
    pub(crate) fn grant(&mut self, first: i64, count: i64, time_to_live: Duration) {
        let ttl_milliseconds = u64::try_from(time_to_live.as_millis()).expect("a short time");
        let request = [first.to_le_bytes(), count.to_le_bytes(), ttl_milliseconds.to_le_bytes()].concat();
        self.submitted += 1;
        let tag = RequestTag(self.submitted);
        self.step(Event::Submit {
            tag,
            protocol: PROTOCOL,
            client: 0,
            stream: StreamId::NONE,
            request: request.into(),
        });
        assert_eq!(self.answered, self.submitted, "a lone member decides at once");
    }

    /// Sends a keepalive for each lease.
    pub(crate) fn touch(&mut self, leases: Vec<LeaseId>) {
        self.step(Event::Touched { leases });
    }

    /// The number of expired leases.
    pub(crate) fn expired(&self) -> u64 {
        self.member.status().expired.values().sum()
    }

    /// Advances the clock in steps of 10 ms, because the member would take a large jump for a pause of its process.
    pub(crate) fn advance(&mut self, time: Duration) {
        const STEP: Duration = Duration::from_millis(10);
        let mut left = time;
        while !left.is_zero() {
            let step = left.min(STEP);
            left -= step;
            self.now.nanoseconds += u64::try_from(step.as_nanos()).expect("a short time");
            self.now.unix_milliseconds += u64::try_from(step.as_millis()).expect("a short time");
            if self.member.deadline() <= self.now.nanoseconds {
                self.step(Event::Tick);
            }
        }
    }

    /// Processes an event, and the events that its effects cause.
    fn step(&mut self, event: Event) {
        let mut events = vec![event];
        while let Some(event) = events.pop() {
            self.member.step(self.now, event);
            let effects = self.member.drain(self.now);
            assert_eq!(effects.fatal, None);
            for write in effects.write {
                self.entries += write.append.len();
                events.push(Event::Written(write.ticket));
            }
            if let Some(request) = effects.save_snapshot {
                events.push(Event::SnapshotWritten { meta: request.meta });
            }
            for (_, answer) in effects.answers {
                assert!(matches!(answer, Ok(Answer::Decided(_))), "{answer:?}");
                self.answered += 1;
            }
        }
    }
}
