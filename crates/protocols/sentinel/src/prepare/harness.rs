//! A state without members, for tests. It decides requests in steps, as a leader does.

use bytes::Bytes;
use node::{Context, NodeId, Protocol as _, Step};
use resp::Value;
use state::State;

use super::Sentinel;
use crate::command::{Kind, Monitor, Set};
use crate::controller::{Address, Change, Server, Topology};
use crate::tables::{self, EVENTS, Events, LAST_EVENTS, ReplicaSet, SPECS};

/// The budget of a step. A member's is 16 times as large.
pub(crate) const BUDGET: u64 = 512;

pub(crate) struct Ensemble {
    pub(crate) state: State,
    pub(crate) protocol: Sentinel,
    pub(crate) term: u64,
    pub(crate) unix_milliseconds: u64,
    /// The events of the last request, each as channel, space and message.
    pub(crate) events: Vec<String>,
    /// The cost of each step of the last request.
    pub(crate) steps: Vec<u64>,
    random: u64,
}

/// An address on loopback.
pub(crate) fn address(port: u16) -> Address {
    Address::new("127.0.0.1", port)
}

/// A server that has answered. Its run ID is its port.
pub(crate) fn server(port: u16) -> Server {
    Server { run_id: port.to_string(), ..Server::at(address(port)) }
}

impl Ensemble {
    pub(crate) fn new() -> Ensemble {
        let state = State::new(&SPECS);
        let protocol = Sentinel::default();
        Ensemble { state, protocol, term: 1, unix_milliseconds: 0, events: Vec::new(), steps: Vec::new(), random: 0 }
    }

    /// Has the set `m`, with the master at port 1 and replicas at the ports 2 and 3.
    pub(crate) fn with_set() -> Ensemble {
        let mut ensemble = Ensemble::new();
        assert_eq!(ensemble.monitor("m", address(1)), Value::ok());
        ensemble.edit("m", |topology| (topology.master, topology.replicas) = (server(1), vec![server(2), server(3)]));
        ensemble
    }

    pub(crate) fn set(&self, name: &str) -> ReplicaSet {
        tables::replica_set(&self.state, name.as_bytes()).unwrap()
    }

    pub(crate) fn monitor(&mut self, name: &str, master: Address) -> Value {
        self.decide(name, Kind::Monitor(Monitor { master, quorum: 2, down_after_milliseconds: 5000 }))
    }

    /// `SENTINEL SET`. Single spaces separate the words.
    pub(crate) fn set_options(&mut self, name: &str, line: &str) -> Value {
        let words = line.split(' ').map(|word| Bytes::from(word.to_owned())).collect();
        self.decide(name, Kind::Set(Set { words }))
    }

    /// The change that a controller would ask for now.
    pub(crate) fn change(&self, name: &str, edit: impl FnOnce(&mut Topology)) -> Box<Change> {
        let mut topology = self.set(name).topology;
        edit(&mut topology);
        topology.version += 1;
        Box::new(Change { term: self.term, topology, records: Vec::new() })
    }

    /// Commits such a change.
    pub(crate) fn edit(&mut self, name: &str, edit: impl FnOnce(&mut Topology)) {
        let change = self.change(name, edit);
        assert_eq!(self.decide(name, Kind::Change(change)), Value::ok());
    }

    pub(crate) fn decide(&mut self, name: &str, kind: Kind) -> Value {
        self.submit(&kind.request(name.as_bytes()))
    }

    /// Decides an encoded command, and checks that a refusal writes nothing.
    pub(crate) fn submit(&mut self, request: &[u8]) -> Value {
        self.events = Vec::new();
        self.steps = Vec::new();
        let mut cursor = Bytes::new();
        let before = self.state.hash();
        let reply = loop {
            match self.step(request, &cursor) {
                Step::Done(reply) => break Value::from_bytes(&reply).unwrap(),
                Step::More(next) => cursor = next,
            }
        };
        assert!(!reply.is_error() || self.state.hash() == before, "{reply:?} has changed the state");
        reply
    }

    fn step(&mut self, request: &[u8], cursor: &[u8]) -> Step {
        self.random += 1;
        let context = Context { random: self.random, origin: NodeId(1), term: self.term, expiry: None };
        let revision = self.state.revision();
        let mut transaction = self.state.begin(self.unix_milliseconds);
        transaction.set_budget(BUDGET, u64::MAX);
        let step = self.protocol.step(&context, &mut transaction, request, cursor);
        self.steps.push(transaction.work().cost());
        transaction.finish();
        if let Some(row) = self.state.get(EVENTS, LAST_EVENTS).filter(|row| row.modified() > revision) {
            let events = tables::decode::<Events>(row.value()).list;
            self.events.extend(events.iter().map(|event| format!("{} {}", event.channel, event.message)));
        }
        step
    }
}
