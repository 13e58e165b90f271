//! A state without members, for tests. It decides requests in steps as a leader does, and counts their work.

use bytes::Bytes;
use node::{Context, NodeId, Protocol as _, Step};
use prost::Message as _;
use state::{IncrementalApply, LeaseId, State, Transaction, Work};

use super::{Limits, RocketMq};
use crate::command::Kind;
use crate::tables::{self, SPECS};
use crate::wire::Response;

/// The budget of a step. A member's is 16 times as large.
pub(crate) const BUDGET: u64 = 512;

pub(crate) struct Ensemble {
    pub(crate) state: State,
    pub(crate) limits: Limits,
    /// The work of each step of the last request.
    pub(crate) steps: Vec<Work>,
    random: u64,
}

impl Ensemble {
    pub(crate) fn new() -> Ensemble {
        Ensemble { state: State::new(&SPECS), limits: Limits::default(), steps: Vec::new(), random: 0 }
    }

    /// Decides, and tells whether the log gets an entry.
    pub(crate) fn decide(&mut self, kind: Kind) -> (Response, bool) {
        self.submit(&kind.into_request())
    }

    /// The same for an encoded command.
    pub(crate) fn submit(&mut self, request: &[u8]) -> (Response, bool) {
        self.steps.clear();
        let mut cursor = Bytes::new();
        let mut is_written = false;
        loop {
            let (step, wrote) = self.step(request, &cursor);
            is_written |= wrote;
            match step {
                Step::Done(reply) => return (Response::decode(reply).unwrap(), is_written),
                Step::More(next) => cursor = next,
            }
            assert!(!cursor.is_empty());
        }
    }

    pub(crate) fn step(&mut self, request: &[u8], cursor: &[u8]) -> (Step, bool) {
        self.transact(|protocol, context, transaction| protocol.step(context, transaction, request, cursor))
    }

    /// Lets the lease of a broker of the set `b` run out.
    pub(crate) fn expire(&mut self, address: &str) {
        let (_, lease, _) = tables::broker_at(&self.state, "b", address).unwrap();
        self.expire_lease(lease);
    }

    pub(crate) fn expire_lease(&mut self, lease: LeaseId) {
        self.steps.clear();
        self.transact(|protocol, context, transaction| protocol.expire(context, transaction, lease));
    }

    fn transact<T>(&mut self, call: impl FnOnce(&RocketMq, &Context, &mut Transaction<'_>) -> T) -> (T, bool) {
        self.random += 1;
        let before = self.state.clone();
        let mut transaction = self.state.begin(0);
        transaction.set_budget(BUDGET, u64::MAX);
        transaction.postpone_above(128);
        let context = Context { random: self.random, origin: NodeId(1), term: 1, expiry: None };
        let result = call(&RocketMq { limits: self.limits }, &context, &mut transaction);
        self.steps.push(transaction.work());
        let is_postponed = transaction.is_postponed();
        let delta = transaction.finish();
        if let Some(delta) = delta.clone().filter(|_| is_postponed) {
            let mut gradual = IncrementalApply::new(&before, [delta]);
            while !gradual.go_on(128).unwrap() {}
            self.state = gradual.finish();
        }
        (result, delta.is_some())
    }
}
