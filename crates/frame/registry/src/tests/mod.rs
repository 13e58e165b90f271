//! Tests of the decisions and the reads together, on a state in memory.

mod cases;
mod eureka;
mod eureka_properties;
mod holds;
mod properties;
mod replicas;

use std::collections::BTreeMap;

use node::{Context, NodeId, Protocol as _};
use prost::Message as _;
use state::{Delta, Edit, LeaseId, State, Transaction};

use crate::command::Command;
use crate::prepare::Registry;
use crate::reply::{self, Outcome};
use crate::tables::SPECS;
use crate::{
    Action, Address, Instance, Limits, Publish, Refusal, Register, ServiceName, SetOverride, Timeouts, instances,
};

const BEATS: Option<Timeouts> =
    Some(Timeouts { unhealthy_milliseconds: 15_000, removal_milliseconds: 40_000, beat_milliseconds: 4000 });

/// A leader's state, and that of a follower which applies its deltas.
struct Ensemble {
    state: State,
    follower: State,
    limits: Limits,
    /// The cost of one step.
    budget: u64,
    /// The leader's time, in milliseconds.
    now: u64,
    /// The time of the last grant of each lease.
    granted: BTreeMap<LeaseId, u64>,
}

impl Ensemble {
    fn new() -> Ensemble {
        let state = State::new(&SPECS);
        Ensemble {
            follower: state.clone(),
            state,
            limits: Limits::default(),
            budget: u64::MAX,
            now: 0,
            granted: BTreeMap::new(),
        }
    }

    fn run<T>(&mut self, decide: impl FnOnce(&Context, &mut Transaction<'_>) -> T) -> T {
        // The leader's leases stay clear of the small numbers that the tests give to sessions.
        let context = Context { random: 1000, origin: NodeId(1), term: 1, expiry: None };
        let mut transaction = self.state.begin(self.now);
        transaction.set_budget(self.budget, u64::MAX);
        let result = decide(&context, &mut transaction);
        if let Some(delta) = transaction.finish() {
            self.follower.apply(&delta).unwrap();
            for edit in Delta::decode(&delta).unwrap().edits() {
                if let Edit::Grant { lease, .. } = edit.unwrap() {
                    self.granted.insert(lease, self.now);
                }
            }
        }
        assert_eq!(self.follower.hash(), self.state.hash());
        result
    }

    fn send(&mut self, request: &[u8]) -> Result<Outcome, Refusal> {
        let before = self.state.hash();
        let result = reply::decode(&self.run(|context, transaction| Registry.prepare(context, transaction, request)));
        assert!(result.is_ok() || self.state.hash() == before, "a refusal wrote: {result:?}");
        result
    }

    fn ask(&mut self, action: impl Into<Action>) -> Result<Outcome, Refusal> {
        self.send(&Command { limits: self.limits, action: Some(action.into()) }.encode_to_vec())
    }

    fn expire(&mut self, lease: LeaseId) {
        self.run(|context, transaction| Registry.expire(context, transaction, lease));
    }

    /// Expires the leases with this time to live, and counts them.
    fn expire_after(&mut self, ttl_milliseconds: u64) -> usize {
        let due = self.state.leases().filter(|(_, lease)| lease.ttl_milliseconds == ttl_milliseconds);
        let due: Vec<LeaseId> = due.map(|(id, _)| id).collect();
        for lease in &due {
            self.expire(*lease);
        }
        due.len()
    }

    fn ports(&self, service: &str) -> Vec<u32> {
        instances(&self.state, &name(service)).iter().map(|listed| listed.instance.address.port).collect()
    }

    fn why(&self, subject: &str) -> String {
        crate::explain(&self.state, subject).unwrap().answer.join(" ")
    }
}

fn name(service: &str) -> ServiceName {
    ServiceName::new("public", "group", service)
}

fn address(port: u32) -> Address {
    Address::new("10.0.0.1", port, "DEFAULT")
}

fn publish(service: &str, session: u64, ports: &[u32]) -> Publish {
    let instances = ports.iter().map(|port| Instance::new(address(*port))).collect();
    Publish {
        service: name(service),
        session,
        ttl_milliseconds: 20_000,
        instances,
        client: "10.0.0.9".to_owned(),
        deregistered: None,
    }
}

fn register(service: &str, port: u32, timeouts: Option<Timeouts>) -> Register {
    Register { service: name(service), instance: Instance::new(address(port)), timeouts, client: "10.0.0.9".to_owned() }
}

fn disable(service: &str, port: u32) -> SetOverride {
    SetOverride {
        service: name(service),
        addresses: vec![address(port)],
        enabled: Some(false),
        ..SetOverride::default()
    }
}
